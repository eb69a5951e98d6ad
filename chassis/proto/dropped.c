/* Warns of a value that is not sent, because its case, flag or count is not set. */
#include <stdio.h>
#include <string.h>

#include "log/mistake.h"
#include "proto/check.h"
#include "proto/member.h"

enum { SEARCHED_FIELDS_MAX = 200 }; /* an answer may have many empty lists */

/* Whether `items` is a list of the message, or of one within it. Items of lists are not entered. */
static bool is_list_of(const ProtobufCMessage *message, const void *items, unsigned *budget)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;
    for (unsigned i = 0; i < type->n_fields && *budget != 0; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        const void *member = at_offset(message, field->offset);
        --*budget;
        if (field->label == PROTOBUF_C_LABEL_REPEATED) {
            if (*(const void *const *)member == items && member_count(message, field) != 0) {
                return true;
            }
        } else if (field->type == PROTOBUF_C_TYPE_MESSAGE &&
                   member_message(message, field) != NULL &&
                   is_list_of(member_message(message, field), items, budget)) {
            return true;
        }
    }
    return false;
}

/* Correct programs often leave an array of their own empty. So only a list of the request counts, which
 * surely has items. */
static bool has_items(const void *items)
{
    const ProtobufCMessage *request =
        message_of_current_call != NULL ? message_of_current_call() : NULL;
    return request != NULL && is_list_of(request, items, &(unsigned){SEARCHED_FIELDS_MAX});
}

static bool has_dropped_value(const ProtobufCMessage *message,
                              const ProtobufCFieldDescriptor *field)
{
    static const char zeros[sizeof(ProtobufCBinaryData)];
    const void *member = at_offset(message, field->offset);
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        const void *items = *(const void *const *)member;
        return items != NULL && member_count(message, field) == 0 && has_items(items);
    }
    if (field->quantifier_offset == 0 ||
        *(const uint32_t *)at_offset(message, field->quantifier_offset) != 0 ||
        memcmp(member, zeros, member_size(field)) == 0) {
        return false;
    }
    if (field->type == PROTOBUF_C_TYPE_STRING) {
        return *(const void *const *)member != field->default_value;
    }
    return field->default_value == NULL ||
           memcmp(member, field->default_value, member_size(field)) != 0;
}

/* The fields of a oneof share their memory, so nothing tells which of them was assigned. */
static void name_fields(const ProtobufCMessageDescriptor *type,
                        const ProtobufCFieldDescriptor *field, char *out, size_t size)
{
    size_t len = (size_t)snprintf(out, size, "%s", type->name);
    const char *before = ".";
    for (unsigned i = 0; i < type->n_fields && len < size; i++) {
        if (type->fields[i].offset == field->offset) {
            len += (size_t)snprintf(out + len, size - len, "%s%s", before, type->fields[i].name);
            before = " or ";
        }
    }
}

void message_warn_if_dropped(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    char name[256];
    if (!has_dropped_value(message, field)) {
        return;
    }
    name_fields(message->descriptor, field, name, sizeof name);
    log_mistake(
        field->label == PROTOBUF_C_LABEL_REPEATED
            ? "a list is not sent, because its count is 0: set its n_ member too, or the list to "
              "NULL"
            : "a field has a value that is not sent, because its case or has_ flag is not set: "
              "use CHASSIS_SET, or zero the value",
        "field", name);
}
