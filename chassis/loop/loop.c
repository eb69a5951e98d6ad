/* The loop thread and its executor. The inbox is a list under a mutex that is swapped out whole, as
 * in h2o's lib/common/multithread.c; the thread is woken only if it waits and the inbox was empty. */
#include <errno.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/fault.h"
#include "base/threads.h"
#include "loop/internal.h"
#include "os/current.h"
#include "os/os.h"
#include "os/future.h"
#include "os/park.h"

enum {
    LOOP_STACK_BYTES = 1024 * 1024,
    DEFER_ROUNDS = 4,
    EVENTS_MAX = 64,  /* of one wait */
    SLOW_TASK_MS = 2, /* a caller-runs task that takes longer gains nothing by a saved wake-up */
    SLOW_TASKS = 3,   /* after so many in a row there are none for a while */
    SLOW_TASK_PAUSE = 20, /* times the duration of the last */
    PAUSE_MAX_MS = 5000,
};

static _Thread_local struct chassis_loop *current_loop;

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

static void loop_post(struct chassis_executor *ex, struct chassis_task *task)
{
    struct chassis_loop *loop = of(ex);
    pthread_mutex_lock(&loop->mutex);
    CHASSIS_ASSERT(!task->queued);
    bool wakes = loop->inbox.head == NULL && loop->waiting != 0;
    chassis_queue_push(&loop->inbox, task);
    if (wakes) {
        wake_begin(loop);
    }
    pthread_mutex_unlock(&loop->mutex);
    if (wakes) {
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

/* Waits outside of uv_run, so that other threads can run the loop meanwhile. `most_ms`: -1 = no
 * limit. */
static void iterate(struct chassis_loop *loop, int most_ms)
{
    struct epoll_event events[EVENTS_MAX];
    int epoll_fd = loop->epoll_fd, ms = idle_ms(loop, &loop->until_ms);
    bool due = ms == 0, waits = !due && wait_begin(loop);
    ms = !waits ? 0 : most_ms >= 0 && (ms < 0 || ms > most_ms) ? most_ms : ms;
    pthread_mutex_unlock(&loop->run_lock);
    int n = epoll_fd >= 0 ? epoll_wait(epoll_fd, events, EVENTS_MAX, ms)
                          : wait_without_set(loop, events, ms);
    if (waits) {
        wait_end(loop);
    }
    bool own_thread = most_ms < 0;
    if (own_thread && loop->serving && os_count_waking(OS_PARK_FOR_ANSWER) != 0 &&
        !inbox_empty(loop)) {
        os_linger(); /* more answers are about to be posted, and one write takes them all */
    }
    pthread_mutex_lock(&loop->run_lock);
    due = due || (waits && n <= 0);
    for (int i = 0; i < n; i++) {
        if (events[i].data.fd == uv_backend_fd(&loop->uv)) {
            due = true;
        } else {
            loop_socket_report(loop, &events[i]);
        }
    }
    run_inbox(loop);
    loop_run_deferred(loop);
    if (due) {
        uv_run(&loop->uv, UV_RUN_NOWAIT);
    }
}

static void mask_signals(const struct chassis_loop *loop, int how)
{
    sigset_t set;
    sigemptyset(&set);
    for (unsigned i = 0; i < SIGNALS_MAX; i++) {
        if (loop->signals[i].used) {
            sigaddset(&set, loop->signals[i].handle.signum);
        }
    }
    pthread_sigmask(how, &set, NULL);
}

/* A thread that waits for the disk takes no signal, but Linux may still choose it for one. Another
 * thread gets such a signal when it unblocks it, so every step does that. */
static bool backup_step(void *data, uint64_t until_ns)
{
    struct chassis_loop *loop = data;
    uint64_t now_ns = chassis_os_monotonic_ns();
    chassis_short_tasks_post_all(&loop->short_tasks);
    current_loop = loop;
    pthread_mutex_lock(&loop->run_lock);
    mask_signals(loop, SIG_UNBLOCK);
    iterate(loop, until_ns > now_ns ? (int)((until_ns - now_ns) / CHASSIS_NS_PER_MS) + 1 : 0);
    mask_signals(loop, SIG_BLOCK);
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
    loop->until_ms = 0;                             /* nobody waits, so no timer needs a wake-up */
    current_loop = NULL;
    pthread_mutex_unlock(&loop->run_lock);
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
    pthread_mutex_lock(&loop->run_lock);
    current_loop = loop;
}

/* The loop is free meanwhile, as for a caller-runs task. The tasks may wait for what they dispatch, so
 * the thread keeps none of that. */
static void run_short_tasks(struct chassis_loop *loop)
{
    chassis_os_caller_runs_allow(false);
    loop->until_ms = 0;
    current_loop = NULL;
    pthread_mutex_unlock(&loop->run_lock);
    if (chassis_backup_poller_begin(&loop->backup_poller)) {
        chassis_short_tasks_run(&loop->short_tasks);
        chassis_backup_poller_end(&loop->backup_poller);
    } else {
        loop->serving = false;
        chassis_short_tasks_post_all(&loop->short_tasks);
    }
    pthread_mutex_lock(&loop->run_lock);
    current_loop = loop;
}

static bool may_go_on(struct chassis_loop *loop)
{
    pthread_mutex_lock(&loop->mutex);
    bool go_on = !loop->stopping;
    pthread_mutex_unlock(&loop->mutex);
    return go_on;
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
    task->run(task);
    loop_run_deferred(loop);
    chassis_current_swap(call);
    (void)idle_ms(loop, &until_ms);
    if (until_ms < loop->until_ms) { /* the thread would sleep too long */
        loop_wake(loop);
    }
    current_loop = before;
    pthread_mutex_unlock(&loop->run_lock);
}

static const struct chassis_executor_ops loop_ops = {
    .post = loop_post,
    .dispatch = loop_dispatch,
    .post_after = loop_post_after,
    .cancel = loop_cancel,
    .defer = loop_defer,
    .now_ns = loop_now_ns,
    .is_current = loop_is_current,
};

static void on_iteration_end(uv_check_t *check)
{
    loop_run_deferred(check->data);
}

static void close_handle(uv_handle_t *handle, void *data)
{
    if (!uv_is_closing(handle)) {
        uv_close(handle, NULL);
    }
}

static void *loop_main(void *data)
{
    struct chassis_loop *loop = data;
    current_loop = loop;
    pthread_setname_np(pthread_self(), loop->name);
    chassis_os_low_latency();
    pthread_mutex_lock(&loop->run_lock);
    for (bool polls = true; may_go_on(loop);) {
        chassis_os_caller_runs_allow(loop->epoll_fd >= 0 &&
                                     uv_hrtime() >= loop->caller_runs_from_ns);
        chassis_short_tasks_keep_in(loop->serving ? &loop->short_tasks : NULL);
        if (polls) {
            iterate(loop, -1);
        } else {
            run_inbox(loop);
            loop_run_deferred(loop);
        }
        chassis_short_tasks_keep_in(NULL);
        while (chassis_os_caller_task_pending()) {
            run_caller_task(loop);
        }
        bool has_short_tasks = loop->serving && loop->short_tasks.pending;
        if (has_short_tasks) {
            run_short_tasks(loop);
        }
        polls = !has_short_tasks ||
                !polls; /* their answers leave without a poll, but not twice in a row */
    }
    chassis_os_caller_runs_allow(false);
    pthread_mutex_unlock(&loop->run_lock);
    chassis_backup_poller_fini(&loop->backup_poller);
    pthread_mutex_lock(&loop->run_lock);
    while (run_inbox(loop) || loop->deferred.head != NULL) {
        loop_run_deferred(loop);
    }
    chassis_timers_fini(&loop->timers);
    loop_children_abandon(loop);
    loop_probes_abandon(loop);
    uv_walk(&loop->uv, close_handle, NULL);
    uv_run(&loop->uv, UV_RUN_DEFAULT);
    int rc = uv_loop_close(&loop->uv);
    CHASSIS_ASSERT(rc == 0);
    pthread_mutex_unlock(&loop->run_lock);
    return NULL;
}

static int init_handles(struct chassis_loop *loop)
{
    int rc = CHASSIS_FAULT("loop.init") ? -EMFILE : uv_loop_init(&loop->uv);
    if (rc != 0) {
        return rc;
    }
    loop->wake_fd = CHASSIS_FAULT("loop.wake") ? -1 : eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (loop->wake_fd < 0) {
        uv_loop_close(&loop->uv);
        return -EMFILE;
    }
    uv_check_init(&loop->uv, &loop->iteration_end);
    uv_check_start(&loop->iteration_end, on_iteration_end);
    uv_timer_init(&loop->uv, &loop->alarm);
    loop->iteration_end.data = loop->alarm.data = loop;
    return 0;
}

static int start_thread(struct chassis_loop *loop)
{
    pthread_attr_t attr;
    size_t usual_bytes = 0;
    pthread_attr_init(&attr);
    if (loop->serving) {
        pthread_attr_getstacksize(&attr, &usual_bytes);
    }
    pthread_attr_setstacksize(&attr, MAX(usual_bytes, (size_t)LOOP_STACK_BYTES));
    int rc = CHASSIS_FAULT("loop.thread")
                 ? EAGAIN
                 : chassis_thread_create(&loop->thread, &attr, loop_main, loop);
    pthread_attr_destroy(&attr);
    if (rc != 0) {
        uv_walk(&loop->uv, close_handle, NULL);
        uv_run(&loop->uv, UV_RUN_DEFAULT);
        uv_loop_close(&loop->uv);
    }
    return -rc;
}

static void loop_free(struct chassis_loop *loop)
{
    while (atomic_load(&loop->wakers) != 0) {
        sched_yield();
    }
    if (loop->wake_fd >= 0) {
        close(loop->wake_fd);
    }
    if (loop->epoll_fd >= 0) {
        close(loop->epoll_fd);
    }
    free(loop->sockets);
    chassis_short_tasks_fini(&loop->short_tasks);
    pthread_mutex_destroy(&loop->mutex);
    pthread_mutex_destroy(&loop->run_lock);
    free(loop);
}

static int start(const char *name, bool serving, struct chassis_loop **ret_loop,
                 struct chassis_error *err)
{
    struct chassis_loop *loop = chassis_base_zalloc(sizeof *loop);
    snprintf(loop->name, sizeof loop->name, "%s", name);
    loop->executor.ops = &loop_ops;
    loop->executor.name = loop->name;
    loop->alarm_due_ns = UINT64_MAX;
    loop->wake_fd = loop->epoll_fd = -1;
    chassis_backup_poller_init(&loop->backup_poller, backup_step, loop);
    loop->serving = serving;
    chassis_short_tasks_init(&loop->short_tasks);
    chassis_queue_init(&loop->inbox);
    chassis_queue_init(&loop->deferred);
    chassis_list_init(&loop->children);
    chassis_list_init(&loop->probes);
    pthread_mutex_init(&loop->mutex, NULL);
    pthread_mutex_init(&loop->run_lock, NULL);
    int rc = init_handles(loop);
    if (rc == 0) {
        rc = start_thread(loop);
    }
    if (rc != 0) {
        chassis_backup_poller_fini(&loop->backup_poller);
        loop_free(loop);
        return chassis_error_code(err, rc, "start event loop '%s'", name);
    }
    *ret_loop = loop;
    return 0;
}

int chassis_loop_start(const char *name, struct chassis_loop **ret_loop, struct chassis_error *err)
{
    return start(name, false, ret_loop, err);
}

int chassis_loop_start_serving(const char *name, struct chassis_loop **ret_loop,
                               struct chassis_error *err)
{
    return start(name, true, ret_loop, err);
}

void chassis_loop_stop(struct chassis_loop *loop)
{
    if (loop == NULL) {
        return;
    }
    CHASSIS_ASSERT(current_loop != loop);
    pthread_mutex_lock(&loop->mutex);
    loop->stopping = true;
    wake_begin(loop);
    pthread_mutex_unlock(&loop->mutex);
    wake_end(loop);
    pthread_join(loop->thread, NULL);
    loop_free(loop);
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

struct signal_request {
    struct chassis_loop *loop;
    int signal;
    chassis_loop_signal_cb cb;
    void *data;
};

static void on_signal(uv_signal_t *handle, int signal)
{
    struct watched_signal *watched = handle->data;
    watched->cb(signal, watched->data);
}

static int watch_signal(void *data)
{
    struct signal_request *req = data;
    struct watched_signal *free_slot = NULL;
    for (unsigned i = 0; i < SIGNALS_MAX; i++) {
        struct watched_signal *watched = &req->loop->signals[i];
        if (watched->used && watched->handle.signum == req->signal) {
            watched->cb = req->cb;
            watched->data = req->data;
            return 0;
        }
        if (!watched->used && free_slot == NULL) {
            free_slot = watched;
        }
    }
    if (free_slot == NULL) {
        return CHASSIS_RESOURCE_EXHAUSTED;
    }
    int rc = uv_signal_init(&req->loop->uv, &free_slot->handle);
    if (rc != 0) {
        return rc;
    }
    free_slot->used = true;
    free_slot->handle.data = free_slot;
    free_slot->cb = req->cb;
    free_slot->data = req->data;
    rc = uv_signal_start(&free_slot->handle, on_signal, req->signal);
    if (rc == 0) {
        sigset_t set;
        sigemptyset(&set);
        sigaddset(&set, req->signal);
        pthread_sigmask(SIG_UNBLOCK, &set, NULL);
    }
    return rc;
}

int chassis_loop_on_signal(struct chassis_loop *loop, int signal, chassis_loop_signal_cb cb,
                           void *data, struct chassis_error *err)
{
    struct signal_request req = {.loop = loop, .signal = signal, .cb = cb, .data = data};
    int rc = chassis_loop_call(loop, watch_signal, &req);
    return rc == 0 ? 0 : chassis_error_code(err, rc, "watch signal %d", signal);
}
