/* What the code of a route calls to read its request and to answer. <chassis/http_route.h> has the public part.
 *
 * Threads: the one that handles the call.
 */
#ifndef CHASSIS_HTTP_ROUTE_ANSWER_H
#define CHASSIS_HTTP_ROUTE_ANSWER_H

#include "http/internal.h"
#include "rpc/exceptions.h"

/* Runs a route's or form's function by `step`, and ends the call as its status says. */
void http_run_function(struct chassis_call *call, rpc_step_fn step, void *data);
/* Keeps the answer out of caches, unless its handler sets Cache-Control. Nothing for a call by gRPC. */
void http_make_private(struct chassis_call *call);

#endif
