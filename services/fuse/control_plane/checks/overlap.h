/* Tells whether a route would take requests that another one gets now. The right `expose` rests on it.
 *
 * Unlike shadow.h it errs towards yes. It ignores conditions on headers and queries, and reads a regular
 * expression only as far as that has literal text and whole segments.
 * Threads: as the model's. */
#ifndef FUSE_CONTROL_PLANE_OVERLAP_H
#define FUSE_CONTROL_PLANE_OVERLAP_H

#include "../model.h"

enum fuse_overlap {
    FUSE_TAKES_NOTHING,
    /* from a shorter prefix that does not lead to the platform, only paths that name the route's service */
    FUSE_TAKES_OWN_NAME,
    FUSE_TAKES_PART, /* from a shorter prefix, or from a less exact host */
    FUSE_TAKES_ANY,
};
/* The most that `route` takes from the routes for which `is_foreign` holds, beyond what its present
 * version does. It must have a target. `*ret_from` is set unless it takes nothing. Scans all routes of
 * its host and of less exact ones. */
enum fuse_overlap fuse_overlap_find(const struct fuse_model *model, const struct fuse_route *route,
                                    bool (*is_foreign)(const struct fuse_route *other, void *data),
                                    void *data, const struct fuse_route **ret_from);
/* A route whose guard (guards.h) `route` would let requests avoid, beyond what its present version
 * does; NULL = none. Its own guards are no excuse, since its service can drop them. Scans all routes. */
const struct fuse_route *fuse_overlap_find_guarded(const struct fuse_model *model,
                                                   const struct fuse_route *route);
/* Appends the route's host, unless that is "*", and the fixed beginning of its paths without a final
 * slash: "shop.example/api", "/v1/items", "shop.example". */
void fuse_overlap_append_place(const struct fuse_route *route, struct chassis_buf *out);

#endif
