/* REST paths of methods (google/api/http.proto): finding the binding, and reading the request. */
#include "base/view.h"
#include "http/protocols/gzip.h"
#include "http/internal.h"
#include "http/protocols/rest_answer.h"
#include "proto/rest.h"

/* ---- the table: the most specific binding comes first ---- */

static bool takes_any(const struct http_rest *r)
{
    return strcmp(r->binding->method, "*") == 0;
}

static int by_precedence(const void *first, const void *second)
{
    const struct http_rest *a = first, *b = second;
    int order = template_compare(&a->pattern, &b->pattern);
    return order != 0 ? order : strcmp(b->binding->method, a->binding->method); /* "*" is last */
}

static int add(struct chassis_http *http, const struct chassis_server_method *rpc,
               const struct chassis_rest_binding *binding, struct chassis_error *err)
{
    struct http_rest *r = &http->rests[http->n_rests++];
    *r = (struct http_rest){.binding = binding, .rpc = rpc};
    const struct chassis_method *m = rpc->method;
    r->raw_request = binding->body[0] != '\0' &&
                     rest_is_raw(chassis_message_descriptor(m->request), binding->body);
    r->raw_response = m->kind == CHASSIS_UNARY &&
                      rest_is_raw(chassis_message_descriptor(m->response), binding->response_body);
    int rc = template_parse(binding->pattern, &r->pattern, err);
    if (rc == 0 && http_is_page(binding->pattern)) {
        rc = chassis_error_set(err, CHASSIS_ALREADY_EXISTS,
                               "'%s' of %s is a page of the chassis: choose another path",
                               binding->pattern, rpc->method->path + 1);
    }
    struct chassis_buf prefix = {0};
    template_prefix(&r->pattern, &prefix);
    r->prefix_len = prefix.len;
    chassis_buf_fini(&prefix);
    return rc;
}

static int check_distinct(const struct chassis_http *http, struct chassis_error *err)
{
    for (size_t i = 1; i < http->n_rests; i++) {
        const struct http_rest *a = &http->rests[i - 1], *b = &http->rests[i];
        if (by_precedence(a, b) == 0) {
            return chassis_error_set(err, CHASSIS_ALREADY_EXISTS,
                                     "'%s %s' of %s and '%s %s' of %s take the same requests: "
                                     "change one of them",
                                     a->binding->method, a->binding->pattern,
                                     a->rpc->method->path + 1, b->binding->method,
                                     b->binding->pattern, b->rpc->method->path + 1);
        }
    }
    return 0;
}

int http_rest_init(struct chassis_http *http, struct chassis_error *err)
{
    const struct chassis_server *server = http->options.only == NULL ? http->options.server : NULL;
    size_t n_methods = server != NULL ? chassis_server_method_count(server) : 0, n = 0;
    for (size_t i = 0; i < n_methods; i++) {
        n += chassis_server_method_at(server, i)->method->n_rest;
    }
    if (n == 0) {
        return 0;
    }
    http->rests = chassis_base_alloc(n * sizeof *http->rests);
    for (size_t i = 0; i < n_methods; i++) {
        const struct chassis_server_method *rpc = chassis_server_method_at(server, i);
        for (size_t k = 0; k < rpc->method->n_rest; k++) {
            int rc = add(http, rpc, &rpc->method->rest[k], err);
            if (rc != 0) {
                return rc;
            }
        }
    }
    qsort(http->rests, n, sizeof *http->rests, by_precedence);
    return check_distinct(http, err);
}

/* ---- matching ---- */

/* The next binding after `last` that has the request's path. If one with a verb has it, those without
 * do not count: they would take the verb for a part of a name. */
static const struct http_rest *next_match(const struct http_exchange *x,
                                          const struct http_rest *last)
{
    struct chassis_view values[TEMPLATE_SEGMENTS_MAX], path = http_sent_path(x);
    for (size_t i = last != NULL ? (size_t)(last - x->http->rests) + 1 : 0; i < x->http->n_rests;
         i++) {
        const struct http_rest *r = &x->http->rests[i];
        if (last != NULL && last->pattern.verb.len != 0 && r->pattern.verb.len == 0) {
            break;
        }
        if (template_match(&r->pattern, path, values)) {
            return r;
        }
    }
    return NULL;
}

static const struct http_rest *find(const struct http_exchange *x, const char *method)
{
    const struct http_rest *r = next_match(x, NULL);
    while (r != NULL && !takes_any(r) && strcmp(r->binding->method, method) != 0) {
        r = next_match(x, r);
    }
    return r;
}

bool http_rest_takes_options(const struct http_exchange *x)
{
    return http_header(x, "Access-Control-Request-Method") == NULL && !x->listener->admin &&
           find(x, x->method) != NULL;
}

