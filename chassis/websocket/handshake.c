/* The opening handshake (RFC 6455, 4.2). */
#include <stdio.h>

#include "auth/sha1.h"
#include "base/base64.h"
#include "base/view.h"
#include "websocket/internal.h"

#define KEY_HEADER      "Sec-WebSocket-Key"
#define PROTOCOL_HEADER "Sec-WebSocket-Protocol"
#define VERSION_HEADER  "Sec-WebSocket-Version"
#define KEY_SUFFIX      "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"

enum { KEY_BYTES = 16, KEY_TEXT_BYTES = 24 };

/* A browser cannot set Authorization. It offers this subprotocol, and its token as the next. */
static const char bearer[] = "bearer";

/* A search in a list, which may be spread over several lines. */
struct search {
    const char *header, *item;
    bool ignores_case;
    bool found;
    struct chassis_view next; /* the item after it */
    unsigned n_lines;
};

static void search_line(void *data, const char *name, const char *value)
{
    struct search *s = data;
    if (strcasecmp(name, s->header) != 0) {
        return;
    }
    s->n_lines++;
    while (*value != '\0' && s->next.len == 0) {
        struct chassis_view item = chassis_view(value, strcspn(value, ", \t"));
        if (s->found) {
            s->next = item;
        } else {
            s->found = (s->ignores_case ? chassis_view_is_nocase : chassis_view_is)(item, s->item);
        }
        value += item.len;
        value += strspn(value, ", \t");
    }
}

static struct search search_list(const struct http_exchange *x, const char *header,
                                 const char *item)
{
    struct search s = {
        .header = header, .item = item, .ignores_case = strcmp(header, PROTOCOL_HEADER) != 0};
    x->wire->each_header(x, search_line, &s);
    return s;
}

static bool has_valid_key(const struct http_exchange *x)
{
    struct chassis_view text = chassis_view_str(http_header(x, KEY_HEADER));
    uint8_t key[KEY_TEXT_BYTES];
    size_t len;
    return search_list(x, KEY_HEADER, "").n_lines == 1 && text.len == KEY_TEXT_BYTES &&
           base64_decode_to(text, BASE64_LENIENT, key, &len) && len == KEY_BYTES;
}

enum http_result ws_check_handshake(struct http_exchange *x)
{
    if (strcmp(x->method, "GET") != 0) {
        return http_wrong_method(x, "GET");
    }
    if (x->wire->duplex || x->old) {
        return http_answer_error(x, CHASSIS_INVALID_ARGUMENT, 400, "a WebSocket needs HTTP/1.1");
    }
    if (!search_list(x, "Upgrade", "websocket").found ||
        !search_list(x, "Connection", "upgrade").found) {
        return http_answer_hint(x, 426, "Upgrade", "websocket",
                                "'%s' is a WebSocket: a client sends the headers Upgrade and "
                                "Connection, and a proxy must pass them on",
                                x->path);
    }
    if (!chassis_view_is(chassis_view_str(http_header(x, VERSION_HEADER)), "13")) {
        return http_answer_hint(x, 426, VERSION_HEADER, "13", VERSION_HEADER " must be 13");
    }
    if (!has_valid_key(x) || x->has_body) {
        return http_answer_error(x, CHASSIS_INVALID_ARGUMENT, 400,
                                 "a handshake has no body, and one " KEY_HEADER
                                 " with 16 bytes in base64");
    }
    return HTTP_CONTINUE;
}

static void add_authorization(struct http_exchange *x, struct chassis_view token)
{
    struct chassis_arena *arena = chassis_call_arena(x->call);
    const char *value = chassis_arena_printf(arena, "Bearer %.*s", CHASSIS_VIEW_ARG(token));
    struct chassis_pair *headers = chassis_arena_alloc(arena, (x->n_headers + 1) * sizeof *headers);
    if (value != NULL && headers != NULL) {
        x->headers = memcpy(headers, x->headers, x->n_headers * sizeof *headers);
        headers[x->n_headers++] = (struct chassis_pair){"authorization", chassis_view_str(value)};
    }
}

void ws_negotiate(struct websocket *ws)
{
    struct chassis_view token = search_list(ws->x, PROTOCOL_HEADER, bearer).next;
    if (token.len != 0 && http_header(ws->x, "Authorization") == NULL) {
        add_authorization(ws->x, token);
    }
    for (const char *const *p = ws->route->protocols; p != NULL && *p != NULL; p++) {
        if (search_list(ws->x, PROTOCOL_HEADER, *p).found) {
            ws->protocol = *p;
            return;
        }
    }
    ws->protocol = token.len != 0 ? bearer : NULL; /* browsers insist on one of their offers */
}

const char *chassis_websocket_protocol(const struct chassis_call *call)
{
    const char *protocol = ws_of_call(call)->protocol;
    return protocol != bearer ? protocol : NULL;
}

void ws_add_handshake_headers(struct http_exchange *x)
{
    const struct websocket *ws = x->upgrade_state;
    char text[KEY_TEXT_BYTES + sizeof KEY_SUFFIX];
    uint8_t digest[AUTH_SHA1_BYTES];
    struct chassis_buf proof = {0};
    snprintf(text, sizeof text, "%s" KEY_SUFFIX, http_header(x, KEY_HEADER));
    auth_sha1(chassis_view_str(text), digest);
    base64_encode(chassis_view(digest, sizeof digest), BASE64_PADDED, &proof);
    http_add_header(x, "Upgrade", "websocket");
    http_add_header(x, "Sec-WebSocket-Accept", (const char *)proof.data);
    if (ws->protocol != NULL) {
        http_add_header(x, PROTOCOL_HEADER, ws->protocol);
    }
    chassis_buf_fini(&proof);
}
