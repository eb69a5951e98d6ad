/* ExecutionService. */
#include "draco/rpc/executions.h"
#include "draco/rpc/list.h"
#include "draco/rpc/rpc.h"

#define HANDLER(name, Request, roles)                                                              \
    static void on_##name(struct chassis_call *call, const EXT(Request) *request)                  \
    {                                                                                              \
        struct draco_op *op = draco_op_rpc(call, roles);                                           \
        if (op != NULL) {                                                                          \
            draco_executions_##name(op, request);                                                  \
        }                                                                                          \
    }
HANDLER(create, Request, DRACO_CLIENT)
HANDLER(continue, ContinueRequest, DRACO_CLIENT)
HANDLER(get, ExecutionId, DRACO_CLIENT)
HANDLER(report, ReportRequest, 0)
HANDLER(cancel, ExecutionId, DRACO_CLIENT)
HANDLER(retry, ExecutionId, DRACO_CLIENT)
HANDLER(delete, ExecutionId, DRACO_CLIENT)
HANDLER(promote, ExecutionId, DRACO_CLIENT)
HANDLER(inspect, ExecutionId, DRACO_CLIENT)
HANDLER(get_log, LogRequest, DRACO_CLIENT)
HANDLER(change_many, ChangeManyRequest, DRACO_CLIENT)

struct chassis_service draco_execution_service(struct replica *replica)
{
    static const struct extensions_execution_service_handlers handlers = {
        .create = on_create,
        .continue_ = on_continue,
        .get = on_get,
        .report = on_report,
        .cancel = on_cancel,
        .retry = on_retry,
        .list = draco_executions_list,
        .count = draco_executions_count,
        .watch = draco_executions_watch,
        .delete = on_delete,
        .promote = on_promote,
        .inspect = on_inspect,
        .get_log = on_get_log,
        .change_many = on_change_many,
    };
    static const struct chassis_method_options options[] = {
        {"Create", .is_public = true, .runs_on = CHASSIS_ON_QUEUE},
        {"Report", .is_public = true, .runs_on = CHASSIS_ON_QUEUE},
        {"Continue", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"Get", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"Cancel", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"Retry", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"List", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"Watch", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"Count", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"Delete", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"Promote", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"Inspect", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"GetLog", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"ChangeMany", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"*", .access = CHASSIS_ACCESS_OPERATOR},
        {0},
    };
    struct chassis_service service = extensions_execution_service_service(&handlers, replica);
    service.options = options;
    return service;
}
