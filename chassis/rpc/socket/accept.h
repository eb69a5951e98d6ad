/* Accepts connections for every port of the process (ADR 031).
 *
 * gRPC 1.51 gives up a listener for ever at the first error of accept4. So accept4 is replaced by one
 * that reports no passing error. It also keeps the highest descriptors from incoming connections.
 *
 * Threads: any.
 */
#ifndef CHASSIS_RPC_ACCEPT_H
#define CHASSIS_RPC_ACCEPT_H

#include <stdbool.h>

/* Reads the limit of open files. Until then no descriptor is reserved. */
void rpc_accept_init(void);
/* Whether the descriptor is one of those kept for files and outgoing connections. */
bool rpc_accept_is_reserved(int fd);

#endif
