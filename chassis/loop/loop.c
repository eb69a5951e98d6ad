/* The loop thread and its executor. The inbox is a list under a mutex that is swapped out whole, as
 * in h2o's lib/common/multithread.c; the thread is woken only if it waits and the inbox was empty. */
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include "loop/internal.h"
#include "os/current.h"
#include "os/fibers.h"
#include "os/os.h"
#include "os/future.h"
#include "os/park.h"

enum {
    DEFER_ROUNDS = 4,
    EVENTS_MAX = 64,  /* of one wait */
    SLOW_TASK_MS = 2, /* a caller-runs task that takes longer gains nothing by a saved wake-up */
    SLOW_TASKS = 3,   /* after so many in a row there are none for a while */
    SLOW_TASK_PAUSE = 20, /* times the duration of the last */
    PAUSE_MAX_MS = 5000,
};

static _Thread_local struct chassis_loop *current_loop;
static _Thread_local struct chassis_loop *left_loop; /* for handlers; the thread returns to it */

static struct chassis_loop *of(struct chassis_executor *ex)
{
    return (struct chassis_loop *)(void *)ex;
}

/* Not uv_async_send: the woken loop spins until the waker has left that function. On a busy
 * machine that takes a time slice. */
void loop_wake(struct chassis_loop *loop)
{
    (void)eventfd_write(loop->wake_fd, 1); /* never blocks; EAGAIN: a wake-up is pending anyway */
}

/* Under the mutex. wake_end follows outside of it, because the woken loop needs the mutex. */
static void wake_begin(struct chassis_loop *loop)
{
    atomic_fetch_add(&loop->wakers, 1);
}

/* The posted task may already have caused a stop. The stop waits for `wakers`. */
static void wake_end(struct chassis_loop *loop)
{
    loop_wake(loop);
    atomic_fetch_sub(&loop->wakers, 1);
}

void loop_ask_to_stop(struct chassis_loop *loop)
{
    CHASSIS_ASSERT(current_loop != loop);
    pthread_mutex_lock(&loop->mutex);
    loop->stopping = true;
    wake_begin(loop);
    pthread_mutex_unlock(&loop->mutex);
    wake_end(loop);
}

static void serve_after_task(void *data);

static void loop_post(struct chassis_executor *ex, struct chassis_task *task)
{
    struct chassis_loop *loop = of(ex);
    bool returns_now = left_loop == loop && chassis_task_is_ending();
    pthread_mutex_lock(&loop->mutex);
    CHASSIS_ASSERT(!task->queued);
    bool wakes = loop->inbox.head == NULL && loop->waiting != 0 && !returns_now;
    chassis_queue_push(&loop->inbox, task);
    if (wakes) {
        wake_begin(loop);
    }
    pthread_mutex_unlock(&loop->mutex);
    if (wakes && !(loop_is_shared(loop) && chassis_task_follow_by(serve_after_task, loop))) {
        wake_end(loop);
    }
}

static bool loop_is_current(struct chassis_executor *ex)
{
    return current_loop == of(ex);
}

static void loop_post_after(struct chassis_executor *ex, struct chassis_timer *timer,
                            uint64_t delay_ns)
{
    CHASSIS_ASSERT(loop_is_current(ex));
    loop_timer_arm(of(ex), timer, delay_ns);
}

static void loop_cancel(struct chassis_executor *ex, struct chassis_timer *timer)
{
    CHASSIS_ASSERT(loop_is_current(ex));
    loop_timer_cancel(of(ex), timer);
}

static void loop_defer(struct chassis_executor *ex, struct chassis_task *task)
{
    CHASSIS_ASSERT(loop_is_current(ex));
    if (!task->queued) {
        chassis_queue_push(&of(ex)->deferred, task);
    }
}

static uint64_t loop_now_ns(struct chassis_executor *ex)
{
    return uv_hrtime();
}

