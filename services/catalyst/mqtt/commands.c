/* Events of the type mqtt.publish become messages, one at a time.
 *
 * The bridge is a member of its consumer group only while it is connected. So commands wait and expire
 * in their stream, and an outage uses up no deliveries.
 *
 * A command that finds no subscriber is deferred, which uses up none either. Its time for retries runs
 * from when it could first have been sent. So those that wait behind it do not add theirs to it.
 */
#include <stdio.h>
#include <sys/param.h>

#include "catalyst/mqtt/internal.h"
#include "os/os.h"

#define GROUP chassis_view_str("draft.mqtt")

enum { RETRY_MIN_MS = 500, RETRY_MAX_MS = 10000 };

/* ---- on the loop ---- */

/* Reads the command's times here, because the clock belongs to the loop. */
static void read_times(struct cat_bridge *b, const struct cat_log_event *stored)
{
    struct cat_clock *clock = cat_broker_clock(b->o->broker);
    struct cat_event event;
    b->expiry_ns = 0;
    if (cat_event_parse(stored->bytes, &event, NULL) != 0) {
        return;
    }
    int64_t stored_ns = cat_clock_stored(clock, stored),
            due_ns = cat_clock_due(clock, stored, &event);
    int64_t expiry_ns = cat_clock_expiry(clock, &event), now_ns = cat_clock_settled(clock);
    b->waiting_since_ns = MAX(b->joined_ns, MAX(stored_ns, due_ns));
    if (expiry_ns != INT64_MAX) {
        b->expiry_ns =
            chassis_os_monotonic_ns() + (uint64_t)MAX(expiry_ns, now_ns) - (uint64_t)now_ns;
    }
}

static void on_deliver(void *bridge, const struct cat_log_event *stored, uint32_t attempt)
{
    struct cat_bridge *b = bridge;
    chassis_buf_clear(&b->command);
    chassis_buf_append_view(&b->command, stored->bytes);
    b->answer = (struct cat_answer){.sequence = stored->sequence, .kind = CAT_ACK};
    read_times(b, stored);
    b->has_command = true;
}

static void on_flush(void *bridge)
{
    cat_bridge_wake(bridge);
}

static void on_ended(void *bridge, int status, const struct chassis_error *err)
{
    struct cat_bridge *b = bridge;
    b->member = NULL;
    b->member_ended = true;
}

static void create_group(struct cat_bridge *b)
{
    const struct cat_group_config config = {.stream = chassis_view_str(b->o->commands),
                                            .name = GROUP,
                                            .description =
                                                chassis_view_str("commands for the MQTT broker"),
                                            .start.kind = CAT_START_EARLIEST,
                                            .ordered_by_key = true};
    struct cat_group_info info;
    if (cat_group_get(b->o->groups, config.stream, config.name, &info, NULL) == 0) {
        cat_bridge_end_step(b, 0, NULL);
    } else {
        cat_group_create(b->o->groups, &config, cat_bridge_end_step, b);
    }
}

static void join_group(struct cat_bridge *b)
{
    static const struct cat_member_ops ops = {
        .deliver = on_deliver, .flush = on_flush, .ended = on_ended};
    const struct cat_member_options options = {.stream = chassis_view_str(b->o->commands),
                                               .group = GROUP,
                                               .name = chassis_view_str("bridge"),
                                               .ops = &ops,
                                               .data = b};
    struct chassis_error err = {0};
    int rc = cat_member_join(b->o->groups, &options, &b->member, &(uint64_t){0}, &err);
    if (rc == 0) {
        b->joined_ns = cat_clock_now(cat_broker_clock(b->o->broker));
        cat_member_credit(b->member, 1);
    }
    cat_bridge_end_step(b, rc, &err);
}

static void settle(struct cat_bridge *b)
{
    b->has_command = b->command_sent = false;
    if (b->member != NULL) {
        cat_member_answer(b->member, &b->answer);
        cat_member_credit(b->member, 1);
    }
    cat_bridge_end_step(b, 0, NULL);
}

