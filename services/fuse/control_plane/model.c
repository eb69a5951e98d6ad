#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "fuse/control_plane/hosts.h"
#include "fuse/control_plane/model.h"
#include "fuse/control_plane/services.h"

enum { LISTENERS_MAX = 8 };

struct route {
    struct fuse_entry entry;
    struct fuse_tree_node node; /* by name */
    uint64_t list;              /* the latest list it was in */
    char actor[];
};

struct address {
    struct fuse_host_address address;
    struct fuse_tree_node node;
    char host[];
};

struct tls_failure {
    struct fuse_tree_node node;
    const char *text;
    char key[];
};

struct fuse_model {
    struct fuse_tree tls_failures;
    struct fuse_tree addresses; /* by host name */
    struct fuse_credentials credentials;
    struct fuse_tree routes;
    struct fuse_hosts hosts;
    struct fuse_services services;
    uint64_t revision;
    uint64_t routes_list, instances_list; /* number of lists begun */
    bool routes_listing, instances_listing;
    bool notifying; /* listeners must not change the model */
    struct fuse_model_listener listeners[LISTENERS_MAX];
    unsigned n_listeners;
};

struct fuse_model *fuse_model_new(void)
{
    return chassis_base_zalloc(sizeof(struct fuse_model));
}

static void route_free(struct route *r)
{
    if (r != NULL) {
        fuse_route_unref(r->entry.route);
        free(r);
    }
}

void fuse_model_free(struct fuse_model *model)
{
    if (model == NULL) {
        return;
    }
    fuse_hosts_fini(&model->hosts);
    for (struct fuse_tree_node *node; (node = fuse_tree_pop(&model->routes)) != NULL;) {
        route_free(fuse_tree_entry(node, struct route, node));
    }
    for (struct fuse_tree_node *node; (node = fuse_tree_pop(&model->addresses)) != NULL;) {
        free(fuse_tree_entry(node, struct address, node));
    }
    for (struct fuse_tree_node *node; (node = fuse_tree_pop(&model->tls_failures)) != NULL;) {
        free(fuse_tree_entry(node, struct tls_failure, node));
    }
    fuse_services_fini(&model->services);
    free(model);
}

void fuse_model_listen(struct fuse_model *model, const struct fuse_model_listener *listener)
{
    CHASSIS_ASSERT(model->n_listeners < LISTENERS_MAX);
    model->listeners[model->n_listeners++] = *listener;
}

static void notify(struct fuse_model *model, const struct fuse_change *change)
{
    model->notifying = true;
    for (unsigned i = 0; i < model->n_listeners; i++) {
        model->listeners[i].changed(model->listeners[i].data, change);
    }
    model->notifying = false;
}

static void notify_service(struct fuse_model *model, struct fuse_service_node *s,
                           const struct fuse_instance *instance)
{
    struct fuse_change change = {.service = &s->service,
                                 .instance = instance,
                                 .service_appeared = s->fresh,
                                 .service_vanished = !s->listed,
                                 .tls_changed = s->tls_changed};
    s->fresh = s->tls_changed = false;
    notify(model, &change);
}

/* Before every change. */
static void enter(struct fuse_model *model, uint64_t revision)
{
    CHASSIS_ASSERT(!model->notifying);
    if (revision > model->revision) {
        model->revision = revision;
    }
}

static struct route *route_find(const struct fuse_model *model, const char *name)
{
    struct fuse_tree_node *node = fuse_tree_find(&model->routes, name);
    return node != NULL ? fuse_tree_entry(node, struct route, node) : NULL;
}

static struct route *route_new(const struct fuse_route *route, const char *actor)
{
    size_t len = strlen(actor) + 1;
    struct route *r = chassis_base_zalloc(sizeof *r + len);
    memcpy(r->actor, actor, len);
    r->entry.route = fuse_route_ref(route);
    r->entry.actor = r->actor;
    r->node.key = route->name;
    return r;
}

/* These create, announce and drop the services that a route names, as any destination. */
enum { NAMED_MAX = 2 * FUSE_LIST_MAX + 1 };

