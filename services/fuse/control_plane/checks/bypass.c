#include "fuse/control_plane/checks/bypass.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/assert.h"
#include "fuse/control_plane/checks/methods.h"
#include "fuse/control_plane/filters.h"
#include "fuse/control_plane/logins.h"
#include "fuse/control_plane/order.h"
#include "fuse/control_plane/checks/shadow.h"
#include "fuse/control_plane/checks/weaker.h"

enum { WARNINGS_MAX = 32, BINDINGS_MISSING_MAX = 4 };

/* The model with one route replaced. */
struct search {
    const struct fuse_model *model;
    const struct fuse_entry *old, *own; /* NULL = none */
    const struct fuse_entry *barrier;   /* the last one found; it is likely to serve again */
    const struct fuse_route *only_path; /* NULL = any */
    struct fuse_problems *problems;
    unsigned n_warnings;
    bool old_is_lifted;               /* some requests of `old` now go to later routes */
    bool old_host_ends;               /* `old` was the last route of its host */
    const struct fuse_entry **behind; /* the routes that may get them */
    size_t n_behind, behind_cap;
    bool freed_only; /* only those ways count that `old` has barred */
};

/* ---- two routes ---- */

/* True if `a` matches either all paths of `b` or none. */
static bool is_all_or_none(const struct fuse_route *a, const struct fuse_route *b)
{
    return a->path_kind == FUSE_PATH_PREFIX &&
           (fuse_path_is_literal(b) || fuse_path_beginning(b).len > strlen(a->path));
}

static bool paths_meet(const struct fuse_route *a, const struct fuse_route *b)
{
    if (a->path_kind == FUSE_PATH_EXACT || b->path_kind == FUSE_PATH_EXACT ||
        (a->path_kind == FUSE_PATH_PREFIX && b->path_kind == FUSE_PATH_PREFIX) ||
        is_all_or_none(a, b) || is_all_or_none(b, a)) {
        return fuse_path_covers(a, b) || fuse_path_covers(b, a);
    }
    return chassis_view_starts_with(fuse_path_beginning(a), fuse_path_beginning(b)) ||
           chassis_view_starts_with(fuse_path_beginning(b), fuse_path_beginning(a));
}

static bool methods_meet(const struct fuse_route *a, const struct fuse_route *b)
{
    return fuse_lists_meet(a->methods, a->n_methods, b->methods, b->n_methods);
}

/* True if `o` lacks a guard of `g`, and leads to the same target. */
static bool is_open_beside(const struct fuse_route *o, const struct fuse_route *g)
{
    return fuse_weaker_list_fields(o, g) != NULL && fuse_routes_share_a_target(g, o);
}

static bool share_a_place(const struct fuse_route *a, const struct fuse_route *b)
{
    return fuse_lists_meet(a->groups, a->n_groups, b->groups, b->n_groups) &&
           fuse_share_a_listener(a, b);
}

/* A service tells its bindings apart as the proxy does, so two that overlap lead to two methods. */
static bool are_both_bindings(const struct fuse_route *a, const struct fuse_route *b)
{
    char method[FUSE_METHOD_PATH_SIZE];
    return fuse_methods_find_bound(a, method) && fuse_methods_find_bound(b, method);
}

/* What a client sends to get to `open` instead of `guarded`; NULL = it has no such choice. */
static const char *choice_of(const struct fuse_entry *guarded, const struct fuse_entry *open)
{
    const struct fuse_route *g = guarded->route, *o = open->route;
    if (!paths_meet(g, o)) {
        return NULL;
    }
    if (strcmp(g->host, o->host) != 0) {
        return "another host";
    }
    if (!share_a_place(g, o) || (!fuse_places_cover(g, o) && fuse_order(guarded, open) < 0)) {
        return "another listener or node group";
    }
    bool guard_first = fuse_order(guarded, open) < 0;
    unsigned unmet = guard_first ? fuse_conditions_unmet(g, o)
                                 : fuse_conditions_unmet(o, g) & ~(unsigned)FUSE_BY_METHOD;
    return (unmet & FUSE_BY_QUERY) != 0             ? "another query string"
           : (unmet & FUSE_BY_HEADER) != 0          ? "other headers"
           : unmet != 0                             ? "another method"
           : guard_first || are_both_bindings(g, o) ? NULL
                                                    : "a path that both routes match";
}

