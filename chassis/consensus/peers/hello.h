/* The first message of a peer stream each way; see transport_grpc.h.
 *
 *   magic | format u32 | cluster id (16) | from u64 | to u64 | boot u64 | session u64
 *   | build's version u32 | nonce (32, the caller's) | introduction | mac (32)
 *
 * The magic is "DPHE" (hello), "DPWE" (welcome), "DPRM" (the caller was removed) or "DPSU" (a restore
 * has superseded the caller's cluster). Format 1 has no introduction. A cluster whose members have
 * changed says hello in format 2:
 *
 *   introduction = revision of the caller's member table u64 | its name (block) | address (block)
 *
 * Threads: any.
 */
#ifndef CHASSIS_CONSENSUS_HELLO_H
#define CHASSIS_CONSENSUS_HELLO_H

#include "auth/keyring.h"
#include "consensus/peers/transport.h"

enum {
    HELLO_NONCE_LEN = 32,
    HELLO_FORMAT = 1,
    HELLO_FORMAT_INTRODUCED = 2,
    HELLO_LEN = 4 + 4 + 16 + 4 * 8 + 4 + 32 + 32, /* in format 1 */
};

struct hello {
    bool welcome;    /* the answer */
    bool removed;    /* the answer to a member that was removed; also a welcome */
    bool superseded; /* the answer to a member of a former cluster; also a welcome */
    uint8_t cluster_id[16];
    uint64_t from, to, boot, session;
    uint32_t version;
    uint8_t nonce[HELLO_NONCE_LEN];
    struct chassis_transport_introduction introduction; /* revision 0 = none */
};

void hello_encode(const struct hello *hello, struct chassis_view secret, struct chassis_buf *out);
/* Reads the cluster id, `to` and the introduction, and verifies nothing. False if it is no hello. */
bool hello_peek(struct chassis_view data, struct hello *ret_hello);
/* Compares the cluster id, `to` and `welcome` with `expected`. Errors: CHASSIS_MALFORMED,
 * CHASSIS_BAD_VERSION, CHASSIS_PERMISSION_DENIED (wrong cluster, node or secret). */
int hello_decode(struct chassis_view data, const struct hello *expected, struct chassis_view secret,
                 struct hello *ret_hello, struct chassis_error *err);

/* The secrets of a transport. The caller unrefs them. */
struct keyring *hello_keyring(const struct chassis_transport_self *self);
/* The two above, with the secret in use and with any that is accepted. */
void hello_sign(const struct hello *hello, struct keyring *keyring, struct chassis_buf *out);
int hello_verify(struct chassis_view data, const struct hello *expected, struct keyring *keyring,
                 struct hello *ret_hello, struct chassis_error *err);

#endif
