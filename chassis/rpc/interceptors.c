#include "rpc/interceptors.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/prng.h"
#include "base/utf8.h"
#include "base/view.h"
#include "metrics/trace.h"
#include "os/os.h"
#include "rpc/access/authenticator.h"
#include "rpc/decide.h"
#include "rpc/load.h"
#include "rpc/recent.h"
#include "rpc/server_impl.h"

/* ---- trace: the W3C context of the caller, or a new one ---- */

static int trace_begin(struct chassis_call *call, struct chassis_error *err)
{
    struct chassis_view header;
    bool given = call->ops->header(call, "traceparent", &header);
    rpc_span_begin(call, given ? header : chassis_view(NULL, 0));
    return 0;
}

/* ---- metrics ---- */

static int metrics_begin(struct chassis_call *call, struct chassis_error *err)
{
    chassis_gauge_add(call->server->in_flight, 1);
    return 0;
}

static void metrics_end(struct chassis_call *call, uint64_t duration_ns)
{
    struct chassis_method_metrics *m = call->method->metrics;
    int code = chassis_status_to_grpc(call->outcome.code);
    struct chassis_counter *counter = atomic_load_explicit(&m->handled[code], memory_order_acquire);
    if (counter ==
        NULL) { /* the same name and labels give the same counter, so a race is harmless */
        const struct chassis_label labels[] = {
            {"method", call->method->method->path},
            {"code", chassis_status_name(chassis_status_from_grpc(code))},
        };
        counter = chassis_counter("draft_rpc_server_handled_total",
                                  "Calls ended, by method and gRPC status.", labels, 2);
        atomic_store_explicit(&m->handled[code], counter, memory_order_release);
    }
    chassis_counter_add(counter, 1);
    rpc_load_add_result(call, duration_ns);
    chassis_histogram_observe(m->seconds,
                              (double)rpc_span_latency_ns(&call->span, duration_ns) / 1e9);
}

static void metrics_release(struct chassis_call *call)
{
    chassis_gauge_add(call->server->in_flight, -1);
}

/* ---- recent and slow requests ---- */

static void recent_end(struct chassis_call *call, uint64_t duration_ns)
{
    struct chassis_server *server = call->server;
    bool slow = rpc_span_latency_ns(&call->span, duration_ns) >=
                server->options.slow_ms * CHASSIS_NS_PER_MS;
    struct chassis_recent_entry entry;
    entry.path = call->method->method->path;
    entry.transport = call->ops->name;
    entry.ended_ns = chassis_wall_ns(chassis_clock_posix());
    entry.duration_ns = duration_ns;
    entry.request_bytes = call->bytes_in;
    entry.response_bytes = atomic_load_explicit(&call->bytes_out, memory_order_relaxed);
    entry.messages_in = call->messages_in;
    entry.messages_out = atomic_load_explicit(&call->messages_out, memory_order_relaxed);
    entry.code = call->outcome.code;
    memcpy(entry.trace_id, chassis_call_trace_id(call), sizeof entry.trace_id);
    entry.peer[0] = entry.text[0] = '\0';
    if (slow || entry.code != 0 || call->peer_known) {
        /* With access rules every call comes here, and snprintf would add 0.7 % to a Get. */
        const char *address = chassis_call_peer(call)->address;
        size_t len = strnlen(address, sizeof entry.peer - 1);
        memcpy(entry.peer, address, len);
        entry.peer[len] = '\0';
    }
    if (entry.code != 0) {
        snprintf(entry.text, sizeof entry.text, "%s", call->outcome.text);
        chassis_utf8_show(entry.text, sizeof entry.text);
    }
    chassis_recent_add(server->recent, &entry, slow);
    if (call->method->metrics->has_actions) {
        rpc_actions_note(call);
    }
}

/* ---- access log ---- */

static void log_end(struct chassis_call *call, uint64_t duration_ns)
{
    static _Atomic uint64_t warn_again_ns;
    /* Its status, RESOURCE_EXHAUSTED, looks like the client's fault. */
    if (call->outcome.code == -ENOSPC && chassis_os_monotonic_ns() >= warn_again_ns) {
        warn_again_ns = chassis_os_monotonic_ns() + CHASSIS_NS_PER_S;
        chassis_log_warn(chassis_call_logger(call), "a call has failed because a disk is full",
                         chassis_f_str("text", call->outcome.text));
    }
    bool fatal = chassis_status_class(call->outcome.code) == CHASSIS_CLASS_FATAL;
    enum chassis_log_level level = fatal ? CHASSIS_LOG_WARN : CHASSIS_LOG_DEBUG;
    if (!chassis_log_on(call->server->log, level)) {
        return;
    }
    chassis_log_at(
        chassis_call_logger(call), level, "call ended", chassis_f_code(call->outcome.code),
        chassis_f_str("text", call->outcome.text), chassis_f_str("transport", call->ops->name),
        chassis_f_str("peer", chassis_call_peer(call)->address),
        chassis_f_f64("ms", (double)duration_ns / 1e6), chassis_f_u64("bytes_in", call->bytes_in));
}

