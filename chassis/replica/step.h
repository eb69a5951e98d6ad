/* A step: one command or one barrier, for a call or for the node's own work.
 *
 * Work of several steps embeds one and uses it again. replica_write and replica_read are single steps.
 *
 * Invariants: a step is used for one thing at a time. `done` runs once. The exception is a `call` on
 * the loop that ends meanwhile: then `done` is left out.
 * Threads: any. Ownership: caller's memory, until `done`. Fill the first part, zero the rest.
 */
#ifndef CHASSIS_REPLICA_STEP_H
#define CHASSIS_REPLICA_STEP_H

#include <chassis/chassis.h>

#include "replica/replica.h"

struct replica_step {
    /* `err` is NULL after a success. `result` is NULL unless a command has answered with one.
     * It may free the step, or begin the next one with it. */
    void (*done)(struct replica_step *step, const void *result, const struct chassis_error *err);
    /* The step fails a little before this call's deadline. May be NULL. */
    struct chassis_call *call;
    /* Where `done` runs. NULL: on the loop, if there is no call or its method runs there. Else on a
     * worker after a barrier or a command with `reply_on_worker`, and on the call's own thread after
     * other commands. */
    struct chassis_executor *executor;
    uint64_t timeout_ms; /* 0: only the deadline counts, and 10 s without one */
    /* For commands. */
    struct chassis_view request_id; /* may be empty; at most 64 bytes, borrowed until `done` */
    struct chassis_arena *arena;    /* keeps the result; NULL: it is valid only during `done` */
    bool
        visible; /* `done` waits until this node's store shows the change, as with `reply_on_worker` */
    /* Fill this too, so that another request with the same id is refused (request_digest.h). */
    uint32_t request_digest;
    /* For `done`. The command was applied before, but its result was too large to be kept.
     * The error is CHASSIS_ALREADY_EXISTS. */
    bool result_lost;
    /* Private. */
    bool holds_call;
    const struct record_layout *result;
    union {
        struct chassis_proposal proposal;
        struct chassis_read barrier;
    };
};

/* Propose a command, which is copied. If it cannot be encoded, `done` runs before this returns. */
void replica_step_write(struct replica *replica, struct replica_step *step,
                        const struct record_layout *layout, const void *command);
/* After a success this node's store has all writes that were acknowledged before. */
void replica_step_barrier(struct replica *replica, struct replica_step *step);

/* For work that must not block: the call's own thread if tasks can be sent there, else the loop. */
struct chassis_executor *replica_call_executor(struct replica *replica, struct chassis_call *call);
/* How long to wait so that the caller still gets an answer. At most `max_ns`. `call` may be NULL. */
uint64_t replica_call_patience_ns(struct chassis_call *call, uint64_t max_ns);

#endif
