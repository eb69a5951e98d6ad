/* The transport's operations, on the handler's thread: encode, queue, wake the exchange's home. */
#include <ctype.h>
#include <strings.h>

#include "base/assert.h"
#include "base/base64.h"
#include "base/view.h"
#include "http/protocols/gzip.h"
#include "http/internal.h"
#include "http/protocols/rest_answer.h"
#include "proto/check.h"
#include "proto/rest.h"
#include "rpc/call_impl.h"
#include "rpc/span.h"

enum {
    GZIP_BYTES_MIN = 1024,
    GZIP_BYTES_MAX = 256 * 1024, /* more would hold up a thread that must not block */
};

static struct http_exchange *of(const struct chassis_call *call)
{
    return chassis_call_transport(call);
}

void http_wake_unless_here(struct http_exchange *x)
{
    if (!chassis_is_current(x->home->executor) || !x->in_begin) {
        http_wake(x);
    }
}

static bool op_header(struct chassis_call *call, const char *key, struct chassis_view *ret_value)
{
    struct http_exchange *x = of(call);
    for (size_t i = 0; i < x->n_headers; i++) {
        if (x->headers[i].key[0] == key[0] && strcmp(x->headers[i].key, key) == 0) {
            *ret_value = x->headers[i].value;
            return true;
        }
    }
    return false;
}

static bool op_header_at(const struct chassis_call *call, size_t at, struct chassis_view *ret_key,
                         struct chassis_view *ret_value)
{
    const struct http_exchange *x = of(call);
    if (at >= x->n_headers) {
        return false;
    }
    *ret_key = chassis_view_str(x->headers[at].key);
    *ret_value = x->headers[at].value;
    return true;
}

/* Starts a stream's answer now. A route does that with chassis_http_begin. */
static void op_send_headers(struct chassis_call *call)
{
    struct http_exchange *x = of(call);
    if (x->route != NULL) {
        return;
    }
    pthread_mutex_lock(&x->mutex);
    http_snapshot_headers(x);
    http_move_headers(x, HTTP_HEADERS_DUE);
    pthread_mutex_unlock(&x->mutex);
    http_wake_unless_here(x);
}

static void op_peer(struct chassis_call *call, struct chassis_transport_peer *ret_peer)
{
    *ret_peer = of(call)->peer;
}

static void op_read(struct chassis_call *call)
{
    struct http_exchange *x = of(call);
    pthread_mutex_lock(&x->mutex);
    x->wants_piece = true;
    pthread_mutex_unlock(&x->mutex);
    http_wake_unless_here(x);
}

/* Whether anything can follow the body: an envelope, or HTTP's trailers after a body of unknown size. */
static bool can_send_trailers_last(const struct http_exchange *x)
{
    bool is_unsized =
        x->route != NULL ? x->answer_bytes == HTTP_SIZE_UNKNOWN : x->frames != HTTP_FRAMES_NONE;
    return x->connect.stream || (is_unsized && !x->old);
}

/* Adds the call's trailers to `pairs`, unless they are sent. Under the lock. */
static void take_trailers(struct http_exchange *x, struct chassis_buf *pairs)
{
    struct rpc_pairs *trailers = &x->call->trailers;
    if (!atomic_load_explicit(&trailers->sent, memory_order_relaxed)) {
        atomic_store_explicit(&trailers->sent, true, memory_order_relaxed);
        http_pairs_add_metadata(pairs, "trailer-", trailers->items, trailers->n);
    }
}

void http_snapshot_headers(struct http_exchange *x)
{
    if (x->headers_state == HTTP_HEADERS_OPEN) {
        size_t n;
        const struct chassis_pair *pairs = chassis_call_headers(x->call, &n);
        const struct chassis_trace *trace = rpc_span_trace(x->call);
        char text[33];
        http_pairs_add_metadata(&x->out_headers, "", pairs, n);
        if (!can_send_trailers_last(x)) {
            take_trailers(x, &x->out_headers);
        }
        if (trace != NULL) {
            chassis_trace_id_text(trace, text);
            http_pairs_add(&x->out_headers, CHASSIS_TRACE_ID_HEADER, text);
        }
        http_move_headers(x, HTTP_HEADERS_TAKEN);
    }
}

