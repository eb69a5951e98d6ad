/* Leaving an endpoint that is connected but silent. The client avoids it for ten seconds.
 *
 * Threads: as marked. Ownership: nothing changes hands.
 */
#ifndef CHASSIS_RPC_FAILOVER_H
#define CHASSIS_RPC_FAILOVER_H

#include <chassis/client.h>

#include "base/host_port.h"

enum { RPC_KEEPALIVE_SHORT_MS = 6000 }; /* servers of the chassis take a ping every 5 s */

/* An idempotent call without an answer after `ms` is retried at another endpoint. Its last attempt
 * waits until the deadline. Before the first call.
 * This is for the nodes of a replicated service, which differ by role. The client takes them in turn,
 * and does without costs, breakers, hedges and throttling. */
void rpc_client_set_attempt_timeout(struct chassis_client *client, uint32_t ms);
/* On the client's executor, before the stream's `closed`. */
void rpc_stream_avoid_endpoint(struct chassis_client_stream *stream);
/* In a stream's `message`: the IP address and port that it is connected to; "" if it has none. */
void rpc_stream_peer(struct chassis_client_stream *stream, char ret_address[HOST_PORT_SIZE]);
/* In the stream's `closed`: whether it was ended because its node is lost (cluster.h). */
bool rpc_stream_was_moved(struct chassis_client_stream *stream);
/* The stream may be ended for the sake of a new leader. */
void rpc_stream_may_move(struct chassis_client_stream *stream);

#endif
