/* Takes back the routes of instances that were stopped. A process adds its routes when it starts, so
 * the instances that kept running would not restore their own. */
#include "fuse/routes.h"
#include "rollout.h"

struct changed {
    const char *actor;
    uint64_t revision;
    struct chassis_buf names; /* char * */
};

/* Only the history of a route says who has changed it. */
static bool on_event(struct dctl_follower *f, const void *message, struct chassis_view encoded)
{
    const Draft__Routing__V1__RouteEvent *e = message;
    struct changed *c = f->data;
    if (e->type == DRAFT__ROUTING__V1__ROUTE_EVENT__TYPE__ADDED && e->state != NULL &&
        e->state->route != NULL && e->state->version > c->revision) {
        char *name = DEPLOY_TEXT(f->d, "%s", e->state->route->name);
        chassis_buf_append(&c->names, &name, sizeof name);
    }
    return e->type != DRAFT__ROUTING__V1__ROUTE_EVENT__TYPE__SYNCED;
}

static int delete_route(struct dctl *d, char *name, uint64_t version, struct chassis_error *err)
{
    Core__ControlPlane__Networking__V1__DeleteRouteRequest req =
        CORE__CONTROL_PLANE__NETWORKING__V1__DELETE_ROUTE_REQUEST__INIT;
    Core__ControlPlane__Networking__V1__DeleteRouteResponse *res;
    req.name = name;
    req._expected_version_case =
        CORE__CONTROL_PLANE__NETWORKING__V1__DELETE_ROUTE_REQUEST___EXPECTED_VERSION_EXPECTED_VERSION;
    req.expected_version = version;
    return DCTL_WRITE(d, networking_delete_route, &req, &res, err);
}

static int roll_back(struct dctl *d, char *name, uint64_t version, uint64_t to,
                     struct chassis_error *err)
{
    Draft__Routing__V1__RollbackRequest req = DRAFT__ROUTING__V1__ROLLBACK_REQUEST__INIT;
    Draft__Routing__V1__RollbackResponse *res;
    req.name = name;
    req.to_version = to;
    req._expected_version_case =
        DRAFT__ROUTING__V1__ROLLBACK_REQUEST___EXPECTED_VERSION_EXPECTED_VERSION;
    req.expected_version = version;
    if (DCTL_WRITE(d, routing_rollback, &req, &res, err) != 0) {
        return dctl_code_of(err);
    }
    return res->version != 0 || res->n_problems == 0
               ? 0
               : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "%s", res->problems[0]->text);
}

/* To the newest version that is older than the deployment, or that somebody else has made. */
static int restore(struct deploy_rollout *r, const struct changed *c, char *name,
                   struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    Draft__Routing__V1__HistoryRequest req = DRAFT__ROUTING__V1__HISTORY_REQUEST__INIT;
    Draft__Routing__V1__HistoryResponse *res;
    req.name = name;
    if (DCTL_READ(d, routing_history, &req, &res, err) != 0) {
        return dctl_code_of(err);
    }
    size_t i = 0;
    while (i < res->n_versions && res->versions[i]->version > c->revision &&
           strcmp(res->versions[i]->actor, c->actor) == 0) {
        i++;
    }
    if (i == 0) {
        return 0;
    }
    const Draft__Routing__V1__RouteVersion *old = i < res->n_versions ? res->versions[i] : NULL;
    bool added = res->versions[i - 1]->change == DRAFT__ROUTING__V1__ROUTE_VERSION__CHANGE__ADDED;
    if (old == NULL && !added) {
        return chassis_error_set(err, CHASSIS_COMPACTED, "its earlier version is no longer kept");
    }
    bool deletes = old == NULL || old->change == DRAFT__ROUTING__V1__ROUTE_VERSION__CHANGE__DELETED;
    int rc = deletes ? delete_route(d, name, res->versions[0]->version, err)
                     : roll_back(d, name, res->versions[0]->version, old->version, err);
    if (rc == 0) {
        deploy_say(r->run, "route %s  %s", name, deletes ? "deleted" : "restored");
    }
    return rc;
}

/* An instance that has failed has reported no name. That of the instances before it is used then. */
const char *deploy_registered_name(const struct deploy_rollout *r)
{
    const char *name = r->record->registered_name;
    for (size_t i = 0; name[0] == '\0' && i < r->history.n; i++) {
        name = r->history.records[i]->registered_name;
    }
    return name[0] != '\0' ? name : r->record->service;
}

void deploy_restore_routes(struct deploy_rollout *r)
{
    struct dctl *d = r->run->d;
    struct changed c = {.actor = deploy_registered_name(r), .revision = r->record->revision};
    struct dctl_follower follower = {.message = on_event, .d = d, .data = &c};
    Draft__Routing__V1__WatchRequest req = DRAFT__ROUTING__V1__WATCH_REQUEST__INIT;
    struct chassis_call_options options = dctl_call_options(d, 10000);
    struct chassis_error err = {0};
    if (dctl_client_at(d, r->run->blueprints, &err) != 0 ||
        dctl_client_switch(d, "fuse", &err) != 0 ||
        dctl_follow(d, &routing_watch_method, &req, &options, &follower, &err) != 0) {
        if (err.code != CHASSIS_NOT_FOUND) { /* a platform need not have a Fuse */
            deploy_say(r->run, "warning     the routes were not checked: %s",
                       chassis_error_text(&err));
        }
    }
    char **names = (char **)(void *)c.names.data;
    for (size_t i = 0; i < c.names.len / sizeof *names; i++) {
        if (restore(r, &c, names[i], &err) != 0) {
            deploy_say(r->run, "warning     route %s was not restored: %s; see dctl routes history",
                       names[i], chassis_error_text(&err));
        }
    }
    chassis_buf_fini(&c.names);
}
