/* Deletes the records of a prefix, one batch with each command.
 *
 * The command names no key, so it takes little room in the log of a full disk. A batch is as large
 * as a transaction. History and watchers get a deletion for each key.
 *
 * Threads and ownership: as in model.h.
 */
#ifndef BP_KEY_VALUE_PREFIX_H
#define BP_KEY_VALUE_PREFIX_H

#include "model.h"
#include "rules.h"

#define BP_KV_DELETE_PREFIX_FIELDS(FIELD, RECORD, LIST, LOCAL)                                     \
    FIELD(kind, TEXT, 4, BP_KV_KIND_MAX)                                                           \
    FIELD(prefix, TEXT, 4, BP_KV_KEY_MAX)                                                          \
    FIELD(after, TEXT, 4, BP_KV_KEY_MAX) /* only greater keys; empty = all */                      \
    FIELD(actor, TEXT, 4, BP_KV_ACTOR_MAX)                                                         \
    FIELD(has_caller, BOOL, 4, 0) /* false: the proposer knew of no access rules */                \
    RECORD(caller, bp_caller, 4)
RECORD_DEFINE(bp_kv_delete_prefix, 6, "deletion of a prefix", BP_KV_DELETE_PREFIX_FIELDS);

#define BP_KV_BATCH_FIELDS(FIELD, RECORD, LIST, LOCAL)                                             \
    FIELD(records, U64, 4, 0)                                                                      \
    FIELD(last_key, TEXT, 4, BP_KV_KEY_MAX) /* empty = no key of the prefix follows */
RECORD_DEFINE(bp_kv_batch, 69, "batch of a prefix", BP_KV_BATCH_FIELDS);

int bp_kv_apply_delete_prefix(struct replica_change *change, const void *command);

/* Counts the records of a much larger batch. `last_key` is in the arena. */
int bp_kv_count_prefix(struct chassis_txn *txn, const struct bp_kv_delete_prefix *range,
                       struct chassis_arena *arena, struct bp_kv_batch *ret_batch,
                       struct chassis_error *err);

/* The right to write the whole prefix covers each of its keys. The answer shows keys, so the caller
 * also needs the right to read. */
static inline struct access_need bp_kv_prefix_need(const struct bp_kv_delete_prefix *c, bool write)
{
    return access_need_of_records(write, c->kind, c->prefix, true);
}

#endif
