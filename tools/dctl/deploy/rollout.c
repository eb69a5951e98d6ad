/* The rollout of one service: all machines are prepared, and then each has its turn. */
#include "rollout.h"

#include <inttypes.h>

#include "apps/apps.h"
#include "deployment/progress.h"
#include "host/stack.h"
#include "grpc.h"
#include "rights.h"

#define EACH_TARGET(t, r)                                                                          \
    for (struct deploy_target *t = (r)->targets.items; t != (r)->targets.items + (r)->targets.n;   \
         t++)

void deploy_say(const struct deploy_run *run, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    deploy_progress_end(run->d);
    dctl_vprintf(run->out, format, args);
    va_end(args);
    fputc('\n', run->out);
    fflush(run->out);
}

const char *deploy_nothing(const struct deploy_rollout *r)
{
    return r->run->records->first == NULL
               ? "nothing"
               : DEPLOY_TEXT(r->run->d, "nothing of %s", r->service->settings->service);
}

void deploy_say_heading(const struct deploy_rollout *r)
{
    struct dctl *d = r->run->d;
    const deploy_deployment *p = r->deployment;
    const char *name = deploy_release_name(d, p), *old = "";
    if (r->plan.n_wanted == 0) {
        deploy_say(r->run, "%s  is assigned to no machine", p->service);
        return;
    }
    if (r->plan.n_actions == 0) {
        deploy_say(r->run, "%s  %s  unchanged", p->service, name);
        return;
    }
    EACH_TARGET(t, r)
    {
        const deploy_instance *good = t->action != DEPLOY_NOTHING ? t->report->state->good : NULL;
        const char *its = good != NULL ? deploy_release_name(d, good->deployment) : name;
        if (strcmp(its, name) != 0 && strstr(old, its) == NULL) {
            old = DEPLOY_TEXT(d, "%s%s%s", old, old[0] != '\0' ? ", " : "", its);
        }
    }
    deploy_say(r->run, "%s  %s%s%s  (deployment %" PRIu64 "%s)", p->service, old,
               old[0] != '\0' ? " -> " : "", name, r->plan.number,
               p->restores != 0 ? DEPLOY_TEXT(d, ", back to %" PRIu64, p->restores) : "");
    EACH_TARGET(t, r)
    {
        if (t->report != NULL && t->report->damaged) {
            deploy_say(r->run, "warning     the release that %s runs is damaged", t->machine.name);
        }
    }
    deploy_announce_firewall(r);
}

int deploy_conclude(struct deploy_rollout *r, deploy_status status, struct chassis_error *err)
{
    r->record->status = status;
    return deploy_history_write(r->run->d, r->run->lock, &r->history, r->record, err);
}

static void note_name(struct deploy_rollout *r, const struct deploy_target *t)
{
    const deploy_state *state = t->report->state;
    const deploy_instance *newest = state->trial != NULL ? state->trial : state->good;
    if (newest != NULL && deploy_same(r->run->d, newest->deployment, r->deployment)) {
        r->record->registered_name = newest->registered_name;
    }
}

