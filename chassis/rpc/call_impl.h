/* The call object from inside the module. Everybody else sees <chassis/call.h> (handlers) and
 * rpc/transport.h (transports).
 *
 * Invariants: refs = 1 for the transport until release, + 1 for each handler step posted or running;
 * `lock` guards the flags below it and is never held while anything outside is called.
 */
#ifndef CHASSIS_RPC_CALL_IMPL_H
#define CHASSIS_RPC_CALL_IMPL_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/types.h>

#include "base/list.h"
#include "base/table.h"
#include "metrics/trace.h"
#include "rpc/child.h"
#include "rpc/overload/shed.h"
#include "rpc/recent.h"
#include "rpc/relay.h"
#include "rpc/server.h"
#include "rpc/span.h"
#include "rpc/transport.h"

enum {
    RPC_FIRST_OWN = 1024, /* of `first`: not used for a client stream's messages */
    RPC_FIRST = 3072,
    CHASSIS_RPC_PAIRS_MAX = 64,
    RPC_QUEUE_SHORT = 16 << 10, /* send queue of a call while memory is short */
};

enum rpc_step { RPC_STEP_OPEN, RPC_STEP_MESSAGE, RPC_STEP_END };

struct rpc_pairs {
    struct chassis_pair *items; /* in the call's arena */
    size_t n, cap;
    atomic_bool sent; /* the transport has taken them, so a further one is lost */
};

/* Of a call whose method runs on the loop (deliver_loop.c). Guarded by the call's lock. */
struct rpc_loop_call {
    struct chassis_executor *executor; /* where the task is posted or running; NULL = nowhere */
    struct rpc_message *first, *last;  /* of a stream from the client: read and not yet freed */
    struct chassis_error *rejection;   /* ends the call after the messages that wait */
    uint32_t n_waiting;                /* messages that the handler has not seen */
    bool started;                      /* from here on only the loop ends the call */
    bool open_due, end_due, writable_due;
    bool preparing;
    bool handled;      /* the handler has seen a message */
    bool first_in_use; /* the handler has seen `first` */
};

/* cancel.c. Guarded by the call's lock. */
struct rpc_watchers {
    struct chassis_cancel_watch *first, *running;
    pthread_t thread; /* of `running` */
};

/* How the lower parts reach the higher ones (README.md has their order). deliver.c has the one table. */
struct rpc_call_hooks {
    void (*identify)(struct chassis_call *call); /* sets `peer`, when it is first asked for */
    void (*ended)(struct chassis_call *call);    /* `outcome` is set, and not yet sent */
    void (*free)(struct chassis_call *call);     /* the last reference is gone */
};

/* Of work that no client asked for (context.h). It is the call's `transport`. */
struct rpc_context {
    struct chassis_method method; /* these three a served call borrows from its server */
    struct chassis_service service;
    struct chassis_server_method registered;
    struct chassis_executor *loop;
    bool draining; /* under the call's lock */
};

struct chassis_call {
    /* these outlive the call: the object goes back to the server's pool */
    struct chassis_server *server;
    struct rpc_shard *shard; /* of the server; the first for a context */
    pthread_mutex_t lock;
    pthread_cond_t changed; /* a callback is done, there is room, or the client is gone */
    bool small;             /* without room for messages in `first` */

    const struct chassis_server_method *method; /* zeroed from here on for reuse */
    const struct rpc_call_hooks *hooks;
    const struct chassis_transport_ops *ops;
    void *transport;
    struct chassis_call *next_free; /* in the server's pool */
    struct chassis_list open;       /* the shard's lock guards this and the next two */
    bool named;                     /* was logged as overdue */
    bool long_poll;                 /* is never overdue */
    atomic_uint refs;
    void (*on_end)(struct chassis_call *call,
                   void *data); /* set by the handler, before it returns */
    void *on_end_data;
    atomic_bool cancelled, ended;
    bool is_context;
    atomic_bool is_encoding; /* its answer: it has ended, but its request is still valid */

