/* PUT /objects: the body goes to a partial file, which is synced and then renamed.
 *
 * The handlers run on the http thread. Each holds the call and posts one step to the threads for
 * files. The step resumes or answers the call.
 *
 * An upload holds a shared lock from before its last look at the execution until the rename.
 * Downloads wait for that. So all who read after Continue or the final report get the same file.
 */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "draco/rest/objects.h"
#include "os/disk.h"
#include "replica/step.h"

enum {
    SPACE_CHECK_BYTES = 1 << 20,
    SYNC_BYTES = 32 << 20, /* more in the page cache would hold up the syncs of the journal */
};

struct upload {
    struct chassis_call *call;
    struct draco_url_grant grant;
    uint64_t announced_bytes; /* 0 = unknown */
    uint64_t bytes;
    struct chassis_buf partial, piece;
    int fd; /* not of os/disk.h, which takes descriptors that are kept for the journal */
    int lock_fd;
    void (*step)(struct upload *u);
    struct chassis_task task, clean_up;
    struct replica_step barrier;
    int barrier_status;
};

static void run_step(struct chassis_task *task)
{
    struct upload *u = chassis_container_of(task, struct upload, task);
    struct chassis_call *call = u->call;
    objects_write_begin();
    u->step(u);
    objects_write_end();
    chassis_call_unref(call);
}

static void hold_for(struct upload *u, void (*step)(struct upload *u))
{
    chassis_call_hold(u->call);
    chassis_call_ref(u->call);
    u->step = step;
    u->task.run = run_step;
}

static void on_barrier(struct replica_step *barrier, const void *result,
                       const struct chassis_error *err)
{
    struct upload *u = chassis_container_of(barrier, struct upload, barrier);
    u->barrier_status = err != NULL ? err->code : 0;
    run_step(&u->task);
}

/* The step sees every change of the execution that has been acknowledged. */
static void after_barrier(struct upload *u, void (*step)(struct upload *u))
{
    hold_for(u, step);
    u->barrier = (struct replica_step){.done = on_barrier,
                                       .executor = draco_io_threads(),
                                       .timeout_ms = OBJECTS_BARRIER_S * UINT64_C(1000)};
    replica_step_barrier(chassis_call_data(u->call), &u->barrier);
}

/* False: the call was answered. */
static bool may_write(struct upload *u)
{
    struct draco_objects_state state = {0};
    struct chassis_error unread;
    int rc = u->barrier_status;
    rc = rc == 0 ? objects_read_state(u->grant.execution_id, &state, &unread) : rc;
    if (rc == CHASSIS_NOT_FOUND) {
        objects_refuse(u->call, 404, "[E110]: execution '%s' does not exist",
                       u->grant.execution_id);
    } else if (rc != 0) {
        objects_refuse(u->call, 503, "the execution cannot be read (%s): try again",
                       chassis_status_text(rc));
    } else if (!u->grant.output && !state.inputs_open) {
        objects_refuse(u->call, 409, "[E115]: the execution does not wait for inputs");
    } else if (u->grant.output && (!state.outputs_open || state.attempt != u->grant.attempt)) {
        objects_refuse(u->call, 409, "[E116]: attempt %" PRIu32 " is over", u->grant.attempt);
    } else {
        return true;
    }
    return false;
}

/* False: the call was answered. */
static bool disk_ok(struct upload *u, int rc)
{
    if (rc != 0) {
        bool full = rc == -ENOSPC || rc == -EDQUOT || rc == CHASSIS_NO_SPACE;
        chassis_log_warn(chassis_call_logger(u->call), "an object cannot be stored",
                         chassis_f_str("directory", draco_objects.root), chassis_f_code(rc));
        objects_refuse(u->call, full ? 507 : 500, "object '%s' cannot be stored: %s", u->grant.name,
                       full ? "the disk is full: delete executions, or try again later"
                            : chassis_status_text(rc));
    }
    return rc == 0;
}

static void create(struct upload *u)
{
    if (!may_write(u)) {
        return;
    }
    char name[CHASSIS_UUID_SIZE];
    chassis_uuid(name);
    chassis_buf_printf(&u->partial, "%s/%s", draco_objects.partial, name);
    int rc = objects_check_space(u->grant.output, u->announced_bytes);
    rc = rc == 0 && mkdir(draco_objects.partial, 0700) != 0 && errno != EEXIST ? -errno : rc;
    if (rc == 0) {
        u->fd = open((const char *)u->partial.data, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
        rc = u->fd < 0 ? -errno : 0;
    }
    if (disk_ok(u, rc)) {
        chassis_call_resume(u->call);
    }
}

static void write_piece(struct upload *u)
{
    uint64_t offset = u->bytes;
    u->bytes += u->piece.len;
    int rc = offset / SPACE_CHECK_BYTES != u->bytes / SPACE_CHECK_BYTES
                 ? objects_check_space(u->grant.output, 0)
                 : 0;
    while (rc == 0 && u->piece.len != 0) {
        ssize_t n = write(u->fd, u->piece.data, u->piece.len);
        rc = n < 0 && errno != EINTR ? -errno : 0;
        chassis_buf_consume(&u->piece, n > 0 ? (size_t)n : 0);
    }
    if (rc == 0 && offset / SYNC_BYTES != u->bytes / SYNC_BYTES && fdatasync(u->fd) != 0) {
        rc = -errno;
    }
    if (disk_ok(u, rc)) {
        chassis_call_resume(u->call);
    }
}

/* A file beside the object's folder: NFS does not share the locks of a directory. */
static int open_lock(const struct draco_url_grant *grant, int flags)
{
    char path[PATH_MAX];
    objects_file_path(draco_objects.root, grant, path);
    char *end = strrchr(path, '/');
    snprintf(end, sizeof path - (size_t)(end - path), ".lock");
    return open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | flags, 0600);
}

