#include "draco/rpc/authenticate.h"

#include <pthread.h>
#include <time.h>

#include "base/view.h"
#include "draco/catalog/values.h"
#include "draco/identity/setup.h"
#include "rpc/access/access.h"
#include "runtime/origin.h"

enum {
    ALL_ROLES = DRACO_CLIENT | DRACO_PUBLISHER | DRACO_AGENT | DRACO_OPERATOR,
    VERIFIED = 1024,
    HEADERS_BYTES = 40 << 10,
};

#define REFUSE(err, ...) chassis_error_set(err, CHASSIS_UNAUTHENTICATED, __VA_ARGS__)

static const struct {
    const char *name;
    unsigned bit, gives;
} all_roles[] = {
    {"client", DRACO_CLIENT, DRACO_CLIENT},
    {"publisher", DRACO_PUBLISHER, DRACO_PUBLISHER | DRACO_CLIENT},
    {"agent", DRACO_AGENT, DRACO_AGENT},
    {"operator", DRACO_OPERATOR, ALL_ROLES},
};

/* ---- bearer tokens ---- */

/* Agent tokens whose signature was good. A signature costs more than the rest of a call. */
static struct verified {
    uint8_t hash[CHASSIS_AUTH_MAC_LEN];
    uint32_t generation; /* of the keys */
} verified[VERIFIED];
static pthread_mutex_t verified_lock = PTHREAD_MUTEX_INITIALIZER;

static int verify_agent_token(struct chassis_view token, const struct chassis_jwt *jwt,
                              struct chassis_error *err)
{
    const struct draco_identity *self = &draco_identity;
    const struct chassis_jwt_rules rules = {DRACO_TOKEN_ISSUER, DRACO_TOKEN_AUDIENCE, time(NULL),
                                            0};
    struct verified entry = {.generation = draco_keys_generation(self->keys)};
    if (!chassis_view_is(jwt->algorithm, "RS256")) { /* the same keys sign other texts as RS512 */
        return REFUSE(err, "token refused: the algorithm of an agent token is RS256");
    }
    chassis_auth_sha256(token, entry.hash);
    struct verified *slot = &verified[(entry.hash[0] << 8 | entry.hash[1]) % VERIFIED];
    pthread_mutex_lock(&verified_lock);
    bool known = memcmp(slot, &entry, sizeof entry) == 0;
    pthread_mutex_unlock(&verified_lock);
    if (known) {
        return 0;
    }
    int r = draco_keys_verify_token(self->keys, jwt, &rules, err);
    if (r == 0) {
        pthread_mutex_lock(&verified_lock);
        *slot = entry;
        pthread_mutex_unlock(&verified_lock);
    }
    return r;
}

static int check_stored(struct chassis_txn *txn, void *caller, struct chassis_error *err)
{
    return draco_caller_check(txn, caller, err);
}

static int from_agent_token(const struct chassis_jwt *jwt, struct draco_caller *caller,
                            struct chassis_error *err)
{
    if (!chassis_jwt_text(jwt, "jti", &caller->token_id) || !draco_is_uuid(caller->token_id) ||
        !chassis_jwt_text(jwt, "tid", &caller->tenant) ||
        !chassis_jwt_seconds(jwt, "iat", &caller->issued_s)) {
        return REFUSE(err, "token refused: it lacks a claim of an agent token");
    }
    caller->roles = DRACO_AGENT;
    caller->user = caller->token_id;
    caller->n_extensions = chassis_jwt_list(jwt, "extensions", &caller->extensions);
    return replica_store_read(draco_identity.consensus, check_stored, caller, err);
}

/* A text is one role, such as "tour operator". Only scopes are words. */
static bool has_role(const struct chassis_jwt *jwt, const char *claim, const char *role)
{
    struct chassis_view one;
    bool words = strcmp(claim, "scope") == 0 || strcmp(claim, "scp") == 0;
    return !words && chassis_jwt_text(jwt, claim, &one) ? chassis_view_is(one, role)
                                                        : chassis_jwt_has(jwt, claim, role);
}

