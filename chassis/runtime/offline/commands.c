#include "runtime/offline/commands.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include "base/assert.h"
#include "consensus/recovery/verify.h"
#include "os/disk.h"
#include "os/files.h"
#include "runtime/arguments.h"
#include "runtime/cluster/node_data.h"
#include "runtime/internal.h"
#include "runtime/offline/key_digests.h"
#include "runtime/offline/project.h"

void offline_fault(const char *text, void *job)
{
    ((struct offline_job *)job)->faults++;
    printf("damaged: %s\n", text);
}

int offline_give_to_owner(const struct offline_job *job, const char *directory)
{
    size_t len = strlen(job->data_directory);
    bool inside = strncmp(directory, job->data_directory, len) == 0 && directory[len] == '/';
    return inside ? chassis_os_give_to_owner(job->data_directory, directory + len + 1)
                  : chassis_os_give_to_owner(directory, ".");
}

/* Reports the result of reading a key file. Only CHASSIS_CORRUPT is damage. */
static void report_key_file(const struct chassis_error *err, void *data)
{
    struct offline_job *job = data;
    if (err->code == CHASSIS_CORRUPT) {
        offline_fault(chassis_error_text(err), job);
    } else if (err->code != 0) {
        job->unchecked++;
        fprintf(stderr, "warning: not checked: %s\n", chassis_error_text(err));
    }
}

/* The code is 0 if the service has no keys. */
static struct chassis_error read_service_keys(struct chassis *c)
{
    struct chassis_error err = {0};
    bool failed = c->verify_keys != NULL && c->verify_keys(c, c->verify_keys_data, &err) != 0;
    return failed ? err : (struct chassis_error){0};
}

static void verify_key_files(struct offline_job *job)
{
    struct chassis_error of_secret = {0}, of_keys = read_service_keys(job->c);
    char secret[PATH_MAX];
    unsigned before = job->faults;
    cluster_secret_path(&job->c->settings, secret, sizeof secret);
    if (chassis_consensus_verify_secret(chassis_disk_posix(), job->consensus, secret, &of_secret) !=
        0) {
        report_key_file(&of_secret, job);
    }
    unsigned faults = job->faults, unchecked = job->unchecked;
    key_digests_verify(job->c, report_key_file, job);
    if (job->faults == faults && (job->unchecked == unchecked || of_keys.code == CHASSIS_CORRUPT)) {
        report_key_file(&of_keys, job); /* otherwise the same file would be named twice */
    }
    if (job->faults != before) {
        printf("repair: see the section Verify in docs/guide/recovery.md\n");
    }
}

void chassis_runtime_with_key_verifier(struct chassis *c, runtime_key_verifier *verify, void *data)
{
    CHASSIS_ASSERT(c->verify_keys == NULL);
    c->verify_keys = verify;
    c->verify_keys_data = data;
}

static int verify(const struct offline_storage *storage, struct offline_job *job)
{
    struct chassis_disk *disk = chassis_disk_posix();
    struct chassis_file *lock = NULL;
    const char *directory = storage->directory(job);
    if (node_data_is_empty(directory)) { /* a failed restore leaves an empty directory */
        fprintf(stderr,
                "no data in '%s': they are lost, or --" OFFLINE_DATA_KEY
                " must name another directory\n",
                directory == job->consensus ? job->data_directory : directory);
        return 1;
    }
    if (access(job->consensus, W_OK) != 0 && errno != ENOENT) { /* its files open for writing */
        fprintf(stderr, "cannot check '%s': %s; check a copy that can be written\n", job->consensus,
                chassis_status_text(-errno));
        return 1;
    }
    int rc = disk->ops->lock(disk, directory, &lock);
    if (rc != 0) {
        fprintf(stderr, "cannot lock '%s': %s%s\n", directory, chassis_status_text(rc),
                rc == -EBUSY ? " (is the node running? stop it first)" : "");
        return 1;
    }
    storage->verify(job);
    verify_key_files(job);
    disk->ops->close(lock);
    (void)offline_give_to_owner(job, directory); /* lock files */
    if (job->faults != 0) {
        return 1;
    }
    printf("sound: '%s'\n", directory);
    if (job->unchecked != 0) {
        printf("not checked: the keys in the warnings, so the node may not start\n");
    }
    return 0;
}

/* Reads standard input, and waits even if the caller has made it non-blocking. */
static ssize_t read_input(void *piece, size_t size)
{
    ssize_t len;
    while ((len = read(STDIN_FILENO, piece, size)) < 0 && (errno == EAGAIN || errno == EINTR)) {
        (void)poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, -1);
    }
    return len;
}

static int copy_input(FILE *copy, const char *path, struct chassis_error *err)
{
    char piece[1 << 16];
    size_t total = 0;
    ssize_t len;
    while ((len = read_input(piece, sizeof piece)) > 0) {
        if (fwrite(piece, 1, (size_t)len, copy) != (size_t)len || fflush(copy) != 0) {
            return chassis_error_code(err, -errno, "write '%s'", path);
        }
        total += (size_t)len;
    }
    if (len < 0) {
        return chassis_error_code(err, -errno, "read standard input");
    }
    return total != 0 ? 0
                      : chassis_error_set(err, CHASSIS_CONFIG,
                                          "standard input is empty: kubectl exec and docker exec "
                                          "pass it on only with -i");
}

/* Restores from a copy of standard input in the data directory, because a backup is read twice. The
 * copy has a fixed name, so the next attempt replaces one that a kill has left behind. */
