/* GET /objects. The threads for files read ahead until the call's queue is full.
 * A file that this member lacks is relayed from another one. An inline output comes from the store. */
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "draco/objects/keeper.h"
#include "draco/objects/remote.h"
#include "draco/rest/objects.h"
#include "http/files/conditions.h"
#include "replica/step.h"

enum { PIECE_BYTES = 64 * 1024, PIECES_PER_TASK = 16, COMMIT_WAIT_MS = 2 };

enum source {
    SOURCE_UNKNOWN,
    SOURCE_DISK,
    SOURCE_MEMBER,
    SOURCE_INLINE,
};

struct download {
    struct chassis_call *call;
    struct draco_url_grant grant;
    const char *node; /* that the URL names */
    struct replica_step barrier;
    bool stale; /* this node's store may lack rows */
    enum source source;
    struct http_selection selection;
    bool begun; /* the answer */
    int fd;
    struct chassis_buf content;    /* of an inline output */
    struct objects_remote *remote; /* NULL for a file by path */
    struct chassis_error relay_failure;
    struct chassis_digest *digest; /* if all of a file with a row is sent */
    uint64_t size, offset, end, hashed;
    struct chassis_task task;
    atomic_uint wake_ups; /* not 0 while the task is posted or running, or a piece is awaited */
};

static void set_header(struct download *d, const char *name, const char *value)
{
    chassis_call_set_header(d->call, name, chassis_view_str(value));
}

static void set_content_range(struct download *d)
{
    char range[HTTP_CONTENT_RANGE_SIZE];
    if (http_format_content_range(d->selection, d->size, range)) {
        set_header(d, "content-range", range);
    }
}

/* An object has no validator, so no If-Range matches. */
static void select_range(struct download *d)
{
    bool is_conditional = chassis_call_metadata(d->call, "if-range") != NULL;
    d->selection =
        http_select_range(is_conditional ? NULL : chassis_call_metadata(d->call, "range"), d->size);
    d->offset = d->selection.offset;
    d->end = d->offset + d->selection.bytes;
}

static int open_file(struct download *d, const char *path)
{
    struct stat st;
    if (d->fd >= 0) {
        close(d->fd);
    }
    d->fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (d->fd < 0 || fstat(d->fd, &st) != 0) {
        return -errno;
    }
    d->size = (uint64_t)st.st_size;
    return 0;
}

static void on_relayed(int status, const char *text, void *data)
{
    struct download *d = data;
    if (status != 0) {
        chassis_error_set(&d->relay_failure, status, "%s", text);
    }
    chassis_post(objects_threads_of(&d->grant), &d->task);
}

static bool may_be_inline(const struct download *d)
{
    return d->grant.output && d->grant.store == NULL;
}

/* The row comes second, because a file by path may be taken over meanwhile. */
static int find_file(struct download *d)
{
    char path[PATH_MAX];
    struct objects_file file;
    objects_file_path(objects_root_of(&d->grant), &d->grant, path);
    int rc = open_file(d, path);
    bool shared_later = draco_objects.shared && rc == -ENOENT; /* members have kept it before */
    int row = d->grant.store == NULL && (shared_later || objects_are_replicated(d->node))
                  ? objects_file_find(&d->grant, &file, NULL)
                  : CHASSIS_NOT_FOUND;
    d->source = SOURCE_DISK;
    if (row != 0) {
        return row == CHASSIS_NOT_FOUND ? rc : row;
    }
    d->remote = chassis_base_alloc(sizeof *d->remote);
    *d->remote = (struct objects_remote){file, on_relayed, .data = d};
    objects_file_where(draco_objects.root, &file, path);
    if (open_file(d, path) != 0 || d->size != file.size || objects_keeper_distrusts(&file)) {
        d->source = SOURCE_MEMBER;
        d->size = file.size;
    }
    return 0;
}

