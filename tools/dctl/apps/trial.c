/* A trial from its start to its commit or its end, and the ways back.
 *
 * Each step writes the state first, and then makes the units match it. app_resume does the second
 * half, so it finishes any step that was interrupted. */
#include <inttypes.h>

#include "deployment/progress.h"
#include "firewall.h"
#include "internal.h"
#include "os/os.h"
#include "restored.h"

struct trial {
    deploy_state *state;
    uint64_t number; /* of the result */
    enum app_mode mode;
    bool returns; /* to a deployment that was good, so there is no gate */
    bool allow_worse;
    bool migrated;
    bool offline;        /* Blueprint may be down */
    uint64_t stopped_ns; /* when the old instance began to stop for it; 0 = it has not */
};

static void add_details(struct dctl *d, deploy_result *result, const struct host_words *notes)
{
    for (size_t i = 0; result != NULL && i < notes->n; i++) {
        deploy_add_line(d, &result->details, &result->n_details, notes->items[i]);
    }
}

/* The gate counts only calls that reach an instance, so it does not see those of this time. */
static void note_outage(struct dctl *d, const struct trial *t, uint64_t ready_ns)
{
    deploy_result *result = t->state->result;
    if (t->stopped_ns != 0 && ready_ns != 0) {
        deploy_add_line(d, &result->details, &result->n_details,
                        DEPLOY_TEXT(d, "no instance served on this machine for %.1f s",
                                    (double)(ready_ns - t->stopped_ns) / 1e9));
    }
}

/* The good deployment may have lain on the disk for long, so it is verified before it starts. One
 * that cannot be repaired stays down. That is no error here, or it would block its successor. */
static int match_units(struct dctl *d, const deploy_state *state, struct chassis_error *err)
{
    struct app_status status;
    struct host_words notes = {0};
    int rc = app_units_stop_others(d, state->service, state->good, state->trial, &notes, err);
    deploy_progress_end(d);
    add_details(d, state->result, &notes);
    if (rc != 0 || state->good == NULL) {
        return rc;
    }
    app_secrets_settle(d, state);
    const deploy_deployment *p = state->good->deployment;
    if (app_unit_status(d, app_unit_name(d, p, APP_UNIT_SERVE), &status, err) != 0) {
        return dctl_code_of(err);
    }
    struct chassis_error why = {0};
    if (!status.running && !status.starting) {
        app_unit_await_migration(d, state->good); /* it may be the only writer of the data */
        if (app_repair(d, p, &why) != 0) {
            dctl_fail(d, &why);
            return 0;
        }
    }
    return app_unit_start(d, state, state->good, err);
}

/* The units follow also if the disk is full: a trial that is left in the file counts as
 * interrupted. */
static int abandon(struct dctl *d, deploy_state *state, struct chassis_error *err)
{
    struct chassis_error why = {0};
    app_touch_changed_files(d, state->trial, state->good);
    state->trial = NULL;
    if (app_state_write(d, state, &why) != 0) {
        deploy_add_line(d, &state->result->details, &state->result->n_details,
                        chassis_error_text(&why));
    }
    return match_units(d, state, err);
}

int app_resume(struct dctl *d, const char *service, deploy_state **ret_state,
               struct chassis_error *err)
{
    deploy_state *state;
    if (app_check_restored(d, service, err) != 0 || app_state_read(d, service, &state, err) != 0) {
        return dctl_code_of(err);
    }
    *ret_state = state;
    if (state->trial == NULL || (state->trial->held && app_unit_exists(d, state->trial))) {
        return match_units(d, state, err);
    }
    deploy_result *result =
        app_state_conclude(d, state, deploy_number_of(state->trial), DEPLOY_OUTCOME(INTERRUPTED),
                           "the trial was interrupted");
    if (state->trial->migration_due) { /* the file has that until the trial is decided */
        deploy_add_line(d, &result->details, &result->n_details,
                        "warning: its migration may have run, and is not undone");
    }
    return abandon(d, state, err);
}

