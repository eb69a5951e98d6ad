/* Synchronize: the stream on which one process reports. Report is one such exchange.
 *
 * A worker validates a report and verifies its token. The loop compares it with the store,
 * proposes a change if there is one, confirms the heartbeat, and answers. The stream is held until then.
 *
 * An answer tells the process that its time to live has begun anew, and so that it keeps its leases.
 * That is true once the leader has noted the heartbeat, and a majority has then confirmed that leader.
 */
#include "auth/revocations.h"
#include "base/host_port.h"
#include "convert.h"
#include "rpc.h"
#include "rpc/access/guard.h"

enum { CONFIRM_MS = 2000 }; /* longer than a failover, and shorter than the chassis waits */

static void handle(struct bp_sd_sync *s);

/* Adds a new token when half of the current token's lifetime has passed. */
static void add_token(struct bp_sd_sync *s, SD(ClusterDetails) * m)
{
    if (!bp_sd_token_aging(s->sd, &s->claims)) {
        return;
    }
    char *token = chassis_arena_alloc(&s->arena, CHASSIS_AUTH_TOKEN_MAX);
    struct chassis_error err = {0};
    if (bp_sd_token_make(s->sd, s->report.pid, chassis_view_str(s->claims.name),
                         s->claims.incarnation, true, token, &err) != 0) {
        chassis_log_error(s->sd->log, "cannot renew a token", chassis_f_err(&err));
        return;
    }
    m->token = SD_NEW(&s->arena, token);
    m->token->id = chassis_arena_alloc(&s->arena, BP_KEY_ID_SIZE);
    bp_key_ids_signing(&s->sd->key_ids, m->token->id);
    m->token->jwt = token;
}

/* Whether the caller is the original's Go chassis, as far as a report shows it. */
static bool is_original_chassis(const struct bp_sd_sync *s)
{
    const char *nonce = s->sd->options.legacy_nonce;
    const char *agent = chassis_call_metadata(s->call, "user-agent");
    return nonce != NULL && nonce[0] != '\0' && agent != NULL &&
           chassis_view_starts_with(chassis_view_str(agent), chassis_view_str("connect-go/"));
}

/* Writes the nodes as URLs, with this node last. When its stream breaks, the original's chassis
 * tries them in that order, one every 5 s. It refuses a bare address, and has no TLS. */
static void list_nodes_as_urls(struct bp_sd_sync *s, SD(ClusterDetails) * m)
{
    struct chassis_consensus_status status;
    chassis_consensus_status(s->sd->options.consensus, &status);
    const char *own = "";
    for (unsigned i = 0; i < status.n_members; i++) {
        own = status.members[i].id == status.id ? status.members[i].name : own;
    }
    for (size_t i = 0; i < m->n_nodes; i++) {
        SD(Node) *node = m->nodes[i];
        if (strcmp(node->id, own) == 0) {
            m->nodes[i] = m->nodes[m->n_nodes - 1];
            m->nodes[m->n_nodes - 1] = node;
        }
        m->nodes[i]->address = chassis_arena_printf(&s->arena, "http://%s", m->nodes[i]->address);
    }
}

static void answer(struct bp_sd_sync *s)
{
    SD(ClusterDetails) *m = bp_sd_cluster_message(s->sd, &s->arena);
    if (is_original_chassis(s)) {
        list_nodes_as_urls(s, m);
    }
    add_token(s, m);
    m->revocations_generation = revocations_generation();
    m->access_mode = access_guard_mode(access_server_of(s->call));
    if (s->warning != NULL) {
        m->warning = chassis_arena_printf(&s->arena, "the check is ignored: %s", s->warning);
    }
    if (s->warning != NULL && s->recorded) {
        chassis_log_warn(
            s->sd->log, "the check of a process is ignored", chassis_f_view("pid", s->report.pid),
            chassis_f_str("name", s->claims.name), chassis_f_str("reason", s->warning));
    }
    if (s->unary) {
        service_discovery_report_reply(s->call, m);
        return;
    }
    (void)chassis_call_send(s->call, m); /* if the queue is full, the next answer is newer anyway */
    chassis_arena_fini(&s->arena);
    chassis_call_resume(s->call);
}

