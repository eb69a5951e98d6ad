/* dctl machine pull: accepts an update, fetches and prepares all its services, then tries each. */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <sys/param.h>
#include <unistd.h>

#include "apps/roles.h"
#include "apps/data.h"
#include "deploy/rollout.h"
#include "deployment/ssh.h"
#include "displaced.h"
#include "follower.h"
#include "member/member.h"
#include "pause.h"

enum { TRIALS_MAX = 3 };

struct pull {
    struct dctl *d;
    struct follower_source source;
    struct follower_state state;
    struct download download;
    FILE *log;         /* where the steps are shown */
    bool postponed;    /* the error of this run lengthens no pause */
    const char *needy; /* a service that needs a repair; NULL = none */
};

/* --- accepting --- */

static void add_name(struct dctl *d, struct dctl_node *list, const char *name)
{
    if (!follower_has_name(list, name)) {
        dctl_add_text(&d->arena, list, NULL, name);
    }
}

/* Whether dctl deploy, and not an update, has put the running deployment here. */
static bool is_foreign(const struct pull *p, const deploy_state *app)
{
    const char *environment = app->good != NULL ? app->good->deployment->environment : NULL;
    return environment != NULL && strcmp(environment, p->source.environment) != 0 &&
           !follower_has_name(p->state.environments, environment);
}

/* The deployments get the update's number, unless a rollback or another environment has taken this
 * machine beyond it. */
static int begin(struct pull *p, struct chassis_error *err)
{
    struct follower_state *s = &p->state;
    s->phase = FOLLOWER_PENDING;
    s->failure = "";
    s->deployment = s->update.number;
    for (const char *const *name = app_services(p->d); *name != NULL; name++) {
        deploy_state *app;
        if (app_state_read(p->d, *name, &app, &(struct chassis_error){0}) == 0) {
            s->deployment = MAX(s->deployment, app->last_number + 1);
        }
    }
    for (size_t i = 0; i < s->update.n_deployments; i++) {
        add_name(p->d, s->services, s->update.deployments[i]->service);
    }
    add_name(p->d, s->environments, s->update.environment);
    return follower_state_write(p->d, s, err);
}

/* Takes the source's update if its number is higher. An old update has a good signature too, and
 * would bring back the bugs of its time. */
static int accept_update(struct pull *p, struct chassis_error *err)
{
    struct follower_state before = p->state;
    struct update offered;
    if (follower_fetch(&p->download, &p->source, &offered, err) != 0) {
        return dctl_code_of(err);
    }
    if (offered.number < before.floor) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "update %" PRIu64 " is refused: it is older than update %" PRIu64
                                 ", which this machine has had",
                                 offered.number, before.floor);
    }
    if (offered.number == before.update.number) {
        return strcmp(offered.digest, before.update.digest) == 0
                   ? 0
                   : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                       "update %" PRIu64
                                       " is refused: this machine has had another "
                                       "of that number; publish it with a higher --number",
                                       offered.number);
    }
    p->state.applied = before.phase == FOLLOWER_APPLIED ? before.update : before.applied;
    p->state.update = offered;
    p->state.floor = offered.number;
    p->state.begun = false;
    if (begin(p, err) != 0) {
        p->state = before;
        return dctl_code_of(err);
    }
    return 0;
}

/* --- fetching and preparing: nothing that runs changes --- */

/* The machine's lock is not held meanwhile, so that a rollback need not wait for a slow link. */
static int fetch(struct pull *p, const deploy_deployment *deployment, struct chassis_error *err)
{
    const deploy_image *image = deploy_image_of(deployment, release_architecture(), err);
    uint64_t before = p->download.received;
    if (image == NULL || app_check_room(p->d, deployment, err) != 0) {
        return dctl_code_of(err);
    }
    for (size_t i = 0; i < image->n_blobs; i++) {
        if (download_blob(&p->download, APP_STORE, update_blob(image->blobs[i]), err) != 0) {
            return dctl_code_of(err);
        }
    }
    dctl_printf(p->log, "%s  %s  fetched %.1f MB\n", deployment->service,
                deploy_release_name(p->d, deployment),
                (double)(p->download.received - before) / 1e6);
    fflush(p->log);
    return 0;
}

