/* The part of the model that holds services and their instances.
 *
 * Invariants: an instance is in exactly one service. A service is listed while it has an instance
 * or a target. It can be empty only in the middle of a change.
 * Threads: one owner. Ownership: the table owns nodes until they are dropped. Zeroed = empty. */
#ifndef FUSE_CONTROL_PLANE_SERVICES_H
#define FUSE_CONTROL_PLANE_SERVICES_H

#include "model.h"
#include "tree.h"

struct fuse_service_node {
    struct fuse_service service;
    const struct fuse_instance **instances; /* by pid, each within its node */
    unsigned cap;
    bool fresh;       /* listeners were not notified of it yet */
    bool tls_changed; /* since listeners were notified */
    bool listed;      /* in the table */
    struct fuse_tree_node node;
    char name[];
};
struct fuse_instance_node {
    struct fuse_instance instance;
    struct fuse_service_node *service;
    uint64_t revision;
    uint64_t list;         /* the latest list it was in */
    bool unmarked_streams; /* see haproxy/pools.h */
    struct fuse_tree_node node;
    char texts[];
};
struct fuse_services {
    struct fuse_tree tree;      /* of services by name */
    struct fuse_tree instances; /* by pid */
    struct fuse_tree residents; /* instances by "HOST PID", for hosts that are no IP addresses */
};

void fuse_services_fini(struct fuse_services *services);
/* NULL = none. */
struct fuse_service_node *fuse_services_find(const struct fuse_services *services,
                                             const char *name);
/* The same; made if there is none. */
struct fuse_service_node *fuse_services_get(struct fuse_services *services, const char *name);
/* Removes a service that has no instance or target. True if removed: the caller then owns it. */
bool fuse_services_drop(struct fuse_services *services, struct fuse_service_node *service);
void fuse_service_node_free(struct fuse_service_node *service);

/* NULL = none. */
struct fuse_instance_node *fuse_services_instance(const struct fuse_services *services,
                                                  const char *pid);
struct fuse_instance_node *fuse_instance_node_new(const struct fuse_instance *instance,
                                                  uint64_t revision);
bool fuse_instance_node_equal(const struct fuse_instance_node *node,
                              const struct fuse_instance *instance, uint64_t revision);
/* Takes over the node. Its pid must be unique. */
void fuse_services_enter(struct fuse_services *services, struct fuse_service_node *service,
                         struct fuse_instance_node *instance);
/* Frees the node. */
void fuse_services_leave(struct fuse_services *services, struct fuse_instance_node *instance);
/* Calls `each` for the instances that have an address with this host name. */
void fuse_services_each_on_host(const struct fuse_services *services, const char *host,
                                void (*each)(struct fuse_instance_node *instance, void *data),
                                void *data);

#define FUSE_UNMARKED_STREAMS                                                                      \
    "behind HAProxy, an unread stream can stop others of its method and channel, "                 \
    "unless the server sends the header 'draft-stream' with it"
/* Call it after each put of such an instance. True if that is news, and a route leads there. */
bool fuse_model_note_unmarked_streams(struct fuse_model *model, const char *pid);
/* `service` may be NULL. */
bool fuse_service_has_unmarked_streams(const struct fuse_service *service);

#endif
