/* Feeds a random history to the machine as connectors do, with stops, freezes, lags, loads,
 * migrations and outages of the stream and the records. The model then checks every alarm. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "drasi/machine/merge.h"
#include "model.h"
#include "rig.h"
#include "sim/runner.h"

enum { O = 1 << ORDERS, D = 1 << DRIVERS, L = 1 << LIMITS };

static const char *const source_names[SOURCES] = {"orders", "drivers", "limits"};

#define ORDER  "MATCH (o:orders) "
#define SPAN   "duration('PT25S')"
#define NOW    "datetime.realtime()"
#define SEEN   "drasi.changeDateTime(o)"
#define SILENT SEEN " < " NOW " - " SPAN
#define FOR(c) "WHERE drasi.trueFor(" c ", " SPAN ")"
#define DRIVEN "(o)-[:BY]-(d:drivers) "

static const struct query {
    const char *name, *text;
    struct rule rule;
} queries[] = {
    {"for", ORDER FOR("o.up"), {.on = O}},
    {"until", ORDER "WHERE drasi.trueUntil(o.up, o.due)", {.overdue = O}},
    {"later", ORDER "WHERE drasi.trueLater(o.up, o.due)", {.overdue = O}},
    {"due", ORDER "WHERE o.up AND o.due <= " NOW ".epochMillis", {.overdue = O}},
    {"strict", ORDER "WHERE drasi.trueLater(" SILENT ", " SEEN " + " SPAN ")", {.silent = O}},
    {"or-later",
     ORDER "WHERE drasi.trueNowOrLater(" SILENT ", " SEEN " + " SPAN ")",
     {.silent = O}},
    {"transaction",
     ORDER "WHERE drasi.trueLater(o.up, datetime.transaction() + " SPAN ")",
     {.on = O}},
    {"age", ORDER "WHERE " NOW " - " SEEN " > " SPAN, {.silent = O}},
    {"named",
     ORDER "WITH o, " NOW " AS now WITH o, now WHERE " SEEN " < now - " SPAN,
     {.silent = O}},
    {"text",
     ORDER "WHERE drasi.trueLater(o.up, toString(datetime({epochMillis: o.due})))",
     {.overdue = O}},
    {"window",
     ORDER "WITH o, drasi.slidingWindow(" SPAN ", count(o)) AS n WHERE n = 0",
     {.silent = O}},
    {"untouched", ORDER "WHERE " SILENT, {.silent = O}},
    {"silent", "MATCH (o:drivers) WHERE " SILENT, {.silent = D}},
    {"unwritten", "MATCH (o:limits) WHERE " SILENT, {.silent = L, .may_be_late = true}},
    {"door",
     "MATCH (o:drivers) WHERE drasi.trueFor(o.up, duration('PT5S'))",
     {.on = D, .brief = true}},
    {"above",
     "MATCH (o:orders)-[:BY]-(d:drivers) " FOR("o.beat % 3 > d.beat % 3"),
     {.above = O | D}},
    {"both", "MATCH (o:orders)-[:BY]-(d:drivers) " FOR("o.up AND d.up"), {.on = O | D}},
    {"either",
     "MATCH (o:orders)-[:BY]-(d:drivers) " FOR("o.up OR d.up"),
     {.either = O | D, .may_be_late = true}},
    {"not-neither",
     "MATCH (o:orders)-[:BY]-(d:drivers) " FOR("NOT (NOT o.up AND d.up = false)"),
     {.either = O | D, .may_be_late = true}},
    {"three",
     "MATCH (l:limits)-[:OF]-(o:orders)-[:BY]-(d:drivers) " FOR("o.up AND d.up AND l.up"),
     {.on = O | D | L, .may_be_late = true}},
    {"optional",
     ORDER "OPTIONAL MATCH " DRIVEN "WITH o, d " FOR("o.up AND d IS NULL"),
     {O, D, .may_be_late = true}},
    {"none", ORDER FOR("o.up AND NOT EXISTS { " DRIVEN "}"), {O, D, .may_be_late = true}},
    {"some", ORDER FOR("o.up AND EXISTS { " DRIVEN "WHERE d.up }"), {O | D, .may_be_late = true}},
    {"count",
     ORDER "OPTIONAL MATCH " DRIVEN "WITH o, count(d) AS n " FOR("o.up AND n = 0"),
     {O, D, .may_be_late = true}},
};
enum { QUERIES = sizeof queries / sizeof queries[0] };

struct source {
    uint64_t number, loads;
    int read, stalled_until_s;
    struct commit last[IDS]; /* of what is read */
    struct drs_merge merge;
    bool is_failing;
};

