/* Waits for a new instance and watches it, by the admin pages of both instances and by systemd. */
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/view.h"
#include "deployment/progress.h"
#include "fetch/fetch.h"
#include "gate.h"
#include "internal.h"
#include "os/disk.h"
#include "os/os.h"

enum {
    PAGE_MS = 5000,
    PAGE_MAX = 16 << 20,
    READY_POLL_MS = 250,
    WATCH_POLL_MS = 1000,
    SETTLE_MS = 1000,  /* the least watch: callers and proxies learn of the new instance */
    RETURN_MS = 3000,  /* the watch of a return after its switch */
    RECENT_MS = 10000, /* at most, before a migration */
    UNREADY_MAX = 3,   /* polls; a busy machine or an election may cause fewer */
};

struct page {
    unsigned status; /* 0 = no answer */
    struct chassis_buf body;
};

struct subject {
    const deploy_instance *instance;
    struct counts counts;
    struct app_proxy proxy;
};

static bool is_folder(const deploy_instance *instance)
{
    return instance->deployment->program != NULL;
}

static struct page get(struct subject *s, const char *path)
{
    char url[64];
    snprintf(url, sizeof url, "http://127.0.0.1:%" PRIu32 "%s",
             s->instance->port + DEPLOY_ADMIN_OFFSET, path);
    struct chassis_fetch_request request = {
        .url = url, .answer_bytes_max = PAGE_MAX, .timeout_ms = PAGE_MS, .no_proxy = true};
    (void)chassis_fetch_run(&request, NULL);
    struct page page = {request.status, chassis_buf_move(&request.answer)};
    chassis_fetch_request_fini(&request);
    chassis_buf_append_str(&page.body, "");
    s->counts.own_requests[page.status >= 500 ? COUNT_FAILED : COUNT_OK] += page.status != 0;
    return page;
}

/* NULL unless the answer is a JSON object. */
static const struct dctl_node *get_json(struct dctl *d, struct subject *s, const char *path,
                                        unsigned *ret_status)
{
    struct page page = get(s, path);
    struct dctl_node *node = NULL;
    int rc =
        dctl_json_parse(&d->arena, chassis_buf_view(&page.body), &node, &(struct chassis_error){0});
    chassis_buf_fini(&page.body);
    *ret_status = page.status;
    return rc == 0 && node->kind == DCTL_MAP ? node : NULL;
}

static bool read_counts(struct dctl *d, struct subject *s)
{
    if (is_folder(s->instance)) {
        app_proxy_read(d, &s->proxy, s->instance, &s->counts);
        s->counts.registered = app_registration_problem(d, s->instance) == NULL;
        return true;
    }
    struct page page = get(s, "/metrics");
    if (page.status == 200) {
        counts_read(&s->counts, &d->arena, page.body.len != 0 ? (const char *)page.body.data : "");
    }
    chassis_buf_fini(&page.body);
    return page.status == 200;
}

static void reset_all(struct counts *counts)
{
    for (enum count_kind kind = 0; kind < COUNT_KINDS; kind++) {
        counts_reset(counts, kind);
    }
}

/* ---- the old instance before the deployment ---- */

/* This file has two pages of metrics, and between them a line that names the change. It is kept for
 * a second attempt, which finds the old instance already broken by the migration. */
static const char *baseline_path(struct dctl *d, const deploy_instance *next)
{
    return DEPLOY_TEXT(d, APP_RUN "/%s.before-migration", next->deployment->service);
}

static const char *baseline_divider(struct dctl *d, const deploy_instance *good,
                                    const deploy_instance *next)
{
    return DEPLOY_TEXT(d, "\n# from deployment %" PRIu64 " to %s\n", good->deployment->number,
                       next->deployment->release);
}

/* Returns the divider within `file`, or NULL if there are no pages for this change. */
static char *read_baseline(struct dctl *d, const deploy_instance *good, const deploy_instance *next,
                           struct chassis_buf *file)
{
    if (chassis_disk_read_file(chassis_disk_posix(), baseline_path(d, next), 2 * (size_t)PAGE_MAX,
                               file, &(struct chassis_error){0}) != 0) {
        return NULL;
    }
    chassis_buf_append_byte(file, 0);
    return strstr((char *)file->data, baseline_divider(d, good, next));
}

