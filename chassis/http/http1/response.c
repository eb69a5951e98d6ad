/* An answer as bytes (RFC 9112, 4 to 7). A small one takes one write. */
#include <sys/param.h>

#include "base/view.h"
#include "http/http1/internal.h"

enum { WRITE_BYTES = 64 << 10, CHUNK_HEAD_MAX = 8 };

/* ---- the head ---- */

static const char *reason_of(unsigned status)
{
    static const char *const reasons[4][32] = {
        {"OK", "Created", "Accepted", "Non-Authoritative Information", "No Content",
         "Reset Content", "Partial Content", "Multi-Status", "Already Reported"},
        {"Multiple Choices", "Moved Permanently", "Found", "See Other", "Not Modified",
         "Use Proxy", [7] = "Temporary Redirect", "Permanent Redirect"},
        {"Bad Request",
         "Unauthorized",
         "Payment Required",
         "Forbidden",
         "Not Found",
         "Method Not Allowed",
         "Not Acceptable",
         "Proxy Authentication Required",
         "Request Timeout",
         "Conflict",
         "Gone",
         "Length Required",
         "Precondition Failed",
         "Content Too Large",
         "URI Too Long",
         "Unsupported Media Type",
         "Range Not Satisfiable",
         "Expectation Failed",
         [21] = "Misdirected Request",
         "Unprocessable Content",
         "Locked",
         "Failed Dependency",
         "Too Early",
         "Upgrade Required",
         [28] = "Precondition Required",
         "Too Many Requests",
         [31] = "Request Header Fields Too Large"},
        {"Internal Server Error", "Not Implemented", "Bad Gateway", "Service Unavailable",
         "Gateway Timeout", "HTTP Version Not Supported", [7] = "Insufficient Storage",
         "Loop Detected"},
    };
    CHASSIS_ASSERT(status >= 200 && status <= 599);
    const char *reason = status % 100 < 32 ? reasons[status / 100 - 2][status % 100] : NULL;
    return reason != NULL ? reason : "Unknown";
}

/* Unlike stpcpy, it needs no call for a constant text. */
static inline char *put_text(char *to, const char *text)
{
    size_t len = strlen(text);
    return (char *)memcpy(to, text, len + 1) + len;
}

static inline char *put_number(char *to, uint64_t number, unsigned base)
{
    char digits[20];
    size_t at = sizeof digits;
    do {
        digits[--at] = "0123456789ABCDEF"[number % base];
        number /= base;
    } while (number != 0);
    return mempcpy(to, digits + at, sizeof digits - at);
}

/* Whether eight bytes all lie between the space and the tilde. */
static inline bool is_printable(const char *bytes)
{
    uint64_t word;
    memcpy(&word, bytes, sizeof word);
    return (((word - 0x2020202020202020) | (word + 0x0101010101010101)) & 0x8080808080808080) == 0;
}

/* Up to the first control character, which must not be sent (RFC 9110, 5.5). CORS echoes values. */
static char *put_value(char *to, const char *value, const char *end)
{
    for (; end - value >= 8 && is_printable(value); value += 8, to += 8) {
        memcpy(to, value, 8);
    }
    while (((uint8_t)*value >= ' ' && *value != 0x7f) || *value == '\t') {
        *to++ = *value++;
    }
    return to;
}

/* Leaves out the headers that frame the answer. A handler may ask to close the connection. */
static char *put_headers(char *to, struct http_exchange *x)
{
    const char *name, *value;
    bool dated = false;
    for (size_t at = 0; http_pairs_next(&x->response.headers, &at, &name, &value);) {
        struct chassis_view key = chassis_view(name, (size_t)(value - name) - 1);
        dated = dated || chassis_view_is_nocase(key, "Date");
        if (chassis_view_is_nocase(key, "Connection")) {
            x->last = x->last || strcasestr(value, "close") != NULL;
        } else if (!chassis_view_is_nocase(key, "Content-Length") &&
                   !chassis_view_is_nocase(key, "Transfer-Encoding")) {
            const char *end = (const char *)x->response.headers.data + at - 1;
            to = put_text(mempcpy(to, name, key.len), ": ");
            to = put_text(put_value(to, value, end), "\r\n");
        }
    }
    return dated ? to : put_text(put_text(put_text(to, "Date: "), http_date(x->home)), "\r\n");
}

