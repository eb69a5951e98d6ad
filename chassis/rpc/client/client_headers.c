/* Headers and deadlines of client calls. */
#include <stdio.h>
#include <time.h>

#include "base/fault.h"
#include "metrics/trace.h"
#include "os/os.h"
#include "rpc/access.h"
#include "rpc/call_impl.h"
#include "rpc/client/client_impl.h"

enum {
    FIXED_BYTES = 512, /* headers that gRPC adds */
    OWN_MAX = 5,       /* headers that are added here */
};

/* ---- headers ---- */

bool rpc_has_header(const struct chassis_call_options *options, const char *key)
{
    for (size_t i = 0; options != NULL && i < options->n_metadata; i++) {
        if (strcmp(options->metadata[i].key, key) == 0) {
            return true;
        }
    }
    for (size_t i = 0; options != NULL && i < options->n_headers; i++) {
        if (strcmp(options->headers[i].key, key) == 0) {
            return true;
        }
    }
    return false;
}

/* False for an illegal header, for which gRPC would refuse the whole call. */
static bool add(struct rpc_headers *headers, const char *key, struct chassis_view value)
{
    grpc_metadata md = rpc_metadata_of(key, value);
    if (grpc_header_key_is_legal(md.key) &&
        (grpc_is_binary_header(md.key) || grpc_header_nonbin_value_is_legal(md.value))) {
        headers->items[headers->n++] = md;
        return true;
    }
    rpc_metadata_fini(&md, 1);
    return false;
}

static void add_own(const struct chassis_client *client, const char *key, struct chassis_view value,
                    struct rpc_headers *ret)
{
    if (!add(ret, key, value)) {
        chassis_log_warn(client->log, "request metadata dropped: not legal in a header",
                         chassis_f_str("key", key));
    }
}

static void add_traceparent(const struct chassis_call *parent, struct rpc_headers *ret)
{
    struct chassis_trace own;
    char text[CHASSIS_TRACE_PARENT_LEN + 1];
    if (parent != NULL) {
        chassis_trace_child(&parent->trace, &own);
    } else {
        chassis_trace_new(&own);
    }
    chassis_trace_format(&own, text);
    add(ret, "traceparent", chassis_view_str(text));
}

/* Forwards the parent's tracestate headers, but only with a valid traceparent (W3C Trace Context).
 * They are left out if they exceed `room`. */
static void add_tracestate(struct chassis_call *parent, size_t room, struct rpc_headers *ret)
{
    struct chassis_trace from;
    struct chassis_view key, value;
    struct chassis_buf state = {0};
    if (!parent->ops->header(parent, "traceparent", &value) ||
        chassis_trace_parse(value, &from) != 0) {
        return;
    }
    for (size_t i = 0; parent->ops->header_at(parent, i, &key, &value); i++) {
        if (value.len != 0 && chassis_view_eq(key, chassis_view_str("tracestate"))) {
            chassis_buf_append_str(&state, state.len != 0 ? "," : "");
            chassis_buf_append_view(&state, value);
        }
    }
    for (size_t i = 0; i < state.len; i++) { /* HTTP allows tabs, gRPC does not */
        state.data[i] = state.data[i] == '\t' ? ' ' : state.data[i];
    }
    if (state.len != 0 && state.len + sizeof "tracestate" + 32 <= room) {
        add(ret, "tracestate", chassis_buf_view(&state));
    }
    chassis_buf_fini(&state);
}

/* Does nothing if the caller supplies this header. */
static void add_authorization(const struct chassis_client *client,
                              const struct chassis_call_options *options, struct rpc_headers *ret)
{
    struct chassis_buf text = {0};
    if (rpc_has_header(options, "authorization")) {
        return;
    }
    if (client->authorization != NULL) {
        chassis_buf_append_str(&text, client->authorization);
    } else if (client->token_now != NULL) {
        chassis_buf_append_str(&text, "Bearer ");
        size_t before = text.len;
        client->token_now(client->token_data, &text);
        text.len = text.len != before ? text.len : 0;
    }
    if (text.len != 0) {
        add_own(client, "authorization", chassis_buf_view(&text), ret);
    }
    chassis_buf_fini(&text);
}

