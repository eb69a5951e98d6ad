/* Catching up by checkpoint. The leader offers one (INSTALL).
 * The follower fetches it in pieces (FETCH, CHUNK) and resumes after a lost connection.
 * The core hears of it only when it is verified. So an interrupted transfer changes nothing.
 *
 *   idle -> fetching -> fetched -> verifying -> complete -> (core) installing -> idle
 */
#ifndef CHASSIS_CONSENSUS_CATCHUP_H
#define CHASSIS_CONSENSUS_CATCHUP_H

#include "consensus/node.h"

void catchup_receive(struct chassis_consensus *n, uint64_t peer, const struct frame_message *m);
/* FRAME_ABOUT: 0 | 18 | index u64 of a checkpoint that failed its verification. The sender of that
 * checkpoint writes a new one. */
void catchup_receive_complaint(struct chassis_consensus *n, uint64_t peer,
                               struct chassis_reader *r);
/* Removes the file of an unfinished fetch. No fetch resumes after a start. */
void catchup_remove_part(struct chassis_consensus *n);
void catchup_tick(struct chassis_consensus *n, uint64_t now);
void catchup_try_install(struct chassis_consensus *n);
void catchup_peer_reset(struct chassis_consensus *n, uint64_t peer);
void catchup_fini(struct chassis_consensus *n);

#endif
