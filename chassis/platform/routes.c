/* Adding the routes and keeping them there. One attempt of the session is one round:
 *
 *   find a Fuse ──▶ route 0 ──▶ route 1 … ──▶ the next round after the interval
 *
 * A new or refused route is added. The others are looked for. A Fuse may not know yet what another
 * one has just stored, so a missing route is added only if the next round misses it, too.
 * After a denial by the access rules the next round comes sooner, with exponential backoff: a process
 * gets its `service:` name only when it has registered, and a right may be granted at any time.
 */
#include "platform/routing_impl.h"
#include "rpc/access/actor.h"
#include "rpc/client/denials.h"

enum {
    SECOND_LOOK_MS = 1000,
    WARN_AT_ATTEMPT = 8, /* earlier failures are normal while the platform comes up */
};

static void next_route(struct chassis_routing *r);

static unsigned count(const struct chassis_routing *r, unsigned state)
{
    unsigned n = 0;
    for (unsigned i = 0; i < r->n_routes; i++) {
        n += r->routes[i].state == state;
    }
    return n;
}

static void update_status(struct chassis_routing *r)
{
    pthread_mutex_lock(&r->mutex);
    r->status.told = count(r, ROUTE_ADDED);
    r->status.refused = count(r, ROUTE_REFUSED);
    r->status.attempts = r->session.backoff.attempts;
    pthread_mutex_unlock(&r->mutex);
    chassis_gauge_set(r->gauge_told, r->status.told);
    chassis_gauge_set(r->gauge_pending, r->n_routes - r->status.told);
}

static void refused(struct chassis_routing *r, struct routing_route *route, const char *reason)
{
    if (route->state != ROUTE_REFUSED || strcmp(route->reason, reason) != 0) {
        snprintf(route->reason, sizeof route->reason, "%s", reason);
        chassis_log_error(
            r->log, "Fuse refuses a route of this service: its requests do not reach the service",
            chassis_f_str("route", route->message->name), chassis_f_str("why", route->reason));
    }
    route->state = ROUTE_REFUSED;
}

/* False if it may help to try again soon or elsewhere. A missing token comes with the registration. */
static bool is_refusal(int code)
{
    enum chassis_error_class c = chassis_status_class(code);
    return c != CHASSIS_CLASS_RETRY && c != CHASSIS_CLASS_REDIRECT &&
           code != CHASSIS_UNAUTHENTICATED && code != CHASSIS_UNIMPLEMENTED;
}

static void join_problems(const Core__ControlPlane__Networking__V1__AddRouteResponse *res,
                          char *out, size_t size)
{
    size_t len = 0;
    out[0] = '\0';
    for (size_t i = 0; i < res->n_problems && len < size; i++) {
        len +=
            (size_t)snprintf(out + len, size - len, "%s%s", i != 0 ? "; " : "", res->problems[i]);
    }
}

static void on_added(const struct chassis_reply *reply, void *data)
{
    struct chassis_routing *r = data;
    struct routing_route *route = &r->routes[r->at++];
    const Core__ControlPlane__Networking__V1__AddRouteResponse *res = reply->message;
    char problems[512];
    r->adding = false;
    if (r->withdrawing) {
        routing_withdraw_begin(r);
        return;
    }
    route->denied = rpc_is_denial(reply->code, reply->text);
    if (route->denied) {
        rpc_denial_note(route, reply->text, r->options.interval_ms * 3 / 2 * CHASSIS_NS_PER_MS);
    }
    if (reply->code == 0) {
        rpc_denial_end(route);
        join_problems(res, problems, sizeof problems);
        if (res->code == CORE__CONTROL_PLANE__NETWORKING__V1__ADD_ROUTE_RESPONSE_CODE__OK) {
            route->state = ROUTE_ADDED;
            chassis_log_info(r->log, "routed", chassis_f_str("route", route->message->name),
                             chassis_f_u64("version", res->version),
                             chassis_f_str("warnings", problems));
        } else {
            refused(r, route, problems[0] != '\0' ? problems : "it gives no reason");
        }
    } else if (is_refusal(reply->code)) {
        refused(r, route, reply->text);
    } else {
        session_fail(&r->session, reply->code, reply->text);
        return;
    }
    next_route(r);
}