/* A continued record keeps what its machines have reported, and loses the machines that are gone. */
static void begin_record(struct deploy_rollout *r)
{
    struct dctl *d = r->run->d;
    const deploy_deployment *p = r->deployment;
    deploy_record *before = r->plan.continued;
    deploy_record *record = before != NULL
                                ? deploy_copy(d, before)
                                : deploy_record_new(d, r->run->lock, p->service, p->number);
    r->record = record;
    record->restores = p->restores;
    record->environment = p->environment;
    record->release = p->release;
    record->version = p->version;
    record->commit = before != NULL ? before->commit : p->commit;
    record->config_hash = DEPLOY_TEXT(d, "%s", release_hash(d, chassis_view_str(p->config)));
    record->digest = deploy_digest(d, p);
    record->all_machines = r->service->machines == NULL;
    record->n_machines = 0;
    for (const char *const *name = r->allowed; name != NULL && *name != NULL; name++) {
        deploy_add_line(d, &record->allowed_breaking, &record->n_allowed_breaking, *name);
    }
    EACH_TARGET(t, r)
    {
        const char *name = t->machine.name, *host = t->machine.host;
        deploy_result *result = deploy_record_machine(d, record, name, host);
        const deploy_result *old =
            before != NULL ? deploy_record_machine(d, before, name, host) : NULL;
        if (t->action == DEPLOY_NOTHING && t->wanted && old != NULL &&
            old->outcome == DEPLOY_OUTCOME(SWITCHED)) {
            *result = *old;
        } else if (t->report == NULL) {
            result->outcome = DEPLOY_OUTCOME(SKIPPED);
        } else if (t->action == DEPLOY_NOTHING) {
            result->outcome = t->wanted ? DEPLOY_OUTCOME(SWITCHED) : DEPLOY_OUTCOME(REMOVED);
        }
        if (t->report != NULL) {
            note_name(r, t);
        }
    }
}

/* The repair of a finished deployment leaves it finished, whatever becomes of the repair. */
static bool is_repair(const struct deploy_rollout *r)
{
    return r->plan.continued != NULL && r->plan.continued->status == DEPLOY_STATUS(DONE);
}

/* Before each step that changes a machine. */
static int may_go_on(struct deploy_rollout *r, struct chassis_error *err)
{
    return deploy_interrupted() ? chassis_error_set(err, CHASSIS_CANCELLED, "interrupted")
                                : deploy_lock_check(r->run->lock, err);
}

/* --- before anything that runs is changed --- */

static int check_prepared(struct deploy_rollout *r, const struct deploy_target *t, bool *warned,
                          struct chassis_error *err)
{
    const deploy_state *state = t->report->state;
    const deploy_deployment *p = r->deployment;
    if (state->prepared == NULL) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "%s has prepared nothing",
                                 t->machine.name);
    }
    if (state->good == NULL || state->prepared->overlap) {
        return 0;
    }
    if (r->canary) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "%s has no overlap, and a canary needs both instances to run",
                                 p->service);
    }
    if (!*warned) {
        deploy_say(r->run, "warning     no overlap: %s",
                   r->plan.n_wanted == 1 ? "the service is down until the new instance is ready"
                                         : "each machine is without the service during its turn");
    }
    *warned = true;
    return 0;
}

/* The history names the machine that has refused the deployment, and the cause. */
static int note_refusal(struct deploy_rollout *r, const struct deploy_target *t,
                        const struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    deploy_result *entry = deploy_record_machine(d, r->record, t->machine.name, t->machine.host);
    char **lines = NULL;
    size_t n = 0;
    if (err->code == CHASSIS_UNAVAILABLE || deploy_interrupted()) {
        return err->code;
    }
    for (char *rest = DEPLOY_TEXT(d, "%s", chassis_error_text(err)); rest != NULL;) {
        deploy_add_line(d, &lines, &n, strsep(&rest, "\n"));
    }
    entry->outcome = DEPLOY_OUTCOME(FAILED);
    entry->summary = lines[0];
    entry->details = lines + 1;
    entry->n_details = n - 1;
    return err->code;
}

/* The gate runs on the machine, and a report does not tell its version. */
static void warn_of_old_gate(struct deploy_rollout *r, const struct deploy_target *t)
{
    enum { VERSION_MS = 30000 };
    struct host_ssh ssh = {.command = "dctl version", .limit_ms = VERSION_MS};
    if (deploy_ssh(r->run->d, &t->machine, &ssh, &(struct chassis_error){0}) != 0) {
        return; /* the next step reports a machine that is lost */
    }
    const char *version = strstr(ssh.printed, "dctl 0.");
    if (version != NULL && strverscmp(version, "dctl 0.7") < 0) {
        deploy_say(r->run,
                   "warning     %s has a dctl before 0.7.0, whose gate misses a release that "
                   "hangs or fails in one method: upgrade its packages",
                   t->machine.name);
    }
}

