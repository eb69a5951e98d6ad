/* A connection: from bytes to frames and back, its time limits, and its end. */
#include <sys/param.h>

#include "base/array.h"
#include "base/unix_address.h"
#include "http/http2/internal.h"

enum {
    WINDOW_BYTES = 8 << 20, /* it is opened as data comes: the streams' windows bound memory */
    WRITE_BYTES = 64 << 10,
    WRITES_MAX = 4,           /* in one iteration */
    GOODBYE_MS = 1000,        /* for the answer to the last ping, and for the client's FIN */
    GOODBYE_BYTES = 256,      /* the frames that end a connection take less */
    GREETING_MS = 10000,      /* for the SETTINGS of a client of the gRPC port */
    QUIET_MS = 1000,          /* longest time in which bytes arrive and none leave */
    BACKLOG_BYTES = 16 << 10, /* fewer unread bytes do not stop a client from reading a ping */
    SPARE_FRAMES = 2000,      /* that may wait to be sent, beyond those of open streams */
};

static const uint8_t goodbye[8] = {'g', 'o', 'o', 'd', 'b', 'y', 'e', 0};
static const uint8_t keepalive[8] = {0};

static uint64_t ns(uint64_t ms)
{
    return ms * CHASSIS_NS_PER_MS;
}

static void arm(struct http2_connection *c, uint64_t delay_ns)
{
    c->timer_fired = false;
    chassis_post_after(c->h2->home.executor, &c->timer, delay_ns);
}

static void close_streams(struct http2_connection *c)
{
    chassis_list_foreach (it, &c->streams) {
        http2_stream_stop(chassis_list_entry(it, struct http2_stream, link), HTTP2_STREAM_CLOSED);
    }
    nghttp2_session_del(c->session);
    c->session = NULL;
}

/* Connections of the gRPC ports are no connections of HTTP to the user. */
static void show(const struct http_listener *l, int change)
{
    if (!l->grpc_only) {
        chassis_gauge_add(l->http->connections, change);
    }
}

/* Counts the connection as admitted or as refused. Other threads do the same meanwhile. */
static void admit(struct http2_connection *c)
{
    struct http_listener *l = c->listener;
    size_t n = l->n_http2;
    while (!c->peer.admitted && n < l->http2_max) {
        c->peer.admitted = atomic_compare_exchange_weak(&l->n_http2, &n, n + 1);
    }
    if (!c->peer.admitted) {
        l->n_http2_refused++;
    }
    show(l, 1);
}

static void release(struct http2_connection *c)
{
    struct http_listener *l = c->listener;
    atomic_fetch_sub(c->peer.admitted ? &l->n_http2 : &l->n_http2_refused, 1);
    show(l, -1);
}

void http2_connection_close(struct http2_connection *c)
{
    struct http2 *h2 = c->h2;
    if (c->state == HTTP2_CLOSED) {
        return;
    }
    c->state = HTTP2_CLOSED;
    net_connection_close(&c->net);
    chassis_cancel(h2->home.executor, &c->timer);
    chassis_cancel(h2->home.executor, &c->window_timer);
    chassis_list_remove(&c->unread);
    close_streams(c);
    chassis_buf_fini(&c->early);
    release(c);
    h2->n_open--;
    http2_schedule_flush(c);
}

static void cut_off(struct http2_connection *c, const char *why)
{
    chassis_log_debug(c->h2->http->log, "connection of HTTP/2 cut off", chassis_f_str("why", why),
                      chassis_f_str("peer", c->peer.address));
    http2_connection_close(c);
}

/* ---- reading ---- */

/* NULL, or why the connection has to end. nghttp2 answers most errors by itself, with GOAWAY. */
static const char *parse(struct http2_connection *c, uint8_t *data, size_t len)
{
    size_t frames = http2_scan(&c->scanner, data, len);
    http2_budget_renew(&c->budget, c->heard_ns);
    ssize_t n = nghttp2_session_mem_recv(c->session, data, len);
    if (n < 0) {
        return nghttp2_strerror((int)n);
    }
    /* Not in a callback: nghttp2 before 1.68.1 may then fail an assertion (CVE-2026-27135). */
    if (!http2_budget_spend(&c->budget, frames)) {
        nghttp2_session_terminate_session(c->session, NGHTTP2_ENHANCE_YOUR_CALM);
    }
    size_t most = 3 * c->n_streams + SPARE_FRAMES + c->h2->limits->streams_max;
    return nghttp2_session_get_outbound_queue_size(c->session) > most ? "it sends and does not read"
                                                                      : NULL;
}

