/* The headers that logins set, by target. A login is a route's authorization server.
 *
 * A target cannot tell by which route a request has come. So a header that one login sets for it is
 * removed from the requests of all other routes to it, on every host, listener and node group.
 * Threads: as the model's. Ownership: the index borrows from the model, and ends before that changes. */
#ifndef FUSE_CONTROL_PLANE_LOGINS_H
#define FUSE_CONTROL_PLANE_LOGINS_H

#include <chassis/arena.h>

#include "model.h"

struct fuse_login_header {
    const struct fuse_target *target;
    const char *name;
};
struct fuse_logins {
    struct fuse_login_header *items; /* sorted by target and name, without repeats */
    size_t n, cap;
};
struct fuse_header_names {
    const char **items;
    unsigned n;
};

/* Scans all routes. */
void fuse_logins_init(struct fuse_logins *logins, const struct fuse_model *model);
void fuse_logins_fini(struct fuse_logins *logins);
/* The headers that the route removes before its own login and its own changes of headers. */
struct fuse_header_names fuse_logins_list_removed(const struct fuse_logins *logins,
                                                  const struct fuse_route *route,
                                                  struct chassis_arena *arena);
/* A header that `other` does not remove yet, and would once `route` is added. NULL = none. */
const char *fuse_logins_find_newly_removed(const struct fuse_logins *logins,
                                           const struct fuse_route *route,
                                           const struct fuse_route *other);
/* A header that `route` removes only because of logins on other hosts. NULL = none.
 * Scans the hosts that have guards. */
const char *fuse_logins_find_removed_by_others(const struct fuse_model *model,
                                               const struct fuse_route *route);
/* True if the route's login names headers to set, so that a change of the route changes others. */
bool fuse_logins_has_headers(const struct fuse_route *route);
/* A header that the login of `guarded` sets, and that `other` still passes on from the client: a
 * credential, or one that its own login reads. NULL = none. */
const char *fuse_logins_find_kept(const struct fuse_route *guarded, const struct fuse_route *other);

#endif
