#include "drasi/node/access.h"

#include <stdio.h>
#include <strings.h>

#include "auth/jwt.h"
#include "runtime/origin.h"

int drs_access_load(struct drs_node *node, struct chassis_error *err)
{
    struct chassis_jwks *keys = chassis_jwks_new();
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < node->options.keys.n; i++) {
        rc = chassis_jwks_add_file(keys, node->options.keys.items[i], err);
    }
    if (rc == 0) {
        pthread_rwlock_wrlock(&node->keys_lock);
        struct chassis_jwks *former = node->keys;
        node->keys = keys;
        keys = former;
        pthread_rwlock_unlock(&node->keys_lock);
    }
    chassis_jwks_free(keys);
    return rc == 0 ? 0 : chassis_error_wrap(err, "drasi.auth.keys");
}

int drs_authenticate(struct chassis_call *call, struct drs_caller *ret_caller,
                     struct chassis_error *err)
{
    struct drs_node *node = drs_node_of(chassis_call_data(call));
    struct drs_caller caller = {.access = chassis_call_peer(call)->access};
    if (caller.access != CHASSIS_ACCESS_PUBLIC) { /* a browser lends such rights to every page */
        *ret_caller = caller;
        return chassis_runtime_check_origin(chassis_runtime_settings(node->replica.chassis), call,
                                            err);
    }
    const char *header = chassis_call_metadata(call, "authorization"),
               *issuer = node->options.issuer;
    struct chassis_jwt_rules rules = {.issuer = issuer != NULL && issuer[0] != '\0' ? issuer : NULL,
                                      .audience = "drasi",
                                      .now_s = drs_wall_ms() / 1000,
                                      .skew_s = CHASSIS_JWT_SKEW_S};
    struct chassis_jwt jwt;
    int rc = CHASSIS_UNAUTHENTICATED;
    if (header == NULL || strncasecmp(header, "bearer ", 7) != 0) {
        chassis_error_set(err, rc, "send a bearer token, or call as an operator");
    } else if (node->options.keys.n == 0) {
        chassis_error_set(err, rc,
                          "the token is of no registered process, and drasi.auth.keys is not set");
    } else if (chassis_jwt_parse(chassis_view_str(header + 7), chassis_call_arena(call), &jwt,
                                 err) == 0) {
        pthread_rwlock_rdlock(&node->keys_lock);
        rc = chassis_jwt_verify(&jwt, node->keys, &rules, err);
        pthread_rwlock_unlock(&node->keys_lock);
    }
    if (rc != 0) {
        chassis_call_set_header(call, "www-authenticate", chassis_view_str("Bearer"));
        return rc;
    }
    caller.n_scopes = chassis_jwt_list(&jwt, "scope", &caller.scopes);
    chassis_jwt_seconds(&jwt, "exp", &caller.expires_s);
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

int drs_authorize(const struct drs_caller *caller, enum drs_right right, const char *name,
                  struct chassis_error *err)
{
    char scope[SCOPE_SIZE];
    if (caller->access >=
        (right == DRS_MAY_MANAGE ? CHASSIS_ACCESS_OPERATOR : CHASSIS_ACCESS_SERVICE)) {
        return 0;
    }
    if (caller->expires_s != 0 && drs_wall_ms() / 1000 - CHASSIS_JWT_SKEW_S > caller->expires_s) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                                 "the token has expired: call again with a new one");
    }
    if (has_scope(caller, right, "*", scope) || has_scope(caller, right, name, scope)) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                             "this needs an operator, or a token with the scope '%s'", scope);
}
