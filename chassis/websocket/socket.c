/* A socket at its home: reads and writes frames, pings, and closes. */
#include "rpc/memory.h"
#include "websocket/internal.h"

enum {
    CLOSE_MS = 1000,        /* for the handler at a stop, and for the client's Close frame */
    LAST_HANDLER_MS = 3000, /* from the end of the client's input until a busy call is cancelled */
    STALL_MS = 1000,        /* a message that stalls this long may lose its memory to others */
    UNCOUNTED_BYTES = 4096  /* of an unfinished message */
};

/* What other threads change. */
struct snapshot {
    size_t queued_bytes;
    unsigned close_code;
    bool wants_message, must_drain, overflowed, ended;
};

static struct snapshot take_snapshot(struct websocket *ws)
{
    pthread_mutex_lock(&ws->x->mutex);
    struct snapshot now = {ws->queue.bytes, ws->close_code, ws->x->wants_piece,
                           ws->must_drain,  ws->overflowed, ws->ended};
    pthread_mutex_unlock(&ws->x->mutex);
    return now;
}

static void arm_timer(struct websocket *ws, struct chassis_timer *timer, uint64_t ms)
{
    chassis_post_after(ws->x->home->executor, timer, ms * CHASSIS_NS_PER_MS);
}

/* Sets how much of the memory of all calls the input has. False if there is not so much. */
static bool reserve_input(struct websocket *ws, size_t bytes)
{
    struct chassis_server *server = ws->x->http->options.server;
    if (bytes <= ws->reserved_bytes) {
        chassis_server_unreserve(server, ws->reserved_bytes - bytes);
    } else if (!chassis_server_reserve(server, bytes - ws->reserved_bytes)) {
        return false;
    }
    ws->reserved_bytes = bytes;
    return true;
}

static void forget_message(struct websocket *ws)
{
    chassis_buf_fini(&ws->waiting.data);
    ws->waiting.kind = WS_NONE;
    reserve_input(ws, 0);
    chassis_cancel(ws->x->home->executor, &ws->stall);
}

/* Warns, once a second, if messages have arrived that no handler will get. */
static void report_unhandled_messages(struct websocket *ws)
{
    static _Atomic uint64_t warn_again_ns;
    uint64_t now_ns = chassis_os_monotonic_ns();
    if ((ws->waiting.kind != WS_TEXT && ws->waiting.kind != WS_BINARY) || now_ns < warn_again_ns) {
        return;
    }
    warn_again_ns = now_ns + CHASSIS_NS_PER_S;
    chassis_log_warn(ws->x->http->log, "a WebSocket has ended before all its messages were handled",
                     chassis_f_str("method", ws->x->rpc->method->path),
                     chassis_f_str("peer", ws->x->peer.address),
                     chassis_f_u64("code", take_snapshot(ws).close_code));
}

static void move_state(struct websocket *ws, enum ws_state to)
{
    CHASSIS_ASSERT(to > ws->state);
    ws->state = to;
    if (to == WS_FINISHED) {
        report_unhandled_messages(ws);
        ws_reader_fini(&ws->reader);
        forget_message(ws);
    } else {
        arm_timer(ws, &ws->timer, CLOSE_MS);
    }
}

/* RFC 6455, 7.1.7: says why, and reads nothing more. */
static void fail_connection(struct websocket *ws, unsigned code, const char *why)
{
    ws->fault = why;
    ws_queue_close(ws, code, why);
    move_state(ws, WS_FINISHED);
}

static void fail_for_memory(struct websocket *ws)
{
    http_report_cut(ws->x, RPC_CUT_REQUEST_MEMORY);
    fail_connection(ws, WS_TRY_AGAIN_LATER,
                    "messages in flight have reached service.limits.call_bytes");
}

static bool is_end_waiting(const struct websocket *ws)
{
    return ws->waiting.kind == WS_CLOSE || ws->waiting.kind == WS_FAULT;
}

