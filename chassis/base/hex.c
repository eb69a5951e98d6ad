#include "base/hex.h"

int hex_value(int c, enum hex_case accepted)
{
    return c >= '0' && c <= '9'                               ? c - '0'
           : c >= 'a' && c <= 'f'                             ? c - 'a' + 10
           : c >= 'A' && c <= 'F' && accepted == HEX_ANY_CASE ? c - 'A' + 10
                                                              : -1;
}

char *hex_encode(const void *bytes, size_t n, char *out)
{
    static const char digits[] = "0123456789abcdef";
    const uint8_t *from = bytes;
    for (size_t i = 0; i < n; i++) {
        *out++ = digits[from[i] >> 4];
        *out++ = digits[from[i] & 15];
    }
    *out = '\0';
    return out;
}

bool hex_number(const void *text, size_t n_digits, enum hex_case accepted, uint64_t *ret_number)
{
    uint64_t number = 0;
    for (size_t i = 0; i < n_digits; i++) {
        int digit = hex_value(((const uint8_t *)text)[i], accepted);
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
    for (size_t i = 0; i < n; i++) {
        uint64_t byte;
        if (!hex_number((const uint8_t *)text + 2 * i, 2, accepted, &byte)) {
            return false;
        }
        out[i] = (uint8_t)byte;
    }
    return true;
}
