/* dctl deploy, deploy secret, deploy list, deploy restart, deploy exec, rollback. */
#include <limits.h>

#include <chassis/plugin/secret_store.h>

#include "apps/apps.h"
#include "cli/lineage.h"
#include "fuse/route_await.h"
#include "rollout.h"

/* The context alone says where the platform is. Neither DRAFT_ENDPOINT nor the project's own endpoint
 * may send a deployment elsewhere. */
static int connect_to_platform(struct deploy_run *run, struct chassis_error *err)
{
    struct dctl *d = run->d;
    const char *name = dctl_field_or(d, "context", run->environment.context);
    const char *endpoint = dctl_string(d, "endpoint");
    struct dctl_context *context = chassis_arena_zalloc(&d->arena, sizeof *context);
    if (name != NULL && d->context == NULL && dctl_context_named(d, name, context, err) != 0) {
        return dctl_code_of(err);
    }
    if (name == NULL && endpoint == NULL && run->environment.n_hosts != 0 &&
        deploy_gateway_open(run, true, err) != 0) {
        return dctl_code_of(err);
    }
    d->context = d->context != NULL ? d->context : context;
    endpoint = endpoint != NULL ? endpoint : d->context->endpoint;
    if (endpoint == NULL) {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "the environment %s needs a context with an endpoint (see dctl context list), or hosts",
            run->environment.name);
    }
    int rc;
    if (dctl_flag(d, "endpoint")) {
        rc = dctl_client_beside_context(d, d->context, d->context->endpoint, endpoint, err);
    } else if (name != NULL) {
        rc = dctl_client_of_context(d, d->context, endpoint, err);
    } else {
        rc = dctl_client_at(d, endpoint, err);
    }
    if (rc != 0) {
        return dctl_code_of(err);
    }
    run->blueprints = d->target;
    return 0;
}

static struct deploy_machine *find_machine(const struct deploy_run *run, const char *name)
{
    for (size_t i = 0; i < run->n_machines; i++) {
        if (strcmp(run->machines[i].name, name) == 0) {
            return &run->machines[i];
        }
    }
    return NULL;
}

int deploy_find_machines(struct deploy_run *run, struct chassis_error *err)
{
    const struct deploy_environment *e = &run->environment;
    struct dctl *d = run->d;
    const char *name;
    if (connect_to_platform(run, err) != 0 ||
        deploy_machines(d, e->user, &run->machines, &run->n_machines, err) != 0) {
        return run->gateway == NULL
                   ? dctl_code_of(err)
                   : chassis_error_wrap(err, "through %s, whose sshd must allow TCP forwarding",
                                        run->gateway);
    }
    for (const struct deploy_host *h = e->hosts; h != NULL && h != e->hosts + e->n_hosts; h++) {
        struct deploy_machine *m = find_machine(run, h->machine);
        if (m != NULL) {
            m->destination = deploy_destination_of(d, e, h);
        }
    }
    for (unsigned i = 0; (name = dctl_repeated(d, "skip", i)) != NULL; i++) {
        if (find_machine(run, name) == NULL) {
            return chassis_error_set(err, CHASSIS_NOT_FOUND,
                                     "--skip: there is no machine '%s': see dctl machine list",
                                     name);
        }
    }
    return 0;
}

/* Reads the environment, and keeps only the services that `names` has, if it has any. */
static int begin(struct dctl *d, const char *environment, int n_names, char **names,
                 struct deploy_run *run, struct chassis_error *err)
{
    struct deploy_environment *e = &run->environment;
    *run = (struct deploy_run){
        .d = d, .out = d->format == DCTL_TABLE ? d->out : d->err, .records = dctl_list(&d->arena)};
    if (deploy_environment_load(d, dctl_string(d, "file"), environment, e, err) != 0) {
        return dctl_code_of(err);
    }
    if (e->n_services == 0) {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "the environment %s has no service: add one to its `services` in %s", e->name, e->file);
    }
    bool *named = chassis_arena_zalloc(&d->arena, e->n_services * sizeof *named);
    for (int i = 0; i < n_names; i++) {
        const struct deploy_service *service = deploy_service_find(d, e, names[i], err);
        if (service == NULL) {
            return dctl_code_of(err);
        }
        named[service - e->services] = true;
    }
    size_t n = 0;
    for (size_t i = 0; i < e->n_services; i++) {
        if (named[i] || n_names == 0) {
            e->services[n++] = e->services[i];
        }
    }
    e->n_services = n;
    return 0;
}

