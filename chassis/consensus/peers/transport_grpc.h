/* The transport for peers that transport_tcp.h does not reach: one outgoing and one incoming gRPC stream per peer.
 *
 * A stream begins with a hello, answered by a welcome. Both carry an HMAC-SHA-256, keyed with the
 * cluster secret, over cluster id, both node ids, boot, session, version and the caller's nonce. So
 * each side authenticates the other before any frame is decoded. The method also has access class
 * peer, which needs the secret or a listed certificate. Frames of a peer's older session are
 * dropped. A member that was removed gets an answer that says so, with the same proof.
 *
 * Threads: new, service and free on the boot thread; streams arrive on the server's threads and
 * are passed to the loop; free only after the server that serves the service is gone.
 */
#ifndef CHASSIS_CONSENSUS_TRANSPORT_GRPC_H
#define CHASSIS_CONSENSUS_TRANSPORT_GRPC_H

#include <chassis/client.h>
#include <chassis/log.h>
#include <chassis/service.h>

#include "consensus/peers/transport.h"

#define PEER_SERVICE "draft.cluster.v1.PeerService"
#define PEER_PATH    "/" PEER_SERVICE "/Frames"
/* The name of the member that is dialed. A node that has lost the secret can still read it. */
#define PEER_MEMBER_HEADER "draft-member-bin"

struct chassis_loop;

/* A restore makes a new cluster with the old secret. Members of the old one keep dialing its address. */
struct transport_succession {
    bool is_successor; /* it answers them that their cluster is superseded */
    /* On the loop, after each such answer to this node. May be NULL. */
    void (*superseded)(void *data, const char *address);
    void *data;
};

struct chassis_transport_grpc_options {
    const struct chassis_tls_files *tls; /* borrowed; NULL = plaintext */
    const char *cluster_secret_file;     /* for the proof each stream carries; NULL = none */
    struct chassis_logger *log;          /* NULL = module "consensus" */
    struct chassis_loop *loop;           /* the node's, for probes; NULL = there are none */
    bool paused;                         /* a member is dialed only after transport_grpc_dial */
    struct transport_succession succession;
};
struct chassis_transport *
chassis_transport_grpc_new(const struct chassis_transport_grpc_options *options);
/* To be added to the server before it starts; `/draft.cluster.v1.PeerService/Frames`. */
struct chassis_service chassis_transport_grpc_service(struct chassis_transport *transport);
void chassis_transport_grpc_free(struct chassis_transport *transport);

/* On the loop, for a member that was added. A paused one is not dialed, but its frames arrive. */
void transport_grpc_dial(struct chassis_transport *transport, uint64_t peer); /* a paused one */
/* Ends the stream to it without an event. Its own streams deliver nothing more, and each ends with
 * its next frame. */
void transport_grpc_pause(struct chassis_transport *transport, uint64_t peer);
/* The IP address and port for probes, if it was connected to in another way. */
void transport_grpc_set_reached(struct chassis_transport *transport, uint64_t peer,
                                const char *address);

#endif
