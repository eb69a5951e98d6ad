/* The transport's operations, on the handler's thread: encode, queue, wake the http thread. */
#include <ctype.h>
#include <stdio.h>
#include <strings.h>

#include "base/assert.h"
#include "base/base64.h"
#include "base/host_port.h"
#include "base/view.h"
#include "http/internal.h"
#include "rpc/span.h"

enum { DECODE_ARENA_MAX = 64 * 1024 * 1024, HTTP_PEER_ADDRESS_SIZE = HOST_PORT_SIZE + 8 };

static struct http_exchange *of(const struct chassis_call *call)
{
    return chassis_call_transport(call);
}

void http_wake_unless_here(struct http_exchange *x)
{
    if (!http_on_thread(x->http) || !x->in_begin) {
        http_wake(x);
    }
}

static bool op_header(struct chassis_call *call, const char *key, struct chassis_view *ret_value)
{
    struct http_exchange *x = of(call);
    for (size_t i = 0; i < x->n_headers; i++) {
        if (strcmp(x->headers[i].key, key) == 0) {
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

static bool is_binary(const char *key)
{
    size_t len = strlen(key);
    return len > 4 && strcmp(key + len - 4, "-bin") == 0;
}

static void append_value(const char *key, struct chassis_view value, struct chassis_buf *out)
{
    if (is_binary(key)) {
        base64_encode(value, BASE64_UNPADDED, out);
    } else {
        chassis_buf_append_view(out, value);
    }
}

static void snapshot_pairs(struct http_exchange *x, const char *prefix,
                           const struct chassis_pair *pairs, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        chassis_buf_append_str(&x->out_headers, prefix);
        chassis_buf_append_str(&x->out_headers, pairs[i].key);
        chassis_buf_append_byte(&x->out_headers, '\0');
        append_value(pairs[i].key, pairs[i].value, &x->out_headers);
        chassis_buf_append_byte(&x->out_headers, '\0');
    }
}

void http_snapshot_headers(struct http_exchange *x)
{
    if (x->headers_state == HTTP_HEADERS_OPEN) {
        size_t n;
        const struct chassis_pair *pairs = chassis_call_headers(x->call, &n);
        struct chassis_pair id = {CHASSIS_TRACE_ID_HEADER, {0}};
        char text[33];
        snapshot_pairs(x, "", pairs, n);
        if (rpc_span_trace(x->call) != NULL) {
            chassis_trace_id_text(rpc_span_trace(x->call), text);
            id.value = chassis_view_str(text);
            snapshot_pairs(x, "", &id, 1);
        }
        http_move_headers(x, HTTP_HEADERS_TAKEN);
    }
}

static int print_encoded(struct http_exchange *x, struct chassis_view encoded,
                         struct chassis_buf *out, struct chassis_error *err)
{
    const struct chassis_message_type *type = x->rpc->method->response;
    if (type == NULL) {
        return chassis_error_set(err, CHASSIS_UNIMPLEMENTED,
                                 "this method's answer has no JSON form: use application/proto");
    }
    static const struct chassis_decode_limits wide = {.fields_max = CHASSIS_ANSWER_FIELDS_MAX};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, DECODE_ARENA_MAX);
    ProtobufCMessage *message;
    int rc = chassis_message_decode(chassis_message_descriptor(type), encoded, &wide, &arena,
                                    &message, err);
    rc = rc == 0 ? chassis_json_print(message, x->http->types, out, err) : rc;
    chassis_arena_fini(&arena);
    return rc;
}

static int encode(struct http_exchange *x, const void *message, struct chassis_view encoded,
                  struct chassis_buf *out, struct chassis_error *err)
{
    if (x->connect.json) {
        int rc = message != NULL ? chassis_json_print(message, x->http->types, out, err)
                                 : print_encoded(x, encoded, out, err);
        if (rc == 0) {
            http_rest_select(x, out);
        }
        return rc;
    }
    if (message != NULL) {
        chassis_message_encode(message, out);
    } else {
        chassis_buf_append_view(out, encoded);
    }
    return 0;
}

static size_t queued(const struct http_exchange *x)
{
    return x->out.len - x->out_begin;
}

/* Queues a piece of a route's answer, or a message of a stream in its envelope. */
static int enqueue(struct chassis_call *call, struct chassis_view data)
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
            connect_envelope(0, data, &x->out);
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

static int op_send(struct chassis_call *call, const void *message, struct chassis_view encoded)
{
    struct http_exchange *x = of(call);
    if (x->route != NULL) {
        CHASSIS_ASSERT(message == NULL);
        return enqueue(call, encoded);
    }
    struct chassis_buf data = {0};
    struct chassis_error err = {0};
    int rc = encode(x, message, encoded, &data, &err);
    if (rc == 0) {
        rc = enqueue(call, chassis_buf_view(&data));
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
                append_value(pairs[j].key, pairs[j].value, &value);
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

void http_end_stream(const struct chassis_outcome *outcome, struct chassis_buf *out)
{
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
    bool unary = x->route == NULL && !x->connect.stream && x->frames == HTTP_FRAMES_NONE;
    int rc = unary ? encode(x, outcome->message, outcome->encoded, &x->answer, err) : 0;
    if (rc == 0) {
        chassis_call_count_out(call, unary ? x->answer.len : outcome->encoded.len);
    }
    return rc;
}

/* The body and status of a unary answer. */
static void end_unary(struct http_exchange *x, const struct chassis_outcome *outcome)
{
    x->code = outcome->code;
    snapshot_pairs(x, "trailer-", outcome->trailers, outcome->n_trailers);
    if (x->code != 0) {
        connect_error_json(x->code, outcome->text, outcome->details, outcome->n_details, &x->out);
    } else if (outcome->has_answer) {
        chassis_buf_fini(&x->out);
        x->out = chassis_buf_move(&x->answer);
    } else {
        x->code = CHASSIS_INTERNAL;
        connect_error_json(x->code, "the method gave no answer", NULL, 0, &x->out);
    }
}

static void end_route(struct http_exchange *x, const struct chassis_outcome *outcome)
{
    x->code = outcome->code;
    if (x->code != 0 && !http_begun(x)) {
        x->status = connect_http_status(x->code);
        connect_error_json(x->code, outcome->text, outcome->details, outcome->n_details, &x->out);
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
            http_end_stream(outcome, &x->out);
        } else if (x->frames != HTTP_FRAMES_NONE && (outcome->code == 0 || http_in_pieces(x))) {
            http_move_headers(x, HTTP_HEADERS_DUE);
            http_rest_end_stream(x, outcome, &x->out);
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
    http_wake(x);
    pthread_mutex_unlock(&x->mutex);
}

#define HTTP_OPS(label)                                                                            \
    {                                                                                              \
        .name = (label), .header = op_header, .header_at = op_header_at,                           \
        .send_headers = op_send_headers, .peer = op_peer, .read = op_read,                         \
        .read_after_open = true, .send = op_send, .queued = op_queued, .encode = op_encode,        \
        .end = op_end, .drop = op_drop, .freed = op_freed,                                         \
    }
const struct chassis_transport_ops http_ops_json = HTTP_OPS("json");
const struct chassis_transport_ops http_ops_connect = HTTP_OPS("connect");
const struct chassis_transport_ops http_ops_route = HTTP_OPS("http");
const struct chassis_transport_ops http_ops_rest = HTTP_OPS("rest");

struct copying {
    struct chassis_arena *arena;
    struct chassis_pair *pairs;
    size_t n, max;
};

/* The name of a header gets lower case, and its binary value is decoded. */
static enum MHD_Result copy_header(void *data, enum MHD_ValueKind kind, const char *key,
                                   const char *value)
{
    struct copying *c = data;
    struct chassis_view given = chassis_view_str(value);
    char *name = chassis_arena_strdup(c->arena, key), *text = chassis_arena_text(c->arena, given);
    if (name == NULL || text == NULL || c->n == c->max) {
        return MHD_NO;
    }
    for (char *p = name; *p != '\0'; p++) {
        *p = (char)tolower((unsigned char)*p);
    }
    struct chassis_view view = chassis_view(text, given.len);
    if (is_binary(name)) {
        struct chassis_buf raw = {0};
        if (connect_base64_decode(view, &raw) == 0 && raw.len <= view.len) {
            memcpy(text, raw.len != 0 ? (const char *)raw.data : "", raw.len);
            view.len = raw.len;
        }
        chassis_buf_fini(&raw);
    }
    c->pairs[c->n++] = (struct chassis_pair){name, view};
    return MHD_YES;
}

static struct chassis_pair *copy_headers(struct http_exchange *x, size_t *ret_n)
{
    int n = MHD_get_connection_values(x->connection, MHD_HEADER_KIND, NULL, NULL);
    struct copying c = {.arena = chassis_call_arena(x->call), .max = n > 0 ? (size_t)n : 0};
    c.pairs = chassis_arena_alloc(c.arena, (c.max + 1) * sizeof *c.pairs);
    if (c.pairs != NULL) {
        MHD_get_connection_values(x->connection, MHD_HEADER_KIND, copy_header, &c);
    }
    *ret_n = c.n;
    return c.pairs;
}

/* As gRPC writes it: "ipv4:127.0.0.1:50312". */
static void peer_address(const struct http_exchange *x, char ret_text[HTTP_PEER_ADDRESS_SIZE])
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(x->connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS);
    struct host_port peer = host_port_of_socket(info->client_addr);
    snprintf(ret_text, HTTP_PEER_ADDRESS_SIZE, peer.bracketed ? "ipv6:[%s]:%u" : "ipv4:%s:%u",
             peer.host, peer.port);
}

static bool has_header(const void *request, const char *name)
{
    return http_header(request, name) != NULL;
}

bool http_is_local(const struct http_exchange *x)
{
    char address[HTTP_PEER_ADDRESS_SIZE];
    peer_address(x, address);
    return chassis_request_is_local(address, has_header, x);
}

/* Copies into the call's arena, as the handler may outlive the connection. */
void http_copy_request(struct http_exchange *x)
{
    struct chassis_arena *arena = chassis_call_arena(x->call);
    x->headers = copy_headers(x, &x->n_headers);
    char address[HTTP_PEER_ADDRESS_SIZE];
    peer_address(x, address);
    x->peer.address = chassis_arena_strdup(arena, address);
    x->peer.encrypted = x->listener->tls;
    const char *name;
    http_socket_identity(x, &name);
    x->peer.name = chassis_arena_strndup(arena, name, strlen(name));
}
