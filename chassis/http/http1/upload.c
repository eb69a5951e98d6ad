/* Request bodies that a route gets in pieces, over HTTP/1.1.
 *
 * One piece is read ahead. Then the connection is suspended, and TCP slows the client down.
 * libmicrohttpd cannot answer in the middle of a body, so such an answer is written here.
 */
#include <sys/socket.h>

#include "http/http1/internal.h"

/* ---- answers before the end of the body ---- */

static enum MHD_Result print_header(void *out, enum MHD_ValueKind kind, const char *key,
                                    const char *value)
{
    chassis_buf_printf(out, "%s: %s\r\n", key, value);
    return MHD_YES;
}

/* The rest of the body is read and forgotten for a while. A reset could destroy the answer. */
static void answer_early(struct http_exchange *x)
{
    struct chassis_buf text = {0};
    http_move_upload(x, HTTP_UPLOAD_ANSWERED);
    x->last = true;
    pthread_mutex_lock(&x->mutex);
    bool broken = http_begun(x) && x->code != 0;
    if (x->code != 0) {
        http_add_header(x, "Content-Type", "application/json");
    }
    http_add_call_headers(x);
    http_finish_head(x, x->status);
    struct MHD_Response *head = http1_response(x);
    chassis_buf_printf(&text, "HTTP/1.1 %u %s\r\n", x->status,
                       MHD_get_reason_phrase_for(x->status));
    MHD_get_response_headers(head, print_header, &text);
    chassis_buf_printf(&text, "Content-Length: %zu\r\n\r\n", x->out.len);
    chassis_buf_append_view(&text, chassis_buf_view(&x->out));
    pthread_mutex_unlock(&x->mutex);
    if (broken || !http_socket_write(x, chassis_buf_view(&text))) {
        shutdown(x->fd, SHUT_RDWR);
    }
    MHD_destroy_response(head);
    chassis_buf_fini(&text);
    chassis_buf_fini(&x->body);
    http_timer_cancel(x);
    http_socket_head(x->connection);
    x->wire->resume(x);
}

static void refuse(struct http_exchange *x, int code, unsigned status, const char *why)
{
    pthread_mutex_lock(&x->mutex);
    if (!http_ended(x)) {
        http_cut(x);
        x->code = code;
        x->status = status;
        connect_error_json(code, why, NULL, 0, &x->out);
    }
    pthread_mutex_unlock(&x->mutex);
    answer_early(x);
    http_route_tell(x, chassis_call_cancel);
}

/* ---- the minimum rate: only the time counts in which the client may send ---- */

static void start_period(struct http_exchange *x)
{
    uint64_t ms = x->http->options.upload_timeout_ms;
    x->upload.left_ns = ms * CHASSIS_NS_PER_MS;
    x->upload.bytes_due = x->upload.bytes + x->upload.bytes_per_s_min * ms / 1000;
}

static void start_reading(struct http_exchange *x)
{
    x->wire->resume(x);
    /* libmicrohttpd misses a hang-up that comes together with data. */
    http1_watch_hang_up(x, true);
    http_timer_arm(x, chassis_os_monotonic_ns() + x->upload.left_ns);
}

void http_upload_stop_reading(struct http_exchange *x)
{
    uint64_t now = chassis_os_monotonic_ns();
    x->upload.left_ns = x->deadline.due_ns > now ? x->deadline.due_ns - now : 0;
    http_timer_cancel(x);
    http1_watch_hang_up(x, false);
}

static void on_period_over(struct chassis_timer *timer)
{
    struct http_exchange *x = chassis_container_of(timer, struct http_exchange, deadline);
    if (x->upload.bytes >= x->upload.bytes_due) {
        start_period(x);
        start_reading(x);
    } else if (x->client != HTTP_CLIENT_GONE) {
        refuse(x, CHASSIS_DEADLINE_EXCEEDED, 408, HTTP_UPLOAD_TOO_SLOW);
    }
}

