#include "rpc/span.h"

#include "base/bytes.h"
#include "base/view.h"
#include "os/os.h"
#include "rpc/context.h"
#include "rpc/server_impl.h"
#include "trace/describe.h"
#include "trace/store.h"

enum { STATE_BYTES_MAX = 2048 }; /* W3C Trace Context asks for at least 512 */

/* ---- the call's own span ---- */

static bool is_housekeeping(const struct chassis_server_method *method)
{
    const char *path = method->method->path;
    return method->access == CHASSIS_ACCESS_PEER ||
           (path[1] == 'g' && (strncmp(path, "/grpc.health.", 13) == 0 ||
                               strncmp(path, "/grpc.reflection.", 17) == 0)) ||
           (path[1] == 'd' && strncmp(path, "/draft.process.", 15) == 0);
}

/* An HTTP route, whose path begins with its verb, is a stream to the chassis even if it gives one
 * answer. Those that last are the ones on the loop. */
static bool lasts(const struct chassis_call *call)
{
    const struct chassis_method *method = call->method->method;
    return method->path[0] == '/'
               ? method->kind != CHASSIS_UNARY
               : method->kind == CHASSIS_SERVER_STREAM && call->method->runs_on == CHASSIS_ON_LOOP;
}

void rpc_span_begin(struct chassis_call *call, struct chassis_view traceparent)
{
    struct chassis_trace from;
    call->span.tracing = is_housekeeping(call->method) ? RPC_TRACE_IDS_ONLY : RPC_TRACE_SPANS;
    if (traceparent.len != 0 && chassis_trace_parse(traceparent, &from) == 0) {
        chassis_trace_child(&from, &call->trace);
        trace_store_continue_trace(&call->trace);
        memcpy(call->span.parent_id, from.span_id, sizeof from.span_id);
    } else if (call->span.tracing == RPC_TRACE_SPANS) {
        trace_store_begin_trace(call->started_ns, &call->trace);
    } else {
        chassis_trace_new(&call->trace);
    }
    atomic_store_explicit(&call->has_trace, true, memory_order_release);
}

static struct chassis_span *own_span(struct chassis_call *call)
{
    struct chassis_span *span = atomic_load(&call->span.made), *other = NULL;
    if (span != NULL || call->span.tracing != RPC_TRACE_SPANS) {
        return span;
    }
    const struct chassis_method *method = call->method->method;
    enum trace_kind kind = TRACE_SERVER;
    if (chassis_call_is_context(call)) {
        kind = strcmp(method->service, "event") == 0 ? TRACE_CONSUMER : TRACE_INTERNAL;
    }
    span = trace_span_root(&call->trace, call->span.parent_id, kind,
                           method->path[0] == '/' ? "Recv." : "", method->path);
    span->start_ns = call->started_ns;
    struct chassis_buf state = {0};
    rpc_span_state(call, &state);
    trace_span_set_state(span, chassis_buf_view(&state));
    chassis_buf_fini(&state);
    if (lasts(call)) {
        trace_span_lasts(span);
    }
    if (!atomic_compare_exchange_strong(&call->span.made, &other, span)) {
        trace_span_unref(span);
        return other;
    }
    return span;
}

void rpc_span_long_poll(struct chassis_call *call)
{
    uint64_t none = 0;
    atomic_compare_exchange_strong(&call->span.polled_ns, &none,
                                   (chassis_os_monotonic_ns() - call->started_ns) | 1);
}

static bool is_long_poll(const struct chassis_call *call)
{
    return atomic_load_explicit(&call->span.polled_ns, memory_order_relaxed) != 0;
}

void rpc_span_fail(struct chassis_call *call, int code)
{
    atomic_store_explicit(&call->span.failure, code, memory_order_relaxed);
}

static int code_of(const struct chassis_call *call, int code)
{
    return code != 0 ? code : atomic_load_explicit(&call->span.failure, memory_order_relaxed);
}

static bool is_kept(const struct chassis_call *call, int code, uint64_t duration_ns)
{
    return (call->trace.flags & CHASSIS_TRACE_SAMPLED) ||
           trace_is_notable(code_of(call, code), duration_ns, lasts(call) || is_long_poll(call));
}

bool rpc_span_is_wanted(const struct chassis_call *call, int code)
{
    return atomic_load(&call->span.made) != NULL ||
           is_kept(call, code, chassis_os_monotonic_ns() - call->started_ns);
}

struct chassis_span *rpc_span_if_kept(struct chassis_call *call, int code)
{
    return rpc_span_is_wanted(call, code) && !chassis_call_ended(call) ? own_span(call) : NULL;
}

/* The names are those of OpenTelemetry's conventions. */
static void describe_request(struct chassis_call *call, struct chassis_span *span)
{
    const char *path = call->method->method->path, *transport = call->ops->name;
    if (path[0] == '/') {
        trace_span_set_rpc(span, strcmp(transport, "connect") == 0 ? "connect_rpc" : "grpc", path);
        chassis_span_set_number(span, "rpc.grpc.status_code",
                                chassis_status_to_grpc(call->outcome.code));
    }
    if (call->ops->describe != NULL) {
        struct chassis_transport_http http;
        call->ops->describe(call, call->outcome.code, &http);
        chassis_span_set_text(span, "http.request.method", http.method);
        chassis_span_set_text(span, "http.route", http.route);
        chassis_span_set_number(span, "http.response.status_code", http.status);
    }
    chassis_span_set_text(span, "draft.transport", transport);
}

