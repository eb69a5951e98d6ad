/* Ends a listener's connections before gRPC does.
 *
 * A gRPC 1.51 server that shuts down answers what it reads between its first moment and the GOAWAY with
 * CANCELLED, which clients do not try again. So nothing is left to be answered: listening ends, what
 * was answered so far leaves, and after it the end of the connection (FIN), which every client reports
 * as UNAVAILABLE. Calls that come later meet a socket that cannot carry an answer.
 *
 * Sockets are found by their local address among the process's own (/proc/self/fd): gRPC tells
 * no numbers. A port belongs to one listener of the process.
 *
 * Threads: any. Ownership: the sockets stay gRPC's; what is kept are duplicates, while there is room.
 */
#ifndef CHASSIS_RPC_DISCONNECT_H
#define CHASSIS_RPC_DISCONNECT_H

#include <poll.h>
#include <stdbool.h>
#include <stdint.h>

#include <chassis/error.h>

struct rpc_disconnect {
    struct pollfd *sockets;
    bool *owned; /* a duplicate; else gRPC's own number, which is only watched */
    unsigned n;
};

/* No more connections at the address, "host:…" with its port, or "unix:…". */
int rpc_disconnect_listening(const char *address, int port, struct chassis_error *err);
/* End what is sent on the connections to it, and add them to `closing` (zeroed at first). Those that were
 * accepted before rpc_disconnect_listening are found if their numbers are given out by now. */
int rpc_disconnect_connections(struct rpc_disconnect *closing, const char *address, int port,
                               struct chassis_error *err);
/* Wait until the other sides have closed as well, but not longer; then let go. */
void rpc_disconnect_fini(struct rpc_disconnect *closing, uint64_t wait_ms);

#endif
