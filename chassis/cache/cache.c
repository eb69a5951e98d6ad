/* The public functions, and loads that several gets share. */
#include "cache/cache.h"

#include <stdlib.h>
#include <sys/param.h>

#include <chassis/metrics.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/default_arena.h"
#include "base/prng.h"
#include "base/siphash.h"
#include "base/view.h"
#include "cache/lru.h"
#include "cache/plugin.h"
#include "cache/redis.h"
#include "os/fibers.h"
#include "os/os.h"
#include "proto/check.h"
#include "rpc/blocking.h"
#include "rpc/child.h"

enum { WAIT_MS_MAX = 60000 };
#define TTL_MS_MAX (100 * 365 * 86400000ULL) /* more is the same, and would overflow */
enum { AGAIN = 1 };                          /* beside 0 and the statuses: look the key up anew */

struct chassis_cache {
    char *name;
    struct chassis_executor *loop;
    bool open;
    uint8_t hash_key[16];      /* keys may come from strangers */
    struct cache_redis *redis; /* NULL = in memory */
    struct chassis_counter *hits, *misses, *shared, *evicted;
    struct chassis_gauge *bytes;

    pthread_mutex_t lock; /* guards what follows, and all loads */
    struct cache_lru lru;
    struct chassis_table loads;
};

struct load {
    struct chassis_table_link link;
    struct chassis_cache *cache;
    struct chassis_view key; /* the loader's; only used while `listed` */
    uint32_t type;
    pthread_t loader;
    bool listed; /* else its key has changed since it began, or it is done */
    bool done;
    uint64_t lease; /* of Redis; 0 = none yet, or none at all */
    unsigned users;
    pthread_cond_t changed;
    struct chassis_buf value;
    struct chassis_error error;
};

/* One chassis_cache_get. */
struct get {
    struct chassis_cache *cache;
    struct cache_key key;
    uint64_t ttl_ms;
    chassis_cache_load_fn load;
    void *data;
    struct chassis_buf *value;
    struct chassis_error *err;
};

/* ---- under the lock ---- */

static struct load *find_load(const struct chassis_cache *cache, struct cache_key key)
{
    struct load *l = chassis_table_chain(&cache->loads, key.hash);
    while (l != NULL && (l->link.hash != key.hash || !chassis_view_eq(l->key, key.bytes))) {
        l = l->link.next;
    }
    return l;
}

static void unlist(struct load *l)
{
    if (l != NULL && l->listed) {
        chassis_table_remove(&l->cache->loads, &l->link);
        l->listed = false;
    }
}

static void leave(struct load *l)
{
    if (--l->users == 0) {
        pthread_cond_destroy(&l->changed);
        chassis_buf_fini(&l->value);
        free(l);
    }
}

/* `value` NULL deletes. False if it does not fit. */
static bool set_in_memory(struct chassis_cache *cache, struct cache_key key,
                          const struct chassis_view *value, uint64_t ttl_ms)
{
    uint64_t expires_ns =
        ttl_ms != 0 ? chassis_os_monotonic_ns() + ttl_ms * CHASSIS_NS_PER_MS : UINT64_MAX;
    bool fits = value == NULL || cache_lru_set(&cache->lru, key, *value, expires_ns);
    if (value == NULL) {
        cache_lru_delete(&cache->lru, key);
    }
    chassis_gauge_set(cache->bytes, (int64_t)cache->lru.bytes);
    chassis_counter_add(cache->evicted, cache->lru.evicted);
    cache->lru.evicted = 0;
    return fits;
}

/* ---- loading ---- */

/* Asks Redis once more, since another load may have ended after this get's miss. */
static bool take_lease(const struct get *g, struct load *l)
{
    uint64_t lease = 0;
    enum cache_found found = cache_redis_lease(g->cache->redis, g->key, &l->value, &lease);
    pthread_mutex_lock(&g->cache->lock);
    l->lease = lease;
    pthread_mutex_unlock(&g->cache->lock);
    return found != CACHE_HIT; /* a misfit gives no lease, so it stays */
}

