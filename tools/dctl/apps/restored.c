#include "restored.h"

#include <unistd.h>

#include "deployment/progress.h"
#include "host/systemd.h"
#include "internal.h"
#include "os/files.h"
#include "roles.h"

const char *app_path(struct dctl *d, const char *service, const char *name)
{
    return DEPLOY_TEXT(d, APP_FOLDERS "/%s/%s", service, name);
}

const deploy_instance *app_good_instance(struct dctl *d, const char *service)
{
    deploy_state *state;
    return app_state_read(d, service, &state, &(struct chassis_error){0}) == 0 ? state->good : NULL;
}

bool app_has_own_certificate(struct dctl *d, const deploy_instance *instance)
{
    const struct app_machine machine = app_machine_read(d);
    return !app_needs_certificate(d, &machine, instance->deployment);
}

int app_check_restored(struct dctl *d, const char *service, struct chassis_error *err)
{
    if (access(app_path(d, service, APP_RESTORING), F_OK) != 0) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                             "the restore of %s is unfinished: unless this is a drill, run dctl "
                             "machine restore again, without --no-start",
                             service);
}

/* The folder `consensus` appears only when it is whole. */
static int restore_checkpoint(struct dctl *d, const deploy_instance *instance,
                              struct chassis_error *err)
{
    const char *service = instance->deployment->service, *printed;
    const char *file = app_path(d, service, "data/" APP_CHECKPOINT);
    if (access(file, F_OK) == 0 && access(app_path(d, service, "data/consensus"), F_OK) != 0) {
        (void)chassis_os_give_to_owner(app_path(d, service, "data"), APP_CHECKPOINT);
        CHASSIS_TRY(host_write(app_path(d, service, APP_NEW_CLUSTER), chassis_view_str(""), 0644,
                               false, err));
        CHASSIS_TRY(app_unit_run(d, instance, APP_UNIT_RESTORE, &printed, err));
    }
    unlink(file);
    return 0;
}

int app_prepare_restored(struct dctl *d, const deploy_deployment *p, struct chassis_error *err)
{
    int rc = app_unpack(d, p, err);
    deploy_progress_end(d);
    return rc;
}

/* Without its release a service stays down, but can be deployed again. */
int app_start_restored(struct dctl *d, const char *service, struct chassis_error *err)
{
    const struct app_machine machine = app_machine_read(d);
    deploy_state *state;
    CHASSIS_TRY(app_state_read(d, service, &state, err));
    const deploy_instance *good = state->good;
    if (good != NULL && app_needs_certificate(d, &machine, good->deployment)) {
        CHASSIS_TRY(app_certificate_issue(d, service, err));
    }
    if (good != NULL) { /* the platform's archive may be older than the deployment */
        CHASSIS_TRY(app_grant_rights(d, good->deployment, NULL, err));
    }
    int unpacked = good != NULL ? app_unpack(d, good->deployment, err) : 0;
    deploy_progress_end(d);
    if (good != NULL && good->replicated) {
        CHASSIS_TRY(unpacked);
        CHASSIS_TRY(restore_checkpoint(d, good, err));
    }
    unlink(app_path(d, service, APP_RESTORING));
    CHASSIS_TRY(unpacked);
    state->prepared = NULL;
    CHASSIS_TRY(app_state_write(d, state, err));
    return app_resume(d, service, &state, err);
}

/* A unit that waits for its next restart is stopped, because that restart would count. */
void app_forget_crashes(struct dctl *d, const char *service)
{
    const deploy_instance *good = app_good_instance(d, service);
    if (good == NULL) {
        return;
    }
    const char *unit = app_unit_name(d, good->deployment, APP_UNIT_SERVE);
    if (!app_unit_is_up(d, good)) {
        (void)host_unit_stop(d, unit, NULL);
    }
    (void)host_systemctl(d, "reset-failed", unit, NULL);
}

int app_await_restored(struct dctl *d, const char *service, struct chassis_error *err)
{
    deploy_state *state;
    CHASSIS_TRY(app_state_read(d, service, &state, err));
    struct app_watch w = {.new = state->good, .ready_is_enough = true};
    if (state->good == NULL || app_watch(d, &w)) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "%s%s%s; see journalctl -u %s",
                             w.summary, w.n_details != 0 ? ": " : "",
                             w.n_details != 0 ? w.details[0] : "",
                             app_unit_name(d, state->good->deployment, APP_UNIT_SERVE));
}
