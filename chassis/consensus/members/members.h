/* The members as this node knows them: it follows the member table, and gives each member a slot.
 *
 * A node that was away has an old table. So it also takes in a *guest*: a member with a higher number
 * than all it knows, which has said in its hello where it can be dialed. The log then brings the row.
 *
 * Members report to one another (body of a FRAME_ABOUT):
 *
 *   0 u8 | 30 u8 | applied index u64 | missing as of that index u64 | drained u8
 *   | index u64 and term u64 of its checkpoint (not sent by 0.5.0)
 *
 * `drained`: it knows that it is being removed, and no caller waits for it any more.
 * Threads: the loop; members_open and members_adopt also before the start.
 */
#ifndef CHASSIS_CONSENSUS_MEMBERS_H
#define CHASSIS_CONSENSUS_MEMBERS_H

#include "consensus/node.h"

/* Opens the identity and the file `members`. CHASSIS_CONFIG if this node was removed. */
int members_open(struct chassis_consensus *n, struct identity_options *identity,
                 struct chassis_error *err);
void members_fini(struct chassis_consensus *n);
/* The transport has started. */
void members_connect(struct chassis_consensus *n);
/* Takes over the newest table that was applied. */
void members_adopt(struct chassis_consensus *n);
void members_iterate(struct chassis_consensus *n);
void members_tick(struct chassis_consensus *n, uint64_t now);
void members_receive_report(struct chassis_consensus *n, uint64_t peer, struct chassis_reader *r);
/* The messages of the last connection to `peer` may be lost. */
void members_connection_changed(struct chassis_consensus *n, uint64_t peer);

/* Events of the transport. */
void members_on_down(void *data, uint64_t peer);
void members_introduce(void *data, struct chassis_transport_introduction *ret_self);
void members_on_introduced(void *data, uint64_t peer,
                           const struct chassis_transport_introduction *introduction);
void members_on_removed(void *data);

#endif
