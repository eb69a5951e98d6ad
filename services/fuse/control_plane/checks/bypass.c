#include "fuse/control_plane/checks/bypass.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/assert.h"
#include "fuse/control_plane/filters.h"
#include "fuse/control_plane/order.h"
#include "fuse/control_plane/pattern.h"
#include "fuse/control_plane/checks/shadow.h"

enum { WARNINGS_MAX = 8 };

/* The model with one route replaced. */
struct search {
    const struct fuse_model *model;
    const struct fuse_entry *old, *own; /* NULL = none */
    const struct fuse_entry *barrier;   /* the last one found; it is likely to serve again */
    const struct fuse_route *only_path; /* NULL = any */
    struct fuse_problems *problems;
    unsigned n_warnings;
    bool old_is_lifted;               /* some requests of `old` now go to later routes */
    const struct fuse_entry **behind; /* the routes that may get them */
    size_t n_behind, behind_cap;
    bool freed_only; /* only those ways count that `old` has barred */
};

/* ---- two routes ---- */

static bool has_guard(const struct fuse_route *route)
{
    return fuse_route_has_access_control(route) || route->filters->rate_limit.requests != 0;
}

/* The fields that only `guarded` has; NULL = none. */
static const char *lacks(const struct fuse_route *open, const struct fuse_route *guarded)
{
    const struct fuse_filters *o = open->filters, *g = guarded->filters;
    bool auth = g->auth != NULL && o->auth == NULL;
    bool limit = g->rate_limit.requests != 0 && o->rate_limit.requests == 0;
    if (g->n_allowed != 0 && o->n_allowed == 0) {
        return auth ? "allow_addresses and external_auth" : "allow_addresses";
    }
    return auth && limit ? "external_auth and rate_limit"
           : auth        ? "external_auth"
           : limit       ? "rate_limit"
                         : NULL;
}

static bool is_same_target(const struct fuse_route *a, unsigned i, const struct fuse_route *b,
                           unsigned k)
{
    const struct fuse_target *x = &a->targets[i], *y = &b->targets[k];
    return fuse_target_is_used(a, i) && fuse_target_is_used(b, k) && x->port == y->port &&
           strcmp(x->service, y->service) == 0 && strcmp(x->host, y->host) == 0;
}

static bool share_a_target(const struct fuse_route *a, const struct fuse_route *b)
{
    for (unsigned i = 0; i < a->n_targets; i++) {
        for (unsigned k = 0; k < b->n_targets; k++) {
            if (is_same_target(a, i, b, k)) {
                return true;
            }
        }
    }
    return false;
}

static struct chassis_view beginning(const struct fuse_route *route)
{
    return route->path_kind == FUSE_PATH_REGEX ? fuse_pattern_beginning(route->path)
                                               : chassis_view_str(route->path);
}

static bool paths_meet(const struct fuse_route *a, const struct fuse_route *b)
{
    if (a->path_kind == FUSE_PATH_EXACT || b->path_kind == FUSE_PATH_EXACT ||
        (a->path_kind == FUSE_PATH_PREFIX && b->path_kind == FUSE_PATH_PREFIX)) {
        return fuse_path_covers(a, b) || fuse_path_covers(b, a);
    }
    return chassis_view_starts_with(beginning(a), beginning(b)) ||
           chassis_view_starts_with(beginning(b), beginning(a));
}

/* True if `o` lacks a guard of `g`, and takes the same clients to the same target. Ignores paths. */
static bool is_open_beside(const struct fuse_route *o, const struct fuse_route *g)
{
    return lacks(o, g) != NULL && fuse_host_covers(o->host, g->host) && share_a_target(g, o) &&
           fuse_lists_meet(g->methods, g->n_methods, o->methods, o->n_methods) &&
           fuse_lists_meet(g->groups, g->n_groups, o->groups, o->n_groups) &&
           fuse_share_a_listener(g, o);
}

/* What a client changes to get from `guarded` to `open`; NULL = it has no such choice. An open route for
 * a narrower path or host, or for other methods, is an exception that its author has spelled out. */