static int run_load(const struct get *g, struct load *l, bool ask_redis)
{
    struct chassis_cache *cache = g->cache;
    os_fiber_pin(); /* another fiber could wait for this load */
    bool missing = !ask_redis || take_lease(g, l);
    chassis_counter_add(missing ? cache->misses : cache->hits, 1);
    int rc = missing ? g->load(g->data, &l->value, &l->error) : 0;
    l->error.code = rc = rc > 0 ? CHASSIS_UNKNOWN : rc;
    struct chassis_view value = chassis_buf_view(&l->value);
    if (l->lease != 0) {
        bool store = rc == 0 && value.len <= CACHE_VALUE_MAX;
        cache_redis_release(cache->redis, g->key, l->lease, store ? &value : NULL, g->ttl_ms);
    }
    if (rc == 0) {
        chassis_buf_append_view(g->value, value);
    } else {
        chassis_error_set(g->err, rc, "%s", chassis_error_text(&l->error));
    }
    pthread_mutex_lock(&cache->lock);
    if (rc == 0 && l->listed && cache->redis == NULL) {
        set_in_memory(cache, g->key, &value, g->ttl_ms);
    }
    unlist(l);
    l->done = true;
    pthread_cond_broadcast(&l->changed);
    leave(l);
    pthread_mutex_unlock(&cache->lock);
    return rc;
}

/* ---- sharing the load of another get ---- */

struct waiter {
    struct rpc_child child;
    struct load *load;
    bool cancelled;
};

static void cancel_waiter(struct rpc_child *child)
{
    struct waiter *w = chassis_container_of(child, struct waiter, child);
    pthread_mutex_lock(&w->load->cache->lock);
    w->cancelled = true;
    pthread_cond_broadcast(&w->load->changed);
    pthread_mutex_unlock(&w->load->cache->lock);
}

/* The end of the loader's own call says nothing about this one. */
static int take_result(const struct get *g, const struct load *l)
{
    int rc = l->error.code;
    if (rc == CHASSIS_CANCELLED || rc == CHASSIS_DEADLINE_EXCEEDED) {
        return AGAIN;
    }
    chassis_counter_add(g->cache->shared, 1);
    if (rc != 0) {
        return chassis_error_set(g->err, rc, "%s", chassis_error_text(&l->error));
    }
    chassis_buf_append_view(g->value, chassis_buf_view(&l->value));
    return 0;
}

static int await_load(const struct get *g, struct load *l, uint64_t until_ns)
{
    struct chassis_cache *cache = g->cache;
    struct waiter w = {.load = l};
    struct chassis_call *call = chassis_current();
    if (call != NULL && !chassis_call_ended(call)) {
        uint64_t now = chassis_os_monotonic_ns(), left_ns = chassis_call_time_left_ns(call);
        until_ns = until_ns > now && left_ns < until_ns - now ? now + left_ns : until_ns;
        rpc_child_begin(&w.child, call, cancel_waiter);
    }
    pthread_mutex_lock(&cache->lock);
    while (!l->done && !w.cancelled &&
           chassis_os_cond_wait_until(&l->changed, &cache->lock, until_ns)) {
    }
    bool done = l->done;
    int rc = w.cancelled ? CHASSIS_CANCELLED : CHASSIS_DEADLINE_EXCEEDED;
    pthread_mutex_unlock(&cache->lock);
    rc = done ? take_result(g, l)
              : chassis_error_code(g->err, rc, "cache '%s': wait for the load of another call",
                                   cache->name);
    rpc_child_end(&w.child, rc != AGAIN ? rc : 0, chassis_view(NULL, 0));
    return rc;
}

/* Another process may have changed the key since the load began. Then its lease is gone. */
static int check_lease(const struct get *g, struct load *l, uint64_t lease)
{
    uint64_t now_held = lease;
    if (cache_redis_lease(g->cache->redis, g->key, g->value, &now_held) == CACHE_HIT) {
        chassis_counter_add(g->cache->hits, 1);
        return 0;
    }
    if (now_held == lease) {
        return CHASSIS_NOT_FOUND;
    }
    pthread_mutex_lock(&g->cache->lock);
    unlist(l);
    pthread_mutex_unlock(&g->cache->lock);
    return AGAIN;
}

