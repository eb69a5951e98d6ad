/* After a lost majority: one survivor begins a new cluster with its data.
 *
 * Invariants: the journal is not touched. The new cluster's checkpoint lies behind the end of the old
 * log, so the next start empties the log. After a crash the node has the old state or the new one.
 * Threads: the loop of a node that is open and was not started. These functions block it.
 * Ownership: both append lines for the operator to `out`.
 */
#ifndef CHASSIS_CONSENSUS_RECOVER_H
#define CHASSIS_CONSENSUS_RECOVER_H

#include "consensus/options.h"

/* Where the log ends, what was applied, and the proof of that. */
int chassis_consensus_log_end(struct chassis_consensus *node, struct chassis_buf *out,
                              struct chassis_error *err);
/* `proofs` are those of all other survivors. CHASSIS_INVALID_ARGUMENT for a wrong one,
 * CHASSIS_FAILED_PRECONDITION if another survivor must do it or may have records that this one
 * lacks, or if they are a majority.
 * Afterwards the node can only be closed. */
int chassis_consensus_recover(struct chassis_consensus *node, const char *const *proofs,
                              unsigned n_proofs, struct chassis_buf *out,
                              struct chassis_error *err);

#endif
