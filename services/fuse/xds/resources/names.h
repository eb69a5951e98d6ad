/* Builds and parses the names of clusters and endpoints. See the table in Fuse's README.md.
 *
 * Threads: as the model's. Ownership: strings live in the arena. */
#ifndef FUSE_XDS_NAMES_H
#define FUSE_XDS_NAMES_H

#include <chassis/arena.h>

#include "fuse/control_plane/model.h"
#include "fuse/control_plane/checks/validate.h"

enum fuse_cluster_kind {
    FUSE_CLUSTER_OF_SERVICE,
    FUSE_CLUSTER_OF_ADDRESS,
    FUSE_CLUSTER_OF_ROUTE, /* with policies of its own */
    FUSE_CLUSTER_CLOSED,   /* without endpoints, for requests that must go nowhere */
};
#define FUSE_CLOSED_CLUSTER "route/closed"
/* The number that stands for a route's authorization server among its targets. */
enum { FUSE_AUTH_TARGET = FUSE_LIST_MAX };

struct fuse_cluster_name {
    enum fuse_cluster_kind kind;
    bool http2;     /* the endpoints are those for HTTP/2 */
    bool websocket; /* they are spoken to by HTTP/1.1 all the same */
    const char *service;
    const char *host; /* without brackets */
    uint16_t port;
    const char *route;
    unsigned target;
};

const char *fuse_cluster_name(const struct fuse_route *route, unsigned i,
                              struct chassis_arena *arena);
/* Few servers take WebSockets by HTTP/2 (RFC 8441). So each cluster of such a route has a twin, which
 * speaks HTTP/1.1 to the same endpoints. */
bool fuse_route_has_websocket_clusters(const struct fuse_route *route);
const char *fuse_websocket_cluster_name(const char *cluster, struct chassis_arena *arena);
/* Of a route that has an authorization server. */
const char *fuse_auth_cluster_name(const struct fuse_route *route, struct chassis_arena *arena);
/* Endpoints have the name of the cluster without policies. */
const char *fuse_endpoints_name(const struct fuse_target *target, bool http2,
                                struct chassis_arena *arena);
/* Parses a cluster name. False if it is malformed or names an unknown service. Does not check that
 * other kinds of cluster exist. */
bool fuse_cluster_parse(const struct fuse_model *model, const char *name,
                        struct chassis_arena *arena, struct fuse_cluster_name *ret_name);

/* "10.0.0.7:80", "[::1]:80", "host:80"; the host comes without brackets. */
bool fuse_address_parse(const char *text, struct chassis_arena *arena, const char **ret_host,
                        uint16_t *ret_port);

#endif
