/* Writes the most frequent values of JSON into room that the caller has checked. Each function
 * returns the end of its text, or NULL for a value that it does not write. Bytes after that end may
 * have been overwritten, and no NUL follows.
 *
 * Threads: any.
 */
#ifndef CHASSIS_PROTO_JSON_AHEAD_H
#define CHASSIS_PROTO_JSON_AHEAD_H

#include "base/json_inline.h"

enum { JSON_AHEAD_BYTES = 16 }; /* the room that a value needs, beside a string's text */

static inline uint8_t *json_put_two_digits(uint8_t *to, uint32_t number)
{
    static const char pairs[] = "00010203040506070809101112131415161718192021222324"
                                "25262728293031323334353637383940414243444546474849"
                                "50515253545556575859606162636465666768697071727374"
                                "75767778798081828384858687888990919293949596979899";
    return (uint8_t *)memcpy(to, pairs + 2 * (size_t)number, 2) + 2;
}

static inline uint8_t *json_put_digits(uint8_t *to, uint32_t number)
{
    uint8_t *end = to + 1;
    for (uint64_t limit = 10; number >= limit; limit *= 10) {
        end++;
    }
    uint8_t *at = end;
    for (; number >= 10; number /= 100) {
        at -= 2;
        json_put_two_digits(at, number % 100);
    }
    if (at != to) {
        *to = (uint8_t)('0' + number);
    }
    return end;
}

/* Writes a positive number with at most two places, as text_print_double does. */
static inline uint8_t *json_put_price(uint8_t *to, double value)
{
    uint32_t hundredths = value > 0 && value < 4e7 ? (uint32_t)(value * 100 + 0.5) : 0;
    if (hundredths == 0 || (double)hundredths / 100 != value) {
        return NULL;
    }
    to = json_put_digits(to, hundredths / 100);
    if (hundredths % 100 == 0) {
        return to;
    }
    *to = '.';
    to = json_put_two_digits(to + 1, hundredths % 100);
    return to[-1] == '0' ? to - 1 : to;
}

/* Writes a text that is not empty, is ASCII, needs no escape, and has at most `room` bytes. */
static inline uint8_t *json_put_plain(uint8_t *to, ptrdiff_t room, const char *text)
{
    struct chassis_view view = chassis_view_str(text);
    bool fits = view.len != 0 && (ptrdiff_t)view.len <= room;
    return fits && text_put_plain(view, to) ? to + view.len + 2 : NULL;
}

#endif
