/* The access token of a call: its scopes and claims. */
#include <time.h>

#include "auth/jose.h"
#include "base/view.h"
#include "rpc/call_impl.h"
#include "rpc/server_impl.h"
#include "rpc/access/authenticator.h"
#include "rpc/access/guard_impl.h"

const char rpc_authenticator_name[] = "authenticator";

/* Operators must reach the chassis' own methods also while the authenticator fails. */
static bool is_built_in(const char *service)
{
    return strncmp(service, "draft.process.", 14) == 0 ||
           strncmp(service, "draft.cluster.", 14) == 0 ||
           strncmp(service, "draft.access.", 13) == 0;
}

bool rpc_authenticator_sees(const struct chassis_call *call)
{
    return call->method->intercepted &&
           call->server->options.interceptors[0].name == rpc_authenticator_name &&
           !is_built_in(call->method->method->service);
}

int rpc_user_verify(struct chassis_call *call, struct chassis_error *err)
{
    const struct chassis_server_options *o = &call->server->options;
    if (call->user != NULL) {
        return time(NULL) < call->user->expires_s
                   ? 0
                   : chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                                       "token refused: it has expired");
    }
    const char *bearer = chassis_auth_bearer(chassis_call_metadata(call, "authorization"));
    if (bearer == NULL) {
        return chassis_error_set(
            err, CHASSIS_UNAUTHENTICATED,
            "this call needs an access token: send 'authorization: Bearer TOKEN'");
    }
    if (o->verify_user == NULL) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                                 "this server knows no issuer of tokens");
    }
    struct chassis_access_token *token = chassis_arena_alloc(&call->arena, sizeof *token);
    if (token == NULL) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "the call's memory limit is reached");
    }
    struct chassis_view text = chassis_view_str(bearer);
    int rc = o->verify_user(o->verify_token_data, text, &call->arena, token, err);
    call->user = rc == 0 ? token : NULL;
    return rc;
}

/* The challenges are those of RFC 6750, 3. In a stream they come too late, which is no mistake. */
int chassis_call_check_scope(struct chassis_call *call, const char *scope,
                             struct chassis_error *err)
{
    int rc = rpc_user_verify(call, err);
    if (rc == CHASSIS_UNAUTHENTICATED && rpc_authenticator_sees(call)) {
        return chassis_error_set(err, rc, "this call needs valid credentials");
    }
    if (rc == CHASSIS_UNAUTHENTICATED) {
        rpc_pairs_set(call, &call->headers, "www-authenticate", chassis_view_str("Bearer"));
    }
    if (rc == 0 && scope == NULL) {
        return chassis_error_set(err, CHASSIS_PERMISSION_DENIED, "the scope to check is NULL");
    }
    if (rc != 0 || call->user == NULL || scope[0] == '\0') {
        return rc;
    }
    for (size_t i = 0; i < call->user->n_scopes; i++) {
        if (chassis_view_is(call->user->scopes[i], scope)) {
            return 0;
        }
    }
    rpc_pairs_set(call, &call->headers, "www-authenticate",
                  chassis_view_str("Bearer error=\"insufficient_scope\""));
    return chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                             "this call needs a token with the scope '%s'", scope);
}

const char *chassis_call_claim(struct chassis_call *call, const char *name)
{
    struct chassis_view value;
    if (call->user == NULL) {
        rpc_user_verify(call, NULL);
    }
    if (call->user == NULL) {
        return NULL;
    }
    if (!chassis_jwt_text(&call->user->jwt, name, &value)) {
        value = jose_member(&call->user->jwt.claims, name);
        while (value.len != 0 && value.data[0] <= ' ') {
            value = chassis_view(value.data + 1, value.len - 1);
        }
        if (value.len == 0 || chassis_view_is(value, "null")) {
            return NULL;
        }
    }
    /* Cut at a NUL, one user's name could pass for another's. */
    bool whole = value.len == 0 || memchr(value.data, '\0', value.len) == NULL;
    return whole ? chassis_arena_text(&call->arena, value) : NULL;
}