static bool inbox_empty(struct chassis_loop *loop)
{
    pthread_mutex_lock(&loop->mutex);
    bool empty = loop->inbox.head == NULL;
    pthread_mutex_unlock(&loop->mutex);
    return empty;
}

static bool run_inbox(struct chassis_loop *loop)
{
    struct chassis_queue tasks;
    pthread_mutex_lock(&loop->mutex);
    chassis_queue_take_all(&tasks, &loop->inbox);
    pthread_mutex_unlock(&loop->mutex);
    bool any = tasks.head != NULL;
    chassis_queue_run(&tasks);
    return any;
}

/* Tasks deferred by a deferred task run at once, because a self wake-up costs three system calls.
 * The rounds are limited, so that other work can run. */
void loop_run_deferred(struct chassis_loop *loop)
{
    for (unsigned i = 0; i < DEFER_ROUNDS && loop->deferred.head != NULL; i++) {
        chassis_queue_run(&loop->deferred);
    }
    if (loop->deferred.head != NULL) {
        loop_wake(loop);
    }
}

/* How long libuv has nothing to do, in milliseconds; -1 = for ever. */
static int idle_ms(struct chassis_loop *loop, uint64_t *ret_until_ms)
{
    uv_update_time(&loop->uv);
    int ms = uv_backend_timeout(&loop->uv);
    *ret_until_ms = ms < 0 ? UINT64_MAX : uv_now(&loop->uv) + (uint64_t)ms;
    return ms;
}

/* False if there are tasks to run instead. */
static bool wait_begin(struct chassis_loop *loop)
{
    pthread_mutex_lock(&loop->mutex);
    bool waits = loop->inbox.head == NULL && !loop->stopping;
    loop->waiting += waits;
    pthread_mutex_unlock(&loop->mutex);
    return waits;
}

static void wait_end(struct chassis_loop *loop)
{
    pthread_mutex_lock(&loop->mutex);
    loop->waiting--;
    pthread_mutex_unlock(&loop->mutex);
}

/* The wait of a loop without sockets. Its result has the form of epoll_wait's. */
static int wait_without_set(struct chassis_loop *loop, struct epoll_event *ret_event, int ms)
{
    struct pollfd fds[] = {{.fd = loop->wake_fd, .events = POLLIN},
                           {.fd = uv_backend_fd(&loop->uv), .events = POLLIN}};
    if (poll(fds, 2, ms) <= 0) {
        return 0;
    }
    if (fds[0].revents != 0) {
        eventfd_t count;
        (void)eventfd_read(loop->wake_fd, &count); /* before the inbox, so that none is missed */
    }
    ret_event->events = EPOLLIN;
    ret_event->data.fd = fds[1].revents != 0 ? fds[1].fd : fds[0].fd;
    return 1;
}

/* epoll_wait, while the thread also works for its fibers. That work is no part of the loop. */
static int wait_with_fibers(struct chassis_loop *loop, int epoll_fd, struct epoll_event *events,
                            int ms)
{
    current_loop = NULL;
    bool is_ready = os_fibers_poll(epoll_fd, ms);
    current_loop = loop;
    return is_ready ? epoll_wait(epoll_fd, events, EVENTS_MAX, 0) : 0;
}

static void set_timer_fd(struct chassis_loop *loop)
{
    uint64_t until_ms;
    int ms = idle_ms(loop, &until_ms);
    loop_set_timer_fd(loop, ms, until_ms);
}

void loop_enter(struct chassis_loop *loop)
{
    pthread_mutex_lock(&loop->run_lock);
    current_loop = loop;
}

void loop_leave(struct chassis_loop *loop)
{
    if (loop_is_shared(loop)) {
        set_timer_fd(loop);
    } else {
        loop->until_ms = 0; /* nobody waits, so no timer needs a wake-up */
    }
    current_loop = NULL;
    pthread_mutex_unlock(&loop->run_lock);
}