static int find_source(struct download *d)
{
    int rc = may_be_inline(d) ? objects_read_inline(&d->grant, &d->content) : CHASSIS_NOT_FOUND;
    if (rc == CHASSIS_NOT_FOUND) {
        return find_file(d);
    }
    d->source = SOURCE_INLINE;
    d->size = d->content.len;
    return rc;
}

static void prepare(struct download *d)
{
    int rc = find_source(d);
    if (rc != 0 && d->grant.store != NULL && !objects_store_ready(d->call, &d->grant, true)) {
        return;
    }
    if (rc == -ENOENT && d->stale &&
        (may_be_inline(d) || objects_are_replicated(d->node) || !objects_are_here(d->node))) {
        objects_refuse(
            d->call, 503,
            "instance '%s' does not know object '%s', and has no leader to ask: try again",
            draco_objects.node, d->grant.name);
        return;
    }
    if (rc != 0) {
        objects_refuse(d->call, rc == -ENOENT ? 404 : 500, "object '%s' on instance '%s': %s",
                       d->grant.name, draco_objects.node, chassis_status_text(rc));
        return;
    }
    uint64_t size = d->size;
    select_range(d);
    if (d->selection.status == 416) {
        set_content_range(d);
        objects_refuse(d->call, 416, "the object has only %" PRIu64 " bytes", size);
    } else if (d->remote != NULL && d->offset == 0 && d->end == size) {
        d->digest = chassis_digest_new();
    }
}

static void begin(struct download *d)
{
    d->begun = true;
    set_content_range(d);
    set_header(d, "accept-ranges", "bytes");
    set_header(d, "cache-control", "no-store");
    set_header(d, "content-disposition",
               "attachment"); /* a browser must not run it as a page of Draco */
    chassis_http_begin_sized(d->call, d->selection.status, "application/octet-stream",
                             d->end - d->offset);
}

static void fail(struct download *d, int rc, const char *why)
{
    if (d->begun) {
        chassis_call_fail(d->call, rc, "send object '%s': %s", d->grant.name, why);
    } else {
        unsigned status = rc == CHASSIS_NOT_FOUND ? 404 : rc == CHASSIS_UNAVAILABLE ? 503 : 500;
        objects_refuse(d->call, status, "object '%s' on instance '%s': %s", d->grant.name,
                       draco_objects.node, why);
    }
}

/* A damaged file loses its last piece, so no client takes it for whole. False: the call has ended. */
static bool check_piece(struct download *d, struct chassis_view piece)
{
    uint8_t hash[DRACO_HASH_LEN];
    if (d->digest == NULL || d->offset < d->hashed) {
        return true;
    }
    chassis_digest_add(d->digest, piece);
    d->hashed += piece.len;
    if (d->hashed != d->size) {
        return true;
    }
    chassis_digest_end(d->digest, hash);
    bool sound = memcmp(hash, d->remote->file.sha256, sizeof hash) == 0;
    if (!sound && d->source == SOURCE_DISK) {
        objects_keeper_damaged(&d->remote->file);
    }
    if (!sound) {
        fail(d, CHASSIS_UNAVAILABLE, "the copy is damaged: try again");
    }
    return sound;
}

enum progress { SENT, NO_ROOM, RELAYING };

static enum progress send_piece(struct download *d)
{
    uint8_t room[PIECE_BYTES];
    uint64_t left = d->end - d->offset;
    struct chassis_view piece = {room, left < sizeof room ? (size_t)left : sizeof room};
    if (d->source == SOURCE_MEMBER && left != 0) {
        piece = chassis_buf_view(&d->remote->piece);
        if (d->relay_failure.code != 0) {
            fail(d, d->relay_failure.code, d->relay_failure.text);
            return SENT;
        }
        if (piece.len == 0) {
            objects_remote_read(d->remote, d->offset, d->end);
            return RELAYING;
        }
    } else if (d->source == SOURCE_INLINE && left != 0) {
        piece.data = d->content.data + d->offset;
    } else if (left != 0) {
        ssize_t n = pread(d->fd, room, piece.len, (off_t)d->offset);
        if (n != (ssize_t)piece.len) {
            int rc = n < 0 ? -errno : CHASSIS_DATA_LOSS;
            fail(d, rc, chassis_status_text(rc));
            return SENT;
        }
    }
    if (left != 0 && !check_piece(d, piece)) {
        return SENT;
    }
    if (!d->begun) {
        begin(d);
    }
    if (left == 0) {
        chassis_call_finish(d->call);
        return SENT;
    }
    int rc = chassis_call_send_bytes(d->call, piece);
    if (rc == 0) {
        d->offset += piece.len;
        if (d->source == SOURCE_MEMBER) {
            chassis_buf_clear(&d->remote->piece);
        }
    } else if (rc != CHASSIS_RESOURCE_EXHAUSTED) {
        fail(d, rc, chassis_status_text(rc));
    }
    return rc == CHASSIS_RESOURCE_EXHAUSTED ? NO_ROOM : SENT;
}

