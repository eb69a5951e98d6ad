/* Messages as the values of a cache: what the generated …_cached needs. */
#include <chassis/cache.h>
#include <chassis/message.h>

#include "base/default_arena.h"
#include "proto/check.h"
#include "proto/literal.h"
#include "proto/new.h"

struct loader {
    chassis_cache_invoke_ invoke;
    void (*load)(void);
    const char *key;
    const ProtobufCMessageDescriptor *type;
    struct chassis_arena *arena;
};

/* Not inlined, so that the stack below its caller is that of functions that have returned. */
static __attribute__((noinline)) int encode_loaded(const void *message, struct chassis_buf *out,
                                                   struct chassis_error *err)
{
    struct chassis_error why;
    if (literal_check_alive(message, __builtin_dwarf_cfa(), &why) != 0 ||
        chassis_message_check(message, &why) != 0) {
        return chassis_error_set(err, CHASSIS_INTERNAL, "the message of a cache's loader: %s",
                                 why.text);
    }
    chassis_encode(message, out);
    return 0;
}

static int load_message(void *data, struct chassis_buf *ret_value, struct chassis_error *err)
{
    const struct loader *l = data;
    void *message = chassis_message_new(l->arena, l->type);
    CHASSIS_TRY(l->invoke(l->load, l->key, message, err));
    return encode_loaded(message, ret_value, err);
}

/* `ret_unreadable` tells a value that is no such message from a failure of the get. */
static int get_message(struct chassis_cache *cache, struct loader *l, uint64_t ttl_ms,
                       void *message, bool *ret_unreadable, struct chassis_error *err)
{
    struct chassis_buf value = {0};
    void *read = NULL;
    int rc = chassis_cache_get(cache, chassis_view_str(l->key), ttl_ms,
                               l->load != NULL ? load_message : NULL, l, &value, err);
    *ret_unreadable =
        rc == 0 && chassis_decode(l->type, chassis_buf_view(&value), l->arena, &read, NULL) != 0;
    chassis_buf_fini(&value);
    if (*ret_unreadable) {
        return chassis_error_set(err, CHASSIS_INTERNAL, "the cached value is no %s", l->type->name);
    }
    if (rc == 0) {
        memcpy(message, read, l->type->sizeof_message);
    }
    return rc;
}

/* Another version of the service may have left a value of another type in Redis. It is replaced. */
int chassis_cache_get_message_(struct chassis_cache *cache, const char *key, uint64_t ttl_ms,
                               chassis_cache_invoke_ invoke, void (*load)(void),
                               const void *descriptor, void *message, struct chassis_error *err)
{
    struct loader loader = {invoke, load, key, descriptor, NULL};
    bool unreadable;
    CHASSIS_TRY(arena_use_default(&loader.arena, err));
    int rc = get_message(cache, &loader, ttl_ms, message, &unreadable, err);
    if (!unreadable || load == NULL) {
        return rc;
    }
    (void)chassis_cache_delete(cache, chassis_view_str(key),
                               NULL); /* a failing Redis is not read */
    return get_message(cache, &loader, ttl_ms, message, &unreadable, err);
}
