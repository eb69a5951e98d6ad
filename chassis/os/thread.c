/* An executor that is a thread. Other threads push into `inbox` under the lock; the thread swaps the
 * whole inbox out, unlocks and runs it: one lock round per iteration, not per task.
 *
 *     iteration:  due timers -> the inbox as it was -> what was deferred meanwhile
 *
 * While it waits another thread may borrow it for a caller-runs task (os.h).
 */
#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/assert.h"
#include "base/fault.h"
#include "base/threads.h"
#include "os/os.h"
#include "os/queue.h"
#include "os/timers.h"

/* A borrower runs the dispatched task and the tasks it posts. The thread itself runs the rest. */
enum { BORROWED_ITERATIONS = 2 };

struct thread {
    struct chassis_executor base;
    pthread_t handle;
    char name[16];
    bool low_latency;

    pthread_mutex_t lock;
    pthread_cond_t wake;
    struct chassis_queue inbox; /* under lock */
    bool waiting;               /* under lock: the thread sleeps and needs a signal */
    bool borrowed;              /* under lock: another thread runs this executor, or will */
    atomic_uint signalling;     /* threads about to signal; stop waits for them */
    bool stopping;              /* under lock */
    uint64_t until_ns;          /* under lock: when the waiting thread wakes by itself */
    bool allows_quick;          /* set by the executor; others read it only while it waits */

    struct chassis_queue deferred; /* of the thread that runs the executor, as all below */
    struct chassis_timers timers;
};

static _Thread_local const struct thread *current_thread;

/* The caller-runs task of the calling thread. */
static _Thread_local struct {
    bool allowed;
    struct thread *of; /* NULL: nothing */
    struct chassis_task *task;
    bool quick;
} caller;

static struct thread *thread_of(struct chassis_executor *ex)
{
    return chassis_container_of(ex, struct thread, base);
}

static bool thread_is_current(struct chassis_executor *ex)
{
    return current_thread == thread_of(ex);
}

/* Unlocks, then wakes the thread if it sleeps and is wanted. Woken under the lock, it would
 * block again at once. The posted task may already have led to a stop; that waits for
 * `signalling`. */
static void unlock_and_wake(struct thread *t, bool wanted)
{
    bool wake = t->waiting && wanted;
    if (wake) {
        t->waiting = false;
        atomic_fetch_add(&t->signalling, 1);
    }
    pthread_mutex_unlock(&t->lock);
    if (wake) {
        pthread_cond_signal(&t->wake);
        atomic_fetch_sub(&t->signalling, 1);
    }
}

static void thread_post(struct chassis_executor *ex, struct chassis_task *task)
{
    struct thread *t = thread_of(ex);
    pthread_mutex_lock(&t->lock);
    CHASSIS_ASSERT(!task->queued);
    chassis_queue_push(&t->inbox, task);
    unlock_and_wake(t, !t->borrowed); /* else the borrower does it */
}

/* Succeeds if the thread waits and has nothing to do. */
static bool try_borrow(struct thread *t, bool quick)
{
    pthread_mutex_lock(&t->lock);
    bool idle = t->waiting && t->inbox.head == NULL && !t->borrowed && !t->stopping &&
                (!quick || t->allows_quick);
    t->borrowed = t->borrowed || idle;
    pthread_mutex_unlock(&t->lock);
    return idle;
}

static void keep_or_post(struct thread *t, struct chassis_task *task, bool quick)
{
    if (!caller.allowed || caller.of != NULL || !try_borrow(t, quick)) {
        thread_post(&t->base, task);
        return;
    }
    CHASSIS_ASSERT(!task->queued);
    task->queued = true;
    caller.of = t;
    caller.task = task;
    caller.quick = quick;
}

static void thread_dispatch(struct chassis_executor *ex, struct chassis_task *task)
{
    keep_or_post(thread_of(ex), task, false);
}

