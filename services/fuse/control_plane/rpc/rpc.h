/* NetworkingService and RoutingService, and what they need of Fuse.
 *
 * Threads: the loop. Only a route that was sent is converted on a worker.
 * Ownership: the service's memory, from before the first call until after the last.
 */
#ifndef FUSE_CONTROL_PLANE_RPC_H
#define FUSE_CONTROL_PLANE_RPC_H

#include <chassis/call.h>
#include <chassis/service.h>

#include "base/list.h"
#include "../certificates.h"
#include "../controller.h"
#include "../forwarding.h"
#include "../proxies.h"
#include "../snapshot.h"

struct chassis_server;
/* Before the server starts: names the methods that check access rights. */
void fuse_access_start(struct chassis_server *server);

struct fuse_rpc {
    struct fuse_model *model; /* listened to */
    struct fuse_controller *controller;
    struct fuse_store *store;
    struct fuse_proxies *proxies;
    struct fuse_certificates *certificates;
    struct chassis_executor *loop;
    struct chassis_logger *log;
    /* The model is complete: until then calls are answered UNAVAILABLE. */
    bool ready;
    /* The snapshot of a node group. NULL for a group without proxies: then no quarantine
     * applies. */
    struct fuse_snapshot *(*snapshot)(void *data, const char *group);
    /* Records of the quarantines a route is in. */
    void (*each_quarantine)(void *data, const char *route,
                            void (*each)(struct chassis_view record, void *each_data),
                            void *each_data);
    /* How a client's request arrives at a listener. `client` is an IP address, or "". */
    struct fuse_arrival (*arrival)(void *data, const char *listener, const char *client);
    /* The name of the first listener with TLS; NULL = none. */
    const char *(*tls_listener)(void *data);
    /* Whether ACME is off, and the route has listeners with TLS but no certificate on any. */
    bool (*lacks_certificate)(void *data, const struct fuse_route *route);
    /* The Envoys that Fuse remembers: see blueprint/envoys.h. */
    void (*each_disconnected)(void *data, fuse_disconnected_cb each, void *each_data);
    void (*remove_envoy)(void *data, const char *id, fuse_store_done_cb done, void *done_data);
    bool (*has_envoy)(void *data);
    /* Whether the caller of AddRoute has more routes to add. */
    void (*more_follow)(void *data, bool more);
    void *data;
    /* Private to the services. */
    struct chassis_list watches, withdrawals;
};
/* The caller first sets all fields that are not private. */
void fuse_rpc_init(struct fuse_rpc *rpc);
/* A quarantine of this route began or ended. */
void fuse_rpc_quarantined(struct fuse_rpc *rpc, const char *route);

struct chassis_service ip_networking_service(struct fuse_rpc *rpc);
struct chassis_service fuse_routing_service(struct fuse_rpc *rpc);

#endif
