/* Tracks the servers of a running HAProxy, and computes the commands that update them.
 *
 * A new instance adds a server. When the instance leaves, the server enters maintenance: it only
 * finishes its current requests. It is enabled again if the same address returns. Servers are never
 * removed: removal fails while a connection is open, and the next configuration omits them anyway.
 *
 * Pure. Threads: any. Ownership: fuse_live_free. */
#ifndef FUSE_HAPROXY_LIVE_H
#define FUSE_HAPROXY_LIVE_H

#include "fuse/haproxy/render.h"
#include "fuse/haproxy/runtime.h"

struct fuse_live;

/* The servers right after a start with this plan. The plan must outlive the result. */
struct fuse_live *fuse_live_of_plan(const struct fuse_plan *plan);
/* Parses the answer to "show servers state". HAProxy must run the plan's structure. */
struct fuse_live *fuse_live_of_state(const struct fuse_plan *plan, const char *answer);
void fuse_live_free(struct fuse_live *live);

struct fuse_live_change {
    unsigned long major_version;         /* of the running HAProxy */
    struct fuse_runtime_batch *commands; /* additions first */
    struct fuse_runtime_batch *removals; /* the subset for draining workers; may be NULL */
    bool needs_configuration;            /* too many servers have left, or see releases.h */
    struct chassis_buf *lost;            /* gets the servers whose machine is lost; may be NULL */
};
/* Computes the commands for backend `i` of the plan. `live` then assumes that they succeed. */
void fuse_live_change(struct fuse_live *live, unsigned i, const struct fuse_model *model,
                      struct fuse_live_change *change);
/* True if the answer means that the command succeeded. */
bool fuse_live_answer_is_fine(const char *answer);

#endif
