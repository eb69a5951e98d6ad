/* The parts of the transport on gRPC's core. rpc/client/transport.h describes its functions. */
#ifndef CHASSIS_RPC_GRPC_INTERNAL_H
#define CHASSIS_RPC_GRPC_INTERNAL_H

#include <grpc/grpc.h>

#include "rpc/client/transport.h"

struct rpc_poller {
    grpc_completion_queue *cq;
    grpc_channel *lame;
    grpc_call *idle; /* never started: an empty batch on it completes at once */
};

/* library.c: grpc_init and its counterpart, counted. */
void rpc_grpc_ref(void);
void rpc_grpc_unref(void);

/* abseil.cc, which is built if DRAFT_GRPC_ABSEIL is defined */
void rpc_grpc_skip_lock_order_checks(void);

/* poller.c */
struct rpc_poller *rpc_grpc_poller_new(void);
bool rpc_grpc_poll(struct rpc_poller *poller, uint64_t until_ns);
void rpc_grpc_post(struct rpc_poller *poller, struct rpc_tag *tag);
void rpc_grpc_poller_shutdown(struct rpc_poller *poller);
void rpc_grpc_poller_free(struct rpc_poller *poller);
/* `ret_ok` and the result are those of the transport's `send`. */
bool rpc_grpc_start_batch(struct rpc_poller *poller, grpc_call *call, const grpc_op *ops, size_t n,
                          struct rpc_tag *tag, bool *ret_ok);

/* channel.c */
struct rpc_transport_channel *rpc_grpc_channel_new(struct rpc_poller *poller,
                                                   const struct rpc_channel_options *options);
bool rpc_grpc_is_connected(struct rpc_transport_channel *channel);
void rpc_grpc_reconnect(struct rpc_transport_channel *channel);
bool rpc_grpc_name_agent(char *ret_text, size_t size);
void rpc_grpc_channel_free(struct rpc_transport_channel *channel);
struct rpc_poller *rpc_grpc_channel_poller(const struct rpc_transport_channel *channel);
struct rpc_grpc_core; /* a channel of the core; a call has a reference to its own */
grpc_call *rpc_grpc_channel_call(struct rpc_transport_channel *channel, const char *path,
                                 uint64_t *ret_connecting_ns, struct rpc_grpc_core **ret_core);
void rpc_grpc_core_unref(struct rpc_grpc_core *core);

/* call.c */
enum rpc_origin rpc_grpc_origin(int grpc_code, struct chassis_view text, bool has_metadata);

#endif
