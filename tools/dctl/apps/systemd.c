/* Writing, starting and stopping the units of deployed services. */
#include <fnmatch.h>
#include <poll.h>
#include <pwd.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/array.h"
#include "data.h"
#include "deployment/progress.h"
#include "firewall.h"
#include "host/stop.h"
#include "internal.h"
#include "os/os.h"
#include "restored.h"

#define UNITS "/run/systemd/system"
#define SMALL "/lib/systemd/system/draft-blueprint.service.d/small.conf"

#define KILLED "exit code 137" /* of dctl services register, if it has killed its program */

enum { RUN_MS = 3 * 3600 * 1000, ADVICE_AFTER_S = 3 };

static const char *const *variables_of_machine(struct dctl *d)
{
    const char *text = host_read(d, MACHINE_ENV, NULL);
    char *rest = DEPLOY_TEXT(d, "%s", text != NULL ? text : "");
    const char **names = chassis_arena_zalloc(&d->arena, (strlen(rest) / 2 + 1) * sizeof *names);
    for (size_t n = 0; rest != NULL;) {
        char *line = strsep(&rest, "\n");
        line += strspn(line, " \t");
        size_t len = strspn(line, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_");
        if (len != 0 && line[len + strspn(line + len, " \t")] == '=') {
            line[len] = '\0';
            names[n++] = line;
        }
    }
    return names;
}

struct app_machine app_machine_read(struct dctl *d)
{
    const char *blueprint = host_read(d, machine_yaml(d, MACHINE_BLUEPRINT), NULL);
    const struct deploy_key *keys;
    struct app_machine m = {.variables = variables_of_machine(d),
                            .blueprint = blueprint != NULL,
                            .catalyst = access(machine_yaml(d, MACHINE_CATALYST), F_OK) == 0,
                            .small = access(SMALL, F_OK) == 0};
    if (blueprint != NULL &&
        deploy_keys_read(d, blueprint, "blueprint", &keys, &(struct chassis_error){0}) == 0) {
        m.operators = deploy_key_value(keys, "DRAFT_SERVICE_NETWORK_OPERATORS");
    }
    const char *host = machine_env_get(d, "DRAFT_SERVICE_NETWORK_INTERNAL_HOST");
    const char *bound = machine_env_get(d, "DRAFT_SERVICE_NETWORK_BIND_ADDRESS");
    m.host = host != NULL ? host : "127.0.0.1";
    m.local_host = bound != NULL && !machine_listed("0.0.0.0,::", bound) ? bound : "127.0.0.1";
    return m;
}

static const char *ending_of(struct dctl *d, const char *shown)
{
    int code = (int)strtol(host_unit_property(d, shown, "ExecMainCode"), NULL, 10);
    int status = (int)strtol(host_unit_property(d, shown, "ExecMainStatus"), NULL, 10);
    const char *result = host_unit_property(d, shown, "Result");
    if (strcmp(result, "watchdog") == 0 || strcmp(result, "oom-kill") == 0 ||
        strcmp(result, "timeout") == 0) {
        return result;
    }
    if (code == CLD_KILLED || code == CLD_DUMPED) {
        const char *name = sigabbrev_np(status);
        return DEPLOY_TEXT(d, "signal %s", name != NULL ? name : "?");
    }
    return code == CLD_EXITED ? DEPLOY_TEXT(d, "exit code %d", status) : "";
}

int app_unit_status(struct dctl *d, const char *unit, struct app_status *ret_status,
                    struct chassis_error *err)
{
    const char *shown = host_unit_show(
        d, unit, "SubState,Job,MainPID,NRestarts,Result,ExecMainCode,ExecMainStatus", err);
    if (shown == NULL) {
        return dctl_code_of(err);
    }
    const char *state = host_unit_property(d, shown, "SubState");
    bool queued = strcmp(state, "dead") == 0 && host_unit_property(d, shown, "Job")[0] != '\0';
    *ret_status = (struct app_status){
        .starting = queued || strncmp(state, "start", strlen("start")) == 0,
        .running = strcmp(state, "running") == 0,
        .pid = strtoull(host_unit_property(d, shown, "MainPID"), NULL, 10),
        .restarts = strtoull(host_unit_property(d, shown, "NRestarts"), NULL, 10),
        .ending = ending_of(d, shown)};
    return 0;
}

bool app_unit_is_up(struct dctl *d, const deploy_instance *instance)
{
    struct app_status status;
    const char *unit = app_unit_name(d, instance->deployment, APP_UNIT_SERVE);
    return app_unit_status(d, unit, &status, &(struct chassis_error){0}) == 0 &&
           (status.running || status.starting);
}

static const char *unit_path(struct dctl *d, const deploy_instance *i, enum app_unit_kind kind)
{
    return DEPLOY_TEXT(d, UNITS "/%s", app_unit_name(d, i->deployment, kind));
}

bool app_unit_exists(struct dctl *d, const deploy_instance *instance)
{
    return access(unit_path(d, instance, APP_UNIT_SERVE), F_OK) == 0 &&
           access(app_damage_mark(d, instance->deployment), F_OK) != 0;
}

/* systemd finds a new file by itself. Only a changed one needs a reload, which is slow. */
static int install(struct dctl *d, const char *path, const char *text, struct chassis_error *err)
{
    const char *old = host_read(d, path, NULL);
    if (old != NULL && strcmp(old, text) == 0) {
        return 0;
    }
    int rc = host_write(path, chassis_view_str(text), 0644, false, err);
    return rc != 0 || old == NULL ? rc : host_systemctl(d, "daemon-reload", NULL, err);
}

static int write_verify_unit(struct dctl *d, const deploy_deployment *p, struct chassis_error *err)
{
    const char *stem = app_unit_stem(d, p, APP_UNIT_SERVE);
    return install(d, DEPLOY_TEXT(d, UNITS "/" APP_VERIFY_PREFIX "%s.service", stem),
                   app_verify_unit_text(d, p), err);
}

/* Returns the deployment whose user a unit gets. A check runs beside the service, and
 * must not take the data directory from it. */
static const deploy_deployment *find_data_owner(struct dctl *d, const deploy_deployment *p,
                                                enum app_unit_kind kind)
{
    deploy_state *state;
    if (kind == APP_UNIT_SERVE ||
        app_state_read(d, p->service, &state, &(struct chassis_error){0}) != 0) {
        return p;
    }
    const deploy_instance *running = state->trial != NULL ? state->trial : state->good;
    return running != NULL ? running->deployment : p;
}

/* Creates the service's own user, and lets the unit's user read its key. */
static int prepare_user(struct dctl *d, const deploy_deployment *p, const char *user,
                        struct chassis_error *err)
{
    const char *key = app_path(d, p->service, "tls/service.key");
    if (p->isolate) {
        CHASSIS_TRY(app_create_user(d, p->service, err));
    }
    CHASSIS_TRY(app_make_run_folder(d, user, err));
    return access(key, F_OK) == 0 ? app_share(key, user, err) : 0;
}

/* It gets a copy of the deployment, so that a service with a damaged state can still restart. */
static int write_unit(struct dctl *d, const deploy_instance *instance, enum app_unit_kind kind,
                      const deploy_command *command, struct chassis_error *err)
{
    struct app_machine machine = app_machine_read(d);
    const deploy_deployment *p = instance->deployment;
    machine.secret_files = app_secret_files(d, p);
    machine.command = command;
    machine.user = app_user_name(d, find_data_owner(d, p, kind));
    machine.new_cluster = access(app_path(d, p->service, APP_NEW_CLUSTER), F_OK) == 0;
    const char *copy = DEPLOY_TEXT(d, APP_RUN "/%s.json", app_unit_stem(d, p, kind));
    const char *config = DEPLOY_TEXT(d, APP_RUN "/%s.yaml", app_unit_stem(d, p, kind));
    if (prepare_user(d, p, machine.user, err) != 0 ||
        app_write_private(d, config, p->config, machine.user, err) != 0 ||
        app_write_private(d, copy, deploy_json(d, p), machine.user, err) != 0 ||
        (kind == APP_UNIT_SERVE && write_verify_unit(d, p, err) != 0)) {
        return dctl_code_of(err);
    }
    return install(d, unit_path(d, instance, kind), app_unit_text(d, &machine, instance, kind),
                   err);
}

/* Only the trial of a new deployment may loosen the route's guards. Any other start may be that of a
 * deployment from before they were set. */
static int write_route_files(struct dctl *d, const deploy_state *state,
                             const deploy_instance *instance, struct chassis_error *err)
{
    const deploy_deployment *p = instance->deployment;
    const char *stem = app_unit_stem(d, p, APP_UNIT_SERVE);
    const char *mark = DEPLOY_TEXT(d, APP_RUN "/%s.trial", stem);
    if (p->program == NULL) {
        return 0;
    }
    if (p->program->route_fields[0] != '\0') {
        CHASSIS_TRY(app_write_private(d, DEPLOY_TEXT(d, APP_RUN "/%s.route", stem),
                                      p->program->route_fields, app_user_name(d, p), err));
    }
    if (instance != state->trial || p->restores != 0 ||
        (state->good != NULL && deploy_same(d, p, state->good->deployment))) {
        unlink(mark);
        return 0;
    }
    return host_write(mark, chassis_view_str(""), 0644, false, err);
}

int app_unit_start(struct dctl *d, const deploy_state *state, deploy_instance *instance,
                   struct chassis_error *err)
{
    const char *unit = app_unit_name(d, instance->deployment, APP_UNIT_SERVE);
    if (app_firewall_close_port(d, instance, instance == state->trial, err) != 0) {
        if (instance == state->trial) {
            return dctl_code_of(err);
        }
        dctl_fail(d, err); /* an error would block the successor, which may have `open_ports` */
        chassis_error_clear(err);
        return 0;
    }
    CHASSIS_TRY(write_unit(d, instance, APP_UNIT_SERVE, NULL, err));
    CHASSIS_TRY(write_route_files(d, state, instance, err));
    return host_unit_start(d, unit, err);
}

static void remove_files(struct dctl *d, const char *stem)
{
    static const char *const endings[] = {"yaml", "json",  "damaged", "out",
                                          "err",  "route", "trial"};
    app_firewall_release_port(d, stem);
    unlink(DEPLOY_TEXT(d, UNITS "/" APP_UNIT_PREFIX "%s.service", stem));
    unlink(DEPLOY_TEXT(d, UNITS "/" APP_VERIFY_PREFIX "%s.service", stem));
    for (size_t i = 0; i < ARRAY_LEN(endings); i++) {
        unlink(DEPLOY_TEXT(d, APP_RUN "/%s.%s", stem, endings[i]));
    }
}

static bool is_unit_of(struct dctl *d, const char *unit, const deploy_instance *instance)
{
    return instance != NULL &&
           strcmp(unit, app_unit_name(d, instance->deployment, APP_UNIT_SERVE)) == 0;
}

/* 0 if the unit has no process. */
static uint64_t find_main_process(struct dctl *d, const char *unit)
{
    struct app_status status;
    return app_unit_status(d, unit, &status, &(struct chassis_error){0}) == 0 ? status.pid : 0;
}

/* The signal is for dctl services register. That of an earlier release ignores it. */
void app_unit_shorten_drain(struct dctl *d, const deploy_instance *instance)
{
    const deploy_deployment *p = instance->deployment;
    if (p->program == NULL || p->program->check[0] == '\0' ||
        instance->drain_ms != DEPLOY_DRAIN_DEFAULT_MS) {
        return;
    }
    uint64_t pid = find_main_process(d, app_unit_name(d, p, APP_UNIT_SERVE));
    if (pid != 0) {
        (void)kill((pid_t)pid, SIGURG);
    }
}

const char *app_find_data_in_tmp(struct dctl *d, const deploy_instance *instance,
                                 bool *ret_is_database)
{
    const char *unit = app_unit_name(d, instance->deployment, APP_UNIT_SERVE);
    struct app_tmp_files *files = app_tmp_open(d, find_main_process(d, unit));
    const char *path = files->n != 0 ? files->items[0].path : NULL;
    *ret_is_database = files->n_databases != 0;
    app_tmp_close(files);
    return path;
}

void app_unit_check_tmp(struct dctl *d, const deploy_instance *instance, struct host_words *notes)
{
    const char *file = app_find_data_in_tmp(d, instance, &(bool){false});
    if (file != NULL) {
        host_words_add(
            d, notes,
            DEPLOY_TEXT(d,
                        "warning: %.200s will be deleted when this instance stops: " APP_TMP_ADVICE,
                        file));
    }
}

/* The files are opened before the stop deletes them, and copied after it, when nothing writes them. */
static int stop_and_rescue(struct dctl *d, const char *service, const char *unit,
                           struct host_words *notes, struct chassis_error *err)
{
    struct app_tmp_files *files = app_tmp_open(d, find_main_process(d, unit));
    deploy_progress(d, "stopping %s", unit);
    int rc = host_unit_stop(d, unit, err);
    app_tmp_rescue(d, service, files, notes);
    app_tmp_close(files);
    return rc;
}

int app_units_stop_others(struct dctl *d, const char *service, const deploy_instance *a,
                          const deploy_instance *b, struct host_words *notes,
                          struct chassis_error *err)
{
    const char *prefix = DEPLOY_TEXT(d, APP_UNIT_PREFIX "%s@", service);
    for (const char *const *unit = app_list_folder(d, UNITS); *unit != NULL; unit++) {
        if (strncmp(*unit, prefix, strlen(prefix)) != 0) {
            continue;
        }
        const char *number = *unit + strlen(prefix);
        size_t digits = strspn(number, "0123456789");
        if (digits == 0 || strcmp(number + digits, ".service") != 0 || is_unit_of(d, *unit, a) ||
            is_unit_of(d, *unit, b)) {
            continue;
        }
        CHASSIS_TRY(stop_and_rescue(d, service, *unit, notes, err));
        struct app_status status;
        if (app_unit_status(d, *unit, &status, &(struct chassis_error){0}) == 0 &&
            (strcmp(status.ending, "timeout") == 0 || strcmp(status.ending, KILLED) == 0)) {
            host_words_add_once(d, notes,
                                "the stopped instance did not end in time, and was killed");
        }
        const char *stem = DEPLOY_TEXT(d, "%s@%.*s", service, (int)digits, number);
        /* It fails for a unit that has ended well. */
        (void)host_systemctl(d, "reset-failed", *unit, NULL);
        (void)host_systemctl(d, "reset-failed",
                             DEPLOY_TEXT(d, APP_VERIFY_PREFIX "%s.service", stem), NULL);
        remove_files(d, stem);
    }
    return 0;
}

static const char *const doings[] = {[APP_UNIT_CHECK] = "checking the configuration",
                                     [APP_UNIT_MIGRATE] = "migrating",
                                     [APP_UNIT_RESTORE] = "restoring"};

/* The end of a line about the service's migration. */
static const char *describe_outage(struct dctl *d, const char *service)
{
    const deploy_instance *good = app_good_instance(d, service);
    return good != NULL && !app_unit_is_up(d, good) ? ", and no instance serves here" : "";
}

void app_advise_on_migration(struct dctl *d)
{
    for (const char *const *unit = app_list_folder(d, UNITS); *unit != NULL; unit++) {
        struct app_status status;
        if (fnmatch(APP_UNIT_PREFIX "*@migrate.service", *unit, 0) != 0 ||
            app_unit_status(d, *unit, &status, &(struct chassis_error){0}) != 0 ||
            !status.starting) {
            continue;
        }
        const char *stem = *unit + strlen(APP_UNIT_PREFIX);
        const char *service = chassis_arena_strndup(&d->arena, stem, strcspn(stem, "@"));
        deploy_progress_relay(
            d, DEPLOY_TEXT(d,
                           DEPLOY_PROGRESS_ADVICE
                           "%s is migrating%s; if that hangs, end it on this machine with: "
                           "systemctl stop " APP_UNIT_PREFIX "%s@migrate",
                           service, describe_outage(d, service), service));
    }
}

/* Shows progress until the unit has ended. */
static int await_job(struct dctl *d, const deploy_instance *instance, enum app_unit_kind kind,
                     struct chassis_error *err)
{
    const deploy_deployment *p = instance->deployment;
    const char *unit = app_unit_name(d, p, kind);
    const char *outage = kind == APP_UNIT_MIGRATE ? describe_outage(d, p->service) : "";
    bool owes_advice = kind == APP_UNIT_MIGRATE;
    struct app_status status = {.starting = true};
    uint64_t began_ns = chassis_os_monotonic_ns();
    do {
        if (app_unit_status(d, unit, &status, err) != 0) {
            return dctl_code_of(err);
        }
        double taken_s = (double)(chassis_os_monotonic_ns() - began_ns) / 1e9;
        deploy_progress(d, "%s, %.0f s%s", doings[kind], taken_s, outage);
        if (owes_advice && taken_s >= ADVICE_AFTER_S) {
            app_advise_on_migration(d);
            owes_advice = false;
        }
    } while (status.starting && machine_pause(began_ns, RUN_MS));
    deploy_progress_end(d);
    /* RemainAfterExit keeps a unit that has ended well, and so its exit code. */
    return !status.starting && strcmp(status.ending, "exit code 0") == 0
               ? 0
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "%s",
                                   status.ending[0] != '\0' ? status.ending : "it did not end");
}

