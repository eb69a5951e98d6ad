/* A new cluster goes on from the records of an old one.
 *
 * Clients remember revisions. If lost ones were used again for other changes, their caches would be
 * wrong and nobody would notice. So the revision jumps, and all earlier ones count as compacted.
 */
#include "replica/recover.h"

enum { JUMP = 1000000000 };

uint64_t replica_revision(void *data, struct chassis_txn *txn)
{
    const struct replica *r = data;
    uint64_t revision = 0;
    (void)replica_store_counter(txn, r->schema->meta, REPLICA_COUNTER_REVISION, &revision, NULL);
    return revision;
}

int replica_recover(void *data, struct chassis_txn *txn, const struct chassis_recovery *recovery,
                    struct chassis_error *err)
{
    struct replica *r = data;
    struct chassis_entry entry = {.version = recovery->version, .level = recovery->level};
    struct chassis_buf result = {0};
    struct replica_change change;
    replica_change_begin(&change, txn, r->schema->meta, &entry, &result);
    change.data = r->schema->data;
    if (r->schema->histories[0] != NULL) {
        change.revision += JUMP;
        change.changed = true;
        replica_change_set_counter(&change, REPLICA_COUNTER_JUMP, change.revision);
    }
    int rc = r->recover != NULL ? r->recover(r, &change, recovery, err) : 0;
    replica_change_end(&change);
    chassis_buf_fini(&result);
    return rc;
}
