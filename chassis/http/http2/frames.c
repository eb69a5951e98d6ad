/* nghttp2's callbacks, and the limits on what a client may send. */
#include <sys/param.h>

#include "base/view.h"
#include "http/http2/internal.h"

enum {
    FRAME_BYTES = 16 << 10,
    TYPE_BYTES_MAX = 64,
    RESETS_PER_S = 1000,    /* on average; twice the limit of streams may come at once */
    RESETS_AT_ONCE = 10000, /* and so many more */
    LAST_RESET_MS = 1000,
    DECODED_BYTES_MAX = 8 << 20, /* of the headers in one read; one byte can stand for 4 KiB */
};

/* In frames of the budget. */
enum {
    REQUEST_EARNS = 10,
    SENT_DATA_EARNS = 10, /* and one for every BYTES_PER_FRAME */
    BYTES_PER_FRAME = 256,
    DRIBBLE_BYTES = 16, /* less earns nothing, if the window allowed no more */
    LONG_HEAD_COSTS = REQUEST_EARNS + 5,
    STREAMS_PER_FRAME = 16, /* a change of settings visits every stream */
};

static struct http2_stream *stream_of(nghttp2_session *session, int32_t id)
{
    return nghttp2_session_get_stream_user_data(session, id);
}

static bool is_request(const nghttp2_frame *frame)
{
    return frame->hd.type == NGHTTP2_HEADERS && frame->headers.cat == NGHTTP2_HCAT_REQUEST;
}

static bool ends_stream(const nghttp2_frame *frame)
{
    return (frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA) &&
           (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
}

/* A stream that was reset counts until its handler has ended. So resets do not multiply work. */
static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *data)
{
    struct http2_connection *c = data;
    int32_t id = frame->hd.stream_id;
    if (!is_request(frame)) {
        return 0;
    }
    if (c->n_streams >= 2 * (size_t)c->h2->limits->streams_max + RESETS_PER_S) {
        nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, id, NGHTTP2_REFUSED_STREAM);
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    nghttp2_session_set_stream_user_data(session, id, http2_stream_new(c, id));
    http2_budget_earn(&c->budget, REQUEST_EARNS);
    return 0;
}

/* False if the connection has to end. */
static bool count_decoded(struct http2_connection *c, size_t bytes)
{
    c->decoded_bytes += bytes;
    return c->decoded_bytes <= DECODED_BYTES_MAX;
}

static void reset_malformed(nghttp2_session *session, struct http2_stream *s, int32_t id)
{
    nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, id, NGHTTP2_PROTOCOL_ERROR);
    http2_stream_stop(s, HTTP2_STREAM_OVER);
}

