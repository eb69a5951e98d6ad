/* Calls whose method runs on the loop.
 *
 *     transport ──event──▶ noted in the call ──task──▶ loop: one step after the other
 *                                                 ╰──▶ worker: prepare ──▶ loop
 *
 * Any thread notes an event under the call's lock. next_step() alone decides what runs next.
 * A call has one task, so its steps never overlap. The task has a reference to the call.
 */
#include <stdlib.h>

#include "base/arena_checks.h"
#include "base/assert.h"
#include "base/scope.h"
#include "os/current.h"
#include "rpc/deliver.h"
#include "rpc/memory.h"
#include "rpc/server_impl.h"

enum { MESSAGE_ROOM = 896 }; /* most messages need no second allocation */

struct rpc_message {
    struct rpc_message *next;
    const void *request;
    struct chassis_view bytes;
    size_t permit_bytes;
    struct chassis_arena arena;
    _Alignas(max_align_t) uint8_t room[MESSAGE_ROOM];
};

enum step { NONE, OPEN, PREPARE, MESSAGE, FREE_MESSAGE, END, REJECT, WRITABLE, CANCEL, DRAIN };

static void message_free(struct chassis_call *call, struct rpc_message *message)
{
    chassis_server_unreserve(call->server, message->permit_bytes);
    chassis_arena_fini(&message->arena);
    free(message);
}

static void free_first(struct chassis_call *call)
{
    struct rpc_message *message = call->loop.first;
    call->loop.first = message->next;
    call->loop.first_in_use = false;
    call->request = NULL;
    message_free(call, message);
}

void rpc_loop_fini(struct chassis_call *call)
{
    while (call->loop.first != NULL) {
        free_first(call);
    }
    free(call->loop.rejection);
}

/* ---- what is due; all under the lock ---- */

static bool may_end(const struct chassis_call *call)
{
    return rpc_is_stream(call) && !call->held;
}

static bool drain_is_due(const struct chassis_call *call)
{
    return rpc_must_leave(call) && !call->drained && (call->on_drain != NULL || may_end(call));
}

static bool cancel_is_due(const struct chassis_call *call)
{
    return atomic_load(&call->cancelled) &&
           (call->on_cancel != NULL || (!call->has_cancel_handler && may_end(call)));
}

/* What the client sent, in its order. */
static enum step next_input(const struct chassis_call *call)
{
    const struct rpc_loop_call *l = &call->loop;
    if (l->open_due) {
        return OPEN;
    }
    if (l->first_in_use) {
        return FREE_MESSAGE;
    }
    if (l->n_waiting != 0) {
        return call->prepared ? MESSAGE : PREPARE;
    }
    return l->rejection != NULL ? REJECT : l->end_due ? END : NONE;
}

static enum step next_step(const struct chassis_call *call)
{
    if (!call->loop.started || chassis_call_ended(call)) {
        return NONE;
    }
    bool drain = drain_is_due(call);
    if (drain && !call->loop.handled) {
        return DRAIN; /* no stream begins in a service that drains */
    }
    /* Room comes before input, or a client that keeps sending would get no answers. */
    if (call->loop.writable_due && !drain) {
        return WRITABLE;
    }
    enum step input = call->held ? NONE : next_input(call);
    if (input != NONE) {
        return input;
    }
    return cancel_is_due(call) ? CANCEL : drain ? DRAIN : NONE;
}

static bool read_is_due(const struct chassis_call *call)
{
    const struct rpc_loop_call *l = &call->loop;
    return l->started && !(l->open_due && call->ops->read_after_open) && !call->finished &&
           !call->reading && !call->held &&
           l->n_waiting + l->first_in_use < call->method->read_ahead && l->rejection == NULL &&
           !chassis_call_ended(call) && !drain_is_due(call);
}

static struct chassis_executor *executor_of(const struct chassis_call *call, enum step step)
{
    const struct chassis_server_options *o = &call->server->options;
    return step == NONE ? NULL : step == PREPARE && o->workers != NULL ? o->workers : o->loop;
}