void app_watch_before_migration(struct dctl *d, const deploy_instance *good,
                                const deploy_instance *next)
{
    struct subject old = {.instance = good};
    struct chassis_buf file = {0};
    bool repeated = read_baseline(d, good, next, &file) != NULL;
    chassis_buf_fini(&file);
    if (repeated || !read_counts(d, &old) || counts_traffic(&old.counts) == 0) {
        return;
    }
    struct page first = get(&old, "/metrics");
    deploy_progress(d, "watching the old instance before the migration");
    poll(NULL, 0, (int)MIN(next->deployment->watch_ms, RECENT_MS));
    deploy_progress_end(d);
    struct page second = get(&old, "/metrics");
    struct chassis_error err = {0};
    chassis_buf_append_str(&first.body, baseline_divider(d, good, next));
    chassis_buf_append_view(&first.body, chassis_buf_view(&second.body));
    if (first.status == 200 && second.status == 200 &&
        host_write(baseline_path(d, next), chassis_buf_view(&first.body), 0600, false, &err) != 0) {
        dctl_fail(d, &err);
    }
    chassis_buf_fini(&first.body);
    chassis_buf_fini(&second.body);
}

static void take_baseline(struct dctl *d, struct app_watch *w, const deploy_instance *good)
{
    struct chassis_buf file = {0};
    char *second = read_baseline(d, good, w->new, &file);
    const char *first = (const char *)file.data;
    if (second != NULL) {
        struct counts *life = chassis_arena_zalloc(&d->arena, sizeof *life);
        struct counts *recent = chassis_arena_zalloc(&d->arena, sizeof *recent);
        *second++ = '\0';
        counts_read(life, &d->arena, first);
        counts_read(recent, &d->arena, first);
        reset_all(recent);
        counts_read(recent, &d->arena, second);
        w->life = life;
        w->recent = recent;
    }
    chassis_buf_fini(&file);
}

void app_watch_prepare(struct dctl *d, struct app_watch *w, const deploy_instance *good)
{
    if (good == NULL) {
        return;
    }
    struct subject *old = chassis_arena_zalloc(&d->arena, sizeof *old);
    old->instance = good;
    w->life = read_counts(d, old) && !is_folder(good) ? &old->counts : NULL;
    w->registered = old->counts.registered;
    if (w->ready_is_enough) {
        w->migrations = app_migrations_beyond(d, good, w->new);
    } else {
        w->migrations = app_migrations_beyond(d, w->new, good);
        take_baseline(d, w, good);
    }
}

/* ---- readiness ---- */

static uint64_t ms_since(uint64_t began_ns)
{
    return (chassis_os_monotonic_ns() - began_ns) / CHASSIS_NS_PER_MS;
}

/* False, with a summary, if the process has ended at any time. */
static bool is_alive(struct dctl *d, struct app_watch *w, struct app_status *ret_status)
{
    const char *unit = app_unit_name(d, w->new->deployment, APP_UNIT_SERVE);
    struct chassis_error err = {0};
    if (app_unit_status(d, unit, ret_status, &err) != 0) {
        w->summary = DEPLOY_TEXT(d, "%s", chassis_error_text(&err));
        return false;
    }
    if ((ret_status->starting || ret_status->running) && ret_status->restarts == 0) {
        return true;
    }
    bool known = ret_status->ending[0] != '\0';
    w->summary = DEPLOY_TEXT(d, "the process ended%s%s", known ? " with " : "", ret_status->ending);
    return false;
}

/* Makes the problem the only detail. True if it is NULL. */
static bool is_fine(struct dctl *d, struct app_watch *w, const char *problem)
{
    w->n_details = 0;
    if (problem != NULL) {
        deploy_add_line(d, &w->details, &w->n_details, problem);
    }
    return problem == NULL;
}

