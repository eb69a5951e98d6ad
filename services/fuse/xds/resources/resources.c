#include "fuse/xds/resources/resources.h"

#include "base/array.h"
#include "base/hash.h"
#include "fuse/control_plane/logins.h"
#include "fuse/xds/resources/names.h"
#include "fuse/xds/resources/part.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define URL(type) "type.googleapis.com/envoy." type
const char *const fuse_type_urls[FUSE_N_TYPES] = {
    [FUSE_CLUSTER] = URL("config.cluster.v3.Cluster"),
    [FUSE_ENDPOINTS] = URL("config.endpoint.v3.ClusterLoadAssignment"),
    [FUSE_LISTENER] = URL("config.listener.v3.Listener"),
    [FUSE_ROUTES] = URL("config.route.v3.RouteConfiguration"),
    [FUSE_SECRET] = URL("extensions.transport_sockets.tls.v3.Secret"),
};
static fuse_part_build_fn *const builders[FUSE_N_TYPES] = {
    [FUSE_CLUSTER] = fuse_cluster_build,   [FUSE_ENDPOINTS] = fuse_endpoints_build,
    [FUSE_LISTENER] = fuse_listener_build, [FUSE_ROUTES] = fuse_routes_build,
    [FUSE_SECRET] = fuse_secret_build,
};

enum { NAMES_MEMORY = 2048, RESOURCE_MEMORY = 8192 };

enum fuse_type fuse_type_of(const char *url)
{
    for (enum fuse_type type = 0; type < FUSE_N_TYPES; type++) {
        if (strcmp(url, fuse_type_urls[type]) == 0) {
            return type;
        }
    }
    return FUSE_N_TYPES;
}

bool fuse_resource_build(const struct fuse_resource_source *source, enum fuse_type type,
                         const char *name, struct chassis_buf *out, uint64_t *ret_revision)
{
    _Alignas(16) uint8_t memory[RESOURCE_MEMORY];
    struct chassis_arena arena;
    chassis_arena_init(&arena, memory, sizeof memory, 0);
    bool exists = builders[type](source, name, &arena, out, ret_revision);
    chassis_arena_fini(&arena);
    return exists;
}

size_t fuse_resource_stem(enum fuse_type type, const char *name)
{
    const char *colon = type == FUSE_LISTENER ? strrchr(name, ':') : NULL;
    size_t len = strlen(name);
    return colon != NULL && colon[1] != '\0' && strspn(colon, ":0123456789") == strlen(colon)
               ? (size_t)(colon - name)
               : len;
}

void fuse_resource_version(uint64_t revision, struct chassis_view bytes,
                           char ret_version[FUSE_VERSION_MAX])
{
    snprintf(ret_version, FUSE_VERSION_MAX, "%" PRIu64 ".%08" PRIx32, revision,
             chassis_crc32c(0, bytes.data, bytes.len));
}

/* ---- wildcards ---- */

struct cluster_names {
    const struct fuse_snapshot *snapshot;
    struct chassis_arena arena;
    const char **items;
    size_t n, cap;
};

static void add_name(struct cluster_names *names, const char *name)
{
    names->items = array_grow(names->items, &names->cap, names->n + 1, sizeof *names->items);
    names->items[names->n++] = name;
}

