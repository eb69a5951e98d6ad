/* The configuration and state of identity, for this folder and
 * for the calls in rpc/ that check and make tokens.
 *
 * Threads: the thread `identity` reads key files and chooses the signing key. The rest
 * is constant from the start on, or has a lock.
 */
#ifndef DRACO_IDENTITY_SETUP_H
#define DRACO_IDENTITY_SETUP_H

#include "config/keys.h"
#include "draco/identity/model.h"
#include "verifier/verifier.h"

#define DRACO_TOKEN_ISSUER   "draco"
#define DRACO_TOKEN_AUDIENCE "draco-agent"

enum draco_default_role { DRACO_DEFAULT_CLIENT, DRACO_DEFAULT_NONE, DRACO_DEFAULT_PUBLISHER };

/* clang-format off */
#define DRACO_IDENTITY_KEYS(KEY) \
    KEY(directory, STRING, "draco.keys", "", "Directory of the signing keys; default: keys in the data directory.") \
    KEY(issuer, STRING, "draco.identity.issuer", "", "Issuer that OIDC tokens must have. With one, callers on this machine need a credential, too.") \
    KEY(audience, STRING, "draco.identity.audience", "", "Audience that OIDC tokens must have; required with an issuer.") \
    KEY(jwks, STRING, "draco.identity.jwks", "", "File or URL of the issuer's public keys; default: what its OpenID configuration names.") \
    KEY(tenant_claim, STRING, "draco.identity.tenant-claim", "tid", "Claim with the tenant; empty = all callers are of the tenant default.") \
    KEY(user_claim, STRING, "draco.identity.user-claim", "sub", "Claim with the user.") \
    KEY(roles_claim, STRING, "draco.identity.roles-claim", "roles", "Claim with the roles; a nested one as realm_access.roles.") \
    KEY(default_role, ENUM, "draco.identity.default-role", "client", "Role of a token whose claim names none.", .choices = CONFIG_CHOICES("client", "none", "publisher")) /* enum draco_default_role */ \
    KEY(ca, STRING, "draco.identity.ca", "", "PEM file of further authorities for the issuer's URLs.") \
    KEY(tenants, LIST, "draco.identity.tenants", NULL, "Values of the claim tid that are accepted; none = all, but an issuer that stands for many tenants needs a list.") \
    KEY(id_tokens, BOOL, "draco.identity.id-tokens", "false", "Accept ID tokens too, for an issuer whose access tokens look like them.") \
    KEY(strict_type, BOOL, "draco.identity.strict-type", "false", "Accept only OIDC tokens of the type at+jwt (RFC 9068).")
/* clang-format on */
struct draco_identity_options {
    CONFIG_FIELDS(DRACO_IDENTITY_KEYS)
};
extern const struct chassis_config_key draco_identity_table[];

struct draco_identity {
    struct draco_identity_options options;
    struct chassis *chassis;
    const struct chassis_settings *settings;
    struct chassis_consensus *consensus;
    struct draco_keys *keys;
    struct chassis_verifier *issuer; /* NULL: there is none */
};
extern struct draco_identity draco_identity;

/* --- several instances --- */

/* Announce this instance's keys if they have changed, and choose the one that signs. */
void draco_signers_agree(struct chassis_consensus *consensus, struct draco_keys *keys);

#endif