static void describe(void *data, struct chassis_span *span)
{
    struct chassis_call *call = data;
    uint64_t waited_ns =
        call->queued_ns + atomic_load_explicit(&call->waited_ns, memory_order_relaxed);
    if (waited_ns != 0) {
        chassis_span_set_number(span, "draft.waited_ns", (int64_t)waited_ns);
    }
    if (!chassis_call_is_context(call)) {
        describe_request(call, span);
    }
}

void rpc_span_end(struct chassis_call *call, uint64_t duration_ns)
{
    struct chassis_span *span = atomic_load(&call->span.made);
    if (span == NULL && is_kept(call, call->outcome.code, duration_ns)) {
        span = own_span(call);
    }
    if (span != NULL) {
        span->lasting |= is_long_poll(call);
        trace_span_end(trace_span_ref(span), code_of(call, call->outcome.code),
                       call->started_ns + duration_ns, describe, call);
    }
}

void rpc_span_release(struct chassis_call *call)
{
    trace_span_unref(atomic_load_explicit(&call->span.made, memory_order_acquire));
}

/* ---- below it ---- */

static uint64_t work_of(const struct chassis_call *call)
{
    return call != NULL ? chassis_get_le64(call->trace.span_id) : 0;
}

struct chassis_span *rpc_span_parent(const struct chassis_call *call)
{
    struct chassis_span *span = trace_span_innermost(work_of(call));
    return span != NULL || call == NULL ? span : own_span((struct chassis_call *)(uintptr_t)call);
}

const struct chassis_trace *rpc_span_trace(const struct chassis_call *call)
{
    const struct chassis_span *span = trace_span_innermost(work_of(call));
    if (span != NULL) {
        return &span->trace;
    }
    return call != NULL && call->span.tracing != RPC_TRACE_NOT_BEGUN ? &call->trace : NULL;
}

static struct chassis_span *begin(enum trace_kind kind, const char *name)
{
    const struct chassis_call *call = chassis_current();
    struct chassis_span *span = trace_span_child(rpc_span_parent(call), kind, "", name);
    if (span == NULL && call == NULL && kind == TRACE_INTERNAL) {
        struct chassis_trace trace;
        trace_store_begin_trace(chassis_os_monotonic_ns(), &trace);
        span = trace_span_root(&trace, NULL, kind, "", name);
    }
    if (span != NULL) {
        trace_span_enter(span, work_of(call));
    }
    return span;
}

struct chassis_span *chassis_span_begin(const char *name)
{
    return begin(TRACE_INTERNAL, name);
}

struct chassis_span *chassis_span_begin_client(const char *name)
{
    return begin(TRACE_CLIENT, name);
}

bool chassis_traceparent(char ret_header[CHASSIS_TRACEPARENT_SIZE])
{
    const struct chassis_trace *trace = rpc_span_trace(chassis_current());
    if (trace != NULL) {
        chassis_trace_format(trace, ret_header);
    }
    return trace != NULL;
}

/* ---- tracestate ---- */

/* Other bytes could end a header, or make gRPC refuse the call. */
static bool is_printable(struct chassis_view text)
{
    for (size_t i = 0; i < text.len; i++) {
        if ((text.data[i] < 0x20 && text.data[i] != '\t') || text.data[i] > 0x7e) {
            return false;
        }
    }
    return true;
}

void rpc_span_state(const struct chassis_call *call, struct chassis_buf *out)
{
    struct chassis_view key, value;
    size_t before = out->len;
    if (call == NULL || chassis_get_le64(call->span.parent_id) == 0) {
        return;
    }
    if (call->span.state != NULL) {
        chassis_buf_append_str(out, call->span.state);
    }
    for (size_t at = 0; call->ops->header_at(call, at, &key, &value); at++) {
        if (value.len != 0 && chassis_view_is(key, "tracestate") && is_printable(value)) {
            chassis_buf_printf(out, "%s%.*s", out->len != before ? "," : "",
                               CHASSIS_VIEW_ARG(value));
        }
    }
    for (size_t i = before; i < out->len; i++) { /* HTTP allows tabs, gRPC does not */
        out->data[i] = out->data[i] == '\t' ? ' ' : out->data[i];
    }
}

void rpc_span_set_state(struct chassis_call *call, struct chassis_view state)
{
    if (state.len != 0 && state.len <= STATE_BYTES_MAX && is_printable(state)) {
        call->span.state = chassis_arena_text(&call->arena, state);
    }
}

bool chassis_call_names_trace(const struct chassis_call *call,
                              const struct chassis_outcome *outcome, char ret_id[33])
{
    /* The header costs more than all else that tracing needs. */
    bool succeeded = outcome != NULL && outcome->code == CHASSIS_OK;
    if (call->span.tracing == RPC_TRACE_NOT_BEGUN ||
        (succeeded && !rpc_span_is_wanted(call, CHASSIS_OK))) {
        return false;
    }
    chassis_trace_id_text(&call->trace, ret_id); /* another thread may be making the call's text */
    return true;
}
