/* From files by path to files that every member keeps: after an upgrade, or when a lone instance
 * gets a second member.
 *
 * A file by path is removed only after this node's store shows its row. So a reader that looks at the
 * path first and then for the row finds one of them.
 */
#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/json_text.h"
#include "draco/objects/keeper.h"
#include "draco/objects/spread.h"
#include "os/disk.h"
#include "os/future.h"
#include "replica/step.h"

static atomic_bool replicated;
static atomic_uint renames_by_path;

static int read_replicated(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    uint64_t files = 0;
    int r = replica_store_counter(txn, &draco_meta, DRACO_COUNTER_FILES, &files, err);
    *(bool *)data = files != 0 || draco_is_taken_over(txn, chassis_view_str(draco_objects.node));
    return r;
}

bool objects_are_replicated(const char *node)
{
    struct chassis_consensus *consensus = chassis_consensus(draco_objects.chassis);
    if (replicated || draco_objects.shared) {
        return replicated;
    }
    bool now = node != NULL && strcmp(node, DRACO_OBJECTS_EVERYWHERE) == 0;
    if (chassis_consensus_version(consensus) < DRACO_VERSION_3) {
        return false;
    }
    now = now || !objects_alone();
    if (now || (replica_store_read(consensus, read_replicated, &now, NULL) == 0 && now)) {
        replicated = true;
    }
    return replicated;
}

bool objects_by_path_begin(void)
{
    renames_by_path++;
    if (replicated) {
        renames_by_path--;
        return false;
    }
    return true;
}

void objects_by_path_end(void)
{
    renames_by_path--;
}

/* --- one file --- */

struct write {
    struct replica_step step;
    struct chassis_future *future;
};

static void on_written(struct replica_step *step, const void *result,
                       const struct chassis_error *err)
{
    chassis_future_complete(err != NULL ? err->code : 0, err != NULL ? err->text : "",
                            chassis_container_of(step, struct write, step)->future);
}

static int write_and_wait(const struct record_layout *layout, const void *command,
                          struct chassis_error *err)
{
    struct write w = {
        {on_written, .timeout_ms = OBJECTS_BARRIER_S * UINT64_C(1000), .visible = true},
        chassis_future_new()};
    replica_step_write(draco_objects.replica, &w.step, layout, command);
    return chassis_future_wait_for(w.future, UINT64_MAX, "", err);
}

/* The file keeps its path until it has its row. */
static int link_as(const char *path, const struct objects_file *file)
{
    struct chassis_disk *disk = chassis_disk_posix();
    char name[PATH_MAX];
    objects_file_where(draco_objects.root, file, name);
    if (link(path, name) != 0) {
        return -errno;
    }
    *strrchr(name, '/') = '\0';
    return disk->ops->dir_sync(disk, name);
}

static int give_row(const struct draco_url_grant *grant, const char *path, int fd,
                    struct objects_file *file, struct chassis_error *err)
{
    struct objects_spread *spread;
    int rc = objects_spread_new(file, true, fd, &spread);
    if (rc != 0) {
        return chassis_error_code(err, rc, "open it");
    }
    struct chassis_future *synced = chassis_future_new();
    objects_spread_offer(spread, file->size, file->sha256);
    objects_spread_wait(spread, chassis_future_complete, synced);
    rc = chassis_future_wait_for(synced, UINT64_MAX, "", err);
    if (rc == 0 && (rc = link_as(path, file)) != 0) {
        chassis_error_code(err, rc, "make a hard link to it");
    }
    struct draco_store_file command = {objects_row_of(grant), true};
    command.file.uuid = chassis_view_str(file->uuid);
    command.file.size = file->size;
    command.file.sha256 = chassis_view(file->sha256, sizeof file->sha256);
    rc = rc == 0 ? write_and_wait(&draco_store_file_layout, &command, err) : rc;
    objects_spread_end(spread, rc == 0);
    return rc;
}

struct walk {
    const atomic_bool *stop;
    struct draco_url_grant grant;
    struct chassis_error *err;
};

