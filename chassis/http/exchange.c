/* One request in either version of HTTP: who may ask, what is asked for, and whole answers. */
#include <stdio.h>
#include <strings.h>

#include "http/internal.h"
#include "http/protocols/rest_answer.h"

/* Copies method, path and authority, as a handler may outlive the connection. If the target is an
 * absolute URL, its host overrides the Host header (RFC 9112, 3.2.2). */
static void take_names(struct http_exchange *x, const char *method, const char *target)
{
    const char *scheme_end = target[0] != '/' ? strstr(target, "://") : NULL;
    const char *authority = scheme_end != NULL ? scheme_end + 3 : "";
    size_t authority_len = strcspn(authority, "/");
    const char *path = scheme_end == NULL ? target : authority + authority_len;
    path = path[0] != '\0' ? path : "/";
    size_t method_size = strlen(method) + 1, path_size = strlen(path) + 1;
    x->method = chassis_base_alloc(method_size + path_size + authority_len + 1);
    x->path = memcpy(x->method + method_size, path, path_size);
    x->authority = memcpy(x->path + path_size, authority, authority_len);
    x->authority[authority_len] = '\0';
    memcpy(x->method, method, method_size);
}

static void on_news(struct chassis_task *task)
{
    struct http_exchange *x = chassis_container_of(task, struct http_exchange, news);
    atomic_store(&x->news_posted, false);
    http_rpc_news(x);
    http_exchange_unref(x);
}

void http_wake(struct http_exchange *x)
{
    if (!atomic_exchange(&x->news_posted, true)) {
        atomic_fetch_add(&x->refs, 1);
        chassis_post(x->home->executor, &x->news);
    }
}

struct http_exchange *http_exchange_new(struct http_listener *l, struct http_home *home,
                                        const struct http_wire *wire, const char *method,
                                        const char *url)
{
    struct http_exchange *x = chassis_base_zalloc(sizeof *x);
    x->http = l->http;
    x->listener = l;
    x->home = home;
    x->wire = wire;
    take_names(x, method, url);
    x->began_ns = chassis_os_monotonic_ns();
    x->news.run = on_news;
    atomic_init(&x->refs, 1);
    pthread_mutex_init(&x->mutex, NULL);
    chassis_list_init(&x->body_link);
    chassis_list_append(&home->exchanges, &x->link);
    return x;
}

void http_exchange_unref(struct http_exchange *x)
{
    if (atomic_fetch_sub(&x->refs, 1) != 1) {
        return;
    }
    CHASSIS_ASSERT(chassis_is_current(x->home->executor));
    http_timer_cancel(x);
    chassis_list_remove(&x->link);
    http_body_unreserve(x);
    chassis_buf_fini(&x->body);
    chassis_buf_fini(&x->out);
    chassis_buf_fini(&x->out_headers);
    pthread_mutex_destroy(&x->mutex);
    free(x->query);
    free(x->method); /* and path and authority */
    free(x);
}

void http_exchange_detach(struct http_exchange *x)
{
    chassis_buf_fini(&x->response.headers);
    chassis_buf_fini(&x->response.owned);
    x->connection = NULL;
    x->stream = NULL;
    x->from = NULL;
    http_rpc_closed(x);
    http_exchange_unref(x);
}

const char *http_host(const struct http_exchange *x)
{
    return x->authority[0] != '\0' ? x->authority : http_header(x, "Host");
}

static enum http_result send_answer(struct http_exchange *x)
{
    http_move_phase(x, HTTP_ANSWERING);
    return x->wire->respond(x);
}

bool http_expects_continue(const struct http_exchange *x)
{
    const char *expect = http_header(x, "Expect");
    return expect != NULL && strcasecmp(expect, "100-continue") == 0 && !x->old;
}

void http_finish_head(struct http_exchange *x, unsigned status)
{
    x->response.status = status;
    http_cors_headers(x);
    http_add_header(x, "X-Content-Type-Options", "nosniff");
    chassis_counter_add(x->http->requests[status / 100 <= 5 ? status / 100 : 5], 1);
}

