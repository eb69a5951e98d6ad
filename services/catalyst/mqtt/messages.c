/* Messages become events.
 *
 * A new connection begins with the messages whose acknowledgements the broker has not got, in their
 * order and with their packet ids. Each event has that id, and the session in its own id. So the
 * stream itself says which of them are repeats, also after a crash.
 *
 * A broker that has crashed returns to what it had saved. It then repeats its backlog without the flag
 * DUP, and gives new messages the ids of stored ones. So after the backlog a repeat needs that flag.
 *
 * MQTT promises no order of packet ids, but Mosquitto counts them, also for messages that it drops.
 * So a jump decides nothing, and is reported.
 */
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/hash.h"
#include "base/utf8.h"
#include "catalyst/event/build.h"
#include "catalyst/event/check.h"
#include "catalyst/mqtt/internal.h"
#include "os/os.h"

#define SOURCE    "/mqtt"
#define HEARTBEAT "draft.mqtt.heartbeat"
#define PACKET_ID chassis_view_str("mqttid")
#define REPEAT    chassis_view_str("mqttrepeat")
#define QUEUED    chassis_view_str("mqttqueued")
#define ID_PREFIX "%08" PRIx32 "-"
#define WARN_NS   (60 * CHASSIS_NS_PER_S)

enum {
    ID_SIZE = 32,
    CONTENT_TYPE_MAX = 255,
    SHOWN_MAX = 128,   /* bytes of a text in the check; cutting one could split a character */
    COUNTING_MIN = 64, /* consecutive packet ids, which show that the broker counts them */
    SKIPPED_MAX = 64,  /* messages after the newest stored one that may have left no event */
};

const char *const cat_mqtt_doubts[DOUBTS] = {
    [DOUBT_EQUAL] = "the broker seems to have crashed: messages with the packet id, topic and "
                    "payload of stored ones were dropped as repeats, and may have been new",
    [DOUBT_UNKNOWN] = "the broker did not go on after the last stored message, so messages "
                      "may be doubled or missing",
    [DOUBT_GAP] = "the broker has left out packet ids, so its queue has probably lost "
                  "messages: raise max_queued_messages",
};

struct batch {
    struct cat_bridge *bridge;
    struct cat_publish publish;
    struct cat_publish_order order;
    struct cat_publish_event events[];
};

/* ---- what cannot be decided ---- */

static void doubt(struct cat_bridge *b, const struct mqtt_message *m, enum cat_mqtt_doubt why)
{
    int64_t now_ns = cat_clock_wall(cat_broker_clock(b->o->broker));
    if (why != b->row.doubt || llabs(now_ns - b->row.doubt_ns) >= (int64_t)WARN_NS) {
        b->row.doubt = why;
        b->row.doubt_ns = now_ns;
        b->unsaved = true;
        chassis_log_warn(b->o->log, "messages of MQTT are in doubt",
                         chassis_f_str("why", cat_mqtt_doubts[why]),
                         chassis_f_view("topic", m->topic), chassis_f_u64("mqttid", m->packet_id));
    }
}

static void note_heard(struct cat_bridge *b, const struct mqtt_message *m)
{
    for (size_t i = 0; i < b->o->subscribe.n && i < HEARD_BITS; i++) {
        if ((b->row.heard >> i & 1) == 0 &&
            mqtt_matches(cat_bridge_unshared(b->o->subscribe.items[i]),
                         (const char *)m->topic.data)) {
            b->row.heard |= UINT64_C(1) << i;
            b->unsaved = true;
        }
    }
}

/* A broker may begin again at 1 whenever that id is free. */
static void follow_packet_id(struct cat_bridge *b, const struct mqtt_message *m)
{
    if (m->packet_id == 0) {
        return;
    }
    bool follows = m->packet_id == b->last_packet_id + 1;
    if (!follows && m->packet_id != 1) {
        if (b->ids_in_a_row >= COUNTING_MIN) {
            doubt(b, m, DOUBT_GAP);
        } else if (m->resent && b->n_recent == 0) {
            doubt(b, m, DOUBT_UNKNOWN);
        }
    }
    b->ids_in_a_row = follows ? b->ids_in_a_row + 1 : 0;
    b->last_packet_id = m->packet_id;
}

