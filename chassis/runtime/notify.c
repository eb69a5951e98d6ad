/* sd_notify(3) without libsystemd: one datagram to the socket that NOTIFY_SOCKET names. */
#include <stdatomic.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "runtime/internal.h"
#include "runtime/owner.h"

/* NULL if there is none, or if it listens to the program that embeds the chassis. */
static const char *find_manager(void)
{
    return runtime_is_embedded() ? NULL : getenv("NOTIFY_SOCKET");
}

void notify_send(const char *state)
{
    const char *path = find_manager();
    struct sockaddr_un addr = {.sun_family = AF_UNIX};
    size_t len = path != NULL ? strlen(path) : 0;
    if (len < 2 || len >= sizeof addr.sun_path || (path[0] != '/' && path[0] != '@')) {
        return;
    }
    memcpy(addr.sun_path, path, len);
    if (path[0] == '@') {
        addr.sun_path[0] = '\0'; /* the abstract namespace */
    }
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd >= 0) {
        socklen_t size = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len);
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &(struct timeval){.tv_sec = 1},
                   sizeof(struct timeval));
        /* Best effort: a manager that does not listen is not our failure. */
        (void)!sendto(fd, state, strlen(state), MSG_NOSIGNAL, (struct sockaddr *)&addr, size);
        close(fd);
    }
}

uint64_t notify_watchdog_ns(void)
{
    const char *usec = getenv("WATCHDOG_USEC"), *pid = getenv("WATCHDOG_PID");
    if (usec == NULL || (pid != NULL && strtol(pid, NULL, 10) != (long)getpid())) {
        return 0;
    }
    return strtoull(usec, NULL, 10) * 1000;
}

/* ---- a long start ---- */

enum { LOOK_MS = 1000, WORK_US = 1000 };

/* It has a thread of its own, because a start blocks the main thread and the loop. */
struct notify_start {
    struct chassis_executor *thread;
    struct chassis_timer timer;
    int64_t worked_us;
};

static atomic_bool progress; /* since the last look */

void notify_progress(void)
{
    atomic_store_explicit(&progress, true, memory_order_relaxed);
}

static int64_t used_us(clockid_t clock)
{
    struct timespec used = {0};
    clock_gettime(clock, &used);
    return (int64_t)used.tv_sec * 1000000 + used.tv_nsec / 1000;
}

/* Reading a journal or filling a store uses the processor. A start that hangs does not,
 * and neither does one that waits for a database, so that reports its progress. */
static void extend(struct chassis_timer *timer)
{
    struct notify_start *s = chassis_container_of(timer, struct notify_start, timer);
    int64_t worked_us = used_us(CLOCK_PROCESS_CPUTIME_ID) - used_us(CLOCK_THREAD_CPUTIME_ID);
    if (atomic_exchange(&progress, false) || worked_us - s->worked_us >= WORK_US) {
        notify_send("EXTEND_TIMEOUT_USEC=120000000");
    }
    s->worked_us = worked_us;
    chassis_post_after(s->thread, timer, LOOK_MS * CHASSIS_NS_PER_MS);
}

static void arm(void *data)
{
    struct notify_start *s = data;
    chassis_post_after(s->thread, &s->timer, LOOK_MS * CHASSIS_NS_PER_MS);
}

struct notify_start *notify_start_begin(void)
{
    struct chassis_executor *thread;
    if (find_manager() == NULL || chassis_os_thread_start("starting", &thread) != 0) {
        return NULL;
    }
    struct notify_start *s = chassis_base_zalloc(sizeof *s);
    s->thread = thread;
    s->timer.run = extend;
    chassis_os_post_call(thread, arm, s);
    return s;
}

void notify_start_end(struct notify_start *s)
{
    if (s != NULL) {
        chassis_os_thread_stop(s->thread);
        free(s);
    }
}
