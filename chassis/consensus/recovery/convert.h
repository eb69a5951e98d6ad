/* The directory of a cluster of one, for a service that had data before it had consensus.
 *
 * Threads: blocking; no node may be running on the directory.
 */
#ifndef CHASSIS_CONSENSUS_CONVERT_H
#define CHASSIS_CONSENSUS_CONVERT_H

#include "consensus/options.h"

/* 1 if the directory of these options belongs to a node already, 0 if not, or an error. */
int chassis_consensus_exists(const struct chassis_consensus_options *options,
                             struct chassis_error *err);
/* Makes the directory, with a checkpoint of the rows that `fill` puts. A crash makes nothing. A
 * temporary file is kept in `scratch`, a directory without checkpoints. */
int chassis_consensus_convert(const struct chassis_consensus_options *options, const char *scratch,
                              int (*fill)(struct chassis_txn *txn, void *data), void *data,
                              struct chassis_error *err);

#endif
