/* One history of changes runs twice: with prompt sources, and with stops, new leaders, lags and
 * skewed clocks. A delay may make a row late, but must not make one appear. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "drasi/connectors/sources/skew.h"
#include "rig.h"
#include "sim/runner.h"

/* Changes come early in a slot, and deadlines in the middle of one. */
enum { SLOT_MS = 10000, SLOTS = 30, STEP_MS = 500, IDS = 5, CHANGES_MAX = SLOTS * IDS };
enum { ORDERS, PAYMENTS, SOURCES };
enum bug { NO_BUG, OLD_ENGINE, NO_WAIT, NO_MEASUREMENT };

static const char *const source_names[SOURCES] = {"orders", "payments"};

#define ORDER "MATCH (o:orders) "
#define SPAN  "duration({seconds: 25})"
#define DUE   "datetime({epochMillis: o.due})"
#define BOTH  ORDER "OPTIONAL MATCH (o)-[:PAID]-(p:payments) WITH o, p "
static const struct query {
    const char *name, *text;
    size_t n_sources;
} queries[] = {
    {"for", ORDER "WHERE drasi.trueFor(o.open, " SPAN ") RETURN o.id", 1},
    {"until", ORDER "WHERE drasi.trueUntil(o.open, o.due) RETURN o.id", 1},
    {"later", ORDER "WHERE drasi.trueLater(o.open, o.due) RETURN o.id", 1},
    {"not-yet", ORDER "WHERE NOT drasi.trueLater(true, o.due) RETURN o.id", 1},
    {"now-or-later",
     ORDER "WHERE drasi.trueNowOrLater(" DUE " <= datetime.realtime(), o.due) RETURN o.id", 1},
    {"window",
     ORDER "WITH o.id AS id, drasi.slidingWindow(" SPAN ", count(o)) AS n WHERE n > 0 RETURN id",
     1},
    {"older",
     ORDER "WHERE o.open AND " DUE " < datetime.realtime() - duration('PT10S') RETURN o.id", 1},
    {"younger", ORDER "WHERE datetime.realtime().epochMillis < o.due RETURN o.id", 1},
    {"unpaid", BOTH "WHERE drasi.trueFor(p IS NULL AND o.due > 0, " SPAN ") RETURN o.id", 2},
};
enum { QUERIES = sizeof queries / sizeof queries[0] };

struct entry {
    int64_t time_ms, due_ms;
    unsigned id;
    bool open, deletes;
};

struct source {
    struct entry log[CHANGES_MAX];
    size_t n, read;
    uint64_t number;
    int64_t ahead_ms, stalled_until_ms;
    struct drs_skew skew;
    int64_t asked_ms; /* not 0: the log ended at `end` then */
    size_t end;
};

struct world {
    struct rig rig;
    unsigned short random[3];
    enum bug bug;
    struct source sources[SOURCES];
    uint64_t sequences[QUERIES];
    unsigned added[QUERIES][IDS], removed[QUERIES][IDS];
    bool early; /* a timer has run before a source was read up to its time */
};

static uint64_t n_rows, n_late;

static int64_t below(struct world *w, int64_t bound)
{
    return nrand48(w->random) % bound;
}

static void write_history(struct world *w, struct source *s)
{
    for (int64_t slot = 1; slot <= SLOTS; slot++) {
        int64_t start_ms = w->rig.now_ms + slot * SLOT_MS, time_ms = start_ms;
        for (unsigned id = 0; id < IDS; id++) {
            struct entry *e = &s->log[s->n];
            *e = (struct entry){.time_ms = time_ms += below(w, 300), .id = id};
            e->due_ms = start_ms + (below(w, 5) - 1) * SLOT_MS + SLOT_MS / 2;
            e->open = below(w, 3) != 0;
            e->deletes = below(w, s == &w->sources[ORDERS] ? 6 : 2) == 0;
            s->n += below(w, 3) == 0;
        }
    }
}

