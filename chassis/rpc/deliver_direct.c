/* Calls whose method runs on a worker, or on the thread that received them. One step is under way at a
 * time, and callbacks run on the thread that reports their event. */
#include "base/arena_checks.h"
#include "base/assert.h"
#include "base/scope.h"
#include "os/blocked.h"
#include "os/current.h"
#include "os/os.h"
#include "os/short_tasks.h"
#include "rpc/deliver.h"
#include "rpc/fiber.h"
#include "rpc/memory.h"
#include "rpc/run_time.h"
#include "rpc/server_impl.h"

/* ---- steps ---- */

static void message_arena_init(struct chassis_call *call)
{
    arena_init_checked(&call->message_arena, call->small ? NULL : call->first + RPC_FIRST_OWN,
                       call->small ? 0 : RPC_FIRST - RPC_FIRST_OWN,
                       call->server->options.arena_bytes_max);
}

/* Whether nothing would ever end this stream: it was cancelled while waiting for the client's next
 * message, and has no on_cancel. Under the lock. */
static bool is_orphan(const struct chassis_call *call)
{
    return rpc_client_streams(call) &&
           atomic_load_explicit(&call->cancelled, memory_order_relaxed) &&
           !call->has_cancel_handler && !call->busy && !call->held && !call->finished;
}

/* The previous message is handled. An idle stream must not keep its permit. */
static void read_next(struct chassis_call *call)
{
    chassis_server_unreserve(call->server, call->permit_bytes);
    call->permit_bytes = 0;
    call->ops->read(call);
}

static void step_done(struct chassis_call *call, enum rpc_step step)
{
    bool read = false, orphan = false;
    if (rpc_client_streams(call)) {
        if (step == RPC_STEP_MESSAGE) {
            chassis_arena_fini(&call->message_arena);
            message_arena_init(call);
        }
        pthread_mutex_lock(&call->lock);
        call->busy = false;
        orphan = is_orphan(call);
        read = !orphan && !atomic_load_explicit(&call->ended, memory_order_relaxed) &&
               !call->held && !call->finished && !call->reading;
        call->reading = call->reading || read;
        pthread_mutex_unlock(&call->lock);
    }
    if (orphan) {
        rpc_request_end_cancelled(call);
    } else if (read) {
        read_next(call);
    }
}

static bool may_message_be_short(const struct chassis_call *call)
{
    return call->ops->short_messages && call->step == RPC_STEP_MESSAGE;
}

/* Runs the handler, and notes how long it took. For a unary call, shedding does that. */
static void time_handler(struct chassis_call *call, chassis_invoke_fn fn)
{
    rpc_run_time_begin(chassis_os_monotonic_ns());
    fn(call->method->service->handlers, call, call->request);
    rpc_run_time_end(&call->method->metrics->brevity, chassis_os_monotonic_ns());
}

static void step_run(struct chassis_call *call)
{
    struct chassis_error late;
    bool on_worker = call->method->runs_on == CHASSIS_ON_WORKER;
    if (rpc_memory_postpone(call, on_worker ? call->server->options.workers : NULL, &call->task)) {
        return;
    }
    if (rpc_request_is_too_late(call, &late)) {
        rpc_call_fail_once(call, &late);
    }
    call->seen = true;
    atomic_store_explicit(&call->thread, os_thread_id(), memory_order_relaxed);
    struct chassis_call *before = chassis_current_swap(call);
    struct scope scope;
    scope_begin(&scope, !rpc_call_sends_stream(call));
    enum rpc_step step = call->step;
    const struct chassis_method_binding *b = call->method->binding;
    chassis_invoke_fn fn = step == RPC_STEP_OPEN  ? b->open
                           : step == RPC_STEP_END ? b->end
                                                  : b->message;
    if (step == RPC_STEP_MESSAGE && !call->prepared && !chassis_call_ended(call)) {
        struct chassis_error err = {0};
        call->prepared = !call->method->prepare_each;
        if (rpc_request_prepare(call, &err) != 0) {
            rpc_call_fail_once(call, &err);
        }
    }
    /* A stream's handler may have ended the call while this step was on its way. */
    if (fn != NULL && !atomic_load_explicit(&call->ended, memory_order_acquire)) {
        if (on_worker && may_message_be_short(call)) {
            time_handler(call, fn);
        } else {
            fn(call->method->service->handlers, call, call->request);
        }
    }
    scope_end(&scope);
    chassis_current_swap(before);
    atomic_store_explicit(&call->thread, 0, memory_order_relaxed);
    rpc_shed_ran(call);
    step_done(call, step);
    chassis_call_unref(call);
}

static void step_task(struct chassis_task *task)
{
    step_run(chassis_container_of(task, struct chassis_call, task));
}

/* The task may have been posted to a worker after all. */
static void fiber_task(struct chassis_task *task)
{
    struct chassis_call *call = chassis_container_of(task, struct chassis_call, task);
    task->run = step_task;
    if (!chassis_short_tasks_are_running()) {
        step_run(call);
    } else if (!rpc_fiber_start(step_run, call)) {
        chassis_post(call->server->options.workers, task);
    }
}

