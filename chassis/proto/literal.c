/* Literals of messages: the defaults and the presence of their fields, and their lifetime.
 *
 * A literal names only some fields, and C makes the others zero. An initialiser that overrode the
 * defaults would make the compiler warn, so they are filled in here, by the descriptor. */
#include "proto/literal.h"

#include <string.h>

#include <chassis/short_names.h>

#include "base/arena_checks.h"
#include "log/mistake.h"
#include "proto/member.h"

enum { STACK_BYTES_MAX = 8 << 20, DEPTH_MAX = 100 };

/* The lowest address of this thread's literals; 0 = it has made none. */
static _Thread_local uintptr_t lowest;

/* ---- defaults and presence ---- */

/* Unlike member_is_zero, this takes "" for a value, and follows no pointer. */
static bool has_value(const ProtobufCFieldDescriptor *field, const void *member)
{
    static const char zeros[sizeof(ProtobufCBinaryData)];
    return memcmp(member, zeros, member_size(field)) != 0;
}

static bool is_number(const ProtobufCFieldDescriptor *field)
{
    return field->type != PROTOBUF_C_TYPE_STRING && field->type != PROTOBUF_C_TYPE_BYTES &&
           field->type != PROTOBUF_C_TYPE_MESSAGE;
}

static bool is_alone_in_oneof(const ProtobufCMessageDescriptor *type,
                              const ProtobufCFieldDescriptor *field)
{
    for (const ProtobufCFieldDescriptor *f = type->fields; f < type->fields + type->n_fields; f++) {
        if (f != field && f->offset == field->offset) {
            return false;
        }
    }
    return true;
}

/* Marks a field as set that has a value, but not its case or flag. */
static __attribute__((noinline)) void mark_as_set(ProtobufCMessage *message,
                                                  const ProtobufCFieldDescriptor *field)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;
    void *quantifier = (char *)message + field->quantifier_offset;
    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0) {
        *(protobuf_c_boolean *)quantifier = 1;
    } else if (is_alone_in_oneof(type, field)) {
        *(uint32_t *)quantifier = field->id;
    } else {
        log_mistake(
            "a literal has a field of a oneof, which is not sent: also set the oneof's case",
            "message", type->name);
        return;
    }
    if (is_number(field)) {
        log_mistake("a literal has an optional number, which is not sent if it is zero: also set "
                    "its case or has_ flag",
                    "message", type->name);
    }
}

static void complete_field(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    void *member = (char *)message + field->offset;
    bool in_oneof = (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;
    if (!in_oneof && field->type == PROTOBUF_C_TYPE_STRING) {
        const void **text = member;
        *text = *text != NULL ? *text : field->default_value;
        return;
    }
    bool has_flag = field->label == PROTOBUF_C_LABEL_OPTIONAL && field->quantifier_offset != 0;
    if (!(in_oneof || has_flag) ||
        *(const uint32_t *)at_offset(message, field->quantifier_offset) != 0) {
        return;
    }
    if (has_value(field, member)) {
        mark_as_set(message, field);
    } else if (!in_oneof && field->default_value != NULL) {
        memcpy(member, field->default_value, member_size(field));
    }
}

void *chassis_literal_(ProtobufCMessage *message)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;
    for (const ProtobufCFieldDescriptor *f = type->fields; f < type->fields + type->n_fields; f++) {
        if (f->label != PROTOBUF_C_LABEL_REPEATED) {
            complete_field(message, f);
        }
    }
    uintptr_t frame = (uintptr_t)__builtin_frame_address(0);
    lowest = lowest == 0 || frame < lowest ? frame : lowest;
    return message;
}

/* ---- literals that have ended ---- */

/* Returns the field that points into the `size` bytes at `low`, or NULL. */
static const ProtobufCFieldDescriptor *find_dead_field(const ProtobufCMessage *message,
                                                       uintptr_t low, size_t size, unsigned depth)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;
    for (unsigned i = 0; type != NULL && depth < DEPTH_MAX && i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i], *found;
        if (field->type != PROTOBUF_C_TYPE_MESSAGE) {
            continue;
        }
        bool is_list = field->label == PROTOBUF_C_LABEL_REPEATED;
        const void *value = *(const void *const *)at_offset(message, field->offset);
        if (value == NULL ||
            (is_list ? member_count(message, field) == 0 : !member_is_own(message, field))) {
            continue;
        }
        if ((uintptr_t)value - low < size) {
            return field;
        }
        for (size_t k = 0, n = is_list ? member_count(message, field) : 0; k < n; k++) {
            if ((uintptr_t)((const void *const *)value)[k] - low < size) {
                return field;
            }
        }
        if (!is_list && (found = find_dead_field(value, low, size, depth + 1)) != NULL) {
            return found;
        }
    }
    return NULL;
}

/* AddressSanitizer keeps local variables elsewhere, and finds this mistake itself. */
int literal_check_alive(const ProtobufCMessage *message, const void *live_stack,
                        struct chassis_error *err)
{
    uintptr_t low = lowest;
    size_t size = (uintptr_t)live_stack - low;
    if (low == 0 || size > STACK_BYTES_MAX || message == NULL || arena_has_sanitizer()) {
        return 0;
    }
    const ProtobufCFieldDescriptor *field = find_dead_field(message, low, size, 0);
    if (field == NULL) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_INTERNAL,
                             "field '%s' is a literal of a function that has returned: use its "
                             "_new form, or CHASSIS_APPEND",
                             field->name);
}
