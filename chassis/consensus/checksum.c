#include "consensus/checksum.h"

#include "base/bytes.h"
#include "base/hash.h"
#include "consensus/store_state.h"

enum { SUM_FORMAT = 1, SUM_LEN = 4 + 1 + 8 + 8 + 4 };

static struct chassis_view sum_key(void)
{
    return chassis_view_str("sum");
}

/* Under the lock; leader->index is among the recent ones. */
static void check(struct chassis_consensus *n, const struct sum_at *leader)
{
    struct sum *s = &n->sum;
    struct chassis_error err = {0};
    if (!s->known || s->now.base != leader->base) {
        if (leader->index == s->now.index) {
            s->now = *leader;
            s->first = leader->index;
            s->recent[leader->index % SUM_RECENT] = leader->value;
            s->known = true;
        }
    } else if (s->recent[leader->index % SUM_RECENT] != leader->value) {
        chassis_error_set(
            &err, CHASSIS_CORRUPT,
            "up to log index %llu this node applied other entries than the leader; see "
            "\"nodes that differ\" in docs/guide/recovery.md",
            (unsigned long long)leader->index);
        store_state_fatal_history(n, &err);
    }
}

void sum_add(struct chassis_consensus *n, const struct apply_batch *batch)
{
    struct sum *s = &n->sum;
    pthread_mutex_lock(&s->lock);
    for (unsigned i = 0; i < batch->n; i++) {
        const struct apply_entry *e = &batch->entries[i];
        uint8_t head[17] = {(uint8_t)e->type};
        chassis_put_le64(head + 1, e->entry.index);
        chassis_put_le64(head + 9, e->entry.term);
        uint32_t value = chassis_crc32c(s->now.value, head, sizeof head);
        s->now.value = chassis_crc32c(value, batch->payloads.data + e->offset, e->len);
        s->now.index = e->entry.index;
        s->recent[s->now.index % SUM_RECENT] = s->now.value;
        if (s->now.index - s->first >= SUM_RECENT) {
            s->first = s->now.index - SUM_RECENT + 1;
        }
        if (s->now.index == s->leader.index) {
            check(n, &s->leader);
        }
    }
    pthread_mutex_unlock(&s->lock);
}

int sum_store(struct chassis_consensus *n, struct chassis_txn *txn)
{
    uint8_t v[SUM_LEN];
    pthread_mutex_lock(&n->sum.lock);
    struct sum_at now = n->sum.now;
    bool known = n->sum.known;
    pthread_mutex_unlock(&n->sum.lock);
    v[4] = SUM_FORMAT;
    chassis_put_le64(v + 5, now.base);
    chassis_put_le64(v + 13, now.index);
    chassis_put_le32(v + 21, now.value);
    chassis_put_le32(v, chassis_crc32c(0, v + 4, sizeof v - 4));
    return known ? chassis_txn_put(txn, n->own_table, sum_key(), chassis_view(v, sizeof v)) : 0;
}

void sum_restore(struct chassis_consensus *n, struct chassis_txn *txn, uint64_t applied)
{
    struct chassis_view v;
    struct sum *s = &n->sum;
    bool found = chassis_txn_get(txn, n->own_table, sum_key(), &v) == 0 && v.len == SUM_LEN &&
                 v.data[4] == SUM_FORMAT && chassis_get_le64(v.data + 13) == applied &&
                 chassis_crc32c(0, v.data + 4, v.len - 4) == chassis_get_le32(v.data);
    pthread_mutex_lock(&s->lock);
    s->now = (struct sum_at){.index = applied};
    if (found) {
        s->now.base = chassis_get_le64(v.data + 5);
        s->now.value = chassis_get_le32(v.data + 21);
    }
    s->known = found || applied == 0;
    s->first = applied;
    s->recent[applied % SUM_RECENT] = s->now.value;
    pthread_mutex_unlock(&s->lock);
}

struct sum_at sum_of_leader(struct chassis_consensus *n)
{
    struct sum *s = &n->sum;
    pthread_mutex_lock(&s->lock);
    if (!s->known) {
        s->known = true;
        s->now.base = n->identity.starts[n->identity.n_starts - 1];
    }
    struct sum_at now = s->now;
    pthread_mutex_unlock(&s->lock);
    return now;
}

void sum_compare(struct chassis_consensus *n, const struct sum_at *leader)
{
    struct sum *s = &n->sum;
    pthread_mutex_lock(&s->lock);
    if (leader->index > s->now.index) {
        s->leader = *leader;
    } else if (leader->index >= s->first) {
        check(n, leader);
    }
    pthread_mutex_unlock(&s->lock);
}
