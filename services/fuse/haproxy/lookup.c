#include <stdlib.h>

#include <chassis/arena.h>

#include "base/array.h"
#include "fuse/control_plane/ambiguous.h"
#include "fuse/control_plane/filters.h"
#include "fuse/haproxy/condition.h"
#include "fuse/haproxy/lookup.h"

/* A route whose path is not a regular expression. */
struct path_ref {
    const char *path;
    unsigned index; /* in order of precedence */
    bool exact;
};
/* Equal paths of one kind: refs[start … end). */
struct span {
    unsigned start, end;
};
struct indexes {
    unsigned *items, n;
    size_t cap;
};
/* The work on one virtual host. */
struct builder {
    struct fuse_lookup *lookup;
    const struct fuse_lookup_route *routes;
    unsigned number; /* of the virtual host */
    struct path_ref *refs;
    unsigned n_refs;
    unsigned *regexes;
    unsigned n_regexes;
    struct span *above; /* prefixes of the present path, shortest first */
    unsigned n_above;
    size_t above_cap;
    struct indexes candidates, list;
    struct chassis_arena arena; /* of paths */
};

void fuse_lookup_fini(struct fuse_lookup *lookup)
{
    struct chassis_buf *bufs[] = {&lookup->hosts,  &lookup->wild,    &lookup->exact,
                                  &lookup->prefix, &lookup->classes, &lookup->steps,
                                  &lookup->rules,  &lookup->guarded, &lookup->spellings};
    for (unsigned i = 0; i < ARRAY_LEN(bufs); i++) {
        chassis_buf_fini(bufs[i]);
    }
    fuse_condition_headers_fini(&lookup->headers);
    fuse_texts_fini(&lookup->lists);
}

bool fuse_lookup_is_too_large(const struct fuse_lookup *lookup)
{
    return lookup->n_rules > FUSE_LOOKUP_RULES_MAX;
}

static void push(struct indexes *list, unsigned index)
{
    list->items = array_grow(list->items, &list->cap, list->n + 1, sizeof *list->items);
    list->items[list->n++] = index;
}

static bool needs_rule(const struct fuse_route *route)
{
    return route->path_kind == FUSE_PATH_REGEX || route->n_headers != 0 || route->n_queries != 0;
}

static bool needs_class(const struct fuse_route *route)
{
    return route->grpc || route->n_methods != 0;
}

static int by_number(const void *a, const void *b)
{
    unsigned x = *(const unsigned *)a, y = *(const unsigned *)b;
    return x < y ? -1 : x > y;
}

/* Collects the routes that can match at a path, in order, up to the first that always matches. */
static void collect(struct builder *b, const struct span *own)
{
    struct indexes *c = &b->candidates;
    c->n = 0;
    for (unsigned i = 0; i < b->n_above + (own != NULL); i++) {
        const struct span *span = i < b->n_above ? &b->above[i] : own;
        for (unsigned r = span->start; r < span->end; r++) {
            push(c, b->refs[r].index);
        }
    }
    if (c->n > 1) {
        qsort(c->items, c->n, sizeof *c->items, by_number);
    }
    unsigned limit = (unsigned)-1;
    for (unsigned i = 0; i < c->n; i++) {
        const struct fuse_route *route = b->routes[c->items[i]].route;
        if (!needs_rule(route) && !needs_class(route)) {
            limit = c->items[i];
            c->n = i + 1;
        }
    }
    unsigned before = c->n;
    for (unsigned i = 0; i < b->n_regexes && b->regexes[i] < limit; i++) {
        push(c, b->regexes[i]);
    }
    if (c->n > before && before != 0) {
        qsort(c->items, c->n, sizeof *c->items, by_number);
    }
}

static bool has_method(const struct fuse_route *route, const char *method)
{
    return method != NULL ? fuse_list_admits(route->methods, route->n_methods, method)
                          : route->n_methods == 0;
}

