#include "runtime/hung.h"

#include <signal.h>
#include <stdatomic.h>

#include "os/future.h"
#include "runtime/drain.h"
#include "runtime/owner.h"

static atomic_int came; /* the last signal */
static atomic_bool noted[NSIG];
static void (*_Atomic loop_handler)(int signal);
static const char *_Atomic closing_stage = "";

static const char *const complaints[] = {
    [HUNG_BOOT] = "told to stop, but the start does not end: ending without it",
    [HUNG_DRAIN] = "the loop hangs, as when the disk does: ending without it",
    [HUNG_PORTS] = "a thread that serves connections hangs: ending without it",
};

static void on_signal(int signal)
{
    atomic_store(&came, signal);
    loop_handler(signal);
}

int chassis_runtime_stop_signal(void)
{
    return atomic_load(&came);
}

void hung_note_signal(int signal)
{
    struct sigaction action;
    atomic_store(&came, 0);
    noted[signal] = true;
    if (sigaction(signal, NULL, &action) == 0 && (action.sa_flags & SA_SIGINFO) == 0 &&
        action.sa_handler != on_signal) {
        atomic_store(&loop_handler, action.sa_handler);
        action.sa_handler = on_signal;
        sigaction(signal, &action, NULL);
    }
}

/* A thread that waits for a disk runs no handler, so its signal stays pending. */
bool hung_signal_came(void)
{
    sigset_t pending;
    sigemptyset(&pending);
    sigpending(&pending);
    bool any = atomic_load(&came) != 0;
    for (int signal = 1; signal < NSIG; signal++) {
        any = any || (noted[signal] && sigismember(&pending, signal) == 1);
    }
    return any;
}

void hung_note_stage(const char *name)
{
    closing_stage = name;
}

const char *hung_stage(void)
{
    return closing_stage;
}

static void look_later(void *data)
{
    struct hung_limit *limit = data;
    chassis_post_after(limit->thread, &limit->second, CHASSIS_NS_PER_S);
}

static void look_no_more(void *data)
{
    struct hung_limit *limit = data;
    chassis_cancel(limit->thread, &limit->second);
}

static void look(struct chassis_timer *timer)
{
    struct hung_limit *limit = chassis_container_of(timer, struct hung_limit, second);
    struct chassis *c = limit->c;
    if (limit->phase == HUNG_BOOT) {
        limit->seconds = hung_signal_came() ? limit->seconds + 1 : 0;
    } else if (limit->phase == HUNG_PORTS) {
        limit->seconds++;
    } else {
        pthread_mutex_lock(&c->mutex);
        ready_watch_loop(c);
        limit->seconds = c->polls_missed;
        pthread_mutex_unlock(&c->mutex);
    }
    if ((uint64_t)limit->seconds * 1000 > limit->ms) {
        chassis_log_fatal(c->log, complaints[limit->phase]);
        runtime_give_up();
        return;
    }
    look_later(limit);
}

void hung_limit_begin(struct hung_limit *limit)
{
    limit->second.run = look;
    if (chassis_os_thread_start("stopping", &limit->thread) == 0) {
        chassis_os_call(limit->thread, look_later, limit);
    }
}

void hung_limit_end(struct hung_limit *limit)
{
    if (limit->thread != NULL) {
        chassis_os_call(limit->thread, look_no_more, limit);
        chassis_os_thread_stop(limit->thread);
    }
}