/* The update's --leave-data does not cover a loss after this machine has applied it. */
static int prepare(struct pull *p, const deploy_deployment *published, struct chassis_error *err)
{
    deploy_deployment *deployment = deploy_copy(p->d, published);
    deploy_report *report = DEPLOY_NEW(p->d, report);
    CHASSIS_TRY(app_state_read(p->d, deployment->service, &report->state, err));
    app_report_data(p->d, report);
    if (!published->leave_data && deploy_check_databases(p->d, deployment, report, err) != 0) {
        return chassis_error_wrap(err, "publish it again");
    }
    deployment->leave_data = published->leave_data && !p->state.begun;
    int lock = app_lock(p->d, err);
    if (lock < 0) {
        return lock;
    }
    int rc = app_prepare(p->d, deployment, false, err);
    close(lock);
    return rc;
}

/* What does not fit is not kept, because the services need the room. That also frees what earlier
 * updates have left unused. */
static void give_room_back(struct pull *p)
{
    int lock = app_lock(p->d, &(struct chassis_error){0});
    follower_remove_parts(p->d, &(struct update){0});
    if (lock >= 0) {
        app_collect_garbage(p->d);
        close(lock);
    }
}

enum step {
    STEP_NONE, /* it runs already */
    STEP_TRY,
    STEP_GIVE_UP, /* state.failure says why */
};

static enum step give_up(struct pull *p, const deploy_deployment *deployment, const char *why)
{
    p->state.failure = MACHINE_TEXT(p->d, "%s: %s", deployment->service, why);
    return STEP_GIVE_UP;
}

/* A release that takes the machine down leaves only interrupted trials, so those are counted. */
static enum step step_for(struct pull *p, const deploy_deployment *deployment,
                          const deploy_state *app)
{
    const deploy_result *last = app->result;
    bool tried = last != NULL && last->number == deployment->number;
    p->state.begun |= deploy_number_of(app->good) == deployment->number;
    bool lost = app->good != NULL ? !app_unit_exists(p->d, app->good)
                                  : app->last_number == 0 &&
                                        update_find(&p->state.applied, deployment->service) != NULL;
    if (lost || (app->good != NULL && app->secrets_changed)) {
        p->needy = deployment->service;
    } else if (app->good != NULL && deploy_same(p->d, app->good->deployment, deployment)) {
        return STEP_NONE;
    }
    if (app->last_number > deployment->number) {
        return give_up(p, deployment, "it was deployed or rolled back here meanwhile");
    }
    if (tried && last->outcome == DEPLOY_OUTCOME(FAILED)) {
        return give_up(p, deployment, last->summary);
    }
    if (tried && last->interruptions >= TRIALS_MAX) {
        return give_up(p, deployment, "its trial was interrupted three times");
    }
    return STEP_TRY;
}

/* Nobody may be there to remove a damaged state. An instance that still runs then stays until the
 * trial, which it would not if an empty state were resumed. */
static int resume(struct dctl *d, const char *service, deploy_state **ret_app,
                  struct chassis_error *err)
{
    int rc = app_state_read(d, service, ret_app, err);
    if (rc == CHASSIS_CORRUPT) {
        chassis_error_clear(err);
        rc = app_state_set_aside(d, service, err) != 0 ? dctl_code_of(err)
                                                       : app_state_read(d, service, ret_app, err);
    }
    if (rc != 0 || ((*ret_app)->good == NULL && (*ret_app)->trial == NULL)) {
        return rc;
    }
    return app_resume(d, service, ret_app, err);
}

/* Sets the step of each service, up to the first that is given up. */
static int plan(struct pull *p, enum step steps[UPDATE_SERVICES_MAX], struct chassis_error *err)
{
    const struct update *u = &p->state.update;
    int lock = app_lock(p->d, err), rc = 0;
    if (lock < 0) {
        return lock;
    }
    for (size_t i = 0; rc == 0 && i < u->n_deployments && p->state.failure[0] == '\0'; i++) {
        deploy_state *app;
        u->deployments[i]->number = p->state.deployment;
        rc = resume(p->d, u->deployments[i]->service, &app, err);
        if (rc == 0 && is_foreign(p, app)) {
            rc = chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   "%s runs here for the environment '%s': take this machine out "
                                   "of its `machines`, and deploy that",
                                   app->service, app->good->deployment->environment);
        }
        steps[i] = rc == 0 ? step_for(p, u->deployments[i], app) : STEP_NONE;
    }
    close(lock);
    return rc;
}

/* --- trying --- */

