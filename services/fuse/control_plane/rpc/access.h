/* The access rules for routes. Each function passes while the rules are off.
 *
 * Threads: the loop.
 */
#ifndef FUSE_CONTROL_PLANE_RPC_ACCESS_H
#define FUSE_CONTROL_PLANE_RPC_ACCESS_H

#include "../checks/validate.h"
#include "rpc/access/guard.h"
#include "parts.h"

/* These end the call if they return false. An empty host is "*". Whoever may write a route may also
 * ask for it by name. */
bool fuse_may_read(struct chassis_call *call, const char *host);
bool fuse_may_write(struct chassis_call *call, const char *host);
bool fuse_may_list(struct chassis_call *call);
/* `may` is one of the first two. */
bool fuse_may_use_version(struct chassis_call *call, const struct fuse_stored_version *version,
                          bool (*may)(struct chassis_call *call, const char *host));
/* A route leads only to the caller's own service, and to those that it may find or register. */
bool fuse_may_expose(struct chassis_call *call, const struct fuse_route *route);
/* A login changes the other routes to its targets (logins.h), so the caller must be able to write those. */
bool fuse_may_remove_headers(struct chassis_call *call, const struct fuse_route *route);
/* Whether the caller could add this version as a new route. */
bool fuse_may_restore(struct chassis_call *call, const struct fuse_stored_version *version);
/* For a route of which fuse_declares_only holds: whether it takes nothing from others or from
 * a guard. */
bool fuse_may_declare(struct chassis_call *call, const struct fuse_model *model,
                      const struct fuse_route *route);

/* Whether the caller has the right `expose` on all targets, but may not write the route's host. NULL is
 * fine. */
bool fuse_declares_only(struct chassis_call *call, const struct fuse_route *route);
/* Whether it has `expose` on the first target of a route that is not converted. NULL is fine. */
bool fuse_exposes_target(struct chassis_call *call, const NET(Route) * message);
/* The same for any of these versions. */
bool fuse_exposes_version(struct chassis_call *call, const struct fuse_stored_version *versions,
                          unsigned n);

/* Whether a list has the route. */
bool fuse_shows(struct chassis_call *call, const struct fuse_route *route);
bool fuse_writes_all(struct chassis_call *call);
/* Leaves out the instances of services that the caller may not find. */
void fuse_hide_instances(struct chassis_call *call, const struct fuse_route *route,
                         ROUTING(TargetState) *const *targets, size_t n);
/* The same for its authorization server. NULL is fine. */
void fuse_hide_auth_instances(struct chassis_call *call, const struct fuse_route *route,
                              ROUTING(TargetState) * server);

/* True if the caller may read the routes of this host. The call does not fail. */
bool fuse_may_see(struct chassis_call *call, const char *host);
/* The problem as the caller may read it: without the name and host of a route that it may not. */
struct fuse_problem fuse_hide_other_route(struct chassis_call *call, const struct fuse_model *model,
                                          const struct fuse_problem *problem);

#endif
