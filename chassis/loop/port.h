/* A port that answers messages by UDP and by TCP. On TCP each message has its length in front, in
 * two bytes, as in DNS (RFC 7766).
 *
 * Invariants: a connection has one answer in flight. One that brings no whole message within
 * `idle_ms` is closed. Beyond PORT_CONNECTIONS_MAX the one that has been idle longest is closed.
 * Threads: the loop. Ownership: the port frees itself after close.
 */
#ifndef CHASSIS_LOOP_PORT_H
#define CHASSIS_LOOP_PORT_H

#include "loop/loop.h"

enum { PORT_CONNECTIONS_MAX = 256, PORT_MESSAGE_MAX = 4096 /* of a request */ };

struct chassis_port;
struct chassis_port_options {
    const char *host; /* an IP address, or "localhost" */
    uint16_t port;
    uint64_t idle_ms;
    /* Appends the answer, of at most 65,535 bytes. Without one, a connection is closed. */
    void (*answer)(struct chassis_view request, bool tcp, struct chassis_buf *out, void *data);
    void *data;
};
int chassis_port_open(struct chassis_loop *loop, const struct chassis_port_options *options,
                      struct chassis_port **ret_port, struct chassis_error *err);
void chassis_port_close(struct chassis_port *port);

#endif
