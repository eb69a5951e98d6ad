/* Reports. While it has a link, the site looks at itself once in each interval, and sends a report
 * if something has changed. So a site that is idle and well sends only the first. */
#include <inttypes.h>

#include "base/hash.h"
#include "base/text.h"
#include "base/utf8.h"
#include "base/view.h"
#include "catalyst/devices/attempts.h"
#include "catalyst/sites/site/internal.h"
#include "console/survey/survey.h"
#include "draft/deploy/v1/deploy.pb-c.h"
#include "os/disk.h"
#include "runtime/clock_check.h"
#include "runtime/runtime.h"

#define BOOT_NS             (20 * CHASSIS_NS_PER_S)
#define DEPLOY_STATUS(name) DRAFT__DEPLOY__V1__STATUS__STATUS_##name

enum {
    REPORT_BYTES_MAX = 15 << 10,
    PROCESSES_MAX = 500,
    PROBLEMS_MAX = 16,
    NAME_SIZE = 80,
    TEXT_SIZE = 300,
    UPDATE_FILE_MAX = 64 << 10,
    SOON_MS = 500,
    OFFSET_CHANGE_MS = 60000,
};

static const struct chassis_call_options reading = {.timeout_ms = CAT_LOCAL_CALL_MS,
                                                    .idempotent = true};

static const struct survey_report no_findings;

static char *cut(struct cat_reports *r, const char *text, size_t size)
{
    char shown[TEXT_SIZE] = "";
    memcpy(shown, text, strnlen(text, size - 1));
    chassis_utf8_show(shown, size);
    return chassis_arena_strdup(&r->arena, shown);
}

CHASSIS_PRINTF(2, 3)
static void add_problem(struct cat_reports *r, const char *format, ...)
{
    char text[TEXT_SIZE + 8];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (r->report.n_problems < PROBLEMS_MAX) {
        r->report.problems[r->report.n_problems++] = cut(r, text, TEXT_SIZE);
    }
}

/* ---- what Catalyst knows itself ---- */

/* The text is "name: cause; name: cause", and a cause may have "; " too. A site needs no right
 * clock, and the centre knows about the link. */
static void take_checks(struct cat_own_site *s)
{
    struct chassis_buf all = {0};
    bool left_out = false;
    chassis_runtime_problems(s->options.chassis, &all);
    const char *text = (const char *)chassis_arena_take(&s->reports.arena, &all).data;
    while (text != NULL && text[0] != '\0') {
        const char *end = strstr(text, "; ");
        int len = (int)(end != NULL ? (size_t)(end - text) : strlen(text));
        struct chassis_view name = chassis_view(text, strspn(text, "abcdefghijklmnopqrstuvwxyz_"));
        if (text[name.len] == ':') {
            left_out = chassis_view_is(name, CAT_CENTRE_CHECK) ||
                       chassis_view_is(name, CHASSIS_CLOCK_CHECK);
        }
        if (!left_out) {
            add_problem(&s->reports, "catalyst: %.*s", len, text);
        }
        text = end != NULL ? end + 2 : NULL;
    }
}

static void take_devices(struct cat_own_site *s)
{
    SITE(Devices) *n = chassis_arena_alloc(&s->reports.arena, sizeof *n);
    struct cat_device_info device;
    char from[CAT_DEVICE_NAME_MAX + 2] = "";
    *n = (SITE(Devices))SITE_INIT(DEVICES);
    while (cat_device_first(s->options.devices, from, &device)) {
        n->unseen += device.seen_ms == 0;
        n->silent += device.seen_ms != 0 && device.silent;
        n->trouble += device.seen_ms != 0 && !device.silent && device.trouble != 0;
        n->healthy += device.seen_ms != 0 && !device.silent && device.trouble == 0;
        snprintf(from, sizeof from, "%s ", device.identity.name); /* sorts right after it */
        s->reports.report.devices = n;
    }
    if (n->silent != 0 || n->trouble != 0) {
        add_problem(&s->reports, "devices: %u silent, %u in trouble", n->silent, n->trouble);
    }
    char refused[CAT_DEVICE_NAME_MAX + 1];
    if (cat_attempts_find_refused(refused)) {
        add_problem(&s->reports,
                    "device '%s' is refused: it is not added, or its key is from another "
                    "catalyst.devices.secret",
                    refused);
    }
}

static uint64_t backlog_of(const struct cat_link_status *link)
{
    uint64_t events = 0;
    for (uint32_t i = 0; i < link->n_streams; i++) {
        events += link->streams[i].route.up ? link->streams[i].backlog : 0;
    }
    return events;
}

