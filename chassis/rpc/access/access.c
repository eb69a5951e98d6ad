#include "rpc/access/access.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "auth/auth.h"
#include "base/array.h"
#include "base/assert.h"
#include "base/bytes.h"
#include "base/hash.h"
#include "base/hex.h"
#include "base/prng.h"
#include "base/view.h"
#include "os/os.h"
#include "rpc/access/access_impl.h"
#include "rpc/access/actor.h"
#include "rpc/peer.h"
#include "rpc/server_impl.h"
#include "rpc/transport.h"
#include "rpc/access/guard_impl.h"

enum {
    TOKENS = 64,
    TOKEN_TTL_S = 5, /* a verified token is cached this long */
};

struct token_entry {
    uint64_t hash;
    int64_t until_s;
    char *token;
    struct chassis_auth_claims claims;
};

static char **names_copy(const char *const *names)
{
    size_t n = 0;
    while (names != NULL && names[n] != NULL) {
        n++;
    }
    char **out = chassis_base_zalloc((n + 1) * sizeof *out);
    for (size_t i = 0; i < n; i++) {
        out[i] = chassis_base_strdup(names[i]);
    }
    return out;
}

static void names_free(char **names)
{
    for (size_t i = 0; names[i] != NULL; i++) {
        free(names[i]);
    }
    free(names);
}

static bool names_have(char *const *names, const char *name)
{
    for (size_t i = 0; names[i] != NULL; i++) {
        if (strcmp(names[i], name) == 0) {
            return true;
        }
    }
    return false;
}

struct rpc_access *rpc_access_new(const struct chassis_server_options *options)
{
    struct rpc_access *a = chassis_base_zalloc(sizeof *a);
    a->keyring = keyring_new(options->cluster_secret);
    a->operators = names_copy(options->operators);
    a->peers = names_copy(options->peers);
    a->operator_loopback = options->operator_loopback;
    a->verify = options->verify_token;
    a->verify_data = options->verify_token_data;
    uint8_t id[RPC_CLOCK_ID_LEN / 2];
    chassis_base_random_bytes(id, sizeof id);
    hex_encode(id, sizeof id, a->clock_id);
    pthread_mutex_init(&a->lock, NULL);
    return a;
}

void rpc_access_distrust_loopback(struct chassis_server *server)
{
    server->access->operator_loopback = false;
    server->access->method_of_owners = NULL;
}

void rpc_access_open_to_owners(struct chassis_server *server, const char *path)
{
    server->access->method_of_owners = path;
}

void rpc_access_use_keyring(struct chassis_server *server, struct keyring *keyring)
{
    keyring_unref(server->access->keyring);
    server->access->keyring = keyring_ref(keyring);
}

void rpc_access_free(struct rpc_access *a)
{
    if (a == NULL) {
        return;
    }
    keyring_unref(a->keyring);
    names_free(a->operators);
    names_free(a->peers);
    for (int i = 0; a->tokens != NULL && i < TOKENS; i++) {
        free(a->tokens[i].token);
    }
    free(a->tokens);
    rpc_nonces_fini(&a->wall_nonces);
    rpc_nonces_fini(&a->monotonic_nonces);
    pthread_mutex_destroy(&a->lock);
    free(a);
}

/* ---- tokens ---- */

static bool token_cached(struct rpc_access *a, const char *token, uint64_t hash, int64_t now_s,
                         struct chassis_auth_claims *ret_claims)
{
    pthread_mutex_lock(&a->lock);
    struct token_entry *e = a->tokens != NULL ? &a->tokens[hash % TOKENS] : NULL;
    bool hit = e != NULL && e->token != NULL && e->hash == hash && now_s < e->until_s &&
               now_s >= e->until_s - TOKEN_TTL_S && /* the clock may have gone back */
               strcmp(e->token, token) == 0;
    if (hit) {
        *ret_claims = e->claims;
    }
    pthread_mutex_unlock(&a->lock);
    return hit;
}

static void token_keep(struct rpc_access *a, const char *token, uint64_t hash, int64_t now_s,
                       const struct chassis_auth_claims *claims)
{
    pthread_mutex_lock(&a->lock);
    if (a->tokens == NULL) {
        a->tokens = chassis_base_zalloc(TOKENS * sizeof *a->tokens);
    }
    struct token_entry *e = &a->tokens[hash % TOKENS];
    free(e->token);
    e->token = chassis_base_strdup(token);
    e->hash = hash;
    e->until_s = now_s + TOKEN_TTL_S;
    e->claims = *claims;
    pthread_mutex_unlock(&a->lock);
}

