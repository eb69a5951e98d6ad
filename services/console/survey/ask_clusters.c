/* Makes one picture of a cluster from the answers of its nodes. */
#include <stdlib.h>
#include <string.h>

#include "base/host_port.h"
#include "draft/cluster/v1/cluster.chassis.h"
#include "round.h"

#define CL(name)      Draft__Cluster__V1__##name
#define CL_NAME(name) DRAFT__CLUSTER__V1__##name

/* A leader that is cut off still calls itself that for a while. */
static bool names_leader(const CL(StatusResponse) * s)
{
    size_t voters = 0, connected = 0;
    bool found = false;
    for (size_t i = 0; i < s->n_nodes; i++) {
        const CL(NodeStatus) *n = s->nodes[i];
        found |= n->connected && strcmp(n->name, s->leader) == 0;
        voters += !n->learner;
        connected += !n->learner && n->connected;
    }
    return found && connected > voters / 2;
}

bool survey_entry_knows_leader(const struct survey_entry *e)
{
    return e->status != NULL && names_leader(e->status);
}

/* The first entry of a log is the list of members, which a node without data writes by itself. */
static bool has_data(const CL(NodeStatus) * n)
{
    return n->last_index > 1 || n->applied > 1;
}

/* A node that is cut off answers too. The one that sees most is believed, but nodes that have lost
 * their data may see each other. */
static size_t rank_of(const CL(StatusResponse) * s)
{
    size_t connected = 0;
    bool data = false;
    for (size_t i = 0; i < s->n_nodes; i++) {
        connected += s->nodes[i]->connected;
        data |= has_data(s->nodes[i]);
    }
    return 1 + 2 * (connected + (data ? SURVEY_NODES_MAX : 0)) + names_leader(s);
}

static unsigned unreachable_from(const CL(NodeStatus) * n, const CL(StatusResponse) * s)
{
    unsigned bits = 0;
    for (size_t i = 0; i < s->n_nodes && i < SURVEY_NODES_MAX; i++) {
        for (size_t k = 0; k < n->n_unreachable; k++) {
            bits |= (unsigned)(n->unreachable[k] == s->nodes[i]->id) << i;
        }
    }
    return bits;
}

static bool is_waiting(const CL(NodeStatus) * n)
{
    return n->join_state != CL_NAME(JOIN_STATE__JOIN_STATE_UNSPECIFIED);
}

/* `own` may be NULL. */
static void note_if_waiting(struct survey_node *n, const CL(StatusResponse) * own)
{
    if (own != NULL && own->n_nodes == 1 && is_waiting(own->nodes[0]) &&
        strcmp(own->nodes[0]->name, n->name) == 0) {
        n->presence = SURVEY_WAITS;
        n->problems = own->nodes[0]->problems;
    }
}

static struct survey_node node_of(const CL(NodeStatus) * n)
{
    const char *role = !n->connected                              ? ""
                       : n->learner                               ? "learner"
                       : n->role == CL_NAME(ROLE__ROLE_LEADER)    ? "leader"
                       : n->role == CL_NAME(ROLE__ROLE_FOLLOWER)  ? "follower"
                       : n->role == CL_NAME(ROLE__ROLE_CANDIDATE) ? "candidate"
                                                                  : "starting";
    return (struct survey_node){.name = n->name,
                                .address = n->address[0] != '\0' ? n->address : n->peer_address,
                                .version = n->version,
                                .role = role,
                                .connected = n->connected,
                                .learner = n->learner,
                                .unstarted = n->unstarted,
                                .removing = n->removing,
                                .not_ready = n->health == CL_NAME(HEALTH__HEALTH_NOT_READY),
                                .problems = n->problems,
                                .presence = is_waiting(n) ? SURVEY_WAITS : SURVEY_ABSENT,
                                .applied = n->applied,
                                .commit = n->commit,
                                .store_used_bytes = n->store_used_bytes,
                                .store_limit_bytes = n->store_limit_bytes,
                                .disk_free_bytes = n->disk_free_bytes,
                                .disk_reserve_bytes = n->disk_reserve_bytes};
}

/* What a process did not say itself, its cluster may know. */
static void complete(struct survey_process *p, const struct survey_entry *e,
                     const struct survey_cluster *c)
{
    for (size_t i = 0; i < c->n_nodes && (p->reply == SURVEY_OLDER || p->reply == SURVEY_DENIED);
         i++) {
        const struct survey_node *n = &c->nodes[i];
        if (strcmp(n->address, p->address) == 0 || strcmp(n->name, e->node_name) == 0) {
            p->not_ready = n->not_ready;
            p->problems = n->problems;
            p->version = n->version;
        }
    }
}

static bool is_member(const struct survey_entry *e, const char *service)
{
    /* Blueprint is not in its own registry: a process of that name is none of its nodes. */
    return strcmp(e->process.name, service) == 0 &&
           (e->part == SURVEY_BLUEPRINT) == (strcmp(service, "blueprint") == 0);
}

static bool is_empty(const CL(StatusResponse) * own, const CL(StatusResponse) * cluster)
{
    if (own == NULL || own->n_nodes != 1) {
        return false;
    }
    bool cluster_has_data = false;
    for (size_t i = 0; i < cluster->n_nodes; i++) {
        cluster_has_data |= has_data(cluster->nodes[i]);
    }
    if (own->nodes[0]->role == CL_NAME(ROLE__ROLE_STARTING) || !cluster_has_data) {
        return false;
    }
    return !has_data(own->nodes[0]) || strcmp(own->cluster_id, cluster->cluster_id) != 0;
}