/* NULL unless an update has installed the service, and it has not been removed. */
static const deploy_state *installed(struct pull *p, const char *service)
{
    deploy_state *app;
    bool readable = deploy_is_name(service) &&
                    app_state_read(p->d, service, &app, &(struct chassis_error){0}) == 0;
    return readable && app->good != NULL && !is_foreign(p, app) ? app : NULL;
}

static int remove_service(struct pull *p, const char *service, struct chassis_error *err)
{
    const deploy_state *app = installed(p, service);
    const deploy_deployment *moved = update_find(&p->state.update, service);
    deploy_state *after;
    if (app == NULL) {
        return 0;
    }
    if (moved != NULL) { /* under the number of its coming trial */
        return app_remove(p->d, service, moved->number, &after, err) != 0
                   ? dctl_code_of(err)
                   : app_prepare(p->d, moved, false, err);
    }
    if (app_remove(p->d, service, MAX(p->state.deployment, app->last_number + 1), &after, err) !=
        0) {
        return chassis_error_wrap(err, "remove %s", service);
    }
    app_settle_rights(p->d, service);
    dctl_printf(p->log, "%s  removed; its data stay\n", service);
    return 0;
}

static bool needs_port(const deploy_deployment *deployment, uint32_t port)
{
    for (size_t i = 0; deployment != NULL && i < deployment->n_ports; i++) {
        if (deploy_ports_collide(deployment->ports[i], port)) {
            return true;
        }
    }
    return false;
}

/* Stops the services that have a port of the deployment, and that the update drops or moves. */
static int free_ports(struct pull *p, const deploy_deployment *deployment,
                      struct dctl_node *stopped, struct chassis_error *err)
{
    for (const struct dctl_node *n = p->state.services->first; n != NULL; n = n->next) {
        const char *service = (const char *)n->text.data;
        const deploy_state *app = installed(p, service);
        if (app == NULL || !needs_port(deployment, app->good->port) ||
            needs_port(update_find(&p->state.update, service), app->good->port)) {
            continue;
        }
        add_name(p->d, stopped, service);
        add_name(p->d, p->state.displaced, service);
        if (follower_state_write(p->d, &p->state, err) != 0 ||
            app_suspend(p->d, service, err) != 0) {
            return chassis_error_wrap(err, "stop %s", service);
        }
    }
    return 0;
}

static int run_trial(struct pull *p, const deploy_deployment *deployment, struct chassis_error *err)
{
    deploy_state *app;
    if (app_try(p->d, deployment, APP_SWITCH, &app, err) != 0) {
        return dctl_code_of(err);
    }
    app_settle_rights(p->d, deployment->service);
    const deploy_result *r = app->result;
    dctl_printf(p->log, "%s  %s; %s\n", deployment->service, r->summary,
                deploy_outcome_word(r->outcome));
    for (size_t i = 0; i < r->n_details; i++) {
        dctl_printf(p->log, "    %s\n", r->details[i]);
    }
    fflush(p->log);
    if (r->outcome != DEPLOY_OUTCOME(SWITCHED)) {
        give_up(p, deployment, r->summary);
    }
    return 0;
}

/* A service whose port was needed returns if the trial fails. Otherwise it is removed, and if the
 * update gives it another port, its own trial starts it there. */
static int try_service(struct pull *p, const deploy_deployment *deployment,
                       struct chassis_error *err)
{
    struct dctl_node *stopped = dctl_list(&p->d->arena);
    if (app_request_migration(p->d, deployment, err) != 0) {
        give_up(p, deployment, chassis_error_text(err));
        chassis_error_clear(err);
        return 0;
    }
    bool ended = free_ports(p, deployment, stopped, err) == 0 && run_trial(p, deployment, err) == 0;
    bool switched = ended && p->state.failure[0] == '\0';
    for (const struct dctl_node *n = stopped->first; n != NULL; n = n->next) {
        const char *service = (const char *)n->text.data;
        struct chassis_error why = {0};
        deploy_state *app;
        if ((switched ? remove_service(p, service, &why) : app_resume(p->d, service, &app, &why)) !=
            0) {
            dctl_fail(p->d, &why);
        }
    }
    return ended ? 0 : dctl_code_of(err);
}

