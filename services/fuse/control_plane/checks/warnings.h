/* Warns about features of a route that some data planes lack, or that have surprising effects.
 *
 * Threads: any. Pure. */
#ifndef FUSE_CONTROL_PLANE_WARNINGS_H
#define FUSE_CONTROL_PLANE_WARNINGS_H

#include "fuse/control_plane/route.h"
#include "fuse/control_plane/checks/validate.h"

void fuse_route_warnings(const struct fuse_route *route, struct fuse_problems *problems);

#endif