/* On a slow link a client's ping waits behind its own large request, and would time out. But a
 * client does not ping while it receives something. So it is sent a frame without effect.
 * Its machine's acknowledgements wait there too. If they do, only our ping judges the connection. */
static void show_life(struct http2_connection *c)
{
    if (c->unanswered_ns == 0) {
        c->unanswered_ns = c->heard_ns;
    } else if (c->heard_ns - c->unanswered_ns >= ns(QUIET_MS)) {
        c->unanswered_ns = c->heard_ns;
        if (net_connection_acknowledged(&c->net) < c->net.sent) {
            c->limits_unacknowledged = false;
            net_connection_limit_unacknowledged(&c->net, 0);
        }
        nghttp2_submit_window_update(c->session, NGHTTP2_FLAG_NONE, 0, 1);
    }
}

static void receive(struct http2_connection *c)
{
    struct chassis_buf *in = &c->h2->in;
    uint64_t before = c->net.received;
    chassis_buf_clear(in);
    if (c->early.len != 0) {
        chassis_buf_append_view(in, chassis_buf_view(&c->early));
        chassis_buf_fini(&c->early);
    }
    int rc = net_connection_read(&c->net, in, HTTP2_READ_BYTES, NULL);
    const char *fault = NULL;
    if (c->state != HTTP2_LINGERING && (in->len != 0 || c->net.received != before)) {
        c->heard_ns = chassis_os_monotonic_ns();
        c->decoded_bytes = 0;
        show_life(c);
        fault = parse(c, in->data, in->len);
    }
    if (fault != NULL) {
        cut_off(c, fault);
    } else if (rc != 0) {
        http2_connection_close(c);
    }
}

static void on_ready(struct chassis_socket *socket, unsigned events)
{
    struct http2_connection *c = chassis_container_of(socket, struct http2_connection, net.socket);
    if ((events & CHASSIS_SOCKET_READ) != 0) {
        http2_schedule_read(c);
    }
    if ((events & CHASSIS_SOCKET_WRITE) != 0) {
        http2_schedule_flush(c);
    }
}

/* ---- writing ---- */

static void watch_window(struct http2_connection *c)
{
    if (c->limits_unacknowledged && c->net.sent > c->window_end && c->window_timer.slot == 0) {
        http2_arm(c->h2, &c->window_timer, c->h2->limits->keepalive_timeout_ms / 5 + 1);
    }
}

/* The kernel's limit is meant for a dead machine, but it also counts the time of a shut window.
 * A proxy shuts its window while its own client pauses. */
static void check_window(struct chassis_timer *timer)
{
    struct http2_connection *c = chassis_container_of(timer, struct http2_connection, window_timer);
    struct net_window window = net_connection_window(&c->net);
    bool limits = c->limits_unacknowledged && !window.shut;
    net_connection_limit_unacknowledged(&c->net, limits ? c->h2->limits->keepalive_timeout_ms : 0);
    c->window_end = window.end;
    watch_window(c);
}

/* Writes one batch of frames. False: the session has failed. */
static bool write_frames(struct http2_connection *c, bool *ret_more)
{
    struct chassis_buf *frames = &c->h2->out;
    const uint8_t *frame;
    ssize_t n = 0;
    chassis_buf_clear(frames);
    while (frames->len < WRITE_BYTES && (n = nghttp2_session_mem_send(c->session, &frame)) > 0) {
        chassis_buf_append(frames, frame, (size_t)n);
    }
    *ret_more = n > 0;
    if (n >= 0 && frames->len != 0) {
        net_connection_write(&c->net, chassis_buf_view(frames));
    }
    return n >= 0;
}

static void linger(struct http2_connection *c)
{
    net_connection_shutdown(&c->net);
    c->state = HTTP2_LINGERING;
    close_streams(c);
    c->acknowledged = net_connection_acknowledged(&c->net);
    arm(c,
        ns(http2_connection_is_delivering(c) ? c->h2->limits->keepalive_timeout_ms : GOODBYE_MS));
}