static int token_check(struct rpc_access *a, const char *token,
                       struct chassis_auth_claims *ret_claims, struct chassis_error *err)
{
    if (a->verify == NULL) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                                 "this server has no key to check a token with");
    }
    if (strlen(token) >= CHASSIS_AUTH_TOKEN_MAX) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                                 "token is longer than the limit of %d bytes",
                                 CHASSIS_AUTH_TOKEN_MAX - 1);
    }
    int64_t now_s = (int64_t)time(NULL);
    uint64_t hash = chassis_fnv1a(token, strlen(token));
    if (token_cached(a, token, hash, now_s, ret_claims)) {
        return 0;
    }
    int rc = a->verify(a->verify_data, token, ret_claims, err);
    if (rc == 0) {
        token_keep(a, token, hash, now_s, ret_claims);
    }
    return rc;
}

/* ---- the caller ---- */

static void raise(struct chassis_peer *peer, enum chassis_access access)
{
    if (access > peer->access) {
        peer->access = access;
    }
}

static const char *keep(struct chassis_call *call, const char *text)
{
    const char *kept = text != NULL ? chassis_arena_strdup(&call->arena, text) : NULL;
    return kept != NULL ? kept : "";
}

/* That of blueprint.registry.token-life. Only a token for the legacy nonce has a longer one. */
enum { TOKEN_LIFE_MAX_S = 365 * 86400 };

static void resolve_token(struct rpc_access *a, struct chassis_call *call,
                          struct chassis_view bearer, struct chassis_error *err)
{
    if (bearer.len == 0 ||
        chassis_view_starts_with(bearer, chassis_view_str(ACCESS_TOKEN_PREFIX))) {
        return;
    }
    const char *token = chassis_arena_strndup(&call->arena, bearer.data, bearer.len);
    struct chassis_auth_claims claims = {0};
    if (token == NULL || token_check(a, token, &claims, err) != 0) {
        return;
    }
    if (claims.expires_s - claims.issued_s > TOKEN_LIFE_MAX_S &&
        access_guard_mode(call->server) == ACCESS_ON) {
        chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                          "a token for the legacy nonce is not valid under access rules: restart "
                          "its service");
        return;
    }
    raise(&call->peer, CHASSIS_ACCESS_SERVICE);
    call->peer.process = keep(call, claims.process);
    call->peer.actor = keep(call, claims.name[0] != '\0' ? claims.name : claims.process);
    call->service = call->peer.actor;
}

static void resolve_actor(struct chassis_call *call)
{
    char name[CHASSIS_ACTOR_BYTES_MAX + 1];
    const char *header = chassis_call_metadata(call, CHASSIS_ACTOR_HEADER);
    if (header != NULL && rpc_actor_decode(header, name)) {
        call->peer.actor = keep(call, name);
    }
}

bool rpc_request_is_proxied(bool (*has_header)(const void *request, const char *name),
                            const void *request)
{
    /* RFC 7239, RFC 9110 7.6.3, and what proxies send by custom. */
    static const char *const of_proxies[] = {"x-forwarded-for",  "forwarded",         "via",
                                             "x-forwarded-host", "x-forwarded-proto", "x-real-ip"};
    for (size_t i = 0; i < sizeof of_proxies / sizeof of_proxies[0]; i++) {
        if (has_header(request, of_proxies[i])) {
            return true;
        }
    }
    return false;
}

bool chassis_request_is_local(const char *address,
                              bool (*has_header)(const void *request, const char *name),
                              const void *request)
{
    return rpc_peer_is_local(address) && !rpc_request_is_proxied(has_header, request);
}

static bool call_has_header(const void *request, const char *name)
{
    struct chassis_call *call = (struct chassis_call *)(uintptr_t)request;
    struct chassis_view value;
    return call->ops->header(call, name, &value);
}