static void take_link(struct cat_reports *r, const struct cat_link_status *link)
{
    r->report.clock_offset_ms = link->has_offset ? link->offset_ms : 0;
    r->report.backlogs = chassis_arena_alloc(&r->arena, CAT_LINK_ROUTES_MAX * sizeof(void *));
    for (uint32_t i = 0; i < link->n_streams; i++) {
        if (link->streams[i].route.up && link->streams[i].backlog != 0) {
            SITE(Backlog) *b = chassis_arena_alloc(&r->arena, sizeof *b);
            *b = (SITE(Backlog))SITE_INIT(BACKLOG);
            b->stream = chassis_arena_strdup(&r->arena, link->streams[i].route.stream);
            b->events = link->streams[i].backlog;
            r->report.backlogs[r->report.n_backlogs++] = b;
        }
    }
}

static void take_findings(struct cat_reports *r, const struct survey_report *found)
{
    for (size_t i = 0; i < found->n_findings && r->report.n_problems < PROBLEMS_MAX; i++) {
        const struct survey_finding *f = &found->findings[i];
        add_problem(r, "%s%s%s", f->text, f->reason[0] != '\0' ? ": " : "", f->reason);
        r->findings_gist ^= chassis_fnv1a(f->id, strlen(f->id));
        r->n_findings++;
    }
}

/* ---- sending ---- */

/* Findings count by their ids, because the ages and numbers in their texts change all the time. */
static uint64_t gist_of(const struct cat_reports *r)
{
    SITE(Report) report = r->report;
    report.n_problems -= r->n_findings;
    struct chassis_buf bytes = {0};
    report.uptime_ms = report.disk_free_bytes = 0;
    report.clock_offset_ms = 0;
    chassis_encode(&report, &bytes);
    uint64_t gist = chassis_fnv1a(bytes.data, bytes.len);
    chassis_buf_fini(&bytes);
    return gist ^ r->findings_gist;
}

static bool has_changed(const struct cat_reports *r)
{
    uint64_t now = r->report.disk_free_bytes, then = r->disk_free_bytes;
    return r->first || gist_of(r) != r->gist ||
           (now > then ? now - then : then - now) > then / 10 ||
           llabs(r->report.clock_offset_ms - r->offset_ms) > OFFSET_CHANGE_MS;
}

static void send_report(struct cat_own_site *s)
{
    struct cat_reports *r = &s->reports;
    SITE(Notice) notice = SITE_INIT(NOTICE);
    notice.report = &r->report;
    if (cat_own_site_send(s, CAT_LINK_REPORT, &notice) == 0) {
        r->draining = r->first && r->report.n_backlogs != 0;
        r->first = false;
        r->gist = gist_of(r);
        r->disk_free_bytes = r->report.disk_free_bytes;
        r->offset_ms = r->report.clock_offset_ms;
    }
}

static void forget(struct cat_reports *r)
{
    chassis_arena_fini(&r->arena);
    r->arena = (struct chassis_arena){0};
    r->update = NULL;
    r->on_findings = NULL;
    r->findings_gist = r->n_findings = 0;
}

/* While a board boots its processes are not ready, and a report of that would stand for a whole
 * interval. So the first report waits a little for such problems to end. */
static void finish(struct cat_own_site *s, const struct survey_report *found)
{
    struct cat_reports *r = &s->reports;
    struct chassis_disk *disk = chassis_disk_posix();
    struct cat_link_status link;
    const SITE(LastDeployment) *last = r->report.deployment;
    uint64_t now_ns = chassis_now_ns(s->loop), pause_ms = s->options.report_ms;
    take_checks(s);
    if (r->first && !s->options.rescue && r->report.n_problems + found->n_findings != 0 &&
        now_ns - s->options.started_ns < BOOT_NS) {
        forget(r);
        session_pause(&r->session, SOON_MS * CHASSIS_NS_PER_MS);
        return;
    }
    if (last != NULL && strcmp(last->state, "failed") == 0) {
        add_problem(r, "deployment %" PRIu64 " has failed: %s", last->number, last->reason);
    } else if (last != NULL && strcmp(last->state, "refused") == 0) {
        add_problem(r, "an update was refused: %s", last->reason);
    }
    take_devices(s);
    take_findings(r, found);
    cat_links_status(s->links, CAT_LINK_CENTRE, &link);
    take_link(r, &link);
    r->report.version = UNCONST(DRAFT_VERSION);
    r->report.uptime_ms = (now_ns - s->options.started_ns) / CHASSIS_NS_PER_MS;
    disk->ops->space(disk, s->options.directory, &r->report.disk_free_bytes);
    while (r->report.n_processes != 0 &&
           protobuf_c_message_get_packed_size(&r->report.base) > REPORT_BYTES_MAX) {
        r->report.n_processes--;
        r->report.processes_left_out++;
    }
    r->draining = false;
    if (has_changed(r)) {
        send_report(s);
    }
    if (s->copies.untold) {
        cat_copies_tell(s);
    }
    forget(r);
    r->due_ns = now_ns + pause_ms * CHASSIS_NS_PER_MS;
    pause_ms = r->draining && pause_ms > SOON_MS ? SOON_MS : pause_ms;
    session_pause(&r->session, pause_ms * CHASSIS_NS_PER_MS);
}