/* ---- limits: the drain, the size of metadata, memory ---- */

void rpc_precheck_set(struct chassis_server *server, rpc_precheck_fn precheck, void *data)
{
    server->precheck = precheck;
    server->precheck_data = data;
}

static int limits_begin(struct chassis_call *call, struct chassis_error *err)
{
    struct chassis_server *server = call->server;
    enum rpc_server_state state = atomic_load_explicit(&server->state, memory_order_relaxed);
    if (state == RPC_REFUSING || (state == RPC_LEAVING && chassis_call_is_from_chassis(call))) {
        rpc_pairs_set(call, &call->trailers, CHASSIS_NOT_RUN_TRAILER, chassis_view_str("1"));
        return chassis_error_set(err, CHASSIS_SHUTTING_DOWN,
                                 "this server is shutting down: call another one");
    }
    int rc = server->precheck != NULL ? server->precheck(server->precheck_data, call, err) : 0;
    if (rc != 0) {
        rpc_pairs_set(call, &call->trailers, CHASSIS_NOT_RUN_TRAILER, chassis_view_str("1"));
        return rc;
    }
    if (call->metadata_bytes > server->options.metadata_bytes_max) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "the metadata of the request has %zu bytes, the limit of this "
                                 "server is %zu: send less",
                                 call->metadata_bytes, server->options.metadata_bytes_max);
    }
    return 0;
}

static void limits_release(struct chassis_call *call)
{
    rpc_memory_forget(call);
}

/* ---- deadline and access ---- */

/* It needs no timer: at that time the proxy cancels the call. */
static void take_route_timeout(struct chassis_call *call)
{
    struct chassis_view text;
    uint64_t ms;
    if (call->method->method->kind == CHASSIS_UNARY &&
        call->ops->header(call, CHASSIS_ROUTE_TIMEOUT_HEADER, &text) &&
        chassis_view_decimal(text, UINT32_MAX, &ms)) {
        uint64_t deadline_ns = rpc_deadline_after(call->started_ns, ms);
        call->deadline_ns = deadline_ns < call->deadline_ns ? deadline_ns : call->deadline_ns;
    }
}

static int deadline_begin(struct chassis_call *call, struct chassis_error *err)
{
    take_route_timeout(call);
    if (call->deadline_ns != UINT64_MAX && call->started_ns >= call->deadline_ns) {
        return chassis_error_set(err, CHASSIS_DEADLINE_EXCEEDED,
                                 "the deadline of '%s' had passed when it arrived",
                                 call->method->method->path);
    }
    return 0;
}

static int access_begin(struct chassis_call *call, struct chassis_error *err)
{
    int rc = rpc_access_check(call->server->access, call, err);
    const char *scope = call->method->scope;
    if (rc != 0 || scope == NULL || rpc_authenticator_sees(call)) {
        return rc;
    }
    return chassis_call_check_scope(call, scope, err);
}

struct interceptor {
    const char *name;
    int (*begin)(struct chassis_call *call, struct chassis_error *err);
    void (*end)(struct chassis_call *call, uint64_t duration_ns);
    void (*release)(struct chassis_call *call);
};

/* Trace is first, as the others use its id. Metrics come early so that refusals are counted. */
static const struct interceptor table[] = {
    {"trace", trace_begin, NULL, NULL},
    {"metrics", metrics_begin, metrics_end, metrics_release},
    {"recent", NULL, recent_end, NULL},
    {"log", NULL, log_end, NULL},
    {"limits", limits_begin, NULL, limits_release},
    {"deadline", deadline_begin, NULL, NULL},
    {"access", access_begin, NULL, NULL},
    {"overload", rpc_shed_arrive, rpc_shed_end, rpc_shed_release},
    {"author", NULL, rpc_decide_end, NULL}, /* begun by deliver.c */
};
enum { N_INTERCEPTORS = sizeof table / sizeof table[0] };

int rpc_intercept_begin(struct chassis_call *call, struct chassis_error *err)
{
#pragma GCC unroll 16 /* makes the calls direct */
    for (unsigned i = 0; i < N_INTERCEPTORS; i++) {
        call->begun = i + 1;
        int rc = table[i].begin != NULL ? table[i].begin(call, err) : 0;
        if (rc != 0) {
            return rc;
        }
    }
    return 0;
}

void rpc_intercept_end(struct chassis_call *call)
{
    uint64_t duration_ns = chassis_os_monotonic_ns() - call->started_ns;
    rpc_span_end(call, duration_ns); /* also of a context, which passes no interceptor */
#pragma GCC unroll 16
    for (unsigned i = N_INTERCEPTORS; i-- > 0;) {
        if (i < call->begun && table[i].end != NULL) {
            table[i].end(call, duration_ns);
        }
    }
}

void rpc_intercept_release(struct chassis_call *call)
{
#pragma GCC unroll 16
    for (unsigned i = N_INTERCEPTORS; i-- > 0;) {
        if (i < call->begun && table[i].release != NULL) {
            table[i].release(call);
        }
    }
}
