/* Finds guards that a client can avoid. A guard is an authorization server, a list of addresses or a rate
 * limit. It belongs to its target: it can be avoided if an open route, which lacks it or has a weaker one,
 * leads to the same handler there.
 * The open route comes first, or the client chooses between the two by its method, a header, a query parameter,
 * its host or the listener. Or it sends another path: one that a rewrite in either route makes the same, one
 * with a final "/" more or less, or another path of the same RPC method (methods.h).
 *
 * A route that is marked as public is no such way, and neither is one for local programs only.
 * Also finds the routes that pass on a client's own copy of a login's header (logins.h).
 *
 * Regular expressions are compared by their literal beginnings, so a warning may be needless.
 * Threads: as the model's. */
#ifndef FUSE_CONTROL_PLANE_BYPASS_H
#define FUSE_CONTROL_PLANE_BYPASS_H

#include "../model.h"
#include "validate.h"

/* Warns of what holds once `route` has replaced the route `name`, which need not exist. NULL deletes that.
 * These are the cases of which `route` is a part, those that the replaced route has prevented, and the
 * routes that get its requests without its guard. Each pair of routes is named, up to 32.
 * Scans the hosts that have guards. It scans all if `route` has one, or the replaced route leaves such a host. */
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
