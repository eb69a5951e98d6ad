/* The headers of calls that are made. */
#include <stdio.h>
#include <time.h>

#include "base/array.h"
#include "base/fault.h"
#include "base/view.h"
#include "metrics/trace.h"
#include "os/os.h"
#include "rpc/access/access.h"
#include "rpc/call_impl.h"
#include "rpc/client/outgoing.h"

enum {
    FIXED_BYTES = 512, /* headers that gRPC adds, and that of a later attempt */
    TOKEN_BYTES = 400, /* as a rule */
    OWN_MAX = 7,       /* headers that are added here */
};

struct chassis_view rpc_options_header(const struct chassis_call_options *options, const char *key)
{
    for (size_t i = 0; i < options->n_metadata; i++) {
        if (chassis_view_is_nocase(chassis_view_str(options->metadata[i].key), key)) {
            return chassis_view_str(options->metadata[i].value != NULL ? options->metadata[i].value
                                                                       : "");
        }
    }
    for (size_t i = 0; i < options->n_headers; i++) {
        if (chassis_view_is_nocase(chassis_view_str(options->headers[i].key), key)) {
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

static bool is_key_character(char c)
{
    return (c >= 'a' && c <= 'z') || c == '-' || (c >= '0' && c <= '9') || c == '_' || c == '.';
}

/* Eight bytes at a time, because a token is long. A byte outside of ' ' to '~' sets its high bit in one
 * of the three terms. Only such a byte can carry into its neighbour. */
static bool is_printable(struct chassis_view text)
{
    const uint64_t ones = UINT64_MAX / 255;
    uint64_t found = 0;
    for (size_t at = 0; at < text.len; at += sizeof found) {
        uint64_t word = ones * ' ';
        if (text.len - at >= sizeof word) {
            memcpy(&word, text.data + at, sizeof word);
        } else {
            memcpy(&word, text.data + at, text.len - at);
        }
        found |= word | (word - ones * ' ') | (word + ones);
    }
    return (found & ones * 0x80) == 0;
}

/* By the grammar of Custom-Metadata in gRPC's PROTOCOL-HTTP2.md. gRPC would refuse the whole call. */
static bool is_legal(const char *key, struct chassis_view value)
{
    size_t len = 0;
    while (is_key_character(key[len])) {
        len++;
    }
    if (len == 0 || key[len] != '\0') {
        return false;
    }
    if (len > 4 && strcmp(key + len - 4, "-bin") == 0) {
        return true;
    }
    return is_printable(value);
}

static struct chassis_pair *add(struct rpc_headers *headers, const char *key,
                                struct chassis_view value)
{
    headers->items[headers->n] = (struct chassis_pair){key, value};
    return &headers->items[headers->n++];
}

static void add_checked(const struct chassis_client *client, const char *key,
                        struct chassis_view value, struct rpc_headers *ret)
{
    if (is_legal(key, value)) {
        add(ret, key, value);
    } else {
        chassis_log_warn(client->log, "request metadata dropped: not legal in a header",
                         chassis_f_str("key", key));
    }
}

/* These describe one hop, or have a meaning inside gRPC's library. They get here when a handler passes
 * on all headers of its request. */
static bool belongs_to_transport(const char *key)
{
    static const char *const keys[] = {"connection",   "content-length",
                                       "keep-alive",   "proxy-connection",
                                       "te",           "transfer-encoding",
                                       "upgrade",      "grpc-encoding",
                                       "grpc-status",  "grpclb_client_stats",
                                       "draft-bundles"}; /* a server of 0.9.0 would take what follows the last for several calls */
    for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
        if (strcmp(key, keys[i]) == 0) {
            return true;
        }
    }
    return false;
}

static void add_given(struct chassis_outgoing *out, const char *key, struct chassis_view value)
{
    key = rpc_lower_key(out->arena, key != NULL ? key : "");
    if (!belongs_to_transport(key)) {
        add_checked(out->op->client, key, value, &out->headers);
    }
}

static struct chassis_view keep(const struct chassis_outgoing *out, const char *text)
{
    return chassis_arena_copy(out->arena, chassis_view_str(text));
}

static struct chassis_view traceparent_of(const struct chassis_outgoing *out,
                                          const struct chassis_trace *trace)
{
    char text[CHASSIS_TRACE_PARENT_LEN + 1];
    chassis_trace_format(trace, text);
    return keep(out, text);
}

void rpc_headers_set_trace(const struct chassis_outgoing *out, struct rpc_headers *headers,
                           const struct chassis_trace *trace)
{
    if (headers->traceparent != NULL) {
        headers->traceparent->value = traceparent_of(out, trace);
    }
}

/* It is left out if it exceeds `room`. */
static void add_tracestate(struct chassis_outgoing *out, const struct chassis_call *parent,
                           size_t room)
{
    struct chassis_buf state = {0};
    rpc_span_state(parent, &state);
    if (state.len != 0 && state.len + sizeof "tracestate" + 32 <= room &&
        is_legal("tracestate", chassis_buf_view(&state))) {
        add(&out->headers, "tracestate", chassis_arena_copy(out->arena, chassis_buf_view(&state)));
    }
    chassis_buf_fini(&state);
}

/* Does nothing if the caller supplies this header. */
static void add_authorization(struct chassis_outgoing *out,
                              const struct chassis_call_options *options)
{
    const struct chassis_client *client = out->op->client;
    struct chassis_buf text = {0};
    if ((client->authorization == NULL && client->token_now == NULL) ||
        has_header(options, "authorization")) {
        return;
    }
    chassis_buf_reserve(&text, TOKEN_BYTES);
    if (client->authorization != NULL) {
        chassis_buf_append_str(&text, client->authorization);
    } else if (client->token_now != NULL) {
        chassis_buf_append_str(&text, "Bearer ");
        size_t before = text.len;
        client->token_now(client->token_data, &text);
        text.len = text.len != before ? text.len : 0;
    }
    if (text.len != 0) {
        add_checked(client, "authorization",
                    chassis_arena_copy(out->arena, chassis_buf_view(&text)), &out->headers);
    }
    chassis_buf_fini(&text);
}

static struct chassis_view proof_of(const struct chassis_outgoing *out)
{
    char proof[CHASSIS_PROOF_MAX];
    chassis_proof_make_with(out->op->client->keyring, out->path, (int64_t)time(NULL), proof);
    return keep(out, proof);
}

/* In gRPC's form: at most eight digits and a unit. */
static struct chassis_view timeout_of(const struct chassis_outgoing *out)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    uint64_t ms =
        out->deadline_ns > now_ns ? (out->deadline_ns - now_ns) / CHASSIS_NS_PER_MS + 1 : 1;
    uint64_t count = ms < 100000000 ? ms : ms / 1000 % 100000000;
    char text[12] = "", *at = &text[sizeof text - 2];
    *at = ms < 100000000 ? 'm' : 'S';
    do {
        *--at = (char)('0' + count % 10);
        count /= 10;
    } while (count != 0);
    return keep(out, at);
}

/* As HTTP/2 counts a list of headers (RFC 9113, 6.5.2). */
static size_t size_of(const struct rpc_headers *headers)
{
    size_t bytes = 0;
    for (size_t i = 0; i < headers->n; i++) {
        bytes += strlen(headers->items[i].key) + headers->items[i].value.len + 32;
    }
    return bytes;
}

int rpc_outgoing_headers(struct chassis_outgoing *out, const struct chassis_call_options *o,
                         struct chassis_call *from, struct chassis_error *err)
{
    const struct chassis_client *client = out->op->client;
    struct rpc_headers *ret = &out->headers;
    ret->items = chassis_arena_alloc(out->arena,
                                     (o->n_metadata + o->n_headers + OWN_MAX) * sizeof *ret->items);
    ret->n = 0;
    if (client->keyring != NULL) {
        ret->proof = add(ret, CHASSIS_PROOF_HEADER, proof_of(out));
    }
    if (out->deadline_ns != UINT64_MAX) {
        ret->timeout = add(ret, "grpc-timeout", timeout_of(out));
    }
    if (!has_header(o, "traceparent")) {
        ret->traceparent = add(ret, "traceparent", traceparent_of(out, &out->trace));
    }
    if (out->priority != CHASSIS_PRIORITY_NORMAL && !has_header(o, CHASSIS_PRIORITY_HEADER)) {
        add(ret, CHASSIS_PRIORITY_HEADER, chassis_view_str(rpc_priority_name(out->priority)));
    }
    add_authorization(out, o);
    size_t borrowed = ret->n; /* from here on, until their size is known */
    for (size_t i = 0; i < o->n_metadata; i++) {
        add_given(out, o->metadata[i].key, chassis_view_str(o->metadata[i].value));
    }
    for (size_t i = 0; i < o->n_headers; i++) {
        add_given(out, o->headers[i].key, o->headers[i].value);
    }
    size_t size = FIXED_BYTES + strlen(out->path) + size_of(ret);
    /* Too much metadata may make a server close the connection, which ends other calls too. */
    if (size > RPC_METADATA_BYTES && !CHASSIS_FAULT("rpc.client.metadata")) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "the metadata of a call to '%s' has %zu bytes, the limit is %d: "
                                 "send less",
                                 out->path, size, RPC_METADATA_BYTES);
    }
    for (size_t i = borrowed; i < ret->n; i++) {
        ret->items[i].key = chassis_arena_strdup(out->arena, ret->items[i].key);
        ret->items[i].value = chassis_arena_copy(out->arena, ret->items[i].value);
    }
    /* It belongs to the trace of `from`, not to one that the caller names. */
    if (from != NULL && ret->traceparent != NULL && !has_header(o, "tracestate")) {
        add_tracestate(out, from, RPC_METADATA_BYTES - size);
    }
    return 0;
}