/* Headers over the limit are only counted. Their request gets a clear refusal. */
static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_len, const uint8_t *value, size_t value_len, uint8_t flags,
                     void *data)
{
    struct http2_connection *c = data;
    struct http2_stream *s = stream_of(session, frame->hd.stream_id);
    size_t bytes = name_len + value_len + 32, max = c->h2->head_bytes_max; /* RFC 9113, 6.5.2 */
    if (!count_decoded(c, bytes)) {
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    if (s == NULL) {
        return 0;
    }
    if (s->state != HTTP2_STREAM_HEAD) { /* trailers, which nobody reads */
        s->trailer_bytes += bytes;
        return s->trailer_bytes <= max ? 0 : NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    if (c->on_unix_socket && (!nghttp2_check_header_name(name, name_len) ||
                              !nghttp2_check_header_value(value, value_len))) {
        reset_malformed(session, s, frame->hd.stream_id);
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    struct chassis_view key = chassis_view(name, name_len);
    if (s->head_bytes < max && chassis_view_is(key, HTTP2_TOO_LONG)) {
        s->head_bytes = max;
    }
    s->head_bytes += bytes;
    if (s->head_bytes > max && s->known[HTTP2_CONTENT_TYPE] == 0 &&
        chassis_view_is(key, "content-type")) { /* it chooses the form of the refusal */
        http2_stream_add_field(s, key, chassis_view(value, MIN(value_len, TYPE_BYTES_MAX)));
    }
    if (s->head_bytes <= max) {
        s->forwarded = s->forwarded || chassis_view_is(key, "x-forwarded-for");
        s->has_length = s->has_length || chassis_view_is(key, "content-length");
        http2_stream_add_field(s, key, chassis_view(value, value_len));
        if (s->head_bytes > HTTP2_SMALL_BYTES && !http2_input_count(s)) {
            return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
        }
    } else if (s->head_bytes - bytes <= max) {
        http2_budget_spend(&c->budget, LONG_HEAD_COSTS);
    }
    return s->head_bytes <= HTTP2_HEAD_BYTES_MAX + max ? 0 : NGHTTP2_ERR_CALLBACK_FAILURE;
}

/* nghttp2 resets the stream. It has checked a header that on_header did not get. */
/* Resets the stream of a header with a forbidden character. Left to itself, a newer libnghttp2 drops
 * the header, and the call would run without it. */
static int on_invalid_header(nghttp2_session *session, const nghttp2_frame *frame,
                             const uint8_t *name, size_t name_len, const uint8_t *value,
                             size_t value_len, uint8_t flags, void *data)
{
    return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
}

static int on_invalid(nghttp2_session *session, const nghttp2_frame *frame, int error, void *data)
{
    struct http2_stream *s = stream_of(session, frame->hd.stream_id);
    if (s != NULL && s->state == HTTP2_STREAM_HEAD) {
        http2_stream_stop(s, HTTP2_STREAM_OVER);
    }
    return s == NULL || count_decoded(data, NGHTTP2_DEFAULT_HEADER_TABLE_SIZE)
               ? 0
               : NGHTTP2_ERR_CALLBACK_FAILURE;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *bytes,
                   size_t len, void *data)
{
    struct http2_stream *s = stream_of(session, id);
    nghttp2_session_consume_connection(session, len);
    if (s != NULL) {
        http2_budget_earn(&s->connection->budget, 1);
        http2_input_add(s, chassis_view(bytes, len));
        http2_schedule(s);
    }
    return 0;
}

static void on_head(struct http2_stream *s, const nghttp2_frame *frame)
{
    s->state = HTTP2_STREAM_OPEN;
    s->ends_with_head = ends_stream(frame);
    http2_input_count(s);
    http2_schedule(s);
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *data)
{
    struct http2_connection *c = data;
    uint8_t type = frame->hd.type;
    if (type == NGHTTP2_PING && (frame->hd.flags & NGHTTP2_FLAG_ACK) != 0) {
        http2_connection_pong(c, frame->ping.opaque_data);
        http2_input_pong(c, frame->ping.opaque_data);
    }
    c->greeted = true; /* nghttp2 lets nothing else come first */
    if (type == NGHTTP2_SETTINGS &&
        (!http2_note_settings(c, &frame->settings) ||
         !http2_budget_spend(&c->budget, c->n_streams / STREAMS_PER_FRAME))) {
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    if (type == NGHTTP2_DATA && frame->hd.length != 0 && frame->hd.length == frame->data.padlen) {
        http2_budget_spend(&c->budget, 1); /* it was taken for data */
    }
    struct http2_stream *s =
        is_request(frame) || ends_stream(frame) ? stream_of(session, frame->hd.stream_id) : NULL;
    if (s != NULL && s->state == HTTP2_STREAM_HEAD) {
        if (c->on_unix_socket && s->known[HTTP2_PATH] == 0) {
            reset_malformed(session, s, frame->hd.stream_id);
            return 0;
        }
        on_head(s, frame);
    }
    if (s != NULL && ends_stream(frame)) {
        s->input_ended = true;
        if (s->forwarded && !s->has_length && type == NGHTTP2_DATA && frame->hd.length == 0) {
            s->end = HTTP2_END_DOUBTFUL;
        }
        http2_schedule(s);
    }
    return 0;
}

static void on_last_reset(struct chassis_timer *timer)
{
    http2_stream_reset(chassis_container_of(timer, struct http2_stream, last_reset),
                       NGHTTP2_NO_ERROR);
}

/* The answer is complete before the request. gRPC asks for a reset then. But HAProxy, like some
 * clients, drops the answer if a reset comes while it is sending. So the client gets time to end the
 * stream itself. */
static void end_early(struct http2_stream *s)
{
    http2_stream_stop(s, HTTP2_STREAM_OVER);
    if (s->role != HTTP2_EXCHANGE) {
        s->last_reset.run = on_last_reset;
        http2_arm(s->h2, &s->last_reset, LAST_RESET_MS);
    }
}

static bool is_dribble(nghttp2_session *session, const nghttp2_frame *frame)
{
    return frame->hd.length < DRIBBLE_BYTES &&
           (nghttp2_session_get_remote_window_size(session) <= 0 ||
            nghttp2_session_get_stream_remote_window_size(session, frame->hd.stream_id) <= 0);
}

/* A client that breaks the protocol gets its streams reset without sending a reset (CVE-2025-8671). */
static bool is_provoked(uint32_t code)
{
    return code == NGHTTP2_PROTOCOL_ERROR || code == NGHTTP2_FLOW_CONTROL_ERROR ||
           code == NGHTTP2_STREAM_CLOSED || code == NGHTTP2_FRAME_SIZE_ERROR;
}

static int on_sent(nghttp2_session *session, const nghttp2_frame *frame, void *data)
{
    struct http2_connection *c = data;
    if (frame->hd.type == NGHTTP2_GOAWAY) {
        http2_connection_notified(c);
    } else if (frame->hd.type == NGHTTP2_DATA && !is_dribble(session, frame)) {
        http2_budget_earn(&c->budget, SENT_DATA_EARNS + frame->hd.length / BYTES_PER_FRAME);
    } else if (frame->hd.type == NGHTTP2_RST_STREAM && is_provoked(frame->rst_stream.error_code)) {
        http2_budget_spend(&c->budget, REQUEST_EARNS);
    }
    struct http2_stream *s = ends_stream(frame) ? stream_of(session, frame->hd.stream_id) : NULL;
    if (s != NULL && !s->input_ended) { /* else nghttp2 closes the stream now */
        end_early(s);
    }
    return 0;
}

static int on_not_sent(nghttp2_session *session, const nghttp2_frame *frame, int error, void *data)
{
    struct http2_stream *s = stream_of(session, frame->hd.stream_id);
    if (s != NULL && frame->hd.type == NGHTTP2_HEADERS) {
        http2_stream_reset(s, NGHTTP2_INTERNAL_ERROR);
    }
    return 0;
}

static int on_close(nghttp2_session *session, int32_t id, uint32_t code, void *data)
{
    struct http2_stream *s = stream_of(session, id);
    if (s != NULL) {
        http2_stream_stop(s, HTTP2_STREAM_CLOSED);
    }
    return 0;
}

void http2_frames_init(struct http2 *h2)
{
    int rc = nghttp2_session_callbacks_new(&h2->callbacks);
    rc = rc == 0 ? nghttp2_option_new(&h2->option) : rc;
    CHASSIS_ASSERT(rc == 0);
    nghttp2_session_callbacks_set_on_begin_headers_callback(h2->callbacks, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback(h2->callbacks, on_header);
    nghttp2_session_callbacks_set_on_invalid_header_callback(h2->callbacks, on_invalid_header);
    nghttp2_session_callbacks_set_on_invalid_frame_recv_callback(h2->callbacks, on_invalid);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(h2->callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(h2->callbacks, on_frame);
    nghttp2_session_callbacks_set_on_frame_send_callback(h2->callbacks, on_sent);
    nghttp2_session_callbacks_set_on_frame_not_send_callback(h2->callbacks, on_not_sent);
    nghttp2_session_callbacks_set_on_stream_close_callback(h2->callbacks, on_close);
    nghttp2_option_set_no_auto_window_update(h2->option, 1);
    nghttp2_option_set_no_closed_streams(h2->option, 1);
    nghttp2_option_set_no_rfc9113_leading_and_trailing_ws_validation(h2->option, 1); /* as gRPC */
    nghttp2_option_set_max_send_header_block_length(h2->option, HTTP2_HEAD_BYTES_MAX);
    nghttp2_option_set_max_continuations(
        h2->option, (HTTP2_HEAD_BYTES_MAX + h2->head_bytes_max) / FRAME_BYTES + 1);
    /* The library's own rate, 33 a second, is less than a busy client's deadlines cause. */
    nghttp2_option_set_stream_reset_rate_limit(
        h2->option, 2 * (uint64_t)h2->limits->streams_max + RESETS_AT_ONCE, RESETS_PER_S);
}
