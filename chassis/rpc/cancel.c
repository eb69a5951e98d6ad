/* Watchers of a call's cancellation, and the timer of a deadline that no transport minds. */
#include "rpc/cancel.h"

#include <stdlib.h>

#include "base/assert.h"
#include "os/fibers.h"
#include "rpc/deliver.h"

bool chassis_call_watch_cancel(struct chassis_call *call, struct chassis_cancel_watch *watch)
{
    struct rpc_watchers *w = &call->watchers;
    pthread_mutex_lock(&call->lock);
    bool watched = !atomic_load_explicit(&call->cancelled, memory_order_relaxed);
    watch->at = watched ? &w->first : NULL;
    if (watched) {
        watch->next = w->first;
        if (w->first != NULL) {
            w->first->at = &watch->next;
        }
        w->first = watch;
    }
    pthread_mutex_unlock(&call->lock);
    return watched;
}

static void unlink_watch(struct chassis_cancel_watch *watch)
{
    *watch->at = watch->next;
    if (watch->next != NULL) {
        watch->next->at = watch->at;
    }
    watch->at = NULL;
}

void chassis_call_unwatch_cancel(struct chassis_call *call, struct chassis_cancel_watch *watch)
{
    struct rpc_watchers *w = &call->watchers;
    pthread_mutex_lock(&call->lock);
    if (watch->at != NULL) {
        unlink_watch(watch);
    }
    while (w->running == watch && !pthread_equal(w->thread, pthread_self())) {
        pthread_cond_wait(&call->changed, &call->lock);
    }
    pthread_mutex_unlock(&call->lock);
}

void rpc_watchers_notify(struct chassis_call *call)
{
    struct rpc_watchers *w = &call->watchers;
    while (w->first != NULL && w->running == NULL) {
        struct chassis_cancel_watch *watch = w->running = w->first;
        w->thread = pthread_self();
        unlink_watch(watch);
        pthread_mutex_unlock(&call->lock);
        os_fiber_pin(); /* another fiber would take this callback for its own */
        watch->cancelled(watch);
        os_fiber_unpin();
        pthread_mutex_lock(&call->lock);
        w->running = NULL;
        pthread_cond_broadcast(&call->changed);
    }
}

/* ---- expiry ---- */

/* Has a reference to the call. Only the loop may use its timers, so both changes are tasks. */
struct rpc_expiry {
    struct chassis_call *call;
    struct chassis_executor *loop;
    struct chassis_task arm, disarm;
    struct chassis_timer timer;
};

static void on_expired(struct chassis_timer *timer)
{
    struct chassis_call *call = chassis_container_of(timer, struct rpc_expiry, timer)->call;
    if (!chassis_call_ended(call)) {
        call->ops->expire(call);
    }
}

static void arm(struct chassis_task *task)
{
    struct rpc_expiry *e = chassis_container_of(task, struct rpc_expiry, arm);
    chassis_post_after(e->loop, &e->timer, chassis_call_time_left_ns(e->call));
}

static void disarm(struct chassis_task *task)
{
    struct rpc_expiry *e = chassis_container_of(task, struct rpc_expiry, disarm);
    chassis_cancel(e->loop, &e->timer);
    chassis_call_unref(e->call);
    free(e);
}

void rpc_expiry_start(struct chassis_call *call, struct chassis_executor *loop)
{
    if (loop == NULL || call->expiry != NULL || call->deadline_ns == UINT64_MAX ||
        chassis_call_ended(call)) {
        return;
    }
    call->expiry = chassis_base_alloc(sizeof *call->expiry);
    *call->expiry = (struct rpc_expiry){call, loop, .arm = {.run = arm}, .disarm = {.run = disarm},
                                        .timer = {.run = on_expired}};
    chassis_call_ref(call);
    chassis_post(loop, &call->expiry->arm);
}

void rpc_expiry_stop(struct chassis_call *call)
{
    if (call->expiry != NULL) {
        chassis_post(call->expiry->loop, &call->expiry->disarm);
    }
}
