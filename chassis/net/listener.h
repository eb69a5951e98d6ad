/* A port. It accepts connections, and hands each to the server of its protocol.
 *
 * The first bytes decide if there is a choice, or under TLS ALPN does. The handshake is made here,
 * but for peers.
 *
 * Threads: the acceptor's loop, but for init, admit and release.
 * Ownership: the caller's memory. A handler takes over what it is given.
 */
#ifndef CHASSIS_NET_LISTENER_H
#define CHASSIS_NET_LISTENER_H

#include <stdatomic.h>

#include <chassis/metrics.h>

#include "net/acceptor.h"
#include "net/bind.h"
#include "net/connection.h"
#include "net/peers.h"

enum {
    NET_REFUSED_MS = 1000, /* for the request of a connection over the limit */
    NET_SCARCE_MS = 3000,  /* for the first request, while descriptors are scarce */
    /* A socket that holds megabytes would hide the progress of a slow reader for minutes. */
    NET_UNSENT_BYTES = 128 << 10,
};

struct net_listener;

struct net_arrival {
    struct net_connection connection; /* detached */
    struct chassis_buf early;         /* plaintext that came with the end of the handshake */
    struct sockaddr_storage address;
    socklen_t address_len;
    bool surplus; /* over the limit, or its descriptor is scarce */
};

struct net_listener_options {
    struct net_acceptor *acceptor;
    /* Either may be NULL. `http1` returns false if it is full: the connection then waits. It also gets
     * the plain requests that come to an encrypted port, to refuse them. */
    bool (*http1)(struct net_listener *l, const struct net_arrival *arrival);
    void (*http2)(struct net_listener *l, const struct net_arrival *arrival);
    struct net_peers peers;
    bool for_peers_only; /* it may use scarce descriptors for HTTP/2 */
    bool expects_http2;  /* also of a client that is silent, or has no ALPN */
    bool encrypted;      /* with one of the next two */
    struct chassis_auth_identity *identity;
    struct net_psk psk;
    enum net_tls_policy policy;
    unsigned connections_max;    /* that net_listener_admit admits */
    unsigned timeout_ms;         /* for the first bytes and the handshake */
    struct chassis_gauge *gauge; /* counts connections until they are handed over; may be NULL */
};

struct net_listening {
    struct chassis_socket socket;
    struct net_listener *listener;
};

struct net_listener {
    struct net_listener_options o;
    struct net_tls_context tls;
    struct net_listening sockets[NET_SOCKETS_MAX];
    unsigned n_sockets;
    struct chassis_timer resume; /* after an error of accept */
    struct chassis_list pending;
    atomic_uint n_admitted;
    bool http2_closed; /* clients under TLS are led to HTTP/1.1, others are closed */
};

/* Takes over the sockets. Connections wait in the kernel until the start. */
void net_listener_init(struct net_listener *l, const struct net_listener_options *options,
                       const struct net_sockets *sockets);
int net_listener_start(struct net_listener *l); /* 0 or -errno */
/* Closes the sockets. Connections that the kernel has accepted are still handed over. */
void net_listener_stop_accepting(struct net_listener *l);
/* Closes the sockets, and the connections that were not handed over. It may be called again. */
void net_listener_close(struct net_listener *l);

/* Counts a connection against the limit, unless `*admitted` says that it is counted. */
bool net_listener_admit(struct net_listener *l, bool *admitted);
void net_listener_release(struct net_listener *l, bool admitted);

#endif
