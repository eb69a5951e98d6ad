/* If a proxy and this server disagreed on where a request ends, a body could pass for the next request
 * (RFC 9112, 11.2). The releases of llhttp differ in what they tolerate, so the head is read and checked
 * here. llhttp gets only the one header that frames a body, and then the body. */
#include "http/http1/request.h"

#include <stdlib.h>
#include <sys/param.h>

#include <llhttp.h>

#include <chassis/executor.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/view.h"
#include "http/escapes.h"

enum { LINES_MAX = 1000, FRAMING_BYTES_MAX = 32 << 10 }; /* between the data of two chunks */
enum { BYTES_PER_LINE = 48 }; /* a port that takes larger heads also takes more lines */

#define BAD_LINE   "a line is folded, holds a NUL, or does not end with CR LF"
#define BAD_HEADER "a header is malformed, or the length of the body is not clear"

/* A place in a body. The last three are within the extensions of a chunk. */
enum place { IN_DATA, AFTER_DATA, IN_TRAILERS, IN_SIZE, IN_EXTENSION, IN_QUOTES, AFTER_BACKSLASH };

struct reader {
    struct http1_request request;
    llhttp_t parser;
    bool in_body;
    struct http1_lines framing;
    enum place place;
    bool after_colon;            /* of a trailer */
    uint8_t *data_end;           /* in the bytes that are being read */
    struct http1_field fields[]; /* one for each line; then the head, then the path */
};

static const struct http1_fault none;

static struct http1_fault bad(const char *why)
{
    return (struct http1_fault){400, why};
}

/* ---- lines (RFC 9112, 2.2 and 5.2) ---- */

static inline bool follow(struct http1_lines *l, uint8_t byte)
{
    l->bytes++;
    if (l->after_cr) {
        *l = (struct http1_lines){.bytes = l->bytes, .n = l->n + 1, .ended = l->column == 0};
        return byte == '\n';
    }
    if (byte == '\r') {
        l->after_cr = true;
        return true;
    }
    l->column++;
    return byte > ' ' || (l->column > 1 && byte != '\0' && byte != '\n');
}

/* Counts the bytes before the first that is below a space (Mycroft's test). It may stop up to seven
 * bytes before `len`. */
static inline size_t count_plain_bytes(const uint8_t *bytes, size_t len)
{
    size_t n = 0;
    for (; len - n >= 8; n += 8) {
        uint64_t word = chassis_get_le64(bytes + n);
        uint64_t controls = (word - 0x2020202020202020) & ~word & 0x8080808080808080;
        if (controls != 0) {
            return n + (size_t)__builtin_ctzll(controls) / 8;
        }
    }
    return n;
}

struct http1_fault http1_head_find(struct http1_lines *lines, struct chassis_view in, size_t max)
{
    struct http1_lines l = *lines;
    while (l.bytes < in.len && !l.ended) {
        if (!follow(&l, in.data[l.bytes])) {
            return bad(BAD_LINE);
        }
        if (l.column == 1 && !l.after_cr) { /* within a line only control characters matter */
            size_t n = count_plain_bytes(in.data + l.bytes, in.len - l.bytes);
            l.bytes += n;
            l.column += n;
        }
    }
    *lines = l;
    if (l.bytes <= max && (l.n <= LINES_MAX || l.n <= max / BYTES_PER_LINE)) {
        return none;
    }
    return memchr(in.data, '\n', l.bytes < max ? l.bytes : max) == NULL
               ? (struct http1_fault){414, "the target of the request is too long"}
               : (struct http1_fault){431, "the headers of the request are too large"};
}

/* ---- llhttp's callbacks ---- */

static int on_head(llhttp_t *parser)
{
    struct reader *r = parser->data;
    r->in_body = true;
    r->place = (parser->flags & F_CHUNKED) != 0 ? IN_SIZE : IN_DATA;
    return 0;
}

static int on_data(llhttp_t *parser, const char *at, size_t len)
{
    struct reader *r = parser->data;
    if (len == 0) {
        return 0;
    }
    if (r->place != IN_DATA) {
        return -1;
    }
    r->framing = (struct http1_lines){0};
    r->data_end = (uint8_t *)memmove(r->data_end, at, len) + len;
    r->place = parser->content_length == 0 ? AFTER_DATA : IN_DATA;
    return 0;
}

static int on_end(llhttp_t *parser)
{
    struct reader *r = parser->data;
    r->request.whole = true;
    return HPE_PAUSED;
}

/* ---- the head ---- */

/* RFC 9110, 5.6.2, as bits. */
static bool is_of_token(uint8_t c)
{
    static const uint64_t allowed[4] = {0x3ff6cfa00000000, 0x57ffffffc7fffffe};
    return (allowed[c >> 6] >> (c & 63) & 1) != 0;
}

/* Small devices do not escape spaces. A proxy that ends the target at the first one must not find
 * another version there, which could frame the body in another way. */
static bool is_target(const char *text)
{
    for (const char *at = text; *at != '\0'; at++) {
        if ((uint8_t)*at <= ' ' && strncasecmp(at + 1, "HTTP/", 5) == 0) {
            return false;
        }
    }
    return (uint8_t)text[0] > ' ';
}

