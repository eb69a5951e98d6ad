#include "replica/internal.h"

static void rpc_promote(struct chassis_call *call, const CL(PromoteRequest) * req)
{
    chassis_call_fail(call, CHASSIS_UNIMPLEMENTED,
                      "the members of a cluster are fixed at its first start in this version: "
                      "start a new cluster from a backup to change them");
}

static void transferred(int status, const char *text, void *data)
{
    struct chassis_call *call = data;
    struct replica *replica = chassis_call_data(call);
    if (status != 0) {
        chassis_call_fail(call, status, "%s", text != NULL ? text : "");
        return;
    }
    struct chassis_consensus_status now;
    chassis_consensus_status(replica->consensus, &now);
    const struct chassis_consensus_member *leader = replica_member(&now, now.leader_id);
    CL(TransferResponse) res = CL_INIT(TRANSFER_RESPONSE);
    res.leader = chassis_arena_strdup(chassis_call_arena(call), leader != NULL ? leader->name : "");
    cluster_transfer_reply(call, &res);
}

static void rpc_transfer(struct chassis_call *call, const CL(TransferRequest) * req)
{
    struct replica *replica = chassis_call_data(call);
    struct chassis_consensus *node = chassis_consensus(replica->chassis);
    struct chassis_consensus_status status;
    uint64_t target = 0;
    chassis_consensus_status(node, &status);
    for (unsigned i = 0; i < status.n_members && req->name[0] != '\0'; i++) {
        if (strcmp(status.members[i].name, req->name) == 0) {
            target = status.members[i].id;
        }
    }
    if (req->name[0] != '\0' && target == 0) {
        chassis_call_fail(call, CHASSIS_NOT_FOUND, "no node '%s' in this cluster", req->name);
        return;
    }
    if (status.leader_id != status.id) {
        const struct chassis_consensus_member *leader = replica_member(&status, status.leader_id);
        chassis_call_fail(call, CHASSIS_NOT_LEADER, "only the leader hands over: ask %s",
                          leader != NULL ? leader->service : "again when there is one");
        return;
    }
    chassis_consensus_transfer(node, target, transferred, call);
}

static const struct cluster_handlers cluster_handlers_table = {
    .status = replica_cluster_rpc_status,
    .promote = rpc_promote,
    .transfer = rpc_transfer,
    .backup = replica_cluster_rpc_backup,
};

static const struct chassis_method_options cluster_options[] = {
    {.method = "Status", .access = CHASSIS_ACCESS_PUBLIC, .idempotent = true},
    {.method = "Promote", .access = CHASSIS_ACCESS_OPERATOR},
    {.method = "Transfer", .access = CHASSIS_ACCESS_OPERATOR},
    {.method = "Backup", .access = CHASSIS_ACCESS_OPERATOR},
    {.method = "*", .access = CHASSIS_ACCESS_PEER},
    {0},
};

struct chassis_service replica_cluster_service(struct replica *replica)
{
    struct chassis_service service = cluster_service(&cluster_handlers_table, replica);
    service.options = cluster_options;
    return service;
}
