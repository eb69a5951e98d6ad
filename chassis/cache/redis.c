#include "cache/redis.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include <chassis/log.h>
#include <chassis/metrics.h>
#include <chassis/trace.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/bytes.h"
#include "base/prng.h"
#include "base/view.h"
#include "cache/connection.h"
#include "cache/redis_keys.h"
#include "os/os.h"
#include "os/plugins.h"

#define WORD(text) chassis_view_str(text)

enum {
    PAUSE_MS = 1000,
    LOG_EVERY_MS = 10000,
    WAIT_MS_LEAST = 20, /* for a read, however near the deadline of its call is */
    OWED_BYTES_MAX = 1 << 20,
    OWED_AT_ONCE = 512,
};
#define LEASE_MS "300000"

struct cache_redis {
    const char *name;
    struct cache_options options;
    struct cache_server server;
    char address[HOST_PORT_SIZE];
    struct chassis_arena arena;
    struct chassis_logger *log;
    struct chassis_counter *errors, *forgotten;
    atomic_uint_fast64_t next_lease;

    pthread_mutex_t lock; /* guards what follows */
    struct cache_connection *idle;
    uint64_t paused_until_ns; /* 0 = it works */
    uint64_t silent_since_ns; /* a command gave up, and none was answered since; else 0 */
    char problem[CHASSIS_ERROR_TEXT_MAX];
    uint64_t problem_ns, logged_ns;
    struct chassis_buf owed; /* blocks: keys whose deletion failed */
    uint64_t paid;           /* bytes that have left `owed` */
};

/* A command and its reply. */
struct request {
    const struct chassis_view *words;
    size_t n;
    uint64_t wait_ns;
    struct chassis_arena *arena;
    struct chassis_cache_reply reply;
    bool sent;
};

/* ---- problems ---- */

static void note_problem(struct cache_redis *r, const char *text, bool pause)
{
    uint64_t now = chassis_os_monotonic_ns();
    pthread_mutex_lock(&r->lock);
    bool log = r->logged_ns == 0 || now - r->logged_ns > LOG_EVERY_MS * CHASSIS_NS_PER_MS ||
               (pause && r->paused_until_ns == 0);
    r->logged_ns = log ? now : r->logged_ns;
    r->problem_ns = now;
    snprintf(r->problem, sizeof r->problem, "%s", text);
    if (pause) {
        r->paused_until_ns = now + r->options.pause_ms * CHASSIS_NS_PER_MS;
    }
    pthread_mutex_unlock(&r->lock);
    if (log) {
        chassis_log_warn(r->log, "Redis fails: values are loaded instead",
                         chassis_f_str("cache", r->name), chassis_f_str("address", r->address),
                         chassis_f_str("error", text));
    }
}

/* A command that gave up early, for the deadline of its call, proves nothing. Together they do, once
 * Redis has answered none for the whole timeout. */
static bool is_silent(struct cache_redis *r, uint64_t began_ns)
{
    pthread_mutex_lock(&r->lock);
    r->silent_since_ns = r->silent_since_ns != 0 ? MIN(r->silent_since_ns, began_ns) : began_ns;
    bool silent = r->paused_until_ns != 0 || chassis_os_monotonic_ns() - r->silent_since_ns >=
                                                 r->options.timeout_ms * CHASSIS_NS_PER_MS;
    pthread_mutex_unlock(&r->lock);
    return silent;
}

void cache_redis_problem(struct cache_redis *r, struct chassis_buf *ret_why)
{
    uint64_t now = chassis_os_monotonic_ns();
    pthread_mutex_lock(&r->lock);
    if (r->paused_until_ns != 0 ||
        (r->problem[0] != '\0' && now - r->problem_ns < LOG_EVERY_MS * CHASSIS_NS_PER_MS)) {
        chassis_buf_printf(ret_why, "%scache '%s': Redis fails: %s", ret_why->len != 0 ? "; " : "",
                           r->name, r->problem);
    }
    pthread_mutex_unlock(&r->lock);
}

