/* What a watch of service_discovery sees: the feed of its transitions. */
#include "watch.h"

#include "base/bytes.h"
#include "../machine.h"

void bp_sd_watch_filter(const struct bp_sd_filter *filter, struct chassis_buf *out)
{
    chassis_buf_append_byte(out, (uint8_t)filter->type);
    chassis_buf_append_view(out, filter->text);
}

static struct bp_sd_filter parse(const struct chassis_buf *bytes)
{
    return (struct bp_sd_filter){(enum bp_sd_filter_type)bytes->data[0],
                                 chassis_view(bytes->data + 1, bytes->len - 1)};
}

static void add(struct replica_feed_batch *batch, const struct bp_sd_transition *t,
                uint64_t revision)
{
    struct bp_sd_transition *copy = chassis_arena_alloc(&batch->arena, sizeof *copy);
    *copy = *t;
    replica_feed_batch_add(batch, copy, revision, 512);
}

static int event(struct replica_feed_group *group, struct replica_position at,
                 struct chassis_view key, struct chassis_view value,
                 struct replica_feed_batch *batch, struct chassis_error *err)
{
    struct bp_sd_filter filter = parse(&group->filter);
    struct bp_sd_transition t;
    int r = replica_store_decode(&bp_transitions, key, value, &batch->arena, &t, err);
    if (r == 0 && bp_sd_matches(&filter, &t.process)) {
        t.revision = at.revision;
        add(batch, &t, at.revision);
    }
    return r;
}

struct snapshot {
    struct replica_feed_batch *batch;
    struct bp_sd_filter filter;
};

static int each_process(const struct bp_sd_process *process, void *data)
{
    struct snapshot *s = data;
    struct bp_sd_transition t = {
        .type = BP_SD_EVENT_JOINED, .time_ns = process->changed_ns, .process = *process};
    add(s->batch, &t, s->batch->revision);
    return 0;
}

static int snapshot(struct replica_feed *feed, struct replica_feed_group *group,
                    struct replica_feed_batch *batch, struct chassis_error *err)
{
    struct snapshot s = {batch, parse(&group->filter)};
    struct bp_sd_transition mark = {.type = BP_SD_EVENT_RESYNC, .revision = batch->revision};
    if (batch->kind == REPLICA_FEED_RESYNC) {
        add(batch, &mark, batch->revision);
    }
    struct bp_sd *sd = &bp_of(feed->replica)->sd;
    int r = bp_lookup_each(&sd->lookup, batch->txn, &s.filter, chassis_view("", 0), &batch->arena,
                           each_process, &s, err);
    mark.type = BP_SD_EVENT_SYNCED;
    add(batch, &mark, batch->revision);
    return r;
}

const struct replica_history bp_sd_history = {.table = &bp_transitions,
                                              .keep = BP_SD_TRANSITIONS_MAX,
                                              .logger = "blueprint.service_discovery",
                                              .event = event,
                                              .snapshot = snapshot};