static int prepare(struct deploy_rollout *r, uint64_t *sent, struct chassis_error *err)
{
    bool warned = false, first = true;
    EACH_TARGET(t, r)
    {
        if (t->action != DEPLOY_SWITCH) {
            continue;
        }
        warn_of_old_gate(r, t);
        deploy_progress(r->run->d, "%s: preparing", t->machine.name);
        if (may_go_on(r, err) != 0) {
            return dctl_code_of(err);
        }
        if (deploy_send(r, t, &sent[t - r->targets.items], err) != 0 ||
            deploy_step(r, t, "prepare", err) != 0 || check_prepared(r, t, &warned, err) != 0 ||
            (first && deploy_check_data(r, t->report->state->prepared, err) != 0)) {
            return note_refusal(r, t, err);
        }
        if (first) {
            deploy_warn_of_missing_dumps(r, t->report);
        }
        first = false;
    }
    return 0;
}

/* With a shared database, what holds for one machine holds for all. */
static bool is_behind_its_data(const struct deploy_rollout *r, const struct deploy_target *migrator)
{
    EACH_TARGET(t, r)
    {
        if ((t == migrator || !r->deployment->local_data) &&
            deploy_is_behind_its_data(r->run->d, r->deployment, t, &r->history)) {
            return true;
        }
    }
    return false;
}

/* Has the machine migrate in its turn. One with a dctl before 0.9.0 migrates at once instead. */
static int request_migration(struct deploy_rollout *r, struct deploy_target *t,
                             struct chassis_error *err)
{
    if (r->deployment->restores != 0 || !deploy_has_migration_step(t->report->state->prepared)) {
        return 0;
    }
    if (is_behind_its_data(r, t)) {
        deploy_say(r->run, "%s  runs no migration, because a later release may have run its own",
                   t->machine.name);
        return 0;
    }
    CHASSIS_TRY(may_go_on(r, err));
    CHASSIS_TRY(deploy_step(r, t, "migrate", err));
    const deploy_state *state = t->report->state;
    if (r->deployment->program != NULL && state->good != NULL && state->prepared != NULL &&
        !state->prepared->overlap && !state->prepared->migration_due) {
        deploy_say(r->run,
                   "warning     %s has a dctl before 0.9.0, so the migration ran beside the old "
                   "instance, which may overwrite its changes: check the data, and upgrade its "
                   "packages",
                   t->machine.name);
    }
    return 0;
}

static int request_shared_migration(struct deploy_rollout *r, struct chassis_error *err)
{
    EACH_TARGET(t, r)
    {
        if (t->action == DEPLOY_SWITCH && !r->deployment->local_data) {
            return request_migration(r, t, err);
        }
    }
    return 0;
}

/* --- the turns --- */

static bool has_passed(const deploy_result *result)
{
    return result->outcome == DEPLOY_OUTCOME(SWITCHED) ||
           result->outcome == DEPLOY_OUTCOME(CANARY) || result->outcome == DEPLOY_OUTCOME(REMOVED);
}

/* Only the deployer has the debug information. */
static void print_stacks(struct deploy_rollout *r, const deploy_result *result)
{
    struct dctl *d = r->run->d;
    for (size_t i = 0; r->blobs != NULL && i < result->n_details; i++) {
        struct stack stack;
        struct chassis_error err = {0};
        if (!stack_parse(d, chassis_view_str(result->details[i]), &stack)) {
            continue;
        }
        char *text = stack_resolve(d, &stack, DEPLOY_TEXT(d, "%s/debug", r->blobs), &err);
        if (text == NULL) {
            deploy_say(r->run, "    %s", chassis_error_text(&err));
        }
        while (text != NULL) {
            deploy_say(r->run, "    %s", strsep(&text, "\n"));
        }
    }
}

/* A turn returns this if the release has failed and the cause is printed. The release is then undone.
 * After an error, which is negative, the machines stay as they are. */
enum { RELEASE_FAILED = 1 };

