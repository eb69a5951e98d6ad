/* libmicrohttpd's callbacks for one request, from its first header to its last byte. */
#include <stdio.h>
#include <strings.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include "http/internal.h"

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

static struct http_exchange *exchange_new(struct http_listener *l,
                                          struct MHD_Connection *connection, const char *url,
                                          const char *method)
{
    struct http_exchange *x = chassis_base_zalloc(sizeof *x);
    x->http = l->http;
    x->listener = l;
    x->connection = connection;
    x->fd = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    take_names(x, method, url);
    x->began_ns = chassis_os_monotonic_ns();
    atomic_init(&x->refs, 1);
    pthread_mutex_init(&x->mutex, NULL);
    chassis_list_append(&l->http->exchanges, &x->link);
    return x;
}

void http_exchange_unref(struct http_exchange *x)
{
    if (atomic_fetch_sub(&x->refs, 1) != 1) {
        return;
    }
    CHASSIS_ASSERT(http_on_thread(x->http));
    chassis_timers_cancel(&x->http->timers, &x->deadline);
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

void http_exchange_suspend(struct http_exchange *x)
{
    x->suspended = true;
    MHD_suspend_connection(x->connection);
    uint32_t peer_closed = x->client == HTTP_CLIENT_HALF_CLOSED ? 0 : EPOLLRDHUP;
    struct epoll_event ev = {.events = peer_closed | EPOLLONESHOT, .data.ptr = x};
    epoll_ctl(x->http->epoll_fd, EPOLL_CTL_ADD, x->fd, &ev);
}

void http_exchange_resume(struct http_exchange *x)
{
    if (x->suspended) {
        x->suspended = false;
        epoll_ctl(x->http->epoll_fd, EPOLL_CTL_DEL, x->fd, NULL);
        MHD_resume_connection(x->connection);
    }
}

/* The client has closed its sending side. Probe it with "100 Continue", which may precede any
 * answer (RFC 9110, 15.2). A client that still reads ignores it. Otherwise the connection is reset,
 * which wakes us again. */
static bool may_still_read(struct http_exchange *x)
{
    static const char probe[] = "HTTP/1.1 100 Continue\r\n\r\n";
    bool tls = x->listener->tls;
    bool answered = x->phase != HTTP_CALLING || http_is_now(x, http_begun);
    if (tls || answered || x->client != HTTP_CLIENT_OPEN || x->old ||
        send(x->fd, probe, sizeof probe - 1, MSG_DONTWAIT | MSG_NOSIGNAL) != sizeof probe - 1) {
        return false;
    }
    http_move_client(x, HTTP_CLIENT_HALF_CLOSED);
    x->last = true;
    struct epoll_event ev = {.events = EPOLLONESHOT, .data.ptr = x};
    epoll_ctl(x->http->epoll_fd, EPOLL_CTL_MOD, x->fd, &ev);
    /* libmicrohttpd would read again before asking for the answer, see the end and close. If the
     * connection has its own timeout, it asks for the answer first. */
    MHD_set_connection_option(x->connection, MHD_CONNECTION_OPTION_TIMEOUT,
                              (unsigned)(x->http->options.idle_timeout_ms / 1000 + 2));
    return true;
}

void http_exchange_event(struct http_exchange *x, uint32_t events)
{
    if ((events & (EPOLLHUP | EPOLLERR)) != 0 || !may_still_read(x)) {
        http_exchange_hung_up(x);
    }
}

void http_exchange_hung_up(struct http_exchange *x)
{
    http_move_client(x, HTTP_CLIENT_GONE);
    if (x->phase == HTTP_UPLOAD) {
        shutdown(x->fd, SHUT_RDWR); /* libmicrohttpd waits for more of the body */
    }
    pthread_mutex_lock(&x->mutex);
    http_cut(x);
    pthread_mutex_unlock(&x->mutex);
    if (x->call != NULL) {
        chassis_call_cancel(x->call);
    }
    http_exchange_resume(x);
}

const char *http_header(const struct http_exchange *x, const char *name)
{
    return MHD_lookup_connection_value(x->connection, MHD_HEADER_KIND, name);
}

const char *http_host(const struct http_exchange *x)
{
    return x->authority[0] != '\0' ? x->authority : http_header(x, MHD_HTTP_HEADER_HOST);
}

static enum MHD_Result send_answer(struct http_exchange *x)
{
    struct MHD_Response *response = x->response;
    x->response = NULL;
    http_move_phase(x, HTTP_ANSWERING);
    enum MHD_Result result = MHD_queue_response(x->connection, x->response_status, response);
    MHD_destroy_response(response);
    return result;
}

bool http_expects_continue(const struct http_exchange *x)
{
    const char *expect = http_header(x, MHD_HTTP_HEADER_EXPECT);
    return expect != NULL && strcasecmp(expect, "100-continue") == 0 && !x->old;
}

void http_finish_head(struct http_exchange *x, unsigned status, struct MHD_Response *response)
{
    http_cors_headers(x, response);
    MHD_add_response_header(response, "X-Content-Type-Options", "nosniff");
    if (x->listener->quiesced || x->last) {
        MHD_add_response_header(response, MHD_HTTP_HEADER_CONNECTION, "close");
    }
    chassis_counter_add(x->http->requests[status / 100 <= 5 ? status / 100 : 5], 1);
}

enum MHD_Result http_queue(struct http_exchange *x, unsigned status, struct MHD_Response *response)
{
    http_finish_head(x, status, response);
    x->response = response;
    x->response_status = status;
    /* Wait for the body: a client that is cut off while sending misses the answer (RFC 9112, 9.6).
     * A client that waits for "100 Continue" is answered at once. */
    if ((x->phase == HTTP_HEAD && !http_expects_continue(x)) || x->phase == HTTP_BODY) {
        http_move_phase(x, HTTP_DECIDED);
        return MHD_YES;
    }
    return send_answer(x);
}

struct MHD_Response *http_response_of(struct chassis_buf *body)
{
    struct chassis_buf taken = chassis_buf_move(body);
    struct MHD_Response *response =
        taken.data != NULL
            ? MHD_create_response_from_buffer_with_free_callback(taken.len, taken.data, free)
            : MHD_create_response_from_buffer(0, NULL, MHD_RESPMEM_PERSISTENT);
    if (response == NULL) {
        chassis_buf_fini(&taken);
    }
    return response;
}

static struct MHD_Response *response_new(const char *content_type, struct chassis_buf *body)
{
    struct MHD_Response *response = http_response_of(body);
    if (response != NULL) {
        MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, content_type);
        MHD_add_response_header(response, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
    }
    return response;
}

enum MHD_Result http_answer(struct http_exchange *x, unsigned status, const char *content_type,
                            struct chassis_buf *body)
{
    struct MHD_Response *response = response_new(content_type, body);
    return response != NULL ? http_queue(x, status, response) : MHD_NO;
}

enum MHD_Result http_answer_text(struct http_exchange *x, unsigned status, const char *format, ...)
{
    struct chassis_buf body = {0};
    va_list args;
    va_start(args, format);
    chassis_buf_vprintf(&body, format, args);
    va_end(args);
    chassis_buf_append_byte(&body, '\n');
    return http_answer(x, status, "text/plain; charset=utf-8", &body);
}

enum MHD_Result http_answer_error(struct http_exchange *x, int code, unsigned status,
                                  const char *text)
{
    struct chassis_buf body = {0};
    if (!x->connect.stream) {
        connect_error_json(code, text, NULL, 0, &body);
        return http_answer(x, status != 0 ? status : connect_http_status(code), "application/json",
                           &body);
    }
    http_end_stream(&(struct chassis_outcome){.code = code, .text = text}, &body);
    return http_answer(x, 200, connect_content_type(&x->connect), &body);
}

enum MHD_Result http_answer_hint(struct http_exchange *x, unsigned status, const char *header,
                                 const char *value, const char *format, ...)
{
    struct chassis_buf text = {0}, body = {0};
    va_list args;
    va_start(args, format);
    chassis_buf_vprintf(&text, format, args);
    va_end(args);
    connect_error_json(CHASSIS_UNIMPLEMENTED, (const char *)text.data, NULL, 0, &body);
    chassis_buf_fini(&text);
    struct MHD_Response *response = response_new("application/json", &body);
    if (response == NULL) {
        return MHD_NO;
    }
    MHD_add_response_header(response, header, value);
    return http_queue(x, status, response);
}

enum MHD_Result http_wrong_method(struct http_exchange *x, const char *allowed)
{
    return http_answer_hint(x, 405, MHD_HTTP_HEADER_ALLOW, allowed, "%s is not for '%s': use %s",
                            x->method, x->path, allowed);
}

bool http_is_get(const struct http_exchange *x)
{
    return strcmp(x->method, "GET") == 0 || strcmp(x->method, "HEAD") == 0;
}

static enum MHD_Result no_page(struct http_exchange *x)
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
    snprintf(text, sizeof text, "no method '%.255s' is served here", x->path);
    return http_answer_error(x, CHASSIS_UNIMPLEMENTED, 404, text);
}