/* Whether the ids of the newest stored messages count up, and this one is far from them. */
static bool jumps(const struct cat_bridge *b, uint16_t packet_id)
{
    if (b->n_recent < 2) {
        return false;
    }
    uint16_t last = (uint16_t)b->recent[(b->n_recent - 1) % RECENT_MAX];
    uint16_t before = (uint16_t)b->recent[(b->n_recent - 2) % RECENT_MAX];
    return last == before + 1 && (uint16_t)(packet_id - last - 1) > SKIPPED_MAX;
}

/* ---- repeats ---- */

/* False for QoS 0, which is never repeated. */
static bool hash_of(const struct cat_event *e, uint32_t *ret_hash)
{
    struct cat_value id;
    if (!cat_event_attribute(e, PACKET_ID, &id) || id.type != CAT_INTEGER) {
        return false;
    }
    uint32_t hash = chassis_crc32c(chassis_crc32c(0, e->subject.data, e->subject.len), e->data.data,
                                   e->data.len);
    *ret_hash = hash << 16 | (uint16_t)id.integer;
    return true;
}

/* A possible repeat is left out, because the ring has its original. */
static void remember(struct cat_bridge *b, const struct cat_event *event)
{
    if (!cat_event_attribute(event, REPEAT, &(struct cat_value){0}) &&
        hash_of(event, &b->recent[b->n_recent % RECENT_MAX])) {
        b->n_recent++;
    }
}

/* The repeats end with the first message that is not one. */
static bool is_repeat(struct cat_bridge *b, const struct mqtt_message *m,
                      const struct cat_event *event)
{
    uint32_t hash;
    if (b->repeat_from == UINT64_MAX || (b->backlog == BACKLOG_OVER && !m->resent) ||
        !hash_of(event, &hash)) {
        return false;
    }
    if (b->repeat_from != 0 && b->repeat_from < b->n_recent &&
        b->recent[b->repeat_from % RECENT_MAX] == hash) {
        b->repeat_from++;
        return true;
    }
    for (uint64_t i = b->n_recent; i > b->repeat_from && b->n_recent - i < RECENT_MAX; i--) {
        if (b->recent[(i - 1) % RECENT_MAX] == hash) {
            b->repeat_from = i;
            return true;
        }
    }
    if (b->repeat_from == 0 && jumps(b, m->packet_id)) {
        doubt(b, m, DOUBT_UNKNOWN);
    }
    b->repeat_from = UINT64_MAX;
    return false;
}

static void on_recalled(struct cat_fetch *fetch, const struct cat_log_event *stored)
{
    struct cat_bridge *b = chassis_container_of(fetch, struct cat_bridge, fetch);
    struct cat_event event;
    char prefix[ID_SIZE];
    snprintf(prefix, sizeof prefix, ID_PREFIX, b->row.session);
    if (cat_event_parse(stored->bytes, &event, NULL) == 0 &&
        chassis_view_is(event.source, SOURCE) &&
        chassis_view_starts_with(event.id, chassis_view_str(prefix))) {
        remember(b, &event);
    }
}

/* A damaged event must not stop the bridge. */
static void on_fetched(struct cat_fetch *fetch, int status, uint64_t next,
                       const struct chassis_error *err)
{
    cat_bridge_end_step(chassis_container_of(fetch, struct cat_bridge, fetch),
                        status != CHASSIS_CORRUPT ? status : 0, err);
}

void cat_messages_recall(struct cat_bridge *b)
{
    struct cat_stream_info info;
    struct chassis_error err = {0};
    if (cat_stream_get(b->o->broker, chassis_view_str(b->o->stream), &info, &err) != 0) {
        cat_bridge_end_step(b, err.code, &err);
        return;
    }
    b->n_recent = 0;
    b->fetch =
        (struct cat_fetch){.stream = chassis_view_str(b->o->stream),
                           .from = info.log.readable + 1 - MIN(info.log.readable, RECENT_MAX),
                           .events_max = RECENT_MAX,
                           .past_retention = true,
                           .event = on_recalled,
                           .done = on_fetched};
    cat_fetch(b->o->broker, &b->fetch);
}

/* ---- storing ---- */