static void recorded(struct replica_step *step, const void *result, const struct chassis_error *err)
{
    struct bp_sd_sync *s = chassis_container_of(step, struct bp_sd_sync, step);
    if (err != NULL) {
        chassis_call_fail_error(s->call, err);
    } else {
        s->recorded = true;
        s->deadline_ns = 0; /* a slow disk does not use up the time for the heartbeat */
        handle(s);
    }
}

static int compare(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct bp_sd_sync *s = data;
    struct bp_sd_process process;
    int r = bp_sd_get(txn, s->report.pid, &s->arena, &process, err);
    if (r == 0 && process.incarnation != s->claims.incarnation) {
        r = chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                              "the token is of incarnation %llu, the process has %llu: "
                              "initialize again",
                              (unsigned long long)s->claims.incarnation,
                              (unsigned long long)process.incarnation);
    }
    s->same = r == 0 && bp_sd_report_is_known(&process, &s->report.details);
    return r;
}

/* The right is checked for as long as the process reports. */
static int check_right(struct bp_sd_sync *s, struct chassis_error *err)
{
    access_end_when_on(s->call); /* so the process hears of the rules at once */
    const struct access_need need = {ACCESS_REGISTER_SERVICES,
                                     .name = chassis_view_str(s->claims.name)};
    return access_check(s->call, &need, err);
}

static uint64_t term_now(const struct bp_sd_sync *s)
{
    struct chassis_consensus_status status;
    chassis_consensus_status(s->sd->options.consensus, &status);
    return status.term;
}

static void refreshed(struct replica_step *step, const void *result,
                      const struct chassis_error *err)
{
    struct bp_sd_sync *s = chassis_container_of(step, struct bp_sd_sync, step);
    if (err != NULL) {
        chassis_call_fail(s->call, err->code, "the report is not confirmed: %s", err->text);
        return;
    }
    s->refreshed = true;
    s->heartbeat = s->heartbeat == BP_SD_NOTED && s->heartbeat_term == term_now(s)
                       ? BP_SD_CONFIRMED
                       : BP_SD_UNCONFIRMED;
    handle(s);
}

/* The barriers and heartbeats share one time limit, which begins anew after a write. */
static uint64_t time_left_ms(struct bp_sd_sync *s)
{
    uint64_t now_ns = chassis_now_ns(s->sd->options.loop);
    if (s->deadline_ns == 0) {
        s->deadline_ns = now_ns + CONFIRM_MS * CHASSIS_NS_PER_MS;
    }
    return now_ns < s->deadline_ns ? (s->deadline_ns - now_ns) / CHASSIS_NS_PER_MS : 0;
}

static void refresh(struct bp_sd_sync *s)
{
    s->step = (struct replica_step){
        .done = refreshed, .call = s->call, .timeout_ms = time_left_ms(s) + 1};
    replica_step_barrier(chassis_call_data(s->call), &s->step);
}

/* If no leader has noted the heartbeat, the barrier waits for one. */
static void heartbeat_sent(struct chassis_ask *ask)
{
    struct bp_sd_sync *s = chassis_container_of(ask, struct bp_sd_sync, ask);
    struct chassis_call *call = s->call;
    chassis_buf_fini(&ask->answer);
    if (!chassis_call_ended(call)) {
        s->heartbeat = ask->status == 0 ? BP_SD_NOTED : BP_SD_UNCONFIRMED;
        refresh(s);
    }
    chassis_call_unref(call);
}

static void send_heartbeat(struct bp_sd_sync *s)
{
    if (time_left_ms(s) == 0) {
        chassis_call_fail(s->call, CHASSIS_UNAVAILABLE,
                          "the report is not confirmed: no leader has noted it");
        return;
    }
    s->heartbeat_term = term_now(s);
    chassis_call_ref(s->call);
    bp_sd_heartbeat(s->sd, s->report.pid, &s->ask, heartbeat_sent);
}

