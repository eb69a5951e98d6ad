#include "plan.h"

#include <inttypes.h>
#include <sys/param.h>

#include "apps/state.h"

static const deploy_result *result_in(const deploy_record *record, const char *machine)
{
    for (size_t i = 0; i < record->n_machines; i++) {
        if (strcmp(record->machines[i]->machine, machine) == 0) {
            return record->machines[i];
        }
    }
    return NULL;
}

bool deploy_history_names(const struct deploy_history *history, const char *machine)
{
    for (size_t i = 0; i < history->n; i++) {
        const deploy_result *result = result_in(history->records[i], machine);
        if (result != NULL) {
            return result->outcome != DEPLOY_OUTCOME(REMOVED);
        }
    }
    return false;
}

static const deploy_instance *good_of(const struct deploy_target *t)
{
    return t->report != NULL ? t->report->state->good : NULL;
}

const struct deploy_target *deploy_find_canary(const struct deploy_targets *targets)
{
    for (const struct deploy_target *t = targets->items; t != targets->items + targets->n; t++) {
        if (t->report != NULL && t->report->state->trial != NULL && t->report->state->trial->held) {
            return t;
        }
    }
    return NULL;
}

static enum deploy_action action_of(struct dctl *d, const deploy_deployment *p,
                                    const struct deploy_target *t)
{
    if (t->report == NULL) {
        return DEPLOY_NOTHING;
    }
    const deploy_state *state = t->report->state;
    if (!t->wanted) {
        return state->good != NULL || state->trial != NULL ? DEPLOY_REMOVE : DEPLOY_NOTHING;
    }
    return state->good != NULL && state->trial == NULL && t->report->running && !t->restarts &&
                   !t->report->damaged && !t->report->data_missing && !state->secrets_changed &&
                   deploy_same(d, state->good->deployment, p)
               ? DEPLOY_NOTHING
               : DEPLOY_SWITCH;
}

bool deploy_has_ended_badly(const deploy_record *record)
{
    return record->status == DEPLOY_STATUS(FAILED) || record->status == DEPLOY_STATUS(WITHDRAWN);
}

static bool runs_anywhere(const deploy_record *record)
{
    for (size_t i = 0; i < record->n_machines; i++) {
        if (record->machines[i]->outcome != DEPLOY_OUTCOME(REMOVED)) {
            return true;
        }
    }
    return false;
}

const char *deploy_history_environment(const struct deploy_history *history)
{
    size_t i = 0;
    while (i < history->n && deploy_has_ended_badly(history->records[i])) {
        i++;
    }
    return i < history->n && runs_anywhere(history->records[i]) ? history->records[i]->environment
                                                                : NULL;
}

/* Whether the action stops what the record has started, or starts what it has stopped. */
static bool reverses(const deploy_record *record, const struct deploy_target *t)
{
    const deploy_result *result = result_in(record, t->machine.name);
    if (t->action == DEPLOY_REMOVE) {
        return result != NULL && result->outcome == DEPLOY_OUTCOME(SWITCHED);
    }
    return t->action == DEPLOY_SWITCH &&
           (result != NULL ? result->outcome == DEPLOY_OUTCOME(REMOVED)
                           : record->n_machines != 0 && !runs_anywhere(record));
}

/* An interrupted deployment goes on under its number, and so does the repair of a skipped machine.
 * A machine that must restart what it has under that number needs a new one. */
static bool can_continue(const deploy_record *record, const deploy_deployment *p,
                         const char *digest, const struct deploy_targets *targets, uint64_t last)
{
    if (record->number != last || deploy_has_ended_badly(record) ||
        strcmp(record->digest, digest) != 0 || (record->restores != 0) != (p->restores != 0)) {
        return false;
    }
    for (const struct deploy_target *t = targets->items; t != targets->items + targets->n; t++) {
        if (reverses(record, t) ||
            (t->action == DEPLOY_SWITCH && deploy_number_of(good_of(t)) == last)) {
            return false;
        }
    }
    return true;
}

static bool is_recorded(const struct deploy_history *history, const char *digest,
                        const struct deploy_targets *targets)
{
    size_t i = 0, n_listed = 0;
    while (i < history->n && deploy_has_ended_badly(history->records[i])) {
        i++;
    }
    const deploy_record *record = i < history->n ? history->records[i] : NULL;
    if (record == NULL || record->status != DEPLOY_STATUS(DONE) ||
        strcmp(record->digest, digest) != 0) {
        return false;
    }
    for (i = 0; i < record->n_machines; i++) {
        n_listed += record->machines[i]->outcome != DEPLOY_OUTCOME(REMOVED);
    }
    for (const struct deploy_target *t = targets->items; t != targets->items + targets->n; t++) {
        const deploy_result *result = result_in(record, t->machine.name);
        if (result == NULL ||
            (t->report != NULL && (!t->wanted || result->outcome != DEPLOY_OUTCOME(SWITCHED)))) {
            return false;
        }
    }
    return n_listed == targets->n;
}