static int lock(struct upload *u)
{
    u->lock_fd = open_lock(&u->grant, O_CREAT);
    if (u->lock_fd < 0) {
        return -errno;
    }
    /* A file system without locks still takes uploads. */
    (void)fcntl(u->lock_fd, F_OFD_SETLK, &(struct flock){.l_type = F_RDLCK});
    return 0;
}

static void unlock(struct upload *u)
{
    if (u->lock_fd >= 0) {
        close(u->lock_fd);
        u->lock_fd = -1;
    }
}

bool objects_commit_pending(const struct draco_url_grant *grant)
{
    struct flock other = {.l_type = F_WRLCK};
    int fd = open_lock(grant, 0);
    if (fd < 0) {
        return false;
    }
    bool locked = fcntl(fd, F_OFD_GETLK, &other) == 0 && other.l_type != F_UNLCK;
    close(fd);
    return locked;
}

static void commit(struct upload *u)
{
    if (!may_write(u)) {
        return;
    }
    struct chassis_disk *disk = chassis_disk_posix();
    char path[PATH_MAX];
    objects_file_path(draco_objects.root, &u->grant, path);
    int rc = disk->ops->rename(disk, (const char *)u->partial.data, path);
    unlock(u);
    *strrchr(path, '/') = '\0';
    if (disk_ok(u, rc == 0 ? disk->ops->dir_sync(disk, path) : rc)) {
        chassis_http_answer(u->call, 201, NULL, chassis_view(NULL, 0));
    }
}

/* All that is slow comes before the last look at the execution. */
static void prepare_commit(struct upload *u)
{
    struct chassis_disk *disk = chassis_disk_posix();
    char path[PATH_MAX];
    objects_file_path(draco_objects.root, &u->grant, path);
    int rc = fdatasync(u->fd) == 0 ? 0 : -errno;
    for (char *p = path + strlen(draco_objects.root);
         rc == 0 && (p = strchr(p + 1, '/')) != NULL;) {
        *p = '\0';
        rc = disk->ops->mkdir(disk, path);
        *p = '/';
    }
    if (disk_ok(u, rc == 0 ? lock(u) : rc)) {
        after_barrier(u, commit);
    }
}

static void clean_up(struct chassis_task *task)
{
    struct upload *u = chassis_container_of(task, struct upload, clean_up);
    unlock(u);
    if (u->fd >= 0) {
        close(u->fd);
        unlink((const char *)u->partial.data); /* it is gone after a commit */
    }
    chassis_buf_fini(&u->partial);
    chassis_buf_fini(&u->piece);
    chassis_call_unref(u->call);
}

static void on_end(struct chassis_call *call, void *data)
{
    struct upload *u = data;
    chassis_call_ref(call);
    u->clean_up.run = clean_up;
    chassis_post(draco_io_threads(), &u->clean_up);
}

static void refuse_size(struct upload *u)
{
    objects_refuse(u->call, 413, "object '%s' may have at most %" PRIu64 " bytes (maxBytes)",
                   u->grant.name, u->grant.bytes_max);
}

static void put_open(struct chassis_call *call, const struct chassis_http_request *request)
{
    struct upload *u = chassis_call_state(call);
    const char *node, *length = chassis_call_metadata(call, "content-length");
    if (!objects_admit(call, request, &u->grant, &node)) {
        return;
    }
    u->call = call;
    u->fd = u->lock_fd = -1;
    u->announced_bytes = length != NULL ? strtoull(length, NULL, 10) : 0;
    if (!objects_are_here(node)) {
        objects_refuse(
            call, 404,
            "this is instance '%s': a proxy must send /objects/NODE/ to the instance NODE",
            draco_objects.node);
    } else if (chassis_call_metadata(call, "content-range") != NULL ||
               chassis_http_query(call, "comp") != NULL) {
        /* A range, or a block of an Azure client, would be taken for the whole. */
        objects_refuse(call, 400, "an object cannot be sent in parts: use one PUT");
    } else if (u->announced_bytes > u->grant.bytes_max) {
        refuse_size(u);
    } else {
        chassis_call_on_end(call, on_end, u);
        after_barrier(u, create);
    }
}

static void put_piece(struct chassis_call *call, struct chassis_view piece)
{
    struct upload *u = chassis_call_state(call);
    if (piece.len > u->grant.bytes_max - u->bytes) {
        refuse_size(u);
        return;
    }
    chassis_buf_append_view(&u->piece, piece);
    hold_for(u, write_piece);
    chassis_post(draco_io_threads(), &u->task);
}

static void put_end(struct chassis_call *call)
{
    struct upload *u = chassis_call_state(call);
    hold_for(u, prepare_commit);
    chassis_post(draco_io_threads(), &u->task);
}

const struct chassis_http_route objects_upload_route = {
    .method = "PUT",
    .path = "/objects",
    .runs_on = CHASSIS_ON_QUEUE,
    .state_bytes = sizeof(struct upload),
    .open = put_open,
    .piece = put_piece,
    .end = put_end,
};
