/* The leader removes the differences between the member table and the configuration.
 *
 * It writes one entry at a time, a table or a configuration, and waits until that is applied. Before
 * the first one it commits a barrier: a change is safe only after an entry of the leader's own term.
 * A successor finds the same two lists and goes on. docs/internals/members.md has the steps.
 *
 * Threads: the loop, on the leader.
 */
#ifndef CHASSIS_CONSENSUS_RECONCILE_H
#define CHASSIS_CONSENSUS_RECONCILE_H

#include "consensus/node.h"

/* Takes the next step. `wanted`: the caller has work of its own. True if table and configuration are
 * applied, and no step can be taken: the caller may then read both, and submit one entry. */
bool reconcile_iterate(struct chassis_consensus *n, bool wanted);
/* `table` is a changed copy of the node's. It gets the next revision. */
void reconcile_submit(struct chassis_consensus *n, struct member_table *table);
/* False if libraft has refused it. */
bool reconcile_submit_barrier(struct chassis_consensus *n);

/* Hands leadership over, at most once in an election timeout. */
void reconcile_hand_over(struct chassis_consensus *n, const char *why);

/* Whether the member has answered within the last election timeout. */
bool reconcile_answers(struct chassis_consensus *n, uint64_t id);
/* Whether a learner keeps up with the log and is complete. Ask in every iteration. */
bool reconcile_in_step(struct chassis_consensus *n, struct peer *p);
/* CHASSIS_FAILED_PRECONDITION unless a majority answers of the voters with `joins` and without
 * `leaves`. Either may be 0. */
int reconcile_check_majority(struct chassis_consensus *n, uint64_t joins, uint64_t leaves,
                             struct chassis_error *err);
/* The same for a voter that gets another address: the others must be a majority. */
int reconcile_check_move(struct chassis_consensus *n, uint64_t id, struct chassis_error *err);
/* The same for the removal of a member. If it is a voter that answers, those that stay must have
 * been complete at `index` or later. */
int reconcile_check_removal(struct chassis_consensus *n, uint64_t id, uint64_t index,
                            struct chassis_error *err);

#endif
