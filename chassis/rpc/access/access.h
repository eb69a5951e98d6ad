/* Authentication and authorisation: access classes, tokens, proofs of the cluster secret.
 *
 * A proof is a request header that only a holder of the cluster secret can make:
 *     draft-proof: v1.<unix seconds>.<nonce, 32 hex digits>.<mac, 64 hex digits>
 *     mac = HMAC-SHA-256(secret, "draft-proof-v1\n" path "\n" seconds "\n" nonce)
 * A proof is valid for one call of one method, within 60 s of its time. Its nonce is cached against
 * replays. When that cache is full, proofs are refused until the window has moved on.
 * Holders of the secret are nodes and operators, so a proof gives the class peer, which includes
 * operator. The classes form a ladder: public < service < operator < peer.
 *
 * Threads: any. Ownership: the secret is copied and wiped.
 */
#ifndef CHASSIS_RPC_ACCESS_H
#define CHASSIS_RPC_ACCESS_H

#include <stdint.h>

#include <chassis/buf.h>
#include <chassis/call.h>
#include <chassis/error.h>

#include "rpc/server.h"

#define CHASSIS_PROOF_HEADER "draft-proof"
enum { CHASSIS_PROOF_MAX = 128, CHASSIS_PROOF_WINDOW_S = 60 };

/* For callers: the header's value for one call. */
void chassis_proof_make(struct chassis_view secret, const char *path, int64_t now_s,
                        char ret_proof[CHASSIS_PROOF_MAX]);

/* The same with the secret that is in use. */
struct keyring;
void chassis_proof_make_with(struct keyring *keyring, const char *path, int64_t now_s,
                             char ret_proof[CHASSIS_PROOF_MAX]);

struct rpc_access;
struct rpc_access *rpc_access_new(const struct chassis_server_options *options);
void rpc_access_free(struct rpc_access *access);
/* Before the server listens: being on this machine makes nobody an operator. */
void rpc_access_distrust_loopback(struct chassis_server *server);
/* Before it listens: local callers that are no strangers may call this one method. Keeps `path`. */
void rpc_access_open_to_owners(struct chassis_server *server, const char *path);
/* Before the server listens: proofs are checked with these secrets, not with that of its options. */
void rpc_access_use_keyring(struct chassis_server *server, struct keyring *keyring);
/* CHASSIS_UNAUTHENTICATED with the reason: form, time, mac or replay. */
int rpc_access_check_proof(struct rpc_access *access, const char *proof, const char *path,
                           int64_t now_s, struct chassis_error *err);
/* The same for a proof that may be used more often, or at any time. A proof that is good but for
 * its time gives CHASSIS_OUT_OF_RANGE. */
enum rpc_proof_life { RPC_PROOF_ONCE, RPC_PROOF_IN_WINDOW, RPC_PROOF_FOR_EVER };
int rpc_access_verify(struct rpc_access *access, const char *proof, const char *path, int64_t now_s,
                      enum rpc_proof_life life, struct chassis_error *err);
/* The same for a proof whose time is by the monotonic clock of this process. */
int rpc_access_verify_monotonic(struct rpc_access *access, const char *proof, const char *path,
                                enum rpc_proof_life life, struct chassis_error *err);
/* Random hexadecimal digits that stand for that clock. */
enum { RPC_CLOCK_ID_LEN = 32 };
const char *rpc_access_clock_id(const struct rpc_access *access);
struct keyring *rpc_access_keyring(const struct rpc_access *access); /* borrowed */
/* Fills in call->peer. An invalid credential grants nothing; `err` (may be NULL) says why. */
void rpc_access_resolve(struct rpc_access *access, struct chassis_call *call,
                        struct chassis_error *err);
/* Checks that the caller has proved the class that the method requires. */
int rpc_access_check(struct rpc_access *access, struct chassis_call *call,
                     struct chassis_error *err);
const char *rpc_access_name(enum chassis_access access);

#endif
