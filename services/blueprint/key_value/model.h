/* The data of key_value: a pure state machine over the store, without clock, threads or network.
 *
 * Invariants: the same commands in the same order give byte-equal tables; a command that changes
 * data takes exactly one revision, a refused one changes nothing; every snapshot at or above the
 * floor can be read.
 * Threads: as the transaction; reads on any thread with its own transaction.
 * Ownership: views that come out point into the store.
 */
#ifndef BP_KEY_VALUE_MODEL_H
#define BP_KEY_VALUE_MODEL_H

#include "records.h"

/* They refuse with CHASSIS_NOT_FOUND, CHASSIS_ABORTED (a comparison), CHASSIS_FAILED_PRECONDITION
 * (a lease), CHASSIS_RESOURCE_EXHAUSTED or CHASSIS_MALFORMED. */
extern const struct replica_command bp_kv_commands[];

/* A lease is a named set of records. Each registered process has one, named by its pid. Granting an
 * existing lease does nothing. Revoking deletes the records in the change's revision. */
void bp_kv_lease_grant(struct replica_change *change, struct chassis_view lease);
/* Returns the number of deleted records. */
unsigned bp_kv_lease_revoke(struct replica_change *change, struct chassis_view lease);

/* A set or a delete within another command. A refusal has changed nothing. */
int bp_kv_run(struct replica_change *change, const struct bp_kv_op *op);

/* Present revision and floor. */
int bp_kv_revisions(struct chassis_txn *txn, uint64_t *ret_revision, uint64_t *ret_floor,
                    struct chassis_error *err);
/* Map a kind to its number and back. The number is 0 if no record of the kind was ever stored. */
int bp_kv_kind_id(struct chassis_txn *txn, struct chassis_view kind, uint32_t *ret_id,
                  struct chassis_error *err);
int bp_kv_kind_name(struct chassis_txn *txn, uint32_t id, struct chassis_view *ret_kind,
                    struct chassis_error *err);

/* The record as of a revision (0 = now). CHASSIS_NOT_FOUND, CHASSIS_OUT_OF_RANGE (below the floor,
 * naming it, or in the future), CHASSIS_CORRUPT. */
int bp_kv_get(struct chassis_txn *txn, struct chassis_view kind, struct chassis_view key,
              uint64_t at_revision, struct bp_kv_version *ret_version, struct chassis_error *err);

struct bp_kv_range {
    struct chassis_view kind, prefix;
    struct chassis_view after; /* keys greater than this; empty = from the start */
    uint64_t at_revision;      /* 0 = now */
};
/* Call `each` for the records in order of keys until it returns non-zero, which is returned. */
int bp_kv_list(struct chassis_txn *txn, const struct bp_kv_range *range,
               int (*each)(const struct bp_kv_version *version, void *data), void *data,
               struct chassis_error *err);

/* One version by its position, CHASSIS_NOT_FOUND if it is not kept. */
int bp_kv_version_at(struct chassis_txn *txn, struct replica_position at,
                     struct bp_kv_version *ret_version, struct chassis_error *err);

/* Shared by the files of the model. */
struct bp_kv_slot { /* a key that is about to be changed */
    uint32_t kind;
    struct replica_key index_key;
    bool exists; /* an index record is there; version 0 = deleted */
    struct bp_kv_index index;
};
void bp_kv_slot_find(struct replica_change *change, uint32_t kind, struct chassis_view key,
                     struct bp_kv_slot *ret_slot);
/* Append a version to the chain of `slot`, attached to `lease_number` (0 = none). */
void bp_kv_slot_set(struct replica_change *change, struct bp_kv_slot *slot, struct bp_kv_version *v,
                    uint64_t lease_number);
void bp_kv_slot_delete(struct replica_change *change, struct bp_kv_slot *slot,
                       struct chassis_view key);
/* The number of a lease and how many records it holds; false if there is none. */
bool bp_kv_lease_find(struct replica_change *change, struct chassis_view lease,
                      uint64_t *ret_number, unsigned *ret_records);
void bp_kv_lease_attach(struct replica_change *change, uint64_t number,
                        const struct bp_kv_slot *slot, bool attach);
void bp_kv_index_key(struct replica_key *ret_key, uint32_t kind, struct chassis_view key);
int bp_kv_compact_to(struct replica_change *change, uint64_t revision);

#endif
