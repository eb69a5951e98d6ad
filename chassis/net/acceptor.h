/* What the listeners of one loop share: accepting within the limit of open files, and the few
 * connections that are kept beyond the limits.
 *
 * The kernel gives out the lowest free descriptor, so a high one says that few are left. No
 * connection gets one of the last twentieth, which is for files and outgoing connections. Those of
 * the twentieth before it are scarce: they are for peers, and half of them for health checks.
 *
 * Threads: the loop, but for init and net_is_scarce. Ownership: the caller's memory.
 */
#ifndef CHASSIS_NET_ACCEPTOR_H
#define CHASSIS_NET_ACCEPTOR_H

#include <sys/socket.h>

#include <chassis/log.h>

#include "base/list.h"
#include "loop/loop.h"

struct net_acceptor {
    struct chassis_loop *loop;
    struct chassis_logger *log;
    int scarce_fd, reserved_fd;  /* the lowest of each kind */
    struct chassis_list surplus; /* the oldest first */
    unsigned n_surplus, surplus_max;
    bool displaced; /* a connection is about to be closed for a newer one */
    uint64_t warn_again_ns, turned_away;
};

void net_acceptor_init(struct net_acceptor *a, struct chassis_loop *loop,
                       struct chassis_logger *log);
static inline bool net_is_scarce(const struct net_acceptor *a, int fd)
{
    return fd >= a->scarce_fd;
}
/* A non-blocking socket, or -errno: -EAGAIN if none waits, -ECONNABORTED if one was turned away. */
int net_accept(struct net_acceptor *a, int listening, struct sockaddr_storage *ret_address,
               socklen_t *ret_len);
/* Logs, at most every 10 s, that a connection was turned away. `error` is -errno. */
void net_acceptor_warn(struct net_acceptor *a, int error);

/* A connection over a limit, or with a scarce descriptor. A new one displaces the oldest, so a health
 * check gets through whatever others hold. Zeroed, it is none. */
struct net_surplus {
    struct chassis_list link;
    bool listed;
    int fd;
};
/* May shut the oldest one down. Its owner sees a hang-up then. */
void net_surplus_add(struct net_acceptor *a, struct net_surplus *surplus, int fd);
void net_surplus_remove(struct net_acceptor *a, struct net_surplus *surplus); /* also none */

#endif