static void write_all(struct http2_connection *c)
{
    struct net_connection *net = &c->net;
    uint64_t before = net->sent;
    bool more = true, ok = true;
    if (net_connection_unsent(net) != 0) {
        net_connection_flush(net);
    }
    bool has_read = net->sent != before; /* the client has made room in a full socket */
    for (unsigned i = 0; ok && more && net_connection_unsent(net) == 0 && i < WRITES_MAX; i++) {
        ok = write_frames(c, &more);
    }
    if (!ok || net->error != 0) {
        http2_connection_close(c);
        return;
    }
    if (net->sent != before) {
        c->wrote_ns = chassis_os_monotonic_ns();
        c->heard_ns = has_read ? c->wrote_ns : c->heard_ns;
        c->unanswered_ns = 0;
        watch_window(c);
    }
    if (!more && net_connection_unsent(net) == 0 && !nghttp2_session_want_read(c->session) &&
        !nghttp2_session_want_write(c->session)) {
        linger(c);
    } else {
        net_connection_want_write(net, more);
    }
}

void http2_connection_flush(struct http2_connection *c)
{
    if (c->state < HTTP2_LINGERING) {
        write_all(c);
    }
    chassis_list_remove(&c->unflushed);
    if (c->state == HTTP2_CLOSED && c->n_streams == 0) {
        chassis_list_remove(&c->link);
        free(c);
    }
}

/* ---- leaving (RFC 9113, 6.8): no request is lost between the two GOAWAY ---- */

void http2_connection_leave(struct http2_connection *c)
{
    if (c->state == HTTP2_OPEN) {
        c->state = HTTP2_NOTIFIED;
        nghttp2_submit_shutdown_notice(c->session);
        http2_schedule_flush(c);
        arm(c, ns(GOODBYE_MS));
    }
}

/* nghttp2 would send the ping before the notice, so it is submitted when that has left. */
void http2_connection_notified(struct http2_connection *c)
{
    if (c->state == HTTP2_NOTIFIED) {
        nghttp2_submit_ping(c->session, NGHTTP2_FLAG_NONE, goodbye);
    }
}

static void name_last_stream(struct http2_connection *c)
{
    c->state = HTTP2_LEAVING;
    nghttp2_submit_goaway(c->session, NGHTTP2_FLAG_NONE,
                          nghttp2_session_get_last_proc_stream_id(c->session), NGHTTP2_NO_ERROR,
                          NULL, 0);
    http2_schedule_flush(c);
}

void http2_connection_pong(struct http2_connection *c, const uint8_t data[8])
{
    if (c->n_pings != 0 && memcmp(data, keepalive, sizeof keepalive) == 0 && --c->n_pings == 0) {
        c->known_read = c->before_ping;
    }
    if (c->state == HTTP2_NOTIFIED && memcmp(data, goodbye, sizeof goodbye) == 0) {
        name_last_stream(c);
    }
}

/* ---- time limits; each returns when to look again ---- */

/* Whether the client's machine has acknowledged bytes before `position` since the last time that
 * this was asked. On a slow link the kernel holds what takes longer to send than our limits allow. */
static bool is_receiving(struct http2_connection *c, uint64_t position)
{
    uint64_t before = c->acknowledged;
    c->acknowledged = net_connection_acknowledged(&c->net);
    return before < position && c->acknowledged > before;
}

/* If the socket were closed now, the client's next frame would get a reset, and with it the kernel
 * would drop the answers that it still holds. */
bool http2_connection_is_delivering(const struct http2_connection *c)
{
    return c->state != HTTP2_CLOSED &&
           net_connection_acknowledged(&c->net) + GOODBYE_BYTES < c->net.sent;
}

/* Whether the unanswered ping may wait behind answers, on a machine that is alive. A proxy stops
 * reading while its own client is behind. The chassis' clients always read. */
static bool has_backlog(const struct http2_connection *c)
{
    return !c->from_chassis && c->before_ping >= c->known_read + BACKLOG_BYTES &&
           (c->acknowledged > c->before_ping || net_connection_window(&c->net).shut);
}

static bool takes_work(struct http2_connection *c)
{
    chassis_list_foreach (it, &c->streams) {
        const struct http2_stream *s = chassis_list_entry(it, struct http2_stream, link);
        if (rpc_call_takes_work(s->exchange != NULL ? s->exchange->call : s->grpc.call)) {
            return true;
        }
    }
    return false;
}

