#include "console/targets/described.h"

#include <inttypes.h>

#include "proto/schema.h"
#include "proto/wire.h"

enum { DEPTH_MAX = 128 }; /* nothing that deep has a JSON form */

static bool fits(const ProtobufCFieldDescriptor *known, const struct wire_field *field)
{
    return known != NULL &&
           (field->type == wire_type_of(known->type) ||
            (field->type == WIRE_BYTES && known->label == PROTOBUF_C_LABEL_REPEATED));
}

static int check(const ProtobufCMessageDescriptor *type, struct chassis_view encoded,
                 const struct chassis_type_registry *types, unsigned depth,
                 struct chassis_error *err)
{
    struct chassis_view any[3] = {{0}}; /* by number: its URL and its content */
    bool is_any = schema_form(type) == FORM_ANY;
    unsigned hint = 0;
    for (const uint8_t *p = encoded.data, *end = wire_end(encoded); p != end;) {
        struct wire_field field = {0};
        p = wire_next(p, end, &field);
        if (p == NULL || depth == DEPTH_MAX) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "'%s' has bytes that its description does not explain",
                                     type->name);
        }
        const ProtobufCFieldDescriptor *known = wire_find(type, field.number, &hint);
        if (!fits(known, &field)) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "field %" PRIu32 " of '%s' is not in the description that "
                                     "the console has of this type",
                                     field.number, type->name);
        }
        if (is_any && field.number <= 2) {
            any[field.number] = field.bytes;
        } else if (known->type == PROTOBUF_C_TYPE_MESSAGE) {
            int rc = check(known->descriptor, field.bytes, types, depth + 1, err);
            if (rc != 0) {
                return rc;
            }
        }
    }
    const ProtobufCMessageDescriptor *content =
        any[1].len != 0 ? schema_type_of_any(types, any[1]) : NULL;
    return content != NULL ? check(content, any[2], types, depth + 1, err) : 0;
}

int console_check_described(const ProtobufCMessageDescriptor *type, struct chassis_view encoded,
                            const struct chassis_type_registry *types, struct chassis_error *err)
{
    return check(type, encoded, types, 0, err);
}
