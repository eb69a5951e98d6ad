#include "rpc/client/cluster_view.h"

#include <string.h>

static bool leads(const struct rpc_cluster_view *view)
{
    return view->leader == view->self;
}

bool rpc_cluster_view_outranks(const struct rpc_cluster_view *a, const struct rpc_cluster_view *b)
{
    if (b == NULL || a->term != b->term) {
        return b == NULL || a->term > b->term;
    }
    /* Two leaders of one term: the smaller cluster is a member that has lost its disk. */
    return leads(a) && (!leads(b) || a->n_members > b->n_members);
}

const struct rpc_cluster_member *rpc_cluster_view_find(const struct rpc_cluster_view *best,
                                                       const struct rpc_cluster_view *own,
                                                       const char *address)
{
    bool known = own->self != 0;
    if (known && strcmp(own->cluster_id, best->cluster_id) != 0) {
        return NULL;
    }
    for (unsigned i = 0; i < best->n_members; i++) {
        const struct rpc_cluster_member *m = &best->members[i];
        if (known ? m->id == own->self : strcmp(m->address, address) == 0) {
            return m;
        }
    }
    return NULL;
}

static enum rpc_node_state said_by(const struct rpc_cluster_view *view,
                                   const struct rpc_cluster_view *own, const char *address)
{
    const struct rpc_cluster_member *m = rpc_cluster_view_find(view, own, address);
    return m != NULL ? m->state : RPC_NODE_AVOIDED;
}

enum rpc_node_state rpc_cluster_view_state(const struct rpc_cluster_view *best,
                                           const struct rpc_cluster_view *own,
                                           enum rpc_watch_state watch, const char *address)
{
    if (best == NULL) {
        return RPC_NODE_UP;
    }
    /* A member that has lost its disk may answer at its address as a cluster of its own. */
    static const struct rpc_cluster_view nothing;
    const struct rpc_cluster_view *known =
        strcmp(own->cluster_id, best->cluster_id) == 0 ? own : &nothing;
    if (leads(best) && said_by(best, known, address) == RPC_NODE_LOST) {
        return RPC_NODE_LOST;
    }
    switch (watch) {
    case RPC_WATCH_SILENT:
        return RPC_NODE_AVOIDED;
    case RPC_WATCH_ANSWERED: /* it knows best whether it is leaving */
        return said_by(own, own, address) == RPC_NODE_UP ? RPC_NODE_UP : RPC_NODE_AVOIDED;
    case RPC_WATCH_UNSUPPORTED:
        break;
    }
    return RPC_NODE_UP;
}