static int from_oidc_token(const struct chassis_access_token *token, struct draco_caller *caller,
                           struct chassis_error *err)
{
    static const unsigned by_default[] = {[DRACO_DEFAULT_CLIENT] = DRACO_CLIENT,
                                          [DRACO_DEFAULT_NONE] = 0,
                                          [DRACO_DEFAULT_PUBLISHER] =
                                              DRACO_PUBLISHER | DRACO_CLIENT};
    const struct draco_identity_options *o = &draco_identity.options;
    const struct chassis_jwt *jwt = &token->jwt;
    bool tenants = o->tenant_claim[0] != '\0';
    if (tenants && !chassis_jwt_text(jwt, o->tenant_claim, &caller->tenant)) {
        return REFUSE(err,
                      "token refused: it has no text in the claim '%s'; for an issuer without "
                      "tenants, set draco.identity.tenant-claim to \"\"",
                      o->tenant_claim);
    }
    if (tenants && !draco_is_tenant(caller->tenant)) {
        return REFUSE(err,
                      "token refused: the claim '%s' must be a tenant of 1 to %d letters, digits, "
                      "'.', '_' and '-'",
                      o->tenant_claim, DRACO_TENANT_MAX);
    }
    if (!chassis_jwt_text(jwt, o->user_claim, &caller->user) || caller->user.len == 0 ||
        caller->user.len > DRACO_USER_MAX) {
        return REFUSE(err, "token refused: the claim '%s' must be a user of 1 to %d bytes",
                      o->user_claim, DRACO_USER_MAX);
    }
    for (size_t i = 0; i < sizeof all_roles / sizeof *all_roles; i++) {
        caller->roles |= has_role(jwt, o->roles_claim, all_roles[i].name) ? all_roles[i].gives : 0;
    }
    caller->roles =
        (caller->roles != 0 ? caller->roles : by_default[o->default_role]) | DRACO_AGENT;
    caller->of_issuer = true;
    caller->expires_s = token->expires_s;
    return 0;
}

/* ---- what the chassis has proved ---- */

static bool is_listed(struct chassis_config_list list, const char *name)
{
    bool found = false;
    for (size_t i = 0; i < list.n && !found; i++) {
        found = strcmp(list.items[i], name) == 0;
    }
    return found;
}

/* The chassis sends a process token with every call, so one that does not hold counts as none. */
static int from_peer(struct chassis_call *call, struct draco_caller *caller,
                     struct chassis_error *err)
{
    const struct chassis_peer *peer = chassis_call_peer(call);
    bool has_proof = chassis_call_metadata(call, CHASSIS_PROOF_HEADER) != NULL;
    bool has_name = peer->name[0] != '\0';
    caller->roles = ALL_ROLES;
    caller->user = chassis_view_str(has_name ? peer->name : peer->loopback ? "local" : "operator");
    if (peer->access == CHASSIS_ACCESS_PEER ||
        (has_name && is_listed(draco_identity.settings->operators, peer->name))) {
        return 0;
    }
    if (!has_name && peer->access == CHASSIS_ACCESS_OPERATOR && draco_identity.issuer == NULL) {
        return 0;
    }
    if (has_name || (peer->loopback && peer->process[0] != '\0')) {
        caller->roles = DRACO_AGENT;
        caller->user = chassis_view_str(has_name ? peer->name : peer->actor);
        return 0;
    }
    return REFUSE(err,
                  "%s: send 'authorization: Bearer TOKEN' with an agent token%s, or use a client "
                  "certificate or the cluster secret",
                  has_proof                  ? "the proof of the cluster secret does not hold"
                  : peer->process[0] != '\0' ? "a process token counts only on this machine"
                                             : "this call needs a credential",
                  draco_identity.issuer != NULL ? " or a token of the OIDC issuer" : "");
}

