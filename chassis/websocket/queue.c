/* The send queue of a socket. Any thread adds frames, and the home writes them. */
#include <sys/param.h>

#include "rpc/call_impl.h"
#include "websocket/internal.h"

enum { BURST_FACTOR = 8, BURST_STALL_MS = 1000 };

struct websocket *ws_of_call(const struct chassis_call *call)
{
    const struct http_exchange *x = call->transport;
    if (call->ops->peer != http_ops_route.peer || x->upgrade == NULL) {
        CHASSIS_PANIC("the call of %s is no WebSocket", call->method->method->path);
    }
    return x->upgrade_state;
}

struct ws_frame *ws_frame_new(enum ws_kind kind, struct chassis_view data, size_t n_queues)
{
    struct ws_frame *frame = chassis_base_alloc(sizeof *frame + WS_HEAD_BYTES_MAX + data.len);
    size_t head_len = ws_write_head(kind, data.len, frame->bytes);
    if (data.len != 0) {
        memcpy(frame->bytes + head_len, data.data, data.len);
    }
    atomic_init(&frame->refs, 1);
    frame->len = head_len + data.len;
    frame->charged_bytes = (sizeof *frame + frame->len) / n_queues + sizeof(void *);
    return frame;
}

void ws_frame_unref(struct ws_frame *frame)
{
    if (atomic_fetch_sub(&frame->refs, 1) == 1) {
        free(frame);
    }
}

/* Every client would have to fail its connection. */
int ws_validate_message(struct chassis_websocket_message message)
{
    if (message.binary || ws_measure_utf8(message.data) == message.data.len) {
        return 0;
    }
    chassis_log_error(chassis_log_module("http"),
                      "a text for a WebSocket is not UTF-8, and is not sent: send it as binary",
                      chassis_f_u64("bytes", message.data.len));
    return CHASSIS_INVALID_ARGUMENT;
}

/* ---- adding. The home is woken under the lock, while the connection still holds the exchange. ---- */

bool ws_accept(struct websocket *ws)
{
    struct http_exchange *x = ws->x;
    pthread_mutex_lock(&x->mutex);
    bool open = ws->close_code == 0 && !ws->call->has_lost_header;
    if (open && !http_begun(x) && !http_is_over(x)) {
        x->status = 101;
        http_snapshot_headers(x);
        http_move_headers(x, HTTP_HEADERS_DUE);
        http_wake(x);
    }
    pthread_mutex_unlock(&x->mutex);
    return open;
}

static void append_frame(struct websocket *ws, struct ws_frame *frame)
{
    struct ws_queue *q = &ws->queue;
    if (q->bytes == 0) {
        http_wake_unless_here(ws->x);
    }
    atomic_fetch_add(&frame->refs, 1);
    chassis_buf_append(&q->frames, (const void *)&frame, sizeof(void *));
    q->bytes += frame->len;
    q->charged_bytes += frame->charged_bytes;
    chassis_call_unsent(ws->call, q->charged_bytes);
}

/* A queue below its limit takes a message of any size, so a ping never keeps a large one out.
 * A publisher cannot wait, so it may go beyond the limit while the client reads. */
static bool has_room_for_message(struct websocket *ws, bool is_published)
{
    struct ws_queue *q = &ws->queue;
    size_t max = chassis_call_queue_max(ws->call);
    if (q->bytes < max || !is_published) {
        return q->bytes < max;
    }
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (q->full_ns == 0) {
        q->full_ns = now_ns;
    }
    return q->bytes / BURST_FACTOR < max &&
           now_ns - q->full_ns < BURST_STALL_MS * CHASSIS_NS_PER_MS;
}

int ws_queue_message(struct websocket *ws, struct ws_frame *frame, bool is_published)
{
    int rc = 0;
    pthread_mutex_lock(&ws->x->mutex);
    if (ws->close_code != 0 || ws->is_lost || http_is_cut(ws->x)) {
        rc = CHASSIS_CANCELLED;
    } else if (!has_room_for_message(ws, is_published)) {
        ws->x->refused_send = true;
        rc = CHASSIS_RESOURCE_EXHAUSTED;
    } else {
        append_frame(ws, frame);
        chassis_call_count_out(ws->call, frame->len);
    }
    pthread_mutex_unlock(&ws->x->mutex);
    return rc;
}

static void queue_control(struct websocket *ws, enum ws_kind kind, struct chassis_view data,
                          unsigned close_code)
{
    struct ws_frame *frame = ws_frame_new(kind, data, 1);
    pthread_mutex_lock(&ws->x->mutex);
    if (ws->close_code == 0) {
        append_frame(ws, frame);
        ws->close_code = http_begun(ws->x) ? close_code : WS_ABNORMAL; /* else it is refused */
    }
    pthread_mutex_unlock(&ws->x->mutex);
    ws_frame_unref(frame);
}

void ws_queue_control(struct websocket *ws, enum ws_kind kind, struct chassis_view data)
{
    queue_control(ws, kind, data, 0);
}

void ws_queue_close(struct websocket *ws, unsigned code, const char *reason)
{
    uint8_t body[WS_CONTROL_BYTES_MAX] = {(uint8_t)(code >> 8), (uint8_t)code};
    size_t len = ws_measure_utf8(chassis_view(reason, strnlen(reason, sizeof body - 2)));
    memcpy(body + 2, reason, len);
    queue_control(ws, WS_CLOSE, chassis_view(body, code != WS_NO_CODE ? 2 + len : 0), code);
}

/* ---- taking ---- */

/* Removes up to `max` bytes. `out` NULL discards them. */
static void take_bytes(struct websocket *ws, size_t max, struct chassis_buf *out)
{
    struct ws_queue *q = &ws->queue;
    while (max != 0 && q->bytes != 0) {
        struct ws_frame *frame = *(struct ws_frame **)(void *)(q->frames.data + q->begin);
        size_t len = MIN(max, frame->len - q->offset);
        if (out != NULL) {
            chassis_buf_append(out, frame->bytes + q->offset, len);
        }
        max -= len;
        q->bytes -= len;
        q->offset += len;
        ws->written += len;
        if (q->offset == frame->len) {
            q->offset = 0;
            q->begin += sizeof(void *);
            q->charged_bytes -= frame->charged_bytes;
            ws_frame_unref(frame);
        }
    }
    if (q->bytes == 0) {
        chassis_buf_fini(&q->frames);
        q->begin = 0;
    } else if (q->begin > q->frames.len / 2) {
        http_compact(&q->frames, &q->begin);
    }
    chassis_call_unsent(ws->call, q->charged_bytes);
}

bool ws_dequeue(struct websocket *ws, struct chassis_buf *out)
{
    struct http_exchange *x = ws->x;
    pthread_mutex_lock(&x->mutex);
    take_bytes(ws, WS_WRITE_BYTES, out);
    ws->queue.full_ns = 0;
    if (ws->queue.bytes != 0) {
        chassis_call_progress(ws->call);
    }
    bool has_room = x->refused_send && ws->queue.bytes < chassis_call_queue_max(ws->call) / 2;
    x->refused_send = x->refused_send && !has_room;
    pthread_mutex_unlock(&x->mutex);
    return has_room;
}

void ws_queue_fini(struct websocket *ws)
{
    pthread_mutex_lock(&ws->x->mutex);
    if (ws->close_code == 0) {
        ws->close_code = WS_ABNORMAL;
    }
    take_bytes(ws, SIZE_MAX, NULL);
    pthread_mutex_unlock(&ws->x->mutex);
}
