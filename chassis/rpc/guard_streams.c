/* Open streams: what they were allowed is checked again, and they are ended if it no longer holds. */
#include <stdlib.h>
#include <time.h>

#include "base/assert.h"
#include "rpc/deliver.h"
#include "rpc/guard_impl.h"

/* Only a stream that names something in each message has more, and each of those is checked. */
enum { NEEDS_MAX = 256 };

static bool is_same(const struct access_need *a, const struct access_need *b)
{
    return a->right == b->right && a->prefix == b->prefix && a->others == b->others &&
           chassis_view_eq(a->name, b->name) && chassis_view_eq(a->type, b->type);
}

static void note_expiry(struct rpc_guard *g, const struct guard_call *gc)
{
    if (gc->expires_s != 0 && (g->expiry_s == 0 || gc->expires_s < g->expiry_s)) {
        g->expiry_s = gc->expires_s;
    }
}

void guard_keep(struct chassis_call *call, const struct access_need *need)
{
    struct guard_call *gc = call->guard;
    if (gc->access >= CHASSIS_ACCESS_OPERATOR || !(rpc_is_stream(call) || call->lasts)) {
        return;
    }
    gc->lasts = true;
    note_expiry(call->server->guard, gc);
    struct guard_need *kept = gc->needs;
    while (need != NULL && kept != NULL && !is_same(&kept->need, need)) {
        kept = kept->next;
    }
    if (need == NULL || kept != NULL || gc->n_needs == NEEDS_MAX) {
        return;
    }
    kept = chassis_base_alloc(sizeof *kept + need->name.len + need->type.len);
    *kept = (struct guard_need){gc->needs, *need};
    kept->need.name.data = kept->texts;
    kept->need.type.data = kept->texts + need->name.len;
    if (need->name.len != 0) {
        memcpy(kept->texts, need->name.data, need->name.len);
    }
    if (need->type.len != 0) {
        memcpy(kept->texts + need->name.len, need->type.data, need->type.len);
    }
    gc->needs = kept;
    gc->n_needs++;
}

void rpc_guard_release(struct chassis_call *call)
{
    for (struct guard_need *kept = call->guard->needs, *next; kept != NULL; kept = next) {
        next = kept->next;
        free(kept);
    }
}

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
    note_expiry(g, gc);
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

void guard_check_streams(struct chassis_server *server)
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
    uint64_t now_s = (uint64_t)time(NULL);
    for (size_t i = 0; i < n; i++) {
        struct chassis_error err = {0};
        pthread_mutex_lock(&server->guard->lock);
        int rc = chassis_call_ended(calls[i]) ? 0 : check_again(calls[i], now_s, &err);
        pthread_mutex_unlock(&server->guard->lock);
        if (rc != 0) {
            end(calls[i], &err);
        }
        chassis_call_unref(calls[i]);
    }
    free(calls);
}

void access_guard_tick(struct chassis_server *server)
{
    struct rpc_guard *g = server->guard;
    pthread_mutex_lock(&g->lock);
    bool due = g->expiry_s != 0 && g->expiry_s <= (uint64_t)time(NULL);
    g->expiry_s = due ? 0 : g->expiry_s;
    pthread_mutex_unlock(&g->lock);
    if (due) {
        guard_check_streams(server);
    }
}