/* True if `barrier` takes every request for the paths of `guarded` before `open` can. */
static bool bars(const struct fuse_entry *barrier, const struct fuse_entry *guarded,
                 const struct fuse_entry *open)
{
    const struct fuse_route *b = barrier->route, *g = guarded->route, *o = open->route;
    return (fuse_path_covers(b, g) || fuse_path_covers(b, o)) && strcmp(b->host, o->host) == 0 &&
           fuse_conditions_unmet(b, o) == 0 && fuse_places_cover(b, o) &&
           fuse_order(barrier, open) < 0;
}

/* ---- rewrites ---- */

/* How the route changes the path for target i, by either field. */
static struct fuse_path_change change_of(const struct fuse_route *route, unsigned i)
{
    struct fuse_path_change change = fuse_filters_of_target(route->filters, i).rewrite_path;
    if (change.kind != FUSE_PATH_STAYS) {
        return change;
    }
    if (route->prefix_rewrite[0] == '\0' || route->path_kind == FUSE_PATH_REGEX) {
        return (struct fuse_path_change){FUSE_PATH_STAYS, "", 0};
    }
    return (struct fuse_path_change){route->path_kind == FUSE_PATH_EXACT ? FUSE_PATH_REPLACED
                                                                         : FUSE_PREFIX_REPLACED,
                                     route->prefix_rewrite, strlen(route->path)};
}

/* The paths that a target gets from the route, as a match. Its text is in `room`. */
static struct fuse_route sent_by(const struct fuse_route *route, struct fuse_path_change change,
                                 struct chassis_buf *room)
{
    struct chassis_view path = fuse_path_beginning(route);
    chassis_buf_append_str(room, change.text);
    if (change.kind != FUSE_PATH_REPLACED && change.matched < path.len) {
        chassis_buf_append(room, path.data + change.matched, path.len - change.matched);
    }
    chassis_buf_append_str(room, room->len == 0 ? "/" : "");
    bool exact = change.kind == FUSE_PATH_REPLACED || route->path_kind == FUSE_PATH_EXACT;
    return (struct fuse_route){.path = (const char *)room->data,
                               .path_kind = exact ? FUSE_PATH_EXACT : FUSE_PATH_PREFIX,
                               .by_segments = fuse_route_needs_boundary(route) &&
                                              room->data[room->len - 1] != '/'};
}

/* The part of the route that gives a target the paths `some` of `sent`. Its text is in `room`. */
static struct fuse_route part_of(const struct fuse_route *route, struct fuse_path_change change,
                                 const struct fuse_route *sent, const struct fuse_route *some,
                                 struct chassis_buf *room)
{
    struct fuse_route part = *route;
    if (change.kind == FUSE_PATH_REPLACED || fuse_path_covers(some, sent)) {
        return part;
    }
    if (change.kind != FUSE_PATH_STAYS && strcmp(some->path, sent->path) == 0) {
        chassis_buf_printf(room, "%.*s", CHASSIS_VIEW_ARG(fuse_path_beginning(route)));
    } else {
        chassis_buf_printf(room, "%.*s%s", (int)change.matched, route->path,
                           some->path + strlen(change.text));
    }
    part.path = (const char *)room->data;
    part.path_kind = some->path_kind;
    part.by_segments = some->by_segments;
    return part;
}

/* Where a target gets the same paths from two routes. The texts of the parts are in `room`. */
struct overlap {
    struct fuse_route part, way; /* of the guarded route, and of the open one */
    struct chassis_buf room[4];
};

/* For target i of `g` and target k of `o`. False if neither route rewrites, or their paths do not meet.
 * `v` must be zeroed, and is to be finished in either case. */
static bool find_overlap(const struct fuse_route *g, unsigned i, const struct fuse_route *o,
                         unsigned k, struct overlap *v)
{
    struct fuse_path_change of_g = change_of(g, i), of_o = change_of(o, k);
    if (of_g.kind == FUSE_PATH_STAYS && of_o.kind == FUSE_PATH_STAYS) {
        return false;
    }
    struct fuse_route by_g = sent_by(g, of_g, &v->room[0]), by_o = sent_by(o, of_o, &v->room[1]);
    if (!paths_meet(&by_g, &by_o)) {
        return false;
    }
    const struct fuse_route *both = fuse_path_covers(&by_o, &by_g) ? &by_g : &by_o;
    v->part = part_of(g, of_g, &by_g, both, &v->room[2]);
    v->way = part_of(o, of_o, &by_o, both, &v->room[3]);
    return true;
}

static void overlap_fini(struct overlap *v)
{
    for (size_t n = 0; n < ARRAY_LEN(v->room); n++) {
        chassis_buf_fini(&v->room[n]);
    }
}

