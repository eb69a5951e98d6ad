/* From the credentials of a call to its caller. Every handler begins here.
 *
 * Invariants: a bad agent token or OIDC token is refused, also where a call without one would pass.
 * Threads: any; nothing blocks. Ownership: a caller lives in the arena of its call.
 */
#ifndef DRACO_RPC_AUTHENTICATE_H
#define DRACO_RPC_AUTHENTICATE_H

#include "draco/identity/identity.h"
#include "replica/service.h"

/* The caller must have one of `roles`. CHASSIS_UNAUTHENTICATED, CHASSIS_PERMISSION_DENIED. */
int draco_identify(struct chassis_call *call, unsigned roles,
                   const struct draco_caller **ret_caller, struct chassis_error *err);
/* The same. NULL: the call has been ended with the reason. */
const struct draco_caller *draco_authorize(struct chassis_call *call, unsigned roles);

#endif
