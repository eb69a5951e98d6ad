/* Removal of the folders whose execution no longer exists, and of files that have no row.
 *
 * A folder is made after its execution. So a linearizable read that follows the listing knows the
 * execution, unless it is gone for good.
 */
#include <dirent.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <sys/stat.h>
#include <unistd.h>

#include "consensus/clocks.h"
#include "draco/objects/keeper.h"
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
enum { ROW_WAIT_S = 3600 }; /* a file gets its row after it was synced */

struct sweep {
    struct draco_io io;
    bool in_grace;
    uint64_t n_removed;
    char names[BATCH][NAME_MAX + 1];
};

static struct chassis_timer timer;
static bool stopped;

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
    int64_t now_ns = chassis_consensus_time(chassis_consensus(draco_objects.chassis)).settled_ns;
    s->in_grace = seen_ns == 0 ||
                  now_ns - seen_ns < (int64_t)(draco_objects.restore_grace_ms * CHASSIS_NS_PER_MS);
    return rc;
}

static int catch_up(struct sweep *s)
{
    int rc = objects_catch_up(&s->io.error);
    return rc != 0 ? rc
                   : replica_store_read(chassis_consensus(draco_objects.chassis), read_grace, s,
                                        &s->io.error);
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

struct rows {
    struct draco_id id;
    struct chassis_buf uuids;
};

static int read_rows(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct rows *rows = data;
    return draco_read_file_uuids(txn, &rows->id, &rows->uuids, err);
}

static bool has_row(const struct rows *rows, const char *uuid)
{
    return rows->uuids.len != 0 &&
           memmem(rows->uuids.data, rows->uuids.len, uuid, DRACO_UUID_LEN) != NULL;
}

/* Uploads that were refused at their end, or replaced while this instance was away. */
static void remove_without_row(const char *id, const char *folder)
{
    struct rows rows = {0};
    int64_t old_s = chassis_wall_ns(chassis_clock_posix()) / (int64_t)CHASSIS_NS_PER_S - ROW_WAIT_S;
    bool known = draco_id_parse(chassis_view_str(id), &rows.id) &&
                 replica_store_read(draco_objects.replica->consensus, read_rows, &rows, NULL) == 0;
    DIR *dir = known ? opendir(folder) : NULL;
    for (struct dirent *entry; dir != NULL && (entry = readdir(dir)) != NULL;) {
        struct stat st;
        if (objects_is_uuid(entry->d_name) && !has_row(&rows, entry->d_name) &&
            fstatat(dirfd(dir), entry->d_name, &st, AT_SYMLINK_NOFOLLOW) == 0 &&
            st.st_ctime < old_s) {
            unlinkat(dirfd(dir), entry->d_name, 0);
        }
    }
    if (dir != NULL) {
        closedir(dir);
    }
    chassis_buf_fini(&rows.uuids);
}

static void remove_if_gone(struct sweep *s, const char *id)
{
    struct draco_summary state;
    struct chassis_error ignored = {0};
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%.255s", draco_objects.root, id);
    int rc = objects_read_state(id, &state, &ignored);
    if (rc == 0 && objects_are_replicated(NULL)) {
        remove_without_row(id, path);
    }
    if (rc != CHASSIS_NOT_FOUND) {
        return;
    }
    rc = chassis_os_remove_tree(path);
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
    objects_keeper_look_again();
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
