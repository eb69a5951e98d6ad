/* Recently stored events: a ring of fingerprints, oldest first, and an index over them.
 *
 * A fingerprint is the 128-bit SipHash-2-4 (Aumasson and Bernstein 2012) of source and id. The key
 * is secret: with a collision, an attacker could get another producer's event dropped as a
 * duplicate.
 *
 * Invariants: at most CAT_DEDUPE_EVENTS_MAX entries, but see the pool; none older than the window. Memory grows and
 * shrinks with the number of entries.
 * Threads: one owner. */
#ifndef CAT_BROKER_DEDUPE_H
#define CAT_BROKER_DEDUPE_H

#include <stdbool.h>
#include <stdint.h>

#include <chassis/buf.h>

struct fingerprint {
    uint64_t low, high;
};
struct fingerprint cat_dedupe_fingerprint(const uint8_t key[16], struct chassis_view source,
                                          struct chassis_view id);

/* Limits the entries of all streams together, about 40 bytes each. When the pool is full, a stream
 * that adds an entry drops its oldest. */
struct dedupe_pool {
    uint64_t n, max;
    /* Until then rings and pool may grow to twice their size. After a change of leader, the first
     * producer that returns must not push out the fingerprints that a slower one needs. */
    int64_t roomy_until_ns;
};
struct dedupe;

/* Entries are numbered from `first`, which lies beyond the entries of a replaced table. */
struct dedupe *cat_dedupe_new(struct dedupe_pool *pool, uint64_t window_ms, uint64_t first);
void cat_dedupe_free(struct dedupe *dedupe);
/* Counts the entries in another pool from now on. */
void cat_dedupe_move(struct dedupe *dedupe, struct dedupe_pool *pool);
/* Drops what has left the window. A search does so too. */
void cat_dedupe_expire(struct dedupe *dedupe, int64_t now_ns);
/* NULL is fine. */
void cat_dedupe_set_window(struct dedupe *dedupe, uint64_t window_ms);
/* Prefetches the index slot of a fingerprint that will be looked up soon. */
void cat_dedupe_prefetch(const struct dedupe *dedupe, struct fingerprint fingerprint);
/* True if the fingerprint is present. *ret_entry is then its entry number. */
bool cat_dedupe_find(struct dedupe *dedupe, struct fingerprint fingerprint, int64_t now_ns,
                     uint64_t *ret_entry);
/* Adds an entry and returns its number; numbers rise. Its sequence starts as 0 = not stored yet. */
uint64_t cat_dedupe_add(struct dedupe *dedupe, struct fingerprint fingerprint, int64_t now_ns);
/* The entry may have been dropped meanwhile. */
void cat_dedupe_set_sequence(struct dedupe *dedupe, uint64_t entry, uint64_t sequence);
uint64_t cat_dedupe_sequence(const struct dedupe *dedupe, uint64_t entry);
/* Lets the entry's window begin anew. */
void cat_dedupe_renew(struct dedupe *dedupe, uint64_t entry, int64_t now_ns);
/* Removes the entry of an event that could not be stored. */
void cat_dedupe_remove(struct dedupe *dedupe, uint64_t entry);
struct dedupe_entry {
    struct fingerprint fingerprint;
    uint64_t sequence; /* 0 = not stored */
    int64_t time_ns;
};
/* One of the `count` entries before `end`. */
struct dedupe_entry cat_dedupe_entry(const struct dedupe *dedupe, uint64_t entry);
uint64_t cat_dedupe_end(const struct dedupe *dedupe); /* the number of the next entry */
uint32_t cat_dedupe_count(const struct dedupe *dedupe);

#endif
