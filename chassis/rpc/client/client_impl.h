/* The client object from inside the module.
 *
 * Invariants: `lock` guards everything but what is constant after new; calls and streams are in
 * `active` from start until their last callback was handed over; an endpoint lives while it is listed
 * or a call uses it.
 */
#ifndef CHASSIS_RPC_CLIENT_IMPL_H
#define CHASSIS_RPC_CLIENT_IMPL_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/param.h>

#include <chassis/client.h>
#include <chassis/log.h>
#include <chassis/metrics.h>

#include "base/list.h"
#include "rpc/client/balancer.h"
#include "rpc/client/channel.h"
#include "rpc/client/client_metrics.h"
#include "rpc/client/failover.h"
#include "rpc/client/failure_log.h"
#include "rpc/client/hedge.h"
#include "rpc/client/resolver.h"
#include "rpc/client/retry.h"
#include "rpc/client/throttle.h"
#include "rpc/rank.h"

/* What a client keeps of a method that it has called. It lives as long as the client. */
struct rpc_method {
    struct rpc_method *next;
    struct chassis_histogram *_Atomic seconds;
    struct rpc_hedge *hedge; /* NULL until a call could be hedged */
    struct rpc_failure_log failures;
    char path[];
};

/* What a client knows of the watch of its cluster (cluster.c). */
struct rpc_cluster_link {
    struct chassis_timer timer;
    void (*destroy)(struct rpc_cluster_link *link);
};

struct chassis_client {
    bool is_declared;                      /* it has only `target` and `opened` (declared.h) */
    struct chassis_client *_Atomic opened; /* what it stands for; NULL = nothing at present */

    struct chassis_logger *log;
    char *target;
    const char *name; /* the target without "draft:///" */
    struct rpc_target *metrics;
    struct chassis_list of_target;
    struct chassis_client_interceptor *interceptors;
    size_t n_interceptors;
    struct chassis_executor *executor;
    uint64_t timeout_ms;
    uint32_t attempts_max;
    uint32_t attempt_ms; /* 0 = until the deadline */
    bool of_nodes;       /* of a replicated service: see failover.h */
    size_t response_bytes_max;
    uint32_t keepalive_ms, foreign_keepalive_ms, window_bytes;
    char *authorization; /* "Bearer …"; NULL = none */
    void (*token_now)(void *data, struct chassis_buf *out);
    void *token_data;
    struct keyring *keyring;                /* for proofs; NULL = none */
    struct chassis_auth_identity *identity; /* NULL = no TLS files */
    bool always_tls;                        /* else only for https:// endpoints */
    char *target_key;
    char *handshake_advice; /* may be NULL */
    bool logs_failures;
    struct chassis_auth_watch watch;
    char *server_name;
    struct chassis_resolver *resolver;
    struct chassis_resolution *resolution;
    struct chassis_executor *resolving_loop; /* NULL = not known */

    pthread_mutex_t lock;
    pthread_cond_t changed;
    unsigned refs;     /* the owner and each active call */
    unsigned own_refs; /* of these, the streams that the client has opened for itself */
    struct rpc_cluster_link *cluster; /* NULL = it does not watch one */
    bool closed, resolved;
    const struct chassis_auth_tls *tls; /* the version that the endpoints use */
    struct rpc_balancer balancer;       /* with the endpoints */
    char why[256];                      /* why there are no endpoints */
    struct rpc_budget retries, hedges;
    struct rpc_throttle throttles[RPC_PRIORITIES];
    struct rpc_method *methods;
    struct chassis_list active; /* struct rpc_client_op */
    uint64_t last_id;           /* of an op */
};

