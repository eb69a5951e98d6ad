/* Reads a form from bytes: multipart (RFC 7578; RFC 2046, 5.1.1) or URL-encoded (WHATWG URL, 5.1).
 * It does no I/O, and keeps only the head of one part.
 *
 * Invariants: the parts and the verdict do not depend on how the input is cut. After an error only
 * form_parser_fini may follow.
 * Threads: one at a time.
 */
#ifndef CHASSIS_HTTP_FORMS_PARSER_H
#define CHASSIS_HTTP_FORMS_PARSER_H

#include <chassis/buf.h>

#include "http/forms/part_head.h"

enum { FORM_BOUNDARY_MAX = 200, FORM_HEAD_BYTES_MAX = 8 << 10 };

struct form_parser;

/* An error stops the parser. The head lives until `end` returns. No piece is empty. */
struct form_events {
    int (*begin)(struct form_parser *p, const struct form_part_head *head,
                 struct chassis_error *err);
    int (*piece)(struct form_parser *p, struct chassis_view piece, struct chassis_error *err);
    int (*end)(struct form_parser *p, struct chassis_error *err);
};

/*   URL-encoded:  NAME <--> VALUE
 *
 *   multipart:    PREAMBLE --> BOUNDARY --> HEAD --> CONTENT --> BOUNDARY ... --> EPILOGUE */
enum form_state {
    FORM_NAME,
    FORM_VALUE,
    FORM_PREAMBLE,
    FORM_BOUNDARY, /* the rest of its line */
    FORM_HEAD,
    FORM_CONTENT,
    FORM_EPILOGUE,
};

struct form_parser {
    const struct form_events *events;
    enum form_state state;
    bool in_part;
    struct chassis_buf head; /* of a part; or a field's name */
    struct chassis_buf text; /* the rest of a boundary's line; or bytes that are being decoded */
    char delimiter[sizeof "\r\n--" + FORM_BOUNDARY_MAX];
    size_t delimiter_len;
    size_t matched; /* the input so far ends with so many bytes of the delimiter */
    size_t assumed; /* so many of those are no content, even after a mismatch */
};

/* CHASSIS_UNIMPLEMENTED if the type, which may be NULL, is not that of a form. The parser's other errors
 * are CHASSIS_INVALID_ARGUMENT. */
int form_parser_init(struct form_parser *p, const char *content_type,
                     const struct form_events *events, struct chassis_error *err);
int form_parser_feed(struct form_parser *p, struct chassis_view in, struct chassis_error *err);
/* The input has ended. 0 if the form is complete. */
int form_parser_finish(struct form_parser *p, struct chassis_error *err);
void form_parser_fini(struct form_parser *p);

#endif