void loop_step_out(struct chassis_loop *loop)
{
    CHASSIS_ASSERT(loop->n_ready != 0);
    chassis_os_caller_runs_allow(false); /* a handler may wait for what it dispatches */
    loop->n_ready--;
    left_loop = loop;
    loop_leave(loop);
}

void loop_step_in(struct chassis_loop *loop)
{
    left_loop = NULL;
    loop_enter(loop);
    loop->n_ready++;
}

/* Returns how long the thread may wait; -1 = for ever. */
static int plan_wait(struct chassis_loop *loop, int most_ms, bool *ret_due)
{
    uint64_t until_ms;
    int ms = idle_ms(loop, &until_ms);
    *ret_due = ms == 0;
    if (!loop_is_shared(loop)) {
        loop->until_ms = until_ms;
        return most_ms >= 0 && (ms < 0 || ms > most_ms) ? most_ms : ms;
    }
    if (ms > 0) {
        loop_set_timer_fd(loop, ms, until_ms);
    }
    return most_ms;
}

/* Returns whether libuv has work. */
static bool report_events(struct chassis_loop *loop, const struct epoll_event *events, int n)
{
    bool due = false;
    for (int i = 0; i < n; i++) {
        if (events[i].data.fd == loop->timer_fd) {
            loop->until_ms = UINT64_MAX;
            due = true;
        } else if (events[i].data.fd == uv_backend_fd(&loop->uv)) {
            due = true;
        } else {
            loop_socket_report(loop, &events[i]);
        }
    }
    return due;
}

/* Waits outside of uv_run, so that other threads can run the loop meanwhile. `most_ms`: -1 = no
 * limit. False if that time has passed, and nothing has happened. */
static bool iterate(struct chassis_loop *loop, int most_ms, bool may_linger)
{
    struct epoll_event events[EVENTS_MAX];
    bool due;
    int epoll_fd = loop->epoll_fd, ms = plan_wait(loop, most_ms, &due);
    bool waits = !due && wait_begin(loop);
    pthread_mutex_unlock(&loop->run_lock);
    if (waits && may_linger) {
        os_end_lingering_if_last();
    }
    ms = waits ? ms : 0;
    int n = epoll_fd < 0        ? wait_without_set(loop, events, ms)
            : os_fibers_exist() ? wait_with_fibers(loop, epoll_fd, events, ms)
                                : epoll_wait(epoll_fd, events, EVENTS_MAX, ms);
    if (waits) {
        wait_end(loop);
    }
    if (may_linger && os_count_waking(OS_PARK_FOR_ANSWER) != 0 && !inbox_empty(loop)) {
        os_linger(); /* more answers are about to be posted, and one write takes them all */
    }
    pthread_mutex_lock(&loop->run_lock);
    bool is_idle = waits && n <= 0 && !os_fibers_are_ready();
    due = report_events(loop, events, n) || due || is_idle;
    run_inbox(loop);
    loop_run_deferred(loop);
    loop_sockets_report_again(loop, events, n);
    if (due) {
        uv_run(&loop->uv, UV_RUN_NOWAIT);
    }
    return !is_idle;
}

bool loop_turn(struct chassis_loop *loop, struct chassis_short_tasks *tasks, bool polls,
               int most_ms)
{
    bool has_worked = true;
    chassis_short_tasks_keep_in(tasks);
    if (polls || (loop_is_shared(loop) && os_count_waking(OS_PARK_FOR_ANSWER) != 0)) {
        has_worked = iterate(loop, most_ms, tasks != NULL);
    } else {
        run_inbox(loop);
        loop_run_deferred(loop);
    }
    chassis_short_tasks_keep_in(NULL);
    return has_worked;
}

/* A thread that waits for the disk takes no signal, but Linux may still choose it for one. Another
 * thread gets such a signal when it unblocks it, so every step does that. */
