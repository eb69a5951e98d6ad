#include "fuse/haproxy/access_log.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <chassis/log.h>
#include <chassis/metrics.h>

#include "base/assert.h"
#include "os/future.h"
#include "os/os.h"

enum { WAITING_MAX = 4 << 20, AGAIN_MS = 250, STALLED_MS = 3000, CLOSE_MS = 2000 };
enum state { OPEN, CLOSING, CLOSED, ABANDONED };

struct fuse_access_log {
    struct chassis_executor *thread;
    struct chassis_logger *logger;
    struct chassis_counter *errors, *dropped;
    char *path;
    struct fuse_access_log *next; /* in `abandoned` */
    /* The thread's own. */
    int fd;
    bool regular;
    struct chassis_buf writing;
    size_t written;

    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t changed;
    enum state state;
    struct chassis_buf waiting;
    size_t unwritten; /* bytes of `writing` and `waiting` */
    uint64_t progress_ns;
    int error;     /* of the last write */
    bool dropping; /* until all that waits is written */
};

static struct fuse_access_log *_Atomic abandoned; /* for leak checkers */

/* Opens the file again if it was moved or removed, as logrotate does. Returns 0 or -errno. */
static int follow_file(struct fuse_access_log *log)
{
    struct stat named, opened;
    bool is_stdout = strcmp(log->path, "-") == 0;
    if (log->fd >= 0) {
        if (is_stdout || (stat(log->path, &named) == 0 && fstat(log->fd, &opened) == 0 &&
                          named.st_ino == opened.st_ino && named.st_dev == opened.st_dev)) {
            return 0;
        }
        close(log->fd);
    }
    log->fd = is_stdout
                  ? fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0)
                  : open(log->path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK, 0640);
    if (log->fd < 0) {
        return -errno;
    }
    log->regular = fstat(log->fd, &opened) == 0 && S_ISREG(opened.st_mode);
    return 0;
}

/* A pipe takes up to PIPE_BUF bytes whole, so other writers do not get into a line. */
static size_t piece_len(const struct fuse_access_log *log)
{
    const uint8_t *at = log->writing.data + log->written;
    size_t len = log->writing.len - log->written;
    if (log->regular || len <= PIPE_BUF) {
        return len;
    }
    const uint8_t *eol = memrchr(at, '\n', PIPE_BUF);
    eol = eol != NULL ? eol : memchr(at, '\n', len);
    return eol != NULL ? (size_t)(eol + 1 - at) : len;
}

/* Returns the bytes written, or -errno. It may block for ever. */
static ssize_t write_piece(struct fuse_access_log *log)
{
    int rc = follow_file(log);
    if (rc != 0) {
        return rc;
    }
    ssize_t n = write(log->fd, log->writing.data + log->written, piece_len(log));
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
        (void)poll(&(struct pollfd){.fd = log->fd, .events = POLLOUT}, 1, AGAIN_MS);
        return 0;
    }
    return n >= 0 ? n : -errno;
}

/* With the lock. */
static void note_result(struct fuse_access_log *log, ssize_t n)
{
    if (n < 0 && log->error == 0) {
        chassis_log_error(log->logger, "cannot write the access log",
                          chassis_f_str("path", log->path), chassis_f_code((int)n));
    }
    log->error = n < 0 ? (int)n : 0;
    if (n < 0) {
        chassis_counter_add(log->errors, 1);
        (void)chassis_os_cond_wait_until(&log->changed, &log->lock,
                                         chassis_os_monotonic_ns() + AGAIN_MS * CHASSIS_NS_PER_MS);
    } else if (n > 0) {
        log->written += (size_t)n;
        log->unwritten -= (size_t)n;
        log->progress_ns = chassis_os_monotonic_ns();
        log->dropping = log->dropping && log->unwritten != 0;
    }
}

static void run(void *data)
{
    struct fuse_access_log *log = data;
    pthread_mutex_lock(&log->lock);
    while (log->state == OPEN ||
           (log->state == CLOSING && log->unwritten != 0 && log->error == 0)) {
        if (log->unwritten == 0) {
            pthread_cond_wait(&log->changed, &log->lock);
            continue;
        }
        if (log->written == log->writing.len) {
            chassis_buf_fini(&log->writing);
            log->writing = log->waiting;
            log->waiting = (struct chassis_buf){0};
            log->written = 0;
        }
        pthread_mutex_unlock(&log->lock);
        ssize_t n = write_piece(log);
        pthread_mutex_lock(&log->lock);
        if (log->state != ABANDONED) {
            note_result(log, n);
        }
    }
    log->state = CLOSED;
    pthread_cond_broadcast(&log->changed);
    pthread_mutex_unlock(&log->lock);
}

