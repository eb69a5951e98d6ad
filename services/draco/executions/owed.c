#include "draco/executions/owed.h"

#include "base/bytes.h"

enum { TIME_LEN = 8 };

static struct chassis_view index_key(struct replica_key *key, const uint8_t *rest, size_t len)
{
    key->len = 0;
    replica_key_append(key, &(uint8_t){DRACO_TIME_HOOK}, 1);
    replica_key_append(key, rest, len);
    return replica_key_view(key);
}

void draco_owed_add(struct draco_edit *x, struct chassis_view row, const struct draco_hook *hook)
{
    struct replica_key key;
    replica_change_put(x->change, &draco_hooks, row, hook);
    if (x->change->version >= DRACO_VERSION_5) {
        replica_change_put(x->change, &draco_times,
                           index_key(&key, row.data + TIME_LEN, row.len - TIME_LEN),
                           &(struct replica_counter){0});
        x->totals.hooks_indexed++;
    }
}

void draco_owed_remove(struct draco_edit *x, struct chassis_view row)
{
    struct replica_key key;
    replica_change_del(x->change, &draco_hooks, row);
    if (x->change->version >= DRACO_VERSION_5) {
        x->totals.hooks_indexed -= replica_change_del(
            x->change, &draco_times, index_key(&key, row.data + TIME_LEN, row.len - TIME_LEN));
    }
}

void draco_owed_correct(struct draco_edit *x)
{
    uint64_t now_ms = x->totals.time_ms;
    struct replica_key from, row, key;
    draco_timer_key(&from, now_ms + draco_pause_ms(UINT8_MAX) + 1, chassis_view_str(""));
    while (replica_change_seek(x->change, &draco_hooks, replica_key_view(&from), &row)) {
        struct chassis_view rest = chassis_view(row.data + TIME_LEN, row.len - TIME_LEN);
        struct draco_hook hook;
        replica_change_get(x->change, &draco_hooks, replica_key_view(&row), true, &hook);
        hook.until_ms -= chassis_get_be64(row.data) - now_ms;
        draco_owed_remove(x, replica_key_view(&row));
        draco_owed_add(x, draco_timer_key(&key, now_ms, rest), &hook);
    }
}

static bool search_all(struct draco_edit *x)
{
    struct chassis_error err;
    bool owed = false;
    struct replica_scan s = replica_scan_begin(x->change->txn, &draco_hooks, chassis_view(NULL, 0));
    for (; s.more && !owed; replica_scan_next(&s)) {
        owed = memcmp(s.key.data + TIME_LEN, x->id.key, DRACO_KEY_LEN) == 0;
    }
    if (replica_scan_end(&s, 0, &err) != 0) {
        replica_change_damaged("%s", err.text);
    }
    return owed;
}

/* A row of an earlier version is written again after its next call, within 5 minutes. */
bool draco_owed_any(struct draco_edit *x)
{
    struct replica_key prefix, found;
    if (x->totals.hooks_indexed != chassis_txn_count(x->change->txn, draco_hooks.number)) {
        return search_all(x);
    }
    index_key(&prefix, x->id.key, DRACO_KEY_LEN);
    return replica_change_seek(x->change, &draco_times, replica_key_view(&prefix), &found) &&
           chassis_view_starts_with(replica_key_view(&found), replica_key_view(&prefix));
}
