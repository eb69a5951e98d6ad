/* Removal of the folders whose execution no longer exists.
 *
 * A folder is made after its execution. So a linearizable read that follows the listing knows the
 * execution, unless it is gone for good.
 */
#include <dirent.h>
#include <fnmatch.h>

#include "draco/executions/read.h"
#include "draco/objects/storage.h"
#include "os/future.h"
#include "os/os.h"
#include "replica/store.h"
#include "os/files.h"

#define UUID_PATTERN                                                                               \
    "????????"                                                                                     \
    "-????"                                                                                        \
    "-????"                                                                                        \
    "-????"                                                                                        \
    "-????????????" /* in parts, against trigraphs */

enum { BATCH = 256, FIRST_SWEEP_MS = 60000 };

struct sweep {
    struct draco_io io;
    struct chassis_read barrier;
    struct chassis_future *passed;
    bool in_grace;
    uint64_t n_removed;
    char names[BATCH][NAME_MAX + 1];
};

static struct chassis_timer timer;
static bool stopped;

static void on_barrier(struct chassis_read *barrier)
{
    chassis_future_done(chassis_container_of(barrier, struct sweep, barrier)->passed);
}

/* A backup does not know the newest executions. Their files stay for a while. */
static int read_grace(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct sweep *s = data;
    struct chassis_consensus_status status;
    struct draco_totals totals;
    chassis_consensus_status(chassis_consensus(draco_objects.chassis), &status);
    int rc = draco_read_totals(txn, &totals, err);
    bool seen = chassis_view_eq(totals.cluster_id,
                                chassis_view(status.cluster_id, sizeof status.cluster_id));
    int64_t seen_ns = seen ? (int64_t)(totals.first_seen_ms * CHASSIS_NS_PER_MS) : 0;
    s->in_grace = seen_ns == 0 || chassis_wall_ns(chassis_clock_posix()) - seen_ns <
                                      (int64_t)(draco_objects.restore_grace_ms * CHASSIS_NS_PER_MS);
    return rc;
}

static int catch_up(struct sweep *s)
{
    struct chassis_consensus *consensus = chassis_consensus(draco_objects.chassis);
    s->passed = chassis_future_new();
    s->barrier = (struct chassis_read){.timeout_ns = OBJECTS_BARRIER_S * CHASSIS_NS_PER_S,
                                       .executor = chassis_loop(draco_objects.chassis),
                                       .done = on_barrier};
    chassis_consensus_read(consensus, &s->barrier);
    chassis_future_wait(s->passed);
    return s->barrier.status != 0
               ? chassis_error_code(&s->io.error, s->barrier.status, "read the executions")
               : replica_store_read(consensus, read_grace, s, &s->io.error);
}

/* What is not named like an execution is somebody else's. */
static size_t list_batch(struct sweep *s, DIR *dir)
{
    size_t n = 0;
    for (struct dirent *entry; n < BATCH && (entry = readdir(dir)) != NULL;) {
        if (fnmatch(UUID_PATTERN "_" UUID_PATTERN "_*_" UUID_PATTERN, entry->d_name, 0) == 0) {
            snprintf(s->names[n++], sizeof s->names[0], "%s", entry->d_name);
        }
    }
    return n;
}

static void remove_if_gone(struct sweep *s, const char *id)
{
    struct draco_objects_state state;
    struct chassis_error ignored = {0};
    if (objects_read_state(id, &state, &ignored) != CHASSIS_NOT_FOUND) {
        return;
    }
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%.255s", draco_objects.root, id);
    int rc = chassis_os_remove_tree(path);
    s->n_removed += rc == 0;
    if (rc != 0) {
        chassis_error_code(&s->io.error, rc, "remove '%s'", path);
    }
}

static void sweep(void *op)
{
    struct sweep *s = op;
    DIR *dir = opendir(draco_objects.root);
    if (dir == NULL) {
        chassis_error_code(&s->io.error, -errno, "list '%s'", draco_objects.root);
        return;
    }
    for (size_t n;
         !s->io.abandoned && (n = list_batch(s, dir)) != 0 && catch_up(s) == 0 && !s->in_grace;) {
        for (size_t i = 0; i < n && !s->io.abandoned; i++) {
            remove_if_gone(s, s->names[i]);
        }
    }
    closedir(dir);
}

static void on_swept(void *op, const struct chassis_error *err)
{
    const struct sweep *s = op;
    if (stopped || (err != NULL && err->code == CHASSIS_SHUTTING_DOWN)) {
        return;
    }
    if (err != NULL) {
        chassis_log_warn(chassis_logger(draco_objects.chassis),
                         "old objects stay until the next sweep", chassis_f_err(err));
    } else {
        chassis_counter_add(chassis_counter("draco_objects_sweeps_total",
                                            "Searches for old objects that ended without an error.",
                                            NULL, 0),
                            1);
    }
    chassis_counter_add(chassis_counter("draco_objects_removed_total",
                                        "Executions whose files were deleted.", NULL, 0),
                        s->n_removed);
    chassis_post_after(chassis_loop(draco_objects.chassis), &timer,
                       draco_objects.sweep_ms * CHASSIS_NS_PER_MS);
}

static void on_timer(struct chassis_timer *t)
{
    draco_io_start_work(draco_io_new(sizeof(struct sweep), on_swept, NULL), sweep, draco_io_finish);
}

/* The first sweep comes soon, or an instance that restarts often would never have one. */
void objects_sweep_start(void)
{
    uint64_t ms = draco_objects.sweep_ms < FIRST_SWEEP_MS ? draco_objects.sweep_ms : FIRST_SWEEP_MS;
    timer.run = on_timer;
    chassis_post_after(chassis_loop(draco_objects.chassis), &timer, ms * CHASSIS_NS_PER_MS);
}

void objects_sweep_stop(void)
{
    stopped = true;
    chassis_cancel(chassis_loop(draco_objects.chassis), &timer);
}
