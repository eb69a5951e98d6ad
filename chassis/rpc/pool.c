/* Call objects: their memory, their references, and the list of those that are open. */
#include <stdlib.h>
#include <string.h>

#include "base/arena_checks.h"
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

void rpc_pool_init(struct chassis_server *server)
{
    for (struct rpc_shard *s = server->shards; s < server->shards + CHASSIS_SHARDS; s++) {
        pthread_mutex_init(&s->lock, NULL);
        pthread_cond_init(&s->idle, NULL);
        chassis_list_init(&s->open);
    }
}

void rpc_pool_fini(struct chassis_server *server)
{
    for (struct rpc_shard *s = server->shards; s < server->shards + CHASSIS_SHARDS; s++) {
        free_all(s->pool[0]);
        free_all(s->pool[1]);
        pthread_mutex_destroy(&s->lock);
        pthread_cond_destroy(&s->idle);
    }
}

struct chassis_call *rpc_call_alloc(struct chassis_server *server, bool small)
{
    struct chassis_call *call =
        chassis_base_alloc(sizeof *call + (small ? RPC_FIRST_OWN : RPC_FIRST));
    memset(call, 0, offsetof(struct chassis_call, first));
    pthread_mutex_init(&call->lock, NULL);
    pthread_cond_init(&call->changed, NULL);
    call->server = server;
    call->shard = server->shards;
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
    struct rpc_shard *shard = &server->shards[chassis_os_shard()];
    pthread_mutex_lock(&shard->lock);
    struct chassis_call *call = shard->pool[small];
    if (call != NULL) {
        shard->pool[small] = call->next_free;
        shard->pool_n[small]--;
    } else {
        call = rpc_call_alloc(server, small);
        call->shard = shard;
    }
    call->method = method;
    call->hooks = hooks;
    call->ops = ops;
    call->transport = transport;
    call->started_ns = now;
    atomic_store_explicit(&call->refs, 1, memory_order_relaxed);
    chassis_list_append(&shard->open, &call->open);
    shard->n_open++;
    shard->n_lasting += method->access == CHASSIS_ACCESS_PEER;
    pthread_mutex_unlock(&shard->lock);
    return call;
}

static void call_reset(struct chassis_call *call)
{
    size_t from = offsetof(struct chassis_call, method);
    memset((char *)call + from, 0, offsetof(struct chassis_call, first) - from);
}

void rpc_server_call_put(struct chassis_call *call)
{
    struct rpc_shard *shard = call->shard;
    bool lasting = call->method->access == CHASSIS_ACCESS_PEER;
    pthread_mutex_lock(&shard->lock);
    chassis_list_remove(&call->open);
    call_reset(call);
    bool small = call->small;
    /* The sanitizer sees the use of an ended call only if that is freed. */
    bool keep = shard->pool_n[small] < RPC_FREE_CALLS_MAX && !arena_has_sanitizer();
    if (keep) {
        call->next_free = shard->pool[small];
        shard->pool[small] = call;
        shard->pool_n[small]++;
    }
    shard->n_lasting -= lasting;
    if (--shard->n_open <= shard->n_lasting) {
        pthread_cond_broadcast(&shard->idle);
    }
    pthread_mutex_unlock(&shard->lock); /* the server may be gone from here on */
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

/* ---- all open calls ---- */

void rpc_pool_scan(struct chassis_server *server,
                   bool (*visit)(struct chassis_call *call, void *data), void *data)
{
    for (struct rpc_shard *s = server->shards; s < server->shards + CHASSIS_SHARDS; s++) {
        pthread_mutex_lock(&s->lock);
        chassis_list_foreach (it, &s->open) {
            if (!visit(chassis_list_entry(it, struct chassis_call, open), data)) {
                break;
            }
        }
        pthread_mutex_unlock(&s->lock);
    }
}

static bool collect(struct chassis_call *call, void *calls)
{
    if (rpc_call_try_ref(call)) {
        chassis_buf_append(calls, (const void *)&call, sizeof(struct chassis_call *));
    }
    return true;
}

void rpc_each_open_call(struct chassis_server *server, void (*visit)(struct chassis_call *call))
{
    struct chassis_buf found = {0};
    rpc_pool_scan(server, collect, &found);
    struct chassis_call **calls = (struct chassis_call **)(void *)found.data;
    for (size_t i = 0; i < found.len / sizeof(struct chassis_call *); i++) {
        visit(calls[i]);
        chassis_call_unref(calls[i]);
    }
    chassis_buf_fini(&found);
}

bool rpc_pool_wait_idle(struct chassis_server *server, uint64_t until_ns)
{
    bool idle = true;
    for (struct rpc_shard *s = server->shards; s < server->shards + CHASSIS_SHARDS; s++) {
        pthread_mutex_lock(&s->lock);
        while (s->n_open > s->n_lasting &&
               chassis_os_cond_wait_until(&s->idle, &s->lock, until_ns)) {
        }
        idle = idle && s->n_open <= s->n_lasting;
        pthread_mutex_unlock(&s->lock);
    }
    return idle;
}

void rpc_pool_wait_empty(struct chassis_server *server)
{
    for (struct rpc_shard *s = server->shards; s < server->shards + CHASSIS_SHARDS; s++) {
        pthread_mutex_lock(&s->lock);
        while (s->n_open != 0) {
            pthread_cond_wait(&s->idle, &s->lock);
        }
        pthread_mutex_unlock(&s->lock);
    }
}
