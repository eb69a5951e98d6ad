#include "rpc.h"

#include <time.h>

#include "../key_value/convert.h"
#include "../machine.h"
#include "../service_discovery/convert.h"
#include "../service_discovery/model.h"
#include "base/hex.h"
#include "base/prng.h"
#include "base/view.h"
#include "controller.h"
#include "platform.h"
#include "proto/message.h"
#include "rpc/access/guard.h"
#include "runtime/runtime.h"

enum { LIFE_MAX_S = 50 * 365 * 86400 };

static struct chassis_server *server_of(struct chassis_call *call)
{
    return chassis_runtime_server(((struct replica *)chassis_call_data(call))->chassis);
}

int bp_access_read_rules(struct chassis_txn *txn, struct access_rules **ret_rules,
                         struct chassis_error *err)
{
    struct chassis_view encoded;
    uint64_t revision;
    int r = bp_rules_get(txn, &encoded, &revision, err);
    return r == 0 ? access_rules_parse(encoded, ret_rules, err) : r;
}

/* ---- reading ---- */

static void rpc_get_mode(struct chassis_call *call, const AC(GetModeRequest) * req)
{
    AC(GetModeResponse) res = AC_INIT(GET_MODE_RESPONSE);
    res.mode = (AC(Mode))access_guard_mode(server_of(call));
    access_service_get_mode_reply(call, &res);
}

static int run_get(struct chassis_call *call, struct chassis_txn *txn, struct chassis_error *err)
{
    AC(GetRulesResponse) res = AC_INIT(GET_RULES_RESPONSE);
    struct chassis_view encoded;
    int r = bp_rules_get(txn, &encoded, &res.revision, err);
    r = r == 0 ? draft__access__v1__rules__decode(encoded, chassis_call_answer_arena(call),
                                                  &res.rules, err)
               : r;
    if (r == 0) {
        access_service_get_rules_reply(call, &res);
    }
    return r;
}

static void rpc_get_rules(struct chassis_call *call, const AC(GetRulesRequest) * req)
{
    replica_read(call, false, run_get);
}

/* ---- changing ---- */

/* The state of a call that changes the rules. */
struct changing {
    void *response;
    uint64_t *revision; /* in the response; may be NULL */
};

/* This node enforces the change before it answers. */
static int reply_changed(struct chassis_call *call, struct chassis_txn *txn,
                         struct chassis_error *err)
{
    int r = bp_rules_follow(&bp_of(chassis_call_data(call))->rules, txn, err);
    if (r == 0) {
        chassis_call_reply(call, ((struct changing *)chassis_call_state(call))->response);
    }
    return r;
}

static void changed(struct chassis_call *call, const void *result)
{
    struct changing *c = chassis_call_state(call);
    if (c->revision != NULL) {
        *c->revision = ((const struct bp_access_result *)result)->revision;
    }
    replica_read(call, true, reply_changed);
}

static void *new_response(struct chassis_call *call)
{
    struct changing *c = chassis_call_state(call);
    c->response =
        chassis_message_new(chassis_call_answer_arena(call),
                            chassis_message_descriptor(chassis_call_method(call)->response));
    return c->response;
}

static bool cluster_is_ready(struct chassis_call *call)
{
    const struct replica *replica = chassis_call_data(call);
    if (chassis_consensus_version(replica->consensus) >= BP_VERSION_ACCESS) {
        return true;
    }
    chassis_call_fail(call, CHASSIS_FAILED_PRECONDITION,
                      "a node of Blueprint is of an older release, which cannot enforce access "
                      "rules, or has not been seen since the upgrade: upgrade and start all nodes");
    return false;
}

/* Frees both. */
static void submit(struct chassis_call *call, struct chassis_buf *add, struct chassis_buf *remove,
                   bool sets_mode)
{
    const struct bp_access_change command = {bp_kv_actor(call), chassis_buf_view(add),
                                             chassis_buf_view(remove), sets_mode};
    if (cluster_is_ready(call)) {
        replica_write(call, &bp_access_change_layout, &command, changed);
    }
    chassis_buf_fini(add);
    chassis_buf_fini(remove);
}

static AC(Binding) * *convert_bindings(struct chassis_call *call, const struct access_rules *rules)
{
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    AC(Binding) **all = chassis_arena_alloc(arena, (rules->n_bindings + 1) * sizeof *all);
    for (size_t i = 0; i < rules->n_bindings; i++) {
        all[i] = chassis_message_new(arena, &draft__access__v1__binding__descriptor);
        all[i]->role = chassis_arena_text(arena, rules->bindings[i].role);
        all[i]->caller = chassis_arena_text(arena, rules->bindings[i].caller);
    }
    return all;
}