/* Any token is a method, and a target may have the UTF-8 that curl sends in a query. */
static struct http1_fault split_request_line(struct http1_request *request, char *line)
{
    char *version = strrchr(line, ' ');
    if (version != NULL) {
        *version++ = '\0';
    }
    const char *method = strsep(&line, " "), *target = line != NULL ? line : "";
    while (*target == ' ') {
        target++;
    }
    size_t len = 0;
    while (is_of_token((uint8_t)method[len])) {
        len++;
    }
    if (version == NULL || method[len] != '\0' || !is_target(target) || strlen(version) != 8 ||
        memcmp(version, "HTTP/", 5) != 0 || version[6] != '.' || version[7] < '0' ||
        version[7] > '9') {
        return bad("a request begins with a method, a target and HTTP/1.1");
    }
    if (version[5] != '1') {
        return (struct http1_fault){505, "this version of HTTP is not spoken here: use HTTP/1.1"};
    }
    request->method = method;
    request->target = target;
    request->old = version[7] == '0';
    return http_path_has_nul(target) ? bad(HTTP_NUL_IN_PATH) : none;
}

/* RFC 9110, 7.6.1 */
static inline bool has_option(const char *list, const char *option)
{
    size_t len = strlen(option);
    for (const char *at = list; at != NULL; at = strchr(at, ',')) {
        at += strspn(at, ", \t");
        if (strncasecmp(at, option, len) == 0 &&
            strspn(at + len, " \t") == strcspn(at + len, ",")) {
            return true;
        }
    }
    return false;
}

static bool is_blank(char c)
{
    return c == ' ' || c == '\t';
}

/* The bit of a name in `initials`. */
static uint32_t initial_of(const char *name)
{
    return 1U << (name[0] & 31);
}

/* Splits a line that `follow` has passed into its name and value (RFC 9112, 5). Returns the next line,
 * or NULL if this one is malformed. A value may have control characters (RFC 9110, 5.5). */
static char *split_field(char *line, struct http1_field *ret_field)
{
    char *colon = line;
    while (is_of_token((uint8_t)*colon)) {
        colon++;
    }
    if (*colon != ':' || colon == line) {
        return NULL;
    }
    char *value = colon + 1, *end = rawmemchr(value, '\r'), *next = end + 2;
    while (is_blank(*value)) {
        value++;
    }
    while (end > value && is_blank(end[-1])) {
        end--;
    }
    *colon = *end = '\0';
    *ret_field =
        (struct http1_field){line, value, (uint32_t)(colon - line), (uint32_t)(end - value)};
    return next;
}

static bool parse(struct reader *r, const void *bytes, size_t len)
{
    llhttp_errno_t rc = llhttp_execute(&r->parser, bytes, len);
    return rc == HPE_OK || rc == HPE_PAUSED;
}

/* Sets llhttp up for the body that this Content-Length or Transfer-Encoding announces. */
static bool begin_body(struct reader *r, const struct http1_field *framing)
{
    static const llhttp_settings_t settings = {
        .on_headers_complete = on_head, .on_body = on_data, .on_message_complete = on_end};
    static const char *const starts[] = {"PUT / HTTP/1.1\r\nContent-Length: ",
                                         "PUT / HTTP/1.1\r\nTransfer-Encoding: "};
    static _Thread_local llhttp_t after_start[2]; /* copying is quicker than parsing */
    bool chunked = framing->name_len == strlen("Transfer-Encoding");
    llhttp_t *begun = &after_start[chunked];
    if (begun->settings == NULL) {
        llhttp_init(begun, HTTP_REQUEST, &settings);
        llhttp_execute(begun, starts[chunked], strlen(starts[chunked]));
    }
    r->parser = *begun;
    r->parser.data = r;
    bool is_clear = chunked || (framing->value_len != 0 &&
                                strspn(framing->value, "0123456789") == framing->value_len);
    return is_clear && parse(r, framing->value, framing->value_len) && parse(r, "\r\n\r\n", 4) &&
           r->in_body;
}

/* RFC 9112, 3.2, 6.1, 6.3 and 9.3 */
static struct http1_fault finish_fields(struct reader *r)
{
    const struct http1_field *framing = NULL;
    unsigned hosts = 0, framings = 0;
    bool closes = false, persists = !r->request.old;
    for (const struct http1_field *f = r->fields; f < r->fields + r->request.n_fields; f++) {
        struct chassis_view name = chassis_view(f->name, f->name_len);
        r->request.initials |= initial_of(f->name);
        hosts += chassis_view_is_nocase(name, "Host");
        if (chassis_view_is_nocase(name, "Connection")) {
            closes = closes || has_option(f->value, "close");
            persists = persists || has_option(f->value, "keep-alive");
        }
        bool is_coding = chassis_view_is_nocase(name, "Transfer-Encoding");
        if (is_coding && (r->request.old || strcasecmp(f->value, "chunked") != 0)) {
            return bad("the one Transfer-Encoding that is known is chunked, in HTTP/1.1");
        }
        if (is_coding || chassis_view_is_nocase(name, "Content-Length")) {
            framing = f;
            framings++;
        }
    }
    r->request.keeps_alive = persists && !closes;
    if (hosts > 1 || (hosts == 0 && !r->request.old)) {
        return bad("a request has one Host header");
    }
    if (framings > 1) {
        return bad("a request has one Content-Length or one Transfer-Encoding");
    }
    r->request.whole = framing == NULL;
    return framing == NULL || begin_body(r, framing) ? none : bad(BAD_HEADER);
}

