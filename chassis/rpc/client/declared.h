/* Clients that a service declares before its configuration is read. Each stands for a client that is
 * opened later, and its calls fail while there is none.
 *
 * Threads: any. Ownership: the declared client does not own the opened one.
 */
#ifndef CHASSIS_RPC_CLIENT_DECLARED_H
#define CHASSIS_RPC_CLIENT_DECLARED_H

#include <chassis/client.h>

/* chassis_client_free leaves it alone. */
struct chassis_client *rpc_declared_new(const char *target);
void rpc_declared_free(struct chassis_client *declared);
const char *rpc_declared_target(const struct chassis_client *declared);
/* `opened` may be NULL. */
void rpc_declared_bind(struct chassis_client *declared, struct chassis_client *opened);

#endif