static const char *lack_of_folder(struct dctl *d, struct app_watch *w)
{
    const struct app_machine machine = app_machine_read(d);
    if (!is_fine(d, w, app_health_problem(d, w->new))) {
        return "was not ready";
    }
    if (!app_has_platform(&machine)) {
        return NULL;
    }
    if ((w->registered || !w->offline) && !is_fine(d, w, app_registration_problem(d, w->new))) {
        return "did not register";
    }
    if (w->new->deployment->program->check[0] != '\0') { /* dctl status finds it by its address */
        w->new->registered_name = w->new->deployment->service;
    }
    return NULL;
}

static bool is_ready(struct dctl *d, struct app_watch *w, struct subject *s, const char *path)
{
    if (is_folder(s->instance)) {
        return is_fine(d, w, app_health_problem(d, s->instance));
    }
    unsigned status;
    const struct dctl_node *page = get_json(d, s, path, &status);
    const struct dctl_node *problems = page != NULL ? dctl_find(page, "problems") : NULL;
    w->n_details = 0;
    for (const struct dctl_node *n = problems != NULL ? problems->first : NULL; n != NULL;
         n = n->next) {
        deploy_add_line(d, &w->details, &w->n_details,
                        DEPLOY_TEXT(d, "check %s: %.*s", n->key != NULL ? n->key : "",
                                    CHASSIS_VIEW_ARG(n->text)));
    }
    return status == 200;
}

/* What the instance still lacks; NULL = nothing. Another process may have its port, so the answer
 * must come from the unit's. A program that never asks to register is ready by /readyz?registered,
 * and would leave the callers of the old one without an instance. */
static const char *lack_of(struct dctl *d, struct app_watch *w, struct subject *s, uint64_t pid)
{
    if (is_folder(s->instance)) {
        return pid != 0 ? lack_of_folder(d, w) : "did not start";
    }
    unsigned status;
    const struct dctl_node *version = get_json(d, s, "/version", &status);
    const struct dctl_node *its = version != NULL ? dctl_find(version, "pid") : NULL;
    if (its == NULL || !chassis_view_is(its->text, DEPLOY_TEXT(d, "%" PRIu64, pid))) {
        return "did not listen";
    }
    if (!is_ready(d, w, s, "/readyz") || !read_counts(d, s)) {
        return "was not ready";
    }
    if (w->registered ? !s->counts.registered
                      : !w->offline && !is_ready(d, w, s, "/readyz?registered")) {
        return "did not register";
    }
    const struct dctl_node *name = dctl_find(version, "name");
    if (name != NULL && name->kind == DCTL_TEXT &&
        (s->counts.registered || (read_counts(d, s) && s->counts.registered))) {
        w->new->registered_name = DEPLOY_TEXT(d, "%.255s", (const char *)name->text.data);
    }
    return NULL;
}

static bool await_ready(struct dctl *d, struct app_watch *w, struct subject *s)
{
    uint64_t began_ns = chassis_os_monotonic_ns(), limit_ms = w->new->deployment->ready_within_ms;
    for (;;) {
        struct app_status status;
        if (!is_alive(d, w, &status)) {
            return false;
        }
        const char *lack = lack_of(d, w, s, status.pid);
        uint64_t spent_ms = ms_since(began_ns);
        if (lack == NULL) {
            w->ready_ns = chassis_os_monotonic_ns();
            return true;
        }
        if (spent_ms >= limit_ms) {
            w->summary = DEPLOY_TEXT(d, "%s within %g s", lack, (double)limit_ms / 1000);
            return false;
        }
        deploy_progress(d, "waiting until it is ready, %" PRIu64 " of %" PRIu64 " s",
                        spent_ms / 1000, limit_ms / 1000);
        poll(NULL, 0, spent_ms < 5000 ? READY_POLL_MS : WATCH_POLL_MS);
    }
}

/* ---- the gate ---- */

static void remark(struct dctl *d, struct app_watch *w, const char *text)
{
    deploy_add_line(d, &w->details, &w->n_details, text);
}

/* The new instance answers for all calls and events of its life. Its 5xx count from now on, because
 * those before include health checks during its start. */
