/* From the transport to the code of a method: admission, decoding, steps and callbacks. */
#include "rpc/deliver.h"

#include <stdlib.h>

#include "base/assert.h"
#include "proto/message.h"
#include "rpc/context.h"
#include "rpc/decide.h"
#include "rpc/interceptors.h"
#include "rpc/server_impl.h"

static void message_arena_init(struct chassis_call *call)
{
    chassis_arena_init(&call->message_arena, call->small ? NULL : call->first + RPC_FIRST_OWN,
                       call->small ? 0 : RPC_FIRST - RPC_FIRST_OWN,
                       call->server->options.arena_bytes_max);
}

static int no_memory(struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                             "the request needs more memory than a call may use");
}

/* ---- steps ---- */

/* Whether nothing would ever end this stream: it was cancelled while waiting for the client's next
 * message, and has no on_cancel. Under the lock. */
static bool is_orphan(const struct chassis_call *call)
{
    return rpc_client_streams(call) &&
           atomic_load_explicit(&call->cancelled, memory_order_relaxed) &&
           !call->has_cancel_handler && !call->busy && !call->held && !call->finished;
}

void rpc_deliver_end_cancelled(struct chassis_call *call)
{
    struct chassis_error err;
    chassis_error_set(&err, CHASSIS_CANCELLED, "the client cancelled the stream or is gone");
    rpc_call_fail_once(call, &err);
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
        rpc_deliver_end_cancelled(call);
    } else if (read) {
        read_next(call);
    }
}

bool rpc_deliver_is_too_late(struct chassis_call *call, struct chassis_error *ret_why)
{
    if (rpc_shed_take(call, ret_why) != 0) {
        return true;
    }
    if (!call->seen && atomic_load(&call->dismissal) == RPC_DISMISS_NOW) {
        rpc_shed_skip(call);
        rpc_pairs_set(call, &call->trailers, CHASSIS_NOT_RUN_TRAILER, chassis_view_str("1"));
        chassis_error_set(ret_why, CHASSIS_NOT_LEADER, "this node has stopped leading: call again");
        return true;
    }
    if (call->seen || !chassis_call_cancelled(call)) {
        return false;
    }
    rpc_shed_skip(call);
    bool expired = call->deadline_ns != UINT64_MAX && chassis_call_time_left_ns(call) == 0;
    chassis_error_set(ret_why, expired ? CHASSIS_DEADLINE_EXCEEDED : CHASSIS_CANCELLED,
                      "'%s' was not begun: %s while it waited", call->method->method->path,
                      expired ? "its deadline passed" : "the client cancelled it");
    return true;
}

static void step_run(struct chassis_call *call)
{
    struct chassis_error late;
    if (rpc_deliver_is_too_late(call, &late)) {
        rpc_call_fail_once(call, &late);
    }
    call->seen = true;
    struct chassis_call *before = chassis_current_swap(call);
    enum rpc_step step = call->step;
    const struct chassis_method_binding *b = call->method->binding;
    chassis_invoke_fn fn = step == RPC_STEP_OPEN  ? b->open
                           : step == RPC_STEP_END ? b->end
                                                  : b->message;
    if (step == RPC_STEP_MESSAGE && !call->prepared && !chassis_call_ended(call)) {
        struct chassis_error err = {0};
        call->prepared = !call->method->prepare_each;
        if (call->method->prepare(call, call->request, &err) != 0) {
            rpc_call_fail_once(call, &err);
        }
    }
    /* A stream's handler may have ended the call while this step was on its way. */
    if (fn != NULL && !atomic_load_explicit(&call->ended, memory_order_acquire)) {
        fn(call->method->service->handlers, call, call->request);
    }
    chassis_current_swap(before);
    rpc_shed_ran(call);
    step_done(call, step);
    chassis_call_unref(call);
}

static void step_task(struct chassis_task *task)
{
    step_run(chassis_container_of(task, struct chassis_call, task));
}

void rpc_deliver_init(struct chassis_call *call)
{
    call->task.run = rpc_on_loop(call) ? rpc_loop_run : step_task;
    call->prepared = call->method->prepare == NULL;
    if (rpc_client_streams(call)) {
        message_arena_init(call);
    }
}

void rpc_deliver_fini(struct chassis_call *call)
{
    if (call->bad_request.data != NULL) {
        chassis_buf_fini(&call->bad_request);
    }
    if (rpc_on_loop(call)) {
        rpc_loop_fini(call);
    } else if (rpc_client_streams(call)) {
        chassis_arena_fini(&call->message_arena);
    }
}