static void resolve_class(struct rpc_access *a, struct chassis_call *call,
                          struct chassis_view bearer, struct chassis_error *err)
{
    struct chassis_transport_peer from = {0};
    struct chassis_peer *peer = &call->peer;
    call->ops->peer(call, &from);
    if (from.name != NULL && call_has_header(call, "x-draft-proxy")) {
        from.name = NULL; /* the certificate is that of Fuse's proxy, not of the caller */
    }
    const char *address = from.address != NULL ? from.address : "";
    *peer =
        (struct chassis_peer){.address = address,
                              .name = from.name != NULL ? from.name : "",
                              .loopback = chassis_request_is_local(address, call_has_header, call),
                              .encrypted = from.encrypted,
                              .access = CHASSIS_ACCESS_PUBLIC,
                              .process = ""};
    peer->actor = peer->name[0] != '\0' ? peer->name : peer->address;
    call->peer_known = true;
    if (call->method->intercepted && rpc_relay_resolve(call, err)) {
        return;
    }
    if (call->method->intercepted && call_has_header(call, "draft-relay")) {
        return; /* the rights of a relaying node are not those of its caller */
    }
    resolve_token(a, call, bearer, err);
    bool of_owners =
        a->method_of_owners != NULL && strcmp(a->method_of_owners, call->method->method->path) == 0;
    if ((a->operator_loopback || of_owners) && peer->loopback && !from.is_stranger) {
        raise(peer, CHASSIS_ACCESS_OPERATOR);
    }
    if (peer->name[0] != '\0' && names_have(a->operators, peer->name)) {
        raise(peer, CHASSIS_ACCESS_OPERATOR);
        call->proved_operator = true;
    }
    if (peer->name[0] != '\0' && names_have(a->peers, peer->name)) {
        raise(peer, CHASSIS_ACCESS_PEER);
    }
    const char *proof = peer->access < CHASSIS_ACCESS_PEER
                            ? chassis_call_metadata(call, CHASSIS_PROOF_HEADER)
                            : NULL;
    if (proof != NULL && rpc_access_check_proof(a, proof, call->method->method->path,
                                                (int64_t)time(NULL), err) == 0) {
        raise(peer, CHASSIS_ACCESS_PEER);
    }
    call->proved_operator = call->proved_operator || peer->access == CHASSIS_ACCESS_PEER;
}

void rpc_access_resolve(struct rpc_access *a, struct chassis_call *call, struct chassis_error *err)
{
    struct chassis_error own;
    bool rules = guard_mode(call->server) != ACCESS_OFF;
    if (rules && err == NULL) {
        err = &own;
        chassis_error_clear(err);
    }
    struct chassis_view bearer = rpc_bearer_of(call);
    resolve_class(a, call, bearer, err);
    /* A role does not let its holder act under another name. */
    bool names_actor = !call->relayed && call->peer.access >= CHASSIS_ACCESS_OPERATOR;
    if (rules) {
        rpc_guard_identify(call, bearer, err);
    }
    if (names_actor) {
        resolve_actor(call);
    }
}

int rpc_access_check(struct rpc_access *a, struct chassis_call *call, struct chassis_error *err)
{
    static const char *const how[] = {
        [CHASSIS_ACCESS_PUBLIC] = "",
        [CHASSIS_ACCESS_SERVICE] = "send the token of a registered process as a bearer token",
        [CHASSIS_ACCESS_OPERATOR] =
            ("use a client certificate that is listed, the cluster secret, or a loopback caller if "
             "configured"),
        [CHASSIS_ACCESS_PEER] = "use a client certificate of a listed node or the cluster secret",
    };
    enum chassis_access want = call->method->access;
    bool open = want == CHASSIS_ACCESS_PUBLIC && !call->method->relayed_only;
    bool names_relay = call->method->intercepted && call_has_header(call, "draft-relay");
    if (open && !names_relay) {
        return 0;
    }
    struct chassis_error why;
    chassis_error_clear(&why);
    rpc_access_resolve(a, call, &why);
    if (names_relay && why.code == CHASSIS_UNAVAILABLE) { /* the other node tries again */
        chassis_call_set_trailer(call, CHASSIS_NOT_RUN_TRAILER, chassis_view_str("1"));
        return chassis_error_set(err, why.code, "%s", why.text);
    }
    if (open) {
        return 0;
    }
    if (call->method->relayed_only && !call->relayed) {
        bool tried = why.code != 0 && names_relay;
        return chassis_error_set(
            err, CHASSIS_PERMISSION_DENIED, "'%s' is only for calls that another node relays%s%s",
            call->method->method->path, tried ? ": " : "", tried ? why.text : "");
    }
    int by_rules = want != CHASSIS_ACCESS_PEER ? rpc_guard_admit(call, err) : GUARD_BY_CLASS;
    if (by_rules != GUARD_BY_CLASS) {
        return by_rules;
    }
    if (call->peer.access >= want) {
        return 0;
    }
    int code = call->peer.access == CHASSIS_ACCESS_PUBLIC ? CHASSIS_UNAUTHENTICATED
                                                          : CHASSIS_PERMISSION_DENIED;
    if (why.code == CHASSIS_RESOURCE_EXHAUSTED) {
        code = why.code;
    }
    return chassis_error_set(err, code, "'%s' is for callers of class %s: %s%s%s",
                             call->method->method->path, rpc_access_name(want),
                             why.code != 0 ? chassis_error_text(&why) : how[want],
                             why.code != 0 ? "; " : "", why.code != 0 ? how[want] : "");
}
