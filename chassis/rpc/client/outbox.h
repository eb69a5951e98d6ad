/* Sends the first attempts of blocking calls.
 *
 * A caller that finds other threads waking (os/park.h) leaves its calls in the outbox. The queue
 * lingers, and then sends all, in one bundle or packet for each connection. A lone caller sends by itself.
 *
 * Invariants: while the outbox has calls, one task is on its way to take them.
 * Threads: that of the wait group.
 */
#ifndef CHASSIS_RPC_CLIENT_OUTBOX_H
#define CHASSIS_RPC_CLIENT_OUTBOX_H

#include "rpc/client/client_call.h"

/* Empties `calls`, which holds the `task` of one or more. Their wait group has counted them. */
void rpc_outbox_send(struct chassis_queue *calls);
/* The same on this thread, without waiting for other callers. */
void rpc_outbox_send_now(struct chassis_queue *calls);

#endif
