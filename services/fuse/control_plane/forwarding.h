/* The headers that tell a target how a request reached the proxy. A client's words never count as the
 * proxy's.
 *
 * A proxy sets X-Forwarded-Proto and X-Forwarded-Host before it chooses the route. It drops what the
 * client sent of these and their like, unless the client is a trusted proxy: then it only adds what is
 * missing. X-Forwarded-For is appended to for every client, and is one line.
 *
 * A load balancer passes on the headers that it does not know. So some are dropped from a trusted proxy too.
 * The regular expressions are for both PCRE2 and RE2, and must match the whole text.
 * Threads: any. */
#ifndef FUSE_CONTROL_PLANE_FORWARDING_H
#define FUSE_CONTROL_PLANE_FORWARDING_H

#include <chassis/arena.h>

#include "base/network.h"
#include "decide.h"

/* Which of its headers a client is believed. Each includes the one before. */
enum fuse_trust { FUSE_TRUST_NOTHING, FUSE_TRUST_FORWARDING, FUSE_TRUST_SCRIPT_NAME };

struct fuse_dropped_headers {
    const char *pattern; /* of their names in lower case. Envoy limits the size of each. */
    const char *hint;    /* a simpler expression, for a part of each name */
    enum fuse_trust up_to;
};
enum { FUSE_DROPPED_KINDS = 5 };
/* They are dropped from each client whose trust is at most `up_to`. */
extern const struct fuse_dropped_headers fuse_dropped_headers[FUSE_DROPPED_KINDS];
/* True for a header that only a trusted proxy may send. */
bool fuse_is_forwarding_header(const char *name);
/* Appends a regular expression for this name with any sign in the place of each of its signs. CGI and its
 * heirs read "x_user" and "x.user" as "x-user". */
void fuse_forwarding_append_spellings(const char *name, struct chassis_buf *out);

/* The headers that Envoy keeps from an authorization server: those of the connection, and a client's
 * claims about its request. HAProxy sends only those that the route names. */
enum { FUSE_WITHHELD_HEADERS = 16 };
extern const char *const fuse_withheld_headers[FUSE_WITHHELD_HEADERS];

/* A valid Host: a name with a port that is a number, or IP addresses, of which gRPC sends a list.
 * Any other gets 400, because a link that is built from "shop.test:@other.test" leads elsewhere. */
#define FUSE_VALID_HOST "[^:@/?,\\x23\\x5c\\x20]*(?::[0-9]*)?|[0-9.:,]*|\\[[\\w.:,%\\x5b\\x5d-]*"
bool fuse_forwarding_is_valid_host(const char *host);

struct fuse_arrival {
    struct fuse_entrance entrance; /* the listener */
    enum fuse_trust trust;         /* in the client */
};
/* Changes the request's headers as a proxy does. The new list lives in `arena`. */
void fuse_forwarding_apply(struct fuse_request *request, struct fuse_arrival arrival,
                           struct chassis_arena *arena);
/* After that: true if the client has used HTTPS, to this proxy or to a trusted one before it. */
bool fuse_forwarding_is_https(const struct fuse_request *request);
/* The client's address: `peer`, or the last entry of a trusted proxy's X-Forwarded-For, without its port
 * and brackets. NULL if that entry is no IP address. Such a client is in no network. */
const char *fuse_forwarding_find_client(const struct fuse_request *request, enum fuse_trust trust,
                                        const char *peer, struct chassis_arena *arena);

#endif
