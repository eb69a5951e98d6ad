#include "kv_fixture.h"

void kv_init(struct kv *kv)
{
    memset(kv, 0, sizeof *kv);
    kv->store = array_store_of(&bp_schema);
    chassis_arena_init(&kv->arena, NULL, 0, 0);
}

void kv_fini(struct kv *kv)
{
    chassis_store_close(kv->store);
    chassis_buf_fini(&kv->result);
    chassis_arena_fini(&kv->arena);
}

struct chassis_txn *begin_read(struct chassis_store *store)
{
    struct chassis_txn *txn = NULL;
    assert_ok(chassis_store_begin(store, false, &txn, NULL));
    return txn;
}

static int apply_entry(struct chassis_store *store, struct chassis_entry entry,
                       struct chassis_buf *result)
{
    struct chassis_txn *txn;
    assert_ok(chassis_store_begin(store, true, &txn, NULL));
    chassis_buf_clear(result);
    entry.version = entry.version != 0 ? entry.version : 1;
    int r = replica_apply(&bp_schema, txn, &entry, result);
    assert_ok(chassis_txn_commit(txn, NULL));
    return r;
}

int apply_command(struct chassis_store *store, struct chassis_entry entry,
                  const struct record_layout *layout, const void *message,
                  struct chassis_buf *result)
{
    struct chassis_buf command = {0};
    record_encode(layout, entry.version != 0 ? entry.version : 1, message, &command);
    entry.command = chassis_buf_view(&command);
    int r = apply_entry(store, entry, result);
    chassis_buf_fini(&command);
    return r;
}

int kv_apply(struct kv *kv, struct chassis_view command)
{
    kv->time_ns += 1000;
    struct chassis_entry entry = {.time_ns = kv->time_ns, .command = command};
    return apply_entry(kv->store, entry, &kv->result);
}

static int apply(struct kv *kv, const struct record_layout *layout, const void *message)
{
    kv->time_ns += 1000;
    struct chassis_entry entry = {.time_ns = kv->time_ns};
    return apply_command(kv->store, entry, layout, message, &kv->result);
}

int kv_op(struct kv *kv, const struct bp_kv_op *op)
{
    struct bp_kv_write write = {.actor = V("tester"), .op = *op};
    return apply(kv, &bp_kv_write_layout, &write);
}

int kv_set(struct kv *kv, const char *key, const char *value)
{
    return kv_op(kv, &(struct bp_kv_op){SET(key, value)});
}

int kv_del(struct kv *kv, const char *key)
{
    return kv_op(kv, &(struct bp_kv_op){DELETE(key)});
}

int kv_compact(struct kv *kv, uint64_t revision)
{
    struct bp_kv_compact compact = {revision};
    return apply(kv, &bp_kv_compact_layout, &compact);
}

int kv_txn(struct kv *kv, const struct bp_kv_txn *txn)
{
    return apply(kv, &bp_kv_txn_layout, txn);
}

void kv_decode_result(struct kv *kv, const struct record_layout *layout, void *ret_result)
{
    assert_ok(record_decode(layout, chassis_buf_view(&kv->result), &kv->arena, ret_result, NULL));
}

struct bp_kv_result kv_result(struct kv *kv)
{
    struct bp_kv_result result;
    kv_decode_result(kv, &bp_kv_result_layout, &result);
    return result;
}

struct bp_kv_txn_result kv_txn_result(struct kv *kv)
{
    struct bp_kv_txn_result result;
    kv_decode_result(kv, &bp_kv_txn_result_layout, &result);
    return result;
}

const char *kv_refusal(struct kv *kv)
{
    return kv->result.len != 0 ? (const char *)kv->result.data : "";
}

uint64_t kv_revision(struct kv *kv)
{
    struct chassis_txn *txn = begin_read(kv->store);
    uint64_t revision, floor;
    assert_ok(bp_kv_revisions(txn, &revision, &floor, NULL));
    chassis_txn_abort(txn);
    return revision;
}

const char *kv_get(struct kv *kv, const char *key, uint64_t at, int *ret_status)
{
    struct chassis_txn *txn = begin_read(kv->store);
    struct bp_kv_version v;
    const char *value = NULL;
    int r = bp_kv_get(txn, V(KIND), V(key), at, &v, NULL);
    if (r == 0) {
        value = chassis_arena_strndup(&kv->arena, v.value.data, v.value.len);
    }
    if (ret_status != NULL) {
        *ret_status = r;
    }
    chassis_txn_abort(txn);
    return value;
}

static int add(const struct bp_kv_version *v, void *data)
{
    struct chassis_buf *out = data;
    chassis_buf_printf(out, "%s%.*s=%.*s", out->len != 0 ? " " : "", CHASSIS_VIEW_ARG(v->key),
                       CHASSIS_VIEW_ARG(v->value));
    return 0;
}

const char *kv_list(struct kv *kv, const char *prefix, uint64_t at)
{
    struct chassis_txn *txn = begin_read(kv->store);
    struct chassis_buf out = {0};
    struct bp_kv_range range = {.kind = V(KIND), .prefix = V(prefix), .at_revision = at};
    assert_ok(bp_kv_list(txn, &range, add, &out, NULL));
    chassis_txn_abort(txn);
    const char *text = chassis_arena_strndup(&kv->arena, out.data, out.len);
    chassis_buf_fini(&out);
    return text;
}

void kv_lease(struct kv *kv, const char *lease, bool grant)
{
    struct chassis_txn *txn;
    assert_ok(chassis_store_begin(kv->store, true, &txn, NULL));
    struct replica_change change;
    replica_change_begin(&change, txn, &bp_meta,
                         &(struct chassis_entry){.time_ns = kv->time_ns, .version = 1},
                         &kv->result);
    if (grant) {
        bp_kv_lease_grant(&change, V(lease));
    } else {
        bp_kv_lease_revoke(&change, V(lease));
    }
    replica_change_end(&change);
    assert_ok(chassis_txn_commit(txn, NULL));
}

void with_defaults(const struct chassis_config_key *table, void *options)
{
    uint64_t defaults[64] = {0};
    struct chassis_config *config;
    struct chassis_config_source source = {.tables =
                                               (const struct chassis_config_key *[]){table, NULL},
                                           .structs = (void *[]){defaults},
                                           .environment = (char *[]){NULL}};
    assert_int_equal(chassis_config_load(&source, &config, NULL, NULL), 0);
    for (const struct chassis_config_key *key = table; key->name != NULL; key++) {
        uint64_t *number = (uint64_t *)options + key->offset / sizeof *number;
        if (key->type != CHASSIS_CONFIG_STRING && *number == 0) {
            *number = defaults[key->offset / sizeof *number];
        }
    }
    chassis_config_free(config);
}
