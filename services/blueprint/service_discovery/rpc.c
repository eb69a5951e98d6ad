#include "rpc.h"

#include "base/prng.h"
#include "convert.h"
#include "../key_value/convert.h"
#include "rpc/access/guard.h"
#include "rpc/access/actor.h"

/* --- Initialize --- */

static void reply_registered(struct chassis_call *call, const void *data)
{
    const struct bp_sd_register_result *result = data;
    const SD(InitializeRequest) *req = chassis_call_request(call);
    struct bp_sd *sd = bp_sd_of(call);
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    struct chassis_error err = {0};
    char token[CHASSIS_AUTH_TOKEN_MAX];
    /* The original's chassis keeps its first token. It cannot run under access rules. */
    bool expires = !bp_sd_is_legacy_nonce(sd, chassis_view_str(req->nonce)) ||
                   access_guard_mode(access_server_of(call)) == ACCESS_ON;
    int r = bp_sd_token_make(sd, result->pid, bp_kv_trim(chassis_view_str(req->name)),
                             result->incarnation, expires, token, &err);
    if (r != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    struct chassis_consensus_status status;
    chassis_consensus_status(sd->options.consensus, &status);
    const struct chassis_consensus_member *self = replica_member(&status, status.id);
    SD(Token) jwt = SD_INIT(TOKEN);
    SD(ProcessIdentity) identity = SD_INIT(PROCESS_IDENTITY);
    SD(StartupConfiguration) configuration = SD_INIT(STARTUP_CONFIGURATION);
    SD(InitializeResponse) res = SD_INIT(INITIALIZE_RESPONSE);
    char key_id[BP_KEY_ID_SIZE];
    bp_key_ids_signing(&sd->key_ids, key_id);
    jwt.id = key_id;
    jwt.jwt = token;
    identity.pid = chassis_arena_strndup(arena, result->pid.data, result->pid.len);
    identity.registry_address = chassis_arena_strdup(arena, self != NULL ? self->service : "");
    identity.token = &jwt;
    res.process_identity = &identity;
    res.configuration = &configuration;
    service_discovery_initialize_reply(call, &res);
}

static void rpc_initialize(struct chassis_call *call, const SD(InitializeRequest) * req)
{
    char new_pid[CHASSIS_UUID_SIZE];
    struct chassis_error err = {0};
    chassis_base_uuid(new_pid);
    struct bp_sd_register reg = {
        .actor = bp_sd_actor(call),
        .pid = chassis_view_str(new_pid),
        .name = chassis_view_str(req->name),
        .nonce = chassis_view_str(req->nonce),
    };
    if (bp_sd_check_register(bp_sd_of(call), &reg, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    struct bp_sd_checked_register checked = {.registration = reg};
    if (!bp_kv_caller(call, &checked.caller)) {
        replica_write(call, &bp_sd_register_layout, &reg, reply_registered);
    } else if (access_require(call, ACCESS_REGISTER_SERVICES, reg.name)) {
        replica_write(call, &bp_sd_checked_register_layout, &checked, reply_registered);
    }
}

/* --- Finalize, Remove, ReportHealth --- */

static void reply_finalized(struct chassis_call *call, const void *result)
{
    const SD(FinalizeRequest) *req = chassis_call_request(call);
    SD(FinalizeResponse) res = SD_INIT(FINALIZE_RESPONSE);
    res.pid = req->pid;
    service_discovery_finalize_reply(call, &res);
}

static const char *describe_end(struct chassis_call *call)
{
    const char *header = chassis_call_metadata(call, CHASSIS_FAILURE_HEADER);
    char failure[CHASSIS_ACTOR_BYTES_MAX + 1];
    if (header == NULL || !rpc_actor_decode(header, failure)) {
        return "finalized";
    }
    return chassis_arena_printf(chassis_call_answer_arena(call), CHASSIS_FAILURE_PREFIX "%s",
                                failure);
}

/* 0 if the caller's process has made its reports without a token of the rules. */
static int find_reports_without_token(struct chassis_txn *txn, void *call,
                                      struct chassis_error *err)
{
    const SD(FinalizeRequest) *req = chassis_call_request(call);
    struct bp_sd_process p;
    CHASSIS_TRY(
        bp_sd_get(txn, chassis_view_str(req->pid), chassis_call_answer_arena(call), &p, err));
    return p.reported && bp_sd_metadata_value(&p.details, BP_SD_BY_TOKEN_KEY).len == 0
               ? 0
               : CHASSIS_NOT_FOUND;
}

/* A service gets the tokens of its callers, and must not end their registrations with them. So the
 * caller needs the right, unless the process has that by a token, which this call has no room for. */
static int check_holder(struct chassis_call *call, const char *service, struct chassis_error *err)
{
    const struct access_need need = {ACCESS_REGISTER_SERVICES, .name = chassis_view_str(service)};
    bool is_excused =
        access_is_on(call) && access_is_holder(call, need.name) &&
        replica_store_read(bp_sd_of(call)->options.consensus, find_reports_without_token, call,
                           &(struct chassis_error){0}) != 0;
    return is_excused ? 0 : access_check(call, &need, err);
}

/* Ending a process requires its token. Returns 0 when the removal is proposed. */
static int finalize(struct chassis_call *call, struct chassis_error *err)
{
    const SD(FinalizeRequest) *req = chassis_call_request(call);
    const char *token = chassis_auth_bearer(chassis_call_metadata(call, "authorization"));
    struct chassis_auth_claims claims;
    int r = bp_sd_authenticate(bp_sd_of(call), token, chassis_view_str(req->pid), &claims, err);
    if (r == 0) {
        CHASSIS_TRY(check_holder(call, claims.name, err));
        struct bp_sd_remove remove = {
            .actor = bp_sd_actor(call),
            .pid = chassis_view_str(req->pid),
            .reason = chassis_view_str(describe_end(call)),
            .incarnation = claims.incarnation,
            .removal = BP_SD_FINALIZED,
        };
        replica_write(call, &bp_sd_remove_layout, &remove, reply_finalized);
    }
    return r;
}

static void finalize_refreshed(struct chassis_call *call)
{
    struct chassis_error err = {0};
    int r = finalize(call, &err);
    if (r == CHASSIS_NOT_FOUND) {
        err.code = CHASSIS_UNAUTHENTICATED; /* no node has the key that signed it */
    }
    if (r != 0) {
        chassis_call_fail_error(call, &err);
    }
}

static void rpc_finalize(struct chassis_call *call, const SD(FinalizeRequest) * req)
{
    struct chassis_error err = {0};
    struct chassis_view pid = chassis_view_str(req->pid);
    const char *bearer = chassis_auth_bearer(chassis_call_metadata(call, "authorization"));
    int r = bp_sd_check_pid(pid, &err);
    if (r == 0 && bearer == NULL) {
        r = chassis_error_set(&err, CHASSIS_UNAUTHENTICATED,
                              "only process '%s' itself may end: send its token, as Initialize "
                              "or Synchronize gave it, as 'authorization: Bearer …'",
                              req->pid);
    }
    r = r == 0 ? finalize(call, &err) : r;
    if (r == CHASSIS_NOT_FOUND) { /* the key may not have arrived here */
        replica_barrier(call, finalize_refreshed);
    } else if (r != 0) {
        chassis_call_fail_error(call, &err);
    }
}

static void reply_removed(struct chassis_call *call, const void *result)
{
    SD(RemoveResponse) res = SD_INIT(REMOVE_RESPONSE);
    service_discovery_remove_reply(call, &res);
}

static void rpc_remove(struct chassis_call *call, const SD(RemoveRequest) * req)
{
    struct chassis_error err = {0};
    struct bp_sd_remove remove = {
        .actor = bp_sd_actor(call),
        .pid = chassis_view_str(req->pid),
        .reason = chassis_view_str("removed"),
        .removal = BP_SD_FINALIZED,
    };
    if (bp_sd_check_pid(remove.pid, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    replica_write(call, &bp_sd_remove_layout, &remove, reply_removed);
}

static int reply_process(struct chassis_call *call, struct chassis_txn *txn,
                         struct chassis_error *err)
{
    const SD(ReportHealthRequest) *req = chassis_call_request(call);
    struct bp_sd_process process;
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    int r = bp_sd_get(txn, chassis_view_str(req->pid), arena, &process, err);
    if (r == 0) {
        SD(ReportHealthResponse) res = SD_INIT(REPORT_HEALTH_RESPONSE);
        res.process = bp_sd_process_message(arena, &process, 0);
        service_discovery_report_health_reply(call, &res);
    }
    return r;
}

static void reply_health(struct chassis_call *call, const void *result)
{
    replica_read(call, false, reply_process);
}

static void rpc_report_health(struct chassis_call *call, const SD(ReportHealthRequest) * req)
{
    struct chassis_error err = {0};
    struct bp_sd_set_health set = {
        .actor = bp_sd_actor(call),
        .pid = chassis_view_str(req->pid),
        .reason = chassis_view_str(req->reason),
        .incarnation = req->incarnation,
        .health = (uint32_t)req->health_state,
    };
    int r = bp_sd_check_pid(set.pid, &err);
    if (r == 0 && set.reason.len > BP_SD_REASON_MAX) {
        r = chassis_error_set(&err, CHASSIS_INVALID_ARGUMENT,
                              "the reason has %zu bytes, the limit is %d", set.reason.len,
                              BP_SD_REASON_MAX);
    }
    if (r == 0 && set.health != BP_SD_HEALTHY && set.health != BP_SD_UNHEALTHY) {
        r = chassis_error_set(&err, CHASSIS_INVALID_ARGUMENT, "health_state %u is not one",
                              set.health);
    }
    if (r != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    replica_write(call, &bp_sd_set_health_layout, &set, reply_health);
}

/* --- finding --- */

int bp_sd_check_find(struct chassis_call *call, const struct bp_sd_filter *filter,
                     struct chassis_error *err)
{
    const struct access_need need = {ACCESS_FIND_SERVICES, .name = filter->text};
    return filter->type == BP_SD_FILTER_NAME ? access_check(call, &need, err)
                                             : access_begin_filter(call, need.right, err);
}

bool bp_sd_shows(struct chassis_call *call, const struct bp_sd_process *process)
{
    return access_shows(call, &(struct access_need){ACCESS_FIND_SERVICES, .name = process->name},
                        false);
}

static bool wants(struct chassis_call *call, const void *event)
{
    const struct bp_sd_process *process = &((const struct bp_sd_transition *)event)->process;
    return process->pid.len == 0 || bp_sd_shows(call, process);
}

static void rpc_watch(struct chassis_call *call, const SD(WatchRequest) * req)
{
    struct bp_sd_filter filter;
    struct chassis_error err = {0};
    if (bp_sd_filter_of(req->filter, &filter, &err) != 0 ||
        bp_sd_check_find(call, &filter, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    struct chassis_buf bytes = {0};
    bp_sd_watch_filter(&filter, &bytes);
    struct replica_watch_options options = {
        .history = &bp_sd_history,
        .filter = chassis_buf_view(&bytes),
        .begin_with_snapshot = true,
        .event_message = bp_sd_event_message,
        .wants = filter.type != BP_SD_FILTER_NAME && access_is_on(call) && !access_is_exempt(call)
                     ? wants
                     : NULL,
    };
    replica_watch(call, &options);
    chassis_buf_fini(&bytes);
}

static const struct service_discovery_handlers handlers = {
    .initialize = rpc_initialize,
    .synchronize = {.message = bp_sd_sync_message, .end = chassis_call_finish},
    .report = bp_sd_rpc_report,
    .finalize = rpc_finalize,
    .remove = rpc_remove,
    .report_health = rpc_report_health,
    .query = bp_sd_rpc_query,
    .watch = rpc_watch,
};

/* Without access rules, any client that can connect may register. Listeners are on loopback by default. Synchronize is
 * authenticated by its token. Workers verify the signatures. */
static const struct chassis_method_options options[] = {
    {.method = "Query",
     .is_public = true,
     .idempotent = true,
     .state_bytes = sizeof(struct bp_sd_query)},
    {.method = "Synchronize",
     .is_public = true,
     .runs_on = CHASSIS_ON_LOOP,
     .state_bytes = sizeof(struct bp_sd_sync),
     .prepare = bp_sd_sync_prepare,
     .prepare_each = true,
     .never_shed = true},
    {.method = "Report",
     .is_public = true,
     .runs_on = CHASSIS_ON_LOOP,
     .state_bytes = sizeof(struct bp_sd_sync),
     .prepare = bp_sd_sync_prepare,
     .never_shed = true},
    {.method = "Remove", .access = CHASSIS_ACCESS_OPERATOR},
    {.method = "Watch", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .idempotent = true},
    {.method = "Initialize", .is_public = true, .idempotent = true}, /* the nonce */
    {.method = "ReportHealth", .access = CHASSIS_ACCESS_OPERATOR},
    {.method = "Finalize", .is_public = true},
    {.method = "*", .access = CHASSIS_ACCESS_OPERATOR},
    {0},
};

struct chassis_service bp_sd_service(struct replica *replica)
{
    struct chassis_service service = service_discovery_service(&handlers, replica);
    service.options = options;
    return service;
}
