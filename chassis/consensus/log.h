/* Raft's log in the journal: what was accepted, what is durable, what waits for the disk. */
#ifndef CHASSIS_CONSENSUS_LOG_H
#define CHASSIS_CONSENSUS_LOG_H

#include "consensus/node.h"

void log_append_entries(struct chassis_consensus *n, uint64_t index, const struct raft_entry *e,
                        unsigned count);
/* The leader has another entry there than this node applied. */
_Noreturn void log_diverged(struct chassis_consensus *n, uint64_t index);
/* Writes that are under way no longer count: their entries have left the log. */
void log_invalidate(struct chassis_consensus *n);
/* True if `durable` has risen: the core must hear of it. */
bool log_turn(struct chassis_consensus *n);
uint64_t log_term(struct chassis_consensus *n, uint64_t index);
void log_reset(struct chassis_consensus *n, uint64_t index, uint64_t term);
void log_fini(struct chassis_consensus *n);

#endif