static bool gets_fiber(const struct chassis_call *call)
{
    return call->method->allows_fibers && !rpc_is_stream(call) &&
           rpc_brevity_take_fiber(&call->method->metrics->brevity) &&
           rpc_shed_workers_are_calm(call->server->shed);
}

/* In overload all calls wait in one queue, so that its waits tell how long it is. */
static bool is_short(const struct chassis_call *call)
{
    return (!rpc_is_stream(call) || may_message_be_short(call)) &&
           rpc_is_short(&call->method->metrics->brevity) &&
           rpc_shed_workers_are_calm(call->server->shed);
}

static bool will_wait(const struct chassis_call *call)
{
    return !rpc_is_stream(call) &&
           atomic_load_explicit(&call->method->metrics->brevity.waits, memory_order_relaxed) &&
           rpc_shed_workers_are_calm(call->server->shed);
}

void rpc_direct_init(struct chassis_call *call)
{
    call->task.run = step_task;
    if (rpc_client_streams(call)) {
        message_arena_init(call);
    }
}

void rpc_direct_fini(struct chassis_call *call)
{
    if (rpc_client_streams(call)) {
        chassis_arena_fini(&call->message_arena);
    }
}

void rpc_direct_start(struct chassis_call *call)
{
    chassis_call_ref(call);
    if (call->method->runs_on == CHASSIS_ON_QUEUE) {
        step_run(call);
    } else if (gets_fiber(call)) {
        call->task.run = fiber_task;
        chassis_short_task_dispatch(call->server->options.workers, &call->task);
    } else if (is_short(call)) {
        chassis_short_task_dispatch(call->server->options.workers, &call->task);
    } else if (will_wait(call)) {
        chassis_waiting_task_dispatch(call->server->options.workers, &call->task);
    } else {
        chassis_long_task_dispatch(call->server->options.workers, &call->task);
    }
}

/* ---- callbacks ---- */

typedef void (*call_cb)(struct chassis_call *, void *);

/* Run `*cb` so that an end from another thread waits for it. */
static void run_callback(struct chassis_call *call, call_cb *cb, void *const *data, bool once)
{
    pthread_mutex_lock(&call->lock);
    rpc_call_await_callback(call);
    call_cb fn = *cb;
    void *arg = *data;
    if (fn != NULL && !atomic_load_explicit(&call->ended, memory_order_relaxed)) {
        if (once) {
            *cb = NULL;
        }
        call->in_callback = true;
        call->callback_thread = pthread_self();
        pthread_mutex_unlock(&call->lock);
        struct chassis_call *before = chassis_current_swap(call);
        os_fiber_pin(); /* another fiber would take this callback for its own */
        fn(call, arg);
        os_fiber_unpin();
        chassis_current_swap(before);
        pthread_mutex_lock(&call->lock);
        call->in_callback = false;
        pthread_cond_broadcast(&call->changed);
    }
    pthread_mutex_unlock(&call->lock);
}

void rpc_direct_cancel_unlock(struct chassis_call *call)
{
    bool orphan = is_orphan(call);
    pthread_mutex_unlock(&call->lock);
    if (orphan) {
        rpc_request_end_cancelled(call);
    } else {
        run_callback(call, &call->on_cancel, &call->on_cancel_data, true);
    }
}

void rpc_direct_writable_unlock(struct chassis_call *call)
{
    pthread_mutex_unlock(&call->lock);
    run_callback(call, &call->on_writable, &call->on_writable_data, false);
}

void rpc_direct_resume_unlock(struct chassis_call *call)
{
    bool read = call->held && !call->busy && !call->reading && !call->finished &&
                !atomic_load_explicit(&call->ended, memory_order_relaxed);
    call->held = false;
    bool orphan = is_orphan(call);
    call->reading = call->reading || (read && !orphan);
    pthread_mutex_unlock(&call->lock);
    if (orphan) {
        rpc_request_end_cancelled(call);
    } else if (read) {
        read_next(call);
    }
}

static void drain_task(struct chassis_task *task)
{
    struct chassis_call *call = chassis_container_of(task, struct chassis_call, drain_task);
    run_callback(call, &call->on_drain, &call->on_drain_data, true);
    chassis_call_unref(call);
}

/* A context is told at once, a served call by a task. */
void rpc_direct_drain_unlock(struct chassis_call *call)
{
    bool leaves = call->is_context ? ((const struct rpc_context *)call->transport)->draining
                                   : rpc_must_leave(call) && !chassis_call_ended(call);
    bool due = leaves && call->on_drain != NULL && !call->drained;
    bool posts = due && !call->is_context;
    call->drained = call->drained || due;
    if (posts) {
        chassis_call_ref(call);
    }
    pthread_mutex_unlock(&call->lock);
    if (posts) {
        struct chassis_executor *executor = chassis_call_executor(call);
        executor = executor != NULL ? executor : call->server->options.loop;
        CHASSIS_ASSERT(executor != NULL);
        call->drain_task.run = drain_task;
        chassis_post(executor, &call->drain_task);
    } else if (due) {
        run_callback(call, &call->on_drain, &call->on_drain_data, true);
    }
}