static deploy_result *conclude(struct dctl *d, deploy_state *state, uint64_t number,
                               deploy_outcome outcome, const struct app_watch *w)
{
    deploy_result *result = app_state_conclude(d, state, number, outcome, w->summary);
    result->details = w->details;
    result->n_details = w->n_details;
    return result;
}

/* Without overlap the machine has been without the service, so the old instance is waited for. */
static int fail(struct dctl *d, const struct trial *t, const struct app_watch *w,
                struct chassis_error *err)
{
    deploy_state *state = t->state;
    const deploy_instance *trial = state->trial;
    deploy_result *result = conclude(d, state, t->number, DEPLOY_OUTCOME(FAILED), w);
    app_log_add(d, app_unit_name(d, trial->deployment, APP_UNIT_SERVE), result);
    state->prepared = NULL;
    if (!trial->overlap) {
        app_unit_shorten_drain(d, trial);
    }
    if (abandon(d, state, err) != 0) {
        return dctl_code_of(err);
    }
    if (!trial->overlap && state->good != NULL) {
        struct app_watch back = {
            .new = deploy_copy(d, state->good), .offline = true, .ready_is_enough = true};
        if (!app_watch(d, &back)) {
            deploy_add_line(d, &result->details, &result->n_details,
                            DEPLOY_TEXT(d, "the old instance is not back: %s", back.summary));
        }
        note_outage(d, t, back.ready_ns);
    }
    app_collect_garbage(d);
    return 0;
}

static int commit(struct dctl *d, const struct trial *t, const struct app_watch *passed,
                  struct chassis_error *err)
{
    deploy_state *next = deploy_copy(d, t->state);
    bool undoes = deploy_number_of(next->trial) != t->number;
    app_state_commit(d, next);
    if (undoes) {
        app_state_forget(next, t->number);
    }
    conclude(d, next, t->number, undoes ? DEPLOY_OUTCOME(UNDONE) : DEPLOY_OUTCOME(SWITCHED),
             passed);
    if (app_state_write(d, next, err) != 0) {
        struct app_watch w = {.summary = DEPLOY_TEXT(d, "%s", chassis_error_text(err))};
        chassis_error_clear(err);
        return t->state->trial != NULL ? fail(d, t, &w, err)
                                       : chassis_error_set(err, CHASSIS_NO_SPACE, "%s", w.summary);
    }
    *t->state = *next;
    int rc = match_units(d, t->state, err);
    if (rc == 0) {
        app_collect_garbage(d);
    }
    return rc;
}

static int hold(struct dctl *d, const struct trial *t, const struct app_watch *passed,
                struct chassis_error *err)
{
    t->state->trial->held = true;
    conclude(d, t->state, t->number, DEPLOY_OUTCOME(CANARY), passed);
    return app_state_write(d, t->state, err);
}

/* Adds the errors of a committed return to its result. If the data may have changed since that
 * release, it is first watched again, now that it gets all requests. */
static void report_return(struct dctl *d, const struct app_watch *trial, deploy_result *result)
{
    const deploy_deployment *p = trial->new->deployment;
    struct app_watch alone = {.new = trial->new, .ready_is_enough = true, .switched = true};
    bool fails = (p->program != NULL || trial->migrations != NULL) &&
                 (!app_watch(d, &alone) || alone.has_errors);
    if (fails) {
        result->summary = DEPLOY_TEXT(d, "%s", alone.summary);
    }
    if (fails && p->program != NULL) {
        deploy_add_line(d, &result->details, &result->n_details,
                        "warning: it fails since the switch; a rollback undoes no migration");
    }
    if (fails || trial->has_errors) {
        app_log_add(d, app_unit_name(d, p, APP_UNIT_SERVE), result);
    }
}

static int run(struct dctl *d, struct trial *t, struct chassis_error *err);

