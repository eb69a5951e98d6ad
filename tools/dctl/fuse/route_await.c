/* Waits until every Fuse has applied routes: see route_await.h. */
#include "route_await.h"

#include <stdlib.h>
#include <strings.h>

#include "cli/context.h"
#include "core/registry/service_discovery/v1/service_discovery.chassis.h"
#include "host/words.h"
#include "member/member.h"
#include "os/os.h"
#include "platform/local_route.h"
#include "platform/server_name.h"

#define ROUTING(name)        Draft__Routing__V1__##name
#define REGISTRY(name)       Core__Registry__ServiceDiscovery__V1__##name
#define REGISTRY_CONST(name) CORE__REGISTRY__SERVICE_DISCOVERY__V1__##name

#define STALE_PROXY "it is not running, and its proxy may still serve the old routes"

enum { APPLY_MS = 20000, CALL_MS = 5000 };

static const struct chassis_call_options briefly = {.timeout_ms = CALL_MS, .idempotent = true};

const char *const dctl_route_guards[] = {
    "allow_addresses", "external_auth", "rate_limit", "max_body_bytes",
    "listeners",       "groups",        "respond",    NULL};

const char *dctl_route_format_field(struct dctl *d, const route_message *route, const char *field)
{
    const struct dctl_node *node = dctl_find(dctl_message_input(&d->arena, route), field);
    return node != NULL ? dctl_json_text(&d->arena, node) : "";
}

bool dctl_route_has_guard(struct dctl *d, const route_message *route)
{
    bool is_local = route->n_listeners == 1 && strcmp(route->listeners[0], LOCAL_LISTENER) == 0;
    if (is_local || route->redirect != NULL) {
        return false;
    }
    for (const char *const *guard = dctl_route_guards; *guard != NULL; guard++) {
        if (dctl_route_format_field(d, route, *guard)[0] != '\0') {
            return true;
        }
    }
    return false;
}

const route_message *dctl_find_route(struct dctl *d, char *name)
{
    ROUTING(GetRouteRequest) req = DRAFT__ROUTING__V1__GET_ROUTE_REQUEST__INIT;
    route_state *state;
    req.name = name;
    int rc = DCTL_CALL(d, routing_get_route, &briefly, &req, &state, &(struct chassis_error){0});
    return rc == 0 ? state->route : NULL;
}

void dctl_warn_of_dropped_guards(struct dctl *d, const route_message *before,
                                 const route_message *after)
{
    if (before == NULL || after == NULL) {
        return;
    }
    for (const char *const *guard = dctl_route_guards; *guard != NULL; guard++) {
        if (dctl_route_format_field(d, before, *guard)[0] != '\0' &&
            dctl_route_format_field(d, after, *guard)[0] == '\0') {
            dctl_printf(d->err,
                        "dctl: route '%s': warning: this drops the guard %s; dctl routes rollback "
                        "restores it\n",
                        before->name, *guard);
        }
    }
}

const char *dctl_describe_missing_guard(struct dctl *d, const char *route, const char *place)
{
    return DCTL_TEXT(d,
                     "the guard of route %s is not in force on %s until Fuse applies it: the "
                     "route may be open to anybody there%s",
                     route, place != NULL ? place : "any machine",
                     place != NULL ? DCTL_TEXT(d, "; to accept that, give --without-fuse %s", place)
                                   : "");
}

/* CHASSIS_ABORTED if waiting does not help. */
static int check_route(struct dctl *d, const struct dctl_awaited_route *route, bool needs_instance,
                       struct chassis_error *err)
{
    ROUTING(GetRouteRequest) req = DRAFT__ROUTING__V1__GET_ROUTE_REQUEST__INIT;
    route_state *state;
    req.name = route->name;
    CHASSIS_TRY(DCTL_CALL(d, routing_get_route, &briefly, &req, &state, err));
    if (state->version < route->version) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "it has an old version of route %s",
                                 req.name);
    }
    if (state->n_quarantines != 0) {
        return chassis_error_set(err, CHASSIS_ABORTED, "a proxy refuses route %s: %s", req.name,
                                 state->quarantines[0]->text);
    }
    bool usable = !needs_instance || state->n_targets == 0;
    for (size_t i = 0; !usable && i < state->targets[0]->n_endpoints; i++) {
        usable = state->targets[0]->endpoints[i]->usable;
    }
    return usable ? 0
                  : chassis_error_set(err, CHASSIS_UNAVAILABLE, "route %s has no usable instance",
                                      req.name);
}

static bool is_exempt(const struct dctl *d, const char *place)
{
    const char *name;
    unsigned i = 0;
    while ((name = dctl_repeated(d, "without-fuse", i)) != NULL && strcmp(name, place) != 0) {
        i++;
    }
    return name != NULL;
}

