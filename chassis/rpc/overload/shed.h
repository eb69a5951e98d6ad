/* Applies the rules of overload to the calls of a server. README.md has the path of a call.
 *
 * Threads: any; the functions of one call in the order of this file.
 */
#ifndef CHASSIS_RPC_OVERLOAD_SHED_H
#define CHASSIS_RPC_OVERLOAD_SHED_H

#include <stdatomic.h>

#include <chassis/call.h>

struct chassis_histogram;
struct chassis_server_method;
struct chassis_server_options;
struct rpc_shed;

/* The part of a call. */
struct rpc_shed_call {
    uint64_t queued_at_ns, taken_ns;
    atomic_uint_fast64_t ended_ns; /* 0 until then */
    unsigned under_way;            /* when it began, itself too */
    unsigned running;              /* the same of its method, on workers; 0 = not counted */
    enum { SHED_ARRIVED, SHED_QUEUED, SHED_RUNNING, SHED_PASSED } state;
    atomic_bool counted; /* as under way */
};

struct rpc_shed *rpc_shed_new(const struct chassis_server_options *options);
void rpc_shed_free(struct rpc_shed *shed);

/* By the number of calls, the caller's rate and rank. The error comes with the trailers of a refusal. */
int rpc_shed_arrive(struct chassis_call *call, struct chassis_error *err);
/* The first step of the method is handed to its executor, begins, and has returned. Each does nothing
 * at further steps. `take` refuses a call that has waited too long. */
void rpc_shed_queue(struct chassis_call *call);
int rpc_shed_take(struct chassis_call *call, struct chassis_error *err);
void rpc_shed_ran(struct chassis_call *call);
void rpc_shed_skip(struct chassis_call *call); /* instead of `ran`: it was taken, but not begun */
void rpc_shed_end(struct chassis_call *call, uint64_t duration_ns);
void rpc_shed_release(struct chassis_call *call);

/* Handlers that never block run on the transport's thread, and calls wait for them inside the
 * transport. So it reports when its thread has begun all calls that it has read. */
void rpc_shed_thread_caught_up(void);

/* Whether calls get a worker soon. */
bool rpc_shed_workers_are_calm(const struct rpc_shed *shed);
/* Whether calls were refused for overload in the last `ms`, other than by their caller's rate. */
bool rpc_shed_lately(const struct rpc_shed *shed, uint64_t ms);
/* Per mille of the calls that are admitted now. */
unsigned rpc_shed_admitted(const struct rpc_shed *shed);
const struct chassis_histogram *rpc_shed_waits(const struct rpc_shed *shed);

#endif
