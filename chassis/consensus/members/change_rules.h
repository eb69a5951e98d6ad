/* What the leader does with a request to change the members: it refuses it, or changes the member
 * table and waits until the configuration has followed.
 *
 * A refusal that rests on who answers is held back for a while. A leader that is new or busy may
 * not have heard of everybody yet. Threads: the loop.
 */
#ifndef CHASSIS_CONSENSUS_DUTY_H
#define CHASSIS_CONSENSUS_DUTY_H

#include "consensus/members/change.h"
#include "consensus/node.h"

struct duty {
    struct chassis_change change; /* its id is set; for ADD, when the duty is done */
    uint64_t arrived_ns;
    uint64_t arrived_index; /* the end of the log then */
    bool barrier_submitted; /* UPDATE: since the table has the address */
    struct chassis_error error;
};

enum duty_progress {
    DUTY_WAITS,
    DUTY_SUBMITTED, /* an entry is on its way: no other duty may go on */
    DUTY_DONE,      /* `error` tells how */
};

/* Checks what can be checked on any node. */
int duty_check(const struct chassis_change *change, struct chassis_error *err);
/* Only when reconcile_iterate has returned true. */
enum duty_progress duty_advance(struct chassis_consensus *n, struct duty *duty);

#endif