static void handle(struct bp_sd_sync *s)
{
    const struct bp_sd_options *o = &s->sd->options;
    struct chassis_error err = {0};
    int r = s->claims.process[0] != '\0'
                ? 0
                : bp_sd_authenticate(s->sd, s->token, s->report.pid, &s->claims, &err);
    r = r == 0 ? check_right(s, &err) : r;
    r = r == 0 ? replica_store_read(o->consensus, compare, s, &err) : r;
    if ((r == CHASSIS_NOT_FOUND || (r == 0 && !s->same && !s->recorded)) && !s->refreshed) {
        /* Another node may have registered the process or the key a moment ago. And a write at a
         * node that is cut off would wait for as long as the call lasts. */
        refresh(s);
    } else if (r != 0) {
        if (r == CHASSIS_NOT_FOUND && s->claims.process[0] == '\0') {
            err.code = CHASSIS_UNAUTHENTICATED; /* no node has the key that signed it */
        }
        chassis_call_fail_error(s->call, &err);
    } else if (!s->same && !s->recorded) {
        s->report.incarnation = s->claims.incarnation;
        s->step = (struct replica_step){.done = recorded, .call = s->call, .visible = true};
        replica_step_write(chassis_call_data(s->call), &s->step, &bp_sd_report_layout, &s->report);
    } else if (s->heartbeat != BP_SD_CONFIRMED) {
        send_heartbeat(s);
    } else {
        answer(s);
    }
}

static void on_end(struct chassis_call *call, void *arena)
{
    chassis_arena_fini(arena);
}

/* Nothing but its check can take a permanent process out of service, so that must not be ignored. */
static int admit_permanent(struct bp_sd_sync *s, struct chassis_error *err)
{
    if (chassis_call_peer(s->call)->access < CHASSIS_ACCESS_OPERATOR) {
        return chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                                 "draft.permanent needs the rights of an operator");
    }
    if (chassis_consensus_version(s->sd->options.consensus) < BP_SD_VERSION_FINDINGS) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "draft.permanent: not all nodes run a release that has it");
    }
    if (s->warning != NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "draft.check: %s", s->warning);
    }
    s->report.details.permanent = true;
    return 0;
}

/* Returns the value of ACCESS_METADATA for the caller. */
static struct chassis_view describe_caller(struct chassis_call *call)
{
    const struct chassis_peer *peer = chassis_call_peer(call);
    const struct access_caller caller = access_caller_of(call);
    bool has_certificate = peer->name[0] != '\0';
    if (has_certificate && peer->access == CHASSIS_ACCESS_PEER) {
        return chassis_view_str(ACCESS_CERTIFIED_PEER);
    }
    if (!has_certificate && access_is_exempt(call)) {
        return chassis_view_str("operator");
    }
    return access_name_of(&caller, ACCESS_REGISTER_SERVICES);
}

/* Switching the rules on gives the platform's roles to the callers that are noted here. A process
 * chooses its group, so it needs the right to register under that name. */
static int admit_platform(struct bp_sd_sync *s, struct chassis_error *err)
{
    const struct access_need need = {ACCESS_REGISTER_SERVICES, .name = s->report.details.group};
    int r = access_check(s->call, &need, err);
    if (r != 0) {
        return r;
    }
    const struct record_list *list = &s->report.details.metadata;
    struct bp_sd_metadata *all = (struct bp_sd_metadata *)(uintptr_t)list->items;
    bool enforces = false;
    for (size_t i = 0; i < list->n; i++) {
        if (chassis_view_is(all[i].key, ACCESS_METADATA)) {
            enforces = true;
            all[i].value = describe_caller(s->call);
        }
    }
    return enforces || access_guard_mode(access_server_of(s->call)) != ACCESS_ON
               ? 0
               : chassis_error_set(
                     err, CHASSIS_FAILED_PRECONDITION,
                     "this release cannot enforce the access rules, which are on: upgrade it");
}