enum http_result http_queue(struct http_exchange *x, unsigned status)
{
    http_finish_head(x, status);
    /* Wait for the body: a client that is cut off while sending misses the answer (RFC 9112, 9.6).
     * A client that waits for "100 Continue" is answered at once, and so is one of HTTP/2. */
    if ((x->phase == HTTP_HEAD && !http_expects_continue(x)) || x->phase == HTTP_BODY) {
        http_move_phase(x, HTTP_DECIDED);
        if (!x->wire->duplex) {
            return HTTP_CONTINUE;
        }
    }
    return send_answer(x);
}

void http_set_body(struct http_exchange *x, struct chassis_buf *body)
{
    x->response.owned = chassis_buf_move(body);
    x->response.body = chassis_buf_view(&x->response.owned);
}

enum http_result http_answer(struct http_exchange *x, unsigned status, const char *content_type,
                             struct chassis_buf *body)
{
    http_set_body(x, body);
    http_add_header(x, "Content-Type", content_type);
    http_add_header(x, "Cache-Control", "no-store");
    return http_queue(x, status);
}

enum http_result http_answer_text(struct http_exchange *x, unsigned status, const char *format, ...)
{
    struct chassis_buf body = {0};
    va_list args;
    va_start(args, format);
    chassis_buf_vprintf(&body, format, args);
    va_end(args);
    chassis_buf_append_byte(&body, '\n');
    return http_answer(x, status, "text/plain; charset=utf-8", &body);
}

enum http_result http_answer_error(struct http_exchange *x, int code, unsigned status,
                                   const char *text)
{
    struct chassis_buf body = {0};
    if (!x->connect.stream) {
        status = http_error_body(x, &(struct chassis_outcome){.code = code, .text = text}, status,
                                 &body);
        return http_answer(x, status, "application/json", &body);
    }
    http_end_stream(x, &(struct chassis_outcome){.code = code, .text = text}, &body);
    return http_answer(x, 200, connect_content_type(&x->connect), &body);
}

enum http_result http_answer_hint(struct http_exchange *x, unsigned status, const char *header,
                                  const char *value, const char *format, ...)
{
    struct chassis_buf text = {0}, body = {0};
    va_list args;
    va_start(args, format);
    chassis_buf_vprintf(&text, format, args);
    va_end(args);
    const struct chassis_outcome outcome = {.code = CHASSIS_UNIMPLEMENTED,
                                            .text = (const char *)text.data};
    status = http_error_body(x, &outcome, status, &body);
    chassis_buf_fini(&text);
    http_add_header(x, header, value);
    return http_answer(x, status, "application/json", &body);
}

enum http_result http_wrong_method(struct http_exchange *x, const char *allowed)
{
    return http_answer_hint(x, 405, "Allow", allowed, "%s is not for '%s': use %s", x->method,
                            x->path, allowed);
}

bool http_is_get(const struct http_exchange *x)
{
    return strcmp(x->method, "GET") == 0 || strcmp(x->method, "HEAD") == 0;
}

static enum http_result no_page(struct http_exchange *x)
{
    bool post = strcmp(x->method, "POST") == 0;
    char text[320];
    if (x->listener->admin || (!post && x->http->n_rests == 0)) {
        return http_answer_text(x, 404, "no such page: '%s'", x->path);
    }
    if (!post) {
        snprintf(text, sizeof text, "no such path: '%.255s'", x->path);
        return http_answer_error(x, CHASSIS_NOT_FOUND, 404, text);
    }
    struct connect_request type = {0};
    if (connect_parse_content_type(http_header(x, "Content-Type"), &type) && type.web) {
        x->connect = type; /* its clients look for a status of gRPC */
    }
    snprintf(text, sizeof text, "no method '%.255s' is served here", x->path);
    return http_answer_error(x, CHASSIS_UNIMPLEMENTED, 404, text);
}

