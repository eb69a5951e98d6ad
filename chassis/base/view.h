/* Views as text, beyond <chassis/buf.h>.
 *
 * Threads: any.
 */
#ifndef CHASSIS_BASE_VIEW_H
#define CHASSIS_BASE_VIEW_H

#include <strings.h>

#include <chassis/arena.h>

static inline bool chassis_view_is(struct chassis_view view, const char *text)
{
    return chassis_view_eq(view, chassis_view_str(text));
}

/* Ignores the case of ASCII letters. */
static inline bool chassis_view_is_nocase(struct chassis_view view, const char *text)
{
    return view.len == strlen(text) &&
           (view.len == 0 || strncasecmp((const char *)view.data, text, view.len) == 0);
}

/* A copy as a C string. NULL if the arena is full. */
static inline char *chassis_arena_text(struct chassis_arena *arena, struct chassis_view view)
{
    return chassis_arena_strndup(arena, view.data, view.len);
}

/* Moves the content of `buf` into the arena and frees `buf`. A NUL follows the content. */
static inline struct chassis_view chassis_arena_take(struct chassis_arena *arena,
                                                     struct chassis_buf *buf)
{
    struct chassis_view copy = chassis_arena_copy(arena, chassis_buf_view(buf));
    chassis_buf_fini(buf);
    return copy;
}

/* One or more decimal digits and nothing else. False if the number is above `max`. */
static inline bool chassis_view_decimal(struct chassis_view view, uint64_t max,
                                        uint64_t *ret_number)
{
    if (view.len == 0) {
        return false;
    }
    uint64_t number = 0;
    for (size_t i = 0; i < view.len; i++) {
        unsigned digit = (unsigned)view.data[i] - '0';
        if (digit > 9 || digit > max || number > (max - digit) / 10) {
            return false;
        }
        number = number * 10 + digit;
    }
    *ret_number = number;
    return true;
}

#endif