static void add_method(struct chassis_buf *list, const char *method)
{
    for (const char *at = list->len != 0 ? (const char *)list->data : ""; *at != '\0';) {
        size_t len = strcspn(at, ",");
        if (chassis_view_is(chassis_view(at, len), method)) {
            return;
        }
        at += len + strspn(at + len, ", ");
    }
    chassis_buf_printf(list, "%s%s", list->len != 0 ? ", " : "", method);
}

void http_rest_methods(const struct http_exchange *x, struct chassis_buf *out)
{
    static const char *const usual[] = {"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"};
    for (const struct http_rest *r = next_match(x, NULL); r != NULL; r = next_match(x, r)) {
        size_t n = takes_any(r) ? 6 : strcmp(r->binding->method, "GET") == 0 ? 2 : 0;
        for (size_t i = 0; i < n; i++) {
            add_method(out, usual[i]);
        }
        if (n == 0) {
            add_method(out, r->binding->method);
        }
    }
}

/* ---- requests ---- */

static bool sends_json(const struct http_exchange *x)
{
    struct connect_request type = {0};
    const char *text = http_header(x, "Content-Type");
    if (connect_parse_content_type(text, &type)) {
        return type.json && !type.stream;
    }
    /* Only a partial update does what this type promises. */
    return text != NULL && x->rpc->method->update != NULL && http_has_method(x, "PATCH") &&
           chassis_view_is_nocase(chassis_view(text, strcspn(text, "; ")),
                                  "application/merge-patch+json");
}

static enum http_result check_type(struct http_exchange *x)
{
    if (x->has_body && !sends_json(x) && !http_is_get(x) && !x->rest->raw_request) {
        return http_unsupported_type(x, "application/json", "application/json");
    }
    if (http_client_streams(x->rpc)) {
        return http_answer_error(x, CHASSIS_UNIMPLEMENTED, 0,
                                 "streams from the client need gRPC or Connect, over HTTP/2");
    }
    enum http_result result = HTTP_CONTINUE;
    http_rpc_take_coding(x, http_header(x, "Content-Encoding"), &result);
    return result;
}

static int deliver(struct http_exchange *x, struct chassis_error *err)
{
    if (x->connect.compressed && x->body.len != 0 && !chassis_call_ended(x->call)) {
        struct chassis_buf packed = chassis_buf_move(&x->body);
        int rc = http_inflate(chassis_buf_view(&packed), x->rpc->request_bytes_max, &x->body, err);
        chassis_buf_fini(&packed);
        if (rc != 0) {
            return rc;
        }
    }
    struct chassis_view path = http_sent_path(x);
    const char *query = (const char *)path.data + path.len;
    struct rest_request request = {
        .binding = x->rest->binding,
        .pattern = &x->rest->pattern,
        .path = path,
        .query = chassis_view_str(query + (query[0] == '?')),
        .body = chassis_view(x->body.len != 0 ? x->body.data : path.data, x->body.len),
        .style = x->rpc->method->json,
        .update = x->rpc->method->update,
        .content_type = x->rest->raw_request ? http_header(x, "Content-Type") : NULL,
        .dropped = http_codec_warn_of_dropped};
    struct chassis_buf encoded = {0};
    int rc = rest_read(chassis_message_descriptor(x->rpc->method->request), &request,
                       x->http->types, chassis_call_arena(x->call), &encoded, err);
    if (rc == 0) {
        chassis_call_deliver(x->call, chassis_buf_view(&encoded));
    }
    chassis_buf_fini(&encoded);
    return rc;
}

enum http_match http_rest_match(struct http_exchange *x)
{
    const struct http_rest *r = find(x, x->method);
    r = r == NULL && http_has_method(x, "HEAD") ? find(x, "GET") : r;
    size_t own = http_route_reach(x);
    if (r == NULL && own == 0 && next_match(x, NULL) != NULL) {
        return HTTP_MATCH_PATH;
    }
    if (r == NULL || (own != 0 && own >= r->prefix_len)) {
        return HTTP_MATCH_NONE;
    }
    const char *accept = http_header(x, "Accept");
    x->rest = r;
    x->deliver = deliver;
    x->rpc = r->rpc;
    x->connect.json = true;
    if (x->rpc->method->kind == CHASSIS_SERVER_STREAM) {
        bool events = accept != NULL && strcasestr(accept, "text/event-stream") != NULL;
        x->frames = events ? HTTP_FRAMES_EVENTS : HTTP_FRAMES_LINES;
    }
    /* Any page can make a browser send a POST that is not JSON, and no preflight asks us before. */
    if (http_has_method(x, "POST") && !sends_json(x)) {
        x->guard = HTTP_GUARD_ALWAYS;
    }
    return HTTP_MATCH_WHOLE;
}

enum http_result http_rest_accept(struct http_exchange *x)
{
    enum http_result result = check_type(x);
    return x->phase == HTTP_HEAD ? http_rpc_check_limits(x) : result;
}