static int take_turn(struct deploy_rollout *r, struct deploy_target *t, const char *step,
                     uint64_t sent, struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    deploy_result *result = NULL;
    if (deploy_await_voters(r, t, err) != 0 || may_go_on(r, err) != 0 ||
        deploy_turn(r, t, step, &result, err) != 0) {
        return dctl_code_of(err);
    }
    app_result_print(
        r->run->out,
        DEPLOY_TEXT(d, "%s  %s", t->machine.name,
                    sent != 0 ? DEPLOY_TEXT(d, "sent %.1f MB; ", (double)sent / 1e6) : ""),
        result);
    note_name(r, t);
    if (!has_passed(result)) {
        print_stacks(r, result);
        return RELEASE_FAILED;
    }
    const struct deploy_change repaired = {
        DEPLOY_TYPE(damage), deploy_damage_key(d, r->deployment->service, t->machine.name), NULL};
    if (result->outcome != DEPLOY_OUTCOME(CANARY) &&
        deploy_lock_write(r->run->lock, &repaired, 1, err) != 0) {
        return dctl_code_of(err);
    }
    return deploy_conclude(r, is_repair(r) ? DEPLOY_STATUS(DONE) : DEPLOY_STATUS(RUNNING), err);
}

/* A turn that starts the release. With local data, each machine migrates its own. */
static int take_starting_turn(struct deploy_rollout *r, struct deploy_target *t, const char *step,
                              uint64_t sent, struct chassis_error *err)
{
    if (!r->deployment->local_data || request_migration(r, t, err) == 0) {
        return take_turn(r, t, step, sent, err);
    }
    if (err->code != CHASSIS_FAILED_PRECONDITION) {
        return dctl_code_of(err);
    }
    deploy_say(r->run, "%s", chassis_error_text(err));
    return RELEASE_FAILED;
}

/* The first nodes of a cluster are ready only together. */
static bool founds_a_cluster(const struct deploy_rollout *r)
{
    bool replicated = false, runs = false;
    EACH_TARGET(t, r)
    {
        const deploy_state *state = t->report != NULL ? t->report->state : NULL;
        replicated = replicated || (t->action == DEPLOY_SWITCH && state->prepared->replicated);
        runs = runs || (state != NULL && state->good != NULL);
    }
    return replicated && !runs && r->plan.n_wanted > 1;
}

static int take_turns(struct deploy_rollout *r, uint64_t *sent, struct chassis_error *err)
{
    bool founds = founds_a_cluster(r);
    const struct deploy_target *held = deploy_find_canary(&r->targets);
    int rc = 0;
    for (size_t i = 0; founds && rc == 0 && i < r->targets.n; i++) {
        if (r->targets.items[i].action == DEPLOY_SWITCH) {
            rc = take_starting_turn(r, &r->targets.items[i], "start", sent[i], err);
            sent[i] = 0;
        }
    }
    for (size_t i = 0; rc == 0 && i < r->targets.n; i++) {
        struct deploy_target *t = &r->targets.items[i];
        if (t->action != DEPLOY_SWITCH || (r->canary && held != NULL && t != held)) {
            continue;
        }
        rc = take_starting_turn(r, t, r->canary ? "canary" : "switch", sent[i], err);
        if (r->canary) {
            return rc;
        }
    }
    for (size_t i = 0; rc == 0 && !r->canary && i < r->targets.n; i++) {
        if (r->targets.items[i].action == DEPLOY_REMOVE) {
            rc = take_turn(r, &r->targets.items[i], "remove", 0, err);
            rc = rc == RELEASE_FAILED ? chassis_error_set(err, CHASSIS_ABORTED, "a removal failed")
                                      : rc;
        }
    }
    return rc;
}

/* --- the ends --- */

static bool runs_it(const struct deploy_rollout *r, const struct deploy_target *t)
{
    const deploy_state *state = t->report != NULL ? t->report->state : NULL;
    return state != NULL && (deploy_number_of(state->good) == r->plan.number ||
                             deploy_number_of(state->trial) == r->plan.number);
}

