/* dctl machine apply, apps, rollback, resume, receive, secret: the deployed services of this machine. */
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <unistd.h>

#include <chassis/message.h>
#include <chassis/plugin/secret_store.h>

#include "base/base64.h"
#include "base/view.h"
#include "cli/value.h"
#include "firewall.h"
#include "data.h"
#include "internal.h"
#include "restored.h"
#include "servers.h"

enum step { ALL, INSPECT, PREPARE, MIGRATE, START, CANARY, SWITCH, UNDO, REMOVE, VERIFY };
static const char *const steps[] = {"all",    "inspect", "prepare", "migrate", "start", "canary",
                                    "switch", "undo",    "remove",  "verify",  NULL};

void app_result_print(FILE *to, const char *subject, const deploy_result *r)
{
    const char *ending = r->outcome == DEPLOY_OUTCOME(SWITCHED) ? "; switched"
                         : r->outcome == DEPLOY_OUTCOME(FAILED) ? "; stopped"
                         : r->outcome == DEPLOY_OUTCOME(CANARY) ? "; left running"
                                                                : "";
    dctl_printf(to, "%s%s%s\n", subject, r->summary, ending);
    for (size_t i = 0; i < r->n_details; i++) {
        dctl_printf(to, "    %s\n", r->details[i]);
    }
    fflush(to);
}

static int print_report(struct dctl *d, const deploy_report *report, struct chassis_error *err)
{
    const struct dctl_node *node = dctl_message_json(&d->arena, report, dctl_types(), err);
    return node != NULL ? dctl_print(d, node, NULL) : dctl_code_of(err);
}

static int print_result(struct dctl *d, deploy_state *state, struct chassis_error *err)
{
    const deploy_result *r = state->result;
    deploy_report *report = DEPLOY_NEW(d, report);
    report->state = state;
    report->firewall_refusal = app_firewall_read_refusal(d, state->service);
    app_report_data(d, report);
    if (d->format == DCTL_TABLE) {
        app_result_print(
            d->out, DEPLOY_TEXT(d, "%s  deployment %" PRIu64 ": ", state->service, r->number), r);
    } else if (print_report(d, report, err) != 0) {
        return dctl_code_of(err);
    }
    return r->outcome == DEPLOY_OUTCOME(FAILED) ? DCTL_FAILED : DCTL_OK;
}

static void report_servers(struct dctl *d, deploy_report *report)
{
    const deploy_instance *prepared = report->state->prepared;
    if (prepared == NULL || prepared->deployment->no_backup) {
        return;
    }
    struct host_words names = app_find_servers_without_dump(d, prepared);
    for (size_t i = 0; i < names.n; i++) {
        deploy_add_line(d, &report->servers_without_dump, &report->n_servers_without_dump,
                        names.items[i]);
    }
}

/* What a failed preparation has unpacked would only fill the disk. */
static int run_quiet_step(struct dctl *d, enum step step, const deploy_deployment *p,
                          struct chassis_error *err)
{
    deploy_report *report = DEPLOY_NEW(d, report);
    report->firewall_refusal = app_firewall_read_refusal(d, p->service);
    int rc = step == PREPARE ? app_prepare(d, p, true, err) : app_request_migration(d, p, err);
    if (rc != 0) {
        if (chassis_status_to_grpc(rc) == chassis_status_to_grpc(CHASSIS_NO_SPACE)) {
            app_collect_garbage(d);
        }
        return rc;
    }
    if (d->format == DCTL_TABLE) {
        dctl_printf(d->out, "%s  deployment %" PRIu64 ": %s\n", p->service, p->number,
                    step == PREPARE ? "prepared" : "its trial will migrate");
        return DCTL_OK;
    }
    CHASSIS_TRY(app_state_read(d, p->service, &report->state, err));
    if (step == PREPARE) {
        report_servers(d, report);
    }
    return print_report(d, report, err);
}

