/* A stream that is not gRPC is an exchange, as a request of HTTP/1.1 is. This is its wire. */
#include <stdio.h>
#include <sys/param.h>

#include "base/view.h"
#include "http/http2/internal.h"

enum { PIECES_IN_A_ROW = 256 };

/* ---- the request's headers ---- */

static bool is_pseudo(const struct http2_stream *s, size_t i)
{
    return http2_field_name(s, i).data[0] == ':';
}

static const char *find(const struct http2_stream *s, const char *name)
{
    for (size_t i = 0; i < s->n_fields; i++) {
        if (chassis_view_is_nocase(http2_field_name(s, i), name)) {
            return (const char *)http2_field_value(s, i).data;
        }
    }
    return NULL;
}

static const char *header(const struct http_exchange *x, const char *name)
{
    return find(x->stream, name);
}

static size_t each_header(const struct http_exchange *x, http_header_fn visit, void *data)
{
    const struct http2_stream *s = x->stream;
    for (size_t i = 0; visit != NULL && i < s->n_fields; i++) {
        visit(data, (const char *)http2_field_name(s, i).data,
              (const char *)http2_field_value(s, i).data);
    }
    return s->n_fields;
}

/* Makes the headers those of HTTP/1.1: a Host, and all cookies in one (RFC 9113, 8.2.3 and 8.3.1). */
static void translate_headers(struct http2_stream *s)
{
    struct chassis_buf cookies = {0}, host = {0};
    size_t kept = 0;
    for (size_t i = 0; i < s->n_fields; i++) {
        if (chassis_view_is(http2_field_name(s, i), "cookie")) {
            chassis_buf_append_str(&cookies, cookies.len != 0 ? "; " : "");
            chassis_buf_append_view(&cookies, http2_field_value(s, i));
        } else if (!is_pseudo(s, i)) {
            s->fields[kept++] = s->fields[i];
        }
    }
    s->n_fields = kept;
    if (cookies.len != 0) {
        http2_stream_add_field(s, chassis_view_str("cookie"), chassis_buf_view(&cookies));
    }
    if (find(s, "host") == NULL && http2_known(s, HTTP2_AUTHORITY) != NULL) {
        chassis_buf_append_str(&host, http2_known(s, HTTP2_AUTHORITY));
        http2_stream_add_field(s, chassis_view_str("host"), chassis_buf_view(&host));
    }
    chassis_buf_fini(&cookies);
    chassis_buf_fini(&host);
}

/* ---- the answer ---- */

/* Queues the trailers, if there are any. Returns the flags of the last DATA frame. */
static uint32_t end_body(struct http2_stream *s)
{
    struct http2_head head;
    head.n = 0;
    http2_head_add_pairs(&head, &s->exchange->out_trailers, false);
    if (head.n == 0) {
        return NGHTTP2_DATA_FLAG_EOF;
    }
    nghttp2_submit_trailer(s->connection->session, s->id, head.fields, head.n);
    return NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
}

