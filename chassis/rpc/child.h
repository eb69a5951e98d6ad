/* Work that is done for a call: a call of another service, a query, an HTTP request.
 *
 * A child is cancelled with its parent. The parent remembers how its children failed. If its handler
 * then fails with one of those statuses, the failure is relayed: the answer gets the trailer
 * CHASSIS_RELAYED_TRAILER, and the caller neither retries it nor holds it against this instance.
 *
 * Invariants: a child holds no reference, and may outlive its parent. A call that has ended cancels
 * nobody.
 * Threads: any. Ownership: the caller's memory, from begin to end.
 */
#ifndef CHASSIS_RPC_CHILD_H
#define CHASSIS_RPC_CHILD_H

#include <pthread.h>
#include <stdatomic.h>

#include <chassis/call.h>

#include "base/list.h"

#define CHASSIS_RELAYED_TRAILER "draft-relayed"

struct rpc_child {
    struct chassis_list link;
    struct chassis_call *parent; /* NULL once it is gone */
    pthread_mutex_t *lock;       /* guards the two above; NULL = it has no parent */
    void (*cancel)(struct rpc_child *child);
    const char *callee; /* the service that it calls, in lasting memory; may be NULL */
    /* If set, the child does not outlive its parent: this ends it, on any thread, without blocking. */
    void (*release)(struct rpc_child *child);
};

/* The call whose trace new work continues, or NULL. `ret_bound`: the work is also its child, with its
 * deadline. Work that does not block may be meant to outlive a handler, so it must name `parent`. */
struct chassis_call *rpc_inherit_from(const struct chassis_call *parent, bool detached, bool blocks,
                                      bool *ret_bound);

/* `child` is zeroed. `cancel` runs when the parent is cancelled, at once if it has been. It must not
 * block, nor call a function of this file. */
void rpc_child_begin(struct rpc_child *child, struct chassis_call *parent,
                     void (*cancel)(struct rpc_child *child));
/* `cancel` does not run afterwards, so hold no lock that it takes. `code` and `details` are as below.
 * Does nothing for a child that has not begun or has ended. */
void rpc_child_end(struct rpc_child *child, int code, struct chassis_view details);
/* For work that needs no `struct rpc_child`: it has failed with `code`. `details` is an encoded
 * google.rpc.Status or empty, and is copied. Does nothing if `call` is NULL or `code` is 0. */
void rpc_call_child_failed(struct chassis_call *call, int code, struct chassis_view details);

/* ---- the parent's side, for the call object ---- */

struct rpc_children { /* zero = none */
    struct chassis_list list;
    bool listed;                      /* `list` is initialised */
    atomic_uint failed;               /* a bit for each gRPC status */
    struct rpc_failure *_Atomic last; /* the latest failure, if it had details */
    const char *_Atomic callee;       /* of the latest child that failed */
    atomic_int unheeded;              /* the failure of a reader that nobody has asked for */
};
void rpc_children_cancel(struct chassis_call *call);
/* The call is ending with `code`. Adds the trailer if that is due. */
void rpc_children_relay(struct chassis_call *call, int code);
/* The service whose failure the call passes on by ending with `code`; NULL = none. */
const char *rpc_children_blame(const struct chassis_call *call, int code);
void rpc_children_fini(struct chassis_call *call);

/* Before the call fails with the error of a child: takes over the details of that failure. */
void rpc_children_pass_on(struct chassis_call *call, int code);

#endif