static void step_dispatch(struct chassis_call *call, enum rpc_step step, const void *request)
{
    call->step = step;
    call->request = request;
    rpc_shed_queue(call);
    if (rpc_on_loop(call)) {
        rpc_loop_start(call);
        return;
    }
    chassis_call_ref(call);
    if (call->method->runs_on == CHASSIS_ON_QUEUE) {
        step_run(call);
    } else {
        chassis_post(call->server->options.workers, &call->task);
    }
}

void chassis_call_start(struct chassis_call *call)
{
    struct chassis_error err;
    chassis_error_clear(&err);
    if (rpc_intercept_begin(call, &err) != 0) {
        chassis_call_reject(call, &err);
        return;
    }
    const struct chassis_server_method *m = call->method;
    if (m->binding->present != NULL && !m->binding->present(m->service->handlers)) {
        chassis_error_set(&err, CHASSIS_UNIMPLEMENTED, "method '%s' is not implemented here",
                          m->method->path);
        chassis_call_reject(call, &err);
        return;
    }
    if (m->state_bytes != 0) {
        call->state = chassis_arena_zalloc(&call->arena, m->state_bytes);
        if (call->state == NULL) {
            no_memory(&err);
            chassis_call_reject(call, &err);
            return;
        }
    }
    if (rpc_client_streams(call) && rpc_decide(call, (struct rpc_input){.kind = RPC_INPUT_OPEN})) {
        rpc_deliver_open(call);
    }
}

void rpc_deliver_open(struct chassis_call *call)
{
    if (rpc_on_loop(call)) {
        rpc_loop_start(call);
        return;
    }
    bool has_open = call->method->binding->open != NULL;
    pthread_mutex_lock(&call->lock);
    bool go = !chassis_call_ended(call);
    call->busy = go && has_open;
    call->reading = go && !has_open;
    pthread_mutex_unlock(&call->lock);
    if (go && has_open) {
        step_dispatch(call, RPC_STEP_OPEN, NULL);
    } else if (go) {
        call->ops->read(call);
    }
}

/* The permit of a message replaces that of the one before. */
static bool message_admit(struct chassis_call *call, size_t bytes, struct chassis_error *err)
{
    chassis_server_unreserve(call->server, call->permit_bytes);
    call->permit_bytes = 0;
    if (rpc_intercept_bytes(call, bytes, err) != 0) {
        return false;
    }
    call->permit_bytes = bytes;
    call->messages_in++;
    call->bytes_in += bytes;
    return true;
}

/* True if this message or end may be handled now. */
static bool deliver_begin(struct chassis_call *call, bool end)
{
    pthread_mutex_lock(&call->lock);
    bool go = !atomic_load_explicit(&call->ended, memory_order_relaxed) && !call->finished;
    call->reading = false;
    if (go) {
        CHASSIS_ASSERT(!call->busy);
        call->busy = true;
        call->finished = end || !rpc_client_streams(call);
    }
    pthread_mutex_unlock(&call->lock);
    return go;
}

int rpc_deliver_decode(struct chassis_call *call, struct chassis_arena *arena,
                       struct chassis_view *bytes, const void **ret_request,
                       struct chassis_error *err)
{
    const struct chassis_message_type *type = call->method->method->request;
    bool has_rules = call->method->method->rules != NULL;
    bool raw = type == NULL || call->method->encoded;
    if (raw) {
        /* A message that is handled before the transport goes on needs no copy. */
        if (!rpc_client_streams(call) || call->method->runs_on != CHASSIS_ON_QUEUE) {
            *bytes = chassis_arena_copy(arena, *bytes);
            if (bytes->data == NULL) {
                return no_memory(err);
            }
        }
        *ret_request = type == NULL ? bytes : NULL;
        if (!has_rules) {
            return 0;
        }
    }
    ProtobufCMessage *message;
    struct chassis_decode_limits limits = {.types = call->server->options.types};
    int rc = chassis_message_decode(chassis_message_descriptor(type), *bytes, &limits, arena,
                                    &message, err);
    if (rc != 0) {
        chassis_error_wrap(err, "request of '%s'", call->method->method->path);
        return rc;
    }
    *ret_request = raw ? NULL : message;
    return has_rules ? rpc_rules_check(call, message, err) : 0;
}

