/* The options of a client that a service's author and operator decide on. */
#ifndef CHASSIS_RPC_POLICIES_H
#define CHASSIS_RPC_POLICIES_H

#include <chassis/client.h>

/* Other gRPC servers accept a ping every five minutes by default. */
enum { RPC_FOREIGN_KEEPALIVE_MS = 330000 };

/* Takes the attempts, the two percentages and the interceptors. Before the first call. */
void rpc_client_set_policies(struct chassis_client *client, const struct chassis_client_options *o);
/* Makes the client log its failed calls. `handshake_advice`, which is copied and may be NULL, comes
 * before the text of a failed handshake. Before the first call. */
void rpc_client_explain_failures(struct chassis_client *client, const char *handshake_advice);

#endif