/* ---- connections ---- */

/* During a pause it fails. The first one after it prolongs the pause for the others. */
static int pass_pause(struct cache_redis *r, uint64_t until_ns, struct chassis_error *err)
{
    int rc = 0;
    pthread_mutex_lock(&r->lock);
    if (r->paused_until_ns != 0 && chassis_os_monotonic_ns() < r->paused_until_ns) {
        rc = chassis_error_set(err, CHASSIS_UNAVAILABLE, "%s", r->problem);
    } else if (r->paused_until_ns != 0) {
        r->paused_until_ns = until_ns;
    }
    pthread_mutex_unlock(&r->lock);
    return rc;
}

static int connect_anew(struct cache_redis *r, uint64_t until_ns, struct cache_connection **ret_c,
                        struct chassis_error *err)
{
    const struct cache_options *o = &r->options;
    struct chassis_buf password = {0};
    int rc = 0;
    if (o->read_password != NULL) {
        rc = o->read_password(o->data, &password, err);
    } else if (o->password != NULL || r->server.url.password != NULL) {
        chassis_buf_append_str(&password,
                               o->password != NULL ? o->password : r->server.url.password);
    }
    rc = rc == 0
             ? cache_connection_open(&r->server, chassis_buf_view(&password), until_ns, ret_c, err)
             : rc;
    if (password.len != 0) {
        explicit_bzero(password.data, password.len);
    }
    chassis_buf_fini(&password);
    return rc;
}

/* There are never more connections than threads that use the cache at once. */
static int take_connection(struct cache_redis *r, uint64_t until_ns,
                           struct cache_connection **ret_c, struct chassis_error *err)
{
    for (;;) {
        pthread_mutex_lock(&r->lock);
        struct cache_connection *c = r->idle;
        r->idle = c != NULL ? c->next : NULL;
        pthread_mutex_unlock(&r->lock);
        if (c == NULL) {
            return connect_anew(r, until_ns, ret_c, err);
        }
        if (cache_connection_is_usable(c)) {
            *ret_c = c;
            return 0;
        }
        cache_connection_close(c);
    }
}

static void return_connection(struct cache_redis *r, struct cache_connection *c)
{
    pthread_mutex_lock(&r->lock);
    c->next = r->idle;
    r->idle = c;
    r->silent_since_ns = 0;
    bool recovered = r->paused_until_ns != 0;
    if (recovered) {
        r->paused_until_ns = 0;
        r->problem[0] = '\0';
    }
    pthread_mutex_unlock(&r->lock);
    if (recovered) {
        chassis_log_info(r->log, "Redis works again", chassis_f_str("cache", r->name));
    }
}

/* Where one connection is silent, the others usually are. Each would cost a timeout. */
static void close_idle(struct cache_redis *r)
{
    pthread_mutex_lock(&r->lock);
    struct cache_connection *c = r->idle;
    r->idle = NULL;
    pthread_mutex_unlock(&r->lock);
    while (c != NULL) {
        struct cache_connection *next = c->next;
        cache_connection_close(c);
        c = next;
    }
}

/* ---- deletions that failed ---- */

static void owe_deletion(struct cache_redis *r, struct chassis_view key)
{
    pthread_mutex_lock(&r->lock);
    bool room = r->owed.len < OWED_BYTES_MAX;
    if (room) {
        chassis_buf_append_block(&r->owed, key);
    }
    bool last = room && r->owed.len >= OWED_BYTES_MAX;
    pthread_mutex_unlock(&r->lock);
    chassis_counter_add(r->forgotten, room ? 0 : 1);
    if (last) {
        chassis_log_error(r->log,
                          "too many deletions wait for Redis: further values may be stale until "
                          "they expire",
                          chassis_f_str("cache", r->name));
    }
}

