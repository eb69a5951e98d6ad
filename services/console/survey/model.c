#include "model.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/percent.h"
#include "base/utf8.h"
#include "judge.h"

enum { LIST_MAX = 120, ACTIONS_MAX = 100 };

const char *const survey_figure_names[SURVEY_FIGURES] = {"calls", "errors", "refused", "p50",
                                                         "p99",   "cpu",    "memory"};

/* ---- texts ---- */

uint64_t judge_age_ns(const struct judge *j, uint64_t time_ns)
{
    return j->facts->time_ns > time_ns ? j->facts->time_ns - time_ns : 0;
}

const char *judge_duration(struct judge *j, uint64_t ns)
{
    uint64_t s = ns / SURVEY_SECOND_NS;
    return s < 120      ? JUDGE_TEXT(j, "%" PRIu64 " s", s)
           : s < 7200   ? JUDGE_TEXT(j, "%" PRIu64 " min", s / 60)
           : s < 172800 ? JUDGE_TEXT(j, "%" PRIu64 " h", s / 3600)
                        : JUDGE_TEXT(j, "%" PRIu64 " days", s / 86400);
}

const char *judge_size(struct judge *j, uint64_t bytes)
{
    double mib = (double)bytes / (1 << 20);
    return mib < 1024 ? JUDGE_TEXT(j, "%.0f MiB", mib) : JUDGE_TEXT(j, "%.1f GiB", mib / 1024);
}

const char *judge_count(struct judge *j, uint64_t n, const char *noun)
{
    return JUDGE_TEXT(j, "%" PRIu64 " %s%s", n, noun, n != 1 ? "s" : "");
}

static const char *keep(struct judge *j, struct chassis_buf *text)
{
    const char *kept = chassis_arena_strdup(j->arena, text->len != 0 ? (char *)text->data : "");
    chassis_buf_fini(text);
    return kept;
}

static bool begins_with_control(const char *text)
{
    const uint8_t *p = (const uint8_t *)text;
    return p[0] < 0x20 || p[0] == 0x7f || (p[0] == 0xc2 && p[1] >= 0x80 && p[1] < 0xa0);
}

/* A terminal would obey control characters that are pasted, so they are spelt out as in bash. */
static const char *spelt_out(struct judge *j, const char *text)
{
    struct chassis_buf word = {0};
    chassis_buf_append_str(&word, "$'");
    for (const uint8_t *p = (const uint8_t *)text; *p != '\0'; p++) {
        bool plain = *p >= 0x20 && *p < 0x7f && *p != '\'' && *p != '\\';
        chassis_buf_printf(&word, plain ? "%c" : "\\%03o", *p);
    }
    chassis_buf_append_byte(&word, '\'');
    return keep(j, &word);
}

const char *judge_word(struct judge *j, const char *text)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-/:";
    if (text[0] != '\0' && text[strspn(text, plain)] == '\0') {
        return text;
    }
    for (const char *p = text; *p != '\0'; p++) {
        if (begins_with_control(p)) {
            return spelt_out(j, text);
        }
    }
    struct chassis_buf word = {0};
    chassis_buf_append_byte(&word, '\'');
    for (const char *p = text; *p != '\0'; p++) {
        chassis_buf_append(&word, *p == '\'' ? "'\\''" : p, *p == '\'' ? 4 : 1);
    }
    chassis_buf_append_byte(&word, '\'');
    return keep(j, &word);
}

const char *judge_operand(struct judge *j, const char *text)
{
    return JUDGE_TEXT(j, "%s%s", text[0] == '-' ? "-- " : "", judge_word(j, text));
}

const char *judge_part(struct judge *j, const char *text)
{
    struct chassis_buf part = {0};
    percent_encode(chassis_view_str(text), PERCENT_UNRESERVED, &part);
    return keep(j, &part);
}

const char *judge_list(const struct judge *j, const char *list, const char *item)
{
    if (list == NULL) {
        return item;
    }
    size_t len = strlen(list);
    bool is_listed = strstr(JUDGE_TEXT(j, ", %s, ", list), JUDGE_TEXT(j, ", %s, ", item)) != NULL;
    if (is_listed || (len >= 3 && strcmp(list + len - 3, "…") == 0)) {
        return list;
    }
    return JUDGE_TEXT(j, "%s, %s", list, len < LIST_MAX ? item : "…");
}

const char *judge_method_name(const char *path)
{
    return path[0] == '/' ? strrchr(path, '/') + 1 : path;
}

/* ---- findings ---- */