static bool wants_gzip(const struct http_exchange *x, const struct chassis_call *call, size_t len)
{
    /* One handler may send a message to thousands of streams. */
    bool pays = len >= GZIP_BYTES_MIN && (x->rpc->runs_on == CHASSIS_ON_WORKER ||
                                          (len <= GZIP_BYTES_MAX && !x->connect.stream));
    return x->connect.accepts_gzip && (chassis_call_compresses(call) ||
                                       (pays && (x->connect.connect || x->connect.compressed)));
}

/* `out` is empty. */
static int encode(struct chassis_call *call, const void *message, struct dead_stack dead,
                  struct chassis_view encoded, struct chassis_buf *out, bool *ret_compressed,
                  struct chassis_error *err)
{
    struct http_exchange *x = of(call);
    struct http_codec codec = http_codec_of(x);
    if (!http_rest_encode_raw(call, message, encoded, out)) {
        CHASSIS_TRY(http_codec_encode(&codec, message, dead, encoded, out, err));
        http_rest_select(x, out);
    }
    *ret_compressed = wants_gzip(x, call, out->len);
    if (*ret_compressed) {
        struct chassis_buf plain = chassis_buf_move(out);
        http_compress(chassis_buf_view(&plain), HTTP_GZIP, out);
        chassis_buf_fini(&plain);
    }
    return 0;
}

static void add_envelope(const struct http_exchange *x, uint8_t flags, struct chassis_view data,
                         struct chassis_buf *out)
{
    if (!x->connect.text_answer) {
        connect_envelope(flags, data, out);
        return;
    }
    struct chassis_buf bytes = {0};
    connect_envelope(flags, data, &bytes);
    base64_encode(chassis_buf_view(&bytes), BASE64_PADDED, out);
    chassis_buf_fini(&bytes);
}

static size_t queued(const struct http_exchange *x)
{
    return x->out.len - x->out_begin;
}

/* Queues a piece of a route's answer, or a message of a stream in its envelope. */
static int enqueue(struct chassis_call *call, struct chassis_view data, bool compressed)
{
    struct http_exchange *x = of(call);
    size_t len = data.len + (x->route == NULL ? CONNECT_ENVELOPE_HEAD : 0);
    int rc = 0;
    pthread_mutex_lock(&x->mutex);
    CHASSIS_ASSERT(x->route == NULL || http_begun(x) || http_is_cut(x));
    size_t before = queued(x);
    if (http_is_cut(x) || http_ended(x)) {
        rc = CHASSIS_CANCELLED;
    } else if (before != 0 && before + len > chassis_call_queue_max(call)) {
        x->refused_send = true;
        rc = CHASSIS_RESOURCE_EXHAUSTED;
    } else {
        http_snapshot_headers(x);
        if (x->route != NULL) {
            chassis_buf_append_view(&x->out, data);
        } else if (x->frames != HTTP_FRAMES_NONE) {
            http_move_headers(x, HTTP_HEADERS_DUE);
            http_rest_frame(x, data, &x->out);
        } else {
            add_envelope(x, compressed ? CONNECT_COMPRESSED : 0, data, &x->out);
        }
        chassis_call_count_out(call, data.len);
        chassis_call_unsent(call, queued(x));
    }
    pthread_mutex_unlock(&x->mutex);
    if (rc == 0 && before == 0) {
        http_wake_unless_here(x);
    }
    return rc;
}

static bool takes_pieces(const struct http_exchange *x)
{
    return http_begun(x) || http_is_cut(x);
}

static int send_piece(struct chassis_call *call, const void *message, struct chassis_view piece)
{
    if (message == NULL && http_is_now(of(call), takes_pieces)) {
        return enqueue(call, piece, false);
    }
    struct chassis_error why;
    chassis_error_set(&why, CHASSIS_INTERNAL,
                      "an HTTP route sends only bytes, and only after chassis_http_begin");
    rpc_call_refuse_answer(call, &why);
    return why.code;
}

static int op_send(struct chassis_call *call, const void *message, struct chassis_view encoded)
{
    struct http_exchange *x = of(call);
    if (x->route != NULL) {
        return send_piece(call, message, encoded);
    }
    struct chassis_buf data = {0};
    struct chassis_error err = {0};
    bool compressed = false;
    int rc = encode(call, message, (struct dead_stack){0}, encoded, &data, &compressed, &err);
    if (rc == 0) {
        rc = enqueue(call, chassis_buf_view(&data), compressed);
    } else {
        chassis_log_error(x->http->log, "message of a stream has no JSON form",
                          chassis_f_str("method", x->rpc->method->path), chassis_f_err(&err));
    }
    chassis_buf_fini(&data);
    return rc;
}

