/* dctl deploy list: the history, and what the machines still have. */
#include "apps/state.h"
#include "cli/value.h"
#include "rollout.h"

/* "n1 n2 n3", with the outcome of each machine that has not simply switched. A removal without a
 * summary has found nothing to stop. */
static const char *machines_text(struct dctl *d, const deploy_record *record)
{
    const char *text = "";
    for (size_t i = 0; i < record->n_machines; i++) {
        const deploy_result *m = record->machines[i];
        bool plain = m->outcome == DEPLOY_OUTCOME(SWITCHED);
        bool untouched = m->outcome == DEPLOY_OUTCOME(PENDING) && deploy_has_ended_badly(record);
        const char *word = untouched ? "untouched" : deploy_outcome_word(m->outcome);
        if (m->outcome != DEPLOY_OUTCOME(REMOVED) || m->summary[0] != '\0') {
            text = DEPLOY_TEXT(d, "%s%s%s%s%s", text, text[0] != '\0' ? " " : "", m->machine,
                               plain ? "" : ":", plain ? "" : word);
        }
    }
    return text[0] != '\0' ? text : NULL;
}

static void add_lines(struct dctl *d, struct dctl_node *map, const char *key, char *const *lines,
                      size_t n)
{
    struct dctl_node *list = dctl_add(map, key, dctl_list(&d->arena));
    for (size_t i = 0; i < n; i++) {
        dctl_add_text(&d->arena, list, NULL, lines[i]);
    }
}

struct dctl_node *deploy_record_node(struct dctl *d, const deploy_record *r)
{
    struct chassis_arena *a = &d->arena;
    struct dctl_node *map = dctl_map(a);
    bool table = d->format == DCTL_TABLE;
    const char *status = deploy_status_word(r->status);
    dctl_add_text(a, map, "service", r->service);
    dctl_add_u64(a, map, "number", r->number);
    dctl_add_text(a, map, "status",
                  table && r->restores != 0
                      ? DEPLOY_TEXT(d, "%s, back to %llu", status, (unsigned long long)r->restores)
                      : status);
    dctl_add_u64(a, map, "restores", r->restores);
    dctl_add_text(a, map, "environment", r->environment);
    dctl_add_text(
        a, map, "release",
        DEPLOY_TEXT(d, "%s%s%s", r->version, r->release[0] != '\0' ? "+" : "", r->release));
    const char *dirty = strstr(r->commit, "-dirty") != NULL ? "-dirty" : "";
    const char *commit = table ? DEPLOY_TEXT(d, "%.8s%s", r->commit, dirty) : r->commit;
    dctl_add_text(a, map, "commit", commit[0] != '\0' ? commit : NULL);
    dctl_add_text(a, map, "config_hash", DEPLOY_TEXT(d, "%.*s", table ? 8 : 64, r->config_hash));
    dctl_add_text(a, map, "actor", r->actor);
    dctl_add_time_ns(a, map, "started", r->started_ns);
    dctl_add_time_ns(a, map, "ended", r->ended_ns);
    add_lines(d, map, "allowed_breaking", r->allowed_breaking, r->n_allowed_breaking);
    if (table) {
        dctl_add_text(a, map, "machines", machines_text(d, r));
        return map;
    }
    struct dctl_node *machines = dctl_add(map, "machines", dctl_list(a));
    for (size_t i = 0; i < r->n_machines; i++) {
        struct dctl_node *m = dctl_add(machines, NULL, dctl_map(a));
        dctl_add_text(a, m, "machine", r->machines[i]->machine);
        dctl_add_text(a, m, "outcome", deploy_outcome_word(r->machines[i]->outcome));
        dctl_add_text(a, m, "summary", r->machines[i]->summary);
        add_lines(d, m, "details", r->machines[i]->details, r->machines[i]->n_details);
    }
    return map;
}

/* Whether every machine that has answered could return to it. */
static bool is_kept(struct dctl *d, const struct deploy_targets *targets,
                    const deploy_record *record)
{
    size_t n_answered = 0, n_have = 0;
    for (const struct deploy_target *t = targets->items; t != targets->items + targets->n; t++) {
        const deploy_state *state = t->wanted && t->report != NULL ? t->report->state : NULL;
        bool has = false;
        for (size_t i = 0; state != NULL && i <= state->n_kept && !has; i++) {
            const deploy_instance *one = i == 0 ? state->good : state->kept[i - 1];
            has = one != NULL && strcmp(one->deployment->release, record->release) == 0 &&
                  strcmp(deploy_digest(d, one->deployment), record->digest) == 0;
        }
        n_answered += state != NULL;
        n_have += has;
    }
    return n_have != 0 && n_have == n_answered;
}

static void warn_of_release(struct dctl *d, const struct deploy_target *t)
{
    const deploy_report *report = t->report;
    const char *list = "";
    for (size_t i = 0; i < report->n_outdated; i++) {
        list = DEPLOY_TEXT(d, "%s%s%s", list, i != 0 ? ", " : "", report->outdated[i]);
    }
    if (report->damaged) {
        dctl_printf(d->err, "dctl: warning: the release of %s on %s is damaged: deploy it again\n",
                    report->state->service, t->machine.name);
    }
    if (report->firewall_refusal[0] != '\0') {
        dctl_printf(d->err,
                    "dctl: warning: %s is down on %s, because its port could not be closed: "
                    "%s; repair nftables, and run dctl machine resume there\n",
                    report->state->service, t->machine.name, report->firewall_refusal);
    }
    if (report->n_outdated != 0 && report->state->good != NULL) {
        const deploy_deployment *p = report->state->good->deployment;
        dctl_printf(
            d->err,
            "dctl: warning: %s %s has older libraries than the packages of %s: %s; update the "
            "machine that builds it, and deploy again\n",
            p->service, deploy_release_name(d, p), t->machine.name, list);
    }
}

void deploy_list(struct deploy_rollout *r)
{
    struct dctl *d = r->run->d;
    for (struct deploy_target *t = r->targets.items; t != r->targets.items + r->targets.n; t++) {
        struct chassis_error why = {0};
        if (r->history.n == 0 || deploy_is_skipped(d, t->machine.name)) {
            continue;
        }
        if (deploy_inspect(r, t, false, &why) != 0) {
            dctl_printf(d->err, "dctl: warning: %s\n", chassis_error_text(&why));
        } else {
            warn_of_release(d, t);
        }
    }
    for (size_t i = 0; i < r->history.n; i++) {
        const deploy_record *record = r->history.records[i];
        struct dctl_node *row = dctl_add(r->run->records, NULL, deploy_record_node(d, record));
        bool kept = !deploy_has_ended_badly(record) && is_kept(d, &r->targets, record);
        if (d->format == DCTL_TABLE) {
            dctl_add_text(&d->arena, row, "kept", kept ? "yes" : "no");
        } else {
            dctl_add_bool(&d->arena, row, "kept", kept);
        }
    }
}