static uint64_t count_lines(struct chassis_view lines)
{
    uint64_t n = 0;
    for (size_t i = 0; i < lines.len; i++) {
        n += lines.data[i] == '\n';
    }
    return n;
}

void fuse_access_log_write(struct fuse_access_log *log, struct chassis_view lines)
{
    pthread_mutex_lock(&log->lock);
    if (log->unwritten == 0) {
        log->progress_ns = chassis_os_monotonic_ns();
        pthread_cond_broadcast(&log->changed);
    }
    if (log->unwritten < WAITING_MAX) {
        chassis_buf_append_view(&log->waiting, lines);
        log->unwritten += lines.len;
    } else {
        chassis_counter_add(log->dropped, count_lines(lines));
        log->dropping = true;
    }
    pthread_mutex_unlock(&log->lock);
}

const char *fuse_access_log_problem(struct fuse_access_log *log)
{
    pthread_mutex_lock(&log->lock);
    bool stalled = log->unwritten != 0 &&
                   chassis_os_monotonic_ns() - log->progress_ns > STALLED_MS * CHASSIS_NS_PER_MS;
    const char *problem = log->error == -ENOSPC ? "its disk is full"
                          : log->error != 0     ? "see Fuse's log"
                          : stalled             ? "its disk or its reader takes nothing"
                          : log->dropping       ? "its disk or its reader is too slow"
                                                : NULL;
    pthread_mutex_unlock(&log->lock);
    return problem;
}

static void log_free(struct fuse_access_log *log)
{
    if (log->fd >= 0) {
        close(log->fd);
    }
    pthread_cond_destroy(&log->changed);
    pthread_mutex_destroy(&log->lock);
    chassis_buf_fini(&log->writing);
    chassis_buf_fini(&log->waiting);
    free(log->path);
    free(log);
}

int fuse_access_log_open(const char *path, struct fuse_access_log **ret_log)
{
    struct fuse_access_log *log = chassis_base_zalloc(sizeof *log);
    log->path = chassis_base_strdup(path);
    log->fd = -1;
    log->logger = chassis_log_module("fuse.haproxy");
    log->errors = chassis_counter("fuse_access_log_errors_total",
                                  "Writes to an access log that failed.", NULL, 0);
    log->dropped = chassis_counter("fuse_access_log_dropped_total",
                                   "Lines that an access log did not take in time.", NULL, 0);
    pthread_mutex_init(&log->lock, NULL);
    pthread_cond_init(&log->changed, NULL);
    int rc = follow_file(log);
    rc = rc == 0 ? chassis_os_thread_start("access log", &log->thread) : rc;
    if (rc != 0) {
        log_free(log);
        return rc;
    }
    chassis_os_post_call(log->thread, run, log);
    *ret_log = log;
    return 0;
}

void fuse_access_log_close(struct fuse_access_log *log)
{
    if (log == NULL) {
        return;
    }
    uint64_t until_ns = chassis_os_monotonic_ns() + CLOSE_MS * CHASSIS_NS_PER_MS;
    pthread_mutex_lock(&log->lock);
    log->state = CLOSING;
    pthread_cond_broadcast(&log->changed);
    while (log->state != CLOSED && log->unwritten != 0 &&
           chassis_os_cond_wait_until(&log->changed, &log->lock, until_ns)) {
    }
    if (log->unwritten != 0) {
        chassis_log_warn(log->logger, "the last lines of the access log are lost",
                         chassis_f_str("path", log->path), chassis_f_u64("bytes", log->unwritten));
    }
    bool hangs = log->state != CLOSED && log->unwritten != 0;
    log->state = hangs ? ABANDONED : log->state;
    pthread_mutex_unlock(&log->lock);
    if (hangs) { /* its thread ends with the process */
        log->next = atomic_exchange(&abandoned, log);
        return;
    }
    chassis_os_thread_stop(log->thread);
    log_free(log);
}
