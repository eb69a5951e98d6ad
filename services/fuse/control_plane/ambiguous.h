/* Paths that a target may read as another path: "/%61dmin", "//admin" and "/admin;x" miss the route of
 * "/admin". A host that has a route with an authorization server refuses them with 400.
 *
 * A path is ambiguous if it has "//", "\", ";" or "#", or if it percent-encodes "/", "\" or an
 * unreserved character (RFC 3986, 2.3). All hosts refuse dot segments: see dots.h.
 * Threads: as the snapshot's. */
#ifndef FUSE_CONTROL_PLANE_AMBIGUOUS_H
#define FUSE_CONTROL_PLANE_AMBIGUOUS_H

#include "snapshot.h"

/* What such a path contains, as a regular expression for PCRE2 and RE2. */
#define FUSE_AMBIGUOUS                                                                             \
    "(?://|[\\x5c;\\x23]|%(?:2[d-fD-F]|3[0-9]|[46][1-9a-fA-F]|5[0-9acfACF]|7[0-9aeAE]))"

/* Looks at the path up to its query string. */
bool fuse_ambiguous_path(const char *path);
/* True if a route that is tried for this host has an authorization server, even a withheld one. */
bool fuse_ambiguous_is_refused(const struct fuse_snapshot *snapshot, const char *host,
                               const char *listener);

#endif
