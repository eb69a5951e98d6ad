#include "http/route_answer.h"

#include <chassis/web.h>

#include "http/error_page.h"
#include "http/protocols/gzip.h"
#include "log/mistake.h"
#include "proto/check.h"
#include "rpc/call_impl.h"
#include "rpc/span.h"

static struct http_exchange *of(const struct chassis_call *call)
{
    return chassis_call_transport(call);
}

/* A call by gRPC has none. */
static bool has_exchange(const struct chassis_call *call)
{
    return call->ops->peer == http_ops_route.peer;
}

static size_t query_len(const struct chassis_call *call)
{
    return has_exchange(call) ? of(call)->n_query : 0;
}

const char *chassis_http_parameter(const struct chassis_call *call, const char *name)
{
    const char *key, *value;
    size_t at = 0;
    while (has_exchange(call) && http_pairs_next(&of(call)->parameters, &at, &key, &value)) {
        if (strcmp(key, name) == 0) {
            return value;
        }
    }
    return NULL;
}

void http_make_private(struct chassis_call *call)
{
    if (has_exchange(call)) {
        of(call)->is_private = true;
    }
}

bool http_route_may_answer(struct chassis_call *call, unsigned status)
{
    struct chassis_error why;
    if (chassis_call_ended(call)) {
        return false;
    }
    if (has_exchange(call) && of(call)->upgrade != NULL) {
        chassis_error_set(&why, CHASSIS_INTERNAL, "a WebSocket is refused with chassis_call_fail");
    } else if (call->ops != &http_ops_route) {
        chassis_error_set(
            &why, CHASSIS_INTERNAL,
            "chassis_http_answer and chassis_http_begin are for HTTP routes: in a method, use "
            "chassis_call_set_http_status, and google.api.HttpBody for a body that is no JSON");
    } else if (status < 200 || status > 599) {
        chassis_error_set(&why, CHASSIS_INTERNAL, "%u is no HTTP status from 200 to 599%s", status,
                          status == 101 ? ": use chassis_with_websocket" : "");
    } else if (http_is_now(of(call), http_begun)) {
        chassis_error_set(&why, CHASSIS_INTERNAL,
                          "the status %u comes after chassis_http_begin has sent one", status);
    } else {
        return true;
    }
    rpc_call_refuse_answer(call, &why);
    return false;
}

const char *chassis_http_query(const struct chassis_call *call, const char *name)
{
    const struct http_exchange *x = of(call);
    for (size_t i = 0; i < query_len(call); i++) {
        if (strcmp(x->query[i].name, name) == 0) {
            return x->query[i].value != NULL ? x->query[i].value : "";
        }
    }
    return NULL;
}

const char *chassis_http_query_name(const struct chassis_call *call, size_t i)
{
    const struct http_exchange *x = of(call);
    return i < query_len(call) ? x->query[i].name : NULL;
}

void http_route_set_answer(struct chassis_call *call, struct http_route_answer *answer)
{
    struct http_exchange *x = of(call);
    unsigned status = answer->status;
    if (status >= 500) {
        rpc_span_fail(call, status == 501                    ? CHASSIS_UNIMPLEMENTED
                            : status == 502 || status == 503 ? CHASSIS_UNAVAILABLE
                            : status == 504                  ? CHASSIS_DEADLINE_EXCEEDED
                                                             : CHASSIS_INTERNAL);
    }
    pthread_mutex_lock(&x->mutex);
    CHASSIS_ASSERT(x->status == 0 || !http_begun(x));
    /* Otherwise the client is gone, or its answer is an error. */
    if (!http_is_cut(x) && !call->has_lost_header) {
        x->status = status;
        x->body_headers = chassis_buf_move(&answer->headers);
        if (answer->in_pieces) {
            x->answer_bytes = answer->bytes;
            x->source = answer->source;
            answer->source = NULL;
            http_snapshot_headers(x);
            http_move_headers(x, HTTP_HEADERS_DUE);
        }
    }
    pthread_mutex_unlock(&x->mutex);
    chassis_buf_fini(&answer->headers);
    if (answer->source != NULL) {
        answer->source->free(answer->source);
    }
}