void http1_add_upgrade_head(struct http_exchange *x, struct chassis_buf *out)
{
    enum { DATE_BYTES_MAX = 128 };
    chassis_buf_append_str(out, HTTP1_VERSION "101 Switching Protocols\r\nConnection: Upgrade\r\n");
    chassis_buf_reserve(out, DATE_BYTES_MAX + 2 * x->response.headers.len);
    char *end = put_text(put_headers((char *)out->data + out->len, x), "\r\n");
    out->len = (size_t)(end - (char *)out->data);
}

static void add_head(struct http1_turn *t, struct chassis_buf *out)
{
    enum { OWN_BYTES_MAX = 256 };
    struct http_exchange *x = t->exchange;
    const struct http_response *r = &x->response;
    uint64_t bytes = r->in_pieces ? r->bytes : r->body.len;
    bool sized = bytes != HTTP_SIZE_UNKNOWN;
    bool has_body = r->status != 204 && r->status != 304 && !http_has_method(x, "HEAD");
    t->left_bytes = has_body ? bytes : 0;
    t->chunked = has_body && !sized && !x->old;
    t->ends_by_close = has_body && !sized && x->old;
    x->last = x->last || x->listener->quiesced || !t->request->keeps_alive || !t->request->whole ||
              (!sized && !t->chunked);

    chassis_buf_reserve(out, OWN_BYTES_MAX + 2 * r->headers.len);
    char *to = put_text((char *)out->data, t->probed && x->old ? "" : HTTP1_VERSION);
    to = put_text(put_number(to, r->status, 10), " ");
    to = put_text(put_text(to, reason_of(r->status)), "\r\n");
    to = put_headers(to, x);
    if (x->last || x->old) {
        to = put_text(to, x->last ? "Connection: close\r\n" : "Connection: Keep-Alive\r\n");
    }
    if (t->chunked) {
        to = put_text(to, "Transfer-Encoding: chunked\r\n");
    } else if (sized && r->status != 204) {
        to = put_text(put_number(put_text(to, "Content-Length: "), bytes, 10), "\r\n");
    }
    out->len = (size_t)(put_text(to, "\r\n") - (char *)out->data);
}

/* ---- the body ---- */

static void add_slice(struct http1_turn *t, struct chassis_buf *out)
{
    const struct http_exchange *x = t->exchange;
    struct chassis_view body = x->response.body;
    size_t len = (size_t)MIN(t->left_bytes, WRITE_BYTES);
    chassis_buf_append(out, body.data + (body.len - t->left_bytes), len);
    t->left_bytes -= len;
    if (t->left_bytes != 0 && x->call != NULL) {
        chassis_call_progress(x->call);
    }
}

static void add_last_chunk(const struct http_exchange *x, struct chassis_buf *out)
{
    const char *name, *value;
    chassis_buf_append_str(out, "0\r\n");
    for (size_t at = 0; http_pairs_next(&x->out_trailers, &at, &name, &value);) {
        chassis_buf_printf(out, "%s: %s\r\n", name, value);
    }
    chassis_buf_append_str(out, "\r\n");
}