static int run_set_mode(struct chassis_call *call, struct chassis_txn *txn,
                        struct chassis_error *err)
{
    const AC(SetModeRequest) *req = chassis_call_request(call);
    struct chassis_view stream = chassis_view_str(bp_access_change_stream(chassis_call_data(call)));
    struct access_rules add = {
        .mode = (enum access_mode)req->mode, .change_streams = &stream, .n_change_streams = 1};
    struct access_rules remove = {0}, *rules = NULL;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    int r = bp_access_read_rules(txn, &rules, err);
    if (r == 0 && add.mode != ACCESS_OFF) {
        r = bp_access_platform_roles(txn, rules, &arena, &add, &remove, err);
    }
    if (r == 0) {
        struct chassis_buf added = {0}, removed = {0};
        AC(SetModeResponse) *res = new_response(call);
        ((struct changing *)chassis_call_state(call))->revision = &res->revision;
        res->bindings = convert_bindings(call, &add);
        res->n_bindings = add.n_bindings;
        res->unbound = convert_bindings(call, &remove);
        res->n_unbound = remove.n_bindings;
        access_rules_encode(&add, &added);
        access_rules_encode(&remove, &removed);
        submit(call, &added, &removed, true);
    }
    access_rules_free(rules);
    chassis_arena_fini(&arena);
    return r;
}

static void rpc_set_mode(struct chassis_call *call, const AC(SetModeRequest) * req)
{
    if ((unsigned)req->mode > ACCESS_ON) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT, "mode %d is not known", req->mode);
    } else if (cluster_is_ready(call)) {
        replica_read(call, false, run_set_mode);
    }
}

static bool binds_users(const AC(ChangeRulesRequest) * req)
{
    for (size_t i = 0; i < req->n_bind; i++) {
        const char *caller = req->bind[i]->caller;
        if (strncmp(caller, "user:", 5) == 0 || strncmp(caller, "group:", 6) == 0) {
            return true;
        }
    }
    return false;
}

static bool grants_newer_right(struct chassis_call *call, const AC(ChangeRulesRequest) * req)
{
    const struct replica *replica = chassis_call_data(call);
    for (size_t i = 0; i < req->n_grant; i++) {
        if ((enum access_right)req->grant[i]->right == ACCESS_EXPOSE_SERVICES) {
            return chassis_consensus_version(replica->consensus) < BP_VERSION_EXPOSE;
        }
    }
    return false;
}

static void rpc_change_rules(struct chassis_call *call, const AC(ChangeRulesRequest) * req)
{
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    AC(Rules) add = AC_INIT(RULES), remove = AC_INIT(RULES);
    const char *issuer = access_guard_issuer(server_of(call));
    if (binds_users(req) && issuer == NULL) {
        chassis_call_fail(call, CHASSIS_FAILED_PRECONDITION,
                          "users and groups need an issuer: set service.identity.issuer and "
                          "service.identity.audience of Blueprint, Catalyst and Fuse");
        return;
    }
    if (grants_newer_right(call, req)) {
        chassis_call_fail(call, CHASSIS_FAILED_PRECONDITION,
                          "the right 'expose' needs release 0.8.0 on all nodes of Blueprint: "
                          "finish the upgrade");
        return;
    }
    add.issuer = binds_users(req) ? chassis_arena_strdup(arena, issuer) : add.issuer;
    add.permissions = req->grant;
    add.n_permissions = req->n_grant;
    add.bindings = req->bind;
    add.n_bindings = req->n_bind;
    remove.permissions = req->revoke;
    remove.n_permissions = req->n_revoke;
    remove.bindings = req->unbind;
    remove.n_bindings = req->n_unbind;
    remove.tokens = chassis_arena_alloc(arena, (req->n_revoke_tokens + 1) * sizeof *remove.tokens);
    for (size_t i = 0; i < req->n_revoke_tokens; i++) {
        AC(Token) *token = chassis_message_new(arena, &draft__access__v1__token__descriptor);
        token->name = req->revoke_tokens[i];
        remove.tokens[remove.n_tokens++] = token;
    }
    struct chassis_buf added = {0}, removed = {0};
    AC(ChangeRulesResponse) *res = new_response(call);
    ((struct changing *)chassis_call_state(call))->revision = &res->revision;
    draft__access__v1__rules__encode(&add, &added);
    draft__access__v1__rules__encode(&remove, &removed);
    submit(call, &added, &removed, false);
}