/* Stops the trial and runs it again, so that it reads what the old instance has written. */
static int rerun_without_overlap(struct dctl *d, struct trial *t, struct chassis_error *err)
{
    deploy_state *state = t->state;
    CHASSIS_TRY(
        app_units_stop_others(d, state->service, state->good, NULL, &(struct host_words){0}, err));
    state->trial->overlap = false;
    CHASSIS_TRY(run(d, t, err));
    deploy_add_line(d, &state->result->details, &state->result->n_details,
                    "warning: its first file appeared during the overlap, so it was restarted "
                    "alone; what the two instances wrote until then may be incomplete");
    return 0;
}

/* Stops the old instance, unless the trial may run beside it. */
static int stop_old_unless_shared(struct dctl *d, struct trial *t, struct host_words *notes,
                                  struct chassis_error *err)
{
    const deploy_state *state = t->state;
    if (state->trial->overlap) {
        return 0;
    }
    if (state->good != NULL && app_unit_is_up(d, state->good)) {
        t->stopped_ns = chassis_os_monotonic_ns();
        app_unit_shorten_drain(d, state->good);
    }
    return app_units_stop_others(d, state->service, state->trial, NULL, notes, err);
}

static bool must_run_alone(struct dctl *d, const struct trial *t)
{
    return t->mode == APP_SWITCH && app_needs_single_writer(d, t->state->trial->deployment);
}

/* Stops the old instance if it must stop first, migrates if that is due, and starts the trial. After
 * an error the caller starts the old instance again. */
static int start_trial(struct dctl *d, struct trial *t, struct host_words *notes,
                       struct chassis_error *err)
{
    deploy_instance *trial = t->state->trial;
    CHASSIS_TRY(app_firewall_check(d, trial, err));
    CHASSIS_TRY(stop_old_unless_shared(d, t, notes, err));
    if (trial->migration_due) {
        CHASSIS_TRY(app_unit_migrate(d, trial, notes, err));
        trial->migration_due = false;
        t->migrated = true;
        if (trial->overlap && t->state->good != NULL && must_run_alone(d, t)) {
            trial->overlap = false;
            host_words_add(d, notes,
                           "warning: its first file appeared during the migration, while the old "
                           "instance still ran");
            CHASSIS_TRY(stop_old_unless_shared(d, t, notes, err));
        }
    }
    return app_unit_start(d, t->state, trial, err);
}

/* Watches the started trial, and commits, holds or abandons it. */
static int decide_trial(struct dctl *d, struct trial *t, struct app_watch *w,
                        struct host_words *notes, struct chassis_error *err)
{
    deploy_state *state = t->state;
    if (t->mode == APP_START) {
        return hold(d, t, &(struct app_watch){.summary = "started"}, err);
    }
    w->old = state->trial->overlap ? state->good : NULL;
    if (!app_watch(d, w)) {
        if (w->two_writers && t->mode == APP_SWITCH) {
            return rerun_without_overlap(d, t, err);
        }
        if (t->migrated && w->new->deployment->program != NULL) { /* the gate names SQL's */
            host_words_add(d, notes, "warning: its migration has run, and is not undone");
        }
        return fail(d, t, w, err);
    }
    app_unit_check_tmp(d, state->trial, notes);
    CHASSIS_TRY(t->mode == APP_CANARY ? hold(d, t, w, err) : commit(d, t, w, err));
    if (state->result->outcome == DEPLOY_OUTCOME(FAILED)) {
        return 0;
    }
    if (t->returns) {
        report_return(d, w, state->result);
    }
    note_outage(d, t, w->ready_ns);
    return 0;
}

