/* Handlers that return their status. */
#ifndef CHASSIS_RPC_FUNCTIONS_H
#define CHASSIS_RPC_FUNCTIONS_H

struct chassis_call;

/* Set by the test kit: sees the response of such a handler before anything reads it. The thread's
 * stack below `live_stack` belonged to functions that have returned. */
extern void (*rpc_response_hook)(const struct chassis_call *call, const void *message,
                                 const void *live_stack);
/* Set by the test kit: gives a test's own thread a call, for …_new and CHASSIS_APPEND. */
extern struct chassis_call *(*rpc_spare_call_hook)(void);

#endif
