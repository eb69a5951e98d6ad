/* The names that a caller has proved. */
#include <time.h>

#include "auth/jwt.h"
#include "base/array.h"
#include "base/view.h"
#include "rpc/access/guard_impl.h"

enum { GROUPS_MAX = 256 };

struct naming {
    struct chassis_call *call;
    struct guard_call *gc;
    struct chassis_view *names;
};

/* A name that does not fit is left out, which gives the caller no more rights. */
static void add_name(struct naming *n, const char *kind, struct chassis_view name)
{
    size_t len = strlen(kind);
    if (name.len == 0 || len + name.len > ACCESS_TEXT_MAX ||
        memchr(name.data, '\0', name.len) != NULL) {
        return;
    }
    char *text = chassis_arena_alloc(&n->call->arena, len + name.len + 1);
    if (text != NULL) {
        memcpy(text, kind, len);
        memcpy(text + len, name.data, name.len);
        text[len + name.len] = '\0';
        n->names[n->gc->caller.n++] = chassis_view(text, len + name.len);
    }
}

static void fail(struct guard_call *gc, int code, const char *why)
{
    gc->failure = code;
    gc->why = why != NULL ? why : "the token does not hold";
}

static void fail_with(struct naming *n, const struct chassis_error *why)
{
    fail(n->gc, why->code == CHASSIS_UNAVAILABLE ? why->code : CHASSIS_UNAUTHENTICATED,
         chassis_arena_strdup(&n->call->arena, chassis_error_text(why)));
}

static const char *const REVOKED = "the token is not known: it may have been revoked";
static const char *const EXPIRED = "the token has expired";

/* In constant time. By words, because CRYPTO_memcmp would add 0.3 % to a Get. */
static bool same_token(const void *a, const void *b)
{
    uint64_t x[(ACCESS_TOKEN_LEN + 7) / 8] = {0}, y[ARRAY_LEN(x)] = {0}, differs = 0;
    memcpy(x, a, ACCESS_TOKEN_LEN);
    memcpy(y, b, ACCESS_TOKEN_LEN);
    for (size_t i = 0; i < ARRAY_LEN(x); i++) {
        differs |= x[i] ^ y[i];
    }
    return differs == 0;
}

/* Under the lock. */
static void name_token(struct rpc_guard *g, struct naming *n, struct chassis_view text)
{
    struct guard_call *gc = n->gc;
    if (g->rules == NULL || text.len != ACCESS_TOKEN_LEN) {
        fail(gc, CHASSIS_UNAUTHENTICATED, REVOKED);
        return;
    }
    size_t slot = (text.data[text.len - 1] * 16u + text.data[text.len - 2]) % GUARD_TOKENS;
    char *known = g->memory->tokens[slot].text;
    if (same_token(known, text.data)) {
        memcpy(gc->hash, g->memory->tokens[slot].hash, sizeof gc->hash);
    } else {
        chassis_auth_sha256(text, gc->hash);
        memcpy(known, text.data, text.len);
        memcpy(g->memory->tokens[slot].hash, gc->hash, sizeof gc->hash);
    }
    const struct access_token *token = access_token_by_hash(g->rules, gc->hash);
    if (token == NULL || (token->expires_s != 0 && token->expires_s <= (uint64_t)time(NULL))) {
        fail(gc, CHASSIS_UNAUTHENTICATED, token == NULL ? REVOKED : EXPIRED);
        return;
    }
    gc->has_hash = true;
    gc->expires_s = token->expires_s;
    add_name(n, "token:", token->name);
}

static bool knows_users(struct rpc_guard *g)
{
    pthread_mutex_lock(&g->lock);
    bool same =
        g->issuer != NULL && g->rules != NULL && chassis_view_is(g->rules->issuer, g->issuer);
    pthread_mutex_unlock(&g->lock);
    return same;
}

static void name_user(struct rpc_guard *g, struct naming *n)
{
    struct chassis_error err = {0};
    struct chassis_view subject = {0};
    const struct chassis_view *groups = NULL;
    if (rpc_user_verify(n->call, &err) != 0) {
        fail_with(n, &err);
        return;
    }
    const struct chassis_access_token *user = n->call->user;
    size_t n_groups = chassis_jwt_list(&user->jwt, g->groups, &groups);
    n_groups = n_groups < GROUPS_MAX ? n_groups : GROUPS_MAX;
    if (chassis_jwt_text(&user->jwt, g->groups, &subject)) { /* one name, even with a blank */
        groups = &subject;
        n_groups = 1;
    }
    struct chassis_view *names =
        chassis_arena_alloc(&n->call->arena, (n_groups + 3) * sizeof *names);
    if (names == NULL) {
        return;
    }
    n->names = names;
    struct chassis_view name = {0};
    chassis_jwt_text(&user->jwt, "sub", &name);
    add_name(n, "user:", name);
    for (size_t i = 0; i < n_groups; i++) {
        add_name(n, "group:", groups[i]);
    }
    n->gc->expires_s = (uint64_t)user->expires_s;
}

