/* Metrics of sources and queries. The machine counts in the store, and samples copy its counts. */
#include <stdlib.h>

#include "drasi/formats/formats.h"
#include "drasi/machine/delays.h"
#include "drasi/node/node.h"
#include "metrics/series.h"

enum { CHANGES, RESULTS, STEPS, VALUE_ERRORS, DROPPED_TIMERS, COUNTS };

static const struct {
    const char *name, *help;
    enum drs_kind kind;
} families[COUNTS] = {
    {"drasi_changes_total", "Changes applied.", DRS_KIND_SOURCE},
    {"drasi_results_total", "Rows sent in events.", DRS_KIND_QUERY},
    {"drasi_steps_total", "Steps taken by operators.", DRS_KIND_QUERY},
    {"drasi_value_errors_total", "Expressions that failed and became null.", DRS_KIND_QUERY},
    {"drasi_timers_dropped_total", "Due timers whose rows changed while they waited.",
     DRS_KIND_QUERY},
};

/* What the metrics hold of one resource. A new resource of the same name adds to them. */
struct sample {
    uint64_t number;
    uint64_t counts[COUNTS];
    struct chassis_counter *counters[COUNTS];
    struct chassis_gauge *gauge;
    int64_t mismatches;
};

struct sampling {
    struct chassis_arena arena;
    struct sample *former; /* by number */
    size_t n_former;
    struct chassis_buf present;
    struct chassis_series failed, delayed;
    int64_t now_ms;
};

static int by_number(const void *a, const void *b)
{
    const struct sample *x = a, *y = b;
    return (x->number > y->number) - (x->number < y->number);
}

static struct chassis_counter *find_rebuilds_counter(const char *query)
{
    return chassis_counter("drasi_rebuilds_total",
                           "Rebuilds after a change set that cost too much, or a wrong clock.",
                           &(struct chassis_label){"query", query}, 1);
}

static struct sample sample_of(struct sampling *s, const struct drs_resource *resource)
{
    bool query = resource->spec.kind == DRS_KIND_QUERY;
    struct sample sample = {.number = resource->number};
    struct sample *former = s->n_former != 0
                                ? bsearch(&sample, s->former, s->n_former, sizeof sample, by_number)
                                : NULL;
    if (former != NULL) {
        sample = *former;
        former->gauge = NULL;
        return sample;
    }
    struct chassis_label label = {query ? "query" : "source",
                                  chassis_arena_text(&s->arena, resource->spec.name)};
    for (size_t i = 0; i < COUNTS; i++) {
        if (families[i].kind == resource->spec.kind) {
            sample.counters[i] = chassis_counter(families[i].name, families[i].help, &label, 1);
        }
    }
    if (query) {
        find_rebuilds_counter(
            label.value); /* it begins at 0, so that the first one is an increase */
        sample.gauge = chassis_gauge("drasi_join_type_mismatches",
                                     "Joins whose keys have different types.", &label, 1);
    }
    return sample;
}

/* A count that cannot be read stays as it was. The store reports damage by itself. */
static void take(struct sampling *s, struct chassis_txn *txn, const struct drs_resource *resource,
                 struct chassis_error *err)
{
    struct sample sample = sample_of(s, resource);
    struct drs_source_progress source = {0};
    struct drs_query_progress query = {0};
    struct drs_explanation explanation;
    if (resource->spec.kind == DRS_KIND_SOURCE) {
        drs_read_source(txn, resource->number, &s->arena, &source, err);
    } else if (drs_read_query(txn, resource->number, &query, err) == 0 &&
               resource->spec.joins.n != 0 &&
               drs_read_explanation(txn, &resource->spec, &s->arena, &explanation, err) == 0) {
        int64_t mismatches = (int64_t)explanation.join_type_mismatches;
        chassis_gauge_add(sample.gauge, mismatches - sample.mismatches);
        sample.mismatches = mismatches;
    }
    const uint64_t counts[COUNTS] = {source.changes, query.results, query.steps, query.value_errors,
                                     query.dropped_timers};
    for (size_t i = 0; i < COUNTS; i++) {
        if (counts[i] > sample.counts[i]) {
            chassis_counter_add(sample.counters[i], counts[i] - sample.counts[i]);
            sample.counts[i] = counts[i];
        }
    }
    chassis_buf_append(&s->present, &sample, sizeof sample);
}

