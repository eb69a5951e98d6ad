/* What a transport does with a call: makes it, delivers its request, and reports its events. */
#include "rpc/deliver.h"

#include <stdlib.h>

#include "base/arena_checks.h"
#include "base/assert.h"
#include "proto/message.h"
#include "rpc/context.h"
#include "rpc/decide.h"
#include "rpc/access/guard_impl.h"
#include "rpc/interceptors.h"
#include "rpc/server_impl.h"

/* ---- the life of a call ---- */

static void identify(struct chassis_call *call)
{
    rpc_access_resolve(call->server->access, call, NULL);
}

static void call_free(struct chassis_call *call)
{
    rpc_children_fini(call);
    rpc_intercept_release(call);
    rpc_span_release(call);
    if (call->guard != NULL) {
        rpc_guard_release(call);
    }
    if (call->ops->freed != NULL) {
        call->ops->freed(call->transport);
    }
    if (call->logger != NULL) {
        chassis_log_free(call->logger);
    }
    free(atomic_load(&call->bad_answer));
    if (call->bad_request.data != NULL) {
        chassis_buf_fini(&call->bad_request);
    }
    (rpc_on_loop(call) ? rpc_loop_fini : rpc_direct_fini)(call);
    chassis_arena_fini(&call->arena);
    rpc_call_forget_lists(call);
    chassis_arena_fini(&call->answer_arena);
    (call->is_context ? rpc_call_free : rpc_server_call_put)(call);
}

const struct rpc_call_hooks rpc_hooks = {identify, rpc_intercept_end, call_free};

/* Again if an interceptor gives the call to another method. */
static void bind_method(struct chassis_call *call)
{
    call->prepared = call->method->prepare == NULL;
    (rpc_on_loop(call) ? rpc_loop_init : rpc_direct_init)(call);
}

struct chassis_call *chassis_call_new(struct chassis_server *server,
                                      const struct chassis_server_method *method,
                                      const struct chassis_transport_ops *ops, void *transport,
                                      uint64_t deadline_ns)
{
    struct chassis_call *call = rpc_server_call_get(server, method, &rpc_hooks, ops, transport);
    call->deadline_ns = deadline_ns;
    bool shared = rpc_client_streams(call); /* between the call itself and its messages */
    arena_init_checked(&call->arena, call->first, shared ? RPC_FIRST_OWN : RPC_FIRST,
                       server->options.arena_bytes_max);
    bind_method(call);
    uint64_t own_ns = rpc_deadline_after(call->started_ns, method->timeout_ms);
    if (own_ns < deadline_ns && ops->expire != NULL) {
        call->deadline_ns = own_ns;
        rpc_expiry_start(call, server->options.loop);
    }
    return call;
}

void chassis_call_reject(struct chassis_call *call, const struct chassis_error *err)
{
    if (rpc_on_loop(call)) {
        rpc_loop_reject(call, err, false);
    } else {
        rpc_call_fail_once(call, err);
    }
}

void chassis_call_abort(struct chassis_call *call, const struct chassis_error *err)
{
    if (rpc_on_loop(call)) {
        rpc_loop_reject(call, err, chassis_is_current(call->server->options.loop));
    } else {
        rpc_call_fail_once(call, err);
    }
}

/* ---- the request ---- */

static void step_dispatch(struct chassis_call *call, enum rpc_step step, const void *request)
{
    call->step = step;
    call->request = request;
    rpc_shed_queue(call);
    (rpc_on_loop(call) ? rpc_loop_start : rpc_direct_start)(call);
}

/* A stream from the client has passed all interceptors. */
static void open_stream(struct chassis_call *call)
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

static void repeat(struct chassis_call *call, const struct rpc_input *input)
{
    if (input->kind == RPC_INPUT_OPEN) {
        open_stream(call);
    } else if (input->kind == RPC_INPUT_BYTES) {
        chassis_call_deliver(call, input->bytes);
    } else {
        chassis_call_deliver_message(call, input->message, input->bytes.len);
    }
}

