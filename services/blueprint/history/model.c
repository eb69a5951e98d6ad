/* The versions of one record, and the numbers of records. */
#include "model.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/bytes.h"

static int newest_version(struct chassis_txn *txn, uint32_t kind, struct chassis_view key,
                          struct replica_position *ret_at, struct chassis_error *err)
{
    struct replica_key index_key;
    struct bp_kv_index index;
    bp_kv_index_key(&index_key, kind, key);
    int r = replica_store_get(txn, &bp_index, replica_key_view(&index_key), NULL, &index, err);
    if (r == 0) {
        *ret_at = index.at;
    }
    return r;
}

int bp_history_versions(struct chassis_txn *txn, struct chassis_view kind, struct chassis_view key,
                        struct replica_position *at,
                        bool (*take)(const struct bp_kv_version *version, void *data), void *data,
                        struct chassis_error *err)
{
    uint32_t id = 0;
    int r = bp_kv_kind_id(txn, kind, &id, err);
    r = r == 0 && at->revision == 0 ? newest_version(txn, id, key, at, err) : r;
    if (r == CHASSIS_NOT_FOUND) {
        return chassis_error_set(err, r, "no version of record '%.*s' of kind '%.*s' is kept",
                                 CHASSIS_VIEW_ARG(key), CHASSIS_VIEW_ARG(kind));
    }
    while (r == 0 && at->revision != 0) {
        struct bp_kv_version v;
        r = bp_kv_version_at(txn, *at, &v, err);
        if (r == CHASSIS_NOT_FOUND) { /* compacted, and so are all older ones */
            chassis_error_clear(err);
            *at = (struct replica_position){0};
            return 0;
        }
        if (r == 0 && (v.kind != id || !chassis_view_eq(v.key, key))) {
            r = chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                  "the page token belongs to another record");
        }
        if (r != 0 || !take(&v, data)) {
            break;
        }
        *at = v.prev;
    }
    return r;
}

static int add(struct bp_counts *c, uint32_t kind, int delta, struct chassis_error *err)
{
    if (kind == 0 || kind > c->n_kinds) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "a record has the unknown kind %u", kind);
    }
    c->of_kind[kind] += (uint64_t)delta;
    c->total += (uint64_t)delta;
    return 0;
}

static int count_index(struct chassis_txn *txn, struct bp_counts *c, struct chassis_error *err)
{
    memset(c->of_kind, 0, (c->n_kinds + (size_t)1) * sizeof *c->of_kind);
    c->total = 0;
    struct replica_scan s = replica_scan_begin(txn, &bp_index, chassis_view(NULL, 0));
    int r = 0;
    for (; r == 0 && s.more; replica_scan_next(&s)) {
        struct bp_kv_index index;
        r = replica_store_decode(s.table, s.key, s.value, NULL, &index, err);
        r = r == 0 && index.version != 0 ? add(c, chassis_get_be32(s.key.data), 1, err) : r;
    }
    return replica_scan_end(&s, r, err);
}

/* CHASSIS_TOO_LARGE if the index is less to read. */
static int count_changes(struct chassis_txn *txn, struct bp_counts *c, struct chassis_error *err)
{
    enum { INDEX_ROW_BYTES = 128 };
    uint64_t bytes = 0, bytes_max = c->total * INDEX_ROW_BYTES;
    struct replica_scan s =
        replica_scan_begin_at(txn, &bp_revs, (struct replica_position){c->revision + 1, 0});
    int r = 0;
    for (; r == 0 && s.more; replica_scan_next(&s)) {
        struct bp_kv_version v;
        bytes += s.value.len;
        r = bytes > bytes_max ? CHASSIS_TOO_LARGE
                              : replica_store_decode(s.table, s.key, s.value, NULL, &v, err);
        if (r == 0 && (v.deleted || v.version == 1)) {
            r = add(c, v.kind, v.deleted ? -1 : 1, err);
        }
    }
    return replica_scan_end(&s, r, err);
}

int bp_history_count(struct chassis_txn *txn, struct bp_counts *c, struct chassis_error *err)
{
    uint64_t revision = 0, floor = 0, kinds = 0;
    int r = bp_kv_revisions(txn, &revision, &floor, err);
    r = r == 0 ? replica_store_counter(txn, &bp_meta, BP_COUNTER_KINDS, &kinds, err) : r;
    if (r != 0) {
        return r;
    }
    if (c->of_kind == NULL || kinds > c->n_kinds) {
        uint64_t *grown = chassis_base_zalloc((kinds + 1) * sizeof *grown);
        if (c->of_kind != NULL) {
            memcpy(grown, c->of_kind, (c->n_kinds + (size_t)1) * sizeof *grown);
        }
        free(c->of_kind);
        c->of_kind = grown;
    }
    c->n_kinds = (uint32_t)kinds;
    bool follows = c->revision != 0 && c->revision >= floor && c->revision <= revision;
    r = follows ? count_changes(txn, c, err) : CHASSIS_TOO_LARGE;
    r = r == CHASSIS_TOO_LARGE ? count_index(txn, c, err) : r;
    c->revision = r == 0 ? revision : 0;
    return r;
}

void bp_counts_fini(struct bp_counts *counts)
{
    free(counts->of_kind);
    *counts = (struct bp_counts){0};
}