void chassis_call_deliver(struct chassis_call *call, struct chassis_view encoded)
{
    bool streams = rpc_client_streams(call);
    if (streams && rpc_on_loop(call)) {
        rpc_loop_message(call, encoded);
        return;
    }
    if (!rpc_decide(call, (struct rpc_input){RPC_INPUT_BYTES, encoded, NULL}) ||
        !deliver_begin(call, false)) {
        return;
    }
    struct chassis_error err;
    struct chassis_arena *arena = streams ? &call->message_arena : &call->arena;
    const void *request = NULL;
    chassis_error_clear(&err);
    call->raw_request = encoded;
    if (!message_admit(call, encoded.len, &err) ||
        rpc_deliver_decode(call, arena, &call->raw_request, &request, &err) != 0) {
        chassis_call_reject(call, &err);
        return;
    }
    step_dispatch(call, RPC_STEP_MESSAGE, request);
}

void chassis_call_deliver_message(struct chassis_call *call, const void *message, size_t bytes)
{
    struct chassis_error err;
    if (!rpc_decide(call, (struct rpc_input){RPC_INPUT_MESSAGE, {.len = bytes}, message}) ||
        !deliver_begin(call, false)) {
        return;
    }
    chassis_error_clear(&err);
    if (!message_admit(call, bytes, &err) ||
        (call->method->method->rules != NULL && rpc_rules_check(call, message, &err) != 0)) {
        chassis_call_reject(call, &err);
        return;
    }
    if (call->method->encoded) {
        size_t len = chassis_message_size(message);
        uint8_t *encoded = chassis_arena_alloc(&call->arena, len + 1);
        if (encoded == NULL) {
            no_memory(&err);
            chassis_call_reject(call, &err);
            return;
        }
        protobuf_c_message_pack(message, encoded);
        call->raw_request = chassis_view(encoded, len);
        message = NULL;
    }
    step_dispatch(call, RPC_STEP_MESSAGE, message);
}

void chassis_call_deliver_end(struct chassis_call *call)
{
    if (rpc_client_streams(call) && rpc_on_loop(call)) {
        pthread_mutex_lock(&call->lock);
        call->finished = call->loop.end_due = true;
        rpc_loop_unlock(call);
        return;
    }
    if (!deliver_begin(call, true)) {
        return;
    }
    if (rpc_client_streams(call)) {
        step_dispatch(call, RPC_STEP_END, NULL);
        return;
    }
    struct chassis_error err;
    chassis_error_set(&err, CHASSIS_UNIMPLEMENTED, "call of '%s' carries no request message",
                      call->method->method->path);
    chassis_call_reject(call, &err);
}

/* ---- cancellation and flow ---- */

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
        fn(call, arg);
        chassis_current_swap(before);
        pthread_mutex_lock(&call->lock);
        call->in_callback = false;
        pthread_cond_broadcast(&call->changed);
    }
    pthread_mutex_unlock(&call->lock);
}

void chassis_call_cancel(struct chassis_call *call)
{
    pthread_mutex_lock(&call->lock);
    atomic_store_explicit(&call->cancelled, true, memory_order_release);
    rpc_children_cancel(call);
    pthread_cond_broadcast(&call->changed);
    rpc_watchers_notify(call);
    if (rpc_on_loop(call)) {
        rpc_loop_unlock(call);
        return;
    }
    bool orphan = is_orphan(call);
    pthread_mutex_unlock(&call->lock);
    if (orphan) {
        rpc_deliver_end_cancelled(call);
        return;
    }
    run_callback(call, &call->on_cancel, &call->on_cancel_data, true);
}

void chassis_call_writable(struct chassis_call *call)
{
    pthread_mutex_lock(&call->lock);
    atomic_fetch_add(&call->n_writable, 1);
    pthread_cond_broadcast(&call->changed);
    if (rpc_on_loop(call)) {
        call->loop.writable_due = true;
        rpc_loop_unlock(call);
        return;
    }
    pthread_mutex_unlock(&call->lock);
    run_callback(call, &call->on_writable, &call->on_writable_data, false);
}

void chassis_call_on_cancel(struct chassis_call *call, void (*cb)(struct chassis_call *, void *),
                            void *data)
{
    pthread_mutex_lock(&call->lock);
    bool now = !rpc_on_loop(call) && atomic_load_explicit(&call->cancelled, memory_order_relaxed);
    call->has_cancel_handler = call->has_cancel_handler || cb != NULL;
    if (!now) {
        call->on_cancel = cb;
        call->on_cancel_data = data;
    }
    if (!now && cb != NULL && chassis_call_is_context(call)) {
        rpc_expiry_start(call, rpc_context_loop(call));
    }
    if (rpc_on_loop(call)) {
        rpc_loop_unlock(call);
        return;
    }
    pthread_mutex_unlock(&call->lock);
    if (now && cb != NULL) {
        cb(call, data);
    }
}