static void thread_post_after(struct chassis_executor *ex, struct chassis_timer *timer,
                              uint64_t delay_ns)
{
    CHASSIS_ASSERT(thread_is_current(ex));
    chassis_timers_arm(&thread_of(ex)->timers, timer,
                       chassis_timers_add_delay(chassis_os_monotonic_ns(), delay_ns));
}

static void thread_cancel(struct chassis_executor *ex, struct chassis_timer *timer)
{
    CHASSIS_ASSERT(thread_is_current(ex));
    chassis_timers_cancel(&thread_of(ex)->timers, timer);
}

static void thread_defer(struct chassis_executor *ex, struct chassis_task *task)
{
    CHASSIS_ASSERT(thread_is_current(ex));
    if (!task->queued) {
        chassis_queue_push(&thread_of(ex)->deferred, task);
    }
}

static uint64_t thread_now_ns(struct chassis_executor *ex)
{
    return chassis_os_monotonic_ns();
}

static const struct chassis_executor_ops thread_ops = {
    .post = thread_post,
    .dispatch = thread_dispatch,
    .post_after = thread_post_after,
    .cancel = thread_cancel,
    .defer = thread_defer,
    .now_ns = thread_now_ns,
    .is_current = thread_is_current,
};

/* Sleep until something is posted, a timer is due or stop was called. Lock held. */
static void thread_wait(struct thread *t)
{
    struct chassis_timer *first = t->borrowed ? NULL : chassis_timers_first(&t->timers);
    t->waiting = true;
    t->until_ns = first != NULL ? first->due_ns : UINT64_MAX;
    chassis_os_cond_wait_until(&t->wake, &t->lock, t->until_ns);
    t->waiting = false;
}

static bool has_due_timer(struct thread *t)
{
    struct chassis_timer *first = chassis_timers_first(&t->timers);
    return first != NULL && first->due_ns <= chassis_os_monotonic_ns();
}

/* Waits for the tasks of the next iteration. False when the thread must end. */
static bool next_iteration(struct thread *t, struct chassis_queue *ret_tasks)
{
    pthread_mutex_lock(&t->lock);
    while (t->borrowed || (t->inbox.head == NULL && t->deferred.head == NULL && !t->stopping &&
                           !has_due_timer(t))) {
        thread_wait(t);
    }
    bool more = t->inbox.head != NULL || t->deferred.head != NULL || !t->stopping;
    chassis_queue_take_all(ret_tasks, &t->inbox);
    pthread_mutex_unlock(&t->lock);
    return more;
}

static void run_due_timers(struct thread *t)
{
    if (chassis_timers_first(&t->timers) == NULL) {
        return;
    }
    uint64_t now = chassis_os_monotonic_ns();
    struct chassis_timer *timer;
    while ((timer = chassis_timers_take_due(&t->timers, now)) != NULL) {
        timer->run(timer);
    }
}

/* Tasks deferred by a deferred task run in the next iteration. */
static void run_iteration(struct thread *t, struct chassis_queue *tasks)
{
    chassis_queue_run(tasks);
    chassis_queue_run(&t->deferred);
}

static void *thread_main(void *data)
{
    struct thread *t = data;
    current_thread = t;
    if (t->low_latency) {
        chassis_os_low_latency();
    }
    struct chassis_queue tasks;
    while (next_iteration(t, &tasks)) {
        run_due_timers(t);
        run_iteration(t, &tasks);
    }
    chassis_timers_fini(&t->timers);
    return NULL;
}

/* ---- caller-runs tasks ---- */

void chassis_os_caller_runs_allow(bool allow)
{
    CHASSIS_ASSERT(caller.of == NULL);
    caller.allowed = allow;
}

bool chassis_os_caller_task_pending(void)
{
    return caller.of != NULL;
}

bool chassis_os_caller_task_is_quick(void)
{
    return caller.of != NULL && caller.quick;
}

void chassis_os_thread_dispatch_quick(struct chassis_executor *executor, struct chassis_task *task)
{
    if (executor->ops == &thread_ops) {
        keep_or_post(thread_of(executor), task, true);
    } else {
        chassis_post(executor, task);
    }
}

