/* The author's authenticator (<chassis/authenticator.h>). It is the first interceptor, and decides
 * later, on a worker. The method's scope is then checked there, and not when the call arrives.
 */
#ifndef CHASSIS_RPC_ACCESS_AUTHENTICATOR_H
#define CHASSIS_RPC_ACCESS_AUTHENTICATOR_H

#include <chassis/authenticator.h>

struct rpc_authenticator {
    chassis_authenticator_fn check;
    void *data;
};

/* The interceptor's `begin`. The server needs workers. */
int rpc_authenticator_begin(struct chassis_call *call, void *authenticator,
                            struct chassis_error *err);

/* user.c. The interceptor is known by the address of its name. */
extern const char rpc_authenticator_name[];
bool rpc_authenticator_sees(const struct chassis_call *call);

#endif
