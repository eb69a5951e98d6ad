/* Metrics of groups: CAT_MEASURED_MAX - 1 groups by name, the others together. All series are
 * replaced at each measurement, so those of a deleted group end. */
#include <stdio.h>
#include <sys/param.h>

#include "catalyst/groups/internal.h"
#include "metrics/series.h"

enum { LAG = CAT_MEASURES, LAG_MAX, FAMILIES };

static const struct chassis_series families[FAMILIES] = {
    [CAT_MEASURE_DELIVERED] = {"catalyst_group_delivered_total", "Deliveries to members."},
    [CAT_MEASURE_REDELIVERED] = {"catalyst_group_redelivered_total",
                                 "Deliveries beyond the first of an event."},
    [CAT_MEASURE_ACKS] = {"catalyst_group_acks_total", "Events acknowledged."},
    [CAT_MEASURE_NACKS] = {"catalyst_group_nacks_total", "Negative answers."},
    [CAT_MEASURE_DEAD] = {"catalyst_group_dead_letters_total", "Events stored as dead letters."},
    [CAT_MEASURE_LOST] = {"catalyst_group_lost_total",
                          "Events the stream removed before they were done."},
    [LAG] = {"catalyst_group_lag", "Events of the stream the group has not done."},
    [LAG_MAX] = {"catalyst_group_lag_max", "The greatest lag of the groups that share one series."},
};

static void schedule_measurement(struct cat_groups *all)
{
    if (!all->measuring && !all->closing) {
        all->measuring = true;
        chassis_post_after(all->options.loop, &all->measure_timer,
                           CAT_MEASURE_MS * CHASSIS_NS_PER_MS);
    }
}

void cat_group_measured(struct cat_group *g)
{
    CHASSIS_ASSERT(!g->has_series);
    g->has_series = g->all->n_measured < CAT_MEASURED_MAX - 1;
    g->all->n_measured += g->has_series;
    g->all->others_exist |= !g->has_series;
    schedule_measurement(g->all);
}

void cat_group_unmeasured(struct cat_group *g)
{
    g->all->n_measured -= g->has_series;
    g->has_series = false;
}

void cat_groups_end_series(struct cat_groups *all)
{
    chassis_cancel(all->options.loop, &all->measure_timer);
    for (unsigned i = 0; i < FAMILIES; i++) {
        struct chassis_series empty = families[i];
        chassis_series_publish(&empty);
    }
}

void cat_group_measure(struct cat_group *g, enum cat_measure measure, uint64_t n)
{
    (g->has_series ? g->counts : g->all->others_counts)[measure] += n;
}

static void add_series(struct chassis_series sets[FAMILIES], const struct chassis_label labels[2],
                       const uint64_t counts[CAT_MEASURES], uint64_t lag)
{
    for (unsigned i = 0; i < CAT_MEASURES; i++) {
        chassis_series_add(&sets[i], labels, 2, (int64_t)counts[i]);
    }
    chassis_series_add(&sets[LAG], labels, 2, (int64_t)lag);
}

static void add_group(struct chassis_series sets[FAMILIES], const struct cat_group *g, uint64_t lag)
{
    char stream[CAT_NAME_MAX + 1], name[CAT_NAME_MAX + 1];
    snprintf(stream, sizeof stream, "%.*s", CHASSIS_VIEW_ARG(g->config.stream));
    snprintf(name, sizeof name, "%.*s", CHASSIS_VIEW_ARG(g->config.name));
    add_series(sets, (struct chassis_label[]){{"stream", stream}, {"group", name}}, g->counts, lag);
}

void cat_groups_measure(struct chassis_timer *timer)
{
    static const struct chassis_label others[] = {{"stream", ""}, {"group", "other"}};
    struct cat_groups *all = chassis_container_of(timer, struct cat_groups, measure_timer);
    struct cat_stream_info stream = {0};
    struct chassis_series sets[FAMILIES];
    uint64_t sum = 0, max = 0;
    memcpy(sets, families, sizeof sets);
    all->measuring = false;
    cat_groups_follow_wall_clock(all);
    for (size_t i = 0; i < all->n; i++) {
        struct cat_group *g = all->sorted[i];
        cat_group_save_passed(g);
        if (g->stream_number != stream.number && /* the groups are sorted by stream */
            cat_stream_get(all->options.broker, g->config.stream, &stream, NULL) != 0) {
            stream = (struct cat_stream_info){0};
        }
        uint64_t lag = stream.number != 0 ? cat_group_lag_in(g, &stream) : 0;
        if (g->has_series) {
            add_group(sets, g, lag);
        } else {
            sum += lag;
            max = MAX(lag, max);
        }
    }
    if (all->others_exist) {
        add_series(sets, others, all->others_counts, sum);
        chassis_series_add(&sets[LAG_MAX], others, 2, (int64_t)max);
    }
    for (unsigned i = 0; i < FAMILIES; i++) {
        chassis_series_publish(&sets[i]);
    }
    if (all->n != 0) {
        schedule_measurement(all);
    }
}