/* A DEL of the oldest owed keys. Returns the value of `paid` behind them, or 0 if none is owed. */
static uint64_t owed_command(struct cache_redis *r, struct request *q)
{
    uint64_t paid = 0;
    pthread_mutex_lock(&r->lock);
    if (r->owed.len != 0) {
        struct chassis_view *words =
            chassis_arena_alloc(q->arena, (2 * OWED_AT_ONCE + 1) * sizeof *words);
        struct chassis_reader reader = chassis_reader(chassis_buf_view(&r->owed));
        words[0] = WORD("DEL");
        for (q->n = 1; q->n < 2 * OWED_AT_ONCE && chassis_reader_left(&reader) != 0; q->n += 2) {
            cache_name_keys(r->name, chassis_read_block(&reader), q->arena, words + q->n);
        }
        q->words = words;
        paid = r->paid + r->owed.len - chassis_reader_left(&reader);
    }
    pthread_mutex_unlock(&r->lock);
    return paid;
}

static int pay_owed(struct cache_redis *r, struct cache_connection *c, uint64_t until_ns,
                    struct chassis_error *err)
{
    struct chassis_arena arena;
    struct request q = {.arena = &arena};
    int rc = 0;
    chassis_arena_init(&arena, NULL, 0, 0);
    for (uint64_t paid; rc == 0 && (paid = owed_command(r, &q)) != 0;) {
        rc = cache_connection_ask(c, q.words, q.n, until_ns, &arena, &q.reply, err);
        if (rc == 0 && q.reply.type == CHASSIS_CACHE_ERROR) {
            rc = chassis_error_set(err, CHASSIS_UNAVAILABLE, "%s", q.reply.string.data);
        }
        pthread_mutex_lock(&r->lock);
        if (rc == 0 && paid > r->paid) { /* else another thread was quicker */
            chassis_buf_consume(&r->owed, (size_t)(paid - r->paid));
            r->paid = paid;
        }
        pthread_mutex_unlock(&r->lock);
    }
    chassis_arena_fini(&arena);
    return rc;
}

/* ---- commands ---- */

/* After a fail-over the address leads to the new primary, but open connections stay with the old one.
 * Within a script, Redis 6 puts more words in front. */
static bool is_from_replica(const struct chassis_cache_reply *reply)
{
    if (reply->type != CHASSIS_CACHE_ERROR) {
        return false;
    }
    const char *text = (const char *)reply->string.data;
    return strstr(text, "READONLY ") != NULL || strstr(text, "MASTERDOWN ") != NULL;
}

/* `name` is that of the span. It says nothing of keys or values. */
static int run(struct cache_redis *r, const char *name, struct request *q,
               struct chassis_error *err)
{
    struct cache_connection *c = NULL;
    uint64_t began_ns = chassis_os_monotonic_ns(), until_ns = began_ns + q->wait_ns;
    int rc = pass_pause(r, until_ns, err);
    if (rc != 0) {
        chassis_counter_add(r->errors, 1);
        return rc;
    }
    struct chassis_span *span = chassis_span_begin_client(name);
    chassis_span_set_text(span, "db.system.name", "redis");
    chassis_span_set_text(span, "draft.cache", r->name);
    rc = take_connection(r, until_ns, &c, err);
    rc = rc == 0 ? pay_owed(r, c, until_ns, err) : rc;
    q->sent = rc == 0;
    rc = rc == 0 ? cache_connection_ask(c, q->words, q->n, until_ns, q->arena, &q->reply, err) : rc;
    if (rc == 0) {
        return_connection(r, c);
        if (is_from_replica(&q->reply)) {
            close_idle(r);
        }
    } else {
        cache_connection_close(c);
        chassis_counter_add(r->errors, 1);
    }
    if (rc != 0 && (rc != CHASSIS_DEADLINE_EXCEEDED || is_silent(r, began_ns))) {
        close_idle(r);
        note_problem(r, chassis_error_text(err), true);
    }
    bool refused = rc == 0 && q->reply.type == CHASSIS_CACHE_ERROR;
    chassis_span_end(span, refused ? CHASSIS_FAILED_PRECONDITION : rc);
    return rc;
}

