/* The stage of routes: they are added at Fuse, and withdrawn before listeners close. */
#include <poll.h>

#include "runtime/internal.h"
#include "runtime/local_routes.h"
#include "runtime/socket_file.h"

enum {
    UNSURE_MS = 250, /* to withdraw when Blueprint did not answer */
    SETTLE_MS = 50,  /* to read the last requests that proxies sent */
};

void chassis_with_route(struct chassis *c, const struct chassis_route *route)
{
    CHASSIS_ASSERT(c->n_edge_routes < (unsigned)RUNTIME_EDGE_ROUTES_MAX);
    c->edge_routes[c->n_edge_routes++] = *route;
}

static int add_routes(struct chassis *c, struct chassis_error *err)
{
    for (unsigned i = 0; i < c->n_edge_routes; i++) {
        CHASSIS_TRY(chassis_routing_add(c->routing, &c->edge_routes[i], err));
    }
    CHASSIS_TRY(local_routes_add(c, err));
    return contract_routes_add(c, err);
}

/* Others may add routes to any registered process, so it withdraws even without its own routes. */
int stage_routes(struct chassis *c, struct chassis_error *err)
{
    const struct chassis_settings *s = &c->settings;
    bool address = s->fuse_address != NULL && s->fuse_address[0] != '\0';
    bool member = c->registry != NULL && c->wants_registration;
    bool has_routes = c->n_edge_routes + c->n_routed != 0;
    if (socket_file_path(c) != NULL) {
        if (has_routes) {
            chassis_log_warn(c->log, "not routed: proxies cannot reach a Unix socket");
        }
        return 0;
    }
    if (!address && c->registry == NULL) {
        if (has_routes) {
            chassis_log_info(c->log,
                             "not routed: neither service.entrypoint nor fuse.address is set");
        }
        return 0;
    }
    if (!has_routes && !member) {
        return 0;
    }
    struct chassis_routing_options options = {
        .name = s->name,
        .domain = s->domain,
        .rpc_address = c->rpc_address,
        .http_address = c->http_address,
        .identity = s->tls_certificate != NULL ? c->identity : NULL,
        .address = address ? s->fuse_address : NULL,
        .resolver = c->resolver,
        .entrypoints = s->entrypoints.items,
        .n_entrypoints = s->entrypoints.n,
        .loop = chassis_loop(c),
        .tls = c->tls,
        .ca = c->tls_files.ca,
        .token_now = c->token_now,
        .token_data = c->registry,
    };
    CHASSIS_TRY(chassis_routing_open(&options, &c->routing, err));
    int rc = add_routes(c, err);
    if (rc != 0) {
        unstage_routes(c);
        return rc;
    }
    chassis_routing_start(c->routing);
    return 0;
}

void unstage_routes(struct chassis *c)
{
    chassis_routing_close(c->routing);
    c->routing = NULL;
}

void routes_withdraw(struct chassis *c, bool left)
{
    if (c->routing == NULL) {
        return;
    }
    struct chassis_registry_status status = {0};
    if (c->registry != NULL) {
        chassis_registry_status(c->registry, &status);
    }
    if (chassis_routing_withdraw(c->routing, status.pid, left ? RUNTIME_WITHDRAW_MS : UNSURE_MS)) {
        poll(NULL, 0, SETTLE_MS);
    }
}
