/* The way of a request to change the members (change.h): to the leader and back.
 *
 *   FRAME_CHANGE: kind u8 | number u64 | name (block) | address (block) | learner u8
 *                 | SHA-256 of the token (32) | ttl u32 | time left in ms u32
 *   FRAME_CHANGED: a text, if the status is not 0. `index` must be applied; `offset` is the number.
 *
 * Threads: the loop.
 */
#ifndef CHASSIS_CONSENSUS_REQUESTS_H
#define CHASSIS_CONSENSUS_REQUESTS_H

#include "consensus/node.h"

/* Also takes the leader's next step (reconcile.h). */
void requests_advance(struct chassis_consensus *n);
void requests_receive(struct chassis_consensus *n, uint64_t peer, const struct frame_message *m);
void requests_fail_all(struct chassis_consensus *n);
/* After read_fini. */
void requests_fini(struct chassis_consensus *n);

#endif
