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
    const char *service = good->deployment->service;
    if (has_mark(d, service, "lasting") || !app_has_files(d, service, APP_FILES_OF_DATA)) {
        return;
    }
    bool lasting = good->sqlite || good->repository || app_has_files(d, service, APP_FILES_SQLITE);
    set_mark(d, service, lasting ? "lasting" : "files");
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
    /* Its first start has made the directory, which may have got files since the last check. */
    bool is_gone = good != NULL && access(data, F_OK) != 0 && errno == ENOENT;
    if (is_gone) {
        set_mark(d, service, "files");
    } else if (good != NULL) {
        mark_data(d, good);
    }
    bool had_data = has_mark(d, service, "files") || has_mark(d, service, "lasting");
    if (!is_gone && (!had_data || app_has_files(d, service, APP_FILES_OR_FOLDERS))) {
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
