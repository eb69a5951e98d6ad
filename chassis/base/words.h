/* Splits a command line into words like a shell, without expansions.
 *
 * Threads: any.
 */
#ifndef CHASSIS_BASE_WORDS_H
#define CHASSIS_BASE_WORDS_H

#include <stdbool.h>

/* Skips white space and line continuations. */
const char *words_skip_space(const char *p);
/* Copies the word at `text` to `out` with a NUL, and moves both on. All words of a line fit into its
 * length plus one. Both kinds of quotes protect white space. A backslash escapes the next character;
 * inside "" only " \ $ ` and a line end. False if a quote is not closed. */
bool words_read_next(const char **text, char **out);
/* Whether the first of the words, which may be NULL, is that program of Draft: with or without a folder,
 * and also as "draft-PROGRAM". */
bool words_run_program(const char *const *words, const char *program);

#endif
