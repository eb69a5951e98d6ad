/* Converts the model's state to API messages. */
#include "base/host_port.h"
#include "../reach.h"
#include "../filters.h"
#include "access.h"
#include "parts.h"
#include "../checks/shadow.h"
#include "proto/timestamp.h"

ROUTING(Problem) * *fuse_message_problems(struct chassis_arena *arena, struct chassis_call *call,
                                          const struct fuse_problems *problems, size_t *ret_n)
{
    const struct fuse_rpc *rpc = chassis_call_data(call);
    ROUTING(Problem) **list = chassis_arena_alloc(arena, (problems->n + 1) * sizeof *list);
    for (unsigned i = 0; i < problems->n; i++) {
        const struct fuse_problem p = fuse_hide_other_route(call, rpc->model, &problems->items[i]);
        list[i] = ROUTING_NEW(arena, problem);
        list[i]->severity = p.is_error ? DRAFT__ROUTING__V1__PROBLEM__SEVERITY__ERROR
                                       : DRAFT__ROUTING__V1__PROBLEM__SEVERITY__WARNING;
        list[i]->field = chassis_arena_strdup(arena, p.field);
        list[i]->text = chassis_arena_strdup(arena, p.text);
        list[i]->route = chassis_arena_strdup(arena, p.route);
    }
    *ret_n = problems->n;
    return list;
}

/* ---- targets ---- */

static ROUTING(EndpointState) *
    endpoint_of(struct chassis_arena *arena, const char *address, const struct fuse_reach *reach)
{
    ROUTING(EndpointState) *e = ROUTING_NEW(arena, endpoint_state);
    e->address = chassis_arena_strdup(arena, address);
    const char *reason = reach->obstacle != NULL ? reach->obstacle : reach->failure;
    e->usable = reason == NULL;
    e->reason = chassis_arena_strdup(arena, e->usable ? "" : reason);
    e->ip = chassis_arena_strdup(arena, reach->by_name ? reach->ip.host : "");
    e->tls_name = chassis_arena_strdup(arena, reach->tls_name);
    return e;
}

static void add_instances(ROUTING(TargetState) * t, struct chassis_arena *arena,
                          const struct fuse_model *model, const char *name, bool http2,
                          unsigned room)
{
    const struct fuse_service *service = fuse_model_service(model, name);
    unsigned n = service != NULL ? service->n_instances : 0;
    n = n < room ? n : room;
    t->endpoints = chassis_arena_alloc(arena, (n + 1) * sizeof *t->endpoints);
    for (unsigned i = 0; i < n; i++) {
        const struct fuse_instance *instance = service->instances[i];
        struct fuse_reach reach = fuse_reach_instance(model, instance, http2);
        if (instance->state != FUSE_INSTANCE_USABLE) {
            reach.obstacle = fuse_instance_reason(instance->state);
        }
        t->endpoints[i] = endpoint_of(arena, fuse_instance_address(instance, http2), &reach);
        t->endpoints[i]->pid = chassis_arena_strdup(arena, instance->pid);
        t->n_endpoints++;
    }
}

static void add_fixed(ROUTING(TargetState) * t, struct chassis_arena *arena,
                      const struct fuse_model *model, const struct fuse_target *target)
{
    struct fuse_reach reach = fuse_reach_target(model, target);
    char address[HOST_PORT_SIZE];
    t->target = chassis_arena_strdup(
        arena, host_port_join(target->host, target->port, address, sizeof address));
    t->endpoints = chassis_arena_alloc(arena, sizeof *t->endpoints);
    t->endpoints[0] = endpoint_of(arena, t->target, &reach);
    t->n_endpoints = 1;
}