/* Closing a connection without calls is not worth a warning. */
static void cut_slow_client(struct http2_connection *c, enum rpc_cut_reason reason)
{
    if (c->n_streams != 0) {
        rpc_report_cut(reason, NULL, c->peer.address);
    }
    http2_connection_close(c);
}

static uint64_t keep_alive(struct http2_connection *c, uint64_t now_ns)
{
    const struct chassis_server_options *o = c->h2->limits;
    /* A ping may wait behind a download, whose client has longer to read. */
    uint64_t timeout_ms =
        c->carries_grpc ? o->keepalive_timeout_ms : c->h2->http->options.upload_timeout_ms;
    c->ping_ns = c->heard_ns >= c->ping_ns ? 0 : c->ping_ns;
    if (c->ping_ns == 0 && now_ns < c->heard_ns + ns(o->keepalive_ms)) {
        return c->heard_ns + ns(o->keepalive_ms);
    }
    if (c->ping_ns == 0) {
        c->ping_ns = now_ns;
        c->before_ping = c->net.sent + net_connection_unsent(&c->net);
        c->acknowledged = net_connection_acknowledged(&c->net);
        nghttp2_submit_ping(c->session, NGHTTP2_FLAG_NONE, keepalive);
        c->n_pings++;
        http2_schedule_flush(c);
    } else if (now_ns < c->ping_ns + ns(timeout_ms)) {
        return c->ping_ns + ns(timeout_ms);
    } else if (is_receiving(c, c->before_ping)) {
        c->ping_ns = now_ns;
    } else if (!has_backlog(c) || takes_work(c)) {
        cut_slow_client(c, RPC_CUT_PING);
    } else if (rpc_reader_is_too_slow(c->h2->server, c->ping_ns)) {
        cut_slow_client(c, RPC_CUT_READING);
    } else {
        net_connection_keep_alive(&c->net);
        return now_ns + ns(timeout_ms);
    }
    return c->ping_ns + ns(timeout_ms);
}

static uint64_t leave_if_idle(struct http2_connection *c, uint64_t now_ns, uint64_t idle_ns)
{
    uint64_t since_ns = now_ns;
    if (c->n_streams <= 1) { /* a head that never ends does not count as a request */
        struct http2_stream *s = chassis_list_entry(c->streams.next, struct http2_stream, link);
        since_ns = c->n_streams == 0 || s->state == HTTP2_STREAM_HEAD ? c->used_ns : now_ns;
    }
    if (now_ns < since_ns + idle_ns) {
        return since_ns + idle_ns;
    }
    if (c->n_streams == 0 && c->net.sent >= c->known_read + BACKLOG_BYTES &&
        !rpc_reader_is_too_slow(c->h2->server, c->used_ns)) {
        return keep_alive(c, now_ns); /* a close could destroy an answer that is still being read */
    }
    if (c->state == HTTP2_LEAVING) {
        cut_slow_client(c, RPC_CUT_SENDING);
    }
    http2_connection_leave(c);
    return now_ns + ns(GOODBYE_MS);
}

static uint64_t watch_client(struct http2_connection *c, uint64_t now_ns, uint64_t idle_ns)
{
    if (c->carries_grpc) {
        return keep_alive(c, now_ns);
    }
    uint64_t leave_ns = leave_if_idle(c, now_ns, idle_ns);
    uint64_t ping_ns = c->n_streams != 0 && c->state != HTTP2_CLOSED
                           ? keep_alive(c, now_ns)
                           : now_ns + ns(c->h2->limits->keepalive_ms);
    return c->state == HTTP2_NOTIFIED ? leave_ns : MIN(leave_ns, ping_ns);
}

static void check_time_limits(struct http2_connection *c)
{
    uint64_t idle_ns = ns(c->h2->http->options.idle_timeout_ms);
    uint64_t now_ns = chassis_os_monotonic_ns(), next_ns = now_ns + ns(GOODBYE_MS);
    bool stuck = net_connection_unsent(&c->net) != 0 && now_ns >= c->wrote_ns + idle_ns;
    if (stuck && is_receiving(c, c->net.sent)) {
        c->wrote_ns = c->heard_ns = now_ns;
    } else if (stuck && rpc_reader_is_too_slow(c->h2->server, c->wrote_ns)) {
        cut_slow_client(c, RPC_CUT_READING);
    } else if (c->listener->grpc_only && !c->greeted && now_ns >= c->used_ns + ns(GREETING_MS)) {
        cut_off(c, "it does not begin with HTTP/2");
    } else if (c->state == HTTP2_NOTIFIED) {
        c->ignores_goaway = true;
        name_last_stream(c);
    } else if (!c->peer.admitted) {
        http2_connection_leave(c);
    } else {
        next_ns = watch_client(c, now_ns, idle_ns);
    }
    if (c->state != HTTP2_CLOSED) {
        arm(c, next_ns - MIN(next_ns, now_ns));
    }
}

