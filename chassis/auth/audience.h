/* Tokens of a process that are for one service alone: they have the claim "aud" (RFC 7519, 4.1.3).
 * chassis_auth_token_verify does not judge that claim, so whoever accepts a token checks it here. */
#ifndef CHASSIS_AUTH_AUDIENCE_H
#define CHASSIS_AUTH_AUDIENCE_H

#include "auth/auth.h"

enum { AUTH_AUDIENCE_SIZE = 256 };

/* As chassis_auth_token_sign. An empty `audience` is left out. */
int auth_sign_for_audience(const struct chassis_auth_key *key,
                           const struct chassis_auth_claims *claims, const char *audience,
                           char ret_token[CHASSIS_AUTH_TOKEN_MAX], struct chassis_error *err);
/* CHASSIS_UNAUTHENTICATED if the token has an audience other than `name` and `address`, which may
 * be empty. It does not verify the token. */
int auth_check_audience(const char *token, const char *name, const char *address,
                        struct chassis_error *err);

#endif
