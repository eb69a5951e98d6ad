/* Handlers on fibers (os/fibers.h), for methods with the option `allows_fibers`.
 *
 * Threads: that of the handler.
 */
#ifndef CHASSIS_RPC_FIBER_H
#define CHASSIS_RPC_FIBER_H

#include "os/fibers.h"

struct chassis_call;

/* As os_fiber_start, for a step of this call. */
bool rpc_fiber_start(void (*run)(struct chassis_call *call), struct chassis_call *call);
/* Yields in a handler. It first puts aside all that the chassis keeps of that handler in its thread. */
void rpc_fiber_yield(const struct os_fiber_io *io);

#endif
