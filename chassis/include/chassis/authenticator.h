/* Callers without an OpenID provider: API keys, session cookies, or tokens of your own. See
 * docs/guide/api-keys.md.
 *
 * Invariants: the authenticator sees each call of your methods and HTTP routes, by every transport,
 * unless the call has a valid token of service.identity.issuer. It runs before the interceptors, and
 * before the request is validated.
 * Threads: on a worker, so it may use SQL. chassis_current() is the call.
 */
#ifndef CHASSIS_AUTHENTICATOR_H
#define CHASSIS_AUTHENTICATOR_H

#include <chassis/error.h>
#include <chassis/json.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis;
struct chassis_call;

/* Reads the call's headers, and adds what they prove to the object `claims`, such as "sub", "scope"
 * and "exp". The method option `scope` and chassis_call_claim take these as those of a token. Without
 * a claim, with only empty ones, or with an empty "sub", the caller is anonymous. Any status but 0
 * refuses the call, also that of a public method. It must not end the call itself. */
typedef int (*chassis_authenticator_fn)(struct chassis_call *call, struct chassis_json *claims,
                                        void *data, struct chassis_error *err);
/* At most once, before chassis_run. It counts as one of the interceptors. */
void chassis_with_authenticator(struct chassis *c, chassis_authenticator_fn check, void *data);

#ifdef __cplusplus
}
#endif

#endif
