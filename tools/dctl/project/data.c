#include "data.h"

#include <errno.h>
#include <unistd.h>

#include "base/array.h"
#include "base/words.h"
#include "os/disk.h"

/* Whether a process keeps the directory locked. One that is just stopping gets a moment. */
static bool stays_locked(const char *directory)
{
    enum { PATIENCE_MS = 2000, PAUSE_MS = 50 };
    struct chassis_disk *disk = chassis_disk_posix();
    struct chassis_file *lock;
    int rc;
    for (unsigned ms = 0; (rc = disk->ops->lock(disk, directory, &lock)) == -EBUSY;
         ms += PAUSE_MS) {
        if (ms >= PATIENCE_MS) {
            return true;
        }
        usleep(PAUSE_MS * 1000);
    }
    if (rc == 0) {
        disk->ops->close(lock);
    }
    return false;
}

/* Refuses a service whose data are in use, because it would fail at each restart. */
static int check_data_are_free(struct dctl *d, const struct dctl_project *p,
                               struct chassis_error *err)
{
    static const char *const locked[] = {"consensus", "journal"};
    for (const struct dctl_service *s = p->services; s != p->services + p->n_services; s++) {
        const char *data = dctl_service_data(&d->arena, s);
        for (size_t i = 0; data != NULL && i < ARRAY_LEN(locked); i++) {
            if (stays_locked(DCTL_TEXT(d, "%s/%s", data, locked[i]))) {
                return chassis_error_set(
                    err, CHASSIS_ALREADY_EXISTS,
                    "%s is already running with '%s': stop the other dctl run, or the process that "
                    "a killed one has left (see lslocks)",
                    s->name, data);
            }
        }
    }
    return 0;
}

enum data_state { DATA_UNKNOWN, DATA_MISSING, DATA_PRESENT };

/* Unknown unless the service runs that program. */
static enum data_state find_state(struct dctl *d, const struct dctl_service *s, const char *program)
{
    const char *data = dctl_service_data(&d->arena, s);
    if (data == NULL || !words_run_program(s->argv, program)) {
        return DATA_UNKNOWN;
    }
    const char *path =
        strcmp(program, "blueprint") == 0 ? DCTL_TEXT(d, "%s/consensus", data) : data;
    return access(path, F_OK) == 0 ? DATA_PRESENT : errno == ENOENT ? DATA_MISSING : DATA_UNKNOWN;
}

/* The first service that runs the program, and whose data are in that state. NULL without. */
static const struct dctl_service *find_service(struct dctl *d, const struct dctl_project *p,
                                               const char *program, enum data_state state)
{
    for (const struct dctl_service *s = p->services; s != p->services + p->n_services; s++) {
        if (find_state(d, s, program) == state) {
            return s;
        }
    }
    return NULL;
}

/* An empty Blueprint would look well, and services would register their routes again, without the
 * guards. Another node may be empty because it is new in the project, so that is only said. */
static int check_data_are_complete(struct dctl *d, const struct dctl_project *p,
                                   struct chassis_error *err)
{
    static const char *const others[] = {"catalyst", "draco", "drasi", "fuse"};
    bool has_records = find_service(d, p, "blueprint", DATA_PRESENT) != NULL;
    const struct dctl_service *empty = find_service(d, p, "blueprint", DATA_MISSING);
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        const struct dctl_service *s = find_service(d, p, others[i], DATA_PRESENT);
        if (s != NULL && empty != NULL && !has_records) {
            return chassis_error_set(
                err, CHASSIS_FAILED_PRECONDITION,
                "%s has data, but %s has none, so the routes would lose their guards: restore or "
                "put back '%s'; to begin without records, first run dctl run --services %s",
                s->name, empty->name, dctl_service_data(&d->arena, empty), empty->name);
        }
        s = s == NULL && has_records ? find_service(d, p, others[i], DATA_MISSING) : NULL;
        if (s != NULL && strcmp(others[i], "fuse") != 0) { /* it takes all from Blueprint */
            dctl_printf(d->err, "dctl: warning: %s starts empty, because there is no '%s'\n",
                        s->name, dctl_service_data(&d->arena, s));
        }
    }
    return 0;
}

int dctl_project_check_data(struct dctl *d, const struct dctl_project *p, struct chassis_error *err)
{
    CHASSIS_TRY(check_data_are_free(d, p, err));
    return check_data_are_complete(d, p, err);
}
