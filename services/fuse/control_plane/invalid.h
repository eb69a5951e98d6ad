/* Substitutes for records of routes that cannot be used, such as damaged ones or those of a later
 * release. A substitute answers 503 to the requests that the record is known to cover, so that they do
 * not reach a wider route that lacks its guards. Its `invalid` has the cause.
 *
 * Invariants: a part of the match that cannot be used is widened, never narrowed.
 * Threads: any. Ownership: the caller gets one reference. */
#ifndef FUSE_CONTROL_PLANE_INVALID_H
#define FUSE_CONTROL_PLANE_INVALID_H

#include "fuse/control_plane/route.h"

/* The name of the record's route: its key, unless that is no valid name. */
void fuse_invalid_name(const char *key, char ret_name[FUSE_NAME_MAX + 1]);
/* True if the encoded Route has a match with a valid host. A record that was cut short may lack one. */
bool fuse_invalid_has_match(struct chassis_view encoded);
/* Covers the requests of an encoded Route. NULL if those are unknown. */
struct fuse_route *fuse_invalid_covering(const char *name, const char *cause,
                                         struct chassis_view encoded);
/* Covers only a host that cannot exist. */
struct fuse_route *fuse_invalid_covering_nothing(const char *name, const char *cause);

#endif
