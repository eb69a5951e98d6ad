/* A call of gRPC, from its head to its release. All of this runs on the loop. */
#include <stdio.h>
#include <sys/param.h>

#include "base/utf8.h"
#include "http/protocols/gzip.h"
#include "http/http2/internal.h"
#include "log/mistake.h"

enum {
    MESSAGES_IN_A_ROW = 256,
    LAST_WORDS_MS = 1000, /* after the deadline, for queued messages and the status */
};

/* ---- ending a call ourselves ---- */

static void start_call(struct http2_stream *s)
{
    struct http2_grpc *g = &s->grpc;
    if (g->call != NULL || g->input_done) {
        return;
    }
    g->call_state = HTTP2_CALL_RUNNING; /* no other thread knows the stream yet */
    g->call = chassis_call_new(s->h2->server, g->codec.rpc, &http2_grpc_ops, s, g->deadline_ns);
    chassis_call_set_metadata_bytes(g->call, s->head_bytes);
    chassis_call_set_reader(g->call, &s->connection->reader);
    if (s->id == 1) {
        s->connection->from_chassis = chassis_call_is_from_chassis(g->call);
    }
    chassis_call_start(g->call);
}

static void stop_input(struct http2_stream *s)
{
    s->grpc.input_done = true;
    http2_input_discard(s);
    chassis_cancel(s->h2->home.executor, &s->upload_timer);
}

static void reject(struct http2_stream *s, const struct chassis_error *err)
{
    start_call(s); /* so that it is counted and logged */
    stop_input(s);
    chassis_call_reject(s->grpc.call, err);
}

static void cancel(struct http2_stream *s)
{
    struct http2_grpc *g = &s->grpc;
    bool has_request = g->input_done;
    stop_input(s);
    if (g->call == NULL || g->cancelled || chassis_call_ended(g->call)) {
        return;
    }
    g->cancelled = true;
    chassis_call_cancel(g->call);
    if (!has_request && !http_client_streams(g->codec.rpc)) { /* no handler will end it */
        struct chassis_error err;
        chassis_error_set(&err, CHASSIS_CANCELLED, "the client went before its request was there");
        chassis_call_reject(g->call, &err);
    }
}

static void cut_with(struct http2_stream *s, const struct chassis_outcome *outcome)
{
    pthread_mutex_lock(&s->lock);
    http2_grpc_set_status(s, NULL, outcome);
    pthread_mutex_unlock(&s->lock);
    cancel(s);
    http2_schedule(s);
}

void http2_grpc_cut(struct http2_stream *s, int code, const char *text)
{
    cut_with(s, &(struct chassis_outcome){.code = code, .text = text});
}

static void on_deadline(struct chassis_timer *timer)
{
    struct http2_stream *s = chassis_container_of(timer, struct http2_stream, grpc.deadline);
    if (s->grpc.expired) {
        http2_stream_reset(s, NGHTTP2_CANCEL);
        return;
    }
    s->grpc.expired = true;
    http2_arm(s->h2, timer, LAST_WORDS_MS);
    http2_grpc_cut(s, CHASSIS_DEADLINE_EXCEEDED, "the deadline has passed");
}

static void on_upload_timeout(struct chassis_timer *timer)
{
    struct http2_stream *s = chassis_container_of(timer, struct http2_stream, upload_timer);
    uint64_t period_ms = s->h2->http->options.upload_timeout_ms;
    if (s->permit != HTTP2_WAITING &&
        rpc_sender_is_too_slow(s->received - s->received_mark, period_ms, 0)) {
        rpc_report_cut(RPC_CUT_SENDING, s->grpc.codec.rpc->method->path,
                       s->connection->peer.address);
        http2_grpc_cut(s, CHASSIS_DEADLINE_EXCEEDED, "the request comes too slowly");
    } else {
        http2_schedule(s);
    }
}

/* ---- the head ---- */

/* NULL if it is not gRPC. */
static const char *subtype_of(const char *content_type)
{
    static const char prefix[] = "application/grpc";
    if (content_type == NULL || strncmp(content_type, prefix, sizeof prefix - 1) != 0) {
        return NULL;
    }
    const char *rest = content_type + sizeof prefix - 1;
    return rest[0] == '\0' || rest[0] == '+' || rest[0] == ';' ? rest : NULL;
}

/* gRPC's own server takes any subtype for protobuf, and clients with a codec of their own for it rely
 * on that. */
