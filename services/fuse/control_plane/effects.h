/* What the filters of a route do to one request, for Explain. The proxies are compared with it.
 *
 * Threads: any. Ownership: results live in the arena, or in the route. */
#ifndef FUSE_CONTROL_PLANE_EFFECTS_H
#define FUSE_CONTROL_PLANE_EFFECTS_H

#include "fuse/control_plane/decide.h"
#include "fuse/control_plane/logins.h"

struct fuse_effect {
    const char *filter; /* the route's field */
    const char *text;
};
struct fuse_effects {
    unsigned status; /* of the proxy's own answer; 0 = a target answers */
    const char *location, *body;
    const char *host; /* that the target gets; "" = the request's */
    struct fuse_effect *items;
    unsigned n;
};

/* `request` has its forwarding headers. `route` is NULL if none matches. `client` is the IP
 * address that `allow_addresses` is checked against; "" = not known, NULL = unreadable. */
struct fuse_effects fuse_effects_of(const struct fuse_route *route,
                                    const struct fuse_request *request,
                                    const struct fuse_entrance *entrance, const char *client,
                                    const struct fuse_logins *logins, struct chassis_arena *arena);

#endif
