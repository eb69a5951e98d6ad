/* Findings about services whose instances are missing or unwell, and the figures of each service. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "base/host_port.h"
#include "judge.h"

#define STARTING_MAX_NS (300 * SURVEY_SECOND_NS)
#define TOGETHER_NS     (10 * SURVEY_SECOND_NS)
#define SILENCE_NS      (20 * SURVEY_SECOND_NS) /* before an expiry, if the last report is unknown */

enum state { HEALTHY, DEGRADED, STARTING, UNHEALTHY, SILENT, EXPIRED, REPLACED };
static const char *const state_names[] = {"healthy",   "degraded", "starting",
                                          "unhealthy", "silent",   "expired"};

static enum state state_of(const struct judge *j, const struct survey_process *p)
{
    if (p->reply == SURVEY_SUCCEEDED) {
        return REPLACED;
    }
    if (p->registration == SURVEY_EXPIRED || p->reply == SURVEY_SILENT) {
        return p->registration == SURVEY_EXPIRED ? EXPIRED : SILENT;
    }
    /* A process reports as unhealthy until its first checks have run. Its answer is newer. */
    bool reported_early = p->registration == SURVEY_UNHEALTHY && p->self_reported &&
                          p->reply == SURVEY_ANSWERED && !p->stopping && p->problems[0] == '\0';
    if (reported_early && !p->not_ready) {
        return HEALTHY;
    }
    if (reported_early || p->registration == SURVEY_STARTING) {
        return judge_age_ns(j, p->joined_ns) < STARTING_MAX_NS ? STARTING : UNHEALTHY;
    }
    return p->registration == SURVEY_UNHEALTHY || p->not_ready ? UNHEALTHY
           : p->problems[0] != '\0'                            ? DEGRADED
                                                               : HEALTHY;
}

/* ---- processes that have returned ---- */

struct death {
    uint64_t alive_ns; /* its last sign of life */
    size_t index;
};

static int by_time(const void *a, const void *b)
{
    const struct death *x = a, *y = b;
    return (x->alive_ns > y->alive_ns) - (x->alive_ns < y->alive_ns);
}

/* It lived at least until its last report. Instances that were started together must not count as
 * each other's successors, unless they have the same address or the first had expired by then. */
static uint64_t last_alive_ns(const struct survey_process *p, const struct survey_process *end)
{
    uint64_t alive_ns =
        p->reported_ns != 0 ? p->reported_ns : p->left_ns - MIN(p->left_ns, SILENCE_NS);
    alive_ns = MAX(alive_ns, p->joined_ns + TOGETHER_NS);
    alive_ns = p->left_ns != 0 ? MIN(alive_ns, p->left_ns) : alive_ns;
    for (const struct survey_process *next = p + 1; next != end && next->joined_ns <= alive_ns;
         next++) {
        if (p->address[0] != '\0' && strcmp(next->address, p->address) == 0) {
            return next->joined_ns - 1;
        }
    }
    return alive_ns;
}

/* When the oldest of Blueprint's nodes started. 0 if none answers. */
static uint64_t find_registry_start_ns(const struct survey_facts *facts)
{
    uint64_t start_ns = 0;
    for (size_t i = 0; i < facts->n_processes; i++) {
        const struct survey_process *p = &facts->processes[i];
        if (p->platform && p->started_ns != 0 && strcmp(p->name, "blueprint") == 0) {
            start_ns = start_ns != 0 ? MIN(start_ns, p->started_ns) : p->started_ns;
        }
    }
    return start_ns;
}

/* Whether it is only a record from before Blueprint's start, as after a restore. A new leader knows no
 * reports either, so this is believed only shortly after the start. */
static bool is_left_over(const struct judge *j, const struct survey_process *p, enum state state)
{
    uint64_t gone_ns = p->left_ns != 0 ? p->left_ns : j->facts->time_ns;
    return (state == SILENT || state == EXPIRED) && p->reported_ns == 0 && p->joined_ns != 0 &&
           p->joined_ns < j->registry_start_ns && gone_ns > j->registry_start_ns &&
           gone_ns - j->registry_start_ns < STARTING_MAX_NS;
}

