/* What a deployment does about routes. A process adds its own when it starts, and never takes one back. */
#include <fnmatch.h>
#include <strings.h>

#include "apps/apps.h"
#include "fuse/routes.h"
#include "rollout.h"

enum { NAMES_MAX = 5 }; /* in one warning */

struct route {
    char *name;
    const char *host;    /* "*" = any */
    const char *service; /* of its first target; "" = none */
    uint64_t version;
    bool general;  /* it is on all listeners, in all groups */
    bool fallback; /* a more exact host does not hide it */
    bool certificate;
};

struct routes {
    const struct route *items;
    size_t n;
};

static bool on_event(struct dctl_follower *f, const void *message, struct chassis_view encoded)
{
    const Draft__Routing__V1__RouteEvent *e = message;
    const route_message *m = e->state != NULL ? e->state->route : NULL;
    if (e->type == DRAFT__ROUTING__V1__ROUTE_EVENT__TYPE__ADDED && m != NULL) {
        const struct route route = {
            .name = DEPLOY_TEXT(f->d, "%s", m->name),
            .host = m->match != NULL && m->match->host[0] != '\0'
                        ? DEPLOY_TEXT(f->d, "%s", m->match->host)
                        : "*",
            .service = m->n_targets != 0 ? DEPLOY_TEXT(f->d, "%s", m->targets[0]->service) : "",
            .version = e->state->version,
            .general = m->n_listeners == 0 && m->n_groups == 0,
            .fallback = m->gateway_api,
            .certificate = m->certificate[0] != '\0'};
        chassis_buf_append(f->data, &route, sizeof route);
    }
    return e->type != DRAFT__ROUTING__V1__ROUTE_EVENT__TYPE__SYNCED;
}

/* Leaves d->client at Fuse. A problem is printed. */
static struct routes read_routes(const struct deploy_rollout *r)
{
    struct dctl *d = r->run->d;
    struct chassis_buf all = {0};
    struct dctl_follower follower = {.message = on_event, .d = d, .data = &all};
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
    struct routes routes = {.n = all.len / sizeof(struct route)};
    if (routes.n != 0) {
        routes.items = memcpy(chassis_arena_alloc(&d->arena, all.len), all.data, all.len);
    }
    chassis_buf_fini(&all);
    return routes;
}

