#include "data.h"

#include <errno.h>
#include <unistd.h>

#include "base/array.h"
#include "base/words.h"
#include "os/disk.h"
#include "runtime/cluster/node_data.h"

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
                    "%s is already running with '%s': stop the other dctl run; if that was killed, "
                    "try again when its services have ended (see lslocks)",
                    s->name, data);
            }
        }
    }
    return 0;
}

static bool runs_node(const struct dctl_service *s)
{
    return words_run_program(s->argv, "blueprint") || words_run_program(s->argv, "catalyst") ||
           words_run_program(s->argv, "draco") || words_run_program(s->argv, "drasi");
}

enum data_state { DATA_UNKNOWN, DATA_MISSING, DATA_PRESENT };

/* Unknown also if the node will say itself that its restore has failed, or that its data are damaged. */
static enum data_state find_state(struct dctl *d, const struct dctl_service *s)
{
    const char *data = dctl_service_data(&d->arena, s);
    if (data == NULL) {
        return DATA_UNKNOWN;
    }
    if (!runs_node(s)) {
        return node_data_is_empty(data) ? DATA_UNKNOWN : DATA_PRESENT;
    }
    const char *journal = DCTL_TEXT(d, "%s/journal", data);
    if (node_data_exist(data, journal)) {
        return DATA_PRESENT;
    }
    if (node_data_has_file(data, NODE_DATA_RESTORING) || !node_data_is_empty(journal) ||
        !node_data_is_empty(DCTL_TEXT(d, "%s/consensus", data))) {
        return DATA_UNKNOWN;
    }
    bool may_be_elsewhere = words_run_program(s->argv, "catalyst") &&
                            dctl_service_sets(&d->arena, s, "catalyst.journal.directory");
    return may_be_elsewhere ? DATA_UNKNOWN : DATA_MISSING;
}

/* Services that have data, and so show that the project is not new. Each is NULL without. */
struct witnesses {
    const struct dctl_service *blueprint, *platform, *any;
};

static struct witnesses find_witnesses(struct dctl *d, const struct dctl_project *p)
{
    struct witnesses w = {0};
    for (const struct dctl_service *s = p->services; s != p->services + p->n_services; s++) {
        if (find_state(d, s) != DATA_PRESENT) {
            continue;
        }
        w.any = s;
        w.blueprint = words_run_program(s->argv, "blueprint") ? s : w.blueprint;
        w.platform = runs_node(s) || words_run_program(s->argv, "fuse") ? s : w.platform;
    }
    return w;
}

static bool has_only_blueprint(const struct dctl_project *p)
{
    unsigned n = 0;
    while (n < p->n_services && words_run_program(p->services[n].argv, "blueprint")) {
        n++;
    }
    return n == p->n_services;
}

/* An empty Blueprint would look well, and services would register their routes again, without the
 * guards. The rest gets only a warning, because a node may be new in the project, and a user's own
 * folder may be filled before the first run. */
static int check_data_are_complete(struct dctl *d, const struct dctl_project *whole,
                                   const struct dctl_project *chosen, struct chassis_error *err)
{
    struct witnesses w = find_witnesses(d, whole);
    for (unsigned i = 0; w.any != NULL && i < chosen->n_services; i++) {
        const struct dctl_service *s = &chosen->services[i];
        if (find_state(d, s) != DATA_MISSING) {
            continue;
        }
        const char *data = dctl_service_data(&d->arena, s);
        bool loses_guards = w.blueprint == NULL && words_run_program(s->argv, "blueprint");
        if (loses_guards && w.platform != NULL && !has_only_blueprint(chosen)) {
            return chassis_error_set(
                err, CHASSIS_FAILED_PRECONDITION,
                "%s has data, but %s has none, so the routes would lose their guards: restore or "
                "put back '%s'; to begin without records, first run dctl run --services %s",
                w.platform->name, s->name, data, s->name);
        }
        dctl_printf(d->err,
                    "dctl: warning: %s starts empty%s, although %s has data: unless it is new, "
                    "stop now, move '%s' away, and restore it\n",
                    s->name, loses_guards ? " and without the guards of routes" : "", w.any->name,
                    data);
    }
    return 0;
}

int dctl_project_check_data(struct dctl *d, const struct dctl_project *whole,
                            const struct dctl_project *chosen, struct chassis_error *err)
{
    CHASSIS_TRY(check_data_are_free(d, chosen, err));
    return check_data_are_complete(d, whole, chosen, err);
}