static bool collect_clusters(const struct fuse_entry *newest, void *data)
{
    struct cluster_names *names = data;
    const struct fuse_entry *entry = fuse_snapshot_route(names->snapshot, newest->route->name);
    for (unsigned i = 0; entry != NULL && i < entry->route->n_targets; i++) {
        if (!fuse_target_is_used(entry->route, i)) {
            continue;
        }
        const char *name = fuse_cluster_name(entry->route, i, &names->arena);
        add_name(names, name);
        if (fuse_route_has_websocket_clusters(entry->route)) {
            add_name(names, fuse_websocket_cluster_name(name, &names->arena));
        }
    }
    for (unsigned i = 0; entry != NULL && i < entry->route->filters->n_mirrors; i++) {
        add_name(names, fuse_endpoints_name(&entry->route->filters->mirrors[i].target,
                                            entry->route->http2, &names->arena));
    }
    if (entry != NULL && entry->route->filters->auth != NULL) {
        add_name(names, fuse_auth_cluster_name(entry->route, &names->arena));
    }
    return true;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static void each_cluster(const struct fuse_resource_source *source,
                         void (*each)(const char *name, void *data), void *data)
{
    struct cluster_names names = {.snapshot = source->snapshot};
    chassis_arena_init(&names.arena, NULL, 0, 0);
    fuse_model_each_route(fuse_snapshot_model(source->snapshot), collect_clusters, &names);
    if (names.n != 0) {
        qsort(names.items, names.n, sizeof *names.items, by_name);
    }
    for (size_t i = 0; i < names.n; i++) {
        if (i == 0 || strcmp(names.items[i], names.items[i - 1]) != 0) {
            each(names.items[i], data);
        }
    }
    free(names.items);
    chassis_arena_fini(&names.arena);
}

static void each_listener(const struct fuse_resource_source *source,
                          void (*each)(const char *name, void *data), void *data)
{
    for (unsigned i = 0; i < source->statics->n_listeners; i++) {
        const struct fuse_socket_listener *listener = &source->statics->listeners[i];
        if (fuse_listener_is_served(listener, fuse_snapshot_group(source->snapshot))) {
            struct chassis_arena arena;
            chassis_arena_init(&arena, NULL, 0, 0);
            each(chassis_arena_printf(&arena, "listener/%s", listener->name), data);
            chassis_arena_fini(&arena);
        }
    }
}

void fuse_resource_each(const struct fuse_resource_source *source, enum fuse_type type,
                        void (*each)(const char *name, void *data), void *data)
{
    if (type == FUSE_CLUSTER) {
        each_cluster(source, each, data);
    } else if (type == FUSE_LISTENER) {
        each_listener(source, each, data);
    }
}

/* ---- changes ---- */

struct touching {
    const struct fuse_resource_source *source;
    void (*each)(enum fuse_type type, const char *name, void *data);
    void *data;
    struct chassis_arena arena;
    const char *service; /* whose clusters are searched for */
};

static void touch(struct touching *t, enum fuse_type type, const char *name)
{
    t->each(type, name, t->data);
}

/* The name may have appeared or vanished. */
static void touch_proxyless(struct touching *t, const char *name)
{
    touch(t, FUSE_LISTENER, name);
    touch(t, FUSE_ROUTES, name);
}

static void touch_service_clusters(struct touching *t, const char *service)
{
    touch(t, FUSE_CLUSTER, service);
    touch(t, FUSE_CLUSTER, chassis_arena_printf(&t->arena, "%s/http", service));
    touch(t, FUSE_CLUSTER, fuse_websocket_cluster_name(service, &t->arena));
}

static void touch_target(struct touching *t, const struct fuse_route *route, unsigned i)
{
    const char *name = fuse_cluster_name(route, i, &t->arena);
    touch(t, FUSE_CLUSTER, name);
    if (fuse_route_has_websocket_clusters(route)) {
        touch(t, FUSE_CLUSTER, fuse_websocket_cluster_name(name, &t->arena));
    }
}

static void touch_service(struct touching *t, const char *name, bool existence)
{
    const char *http = chassis_arena_printf(&t->arena, "%s/http", name);
    if (existence) {
        touch_service_clusters(t, name);
        touch_proxyless(t, name);
    }
    touch(t, FUSE_ENDPOINTS, name);
    touch(t, FUSE_ENDPOINTS, http);
}

static bool touch_own_clusters(const struct fuse_entry *newest, void *data)
{
    struct touching *t = data;
    const struct fuse_entry *entry = fuse_snapshot_route(t->source->snapshot, newest->route->name);
    if (entry == NULL || !fuse_route_has_policies(entry->route)) {
        return true;
    }
    for (unsigned i = 0; i < entry->route->n_targets; i++) {
        if (strcmp(entry->route->targets[i].service, t->service) == 0) {
            touch_target(t, entry->route, i);
        }
    }
    return true;
}

/* Clusters list the TLS names of their instances. */
static void touch_tls(struct touching *t, const char *service)
{
    t->service = service;
    touch_service_clusters(t, service);
    fuse_model_each_route(fuse_snapshot_model(t->source->snapshot), touch_own_clusters, t);
}

/* The headers of a login are removed on the routes of all listeners and groups (logins.h). */
static void touch_listeners(struct touching *t, const struct fuse_route *route)
{
    const char *group = fuse_snapshot_group(t->source->snapshot);
    for (unsigned i = 0; i < t->source->statics->n_listeners; i++) {
        const struct fuse_socket_listener *listener = &t->source->statics->listeners[i];
        bool has_route =
            fuse_route_in_group(route, group) && fuse_route_on_listener(route, listener->name);
        if (fuse_listener_is_served(listener, group) &&
            (has_route || fuse_logins_has_headers(route))) {
            touch(t, FUSE_ROUTES, chassis_arena_printf(&t->arena, "listener/%s", listener->name));
        }
    }
}

static void touch_route(struct touching *t, const struct fuse_entry *entry)
{
    const char *group = fuse_snapshot_group(t->source->snapshot);
    if (entry == NULL) {
        return;
    }
    if (!fuse_route_in_group(entry->route, group)) {
        touch_listeners(t, entry->route);
        return;
    }
    const struct fuse_route *route = entry->route;
    for (unsigned i = 0; i < route->n_targets; i++) {
        /* Services that appear or vanish with the route are reported separately. */
        touch_target(t, route, i);
    }
    for (unsigned i = 0; i < route->filters->n_mirrors; i++) {
        touch(t, FUSE_CLUSTER,
              fuse_endpoints_name(&route->filters->mirrors[i].target, route->http2, &t->arena));
    }
    if (route->filters->auth != NULL) {
        touch(t, FUSE_CLUSTER, fuse_auth_cluster_name(route, &t->arena));
    }
    if (route->host[0] != '*') {
        touch_proxyless(t, route->host);
    }
    touch_listeners(t, route);
}

void fuse_resource_touched(const struct fuse_resource_source *source,
                           const struct fuse_change *change,
                           void (*each)(enum fuse_type type, const char *name, void *data),
                           void *data)
{
    struct touching t = {.source = source, .each = each, .data = data};
    _Alignas(16) uint8_t memory[NAMES_MEMORY];
    chassis_arena_init(&t.arena, memory, sizeof memory, 0);
    if (change->service != NULL && change->tls_changed) {
        touch_tls(&t, change->service->name);
    }
    if (change->service != NULL) {
        touch_service(&t, change->service->name,
                      change->service_appeared || change->service_vanished);
    }
    touch_route(&t, change->before);
    touch_route(&t, change->after);
    chassis_arena_fini(&t.arena);
}
