/* The last 100 calls by which operators changed something.
 *
 * These are the calls of methods for operators that do more than read. A method for others counts if
 * its name begins with a verb such as Set or Delete, and an operator names an actor.
 *
 * Threads: any. It takes memory only as it fills.
 */
#ifndef CHASSIS_RPC_ACTIONS_H
#define CHASSIS_RPC_ACTIONS_H

#include <pthread.h>

#include "rpc/server.h"
#include "trace/ring.h"

struct rpc_actions {
    pthread_mutex_t lock;
    struct trace_ring ring;
};

void rpc_actions_init(struct rpc_actions *actions);
void rpc_actions_fini(struct rpc_actions *actions);
/* Whether calls of this method can be actions. */
bool rpc_actions_concern(const struct chassis_server_method *method);
/* At the end of such a call. */
void rpc_actions_note(struct chassis_call *call);
/* Appends each as the field `number`, a draft.process.v1.Action. The newest comes first. */
void rpc_actions_encode(struct chassis_server *server, uint32_t number, struct chassis_buf *out);

#endif
