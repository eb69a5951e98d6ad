/* The members of protobuf-c's structs, by their descriptors. Threads: any. */
#ifndef CHASSIS_PROTO_MEMBER_H
#define CHASSIS_PROTO_MEMBER_H

#include <stdbool.h>

#include <protobuf-c/protobuf-c.h>

static inline const void *at_offset(const void *base, size_t offset)
{
    return (const char *)base + offset;
}

/* A quick test of a field that has a count, case or flag: whether that is zero, and a list has an array. */
static inline bool member_may_be_dropped(const ProtobufCMessage *message,
                                         const ProtobufCFieldDescriptor *field)
{
    const void *quantifier = at_offset(message, field->quantifier_offset);
    return field->label != PROTOBUF_C_LABEL_REPEATED
               ? *(const uint32_t *)quantifier == 0
               : *(const size_t *)quantifier == 0 &&
                     *(const void *const *)at_offset(message, field->offset) != NULL;
}

/* Of one value of the field. */
size_t member_size(const ProtobufCFieldDescriptor *field);
/* The items of a list or map. */
size_t member_count(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field);
const void *member_item(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field,
                        size_t i);
bool member_is_zero(const ProtobufCFieldDescriptor *field, const void *member);
/* Of a singular field: false if the member belongs to another field of a oneof, or is an unset value
 * of proto2. It follows no pointer. */
bool member_is_own(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field);
/* A field without presence counts as set unless it is zero or empty. */
bool member_is_set(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field);

/* The message in a singular field; NULL if it is not set. */
static inline const ProtobufCMessage *member_message(const ProtobufCMessage *message,
                                                     const ProtobufCFieldDescriptor *field)
{
    return member_is_set(message, field)
               ? *(const ProtobufCMessage *const *)at_offset(message, field->offset)
               : NULL;
}

#endif