/* Ends a unit that has run, and lets systemd forget it. */
static void forget(struct dctl *d, const char *unit)
{
    struct chassis_error ignored = {0};
    if (host_systemctl(d, "reset-failed", unit, &ignored) == 0) {
        (void)host_systemctl(d, "stop", unit, &ignored);
    }
}

struct job_output {
    const char *printed;
    char **lines; /* the last ones, and where the others are */
    size_t n_lines;
};

/* Reads the output of a unit that has ended, copies it to the journal, and removes the unit. What a
 * check prints is a configuration, and is neither shown nor logged. */
static struct job_output collect_job(struct dctl *d, const deploy_instance *instance,
                                     enum app_unit_kind kind)
{
    const char *stem = app_unit_stem(d, instance->deployment, kind);
    const char *files[] = {DEPLOY_TEXT(d, APP_RUN "/%s.err", stem),
                           DEPLOY_TEXT(d, APP_RUN "/%s.out", stem)};
    const char *identifier = DEPLOY_TEXT(d, APP_UNIT_PREFIX "%s", stem);
    const char *printed = kind == APP_UNIT_CHECK ? host_read(d, files[1], NULL) : NULL;
    struct job_output output = {.printed = printed != NULL ? printed : ""};
    bool logged = false;
    for (size_t i = 0; i < (kind == APP_UNIT_CHECK ? 1 : ARRAY_LEN(files)); i++) {
        app_log_select_file(d, files[i], &output.lines, &output.n_lines);
        logged |= kind != APP_UNIT_CHECK && app_log_copy_to_journal(d, files[i], identifier);
    }
    for (size_t i = 0; i < output.n_lines; i++) {
        const char *config = DEPLOY_TEXT(d, APP_RUN "/%s.yaml", stem);
        output.lines[i] =
            DEPLOY_TEXT(d, "%s", deploy_replace(d, output.lines[i], config, DEPLOY_CONFIG_NAME));
    }
    if (logged || output.n_lines == 0) {
        deploy_add_line(d, &output.lines, &output.n_lines,
                        DEPLOY_TEXT(d, "see journalctl -%c %s", logged ? 't' : 'u', identifier));
    }
    forget(d, app_unit_name(d, instance->deployment, kind));
    remove_files(d, stem);
    return output;
}

