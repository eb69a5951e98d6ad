/* Paths that a target may read as another path: "/%61dmin", "//admin" and "/admin;x" miss the route of
 * "/admin", and "/%40me" misses that of "/@me". A host that has a route with an authorization server
 * refuses them with 400:
 *
 * - every path that is ambiguous or malformed. It is ambiguous if it has "//", "\", ";" or "#", or if it
 *   percent-encodes NUL, "/", "\" or an unreserved character (RFC 3986, 2.3). It is malformed if it has
 *   a byte that is not visible ASCII, or a "%" without two hexadecimal digits;
 * - the other spellings of such a route's path;
 * - every path with "%", if such a route has a regular expression that tells spellings apart.
 *
 * All hosts refuse dot segments: see dots.h.
 * Threads: as the snapshot's. */
#ifndef FUSE_CONTROL_PLANE_AMBIGUOUS_H
#define FUSE_CONTROL_PLANE_AMBIGUOUS_H

#include "snapshot.h"

/* What an ambiguous path contains, as a regular expression for PCRE2 and RE2. */
#define FUSE_AMBIGUOUS                                                                             \
    "(?://|[\\x5c;\\x23]|%(?:00|2[d-fD-F]|3[0-9]|[46][1-9a-fA-F]|5[0-9acfACF]|7[0-9aeAE]))"
/* What a malformed path contains, for PCRE2. */
#define FUSE_MALFORMED "[^!-~]|%(?![0-9a-fA-F]{2})"
/* A whole path that is not malformed, with its query string, for RE2. */
#define FUSE_WELL_FORMED "(?:[!-$&->@-~]|%[0-9a-fA-F]{2})*(?:\\?\\C*)?"

/* The characters with several spellings that the path of such a route may have. */
enum { FUSE_SPELLINGS_MAX = 64 };

/* What a route makes its host refuse. Each includes the one before. */
enum fuse_strictness { FUSE_REFUSES_NOTHING, FUSE_REFUSES_AMBIGUOUS, FUSE_REFUSES_ESCAPES };

/* True if the path, up to its query string, is ambiguous or malformed. */
bool fuse_ambiguous_path(const char *path);
/* The number of characters in a route's path that are reserved or percent-encoded. */
unsigned fuse_ambiguous_count(const char *path);
/* A withheld route counts too. */
enum fuse_strictness fuse_ambiguous_of_route(const struct fuse_route *route);
/* The highest of the routes that are tried for this host. */
enum fuse_strictness fuse_ambiguous_of_host(const struct fuse_snapshot *snapshot, const char *host,
                                            const char *listener);
/* Visits prefixes. Each other spelling of the route's path begins with one of them. There are none
 * without an authorization server. */
void fuse_ambiguous_each_spelling(const struct fuse_route *route,
                                  void (*each)(const char *prefix, void *data), void *data);
/* Why the host refuses this path; NULL if it does not. */
const char *fuse_ambiguous_refusal(const struct fuse_snapshot *snapshot, const char *host,
                                   const char *listener, const char *path);

#endif
