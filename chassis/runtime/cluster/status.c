/* Status: collects the state of this node and of the other nodes. */
#include <stdatomic.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "base/hex.h"
#include "consensus/integrity.h"
#include "consensus/options.h"
#include "os/os.h"
#include "proto/message.h"
#include "runtime/cluster/service.h"
#include "runtime/internal.h"
#include "runtime/repair/waiting.h"

enum { ASK_TIMEOUT_MS = 1000 };

/* One node that is asked. */
struct asked {
    struct gather *gather;
    struct chassis_ask ask;
    CL(NodeStatus) node;
};
/* The state of one Status call. Lives in the call's arena. */
struct gather {
    struct chassis_call *call;
    struct chassis_consensus_status status;
    atomic_uint waiting; /* pending answers, plus one while queries are being sent */
    struct asked asked[CHASSIS_CONSENSUS_NODES_MAX];
};

static void own_health(struct chassis *c, struct chassis_arena *arena, CL(NodeStatus) * node)
{
    struct chassis_buf problems = {0};
    chassis_runtime_problems(c, &problems);
    node->health = !chassis_runtime_is_ready(c) ? DRAFT__CLUSTER__V1__HEALTH__HEALTH_NOT_READY
                   : problems.len != 0          ? DRAFT__CLUSTER__V1__HEALTH__HEALTH_DEGRADED
                                                : DRAFT__CLUSTER__V1__HEALTH__HEALTH_READY;
    if (problems.len != 0) {
        node->problems = chassis_arena_strdup(arena, (const char *)problems.data);
    }
    chassis_buf_fini(&problems);
}

static void own_status(struct chassis *c, const struct chassis_consensus_status *s,
                       struct chassis_arena *arena, CL(NodeStatus) * node)
{
    static const CL(Role) roles[] = {
        [CHASSIS_ROLE_STARTING] = DRAFT__CLUSTER__V1__ROLE__ROLE_STARTING,
        [CHASSIS_ROLE_FOLLOWER] = DRAFT__CLUSTER__V1__ROLE__ROLE_FOLLOWER,
        [CHASSIS_ROLE_CANDIDATE] = DRAFT__CLUSTER__V1__ROLE__ROLE_CANDIDATE,
        [CHASSIS_ROLE_LEADER] = DRAFT__CLUSTER__V1__ROLE__ROLE_LEADER,
    };
    static const CL(Room) rooms[] = {
        [CHASSIS_ROOM_ENOUGH] = DRAFT__CLUSTER__V1__ROOM__ROOM_ENOUGH,
        [CHASSIS_ROOM_LOW] = DRAFT__CLUSTER__V1__ROOM__ROOM_LOW,
        [CHASSIS_ROOM_FULL] = DRAFT__CLUSTER__V1__ROOM__ROOM_FULL,
    };
    node->role = roles[s->role];
    node->pid = (uint64_t)getpid();
    node->applied = s->applied;
    node->rss_bytes = series_resident_bytes();
    node->term = s->term;
    node->commit = s->commit;
    node->last_index = s->last_index;
    node->checkpoint_index = s->checkpoint_index;
    node->connected = true;
    node->store_used_bytes = s->store_used_bytes;
    node->store_limit_bytes = s->store_limit_bytes;
    node->cluster_version = s->version;
    node->cluster_version_max = s->version_max;
    node->cluster_level = s->level;
    node->room = rooms[s->room];
    node->disk_free_bytes = s->disk_free_bytes;
    node->disk_reserve_bytes = s->disk_reserve_bytes;
    node->missing = chassis_consensus_member(s, s->id)->missing;
    node->unreachable = chassis_arena_alloc(arena, s->n_members * sizeof *node->unreachable);
    for (unsigned i = 0; i < s->n_members; i++) {
        if (s->members[i].id != s->id && !s->members[i].connected) {
            node->unreachable[node->n_unreachable++] = s->members[i].id;
        }
    }
    node->state_disputed =
        chassis_consensus(c) != NULL && chassis_consensus_state_disputed(chassis_consensus(c));
    own_health(c, arena, node);
    node->version = (char *)(uintptr_t)DRAFT_VERSION;
    node->uptime_ms = (chassis_os_monotonic_ns() - c->booted_ns) / CHASSIS_NS_PER_MS;
}