struct world {
    struct rig rig;
    unsigned short random[3];
    int64_t start_ms;
    int now_s;
    bool has_stalls; /* else only Drasi itself, or an outage, delays a source */
    bool traces;
    bool has_rank; /* the table has a further column */
    struct history history;
    struct source sources[SOURCES];
    uint64_t numbers[QUERIES], sequences[QUERIES]; /* number 0: the query is left out */
    struct report reports[QUERIES][IDS];
};

static unsigned long n_alarms, n_delayed;

static int draw_below(struct world *w, int bound)
{
    return (int)(nrand48(w->random) % bound);
}

static int64_t to_ms(const struct world *w, int time_s)
{
    return w->start_ms + (int64_t)time_s * 1000;
}

static bool is_down(const struct world *w, int source, int time_s)
{
    const struct outage *o = &w->history.outages[source];
    return time_s >= o->began_s && time_s < o->resumed_s;
}

/* The connectors of 0.8.0 merge no backlogs, and give records no grace period. */
static bool is_newest(const struct world *w)
{
    return w->rig.version >= DRS_ENGINE_READINGS;
}

/* Commits come early in a slot, and deadlines in the middle of one. */
static void write_history(struct world *w, int source)
{
    struct commit last[IDS] = {0};
    for (int t = SLOT_S + source; t < SLOTS * SLOT_S; t += SLOT_S) {
        for (int id = 0; id < IDS && !is_down(w, source, t); id++) {
            struct commit *c = &last[id];
            if (draw_below(w, 5) >= 2) {
                continue;
            }
            c->due_s = c->on ? c->due_s : t + draw_below(w, 4) * SLOT_S + SLOT_S / 2;
            if (!c->exists || draw_below(w, 2) == 0) { /* else it is a heartbeat */
                c->exists = !c->exists || draw_below(w, source == DRIVERS ? 2 : 5) != 0;
                c->on = c->exists && draw_below(w, 4) != 0;
            }
            c->beat += draw_below(w, 2);
            c->time_s = t;
            c->id = id;
            w->history.commits[source][w->history.n[source]++] = *c;
        }
    }
}

static void apply_query(struct world *w, size_t q)
{
    const struct chassis_view id = chassis_view_str("id"), orders = chassis_view_str("orders");
    const struct drs_join_spec joins[] = {
        {chassis_view_str("BY"), orders, id, chassis_view_str("drivers"), id},
        {chassis_view_str("OF"), orders, id, chassis_view_str("limits"), id}};
    struct drs_subscription subscriptions[SOURCES] = {0};
    size_t n = 0;
    for (int i = 0; i < SOURCES; i++) {
        if (model_list_sources(&queries[q].rule) >> i & 1) {
            subscriptions[n++].source = chassis_view_str(source_names[i]);
        }
    }
    const char *text = chassis_arena_printf(&w->rig.arena, "%s RETURN o.id", queries[q].text);
    struct drs_spec spec = {DRS_KIND_QUERY, chassis_view_str(queries[q].name),
                            .text = chassis_view_str(text), .subscriptions = {subscriptions, n},
                            .joins = {joins, n - 1}};
    CHASSIS_ASSERT(rig_apply(&w->rig, &spec, false) == 0);
    w->numbers[q] = rig_resource(&w->rig, DRS_KIND_QUERY, queries[q].name).number;
}

static void record_event(struct world *w, size_t q, const struct drs_event *event)
{
    int time_s = (int)((event->time_ms - w->start_ms) / 1000);
    for (size_t i = 0; i < event->n; i++) {
        const struct drs_diff *d = &event->diffs[i];
        struct report *r = &w->reports[q][(d->after != NULL ? d->after : d->before)->integer];
        if (d->after == NULL) {
            r->alarms[r->n - 1].to_s = time_s;
            r->alarms[r->n - 1].removed_s = w->now_s;
        } else {
            r->alarms[r->n++] = (struct alarm){time_s, END_S, END_S};
            n_alarms++;
            n_delayed += w->now_s - time_s > SLOT_S;
        }
    }
}