static void on_looked(const struct chassis_reply *reply, void *data)
{
    struct chassis_routing *r = data;
    struct routing_route *route = &r->routes[r->at];
    if (reply->code != 0 && reply->code != CHASSIS_NOT_FOUND) {
        session_fail(&r->session, reply->code, reply->text);
        return;
    }
    if (reply->code != 0 && route->state == ROUTE_MISSING) {
        chassis_log_info(r->log, "a route of this service is gone: adding it again",
                         chassis_f_str("route", route->message->name));
        route->state = ROUTE_NEW;
    } else {
        route->state = reply->code == 0 ? ROUTE_ADDED : ROUTE_MISSING;
        r->at++;
    }
    next_route(r);
}

/* 0 if no route is denied. */
static uint64_t next_retry_ms(struct chassis_routing *r)
{
    bool denied = false;
    for (unsigned i = 0; i < r->n_routes; i++) {
        denied = denied || r->routes[i].denied;
    }
    if (!denied) {
        r->denials = 0;
        return 0;
    }
    return backoff_ceiling(r->session.backoff.min_ms, r->session.backoff.max_ms, r->denials++);
}

static void end_round(struct chassis_routing *r)
{
    uint64_t ms = r->options.interval_ms, random;
    uint64_t retry_ms = next_retry_ms(r);
    if (retry_ms != 0 && ms > retry_ms) {
        ms = retry_ms;
    }
    if (count(r, ROUTE_MISSING) != 0 && ms > SECOND_LOOK_MS) {
        ms = SECOND_LOOK_MS;
    }
    chassis_base_random_bytes(&random, sizeof random);
    session_succeeded(&r->session);
    session_pause(&r->session, (ms / 2 + random % (ms + 1)) * CHASSIS_NS_PER_MS);
    update_status(r);
}

/* The headers let Fuse tell the service from an operator, also before it has a token. */
static void declare_route(struct chassis_routing *r, const struct routing_route *route)
{
    Core__ControlPlane__Networking__V1__AddRouteRequest req =
        CORE__CONTROL_PLANE__NETWORKING__V1__ADD_ROUTE_REQUEST__INIT;
    struct chassis_buf name = {0};
    rpc_actor_encode(r->options.name, &name);
    const struct chassis_metadata headers[] = {
        {CHASSIS_DECLARED_BY_HEADER, (const char *)name.data},
        {CHASSIS_ACTOR_HEADER, (const char *)name.data}};
    const struct chassis_call_options options = {.metadata = headers,
                                                 .n_metadata = name.len != 0 ? 2 : 0};
    req.route = route->message;
    r->adding = true;
    session_call(&r->session, &networking_add_route_method, &req, &options, on_added);
    chassis_buf_fini(&name);
}

static void next_route(struct chassis_routing *r)
{
    const struct routing_route *route = &r->routes[r->at];
    if (r->at == r->n_routes) {
        end_round(r);
    } else if (route->state == ROUTE_ADDED || route->state == ROUTE_MISSING) {
        Draft__Routing__V1__GetRouteRequest req = DRAFT__ROUTING__V1__GET_ROUTE_REQUEST__INIT;
        req.name = route->message->name;
        session_call(&r->session, &routing_get_route_method, &req, NULL, on_looked);
    } else {
        declare_route(r, route);
    }
}

static void begin_round(void *data)
{
    struct chassis_routing *r = data;
    routing_find(r, r->options.call_timeout_ms, next_route);
}

static void on_lost(void *data, int code, const char *text)
{
    struct chassis_routing *r = data;
    unsigned attempt = r->session.backoff.attempts;
    enum chassis_log_level level =
        attempt == WARN_AT_ATTEMPT ? CHASSIS_LOG_WARN : CHASSIS_LOG_DEBUG;
    const char *what = r->session.client == r->blueprint ? "cannot find Fuse" : "cannot reach Fuse";
    chassis_log_at(r->log, level, what, chassis_f_code(code), chassis_f_str("text", text),
                   chassis_f_u64("attempt", attempt));
    chassis_counter_add(r->failures, 1);
    r->choice++;
    update_status(r);
}

static void start_on_loop(void *data)
{
    static const struct session_ops ops = {.connect = begin_round, .lost = on_lost};
    struct chassis_routing *r = data;
    if (r->n_routes != 0 && !r->withdrawing) {
        r->session.ops = &ops;
        session_start(&r->session);
    }
}

void chassis_routing_start(struct chassis_routing *r)
{
    chassis_os_post_call(r->loop, start_on_loop, r);
}