bool fuse_bypass_rewrites(const struct fuse_route *route)
{
    unsigned i = 0;
    while (i < route->n_targets && change_of(route, i).kind == FUSE_PATH_STAYS) {
        i++;
    }
    return i < route->n_targets;
}

void fuse_bypass_each_way(const struct fuse_route *guarded, const struct fuse_route *open,
                          void (*each)(const struct fuse_route *way, void *data), void *data)
{
    for (unsigned i = 0; i < guarded->n_targets; i++) {
        for (unsigned k = 0; k < open->n_targets; k++) {
            if (!fuse_targets_are_same(guarded, i, open, k)) {
                continue;
            }
            struct overlap v = {0};
            if (find_overlap(guarded, i, open, k, &v)) {
                each(&v.way, data);
            }
            overlap_fini(&v);
        }
    }
}

/* ---- all routes ---- */

/* A route that bars `open` from the paths of `guarded`; NULL = none. */
static const struct fuse_entry *barrier_of(struct search *s, const struct fuse_entry *guarded,
                                           const struct fuse_entry *open)
{
    if (s->own != NULL && s->own != open && bars(s->own, guarded, open)) {
        return s->own;
    }
    if (s->barrier != NULL && bars(s->barrier, guarded, open)) {
        return s->barrier;
    }
    const struct fuse_vhost *vhost = fuse_model_vhost(s->model, open->route->host);
    for (unsigned i = 0; vhost != NULL && i < vhost->n_entries && vhost->entries[i] != open; i++) {
        if (vhost->entries[i] != s->old && bars(vhost->entries[i], guarded, open)) {
            return s->barrier = vhost->entries[i];
        }
    }
    return NULL;
}

/* The target gets the same paths from `part` of the guarded route and from `way`, a part of the open one.
 * If that is not all of the guarded route, a public route may have taken that part out of it. */
static bool is_way_around(struct search *s, const struct fuse_entry *guarded,
                          const struct fuse_entry *part, const struct fuse_entry *open,
                          const struct fuse_entry *way)
{
    const struct fuse_route *g = guarded->route, *o = open->route;
    bool partly = !fuse_path_covers(part->route, g);
    if (!paths_meet(g, part->route) || !paths_meet(o, way->route)) {
        return false;
    }
    if (s->only_path != NULL &&
        !fuse_path_covers((open == s->own ? way : part)->route, s->only_path)) {
        return false;
    }
    if (s->freed_only && !bars(s->old, way, open) && !(partly && bars(s->old, part, guarded))) {
        return false;
    }
    const struct fuse_entry *exception = partly ? barrier_of(s, part, guarded) : NULL;
    return (exception == NULL || !exception->route->is_public ||
            !is_open_beside(exception->route, g)) &&
           barrier_of(s, way, open) == NULL;
}

/* True if by some other path, target k of `open` gets a path that target i gets from `guarded`. */
static bool leads_by_rewrite(struct search *s, const struct fuse_entry *guarded, unsigned i,
                             const struct fuse_entry *open, unsigned k)
{
    const struct fuse_route *g = guarded->route;
    struct overlap v = {0};
    bool leads = find_overlap(g, i, open->route, k, &v);
    if (leads) {
        leads = is_way_around(s, guarded, &(struct fuse_entry){.route = &v.part}, open,
                              &(struct fuse_entry){.route = &v.way});
    }
    overlap_fini(&v);
    return leads;
}

/* True if no other route keeps requests for these paths from `open`. */
static bool is_unbarred(struct search *s, const struct fuse_route *paths,
                        const struct fuse_entry *open)
{
    const struct fuse_entry part = {.route = paths};
    return (!s->freed_only || bars(s->old, &part, open)) && barrier_of(s, &part, open) == NULL;
}

/* True if the request that is being explained, if any, concerns a way from these paths to those. */
static bool concerns(const struct search *s, const struct fuse_route *guarded,
                     const struct fuse_entry *open, const struct fuse_route *way)
{
    return s->only_path == NULL || fuse_path_covers(open == s->own ? way : guarded, s->only_path);
}

