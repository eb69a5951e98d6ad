/* What the client sends on a stream: windows, messages in envelopes, and their memory.
 *
 * A stream holds at most two windows of unread bytes. All of them together have a quota. A message
 * that is larger than the window needs a permit, which takes its whole size from the memory of
 * calls. Until then the window stays shut. While some wait, on any thread, stalled senders lose
 * their permits. The connections of a thread take turns.
 */
#include <sys/param.h>

#include "base/bytes.h"
#include "http/http2/internal.h"

enum {
    WINDOW_BYTES = NGHTTP2_INITIAL_WINDOW_SIZE,
    SMALL_STREAMS_MAX = 128,   /* on a connection with more, small streams are not spared */
    KEPT_BYTES = 16 << 10,     /* a larger buffer is freed when it is empty */
    TICK_MS = 250,             /* ticks are counted, so that our own delays are not */
    STALLED_TICKS = 8,         /* without another PROGRESS_BYTES */
    PROGRESS_BYTES = 16 << 10, /* so much of a message has come before it asks for a permit */
    WAIT_TICKS = 40,           /* in which no permit led to a message */
};

static struct http2_stream *of_permit(struct chassis_list *link)
{
    return chassis_list_entry(link, struct http2_stream, permit_link);
}

/* ---- bytes ---- */

/* The quota is for all threads. Each counts its own part, so that small calls share no memory. */
static void hold(struct http2 *h2, size_t change)
{
    size_t held = atomic_load_explicit(&h2->held_bytes, memory_order_relaxed);
    atomic_store_explicit(&h2->held_bytes, held + change, memory_order_relaxed);
}

static size_t held_by_all(const struct http2_server *all)
{
    size_t sum = 0;
    for (unsigned i = 0; i <= all->http->options.n_threads; i++) {
        struct http2 *h2 = all->threads[i];
        sum += h2 != NULL ? atomic_load_explicit(&h2->held_bytes, memory_order_relaxed) : 0;
    }
    return sum;
}

void http2_input_release(struct http2_stream *s)
{
    hold(s->h2, 0 - s->held_bytes);
    s->connection->held_head_bytes -= s->held_head_bytes;
}

bool http2_input_count(struct http2_stream *s)
{
    struct http2 *h2 = s->h2;
    struct http2_connection *c = s->connection;
    size_t unread = s->in.len - s->in_begin, before = s->held_bytes;
    size_t quota = h2->limits->partial_bytes_max;
    size_t head = s->text.len + s->fields_cap * sizeof *s->fields;
    s->held_bytes = head + s->page_bytes + unread - MIN(unread, s->permit_bytes);
    hold(h2, s->held_bytes - before);
    c->held_head_bytes += head - s->held_head_bytes;
    s->held_head_bytes = head;
    if (s->held_bytes <= before ||
        (s->held_bytes <= HTTP2_SMALL_BYTES && c->n_streams <= SMALL_STREAMS_MAX)) {
        return true;
    }
    /* A large head costs its client almost nothing, so one connection gets a quarter for them. */
    if (held_by_all(h2->all) > quota ||
        (s->state == HTTP2_STREAM_HEAD && c->held_head_bytes > quota / 4)) {
        http2_stream_reset(s, NGHTTP2_ENHANCE_YOUR_CALM);
        return false;
    }
    return true;
}

static void open_window(struct http2_stream *s, size_t len)
{
    if (len != 0 && !s->input_ended && s->state != HTTP2_STREAM_CLOSED) {
        nghttp2_session_consume_stream(s->connection->session, s->id, len);
        http2_schedule_flush(s->connection);
    }
}

void http2_input_widen(struct http2_stream *s)
{
    if (!s->wide && !s->input_ended && s->state == HTTP2_STREAM_OPEN) {
        s->wide = true;
        nghttp2_session_set_local_window_size(s->connection->session, NGHTTP2_FLAG_NONE, s->id,
                                              HTTP2_WIDE_WINDOW);
        http2_schedule_flush(s->connection);
    }
}

void http2_input_add(struct http2_stream *s, struct chassis_view data)
{
    s->received += data.len;
    if (s->discards || s->state != HTTP2_STREAM_OPEN) {
        open_window(s, data.len);
        return;
    }
    chassis_buf_append_view(&s->in, data);
    http2_input_count(s);
}

void http2_input_take(struct http2_stream *s, size_t len)
{
    size_t credited = MIN(len, s->credited);
    s->credited -= credited;
    open_window(s, len - credited);
    s->in_begin += len;
    if (s->in_begin == s->in.len) {
        s->in_begin = s->in.len = 0;
        if (s->in.cap > KEPT_BYTES) {
            chassis_buf_fini(&s->in);
        }
    } else if (s->in_begin > s->in.len / 2) {
        http_compact(&s->in, &s->in_begin);
    }
    http2_input_count(s);
}

void http2_input_discard(struct http2_stream *s)
{
    if (!s->discards) {
        s->discards = true;
        http2_input_end_permit(s);
        http2_input_take(s, http2_input(s).len);
    }
}

/* ---- the end ---- */

