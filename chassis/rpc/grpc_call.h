/* One call of the gRPC transport.
 *
 * Invariants: at most one send batch and one read batch are under way. Flags under `lock` ensure
 * that; the batches start after the unlock. All tags and the release run on the thread of the
 * call's queue.
 * The call is corked while a handler or callback runs on that thread. The newest message is held
 * back, so that all earlier ones can carry the hint that more follows.
 */
#ifndef CHASSIS_RPC_GRPC_CALL_H
#define CHASSIS_RPC_GRPC_CALL_H

#include <grpc/slice_buffer.h>

#include "rpc/grpc_env.h"
#include "rpc/socket/inflow.h"
#include "rpc/queue.h"
#include "rpc/server_impl.h"

struct rpc_listener {
    struct rpc_grpc *owner;
    grpc_server *server;
    bool peer_only, encrypted, started;
    int port;
    struct rpc_listen *listen;
    struct rpc_slot **slots;
    size_t n_slots;
    struct rpc_tag shutdown_tag;
};

struct rpc_grpc {
    struct chassis_server *server;
    struct rpc_queue **queues; /* [0] is shared with the process's clients */
    unsigned n_queues;
    struct rpc_listener *listeners;
    unsigned n_listeners;
    struct rpc_inflow *inflow;
    atomic_bool closing;  /* slots are not armed again */
    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t changed;
    unsigned shut; /* listeners whose shutdown is complete */
    unsigned held; /* armed slots, calls, shutdowns: tags of ours that may still run */
    struct rpc_grpc_call *pool;
    unsigned pool_n;
};

/* An armed request for a call: of one registered method, or of any other (generic). */
struct rpc_slot {
    struct rpc_tag tag;
    struct rpc_listener *listener;
    struct rpc_queue *queue;
    const struct chassis_server_method *method; /* NULL: generic */
    void *registered;
    grpc_call *call;
    grpc_metadata_array metadata;
    grpc_call_details details; /* generic only */
    gpr_timespec deadline;
    grpc_byte_buffer *payload;
};

struct rpc_grpc_call {
    struct rpc_grpc *owner;
    struct rpc_grpc_call *next_free;
    pthread_mutex_t lock;
    grpc_metadata_array metadata;
    grpc_slice_buffer queue;  /* messages that wait to be sent, a slice each */
    grpc_byte_buffer sending; /* the one in the batch under way */

    struct rpc_listener *listener; /* zeroed from here on for reuse */
    struct rpc_queue *cq;
    grpc_call *call;
    struct chassis_call *core; /* NULL: an unknown method is being refused */
    struct rpc_tag send_tag, read_tag, close_tag;
    grpc_byte_buffer *incoming;
    grpc_byte_buffer *request; /* of a unary call, until the client has half-closed */
    grpc_slice answer;         /* from `encode` to `end` */
    struct rpc_inflow_stream inflow;
    int cancelled; /* written by gRPC until the close tag */

    bool reading, sent_headers, headers_due, sending_batch, status_sent;
    bool close_started, close_done, broken, want_writable, released;
    const struct chassis_outcome *outcome; /* set by end */
    size_t sending_len;                    /* counts as queued, too */
    /* The queue's thread only: */
    size_t corked_bytes; /* sent since the cork; bounded for fairness */
    bool held_back;      /* a message waits for uncork */
};

/* `payload` of registered methods: the one message, NULL if there was none. */
void rpc_grpc_call_accept(struct rpc_slot *slot, const struct chassis_server_method *method,
                          grpc_call *call, uint64_t deadline_ns, grpc_byte_buffer *payload);
void rpc_grpc_call_refuse(struct rpc_slot *slot, grpc_call *call, struct chassis_view path);
/* On the queue's thread. */
void rpc_grpc_cork(struct rpc_grpc_call *g);
void rpc_grpc_uncork(struct rpc_grpc_call *g);
void rpc_grpc_release_if_done(struct rpc_grpc_call *g);
/* grpc_read.c: the transport's `read`, its tag, and what takes over a message (NULL: the end). */
void rpc_grpc_read(struct chassis_call *call);
void rpc_grpc_on_read(struct rpc_tag *tag, bool ok);
void rpc_grpc_take_payload(struct rpc_grpc_call *g, grpc_byte_buffer *payload);
/* The transport's `peer` (grpc_peer.c). */
void rpc_grpc_peer(struct chassis_call *call, struct chassis_transport_peer *ret_peer);
/* grpc_pool.c */
struct rpc_grpc_call *rpc_grpc_call_get(struct rpc_grpc *grpc);
void rpc_grpc_call_put(struct rpc_grpc_call *g); /* once gRPC is done with `g` */
void rpc_grpc_pool_free(struct rpc_grpc *grpc);

#endif
