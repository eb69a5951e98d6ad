/* chassis_with_routes_of: Fuse's routes for everything that a contract serves.
 *
 * Services may share any beginning of their REST paths, so each binding is a route that matches whole
 * paths. Its priority makes Fuse choose among them as the service itself does. */
#include <chassis/contract.h>

#include "base/view.h"
#include "proto/template.h"
#include "runtime/internal.h"

enum { RANKED_SEGMENTS = 5 }; /* 2 * 3^5 priorities; Fuse has 1,000 */

void chassis_with_routes_of(struct chassis *c, struct chassis_service service)
{
    CHASSIS_ASSERT(c->n_routed < (unsigned)RUNTIME_SERVICES_MAX);
    c->routed[c->n_routed++] = service.type;
}

static void append_literal(struct chassis_buf *regex, char before, struct chassis_view text)
{
    chassis_buf_append_byte(regex, (uint8_t)before);
    for (size_t i = 0; i < text.len; i++) {
        chassis_buf_append_str(regex, strchr(".$()+", text.data[i]) != NULL ? "\\" : "");
        chassis_buf_append_byte(regex, text.data[i]);
    }
}

static const char *regex_of(const struct path_template *t, struct chassis_arena *arena)
{
    struct chassis_buf regex = {0};
    for (const struct template_segment *s = t->segments; s < t->segments + t->n_segments; s++) {
        if (s->kind == SEGMENT_LITERAL) {
            append_literal(&regex, '/', s->text);
        } else {
            chassis_buf_append_str(&regex, s->kind == SEGMENT_ONE ? "/[^/]+" : "(?:/.*)?");
        }
    }
    if (t->n_segments == 0) {
        chassis_buf_append_byte(&regex, '/');
    }
    if (t->verb.len != 0) {
        append_literal(&regex, ':', t->verb);
    }
    return (const char *)chassis_arena_take(arena, &regex).data;
}

/* Above 0, because a prefix such as "/" would otherwise win against any regular expression. A pattern
 * that begins with a wildcard stays at 0, so that it hides no other route. */
static int priority_of(const struct path_template *t)
{
    if (t->n_segments == 0 || t->segments[0].kind != SEGMENT_LITERAL) {
        return 0;
    }
    bool open = t->segments[t->n_segments - 1].kind == SEGMENT_ANY;
    int priority = t->verb.len != 0;
    for (unsigned i = 0; i < RANKED_SEGMENTS; i++) {
        enum segment_kind kind = i < t->n_segments ? t->segments[i].kind
                                 : open            ? SEGMENT_ANY
                                                   : SEGMENT_LITERAL;
        priority = priority * 3 + (int)(SEGMENT_ANY - kind);
    }
    return priority;
}

static int add_binding(struct chassis *c, const char *name, const struct chassis_rest_binding *b,
                       struct chassis_arena *arena, struct chassis_error *err)
{
    struct path_template t;
    int rc = template_parse(b->pattern, &t, err);
    if (rc != 0) {
        return rc;
    }
    const char *methods[4] = {b->method}; /* OPTIONS is a browser's preflight */
    methods[1] = strcmp(b->method, "OPTIONS") != 0 ? "OPTIONS" : NULL;
    methods[2] = strcmp(b->method, "GET") == 0 ? "HEAD" : NULL;
    struct chassis_route route = {.name = name,
                                  .regex = regex_of(&t, arena),
                                  .methods = strcmp(b->method, "*") != 0 ? methods : NULL,
                                  .priority = priority_of(&t)};
    return chassis_routing_add(c->routing, &route, err);
}

static int add_service(struct chassis *c, const struct chassis_service_type *type,
                       struct chassis_arena *arena, struct chassis_error *err)
{
    const char *base = chassis_arena_printf(arena, "%s-%s", c->settings.name, type->name);
    struct chassis_route grpc = {.name = chassis_arena_printf(arena, "%s-grpc", base),
                                 .grpc_service = type->name};
    struct chassis_route json = {.name = chassis_arena_printf(arena, "%s-json", base),
                                 .prefix = chassis_arena_printf(arena, "/%s/", type->name)};
    int rc = chassis_routing_add(c->routing, &grpc, err);
    rc = rc == 0 ? chassis_routing_add(c->routing, &json, err) : rc;
    for (size_t i = 0; i < type->n_methods; i++) {
        const struct chassis_method *m = type->methods[i].method;
        for (size_t k = 0; rc == 0 && k < m->n_rest; k++) {
            const char *name = chassis_arena_printf(arena, "%s.%s-%zu", base, m->name, k + 1);
            rc = add_binding(c, name, &m->rest[k], arena, err);
        }
    }
    return rc;
}

int contract_routes_add(struct chassis *c, struct chassis_error *err)
{
    struct chassis_arena arena;
    int rc = 0;
    chassis_arena_init(&arena, NULL, 0, 0);
    for (unsigned i = 0; rc == 0 && i < c->n_routed; i++) {
        rc = add_service(c, c->routed[i], &arena, err);
    }
    chassis_arena_fini(&arena);
    return rc;
}
