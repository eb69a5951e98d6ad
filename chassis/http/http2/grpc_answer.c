/* The answer of a call of gRPC: the transport's operations, on any thread, and its frames. */
#include <sys/param.h>

#include "base/bytes.h"
#include "http/protocols/gzip.h"
#include "http/http2/internal.h"
#include "rpc/client/lines.h"
#include "rpc/span.h"

enum { ONE_FRAME_BYTES = 16 << 10 };

static struct http2_stream *of(const struct chassis_call *call)
{
    return chassis_call_transport(call);
}

static size_t queued(const struct http2_stream *s)
{
    return s->out.len - s->grpc.out_begin;
}

/* ---- to the loop ---- */

void http2_grpc_on_wake(struct chassis_task *task)
{
    struct http2_stream *s = chassis_container_of(task, struct http2_stream, grpc.wake);
    pthread_mutex_lock(&s->lock);
    s->grpc.woken = false;
    pthread_mutex_unlock(&s->lock);
    http2_schedule(s);
}

/* `woken` keeps the stream alive until the task has run. */
static void unlock_and_wake(struct http2_stream *s)
{
    struct chassis_executor *loop = s->h2->home.executor;
    bool here = chassis_is_current(loop), post = !here && !s->grpc.woken;
    s->grpc.woken = s->grpc.woken || post;
    pthread_mutex_unlock(&s->lock);
    if (here) {
        http2_schedule(s);
    } else if (post) {
        chassis_post(loop, &s->grpc.wake);
    }
}

/* ---- head and status; under the lock ---- */

static void add_trace(const struct chassis_call *call, const struct chassis_outcome *outcome,
                      struct chassis_buf *pairs)
{
    char id[33];
    if (chassis_call_names_trace(call, outcome, id)) {
        http_pairs_add(pairs, CHASSIS_TRACE_ID_HEADER, id);
    }
}

static void set_head(struct http2_stream *s, const struct chassis_call *call,
                     const struct chassis_outcome *outcome)
{
    struct http2_grpc *g = &s->grpc;
    if (g->has_head || g->has_status) {
        return;
    }
    size_t n;
    const struct chassis_pair *headers = chassis_call_headers(call, &n);
    http_pairs_add_metadata(&s->head, "", headers, n);
    add_trace(call, outcome, &s->head);
    g->has_head = true;
    if (chassis_call_compresses(call)) {
        g->format = http_best_format(http2_known(s, HTTP2_ACCEPT_ENCODING));
    }
}

/* A status alone must stay one frame: clients and proxies retry only such an answer. */
void http2_grpc_set_status(struct http2_stream *s, struct chassis_call *call,
                           const struct chassis_outcome *outcome)
{
    if (s->grpc.has_status) {
        return;
    }
    s->grpc.has_status = true;
    if (outcome->code == 0 && outcome->n_trailers == 0 && s->grpc.has_head) {
        return;
    }
    int code = chassis_status_from_grpc(chassis_status_to_grpc(outcome->code));
    http_grpc_status(outcome, &s->tail);
    if (call != NULL && outcome->n_trailers == 0 && outcome->status_bin.len == 0 &&
        (code == CHASSIS_CANCELLED || code == CHASSIS_UNAVAILABLE)) {
        http_pairs_add(&s->tail, CHASSIS_OWN_STATUS_TRAILER, "1");
    }
    if (call != NULL && !s->grpc.has_head) {
        add_trace(call, outcome, &s->tail);
    }
}

/* ---- messages ---- */

static bool compresses(struct http2_stream *s, const struct chassis_call *call)
{
    if (!chassis_call_compresses(call)) {
        return false;
    }
    pthread_mutex_lock(&s->lock);
    set_head(s, call, NULL);
    bool yes = s->grpc.format != HTTP_PLAIN;
    unlock_and_wake(s);
    return yes;
}

/* Appends a message in its envelope. */
static int add_message(const struct http2_stream *s, const void *message,
                       struct chassis_view encoded, bool compressed, struct chassis_buf *out,
                       struct chassis_error *err)
{
    const uint8_t head[CONNECT_ENVELOPE_HEAD] = {compressed ? CONNECT_COMPRESSED : 0};
    struct chassis_buf plain = {0};
    size_t at = out->len;
    chassis_buf_append(out, head, sizeof head);
    int rc = http_codec_encode(&s->grpc.codec, message, (struct dead_stack){0}, encoded,
                               compressed ? &plain : out, err);
    if (compressed) {
        http_compress(chassis_buf_view(&plain), s->grpc.format, out);
        chassis_buf_fini(&plain);
    }
    chassis_put_be32(out->data + at + 1, (uint32_t)(out->len - at - sizeof head));
    return rc;
}