static int run_step(struct dctl *d, enum step step, const deploy_deployment *p,
                    struct chassis_error *err)
{
    deploy_state *state = NULL;
    int rc;
    if (step == PREPARE || step == MIGRATE) {
        return run_quiet_step(d, step, p, err);
    }
    if (step == ALL) {
        rc = app_apply(d, p, &state, err);
    } else if (step == UNDO || step == REMOVE) {
        rc = (step == UNDO ? app_undo : app_remove)(d, p->service, p->number, &state, err);
    } else {
        rc = app_try(d, p,
                     step == START    ? APP_START
                     : step == CANARY ? APP_CANARY
                                      : APP_SWITCH,
                     &state, err);
    }
    return rc != 0 ? rc : print_result(d, state, err);
}

/* Steps that use no release need only the service and the number. */
static int read_deployment(struct dctl *d, enum step step, struct chassis_view json,
                           deploy_deployment **ret_deployment, struct chassis_error *err)
{
    void *message;
    if ((step == INSPECT || step == UNDO || step == REMOVE) &&
        chassis_from_json(DEPLOY_TYPE(deployment), json, CHASSIS_JSON_REFUSE_UNKNOWN, &d->arena,
                          &message, &(struct chassis_error){0}) == 0) {
        deploy_deployment *p = message;
        if (p->n_images == 0 && deploy_is_name(p->service) && p->number >> 62 == 0) {
            *ret_deployment = p;
            return 0;
        }
    }
    return deploy_parse(d, json, ret_deployment, err);
}

static int verify_before_start(struct dctl *d, const deploy_deployment *p,
                               struct chassis_error *err)
{
    if (app_data_check(d, p->service, err) == 0) {
        return app_repair(d, p, err);
    }
    CHASSIS_TRY(host_write(app_damage_mark(d, p), chassis_view_str(""), 0644, false, err));
    return dctl_code_of(err);
}

static int cmd_apply(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    enum step step = (enum step)dctl_choice(d, "step", ALL, ALL);
    struct chassis_view json;
    deploy_deployment *p;
    deploy_report *report;
    if (dctl_read_text(d, dctl_file_input(d, argc != 0 ? argv[0] : "-"), &json, err) != 0 ||
        read_deployment(d, step, json, &p, err) != 0) {
        return dctl_code_of(err);
    }
    if (step == INSPECT) {
        d->format = d->format == DCTL_TABLE ? DCTL_YAML : d->format;
        return app_inspect(d, p, &report, err) != 0 ? dctl_code_of(err)
                                                    : print_report(d, report, err);
    }
    if (step == VERIFY) { /* the holder of the lock may be waiting for the unit that runs this */
        return verify_before_start(d, p, err);
    }
    signal(SIGPIPE, SIG_IGN); /* a step goes on without its reader */
    if (step != PREPARE && step != MIGRATE && !dctl_flag(d, "foreground")) {
        return app_detach(d, p->service,
                          (const char *[]){"machine", "apply", "--step", steps[step], NULL},
                          deploy_json(d, p), err);
    }
    int lock = app_lock(d, err);
    if (lock < 0) {
        return lock;
    }
    int rc = run_step(d, step, p, err);
    close(lock);
    return rc;
}

static int check_name(struct dctl *d, const char *name, const char *noun)
{
    return deploy_is_name(name)
               ? 0
               : dctl_usage(d, "'%s' is no name of a %s: letters, digits, '.', '_' and '-'", name,
                            noun);
}

static int cmd_rollback(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    uint64_t to = dctl_number(d, "to", 0);
    deploy_state *state;
    if (check_name(d, argv[0], "service") != 0) {
        return DCTL_USAGE;
    }
    if (!dctl_flag(d, "foreground")) {
        const char *option = DEPLOY_TEXT(d, "--to=%" PRIu64, to);
        return app_detach(d, argv[0],
                          (const char *[]){"machine", "rollback", argv[0], option, NULL}, "", err);
    }
    int lock = app_lock(d, err);
    if (lock < 0) {
        return lock;
    }
    int rc = app_rollback(d, argv[0], to, &state, err);
    close(lock);
    return rc != 0 ? rc : print_result(d, state, err);
}