/* ---- pieces ---- */

static void deliver(struct http_exchange *x)
{
    bool whole = x->phase != HTTP_UPLOAD;
    size_t max =
        x->rpc->request_bytes_max < HTTP_PIECE_BYTES ? x->rpc->request_bytes_max : HTTP_PIECE_BYTES;
    x->in_begin = true;
    while (x->call != NULL && (x->body.len != 0 || whole)) {
        pthread_mutex_lock(&x->mutex);
        bool wanted = x->wants_piece && !http_is_cut(x);
        x->wants_piece = false;
        pthread_mutex_unlock(&x->mutex);
        if (!wanted) {
            break;
        }
        size_t len = x->body.len < max ? x->body.len : max;
        if (len == 0) {
            chassis_call_deliver_end(x->call);
        } else {
            chassis_call_deliver(x->call, chassis_view(x->body.data, len));
            chassis_buf_consume(&x->body, len);
        }
    }
    x->in_begin = false;
}

void http_upload_news(struct http_exchange *x)
{
    deliver(x);
    if (x->phase != HTTP_UPLOAD || x->connection == NULL ||
        x->upload.state == HTTP_UPLOAD_ANSWERED) {
        return;
    }
    bool full = x->body.len >= HTTP_PIECE_BYTES;
    if (x->client == HTTP_CLIENT_GONE || http_is_now(x, http_is_cut)) {
        http_exchange_hung_up(x);
    } else if (x->upload.state == HTTP_UPLOAD_AT_HEAD) {
        x->wire->resume(x);
    } else if (http_is_now(x, http_ended)) {
        answer_early(x);
    } else if (full && !x->suspended) {
        http_upload_stop_reading(x);
        x->wire->suspend(x);
    } else if (!full && x->suspended) {
        start_reading(x);
    }
}

/* libmicrohttpd stays at the head, and holds "100 Continue" back, until the route asks for a piece. */
static enum http_result at_head(struct http_exchange *x)
{
    if (http_is_now(x, http_ended)) {
        if (http_expects_continue(x)) {
            http_move_phase(x, HTTP_CALLING);
            return http_rpc_resumed(x);
        }
        answer_early(x);
    } else if (http_is_now(x, http_wants_piece)) {
        http_move_upload(x, HTTP_UPLOAD_READING);
        start_period(x);
        start_reading(x);
    } else {
        x->wire->suspend(x);
    }
    return HTTP_CONTINUE;
}

enum http_result http_upload_begin(struct http_exchange *x)
{
    http_move_phase(x, HTTP_UPLOAD);
    x->deadline.run = on_period_over;
    http_socket_whole(x->connection); /* the minimum rate replaces the time limit */
    x->in_begin = true;
    chassis_call_start(x->call);
    x->in_begin = false;
    return at_head(x);
}

enum http_result http_upload_step(struct http_exchange *x, const char *data, size_t len)
{
    if (x->client == HTTP_CLIENT_GONE || x->upload.state == HTTP_UPLOAD_ANSWERED) {
        return x->client == HTTP_CLIENT_GONE || len == 0 ? HTTP_ABORT : HTTP_CONTINUE;
    }
    if (x->upload.state == HTTP_UPLOAD_AT_HEAD) {
        return at_head(x);
    }
    if (len == 0) {
        http_upload_stop_reading(x);
        http_move_phase(x, HTTP_CALLING);
        deliver(x);
        return http_rpc_resumed(x);
    }
    x->upload.bytes += len;
    if (x->body_max != 0 && x->upload.bytes > x->body_max) {
        refuse(x, CHASSIS_RESOURCE_EXHAUSTED, 413, HTTP_UPLOAD_TOO_LARGE);
    } else {
        chassis_buf_append(&x->body, data, len);
        http_upload_news(x);
    }
    return HTTP_CONTINUE;
}