static struct chassis_view event_of(struct cat_bridge *b, const struct mqtt_message *m,
                                    int64_t now_ns, bool may_be_repeat)
{
    const struct cat_value none = {0};
    /* MQTT allows any text there, and CloudEvents only a media type. */
    bool typed = m->content_type.len != 0 && m->content_type.len <= CONTENT_TYPE_MAX &&
                 cat_check_media_type(m->content_type);
    bool queued = !m->retained && (b->backlog != BACKLOG_OVER ||
                                   chassis_os_monotonic_ns() > b->listened_ns + CAT_MQTT_STALL_NS);
    const struct cat_attribute attributes[] = {
        {chassis_view_str("subject"), cat_value_string(m->topic)},
        {chassis_view_str("time"),
         cat_value_timestamp(now_ns / CHASSIS_TIME_S_NS, (int32_t)(now_ns % CHASSIS_TIME_S_NS))},
        {PACKET_ID, m->packet_id != 0 ? cat_value_integer(m->packet_id) : none},
        {CAT_MQTT_RETAIN, m->retained ? cat_value_boolean(true) : none},
        {QUEUED, queued ? cat_value_boolean(true) : none},
        {REPEAT, may_be_repeat ? cat_value_boolean(true) : none},
        {chassis_view_str("datacontenttype"), typed ? cat_value_string(m->content_type) : none},
    };
    bool is_text =
        chassis_utf8_valid(m->payload) && memchr(m->payload.data, 0, m->payload.len) == NULL;
    struct chassis_buf bytes = {0};
    char id[ID_SIZE];
    snprintf(id, sizeof id, ID_PREFIX "%016" PRIx64, b->row.session, b->next_id++);
    const struct cat_event_parts parts = {.id = chassis_view_str(id),
                                          .source = chassis_view_str(SOURCE),
                                          .type = chassis_view_str("mqtt.message"),
                                          .attributes = attributes,
                                          .attribute_count =
                                              sizeof attributes / sizeof attributes[0],
                                          .data_kind = is_text ? CAT_DATA_TEXT : CAT_DATA_BINARY,
                                          .data = m->payload};
    cat_event_build(&parts, &bytes);
    return chassis_arena_take(&b->client.arena, &bytes);
}

static void skip(struct cat_bridge *b, const struct mqtt_message *m, const char *why)
{
    uint64_t now_ns = chassis_now_ns(b->o->loop);
    chassis_counter_add(b->o->skipped, 1);
    if (now_ns >= b->warn_again_ns) {
        b->warn_again_ns = now_ns + WARN_NS;
        b->skipped_ns = cat_clock_wall(cat_broker_clock(b->o->broker));
        snprintf(b->skipped_text, sizeof b->skipped_text,
                 "a message of '%s' was skipped within the last day: %s",
                 m->topic.len <= SHOWN_MAX ? (const char *)m->topic.data : "a long topic",
                 strlen(why) <= SHOWN_MAX ? why : "see the log");
        chassis_log_warn(b->o->log, "a message of MQTT is skipped",
                         chassis_f_view("topic", m->topic), chassis_f_str("why", why));
    }
}

/* False if the stream cannot hold it. The message is then skipped. */
static bool parse_event(struct cat_bridge *b, const struct mqtt_message *m,
                        const struct cat_stream_config *stream, struct chassis_view bytes,
                        struct cat_event *ret_event)
{
    struct chassis_error err = {0};
    if (bytes.len > stream->event_bytes_max ||
        (stream->bytes_max != 0 && bytes.len > stream->bytes_max)) {
        skip(b, m, "it is too large for the stream");
        return false;
    }
    if (cat_event_parse(bytes, ret_event, &err) != 0) {
        skip(b, m, chassis_error_text(&err));
        return false;
    }
    return true;
}

/* False if the message is not to be stored. */
static bool convert_message(struct cat_bridge *b, const struct mqtt_message *m,
                            const struct cat_stream_config *stream, int64_t now_ns,
                            struct cat_event *ret_event)
{
    follow_packet_id(b, m);
    if (cat_bridge_is_command_topic(b, (const char *)m->topic.data)) {
        chassis_counter_add(b->o->ignored, 1);
        return false;
    }
    note_heard(b, m);
    b->got_qos_0 |= m->packet_id == 0 && !m->retained;
    if (!parse_event(b, m, stream, event_of(b, m, now_ns, false), ret_event)) {
        return false;
    }
    if (!is_repeat(b, m, ret_event)) {
        return true;
    }
    if (!m->resent && b->o->stores_repeats) {
        return parse_event(b, m, stream, event_of(b, m, now_ns, true), ret_event);
    }
    chassis_counter_add(b->o->repeated, 1);
    if (!m->resent) {
        doubt(b, m, DOUBT_EQUAL);
    }
    return false;
}

