/* The calls on a set of borrowed lines, and the table of struct rpc_lines. */
#include "http/lines/lines.h"

#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/param.h>

#include <chassis/metrics.h>

#include "base/assert.h"
#include "http/lines/internal.h"
#include "os/blocked.h"
#include "os/os.h"

static struct chassis_counter *_Atomic calls_total;

enum { SET_LINES_MAX = 32 };

static struct rpc_transport_call *call_of(struct chassis_list *link)
{
    return chassis_list_entry(link, struct rpc_transport_call, link);
}

/* ---- a call ---- */

static bool are_plain(const struct chassis_pair *headers, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        const char *key = headers[i].key;
        if ((strncmp(key, "grpc-", 5) == 0 && strcmp(key, "grpc-timeout") != 0) ||
            strcmp(key, "user-agent") == 0 || strcmp(key, "content-type") == 0 ||
            strcmp(key, "host") == 0) {
            return false;
        }
    }
    return n <= LINE_HEADERS_MAX;
}

static struct http_line *find_line(struct rpc_line_pool *pool, struct rpc_line_set *set)
{
    size_t n = 0;
    for (struct http_line *line = set->first; line != NULL; line = line->next, n++) {
        if (line->pool == pool && line->offer == pool->n_offers && line_takes_call(line)) {
            return line;
        }
    }
    struct http_line *line = n < SET_LINES_MAX ? line_pool_borrow(pool) : NULL;
    if (line != NULL) {
        line->next = set->first;
        set->first = line;
    }
    return line;
}

static struct rpc_transport_call *new_call(struct rpc_line_pool *pool, struct rpc_line_set *set,
                                           const struct chassis_pair *headers, size_t n_headers)
{
    struct http_line *line = are_plain(headers, n_headers) ? find_line(pool, set) : NULL;
    if (line == NULL) {
        return NULL;
    }
    struct rpc_transport_call *call = chassis_base_alloc(sizeof *call);
    *call = (struct rpc_transport_call){.pool = pool};
    line_add_call(line, call);
    chassis_counter_add(calls_total, 1);
    return call;
}

static void send_call(struct rpc_transport_call *call, const struct rpc_line_request *request)
{
    call->request = *request;
    line_submit(call);
}

/* `text` is constant. Only the reader may touch the line, so it is woken. */
static void cancel_call(struct rpc_transport_call *call, int code, const char *text)
{
    pthread_mutex_lock(&call->pool->lock);
    if (call->line != NULL && call->cancel_code == 0) {
        call->cancel_code = code;
        call->cancel_text = text;
        (void)eventfd_write(call->line->wake_fd, 1);
    }
    pthread_mutex_unlock(&call->pool->lock);
}

static void free_call(struct rpc_transport_call *call)
{
    CHASSIS_ASSERT(call->is_over);
    line_reply_fini(&call->reply);
    free(call);
}

static bool get_message(struct rpc_transport_call *call, struct chassis_view *ret_message)
{
    return line_reply_get_message(&call->reply, ret_message);
}

static struct rpc_status get_status(const struct rpc_transport_call *call)
{
    return line_reply_get_status(&call->reply);
}

static bool get_header(const struct rpc_transport_call *call, enum rpc_part part, size_t at,
                       struct chassis_view *ret_key, struct chassis_view *ret_value)
{
    return line_reply_get_field(&call->reply, part, at, ret_key, ret_value);
}

/* ---- a set ---- */

static void reset_cancelled(struct http_line *line)
{
    (void)eventfd_read(line->wake_fd, &(eventfd_t){0});
    pthread_mutex_lock(&line->pool->lock);
    chassis_list_foreach_safe (it, &line->calls) {
        struct rpc_transport_call *call = call_of(it);
        if (call->cancel_code != 0) {
            line_reset_call(call, call->cancel_code, call->cancel_text);
        }
    }
    pthread_mutex_unlock(&line->pool->lock);
}

