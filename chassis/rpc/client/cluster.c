/* The watches of a cluster's client. All of it runs on the queue's thread, under the client's lock
 * but for the calls that open and cancel a stream. Every event ends in `update`. */
#include "rpc/client/cluster.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/backoff.h"
#include "draft/cluster/v1/cluster.chassis.h"
#include "os/os.h"
#include "rpc/client/client_stream.h"
#include "rpc/client/cluster_view.h"

enum {
    WATCHED_MAX = RPC_CLUSTER_NODES_MAX / 2,
    BACKOFF_MIN_MS = 100,
    BACKOFF_MAX_MS = 2000,
    UNSUPPORTED_MS = 30000, /* until a server without Watch is asked again */
};

/* An endpoint and its watch. */
struct node {
    struct chassis_list link;
    struct rpc_cluster *cluster;
    struct rpc_endpoint *endpoint;        /* a reference */
    struct chassis_client_stream *stream; /* NULL = none */
    enum rpc_watch_state watch;
    enum rpc_node_state state;
    bool dropped;    /* from the client's list; it is freed when its stream has closed */
    uint64_t due_ns; /* of the next stream */
    struct backoff backoff;
    struct rpc_cluster_view view;
};

struct rpc_cluster {
    struct chassis_client *client;
    struct rpc_cluster_options options;
    struct chassis_list nodes;
    struct rpc_cluster_link link;
    uint64_t leader;              /* that was called last; 0 = none */
    uint64_t first_ns;            /* no watch is opened before */
    char id[RPC_CLUSTER_ID_SIZE]; /* as the endpoints of the target said last */
};

static struct node *node_at(struct chassis_list *link)
{
    return chassis_list_entry(link, struct node, link);
}

/* ---- one watch ---- */

static enum rpc_node_state state_of(Draft__Cluster__V1__NodeState state)
{
    return state == DRAFT__CLUSTER__V1__NODE_STATE__NODE_STATE_LOST      ? RPC_NODE_LOST
           : state == DRAFT__CLUSTER__V1__NODE_STATE__NODE_STATE_LEAVING ? RPC_NODE_AVOIDED
                                                                         : RPC_NODE_UP;
}

static void read_view(const Draft__Cluster__V1__WatchResponse *m, const char *service,
                      struct rpc_cluster_view *view)
{
    *view = (struct rpc_cluster_view){
        .self = m->node_id,
        .term = m->term,
        .leader = m->leader_id,
        .call_the_leader = m->call_the_leader,
        .of_service = service != NULL && strcmp(service, m->service) == 0,
    };
    snprintf(view->cluster_id, sizeof view->cluster_id, "%s", m->cluster_id);
    for (size_t i = 0; i < m->n_voters && i < RPC_CLUSTER_MEMBERS_MAX; i++) {
        struct rpc_cluster_member *member = &view->members[view->n_members++];
        member->id = m->voters[i]->id;
        member->state = state_of(m->voters[i]->state);
        snprintf(member->address, sizeof member->address, "%s", m->voters[i]->address);
    }
}

static bool names_cluster(const struct node *node)
{
    return node->view.of_service && node->view.cluster_id[0] != '\0';
}

/* It cannot choose: a restored node looks like one that has lost its disk. */
static void warn_of_two_clusters(const struct node *node)
{
    struct rpc_cluster *c = node->cluster;
    chassis_list_foreach (it, &c->nodes) {
        const struct node *other = node_at(it);
        if (names_cluster(other) && strcmp(other->view.cluster_id, node->view.cluster_id) != 0) {
            chassis_log_warn(c->client->log,
                             "two clusters have answered, and calls may go to either: after a "
                             "restore, keep the former machines off",
                             chassis_f_str("target", c->options.service),
                             chassis_f_str("address", node->endpoint->address),
                             chassis_f_str("other", other->endpoint->address));
            return;
        }
    }
}