/* A process that restarts gets a new pid. So each one that joined after the last sign of life of
 * another takes the place of that one. */
static void mark_replaced(struct judge *j, const struct survey_process *all, size_t n,
                          enum state *states)
{
    struct death *deaths = chassis_arena_alloc(j->arena, n * sizeof *deaths);
    size_t n_deaths = 0;
    for (size_t i = 0; i < n; i++) {
        if (is_left_over(j, all + i, states[i])) {
            deaths[n_deaths++] = (struct death){j->registry_start_ns, i};
        } else if (states[i] == EXPIRED || states[i] == REPLACED) {
            deaths[n_deaths++] = (struct death){last_alive_ns(all + i, all + n), i};
        }
    }
    qsort(deaths, n_deaths, sizeof *deaths, by_time);
    for (size_t i = 0, next = 0; i < n && next < n_deaths; i++) {
        if (all[i].joined_ns > deaths[next].alive_ns) {
            states[deaths[next++].index] = REPLACED;
        }
    }
}

/* ---- one service ---- */

static const char *why_unwell(struct judge *j, const struct survey_process *p, enum state state)
{
    if (p->stopping) {
        return "it is stopping";
    }
    return state == SILENT                              ? p->failure
           : state != EXPIRED && p->problems[0] != '\0' ? p->problems
           : state == STARTING                          ? "it is starting"
           : p->registration == SURVEY_STARTING         ? "it has been starting for over 5 min"
           : state == EXPIRED || p->reason[0] != '\0'   ? p->reason
                                                        : "it is not ready";
}

static const char *list_command(struct judge *j, const char *name)
{
    return strcmp(name, "blueprint") == 0
               ? "dctl cluster status"
               : JUDGE_TEXT(j, "dctl services list --name %s", judge_word(j, name));
}

static struct survey_origin origin_of(const struct survey_process *p, enum state state)
{
    if (state != DEGRADED) {
        return (struct survey_origin){SURVEY_INCOMPLETE, .service = p->name};
    }
    if (p->lack != NULL) {
        return (struct survey_origin){SURVEY_IMPAIRED, p->name, .signature = p->lack};
    }
    return (struct survey_origin){SURVEY_INCOMPLETE, p->name, .signature = p->problems};
}

/* Only a process that runs reports crashes. Until then they are only in its log. */
static void advise_on_crash(struct judge *j, const char *name, struct survey_finding *f)
{
    if (judge_find_deployment(j, name) != NULL) {
        f->advice = JUDGE_TEXT(j, "%s To see a crash: %s | dctl stack", f->advice,
                               judge_logs_command(j, name));
        return;
    }
    f->advice = JUDGE_TEXT(j,
                           "%s To see a crash, read the output of dctl run, pipe its container's "
                           "log into dctl stack, or on its "
                           "machine: journalctl -u %s | dctl stack",
                           f->advice, judge_word(j, JUDGE_TEXT(j, "*%s*", name)));
}

static bool are_on_one_host(const char *address, const char *other)
{
    struct host_port a, b;
    return host_port_split(chassis_view_str(address), &a) &&
           host_port_split(chassis_view_str(other), &b) && strcasecmp(a.host, b.host) == 0;
}

/* Whether a probe's problem is what a firewall causes: a timeout, or a rejection by ICMP. */
static bool may_be_blocked(const char *problem)
{
    static const char *const signs[] = {"deadline", "timed out", "timeout", "no route", NULL};
    const char *const *sign = signs;
    while (*sign != NULL && strcasestr(problem, *sign) == NULL) {
        sign++;
    }
    return *sign != NULL;
}

/* Names the firewall if a probe from another machine got no answer. Blueprint's reason is then
 * "probe CHECK by NODE: PROBLEM". */
