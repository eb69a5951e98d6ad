/* A connection: its socket, its time limits, and its end.
 *
 * A limit counts from the beginning of a wait, so a client that sends one byte a second is cut off like
 * one that sends none. */
#include <errno.h>
#include <sys/param.h>

#include "http/http1/internal.h"

enum {
    READ_BYTES = 64 << 10,
    AHEAD_BYTES = 16 << 10, /* with so many unused ones, reading pauses */
    STEPS_IN_A_ROW = 32,
};

void http1_connection_free(struct http1_connection *c)
{
    struct http_listener *l = c->listener;
    http1_end_turn(c);
    net_listener_release(&l->net, c->peer.admitted);
    net_surplus_remove(&l->http->acceptor, &c->surplus);
    chassis_gauge_add(l->http->connections, -1);
    c->h1->n_connections--;
    c->h1->server->n_connections[l->kind]--;
    net_connection_close(&c->net);
    chassis_cancel(c->h1->home.executor, &c->timer);
    chassis_list_remove(&c->link);
    chassis_list_remove(&c->due);
    chassis_buf_fini(&c->in);
    free(c);
}

/* ---- time limits ---- */

static uint64_t limit_ns(const struct http1_connection *c)
{
    const struct chassis_http_options *o = &c->listener->http->options;
    bool idle = c->wait == HTTP1_FOR_HEAD || c->wait == HTTP1_FOR_ROOM;
    uint64_t ms = idle ? o->idle_timeout_ms : o->upload_timeout_ms;
    if (!c->peer.admitted && c->wait != HTTP1_FOR_BODY) {
        ms = MIN(ms, NET_REFUSED_MS);
    } else if (c->surplus.listed && c->wait == HTTP1_FOR_HEAD) {
        ms = MIN(ms, NET_SCARCE_MS);
    }
    uint64_t ns = ms * CHASSIS_NS_PER_MS;
    return c->wait == HTTP1_FOR_PIECE ? ns - MIN(ns, c->turn.waited_ns) : ns;
}

static void begin_wait(struct http1_connection *c, enum http1_wait wait)
{
    if (c->wait == HTTP1_FOR_PIECE) {
        c->turn.waited_ns += chassis_os_monotonic_ns() - c->since_ns;
    }
    c->wait = wait;
    c->since_ns = chassis_os_monotonic_ns();
    c->until_ns = c->since_ns + limit_ns(c);
    if (c->timer.slot == 0 || c->until_ns < c->timer.due_ns) {
        chassis_post_after(c->h1->home.executor, &c->timer, c->until_ns - c->since_ns);
    }
}

/* Fails a slow request with 408. Only time spent waiting for the client counts. An answer that does
 * not need the body waits for it no longer. */
static void enforce_upload_rate(struct http1_connection *c)
{
    struct http1_turn *t = &c->turn;
    http_enforce_body_rate(t->exchange, t->uploaded - t->uploaded_before);
    if (t->exchange->phase == HTTP_DECIDED) {
        http_send_answer(t->exchange);
    }
    t->uploaded_before = t->uploaded;
    t->waited_ns = 0;
    c->wait = HTTP1_FOR_NOTHING;
    http1_schedule(c);
}

/* Closes the connection if the client of a long call has vanished or does not read. Keep-alive
 * begins only now, so that short calls do not pay for it. It would wake a device that sleeps. */
static void check_reader(struct http1_connection *c)
{
    const struct chassis_http_options *o = &c->listener->http->options;
    bool too_slow = c->wait != HTTP1_FOR_CALL &&
                    (!c->peer.admitted || rpc_reader_is_too_slow(o->server, c->since_ns));
    if (too_slow && c->turn.exchange != NULL) {
        http_report_cut(c->turn.exchange, RPC_CUT_READING);
    } else if (too_slow) {
        rpc_report_cut(RPC_CUT_READING, NULL, c->peer.address);
    }
    if (too_slow || net_connection_is_unreachable(&c->net)) {
        http1_connection_free(c);
        return;
    }
    if (o->only == NULL) {
        net_connection_keep_alive(&c->net);
    }
    chassis_post_after(c->h1->home.executor, &c->timer, limit_ns(c));
}

static void on_timer(struct chassis_timer *timer)
{
    struct http1_connection *c = chassis_container_of(timer, struct http1_connection, timer);
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (now_ns < c->until_ns) {
        chassis_post_after(c->h1->home.executor, timer, c->until_ns - now_ns);
    } else if (c->wait == HTTP1_FOR_BODY || c->wait == HTTP1_FOR_PIECE) {
        enforce_upload_rate(c);
    } else if (c->wait == HTTP1_FOR_CALL || c->wait == HTTP1_FOR_ROOM || http1_is_delivering(c)) {
        check_reader(c);
    } else {
        if (c->wait == HTTP1_FOR_HEAD && http1_unread(c) != 0) {
            rpc_report_cut(RPC_CUT_SENDING, NULL, c->peer.address);
        }
        http1_connection_free(c);
    }
}

/* ---- the socket ---- */

static void receive(struct http1_connection *c)
{
    struct chassis_buf *in = &c->h1->in;
    in->len = 0;
    if (net_connection_read(&c->net, in, READ_BYTES, NULL) != 0) {
        c->input = HTTP1_INPUT_ENDED;
    }
    if (c->in_begin != 0) {
        http_compact(&c->in, &c->in_begin);
    }
    if (in->len != 0) {
        if (in->len < HTTP_SPARE_BUF_BYTES) {
            http_buf_prepare(&c->h1->home.spare_bufs, &c->in);
        }
        chassis_buf_append_view(&c->in, chassis_buf_view(in));
    }
}

