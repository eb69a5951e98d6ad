/* Handlers that return their status. */
#ifndef CHASSIS_RPC_FUNCTIONS_H
#define CHASSIS_RPC_FUNCTIONS_H

struct chassis_call;

/* Set by the test kit: gives a test's own thread a call, for …_new and CHASSIS_APPEND. */
extern struct chassis_call *(*rpc_spare_call_hook)(void);

#endif
