/* dctl sites list and show. The texts of a report come from the site, so they are printed escaped. */
#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "catalyst/sites.h"
#include "cli/value.h"

#define TEXT DCTL_TEXT

enum { PAGE_SITES = 1000 };

const char *sites_duration(struct dctl *d, uint64_t ms)
{
    uint64_t s = ms / 1000;
    if (s < 120) {
        return TEXT(d, "%" PRIu64 " s", s);
    }
    if (s < 2 * 3600) {
        return TEXT(d, "%" PRIu64 " min", s / 60);
    }
    return s < 2 * 86400 ? TEXT(d, "%" PRIu64 " h", s / 3600) : TEXT(d, "%" PRIu64 " d", s / 86400);
}

static const char *ago(struct dctl *d, uint64_t then_ns)
{
    uint64_t now_ms = (uint64_t)time(NULL) * 1000, then_ms = then_ns / 1000000;
    return then_ns == 0
               ? "never"
               : TEXT(d, "%s ago", sites_duration(d, now_ms > then_ms ? now_ms - then_ms : 0));
}

/* When its last byte arrived. Within a minute that is "now", unless the site is known to be gone. */
static const char *seen(struct dctl *d, const SITE(Site) * site)
{
    bool answers = site->connected && strcmp(site->health, "silent") != 0;
    bool lately = (uint64_t)time(NULL) < site->seen_time_ns / 1000000000 + 60;
    return answers && lately ? "now" : ago(d, site->seen_time_ns);
}

static const char *deployment_of(struct dctl *d, const SITE(Report) * report)
{
    const SITE(LastDeployment) *last = report != NULL ? report->deployment : NULL;
    return last == NULL ? "-"
                        : TEXT(d, "%s %" PRIu64 " %s",
                               last->service[0] != '\0' ? last->service : last->environment,
                               last->number, last->state);
}

/* ---- list ---- */

static const char *releases_of(struct dctl *d, const SITE(Report) * report)
{
    struct chassis_buf text = {0};
    for (size_t i = 0; report != NULL && i < report->n_processes; i++) {
        const SITE(Process) *p = report->processes[i];
        if (p->release[0] != '\0') {
            chassis_buf_printf(&text, "%s%s %s+%s", text.len != 0 ? ", " : "", p->name, p->version,
                               p->release);
        }
    }
    const char *all = text.len != 0 ? TEXT(d, "%s", (const char *)text.data) : "-";
    chassis_buf_fini(&text);
    return all;
}

static const char *reasons_of(struct dctl *d, const SITE(Site) * site, const char *kind)
{
    const char *all = "";
    for (size_t i = 0; i < site->n_findings; i++) {
        const SITE(Finding) *f = site->findings[i];
        if (strcmp(kind, "any") == 0 || strcmp(kind, f->kind) == 0) {
            all = TEXT(d, "%s%s%s: %s", all, all[0] != '\0' ? "; " : "", f->kind, f->reason);
        }
    }
    return all;
}

static struct dctl_node *row_of(struct dctl *d, const void *item)
{
    const SITE(Site) *site = item;
    struct chassis_arena *a = &d->arena;
    if (d->format != DCTL_TABLE) {
        return dctl_remove(dctl_remove(dctl_message_node(a, site), "flows"), "last_error");
    }
    struct dctl_node *row = dctl_map(a);
    dctl_add_text(a, row, "name", site->name);
    dctl_add_text(a, row, "class", site->class_);
    dctl_add_text(a, row, "seen", seen(d, site));
    dctl_add_text(a, row, "health", site->health);
    dctl_add_u64(a, row, "up", site->up);
    dctl_add_u64(a, row, "down", site->down);
    dctl_add_text(a, row, "records", site->records);
    dctl_add_u64(a, row, "lost", site->lost);
    dctl_add_text(a, row, "finding", reasons_of(d, site, dctl_field(d, "finding")));
    dctl_add_text(a, row, "version", site->report != NULL ? site->report->version : "-");
    dctl_add_text(a, row, "deployment", deployment_of(d, site->report));
    dctl_add_text(a, row, "releases", releases_of(d, site->report));
    return row;
}

static void report_summary(struct dctl *d, const char *prefix)
{
    SITE(SummaryRequest) req = SITE_INIT(SUMMARY_REQUEST);
    SITE(SummaryResponse) * res;
    struct chassis_error ignored = {0};
    if (DCTL_READ(d, sites_summary, &req, &res, &ignored) != 0) {
        return;
    }
    fflush(d->out);
    for (size_t i = 0; i < res->n_rollouts; i++) {
        const SITE(Rollout) *r = res->rollouts[i];
        dctl_printf(d->err, "update %" PRIu64 " of %s: %s at %u of %u sites\n", r->number,
                    r->environment, r->state, r->sites, res->sites);
    }
    for (size_t i = 0; i < res->n_refused; i++) {
        if (strncmp(res->refused[i], prefix, strlen(prefix)) == 0) {
            dctl_printf(d->err,
                        "dctl: a board dials with a void key; to let it in: dctl sites admit %s\n",
                        res->refused[i]);
        }
    }
}