static struct gate_input begin_counts(struct dctl *d, const struct app_watch *w,
                                      struct subject *new, struct subject *old)
{
    struct gate_input in = {.new = &new->counts, .life = w->life, .recent = w->recent};
    (void)read_counts(d, new);
    counts_reset(&new->counts, COUNT_HTTP);
    for (struct count_row *row = new->counts.rows; w->continued &&row != NULL; row = row->next) {
        memset(row->burst, 0, sizeof row->burst); /* the first reading had a canary's whole life */
    }
    if (w->old != NULL && read_counts(d, old)) {
        reset_all(&old->counts);
        in.old = &old->counts;
        in.renamed = w->old->registered_name[0] != '\0' &&
                     strcmp(w->old->registered_name, w->new->registered_name) != 0;
    }
    return in;
}

/* A subscription is named "TYPE of STREAM/GROUP". */
static void name_dead_letters(struct dctl *d, struct app_watch *w, const struct counts *counts)
{
    for (const struct count_row *row = counts->rows; row != NULL; row = row->next) {
        const char *group =
            row->kind == COUNT_EVENTS && row->name != NULL ? strrchr(row->name, ' ') : NULL;
        if (group != NULL && strchr(group, '/') != NULL && row->ended[COUNT_FAILED] != 0) {
            remark(
                d, w,
                DEPLOY_TEXT(d,
                            "%" PRIu64
                            " deliveries failed, and may have left dead letters: dctl dlq replay%s",
                            row->ended[COUNT_FAILED], group));
        }
    }
}

/* An instance that lacks a right is ready and fails no call, but its routes or events are missing. */
static bool is_denied(struct dctl *d, const deploy_instance *instance)
{
    if (is_folder(instance)) {
        return false;
    }
    unsigned status;
    const struct dctl_node *page =
        get_json(d, &(struct subject){.instance = instance}, "/readyz", &status);
    const struct dctl_node *problems = page != NULL ? dctl_find(page, "problems") : NULL;
    return problems != NULL && problems->kind == DCTL_MAP &&
           dctl_find(problems, "access_denied") != NULL;
}

static bool conclude_return(struct dctl *d, struct app_watch *w, const struct gate_input *in)
{
    w->n_details = 0;
    w->has_errors = counts_row(in->new, COUNT_CALLS, NULL)->ended[COUNT_FAILED] != 0 ||
                    counts_row(in->new, COUNT_EVENTS, NULL)->ended[COUNT_FAILED] != 0;
    w->summary = w->has_errors ? gate_describe(&d->arena, in, &(struct gate_verdict){0}) : "";
    if (w->migrations != NULL) {
        remark(d, w,
               DEPLOY_TEXT(
                   d, "warning: the database keeps migrations that this release does not know: %s",
                   w->migrations));
    }
    return true;
}

static bool conclude(struct dctl *d, struct app_watch *w, const struct gate_input *in,
                     const struct gate_verdict *verdict)
{
    uint64_t traffic = counts_traffic(in->new), min_calls = w->new->deployment->min_calls;
    if (verdict->certainty == GATE_WORSE && !w->allow_worse) {
        if (w->migrations != NULL) {
            remark(d, w,
                   DEPLOY_TEXT(d, "%s: %s",
                               verdict->by_migration ? "the old release fails too since these "
                                                       "migrations, which stay in the database"
                                                     : "these migrations stay in the database",
                               w->migrations));
        }
        if (verdict->by_migration) {
            remark(d, w,
                   DEPLOY_TEXT(d,
                               "no rollback repairs this: deploy a further migration, or restore "
                               "the database (SQLite: dctl machine restore FILE --service %s)",
                               w->new->deployment->service));
        }
        remark(d, w, "if this is intended, give --allow-worse or set allow_worse in draft.yaml");
        return false;
    }
    if (traffic < min_calls) {
        w->summary = DEPLOY_TEXT(d, "only %" PRIu64 " of min_calls %" PRIu64 " were seen", traffic,
                                 min_calls);
        return false;
    }
    if (is_denied(d, w->new) && (w->old == NULL || !is_denied(d, w->old))) {
        w->summary = "the access rules deny it a right that it needs";
        return false;
    }
    const char *caveat = gate_caveat(in, verdict);
    w->n_details = 0;
    if (caveat != NULL) {
        remark(d, w, DEPLOY_TEXT(d, "warning: %s", caveat));
    }
    return true;
}

