/* The lines of one channel. A timer on the clients' queue dials them, and looks after the idle ones. */
#include <arpa/inet.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/unix_address.h"
#include "http/lines/internal.h"
#include "http/lines/lines.h"
#include "os/os.h"
#include "rpc/client/channel.h"

enum {
    LINES_MAX = 16,   /* further callers at the same time use the transport */
    MISSES_MS = 1000, /* a caller that comes less often would not pay for a connection */
    DIAL_MS = 8000,
    PAUSE_MS = 5000, /* after a dial has failed */
    /* Between two looks at an idle line. A server that stops waits a second for its clients. */
    LOOK_MS = 200,
    IDLE_MS = 30000,
};

atomic_uint http_lines_misses_min = 8;
atomic_uint http_lines_dialing;

static uint64_t ns(uint64_t ms)
{
    return ms * CHASSIS_NS_PER_MS;
}

static void free_lines(struct http_line *line)
{
    for (struct http_line *next; line != NULL; line = next) {
        next = line->next;
        line_free(line);
    }
}

/* ---- under the lock ---- */

static void start_timer(struct rpc_line_pool *pool, uint64_t due_ns)
{
    if (due_ns < pool->timer_ns) {
        pool->timer_ns = due_ns;
        rpc_timer_start(&pool->timer, due_ns);
    }
}

static void set_wants_line(struct rpc_line_pool *pool, bool wants)
{
    CHASSIS_ASSERT(pool->wants_line != wants);
    pool->wants_line = wants;
    atomic_fetch_add(&http_lines_dialing, wants ? 1U : -1U);
}

static void count_miss(struct rpc_line_pool *pool)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (now_ns >= pool->misses_ns + ns(MISSES_MS)) {
        pool->misses_ns = now_ns;
        pool->misses = 0;
    }
    bool is_worth_it = ++pool->misses >= http_lines_misses_min || pool->n_lines != 0;
    if (is_worth_it && pool->has_offer && !pool->wants_line && pool->n_lines < LINES_MAX &&
        now_ns >= pool->pause_until_ns) {
        set_wants_line(pool, true);
        start_timer(pool, now_ns);
    }
}

/* ---- offers ---- */

bool line_pool_has_offer(const struct rpc_line_pool *pool)
{
    return pool->has_offer;
}

/* The idle lines go too: whatever has ended one line, or the channel's connection, ends them next. */
void line_pool_forget_offer(struct rpc_line_pool *pool)
{
    pthread_mutex_lock(&pool->lock);
    struct http_line *idle = pool->idle;
    pool->idle = NULL;
    pool->has_offer = false;
    pool->n_offers++;
    for (const struct http_line *line = idle; line != NULL; line = line->next) {
        pool->n_lines--;
    }
    pthread_mutex_unlock(&pool->lock);
    free_lines(idle);
}

void line_pool_accept_offer(struct rpc_line_pool *pool, const struct host_port *address)
{
    struct net_addresses found = {0};
    if (pool->unix_path == NULL && !net_lookup_numeric(address, &found)) {
        return;
    }
    pthread_mutex_lock(&pool->lock);
    bool is_another =
        pool->has_offer && memcmp(&pool->address, found.list, sizeof *found.list) != 0;
    pthread_mutex_unlock(&pool->lock);
    if (is_another) {
        line_pool_forget_offer(pool);
    }
    pthread_mutex_lock(&pool->lock);
    pool->address = found.list[0];
    pool->has_offer = true;
    if (http_lines_misses_min == 0 && pool->n_lines == 0) {
        count_miss(pool);
    }
    pthread_mutex_unlock(&pool->lock);
}

/* ---- borrowing ---- */

enum place { AT_FRONT, AT_BACK, NOWHERE };

/* Makes a counted line idle, or closes it. */
static void put_line(struct http_line *line, enum place place)
{
    struct rpc_line_pool *pool = line->pool;
    pthread_mutex_lock(&pool->lock);
    bool is_current = pool->has_offer && line->offer == pool->n_offers;
    bool stays = place != NOWHERE && is_current && line_takes_call(line);
    if (stays) {
        struct http_line **at = &pool->idle;
        while (place == AT_BACK && *at != NULL) {
            at = &(*at)->next;
        }
        line->next = *at;
        *at = line;
        start_timer(pool, chassis_os_monotonic_ns() + ns(LOOK_MS));
    } else {
        pool->n_lines--;
    }
    pthread_mutex_unlock(&pool->lock);
    if (!stays && is_current && line->state != LINE_OPEN) {
        line_pool_forget_offer(pool);
    }
    if (!stays) {
        line_free(line);
    }
}

void line_pool_give_back(struct http_line *line)
{
    line->used_ns = line->heard_ns;
    put_line(line, AT_FRONT);
}

/* Nobody waits for an idle line. So the borrower first reads whether the server has closed it: a request
 * that is written after that would count as one that may have run. */
struct http_line *line_pool_borrow(struct rpc_line_pool *pool)
{
    pthread_mutex_lock(&pool->lock);
    struct http_line *line = pool->idle;
    if (line != NULL) {
        pool->idle = line->next;
    } else {
        count_miss(pool);
    }
    pthread_mutex_unlock(&pool->lock);
    if (line == NULL) {
        return NULL;
    }
    line_receive(line);
    if (!line_takes_call(line)) {
        put_line(line, NOWHERE);
        return NULL;
    }
    /* A server owes an idle line nothing. But silence adds up over calls that have left unanswered:
     * with short deadlines, a dead line would otherwise never be pinged. */
    if (!line->is_awaited) {
        line->is_awaited = true;
        line->heard_ns = chassis_os_monotonic_ns();
    }
    return line;
}