static int take_lock(struct deploy_run *run, struct chassis_error *err)
{
    struct dctl *d = run->d;
    const char *command = DEPLOY_TEXT(d, "%s %s", d->command->name, run->environment.name);
    deploy_catch_interrupt();
    return deploy_lock_take(d, command, dctl_duration_ms(d, "wait", 0), &run->lock, err);
}

/* Refuses services that another environment has deployed here. A platform has one service of each
 * name, so a staging with production's context would replace it, or stop it on the other machines. */
static int check_environment(struct deploy_run *run, struct chassis_error *err)
{
    struct dctl *d = run->d;
    const struct deploy_environment *e = &run->environment;
    for (size_t i = 0; i < e->n_services && !dctl_flag(d, "take-over"); i++) {
        const char *service = e->services[i].settings->service;
        struct deploy_history history;
        if (deploy_history_read(d, service, &history, err) != 0) {
            return dctl_code_of(err);
        }
        const char *owner = deploy_history_environment(&history);
        if (owner != NULL && strcmp(owner, e->name) != 0) {
            return chassis_error_set(
                err, CHASSIS_FAILED_PRECONDITION,
                "this platform runs %s for the environment '%.64s': give %s "
                "a platform of its own, or --take-over if that is its new name",
                service, owner, e->name);
        }
    }
    return 0;
}

static int end(struct deploy_run *run, int rc)
{
    deploy_lock_release(run->lock);
    if (run->d->format != DCTL_TABLE && (rc >= 0 || run->records->first != NULL)) {
        dctl_print(run->d, run->records, NULL);
    }
    return rc == DCTL_OK && run->lacks_guard ? DCTL_FAILED : rc;
}

/* --- dctl deploy --- */

static void say_changes(const struct deploy_rollout *r, const struct release_changes *changes)
{
    const char *names = "";
    deploy_say(r->run, "contract    %s", changes->summary);
    release_changes_print(r->run->out, changes);
    for (const char **name = changes->new_migrations; *name != NULL; name++) {
        names = DEPLOY_TEXT(r->run->d, "%s%s%s", names, names[0] != '\0' ? ", " : "", *name);
    }
    if (names[0] != '\0') {
        deploy_say(r->run, "migrations  %s; no rollback undoes %s", names,
                   changes->new_migrations[1] != NULL ? "them" : "it");
    }
}

static int compare(struct deploy_rollout *r, const char *running,
                   const struct release_contract *next, struct chassis_buf *used,
                   struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    struct release_contract contract;
    struct release_changes changes;
    if (release_contract_decode(d, chassis_view_str(running), &contract, err) != 0 ||
        release_compare(d, &contract, next, r->allowed, &changes, err) != 0) {
        return dctl_code_of(err);
    }
    say_changes(r, &changes);
    for (size_t i = 0; i < changes.n; i++) {
        if (changes.items[i].kind == RELEASE_ALLOWED) {
            chassis_buf_append(used, &changes.items[i].subject, sizeof(const char *));
        }
    }
    return changes.n_breaking == 0
               ? 0
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   "the contract of %s would break running callers; %s was changed",
                                   r->deployment->service, deploy_nothing(r));
}

