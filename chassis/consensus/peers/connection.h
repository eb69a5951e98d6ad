/* A TCP connection between two nodes, read and written on the loop.
 *
 *   dialer:    preface
 *   acceptor:  preface | challenge (16 random bytes)
 *   both:      the handshake of TLS, if the preface says so; then records
 *   record   = type u8 | length u32, little-endian | body
 *
 * The preface is a line of text, so that a server of HTTP or TLS refuses it at once.
 *
 * Invariants: until it is trusted, a connection lasts at most 3 s and brings at most 64 KiB. After
 * that it ends if it is silent for 30 s, or if its data are not acknowledged for 5 s.
 * Threads: the loop. Ownership: its owner closes it, also in an event and after `ended`. A
 * connection that is closed in an event stays readable until that event returns.
 */
#ifndef CHASSIS_CONSENSUS_CONNECTION_H
#define CHASSIS_CONSENSUS_CONNECTION_H

#include "base/list.h"
#include "net/connection.h"

enum { CONNECTION_CHALLENGE_LEN = 16 };

enum record_type {
    RECORD_HELLO = 1, /* or the welcome (hello.h) */
    RECORD_BUSY,      /* in place of the welcome: another connection will do */
    RECORD_PING,
    RECORD_FRAME,
};

enum connection_state {
    CONNECTION_CONNECTING,
    CONNECTION_PREFACE,
    CONNECTION_SECURING,
    CONNECTION_OPEN, /* for records */
    CONNECTION_TRUSTED,
    CONNECTION_CLOSED,
};

struct connection;
struct connection_events {
    void (*answered)(struct connection *c); /* the other's preface has come; may be NULL */
    void (*opened)(struct connection *c);   /* may be NULL */
    void (*record)(struct connection *c, uint8_t type, struct chassis_view body);
    void (*writable)(struct connection *c); /* after a refused send */
    /* `state` is how far it got. The error is CHASSIS_DEADLINE_EXCEEDED if its time was up. */
    void (*ended)(struct connection *c, const struct chassis_error *why);
};

struct connection_options {
    struct chassis_loop *loop;
    struct net_tls_context *tls; /* NULL = plaintext */
};

struct connection {
    const struct connection_events *events; /* these three are the owner's */
    void *data;
    struct chassis_list link;

    struct connection_options o;
    struct net_connection net;
    struct chassis_timer timer; /* the deadline; once it is trusted, every second */
    enum connection_state state;
    uint8_t challenge[CONNECTION_CHALLENGE_LEN];
    struct chassis_buf in, record;
    unsigned silent_s;
    bool dialed;
    bool reporting; /* an event may be running */
    bool has_sent;  /* in this second */
};

/* No event runs inside these two. */
struct connection *connection_dial(const struct connection_options *options,
                                   const union net_address *address,
                                   const struct connection_events *events, void *data);
struct connection *connection_accept(const struct connection_options *options, int fd,
                                     const struct connection_events *events, void *data);
void connection_close(struct connection *c); /* may be NULL */

/* The other side has proved to be a member. */
void connection_trust(struct connection *c);
/* Whether its certificate is for this host. True without TLS. */
bool connection_is_with(const struct connection *c, const char *host);
/* Copies the body. 0, CHASSIS_UNAVAILABLE (`ended` follows), or CHASSIS_RESOURCE_EXHAUSTED for a
 * frame while the kernel has not taken all earlier bytes. */
int connection_send(struct connection *c, enum record_type type, struct chassis_view body);

#endif
