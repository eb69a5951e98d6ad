/* A file as the source of an answer. The connection's thread reads it when the socket has room.
 *
 * That thread serves others too, so it should not wait for the disk. It goes through the file in windows.
 * A worker first loads a window that is not in the page cache. */
#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/sendfile.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/hash.h"
#include "http/files/files.h"
#include "http/internal.h"
#include "rpc/server_impl.h"

enum {
    WINDOW_BYTES = 2 << 20,
    LOAD_BYTES = 64 << 10,
    TAIL_BYTES = 256,
    DESCRIPTORS_SHARE = 3, /* one connection of HTTP/2 could otherwise use up all of them */
};

struct file_source {
    struct http_source source;
    struct http_open_file file;
    off_t offset, window_end, end;
    uint64_t tail_hash;            /* when the file was opened */
    struct http_exchange *loading; /* a reference, while `task` is posted or runs */
    struct chassis_task task;
};

static atomic_uint n_sources;

static struct file_source *source_of(const struct http_exchange *x)
{
    return chassis_container_of(x->source, struct file_source, source);
}

/* ---- windows ---- */

static void on_loaded(struct chassis_task *task)
{
    struct file_source *f = chassis_container_of(task, struct file_source, task);
    struct http_exchange *x = f->loading;
    f->loading = NULL;
    if (x->from != NULL) {
        x->wire->resume(x);
    }
    http_exchange_unref(x);
}

/* On a worker. An error shows again when the bytes are sent. */
static void load_window(struct chassis_task *task)
{
    struct file_source *f = chassis_container_of(task, struct file_source, task);
    char byte;
    for (off_t at = f->offset; at < f->window_end; at += LOAD_BYTES) {
        (void)posix_fadvise(f->file.fd, at, MIN(LOAD_BYTES, f->window_end - at),
                            POSIX_FADV_WILLNEED);
    }
    for (off_t at = f->window_end - 1; at >= f->offset && pread(f->file.fd, &byte, 1, at) == 1;) {
        at -= LOAD_BYTES;
    }
    task->run = on_loaded;
    chassis_post(f->loading->home->executor, task);
}

/* False also on a file system that cannot tell. */
static bool is_cached(int fd, off_t at)
{
    char byte;
    return preadv2(fd, &(struct iovec){&byte, 1}, 1, at, RWF_NOWAIT) >= 0;
}

static void open_window(struct http_exchange *x)
{
    struct file_source *f = source_of(x);
    struct chassis_executor *workers = x->http->options.server->options.workers;
    f->window_end = f->offset + MIN(WINDOW_BYTES, f->end - f->offset);
    if (workers != NULL &&
        !(is_cached(f->file.fd, f->offset) && is_cached(f->file.fd, f->window_end - 1))) {
        atomic_fetch_add(&x->refs, 1);
        f->loading = x;
        f->task.run = load_window;
        chassis_post(workers, &f->task);
    }
}

/* ---- reading ---- */

static ssize_t break_off(const struct http_exchange *x, const char *why)
{
    chassis_log_warn(x->http->log, "the download of a file is broken off",
                     chassis_f_str("route", x->rpc->method->path), chassis_f_str("cause", why));
    return HTTP_READ_FAILED;
}

/* Hashes the last bytes of the answer. */
static uint64_t hash_tail(const struct file_source *f)
{
    uint8_t tail[TAIL_BYTES];
    off_t len = MIN(TAIL_BYTES, f->end);
    ssize_t n = pread(f->file.fd, tail, (size_t)len, f->end - len);
    return chassis_fnv1a(tail, (size_t)MAX(n, 0));
}

/* A file that has grown is taken for a log, if the answer would still end with the same bytes. */
static bool was_rewritten(const struct file_source *f)
{
    const struct http_open_file *file = &f->file;
    struct stat now;
    if (fstat(file->fd, &now) != 0 || now.st_size < file->st.st_size) {
        return true;
    }
    if (now.st_size > file->st.st_size) {
        return hash_tail(f) != f->tail_hash;
    }
    return now.st_mtim.tv_sec != file->st.st_mtim.tv_sec ||
           now.st_mtim.tv_nsec != file->st.st_mtim.tv_nsec;
}

/* How many bytes to read now, or another result of http_rpc_read. */
static ssize_t count_readable(struct http_exchange *x, size_t max)
{
    struct file_source *f = source_of(x);
    if (f->offset == f->end) {
        return HTTP_READ_END;
    }
    if (f->offset == f->window_end) {
        open_window(x);
    }
    if (f->loading != NULL) {
        return 0;
    }
    ssize_t len = (ssize_t)MIN(max, (size_t)(f->window_end - f->offset));
    if (f->offset + len == f->window_end && was_rewritten(f)) {
        return break_off(x, "it has shrunk or was overwritten: replace files by renaming");
    }
    return len;
}

/* Takes the result of a system call that has read from the file. */
static ssize_t advance_offset(struct http_exchange *x, ssize_t n)
{
    if (n <= 0) {
        return break_off(x, n == 0 ? "it has shrunk" : chassis_status_text(-errno));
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

static void free_source(struct http_source *source)
{
    struct file_source *f = chassis_container_of(source, struct file_source, source);
    CHASSIS_ASSERT(f->loading == NULL);
    close(f->file.fd);
    n_sources--;
    free(f);
}

struct http_source *http_file_source_new(struct http_open_file *file, uint64_t offset,
                                         uint64_t bytes)
{
    struct rlimit files = {.rlim_cur = RLIM_INFINITY};
    (void)getrlimit(RLIMIT_NOFILE, &files);
    if (++n_sources > files.rlim_cur / DESCRIPTORS_SHARE) {
        n_sources--;
        return NULL;
    }
    struct file_source *f = chassis_base_alloc(sizeof *f);
    *f = (struct file_source){.source = {read_file, send_file, free_source},
                              .file = *file,
                              .offset = (off_t)offset,
                              .window_end = (off_t)offset,
                              .end = (off_t)(offset + bytes)};
    f->tail_hash = hash_tail(f);
    file->fd = -1;
    return &f->source;
}