void rpc_loop_unlock(struct chassis_call *call)
{
    struct chassis_executor *post_to = NULL;
    if (call->loop.executor == NULL) {
        post_to = call->loop.executor = executor_of(call, next_step(call));
    }
    if (post_to != NULL) { /* under the lock, so that a drain finds the task in its queue */
        chassis_call_ref(call);
        chassis_post(post_to, &call->task);
    }
    bool read = read_is_due(call);
    call->reading = call->reading || read;
    pthread_mutex_unlock(&call->lock);
    if (read) {
        call->ops->read(call);
    }
}

/* ---- steps; each begins and ends with the lock, and runs the method's code without ---- */

static void run_handler(struct chassis_call *call, chassis_invoke_fn handler)
{
    call->seen = true;
    rpc_loop_unlock(call);
    if (handler != NULL) {
        handler(call->method->service->handlers, call, call->request);
    }
    rpc_shed_ran(call);
    pthread_mutex_lock(&call->lock);
}

static void run_callback(struct chassis_call *call, void (*cb)(struct chassis_call *, void *),
                         void *data)
{
    pthread_mutex_unlock(&call->lock);
    if (cb != NULL) {
        cb(call, data);
    }
    pthread_mutex_lock(&call->lock);
}

static void select_first(struct chassis_call *call)
{
    if (call->loop.first != NULL) {
        call->request = call->loop.first->request;
        call->raw_request = call->loop.first->bytes;
    }
}

static void set_rejection(struct rpc_loop_call *l, const struct chassis_error *err)
{
    l->rejection = chassis_base_realloc(l->rejection, sizeof *err);
    *l->rejection = *err;
}

static void run_prepare(struct chassis_call *call)
{
    struct chassis_error err = {0};
    select_first(call);
    call->loop.preparing = true;
    rpc_loop_unlock(call);
    int rc = rpc_request_prepare(call, &err);
    rpc_shed_ran(call);
    pthread_mutex_lock(&call->lock);
    call->loop.preparing = false;
    call->prepared = true;
    if (rc != 0) {
        err.code = rc;
        call->loop.n_waiting = 0;
        set_rejection(&call->loop, &err);
    }
}

static void run_message(struct chassis_call *call)
{
    select_first(call);
    call->loop.n_waiting--;
    call->loop.handled = true;
    call->loop.first_in_use = call->loop.first != NULL;
    call->prepared = call->method->prepare == NULL || !call->method->prepare_each;
    run_handler(call, call->method->binding->message);
}

static void end_rejected(struct chassis_call *call, void *err)
{
    rpc_call_fail_once(call, err);
}

static void end_cancelled(struct chassis_call *call, void *data)
{
    rpc_request_end_cancelled(call);
}

static void end_drained(struct chassis_call *call, void *data)
{
    chassis_call_fail(call, CHASSIS_SHUTTING_DOWN, "%s: go on at another node or later",
                      atomic_load(&call->server->state) != RPC_SERVING
                          ? "the service is shutting down"
                          : "this node stops leading");
}

static void run_step(struct chassis_call *call, enum step step)
{
    struct rpc_loop_call *l = &call->loop;
    void (*on_cancel)(struct chassis_call *, void *) = call->on_cancel;
    struct chassis_error late;
    bool input = step == OPEN || step == PREPARE || step == MESSAGE || step == END;
    if (input && rpc_request_is_too_late(call, &late)) {
        l->open_due = false;
        l->n_waiting = 0;
        set_rejection(l, &late);
        return;
    }
    switch (step) {
    case NONE:
        break;
    case OPEN:
        run_handler(call, call->method->binding->open);
        l->open_due = false;
        break;
    case PREPARE:
        run_prepare(call);
        break;
    case MESSAGE:
        run_message(call);
        break;
    case FREE_MESSAGE:
        free_first(call);
        break;
    case END:
        l->end_due = false;
        run_handler(call, call->method->binding->end);
        break;
    case REJECT:
        run_callback(call, end_rejected, l->rejection);
        break;
    case WRITABLE:
        l->writable_due = false;
        run_callback(call, call->on_writable, call->on_writable_data);
        break;
    case CANCEL:
        call->on_cancel = NULL;
        run_callback(call, on_cancel != NULL ? on_cancel : end_cancelled, call->on_cancel_data);
        break;
    case DRAIN:
        call->drained = true;
        run_callback(call, call->on_drain != NULL ? call->on_drain : end_drained,
                     call->on_drain_data);
        break;
    }
}

