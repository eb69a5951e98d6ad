/* The message Start by its descriptor, for Catalyst and dctl.
 * Its fields are the list of ways to start. Each is a bool, or a uint64 that holds a number.
 *
 * Threads: any.
 */
#ifndef CHASSIS_BROKER_START_H
#define CHASSIS_BROKER_START_H

#include "base/assert.h"
#include "base/view.h"
#include "draft/events/v1/events.pb-c.h"

static inline bool broker_start_has_number(unsigned id)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field(&draft__events__v1__start__descriptor, id);
    CHASSIS_ASSERT(field->type == PROTOBUF_C_TYPE_BOOL || field->type == PROTOBUF_C_TYPE_UINT64);
    return field->type == PROTOBUF_C_TYPE_UINT64;
}

/* Sets the field `id`. All fields lie in one union, so one member serves for each type. */
static inline void broker_start_set(Draft__Events__V1__Start *start, unsigned id, uint64_t number)
{
    start->at_case = (Draft__Events__V1__Start__AtCase)id;
    if (broker_start_has_number(id)) {
        start->sequence = number;
    } else {
        start->earliest = true;
    }
}

/* Sets a field from its text: NAME for a bool, else NAME=NUMBER. False for any other text. */
static inline bool broker_start_parse(Draft__Events__V1__Start *start, const char *text)
{
    const ProtobufCMessageDescriptor *type = start->base.descriptor;
    size_t len = strcspn(text, "=");
    bool has_number = text[len] == '=';
    uint64_t number = 0;
    if (has_number &&
        !chassis_view_decimal(chassis_view_str(text + len + 1), UINT64_MAX, &number)) {
        return false;
    }
    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        if (chassis_view_is(chassis_view(text, len), field->name) &&
            broker_start_has_number(field->id) == has_number) {
            broker_start_set(start, field->id, number);
            return true;
        }
    }
    return false;
}

#endif