static const char *choice_of(const struct fuse_entry *guarded, const struct fuse_entry *open)
{
    const struct fuse_route *g = guarded->route, *o = open->route;
    if (!paths_meet(g, o)) {
        return NULL;
    }
    if (strcmp(g->host, o->host) != 0) {
        return "another host";
    }
    bool guard_first = fuse_order(guarded, open) < 0;
    unsigned unmet = guard_first ? fuse_conditions_unmet(g, o)
                                 : fuse_conditions_unmet(o, g) & ~(unsigned)FUSE_BY_METHOD;
    return (unmet & FUSE_BY_QUERY) != 0    ? "another query string"
           : (unmet & FUSE_BY_HEADER) != 0 ? "other headers"
           : unmet != 0                    ? "another method"
                                           : NULL;
}

/* True if `barrier` takes every request for the paths of `guarded` before `open` can. */
static bool bars(const struct fuse_entry *barrier, const struct fuse_entry *guarded,
                 const struct fuse_entry *open)
{
    const struct fuse_route *b = barrier->route, *g = guarded->route, *o = open->route;
    return (fuse_path_covers(b, g) || fuse_path_covers(b, o)) && strcmp(b->host, o->host) == 0 &&
           fuse_conditions_unmet(b, o) == 0 &&
           (fuse_places_cover(b, g) || fuse_places_cover(b, o)) && fuse_order(barrier, open) < 0;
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
    struct chassis_view path = beginning(route);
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
        chassis_buf_printf(room, "%.*s", CHASSIS_VIEW_ARG(beginning(route)));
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
            if (!is_same_target(guarded, i, open, k)) {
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
 * If that is not all of the guarded route, either of them may be an exception to it. */
static bool is_way_around(struct search *s, const struct fuse_entry *guarded,
                          const struct fuse_entry *part, const struct fuse_entry *open,
                          const struct fuse_entry *way)
{
    const struct fuse_route *g = guarded->route, *o = open->route;
    bool partly = !fuse_path_covers(part->route, g);
    if (!paths_meet(g, part->route) || !paths_meet(o, way->route) ||
        chassis_view_eq(beginning(part->route), beginning(way->route)) ||
        (partly && strcmp(g->host, o->host) == 0 && fuse_path_covers(g, o) &&
         fuse_order(open, guarded) < 0)) {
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
    return (exception == NULL || !is_open_beside(exception->route, g)) &&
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
        v.way.groups = g->groups; /* a barrier need not be where the guard is not */
        v.way.n_groups = g->n_groups;
        v.way.listeners = g->listeners;
        v.way.n_listeners = g->n_listeners;
        leads = is_way_around(s, guarded, &(struct fuse_entry){.route = &v.part}, open,
                              &(struct fuse_entry){.route = &v.way});
    }
    overlap_fini(&v);
    return leads;
}

/* As choice_of, but also by a rewrite, and only if no other route is in the way. */
static const char *way_around(struct search *s, const struct fuse_entry *guarded,
                              const struct fuse_entry *open)
{
    const struct fuse_route *g = guarded->route, *o = open->route;
    if (!is_open_beside(o, g)) {
        return NULL;
    }
    bool concerns = s->only_path == NULL || fuse_path_covers(g, s->only_path);
    const char *choice = concerns ? choice_of(guarded, open) : NULL;
    if (choice != NULL && (!s->freed_only || bars(s->old, guarded, open)) &&
        barrier_of(s, guarded, open) == NULL) {
        return choice;
    }
    for (unsigned i = 0; i < g->n_targets; i++) {
        for (unsigned k = 0; k < o->n_targets; k++) {
            if (is_same_target(g, i, o, k) && leads_by_rewrite(s, guarded, i, open, k)) {
                return "another path and a rewrite";
            }
        }
    }
    return NULL;
}

/* The reader may have no right to see the routes of a wider host, so those are not named. */
static bool warn(struct search *s, const struct fuse_entry *guarded, const struct fuse_entry *open)
{
    const struct fuse_route *g = guarded->route, *o = open->route;
    const char *choice = way_around(s, guarded, open);
    if (choice == NULL) {
        return false;
    }
    bool named = open == s->own || strcmp(g->host, o->host) == 0;
    fuse_problem_warning(s->problems, "match",
                         guarded != s->own ? g->name
                         : named           ? o->name
                                           : "",
                         "the %s of route '%.60s' can be avoided: with %s, a request reaches the "
                         "same target by %s '%.60s'",
                         lacks(o, g), g->name, choice, named ? "route" : "a route of host",
                         named ? o->name : o->host);
    s->n_warnings++;
    return true;
}

/* Names the first open route. */
static bool warn_on_host(struct search *s, const struct fuse_entry *guarded, const char *host)
{
    const struct fuse_vhost *vhost = fuse_model_vhost(s->model, host);
    for (unsigned i = 0; vhost != NULL && i < vhost->n_entries; i++) {
        if (vhost->entries[i] != s->old && warn(s, guarded, vhost->entries[i])) {
            return true;
        }
    }
    return false;
}

static void check_as_guarded(struct search *s, const struct fuse_entry *guarded)
{
    const char *host = guarded->route->host;
    bool warned = warn_on_host(s, guarded, host);
    for (const char *dot = strchr(host, '.'); dot != NULL && !warned; dot = strchr(dot + 1, '.')) {
        char wider[264];
        snprintf(wider, sizeof wider, "*%.260s", dot);
        warned = strcmp(wider, host) != 0 && warn_on_host(s, guarded, wider);
    }
    if (!warned && strcmp(host, "*") != 0) {
        warn_on_host(s, guarded, "*");
    }
}

/* Where the old route had other paths than the guarded one, it can have barred only a rewrite. */
static void check_freed(struct search *s, const struct fuse_entry *guarded)
{
    s->freed_only = true;
    if (paths_meet(s->old->route, guarded->route)) {
        check_as_guarded(s, guarded);
    } else {
        size_t i = 0;
        while (i < s->n_behind && !warn(s, guarded, s->behind[i])) {
            i++;
        }
    }
    s->freed_only = false;
}

static bool check_guarded_of(const struct fuse_vhost *vhost, void *data)
{
    struct search *s = data;
    for (unsigned i = 0; i < vhost->n_entries && s->n_warnings < WARNINGS_MAX; i++) {
        const struct fuse_entry *guarded = vhost->entries[i];
        const struct fuse_route *g = guarded->route;
        if (guarded == s->old || !has_guard(g)) {
            continue;
        }
        bool warned = s->own != NULL && warn(s, guarded, s->own);
        if (!warned && s->old_is_lifted && fuse_host_covers(s->old->route->host, g->host)) {
            check_freed(s, guarded);
        }
    }
    return s->n_warnings < WARNINGS_MAX;
}

static void find_behind(struct search *s)
{
    const struct fuse_vhost *vhost = fuse_model_vhost(s->model, s->old->route->host);
    for (unsigned i = 0; vhost != NULL && i < vhost->n_entries; i++) {
        const struct fuse_entry *entry = vhost->entries[i];
        if (paths_meet(s->old->route, entry->route) && fuse_order(s->old, entry) < 0) {
            s->behind = array_grow(s->behind, &s->behind_cap, s->n_behind + 1, sizeof entry);
            s->behind[s->n_behind++] = entry;
        }
    }
}

static void search(struct search *s)
{
    s->old_is_lifted = s->old != NULL && s->only_path == NULL &&
                       (s->own == NULL || !fuse_covers(s->own->route, s->old->route) ||
                        fuse_order(s->own, s->old) > 0);
    if (s->old_is_lifted) {
        find_behind(s);
    }
    if (s->own != NULL && has_guard(s->own->route)) {
        check_as_guarded(s, s->own);
    }
    const char *old = s->old != NULL ? s->old->route->host : s->own->route->host;
    const char *own = s->own != NULL ? s->own->route->host : old;
    const struct fuse_vhost *vhost = fuse_model_vhost(s->model, own);
    if (own[0] == '*' || strcmp(old, own) != 0) {
        fuse_model_each_vhost(s->model, check_guarded_of, s);
    } else if (vhost != NULL) {
        check_guarded_of(vhost, s);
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
