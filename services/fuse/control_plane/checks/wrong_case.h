/* Paths that differ from a guarded one only in case. "/Admin" misses the route of "/admin", but a target
 * such as Express reads both alike.
 *
 * On a guarded host (ambiguous.h), a route answers 400 to such a path if it would take it to the guarded
 * route's target without that guard. A route to another target serves it. So does one that spells the path
 * out in its own match, if it is public or has access control itself.
 * Threads: as the snapshot's. Ownership: results live in the arena, and borrow from the routes. */
#ifndef FUSE_CONTROL_PLANE_WRONG_CASE_H
#define FUSE_CONTROL_PLANE_WRONG_CASE_H

#include <chassis/arena.h>

#include "../snapshot.h"

/* The routes of one host that keep requests out. Zeroed = none. */
struct fuse_host_guards {
    struct fuse_host_guard *items;
    size_t n, cap;
    bool is_guarded; /* the host */
};
/* Call it for each route that is tried for the host. */
void fuse_host_guards_add(struct fuse_host_guards *guards, const struct fuse_entry *entry);
struct fuse_host_guards fuse_host_guards_collect(const struct fuse_snapshot *snapshot,
                                                 const char *host, const char *listener);
/* Leaves it zeroed. */
void fuse_host_guards_fini(struct fuse_host_guards *guards);

/* Paths that a route refuses. With a `prefix`: the path and a final "?" begin with it in any case, but do
 * not begin with `right`. Otherwise the expression of `guarded` matches the path only if case is ignored,
 * and that route comes first. */
struct fuse_wrong_case {
    const char *prefix, *right;
    const struct fuse_route *guarded;
    struct fuse_wrong_case *next;
};
/* NULL = none. Takes time for each of the guards. */
const struct fuse_wrong_case *fuse_wrong_case_list(const struct fuse_host_guards *guards,
                                                   const struct fuse_entry *entry,
                                                   struct chassis_arena *arena);
/* True if the route of `winner` refuses this path, which may have a query string. */
bool fuse_wrong_case_is_refused(const struct fuse_snapshot *snapshot, const char *host,
                                const char *listener, const struct fuse_entry *winner,
                                const char *path);

#endif