static size_t op_queued(const struct chassis_call *call)
{
    struct http_exchange *x = of(call);
    pthread_mutex_lock(&x->mutex);
    size_t n = queued(x);
    pthread_mutex_unlock(&x->mutex);
    return n;
}

static size_t first_with_key(const struct chassis_pair *pairs, size_t i)
{
    size_t first = 0;
    while (strcasecmp(pairs[first].key, pairs[i].key) != 0) {
        first++;
    }
    return first;
}

/* {"key":["value",…],…}: a repeated key appears once, with all its values. */
static void trailers_json(const struct chassis_pair *pairs, size_t n, struct chassis_buf *json)
{
    for (size_t i = 0; i < n; i++) {
        if (first_with_key(pairs, i) != i) {
            continue;
        }
        chassis_buf_append_byte(json, i == 0 ? '{' : ',');
        connect_json_string(pairs[i].key, json);
        for (size_t j = i; j < n; j++) {
            if (first_with_key(pairs, j) == i) {
                struct chassis_buf value = {0};
                http_append_value(&pairs[j], &value);
                chassis_buf_append_byte(&value, '\0');
                chassis_buf_append_str(json, j == i ? ":[" : ",");
                connect_json_string((const char *)value.data, json);
                chassis_buf_fini(&value);
            }
        }
        chassis_buf_append_byte(json, ']');
    }
    chassis_buf_append_byte(json, '}');
}

void http_end_stream(const struct http_exchange *x, const struct chassis_outcome *outcome,
                     struct chassis_buf *out)
{
    if (x->connect.web) {
        struct chassis_buf lines = {0};
        http_grpc_web_status(outcome, &lines);
        add_envelope(x, HTTP_GRPC_WEB_TRAILERS, chassis_buf_view(&lines), out);
        chassis_buf_fini(&lines);
        return;
    }
    struct chassis_buf json = {0};
    chassis_buf_append_byte(&json, '{');
    if (outcome->code != 0) {
        chassis_buf_append_str(&json, "\"error\":");
        connect_error_json(outcome->code, outcome->text, outcome->details, outcome->n_details,
                           &json);
    }
    if (outcome->n_trailers != 0) {
        chassis_buf_append_str(&json, outcome->code != 0 ? ",\"metadata\":" : "\"metadata\":");
        trailers_json(outcome->trailers, outcome->n_trailers, &json);
    }
    chassis_buf_append_byte(&json, '}');
    connect_envelope(CONNECT_END_STREAM, chassis_buf_view(&json), out);
    chassis_buf_fini(&json);
}

static int op_encode(struct chassis_call *call, const struct chassis_outcome *outcome,
                     struct chassis_error *err)
{
    struct http_exchange *x = of(call);
    bool is_message = x->route == NULL && x->frames == HTTP_FRAMES_NONE;
    bool is_printed = is_message && x->connect.json && (x->rest == NULL || !x->rest->raw_response);
    if (outcome->message != NULL && !is_printed) { /* the printer of JSON checks as it goes */
        CHASSIS_TRY(message_check_outgoing(outcome->message, outcome->dead, err));
    }
    int rc = is_message ? encode(call, outcome->message, outcome->dead, outcome->encoded,
                                 &x->answer, &x->answer_compressed, err)
                        : 0;
    if (rc == 0) {
        chassis_call_count_out(call, is_message ? x->answer.len : outcome->encoded.len);
    }
    return rc;
}

/* The body and status of a unary answer. */
static void end_unary(struct http_exchange *x, const struct chassis_outcome *outcome)
{
    static const struct chassis_outcome silent = {.code = CHASSIS_INTERNAL,
                                                  .text = "the method gave no answer"};
    take_trailers(x, &x->out_headers);
    outcome = outcome->code != 0 || outcome->has_answer ? outcome : &silent;
    x->code = outcome->code;
    x->status = http_call_status(x, x->code);
    if (x->code != 0) {
        x->status = http_error_body(x, outcome, x->status, &x->out);
    } else if (!rest_has_no_body(x->status)) {
        chassis_buf_fini(&x->out);
        x->out = chassis_buf_move(&x->answer);
        if (x->answer_compressed) {
            http_pairs_add(&x->out_headers, "Content-Encoding", "gzip");
        }
    }
}

