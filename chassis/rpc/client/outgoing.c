#include "rpc/client/outgoing.h"

#include "base/assert.h"
#include "base/view.h"
#include "os/os.h"
#include "rpc/call_impl.h"
#include "rpc/exceptions.h"
#include "trace/describe.h"

/* ---- inheritance ---- */

static uint64_t deadline_after(uint64_t now_ns, uint64_t ms)
{
    return ms != 0 && ms < UINT64_MAX / 2 / CHASSIS_NS_PER_MS ? now_ns + ms * CHASSIS_NS_PER_MS
                                                              : UINT64_MAX;
}

static void on_parent_cancelled(struct rpc_child *child)
{
    rpc_client_op_cancel(chassis_container_of(child, struct chassis_outgoing, child)->op);
}

/* Work outside every trace, such as a report to Blueprint, gets ids but no span. */
static void begin_span(struct chassis_outgoing *out, const struct chassis_call *from, bool detached)
{
    struct chassis_span *parent = detached ? NULL : rpc_span_parent(from);
    out->span = trace_span_child(parent, TRACE_CLIENT, "Sent.", out->path);
    if (out->span != NULL) {
        out->trace = out->span->trace;
        trace_span_set_rpc(out->span, "grpc", out->path);
        out->span->lasting = out->form == RPC_STREAM;
        trace_span_ref(out->span); /* for a hedge that begins as the call ends */
    } else if (from != NULL) {
        chassis_trace_child(&from->trace, &out->trace);
    } else {
        chassis_trace_new(&out->trace);
    }
}

/* Returns the call whose trace is continued, or NULL. */
static struct chassis_call *inherit(struct chassis_outgoing *out,
                                    const struct chassis_call_options *o)
{
    bool bound;
    struct chassis_call *from =
        rpc_inherit_from(o->parent, o->detached, out->form == RPC_BLOCKING, &bound);
    bool own_timeout = o->timeout_ms != 0 || out->form == RPC_STREAM;
    out->deadline_ns =
        deadline_after(out->started_ns, own_timeout ? o->timeout_ms : out->op->client->timeout_ms);
    begin_span(out, from, o->detached && from == NULL);
    if (bound) {
        out->deadline_ns = MIN(out->deadline_ns, from->deadline_ns);
        out->priority = chassis_call_priority(from);
        rpc_child_begin(&out->child, from, on_parent_cancelled);
    }
    return from;
}

/* A header of the caller's own counts. */
static void read_own_headers(struct chassis_outgoing *out, const struct chassis_call_options *o)
{
    struct chassis_view name = rpc_options_header(o, CHASSIS_PRIORITY_HEADER);
    if (name.data != NULL) {
        out->priority = chassis_view_is(name, "low")    ? CHASSIS_PRIORITY_LOW
                        : chassis_view_is(name, "high") ? CHASSIS_PRIORITY_HIGH
                                                        : CHASSIS_PRIORITY_NORMAL;
    }
    out->has_request_id = rpc_options_header(o, "draft-request-id").data != NULL;
}

/* ---- interceptors ---- */

const char *chassis_outgoing_path(const struct chassis_outgoing *call)
{
    return call->path;
}

const char *chassis_outgoing_target(const struct chassis_outgoing *call)
{
    return call->op->client->name;
}

void chassis_outgoing_add_metadata(struct chassis_outgoing *call, const char *key,
                                   struct chassis_view value)
{
    struct chassis_call_options *o = call->options;
    CHASSIS_ASSERT(o != NULL);
    /* So much is refused anyway, and the arena holds it. */
    value.len = MIN(value.len, RPC_METADATA_BYTES);
    if (o->n_headers > RPC_METADATA_BYTES / 32) {
        return;
    }
    struct chassis_pair *more = chassis_arena_alloc(call->arena, (o->n_headers + 1) * sizeof *more);
    for (size_t i = 0; i < o->n_headers; i++) {
        more[i] = o->headers[i];
    }
    more[o->n_headers++] = (struct chassis_pair){chassis_arena_strdup(call->arena, key),
                                                 chassis_arena_copy(call->arena, value)};
    o->headers = more;
}

static int invoke_begin(void *data, struct chassis_error *err)
{
    struct chassis_outgoing *out = data;
    const struct chassis_client_interceptor *i =
        &out->op->client->interceptors[out->intercepted - 1];
    return i->begin(out, i->data, err);
}