static void check_codec(const struct http2_grpc *g, const char *subtype)
{
    if (subtype[0] == '+' && !g->codec.json && strncmp(subtype, "+proto", 6) != 0) {
        log_mistake(
            "a client's Content-Type names an unknown codec: its messages are read as protobuf",
            "method", g->codec.rpc->method->path);
    }
}

/* A list of binary values becomes several fields. What is not base64 stays as it is. */
static void decode_binary(struct http2_stream *s, struct http2_field whole)
{
    struct chassis_buf raw = {0};
    for (uint32_t at = whole.value_at, end = at + whole.value_len; at <= end;) {
        uint8_t *text = s->text.data + at;
        uint32_t len = (uint32_t)strcspn((const char *)text, ","), space = text[0] == ' ';
        struct http2_field part = {whole.name_at, whole.name_len, at, len, HTTP2_OTHER};
        chassis_buf_clear(&raw);
        if (connect_base64_decode(chassis_view(text + space, len - space), &raw) == 0) {
            memcpy(text, raw.len != 0 ? raw.data : (const uint8_t *)"", raw.len);
            part.value_len = (uint32_t)raw.len;
        }
        if (at != whole.value_at) { /* counts as the header that it stands for */
            s->head_bytes += whole.name_len + 32;
        }
        if (s->head_bytes <= s->h2->head_bytes_max) {
            *http2_stream_new_field(s) = part;
        }
        at += len + 1;
    }
    chassis_buf_fini(&raw);
}

/* Leaves the fields that are metadata. */
static void keep_metadata(struct http2_stream *s)
{
    size_t n = s->n_fields, kept = 0;
    for (size_t i = 0; i < s->n_fields; i++) {
        if (i < n && http_is_binary(http2_field_name(s, i))) {
            decode_binary(s, s->fields[i]);
        } else if (s->fields[i].known == HTTP2_OTHER) {
            s->fields[kept++] = s->fields[i];
        }
    }
    s->n_fields = kept;
}

/* As after a refused handshake: the client tries elsewhere, or again. */
static void refuse_connection(struct http2_stream *s, const char *why)
{
    const struct chassis_pair not_run = {CHASSIS_NOT_RUN_TRAILER, chassis_view_str("1")};
    bool revoked = s->connection->peer.certificate == NET_REVOKED_CERTIFICATE;
    cut_with(s, &(struct chassis_outcome){.code = revoked ? CHASSIS_UNAUTHENTICATED
                                                          : CHASSIS_UNAVAILABLE,
                                          .text = why,
                                          .trailers = &not_run,
                                          .n_trailers = 1});
    http2_connection_leave(s->connection);
}

/* A health check passes the limit of connections, but no check of certificates. */
static bool is_refused(const struct http2_stream *s, const char **ret_why)
{
    const struct http2_connection *c = s->connection;
    const char *path = http2_known(s, HTTP2_PATH);
    if (http_refusal(c->listener, &c->peer, ret_why) == 0) {
        return false;
    }
    struct http_peer admitted = c->peer;
    admitted.admitted = true;
    return path == NULL || strcmp(path, "/grpc.health.v1.Health/Check") != 0 ||
           http_refusal(c->listener, &admitted, ret_why) != 0;
}

static int read_head(struct http2_stream *s, struct chassis_error *err)
{
    struct http2_grpc *g = &s->grpc;
    const char *path = http2_known(s, HTTP2_PATH), *timeout = http2_known(s, HTTP2_TIMEOUT);
    enum http_coding coding = http_coding_of(http2_known(s, HTTP2_ENCODING));
    uint64_t ns = UINT64_MAX;
    g->codec.rpc = chassis_server_find(s->h2->server, chassis_view_str(path));
    if (g->codec.rpc != NULL && g->codec.rpc->access != CHASSIS_ACCESS_PEER &&
        s->connection->listener->kind == HTTP_PEER_PORT) {
        g->codec.rpc = NULL;
    }
    g->compressed = coding == HTTP_COMPRESSED;
    g->names_codings = coding != HTTP_IDENTITY;
    if (g->codec.rpc == NULL) {
        chassis_error_set(err, CHASSIS_UNIMPLEMENTED, "unknown method '%.200s'",
                          path != NULL ? path : "");
        chassis_utf8_show(err->text, sizeof err->text);
        return err->code;
    }
    if (coding == HTTP_UNKNOWN_CODING) {
        return chassis_error_set(err, CHASSIS_UNIMPLEMENTED,
                                 "this compression is not supported: use " HTTP_CODINGS);
    }
    if (timeout != NULL && !http_grpc_parse_timeout(timeout, &ns)) {
        return chassis_error_set(err, CHASSIS_INTERNAL, HTTP_GRPC_BAD_TIMEOUT);
    }
    if (g->codec.rpc->timeout_ms != 0) {
        ns = MIN(ns, g->codec.rpc->timeout_ms * CHASSIS_NS_PER_MS);
    }
    g->deadline_ns = ns != UINT64_MAX ? s->connection->heard_ns + ns : UINT64_MAX;
    return 0;
}

