/* A message is the whole state of the node of its topic. */
#include "drasi/connectors/sources/feed.h"
#include "drasi/connectors/sources/payload.h"
#include "drasi/mqtt/client.h"

/* Takes the first level off `rest`. Behind the last one, `rest` has no data. */
static struct chassis_view next_level(struct chassis_view *rest)
{
    struct chassis_view level = *rest;
    const uint8_t *slash = rest->len != 0 ? memchr(rest->data, '/', rest->len) : NULL;
    level.len = slash != NULL ? (size_t)(slash - rest->data) : rest->len;
    *rest =
        slash != NULL ? chassis_view(slash + 1, rest->len - level.len - 1) : chassis_view(NULL, 0);
    return level;
}

static bool is_named(struct chassis_view level)
{
    return level.len > 2 && level.data[0] == '{';
}

char *mqtt_filter_of(struct chassis_view pattern, struct chassis_arena *arena)
{
    struct chassis_buf filter = {0};
    while (pattern.data != NULL) {
        struct chassis_view level = next_level(&pattern);
        chassis_buf_append_view(&filter, is_named(level) ? chassis_view_str("+") : level);
        chassis_buf_append_str(&filter, pattern.data != NULL ? "/" : "");
    }
    return drs_unconst(chassis_arena_take(arena, &filter).data);
}

bool mqtt_is_shared(struct chassis_view pattern)
{
    return chassis_view_starts_with(pattern, chassis_view_str("$share/"));
}

/* If the topic fits the pattern, its named levels become properties. */
static bool match(struct chassis_view pattern, struct chassis_view topic,
                  struct chassis_arena *arena, struct drs_map *properties)
{
    struct drs_map more = *properties;
    if (mqtt_is_shared(pattern)) { /* topics lack "$share" and the name of the group */
        next_level(&pattern);
        next_level(&pattern);
    }
    /* No wildcard takes a first level that begins with '$' (MQTT 3.1.1, 4.7.2). */
    if (chassis_view_starts_with(topic, chassis_view_str("$")) &&
        !chassis_view_starts_with(pattern, chassis_view_str("$"))) {
        return false;
    }
    while (pattern.data != NULL && !chassis_view_is(pattern, "#")) {
        bool has_level = topic.data != NULL;
        struct chassis_view wanted = next_level(&pattern), level = next_level(&topic);
        if (has_level && is_named(wanted)) {
            struct chassis_view name = chassis_view(wanted.data + 1, wanted.len - 2);
            more = drs_map_with(more, (struct drs_entry){name, drs_text(level)}, arena);
        } else if (!has_level ||
                   (!chassis_view_is(wanted, "+") && !chassis_view_eq(wanted, level))) {
            return false;
        }
    }
    if (pattern.data == NULL && topic.data != NULL) {
        return false;
    }
    *properties = more;
    return true;
}

bool mqtt_topic_match(struct drs_list patterns, struct chassis_view topic,
                      struct chassis_arena *arena, struct drs_map *properties)
{
    for (size_t i = 0; i < patterns.count; i++) {
        if (match(patterns.items[i].text, topic, arena, properties)) {
            return true;
        }
    }
    return false;
}

void mqtt_message_read(const struct mqtt_message *message, struct drs_list patterns,
                       struct chassis_arena *arena, struct drs_feed_change *change)
{
    change->id = message->topic;
    change->data = message->payload;
    change->op = message->payload.len == 0 ? DRS_DELETE : DRS_INSERT;
    if (change->op == DRS_DELETE) {
        return;
    }
    change->problem = message->payload.len > MQTT_PAYLOAD_MAX
                          ? "the payload has more than 1 MiB"
                          : drs_payload_read(message->payload, arena, &change->properties);
    struct drs_entry topic = {chassis_view_str("topic"), drs_text(message->topic)};
    change->properties = drs_map_with(change->properties, topic, arena);
    mqtt_topic_match(patterns, message->topic, arena, &change->properties);
}
