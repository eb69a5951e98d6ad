/* Passes events to libraft and carries out its updates. docs/internals/consensus.md has the
 * order. */
#ifndef CHASSIS_CONSENSUS_CORE_H
#define CHASSIS_CONSENSUS_CORE_H

#include "consensus/node.h"

int core_open(struct chassis_consensus *n, struct chassis_error *err);
/* CHASSIS_BAD_VERSION if the log is too new for this build. */
int core_start(struct chassis_consensus *n, struct chassis_error *err);
void core_close(struct chassis_consensus *n);
/* Set only the type of `event` and its fields. Carries out the update; returns libraft's code. */
int core_step(struct chassis_consensus *n, struct raft_event *event);
/* Tells libraft if its newest configuration is among the entries up to `committed`. */
void core_commit_configuration(struct chassis_consensus *n, uint64_t committed);
/* The member list as libraft encodes it. */
void core_encode_members(const struct identity *id, struct chassis_buf *out);
/* Durable when it returns. */
int core_write_term(struct chassis_slots *slots, uint64_t term, uint64_t vote,
                    struct chassis_error *err);
/* Makes the file of the term in a new node's directory. Any thread. */
int core_create_term(struct chassis_disk *disk, const char *directory, uint64_t term,
                     struct chassis_error *err);
void core_receive(struct chassis_consensus *n, uint64_t peer, const struct frame_message *m);

#endif