static void set_proof(const struct chassis_client *client, const char *path, grpc_metadata *md)
{
    char proof[CHASSIS_PROOF_MAX];
    chassis_proof_make(chassis_buf_view(&client->secret), path, (int64_t)time(NULL), proof);
    *md = rpc_metadata_of(CHASSIS_PROOF_HEADER, chassis_view_str(proof));
}

/* In gRPC's form: at most eight digits and a unit. */
static void set_timeout(uint64_t deadline_ns, grpc_metadata *md)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    uint64_t ms = deadline_ns > now_ns ? (deadline_ns - now_ns) / CHASSIS_NS_PER_MS + 1 : 1;
    char text[24];
    snprintf(text, sizeof text, "%llu%c",
             (unsigned long long)(ms < 100000000 ? ms : ms / 1000 % 100000000),
             ms < 100000000 ? 'm' : 'S');
    *md = rpc_metadata_of("grpc-timeout", chassis_view_str(text));
}

int rpc_client_headers(struct chassis_client *client, const char *path,
                       const struct chassis_call_options *options, uint64_t deadline_ns,
                       struct chassis_arena *arena, struct rpc_headers *ret,
                       struct chassis_error *err)
{
    static const struct chassis_call_options none;
    const struct chassis_call_options *o = options != NULL ? options : &none;
    ret->items =
        chassis_arena_alloc(arena, (o->n_metadata + o->n_headers + OWN_MAX) * sizeof *ret->items);
    ret->n = 0;
    if (client->secret.len != 0) {
        ret->proof = &ret->items[ret->n++];
        set_proof(client, path, ret->proof);
    }
    if (deadline_ns != UINT64_MAX) {
        ret->timeout = &ret->items[ret->n++];
        set_timeout(deadline_ns, ret->timeout);
    }
    add_traceparent(o->parent, ret);
    add_authorization(client, o, ret);
    for (size_t i = 0; i < o->n_metadata; i++) {
        add_own(client, o->metadata[i].key, chassis_view_str(o->metadata[i].value), ret);
    }
    for (size_t i = 0; i < o->n_headers; i++) {
        add_own(client, o->headers[i].key, o->headers[i].value, ret);
    }
    size_t size = FIXED_BYTES + strlen(path) + rpc_metadata_bytes(ret->items, ret->n);
    /* Too much metadata may make a server close the connection, which ends other calls too. */
    if (size > RPC_METADATA_BYTES && !CHASSIS_FAULT("rpc.client.metadata")) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "the metadata of a call to '%s' has %zu bytes, the limit is %d: "
                                 "send less",
                                 path, size, RPC_METADATA_BYTES);
    }
    if (o->parent != NULL && !rpc_has_header(o, "tracestate")) {
        add_tracestate((struct chassis_call *)(uintptr_t)o->parent, RPC_METADATA_BYTES - size, ret);
    }
    return 0;
}

void rpc_client_headers_renew(struct chassis_client *client, const char *path, uint64_t deadline_ns,
                              struct rpc_headers *headers)
{
    if (headers->proof != NULL) {
        rpc_metadata_fini(headers->proof, 1);
        set_proof(client, path, headers->proof);
    }
    if (headers->timeout != NULL) {
        rpc_metadata_fini(headers->timeout, 1);
        set_timeout(deadline_ns, headers->timeout);
    }
}

/* ---- deadline ---- */

uint64_t rpc_client_deadline(const struct chassis_client *client,
                             const struct chassis_call_options *options, bool stream)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    uint64_t ms = options != NULL ? options->timeout_ms : 0;
    ms = ms == 0 && !stream ? client->timeout_ms : ms;
    uint64_t deadline = ms != 0 && ms < UINT64_MAX / 2 / CHASSIS_NS_PER_MS
                            ? now_ns + ms * CHASSIS_NS_PER_MS
                            : UINT64_MAX;
    if (options != NULL && options->parent != NULL) {
        uint64_t left = chassis_call_time_left_ns(options->parent);
        if (left != UINT64_MAX && now_ns + left < deadline) {
            deadline = now_ns + left;
        }
    }
    return deadline;
}
