/* The author's interceptors (<chassis/interceptor.h>), and the call that waits for their decision.
 *
 * They begin when the transport has nothing more to do with the call's memory: when the one request
 * has come, or at the start of a stream from the client.
 */
#ifndef CHASSIS_RPC_DECIDE_H
#define CHASSIS_RPC_DECIDE_H

#include "rpc/server_impl.h"

/* What the transport was doing, and is repeated after a later decision. */
struct rpc_input {
    enum { RPC_INPUT_OPEN, RPC_INPUT_BYTES, RPC_INPUT_MESSAGE } kind;
    struct chassis_view bytes; /* of a message only the length */
    const void *message;
};

struct rpc_decision_hooks {
    void (*method_changed)(struct chassis_call *call); /* under the call's lock */
    void (*repeat)(struct chassis_call *call, const struct rpc_input *input);
};

/* False: the call was refused, or goes on later. Its method has not seen it yet. */
bool rpc_decide_begin(struct chassis_call *call, struct rpc_input input,
                      const struct rpc_decision_hooks *hooks);
void rpc_decide_end(struct chassis_call *call, uint64_t duration_ns);

#endif
