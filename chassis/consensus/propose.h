/* Commands accepted by this node, and those other nodes forward to it while it leads.
 *
 *   queue --(leader: one SUBMIT per turn; follower: PROPOSE to the leader)--> sent
 *   sent  --(leadership or session lost)--> queue, with a floor
 *   sent  --(its entry is being applied here)--> taken by the apply thread, which completes it
 *   any   --(timeout, refusal, close)--> done
 */
#ifndef CHASSIS_CONSENSUS_PROPOSE_H
#define CHASSIS_CONSENSUS_PROPOSE_H

#include "consensus/node.h"

/* What lies in chassis_proposal.internal. */
struct proposal_state {
    struct chassis_list link; /* queue or sent */
    struct chassis_proposal *next_in_bucket;
    uint64_t sequence;
    uint64_t deadline_ns;
    uint64_t floor; /* applied index when first submitted */
    struct chassis_consensus *node;
    uint32_t held_bytes; /* of the permit */
    uint32_t attempts;   /* ways on which it may have got into a log: the outcome may be unknown */
};
_Static_assert(sizeof(struct proposal_state) <= sizeof(((struct chassis_proposal *)0)->internal),
               "internal of chassis_proposal is too small");

void propose_init(struct chassis_consensus *n);
void propose_turn(struct chassis_consensus *n);
void propose_tick(struct chassis_consensus *n, uint64_t now);
/* The node closes: everybody is answered, nobody waits for a write. */
void propose_stop(struct chassis_consensus *n);
void propose_leader_changed(struct chassis_consensus *n);
/* The session to `peer` began anew: what was forwarded may be lost. */
void propose_peer_reset(struct chassis_consensus *n, uint64_t peer);
void propose_receive(struct chassis_consensus *n, uint64_t peer, const struct frame_message *m);
/* Take a proposal of ours out of the table because its entry is being applied; NULL if unknown. */
struct chassis_proposal *propose_take(struct chassis_consensus *n, uint64_t sequence);
/* Any thread: end it and give the permit back. */
void propose_finish(struct chassis_consensus *n, struct chassis_proposal *p);
/* After a checkpoint was installed: entries of ours may have been jumped over. */
void propose_installed(struct chassis_consensus *n);
void propose_fini(struct chassis_consensus *n);

#endif
