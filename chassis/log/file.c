#include "log/file.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/threads.h"

enum { WAIT_MS = 200, RETRY_MS = 250, EXIT_WAIT_MS = 1000, NS_PER_MS = 1000000 };

static pthread_once_t once = PTHREAD_ONCE_INIT;
static pid_t owner; /* the process that has the thread */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t filled = PTHREAD_COND_INITIALIZER, emptied = PTHREAD_COND_INITIALIZER;

/* Callers only append, so the thread reads the front without the lock. */
static struct {
    int fd, error;
    uint64_t progress_ms;
    size_t len;
    char text[CHASSIS_LOG_FILE_BACKLOG];
} backlog;

static uint64_t now_ms(void)
{
    struct timespec ts;
    clock_gettime(CLOCK_MONOTONIC, &ts);
    return (uint64_t)ts.tv_sec * 1000 + (uint64_t)ts.tv_nsec / NS_PER_MS;
}

/* With the lock, which it gives up meanwhile. */
static void write_front(void)
{
    int fd = backlog.fd;
    size_t len = backlog.len;
    bool failed_before = backlog.error != 0;
    pthread_mutex_unlock(&lock);
    if (failed_before) {
        poll(NULL, 0, RETRY_MS);
    }
    ssize_t n = write(fd, backlog.text, len);
    int error = n < 0 ? errno : 0;
    pthread_mutex_lock(&lock);
    backlog.error = error;
    if (n > 0) {
        backlog.len -= (size_t)n;
        memmove(backlog.text, backlog.text + n, backlog.len);
        backlog.progress_ms = now_ms();
    }
}

static void *run(void *unused)
{
    pthread_mutex_lock(&lock);
    for (;;) {
        while (backlog.len == 0) {
            pthread_cond_broadcast(&emptied);
            pthread_cond_wait(&filled, &lock);
        }
        write_front();
    }
    return NULL;
}

/* With the lock. */
static void wait_until_empty(uint64_t ms)
{
    uint64_t end_ms = now_ms() + ms;
    struct timespec end = {(time_t)(end_ms / 1000), (long)(end_ms % 1000) * NS_PER_MS};
    while (backlog.len != 0 &&
           pthread_cond_clockwait(&emptied, &lock, CLOCK_MONOTONIC, &end) == 0) {
    }
}

void chassis_log_file_flush(void)
{
    if (owner == getpid()) {
        pthread_mutex_lock(&lock);
        wait_until_empty(EXIT_WAIT_MS);
        pthread_mutex_unlock(&lock);
    }
}

/* The thread may be older than the process's handling of signals, and must take none. */
static void start(void)
{
    pthread_t thread;
    if (chassis_thread_create(&thread, NULL, run, NULL) == 0) {
        pthread_setname_np(thread, "log");
        pthread_detach(thread);
        owner = getpid();
        (void)atexit(chassis_log_file_flush);
    }
}

bool chassis_log_file_start(void)
{
    pthread_once(&once, start);
    return owner == getpid();
}

bool chassis_log_file_write(int fd, const char *text, size_t len)
{
    pthread_mutex_lock(&lock);
    bool first = backlog.len == 0;
    bool taken = (first || fd == backlog.fd) && len <= sizeof backlog.text - backlog.len;
    if (taken) {
        memcpy(backlog.text + backlog.len, text, len);
        backlog.len += len;
    }
    if (taken && first) {
        backlog.fd = fd;
        backlog.progress_ms = now_ms();
        pthread_cond_signal(&filled);
        wait_until_empty(WAIT_MS);
    }
    pthread_mutex_unlock(&lock);
    return taken;
}

struct chassis_log_file_health chassis_log_file_health(void)
{
    pthread_mutex_lock(&lock);
    struct chassis_log_file_health health = {backlog.len != 0 ? now_ms() - backlog.progress_ms : 0,
                                             backlog.error};
    pthread_mutex_unlock(&lock);
    return health;
}