/* Many servers take "/admin" and "/admin/" for one path. */
static bool leads_by_slash(struct search *s, const struct fuse_route *g,
                           const struct fuse_entry *open)
{
    size_t len = strlen(g->path);
    if (g->path_kind == FUSE_PATH_REGEX || len < 2 || fuse_methods_is_rpc_route(g)) {
        return false;
    }
    bool has_slash = g->path[len - 1] == '/';
    struct chassis_buf path = {0};
    chassis_buf_printf(&path, "%.*s%s", (int)(len - has_slash), g->path, has_slash ? "" : "/");
    const struct fuse_route other = {.path_kind = FUSE_PATH_EXACT, .path = (const char *)path.data};
    bool leads = !fuse_path_covers(g, &other) && fuse_path_covers(open->route, &other) &&
                 concerns(s, g, open, &other) && is_unbarred(s, &other, open);
    chassis_buf_fini(&path);
    return leads;
}

/* True if `g` matches requests of another binding of the method that `o` is a binding of. They are numbered
 * from 1, but some may have been deleted. */
static bool meets_other_binding(const struct search *s, const struct fuse_route *g,
                                const struct fuse_route *o)
{
    int stem = (int)(strrchr(o->name, '-') - o->name);
    for (unsigned n = 1, n_missing = 0; n_missing < BINDINGS_MISSING_MAX; n++) {
        char name[FUSE_NAME_MAX + 16];
        snprintf(name, sizeof name, "%.*s-%u", stem, o->name, n);
        const struct fuse_entry *other = fuse_model_route(s->model, name);
        const struct fuse_route *b = other != NULL ? other->route : NULL;
        n_missing += b == NULL;
        if (b != NULL && strcmp(name, o->name) != 0 && paths_meet(g, b) && methods_meet(g, b)) {
            return true;
        }
    }
    return false;
}

/* True if `open` has another path of a method that `g` guards. A route that is neither for RPC paths nor
 * a known binding may be the binding of any method. */
static bool leads_by_method(struct search *s, const struct fuse_route *g,
                            const struct fuse_entry *open)
{
    const struct fuse_route *o = open->route;
    char of_g[FUSE_METHOD_PATH_SIZE], of_o[FUSE_METHOD_PATH_SIZE];
    bool g_is_bound = fuse_methods_find_bound(g, of_g),
         o_is_bound = fuse_methods_find_bound(o, of_o);
    bool g_is_rpc = fuse_methods_is_rpc_route(g), o_is_rpc = fuse_methods_is_rpc_route(o);
    const struct fuse_route method = {.path_kind = FUSE_PATH_EXACT,
                                      .path = g_is_bound ? of_g : of_o};
    const struct fuse_route *way = g_is_bound && !o_is_bound ? &method : o;
    bool is_same = g_is_bound && o_is_bound ? strcmp(of_g, of_o) == 0
                   : g_is_bound             ? fuse_path_covers(o, &method)
                   : o_is_bound ? fuse_path_covers(g, &method) || meets_other_binding(s, g, o)
                                : g_is_rpc != o_is_rpc;
    return is_same && concerns(s, g, open, way) && is_unbarred(s, way, open);
}

/* As choice_of, but also by a rewrite or a final "/", and only if no other route is in the way. */
static const char *find_way_by_path(struct search *s, const struct fuse_entry *guarded,
                                    const struct fuse_entry *open)
{
    const struct fuse_route *g = guarded->route, *o = open->route;
    const char *choice = concerns(s, g, open, g) ? choice_of(guarded, open) : NULL;
    if (choice != NULL && is_unbarred(s, g, open)) {
        return choice;
    }
    for (unsigned i = 0; i < g->n_targets; i++) {
        for (unsigned k = 0; k < o->n_targets; k++) {
            if (fuse_targets_are_same(g, i, o, k) && leads_by_rewrite(s, guarded, i, open, k)) {
                return "another path and a rewrite";
            }
        }
    }
    return leads_by_slash(s, g, open) ? "a final '/' more or less" : NULL;
}

/* A route for other HTTP methods than the guarded ones leads to other handlers. */
static const char *find_way(struct search *s, const struct fuse_entry *guarded,
                            const struct fuse_entry *open)
{
    const struct fuse_route *g = guarded->route, *o = open->route;
    if (o->is_public || fuse_weaker_list_fields(o, g) == NULL) {
        return NULL;
    }
    const char *way = methods_meet(g, o) ? find_way_by_path(s, guarded, open) : NULL;
    return way == NULL && leads_by_method(s, g, open) ? "another path of an RPC method" : way;
}

/* ---- warnings ---- */

