/* The options of a client that a service's author and operator decide on. */
#ifndef CHASSIS_RPC_POLICIES_H
#define CHASSIS_RPC_POLICIES_H

#include <chassis/client.h>

/* Takes the attempts, the two percentages and the interceptors. Before the first call. */
void rpc_client_set_policies(struct chassis_client *client, const struct chassis_client_options *o);

#endif
