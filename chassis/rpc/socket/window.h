/* Delays small HTTP/2 window updates.
 *
 * While a reader waits, gRPC 1.51 sends a WINDOW_UPDATE for every message. That is a 26-byte packet
 * and a wake-up of the peer, which costs as much as a small message. So a write of only such frames
 * is corked (TCP_CORK). It leaves when the increments reach 16 KiB, with the next other write, or
 * after the kernel's 200 ms. Windows are at least 64 KiB, so no sender has to wait.
 *
 * The only state is a counter per descriptor. A stale counter causes a needless uncork. Frames
 * inside TLS are not recognised and leave at once.
 *
 * Threads: any. gRPC has one writer per socket; concurrent writers would only delay less. */
#ifndef CHASSIS_RPC_WINDOW_H
#define CHASSIS_RPC_WINDOW_H

#include <stdbool.h>
#include <sys/socket.h>

/* Before a write to `fd`: true if rpc_window_release is to be called after it. */
bool rpc_window_hold(int fd, const struct msghdr *message);
/* Leaves errno alone. */
void rpc_window_release(int fd);

#endif
