/* Sends the first attempts of blocking calls, and waits for their ends.
 *
 * A lone caller writes and reads its own line. While other threads are waking (os/park.h), their calls
 * are about to come. The first caller then lingers, and writes and reads for all. When its own calls
 * are over, it leaves the lines to a caller who still waits.
 *
 * The fibers of a thread leave their calls to that thread, which sends them when all have yielded.
 *
 * Threads: that of the wait group.
 */
#ifndef CHASSIS_RPC_CLIENT_BATCH_H
#define CHASSIS_RPC_CLIENT_BATCH_H

#include "rpc/client/client_call.h"

/* Empties `calls`, which holds the `task` of one or more calls of the group. Returns when all calls
 * that the group has counted have ended. */
void rpc_batch_send_and_wait(struct chassis_queue *calls, struct rpc_wait_group *group);
/* Only sends them, and uses no line. On any thread. */
void rpc_batch_send(struct chassis_queue *calls);

#endif
