/* Tells the protocol of a new connection from its first bytes.
 *
 * Threads: any; no state.
 */
#ifndef CHASSIS_NET_FIRST_BYTES_H
#define CHASSIS_NET_FIRST_BYTES_H

#include "net/tls.h"

enum {
    NET_PEER_BYTE = 0xD7, /* begins neither TLS nor HTTP; sent in plain, also to a port with TLS */
    NET_FIRST_BYTES_MAX = 5 + NET_TLS_RECORD_MAX, /* so many always decide */
};

enum net_protocol { NET_UNDECIDED, NET_HTTP1, NET_HTTP2, NET_PEER };

/* HTTP/2 is known by its preface, or under TLS by ALPN. What is not known is left to HTTP/1.1. */
enum net_protocol net_protocol_of(struct chassis_view first, bool tls);

#endif