/* Under the lock. */
static int admit(struct http2_stream *s, struct chassis_call *call, size_t len)
{
    if (s->grpc.has_status) {
        return CHASSIS_CANCELLED;
    }
    if (queued(s) != 0 && queued(s) + len > chassis_call_queue_max(call)) {
        s->grpc.refused_send = true;
        return CHASSIS_RESOURCE_EXHAUSTED;
    }
    set_head(s, call, NULL);
    chassis_call_count_out(call, len - CONNECT_ENVELOPE_HEAD);
    return 0;
}

/* Plain protobuf is encoded straight into the queue. */
static int op_send(struct chassis_call *call, const void *message, struct chassis_view encoded)
{
    struct http2_stream *s = of(call);
    struct chassis_buf ready = {0};
    struct chassis_error err;
    bool compressed = compresses(s, call), direct = !compressed && !s->grpc.codec.json;
    if (!direct && add_message(s, message, encoded, compressed, &ready, &err) != 0) {
        chassis_log_error(chassis_call_logger(call), "message of a stream has no JSON form",
                          chassis_f_err(&err));
        chassis_buf_fini(&ready);
        return err.code;
    }
    size_t len = !direct           ? ready.len
                 : message != NULL ? CONNECT_ENVELOPE_HEAD + chassis_message_size(message)
                                   : CONNECT_ENVELOPE_HEAD + encoded.len;
    pthread_mutex_lock(&s->lock);
    bool was_empty = queued(s) == 0;
    int rc = admit(s, call, len);
    if (rc == 0) {
        if (direct) {
            add_message(s, message, encoded, false, &s->out, &err);
        } else {
            chassis_buf_append_view(&s->out, chassis_buf_view(&ready));
        }
        chassis_call_unsent(call, queued(s));
    }
    if (rc == 0 && was_empty) {
        unlock_and_wake(s);
    } else {
        pthread_mutex_unlock(&s->lock);
    }
    if (!direct) {
        chassis_buf_fini(&ready);
    }
    return rc;
}

static void op_send_headers(struct chassis_call *call)
{
    struct http2_stream *s = of(call);
    pthread_mutex_lock(&s->lock);
    set_head(s, call, NULL);
    unlock_and_wake(s);
}

static size_t op_queued(const struct chassis_call *call)
{
    struct http2_stream *s = of(call);
    pthread_mutex_lock(&s->lock);
    size_t n = queued(s);
    pthread_mutex_unlock(&s->lock);
    return n;
}

static int op_encode(struct chassis_call *call, const struct chassis_outcome *outcome,
                     struct chassis_error *err)
{
    struct http2_stream *s = of(call);
    int rc =
        add_message(s, outcome->message, outcome->encoded, compresses(s, call), &s->answer, err);
    chassis_call_count_out(call, s->answer.len - CONNECT_ENVELOPE_HEAD);
    return rc;
}

static void op_end(struct chassis_call *call, const struct chassis_outcome *outcome)
{
    struct http2_stream *s = of(call);
    size_t n_headers;
    chassis_call_headers(call, &n_headers);
    pthread_mutex_lock(&s->lock);
    if (outcome->has_answer || n_headers != 0) {
        set_head(s, call, outcome);
    }
    if (outcome->has_answer && !s->grpc.has_status) {
        if (s->out.len == 0) {
            struct chassis_buf empty = s->out;
            s->out = s->answer;
            s->answer = empty;
        } else {
            chassis_buf_append_view(&s->out, chassis_buf_view(&s->answer));
        }
        chassis_call_unsent(call, queued(s));
    }
    if (s->answer.cap > ONE_FRAME_BYTES) {
        chassis_buf_fini(&s->answer);
    }
    http2_grpc_set_status(s, call, outcome);
    s->grpc.call_state = HTTP2_CALL_ENDED;
    unlock_and_wake(s);
}

static void op_drop(struct chassis_call *call)
{
    struct http2_stream *s = of(call);
    pthread_mutex_lock(&s->lock);
    s->grpc.dropped = s->grpc.has_status = true;
    chassis_buf_fini(&s->out);
    s->grpc.out_begin = 0;
    unlock_and_wake(s);
}

static void op_freed(void *transport)
{
    struct http2_stream *s = transport;
    pthread_mutex_lock(&s->lock);
    s->grpc.call_state = HTTP2_CALL_FREED;
    unlock_and_wake(s);
}

/* ---- the request ---- */

static void op_read(struct chassis_call *call)
{
    struct http2_stream *s = of(call);
    pthread_mutex_lock(&s->lock);
    atomic_store(&s->grpc.wants_message, true);
    unlock_and_wake(s);
}

static bool op_header(struct chassis_call *call, const char *key, struct chassis_view *ret_value)
{
    const struct http2_stream *s = of(call);
    size_t len = s->n_fields != 0 ? strlen(key) : 0;
    for (size_t i = 0; i < s->n_fields; i++) {
        if (s->fields[i].name_len == len && memcmp(http2_field_name(s, i).data, key, len) == 0) {
            *ret_value = http2_field_value(s, i);
            return true;
        }
    }
    return false;
}

