/* Lets the connections of a cluster's peers share a port with calls (ADR 147).
 *
 * A peer begins with RPC_DIVERT_BYTE, which begins neither TLS nor HTTP. It is sent in plain, also
 * to a port with TLS. The byte must be there when the connection is accepted, because gRPC's server
 * cannot give one back: a dialer sets TCP_DEFER_ACCEPT. A proxy does not, see rpc_divert_expect.
 *
 * Threads: any.
 */
#ifndef CHASSIS_RPC_DIVERT_H
#define CHASSIS_RPC_DIVERT_H

#include <stdbool.h>
#include <stdint.h>

enum { RPC_DIVERT_BYTE = 0xD7 };

/* For servers: offers an accepted, non-blocking connection of which nothing has been read or
 * written, and which is in no epoll set. Never waits. True: its first byte has arrived and is
 * RPC_DIVERT_BYTE, and its port has a taker, which now owns `fd`. */
bool rpc_divert(int fd);
/* For a server that cannot wait by itself: before rpc_divert, waits a moment for the first byte, if
 * a peer is expected at the connection's port. */
void rpc_divert_wait(int fd);

/* For the taker. `take` runs on the server's thread, under a lock, and must not wait. */
struct rpc_diversion {
    struct rpc_diversion *next;
    int port;
    void (*take)(struct rpc_diversion *diversion, int fd);
    uint64_t expects_until_ns, patience_ns; /* the module's own; 0 at first */
};
/* The diversion is borrowed until it is removed. `take` does not run after that. */
void rpc_divert_add(struct rpc_diversion *diversion);
void rpc_divert_remove(struct rpc_diversion *diversion); /* also if it was not added */
/* A peer will dial in the next 5 s, perhaps through a proxy that connects before it sends. In that
 * time rpc_divert_wait waits up to 50 ms for a connection, and 250 ms for all together. */
void rpc_divert_expect(struct rpc_diversion *diversion);

#endif
