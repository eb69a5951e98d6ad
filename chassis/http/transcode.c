/* RPCs over HTTP: turns a request into a call, and its end into the answer. All of this runs on the
 * http thread. transport.c has the code for the handlers' threads. */
#include <stdio.h>
#include <strings.h>
#include <sys/socket.h>

#include "http/internal.h"

enum { STREAM_BLOCK_BYTES = 16 * 1024, SIZED_BLOCK_BYTES = 64 * 1024 };

enum MHD_Result http_unsupported_type(struct http_exchange *x, const char *types, const char *first)
{
    const char *type = http_header(x, MHD_HTTP_HEADER_CONTENT_TYPE);
    return http_answer_hint(x, 415, "Accept-Post", types,
                            "'%s' takes no body of type '%s': send the header Content-Type: %s",
                            x->path, type != NULL ? type : "", first);
}

static bool is_identity(const char *encoding)
{
    return encoding == NULL || encoding[0] == '\0' || strcasecmp(encoding, "identity") == 0;
}

/* GET of an idempotent method: the message is in the query. */
static enum MHD_Result accept_get(struct http_exchange *x)
{
    const char *encoding = http_query(x, "encoding"), *message = http_query(x, "message");
    const char *base64 = http_query(x, "base64");
    x->connect.connect = true;
    x->connect.json = encoding != NULL && strcmp(encoding, "json") == 0;
    if (encoding == NULL || message == NULL) {
        return http_answer_error(x, CHASSIS_INVALID_ARGUMENT, 0,
                                 "a GET needs the parameters encoding (json or proto) and message");
    }
    if (!x->connect.json && strcmp(encoding, "proto") != 0) {
        return http_answer_error(x, CHASSIS_UNIMPLEMENTED, 415,
                                 "the parameter encoding must be json or proto");
    }
    if (!is_identity(http_query(x, "compression"))) {
        return http_answer_error(x, CHASSIS_UNIMPLEMENTED, 0,
                                 "compressed messages are not supported: send identity");
    }
    if (base64 != NULL && strcmp(base64, "1") == 0) {
        if (connect_base64_decode(chassis_view_str(message), &x->body) != 0) {
            return http_answer_error(x, CHASSIS_INVALID_ARGUMENT, 0, "message is not base64");
        }
    } else {
        chassis_buf_append_str(&x->body, message);
    }
    return MHD_YES;
}

static enum MHD_Result accept_post(struct http_exchange *x)
{
    enum chassis_method_kind kind = x->rpc->method->kind;
    bool known = connect_parse_content_type(http_header(x, "Content-Type"), &x->connect);
    if (!known || x->connect.stream != (kind != CHASSIS_UNARY)) {
        return kind == CHASSIS_UNARY
                   ? http_unsupported_type(x, "application/json, application/proto",
                                           "application/json")
                   : http_unsupported_type(x, "application/connect+json, application/connect+proto",
                                           "application/connect+json");
    }
    const char *version = http_header(x, "Connect-Protocol-Version");
    x->connect.connect = version != NULL || x->connect.stream;
    if (version != NULL && strcmp(version, "1") != 0) {
        return http_answer_error(x, CHASSIS_INVALID_ARGUMENT, 0,
                                 "Connect-Protocol-Version must be 1");
    }
    if (!is_identity(
            http_header(x, x->connect.stream ? "Connect-Content-Encoding" : "Content-Encoding"))) {
        return http_answer_error(x, CHASSIS_UNIMPLEMENTED, 0,
                                 "compressed messages are not supported: send identity");
    }
    if (kind == CHASSIS_CLIENT_STREAM || kind == CHASSIS_BIDI_STREAM) {
        return http_answer_error(x, CHASSIS_UNIMPLEMENTED, 0,
                                 "streams from the client need gRPC: HTTP/1.1 is half duplex");
    }
    return MHD_YES;
}

enum MHD_Result http_check_length(struct http_exchange *x, size_t limit)
{
    const char *length = http_header(x, MHD_HTTP_HEADER_CONTENT_LENGTH);
    if (length == NULL || strtoull(length, NULL, 10) <= x->body_max) {
        return MHD_YES;
    }
    char text[128];
    snprintf(text, sizeof text, "the request has %.20s bytes, the limit is %zu", length, limit);
    return http_answer_error(x, CHASSIS_RESOURCE_EXHAUSTED, 413, text);
}

