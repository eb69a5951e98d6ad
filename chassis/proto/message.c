#include "proto/message.h"

#include "base/assert.h"
#include "base/default_arena.h"
#include "proto/check.h"
#include "proto/wire.h"

/* protobuf-c's allocator over an arena. Memory is released only with the arena. */
struct arena_allocator {
    ProtobufCAllocator base;
    struct chassis_arena *arena;
    bool refused; /* the arena reached its limit */
};

static void *arena_alloc(void *data, size_t size)
{
    struct arena_allocator *a = (struct arena_allocator *)data;
    void *memory = chassis_arena_alloc(a->arena, size);
    a->refused |= memory == NULL;
    return memory;
}

static void arena_free(void *data, void *memory)
{
}

int chassis_message_decode(const ProtobufCMessageDescriptor *type, struct chassis_view encoded,
                           const struct chassis_decode_limits *limits, struct chassis_arena *arena,
                           ProtobufCMessage **ret_message, struct chassis_error *err)
{
    struct chassis_buf room = {0};
    int rc = chassis_message_scan(type, encoded, limits, &room, &encoded, err);
    if (rc != 0) {
        return rc;
    }
    struct arena_allocator a = {.arena = arena};
    a.base = (ProtobufCAllocator){arena_alloc, arena_free, &a};
    static const uint8_t nothing[1];
    ProtobufCMessage *message = protobuf_c_message_unpack(
        type, &a.base, encoded.len, encoded.len != 0 ? encoded.data : nothing);
    chassis_buf_fini(&room);
    if (message != NULL) {
        *ret_message = message;
        return 0;
    }
    if (a.refused) {
        return chassis_error_set(err, CHASSIS_TOO_LARGE,
                                 "decoding %s takes more than the %zu bytes of memory a call has",
                                 type->name, arena->limit);
    }
    return chassis_error_set(err, CHASSIS_MALFORMED, "not a valid %s", type->name);
}

size_t chassis_message_size(const ProtobufCMessage *message)
{
    return protobuf_c_message_get_packed_size(message);
}

void chassis_message_encode(const ProtobufCMessage *message, struct chassis_buf *out)
{
    size_t len = protobuf_c_message_get_packed_size(message);
    chassis_buf_reserve(out, len + 1);
    size_t written = protobuf_c_message_pack(message, out->data + out->len);
    CHASSIS_ASSERT(written == len);
    out->len += len;
    out->data[out->len] = 0;
}

/* It has no status. So a message with a dead pointer becomes a byte that no decoder takes. */
TAKES_DEAD_STACK void chassis_encode(const void *message, struct chassis_buf *out)
{
    struct chassis_error why;
    if (message == NULL) {
        return;
    }
    if (message_check_not_dead(message, DEAD_STACK(), &why) == 0) {
        chassis_message_encode(message, out);
        return;
    }
    chassis_buf_append_str(out, message_dead_text);
    if (message_fail_current_call != NULL) {
        message_fail_current_call(&why);
    }
}

int chassis_decode(const void *descriptor, struct chassis_view encoded, struct chassis_arena *arena,
                   void **ret_message, struct chassis_error *err)
{
    CHASSIS_TRY(arena_use_default(&arena, err));
    ProtobufCMessage *message;
    int rc = chassis_message_decode(descriptor, encoded, NULL, arena, &message, err);
    if (rc == 0) {
        *ret_message = message;
    }
    return rc;
}
