#include "fuse/control_plane/checks/wrong_case.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/array.h"
#include "base/view.h"
#include "fuse/control_plane/checks/ambiguous.h"
#include "fuse/control_plane/checks/bypass.h"
#include "fuse/control_plane/checks/shadow.h"
#include "fuse/control_plane/filters.h"
#include "fuse/control_plane/order.h"
#include "fuse/control_plane/regex.h"

/* ---- the guards of a host ---- */

/* With what each route of the host is compared by first, which rules out most pairs cheaply. */
struct fuse_host_guard {
    struct fuse_entry entry;
    struct chassis_view beginning;
    bool rewrites;
};

/* Other fixed answers, such as 404 for "/About", may stand beside a page that differs in case. */
static bool is_forbidden(const struct fuse_route *route)
{
    return route->filters->respond.status == 401 || route->filters->respond.status == 403;
}

void fuse_host_guards_add(struct fuse_host_guards *guards, const struct fuse_entry *entry)
{
    const struct fuse_route *route = entry->route;
    bool guards_host = fuse_ambiguous_guards_host(route);
    guards->is_guarded = guards->is_guarded || guards_host;
    if (guards_host || is_forbidden(route) || route->filters->rate_limit.requests != 0) {
        guards->items =
            array_grow(guards->items, &guards->cap, guards->n + 1, sizeof *guards->items);
        guards->items[guards->n++] = (struct fuse_host_guard){*entry, fuse_path_beginning(route),
                                                              fuse_bypass_rewrites(route)};
    }
}

static bool add_candidate(const struct fuse_entry *entry, void *guards)
{
    fuse_host_guards_add(guards, entry);
    return true;
}

struct fuse_host_guards fuse_host_guards_collect(const struct fuse_snapshot *snapshot,
                                                 const char *host, const char *listener)
{
    struct fuse_host_guards guards = {0};
    fuse_snapshot_each_candidate(snapshot, host, listener, add_candidate, &guards);
    return guards;
}

void fuse_host_guards_fini(struct fuse_host_guards *guards)
{
    free(guards->items);
    *guards = (struct fuse_host_guards){0};
}

/* ---- two routes ---- */

static bool has_same_login(const struct fuse_auth *a, const struct fuse_auth *b)
{
    return b != NULL && strcmp(a->server.service, b->server.service) == 0 &&
           strcmp(a->server.host, b->server.host) == 0 && a->server.port == b->server.port &&
           strcmp(a->path_prefix, b->path_prefix) == 0;
}

static bool allows_same_clients(const struct fuse_filters *a, const struct fuse_filters *b)
{
    bool same = a->n_allowed == b->n_allowed;
    for (unsigned i = 0; same && i < a->n_allowed; i++) {
        same = a->allowed[i].bits == b->allowed[i].bits &&
               strcmp(a->allowed[i].address, b->allowed[i].address) == 0;
    }
    return same;
}

/* True if `open` gives requests to the target of `guarded` without one of its guards. A fixed answer
 * or a withheld route has no target, so it may stand before any. */
static bool avoids_guard(const struct fuse_route *open, const struct fuse_route *guarded)
{
    const struct fuse_filters *o = open->filters, *g = guarded->filters;
    if (guarded->n_targets == 0) {
        return is_forbidden(guarded) ||
               (guarded->closed != NULL && !fuse_route_has_access_control(guarded));
    }
    return fuse_routes_share_a_target(open, guarded) &&
           ((g->auth != NULL && !has_same_login(g->auth, o->auth)) ||
            (g->n_allowed != 0 && !allows_same_clients(g, o)) ||
            (g->rate_limit.requests != 0 && o->rate_limit.requests == 0));
}

/* True if one text begins with the other, in any case. */
static bool texts_agree(struct chassis_view a, struct chassis_view b)
{
    size_t len = a.len < b.len ? a.len : b.len;
    return len == 0 || strncasecmp((const char *)a.data, (const char *)b.data, len) == 0;
}

static bool has_letter(const char *text)
{
    while (*text != '\0' && !isalpha((uint8_t)*text)) {
        text++;
    }
    return *text != '\0';
}

struct listing {
    const struct fuse_route *open, *guarded;
    const char *right; /* of the paths that are being added */
    struct fuse_wrong_case *first;
    struct chassis_arena *arena;
};

static void add_case(struct listing *l, const char *prefix)
{
    struct fuse_wrong_case *added = chassis_arena_alloc(l->arena, sizeof *added);
    *added = (struct fuse_wrong_case){prefix, l->right, l->guarded, l->first};
    l->first = added;
}

