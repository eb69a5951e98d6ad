/* The server object from inside the module. */
#ifndef CHASSIS_RPC_SERVER_IMPL_H
#define CHASSIS_RPC_SERVER_IMPL_H

#include <pthread.h>
#include <stdatomic.h>

#include <chassis/log.h>
#include <chassis/metrics.h>

#include "base/list.h"
#include "os/shard.h"
#include "rpc/access/access.h"
#include "rpc/actions.h"
#include "rpc/brevity.h"
#include "rpc/call_impl.h"
#include "rpc/overload/jam.h"
#include "rpc/overload/queue.h"
#include "rpc/access/precheck.h"
#include "rpc/slow_clients.h"

enum { RPC_GRPC_CODES = 17, RPC_FREE_CALLS_MAX = 256 };

struct chassis_method_metrics {
    _Atomic(struct chassis_counter *) handled[RPC_GRPC_CODES]; /* by gRPC code, made on first use */
    struct chassis_histogram *seconds;
    _Atomic(struct handler_stats *) stats; /* made when a call fails or lasts (load.c) */
    struct overload_method overload;
    struct overload_jam jam;
    struct rpc_brevity brevity;
    atomic_uchar checks_rights;                /* the guard's; 0 = not looked up yet */
    atomic_bool has_large_answers;             /* a unary answer was large enough to be counted */
    bool has_actions;                          /* see actions.h */
    const struct chassis_server_method *older; /* the list of all methods, unlisted ones too */
};

struct rpc_health;

/* The calls that began on one processor. */
struct rpc_shard {
    pthread_mutex_t lock;     /* guards the rest */
    struct chassis_list open; /* calls not yet freed, oldest first */
    size_t n_open;
    size_t n_lasting;             /* those between nodes; a drain does not wait for them */
    struct chassis_call *pool[2]; /* [1]: small ones */
    unsigned pool_n[2];
    pthread_cond_t idle; /* signalled when the last call went */
    char padding[CHASSIS_CACHE_LINE];
};

enum rpc_server_state {
    RPC_SERVING,
    RPC_LEAVING, /* streams end, and the chassis' clients are refused */
    RPC_REFUSING,
};

struct chassis_server {
    struct chassis_server_options options; /* with defaults filled in */
    struct chassis_arena arena;            /* services and methods */
    struct chassis_logger *log;

    struct chassis_service **services;
    size_t n_services;
    struct chassis_server_method **methods; /* in order of registration */
    size_t n_methods;
    struct chassis_server_method **table; /* open addressing by path; power of two */
    size_t table_size;
    _Atomic(const struct chassis_server_method *) newest_method;

    struct rpc_access *access;
    struct rpc_guard *guard;
    atomic_int access_mode; /* enum access_mode */
    struct chassis_recent *recent;
    struct rpc_actions actions;
    struct rpc_health *health;
    struct rpc_shed *shed;
    struct chassis_server_front *fronts;
    atomic_bool front_exposed; /* one of them listens beyond loopback */
    bool started, drained;
    _Atomic enum rpc_server_state state;
    rpc_precheck_fn precheck; /* may be NULL */
    void *precheck_data;

    atomic_uint calls;
    atomic_size_t call_bytes;        /* held by requests and answers (memory.c) */
    atomic_size_t answer_bytes;      /* the part of that which unary answers hold */
    atomic_size_t dropped_bytes;     /* of calls that were cut off, until they are freed */
    atomic_uint_fast64_t dropped_ns; /* when the last one was cut off */
    atomic_uint_fast64_t look_again_ns, next_turn_ns;
    /* the last time that each limit was met; 0 = never */
    atomic_uint_fast64_t thread_refused_ns, call_refused_ns, connection_refused_ns;
    atomic_uint peak_polls; /* until a peak counts as over; 0 = there was none */
    struct chassis_gauge *in_flight;
    struct chassis_counter *refused;

    struct rpc_shard shards[CHASSIS_SHARDS];
};

/* The server drains, or the call was dismissed. */
static inline bool rpc_must_leave(const struct chassis_call *call)
{
    return atomic_load(&call->server->state) != RPC_SERVING ||
           atomic_load(&call->dismissal) != RPC_DISMISS_NONE;
}

/* pool.c */
struct chassis_call *rpc_call_alloc(struct chassis_server *server, bool small); /* zeroed */
void rpc_call_free(struct chassis_call *call);
/* Fills in the call's constant fields first, so that readers of `open` can use them. */
struct chassis_call *rpc_server_call_get(struct chassis_server *server,
                                         const struct chassis_server_method *method,
                                         const struct rpc_call_hooks *hooks,
                                         const struct chassis_transport_ops *ops, void *transport);
void rpc_server_call_put(struct chassis_call *call);
void rpc_pool_init(struct chassis_server *server);
void rpc_pool_fini(struct chassis_server *server);
/* Both wait until calls are freed. The first leaves out those between nodes, and is false if some
 * remain at `until_ns`. */
bool rpc_pool_wait_idle(struct chassis_server *server, uint64_t until_ns);
void rpc_pool_wait_empty(struct chassis_server *server);
/* Visits the open calls under the lock of their shard, the oldest of each shard first. If `visit`
 * returns false, the rest of that shard is left out. */
void rpc_pool_scan(struct chassis_server *server,
                   bool (*visit)(struct chassis_call *call, void *data), void *data);
/* Visits the calls that are open now, each with a reference and without a lock. */
void rpc_each_open_call(struct chassis_server *server, void (*visit)(struct chassis_call *call));

/* memory.c: whether answers have to wait for clients that read */
bool rpc_memory_is_short(const struct chassis_server *server);
/* Discards the unsent answer, breaks the call off and reports that. Returns the bytes that it held. */
size_t rpc_memory_drop(struct chassis_call *call, enum rpc_cut_reason reason);
/* Drops the calls whose clients have been stalled longest. False if none is stalled. */
bool rpc_memory_drop_slowest(struct chassis_server *server);
/* Whether a unary answer is to be discarded, because others have filled the limit twice over. */
bool rpc_memory_refuses_answer(const struct chassis_call *call);
/* Admits a message: checks its size and reserves its bytes. The caller unreserves them. */
int rpc_memory_admit(struct chassis_call *call, size_t bytes, struct chassis_error *err);
void rpc_memory_forget(struct chassis_call *call); /* when the call is freed */

/* open_calls.c: a warning for each open call that is at least so old; 0 = all, streams as well. */
void rpc_open_calls_name(struct chassis_server *server, uint64_t age_ns, const char *what);

/* health.c, reflection.c: registered by chassis_server_new. */
struct rpc_health *rpc_health_new(struct chassis_server *server);
void rpc_health_free(struct rpc_health *health);
struct chassis_service rpc_health_service(struct rpc_health *health);
void rpc_health_set(struct rpc_health *health, const char *service, bool serving);
struct chassis_service rpc_reflection_service(struct chassis_server *server, bool alpha);

#endif
