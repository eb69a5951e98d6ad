#include "broker/data.h"

#include "base/array.h"
#include "base/default_arena.h"
#include "base/view.h"
#include "proto/check.h"
#include "proto/json_print.h"
#include "proto/message.h"

/* A text counts also if it looks empty: its length may have been taken after its end. */
int broker_check_live(const struct chassis_event *event, struct dead_stack dead,
                      const char *function, struct chassis_error *err)
{
    CHASSIS_TRY(message_check_pointer(event, dead, function, err));
    const void *const parts[] = {
        event->id.data,           event->source.data,
        event->type.data,         event->subject.data,
        event->content_type.data, event->n_attributes != 0 ? event->attributes : NULL};
    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        CHASSIS_TRY(message_check_pointer(parts[i], dead, function, err));
    }
    for (size_t i = 0; i < event->n_attributes; i++) {
        CHASSIS_TRY(message_check_pointer(event->attributes[i].name.data, dead, function, err));
        CHASSIS_TRY(message_check_pointer(event->attributes[i].value.data, dead, function, err));
    }
    return message_check_bytes(event->data, dead, function, err);
}

int broker_check_texts(const char *type, const char *subject, struct dead_stack dead,
                       const char *function, struct chassis_error *err)
{
    CHASSIS_TRY(message_check_pointer(type, dead, function, err));
    return message_check_pointer(subject, dead, function, err);
}

int broker_set_data(struct chassis_event *event, const void *message, struct dead_stack dead,
                    struct chassis_arena *arena, struct chassis_error *err)
{
    CHASSIS_TRY(arena_use_default(&arena, err));
    struct chassis_buf json = {0};
    int rc = json_print_outgoing(message, dead, &json, err);
    char *copy = rc == 0 ? chassis_arena_strndup(arena, json.data, json.len) : NULL;
    if (copy != NULL) {
        event->data = chassis_view(copy, json.len);
        event->content_type = chassis_view_str("application/json");
    } else if (rc == 0) {
        rc = chassis_error_set(err, CHASSIS_TOO_LARGE,
                               "the event's %zu bytes of JSON do not fit into the arena", json.len);
    }
    chassis_buf_fini(&json);
    return rc;
}

TAKES_DEAD_STACK int chassis_event_set(struct chassis_event *event, const void *message,
                                       struct chassis_arena *arena, struct chassis_error *err)
{
    return broker_set_data(event, message, DEAD_STACK(), arena, err);
}

/* Whether a media type is "…/format", "…/x-format" or "…+format", with any parameters. */
static bool has_format(struct chassis_view type, const char *format)
{
    size_t end = 0, len = strlen(format);
    while (end < type.len && type.data[end] != ';' && type.data[end] != ' ') {
        end++;
    }
    return end > len && strchr("/+-", type.data[end - len - 1]) != NULL &&
           chassis_view_is_nocase(chassis_view(type.data + end - len, len), format);
}

int chassis_event_get(const struct chassis_event *event, void *message, struct chassis_arena *arena,
                      struct chassis_error *err)
{
    CHASSIS_TRY(arena_use_default(&arena, err));
    const ProtobufCMessageDescriptor *type = ((const ProtobufCMessage *)message)->descriptor;
    struct chassis_view content = event->content_type;
    void *read = NULL;
    int rc;
    if (type == NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the message for an event's data lacks its …__INIT");
    }
    bool is_json = content.len == 0 || has_format(content, "json");
    if (is_json && (event->data.len == 0 || event->data.data[0] == 0)) {
        rc = chassis_error_set(
            err, CHASSIS_MALFORMED, "%s: handle such events by chassis_with_consumer",
            event->data.len == 0 ? "it has no data, as a tombstone in Kafka"
                                 : "it begins with a zero byte, as in Confluent's framing");
    } else if (is_json) {
        rc = chassis_from_json(type, event->data, CHASSIS_JSON_IGNORE_UNKNOWN, arena, &read, err);
    } else if (has_format(content, "protobuf") || has_format(content, "proto")) {
        rc = chassis_decode(type, event->data, arena, &read, err);
    } else {
        rc = chassis_error_set(err, CHASSIS_MALFORMED, "'%.*s' is neither JSON nor protobuf",
                               CHASSIS_VIEW_ARG(content));
    }
    if (rc != 0) {
        chassis_error_wrap(err, "data of event '%.*s' as %s", CHASSIS_VIEW_ARG(event->type),
                           type->name);
        return chassis_status_class(rc) == CHASSIS_CLASS_CALLER ? rc : CHASSIS_MALFORMED;
    }
    memcpy(message, read, type->sizeof_message);
    return 0;
}
