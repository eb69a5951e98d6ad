#include "catalyst/rpc/measure.h"

#include <stdio.h>

#include <chassis/chassis.h>

#include "base/array.h"
#include "metrics/series.h"

#define PERIOD_NS (2 * CHASSIS_NS_PER_S)

enum { EVENTS, BYTES, LAST_SEQUENCE, BEHIND, BLOCKED, FAMILIES };

static struct {
    struct cat_service *service;
    struct chassis_timer timer;
    int64_t now_ns;
    unsigned n_streams;
    struct chassis_series sets[FAMILIES];
} measure = {
    .sets = {
        [EVENTS] = {.name = "catalyst_stream_events", .help = "Events that a stream keeps."},
        [BYTES] = {.name = "catalyst_stream_bytes", .help = "Bytes that a stream keeps."},
        [LAST_SEQUENCE] = {.name = "catalyst_stream_last_sequence",
                           .help = "Sequence of the newest event of a stream."},
        [BEHIND] = {.name = "catalyst_group_behind_seconds",
                    .help = "Age of the oldest event that is due and not done.",
                    .greatest = true},
        [BLOCKED] = {.name = "catalyst_group_webhook_blocked",
                     .help = "1 if a webhook has not given its permission, or is gone."},
    }};

static const char *text_of(struct chassis_view name, char out[CAT_NAME_MAX + 1])
{
    snprintf(out, CAT_NAME_MAX + 1, "%.*s", CHASSIS_VIEW_ARG(name));
    return out;
}

/* There may be a million streams, so the walk ends when the families are full. */
static int add_stream(void *data, const struct cat_stream_info *info)
{
    char name[CAT_NAME_MAX + 1];
    const struct chassis_label label = {"stream", text_of(info->config.name, name)};
    chassis_series_add(&measure.sets[EVENTS], &label, 1, (int64_t)info->events);
    chassis_series_add(&measure.sets[BYTES], &label, 1, (int64_t)info->log.bytes);
    chassis_series_add(&measure.sets[LAST_SEQUENCE], &label, 1, (int64_t)info->log.last);
    return ++measure.n_streams == CHASSIS_SERIES_MAX;
}

static int add_group(void *data, const struct cat_group_info *info)
{
    bool behind =
        info->oldest_ns != 0 && measure.now_ns - info->oldest_ns >= (int64_t)CHASSIS_NS_PER_S;
    bool blocked = info->push != NULL &&
                   (info->push->state == CAT_PUSH_UNVERIFIED || info->push->state == CAT_PUSH_GONE);
    if (!behind && !blocked) {
        return 0;
    }
    char stream[CAT_NAME_MAX + 1], name[CAT_NAME_MAX + 1];
    const struct chassis_label labels[] = {{"stream", text_of(info->config.stream, stream)},
                                           {"group", text_of(info->config.name, name)}};
    if (behind) {
        chassis_series_add(&measure.sets[BEHIND], labels, 2,
                           (measure.now_ns - info->oldest_ns) / (int64_t)CHASSIS_NS_PER_S);
    }
    if (blocked) {
        chassis_series_add(&measure.sets[BLOCKED], labels, 2, 1);
    }
    return 0;
}

static void on_timer(struct chassis_timer *timer)
{
    const struct cat_service *s = measure.service;
    const struct chassis_view none = {0};
    if (!s->closed && s->groups != NULL) {
        measure.n_streams = 0;
        measure.now_ns = cat_clock_wall(cat_broker_clock(s->broker));
        cat_stream_list(s->broker, none, none, add_stream, NULL);
        cat_group_list(s->groups, none, none, none, add_group, NULL);
    }
    for (size_t i = 0; i < ARRAY_LEN(measure.sets); i++) {
        chassis_series_publish(&measure.sets[i]);
    }
    chassis_post_after(s->loop, timer, PERIOD_NS);
}

static int start(struct chassis *c, void *data, struct chassis_error *err)
{
    measure.timer.run = on_timer;
    on_timer(&measure.timer);
    return 0;
}

static void stop(struct chassis *c, void *data)
{
    chassis_cancel(chassis_loop(c), &measure.timer);
}

void cat_measure_add(struct chassis *c, struct cat_service *service)
{
    measure.service = service;
    chassis_with_runner(c, &(struct chassis_runner){.start = start, .stop = stop});
}
