/* The access rules of one node. They are a record; the counter "access" has its revision.
 *
 * Commands are checked against the rules in their own transaction. Calls are checked by the server's
 * guard, which follows the store.
 *
 * Invariants: what a command does never depends on this cache.
 * Threads: as marked. Ownership: begins zeroed.
 */
#ifndef BP_KEY_VALUE_RULES_H
#define BP_KEY_VALUE_RULES_H

#include <pthread.h>
#include <stdatomic.h>

#include "access/rules.h"
#include "records.h"

#define BP_COUNTER_ACCESS "access"

/* From this cluster version on there can be rules. */
enum { BP_VERSION_ACCESS = 2, BP_VERSION_EXPOSE = 3, BP_CALLER_NAMES_MAX = 260 };
enum { BP_VERSION_DELETE_PREFIX = 4 };

#define BP_CALLER_NAME_FIELDS(FIELD, RECORD, LIST, LOCAL) FIELD(name, BYTES, 2, ACCESS_TEXT_MAX)
RECORD_DEFINE(bp_caller_name, 0, "name of a caller", BP_CALLER_NAME_FIELDS);

#define BP_CALLER_FIELDS(FIELD, RECORD, LIST, LOCAL)                                               \
    FIELD(exempt, BOOL, 2, 0) /* an operator or a peer, whatever the rules say */                  \
    LIST(names, bp_caller_name, 2, BP_CALLER_NAMES_MAX)
RECORD_DEFINE(bp_caller, 0, "caller", BP_CALLER_FIELDS);

/* While there are rules, these take the place of the plain commands. */
#define BP_KV_CHECKED_WRITE_FIELDS(FIELD, RECORD, LIST, LOCAL)                                     \
    RECORD(caller, bp_caller, 2)                                                                   \
    RECORD(write, bp_kv_write, 2)
RECORD_DEFINE(bp_kv_checked_write, 4, "checked write command", BP_KV_CHECKED_WRITE_FIELDS);

#define BP_KV_CHECKED_TXN_FIELDS(FIELD, RECORD, LIST, LOCAL)                                       \
    RECORD(caller, bp_caller, 2)                                                                   \
    RECORD(txn, bp_kv_txn, 2)
RECORD_DEFINE(bp_kv_checked_txn, 5, "checked transaction command", BP_KV_CHECKED_TXN_FIELDS);

/* The schema's data. */
struct bp_rules {
    /* The apply thread's. */
    bool none; /* the store is known to have no rules */
    uint64_t revision;
    struct access_rules *parsed;

    atomic_uint_fast64_t applied, installed; /* revisions of the rules: in the log, in the guard */
    atomic_bool changed;                     /* since the last commit */
    atomic_bool restored;                    /* `applied` is not known */
    atomic_bool certificates_changed; /* a record of CertificateService, since the last commit */
    pthread_mutex_t mutex;            /* of installing */
    void (*install)(void *data, struct access_rules *rules); /* takes them; may be NULL */
    void *data;
};

/* ---- in commands ---- */

/* NULL if there are none. Valid until the next call, or the end of the command. */
const struct access_rules *bp_rules_of(struct replica_change *change);
/* Stores new rules. */
int bp_rules_put(struct replica_change *change, struct chassis_view encoded);
/* Refuses the command unless the rules allow it. `caller` NULL: it is a plain command, which a node
 * has proposed before it knew of the rules. */
int bp_rules_check(struct replica_change *change, const struct bp_caller *caller,
                   const struct access_need *need);

/* Calls `each` for all that a transaction needs, until it fails. */
int bp_kv_txn_needs(const struct bp_kv_txn *txn,
                    int (*each)(const struct access_need *need, void *data), void *data);
static inline struct access_need bp_kv_op_need(const struct bp_kv_op *op)
{
    return access_need_of_records(op->type != BP_KV_OP_GET, op->kind, op->key, false);
}

/* ---- the cache ---- */

void bp_rules_init(struct bp_rules *rules);
void bp_rules_fini(struct bp_rules *rules);
void bp_rules_restored(struct bp_rules *rules); /* apply thread */

/* ---- any thread ---- */

/* The stored bytes; empty with revision 0 if there are none. */
int bp_rules_get(struct chassis_txn *txn, struct chassis_view *ret_encoded, uint64_t *ret_revision,
                 struct chassis_error *err);
/* Installs the rules of `txn` if they are newer. */
int bp_rules_load(struct bp_rules *rules, struct chassis_txn *txn, struct chassis_error *err);

static inline bool bp_rules_pending(struct bp_rules *rules)
{
    return rules->applied > rules->installed || rules->restored;
}

/* The same, but it reads nothing unless there may be newer ones. */
static inline int bp_rules_follow(struct bp_rules *rules, struct chassis_txn *txn,
                                  struct chassis_error *err)
{
    return bp_rules_pending(rules) ? bp_rules_load(rules, txn, err) : 0;
}

#endif
