/* GET /objects. The threads for files read ahead until the call's queue is full. */
#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/json_text.h"
#include "draco/rest/objects.h"

enum { PIECE_BYTES = 64 * 1024, PIECES_PER_TASK = 16, COMMIT_WAIT_MS = 2 };

struct download {
    struct chassis_call *call;
    struct draco_url_grant grant;
    int fd;
    uint64_t offset, end;
    struct chassis_task task;
    atomic_uint wake_ups; /* not 0 while the task is posted or running */
};

/* One range of bytes (RFC 9110, 14.1.2). Anything else is answered with the whole object. */
static bool take_range(struct download *d)
{
    const char *range = chassis_call_metadata(d->call, "range");
    const char *dash =
        range != NULL && strncmp(range, "bytes=", 6) == 0 ? strchr(range, '-') : NULL;
    if (dash == NULL || chassis_call_metadata(d->call, "if-range") != NULL) {
        return false;
    }
    struct chassis_view from = chassis_view(range + 6, (size_t)(dash - range) - 6),
                        to = chassis_view_str(dash + 1);
    uint64_t first = 0, last = UINT64_MAX;
    if (from.len + to.len == 0 || (from.len != 0 && !text_parse_u64(from, UINT64_MAX, &first)) ||
        (to.len != 0 && !text_parse_u64(to, UINT64_MAX, &last)) || last < first) {
        return false;
    }
    if (from.len == 0) {
        d->offset = last < d->end ? d->end - last : 0;
    } else {
        d->offset = first;
        d->end = last < d->end ? last + 1 : d->end;
    }
    return true;
}

static void set_header(struct download *d, const char *name, const char *value)
{
    chassis_call_set_header(d->call, name, chassis_view_str(value));
}

static void begin(struct download *d)
{
    char path[PATH_MAX], range[80];
    struct stat st;
    objects_file_path(draco_objects.root, &d->grant, path);
    d->fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (d->fd < 0 || fstat(d->fd, &st) != 0) {
        int rc = -errno;
        objects_refuse(d->call, rc == -ENOENT ? 404 : 500, "object '%s' on instance '%s': %s",
                       d->grant.name, draco_objects.node, chassis_status_text(rc));
        return;
    }
    uint64_t size = d->end = (uint64_t)st.st_size;
    bool partial = take_range(d);
    if (partial && d->offset >= size) {
        snprintf(range, sizeof range, "bytes */%" PRIu64, size);
        set_header(d, "content-range", range);
        objects_refuse(d->call, 416, "the object has only %" PRIu64 " bytes", size);
        return;
    }
    if (partial) {
        snprintf(range, sizeof range, "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64, d->offset,
                 d->end - 1, size);
        set_header(d, "content-range", range);
    }
    set_header(d, "accept-ranges", "bytes");
    set_header(d, "cache-control", "no-store");
    set_header(d, "content-disposition",
               "attachment"); /* a browser must not run it as a page of Draco */
    chassis_http_begin_sized(d->call, partial ? 206 : 200, "application/octet-stream",
                             d->end - d->offset);
}

/* False: the client has to make room first. */
static bool send_piece(struct download *d)
{
    if (d->offset == d->end) {
        chassis_call_finish(d->call);
        return true;
    }
    uint8_t piece[PIECE_BYTES];
    uint64_t left = d->end - d->offset;
    ssize_t n =
        pread(d->fd, piece, left < sizeof piece ? (size_t)left : sizeof piece, (off_t)d->offset);
    int rc = n > 0   ? chassis_call_send_bytes(d->call, chassis_view(piece, (size_t)n))
             : n < 0 ? -errno
                     : CHASSIS_DATA_LOSS;
    if (rc == 0) {
        d->offset += (uint64_t)n;
    } else if (rc != CHASSIS_RESOURCE_EXHAUSTED) {
        chassis_call_fail(d->call, rc, "send object '%s': %s", d->grant.name,
                          chassis_status_text(rc));
    }
    return rc != CHASSIS_RESOURCE_EXHAUSTED;
}

static void run(struct chassis_task *task)
{
    struct download *d = chassis_container_of(task, struct download, task);
    unsigned seen = d->wake_ups;
    bool room = true;
    if (d->fd < 0 && !chassis_call_cancelled(d->call) && objects_commit_pending(&d->grant)) {
        poll(NULL, 0, COMMIT_WAIT_MS);
        chassis_post(draco_io_threads(), task); /* the upload may need this thread */
        return;
    }
    if (d->fd < 0) {
        begin(d);
    }
    for (int i = 0; i < PIECES_PER_TASK && room && !chassis_call_ended(d->call); i++) {
        room = send_piece(d);
    }
    if (chassis_call_ended(d->call)) {
        if (d->fd >= 0) {
            close(d->fd);
        }
        chassis_call_unref(d->call);
    } else if (room || atomic_fetch_sub(&d->wake_ups, seen) != seen) {
        chassis_post(draco_io_threads(), task);
    }
}

static void wake(struct chassis_call *call, void *data)
{
    struct download *d = data;
    if (d->wake_ups++ == 0) {
        chassis_post(draco_io_threads(), &d->task);
    }
}

static void get(struct chassis_call *call, const struct chassis_http_request *request)
{
    struct download *d = chassis_call_state(call);
    const char *node;
    if (objects_admit(call, request, &d->grant, &node)) {
        d->call = call;
        d->fd = -1;
        d->task.run = run;
        chassis_call_ref(call);
        chassis_call_on_writable(call, wake, d);
        chassis_call_on_cancel(call, wake, d);
        wake(call, d);
    }
}

const struct chassis_http_route objects_download_route = {
    .method = "GET",
    .path = "/objects",
    .runs_on = CHASSIS_ON_QUEUE,
    .state_bytes = sizeof(struct download),
    .lasting = true,
    .handle = get,
};
