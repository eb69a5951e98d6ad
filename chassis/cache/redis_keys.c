#include "cache/redis_keys.h"

#include <inttypes.h>
#include <string.h>

#include "base/hash.h"
#include "base/view.h"

void cache_name_keys(const char *cache, struct chassis_view key, struct chassis_arena *arena,
                     struct chassis_view ret_keys[2])
{
    static const char lease[] = "draft-lease:";
    struct chassis_buf both = {0};
    chassis_buf_printf(&both, "%s%s:", lease, cache);
    chassis_buf_append_view(&both, key);
    ret_keys[1] = chassis_arena_take(arena, &both);
    ret_keys[0] = chassis_view(ret_keys[1].data + strlen(lease), ret_keys[1].len - strlen(lease));
}

struct chassis_view cache_name_mark(struct chassis_view lease_key, struct chassis_arena *arena)
{
    struct chassis_buf key = {0};
    chassis_buf_append_view(&key, lease_key);
    chassis_buf_append(&key, "\0type", 5);
    return chassis_arena_take(arena, &key);
}

struct chassis_view cache_make_mark(uint32_t type, struct chassis_view value,
                                    struct chassis_arena *arena)
{
    return chassis_view_str(chassis_arena_printf(arena, "%08" PRIx32 "%08" PRIx32,
                                                 chassis_crc32c(0, value.data, value.len), type));
}

enum cache_found cache_take_value(const struct chassis_cache_reply *reply, uint32_t type,
                                  struct chassis_arena *arena, struct chassis_buf *ret_value)
{
    bool has_mark = reply->type != CHASSIS_CACHE_STRING;
    if (has_mark && reply->n_items != 2) {
        return CACHE_MISS;
    }
    struct chassis_view value = has_mark ? reply->items[0].string : reply->string;
    if (has_mark && type != 0) {
        struct chassis_view found = reply->items[1].string,
                            own = cache_make_mark(type, value, arena);
        if (found.len == own.len && memcmp(found.data, own.data, own.len / 2) == 0 &&
            !chassis_view_eq(found, own)) {
            return CACHE_MISFIT;
        }
    }
    chassis_buf_append_view(ret_value, value);
    return CACHE_HIT;
}
