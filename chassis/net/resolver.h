/* Looks up a host name without blocking the loop. getaddrinfo cannot be cancelled, so each lookup
 * has a thread that nobody waits for.
 *
 * Threads: the executor's. Ownership: a lookup frees itself after `done` or a cancel.
 */
#ifndef CHASSIS_NET_RESOLVER_H
#define CHASSIS_NET_RESOLVER_H

#include <netinet/in.h>

#include <chassis/executor.h>

#include "base/host_port.h"

enum { NET_ADDRESSES_MAX = 8 };

union net_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};
/* Unused bytes are zero, so that two results can be compared with memcmp. */
struct net_addresses {
    unsigned n;
    union net_address list[NET_ADDRESSES_MAX];
};

/* At once, if the host is an IP address. */
bool net_lookup_numeric(const struct host_port *name, struct net_addresses *ret_found);

struct net_lookup;
/* `why` is the resolver's text if nothing was found. */
typedef void (*net_lookup_done)(void *data, const struct net_addresses *found, const char *why);
/* `done` runs once, in a later task. */
struct net_lookup *net_lookup_start(struct chassis_executor *executor, const struct host_port *name,
                                    net_lookup_done done, void *data);
void net_lookup_cancel(struct net_lookup *lookup); /* before `done`; NULL is fine */

#endif