/* What is awaited of one Fuse, and its last list of proxies. */
struct demand {
    bool needs_instance, needs_disconnected;
    ROUTING(ListProxiesResponse) * list;
    bool lacks_only_disconnected;
};

static int check_proxies(struct dctl *d, struct demand *demand, struct chassis_error *err)
{
    ROUTING(ListProxiesRequest) req = DRAFT__ROUTING__V1__LIST_PROXIES_REQUEST__INIT;
    bool lacks_disconnected = false;
    demand->lacks_only_disconnected = false;
    CHASSIS_TRY(DCTL_CALL(d, routing_list_proxies, &briefly, &req, &demand->list, err));
    for (size_t i = 0; i < demand->list->n_proxies; i++) {
        const ROUTING(Proxy) *proxy = demand->list->proxies[i];
        if (proxy->in_sync || dctl_proxy_is_grpc_client(proxy) ||
            (dctl_proxy_is_envoy(proxy) && is_exempt(d, proxy->id))) {
            continue;
        }
        if (proxy->disconnected_time == NULL) {
            return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                     "the proxy %s is not in sync: see dctl proxies list",
                                     proxy->id);
        }
        lacks_disconnected = true;
    }
    demand->lacks_only_disconnected = lacks_disconnected && demand->needs_disconnected;
    return demand->lacks_only_disconnected
               ? chassis_error_set(err, CHASSIS_UNAVAILABLE, "an Envoy is disconnected")
               : 0;
}

/* Waits until the Fuse of d->client has each route, and then for its proxies. */
static int await_fuse(struct dctl *d, const struct dctl_fuse_wait *w, struct demand *demand,
                      uint64_t began_ns, struct chassis_error *err)
{
    for (size_t i = 0; i <= w->n_routes;) {
        int rc = i < w->n_routes ? check_route(d, &w->routes[i], demand->needs_instance, err)
                                 : check_proxies(d, demand, err);
        if (rc == 0) {
            i++;
        } else if (rc == CHASSIS_ABORTED || rc == CHASSIS_PERMISSION_DENIED ||
                   !machine_pause(began_ns, APPLY_MS) || (w->on_wait != NULL && !w->on_wait(d))) {
            return rc;
        }
    }
    return 0;
}

static bool is_on_member(struct dctl *d, const char *address, const machine_member *member)
{
    const char *host = machine_host_of(d, address);
    return strcasecmp(host, machine_host_of(d, member->address)) == 0 ||
           strcasecmp(host, machine_host_of(d, member->peer_address)) == 0;
}

static void add_gap(struct dctl *d, struct dctl_fuse_wait *w, struct dctl_fuse_gap gap)
{
    if (gap.place != NULL && is_exempt(d, gap.place)) {
        return;
    }
    w->gaps = host_grow(d, w->gaps, &w->gaps_cap, w->n_gaps, sizeof *w->gaps);
    w->gaps[w->n_gaps++] = gap;
}

static struct dctl_fuse_gap describe_gap(struct dctl *d, const machine_cluster *members,
                                         const char *address, int code, const char *why)
{
    struct dctl_fuse_gap gap = {
        .place = address, .problem = DCTL_TEXT(d, "Fuse at %s: %s", address, why), .code = code};
    for (size_t i = 0; i < members->n_nodes; i++) {
        if (is_on_member(d, address, members->nodes[i])) {
            gap.place = members->nodes[i]->name;
        }
    }
    return gap;
}

static bool has_gap(const struct dctl_fuse_wait *w, const char *problem)
{
    for (size_t i = 0; i < w->n_gaps; i++) {
        if (strcmp(w->gaps[i].problem, problem) == 0) {
            return true;
        }
    }
    return false;
}

/* Notes the Envoys of a Fuse's list, which may be NULL. Every Fuse lists the disconnected ones. */
static void add_envoys(struct dctl *d, struct dctl_fuse_wait *w,
                       const ROUTING(ListProxiesResponse) * list)
{
    for (size_t i = 0; list != NULL && i < list->n_proxies; i++) {
        const ROUTING(Proxy) *proxy = list->proxies[i];
        if (!dctl_proxy_is_envoy(proxy)) {
            continue;
        }
        w->envoys = host_grow(d, w->envoys, &w->envoys_cap, w->n_envoys, sizeof(void *));
        w->envoys[w->n_envoys++] = proxy;
        const char *problem = DCTL_TEXT(
            d,
            "Envoy %s: it is connected to no Fuse, and may still serve the old routes; if "
            "it is gone for good, run dctl proxies remove %s",
            proxy->id, proxy->id);
        if (proxy->disconnected_time != NULL && !has_gap(w, problem)) {
            add_gap(d, w, (struct dctl_fuse_gap){proxy->id, problem, CHASSIS_UNAVAILABLE, false});
        }
    }
}