static void run(struct chassis_task *task)
{
    struct chassis_call *call = chassis_container_of(task, struct chassis_call, task);
    /* Then yield to other calls. A message takes two steps. A drain is never delayed. */
    uint64_t steps_max = 2 * (uint64_t)call->method->read_ahead + 1;
    struct chassis_call *before = chassis_current_swap(call);
    pthread_mutex_lock(&call->lock);
    for (uint64_t n = 0; n < steps_max || drain_is_due(call); n++) {
        enum step step = next_step(call);
        if (executor_of(call, step) != call->loop.executor) {
            break;
        }
        if (step == MESSAGE && rpc_memory_postpone(call, call->loop.executor, task)) {
            pthread_mutex_unlock(&call->lock);
            chassis_current_swap(before);
            return;
        }
        struct scope scope;
        scope_begin(&scope, true); /* a step on the loop is short, also that of a stream */
        run_step(call, step);
        scope_end(&scope);
    }
    chassis_current_swap(before);
    call->loop.executor = NULL;
    rpc_loop_unlock(call);
    chassis_call_unref(call);
}

/* ---- events ---- */

void rpc_loop_init(struct chassis_call *call)
{
    call->task.run = run;
}

void rpc_loop_start(struct chassis_call *call)
{
    pthread_mutex_lock(&call->lock);
    call->loop.started = true;
    if (rpc_client_streams(call)) {
        call->loop.open_due = call->method->binding->open != NULL;
    } else {
        call->loop.n_waiting = 1;
    }
    rpc_loop_unlock(call);
}

/* NULL with the reason in `err`. */
static struct rpc_message *message_new(struct chassis_call *call, struct chassis_view encoded,
                                       struct chassis_error *err)
{
    if (rpc_memory_admit(call, encoded.len, err) != 0) {
        return NULL;
    }
    struct rpc_message *m = chassis_base_alloc(sizeof *m);
    m->next = NULL;
    m->bytes = encoded;
    m->permit_bytes = encoded.len;
    arena_init_checked(&m->arena, m->room, sizeof m->room, call->server->options.arena_bytes_max);
    if (rpc_request_decode(call, &m->arena, &m->bytes, &m->request, err) != 0) {
        message_free(call, m);
        return NULL;
    }
    return m;
}

void rpc_loop_message(struct chassis_call *call, struct chassis_view encoded)
{
    struct rpc_loop_call *l = &call->loop;
    struct chassis_error err;
    chassis_error_clear(&err);
    struct rpc_message *message = message_new(call, encoded, &err);
    if (message == NULL) {
        rpc_loop_reject(call, &err, false);
        return;
    }
    pthread_mutex_lock(&call->lock);
    if (chassis_call_ended(call) || l->rejection != NULL) {
        message_free(call, message);
    } else {
        *(l->first != NULL ? &l->last->next : &l->first) = message;
        l->last = message;
        l->n_waiting++;
        call->messages_in++;
        call->bytes_in += encoded.len;
        call->reading = false;
    }
    rpc_loop_unlock(call);
}

void rpc_loop_reject(struct chassis_call *call, const struct chassis_error *err, bool at_once)
{
    struct rpc_loop_call *l = &call->loop;
    pthread_mutex_lock(&call->lock);
    /* Before the start the method has not seen the call. If a worker has the call, wait for it. */
    bool on_worker = l->executor != NULL && l->executor != call->server->options.loop;
    if (!l->started || (at_once && !on_worker)) {
        pthread_mutex_unlock(&call->lock);
        rpc_call_fail_once(call, err);
        return;
    }
    if (l->rejection == NULL) {
        set_rejection(l, err);
    }
    rpc_loop_unlock(call);
}
