/* From the credentials of a call to its caller. */
#include <ctype.h>
#include <pthread.h>
#include <time.h>

#include "draco/catalog/model.h"
#include "draco/catalog/values.h"
#include "draco/identity/setup.h"
#include "rpc/access.h"
#include "runtime/origin.h"
#include "base/view.h"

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

int draco_caller_check(struct chassis_txn *txn, const struct draco_caller *caller,
                       struct chassis_error *err)
{
    if (caller->expires_s != 0 && time(NULL) >= caller->expires_s) {
        return REFUSE(err, "token refused: it has expired");
    }
    if (caller->token_id.len == 0) {
        return 0;
    }
    struct draco_token token;
    struct chassis_error why;
    struct chassis_arena arena;
    union record_any room;
    chassis_arena_init(&arena, &room, sizeof room, 0);
    int r = replica_store_get(txn, &draco_tokens, caller->token_id, &arena, &token, &why);
    chassis_arena_fini(&arena);
    if (r != 0 && r != CHASSIS_NOT_FOUND) {
        return chassis_error_set(err, r, "%s", why.text);
    }
    bool good = r == 0 ? !token.revoked : time(NULL) - caller->issued_s < DRACO_TOKEN_FRESH_S;
    if (!good && r != 0 && draco_identity.chassis != NULL &&
        !chassis_runtime_is_ready(draco_identity.chassis)) {
        return chassis_error_set(
            err, CHASSIS_UNAVAILABLE,
            "this instance is not ready and does not know the token: try again");
    }
    return good ? 0 : REFUSE(err, "token refused: it was revoked");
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

static bool is_tenant(struct chassis_view text)
{
    bool good = text.len != 0 && text.len <= DRACO_TENANT_MAX;
    for (size_t i = 0; good && i < text.len; i++) {
        good = isalnum(text.data[i]) || text.data[i] == '.' || text.data[i] == '-' ||
               text.data[i] == '_';
    }
    return good;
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
    if (tenants && !is_tenant(caller->tenant)) {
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
    for (size_t i = 0; r == 0 && (caller->roles & roles) == 0 && roles != 0; i++) {
        if ((roles & all_roles[i].bit) != 0) {
            r = chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                                  "this call needs the role '%s', which '%.*s' does not have",
                                  all_roles[i].name, DRACO_SHOWN(caller->user));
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

/* ---- rights ---- */

bool draco_caller_sees(const struct draco_caller *caller, struct chassis_view tenant)
{
    return (caller->roles & DRACO_OPERATOR) != 0 ||
           ((caller->roles & DRACO_CLIENT) != 0 && chassis_view_eq(caller->tenant, tenant));
}

struct chassis_view draco_caller_owner(const struct draco_caller *caller)
{
    return (caller->roles & DRACO_OPERATOR) != 0 ? chassis_view("", 0) : caller->tenant;
}

bool draco_caller_owns(const struct draco_caller *caller, const struct draco_extension *extension)
{
    return (caller->roles & DRACO_PUBLISHER) != 0 && draco_caller_sees(caller, extension->tenant);
}

/* TENANT/USER is a user of the issuer. Any other name is a process or a certificate. */
static bool is_named(const struct draco_caller *caller, struct chassis_view name)
{
    const uint8_t *slash = name.len != 0 ? memchr(name.data, '/', name.len) : NULL;
    struct chassis_view tenant =
        chassis_view(name.data, slash != NULL ? (size_t)(slash - name.data) : 0);
    if (slash == NULL || !is_tenant(tenant)) {
        return !caller->of_issuer && chassis_view_eq(name, caller->user);
    }
    return caller->of_issuer && chassis_view_eq(tenant, caller->tenant) &&
           chassis_view_eq(chassis_view(slash + 1, name.len - tenant.len - 1), caller->user);
}

bool draco_caller_may_run(const struct draco_caller *caller,
                          const struct draco_extension *extension)
{
    const struct draco_text *agents = extension->agents.items;
    bool may = (caller->roles & DRACO_OPERATOR) != 0;
    for (size_t i = 0; !may && i < caller->n_extensions; i++) {
        may = chassis_view_eq(caller->extensions[i], extension->id);
    }
    for (size_t i = 0; !may && caller->token_id.len == 0 && i < extension->agents.n; i++) {
        may = is_named(caller, agents[i].text);
    }
    return may;
}

static bool runs(const void *caller, const struct draco_extension *extension)
{
    return draco_caller_may_run(caller, extension);
}

int draco_caller_runnable(struct chassis_txn *txn, const struct draco_caller *caller,
                          struct chassis_view id_or_name, struct chassis_arena *arena,
                          struct draco_extension *ret_extension, struct chassis_error *err)
{
    /* Any tenant can publish the same name and list this agent. */
    if (!draco_is_uuid(id_or_name) &&
        draco_catalog_find_own(txn, id_or_name, caller->tenant, arena, ret_extension, NULL) == 0 &&
        runs(caller, ret_extension)) {
        return 0;
    }
    int r = draco_catalog_find(txn, id_or_name, runs, caller, arena, ret_extension, err);
    if (r == 0 && !runs(caller, ret_extension)) {
        r = chassis_error_set(
            err, CHASSIS_PERMISSION_DENIED,
            "'%.*s%s%.*s' may not run extension '%.*s': use an agent token for it, or "
            "a name in its 'agents'",
            caller->of_issuer ? (int)caller->tenant.len : 0, caller->tenant.data,
            caller->of_issuer ? "/" : "", DRACO_SHOWN(caller->user), DRACO_SHOWN(id_or_name));
    }
    return r;
}