/* An answer that fails ends with its connection, so that it does not look complete. */
static enum http1_wait add_piece(struct http1_connection *c, struct chassis_buf *out)
{
    struct http1_turn *t = &c->turn;
    bool sized = t->left_bytes != HTTP_SIZE_UNKNOWN;
    size_t max = (size_t)MIN(t->left_bytes, WRITE_BYTES);
    chassis_buf_reserve(out, CHUNK_HEAD_MAX + max);
    char *end = (char *)out->data + out->len, *room = end + (t->chunked ? CHUNK_HEAD_MAX : 0);
    ssize_t n = http_rpc_read(t->exchange, room, max);
    if (n == HTTP_READ_END) {
        if (t->chunked) {
            add_last_chunk(t->exchange, out);
        }
        t->left_bytes = 0;
        return HTTP1_FOR_NOTHING;
    }
    if (n <= 0) {
        return n == 0 ? HTTP1_FOR_CALL : http1_move(c, HTTP1_OVER);
    }
    out->len += (size_t)n;
    if (t->chunked) {
        char *data = put_text(put_number(end, (size_t)n, 16), "\r\n");
        memmove(data, room, (size_t)n);
        out->len += (size_t)(data - end);
        chassis_buf_append_str(out, "\r\n");
    } else if (sized) {
        t->left_bytes -= (size_t)n;
    }
    return HTTP1_FOR_NOTHING;
}

static bool sends_directly(const struct http1_connection *c)
{
    const struct http_exchange *x = c->turn.exchange;
    return x->response.in_pieces && x->source != NULL && x->source->send != NULL &&
           c->net.tls == NULL;
}

static void measure_reader(struct http1_connection *c)
{
    enum { FAST_MS = 100, SLOW_MS = 1000 };
    enum { BURST_BYTES = 1 << 20 }; /* until its buffers are full, every reader seems fast */
    if (c->wait == HTTP1_FOR_ROOM && c->net.sent > BURST_BYTES) {
        uint64_t waited_ms = (chassis_os_monotonic_ns() - c->since_ns) / CHASSIS_NS_PER_MS;
        c->reads_fast = waited_ms < (c->reads_fast ? SLOW_MS : FAST_MS);
    }
}

/* A socket usually takes little in advance, so that a slow reader's progress shows. For a fast reader
 * that doubles the processor time of a file, whose queued pages are not even copies. */
static void set_socket_queue(struct http1_connection *c, bool deep)
{
    enum { DEEP_BYTES = 8 << 20 };
    if (deep != c->turn.queues_deeply) {
        c->turn.queues_deeply = deep;
        net_connection_limit_unsent(&c->net, deep ? DEEP_BYTES : NET_UNSENT_BYTES);
    }
}

/* Lets the source write to the socket. That may be megabytes, so the other connections come next. */
static enum http1_wait send_directly(struct http1_connection *c)
{
    struct http_exchange *x = c->turn.exchange;
    CHASSIS_ASSERT(net_connection_unsent(&c->net) == 0 && !c->turn.chunked);
    measure_reader(c);
    set_socket_queue(c, c->reads_fast);
    ssize_t n = x->source->send(x, c->net.socket.fd);
    if (n > 0) {
        c->net.sent += (size_t)n;
        c->turn.left_bytes -= (size_t)n;
    } else if (n != HTTP_SEND_FULL) {
        return n == 0 ? HTTP1_FOR_CALL : http1_move(c, HTTP1_OVER);
    }
    return HTTP1_FOR_ROOM;
}

enum http1_wait http1_write_answer(struct http1_connection *c)
{
    struct http1_turn *t = &c->turn;
    struct chassis_buf *out = &c->h1->out;
    enum http1_wait wait = HTTP1_FOR_NOTHING;
    out->len = 0;
    if (!t->head_sent) {
        t->head_sent = true;
        add_head(t, out);
        if (t->ends_by_close) { /* until all is sent, since a FIN would mark the answer's end */
            net_connection_reset_on_close(&c->net, true);
        }
    }
    if (t->left_bytes != 0 && sends_directly(c)) {
        wait = out->len == 0 ? send_directly(c) : wait; /* the head takes a step of its own */
    } else if (t->left_bytes != 0 && t->exchange->response.in_pieces) {
        wait = add_piece(c, out);
    } else if (t->left_bytes != 0) {
        add_slice(t, out);
    }
    if (out->len != 0) {
        net_connection_write(&c->net, chassis_buf_view(out));
    }
    if (t->left_bytes != 0) {
        return wait;
    }
    set_socket_queue(c, false);
    return http1_move(c, HTTP1_SENT);
}
