/* The TCP connection of a link, with TLS. It is the transport of a link, or else its owner gets the
 * bytes.
 *
 * Invariants: `closed` runs once, and last. The owner may free the socket then.
 * Threads: the loop. Ownership: the owner's memory.
 */
#ifndef CAT_SITES_LINK_SOCKET_H
#define CAT_SITES_LINK_SOCKET_H

#include "catalyst/sites/link/transport.h"
#include "net/connection.h"

struct cat_socket;
struct cat_socket_ops {
    void (*opened)(struct cat_socket *socket); /* the handshake is over */
    /* These two only while it has no link. */
    void (*received)(struct cat_socket *socket, struct chassis_view bytes);
    void (*writable)(struct cat_socket *socket);
    void (*closed)(struct cat_socket *socket, const char *why);
};

struct cat_socket {
    /* Set by the owner; the rest is zero at first. */
    struct net_connection connection; /* dialled or accepted, and detached */
    const struct cat_socket_ops *ops;
    struct chassis_buf *scratch; /* may be shared by all sockets of the loop */
    struct cat_link *link;

    struct cat_transport transport;
    struct chassis_loop *loop;
    bool opened, blocked;
    char *closing; /* while it handles an event: room for the reason of a close */
};

/* Begins the handshake. A failure closes the socket at once. */
void cat_socket_start(struct cat_socket *socket, struct chassis_loop *loop,
                      struct net_tls_context *tls, bool server);
/* As `write` of a transport. */
bool cat_socket_write(struct cat_socket *socket, struct chassis_view bytes);
/* As `pause` of a transport. It reads nothing, and what it could not write at once waits, too. */
void cat_socket_pause(struct cat_socket *socket, bool paused);
/* Also ends its link. */
void cat_socket_close(struct cat_socket *socket, const char *why);

#endif
