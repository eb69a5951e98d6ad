/* TLS sessions with the current certificates of an identity, or with pre-shared keys. A session does
 * no I/O: the caller moves the bytes.
 *
 * Invariants: a session uses the certificates that the identity had when the session began.
 * Threads: one at a time for a context, and one at a time for each session.
 * Ownership: the identity must outlive the context. A session may outlive its context, but its
 * handshake may not outlive the pre-shared keys.
 */
#ifndef CHASSIS_NET_TLS_H
#define CHASSIS_NET_TLS_H

#include "auth/auth.h"
#include "auth/identity.h"
#include "net/first_bytes.h"

enum { NET_TLS_RECORD_MAX = 16384, NET_PSK_LEN = 32, NET_PSK_IDENTITY_MAX = 127 };

/* Pre-shared keys, for TLS 1.3 with ECDHE. Neither side has or accepts a certificate. A server checks
 * the key before it computes anything with public keys, so a stranger costs it little. */
struct net_psk {
    const char *identity; /* a client's */
    /* The key of an identity, for clients and servers. False if there is none. */
    bool (*key)(void *data, const char *identity, uint8_t ret_key[NET_PSK_LEN]);
    void *data;
    const char *server_name; /* that a client sends (SNI); NULL = none */
    bool
        for_devices; /* a server of TLS 1.2 instead, also without ECDHE, with records of 512 bytes */
};

/* Clients are asked for a certificate only if the identity has authorities. The last three policies
 * are for servers of HTTP: TLS 1.2 or later, ALPN, and resumption by tickets. */
enum net_tls_policy {
    NET_TLS_PEERS,          /* TLS 1.3, and both sides must show a valid certificate */
    NET_TLS_OF_CALLER,      /* a client of HTTP/2; the server must show a valid certificate */
    NET_TLS_REQUIRE_CLIENT, /* the handshake fails without a valid certificate */
    NET_TLS_VERIFY_CLIENT,  /* the handshake fails with an invalid one */
    NET_TLS_REPORT_CLIENT,  /* it succeeds with any: ask net_tls_client */
};

/* Zeroed at first, but for the first four members or `psk`. */
struct net_tls_context {
    struct chassis_auth_identity *identity;
    const struct chassis_auth_tls *files; /* in place of an identity: one version of its content */
    enum net_tls_policy policy;
    const char *server_name; /* that a caller sends (SNI); NULL = none */
    const struct net_psk *psk;
    struct ssl_ctx_st *prepared;
    uint64_t generation; /* of the content in `prepared` */
};
void net_tls_context_fini(struct net_tls_context *context);

struct net_tls;
int net_tls_new(struct net_tls_context *context, bool server, struct net_tls **ret_tls,
                struct chassis_error *err);
void net_tls_free(struct net_tls *tls);          /* may be NULL */
void net_tls_decline_http2(struct net_tls *tls); /* before the handshake */

/* Takes bytes from the network; a client begins with none. Appends what they decrypt to to `plain`,
 * which must have room for `bytes.len + NET_TLS_RECORD_MAX`, and what has to be sent to `out`. An
 * error is final. */
int net_tls_receive(struct net_tls *tls, struct chassis_view bytes, struct chassis_buf *plain,
                    struct chassis_buf *out, struct chassis_error *err);
/* Once, when the handshake is over: from now on the socket is shut down if the other side's
 * certificate is revoked, so free the session before closing it. One that is revoked already is an
 * error between peers and for a caller. A server of HTTP learns it from net_tls_client, and tells its client. */
int net_tls_watch(struct net_tls *tls, int fd, struct chassis_error *err);
/* Whether the handshake is over. The functions below need that. */
bool net_tls_is_open(const struct net_tls *tls);
/* Appends the encrypted bytes to `out`. False if the session has failed. */
bool net_tls_send(struct net_tls *tls, struct chassis_view plain, struct chassis_buf *out);
void net_tls_end(struct net_tls *tls, struct chassis_buf *out); /* appends close_notify */

enum net_protocol net_tls_protocol(const struct net_tls *tls); /* by ALPN */
/* On a server with pre-shared keys: the identity whose key the client has. */
const char *net_tls_psk_identity(const struct net_tls *tls);
/* Whether the other side's certificate is that of a server at `host`, a name or an IP address. */
bool net_tls_is_with(const struct net_tls *tls, const char *host);

enum net_certificate {
    NET_NO_CERTIFICATE,
    NET_BAD_CERTIFICATE, /* unknown authority, expired, weak, or not for clients */
    NET_GOOD_CERTIFICATE,
    NET_REVOKED_CERTIFICATE,
};
/* The client's certificate. The names of a good one, or the identity of a pre-shared key, are
 * offered to `caller`. */
enum net_certificate net_tls_client(const struct net_tls *tls, struct chassis_auth_caller *caller);

#endif
