#include "base/hex.h"

#include <string.h>

/* clang-format off */
#define ROW(h) h"0" h"1" h"2" h"3" h"4" h"5" h"6" h"7" h"8" h"9" h"a" h"b" h"c" h"d" h"e" h"f"
/* The two digits of each byte. Every call's trace and span are printed with them. */
static const char pairs[] = ROW("0") ROW("1") ROW("2") ROW("3") ROW("4") ROW("5") ROW("6") ROW("7")
                            ROW("8") ROW("9") ROW("a") ROW("b") ROW("c") ROW("d") ROW("e") ROW("f");
/* clang-format on */

/* A table, because the digits of ids are random, and a branch on them is often mispredicted. */
static inline int digit_of(uint8_t c, enum hex_case accepted)
{
    /* clang-format off */
#define LOWER ['0'] = 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, ['a'] = 11, 12, 13, 14, 15, 16
    static const uint8_t value_plus_one[][UINT8_MAX + 1] = {
        [HEX_ANY_CASE] = {LOWER, ['A'] = 11, 12, 13, 14, 15, 16},
        [HEX_LOWER_CASE] = {LOWER},
    };
    /* clang-format on */
    return value_plus_one[accepted][c] - 1;
}

int hex_value(int c, enum hex_case accepted)
{
    return c >= 0 && c <= UINT8_MAX ? digit_of((uint8_t)c, accepted) : -1;
}

char *hex_encode(const void *bytes, size_t n, char *out)
{
    const uint8_t *from = bytes;
    for (size_t i = 0; i < n; i++, out += 2) {
        memcpy(out, pairs + 2 * (size_t)from[i], 2);
    }
    *out = '\0';
    return out;
}

bool hex_number(const void *text, size_t n_digits, enum hex_case accepted, uint64_t *ret_number)
{
    uint64_t number = 0;
    for (size_t i = 0; i < n_digits; i++) {
        int digit = digit_of(((const uint8_t *)text)[i], accepted);
        if (digit < 0) {
            return false;
        }
        number = number << 4 | (uint64_t)digit;
    }
    *ret_number = number;
    return true;
}

bool hex_decode(const void *text, size_t n, enum hex_case accepted, uint8_t *out)
{
    const uint8_t *digits = text;
    for (size_t i = 0; i < n; i++) {
        int high = digit_of(digits[2 * i], accepted);
        int low = high >= 0 ? digit_of(digits[2 * i + 1], accepted) : -1;
        if (low < 0) {
            return false;
        }
        out[i] = (uint8_t)(high << 4 | low);
    }
    return true;
}
