/* What sites say about themselves. None of it is trusted, and all of it is bounded. */
#include <chassis/message.h>

#include "base/hash.h"
#include "base/utf8.h"
#include "catalyst/sites/centre/internal.h"
#include "draft/site/v1/messages.chassis.h"
#include "draft/site/v1/sites.chassis.h"

#define SITE(name) Draft__Site__V1__##name

enum { ARENA_MAX = 1 << 20 };

const char *const cat_deployment_states[CAT_DEPLOYMENT_STATES] = {
    "none", "pending", "applied", "failed", "refused", "rolled back", "held"};

static void keep_cut(char **slot, const char *text)
{
    char cut[CAT_SITE_REASON_SIZE];
    snprintf(cut, sizeof cut, "%s", text);
    chassis_utf8_show(cut, sizeof cut);
    cat_site_set_text(slot, cut);
}

static void take_problems(struct cat_site *site, const SITE(Report) * report)
{
    struct chassis_buf all = {0};
    for (size_t i = 0; i < report->n_problems && all.len < CAT_SITE_REASON_SIZE; i++) {
        chassis_buf_printf(&all, "%s%s", i != 0 ? "; " : "", report->problems[i]);
    }
    keep_cut(&site->facts.problems, all.len != 0 ? (const char *)all.data : "");
    chassis_buf_fini(&all);
}

/* Figures that always change are no reason to save a report. */
static uint64_t gist_of(SITE(Report) report)
{
    struct chassis_buf bytes = {0};
    report.uptime_ms = report.disk_free_bytes = report.n_backlogs = 0;
    report.clock_offset_ms = 0;
    chassis_encode(&report, &bytes);
    uint64_t gist = chassis_fnv1a(bytes.data, bytes.len);
    chassis_buf_fini(&bytes);
    return gist;
}

static void take_facts(struct cat_site *site, const SITE(Report) * report)
{
    uint64_t gist = gist_of(*report);
    site->unsaved |= gist != site->gist;
    site->gist = gist;
    take_problems(site, report);
    site->facts.up = 0;
    for (size_t i = 0; i < report->n_backlogs; i++) {
        site->facts.up += report->backlogs[i]->events;
    }
    bool has_update = report->deployment != NULL && report->deployment->service[0] == '\0';
    snprintf(site->environment, sizeof site->environment, "%s",
             has_update ? report->deployment->environment : "");
    chassis_utf8_show(site->environment, sizeof site->environment);
    site->update = has_update ? report->deployment->number : 0;
    site->deployment = 0;
    for (unsigned i = 1; report->deployment != NULL && i < CAT_DEPLOYMENT_STATES; i++) {
        if (strcmp(report->deployment->state, cat_deployment_states[i]) == 0) {
            site->deployment = i;
        }
    }
}

bool cat_site_take_report(struct cat_site *site, struct chassis_view bytes)
{
    struct chassis_view *kept = &site->facts.state.report;
    struct chassis_arena arena;
    SITE(Report) *report = NULL;
    chassis_arena_init(&arena, NULL, 0, ARENA_MAX);
    bool valid = bytes.len != 0 && bytes.len <= CAT_SITE_NOTICE_MAX &&
                 draft__site__v1__report__decode(bytes, &arena, &report, NULL) == 0;
    if (valid) {
        take_facts(site, report);
        free((void *)(uintptr_t)kept->data);
        *kept =
            chassis_view(memcpy(chassis_base_alloc(bytes.len), bytes.data, bytes.len), bytes.len);
    }
    chassis_arena_fini(&arena);
    return valid;
}

static void take_records(struct cat_centre *c, struct cat_site *site,
                         const SITE(RecordsState) * state)
{
    struct cat_site_copying *copying = &site->copying;
    struct cat_site_facts *f = &site->facts;
    uint64_t applied = state->applied ? state->hash : 0, now_ms = cat_centre_now_ms(c);
    size_t n = state->n_missing <= CAT_RECORDS_MAX ? state->n_missing : 0;
    cat_site_copying_answered(c, site);
    copying->heard = true;
    copying->filled = state->hash == copying->hash ? copying->filled : 0; /* it may lack others */
    copying->hash = state->hash;
    copying->offer = n != 0 ? state->offer : 0;
    free(copying->missing);
    copying->missing = NULL;
    copying->n_missing = n;
    if (n != 0) {
        size_t size = n * sizeof *copying->missing;
        copying->missing = memcpy(chassis_base_alloc(size), state->missing, size);
    }
    keep_cut(&copying->problem, state->problem);
    site->unsaved |= applied != f->state.records_hash;
    f->state.records_hash = applied;
    f->undone = state->undone;
    f->undone_ms =
        state->undone != 0 && state->undone_age_ms < now_ms ? now_ms - state->undone_age_ms : 0;
    keep_cut(&f->undone_key, state->undone_key);
    cat_site_copy_records(c, site);
}

void cat_site_take_notice(struct cat_centre *c, struct cat_site *site, struct chassis_view bytes)
{
    struct chassis_arena arena;
    SITE(Notice) *notice = NULL;
    chassis_arena_init(&arena, NULL, 0, ARENA_MAX);
    if (bytes.len > CAT_SITE_NOTICE_MAX ||
        draft__site__v1__notice__decode(bytes, &arena, &notice, NULL) != 0) {
        cat_links_disconnect(c->links, site->identity.name, "its report is malformed or too large");
        chassis_arena_fini(&arena);
        return;
    }
    if (notice->report != NULL) {
        struct chassis_buf report = {0};
        chassis_encode(notice->report, &report);
        if (cat_site_take_report(site, chassis_buf_view(&report))) {
            site->facts.state.report_ms = cat_centre_now_ms(c);
        }
        chassis_buf_fini(&report);
    }
    if (notice->records != NULL) {
        take_records(c, site, notice->records);
    }
    chassis_arena_fini(&arena);
}

static int compare_rollouts(const void *left, const void *right)
{
    const struct cat_rollout *a = left, *b = right;
    int order = strcmp(a->environment, b->environment);
    if (order == 0 && a->number != b->number) {
        return a->number > b->number ? -1 : 1;
    }
    return order != 0 ? order : strcmp(a->state, b->state);
}

size_t cat_centre_rollouts(const struct cat_centre *c,
                           struct cat_rollout ret_rollouts[CAT_ROLLOUTS_MAX])
{
    size_t n = 0;
    for (size_t i = 0; i < c->n_sites; i++) {
        const struct cat_site *site = c->sites[i];
        const struct cat_rollout own = {site->environment, cat_deployment_states[site->deployment],
                                        site->update, 1};
        struct cat_rollout *same = bsearch(&own, ret_rollouts, n, sizeof own, compare_rollouts);
        if (same != NULL) {
            same->sites++;
        } else if (own.environment[0] != '\0' && n < CAT_ROLLOUTS_MAX) {
            ret_rollouts[n++] = own;
            qsort(ret_rollouts, n, sizeof own, compare_rollouts);
        }
    }
    return n;
}
