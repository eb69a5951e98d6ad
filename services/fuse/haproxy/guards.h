/* A route's allowed addresses and the limit of its bodies, as lines of its backend.
 *
 * A body with a length is refused before it is sent on. Any other one, by chunks or by HTTP/2, is counted
 * by the filter body_limit.lua while it passes, so no body is held in memory. Its target then gets a
 * request that is cut off within the limit.
 * Threads: any. */
#ifndef FUSE_HAPROXY_GUARDS_H
#define FUSE_HAPROXY_GUARDS_H

#include "fuse/control_plane/checks/wrong_case.h"
#include "fuse/control_plane/filters.h"
#include "fuse/control_plane/logins.h"

struct chassis_view fuse_guards_script(void);
/* Each writes nothing if the route does not have that guard. */
void fuse_guards_write_allowed(const struct fuse_filters *filters, struct chassis_buf *out);
void fuse_guards_write_body_limit(const struct fuse_filters *filters, struct chassis_buf *out);
/* Only the counting, for a first pass (deadline.h). It could lose an early answer of the second. */
void fuse_guards_write_counting(const struct fuse_filters *filters, struct chassis_buf *out);
/* The lines by which a route upholds the guards of other routes to its target. They come before those
 * of its authorization server. */
void fuse_guards_write_wrong_cases(const struct fuse_wrong_case *cases, struct chassis_buf *out);
void fuse_guards_write_removals(struct fuse_header_names names, struct chassis_buf *out);

#endif
