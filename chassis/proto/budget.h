/* How much memory a decoded message may take. Threads: any. */
#ifndef CHASSIS_PROTO_BUDGET_H
#define CHASSIS_PROTO_BUDGET_H

#include <stddef.h>
#include <stdint.h>

/* Returns 16 times the encoded size, and at least 64 MiB. */
static inline size_t budget_for_decoding(size_t encoded_bytes)
{
    enum { FACTOR = 16, BYTES_MIN = 64 << 20 };
    if (encoded_bytes > SIZE_MAX / 2 / FACTOR) {
        return SIZE_MAX / 2;
    }
    return encoded_bytes > BYTES_MIN / FACTOR ? encoded_bytes * FACTOR : BYTES_MIN;
}

#endif
