/* dctl machine expiry: all certificates and tokens of the platform that have an end. */
#include <inttypes.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/param.h>

#include "apps/apps.h"
#include "auth/renewal.h"
#include "base/view.h"
#include "cli/value.h"
#include "draft/certificates/v1/certificates.chassis.h"
#include "machine.h"
#include "os/files.h"
#include "status/status.h"

#define TIMER   "draft-renew.timer"
#define BY_HAND "you: replace the file"

enum { CALL_MS = 5000, DAY_S = 24 * 3600 };

struct row {
    const char *what, *where, *renewer;
    uint64_t end_ns;
};

struct listing {
    const struct survey_report *report;
    uint64_t authority_end_ns; /* of Blueprint's; 0 = it keeps none */
    const char *authority_renewer;
    struct chassis_buf rows; /* struct row */
};

static void add_row(struct listing *l, struct row row)
{
    chassis_buf_append(&l->rows, &row, sizeof row);
}

static int add_authority(struct dctl *d, struct listing *l, struct chassis_error *err)
{
    Draft__Certificates__V1__GetAuthorityRequest req =
        DRAFT__CERTIFICATES__V1__GET_AUTHORITY_REQUEST__INIT;
    Draft__Certificates__V1__GetAuthorityResponse *res = NULL;
    struct authority_facts facts;
    int rc = DCTL_READ(d, certificates_get_authority, &req, &res, err);
    if (rc == CHASSIS_NOT_FOUND || rc == CHASSIS_FAILED_PRECONDITION) {
        chassis_error_clear(err);
        return 0;
    }
    if (rc != 0 || authority_describe(chassis_view_str(res->certificate), &facts, err) != 0) {
        return chassis_error_wrap(err, "ask Blueprint for its authority");
    }
    l->authority_end_ns = (uint64_t)facts.ends_s * SURVEY_SECOND_NS;
    l->authority_renewer = authority_is_extensible(chassis_view_str(res->certificate))
                               ? TIMER
                               : "you: dctl machine rotate";
    add_row(l, (struct row){"authority", "blueprint", l->authority_renewer, l->authority_end_ns});
    return 0;
}

/* The name of the machine at this address, else its host. */
static const char *place_of(struct dctl *d, const struct survey_report *r, const char *address)
{
    const char *host = machine_host_of(d, address);
    for (size_t i = 0; i < r->n_clusters; i++) {
        const struct survey_cluster *c = &r->clusters[i];
        for (size_t k = 0; strcmp(c->service, "blueprint") == 0 && k < c->n_nodes; k++) {
            if (strcasecmp(machine_host_of(d, c->nodes[k].address), host) == 0) {
                return c->nodes[k].name;
            }
        }
    }
    return host;
}

static void add_file(struct dctl *d, struct listing *l, const struct survey_expiry *e)
{
    struct row row = {.where = place_of(d, l->report, e->address),
                      .renewer = l->authority_end_ns != 0 ? TIMER : BY_HAND,
                      .end_ns = e->end_ns};
    if (e->end_ns == l->authority_end_ns && strstr(e->name, "ca.pem") != NULL) {
        return;
    }
    if (strcmp(e->name, MACHINE_TLS "/machine.pem") == 0) {
        row.what = MACHINE_TEXT(d, "certificate of %s", row.where);
    } else if (strcmp(e->name, MACHINE_TLS "/ca.pem") == 0) {
        row.what = "trusted authorities";
        row.renewer = e->end_ns < l->authority_end_ns ? TIMER : BY_HAND;
    } else if (chassis_view_starts_with(chassis_view_str(e->name),
                                        chassis_view_str(APP_FOLDERS "/"))) {
        row.what = MACHINE_TEXT(d, "certificate of %s", e->service);
    } else {
        row.what = MACHINE_TEXT(d, "%s of %s", e->name, e->service);
        row.renewer = BY_HAND;
    }
    add_row(l, row);
}

static void add_expiry(struct dctl *d, struct listing *l, const struct survey_expiry *e)
{
    struct row row = {.where = e->service, .end_ns = e->end_ns};
    switch (e->kind) {
    case SURVEY_FILE:
        add_file(d, l, e);
        return;
    case SURVEY_ACME:
        row.what = MACHINE_TEXT(d, "certificate of %s", e->name);
        row.renewer = "fuse, by ACME";
        break;
    case SURVEY_AGENT_TOKEN:
        row.what = MACHINE_TEXT(d, "agent token \"%s\"%s%s", e->name,
                                e->address[0] != '\0' ? " of " : "", e->address);
        row.renewer = "you: dctl agents token create";
        break;
    case SURVEY_ACCESS_TOKEN:
        row.what = MACHINE_TEXT(d, "access token \"%s\"", e->name);
        row.renewer = "you: dctl access token create";
        break;
    case SURVEY_ISSUED:
        row.what = MACHINE_TEXT(d, "certificate \"%s\"", e->name);
        row.where = e->address[0] != '\0' ? e->address : "-";
        row.renewer = "you: dctl machine certificate";
        break;
    case SURVEY_ROOT_CONTEXT:
        row = (struct row){"root's context", e->address, TIMER, e->end_ns};
        break;
    }
    add_row(l, row);
}