/* The Host is not checked: that check is against browsers, and those speak
 * HTTP/2 only under TLS. */
bool http2_grpc_begin(struct http2_stream *s)
{
    struct http2_grpc *g = &s->grpc;
    const char *subtype = subtype_of(http2_known(s, HTTP2_CONTENT_TYPE)), *why;
    const char *method = http2_known(s, HTTP2_METHOD);
    if (subtype == NULL || method == NULL || strcmp(method, "POST") != 0) {
        return false;
    }
    s->role = HTTP2_GRPC;
    g->codec.types = s->h2->http->types;
    g->codec.json = strncmp(subtype, "+json", 5) == 0;
    g->codec.lenient = true;
    g->deadline_ns = UINT64_MAX;
    g->deadline.run = on_deadline;
    g->wake.run = http2_grpc_on_wake;
    s->upload_timer.run = on_upload_timeout;
    if (is_refused(s, &why)) {
        refuse_connection(s, why);
        return true;
    }
    struct chassis_error err;
    http2_connection_carries_grpc(s->connection);
    keep_metadata(s);
    if (read_head(s, &err) != 0) {
        http2_grpc_cut(s, err.code, err.text);
        return true;
    }
    check_codec(g, subtype);
    if (g->codec.rpc->method->kind != CHASSIS_UNARY || g->codec.rpc->rare ||
        s->head_bytes > s->h2->limits->metadata_bytes_max) {
        /* The others begin when their request is whole, so that its arrival counts as no wait. */
        start_call(s);
    }
    return true;
}

/* ---- messages ---- */

static void deliver(struct http2_stream *s, struct http2_message m)
{
    struct http2_grpc *g = &s->grpc;
    struct chassis_error err;
    chassis_error_clear(&err);
    http2_input_end_permit(s);
    start_call(s);
    if (m.flags > (g->compressed ? CONNECT_COMPRESSED : 0)) {
        chassis_error_set(
            &err, CHASSIS_INTERNAL, "call of '%s' has a message %s", g->codec.rpc->method->path,
            m.flags == CONNECT_COMPRESSED ? "marked as compressed, but no grpc-encoding"
                                          : "with unknown flags");
        reject(s, &err);
    } else if (http_codec_deliver(&g->codec, g->call, m.data, m.flags != 0, &err) != 0) {
        reject(s, &err);
    } else if (http_client_streams(g->codec.rpc)) {
        http2_input_take(s, CONNECT_ENVELOPE_HEAD + m.data.len);
    } else {
        g->request_bytes = CONNECT_ENVELOPE_HEAD + m.data.len;
        stop_input(s);
    }
}

static void too_many_messages(const struct http2_grpc *g, struct chassis_error *err)
{
    chassis_error_set(err, CHASSIS_UNIMPLEMENTED,
                      "call of '%s' carries more than one request message",
                      g->codec.rpc->method->path);
}

/* False if the stream waits for its client. The message of a unary call waits for the end. */
static bool read_next(struct http2_stream *s)
{
    struct http2_grpc *g = &s->grpc;
    struct http2_message m = {0};
    struct chassis_error err;
    enum http2_next next = http2_input_next(s, g->codec.rpc, &m, &err);
    if (next == HTTP2_MESSAGE && !http_client_streams(g->codec.rpc)) {
        if (http2_input(s).len > CONNECT_ENVELOPE_HEAD + m.data.len) {
            too_many_messages(g, &err);
            next = HTTP2_REFUSE;
        } else if (!s->input_ended && g->codec.rpc->method->kind == CHASSIS_UNARY) {
            next = HTTP2_WAIT;
        }
    }
    if (next == HTTP2_WAIT) {
        return false;
    }
    atomic_store(&g->wants_message, false);
    if (next == HTTP2_MESSAGE) {
        deliver(s, m);
    } else if (next == HTTP2_END) {
        start_call(s);
        stop_input(s);
        chassis_call_deliver_end(g->call);
    } else {
        err.code = err.code == CHASSIS_INVALID_ARGUMENT ? CHASSIS_INTERNAL : err.code;
        reject(s, &err);
    }
    return true;
}

