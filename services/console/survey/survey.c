#include "survey.h"

#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/assert.h"
#include "model.h"
#include "os/os.h"
#include "round.h"

enum {
    TIMEOUT_MS = 2000,
    PERIOD_MS = 2000,
    PERIOD_EACH_MS = 5,    /* for each process and route */
    COMPARABLE_MS = 30000, /* an older round says nothing about the present */
};

struct result {
    struct survey_report report;
    struct survey_round round;
    uint64_t ended_ns; /* monotonic */
    atomic_uint refs;
};

struct survey {
    struct chassis_arena arena; /* of the options */
    struct survey_options options;
    struct chassis_tls_files tls;
    pthread_mutex_t lock; /* guards what follows; held during a round */
    struct survey_peers peers;
    struct survey_history history;
    struct result *last;
};

static const char *copy(struct survey *s, const char *text)
{
    return text != NULL ? chassis_arena_strdup(&s->arena, text) : NULL;
}

int survey_new(const struct survey_options *options, struct survey **ret_survey,
               struct chassis_error *err)
{
    const char *blueprint = options->endpoints[SURVEY_BLUEPRINT];
    if (blueprint == NULL || blueprint[strspn(blueprint, ",")] == '\0') {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "no address of Blueprint is given");
    }
    struct survey *s = chassis_base_zalloc(sizeof *s);
    chassis_arena_init(&s->arena, NULL, 0, 0);
    s->options = *options;
    s->options.timeout_ms = options->timeout_ms != 0 ? options->timeout_ms : TIMEOUT_MS;
    s->options.cluster_secret_file = copy(s, options->cluster_secret_file);
    for (enum survey_part part = 0; part < SURVEY_PARTS; part++) {
        s->options.endpoints[part] = copy(s, options->endpoints[part]);
    }
    if (options->tls != NULL) {
        const struct chassis_tls_files *t = options->tls;
        s->tls = (struct chassis_tls_files){copy(s, t->ca), copy(s, t->certificate),
                                            copy(s, t->key), copy(s, t->server_name)};
        s->options.tls = &s->tls;
    }
    size_t n = 0;
    while (options->expected != NULL && options->expected[n] != NULL) {
        n++;
    }
    const char **expected = chassis_arena_zalloc(&s->arena, (n + 1) * sizeof *expected);
    for (size_t i = 0; i < n; i++) {
        expected[i] = copy(s, options->expected[i]);
    }
    s->options.expected = expected;
    s->peers.options = &s->options;
    pthread_mutex_init(&s->lock, NULL);
    *ret_survey = s;
    return 0;
}

void survey_release(const struct survey_report *report)
{
    struct result *r = (struct result *)(uintptr_t)report; /* its first member */
    if (r != NULL && atomic_fetch_sub(&r->refs, 1) == 1) {
        survey_round_fini(&r->round);
        free(r);
    }
}

void survey_free(struct survey *s)
{
    if (s == NULL) {
        return;
    }
    survey_release((struct survey_report *)s->last);
    survey_peers_fini(&s->peers);
    survey_history_fini(&s->history);
    pthread_mutex_destroy(&s->lock);
    chassis_arena_fini(&s->arena);
    free(s);
}

/* ---- series ---- */

static int by_name(const void *name, const void *service)
{
    return strcmp(name, ((const struct survey_service *)service)->name);
}

static void add_track(const struct survey_track *t, uint64_t last_step,
                      float (*sums)[SURVEY_VALUES_MAX])
{
    for (uint64_t back = 0; back < MIN(SURVEY_VALUES_MAX, last_step); back++) {
        uint64_t step = last_step - back;
        if (step > t->last_step || t->last_step - step >= SURVEY_VALUES_MAX) {
            continue;
        }
        for (unsigned figure = 0; figure < SURVEY_FIGURES; figure++) {
            float value = t->values[figure][step % SURVEY_VALUES_MAX];
            float *sum = &sums[figure][SURVEY_VALUES_MAX - 1 - back];
            *sum = figure == SURVEY_P50 || figure == SURVEY_P99 ? MAX(*sum, value) : *sum + value;
        }
    }
}

