#include "draco/rpc/tokens.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "draco/catalog/model.h"
#include "draco/identity/setup.h"
#include "draco/rpc/authenticate.h"
#include "draco/rpc/convert_catalog.h"
#include "proto/timestamp.h"

enum { DAY_S = 86400, USUAL_DAYS = 90, DAYS_MAX = 366 };

struct state {
    const struct draco_caller *caller;
    struct chassis_view id;
    bool with_text;
};

/* NULL: the call has ended. */
static struct state *begin(struct chassis_call *call)
{
    const struct draco_caller *caller = draco_authorize(call, DRACO_PUBLISHER);
    if (caller == NULL) {
        return NULL;
    }
    struct state *s = chassis_arena_alloc(chassis_call_answer_arena(call), sizeof *s);
    *s = (struct state){.caller = caller};
    chassis_call_set_state(call, s);
    return s;
}

static EXT(AgentToken) *message_of(struct chassis_arena *arena, const struct draco_token *token)
{
    EXT(AgentToken) *m = draco_record_message(
        arena, &draft__extensions__v1__agent_token__descriptor, &draco_token_layout, token);
    m->expires = chassis_timestamp(arena, token->expires_s * (int64_t)CHASSIS_NS_PER_S);
    return m;
}

/* Ids and tenants need no escapes. */
static int sign(struct chassis_arena *arena, const struct draco_token *token, EXT(AgentToken) *m,
                struct chassis_error *err)
{
    struct chassis_buf claims = {0}, text = {0};
    chassis_buf_printf(
        &claims,
        "{\"iss\":\"%s\",\"aud\":\"%s\",\"jti\":\"%s\",\"tid\":\"%.*s\","
        "\"iat\":%lld,\"exp\":%lld,\"extensions\":[",
        DRACO_TOKEN_ISSUER, DRACO_TOKEN_AUDIENCE, m->id, CHASSIS_VIEW_ARG(token->tenant),
        token->created_ns / (long long)CHASSIS_NS_PER_S, (long long)token->expires_s);
    for (size_t i = 0; i < m->n_extensions; i++) {
        chassis_buf_printf(&claims, "%s\"%s\"", i != 0 ? "," : "", m->extensions[i]);
    }
    chassis_buf_append_str(&claims, "]}");
    int r = draco_keys_sign_token(draco_identity.keys, chassis_buf_view(&claims), &text, err);
    m->text = chassis_arena_strndup(arena, text.data, text.len);
    chassis_buf_fini(&claims);
    chassis_buf_fini(&text);
    return r;
}

static int read_one(struct chassis_call *call, struct chassis_txn *txn, struct chassis_error *err)
{
    const struct state *s = chassis_call_state(call);
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    struct draco_token token;
    int r = replica_store_get(txn, &draco_tokens, s->id, arena, &token, err);
    if (r != 0) {
        return r;
    }
    EXT(AgentToken) *m = message_of(arena, &token);
    if (!s->with_text || (r = sign(arena, &token, m, err)) == 0) {
        chassis_call_reply(call, m);
    }
    return r;
}

static void written(struct chassis_call *call, const void *result)
{
    struct state *s = chassis_call_state(call);
    s->id = ((const struct replica_text *)result)->text;
    replica_read(call, true, read_one);
}

static bool owns(const void *caller, const struct draco_extension *extension)
{
    return draco_caller_owns(caller, extension);
}

/* An operator owns all, but a name means that of its own tenant first, as in Get. */
static int find_extension(struct chassis_call *call, struct chassis_txn *txn,
                          struct chassis_view name, struct draco_extension *ret_extension,
                          struct chassis_error *err)
{
    const struct draco_caller *caller = ((const struct state *)chassis_call_state(call))->caller;
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    int r = draco_catalog_find_own(txn, name, caller->tenant, arena, ret_extension, err);
    return r == CHASSIS_NOT_FOUND
               ? draco_catalog_find(txn, name, owns, caller, arena, ret_extension, err)
               : r;
}

