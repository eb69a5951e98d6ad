/* The user at the other end of a connection within this machine. Threads: any. */
#ifndef CHASSIS_NET_OWNER_H
#define CHASSIS_NET_OWNER_H

#include <stdbool.h>
#include <sys/types.h>

/* `fd` is connected by TCP. False if no process of this network namespace has the other socket. */
bool net_peer_owner(int fd, uid_t *ret_user);
/* False if the kernel lacks tcp_diag, or a sandbox forbids netlink. No owner is found then. */
bool net_owners_are_known(void);

#endif