static void end_route(struct http_exchange *x, const struct chassis_outcome *outcome)
{
    x->code = outcome->code;
    take_trailers(x, &x->out_trailers);
    if (x->code != 0 && !http_begun(x)) {
        x->status = http_error_body(x, outcome, x->error_status, &x->out);
    } else if (x->code == 0 && outcome->has_answer) {
        chassis_buf_append_view(&x->out, outcome->encoded);
    }
    x->status = x->status != 0 ? x->status : 204; /* the handler set no status */
}

static void op_end(struct chassis_call *call, const struct chassis_outcome *outcome)
{
    struct http_exchange *x = of(call);
    pthread_mutex_lock(&x->mutex);
    if (!http_is_cut(x)) {
        http_snapshot_headers(x);
        if (x->route != NULL) {
            end_route(x, outcome);
        } else if (x->connect.stream) {
            if (outcome->has_answer) {
                add_envelope(x, x->answer_compressed ? CONNECT_COMPRESSED : 0,
                             chassis_buf_view(&x->answer), &x->out);
            }
            http_end_stream(x, outcome, &x->out);
        } else if (x->frames != HTTP_FRAMES_NONE && (outcome->code == 0 || http_in_pieces(x))) {
            http_move_headers(x, HTTP_HEADERS_DUE);
            http_rest_end_stream(x, outcome, &x->out);
            take_trailers(x, &x->out_trailers);
        } else {
            end_unary(x, outcome);
        }
        chassis_call_unsent(call, queued(x)); /* a unary answer counts until it is written */
    }
    chassis_buf_fini(&x->answer);
    http_move_call(x, HTTP_CALL_ENDED);
    http_wake_unless_here(x);
    pthread_mutex_unlock(&x->mutex);
}

static void op_drop(struct chassis_call *call)
{
    struct http_exchange *x = of(call);
    pthread_mutex_lock(&x->mutex);
    http_move_output(x, HTTP_OUTPUT_DROPPED);
    chassis_buf_fini(&x->out);
    x->out_begin = 0;
    http_wake(x);
    pthread_mutex_unlock(&x->mutex);
}

static void op_freed(void *transport)
{
    struct http_exchange *x = transport;
    pthread_mutex_lock(&x->mutex);
    http_move_call(x, HTTP_CALL_FREED);
    if (chassis_is_current(x->home->executor) && x->in_release) {
        http_move_call(x, HTTP_CALL_FORGOTTEN);
        atomic_fetch_sub(&x->refs, 1); /* whoever releases the call holds another */
    } else {
        http_wake(x);
    }
    pthread_mutex_unlock(&x->mutex);
}

/* Handlers of streams from the client count on one. Those come over HTTP/2 only. */
static struct chassis_executor *op_executor(const struct chassis_call *call)
{
    const struct http_exchange *x = of(call);
    return x->wire->duplex ? x->home->executor : NULL;
}

/* A form comes in pieces, but it ends by itself. */
static bool awaits_one_answer(const struct http_exchange *x)
{
    return x->route != NULL && (!http_client_streams(x->rpc) || x->form != NULL) && !http_begun(x);
}

static bool op_is_unary(const struct chassis_call *call)
{
    return http_is_now(of(call), awaits_one_answer);
}

static void op_describe(struct chassis_call *call, int code,
                        struct chassis_transport_http *ret_http)
{
    struct http_exchange *x = of(call);
    const char *name = chassis_call_method(call)->path; /* of a route: "GET /path" */
    ret_http->route = x->rest != NULL    ? http_rest_pattern(x)
                      : x->route != NULL ? strchr(name, ' ') + 1
                                         : name;
    ret_http->method = x->method;
    pthread_mutex_lock(&x->mutex);
    bool in_band = x->connect.stream || http_begun(x) || http_in_pieces(x);
    if (code != 0 && !in_band) {
        ret_http->status = x->error_status != 0 ? x->error_status : http_call_status(x, code);
    } else if (x->route != NULL) {
        ret_http->status = x->status != 0 ? x->status : 204;
    } else {
        ret_http->status = http_call_status(x, 0);
    }
    pthread_mutex_unlock(&x->mutex);
}

