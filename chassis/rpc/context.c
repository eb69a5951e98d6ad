#include "rpc/context.h"

#include <stdlib.h>

#include "base/arena_checks.h"
#include "base/assert.h"
#include "os/os.h"
#include "rpc/deliver.h"
#include "rpc/server_impl.h"

enum { ARENA_BYTES_MAX = 64 << 20, QUEUE_BYTES_MAX = 1 << 20 };

/* Contexts belong to no server: no limit counts them, and no drain of a server waits for them. */
static struct chassis_server no_server = {
    .options = {.arena_bytes_max = ARENA_BYTES_MAX,
                .queue_bytes_max = QUEUE_BYTES_MAX,
                .call_bytes_max = ARENA_BYTES_MAX},
    .shards = {{.lock = PTHREAD_MUTEX_INITIALIZER}},
};

static void no_server_init(void)
{
    no_server.log = chassis_log_module("work");
}

static bool no_header(struct chassis_call *call, const char *key, struct chassis_view *ret_value)
{
    return false;
}

static bool no_header_at(const struct chassis_call *call, size_t at, struct chassis_view *ret_key,
                         struct chassis_view *ret_value)
{
    return false;
}

static int no_send(struct chassis_call *call, const void *message, struct chassis_view encoded)
{
    return CHASSIS_CANCELLED;
}

static void no_end(struct chassis_call *call, const struct chassis_outcome *outcome)
{
}

static const struct chassis_transport_ops context_ops = {
    .name = "none",
    .header = no_header,
    .header_at = no_header_at,
    .send = no_send,
    .end = no_end,
    .expire = chassis_call_cancel,
};

static void describe(struct chassis_call *call, struct rpc_context *x,
                     const struct chassis_context_options *o)
{
    const char *name = o->name != NULL ? o->name : "";
    size_t kind_len = strlen(o->kind), name_len = strnlen(name, 1024);
    char *path = chassis_arena_alloc(&call->arena, kind_len + name_len + 2);
    char *own = mempcpy(path, o->kind, kind_len); /* printf would take a fifth of an event's time */
    if (name_len != 0) {
        *own++ = ' ';
    }
    *(char *)mempcpy(own, name, name_len) = '\0';
    *x = (struct rpc_context){
        .method = {.name = own, .path = path, .service = o->kind},
        .service = {.data = o->data},
        .registered = {.method = &x->method, .service = &x->service},
        .loop = o->loop,
    };
    call->method = &x->registered;
    call->transport = x;
    call->peer = (struct chassis_peer){.address = "", .name = "", .process = "", .actor = ""};
    call->peer_known = true;
    call->priority = o->priority;
    call->priority_known = true;
}

struct chassis_call *chassis_context_new(const struct chassis_context_options *o)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, no_server_init);
    struct chassis_call *call = rpc_call_alloc(&no_server, true);
    call->hooks = &rpc_hooks;
    call->ops = &context_ops;
    call->is_context = true;
    call->started_ns = chassis_os_monotonic_ns();
    call->deadline_ns = rpc_deadline_after(call->started_ns, o->timeout_ms);
    call->seen = call->finished = true;
    atomic_init(&call->refs, 1);
    arena_init_checked(&call->arena, call->first, RPC_FIRST_OWN, ARENA_BYTES_MAX);
    describe(call, chassis_arena_alloc(&call->arena, sizeof(struct rpc_context)), o);
    rpc_span_begin(call, o->traceparent);
    return call;
}

void chassis_context_end(struct chassis_call *call, int code)
{
    CHASSIS_ASSERT(chassis_call_is_context(call));
    rpc_call_end_once(call, code, code != 0 ? chassis_status_text(code) : "");
    chassis_call_unref(call);
}

void chassis_context_drain(struct chassis_call *call)
{
    pthread_mutex_lock(&call->lock);
    ((struct rpc_context *)call->transport)->draining = true;
    rpc_direct_drain_unlock(call);
}
