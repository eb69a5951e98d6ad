/* The steps before a trial: inspecting, unpacking and checking. */
#include <inttypes.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/amount.h"
#include "data.h"
#include "deployment/progress.h"
#include "firewall.h"
#include "internal.h"
#include "roles.h"

/* A release whose files are damaged has no contract. It must not block its successor. */
static void add_contents(struct dctl *d, const deploy_instance *instance, bool good,
                         deploy_report *report)
{
    const deploy_deployment *p = instance->deployment;
    struct release_contents contents;
    struct chassis_error err = {0};
    if (p->program != NULL ||
        release_contents_load(d, app_release_folder(d, p), p->service, &contents, &err) != 0) {
        return;
    }
    report->contracts[report->n_contracts++] =
        DEPLOY_TEXT(d, "%s", release_contract_encode(d, &contents.contract));
    if (good && !p->machine_libraries) {
        app_packages_outdated(d, &contents, report);
    }
}

static enum release_layer first_layer(const deploy_deployment *p)
{
    return p->machine_libraries ? RELEASE_PROGRAM : RELEASE_LIBRARIES;
}

static int verify(struct dctl *d, const deploy_deployment *p, struct chassis_error *err)
{
    return release_verify_unpacked(d, app_release_folder(d, p), p->service, first_layer(p), err);
}

int app_inspect(struct dctl *d, const deploy_deployment *p, deploy_report **ret_report,
                struct chassis_error *err)
{
    deploy_report *report = DEPLOY_NEW(d, report);
    const char *name = machine_env_get(d, "DRAFT_RAFT_NODE_ID");
    report->busy = app_is_locked(); /* first, so that a state that is not busy is final */
    if (report->busy) {
        app_advise_on_migration(d);
    }
    report->machine = DEPLOY_TEXT(d, "%s", name != NULL && deploy_is_name(name) ? name : "");
    report->architecture = DEPLOY_TEXT(d, "%s", release_architecture());
    report->contracts = chassis_arena_alloc(&d->arena, 2 * sizeof *report->contracts);
    if (app_state_read(d, p->service, &report->state, err) != 0) {
        return dctl_code_of(err);
    }
    app_report_data(d, report);
    const deploy_instance *good = report->state->good;
    if (good != NULL) {
        struct app_status status;
        if (app_unit_status(d, app_unit_name(d, good->deployment, APP_UNIT_SERVE), &status, err) !=
            0) {
            return dctl_code_of(err);
        }
        report->state->secrets_changed |= app_secrets_pending(d, p);
        report->running = status.running;
        report->firewall_refusal = app_firewall_read_refusal(d, p->service);
        report->damaged =
            !report->busy && verify(d, good->deployment, &(struct chassis_error){0}) != 0;
        add_contents(d, good, true, report);
    }
    if (report->state->trial != NULL) {
        add_contents(d, report->state->trial, false, report);
    }
    const deploy_image *image = deploy_image_of(p, report->architecture, NULL);
    for (size_t i = 0; image != NULL && i < image->n_blobs; i++) {
        if (!app_has_blob(d, image->blobs[i])) {
            deploy_add_line(d, &report->missing, &report->n_missing, image->blobs[i]->digest);
        }
    }
    struct chassis_error why = {0};
    if (image != NULL && app_check_room(d, p, &why) == CHASSIS_NO_SPACE) {
        report->lack_of_room = DEPLOY_TEXT(d, "%s", why.text);
    }
    *ret_report = report;
    return 0;
}

static int check_machine(struct dctl *d, const deploy_deployment *p, struct chassis_error *err)
{
    struct stat st;
    if (access("/run/systemd/system", F_OK) != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "this machine does not run systemd");
    }
    if (!p->machine_libraries && p->program == NULL && lstat("/lib", &st) == 0 &&
        !S_ISLNK(st.st_mode)) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "/lib is no link into /usr, so the release cannot bring its "
                                 "libraries: install usrmerge, or set libraries: machine");
    }
    for (size_t i = 0; i < p->n_secrets; i++) {
        if (access(app_secret_path(d, p->service, p->secrets[i]), F_OK) != 0) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "the secret '%s' is missing: run dctl deploy secret %s %s %s, "
                                     "or dctl machine store-secret %s %s on the machine",
                                     p->secrets[i], p->environment, p->service, p->secrets[i],
                                     p->service, p->secrets[i]);
        }
    }
    return app_check_room(d, p, err);
}