static void on_message(struct chassis_client_stream *stream, const void *message,
                       struct chassis_view encoded, void *data)
{
    struct node *node = data;
    struct rpc_cluster *c = node->cluster;
    pthread_mutex_lock(&c->client->lock);
    read_view(message, c->options.service, &node->view);
    if (node->watch != RPC_WATCH_ANSWERED && names_cluster(node)) {
        warn_of_two_clusters(node);
    }
    node->watch = RPC_WATCH_ANSWERED;
    backoff_reset(&node->backoff);
    if (!node->endpoint->learned) {
        memcpy(c->id, node->view.cluster_id, sizeof c->id);
    }
    rpc_cluster_wake(c->client);
    pthread_mutex_unlock(&c->client->lock);
}

static void watch_ended(struct node *node, int code)
{
    struct chassis_client *client = node->cluster->client;
    bool refused = code == CHASSIS_UNIMPLEMENTED || code == CHASSIS_UNAUTHENTICATED ||
                   code == CHASSIS_PERMISSION_DENIED || code == CHASSIS_NOT_FOUND;
    pthread_mutex_lock(&client->lock);
    node->stream = NULL;
    node->watch = refused ? RPC_WATCH_UNSUPPORTED : RPC_WATCH_SILENT;
    node->due_ns = chassis_os_monotonic_ns() +
                   (refused ? UNSUPPORTED_MS * CHASSIS_NS_PER_MS
                            : backoff_next_ns(&node->backoff, &client->balancer.prng));
    rpc_cluster_wake(client);
    pthread_mutex_unlock(&client->lock);
}

static void on_closed(struct chassis_client_stream *stream, const struct chassis_reply *status,
                      void *data)
{
    watch_ended(data, status->code);
}

static void watch_open(struct node *node)
{
    static const struct chassis_stream_handlers handlers = {on_message, NULL, on_closed};
    int rc = rpc_stream_open_own(node->cluster->client, node->endpoint, &cluster_watch_method,
                                 &handlers, node, &node->stream);
    if (rc != 0) {
        watch_ended(node, rc);
        return;
    }
    (void)chassis_stream_send_bytes(node->stream, chassis_view("", 0));
    chassis_stream_half_close(node->stream);
}

/* ---- the list of nodes ---- */

static void node_free(struct node *node)
{
    chassis_list_remove(&node->link);
    rpc_endpoint_unref(node->endpoint);
    free(node);
}

static bool is_listed(const struct chassis_client *client, const struct rpc_endpoint *endpoint)
{
    for (size_t i = 0; i < client->balancer.n; i++) {
        if (client->balancer.endpoints[i] == endpoint) {
            return true;
        }
    }
    return false;
}

static void add_node(struct rpc_cluster *c, struct rpc_endpoint *endpoint)
{
    chassis_list_foreach (it, &c->nodes) {
        if (node_at(it)->endpoint == endpoint) {
            return;
        }
    }
    struct node *node = chassis_base_zalloc(sizeof *node);
    node->cluster = c;
    node->endpoint = endpoint;
    node->due_ns = c->first_ns;
    node->backoff = (struct backoff){.min_ms = BACKOFF_MIN_MS, .max_ms = BACKOFF_MAX_MS};
    endpoint->refs++;
    chassis_list_append(&c->nodes, &node->link);
}

/* One node for each of the client's endpoints. */
static void follow_endpoints(struct rpc_cluster *c)
{
    const struct rpc_balancer *b = &c->client->balancer;
    chassis_list_foreach_safe (it, &c->nodes) {
        struct node *node = node_at(it);
        node->dropped = !is_listed(c->client, node->endpoint);
        if (node->dropped && node->stream == NULL) {
            node_free(node);
        }
    }
    for (size_t i = 0; i < b->n && i < WATCHED_MAX; i++) {
        add_node(c, b->endpoints[i]);
    }
}

/* A learned address may lead elsewhere from here, as "localhost" does. */
static bool has_answered(const struct node *node)
{
    return !node->dropped && node->watch == RPC_WATCH_ANSWERED &&
           (!node->endpoint->learned || strcmp(node->view.cluster_id, node->cluster->id) == 0);
}

/* NULL if no node answers. */
static struct node *best_node(struct rpc_cluster *c)
{
    struct node *best = NULL;
    chassis_list_foreach (it, &c->nodes) {
        struct node *node = node_at(it);
        if (has_answered(node) &&
            rpc_cluster_view_outranks(&node->view, best != NULL ? &best->view : NULL)) {
            best = node;
        }
    }
    return best;
}

