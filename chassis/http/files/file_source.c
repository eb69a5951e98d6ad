/* A file as the source of an answer. The connection's thread reads it when the socket has room.
 *
 * That thread serves others too, so it should not wait for the disk. It goes through the file in windows.
 * A worker first loads a window that is not in the page cache.
 *
 * On a remote file system, such as NFS or FUSE, any call may wait for a server, even close or a read of
 * cached bytes. There workers make all calls, and the connection's thread sends a copy of the window. */
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/sendfile.h>
#include <sys/statfs.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/hash.h"
#include "http/disk_jobs.h"
#include "http/files/files.h"
#include "http/internal.h"
#include "rpc/server_impl.h"

enum {
    WINDOW_BYTES = 2 << 20,
    LOAD_BYTES = 64 << 10,
    COPY_BYTES = 128 << 10, /* the window of a remote file */
    SAMPLE_BYTES = 256,
    DESCRIPTORS_SHARE = 3, /* one connection of HTTP/2 could otherwise use up all of them */
};

static const char rewritten[] = "it has shrunk or was overwritten: replace files by renaming";

/* Of the first and the last bytes of an answer. */
struct sample {
    uint32_t crc;
    bool ends_in_padding;
};

struct file_source {
    struct http_source source;
    struct http_exchange *x;
    struct chassis_executor *workers; /* may be NULL */
    struct http_open_file file;
    off_t begin, offset, window_begin, window_end, end;
    struct sample sample; /* when the file was opened */
    bool is_remote;
    bool is_loading;     /* `task` is posted or runs, with a reference to the exchange */
    const char *failure; /* why the download cannot go on, or NULL */
    struct chassis_task task;
    char copy[]; /* of a remote file's window */
};

static atomic_uint n_sources;

static struct file_source *source_of(const struct http_exchange *x)
{
    return chassis_container_of(x->source, struct file_source, source);
}

/* ---- changes of the file ---- */

static struct sample take_sample(const struct file_source *f)
{
    uint8_t bytes[2 * SAMPLE_BYTES] = {0}, *tail = bytes + SAMPLE_BYTES;
    if (pread(f->file.fd, bytes, SAMPLE_BYTES, f->begin) < 0 ||
        pread(f->file.fd, tail, SAMPLE_BYTES, f->end - SAMPLE_BYTES) < 0) {
        return (struct sample){.ends_in_padding = true};
    }
    return (struct sample){chassis_crc32c(0, bytes, sizeof bytes),
                           memcmp(tail, tail + 1, SAMPLE_BYTES - 1) == 0};
}

/* A file that has grown is taken for a log if its sample is the same, but padding proves nothing.
 * A new ctime alone may come from a harmless rename, or from `cp -p`. */
static bool was_rewritten(const struct file_source *f)
{
    const struct stat *then = &f->file.st;
    struct stat now;
    if (fstat(f->file.fd, &now) != 0 || now.st_size < then->st_size) {
        return true;
    }
    if (now.st_size > then->st_size) {
        return f->sample.ends_in_padding || take_sample(f).crc != f->sample.crc;
    }
    if (!http_is_same_time(now.st_mtim, then->st_mtim)) {
        return true;
    }
    return !http_is_same_time(now.st_ctim, then->st_ctim) && take_sample(f).crc != f->sample.crc;
}

/* For a read that has returned no bytes. */
static const char *explain_read(ssize_t n)
{
    return n == 0 ? "it has shrunk" : chassis_status_text(-errno);
}

/* ---- windows ---- */

static void on_loaded(struct chassis_task *task)
{
    struct file_source *f = chassis_container_of(task, struct file_source, task);
    struct http_exchange *x = f->x;
    f->is_loading = false;
    if (x->from != NULL) {
        x->wire->resume(x);
    }
    http_exchange_unref(x);
}

/* An error shows again when the bytes are sent. */
static void cache_window(const struct file_source *f)
{
    char byte;
    for (off_t at = f->offset; at < f->window_end; at += LOAD_BYTES) {
        (void)posix_fadvise(f->file.fd, at, MIN(LOAD_BYTES, f->window_end - at),
                            POSIX_FADV_WILLNEED);
    }
    for (off_t at = f->window_end - 1; at >= f->offset && pread(f->file.fd, &byte, 1, at) == 1;) {
        at -= LOAD_BYTES;
    }
}

static void copy_window(struct file_source *f)
{
    ssize_t n = pread(f->file.fd, f->copy, (size_t)(f->window_end - f->offset), f->offset);
    if (n <= 0) {
        f->failure = explain_read(n);
        return;
    }
    f->window_end = f->offset + n;
    f->failure = was_rewritten(f) ? rewritten : NULL;
}

/* On a worker. */
static void load_window(struct chassis_task *task)
{
    struct file_source *f = chassis_container_of(task, struct file_source, task);
    http_disk_jobs++;
    if (f->is_remote) {
        copy_window(f);
    } else {
        cache_window(f);
    }
    http_disk_jobs--;
    task->run = on_loaded;
    chassis_post(f->x->home->executor, task);
}

/* False also on a file system that cannot tell. */
static bool is_cached(int fd, off_t at)
{
    char byte;
    return preadv2(fd, &(struct iovec){&byte, 1}, 1, at, RWF_NOWAIT) >= 0;
}

static void open_window(struct file_source *f)
{
    f->window_begin = f->offset;
    f->window_end = f->offset + MIN(f->is_remote ? COPY_BYTES : WINDOW_BYTES, f->end - f->offset);
    if (f->workers != NULL && (f->is_remote || !is_cached(f->file.fd, f->offset) ||
                               !is_cached(f->file.fd, f->window_end - 1))) {
        atomic_fetch_add(&f->x->refs, 1);
        f->is_loading = true;
        f->task.run = load_window;
        chassis_post(f->workers, &f->task);
    }
}

