/* Validates that RE2 (Envoy, gRPC) and PCRE2 (HAProxy) read a regular expression alike. Uses
 * neither library.
 *
 * Allowed: visible ASCII and spaces; . | ^ $ ( ) (?: ) groups; * + ? {n} {n,} {n,m} up to 1,000, also
 * of nested repetitions taken together, without leading zeros, each also lazy; [classes] with ranges,
 * negated ones, [:names:]; \d \w \s \D \W \S \b \B \A \z \t \n \r \f \xHH below 80, and any
 * punctuation escaped; (?i), (?s), (?m), (?U) at the very beginning or for a group.
 * Everything else is refused with its position, even if one engine accepts it. Literals that are
 * easily misread ("{", "]", "[" in a class) must be escaped.
 * Beyond ASCII, RE2 matches characters and PCRE2 bytes, so "." and negated classes can differ.
 * Threads: any. Pure.
 */
#ifndef FUSE_CONTROL_PLANE_PATTERN_H
#define FUSE_CONTROL_PLANE_PATTERN_H

#include <chassis/buf.h>
#include <chassis/error.h>

enum {
    FUSE_PATTERN_SIZE_MAX = 20000,
    FUSE_PATTERN_SIZE_ENVOY = 100, /* re2.max_program_size.error_level, unless it is set */
};
/* `ret_size` estimates the number of RE2 instructions, erring on the high side. */
int fuse_pattern_check(const char *pattern, unsigned *ret_size, struct chassis_error *err);
/* The literal prefix of every match: the characters before the first metacharacter. Empty if the
 * pattern has alternatives. */
struct chassis_view fuse_pattern_beginning(const char *pattern);

#endif
