#include "metrics/handlers.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/assert.h"
#include "metrics/series.h"

#define SECOND_NS    UINT64_C(1000000000)
#define RECOVERED_NS (10 * SECOND_NS) /* so long after the last failure, one success is enough */
#define HANGS_NS     (30 * SECOND_NS)
enum { WINDOW = 0xff, FAILURES_MIN = 5 }; /* of the last eight results */
enum { ENTRIES_MAX = 2000, HANGS_FACTOR = 3 };

struct handler_stats {
    struct handler_stats *next;
    atomic_uint recent; /* a bit for each result, set for a failure; the lowest is the newest */
    struct handler_status status;
    struct handler_backlog next_backlog;
    struct chassis_list runs;
    uint64_t longest_ns; /* of the runs that have ended */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct handler_stats *entries;
static unsigned n_entries;

static struct handler_stats *find(enum handler_kind kind, const char *name)
{
    struct handler_stats *h = entries;
    while (h != NULL && (h->status.kind != kind || strcmp(h->status.name, name) != 0)) {
        h = h->next;
    }
    return h;
}

struct handler_stats *handler_stats_get(enum handler_kind kind, const char *name)
{
    pthread_mutex_lock(&lock);
    struct handler_stats *h = find(kind, name);
    if (h == NULL && n_entries >= ENTRIES_MAX) {
        name = "(other)";
        h = find(kind, name);
    }
    if (h == NULL) {
        h = chassis_base_zalloc(sizeof *h);
        h->status.kind = kind;
        h->status.name = chassis_base_strdup(name);
        chassis_list_init(&h->runs);
        h->next = entries;
        entries = h;
        n_entries++;
    }
    pthread_mutex_unlock(&lock);
    return h;
}

/* ---- results ---- */

static void add_result(struct handler_stats *h, bool failed)
{
    h->recent = (h->recent << 1 | failed) & WINDOW;
    h->status.results++;
    h->status.failures += failed;
    h->status.failing = __builtin_popcount(h->recent) >= FAILURES_MIN;
}

void handler_stats_succeed(struct handler_stats *h)
{
    if (atomic_load_explicit(&h->recent, memory_order_relaxed) == 0) {
        return;
    }
    pthread_mutex_lock(&lock);
    add_result(h, false);
    pthread_mutex_unlock(&lock);
}

void handler_stats_fail(struct handler_stats *h, uint64_t now_ns, const char *text,
                        const char *trace_id, const char *callee)
{
    struct handler_status *s = &h->status;
    pthread_mutex_lock(&lock);
    if (h->recent == 0) {
        s->results = s->failures = 0;
        s->first_failure_ns = now_ns;
    }
    s->last_failure_ns = now_ns;
    snprintf(s->failure, sizeof s->failure, "%s", text);
    snprintf(s->trace_id, sizeof s->trace_id, "%s", trace_id);
    s->callee = callee;
    add_result(h, true);
    pthread_mutex_unlock(&lock);
}

void handler_stats_reset(struct handler_stats *h)
{
    pthread_mutex_lock(&lock);
    h->recent = 0;
    h->status.failing = false;
    pthread_mutex_unlock(&lock);
}

void handler_stats_reset_all(void)
{
    pthread_mutex_lock(&lock);
    for (struct handler_stats *h = entries; h != NULL; h = h->next) {
        h->recent = 0;
        h->status.failing = false;
    }
    pthread_mutex_unlock(&lock);
}

/* ---- unfinished work ---- */

void handler_stats_begin(struct handler_stats *h, struct handler_run *run, uint64_t now_ns)
{
    run->began_ns = now_ns;
    chassis_list_init(&run->link);
    pthread_mutex_lock(&lock);
    chassis_list_append(&h->runs, &run->link);
    pthread_mutex_unlock(&lock);
}

void handler_stats_end(struct handler_stats *h, struct handler_run *run, uint64_t now_ns)
{
    pthread_mutex_lock(&lock);
    chassis_list_remove(&run->link);
    h->longest_ns = MAX(h->longest_ns, now_ns - run->began_ns);
    pthread_mutex_unlock(&lock);
}

static void add_to_backlog(struct handler_backlog *b, uint64_t age_ns, bool hangs)
{
    if (age_ns >= SECOND_NS) {
        b->unfinished++;
        b->hanging += hangs;
        b->oldest_ns = MAX(b->oldest_ns, age_ns);
    }
}

void handler_stats_add_unfinished(struct handler_stats *h, uint64_t age_ns, bool hangs)
{
    pthread_mutex_lock(&lock);
    add_to_backlog(&h->next_backlog, age_ns, hangs);
    pthread_mutex_unlock(&lock);
}

/* ---- reporting ---- */

static void refresh(struct handler_stats *h, uint64_t now_ns)
{
    struct handler_status *s = &h->status;
    s->backlog = h->next_backlog;
    h->next_backlog = (struct handler_backlog){0};
    chassis_list_foreach (it, &h->runs) {
        uint64_t began_ns = chassis_list_entry(it, struct handler_run, link)->began_ns;
        uint64_t age_ns = now_ns - MIN(now_ns, began_ns);
        add_to_backlog(&s->backlog, age_ns, age_ns >= MAX(HANGS_NS, HANGS_FACTOR * h->longest_ns));
    }
    if ((h->recent & 1) == 0 && now_ns >= s->last_failure_ns + RECOVERED_NS) {
        s->failing = false;
    }
}

void handler_stats_publish(uint64_t now_ns)
{
    static const char *const kinds[] = {NULL, "method", "subscription", "route"};
    struct chassis_series gauges[] = {
        {.name = "chassis_handler_unfinished",
         .help = "Calls and events that have been open for a second or more."},
        {.name = "chassis_handler_unfinished_seconds",
         .help = "The age of the oldest unfinished call or event.",
         .greatest = true},
        {.name = "chassis_handler_hanging", .help = "Calls and events that are long overdue."},
    };
    enum { GAUGES = sizeof gauges / sizeof gauges[0] };
    pthread_mutex_lock(&lock);
    for (struct handler_stats *h = entries; h != NULL; h = h->next) {
        refresh(h, now_ns);
        const struct handler_status *s = &h->status;
        const struct chassis_label labels[] = {{"kind", kinds[s->kind]}, {"handler", s->name}};
        const int64_t values[GAUGES] = {
            s->backlog.unfinished, (int64_t)(s->backlog.oldest_ns / SECOND_NS), s->backlog.hanging};
        for (unsigned i = 0; i < GAUGES; i++) {
            if (values[i] != 0) {
                chassis_series_add(&gauges[i], labels, 2, values[i]);
            }
        }
    }
    pthread_mutex_unlock(&lock);
    for (unsigned i = 0; i < GAUGES; i++) {
        chassis_series_publish(&gauges[i]);
    }
}

void handler_stats_each_unhealthy(void (*visit)(const struct handler_status *status, void *data),
                                  void *data)
{
    pthread_mutex_lock(&lock);
    for (const struct handler_stats *h = entries; h != NULL; h = h->next) {
        if (h->status.failing || h->status.backlog.hanging != 0) {
            visit(&h->status, data);
        }
    }
    pthread_mutex_unlock(&lock);
}
