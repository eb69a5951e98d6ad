/* Base64 (RFC 4648).
 *
 * Threads: any.
 */
#ifndef CHASSIS_BASE_BASE64_H
#define CHASSIS_BASE_BASE64_H

#include <chassis/buf.h>

enum base64_form {
    BASE64_PADDED,   /* standard alphabet: JSON */
    BASE64_UNPADDED, /* standard alphabet: Connect, binary metadata */
    BASE64_URL,      /* URL-safe alphabet, no padding: tokens */
};

enum base64_rule {
    BASE64_LENIENT,    /* both alphabets; padding is complete or absent */
    BASE64_STRICT_URL, /* only what BASE64_URL writes: one text for each value */
};

/* Appends to `out`. */
void base64_encode(struct chassis_view data, enum base64_form form, struct chassis_buf *out);
/* Appends to `out`. After a failure its content is as before. */
bool base64_decode(struct chassis_view text, enum base64_rule rule, struct chassis_buf *out);
/* The same into memory with room for 3/4 of text.len bytes. */
bool base64_decode_to(struct chassis_view text, enum base64_rule rule, uint8_t *out,
                      size_t *ret_len);

#endif
