/* Access rules in a running service. rpc/access/guard.h has the checks. */
#ifndef CHASSIS_RUNTIME_ACCESS_H
#define CHASSIS_RUNTIME_ACCESS_H

#include "runtime/runtime.h"

struct chassis_token_file;

typedef int (*runtime_verify_token_fn)(void *data, const char *token,
                                       struct chassis_auth_claims *ret_claims,
                                       struct chassis_error *err);
/* For Blueprint, before chassis_run: it gives the guard its rules by itself, and verifies the tokens
 * of processes with `verify` while the rules are not off. */
void chassis_runtime_with_own_rules(struct chassis *c, runtime_verify_token_fn verify, void *data);

/* ---- for the module ---- */

int stage_access(struct chassis *c, struct chassis_error *err); /* before the registry */
void unstage_access(struct chassis *c);
int stage_rules(struct chassis *c, struct chassis_error *err); /* after it */
void unstage_rules(struct chassis *c);
/* On the loop: Blueprint has told the registry's client the mode of the rules. */
void runtime_access_announced(void *c, unsigned mode);
/* On the loop: that client gets no answer. */
void runtime_access_unanswered(void *c);
/* NULL without service.token_file. */
struct chassis_token_file *runtime_access_token(const struct chassis *c);
/* users.c: tells the guard whose tokens the verifier accepts. */
void users_name_issuer(struct chassis *c);

#endif
