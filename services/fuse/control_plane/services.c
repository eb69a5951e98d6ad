#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/host_port.h"
#include "fuse/control_plane/reach.h"
#include "fuse/control_plane/services.h"

struct resident {
    struct fuse_tree_node node;
    struct fuse_instance_node *instance;
    struct chassis_buf key;
};

static void resident_free(struct fuse_tree_node *node)
{
    struct resident *r = fuse_tree_entry(node, struct resident, node);
    chassis_buf_fini(&r->key);
    free(r);
}

void fuse_service_node_free(struct fuse_service_node *service)
{
    free(service->instances);
    free(service);
}

void fuse_services_fini(struct fuse_services *services)
{
    for (struct fuse_tree_node *node; (node = fuse_tree_pop(&services->residents)) != NULL;) {
        resident_free(node);
    }
    for (struct fuse_tree_node *node; (node = fuse_tree_pop(&services->tree)) != NULL;) {
        fuse_service_node_free(fuse_tree_entry(node, struct fuse_service_node, node));
    }
    for (struct fuse_tree_node *node; (node = fuse_tree_pop(&services->instances)) != NULL;) {
        free(fuse_tree_entry(node, struct fuse_instance_node, node));
    }
}

struct fuse_service_node *fuse_services_find(const struct fuse_services *services, const char *name)
{
    struct fuse_tree_node *node = fuse_tree_find(&services->tree, name);
    return node != NULL ? fuse_tree_entry(node, struct fuse_service_node, node) : NULL;
}

struct fuse_service_node *fuse_services_get(struct fuse_services *services, const char *name)
{
    struct fuse_service_node *s = fuse_services_find(services, name);
    if (s == NULL) {
        size_t len = strlen(name) + 1;
        s = chassis_base_zalloc(sizeof *s + len);
        memcpy(s->name, name, len);
        s->service.name = s->node.key = s->name;
        s->fresh = s->listed = true;
        fuse_tree_put(&services->tree, &s->node);
    }
    return s;
}

bool fuse_services_drop(struct fuse_services *services, struct fuse_service_node *service)
{
    if (service->service.n_instances > 0 || service->service.n_targets > 0) {
        return false;
    }
    fuse_tree_remove(&services->tree, &service->node);
    service->listed = false;
    return true;
}

struct fuse_instance_node *fuse_services_instance(const struct fuse_services *services,
                                                  const char *pid)
{
    struct fuse_tree_node *node = fuse_tree_find(&services->instances, pid);
    return node != NULL ? fuse_tree_entry(node, struct fuse_instance_node, node) : NULL;
}

/* The texts of an instance. */
enum { TEXTS = 7 };
static const size_t texts[TEXTS] = {
    offsetof(struct fuse_instance, pid),         offsetof(struct fuse_instance, service),
    offsetof(struct fuse_instance, rpc_address), offsetof(struct fuse_instance, http_address),
    offsetof(struct fuse_instance, locality),    offsetof(struct fuse_instance, group),
    offsetof(struct fuse_instance, tls_name),
};

static const char **text_of(struct fuse_instance *instance, unsigned i)
{
    return (const char **)(void *)((char *)instance + texts[i]);
}

struct fuse_instance_node *fuse_instance_node_new(const struct fuse_instance *instance,
                                                  uint64_t revision)
{
    struct fuse_instance from = *instance;
    size_t len = 0;
    from.group = from.group != NULL ? from.group : "";
    from.tls_name = from.tls_name != NULL ? from.tls_name : "";
    for (unsigned i = 0; i < TEXTS; i++) {
        len += strlen(*text_of(&from, i)) + 1;
    }
    struct fuse_instance_node *node = chassis_base_zalloc(sizeof *node + len);
    char *at = node->texts;
    node->instance.state = from.state;
    node->instance.release = from.release;
    node->instance.client_required = from.client_required;
    for (unsigned i = 0; i < TEXTS; i++) {
        size_t n = strlen(*text_of(&from, i)) + 1;
        memcpy(at, *text_of(&from, i), n);
        *text_of(&node->instance, i) = at;
        at += n;
    }
    node->revision = revision;
    node->node.key = node->instance.pid;
    return node;
}

bool fuse_instance_node_equal(const struct fuse_instance_node *node,
                              const struct fuse_instance *instance, uint64_t revision)
{
    struct fuse_instance a = node->instance, b = *instance;
    b.group = b.group != NULL ? b.group : "";
    b.tls_name = b.tls_name != NULL ? b.tls_name : "";
    if (node->revision != revision || a.state != b.state ||
        a.client_required != b.client_required || !fuse_release_equal(a.release, b.release)) {
        return false;
    }
    for (unsigned i = 0; i < TEXTS; i++) {
        if (strcmp(*text_of(&a, i), *text_of(&b, i)) != 0) {
            return false;
        }
    }
    return true;
}

static unsigned place_of(const struct fuse_service_node *s, const char *pid)
{
    unsigned low = 0, high = s->service.n_instances;
    while (low < high) {
        unsigned mid = low + (high - low) / 2;
        if (strcmp(s->instances[mid]->pid, pid) < 0) {
            low = mid + 1;
        } else {
            high = mid;
        }
    }
    return low;
}