/* Against every contract that runs. Afterwards r->allowed has only the permissions that were used. */
static int check_contract(struct deploy_rollout *r, const struct release_layout *layout,
                          struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    const struct release *release = release_find(layout, r->deployment->service, err);
    const char **seen = chassis_arena_alloc(&d->arena, (2 * r->targets.n + 1) * sizeof *seen);
    struct release_contents next;
    struct chassis_buf used = {0};
    size_t n = 0;
    int rc = release != NULL ? release_contents_read(d, release, release->images, &next, err)
                             : dctl_code_of(err);
    for (size_t i = 0; rc == 0 && i < 2 * r->targets.n; i++) {
        const deploy_report *report = r->targets.items[i / 2].report;
        if (report == NULL || i % 2 >= report->n_contracts) {
            continue;
        }
        size_t k = 0;
        seen[n] = report->contracts[i % 2];
        while (strcmp(seen[k], seen[n]) != 0) {
            k++;
        }
        bool is_next = strcmp(seen[n], release_contract_encode(d, &next.contract)) == 0;
        if (k == n && (n == 0 || !is_next)) {
            rc = compare(r, seen[n++], &next.contract, &used, err);
        }
    }
    const char **allowed = chassis_arena_zalloc(&d->arena, used.len + sizeof *allowed);
    r->allowed = used.len != 0 ? memcpy(allowed, used.data, used.len) : allowed;
    chassis_buf_fini(&used);
    if (rc == 0 && dctl_flag(d, "dry-run")) { /* a real run asks the program itself, later */
        return deploy_check_data(r, deploy_predict_data(r, &next), err);
    }
    return rc;
}

/* The history does not know what a machine has got from the environment that it follows. */
static int check_machines(const struct deploy_rollout *r, struct chassis_error *err)
{
    for (size_t i = 0; i < r->targets.n && !dctl_flag(r->run->d, "take-over"); i++) {
        const struct deploy_target *t = &r->targets.items[i];
        const deploy_instance *good = t->report != NULL ? t->report->state->good : NULL;
        if (good != NULL && strcmp(good->deployment->environment, r->run->environment.name) != 0) {
            return chassis_error_set(
                err, CHASSIS_FAILED_PRECONDITION,
                "%s runs %s for the environment '%s': give --skip %s, or --take-over",
                t->machine.name, good->deployment->service, good->deployment->environment,
                t->machine.name);
        }
    }
    return 0;
}

/* Only a later deployment can see whether a program writes files. */
static void warn_of_unknown_data(const struct deploy_rollout *r)
{
    const deploy_deployment *p = r->deployment;
    if (p->program == NULL || p->local_data || r->plan.n_wanted <= 1 || deploy_n_running(r) > 1) {
        return;
    }
    deploy_say(r->run,
               "warning     if %s keeps files in its data directory, each of its %zu machines will "
               "have other ones: then name one machine",
               p->service, r->plan.n_wanted);
}

/* Whether `machines` has changed between `all` and a list. That needs a record even if no machine
 * changes, because dctl status compares new members with it. */
static bool changes_placement(const struct deploy_rollout *r)
{
    for (size_t i = 0; i < r->history.n; i++) {
        if (!deploy_has_ended_badly(r->history.records[i])) {
            return r->history.records[i]->all_machines != (r->service->machines == NULL);
        }
    }
    return false;
}

static int plan_service(struct deploy_rollout *r, const struct release_layout *layout,
                        struct chassis_error *err)
{
    if (deploy_targets_find(r, err) != 0 || deploy_inspect_all(r, err) != 0 ||
        check_machines(r, err) != 0 ||
        deploy_plan(r->run->d, r->deployment, &r->targets, &r->history, &r->plan, err) != 0) {
        return dctl_code_of(err);
    }
    r->plan.settled = r->plan.settled && !changes_placement(r);
    deploy_say_heading(r);
    deploy_say_commits(r);
    CHASSIS_TRY(deploy_validate_route(r, err));
    warn_of_unknown_data(r);
    deploy_warn_of_two_writers(r);
    if (deploy_check_data_stay(r, err) != 0) {
        return dctl_code_of(err);
    }
    return r->plan.n_actions != 0 && r->plan.n_wanted != 0 ? check_contract(r, layout, err) : 0;
}

static void say_plan(const struct deploy_rollout *r)
{
    static const char *const words[] = {"is unchanged", "would switch", "would stop the service"};
    for (size_t i = 0; r->plan.n_actions != 0 && i < r->targets.n; i++) {
        const struct deploy_target *t = &r->targets.items[i];
        deploy_say(r->run, "%s  %s", t->machine.name,
                   t->report != NULL ? words[t->action] : "skipped");
    }
}

