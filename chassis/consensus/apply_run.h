/* The apply thread: committed entries to the state machine, in transactions of the store that also carry
 * the applied index and the table of request ids.
 *
 *   batch -> entries run in the open transaction -> callers that need not read it are answered
 *         -> stored (committed): others are answered, the loop is told, read transactions see it
 *
 * Storing costs more than many entries, so it is put off while nobody waits for it: at most
 * NODE_STORE_MS. With somebody who watches it takes up to a sixth of the thread's time, so it comes soon
 * where few pages change, and is put off NODE_DELAY_MS at most. What was answered before is in the log
 * of a majority; after a crash it is run again.
 *
 * Threads: the apply thread, but for apply_read_meta (who has the transaction) and apply_abandon.
 */
#ifndef CHASSIS_CONSENSUS_APPLY_RUN_H
#define CHASSIS_CONSENSUS_APPLY_RUN_H

#include "consensus/node.h"

/* What the store says was applied; index 0 if nothing. CHASSIS_CORRUPT. */
int apply_read_meta(struct chassis_consensus *n, struct chassis_txn *txn, uint64_t *ret_index,
                    uint64_t *ret_term, struct chassis_error *err);
void apply_batch_run(struct chassis_task *task);
void apply_store_run(struct chassis_task *task);
void apply_flush_run(struct chassis_task *task);
void apply_timer_run(struct chassis_timer *timer);
/* The node is abandoned: forget what is not stored. */
void apply_abandon(struct chassis_consensus *n);
/* Replace the store by what a checkpoint file holds. CHASSIS_NO_SPACE: everything is as before. */
int apply_install_run(struct chassis_consensus *n, const char *path,
                      struct checkpoint_header *ret_header, struct chassis_error *err);

#endif
