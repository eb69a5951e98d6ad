/* The user at the other end of a connection within this machine. Threads: any. */
#ifndef CHASSIS_NET_OWNER_H
#define CHASSIS_NET_OWNER_H

#include <stdbool.h>
#include <sys/types.h>

/* `fd` is connected by TCP. False if no process of this network namespace has the other socket. */
bool net_peer_owner(int fd, uid_t *ret_user);

#endif
