/* Call objects: their memory, their references, and the list of those that are open. */
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "os/os.h"
#include "rpc/server_impl.h"

void rpc_call_free(struct chassis_call *call)
{
    pthread_mutex_destroy(&call->lock);
    pthread_cond_destroy(&call->changed);
    free(call);
}

static void free_all(struct chassis_call *pool)
{
    for (struct chassis_call *call; (call = pool) != NULL;) {
        pool = call->next_free;
        rpc_call_free(call);
    }
}

void rpc_pool_fini(struct chassis_server *server)
{
    free_all(server->pool[0]);
    free_all(server->pool[1]);
}

struct chassis_call *rpc_call_alloc(struct chassis_server *server, bool small)
{
    struct chassis_call *call =
        chassis_base_alloc(sizeof *call + (small ? RPC_FIRST_OWN : RPC_FIRST));
    memset(call, 0, offsetof(struct chassis_call, first));
    pthread_mutex_init(&call->lock, NULL);
    pthread_cond_init(&call->changed, NULL);
    call->server = server;
    call->small = small;
    return call;
}

struct chassis_call *rpc_server_call_get(struct chassis_server *server,
                                         const struct chassis_server_method *method,
                                         const struct rpc_call_hooks *hooks,
                                         const struct chassis_transport_ops *ops, void *transport)
{
    bool small = rpc_call_is_small(method);
    uint64_t now = chassis_os_monotonic_ns();
    pthread_mutex_lock(&server->pool_lock);
    struct chassis_call *call = server->pool[small];
    if (call != NULL) {
        server->pool[small] = call->next_free;
        server->pool_n[small]--;
    } else {
        call = rpc_call_alloc(server, small);
    }
    call->method = method;
    call->hooks = hooks;
    call->ops = ops;
    call->transport = transport;
    call->started_ns = now;
    atomic_store_explicit(&call->refs, 1, memory_order_relaxed);
    chassis_list_append(&server->open, &call->open);
    atomic_fetch_add(&server->objects, 1);
    atomic_fetch_add(&server->lasting, method->access == CHASSIS_ACCESS_PEER ? 1 : 0);
    pthread_mutex_unlock(&server->pool_lock);
    return call;
}

static void call_reset(struct chassis_call *call)
{
    size_t from = offsetof(struct chassis_call, method);
    memset((char *)call + from, 0, offsetof(struct chassis_call, first) - from);
}

void rpc_server_call_put(struct chassis_call *call)
{
    struct chassis_server *server = call->server;
    bool lasting = call->method->access == CHASSIS_ACCESS_PEER;
    pthread_mutex_lock(&server->pool_lock);
    chassis_list_remove(&call->open);
    call_reset(call);
    bool small = call->small, keep = server->pool_n[small] < RPC_FREE_CALLS_MAX;
    if (keep) {
        call->next_free = server->pool[small];
        server->pool[small] = call;
        server->pool_n[small]++;
    }
    atomic_fetch_sub(&server->lasting, lasting ? 1 : 0);
    if (atomic_fetch_sub(&server->objects, 1) - 1 <= atomic_load(&server->lasting)) {
        pthread_cond_broadcast(&server->idle);
    }
    pthread_mutex_unlock(&server->pool_lock); /* the server may be gone from here on */
    if (!keep) {
        rpc_call_free(call);
    }
}

/* ---- references ---- */

void chassis_call_ref(struct chassis_call *call)
{
    atomic_fetch_add_explicit(&call->refs, 1, memory_order_relaxed);
}

bool rpc_call_try_ref(struct chassis_call *call)
{
    unsigned refs = atomic_load(&call->refs);
    while (refs != 0 && !atomic_compare_exchange_weak(&call->refs, &refs, refs + 1)) {
    }
    return refs != 0;
}

void chassis_call_unref(struct chassis_call *call)
{
    if (atomic_fetch_sub_explicit(&call->refs, 1, memory_order_acq_rel) == 1) {
        CHASSIS_ASSERT(atomic_load(&call->ended));
        call->hooks->free(call);
    }
}

void chassis_call_release(struct chassis_call *call)
{
    chassis_call_unref(call);
}

void rpc_each_open_call(struct chassis_server *server, void (*visit)(struct chassis_call *call))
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
        visit(calls[i]);
        chassis_call_unref(calls[i]);
    }
    free(calls);
}
