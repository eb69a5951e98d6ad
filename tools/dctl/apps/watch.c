/* Waits for a new instance and watches it, by the admin pages of both instances and by systemd. */
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/view.h"
#include "deployment/progress.h"
#include "fetch/fetch.h"
#include "gate.h"
#include "internal.h"
#include "os/os.h"

enum {
    PAGE_MS = 5000,
    PAGE_MAX = 16 << 20,
    READY_POLL_MS = 250,
    WATCH_POLL_MS = 1000,
    SETTLE_MS = 1000, /* the least watch: callers and proxies learn of the new instance */
    UNREADY_MAX = 3,  /* polls; a busy machine or an election may cause fewer */
};

struct page {
    unsigned status; /* 0 = no answer */
    struct chassis_buf body;
};

/* The gate's own requests to an instance are counted, to take them out of its metrics. */
struct subject {
    const deploy_instance *instance;
    uint64_t requests, refusals;
    struct gate_sample baseline, seen;
};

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
    s->requests += page.status != 0;
    s->refusals += page.status >= 500;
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

static bool get_sample(struct subject *s, struct gate_sample *ret_sample)
{
    uint64_t requests = s->requests, refusals = s->refusals;
    struct page page = get(s, "/metrics");
    if (page.status == 200) {
        *ret_sample = gate_parse(page.body.len != 0 ? (const char *)page.body.data : "");
        ret_sample->all[GATE_HTTP] -= MIN(requests, ret_sample->all[GATE_HTTP]);
        ret_sample->failed[GATE_HTTP] -= MIN(refusals, ret_sample->failed[GATE_HTTP]);
    }
    chassis_buf_fini(&page.body);
    return page.status == 200;
}

bool app_is_registered(struct dctl *d, const deploy_instance *instance)
{
    struct gate_sample sample;
    return get_sample(&(struct subject){.instance = instance}, &sample) && sample.registered;
}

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

