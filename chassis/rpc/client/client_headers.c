/* The headers of calls that are made. */
#include <stdio.h>
#include <time.h>

#include "base/fault.h"
#include "metrics/trace.h"
#include "os/os.h"
#include "rpc/access/access.h"
#include "rpc/call_impl.h"
#include "rpc/client/outgoing.h"

enum {
    FIXED_BYTES = 512, /* headers that gRPC adds, and that of a later attempt */
    OWN_MAX = 7,       /* headers that are added here */
};

struct chassis_view rpc_options_header(const struct chassis_call_options *options, const char *key)
{
    for (size_t i = 0; i < options->n_metadata; i++) {
        if (strcmp(options->metadata[i].key, key) == 0) {
            return chassis_view_str(options->metadata[i].value != NULL ? options->metadata[i].value
                                                                       : "");
        }
    }
    for (size_t i = 0; i < options->n_headers; i++) {
        if (strcmp(options->headers[i].key, key) == 0) {
            return options->headers[i].value.data != NULL ? options->headers[i].value
                                                          : chassis_view_str("");
        }
    }
    return chassis_view(NULL, 0);
}

static bool has_header(const struct chassis_call_options *options, const char *key)
{
    return rpc_options_header(options, key).data != NULL;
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

static grpc_metadata traceparent_of(const struct chassis_trace *trace)
{
    char text[CHASSIS_TRACE_PARENT_LEN + 1];
    chassis_trace_format(trace, text);
    return rpc_metadata_of("traceparent", chassis_view_str(text));
}

void rpc_headers_set_trace(struct rpc_headers *headers, const struct chassis_trace *trace)
{
    if (headers->traceparent != NULL) {
        rpc_metadata_fini(headers->traceparent, 1);
        *headers->traceparent = traceparent_of(trace);
    }
}

/* It is left out if it exceeds `room`. */
static void add_tracestate(const struct chassis_call *parent, size_t room, struct rpc_headers *ret)
{
    struct chassis_buf state = {0};
    rpc_span_state(parent, &state);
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
    if (has_header(options, "authorization")) {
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

int rpc_outgoing_headers(struct chassis_outgoing *out, const struct chassis_call_options *o,
                         struct chassis_call *from, struct chassis_error *err)
{
    const struct chassis_client *client = out->op->client;
    const char *path = out->path;
    struct rpc_headers *ret = &out->headers;
    ret->items = chassis_arena_alloc(out->arena,
                                     (o->n_metadata + o->n_headers + OWN_MAX) * sizeof *ret->items);
    ret->n = 0;
    if (client->secret.len != 0) {
        ret->proof = &ret->items[ret->n++];
        set_proof(client, path, ret->proof);
    }
    if (out->deadline_ns != UINT64_MAX) {
        ret->timeout = &ret->items[ret->n++];
        set_timeout(out->deadline_ns, ret->timeout);
    }
    if (!has_header(o, "traceparent")) {
        ret->traceparent = &ret->items[ret->n++];
        *ret->traceparent = traceparent_of(&out->trace);
    }
    if (out->priority != CHASSIS_PRIORITY_NORMAL && !has_header(o, CHASSIS_PRIORITY_HEADER)) {
        add(ret, CHASSIS_PRIORITY_HEADER, chassis_view_str(rpc_priority_name(out->priority)));
    }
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
    /* It belongs to the trace of `from`, not to one that the caller names. */
    if (from != NULL && ret->traceparent != NULL && !has_header(o, "tracestate")) {
        add_tracestate(from, RPC_METADATA_BYTES - size, ret);
    }
    return 0;
}

void rpc_headers_renew(const struct chassis_outgoing *out, unsigned attempts_before,
                       struct rpc_headers *headers)
{
    if (headers->proof != NULL) {
        rpc_metadata_fini(headers->proof, 1);
        set_proof(out->op->client, out->path, headers->proof);
    }
    if (headers->timeout != NULL) {
        rpc_metadata_fini(headers->timeout, 1);
        set_timeout(out->deadline_ns, headers->timeout);
    }
    if (attempts_before == 0) {
        return;
    }
    char text[12];
    snprintf(text, sizeof text, "%u", attempts_before);
    if (headers->attempts != NULL) {
        rpc_metadata_fini(headers->attempts, 1);
    } else {
        headers->attempts = &headers->items[headers->n++];
    }
    *headers->attempts = rpc_metadata_of("grpc-previous-rpc-attempts", chassis_view_str(text));
}

struct rpc_headers rpc_headers_copy(const struct rpc_headers *from, struct chassis_arena *arena)
{
    struct rpc_headers to = {.items = chassis_arena_alloc(arena, (from->n + 1) * sizeof *to.items),
                             .n = from->n};
    for (size_t i = 0; i < from->n; i++) {
        const grpc_metadata *item = &from->items[i];
        to.items[i] =
            (grpc_metadata){.key = grpc_slice_ref(item->key), .value = grpc_slice_ref(item->value)};
        to.proof = item == from->proof ? &to.items[i] : to.proof;
        to.timeout = item == from->timeout ? &to.items[i] : to.timeout;
        to.attempts = item == from->attempts ? &to.items[i] : to.attempts;
        to.traceparent = item == from->traceparent ? &to.items[i] : to.traceparent;
    }
    return to;
}
