/* Proxies, and waiting until none sends to a process any more. */
#include <stdio.h>
#include <stdlib.h>

#include "proto/message.h"
#include "proto/timestamp.h"
#include "parts.h"
#include "access.h"

static ROUTING(Proxy) * describe(struct fuse_proxy *proxy, struct chassis_arena *arena)
{
    ROUTING(Proxy) *message = ROUTING_NEW(arena, proxy);
    proxy->ops->describe(proxy, message, arena);
    message->id = proxy->id;
    return message;
}

/* The proxies of an answer, as many as it holds. */
struct list {
    struct chassis_arena *arena;
    const char *only_id; /* of disconnected Envoys; NULL = all */
    struct chassis_buf items;
    size_t bytes;
};

static void append(struct list *list, ROUTING(Proxy) * message)
{
    list->bytes += chassis_message_size(&message->base) + 8;
    if (list->bytes <= FUSE_ANSWER_MAX) { /* else `total` and GetProxy cover it */
        chassis_buf_append(&list->items, &message, sizeof(void *));
    }
}

static void append_connected(struct list *list, struct fuse_proxies *proxies, bool is_grpc)
{
    chassis_list_foreach (it, &proxies->all) {
        struct fuse_proxy *proxy = chassis_list_entry(it, struct fuse_proxy, link);
        if (proxy->is_grpc == is_grpc && list->bytes <= FUSE_ANSWER_MAX) {
            append(list, describe(proxy, list->arena));
        }
    }
}

static void append_disconnected(const struct fuse_envoy *envoy, int64_t since_ns, void *data)
{
    struct list *list = data;
    if (list->only_id != NULL && strcmp(list->only_id, envoy->id) != 0) {
        return;
    }
    ROUTING(Proxy) *message = ROUTING_NEW(list->arena, proxy);
    message->kind = DRAFT__ROUTING__V1__PROXY__KIND__XDS;
    message->id = chassis_arena_strdup(list->arena, envoy->id);
    message->group = chassis_arena_strdup(list->arena, envoy->group);
    message->user_agent = chassis_arena_strdup(list->arena, envoy->user_agent);
    message->address = chassis_arena_strdup(list->arena, envoy->address);
    message->disconnected_time = chassis_timestamp(list->arena, since_ns);
    append(list, message);
}

void fuse_rpc_list_proxies(struct chassis_call *call, const ROUTING(ListProxiesRequest) * req)
{
    struct fuse_rpc *rpc = fuse_rpc_begin(call);
    if (rpc == NULL || !fuse_may_read(call, "*")) {
        return;
    }
    struct list list = {.arena = chassis_call_answer_arena(call)};
    append_connected(&list, rpc->proxies, false);
    rpc->each_disconnected(rpc->data, append_disconnected, &list);
    append_connected(&list, rpc->proxies, true);
    ROUTING(ListProxiesResponse) res = ROUTING_INIT(LIST_PROXIES_RESPONSE);
    res.proxies = (void *)list.items.data;
    res.n_proxies = list.items.len / sizeof(void *);
    res.total = rpc->proxies->n;
    routing_list_proxies_reply(call, &res);
    chassis_buf_fini(&list.items);
}

void fuse_rpc_get_proxy(struct chassis_call *call, const ROUTING(GetProxyRequest) * req)
{
    struct fuse_rpc *rpc = fuse_rpc_begin(call);
    if (rpc == NULL || !fuse_may_read(call, "*")) {
        return;
    }
    struct fuse_proxy *proxy = fuse_proxies_find(rpc->proxies, req->id);
    struct list list = {.arena = chassis_call_answer_arena(call), .only_id = req->id};
    if (proxy != NULL) {
        routing_get_proxy_reply(call, describe(proxy, list.arena));
        return;
    }
    rpc->each_disconnected(rpc->data, append_disconnected, &list);
    if (list.items.len == 0) {
        chassis_call_fail(call, CHASSIS_NOT_FOUND, "no proxy '%.160s' is connected", req->id);
        return;
    }
    routing_get_proxy_reply(call, *(ROUTING(Proxy) **)(void *)list.items.data);
    chassis_buf_fini(&list.items);
}