/* What unary calls and streams have in common; the first member of both. The client's lock guards it. */
struct rpc_client_op {
    struct chassis_list link;
    struct chassis_client *client;
    uint64_t id;
    struct rpc_client_op *beside; /* its hedge, which is cancelled with it; not in `active` */
    /* Ends a wait or a running call. It is expired early when the awaited event comes. */
    struct chassis_timer timer;
    uint64_t due_ns;   /* when `timer` is due for `call`, apart from `leave_ns` */
    uint64_t leave_ns; /* when `call` stops waiting for a connection; UINT64_MAX = never */
    struct rpc_transport_call *call; /* NULL while none is under way */
    struct rpc_channel *channel;     /* of `call`, like the next */
    const struct rpc_client_transport *transport;
    int ending;      /* the status to end with; 0 = none */
    bool sent;       /* the headers went out */
    bool awaited;    /* its caller goes on soon after `ending` */
    bool winding_up; /* `timer` is due when that caller has waited long enough */
    bool kept;       /* an ended stream, not yet released */
    bool cancelled;  /* the client is being freed */
    bool moved;      /* `call` was ended because its node is lost */
    bool of_session; /* it is opened again when it is ended */
    bool of_fiber;   /* its caller is one; constant */
    bool unresolved; /* waits for the resolver's first result */
};

/* The headers every call carries, and the caller's own. */
struct rpc_headers {
    struct chassis_pair *items; /* in the arena of the call, with their texts */
    size_t n;
    struct chassis_pair *proof,
        *timeout;                  /* of the items: made anew for every attempt; NULL = none */
    struct chassis_pair *attempts; /* the same; a later attempt appends it */
    struct chassis_pair *traceparent;
};
enum { RPC_METADATA_BYTES = 16 << 10 };

/* Headers and status of an attempt as the transport reports them, and the reply that shows them. */
struct rpc_received {
    struct rpc_transport_call *call;              /* owned; NULL = none */
    const struct rpc_client_transport *transport; /* of `call` */
    bool unsent; /* the first send failed: a stream's headers, or the whole of a unary request */
    struct chassis_arena *arena;
    struct chassis_reply reply;
};
/* The interpretation of the status. */
enum rpc_pushback { RPC_PUSHBACK_NONE, RPC_PUSHBACK_WAIT, RPC_PUSHBACK_NEVER };
struct rpc_result {
    int code; /* a chassis status */
    enum rpc_verdict verdict;
    bool never_run;             /* may be sent again whatever the method */
    bool too_large;             /* gRPC has refused a message for its size */
    bool broken_off;            /* by the other side without a status of its own */
    enum rpc_pushback pushback; /* what the server says about a retry (gRPC's proposal A6) */
    uint64_t pushback_ms;
    bool handshake_failed; /* a server accepted the connection, but no call could be sent */
};
void rpc_received_init(struct rpc_received *r, struct chassis_arena *arena); /* `r` is zeroed */
/* After each attempt: frees its call. */
void rpc_received_clear(struct rpc_received *r);
/* Puts code, text and details into the reply. */
void rpc_received_keep_status(struct rpc_received *r);
/* Puts `advice`, which may be NULL, before the text of the status. */
void rpc_received_advise(struct rpc_received *r, const char *advice);
/* `cancelled`: by us. */
struct rpc_result rpc_received_result(const struct rpc_received *r, bool cancelled);

/* 0 and an endpoint with a reference; CHASSIS_BUSY: not resolved yet; CHASSIS_UNAVAILABLE. Under the
 * client's lock. `avoid` (may be NULL) is taken only if there is no other. */
int rpc_client_pick(struct chassis_client *client, enum rpc_way way,
                    const struct rpc_endpoint *avoid, uint64_t now_ns,
                    struct rpc_choice *ret_choice, struct chassis_error *err);
/* For its unary calls. */
static inline enum rpc_way rpc_client_way(const struct chassis_client *client)
{
    return client->of_nodes ? RPC_IN_TURN : RPC_BY_COST;
}
/* Under the client's lock. */
struct rpc_method *rpc_client_method(struct chassis_client *client, const char *path);
/* Advice for a call that did not reach `endpoint`. NULL = there is none. */
const char *rpc_client_advice(const struct chassis_client *client,
                              const struct rpc_endpoint *endpoint, const struct rpc_result *result,
                              struct chassis_arena *arena);
/* Records an attempt's result. Drops the reference, and takes the endpoint out of `choice`. */
void rpc_client_report(struct chassis_client *client, struct rpc_choice *choice,
                       const struct rpc_result *result);

/* Enter and leave `active`. `resume` runs on the queue's thread when the timer is due. */
void rpc_client_enter(struct chassis_client *client, struct rpc_client_op *op,
                      chassis_timer_fn resume);