static int share_load(const struct get *g, struct load *l, uint64_t lease, uint64_t until_ns)
{
    int rc = lease != 0 ? check_lease(g, l, lease) : CHASSIS_NOT_FOUND;
    if (rc == CHASSIS_NOT_FOUND) {
        rc = pthread_equal(l->loader, pthread_self())
                 ? chassis_error_set(g->err, CHASSIS_FAILED_PRECONDITION,
                                     "cache '%s': a load asks for its own key", g->cache->name)
                 : await_load(g, l, until_ns);
    }
    pthread_mutex_lock(&g->cache->lock);
    leave(l);
    pthread_mutex_unlock(&g->cache->lock);
    return rc;
}

/* ---- the public functions ---- */

static int try_get(const struct get *g, uint64_t until_ns)
{
    struct chassis_cache *cache = g->cache;
    enum cache_found found =
        cache->redis != NULL ? cache_redis_get(cache->redis, g->key, g->value) : CACHE_MISS;
    pthread_mutex_lock(&cache->lock);
    if (cache->redis == NULL) {
        found = cache_lru_get(&cache->lru, g->key, chassis_os_monotonic_ns(), g->value);
    }
    struct load *l = found != CACHE_HIT && g->load != NULL ? find_load(cache, g->key) : NULL;
    if (found == CACHE_MISFIT || (l != NULL && cache_types_differ(l->type, g->key.type))) {
        pthread_mutex_unlock(&cache->lock);
        return CACHE_OTHER_TYPE;
    }
    if (found == CACHE_HIT || g->load == NULL) {
        pthread_mutex_unlock(&cache->lock);
        chassis_counter_add(found == CACHE_HIT ? cache->hits : cache->misses, 1);
        return found == CACHE_HIT ? 0
                                  : chassis_error_set(g->err, CHASSIS_NOT_FOUND,
                                                      "cache '%s' has no such key", cache->name);
    }
    if (l != NULL) {
        uint64_t lease = found != CACHE_FAILED ? l->lease : 0;
        l->users++;
        pthread_mutex_unlock(&cache->lock);
        return share_load(g, l, lease, until_ns);
    }
    l = chassis_base_zalloc(sizeof *l);
    l->cache = cache;
    l->key = g->key.bytes;
    l->type = g->key.type;
    l->loader = pthread_self();
    l->listed = true;
    l->users = 1;
    pthread_cond_init(&l->changed, NULL);
    chassis_table_add(&cache->loads, &l->link, g->key.hash);
    pthread_mutex_unlock(&cache->lock);
    return run_load(g, l, cache->redis != NULL && found != CACHE_FAILED);
}

static int check_use(const struct chassis_cache *cache, size_t key_len, bool loads,
                     struct chassis_error *err)
{
    if (cache == NULL || !cache->open) {
        return chassis_error_set(err,
                                 cache == NULL ? CHASSIS_INTERNAL : CHASSIS_FAILED_PRECONDITION,
                                 "the cache is not open: add it with chassis_cache before "
                                 "chassis_run, and use it from the runners on");
    }
    if (key_len > CHASSIS_CACHE_KEY_MAX) {
        return chassis_error_set(err, CHASSIS_TOO_LARGE,
                                 "cache '%s': a key of %zu bytes, at most %d", cache->name, key_len,
                                 CHASSIS_CACHE_KEY_MAX);
    }
    return loads || cache->redis != NULL
               ? chassis_check_may_block(cache->loop, "a function of the cache", err)
               : 0;
}

static struct cache_key key_of(const struct chassis_cache *cache, struct chassis_view bytes)
{
    uint64_t hash[2];
    chassis_siphash(cache->hash_key, &bytes, 1, hash);
    return (struct cache_key){.bytes = bytes, .hash = (uint32_t)hash[0]};
}