static void rpc_create_token(struct chassis_call *call, const AC(CreateTokenRequest) * req)
{
    enum { PREFIX_LEN = sizeof ACCESS_TOKEN_PREFIX - 1 };
    uint8_t random[(ACCESS_TOKEN_LEN - PREFIX_LEN) / 2], hash[ACCESS_HASH_LEN];
    if (req->life_s > LIFE_MAX_S || chassis_call_metadata(call, "draft-request-id") != NULL) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT, "%s",
                          req->life_s > LIFE_MAX_S
                              ? "a token lives 50 years at most; 0 stands for ever"
                              : "a token is shown once, so this call takes no draft-request-id");
        return;
    }
    AC(CreateTokenResponse) *res = new_response(call);
    res->token = chassis_arena_alloc(chassis_call_answer_arena(call), ACCESS_TOKEN_LEN + 1);
    res->expires_s = req->life_s != 0 ? (uint64_t)time(NULL) + req->life_s : 0;
    chassis_base_random_bytes(random, sizeof random);
    memcpy(res->token, ACCESS_TOKEN_PREFIX, PREFIX_LEN);
    hex_encode(random, sizeof random, res->token + PREFIX_LEN);
    chassis_auth_sha256(chassis_view_str(res->token), hash);
    struct access_token token = {chassis_view_str(req->name), chassis_view(hash, sizeof hash),
                                 res->expires_s};
    struct chassis_buf add = {0}, nothing = {0};
    access_rules_encode(&(struct access_rules){.tokens = &token, .n_tokens = 1}, &add);
    submit(call, &add, &nothing, false);
}

/* ---- denials ---- */

static void reply_empty(struct chassis_call *call, const void *result)
{
    chassis_call_reply_bytes(call, chassis_view_str(""));
}

static void rpc_clear_denials(struct chassis_call *call, const AC(ClearDenialsRequest) * req)
{
    if (cluster_is_ready(call)) {
        replica_write(call, &bp_access_denials_layout,
                      &(struct bp_access_denials){bp_kv_actor(call), .clear = true}, reply_empty);
    }
}

/* The state of ReportDenials. */
struct reporting {
    bool proved[ACCESS_REPORT_MAX]; /* the denial has the token of its caller */
};

/* A service may have the token of an earlier release's process. But a process of the platform says
 * whether it has registered by a certificate, and then only such a right shows who calls. */
static bool is_platform_caller(struct chassis_call *call, const struct bp_sd_process *p)
{
    if (!bp_sd_is_of_platform(&p->details)) {
        return false;
    }
    return access_is_certified(bp_sd_metadata_value(&p->details, ACCESS_METADATA))
               ? access_passes(call,
                               &(struct access_need){ACCESS_REGISTER_SERVICES, .name = p->name})
               : access_is_holder(call, p->name);
}

/* Operators grant what the denials name. So a service that checks only who may call it must not
 * report anything else, nor callers that it has not met. */
static int check_reporter(struct chassis_call *call, struct chassis_txn *txn, bool *ret_trusted,
                          struct chassis_error *err)
{
    const AC(ReportDenialsRequest) *req = chassis_call_request(call);
    const struct chassis_peer *peer = chassis_call_peer(call);
    struct bp_sd_process p;
    if (peer->access >= CHASSIS_ACCESS_OPERATOR) {
        *ret_trusted = true;
        return 0;
    }
    int r =
        bp_sd_get(txn, chassis_view_str(peer->process), chassis_call_answer_arena(call), &p, err);
    *ret_trusted = r == 0 && is_platform_caller(call, &p);
    for (size_t i = 0; r == 0 && !*ret_trusted && i < req->n_denials; i++) {
        const AC(Denial) *d = req->denials[i];
        if ((enum access_right)d->right != ACCESS_CALL_SERVICES || d->type[0] != '\0' ||
            !chassis_view_is(p.name, d->pattern) || strchr(d->pattern, '*') != NULL) {
            r = chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                                  "service '%.*s' may report only denials of calls to itself",
                                  CHASSIS_VIEW_ARG(p.name));
        }
    }
    return r;
}

/* The denials that are believed, without their tokens. */
static void encode_report(struct chassis_call *call, bool trusted, struct chassis_buf *out)
{
    const AC(ReportDenialsRequest) *req = chassis_call_request(call);
    const struct reporting *state = chassis_call_state(call);
    for (size_t i = 0; i < req->n_denials; i++) {
        AC(ReportDenialsRequest) report = AC_INIT(REPORT_DENIALS_REQUEST);
        AC(Denial) denial = AC_INIT(DENIAL), *one = &denial;
        denial.caller = req->denials[i]->caller;
        denial.right = req->denials[i]->right;
        denial.pattern = req->denials[i]->pattern;
        denial.type = req->denials[i]->type;
        report.denials = &one;
        report.n_denials = trusted || state->proved[i];
        draft__access__v1__report_denials_request__encode(&report, out);
    }
}