/* Whether the target names this member, under whatever address. */
static bool is_in_target(struct rpc_cluster *c, const struct rpc_cluster_view *best,
                         const struct rpc_cluster_member *member)
{
    chassis_list_foreach (it, &c->nodes) {
        const struct node *node = node_at(it);
        if (!node->dropped && !node->endpoint->learned &&
            rpc_cluster_view_find(best, &node->view, node->endpoint->address) == member) {
            return true;
        }
    }
    return false;
}

static void learn_members(struct rpc_cluster *c, const struct node *best)
{
    const char *addresses[RPC_CLUSTER_MEMBERS_MAX];
    size_t n = 0;
    for (unsigned i = 0; i < best->view.n_members; i++) {
        const struct rpc_cluster_member *member = &best->view.members[i];
        struct host_port at;
        if (host_port_parse(member->address, &at) && !is_in_target(c, &best->view, member)) {
            addresses[n++] = member->address;
        }
    }
    rpc_client_set_learned(c->client, addresses, n, best->endpoint->https);
}

/* ---- what follows for calls ---- */

/* `endpoint` NULL = at all of them. */
static void end_calls(struct chassis_client *client, const struct rpc_endpoint *endpoint)
{
    chassis_list_foreach (it, &client->active) {
        struct rpc_client_op *op = chassis_list_entry(it, struct rpc_client_op, link);
        if (op->call != NULL && (endpoint == NULL || op->channel == endpoint->channel)) {
            rpc_client_op_move(op);
        }
    }
}

void rpc_client_leave_endpoints(struct chassis_client *client)
{
    pthread_mutex_lock(&client->lock);
    end_calls(client, NULL);
    pthread_mutex_unlock(&client->lock);
}

static enum rpc_standing standing_of(const struct node *node, enum rpc_node_state state)
{
    if (state != RPC_NODE_UP) {
        return RPC_SHUNNED;
    }
    if (!node->endpoint->learned) {
        return RPC_REGULAR;
    }
    return has_answered(node) ? RPC_SPARE : RPC_SHUNNED;
}

/* The watch of a lost node ends too, so the node is used again only after a new answer. */
static void judge(struct rpc_cluster *c, const struct rpc_cluster_view *best)
{
    chassis_list_foreach (it, &c->nodes) {
        struct node *node = node_at(it);
        struct rpc_endpoint *e = node->endpoint;
        enum rpc_node_state state =
            rpc_cluster_view_state(best, &node->view, node->watch, e->address);
        if (state == RPC_NODE_LOST && node->state != RPC_NODE_LOST) {
            end_calls(c->client, e);
        }
        node->state = state;
        e->standing = standing_of(node, state);
        if (best != NULL) {
            e->former = node->watch == RPC_WATCH_SILENT &&
                        rpc_cluster_view_find(best, &node->view, e->address) == NULL;
        }
    }
}

/* A session that began at a follower before the first answer stays there: moving a member of a group
 * would deliver its events again. */
static void prefer_leader(struct rpc_cluster *c, const struct node *leader)
{
    struct rpc_endpoint *e = leader->endpoint;
    chassis_list_foreach (it, &c->nodes) {
        struct rpc_endpoint *other = node_at(it)->endpoint;
        other->standing = other->standing == RPC_REGULAR ? RPC_SPARE : other->standing;
    }
    e->standing = RPC_REGULAR;
    if (c->leader != 0 && c->leader != leader->view.self) {
        rpc_ejection_reached(&e->ejection);
        chassis_list_foreach (it, &c->client->active) {
            struct rpc_client_op *op = chassis_list_entry(it, struct rpc_client_op, link);
            if (op->of_session && op->call != NULL && op->channel != e->channel) {
                rpc_client_op_move(op);
            }
        }
    }
    c->leader = leader->view.self;
}

static void add_entry(struct rpc_cluster_node *out, size_t *n, const struct node *node,
                      const char *address)
{
    if (*n < RPC_CLUSTER_NODES_MAX &&
        snprintf(out[*n].address, HOST_SIZE, "%s%s", node->endpoint->https ? "https://" : "",
                 address) < HOST_SIZE) {
        bool untried = node->state == RPC_NODE_UP && node->endpoint->standing == RPC_SHUNNED;
        out[(*n)++].state = untried ? RPC_NODE_AVOIDED : node->state;
    }
}