static int propose_token(struct chassis_call *call, struct chassis_txn *txn,
                         struct chassis_error *err)
{
    const EXT(AgentToken) *request = chassis_call_request(call);
    const struct state *s = chassis_call_state(call);
    struct draco_text ids[DRACO_TOKEN_EXTENSIONS_MAX];
    char id[CHASSIS_UUID_SIZE];
    int64_t now_s = time(NULL);
    chassis_uuid(id);
    struct draco_token token = {.id = chassis_view_str(id),
                                .name = chassis_view_str(request->name),
                                .tenant = s->caller->tenant,
                                .extensions = {ids, request->n_extensions},
                                .expires_s = request->expires != NULL
                                                 ? request->expires->seconds
                                                 : now_s + (int64_t)USUAL_DAYS * DAY_S};
    if (token.extensions.n == 0 || token.extensions.n > DRACO_TOKEN_EXTENSIONS_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "'extensions' must name 1 to %d extensions",
                                 DRACO_TOKEN_EXTENSIONS_MAX);
    }
    if (token.expires_s <= now_s || token.expires_s > now_s + (int64_t)DAYS_MAX * DAY_S) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "'expires' must be in the future, and at most a year ahead");
    }
    for (size_t i = 0; i < token.extensions.n; i++) {
        struct draco_extension e;
        int r = find_extension(call, txn, chassis_view_str(request->extensions[i]), &e, err);
        if (r != 0 ||
            (r = draco_catalog_check_owner(&e, draco_caller_owner(s->caller), err)) != 0) {
            return r;
        }
        ids[i].text = e.id;
    }
    /* Only its own caller gets a token again by the request id. */
    char scope[DRACO_TENANT_MAX + DRACO_USER_MAX + 16];
    snprintf(scope, sizeof scope, "%u/%.*s/%.*s", s->caller->roles,
             CHASSIS_VIEW_ARG(s->caller->tenant), CHASSIS_VIEW_ARG(s->caller->user));
    replica_write_scoped(call, scope, &draco_token_layout, &token, written);
    return 0;
}

void draco_tokens_create(struct chassis_call *call, const EXT(AgentToken) *request)
{
    struct state *s = begin(call);
    if (s != NULL) {
        s->with_text = true;
        replica_read(call, false, propose_token);
    }
}

void draco_tokens_revoke(struct chassis_call *call, const EXT(AgentToken) *request)
{
    const struct state *s = begin(call);
    if (s != NULL) {
        struct draco_revoke command = {draco_caller_owner(s->caller),
                                       chassis_view_str(request->id)};
        replica_write(call, &draco_revoke_layout, &command, written);
    }
}

static int newest_first(const void *a, const void *b)
{
    const struct draco_token *x = a, *y = b;
    return (x->created_ns < y->created_ns) - (x->created_ns > y->created_ns);
}

static int read_all(struct chassis_call *call, struct chassis_txn *txn, struct chassis_error *err)
{
    const struct state *s = chassis_call_state(call);
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    EXT(ListTokensResponse) response = EXT_INIT(LIST_TOKENS_RESPONSE);
    struct chassis_buf rows = {0};
    int r = draco_tokens_read(txn, arena, &rows, err);
    struct draco_token *all = (void *)rows.data;
    size_t n = rows.len / sizeof *all;
    if (n != 0) {
        qsort(all, n, sizeof *all, newest_first);
        response.tokens = chassis_arena_alloc(arena, n * sizeof(void *));
    }
    for (size_t i = 0; i < n; i++) {
        if (!all[i].revoked && all[i].expires_s > time(NULL) &&
            draco_caller_sees(s->caller, all[i].tenant)) {
            response.tokens[response.n_tokens++] = message_of(arena, &all[i]);
        }
    }
    chassis_buf_fini(&rows);
    if (r == 0) {
        chassis_call_reply(call, &response);
    }
    return r;
}

void draco_tokens_list(struct chassis_call *call, const EXT(ListTokensRequest) *request)
{
    if (begin(call) != NULL) {
        replica_read(call, false, read_all);
    }
}
