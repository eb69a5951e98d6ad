/* The nodes of Blueprint: the entrypoints, and those that Blueprint named last. */
#include "platform/registry_impl.h"
#include "rpc/client/failover.h"

static int parse_entrypoint(const char *url, char ret_address[HOST_SIZE], struct chassis_error *err)
{
    return host_port_endpoint(chassis_view_str(url), ret_address)
               ? 0
               : chassis_error_set(err, CHASSIS_CONFIG,
                                   "service.entrypoint '%s': must be http://host:port", url);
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

static void add_node(struct chassis_registry *r, const char *address, bool entrypoint)
{
    struct registry_node *free_slot = NULL;
    for (unsigned i = 0; i < r->n_nodes; i++) {
        struct registry_node *node = &r->nodes[i];
        if (strcmp(node->address, address) == 0) {
            node->listed = true;
            node->entrypoint = node->entrypoint || entrypoint;
            return;
        }
        if (!node->listed && node->client == NULL && free_slot == NULL) {
            free_slot = node;
        }
    }
    if (free_slot == NULL && r->n_nodes == REGISTRY_NODES_MAX) {
        return; /* the known nodes are enough */
    }
    struct registry_node *node = free_slot != NULL ? free_slot : &r->nodes[r->n_nodes++];
    snprintf(node->address, sizeof node->address, "%s", address);
    node->listed = true;
    node->entrypoint = entrypoint;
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
    do {
        node = (node + 1) % r->n_nodes;
    } while (!r->nodes[node].listed); /* ends, because entrypoints are always listed */
    return node;
}

bool nodes_connect(struct chassis_registry *r, unsigned node, struct session *session)
{
    const struct chassis_registry_options *o = &r->options;
    struct chassis_client **client = &r->nodes[node].client;
    struct chassis_error err = {0};
    struct chassis_client_options options = {
        .target = r->nodes[node].address,
        .target_key = "service.entrypoint",
        .tls = o->tls,
        .ca = o->ca,
        .executor = r->loop,
        .timeout_ms = o->call_timeout_ms,
        .attempts_max = 1, /* the session tries again, at another node */
        .keepalive_ms = RPC_KEEPALIVE_SHORT_MS,
    };
    /* No pause is longer than the interval, so a node that is back gets our report in time. */
    session->backoff.min_ms = o->backoff_min_ms;
    session->backoff.max_ms =
        o->interval_ms < o->backoff_max_ms ? o->interval_ms : o->backoff_max_ms;
    if (*client == NULL && chassis_client_new(&options, client, &err) != 0) {
        session_fail(session, err.code, chassis_error_text(&err));
        return false;
    }
    session->client = *client;
    return true;
}
