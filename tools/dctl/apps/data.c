#include "data.h"

#include <errno.h>
#include <unistd.h>

#include "internal.h"
#include "restored.h"

/* Empty files, which need no room on a full disk: NAME.files, and NAME.lasting if no program would
 * delete those. */
#define MARKS APP_STORE "/data-seen"

static const char *mark_path(struct dctl *d, const char *service, const char *kind)
{
    return DCTL_TEXT(d, MARKS "/%s.%s", service, kind);
}

static bool has_mark(struct dctl *d, const char *service, const char *kind)
{
    return access(mark_path(d, service, kind), F_OK) == 0;
}

/* A failure is ignored: some callers may not write there, and the next check tries again. */
static void set_mark(struct dctl *d, const char *service, const char *kind)
{
    struct chassis_error ignored = {0};
    if (!has_mark(d, service, kind) && host_make_folder(d, MARKS, 0700, &ignored) == 0) {
        (void)host_write(mark_path(d, service, kind), chassis_view_str(""), 0600, false, &ignored);
        (void)host_sync_folder(APP_STORE, &ignored);
    }
}

static void mark_data(struct dctl *d, const deploy_instance *good)
{
    if (good == NULL) {
        return;
    }
    const char *service = good->deployment->service;
    if (has_mark(d, service, "lasting") || !app_has_files(d, service, APP_FILES_OF_DATA)) {
        return;
    }
    bool lasting = good->sqlite || good->repository || app_has_files(d, service, APP_FILES_SQLITE);
    set_mark(d, service, lasting ? "lasting" : "files");
}

/* A program may delete its last file when it stops. That must break neither a project of 0.7.0, which
 * has none of these keys, nor a trial, whose data were checked before the old instance stopped. */
static bool must_keep_its_files(struct dctl *d, const char *service)
{
    deploy_state *state;
    if (!has_mark(d, service, "files") ||
        app_state_read(d, service, &state, &(struct chassis_error){0}) != 0 ||
        (state->good == NULL && state->n_kept == 0)) {
        return false;
    }
    const deploy_deployment *p = (state->good != NULL ? state->good : state->kept[0])->deployment;
    return state->trial == NULL && (p->isolate || p->single_writer);
}

int app_data_check(struct dctl *d, const char *service, struct chassis_error *err)
{
    const deploy_instance *good = app_good_instance(d, service);
    const char *data = app_path(d, service, "data");
    if (access(app_path(d, service, APP_RESTORING), F_OK) == 0) {
        return 0; /* that keeps it from starting */
    }
    if (good != NULL && (good->replicated || good->deployment->no_backup)) {
        unlink(mark_path(d, service, "files"));
        unlink(mark_path(d, service, "lasting"));
        return 0;
    }
    if (access(data, F_OK) != 0 && errno == ENOENT) {
        /* Its first start has made the directory, which may have got files since the last check. */
        if (good == NULL && !has_mark(d, service, "files") && !has_mark(d, service, "lasting")) {
            return 0;
        }
        set_mark(d, service, "lasting");
    } else if (app_has_files(d, service, APP_FILES_OR_FOLDERS)) {
        mark_data(d, good);
        return 0;
    } else if (!has_mark(d, service, "lasting") && !must_keep_its_files(d, service)) {
        unlink(mark_path(d, service, "files"));
        return 0;
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                             "the data of %s are missing from %s: mount their disk, or run dctl "
                             "machine restore --service %s; to start it empty, run dctl machine "
                             "resume %s --leave-data there",
                             service, data, service, service);
}

int app_data_accept(struct dctl *d, const char *service, struct chassis_error *err)
{
    CHASSIS_TRY(host_make_folder(d, app_path(d, service, ""), 0755, err));
    CHASSIS_TRY(host_make_folder(d, app_path(d, service, "data"), 0700, err));
    unlink(mark_path(d, service, "files"));
    unlink(mark_path(d, service, "lasting"));
    (void)host_sync_folder(MARKS, &(struct chassis_error){0});
    return app_data_check(d, service, err);
}

void app_data_monitor(struct dctl *d)
{
    for (const char *const *service = app_services(d); *service != NULL; service++) {
        const deploy_instance *good = app_good_instance(d, *service);
        struct chassis_error ignored = {0};
        struct app_status status = {0};
        if (good == NULL || app_data_check(d, *service, &ignored) == 0) {
            continue;
        }
        (void)app_unit_status(d, app_unit_name(d, good->deployment, APP_UNIT_SERVE), &status,
                              &ignored);
        if (status.running && access(app_path(d, *service, "data"), F_OK) == 0) {
            unlink(mark_path(d, *service, "files"));
        }
    }
}