static struct http1_fault read_head(struct reader *r, char *head, const struct http1_lines *lines)
{
    char *line = (char *)rawmemchr(head, '\n') + 1, *end = head + lines->bytes;
    line[-2] = '\0';
    struct http1_fault fault = split_request_line(&r->request, head);
    if (fault.status != 0) {
        return fault;
    }
    while (r->request.n_fields + 2 < lines->n) { /* all but the first line and the empty one */
        if ((line = split_field(line, &r->fields[r->request.n_fields++])) == NULL) {
            return bad(BAD_HEADER);
        }
    }
    size_t path_len = (size_t)(strchrnul(r->request.target, '?') - r->request.target);
    *(char *)mempcpy(end, r->request.target, path_len) = '\0';
    http_unescape(end);
    r->request.path = end;
    return finish_fields(r);
}

struct http1_fault http1_request_new(const struct http1_lines *lines, const uint8_t *head,
                                     struct http1_request **ret_request)
{
    size_t path_max = (size_t)((const uint8_t *)rawmemchr(head, '\n') - head);
    struct reader *r =
        chassis_base_alloc(sizeof *r + lines->n * sizeof r->fields[0] + lines->bytes + path_max);
    *r = (struct reader){.request = {.fields = r->fields}};
    struct http1_fault fault =
        read_head(r, memcpy(r->fields + lines->n, head, lines->bytes), lines);
    if (fault.status != 0) {
        free(r);
        return fault;
    }
    *ret_request = &r->request;
    return none;
}

const char *http1_request_header(const struct http1_request *request, const char *name)
{
    if ((request->initials & initial_of(name)) == 0) {
        return NULL;
    }
    for (size_t i = 0; i < request->n_fields; i++) {
        const char *own = request->fields[i].name;
        if ((own[0] | 0x20) == (name[0] | 0x20) && strcasecmp(own, name) == 0) {
            return request->fields[i].value;
        }
    }
    return NULL;
}

/* ---- the body (RFC 9112, 7.1) ---- */

static enum place place_after(const struct reader *r, uint8_t byte)
{
    enum place place = r->place;
    if (place == AFTER_DATA && byte == '\n') {
        return IN_SIZE;
    }
    if (place == IN_SIZE && byte == '\n') {
        return r->parser.content_length != 0 ? IN_DATA : IN_TRAILERS;
    }
    if (place == IN_EXTENSION && byte == '\r') {
        return IN_SIZE;
    }
    if ((place == IN_SIZE && byte == ';') || (place == IN_QUOTES && byte == '"')) {
        return IN_EXTENSION;
    }
    if ((place == IN_EXTENSION && byte == '"') || place == AFTER_BACKSLASH) {
        return IN_QUOTES;
    }
    return place == IN_QUOTES && byte == '\\' ? AFTER_BACKSLASH : place;
}

/* Not by llhttp, which takes a Content-Length here for a header, each release in its own way. */
static bool skip_trailers(struct reader *r, uint8_t byte)
{
    if (r->framing.column == 0) { /* a line has ended, or is empty */
        r->after_colon = false;
        r->request.whole = r->framing.ended;
        return true;
    }
    r->after_colon = r->after_colon || (byte == ':' && r->framing.column > 1);
    return r->after_colon || is_of_token(byte);
}

/* Extensions are ignored. llhttp does not get them, as it refuses "; a" and ";a=b;c". */
static bool parse_framing(struct reader *r, const uint8_t *byte)
{
    if (!follow(&r->framing, *byte) || r->framing.bytes > FRAMING_BYTES_MAX) {
        return false;
    }
    if (r->place == IN_TRAILERS) {
        return skip_trailers(r, *byte);
    }
    r->place = place_after(r, *byte);
    if (r->place >= IN_EXTENSION) {
        return *byte >= ' ' || *byte == '\t';
    }
    return parse(r, byte, 1);
}

struct http1_fault http1_request_read(struct http1_request *request, uint8_t *bytes, size_t *len,
                                      struct chassis_view *ret_data)
{
    struct reader *r = chassis_container_of(request, struct reader, request);
    size_t used = 0;
    r->data_end = bytes;
    while (used < *len && !request->whole) {
        size_t data_len =
            r->place == IN_DATA ? (size_t)MIN(r->parser.content_length, *len - used) : 0;
        if (data_len != 0 ? !parse(r, bytes + used, data_len) : !parse_framing(r, bytes + used)) {
            return bad("a chunk or a trailer is malformed or too long");
        }
        used += MAX(data_len, 1);
    }
    *len = used;
    *ret_data = chassis_view(bytes, (size_t)(r->data_end - bytes));
    return none;
}
