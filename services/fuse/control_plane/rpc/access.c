/* The access rules for routes, which are named by their host. */
#include "access.h"

#include "base/view.h"
#include "../checks/overlap.h"
#include "../convert/convert.h"
#include "../logins.h"
#include "../record.h"
#include "rpc.h"

#define NETWORKING "/core.control_plane.networking.v1.NetworkingService/"
#define ROUTES     "/draft.routing.v1.RoutingService/"

/* Any other method of class service needs the right `call` on Fuse. */
static const char *const methods[] = {
    NETWORKING "AddRoute",
    NETWORKING "ListRoutes",
    NETWORKING "DeleteRoute",
    ROUTES "GetRoute",
    ROUTES "Watch",
    ROUTES "History",
    ROUTES "Diff",
    ROUTES "Rollback",
    ROUTES "Explain",
    ROUTES "Validate",
    ROUTES "ListProxies",
    ROUTES "GetProxy",
    ROUTES "RemoveProxy",
    ROUTES "AwaitWithdrawn",
    ROUTES "ListCertificates",
    ROUTES "RenewCertificate",
    NULL,
};

void fuse_access_start(struct chassis_server *server)
{
    access_guard_set_methods(server, methods,
                             1 << ACCESS_READ_ROUTES | 1 << ACCESS_WRITE_ROUTES |
                                 1 << ACCESS_EXPOSE_SERVICES);
}

static struct access_need need_of(enum access_right right, const char *host)
{
    return (struct access_need){right, .name = chassis_view_str(host[0] != '\0' ? host : "*")};
}

static bool require(struct chassis_call *call, const struct access_need *need)
{
    struct chassis_error err;
    if (access_check(call, need, &err) == 0) {
        return true;
    }
    chassis_call_fail_error(call, &err);
    return false;
}

bool fuse_may_read(struct chassis_call *call, const char *host)
{
    struct access_need need = need_of(ACCESS_READ_ROUTES, host);
    need.others = 1 << ACCESS_WRITE_ROUTES;
    return require(call, &need);
}

bool fuse_may_write(struct chassis_call *call, const char *host)
{
    const struct access_need need = need_of(ACCESS_WRITE_ROUTES, host);
    return require(call, &need);
}

bool fuse_may_list(struct chassis_call *call)
{
    struct chassis_error err;
    if (access_begin_filter(call, ACCESS_READ_ROUTES, &err) == 0) {
        return true;
    }
    chassis_call_fail_error(call, &err);
    return false;
}

bool fuse_may_use_version(struct chassis_call *call, const struct fuse_stored_version *version,
                          bool (*may)(struct chassis_call *call, const char *host))
{
    ROUTING(RouteVersion) * m;
    if (!access_is_on(call)) {
        return true;
    }
    bool has_host = draft__routing__v1__route_version__decode(
                        version->encoded, chassis_call_answer_arena(call), &m, NULL) == 0 &&
                    m->route != NULL && m->route->match != NULL;
    return may(call, has_host ? m->route->match->host : "*");
}

static bool is_own_service(struct chassis_call *call, const char *service)
{
    const struct chassis_view kind = chassis_view_str("service:");
    const struct access_caller caller = access_caller_of(call);
    bool own = false;
    for (size_t i = 0; i < caller.n && !own; i++) {
        struct chassis_view name = caller.names[i];
        own = chassis_view_starts_with(name, kind) &&
              chassis_view_is(chassis_view(name.data + kind.len, name.len - kind.len), service);
    }
    return own;
}

bool fuse_may_expose(struct chassis_call *call, const struct fuse_route *route)
{
    const struct fuse_target *target;
    bool may = true;
    for (unsigned i = 0;
         may && access_is_on(call) && (target = fuse_route_destination(route, i)) != NULL; i++) {
        const struct access_need need = {
            ACCESS_FIND_SERVICES, .name = chassis_view_str(target->service),
            .others = 1 << ACCESS_REGISTER_SERVICES | 1 << ACCESS_EXPOSE_SERVICES};
        may = need.name.len == 0 || is_own_service(call, target->service) || require(call, &need);
    }
    return may;
}

struct removal_search {
    struct chassis_call *call;
    const struct fuse_route *route;
    struct fuse_logins logins;
    const char *header; /* the result; NULL = none */
};

