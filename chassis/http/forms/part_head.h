/* The headers that describe a form and its parts (RFC 7578, 4). No I/O.
 *
 * Threads: any; no state.
 */
#ifndef CHASSIS_HTTP_FORMS_PART_HEAD_H
#define CHASSIS_HTTP_FORMS_PART_HEAD_H

#include <stdbool.h>

/* All texts are UTF-8. */
struct form_part_head {
    const char *name;
    const char *filename;     /* NULL = a field */
    const char *content_type; /* may be "" */
};

/* Whether the value of a header is `word`, with or without parameters. */
bool form_header_is(const char *value, const char *word);
/* Finds the boundary in a Content-Type, which it changes. NULL unless there is exactly one. */
const char *form_find_boundary(char *content_type);
/* Reads lines that end with CR LF, in place. Returns NULL, or what is wrong with them. */
const char *form_read_part_head(char *lines, struct form_part_head *ret_head);

#endif
