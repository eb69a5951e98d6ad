#include "advice.h"

#include <ctype.h>

#include "access/order.h"

static bool is_plain(uint8_t c)
{
    return c < 0x80 && (isalnum(c) || c == '.' || c == '_' || c == '-');
}

static const char *quoted(struct chassis_arena *arena, struct chassis_view text)
{
    struct chassis_buf out = {0};
    bool plain = true;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        plain = plain && (is_plain(c) || c == '/' || c == ':' || c == '@');
        if (c == '\'') {
            chassis_buf_append_str(&out, "'\\''");
        } else {
            chassis_buf_append_byte(&out, c);
        }
    }
    char *result = chassis_arena_printf(arena, plain ? "%.*s" : "'%.*s'",
                                        CHASSIS_VIEW_ARG(chassis_buf_view(&out)));
    chassis_buf_fini(&out);
    return result;
}

static bool is_service(struct chassis_view caller)
{
    return chassis_view_starts_with(caller, chassis_view_str("service:"));
}

struct holders {
    bool exists, own;        /* the role; it is bound to the caller */
    size_t services, others; /* its other callers */
};

static struct holders holders_of(const struct access_rules *rules, struct chassis_view role,
                                 struct chassis_view caller)
{
    struct holders h = {.exists = access_builtin_named(role) != ACCESS_NO_BUILTIN};
    for (size_t i = 0; i < rules->n_permissions && !h.exists; i++) {
        h.exists = chassis_view_eq(rules->permissions[i].role, role);
    }
    for (const struct access_binding *b = rules->bindings; b < rules->bindings + rules->n_bindings;
         b++) {
        if (chassis_view_eq(b->role, role)) {
            bool own = chassis_view_eq(b->caller, caller);
            h.exists = true;
            h.own = h.own || own;
            h.services += !own && is_service(b->caller);
            h.others += !own && !is_service(b->caller);
        }
    }
    return h;
}

/* Whether a deployment would rewrite the role, or further callers will get it. */
static bool is_managed(struct chassis_view role)
{
    return chassis_view_is(role, "draft.clients") || chassis_view_is(role, "draft.discovery") ||
           chassis_view_is(role, ACCESS_UNISOLATED_ROLE) ||
           chassis_view_is(role, ACCESS_STRICT_ROLE) ||
           chassis_view_starts_with(role, chassis_view_str(ACCESS_DEPLOYED_ROLE)) ||
           chassis_view_starts_with(role, chassis_view_str(ACCESS_ENVIRONMENT_ROLE));
}

/* A role that the caller has for itself. A service and the certificate or token by which it
 * registers count as one caller. Empty if there is none. */
static struct chassis_view own_role(const struct access_rules *rules, struct chassis_view caller)
{
    for (const struct access_binding *b = rules->bindings; b < rules->bindings + rules->n_bindings;
         b++) {
        if (chassis_view_eq(b->caller, caller) &&
            access_builtin_named(b->role) == ACCESS_NO_BUILTIN && !is_managed(b->role)) {
            struct holders h = holders_of(rules, b->role, caller);
            if (is_service(caller) ? h.services == 0 && h.others <= 1
                                   : h.services <= 1 && h.others == 0) {
                return b->role;
            }
        }
    }
    return chassis_view(NULL, 0);
}

/* Named after the caller. The kind is left out where a service and its credential should meet. */
static struct chassis_view new_role(const struct access_rules *rules, struct chassis_view caller,
                                    struct chassis_arena *arena)
{
    enum { NAME_LEN = ACCESS_NAME_MAX - 16 };
    char *name =
        chassis_arena_strndup(arena, caller.data, caller.len < NAME_LEN ? caller.len : NAME_LEN);
    char *colon = strchr(name, ':');
    bool person = strncmp(name, "user:", 5) == 0 || strncmp(name, "group:", 6) == 0;
    for (char *c = name; *c != '\0'; c++) {
        *c = c == colon ? '.' : is_plain((uint8_t)*c) ? *c : '_';
    }
    struct chassis_view role =
        chassis_view_str(colon != NULL && !person && isalnum((uint8_t)colon[1]) &&
                                 strncmp(colon + 1, "draft.", 6) != 0
                             ? colon + 1
                             : name);
    for (unsigned n = 1; holders_of(rules, role, caller).exists; n++) {
        role = chassis_view_str(n == 1 ? name : chassis_arena_printf(arena, "%s.%u", name, n));
    }
    return role;
}

size_t bp_access_advice(const struct access_rules *rules, const struct bp_denial *d,
                        struct chassis_arena *arena, char *ret_commands[BP_ADVICE_MAX])
{
    size_t n = 0;
    struct chassis_view role = own_role(rules, d->caller);
    bool bound = role.len != 0;
    role = bound ? role : new_role(rules, d->caller, arena);
    const char *name = chassis_arena_text(arena, role);
    ret_commands[n++] = chassis_arena_printf(
        arena, "dctl access role grant %s %s %s %s%s%s%s%s", name, access_verb(d->right),
        access_resource(d->right), d->type.len != 0 ? "--type=" : "", quoted(arena, d->type),
        d->type.len != 0 ? " " : "", d->pattern.data[0] == '-' ? "-- " : "",
        quoted(arena, d->pattern));
    if (!bound) {
        ret_commands[n++] =
            chassis_arena_printf(arena, "dctl access bind %s %s", name, quoted(arena, d->caller));
    }
    struct chassis_view service =
        chassis_view_str(chassis_arena_printf(arena, "service:%.*s", CHASSIS_VIEW_ARG(d->pattern)));
    if (d->right == ACCESS_REGISTER_SERVICES && !holders_of(rules, role, service).own &&
        !chassis_view_is(d->caller, ACCESS_ANYONE) && !access_is_certified(d->caller)) {
        ret_commands[n++] =
            chassis_arena_printf(arena, "dctl access bind %s %s", name, quoted(arena, service));
    }
    return n;
}