/* A client certificate must be valid if present. The configuration may require one. */
static bool is_untrusted(const struct http_exchange *x, const char **ret_why)
{
    const char *name;
    enum http_identity identity = http_socket_identity(x, &name);
    bool missing = x->http->options.client_certificate_required && !x->listener->admin &&
                   identity != HTTP_GOOD_CERTIFICATE;
    *ret_why = identity == HTTP_BAD_CERTIFICATE
                   ? "the client certificate is not one that this service trusts for clients"
                   : "this service wants a client certificate";
    return missing || identity == HTTP_BAD_CERTIFICATE;
}

/* Checks that do not depend on the path. Returns an HTTP status, or 0 to accept. */
static unsigned refusal(struct http_exchange *x, const char **ret_why)
{
    if (!http_socket_admitted(x)) {
        x->last = true;
        if (x->began_ns >= x->http->warn_again_ns) {
            x->http->warn_again_ns = x->began_ns + 60000 * CHASSIS_NS_PER_MS;
            chassis_log_warn(x->http->log, "too many connections: new ones are refused",
                             chassis_f_u64("limit", x->http->options.connections_max));
        }
        *ret_why = "too many connections (service.limits.connections): close some, or try again";
        return 503;
    }
    return is_untrusted(x, ret_why) ? 403 : 0;
}

