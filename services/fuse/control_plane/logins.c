#include "fuse/control_plane/logins.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "fuse/control_plane/filters.h"

static bool has_name(const char *const *names, unsigned n, const char *name)
{
    return n != 0 && fuse_list_admits(names, n, name);
}

bool fuse_logins_has_headers(const struct fuse_route *route)
{
    const struct fuse_auth *auth = route->filters->auth;
    return auth != NULL && auth->n_response_headers != 0 && !auth->copies_all;
}

/* ---- the index ---- */

static int compare_targets(const struct fuse_target *a, const struct fuse_target *b)
{
    int order = strcmp(a->service, b->service);
    order = order != 0 ? order : strcmp(a->host, b->host);
    return order != 0 ? order : a->port - b->port;
}

static int compare_headers(const void *a, const void *b)
{
    const struct fuse_login_header *x = a, *y = b;
    int order = compare_targets(x->target, y->target);
    return order != 0 ? order : strcmp(x->name, y->name);
}

static bool add_headers(const struct fuse_entry *entry, void *data)
{
    struct fuse_logins *l = data;
    const struct fuse_route *route = entry->route;
    const struct fuse_auth *auth = route->filters->auth;
    for (unsigned i = 0; fuse_logins_has_headers(route) && i < route->n_targets; i++) {
        for (unsigned k = 0; fuse_target_is_used(route, i) && k < auth->n_response_headers; k++) {
            l->items = array_grow(l->items, &l->cap, l->n + 1, sizeof *l->items);
            l->items[l->n++] =
                (struct fuse_login_header){&route->targets[i], auth->response_headers[k]};
        }
    }
    return true;
}

void fuse_logins_init(struct fuse_logins *logins, const struct fuse_model *model)
{
    *logins = (struct fuse_logins){0};
    fuse_model_each_route(model, add_headers, logins);
    if (logins->n < 2) {
        return;
    }
    qsort(logins->items, logins->n, sizeof *logins->items, compare_headers);
    size_t n = 1;
    for (size_t i = 1; i < logins->n; i++) {
        if (compare_headers(&logins->items[i], &logins->items[n - 1]) != 0) {
            logins->items[n++] = logins->items[i];
        }
    }
    logins->n = n;
}

void fuse_logins_fini(struct fuse_logins *logins)
{
    free(logins->items);
}

/* The position of the target's first header, or of what follows if it has none. */
static size_t find_target(const struct fuse_logins *logins, const struct fuse_target *target)
{
    size_t low = 0, high = logins->n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (compare_targets(logins->items[middle].target, target) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* ---- one route ---- */

/* True if the client's own value must stay: the target or the route's login may need it. */
static bool is_needed(const struct fuse_route *route, const char *name)
{
    const struct fuse_auth *auth = route->filters->auth;
    return strcmp(name, "authorization") == 0 || strcmp(name, "cookie") == 0 ||
           (auth != NULL && has_name(auth->request_headers, auth->n_request_headers, name));
}

/* True if the client's value is gone anyway. */
static bool is_replaced(const struct fuse_route *route, const char *name)
{
    const struct fuse_auth *auth = route->filters->auth;
    const struct fuse_header_changes *changes = &route->filters->headers.request;
    bool is_set = false;
    for (unsigned i = 0; i < changes->n_set; i++) {
        is_set = is_set || strcmp(changes->set[i].name, name) == 0;
    }
    return is_set || has_name(changes->remove, changes->n_remove, name) ||
           (auth != NULL && has_name(auth->response_headers, auth->n_response_headers, name));
}

/* The proxy has written the first two itself. A route's own login removes the headers that it sets.
 * The programs of a machine pass their callers' headers on, by local routes. */
static bool is_removed(const struct fuse_route *route, const char *name)
{
    const struct fuse_auth *auth = route->filters->auth;
    return strcmp(name, "x-forwarded-proto") != 0 && strcmp(name, "x-forwarded-host") != 0 &&
           (auth == NULL || !has_name(auth->response_headers, auth->n_response_headers, name)) &&
           !fuse_route_is_local(route) && !is_needed(route, name);
}

struct fuse_header_names fuse_logins_list_removed(const struct fuse_logins *logins,
                                                  const struct fuse_route *route,
                                                  struct chassis_arena *arena)
{
    struct fuse_header_names names = {0};
    size_t cap = 0;
    for (unsigned i = 0; i < route->n_targets; i++) {
        const struct fuse_target *target = &route->targets[i];
        for (size_t k = fuse_target_is_used(route, i) ? find_target(logins, target) : logins->n;
             k < logins->n && compare_targets(logins->items[k].target, target) == 0; k++) {
            const char *name = logins->items[k].name;
            if (is_removed(route, name) && !has_name(names.items, names.n, name)) {
                names.items = array_grow(names.items, &cap, names.n + 1, sizeof name);
                names.items[names.n++] = name;
            }
        }
    }
    if (names.n != 0) {
        const char **grown = names.items;
        names.items = chassis_arena_alloc(arena, names.n * sizeof *grown);
        memcpy(names.items, grown, names.n * sizeof *grown);
        free(grown);
    }
    return names;
}

const char *fuse_logins_find_newly_removed(const struct fuse_logins *logins,
                                           const struct fuse_route *route,
                                           const struct fuse_route *other)
{
    if (!fuse_logins_has_headers(route) || !fuse_routes_share_a_target(route, other)) {
        return NULL;
    }
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    const struct fuse_header_names removed = fuse_logins_list_removed(logins, other, &arena);
    const struct fuse_auth *auth = route->filters->auth;
    const char *found = NULL;
    for (unsigned i = 0; found == NULL && i < auth->n_response_headers; i++) {
        const char *name = auth->response_headers[i];
        if (is_removed(other, name) && !has_name(removed.items, removed.n, name)) {
            found = name;
        }
    }
    chassis_arena_fini(&arena);
    return found;
}

struct other_logins {
    const struct fuse_route *route;
    struct fuse_logins of_host;
    const char *found;
};

static bool find_other_login(const struct fuse_vhost *vhost, void *data)
{
    struct other_logins *s = data;
    for (unsigned i = 0; i < vhost->n_entries && s->found == NULL; i++) {
        const struct fuse_route *other = vhost->entries[i]->route;
        if (strcmp(other->name, s->route->name) != 0) {
            s->found = fuse_logins_find_newly_removed(&s->of_host, other, s->route);
        }
    }
    return s->found == NULL;
}

const char *fuse_logins_find_removed_by_others(const struct fuse_model *model,
                                               const struct fuse_route *route)
{
    struct other_logins s = {.route = route};
    const struct fuse_vhost *vhost = fuse_model_vhost(model, route->host);
    for (unsigned i = 0; vhost != NULL && vhost->n_guards != 0 && i < vhost->n_entries; i++) {
        add_headers(vhost->entries[i], &s.of_host);
    }
    if (s.of_host.n != 0) {
        qsort(s.of_host.items, s.of_host.n, sizeof *s.of_host.items, compare_headers);
    }
    fuse_model_each_guarded_vhost(model, find_other_login, &s);
    fuse_logins_fini(&s.of_host);
    return s.found;
}

const char *fuse_logins_find_kept(const struct fuse_route *guarded, const struct fuse_route *other)
{
    const struct fuse_auth *auth = guarded->filters->auth;
    for (unsigned i = 0; fuse_logins_has_headers(guarded) && i < auth->n_response_headers; i++) {
        const char *name = auth->response_headers[i];
        if (is_needed(other, name) && !is_replaced(other, name)) {
            return name;
        }
    }
    return NULL;
}
