/* Contexts: calls for work that no transport brought, such as an event, a schedule's run or a job.
 *
 *     struct chassis_call *call = chassis_context_new(&(struct chassis_context_options){
 *         .kind = "event", .name = type, .traceparent = traceparent, .timeout_ms = 30000});
 *     struct chassis_call *before = chassis_current_swap(call);
 *     int rc = handler(…);
 *     chassis_current_swap(before);
 *     chassis_context_end(call, rc);
 *
 * All of <chassis/call.h> works on a context. It has no request, no metadata and an empty peer. What
 * is replied is dropped, and sending fails. chassis_call_cancel cancels it.
 * Threads: as for a call on a worker. chassis_call_cancel from any, by a holder of a reference.
 */
#ifndef CHASSIS_RPC_CONTEXT_H
#define CHASSIS_RPC_CONTEXT_H

#include <chassis/call.h>

#include "os/current.h"
#include "rpc/transport.h"

struct chassis_context_options {
    const char *kind; /* "event", "schedule" …; static. chassis_call_method(call)->service */
    const char *name; /* copied; NULL = none. The method's path is "kind name" */
    struct chassis_view traceparent; /* empty or malformed = a new trace */
    uint64_t timeout_ms;             /* 0 = no deadline */
    /* Runs on_cancel when the deadline passes; it must outlive the context. NULL = nobody does. */
    struct chassis_executor *loop;
    void *data; /* chassis_call_data() */
    enum chassis_priority priority;
};

/* Never NULL. */
struct chassis_call *chassis_context_new(const struct chassis_context_options *options);
/* Ends the call with `code`, unless the work has ended it, and drops the maker's reference. */
void chassis_context_end(struct chassis_call *call, int code);
/* The service drains: runs on_drain on this thread, or as soon as it is set. */
void chassis_context_drain(struct chassis_call *call);
bool chassis_call_is_context(const struct chassis_call *call);

#endif