static size_t list_nodes(struct rpc_cluster *c, const struct rpc_cluster_view *best,
                         struct rpc_cluster_node *out)
{
    size_t n = 0;
    chassis_list_foreach (it, &c->nodes) {
        const struct node *node = node_at(it);
        const char *address = node->endpoint->address;
        const struct rpc_cluster_member *member =
            best != NULL ? rpc_cluster_view_find(best, &node->view, address) : NULL;
        if (node->dropped) {
            continue;
        }
        add_entry(out, &n, node, address);
        if (member != NULL && strcmp(member->address, address) != 0) {
            add_entry(out, &n, node, member->address);
        }
    }
    return n;
}

/* ---- the timer ---- */

static bool is_due(const struct node *node, uint64_t now_ns)
{
    return !node->dropped && node->stream == NULL && node->due_ns <= now_ns;
}

static void arm(struct rpc_cluster *c, uint64_t now_ns)
{
    uint64_t next_ns = UINT64_MAX;
    chassis_list_foreach (it, &c->nodes) {
        const struct node *node = node_at(it);
        if (node->stream == NULL && node->due_ns > now_ns) {
            next_ns = MIN(next_ns, node->due_ns);
        }
    }
    rpc_timer_start(&c->link.timer, next_ns);
}

/* Returns the number of entries for `changed`. */
static size_t update(struct rpc_cluster *c, uint64_t now_ns, struct rpc_cluster_node *entries)
{
    follow_endpoints(c);
    const struct node *best = best_node(c);
    if (best != NULL && best->view.of_service && c->client->resolution == NULL) {
        learn_members(c, best);
        follow_endpoints(c); /* `best` has a stream, so it stays */
    }
    const struct rpc_cluster_view *view = best != NULL ? &best->view : NULL;
    judge(c, view);
    if (view != NULL && view->call_the_leader && view->leader == view->self &&
        best->state == RPC_NODE_UP) {
        prefer_leader(c, best);
    }
    arm(c, now_ns);
    return entries != NULL ? list_nodes(c, view, entries) : 0;
}

static void on_timer(struct chassis_timer *timer)
{
    struct rpc_cluster *c = chassis_container_of(timer, struct rpc_cluster, link.timer);
    struct rpc_cluster_node entries[RPC_CLUSTER_NODES_MAX];
    uint64_t now_ns = chassis_os_monotonic_ns();
    pthread_mutex_lock(&c->client->lock);
    bool closed = c->client->closed;
    size_t n = closed ? 0 : update(c, now_ns, c->options.changed != NULL ? entries : NULL);
    pthread_mutex_unlock(&c->client->lock);
    if (closed) {
        return;
    }
    chassis_list_foreach (it, &c->nodes) {
        struct node *node = node_at(it);
        if (node->dropped) {
            chassis_stream_cancel(node->stream);
        } else if (is_due(node, now_ns)) {
            watch_open(node);
        }
    }
    if (c->options.changed != NULL) {
        c->options.changed(entries, n, c->options.data);
    }
}

/* ---- life ---- */

static void destroy_cluster(struct rpc_cluster_link *link)
{
    struct rpc_cluster *c = chassis_container_of(link, struct rpc_cluster, link);
    chassis_list_foreach_safe (it, &c->nodes) {
        node_free(node_at(it));
    }
    free(c);
}

void rpc_client_watch_cluster(struct chassis_client *client,
                              const struct rpc_cluster_options *options)
{
    struct rpc_cluster *c = chassis_base_zalloc(sizeof *c);
    c->client = client;
    c->options = *options;
    c->link.timer.run = on_timer;
    c->link.destroy = destroy_cluster;
    c->first_ns = chassis_os_monotonic_ns() + options->delay_ms * CHASSIS_NS_PER_MS;
    chassis_list_init(&c->nodes);
    pthread_mutex_lock(&client->lock);
    CHASSIS_ASSERT(client->cluster == NULL);
    client->cluster = &c->link;
    rpc_cluster_wake(client);
    pthread_mutex_unlock(&client->lock);
}