static const uint8_t end_ping[4] = {'e', 'n', 'd', 0}; /* the stream's id follows */

/* Confirms a doubtful end with a ping. HAProxy before 3.0 passes a cancellation on as an empty frame
 * that ends the request, followed by a reset. The two may come in different reads, but both come
 * before the answer to the ping. */
bool http2_input_is_whole(struct http2_stream *s)
{
    if (s->end == HTTP2_END_DOUBTFUL) {
        uint8_t data[8];
        memcpy(data, end_ping, sizeof end_ping);
        chassis_put_be32(data + sizeof end_ping, (uint32_t)s->id);
        nghttp2_submit_ping(s->connection->session, NGHTTP2_FLAG_NONE, data);
        http2_schedule_flush(s->connection);
        s->end = HTTP2_END_ASKED;
    }
    return s->input_ended && s->end == HTTP2_END_CERTAIN;
}

void http2_input_pong(struct http2_connection *c, const uint8_t data[8])
{
    if (memcmp(data, end_ping, sizeof end_ping) != 0) {
        return;
    }
    int32_t id = (int32_t)(chassis_get_be32(data + sizeof end_ping) & INT32_MAX);
    struct http2_stream *s = nghttp2_session_get_stream_user_data(c->session, id);
    if (s != NULL && s->end == HTTP2_END_ASKED) {
        s->end = HTTP2_END_CERTAIN;
        http2_schedule(s);
    }
}

/* ---- permits ---- */

void http2_input_end_permit(struct http2_stream *s)
{
    struct http2 *h2 = s->h2;
    if (s->permit != HTTP2_WAITING && s->permit != HTTP2_PERMITTED) {
        return;
    }
    h2->progress = h2->progress || (s->permit == HTTP2_PERMITTED && !s->discards);
    h2->n_waiting -= s->permit == HTTP2_WAITING;
    h2->all->n_waiting -= s->permit == HTTP2_WAITING;
    s->connection->n_waiting -= s->permit == HTTP2_WAITING;
    h2->permitted_bytes -= s->permit_bytes;
    h2->all->permitted_bytes -= s->permit_bytes;
    s->connection->permitted_bytes -= s->permit_bytes;
    chassis_server_unreserve(h2->server, s->permit_bytes);
    chassis_list_remove(&s->permit_link);
    s->permit = HTTP2_NO_PERMIT;
    s->permit_bytes = 0;
    h2->turn_changed = true;
}

/* Of the connections that have the least, the stream that has waited longest. One must wait. */
static struct http2_stream *next_in_turn(struct http2 *h2)
{
    struct http2_stream *next = of_permit(h2->waiting.next);
    chassis_list_foreach (it, &h2->waiting) {
        if (of_permit(it)->connection->permitted_bytes < next->connection->permitted_bytes) {
            next = of_permit(it);
        }
    }
    return next;
}

void http2_input_offer_permit(struct http2 *h2)
{
    h2->turn_changed = false;
    if (h2->n_waiting != 0) {
        http2_schedule(next_in_turn(h2));
    }
}

static void deny(struct http2_stream *s)
{
    http2_input_discard(s);
    s->permit = HTTP2_DENIED;
    http2_schedule(s);
}

/* Whether a stream waits for a permit, or would wait if the server had only this thread. */
static bool is_crowded(const struct http2 *h2)
{
    size_t permitted = h2->all->permitted_bytes;
    return h2->all->n_waiting != 0 ||
           (permitted > h2->limits->call_bytes_max / 2 && permitted != h2->permitted_bytes);
}

static void deny_the_slow(struct http2 *h2)
{
    chassis_list_foreach_safe (it, &h2->permitted) {
        struct http2_stream *s = of_permit(it);
        if (s->received >= s->permit_mark + PROGRESS_BYTES) {
            s->permit_mark = s->received;
            s->permit_ticks = 0;
        } else if (++s->permit_ticks > STALLED_TICKS) {
            rpc_report_cut(RPC_CUT_REQUEST_MEMORY, NULL, s->connection->peer.address);
            deny(s);
        }
    }
    chassis_list_foreach_safe (it, &h2->waiting) {
        if (!h2->progress && ++of_permit(it)->permit_ticks > WAIT_TICKS) {
            deny(of_permit(it));
        }
    }
    h2->progress = false;
}

/* Other threads do not tell this one when they make room, so each tick offers a permit. */
static void on_tick(struct chassis_timer *timer)
{
    struct http2 *h2 = chassis_container_of(timer, struct http2, permits);
    if (is_crowded(h2)) {
        deny_the_slow(h2);
        http2_input_offer_permit(h2);
    }
    if (h2->n_waiting != 0 || h2->permitted_bytes != 0) {
        http2_arm(h2, timer, TICK_MS);
    }
}

static void start_ticks(struct http2 *h2)
{
    if (h2->permits.slot == 0) {
        h2->permits.run = on_tick;
        http2_arm(h2, &h2->permits, TICK_MS);
    }
}

