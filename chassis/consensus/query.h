/* Unreplicated queries to the state machine of the leader or of a certain node.
 * They are answered from memory and never retried. */
#ifndef CHASSIS_CONSENSUS_QUERY_H
#define CHASSIS_CONSENSUS_QUERY_H

#include "consensus/node.h"

void query_tick(struct chassis_consensus *n, uint64_t now);
void query_peer_reset(struct chassis_consensus *n, uint64_t peer);
void query_receive(struct chassis_consensus *n, uint64_t peer, const struct frame_message *m);
void query_fail_all(struct chassis_consensus *n, int status);

#endif
