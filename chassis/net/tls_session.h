/* A session of TLS from inside: what tls.c and tls_peer.c share. */
#ifndef CHASSIS_NET_TLS_SESSION_H
#define CHASSIS_NET_TLS_SESSION_H

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "net/tls.h"

struct net_tls {
    SSL *ssl;
    bool was_open, with_peer, revoked, declines_http2;
    struct revocation_watch *watch;
    const struct net_psk *psk;
    char *psk_identity;
    struct chassis_view received; /* these two are set only during a call into OpenSSL */
    struct chassis_buf *out;
};

#endif