struct chassis_view rpc_bearer_of(struct chassis_call *call)
{
    struct chassis_view header;
    if (!call->ops->header(call, "authorization", &header) || header.len <= 7 ||
        strncasecmp((const char *)header.data, "Bearer ", 7) != 0) {
        return chassis_view(NULL, 0);
    }
    size_t at = 7;
    while (at < header.len && header.data[at] == ' ') {
        at++;
    }
    return chassis_view(header.data + at, header.len - at);
}

void rpc_guard_identify(struct chassis_call *call, struct chassis_view bearer,
                        const struct chassis_error *why)
{
    struct rpc_guard *g = call->server->guard;
    struct chassis_peer *peer = &call->peer;
    struct guard_call *gc =
        chassis_arena_zalloc(&call->arena, sizeof *gc + 3 * sizeof(struct chassis_view));
    if (gc == NULL) {
        return;
    }
    struct naming n = {call, gc, (struct chassis_view *)(gc + 1)};
    bearer = call->service == NULL ? bearer : chassis_view(NULL, 0);
    bool own = chassis_view_starts_with(bearer, chassis_view_str(ACCESS_TOKEN_PREFIX));
    if (bearer.len != 0 && !own && knows_users(g)) {
        name_user(g, &n);
    } else if (bearer.len != 0 && !own && why != NULL && why->code != 0) {
        fail_with(&n, why);
    }
    pthread_mutex_lock(&g->lock);
    if (own) {
        name_token(g, &n, bearer);
    }
    gc->n_of_token = gc->caller.n;
    add_name(&n, "cert:", chassis_view_str(peer->name));
    add_name(&n, "service:", chassis_view_str(call->service));
    gc->caller.names = n.names;
    gc->caller.writes = call->method->method->idempotency != CHASSIS_NO_SIDE_EFFECTS &&
                        strncmp(call->method->method->name, "GET", 3) != 0;
    gc->access = peer->access;
    call->guard = gc;
    if (guard_mode(call->server) != ACCESS_OFF) {
        peer->actor = gc->n_of_token != 0 ? (const char *)n.names[0].data : peer->actor;
        if (g->rules != NULL && peer->access < CHASSIS_ACCESS_OPERATOR &&
            access_builtin_of(g->rules, &gc->caller) == ACCESS_OPERATOR) {
            peer->access = CHASSIS_ACCESS_OPERATOR;
            gc->raised = true;
            guard_keep(call, NULL);
        }
    }
    pthread_mutex_unlock(&g->lock);
}

struct guard_call *guard_call_of(struct chassis_call *call)
{
    if (call->guard == NULL) {
        chassis_call_peer(call);
    }
    if (call->guard == NULL) { /* the rules were off when the peer was asked for */
        rpc_guard_identify(call, rpc_bearer_of(call), NULL);
    }
    return call->guard;
}

void guard_renew(const struct rpc_guard *g, struct guard_call *gc, uint64_t now_s)
{
    bool expired = gc->expires_s != 0 && gc->expires_s <= now_s;
    bool revoked =
        gc->has_hash && (g->rules == NULL || access_token_by_hash(g->rules, gc->hash) == NULL);
    if (expired || revoked) {
        gc->caller.names += gc->n_of_token;
        gc->caller.n -= gc->n_of_token;
        gc->n_of_token = gc->expires_s = 0;
        gc->has_hash = false;
        fail(gc, CHASSIS_UNAUTHENTICATED, expired ? EXPIRED : REVOKED);
    }
}

static bool is_named(const char *name, const char *kind, struct chassis_view rest)
{
    return strncmp(name, kind, strlen(kind)) == 0 && chassis_view_is(rest, name + strlen(kind));
}

bool access_guard_is_token_of(struct chassis_server *server, const char *token, const char *name)
{
    struct rpc_guard *g = server->guard;
    uint8_t hash[ACCESS_HASH_LEN];
    chassis_auth_sha256(chassis_view_str(token), hash);
    pthread_mutex_lock(&g->lock);
    const struct access_token *known =
        g->rules != NULL ? access_token_by_hash(g->rules, hash) : NULL;
    bool is = known != NULL && is_named(name, "token:", known->name);
    pthread_mutex_unlock(&g->lock);
    return is;
}

struct access_caller access_caller_of(struct chassis_call *call)
{
    struct guard_call *gc = guard_call_of(call);
    pthread_mutex_lock(&call->server->guard->lock);
    struct access_caller caller = gc != NULL ? gc->caller : (struct access_caller){0};
    pthread_mutex_unlock(&call->server->guard->lock);
    return caller;
}

const char *rpc_access_name(enum chassis_access access)
{
    static const char *const names[] = {"public", "service", "operator", "peer"};
    return (size_t)access < ARRAY_LEN(names) ? names[access] : "unknown";
}