    /* guarded by lock */
    bool busy;               /* a step is posted or running */
    bool held;               /* the handler paused reading */
    bool reading;            /* the transport was asked for the next message */
    bool finished;           /* the client sent its last message */
    bool has_cancel_handler; /* the handler set on_cancel */
    bool in_callback;
    pthread_t callback_thread;
    void (*on_cancel)(struct chassis_call *, void *);
    void *on_cancel_data;
    void (*on_writable)(struct chassis_call *, void *);
    void *on_writable_data;
    atomic_uint n_writable; /* how often there was room again */
    void (*on_drain)(struct chassis_call *, void *);
    void *on_drain_data;
    bool drained; /* on_drain has run or is posted */
    _Atomic enum rpc_dismissal dismissal;
    struct rpc_loop_call loop;
    struct rpc_watchers watchers;
    struct rpc_expiry *expiry; /* NULL: the deadline needs no timer of ours */
    bool seen;                 /* the method's code has run; only the present step touches this */
    atomic_int send_error;     /* of the last send, unless on_writable was to repeat it */
    atomic_bool takes_work;    /* see slow_clients.h */
    struct chassis_error *_Atomic bad_answer; /* the first one, which decides the status */
    atomic_bool has_lost_header; /* `bad_answer` is about that, and replaces only a success */

    struct chassis_task task;       /* runs steps on a worker or the loop */
    struct chassis_task drain_task; /* runs on_drain of a method that is not on the loop */
    bool prepared;                  /* the next message needs no `prepare` */
    _Atomic pid_t thread; /* that runs the step or the authenticator; 0 = none, or the loop */
    enum rpc_step step;
    const void *request; /* of the step */
    struct chassis_view raw_request;
    void *state;

    uint64_t started_ns, deadline_ns;
    atomic_uint_fast64_t waited_ns; /* as reported by chassis_call_waited */
    uint64_t queued_ns;             /* waited before the handler */
    struct rpc_shed_call shed;
    struct rpc_decision *decision;          /* NULL until the author's interceptors begin */
    _Atomic enum chassis_priority priority; /* read from the header by the first thread that asks */
    atomic_bool priority_known;
    size_t metadata_bytes;               /* of the request, as HTTP/2 counts them; gRPC only */
    size_t permit_bytes;                 /* of the request */
    atomic_size_t unsent;                /* of answers, as counted by memory.c */
    atomic_size_t dropped;               /* what `unsent` was when the call was cut off */
    atomic_uint_fast64_t moved_ns;       /* when the client last read */
    struct chassis_reader_state *reader; /* of its connection; may be NULL */
    bool counted;                        /* holds a permit */
    unsigned begun;                      /* interceptors whose begin passed or failed */
    uint64_t bytes_in;
    uint32_t messages_in;
    atomic_uint_fast64_t bytes_out;
    atomic_uint messages_out;
    struct {
        atomic_size_t seen; /* what the answer arena had used when its last user asked for it */
        size_t used;        /* that, at the last send */
        unsigned times;     /* that it had grown by a send */
    } growth;               /* only the handler's thread touches the last two */

    struct chassis_trace trace;
    atomic_bool has_trace; /* for threads that find the call in the list of open ones */
    struct rpc_span span;
    char trace_text[33], traceparent[56]; /* empty until asked for */

    bool peer_known;
    bool proved_operator; /* or peer: by a certificate or the secret, not by its address */
    bool relayed;         /* by another node; `peer` is who called there */
    void *relay_slot;
    struct chassis_peer peer;
    const char *service;                     /* the name in its process token; NULL = none */
    struct guard_call *guard;                /* NULL while there are no access rules */
    atomic_bool unchecked;                   /* a stream that began while they were off */
    bool lasts;                              /* the guard treats it as a stream */
    const struct chassis_access_token *user; /* NULL: none has been verified */
    struct chassis_logger *logger;           /* child, made on first use */

