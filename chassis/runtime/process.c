/* draft.process.v1.ProcessService: what a process says about itself. It needs neither a worker nor
 * the loop, so it answers while those hang. */

#include "base/wire.h"
#include "draft/process/v1/process.chassis.h"
#include "runtime/internal.h"
#include "trace/logs.h"
#include "trace/store.h"

enum { LIMIT = 100, SPANS_MAX = 1000 };
enum { ITEMS = 1, LEFT_OUT, NAME }; /* the fields of both responses */

/* Ends the call if something is wrong. */
static bool check(struct chassis_call *call, ProtobufCBinaryData trace_id, const char *field,
                  uint32_t limit, uint32_t max)
{
    if (trace_id.len != 0 && trace_id.len != 16) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT, "trace_id: has %zu bytes, 16 are needed",
                          trace_id.len);
        return false;
    }
    if (limit > max) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT, "%s: is %u, at most %u is allowed", field,
                          limit, max);
    }
    return limit <= max;
}

static void spans(struct chassis_call *call, const Draft__Process__V1__SpansRequest *req)
{
    const struct chassis *c = chassis_call_data(call);
    if (!check(call, req->trace_id, "limit", req->limit, SPANS_MAX)) {
        return;
    }
    struct trace_query query = {.trace_id = req->trace_id.len != 0 ? req->trace_id.data : NULL,
                                .name = req->method[0] != '\0' ? req->method : NULL,
                                .at_least_ns = req->at_least_ns,
                                .failed = req->failed,
                                .notable = req->slow_or_failed,
                                .limit = req->limit != 0 ? req->limit : LIMIT};
    struct chassis_buf out = {0};
    size_t left_out = trace_store_find(&query, ITEMS, &out);
    wire_append_nonzero(&out, LEFT_OUT, left_out);
    wire_append_bytes(&out, NAME, chassis_view_str(c->settings.name));
    chassis_call_reply_bytes(call, chassis_buf_view(&out));
    chassis_buf_fini(&out);
}

static void logs(struct chassis_call *call, const Draft__Process__V1__LogsRequest *req)
{
    struct trace_logs_query query = {.trace_id = req->trace_id.len != 0 ? req->trace_id.data : NULL,
                                     .module = req->module,
                                     .last = req->last != 0 ? req->last : LIMIT};
    if (!check(call, req->trace_id, "last", req->last, TRACE_LOGS_MAX)) {
        return;
    }
    if (req->level[0] != '\0' && chassis_log_level_parse(req->level, &query.level) != 0) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT,
                          "level: must be trace, debug, info, warn, error or fatal");
        return;
    }
    struct chassis_buf out = {0};
    size_t left_out = trace_logs_find(&query, ITEMS, &out);
    wire_append_nonzero(&out, LEFT_OUT, left_out);
    int rc = chassis_call_send_bytes(call, chassis_buf_view(&out));
    chassis_buf_fini(&out);
    if (rc == 0) {
        chassis_call_finish(call);
    } else {
        chassis_call_fail(call, rc, "the records could not be sent");
    }
}

struct chassis_service runtime_process_service(struct chassis *c)
{
    static const struct process_service_handlers handlers = {.spans = spans, .logs = logs};
    static const struct chassis_method_options options[] = {
        {.method = "*",
         .access = CHASSIS_ACCESS_OPERATOR,
         .runs_on = CHASSIS_ON_QUEUE,
         .rare = true},
        {.method = NULL},
    };
    struct chassis_service service = process_service_service(&handlers, c);
    service.options = options;
    return service;
}