static void apply_resources(struct world *w)
{
    struct drs_subscription subscriptions[SOURCES] = {0};
    const struct chassis_view id = chassis_view_str("id");
    for (size_t i = 0; i < SOURCES; i++) {
        struct drs_spec spec = {DRS_KIND_SOURCE, .name = chassis_view_str(source_names[i])};
        struct drs_load load = {spec.name, .phase = DRS_LOAD_END};
        CHASSIS_ASSERT(rig_apply(&w->rig, &spec, false) == 0);
        CHASSIS_ASSERT(rig_command(&w->rig, &drs_load_layout, &load) == 0);
        w->sources[i].number = rig_resource(&w->rig, DRS_KIND_SOURCE, source_names[i]).number;
        subscriptions[i].source = spec.name;
    }
    struct drs_join_spec join = {chassis_view_str("PAID"), subscriptions[ORDERS].source, id,
                                 subscriptions[PAYMENTS].source, id};
    for (const struct query *q = queries; q < queries + QUERIES; q++) {
        struct drs_spec spec = {DRS_KIND_QUERY,
                                chassis_view_str(q->name),
                                .text = chassis_view_str(q->text),
                                .subscriptions = {subscriptions, q->n_sources},
                                .joins = {&join, q->n_sources - 1},
                                .limits_wait = w->bug == NO_WAIT};
        CHASSIS_ASSERT(rig_apply(&w->rig, &spec, false) == 0);
    }
}

/* Only timers add rows to a query with several sources, and such an event has the timer's time. */
static void take_event(struct world *w, size_t q, const struct drs_event *event)
{
    for (const struct drs_diff *d = event->diffs; event->n != 0 && d < event->diffs + event->n;
         d++) {
        if (d->after == NULL) {
            w->removed[q][d->before[0].integer]++;
            continue;
        }
        w->added[q][d->after[0].integer]++;
        n_rows++;
        n_late += w->rig.now_ms - event->time_ms > SLOT_MS;
        for (const struct source *s = w->sources;
             queries[q].n_sources > 1 && s < w->sources + SOURCES; s++) {
            w->early |= s->read < s->n && s->log[s->read].time_ms < event->time_ms;
        }
    }
}

static void settle(struct world *w)
{
    rig_settle(&w->rig);
    uint64_t taken = 0;
    for (size_t q = 0; q < QUERIES; q++) {
        taken += w->sequences[q];
    }
    for (size_t q = 0; q < QUERIES && taken != rig_agenda(&w->rig).events; q++) {
        struct drs_events events = rig_events(&w->rig, queries[q].name, w->sequences[q]);
        for (size_t i = 0; i < events.n; i++) {
            take_event(w, q, &events.items[i]);
        }
        w->sequences[q] = events.sequence;
    }
}

static struct drs_write write_of(struct world *w, const struct source *s, const struct entry *e)
{
    struct chassis_view label = chassis_view_str(source_names[s - w->sources]);
    struct drs_entry properties[] = {{chassis_view_str("due"), drs_integer(e->due_ms)},
                                     {chassis_view_str("id"), drs_integer(e->id)},
                                     {chassis_view_str("open"), drs_boolean(e->open)}};
    int64_t own_ms = (e->time_ms + s->ahead_ms) / s->skew.resolution_ms * s->skew.resolution_ms;
    struct drs_change change = {e->deletes ? DRS_DELETE : DRS_UPDATE,
                                {.id = chassis_view(&"abcde"[e->id], 1),
                                 .labels = {&label, 1},
                                 .properties = drs_map_make(properties, 3)},
                                drs_skew_corrected_ms(&s->skew, own_ms)};
    struct drs_write write = rig_write(&change, &w->rig.arena);
    write.joined = false;
    write.logged_ms = w->bug != OLD_ENGINE ? drs_skew_earliest_ms(&s->skew, own_ms) : 0;
    return write;
}

/* What a connector does in one step: it asks if timers need that, and brings some changes. */
static void read_source(struct world *w, struct source *s, size_t most)
{
    struct drs_source_progress progress;
    struct drs_write writes[CHANGES_MAX];
    size_t end = s->read, n = 0;
    while (end < s->n && s->log[end].time_ms <= w->rig.now_ms) {
        end++;
    }
    CHASSIS_ASSERT(drs_read_source(rig_txn(&w->rig), s->number, &w->rig.arena, &progress, NULL) ==
                   0);
    if (s->asked_ms == 0 && progress.requested_ms > progress.watermark_ms) {
        s->asked_ms = w->rig.now_ms;
        s->end = end;
    }
    while (s->read < end && n < most) {
        writes[n++] = write_of(w, s, &s->log[s->read++]);
    }
    struct drs_changes command = {chassis_view_str(source_names[s - w->sources]),
                                  s->number,
                                  {writes, n},
                                  .ordered = w->bug != OLD_ENGINE};
    command.uncertain_ms = command.ordered ? (uint32_t)drs_skew_uncertain_ms(&s->skew) : 0;
    if (s->read >= s->end) {
        command.watermark_ms = s->asked_ms;
        s->asked_ms = 0;
    }
    if (n != 0 || command.watermark_ms != 0) {
        CHASSIS_ASSERT(rig_command(&w->rig, &drs_changes_layout, &command) == 0);
        settle(w);
    }
}