static int undo_one(struct deploy_rollout *r, struct deploy_target *t, struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    deploy_result *entry = deploy_record_machine(d, r->record, t->machine.name, t->machine.host);
    deploy_result before = *entry, *result = NULL;
    /* A cluster that is new has nothing to lose. */
    bool returns = t->report->state->good != NULL && t->report->state->good->replaced != 0;
    if ((returns && deploy_await_voters(r, t, err) != 0) ||
        deploy_lock_check(r->run->lock, err) != 0 || deploy_turn(r, t, "undo", &result, err) != 0) {
        return dctl_code_of(err);
    }
    const deploy_instance *good = t->report->state->good;
    if (result->outcome != DEPLOY_OUTCOME(UNDONE)) {
        app_result_print(r->run->out, DEPLOY_TEXT(d, "%s  cannot go back: ", t->machine.name),
                         result);
        return chassis_error_set(err, CHASSIS_ABORTED, "%s could not go back", t->machine.name);
    }
    deploy_say(r->run, "%s  %s%s", t->machine.name, good != NULL ? "back at " : "stopped",
               good != NULL ? deploy_release_name(d, good->deployment) : "");
    if (before.outcome == DEPLOY_OUTCOME(FAILED) || before.outcome == DEPLOY_OUTCOME(INTERRUPTED)) {
        *entry = before; /* the cause is what the history should keep */
    }
    return 0;
}

int deploy_undo(struct deploy_rollout *r, struct chassis_error *err)
{
    for (size_t i = r->targets.n; i-- != 0;) {
        if (runs_it(r, &r->targets.items[i]) && undo_one(r, &r->targets.items[i], err) != 0) {
            return dctl_code_of(err);
        }
    }
    deploy_forget_trials(r);
    deploy_restore_routes(r);
    return 0;
}

/* `cause` may be empty, if it has been printed. */
static int stop(struct deploy_rollout *r, const struct chassis_error *cause)
{
    struct dctl *d = r->run->d;
    struct chassis_error err = {0};
    bool mixed = false;
    deploy_progress_end(d);
    int exit_code = cause->code != 0 ? dctl_fail(d, cause) : DCTL_FAILED;
    EACH_TARGET(t, r)
    {
        mixed = mixed || runs_it(r, t) || (t->report == NULL && t->action != DEPLOY_NOTHING);
    }
    deploy_status status = is_repair(r) ? DEPLOY_STATUS(DONE)
                           : mixed      ? DEPLOY_STATUS(UNFINISHED)
                                        : DEPLOY_STATUS(FAILED);
    if (deploy_conclude(r, status, &err) != 0 && err.code != cause->code) {
        dctl_fail(d, &err);
    }
    if (err.code == CHASSIS_ABORTED) { /* another deployer may have changed the machines since */
        return exit_code;
    }
    if (err.code == 0) {
        deploy_review_rights(r->run->d, r->run->blueprints, r->deployment, &r->targets);
    }
    deploy_say(r->run, "deployment %" PRIu64 " %s; %s", r->plan.number,
               status == DEPLOY_STATUS(FAILED) ? "failed" : "is unfinished",
               deploy_describe_machines(d, &r->targets));
    if (status == DEPLOY_STATUS(UNFINISHED)) {
        deploy_say(r->run, "run the command again to go on%s",
                   r->deployment->restores == 0 ? ", or dctl rollback to go back" : "");
    }
    return exit_code;
}