static bool is_named_by_token(struct chassis_view name)
{
    return !chassis_view_starts_with(name, chassis_view_str("cert:")) &&
           !chassis_view_starts_with(name, chassis_view_str("service:"));
}

/* Notes in the metadata that a token of the rules has proved the caller. Finalize needs that. */
static void note_token(struct bp_sd_sync *s)
{
    struct record_list *list = &s->report.details.metadata;
    const struct access_caller caller =
        access_is_on(s->call) ? access_caller_of(s->call) : (struct access_caller){0};
    if (caller.n == 0 || !is_named_by_token(caller.names[0]) || list->n >= BP_SD_METADATA_MAX ||
        bp_sd_metadata_value(&s->report.details, BP_SD_BY_TOKEN_KEY).len != 0) {
        return;
    }
    struct bp_sd_metadata *all = chassis_arena_alloc(&s->arena, (list->n + 1) * sizeof *all);
    if (all == NULL) {
        return;
    }
    for (size_t i = 0; i < list->n; i++) {
        all[i] = ((const struct bp_sd_metadata *)list->items)[i];
    }
    all[list->n++] =
        (struct bp_sd_metadata){chassis_view_str(BP_SD_BY_TOKEN_KEY), chassis_view_str("true")};
    list->items = all;
}

static int admit(struct bp_sd_sync *s, struct chassis_error *err)
{
    const struct chassis_peer *peer = chassis_call_peer(s->call);
    struct bp_sd_details *details = &s->report.details;
    struct host_port from;
    struct bp_sd_sender sender = {host_port_of_peer(peer->address, &from) ? from.host : "",
                                  peer->loopback};
    int r = s->sd->admit != NULL
                ? s->sd->admit(s->sd->admit_data, details, &sender, &s->warning, err)
                : 0;
    r = r == 0 && bp_sd_is_of_platform(details) ? admit_platform(s, err) : r;
    note_token(s);
    bool permanent =
        chassis_view_eq(bp_sd_metadata_value(details, "draft.permanent"), chassis_view_str("true"));
    return r == 0 && permanent ? admit_permanent(s, err) : r;
}

int bp_sd_sync_prepare(struct chassis_call *call, const void *message, struct chassis_error *err)
{
    const SD(ClientDetails) *req = message;
    struct bp_sd_sync *s = chassis_call_state(call);
    *s = (struct bp_sd_sync){
        .call = call,
        .sd = bp_sd_of(call),
        .token = req->token,
        .report = {.actor = bp_sd_actor(call),
                   .pid = chassis_view_str(req->pid),
                   .reason = chassis_view_str("reported")},
    };
    chassis_arena_init(&s->arena, NULL, 0, 4 << 20);
    chassis_call_on_end(call, on_end, &s->arena);
    int r = bp_sd_check_pid(s->report.pid, err);
    r = r == 0 ? bp_sd_details_of(req, &s->arena, &s->report.details, err) : r;
    r = r == 0 ? admit(s, err) : r;
    if (r == 0 && strlen(s->token) >= CHASSIS_AUTH_TOKEN_MAX) {
        r = chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                              "the token has %zu bytes, the limit is %d", strlen(s->token),
                              CHASSIS_AUTH_TOKEN_MAX - 1);
    }
    /* Verified for each report, because tokens expire. The loop handles a key that is missing. */
    r = r == 0 ? bp_sd_authenticate(s->sd, s->token, s->report.pid, &s->claims, err) : r;
    return r == CHASSIS_NOT_FOUND ? 0 : r;
}

void bp_sd_sync_message(struct chassis_call *call, const SD(ClientDetails) * req)
{
    chassis_call_hold(call);
    handle(chassis_call_state(call));
}

void bp_sd_rpc_report(struct chassis_call *call, const SD(ClientDetails) * req)
{
    struct bp_sd_sync *s = chassis_call_state(call);
    s->unary = true;
    handle(s);
}
