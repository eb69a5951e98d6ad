/* Those who wait at this instance for jobs.
 *
 * Takers with equal filters form a group. A group has one take command under way, for many of them.
 * It proposes only while this instance's store has work for it.
 *
 * Threads: the loop. Ownership: a taker is caller's memory until `done`.
 */
#ifndef DRACO_RPC_TAKERS_H
#define DRACO_RPC_TAKERS_H

#include "draco/rpc/op.h"

struct draco_taker {
    struct draco_demand demand;
    struct draco_op
        *op; /* of a call, or NULL; it gets nothing once it is cancelled or not allowed */
    /* Runs once, in a later step of the loop. The store shows the attempts. `err` may be NULL. */
    void (*done)(struct draco_taker *taker, const struct draco_grant *grants, size_t n,
                 const struct chassis_error *err);
    /* Private. */
    struct draco_taker_group *group; /* NULL: it does not wait */
    struct chassis_list link;
    bool hurried;
};

void draco_takers_add(struct draco *draco, struct draco_taker *taker,
                      const struct draco_filter *filter);
/* It waits no longer than there is work. */
void draco_takers_hurry(struct draco_taker *taker);
/* Load the execution of a grant into `op` and prepare its job, as draco_job_prepare. */
void draco_grant_prepare(struct draco_op *op, const struct draco_grant *grant, draco_step next);

#endif