static void clean_up(struct download *d)
{
    if (d->fd >= 0) {
        close(d->fd);
    }
    if (d->remote != NULL) {
        chassis_buf_fini(&d->remote->piece);
        free(d->remote);
    }
    chassis_buf_fini(&d->content);
    chassis_digest_free(d->digest);
    chassis_call_unref(d->call);
}

static void run(struct chassis_task *task)
{
    struct download *d = chassis_container_of(task, struct download, task);
    unsigned seen = d->wake_ups;
    enum progress progress = SENT;
    if (d->source == SOURCE_UNKNOWN) {
        if (!chassis_call_cancelled(d->call) && objects_commit_pending(&d->grant)) {
            poll(NULL, 0, COMMIT_WAIT_MS);
            chassis_post(objects_threads_of(&d->grant), task); /* the upload may need this thread */
            return;
        }
        prepare(d);
    }
    for (int i = 0; i < PIECES_PER_TASK && progress == SENT && !chassis_call_ended(d->call); i++) {
        progress = send_piece(d);
    }
    if (progress == RELAYING) {
        return; /* the task may be running again already */
    }
    if (chassis_call_ended(d->call)) {
        clean_up(d);
    } else if (progress == SENT || atomic_fetch_sub(&d->wake_ups, seen) != seen) {
        chassis_post(objects_threads_of(&d->grant), task);
    }
}

static void wake(struct chassis_call *call, void *data)
{
    struct download *d = data;
    if (d->wake_ups++ == 0) {
        chassis_post(objects_threads_of(&d->grant), &d->task);
    }
}

static void on_barrier(struct replica_step *barrier, const void *result,
                       const struct chassis_error *err)
{
    struct download *d = chassis_container_of(barrier, struct download, barrier);
    d->stale = err != NULL;
    run(&d->task);
}

/* Another member may have taken the upload, and a report is answered before the store shows it.
 * Without a leader this node's store has to do. */
static void get(struct chassis_call *call, const struct chassis_http_request *request)
{
    struct download *d = chassis_call_state(call);
    struct chassis_consensus_status status;
    if (!objects_admit(call, request, &d->grant, &d->node)) {
        return;
    }
    d->call = call;
    d->fd = -1;
    d->task.run = run;
    d->wake_ups = 1;
    chassis_call_ref(call);
    chassis_call_on_writable(call, wake, d);
    chassis_call_on_cancel(call, wake, d);
    chassis_consensus_status(draco_objects.replica->consensus, &status);
    bool rows = may_be_inline(d) ||
                (!draco_objects.shared && d->grant.store == NULL &&
                 (status.n_members > 1 || strcmp(d->node, DRACO_OBJECTS_EVERYWHERE) == 0));
    if (rows && status.leader_id != 0) {
        d->barrier = (struct replica_step){on_barrier, .executor = objects_threads_of(&d->grant),
                                           .timeout_ms = OBJECTS_BARRIER_S * UINT64_C(1000)};
        replica_step_barrier(draco_objects.replica, &d->barrier);
    } else {
        d->stale = rows;
        chassis_post(objects_threads_of(&d->grant), &d->task);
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
