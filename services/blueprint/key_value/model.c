#include "model.h"

#include "base/assert.h"
#include "base/bytes.h"
#include "base/view.h"
#include "prefix.h"
#include "rules.h"

static void kind_key(struct replica_key *key, struct chassis_view kind)
{
    key->len = 0;
    replica_key_append(key, "u", 1);
    replica_key_append(key, kind.data, kind.len);
}

static void kind_name_key(struct replica_key *key, uint32_t id)
{
    key->len = 0;
    replica_key_append(key, "i", 1);
    replica_key_append_be32(key, id);
}

/* The number of a kind, or 0 if the kind is new. */
static uint32_t kind_find(struct replica_change *change, struct chassis_view kind)
{
    struct replica_key key;
    kind_key(&key, kind);
    struct replica_counter id = {0};
    replica_change_get(change, &bp_kinds, replica_key_view(&key), false, &id);
    return (uint32_t)id.value;
}

static uint32_t kind_intern(struct replica_change *change, struct chassis_view kind)
{
    uint32_t id = kind_find(change, kind);
    if (id != 0) {
        return id;
    }
    struct replica_counter counter = {replica_change_counter(change, BP_COUNTER_KINDS) + 1};
    CHASSIS_ASSERT(counter.value <= BP_KV_KINDS_MAX);
    replica_change_set_counter(change, BP_COUNTER_KINDS, counter.value);
    struct replica_key key;
    kind_key(&key, kind);
    replica_change_put(change, &bp_kinds, replica_key_view(&key), &counter);
    struct replica_text name = {kind};
    kind_name_key(&key, (uint32_t)counter.value);
    replica_change_put(change, &bp_kinds, replica_key_view(&key), &name);
    return (uint32_t)counter.value;
}

static bool is_live(const struct bp_kv_slot *slot)
{
    return slot->exists && slot->index.version != 0;
}

/* The key of an operation, for error messages. */
#define KEY_ARG(op) CHASSIS_VIEW_ARG((op)->key)

static int check_expected(struct replica_change *change, const struct bp_kv_op *op,
                          const struct bp_kv_slot *slot)
{
    uint64_t present = is_live(slot) ? slot->index.at.revision : 0;
    if (!op->has_expected || op->expected == present) {
        return 0;
    }
    if (present == 0) {
        return replica_change_refuse(change, CHASSIS_ABORTED,
                                     "record '%.*s' does not exist (present revision 0), expected "
                                     "revision %llu",
                                     KEY_ARG(op), (unsigned long long)op->expected);
    }
    return replica_change_refuse(change, CHASSIS_ABORTED,
                                 "record '%.*s' is at revision %llu, expected %llu%s", KEY_ARG(op),
                                 (unsigned long long)present, (unsigned long long)op->expected,
                                 op->expected == 0 ? " (it must not exist)" : "");
}

static int check_set(struct replica_change *change, const struct bp_kv_op *op,
                     const struct bp_kv_slot *slot, unsigned before)
{
    if (slot->kind == 0 && replica_change_counter(change, BP_COUNTER_KINDS) + before >=
                               BP_KV_KINDS_MAX - BP_KV_OPS_MAX) {
        return replica_change_refuse(change, CHASSIS_RESOURCE_EXHAUSTED,
                                     "the store holds %d kinds already, the most it can",
                                     BP_KV_KINDS_MAX - BP_KV_OPS_MAX);
    }
    if (op->lease.len == 0) {
        return 0;
    }
    uint64_t number;
    unsigned records;
    if (!bp_kv_lease_find(change, op->lease, &number, &records)) {
        return replica_change_refuse(change, CHASSIS_FAILED_PRECONDITION,
                                     "lease '%.*s' of record '%.*s' is not a registered process",
                                     CHASSIS_VIEW_ARG(op->lease), KEY_ARG(op));
    }
    if (slot->index.lease != number && records + before >= BP_KV_LEASE_RECORDS_MAX) {
        return replica_change_refuse(change, CHASSIS_RESOURCE_EXHAUSTED,
                                     "lease '%.*s' holds %u records already, the limit is %d",
                                     CHASSIS_VIEW_ARG(op->lease), records, BP_KV_LEASE_RECORDS_MAX);
    }
    return 0;
}