void chassis_call_on_writable(struct chassis_call *call, void (*cb)(struct chassis_call *, void *),
                              void *data)
{
    pthread_mutex_lock(&call->lock);
    call->on_writable = cb;
    call->on_writable_data = data;
    pthread_mutex_unlock(&call->lock);
}

bool chassis_call_cancelled(const struct chassis_call *call)
{
    return atomic_load_explicit(&call->cancelled, memory_order_acquire) ||
           (call->deadline_ns != UINT64_MAX && chassis_call_time_left_ns(call) == 0);
}

void chassis_call_hold(struct chassis_call *call)
{
    pthread_mutex_lock(&call->lock);
    call->held = true;
    pthread_mutex_unlock(&call->lock);
}

void chassis_call_resume(struct chassis_call *call)
{
    pthread_mutex_lock(&call->lock);
    if (rpc_on_loop(call)) {
        call->held = false;
        rpc_loop_unlock(call);
        return;
    }
    bool read = call->held && !call->busy && !call->reading && !call->finished &&
                !atomic_load_explicit(&call->ended, memory_order_relaxed);
    call->held = false;
    bool orphan = is_orphan(call);
    call->reading = call->reading || (read && !orphan);
    pthread_mutex_unlock(&call->lock);
    if (orphan) {
        rpc_deliver_end_cancelled(call);
    } else if (read) {
        read_next(call);
    }
}

/* ---- drain ---- */

void rpc_deliver_run_on_drain(struct chassis_call *call)
{
    run_callback(call, &call->on_drain, &call->on_drain_data, true);
}

static void drain_task(struct chassis_task *task)
{
    struct chassis_call *call = chassis_container_of(task, struct chassis_call, drain_task);
    rpc_deliver_run_on_drain(call);
    chassis_call_unref(call);
}

/* Releases the call's lock, and notifies the call if the server drains. */
static void drain_and_unlock(struct chassis_call *call)
{
    if (rpc_on_loop(call)) {
        rpc_loop_unlock(call);
        return;
    }
    if (chassis_call_is_context(call)) {
        rpc_context_drain_unlock(call);
        return;
    }
    bool due = rpc_must_leave(call) && call->on_drain != NULL && !call->drained &&
               !chassis_call_ended(call);
    if (due) {
        call->drained = true;
        chassis_call_ref(call);
    }
    pthread_mutex_unlock(&call->lock);
    if (due) {
        struct chassis_executor *executor = chassis_call_executor(call);
        executor = executor != NULL ? executor : call->server->options.loop;
        CHASSIS_ASSERT(executor != NULL);
        call->drain_task.run = drain_task;
        chassis_post(executor, &call->drain_task);
    }
}

void chassis_call_on_drain(struct chassis_call *call, void (*cb)(struct chassis_call *, void *),
                           void *data)
{
    /* A call that must hear of a drain waits on purpose, as a long poll does. */
    pthread_mutex_lock(&call->server->pool_lock);
    call->named = call->named || cb != NULL;
    pthread_mutex_unlock(&call->server->pool_lock);
    pthread_mutex_lock(&call->lock);
    call->on_drain = cb;
    call->on_drain_data = data;
    drain_and_unlock(call);
}

void rpc_relay_dismiss(struct chassis_call *call, enum rpc_dismissal how)
{
    pthread_mutex_lock(&call->lock);
    atomic_store(&call->dismissal, how);
    drain_and_unlock(call);
}

void rpc_deliver_drain(struct chassis_server *server)
{
    size_t n = 0;
    pthread_mutex_lock(&server->pool_lock);
    struct chassis_call **calls =
        chassis_base_alloc((atomic_load(&server->objects) + 1) * sizeof(struct chassis_call *));
    chassis_list_foreach (it, &server->open) {
        struct chassis_call *call = chassis_list_entry(it, struct chassis_call, open);
        if (rpc_call_try_ref(call)) {
            calls[n++] = call;
        }
    }
    pthread_mutex_unlock(&server->pool_lock);
    for (size_t i = 0; i < n; i++) {
        pthread_mutex_lock(&calls[i]->lock);
        drain_and_unlock(calls[i]);
        chassis_call_unref(calls[i]);
    }
    free(calls);
}
