/* RPCs over HTTP: turns a request into a call, and its end into the answer. All of this runs at the
 * exchange's home. transport.c has the code for the handlers' threads. */
#include <stdio.h>
#include <sys/param.h>

#include "http/protocols/gzip.h"
#include "http/internal.h"
#include "http/protocols/rest_answer.h"
#include "http/upgrade.h"
#include "http/error_page.h"
#include "proto/rest.h"

enum http_result http_unsupported_type(struct http_exchange *x, const char *types,
                                       const char *first)
{
    const char *type = http_header(x, "Content-Type");
    return http_answer_hint(x, 415, "Accept-Post", types,
                            "'%s' takes no body of type '%s': send the header Content-Type: %s",
                            x->path, type != NULL ? type : "", first);
}

bool http_rpc_take_coding(struct http_exchange *x, const char *name, enum http_result *ret_result)
{
    enum http_coding coding = http_coding_of(name);
    x->connect.compressed = coding == HTTP_COMPRESSED;
    x->connect.accepts_gzip =
        !x->connect.web && x->frames == HTTP_FRAMES_NONE &&
        http_accepts_gzip(
            http_header(x, x->connect.stream ? "Connect-Accept-Encoding" : "Accept-Encoding"));
    if (coding == HTTP_UNKNOWN_CODING) {
        *ret_result = http_answer_error(x, CHASSIS_UNIMPLEMENTED, 0,
                                        "this compression is not supported: use " HTTP_CODINGS);
    }
    return coding != HTTP_UNKNOWN_CODING;
}

/* GET of an idempotent method: the message is in the query. */
static enum http_result accept_get(struct http_exchange *x)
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
    enum http_result result;
    if (!http_rpc_take_coding(x, http_query(x, "compression"), &result)) {
        return result;
    }
    http_add_header(x, "Vary", "Accept-Encoding");
    if (base64 != NULL && strcmp(base64, "1") == 0) {
        if (connect_base64_decode(chassis_view_str(message), &x->body) != 0) {
            return http_answer_error(x, CHASSIS_INVALID_ARGUMENT, 0, "message is not base64");
        }
    } else {
        chassis_buf_append_str(&x->body, message);
    }
    return HTTP_CONTINUE;
}