/* A service without consensus is the leader of itself. */
static void read_status(struct chassis *c, struct chassis_consensus_status *s)
{
    if (chassis_consensus(c) != NULL) {
        chassis_consensus_status(chassis_consensus(c), s);
        return;
    }
    *s = (struct chassis_consensus_status){
        .id = 1, .leader_id = 1, .role = CHASSIS_ROLE_LEADER, .n_members = 1, .members[0].id = 1};
    struct chassis_consensus_member *m = s->members;
    if (c->journal != NULL) {
        checks_shown_space(&s->disk_free_bytes, &s->disk_reserve_bytes);
    }
    snprintf(m->name, sizeof m->name, "%s",
             c->settings.node_id != NULL ? c->settings.node_id : c->settings.name);
    snprintf(m->service, sizeof m->service, "%.*s", (int)sizeof m->service - 1, c->rpc_address);
}

int chassis_runtime_describe(struct chassis *c, struct chassis_buf *ret_answer)
{
    struct chassis_consensus_status status;
    CL(NodeStatus) node = CL_INIT(NODE_STATUS);
    read_status(c, &status);
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    own_status(c, &status, &arena, &node);
    chassis_message_encode(&node.base, ret_answer);
    chassis_arena_fini(&arena);
    return 0;
}

static void finish(struct gather *g)
{
    if (atomic_fetch_sub(&g->waiting, 1) != 1) {
        return;
    }
    struct chassis_arena *arena = chassis_call_arena(g->call);
    const struct chassis_consensus_member *leader =
        chassis_consensus_member(&g->status, g->status.leader_id);
    CL(StatusResponse) res = CL_INIT(STATUS_RESPONSE);
    CL(NodeStatus) * nodes[CHASSIS_CONSENSUS_NODES_MAX];
    char id[33];
    hex_encode(g->status.cluster_id, sizeof g->status.cluster_id, id);
    struct chassis *c = chassis_call_data(g->call);
    res.cluster_id = chassis_consensus(c) != NULL ? id : res.cluster_id;
    res.service = chassis_arena_strdup(arena, c->name);
    res.leader = chassis_arena_strdup(arena, leader != NULL ? leader->name : "");
    res.time = time(NULL);
    res.nodes = nodes;
    for (unsigned i = 0; i < g->status.n_members; i++) {
        if (g->asked[i].node.id != 0) {
            nodes[res.n_nodes++] = &g->asked[i].node;
        }
    }
    cluster_status_reply(g->call, &res);
}

/* On the loop, one at a time. */
static void answered(struct chassis_ask *ask)
{
    struct asked *asked = chassis_container_of(ask, struct asked, ask);
    struct gather *g = asked->gather;
    ProtobufCMessage *message = NULL;
    struct chassis_error err = {0};
    if (ask->status == 0 &&
        chassis_message_decode(&draft__cluster__v1__node_status__descriptor,
                               chassis_buf_view(&ask->answer), NULL, chassis_call_arena(g->call),
                               &message, &err) == 0) {
        CL(NodeStatus) *node = (CL(NodeStatus) *)message;
        node->id = asked->node.id; /* these come from the member table */
        node->peer_address = asked->node.peer_address;
        node->learner = asked->node.learner;
        node->stays_learner = asked->node.stays_learner;
        node->unstarted = asked->node.unstarted;
        node->removing = asked->node.removing;
        node->name = asked->node.name;
        node->address = asked->node.address;
        node->connected = true;
        asked->node = *node;
    } else {
        chassis_log_debug(chassis_call_logger(g->call), "a node did not say how it is",
                          chassis_f_str("node", asked->node.name), chassis_f_code(ask->status));
    }
    chassis_buf_fini(&ask->answer);
    finish(g);
}