/* Runs the state's trial, which may be a held one. */
static int run(struct dctl *d, struct trial *t, struct chassis_error *err)
{
    deploy_state *state = t->state;
    deploy_instance *trial = state->trial;
    if (trial->migration_due && state->good != NULL &&
        app_migrations_beyond(d, trial, state->good) != NULL) {
        app_watch_before_migration(d, state->good, trial);
    }
    if (!trial->held && must_run_alone(d, t)) {
        trial->overlap = false;
    }
    app_touch_changed_files(d, state->good, trial);
    struct app_watch w = {.new = trial,
                          .allow_worse = t->allow_worse,
                          .offline = t->offline,
                          .continued = trial->held,
                          .ready_is_enough = t->returns};
    app_watch_prepare(d, &w, state->good);
    trial->held = false;
    CHASSIS_TRY(app_state_write(d, state, err));
    struct chassis_error why = {0};
    struct host_words notes = {0};
    if (start_trial(d, t, &notes, &why) != 0) {
        w.summary = DEPLOY_TEXT(d, "%s", chassis_error_text(&why));
        /* The notes explain the failure, so they come first and are stored. */
        for (size_t i = 0; i < notes.n; i++) {
            deploy_add_line(d, &w.details, &w.n_details, notes.items[i]);
        }
        return fail(d, t, &w, err);
    }
    CHASSIS_TRY(decide_trial(d, t, &w, &notes, err));
    add_details(d, state->result, &notes);
    return 0;
}

static int withdraw(struct dctl *d, deploy_state *state, struct chassis_error *err)
{
    app_state_conclude(d, state, deploy_number_of(state->trial), DEPLOY_OUTCOME(UNDONE),
                       "the canary was stopped");
    state->prepared =
        deploy_number_of(state->prepared) > deploy_number_of(state->trial) ? state->prepared : NULL;
    return abandon(d, state, err);
}

static int try(struct dctl *d, const deploy_deployment *p, struct trial *t,
               struct chassis_error *err)
{
    if (app_resume(d, p->service, &t->state, err) != 0 ||
        app_state_admit(d, t->state, p, err) != 0) {
        return dctl_code_of(err);
    }
    deploy_state *state = t->state;
    t->number = p->number;
    t->returns = p->restores != 0;
    t->allow_worse = p->allow_worse;
    if (deploy_number_of(state->good) == p->number) {
        if (state->result == NULL || state->result->number != p->number ||
            state->result->outcome != DEPLOY_OUTCOME(SWITCHED)) {
            app_state_conclude(d, state, p->number, DEPLOY_OUTCOME(SWITCHED), "runs already");
        }
        return 0;
    }
    /* A held trial may have started before a secret changed. */
    if (deploy_number_of(state->trial) == p->number && !state->secrets_changed) {
        return run(d, t, err);
    }
    deploy_instance *prepared = state->prepared;
    if (deploy_number_of(prepared) != p->number) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "deployment %" PRIu64 " of %s is not prepared here", p->number,
                                 p->service);
    }
    if (state->trial != NULL && withdraw(d, state, err) != 0) {
        return dctl_code_of(err);
    }
    state->prepared = prepared; /* a withdrawn trial of the same number has dropped it */
    app_state_begin(d, state, prepared);
    if (t->mode != APP_SWITCH && state->good != NULL && !state->trial->overlap) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "a canary of %s needs overlap, because both instances must run",
                                 p->service);
    }
    return run(d, t, err);
}

int app_try(struct dctl *d, const deploy_deployment *p, enum app_mode mode,
            deploy_state **ret_state, struct chassis_error *err)
{
    struct trial t = {.mode = mode};
    int rc = try(d, p, &t, err);
    if (rc == 0) {
        app_names_warn(d, p, t.state->result);
        *ret_state = t.state;
    }
    return rc;
}

int app_apply(struct dctl *d, const deploy_deployment *p, deploy_state **ret_state,
              struct chassis_error *err)
{
    if (app_prepare(d, p, false, err) != 0 ||
        (p->restores == 0 && app_request_migration(d, p, err) != 0)) {
        return dctl_code_of(err);
    }
    return app_try(d, p, APP_SWITCH, ret_state, err);
}

static int resume_for(struct dctl *d, const char *service, uint64_t number,
                      deploy_state **ret_state, struct chassis_error *err)
{
    if (app_resume(d, service, ret_state, err) != 0) {
        return dctl_code_of(err);
    }
    return number >= (*ret_state)->last_number
               ? 0
               : chassis_error_set(err, CHASSIS_ABORTED,
                                   "deployment %" PRIu64 " of %s is outdated: this machine has "
                                   "seen deployment %" PRIu64,
                                   number, service, (*ret_state)->last_number);
}