static void advise_on_firewall(struct judge *j, const struct survey_process *p,
                               struct survey_finding *f)
{
    const struct survey_cluster *c = judge_find_cluster(j->facts, "blueprint");
    if (c == NULL || strncmp(p->reason, "probe ", strlen("probe ")) != 0) {
        return;
    }
    for (const struct survey_node *node = c->nodes; node != c->nodes + c->n_nodes; node++) {
        const char *by = JUDGE_TEXT(j, " by %s: ", node->name), *found = strstr(p->reason, by);
        if (found != NULL && may_be_blocked(found + strlen(by)) &&
            !are_on_one_host(node->address, p->address)) {
            f->advice = JUDGE_TEXT(j,
                                   "Check that the firewall lets %s and the other machines reach "
                                   "%s. If it does, read the instance's log.",
                                   node->name, p->address);
        }
    }
}

static void judge_instance(struct judge *j, const struct survey_process *p, enum state state)
{
    static const char *const verbs[] = {[DEGRADED] = "is degraded",
                                        [UNHEALTHY] = "is unhealthy",
                                        [SILENT] = "does not answer",
                                        [EXPIRED] = "has expired"};
    bool has_pid = p->pid[0] != '\0';
    if ((state == DEGRADED || state == UNHEALTHY) && judge_says_revoked(p->problems)) {
        judge_revoked_instance(j, p);
        return;
    }
    if (p->denied && state == DEGRADED) {
        judge_denied_instance(j, p);
        return;
    }
    struct survey_finding f = {
        .id = JUDGE_TEXT(j, "instance-%s/%s/%s", state == DEGRADED ? "degraded" : "down", p->name,
                         has_pid ? p->pid : p->address),
        .text = JUDGE_TEXT(j, "Instance %s of %s %s", p->address[0] != '\0' ? p->address : p->pid,
                           p->name, verbs[state]),
        .reason = why_unwell(j, p, state),
        .since_ns = p->left_ns,
        .address = JUDGE_TEXT(j, "#/services/%s%s%s", judge_part(j, p->name), has_pid ? "/" : "",
                              judge_part(j, p->pid)),
        .command = has_pid ? JUDGE_TEXT(j, "dctl services get %s", judge_word(j, p->pid))
                           : list_command(j, p->name),
        .advice = state == EXPIRED ? "Start it again, or end its registration with dctl "
                                     "services remove."
                                   : "Read its log.",
        .origin = origin_of(p, state)};
    if (p->causes == SURVEY_CAUSE_CENTRE) {
        f.advice = judge_link_advice(p->problems);
    } else if (p->lack != NULL) {
        f.command = judge_logs_command(j, p->name);
    } else if (state == SILENT || state == EXPIRED) {
        advise_on_crash(j, p->name, &f);
    } else if (state == UNHEALTHY) {
        advise_on_firewall(j, p, &f);
    }
    judge_explain_denial(j, p->name, p, &f);
    judge_add(j, f);
}

/* The log of a dead process can be read only if it was deployed. */
static const char *down_command(struct judge *j, const char *name, bool answers,
                                const char *otherwise)
{
    return answers || judge_find_deployment(j, name) != NULL ? judge_logs_command(j, name)
                                                             : otherwise;
}

static void judge_down(struct judge *j, const struct survey_process *p, enum state state)
{
    bool silent = state == SILENT || state == EXPIRED;
    struct survey_finding f = {
        .id = JUDGE_TEXT(j, "service-down/%s", p->name),
        .error = true,
        .text = JUDGE_TEXT(j, "Service %s %s", p->name,
                           silent ? "does not answer" : "has no healthy instance"),
        .reason = JUDGE_TEXT(j, "%s%s%s", p->address, p->address[0] != '\0' ? ": " : "",
                             why_unwell(j, p, state)),
        .since_ns = p->left_ns,
        .address = JUDGE_TEXT(j, "#/services/%s", judge_part(j, p->name)),
        .command =
            p->pid[0] != '\0' ? down_command(j, p->name, !silent, list_command(j, p->name)) : NULL,
        .origin = {SURVEY_DOWN, .service = p->name},
        .advice = state == EXPIRED ? "Start it. If it runs, its log says why it cannot register."
                  : silent         ? "Start it, or check its address. If it runs, it may hang."
                                   : "Read its log."};
    if (silent || state == STARTING) {
        advise_on_crash(j, p->name, &f);
    } else {
        advise_on_firewall(j, p, &f);
    }
    judge_explain_denial(j, p->name, p, &f);
    judge_add(j, f);
}