static int check_delete(struct replica_change *change, const struct bp_kv_op *op,
                        const struct bp_kv_slot *slot, bool absent_is_refused)
{
    if (!is_live(slot)) {
        return absent_is_refused ? replica_change_refuse(change, CHASSIS_NOT_FOUND,
                                                         "no record '%.*s' of kind '%.*s'",
                                                         KEY_ARG(op), CHASSIS_VIEW_ARG(op->kind))
                                 : 0;
    }
    uint64_t number = 0;
    if (op->lease.len != 0 &&
        (!bp_kv_lease_find(change, op->lease, &number, NULL) || number != slot->index.lease)) {
        return replica_change_refuse(change, CHASSIS_FAILED_PRECONDITION,
                                     "record '%.*s' does not belong to lease '%.*s'", KEY_ARG(op),
                                     CHASSIS_VIEW_ARG(op->lease));
    }
    return 0;
}

/* Validates an operation and changes nothing. `before` counts the earlier operations of the
 * transaction, which may use up limits. The slot is valid until the next change. */
static int check_op(struct replica_change *change, const struct bp_kv_op *op, bool alone,
                    unsigned before, struct bp_kv_slot *ret_slot)
{
    bp_kv_slot_find(change, kind_find(change, op->kind), op->key, ret_slot);
    int r = check_expected(change, op, ret_slot);
    if (r == 0 && op->type == BP_KV_OP_SET) {
        r = check_set(change, op, ret_slot, before);
    } else if (r == 0 && op->type == BP_KV_OP_DELETE) {
        r = check_delete(change, op, ret_slot, alone);
    }
    return r;
}

static void run_get(struct replica_change *change, const struct bp_kv_op *op,
                    struct bp_kv_result *ret_result)
{
    struct bp_kv_slot slot;
    bp_kv_slot_find(change, kind_find(change, op->kind), op->key, &slot);
    if (!is_live(&slot)) {
        return;
    }
    struct replica_key key;
    replica_key_position(&key, slot.index.at);
    struct bp_kv_version v;
    if (!replica_change_get(change, &bp_revs, replica_key_view(&key), true, &v)) {
        replica_change_damaged("record '%.*s' has no version %llu", KEY_ARG(op),
                               (unsigned long long)slot.index.at.revision);
    }
    *ret_result = (struct bp_kv_result){
        .found = true,
        .revision = slot.index.at.revision,
        .created = v.created,
        .version = v.version,
        .time_ns = v.time_ns,
        .actor = v.actor,
        .value = v.value,
    };
}

/* A set or a delete, in the slot check_op found. */
static void run_write(struct replica_change *change, const struct bp_kv_op *op,
                      struct bp_kv_slot *slot, struct bp_kv_result *ret_result)
{
    bool set = op->type == BP_KV_OP_SET, live = is_live(slot);
    if (set) {
        uint64_t number = 0;
        if (op->lease.len != 0) {
            CHASSIS_ASSERT(bp_kv_lease_find(change, op->lease, &number, NULL));
        }
        if (slot->kind == 0) {
            bp_kv_slot_find(change, kind_intern(change, op->kind), op->key, slot);
        }
        struct bp_kv_version v = {.key = op->key, .value = op->value, .lease = op->lease};
        bp_kv_slot_set(change, slot, &v, number);
    } else if (live) {
        bp_kv_slot_delete(change, slot, op->key);
    }
    *ret_result = (struct bp_kv_result){.type = op->type, .found = set || live};
    if (ret_result->found) {
        ret_result->revision = change->revision;
        ret_result->created = slot->index.created;
        ret_result->version = slot->index.version;
        ret_result->time_ns = change->time_ns;
        ret_result->actor = change->actor;
    }
}

static void run_op(struct replica_change *change, const struct bp_kv_op *op,
                   struct bp_kv_result *ret_result)
{
    if (op->type == BP_KV_OP_GET) {
        memset(ret_result, 0, sizeof *ret_result);
        run_get(change, op, ret_result);
        ret_result->type = op->type;
        return;
    }
    struct bp_kv_slot slot;
    bp_kv_slot_find(change, kind_find(change, op->kind), op->key, &slot);
    run_write(change, op, &slot, ret_result);
}

