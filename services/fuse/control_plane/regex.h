/* Regular expressions in the syntax that RE2 and PCRE2 share (pattern.h), so all data planes agree.
 *
 * Invariants: the whole text must match. A pattern that RE2 would refuse or read differently is
 * refused. Matching time is bounded; exceeding the bound counts as no match.
 * Threads: any; a compiled expression is constant. The only user of <pcre2.h>. */
#ifndef FUSE_CONTROL_PLANE_REGEX_H
#define FUSE_CONTROL_PLANE_REGEX_H

#include <stdbool.h>

#include <chassis/buf.h>
#include <chassis/error.h>

struct fuse_regex;

enum { FUSE_REGEX_MAX = 512 };
/* CHASSIS_INVALID_ARGUMENT with what is wrong and where. */
int fuse_regex_new(const char *pattern, struct fuse_regex **ret_regex, struct chassis_error *err);
/* NULL is fine. */
void fuse_regex_free(struct fuse_regex *regex);
bool fuse_regex_matches(const struct fuse_regex *regex, struct chassis_view text);
/* Compiles a valid pattern for this one match, and ignores case. */
bool fuse_regex_matches_any_case(const char *pattern, struct chassis_view text);
/* Estimates the number of RE2 instructions, erring on the high side. */
unsigned fuse_regex_size(const struct fuse_regex *regex);

#endif
