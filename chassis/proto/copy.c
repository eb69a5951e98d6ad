/* Each function replaces the pointers of a shallow copy, and is false if the arena is full. */
#include "proto/copy.h"

#include <string.h>

#include <chassis/message.h>

#include "base/default_arena.h"
#include "proto/check.h"
#include "proto/member.h"

static void *duplicate(struct chassis_arena *arena, const void *data, size_t len)
{
    void *copy = len != 0 ? chassis_arena_alloc(arena, len) : NULL;
    return copy != NULL ? memcpy(copy, data, len) : NULL;
}

static bool is_dead(const ProtobufCMessageDescriptor *type, const ProtobufCFieldDescriptor *field,
                    struct dead_stack dead, const void *pointer)
{
    if (dead_stack_has(dead, pointer)) {
        message_log_dead_field(type, field);
        return true;
    }
    return false;
}

static bool copy_bytes(ProtobufCBinaryData *bytes, struct chassis_arena *arena)
{
    bytes->data = (uint8_t *)chassis_arena_strndup(arena, bytes->data, bytes->len);
    return bytes->data != NULL;
}

/* A NULL stays, for the check to name it. */
bool message_copy_value(const ProtobufCMessageDescriptor *type,
                        const ProtobufCFieldDescriptor *field, void *value, struct dead_stack dead,
                        struct chassis_arena *arena)
{
    if (field->type == PROTOBUF_C_TYPE_BYTES) {
        ProtobufCBinaryData *bytes = value;
        if (bytes->len == 0 || is_dead(type, field, dead, bytes->data)) {
            bytes->data = NULL;
        }
        return bytes->data == NULL || copy_bytes(bytes, arena);
    }
    const void **pointer = value;
    if ((field->type != PROTOBUF_C_TYPE_STRING && field->type != PROTOBUF_C_TYPE_MESSAGE) ||
        *pointer == NULL || *pointer == message_dead_text) {
        return true;
    }
    bool has_died = is_dead(type, field, dead, *pointer);
    if (field->type == PROTOBUF_C_TYPE_STRING) {
        *pointer = has_died ? message_dead_text : chassis_arena_strdup(arena, *pointer);
    } else if (has_died || ((const ProtobufCMessage *)*pointer)->descriptor == NULL ||
               is_dead(type, field, dead, ((const ProtobufCMessage *)*pointer)->descriptor)) {
        const ProtobufCMessageDescriptor *inner = field->descriptor;
        *pointer = chassis_arena_zalloc(arena, inner->sizeof_message);
    } else {
        *pointer = message_copy(*pointer, dead, arena);
    }
    return *pointer != NULL;
}

static bool copy_field(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field,
                       struct dead_stack dead, struct chassis_arena *arena)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;
    void *member = (char *)message + field->offset;
    if (field->label != PROTOBUF_C_LABEL_REPEATED) {
        return !member_is_own(message, field) ||
               message_copy_value(type, field, member, dead, arena);
    }
    size_t n = member_count(message, field), size = member_size(field);
    void **list = member;
    if (n == 0 || *list == NULL || is_dead(type, field, dead, *list)) {
        if (n == 0 && *list != NULL) {
            message_warn_if_dropped(message, field);
        }
        *list = NULL;
        return true;
    }
    char *items = *list = duplicate(arena, *list, n * size);
    for (size_t i = 0; i < n; i++) {
        if (items == NULL || !message_copy_value(type, field, items + i * size, dead, arena)) {
            return false;
        }
    }
    return true;
}

static bool copy_unknown_fields(ProtobufCMessage *message, struct chassis_arena *arena)
{
    size_t n = message->n_unknown_fields;
    ProtobufCMessageUnknownField *fields = message->unknown_fields =
        duplicate(arena, message->unknown_fields, n * sizeof *fields);
    if (fields == NULL) {
        return n == 0;
    }
    for (size_t i = 0; i < n; i++) {
        fields[i].data = duplicate(arena, fields[i].data, fields[i].len);
        if (fields[i].len != 0 && fields[i].data == NULL) {
            return false;
        }
    }
    return true;
}

void *message_copy(const void *message, struct dead_stack dead, struct chassis_arena *arena)
{
    if (message == NULL || dead_stack_has(dead, message)) {
        return NULL;
    }
    const ProtobufCMessageDescriptor *type = ((const ProtobufCMessage *)message)->descriptor;
    ProtobufCMessage *copy = duplicate(arena, message, type->sizeof_message);
    if (copy == NULL) {
        return NULL;
    }
    for (unsigned i = 0; i < type->n_fields; i++) {
        if (!copy_field(copy, &type->fields[i], dead, arena)) {
            return NULL;
        }
    }
    return copy_unknown_fields(copy, arena) ? copy : NULL;
}

TAKES_DEAD_STACK void *chassis_message_copy(const void *message, struct chassis_arena *arena)
{
    return arena_use_default(&arena, NULL) == 0 ? message_copy(message, DEAD_STACK(), arena) : NULL;
}