static int restore_input(const struct offline_storage *storage, struct offline_job *job,
                         struct chassis_error *err)
{
    char path[PATH_MAX];
    if (isatty(STDIN_FILENO)) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "--restore - reads a backup, and standard input is a terminal");
    }
    snprintf(path, sizeof path, "%s/standard-input", job->data_directory);
    (void)unlink(path);
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    FILE *copy = fd >= 0 ? fdopen(fd, "w") : NULL;
    if (copy == NULL) {
        return chassis_error_code(err, -errno, "create '%s'", path);
    }
    int rc = copy_input(copy, path, err);
    fclose(copy);
    if (rc == 0) {
        struct offline_job from_copy = *job;
        from_copy.file = path;
        rc = storage->restore(&from_copy, err);
    }
    (void)unlink(path);
    return rc;
}

/* Comes before the refusal of existing data, whose advice is to move them away. */
static int check_node_is_stopped(const char *directory, struct chassis_error *err)
{
    struct chassis_disk *disk = chassis_disk_posix();
    struct chassis_file *lock;
    int rc = disk->ops->lock(disk, directory, &lock);
    if (rc == 0) {
        disk->ops->close(lock);
    }
    return rc != -EBUSY
               ? 0
               : chassis_error_set(err, rc, "'%s' is in use by another process: stop it first",
                                   directory);
}

/* The parents of an absolute path are not made, because they may be a volume that is not mounted. */
static int check_parent(const char *directory, struct chassis_error *err)
{
    char parent[PATH_MAX];
    snprintf(parent, sizeof parent, "%s", directory);
    const char *folder = dirname(parent);
    return directory[0] == '/' && access(folder, F_OK) != 0 && errno == ENOENT
               ? chassis_error_set(err, -ENOENT, "there is no '%s': mount or create it first",
                                   folder)
               : 0;
}

/* A mark keeps a node from starting empty after a failure or a kill. Data that are there already get
 * none, because the storage refuses to replace them. */
static int restore_under_mark(const struct offline_storage *storage, struct offline_job *job,
                              struct chassis_error *err)
{
    struct chassis_disk *disk = chassis_disk_posix();
    char mark[PATH_MAX];
    snprintf(mark, sizeof mark, "%s/" NODE_DATA_RESTORING, job->data_directory);
    int rc = disk->ops->mkdir(disk, job->data_directory);
    if (rc < 0) {
        return chassis_error_code(err, rc, "make directory '%s'", job->data_directory);
    }
    if (node_data_is_empty(job->consensus) && node_data_is_empty(storage->directory(job))) {
        CHASSIS_TRY(chassis_disk_replace_file(disk, mark, chassis_view_str(""), err));
    }
    CHASSIS_TRY(strcmp(job->file, "-") == 0 ? restore_input(storage, job, err)
                                            : storage->restore(job, err));
    rc = unlink(mark) == 0 ? disk->ops->dir_sync(disk, job->data_directory) : -errno;
    return rc == 0 || rc == -ENOENT ? 0 : chassis_error_code(err, rc, "remove '%s'", mark);
}

static int check_and_restore(const struct offline_storage *storage, struct offline_job *job,
                             struct chassis_error *err)
{
    if (offline_check_project(job, storage->directory(job), err) != 0 ||
        check_parent(job->data_directory, err) != 0 ||
        check_node_is_stopped(job->consensus, err) != 0) {
        return err->code;
    }
    return restore_under_mark(storage, job, err);
}

static int restore(const struct offline_storage *storage, struct offline_job *job)
{
    struct chassis_error err = {0};
    int rc = check_and_restore(storage, job, &err);
    if (rc == 0) {
        err = read_service_keys(job->c); /* they are not in a backup */
        if (err.code == CHASSIS_CORRUPT || err.code == CHASSIS_NOT_FOUND) {
            fprintf(stderr, "%s: warning: before the start, repair this: %s\n", job->c->name,
                    chassis_error_text(&err));
        }
        return 0;
    }
    fprintf(stderr, "%s: not restored: %s\n", job->c->name, chassis_error_text(&err));
    return rc == CHASSIS_CONFIG ? 2 : 1;
}

int offline_run(struct chassis *c, const struct offline_storage *storage, const void *data)
{
    struct offline_job job = {.c = c, .data = data};
    job.file = chassis_runtime_take_value(&c->argc, c->argv, "--restore");
    if (storage->takes_id) {
        job.id = chassis_runtime_take_value(&c->argc, c->argv, "--restore-id");
    }
    bool verifies = chassis_runtime_take_flag(&c->argc, c->argv, "--verify");
    job.repair = verifies && chassis_runtime_take_flag(&c->argc, c->argv, "--repair");
    if (job.repair && !storage->takes_repair) {
        fprintf(stderr,
                "%s: --repair is for a service with a store: run --verify alone, which says how to "
                "repair\n",
                c->name);
        runtime_free(c);
        return 2;
    }
    if (job.file == NULL && !verifies) {
        return chassis_run(c);
    }
    if (job.file != NULL && verifies) {
        fprintf(stderr,
                "%s: warning: --verify is ignored: --restore checks the file, and restores it\n",
                c->name);
    }
    int code = runtime_load(c);
    if (code < 0) {
        job.data_directory = c->settings.data_directory;
        snprintf(job.consensus, sizeof job.consensus, "%s/consensus", job.data_directory);
        code = job.file != NULL ? restore(storage, &job) : verify(storage, &job);
    }
    runtime_free(c);
    return code;
}