/* Takes over the text of a warning about these two routes. */
static void add_warning(struct search *s, const char *field, const struct fuse_entry *guarded,
                        const struct fuse_entry *open, struct chassis_buf *text)
{
    struct fuse_problems *p = s->problems;
    const char *own_host = (s->own != NULL ? s->own : s->old)->route->host;
    bool is_open_other =
        guarded == s->own || guarded == s->old || strcmp(open->route->host, own_host) != 0;
    const struct fuse_route *other = (is_open_other ? open : guarded)->route;
    unsigned n = p->n;
    if (s->n_warnings < WARNINGS_MAX) {
        fuse_problem_warning(p, field, other->name, "%s", (const char *)text->data);
    } else if (s->n_warnings == WARNINGS_MAX) {
        fuse_problem_warning(p, field, "", "guards can be avoided in more ways than these");
    }
    if (p->n > n && p->items[n].route[0] != '\0') {
        p->items[n].names_other_host = strcmp(other->host, own_host) != 0;
    }
    s->n_warnings++;
    chassis_buf_fini(text);
}

static void append_open_route(const struct fuse_route *o, const struct fuse_route *g,
                              struct chassis_buf *text)
{
    chassis_buf_printf(text, "route '%.80s'", o->name);
    if (strcmp(g->host, o->host) != 0) {
        chassis_buf_printf(text, " of host '%.50s'", o->host);
    }
}

/* A login that copies all headers names none, so none is removed elsewhere. A route that removes any
 * header is taken to have removed the right ones. */
static void check_headers(struct search *s, const struct fuse_entry *guarded,
                          const struct fuse_entry *open)
{
    const struct fuse_route *g = guarded->route, *o = open->route;
    const struct fuse_auth *auth = g->filters->auth;
    const char *kept = fuse_logins_find_kept(g, o);
    bool is_unnamed = auth != NULL && (auth->copies_all || auth->grpc) &&
                      o->filters->auth == NULL && o->filters->headers.request.n_remove == 0;
    if (kept == NULL && !is_unnamed) {
        return;
    }
    struct chassis_buf text = {0};
    chassis_buf_printf(&text, "the login of route '%.80s' ", g->name);
    if (kept != NULL) {
        chassis_buf_printf(&text, "sets '%.40s'", kept);
    } else {
        chassis_buf_append_str(&text, "does not name the headers that it sets");
    }
    chassis_buf_append_str(&text, ", and the same target gets the client's own by ");
    append_open_route(o, g, &text);
    chassis_buf_append_str(&text,
                           ": if the target trusts such a header, give that route --remove-header");
    add_warning(s, "request_headers", guarded, open, &text);
}

static void check_pair(struct search *s, const struct fuse_entry *guarded,
                       const struct fuse_entry *open)
{
    const struct fuse_route *g = guarded->route, *o = open->route;
    if (s->n_warnings > WARNINGS_MAX || guarded == open || !fuse_routes_share_a_target(g, o) ||
        fuse_route_is_local(g) || fuse_route_is_local(o)) {
        return;
    }
    const char *way = find_way(s, guarded, open);
    if (way != NULL) {
        struct chassis_buf text = {0};
        chassis_buf_printf(&text,
                           "the %s of route '%.80s' can be avoided: with %s, a request reaches the "
                           "same target by ",
                           fuse_weaker_list_fields(o, g), g->name, way);
        append_open_route(o, g, &text);
        chassis_buf_append_str(&text, "; guard that route alike, or mark it as public");
        add_warning(s, "match", guarded, open, &text);
    }
    if (!s->freed_only) {
        check_headers(s, guarded, open);
    }
}

/* Checks the ways to `guarded` that the old route has barred, or that led to it as an exception. */
static void check_freed(struct search *s, const struct fuse_entry *guarded)
{
    s->freed_only = true;
    for (size_t i = 0; i < s->n_behind; i++) {
        check_pair(s, guarded, s->behind[i]);
    }
    s->freed_only = false;
}

static bool check_host(const struct fuse_vhost *vhost, void *data)
{
    struct search *s = data;
    bool own_has_guard = s->own != NULL && fuse_route_has_guard(s->own->route);
    for (unsigned i = 0; i < vhost->n_entries; i++) {
        const struct fuse_entry *other = vhost->entries[i];
        if (other == s->old) {
            continue;
        }
        if (own_has_guard) {
            check_pair(s, s->own, other);
        }
        if (s->own != NULL && fuse_route_has_guard(other->route)) {
            check_pair(s, other, s->own);
        }
        if (s->old_is_lifted && fuse_route_has_guard(other->route)) {
            check_freed(s, other);
        }
    }
    return s->n_warnings <= WARNINGS_MAX;
}