int cache_get_typed(struct chassis_cache *cache, struct chassis_view key, uint32_t type,
                    uint64_t ttl_ms, chassis_cache_load_fn load, void *data,
                    struct chassis_buf *ret_value, struct chassis_error *err)
{
    int rc = check_use(cache, key.len, load != NULL, err);
    if (rc != 0) {
        return rc;
    }
    struct get g = {cache, key_of(cache, key), MIN(ttl_ms, TTL_MS_MAX), load, data, ret_value, err};
    g.key.type = type;
    uint64_t until_ns = chassis_os_monotonic_ns() + WAIT_MS_MAX * CHASSIS_NS_PER_MS;
    do {
        rc = try_get(&g, until_ns);
    } while (rc == AGAIN);
    return rc;
}

TAKES_DEAD_STACK int chassis_cache_get(struct chassis_cache *cache, struct chassis_view key,
                                       uint64_t ttl_ms, chassis_cache_load_fn load, void *data,
                                       struct chassis_buf *ret_value, struct chassis_error *err)
{
    CHASSIS_TRY(message_check_pointer(key.data, DEAD_STACK(), __func__, err));
    return cache_get_typed(cache, key, 0, ttl_ms, load, data, ret_value, err);
}

/* `value` NULL deletes. */
static int change(struct chassis_cache *cache, struct chassis_view bytes,
                  const struct chassis_view *value, uint64_t ttl_ms, struct chassis_error *err)
{
    int rc = check_use(cache, bytes.len, false, err);
    if (rc != 0) {
        return rc;
    }
    struct cache_key key = key_of(cache, bytes);
    bool fits = value == NULL || value->len <= CACHE_VALUE_MAX;
    pthread_mutex_lock(&cache->lock);
    unlist(find_load(cache, key));
    if (cache->redis == NULL) {
        fits = set_in_memory(cache, key, value, ttl_ms);
    }
    pthread_mutex_unlock(&cache->lock);
    if (cache->redis != NULL) {
        rc = cache_redis_set(cache->redis, bytes, fits ? value : NULL, ttl_ms, err);
    }
    if (rc == 0 && value != NULL && !fits) {
        rc = chassis_error_set(
            err, CHASSIS_TOO_LARGE, "cache '%s': a value of %zu bytes does not fit into %zu",
            cache->name, value->len,
            cache->redis != NULL ? (size_t)CACHE_VALUE_MAX : cache->lru.bytes_max);
    }
    return rc;
}

TAKES_DEAD_STACK int chassis_cache_set(struct chassis_cache *cache, struct chassis_view key,
                                       struct chassis_view value, uint64_t ttl_ms,
                                       struct chassis_error *err)
{
    CHASSIS_TRY(message_check_pointer(key.data, DEAD_STACK(), __func__, err));
    CHASSIS_TRY(message_check_bytes(value, DEAD_STACK(), __func__, err));
    return change(cache, key, &value, MIN(ttl_ms, TTL_MS_MAX), err);
}

TAKES_DEAD_STACK int chassis_cache_delete(struct chassis_cache *cache, struct chassis_view key,
                                          struct chassis_error *err)
{
    CHASSIS_TRY(message_check_pointer(key.data, DEAD_STACK(), __func__, err));
    return change(cache, key, NULL, 0, err);
}

static int check_command(const struct chassis_view *words, size_t n, struct chassis_error *err)
{
    static const char *const stateful[] = {"AUTH",       "CLIENT",     "HELLO", "MONITOR", "MULTI",
                                           "PSUBSCRIBE", "PSYNC",      "QUIT",  "RESET",   "SELECT",
                                           "SUBSCRIBE",  "SSUBSCRIBE", "SYNC",  "WATCH"};
    size_t bytes = 0;
    for (size_t i = 0; i < n && bytes <= CACHE_REPLY_MAX; i++) {
        bytes += MIN(words[i].len, (size_t)CACHE_REPLY_MAX) + 16;
    }
    if (n == 0 || bytes > CACHE_REPLY_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "a command needs a word, and has at most 64 MiB");
    }
    for (size_t i = 0; i < ARRAY_LEN(stateful); i++) {
        if (chassis_view_is_nocase(words[0], stateful[i])) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "%s would change a connection that all calls share; for a "
                                     "transaction use EVAL",
                                     stateful[i]);
        }
    }
    return 0;
}