static void add_load(struct survey_load *sum, const struct survey_load *load)
{
    sum->known |= load->known;
    for (unsigned i = 0; i < SURVEY_FIGURES; i++) {
        sum->figures[i] = i == SURVEY_P50 || i == SURVEY_P99
                              ? MAX(sum->figures[i], load->figures[i])
                              : sum->figures[i] + load->figures[i];
    }
}

static bool is_expected(const struct judge *j, const char *name)
{
    const char *const *expected = j->facts->expected;
    while (expected != NULL && *expected != NULL && strcmp(*expected, name) != 0) {
        expected++;
    }
    return expected != NULL && *expected != NULL;
}

/* A service that crashes while it starts always has a young instance. So starting excuses only a
 * service that has lost none and is not expected. */
static void judge_health(struct judge *j, const struct survey_process *all, size_t n,
                         const enum state *states, size_t n_healthy)
{
    size_t last_unwell = n, last_starting = n;
    bool missed = is_expected(j, all->name);
    for (size_t i = 0; i < n; i++) {
        const struct survey_process *p = &all[i];
        bool unwell = states[i] >= UNHEALTHY && states[i] != REPLACED && !p->job;
        missed |= states[i] == REPLACED;
        last_starting = states[i] == STARTING && !p->job ? i : last_starting;
        if (unwell && n_healthy == 0) {
            last_unwell = i;
        } else if ((unwell || states[i] == DEGRADED || states[i] == UNHEALTHY) && !p->stopping &&
                   !judge_is_explained(j, p)) {
            judge_instance(j, p, states[i]);
        }
    }
    if (last_unwell == n && n_healthy == 0 && missed) {
        last_unwell = last_starting;
    }
    if (last_unwell != n) {
        judge_down(j, &all[last_unwell], states[last_unwell]);
    }
}

static struct survey_service judge_service(struct judge *j, const struct survey_process *all,
                                           size_t n)
{
    enum state *states = chassis_arena_alloc(j->arena, n * sizeof *states);
    struct survey_instance *instances = chassis_arena_alloc(j->arena, n * sizeof *instances);
    struct survey_service s = {.name = all->name, .instances = instances};
    size_t n_answering = 0;
    for (size_t i = 0; i < n; i++) {
        states[i] = state_of(j, &all[i]);
    }
    mark_replaced(j, all, n, states);
    for (size_t i = 0; i < n; i++) {
        const struct survey_process *p = &all[i];
        bool ended = p->job && (states[i] == EXPIRED || states[i] == SILENT);
        if (states[i] != REPLACED && !ended) {
            instances[s.n_instances++] =
                (struct survey_instance){p->pid,     p->address,
                                         p->version, state_names[states[i]],
                                         p->load,    p->release != NULL ? p->release : ""};
            s.n_healthy += states[i] <= DEGRADED;
            /* Without a leader no node is ready, and that finding says enough. */
            n_answering += states[i] == UNHEALTHY && p->not_ready && judge_is_explained(j, p);
            add_load(&s.load, &p->load);
        }
    }
    judge_health(j, all, n, states, s.n_healthy + n_answering);
    judge_instances(j, all, n);
    return s;
}

/* ---- services without a process ---- */

static int by_name(const void *name, const void *service)
{
    return strcmp(name, ((const struct survey_service *)service)->name);
}

const struct survey_service *judge_find_service(const struct survey_report *r, const char *name)
{
    return bsearch(name, r->services, r->n_services, sizeof *r->services, by_name);
}