/* Texts of other processes may be cut within a character, and no answer can carry such a text. */
static const char *as_utf8(struct judge *j, const char *text)
{
    if (chassis_utf8_valid(chassis_view_str(text))) {
        return text;
    }
    size_t len = strlen(text), size = 4 * len + 8;
    char *shown = memcpy(chassis_arena_zalloc(j->arena, size), text, len);
    chassis_utf8_show(shown, size);
    return shown;
}

void judge_add(struct judge *j, struct survey_finding f)
{
    const char **texts[] = {&f.id, &f.text, &f.reason, &f.address, &f.command, &f.advice};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        *texts[i] = *texts[i] != NULL ? as_utf8(j, *texts[i]) : "";
    }
    chassis_buf_append(&j->findings, &f, sizeof f);
}

static void judge_skipped(struct judge *j)
{
    const char *services = NULL;
    size_t n = 0;
    for (size_t i = 0; i < j->facts->n_processes; i++) {
        if (j->facts->processes[i].reply == SURVEY_SKIPPED) {
            services = judge_list(j, services, j->facts->processes[i].name);
            n++;
        }
    }
    if (n != 0) {
        judge_add(
            j, (struct survey_finding){
                   .id = "unchecked",
                   .error = true,
                   .text =
                       JUDGE_TEXT(j, "No time was left to check %s", judge_count(j, n, "instance")),
                   .reason = JUDGE_TEXT(
                       j, "only the health recorded in the registry is known for %s", services),
                   .address = "#/services",
                   .advice = "Repair or remove the instances that do not answer."});
    }
}

/* What could not be checked is a finding, so that the result is never green by ignorance. */
static void judge_gaps(struct judge *j)
{
    const char *denied = NULL, *failure = NULL;
    bool platform = false;
    for (size_t i = 0; i < j->facts->n_processes; i++) {
        const struct survey_process *p = &j->facts->processes[i];
        if (p->reply == SURVEY_DENIED) {
            denied = judge_list(j, denied, p->name);
            failure = failure != NULL ? failure : p->failure;
            platform = platform || p->platform;
        }
    }
    for (size_t i = 0; i < j->facts->n_gaps; i++) {
        const struct survey_gap *g = &j->facts->gaps[i];
        const char *what = JUDGE_TEXT(j, "the %s of %s", g->subject, g->service);
        if (g->denied) {
            denied = judge_list(j, denied, what);
            failure = failure != NULL ? failure : g->failure;
            platform = true;
            continue;
        }
        judge_add(j, (struct survey_finding){
                         .id = JUDGE_TEXT(j, "unchecked/%s/%s", g->service, g->subject),
                         .error = true,
                         .text = JUDGE_TEXT(j, "Cannot check %s", what),
                         .reason = g->failure,
                         .address = JUDGE_TEXT(j, "#/services/%s", g->service),
                         .advice = "Check its address, or allow more time with --timeout."});
    }
    if (denied != NULL) {
        judge_add(
            j,
            (struct survey_finding){
                .id = "no-rights",
                .error = platform,
                .text = JUDGE_TEXT(j, "No rights to check %s", denied),
                .reason = failure,
                .address = "#/access",
                .advice =
                    judge_says_revoked(failure)
                        ? "Get a new certificate: dctl machine certificate, as root on a machine."
                        : "Use a certificate that their service.network.operators lists. "
                          "The cluster secret counts only at configured addresses."});
    }
}

int survey_finding_cmp(const void *a, const void *b)
{
    const struct survey_finding *x = a, *y = b;
    return x->error != y->error ? y->error - x->error : strcmp(x->id, y->id);
}

int survey_group_cmp(const void *a, const void *b)
{
    const struct survey_group *x = a, *y = b;
    int order = strcmp(x->stream, y->stream);
    return order != 0 ? order : strcmp(x->name, y->name);
}

static int by_name_and_time(const void *a, const void *b)
{
    const struct survey_process *x = a, *y = b;
    int order = strcmp(x->name, y->name);
    order = order != 0 ? order : (x->joined_ns > y->joined_ns) - (x->joined_ns < y->joined_ns);
    return order != 0 ? order : strcmp(x->address, y->address);
}

static int newest_first(const void *a, const void *b)
{
    const struct survey_action *x = a, *y = b;
    return (x->time_ns < y->time_ns) - (x->time_ns > y->time_ns);
}

void judge_sort(void *items, size_t n, size_t size, int (*cmp)(const void *, const void *))
{
    if (n != 0) {
        qsort(items, n, size, cmp);
    }
}

bool survey_needs_two_rounds(const struct survey_facts *facts)
{
    bool behind = false;
    for (size_t i = 0; i < facts->n_clusters; i++) {
        for (size_t k = 0; k < facts->clusters[i].n_nodes; k++) {
            behind |= judge_node_is_behind(&facts->clusters[i], &facts->clusters[i].nodes[k]);
        }
    }
    return behind;
}

