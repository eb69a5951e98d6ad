/* The apply thread runs committed entries through the state machine. Each store transaction also
 * writes the applied index and the table of request ids.
 *
 *   batch -> entries run in the open transaction -> callers that need not read it are answered
 *         -> stored (committed): others are answered, the loop is notified, readers see it
 *
 * A store commit costs more than many entries. So it is delayed by up to NODE_STORE_MS while no
 * caller waits. With a watcher, commits may take a sixth of the thread's time, and the delay is at
 * most NODE_DELAY_MS. An entry that was answered early is in the log of a majority, so it is
 * applied again after a crash.
 *
 * Threads: the apply thread, except apply_read_* (the transaction's owner) and apply_abandon.
 */
#ifndef CHASSIS_CONSENSUS_APPLY_RUN_H
#define CHASSIS_CONSENSUS_APPLY_RUN_H

#include "consensus/node.h"

/* Reads the store's applied index, 0 if there is none. May return CHASSIS_CORRUPT. */
int apply_read_meta(struct chassis_consensus *n, struct chassis_txn *txn, uint64_t *ret_index,
                    uint64_t *ret_term, struct chassis_error *err);
/* Offers the store's member table to the loop, if there is one. */
int apply_read_members(struct chassis_consensus *n, struct chassis_txn *txn,
                       struct chassis_error *err);
int apply_write_meta(struct chassis_txn *txn, unsigned table, uint64_t index, uint64_t term);
void apply_entry_run(struct chassis_consensus *n, struct chassis_txn *txn, struct apply_entry *e);
void apply_batch_run(struct chassis_task *task);
void apply_store_run(struct chassis_task *task);
void apply_shrink_run(struct chassis_task *task);
void apply_flush_run(struct chassis_task *task);
void apply_timer_run(struct chassis_timer *timer);
/* The node is abandoned: discards the open transaction. */
void apply_abandon(struct chassis_consensus *n);
/* Replaces the store with a checkpoint's content. After CHASSIS_NO_SPACE nothing has changed. */
int apply_install_run(struct chassis_consensus *n, const char *path,
                      struct checkpoint_header *ret_header, struct chassis_error *err);

#endif