static struct survey_finding gone(struct judge *j, const char *name)
{
    const char *changes =
        JUDGE_TEXT(j, "dctl changes --since 7d --service %s", judge_word(j, name));
    const char *id = JUDGE_TEXT(j, "service-gone/%s", name);
    return (struct survey_finding){
        .id = id,
        .text = JUDGE_TEXT(j, "Service %s is gone", name),
        .address = JUDGE_TEXT(j, "#/services/%s", judge_part(j, name)),
        .command = down_command(j, name, false, changes),
        .origin = {SURVEY_DOWN, .service = name},
        .advice = JUDGE_TEXT(
            j, "Start it again. If it is no longer wanted, give dctl status --ignore %s.",
            judge_word(j, id))};
}

/* Without overlap, the old instance stays stopped for as long as the migration takes. */
static void advise_on_migration(struct judge *j, const char *name, struct survey_finding *f)
{
    const struct survey_deployment *d = judge_find_deployment(j, name);
    if (d != NULL && d->progress == SURVEY_DEPLOYING) {
        f->advice =
            JUDGE_TEXT(j,
                       "Its deployment has not ended. If the migration hangs, end it on its "
                       "machine with: systemctl stop draft-app-%s@migrate",
                       judge_word(j, d->service));
    }
}

/* Nothing says which services should run, so the finding fades: one that was stopped may be meant to. */
static void judge_departure(struct judge *j, const struct survey_departure *d)
{
    uint64_t age_ns = judge_age_ns(j, d->time_ns);
    uint64_t error_ns = d->expired || d->platform || d->failure != NULL ? SURVEY_DAY_NS : 0;
    uint64_t warning_ns = d->expired ? SURVEY_GONE_NS : SURVEY_HOUR_NS;
    if (age_ns >= MAX(error_ns, warning_ns) || is_expected(j, d->name)) {
        return;
    }
    struct survey_finding f = gone(j, d->name);
    f.error = age_ns < error_ns;
    f.reason = d->expired ? "its last instance fell silent and did not return"
                          : "its last instance was stopped";
    if (d->failure != NULL) {
        f.reason = JUDGE_TEXT(j, "its last instance ended with %s", d->failure);
    }
    f.since_ns = d->time_ns;
    if (d->expired) {
        advise_on_crash(j, d->name, &f);
    }
    advise_on_migration(j, d->name, &f);
    judge_explain_denial(j, d->name, NULL, &f);
    judge_add(j, f);
}

static void judge_absent(struct judge *j, const struct survey_report *r)
{
    const struct survey_facts *facts = j->facts;
    for (size_t i = 0; i < facts->n_departures; i++) {
        if (judge_find_service(r, facts->departures[i].name) == NULL) {
            judge_departure(j, &facts->departures[i]);
        }
    }
    for (const char *const *name = facts->expected; name != NULL && *name != NULL; name++) {
        if (judge_find_service(r, *name) == NULL) {
            struct survey_finding f = gone(j, *name);
            f.error = true;
            f.reason = "it is expected, and no instance is registered";
            f.advice = "Start it. If it runs, its log says why it cannot register.";
            advise_on_crash(j, *name, &f);
            advise_on_migration(j, *name, &f);
            judge_explain_denial(j, *name, NULL, &f);
            judge_add(j, f);
        }
    }
}

void judge_services(struct judge *j, struct survey_report *r)
{
    const struct survey_process *all = j->facts->processes;
    size_t n = j->facts->n_processes;
    struct survey_service *services = chassis_arena_alloc(j->arena, (n + 1) * sizeof *services);
    j->registry_start_ns = find_registry_start_ns(j->facts);
    for (size_t first = 0, end = 0; first < n; first = end) {
        while (end < n && strcmp(all[end].name, all[first].name) == 0) {
            end++;
        }
        services[r->n_services++] = judge_service(j, all + first, end - first);
    }
    r->services = services;
    if (j->facts->registry_read) {
        judge_absent(j, r);
    }
}