static int take_all(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct sampling *s = data;
    struct drs_resource *sources, *queries;
    size_t n_sources, n_queries;
    struct drs_delays delays;
    if (drs_read_delays(txn, 0, s->now_ms, &s->arena, &delays, err) != 0) {
        return err->code;
    }
    int rc = drs_read_resources(txn, DRS_KIND_SOURCE, &s->arena, &sources, &n_sources, err);
    rc = rc == 0 ? drs_read_resources(txn, DRS_KIND_QUERY, &s->arena, &queries, &n_queries, err)
                 : rc;
    for (size_t i = 0; rc == 0 && i < n_sources + n_queries; i++) {
        const struct drs_resource *resource = i < n_sources ? &sources[i] : &queries[i - n_sources];
        if (!resource->spec.temporary) {
            take(s, txn, resource, err);
        }
        if (!resource->spec.temporary && resource->state == DRS_STATE_TERMINAL_ERROR &&
            i >= n_sources) {
            const char *name = chassis_arena_text(&s->arena, resource->spec.name);
            chassis_series_add(&s->failed, &(struct chassis_label){"query", name}, 1, 1);
        }
    }
    for (size_t i = 0; rc == 0 && i < delays.n; i++) {
        struct chassis_label label = {"source",
                                      chassis_arena_text(&s->arena, delays.items[i].source)};
        chassis_series_add(&s->delayed, &label, 1, delays.items[i].seconds);
    }
    return rc;
}

void drs_metrics_sample(struct drs_node *node)
{
    struct sampling s = {
        .former = (void *)node->samples.data,
        .n_former = node->samples.len / sizeof(struct sample),
        .now_ms = drs_node_time_ms(node),
        .delayed = {.name = "drasi_timers_waiting_seconds",
                    .help = "How long a due timer has waited for the source.",
                    .greatest = true},
        .failed = {.name = "drasi_query_failed", .help = "1 if a query is in TerminalError."}};
    struct chassis_error err = {0};
    chassis_arena_init(&s.arena, NULL, 0, 0);
    if (s.n_former != 0) {
        qsort(s.former, s.n_former, sizeof(struct sample), by_number);
    }
    if (replica_store_read(node->replica.consensus, take_all, &s, &err) == 0) {
        for (size_t i = 0; i < s.n_former; i++) {
            if (s.former[i].gauge != NULL) { /* its query is gone */
                chassis_gauge_add(s.former[i].gauge, -s.former[i].mismatches);
            }
        }
        chassis_buf_fini(&node->samples);
        node->samples = s.present;
        chassis_series_publish(&s.failed);
        chassis_series_publish(&s.delayed);
    }
    chassis_arena_fini(&s.arena);
}

struct chassis_gauge *drs_metrics_diverged(void)
{
    return chassis_gauge("drasi_diverged", "1 on a node whose events differ from the leader's.",
                         NULL, 0);
}

static void diverged(void *data, uint64_t events)
{
    if (chassis_gauge_value(drs_metrics_diverged()) == 0) {
        chassis_log_error(chassis_log_module("drasi"),
                          "the events of this node differ from the leader's: replace the node",
                          chassis_f_u64("events", events));
    }
    chassis_gauge_set(drs_metrics_diverged(), 1);
}

static void timers_ran(void *histogram, int64_t late_ns, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        chassis_histogram_observe(histogram, (double)late_ns / 1e9);
    }
}

static void count_rebuild(void *data, struct chassis_view query)
{
    struct chassis_buf name = {0};
    chassis_buf_printf(&name, "%.*s", CHASSIS_VIEW_ARG(query));
    chassis_counter_add(find_rebuilds_counter((const char *)name.data), 1);
    chassis_buf_fini(&name);
}

struct drs_machine_hooks drs_metrics_hooks(void)
{
    drs_metrics_diverged();
    return (struct drs_machine_hooks){
        .timers_ran = timers_ran,
        .diverged = diverged,
        .rebuilding = count_rebuild,
        .data = chassis_histogram("drasi_timer_late_seconds", "Time from due to run.", NULL, 0,
                                  NULL, 0),
    };
}