/* The head is here, a body may follow. */
static enum MHD_Result on_head(struct http_exchange *x)
{
    const struct chassis_server *server = x->http->options.server;
    const char *why;
    unsigned status = refusal(x, &why);
    if (status != 0) {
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
    enum MHD_Result result;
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

static enum MHD_Result on_body(struct http_exchange *x, const char *data, size_t len)
{
    bool in_query = x->rpc != NULL && x->route == NULL && http_is_get(x);
    if (x->phase == HTTP_DECIDED || in_query) {
        return MHD_YES; /* discarded */
    }
    return http_body_add(x, data, len);
}

static enum MHD_Result on_whole(struct http_exchange *x)
{
    enum MHD_Result result;
    http_socket_whole(x->connection);
    if (x->phase == HTTP_DECIDED) {
        return send_answer(x);
    }
    http_move_phase(x, HTTP_WHOLE);
    if (x->rpc != NULL) {
        return http_rpc_begin(x);
    }
    return http_admin_page(x, &result) ? result : MHD_NO;
}

static char nul_in_path; /* its address is the first state of such a request */

/* The target is not decoded yet. Afterwards the path would seem to end at the NUL. */
void *http_on_target(void *data, const char *target, struct MHD_Connection *connection)
{
    http_socket_keep_target(connection, target != NULL ? target : "");
    http_query_hide(target != NULL ? target : "");
    const char *nul = target != NULL ? strstr(target, "%00") : NULL;
    return nul != NULL && nul < target + strcspn(target, "?") ? &nul_in_path : NULL;
}

enum MHD_Result http_on_request(void *data, struct MHD_Connection *connection, const char *url,
                                const char *method, const char *version, const char *upload,
                                size_t *upload_size, void **state)
{
    bool nul = *state == &nul_in_path;
    struct http_exchange *x = nul ? NULL : *state;
    if (x == NULL) {
        *state = x = exchange_new(data, connection, url, method);
        http_socket_head(connection);
        x->old = strcmp(version, MHD_HTTP_VERSION_1_0) == 0;
        bool crowded = !http_query_read(x);
        const char *fault = crowded ? "the query has too many parameters"
                            : nul   ? "a path must not contain %00"
                                    : http_head_fault(x, method, version);
        if (fault != NULL) {
            /* The body's end is unknown, so none is read. */
            http_move_phase(x, HTTP_BODY);
            http_move_phase(x, HTTP_WHOLE);
            return http_answer_text(x, crowded ? 414 : 400, "%s", fault);
        }
        enum MHD_Result result = on_head(x);
        if (x->phase == HTTP_HEAD) {
            http_move_phase(x, HTTP_BODY);
        }
        return result;
    }
    if (*upload_size != 0) {
        size_t len = *upload_size;
        *upload_size = 0;
        return x->phase == HTTP_UPLOAD ? http_upload_step(x, upload, len) : on_body(x, upload, len);
    }
    switch (x->phase) {
    case HTTP_HEAD:
    case HTTP_BODY:
    case HTTP_DECIDED:
        return on_whole(x);
    case HTTP_UPLOAD:
        return http_upload_step(x, NULL, 0);
    case HTTP_WHOLE:
        break;
    case HTTP_CALLING:
        return http_rpc_resumed(x);
    case HTTP_ANSWERING:
        return MHD_YES;
    }
    return MHD_NO;
}

void http_on_completed(void *data, struct MHD_Connection *connection, void **state,
                       enum MHD_RequestTerminationCode code)
{
    struct http_exchange *x = *state != &nul_in_path ? *state : NULL;
    if (x == NULL) {
        return;
    }
    *state = NULL;
    http_socket_idle(connection);
    if (x->phase == HTTP_UPLOAD) {
        http_upload_stop_reading(x);
    }
    if (x->suspended) { /* the daemon is being stopped */
        x->suspended = false;
        epoll_ctl(x->http->epoll_fd, EPOLL_CTL_DEL, x->fd, NULL);
    }
    if (x->response != NULL) { /* the client left before its body was whole */
        MHD_destroy_response(x->response);
        x->response = NULL;
    }
    x->connection = NULL;
    http_rpc_closed(x);
    http_exchange_unref(x);
}