    struct rpc_pairs headers, trailers;
    struct rpc_pairs metadata; /* of the request, once it was asked for as a whole */
    bool compress;
    struct chassis_status_detail *details;
    size_t n_details, details_cap;
    struct chassis_buf bad_request; /* of a message that broke a rule; set under the lock */
    struct chassis_outcome outcome;
    struct rpc_children children;

    struct chassis_arena arena;            /* of the call */
    struct chassis_arena message_arena;    /* of one message of a stream from the client */
    struct chassis_arena answer_arena;     /* set up on first use */
    struct chassis_table lists;            /* in the answer arena (lists.c) */
    _Alignas(max_align_t) uint8_t first[]; /* RPC_FIRST bytes; small: RPC_FIRST_OWN */
};

static inline bool rpc_client_streams(const struct chassis_call *call)
{
    enum chassis_method_kind kind = call->method->method->kind;
    return kind == CHASSIS_CLIENT_STREAM || kind == CHASSIS_BIDI_STREAM;
}

/* Whether its handler may send messages for as long as it likes. A plain route counts as unary. */
static inline bool rpc_call_sends_stream(const struct chassis_call *call)
{
    return call->method->method->kind == CHASSIS_SERVER_STREAM &&
           (call->ops->is_unary == NULL || !call->ops->is_unary(call));
}

/* These streams keep no message in the call object. There are many of them, open for long. */
static inline bool rpc_call_is_small(const struct chassis_server_method *method)
{
    enum chassis_method_kind kind = method->method->kind;
    return (method->encoded || method->runs_on == CHASSIS_ON_LOOP) &&
           (kind == CHASSIS_CLIENT_STREAM || kind == CHASSIS_BIDI_STREAM);
}

/* `timeout_ms` 0 = no deadline. */
static inline uint64_t rpc_deadline_after(uint64_t now_ns, uint64_t timeout_ms)
{
    bool has = timeout_ms != 0 && timeout_ms < (UINT64_MAX - now_ns) / CHASSIS_NS_PER_MS;
    return has ? now_ns + timeout_ms * CHASSIS_NS_PER_MS : UINT64_MAX;
}

/* Whenever the answer arena is given up. */
static inline void rpc_call_forget_lists(struct chassis_call *call)
{
    if (call->lists.n != 0) {
        chassis_table_fini(&call->lists, NULL);
    }
}

/* For a call found in a shard's list, under its lock. False: the call is being freed. */
bool rpc_call_try_ref(struct chassis_call *call);
/* Under the lock: waits until no other thread runs a callback of the call. */
void rpc_call_await_callback(struct chassis_call *call);
/* Ends the call on this thread, unless it has ended. */
void rpc_call_fail_once(struct chassis_call *call, const struct chassis_error *err);
void rpc_call_end_once(struct chassis_call *call, int code, const char *text); /* 0 is fine */
/* Runs the method's `prepare`. After a failure `err` has a code. */
int rpc_request_prepare(struct chassis_call *call, struct chassis_error *err);
void rpc_call_refuse_answer(struct chassis_call *call, const struct chassis_error *why);
/* False if this message (NULL: bytes) or an earlier one cannot be sent. The call ends with INTERNAL. */
bool rpc_call_check_answer(struct chassis_call *call, const void *message, struct dead_stack dead);
/* Ends the call without a message, as the status of a function says. `err` may be NULL. */
void rpc_call_end_with(struct chassis_call *call, int code, const struct chassis_error *err);
/* chassis_call_reply, for another public function. */
void rpc_call_reply(struct chassis_call *call, const void *message, struct dead_stack dead);
/* The name of a header in lower case: `key` itself, or a copy. `key` also if the arena is full. */
const char *rpc_lower_key(struct chassis_arena *arena, const char *key);
/* Adds a pair unchecked. False if there is no room for it. */
bool rpc_pairs_set(struct chassis_call *call, struct rpc_pairs *pairs, const char *key,
                   struct chassis_view value);
/* google.rpc.Status {1 code, 2 message, 3 repeated Any}. */
struct chassis_view rpc_status_encode(struct chassis_call *call, int grpc_code, const char *text);

#endif
