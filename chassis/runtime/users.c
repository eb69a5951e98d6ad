/* The stage of users: the issuer whose access tokens a service accepts. */
#include "config/keys.h"
#include "runtime/internal.h"
#include "verifier/verifier.h"
#include "rpc/access/guard.h"
#include "runtime/access.h"

/* clang-format off */
#define KEYS(KEY) \
    KEY(issuer, STRING, "service.identity.issuer", NULL, "Issuer of the access tokens that methods with a scope demand.") \
    KEY(audiences, LIST, "service.identity.audience", NULL, "Audiences, of which those tokens must have one; required with an issuer.") \
    KEY(jwks, LIST, "service.identity.jwks", NULL, "Files or URLs of the issuer's public keys; default: what its OpenID configuration names.") \
    KEY(ca, STRING, "service.identity.ca", NULL, "PEM file of further authorities for the issuer's URLs.") \
    KEY(tenants, LIST, "service.identity.tenants", NULL, "Values of the claim tid that are accepted; none = all, but an issuer that stands for many tenants needs a list.") \
    KEY(scope_claim, STRING, "service.identity.scope_claim", NULL, "Claim with the scopes; default: scope, else scp.") \
    KEY(groups_claim, STRING, "service.identity.groups_claim", "groups", "Claim with the groups of a user, for access rules.") \
    KEY(id_tokens, BOOL, "service.identity.id_tokens", "false", "Accept ID tokens too, for an issuer whose access tokens look like them.") \
    KEY(strict_type, BOOL, "service.identity.strict_type", "false", "Accept only tokens of the type at+jwt (RFC 9068).")
/* clang-format on */
CONFIG_KEYS(config, KEYS);

static bool is_set(const char *value)
{
    return value != NULL && value[0] != '\0';
}

static bool issuer_asked(void *verifier)
{
    return chassis_verifier_tried(verifier);
}

/* Another instance would have the same trouble, and other credentials still work. */
static enum chassis_check_state check_issuer(void *verifier, struct chassis_buf *ret_why)
{
    struct chassis_error why = {0};
    if (chassis_verifier_problem(verifier, &why) == 0) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_append_str(ret_why, why.text);
    return CHASSIS_CHECK_DEGRADED;
}

void users_name_issuer(struct chassis *c)
{
    if (c->server != NULL) {
        access_guard_set_issuer(c->server, c->issuer, config.groups_claim);
    }
}

int chassis_runtime_verifier_start(struct chassis *c,
                                   const struct chassis_verifier_options *options,
                                   struct chassis_verifier **ret_verifier,
                                   struct chassis_error *err)
{
    CHASSIS_ASSERT(c->verifier == NULL);
    if (c->validation.only_checks) {
        return chassis_verifier_validate(options, err);
    }
    int rc = chassis_verifier_start(options, &c->verifier, err);
    if (rc == 0) {
        chassis_with_readiness(c, "issuer_asked", issuer_asked, c->verifier);
        chassis_with_check(c, "issuer", check_issuer, c->verifier);
        *ret_verifier = c->verifier;
        c->issuer = options->issuer;
        users_name_issuer(c);
    }
    return rc;
}

int stage_users(struct chassis *c, struct chassis_error *err)
{
    if (!is_set(config.issuer) && config.audiences.n == 0 && config.jwks.n == 0) {
        return 0;
    }
    if (c->platform && (strcmp(c->name, "draco") == 0 || strcmp(c->name, "drasi") == 0)) {
        chassis_log_warn(
            c->log,
            "service.identity has no effect on a service with keys of its own for an issuer");
        return 0;
    }
    if (!is_set(config.issuer)) {
        return chassis_error_set(err, CHASSIS_CONFIG, "service.identity.issuer is not set");
    }
    const struct chassis_verifier_options options = {
        .name = "service.identity",
        .issuer = config.issuer,
        .audiences = config.audiences,
        .keys = config.jwks,
        .keys_name = "jwks",
        .ca = config.ca,
        .tenants = config.tenants,
        .scope_claim = config.scope_claim,
        .strict_type = config.strict_type,
        .id_tokens = config.id_tokens,
    };
    struct chassis_verifier *verifier;
    return chassis_runtime_verifier_start(c, &options, &verifier, err);
}

int runtime_validate_issuer(struct chassis *c, void *data, struct chassis_error *err)
{
    return stage_users(c, err);
}

void unstage_users(struct chassis *c)
{
    chassis_verifier_stop(c->verifier);
    c->verifier = NULL;
}

int users_verify(void *data, struct chassis_view text, struct chassis_arena *arena,
                 struct chassis_access_token *ret_token, struct chassis_error *err)
{
    struct chassis *c = data;
    struct chassis_jwt jwt;
    if (c->verifier == NULL) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                                 "token refused: service.identity.issuer is not set");
    }
    int rc = chassis_jwt_parse(text, arena, &jwt, err);
    return rc == 0 ? chassis_verifier_check(c->verifier, text, &jwt, ret_token, err) : rc;
}