static void record_query(struct world *w, size_t q)
{
    struct drs_query_progress progress;
    CHASSIS_ASSERT(drs_read_query(rig_txn(&w->rig), w->numbers[q], &progress, NULL) == 0);
    for (int id = 0; id < IDS; id++) {
        w->reports[q][id].warned[w->now_s] =
            progress.dropped_ms == w->rig.now_ms || progress.reordered_ms == w->rig.now_ms;
    }
    if (progress.sequence != w->sequences[q]) {
        struct drs_events events = rig_events(&w->rig, queries[q].name, w->sequences[q]);
        for (size_t i = 0; i < events.n; i++) {
            record_event(w, q, &events.items[i]);
        }
        w->sequences[q] = events.sequence;
    }
}

/* --- connectors --- */

static void propose(struct world *w, const struct record_layout *layout, const void *command)
{
    CHASSIS_ASSERT(rig_command(&w->rig, layout, command) == 0);
    rig_settle(&w->rig);
}

static const char *const columns[] = {"beat", "due", "id", "up", "rank"};
enum { COLUMNS = sizeof columns / sizeof columns[0] };

static struct drs_write encode_commit(struct world *w, int source, const struct commit *c,
                                      int64_t time_ms)
{
    const struct drs_value values[COLUMNS] = {drs_integer(c->beat), drs_integer(to_ms(w, c->due_s)),
                                              drs_integer(c->id), drs_boolean(c->on),
                                              drs_integer(0)};
    struct chassis_view label = chassis_view_str(source_names[source]);
    struct drs_entry entries[COLUMNS];
    for (size_t i = 0; i < COLUMNS; i++) {
        entries[i] = (struct drs_entry){chassis_view_str(columns[i]), values[i]};
    }
    size_t n = source == ORDERS && w->has_rank ? COLUMNS : COLUMNS - 1;
    struct drs_change change = {c->exists ? DRS_UPDATE : DRS_DELETE,
                                {.id = chassis_view(&"abc"[c->id], 1),
                                 .labels = {&label, 1},
                                 .properties = drs_map_make(entries, n)},
                                time_ms};
    return (struct drs_write){rig_write(&change, &w->rig.arena).change, .replace = true,
                              .logged_ms = time_ms};
}

static bool has_backlog(const struct world *w, int source)
{
    int read = w->sources[source].read;
    return read < w->history.n[source] && w->history.commits[source][read].time_s <= w->now_s;
}

static void report_outage(const struct world *w, int source, struct drs_changes *command)
{
    const struct outage *o = &w->history.outages[source];
    bool has_grace = source == DRIVERS ? w->rig.version >= DRS_ENGINE_ALARMS : is_newest(w);
    if (source != ORDERS && has_grace && w->now_s >= o->resumed_s && !o->unnoticed) {
        command->resumed_ms = to_ms(w, o->resumed_s);
        command->grace_ms = GRACE_S * 1000;
    }
}

static bool has_turn(struct world *w, int source, int64_t logged_ms)
{
    struct source *s = &w->sources[source];
    int64_t now_ms = w->rig.now_ms;
    if (source == LIMITS || !is_newest(w)) {
        return true;
    }
    if (drs_merge_needs_round(&s->merge, logged_ms, now_ms)) {
        propose(w, &drs_load_layout,
                &(struct drs_load){chassis_view_str(source_names[source]), s->number,
                                   .phase = DRS_LOAD_BACKLOG});
        CHASSIS_ASSERT(
            drs_merge_begin_round(&s->merge, rig_txn(&w->rig), s->number, now_ms, NULL) == 0);
    }
    if (!drs_merge_allows(&s->merge, logged_ms)) {
        CHASSIS_ASSERT(drs_merge_poll(&s->merge, rig_txn(&w->rig), logged_ms, now_ms, NULL) == 0);
    }
    return drs_merge_allows(&s->merge, logged_ms);
}