static bool op_header_at(const struct chassis_call *call, size_t at, struct chassis_view *ret_key,
                         struct chassis_view *ret_value)
{
    const struct http2_stream *s = of(call);
    if (at >= s->n_fields) {
        return false;
    }
    *ret_key = http2_field_name(s, at);
    *ret_value = http2_field_value(s, at);
    return true;
}

static void op_peer(struct chassis_call *call, struct chassis_transport_peer *ret_peer)
{
    const struct http2_stream *s = of(call);
    const struct http_peer *peer = &s->connection->peer;
    ret_peer->address = peer->address;
    ret_peer->is_stranger = peer->is_stranger;
    ret_peer->encrypted = s->connection->listener->tls;
    ret_peer->name = ret_peer->encrypted ? peer->caller.name : NULL;
}

static struct chassis_executor *op_executor(const struct chassis_call *call)
{
    return of(call)->h2->home.executor;
}

/* There is no `cork`: all that an iteration sends leaves together. */
const struct chassis_transport_ops http2_grpc_ops = {
    .name = "grpc",
    .executor = op_executor,
    .header = op_header,
    .header_at = op_header_at,
    .peer = op_peer,
    .read = op_read,
    .send = op_send,
    .send_headers = op_send_headers,
    .queued = op_queued,
    .encode = op_encode,
    .end = op_end,
    .drop = op_drop,
    .freed = op_freed,
};

/* ---- frames; on the loop ---- */

static void submit_trailers(struct http2_stream *s, nghttp2_session *session)
{
    struct http2_head head;
    head.n = 0;
    if (s->tail.len == 0) {
        HTTP2_ADD_CONSTANT(&head, "grpc-status", "0");
    }
    http2_head_add_pairs(&head, &s->tail, true);
    http2_split_long_values(s, &head);
    nghttp2_submit_trailer(session, s->id, head.fields, head.n);
}

static ssize_t read_answer(nghttp2_session *session, int32_t id, uint8_t *room, size_t max,
                           uint32_t *flags, nghttp2_data_source *source, void *data)
{
    struct http2_stream *s = source->ptr;
    struct http2_grpc *g = &s->grpc;
    if (s->state != HTTP2_STREAM_OPEN) {
        return NGHTTP2_ERR_DEFERRED;
    }
    pthread_mutex_lock(&s->lock);
    size_t n = MIN(queued(s), max);
    if (n != 0) {
        memcpy(room, s->out.data + g->out_begin, n);
        g->out_begin += n;
        if (g->out_begin > s->out.len / 2 && g->refused_send) { /* it will be filled again */
            chassis_buf_consume(&s->out, g->out_begin);
            g->out_begin = 0;
        } else if (g->out_begin > s->out.len / 2) {
            http_compact(&s->out, &g->out_begin);
        }
        chassis_call_unsent(g->call, queued(s));
    }
    bool last = g->has_status && !g->dropped && queued(s) == 0, refused = g->refused_send;
    if (n == 0 && s->out.cap > ONE_FRAME_BYTES && !refused) { /* an idle stream keeps little */
        chassis_buf_fini(&s->out);
    }
    pthread_mutex_unlock(&s->lock);
    if (refused) {
        http2_schedule(s);
    }
    if (last) {
        *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
        submit_trailers(s, session);
    }
    s->deferred = n == 0 && !last;
    return s->deferred ? NGHTTP2_ERR_DEFERRED : (ssize_t)n;
}

void http2_grpc_respond(struct http2_stream *s)
{
    struct http2_grpc *g = &s->grpc;
    struct http2_head head;
    pthread_mutex_lock(&s->lock);
    bool has_head = g->has_head;
    enum http_format format = g->format;
    bool lasting = !g->has_status || queued(s) > ONE_FRAME_BYTES;
    pthread_mutex_unlock(&s->lock);
    g->responded = true;
    head.n = 0;
    HTTP2_ADD_CONSTANT(&head, ":status", "200");
    HTTP2_ADD_CONSTANT(&head, "content-type",
                       g->codec.json ? "application/grpc+json" : "application/grpc");
    if (format != HTTP_PLAIN) {
        HTTP2_ADD_CONSTANT(&head, "grpc-encoding", format == HTTP_GZIP ? "gzip" : "deflate");
    }
    if (s->forwarded && g->codec.rpc != NULL && g->codec.rpc->method->kind != CHASSIS_UNARY) {
        HTTP2_ADD_CONSTANT(&head, CHASSIS_STREAM_HEADER, "1");
    }
    if (g->names_codings) {
        HTTP2_ADD_CONSTANT(&head, "grpc-accept-encoding", HTTP_CODINGS);
    }
    http2_head_add_pairs(&head, has_head ? &s->head : &s->tail, true);
    if (has_head && http2_offers_lines(s)) {
        HTTP2_ADD_CONSTANT(&head, RPC_LINES_HEADER, "1");
    }
    http2_split_long_values(s, &head);
    http2_respond(s, &head, has_head ? read_answer : NULL, has_head && lasting);
}
