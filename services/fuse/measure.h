/* The metrics of routes and proxies that are in trouble.
 *
 * Threads: the loop. */
#ifndef FUSE_MEASURE_H
#define FUSE_MEASURE_H

#include "fuse/control_plane/model.h"
#include "fuse/control_plane/proxies.h"

struct fuse_invalid_routes {
    unsigned n;
    char first[FUSE_NAME_MAX + 1];
};
/* Call once a second. */
void fuse_measure(const struct fuse_model *model, struct fuse_proxies *proxies,
                  struct fuse_invalid_routes *ret_invalid);

#endif