bool loop_backup_step(void *data, uint64_t until_ns)
{
    struct chassis_loop *loop = data;
    uint64_t now_ns = chassis_os_monotonic_ns();
    chassis_short_tasks_post_all(&loop->short_tasks);
    loop_enter(loop);
    loop_mask_signals(loop, SIG_UNBLOCK);
    iterate(loop, until_ns > now_ns ? (int)((until_ns - now_ns) / CHASSIS_NS_PER_MS) + 1 : 0,
            false);
    loop_mask_signals(loop, SIG_BLOCK);
    pthread_mutex_lock(&loop->mutex);
    bool back = loop->waiting != 0, stopping = loop->stopping;
    pthread_mutex_unlock(&loop->mutex);
    if (back) { /* the loop's thread does not know the timers of this iteration */
        loop_wake(loop);
    }
    pthread_mutex_unlock(&loop->run_lock);
    return !stopping;
}

/* The loop is free meanwhile: for the task's end, for other threads and for the backup poller. */
static void run_caller_task(struct chassis_loop *loop)
{
    uint64_t began_ns = uv_hrtime();
    bool quick = chassis_os_caller_task_is_quick(); /* then its speed says nothing about the disk */
    loop->n_ready--;
    loop_leave(loop);
    bool backed_up = chassis_backup_poller_begin(&loop->backup_poller);
    chassis_os_caller_task_run();
    uint64_t now_ns = uv_hrtime(), took_ms = (now_ns - began_ns) / CHASSIS_NS_PER_MS;
    if (!backed_up) {
        loop->caller_runs_from_ns = UINT64_MAX;
    } else {
        chassis_backup_poller_end(&loop->backup_poller);
    }
    loop->slow_tasks = took_ms >= SLOW_TASK_MS ? loop->slow_tasks + 1
                       : quick                 ? loop->slow_tasks
                                               : 0;
    if (backed_up && took_ms >= SLOW_TASK_MS && loop->slow_tasks >= SLOW_TASKS) {
        loop->caller_runs_from_ns =
            now_ns + MIN(took_ms * SLOW_TASK_PAUSE, PAUSE_MAX_MS) * CHASSIS_NS_PER_MS;
    }
    loop_step_in(loop);
}

/* The loop is free meanwhile, as for a caller-runs task. */
static void run_short_tasks(struct chassis_loop *loop)
{
    loop_step_out(loop);
    if (chassis_backup_poller_begin(&loop->backup_poller)) {
        chassis_short_tasks_run(&loop->short_tasks);
        chassis_backup_poller_end(&loop->backup_poller);
    } else {
        loop->serving = false;
        chassis_short_tasks_post_all(&loop->short_tasks);
    }
    loop_step_in(loop);
}

bool loop_may_go_on(struct chassis_loop *loop)
{
    pthread_mutex_lock(&loop->mutex);
    bool go_on = !loop->stopping;
    pthread_mutex_unlock(&loop->mutex);
    return go_on;
}

/* A worker writes its answer itself, in place of wake_end. */
static void serve_after_task(void *data)
{
    struct chassis_loop *loop = data;
    if (os_count_waking(OS_PARK_FOR_ANSWER) != 0) {
        os_linger(); /* as in an iteration */
    }
    if (pthread_mutex_trylock(&loop->run_lock) != 0) {
        wake_end(loop);
        return;
    }
    if (loop_may_go_on(loop)) { /* otherwise its own thread empties the inbox */
        current_loop = loop;
        run_inbox(loop);
        loop_run_deferred(loop);
        set_timer_fd(loop);
        current_loop = NULL;
    }
    pthread_mutex_unlock(&loop->run_lock);
    atomic_fetch_sub(&loop->wakers, 1);
}

/* Runs one iteration on the caller's thread. The loop may be gone as soon as run_lock is
 * released. A post meanwhile wakes the loop's thread, which then waits for run_lock. */
