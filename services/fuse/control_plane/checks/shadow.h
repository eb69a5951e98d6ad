/* Detects shadowed routes, which never win because an earlier route takes all their requests. They
 * are reported when a route is added, and shown with it later.
 *
 * There are no false positives, but cases can be missed: regular expressions are compared as text.
 * Threads: as the model's. */
#ifndef FUSE_CONTROL_PLANE_SHADOW_H
#define FUSE_CONTROL_PLANE_SHADOW_H

#include "../model.h"
#include "validate.h"

/* "*.b" covers "x.b" and "*.x.b". */
bool fuse_host_covers(const char *a, const char *b);
/* The text with which all paths of the route begin. */
struct chassis_view fuse_path_beginning(const struct fuse_route *route);
/* True if the route matches that text and no other path. */
bool fuse_path_is_literal(const struct fuse_route *route);
/* True if `a` matches every path that `b` matches. */
bool fuse_path_covers(const struct fuse_route *a, const struct fuse_route *b);
/* True if `a` is in every group and on every listener of `b`. */
bool fuse_places_cover(const struct fuse_route *a, const struct fuse_route *b);
bool fuse_share_a_listener(const struct fuse_route *a, const struct fuse_route *b);
/* True if both lists admit some text. An empty list admits all. */
bool fuse_lists_meet(const char *const *a, unsigned n_a, const char *const *b, unsigned n_b);
/* The kinds of conditions of `a` that a request of `b` may fail, as bits. gRPC counts as a header. */
enum { FUSE_BY_METHOD = 1, FUSE_BY_HEADER = 2, FUSE_BY_QUERY = 4 };
unsigned fuse_conditions_unmet(const struct fuse_route *a, const struct fuse_route *b);
/* True if `a` matches every request that `b` matches, including hosts, groups and listeners. */
bool fuse_covers(const struct fuse_route *a, const struct fuse_route *b);
/* Checks `route` as if it were in the model, replacing any route of that name. Error: another route
 * has the same match and priority and shares a group and a listener, so the older would always win.
 * Warnings: an earlier route covers it, it covers a later route (one each), a target service is not
 * registered or cannot be reached (one each), a host refuses its path or another's,
 * a guard can be avoided (bypass.h). Scans all routes, which takes 0.3 to 2 ms for 10,000. Do not
 * call it for every route of a long list. */
void fuse_shadow_check(const struct fuse_model *model, const struct fuse_route *route,
                       struct fuse_problems *problems);

#endif
