#include "rpc/child.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/view.h"
#include "base/wire.h"
#include "rpc/call_impl.h"

enum { LOCKS = 7 };

struct rpc_failure {
    int grpc_code;
    size_t len;
    uint8_t status[]; /* google.rpc.Status */
};

/* A call's own lock would end with the call, which its children may outlive. */
static pthread_mutex_t *lock_of(const struct chassis_call *call)
{
    static pthread_mutex_t locks[LOCKS] = {
        PTHREAD_MUTEX_INITIALIZER, PTHREAD_MUTEX_INITIALIZER, PTHREAD_MUTEX_INITIALIZER,
        PTHREAD_MUTEX_INITIALIZER, PTHREAD_MUTEX_INITIALIZER, PTHREAD_MUTEX_INITIALIZER,
        PTHREAD_MUTEX_INITIALIZER,
    };
    return &locks[(uintptr_t)call / 64 % LOCKS];
}

struct chassis_call *rpc_inherit_from(const struct chassis_call *parent, bool detached, bool blocks,
                                      bool *ret_bound)
{
    struct chassis_call *from = (struct chassis_call *)(uintptr_t)parent;
    from = from == NULL && !detached ? chassis_current() : from;
    *ret_bound = parent != NULL || (from != NULL && blocks && !chassis_call_ended(from));
    return from;
}

/* ---- cancellation ---- */

/* After the deadline the children end by their own, which is no later and gives the right status. */
static bool cancels_children(const struct chassis_call *call)
{
    return atomic_load(&call->cancelled) && !chassis_call_ended(call) &&
           chassis_call_time_left_ns(call) != 0;
}

void rpc_child_begin(struct rpc_child *child, struct chassis_call *parent,
                     void (*cancel)(struct rpc_child *child))
{
    struct rpc_children *children = &parent->children;
    child->parent = parent;
    child->lock = lock_of(parent);
    child->cancel = cancel;
    pthread_mutex_lock(child->lock);
    if (!children->listed) {
        children->listed = true;
        chassis_list_init(&children->list);
    }
    chassis_list_append(&children->list, &child->link);
    if (cancels_children(parent)) {
        cancel(child);
    }
    pthread_mutex_unlock(child->lock);
}

void rpc_child_end(struct rpc_child *child, int code, struct chassis_view details)
{
    if (child->lock == NULL) {
        return;
    }
    pthread_mutex_lock(child->lock);
    chassis_list_remove(&child->link);
    rpc_call_child_failed(child->parent, code, details);
    if (child->parent != NULL && code != 0) {
        child->parent->children.callee = child->callee;
    }
    pthread_mutex_unlock(child->lock);
    child->lock = NULL;
}

void rpc_children_cancel(struct chassis_call *call)
{
    pthread_mutex_lock(lock_of(call));
    if (call->children.listed && cancels_children(call)) {
        chassis_list_foreach (it, &call->children.list) {
            struct rpc_child *child = chassis_list_entry(it, struct rpc_child, link);
            child->cancel(child);
        }
    }
    pthread_mutex_unlock(lock_of(call));
}

void rpc_children_fini(struct chassis_call *call)
{
    if (call->children.listed) {
        struct chassis_list owned;
        chassis_list_init(&owned);
        pthread_mutex_lock(lock_of(call));
        chassis_list_foreach_safe (it, &call->children.list) {
            struct rpc_child *child = chassis_list_entry(it, struct rpc_child, link);
            child->parent = NULL;
            chassis_list_remove(it);
            if (child->release != NULL) {
                chassis_list_append(&owned, it);
            }
        }
        pthread_mutex_unlock(lock_of(call));
        chassis_list_foreach_safe (it, &owned) {
            struct rpc_child *child = chassis_list_entry(it, struct rpc_child, link);
            chassis_list_remove(it);
            child->release(child);
        }
    }
    free(atomic_load_explicit(&call->children.last, memory_order_acquire));
}

/* ---- failures ---- */

void rpc_call_child_failed(struct chassis_call *call, int code, struct chassis_view details)
{
    if (call == NULL || code == 0) {
        return;
    }
    struct rpc_failure *failure = NULL;
    int grpc_code = chassis_status_to_grpc(code);
    if (details.len != 0) {
        failure = chassis_base_zalloc(sizeof *failure + details.len);
        failure->grpc_code = grpc_code;
        failure->len = details.len;
        memcpy(failure->status, details.data, details.len);
    }
    atomic_fetch_or(&call->children.failed, 1U << grpc_code);
    free(atomic_exchange(&call->children.last, failure));
}

const char *rpc_children_blame(const struct chassis_call *call, int code)
{
    bool relayed = (atomic_load(&call->children.failed) & 1U << chassis_status_to_grpc(code)) != 0;
    return relayed ? call->children.callee : NULL;
}

void rpc_children_relay(struct chassis_call *call, int code)
{
    /* These two are about this instance, although they travel as UNAVAILABLE. */
    bool own = code == CHASSIS_SHUTTING_DOWN || code == CHASSIS_NOT_LEADER;
    if (!own && (atomic_load(&call->children.failed) & 1U << chassis_status_to_grpc(code)) != 0) {
        rpc_pairs_set(call, &call->trailers, CHASSIS_RELAYED_TRAILER, chassis_view_str("1"));
    }
}

/* google.protobuf.Any {1 type_url, 2 value}. */
static void add_detail(struct chassis_call *call, struct chassis_view any)
{
    struct chassis_reader reader = chassis_reader(any);
    struct chassis_view url = {0}, value = {0};
    struct wire_field field;
    while (wire_read(&reader, &field)) {
        url = field.number == 1 ? field.bytes : url;
        value = field.number == 2 ? field.bytes : value;
    }
    const char *text = url.len != 0 ? chassis_arena_text(&call->arena, url) : NULL;
    if (!reader.bad && text != NULL) {
        chassis_call_add_detail_any(call, text, value);
    }
}

void rpc_children_pass_on(struct chassis_call *call, int code)
{
    struct rpc_failure *failure = atomic_exchange(&call->children.last, NULL);
    int grpc_code = chassis_status_to_grpc(code);
    if (failure != NULL && failure->grpc_code == grpc_code) {
        struct chassis_reader reader = chassis_reader(chassis_view(failure->status, failure->len));
        struct wire_field field;
        while (wire_read(&reader, &field)) {
            if (field.number == 3) {
                add_detail(call, field.bytes);
            }
        }
    }
    free(failure);
    rpc_call_child_failed(call, code, chassis_view(NULL, 0));
}