static void targets_hold(struct fuse_model *model, const struct fuse_route *route)
{
    const struct fuse_target *to;
    for (unsigned i = 0; (to = fuse_route_destination(route, i)) != NULL; i++) {
        if (to->service[0] != '\0') {
            fuse_services_get(&model->services, to->service)->service.n_targets++;
        }
    }
}

static void notify_targets(struct fuse_model *model, const struct fuse_route *route)
{
    const struct fuse_target *to;
    for (unsigned i = 0; (to = fuse_route_destination(route, i)) != NULL; i++) {
        struct fuse_service_node *s = fuse_services_find(&model->services, to->service);
        if (s != NULL && s->fresh) {
            notify_service(model, s, NULL);
        }
    }
}

static unsigned targets_release(struct fuse_model *model, const struct fuse_route *route,
                                struct fuse_service_node *gone[NAMED_MAX])
{
    unsigned n = 0;
    const struct fuse_target *to;
    for (unsigned i = 0; (to = fuse_route_destination(route, i)) != NULL; i++) {
        if (to->service[0] == '\0') {
            continue;
        }
        struct fuse_service_node *s = fuse_services_find(&model->services, to->service);
        s->service.n_targets--;
        if (fuse_services_drop(&model->services, s)) {
            CHASSIS_ASSERT(n < NAMED_MAX);
            gone[n++] = s;
        }
    }
    return n;
}

/* `after` is new, or NULL; `before` is in the model, or NULL. */
static void route_change(struct fuse_model *model, struct route *before, struct route *after)
{
    struct fuse_service_node *gone[NAMED_MAX];
    unsigned n_gone = 0;
    if (before != NULL) {
        fuse_hosts_remove(&model->hosts, &before->entry);
        fuse_tree_remove(&model->routes, &before->node);
    }
    if (after != NULL) {
        fuse_tree_put(&model->routes, &after->node);
        fuse_hosts_add(&model->hosts, &after->entry);
        targets_hold(model, after->entry.route);
    }
    if (before != NULL) {
        n_gone = targets_release(model, before->entry.route, gone);
    }
    if (after != NULL) {
        notify_targets(model, after->entry.route);
    }
    notify(model, &(struct fuse_change){.before = before != NULL ? &before->entry : NULL,
                                        .after = after != NULL ? &after->entry : NULL});
    for (unsigned i = 0; i < n_gone; i++) {
        notify_service(model, gone[i], NULL);
        fuse_service_node_free(gone[i]);
    }
    route_free(before);
}

void fuse_model_put_route(struct fuse_model *model, const struct fuse_route *route,
                          uint64_t version, uint64_t created_version, int64_t time_ns,
                          const char *actor)
{
    enter(model, version);
    struct route *old = route_find(model, route->name);
    if (old != NULL) {
        if (version < old->entry.version && !model->routes_listing) {
            return;
        }
        if (version == old->entry.version &&
            chassis_view_eq(route->encoded, old->entry.route->encoded) &&
            (route->invalid == NULL) == (old->entry.route->invalid == NULL)) {
            old->list = model->routes_list;
            return;
        }
    }
    struct route *r = route_new(route, actor);
    r->entry.version = version;
    r->entry.created_version = created_version;
    r->entry.time_ns = time_ns;
    r->list = model->routes_list;
    route_change(model, old, r);
}

void fuse_model_delete_route(struct fuse_model *model, const char *name, uint64_t version)
{
    enter(model, version);
    struct route *old = route_find(model, name);
    if (old != NULL && (version >= old->entry.version || model->routes_listing)) {
        route_change(model, old, NULL);
    }
}

void fuse_model_routes_begin(struct fuse_model *model)
{
    enter(model, 0);
    model->routes_list++;
    model->routes_listing = true;
}

void fuse_model_routes_end(struct fuse_model *model, uint64_t revision)
{
    enter(model, revision);
    CHASSIS_ASSERT(model->routes_listing);
    model->routes_listing = false;
    struct fuse_tree_node **nodes = fuse_tree_nodes(&model->routes);
    for (struct fuse_tree_node **at = nodes; *at != NULL; at++) {
        struct route *r = fuse_tree_entry(*at, struct route, node);
        if (r->list != model->routes_list) {
            route_change(model, r, NULL);
        }
    }
    free(nodes);
}

