/* Reads nodes by their stamps. Each write of an element gives it a higher stamp than any before.
 *
 * Threads: the transaction's.
 */
#ifndef DRASI_MACHINE_STAMPS_H
#define DRASI_MACHINE_STAMPS_H

#include "drasi/machine/read.h"

struct drs_stamps {
    uint64_t above, up_to;
};

/* The highest stamp so far. */
int drs_read_stamp(struct chassis_txn *txn, uint64_t *ret_stamp, struct chassis_error *err);
/* As drs_read_nodes, but only nodes with these stamps are visited. */
int drs_read_stamped_nodes(struct chassis_txn *txn, uint64_t source, struct chassis_view label,
                           struct drs_stamps stamps, size_t limit, uint64_t *next,
                           drs_node_fn *visit, void *data, struct chassis_error *err);

#endif
