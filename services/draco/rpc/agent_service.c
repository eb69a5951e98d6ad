/* AgentService. */
#include "draco/rpc/agents.h"
#include "draco/rpc/rpc.h"
#include "draco/rpc/tokens.h"

static void take(struct chassis_call *call, const EXT(TakeRequest) *request)
{
    struct draco_op *op = draco_op_rpc(call, DRACO_AGENT);
    if (op != NULL) {
        draco_agents_take(op, request);
    }
}

static void beat(struct chassis_call *call, const EXT(BeatRequest) *request)
{
    struct draco_op *op = draco_op_rpc(call, DRACO_AGENT);
    if (op != NULL) {
        draco_agents_beat(op, request);
    }
}

static void list(struct chassis_call *call, const EXT(ListAgentsRequest) *request)
{
    struct draco_op *op = draco_op_rpc(call, DRACO_OPERATOR);
    if (op != NULL) {
        draco_agents_list(op);
    }
}

struct chassis_service draco_agent_service(struct replica *replica)
{
    static const struct extensions_agent_service_handlers handlers = {
        .take = take,
        .beat = beat,
        .list = list,
        .create_token = draco_tokens_create,
        .list_tokens = draco_tokens_list,
        .revoke_token = draco_tokens_revoke,
    };
    static const struct chassis_method_options options[] = {
        {"Take", .is_public = true, .runs_on = CHASSIS_ON_LOOP},
        {"Beat", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .never_shed = true},
        {"List", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"CreateToken", .is_public = true, .rare = true},
        {"ListTokens", .is_public = true, .rare = true},
        {"RevokeToken", .is_public = true, .rare = true},
        {"*", .access = CHASSIS_ACCESS_OPERATOR},
        {0},
    };
    struct chassis_service service = extensions_agent_service_service(&handlers, replica);
    service.options = options;
    return service;
}