static bool find_foreign_removal(const struct fuse_entry *entry, void *data)
{
    struct removal_search *s = data;
    const struct access_need need = need_of(ACCESS_WRITE_ROUTES, entry->route->host);
    const char *header = fuse_logins_find_newly_removed(&s->logins, s->route, entry->route);
    if (header != NULL && !access_passes(s->call, &need)) {
        s->header = header;
    }
    return s->header == NULL;
}

bool fuse_may_remove_headers(struct chassis_call *call, const struct fuse_route *route)
{
    if (!fuse_logins_has_headers(route) || fuse_writes_all(call)) {
        return true;
    }
    const struct fuse_rpc *rpc = chassis_call_data(call);
    struct removal_search s = {.call = call, .route = route};
    fuse_logins_init(&s.logins, rpc->model);
    fuse_model_each_route(rpc->model, find_foreign_removal, &s);
    fuse_logins_fini(&s.logins);
    if (s.header != NULL) { /* the caller may have no right to read the other host */
        chassis_call_fail(call, CHASSIS_PERMISSION_DENIED,
                          "its login would remove '%s' on a route of another host to the same "
                          "target: that needs 'write' on that host too, or an operator must add "
                          "route '%s' first, with dctl routes add",
                          s.header, route->name);
    }
    return s.header == NULL;
}

bool fuse_may_restore(struct chassis_call *call, const struct fuse_stored_version *version)
{
    struct fuse_record record;
    struct chassis_error err = {0}; /* the controller refuses a version that cannot be used */
    struct fuse_problems problems = {0};
    if (!fuse_may_use_version(call, version, fuse_may_write)) {
        return false;
    }
    const struct fuse_route *route = fuse_record_decode(version->encoded, &record, &err) == 0
                                         ? fuse_route_of_bytes(record.route, &problems)
                                         : NULL;
    bool may =
        route == NULL || (fuse_may_expose(call, route) && fuse_may_remove_headers(call, route));
    fuse_route_unref(route);
    return may;
}

static bool exposes(struct chassis_call *call, const char *service)
{
    return service[0] != '\0' &&
           access_is_granted(call, &(struct access_need){ACCESS_EXPOSE_SERVICES,
                                                         .name = chassis_view_str(service)});
}

static bool exposes_all_targets(struct chassis_call *call, const struct fuse_route *route)
{
    for (unsigned i = 0; i < route->n_targets; i++) {
        if (!exposes(call, route->targets[i].service)) {
            return false;
        }
    }
    return route->n_targets != 0;
}

bool fuse_declares_only(struct chassis_call *call, const struct fuse_route *route)
{
    if (route == NULL || !exposes_all_targets(call, route)) {
        return false;
    }
    const struct access_need need = need_of(ACCESS_WRITE_ROUTES, route->host);
    return !access_is_exempt(call) && !access_is_granted(call, &need);
}

bool fuse_exposes_target(struct chassis_call *call, const NET(Route) * message)
{
    return message != NULL && message->n_targets != 0 &&
           exposes(call, message->targets[0]->service);
}

bool fuse_exposes_version(struct chassis_call *call, const struct fuse_stored_version *versions,
                          unsigned n)
{
    for (unsigned i = 0; i < n && access_is_on(call) && !access_is_exempt(call); i++) {
        ROUTING(RouteVersion) * m;
        if (draft__routing__v1__route_version__decode(
                versions[i].encoded, chassis_call_answer_arena(call), &m, NULL) == 0 &&
            fuse_exposes_target(call, m->route)) {
            return true;
        }
    }
    return false;
}

/* A redirect or a fixed answer with a negative priority is meant for what no other route wants. */
static bool is_foreign(const struct fuse_route *other, void *call)
{
    return (other->n_targets != 0 || other->priority >= 0) && !exposes_all_targets(call, other);
}

/* Whether a mirror or the authorization server is one that the caller may not call. The proxy would do
 * so with the machine's certificate. */
static bool has_foreign_destination(struct chassis_call *call, const struct fuse_route *route)
{
    const struct fuse_target *target;
    for (unsigned i = 0; (target = fuse_route_destination(route, i)) != NULL; i++) {
        const struct access_need need = {ACCESS_CALL_SERVICES,
                                         .name = chassis_view_str(target->service),
                                         .others = 1 << ACCESS_EXPOSE_SERVICES};
        if (need.name.len == 0 || !access_is_granted(call, &need)) {
            return true;
        }
    }
    return false;
}

