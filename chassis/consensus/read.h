/* Linearizable reads: shared read-index rounds (Raft dissertation, 6.4), no disk write.
 *
 *   waiting --(leader: READ_PING to all; follower: READ_ASK to the leader)--> round
 *   round   --(a majority agrees on the term; READ_ANSWER)--> apply: the index is known
 *   apply   --(applied here)--> done
 * One round is under way at a time; what arrives meanwhile joins the next one.
 */
#ifndef CHASSIS_CONSENSUS_READ_H
#define CHASSIS_CONSENSUS_READ_H

#include "consensus/node.h"

void read_iterate(struct chassis_consensus *n);
void read_expire(struct chassis_consensus *n, uint64_t now);
void read_tick(struct chassis_consensus *n, uint64_t now);
void read_leader_changed(struct chassis_consensus *n);
void read_receive(struct chassis_consensus *n, uint64_t peer, const struct frame_message *m);
void read_applied(struct chassis_consensus *n);
void read_fail_all(struct chassis_consensus *n, int status);
void read_fini(struct chassis_consensus *n);

#endif