/* Uses the peer stream, because the other node's client listener may be unreachable. */
static void ask(struct gather *g, struct chassis_consensus *node, struct asked *asked)
{
    asked->ask.timeout_ns = ASK_TIMEOUT_MS * CHASSIS_NS_PER_MS;
    asked->ask.executor = chassis_loop(chassis_call_data(g->call));
    chassis_buf_append_str(&asked->ask.question, CHASSIS_CONSENSUS_DESCRIBE);
    asked->ask.done = answered;
    atomic_fetch_add(&g->waiting, 1);
    chassis_consensus_ask_node(node, asked->node.id, &asked->ask);
}

/* Answers for a node that is no member yet. */
static void reply_while_waiting(struct chassis_call *call)
{
    struct chassis *c = chassis_call_data(call);
    struct waiting *w = c->waiting;
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    struct chassis_buf problems = {0};
    CL(NodeStatus) node = CL_INIT(NODE_STATUS), *nodes[] = {&node};
    CL(StatusResponse) res = CL_INIT(STATUS_RESPONSE);
    pthread_mutex_lock(&w->lock);
    node.join_state = w->would_found ? DRAFT__CLUSTER__V1__JOIN_STATE__JOIN_STATE_EMPTY
                                     : DRAFT__CLUSTER__V1__JOIN_STATE__JOIN_STATE_WAITING;
    res.cluster_id = w->would_found ? w->founding_id : res.cluster_id;
    pthread_mutex_unlock(&w->lock);
    chassis_runtime_problems(c, &problems);
    node.problems = problems.len != 0 ? (char *)problems.data : node.problems;
    node.name = chassis_arena_strdup(arena, settings_node_name(&c->settings));
    node.address = c->rpc_address;
    node.peer_address = w->address;
    node.role = DRAFT__CLUSTER__V1__ROLE__ROLE_STARTING;
    node.health = DRAFT__CLUSTER__V1__HEALTH__HEALTH_NOT_READY;
    node.connected = true;
    node.pid = (uint64_t)getpid();
    node.version = chassis_arena_strdup(arena, DRAFT_VERSION);
    node.uptime_ms = (chassis_os_monotonic_ns() - c->booted_ns) / CHASSIS_NS_PER_MS;
    res.service = chassis_arena_strdup(arena, c->name);
    res.time = time(NULL);
    res.nodes = nodes;
    res.n_nodes = 1;
    cluster_status_reply(call, &res);
    chassis_buf_fini(&problems);
}

void cluster_rpc_status(struct chassis_call *call, const CL(StatusRequest) * req)
{
    struct chassis *c = chassis_call_data(call);
    if (c->waiting != NULL) {
        reply_while_waiting(call);
        return;
    }
    struct chassis_consensus *node = chassis_consensus(c);
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    struct gather *g = chassis_arena_zalloc(arena, sizeof *g);
    g->call = call;
    read_status(c, &g->status);
    atomic_init(&g->waiting, 1);
    for (unsigned i = 0; i < g->status.n_members; i++) {
        const struct chassis_consensus_member *m = &g->status.members[i];
        struct asked *asked = &g->asked[i];
        draft__cluster__v1__node_status__init(&asked->node);
        asked->gather = g;
        if (m->id != g->status.id && req->local) {
            continue;
        }
        asked->node.id = m->id;
        asked->node.name = chassis_arena_strdup(arena, m->name);
        asked->node.address = chassis_arena_strdup(arena, m->service);
        asked->node.peer_address = chassis_arena_strdup(arena, m->address);
        asked->node.learner = m->learner;
        asked->node.stays_learner = m->learner && chassis_consensus_stays_learner(node, m->id);
        asked->node.unstarted = m->unstarted;
        asked->node.removing = m->removing;
        asked->node.missing = m->missing;
        if (m->id == g->status.id) {
            own_status(c, &g->status, arena, &asked->node);
        }
    }
    /* All rows exist before the first answer arrives. After that only answers use the arena. */
    for (unsigned i = 0; i < g->status.n_members && !req->local; i++) {
        if (g->status.members[i].id != g->status.id) {
            ask(g, node, &g->asked[i]);
        }
    }
    finish(g);
}
