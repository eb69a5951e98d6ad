/* Withdrawing this process from the proxies. Each Fuse knows only its own proxies, so each gets a round:
 *
 *   find the Fuse ──▶ each route to this process alone: still ours? delete ──▶ AwaitWithdrawn
 */
#include "platform/routing_impl.h"

enum { EARLY_MS = 20 };

static void next_route(struct chassis_routing *r);

static uint64_t left_ms(struct chassis_routing *r)
{
    uint64_t now = chassis_now_ns(r->loop);
    return now < r->round_by_ns ? (r->round_by_ns - now) / CHASSIS_NS_PER_MS + 1 : 1;
}

static void call(struct chassis_routing *r, const struct chassis_method *method,
                 const void *request, chassis_reply_cb done)
{
    struct chassis_call_options options = {.timeout_ms = left_ms(r)};
    session_call(&r->session, method, request, &options, done);
}

void routing_stop(struct chassis_routing *r)
{
    session_stop(&r->session);
    if (r->withdrawal != NULL) {
        chassis_future_complete(r->withdrawn ? 0 : CHASSIS_UNAVAILABLE, "", r->withdrawal);
        r->withdrawal = NULL;
    }
}

static void next_fuse(struct chassis_routing *r)
{
    r->choice++;
    if (++r->n_asked < r->n_fuses) {
        session_start(&r->session);
    } else {
        routing_stop(r);
    }
}

/* Fuse says no before the time is up only when it stops itself. */
static bool fuse_is_gone(struct chassis_routing *r, int code)
{
    return code == 0 ? left_ms(r) > EARLY_MS : code == CHASSIS_UNAVAILABLE;
}

static void on_withdrawn(const struct chassis_reply *reply, void *data)
{
    struct chassis_routing *r = data;
    const Draft__Routing__V1__AwaitWithdrawnResponse *res = reply->message;
    if (reply->code == 0 && res->withdrawn) {
        r->withdrawn = true;
    } else if (fuse_is_gone(r, reply->code)) { /* as when the whole platform is stopped */
        chassis_log_info(r->log, "Fuse is stopping or out of reach: not waiting for its proxies",
                         chassis_f_str("fuse", r->status.fuse));
    } else if (reply->code == 0 || reply->code == CHASSIS_DEADLINE_EXCEEDED) {
        chassis_log_warn(r->log,
                         "the drain goes on before Fuse has confirmed that its proxies no longer "
                         "send calls here",
                         chassis_f_str("fuse", r->status.fuse));
    } else {
        chassis_log_warn(r->log,
                         "Fuse could not be asked whether its proxies still send calls here",
                         chassis_f_str("fuse", r->status.fuse), chassis_f_code(reply->code),
                         chassis_f_str("text", reply->text));
    }
    next_fuse(r);
}

static void on_deleted(const struct chassis_reply *reply, void *data)
{
    struct chassis_routing *r = data;
    struct routing_route *route = &r->routes[r->at++];
    if (reply->code == 0 || reply->code == CHASSIS_NOT_FOUND) {
        route->own = false;
    } else {
        chassis_log_warn(r->log, "a route to this process could not be deleted",
                         chassis_f_str("route", route->message->name), chassis_f_code(reply->code),
                         chassis_f_str("text", reply->text));
    }
    next_route(r);
}

static bool same_endpoint(const routing_message *stored, const routing_message *ours)
{
    if (ours->endpoint == NULL) { /* with TLS the address is a target */
        return stored != NULL && stored->n_targets == 1 &&
               strcmp(stored->targets[0]->host, ours->targets[0]->host) == 0 &&
               stored->targets[0]->port == ours->targets[0]->port;
    }
    return stored != NULL && stored->endpoint != NULL &&
           strcmp(stored->endpoint->host, ours->endpoint->host) == 0 &&
           stored->endpoint->port == ours->endpoint->port;
}

static void on_looked(const struct chassis_reply *reply, void *data)
{
    struct chassis_routing *r = data;
    struct routing_route *route = &r->routes[r->at];
    const Draft__Routing__V1__RouteState *state = reply->message;
    if (reply->code != 0) {
        r->at++; /* the next Fuse may know it */
        next_route(r);
    } else if (!same_endpoint(state->route, route->message)) {
        route->own = false; /* another process has taken the name over */
        next_route(r);
    } else {
        Core__ControlPlane__Networking__V1__DeleteRouteRequest req =
            CORE__CONTROL_PLANE__NETWORKING__V1__DELETE_ROUTE_REQUEST__INIT;
        req.name = route->message->name;
        call(r, &networking_delete_route_method, &req, on_deleted);
    }
}

static void next_route(struct chassis_routing *r)
{
    while (r->at < r->n_routes && !r->routes[r->at].own) {
        r->at++;
    }
    if (r->at < r->n_routes) {
        Draft__Routing__V1__GetRouteRequest req = DRAFT__ROUTING__V1__GET_ROUTE_REQUEST__INIT;
        req.name = r->routes[r->at].message->name;
        call(r, &routing_get_route_method, &req, on_looked);
    } else if (r->pid[0] != '\0') {
        Draft__Routing__V1__AwaitWithdrawnRequest req =
            DRAFT__ROUTING__V1__AWAIT_WITHDRAWN_REQUEST__INIT;
        req.pid = r->pid;
        req.timeout_ms = (uint32_t)left_ms(r);
        call(r, &routing_await_withdrawn_method, &req, on_withdrawn);
    } else {
        next_fuse(r); /* never registered: there is no instance to wait for */
    }
}

/* The Fuses still to be asked share the time left, so one that hangs does not take it all. */
static void begin_round(void *data)
{
    struct chassis_routing *r = data;
    uint64_t now = chassis_now_ns(r->loop);
    unsigned shares = r->n_fuses > r->n_asked ? r->n_fuses - r->n_asked : 1;
    r->round_by_ns = now + (now < r->withdraw_by_ns ? (r->withdraw_by_ns - now) / shares : 0);
    routing_find(r, left_ms(r), next_route);
}

static void on_lost(void *data, int code, const char *text)
{
    next_fuse(data);
}

void routing_withdraw_begin(void *routing)
{
    static const struct session_ops ops = {.connect = begin_round, .lost = on_lost};
    struct chassis_routing *r = routing;
    r->withdrawing = true;
    /* A deletion must not overtake the AddRoute of its route. That reply comes back here. */
    if (!r->adding || !r->routes[r->at].own) {
        r->session.ops = &ops;
        session_start(&r->session);
    }
}

bool chassis_routing_withdraw(struct chassis_routing *r, const char *pid, uint64_t wait_ms)
{
    struct chassis_future *withdrawal = chassis_future_new();
    CHASSIS_ASSERT(!chassis_is_current(r->loop) && wait_ms != 0 && r->withdraw_by_ns == 0);
    snprintf(r->pid, sizeof r->pid, "%s", pid);
    r->withdraw_by_ns = chassis_now_ns(r->loop) + wait_ms * CHASSIS_NS_PER_MS;
    r->withdrawal = withdrawal;
    chassis_os_post_call(r->loop, routing_withdraw_begin, r);
    return chassis_future_wait_for(withdrawal, wait_ms, "Fuse does not answer", NULL) == 0;
}
