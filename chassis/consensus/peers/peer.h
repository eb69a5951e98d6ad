/* Messages to and from other members: queued per peer, sent as one frame per iteration. */
#ifndef CHASSIS_CONSENSUS_PEER_H
#define CHASSIS_CONSENSUS_PEER_H

#include "consensus/node.h"

void peer_fini(struct chassis_consensus *n);
/* NULL if this node does not know the member, or no longer. */
struct peer *peer_find(struct chassis_consensus *n, uint64_t id);
/* Queue a message; false (and it is lost) when the peer is down or its queue is full. */
bool peer_send(struct chassis_consensus *n, uint64_t id, const struct frame_message *m);
void peer_send_raft(struct chassis_consensus *n, const struct raft_message *m);
void peer_flush(struct chassis_consensus *n);
/* On the leader: sends the commit index to followers that would not learn it otherwise. */
void peer_send_commit(struct chassis_consensus *n);
/* A caller at the peer waits for `index` to be committed. */
void peer_want_commit(struct chassis_consensus *n, uint64_t id, uint64_t index);
void peer_drop_queue(struct peer *p);

#endif