static void loop_dispatch(struct chassis_executor *ex, struct chassis_task *task)
{
    struct chassis_loop *loop = of(ex), *before = current_loop;
    uint64_t until_ms;
    if (pthread_mutex_trylock(&loop->run_lock) != 0) {
        loop_post(ex, task);
        return;
    }
    if (!inbox_empty(loop)) { /* keep the order */
        loop_post(ex, task);
        pthread_mutex_unlock(&loop->run_lock);
        return;
    }
    current_loop = loop;
    CHASSIS_ASSERT(!task->queued);
    struct chassis_call *call = chassis_current_swap(NULL);
    os_fiber_pin();
    task->run(task);
    loop_run_deferred(loop);
    os_fiber_unpin();
    chassis_current_swap(call);
    int ms = idle_ms(loop, &until_ms);
    if (loop_is_shared(loop)) {
        loop_set_timer_fd(loop, ms, until_ms);
    } else if (until_ms < loop->until_ms) { /* the thread would sleep too long */
        loop_wake(loop);
    }
    current_loop = before;
    pthread_mutex_unlock(&loop->run_lock);
}

const struct chassis_executor_ops loop_ops = {
    .post = loop_post,
    .dispatch = loop_dispatch,
    .post_after = loop_post_after,
    .cancel = loop_cancel,
    .defer = loop_defer,
    .now_ns = loop_now_ns,
    .is_current = loop_is_current,
};

void *loop_main(void *data)
{
    struct chassis_loop *loop = data;
    current_loop = loop;
    pthread_setname_np(pthread_self(), loop->name);
    chassis_os_low_latency();
    if (loop->serving) {
        os_fibers_open();
    }
    pthread_mutex_lock(&loop->run_lock);
    for (bool polls = true; loop_may_go_on(loop);) {
        chassis_os_caller_runs_allow(loop->epoll_fd >= 0 &&
                                     uv_hrtime() >= loop->caller_runs_from_ns);
        loop_turn(loop, loop->serving ? &loop->short_tasks : NULL, polls, -1);
        bool has_run_one = loop_run_waiting_task(loop, &loop->short_tasks);
        while (chassis_os_caller_task_pending()) {
            run_caller_task(loop);
        }
        bool has_short_tasks =
            loop->serving && (loop->short_tasks.pending || os_fibers_are_ready());
        if (has_short_tasks) {
            run_short_tasks(loop);
        }
        /* The answers of handlers leave without a poll, but not twice in a row. */
        polls = !(has_short_tasks || has_run_one) || !polls;
    }
    chassis_os_caller_runs_allow(false);
    loop_leave(loop);
    if (os_fibers_exist()) {
        chassis_os_pool_run_beyond(loop->short_tasks.pool, os_fibers_close);
    } else if (os_fibers_are_open()) {
        os_fibers_close();
    }
    loop_standbys_join(loop);
    chassis_backup_poller_fini(&loop->backup_poller);
    loop_enter(loop);
    while (run_inbox(loop) || loop->deferred.head != NULL) {
        loop_run_deferred(loop);
    }
    chassis_timers_fini(&loop->timers);
    loop_children_abandon(loop);
    loop_probes_abandon(loop);
    loop_close_handles(loop);
    pthread_mutex_unlock(&loop->run_lock);
    return NULL;
}

struct chassis_executor *chassis_loop_executor(struct chassis_loop *loop)
{
    return &loop->executor;
}

struct sync_call {
    int (*fn)(void *data);
    void *data;
    int result;
};

static void run_sync_call(void *data)
{
    struct sync_call *call = data;
    call->result = call->fn(call->data);
}

int chassis_loop_call(struct chassis_loop *loop, int (*fn)(void *data), void *data)
{
    if (current_loop == loop) {
        return fn(data);
    }
    struct sync_call call = {.fn = fn, .data = data};
    chassis_os_call(&loop->executor, run_sync_call, &call);
    return call.result;
}