unsigned http_refusal(struct http_listener *l, const struct http_peer *from, const char **ret_why)
{
    struct chassis_http *http = l->http;
    if (!from->admitted) {
        uint64_t now_ns = chassis_os_monotonic_ns();
        if (now_ns >= atomic_load(&http->warn_again_ns)) {
            atomic_store(&http->warn_again_ns, now_ns + 60000 * CHASSIS_NS_PER_MS);
            chassis_log_warn(http->log, "too many connections: new ones are refused",
                             chassis_f_u64("limit", http->options.connections_max));
        }
        *ret_why = "too many connections (service.limits.connections): close some, or try again";
        return 503;
    }
    if (from->certificate == NET_REVOKED_CERTIFICATE) {
        *ret_why = "the client certificate is revoked";
        return 403;
    }
    /* A client certificate must be valid if present. The configuration may require one. */
    bool missing = http->options.client_certificate_required && !l->admin &&
                   from->certificate != NET_GOOD_CERTIFICATE;
    *ret_why = from->certificate == NET_BAD_CERTIFICATE
                   ? "the client certificate is not one that this service trusts for clients"
                   : "this service wants a client certificate";
    return missing || from->certificate == NET_BAD_CERTIFICATE ? 403 : 0;
}

/* The head is here, a body may follow. */
static enum http_result on_head(struct http_exchange *x)
{
    const struct chassis_server *server = x->http->options.server;
    const char *why;
    enum http_result result;
    unsigned status = http_refusal(x->listener, x->from, &why);
    if (status == 403 && x->from->certificate != NET_BAD_CERTIFICATE &&
        http_probe_page(x, &result)) {
        return result;
    }
    if (status != 0) {
        x->last = status == 503;
        return http_answer_text(x, status, "%s", why);
    }
    const struct chassis_server_method *only = x->http->options.only;
    if (only != NULL && !x->listener->admin) {
        x->rpc = strcmp(x->path, only->method->path) == 0 ? only : NULL;
        return x->rpc != NULL ? http_rpc_accept(x) : no_page(x);
    }
    if (http_foreign_host(x)) {
        return http_answer_text(
            x, 403,
            "this address is for this machine only, and '%s' is no name of it: if it "
            "is one, add http://%s to service.network.origins",
            http_host(x), http_host(x));
    }
    if (strcmp(x->method, "OPTIONS") == 0 && !http_route_takes_options(x) &&
        !http_rest_takes_options(x)) {
        return http_preflight(x);
    }
    if (x->listener->admin) {
        return http_admin_page(x, &result) ? result : no_page(x);
    }
    x->rpc = server != NULL ? chassis_server_find(server, chassis_view_str(x->path)) : NULL;
    if (x->rpc != NULL) {
        return http_rpc_accept(x);
    }
    bool known = http_page(x, &result) || http_rest_accept(x, &result) ||
                 http_route_accept(x, &result) || http_web_file(x, &result) ||
                 http_front_page(x, &result);
    return known ? result : no_page(x);
}

bool http_path_has_nul(const char *target)
{
    const char *nul = strstr(target, "%00");
    return nul != NULL && nul < target + strcspn(target, "?");
}

enum http_result http_exchange_head(struct http_exchange *x, const char *fault, unsigned status)
{
    bool crowded = !http_query_read(x);
    if (crowded || fault != NULL) {
        /* The body's end is unknown, so none is read. */
        http_move_phase(x, HTTP_BODY);
        http_move_phase(x, HTTP_WHOLE);
        return http_answer_text(x, crowded ? 414 : status, "%s",
                                crowded ? "the query has too many parameters" : fault);
    }
    enum http_result result = on_head(x);
    if (x->phase == HTTP_HEAD) {
        http_move_phase(x, HTTP_BODY);
    }
    return result;
}

enum http_result http_exchange_body(struct http_exchange *x, const char *data, size_t len)
{
    bool in_query = x->rpc != NULL && x->route == NULL && http_is_get(x);
    if (x->phase == HTTP_DECIDED || in_query) {
        return HTTP_CONTINUE; /* discarded */
    }
    return http_body_add(x, data, len);
}

enum http_result http_exchange_whole(struct http_exchange *x)
{
    enum http_result result;
    if (x->phase == HTTP_DECIDED) {
        return send_answer(x);
    }
    http_move_phase(x, HTTP_WHOLE);
    if (x->rpc != NULL) {
        return http_rpc_begin(x);
    }
    return http_admin_page(x, &result) ? result : HTTP_ABORT;
}