static void on_published(struct cat_publish *publish)
{
    struct batch *batch = chassis_container_of(publish, struct batch, publish);
    struct cat_bridge *b = batch->bridge;
    int status = publish->status;
    for (uint32_t i = 0; i < publish->n_events; i++) {
        if (batch->events[i].status == 0 && batch->events[i].sequence != 0) {
            remember(b, &batch->events[i].event);
            chassis_counter_add(b->o->stored,
                                !chassis_view_is(batch->events[i].event.type, HEARTBEAT));
        } else if (status == 0) {
            status = batch->events[i].status;
        }
    }
    cat_bridge_end_step(b, status, &publish->err);
    free(batch);
}

static int64_t event_time_ns(const struct cat_bridge *b)
{
    struct cat_clock *clock = cat_broker_clock(b->o->broker);
    return clock->has_centre ? cat_clock_centre(clock) : cat_clock_wall(clock);
}

static struct batch *batch_new(struct cat_bridge *b, size_t events_max)
{
    struct batch *batch = chassis_base_zalloc(sizeof *batch + events_max * sizeof batch->events[0]);
    batch->bridge = b;
    batch->publish = (struct cat_publish){.stream = chassis_view_str(b->o->stream),
                                          .events = batch->events,
                                          .order = &batch->order,
                                          .stop_at_refusal = true,
                                          .done = on_published};
    return batch;
}

void cat_messages_store(struct cat_bridge *b)
{
    int64_t now_ns = event_time_ns(b);
    struct chassis_view stream = chassis_view_str(b->o->stream);
    struct chassis_error err = {0};
    struct cat_stream_info info;
    if (cat_stream_get(b->o->broker, stream, &info, &err) != 0) {
        cat_bridge_end_step(b, err.code, &err);
        return;
    }
    struct batch *batch = batch_new(b, b->client.n);
    for (size_t i = 0; i < b->client.n; i++) {
        struct cat_event *event = &batch->events[batch->publish.n_events].event;
        if (convert_message(b, &b->client.messages[i], &info.config, now_ns, event)) {
            batch->publish.n_events++;
        }
    }
    if (batch->publish.n_events != 0) {
        cat_publish(b->o->broker, &batch->publish);
    } else {
        on_published(&batch->publish);
    }
}

/* Its time is when it fell due, so that a stall since then is nobody's silence. Its subject is no
 * valid topic, so no device can pose as the bridge. */
void cat_messages_store_heartbeat(struct cat_bridge *b)
{
    int64_t ns = event_time_ns(b) - (int64_t)(chassis_os_monotonic_ns() - b->heartbeat_ns);
    const struct cat_attribute attributes[] = {
        {chassis_view_str("subject"), cat_value_string(chassis_view_str("#bridge"))},
        {chassis_view_str("time"),
         cat_value_timestamp(ns / CHASSIS_TIME_S_NS, (int32_t)(MAX(ns, 0) % CHASSIS_TIME_S_NS))},
    };
    struct chassis_buf bytes = {0};
    char id[ID_SIZE];
    snprintf(id, sizeof id, ID_PREFIX "%016" PRIx64, b->row.session, b->next_id++);
    const struct cat_event_parts parts = {.id = chassis_view_str(id),
                                          .source = chassis_view_str(SOURCE),
                                          .type = chassis_view_str(HEARTBEAT),
                                          .attributes = attributes,
                                          .attribute_count =
                                              sizeof attributes / sizeof attributes[0],
                                          .data_kind = CAT_DATA_TEXT,
                                          .data = chassis_view_str("{}")};
    cat_event_build(&parts, &bytes);
    struct batch *batch = batch_new(b, 1);
    int rc = cat_event_parse(chassis_arena_take(&b->client.arena, &bytes), &batch->events[0].event,
                             NULL);
    CHASSIS_ASSERT(rc == 0);
    batch->publish.n_events = 1;
    cat_publish(b->o->broker, &batch->publish);
}