/* Stops the services that an earlier update has installed and this one lacks. */
static int remove_dropped(struct pull *p, struct chassis_error *err)
{
    struct dctl_node *kept = dctl_list(&p->d->arena);
    for (const struct dctl_node *n = p->state.services->first; n != NULL; n = n->next) {
        const char *service = (const char *)n->text.data;
        if (update_find(&p->state.update, service) != NULL) {
            dctl_add_text(&p->d->arena, kept, NULL, service);
        } else if (remove_service(p, service, err) != 0) {
            return dctl_code_of(err);
        }
    }
    p->state.services = kept;
    return 0;
}

/* In the update's order. After a failure the later services are not tried: they may need it. */
static int try_all(struct pull *p, const enum step steps[UPDATE_SERVICES_MAX],
                   struct chassis_error *err)
{
    const struct update *u = &p->state.update;
    int lock = app_lock(p->d, err), rc = 0;
    if (lock < 0) {
        return lock;
    }
    if (!dctl_flag(p->d, "scheduled")) { /* a person's terminal must not end a trial */
        signal(SIGHUP, SIG_IGN);
        signal(SIGPIPE, SIG_IGN);
        deploy_catch_interrupt();
    }
    for (size_t i = 0; rc == 0 && i < u->n_deployments && p->state.failure[0] == '\0'; i++) {
        if (deploy_interrupted()) {
            rc = chassis_error_set(err, CHASSIS_CANCELLED, "interrupted; the next pull goes on");
        } else if (steps[i] == STEP_TRY) {
            rc = try_service(p, u->deployments[i], err);
        }
    }
    if (rc == 0 && p->state.failure[0] == '\0') {
        rc = remove_dropped(p, err);
    }
    close(lock);
    return rc;
}

/* Why a service that is to be tried could not use TLS now; NULL = all could. */
static const char *clock_problem(struct pull *p, const enum step steps[UPDATE_SERVICES_MAX])
{
    const char *problem = NULL;
    for (size_t i = 0; problem == NULL && i < p->state.update.n_deployments; i++) {
        if (steps[i] == STEP_TRY) {
            problem = app_clock_problem(p->d, p->state.update.deployments[i]);
        }
    }
    return problem;
}

static int postpone(struct pull *p, const char *problem, struct chassis_error *err)
{
    p->postponed = true;
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                             "it is fetched, and its trial is postponed until the clock or the "
                             "certificate is right: %s",
                             problem);
}

/* Fetches all services, and prepares them unless the clock is wrong or the update is held. */
static int get_ready(struct pull *p, const enum step steps[UPDATE_SERVICES_MAX],
                     struct chassis_error *err)
{
    const struct update *u = &p->state.update;
    const char *problem = clock_problem(p, steps);
    for (size_t i = 0; i < u->n_deployments; i++) {
        const deploy_deployment *deployment = u->deployments[i];
        if (steps[i] == STEP_TRY &&
            (fetch(p, deployment, err) != 0 ||
             (problem == NULL && !p->state.held && prepare(p, deployment, err) != 0))) {
            if (err->code == CHASSIS_NO_SPACE || err->code == -ENOSPC) {
                give_room_back(p);
            }
            return chassis_error_wrap(err, "%s", deployment->service);
        }
    }
    return problem != NULL ? postpone(p, problem, err) : 0;
}

/* A repair that is still needed here cannot be made with the applied update. */
static int hold(struct pull *p, struct chassis_error *err)
{
    if (p->needy == NULL) {
        return 0;
    }
    p->postponed = true;
    return chassis_error_set(
        err, CHASSIS_FAILED_PRECONDITION,
        "it is held, but %s has lost its state or release, or has a new secret: "
        "end the hold, or use --retry",
        p->needy);
}

/* Under a wrong clock every release with TLS fails, so the update is not to blame. If the clock has
 * gone wrong during the trials, the update begins again, under a number that has no failure. */
static int try_update(struct pull *p, const enum step steps[UPDATE_SERVICES_MAX],
                      struct chassis_error *err)
{
    if (try_all(p, steps, err) != 0) {
        return dctl_code_of(err);
    }
    const char *problem = p->state.failure[0] != '\0' ? clock_problem(p, steps) : NULL;
    if (problem == NULL) {
        return 0;
    }
    return begin(p, err) != 0 ? dctl_code_of(err) : postpone(p, problem, err);
}