/* txn.s = the last step that held, txn.w = the route that wins. */
static void write_steps(struct fuse_lookup *l, unsigned list, const struct fuse_conditions *c)
{
    struct chassis_buf *out = &l->steps;
    unsigned route = ++l->n_long;
    size_t from = 0;
    for (unsigned done = 0, step = 0; done < c->n; step++, l->n_rules++) {
        bool last = c->n - done <= FUSE_CONDITIONS_OF_A_LINE;
        done = last ? c->n : done + FUSE_CONDITIONS_OF_A_LINE;
        if (last) {
            chassis_buf_printf(out, "    http-request set-var(txn.w) str(%u) if", route);
            chassis_buf_append_str(out, " !{ var(txn.w) -m found }");
        } else {
            chassis_buf_printf(out, "    http-request set-var(txn.s) str(%u.%u) if", route, step);
        }
        if (step == 0) {
            chassis_buf_printf(out, " { var(txn.n) -m str !%u }", list);
        } else {
            chassis_buf_printf(out, " { var(txn.s) -m str %u.%u }", route, step - 1);
        }
        chassis_buf_append(out, c->text.data + from, c->ends[done - 1] - from);
        chassis_buf_append_byte(out, '\n');
        from = c->ends[done - 1];
    }
}

static void refuse_undecided(struct fuse_lookup *l, unsigned list, const struct fuse_conditions *c)
{
    for (size_t at = 0, len; at < c->undecided.len; at += len, l->n_rules++) {
        const char *line = (const char *)c->undecided.data + at;
        len = strcspn(line, "\n") + 1;
        chassis_buf_printf(&l->rules,
                           "    http-request return status 400 content-type text/plain string"
                           " \"too complex for a route's regular expression\\n\""
                           " if { var(txn.n) -m str !%u }%.*s",
                           list, (int)len, line);
    }
}

/* With `strict`, a request that one of the route's regular expressions cannot decide is refused. */
static void write_rule(struct fuse_lookup *l, unsigned list, const struct fuse_lookup_route *r,
                       bool strict)
{
    struct fuse_conditions conditions;
    fuse_conditions_init(&conditions, r->route, &l->headers);
    if (strict) {
        refuse_undecided(l, list, &conditions);
    }
    chassis_buf_printf(&l->rules,
                       "    http-request set-var(txn.n) str(%s/%s) if { var(txn.n) -m str !%u }",
                       r->backend, r->route->name, list);
    if (conditions.n <= FUSE_CONDITIONS_OF_A_LINE) {
        chassis_buf_append_view(&l->rules, chassis_buf_view(&conditions.text));
    } else {
        write_steps(l, list, &conditions);
        chassis_buf_printf(&l->rules, " { var(txn.w) -m str %u }", l->n_long);
    }
    chassis_buf_append_byte(&l->rules, '\n');
    l->n_rules++;
    fuse_conditions_fini(&conditions);
}

static bool keeps_out(const struct fuse_route *route)
{
    const struct fuse_filters *f = route->filters;
    return f->auth != NULL || f->rate_limit.requests != 0 || f->respond.status >= 400;
}

/* A wrong decision at a route that keeps requests out, or at an earlier one, could let a request in. */
static void write_rules(struct builder *b, unsigned number)
{
    unsigned n_strict = b->list.n;
    while (n_strict != 0 && !keeps_out(b->routes[b->list.items[n_strict - 1]].route)) {
        n_strict--;
    }
    for (unsigned i = 0; i < b->list.n && !fuse_lookup_is_too_large(b->lookup); i++) {
        write_rule(b->lookup, number, &b->routes[b->list.items[i]], i < n_strict);
    }
}

/* Writes the place (lookup.h) for one class of request: gRPC or not, and a method (NULL =
 * other). */
static void write_place(struct builder *b, bool grpc, const char *method, struct chassis_buf *out)
{
    struct fuse_lookup *l = b->lookup;
    b->list.n = 0;
    for (unsigned i = 0; i < b->candidates.n; i++) {
        const struct fuse_lookup_route *r = &b->routes[b->candidates.items[i]];
        if ((r->route->grpc && !grpc) || !has_method(r->route, method)) {
            continue;
        }
        if (b->list.n == 0 && !needs_rule(r->route)) {
            chassis_buf_printf(out, "%s/%s", r->backend, r->route->name);
            return;
        }
        push(&b->list, b->candidates.items[i]);
        if (!needs_rule(r->route)) {
            break;
        }
    }
    if (b->list.n == 0) {
        chassis_buf_append_str(out, "!0"); /* nothing matches */
        return;
    }
    struct chassis_buf key = {0};
    chassis_buf_printf(&key, "%u ", b->number);
    chassis_buf_append(&key, b->list.items, b->list.n * sizeof *b->list.items);
    bool is_new = false;
    uint32_t number = fuse_texts_put(&l->lists, chassis_buf_view(&key), l->n_lists + 1, &is_new);
    chassis_buf_fini(&key);
    if (is_new) {
        l->n_lists++;
        write_rules(b, number);
    }
    chassis_buf_printf(out, "!%u", (unsigned)number);
}

