/* The listening sockets of an address: one for each address of its host.
 *
 * Threads: any. It blocks while it looks up a name.
 */
#ifndef CHASSIS_NET_BIND_H
#define CHASSIS_NET_BIND_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

#include <chassis/error.h>

enum { NET_SOCKETS_MAX = 16 };

struct net_sockets {
    int fds[NET_SOCKETS_MAX];
    unsigned n;
    uint16_t port; /* 0 for a Unix socket */
    bool local;    /* only this machine can reach them */
};

/* `address`: "127.0.0.1:0", "[::]:8090", "name:80", "unix:/path" or "unix-abstract:name".
 * CHASSIS_CONFIG if others could reach it, unless `beyond_loopback`. */
int net_bind(const char *address, bool beyond_loopback, struct net_sockets *ret_sockets,
             struct chassis_error *err);
bool net_is_loopback(const struct sockaddr *address); /* or a Unix socket */

#endif