static void on_removed(int code, const struct chassis_error *err, uint64_t version, void *call)
{
    ROUTING(RemoveProxyResponse) res = ROUTING_INIT(REMOVE_PROXY_RESPONSE);
    if (code != 0) {
        chassis_call_fail_error(call, err);
    } else {
        routing_remove_proxy_reply(call, &res);
    }
}

/* The guards of all routes are then confirmed without that Envoy. */
void fuse_rpc_remove_proxy(struct chassis_call *call, const ROUTING(RemoveProxyRequest) * req)
{
    struct fuse_rpc *rpc = fuse_rpc_begin(call);
    if (rpc != NULL && fuse_may_write(call, "*")) {
        rpc->remove_envoy(rpc->data, req->id, on_removed, call);
    }
}

/* ---- AwaitWithdrawn: waits for the registry, then for the proxies ---- */

enum { TIMEOUT_MS = 1000, TIMEOUT_MAX_MS = 10000 };

static void reply(struct fuse_withdrawal *w, bool withdrawn)
{
    ROUTING(AwaitWithdrawnResponse) res = ROUTING_INIT(AWAIT_WITHDRAWN_RESPONSE);
    res.withdrawn = withdrawn;
    chassis_list_remove(&w->link);
    chassis_cancel(w->rpc->loop, &w->timer);
    routing_await_withdrawn_reply(w->call, &res); /* frees w */
}

static bool gets_requests(const struct fuse_withdrawal *w)
{
    const struct fuse_instance *i = fuse_model_instance(w->rpc->model, w->pid);
    return i != NULL && i->state == FUSE_INSTANCE_USABLE;
}

static void on_settled(bool settled, void *data)
{
    reply(data, settled);
}

static void await_proxies(struct fuse_withdrawal *w)
{
    struct fuse_rpc *rpc = w->rpc;
    uint64_t now = chassis_now_ns(rpc->loop);
    chassis_list_remove(&w->link);
    chassis_cancel(rpc->loop, &w->timer);
    chassis_call_on_drain(w->call, NULL, NULL); /* from here on only on_settled replies */
    fuse_proxies_await(rpc->proxies, w->due_ns > now ? (w->due_ns - now) / CHASSIS_NS_PER_MS : 0,
                       on_settled, w);
}

static void on_timeout(struct chassis_timer *timer)
{
    reply(chassis_container_of(timer, struct fuse_withdrawal, timer), false);
}

static void on_drain(struct chassis_call *call, void *data)
{
    reply(data, false);
}

void fuse_rpc_await_withdrawn(struct chassis_call *call, const ROUTING(AwaitWithdrawnRequest) * req)
{
    struct fuse_rpc *rpc = fuse_rpc_begin(call);
    if (rpc == NULL) {
        return;
    }
    /* A process that leaves needs no right for this. The access rules let in other callers, too. */
    if (chassis_call_peer(call)->access < CHASSIS_ACCESS_SERVICE && !fuse_may_read(call, "*")) {
        return;
    }
    struct fuse_withdrawal *w = chassis_call_state(call);
    uint64_t timeout_ms = req->timeout_ms != 0 ? req->timeout_ms : TIMEOUT_MS;
    timeout_ms = timeout_ms < TIMEOUT_MAX_MS ? timeout_ms : TIMEOUT_MAX_MS;
    w->call = call;
    w->rpc = rpc;
    w->pid = req->pid;
    w->timer.run = on_timeout;
    w->due_ns = chassis_now_ns(rpc->loop) + timeout_ms * CHASSIS_NS_PER_MS;
    chassis_list_append(&rpc->withdrawals, &w->link);
    if (gets_requests(w)) {
        chassis_call_on_drain(call, on_drain, w);
        chassis_post_after(rpc->loop, &w->timer, timeout_ms * CHASSIS_NS_PER_MS);
    } else {
        await_proxies(w);
    }
}

void fuse_withdrawals_changed(struct fuse_rpc *rpc, const struct fuse_change *change)
{
    if (change->service == NULL) {
        return;
    }
    chassis_list_foreach_safe (it, &rpc->withdrawals) {
        struct fuse_withdrawal *w = chassis_list_entry(it, struct fuse_withdrawal, link);
        if (!gets_requests(w)) {
            await_proxies(w);
        }
    }
}