/* How long to wait: the timeout, or one `share` of the time that the call has left. */
static uint64_t limit_of(const struct cache_redis *r, unsigned share)
{
    const struct chassis_call *call = share != 0 ? chassis_current() : NULL;
    uint64_t wait_ns = call != NULL ? chassis_call_time_left_ns(call) / share : UINT64_MAX;
    wait_ns = MAX(wait_ns, WAIT_MS_LEAST * CHASSIS_NS_PER_MS);
    return MIN(wait_ns, r->options.timeout_ms * CHASSIS_NS_PER_MS);
}

/* For the commands of the cache itself, to which an error of Redis is a problem. A read leaves its
 * call half of its time for the load. A change is made even if its call is over. */
static int run_own(struct cache_redis *r, const char *name, bool read, struct request *q,
                   struct chassis_error *err)
{
    q->wait_ns = limit_of(r, read ? 2 : 0);
    int rc = run(r, name, q, err);
    if (rc == 0 && q->reply.type == CHASSIS_CACHE_ERROR) {
        const char *text = (const char *)q->reply.string.data; /* it may quote keys and values */
        rc = chassis_error_set(err, CHASSIS_UNAVAILABLE, "%.*s", (int)strcspn(text, "'`"), text);
        chassis_counter_add(r->errors, 1);
        note_problem(r, chassis_error_text(err), false);
    }
    return rc;
}

void cache_redis_probe(struct cache_redis *r)
{
    struct chassis_buf value = {0};
    cache_redis_get(r, (struct cache_key){.bytes = WORD("")}, &value);
    chassis_buf_fini(&value);
}

/* The beginning of a script: returns the value at KEYS[1], with its mark at KEYS[2] if it has one. */
#define RETURN_VALUE                                                                               \
    "local value = redis.call('GET', KEYS[1]) if value then "                                      \
    "local mark = redis.call('GET', KEYS[2]) return mark and {value, mark} or value end "

enum cache_found cache_redis_get(struct cache_redis *r, struct cache_key key,
                                 struct chassis_buf *ret_value)
{
    struct chassis_arena arena;
    struct chassis_error err;
    struct chassis_view keys[2];
    chassis_arena_init(&arena, NULL, 0, 0);
    cache_name_keys(r->name, key.bytes, &arena, keys);
    struct chassis_view plain[] = {WORD("GET"), keys[0]};
    struct chassis_view typed[] = {WORD("EVAL"), WORD(RETURN_VALUE), WORD("2"), keys[0], {0}};
    struct request q = {.words = plain, .n = ARRAY_LEN(plain), .arena = &arena};
    if (key.type != 0) {
        typed[4] = cache_name_mark(keys[1], &arena);
        q.words = typed;
        q.n = ARRAY_LEN(typed);
    }
    enum cache_found found = run_own(r, "cache get", true, &q, &err) == 0
                                 ? cache_take_value(&q.reply, key.type, &arena, ret_value)
                                 : CACHE_FAILED;
    chassis_arena_fini(&arena);
    return found;
}

enum cache_found cache_redis_lease(struct cache_redis *r, struct cache_key key,
                                   struct chassis_buf *ret_value, uint64_t *ret_lease)
{
    static const char script[] = RETURN_VALUE /* or a list with the lease alone */
        "local lease = redis.call('GET', KEYS[3]) or ARGV[1] "
        "redis.call('SET', KEYS[3], lease, 'PX', " LEASE_MS ") return {lease}";
    struct chassis_arena arena;
    struct chassis_error err;
    struct chassis_view keys[2];
    chassis_arena_init(&arena, NULL, 0, 0);
    cache_name_keys(r->name, key.bytes, &arena, keys);
    uint64_t fresh = atomic_fetch_add(&r->next_lease, 1);
    const struct chassis_view words[] = {WORD("EVAL"),
                                         WORD(script),
                                         WORD("3"),
                                         keys[0],
                                         cache_name_mark(keys[1], &arena),
                                         keys[1],
                                         WORD(chassis_arena_printf(&arena, "%" PRIu64, fresh))};
    struct request q = {.words = words, .n = ARRAY_LEN(words), .arena = &arena};
    enum cache_found found = run_own(r, "cache lease", true, &q, &err) == 0
                                 ? cache_take_value(&q.reply, key.type, &arena, ret_value)
                                 : CACHE_FAILED;
    if (found == CACHE_MISS &&
        (q.reply.n_items != 1 ||
         !chassis_view_decimal(q.reply.items[0].string, UINT64_MAX, ret_lease))) {
        found = CACHE_FAILED;
    }
    chassis_arena_fini(&arena);
    return found;
}

