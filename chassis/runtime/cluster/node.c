#include "runtime/cluster/node.h"

#include "runtime/cluster/service.h"

struct chassis_consensus *chassis_consensus(struct chassis *c)
{
    return c->cluster != NULL ? c->cluster->node : NULL;
}

struct chassis_consensus *cluster_node_of(struct chassis_call *call)
{
    struct chassis *c = chassis_call_data(call);
    if (chassis_consensus(c) == NULL) {
        chassis_call_fail(call, CHASSIS_FAILED_PRECONDITION,
                          "this %s runs alone, without consensus: it has no members", c->name);
    }
    return chassis_consensus(c);
}
