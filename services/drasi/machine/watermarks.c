#include "drasi/machine/watermarks.h"

#include <sys/param.h>

/* If no command came for so long although a timer was due, Drasi was not running. */
enum { OUTAGE_MS = 2000 };

static struct drs_source_progress progress_of(struct drs_machine *m, uint64_t source)
{
    return source == m->source ? *m->progress : drs_stored_source(m, source);
}

static void set_progress(struct drs_machine *m, uint64_t source,
                         const struct drs_source_progress *progress)
{
    if (source == m->source) {
        *m->progress = *progress;
    }
    drs_store_source(m, source, progress);
}

/* --- builds --- */

static bool has_timers(const struct drs_machine *m, const struct drs_part *build)
{
    return drs_has_watermarks(m) && build->plan->query->clock.has_timers;
}

/* Returns one outage that covers both if they overlap, and otherwise the earlier one. */
static struct drs_outage join_outages(struct drs_outage a, struct drs_outage b)
{
    if (a.resumed_ms == 0 || b.grace_end_ms <= a.began_ms) {
        return b;
    }
    if (a.grace_end_ms <= b.began_ms) {
        return a;
    }
    return (struct drs_outage){MIN(a.began_ms, b.began_ms), MAX(a.resumed_ms, b.resumed_ms),
                               MAX(a.grace_end_ms, b.grace_end_ms)};
}

static struct drs_outage find_outage(struct drs_machine *m, const struct drs_part *build)
{
    struct drs_outage outage = {0};
    for (size_t i = 0; i < build->plan->n_inputs; i++) {
        struct drs_outage own = progress_of(m, build->sources[i]).outage;
        if (own.grace_end_ms > build->watermarks.timers_ms) {
            outage = join_outages(outage, own);
        }
    }
    outage.began_ms = MAX(outage.began_ms, m->wall_ms - build->wait_max_ms);
    return outage;
}

const struct drs_watermarks *drs_build_watermarks(struct drs_machine *m, struct drs_part *build)
{
    struct drs_watermarks *w = &build->watermarks;
    if (w->generation == m->watermarks_generation) {
        return w;
    }
    *w = (struct drs_watermarks){m->watermarks_generation, .sources_ms = m->wall_ms,
                                 .data_ms = m->wall_ms, .grace_end_ms = INT64_MAX};
    int64_t last_grace_end_ms = INT64_MIN;
    for (size_t i = 0; has_timers(m, build) && i < build->plan->n_inputs; i++) {
        struct drs_source_progress source = progress_of(m, build->sources[i]);
        int64_t ms = drs_source_watermark_ms(&source, m->wall_ms);
        if (ms < w->sources_ms) {
            w->sources_ms = ms;
            w->slowest = (uint32_t)i;
        }
        if (source.grace_end_ms > m->wall_ms) {
            w->grace_end_ms = MIN(w->grace_end_ms, source.grace_end_ms);
        }
        w->data_ms = MIN(w->data_ms, MAX(ms, source.snapshot_ms));
        last_grace_end_ms = MAX(last_grace_end_ms, source.outage.grace_end_ms);
    }
    w->timers_ms = MAX(w->sources_ms, m->wall_ms - build->wait_max_ms);
    if (last_grace_end_ms > w->timers_ms) {
        w->outage = find_outage(m, build);
    }
    return w;
}

void drs_run_set_times(struct drs_machine *m, struct drs_part *build, struct drs_run *run)
{
    int64_t clock_ms = m->meta.clock_ms;
    run->now_ms = run->watermark_ms = run->newest_ms = clock_ms;
    if (!has_timers(m, build)) {
        return;
    }
    const struct drs_watermarks *w = drs_build_watermarks(m, build);
    int64_t known_ms = w->sources_ms;
    run->watermark_ms = w->timers_ms;
    run->newest_ms = m->present_ms;
    run->uncertain_ms = m->set.uncertain_ms;
    run->has_grace = drs_postpones_timers(m);
    run->outage = w->outage;
    run->wait_max_ms = build->wait_max_ms;
    switch (m->set.cause) {
    case DRS_SET_OF_TIMERS:
        run->now_ms = m->set.time_ms;
        break;
    case DRS_SET_OF_SOURCE:
        known_ms = MAX(known_ms, m->set.time_ms);
        run->now_ms = MIN(clock_ms, MAX(w->timers_ms, known_ms));
        break;
    case DRS_SET_OF_WALK:
        run->now_ms = MIN(clock_ms, MAX(w->timers_ms, w->data_ms));
        if (w->outage.resumed_ms != 0 && run->predecessor == 0) {
            run->now_ms = MIN(run->now_ms, w->outage.began_ms); /* later moments get timers */
        }
        return;
    }
    if (run->now_ms > known_ms && build->wait_max_ms != 0 && run->predecessor == 0) {
        drs_part_progress(m, build)->overdue_ms = m->wall_ms;
        drs_part_progress(m, build)->overdue_input = w->slowest;
    }
}

