/* How the events of a call reach the code of its method. <chassis/call.h> has the contract.
 *
 * deliver.c takes them from the transport, and hands them to deliver_loop.c or deliver_direct.c.
 *
 * Threads: any, unless a function says otherwise. Ownership: the caller keeps the call alive.
 */
#ifndef CHASSIS_RPC_DELIVER_H
#define CHASSIS_RPC_DELIVER_H

#include "rpc/call_impl.h"

static inline bool rpc_on_loop(const struct chassis_call *call)
{
    return call->method->runs_on == CHASSIS_ON_LOOP;
}

static inline bool rpc_is_stream(const struct chassis_call *call)
{
    return call->method->method->kind != CHASSIS_UNARY;
}

/* deliver.c */
extern const struct rpc_call_hooks rpc_hooks;
void rpc_deliver_drain(struct chassis_server *server); /* the server has begun to refuse calls */

/* request.c */
int rpc_request_no_memory(struct chassis_error *err);
/* Makes the handler's argument of `*bytes`. For a method that takes bytes, `*bytes` becomes a copy
 * in `arena` if it has to outlive the transport's buffer. */
int rpc_request_decode(struct chassis_call *call, struct chassis_arena *arena,
                       struct chassis_view *bytes, const void **ret_request,
                       struct chassis_error *err);
void rpc_request_end_cancelled(struct chassis_call *call);
/* Whether the call expired, was cancelled or has waited too long before its method saw it. It is then
 * not begun. */
bool rpc_request_is_too_late(struct chassis_call *call, struct chassis_error *ret_why);

/* rules.c: for a method with rules. The violations become a detail of the call's failure. */
int rpc_rules_check(struct chassis_call *call, const void *message, struct chassis_error *err);
void rpc_rules_add_detail(struct chassis_call *call, int code); /* while the call is being ended */

/* cancel.c; all under the call's lock, which the first releases meanwhile. */
void rpc_watchers_notify(struct chassis_call *call);
/* At the deadline `loop` (may be NULL) runs the transport's `expire`, unless the call has ended. */
void rpc_expiry_start(struct chassis_call *call, struct chassis_executor *loop);
void rpc_expiry_stop(struct chassis_call *call);

/* deliver_direct.c. The last four release the call's lock, and run what their event has made due. */
void rpc_direct_init(struct chassis_call *call);
void rpc_direct_fini(struct chassis_call *call);
void rpc_direct_start(struct chassis_call *call); /* runs call->step */
void rpc_direct_cancel_unlock(struct chassis_call *call);
void rpc_direct_writable_unlock(struct chassis_call *call);
void rpc_direct_resume_unlock(struct chassis_call *call);
void rpc_direct_drain_unlock(struct chassis_call *call);

/* deliver_loop.c */
void rpc_loop_init(struct chassis_call *call);
/* The request is in call->request, or a stream from the client was admitted. */
void rpc_loop_start(struct chassis_call *call);
/* A message of a stream from the client. On the transport's thread. */
void rpc_loop_message(struct chassis_call *call, struct chassis_view encoded);
/* Ends the call after the messages that wait. `at_once` does not wait for them; only on the loop. */
void rpc_loop_reject(struct chassis_call *call, const struct chassis_error *err, bool at_once);
/* Releases the call's lock and starts the step or read that a change under it has made due. */
void rpc_loop_unlock(struct chassis_call *call);
void rpc_loop_fini(struct chassis_call *call);

#endif