ROUTING(TargetState) * *fuse_message_targets(struct chassis_arena *arena,
                                             const struct fuse_model *model,
                                             const struct fuse_route *route, size_t *ret_n)
{
    ROUTING(TargetState) **list = chassis_arena_alloc(arena, (route->n_targets + 1) * sizeof *list);
    uint64_t weights = 0;
    unsigned room = FUSE_ENDPOINTS_MAX;
    for (unsigned i = 0; i < route->n_targets; i++) {
        weights += route->targets[i].weight;
    }
    for (unsigned i = 0; i < route->n_targets; i++) {
        const struct fuse_target *target = &route->targets[i];
        ROUTING(TargetState) *t = ROUTING_NEW(arena, target_state);
        t->share = weights != 0 ? (uint32_t)(target->weight * 1000ULL / weights) : 0;
        if (target->service[0] != '\0') {
            t->target = chassis_arena_printf(arena, "service %s", target->service);
            add_instances(t, arena, model, target->service, route->http2, room);
        } else if (fuse_target_is_answered(route->filters, i)) {
            t->target = chassis_arena_strdup(arena, "the proxy's own answer");
        } else {
            add_fixed(t, arena, model, target);
        }
        room -= t->n_endpoints < room ? (unsigned)t->n_endpoints : room;
        list[i] = t;
    }
    *ret_n = route->n_targets;
    return list;
}

ROUTING(TargetState) * fuse_message_auth(struct chassis_arena *arena,
                                         const struct fuse_model *model,
                                         const struct fuse_route *route)
{
    const struct fuse_auth *auth = route->filters->auth;
    if (auth == NULL) {
        return NULL;
    }
    ROUTING(TargetState) *t = ROUTING_NEW(arena, target_state);
    t->share = 1000;
    if (auth->server.service[0] != '\0') {
        t->target = chassis_arena_printf(arena, "service %s", auth->server.service);
        add_instances(t, arena, model, auth->server.service, auth->grpc, FUSE_ENDPOINTS_MAX);
    } else {
        add_fixed(t, arena, model, &auth->server);
    }
    return t;
}

/* ---- the state of a route ---- */

struct quarantines {
    struct chassis_arena *arena;
    ROUTING(Quarantine) * *items;
    size_t n, cap;
};

static void add_quarantine(struct chassis_view record, void *data)
{
    struct quarantines *q = data;
    ROUTING(Quarantine) * message;
    if (draft__routing__v1__quarantine__decode(record, q->arena, &message, NULL) != 0) {
        return;
    }
    if (q->n == q->cap) {
        q->cap = q->cap != 0 ? q->cap * 2 : 4;
        ROUTING(Quarantine) **items = chassis_arena_alloc(q->arena, q->cap * sizeof *items);
        if (q->n != 0) {
            memcpy(items, q->items, q->n * sizeof *items);
        }
        q->items = items;
    }
    q->items[q->n++] = message;
}

ROUTING(RouteState) * fuse_message_state(struct chassis_arena *arena, struct chassis_call *call,
                                         const struct fuse_entry *entry, unsigned with)
{
    const struct fuse_rpc *rpc = chassis_call_data(call);
    ROUTING(RouteState) *s = ROUTING_NEW(arena, route_state);
    struct quarantines quarantines = {.arena = arena};
    if (core__control_plane__networking__v1__route__decode(entry->route->encoded, arena, &s->route,
                                                           NULL) != 0) {
        s->route = NULL; /* unreachable: these bytes are the route's own encoding */
    }
    s->version = entry->version;
    s->created_version = entry->created_version;
    s->time = chassis_timestamp(arena, entry->time_ns);
    rpc->each_quarantine(rpc->data, entry->route->name, add_quarantine, &quarantines);
    s->quarantines = quarantines.items;
    s->n_quarantines = quarantines.n;
    if (with & FUSE_WITH_PROBLEMS) {
        struct fuse_problems *problems = chassis_arena_zalloc(arena, sizeof *problems);
        fuse_shadow_check(rpc->model, entry->route, problems);
        s->problems = fuse_message_problems(arena, call, problems, &s->n_problems);
    }
    if (with & FUSE_WITH_TARGETS) {
        s->targets = fuse_message_targets(arena, rpc->model, entry->route, &s->n_targets);
        s->authorization_server = fuse_message_auth(arena, rpc->model, entry->route);
    }
    return s;
}
