/* What is done with a request wherever its method runs. */
#include "proto/message.h"
#include "rpc/deliver.h"
#include "rpc/exceptions.h"
#include "rpc/server_impl.h"

int rpc_request_no_memory(struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                             "the request needs more memory than a call may use");
}

void rpc_request_end_cancelled(struct chassis_call *call)
{
    struct chassis_error err;
    chassis_error_set(&err, CHASSIS_CANCELLED, "the client cancelled the stream or is gone");
    rpc_call_fail_once(call, &err);
}

bool rpc_request_is_too_late(struct chassis_call *call, struct chassis_error *ret_why)
{
    bool taken_now = call->shed.state == SHED_QUEUED; /* then `taken_ns` is the present time */
    if (rpc_shed_take(call, ret_why) != 0) {
        return true;
    }
    if (!call->seen && atomic_load(&call->dismissal) == RPC_DISMISS_NOW) {
        rpc_shed_skip(call);
        rpc_pairs_set(call, &call->trailers, CHASSIS_NOT_RUN_TRAILER, chassis_view_str("1"));
        chassis_error_set(ret_why, CHASSIS_NOT_LEADER, "this node has stopped leading: call again");
        return true;
    }
    bool in_time = taken_now && call->shed.taken_ns < call->deadline_ns && !call->cancelled;
    if (call->seen || in_time || !chassis_call_cancelled(call)) {
        return false;
    }
    rpc_shed_skip(call);
    bool expired = call->deadline_ns != UINT64_MAX && chassis_call_time_left_ns(call) == 0;
    chassis_error_set(ret_why, expired ? CHASSIS_DEADLINE_EXCEEDED : CHASSIS_CANCELLED,
                      "'%s' was not begun: %s while it waited", call->method->method->path,
                      expired ? "its deadline passed" : "the client cancelled it");
    return true;
}

int rpc_request_decode(struct chassis_call *call, struct chassis_arena *arena,
                       struct chassis_view *bytes, const void **ret_request,
                       struct chassis_error *err)
{
    const struct chassis_message_type *type = call->method->method->request;
    bool has_rules = call->method->method->rules != NULL;
    bool raw = type == NULL || call->method->encoded;
    if (raw) {
        /* A message that is handled before the transport goes on needs no copy. */
        if (!rpc_client_streams(call) || call->method->runs_on != CHASSIS_ON_QUEUE) {
            *bytes = chassis_arena_copy(arena, *bytes);
            if (bytes->data == NULL) {
                return rpc_request_no_memory(err);
            }
        }
        *ret_request = type == NULL ? bytes : NULL;
        if (!has_rules) {
            return 0;
        }
    }
    ProtobufCMessage *message;
    struct chassis_decode_limits limits = {.types = call->server->options.types};
    int rc = chassis_message_decode(chassis_message_descriptor(type), *bytes, &limits, arena,
                                    &message, err);
    if (rc != 0) {
        chassis_error_wrap(err, "request of '%s'", call->method->method->path);
        return rc;
    }
    *ret_request = raw ? NULL : message;
    return has_rules ? rpc_rules_check(call, message, err) : 0;
}

static int invoke_prepare(void *data, struct chassis_error *err)
{
    struct chassis_call *call = data;
    return call->method->prepare(call, call->request, err);
}

int rpc_request_prepare(struct chassis_call *call, struct chassis_error *err)
{
    int rc = rpc_run_catching(invoke_prepare, call, err);
    if (rc != 0 && err->code == 0) {
        err->code = rc;
    }
    return rc;
}