/* Waits for the unit of a step that was killed, and removes it. */
static void await_leftover_job(struct dctl *d, const deploy_instance *instance,
                               enum app_unit_kind kind)
{
    if (access(unit_path(d, instance, kind), F_OK) == 0) {
        (void)await_job(d, instance, kind, &(struct chassis_error){0});
        (void)collect_job(d, instance, kind);
    }
}

static int run_job(struct dctl *d, const deploy_instance *instance, enum app_unit_kind kind,
                   struct job_output *output, struct chassis_error *err)
{
    const char *unit = app_unit_name(d, instance->deployment, kind);
    await_leftover_job(d, instance, kind);
    CHASSIS_TRY(write_unit(d, instance, kind, NULL, err));
    bool ended_well = host_unit_start(d, unit, err) == 0 && await_job(d, instance, kind, err) == 0;
    *output = collect_job(d, instance, kind);
    return ended_well ? 0 : chassis_error_wrap(err, "%s failed", doings[kind]);
}

int app_unit_run(struct dctl *d, const deploy_instance *instance, enum app_unit_kind kind,
                 const char **ret_printed, struct chassis_error *err)
{
    struct job_output output = {0};
    int rc = run_job(d, instance, kind, &output, err);
    if (rc == 0) {
        *ret_printed = output.printed;
        return 0;
    }
    const char *text = DEPLOY_TEXT(d, "%s", chassis_error_text(err));
    for (size_t i = 0; i < output.n_lines; i++) {
        text = DEPLOY_TEXT(d, "%s\n    %s", text, output.lines[i]);
    }
    return chassis_error_set(err, rc, "%s", text);
}