/* False: an interceptor of the author has refused the call, or it goes on later. */
static bool decide(struct chassis_call *call, struct rpc_input input)
{
    static const struct rpc_decision_hooks hooks = {bind_method, repeat};
    return !call->method->intercepted || call->decision != NULL ||
           rpc_decide_begin(call, input, &hooks);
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
            rpc_request_no_memory(&err);
            chassis_call_reject(call, &err);
            return;
        }
    }
    if (rpc_client_streams(call) && decide(call, (struct rpc_input){.kind = RPC_INPUT_OPEN})) {
        open_stream(call);
    }
}

/* The permit of a message replaces that of the one before. */
static bool message_admit(struct chassis_call *call, size_t bytes, struct chassis_error *err)
{
    chassis_server_unreserve(call->server, call->permit_bytes);
    call->permit_bytes = 0;
    if (rpc_memory_admit(call, bytes, err) != 0) {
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

void chassis_call_deliver(struct chassis_call *call, struct chassis_view encoded)
{
    bool streams = rpc_client_streams(call);
    if (streams && rpc_on_loop(call)) {
        rpc_loop_message(call, encoded);
        return;
    }
    if (!decide(call, (struct rpc_input){RPC_INPUT_BYTES, encoded, NULL}) ||
        !deliver_begin(call, false)) {
        return;
    }
    struct chassis_error err;
    struct chassis_arena *arena = streams ? &call->message_arena : &call->arena;
    const void *request = NULL;
    chassis_error_clear(&err);
    call->raw_request = encoded;
    if (!message_admit(call, encoded.len, &err) ||
        rpc_request_decode(call, arena, &call->raw_request, &request, &err) != 0) {
        chassis_call_reject(call, &err);
        return;
    }
    step_dispatch(call, RPC_STEP_MESSAGE, request);
}

void chassis_call_deliver_message(struct chassis_call *call, const void *message, size_t bytes)
{
    struct chassis_error err;
    if (!decide(call, (struct rpc_input){RPC_INPUT_MESSAGE, {.len = bytes}, message}) ||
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
            rpc_request_no_memory(&err);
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

void chassis_call_cancel(struct chassis_call *call)
{
    pthread_mutex_lock(&call->lock);
    atomic_store_explicit(&call->cancelled, true, memory_order_release);
    rpc_children_cancel(call);
    pthread_cond_broadcast(&call->changed);
    rpc_watchers_notify(call);
    (rpc_on_loop(call) ? rpc_loop_unlock : rpc_direct_cancel_unlock)(call);
}

void chassis_call_writable(struct chassis_call *call)
{
    pthread_mutex_lock(&call->lock);
    atomic_fetch_add(&call->n_writable, 1);
    pthread_cond_broadcast(&call->changed);
    if (rpc_on_loop(call)) {
        call->loop.writable_due = true;
        rpc_loop_unlock(call);
    } else {
        rpc_direct_writable_unlock(call);
    }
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
        rpc_expiry_start(call, ((const struct rpc_context *)call->transport)->loop);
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
    } else {
        rpc_direct_resume_unlock(call);
    }
}

/* ---- drain ---- */

/* Releases the call's lock, and notifies the call if the server drains. */
static void drain_and_unlock(struct chassis_call *call)
{
    (rpc_on_loop(call) ? rpc_loop_unlock : rpc_direct_drain_unlock)(call);
}

void chassis_call_on_drain(struct chassis_call *call, void (*cb)(struct chassis_call *, void *),
                           void *data)
{
    /* A call that must hear of a drain waits on purpose, as a long poll does. */
    pthread_mutex_lock(&call->shard->lock);
    call->long_poll = call->long_poll || cb != NULL;
    pthread_mutex_unlock(&call->shard->lock);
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

static void drain_call(struct chassis_call *call)
{
    pthread_mutex_lock(&call->lock);
    drain_and_unlock(call);
}

void rpc_deliver_drain(struct chassis_server *server)
{
    rpc_each_open_call(server, drain_call);
}