void http2_connection_read(struct http2_connection *c)
{
    chassis_list_remove(&c->unread);
    receive(c);
    http2_schedule_flush(c);
    if (c->timer_fired && c->state != HTTP2_CLOSED) {
        check_time_limits(c);
    }
}

static void on_timer(struct chassis_timer *timer)
{
    struct http2_connection *c = chassis_container_of(timer, struct http2_connection, timer);
    if (c->state == HTTP2_LINGERING && is_receiving(c, c->net.sent) &&
        http2_connection_is_delivering(c)) {
        arm(c, ns(c->h2->limits->keepalive_timeout_ms));
    } else if (c->state == HTTP2_LINGERING || (!c->peer.admitted && c->state != HTTP2_OPEN)) {
        http2_connection_close(c);
    } else { /* a read comes first: our own delay must not count against the client */
        c->timer_fired = true;
        http2_schedule_read(c);
    }
}

void http2_connection_carries_grpc(struct http2_connection *c)
{
    if (!c->carries_grpc && c->state == HTTP2_OPEN && c->peer.admitted) {
        arm(c, ns(c->h2->limits->keepalive_ms));
    }
    c->carries_grpc = true;
}

/* ---- the beginning ---- */

void http2_connection_open(struct chassis_task *task)
{
    struct http2_connection *c = chassis_container_of(task, struct http2_connection, open);
    struct http2 *h2 = c->h2;
    const struct http_listener *l = c->listener;
    const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, h2->limits->streams_max},
        {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1},
        {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE,
         (uint32_t)(HTTP2_HEAD_BYTES_MAX + h2->head_bytes_max)},
    };
    /* Many programs on grpc-go send a socket's path as :authority, which nghttp2 refuses. So its checks
     * of messages are off there, frames.c makes those that gRPC needs, and nothing else is served. */
    c->on_unix_socket = unix_address_path(c->peer.address) != NULL;
    nghttp2_option_set_no_http_messaging(h2->option, c->on_unix_socket);
    nghttp2_mem allocator = http2_session_memory_get_allocator(&h2->session_memory);
    int rc = nghttp2_session_server_new3(&c->session, h2->callbacks, c, h2->option, &allocator);
    CHASSIS_ASSERT(rc == 0);
    nghttp2_submit_settings(c->session, NGHTTP2_FLAG_NONE, settings, ARRAY_LEN(settings));
    nghttp2_session_set_local_window_size(c->session, NGHTTP2_FLAG_NONE, 0, WINDOW_BYTES);
    c->carries_grpc = l->grpc_only; /* so a channel stays open before its first call, too */
    if (l->grpc_only) {
        c->limits_unacknowledged = true;
        c->window_timer.run = check_window;
        net_connection_limit_unacknowledged(&c->net, h2->limits->keepalive_timeout_ms);
    }
    admit(c);
    chassis_list_append(&h2->connections, &c->link);
    chassis_list_init(&c->unread);
    chassis_list_init(&c->unflushed);
    chassis_list_init(&c->streams);
    c->heard_ns = c->wrote_ns = c->used_ns = chassis_os_monotonic_ns();
    http2_scanner_init(&c->scanner);
    http2_budget_init(&c->budget, c->heard_ns);
    c->timer.run = on_timer;
    uint64_t first_ms = l->grpc_only ? GREETING_MS : h2->http->options.idle_timeout_ms;
    arm(c, ns(c->peer.admitted ? MIN(first_ms, h2->limits->keepalive_ms) : NET_REFUSED_MS));
    if (!c->peer.admitted && l->n_http2_refused > HTTP_REFUSED_MAX) {
        cut_off(c, "there are too many connections");
    } else if (net_connection_attach(&c->net, h2->loop, on_ready) != 0) {
        cut_off(c, "its socket cannot be watched");
    } else {
        http2_schedule_read(c);
    }
    if (l->leaving) {
        http2_connection_leave(c);
    }
}
