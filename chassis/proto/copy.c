/* chassis_message_copy. Each function replaces the pointers of a shallow copy, and is false if the
 * arena is full. */
#include <string.h>

#include <chassis/message.h>

#include "base/default_arena.h"
#include "proto/member.h"

static void *duplicate(struct chassis_arena *arena, const void *data, size_t len)
{
    void *copy = len != 0 ? chassis_arena_alloc(arena, len) : NULL;
    return copy != NULL ? memcpy(copy, data, len) : NULL;
}

static bool copy_value(ProtobufCType type, void *member, struct chassis_arena *arena)
{
    if (type == PROTOBUF_C_TYPE_BYTES) {
        ProtobufCBinaryData *bytes = member;
        bytes->data = duplicate(arena, bytes->data, bytes->len);
        return bytes->len == 0 || bytes->data != NULL;
    }
    if (type != PROTOBUF_C_TYPE_STRING && type != PROTOBUF_C_TYPE_MESSAGE) {
        return true;
    }
    void **pointer = member;
    if (*pointer == NULL) {
        return true;
    }
    *pointer = type == PROTOBUF_C_TYPE_STRING ? chassis_arena_strdup(arena, *pointer)
                                              : chassis_message_copy(*pointer, arena);
    return *pointer != NULL;
}

static bool copy_field(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field,
                       struct chassis_arena *arena)
{
    void *member = (char *)message + field->offset;
    if (field->label != PROTOBUF_C_LABEL_REPEATED) {
        return !member_is_own(message, field) || copy_value(field->type, member, arena);
    }
    size_t n = member_count(message, field), size = member_size(field);
    char *items = *(void **)member = duplicate(arena, *(void **)member, n * size);
    for (size_t i = 0; i < n; i++) {
        if (items == NULL || !copy_value(field->type, items + i * size, arena)) {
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

void *chassis_message_copy(const void *message, struct chassis_arena *arena)
{
    if (message == NULL || arena_use_default(&arena, NULL) != 0) {
        return NULL;
    }
    const ProtobufCMessageDescriptor *type = ((const ProtobufCMessage *)message)->descriptor;
    ProtobufCMessage *copy = duplicate(arena, message, type->sizeof_message);
    if (copy == NULL) {
        return NULL;
    }
    for (unsigned i = 0; i < type->n_fields; i++) {
        if (!copy_field(copy, &type->fields[i], arena)) {
            return NULL;
        }
    }
    return copy_unknown_fields(copy, arena) ? copy : NULL;
}