void rpc_client_leave(struct rpc_client_op *op);
/* Call under the client's lock, after rpc_client_pick returned CHASSIS_BUSY. On 0, `resume` runs at
 * the resolver's next update or the deadline. CHASSIS_DEADLINE_EXCEEDED if that has passed. */
int rpc_client_wait_resolved(struct chassis_client *client, struct rpc_client_op *op,
                             uint64_t deadline_ns, struct chassis_error *err);

/* A new call, under way from now on; the caller owns it. The timer is due at `due_ns`. `has_other`:
 * another endpoint could be tried, so a connection is not waited for long. Under the client's lock. */
struct rpc_transport_call *rpc_client_op_call(struct rpc_client_op *op, struct rpc_channel *channel,
                                              const char *path, uint64_t due_ns, bool has_other);
/* The same for a call that was made on a line. */
void rpc_client_op_call_on_line(struct rpc_client_op *op, struct rpc_channel *channel,
                                struct rpc_transport_call *call, uint64_t due_ns);
/* Sets the timer of the call under way anew. Under the client's lock. */
void rpc_client_op_set_due(struct rpc_client_op *op, uint64_t due_ns);
/* The call's headers were sent. */
void rpc_client_op_sent(struct rpc_client_op *op);
/* Whether the call under way may be reset now. Under the client's lock. */
bool rpc_client_op_may_reset(const struct rpc_client_op *op);
/* Ends the running call, or the wait before it, but not `beside`. Under the client's lock. */
void rpc_client_op_end(struct rpc_client_op *op, int code);
/* Ends the running call with CHASSIS_UNAVAILABLE, as its node is lost. Under the client's lock. */
void rpc_client_op_move(struct rpc_client_op *op);
/* Cancels the running call, or the wait before it. */
void rpc_client_op_cancel(struct rpc_client_op *op);
/* The client is being freed. Under its lock. */
void rpc_client_op_close(struct rpc_client_op *op);
static inline const char *rpc_ending_text(int code)
{
    return code == CHASSIS_DEADLINE_EXCEEDED ? "Deadline Exceeded" : "CANCELLED";
}
enum rpc_wind_up {
    RPC_NOT_ENDING,      /* the timer has another cause */
    RPC_NOT_HANDED_OVER, /* another thread is about to send the attempt; the timer runs again */
    RPC_STUCK,           /* the attempt was ended, and the transport still holds it */
};
/* Says whether the timer was the limit of a caller's wait for an ended attempt. Ask this first. */
enum rpc_wind_up rpc_client_op_check_wind_up(struct rpc_client_op *op, bool handed_over);
/* Call next in the timer's callback. True if the timer was the limit of the wait for a connection. */
bool rpc_client_op_connect_due(struct rpc_client_op *op);
/* Call next. True if the timer belonged to a running call. */
bool rpc_client_op_due(struct rpc_client_op *op);
/* Takes a call that is over from the queue, so that this thread may end it. False if it is being ended
 * here, or has a hedge: its timer is then stopped, and the queue must end it. */
bool rpc_client_op_claim(struct rpc_client_op *op);
/* The transport is done with the call. `kept`: it is a stream. Returns `ending`. On the queue, or after
 * a claim. */
int rpc_client_op_over(struct rpc_client_op *op, bool kept);
void rpc_client_unref(struct chassis_client *client);
/* For a reference that is counted in `own_refs`. */
void rpc_client_unref_own(struct chassis_client *client);
/* These two: under the client's lock. The second replaces the learned endpoints. */
void rpc_endpoint_unref(struct rpc_endpoint *endpoint);
void rpc_client_set_learned(struct chassis_client *client, const char *const *addresses, size_t n,
                            bool https);

/* Has the watch of its cluster, if there is one, look at the endpoints. Under the client's lock. */
void rpc_cluster_wake(struct chassis_client *client);

/* Replaces a declared client by the one that it stands for. CHASSIS_INTERNAL if there is none. */
int rpc_client_use(struct chassis_client **client, const char *path, struct chassis_error *err);
/* CHASSIS_FAILED_PRECONDITION on a thread that must bring the answer. */
int rpc_client_check_may_wait(struct chassis_client *client, const char *path,
                              struct chassis_error *err);

/* For its responses. NULL stands for the defaults. */
const struct chassis_decode_limits *rpc_client_decode_limits(const struct chassis_client *client);

#endif
