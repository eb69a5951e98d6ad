/* Keeps the guards that others have put on a route, when its service declares the route again.
 *
 * A guard is a field of the Route message that keeps requests out. It belongs to whoever gave it its
 * present value, according to the stored versions. If they do not say, it stays. The mark `public`
 * is kept in the same way.
 * Threads: any. Ownership: arguments are borrowed. Routes are encoded messages. */
#ifndef FUSE_CONTROL_PLANE_GUARDS_H
#define FUSE_CONTROL_PLANE_GUARDS_H

#include "checks/validate.h"
#include "store.h"

struct fuse_redeclaration {
    struct chassis_view present, declared;
    const struct fuse_stored_version *versions; /* newest first */
    unsigned n_versions;
    const char *actors[3]; /* the names under which the service writes; "" = none */
    bool keeps_own_guards; /* the declaration may be older than the stored route */
    bool keeps_match;      /* the service may not move another's guard to other requests */
};

/* Whether `present` has a guard that `declared` would drop or change. */
bool fuse_guards_differ(struct chassis_view present, struct chassis_view declared);
/* Whether `present` has a guard, and `declared` another match or rank. */
bool fuse_guards_would_move(struct chassis_view present, struct chassis_view declared);
/* Appends the route to be stored, and warns of each guard that is kept. */
void fuse_guards_merge(const struct fuse_redeclaration *redeclaration, struct chassis_buf *out,
                       struct fuse_problems *problems);

#endif
