#include "catalyst/broker/dedupe.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/siphash.h"
#include "catalyst/broker/broker.h"

enum { RING_MIN = 4 };

/* A slot has part of the fingerprint, for searches and removals. The ring is far larger than a CPU
 * cache, so it is read only for a very likely match. */
struct slot {
    uint32_t position; /* in the ring + 1; 0 = free */
    uint32_t low;      /* low bits of the fingerprint */
};

struct dedupe {
    struct dedupe_pool *pool;
    struct dedupe_entry *ring; /* entry n is at index n & (cap - 1) */
    struct slot *index;        /* 2 * cap of them */
    uint64_t first, end;
    uint32_t cap;
    int64_t window_ns;
};

struct fingerprint cat_dedupe_fingerprint(const uint8_t key[16], struct chassis_view source,
                                          struct chassis_view id)
{
    const struct chassis_view texts[] = {source, id};
    uint64_t hash[2];
    chassis_siphash(key, texts, 2, hash);
    return (struct fingerprint){.low = hash[0], .high = hash[1]};
}

/* ---- the index: linear probing, deletion by moving back (Knuth 6.4, algorithm R) ---- */

static uint32_t index_mask(const struct dedupe *d)
{
    return d->cap * 2 - 1;
}

static uint32_t index_first_slot(const struct dedupe *d, uint32_t position)
{
    return (uint32_t)d->ring[position].fingerprint.low & index_mask(d);
}

static void index_put(struct dedupe *d, uint32_t position)
{
    uint32_t i = index_first_slot(d, position);
    while (d->index[i].position != 0) {
        i = (i + 1) & index_mask(d);
    }
    d->index[i] = (struct slot){position + 1, (uint32_t)d->ring[position].fingerprint.low};
}

static void index_remove(struct dedupe *d, uint32_t position)
{
    uint32_t mask = index_mask(d), i = index_first_slot(d, position);
    while (d->index[i].position != position + 1) {
        if (d->index[i].position == 0) {
            return; /* removed before */
        }
        i = (i + 1) & mask;
    }
    for (uint32_t j = (i + 1) & mask; d->index[j].position != 0; j = (j + 1) & mask) {
        if (((j - d->index[j].low) & mask) >= ((j - i) & mask)) {
            d->index[i] = d->index[j];
            i = j;
        }
    }
    d->index[i].position = 0;
}

/* ---- the ring ---- */

static void resize(struct dedupe *d, uint32_t cap)
{
    struct dedupe old = *d;
    d->cap = cap;
    d->ring = chassis_base_alloc(cap * sizeof *d->ring);
    d->index = chassis_base_zalloc((size_t)cap * 2 * sizeof *d->index);
    bool *indexed = chassis_base_zalloc(old.cap + 1); /* by the position that a slot holds */
    for (uint32_t i = 0; i < old.cap * 2; i++) {
        indexed[old.index[i].position] = true;
    }
    for (uint64_t n = d->first; n < d->end; n++) {
        uint32_t from = (uint32_t)n & (old.cap - 1), to = (uint32_t)n & (cap - 1);
        d->ring[to] = old.ring[from];
        if (indexed[from + 1]) {
            index_put(d, to);
        }
    }
    free(indexed);
    free(old.ring);
    free(old.index);
}

static void drop_first(struct dedupe *d)
{
    enum { AHEAD = 4 };
    uint32_t soon = (uint32_t)(d->first + AHEAD) & (d->cap - 1);
    __builtin_prefetch(&d->index[index_first_slot(d, soon)], 1); /* an entry that is dropped soon */
    index_remove(d, (uint32_t)d->first & (d->cap - 1));
    d->first++;
    d->pool->n--;
}

void cat_dedupe_expire(struct dedupe *d, int64_t now_ns)
{
    while (d->first != d->end && d->ring[d->first & (d->cap - 1)].time_ns < now_ns - d->window_ns) {
        drop_first(d);
    }
    uint64_t n = d->end - d->first;
    if (d->cap > RING_MIN && n * 8 < d->cap) {
        uint32_t cap = d->cap;
        while (cap > RING_MIN && n * 4 < cap) {
            cap /= 2;
        }
        resize(d, cap);
    }
}

struct dedupe *cat_dedupe_new(struct dedupe_pool *pool, uint64_t window_ms, uint64_t first)
{
    struct dedupe *d = chassis_base_zalloc(sizeof *d);
    d->pool = pool;
    d->first = d->end = first;
    cat_dedupe_set_window(d, window_ms);
    return d;
}

