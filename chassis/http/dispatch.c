/* A request in either version of HTTP: who may ask, and what is asked for. */
#include <stdio.h>

#include <chassis/route.h>

#include "http/files/names.h"
#include "http/internal.h"

static enum http_result preflight(struct http_exchange *x)
{
    const char *origin = http_header(x, "Origin");
    const char *headers = http_header(x, "Access-Control-Request-Headers");
    struct chassis_buf methods = {0};
    http_route_methods(x, &methods);
    http_rest_methods(x, &methods);
    bool route = methods.len != 0;
    if (!route || strstr((const char *)methods.data, "OPTIONS") == NULL) {
        chassis_buf_append_str(&methods, route ? ", OPTIONS" : "GET, HEAD, POST, OPTIONS");
    }
    if (origin != NULL && !x->listener->admin && http_origin_allowed(&x->http->options, origin)) {
        http_add_header(x, "Access-Control-Allow-Methods",
                        route ? (const char *)methods.data : "GET, POST");
        http_add_header(x, "Access-Control-Max-Age", "7200");
        if (headers != NULL) {
            http_add_header(x, "Access-Control-Allow-Headers", headers);
        }
    }
    http_add_header(x, "Allow", (const char *)methods.data);
    chassis_buf_fini(&methods);
    return http_queue(x, 204);
}