/* Proposes one command. False if the source has nothing more to say. */
static bool read_log(struct world *w, int source)
{
    const struct commit *commits = w->history.commits[source];
    size_t most = 1 + (size_t)draw_below(w, 12), n = 0;
    int64_t waiting_ms = 0;
    struct source *s = &w->sources[source];
    struct drs_write writes[SLOTS * IDS];
    struct drs_source_progress progress;
    struct drs_changes command = {chassis_view_str(source_names[source]),
                                  s->number,
                                  {writes, 0},
                                  .ordered = source != LIMITS};
    for (; n < most && has_backlog(w, source); n++, s->read++) {
        if (!has_turn(w, source, to_ms(w, commits[s->read].time_s))) {
            waiting_ms = to_ms(w, commits[s->read].time_s);
            break;
        }
    }
    for (const struct commit *c = commits + s->read - n; command.writes.n < n; c++) {
        writes[command.writes.n++] = encode_commit(w, source, c, to_ms(w, c->time_s));
        s->last[c->id] = *c;
    }
    CHASSIS_ASSERT(drs_read_source(rig_txn(&w->rig), s->number, &w->rig.arena, &progress, NULL) ==
                   0);
    if (progress.requested_ms > progress.watermark_ms && !has_backlog(w, source)) {
        command.watermark_ms = w->rig.now_ms;
    }
    if (waiting_ms - 1 > progress.watermark_ms) {
        command.watermark_ms = waiting_ms - 1;
    }
    if (n == 0 && command.watermark_ms == 0) {
        return false;
    }
    report_outage(w, source, &command);
    propose(w, &drs_changes_layout, &command);
    return n != 0 || is_newest(w); /* 0.8.0 ignores a watermark within a grace period */
}

/* Of the unread commits, a load brings only the last one of each id. */
static void skip_backlog(struct world *w, int source)
{
    struct source *s = &w->sources[source];
    struct commit *newest[IDS] = {0};
    while (has_backlog(w, source)) {
        struct commit *c = &w->history.commits[source][s->read++];
        if (newest[c->id] != NULL) {
            newest[c->id]->skipped = true;
        }
        newest[c->id] = c;
        s->last[c->id] = *c;
    }
}

/* The rows of a table have no times. */
static void load_source(struct world *w, int source)
{
    struct source *s = &w->sources[source];
    struct drs_write writes[IDS];
    struct drs_load load = {chassis_view_str(source_names[source]), s->number, DRS_LOAD_BEGIN,
                            .position = {.load = ++s->loads}};
    struct drs_changes rows = {load.source, s->number, {writes, 0}, .snapshot = true};
    rows.dated = source != ORDERS && w->rig.version >= DRS_ENGINE_ALARMS;
    report_outage(w, source, &rows);
    propose(w, &drs_load_layout, &load);
    skip_backlog(w, source);
    for (const struct commit *c = s->last; c < s->last + IDS; c++) {
        if (c->exists) {
            writes[rows.writes.n++] =
                encode_commit(w, source, c, source != ORDERS ? to_ms(w, c->time_s) : 0);
        }
    }
    propose(w, &drs_changes_layout, &rows);
    load.phase = DRS_LOAD_END;
    propose(w, &drs_load_layout, &load);
}

/* Adds or drops a column that no query reads. */
static void migrate_table(struct world *w)
{
    struct drs_described_column described[COLUMNS];
    struct chassis_view name = chassis_view_str(source_names[ORDERS]);
    for (size_t i = 0; i < COLUMNS; i++) {
        described[i] = (struct drs_described_column){name, .name = chassis_view_str(columns[i])};
    }
    w->has_rank = !w->has_rank;
    struct drs_resource table = rig_resource(&w->rig, DRS_KIND_SOURCE, source_names[ORDERS]);
    propose(w, &drs_describe_layout,
            &(struct drs_describe){name,
                                   table.number,
                                   table.generation,
                                   {.columns = {described, COLUMNS - !w->has_rank}}});
    load_source(w, ORDERS);
}

/* --- a run --- */

