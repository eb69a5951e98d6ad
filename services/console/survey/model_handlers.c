/* Findings about methods, subscriptions and routes that fail or hang. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "judge.h"

#define PASSED_ON_NS   (15 * SURVEY_SECOND_NS)
#define START_NS       (30 * SURVEY_SECOND_NS) /* until a new instance surely gets requests */
#define UNCONFIRMED_NS (600 * SURVEY_SECOND_NS)
enum { HANGING_ERROR_MIN = 3 };

static int by_name(const void *a, const void *b)
{
    const struct survey_handler *x = a, *y = b;
    return x->kind != y->kind ? (int)x->kind - (int)y->kind : strcmp(x->name, y->name);
}

/* The work that has hung longest is what the rest waits for. */
static int oldest_first(const void *a, const void *b)
{
    const struct survey_handler *x = a, *y = b;
    int order = (x->oldest_age_ns < y->oldest_age_ns) - (x->oldest_age_ns > y->oldest_age_ns);
    return order != 0 ? order : by_name(a, b);
}

static struct survey_handler sum_of(const struct survey_handler *a, const struct survey_handler *b)
{
    bool b_is_newer = b->failures != 0 && (a->failures == 0 || b->last_age_ns < a->last_age_ns);
    struct survey_handler sum = b_is_newer ? *b : *a;
    sum.failures = a->failures + b->failures;
    sum.results = a->results + b->results;
    sum.hanging = a->hanging + b->hanging;
    sum.first_age_ns = MAX(a->first_age_ns, b->first_age_ns);
    sum.oldest_age_ns = MAX(a->oldest_age_ns, b->oldest_age_ns);
    return sum;
}

static uint64_t time_of(const struct judge *j, uint64_t age_ns)
{
    return j->facts->time_ns - MIN(j->facts->time_ns, age_ns);
}

/* When the youngest instance that reports its own failures started; 0 = there is none. */
static uint64_t last_start_ns(const struct judge *j, const char *service)
{
    uint64_t last_ns = 0;
    for (size_t i = 0; service != NULL && i < j->facts->n_processes; i++) {
        const struct survey_process *p = &j->facts->processes[i];
        if (p->reply == SURVEY_ANSWERED && strcmp(p->name, service) == 0) {
            last_ns = MAX(last_ns, p->started_ns);
        }
    }
    return last_ns;
}

/* Failures count until a success. Those that another service has caused count only while they go on,
 * since that service has a finding for as long as the cause lasts. */
static bool still_fails(const struct judge *j, const struct survey_handler *h, const char *callee)
{
    if (h->failures == 0 || h->last_age_ns >= SURVEY_DAY_NS) {
        return false;
    }
    uint64_t started_ns = last_start_ns(j, callee);
    if (started_ns == 0 || h->last_age_ns < PASSED_ON_NS) {
        return true;
    }
    /* A service cannot know that the proxy does not reach it. */
    return h->unconnected && h->last_age_ns < UNCONFIRMED_NS &&
           time_of(j, h->last_age_ns) > started_ns + START_NS;
}

static void describe_failures(struct judge *j, const struct survey_handler *h, const char *noun,
                              struct survey_finding *f)
{
    f->error = h->last_age_ns < UNCONFIRMED_NS;
    f->since_ns = time_of(j, h->first_age_ns);
    f->reason =
        JUDGE_TEXT(j, "%" PRIu64 " of %s failed", h->failures, judge_count(j, h->results, noun));
    if (!f->error) {
        f->reason = JUDGE_TEXT(j, "%s, and none has come for %s", f->reason,
                               judge_duration(j, h->last_age_ns));
    }
    if (h->callee != NULL) {
        f->reason = JUDGE_TEXT(j, "%s, in a call to %s", f->reason, h->callee);
    }
    f->reason = JUDGE_TEXT(j, "%s: %s", f->reason, h->failure);
}

static void judge_route(struct judge *j, const struct survey_handler *h)
{
    const struct survey_route *r = j->facts->routes, *end = r + j->facts->n_routes;
    while (r != end && strcmp(r->name, h->name) != 0) {
        r++;
    }
    if (r == end || r->n_usable == 0 || r->changed_ns > time_of(j, h->last_age_ns) ||
        !still_fails(j, h, r->service)) {
        return;
    }
    struct survey_finding f = {
        .id = JUDGE_TEXT(j, "route-fails/%s", r->name),
        .text = JUDGE_TEXT(j, "Requests of route %s fail", r->name),
        .address = JUDGE_TEXT(j, "#/routes/%s", judge_part(j, r->name)),
        .command = JUDGE_TEXT(j, "dctl routes get %s", judge_operand(j, r->name)),
        .advice =
            h->unconnected
                ? JUDGE_TEXT(j,
                             "Check that %s listens, and that no firewall keeps the proxy from it.",
                             r->target)
                : JUDGE_TEXT(j, "Read the log of %s.", r->target),
        .origin = {SURVEY_SYMPTOM, r->service, .signature = r->target}};
    describe_failures(j, h, "request", &f);
    judge_add(j, f);
}