/* A source of kind Query has its watermark from the sources of that query. There are no cycles. */
static void request_of_query(struct drs_machine *m, struct chassis_view name)
{
    struct drs_resource query, source;
    if (!drs_stored_resource(m, DRS_KIND_QUERY, name, &query)) {
        return;
    }
    const struct drs_subscription *subscriptions = query.spec.subscriptions.items;
    for (size_t i = 0; i < query.spec.subscriptions.n; i++) {
        if (!drs_stored_resource(m, DRS_KIND_SOURCE, subscriptions[i].source, &source)) {
            continue;
        }
        struct drs_source_progress progress = progress_of(m, source.number);
        if (source.spec.pushed || progress.requested_ms >= m->wall_ms) {
            continue;
        }
        progress.requested_ms = m->wall_ms;
        set_progress(m, source.number, &progress);
        m->meta.requests++;
        if (source.spec.queries.n != 0) {
            request_of_query(m, ((const struct drs_word *)source.spec.queries.items)->text);
        }
    }
}

void drs_watermarks_request(struct drs_machine *m, struct drs_part *build)
{
    if (build->requested_in != m->commands) {
        build->requested_in = m->commands;
        request_of_query(m, build->stored.name);
    }
}

void drs_watermarks_request_beside(struct drs_machine *m, uint64_t source)
{
    for (struct drs_part *p = m->parts; p != NULL; p = p->next) {
        if (p->stored.type != DRS_PART_BUILD || !has_timers(m, p) || p->plan->n_inputs < 2) {
            continue;
        }
        for (size_t i = 0; i < p->plan->n_inputs; i++) {
            if (p->sources[i] == source) {
                drs_watermarks_request(m, p);
            }
        }
    }
}

void drs_watermarks_renew(struct drs_machine *m)
{
    struct replica_key prefix, key;
    for (struct drs_part *p = m->parts; m->meta.unpark_ms != 0 && p != NULL; p = p->next) {
        if (p->stored.type == DRS_PART_BUILD &&
            drs_first_key(m->change, &drs_table_due, drs_key_parked(&prefix, p->number), &key)) {
            drs_watermarks_request(m, p);
            m->meta.unpark_ms = m->wall_ms;
        }
    }
}

void drs_bootstrap_request(struct drs_machine *m, struct drs_part *build)
{
    struct replica_key key;
    if (drs_build_watermarks(m, build)->timers_ms >= m->wall_ms) {
        return;
    }
    build->stored.requested_ms = m->wall_ms;
    drs_part_save(m, build);
    drs_watermarks_request(m, build);
    drs_set_timer(m->change, m->wall_ms + DRS_GRACE_MS, drs_key_begin(&key, 0), true);
}

bool drs_bootstrap_waits(struct drs_machine *m, struct drs_part *build)
{
    int64_t requested_ms = build->stored.requested_ms;
    if (m->wall_ms < requested_ms || m->wall_ms >= requested_ms + DRS_GRACE_MS) {
        return false;
    }
    const struct drs_watermarks *w = drs_build_watermarks(m, build);
    return MAX(w->timers_ms, w->data_ms) < requested_ms;
}

/* --- all sources --- */

typedef void source_fn(const struct drs_machine *m, struct drs_source_progress *progress);

static void update_sources(struct drs_machine *m, source_fn *update)
{
    struct replica_key key;
    struct chassis_view prefix = drs_key_begin(&key, DRS_KIND_SOURCE);
    struct drs_range range = drs_range(m->change, &drs_table_resources, prefix, prefix);
    for (struct drs_resource source; drs_range_next(&range, &source);) {
        struct drs_source_progress progress = progress_of(m, source.number);
        progress.has_connector = !source.spec.pushed;
        update(m, &progress);
        set_progress(m, source.number, &progress);
    }
    drs_range_end(&range);
}

/* An older release has run all timers up to the clock. */
static void begin_at_clock(const struct drs_machine *m, struct drs_source_progress *progress)
{
    progress->watermark_ms = m->meta.clock_ms;
}