int app_unpack(struct dctl *d, const deploy_deployment *p, struct chassis_error *err)
{
    struct release release;
    if (release_open(d, APP_STORE, p->index, &release, err) != 0) {
        return dctl_code_of(err);
    }
    if (strcmp(release.service, p->service) != 0 || strcmp(release.id, p->release) != 0) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the blobs are of %s %s, not of the deployment's release",
                                 release.service, release.name);
    }
    const struct release_image *image = release_image(&release, release_architecture(), err);
    int lock = image != NULL ? app_lock_releases(d, err) : dctl_code_of(err);
    if (lock < 0) {
        return lock;
    }
    deploy_progress(d, "unpacking %s %s", p->service, release.name);
    int rc = release_unpack(d, &release, image, first_layer(p), app_release_folder(d, p), err);
    close(lock);
    return rc;
}

/* The mark is made before the repair, which may be killed. Without APP_RUN there is no unit yet. */
int app_repair(struct dctl *d, const deploy_deployment *p, struct chassis_error *err)
{
    const char *mark = app_damage_mark(d, p);
    struct chassis_error damage = {0};
    if (verify(d, p, &damage) == 0) {
        unlink(mark);
        return 0;
    }
    (void)host_write(mark, chassis_view_str(""), 0644, false, &(struct chassis_error){0});
    dctl_printf(d->err, "dctl: %s; unpacking %s again\n", chassis_error_text(&damage), p->service);
    int rc = app_unpack(d, p, err);
    deploy_progress_end(d);
    if (rc != 0) {
        return chassis_error_wrap(err, "%s is damaged, and is not started; deploy it again",
                                  p->service);
    }
    unlink(mark);
    return 0;
}

static bool is_of_database(const char *variable, const char *ending)
{
    static const char prefix[] = "DRAFT_DATABASES_";
    size_t len = strlen(variable);
    return strncmp(variable, prefix, strlen(prefix)) == 0 &&
           len > strlen(prefix) + strlen(ending) &&
           strcmp(variable + len - strlen(ending), ending) == 0;
}

/* Reads what the program has printed as its configuration. A key without a value is not among
 * `keys`, so a database is found by its key `migrate`. */
static void take_config(struct dctl *d, const struct deploy_key *keys, deploy_instance *instance)
{
    const char *profile = deploy_key_value(keys, "DRAFT_SERVICE_PROFILE");
    const char *drain = deploy_key_value(keys, "DRAFT_SERVICE_DRAIN_GRACE");
    if (drain == NULL || !amount_parse_ms(drain, 0, &instance->drain_ms)) {
        instance->drain_ms = 5000;
    }
    instance->overlap = instance->deployment->overlap && !instance->replicated &&
                        (profile == NULL || strcmp(profile, "small") != 0);
    for (const struct deploy_key *key = keys; key->variable != NULL; key++) {
        if (is_of_database(key->variable, "_MIGRATE")) {
            int len = (int)(strlen(key->variable) - strlen("_MIGRATE"));
            const char *url =
                deploy_key_value(keys, DEPLOY_TEXT(d, "%.*s_URL", len, key->variable));
            instance->database = instance->database || strcmp(key->value, "off") != 0;
            instance->sqlite = instance->sqlite || url == NULL || url[0] == '\0' ||
                               (strncmp(url, "sqlite:", strlen("sqlite:")) == 0 &&
                                strcmp(url, "sqlite::memory:") != 0);
        }
    }
}

