/* Questions to another state machine, the leader's or a certain node's: answered from its memory,
 * never retried. */
#ifndef CHASSIS_CONSENSUS_ASK_H
#define CHASSIS_CONSENSUS_ASK_H

#include "consensus/node.h"

void ask_tick(struct chassis_consensus *n, uint64_t now);
void ask_peer_reset(struct chassis_consensus *n, uint64_t peer);
void ask_receive(struct chassis_consensus *n, uint64_t peer, const struct frame_message *m);
void ask_fail_all(struct chassis_consensus *n, int status);

#endif
