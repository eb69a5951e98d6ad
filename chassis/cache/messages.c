/* Messages as the values of a cache: what the generated …_cached needs. */
#include <chassis/cache.h>
#include <chassis/message.h>

#include "base/default_arena.h"
#include "base/hash.h"
#include "base/scope.h"
#include "cache/cache.h"
#include "log/mistake.h"
#include "proto/check.h"
#include "proto/new.h"

struct loader {
    chassis_cache_invoke_ invoke;
    void (*load)(void);
    const char *key;
    const ProtobufCMessageDescriptor *type;
    struct chassis_arena *arena;
    bool bypasses; /* the cache */
};

/* The stack below its caller is that of the loader, which has returned. */
static TAKES_DEAD_STACK int encode_loaded(const void *message, struct chassis_buf *out,
                                          struct chassis_error *err)
{
    struct chassis_error why;
    if (message_check_outgoing(message, DEAD_STACK(), &why) != 0) {
        return chassis_error_set(err, CHASSIS_INTERNAL, "the message of a cache's loader: %s",
                                 why.text);
    }
    chassis_encode(message, out);
    return 0;
}

static int load_message(void *data, struct chassis_buf *ret_value, struct chassis_error *err)
{
    const struct loader *l = data;
    struct scope scope;
    scope_begin(&scope, true); /* also within a stream */
    void *message = chassis_message_new(l->arena, l->type);
    int rc = l->invoke(l->load, l->key, message, err);
    if (rc == 0) {
        rc = encode_loaded(message, ret_value, err);
    }
    scope_end(&scope);
    return rc;
}

/* CACHE_OTHER_TYPE if the value is no such message. */
static int get_message(struct chassis_cache *cache, struct loader *l, uint64_t ttl_ms,
                       void *message, struct chassis_error *err)
{
    struct chassis_buf value = {0};
    void *read = NULL;
    uint32_t type = chassis_crc32c(0, l->type->name, strlen(l->type->name)) | 1;
    int rc = l->bypasses ? load_message(l, &value, err)
                         : cache_get_typed(cache, chassis_view_str(l->key), type, ttl_ms,
                                           l->load != NULL ? load_message : NULL, l, &value, err);
    if (rc == CACHE_OTHER_TYPE && !l->bypasses) {
        log_mistake("a key of a cache has a value of another type, which counts as missing: give "
                    "each type keys of its own",
                    "type", l->type->name);
        rc = l->load != NULL ? rc
                             : chassis_error_set(err, CHASSIS_NOT_FOUND,
                                                 "the cached value is no %s", l->type->name);
    } else if (rc == 0 &&
               chassis_decode(l->type, chassis_buf_view(&value), l->arena, &read, NULL) != 0) {
        rc = CACHE_OTHER_TYPE;
    } else if (rc == 0) {
        memcpy(message, read, l->type->sizeof_message);
    }
    chassis_buf_fini(&value);
    return rc;
}

/* A value of another type is replaced. If yet another call is quicker at that, this one does without the cache. */
TAKES_DEAD_STACK int chassis_cache_get_message_(struct chassis_cache *cache, const char *key,
                                                uint64_t ttl_ms, chassis_cache_invoke_ invoke,
                                                void (*load)(void), const void *descriptor,
                                                void *message, struct chassis_error *err)
{
    CHASSIS_TRY(message_check_pointer(key, DEAD_STACK(), "a cache's key", err));
    struct loader loader = {invoke, load, key, descriptor, NULL, false};
    CHASSIS_TRY(arena_use_default(&loader.arena, err));
    int rc = get_message(cache, &loader, ttl_ms, message, err);
    if (rc == CACHE_OTHER_TYPE && load != NULL) {
        (void)chassis_cache_delete(cache, chassis_view_str(key),
                                   NULL); /* a failing Redis is not read */
        rc = get_message(cache, &loader, ttl_ms, message, err);
    }
    if (rc == CACHE_OTHER_TYPE && load != NULL) {
        loader.bypasses = true;
        rc = get_message(cache, &loader, ttl_ms, message, err);
    }
    return rc <= 0 ? rc
                   : chassis_error_set(err, CHASSIS_INTERNAL, "the cached value is no %s",
                                       loader.type->name);
}
