/* What the nodes of a cluster have said, and what follows for one of them. Pure.
 *
 * Threads: the owner guards it. A zeroed node has said nothing.
 */
#ifndef CHASSIS_RPC_CLUSTER_VIEW_H
#define CHASSIS_RPC_CLUSTER_VIEW_H

#include "rpc/client/cluster.h"

enum { RPC_CLUSTER_MEMBERS_MAX = 9, RPC_CLUSTER_ID_SIZE = 33 };

struct rpc_cluster_member {
    uint64_t id;
    char address[HOST_SIZE];
    enum rpc_node_state state;
};

/* One message of a node's watch. */
struct rpc_cluster_view {
    char cluster_id[RPC_CLUSTER_ID_SIZE];
    uint64_t self; /* 0 = it has never answered */
    uint64_t term, leader;
    bool of_service; /* the one whose members are learned */
    bool call_the_leader;
    unsigned n_members;
    struct rpc_cluster_member members[RPC_CLUSTER_MEMBERS_MAX];
};

enum rpc_watch_state {
    RPC_WATCH_SILENT,      /* not open, or no message yet */
    RPC_WATCH_ANSWERED,    /* open, and its view is current */
    RPC_WATCH_UNSUPPORTED, /* the server answers, but not this call */
};

/* Whether `a` is to be believed rather than `b`, which may be NULL. */
bool rpc_cluster_view_outranks(const struct rpc_cluster_view *a, const struct rpc_cluster_view *b);
/* The member of `best` that is at `address` and last said `own`. NULL if it lists no such voter. */
const struct rpc_cluster_member *rpc_cluster_view_find(const struct rpc_cluster_view *best,
                                                       const struct rpc_cluster_view *own,
                                                       const char *address);
/* `best` is NULL while no node answers. */
enum rpc_node_state rpc_cluster_view_state(const struct rpc_cluster_view *best,
                                           const struct rpc_cluster_view *own,
                                           enum rpc_watch_state watch, const char *address);

#endif