static void write_class(struct builder *b, unsigned place, bool grpc, const char *method)
{
    struct chassis_buf *out = &b->lookup->classes;
    chassis_buf_printf(out, "?%u.%s%s%s ", place, grpc ? "g" : "", method != NULL ? "." : "",
                       method != NULL ? method : "");
    write_place(b, grpc, method, out);
    chassis_buf_append_byte(out, '\n');
}

/* True if method m of candidate i is the first occurrence of that method. */
static bool is_first_with(const struct builder *b, unsigned i, unsigned m)
{
    const char *method = b->routes[b->candidates.items[i]].route->methods[m];
    for (unsigned before = 0; before <= i; before++) {
        const struct fuse_route *route = b->routes[b->candidates.items[before]].route;
        unsigned n = before < i ? route->n_methods : m;
        for (unsigned k = 0; k < n; k++) {
            if (strcmp(route->methods[k], method) == 0) {
                return false;
            }
        }
    }
    return true;
}

static void write_classes(struct builder *b, unsigned place)
{
    write_class(b, place, false, NULL);
    write_class(b, place, true, NULL);
    for (unsigned i = 0; i < b->candidates.n; i++) {
        const struct fuse_route *route = b->routes[b->candidates.items[i]].route;
        for (unsigned m = 0; m < route->n_methods; m++) {
            if (fuse_text_is_key(route->methods[m]) && is_first_with(b, i, m)) {
                write_class(b, place, false, route->methods[m]);
                write_class(b, place, true, route->methods[m]);
            }
        }
    }
}

static void write_path(struct builder *b, const char *path, const struct span *own,
                       struct chassis_buf *out)
{
    collect(b, own);
    chassis_buf_printf(out, "%u:%s ", b->number, path);
    bool classes = false;
    for (unsigned i = 0; i < b->candidates.n; i++) {
        classes = classes || needs_class(b->routes[b->candidates.items[i]].route);
    }
    if (classes) {
        unsigned place = ++b->lookup->n_places;
        chassis_buf_printf(out, "?%u", place);
        write_classes(b, place);
    } else {
        write_place(b, false, NULL, out);
    }
    chassis_buf_append_byte(out, '\n');
}

/* By path, prefixes before the exact one, then by precedence. */
static int by_path(const void *a, const void *b)
{
    const struct path_ref *x = a, *y = b;
    int by = strcmp(x->path, y->path);
    if (by == 0) {
        by = (int)x->exact - (int)y->exact;
    }
    return by != 0 ? by : by_number(&x->index, &y->index);
}

static void leave_others(struct builder *b, const char *path)
{
    while (b->n_above != 0) {
        const char *prefix = b->refs[b->above[b->n_above - 1].start].path;
        if (strncmp(path, prefix, strlen(prefix)) == 0) {
            return;
        }
        b->n_above--;
    }
}

static void enter(struct builder *b, struct span span)
{
    b->above = array_grow(b->above, &b->above_cap, b->n_above + 1, sizeof *b->above);
    b->above[b->n_above++] = span;
}

static struct span span_from(const struct builder *b, unsigned start)
{
    struct span span = {start, start};
    const struct path_ref *first = &b->refs[start];
    while (span.end < b->n_refs && b->refs[span.end].exact == first->exact &&
           strcmp(b->refs[span.end].path, first->path) == 0) {
        span.end++;
    }
    return span;
}

