#include "rpc/decide.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/scope.h"
#include "os/current.h"
#include "os/os.h"
#include "rpc/exceptions.h"

struct rpc_decision { /* in the call's arena */
    struct chassis_call *call;
    const struct rpc_decision_hooks *hooks;
    struct chassis_task task;
    size_t begun; /* interceptors; under the call's lock */
    /* The return of `begin` and chassis_call_decide may come in any order. The second goes on. */
    atomic_int missing;
    struct chassis_error *refusal;
    const struct chassis_server_method *instead; /* NULL = the call's own */
    struct rpc_input input;
    void *copy; /* of the input's bytes */
};

enum progress { PASSED, REFUSED, WAITS };

/* Other threads read the method under one of the two locks. */
static void change_method(struct chassis_call *call, const struct chassis_server_method *method)
{
    pthread_mutex_lock(&call->shard->lock);
    pthread_mutex_lock(&call->lock);
    call->method = method;
    call->state = NULL;
    call->decision->hooks->method_changed(call);
    pthread_mutex_unlock(&call->lock);
    pthread_mutex_unlock(&call->shard->lock);
}

static enum progress apply_decision(struct rpc_decision *d)
{
    if (d->instead != NULL) {
        change_method(d->call, d->instead);
        d->instead = NULL;
    }
    if (d->refusal == NULL) {
        return PASSED;
    }
    rpc_call_fail_once(d->call, d->refusal);
    free(d->refusal);
    return REFUSED;
}

/* The transport's buffer is gone when it returns. */
static enum progress await_decision(struct rpc_decision *d)
{
    struct chassis_view *bytes = &d->input.bytes;
    if (d->input.kind == RPC_INPUT_BYTES && d->copy == NULL && bytes->len != 0) {
        d->copy = memcpy(chassis_base_alloc(bytes->len), bytes->data, bytes->len);
        bytes->data = d->copy;
    }
    chassis_call_ref(d->call);
    if (atomic_fetch_sub(&d->missing, 1) != 1) {
        return WAITS;
    }
    chassis_call_unref(d->call);
    return apply_decision(d);
}

static int invoke_begin(void *data, struct chassis_error *err)
{
    const struct rpc_decision *d = data;
    const struct chassis_interceptor *i = &d->call->server->options.interceptors[d->begun - 1];
    return i->begin(d->call, i->data, err);
}

static enum progress begin_next(struct rpc_decision *d)
{
    struct chassis_call *call = d->call;
    const struct chassis_interceptor *i = &call->server->options.interceptors[d->begun];
    struct chassis_error err;
    pthread_mutex_lock(&call->lock);
    bool ended = chassis_call_ended(call);
    d->begun += !ended;
    pthread_mutex_unlock(&call->lock);
    if (ended || i->begin == NULL) {
        return ended ? REFUSED : PASSED;
    }
    chassis_error_clear(&err);
    atomic_store(&d->missing, 2);
    struct chassis_call *before = chassis_current_swap(call);
    struct scope scope;
    scope_begin(&scope, true);
    int rc = rpc_run_catching(invoke_begin, d, &err);
    scope_end(&scope);
    chassis_current_swap(before);
    if (rc == CHASSIS_BUSY) {
        return await_decision(d);
    }
    if (rc != 0) {
        err.code = rc;
        rpc_call_fail_once(call, &err);
    }
    return rc == 0 ? PASSED : REFUSED;
}

static enum progress begin_all(struct rpc_decision *d)
{
    enum progress progress = PASSED;
    while (progress == PASSED && d->begun < d->call->server->options.n_interceptors) {
        progress = begin_next(d);
    }
    return progress;
}

static void go_on(struct chassis_task *task)
{
    struct rpc_decision *d = chassis_container_of(task, struct rpc_decision, task);
    struct chassis_call *call = d->call;
    enum progress progress = apply_decision(d);
    progress = progress == PASSED ? begin_all(d) : progress;
    if (progress == PASSED) {
        call->shed.queued_at_ns = chassis_os_monotonic_ns();
        d->hooks->repeat(call, &d->input);
    }
    if (progress != WAITS) {
        free(d->copy);
    }
    chassis_call_unref(call);
}

bool rpc_decide_begin(struct chassis_call *call, struct rpc_input input,
                      const struct rpc_decision_hooks *hooks)
{
    struct chassis_error err;
    if (chassis_call_ended(call)) {
        return false;
    }
    /* A request that waits for a decision counts against the server's memory like any other. */
    int rc = rpc_memory_admit(call, input.bytes.len, &err);
    call->permit_bytes = rc == 0 ? input.bytes.len : 0;
    struct rpc_decision *d = rc == 0 ? chassis_arena_alloc(&call->arena, sizeof *d) : NULL;
    if (d == NULL) {
        if (rc == 0) {
            chassis_error_set(&err, CHASSIS_RESOURCE_EXHAUSTED,
                              "the request needs more memory than a call may use");
        }
        rpc_call_fail_once(call, &err);
        return false;
    }
    *d =
        (struct rpc_decision){.call = call, .hooks = hooks, .task = {.run = go_on}, .input = input};
    call->decision = d;
    chassis_call_ref(call);
    enum progress progress = begin_all(d);
    if (progress != WAITS) {
        free(d->copy);
    }
    chassis_call_unref(call);
    return progress == PASSED;
}

void chassis_call_decide(struct chassis_call *call, const struct chassis_error *err)
{
    struct rpc_decision *d = call->decision;
    CHASSIS_ASSERT(d != NULL && atomic_load(&d->missing) > 0);
    if (err != NULL) {
        d->refusal = memcpy(chassis_base_alloc(sizeof *err), err, sizeof *err);
    }
    if (atomic_fetch_sub(&d->missing, 1) == 1) {
        struct chassis_executor *executor = chassis_call_executor(call);
        chassis_post(executor != NULL ? executor : call->server->options.loop, &d->task);
    }
}

void rpc_relay_divert(struct chassis_call *call, const struct chassis_server_method *method)
{
    call->decision->instead = method;
    chassis_call_decide(call, NULL);
}

void rpc_decide_end(struct chassis_call *call, uint64_t duration_ns)
{
    if (call->decision == NULL) {
        return;
    }
    struct chassis_call *before = chassis_current_swap(call);
    for (size_t n = call->decision->begun; n-- > 0;) {
        const struct chassis_interceptor *i = &call->server->options.interceptors[n];
        if (i->end != NULL) {
            i->end(call, call->outcome.code, duration_ns, i->data);
        }
    }
    chassis_current_swap(before);
}
