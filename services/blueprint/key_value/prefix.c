#include "prefix.h"

#include "base/assert.h"
#include "base/view.h"

/* A deleted key stays in the index until it is compacted, so the rows have a limit of their own. */
enum { DELETE_ROWS_MAX = 4096, COUNT_ROWS_MAX = 65536 };

struct walk {
    struct chassis_arena *arena;
    unsigned rows_max, records_max;
    struct chassis_view *keys; /* gets those of the records; may be NULL */
    struct bp_kv_batch batch;
};

static struct chassis_view key_of(const struct replica_scan *s)
{
    return chassis_view(s->key.data + 4, s->key.len - 4); /* behind the kind's number */
}

static int visit_row(struct walk *w, const struct replica_scan *s, struct chassis_error *err)
{
    struct bp_kv_index index;
    int r = replica_store_decode(&bp_index, s->key, s->value, NULL, &index, err);
    if (r != 0 || index.version == 0) {
        return r;
    }
    if (w->keys != NULL) {
        w->keys[w->batch.records] = chassis_arena_copy(w->arena, key_of(s));
    }
    w->batch.records++;
    return 0;
}

static int walk_batch(struct chassis_txn *txn, const struct bp_kv_delete_prefix *c, struct walk *w,
                      struct chassis_error *err)
{
    uint32_t kind = 0;
    int r = bp_kv_kind_id(txn, c->kind, &kind, err);
    if (r != 0 || kind == 0) {
        return r;
    }
    struct replica_key prefix, from;
    bp_kv_index_key(&prefix, kind, c->prefix);
    bp_kv_index_key(&from, kind, chassis_view_cmp(c->after, c->prefix) > 0 ? c->after : c->prefix);
    struct replica_scan s = replica_scan_begin(txn, &bp_index, replica_key_view(&from));
    if (s.more && chassis_view_eq(key_of(&s), c->after)) {
        replica_scan_next(&s);
    }
    for (unsigned rows = 1; s.more && chassis_view_starts_with(s.key, replica_key_view(&prefix));
         replica_scan_next(&s), rows++) {
        r = visit_row(w, &s, err);
        if (r != 0 || rows == w->rows_max || w->batch.records == w->records_max) {
            w->batch.last_key = chassis_arena_copy(w->arena, key_of(&s));
            break;
        }
    }
    return replica_scan_end(&s, r, err);
}

int bp_kv_count_prefix(struct chassis_txn *txn, const struct bp_kv_delete_prefix *range,
                       struct chassis_arena *arena, struct bp_kv_batch *ret_batch,
                       struct chassis_error *err)
{
    struct walk w = {.arena = arena, .rows_max = COUNT_ROWS_MAX, .records_max = COUNT_ROWS_MAX};
    CHASSIS_TRY(walk_batch(txn, range, &w, err));
    *ret_batch = w.batch;
    return 0;
}

static int check_right(struct replica_change *change, const struct bp_kv_delete_prefix *c,
                       bool write)
{
    const struct access_need need = bp_kv_prefix_need(c, write);
    return bp_rules_check(change, c->has_caller ? &c->caller : NULL, &need);
}

int bp_kv_apply_delete_prefix(struct replica_change *change, const void *command)
{
    const struct bp_kv_delete_prefix *c = command;
    CHASSIS_TRY(check_right(change, c, true));
    CHASSIS_TRY(check_right(change, c, false));
    struct chassis_view keys[BP_KV_OPS_MAX];
    struct walk w = {&change->arena, DELETE_ROWS_MAX, BP_KV_OPS_MAX, keys, {0}};
    struct chassis_error err = {0};
    if (walk_batch(change->txn, c, &w, &err) != 0) {
        replica_change_damaged("%s", err.text);
    }
    change->actor = c->actor;
    for (uint64_t i = 0; i < w.batch.records; i++) {
        struct bp_kv_op op = {.type = BP_KV_OP_DELETE, .kind = c->kind, .key = keys[i]};
        CHASSIS_ASSERT(bp_kv_run(change, &op) == 0);
    }
    return replica_change_reply(change, &w.batch);
}
