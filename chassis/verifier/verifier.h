/* Verifies the access tokens of one issuer (RFC 9068, RFC 8725), and follows that issuer's keys.
 *
 * Invariants: a well-formed key set replaces the former one, even if it has no usable key. While a
 * source of keys fails, its former keys stay valid.
 * Threads: any; only start and stop block. The thread `issuer` reads and fetches the keys.
 * Ownership: what the options point to is borrowed until the stop.
 */
#ifndef CHASSIS_VERIFIER_VERIFIER_H
#define CHASSIS_VERIFIER_VERIFIER_H

#include <chassis/config.h>

#include "auth/jwt.h"

/* An empty text counts as NULL. */
struct chassis_verifier_options {
    const char *name;   /* what the keys of configuration begin with, as "draco.identity" */
    const char *issuer; /* NULL: any; with `tenants`, it may hold CHASSIS_JWT_TENANT */
    struct chassis_config_list audiences; /* a token needs one of them */
    struct chassis_config_list keys; /* files and URLs; none: those of the issuer, by discovery */
    const char *keys_name;           /* the last part of their key of configuration */
    const char *ca;                  /* authorities of the URLs, beside the system's */
    struct chassis_config_list tenants; /* values of the claim "tid"; none: any */
    const char *scope_claim;            /* NULL: "scope" and "scp" */
    bool strict_type;                   /* only the header "typ: at+jwt" marks an access token */
    bool id_tokens;                     /* they are accepted too, unless `strict_type` is set */
};

struct chassis_verifier;

/* Reads the files. URLs are fetched afterwards. CHASSIS_CONFIG names the key that is wrong. */
int chassis_verifier_start(const struct chassis_verifier_options *options,
                           struct chassis_verifier **ret_verifier, struct chassis_error *err);
/* Fails as the start would, but fetches nothing. */
int chassis_verifier_validate(const struct chassis_verifier_options *options,
                              struct chassis_error *err);
void chassis_verifier_stop(struct chassis_verifier *verifier); /* NULL is fine */
/* The first attempt to get the keys has ended. */
bool chassis_verifier_tried(struct chassis_verifier *verifier);
/* 0, or why keys are missing or may be out of date. */
int chassis_verifier_problem(struct chassis_verifier *verifier, struct chassis_error *err);

/* `jwt` is what chassis_jwt_parse made of `text`. The result points into that text and its arena.
 * CHASSIS_UNAUTHENTICATED, or CHASSIS_UNAVAILABLE while the issuer is asked for the token's key. */
int chassis_verifier_check(struct chassis_verifier *verifier, struct chassis_view text,
                           const struct chassis_jwt *jwt, struct chassis_access_token *ret_token,
                           struct chassis_error *err);

#endif