static void answer_end(struct websocket *ws)
{
    if (ws->waiting.kind == WS_FAULT) {
        fail_connection(ws, ws->waiting.code, ws->waiting.why);
        return;
    }
    ws_queue_close(ws, ws->waiting.code, "");
    move_state(ws, WS_FINISHED);
}

static void close_for_drain(struct websocket *ws)
{
    ws_queue_close(ws, WS_GOING_AWAY, "the service is shutting down");
}

/* ---- timers ---- */

/* A pong cannot be expected while we do not read, or soon if much was sent before its ping. */
static bool is_pong_overdue(const struct websocket *ws)
{
    const struct ws_keepalive *k = &ws->keepalive;
    if (k->ping_end == 0 || k->heard || ws->is_lost || ws->waiting.kind != WS_NONE) {
        return false;
    }
    return k->ping_end - k->known_read <= WS_WRITE_BYTES ||
           rpc_reader_is_too_slow(ws->x->http->options.server, k->moved_ns);
}

/* Pings the client, or cuts it off. A miss is checked once more, because this thread may have been
 * held up while the pong arrived. */
static void check_client(struct websocket *ws)
{
    struct ws_keepalive *k = &ws->keepalive;
    struct snapshot now = take_snapshot(ws);
    if (ws->written > k->written_before + WS_HEAD_BYTES_MAX) { /* more than a ping */
        k->moved_ns = chassis_os_monotonic_ns();
    } else if (now.overflowed) { /* it keeps frames alive that it is hardly charged for */
        ws->x->wire->abort(ws->x);
        return;
    }
    k->written_before = ws->written;
    k->misses = now.close_code == 0 && is_pong_overdue(ws) ? k->misses + 1 : 0;
    k->heard = false;
    if (k->misses > 1) {
        http_report_cut(ws->x, RPC_CUT_PING);
        ws->x->wire->abort(ws->x);
        return;
    }
    if (k->ping_end == 0) {
        k->ping_end = ws->written + now.queued_bytes + 2;
    }
    ws_queue_control(ws, WS_PING, chassis_view(NULL, 0));
    arm_timer(ws, &ws->timer, k->misses != 0 ? CLOSE_MS : ws->route->ping_interval_ms);
}

/* Whether the client's Close frame is held up: by our handler, or at a stop by a message that still
 * arrives. A stop has its grace as the limit. */
static bool is_close_delayed(struct websocket *ws)
{
    return ws->waiting.kind != WS_NONE ||
           (ws->reader.kind != WS_NONE && ws->keepalive.heard && take_snapshot(ws).must_drain);
}

static void on_timer(struct chassis_timer *timer)
{
    struct websocket *ws = chassis_container_of(timer, struct websocket, timer);
    if (ws->state == WS_DRAINING) {
        close_for_drain(ws);
    } else if (ws->state == WS_CLOSE_SENT && is_close_delayed(ws)) {
        ws->keepalive.heard = false;
        arm_timer(ws, timer, CLOSE_MS);
    } else if (ws->state == WS_CLOSE_SENT) {
        move_state(ws, WS_FINISHED);
        ws->x->wire->resume(ws->x);
    } else {
        check_client(ws);
    }
}

static void watch_for_stall(struct websocket *ws)
{
    ws->reserved_before = ws->reserved_bytes;
    arm_timer(ws, &ws->stall, STALL_MS);
}

/* The end waits no longer for the call. And while memory is full, a half-sent message must give way. */
static void on_stall(struct chassis_timer *timer)
{
    struct websocket *ws = chassis_container_of(timer, struct websocket, stall);
    if (is_end_waiting(ws)) {
        answer_end(ws);
        ws->x->wire->resume(ws->x);
    } else if (ws->awaits_last_handler) {
        ws->x->wire->abort(ws->x);
    } else if (ws->waiting.kind == WS_NONE && chassis_server_is_full(ws->x->http->options.server) &&
               rpc_sender_is_too_slow(ws->reserved_bytes - ws->reserved_before, STALL_MS, 0)) {
        fail_for_memory(ws);
        ws->x->wire->resume(ws->x);
    } else {
        watch_for_stall(ws);
    }
}

