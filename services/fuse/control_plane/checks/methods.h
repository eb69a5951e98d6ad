/* Which RPC methods a route leads to. A service serves one method at several paths: that of gRPC and
 * JSON, "/shop.v1.Catalog/Browse", and those of its REST bindings.
 *
 * Fuse does not know contracts. It reads the method from the route's path, or from the name that
 * chassis_with_routes_of gives the route of a binding: "catalog-shop.v1.Catalog.Browse-1".
 * Threads: any. Pure. */
#ifndef FUSE_CONTROL_PLANE_METHODS_H
#define FUSE_CONTROL_PLANE_METHODS_H

#include "../route.h"

/* True if the route matches gRPC calls, or paths below "/package.Service/". */
bool fuse_methods_is_rpc_route(const struct fuse_route *route);

enum { FUSE_METHOD_PATH_SIZE = FUSE_NAME_MAX + 2 };
/* Writes the RPC path of the method whose binding the route is. False if its name is not that of a binding. */
bool fuse_methods_find_bound(const struct fuse_route *route, char ret_path[FUSE_METHOD_PATH_SIZE]);

#endif
