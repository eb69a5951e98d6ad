#include "runtime/cluster/service.h"

#include "runtime/cluster/founding.h"
#include "runtime/internal.h"
#include "runtime/repair/auto_join.h"
#include "runtime/repair/integrity.h"
#include "runtime/repair/waiting.h"

static void transferred(int status, const char *text, void *data)
{
    struct chassis_call *call = data;
    if (status != 0) {
        chassis_call_fail(call, status, "%s", text != NULL ? text : "");
        return;
    }
    struct chassis_consensus_status now;
    chassis_consensus_status(chassis_consensus(chassis_call_data(call)), &now);
    const struct chassis_consensus_member *leader = chassis_consensus_member(&now, now.leader_id);
    CL(TransferResponse) res = CL_INIT(TRANSFER_RESPONSE);
    res.leader = chassis_arena_strdup(chassis_call_arena(call), leader != NULL ? leader->name : "");
    cluster_transfer_reply(call, &res);
}

static void rpc_transfer(struct chassis_call *call, const CL(TransferRequest) * req)
{
    struct chassis_consensus *node = cluster_node_of(call);
    struct chassis_consensus_status status;
    uint64_t target = 0;
    if (node == NULL) {
        return;
    }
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
        const struct chassis_consensus_member *leader =
            chassis_consensus_member(&status, status.leader_id);
        chassis_call_fail(call, CHASSIS_NOT_LEADER, "only the leader hands over: ask %s",
                          leader != NULL ? leader->service : "again when there is one");
        return;
    }
    chassis_consensus_transfer(node, target, transferred, call);
}

static void rpc_backup(struct chassis_call *call, const CL(BackupRequest) * req)
{
    struct chassis *c = chassis_call_data(call);
    if (c->backup != NULL) {
        c->backup(call, req, c->backup_data);
    } else if (cluster_node_of(call) != NULL) {
        cluster_rpc_backup(call, req);
    }
}

static const struct cluster_handlers cluster_handlers_table = {
    .status = cluster_rpc_status,
    .add = cluster_rpc_add,
    .remove = cluster_rpc_remove,
    .update = cluster_rpc_update,
    .promote = cluster_rpc_promote,
    .enter = cluster_rpc_enter,
    .transfer = rpc_transfer,
    .backup = rpc_backup,
    .verify = scrub_rpc_verify,
    .watch = cluster_rpc_watch,
};

static const struct chassis_method_options cluster_options[] = {
    {.method = "Status", .is_public = true, .idempotent = true},
    {.method = "Watch",
     .is_public = true,
     .runs_on = CHASSIS_ON_LOOP,
     .idempotent = true,
     .rare = true,
     .never_shed = true},
    {.method = "Add", .access = CHASSIS_ACCESS_OPERATOR},
    {.method = "Remove", .access = CHASSIS_ACCESS_OPERATOR},
    {.method = "Update", .access = CHASSIS_ACCESS_OPERATOR},
    {.method = "Enter", .is_public = true},
    {.method = "Promote", .access = CHASSIS_ACCESS_OPERATOR},
    {.method = "Transfer", .access = CHASSIS_ACCESS_OPERATOR},
    {.method = "Backup", .access = CHASSIS_ACCESS_OPERATOR, .runs_on = CHASSIS_ON_LOOP},
    {.method = "Verify", .access = CHASSIS_ACCESS_OPERATOR, .runs_on = CHASSIS_ON_LOOP},
    {.method = "*", .access = CHASSIS_ACCESS_PEER},
    {0},
};

static struct chassis_service service_of(struct chassis *c)
{
    struct chassis_service service = cluster_service(&cluster_handlers_table, c);
    service.options = cluster_options;
    return service;
}

static int describe(void *c, struct chassis_buf *ret_answer)
{
    return chassis_runtime_describe(c, ret_answer);
}

void chassis_runtime_with_cluster_service(struct chassis *c)
{
    static const struct runtime_cluster_ops ops = {.open = stage_cluster,
                                                   .close = unstage_cluster,
                                                   .add_services = cluster_add_services,
                                                   .peers = cluster_peers,
                                                   .start = stage_cluster_start,
                                                   .add_node_checks = cluster_add_checks,
                                                   .stop_leading = cluster_stop_leading,
                                                   .expire_all = cluster_expire_all,
                                                   .leave = cluster_leave,
                                                   .hand_over = cluster_hand_over,
                                                   .run_survivor = runtime_survivor_run,
                                                   .service = service_of,
                                                   .describe = describe,
                                                   .join = cluster_join,
                                                   .founding_open = founding_open,
                                                   .founding_close = founding_close,
                                                   .auto_join = auto_join_stage,
                                                   .waiting_add_services = waiting_add_services,
                                                   .give_up_data = auto_join_give_up_data,
                                                   .add_checks = integrity_add_checks,
                                                   .scrub_open = scrub_open,
                                                   .scrub_close = scrub_close};
    c->cluster_ops = &ops;
}

void chassis_with_consensus(struct chassis *c, const struct chassis_state_machine *machine)
{
    CHASSIS_ASSERT(c->machine == NULL);
    c->machine = machine;
    chassis_runtime_with_cluster_service(c);
}

void chassis_runtime_with_backup(struct chassis *c,
                                 void (*backup)(struct chassis_call *call,
                                                const CL(BackupRequest) * req, void *data),
                                 void *data)
{
    c->backup = backup;
    c->backup_data = data;
    chassis_runtime_with_cluster_service(c);
}

void chassis_runtime_with_shared_file(struct chassis *c, const char *name,
                                      void (*path)(const struct chassis_settings *settings,
                                                   void *data, char ret_path[PATH_MAX]),
                                      void *data)
{
    CHASSIS_ASSERT(c->n_shared_files < RUNTIME_SHARED_FILES_MAX);
    c->shared_files[c->n_shared_files++] = (struct runtime_shared_file){name, path, data};
}