int sites_cmd_list(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    SITE(ListRequest) req = SITE_INIT(LIST_REQUEST);
    const char *columns = "NAME,CLASS,SEEN,HEALTH,UP,DOWN,RECORDS,LOST";
    req.name_prefix = argc != 0 ? argv[0] : req.name_prefix;
    req.class_ = dctl_field(d, "class");
    req.finding = dctl_field(d, "finding");
    req.limit = PAGE_SITES;
    if (dctl_flag(d, "releases")) {
        columns = "NAME,CLASS,VERSION,DEPLOYMENT,RELEASES";
    } else if (dctl_flag(d, "finding")) {
        columns = "NAME,CLASS,SEEN,FINDING";
    }
    int rc = dctl_print_all(d, &sites_list_method, &req, "sites", row_of, columns, err);
    if (rc == DCTL_OK && d->format == DCTL_TABLE) {
        report_summary(d, req.name_prefix);
    }
    return rc;
}

/* ---- show ---- */

static void add_report(struct dctl *d, struct dctl_node *map, const SITE(Site) * site)
{
    struct chassis_arena *a = &d->arena;
    const SITE(Report) *r = site->report;
    const SITE(Devices) *n = r->devices;
    dctl_add_text(a, map, "report", ago(d, site->report_time_ns));
    dctl_add_text(a, map, "version", r->version);
    dctl_add_text(a, map, "uptime", sites_duration(d, r->uptime_ms));
    dctl_add_text(a, map, "clock offset", TEXT(d, "%" PRId64 " s", r->clock_offset_ms / 1000));
    dctl_add_text(a, map, "free disk", TEXT(d, "%" PRIu64 " MiB", r->disk_free_bytes >> 20));
    if (r->deployment != NULL) {
        dctl_add_text(a, map, "deployment", deployment_of(d, r));
    }
    if (r->deployment != NULL && r->deployment->reason[0] != '\0') {
        dctl_add_text(a, map, "reason", r->deployment->reason);
    }
    if (n != NULL) {
        dctl_add_text(a, map, "devices",
                      TEXT(d, "%u healthy, %u in trouble, %u silent, %u unseen", n->healthy,
                           n->trouble, n->silent, n->unseen));
    }
}

static void print_part(struct dctl *d, void *const *messages, size_t n, const char *columns)
{
    struct dctl_node *list = dctl_list(&d->arena);
    for (size_t i = 0; i < n; i++) {
        const SITE(Flow) *flow = messages[i];
        bool down = ((const ProtobufCMessage *)messages[i])->descriptor ==
                        &draft__site__v1__flow__descriptor &&
                    strcmp(flow->direction, "down") == 0;
        struct dctl_node *row = dctl_message_node(&d->arena, messages[i]);
        dctl_add(list, NULL,
                 down ? dctl_remove(row, "stored") : row); /* only the site counts that */
    }
    if (n != 0) {
        fputc('\n', d->out);
        dctl_print_table(d, list, columns);
    }
}

static int print_site(struct dctl *d, const SITE(Site) * site)
{
    struct chassis_arena *a = &d->arena;
    struct dctl_node *map = dctl_map(a);
    dctl_add_text(a, map, "name", site->name);
    dctl_add_text(a, map, "class", site->class_);
    dctl_add_text(a, map, "health", site->health);
    dctl_add_text(a, map, "seen",
                  site->connected ? TEXT(d, "%s, from %s", seen(d, site), site->address)
                                  : seen(d, site));
    if (!site->connected && site->last_error[0] != '\0') {
        dctl_add_text(a, map, "link ended", site->last_error);
    }
    dctl_add_text(a, map, "records", site->records);
    if (site->report != NULL) {
        add_report(d, map, site);
    }
    dctl_print(d, map, NULL);
    print_part(d, (void *const *)site->flows, site->n_flows,
               "STREAM,DIRECTION,BACKLOG,STORED,LOST,WAITS=refusal");
    if (site->report != NULL) {
        print_part(d, (void *const *)site->report->processes, site->report->n_processes,
                   "PROCESS=name,STATE,VERSION,RELEASE");
    }
    if (site->report != NULL && site->report->processes_left_out != 0) {
        fprintf(d->out, "and %u more\n", site->report->processes_left_out);
    }
    print_part(d, (void *const *)site->findings, site->n_findings, "FINDING=kind,REASON");
    return DCTL_OK;
}

int sites_cmd_show(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    SITE(GetRequest) req = SITE_INIT(GET_REQUEST);
    SITE(GetResponse) * res;
    req.name = argv[0];
    if (DCTL_READ(d, sites_get, &req, &res, err) != 0) {
        return dctl_code_of(err);
    }
    if (res->site == NULL) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "the answer has no site");
    }
    return d->format == DCTL_TABLE ? print_site(d, res->site) : dctl_print_message(d, res->site);
}