void chassis_os_thread_allow_quick(struct chassis_executor *executor, bool allow)
{
    if (executor->ops == &thread_ops) {
        CHASSIS_ASSERT(thread_is_current(executor));
        thread_of(executor)->allows_quick = allow;
    }
}

/* Gives the executor back when its inbox is empty or the borrower has done enough. The thread is
 * woken if there are tasks, if it would miss a timer, or if it is to stop. */
static bool give_back(struct thread *t, bool enough, struct chassis_queue *ret_tasks)
{
    pthread_mutex_lock(&t->lock);
    if (t->inbox.head != NULL && !enough) {
        chassis_queue_take_all(ret_tasks, &t->inbox);
        pthread_mutex_unlock(&t->lock);
        return false;
    }
    t->borrowed = false;
    const struct chassis_timer *first = chassis_timers_first(&t->timers);
    unlock_and_wake(t, t->inbox.head != NULL || t->deferred.head != NULL || t->stopping ||
                           (first != NULL && first->due_ns < t->until_ns));
    return true;
}

void chassis_os_caller_task_run(void)
{
    struct thread *t = caller.of;
    const struct thread *before = current_thread;
    struct chassis_queue tasks;
    CHASSIS_ASSERT(t != NULL);
    chassis_queue_init(&tasks);
    chassis_queue_push(&tasks, caller.task);
    caller.of = NULL;
    unsigned left = caller.quick ? 1 : BORROWED_ITERATIONS;
    do {
        current_thread = t;
        run_iteration(t, &tasks);
        current_thread = before;
    } while (!give_back(t, --left == 0, &tasks));
}

static int start(const char *name, bool low_latency, struct chassis_executor **ret_executor)
{
    if (CHASSIS_FAULT("os.thread.start")) {
        return -EAGAIN;
    }
    struct thread *t = chassis_base_zalloc(sizeof *t);
    snprintf(t->name, sizeof t->name, "%s", name);
    t->low_latency = low_latency;
    t->base.ops = &thread_ops;
    t->base.name = t->name;
    chassis_queue_init(&t->inbox);
    chassis_queue_init(&t->deferred);
    pthread_mutex_init(&t->lock, NULL);
    pthread_cond_init(&t->wake, NULL);

    int rc = chassis_thread_create(&t->handle, NULL, thread_main, t);
    if (rc != 0) {
        pthread_cond_destroy(&t->wake);
        pthread_mutex_destroy(&t->lock);
        free(t);
        return -rc;
    }
    pthread_setname_np(t->handle, t->name);
    *ret_executor = &t->base;
    return 0;
}

int chassis_os_thread_start(const char *name, struct chassis_executor **ret_executor)
{
    return start(name, false, ret_executor);
}

int chassis_os_thread_start_low_latency(const char *name, struct chassis_executor **ret_executor)
{
    return start(name, true, ret_executor);
}

uint64_t chassis_os_thread_cpu_ns(struct chassis_executor *executor)
{
    clockid_t clock;
    struct timespec used;
    if (executor->ops != &thread_ops ||
        pthread_getcpuclockid(thread_of(executor)->handle, &clock) != 0 ||
        clock_gettime(clock, &used) != 0) {
        return 0;
    }
    return (uint64_t)used.tv_sec * CHASSIS_NS_PER_S + (uint64_t)used.tv_nsec;
}

void chassis_os_thread_stop(struct chassis_executor *executor)
{
    if (executor == NULL) {
        return;
    }
    struct thread *t = thread_of(executor);
    CHASSIS_ASSERT(!thread_is_current(executor));
    pthread_mutex_lock(&t->lock);
    t->stopping = true;
    pthread_mutex_unlock(&t->lock);
    pthread_cond_signal(&t->wake);
    pthread_join(t->handle, NULL);
    while (atomic_load(&t->signalling) != 0) {
        sched_yield();
    }
    pthread_cond_destroy(&t->wake);
    pthread_mutex_destroy(&t->lock);
    free(t);
}
