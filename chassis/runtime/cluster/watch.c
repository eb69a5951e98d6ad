/* ClusterService.Watch: tells a client which nodes are leaving or lost. On the loop. */
#include <stdio.h>

#include "base/hex.h"
#include "consensus/observer.h"
#include "runtime/cluster/service.h"
#include "runtime/internal.h"

struct watch {
    struct chassis_consensus_observer observer;
    struct chassis_call *call;
};

static CL(NodeState) state_of(enum chassis_presence presence, bool removing)
{
    if (presence == CHASSIS_PRESENT && !removing) {
        return DRAFT__CLUSTER__V1__NODE_STATE__NODE_STATE_UP;
    }
    return presence == CHASSIS_PRESENT || presence == CHASSIS_LEAVING
               ? DRAFT__CLUSTER__V1__NODE_STATE__NODE_STATE_LEAVING
               : DRAFT__CLUSTER__V1__NODE_STATE__NODE_STATE_LOST;
}

/* A service without consensus is its own leader. */
static void status_alone(const struct chassis *c, struct chassis_consensus_status *s)
{
    *s = (struct chassis_consensus_status){.id = 1, .leader_id = 1, .n_members = 1};
    s->members[0].id = 1;
    snprintf(s->members[0].name, sizeof s->members[0].name, "%s",
             c->settings.node_id != NULL ? c->settings.node_id : c->name);
    snprintf(s->members[0].service, sizeof s->members[0].service, "%.*s",
             CHASSIS_CONSENSUS_ADDRESS_MAX - 1, c->rpc_address);
}

static void send_voters(struct chassis_call *call)
{
    struct chassis *c = chassis_call_data(call);
    struct chassis_consensus *node = chassis_consensus(c);
    struct chassis_consensus_status status;
    char cluster_id[2 * sizeof status.cluster_id + 1] = "";
    CL(Voter) voters[CHASSIS_CONSENSUS_NODES_MAX], *list[CHASSIS_CONSENSUS_NODES_MAX];
    CL(WatchResponse) res = CL_INIT(WATCH_RESPONSE);
    if (node != NULL) {
        chassis_consensus_status(node, &status);
        hex_encode(status.cluster_id, sizeof status.cluster_id, cluster_id);
    } else {
        status_alone(c, &status);
    }
    for (unsigned i = 0; i < status.n_members; i++) {
        struct chassis_consensus_member *m = &status.members[i];
        voters[i] = (CL(Voter))CL_INIT(VOTER);
        voters[i].id = m->id;
        voters[i].name = m->name;
        voters[i].address = m->service;
        voters[i].state = state_of(
            node != NULL ? chassis_consensus_presence(node, m->id) : CHASSIS_PRESENT, m->removing);
        if (!m->learner) {
            list[res.n_voters++] = &voters[i];
        }
    }
    res.voters = list;
    res.cluster_id = cluster_id;
    res.service = (char *)(uintptr_t)c->name;
    res.call_the_leader = c->streams != NULL;
    res.node_id = status.id;
    res.term = status.term;
    res.leader_id = status.leader_id;
    if (chassis_call_send(call, &res) == CHASSIS_RESOURCE_EXHAUSTED) {
        chassis_call_fail(call, CHASSIS_RESOURCE_EXHAUSTED,
                          "the watcher does not read: watch again");
    }
}

static void on_changed(struct chassis_consensus_observer *observer)
{
    send_voters(chassis_container_of(observer, struct watch, observer)->call);
}

static void on_end(struct chassis_call *call, void *data)
{
    chassis_consensus_unobserve(&((struct watch *)data)->observer);
}

void cluster_rpc_watch(struct chassis_call *call, const CL(WatchRequest) * req)
{
    struct chassis_consensus *node = chassis_consensus(chassis_call_data(call));
    if (node != NULL) {
        struct watch *w = chassis_arena_alloc(chassis_call_answer_arena(call), sizeof *w);
        *w = (struct watch){.observer.changed = on_changed, .call = call};
        chassis_consensus_observe(node, &w->observer);
        chassis_call_on_end(call, on_end, w);
    }
    send_voters(call);
}