static enum http_result no_page(struct http_exchange *x)
{
    bool post = http_has_method(x, "POST");
    char text[320];
    if (x->listener->admin || (!post && x->http->n_rests == 0 && !x->wants_html)) {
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

/* Routes, pages and metrics are not offered to those who can reach only the gRPC port. */
static enum http_result wrong_port(struct http_exchange *x)
{
    unsigned port = x->http->listeners[HTTP_PUBLIC_PORT].port;
    if (port == 0) {
        return no_page(x);
    }
    char text[320];
    snprintf(text, sizeof text,
             "no method '%.200s' is served here: this is the gRPC port, and REST and pages are at "
             "port %u",
             x->path, port);
    return http_answer_error(x, CHASSIS_UNIMPLEMENTED, 404, text);
}

static void report_full_port(struct chassis_http *http, const char *message, unsigned limit)
{
    rpc_note_refused_connection(http->options.server);
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (now_ns >= atomic_load(&http->warn_again_ns)) {
        atomic_store(&http->warn_again_ns, now_ns + 60000 * CHASSIS_NS_PER_MS);
        chassis_log_warn(http->log, message, chassis_f_u64("limit", limit));
    }
}

unsigned http_refusal(struct http_listener *l, const struct http_peer *from, const char **ret_why)
{
    struct chassis_http *http = l->http;
    if (!from->admitted) {
        report_full_port(http, "too many connections: new ones are refused",
                         http->options.connections_max);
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

static bool is_root(const char *path)
{
    return path != NULL && strcmp(path, "/") == 0;
}

/* Whether a route at Fuse passes on paths such as /metrics without naming them. */
static bool passes_all_paths(const struct chassis_route *r)
{
    if (r->prefix != NULL) {
        return is_root(r->prefix_rewrite != NULL ? r->prefix_rewrite : r->prefix);
    }
    return r->path == NULL && r->regex == NULL && r->grpc_service == NULL && r->encoded.len == 0;
}

/* Whether a proxy has passed this page on only because it passes on all paths. A request does not say
 * which route it took, so the service's own routes decide. */
static bool is_passed_on_unnamed(const struct http_exchange *x)
{
    const struct chassis_http_options *o = &x->http->options;
    bool gets_all_paths = o->n_files != 0 || http_has_root_route(x->http);
    for (size_t i = 0; i < o->n_edge_routes; i++) {
        const struct chassis_route *r = &o->edge_routes[i];
        const char *path = r->path != NULL ? r->path : r->prefix;
        bool leads_here = r->service == NULL && r->address == NULL;
        if (leads_here && path != NULL && strcmp(path, x->path) == 0) {
            return false;
        }
        gets_all_paths = gets_all_paths || (leads_here && passes_all_paths(r));
    }
    return gets_all_paths;
}

/* Answers the chassis' pages. The visitors of a site see only the bare probes. */
static bool answer_own_page(struct http_exchange *x, enum http_result *ret_result)
{
    if (!http_is_page(x->path)) {
        return false;
    }
    bool is_visitor = http_is_proxied(x) && is_passed_on_unnamed(x);
    return is_visitor ? http_probe_page(x, ret_result) : http_page(x, ret_result);
}

/* Whether the request may keep a connection of HTTP/1.1 for as long as a page is open. */
static bool occupies_connection(const struct http_exchange *x)
{
    return x->connection != NULL &&
           (x->route != NULL ? x->lasts : x->rpc->method->kind != CHASSIS_UNARY);
}

/* Admits the request for the method or route that was selected. Every call of a browser comes by here. */
static enum http_result accept_call(struct http_exchange *x)
{
    enum http_result result;
    if (http_refuse_foreign_page(x, &result)) {
        return result;
    }
    if (occupies_connection(x) && !http_count_as_lasting(x)) {
        static const char why[] =
            "too many sockets and streams (service.limits.connections): new ones are refused";
        report_full_port(x->http, why, x->listener->lasting_max);
        x->last = true;
        return http_answer_text(x, 503, "%s", why);
    }
    if (x->route != NULL) {
        return http_route_accept(x);
    }
    return x->rest != NULL ? http_rest_accept(x) : http_rpc_accept(x);
}

/* Answers a request whose path is served, but not in the way that it asks for. */
static enum http_result refuse_method(struct http_exchange *x)
{
    enum http_result result;
    struct chassis_buf methods = {0};
    if (http_route_refuse_handshake(x, &result)) {
        return result;
    }
    http_route_methods(x, &methods);
    http_rest_methods(x, &methods);
    result = http_wrong_method(x, (const char *)methods.data);
    chassis_buf_fini(&methods);
    return result;
}

static bool send_embedded_file(struct http_exchange *x, enum http_result *ret_result)
{
    return x->http->embedded != NULL && x->http->options.file_server->accept(x, ret_result);
}

/* Gives a browser the page that shares its path with a form or a socket, if there is such a page. */
static enum http_result send_page_or_refuse(struct http_exchange *x)
{
    enum http_result result;
    if (!http_is_get(x) || !http_names_html(http_header(x, "Accept"))) {
        return refuse_method(x);
    }
    if (http_route_select_folder(x)) {
        x->refuse = refuse_method;
        return accept_call(x);
    }
    return send_embedded_file(x, &result) ? result : refuse_method(x);
}

/* Finds what serves a path that is no method's. */
static enum http_result dispatch_path(struct http_exchange *x)
{
    enum http_result result;
    x->wants_html =
        x->http->options.error_page != NULL && http_names_html(http_header(x, "Accept"));
    if (answer_own_page(x, &result)) {
        return result;
    }
    enum http_match match = http_rest_match(x);
    if (match == HTTP_MATCH_NONE) {
        match = http_route_match(x);
    }
    if (match != HTTP_MATCH_NONE) {
        return match == HTTP_MATCH_WHOLE ? accept_call(x) : send_page_or_refuse(x);
    }
    return send_embedded_file(x, &result) || http_front_page(x, &result) ? result : no_page(x);
}

/* The head is here, a body may follow. */
static enum http_result on_head(struct http_exchange *x)
{
    const struct chassis_server *server = x->http->options.server;
    const char *why;
    enum http_result result;
    unsigned status = http_refusal(x->listener, x->from, &why);
    x->last = status == 503;
    if (status != 0 && x->http->options.only == NULL &&
        x->from->certificate != NET_BAD_CERTIFICATE && http_probe_page(x, &result)) {
        return result;
    }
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
    if (http_has_method(x, "OPTIONS") && !http_route_takes_options(x) &&
        !http_rest_takes_options(x)) {
        return preflight(x);
    }
    if (x->listener->admin) {
        return http_refuse_foreign_page(x, &result) || http_admin_page(x, &result) ? result
                                                                                   : no_page(x);
    }
    x->rpc = server != NULL ? chassis_server_find(server, chassis_view_str(x->path)) : NULL;
    if (x->rpc != NULL) {
        return accept_call(x);
    }
    if (x->listener->grpc_only) {
        return http_probe_page(x, &result) ? result : wrong_port(x);
    }
    return dispatch_path(x);
}

enum http_result http_exchange_head(struct http_exchange *x, const char *fault, unsigned status)
{
    bool crowded = !http_query_read(x);
    if (crowded || fault != NULL) {
        /* The body's end is unknown, so none is read. */
        x->last = true;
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
        return http_send_answer(x);
    }
    http_move_phase(x, HTTP_WHOLE);
    if (x->rpc != NULL) {
        return http_rpc_begin(x);
    }
    return http_admin_page(x, &result) ? result : HTTP_ABORT;
}
