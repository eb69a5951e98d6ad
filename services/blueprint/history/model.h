/* The past of records and processes, read from the tables of key_value and service_discovery.
 *
 * Invariants: it only reads. The times of changes never fall as revisions rise.
 * Threads: as the transaction. Ownership: views that come out point into the store.
 */
#ifndef BP_HISTORY_MODEL_H
#define BP_HISTORY_MODEL_H

#include "../key_value/model.h"

/* What one call of bp_history_changes reads at most. */
enum { BP_HISTORY_ROWS_MAX = 50000, BP_HISTORY_BYTES_MAX = 64 << 20 };

struct bp_change {
    struct replica_position at;
    int64_t time_ns;
    struct chassis_view actor;
    const char *what;
    struct chassis_view kind, key; /* of a record; empty for a process */
    uint64_t version;
    struct chassis_view pid, name, reason; /* of a process */
    bool job;
};

/* Empty and 0 mean any. */
struct bp_history_query {
    struct replica_position before;
    int64_t since_ns;
    struct chassis_view kind, key_prefix; /* with one of these, only records */
    struct chassis_view pid, name;        /* with one of these, only processes */
    struct chassis_view actor;
    bool processes_only, skip_platform;
    uint32_t limit; /* at least 1 */
};

/* The revision of the newest change that is kept and not later than `time_ns`.
 * CHASSIS_OUT_OF_RANGE if there is none. */
int bp_history_revision_at(struct chassis_txn *txn, int64_t time_ns, uint64_t *ret_revision,
                           struct chassis_error *err);
/* Calls `each` for the matching changes, newest first; it returns whether the change counts towards
 * the limit. `ret_next` is the `before` of the next query, revision 0 after the last change. */
int bp_history_changes(struct chassis_txn *txn, const struct bp_history_query *query,
                       bool (*each)(const struct bp_change *change, void *data), void *data,
                       struct replica_position *ret_next, struct chassis_error *err);

/* Calls `take` for the versions of a record, from the one at `*at` (revision 0 = the newest) into
 * the past. When `take` returns false, `*at` is that version; after the last, revision 0.
 * CHASSIS_NOT_FOUND; CHASSIS_INVALID_ARGUMENT if `*at` belongs to another record. */
int bp_history_versions(struct chassis_txn *txn, struct chassis_view kind, struct chassis_view key,
                        struct replica_position *at,
                        bool (*take)(const struct bp_kv_version *version, void *data), void *data,
                        struct chassis_error *err);

/* The numbers of records at one revision. It starts zeroed. */
struct bp_counts {
    uint64_t revision, total;
    uint64_t *of_kind; /* [1] to [n_kinds], by the kind's number */
    uint32_t n_kinds;
};
/* Brings the numbers to the transaction's revision. It reads the changes since the last call, or
 * the whole index if that is less work. */
int bp_history_count(struct chassis_txn *txn, struct bp_counts *counts, struct chassis_error *err);
void bp_counts_fini(struct bp_counts *counts);

#endif