/* An outage that begins within the grace period of the last one prolongs that. */
static void add_outage(struct drs_source_progress *progress, struct drs_outage outage)
{
    if (outage.began_ms < progress->outage.grace_end_ms) {
        outage.began_ms = MIN(outage.began_ms, progress->outage.began_ms);
    }
    progress->outage = outage;
}

static void begin_grace(const struct drs_machine *m, struct drs_source_progress *progress)
{
    if (progress->has_connector) {
        return;
    }
    progress->watermark_ms = drs_source_watermark_ms(progress, m->meta.clock_ms);
    if (drs_postpones_timers(m)) {
        add_outage(progress, (struct drs_outage){progress->watermark_ms, m->wall_ms,
                                                 m->wall_ms + DRS_GRACE_MS});
    } else {
        progress->grace_end_ms = m->wall_ms + DRS_GRACE_MS;
    }
}

static void set_back(const struct drs_machine *m, struct drs_source_progress *progress)
{
    progress->watermark_ms = MIN(progress->watermark_ms, m->wall_ms);
    progress->requested_ms = MIN(progress->requested_ms, m->wall_ms);
    progress->snapshot_ms = MIN(progress->snapshot_ms, m->wall_ms);
    progress->grace_end_ms = MIN(progress->grace_end_ms, m->wall_ms);
    if (progress->outage.resumed_ms > m->wall_ms) {
        progress->outage = (struct drs_outage){0};
    }
}

/* A push may come before the tick that reports an outage, so an overdue timer counts as that report.
 * This needs a leader that ticks in time, as those do that report. */
void drs_watermarks_prepare(struct drs_machine *m, int64_t first_ms)
{
    if (m->meta.advanced_ms == 0) {
        update_sources(m, begin_at_clock);
    }
    if (m->meta.reports_outages && m->wall_ms - OUTAGE_MS > MAX(first_ms, m->meta.advanced_ms)) {
        update_sources(m, begin_grace);
    }
    m->meta.advanced_ms = m->wall_ms;
}

void drs_watermarks_resume(struct drs_machine *m)
{
    m->meta.reports_outages = true;
    update_sources(m, begin_grace);
}

void drs_watermarks_correct(struct drs_machine *m)
{
    if (drs_has_watermarks(m)) {
        update_sources(m, set_back);
    }
}

/* --- the source of a command --- */

void drs_watermark_note_outage(struct drs_machine *m, const struct drs_changes *command)
{
    struct drs_source_progress *source = m->progress;
    struct drs_outage outage = {source->watermark_ms != 0 ? source->watermark_ms
                                                          : source->snapshot_ms,
                                command->resumed_ms, command->resumed_ms + command->grace_ms};
    if (!drs_postpones_timers(m) || outage.resumed_ms == 0 ||
        outage.resumed_ms < source->outage.resumed_ms) {
        return;
    }
    outage = command->grace_ms != 0 ? outage : (struct drs_outage){0};
    if (outage.grace_end_ms != source->outage.grace_end_ms) {
        add_outage(source, outage);
        m->watermarks_generation++;
    }
}

void drs_watermark_advance(struct drs_machine *m, const struct drs_changes *command,
                           int64_t watermark_ms, int64_t next_ms)
{
    if (!drs_postpones_timers(m) && next_ms >= command->resumed_ms &&
        next_ms < command->resumed_ms + command->grace_ms) {
        return;
    }
    if (watermark_ms + 1 >= command->resumed_ms) {
        drs_watermark_note_outage(m, command);
    }
    watermark_ms = MIN(watermark_ms, m->wall_ms);
    if (watermark_ms <= m->progress->watermark_ms) {
        return;
    }
    m->agenda_stale |= m->progress->watermark_ms < m->progress->requested_ms; /* for bootstraps */
    m->progress->watermark_ms = watermark_ms;
    m->watermarks_generation++;
    drs_clock_advance(m);
}

int64_t drs_set_time_ms(const struct drs_machine *m, const struct drs_changes *command,
                        const struct drs_write *write, const struct drs_change *change)
{
    const struct drs_source_progress *source = m->progress;
    int64_t ms = source->has_connector ? write->logged_ms : change->time_ms;
    if (source->has_connector && (command->snapshot || !source->loaded)) {
        ms = source->snapshot_ms;
    }
    return ms != 0 ? MAX(ms, drs_source_watermark_ms(source, m->wall_ms)) : m->wall_ms;
}