/* Removes the lease and sets or deletes the value. With a `lease`, only if that one still holds, and
 * nothing is deleted.
 *
 * Redis holds a script to maxmemory only until its first write, so SET comes first. If that is refused
 * the old value goes, which would be stale. */
static int change(struct cache_redis *r, const char *name, struct cache_key key, uint64_t lease,
                  const struct chassis_view *value, uint64_t ttl_ms, struct chassis_error *err)
{
    static const char script[] =
        "if ARGV[1] ~= '0' and redis.call('GET', KEYS[2]) ~= ARGV[1] then return end "
        "local function store(key, value) "
        "if ARGV[2] == '0' then return redis.pcall('SET', key, value) end "
        "return redis.pcall('SET', key, value, 'PX', ARGV[2]) end "
        "local set = ARGV[4] and store(KEYS[1], ARGV[4]) or {} "
        "if ARGV[1] == '0' and not set.ok then redis.call('DEL', KEYS[1], KEYS[2], KEYS[3]) "
        "elseif set.ok and ARGV[3] ~= '' then store(KEYS[3], ARGV[3]) redis.call('DEL', KEYS[2]) "
        "elseif set.ok then redis.call('DEL', KEYS[2], KEYS[3]) "
        "else redis.call('DEL', KEYS[2]) end "
        "if set.err then return set end";
    struct chassis_arena arena;
    struct chassis_view keys[2];
    chassis_arena_init(&arena, NULL, 0, 0);
    cache_name_keys(r->name, key.bytes, &arena, keys);
    const struct chassis_view words[] = {
        WORD("EVAL"),
        WORD(script),
        WORD("3"),
        keys[0],
        keys[1],
        cache_name_mark(keys[1], &arena),
        WORD(chassis_arena_printf(&arena, "%" PRIu64, lease)),
        WORD(chassis_arena_printf(&arena, "%" PRIu64, ttl_ms)),
        value != NULL && key.type != 0 ? cache_make_mark(key.type, *value, &arena) : WORD(""),
        value != NULL ? *value : WORD("")};
    struct request q = {.words = words, .n = ARRAY_LEN(words) - (value == NULL), .arena = &arena};
    int rc = run_own(r, name, false, &q, err);
    chassis_arena_fini(&arena);
    return rc;
}

void cache_redis_release(struct cache_redis *r, struct cache_key key, uint64_t lease,
                         const struct chassis_view *value, uint64_t ttl_ms)
{
    struct chassis_error err;
    change(r, "cache store", key, lease, value, ttl_ms, &err);
}

int cache_redis_set(struct cache_redis *r, struct chassis_view key,
                    const struct chassis_view *value, uint64_t ttl_ms, struct chassis_error *err)
{
    struct chassis_error why;
    if (change(r, value != NULL ? "cache set" : "cache delete", (struct cache_key){.bytes = key}, 0,
               value, ttl_ms, &why) == 0) {
        return 0;
    }
    owe_deletion(r, key);
    return chassis_error_set(err, CHASSIS_UNAVAILABLE, "cache '%s': Redis fails: %s", r->name,
                             chassis_error_text(&why));
}

