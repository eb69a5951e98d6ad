/* Commands. Catalyst itself is the member of each device's consumer group, also while the device sleeps.
 * So a call that does not wait finds its commands, and a long sleep uses up no deliveries. */
#include "access/rules.h"
#include "base/bytes.h"
#include "base/hash.h"
#include "catalyst/devices/internal.h"

#define STREAM chassis_view_str("commands")
enum { PREFETCH = CAT_ENTRIES_EACH, ACK_WAIT_MS = 3600000 };

struct command {
    struct chassis_list link;
    struct cat_device_command is;
    int64_t expiry_ns; /* as in the event; INT64_MAX = none */
    bool fits, sent, forwarded;
    bool is_change; /* a dead letter of one of Blueprint's changes */
};

static struct command *find(struct cat_device *d, uint64_t sequence)
{
    chassis_list_foreach (link, &d->commands) {
        struct command *c = chassis_list_entry(link, struct command, link);
        if (c->is.sequence == sequence) {
            return c;
        }
    }
    return NULL;
}

static int answer(struct cat_device *d, const struct command *c, enum cat_answer_kind kind,
                  const char *reason)
{
    return cat_member_answer(d->member, &(struct cat_answer){.sequence = c->is.sequence,
                                                             .kind = kind,
                                                             .reason = chassis_view_str(reason)});
}

/* Acknowledges a command, or makes it a dead letter if there is a reason. */
static void settle(struct cat_device *d, struct command *c, const char *reason)
{
    answer(d, c, reason != NULL ? CAT_TERM : CAT_ACK, reason);
    chassis_counter_add(d->all->metrics.refused, reason != NULL);
    cat_member_credit(d->member, 1);
    chassis_list_remove(&c->link);
    free(c);
}

static bool is_dead_change(const struct cat_event *e)
{
    struct cat_value value;
    return access_is_change_type(e->type) &&
           (cat_event_attribute(e, chassis_view_str("deadstream"), &value) ||
            cat_event_attribute(e, chassis_view_str("deadreplay"), &value));
}

static void on_deliver(void *data, const struct cat_log_event *stored, uint32_t attempt)
{
    struct cat_device *d = data;
    struct cat_event e;
    uint8_t origin[16];
    if (find(d, stored->sequence) != NULL) {
        cat_member_credit(d->member, 1);
        return;
    }
    struct command *c = chassis_base_zalloc(sizeof *c);
    chassis_list_append(&d->commands, &c->link);
    chassis_put_le64(origin, stored->sequence);
    chassis_put_le64(origin + 8, d->row.command_stream);
    c->is.sequence = stored->sequence;
    c->is.fingerprint = chassis_crc32c(chassis_crc32c(0, origin, sizeof origin), stored->bytes.data,
                                       stored->bytes.len);
    c->is.fingerprint += c->is.fingerprint == 0;
    c->fits = cat_event_parse(stored->bytes, &e, NULL) == 0 && e.type.len <= CAT_DEVICE_WORD_MAX &&
              e.data.len <= CAT_DEVICE_COMMAND_MAX;
    if (c->fits) {
        c->is_change = is_dead_change(&e);
        c->expiry_ns = e.has_expirytime ? cat_timestamp_ns(e.expirytime) : INT64_MAX;
        c->forwarded = cat_event_is_forwarded(&e);
        c->is.len = (uint32_t)e.data.len;
        memcpy(c->is.type, e.type.data, e.type.len);
    }
    if (c->is.len != 0) {
        memcpy(c->is.data, e.data.data, c->is.len);
    }
}

static void on_flush(void *data)
{
    cat_device_wake(data);
}

static void on_ended(void *data, int status, const struct chassis_error *err)
{
    struct cat_device *d = data;
    d->member = NULL;
    d->answers_unsaved = false;
    chassis_list_foreach_safe (link, &d->commands) {
        free(chassis_list_entry(link, struct command, link));
    }
    chassis_list_init(&d->commands);
}

void cat_commands_leave(struct cat_device *d)
{
    if (d->member != NULL) {
        cat_member_leave(d->member);
        on_ended(d, 0, NULL);
    }
}