/* A report that adds nothing stays out of the log. */
static int run_report(struct chassis_call *call, struct chassis_txn *txn, struct chassis_error *err)
{
    struct chassis_buf report = {0};
    struct bp_denial_keys keys = {0};
    struct access_rules *rules = NULL;
    bool trusted;
    int r = check_reporter(call, txn, &trusted, err);
    encode_report(call, trusted, &report);
    const struct bp_access_denials command = {bp_kv_actor(call),
                                              .report = chassis_buf_view(&report)};
    r = r == 0 ? bp_access_read_rules(txn, &rules, err) : r;
    r = r == 0 ? bp_denial_keys_read(txn, &keys, err) : r;
    if (r == 0 && bp_denials_have_news(&keys, rules, command.report)) {
        replica_write(call, &bp_access_denials_layout, &command, reply_empty);
    } else if (r == 0) {
        reply_empty(call, NULL);
    }
    bp_denial_keys_fini(&keys);
    access_rules_free(rules);
    chassis_buf_fini(&report);
    return r;
}

/* The token of a process is a proof whatever its audience, which is the reporter. */
static bool has_token_of_caller(struct chassis_call *call, const AC(Denial) * d)
{
    static const char kind[] = "service:";
    struct chassis_auth_claims claims;
    if (strncmp(d->caller, kind, strlen(kind)) != 0) {
        return access_guard_is_token_of(server_of(call), d->token, d->caller);
    }
    return bp_sd_token_check(bp_sd_of(call), d->token, &claims, &(struct chassis_error){0}) == 0 &&
           strcmp(claims.name, d->caller + strlen(kind)) == 0;
}

/* Not of class service, which would ask for the right `call`. */
static void rpc_report_denials(struct chassis_call *call, const AC(ReportDenialsRequest) * req)
{
    if (access_guard_mode(server_of(call)) == ACCESS_OFF) { /* a late report needs no repeating */
        reply_empty(call, NULL);
    } else if (chassis_call_peer(call)->access < CHASSIS_ACCESS_SERVICE) {
        chassis_call_fail(call, CHASSIS_PERMISSION_DENIED,
                          "only a registered process reports denials");
    } else if (req->n_denials > ACCESS_REPORT_MAX) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT, "%zu denials, the limit is %d",
                          req->n_denials, ACCESS_REPORT_MAX);
    } else {
        struct reporting *state = chassis_call_state(call);
        for (size_t i = 0; i < req->n_denials; i++) {
            state->proved[i] = has_token_of_caller(call, req->denials[i]);
        }
        replica_read(call, false, run_report);
    }
}

/* It needs no right, since the new token can do less than the one that the caller has. */
static void rpc_exchange_token(struct chassis_call *call, const AC(ExchangeTokenRequest) * req)
{
    const char *own = chassis_auth_bearer(chassis_call_metadata(call, "authorization"));
    char token[CHASSIS_AUTH_TOKEN_MAX];
    struct chassis_error err = {0};
    int r = own != NULL
                ? bp_sd_exchange_token(bp_sd_of(call), own, req->audience, token, &err)
                : chassis_error_set(&err, CHASSIS_UNAUTHENTICATED,
                                    "send the token of a registered process as a bearer token");
    if (r != 0) {
        /* CHASSIS_NOT_FOUND is about the key that has signed the token. */
        err.code = r == CHASSIS_NOT_FOUND ? CHASSIS_UNAUTHENTICATED : r;
        chassis_call_fail_error(call, &err);
        return;
    }
    AC(ExchangeTokenResponse) res = AC_INIT(EXCHANGE_TOKEN_RESPONSE);
    res.token = token;
    access_service_exchange_token_reply(call, &res);
}

static const struct access_service_handlers handlers = {
    .get_mode = rpc_get_mode,
    .set_mode = rpc_set_mode,
    .get_rules = rpc_get_rules,
    .change_rules = rpc_change_rules,
    .create_token = rpc_create_token,
    .check = bp_access_rpc_check,
    .list_denials = bp_access_rpc_list_denials,
    .clear_denials = rpc_clear_denials,
    .report_denials = rpc_report_denials,
    .exchange_token = rpc_exchange_token,
};

static const struct chassis_method_options options[] = {
    {.method = "GetMode", .is_public = true, .rare = true},
    {.method = "ExchangeToken", .is_public = true, .rare = true},
    {.method = "ReportDenials",
     .is_public = true,
     .rare = true,
     .state_bytes = sizeof(struct reporting)},
    {.method = "*",
     .access = CHASSIS_ACCESS_OPERATOR,
     .rare = true,
     .state_bytes = sizeof(struct changing)},
    {0},
};

void bp_access_setup(struct chassis *c, struct replica *replica)
{
    struct chassis_service service = access_service_service(&handlers, replica);
    service.options = options;
    chassis_with_rpc_handler(c, service);
}