/* ---- reading ---- */

static ssize_t break_off(const struct http_exchange *x, const char *why)
{
    chassis_log_warn(x->http->log, "the download of a file is broken off",
                     chassis_f_str("route", x->rpc->method->path), chassis_f_str("cause", why));
    return HTTP_READ_FAILED;
}

/* How many bytes to read now, or another result of http_rpc_read. */
static ssize_t count_readable(struct http_exchange *x, size_t max)
{
    struct file_source *f = source_of(x);
    if (f->offset == f->end) {
        return HTTP_READ_END;
    }
    if (!f->is_loading && f->offset == f->window_end) {
        open_window(f);
    }
    if (f->is_loading) {
        return 0;
    }
    ssize_t len = (ssize_t)MIN(max, (size_t)(f->window_end - f->offset));
    if (!f->is_remote && f->offset + len == f->window_end && was_rewritten(f)) {
        f->failure = rewritten;
    }
    return f->failure == NULL ? len : break_off(x, f->failure);
}

/* Takes the result of a system call that has read from the file. */
static ssize_t advance_offset(struct http_exchange *x, ssize_t n)
{
    if (n <= 0) {
        return break_off(x, explain_read(n));
    }
    source_of(x)->offset += n;
    return n;
}

static ssize_t read_file(struct http_exchange *x, char *room, size_t max)
{
    struct file_source *f = source_of(x);
    ssize_t len = count_readable(x, max);
    return len > 0 ? advance_offset(x, pread(f->file.fd, room, (size_t)len, f->offset)) : len;
}

static ssize_t read_copy(struct http_exchange *x, char *room, size_t max)
{
    struct file_source *f = source_of(x);
    ssize_t len = count_readable(x, max);
    if (len > 0) {
        memcpy(room, f->copy + (f->offset - f->window_begin), (size_t)len);
        f->offset += len;
    }
    return len;
}

/* sendfile has no MSG_NOSIGNAL, but the chassis' threads block SIGPIPE. After an error the answer goes
 * on by read_file. That tells a lost client from a bad disk, and works on every file system. */
static ssize_t send_file(struct http_exchange *x, int socket)
{
    struct file_source *f = source_of(x);
    ssize_t len = count_readable(x, WINDOW_BYTES);
    if (len <= 0) {
        return len;
    }
    off_t offset = f->offset;
    ssize_t n = sendfile(socket, f->file.fd, &offset, (size_t)len);
    if (n < 0 && errno != EAGAIN) {
        f->source.send = NULL;
    }
    return n >= 0 ? advance_offset(x, n) : HTTP_SEND_FULL;
}

/* ---- a source ---- */

static void close_file(struct chassis_task *task)
{
    struct file_source *f = chassis_container_of(task, struct file_source, task);
    http_disk_jobs++;
    close(f->file.fd);
    http_disk_jobs--;
    n_sources--;
    free(f);
}

static void free_source(struct http_source *source)
{
    struct file_source *f = chassis_container_of(source, struct file_source, source);
    CHASSIS_ASSERT(!f->is_loading);
    if (f->offset != f->end && f->x->listener->leaving) {
        break_off(f->x,
                  "the service stops, and service.drain_grace is over or the client has left");
    }
    if (f->is_remote) {
        f->task.run = close_file;
        chassis_post(f->workers, &f->task);
    } else {
        close_file(&f->task);
    }
}

/* An unknown file system counts as remote, which is only slower. */
static bool is_local(int fd)
{
    enum { ZFS_MAGIC = 0x2fc12fc1 };
    static const uint32_t types[] = {EXT4_SUPER_MAGIC, XFS_SUPER_MAGIC,      BTRFS_SUPER_MAGIC,
                                     ZFS_MAGIC,        F2FS_SUPER_MAGIC,     TMPFS_MAGIC,
                                     SQUASHFS_MAGIC,   OVERLAYFS_SUPER_MAGIC};
    struct statfs system;
    if (fstatfs(fd, &system) != 0) {
        return false;
    }
    for (size_t i = 0; i < sizeof types / sizeof *types; i++) {
        if ((uint32_t)system.f_type == types[i]) {
            return true;
        }
    }
    return false;
}

struct http_source *http_file_source_new(struct http_exchange *x, struct http_open_file *file,
                                         uint64_t offset, uint64_t bytes)
{
    static const struct http_source local = {read_file, send_file, free_source};
    static const struct http_source remote = {read_copy, NULL, free_source};
    struct rlimit files = {.rlim_cur = RLIM_INFINITY};
    (void)getrlimit(RLIMIT_NOFILE, &files);
    if (++n_sources > files.rlim_cur / DESCRIPTORS_SHARE) {
        n_sources--;
        return NULL;
    }
    struct chassis_executor *workers = x->http->options.server->options.workers;
    bool is_remote = workers != NULL && !is_local(file->fd);
    struct file_source *f =
        chassis_base_alloc(sizeof *f + (is_remote ? (size_t)MIN(bytes, COPY_BYTES) : 0));
    *f = (struct file_source){.source = is_remote ? remote : local,
                              .x = x,
                              .workers = workers,
                              .is_remote = is_remote,
                              .file = *file,
                              .begin = (off_t)offset,
                              .offset = (off_t)offset,
                              .window_end = (off_t)offset,
                              .end = (off_t)(offset + bytes)};
    f->sample = take_sample(f);
    file->fd = -1;
    return &f->source;
}
