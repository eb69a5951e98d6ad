/* libraft's configuration: how it is encoded, and what libraft 0.22.1 leaves to its user when the
 * members change. docs/internals/members.md explains each case. Threads: the loop.
 */
#ifndef CHASSIS_CONSENSUS_CONFIGURATION_H
#define CHASSIS_CONSENSUS_CONFIGURATION_H

#include "consensus/node.h"

enum configuration_role { CONFIGURATION_ABSENT, CONFIGURATION_LEARNER, CONFIGURATION_VOTER };

/* Whether the newest configuration has the member, as a voter or a learner. */
bool configuration_has(const struct chassis_consensus *n, uint64_t id);
/* The newest configuration, with `role` for the member `id`. */
void configuration_encode_with(const struct chassis_consensus *n, uint64_t id,
                               enum configuration_role role, struct chassis_buf *out);
/* A configuration of one voter. Any thread. */
void configuration_encode_voter(uint64_t id, struct chassis_buf *out);
void configuration_encode(const struct raft_configuration *configuration, struct chassis_buf *out);
/* The event that tells libraft that its newest configuration is committed. */
struct raft_event configuration_committed(const struct chassis_consensus *n);

/* Around every raft_step, before the update is carried out. */
struct configuration_step {
    struct raft_server *learner; /* this node, while it votes as a learner */
    bool followed;               /* it was neither candidate nor leader */
};
struct configuration_step configuration_before_step(struct chassis_consensus *n,
                                                    const struct raft_event *event);
void configuration_after_step(struct chassis_consensus *n, struct configuration_step step,
                              struct raft_update *update);

#endif