TAKES_DEAD_STACK int chassis_cache_command(struct chassis_cache *cache,
                                           const struct chassis_view *words, size_t n_words,
                                           struct chassis_arena *arena,
                                           struct chassis_cache_reply *ret_reply,
                                           struct chassis_error *err)
{
    for (size_t i = 0; i < n_words; i++) {
        CHASSIS_TRY(message_check_pointer(&words[i], DEAD_STACK(), __func__, err));
        CHASSIS_TRY(message_check_bytes(words[i], DEAD_STACK(), __func__, err));
    }
    int rc = check_use(cache, 0, false, err);
    rc = rc == 0 ? check_command(words, n_words, err) : rc;
    if (rc != 0) {
        return rc;
    }
    if (cache->redis == NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "commands need Redis: set caches.%s.url", cache->name);
    }
    struct chassis_arena own = {0};
    struct chassis_cache_reply ignored;
    if (ret_reply == NULL) {
        chassis_arena_init(&own, NULL, 0, 0);
        arena = &own;
        ret_reply = &ignored;
    } else if (arena_use_default(&arena, NULL) != 0) {
        arena = &own; /* it has no room, which is enough for an integer */
    }
    rc = cache_redis_command(cache->redis, words, n_words, arena, ret_reply, err);
    chassis_arena_fini(&own);
    rpc_call_child_failed(chassis_current(), rc, chassis_view(NULL, 0));
    return rc;
}

/* ---- opening ---- */

struct chassis_cache *cache_new(const char *name)
{
    struct chassis_cache *cache = chassis_base_zalloc(sizeof *cache);
    cache->name = chassis_base_strdup(name);
    pthread_mutex_init(&cache->lock, NULL);
    return cache;
}

static struct chassis_counter *result_counter(const char *name, const char *result)
{
    const struct chassis_label labels[] = {{"name", name}, {"result", result}};
    return chassis_counter("chassis_cache_total",
                           "Gets: hit, miss, or shared with the load of another get.", labels, 2);
}

int cache_open(struct chassis_cache *cache, const struct cache_options *options,
               struct chassis_error *err)
{
    cache->loop = options->loop;
    const struct chassis_label label = {"name", cache->name};
    if (strcmp(options->url, "memory:") != 0) {
        int rc = cache_redis_open(cache->name, options, &cache->redis, err);
        if (rc != 0) {
            return rc;
        }
    } else {
        cache->bytes = chassis_gauge("chassis_cache_bytes", "Memory of the values.", &label, 1);
        cache->evicted = chassis_counter("chassis_cache_evicted_total",
                                         "Values that made room for newer ones.", &label, 1);
    }
    chassis_base_random_bytes(cache->hash_key, sizeof cache->hash_key);
    cache_lru_init(&cache->lru, options->bytes_max);
    cache->hits = result_counter(cache->name, "hit");
    cache->misses = result_counter(cache->name, "miss");
    cache->shared = result_counter(cache->name, "shared");
    cache->open = true;
    return 0;
}

void cache_probe(struct chassis_cache *cache)
{
    if (cache->redis != NULL) {
        cache_redis_probe(cache->redis);
    }
}

void cache_problem(struct chassis_cache *cache, struct chassis_buf *ret_why)
{
    if (cache->redis != NULL) {
        cache_redis_problem(cache->redis, ret_why);
    }
}

void cache_flush(struct chassis_cache *cache)
{
    if (cache->redis != NULL) {
        cache_redis_flush(cache->redis);
    }
}

void cache_free(struct chassis_cache *cache)
{
    cache_redis_close(cache->redis);
    cache_lru_fini(&cache->lru);
    chassis_table_fini(&cache->loads, NULL);
    pthread_mutex_destroy(&cache->lock);
    free(cache->name);
    free(cache);
}
