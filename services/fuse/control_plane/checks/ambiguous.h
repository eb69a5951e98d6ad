/* Paths that a target may read as another path: "/%61dmin", "//admin" and "/admin;x" miss the route of
 * "/admin", and "/%40me" misses that of "/@me". A host that has a route with an authorization server
 * is guarded. It refuses with 400 what could reach one of its routes that keep requests out:
 *
 * - an ambiguous path whose reading leads to such a route. It is ambiguous if it has "//", "\" or ";",
 *   or if it percent-encodes "/", "\" or an unreserved character (RFC 3986, 2.3);
 * - a path with "%" whose reading leads to a regular expression that tells spellings apart;
 * - the other spellings of the path of a route with an authorization server;
 * - every malformed path, since "%u002e%u002e" or "..%00" may lead anywhere. It is malformed if it has
 *   "#", "%00", a byte that is not visible ASCII, or a "%" without two hexadecimal digits.
 *
 * The paths of an open route count as such a route where a rewrite gives the target the same paths from
 * them as from a route with an authorization server (bypass.h).
 *
 * The reading of a path is the path decoded, in lower case, with "/" for "\", and then "?". It leads to a route if it
 * begins with the reading of the route's literal path. It also does if it has ";" or "//" before it differs from that
 * path: servers drop parameters and merge slashes, and some take "//name" for a host.
 *
 * wrong_case.h covers paths that differ only in case. All hosts refuse dot segments: see dots.h.
 * Threads: as the snapshot's. */
#ifndef FUSE_CONTROL_PLANE_AMBIGUOUS_H
#define FUSE_CONTROL_PLANE_AMBIGUOUS_H

#include <chassis/arena.h>

#include "../snapshot.h"

/* What an ambiguous path contains, as a regular expression for PCRE2 and RE2. */
#define FUSE_AMBIGUOUS                                                                             \
    "(?://|[\\x5c;]|%(?:2[d-fD-F]|3[0-9]|[46][1-9a-fA-F]|5[0-9acfACF]|7[0-9aeAE]))"
/* What a malformed path contains, for PCRE2. */
#define FUSE_MALFORMED "[^!-~]|\\x23|%00|%(?![0-9a-fA-F]{2})"
/* Every path that is ambiguous or malformed contains this, for PCRE2. */
#define FUSE_NOT_PLAIN "[^!-~]|[%\\x23\\x5c;]|//"
/* A whole path that is not malformed, with its query string, for RE2. */
#define FUSE_WELL_FORMED "(?:[!\"$&->@-~]|%0[1-9a-fA-F]|%[1-9a-fA-F][0-9a-fA-F])*(?:\\?\\C*)?"

/* The characters with several spellings that the path of such a route may have. */
enum { FUSE_SPELLINGS_MAX = 64 };

/* What a route makes a guarded host refuse. Each includes the one before. */
enum fuse_strictness { FUSE_REFUSES_NOTHING, FUSE_REFUSES_AMBIGUOUS, FUSE_REFUSES_ESCAPES };

/* True if the path, up to its query string, is ambiguous or malformed. */
bool fuse_ambiguous_path(const char *path);
/* The number of characters in a route's path that are reserved or percent-encoded. */
unsigned fuse_ambiguous_count(const char *path);
/* True if the route makes its host a guarded one. A withheld route counts too. */
bool fuse_ambiguous_guards_host(const struct fuse_route *route);
/* True if one of the routes that are tried for this host does. */
bool fuse_ambiguous_host_is_guarded(const struct fuse_snapshot *snapshot, const char *host,
                                    const char *listener);
enum fuse_strictness fuse_ambiguous_of_route(const struct fuse_route *route);
/* Visits what a guarded host with these routes defends: routes, and parts of open ones, which live for
 * the call. The strictness of each is at least FUSE_REFUSES_AMBIGUOUS. */
typedef void fuse_defended_fn(const struct fuse_route *route, void *data);
void fuse_ambiguous_each_defended(const struct fuse_route *const *routes, size_t n,
                                  fuse_defended_fn *each, void *data);
/* The same for the routes that are tried for this host. */
void fuse_ambiguous_each_defended_of_host(const struct fuse_snapshot *snapshot, const char *host,
                                          const char *listener, fuse_defended_fn *each, void *data);

/* The literal beginning of a route's paths, as in a reading. */
struct fuse_stem {
    const char *text;
    bool ends_segment;
};
struct fuse_stem fuse_ambiguous_stem(const struct fuse_route *route, struct chassis_arena *arena);
/* Visits prefixes. Each reading that leads to the route begins with one of them. */
void fuse_ambiguous_each_reading(const struct fuse_route *route,
                                 void (*each)(const char *prefix, void *data), void *data);
/* True if the path is malformed, or its reading leads to the route. */
bool fuse_ambiguous_may_reach(const char *path, const struct fuse_route *route);
/* Visits prefixes. Each other spelling of the route's path begins with one of them. There are none
 * without an authorization server. */
void fuse_ambiguous_each_spelling(const struct fuse_route *route,
                                  void (*each)(const char *prefix, void *data), void *data);
/* Why the host refuses this path; NULL if it does not. */
const char *fuse_ambiguous_refusal(const struct fuse_snapshot *snapshot, const char *host,
                                   const char *listener, const char *path);

#endif
