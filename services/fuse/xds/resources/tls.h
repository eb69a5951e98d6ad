/* TLS in xDS: of a listener, and from proxies to targets.
 *
 * Envoy and gRPC clients each refuse the other's way to name certificates, so a cluster has both.
 * Envoy reads transport_socket_matches, which choose by endpoint: a service may have instances with
 * and without TLS. A gRPC client reads transport_socket (gRFC A29). It refuses a certificate provider
 * that it lacks, so only the clients that ask for that field are sent it (workaround.h).
 *
 * Threads: as the model's. Ownership: messages live in the arena. */
#ifndef FUSE_XDS_TLS_H
#define FUSE_XDS_TLS_H

#include "envoy/config/cluster/v3/cluster.pb-c.h"
#include "fuse/xds/resources/message.h"
#include "fuse/xds/resources/names.h"
#include "fuse/xds/resources/resources.h"

/* The Secret with the authorities that verify targets. */
#define FUSE_UPSTREAM_CA "upstream/authorities"

CORE(TransportSocket) * fuse_tls_of_listener(const struct fuse_statics *statics,
                                             const struct fuse_socket_listener *listener,
                                             struct chassis_arena *arena);
/* Adds TLS to the cluster if its target, or an instance of it, has TLS. */
void fuse_tls_of_cluster(const struct fuse_resource_source *source,
                         const struct fuse_target *target, const struct fuse_cluster_name *name,
                         CLUSTER(Cluster) * cluster, struct chassis_arena *arena);
/* The metadata of an instance's endpoint that has TLS. */
CORE(Metadata) * fuse_tls_of_endpoint(struct chassis_arena *arena);

#endif
