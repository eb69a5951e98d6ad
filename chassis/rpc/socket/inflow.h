/* Bounds the memory that gRPC uses for partial requests (ADR 031).
 *
 * gRPC does not report them. So our recvmsg counts each connection's bytes since its last whole
 * message. A quarter of the budget is open to all. Another is given out as permits for one message
 * each. A connection without a permit is not read. While some wait, stalled ones are closed.
 *
 * Invariants: a connection with an established stream is never counted, paused or closed.
 * Threads: any. Ownership: the sockets stay gRPC's.
 */
#ifndef CHASSIS_RPC_INFLOW_H
#define CHASSIS_RPC_INFLOW_H

#include <grpc/grpc.h>
#include <stdbool.h>
#include <stdint.h>

struct rpc_grpc;
struct rpc_inflow;
struct rpc_listener;

/* The connection of a stream that has had a whole message. Zeroed at first. */
struct rpc_inflow_stream {
    struct rpc_connection *connection;
    uint32_t generation;
    bool established;
};

/* After the listeners have their ports, before they accept. */
void rpc_inflow_start(struct rpc_grpc *grpc);
void rpc_inflow_free(struct rpc_inflow *inflow); /* may be NULL */

void rpc_inflow_accepted(int fd);
/* Whether the socket belongs to a gRPC port that is not only for peers. */
bool rpc_inflow_is_public(int fd);

/* A message of the call is whole. `stream` is NULL for a unary call. */
void rpc_inflow_message(const struct rpc_listener *listener, grpc_call *call,
                        struct rpc_inflow_stream *stream);
void rpc_inflow_stream_end(struct rpc_inflow_stream *stream);

#endif