static void stop_drasi(struct world *w)
{
    struct outage *records = &w->history.outages[LIMITS];
    int from_s = w->now_s;
    bool is_frozen = draw_below(w, 2) == 0;
    w->now_s += draw_below(w, 60) + (is_frozen ? 4 : 0);
    w->rig.now_ms = to_ms(w, w->now_s);
    if (w->traces) {
        printf("  Drasi is %s from %d to %d s\n", is_frozen ? "frozen" : "stopped", from_s,
               w->now_s);
    }
    records->unnoticed |=
        records->frozen && from_s <= records->resumed_s && w->now_s >= records->resumed_s;
    for (int i = 0; i < SOURCES; i++) {
        drs_merge_resume(&w->sources[i].merge);
    }
    if (is_frozen) {
        return;
    }
    rig_restart(&w->rig);
    if (!is_down(w, LIMITS, w->now_s)) {
        load_source(w, LIMITS);
    }
}

static void inject_faults(struct world *w)
{
    if (draw_below(w, 80) == 0) {
        stop_drasi(w);
    }
    if (draw_below(w, 60) == 0 && !has_backlog(w, ORDERS)) {
        migrate_table(w);
    }
    if (w->has_stalls && draw_below(w, 40) == 0) {
        struct source *s = &w->sources[draw_below(w, SOURCES)];
        s->stalled_until_s = w->now_s + draw_below(w, 60);
        w->history.has_lags = true;
    }
}

/* A source fails while its service is stopped. Records are loaded again afterwards. */
static void follow_outage(struct world *w, int source)
{
    struct outage *o = &w->history.outages[source];
    struct source *s = &w->sources[source];
    bool down = is_down(w, source, w->now_s);
    w->history.has_lags |= down && source == DRIVERS && has_backlog(w, source);
    if (s->is_failing == (down && !o->frozen)) {
        return;
    }
    s->is_failing = !s->is_failing;
    propose(w, &drs_report_layout,
            &(struct drs_report){DRS_KIND_SOURCE, chassis_view_str(source_names[source]),
                                 .state = down ? DRS_STATE_FAILING : DRS_STATE_RUNNING});
    s->merge = (struct drs_merge){0};
    if (!down && source == LIMITS) {
        load_source(w, source);
    }
}

/* Without stalls, the sources take turns until none has anything to say. */
static void read_sources(struct world *w)
{
    for (bool more = true; more;) {
        more = false;
        for (int i = 0, first = draw_below(w, SOURCES); i < SOURCES; i++) {
            int source = (first + i) % SOURCES;
            if (w->now_s < w->sources[source].stalled_until_s || is_down(w, source, w->now_s)) {
                continue;
            }
            int64_t round_ms = w->sources[source].merge.requested_ms;
            more |= read_log(w, source) || round_ms != w->sources[source].merge.requested_ms;
            struct outage *o = &w->history.outages[source];
            o->heard_s = w->now_s < o->began_s && !has_backlog(w, source) ? w->now_s : o->heard_s;
        }
        more &= !w->has_stalls;
    }
    bool is_late = false;
    for (int i = 0; i < SOURCES; i++) {
        is_late |= has_backlog(w, i) || w->now_s < w->sources[i].stalled_until_s ||
                   is_down(w, i, w->now_s);
    }
    for (struct outage *o = w->history.outages; o < w->history.outages + SOURCES; o++) {
        o->read_s = w->now_s < o->began_s && !is_late ? w->now_s : o->read_s;
    }
}

static void run_second(struct world *w)
{
    w->rig.now_ms = to_ms(w, w->now_s);
    if (w->now_s > SLOT_S && w->now_s < SLOTS * SLOT_S) {
        inject_faults(w);
    }
    rig_settle(&w->rig);
    follow_outage(w, DRIVERS);
    follow_outage(w, LIMITS);
    read_sources(w);
    for (size_t q = 0; q < QUERIES; q++) {
        if (w->numbers[q] != 0) {
            record_query(w, q);
        }
    }
}

/* A planted bug is an older release. Its name is a query, what the model must find there, and the
 * release unless that is 0.7.0. */