int app_undo(struct dctl *d, const char *service, uint64_t number, deploy_state **ret_state,
             struct chassis_error *err)
{
    if (resume_for(d, service, number, ret_state, err) != 0) {
        return dctl_code_of(err);
    }
    struct trial t = {.state = *ret_state, .number = number, .returns = true, .offline = true};
    if (t.state->trial != NULL) {
        return withdraw(d, t.state, err);
    }
    if (t.state->good == NULL || deploy_number_of(t.state->good) != number) {
        app_state_conclude(d, t.state, number, DEPLOY_OUTCOME(UNDONE), "it does not run");
        return 0;
    }
    const deploy_instance *before = app_state_find(t.state, t.state->good->replaced);
    if (before == NULL) {
        return commit(d, &t, &(struct app_watch){.summary = "stopped"}, err);
    }
    if (app_repair(d, before->deployment, err) != 0) {
        return dctl_code_of(err);
    }
    app_state_begin(d, t.state, before);
    return run(d, &t, err);
}

int app_suspend(struct dctl *d, const char *service, struct chassis_error *err)
{
    return match_units(d, &(deploy_state){.service = DEPLOY_TEXT(d, "%s", service)}, err);
}

static int stop_for_good(struct dctl *d, deploy_state *state, uint64_t number,
                         struct chassis_error *err)
{
    state->trial = NULL;
    state->last_number = number;
    app_state_commit(d, state);
    app_state_conclude(d, state, number, DEPLOY_OUTCOME(REMOVED), "stopped");
    int rc = app_state_write(d, state, err);
    return rc != 0 ? rc : match_units(d, state, err);
}

int app_remove(struct dctl *d, const char *service, uint64_t number, deploy_state **ret_state,
               struct chassis_error *err)
{
    CHASSIS_TRY(resume_for(d, service, number, ret_state, err));
    return stop_for_good(d, *ret_state, number, err);
}

/* It does not resume the service first, which would start it. A damaged state starts nothing. */
int app_give_up(struct dctl *d, const char *service, struct chassis_error *err)
{
    deploy_state *state;
    int rc = app_state_read(d, service, &state, err);
    if (rc == CHASSIS_CORRUPT || (rc == 0 && state->good == NULL && state->trial == NULL)) {
        chassis_error_clear(err);
        return app_suspend(d, service, err);
    }
    CHASSIS_TRY(rc);
    dctl_printf(d->err,
                "dctl: the platform has not deployed %s here, so it is stopped. Its data stay "
                "in " APP_FOLDERS "/%s/data\n",
                service, service);
    return stop_for_good(d, state, state->last_number, err);
}

int app_rollback(struct dctl *d, const char *service, uint64_t to, deploy_state **ret_state,
                 struct chassis_error *err)
{
    if (app_resume(d, service, ret_state, err) != 0) {
        return dctl_code_of(err);
    }
    deploy_state *state = *ret_state;
    if (state->trial != NULL && to == 0) {
        return withdraw(d, state, err);
    }
    const deploy_instance *target =
        app_state_find(state, to != 0 || state->good == NULL ? to : state->good->previous);
    if (target == NULL) {
        return chassis_error_set(
            err, CHASSIS_NOT_FOUND, "this machine has no %s of %s: see dctl machine apps",
            to != 0 ? DEPLOY_TEXT(d, "deployment %" PRIu64, to) : "earlier deployment", service);
    }
    deploy_deployment *p = deploy_copy(d, target->deployment);
    p->restores = p->number;
    p->number = state->last_number + 1;
    struct trial t = {.mode = APP_SWITCH, .offline = true};
    if (app_prepare(d, p, false, err) != 0 || try(d, p, &t, err) != 0) {
        return dctl_code_of(err);
    }
    *ret_state = t.state;
    return 0;
}