static ssize_t read_piece(struct http2_stream *s, uint8_t *room, size_t max, uint32_t *flags)
{
    struct http_exchange *x = s->exchange;
    uint64_t bytes = x->response.bytes;
    ssize_t n = http_rpc_read(x, (char *)room, (size_t)MIN(max, bytes - s->sent));
    if (n == HTTP_READ_END) {
        *flags |= end_body(s);
        return 0;
    }
    if (n < 0) { /* the stream is reset, so that the answer does not look complete */
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    s->sent += (size_t)n;
    *flags |= s->sent == bytes ? NGHTTP2_DATA_FLAG_EOF : 0;
    s->deferred = n == 0;
    return n != 0 ? n : NGHTTP2_ERR_DEFERRED;
}

static ssize_t read_body(nghttp2_session *session, int32_t id, uint8_t *room, size_t max,
                         uint32_t *flags, nghttp2_data_source *source, void *data)
{
    struct http2_stream *s = source->ptr;
    if (s->state != HTTP2_STREAM_OPEN) {
        return NGHTTP2_ERR_DEFERRED;
    }
    if (s->exchange->response.in_pieces) {
        return read_piece(s, room, max, flags);
    }
    struct chassis_view body = s->exchange->response.body;
    size_t n = (size_t)MIN(max, body.len - s->sent);
    memcpy(room, body.data + s->sent, n);
    s->sent += n;
    if (s->exchange->call != NULL && s->sent < body.len) {
        chassis_call_progress(s->exchange->call);
    }
    *flags |= s->sent == body.len ? NGHTTP2_DATA_FLAG_EOF : 0;
    return (ssize_t)n;
}

static enum http_result respond(struct http_exchange *x)
{
    struct http2_stream *s = x->stream;
    const struct http_response *r = &x->response;
    uint64_t bytes = r->in_pieces ? r->bytes : r->body.len;
    char status[12], length[24];
    struct http2_head head;
    s->continued = true;
    s->page_bytes = x->call == NULL ? r->owned.len : 0; /* a call counts its own answer */
    if (s->state != HTTP2_STREAM_OPEN || !http2_input_count(s)) {
        return HTTP_CONTINUE;
    }
    snprintf(status, sizeof status, "%u", r->status);
    snprintf(length, sizeof length, "%llu", (unsigned long long)bytes);
    head.n = 0;
    http2_head_add(&head, ":status", status);
    http2_head_add(&head, "date", http_date(x->home));
    if (bytes != HTTP_SIZE_UNKNOWN && r->status != 204) {
        http2_head_add(&head, "content-length", length);
    }
    if (s->forwarded && x->connect.stream && x->rpc != NULL &&
        x->rpc->method->kind != CHASSIS_UNARY) {
        HTTP2_ADD_CONSTANT(&head, CHASSIS_STREAM_HEADER, "1");
    }
    http2_head_add_pairs(&head, &r->headers, false);
    bool has_body =
        bytes != 0 && r->status != 204 && r->status != 304 && strcmp(x->method, "HEAD") != 0;
    http2_respond(s, &head, has_body ? read_body : NULL, has_body);
    http2_schedule(s);
    return HTTP_CONTINUE;
}

static void resume(struct http_exchange *x)
{
    http2_schedule(x->stream);
}

static void abort_stream(struct http_exchange *x)
{
    http2_stream_reset(x->stream, NGHTTP2_ENHANCE_YOUR_CALM);
}

static const struct http_wire wire = {
    .duplex = true,
    .header = header,
    .each_header = each_header,
    .respond = respond,
    .resume = resume,
    .abort = abort_stream,
};

/* ---- the request's body ---- */

static bool is_upload(const struct http_exchange *x)
{
    return x->bytes_per_s_min != 0;
}

static void ask_for_body(struct http2_stream *s)
{
    if (!s->continued && !s->input_ended && http_expects_continue(s->exchange)) {
        struct http2_head head;
        head.n = 0;
        HTTP2_ADD_CONSTANT(&head, ":status", "100");
        nghttp2_submit_headers(s->connection->session, NGHTTP2_FLAG_NONE, s->id, NULL, head.fields,
                               head.n, NULL);
        http2_schedule_flush(s->connection);
    }
    s->continued = true;
    http2_input_widen(s);
}

static enum http_result feed_body(struct http2_stream *s)
{
    struct http_exchange *x = s->exchange;
    struct chassis_view in = http2_input(s);
    enum http_result result = HTTP_CONTINUE;
    if (in.len != 0) {
        result = http_exchange_body(x, (const char *)in.data, in.len);
        http2_input_take(s, in.len);
    }
    if (result != HTTP_CONTINUE || x->phase != HTTP_BODY) {
        return result;
    }
    ask_for_body(s);
    return http2_input_is_whole(s) ? http_exchange_whole(x) : HTTP_CONTINUE;
}

static void deliver_end(struct http2_stream *s)
{
    http2_input_discard(s);
    chassis_call_deliver_end(s->exchange->call);
}

/* These two return false if the stream waits for its client. */
static bool feed_piece(struct http2_stream *s)
{
    struct http_exchange *x = s->exchange;
    struct chassis_view in = http2_input(s);
    if (in.len == 0 && !http2_input_is_whole(s)) {
        return false;
    }
    http_forget_wish(x);
    in.len = MIN(in.len, MIN(x->rpc->request_bytes_max, HTTP_PIECE_BYTES));
    if (x->body_max != 0 && s->received > x->body_max) {
        http_rpc_cut(x, CHASSIS_RESOURCE_EXHAUSTED, 413, HTTP_UPLOAD_TOO_LARGE);
    } else if (in.len == 0) {
        deliver_end(s);
    } else {
        chassis_call_deliver(x->call, in);
        http2_input_take(s, in.len);
    }
    return true;
}

static bool feed_message(struct http2_stream *s)
{
    struct http_exchange *x = s->exchange;
    struct http2_message m = {0};
    struct chassis_error err = {0};
    enum http2_next next = http2_input_next(s, x->rpc, &m, &err);
    if (next == HTTP2_WAIT) {
        return false;
    }
    http_forget_wish(x);
    http2_input_end_permit(s);
    if (next == HTTP2_END) {
        deliver_end(s);
    } else if (next == HTTP2_MESSAGE && http_rpc_deliver(x, m.flags, m.data, &err) == 0) {
        http2_input_take(s, CONNECT_ENVELOPE_HEAD + m.data.len);
    } else {
        http2_input_discard(s);
        chassis_call_reject(x->call, &err);
    }
    return true;
}

/* For a call that takes its input bit by bit. */
static void feed_call(struct http2_stream *s)
{
    struct http_exchange *x = s->exchange;
    for (unsigned n = 1; !s->discards || s->permit == HTTP2_DENIED; n++) {
        if (http_is_now(x, http_is_over)) {
            http2_input_discard(s);
            return;
        }
        if (!http_is_now(x, http_wants_piece)) {
            s->was_held_back = s->was_held_back || !s->continued || s->in.len >= HTTP_PIECE_BYTES;
            return;
        }
        ask_for_body(s);
        if (!(is_upload(x) ? feed_piece(s) : feed_message(s))) {
            return;
        }
        if (n == PIECES_IN_A_ROW || http2_is_out_of_time(s->h2)) {
            http2_schedule_again(s);
            return;
        }
    }
}

/* ---- slow clients ---- */

static void enforce_upload_rate(struct http2_stream *s)
{
    struct http_exchange *x = s->exchange;
    bool waits_for_us = is_upload(x) && !http_is_now(x, http_wants_piece);
    if (!s->was_held_back && !waits_for_us) {
        http_enforce_body_rate(x, s->received - s->received_mark);
    }
    s->was_held_back = waits_for_us;
    s->received_mark = s->received;
}

static void check_reader(struct http2_stream *s)
{
    if (s->exchange->phase != HTTP_ANSWERING || s->deferred) {
        s->stalled_ns = 0;
    } else if (s->stalled_ns == 0 || s->sent != s->sent_mark) {
        s->stalled_ns = chassis_os_monotonic_ns();
        s->sent_mark = s->sent;
    } else if (rpc_reader_is_too_slow(s->h2->server, s->stalled_ns)) {
        http_report_cut(s->exchange, RPC_CUT_READING);
        http2_stream_reset(s, NGHTTP2_CANCEL);
    }
}

static void on_upload_timeout(struct chassis_timer *timer)
{
    struct http2_stream *s = chassis_container_of(timer, struct http2_stream, upload_timer);
    struct http_exchange *x = s->exchange;
    uint64_t period_ms = s->h2->http->options.upload_timeout_ms;
    if (s->state != HTTP2_STREAM_OPEN) { /* answered, and the client still sends */
        http2_stream_reset(s, NGHTTP2_NO_ERROR);
        return;
    }
    check_reader(s);
    if (x->phase == HTTP_BODY || (is_upload(x) && !s->input_ended)) {
        enforce_upload_rate(s);
    }
    http2_arm(s->h2, timer, period_ms);
}

/* ---- steps ---- */

static const char *head_fault(const struct http2_stream *s, const char *target,
                              unsigned *ret_status)
{
    const char *authority = http2_known(s, HTTP2_AUTHORITY), *host = find(s, "host");
    *ret_status = 400;
    if (s->head_bytes > s->h2->http->options.header_bytes_max) {
        *ret_status = 431;
        return "the headers of the request are too large";
    }
    if (s->connection->on_unix_socket) {
        return "on a Unix socket, HTTP/2 is only for gRPC: use HTTP/1.1";
    }
    if (target[0] != '/' && strcmp(target, "*") != 0) {
        return "a path begins with /";
    }
    if (authority != NULL && strcasecmp(authority, host) != 0) {
        return "Host and :authority differ";
    }
    return http_path_has_nul(target) ? HTTP_NUL_IN_PATH : NULL;
}

void http2_exchange_begin(struct http2_stream *s)
{
    struct http2 *h2 = s->h2;
    struct chassis_buf url = {0};
    unsigned status;
    translate_headers(s);
    const char *method = http2_known(s, HTTP2_METHOD), *target = http2_known(s, HTTP2_PATH);
    const char *length = find(s, "content-length");
    target = target != NULL ? target : "";
    chassis_buf_append(&url, target, strcspn(target, "?"));
    http_unescape((char *)url.data);
    struct http_exchange *x = http_exchange_new(s->connection->listener, &h2->home, &wire,
                                                method != NULL ? method : "", (char *)url.data);
    chassis_buf_fini(&url);
    x->stream = s;
    x->from = &s->connection->peer;
    x->target = target;
    x->has_body = length != NULL ? strtoull(length, NULL, 10) != 0
                                 : !s->ends_with_head && (!s->input_ended || s->received != 0);
    s->role = HTTP2_EXCHANGE;
    s->exchange = x;
    s->upload_timer.run = on_upload_timeout;
    http2_arm(h2, &s->upload_timer, x->http->options.upload_timeout_ms);
    const char *fault = head_fault(s, target, &status);
    if (http_exchange_head(x, fault, status) != HTTP_CONTINUE) {
        http2_stream_reset(s, NGHTTP2_INTERNAL_ERROR);
    }
}

static enum http_result go_on(struct http2_stream *s)
{
    struct http_exchange *x = s->exchange;
    enum http_result result = HTTP_CONTINUE;
    http_rpc_offer_room(x);
    if (x->phase == HTTP_BODY) {
        result = feed_body(s);
    } else if (x->call != NULL && http_client_streams(x->rpc)) {
        feed_call(s);
    } else {
        http2_input_discard(s);
    }
    if (result == HTTP_CONTINUE && x->phase == HTTP_CALLING) {
        result = http_rpc_resumed(x);
    }
    http2_resume(s);
    return result;
}

void http2_exchange_step(struct http2_stream *s)
{
    struct http_exchange *x = s->exchange;
    if (s->state == HTTP2_STREAM_OPEN && go_on(s) != HTTP_CONTINUE) {
        http2_stream_reset(s, NGHTTP2_INTERNAL_ERROR);
    }
    if (s->state != HTTP2_STREAM_OPEN && x != NULL) {
        s->exchange = NULL;
        s->page_bytes = 0;
        http2_input_count(s);
        http_exchange_detach(x);
        if (s->state == HTTP2_STREAM_OVER) {
            http2_arm(s->h2, &s->upload_timer, s->h2->http->options.upload_timeout_ms);
        }
    }
}
