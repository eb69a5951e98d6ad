/* JSON Web Tokens of any issuer (RFC 7519), the key sets that verify them (JWKS, RFC 7517), and RSA
 * keys that sign. The algorithms are RS, PS and ES with 256, 384 or 512, and EdDSA. Process tokens
 * are in auth/auth.h.
 *
 * Invariants: a token's algorithm must fit the type of the key, and its "alg" if it has one. A token
 * cannot bring or point to a key.
 * Threads: a key or key set that nobody changes may be used from any thread.
 * Ownership: a parsed token points into its text and into the arena.
 */
#ifndef CHASSIS_AUTH_JWT_H
#define CHASSIS_AUTH_JWT_H

#include <chassis/arena.h>

#include "auth/auth.h"

enum {
    CHASSIS_JWT_BYTES_MAX = 16384,
    CHASSIS_JWT_CLAIMS_MAX = 128,
    CHASSIS_JWT_SKEW_S = 60, /* the usual allowance for another machine's clock */
    CHASSIS_JWKS_KEYS_MAX = 128,
    CHASSIS_JWKS_BYTES_MAX = 1 << 20,
};

/* --- private RSA keys --- */

struct chassis_rsa;
enum chassis_rsa_hash { CHASSIS_RSA_SHA256, CHASSIS_RSA_SHA512 };

/* Load a key (PEM) of at least 2,048 bits. With `create`, a missing one is made (0600).
 * A file that others can read is refused. */
int chassis_rsa_open(const char *path, bool create, struct chassis_rsa **ret_key,
                     struct chassis_error *err);
void chassis_rsa_close(struct chassis_rsa *key);
/* Append the bytes of an RSASSA-PKCS1-v1_5 signature. It takes about a millisecond. */
void chassis_rsa_sign(const struct chassis_rsa *key, enum chassis_rsa_hash hash,
                      struct chassis_view message, struct chassis_buf *out);
/* Append the public half as one JWK, a member of the list "keys" of a key set. */
void chassis_rsa_print_jwk(const struct chassis_rsa *key, const char *key_id,
                           struct chassis_buf *out);

/* --- public keys --- */

struct chassis_jwks;
#define CHASSIS_JWKS_NONE                                                                          \
    "it has no key for signatures of type RSA (2,048 bits or more), P-256, P-384, P-521 or "       \
    "Ed25519"

struct chassis_jwks *chassis_jwks_new(void);
void chassis_jwks_free(struct chassis_jwks *keys);
/* Add the keys of a JWKS, or one public key in PEM, which then fits every key id.
 * Keys for other algorithms or uses are skipped. CHASSIS_MALFORMED if none is left. */
int chassis_jwks_add(struct chassis_jwks *keys, struct chassis_view text,
                     struct chassis_error *err);
/* The same, but none needs to be left. That is how an issuer withdraws its last key. */
int chassis_jwks_add_any(struct chassis_jwks *keys, struct chassis_view text,
                         struct chassis_error *err);
size_t chassis_jwks_count(const struct chassis_jwks *keys);

/* --- tokens --- */

struct chassis_jwt_member {
    struct chassis_view name, json;
};
struct chassis_jwt_object {
    const struct chassis_jwt_member *members;
    size_t n;
    struct chassis_arena *arena;
};
struct chassis_jwt {
    struct chassis_view algorithm, key_id, type; /* id and type may be empty */
    struct chassis_view signed_text, signature;
    struct chassis_jwt_object header, claims;
};
struct chassis_jwt_rules {
    const char *issuer, *audience; /* NULL: any */
    int64_t now_s, skew_s;
};
/* In the name of an issuer it stands for the claim "tid", as in Microsoft's Entra ID. */
#define CHASSIS_JWT_TENANT "{tenantid}"

/* An access token that has been verified. */
struct chassis_access_token {
    struct chassis_jwt jwt;
    const struct chassis_view *scopes;
    size_t n_scopes;
    int64_t expires_s; /* with the allowance for clocks */
};

/* Only take apart: nothing is proven by it. CHASSIS_UNAUTHENTICATED with the reason. */
int chassis_jwt_parse(struct chassis_view token, struct chassis_arena *arena,
                      struct chassis_jwt *ret_jwt, struct chassis_error *err);
/* Check the signature, "exp" (required), "nbf", "iss" and "aud". CHASSIS_UNAUTHENTICATED. */
int chassis_jwt_verify(const struct chassis_jwt *jwt, const struct chassis_jwks *keys,
                       const struct chassis_jwt_rules *rules, struct chassis_error *err);
/* The same without the signature. */
int chassis_jwt_check_claims(const struct chassis_jwt *jwt, const struct chassis_jwt_rules *rules,
                             struct chassis_error *err);
enum chassis_jwt_kinds {
    CHASSIS_JWT_ACCESS,
    CHASSIS_JWT_TYPED_ACCESS, /* only with the type of RFC 9068 */
    CHASSIS_JWT_ACCESS_OR_ID, /* some issuers make their access tokens as ID tokens */
};
/* Refuses what an issuer signs for other purposes: ID tokens, logout tokens and the like (RFC 8725,
 * 3.11 and 3.12). */
int chassis_jwt_check_is_access(const struct chassis_jwt *jwt, enum chassis_jwt_kinds kinds,
                                struct chassis_error *err);
/* The claim "iss" is `issuer`. */
bool chassis_jwt_is_from(const struct chassis_jwt *jwt, struct chassis_view issuer);
/* The claim "aud" is `audience`, or a list with it. */
bool chassis_jwt_is_for(const struct chassis_jwt *jwt, const char *audience);
/* Some key fits the token's id and algorithm. If none does, the issuer may have a new one. */
bool chassis_jwt_key_known(const struct chassis_jwt *jwt, const struct chassis_jwks *keys);

/* Claims. A name that is no claim is tried as a path: "realm_access.roles".
 * False if the claim is absent or of another type. */
bool chassis_jwt_text(const struct chassis_jwt *jwt, const char *claim,
                      struct chassis_view *ret_text);
bool chassis_jwt_seconds(const struct chassis_jwt *jwt, const char *claim, int64_t *ret_s);
/* The texts of a list, or the words of a text such as "scope". Returns their number. */
size_t chassis_jwt_list(const struct chassis_jwt *jwt, const char *claim,
                        const struct chassis_view **ret_items);
/* `item` is among those. */
bool chassis_jwt_has(const struct chassis_jwt *jwt, const char *claim, const char *item);

/* Append an RS256 token. `claims` is a JSON object. */
void chassis_jwt_sign(const struct chassis_rsa *key, const char *key_id, struct chassis_view claims,
                      struct chassis_buf *out);

#endif
