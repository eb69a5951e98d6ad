/* Compares the guards of two routes: authorization servers, lists of addresses and rate limits.
 *
 * Threads: any. Pure. */
#ifndef FUSE_CONTROL_PLANE_WEAKER_H
#define FUSE_CONTROL_PLANE_WEAKER_H

#include "fuse/control_plane/route.h"

/* The fields of `guarded` that `open` lacks, or has in a form that may let more requests pass.
 * NULL = none. Two authorization servers have no order, so each counts as weaker than the other.
 * To end that, a route that is marked as public has no weaker form. */
const char *fuse_weaker_list_fields(const struct fuse_route *open,
                                    const struct fuse_route *guarded);

#endif