static struct survey_finding about(struct judge *j, const char *service,
                                   const struct survey_handler *h, const char *verb)
{
    bool method = h->kind == SURVEY_METHOD;
    return (struct survey_finding){
        .id = JUDGE_TEXT(j, "%s-%s/%s/%s", method ? "method" : "subscription", verb, service,
                         h->name + (h->name[0] == '/')),
        .text = method
                    ? JUDGE_TEXT(j, "Method %s of %s %s", judge_method_name(h->name), service, verb)
                    : JUDGE_TEXT(j, "Service %s %s on the events %s", service, verb, h->name),
        .address = JUDGE_TEXT(j, "#/services/%s", judge_part(j, service)),
        .command = judge_logs_command(j, service)};
}

static void judge_handler(struct judge *j, const char *service, const struct survey_handler *h)
{
    const char *noun = h->kind == SURVEY_METHOD ? "call" : "event";
    if (h->hanging != 0) {
        struct survey_finding f = about(j, service, h, "hangs");
        f.error = h->hanging >= HANGING_ERROR_MIN || h->oldest_age_ns >= UNCONFIRMED_NS;
        f.reason =
            JUDGE_TEXT(j, "its handler has not ended %s, the oldest for %s",
                       judge_count(j, h->hanging, noun), judge_duration(j, h->oldest_age_ns));
        f.since_ns = time_of(j, h->oldest_age_ns);
        f.advice =
            "Look for a deadlock, a wait without a limit, or a missing reply. Then restart it.";
        if (h->kind == SURVEY_METHOD) {
            f.advice = JUDGE_TEXT(j, "%s To see a deadlock: dctl stack %s", f.advice,
                                  judge_operand(j, service));
        }
        f.origin = (struct survey_origin){SURVEY_HANGING, .service = service};
        judge_add(j, f);
    }
    if (still_fails(j, h, h->callee)) {
        struct survey_finding f = about(j, service, h, "fails");
        describe_failures(j, h, noun, &f);
        if (h->trace_id[0] != '\0') {
            f.command = JUDGE_TEXT(j, "dctl trace %s", judge_operand(j, h->trace_id));
        }
        f.advice = h->callee != NULL
                       ? JUDGE_TEXT(j, "Check %s, and the network between the two.", h->callee)
                       : "If it began with a deployment, go back with dctl rollback.";
        f.origin = (struct survey_origin){
            SURVEY_FAILING, service, h->callee,
            h->callee != NULL ? h->callee : JUDGE_TEXT(j, "%s %s", service, h->failure)};
        judge_add(j, f);
    }
}

void judge_handlers(struct judge *j, const struct survey_process *all, size_t n)
{
    struct chassis_buf list = {0};
    for (const struct survey_process *p = all; p != all + n; p++) {
        chassis_buf_append(&list, p->handlers, p->n_handlers * sizeof *p->handlers);
    }
    struct survey_handler *h = (void *)list.data;
    size_t n_reported = list.len / sizeof *h, n_sums = 0;
    judge_sort(h, n_reported, sizeof *h, by_name);
    for (size_t i = 0; i < n_reported; i++) {
        if (n_sums != 0 && by_name(&h[n_sums - 1], &h[i]) == 0) {
            h[n_sums - 1] = sum_of(&h[n_sums - 1], &h[i]);
        } else {
            h[n_sums++] = h[i];
        }
    }
    judge_sort(h, n_sums, sizeof *h, oldest_first);
    /* The calls of Draft's own services fail with their clusters, which have their own findings. */
    bool of_application = !all->platform && strcmp(all->name, "console") != 0;
    for (size_t i = 0; i < n_sums; i++) {
        if (h[i].kind == SURVEY_ROUTE && all->platform) {
            judge_route(j, &h[i]);
        } else if (h[i].kind != SURVEY_ROUTE && of_application) {
            judge_handler(j, all->name, &h[i]);
        }
    }
    chassis_buf_fini(&list);
}