static int finish(struct deploy_rollout *r, struct chassis_error *err)
{
    const struct deploy_target *canary = deploy_find_canary(&r->targets);
    const char *environment = r->run->environment.name;
    bool is_guarded = true;
    deploy_note_data(r, canary == NULL);
    deploy_warn_of_two_writers(r);
    if (canary == NULL) {
        deploy_review_ports(r);
        deploy_review_routes(r);
        deploy_review_local_routes(r);
        is_guarded = deploy_await_routes(r);
    }
    if (canary == NULL && deploy_forget_secrets(r, err) != 0) {
        return dctl_code_of(err);
    }
    if (deploy_conclude(r, canary != NULL ? DEPLOY_STATUS(CANARY) : DEPLOY_STATUS(DONE), err) !=
        0) {
        return dctl_code_of(err);
    }
    deploy_review_rights(r->run->d, r->run->blueprints, r->deployment, &r->targets);
    if (canary != NULL) {
        deploy_say(r->run,
                   "deployment %" PRIu64 " is a canary on %s; dctl deploy %s goes on, dctl "
                   "rollback %s ends it",
                   r->plan.number, canary->machine.name, environment, environment);
    } else if (r->plan.n_actions != 0) {
        deploy_say(r->run, "deployment %" PRIu64 " %s", r->plan.number,
                   is_guarded ? "is done" : "runs, but a guard is not in force: see dctl status");
    }
    return DCTL_OK;
}

/* A node that is down has its turn first, because its cluster can spare no other. */
static void order_turns(struct deploy_targets *targets)
{
    for (size_t i = 0; i < targets->n; i++) {
        const struct deploy_target t = targets->items[i];
        const deploy_instance *good = t.report != NULL ? t.report->state->good : NULL;
        if (good != NULL && good->replicated && !t.report->running) {
            memmove(targets->items + 1, targets->items, i * sizeof t);
            targets->items[0] = t;
        }
    }
}

static int roll_out(struct deploy_rollout *r, struct chassis_error *err)
{
    uint64_t *sent = chassis_arena_zalloc(&r->run->d->arena, (r->targets.n + 1) * sizeof *sent);
    struct chassis_error why = {0};
    if (!is_repair(r) && deploy_conclude(r, DEPLOY_STATUS(RUNNING), err) != 0) {
        return dctl_code_of(err);
    }
    if (prepare(r, sent, &why) != 0 || request_shared_migration(r, &why) != 0) {
        return stop(r, &why);
    }
    int rc = take_turns(r, sent, &why);
    if (rc == 0) {
        return finish(r, err);
    }
    if (rc == RELEASE_FAILED) {
        chassis_error_clear(&why);
    }
    /* A rollback that fails must not bring back the release that it was to replace. */
    if (rc == RELEASE_FAILED && !is_repair(r) && r->deployment->restores == 0) {
        (void)deploy_undo(r, &why);
    }
    return stop(r, &why);
}

int deploy_roll_out(struct deploy_rollout *r, struct chassis_error *err)
{
    r->deployment->number = r->plan.number;
    r->deployment->allow_worse =
        r->deployment->restores == 0 &&
        (r->service->settings->allow_worse || dctl_flag(r->run->d, "allow-worse"));
    EACH_TARGET(t, r)
    {
        if (t->report == NULL) {
            deploy_say(r->run, "%s  skipped", t->machine.name);
        }
    }
    if (r->plan.settled) {
        r->record = r->history.n != 0 ? r->history.records[0] : NULL;
        deploy_review_ports(r);
        deploy_await_routes(r);
        deploy_review_rights(r->run->d, r->run->blueprints, r->deployment, &r->targets);
        return deploy_forget_secrets(r, err); /* they may have been stored on the machines since */
    }
    if (deploy_check_data_stay(r, err) != 0) {
        return dctl_code_of(err);
    }
    /* A rollback or a restart repeats a deployment that may be older than the program's files. */
    if (r->deployment->program != NULL && r->service->sets_overlap) {
        r->deployment->overlap = r->deployment->overlap && r->service->settings->overlap;
        r->deployment->single_writer = r->service->settings->single_writer;
    }
    deploy_warn_of_two_writers(r);
    CHASSIS_TRY(deploy_provide_secrets(r, err));
    begin_record(r);
    deploy_note_data(r, false);
    order_turns(&r->targets);
    int rc = roll_out(r, err);
    dctl_add(r->run->records, NULL, deploy_record_node(r->run->d, r->record));
    return rc;
}
