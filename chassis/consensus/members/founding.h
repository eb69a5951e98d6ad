/* Founding: the first election of a cluster, among nodes whose logs hold only the member list.
 *
 * Members that have lost their data look like such nodes to each other. So the runtime holds founding
 * back until it has asked the other members (runtime/cluster/founding.h). A node that is held still votes for
 * a member with a log, and follows a leader.
 *
 * Threads: the loop, also before the node starts.
 */
#ifndef CHASSIS_CONSENSUS_FOUNDING_H
#define CHASSIS_CONSENSUS_FOUNDING_H

#include <chassis/consensus.h>

/* Whether the node is one of several first members, and has got no entry from a leader. */
bool chassis_consensus_could_found(struct chassis_consensus *node);
void chassis_consensus_hold_founding(struct chassis_consensus *node, bool held);

struct frame_message;
/* Whether the message must be dropped, because it could found a cluster. */
bool founding_drops(struct chassis_consensus *n, const struct frame_message *message);

#endif
