#include "grpc.h"

#include "fuse/routes.h"
#include "host/words.h"
#include "platform/local_route.h"
#include "rollout.h"

int deploy_read_grpc(const struct deploy_reading *r, const struct chassis_yaml_node *service,
                     deploy_program *program)
{
    const struct chassis_yaml_node *routes = chassis_yaml_get_key(service, "local_routes");
    const char *protocol = "http";
    CHASSIS_TRY(deploy_read_text(r, service, "protocol", &protocol));
    program->grpc = strcmp(protocol, "grpc") == 0;
    if (!program->grpc && strcmp(protocol, "http") != 0) {
        return deploy_key_error(r, chassis_yaml_get(service, "protocol"),
                                "protocol must be http or grpc");
    }
    if (routes == NULL) {
        return 0;
    }
    if (!program->grpc) {
        return deploy_key_error(r, routes, "local_routes needs protocol: grpc");
    }
    return deploy_read_names(r, routes, &program->local_routes, &program->n_local_routes);
}

void deploy_mark_plain_targets(struct dctl *d, struct deploy_environment *e)
{
    char **names = chassis_arena_alloc(&d->arena, e->n_services * sizeof *names);
    size_t n = 0;
    for (size_t i = 0; i < e->n_services; i++) {
        const deploy_deployment *p = e->services[i].settings;
        if (p->program != NULL && p->program->grpc) {
            names[n++] = p->service;
        }
    }
    for (size_t i = 0; i < e->n_services; i++) {
        deploy_deployment *p = e->services[i].settings;
        if (p->program == NULL) {
            p->plain_targets = names;
            p->n_plain_targets = n;
        }
    }
}

/* --- local routes --- */

/* Adds the gRPC services for which the deployment has a local route. */
static void list_local_routes(struct dctl *d, const deploy_deployment *p,
                              struct host_words *services)
{
    const struct deploy_key *keys;
    if (p->program != NULL) {
        for (size_t i = 0; i < p->program->n_local_routes; i++) {
            host_words_add_once(d, services, p->program->local_routes[i]);
        }
    } else if (deploy_keys_read(d, p->config, p->service, &keys, &(struct chassis_error){0}) == 0) {
        const char *list = deploy_key_value(keys, "DRAFT_SERVICE_LOCAL_ROUTES");
        for (char *rest = list != NULL ? DEPLOY_TEXT(d, "%s", list) : NULL; rest != NULL;) {
            host_words_add_once(d, services, strsep(&rest, ", "));
        }
    }
}

static void delete_local_route(struct deploy_rollout *r, const char *service)
{
    Core__ControlPlane__Networking__V1__DeleteRouteRequest req =
        CORE__CONTROL_PLANE__NETWORKING__V1__DELETE_ROUTE_REQUEST__INIT;
    Core__ControlPlane__Networking__V1__DeleteRouteResponse *res;
    struct chassis_error err = {0};
    req.name = DEPLOY_TEXT(r->run->d, LOCAL_ROUTE_FORMAT, deploy_registered_name(r), service);
    int rc = DCTL_WRITE(r->run->d, networking_delete_route, &req, &res, &err);
    if (rc == 0) {
        deploy_say(r->run, "route %s  deleted", req.name);
    } else if (rc != CHASSIS_NOT_FOUND) {
        deploy_say(r->run, "warning     route %s stays: %s; to close it, run dctl routes delete %s",
                   req.name, chassis_error_text(&err), req.name);
    }
}

/* Fuse refuses to explain a request at a local listener that it does not have. */
static int check_local_listener(struct dctl *d, struct chassis_error *err)
{
    Draft__Routing__V1__ExplainRequest req = DRAFT__ROUTING__V1__EXPLAIN_REQUEST__INIT;
    Draft__Routing__V1__ExplainResponse *res;
    req.listener = DEPLOY_TEXT(d, LOCAL_LISTENER);
    req.host = DEPLOY_TEXT(d, "localhost");
    req.path = DEPLOY_TEXT(d, "/");
    return DCTL_READ(d, routing_explain, &req, &res, err);
}

static int review_local_routes(struct deploy_rollout *r, struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    struct host_words services = {0};
    list_local_routes(d, r->deployment, &services);
    size_t n_present = services.n;
    for (size_t i = 0; i < r->targets.n; i++) {
        const deploy_report *report = r->targets.items[i].report;
        for (size_t k = 0; report != NULL && k < report->state->n_kept; k++) {
            list_local_routes(d, report->state->kept[k]->deployment, &services);
        }
    }
    if (services.n == 0) {
        return 0;
    }
    CHASSIS_TRY(dctl_client_at(d, r->run->blueprints, err));
    CHASSIS_TRY(dctl_client_switch(d, "fuse", err));
    for (size_t i = n_present; i < services.n; i++) {
        delete_local_route(r, services.items[i]);
    }
    return n_present != 0 ? check_local_listener(d, err) : 0;
}

void deploy_review_local_routes(struct deploy_rollout *r)
{
    struct chassis_error err = {0};
    if (review_local_routes(r, &err) != 0) {
        deploy_say(r->run, "warning     local routes: %s", chassis_error_text(&err));
    }
}