static int take_file(struct walk *w, const char *name)
{
    char path[PATH_MAX];
    struct objects_file file = {0};
    struct stat st;
    w->grant.name = name;
    objects_file_path(draco_objects.root, &w->grant, path);
    if (!draco_url_grant_valid(&w->grant) || lstat(path, &st) != 0 || !S_ISREG(st.st_mode)) {
        return 0; /* somebody else's */
    }
    int rc = objects_file_find(&w->grant, &file, w->err);
    if (rc == CHASSIS_NOT_FOUND) {
        snprintf(file.execution_id, sizeof file.execution_id, "%s", w->grant.execution_id);
        chassis_uuid(file.uuid);
        file.size = (uint64_t)st.st_size;
        int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
        rc = fd < 0 ? -errno : objects_file_hash(fd, w->stop, &file);
        rc = rc == 0 ? give_row(&w->grant, path, fd, &file, w->err)
                     : chassis_error_code(w->err, rc, "read it");
        if (fd >= 0) {
            close(fd);
        }
    }
    if (rc == 0) {
        unlink(path);
    }
    /* The execution was deleted meanwhile, or the object was uploaded again. */
    bool obsolete = rc == CHASSIS_NOT_FOUND || rc == -ENOENT || rc == CHASSIS_ALREADY_EXISTS;
    return rc == 0 || obsolete ? 0 : chassis_error_wrap(w->err, "'%s'", path);
}

/* --- all files --- */

/* A folder that is not there is empty. */
static int each_entry(struct walk *w, const char *folder, int (*each)(struct walk *, const char *))
{
    DIR *dir = opendir(folder);
    if (dir == NULL) {
        return errno == ENOENT || errno == ENOTDIR
                   ? 0
                   : chassis_error_code(w->err, -errno, "list '%s'", folder);
    }
    int rc = 0;
    for (struct dirent *entry; rc == 0 && (entry = readdir(dir)) != NULL;) {
        rc = *w->stop ? chassis_error_code(w->err, CHASSIS_SHUTTING_DOWN, "list '%s'", folder)
                      : each(w, entry->d_name);
    }
    closedir(dir);
    return rc;
}

static int take_attempt(struct walk *w, const char *name)
{
    char folder[PATH_MAX];
    uint64_t attempt;
    if (!text_parse_u64(chassis_view_str(name), UINT32_MAX, &attempt)) {
        return 0;
    }
    w->grant.attempt = (uint32_t)attempt;
    snprintf(folder, sizeof folder, "%s/%.255s/output/%.255s", draco_objects.root,
             w->grant.execution_id, name);
    return each_entry(w, folder, take_file);
}

static int take_execution(struct walk *w, const char *id)
{
    char folder[PATH_MAX];
    struct draco_summary execution;
    int rc = objects_read_state(id, &execution, w->err);
    if (rc != 0) {
        return rc == CHASSIS_NOT_FOUND ? 0 : rc; /* it is left to the sweep */
    }
    w->grant = (struct draco_url_grant){.execution_id = id};
    snprintf(folder, sizeof folder, "%s/%.255s/input", draco_objects.root, id);
    rc = each_entry(w, folder, take_file);
    w->grant.output = true;
    snprintf(folder, sizeof folder, "%s/%.255s/output", draco_objects.root, id);
    return rc == 0 ? each_entry(w, folder, take_attempt) : rc;
}

static int read_done(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    return draco_is_taken_over(txn, chassis_view_str(draco_objects.node));
}

int objects_take_over(const atomic_bool *stop, struct chassis_error *err)
{
    struct walk w = {stop, .err = err};
    if (renames_by_path != 0) {
        return chassis_error_set(err, CHASSIS_BUSY, "an upload is being renamed");
    }
    int rc = objects_catch_up(err);
    rc = rc == 0 ? each_entry(&w, draco_objects.root, take_execution) : rc;
    if (rc != 0 ||
        replica_store_read(draco_objects.replica->consensus, read_done, NULL, err) == 1) {
        return rc;
    }
    return write_and_wait(&draco_taken_over_layout,
                          &(struct draco_taken_over){chassis_view_str(draco_objects.node)}, err);
}
