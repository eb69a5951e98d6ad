/* What a replicated service holds of its consensus node. cluster.c opens and closes it. */
#ifndef CHASSIS_RUNTIME_CLUSTER_NODE_H
#define CHASSIS_RUNTIME_CLUSTER_NODE_H

#include "runtime/internal.h"

struct runtime_cluster {
    struct chassis *c;
    struct chassis_executor *writer, *preparer, *apply;
    struct chassis_consensus *node;
    struct chassis_transport *transport;
    char member[600], directory[512], secret_file[600];
    const char *members[CHASSIS_CONSENSUS_NODES_MAX];
};

#endif