static void set_content_type(struct chassis_call *call, const char *content_type)
{
    if (content_type != NULL) {
        chassis_call_set_header(call, "content-type", chassis_view_str(content_type));
    }
}

static bool is_alive(struct chassis_call *call, struct chassis_view data, struct dead_stack dead)
{
    struct chassis_error why;
    if (message_check_bytes(data, dead, "a route's answer", &why) != 0) {
        rpc_call_refuse_answer(call, &why);
        return false;
    }
    return true;
}

static void answer_whole(struct chassis_call *call, unsigned status, const char *content_type,
                         struct chassis_view body, struct dead_stack dead)
{
    struct http_route_answer answer = {.status = status};
    struct chassis_buf compressed = {0};
    /* After the end, the reply is reported as a second answer. */
    if (!is_alive(call, body, dead)) {
        body = chassis_view(NULL, 0);
    } else if (http_route_may_answer(call, status)) {
        if (http_choose_gzip(call, status) && body.len != 0 && body.len <= INT32_MAX) {
            http_pairs_add(&answer.headers, "content-encoding", "gzip");
            http_compress(body, HTTP_GZIP, &compressed);
            body = chassis_buf_view(&compressed);
        }
        set_content_type(call, content_type);
        http_route_set_answer(call, &answer);
    }
    chassis_call_reply_bytes(call, body);
    chassis_buf_fini(&compressed);
}

TAKES_DEAD_STACK void chassis_http_answer(struct chassis_call *call, unsigned status,
                                          const char *content_type, struct chassis_view body)
{
    answer_whole(call, status, content_type, body, DEAD_STACK());
}

void chassis_http_begin(struct chassis_call *call, unsigned status, const char *content_type)
{
    chassis_http_begin_sized(call, status, content_type, HTTP_SIZE_UNKNOWN);
}

void chassis_http_begin_sized(struct chassis_call *call, unsigned status, const char *content_type,
                              uint64_t bytes)
{
    struct http_route_answer answer = {.status = status, .in_pieces = true, .bytes = bytes};
    if (!http_route_may_answer(call, status)) {
        return;
    }
    if (bytes == HTTP_SIZE_UNKNOWN && http_choose_gzip(call, status)) {
        http_pairs_add(&answer.headers, "content-encoding", "gzip");
        answer.source = http_gzip_source_new();
    }
    set_content_type(call, content_type);
    http_route_set_answer(call, &answer);
    http_wake_unless_here(of(call));
}

void http_run_function(struct chassis_call *call, rpc_step_fn step, void *data)
{
    struct chassis_error err;
    chassis_error_clear(&err);
    int rc = rpc_run_catching(step, data, &err);
    if (!chassis_call_ended(call)) {
        rpc_call_end_with(call, rc, &err);
    } else if (rc != 0 && call->outcome.code == 0) {
        log_mistake("a function has answered and then failed, which its client does not learn",
                    "route", chassis_call_method(call)->path);
    }
}

TAKES_DEAD_STACK int chassis_http_text(struct chassis_call *call, const char *text)
{
    answer_whole(call, 200, "text/plain; charset=utf-8", chassis_view_str(text), DEAD_STACK());
    return 0;
}

TAKES_DEAD_STACK int chassis_http_html(struct chassis_call *call, const char *html)
{
    answer_whole(call, 200, HTTP_HTML_TYPE, chassis_view_str(html), DEAD_STACK());
    return 0;
}

TAKES_DEAD_STACK int chassis_http_redirect(struct chassis_call *call, const char *location)
{
    if (!is_alive(call, chassis_view(location, location != NULL), DEAD_STACK())) {
        chassis_call_finish(call);
        return 0;
    }
    if (location == NULL || location[0] == '\0') {
        chassis_call_fail(call, CHASSIS_INTERNAL, "chassis_http_redirect has got no location");
        return 0;
    }
    struct chassis_buf url = {0};
    http_append_location(location, &url);
    if (!chassis_call_ended(call)) {
        chassis_call_set_header(call, "location", chassis_buf_view(&url));
    }
    chassis_http_answer(call, 303, NULL, chassis_view(NULL, 0));
    chassis_buf_fini(&url);
    return 0;
}