/* The unit itself refuses a start without data, after it has waited for their mount. */
static int resume_one(struct dctl *d, const char *service, deploy_state **ret_state,
                      struct chassis_error *err)
{
    if (dctl_flag(d, "leave-data")) {
        CHASSIS_TRY(app_data_accept(d, service, err));
    }
    if (dctl_flag(d, "wait")) {
        app_forget_crashes(d, service);
    }
    CHASSIS_TRY(app_resume(d, service, ret_state, err));
    return (*ret_state)->good != NULL ? app_data_check(d, service, err) : 0;
}

/* One damaged state must not keep the other services from starting. */
static int resume_all(struct dctl *d, const char *const *services, struct chassis_error *err)
{
    int exit_code = DCTL_OK, lock = app_lock(d, err);
    if (lock < 0) {
        return lock;
    }
    for (; *services != NULL; services++) {
        struct chassis_error why = {0};
        deploy_state *state;
        if (resume_one(d, *services, &state, &why) != 0) {
            exit_code = dctl_fail(d, &why);
        } else if (state->good != NULL && !app_unit_exists(d, state->good)) {
            exit_code = DCTL_FAILED; /* its release is damaged */
        }
    }
    close(lock);
    return exit_code;
}

/* Waits until each service is ready, and names those that are not. */
static int await_all(struct dctl *d, const char *const *services)
{
    int exit_code = DCTL_OK;
    for (; *services != NULL; services++) {
        struct chassis_error why = {0};
        if (app_await_restored(d, *services, &why) != 0) {
            chassis_error_wrap(&why, "%s is not ready", *services);
            exit_code = dctl_fail(d, &why);
        }
    }
    return exit_code;
}

static int cmd_resume(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    const char *step = dctl_string(d, "after-step");
    const char *const *services = argc != 0 ? (const char *const *)argv : app_services(d);
    if (dctl_flag(d, "leave-data") && (argc == 0 || !deploy_is_name(argv[0]))) {
        return dctl_usage(d, "--leave-data needs the name of a service");
    }
    int rc = step != NULL && app_step_has_exited() ? DCTL_OK : resume_all(d, services, err);
    if (step != NULL) {
        app_note_exit(d, step);
    } else if (argc != 0 && access(MACHINE_ENV, F_OK) == 0) {
        app_report_damage(d, machine_own_name(d));
    }
    return rc == DCTL_OK && dctl_flag(d, "wait") ? await_all(d, services) : rc;
}

static int add_rows(struct dctl *d, const deploy_state *state, struct dctl_node *list,
                    struct chassis_error *err)
{
    struct chassis_arena *a = &d->arena;
    for (deploy_instance **i = app_state_instances(d, state); *i != NULL; i++) {
        const deploy_deployment *p = (*i)->deployment;
        const char *unit = app_unit_name(d, p, APP_UNIT_SERVE);
        bool runs = *i == state->good || *i == state->trial;
        struct app_status status = {0};
        if (*i == state->prepared && deploy_number_of(state->trial) == p->number) {
            continue;
        }
        if (runs && app_unit_status(d, unit, &status, err) != 0) {
            return dctl_code_of(err);
        }
        struct dctl_node *row = dctl_add(list, NULL, dctl_map(a));
        dctl_add_text(a, row, "service", p->service);
        dctl_add_u64(a, row, "deployment", p->number);
        dctl_add_text(a, row, "release", deploy_release_name(d, p));
        dctl_add_text(a, row, "role",
                      *i == state->good       ? "good"
                      : *i == state->trial    ? "trial"
                      : *i == state->prepared ? "prepared"
                                              : "kept");
        if (runs) {
            dctl_add_text(a, row, "state",
                          status.running    ? "running"
                          : status.starting ? "starting"
                                            : "stopped");
            dctl_add_u64(a, row, "port", (*i)->port);
            dctl_add_text(a, row, "unit", unit);
            app_warn_of_untrusted_members(d, p);
        }
    }
    return 0;
}