enum MHD_Result http_rpc_check_limits(struct http_exchange *x)
{
    const char *timeout = http_header(x, "Connect-Timeout-Ms");
    uint64_t ms;
    if (timeout != NULL && !connect_parse_timeout(timeout, &ms)) {
        return http_answer_error(x, CHASSIS_INVALID_ARGUMENT, 0,
                                 "Connect-Timeout-Ms must be 1 to 10 digits");
    }
    size_t max = x->rpc->request_bytes_max;
    size_t limit = x->http->options.body_bytes_max;
    x->body_max = (max != 0 && max < limit ? max : limit) + CONNECT_ENVELOPE_HEAD;
    return http_check_length(x, x->body_max - CONNECT_ENVELOPE_HEAD);
}

enum MHD_Result http_rpc_accept(struct http_exchange *x)
{
    bool post = strcmp(x->method, "POST") == 0;
    bool can_get = x->rpc->idempotent && x->rpc->method->kind == CHASSIS_UNARY;
    if (!post && !(can_get && http_is_get(x))) {
        return http_wrong_method(x, can_get ? "GET, HEAD, POST" : "POST");
    }
    enum MHD_Result result = post ? accept_post(x) : accept_get(x);
    return x->phase == HTTP_HEAD ? http_rpc_check_limits(x) : result;
}

static void on_deadline(struct chassis_timer *timer)
{
    struct http_exchange *x = chassis_container_of(timer, struct http_exchange, deadline);
    if (x->call == NULL) {
        return;
    }
    pthread_mutex_lock(&x->mutex);
    bool passed = !http_ended(x);
    if (passed && !http_is_cut(x)) {
        http_cut(x);
        x->code = CHASSIS_DEADLINE_EXCEEDED;
        struct chassis_outcome outcome = {.code = x->code, .text = "deadline exceeded"};
        if (x->connect.stream) {
            http_end_stream(&outcome, &x->out);
        } else if (x->rest != NULL && http_in_pieces(x)) {
            http_rest_end_stream(x, &outcome, &x->out);
        } else if (!http_begun(x)) {
            x->status = x->route != NULL ? connect_http_status(x->code) : 0;
            connect_error_json(x->code, outcome.text, NULL, 0, &x->out);
        }
    }
    pthread_mutex_unlock(&x->mutex);
    if (passed) {
        chassis_call_cancel(x->call);
        http_exchange_resume(x);
    }
}

static int deliver(struct http_exchange *x, struct chassis_error *err)
{
    struct chassis_view data = chassis_buf_view(&x->body);
    int rc = x->connect.stream ? connect_open_envelope(data, &data, err) : 0;
    if (rc != 0) {
        return rc;
    }
    if (!x->connect.json) {
        chassis_call_deliver(x->call, data);
        return 0;
    }
    const struct chassis_message_type *type = x->rpc->method->request;
    if (type == NULL) {
        return chassis_error_set(err, CHASSIS_UNIMPLEMENTED,
                                 "this method takes raw bytes: use application/proto");
    }
    ProtobufCMessage *message = NULL;
    data = data.len != 0 ? data : chassis_view_str("{}");
    /* Connect clients may send newer fields. A person with curl wants an error for a typo. */
    rc = chassis_json_parse(chassis_message_descriptor(type), data, x->http->types,
                            x->connect.connect, chassis_call_arena(x->call), &message, err);
    if (rc == 0) {
        chassis_call_deliver_message(x->call, message, data.len);
    }
    return rc;
}

static uint64_t deadline_of(struct http_exchange *x)
{
    const char *text = http_header(x, "Connect-Timeout-Ms");
    bool lasts = x->connect.stream || x->frames != HTTP_FRAMES_NONE ||
                 (x->route != NULL && http_route_lasts(x));
    uint64_t own_ms = x->rpc->timeout_ms;
    uint64_t ms = own_ms != 0 || lasts ? own_ms : x->http->options.call_timeout_ms;
    if (text != NULL) {
        connect_parse_timeout(text, &ms);
        ms = ms != 0 ? ms : 1;
    }
    ms = own_ms != 0 && own_ms < ms ? own_ms : ms;
    const char *proxys = lasts ? NULL : http_header(x, CHASSIS_ROUTE_TIMEOUT_HEADER);
    uint64_t route_ms;
    if (x->route != NULL && proxys != NULL && connect_parse_timeout(proxys, &route_ms) &&
        route_ms != 0 && route_ms < ms) {
        ms = route_ms; /* a plain handler need not count as unary */
    }
    return ms != 0 ? x->began_ns + ms * CHASSIS_NS_PER_MS : UINT64_MAX;
}