static uint64_t watch_ms_of(const struct app_watch *w)
{
    if (w->ready_is_enough) {
        return w->switched ? RETURN_MS : SETTLE_MS;
    }
    return MAX(w->new->deployment->watch_ms, SETTLE_MS);
}

static bool watch(struct dctl *d, struct app_watch *w, struct subject *new)
{
    struct subject old = {.instance = w->old};
    struct gate_input in = begin_counts(d, w, new, &old);
    uint64_t began_ns = chassis_os_monotonic_ns(), watch_ms = watch_ms_of(w);
    for (unsigned unready = 0;;) {
        struct app_status status;
        poll(NULL, 0, WATCH_POLL_MS);
        if (!is_alive(d, w, &status)) {
            return false;
        }
        if (w->old != NULL && app_needs_single_writer(d, w->new->deployment)) {
            w->two_writers = true;
            w->summary = "it has begun to keep files, so it cannot overlap";
            return false;
        }
        if (in.old != NULL) {
            (void)read_counts(d, &old);
        }
        bool ready =
            is_ready(d, w, new, "/readyz") && read_counts(d, new) &&
            (in.new->registered || !w->registered || (in.old != NULL && !in.old->registered));
        if (!ready && ++unready == UNREADY_MAX) {
            w->summary = "it stopped being ready or registered";
            return false;
        }
        uint64_t spent_ms = ms_since(began_ns);
        if (ready && w->ready_is_enough && spent_ms >= watch_ms) {
            return conclude_return(d, w, &in);
        }
        if (!ready || w->ready_is_enough) {
            continue;
        }
        if (counts_traffic(in.new) < w->new->deployment->min_calls &&
            spent_ms < DEPLOY_MIN_CALLS_MS) {
            watch_ms = MAX(watch_ms, spent_ms + WATCH_POLL_MS);
        }
        in.phase = gate_phase_at(spent_ms, watch_ms);
        struct gate_verdict verdict = gate_evaluate(&in);
        w->summary = gate_describe(&d->arena, &in, &verdict);
        if (w->allow_worse ? in.phase != GATE_WATCHING : gate_is_decided(&in, &verdict)) {
            return conclude(d, w, &in, &verdict);
        }
        deploy_progress(d, "watching, %" PRIu64 " of %" PRIu64 " s: %s", spent_ms / 1000,
                        watch_ms / 1000 + (in.phase != GATE_WATCHING ? GATE_EXTENSION_S : 0),
                        w->summary);
    }
}

/* A service on the chassis is ready before it has declared its routes. */
static void await_declared_routes(struct dctl *d, struct app_watch *w, struct subject *s)
{
    enum { DECLARE_MS = 10000 };
    uint64_t began_ns = chassis_os_monotonic_ns();
    if (w->offline || access(machine_yaml(d, MACHINE_FUSE), F_OK) != 0) {
        return;
    }
    while (s->counts.routes_pending && machine_pause(began_ns, DECLARE_MS)) {
        (void)read_counts(d, s);
    }
    if (s->counts.routes_pending) {
        remark(d, w, "pending: Fuse has not accepted all of its routes");
        w->has_errors = true;
    }
}

bool app_watch(struct dctl *d, struct app_watch *w)
{
    struct subject new = {.instance = w->new};
    if (!w->switched && !await_ready(d, w, &new)) {
        deploy_progress_end(d);
        return false;
    }
    bool passed = watch(d, w, &new);
    if (passed) {
        await_declared_routes(d, w, &new);
    }
    deploy_progress_end(d);
    w->summary = DEPLOY_TEXT(d, "ready%s%s", w->summary[0] != '\0' ? "; " : "", w->summary);
    if (!passed) {
        name_dead_letters(d, w, &new.counts);
    } else if (is_folder(w->new) && w->new->deployment->program->route[0] != '\0' &&
               !new.proxy.answers) {
        remark(d, w,
               DEPLOY_TEXT(d, "warning: only its health was checked: no HAProxy answers at %s",
                           new.proxy.socket));
    }
    return passed;
}