/* Instances that have gone count too. A process takes its sample just after the step has ended, so
 * the newest step is shown only once all can have it. */
static void add_series(const struct survey *s, struct result *r, uint64_t began_ns)
{
    struct survey_service *services = (struct survey_service *)(uintptr_t)r->report.services;
    size_t n = r->report.n_services;
    uint64_t last_step = (began_ns - MIN(began_ns, SURVEY_SECOND_NS)) / SURVEY_STEP_NS;
    float(**sums)[SURVEY_VALUES_MAX] =
        chassis_arena_zalloc(&r->round.arena, (n + 1) * sizeof *sums);
    for (size_t i = 0; i < s->peers.n; i++) {
        const struct survey_track *t = s->peers.items[i]->track;
        struct survey_service *service =
            t != NULL ? bsearch(t->service, services, n, sizeof *services, by_name) : NULL;
        if (service == NULL) {
            continue;
        }
        if (service->n_values == 0) {
            sums[service - services] = chassis_arena_zalloc(&r->round.arena, sizeof t->values);
        }
        add_track(t, last_step, sums[service - services]);
        service->n_values = SURVEY_VALUES_MAX;
        service->last_ns = last_step * SURVEY_STEP_NS;
        for (unsigned figure = 0; figure < SURVEY_FIGURES; figure++) {
            service->series[figure] = sums[service - services][figure];
        }
    }
}

/* ---- rounds ---- */

static uint64_t age_ms(const struct result *r)
{
    return (chassis_os_monotonic_ns() - r->ended_ns) / CHASSIS_NS_PER_MS;
}

/* A finding that does not know its beginning began when it was first seen. */
static void date_findings(struct survey_report *report, const struct survey_report *before)
{
    for (size_t i = 0; i < report->n_findings; i++) {
        struct survey_finding *f = (struct survey_finding *)(uintptr_t)&report->findings[i];
        const struct survey_finding *was =
            bsearch(f, before->findings, before->n_findings, sizeof *f, survey_finding_cmp);
        if (f->since_ns == 0) {
            f->since_ns = was != NULL ? was->since_ns : report->time_ns;
        }
    }
}

static uint64_t period_ms(const struct result *r)
{
    return MAX(PERIOD_MS, PERIOD_EACH_MS * (r->round.n_entries + r->report.n_routes));
}

/* True if there was a round to compare it with. */
static bool run_round(struct survey *s)
{
    struct result *r = chassis_base_zalloc(sizeof *r), *last = s->last;
    uint64_t began_ns = chassis_os_monotonic_ns(), wall_ns = survey_now_ns();
    const struct result *before =
        last != NULL && age_ms(last) < period_ms(last) + COMPARABLE_MS ? last : NULL;
    atomic_init(&r->refs, 1);
    chassis_arena_init(&r->round.arena, NULL, 0, 0);
    r->round.peers = &s->peers;
    survey_round_run(&r->round, last != NULL ? &last->round : NULL, &s->history);
    survey_judge(&r->round.facts, before != NULL ? &before->round.facts : NULL, &r->round.arena,
                 &r->report);
    if (before != NULL) {
        date_findings(&r->report, &before->report);
    }
    add_series(s, r, wall_ns);
    survey_peers_sweep(&s->peers, began_ns, began_ns - MIN(began_ns, SURVEY_HOUR_NS));
    r->ended_ns = chassis_os_monotonic_ns();
    s->last = r;
    survey_release((struct survey_report *)last);
    return before != NULL;
}

const struct survey_report *survey_get(struct survey *s)
{
    pthread_mutex_lock(&s->lock);
    if ((s->last == NULL || age_ms(s->last) >= period_ms(s->last)) && !run_round(s) &&
        survey_needs_two_rounds(&s->last->round.facts)) {
        while (age_ms(s->last) < PERIOD_MS) {
            poll(NULL, 0, PERIOD_MS / 10);
        }
        (void)run_round(s);
    }
    struct result *r = s->last;
    atomic_fetch_add(&r->refs, 1);
    pthread_mutex_unlock(&s->lock);
    return &r->report;
}
