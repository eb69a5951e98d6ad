/* Hexadecimal digits. They are written in lower case.
 *
 * Threads: any. Nothing allocates.
 */
#ifndef CHASSIS_BASE_HEX_H
#define CHASSIS_BASE_HEX_H

#include <chassis/buf.h>

enum hex_case {
    HEX_ANY_CASE,
    HEX_LOWER_CASE, /* where a value must have only one text */
};

/* 0 to 15, or -1 if `c` is no digit. */
int hex_value(int c, enum hex_case accepted);
/* Writes 2 * n digits and a NUL. Returns the address of the NUL. */
char *hex_encode(const void *bytes, size_t n, char *out);

/* Both readers stop at the first byte that is no digit, so `text` may be a shorter C string. They do
 * not look at what follows the digits. */

/* Reads 2 * n digits as n bytes. After a failure `out` may be partly written. */
bool hex_decode(const void *text, size_t n, enum hex_case accepted, uint8_t *out);
/* Reads `n_digits` digits, at most 16, as a number. */
bool hex_number(const void *text, size_t n_digits, enum hex_case accepted, uint64_t *ret_number);

#endif
