/* Findings about services whose processes crash, run out of memory, or keep being killed. */
#include <string.h>

#include "judge.h"

#define EXPLAINS_NS (120 * SURVEY_SECOND_NS) /* an older end is not why callers fail now */
enum { ERROR_MIN = 3, KILLS_MIN = 5 };       /* fewer kills may be an operator's */

struct tally {
    const struct survey_end *last;
    const struct survey_process *process; /* that has reported it */
    size_t n, n_last_hour, most_of_one;
};

/* Instances that share a data directory report the same ends. */
static bool was_reported(const struct survey_process *all, const struct survey_process *p,
                         const struct survey_end *e)
{
    for (const struct survey_process *other = all; other != p; other++) {
        for (size_t i = 0; i < other->n_ends; i++) {
            if (other->ends[i].time_ns == e->time_ns && strcmp(other->version, p->version) == 0) {
                return true;
            }
        }
    }
    return false;
}

/* The ends of another release do not count: a deployment or a rollback has removed their cause. */
static struct tally count(const struct judge *j, const struct survey_process *all, size_t n,
                          enum survey_end_kind kind)
{
    struct tally t = {0};
    for (const struct survey_process *p = all; p != all + n; p++) {
        size_t before = t.n;
        for (size_t i = 0; i < p->n_ends; i++) {
            const struct survey_end *e = &p->ends[i];
            if (e->kind != kind || strcmp(e->version, p->version) != 0 ||
                judge_age_ns(j, e->time_ns) >= SURVEY_DAY_NS || was_reported(all, p, e)) {
                continue;
            }
            t.n++;
            t.n_last_hour += judge_age_ns(j, e->time_ns) < SURVEY_HOUR_NS;
            if (t.last == NULL || e->time_ns > t.last->time_ns) {
                t.last = e;
                t.process = p;
            }
        }
        t.most_of_one = t.n - before > t.most_of_one ? t.n - before : t.most_of_one;
    }
    return t;
}

static struct survey_finding about(struct judge *j, const char *kind, const char *verb,
                                   const struct tally *t)
{
    const char *service = t->process->name;
    uint64_t age_ns = judge_age_ns(j, t->last->time_ns);
    return (struct survey_finding){
        .id = JUDGE_TEXT(j, "%s/%s", kind, service),
        .error = t->n_last_hour >= ERROR_MIN,
        .text = JUDGE_TEXT(j, "Service %s %s %s", service, verb,
                           t->n == 1 ? "once" : judge_count(j, t->n, "time")),
        .reason = JUDGE_TEXT(j, "last %s ago at %s, release %s", judge_duration(j, age_ns),
                             t->process->address, t->last->version),
        .address = JUDGE_TEXT(j, "#/services/%s", judge_part(j, service)),
        .command = judge_logs_command(j, service),
        .origin = {age_ns < EXPLAINS_NS ? SURVEY_CRASHING : SURVEY_UNRELATED, .service = service}};
}

static void judge_crash(struct judge *j, const struct tally *t)
{
    const struct survey_end *e = t->last;
    struct survey_finding f = about(j, "crashes", "crashed", t);
    if (e->method[0] != '\0') {
        f.text = JUDGE_TEXT(j, "%s%s in %s", f.text, t->n > 1 ? ", last" : "",
                            judge_method_name(e->method));
    }
    f.reason = JUDGE_TEXT(j, "%s, %s%s%s", e->signal, f.reason,
                          e->trace_id[0] != '\0' ? ", trace " : "", e->trace_id);
    f.stack = e->frames;
    f.n_frames = e->n_frames;
    f.command = JUDGE_TEXT(j, "dctl stack %s", judge_operand(j, t->process->name));
    f.advice = t->process->platform
                   ? "Read its log. The watchdog ends a process with SIGABRT if its disk hangs."
               : judge_find_deployment(j, t->process->name) != NULL
                   ? "Deploy a corrected release, or go back with dctl rollback."
                   : "Correct the program, and start the new build.";
    judge_add(j, f);
}

/* For programs that keep no record of their ends. A network failure lets all instances expire
 * together, so the limit grows with their number. */