/* All services are read first, so that a mistake in the last one changes nothing. */
static int make_rollouts(struct deploy_run *run, struct release_layout *layout,
                         struct deploy_rollout *all, struct chassis_error *err)
{
    struct dctl *d = run->d;
    const struct deploy_environment *e = &run->environment;
    const char *folder = dctl_field_or(d, "release", DEPLOY_TEXT(d, "%s/dist", e->root));
    const char **allowed = chassis_arena_zalloc(&d->arena, (DCTL_GIVEN_MAX + 1) * sizeof *allowed);
    for (unsigned i = 0; i < DCTL_GIVEN_MAX; i++) {
        allowed[i] = dctl_repeated(d, "allow-breaking", i);
    }
    if ((!dctl_flag(d, "release") && deploy_build(d, e, folder, err) != 0) ||
        release_layout_open(d, folder, layout, err) != 0) {
        return dctl_code_of(err);
    }
    for (size_t i = 0; i < e->n_services; i++) {
        all[i] = (struct deploy_rollout){.run = run,
                                         .service = &e->services[i],
                                         .blobs = folder,
                                         .canary = dctl_flag(d, "canary"),
                                         .guards_data = !dctl_flag(d, "leave-data"),
                                         .allowed = allowed};
        if (deploy_make(d, all[i].service, layout, &all[i].deployment, err) != 0) {
            return dctl_code_of(err);
        }
    }
    return 0;
}

static int cmd_deploy(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct deploy_run run;
    struct release_layout layout;
    bool dry = dctl_flag(d, "dry-run");
    if (begin(d, argv[0], argc - 1, argv + 1, &run, err) != 0 ||
        deploy_find_machines(&run, err) != 0) {
        return dctl_code_of(err);
    }
    size_t n = run.environment.n_services;
    struct deploy_rollout *all = chassis_arena_alloc(&d->arena, n * sizeof *all);
    if (make_rollouts(&run, &layout, all, err) != 0 || (!dry && take_lock(&run, err) != 0)) {
        return dctl_code_of(err);
    }
    int rc = check_environment(&run, err);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = plan_service(&all[i], &layout, err);
        if (rc == 0 && dry) {
            say_plan(&all[i]);
        } else if (rc == 0) {
            rc = deploy_roll_out(&all[i], err);
        }
    }
    return end(&run, rc);
}

/* --- dctl rollback --- */

static int cmd_rollback(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct deploy_run run;
    if (begin(d, argv[0], argc - 1, argv + 1, &run, err) != 0) {
        return dctl_code_of(err);
    }
    if (run.environment.n_services != 1) {
        return dctl_usage(d, "%s has several services: name the one to roll back", argv[0]);
    }
    if (dctl_flag(d, "to") && dctl_number(d, "to", 0) == 0) {
        return dctl_usage(d, "--to takes the number of a deployment: see dctl deploy list");
    }
    if (deploy_find_machines(&run, err) != 0 || take_lock(&run, err) != 0) {
        return dctl_code_of(err);
    }
    struct deploy_rollout r = {.run = &run,
                               .service = run.environment.services,
                               .guards_data = !dctl_flag(d, "leave-data")};
    if (check_environment(&run, err) != 0 || deploy_targets_find(&r, err) != 0 ||
        deploy_inspect_all(&r, err) != 0 || check_machines(&r, err) != 0) {
        return end(&run, dctl_code_of(err));
    }
    return end(&run, deploy_roll_back(&r, dctl_number(d, "to", 0), err));
}

/* --- dctl deploy restart --- */

static int restart(struct deploy_rollout *r, struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    if (deploy_targets_find(r, err) != 0 || deploy_inspect_all(r, err) != 0 ||
        check_machines(r, err) != 0) {
        return dctl_code_of(err);
    }
    if (deploy_plan_restart(d, &r->targets, &r->deployment, err) != 0) {
        return chassis_error_wrap(err, "%s", r->service->settings->service);
    }
    /* Now the machines can say whether they have its blobs. */
    if (deploy_inspect_all(r, err) != 0 ||
        deploy_plan(d, r->deployment, &r->targets, &r->history, &r->plan, err) != 0) {
        return dctl_code_of(err);
    }
    deploy_say_heading(r);
    return deploy_roll_out(r, err);
}

