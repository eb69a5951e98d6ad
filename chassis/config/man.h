/* Manual pages in the format of man(7). All text is escaped: none of it can become a request.
 *
 * Threads: any. Ownership: everything is appended to the caller's buffer.
 */
#ifndef CHASSIS_CONFIG_MAN_H
#define CHASSIS_CONFIG_MAN_H

#include <chassis/buf.h>
#include <chassis/config.h>

/* The title, NAME and SYNOPSIS. */
void chassis_man_begin(struct chassis_buf *out, const char *program, int section,
                       const char *version, const char *summary, const char *arguments);
/* A request such as ".SH OPTIONS" or ".PP", then the lines of `text`. */
void chassis_man_text(struct chassis_buf *out, const char *request, const char *text);
/* A bold term of one line, with its text indented below. */
void chassis_man_item(struct chassis_buf *out, const char *term, const char *text);

/* print.c: an item for each key. */
void chassis_config_man(const struct chassis_config_key *const *tables, struct chassis_buf *out);

#endif
