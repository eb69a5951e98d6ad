/* Events of the type mqtt.publish become messages, one at a time.
 *
 * The bridge is a member of its consumer group only while it is connected. So commands wait and expire
 * in their stream, and an outage uses up no deliveries.
 */
#include <stdio.h>

#include "catalyst/mqtt/internal.h"

#define GROUP chassis_view_str("draft.mqtt")

/* ---- on the loop ---- */

static void on_deliver(void *bridge, const struct cat_log_event *stored, uint32_t attempt)
{
    struct cat_bridge *b = bridge;
    chassis_buf_clear(&b->command);
    chassis_buf_append_view(&b->command, stored->bytes);
    b->answer = (struct cat_answer){.sequence = stored->sequence, .kind = CAT_ACK};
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
        cat_member_credit(b->member, 1);
    }
    cat_bridge_end_step(b, rc, &err);
}

static void settle(struct cat_bridge *b)
{
    chassis_counter_add(b->answer.kind == CAT_ACK ? b->o->published : b->o->denied,
                        b->command_sent);
    b->has_command = b->command_sent = false;
    if (b->member != NULL) {
        cat_member_answer(b->member, &b->answer);
        cat_member_credit(b->member, 1);
    }
    cat_bridge_end_step(b, 0, NULL);
}

static void settle_sent(struct cat_bridge *b)
{
    if (b->client.denial != NULL) {
        snprintf(b->denial, sizeof b->denial, "the broker refuses it: %s", b->client.denial);
        b->answer.kind = b->client.denial_may_pass ? CAT_NACK : CAT_TERM;
        b->answer.reason = chassis_view_str(b->denial);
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

static int send_command(struct cat_bridge *b)
{
    struct cat_event event;
    if (cat_event_parse(chassis_buf_view(&b->command), &event, NULL) != 0 ||
        !chassis_view_is(event.type, "mqtt.publish")) {
        return cat_bridge_run(b, settle); /* it is for other consumers */
    }
    const char *topic =
        event.subject.len != 0 ? chassis_arena_text(&b->client.arena, event.subject) : "";
    for (size_t i = 0; i < b->o->publish.n; i++) {
        if (mqtt_matches(b->o->publish.items[i], topic)) {
            b->command_sent = true;
            return mqtt_publish(&b->client, topic, event.data, &b->error);
        }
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
