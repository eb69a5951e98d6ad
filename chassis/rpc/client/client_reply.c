/* What the server sends beside messages, and what it means. For unary calls and streams. */
#include "base/view.h"
#include "rpc/call_impl.h"
#include "rpc/child.h"
#include "rpc/client/client_impl.h"
#include "rpc/transport.h"

static bool header_at(const struct rpc_received *r, enum rpc_part part, size_t at,
                      struct chassis_view *ret_key, struct chassis_view *ret_value)
{
    return r->call != NULL && r->transport->header_at(r->call, part, at, ret_key, ret_value);
}

static struct chassis_view metadata_view(const struct rpc_received *r, enum rpc_part part,
                                         const char *name)
{
    struct chassis_view key, value;
    for (size_t i = 0; header_at(r, part, i, &key, &value); i++) {
        if (chassis_view_is(key, name)) {
            return value;
        }
    }
    return chassis_view(NULL, 0);
}

static const struct chassis_pair *metadata_pairs(const struct rpc_received *r, enum rpc_part part,
                                                 size_t *ret_n)
{
    struct chassis_view key, value;
    size_t n = 0;
    while (header_at(r, part, n, &key, &value)) {
        n++;
    }
    struct chassis_pair *pairs = chassis_arena_alloc(r->arena, (n + 1) * sizeof *pairs);
    *ret_n = 0;
    for (size_t i = 0; pairs != NULL && header_at(r, part, i, &key, &value); i++) {
        const char *name = chassis_arena_text(r->arena, key);
        if (name == NULL) {
            break;
        }
        pairs[(*ret_n)++] = (struct chassis_pair){name, value};
    }
    return pairs;
}

static struct rpc_status status_of(const struct rpc_received *r)
{
    return r->call != NULL ? r->transport->status(r->call)
                           : (struct rpc_status){.text = chassis_view_str("")};
}

static struct rpc_received *of(const struct chassis_reply *reply)
{
    return chassis_container_of((struct chassis_reply *)(uintptr_t)reply, struct rpc_received,
                                reply);
}

static const char *reply_trailer(const struct chassis_reply *reply, const char *key)
{
    struct rpc_received *r = of(reply);
    key = rpc_lower_key(r->arena, key);
    struct chassis_view value = metadata_view(r, RPC_STATUS, key);
    value = value.data != NULL ? value : metadata_view(r, RPC_HEADERS, key);
    return value.data != NULL ? chassis_arena_text(r->arena, value) : NULL;
}

static const struct chassis_pair *all_headers(const struct chassis_reply *reply, size_t *ret_n)
{
    return metadata_pairs(of(reply), RPC_HEADERS, ret_n);
}

static const struct chassis_pair *all_trailers(const struct chassis_reply *reply, size_t *ret_n)
{
    return metadata_pairs(of(reply), RPC_STATUS, ret_n);
}

void rpc_received_init(struct rpc_received *r, struct chassis_arena *arena)
{
    r->arena = arena;
    r->transport = rpc_client_transport;
    r->reply = (struct chassis_reply){.endpoint = "",
                                      .trailer = reply_trailer,
                                      .all_headers = all_headers,
                                      .all_trailers = all_trailers};
}

void rpc_received_clear(struct rpc_received *r)
{
    if (r->call != NULL) {
        r->transport->call_free(r->call);
    }
    r->call = NULL;
    r->unsent = false;
}

void rpc_received_keep_status(struct rpc_received *r)
{
    struct rpc_status status = status_of(r);
    const char *text = chassis_arena_text(r->arena, status.text);
    r->reply.code = status.code;
    r->reply.text = text != NULL ? text : "";
    r->reply.details = metadata_view(r, RPC_STATUS, "grpc-status-details-bin");
}

/* A value that is negative or no number forbids a retry. */
static void read_pushback(const struct rpc_received *r, struct rpc_result *result)
{
    struct chassis_view text = metadata_view(r, RPC_STATUS, "grpc-retry-pushback-ms");
    if (text.data != NULL) {
        result->pushback = chassis_view_decimal(text, INT32_MAX, &result->pushback_ms)
                               ? RPC_PUSHBACK_WAIT
                               : RPC_PUSHBACK_NEVER;
    }
}

static enum rpc_verdict verdict_of(int code, bool bare)
{
    switch (code) {
    case CHASSIS_UNAVAILABLE:
        return bare ? RPC_UNREACHABLE : RPC_UNAVAILABLE;
    case CHASSIS_DEADLINE_EXCEEDED:
        return RPC_LATE;
    case CHASSIS_INTERNAL:
    case CHASSIS_DATA_LOSS:
        return RPC_FAILED;
    case CHASSIS_CANCELLED:
        return RPC_CANCELLED;
    default:
        return RPC_SERVED;
    }
}

static bool contains(struct chassis_view text, const char *phrase)
{
    return text.len != 0 && memmem(text.data, text.len, phrase, strlen(phrase)) != NULL;
}

/* gRPC gives the reason why it could not connect only as text. */
static bool describes_failed_handshake(struct chassis_view text)
{
    static const char *const phrases[] = {"andshake", "Peer name", "Socket closed", "reset by peer",
                                          NULL};
    for (const char *const *phrase = phrases; *phrase != NULL; phrase++) {
        if (contains(text, *phrase)) {
            return true;
        }
    }
    return false;
}

/* gRPC's own statuses have no metadata; those of a chassis handler always have. A gRPC server that
 * shuts down cancels late calls. That looks like any aborted call, so they may have run. */
struct rpc_result rpc_received_result(const struct rpc_received *r, bool cancelled)
{
    struct rpc_status status = status_of(r);
    struct rpc_result result = {.code = status.code};
    if (result.code == 0) {
        return result;
    }
    bool bare = status.origin != RPC_ANSWERED;
    struct chassis_view not_run = metadata_view(r, RPC_STATUS, CHASSIS_NOT_RUN_TRAILER);
    if (status.origin == RPC_ABORTED && !cancelled) {
        result.code = CHASSIS_UNAVAILABLE;
        result.broken_off = true;
    }
    result.verdict = verdict_of(result.code, bare);
    if (result.code == CHASSIS_UNAVAILABLE && !result.broken_off) {
        bool leaving = not_run.data != NULL || status.origin == RPC_REFUSED;
        result.verdict = leaving ? RPC_LEAVING : result.verdict;
        result.never_run =
            !chassis_view_is(not_run, CHASSIS_TRAILER_LEAVING) && (leaving || (bare && r->unsent));
        result.handshake_failed = bare && r->unsent && describes_failed_handshake(status.text);
    } else if (result.code == CHASSIS_RESOURCE_EXHAUSTED && chassis_view_is(not_run, "1")) {
        result.verdict = RPC_EXCUSED;
        result.never_run = true;
    } else if (result.code == CHASSIS_RESOURCE_EXHAUSTED) {
        /* A service that passes gRPC's text on has added its own advice. */
        result.too_large = contains(status.text, "larger than max") &&
                           !contains(status.text, "service.limits.message");
    }
    if (result.verdict != RPC_SERVED && not_run.data == NULL &&
        metadata_view(r, RPC_STATUS, CHASSIS_RELAYED_TRAILER).data != NULL) {
        result.verdict = RPC_EXCUSED;
    }
    read_pushback(r, &result);
    return result;
}

void rpc_received_advise(struct rpc_received *r, const char *advice)
{
    const char *text =
        advice != NULL ? chassis_arena_printf(r->arena, "%s: %s", advice, r->reply.text) : NULL;
    r->reply.text = text != NULL ? text : r->reply.text;
}
