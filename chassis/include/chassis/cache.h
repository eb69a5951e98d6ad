/* Caches: in the memory of the process, or in Redis. See docs/guide/cache.md.
 *
 *     prices = chassis_cache(c, "prices");                      // caches.prices.url
 *
 *     CHASSIS_TRY(shop_Price_cached(prices, sku, 60000, load_price, price, err));
 *
 * That function is generated for each message (<chassis/short_names.h>). Those below take bytes.
 *
 * Invariants: a load that began before a set or delete of its key is not stored, and no later get
 * shares it. With Redis this holds across processes. A Redis that fails makes a get load its value.
 * Threads: the functions block, so call them on workers. On the loop they fail at once, unless the
 * cache is in memory and there is no `load`.
 * Ownership: keys and values are copied.
 */
#ifndef CHASSIS_CACHE_H
#define CHASSIS_CACHE_H

#include <stddef.h>
#include <stdint.h>

#include <chassis/arena.h>
#include <chassis/buf.h>
#include <chassis/cxx.h>
#include <chassis/error.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis;
struct chassis_cache;

enum { CHASSIS_CACHE_KEY_MAX = 4096 }; /* bytes; a longer key is CHASSIS_TOO_LARGE */

/* Before chassis_run this adds the cache and its keys caches.NAME.*. It is opened before the runners
 * start. Later calls return the same cache, or NULL if there is none of this name. `name` has
 * lower-case letters, digits and '_'. */
struct chassis_cache *chassis_cache(struct chassis *c, const char *name);

/* Appends the value to `ret_value`, which is empty. Runs on the thread of the get. */
typedef int (*chassis_cache_load_fn)(void *data, struct chassis_buf *ret_value,
                                     struct chassis_error *err) CHASSIS_NOEXCEPT;
/* Appends the key's value to `ret_value`. If there is none, `load` makes it, and it is stored for
 * `ttl_ms` (0 = until room is needed). Simultaneous gets of one key in this process share one load,
 * and its failure, which is not stored. They wait for it within the deadline of their call, and at
 * most a minute. With `load` NULL a missing value is CHASSIS_NOT_FOUND. */
int chassis_cache_get(struct chassis_cache *cache, struct chassis_view key, uint64_t ttl_ms,
                      chassis_cache_load_fn load, void *data, struct chassis_buf *ret_value,
                      struct chassis_error *err);
/* CHASSIS_TOO_LARGE: the value does not fit, and the old one is deleted. CHASSIS_UNAVAILABLE: Redis
 * fails, and this process deletes the key as soon as it works again. */
int chassis_cache_set(struct chassis_cache *cache, struct chassis_view key,
                      struct chassis_view value, uint64_t ttl_ms, struct chassis_error *err);
/* 0 also if there was no value. CHASSIS_UNAVAILABLE as above. */
int chassis_cache_delete(struct chassis_cache *cache, struct chassis_view key,
                         struct chassis_error *err);

enum chassis_cache_reply_type {
    CHASSIS_CACHE_NIL,
    CHASSIS_CACHE_INTEGER,
    CHASSIS_CACHE_STRING, /* also a status such as "OK" */
    CHASSIS_CACHE_ARRAY,
    CHASSIS_CACHE_ERROR, /* only inside an array */
};
struct chassis_cache_reply {
    enum chassis_cache_reply_type type;
    int64_t integer;
    struct chassis_view string; /* of STRING and ERROR; a NUL follows */
    const struct chassis_cache_reply *items;
    size_t n_items;
};
/* Any command of Redis, as its words: "INCR", "visits". Keys get no prefix here. The reply lives in
 * `arena`. It is never sent twice.
 *   FAILED_PRECONDITION  Redis answers with an error, or the cache is in memory
 *   INVALID_ARGUMENT     it would change the shared connection: MULTI, SELECT, SUBSCRIBE …
 *   UNAVAILABLE          it was not sent
 *   OUTCOME_UNKNOWN      no answer came within caches.NAME.timeout or the deadline of the call */
int chassis_cache_command(struct chassis_cache *cache, const struct chassis_view *words,
                          size_t n_words, struct chassis_arena *arena,
                          struct chassis_cache_reply *ret_reply, struct chassis_error *err);

/* For the generated …_cached: `invoke` calls `load` with its true type. */
typedef int (*chassis_cache_invoke_)(void (*load)(void), const char *key, void *message,
                                     struct chassis_error *err) CHASSIS_NOEXCEPT;
int chassis_cache_get_message_(struct chassis_cache *cache, const char *key, uint64_t ttl_ms,
                               chassis_cache_invoke_ invoke, void (*load)(void),
                               const void *descriptor, void *message, struct chassis_error *err);

#ifdef __cplusplus
}
#endif

#endif
