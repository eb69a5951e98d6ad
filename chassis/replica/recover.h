/* The kit's `revision` and `recover` of chassis_state_machine_ops. Their data is the replica. */
#ifndef CHASSIS_REPLICA_RECOVER_H
#define CHASSIS_REPLICA_RECOVER_H

#include "replica/replica.h"

uint64_t replica_revision(void *data, struct chassis_txn *txn);
int replica_recover(void *data, struct chassis_txn *txn, const struct chassis_recovery *recovery,
                    struct chassis_error *err);

#endif