static int check(struct dctl *d, deploy_instance *instance, struct chassis_error *err)
{
    const deploy_deployment *p = instance->deployment;
    const struct app_machine machine = app_machine_read(d);
    struct release_contents contents = {0};
    const struct deploy_key *keys;
    const char *printed;
    if (check_machine(d, p, err) != 0 || app_unpack(d, p, err) != 0 ||
        release_contents_load(d, app_release_folder(d, p), p->service, &contents, err) != 0 ||
        (p->machine_libraries && app_packages_check(d, &contents, err) != 0) ||
        (app_needs_certificate(d, &machine, p) &&
         app_certificate_ensure(d, p->service, err) != 0) ||
        app_unit_run(d, instance, APP_UNIT_CHECK, &printed, err) != 0) {
        return dctl_code_of(err);
    }
    if (p->program != NULL) {
        instance->overlap = p->overlap && !machine.small && !app_needs_single_writer(d, p);
        bool drains = app_has_platform(&machine) || p->program->check[0] == '\0';
        instance->drain_ms = drains ? p->program->drain_ms : 0;
        return 0;
    }
    CHASSIS_TRY(deploy_keys_read(d, printed, "--print-config", &keys, err));
    instance->replicated = contents.replicated;
    instance->repository = contents.repository && !contents.replicated;
    take_config(d, keys, instance);
    return 0;
}

int app_prepare(struct dctl *d, const deploy_deployment *p, bool by_deployer,
                struct chassis_error *err)
{
    deploy_instance *instance = DEPLOY_NEW(d, instance);
    deploy_state *state;
    instance->deployment = deploy_copy(d, p);
    if (deploy_validate(d, p, err) != 0 || app_state_read(d, p->service, &state, err) != 0 ||
        app_state_admit(d, state, p, err) != 0) {
        return dctl_code_of(err);
    }
    CHASSIS_TRY(p->leave_data ? app_data_accept(d, p->service, err)
                              : app_data_check(d, p->service, err));
    instance->deployment->leave_data = false; /* a rollback must not repeat it */
    if (p->number != deploy_number_of(state->good) && app_secrets_assign(d, p, err) != 0) {
        return dctl_code_of(err);
    }
    CHASSIS_TRY(app_firewall_prepare(d, instance, state->good, by_deployer, err));
    int rc = check(d, instance, err);
    deploy_progress_end(d);
    if (rc != 0) {
        return rc;
    }
    CHASSIS_TRY(app_grant_rights(d, p, state->good, err));
    state->prepared = instance;
    state->last_number = p->number;
    if (app_state_write(d, state, err) != 0) {
        return dctl_code_of(err);
    }
    return p->restores == 0 ? app_state_check_room(d, state, err) : 0;
}

const char *app_migrations_beyond(struct dctl *d, const deploy_instance *one,
                                  const deploy_instance *other)
{
    const deploy_deployment *p = one->deployment, *q = other->deployment;
    struct release_contents has, lacks;
    struct release_changes changes;
    struct chassis_error err = {0};
    if (!one->database ||
        release_contents_load(d, app_release_folder(d, p), p->service, &has, &err) != 0 ||
        release_contents_load(d, app_release_folder(d, q), q->service, &lacks, &err) != 0 ||
        release_compare(d, &lacks.contract, &has.contract, NULL, &changes, &err) != 0) {
        return NULL;
    }
    const char *names = NULL;
    for (const char **name = changes.new_migrations; *name != NULL; name++) {
        names = names != NULL ? DEPLOY_TEXT(d, "%s, %s", names, *name) : *name;
    }
    return names;
}

int app_request_migration(struct dctl *d, const deploy_deployment *p, struct chassis_error *err)
{
    deploy_state *state;
    if (app_state_read(d, p->service, &state, err) != 0 || app_state_admit(d, state, p, err) != 0) {
        return dctl_code_of(err);
    }
    if (deploy_number_of(state->prepared) != p->number) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "deployment %" PRIu64 " of %s is not prepared here", p->number,
                                 p->service);
    }
    if (!deploy_has_migration_step(state->prepared)) {
        return 0;
    }
    state->prepared->migration_due = true;
    return app_state_write(d, state, err);
}