int cache_redis_command(struct cache_redis *r, const struct chassis_view *words, size_t n,
                        struct chassis_arena *arena, struct chassis_cache_reply *ret_reply,
                        struct chassis_error *err)
{
    char name[40];
    struct chassis_error why;
    struct request q = {.words = words, .n = n, .wait_ns = limit_of(r, 1), .arena = arena};
    snprintf(name, sizeof name, "%.*s", CHASSIS_VIEW_ARG(words[0]));
    if (run(r, name, &q, &why) != 0) {
        return chassis_error_set(err, q.sent ? CHASSIS_OUTCOME_UNKNOWN : CHASSIS_UNAVAILABLE,
                                 "cache '%s': Redis fails: %s", r->name, chassis_error_text(&why));
    }
    if (q.reply.type == CHASSIS_CACHE_ERROR) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "cache '%s': %s", r->name,
                                 q.reply.string.data);
    }
    *ret_reply = q.reply;
    return 0;
}

/* ---- opening ---- */

static int load_plugin(struct cache_redis *r, struct chassis_error *err)
{
    char why[CACHE_WHY_SIZE];
    struct cache_server *s = &r->server;
    void *plugin;
    struct chassis_error failure = {0};
    if (chassis_os_plugin_load(r->options.plugin, CACHE_PLUGIN_SYMBOL, &plugin, &failure) != 0) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "load the plugin: %s; install the package draft-cache-redis, or "
                                 "put the file into ../lib/draft of the program",
                                 failure.text);
    }
    s->plugin = plugin;
    s->certificate = r->options.tls.certificate;
    s->key = r->options.tls.key;
    s->tls = s->url.tls ? s->plugin->tls_new(r->options.tls.ca, why) : NULL;
    return s->url.tls && s->tls == NULL ? chassis_error_set(err, CHASSIS_CONFIG, "%s", why) : 0;
}

int cache_redis_open(const char *name, const struct cache_options *options,
                     struct cache_redis **ret_redis, struct chassis_error *err)
{
    struct cache_redis *r = chassis_base_zalloc(sizeof *r);
    r->name = name;
    r->options = *options;
    r->options.pause_ms = options->pause_ms != 0 ? options->pause_ms : PAUSE_MS;
    pthread_mutex_init(&r->lock, NULL);
    chassis_arena_init(&r->arena, NULL, 0, 0);
    int rc = cache_url_parse(options->url, &r->arena, &r->server.url, err);
    rc = rc == 0 ? load_plugin(r, err) : rc;
    if (rc != 0) {
        cache_redis_close(r);
        return rc;
    }
    if (r->server.url.lone_word && (options->password != NULL || options->read_password != NULL)) {
        r->server.url.user = r->server.url.password;
        r->server.url.password = NULL;
    }
    const struct chassis_label label = {"name", name};
    uint64_t random;
    chassis_base_random_bytes(&random, sizeof random);
    r->next_lease = random / 2 + 1; /* never 0 */
    host_port_join(r->server.url.address.host, r->server.url.address.port, r->address,
                   sizeof r->address);
    r->log = chassis_log_module("cache");
    r->errors = chassis_counter(
        "chassis_cache_errors_total",
        "Commands that Redis failed, or that were not sent after a failure.", &label, 1);
    r->forgotten = chassis_counter("chassis_cache_lost_deletions_total",
                                   "Deletions that failed and will not be repeated.", &label, 1);
    *ret_redis = r;
    return 0;
}

void cache_redis_flush(struct cache_redis *r)
{
    if (r->owed.len != 0) {
        r->paused_until_ns = 0;
        cache_redis_probe(r);
    }
    if (r->owed.len != 0) {
        chassis_log_error(r->log,
                          "deletions never reached Redis: values may be stale until they expire",
                          chassis_f_str("cache", r->name));
    }
}

void cache_redis_close(struct cache_redis *r)
{
    if (r == NULL) {
        return;
    }
    close_idle(r);
    if (r->server.tls != NULL) {
        r->server.plugin->tls_free(r->server.tls);
    }
    chassis_buf_fini(&r->owed);
    chassis_arena_fini(&r->arena);
    pthread_mutex_destroy(&r->lock);
    free(r);
}