static void read_input(struct http2_stream *s)
{
    struct http2_grpc *g = &s->grpc;
    if (g->call != NULL && chassis_call_ended(g->call)) {
        stop_input(s);
    } else if (http_client_streams(g->codec.rpc)) {
        for (unsigned n = 1; !g->input_done && atomic_load(&g->wants_message) && read_next(s);
             n++) {
            http2_input_widen(s);
            if (n == MESSAGES_IN_A_ROW || http2_is_out_of_time(s->h2)) {
                http2_schedule_again(s);
                return;
            }
        }
    } else if (!read_next(s) && s->upload_timer.slot == 0) {
        s->received_mark = s->received;
        http2_arm(s->h2, &s->upload_timer, s->h2->http->options.upload_timeout_ms);
    }
}

/* ---- the step ---- */

/* Tells a call whose send was refused that there is room. */
static void offer_room(struct http2_stream *s)
{
    struct http2_grpc *g = &s->grpc;
    pthread_mutex_lock(&s->lock);
    bool room = g->refused_send && !g->has_status &&
                (s->out.len - g->out_begin) * 2 <= chassis_call_queue_max(g->call);
    g->refused_send = g->refused_send && !room;
    pthread_mutex_unlock(&s->lock);
    if (room) {
        chassis_call_writable(g->call);
    }
}

static void go_on(struct http2_stream *s)
{
    struct http2_grpc *g = &s->grpc;
    if (g->call != NULL) {
        offer_room(s);
    }
    if (!g->input_done) {
        read_input(s);
    } else if (g->request_bytes != 0 && s->received > g->request_bytes) {
        struct chassis_error err;
        too_many_messages(g, &err);
        g->request_bytes = 0;
        http2_grpc_cut(s, err.code, err.text);
    }
    pthread_mutex_lock(&s->lock);
    bool has_status = g->has_status, has_head = g->has_head, dropped = g->dropped;
    bool has_data = s->out.len != g->out_begin;
    pthread_mutex_unlock(&s->lock);
    if (dropped) {
        http2_stream_reset(s, NGHTTP2_ENHANCE_YOUR_CALM);
    } else if (!g->responded && (has_head || has_status)) {
        http2_grpc_respond(s);
    } else if (has_data || has_status) {
        http2_resume(s);
    }
    if (g->deadline_ns == UINT64_MAX || g->deadline.slot != 0) {
        return;
    }
    if (has_status && !g->had_a_write) { /* most answers leave at once, and need no timer */
        g->had_a_write = true;
        http2_schedule_after_writes(s);
    } else {
        uint64_t now_ns = chassis_os_monotonic_ns();
        chassis_post_after(s->h2->home.executor, &g->deadline,
                           g->deadline_ns - MIN(g->deadline_ns, now_ns));
    }
}

/* Nothing more can be sent. */
static bool wind_up(struct http2_stream *s)
{
    struct http2_grpc *g = &s->grpc;
    chassis_cancel(s->h2->home.executor, &g->deadline);
    pthread_mutex_lock(&s->lock);
    g->has_status = true;
    if (s->out.len != g->out_begin && g->call != NULL) {
        chassis_buf_fini(&s->out);
        g->out_begin = 0;
        chassis_call_unsent(g->call, 0);
    }
    pthread_mutex_unlock(&s->lock);
    cancel(s);
    pthread_mutex_lock(&s->lock);
    bool release = g->call != NULL && g->call_state == HTTP2_CALL_ENDED;
    pthread_mutex_unlock(&s->lock);
    if (release) {
        struct chassis_call *call = g->call;
        g->call = NULL;
        chassis_call_release(call);
    }
    pthread_mutex_lock(&s->lock);
    bool done =
        !g->woken && (g->call_state == HTTP2_CALL_NONE || g->call_state == HTTP2_CALL_FREED);
    pthread_mutex_unlock(&s->lock);
    return done;
}

bool http2_grpc_step(struct http2_stream *s)
{
    if (s->state == HTTP2_STREAM_OPEN) {
        go_on(s);
    }
    return s->state != HTTP2_STREAM_OPEN && wind_up(s);
}