/* Takes a pending update to `applied` or `failed`. After an error, or if it is held, it is still pending. */
static int apply(struct pull *p, struct chassis_error *err)
{
    struct follower_state *s = &p->state;
    enum step steps[UPDATE_SERVICES_MAX] = {0};
    if (plan(p, steps, err) != 0) {
        return dctl_code_of(err);
    }
    s->held &= !s->begun;
    follower_remove_parts(p->d, &s->update);
    if (s->failure[0] == '\0') {
        if (get_ready(p, steps, err) != 0) {
            return dctl_code_of(err);
        }
        if (follower_look_for_hold(p->d, &p->source, s, err) != 0) {
            p->postponed = true;
            return dctl_code_of(err);
        }
        if (s->held) {
            return hold(p, err);
        }
        if (try_update(p, steps, err) != 0) {
            return dctl_code_of(err);
        }
    }
    if (s->failure[0] != '\0' && displaced_bring_back(p->d, s, p->log, err) != 0) {
        return dctl_code_of(err);
    }
    s->displaced = dctl_list(&p->d->arena);
    s->phase = s->failure[0] == '\0' ? FOLLOWER_APPLIED : FOLLOWER_FAILED;
    s->refusal = "";
    follower_add_event(p->d, &p->source, s, follower_phase_word(s));
    return follower_state_write(p->d, s, err);
}

/* --- one run --- */

/* An accepted update goes on whatever the source says now, so a trial needs no network. */
static int attempt(struct pull *p, struct chassis_error *err)
{
    struct follower_state *s = &p->state;
    struct chassis_error source_err = {0};
    if (!follower_repairs_under_hold(p->d, s)) {
        accept_update(p, &source_err);
    }
    if (s->update.number != 0 && s->phase != FOLLOWER_PENDING &&
        (dctl_flag(p->d, "retry") || follower_needs_repair(p->d, s))) {
        s->begun = true; /* this machine has tried that update before */
        if (begin(p, err) != 0) {
            return dctl_code_of(err);
        }
    }
    bool pending = s->update.number != 0 && s->phase == FOLLOWER_PENDING;
    if (pending && apply(p, err) != 0) {
        if (source_err.code != 0 && strstr(err->text, source_err.text) == NULL) {
            dctl_printf(p->d->err, "dctl: %s\n", chassis_error_text(&source_err));
        }
        return chassis_error_wrap(err, "update %" PRIu64 " is not applied", s->update.number);
    }
    if (p->source.unlisted != NULL) {
        p->postponed = true;
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the record draft/update names '%s', which dctl machine follow "
                                 "has not listed, so updates are held",
                                 p->source.unlisted);
    }
    if (pending && !s->held && source_err.code == CHASSIS_UNAVAILABLE) {
        return 0;
    }
    *err = source_err;
    return err->code;
}

static int run(struct pull *p, struct chassis_error *err)
{
    struct dctl *d = p->d;
    struct follower_state *s = &p->state;
    struct pause pause = pause_read(d);
    if (dctl_flag(d, "scheduled") && pause.runs != 0) {
        pause.runs--;
        pause_write(d, pause);
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "this run and %" PRIu64 " more are left out, after: %s",
                                 pause.runs, s->refusal);
    }
    int rc = attempt(p, err);
    outage_note(d, rc == CHASSIS_UNAVAILABLE);
    follower_note_refusal(d, &p->source, s, p->postponed, err);
    follower_result_write(d, s);
    follower_send_events(d, s, err);
    app_data_monitor(d);
    if (rc != 0) {
        return rc;
    }
    const struct dctl_node *map = follower_describe(d, &p->source, s);
    if (s->phase != FOLLOWER_FAILED) {
        return dctl_print_or(d, map, "update %" PRIu64 " of %s is %s\n", s->update.number,
                             p->source.environment, follower_phase_word(s));
    }
    dctl_print_or(d, map, "%s", "");
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                             "update %" PRIu64 " has failed, and only --retry tries it again: %s",
                             s->update.number, s->failure);
}

int follower_cmd_pull(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct pull p = {.d = d, .log = d->format == DCTL_TABLE ? d->out : d->err};
    if (follower_source_read(d, &p.source, err) != 0) {
        return dctl_code_of(err);
    }
    int lock = follower_lock(d, err);
    if (lock < 0) {
        return lock;
    }
    follower_stage(d, &p.source, true);
    p.source.held &= !dctl_flag(d, "retry");
    p.download = (struct download){
        .d = d, .source = dctl_field_or(d, "from", p.source.url), .tls = p.source.tls};
    int rc = follower_state_read(d, &p.source, &p.state, err);
    if (rc == 0) {
        rc = run(&p, err);
    }
    download_close(&p.download);
    close(lock);
    return rc;
}