static bool is_ready(struct dctl *d, struct app_watch *w, struct subject *s, const char *path)
{
    unsigned status;
    const struct dctl_node *page = get_json(d, s, path, &status);
    const struct dctl_node *problems = page != NULL ? dctl_find(page, "problems") : NULL;
    w->n_problems = 0;
    for (const struct dctl_node *n = problems != NULL ? problems->first : NULL; n != NULL;
         n = n->next) {
        deploy_add_line(d, &w->problems, &w->n_problems,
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
    unsigned status;
    struct gate_sample sample;
    const struct dctl_node *version = get_json(d, s, "/version", &status);
    const struct dctl_node *its = version != NULL ? dctl_find(version, "pid") : NULL;
    if (its == NULL || !chassis_view_is(its->text, DEPLOY_TEXT(d, "%" PRIu64, pid))) {
        return "did not listen";
    }
    if (!is_ready(d, w, s, "/readyz") || !get_sample(s, &sample)) {
        return "was not ready";
    }
    if (w->registered ? !sample.registered
                      : !w->offline && !is_ready(d, w, s, "/readyz?registered")) {
        return "did not register";
    }
    const struct dctl_node *name = dctl_find(version, "name");
    if (name != NULL && name->kind == DCTL_TEXT &&
        (sample.registered || (get_sample(s, &sample) && sample.registered))) {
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

static bool update(struct subject *s)
{
    struct gate_sample now;
    bool answered = s->instance != NULL && get_sample(s, &now);
    if (answered) {
        s->seen = gate_since(&now, &s->baseline);
    }
    return answered;
}

/* The new instance answers for all calls and events of its life. Its 5xx count from now on, because
 * those before include health checks during its start. */
static void set_baselines(const struct app_watch *w, struct subject *new, struct subject *old)
{
    struct gate_sample now;
    if (get_sample(new, &now)) {
        new->baseline.all[GATE_HTTP] = now.all[GATE_HTTP];
        new->baseline.failed[GATE_HTTP] = now.failed[GATE_HTTP];
    }
    if (old->instance == NULL || !get_sample(old, &now)) {
        old->instance = NULL;
    } else if (w->continued) { /* the old one's whole life is the fairer comparison */
        old->baseline.all[GATE_HTTP] = now.all[GATE_HTTP];
        old->baseline.failed[GATE_HTTP] = now.failed[GATE_HTTP];
    } else {
        old->baseline = now;
    }
}

/* A few errors count only at the end, when the shares mean something. Many end the watch at once. */
static bool watch(struct dctl *d, struct app_watch *w, struct subject *new)
{
    const deploy_deployment *p = w->new->deployment;
    uint64_t watch_ms = w->ready_is_enough ? SETTLE_MS : MAX(p->watch_ms, SETTLE_MS);
    uint64_t min_calls = w->ready_is_enough ? 0 : p->min_calls;
    struct subject old = {.instance = w->old};
    set_baselines(w, new, &old);
    const struct gate_sample *before = old.instance != NULL ? &old.seen : NULL;
    uint64_t began_ns = chassis_os_monotonic_ns();
    for (unsigned unready = 0;;) {
        struct app_status status;
        poll(NULL, 0, WATCH_POLL_MS);
        if (!is_alive(d, w, &status)) {
            return false;
        }
        (void)update(&old);
        bool ready = is_ready(d, w, new, "/readyz") && update(new) &&
                     (new->seen.registered || !w->registered ||
                      (old.instance != NULL && !old.seen.registered));
        if (!ready && ++unready == UNREADY_MAX) {
            w->summary = "it stopped being ready or registered";
            return false;
        }
        uint64_t spent_ms = ms_since(began_ns), traffic = gate_traffic(&new->seen);
        bool over = ready && spent_ms >= watch_ms &&
                    (traffic >= min_calls || spent_ms >= MAX(watch_ms, DEPLOY_MIN_CALLS_MS));
        enum gate_kind failing =
            w->ready_is_enough
                ? GATE_KINDS
                : gate_judge(&new->seen, before, over ? GATE_ERRORS_MIN : GATE_ERRORS_EARLY);
        w->summary =
            w->ready_is_enough ? "" : gate_describe(&d->arena, &new->seen, before, failing);
        if (failing == GATE_KINDS && over && traffic < min_calls) {
            w->summary = DEPLOY_TEXT(d, "only %" PRIu64 " of min_calls %" PRIu64 " were seen",
                                     traffic, min_calls);
        }
        if (failing != GATE_KINDS || over) {
            return failing == GATE_KINDS && traffic >= min_calls;
        }
        deploy_progress(d, "watching, %" PRIu64 " of %" PRIu64 " s: %s", spent_ms / 1000,
                        (spent_ms < watch_ms ? watch_ms : DEPLOY_MIN_CALLS_MS) / 1000, w->summary);
    }
}

static bool is_denied(struct dctl *d, const deploy_instance *instance)
{
    unsigned status;
    const struct dctl_node *page =
        get_json(d, &(struct subject){.instance = instance}, "/readyz", &status);
    const struct dctl_node *problems = page != NULL ? dctl_find(page, "problems") : NULL;
    return problems != NULL && problems->kind == DCTL_MAP &&
           dctl_find(problems, "access_denied") != NULL;
}

/* An instance that lacks a right is ready and fails no call, but its routes or events are missing. */
bool app_watch(struct dctl *d, struct app_watch *w)
{
    struct subject new = {.instance = w->new};
    if (!await_ready(d, w, &new)) {
        deploy_progress_end(d);
        return false;
    }
    bool passed = watch(d, w, &new);
    deploy_progress_end(d);
    w->summary = DEPLOY_TEXT(d, "ready%s%s", w->summary[0] != '\0' ? "; " : "", w->summary);
    if (passed && !w->ready_is_enough && is_denied(d, w->new) &&
        (w->old == NULL || !is_denied(d, w->old))) {
        w->summary = "the access rules deny it a right that it needs";
        return false;
    }
    return passed;
}