int deploy_plan(struct dctl *d, const deploy_deployment *p, struct deploy_targets *targets,
                const struct deploy_history *history, struct deploy_plan *ret_plan,
                struct chassis_error *err)
{
    const struct deploy_target *canary = deploy_find_canary(targets);
    const deploy_instance *held = canary != NULL ? canary->report->state->trial : NULL;
    if (held != NULL && p->restores == 0 && !deploy_same(d, held->deployment, p)) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the canary of deployment %" PRIu64 " (%s) runs on %s: deploy "
                                 "that release to go on, or end it with dctl rollback",
                                 held->deployment->number, deploy_release_name(d, held->deployment),
                                 canary->machine.name);
    }
    struct deploy_plan plan = {0};
    const char *digest = deploy_digest(d, p);
    uint64_t last = history->n != 0 ? history->records[0]->number : 0;
    for (struct deploy_target *t = targets->items; t != targets->items + targets->n; t++) {
        t->action = action_of(d, p, t);
        plan.n_wanted += t->wanted;
        plan.n_actions += t->action != DEPLOY_NOTHING;
        last = MAX(last, t->report != NULL ? t->report->state->last_number : 0);
    }
    if (history->n != 0 && can_continue(history->records[0], p, digest, targets, last)) {
        plan.continued = history->records[0];
    }
    plan.number = plan.continued != NULL ? last : last + 1;
    plan.settled = plan.n_actions == 0 && is_recorded(history, digest, targets);
    *ret_plan = plan;
    return 0;
}

/* A machine that was unchanged by a deployment has it under an earlier number. */
static const deploy_instance *find_anywhere(struct dctl *d, const struct deploy_targets *targets,
                                            const struct deploy_history *history, uint64_t number)
{
    const deploy_instance *alike = NULL;
    const char *digest = "";
    for (size_t i = 0; i < history->n; i++) {
        digest = history->records[i]->number == number ? history->records[i]->digest : digest;
    }
    for (const struct deploy_target *t = targets->items; t != targets->items + targets->n; t++) {
        const deploy_state *state = t->report != NULL ? t->report->state : NULL;
        if (state != NULL && app_state_find(state, number) != NULL) {
            return app_state_find(state, number);
        }
        for (size_t i = 0; state != NULL && i <= state->n_kept; i++) {
            const deploy_instance *one = i == 0 ? state->good : state->kept[i - 1];
            alike =
                one != NULL && strcmp(deploy_digest(d, one->deployment), digest) == 0 ? one : alike;
        }
    }
    return alike;
}

/* The number to return to; 0 = there is none. A rollback that only some machines have made is
 * finished, not taken further back. Of the machines that run the newest deployment, one that has
 * joined late knows no earlier one. The others may have the same under a lower number. */
static uint64_t previous_of(struct dctl *d, const struct deploy_targets *targets)
{
    const deploy_instance *newest = NULL;
    uint64_t previous = 0, of_equals = 0;
    bool differ = false;
    for (const struct deploy_target *t = targets->items; t != targets->items + targets->n; t++) {
        newest = deploy_number_of(good_of(t)) > deploy_number_of(newest) ? good_of(t) : newest;
    }
    for (size_t i = 0; newest != NULL && i < targets->n; i++) {
        const deploy_instance *good = good_of(&targets->items[i]);
        differ = differ || (good != NULL && !deploy_same(d, good->deployment, newest->deployment));
        if (good != NULL && good->deployment->number == newest->deployment->number) {
            previous = MAX(previous, good->previous);
        } else if (good != NULL && deploy_same(d, good->deployment, newest->deployment)) {
            of_equals = MAX(of_equals, good->previous);
        }
    }
    previous = previous != 0 ? previous : of_equals;
    return differ && newest->deployment->restores != 0 ? newest->deployment->restores : previous;
}