int bp_kv_run(struct replica_change *change, const struct bp_kv_op *op)
{
    struct bp_kv_slot slot;
    struct bp_kv_result result;
    int r = check_op(change, op, false, 0, &slot);
    if (r == 0) {
        run_write(change, op, &slot, &result);
    }
    return r;
}

static int write_one(struct replica_change *change, const struct bp_kv_write *write)
{
    change->actor = write->actor;
    if (write->op.type == BP_KV_OP_GET) {
        return replica_change_refuse(change, CHASSIS_MALFORMED, "a get is not a write");
    }
    struct bp_kv_slot slot;
    int r = check_op(change, &write->op, true, 0, &slot);
    if (r != 0) {
        return r;
    }
    struct bp_kv_result result;
    run_write(change, &write->op, &slot, &result);
    return replica_change_reply(change, &result);
}

static bool holds(struct replica_change *change, const struct bp_kv_compare *c)
{
    struct bp_kv_op get = {.type = BP_KV_OP_GET, .kind = c->kind, .key = c->key};
    struct bp_kv_slot slot;
    bp_kv_slot_find(change, kind_find(change, c->kind), c->key, &slot);
    bool live = is_live(&slot);
    switch ((enum bp_kv_target)c->target) {
    case BP_KV_TARGET_REVISION:
        return c->number == (live ? slot.index.at.revision : 0);
    case BP_KV_TARGET_VERSION:
        return c->number == (live ? slot.index.version : 0);
    case BP_KV_TARGET_EXISTS:
        return live == (c->number != 0);
    case BP_KV_TARGET_VALUE: {
        struct bp_kv_result present = {0};
        run_get(change, &get, &present);
        return present.found && chassis_view_eq(present.value, c->value);
    }
    case BP_KV_TARGETS:
        break;
    }
    return false;
}

/* A transaction may write a key only once. Otherwise the order within a revision would matter. */
static int check_distinct(struct replica_change *change, const struct bp_kv_op *ops, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        for (size_t j = 0; j < i && ops[i].type != BP_KV_OP_GET; j++) {
            if (ops[j].type != BP_KV_OP_GET && chassis_view_eq(ops[i].key, ops[j].key) &&
                chassis_view_eq(ops[i].kind, ops[j].kind)) {
                return replica_change_refuse(change, CHASSIS_INVALID_ARGUMENT,
                                             "operations %zu and %zu both write record '%.*s'", j,
                                             i, KEY_ARG(&ops[i]));
            }
        }
    }
    return 0;
}

/* The values that a transaction returns must not exceed its limit. */
static int check_answer(struct replica_change *change, const struct bp_kv_op *ops, size_t n)
{
    size_t bytes = 0;
    for (size_t i = 0; i < n; i++) {
        struct bp_kv_result result = {0};
        if (ops[i].type == BP_KV_OP_GET) {
            run_get(change, &ops[i], &result);
        }
        bytes += ops[i].value.len + result.value.len;
    }
    return bytes <= BP_KV_TXN_BYTES_MAX
               ? 0
               : replica_change_refuse(
                     change, CHASSIS_RESOURCE_EXHAUSTED,
                     "the values of the transaction take %zu bytes, the limit is %d", bytes,
                     BP_KV_TXN_BYTES_MAX);
}

static int run_txn(struct replica_change *change, const struct bp_kv_txn *txn)
{
    change->actor = txn->actor;
    const struct bp_kv_compare *compare = txn->compare.items;
    struct bp_kv_txn_result result = {.succeeded = true};
    for (size_t i = 0; i < txn->compare.n && result.succeeded; i++) {
        result.succeeded = holds(change, &compare[i]);
    }
    const struct record_list *list = result.succeeded ? &txn->success : &txn->failure;
    const struct bp_kv_op *ops = list->items;
    int r = check_distinct(change, ops, list->n);
    if (r == 0) {
        r = check_answer(change, ops, list->n);
    }
    for (size_t i = 0; i < list->n && r == 0; i++) {
        struct bp_kv_slot slot;
        r = check_op(change, &ops[i], false, (unsigned)i, &slot);
    }
    if (r != 0) {
        return r;
    }
    struct bp_kv_result *results =
        chassis_arena_zalloc(&change->arena, (list->n + 1) * sizeof *results);
    for (size_t i = 0; i < list->n; i++) {
        run_op(change, &ops[i], &results[i]);
    }
    result.revision = change->revision;
    result.results = (struct record_list){results, list->n};
    return replica_change_reply(change, &result);
}

