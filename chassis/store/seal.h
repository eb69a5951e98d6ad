/* The checksum at the end of a stored value. It covers the place of the record too:
 *
 *   seal = crc32c u32 over table u8 | key length u8 | key | the value up to the seal
 *
 * Threads: any.
 */
#ifndef CHASSIS_STORE_SEAL_H
#define CHASSIS_STORE_SEAL_H

#include <stdbool.h>

#include <chassis/error.h>

#include "base/bytes.h"
#include "base/hash.h"
#include "base/hex.h"

enum { CHASSIS_SEAL_LEN = 4 };

static inline uint32_t chassis_seal_of(unsigned table, struct chassis_view key,
                                       struct chassis_view content)
{
    uint8_t prefix[2] = {(uint8_t)table, (uint8_t)key.len};
    uint32_t crc = chassis_crc32c(0, prefix, sizeof prefix);
    crc = chassis_crc32c(crc, key.data, key.len);
    return chassis_crc32c(crc, content.data, content.len);
}

static inline void chassis_seal_append(unsigned table, struct chassis_view key,
                                       struct chassis_buf *value)
{
    chassis_buf_append_le32(value, chassis_seal_of(table, key, chassis_buf_view(value)));
}

static inline bool chassis_seal_matches(unsigned table, struct chassis_view key,
                                        struct chassis_view value)
{
    if (value.len < CHASSIS_SEAL_LEN) {
        return false;
    }
    value.len -= CHASSIS_SEAL_LEN;
    return chassis_get_le32(value.data + value.len) == chassis_seal_of(table, key, value);
}

/* Returns CHASSIS_CORRUPT. */
static inline int chassis_seal_error(const char *table, struct chassis_view key,
                                     struct chassis_error *err)
{
    char text[129];
    hex_encode(key.data, key.len < 64 ? key.len : 64, text);
    return chassis_error_set(err, CHASSIS_CORRUPT,
                             "record %s of table '%s' is damaged (wrong checksum)", text, table);
}

#endif