/* Notifies listeners that an instance has left the service, and frees the service if it is unused. */
static void service_settle(struct fuse_model *model, struct fuse_service_node *s)
{
    bool gone = fuse_services_drop(&model->services, s);
    notify_service(model, s, NULL);
    if (gone) {
        fuse_service_node_free(s);
    }
}

void fuse_model_put_instance(struct fuse_model *model, const struct fuse_instance *instance,
                             uint64_t revision)
{
    enter(model, revision);
    struct fuse_instance_node *old = fuse_services_instance(&model->services, instance->pid);
    if (old != NULL && fuse_instance_node_equal(old, instance, revision)) {
        old->list = model->instances_list;
        return;
    }
    struct fuse_service_node *from = old != NULL ? old->service : NULL;
    struct fuse_service_node *to = fuse_services_get(&model->services, instance->service);
    struct fuse_instance_node *i = fuse_instance_node_new(instance, revision);
    i->list = model->instances_list;
    if (old != NULL) {
        fuse_services_leave(&model->services, old);
    }
    fuse_services_enter(&model->services, to, i);
    if (from != NULL && from != to) {
        service_settle(model, from);
    }
    notify_service(model, to, &i->instance);
}

bool fuse_model_note_unmarked_streams(struct fuse_model *model, const char *pid)
{
    struct fuse_instance_node *i = fuse_services_instance(&model->services, pid);
    bool known = i->unmarked_streams;
    i->unmarked_streams = true;
    return !known && i->service->service.n_targets != 0;
}

static void instance_delete(struct fuse_model *model, struct fuse_instance_node *old)
{
    struct fuse_service_node *s = old->service;
    fuse_services_leave(&model->services, old);
    service_settle(model, s);
}

void fuse_model_delete_instance(struct fuse_model *model, const char *pid, uint64_t revision)
{
    enter(model, revision);
    struct fuse_instance_node *old = fuse_services_instance(&model->services, pid);
    if (old != NULL) {
        instance_delete(model, old);
    }
}

void fuse_model_instances_begin(struct fuse_model *model)
{
    enter(model, 0);
    model->instances_list++;
    model->instances_listing = true;
}

void fuse_model_instances_end(struct fuse_model *model, uint64_t revision)
{
    enter(model, revision);
    CHASSIS_ASSERT(model->instances_listing);
    model->instances_listing = false;
    struct fuse_tree_node **nodes = fuse_tree_nodes(&model->services.instances);
    for (struct fuse_tree_node **at = nodes; *at != NULL; at++) {
        struct fuse_instance_node *i = fuse_tree_entry(*at, struct fuse_instance_node, node);
        if (i->list != model->instances_list) {
            instance_delete(model, i);
        }
    }
    free(nodes);
}

const struct fuse_entry *fuse_model_route(const struct fuse_model *model, const char *name)
{
    const struct route *r = route_find(model, name);
    return r != NULL ? &r->entry : NULL;
}

const struct fuse_service *fuse_model_service(const struct fuse_model *model, const char *name)
{
    const struct fuse_service_node *s = fuse_services_find(&model->services, name);
    return s != NULL ? &s->service : NULL;
}

const struct fuse_instance *fuse_model_instance(const struct fuse_model *model, const char *pid)
{
    const struct fuse_instance_node *i = fuse_services_instance(&model->services, pid);
    return i != NULL ? &i->instance : NULL;
}

const struct fuse_vhost *fuse_model_vhost(const struct fuse_model *model, const char *host)
{
    return fuse_hosts_find(&model->hosts, host);
}

void fuse_model_each_route(const struct fuse_model *model,
                           bool (*each)(const struct fuse_entry *entry, void *data), void *data)
{
    fuse_model_each_route_after(model, "", each, data);
}

void fuse_model_each_route_after(const struct fuse_model *model, const char *name,
                                 bool (*each)(const struct fuse_entry *entry, void *data),
                                 void *data)
{
    struct fuse_tree_walk walk;
    fuse_tree_walk_after(&walk, &model->routes, name);
    for (struct fuse_tree_node *node; (node = fuse_tree_walk_next(&walk)) != NULL;) {
        if (!each(&fuse_tree_entry(node, struct route, node)->entry, data)) {
            return;
        }
    }
}

