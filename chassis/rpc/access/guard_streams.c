/* Open streams: what they were allowed is checked again, and they are ended if it no longer holds. */
#include <stdlib.h>
#include <time.h>

#include "base/assert.h"
#include "rpc/deliver.h"
#include "rpc/access/guard_impl.h"

/* ---- ending ---- */

struct ending {
    struct chassis_task task;
    struct chassis_call *call;
};

static void cancel(struct chassis_task *task)
{
    struct ending *e = chassis_container_of(task, struct ending, task);
    if (!chassis_call_ended(e->call)) {
        chassis_call_cancel(e->call);
    }
    chassis_call_unref(e->call);
    free(e);
}

/* From here on nothing is sent. Every handler knows how to end a call that was cancelled; the status
 * that it gives is replaced. */
static void end(struct chassis_call *call, const struct chassis_error *why)
{
    struct chassis_error *status = memcpy(chassis_base_alloc(sizeof *why), why, sizeof *why);
    struct chassis_error *none = NULL;
    pthread_mutex_lock(&call->lock);
    bool open = !chassis_call_ended(call) && !atomic_exchange(&call->cancelled, true);
    if (!open || !atomic_compare_exchange_strong(&call->bad_answer, &none, status)) {
        free(status);
    }
    if (open) { /* the transport is still there */
        struct chassis_executor *executor = chassis_call_executor(call);
        struct ending *e = chassis_base_alloc(sizeof *e);
        *e = (struct ending){{.run = cancel}, call};
        chassis_call_ref(call);
        chassis_post(executor != NULL ? executor : call->server->options.loop, &e->task);
    }
    pthread_mutex_unlock(&call->lock);
}

/* ---- checking again ---- */

static bool is_still_operator(const struct chassis_call *call)
{
    const struct access_rules *rules = call->server->guard->rules;
    return guard_mode(call->server) != ACCESS_OFF && rules != NULL &&
           access_builtin_of(rules, &call->guard->caller) == ACCESS_OPERATOR;
}

static int check_again(struct chassis_call *call, uint64_t now_s, struct chassis_error *err)
{
    struct rpc_guard *g = call->server->guard;
    struct guard_call *gc = call->guard;
    if (guard_mode(call->server) != ACCESS_OFF && atomic_load(&call->unchecked)) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                 "the access rules were switched on: call again");
    }
    if (gc == NULL || !gc->lasts) {
        return 0;
    }
    guard_renew(g, gc, now_s);
    guard_note_expiry(g, gc);
    int rc = gc->admitted ? guard_admit(call, err) : 0;
    if (rc == GUARD_BY_CLASS && gc->access < call->method->access) {
        return gc->failure != 0 ? chassis_error_set(err, gc->failure, "%s", gc->why)
                                : chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                                                    "the access rules no longer allow '%s'",
                                                    call->method->method->path);
    }
    rc = rc == GUARD_BY_CLASS ? 0 : rc;
    for (const struct guard_need *kept = gc->needs; kept != NULL && rc == 0; kept = kept->next) {
        rc = guard_decide(call, &kept->need, true, err);
    }
    if (rc == 0 && gc->filtered != ACCESS_NO_RIGHT && guard_fingerprint(call) != gc->fingerprint) {
        rc = chassis_error_set(err, CHASSIS_UNAVAILABLE,
                               "the caller's rights on %s have changed: call again",
                               access_resource(gc->filtered));
    }
    /* A handler may have decided by the class alone. */
    if (rc == 0 && gc->raised && !is_still_operator(call)) {
        rc = chassis_error_set(err, CHASSIS_UNAVAILABLE,
                               "the caller is no longer an operator: call again");
    }
    return rc;
}

static void check_stream(struct chassis_call *call)
{
    struct chassis_error err = {0};
    pthread_mutex_lock(&call->server->guard->lock);
    int rc = chassis_call_ended(call) ? 0 : check_again(call, (uint64_t)time(NULL), &err);
    pthread_mutex_unlock(&call->server->guard->lock);
    if (rc != 0) {
        end(call, &err);
    }
}

void access_guard_set_rules(struct chassis_server *server, struct access_rules *rules)
{
    struct rpc_guard *g = server->guard;
    enum access_mode mode = rules != NULL ? rules->mode : ACCESS_ON;
    pthread_mutex_lock(&g->lock);
    struct access_rules *former = g->rules;
    if (g->memory == NULL) {
        g->memory = chassis_base_zalloc(sizeof *g->memory);
        g->memory->denied = chassis_counter(
            "chassis_access_denials_total",
            "Checks that the access rules have refused, or would have in a dry run.", NULL, 0);
    }
    memset(g->memory->seen, 0, sizeof g->memory->seen);
    g->rules = rules;
    atomic_store(&server->access_mode, mode);
    pthread_mutex_unlock(&g->lock);
    access_rules_free(former);
    rpc_each_open_call(server, check_stream);
    chassis_gauge_set(chassis_gauge("chassis_access_rules",
                                    "The access rules: 0 off, 1 dry run, 2 enforced.", NULL, 0),
                      mode);
}

void access_guard_tick(struct chassis_server *server)
{
    struct rpc_guard *g = server->guard;
    pthread_mutex_lock(&g->lock);
    bool due = g->expiry_s != 0 && g->expiry_s <= (uint64_t)time(NULL);
    g->expiry_s = due ? 0 : g->expiry_s;
    pthread_mutex_unlock(&g->lock);
    if (due) {
        rpc_each_open_call(server, check_stream);
    }
}