int deploy_plan_rollback(struct dctl *d, const struct deploy_targets *targets,
                         const struct deploy_history *history, uint64_t to,
                         deploy_deployment **ret_deployment, struct chassis_error *err)
{
    uint64_t number = to != 0 ? to : previous_of(d, targets);
    if (number == 0) {
        return chassis_error_set(
            err, CHASSIS_NOT_FOUND,
            "there is no earlier deployment; --to takes one of dctl deploy list");
    }
    const deploy_instance *found = find_anywhere(d, targets, history, number);
    if (found == NULL) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND,
                                 "no machine has deployment %" PRIu64 ": see dctl deploy list, or "
                                 "deploy its release again",
                                 number);
    }
    deploy_deployment *p = deploy_copy(d, found->deployment);
    p->restores = number;
    p->number = 0;
    *ret_deployment = p;
    return 0;
}

int deploy_plan_restart(struct dctl *d, struct deploy_targets *targets,
                        deploy_deployment **ret_deployment, struct chassis_error *err)
{
    const deploy_instance *first = NULL;
    for (struct deploy_target *t = targets->items; t != targets->items + targets->n; t++) {
        const deploy_instance *good = good_of(t);
        if (t->report == NULL) {
            continue;
        }
        first = first != NULL ? first : good;
        const char *problem = t->report->state->trial != NULL ? "has a deployment on trial"
                              : good == NULL ? (t->wanted ? "does not run it" : NULL)
                              : !t->wanted   ? "runs it, and is not among its machines"
                              : !deploy_same(d, good->deployment, first->deployment)
                                  ? "runs another release or configuration"
                                  : NULL;
        if (problem != NULL) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "%s %s: run dctl deploy or dctl rollback first",
                                     t->machine.name, problem);
        }
        t->restarts = t->wanted;
    }
    if (first == NULL) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "no machine runs it");
    }
    deploy_deployment *p = deploy_copy(d, first->deployment);
    p->restores = 0;
    p->number = 0;
    *ret_deployment = p;
    return 0;
}

bool deploy_is_behind_its_data(struct dctl *d, const deploy_deployment *p,
                               const struct deploy_target *t, const struct deploy_history *history)
{
    const deploy_instance *good = good_of(t);
    if (good == NULL || !t->wanted || t->report->data_missing ||
        !deploy_same(d, good->deployment, p)) {
        return false;
    }
    const char *digest = deploy_digest(d, p);
    bool other_was_tried = false;
    for (size_t i = 0; i < history->n; i++) {
        const deploy_record *record = history->records[i];
        bool is_done = record->status == DEPLOY_STATUS(DONE);
        if (strcmp(record->digest, digest) == 0) {
            if (record->restores != 0 || (is_done && other_was_tried)) {
                return true;
            }
        } else if (is_done) {
            break; /* the deployment came after this one, and has migrated then */
        } else {
            other_was_tried |= strcmp(record->release, p->release) != 0;
        }
    }
    return good->deployment->restores != 0; /* the history lacks dctl machine rollback */
}

static bool is_kept_down(const struct deploy_target *t)
{
    return good_of(t) != NULL && t->report->firewall_refusal[0] != '\0';
}

static const char *what_runs(struct dctl *d, const struct deploy_target *t)
{
    uint64_t number = deploy_number_of(good_of(t));
    if (is_kept_down(t)) {
        return DEPLOY_TEXT(d, "nothing of it, because its port cannot be closed (%s)",
                           t->report->firewall_refusal);
    }
    return number != 0 ? DEPLOY_TEXT(d, "deployment %" PRIu64, number) : "nothing of it";
}

const char *deploy_describe_machines(struct dctl *d, const struct deploy_targets *targets)
{
    const char *text = "";
    bool alike = targets->n != 0, same = alike;
    for (size_t i = 0; i < targets->n; i++) {
        const struct deploy_target *t = &targets->items[i];
        alike = alike && t->report != NULL && !is_kept_down(t) &&
                deploy_number_of(good_of(t)) == deploy_number_of(good_of(targets->items));
        same = same && good_of(t) != NULL && !is_kept_down(t) &&
               deploy_same(d, good_of(t)->deployment, good_of(targets->items)->deployment);
        text = DEPLOY_TEXT(d, "%s%s%s %s%s", text, i != 0 ? ", " : "", t->machine.name,
                           t->report != NULL ? "runs " : "is unknown",
                           t->report != NULL ? what_runs(d, t) : "");
    }
    if (targets->n == 0 || (alike && good_of(targets->items) == NULL)) {
        return "no machine runs the service";
    }
    if (alike) {
        return DEPLOY_TEXT(d, "all machines run %s", what_runs(d, targets->items));
    }
    return same ? DEPLOY_TEXT(d, "all machines run the same release and configuration (%s)", text)
                : text;
}