void fuse_model_each_vhost(const struct fuse_model *model,
                           bool (*each)(const struct fuse_vhost *vhost, void *data), void *data)
{
    struct fuse_tree_walk walk;
    fuse_hosts_walk_begin(&walk, &model->hosts);
    for (const struct fuse_vhost *vhost; (vhost = fuse_hosts_walk_next(&walk)) != NULL;) {
        if (!each(vhost, data)) {
            return;
        }
    }
}

void fuse_model_each_guarded_vhost(const struct fuse_model *model,
                                   bool (*each)(const struct fuse_vhost *vhost, void *data),
                                   void *data)
{
    fuse_hosts_each_guarded(&model->hosts, each, data);
}

void fuse_model_each_service(const struct fuse_model *model,
                             bool (*each)(const struct fuse_service *service, void *data),
                             void *data)
{
    struct fuse_tree_walk walk;
    fuse_tree_walk_begin(&walk, &model->services.tree);
    for (struct fuse_tree_node *node; (node = fuse_tree_walk_next(&walk)) != NULL;) {
        if (!each(&fuse_tree_entry(node, struct fuse_service_node, node)->service, data)) {
            return;
        }
    }
}

unsigned fuse_model_n_routes(const struct fuse_model *model)
{
    return model->routes.n;
}

unsigned fuse_model_n_hosts(const struct fuse_model *model)
{
    return model->hosts.tree.n;
}

unsigned fuse_model_n_fallbacks(const struct fuse_model *model)
{
    return model->hosts.n_fallbacks;
}

uint64_t fuse_model_revision(const struct fuse_model *model)
{
    return model->revision;
}

/* ---- host names and credentials ---- */

static void notify_moved(struct fuse_instance_node *instance, void *model)
{
    notify_service(model, instance->service, &instance->instance);
}

bool fuse_model_put_address(struct fuse_model *model, const char *host,
                            const struct fuse_host_address *address)
{
    enter(model, 0);
    struct fuse_tree_node *node = fuse_tree_find(&model->addresses, host);
    struct address *old = node != NULL ? fuse_tree_entry(node, struct address, node) : NULL;
    bool moved =
        strcmp(old != NULL ? old->address.ip : "", address != NULL ? address->ip : "") != 0;
    if (address != NULL) {
        size_t size = strlen(host) + 1;
        struct address *a = chassis_base_zalloc(sizeof *a + size);
        a->address = *address;
        a->node.key = memcpy(a->host, host, size);
        fuse_tree_put(&model->addresses, &a->node);
    } else if (old != NULL) {
        fuse_tree_remove(&model->addresses, node);
    }
    free(old);
    if (moved) {
        fuse_services_each_on_host(&model->services, host, notify_moved, model);
    }
    return moved;
}

const struct fuse_host_address *fuse_model_address(const struct fuse_model *model, const char *host)
{
    struct fuse_tree_node *node = fuse_tree_find(&model->addresses, host);
    return node != NULL ? &fuse_tree_entry(node, struct address, node)->address : NULL;
}

void fuse_model_put_tls_failure(struct fuse_model *model, const char *key, const char *failure)
{
    struct fuse_tree_node *old = fuse_tree_find(&model->tls_failures, key);
    if (old != NULL) {
        fuse_tree_remove(&model->tls_failures, old);
        free(fuse_tree_entry(old, struct tls_failure, node));
    }
    if (failure != NULL) {
        size_t size = strlen(key) + 1;
        struct tls_failure *f = chassis_base_zalloc(sizeof *f + size);
        f->text = failure;
        f->node.key = memcpy(f->key, key, size);
        fuse_tree_put(&model->tls_failures, &f->node);
    }
}

const char *fuse_model_tls_failure(const struct fuse_model *model, const char *key)
{
    struct fuse_tree_node *node = fuse_tree_find(&model->tls_failures, key);
    return node != NULL ? fuse_tree_entry(node, struct tls_failure, node)->text : NULL;
}

void fuse_model_set_credentials(struct fuse_model *model, struct fuse_credentials credentials)
{
    model->credentials = credentials;
}

struct fuse_credentials fuse_model_credentials(const struct fuse_model *model)
{
    return model->credentials;
}