static int intercept(struct chassis_outgoing *out, struct chassis_call_options *options,
                     struct chassis_error *ret_err)
{
    const struct chassis_client *client = out->op->client;
    int rc = 0;
    out->options = options;
    while (rc == 0 && out->intercepted < client->n_interceptors) {
        const struct chassis_client_interceptor *i = &client->interceptors[out->intercepted++];
        struct chassis_error err = {0};
        rc = i->begin != NULL ? rpc_run_catching(invoke_begin, out, &err) : 0;
        if (rc != 0 && err.text[0] != '\0') {
            chassis_error_set(ret_err, rc, "%s", err.text);
        } else if (rc != 0) {
            chassis_error_set(ret_err, rc, "the interceptor '%s' refused the call of '%s'",
                              i->name != NULL ? i->name : "", out->path);
        }
    }
    out->options = NULL;
    return rc;
}

/* ---- the call ---- */

int rpc_outgoing_begin(struct chassis_outgoing *out, const struct chassis_call_options *options,
                       struct chassis_error *err)
{
    struct chassis_call_options o = options != NULL ? *options : (struct chassis_call_options){0};
    out->started_ns = chassis_os_monotonic_ns();
    struct chassis_call *from = inherit(out, &o);
    int rc = intercept(out, &o, err);
    read_own_headers(out, &o);
    return rc != 0 ? rc : rpc_outgoing_headers(out, &o, from, err);
}

void rpc_outgoing_report(struct chassis_outgoing *out, int code)
{
    while (out->intercepted != 0) {
        const struct chassis_client_interceptor *i =
            &out->op->client->interceptors[--out->intercepted];
        if (i->end != NULL) {
            i->end(out, code, out->duration_ns, i->data);
        }
    }
    chassis_span_set_number(out->span, "rpc.grpc.status_code", chassis_status_to_grpc(code));
    if (out->span != NULL) {
        trace_span_end(out->span, code, out->started_ns + out->duration_ns, NULL, NULL);
    }
}

void rpc_outgoing_end(struct chassis_outgoing *out, int code, struct chassis_view details)
{
    const struct chassis_client *client = out->op->client;
    out->duration_ns = chassis_os_monotonic_ns() - out->started_ns;
    struct rpc_method *m = out->method;
    if (m != NULL) {
        struct chassis_histogram *seconds = atomic_load_explicit(&m->seconds, memory_order_acquire);
        if (seconds == NULL) {
            seconds = rpc_target_seconds(client->metrics, m->path);
            atomic_store_explicit(&m->seconds, seconds, memory_order_release);
        }
        chassis_histogram_observe(seconds, (double)out->duration_ns / 1e9);
    }
    if (code != 0 || out->form != RPC_BLOCKING) {
        rpc_outgoing_report(out, code);
    }
    out->child.callee = rpc_target_name(client->metrics);
    rpc_child_end(&out->child, code, details);
}

void rpc_outgoing_fini(struct chassis_outgoing *out)
{
    trace_span_unref(out->span);
}

/* ---- attempts ---- */

static void begin_attempt_span(const struct chassis_outgoing *out, struct rpc_attempt *attempt,
                               struct rpc_headers *headers)
{
    struct chassis_span *span = trace_span_child(out->span, TRACE_CLIENT, "Attempt.", out->path);
    attempt->span = span;
    span->lasting = out->form == RPC_STREAM;
    chassis_span_set_text(span, "server.address", attempt->choice.endpoint->address);
    if (attempt->before != 0) {
        chassis_span_set_number(span, "draft.attempt", attempt->before + 1);
    }
    if (attempt->kind == RPC_HEDGE) {
        chassis_span_set_number(span, "draft.hedge", 1);
    }
    rpc_headers_set_trace(out, headers, &span->trace);
}

void rpc_attempt_begin(struct chassis_outgoing *out, struct rpc_attempt *attempt,
                       struct rpc_headers *headers)
{
    /* The first attempt may have waited for the resolver. */
    if (attempt->before != 0 || attempt->choice.at_ns > out->started_ns + CHASSIS_NS_PER_MS) {
        rpc_headers_renew(out, attempt->before, headers);
    }
    if (out->span != NULL) {
        begin_attempt_span(out, attempt, headers);
    }
    rpc_target_count_attempt(out->op->client->metrics, attempt->kind);
}

void rpc_attempt_end(struct chassis_outgoing *out, struct rpc_attempt *attempt,
                     const struct rpc_result *result)
{
    chassis_span_end(attempt->span, result->code);
    attempt->span = NULL;
    rpc_client_report(out->op->client, &attempt->choice, result);
}
