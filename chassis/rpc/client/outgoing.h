/* Where every call that is made begins and ends, unary or stream, and each of its attempts.
 *
 *   rpc_outgoing_begin    inheritance, interceptors, headers
 *     rpc_attempt_begin   after its endpoint was chosen, before its headers leave
 *     rpc_attempt_end     the balancer learns
 *     …                   retries; a hedge runs beside another attempt, and may end after the call
 *   rpc_outgoing_end      metrics, the parent learns; the callback follows
 *   rpc_outgoing_report   interceptors and the span get the status
 *
 * Threads: without the client's lock. Beginnings are on the caller's thread or the queue's, ends on
 * the queue's or the client's executor. A blocking call that has an answer is reported by its caller.
 */
#ifndef CHASSIS_RPC_OUTGOING_H
#define CHASSIS_RPC_OUTGOING_H

#include "metrics/trace.h"
#include "rpc/child.h"
#include "rpc/client/client_impl.h"

enum rpc_form {
    RPC_BLOCKING, /* the only one that is bound to chassis_current() without being asked */
    RPC_WITH_CALLBACK,
    RPC_STREAM,
};

struct chassis_outgoing {
    /* Set before rpc_outgoing_begin; the rest is zero. */
    struct rpc_client_op *op; /* has entered its client */
    struct chassis_arena *arena;
    const char *path;
    enum rpc_form form;

    uint64_t started_ns, deadline_ns; /* UINT64_MAX = none */
    uint64_t duration_ns;             /* once it has ended */
    enum chassis_priority priority;
    struct chassis_trace trace;
    struct chassis_span *span; /* NULL outside a trace */
    struct rpc_child child;
    struct rpc_headers headers;
    bool has_request_id;
    unsigned intercepted;                 /* interceptors that have begun */
    struct chassis_call_options *options; /* with what they add; only while they begin */
    struct rpc_method *method;            /* of a unary call */
};

struct rpc_attempt {
    struct rpc_choice choice; /* its endpoint is NULL before and after */
    enum rpc_attempt_kind kind;
    unsigned before; /* attempts of this call */
    struct chassis_span *span;
};

/* `options` may be NULL. rpc_outgoing_end and rpc_outgoing_fini follow also after a failure. */
int rpc_outgoing_begin(struct chassis_outgoing *out, const struct chassis_call_options *options,
                       struct chassis_error *err);
/* Also reports the call, unless it is a blocking one with `code` 0: its answer may yet be unreadable. */
void rpc_outgoing_end(struct chassis_outgoing *out, int code, struct chassis_view details);
/* For such a call, once its answer is decoded. */
void rpc_outgoing_report(struct chassis_outgoing *out, int code);
void rpc_outgoing_fini(struct chassis_outgoing *out);

/* `headers`: those that the attempt is about to send. */
void rpc_attempt_begin(struct chassis_outgoing *out, struct rpc_attempt *attempt,
                       struct rpc_headers *headers);
void rpc_attempt_end(struct chassis_outgoing *out, struct rpc_attempt *attempt,
                     const struct rpc_result *result);

/* client_headers.c. `from` is the call whose trace is continued; it may be NULL. Headers beyond
 * RPC_METADATA_BYTES give CHASSIS_RESOURCE_EXHAUSTED. */
int rpc_outgoing_headers(struct chassis_outgoing *out, const struct chassis_call_options *options,
                         struct chassis_call *from, struct chassis_error *err);
/* Before a later attempt: a proof may be used once, and less time is left. */
void rpc_headers_renew(const struct chassis_outgoing *out, unsigned attempts_before,
                       struct rpc_headers *headers);
/* Does nothing if the caller sends a traceparent of its own. */
void rpc_headers_set_trace(const struct chassis_outgoing *out, struct rpc_headers *headers,
                           const struct chassis_trace *trace);
/* For an attempt beside another. */
struct rpc_headers rpc_headers_copy(const struct rpc_headers *headers, struct chassis_arena *arena);
/* The value of a header that the caller sends. `data` NULL = none. */
struct chassis_view rpc_options_header(const struct chassis_call_options *options, const char *key);

#endif
