/* What the server sends beside messages, and what it means. For unary calls and streams. */
#include "base/view.h"
#include "rpc/child.h"
#include "rpc/client/client_impl.h"
#include "rpc/grpc_env.h"
#include "rpc/transport.h"

static struct chassis_view metadata_view(const grpc_metadata_array *array, const char *key)
{
    for (size_t i = 0; i < array->count; i++) {
        if (chassis_view_is(rpc_slice_view(&array->metadata[i].key), key)) {
            return rpc_slice_view(&array->metadata[i].value);
        }
    }
    return chassis_view(NULL, 0);
}

static const struct chassis_pair *metadata_pairs(const grpc_metadata_array *array,
                                                 struct chassis_arena *arena, size_t *ret_n)
{
    struct chassis_pair *pairs = chassis_arena_alloc(arena, (array->count + 1) * sizeof *pairs);
    *ret_n = 0;
    for (size_t i = 0; pairs != NULL && i < array->count; i++) {
        const char *name = chassis_arena_text(arena, rpc_slice_view(&array->metadata[i].key));
        if (name == NULL) {
            break;
        }
        pairs[(*ret_n)++] = (struct chassis_pair){name, rpc_slice_view(&array->metadata[i].value)};
    }
    return pairs;
}

static struct rpc_received *of(const struct chassis_reply *reply)
{
    return chassis_container_of((struct chassis_reply *)(uintptr_t)reply, struct rpc_received,
                                reply);
}

static const char *reply_trailer(const struct chassis_reply *reply, const char *key)
{
    struct rpc_received *r = of(reply);
    struct chassis_view value = metadata_view(&r->trailing, key);
    value = value.data != NULL ? value : metadata_view(&r->initial, key);
    return value.data != NULL ? chassis_arena_text(r->arena, value) : NULL;
}

static const struct chassis_pair *all_headers(const struct chassis_reply *reply, size_t *ret_n)
{
    return metadata_pairs(&of(reply)->initial, of(reply)->arena, ret_n);
}

static const struct chassis_pair *all_trailers(const struct chassis_reply *reply, size_t *ret_n)
{
    return metadata_pairs(&of(reply)->trailing, of(reply)->arena, ret_n);
}

void rpc_received_init(struct rpc_received *r, struct chassis_arena *arena)
{
    r->arena = arena;
    r->details = grpc_empty_slice();
    r->reply = (struct chassis_reply){.endpoint = "",
                                      .trailer = reply_trailer,
                                      .all_headers = all_headers,
                                      .all_trailers = all_trailers};
}

void rpc_received_clear(struct rpc_received *r)
{
    grpc_metadata_array_destroy(&r->initial);
    grpc_metadata_array_destroy(&r->trailing);
    grpc_slice_unref(r->details);
    r->initial = r->trailing = (grpc_metadata_array){0};
    r->details = grpc_empty_slice();
    r->unsent = false;
}

grpc_op rpc_received_status_op(struct rpc_received *r)
{
    return (grpc_op){.op = GRPC_OP_RECV_STATUS_ON_CLIENT,
                     .data.recv_status_on_client = {&r->trailing, &r->status, &r->details, NULL}};
}

void rpc_received_keep_status(struct rpc_received *r)
{
    const char *text = chassis_arena_text(r->arena, rpc_slice_view(&r->details));
    r->reply.code = chassis_status_from_grpc((int)r->status);
    r->reply.text = text != NULL ? text : "";
    r->reply.details = metadata_view(&r->trailing, "grpc-status-details-bin");
}

/* gRPC has no code for a stream beyond the last one of a GOAWAY, which the server has not seen (RFC
 * 9113, 6.8). Should this text change, such a call counts as one that may have run. */
static bool is_beyond_goaway(const struct rpc_received *r)
{
    return chassis_view_is(rpc_slice_view(&r->details), "GOAWAY received");
}

/* A status that says no more than its code. One with a cause is taken for a handler's. */
static bool gives_no_cause(const struct rpc_received *r)
{
    struct chassis_view text = rpc_slice_view(&r->details);
    return text.len == 0 || chassis_view_is_nocase(text, "cancelled");
}

/* A value that is negative or no number forbids a retry. */
static void read_pushback(const struct rpc_received *r, struct rpc_result *result)
{
    struct chassis_view text = metadata_view(&r->trailing, "grpc-retry-pushback-ms");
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

/* gRPC's own statuses have no metadata; those of a chassis handler always have. A gRPC server that
 * shuts down cancels late calls. That looks like any aborted call, so they may have run. */
struct rpc_result rpc_received_result(const struct rpc_received *r, bool cancelled)
{
    struct rpc_result result = {.code = chassis_status_from_grpc((int)r->status)};
    if (result.code == 0) {
        return result;
    }
    bool bare = r->initial.count == 0 && r->trailing.count == 0;
    struct chassis_view not_run = metadata_view(&r->trailing, CHASSIS_NOT_RUN_TRAILER);
    if (result.code == CHASSIS_CANCELLED && !cancelled && bare && gives_no_cause(r)) {
        result.code = CHASSIS_UNAVAILABLE;
        result.broken_off = true;
    }
    result.verdict = verdict_of(result.code, bare);
    if (result.code == CHASSIS_UNAVAILABLE && !result.broken_off) {
        bool leaving = not_run.data != NULL || (bare && is_beyond_goaway(r));
        result.verdict = leaving ? RPC_LEAVING : result.verdict;
        result.never_run =
            !chassis_view_is(not_run, CHASSIS_TRAILER_LEAVING) && (leaving || (bare && r->unsent));
    } else if (result.code == CHASSIS_RESOURCE_EXHAUSTED && chassis_view_is(not_run, "1")) {
        result.verdict = RPC_EXCUSED;
        result.never_run = true;
    }
    if (result.verdict != RPC_SERVED && not_run.data == NULL &&
        metadata_view(&r->trailing, CHASSIS_RELAYED_TRAILER).data != NULL) {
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