/* Until it has registered, an instance is known by its certificate. */
static bool is_by_service(const struct deploy_rollout *r, const Draft__Routing__V1__RouteVersion *v)
{
    return strcmp(v->actor, deploy_registered_name(r)) == 0 ||
           strcmp(v->actor, DEPLOY_TEXT(r->run->d, APP_HOLDER_PREFIX "%s", r->record->service)) ==
               0;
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
static int restore(struct deploy_rollout *r, char *name, struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    Draft__Routing__V1__HistoryRequest req = DRAFT__ROUTING__V1__HISTORY_REQUEST__INIT;
    Draft__Routing__V1__HistoryResponse *res;
    req.name = name;
    if (DCTL_READ(d, routing_history, &req, &res, err) != 0) {
        return dctl_code_of(err);
    }
    size_t i = 0;
    while (i < res->n_versions && res->versions[i]->version > r->record->revision &&
           is_by_service(r, res->versions[i])) {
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
    const struct routes all = read_routes(r);
    for (size_t i = 0; i < all.n; i++) {
        struct chassis_error err = {0};
        if (all.items[i].version > r->record->revision &&
            restore(r, all.items[i].name, &err) != 0) {
            deploy_say(r->run, "warning     route %s was not restored: %s; see dctl routes history",
                       all.items[i].name, chassis_error_text(&err));
        }
    }
}

/* --- after a deployment that is done --- */

static bool has_route(const deploy_deployment *p)
{
    return p->program != NULL && p->program->route[0] != '\0';
}

/* Whether the program's previous deployment had the key `route`, and this one has not. */
static bool has_dropped_route(const struct deploy_rollout *r)
{
    if (r->deployment->program == NULL || has_route(r->deployment)) {
        return false;
    }
    for (size_t i = 0; i < r->targets.n; i++) {
        const deploy_report *report = r->targets.items[i].report;
        if (report != NULL && report->state->n_kept != 0 &&
            has_route(report->state->kept[0]->deployment)) {
            return true;
        }
    }
    return false;
}

/* Deletes the route, unless somebody else has changed it since it was added. */
static int withdraw_route(struct deploy_rollout *r, const struct route *route,
                          struct chassis_error *err)
{
    Draft__Routing__V1__HistoryRequest req = DRAFT__ROUTING__V1__HISTORY_REQUEST__INIT;
    Draft__Routing__V1__HistoryResponse *res;
    req.name = route->name;
    if (DCTL_READ(r->run->d, routing_history, &req, &res, err) != 0) {
        return dctl_code_of(err);
    }
    for (size_t i = 0; i < res->n_versions; i++) {
        if (!is_by_service(r, res->versions[i])) {
            return chassis_error_set(err, CHASSIS_ABORTED, "%s has changed it",
                                     res->versions[i]->actor);
        }
        if (res->versions[i]->change == DRAFT__ROUTING__V1__ROUTE_VERSION__CHANGE__ADDED) {
            break;
        }
    }
    CHASSIS_TRY(delete_route(r->run->d, route->name, route->version, err));
    deploy_say(r->run, "route %s  deleted", route->name);
    return 0;
}

static bool is_new(const struct deploy_rollout *r, const struct route *route)
{
    return route->version > r->record->revision &&
           strcmp(route->service, deploy_registered_name(r)) == 0;
}

/* A proxy looks only at the routes of the most exact host. */
static bool hides(const struct route *exact, const struct route *other)
{
    return exact->general && other->general && !other->fallback &&
           strcmp(exact->service, other->service) != 0 && strcmp(exact->host, other->host) != 0 &&
           fnmatch(other->host, exact->host, 0) == 0;
}

/* Whether routes without a host are known to serve this one. It is then a machine's name, or a domain
 * of dctl setup, whose own route is on one listener only. */
static bool is_platform_host(const struct deploy_rollout *r, const struct routes *all,
                             const char *host)
{
    for (size_t i = 0; i < r->run->n_machines; i++) {
        if (strcasecmp(r->run->machines[i].host, host) == 0) {
            return true;
        }
    }
    for (size_t i = 0; i < all->n; i++) {
        if (!all->items[i].general && strcasecmp(all->items[i].host, host) == 0) {
            return true;
        }
    }
    return false;
}

/* Warns only at a host that the hidden route is meant for, because a program with a host of its own
 * is to hide the others. Returns whether it has warned. */
static bool warn_of_hiding(const struct deploy_rollout *r, const struct routes *all,
                           const struct route *own)
{
    size_t n = 0;
    for (size_t i = 0; i < all->n; i++) {
        const struct route *other = &all->items[i];
        const struct route *exact = hides(own, other) ? own : other;
        const struct route *hidden = exact == own ? other : own;
        if (!hides(exact, hidden) ||
            (strcmp(hidden->host, "*") == 0 && !is_platform_host(r, all, exact->host))) {
            continue;
        }
        if (n++ < NAMES_MAX) {
            deploy_say(r->run,
                       "warning     route %s hides route %s at %s: to serve both there, give both "
                       "that host, or neither",
                       exact->name, hidden->name, exact->host);
        }
    }
    if (n > NAMES_MAX) {
        deploy_say(r->run, "warning     and %zu more: see dctl routes explain", n - NAMES_MAX);
    }
    return n != 0;
}

/* Another host's certificate shows that the platform uses ACME. Returns whether it has warned. */
static bool warn_of_certificate(const struct deploy_rollout *r, const struct routes *all,
                                const struct route *own)
{
    bool uses_acme = false;
    for (size_t i = 0; i < all->n; i++) {
        if (all->items[i].certificate && strcmp(all->items[i].host, own->host) == 0) {
            return false;
        }
        uses_acme |= all->items[i].certificate;
    }
    if (!uses_acme || own->host[0] == '*') {
        return false;
    }
    deploy_say(r->run,
               "warning     no certificate is ordered for %s: run dctl setup %s --domain %s",
               own->host, r->run->environment.name, own->host);
    return true;
}

void deploy_review_routes(struct deploy_rollout *r)
{
    const struct routes all = read_routes(r);
    bool hiding = false,
         uncertified = false; /* the many routes of a contract would all say the same */
    for (size_t i = 0; i < all.n; i++) {
        const struct route *route = &all.items[i];
        struct chassis_error err = {0};
        if (is_new(r, route)) {
            hiding = hiding || warn_of_hiding(r, &all, route);
            uncertified = uncertified || warn_of_certificate(r, &all, route);
        }
        if (strcmp(route->name, r->record->service) == 0 && has_dropped_route(r) &&
            withdraw_route(r, route, &err) != 0) {
            deploy_say(r->run,
                       "warning     route %s stays: %s; to close it, run dctl routes delete %s",
                       route->name, chassis_error_text(&err), route->name);
        }
    }
}
