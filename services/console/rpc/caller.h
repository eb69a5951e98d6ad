/* Who calls the console. The first of these counts:
 *
 *     a session                                            its role
 *     an operator's certificate, the cluster secret        operator
 *     this machine, if service.network.operator_loopback   operator
 *     a binding to viewer or operator in the access rules  that role
 *     any other verified certificate                       viewer, unless the rules are enforced
 *
 * Threads: the one that has the call, whose data is the console.
 */
#ifndef CONSOLE_RPC_CALLER_H
#define CONSOLE_RPC_CALLER_H

#include "console/rpc/rpc.h"

struct console_caller {
    struct console_session is; /* `expires_s` is 0 without a session */
    const char *via;           /* static */
};

/* CHASSIS_PERMISSION_DENIED for a request by a page of another origin. */
int console_check_origin(struct chassis_call *call, struct chassis_error *err);
/* The same, and CHASSIS_UNAUTHENTICATED with the ways to get in. */
int console_identify(struct chassis_call *call, struct console_caller *ret_caller,
                     struct chassis_error *err);
/* The same for a handler. False: the call has been ended. */
bool console_admit(struct chassis_call *call, enum console_role least,
                   struct console_caller *ret_caller);
/* CHASSIS_PERMISSION_DENIED, because a viewer has asked for `path`. */
int console_refuse_viewer(const struct console_caller *caller, const char *path,
                          struct chassis_error *err);

/* True if the browser has used HTTPS, also up to a proxy. */
bool console_is_https(struct chassis_call *call);
/* Sets the cookie. NULL removes it. */
void console_set_session(struct chassis_call *call, const struct console_session *session);

#endif
