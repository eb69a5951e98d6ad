#include "os/blocked.h"

#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <chassis/executor.h>

enum { SLOT_FREE = 0, SLOT_FILLING = -1, SLOT_FILLED = -2 };

/* There is one request at a time. */
static struct {
    _Atomic pid_t state; /* one of the above, or the thread that is asked */
    struct os_frames frames;
} slot;

pid_t os_thread_id(void)
{
    static _Thread_local pid_t id;
    if (id == 0) {
        id = gettid();
    }
    return id;
}

static bool move_slot(pid_t from, pid_t to)
{
    return atomic_compare_exchange_strong(&slot.state, &from, to);
}

static void fill_slot(int number, siginfo_t *info, void *context)
{
    int saved = errno;
    struct os_frames frames = {0};
    os_frames_take_in_signal(&frames, info, context);
    if (move_slot(gettid(), SLOT_FILLING)) {
        slot.frames = frames;
        atomic_store(&slot.state, SLOT_FILLED);
    }
    errno = saved;
}

/* The handler stays, because a signal may arrive after its request was given up. */
static bool install_handler(void)
{
    const struct sigaction ours = {.sa_sigaction = fill_slot, .sa_flags = SA_SIGINFO | SA_RESTART};
    struct sigaction now;
    if (sigaction(SIGPROF, NULL, &now) != 0) {
        return false;
    }
    return now.sa_sigaction == fill_slot ||
           (now.sa_handler == SIG_DFL && sigaction(SIGPROF, &ours, NULL) == 0);
}

/* The kernel ignores the size of a signal mask that is not given. So this value there marks our poll. */
enum { POLL_MARK = 0xd4af7 };

int os_blocked_poll(struct pollfd *fds, size_t n, int ms)
{
    long time[] = {ms / 1000, ms % 1000 * 1000000L}; /* not a timespec: see park.c */
    return (int)syscall(SYS_ppoll, fds, n, ms < 0 ? NULL : time, NULL, (size_t)POLL_MARK);
}

/* The file has the number of the system call and its arguments. The fourth is a futex's timeout. */
static bool may_be_interrupted(pid_t thread)
{
    char path[64], text[256] = "", *at = text;
    snprintf(path, sizeof path, "/proc/self/task/%d/syscall", (int)thread);
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return false;
    }
    long number = fgets(text, sizeof text, file) != NULL ? strtol(text, &at, 10) : -1;
    fclose(file);
    unsigned long long arguments[5];
    for (int i = 0; i < 5; i++) {
        arguments[i] = strtoull(at, &at, 16);
    }
    return (number == SYS_futex && arguments[3] == 0) ||
           (number == SYS_ppoll && arguments[4] == POLL_MARK);
}

static atomic_bool disabled;

void os_blocked_disable(void)
{
    disabled = true;
}

bool os_blocked_take_frames(pid_t thread, unsigned *budget_ms, struct os_frames *ret_frames)
{
    static atomic_flag busy = ATOMIC_FLAG_INIT;
    if (disabled || *budget_ms == 0 || !may_be_interrupted(thread) || !install_handler() ||
        atomic_flag_test_and_set(&busy)) {
        return false;
    }
    move_slot(SLOT_FILLED, SLOT_FREE); /* an answer that came too late */
    bool asked = move_slot(SLOT_FREE, thread) && tgkill(getpid(), thread, SIGPROF) == 0;
    for (; asked && *budget_ms != 0 && slot.state != SLOT_FILLED; --*budget_ms) {
        /* Not poll(), which the test kit replaces with one that runs other threads. */
        ppoll(NULL, 0, &(struct timespec){.tv_nsec = CHASSIS_NS_PER_MS}, NULL);
    }
    move_slot(thread, SLOT_FREE);
    bool filled = asked && move_slot(SLOT_FILLED, SLOT_FREE);
    if (filled) {
        *ret_frames = slot.frames;
    }
    atomic_flag_clear(&busy);
    return filled;
}