static void write_paths(struct builder *b)
{
    unsigned start = 0;
    if (b->n_refs != 0 && b->refs[0].path[0] == '\0' && !b->refs[0].exact) {
        enter(b, span_from(b, 0));
        start = b->above[0].end;
    }
    write_path(b, "", NULL, &b->lookup->prefix);
    for (struct span span; start < b->n_refs; start = span.end) {
        span = span_from(b, start);
        const struct path_ref *first = &b->refs[start];
        leave_others(b, first->path);
        if (first->exact) {
            write_path(b, first->path, &span, &b->lookup->exact);
        } else {
            enter(b, span);
            write_path(b, first->path, NULL, &b->lookup->prefix);
        }
    }
}

static void take_apart(struct builder *b, unsigned n)
{
    b->refs = chassis_base_alloc(2 * (size_t)n * sizeof *b->refs);
    b->regexes = chassis_base_alloc(n * sizeof *b->regexes);
    for (unsigned i = 0; i < n; i++) {
        const struct fuse_route *route = b->routes[i].route;
        if (route->path_kind == FUSE_PATH_REGEX) {
            b->regexes[b->n_regexes++] = i;
        } else if (fuse_route_needs_boundary(route)) {
            const char *below = chassis_arena_printf(&b->arena, "%s/", route->path);
            b->refs[b->n_refs++] = (struct path_ref){route->path, i, true};
            b->refs[b->n_refs++] = (struct path_ref){below, i, false};
        } else if (fuse_text_is_key(route->path)) {
            b->refs[b->n_refs++] =
                (struct path_ref){route->path, i, route->path_kind == FUSE_PATH_EXACT};
        }
    }
    qsort(b->refs, b->n_refs, sizeof *b->refs, by_path);
}

/* "*.a.b" is stored in `wild` as "a.b". The last 2 labels of a request's host are looked up. */
static bool add_name(struct fuse_lookup *lookup, const char *host, unsigned number)
{
    if (strcmp(host, "*") == 0) {
        lookup->any_host = number;
        return true;
    }
    if (!fuse_text_is_key(host) || host[0] == '#') {
        return false;
    }
    if (strncmp(host, "*.", 2) != 0) {
        chassis_buf_printf(&lookup->hosts, "%s %u\n", host, number);
        return true;
    }
    unsigned labels = 1;
    for (const char *dot = host + 2; (dot = strchr(dot, '.')) != NULL; dot++) {
        labels++;
    }
    if (labels >= 128) {
        return false;
    }
    lookup->wild_labels[labels / 8] |= (uint8_t)(1u << labels % 8);
    chassis_buf_printf(&lookup->wild, "%s %u\n", host + 2, number);
    return true;
}

bool fuse_lookup_add_host(struct fuse_lookup *lookup, const char *host,
                          const struct fuse_lookup_route *routes, unsigned n)
{
    if (n == 0 || !add_name(lookup, host, lookup->n_hosts + 1)) {
        return false;
    }
    fuse_lookup_add_next(lookup, routes, n);
    return true;
}

static void write_spelling(const char *prefix, void *data)
{
    struct builder *b = data;
    chassis_buf_printf(&b->lookup->spellings, "%u:%s 1\n", b->number, prefix);
}

static void write_refusals(struct builder *b, unsigned n)
{
    enum fuse_strictness most = FUSE_REFUSES_NOTHING;
    for (unsigned i = 0; i < n; i++) {
        enum fuse_strictness strictness = fuse_ambiguous_of_route(b->routes[i].route);
        most = strictness > most ? strictness : most;
        fuse_ambiguous_each_spelling(b->routes[i].route, write_spelling, b);
    }
    if (most != FUSE_REFUSES_NOTHING) {
        chassis_buf_printf(&b->lookup->guarded, "%u %d\n", b->number, (int)most);
    }
}

void fuse_lookup_add_next(struct fuse_lookup *lookup, const struct fuse_lookup_route *routes,
                          unsigned n)
{
    struct builder b = {.lookup = lookup, .routes = routes, .number = ++lookup->n_hosts};
    if (n == 0) {
        return;
    }
    write_refusals(&b, n);
    chassis_arena_init(&b.arena, NULL, 0, 0);
    take_apart(&b, n);
    write_paths(&b);
    chassis_arena_fini(&b.arena);
    free(b.refs);
    free(b.regexes);
    free(b.above);
    free(b.candidates.items);
    free(b.list.items);
}