static enum http_result accept_post(struct http_exchange *x)
{
    enum chassis_method_kind kind = x->rpc->method->kind;
    bool known = connect_parse_content_type(http_header(x, "Content-Type"), &x->connect);
    const char *type = known ? NULL : http_header(x, "Content-Type");
    if (type != NULL && !x->wire->duplex && strncmp(type, "application/grpc", 16) == 0) {
        return http_answer_error(x, CHASSIS_UNIMPLEMENTED, 415,
                                 "gRPC needs HTTP/2: over HTTP/1.1 use gRPC-Web, Connect or JSON");
    }
    if (!known || (!x->connect.web && x->connect.stream != (kind != CHASSIS_UNARY))) {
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
    if (http_client_streams(x->rpc) && (!x->wire->duplex || x->connect.text)) {
        return http_answer_error(x, CHASSIS_UNIMPLEMENTED, 0,
                                 "streams from the client need gRPC or Connect, over HTTP/2");
    }
    const char *accept = x->connect.web ? http_header(x, "Accept") : NULL;
    if (accept != NULL && strcasestr(accept, "application/grpc-web-text") != NULL) {
        x->connect.text_answer = true;
    }
    const char *coding = x->connect.web      ? "grpc-encoding"
                         : x->connect.stream ? "Connect-Content-Encoding"
                                             : "Content-Encoding";
    enum http_result result = HTTP_CONTINUE;
    http_rpc_take_coding(x, http_header(x, coding), &result);
    return result;
}

enum http_result http_check_length(struct http_exchange *x, size_t limit)
{
    const char *length = http_header(x, "Content-Length");
    if (length == NULL || strtoull(length, NULL, 10) <= x->body_max) {
        return HTTP_CONTINUE;
    }
    char text[128];
    snprintf(text, sizeof text, "the request has %.20s bytes, the limit is %zu", length, limit);
    return http_answer_error(x, CHASSIS_RESOURCE_EXHAUSTED, 413, text);
}

enum http_result http_rpc_check_limits(struct http_exchange *x)
{
    const char *timeout = http_header(x, "Connect-Timeout-Ms");
    uint64_t ms;
    if (timeout != NULL && !connect_parse_timeout(timeout, &ms)) {
        return http_answer_error(x, CHASSIS_INVALID_ARGUMENT, 0,
                                 "Connect-Timeout-Ms must be 1 to 10 digits");
    }
    timeout = x->connect.web ? http_header(x, "grpc-timeout") : NULL;
    if (timeout != NULL && !http_grpc_parse_timeout(timeout, &ms)) {
        return http_answer_error(x, CHASSIS_INVALID_ARGUMENT, 0, HTTP_GRPC_BAD_TIMEOUT);
    }
    size_t max = x->rpc->request_bytes_max, limit = x->http->options.body_bytes_max;
    limit = max != 0 && max < limit ? max : limit;
    x->body_max = limit + CONNECT_ENVELOPE_HEAD;
    if (x->connect.text) { /* head and message may be padded separately */
        x->body_max = x->body_max / 3 * 4 + 8;
    }
    return http_client_streams(x->rpc) ? HTTP_CONTINUE : http_check_length(x, limit);
}

/* The time limit that the client has set. False if it has set none. */
static bool asked_timeout(const struct http_exchange *x, uint64_t *ret_ms)
{
    const char *text = http_header(x, x->connect.web ? "grpc-timeout" : "Connect-Timeout-Ms");
    uint64_t ns;
    if (text == NULL || !x->connect.web) {
        return text != NULL && connect_parse_timeout(text, ret_ms);
    }
    bool known = http_grpc_parse_timeout(text, &ns) && ns != UINT64_MAX;
    *ret_ms = known ? ns / CHASSIS_NS_PER_MS : 0;
    return known;
}

static uint64_t deadline_of(struct http_exchange *x)
{
    bool lasts = x->route != NULL ? x->lasts : x->rpc->method->kind != CHASSIS_UNARY;
    uint64_t own_ms = x->rpc->timeout_ms, asked_ms;
    uint64_t ms = own_ms != 0 || lasts ? own_ms : x->http->options.call_timeout_ms;
    if (own_ms == 0 && !lasts && x->has_body) { /* the default leaves out the time of the upload */
        ms += (chassis_os_monotonic_ns() - x->began_ns) / CHASSIS_NS_PER_MS;
    }
    if (asked_timeout(x, &asked_ms)) {
        ms = MAX(asked_ms, 1);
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

enum http_result http_rpc_accept(struct http_exchange *x)
{
    bool post = http_has_method(x, "POST");
    bool can_get = x->rpc->idempotent && x->rpc->method->kind == CHASSIS_UNARY;
    if (!post && !(can_get && http_is_get(x))) {
        return http_wrong_method(x, can_get ? "GET, HEAD, POST" : "POST");
    }
    enum http_result result = post ? accept_post(x) : accept_get(x);
    result = x->phase == HTTP_HEAD ? http_rpc_check_limits(x) : result;
    if (x->phase != HTTP_HEAD || !http_client_streams(x->rpc)) {
        return result;
    }
    uint64_t deadline_ns = deadline_of(x);
    http_call_new(x, deadline_ns);
    return http_rpc_open(x, deadline_ns);
}

void http_rpc_cut(struct http_exchange *x, int code, unsigned status, const char *text)
{
    if (x->call == NULL) {
        return;
    }
    pthread_mutex_lock(&x->mutex);
    bool running = !http_ended(x);
    if (running && !http_is_cut(x)) {
        http_cut(x);
        x->code = code;
        struct chassis_outcome outcome = {.code = code, .text = text};
        if (x->connect.stream) {
            http_end_stream(x, &outcome, &x->out);
        } else if (x->rest != NULL && http_in_pieces(x)) {
            http_rest_end_stream(x, &outcome, &x->out);
        } else if (!http_begun(x)) {
            x->status = http_error_body(x, &outcome, x->route != NULL ? status : 0, &x->out);
        }
    }
    pthread_mutex_unlock(&x->mutex);
    if (running) {
        http_route_tell(x, chassis_call_cancel);
    }
    if (running && x->from != NULL) {
        x->wire->resume(x);
    }
}

void http_enforce_body_rate(struct http_exchange *x, uint64_t bytes)
{
    static const char why[] = "the request body comes too slowly: try again on a faster connection";
    if (x->phase == HTTP_DECIDED || http_is_now(x, http_is_over) ||
        !rpc_sender_is_too_slow(bytes, x->http->options.upload_timeout_ms, x->bytes_per_s_min)) {
        return;
    }
    http_report_cut(x, RPC_CUT_SENDING);
    if (x->phase == HTTP_BODY) {
        http_answer_error(x, CHASSIS_DEADLINE_EXCEEDED, 408, why);
    } else {
        http_rpc_cut(x, CHASSIS_DEADLINE_EXCEEDED, 408, why);
    }
}

static void on_deadline(struct chassis_timer *timer)
{
    http_rpc_cut(chassis_container_of(timer, struct http_exchange, deadline),
                 CHASSIS_DEADLINE_EXCEEDED, connect_http_status(CHASSIS_DEADLINE_EXCEEDED),
                 "deadline exceeded");
}

static void watch_deadline(struct http_exchange *x, uint64_t deadline_ns)
{
    if (deadline_ns != UINT64_MAX && !http_is_now(x, http_ended)) {
        x->deadline.run = on_deadline;
        http_timer_arm(x, deadline_ns);
    }
}

int http_rpc_deliver(struct http_exchange *x, uint8_t flags, struct chassis_view data,
                     struct chassis_error *err)
{
    struct http_codec codec = http_codec_of(x);
    int rc = connect_check_flags(flags, x->connect.compressed, err);
    return rc == 0 ? http_codec_deliver(&codec, x->call, data, flags != 0, err) : rc;
}

static int deliver(struct http_exchange *x, struct chassis_error *err)
{
    if (x->connect.text && !http_grpc_web_decode(&x->body)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "the request body is not base64");
    }
    struct chassis_view data = chassis_buf_view(&x->body);
    if (!x->connect.stream) {
        return http_rpc_deliver(x, x->connect.compressed ? CONNECT_COMPRESSED : 0, data, err);
    }
    int rc = connect_open_envelope(data, &data, err);
    return rc == 0 ? http_rpc_deliver(x, x->body.data[0], data, err) : rc;
}

/* Under the lock. */
static bool has_news(const struct http_exchange *x)
{
    return http_is_over(x) || x->out.len != x->out_begin ||
           (x->headers_state == HTTP_HEADERS_DUE && x->phase == HTTP_CALLING);
}

void http_call_new(struct http_exchange *x, uint64_t deadline_ns)
{
    const struct chassis_transport_ops *ops = x->route != NULL     ? &http_ops_route
                                              : x->rest != NULL    ? &http_ops_rest
                                              : x->connect.web     ? &http_ops_web
                                              : x->connect.connect ? &http_ops_connect
                                                                   : &http_ops_json;
    if (x->upgrade != NULL) {
        ops = &x->upgrade->ops;
    }
    x->call = chassis_call_new(x->http->options.server, x->rpc, ops, x, deadline_ns);
    http_move_call(x, HTTP_CALL_RUNNING); /* no other thread knows the exchange yet */
    atomic_fetch_add(&x->refs, 1);
    http_copy_request(x);
}

enum http_result http_rpc_begin(struct http_exchange *x)
{
    struct chassis_error err;
    uint64_t deadline_ns = deadline_of(x);
    chassis_error_clear(&err);
    http_move_phase(x, HTTP_CALLING);
    if (x->route == NULL && x->rpc->method->kind == CHASSIS_UNARY) {
        http_buf_prepare(&x->home->spare_bufs, &x->out_headers);
        http_buf_prepare(&x->home->spare_bufs, &x->answer);
    }
    http_call_new(x, deadline_ns);
    x->in_begin = true;
    chassis_call_start(x->call);
    http_body_unreserve(x);
    if ((x->deliver != NULL ? x->deliver : deliver)(x, &err) != 0) {
        chassis_call_reject(x->call, &err);
    }
    x->in_begin = false;
    if (x->route == NULL) { /* a route keeps the body */
        chassis_buf_fini(&x->body);
    }
    watch_deadline(x, deadline_ns);
    return http_rpc_resumed(x);
}

enum http_result http_rpc_open(struct http_exchange *x, uint64_t deadline_ns)
{
    http_move_phase(x, HTTP_CALLING);
    chassis_call_start(x->call);
    watch_deadline(x, deadline_ns);
    return HTTP_CONTINUE;
}

/* Whether the chassis has a header of its own in the place of the handler's. */
static bool is_replaced(const struct http_exchange *x, const char *name)
{
    if (strcmp(name, "content-type") == 0) {
        return http_pairs_has(&x->response.headers, "Content-Type");
    }
    return x->has_error_page &&
           (strcmp(name, "cache-control") == 0 || strcmp(name, "location") == 0);
}

void http_add_call_headers(struct http_exchange *x)
{
    const char *name, *value;
    for (size_t at = 0; http_pairs_next(&x->out_headers, &at, &name, &value);) {
        if (!is_replaced(x, name)) {
            http_add_header(x, name, value);
        }
    }
    if (x->body_headers.len != 0 && (x->code == 0 || http_begun(x))) {
        chassis_buf_append_view(&x->response.headers, chassis_buf_view(&x->body_headers));
    }
    /* No cache may show it to the next user, unless the handler says so. A page for a failure
     * is only for this client, and a redirect to the login must not outlast the login. */
    if ((x->is_private || x->has_error_page) &&
        !http_pairs_has(&x->response.headers, "cache-control") &&
        !http_pairs_has(&x->response.headers, "Cache-Control")) {
        http_add_header(x, "Cache-Control", "no-store");
    }
}

void http_rpc_offer_room(struct http_exchange *x)
{
    if (x->has_room) {
        x->has_room = false;
        http_route_tell(x, chassis_call_writable);
    }
}

/* Whether an answer that has no more bytes is complete. No wire decides that by itself. The stream
 * of a method ends with its status, so it is complete even if that is an error. Under the lock. */
static bool is_complete(const struct http_exchange *x)
{
    const struct http_response *r = &x->response;
    if (x->output == HTTP_OUTPUT_DROPPED) {
        return false;
    }
    return !http_begun(x) ||
           (x->code == 0 && (r->bytes == HTTP_SIZE_UNKNOWN || r->read_bytes >= r->bytes));
}

ssize_t http_read_queued(struct http_exchange *x, char *room, size_t max)
{
    pthread_mutex_lock(&x->mutex);
    size_t n = x->out.len - x->out_begin;
    n = n < max ? n : max;
    if (n != 0) {
        memcpy(room, x->out.data + x->out_begin, n);
        x->out_begin += n;
        x->response.read_bytes += n;
        if (x->out_begin > x->out.len / 2) {
            http_compact(&x->out, &x->out_begin);
        }
    }
    chassis_call_unsent(x->call, x->out.len - x->out_begin);
    bool over = http_is_over(x), complete = is_complete(x);
    bool writable =
        x->refused_send && !over && x->out.len - x->out_begin < chassis_call_queue_max(x->call) / 2;
    x->refused_send = x->refused_send && !writable;
    pthread_mutex_unlock(&x->mutex);
    if (writable) {
        x->has_room = true;
        x->wire->resume(x);
    }
    if (n == 0 && over) {
        return complete ? HTTP_READ_END : HTTP_READ_FAILED;
    }
    return (ssize_t)n;
}

ssize_t http_rpc_read(struct http_exchange *x, char *room, size_t max)
{
    return x->source != NULL ? x->source->read(x, room, max) : http_read_queued(x, room, max);
}

static enum http_result answer_stream(struct http_exchange *x)
{
    x->response.in_pieces = true;
    x->response.bytes = x->route != NULL ? x->answer_bytes : HTTP_SIZE_UNKNOWN;
    if (x->rest != NULL) {
        http_rest_stream_headers(x);
    } else if (x->upgrade != NULL) {
        x->upgrade->add_headers(x);
    } else if (x->route == NULL) {
        http_add_header(x, "Content-Type", connect_content_type(&x->connect));
    }
    if (x->connect.accepts_gzip) {
        http_add_header(x, "Connect-Content-Encoding", "gzip");
    }
    pthread_mutex_lock(&x->mutex);
    unsigned status = http_call_status(x, 0);
    http_add_call_headers(x);
    pthread_mutex_unlock(&x->mutex);
    return http_queue(x, status);
}

static enum http_result answer_whole(struct http_exchange *x)
{
    pthread_mutex_lock(&x->mutex);
    if (!is_complete(x)) {
        pthread_mutex_unlock(&x->mutex);
        return HTTP_ABORT;
    }
    if (x->refuse != NULL && x->code == CHASSIS_NOT_FOUND) {
        pthread_mutex_unlock(&x->mutex);
        return x->refuse(x);
    }
    struct chassis_buf body = chassis_buf_move(&x->out);
    int code = x->code;
    unsigned status = x->status != 0 ? x->status : http_call_status(x, code);
    bool needs_type = x->rest != NULL ? !rest_has_no_body(status) &&
                                            !http_pairs_has(&x->out_headers, "content-type")
                                      : x->route == NULL;
    http_set_body(x, &body);
    http_buf_prepare(&x->home->spare_bufs, &x->response.headers);
    if (code != 0) {
        http_add_error_headers(x);
    } else if (needs_type) {
        http_add_header(x, "Content-Type", connect_content_type(&x->connect));
    }
    if (http_ended(x)) {
        http_add_call_headers(x);
    }
    pthread_mutex_unlock(&x->mutex);
    return http_queue(x, status);
}

enum http_result http_rpc_resumed(struct http_exchange *x)
{
    pthread_mutex_lock(&x->mutex);
    bool news = has_news(x), in_pieces = http_in_pieces(x);
    pthread_mutex_unlock(&x->mutex);
    if (!news) {
        return HTTP_CONTINUE;
    }
    if (in_pieces) {
        return answer_stream(x);
    }
    http_timer_cancel(x);
    return answer_whole(x);
}
