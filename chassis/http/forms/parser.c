#include "http/forms/parser.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/hex.h"
#include "base/utf8.h"

#define TO(state) (1U << (state))

static void move_state(struct form_parser *p, enum form_state to)
{
    static const unsigned allowed[] = {
        [FORM_NAME] = TO(FORM_VALUE),
        [FORM_VALUE] = TO(FORM_NAME),
        [FORM_PREAMBLE] = TO(FORM_BOUNDARY),
        [FORM_BOUNDARY] = TO(FORM_HEAD) | TO(FORM_EPILOGUE),
        [FORM_HEAD] = TO(FORM_CONTENT),
        [FORM_CONTENT] = TO(FORM_BOUNDARY),
        [FORM_EPILOGUE] = 0,
    };
    CHASSIS_ASSERT((allowed[p->state] & TO(to)) != 0);
    p->state = to;
}

static int refuse_form(const char *why, struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "the form is malformed: %s", why);
}

static struct chassis_view take_bytes(struct chassis_view *in, size_t len)
{
    struct chassis_view taken = chassis_view(in->data, len);
    *in = chassis_view(in->data + len, in->len - len);
    return taken;
}

static int begin_part(struct form_parser *p, const struct form_part_head *head,
                      struct chassis_error *err)
{
    p->in_part = true;
    return p->events->begin(p, head, err);
}

static int emit_piece(struct form_parser *p, struct chassis_view piece, struct chassis_error *err)
{
    return p->in_part && piece.len != 0 ? p->events->piece(p, piece, err) : 0;
}

static int end_part(struct form_parser *p, struct chassis_error *err)
{
    int rc = p->in_part ? p->events->end(p, err) : 0;
    p->in_part = false;
    chassis_buf_clear(&p->head);
    return rc;
}

/* ---- URL-encoded ---- */

/* Decodes `text`, and adds it to the name or value. Unless `is_last`, an escape that may be cut stays
 * there. A malformed one stands for itself. */
static int decode_text(struct form_parser *p, bool is_last, struct chassis_error *err)
{
    uint8_t *text = p->text.data;
    size_t at = 0, len = 0;
    while (at < p->text.len && (is_last || text[at] != '%' || p->text.len - at >= 3)) {
        uint8_t byte = text[at++], decoded;
        if (byte == '%' && hex_decode(text + at, 1, HEX_ANY_CASE, &decoded)) {
            byte = decoded;
            at += 2;
        } else if (byte == '+') {
            byte = ' ';
        }
        text[len++] = byte;
    }
    if (p->state == FORM_VALUE) {
        CHASSIS_TRY(emit_piece(p, chassis_view(text, len), err));
    } else if (p->head.len + len > FORM_HEAD_BYTES_MAX) {
        return refuse_form("the name of a field is longer than 8 KiB", err);
    } else {
        chassis_buf_append(&p->head, text, len);
    }
    chassis_buf_consume(&p->text, at);
    return 0;
}

static int begin_field(struct form_parser *p, struct chassis_error *err)
{
    if (!chassis_utf8_valid(chassis_buf_view(&p->head))) {
        return refuse_form("the name of a field is not UTF-8", err);
    }
    const char *name = p->head.len != 0 ? (const char *)p->head.data : "";
    move_state(p, FORM_VALUE);
    return begin_part(p, &(struct form_part_head){.name = name, .content_type = ""}, err);
}

/* Reads up to the end of a name or value. */
static int read_encoded(struct form_parser *p, struct chassis_view *in, struct chassis_error *err)
{
    size_t len = 0;
    while (len < in->len && in->data[len] != '&' &&
           (in->data[len] != '=' || p->state == FORM_VALUE)) {
        len++;
    }
    chassis_buf_append_view(&p->text, take_bytes(in, len));
    CHASSIS_TRY(decode_text(p, in->len != 0, err));
    if (in->len == 0) {
        return 0;
    }
    bool ends_field = take_bytes(in, 1).data[0] == '&';
    if (p->state == FORM_NAME && (!ends_field || p->head.len != 0)) {
        CHASSIS_TRY(begin_field(p, err));
    }
    if (p->state == FORM_VALUE && ends_field) {
        move_state(p, FORM_NAME);
        return end_part(p, err);
    }
    return 0;
}

/* ---- multipart ---- */

/* A boundary needs no CR LF of its own at the body's start, or after the head of a part without
 * content. */
static void expect_delimiter(struct form_parser *p)
{
    p->matched = p->assumed = strlen("\r\n");
}

/* Goes on with a possible delimiter. It has a CR only as its first byte, so after a mismatch no other
 * one can have begun within the matched bytes. */
static int match_delimiter(struct form_parser *p, struct chassis_view *in,
                           struct chassis_error *err)
{
    size_t matched = p->matched, len = MIN(in->len, p->delimiter_len - matched);
    p->matched = 0;
    if (memcmp(in->data, p->delimiter + matched, len) != 0) {
        return emit_piece(p, chassis_view(p->delimiter + p->assumed, matched - p->assumed), err);
    }
    take_bytes(in, len);
    if (matched + len == p->delimiter_len) {
        move_state(p, FORM_BOUNDARY);
    } else {
        p->matched = matched + len;
    }
    return 0;
}