/* A route with a rewrite may have led to the paths of the old one. */
static bool collect_behind(const struct fuse_vhost *vhost, void *data)
{
    struct search *s = data;
    bool is_same_host = strcmp(vhost->host, s->old->route->host) == 0;
    for (unsigned i = 0; i < vhost->n_entries; i++) {
        const struct fuse_entry *entry = vhost->entries[i];
        if (entry != s->old && ((is_same_host && paths_meet(s->old->route, entry->route) &&
                                 fuse_order(s->old, entry) < 0) ||
                                (fuse_routes_share_a_target(s->old->route, entry->route) &&
                                 fuse_bypass_rewrites(entry->route)))) {
            s->behind = array_grow(s->behind, &s->behind_cap, s->n_behind + 1, sizeof entry);
            s->behind[s->n_behind++] = entry;
        }
    }
    return true;
}

/* Names the routes that now take requests of the old one to its target, without its guard. Those of
 * other hosts do so only for a wider host. */
static bool check_uncovered(const struct fuse_vhost *vhost, void *data)
{
    struct search *s = data;
    const struct fuse_route *g = s->old->route;
    bool is_same_host = strcmp(vhost->host, g->host) == 0;
    for (unsigned i = 0; fuse_host_covers(vhost->host, g->host) && i < vhost->n_entries; i++) {
        const struct fuse_entry *open = vhost->entries[i];
        const struct fuse_route *o = open->route;
        bool is_behind = is_same_host ? fuse_order(s->old, open) < 0
                                      : g->gateway_api || o->gateway_api || s->old_host_ends;
        if (open == s->old || !is_behind || !is_open_beside(o, g) || !paths_meet(g, o) ||
            !share_a_place(g, o) || !methods_meet(g, o) || barrier_of(s, s->old, open) != NULL) {
            continue;
        }
        struct chassis_buf text = {0};
        chassis_buf_printf(&text,
                           "requests that the %s of route '%.80s' has guarded now reach the same "
                           "target by ",
                           fuse_weaker_list_fields(o, g), g->name);
        append_open_route(o, g, &text);
        chassis_buf_append_str(&text, "; dctl routes rollback restores the guard");
        add_warning(s, "match", s->old, open, &text);
    }
    return s->n_warnings <= WARNINGS_MAX;
}

static void search(struct search *s)
{
    s->old_is_lifted = s->old != NULL && s->only_path == NULL &&
                       (s->own == NULL || !fuse_covers(s->own->route, s->old->route) ||
                        fuse_order(s->own, s->old) > 0);
    const struct fuse_vhost *left =
        s->old_is_lifted ? fuse_model_vhost(s->model, s->old->route->host) : NULL;
    if (left != NULL && left->n_guards != 0) { /* only then can it have been an exception */
        fuse_model_each_vhost(s->model, collect_behind, s);
    } else if (left != NULL) {
        collect_behind(left, s);
    }
    if (s->own != NULL && fuse_route_has_guard(s->own->route)) {
        fuse_model_each_vhost(s->model, check_host, s);
    } else {
        fuse_model_each_guarded_vhost(s->model, check_host, s);
    }
    if (left != NULL && fuse_route_has_guard(s->old->route) &&
        !fuse_route_is_local(s->old->route)) {
        s->old_host_ends = left->n_entries == 1 &&
                           (s->own == NULL || strcmp(s->own->route->host, left->host) != 0);
        fuse_model_each_vhost(s->model, check_uncovered, s);
    }
    free(s->behind);
}

void fuse_bypass_check(const struct fuse_model *model, const char *name,
                       const struct fuse_route *route, struct fuse_problems *problems)
{
    const struct fuse_entry *old = fuse_model_route(model, name);
    struct fuse_entry own = {.route = route,
                             .created_version = old != NULL ? old->created_version : UINT64_MAX};
    if (old != NULL || route != NULL) {
        search(&(struct search){model, old, route != NULL ? &own : NULL, .problems = problems});
    }
}

void fuse_bypass_explain(const struct fuse_model *model, const struct fuse_entry *winner,
                         const char *path, struct fuse_problems *problems)
{
    char *bare = chassis_base_strdup(path);
    bare[strcspn(bare, "?")] = '\0';
    const struct fuse_route only = {.path_kind = FUSE_PATH_EXACT, .path = bare};
    search(&(struct search){model, fuse_model_route(model, winner->route->name), winner,
                            .only_path = &only, .problems = problems});
    free(bare);
}
