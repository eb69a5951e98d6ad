/*     request: path · rest · parameters · headers · body, each a block
 *     parameters and headers: name · value · name …, each a block. Texts end with a NUL.
 *
 * Status and content type of the answer are headers of the stream, and its messages are the body. */
#include "catalyst/rpc/tunnel.h"

#include <stdio.h>

#include "base/bytes.h"
#include "base/view.h"
#include "catalyst/rpc/http.h"
#include "rpc/relay.h"

#define SERVICE       "draft.events.relay.v1.Tunnel"
#define STATUS_HEADER "draft-http-status"
#define TYPE_HEADER   "draft-http-type"
#define PIECES_HEADER "draft-http-pieces"

enum part { PATH, REST, PARAMETERS, HEADERS, BODY };

static const struct chassis_method methods[CAT_HTTP_ROUTES] = {
    {.name = "POST",
     .path = "/" SERVICE "/POST",
     .service = SERVICE,
     .kind = CHASSIS_SERVER_STREAM},
    {.name = "GET", .path = "/" SERVICE "/GET", .service = SERVICE, .kind = CHASSIS_SERVER_STREAM},
};

/* ---- the request ---- */

static void put_text(struct chassis_buf *out, struct chassis_view text)
{
    chassis_buf_append_varint(out, text.len + 1);
    chassis_buf_append_view(out, text);
    chassis_buf_append_byte(out, '\0');
}

/* Without its NUL; empty if it has none. */
static struct chassis_view text_of(struct chassis_view block)
{
    return block.len != 0 && block.data[block.len - 1] == '\0'
               ? chassis_view(block.data, block.len - 1)
               : chassis_view_str("");
}

const char *cat_tunnel_pack(const struct chassis_call *call,
                            const struct chassis_http_request *request, struct chassis_buf *out)
{
    struct chassis_buf list = {0};
    const char *name;
    put_text(out, chassis_view_str(request->path));
    put_text(out, chassis_view_str(request->rest));
    for (size_t i = 0; (name = chassis_http_query_name(call, i)) != NULL; i++) {
        put_text(&list, chassis_view_str(name));
        put_text(&list, chassis_view_str(chassis_http_query(call, name)));
    }
    chassis_buf_append_block(out, chassis_buf_view(&list));
    chassis_buf_clear(&list);
    for (size_t i = 0; i < request->n_headers; i++) {
        put_text(&list, chassis_view_str(request->headers[i].key));
        put_text(&list, request->headers[i].value);
    }
    chassis_buf_append_block(out, chassis_buf_view(&list));
    chassis_buf_append_block(out, request->body);
    chassis_buf_fini(&list);
    return methods[strcmp(request->method, methods[0].name) != 0].path;
}

static struct chassis_view part_of(const struct chassis_call *call, enum part part)
{
    struct chassis_reader reader = chassis_reader(chassis_call_encoded(call));
    for (unsigned i = 0; i < (unsigned)part; i++) {
        chassis_read_block(&reader);
    }
    return chassis_read_block(&reader);
}

static bool next_pair(struct chassis_reader *reader, struct chassis_pair *ret_pair)
{
    ret_pair->key = (const char *)text_of(chassis_read_block(reader)).data;
    ret_pair->value = text_of(chassis_read_block(reader));
    return !reader->bad;
}

static const char *value_in(const struct chassis_call *call, enum part part, const char *name)
{
    struct chassis_reader reader = chassis_reader(part_of(call, part));
    for (struct chassis_pair pair; next_pair(&reader, &pair);) {
        if (strcmp(pair.key, name) == 0) {
            return (const char *)pair.value.data;
        }
    }
    return NULL;
}

static struct chassis_http_request request_of(struct chassis_call *call)
{
    struct chassis_reader reader = chassis_reader(part_of(call, HEADERS)), counting = reader;
    size_t n = 0;
    for (struct chassis_pair pair; next_pair(&counting, &pair);) {
        n++;
    }
    struct chassis_pair *headers =
        chassis_arena_alloc(chassis_call_answer_arena(call), (n + 1) * sizeof *headers);
    for (size_t i = 0; i < n; i++) {
        next_pair(&reader, &headers[i]);
    }
    return (struct chassis_http_request){.method = chassis_call_method(call)->name,
                                         .path = (const char *)text_of(part_of(call, PATH)).data,
                                         .rest = (const char *)text_of(part_of(call, REST)).data,
                                         .body = part_of(call, BODY),
                                         .headers = headers,
                                         .n_headers = n};
}

/* ---- for handlers ---- */

static bool is_tunnelled(const struct chassis_call *call)
{
    return rpc_relay_method(call)->relayed_only;
}

const char *cat_http_query(const struct chassis_call *call, const char *name)
{
    return is_tunnelled(call) ? value_in(call, PARAMETERS, name) : chassis_http_query(call, name);
}

