/* The guard from inside the module.
 *
 * guard.c has the rules and decides. guard_caller.c finds out who calls. guard_streams.c checks open
 * streams again. The guard's lock is taken before that of a call.
 */
#ifndef CHASSIS_RPC_GUARD_IMPL_H
#define CHASSIS_RPC_GUARD_IMPL_H

#include "rpc/access/guard.h"
#include "rpc/server_impl.h"

enum { GUARD_TOKENS = 32, GUARD_SEEN = 256 };

struct rpc_guard {
    const char *name, *issuer, *groups;
    const char *const *paths;
    unsigned rights;
    access_has_changes_fn *has_changes; /* may be NULL */
    void *has_changes_data;
    bool proves_denials;
    pthread_mutex_t lock;       /* guards what follows, and changes of the server's `access_mode` */
    struct access_rules *rules; /* NULL: not known */
    uint64_t expiry_s;          /* the earliest among the tokens of open streams; 0 = none */
    struct guard_memory *memory; /* NULL until there are rules */
    struct chassis_buf denials;  /* to be reported */
    unsigned n_denials;
};

struct guard_memory {
    struct { /* a hash costs more than the rest of a check */
        char text[ACCESS_TOKEN_LEN];
        uint8_t hash[ACCESS_HASH_LEN];
    } tokens[GUARD_TOKENS];
    struct { /* denials that were noted lately */
        uint64_t hash;
        int64_t until_s;
    } seen[GUARD_SEEN];
    struct chassis_counter *denied;
};

/* In the call's arena. After rpc_guard_identify the guard's lock guards it. */
struct guard_call {
    struct access_caller caller;
    /* So many names, at the front, rest on a token. */
    size_t n_of_token;
    uint8_t hash[ACCESS_HASH_LEN];
    bool has_hash;
    uint64_t expires_s; /* 0 = never */
    int failure;        /* of a credential that does not hold */
    const char *why;
    enum chassis_access access; /* without the rules */
    bool lasts;
    bool raised;                /* its class is operator by a binding */
    bool admitted;              /* its class was checked */
    enum access_right filtered; /* ACCESS_NO_RIGHT: it is not */
    uint64_t fingerprint;
    struct guard_need *needs;
    unsigned n_needs;
};

struct guard_need {
    struct guard_need *next;
    struct access_need need;
    uint8_t texts[];
};

static inline enum access_mode guard_mode(const struct chassis_server *server)
{
    return (enum access_mode)atomic_load(&server->access_mode);
}

/* ---- for the rest of the module ---- */

struct rpc_guard *rpc_guard_new(void);
void rpc_guard_free(struct rpc_guard *guard);
/* The token in the header `authorization`; empty if there is none. */
struct chassis_view rpc_bearer_of(struct chassis_call *call);
/* After the peer is known. `why`: what was wrong with its credentials; may be NULL. */
void rpc_guard_identify(struct chassis_call *call, struct chassis_view bearer,
                        const struct chassis_error *why);
/* Whether the caller may reach a method that is not public. GUARD_BY_CLASS: the rules have no say. */
enum { GUARD_BY_CLASS = 1 };
int rpc_guard_admit(struct chassis_call *call, struct chassis_error *err);
void rpc_guard_release(struct chassis_call *call); /* when the call is freed */
/* user.c: sets call->user. */
int rpc_user_verify(struct chassis_call *call, struct chassis_error *err);

/* ---- among the guard's files; under the lock ---- */

/* NULL if the call's memory is used up. Not under the lock. */
struct guard_call *guard_call_of(struct chassis_call *call);
int guard_admit(struct chassis_call *call, struct chassis_error *err);
int guard_decide(struct chassis_call *call, const struct access_need *need, bool note,
                 struct chassis_error *err);
uint64_t guard_fingerprint(struct chassis_call *call);
/* Drops the names of a token that was revoked or has expired. */
void guard_renew(const struct rpc_guard *guard, struct guard_call *gc, uint64_t now_s);
/* A stream is checked again for this need; NULL: for the rest. */
void guard_keep(struct chassis_call *call, const struct access_need *need);
void guard_note_expiry(struct rpc_guard *g, const struct guard_call *gc);

#endif