/* ---- the timer ---- */

/* The queue cannot wait for a socket, so the dial goes on at growing intervals. */
static void step_dial(struct rpc_line_pool *pool, uint64_t now_ns)
{
    pthread_mutex_lock(&pool->lock);
    bool wants_line = pool->wants_line;
    union net_address address = pool->address;
    unsigned offer = pool->n_offers;
    pthread_mutex_unlock(&pool->lock);
    if (!wants_line) {
        return;
    }
    if (pool->dialing == NULL) {
        pool->dialing = line_dial(pool, &address);
        pool->dialing->offer = offer;
        pool->dialing->used_ns = now_ns;
    }
    struct http_line *line = pool->dialing;
    line_receive(line);
    line_flush(line);
    uint64_t age_ns = now_ns - line->used_ns;
    bool goes_on = line->state == LINE_DIALING && age_ns < ns(DIAL_MS);
    bool is_open = line->state == LINE_OPEN;
    pool->dialing = goes_on ? line : NULL;
    if (is_open) {
        pthread_mutex_lock(&pool->lock);
        pool->n_lines++;
        pthread_mutex_unlock(&pool->lock);
        line_pool_give_back(line);
    } else if (!goes_on) {
        line_free(line);
    }
    pthread_mutex_lock(&pool->lock);
    if (goes_on) {
        start_timer(pool, now_ns + MIN(ns(1) + age_ns / 2, ns(LOOK_MS)));
    } else {
        pool->pause_until_ns = is_open ? 0 : now_ns + ns(PAUSE_MS);
        set_wants_line(pool, false);
    }
    pthread_mutex_unlock(&pool->lock);
}

/* Takes the lines that no caller has had since the last look out of the pool. */
static struct http_line *take_unused(struct rpc_line_pool *pool, uint64_t now_ns)
{
    pthread_mutex_lock(&pool->lock);
    struct http_line **at = &pool->idle;
    while (*at != NULL && now_ns < (*at)->used_ns + ns(LOOK_MS / 2)) {
        at = &(*at)->next;
    }
    struct http_line *unused = *at;
    *at = NULL;
    pool->timer_ns = UINT64_MAX;
    if (pool->idle != NULL) {
        start_timer(pool, now_ns + ns(LOOK_MS));
    }
    pthread_mutex_unlock(&pool->lock);
    return unused;
}

/* Answers the pings of idle lines, and closes those that are old or that the server sends away. */
static void on_timer(struct chassis_timer *timer)
{
    struct rpc_line_pool *pool = chassis_container_of(timer, struct rpc_line_pool, timer);
    uint64_t now_ns = chassis_os_monotonic_ns();
    for (struct http_line *line = take_unused(pool, now_ns), *next; line != NULL; line = next) {
        next = line->next;
        line_receive(line);
        line_flush(line);
        http2_session_memory_clear(&line->memory);
        put_line(line, now_ns < line->used_ns + ns(IDLE_MS) ? AT_BACK : NOWHERE);
    }
    step_dial(pool, now_ns);
}

/* ---- the pool ---- */

static bool is_address(const char *host)
{
    return strchr(host, ':') != NULL || inet_pton(AF_INET, host, &(struct in_addr){0}) == 1;
}

struct rpc_line_pool *line_pool_new(const struct rpc_line_pool_options *options)
{
    const struct rpc_channel_options *o = options->channel;
    const char *unix_path = unix_address_path(o->address);
    if (o->tls != NULL &&
        o->tls->ca.len == 0) { /* the system's authorities are the core's to load */
        return NULL;
    }
    const char *authority = o->tls != NULL && o->server_name != NULL ? o->server_name
                            : unix_path != NULL                      ? "localhost"
                                                                     : o->address;
    struct host_port parts;
    struct rpc_line_pool *pool = chassis_base_zalloc(sizeof *pool);
    pool->authority = chassis_base_strdup(authority);
    pool->host = chassis_base_strdup(
        host_port_split(chassis_view_str(authority), &parts) ? parts.host : authority);
    pool->user_agent = chassis_base_strdup(options->user_agent);
    pool->unix_path = unix_path != NULL ? chassis_base_strdup(unix_path) : NULL;
    pool->response_bytes_max = o->response_bytes_max;
    pool->keepalive_ms = o->keepalive_ms;
    pool->on_loss = options->on_loss;
    pool->data = options->data;
    pool->tls.files = o->tls != NULL ? chassis_auth_tls_ref(o->tls) : NULL;
    pool->tls.policy = NET_TLS_OF_CALLER;
    pool->tls.server_name = is_address(pool->host) ? NULL : pool->host;
    pool->timer.run = on_timer;
    pool->timer_ns = UINT64_MAX;
    pool->lock = (pthread_mutex_t)PTHREAD_ADAPTIVE_MUTEX_INITIALIZER_NP;
    return pool;
}

void line_pool_free(struct rpc_line_pool *pool)
{
    rpc_timer_stop(&pool->timer);
    line_pool_forget_offer(pool);
    CHASSIS_ASSERT(pool->n_lines == 0);
    if (pool->dialing != NULL) {
        line_free(pool->dialing);
    }
    if (pool->wants_line) {
        set_wants_line(pool, false);
    }
    net_tls_context_fini(&pool->tls);
    chassis_auth_identity_unref(pool->tls.files);
    pthread_mutex_destroy(&pool->lock);
    free(pool->authority);
    free(pool->host);
    free(pool->user_agent);
    free(pool->unix_path);
    free(pool);
}
