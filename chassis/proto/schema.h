/* Type information that JSON needs and protobuf-c's descriptors lack.
 *
 * It lies in protobuf-c's reserved pointers, where protoc-gen-chassis and dynamic.c put it:
 *
 *     field.reserved2      its JSON name; NULL = derived from its name, as protoc does
 *     message.reserved2    its reserved names, ending with NULL; may be NULL
 *     message.reserved3    its own style of JSON, an unsigned; NULL = that of its surroundings
 *     message.reserved1    whether it is a map entry; NULL = told by its shape, which protoc
 *                          reserves whenever a map is declared
 *
 * Threads: any; everything is constant. */
#ifndef CHASSIS_PROTO_SCHEMA_H
#define CHASSIS_PROTO_SCHEMA_H

#include <stdbool.h>

#include <protobuf-c/protobuf-c.h>

#include <chassis/buf.h>
#include <chassis/contract.h>

/* A style is bits of enum chassis_json_style, and these. */
enum {
    SCHEMA_STYLE_FIXED = 0x100, /* the options of messages do not count */
    /* The request of a partial update. To ignore an unknown name of an enum value would clear its field. */
    SCHEMA_STYLE_UPDATE = 0x200,
};
/* The style within a message of this type, where that around it is `outer`. */
static inline unsigned schema_style(const ProtobufCMessageDescriptor *type, unsigned outer)
{
    return type->reserved3 == NULL || (outer & SCHEMA_STYLE_FIXED)
               ? outer
               : *(const unsigned *)type->reserved3 |
                     (outer & (CHASSIS_STYLE_IGNORE_UNKNOWN | CHASSIS_STYLE_REFUSE_NEAR_MISSES |
                               SCHEMA_STYLE_UPDATE));
}

/* Types with a JSON form of their own. */
enum schema_form {
    FORM_PLAIN,
    FORM_ANY,
    FORM_TIMESTAMP,
    FORM_DURATION,
    FORM_WRAPPER,
    FORM_STRUCT,
    FORM_VALUE,
    FORM_LIST,
    FORM_FIELD_MASK,
};
enum schema_form schema_form(const ProtobufCMessageDescriptor *type);
/* The part of an Any's type_url after the last slash. */
struct chassis_view schema_type_name(struct chassis_view type_url);
/* That type, from `types` (may be NULL) or among the well-known ones; else NULL. */
struct chassis_type_registry;
const ProtobufCMessageDescriptor *schema_type_of_any(const struct chassis_type_registry *types,
                                                     struct chassis_view type_url);

/* The entry type if `field` is a map, else NULL. */
const ProtobufCMessageDescriptor *schema_map_entry(const ProtobufCMessageDescriptor *type,
                                                   const ProtobufCFieldDescriptor *field);
/* google.protobuf.NullValue, whose JSON is null. */
bool schema_is_null_value(const ProtobufCFieldDescriptor *field);
/* True if the field distinguishes unset from zero. */
static inline bool schema_has_presence(const ProtobufCFieldDescriptor *field)
{
    return field->label != PROTOBUF_C_LABEL_NONE || (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) ||
           field->type == PROTOBUF_C_TYPE_MESSAGE;
}
static inline bool schema_same_oneof(const ProtobufCFieldDescriptor *a,
                                     const ProtobufCFieldDescriptor *b)
{
    return (a->flags & b->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0 &&
           a->quantifier_offset == b->quantifier_offset;
}
/* Append the JSON name of a field. */
void schema_json_name(const ProtobufCFieldDescriptor *field, struct chassis_buf *out);
/* The same as the key of a member: quoted, and with the colon. */
void schema_json_key(const ProtobufCFieldDescriptor *field, struct chassis_buf *out);
/* Whether `name` is the lowerCamelCase form of `field`. */
bool schema_is_derived_name(const char *field, struct chassis_view name);
/* Both find a field by its name in the .proto, its JSON name or its derived name; NULL if there is
 * none. If one field's JSON name is another's name, they differ: schema_find_field is for names in
 * contracts and code, schema_find_member for those in JSON and in queries. */
const ProtobufCFieldDescriptor *schema_find_field(const ProtobufCMessageDescriptor *type,
                                                  struct chassis_view name);
const ProtobufCFieldDescriptor *schema_find_member(const ProtobufCMessageDescriptor *type,
                                                   struct chassis_view name);
/* The field of a member of JSON in this style. */
static inline const ProtobufCFieldDescriptor *
schema_find_styled(const ProtobufCMessageDescriptor *type, struct chassis_view name, unsigned style)
{
    return style & CHASSIS_STYLE_PROTO_NAMES ? schema_find_field(type, name)
                                             : schema_find_member(type, name);
}
/* The field whose name differs from this one only in case, in '_' and '-', or in brackets after it.
 * NULL if there is none. */
const ProtobufCFieldDescriptor *schema_similar_field(const ProtobufCMessageDescriptor *type,
                                                     struct chassis_view name);
/* The value that is called STATE_PAID or paid, in any case. NULL if there is none. */
const ProtobufCEnumValue *schema_similar_value(const ProtobufCEnumDescriptor *type,
                                               struct chassis_view name);
/* Whether the message reserves this name, or the one that it is derived from. */
bool schema_is_reserved(const ProtobufCMessageDescriptor *type, struct chassis_view name);

/* dynamic.c stores one of these addresses in ProtobufCMessageDescriptor.reserved1. */
extern const char schema_mark_map_entry, schema_mark_no_map_entry;

#endif