static void measure_clock(struct world *w, struct source *s)
{
    int64_t now_ms = w->rig.now_ms, before_ms = now_ms - below(w, 200);
    if (w->bug != NO_MEASUREMENT) {
        drs_skew_measure(&s->skew, before_ms, now_ms + s->ahead_ms, now_ms + below(w, 200));
    }
}

static void disturb(struct world *w)
{
    bool new_leader = below(w, 80) == 0;
    if (new_leader) {
        w->rig.now_ms += below(w, 2) != 0 ? below(w, 60000) : 0;
        rig_restart(&w->rig);
    }
    if (below(w, 30) == 0) {
        const char *name = queries[below(w, QUERIES)].name;
        struct drs_resource query = rig_resource(&w->rig, DRS_KIND_QUERY, name);
        CHASSIS_ASSERT(rig_apply(&w->rig, &query.spec, true) == 0);
    }
    for (struct source *s = w->sources; s < w->sources + SOURCES; s++) {
        s->asked_ms = new_leader ? 0 : s->asked_ms;
        if (below(w, 80) == 0) {
            s->stalled_until_ms = w->rig.now_ms + below(w, 60000);
        }
        measure_clock(w, s);
    }
}

static void live(struct world *w, const struct sim_run *run, bool faulty)
{
    *w = (struct world){.random = {1, (unsigned short)run->seed, (unsigned short)(run->seed >> 16)},
                        .bug = run->bug != NULL ? run->bug->workload : NO_BUG};
    rig_init(&w->rig, NULL);
    w->rig.version = w->bug == OLD_ENGINE ? DRS_ENGINE_WATERMARKS - 1 : DRS_ENGINE_NEWEST;
    apply_resources(w);
    write_history(w, &w->sources[ORDERS]);
    write_history(w, &w->sources[PAYMENTS]);
    for (struct source *s = w->sources; s < w->sources + SOURCES; s++) {
        s->ahead_ms = faulty ? below(w, 120000) - 60000 : 0;
        s->skew.resolution_ms = faulty && below(w, 2) != 0 ? 1000 : 1;
        read_source(w, s, 0);
    }
    settle(w);
    int64_t calm_ms = w->rig.now_ms + (int64_t)SLOTS * SLOT_MS;
    for (; w->rig.now_ms < calm_ms + (int64_t)8 * SLOT_MS; w->rig.now_ms += STEP_MS) {
        bool disturbed = faulty && w->rig.now_ms < calm_ms;
        if (disturbed) {
            disturb(w);
        }
        settle(w);
        for (struct source *s = w->sources; s < w->sources + SOURCES; s++) {
            if (!disturbed || w->rig.now_ms >= s->stalled_until_ms) {
                read_source(w, s, disturbed ? (size_t)below(w, 8) : CHANGES_MAX);
            }
        }
    }
    CHASSIS_ASSERT(rig_agenda(&w->rig).tick_ms == INT64_MAX && rig_agenda(&w->rig).timers == 0);
    rig_fini(&w->rig);
}

static bool passes(const struct sim_run *run)
{
    static struct world prompt, late;
    live(&prompt, run, false);
    live(&late, run, true);
    for (size_t q = 0; q < QUERIES; q++) {
        for (unsigned id = 0; id < IDS; id++) {
            unsigned more = late.added[q][id] - prompt.added[q][id];
            if (late.removed[q][id] - prompt.removed[q][id] != more ||
                (more != 0 && queries[q].n_sources == 1)) {
                printf("  query '%s': row %u came %u times and went %u times, but %u and %u with "
                       "prompt sources\n",
                       queries[q].name, id, late.added[q][id], late.removed[q][id],
                       prompt.added[q][id], prompt.removed[q][id]);
                return false;
            }
        }
    }
    if (late.early) {
        printf("  a timer ran before a source was read up to its time\n");
    }
    return !late.early;
}

static bool summary(void)
{
    printf("  %" PRIu64 " rows came, %" PRIu64 " of them over 10 s late\n", n_rows, n_late);
    return n_late != 0;
}

int main(int argc, char **argv)
{
    static const struct sim_injected bugs[] = {
        {"the engine of 0.6.0", .workload = OLD_ENGINE},
        {"timers do not wait", .workload = NO_WAIT},
        {"the source's clock is trusted", .workload = NO_MEASUREMENT},
    };
    static const struct sim_runner runner = {.name = "drasi_timers",
                                             .seeds = 30,
                                             .passes = passes,
                                             .summary = summary,
                                             .injected = bugs,
                                             .n_injected = sizeof bugs / sizeof bugs[0]};
    return sim_runner_main(&runner, argc, argv);
}
