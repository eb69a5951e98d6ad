#include "drasi/rpc/access.h"

#include <stdio.h>

#include "rpc/access/guard.h"
#include "runtime/origin.h"
#include "verifier/verifier.h"

static int verify_token(struct drs_node *node, struct chassis_call *call,
                        struct chassis_access_token *ret_token, struct chassis_error *err)
{
    const char *bearer = chassis_auth_bearer(chassis_call_metadata(call, "authorization"));
    struct chassis_jwt jwt;
    if (bearer == NULL) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                                 "send a bearer token, or call as an operator");
    }
    if (node->verifier == NULL) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                                 "the token is of no registered process, and drasi.auth.keys is "
                                 "not set, nor a URL in drasi.auth.issuer");
    }
    struct chassis_view text = chassis_view_str(bearer);
    int rc = chassis_jwt_parse(text, chassis_call_arena(call), &jwt, err);
    return rc == 0 ? chassis_verifier_check(node->verifier, text, &jwt, ret_token, err) : rc;
}

int drs_authenticate(struct chassis_call *call, struct drs_caller *ret_caller,
                     struct chassis_error *err)
{
    struct drs_node *node = drs_node_of(chassis_call_data(call));
    struct drs_caller caller = {.access = chassis_call_peer(call)->access};
    if (caller.access == CHASSIS_ACCESS_SERVICE && access_is_on(call)) {
        caller.process_call = call;
    }
    if (caller.access != CHASSIS_ACCESS_PUBLIC) { /* a browser lends such rights to every page */
        *ret_caller = caller;
        return chassis_runtime_check_origin(chassis_runtime_settings(node->replica.chassis), call,
                                            err);
    }
    struct chassis_access_token token = {0};
    int rc = verify_token(node, call, &token, err);
    if (rc == CHASSIS_UNAUTHENTICATED) {
        chassis_call_set_header(call, "www-authenticate", chassis_view_str("Bearer"));
    }
    if (rc != 0) {
        return rc;
    }
    caller.scopes = token.scopes;
    caller.n_scopes = token.n_scopes;
    caller.expires_s = token.expires_s;
    *ret_caller = caller;
    return 0;
}

enum { SCOPE_SIZE = DRS_RESOURCE_NAME_MAX + 32 };

static bool has_scope(const struct drs_caller *caller, enum drs_right right, const char *name,
                      char scope[SCOPE_SIZE])
{
    if (right == DRS_MAY_MANAGE) {
        snprintf(scope, SCOPE_SIZE, "manage");
    } else {
        snprintf(scope, SCOPE_SIZE, right == DRS_MAY_READ ? "query:%s:read" : "source:%s:write",
                 name);
    }
    for (size_t i = 0; i < caller->n_scopes; i++) {
        if (chassis_view_is(caller->scopes[i], scope)) {
            return true;
        }
    }
    return false;
}

bool drs_needs_source_rights(const struct drs_caller *caller)
{
    return caller->process_call != NULL &&
           access_guard_is_strict(access_server_of(caller->process_call));
}

void drs_source_need_init(struct drs_source_need *need, enum access_right right,
                          struct chassis_view source)
{
    snprintf(need->stream, sizeof need->stream, "drasi.%.*s", CHASSIS_VIEW_ARG(source));
    need->need = (struct access_need){right, .name = chassis_view_str(need->stream)};
}

int drs_authorize(const struct drs_caller *caller, enum drs_right right, const char *name,
                  struct chassis_error *err)
{
    char scope[SCOPE_SIZE];
    if (right == DRS_MAY_WRITE && drs_needs_source_rights(caller)) {
        struct drs_source_need source = {0};
        drs_source_need_init(&source, ACCESS_PRODUCE_STREAMS, chassis_view_str(name));
        return access_check(caller->process_call, &source.need, err);
    }
    if (caller->access >=
        (right == DRS_MAY_MANAGE ? CHASSIS_ACCESS_OPERATOR : CHASSIS_ACCESS_SERVICE)) {
        return 0;
    }
    if (caller->expires_s != 0 && drs_wall_ms() / 1000 > caller->expires_s) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                                 "the token has expired: call again with a new one");
    }
    if (has_scope(caller, right, "*", scope) || has_scope(caller, right, name, scope)) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                             "this needs an operator, or a token with the scope '%s'", scope);
}