static void add_spelling(const char *prefix, void *data)
{
    struct listing *l = data;
    if (texts_agree(fuse_path_beginning(l->open), chassis_view_str(prefix))) {
        /* "%c3" is "%C3" in another case, so the path's own beginning is right. */
        l->right = chassis_arena_printf(l->arena, "%.*s", (int)strlen(prefix), l->guarded->path);
        add_case(l, chassis_arena_strdup(l->arena, prefix));
    }
}

/* Adds the paths of `paths`, which is the guarded route or the part of the open one that is rewritten to it. */
static void add_literal(const struct fuse_route *paths, void *data)
{
    struct listing *l = data;
    struct chassis_view own = fuse_path_beginning(l->open), theirs = chassis_view_str(paths->path);
    bool is_meant = l->open->is_public || fuse_route_has_access_control(l->open);
    if (paths->path_kind == FUSE_PATH_REGEX || !has_letter(paths->path) ||
        !texts_agree(own, theirs) || chassis_view_starts_with(own, theirs) ||
        (is_meant && own.len >= theirs.len)) {
        return;
    }
    l->right = chassis_arena_strdup(l->arena, paths->path);
    if (fuse_route_needs_boundary(paths)) {
        add_case(l, chassis_arena_printf(l->arena, "%s/", paths->path));
    }
    bool ends = paths->path_kind == FUSE_PATH_EXACT || fuse_route_needs_boundary(paths);
    add_case(l, ends ? chassis_arena_printf(l->arena, "%s?", paths->path) : l->right);
    if (paths == l->guarded) {
        fuse_ambiguous_each_spelling(paths, add_spelling, l);
    }
}

/* A less exact host has only its fallbacks among the routes, and those come last. */
static bool comes_first(const struct fuse_entry *a, const struct fuse_entry *b)
{
    return strcmp(a->route->host, b->route->host) == 0
               ? fuse_order(a, b) < 0
               : fuse_host_covers(b->route->host, a->route->host);
}

static void add_guard(struct listing *l, const struct fuse_entry *guarded,
                      const struct fuse_entry *open)
{
    const struct fuse_route *g = guarded->route, *o = open->route;
    l->guarded = g;
    fuse_bypass_each_way(g, o, add_literal, l);
    if (g->path_kind != FUSE_PATH_REGEX) {
        add_literal(g, l);
    } else if (texts_agree(fuse_path_beginning(o), fuse_path_beginning(g)) &&
               comes_first(guarded, open)) {
        add_case(l, NULL);
    }
}

const struct fuse_wrong_case *fuse_wrong_case_list(const struct fuse_host_guards *guards,
                                                   const struct fuse_entry *entry,
                                                   struct chassis_arena *arena)
{
    struct listing l = {.open = entry->route, .arena = arena};
    if (!guards->is_guarded || l.open->n_targets == 0) {
        return NULL;
    }
    struct chassis_view beginning = fuse_path_beginning(l.open);
    bool rewrites = fuse_bypass_rewrites(l.open);
    for (const struct fuse_host_guard *g = guards->items; g < guards->items + guards->n; g++) {
        bool may_meet = rewrites || g->rewrites || texts_agree(beginning, g->beginning);
        if (may_meet && avoids_guard(l.open, g->entry.route)) {
            add_guard(&l, &g->entry, entry);
        }
    }
    return l.first;
}

/* ---- one request ---- */

/* `key` is the path with a final "?". */
static bool matches_case(const struct fuse_wrong_case *c, const char *key)
{
    if (c->prefix != NULL) {
        return strncasecmp(key, c->prefix, strlen(c->prefix)) == 0 &&
               strncmp(key, c->right, strlen(c->right)) != 0;
    }
    struct chassis_view path = chassis_view(key, strlen(key) - 1);
    return !fuse_regex_matches(c->guarded->path_regex, path) &&
           fuse_regex_matches_any_case(c->guarded->path, path);
}

bool fuse_wrong_case_is_refused(const struct fuse_snapshot *snapshot, const char *host,
                                const char *listener, const struct fuse_entry *winner,
                                const char *path)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    struct fuse_host_guards guards = fuse_host_guards_collect(snapshot, host, listener);
    const char *key = chassis_arena_printf(&arena, "%.*s?", (int)strcspn(path, "?"), path);
    const struct fuse_wrong_case *c = fuse_wrong_case_list(&guards, winner, &arena);
    while (c != NULL && !matches_case(c, key)) {
        c = c->next;
    }
    bool is_refused = c != NULL;
    fuse_host_guards_fini(&guards);
    chassis_arena_fini(&arena);
    return is_refused;
}