const char *cat_http_query_name(const struct chassis_call *call, size_t i)
{
    if (!is_tunnelled(call)) {
        return chassis_http_query_name(call, i);
    }
    struct chassis_reader reader = chassis_reader(part_of(call, PARAMETERS));
    for (struct chassis_pair pair; next_pair(&reader, &pair);) {
        if (i-- == 0) {
            return pair.key;
        }
    }
    return NULL;
}

const char *cat_http_request_header(const struct chassis_call *call, const char *key)
{
    return is_tunnelled(call) ? value_in(call, HEADERS, key) : chassis_call_metadata(call, key);
}

static void set_head(struct chassis_call *call, unsigned status, const char *content_type)
{
    char text[12];
    snprintf(text, sizeof text, "%u", status);
    chassis_call_set_header(call, STATUS_HEADER, chassis_view_str(text));
    chassis_call_set_header(call, TYPE_HEADER, chassis_view_str(content_type));
}

void cat_http_answer(struct chassis_call *call, unsigned status, const char *content_type,
                     struct chassis_view body)
{
    if (!is_tunnelled(call)) {
        chassis_http_answer(call, status, content_type, body);
        return;
    }
    set_head(call, status, content_type);
    chassis_call_send_bytes(call, body); /* an empty queue takes it */
    chassis_call_finish(call);
}

void cat_http_begin(struct chassis_call *call, unsigned status, const char *content_type)
{
    if (!is_tunnelled(call)) {
        chassis_http_begin(call, status, content_type);
        return;
    }
    set_head(call, status, content_type);
    chassis_call_set_header(call, PIECES_HEADER, chassis_view_str("1"));
    chassis_call_send_headers(call);
}

/* ---- the leader's methods ---- */

static struct chassis_http_route route_of(const struct chassis_call *call)
{
    struct chassis_http_route routes[CAT_HTTP_ROUTES];
    cat_http_routes(cat_service_of(call), routes);
    return routes[chassis_call_method(call) - methods];
}

static int prepare(struct chassis_call *call, const void *bytes, struct chassis_error *err)
{
    const struct chassis_http_request request = request_of(call);
    return route_of(call).prepare(call, &request, err);
}

static void handle(const void *handlers, struct chassis_call *call, const void *bytes)
{
    const struct chassis_http_request request = request_of(call);
    route_of(call).handle(call, &request);
}

void cat_tunnel_serve(struct chassis_server *server, struct cat_service *data)
{
    static const struct chassis_method_binding bindings[CAT_HTTP_ROUTES] = {
        {.method = &methods[0], .message = handle}, {.method = &methods[1], .message = handle}};
    static const struct chassis_service_type type = {
        .name = SERVICE, .methods = bindings, .n_methods = CAT_HTTP_ROUTES};
    static struct chassis_method_options options[CAT_HTTP_ROUTES + 1];
    static struct chassis_service service = {.type = &type, .options = options};
    struct chassis_http_route routes[CAT_HTTP_ROUTES];
    cat_http_routes(data, routes);
    for (unsigned i = 0; i < CAT_HTTP_ROUTES; i++) {
        options[i] =
            (struct chassis_method_options){.method = routes[i].method,
                                            .access = routes[i].access,
                                            .runs_on = routes[i].runs_on,
                                            .state_bytes = routes[i].state_bytes,
                                            .prepare = routes[i].prepare != NULL ? prepare : NULL};
    }
    service.data = data;
    rpc_relay_serve(server, &service);
}

/* ---- the follower's answer ---- */

bool cat_tunnel_is_route(const struct chassis_method *method)
{
    return method->request == NULL;
}

bool cat_tunnel_read_head(struct chassis_call *call, const struct chassis_pair *headers, size_t n,
                          struct cat_tunnel_head *ret_head)
{
    uint64_t status = 0;
    for (size_t i = 0; i < n; i++) {
        const char *key = headers[i].key;
        if (strcmp(key, STATUS_HEADER) == 0) {
            chassis_view_decimal(headers[i].value, 599, &status);
        } else if (strcmp(key, TYPE_HEADER) == 0) {
            ret_head->content_type = chassis_arena_text(chassis_call_arena(call), headers[i].value);
        } else if (strcmp(key, "retry-after") == 0 || strcmp(key, "cache-control") == 0) {
            chassis_call_set_header(call, key, headers[i].value);
        }
        ret_head->in_pieces = ret_head->in_pieces || strcmp(key, PIECES_HEADER) == 0;
    }
    ret_head->status = status >= 200 ? (unsigned)status : 502;
    if (ret_head->in_pieces) {
        chassis_http_begin(call, ret_head->status, ret_head->content_type);
    }
    return status != 0;
}

void cat_tunnel_answer(struct chassis_call *call, const struct cat_tunnel_head *head,
                       struct chassis_view body)
{
    chassis_http_answer(call, head->status, head->content_type, body);
}