static int cmd_restart(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct deploy_run run;
    if (begin(d, argv[0], 1, argv + 1, &run, err) != 0 || deploy_find_machines(&run, err) != 0 ||
        take_lock(&run, err) != 0) {
        return dctl_code_of(err);
    }
    struct deploy_rollout r = {.run = &run, .service = run.environment.services};
    return end(&run, check_environment(&run, err) != 0 ? dctl_code_of(err) : restart(&r, err));
}

/* --- dctl deploy exec, list, secret --- */

static int cmd_exec(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct deploy_run run;
    CHASSIS_TRY(begin(d, argv[0], 1, argv + 1, &run, err));
    CHASSIS_TRY(deploy_find_machines(&run, err));
    CHASSIS_TRY(check_environment(&run, err));
    struct deploy_rollout r = {.run = &run, .service = run.environment.services};
    CHASSIS_TRY(deploy_targets_find(&r, err));
    return deploy_exec(&r, argv + 2, err);
}

static int cmd_list(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct deploy_run run;
    if (begin(d, argv[0], argc - 1, argv + 1, &run, err) != 0 ||
        deploy_find_machines(&run, err) != 0) {
        return dctl_code_of(err);
    }
    for (size_t i = 0; i < run.environment.n_services; i++) {
        struct deploy_rollout r = {.run = &run, .service = &run.environment.services[i]};
        if (deploy_targets_read(&r, err) != 0) {
            return dctl_code_of(err);
        }
        if (dctl_flag(d, "commands")) {
            CHASSIS_TRY(deploy_list_commands(&r, err));
        } else {
            deploy_list(&r);
        }
    }
    if (dctl_flag(d, "commands")) {
        return dctl_print_table(d, run.records,
                                "SERVICE,NUMBER,MACHINE,STARTED,BY=actor,EXIT=exit_code,COMMAND");
    }
    return dctl_print_table(d, run.records,
                            "SERVICE,NUMBER,STATUS,RELEASE,COMMIT,CONFIG=config_hash,STARTED,"
                            "BY=actor,KEPT,MACHINES");
}

static int cmd_secret(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct deploy_run run;
    struct chassis_buf value = {0};
    if (begin(d, argv[0], 1, argv + 1, &run, err) != 0) {
        return dctl_code_of(err);
    }
    const deploy_deployment *p = run.environment.services->settings;
    size_t i = 0;
    while (i < p->n_secrets && strcmp(p->secrets[i], argv[2]) != 0) {
        i++;
    }
    if (i == p->n_secrets) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "%s has no secret '%.80s': add it to its `secrets` in draft.yaml",
                                 p->service, argv[2]);
    }
    if (dctl_flag(d, "show")) {
        CHASSIS_TRY(deploy_find_machines(&run, err));
        CHASSIS_TRY(check_environment(&run, err));
        return end(&run, deploy_show_secret(&run, argv[2], err));
    }
    int rc = app_secret_read(&value, err) != 0 || deploy_find_machines(&run, err) != 0 ||
                     check_environment(&run, err) != 0
                 ? dctl_code_of(err)
                 : deploy_send_secret(&run, p->secrets[i], chassis_buf_view(&value), err);
    chassis_secret_wipe(&value);
    return end(&run, rc);
}

