/* The credentials of a server, for access.c and proof.c. */
#ifndef CHASSIS_RPC_ACCESS_IMPL_H
#define CHASSIS_RPC_ACCESS_IMPL_H

#include <pthread.h>

#include "auth/keyring.h"
#include "rpc/access/access.h"
#include "rpc/access/nonces.h"

struct rpc_access {
    struct keyring *keyring;
    char **operators, **peers;
    bool operator_loopback;
    const char *method_of_owners; /* NULL = none */
    int (*verify)(void *, const char *, struct chassis_auth_claims *, struct chassis_error *);
    void *verify_data;
    char clock_id[RPC_CLOCK_ID_LEN + 1];
    pthread_mutex_t lock;                            /* guards what follows */
    struct rpc_nonces wall_nonces, monotonic_nonces; /* by the clock of their proofs */
    struct token_entry *tokens;                      /* TOKENS of them; NULL until one is kept */
};

#endif
