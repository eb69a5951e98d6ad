/* A function that sees every call before its caller is authenticated, and may refuse it.
 *
 * Threads: set before the server listens; the function runs on any thread.
 */
#ifndef CHASSIS_RPC_PRECHECK_H
#define CHASSIS_RPC_PRECHECK_H

#include "rpc/server.h"

/* An error ends the call as one that has not run. */
typedef int (*rpc_precheck_fn)(void *data, struct chassis_call *call, struct chassis_error *err);
void rpc_precheck_set(struct chassis_server *server, rpc_precheck_fn precheck, void *data);

#endif
