/* Commands accepted by this node, and those other nodes forward to it while it leads.
 *
 *   queue --(leader: one SUBMIT per iteration; follower: PROPOSE to the leader)--> sent
 *   sent  --(leadership or session lost)--> queue, with a floor
 *   sent  --(its entry is being applied here)--> taken by the apply thread, which completes it
 *   any   --(timeout, refusal, close)--> done
 */
#ifndef CHASSIS_CONSENSUS_PROPOSE_H
#define CHASSIS_CONSENSUS_PROPOSE_H

#include "consensus/proposal.h"

void propose_init(struct chassis_consensus *n);
void propose_iterate(struct chassis_consensus *n);
void propose_tick(struct chassis_consensus *n, uint64_t now);
/* The node is closing: answers all proposals without waiting for a write. */
void propose_stop(struct chassis_consensus *n);
void propose_leader_changed(struct chassis_consensus *n);
/* The connection to `peer` was reset. Forwarded proposals may be lost. */
void propose_peer_reset(struct chassis_consensus *n, uint64_t peer);
void propose_receive(struct chassis_consensus *n, uint64_t peer, const struct frame_message *m);
/* A checkpoint was installed, which may have skipped entries of our proposals. */
void propose_installed(struct chassis_consensus *n);
void propose_fini(struct chassis_consensus *n);

#endif
