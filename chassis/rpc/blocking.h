/* For functions that wait for the answer of a call.
 *
 * Threads: any.
 */
#ifndef CHASSIS_RPC_BLOCKING_H
#define CHASSIS_RPC_BLOCKING_H

#include <chassis/client.h>

/* True on the thread that runs callbacks. */
bool rpc_client_on_queue(void);
/* For a function that is about to block: CHASSIS_FAILED_PRECONDITION on `loop` (may be NULL), on the
 * queue, and in code of a method that must not block. `what` begins the text: "chassis_sql". */
int chassis_check_may_block(struct chassis_executor *loop, const char *what,
                            struct chassis_error *err);
/* Where the client's resolver works. Call it before the client's first call. */
void rpc_client_set_resolving_loop(struct chassis_client *client, struct chassis_executor *loop);

#define RPC_CANNOT_BLOCK                                                                           \
    "would block the loop or the queue, which must bring its answer: make it on a worker or in a " \
    "runner's `prepare`, or use the form with a callback"

#endif
