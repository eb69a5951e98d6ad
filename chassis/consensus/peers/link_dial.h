/* A link's attempts to connect.
 *
 * An attempt that reaches the port and then fails leaves the peer to the gRPC transport, which
 * works through proxies and with older builds, and names the cause of a refusal.
 * A link whose connection the peer has dialed makes attempts too, until one is answered. That checks
 * the peer's address, and finds the IP address for probes.
 *
 * Threads: the loop.
 */
#ifndef CHASSIS_CONSENSUS_LINK_DIAL_H
#define CHASSIS_CONSENSUS_LINK_DIAL_H

#include "consensus/peers/link.h"

void link_dial_start(struct link *l);

#endif