/* Reads up to a delimiter, or to what may be the beginning of one. */
static int read_content(struct form_parser *p, struct chassis_view *in, struct chassis_error *err)
{
    const uint8_t *cr = memmem(in->data, in->len, p->delimiter, p->delimiter_len);
    if (cr == NULL) {
        size_t tail = MIN(in->len, p->delimiter_len - 1);
        cr = memrchr(in->data + in->len - tail, '\r', tail);
    }
    struct chassis_view content = take_bytes(in, cr != NULL ? (size_t)(cr - in->data) : in->len);
    if (cr != NULL) {
        p->matched = take_bytes(in, 1).len;
        p->assumed = 0;
    }
    return emit_piece(p, content, err);
}

/* Appends up to and including the next LF. */
static int append_line(struct chassis_buf *to, struct chassis_view *in, struct chassis_error *err)
{
    const uint8_t *lf = memchr(in->data, '\n', in->len);
    struct chassis_view line = take_bytes(in, lf != NULL ? (size_t)(lf - in->data) + 1 : in->len);
    if (to->len + line.len > FORM_HEAD_BYTES_MAX || memchr(line.data, '\0', line.len) != NULL) {
        return refuse_form("the headers of a part are longer than 8 KiB, or are no text", err);
    }
    chassis_buf_append_view(to, line);
    return 0;
}

static bool has_last_boundary(const struct form_parser *p)
{
    const char *line = (const char *)p->text.data;
    return p->text.len >= 2 && strncmp(line, "--", 2) == 0 &&
           2 + strspn(line + 2, " \t\r\n") == p->text.len;
}

/* A part ends only here, so that content with a boundary in it is not taken for a shorter file. */
static int read_boundary(struct form_parser *p, struct chassis_view *in, struct chassis_error *err)
{
    CHASSIS_TRY(append_line(&p->text, in, err));
    const char *line = (const char *)p->text.data;
    if (line[p->text.len - 1] != '\n') {
        return 0;
    }
    bool is_last = has_last_boundary(p);
    if (!is_last && strcmp(line + strspn(line, " \t"), "\r\n") != 0) {
        return refuse_form("a boundary is followed by neither CR LF nor '--'", err);
    }
    chassis_buf_clear(&p->text);
    move_state(p, is_last ? FORM_EPILOGUE : FORM_HEAD);
    return end_part(p, err);
}

static int read_head(struct form_parser *p, struct chassis_view *in, struct chassis_error *err)
{
    CHASSIS_TRY(append_line(&p->head, in, err));
    char *lines = (char *)p->head.data;
    if (strcmp(lines, "\r\n") != 0 &&
        (p->head.len < 4 || strcmp(lines + p->head.len - 4, "\r\n\r\n") != 0)) {
        return 0;
    }
    struct form_part_head head;
    const char *fault = form_read_part_head(lines, &head);
    if (fault != NULL) {
        return refuse_form(fault, err);
    }
    move_state(p, FORM_CONTENT);
    expect_delimiter(p);
    return begin_part(p, &head, err);
}

/* ---- both ---- */

int form_parser_init(struct form_parser *p, const char *content_type,
                     const struct form_events *events, struct chassis_error *err)
{
    *p = (struct form_parser){.events = events, .state = FORM_NAME};
    if (content_type != NULL && form_header_is(content_type, "application/x-www-form-urlencoded")) {
        return 0;
    }
    if (content_type == NULL || !form_header_is(content_type, "multipart/form-data")) {
        return chassis_error_set(err, CHASSIS_UNIMPLEMENTED,
                                 "the body is no form: send multipart/form-data or "
                                 "application/x-www-form-urlencoded");
    }
    char *copy = chassis_base_strdup(content_type);
    const char *boundary = form_find_boundary(copy);
    bool valid = boundary != NULL && boundary[0] != '\0' && strlen(boundary) <= FORM_BOUNDARY_MAX &&
                 strpbrk(boundary, "\r\n") == NULL;
    if (valid) {
        snprintf(p->delimiter, sizeof p->delimiter, "\r\n--%s", boundary);
        p->delimiter_len = strlen(p->delimiter);
        p->state = FORM_PREAMBLE;
        expect_delimiter(p);
    }
    free(copy);
    return valid ? 0
                 : refuse_form("its Content-Type has no valid boundary: let the client's library "
                               "set that header",
                               err);
}

static int read_some(struct form_parser *p, struct chassis_view *in, struct chassis_error *err)
{
    switch (p->state) {
    case FORM_NAME:
    case FORM_VALUE:
        return read_encoded(p, in, err);
    case FORM_PREAMBLE:
    case FORM_CONTENT:
        return p->matched != 0 ? match_delimiter(p, in, err) : read_content(p, in, err);
    case FORM_BOUNDARY:
        return read_boundary(p, in, err);
    case FORM_HEAD:
        return read_head(p, in, err);
    case FORM_EPILOGUE:
        break;
    }
    in->len = 0;
    return 0;
}

int form_parser_feed(struct form_parser *p, struct chassis_view in, struct chassis_error *err)
{
    while (in.len != 0) {
        CHASSIS_TRY(read_some(p, &in, err));
    }
    return 0;
}

int form_parser_finish(struct form_parser *p, struct chassis_error *err)
{
    if (p->state == FORM_NAME || p->state == FORM_VALUE) {
        return form_parser_feed(p, chassis_view_str("&"), err);
    }
    if (p->state == FORM_PREAMBLE) {
        return refuse_form("the boundary of its Content-Type is not in the body", err);
    }
    if (p->state == FORM_EPILOGUE || (p->state == FORM_BOUNDARY && has_last_boundary(p))) {
        return end_part(p, err);
    }
    return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                             "the form is cut off: the body ends before the last boundary");
}

void form_parser_fini(struct form_parser *p)
{
    chassis_buf_fini(&p->head);
    chassis_buf_fini(&p->text);
}
