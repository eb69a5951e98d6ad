/* The connections that peers have dialed, until they belong to a link.
 *
 * One that is refused is closed without a reason. Its dialer then asks by gRPC, and is told there.
 *
 * Invariants: at most LINK_STRANGERS_MAX are taken in a second, and as many wait for their hello.
 * Threads: as marked.
 */
#ifndef CHASSIS_CONSENSUS_LINK_ACCEPT_H
#define CHASSIS_CONSENSUS_LINK_ACCEPT_H

#include "consensus/peers/link.h"

enum { LINK_STRANGERS_MAX = 32 };

/* For struct net_peers; on a listener's thread. */
void link_accept_take(void *transport, int fd);
/* On the loop. Starting twice is fine. */
void link_accept_start(struct tcp_transport *t);
void link_accept_stop(struct tcp_transport *t);

#endif