static int cmd_apps(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct dctl_node *list = dctl_list(&d->arena);
    int exit_code = DCTL_OK;
    for (const char *const *service = app_services(d); *service != NULL; service++) {
        struct chassis_error why = {0};
        deploy_state *state;
        if (app_state_read(d, *service, &state, &why) != 0 || add_rows(d, state, list, &why) != 0) {
            exit_code = dctl_fail(d, &why);
        }
    }
    dctl_print_table(d, list, "SERVICE,DEPLOYMENT,RELEASE,ROLE,STATE,PORT,UNIT");
    return exit_code;
}

static int cmd_receive(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct release_blob blob;
    int lock = app_lock(d, err);
    if (lock < 0) {
        return lock;
    }
    int rc = app_receive(d, stdin, &blob, err);
    if (rc != 0) {
        app_collect_garbage(d); /* the earlier blobs of this release */
    }
    close(lock);
    if (rc != 0) {
        return rc;
    }
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "digest", blob.digest);
    dctl_add_u64(&d->arena, map, "size", blob.size);
    return dctl_print_or(d, map, "%s\n", blob.digest);
}

int app_secret_read(struct chassis_buf *value, struct chassis_error *err)
{
    if (isatty(STDIN_FILENO)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the secret is read from standard input: give a file or a pipe");
    }
    chassis_buf_reserve(value, DEPLOY_SECRET_MAX + 1);
    value->len = fread(value->data, 1, DEPLOY_SECRET_MAX + 1, stdin);
    if (ferror(stdin) || value->len == 0 || value->len > DEPLOY_SECRET_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "the secret on standard input %s",
                                 ferror(stdin)     ? "cannot be read"
                                 : value->len == 0 ? "is empty"
                                                   : "is larger than 64 KiB");
    }
    return 0;
}

static int store_secret(struct dctl *d, const char *service, const char *name,
                        struct chassis_view value, struct chassis_error *err)
{
    bool pending = false;
    if (!dctl_flag(d, "pending")) {
        return app_secret_write(d, service, name, value, err);
    }
    if (app_secret_stage(d, service, name, value, &pending, err) != 0) {
        return dctl_code_of(err);
    }
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_bool(&d->arena, map, "pending", pending);
    return dctl_print_or(d, map, "%s\n", pending ? "pending" : "stored");
}

static int cmd_store_secret(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct chassis_buf value = {0};
    if (check_name(d, argv[0], "service") != 0 || check_name(d, argv[1], "secret") != 0) {
        return DCTL_USAGE;
    }
    int lock = app_secret_read(&value, err) == 0 ? app_lock(d, err) : dctl_code_of(err);
    int rc = lock < 0 ? lock : store_secret(d, argv[0], argv[1], chassis_buf_view(&value), err);
    chassis_secret_wipe(&value);
    if (lock >= 0) {
        close(lock);
    }
    return rc;
}

static int cmd_exec(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct chassis_buf bytes = {0};
    bool decoded = base64_decode(chassis_view_str(argv[0]), BASE64_LENIENT, &bytes);
    void *message;
    deploy_state *state;
    CHASSIS_TRY(chassis_from_json(DEPLOY_TYPE(command), chassis_arena_take(&d->arena, &bytes),
                                  CHASSIS_JSON_REFUSE_UNKNOWN, &d->arena, &message, err));
    const deploy_command *command = message;
    if (!decoded || !deploy_is_name(command->service) || command->n_words == 0) {
        return dctl_usage(d, "this is no request of dctl deploy exec");
    }
    CHASSIS_TRY(app_state_read(d, command->service, &state, err));
    if (state->good == NULL || deploy_number_of(state->good) != command->number) {
        return chassis_error_set(err, CHASSIS_ABORTED,
                                 "the deployment of %s has changed: try again", command->service);
    }
    CHASSIS_TRY(app_data_check(d, command->service, err)); /* it could make an empty database */
    return app_unit_exec(d, state->good, command, err);
}