/* Adds the instance to the index of host names, or removes it. */
static void index_hosts(struct fuse_services *services, struct fuse_instance_node *instance,
                        bool add)
{
    for (int http2 = 0; http2 < 2; http2++) {
        struct host_port at;
        if (!host_port_parse(fuse_instance_address(&instance->instance, http2), &at) ||
            !fuse_reach_needs_lookup(at.host)) {
            continue;
        }
        struct chassis_buf key = {0};
        chassis_buf_printf(&key, "%s %s", at.host, instance->instance.pid);
        struct fuse_tree_node *known = fuse_tree_find(&services->residents, (const char *)key.data);
        if (add && known == NULL) {
            struct resident *r = chassis_base_alloc(sizeof *r);
            *r = (struct resident){
                .node.key = (const char *)key.data, .instance = instance, .key = key};
            fuse_tree_put(&services->residents, &r->node);
            continue;
        }
        if (!add && known != NULL) {
            fuse_tree_remove(&services->residents, known);
            resident_free(known);
        }
        chassis_buf_fini(&key);
    }
}

void fuse_services_each_on_host(const struct fuse_services *services, const char *host,
                                void (*each)(struct fuse_instance_node *instance, void *data),
                                void *data)
{
    struct fuse_tree_walk walk;
    size_t len = strlen(host);
    fuse_tree_walk_after(&walk, &services->residents,
                         host); /* a space sorts before all of a name */
    for (struct fuse_tree_node *node; (node = fuse_tree_walk_next(&walk)) != NULL &&
                                      strncmp(node->key, host, len) == 0 &&
                                      node->key[len] == ' ';) {
        each(fuse_tree_entry(node, struct resident, node)->instance, data);
    }
}

void fuse_services_enter(struct fuse_services *services, struct fuse_service_node *s,
                         struct fuse_instance_node *instance)
{
    struct fuse_tree_node *old = fuse_tree_put(&services->instances, &instance->node);
    CHASSIS_ASSERT(old == NULL);
    unsigned n = s->service.n_instances;
    if (n == s->cap) {
        s->cap = n < 4 ? 4 : n + n / 2;
        s->instances = chassis_base_realloc(s->instances, s->cap * sizeof *s->instances);
        s->service.instances = s->instances;
    }
    unsigned at = place_of(s, instance->instance.pid);
    memmove(s->instances + at + 1, s->instances + at, (n - at) * sizeof *s->instances);
    s->instances[at] = &instance->instance;
    s->service.n_instances++;
    s->tls_changed = s->tls_changed || instance->instance.tls_name[0] != '\0';
    s->service.n_usable += instance->instance.state == FUSE_INSTANCE_USABLE;
    if (instance->revision > s->service.revision) {
        s->service.revision = instance->revision;
    }
    instance->service = s;
    index_hosts(services, instance, true);
}

static uint64_t newest(const struct fuse_service_node *s)
{
    uint64_t revision = 0;
    for (unsigned i = 0; i < s->service.n_instances; i++) {
        const struct fuse_instance_node *node =
            (const struct fuse_instance_node *)(const void *)s->instances[i];
        if (node->revision > revision) {
            revision = node->revision;
        }
    }
    return revision;
}

void fuse_services_leave(struct fuse_services *services, struct fuse_instance_node *instance)
{
    struct fuse_service_node *s = instance->service;
    unsigned at = place_of(s, instance->instance.pid), n = --s->service.n_instances;
    CHASSIS_ASSERT(at <= n && s->instances[at] == &instance->instance);
    memmove(s->instances + at, s->instances + at + 1, (n - at) * sizeof *s->instances);
    s->tls_changed = s->tls_changed || instance->instance.tls_name[0] != '\0';
    s->service.n_usable -= instance->instance.state == FUSE_INSTANCE_USABLE;
    if (instance->revision == s->service.revision) {
        s->service.revision = newest(s);
    }
    index_hosts(services, instance, false);
    fuse_tree_remove(&services->instances, &instance->node);
    free(instance);
}

bool fuse_service_has_unmarked_streams(const struct fuse_service *service)
{
    for (unsigned i = 0; service != NULL && i < service->n_instances; i++) {
        const struct fuse_instance_node *node = (const void *)service->instances[i];
        if (node->unmarked_streams) {
            return true;
        }
    }
    return false;
}

static const char *const reasons[] = {
    [FUSE_INSTANCE_STARTING] = "starting",
    [FUSE_INSTANCE_UNHEALTHY] = "unhealthy",
    [FUSE_INSTANCE_DISCONNECTED] = "disconnected",
    [FUSE_INSTANCE_LOST] = "machine lost",
};

const char *fuse_instance_reason(enum fuse_instance_state state)
{
    return reasons[state];
}

const char *fuse_instance_address(const struct fuse_instance *instance, bool http2)
{
    return http2 ? instance->rpc_address : instance->http_address;
}
