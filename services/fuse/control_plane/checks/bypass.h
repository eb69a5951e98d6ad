/* Finds guards that a client can avoid. A guard is an authorization server or a rate limit. It can be
 * avoided if an open route, which lacks it, leads to the same target for the same path, and the client
 * chooses between the two: by its method, a header, a query parameter or its host. Or a rewrite in either
 * route lets the target get some path from both.
 *
 * Regular expressions are compared by their literal beginnings, so a warning may be needless.
 * Threads: as the model's. */
#ifndef FUSE_CONTROL_PLANE_BYPASS_H
#define FUSE_CONTROL_PLANE_BYPASS_H

#include "../model.h"
#include "validate.h"

/* Warns of what holds once `route` has replaced the route `name`, which need not exist. NULL deletes that.
 * These are the cases of which `route` is a part, and those that the replaced route has prevented.
 * Each guarded route is named once, and at most 8 are. */
void fuse_bypass_check(const struct fuse_model *model, const char *name,
                       const struct fuse_route *route, struct fuse_problems *problems);
/* Warns of the cases of the route that wins a request for `path`, which may have a query string. */
void fuse_bypass_explain(const struct fuse_model *model, const struct fuse_entry *winner,
                         const char *path, struct fuse_problems *problems);

/* True if a target of the route gets another path than the request has. */
bool fuse_bypass_rewrites(const struct fuse_route *route);
/* Visits the parts of `open` that, by a rewrite in either route, give a target of `guarded` some of the
 * paths that this gives it. Routes that stand in the way are not considered. */
void fuse_bypass_each_way(const struct fuse_route *guarded, const struct fuse_route *open,
                          void (*each)(const struct fuse_route *way, void *data), void *data);

#endif