/* Requires the right for what `route` would take from `other`, and names both in the refusal. */
static bool may_take(struct chassis_call *call, const struct fuse_route *route,
                     const struct fuse_route *other, enum fuse_overlap overlap)
{
    struct access_need need = need_of(ACCESS_WRITE_ROUTES, route->host);
    struct chassis_buf place = {0};
    struct chassis_error err;
    if (overlap == FUSE_TAKES_PART) {
        chassis_buf_printf(&place, "%s:", route->targets[0].service);
        fuse_overlap_append_place(route, &place);
        need = (struct access_need){ACCESS_EXPOSE_SERVICES, .name = chassis_buf_view(&place)};
    }
    int rc = access_check(call, &need, &err);
    chassis_buf_fini(&place);
    if (rc != 0) {
        chassis_call_fail(call, rc, "it would take requests from route '%s': %s", other->name,
                          chassis_error_text(&err));
    }
    return rc == 0;
}

bool fuse_may_declare(struct chassis_call *call, const struct fuse_model *model,
                      const struct fuse_route *route)
{
    const struct fuse_entry *present = fuse_model_route(model, route->name);
    const struct fuse_route *other = NULL;
    /* Somebody's fixed answer, as during maintenance, is a guard: the declaration leaves it as it is. */
    if (present != NULL && !exposes_all_targets(call, present->route) &&
        (present->route->filters->respond.status == 0 || present->route->invalid != NULL) &&
        !fuse_may_write(call, present->route->host)) {
        return false;
    }
    if (fuse_route_is_for_challenges(route) || has_foreign_destination(call, route)) {
        return fuse_may_write(call, route->host);
    }
    const struct fuse_route *guarded = fuse_overlap_find_guarded(model, route);
    if (guarded != NULL) {
        chassis_call_fail(call, CHASSIS_PERMISSION_DENIED,
                          "it would let requests avoid the guard of route '%s': an operator must "
                          "add route '%s' first, with dctl routes add",
                          guarded->name, route->name);
        return false;
    }
    enum fuse_overlap overlap = fuse_overlap_find(model, route, is_foreign, call, &other);
    return overlap <= FUSE_TAKES_OWN_NAME || may_take(call, route, other, overlap);
}

bool fuse_shows(struct chassis_call *call, const struct fuse_route *route)
{
    const struct access_need need = need_of(ACCESS_READ_ROUTES, route->host);
    return access_shows(call, &need, false);
}

bool fuse_writes_all(struct chassis_call *call)
{
    const struct access_need need = need_of(ACCESS_WRITE_ROUTES, "*");
    return access_passes(call, &need);
}

void fuse_hide_instances(struct chassis_call *call, const struct fuse_route *route,
                         ROUTING(TargetState) *const *targets, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        const struct fuse_target *target = fuse_route_destination(route, (unsigned)i);
        const struct access_need need = {
            ACCESS_FIND_SERVICES, .name = chassis_view_str(target != NULL ? target->service : "")};
        if ((target == NULL || need.name.len != 0) && !access_passes(call, &need)) {
            targets[i]->n_endpoints = 0;
        }
    }
}

void fuse_hide_auth_instances(struct chassis_call *call, const struct fuse_route *route,
                              ROUTING(TargetState) * server)
{
    if (server == NULL) {
        return;
    }
    const struct access_need need = {
        ACCESS_FIND_SERVICES, .name = chassis_view_str(route->filters->auth->server.service)};
    if (need.name.len != 0 && !access_passes(call, &need)) {
        server->n_endpoints = 0;
    }
}

bool fuse_may_see(struct chassis_call *call, const char *host)
{
    return access_passes(call,
                         &(struct access_need){ACCESS_READ_ROUTES, .name = chassis_view_str(host),
                                               .others = 1 << ACCESS_WRITE_ROUTES});
}

struct fuse_problem fuse_hide_other_route(struct chassis_call *call, const struct fuse_model *model,
                                          const struct fuse_problem *problem)
{
    const struct fuse_entry *other =
        problem->names_other_host ? fuse_model_route(model, problem->route) : NULL;
    if (!problem->names_other_host ||
        (other != NULL &&
         (fuse_may_see(call, other->route->host) || exposes_all_targets(call, other->route)))) {
        return *problem;
    }
    return (struct fuse_problem){
        .field = "match",
        .text = "a guard can be avoided: a route of another host, which you may not read, has the "
                "same target"};
}
