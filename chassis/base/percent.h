/* Percent-encoding for URLs (RFC 3986). Threads: any. */
#ifndef CHASSIS_BASE_PERCENT_H
#define CHASSIS_BASE_PERCENT_H

#include <ctype.h>

#include <chassis/buf.h>

#define PERCENT_UNRESERVED "-._~"

/* Appends `text`. ASCII letters, digits and the characters of `kept` stay as they are. */
static inline void percent_encode(struct chassis_view text, const char *kept,
                                  struct chassis_buf *out)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        if (c != 0 && c < 128 && (isalnum(c) || strchr(kept, c) != NULL)) {
            chassis_buf_append_byte(out, c);
        } else {
            chassis_buf_printf(out, "%%%02X", c);
        }
    }
}

#endif
