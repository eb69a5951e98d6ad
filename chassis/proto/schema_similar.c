/* Names that are almost those of the contract. */
#include <ctype.h>

#include "base/view.h"
#include "proto/schema.h"

static bool resembles(const char *name, struct chassis_view given)
{
    for (size_t i = 0; i < given.len && given.data[i] != '['; i++) {
        if (given.data[i] == '_' || given.data[i] == '-') {
            continue;
        }
        name += strspn(name, "_");
        if (tolower(given.data[i]) != tolower((unsigned char)*name++)) {
            return false;
        }
    }
    return name[strspn(name, "_")] == '\0';
}

const ProtobufCFieldDescriptor *schema_similar_field(const ProtobufCMessageDescriptor *type,
                                                     struct chassis_view name)
{
    for (const ProtobufCFieldDescriptor *f = type->fields; f < type->fields + type->n_fields; f++) {
        if (resembles(f->name, name)) {
            return f;
        }
    }
    return NULL;
}

static bool is_short_name(const char *enum_name, const char *name, struct chassis_view text)
{
    for (; *enum_name != '\0'; enum_name++) {
        name += *name == '_';
        if (toupper((unsigned char)*enum_name) != (unsigned char)*name++) {
            return false;
        }
    }
    return *name == '_' && chassis_view_is_nocase(text, name + 1);
}

const ProtobufCEnumValue *schema_similar_value(const ProtobufCEnumDescriptor *type,
                                               struct chassis_view name)
{
    const ProtobufCEnumValue *similar = NULL;
    for (unsigned i = 0; i < type->n_value_names; i++) {
        const ProtobufCEnumValueIndex *named = &type->values_by_name[i];
        if (chassis_view_is(name, named->name)) {
            return &type->values[named->index];
        }
        if (similar == NULL && (chassis_view_is_nocase(name, named->name) ||
                                is_short_name(type->short_name, named->name, name))) {
            similar = &type->values[named->index];
        }
    }
    return similar;
}