/* The latest stream of the connection that has the most waiting. */
static struct http2_stream *last_of_the_most(struct http2 *h2)
{
    struct http2_stream *last = of_permit(h2->waiting.next);
    chassis_list_foreach (it, &h2->waiting) {
        if (of_permit(it)->connection->n_waiting >= last->connection->n_waiting) {
            last = of_permit(it);
        }
    }
    return last;
}

/* When too many wait, a thread keeps only its share of them. */
static void wait_for_permit(struct http2_stream *s)
{
    struct http2 *h2 = s->h2;
    size_t most = h2->limits->call_bytes_max / WINDOW_BYTES;
    s->permit = HTTP2_WAITING;
    s->permit_ticks = 0;
    chassis_list_append(&h2->waiting, &s->permit_link);
    h2->n_waiting++;
    s->connection->n_waiting++;
    if (++h2->all->n_waiting > most && h2->n_waiting > most / h2->http->options.n_threads) {
        deny(last_of_the_most(h2));
    }
    start_ticks(h2);
}

/* Adds to the permitted bytes of all threads, if there is room. Permits take at most half of the
 * memory of calls, so that small calls go on. A thread without one may go up to three quarters, so
 * that it need not wait for the others. A single permit may have any size. */
static bool take_room(struct http2 *h2, size_t bytes)
{
    size_t most = h2->limits->call_bytes_max / 4 * (h2->permitted_bytes == 0 ? 3 : 2);
    size_t permitted = h2->all->permitted_bytes;
    while (permitted == 0 || permitted + bytes <= most) {
        if (atomic_compare_exchange_weak(&h2->all->permitted_bytes, &permitted,
                                         permitted + bytes)) {
            return true;
        }
    }
    return false;
}

static void ask_for_permit(struct http2_stream *s, size_t bytes)
{
    struct http2 *h2 = s->h2;
    if (s->permit == HTTP2_NO_PERMIT && h2->n_waiting != 0) {
        wait_for_permit(s);
    }
    if (s->permit == HTTP2_DENIED || (s->permit == HTTP2_WAITING && next_in_turn(h2) != s)) {
        return;
    }
    if (!take_room(h2, bytes)) {
        if (s->permit == HTTP2_NO_PERMIT) {
            wait_for_permit(s);
        }
        return;
    }
    if (!chassis_server_reserve(h2->server, bytes)) {
        h2->all->permitted_bytes -= bytes;
        deny(s);
        return;
    }
    http2_input_end_permit(s);
    s->permit = HTTP2_PERMITTED;
    s->permit_bytes = bytes;
    s->permit_ticks = 0;
    s->permit_mark = s->received;
    h2->permitted_bytes += bytes;
    s->connection->permitted_bytes += bytes;
    chassis_list_append(&h2->permitted, &s->permit_link);
    start_ticks(h2);
    http2_input_widen(s);
}

/* ---- messages ---- */

static enum http2_next no_memory(const struct http2_stream *s, struct chassis_error *err)
{
    chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                      "requests and answers in flight have reached the limit of %zu bytes of this "
                      "server: try again later",
                      s->h2->limits->call_bytes_max);
    return HTTP2_REFUSE;
}

static enum http2_next await(struct http2_stream *s, size_t bytes, struct chassis_error *err)
{
    size_t have = s->in.len - s->in_begin;
    if (s->permit != HTTP2_PERMITTED && have >= PROGRESS_BYTES &&
        bytes > (s->wide ? HTTP2_WIDE_WINDOW : WINDOW_BYTES)) {
        ask_for_permit(s, bytes);
    }
    if (s->permit == HTTP2_DENIED) {
        return no_memory(s, err);
    }
    if (s->permit != HTTP2_WAITING) {
        open_window(s, have - s->credited);
        s->credited = have;
    }
    return HTTP2_WAIT;
}

enum http2_next http2_input_next(struct http2_stream *s, const struct chassis_server_method *rpc,
                                 struct http2_message *ret_message, struct chassis_error *err)
{
    struct chassis_view in = http2_input(s);
    bool has_head = in.len >= CONNECT_ENVELOPE_HEAD;
    size_t len = has_head ? chassis_get_be32(in.data + 1) : 0;
    if (s->permit == HTTP2_DENIED) {
        return no_memory(s, err);
    }
    if (len > rpc->request_bytes_max) {
        chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                          "message of %zu bytes to '%s' is larger than the limit of %zu bytes", len,
                          rpc->method->path, rpc->request_bytes_max);
        return HTTP2_REFUSE;
    }
    if (has_head && in.len - CONNECT_ENVELOPE_HEAD >= len) {
        *ret_message =
            (struct http2_message){in.data[0], chassis_view(in.data + CONNECT_ENVELOPE_HEAD, len)};
        return HTTP2_MESSAGE;
    }
    if (!s->input_ended) {
        return await(s, CONNECT_ENVELOPE_HEAD + len, err);
    }
    if (!http2_input_is_whole(s)) {
        return HTTP2_WAIT;
    }
    if (in.len != 0) {
        chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                          "the request ends within a message: %zu bytes came", in.len);
    }
    return in.len != 0 ? HTTP2_REFUSE : HTTP2_END;
}