static void ask_findings(struct cat_own_site *s)
{
    struct chassis_error err = {0};
    if (cat_findings_ask(s, finish, &err) != 0) {
        add_problem(&s->reports, "its services cannot be checked: %s", chassis_error_text(&err));
        finish(s, &no_findings);
    }
}

/* ---- the last deployment ---- */

static void set_deployment(struct cat_reports *r, const SITE(LastDeployment) * from)
{
    SITE(LastDeployment) *d = chassis_arena_alloc(&r->arena, sizeof *d);
    *d = (SITE(LastDeployment))SITE_INIT(LAST_DEPLOYMENT);
    d->environment = cut(r, from->environment, NAME_SIZE);
    d->service = cut(r, from->service, NAME_SIZE);
    d->number = from->number;
    d->state = cut(r, from->state, NAME_SIZE);
    d->reason = cut(r, from->reason, TEXT_SIZE);
    r->report.deployment = d;
}

/* dctl machine pull writes the file. */
static void take_update(struct cat_own_site *s)
{
    struct cat_reports *r = &s->reports;
    struct chassis_buf text = {0};
    struct chassis_error ignored = {0};
    void *update = NULL;
    if (chassis_text_load(s->options.update_file, UPDATE_FILE_MAX, &text, &ignored) == 0 &&
        chassis_from_json(&draft__site__v1__last_deployment__descriptor, chassis_buf_view(&text),
                          CHASSIS_JSON_IGNORE_UNKNOWN, &r->arena, &update, &ignored) == 0) {
        set_deployment(r, update);
        r->update = update;
    }
    chassis_buf_fini(&text);
}

static void take_record(struct cat_reports *r, const Draft__Deploy__V1__Record *record)
{
    SITE(LastDeployment) d = SITE_INIT(LAST_DEPLOYMENT);
    bool pending =
        record->status == DEPLOY_STATUS(RUNNING) || record->status == DEPLOY_STATUS(CANARY);
    d.environment = record->environment;
    d.service = record->service;
    d.number = record->number;
    d.state = UNCONST(pending ? "pending" : "failed");
    if (record->status == DEPLOY_STATUS(DONE)) {
        d.state = UNCONST("applied");
    }
    for (size_t i = 0; i < record->n_machines; i++) {
        if (record->machines[i]->outcome == DRAFT__DEPLOY__V1__OUTCOME__OUTCOME_FAILED) {
            d.reason = record->machines[i]->summary;
        }
    }
    set_deployment(r, &d);
}

static void on_deployments(const struct chassis_reply *reply, void *data)
{
    struct cat_own_site *s = data;
    const KV(ListResponse) *res = reply->message;
    const Draft__Deploy__V1__Record *newest = NULL;
    for (size_t i = 0; reply->code == 0 && i < res->n_values; i++) {
        const Google__Protobuf__Any *any = res->values[i]->value;
        void *message = NULL;
        if (any != NULL) {
            chassis_decode(&draft__deploy__v1__summary__descriptor,
                           chassis_view(any->value.data, any->value.len), &s->reports.arena,
                           &message, NULL);
        }
        const Draft__Deploy__V1__Summary *summary = message;
        if (summary != NULL && summary->newest != NULL &&
            (newest == NULL || summary->newest->revision > newest->revision)) {
            newest = summary->newest;
        }
    }
    if (newest != NULL) {
        take_record(&s->reports, newest);
    }
    ask_findings(s);
}

static void ask_deployments(struct cat_own_site *s)
{
    Google__Protobuf__Any kind =
        blueprint_any("type.googleapis.com/draft.deploy.v1.Summary", chassis_view(NULL, 0));
    KV(ListRequest) req = KV_INIT(LIST_REQUEST);
    req.value = &kind;
    req.stale = true;
    req.limit = PROCESSES_MAX;
    session_call(&s->reports.session, &key_value_list_method, &req, &reading, on_deployments);
}

/* ---- processes ---- */