int app_unit_migrate(struct dctl *d, const deploy_instance *instance, struct host_words *notes,
                     struct chassis_error *err)
{
    struct job_output output = {0};
    int rc = run_job(d, instance, APP_UNIT_MIGRATE, &output, err);
    for (size_t i = 0; rc != 0 && i < output.n_lines; i++) {
        host_words_add(d, notes, output.lines[i]);
    }
    return rc;
}

void app_unit_await_migration(struct dctl *d, const deploy_instance *instance)
{
    await_leftover_job(d, instance, APP_UNIT_MIGRATE);
}

/* Without a terminal, sshd sends no signal when its client has gone. It only closes the pipes. */
static void check_reader(void *arg, const int fds[3])
{
    if (poll(&(struct pollfd){.fd = STDOUT_FILENO}, 1, 0) > 0) {
        raise(SIGTERM);
    }
}

/* Gives the pipes of sshd to the service's user, who could otherwise not open /dev/stdin. */
static void share_standard_pipes(const char *name)
{
    const struct passwd *user = getpwnam(name);
    for (int fd = STDIN_FILENO; user != NULL && fd <= STDERR_FILENO; fd++) {
        struct stat st;
        if (fstat(fd, &st) == 0 && S_ISFIFO(st.st_mode)) {
            (void)!fchown(fd, user->pw_uid, (gid_t)-1);
        }
    }
}

