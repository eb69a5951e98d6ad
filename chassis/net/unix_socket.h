/* Listening Unix sockets, and their files.
 *
 * Invariants: only a socket file that refuses connections is ever removed.
 * Threads: any. Both functions may block for a second.
 */
#ifndef CHASSIS_NET_UNIX_SOCKET_H
#define CHASSIS_NET_UNIX_SOCKET_H

#include <stdbool.h>

#include <chassis/error.h>

/* Returns the socket, or a negative code. Its file has the mode 0600, and replaces a stale one. */
int net_unix_listen(const char *name, bool abstract, struct chassis_error *err);
/* Removes the socket file, unless a process listens there. */
void net_unix_remove_stale(const char *path);

#endif
