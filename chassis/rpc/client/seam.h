/* Where a test takes the place of gRPC under all clients of the process.
 *
 * Everything above runs as in production: retries, hedging, interceptors, streams. No thread is
 * started and no connection is made.
 * Threads: one at a time. Ownership: the seam is borrowed until it is replaced.
 */
#ifndef CHASSIS_RPC_SEAM_H
#define CHASSIS_RPC_SEAM_H

#include "rpc/queue.h"

struct rpc_client_seam {
    struct chassis_executor *queue; /* stands for the clients' queue: timers and tags run on it */
    uint64_t seed;                  /* of the clients' random numbers */
    /* Any pointer will do. `address` is that of the chosen endpoint. Under the client's lock. */
    grpc_call *(*call_new)(const char *target, const char *address, const char *path);
    /* As grpc_call_start_batch. The tag runs later, on `queue`. */
    void (*start_batch)(grpc_call *call, const grpc_op *ops, size_t n, struct rpc_tag *tag);
    /* May come twice, and after the status. Under the client's lock. */
    void (*cancel)(grpc_call *call, grpc_status_code status, const char *text);
    void (*call_free)(grpc_call *call);
};

/* Only while no client exists. NULL = gRPC again. */
void rpc_client_take_over(const struct rpc_client_seam *seam);

#endif