/* Answers with a retry, or with a dead letter once there is no hope or no time left. */
static void answer_failure(struct cat_bridge *b, bool may_pass)
{
    int64_t waited_ms = (cat_clock_now(cat_broker_clock(b->o->broker)) - b->waiting_since_ns) /
                        (int64_t)CHASSIS_NS_PER_MS;
    b->answer.reason = chassis_view_str(b->denial);
    if (may_pass && waited_ms < (int64_t)b->o->retry_ms) {
        b->answer.kind = CAT_DEFER;
        b->answer.delay_ms = (uint32_t)MIN(MAX(waited_ms / 2, RETRY_MIN_MS), RETRY_MAX_MS);
        chassis_counter_add(b->o->retried, 1);
    } else {
        /* A temporary refusal still has the deliveries of its group. */
        b->answer.kind = b->client.denial_may_pass ? CAT_NACK : CAT_TERM;
        chassis_counter_add(b->o->denied, 1);
    }
}

static void settle_sent(struct cat_bridge *b)
{
    if (b->client.denial != NULL) {
        snprintf(b->denial, sizeof b->denial, "the broker refuses it: %s", b->client.denial);
        answer_failure(b, b->client.denial_may_pass);
    } else if (b->client.no_subscriber && !b->command_retained && b->o->retry_ms != 0) {
        snprintf(b->denial, sizeof b->denial,
                 "nobody has subscribed to its topic within catalyst.mqtt.retry-time");
        answer_failure(b, true);
    } else {
        chassis_counter_add(b->o->published, 1);
    }
    settle(b);
}

void cat_bridge_commands_leave(struct cat_bridge *b)
{
    if (b->member != NULL && b->has_command && !b->command_sent) {
        b->answer.kind = CAT_DEFER;
        cat_member_answer(b->member, &b->answer);
    }
    if (b->member != NULL) {
        cat_member_leave(b->member);
    }
    b->member = NULL;
    b->member_ended = b->has_command = b->command_sent = false;
    cat_bridge_end_step(b, 0, NULL);
}

/* ---- on the thread ---- */

int cat_bridge_commands_join(struct cat_bridge *b)
{
    if (b->o->publish.n == 0) {
        return 0;
    }
    int rc = cat_bridge_run(b, create_group);
    return rc != 0 ? rc : cat_bridge_run(b, join_group);
}

/* An attribute is a text if it came by dctl or in a header of HTTP. */
static bool asks_to_retain(const struct cat_event *event)
{
    struct cat_value value;
    return cat_event_attribute(event, CAT_MQTT_RETAIN, &value) &&
           ((value.type == CAT_BOOLEAN && value.boolean) ||
            (value.type == CAT_STRING && chassis_view_is(value.text, "true")));
}

static int publish_command(struct cat_bridge *b, const char *topic, const struct cat_event *event)
{
    struct mqtt_publication p = {
        .topic = topic, .payload = event->data, .retain = asks_to_retain(event)};
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (b->expiry_ns != 0 && b->expiry_ns <= now_ns) {
        return cat_bridge_run(b, settle);
    }
    if (b->expiry_ns != 0) {
        p.expiry_s = (uint32_t)MIN(MAX((b->expiry_ns - now_ns) / CHASSIS_NS_PER_S, 1), UINT32_MAX);
    }
    if (event->datacontenttype.len != 0) {
        p.content_type = chassis_arena_text(&b->client.arena, event->datacontenttype);
    }
    b->command_sent = true;
    b->command_retained = p.retain;
    return mqtt_publish(&b->client, &p, &b->error);
}

static int send_command(struct cat_bridge *b)
{
    struct cat_event event;
    if (cat_event_parse(chassis_buf_view(&b->command), &event, NULL) != 0 ||
        !chassis_view_is(event.type, "mqtt.publish")) {
        return cat_bridge_run(b, settle); /* it is for other consumers */
    }
    const char *topic =
        event.subject.len != 0 ? chassis_arena_text(&b->client.arena, event.subject) : "";
    if (cat_bridge_is_command_topic(b, topic)) {
        return publish_command(b, topic, &event);
    }
    b->answer.kind = CAT_TERM;
    b->answer.reason = chassis_view_str("its subject is no topic of catalyst.mqtt.publish");
    return cat_bridge_run(b, settle);
}

int cat_bridge_commands_advance(struct cat_bridge *b)
{
    if (b->member_ended) {
        return chassis_error_set(&b->error, CHASSIS_NOT_FOUND,
                                 "the consumer group of its commands was deleted");
    }
    if (b->command_sent) {
        return b->client.published ? cat_bridge_run(b, settle_sent) : 0;
    }
    return b->has_command ? send_command(b) : 0;
}