static int from_credentials(struct chassis_call *call, struct draco_caller *caller,
                            struct chassis_error *err)
{
    const char *header = chassis_call_metadata(call, "authorization");
    struct chassis_view issuer = {0};
    struct chassis_jwt jwt;
    int64_t incarnation;
    if (header == NULL) {
        return from_peer(call, caller, err);
    }
    const char *bearer = chassis_auth_bearer(header);
    if (bearer == NULL) {
        return REFUSE(err, "the header 'authorization' must be 'Bearer TOKEN'");
    }
    struct chassis_view token = chassis_view_str(bearer);
    int r = chassis_jwt_parse(token, chassis_call_arena(call), &jwt, err);
    if (r != 0) {
        return r;
    }
    if (!chassis_jwt_text(&jwt, "iss", &issuer) && chassis_jwt_seconds(&jwt, "inc", &incarnation)) {
        return from_peer(call, caller, err);
    }
    if (chassis_view_is(issuer, DRACO_TOKEN_ISSUER)) {
        chassis_jwt_seconds(&jwt, "exp", &caller->expires_s);
        r = verify_agent_token(token, &jwt, err);
        return r == 0 ? from_agent_token(&jwt, caller, err) : r;
    }
    if (draco_identity.issuer == NULL) {
        return REFUSE(err,
                      "token refused: it is no agent token, and draco.identity.issuer is not set");
    }
    struct chassis_access_token verified_token;
    r = chassis_verifier_check(draco_identity.issuer, token, &jwt, &verified_token, err);
    return r == 0 ? from_oidc_token(&verified_token, caller, err) : r;
}

/* An operator may act for another tenant. */
static int select_tenant(struct chassis_call *call, struct draco_caller *caller,
                         struct chassis_error *err)
{
    const char *header = chassis_call_metadata(call, "draco-tenant");
    if (header == NULL) {
        return 0;
    }
    struct chassis_view tenant = chassis_view_str(header);
    if (!draco_is_tenant(tenant)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the header 'draco-tenant' must have 1 to %d letters, digits, "
                                 "'.', '_' and '-'",
                                 DRACO_TENANT_MAX);
    }
    if (!draco_caller_sees(caller, tenant)) {
        return draco_caller_lacks(caller, "operator", err);
    }
    caller->tenant = tenant;
    return 0;
}

int draco_identify(struct chassis_call *call, unsigned roles,
                   const struct draco_caller **ret_caller, struct chassis_error *err)
{
    /* With a full arena, a header would seem to be absent. */
    const struct chassis_arena *arena = chassis_call_arena(call);
    if (arena->limit - arena->used < HEADERS_BYTES) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "the call's memory limit is reached");
    }
    struct draco_caller *caller = chassis_arena_alloc(chassis_call_arena(call), sizeof *caller);
    *caller = (struct draco_caller){.tenant = chassis_view_str("default")};
    int r = chassis_runtime_check_origin(draco_identity.settings, call, err);
    r = r == 0 ? from_credentials(call, caller, err) : r;
    if (r == CHASSIS_UNAUTHENTICATED) {
        chassis_call_set_header(call, "www-authenticate",
                                chassis_view_str("Bearer realm=\"draco\""));
    }
    if (r == 0) {
        r = select_tenant(call, caller, err);
    }
    for (size_t i = 0; r == 0 && (caller->roles & roles) == 0 && roles != 0; i++) {
        if ((roles & all_roles[i].bit) != 0) {
            r = draco_caller_lacks(caller, all_roles[i].name, err);
        }
    }
    if (r == 0) {
        *ret_caller = caller;
    }
    return r;
}

const struct draco_caller *draco_authorize(struct chassis_call *call, unsigned roles)
{
    const struct draco_caller *caller = NULL;
    struct chassis_error err;
    if (draco_identify(call, roles, &caller, &err) != 0) {
        chassis_call_fail_error(call, &err);
    }
    return caller;
}
