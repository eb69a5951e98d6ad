/* The headers that tell a target how a request reached the proxy.
 *
 * A proxy sets X-Forwarded-Proto and X-Forwarded-Host before it chooses the route. It drops what the
 * client sent of these and their like, unless the client is a trusted proxy: then it only adds what is
 * missing. X-Forwarded-For is appended to for every client, and is one line.
 * Threads: any. */
#ifndef FUSE_CONTROL_PLANE_FORWARDING_H
#define FUSE_CONTROL_PLANE_FORWARDING_H

#include <chassis/arena.h>

#include "base/network.h"
#include "decide.h"

enum { FUSE_FORWARDING_HEADERS = 12 };
/* The dropped headers, in lower case. */
extern const char *const fuse_forwarding_headers[FUSE_FORWARDING_HEADERS];
bool fuse_is_forwarding_header(const char *name);

struct fuse_arrival {
    struct fuse_entrance entrance; /* the listener */
    bool trusted;                  /* the client is one of its trusted proxies */
};
/* Changes the request's headers as a proxy does. The new list lives in `arena`. */
void fuse_forwarding_apply(struct fuse_request *request, struct fuse_arrival arrival,
                           struct chassis_arena *arena);
/* After that: true if the client has used HTTPS, to this proxy or to a trusted one before it. */
bool fuse_forwarding_is_https(const struct fuse_request *request);

#endif