static bool is_removed(const struct cat_device *d, const struct command *c)
{
    struct cat_stream_info stream;
    return cat_stream_get(d->all->options.broker, STREAM, &stream, NULL) == 0 &&
           c->is.sequence < stream.log.first;
}

void cat_commands_renew(struct cat_device *d)
{
    const struct cat_devices_options *o = &d->all->options;
    struct cat_clock *clock = cat_broker_clock(o->broker);
    chassis_list_foreach_safe (link, &d->commands) {
        struct command *c = chassis_list_entry(link, struct command, link);
        if (is_removed(d, c)) {
            cat_device_warn(d, "a command is withdrawn",
                            "a purge or a limit of the stream 'commands' has removed it");
            settle(d, c, NULL);
        } else if (!c->fits) {
            settle(d, c, "too large for a device: a type may have 31 bytes and data 64");
        } else if (c->is_change && o->has_rules != NULL && o->has_rules(o->rules_data)) {
            settle(d, c, "the access rules give a device none of Blueprint's changes");
        } else if (cat_clock_expiry_of(clock, c->expiry_ns, c->forwarded) <=
                       cat_clock_settled(clock) ||
                   answer(d, c, CAT_IN_PROGRESS, NULL) != 0) {
            settle(d, c, NULL); /* expired, or the group was moved past it */
        }
    }
}

void cat_commands_fill(struct cat_device *d, uint32_t max, struct cat_device_reply *reply)
{
    chassis_list_foreach (link, &d->commands) {
        struct command *c = chassis_list_entry(link, struct command, link);
        if (!d->answers_unsaved && reply->n_commands < max &&
            reply->n_commands < CAT_DEVICE_COMMANDS) {
            c->sent = true;
            reply->commands[reply->n_commands++] = &c->is;
        }
    }
}

static void on_group_written(void *data, int status, const struct chassis_error *err)
{
    struct cat_device *d = data;
    if (status != 0) {
        cat_device_warn(d, "the consumer group for commands cannot be written",
                        chassis_error_text(err));
    }
    d->check_group = d->check_group || (status == 0 && d->member == NULL);
    cat_devices_release(d->all, d);
}

static void on_answers_saved(void *data, int status, const struct chassis_error *err)
{
    struct cat_device *d = data;
    d->answers_unsaved = status != 0 && d->member != NULL;
    on_group_written(d, status, err);
}

/* A device remembers only its last commands. So it gets new ones when the answers are durable. */
static void save_answers(struct cat_device *d)
{
    cat_devices_hold(d->all, d);
    cat_member_save(d->member, on_answers_saved, d);
}

/* An answer to a command that this process has not sent is ignored. The command is sent again. */
void cat_commands_answer(struct cat_device *d, const struct cat_exchange *x)
{
    bool any = false;
    for (const struct cat_device_answer *a = x->answers; a < x->answers + x->n_answers; a++) {
        struct command *c = find(d, a->sequence);
        if (c != NULL && c->sent) {
            char reason[40];
            snprintf(reason, sizeof reason, "the device answered %d", a->result);
            chassis_counter_add(d->all->metrics.done, a->result >= 0);
            settle(d, c, a->result < 0 ? reason : NULL);
            any = true;
        }
    }
    if (any || d->answers_unsaved) {
        save_answers(d);
    }
}

/* After a restart, commands come in another order. Sending a new one first would make the device
 * forget completed commands that are still queued. */
void cat_commands_skip_done(struct cat_device *d, const struct cat_exchange *x)
{
    bool any = false;
    chassis_list_foreach_safe (link, &d->commands) {
        struct command *c = chassis_list_entry(link, struct command, link);
        for (size_t i = 0; i < CAT_DEVICE_COMMANDS; i++) {
            if (x->fingerprints[i] == c->is.fingerprint) {
                chassis_counter_add(d->all->metrics.done, 1);
                settle(d, c, NULL);
                any = true;
                break;
            }
        }
    }
    if (any) {
        save_answers(d);
    }
}

/* ---- the consumer group ---- */

