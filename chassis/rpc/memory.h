/* The memory limit of calls, for code outside the module. */
#ifndef CHASSIS_RPC_MEMORY_H
#define CHASSIS_RPC_MEMORY_H

#include <stdbool.h>
#include <stddef.h>

struct chassis_call;
struct chassis_executor;
struct chassis_server;
struct chassis_task;

/* An empty send queue takes a message of any size. Code that sends to many calls at once asks here
 * first, and after false tries again later: no callback follows. May cut off stalled clients. */
bool chassis_call_has_memory(struct chassis_call *call, size_t bytes);

/* Ask before a unary answer is made. True: unsent answers fill the memory, and `task` is posted
 * later, to ask again. `executor` NULL = the call's, or the loop. The task keeps the call alive. */
bool rpc_memory_postpone(struct chassis_call *call, struct chassis_executor *executor,
                         struct chassis_task *task);

/* Whether a request of the largest size would not fit. One above a quarter of the limit counts as that. */
bool chassis_server_is_full(const struct chassis_server *server);

/* Call this periodically, on one thread. True once after memory was short and has been freed. */
bool chassis_server_peak_is_over(struct chassis_server *server);

#endif