static void on_ready(struct chassis_socket *socket, unsigned events)
{
    struct http1_connection *c = chassis_container_of(socket, struct http1_connection, net.socket);
    if ((events & (CHASSIS_SOCKET_FAILED | CHASSIS_SOCKET_ENDED)) != 0) {
        events &= chassis_socket_poll(socket->fd); /* the report may be of an earlier socket */
    }
    if ((events & CHASSIS_SOCKET_READ) != 0) {
        receive(c);
    } else if ((events & CHASSIS_SOCKET_FAILED) != 0 && c->state == HTTP1_UPGRADED) {
        c->net.error = -ECONNRESET;
    } else if ((events & CHASSIS_SOCKET_FAILED) != 0) {
        http1_move(c, HTTP1_OVER);
    } else if ((events & CHASSIS_SOCKET_ENDED) != 0) {
        c->input = HTTP1_INPUT_ENDING;
    }
    http1_schedule(c);
}

/* A client that has closed its sending side may be gone, and then its call is to be cancelled. So it is
 * sent what may precede any answer. If it is gone, that brings a reset. Once is enough, but
 * an answer of HTTP/1.0 counts on its beginning having been sent. */
static bool may_still_read(struct http1_connection *c)
{
    struct http1_turn *t = &c->turn;
    if (!t->probed && !t->head_sent && c->net.tls == NULL) {
        if (t->exchange->old) {
            net_connection_write(&c->net, chassis_view_str(HTTP1_VERSION));
        } else if (!c->probed) {
            net_connection_write(&c->net, chassis_view_str(HTTP1_CONTINUE));
        }
        t->probed = c->probed = true;
    }
    return t->probed;
}

static bool should_close(struct http1_connection *c, enum http1_wait wait)
{
    if (c->state == HTTP1_UPGRADED) {
        return false; /* its step handles the end of the input, and a failure */
    }
    if (c->state == HTTP1_OVER || c->net.error != 0) {
        return true;
    }
    if (wait == HTTP1_FOR_CALL) {
        return c->input != HTTP1_INPUT_OPEN && !may_still_read(c);
    }
    return wait != HTTP1_FOR_ROOM && c->input == HTTP1_INPUT_ENDED;
}

/* Reading goes on during a call, so that a usual request changes no watch. */
static void watch(struct http1_connection *c)
{
    enum net_reading reading = NET_READING;
    if (c->input == HTTP1_INPUT_ENDED ||
        (c->wait != HTTP1_FOR_HEAD && http1_unread(c) >= AHEAD_BYTES)) {
        reading = c->input == HTTP1_INPUT_OPEN ? NET_READING_PAUSED : NET_READING_OVER;
    }
    net_connection_want_read(&c->net, reading);
    net_connection_want_write(&c->net, c->wait == HTTP1_FOR_ROOM);
}

/* After many steps the other connections get their turn: room is reported in the next iteration. */
static enum http1_wait run_steps(struct http1_connection *c)
{
    if (net_connection_unsent(&c->net) != 0) {
        net_connection_flush(&c->net);
    }
    for (unsigned i = 0; i < STEPS_IN_A_ROW && net_connection_unsent(&c->net) == 0 &&
                         (c->net.error == 0 || c->state == HTTP1_UPGRADED);
         i++) {
        enum http1_wait wait = http1_step(c);
        if (wait != HTTP1_FOR_NOTHING) {
            return wait;
        }
    }
    return HTTP1_FOR_ROOM;
}

/* Reads on after an upgraded connection has failed, because the kernel keeps what had arrived. Such a
 * socket would be reported all the time, so it is not watched. */
static void read_remains(struct http1_connection *c, enum http1_wait wait)
{
    uint64_t before = c->net.received;
    bool needs_input = http1_unread(c) == 0 && c->input != HTTP1_INPUT_ENDED;
    net_connection_detach(&c->net);
    if (needs_input) {
        receive(c);
        c->input = c->net.received == before ? HTTP1_INPUT_ENDED : c->input;
    }
    if (needs_input || wait == HTTP1_FOR_ROOM || !c->turn.exchange->output_failed) {
        http1_schedule(c);
    }
}

void http1_connection_run(struct http1_connection *c)
{
    uint64_t before = c->net.sent + c->turn.uploaded;
    enum http1_wait wait = run_steps(c);
    if (should_close(c, wait)) {
        http1_connection_free(c);
        return;
    }
    if (c->net.error != 0) {
        read_remains(c, wait);
    }
    if (http1_unread(c) == 0) {
        http_buf_recycle(&c->h1->home.spare_bufs, &c->in);
        c->in_begin = 0;
    }
    if (wait != c->wait || (wait == HTTP1_FOR_ROOM && c->net.sent + c->turn.uploaded != before)) {
        begin_wait(c, wait);
    }
    watch(c);
}

void http1_connection_open(struct chassis_task *task)
{
    struct http1_connection *c = chassis_container_of(task, struct http1_connection, open);
    c->timer.run = on_timer;
    chassis_list_init(&c->due);
    chassis_list_append(&c->h1->connections, &c->link);
    if (net_connection_attach(&c->net, c->h1->loop, on_ready) != 0) {
        http1_connection_free(c);
        return;
    }
    on_ready(&c->net.socket, CHASSIS_SOCKET_READ);
}
