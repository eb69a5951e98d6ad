#include "fuse/control_plane/bypass.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "fuse/control_plane/filters.h"
#include "fuse/control_plane/order.h"
#include "fuse/control_plane/pattern.h"
#include "fuse/control_plane/shadow.h"

enum { WARNINGS_MAX = 8 };

/* The model with one route replaced. */
struct search {
    const struct fuse_model *model;
    const struct fuse_entry *old, *own; /* NULL = none */
    const struct fuse_entry *barrier;   /* the last one found; it is likely to serve again */
    const struct fuse_route *only_path; /* NULL = any */
    struct fuse_problems *problems;
    unsigned n_warnings;
};

/* ---- two routes ---- */

static bool has_guard(const struct fuse_route *route)
{
    return route->filters->auth != NULL || route->filters->rate_limit.requests != 0;
}

/* The fields that only `guarded` has; NULL = none. */
static const char *lacks(const struct fuse_route *open, const struct fuse_route *guarded)
{
    const struct fuse_filters *o = open->filters, *g = guarded->filters;
    bool auth = g->auth != NULL && o->auth == NULL;
    bool limit = g->rate_limit.requests != 0 && o->rate_limit.requests == 0;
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
           fuse_lists_meet(g->listeners, g->n_listeners, o->listeners, o->n_listeners);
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

/* Appends the path, or the beginning of the paths, that a target gets from the route. */
static void write_sent(const struct fuse_route *route, struct fuse_path_change change,
                       struct chassis_buf *out)
{
    struct chassis_view path = beginning(route);
    chassis_buf_append_str(out, change.text);
    if (change.kind != FUSE_PATH_REPLACED && change.matched < path.len) {
        chassis_buf_append(out, path.data + change.matched, path.len - change.matched);
    }
    chassis_buf_append_str(out, out->len == 0 ? "/" : "");
}

/* Appends the path that `change` of the route turns into `sent`. False if there is none. */
static bool write_asked(const struct fuse_route *route, struct fuse_path_change change,
                        const char *sent, struct chassis_buf *out)
{
    size_t n = strlen(change.text), len = strlen(sent);
    bool whole =
        strncmp(change.text, sent, len) == 0 && (n == len || strcmp(change.text + len, "/") == 0);
    if (whole) {
        chassis_buf_append_view(out, beginning(route));
    } else if (change.kind != FUSE_PATH_REPLACED && strncmp(sent, change.text, n) == 0) {
        chassis_buf_printf(out, "%.*s%s", (int)change.matched, route->path, sent + n);
    }
    return out->len != 0;
}

/* ---- all routes ---- */

static bool is_barred(struct search *s, const struct fuse_entry *guarded,
                      const struct fuse_entry *open)
{
    if ((s->own != NULL && bars(s->own, guarded, open)) ||
        (s->barrier != NULL && bars(s->barrier, guarded, open))) {
        return true;
    }
    const struct fuse_vhost *vhost = fuse_model_vhost(s->model, open->route->host);
    for (unsigned i = 0; vhost != NULL && i < vhost->n_entries && vhost->entries[i] != open; i++) {
        if (vhost->entries[i] != s->old && bars(vhost->entries[i], guarded, open)) {
            s->barrier = vhost->entries[i];
            return true;
        }
    }
    return false;
}

/* True if by some other path, target k of `open` gets what target i gets from `guarded`. */
static bool leads_by_rewrite(struct search *s, const struct fuse_entry *guarded, unsigned i,
                             const struct fuse_entry *open, unsigned k)
{
    const struct fuse_route *g = guarded->route, *o = open->route;
    struct fuse_path_change of_g = change_of(g, i), of_o = change_of(o, k);
    if (of_g.kind == FUSE_PATH_STAYS && of_o.kind == FUSE_PATH_STAYS) {
        return false;
    }
    struct chassis_buf sent = {0}, asked = {0};
    write_sent(g, of_g, &sent);
    bool leads = write_asked(o, of_o, (const char *)sent.data, &asked);
    if (leads) {
        struct fuse_route way = *g;
        way.path = (const char *)asked.data;
        way.path_kind = g->path_kind == FUSE_PATH_EXACT || o->path_kind == FUSE_PATH_EXACT
                            ? FUSE_PATH_EXACT
                            : FUSE_PATH_PREFIX;
        leads = (of_o.kind == FUSE_PATH_REPLACED || fuse_path_covers(o, &way)) &&
                !chassis_view_eq(chassis_buf_view(&asked), beginning(g)) &&
                (s->only_path == NULL || open != s->own || fuse_path_covers(&way, s->only_path)) &&
                !is_barred(s, &(struct fuse_entry){.route = &way}, open);
    }
    chassis_buf_fini(&sent);
    chassis_buf_fini(&asked);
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
    if (choice != NULL && !is_barred(s, guarded, open)) {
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

/* Names the first open route. With `freed`, only those count that the replaced route has barred. */
static bool warn_on_host(struct search *s, const struct fuse_entry *guarded, const char *host,
                         bool freed)
{
    const struct fuse_vhost *vhost = fuse_model_vhost(s->model, host);
    for (unsigned i = 0; vhost != NULL && i < vhost->n_entries; i++) {
        const struct fuse_entry *open = vhost->entries[i];
        if (open != s->old && (!freed || bars(s->old, guarded, open)) && warn(s, guarded, open)) {
            return true;
        }
    }
    return false;
}

static void check_as_guarded(struct search *s)
{
    const char *host = s->own->route->host;
    bool warned = warn_on_host(s, s->own, host, false);
    for (const char *dot = strchr(host, '.'); dot != NULL && !warned; dot = strchr(dot + 1, '.')) {
        char wider[264];
        snprintf(wider, sizeof wider, "*%.260s", dot);
        warned = strcmp(wider, host) != 0 && warn_on_host(s, s->own, wider, false);
    }
    if (!warned && strcmp(host, "*") != 0) {
        warn_on_host(s, s->own, "*", false);
    }
}

static bool check_guarded_of(const struct fuse_vhost *vhost, void *data)
{
    struct search *s = data;
    const struct fuse_route *old = s->old != NULL && s->only_path == NULL ? s->old->route : NULL;
    for (unsigned i = 0; i < vhost->n_entries && s->n_warnings < WARNINGS_MAX; i++) {
        const struct fuse_entry *guarded = vhost->entries[i];
        const struct fuse_route *g = guarded->route;
        if (guarded == s->old || !has_guard(g)) {
            continue;
        }
        bool warned = s->own != NULL && warn(s, guarded, s->own);
        if (!warned && old != NULL && fuse_host_covers(old->host, g->host) && paths_meet(old, g) &&
            (s->own == NULL || !fuse_covers(s->own->route, old) ||
             fuse_order(s->own, s->old) > 0)) {
            warn_on_host(s, guarded, old->host, true);
        }
    }
    return s->n_warnings < WARNINGS_MAX;
}

static void search(struct search *s)
{
    if (s->own != NULL && has_guard(s->own->route)) {
        check_as_guarded(s);
    }
    const char *old = s->old != NULL ? s->old->route->host : s->own->route->host;
    const char *own = s->own != NULL ? s->own->route->host : old;
    const struct fuse_vhost *vhost = fuse_model_vhost(s->model, own);
    if (own[0] == '*' || strcmp(old, own) != 0) {
        fuse_model_each_vhost(s->model, check_guarded_of, s);
    } else if (vhost != NULL) {
        check_guarded_of(vhost, s);
    }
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
