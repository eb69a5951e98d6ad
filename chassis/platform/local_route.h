/* A local route brings the calls of one gRPC service from Fuse's plain listener on loopback
 * (fuse.local_port) to the instances that serve it. That listener has only the routes that name it.
 */
#ifndef CHASSIS_PLATFORM_LOCAL_ROUTE_H
#define CHASSIS_PLATFORM_LOCAL_ROUTE_H

/* No listener of fuse.listeners can have a dot in its name. */
#define LOCAL_LISTENER "draft.local"
/* Its name, from the registered name and the gRPC service. */
#define LOCAL_ROUTE_FORMAT "%s-%s-local"

struct chassis_error;
struct chassis_routing;

/* As chassis_routing_add. */
int chassis_routing_add_local(struct chassis_routing *routing, const char *grpc_service,
                              struct chassis_error *err);

#endif
