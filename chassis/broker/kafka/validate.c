#include "broker/kafka/validate.h"

#include "base/array.h"
#include "base/assert.h"
#include "base/utf8.h"
#include "base/view.h"

enum { ATTRIBUTES_MAX = 64 };

static int validate_attribute(const struct chassis_event_attribute *a, struct chassis_error *err)
{
    static const char *const fields[] = {"id",   "source", "type",        "subject",
                                         "time", "data",   "specversion", "datacontenttype"};
    bool valid = a->name.len != 0 && a->name.len <= KAFKA_NAME_LEN_MAX;
    for (size_t i = 0; valid && i < a->name.len; i++) {
        uint8_t c = a->name.data[i];
        valid = (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9');
    }
    for (size_t i = 0; valid && i < ARRAY_LEN(fields); i++) {
        valid = !chassis_view_is(a->name, fields[i]);
    }
    if (!valid || !chassis_utf8_valid(a->value)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "attribute '%.*s': needs a name of lower-case letters and digits "
                                 "that is no field of the event, and UTF-8 text as its value",
                                 CHASSIS_VIEW_ARG(a->name));
    }
    if (a->value.len != 0 &&
        (chassis_view_is(a->name, "delayms") || chassis_view_is(a->name, "notbefore") ||
         chassis_view_is(a->name, "expirytime"))) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "attribute '%.*s': Kafka can neither delay an event nor let one "
                                 "expire",
                                 CHASSIS_VIEW_ARG(a->name));
    }
    return 0;
}

int kafka_event_validate(const struct chassis_event *event, struct chassis_error *err)
{
    const struct chassis_view texts[] = {event->id, event->source, event->type, event->subject,
                                         event->content_type};
    if (event->type.len == 0) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "an event needs a type");
    }
    if (event->n_attributes > ATTRIBUTES_MAX) {
        return chassis_error_set(err, CHASSIS_TOO_LARGE, "%zu attributes, at most %d",
                                 event->n_attributes, ATTRIBUTES_MAX);
    }
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        if (texts[i].len != 0 && !chassis_utf8_valid(texts[i])) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "an attribute of the event is not UTF-8 text");
        }
    }
    for (size_t i = 0; i < event->source.len; i++) {
        if (event->source.data[i] <= ' ' || strchr("\"<>\\^`{|}", event->source.data[i]) != NULL) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "the event's source is no URI reference");
        }
    }
    for (size_t i = 0; i < event->n_attributes; i++) {
        CHASSIS_TRY(validate_attribute(&event->attributes[i], err));
    }
    return 0;
}
