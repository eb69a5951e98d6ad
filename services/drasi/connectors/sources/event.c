#include "drasi/connectors/sources/event.h"

#include <math.h>

#include "drasi/connectors/sources/payload.h"

#define DATA(name) CORE__MESSAGE_BROKER__ACTORS__V1__CLOUD_EVENT__DATA_##name
#define ATTRIBUTE(name)                                                                            \
    CORE__MESSAGE_BROKER__ACTORS__V1__CLOUD_EVENT__CLOUD_EVENT_ATTRIBUTE_VALUE__ATTR_##name

#define READING  "reading"
#define RECEIVED "received"
#define MEASURED "measured"

struct drs_event_settings drs_event_settings_of(const struct drs_connector *c)
{
    return (struct drs_event_settings){
        .time_property = drs_property(c, "timeProperty"),
        .plain_values = drs_is_true(drs_value_get(c->properties, "plainValues")),
        .skip_retained = drs_is_true(drs_value_get(c->properties, "skipRetained")),
        .reading_fields = drs_value_get(c->properties, "readingFields"),
        .reading_range = drs_value_get(c->properties, "readingRange")};
}

void drs_event_settings_print(const struct drs_event_settings *s, struct chassis_buf *out)
{
    chassis_buf_printf(out, "%s%s%s%s", s->time_property[0] != '\0' ? " at " : "", s->time_property,
                       s->plain_values ? " plain" : "", s->skip_retained ? " live" : "");
    if (s->reading_fields.type != DRS_NULL) {
        drs_json_print(s->reading_fields, out);
        drs_json_print(s->reading_range, out);
    }
}

struct chassis_view drs_event_data(const drs_cloud_event *event)
{
    if (event->data_case == DATA(BINARY_DATA)) {
        return chassis_view(event->binary_data.data, event->binary_data.len);
    }
    return chassis_view_str(event->data_case == DATA(TEXT_DATA) ? event->text_data : NULL);
}

/* An event that has come as HTTP headers has the flag as a text. */
static bool has_flag(const drs_cloud_event *event, const char *name)
{
    for (size_t i = 0; i < event->n_attributes; i++) {
        if (strcmp(event->attributes[i]->key, name) == 0 && event->attributes[i]->value != NULL &&
            event->attributes[i]->value->attr_case == ATTRIBUTE(CE_BOOLEAN)) {
            return event->attributes[i]->value->ce_boolean;
        }
    }
    return strcmp(drs_catalyst_attribute(event, name), "true") == 0;
}

/* Returns NULL, or the problem. */
static const char *read_data(const struct drs_event_settings *s, struct chassis_view data,
                             struct chassis_arena *arena, struct drs_map *ret_properties)
{
    struct chassis_error ignored = {0};
    struct drs_value value;
    if (s->plain_values) {
        return drs_payload_read(data.len != 0 ? data : chassis_view_str(""), arena, ret_properties);
    }
    if (data.len == 0) {
        return "the event has no data";
    }
    if ((s->has_decimals ? drs_json_parse_exact_integers : drs_json_parse)(data, arena, &value,
                                                                           &ignored) != 0 ||
        value.type != DRS_MAP) {
        return "the data of the event is no JSON object; for a bare number or word, set "
               "'plainValues: true'";
    }
    *ret_properties = value.map;
    return NULL;
}

/* Follows a path such as DS18B20.Temperature. The name of a field may have dots itself. */
static struct drs_value find_field(struct drs_map map, struct chassis_view path)
{
    struct drs_value found = drs_map_get(map, path);
    for (size_t i = 0; found.type == DRS_NULL && i < path.len; i++) {
        struct drs_value inner =
            path.data[i] == '.' ? drs_map_get(map, chassis_view(path.data, i)) : drs_null();
        if (inner.type == DRS_MAP) {
            found = find_field(inner.map, chassis_view(path.data + i + 1, path.len - i - 1));
        }
    }
    return found;
}

static bool is_reading(const struct drs_event_settings *s, struct drs_value value)
{
    if (!drs_is_number(value) || (value.type == DRS_FLOAT && !isfinite(value.real))) {
        return false;
    }
    return s->reading_range.type == DRS_NULL ||
           (drs_value_order(value, s->reading_range.list.items[0]) >= 0 &&
            drs_value_order(value, s->reading_range.list.items[1]) <= 0);
}

/* Returns the first of the fields that has a number, or a text with one. Else null. */
static struct drs_value find_reading(const struct drs_event_settings *s, struct drs_map properties,
                                     struct chassis_arena *arena)
{
    for (size_t i = 0; i < s->reading_fields.list.count; i++) {
        struct drs_value value = find_field(properties, s->reading_fields.list.items[i].text);
        struct chassis_error ignored = {0};
        if (value.type == DRS_TEXT && drs_json_parse(value.text, arena, &value, &ignored) != 0) {
            continue;
        }
        if (is_reading(s, value)) {
            return value;
        }
    }
    return drs_null();
}

/* Only the source sets these three, or a field of a device could pose as a reading. */
static struct drs_map drop_reading(struct drs_map map, struct chassis_arena *arena)
{
    struct drs_entry *entries = DRS_NEW(arena, struct drs_entry, map.count);
    size_t n = 0;
    for (size_t i = 0; i < map.count; i++) {
        struct chassis_view key = map.entries[i].key;
        if (!chassis_view_is(key, READING) && !chassis_view_is(key, RECEIVED) &&
            !chassis_view_is(key, MEASURED)) {
            entries[n++] = map.entries[i];
        }
    }
    return (struct drs_map){entries, n};
}

/* A message that has waited in the broker was measured at an unknown time before it was received. */
static void add_reading(const struct drs_event_settings *s, const drs_cloud_event *event,
                        struct chassis_arena *arena, struct drs_feed_change *change)
{
    struct drs_value reading = find_reading(s, change->properties, arena);
    struct drs_value time = drs_catalyst_time(event, change->time_ns);
    change->properties = drop_reading(change->properties, arena);
    if (reading.type == DRS_NULL || time.type == DRS_NULL || has_flag(event, "mqttretain")) {
        return;
    }
    drs_feed_set_value(change, READING, reading, arena);
    drs_feed_set_value(change, RECEIVED, time, arena);
    if (!has_flag(event, "mqttqueued")) {
        drs_feed_set_value(change, MEASURED, time, arena);
    }
}

bool drs_event_read(const struct drs_event_settings *s, const drs_cloud_event *event,
                    struct chassis_arena *arena, struct drs_feed_change *change)
{
    const char *ending = strrchr(event->type, '.');
    if (s->skip_retained && has_flag(event, "mqttretain")) {
        return false;
    }
    change->id = chassis_view_str(drs_catalyst_attribute(event, "subject"));
    change->data = drs_event_data(event);
    if (strcmp(event->type, "draft.mqtt.heartbeat") == 0) {
        change->label = "Bridge";
    }
    if (change->id.len == 0) {
        change->problem = "the event has no subject";
    } else if (ending != NULL && strcmp(ending, ".deleted") == 0) {
        change->op = DRS_DELETE;
    } else {
        change->problem = read_data(s, change->data, arena, &change->properties);
    }
    if (s->reading_fields.type != DRS_NULL) {
        add_reading(s, event, arena, change);
    }
    if (s->time_property[0] != '\0') {
        drs_feed_set_value(change, s->time_property, drs_catalyst_time(event, change->time_ns),
                           arena);
    }
    return true;
}