static void on_give_up(struct chassis_timer *timer)
{
    struct websocket *ws = chassis_container_of(timer, struct websocket, give_up);
    ws->x->wire->abort(ws->x);
}

/* Stops sending. The messages that have arrived are handled for one more ping interval. */
static void note_failed_write(struct websocket *ws)
{
    pthread_mutex_lock(&ws->x->mutex);
    ws->is_lost = true;
    pthread_mutex_unlock(&ws->x->mutex);
    ws->give_up.run = on_give_up;
    arm_timer(ws, &ws->give_up, ws->route->ping_interval_ms);
}

/* ---- input ---- */

static void handle_event(struct websocket *ws, struct ws_event event)
{
    if (event.kind == WS_FAULT || event.kind == WS_CLOSE) {
        ws->waiting = event; /* the end would cancel the work for the last message */
        arm_timer(ws, &ws->stall, LAST_HANDLER_MS);
    } else if (event.kind == WS_PING) {
        ws_queue_control(ws, WS_PONG, chassis_buf_view(&event.data));
    } else if (event.kind == WS_PONG) {
        struct ws_keepalive *k = &ws->keepalive;
        k->known_read = k->ping_end != 0 ? k->ping_end : k->known_read;
        k->ping_end = 0;
    } else if (ws->route->message == NULL) {
        fail_connection(ws, WS_UNSUPPORTED_DATA, "this socket takes no messages");
    } else {
        ws->waiting = event;
        return;
    }
    chassis_buf_fini(&event.data);
}

/* False if the call is busy. After our Close frame messages are dropped, except at a stop or when
 * a topic has overflowed: the client has sent those in good faith. */
static bool deliver_message(struct websocket *ws, struct snapshot now)
{
    bool stops = now.close_code == WS_GOING_AWAY && now.must_drain;
    bool is_cut = now.close_code == WS_TRY_AGAIN_LATER && now.overflowed;
    if (now.close_code == 0 || ((stops || is_cut) && !now.ended)) {
        if (!now.wants_message) {
            return false;
        }
        if (stops && ws->state == WS_CLOSE_SENT) {
            arm_timer(ws, &ws->timer, CLOSE_MS);
        }
        ws->is_binary = ws->waiting.kind == WS_BINARY;
        ws->keepalive.heard = true;
        reserve_input(ws, 0); /* the call accounts for it */
        http_forget_wish(ws->x);
        chassis_call_deliver(ws->call, chassis_buf_view(&ws->waiting.data));
    }
    forget_message(ws);
    return true;
}

/* Says what to wait for when all input is used. The end of the input cancels the call, so it waits for
 * the handler of the last message, as a Close frame does. */
static enum http_upgrade_wait await_input(struct websocket *ws, struct snapshot now)
{
    if (!ws->x->input_ended || now.wants_message || now.ended) {
        return HTTP_UPGRADE_FOR_INPUT;
    }
    if (!ws->awaits_last_handler) {
        ws->awaits_last_handler = true;
        arm_timer(ws, &ws->stall, LAST_HANDLER_MS);
    }
    return HTTP_UPGRADE_FOR_CALL;
}

/* Reads one message ahead of the call, so that a busy handler does not hold up pings.
 * Behind a backlog it handles one event for each write: a client must read to be read. */
static enum http_upgrade_wait read_input(struct websocket *ws, struct chassis_view *in)
{
    for (bool first = true; ws->state != WS_FINISHED; first = false) {
        struct snapshot now = take_snapshot(ws);
        if (!first && now.queued_bytes >= WS_WRITE_BYTES) {
            break;
        }
        if (ws->waiting.kind == WS_NONE) {
            struct ws_event event = ws_read(&ws->reader, in);
            if (event.kind == WS_NONE) {
                return await_input(ws, now);
            }
            handle_event(ws, event);
        }
        if (is_end_waiting(ws) && (now.wants_message || now.ended)) {
            answer_end(ws);
        }
        if (is_end_waiting(ws) || (ws->waiting.kind != WS_NONE && !deliver_message(ws, now))) {
            return HTTP_UPGRADE_FOR_CALL;
        }
    }
    return HTTP_UPGRADE_FOR_NOTHING;
}

