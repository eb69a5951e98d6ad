/* Catching up by checkpoint: the leader names one (INSTALL), the follower fetches it piece by piece
 * (FETCH, CHUNK), from where it stopped if the connection breaks, checks it, and only then hands the
 * message to the core, so that an interrupted transfer leaves the node as it was.
 *
 *   idle -> fetching -> fetched -> verifying -> complete -> (core) installing -> idle
 */
#ifndef CHASSIS_CONSENSUS_CATCHUP_H
#define CHASSIS_CONSENSUS_CATCHUP_H

#include "consensus/node.h"

void catchup_receive(struct chassis_consensus *n, uint64_t peer, const struct frame_message *m);
void catchup_tick(struct chassis_consensus *n, uint64_t now);
void catchup_try_install(struct chassis_consensus *n);
void catchup_peer_reset(struct chassis_consensus *n, uint64_t peer);
void catchup_fini(struct chassis_consensus *n);

#endif