static bool has_news(struct http_exchange *x)
{
    pthread_mutex_lock(&x->mutex);
    bool news = http_ended(x) || http_is_cut(x) || x->out.len != x->out_begin ||
                (x->headers_state == HTTP_HEADERS_DUE && x->phase == HTTP_CALLING);
    pthread_mutex_unlock(&x->mutex);
    return news;
}

void http_call_new(struct http_exchange *x, uint64_t deadline_ns)
{
    const struct chassis_transport_ops *ops = x->route != NULL     ? &http_ops_route
                                              : x->rest != NULL    ? &http_ops_rest
                                              : x->connect.connect ? &http_ops_connect
                                                                   : &http_ops_json;
    x->call = chassis_call_new(x->http->options.server, x->rpc, ops, x, deadline_ns);
    http_move_call(x, HTTP_CALL_RUNNING); /* no other thread knows the exchange yet */
    x->http->n_calls++;
    atomic_fetch_add(&x->refs, 1);
    http_copy_request(x);
}

enum MHD_Result http_rpc_begin(struct http_exchange *x)
{
    struct chassis_error err = {0};
    uint64_t deadline_ns = deadline_of(x);
    http_move_phase(x, HTTP_CALLING);
    http_call_new(x, deadline_ns);
    x->in_begin = true;
    chassis_call_start(x->call);
    http_body_unreserve(x);
    if (x->route != NULL) {
        http_route_deliver(x); /* keeps the body */
    } else if ((x->rest != NULL ? http_rest_deliver : deliver)(x, &err) != 0) {
        chassis_call_reject(x->call, &err);
    }
    x->in_begin = false;
    if (x->route == NULL) {
        chassis_buf_fini(&x->body);
    }
    if (deadline_ns != UINT64_MAX && !http_is_now(x, http_ended)) {
        x->deadline.run = on_deadline;
        chassis_timers_arm(&x->http->timers, &x->deadline, deadline_ns);
    }
    return http_rpc_resumed(x);
}

void http_add_call_headers(struct http_exchange *x, struct MHD_Response *response)
{
    const char *at = (const char *)x->out_headers.data;
    const char *end = x->out_headers.len != 0 ? at + x->out_headers.len : at;
    while (at < end) {
        const char *value = at + strlen(at) + 1;
        MHD_add_response_header(response, at, value);
        at = value + strlen(value) + 1;
    }
}

static ssize_t read_stream(void *data, uint64_t position, char *room, size_t max)
{
    struct http_exchange *x = data;
    if (x->client == HTTP_CLIENT_GONE) {
        return MHD_CONTENT_READER_END_WITH_ERROR;
    }
    pthread_mutex_lock(&x->mutex);
    size_t n = x->out.len - x->out_begin;
    n = n < max ? n : max;
    if (n != 0) {
        memcpy(room, x->out.data + x->out_begin, n);
        x->out_begin += n;
        if (x->out_begin > x->out.len / 2) {
            chassis_buf_consume(&x->out, x->out_begin);
            x->out_begin = 0;
        }
    }
    chassis_call_unsent(x->call, x->out.len - x->out_begin);
    bool over = http_ended(x) || http_is_cut(x);
    bool broken = over && http_begun(x) && x->code != 0; /* the answer must not look complete */
    bool writable =
        x->refused_send && !over && x->out.len - x->out_begin < chassis_call_queue_max(x->call) / 2;
    x->refused_send = x->refused_send && !writable;
    pthread_mutex_unlock(&x->mutex);
    if (writable) {
        chassis_call_writable(x->call);
    }
    if (n == 0 && over) {
        return broken ? MHD_CONTENT_READER_END_WITH_ERROR : MHD_CONTENT_READER_END_OF_STREAM;
    }
    if (n == 0) {
        http_exchange_suspend(x);
    }
    return (ssize_t)n;
}

