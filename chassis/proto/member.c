#include "proto/member.h"

#include "proto/value.h"

size_t member_count(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    return *(const size_t *)at_offset(message, field->quantifier_offset);
}

size_t member_size(const ProtobufCFieldDescriptor *field)
{
    static const uint8_t sizes[] = {
        [PROTOBUF_C_TYPE_INT32] = 4,
        [PROTOBUF_C_TYPE_SINT32] = 4,
        [PROTOBUF_C_TYPE_SFIXED32] = 4,
        [PROTOBUF_C_TYPE_UINT32] = 4,
        [PROTOBUF_C_TYPE_FIXED32] = 4,
        [PROTOBUF_C_TYPE_FLOAT] = 4,
        [PROTOBUF_C_TYPE_ENUM] = 4,
        [PROTOBUF_C_TYPE_INT64] = 8,
        [PROTOBUF_C_TYPE_SINT64] = 8,
        [PROTOBUF_C_TYPE_SFIXED64] = 8,
        [PROTOBUF_C_TYPE_UINT64] = 8,
        [PROTOBUF_C_TYPE_FIXED64] = 8,
        [PROTOBUF_C_TYPE_DOUBLE] = 8,
        [PROTOBUF_C_TYPE_BOOL] = sizeof(protobuf_c_boolean),
        [PROTOBUF_C_TYPE_STRING] = sizeof(char *),
        [PROTOBUF_C_TYPE_BYTES] = sizeof(ProtobufCBinaryData),
        [PROTOBUF_C_TYPE_MESSAGE] = sizeof(void *),
    };
    return sizes[field->type];
}

const void *member_item(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field,
                        size_t i)
{
    const void *items = *(const void *const *)at_offset(message, field->offset);
    return at_offset(items, i * member_size(field));
}

bool member_is_zero(const ProtobufCFieldDescriptor *field, const void *member)
{
    return field->type != PROTOBUF_C_TYPE_MESSAGE && value_at(field, member).is.bits == 0;
}

bool member_is_set(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    const void *member = at_offset(message, field->offset);
    const void *quantifier = at_offset(message, field->quantifier_offset);
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        return member_count(message, field) != 0;
    }
    bool in_oneof = (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;
    if (in_oneof && *(const uint32_t *)quantifier != field->id) {
        return false;
    }
    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        return *(const void *const *)member != NULL;
    }
    if (in_oneof || field->label == PROTOBUF_C_LABEL_REQUIRED) {
        return true;
    }
    if (field->label == PROTOBUF_C_LABEL_NONE) {
        return !member_is_zero(field, member);
    }
    if (field->type == PROTOBUF_C_TYPE_STRING) { /* optional in proto2 */
        const void *text = *(const void *const *)member;
        return text != NULL && text != field->default_value;
    }
    return *(const protobuf_c_boolean *)quantifier != 0;
}

bool member_is_own(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    bool in_oneof = (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;
    return (field->label == PROTOBUF_C_LABEL_NONE && !in_oneof) || member_is_set(message, field);
}
