/* What a value takes in Redis: its own key, that of its lease, and that of the mark of its type.
 *
 * Threads: any.
 */
#ifndef CHASSIS_CACHE_REDIS_KEYS_H
#define CHASSIS_CACHE_REDIS_KEYS_H

#include "cache/redis.h"

/* The keys of the value and of its lease. The first is the end of the second. */
void cache_name_keys(const char *cache, struct chassis_view key, struct chassis_arena *arena,
                     struct chassis_view ret_keys[2]);
struct chassis_view cache_name_mark(struct chassis_view lease_key, struct chassis_arena *arena);
/* The mark is the checksum and the type, each in 8 hexadecimal digits. */
struct chassis_view cache_make_mark(uint32_t type, struct chassis_view value,
                                    struct chassis_arena *arena);
/* `reply` is a value, or a list of a value and its mark. Appends the value of a hit. */
enum cache_found cache_take_value(const struct chassis_cache_reply *reply, uint32_t type,
                                  struct chassis_arena *arena, struct chassis_buf *ret_value);

#endif