/* What Blueprint writes by itself, with plain commands. */
static bool is_own(const struct bp_kv_op *op)
{
    return chassis_view_is(op->kind, BP_KV_AUTHORITY_KIND) ||
           (chassis_view_is(op->kind, BP_KV_VALUE_KIND) &&
            (chassis_view_is(op->key, "leader") || chassis_view_is(op->key, "events_position")));
}

static int apply_write(struct replica_change *change, const void *command)
{
    const struct bp_kv_write *write = command;
    struct bp_rules *rules = change->data;
    if (rules != NULL && chassis_view_is(write->op.kind, BP_KV_AUTHORITY_KIND)) {
        rules->certificates_changed = true;
    }
    int r =
        bp_rules_of(change) == NULL || is_own(&write->op) ? 0 : bp_rules_check(change, NULL, NULL);
    return r != 0 ? r : write_one(change, write);
}

static int apply_txn(struct replica_change *change, const void *command)
{
    int r = bp_rules_check(change, NULL, NULL);
    return r != 0 ? r : run_txn(change, command);
}

static int apply_checked_write(struct replica_change *change, const void *command)
{
    const struct bp_kv_checked_write *c = command;
    const struct access_need need = bp_kv_op_need(&c->write.op);
    int r = bp_rules_check(change, &c->caller, &need);
    return r != 0 ? r : write_one(change, &c->write);
}

struct checking {
    struct replica_change *change;
    const struct bp_caller *caller;
};

static int check_need(const struct access_need *need, void *data)
{
    const struct checking *c = data;
    return bp_rules_check(c->change, c->caller, need);
}

static int apply_checked_txn(struct replica_change *change, const void *command)
{
    const struct bp_kv_checked_txn *c = command;
    int r = bp_kv_txn_needs(&c->txn, check_need, &(struct checking){change, &c->caller});
    return r != 0 ? r : run_txn(change, &c->txn);
}

static int apply_compact(struct replica_change *change, const void *command)
{
    return bp_kv_compact_to(change, ((const struct bp_kv_compact *)command)->revision);
}

static bool sets(const struct record_list *list)
{
    const struct bp_kv_op *ops = list->items;
    for (size_t i = 0; i < list->n; i++) {
        if (ops[i].type == BP_KV_OP_SET) {
            return true;
        }
    }
    return false;
}

static enum chassis_frees write_frees(const void *command)
{
    const struct bp_kv_write *write = command;
    return write->op.type == BP_KV_OP_DELETE ? CHASSIS_FREES_LATER : CHASSIS_FREES_NOTHING;
}

static enum chassis_frees txn_frees(const void *command)
{
    const struct bp_kv_txn *txn = command;
    return sets(&txn->success) || sets(&txn->failure) ? CHASSIS_FREES_NOTHING : CHASSIS_FREES_LATER;
}

static enum chassis_frees checked_write_frees(const void *command)
{
    return write_frees(&((const struct bp_kv_checked_write *)command)->write);
}

static enum chassis_frees checked_txn_frees(const void *command)
{
    return txn_frees(&((const struct bp_kv_checked_txn *)command)->txn);
}

static enum chassis_frees delete_prefix_frees(const void *command)
{
    return CHASSIS_FREES_LATER;
}

static enum chassis_frees compact_frees(const void *command)
{
    return CHASSIS_FREES_NOW;
}

const struct replica_command bp_kv_commands[] = {
    {&bp_kv_write_layout, apply_write, &bp_kv_result_layout, .frees = write_frees, .quick = true},
    {&bp_kv_txn_layout, apply_txn, &bp_kv_txn_result_layout, .frees = txn_frees},
    {&bp_kv_compact_layout, apply_compact, .frees = compact_frees},
    {&bp_kv_checked_write_layout, apply_checked_write, &bp_kv_result_layout,
     .frees = checked_write_frees, .quick = true},
    {&bp_kv_checked_txn_layout, apply_checked_txn, &bp_kv_txn_result_layout,
     .frees = checked_txn_frees},
    {&bp_kv_delete_prefix_layout, bp_kv_apply_delete_prefix, &bp_kv_batch_layout,
     .frees = delete_prefix_frees},
    {0},
};