void cat_dedupe_free(struct dedupe *d)
{
    if (d != NULL) {
        d->pool->n -= d->end - d->first;
        free(d->ring);
        free(d->index);
        free(d);
    }
}

void cat_dedupe_move(struct dedupe *d, struct dedupe_pool *pool)
{
    d->pool->n -= d->end - d->first;
    d->pool = pool;
    d->pool->n += d->end - d->first;
}

void cat_dedupe_set_window(struct dedupe *d, uint64_t window_ms)
{
    if (d != NULL) {
        d->window_ns = (int64_t)(window_ms * 1000000);
    }
}

void cat_dedupe_prefetch(const struct dedupe *d, struct fingerprint fingerprint)
{
    if (d->cap != 0) {
        __builtin_prefetch(&d->index[(uint32_t)fingerprint.low & index_mask(d)], 1);
    }
}

bool cat_dedupe_find(struct dedupe *d, struct fingerprint fingerprint, int64_t now_ns,
                     uint64_t *ret_entry)
{
    cat_dedupe_expire(d, now_ns);
    if (d->cap == 0) {
        return false;
    }
    for (uint32_t i = (uint32_t)fingerprint.low & index_mask(d); d->index[i].position != 0;
         i = (i + 1) & index_mask(d)) {
        if (d->index[i].low != (uint32_t)fingerprint.low) {
            continue;
        }
        uint32_t position = d->index[i].position - 1;
        const struct dedupe_entry *e = &d->ring[position];
        if (e->fingerprint.low == fingerprint.low && e->fingerprint.high == fingerprint.high) {
            uint64_t behind = (position - (uint32_t)d->first) & (d->cap - 1);
            *ret_entry = d->first + behind;
            return true;
        }
    }
    return false;
}

uint64_t cat_dedupe_add(struct dedupe *d, struct fingerprint fingerprint, int64_t now_ns)
{
    unsigned roomy = now_ns < d->pool->roomy_until_ns && d->pool->roomy_until_ns != 0;
    bool full = (d->end - d->first) >> roomy >= CAT_DEDUPE_EVENTS_MAX ||
                d->pool->n >> roomy >= d->pool->max;
    if (full && d->end != d->first) {
        drop_first(d);
    }
    if (!roomy && d->end - d->first >= CAT_DEDUPE_EVENTS_MAX) { /* back to its size */
        drop_first(d);
        if (d->end - d->first < CAT_DEDUPE_EVENTS_MAX) {
            resize(d, CAT_DEDUPE_EVENTS_MAX);
        }
    }
    if (d->end - d->first == d->cap) {
        resize(d, d->cap != 0 ? d->cap * 2 : RING_MIN);
    }
    uint32_t position = (uint32_t)d->end & (d->cap - 1);
    d->ring[position] = (struct dedupe_entry){.fingerprint = fingerprint, .time_ns = now_ns};
    index_put(d, position);
    d->pool->n++;
    return d->end++;
}

void cat_dedupe_set_sequence(struct dedupe *d, uint64_t entry, uint64_t sequence)
{
    if (entry >= d->first && entry < d->end) {
        d->ring[entry & (d->cap - 1)].sequence = sequence;
    }
}

uint64_t cat_dedupe_sequence(const struct dedupe *d, uint64_t entry)
{
    return entry >= d->first && entry < d->end ? d->ring[entry & (d->cap - 1)].sequence : 0;
}

void cat_dedupe_renew(struct dedupe *d, uint64_t entry, int64_t now_ns)
{
    if (entry >= d->first && entry < d->end) {
        d->ring[entry & (d->cap - 1)].time_ns = now_ns;
    }
}

void cat_dedupe_remove(struct dedupe *d, uint64_t entry)
{
    if (entry >= d->first && entry < d->end) {
        index_remove(d, (uint32_t)entry & (d->cap - 1));
        d->ring[entry & (d->cap - 1)].sequence = 0;
        if (entry + 1 == d->end) {
            d->end--;
            d->pool->n--;
        }
    }
}

struct dedupe_entry cat_dedupe_entry(const struct dedupe *d, uint64_t entry)
{
    CHASSIS_ASSERT(entry >= d->first && entry < d->end);
    return d->ring[entry & (d->cap - 1)];
}

uint64_t cat_dedupe_end(const struct dedupe *d)
{
    return d->end;
}

uint32_t cat_dedupe_count(const struct dedupe *d)
{
    return (uint32_t)(d->end - d->first);
}