static void await_running_fuse(struct dctl *d, struct dctl_fuse_wait *w,
                               const machine_cluster *members, const REGISTRY(Process) * fuse,
                               uint64_t began_ns)
{
    struct chassis_error why = {0};
    struct demand guards = {.needs_disconnected = true}, instances = {.needs_instance = true};
    bool is_reached = dctl_client_named(d, fuse->ip_address, registry_server_name(fuse), &why) == 0;
    if (w->n_routes == 0) {
        if (is_reached) {
            (void)check_proxies(d, &guards, &why);
            add_envoys(d, w, guards.list);
        }
        return;
    }
    bool applied = is_reached && (await_fuse(d, w, &guards, began_ns, &why) == 0 ||
                                  guards.lacks_only_disconnected);
    add_envoys(d, w, guards.list);
    if (applied && (!w->needs_instances || await_fuse(d, w, &instances, began_ns, &why) == 0)) {
        return;
    }
    struct dctl_fuse_gap gap =
        describe_gap(d, members, fuse->ip_address, why.code, chassis_error_text(&why));
    gap.applied = applied;
    add_gap(d, w, gap);
}

static bool has_fuse(struct dctl *d, const struct host_words *fuses, const machine_member *member)
{
    for (size_t i = 0; i < fuses->n; i++) {
        if (is_on_member(d, fuses->items[i], member)) {
            return true;
        }
    }
    return false;
}

/* Adds the members whose Fuse the registry has forgotten. As in dctl status, Fuse is expected on all
 * of Blueprint's machines if it is on one of them. */
static void add_members_without_fuse(struct dctl *d, struct dctl_fuse_wait *w,
                                     const machine_cluster *members, const struct host_words *fuses)
{
    bool is_expected = false;
    for (size_t i = 0; i < members->n_nodes; i++) {
        is_expected |= has_fuse(d, fuses, members->nodes[i]);
    }
    for (size_t i = 0; is_expected && i < members->n_nodes; i++) {
        const machine_member *m = members->nodes[i];
        if (has_fuse(d, fuses, m) || m->learner || m->removing || m->unstarted) {
            continue;
        }
        const char *problem = DCTL_TEXT(d, "Fuse on %s: " STALE_PROXY, m->name);
        add_gap(d, w, (struct dctl_fuse_gap){m->name, problem, CHASSIS_UNAVAILABLE, false});
    }
}

int dctl_await_fuses(struct dctl *d, struct dctl_fuse_wait *w, struct chassis_error *err)
{
    Draft__Cluster__V1__StatusRequest status = DRAFT__CLUSTER__V1__STATUS_REQUEST__INIT;
    REGISTRY(Filter) filter = REGISTRY_CONST(FILTER__INIT);
    REGISTRY(QueryRequest) query = REGISTRY_CONST(QUERY_REQUEST__INIT);
    REGISTRY(QueryResponse) * fuses;
    machine_cluster *members;
    filter.attribute_case = REGISTRY_CONST(FILTER__ATTRIBUTE_NAME);
    filter.name = "fuse";
    query.filter = &filter;
    CHASSIS_TRY(DCTL_READ(d, service_discovery_query, &query, &fuses, err));
    CHASSIS_TRY(DCTL_READ(d, cluster_status, &status, &members, err));
    uint64_t began_ns = chassis_os_monotonic_ns();
    struct host_words seen = {0};
    for (size_t i = 0; i < fuses->n_data; i++) {
        const REGISTRY(Process) *fuse = fuses->data[i]->value;
        if (fuse != NULL &&
            fuse->running_state == REGISTRY_CONST(PROCESS_RUNNING_STATE__PROCESS_RUNNING)) {
            host_words_add(d, &seen, fuse->ip_address);
            await_running_fuse(d, w, members, fuse, began_ns);
        }
    }
    /* HAProxy outlives a Fuse that has crashed, and serves the routes without their new guards. */
    for (size_t i = 0; i < fuses->n_data; i++) {
        const REGISTRY(Process) *fuse = fuses->data[i]->value;
        if (fuse != NULL && fuse->ip_address[0] != '\0' &&
            !host_words_have(&seen, fuse->ip_address)) {
            host_words_add(d, &seen, fuse->ip_address);
            add_gap(d, w,
                    describe_gap(d, members, fuse->ip_address, CHASSIS_UNAVAILABLE, STALE_PROXY));
        }
    }
    add_members_without_fuse(d, w, members, &seen);
    return 0;
}

/* --- after dctl routes add, rollback and delete --- */

static bool is_variable_set(const char *name)
{
    const char *value = getenv(name);
    return value != NULL && value[0] != '\0';
}

/* Whether dctl_connect has asked Blueprint for Fuse. If a Fuse is named instead, its Blueprint is
 * unknown, and the other Fuses may be out of reach. */
