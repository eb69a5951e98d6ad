/* Keeps the guard of this node's server in step with the store, and stores this node's denials.
 *
 * Threads: the loop, unless marked. Ownership: caller's memory.
 */
#ifndef BP_ACCESS_CONTROLLER_H
#define BP_ACCESS_CONTROLLER_H

#include "model.h"

struct chassis_server;

struct bp_access {
    struct replica *replica;
    struct bp_rules *rules;
    struct chassis_server *server;
    struct chassis_consensus *consensus;
    struct chassis_executor *loop;
    /* Private. */
    struct chassis_task task;
    atomic_bool notified; /* the task is queued */
    struct chassis_timer tick;
    struct chassis_proposal proposal;
    bool proposing, stopping;
};

/* Fill the first part. */
int bp_access_start(struct bp_access *access, struct chassis_error *err);
void bp_access_stop(struct bp_access *access);
void bp_access_committed(struct bp_access *access); /* apply thread */
/* The stream to which this node would publish changes. Any thread. */
const char *bp_access_change_stream(const struct replica *replica);

#endif