/* Moves the calls that are over to `to`. A cancellation no longer finds their line. */
static void take_ended(struct http_line *line, struct chassis_list *to)
{
    if (chassis_list_empty(&line->ended)) {
        return;
    }
    pthread_mutex_lock(&line->pool->lock);
    chassis_list_foreach_safe (it, &line->ended) {
        call_of(it)->line = NULL;
        chassis_list_remove(it);
        chassis_list_append(to, it);
    }
    pthread_mutex_unlock(&line->pool->lock);
}

/* A line is given back before its last call is reported, because that may end the pool. */
static void flush_set(struct rpc_line_set *set)
{
    struct chassis_list ended;
    chassis_list_init(&ended);
    for (struct http_line **at = &set->first, *line; (line = *at) != NULL;) {
        line_flush(line);
        take_ended(line, &ended);
        if (line->n_calls == 0) {
            *at = line->next;
            line_pool_give_back(line);
        } else {
            at = &line->next;
        }
    }
    chassis_list_foreach_safe (it, &ended) {
        set->on_over(call_of(it)->request.owner, call_of(it)->unsent);
    }
}

/* Fills two entries for each line. Returns how long a wait may last. */
static int prepare_poll(const struct rpc_line_set *set, struct pollfd *fds, size_t *ret_n)
{
    uint64_t now_ns = chassis_os_monotonic_ns(), until_ns = UINT64_MAX;
    size_t n = 0;
    for (const struct http_line *line = set->first; line != NULL; line = line->next) {
        bool writes = line->has_more_frames || net_connection_unsent(&line->net) != 0;
        fds[n++] = (struct pollfd){line->net.socket.fd, writes ? POLLIN | POLLOUT : POLLIN, 0};
        fds[n++] = (struct pollfd){line->wake_fd, POLLIN, 0};
        until_ns = MIN(until_ns, line_get_silence_limit(line));
    }
    *ret_n = n;
    return until_ns <= now_ns ? 0
                              : (int)MIN((until_ns - now_ns) / CHASSIS_NS_PER_MS + 1, INT32_MAX);
}

static void wait_for_set(struct rpc_line_set *set, struct pollfd *others, size_t n_others, int ms)
{
    struct pollfd fds[2 * SET_LINES_MAX + RPC_LINES_OTHER_FDS];
    size_t n;
    int own_ms = prepare_poll(set, fds, &n);
    CHASSIS_ASSERT(n_others <= RPC_LINES_OTHER_FDS);
    for (size_t i = 0; i < n_others; i++) {
        fds[n + i] = (struct pollfd){others[i].fd, others[i].events, 0};
    }
    bool has_polled = os_blocked_poll(fds, n + n_others, ms < 0 ? own_ms : MIN(ms, own_ms)) >= 0;
    for (size_t i = 0; i < n_others; i++) {
        others[i].revents = fds[n + i].revents;
    }
    const struct pollfd *own = fds;
    for (struct http_line *line = set->first; line != NULL; line = line->next, own += 2) {
        if ((own[0].revents & ~POLLOUT) != 0) {
            line_receive(line);
        } else if (has_polled) {
            line_watch_silence(line);
        }
        if (own[1].revents != 0) {
            reset_cancelled(line);
        }
    }
    flush_set(set);
}

const struct rpc_lines http_lines = {
    .calls = {.cancel = cancel_call,
              .call_free = free_call,
              .message = get_message,
              .status = get_status,
              .header_at = get_header},
    .pool_new = line_pool_new,
    .pool_free = line_pool_free,
    .accept_offer = line_pool_accept_offer,
    .forget_offer = line_pool_forget_offer,
    .has_offer = line_pool_has_offer,
    .call_new = new_call,
    .send = send_call,
    .flush = flush_set,
    .wait = wait_for_set,
};

/* A pool cannot register the counter. It is made under its client's lock, which a scrape takes while it
 * holds the lock of the metrics. */
const struct rpc_lines *http_lines_prepare(void)
{
    calls_total =
        chassis_counter("draft_rpc_client_line_calls_total",
                        "Blocking calls that their callers wrote and read themselves.", NULL, 0);
    return &http_lines;
}