static bool has_found_fuse_by_registry(struct dctl *d)
{
    struct dctl_context context = {0};
    if (dctl_flag(d, "endpoint") || is_variable_set("DRAFT_ROUTES_ENDPOINT")) {
        return false;
    }
    if (dctl_context_find(d, &context, &(struct chassis_error){0}) != 0) {
        context = (struct dctl_context){0};
    }
    return context.routes_endpoint == NULL &&
           (context.endpoint != NULL || is_variable_set("DRAFT_ENDPOINT"));
}

/* Prints a problem. Returns whether it fails the command: who may only write routes gets a warning. */
static bool report_unconfirmed(struct dctl *d, const struct dctl_guarded_routes *guarded,
                               const struct dctl_fuse_gap *gap)
{
    if (gap->code == CHASSIS_PERMISSION_DENIED) {
        dctl_printf(d->err, "dctl: warning: the guards are not confirmed: %s\n", gap->problem);
        return false;
    }
    dctl_printf(d->err, "dctl: %s\n", gap->problem);
    for (size_t i = 0; i < guarded->n; i++) {
        dctl_printf(d->err, "dctl: %s\n",
                    dctl_describe_missing_guard(d, guarded->items[i].name, gap->place));
    }
    return true;
}

/* For the Fuse of d->client alone. */
static void await_named_fuse(struct dctl *d, struct dctl_fuse_wait *w)
{
    struct chassis_error why = {0};
    struct demand guards = {.needs_disconnected = true};
    int rc = await_fuse(d, w, &guards, chassis_os_monotonic_ns(), &why);
    add_envoys(d, w, guards.list);
    if (rc != 0 && !guards.lacks_only_disconnected) {
        add_gap(d, w,
                (struct dctl_fuse_gap){NULL, DCTL_TEXT(d, "Fuse: %s", chassis_error_text(&why)), rc,
                                       false});
    }
    if (rc == 0) {
        dctl_printf(d->err, "dctl: only this Fuse has confirmed the guard; to wait for all, name "
                            "Blueprint by DRAFT_ENDPOINT or a context, and no Fuse\n");
    }
}

/* dctl_await_fuses for a command that has written to a Fuse. */
static int await_after_write(struct dctl *d, struct dctl_fuse_wait *w, struct chassis_error *err)
{
    fflush(d->out);
    if (!has_found_fuse_by_registry(d)) {
        if (w->n_routes != 0) {
            await_named_fuse(d, w);
        }
        return 0;
    }
    chassis_client_free(d->client); /* the next call connects to Blueprint */
    d->client = NULL;
    return dctl_await_fuses(d, w, err);
}

void dctl_warn_of_absent_fuses(struct dctl *d)
{
    struct dctl_fuse_wait wait = {0};
    (void)await_after_write(d, &wait, &(struct chassis_error){0});
    for (size_t i = 0; i < wait.n_gaps; i++) {
        dctl_printf(d->err, "dctl: warning: %s\n", wait.gaps[i].problem);
    }
}

/* Fuse appends "#2" to the id of a second stream. */
static bool have_same_id(const ROUTING(Proxy) * a, const ROUTING(Proxy) * b)
{
    size_t len = strcspn(a->id, "#");
    return len == strcspn(b->id, "#") && strncmp(a->id, b->id, len) == 0 &&
           strcmp(a->group, b->group) == 0;
}

static void warn_of_shared_id(struct dctl *d, const struct dctl_fuse_wait *w)
{
    for (size_t i = 0; i < w->n_envoys; i++) {
        for (size_t k = i + 1; k < w->n_envoys && w->envoys[i]->in_sync; k++) {
            if (w->envoys[k]->in_sync && have_same_id(w->envoys[i], w->envoys[k])) {
                dctl_printf(d->err,
                            "dctl: warning: several Envoys have the id %s, so one of them could "
                            "lack a guard unnoticed: give each its own --id\n",
                            w->envoys[i]->id);
                return;
            }
        }
    }
}

int dctl_confirm_guards(struct dctl *d, const struct dctl_guarded_routes *guarded)
{
    struct dctl_fuse_wait wait = {.routes = guarded->items, .n_routes = guarded->n};
    struct chassis_error err = {0};
    bool failed = false;
    if (guarded->n != 0 && await_after_write(d, &wait, &err) != 0) {
        const struct dctl_fuse_gap all = {NULL, chassis_error_text(&err), err.code, false};
        failed = report_unconfirmed(d, guarded, &all);
    }
    for (size_t i = 0; i < wait.n_gaps; i++) {
        failed |= report_unconfirmed(d, guarded, &wait.gaps[i]);
    }
    warn_of_shared_id(d, &wait);
    return failed ? DCTL_FAILED : DCTL_OK;
}
