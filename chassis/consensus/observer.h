/* Who is there, for the parts of a service that tell clients or act on a dead machine.
 *
 * Threads: the loop. Ownership: an observer is the caller's memory, until it is removed.
 */
#ifndef CHASSIS_CONSENSUS_OBSERVER_H
#define CHASSIS_CONSENSUS_OBSERVER_H

#include <chassis/consensus.h>

#include "base/list.h"

enum chassis_presence {
    CHASSIS_PRESENT,
    CHASSIS_LEAVING,     /* it said that it stops */
    CHASSIS_DEAD,        /* its machine refuses connections to it */
    CHASSIS_HUNG,        /* it is silent for long, and its machine is not known to be */
    CHASSIS_UNREACHABLE, /* its machine does not answer */
};
/* Only a leader finds others dead, hung or unreachable. */
enum chassis_presence chassis_consensus_presence(struct chassis_consensus *node, uint64_t member);

struct chassis_consensus_observer {
    /* The term, the leader, the members or the presence of one has changed; the status shows it.
     * It may remove this observer, but no other. */
    void (*changed)(struct chassis_consensus_observer *observer);
    struct chassis_list link;
};
void chassis_consensus_observe(struct chassis_consensus *node,
                               struct chassis_consensus_observer *observer);
/* Before the node is closed. */
void chassis_consensus_unobserve(struct chassis_consensus_observer *observer);

/* This node is about to stop. Peers and observers are told. From now on it does not hurry to stand
 * for election, and a leader hands over to it only if all others are leaving too. */
void chassis_consensus_leave(struct chassis_consensus *node);
/* The proposals, reads and changes of members that wait now end as if their time were over. */
void chassis_consensus_expire_all(struct chassis_consensus *node);

#endif
