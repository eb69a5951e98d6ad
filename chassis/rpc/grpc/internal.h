/* The parts of the transport on gRPC's core. rpc/client/transport.h describes its functions. */
#ifndef CHASSIS_RPC_GRPC_INTERNAL_H
#define CHASSIS_RPC_GRPC_INTERNAL_H

#include <grpc/grpc.h>

#include "rpc/client/transport.h"

struct rpc_poller {
    grpc_completion_queue *cq;
    grpc_channel *lame;
    grpc_call *idle; /* never started: an empty batch on it completes at once */
    grpc_event held; /* by poll_for, for the next poll; its tag is NULL if there is none */
};

/* library.c: grpc_init and its counterpart, counted. */
void rpc_grpc_ref(void);
void rpc_grpc_unref(void);

/* abseil.cc, which is built if DRAFT_GRPC_ABSEIL is defined */
void rpc_grpc_skip_lock_order_checks(void);

/* poller.c */
struct rpc_poller *rpc_grpc_poller_new(void);
bool rpc_grpc_poll(struct rpc_poller *poller, uint64_t until_ns);
void rpc_grpc_poll_for(struct rpc_poller *poller, const struct rpc_tag *tag, uint64_t until_ns);
void rpc_grpc_post(struct rpc_poller *poller, struct rpc_tag *tag);
void rpc_grpc_poller_shutdown(struct rpc_poller *poller);
void rpc_grpc_poller_free(struct rpc_poller *poller);
/* `ret_ok` and the result are those of the transport's `send`. */
bool rpc_grpc_start_batch(struct rpc_poller *poller, grpc_call *call, const grpc_op *ops, size_t n,
                          struct rpc_tag *tag, bool *ret_ok);

/* cork.c */
struct rpc_cork *rpc_cork_new(void); /* NULL with a release of gRPC that it does not know */
void rpc_cork_fill_arg(struct rpc_cork *cork, grpc_arg *arg); /* for GRPC_ARG_SOCKET_MUTATOR */
void rpc_cork_unref(void *cork);                              /* may be NULL */
int rpc_cork_begin(struct rpc_cork *cork);
void rpc_cork_end(int own);

/* What a channel knows of bundles. */
struct rpc_bundling {
    atomic_bool offered;       /* by the server of its present connection */
    atomic_size_t n_calls;     /* in bundles that are under way */
    size_t response_bytes_max; /* 0 = it does not ask for bundles */
};

/* channel.c */
struct rpc_bundling *rpc_grpc_channel_bundling(struct rpc_transport_channel *channel);
struct rpc_transport_channel *rpc_grpc_channel_new(struct rpc_poller *poller,
                                                   const struct rpc_channel_options *options);
bool rpc_grpc_is_connected(struct rpc_transport_channel *channel);
int rpc_grpc_channel_cork(struct rpc_transport_channel *channel);
void rpc_grpc_channel_free(struct rpc_transport_channel *channel);
struct rpc_poller *rpc_grpc_channel_poller(const struct rpc_transport_channel *channel);
grpc_call *rpc_grpc_channel_call(struct rpc_transport_channel *channel, const char *path,
                                 uint64_t *ret_connecting_ns);

#endif