static enum survey_presence presence_of(const struct survey_round *r, const char *service,
                                        struct survey_node *n, const CL(StatusResponse) * s)
{
    enum survey_presence presence = SURVEY_ABSENT;
    for (const struct survey_entry *e = r->entries; e != r->entries + r->n_entries; e++) {
        enum survey_reply reply = e->process.reply;
        if (!is_member(e, service) ||
            (strcmp(e->process.address, n->address) != 0 && strcmp(e->node_name, n->name) != 0)) {
            continue;
        }
        if (reply == SURVEY_ANSWERED || reply == SURVEY_OLDER || reply == SURVEY_DENIED) {
            const CL(StatusResponse) *own = e->own_status;
            if (!is_empty(own, s)) {
                return SURVEY_RUNS;
            }
            n->other_cluster = has_data(own->nodes[0]) ? own->cluster_id : NULL;
            return SURVEY_EMPTY;
        }
        presence = e->refuses ? SURVEY_STOPPED : presence;
    }
    return presence;
}

bool survey_cluster_of(struct survey_round *r, const char *service,
                       struct survey_cluster *ret_cluster)
{
    const CL(StatusResponse) *best = NULL;
    for (size_t i = 0; i < r->n_entries; i++) {
        const struct survey_entry *e = &r->entries[i];
        if (e->status != NULL && is_member(e, service) &&
            (best == NULL || rank_of(e->status) > rank_of(best))) {
            best = e->status;
        }
    }
    if (best == NULL) {
        return false;
    }
    struct survey_node *nodes = chassis_arena_alloc(&r->arena, (best->n_nodes + 1) * sizeof *nodes);
    for (size_t i = 0; i < best->n_nodes; i++) {
        nodes[i] = node_of(best->nodes[i]);
        nodes[i].unreachable = unreachable_from(best->nodes[i], best);
        if (!nodes[i].connected) {
            nodes[i].presence = presence_of(r, service, &nodes[i], best);
        }
        for (size_t k = 0; !nodes[i].connected && k < r->n_entries; k++) {
            note_if_waiting(&nodes[i],
                            is_member(&r->entries[k], service) ? r->entries[k].own_status : NULL);
        }
    }
    *ret_cluster = (struct survey_cluster){service, names_leader(best) ? best->leader : "", nodes,
                                           best->n_nodes};
    return true;
}

static int by_service(const void *a, const void *b)
{
    const struct survey_cluster *x = a, *y = b;
    return strcmp(x->service, y->service);
}

/* Whether it was asked in this round, or its machine would only let the time run out. */
static bool needs_no_question(const struct survey_round *r, const struct survey_node *n)
{
    struct chassis_view host, other;
    host_port_cut(n->address, &host);
    for (const struct survey_entry *e = r->entries; e != r->entries + r->n_entries; e++) {
        bool silent = e->process.reply == SURVEY_SILENT && e->askable && !e->refuses;
        host_port_cut(e->process.address, &other);
        if ((e->peer != NULL && strcmp(e->process.address, n->address) == 0) ||
            (silent && chassis_view_eq(host, other))) {
            return true;
        }
    }
    return !survey_is_plain_address(n->address);
}

/* A node that waits to join is in no registry, so only its cluster knows its address. It is called
 * like a member that has answered. */
static void ask_lost_nodes(struct survey_round *r, const struct survey_entry *member,
                           const struct survey_cluster *c)
{
    enum { LOST_SHARE = 5 };
    struct survey_node *nodes = (struct survey_node *)(uintptr_t)c->nodes;
    struct survey_question q[SURVEY_NODES_MAX] = {0};
    CL(StatusRequest) own = CL_NAME(STATUS_REQUEST__INIT);
    size_t n = c->n_nodes < SURVEY_NODES_MAX ? c->n_nodes : SURVEY_NODES_MAX;
    own.local = true;
    for (size_t i = 0; i < n; i++) {
        if (nodes[i].connected || nodes[i].unstarted || needs_no_question(r, &nodes[i])) {
            continue;
        }
        q[i] = (struct survey_question){.peer = survey_peer(r->peers, nodes[i].address),
                                        .method = &cluster_status_method,
                                        .request = &own,
                                        .timeout_ms = r->peers->options->timeout_ms / LOST_SHARE};
        survey_peer_set(q[i].peer, SURVEY_STRANGER, member->peer->tls, NULL);
    }
    survey_ask(r->peers, q, n, UINT64_MAX, &r->arena);
    for (size_t i = 0; i < n; i++) {
        note_if_waiting(&nodes[i], q[i].peer != NULL ? q[i].response : NULL);
    }
}

void survey_take_clusters(struct survey_round *r)
{
    struct chassis_buf list = {0};
    for (size_t i = 0; i < r->n_entries; i++) {
        const struct survey_cluster *known = (const void *)list.data;
        const char *name = r->entries[i].process.name;
        struct survey_cluster c;
        bool is_new = r->entries[i].status != NULL;
        for (size_t k = 0; is_new && k < list.len / sizeof c; k++) {
            is_new = strcmp(known[k].service, name) != 0;
        }
        if (!is_new || !survey_cluster_of(r, name, &c)) {
            continue;
        }
        ask_lost_nodes(r, &r->entries[i], &c);
        chassis_buf_append(&list, &c, sizeof c);
        for (size_t k = 0; k < r->n_entries; k++) {
            if (is_member(&r->entries[k], name)) {
                complete(&r->entries[k].process, &r->entries[k], &c);
            }
        }
    }
    r->facts.clusters =
        survey_round_keep(r, &list, sizeof *r->facts.clusters, &r->facts.n_clusters);
    qsort(r->facts.clusters, r->facts.n_clusters, sizeof *r->facts.clusters, by_service);
}
