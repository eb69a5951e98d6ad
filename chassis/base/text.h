/* Decodes text files: UTF-8 or UTF-16, with or without a byte-order mark, with the line ends of
 * Unix, Windows or classic Mac OS.
 *
 * Invariants: chassis_text_decode yields UTF-8 without a byte-order mark or NUL. On failure the
 * input is unchanged, and the error gives cause and line. Replaced bytes are wiped, because a text
 * may be a secret.
 * Threads: any. Ownership: the buffer is the caller's. */
#ifndef CHASSIS_BASE_TEXT_H
#define CHASSIS_BASE_TEXT_H

#include <chassis/buf.h>

/* True if `text` begins with a byte-order mark. Possibly binary data is not decoded without one. */
bool chassis_text_is_marked(struct chassis_view text);
/* `name` is the file name for error messages. Fails with CHASSIS_MALFORMED. */
int chassis_text_decode(const char *name, struct chassis_buf *text, struct chassis_error *err);
/* Make every line end '\n'. */
void chassis_text_unify_lines(struct chassis_buf *text);
/* Read a file of at most `bytes_max`, decoded and with unified lines. -errno, CHASSIS_TOO_LARGE,
 * CHASSIS_MALFORMED. */
int chassis_text_load(const char *path, size_t bytes_max, struct chassis_buf *ret_text,
                      struct chassis_error *err);
/* Appends the token in such a file: its first word, without the quotes, "Authorization:" and "Bearer"
 * that may have been pasted with it. CHASSIS_INVALID_ARGUMENT: it has none. */
int chassis_text_load_token(const char *path, size_t bytes_max, struct chassis_buf *out,
                            struct chassis_error *err);

#endif