static void account_for_input(struct websocket *ws)
{
    size_t bytes = ws->reader.message.len + ws->waiting.data.len;
    if (bytes <= UNCOUNTED_BYTES) {
        return;
    }
    if (!reserve_input(ws, bytes)) {
        fail_for_memory(ws);
    } else if (ws->stall.slot == 0) {
        watch_for_stall(ws);
    }
}

/* ---- a step ---- */

/* Advances the closing handshake. Returns what to wait for, which is `wait` for an open socket. */
static enum http_upgrade_wait advance_close(struct websocket *ws, enum http_upgrade_wait wait)
{
    struct snapshot now = take_snapshot(ws);
    if (now.must_drain && now.close_code == 0 && now.wants_message) {
        close_for_drain(ws);
        return HTTP_UPGRADE_FOR_NOTHING;
    }
    if (now.must_drain && ws->state == WS_OPEN) {
        move_state(ws, WS_DRAINING);
    }
    if (now.queued_bytes != 0) {
        return HTTP_UPGRADE_FOR_NOTHING;
    }
    if (now.close_code != 0 && ws->state < WS_CLOSE_SENT) {
        move_state(ws, WS_CLOSE_SENT);
    }
    if (ws->state == WS_FINISHED) {
        return HTTP_UPGRADE_FINISHED;
    }
    bool is_ready = now.wants_message || now.ended;
    return wait == HTTP_UPGRADE_FOR_CALL && is_ready ? HTTP_UPGRADE_FOR_NOTHING : wait;
}

enum http_upgrade_wait ws_step(struct http_exchange *x, struct chassis_view *in,
                               struct chassis_buf *out)
{
    struct websocket *ws = x->upgrade_state;
    if (ws->timer.run == NULL) { /* the first step */
        ws->timer.run = on_timer;
        arm_timer(ws, &ws->timer, ws->route->ping_interval_ms);
    }
    if (x->output_failed && !ws->is_lost) {
        note_failed_write(ws);
    }
    ws->keepalive.heard = ws->keepalive.heard || in->len != 0;
    x->in_begin = true; /* handlers that run here need not wake us */
    enum http_upgrade_wait wait = read_input(ws, in);
    account_for_input(ws);
    if (ws_dequeue(ws, out)) {
        http_route_tell(x, chassis_call_writable);
    }
    x->in_begin = false;
    ws->awaits_call = wait == HTTP_UPGRADE_FOR_CALL; /* before the last snapshot */
    return advance_close(ws, wait);
}

void ws_attach(struct http_exchange *x)
{
    struct websocket *ws = chassis_base_alloc(sizeof *ws);
    *ws = (struct websocket){.x = x,
                             .call = x->call,
                             .route = &((const struct ws_route *)x->upgrade)->options,
                             .reader = {.message_bytes_max = x->rpc->request_bytes_max},
                             .keepalive = {.moved_ns = x->began_ns},
                             .stall = {.run = on_stall}};
    chassis_list_init(&ws->subscriptions);
    x->upgrade_state = ws;
    ws_negotiate(ws);
}

/* After an orderly close an idle call gets the end of its stream. Any other is cancelled next. */
void ws_detach(struct http_exchange *x)
{
    struct websocket *ws = x->upgrade_state;
    ws_queue_fini(ws);
    ws_unsubscribe_all(ws);
    chassis_cancel(x->home->executor, &ws->timer);
    chassis_cancel(x->home->executor, &ws->give_up);
    if (ws->state != WS_FINISHED) {
        move_state(ws, WS_FINISHED);
    } else if (http_is_now(x, http_wants_piece)) {
        http_forget_wish(x);
        chassis_call_deliver_end(ws->call);
    }
}