uint32_t cat_commands_count(const struct cat_device *d)
{
    struct cat_group_info group;
    int rc = cat_group_get(d->all->options.groups, STREAM, chassis_view_str(d->name), &group, NULL);
    return rc == 0 ? group.in_flight + group.waiting : 0;
}

/* 0 if the consumer group exists; CHASSIS_ALREADY_EXISTS if it has another filter. */
static int look_up(struct cat_devices *all, const char *name, struct chassis_error *err)
{
    struct cat_group_info group;
    struct chassis_buf filter = {0};
    int rc = cat_group_get(all->options.groups, STREAM, chassis_view_str(name), &group, NULL);
    all->options.subject_filter(name, &filter);
    if (rc == 0 && !chassis_view_eq(group.config.filter, chassis_buf_view(&filter))) {
        rc = chassis_error_set(
            err, CHASSIS_ALREADY_EXISTS,
            "group 'commands/%s' is not that of a device: delete it, or choose another name", name);
    }
    chassis_buf_fini(&filter);
    return rc;
}

/* The number of the stream "commands"; 0 if it does not exist. */
static uint32_t stream_number(const struct cat_devices *all)
{
    struct cat_stream_info stream;
    return cat_stream_get(all->options.broker, STREAM, &stream, NULL) == 0 ? stream.number : 0;
}

int cat_commands_admit(struct cat_devices *all, const char *name, uint32_t *ret_stream,
                       struct chassis_error *err)
{
    if (look_up(all, name, err) == CHASSIS_ALREADY_EXISTS) {
        return CHASSIS_ALREADY_EXISTS;
    }
    *ret_stream = stream_number(all);
    return 0;
}

/* If the stream is newer than the device, the consumer group starts at its first command. */
static void create(struct cat_device *d, uint32_t stream)
{
    struct chassis_buf filter = {0};
    d->all->options.subject_filter(d->name, &filter);
    struct cat_group_config config = {
        .stream = STREAM,
        .name = chassis_view_str(d->name),
        .description = chassis_view_str("Commands for the device of this name."),
        .start.kind = stream != d->row.command_stream ? CAT_START_EARLIEST : CAT_START_NEW,
        .filter = chassis_buf_view(&filter),
        .ack_wait_ms = ACK_WAIT_MS,
        .deliveries_max = CAT_DELIVERIES_MAX, /* each start of Catalyst uses one */
    };
    cat_devices_hold(d->all, d);
    cat_group_create(d->all->options.groups, &config, on_group_written, d);
    chassis_buf_fini(&filter);
}

static int join(struct cat_device *d, uint32_t stream, struct chassis_error *err)
{
    static const struct cat_member_ops ops = {
        .deliver = on_deliver, .flush = on_flush, .ended = on_ended};
    struct cat_member_options options = {.stream = STREAM,
                                         .group = chassis_view_str(d->name),
                                         .name = chassis_view_str("device"),
                                         .ops = &ops,
                                         .data = d};
    uint64_t next;
    int rc = cat_member_join(d->all->options.groups, &options, &d->member, &next, err);
    if (rc == 0) {
        d->dirty = d->dirty || d->row.command_stream != stream;
        d->row.command_stream = stream;
        cat_member_credit(d->member, PREFETCH);
    }
    return rc;
}

void cat_commands_reconcile(struct cat_device *d)
{
    struct chassis_error err = {0};
    uint32_t stream = stream_number(d->all);
    if (d->row.removed) {
        cat_commands_leave(d);
    }
    if (stream == 0 || d->member != NULL) {
        return;
    }
    int rc = look_up(d->all, d->name, &err);
    if (d->row.removed) {
        if (rc == 0) {
            cat_devices_hold(d->all, d);
            cat_group_delete(d->all->options.groups, STREAM, chassis_view_str(d->name),
                             on_group_written, d);
        }
    } else if (rc == CHASSIS_NOT_FOUND) {
        create(d, stream);
    } else if (rc != 0 || join(d, stream, &err) != 0) {
        cat_device_warn(d, "a device gets no commands", chassis_error_text(&err));
    }
}