/* clang-format off */
#define LEAVE_DATA {"leave-data", 0, DCTL_FLAG, NULL, "Also if the service would run without the data that it had.", NULL, false}
#define FILE_OPTION {"file", 'f', DCTL_FILE, "FILE", "The project's draft.yaml (the nearest one upward).", NULL, false}
#define SKIP {"skip", 0, DCTL_STRING, "MACHINE", "Leave out this machine, as when it is down.", NULL, true}
#define TAKE_OVER {"take-over", 0, DCTL_FLAG, NULL, "Also if another environment has deployed the service here.", NULL, false}
#define ALLOW_WORSE {"allow-worse", 0, DCTL_FLAG, NULL, "Only warn if calls or events fare worse than before.", NULL, false}
#define WAIT {"wait", 0, DCTL_DURATION, "TIME", "Wait this long for another deployer (not at all).", NULL, false}
static const struct dctl_option deploy_options[] = {
    {"release", 0, DCTL_FILE, "DIRECTORY", "Take this finished release, and build nothing.", NULL, false},
    {"canary", 0, DCTL_FLAG, NULL, "Try it on one machine, and leave old and new running.", NULL, false},
    {"allow-breaking", 0, DCTL_STRING, "NAME", "Permit this breaking change of the contract.", NULL, true},
    ALLOW_WORSE,
    {"dry-run", 0, DCTL_FLAG, NULL, "Check the contract and show the plan; change nothing.", NULL, false},
    SKIP,
    WAIT,
    TAKE_OVER,
    LEAVE_DATA,
    DCTL_WITHOUT_FUSE,
    FILE_OPTION,
    {0},
};
static const struct dctl_option rollback_options[] = {
    {"to", 0, DCTL_NUMBER, "NUMBER", "The deployment to return to (the previous one).", NULL, false},
    SKIP,
    WAIT,
    TAKE_OVER,
    LEAVE_DATA,
    DCTL_WITHOUT_FUSE,
    FILE_OPTION,
    {0},
};
static const struct dctl_option restart_options[] = {ALLOW_WORSE, SKIP, WAIT, TAKE_OVER, DCTL_WITHOUT_FUSE, FILE_OPTION, {0}};
static const struct dctl_option secret_options[] = {
    {"show", 0, DCTL_FLAG, NULL, "Print the value in use instead.", NULL, false},
    SKIP, TAKE_OVER, FILE_OPTION, {0},
};
static const struct dctl_option list_options[] = {
    {"commands", 0, DCTL_FLAG, NULL, "List the last runs of dctl deploy exec instead.", NULL, false},
    SKIP,
    FILE_OPTION,
    {0},
};
static const struct dctl_option exec_options[] = {
    {"machine", 0, DCTL_STRING, "MACHINE", "Where it runs (the service's first machine).", NULL, false},
    SKIP,
    TAKE_OVER,
    FILE_OPTION,
    {0},
};

const struct dctl_command dctl_deploy_commands[] = {
    {"deploy", "ENVIRONMENT [SERVICE…]", "Roll out the project's services, machine by machine.",
     "Builds a release, and starts it beside the old one on each machine in turn, by ssh. A release\n"
     "that fails is stopped and undone. After an interruption, run the same command again.",
     1, 257, deploy_options, cmd_deploy},
    {"deploy secret", "ENVIRONMENT SERVICE NAME", "Put a secret from standard input on the service's machines.",
     "The service keeps its old value until a dctl deploy has succeeded with the new one.", 3, 3, secret_options, cmd_secret},
    {"deploy list", "ENVIRONMENT [SERVICE…]", "List the last deployments.",
     "KEPT says whether the machines still have one, for dctl rollback --to. Also warns of releases\n"
     "whose libraries are older than the machines' packages.", 1, 257, list_options, cmd_list},
    {"deploy restart", "ENVIRONMENT SERVICE", "Restart a deployed service, machine by machine.",
     "It keeps the release and the configuration that run, and passes the gate like a deployment.",
     2, 2, restart_options, cmd_restart},
    {"deploy exec", "ENVIRONMENT SERVICE -- COMMAND…", "Run one command in a deployed release.",
     "It has the service's files, user, configuration and secrets, and dctl's input and output.\n"
     "dctl ends with its exit code. The command and its arguments are recorded.",
     3, INT_MAX, exec_options, cmd_exec},
    {"rollback", "ENVIRONMENT [SERVICE]", "Return to the previous deployment, or end a canary.",
     "It needs no build, and does not undo data. SERVICE may be left out if there is only one.",
     1, 2, rollback_options, cmd_rollback},
    {0},
};
/* clang-format on */