static int by_end(const void *a, const void *b)
{
    const struct row *x = a, *y = b;
    int order = (x->end_ns > y->end_ns) - (x->end_ns < y->end_ns);
    order = order != 0 ? order : strcmp(x->what, y->what);
    return order != 0 ? order : strcmp(x->where, y->where);
}

static const char *time_left(struct dctl *d, uint64_t end_ns, uint64_t now_ns)
{
    uint64_t s = (end_ns > now_ns ? end_ns - now_ns : now_ns - end_ns) / SURVEY_SECOND_NS;
    const char *span = s >= 2 * DAY_S  ? MACHINE_TEXT(d, "%" PRIu64 "d", s / DAY_S)
                       : s >= 2 * 3600 ? MACHINE_TEXT(d, "%" PRIu64 "h", s / 3600)
                                       : MACHINE_TEXT(d, "%" PRIu64 "m", s / 60);
    return end_ns > now_ns ? MACHINE_TEXT(d, "in %s", span) : MACHINE_TEXT(d, "%s ago", span);
}

/* The services of a machine all report its certificate. */
static int print_rows(struct dctl *d, struct listing *l)
{
    struct row *rows = (void *)l->rows.data;
    size_t n = l->rows.len / sizeof *rows;
    struct dctl_node *list = dctl_list(&d->arena);
    if (n != 0) {
        qsort(rows, n, sizeof *rows, by_end);
    }
    for (size_t i = 0; i < n; i++) {
        if (i != 0 && by_end(&rows[i - 1], &rows[i]) == 0) {
            continue;
        }
        struct dctl_node *map = dctl_add(list, NULL, dctl_map(&d->arena));
        dctl_add_text(&d->arena, map, "what", rows[i].what);
        dctl_add_text(&d->arena, map, "where", rows[i].where);
        if (d->format == DCTL_TABLE) {
            dctl_add_text(&d->arena, map, "ends", time_left(d, rows[i].end_ns, l->report->time_ns));
        } else {
            dctl_add_time_ns(&d->arena, map, "ends", rows[i].end_ns);
        }
        dctl_add_text(&d->arena, map, "renewed_by", rows[i].renewer);
    }
    return dctl_print_table(d, list, "WHAT,WHERE,ENDS,RENEWED BY=renewed_by");
}

/* True if the list may lack something, because somebody did not answer. */
static bool warn_of_gaps(struct dctl *d, const struct survey_report *r)
{
    static const char *const kinds[] = {
        "unchecked",     "no-rights", "machine-down", "service-down",
        "instance-down", "node-down", "no-leader",    NULL};
    bool found = false;
    for (size_t i = 0; i < r->n_findings; i++) {
        for (const char *const *kind = kinds; *kind != NULL; kind++) {
            if (strncmp(r->findings[i].id, *kind, strlen(*kind)) == 0) {
                dctl_printf(d->err, "dctl: the list may be incomplete: %s\n", r->findings[i].text);
                found = true;
            }
        }
    }
    return found;
}

static int new_survey(struct dctl *d, struct survey **ret_survey, struct chassis_error *err)
{
    struct survey_options options;
    if (dctl_survey_options(d, &options, err) != 0) {
        return dctl_code_of(err);
    }
    options.timeout_ms = (uint32_t)MIN(dctl_duration_ms(d, "timeout", CALL_MS), UINT32_MAX);
    chassis_os_files_raise(); /* a connection for each process */
    return survey_new(&options, ret_survey, err);
}

int machine_cmd_expiry(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct listing l = {0};
    struct survey *survey;
    if (add_authority(d, &l, err) != 0 || new_survey(d, &survey, err) != 0) {
        chassis_buf_fini(&l.rows);
        return dctl_code_of(err);
    }
    l.report = survey_get(survey);
    for (size_t i = 0; i < l.report->n_expiries; i++) {
        add_expiry(d, &l, &l.report->expiries[i]);
    }
    print_rows(d, &l);
    bool incomplete = warn_of_gaps(d, l.report);
    chassis_buf_fini(&l.rows);
    survey_release(l.report);
    survey_free(survey);
    return incomplete ? DCTL_FAILED : DCTL_OK;
}
