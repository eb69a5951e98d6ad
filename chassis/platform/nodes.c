/* The nodes of Blueprint: the entrypoints, and those that Blueprint named last. Sessions leave a
 * node that the cluster reports as lost. */
#include "platform/registry_impl.h"
#include "rpc/client/failover.h"
#include "config/redact.h"

static int parse_entrypoint(const char *url, char ret_address[HOST_SIZE], struct chassis_error *err)
{
    return host_port_endpoint(chassis_view_str(url), ret_address)
               ? 0
               : chassis_error_set(err, CHASSIS_CONFIG,
                                   "service.entrypoint '%s': must be http://host:port",
                                   config_quote_value(url).text);
}

int blueprint_target(const char *const *entrypoints, size_t n, struct chassis_buf *out,
                     struct chassis_error *err)
{
    char address[HOST_SIZE];
    for (size_t i = 0; i < n; i++) {
        if (parse_entrypoint(entrypoints[i], address, err) != 0) {
            return CHASSIS_CONFIG;
        }
        chassis_buf_printf(out, "%s%s", i != 0 ? "," : "", address);
    }
    return 0;
}

/* NULL if the list is full. */
static struct registry_node *add_node(struct chassis_registry *r, const char *address,
                                      bool entrypoint)
{
    struct registry_node *free_slot = NULL;
    for (unsigned i = 0; i < r->n_nodes; i++) {
        struct registry_node *node = &r->nodes[i];
        if (strcmp(node->address, address) == 0) {
            node->listed = true;
            node->entrypoint = node->entrypoint || entrypoint;
            return node;
        }
        if (!node->listed && node->client == NULL && free_slot == NULL) {
            free_slot = node;
        }
    }
    if (free_slot == NULL && r->n_nodes == REGISTRY_NODES_MAX) {
        return NULL; /* the known nodes are enough */
    }
    struct registry_node *node = free_slot != NULL ? free_slot : &r->nodes[r->n_nodes++];
    snprintf(node->address, sizeof node->address, "%s", address);
    node->listed = true;
    node->entrypoint = entrypoint;
    node->state = RPC_NODE_UP;
    return node;
}

int nodes_init(struct chassis_registry *r, struct chassis_error *err)
{
    char address[HOST_SIZE];
    for (size_t i = 0; i < r->options.n_entrypoints; i++) {
        if (parse_entrypoint(r->options.entrypoints[i], address, err) != 0) {
            return CHASSIS_CONFIG;
        }
        add_node(r, address, true);
    }
    if (r->n_nodes == 0) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "service.entrypoint: names no Blueprint node");
    }
    /* Processes that start together do not all begin at the same node. */
    chassis_base_random_bytes(&r->member.node, sizeof r->member.node);
    r->member.node %= r->n_nodes;
    return 0;
}

/* The nodes that Blueprint names are called as the entrypoints are, whatever raft.scheme says. */
static bool learned_endpoint(const struct chassis_registry *r, const char *url,
                             char ret_endpoint[HOST_SIZE])
{
    char address[HOST_SIZE];
    bool https = host_port_scheme(chassis_view_str(r->nodes[0].address)) == URL_TLS;
    return host_port_of_url(chassis_view_str(url), address) &&
           snprintf(ret_endpoint, HOST_SIZE, "%s%s", https ? "https://" : "", address) < HOST_SIZE;
}

void nodes_learn(struct chassis_registry *r, SD(Node) *const *nodes, size_t n)
{
    char address[HOST_SIZE];
    if (n == 0) {
        return; /* an answer without nodes changes nothing */
    }
    for (unsigned i = 0; i < r->n_nodes; i++) {
        r->nodes[i].listed = r->nodes[i].entrypoint;
    }
    for (size_t i = 0; i < n && i < REGISTRY_NODES_MAX; i++) {
        if (learned_endpoint(r, nodes[i]->address, address)) {
            add_node(r, address, false);
        }
    }
}