static void list_unchecked(struct judge *j, struct survey_report *r)
{
    const struct survey_facts *facts = j->facts;
    const char **names =
        chassis_arena_alloc(j->arena, (1 + facts->n_gaps + facts->n_clusters) * sizeof *names);
    if (!facts->registry_read) {
        names[r->n_unchecked++] = "blueprint";
    }
    for (size_t i = 0; i < facts->n_gaps; i++) {
        names[r->n_unchecked++] = facts->gaps[i].service;
    }
    for (size_t i = 0; i < facts->n_clusters; i++) {
        if (facts->clusters[i].leader[0] == '\0') {
            names[r->n_unchecked++] = facts->clusters[i].service;
        }
    }
    r->unchecked = names;
}

static bool depends_on(const char *id, const char *service)
{
    static const struct {
        const char *service; /* NULL = any */
        const char *prefixes[7];
    } sources[] = {
        {"blueprint", {""}},
        {"catalyst", {"group-", "dead-letters", "dead-changes", "webhook", "stream-", "site-"}},
        {"fuse", {"route-", "proxy-", "acme-"}},
        {"draco", {"executions-", "dead-executions", "token-", "schedule-"}},
        {"drasi", {"query-", "source-", "reaction-"}},
        {NULL, {"machine-down", "link-down"}},
    };
    for (size_t i = 0; i < sizeof sources / sizeof *sources; i++) {
        bool applies = sources[i].service == NULL || strcmp(sources[i].service, service) == 0;
        for (const char *const *p = sources[i].prefixes; applies && *p != NULL; p++) {
            if (strncmp(id, *p, strlen(*p)) == 0) {
                return true;
            }
        }
    }
    const char *slash = strchr(id, '/'); /* KIND/SERVICE, and perhaps more */
    return slash != NULL && strcspn(slash + 1, "/") == strlen(service) &&
           strncmp(slash + 1, service, strlen(service)) == 0;
}

bool survey_may_miss(const struct survey_report *report, const char *id)
{
    for (size_t i = 0; i < report->n_unchecked; i++) {
        if (depends_on(id, report->unchecked[i])) {
            return true;
        }
    }
    return false;
}

static void take_findings(struct judge *j, struct survey_report *r)
{
    struct survey_finding *all = (void *)j->findings.data;
    size_t n = j->findings.len / sizeof *all;
    struct survey_finding *kept = chassis_arena_alloc(j->arena, (n + 1) * sizeof *kept);
    judge_sort(all, n, sizeof *all, survey_finding_cmp);
    for (size_t i = 0; i < n; i++) {
        if (i == 0 || survey_finding_cmp(&all[i - 1], &all[i]) != 0) {
            kept[r->n_findings++] = all[i];
            r->n_errors += all[i].error;
        }
    }
    r->findings = kept;
}

void survey_judge(struct survey_facts *facts, const struct survey_facts *before,
                  struct chassis_arena *arena, struct survey_report *ret_report)
{
    struct judge j = {.facts = facts, .before = before, .arena = arena};
    judge_sort(facts->processes, facts->n_processes, sizeof *facts->processes, by_name_and_time);
    judge_sort(facts->actions, facts->n_actions, sizeof *facts->actions, newest_first);
    *ret_report = (struct survey_report){.time_ns = facts->time_ns,
                                         .clusters = facts->clusters,
                                         .n_clusters = facts->n_clusters,
                                         .groups = facts->groups,
                                         .n_groups = facts->n_groups,
                                         .routes = facts->routes,
                                         .n_routes = facts->n_routes,
                                         .expiries = facts->expiries,
                                         .n_expiries = facts->n_expiries,
                                         .actions = facts->actions};
    while (ret_report->n_actions < facts->n_actions && ret_report->n_actions < ACTIONS_MAX &&
           judge_age_ns(&j, facts->actions[ret_report->n_actions].time_ns) < SURVEY_HOUR_NS) {
        ret_report->n_actions++;
    }
    list_unchecked(&j, ret_report);
    judge_machines(&j);
    judge_clusters(&j);
    judge_services(&j, ret_report);
    judge_all_processes(&j);
    judge_denials(&j, ret_report);
    judge_rules(&j);
    judge_trust(&j);
    judge_work(&j, ret_report);
    judge_jobs(&j);
    judge_sites(&j);
    judge_deployments(&j);
    judge_upkeep(&j, ret_report);
    judge_skipped(&j);
    judge_gaps(&j);
    judge_causes(&j);
    take_findings(&j, ret_report);
    chassis_buf_fini(&j.findings);
    chassis_buf_fini(&j.dead_hosts);
    chassis_buf_fini(&j.denied);
}