static void run_world(struct world *w, const struct sim_run *run)
{
    *w =
        (struct world){.random = {1, (unsigned short)run->seed, (unsigned short)(run->seed >> 16)}};
    rig_init(&w->rig, NULL);
    w->rig.version = run->bug == NULL                          ? DRS_ENGINE_NEWEST
                     : strstr(run->bug->name, "0.8.0") != NULL ? DRS_ENGINE_ALARMS
                                                               : DRS_ENGINE_WATERMARKS;
    w->start_ms = w->rig.now_ms;
    w->traces = run->trace;
    w->has_stalls = draw_below(w, 2) == 0;
    for (struct outage *o = &w->history.outages[DRIVERS]; o < w->history.outages + SOURCES; o++) {
        o->began_s = (3 + draw_below(w, SLOTS - 6)) * SLOT_S;
        o->resumed_s = o->began_s + (1 + draw_below(w, 4)) * SLOT_S;
        o->frozen = draw_below(w, 2) == 0;
        if (o->frozen) { /* commits have waited, so they come in the second in which it ends */
            o->resumed_s += (int)(o - w->history.outages);
        }
    }
    for (int i = 0; i < SOURCES; i++) {
        struct drs_spec spec = {DRS_KIND_SOURCE, .name = chassis_view_str(source_names[i])};
        CHASSIS_ASSERT(rig_apply(&w->rig, &spec, false) == 0);
        w->sources[i].number = rig_resource(&w->rig, DRS_KIND_SOURCE, source_names[i]).number;
        write_history(w, i);
        load_source(w, i);
    }
    migrate_table(w);
    for (size_t q = 0; q < QUERIES; q++) {
        if (run->bug == NULL || strstr(run->bug->name, queries[q].name) == run->bug->name) {
            apply_query(w, q);
        }
    }
    for (; w->now_s < END_S; w->now_s++) {
        run_second(w);
    }
    rig_fini(&w->rig);
}

static void print_commits(const struct history *h, int id)
{
    for (int i = 0; i < SOURCES; i++) {
        printf("  %s: outage from %d to %d s, frozen %d, read at %d s; lags %d\n", source_names[i],
               h->outages[i].began_s, h->outages[i].resumed_s, h->outages[i].frozen,
               h->outages[i].read_s, h->has_lags);
        for (const struct commit *c = h->commits[i]; c < h->commits[i] + h->n[i]; c++) {
            if (c->id == id && !c->skipped) {
                printf("  %s at %d s: exists %d, on %d, due %d\n", source_names[i], c->time_s,
                       c->exists, c->on, c->due_s);
            }
        }
    }
}

static bool passes(const struct sim_run *run)
{
    static struct world w;
    run_world(&w, run);
    for (size_t q = 0; q < QUERIES; q++) {
        for (int id = 0, time_s = 0; id < IDS && w.numbers[q] != 0; id++) {
            const char *fault =
                model_check_report(&w.history, &queries[q].rule, id, &w.reports[q][id], &time_s);
            if (fault == NULL || (run->bug != NULL && strstr(run->bug->name, fault) == NULL)) {
                continue;
            }
            printf("  query '%s': the alarm for %d at %d s %s\n", queries[q].name, id, time_s,
                   fault);
            if (run->trace) {
                print_commits(&w.history, id);
            }
            return false;
        }
    }
    return true;
}

static bool summary(void)
{
    printf("  %lu alarms, %lu of them over 10 s late\n", n_alarms, n_delayed);
    return n_delayed != 0;
}

int main(int argc, char **argv)
{
    static const struct sim_injected bugs[] = {
        {.name = "optional: an alarm is false"},
        {.name = "either: an alarm is false"},
        {.name = "silent: an alarm blames a sender for the outage"},
        {.name = "untouched: an alarm ended while it was right"},
        {.name = "strict: an alarm never came"},
        {.name = "transaction: an alarm never came"},
        {.name = "unwritten: an alarm is false"},
        {.name = "both: an alarm counted from too late a time"},
        {.name = "three: an alarm was lost unseen"},
        {.name = "unwritten: an alarm blames a sender for the outage, in 0.8.0"},
        {.name = "door: an alarm was left out of an ordered log, in 0.8.0"},
        {.name = "both: an alarm was left out of an ordered log, in 0.8.0"},
    };
    static const struct sim_runner runner = {.name = "drasi_alarms",
                                             .seeds = 30,
                                             .passes = passes,
                                             .summary = summary,
                                             .injected = bugs,
                                             .n_injected = sizeof bugs / sizeof bugs[0]};
    return sim_runner_main(&runner, argc, argv);
}