static void judge_expiries(struct judge *j, const struct survey_process *all, size_t n)
{
    size_t n_living = 0;
    for (const struct survey_process *p = all; p != all + n; p++) {
        if (p->n_ends != 0 || p->platform) {
            return;
        }
        n_living += p->registration != SURVEY_EXPIRED;
    }
    for (size_t i = 0; n_living != 0 && i < j->facts->n_departures; i++) {
        const struct survey_departure *d = &j->facts->departures[i];
        if (d->n_expiries + 1 < KILLS_MIN + n_living || strcmp(d->name, all->name) != 0) {
            continue;
        }
        bool recent = judge_age_ns(j, d->time_ns) < EXPLAINS_NS;
        judge_add(j,
                  (struct survey_finding){
                      .id = JUDGE_TEXT(j, "restarts/%s", d->name),
                      .text = JUDGE_TEXT(j, "Service %s keeps losing instances", d->name),
                      .reason = JUDGE_TEXT(j, "%zu have expired in the last hour", d->n_expiries),
                      .address = JUDGE_TEXT(j, "#/services/%s", judge_part(j, d->name)),
                      .command = judge_logs_command(j, d->name),
                      .advice = "They crash, are killed, or lose Blueprint. Read their log.",
                      .origin = {recent ? SURVEY_CRASHING : SURVEY_UNRELATED, .service = d->name}});
    }
}

static bool was_deployed_since(const struct judge *j, const struct survey_departure *d)
{
    for (size_t i = 0; i < j->facts->n_deployments; i++) {
        if (strcmp(j->facts->deployments[i].service, d->name) == 0) {
            return j->facts->deployments[i].done_ns > d->time_ns;
        }
    }
    return false;
}

/* For programs under dctl services register, which reports how they end. Crashes before the present
 * deployment, and those of a trial that has failed, say nothing about the instances that run. So an
 * instance must have taken the place of the last one that crashed. */
static void judge_reported_failures(struct judge *j, const struct survey_process *all, size_t n)
{
    uint64_t joined_ns = 0;
    for (const struct survey_process *p = all; p != all + n; p++) {
        joined_ns = p->joined_ns > joined_ns ? p->joined_ns : joined_ns;
    }
    for (size_t i = 0; n != 0 && i < j->facts->n_departures; i++) {
        const struct survey_departure *d = &j->facts->departures[i];
        if (d->n_failures == 0 || strcmp(d->name, all->name) != 0 || joined_ns < d->time_ns ||
            was_deployed_since(j, d)) {
            continue;
        }
        uint64_t age_ns = judge_age_ns(j, d->time_ns);
        judge_add(
            j,
            (struct survey_finding){
                .id = JUDGE_TEXT(j, "crashes/%s", d->name),
                .error = d->n_failures >= ERROR_MIN,
                .text =
                    JUDGE_TEXT(j, "Service %s crashed %s", d->name,
                               d->n_failures == 1 ? "once" : judge_count(j, d->n_failures, "time")),
                .reason = JUDGE_TEXT(j, "%s, last %s ago", d->failure, judge_duration(j, age_ns)),
                .address = JUDGE_TEXT(j, "#/services/%s", judge_part(j, d->name)),
                .command = judge_logs_command(j, d->name),
                .advice = "Read its log.",
                .origin = {age_ns < EXPLAINS_NS ? SURVEY_CRASHING : SURVEY_UNRELATED,
                           .service = d->name}});
    }
}

void judge_crashes(struct judge *j, const struct survey_process *all, size_t n)
{
    struct tally t = count(j, all, n, SURVEY_END_CRASH);
    if (t.last != NULL) {
        judge_crash(j, &t);
    } else {
        judge_reported_failures(j, all, n);
    }
    t = count(j, all, n, SURVEY_END_MEMORY);
    if (t.last != NULL) {
        struct survey_finding f = about(j, "out-of-memory", "probably ran out of memory", &t);
        f.advice = "Look for a leak with dctl run --sanitize, or raise its memory limit.";
        judge_add(j, f);
    }
    t = count(j, all, n, SURVEY_END_KILL);
    if (t.last != NULL && t.most_of_one >= KILLS_MIN && t.n_last_hour != 0) {
        struct survey_finding f = about(j, "restarts", "was killed", &t);
        f.error = false;
        f.advice = "Find out what kills it. If memory is short, the kernel's log says so.";
        judge_add(j, f);
    }
    judge_expiries(j, all, n);
}
