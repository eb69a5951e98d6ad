/* Early elections: a follower that has lost its leader (presence.h) does not wait for libraft's timer.
 *
 *   TRUSTING ── the leader is lost ──▶ HURRYING ── an election timeout later ──▶ SUSPECTING
 *      ▲                                  │                                          │
 *      └────── an append of the leader, or a new term ◀──────────────────────────────┘
 *
 * Unless it trusts, a node votes although it knows a leader. While it hurries, it also asks for
 * pre-votes again and again. A majority must have lost the leader, so one broken link deposes nobody.
 * All of this changes only when votes are asked for and answered, so it cannot harm safety.
 *
 * Threads: the loop.
 */
#ifndef CHASSIS_CONSENSUS_FAILOVER_H
#define CHASSIS_CONSENSUS_FAILOVER_H

#include "consensus/node.h"

void failover_iterate(struct chassis_consensus *n);
/* Passes a message of Raft on to the core. */
void failover_receive(struct chassis_consensus *n, uint64_t peer, const struct frame_message *m);

#endif