void rpc_headers_renew(const struct chassis_outgoing *out, unsigned attempts_before,
                       struct rpc_headers *headers)
{
    if (headers->proof != NULL) {
        headers->proof->value = proof_of(out);
    }
    if (headers->timeout != NULL) {
        headers->timeout->value = timeout_of(out);
    }
    if (attempts_before == 0) {
        return;
    }
    char text[12];
    snprintf(text, sizeof text, "%u", attempts_before);
    if (headers->attempts == NULL) {
        headers->attempts = add(headers, "grpc-previous-rpc-attempts", chassis_view(NULL, 0));
    }
    headers->attempts->value = keep(out, text);
}

struct rpc_headers rpc_headers_copy(const struct rpc_headers *from, struct chassis_arena *arena)
{
    struct rpc_headers to = {.items = chassis_arena_alloc(arena, (from->n + 1) * sizeof *to.items),
                             .n = from->n};
    for (size_t i = 0; i < from->n; i++) {
        const struct chassis_pair *item = &from->items[i];
        to.items[i] = *item;
        to.proof = item == from->proof ? &to.items[i] : to.proof;
        to.timeout = item == from->timeout ? &to.items[i] : to.timeout;
        to.attempts = item == from->attempts ? &to.items[i] : to.attempts;
        to.traceparent = item == from->traceparent ? &to.items[i] : to.traceparent;
    }
    return to;
}