int app_unit_exec(struct dctl *d, const deploy_instance *instance, const deploy_command *command,
                  struct chassis_error *err)
{
    const char *unit = app_unit_name(d, instance->deployment, APP_UNIT_EXEC);
    struct host_run start = {.argv = (const char *[]){"systemctl", "start", unit, NULL},
                             .limit_ms = DEPLOY_EXEC_MS,
                             .watch = check_reader};
    CHASSIS_TRY(write_unit(d, instance, APP_UNIT_EXEC, command, err));
    share_standard_pipes(app_user_name(d, instance->deployment));
    dctl_stop_catch();
    (void)host_run(d, &start, NULL);
    (void)dctl_stop_release();
    const char *shown = host_unit_show(d, unit, "ExecMainCode,ExecMainStatus", err);
    (void)host_unit_stop(d, unit, NULL);
    forget(d, unit);
    remove_files(d, app_unit_stem(d, instance->deployment, APP_UNIT_EXEC));
    if (shown == NULL) {
        return dctl_code_of(err);
    }
    long code = strtol(host_unit_property(d, shown, "ExecMainCode"), NULL, 10);
    int status = (int)strtol(host_unit_property(d, shown, "ExecMainStatus"), NULL, 10);
    if (code == 0) {
        return chassis_error_set(err, CHASSIS_CANCELLED,
                                 "the command did not run to its end: see journalctl -u %s", unit);
    }
    return code == CLD_EXITED ? status : 128 + status;
}