static const char *state_of(const SD(Process) * p)
{
    if (p->running_state == SD_RUNNING(PROCESS_DICONNECTED)) {
        return "expired";
    }
    if (p->running_state != SD_RUNNING(PROCESS_RUNNING)) {
        return "starting";
    }
    return p->health_state == SD_HEALTH(PROCESS_UNHEALTHY) ? "unhealthy" : "healthy";
}

static int by_name_and_state(const void *a, const void *b)
{
    const SD(Process) *x = *(SD(Process) *const *)a, *y = *(SD(Process) *const *)b;
    int order = strcmp(x->name, y->name);
    order = order != 0 ? order : strcmp(state_of(y), state_of(x)); /* the expired last */
    return order != 0 ? order : strcmp(x->pid, y->pid);
}

/* An expired process is left out if another has its name: that has taken its place. */
static void take_processes(struct cat_reports *r, const SD(QueryResponse) * res)
{
    SD(Process) **all = chassis_arena_alloc(&r->arena, (res->n_data + 1) * sizeof(void *));
    size_t n = 0;
    for (size_t i = 0; i < res->n_data; i++) {
        SD(Process) *p = res->data[i]->value;
        if (p != NULL &&
            p->process_kind != CORE__REGISTRY__SERVICE_DISCOVERY__V1__PROCESS_KIND__JOB_PROCESS) {
            all[n++] = p;
        }
    }
    qsort(all, n, sizeof(void *), by_name_and_state);
    r->report.processes = chassis_arena_alloc(&r->arena, (n + 1) * sizeof(void *));
    for (size_t i = 0; i < n; i++) {
        const char *state = state_of(all[i]);
        bool expired = strcmp(state, "expired") == 0;
        if (expired && i != 0 && strcmp(all[i - 1]->name, all[i]->name) == 0) {
            continue;
        }
        SITE(Process) *p = chassis_arena_alloc(&r->arena, sizeof *p);
        *p = (SITE(Process))SITE_INIT(PROCESS);
        p->name = cut(r, all[i]->name, NAME_SIZE);
        p->version = cut(r, cat_process_metadata(all[i], "draft.version"), NAME_SIZE);
        p->release = cut(r, cat_process_metadata(all[i], "draft.release"), NAME_SIZE);
        p->state = UNCONST(state);
        r->report.processes[r->report.n_processes++] = p;
    }
}

static void on_processes(const struct chassis_reply *reply, void *data)
{
    struct cat_own_site *s = data;
    if (reply->code != 0) {
        add_problem(&s->reports, "its Blueprint cannot be asked: %s",
                    chassis_status_text(reply->code));
        finish(s, &no_findings);
        return;
    }
    take_processes(&s->reports, reply->message);
    if (s->reports.report.deployment == NULL) {
        ask_deployments(s);
    } else {
        ask_findings(s);
    }
}

static bool still_drains(struct cat_own_site *s)
{
    struct cat_link_status link;
    if (!s->reports.draining || chassis_now_ns(s->loop) >= s->reports.due_ns) {
        return false;
    }
    cat_links_status(s->links, CAT_LINK_CENTRE, &link);
    return backlog_of(&link) != 0;
}

static void look(void *data)
{
    struct cat_own_site *s = data;
    struct cat_reports *r = &s->reports;
    SD(Filter) all = SD_INIT(FILTER);
    SD(QueryRequest) req = SD_INIT(QUERY_REQUEST);
    if (still_drains(s)) {
        session_pause(&r->session, SOON_MS * CHASSIS_NS_PER_MS);
        return;
    }
    chassis_arena_init(&r->arena, NULL, 0, 0);
    r->report = (SITE(Report))SITE_INIT(REPORT);
    r->report.problems = chassis_arena_alloc(&r->arena, PROBLEMS_MAX * sizeof(char *));
    take_update(s);
    if (s->options.blueprint == NULL) {
        finish(s, &no_findings);
        return;
    }
    all.attribute_case = CORE__REGISTRY__SERVICE_DISCOVERY__V1__FILTER__ATTRIBUTE_ALL;
    all.all = UNCONST("all");
    req.filter = &all;
    req.stale = true;
    req.page_size = PROCESSES_MAX;
    session_call(&r->session, &service_discovery_query_method, &req, &reading, on_processes);
}

void cat_reports_start(struct cat_own_site *s)
{
    static const struct session_ops ops = {.connect = look};
    cat_reports_stop(s);
    s->reports = (struct cat_reports){
        .session = {.client = s->options.blueprint, .executor = s->loop, .ops = &ops, .data = s},
        .first = true};
    session_start(&s->reports.session);
}

void cat_reports_stop(struct cat_own_site *s)
{
    session_stop(&s->reports.session);
    forget(&s->reports);
}
