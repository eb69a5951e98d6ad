/* A byte stream on a loop, plain or with TLS. Peers and HTTP are built on it.
 *
 *   dial ──▶ CONNECTING ──▶ OPEN ──shutdown──▶ HALF_CLOSED
 *   accept ───────────────▶ │  ▲
 *                 start_tls ▼  │ the handshake is over
 *                         HANDSHAKE                             any state ──close──▶ CLOSED
 *
 * The owner is told by `socket.ready` when to read or flush, and keeps its own time limits. A failed
 * write is reported by the next read, after the bytes that have still arrived.
 *
 * Threads: the loop that it is attached to. A detached connection may be copied to another thread.
 * Ownership: the caller's memory. It owns the descriptor until it is closed.
 */
#ifndef CHASSIS_NET_CONNECTION_H
#define CHASSIS_NET_CONNECTION_H

#include "loop/socket.h"
#include "net/resolver.h"
#include "net/tls.h"

enum net_state { NET_CONNECTING, NET_OPEN, NET_HANDSHAKE, NET_HALF_CLOSED, NET_CLOSED };

/* What is reported of the other side. */
enum net_reading {
    NET_READING,
    NET_READING_PAUSED, /* no bytes, but CHASSIS_SOCKET_ENDED and CHASSIS_SOCKET_FAILED */
    NET_READING_OVER,   /* only the latter */
};

struct net_connection {
    struct chassis_socket socket;
    struct chassis_loop *loop; /* NULL = detached */
    enum net_state state;
    enum net_reading reading;
    struct net_tls *tls;    /* NULL = plaintext */
    struct chassis_buf out; /* what the socket has not taken, from `out_begin` on */
    size_t out_begin;
    uint64_t sent;     /* bytes that the socket has taken */
    uint64_t received; /* bytes from the socket, before decryption */
    int error;         /* -errno of connecting or sending */
    bool wants_write;  /* report when the socket has room, also with nothing in `out` */
    bool keeps_alive;
};

/* Takes over an accepted, non-blocking socket. */
void net_connection_init(struct net_connection *c, int fd);
/* The first bytes that are written go with the last packet of TCP's handshake, so the other side
 * finds them when it accepts. A failure is in `error`. */
void net_connection_dial(struct net_connection *c, const union net_address *address);
/* 0 or -errno, which is kept in `error`, too. */
int net_connection_attach(struct net_connection *c, struct chassis_loop *loop,
                          void (*ready)(struct chassis_socket *socket, unsigned events));
void net_connection_detach(struct net_connection *c);
/* A client may start while it is still connecting. */
int net_connection_start_tls(struct net_connection *c, struct net_tls_context *context, bool server,
                             struct chassis_error *err);
/* The kernel ends the connection if sent bytes are not acknowledged for so long. */
void net_connection_limit_unacknowledged(struct net_connection *c, unsigned ms);
/* Turns TCP keep-alive on: an idle connection fails after a minute without a packet from the other
 * machine. */
void net_connection_keep_alive(struct net_connection *c);
/* Whether that minute has passed while bytes wait to be delivered. Keep-alive is suspended then. */
bool net_connection_is_unreachable(const struct net_connection *c);
/* The other side's receive window. */
struct net_window {
    uint64_t end; /* bytes up to this value of `sent` fit in */
    bool shut;    /* bytes wait for it, and its machine answers */
};
struct net_window net_connection_window(const struct net_connection *c);
/* The socket takes no more while so many bytes wait in it to be sent for the first time. */
void net_connection_limit_unsent(struct net_connection *c, unsigned bytes);

/* Reads once, at most `max` bytes, and appends their plaintext to `to`. There may be none. An error
 * is final, but bytes may have been appended before it. */
int net_connection_read(struct net_connection *c, struct chassis_buf *to, size_t max,
                        struct chassis_error *err);
void net_connection_want_read(struct net_connection *c, enum net_reading reading);
/* Sends what the socket takes, and keeps the rest. The caller bounds that by net_connection_unsent. */
void net_connection_write(struct net_connection *c, struct chassis_view bytes);
void net_connection_flush(struct net_connection *c);
void net_connection_want_write(struct net_connection *c, bool wants);
static inline size_t net_connection_unsent(const struct net_connection *c)
{
    return c->out.len - c->out_begin;
}
/* How many of the `sent` bytes the other machine has acknowledged. */
uint64_t net_connection_acknowledged(const struct net_connection *c);

/* Ends the sending direction. What is read afterwards is discarded. */
void net_connection_shutdown(struct net_connection *c);
/* While this is set, a close is a TCP reset, also at the death of the process. */
void net_connection_reset_on_close(struct net_connection *c, bool resets);
void net_connection_close(struct net_connection *c); /* also if it is closed already */

#endif