unsigned nodes_next(const struct chassis_registry *r, unsigned node)
{
    for (unsigned i = 1; i < r->n_nodes; i++) {
        const struct registry_node *other = &r->nodes[(node + i) % r->n_nodes];
        if (other->listed && other->state == RPC_NODE_UP) {
            return (node + i) % r->n_nodes;
        }
    }
    do {
        node = (node + 1) % r->n_nodes;
    } while (!r->nodes[node].listed); /* ends, because entrypoints are always listed */
    return node;
}

static int new_client(struct chassis_registry *r, const char *target,
                      struct chassis_client **ret_client, struct chassis_error *err)
{
    struct chassis_client_options options = {
        .target = target,
        .target_key = "service.entrypoint",
        .tls = r->options.tls,
        .ca = r->options.ca,
        .executor = r->loop,
        .timeout_ms = r->options.call_timeout_ms,
        .attempts_max = 1, /* the session tries again, at another node */
        .keepalive_ms = RPC_KEEPALIVE_SHORT_MS,
        .token_now = registry_token_for_blueprint,
        .token_data = r,
    };
    return chassis_client_new(&options, ret_client, err);
}

bool nodes_connect(struct chassis_registry *r, unsigned *node, struct session *session)
{
    const struct chassis_registry_options *o = &r->options;
    unsigned next = nodes_next(r, *node);
    if (r->nodes[*node].state == RPC_NODE_LOST && r->nodes[next].state == RPC_NODE_UP) {
        *node = next;
    }
    struct chassis_client **client = &r->nodes[*node].client;
    struct chassis_error err = {0};
    /* No pause is longer than the interval, so a node that is back gets our report in time. */
    session->backoff.min_ms = o->backoff_min_ms;
    session->backoff.max_ms =
        o->interval_ms < o->backoff_max_ms ? o->interval_ms : o->backoff_max_ms;
    if (*client == NULL && new_client(r, r->nodes[*node].address, client, &err) != 0) {
        session_fail(session, err.code, chassis_error_text(&err));
        return false;
    }
    session->client = *client;
    return true;
}

/* --- the word of the cluster --- */

struct news {
    struct chassis_registry *registry;
    size_t n;
    struct rpc_cluster_node nodes[];
};

static void take_news(void *data)
{
    struct news *news = data;
    struct chassis_registry *r = news->registry;
    enum rpc_node_state before[REGISTRY_NODES_MAX] = {RPC_NODE_UP};
    for (unsigned i = 0; i < r->n_nodes; i++) {
        before[i] = r->nodes[i].state;
        r->nodes[i].state = RPC_NODE_UP;
    }
    for (size_t i = 0; i < news->n; i++) {
        struct registry_node *node = add_node(r, news->nodes[i].address, false);
        if (node != NULL) {
            node->state = news->nodes[i].state;
        }
    }
    for (unsigned i = 0; i < r->n_nodes; i++) {
        const struct registry_node *node = &r->nodes[i];
        if (node->state == RPC_NODE_LOST && before[i] != RPC_NODE_LOST && node->client != NULL) {
            rpc_client_leave_endpoints(node->client);
        }
    }
    free(news);
}

static void on_cluster(const struct rpc_cluster_node *nodes, size_t n, void *data)
{
    struct news *news = chassis_base_alloc(sizeof *news + n * sizeof *nodes);
    news->registry = data;
    news->n = n;
    memcpy(news->nodes, nodes, n * sizeof *nodes);
    chassis_os_post_call(news->registry->loop, take_news, news);
}

int nodes_watch(struct chassis_registry *r, struct chassis_error *err)
{
    struct chassis_buf target = {0};
    int rc = blueprint_target(r->options.entrypoints, r->options.n_entrypoints, &target, err);
    rc = rc == 0 ? new_client(r, (const char *)target.data, &r->cluster, err) : rc;
    chassis_buf_fini(&target);
    if (rc == 0) {
        rpc_client_watch_cluster(r->cluster, &(struct rpc_cluster_options){.service = "blueprint",
                                                                           .changed = on_cluster,
                                                                           .data = r});
    }
    return rc;
}