/* clang-format off */
#define FOREGROUND {"foreground", 0, DCTL_FLAG, NULL, "Run in this process, not in a unit of its own.", NULL, false}
static const struct dctl_option apply_options[] = {
    {"step", 0, DCTL_CHOICE, "STEP",
     "Only inspect, prepare, migrate, start, canary, switch, undo, remove or verify.", steps, false},
    FOREGROUND,
    {0},
};
static const struct dctl_option rollback_options[] = {
    {"to", 0, DCTL_NUMBER, "NUMBER", "The deployment to return to (the previous one).", NULL, false},
    FOREGROUND,
    {0},
};
static const struct dctl_option secret_options[] = {
    {"pending", 0, DCTL_FLAG, NULL, "Keep the old value until a deployment has passed with this one.", NULL, false},
    {0},
};
static const struct dctl_option launch_options[] = {
    {"check", 0, DCTL_FLAG, NULL, "Only look for the program and its interpreter.", NULL, false},
    {"migrate", 0, DCTL_FLAG, NULL, "Run its command `migrate` instead.", NULL, false},
    {0},
};
static const struct dctl_option resume_options[] = {
    {"leave-data", 0, DCTL_FLAG, NULL, "Let the service start without the data that it had.", NULL, false},
    {"wait", 0, DCTL_FLAG, NULL, "Wait until the services are ready, and fail if one is not.", NULL, false},
    {"after-step", 0, DCTL_FILE, "DIRECTORY", "For the unit of a step: report its end there.", NULL, false},
    {0},
};

const struct dctl_command dctl_apps_commands[] = {
    {"machine apps", "", "List the deployments that this machine has.", "As root.", 0, 0, NULL, cmd_apps},
    {"machine firewall", "", "Refresh and list the closed ports of this machine's deployed programs.",
     "As root. The timer draft-firewall runs it every 10 s.", 0, 0, NULL, app_firewall_refresh},
    {"machine rollback", "SERVICE", "Return to an earlier deployment on this machine alone.",
     "As root. It needs no Blueprint, and does not undo data. Ends a canary if there is one.",
     1, 1, rollback_options, cmd_rollback},
    {"machine store-secret", "SERVICE NAME", "Store a secret of a deployed service, from standard input.",
     "As root. The service gets it at its next start.", 2, 2, secret_options, cmd_store_secret},
    {0},
};

const struct dctl_command dctl_apps_internal_commands[] = {
    {"machine apply", "[FILE]", "Try a deployment on this machine, and commit or undo it.",
     "As root. dctl deploy runs it. The deployment is JSON, from FILE or standard input.",
     0, 1, apply_options, cmd_apply},
    {"machine exec", "REQUEST", "Run one command in a release.",
     "As root. dctl deploy exec runs it.", 1, 1, NULL, cmd_exec},
    {"machine launch", "FILE [COMMAND…]", "Become the program of a deployment.",
     "The deployment's unit runs it.", 1, INT_MAX, launch_options, app_launch},
    {"machine receive", "", "Store a blob of a release, from standard input.",
     "As root. dctl deploy runs it.", 0, 0, NULL, cmd_receive},
    {"machine resume", "[SERVICE]", "Start the good deployments, and end interrupted trials.",
     "As root. The unit draft-apps runs it at boot.", 0, 1, resume_options, cmd_resume},
    {0},
};
/* clang-format on */