#define HTTP_OPS(label)                                                                            \
    {                                                                                              \
        .name = (label), .header = op_header, .header_at = op_header_at,                           \
        .send_headers = op_send_headers, .peer = op_peer, .read = op_read,                         \
        .read_after_open = true, .send = op_send, .queued = op_queued, .encode = op_encode,        \
        .end = op_end, .drop = op_drop, .executor = op_executor, .freed = op_freed,                \
        .describe = op_describe, .is_unary = op_is_unary, .encode_checks = true,                   \
    }
const struct chassis_transport_ops http_ops_json = HTTP_OPS("json");
const struct chassis_transport_ops http_ops_connect = HTTP_OPS("connect");
const struct chassis_transport_ops http_ops_route = HTTP_OPS("http");
const struct chassis_transport_ops http_ops_rest = HTTP_OPS("rest");
const struct chassis_transport_ops http_ops_web = HTTP_OPS("grpc-web");

struct copying {
    struct chassis_arena *arena;
    struct chassis_pair *pairs;
    size_t n, max;
};

/* How many pairs a header gives: binary values may be joined by commas. */
static void count_header(void *data, const char *key, const char *value)
{
    size_t *n = data, len = strlen(key);
    bool binary = len > 4 && key[len - 4] == '-' && strcasecmp(key + len - 4, "-bin") == 0;
    for (++*n; binary && (value = strchr(value, ',')) != NULL; value++) {
        ++*n;
    }
}

/* Decodes in place. What is no base64 stays as it is. */
static struct chassis_view decode_binary(char *text)
{
    text += strspn(text, " \t");
    struct chassis_view view = chassis_view_str(text);
    while (view.len != 0 && (text[view.len - 1] == ' ' || text[view.len - 1] == '\t')) {
        view.len--;
    }
    struct chassis_buf raw = {0};
    if (connect_base64_decode(view, &raw) == 0 && raw.len <= view.len) {
        memcpy(text, raw.len != 0 ? (const char *)raw.data : "", raw.len);
        view.len = raw.len;
    }
    chassis_buf_fini(&raw);
    return view;
}

/* The name of a header gets lower case, and each of its binary values is decoded. */
static void copy_header(void *data, const char *key, const char *value)
{
    struct copying *c = data;
    size_t key_len = strlen(key), len = strlen(value);
    char *name = chassis_arena_alloc(c->arena, key_len + len + 2);
    if (name == NULL || c->n == c->max) {
        return;
    }
    for (size_t i = 0; i <= key_len; i++) {
        name[i] = (char)tolower((unsigned char)key[i]);
    }
    char *text = memcpy(name + key_len + 1, value, len + 1);
    if (!http_is_binary(chassis_view(name, key_len))) {
        c->pairs[c->n++] = (struct chassis_pair){name, chassis_view(text, len)};
        return;
    }
    while (text != NULL && c->n < c->max) {
        c->pairs[c->n++] = (struct chassis_pair){name, decode_binary(strsep(&text, ","))};
    }
}

static struct chassis_pair *copy_headers(struct http_exchange *x, size_t *ret_n)
{
    struct copying c = {.arena = chassis_call_arena(x->call)};
    x->wire->each_header(x, count_header, &c.max);
    c.pairs = chassis_arena_alloc(c.arena, (c.max + 1) * sizeof *c.pairs);
    if (c.pairs != NULL) {
        x->wire->each_header(x, copy_header, &c);
    }
    *ret_n = c.n;
    return c.pairs;
}

/* Copies into the call's arena, as the handler may outlive the connection. */
void http_copy_request(struct http_exchange *x)
{
    struct chassis_arena *arena = chassis_call_arena(x->call);
    x->headers = copy_headers(x, &x->n_headers);
    x->peer.address = chassis_arena_strdup(arena, x->from->address);
    x->peer.is_stranger = x->from->is_stranger;
    x->peer.encrypted = x->listener->tls;
    const char *name = x->from->caller.name;
    x->peer.name = name[0] != '\0' ? chassis_arena_strdup(arena, name) : "";
}
