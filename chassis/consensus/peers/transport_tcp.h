/* The production transport: one TCP connection between two nodes, read and written on the loop
 * (ADR 147). It shares the port of a server (net/peers.h).
 *
 * The connection begins with the hello and the welcome of transport_grpc.h, and admits the same
 * peers. With TLS each side's certificate must be that of its host in the member list.
 * A peer that cannot be connected in this way is left to the gRPC transport.
 *
 *     chassis_consensus_peer_transport{peer,transport}    1 while it is connected, by tcp or grpc
 *
 * Threads: these functions on the boot thread. Free only after the server is gone.
 */
#ifndef CHASSIS_CONSENSUS_TRANSPORT_TCP_H
#define CHASSIS_CONSENSUS_TRANSPORT_TCP_H

#include "auth/identity.h"
#include "consensus/peers/transport_grpc.h"
#include "net/peers.h"

/* `options` must have the loop. `identity` is that of its `tls`, and borrowed. */
struct chassis_transport *
chassis_transport_tcp_new(const struct chassis_transport_grpc_options *options,
                          struct chassis_auth_identity *identity);
/* For the listener that peers dial. */
struct net_peers chassis_transport_tcp_peers(struct chassis_transport *transport);
/* The gRPC transport's, to be added to the server. */
struct chassis_service chassis_transport_tcp_service(struct chassis_transport *transport);
void chassis_transport_tcp_free(struct chassis_transport *transport); /* may be NULL */

#endif
