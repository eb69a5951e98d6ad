/* A client of a replicated service. Its nodes say which of them are leaving or lost.
 *
 * A dead machine closes no connection, so the client keeps `ClusterService.Watch` open at each
 * endpoint and believes the leader of the highest term. While there is another endpoint, it
 *
 *   - begins no call at a node that is leaving, is lost, is no voter, or does not answer its watch;
 *   - ends calls and streams at a lost node with CHASSIS_UNAVAILABLE. What may be repeated is
 *     repeated elsewhere, outside the budget. A session starts again without a pause.
 *
 * Members that the target does not name become spares: they get calls while no other endpoint can.
 * Where the followers only relay, as in Catalyst, they are the spares, and sessions move to a new leader.
 * A server without `Watch` is used as by any client.
 *
 * Threads: as marked. Ownership: all ends with chassis_client_free.
 */
#ifndef CHASSIS_RPC_CLUSTER_H
#define CHASSIS_RPC_CLUSTER_H

#include <chassis/client.h>

#include "base/host_port.h"

enum { RPC_CLUSTER_NODES_MAX = 32 };

enum rpc_node_state {
    RPC_NODE_UP,
    RPC_NODE_AVOIDED, /* what runs there may go on */
    RPC_NODE_LOST,
};

struct rpc_cluster_node {
    char address[HOST_SIZE]; /* as in a target */
    enum rpc_node_state state;
};

struct rpc_cluster_options {
    /* Static. Members are learned from nodes of this service only, and not for "draft:///".
     * NULL = none are learned. */
    const char *service;
    uint32_t delay_ms; /* before the first watch, for programs that usually end sooner */
    /* Optional. A node may be listed twice: as the target names it, and as its cluster does. Runs
     * on the thread of the clients' queue and must not block. */
    void (*changed)(const struct rpc_cluster_node *nodes, size_t n, void *data);
    void *data;
};

/* Once, from any thread. */
void rpc_client_watch_cluster(struct chassis_client *client,
                              const struct rpc_cluster_options *options);
/* Ends what is under way, as if all its endpoints were lost. Any thread. */
void rpc_client_leave_endpoints(struct chassis_client *client);

#endif