static enum MHD_Result answer_stream(struct http_exchange *x)
{
    uint64_t bytes = x->route != NULL ? x->answer_bytes : MHD_SIZE_UNKNOWN;
    bool sized = bytes != MHD_SIZE_UNKNOWN;
    struct MHD_Response *response = MHD_create_response_from_callback(
        bytes, sized ? SIZED_BLOCK_BYTES : STREAM_BLOCK_BYTES, read_stream, x, NULL);
    if (!sized && strcmp(x->method, "HEAD") == 0) {
        /* Otherwise libmicrohttpd sends a final chunk although there is no body. */
        MHD_set_response_options(response, MHD_RF_HTTP_1_0_COMPATIBLE_STRICT, MHD_RO_END);
    }
    if (x->rest != NULL) {
        http_rest_stream_headers(x, response);
    } else if (x->route == NULL) {
        MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE,
                                connect_content_type(&x->connect));
    }
    pthread_mutex_lock(&x->mutex);
    unsigned status = x->status != 0 ? x->status : 200;
    http_add_call_headers(x, response);
    pthread_mutex_unlock(&x->mutex);
    return http_queue(x, status, response);
}

static enum MHD_Result answer_whole(struct http_exchange *x)
{
    pthread_mutex_lock(&x->mutex);
    struct chassis_buf body = chassis_buf_move(&x->out);
    int code = x->code;
    unsigned status = x->route != NULL && x->status != 0 ? x->status
                      : code != 0                        ? connect_http_status(code)
                                                         : 200;
    pthread_mutex_unlock(&x->mutex);
    struct MHD_Response *response = http_response_of(&body);
    if (response == NULL) {
        return MHD_NO;
    }
    if (code != 0 || x->route == NULL) {
        MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE,
                                code != 0 ? "application/json" : connect_content_type(&x->connect));
    }
    pthread_mutex_lock(&x->mutex);
    if (http_ended(x)) {
        http_add_call_headers(x, response);
    }
    pthread_mutex_unlock(&x->mutex);
    return http_queue(x, status, response);
}

enum MHD_Result http_rpc_resumed(struct http_exchange *x)
{
    if (x->client == HTTP_CLIENT_GONE) {
        return MHD_NO;
    }
    if (!has_news(x)) {
        http_exchange_suspend(x);
        return MHD_YES;
    }
    if (http_is_now(x, http_in_pieces)) {
        return answer_stream(x);
    }
    chassis_timers_cancel(&x->http->timers, &x->deadline);
    return answer_whole(x);
}

static void release_when_over(struct http_exchange *x)
{
    if (http_is_now(x, http_ended) && x->connection == NULL && x->call != NULL) {
        struct chassis_call *call = x->call;
        x->call = NULL;
        chassis_timers_cancel(&x->http->timers, &x->deadline);
        chassis_call_release(call);
    }
}

void http_rpc_news(struct http_exchange *x)
{
    if (x->upload.bytes_per_s_min != 0) {
        http_upload_news(x);
    }
    release_when_over(x);
    if (x->connection != NULL && x->suspended && x->phase != HTTP_UPLOAD && has_news(x)) {
        http_exchange_resume(x);
    }
    pthread_mutex_lock(&x->mutex);
    bool freed = x->call_state == HTTP_CALL_FREED, dropped = x->output == HTTP_OUTPUT_DROPPED;
    if (freed) {
        http_move_call(x, HTTP_CALL_FORGOTTEN);
    }
    pthread_mutex_unlock(&x->mutex);
    if (dropped && x->connection != NULL) {
        shutdown(x->fd, SHUT_RDWR); /* libmicrohttpd sees the end and closes */
    }
    if (freed) {
        x->http->n_calls--;
        http_exchange_unref(x); /* the caller holds another */
    }
}

void http_rpc_closed(struct http_exchange *x)
{
    if (x->call == NULL) {
        return;
    }
    pthread_mutex_lock(&x->mutex);
    bool ended = http_ended(x);
    http_cut(x);
    pthread_mutex_unlock(&x->mutex);
    if (!ended) {
        chassis_call_cancel(x->call);
    }
    release_when_over(x);
}

/* The grace time is over: the client gets nothing more. */
void http_rpc_give_up(struct http_exchange *x)
{
    if (x->call == NULL) {
        return;
    }
    if (x->suspended) {
        http_exchange_hung_up(x);
        return;
    }
    http_move_client(x, HTTP_CLIENT_GONE);
    if (!http_is_now(x, http_ended)) {
        chassis_call_cancel(x->call);
        return;
    }
    struct chassis_call *call = x->call;
    x->call = NULL;
    chassis_call_release(call);
}
