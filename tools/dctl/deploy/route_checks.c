/* Asks Fuse about a service's routes: whether it would accept them, and whether it has applied them. */
#include <chassis/message.h>

#include "base/array.h"
#include "base/host_port.h"
#include "blueprint/registration.h"
#include "core/registry/key_value/v1/key_value.chassis.h"
#include "deployment/progress.h"
#include "fuse/routes.h"
#include "host/words.h"
#include "member/member.h"
#include "os/os.h"
#include "platform/local_route.h"
#include "platform/server_name.h"
#include "rollout.h"

#define KV(name)      Core__Registry__KeyValue__V1__##name
#define ROUTING(name) Draft__Routing__V1__##name
#define ROUTE_TYPE    (&core__control_plane__networking__v1__route__descriptor)

enum { APPLY_MS = 20000, CERTIFICATE_MS = 30000, CALL_MS = 5000, PAGE_SIZE = 200 };

static const struct chassis_call_options briefly = {.timeout_ms = CALL_MS, .idempotent = true};
static const char *const guards[] = {"allow_addresses", "external_auth", "rate_limit",
                                     "max_body_bytes",  "listeners",     "groups",
                                     "respond"};

struct stored_route {
    route_message *route;
    const KV(Meta) * meta;
};

struct stored_routes {
    struct stored_route *items;
    size_t n, cap;
    const char *guarded; /* one that has a guard, and is new or changed; NULL = none */
    bool lacks_guard;    /* a Fuse has not confirmed it */
};

/* CHASSIS_NOT_FOUND if the platform has no Fuse. */
static int connect_to_fuse(const struct deploy_rollout *r, struct chassis_error *err)
{
    CHASSIS_TRY(dctl_client_at(r->run->d, r->run->blueprints, err));
    return dctl_client_switch(r->run->d, "fuse", err);
}

static int parse_declared_route(struct dctl *d, const deploy_deployment *p,
                                route_message **ret_route, struct chassis_error *err)
{
    const deploy_program *program = p->program;
    bool is_map = program->route_fields[0] != '\0';
    const char *json = is_map ? program->route_fields : "{\"match\":{}}";
    void *message;
    CHASSIS_TRY(dctl_message_parse(d, ROUTE_TYPE, chassis_view_str(json), &message, err));
    route_message *route = message;
    if (!is_map) {
        route->match->host = DEPLOY_TEXT(d, "%s", deploy_route_host(d, program));
        route->match->path_prefix = program->route + strcspn(program->route, "/");
    }
    dctl_route_set_service(d, route, p->service);
    *ret_route = route;
    return 0;
}

/* The field as JSON; "" if it is not set. */
static const char *format_field(struct dctl *d, const route_message *route, const char *field)
{
    const struct dctl_node *node = dctl_find(dctl_message_input(&d->arena, route), field);
    return node != NULL ? dctl_json_text(&d->arena, node) : "";
}

/* Whether a machine runs a deployment whose key `route` has this guard. */
static bool runs_with_guard(const struct deploy_rollout *r, const char *guard)
{
    for (size_t i = 0; i < r->targets.n; i++) {
        const deploy_report *report = r->targets.items[i].report;
        const deploy_instance *good = report != NULL ? report->state->good : NULL;
        route_message *route;
        if (good != NULL && good->deployment->program != NULL &&
            parse_declared_route(r->run->d, good->deployment, &route, &(struct chassis_error){0}) ==
                0 &&
            format_field(r->run->d, route, guard)[0] != '\0') {
            return true;
        }
    }
    return false;
}

static void warn_of_dropped_guards(const struct deploy_rollout *r, const route_message *declared)
{
    for (size_t i = 0; i < ARRAY_LEN(guards); i++) {
        if (format_field(r->run->d, declared, guards[i])[0] == '\0' &&
            runs_with_guard(r, guards[i])) {
            deploy_say(r->run, "warning     route %s: draft.yaml drops the guard %s",
                       declared->name, guards[i]);
        }
    }
}

int deploy_validate_route(const struct deploy_rollout *r, struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    const deploy_program *program = r->deployment->program;
    ROUTING(ValidateRequest) req = DRAFT__ROUTING__V1__VALIDATE_REQUEST__INIT;
    ROUTING(ValidateResponse) *res = NULL;
    struct chassis_error ignored = {0}; /* the instance validates it again before it starts */
    if (program == NULL || program->route[0] == '\0' || r->plan.n_actions == 0) {
        return 0;
    }
    CHASSIS_TRY(parse_declared_route(d, r->deployment, &req.route, err));
    warn_of_dropped_guards(r, req.route);
    bool answered = connect_to_fuse(r, &ignored) == 0 &&
                    DCTL_READ(d, routing_validate, &req, &res, &ignored) == 0;
    CHASSIS_TRY(dctl_client_at(d, r->run->blueprints, err));
    for (size_t i = 0; answered && i < res->n_problems; i++) {
        const route_problem *p = res->problems[i];
        /* Of HOST/PREFIX only the two parts are judged: conflicts depend on the guards that it keeps. */
        if (program->route_fields[0] == '\0' &&
            strncmp(p->field, "match.", strlen("match.")) != 0) {
            continue;
        }
        if (p->severity == DRAFT__ROUTING__V1__PROBLEM__SEVERITY__ERROR) {
            return chassis_error_set(err, CHASSIS_CONFIG, "the route of %s: %s: %s; %s was changed",
                                     req.route->name, p->field, p->text, deploy_nothing(r));
        }
        if (strncmp(p->field, "targets", strlen("targets")) != 0) { /* it may not run yet */
            deploy_say(r->run, "warning     route %s: %s: %s", req.route->name, p->field, p->text);
        }
    }
    return 0;
}

/* --- after the last machine has switched --- */

static const KV(Meta) * find_meta(const KV(ListResponse) * page, const char *key)
{
    for (size_t i = 0; i < page->n_metas; i++) {
        if (strcmp(page->metas[i]->key, key) == 0) {
            return page->metas[i]->value;
        }
    }
    return NULL;
}

static bool is_program_route(const struct deploy_rollout *r, const route_message *route)
{
    const deploy_deployment *p = r->deployment;
    return p->program != NULL && p->program->route[0] != '\0' &&
           strcmp(route->name, p->service) == 0;
}

static bool is_own_route(const struct deploy_rollout *r, const route_message *route)
{
    return is_program_route(r, route) ||
           (route->n_targets != 0 &&
            strcmp(route->targets[0]->service, deploy_registered_name(r)) == 0);
}

/* Reads the service's routes from Blueprint, because any Fuse may be behind. */
static int read_stored_routes(const struct deploy_rollout *r, struct stored_routes *own,
                              struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    KV(ListRequest) req = CORE__REGISTRY__KEY_VALUE__V1__LIST_REQUEST__INIT;
    req.value = deploy_any(d, ROUTE_TYPE, NULL);
    req.limit = PAGE_SIZE;
    CHASSIS_TRY(dctl_client_at(d, r->run->blueprints, err));
    do {
        KV(ListResponse) * page;
        CHASSIS_TRY(DCTL_READ(d, key_value_list, &req, &page, err));
        for (size_t i = 0; i < page->n_values; i++) {
            const Google__Protobuf__Any *any = page->values[i]->value;
            const KV(Meta) *meta = find_meta(page, page->values[i]->key);
            void *route;
            if (any != NULL && meta != NULL &&
                chassis_decode(ROUTE_TYPE, chassis_view(any->value.data, any->value.len), &d->arena,
                               &route, &(struct chassis_error){0}) == 0 &&
                is_own_route(r, route)) {
                own->items = host_grow(d, own->items, &own->cap, own->n, sizeof *own->items);
                own->items[own->n++] = (struct stored_route){route, meta};
            }
        }
        req.page_token = page->next_page_token;
    } while (req.page_token[0] != '\0');
    return 0;
}

/* CHASSIS_ABORTED if waiting does not help. */
static int check_route(struct dctl *d, const struct stored_route *stored, bool needs_instance,
                       struct chassis_error *err)
{
    ROUTING(GetRouteRequest) req = DRAFT__ROUTING__V1__GET_ROUTE_REQUEST__INIT;
    route_state *state;
    req.name = stored->route->name;
    CHASSIS_TRY(DCTL_CALL(d, routing_get_route, &briefly, &req, &state, err));
    if (state->version < stored->meta->revision) {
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

static int check_proxies(struct dctl *d, struct chassis_error *err)
{
    ROUTING(ListProxiesRequest) req = DRAFT__ROUTING__V1__LIST_PROXIES_REQUEST__INIT;
    ROUTING(ListProxiesResponse) * res;
    CHASSIS_TRY(DCTL_CALL(d, routing_list_proxies, &briefly, &req, &res, err));
    for (size_t i = 0; i < res->n_proxies; i++) {
        if (!res->proxies[i]->in_sync) {
            return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                     "the proxy %s is not in sync: see dctl proxies list",
                                     res->proxies[i]->id);
        }
    }
    return 0;
}

/* Waits until the Fuse of d->client has each route, and then for its proxies. */
static int await_fuse(struct dctl *d, const struct stored_routes *own, bool needs_instance,
                      uint64_t began_ns, struct chassis_error *err)
{
    for (size_t i = 0; i <= own->n;) {
        int rc = i < own->n ? check_route(d, &own->items[i], needs_instance, err)
                            : check_proxies(d, err);
        if (rc == 0) {
            i++;
            continue;
        }
        if (rc == CHASSIS_ABORTED || rc == CHASSIS_PERMISSION_DENIED || deploy_interrupted() ||
            !machine_pause(began_ns, APPLY_MS)) {
            return rc;
        }
        deploy_progress(d, "waiting for Fuse at %s", d->target);
    }
    return 0;
}

/* `address` is that of a Fuse; NULL = all. */
static void report_missing_guard(const struct deploy_rollout *r, struct stored_routes *own,
                                 const char *address)
{
    struct host_port fuse;
    if (own->guarded == NULL) {
        return;
    }
    const char *place = address != NULL ? address : "any machine";
    for (size_t i = 0; address != NULL && i < r->run->n_machines; i++) {
        if (host_port_parse(address, &fuse) && strcmp(fuse.host, r->run->machines[i].host) == 0) {
            place = r->run->machines[i].name;
        }
    }
    deploy_say(r->run,
               "error       the guard of route %s is not in force on %s until Fuse applies it: "
               "the route may be open to anybody there",
               own->guarded, place);
    own->lacks_guard = true;
}

/* HAProxy outlives a Fuse that has crashed, and serves the routes without their new guards. An
 * address in `seen` has a running Fuse, or has been reported. */
static void report_absent_fuses(const struct deploy_rollout *r, const SD(QueryResponse) * fuses,
                                struct stored_routes *own, struct host_words *seen)
{
    for (size_t i = 0; i < fuses->n_data; i++) {
        const SD(Process) *fuse = fuses->data[i]->value;
        if (fuse == NULL || fuse->ip_address[0] == '\0' ||
            host_words_have(seen, fuse->ip_address)) {
            continue;
        }
        host_words_add(r->run->d, seen, fuse->ip_address);
        deploy_say(r->run,
                   "pending     Fuse at %s: it is not running, and its proxy may still serve the "
                   "old routes",
                   fuse->ip_address);
        report_missing_guard(r, own, fuse->ip_address);
    }
}

static int await_all_fuses(const struct deploy_rollout *r, struct stored_routes *own,
                           struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    SD(Filter) filter = SD_NAME(FILTER__INIT);
    SD(QueryRequest) req = SD_NAME(QUERY_REQUEST__INIT);
    SD(QueryResponse) * res;
    filter.attribute_case = SD_NAME(FILTER__ATTRIBUTE_NAME);
    filter.name = "fuse";
    req.filter = &filter;
    CHASSIS_TRY(dctl_client_at(d, r->run->blueprints, err));
    CHASSIS_TRY(DCTL_READ(d, service_discovery_query, &req, &res, err));
    uint64_t began_ns = chassis_os_monotonic_ns();
    struct host_words seen = {0};
    for (size_t i = 0; i < res->n_data; i++) {
        const SD(Process) *fuse = res->data[i]->value;
        struct chassis_error why = {0};
        if (fuse == NULL ||
            fuse->running_state != SD_NAME(PROCESS_RUNNING_STATE__PROCESS_RUNNING)) {
            continue;
        }
        host_words_add(d, &seen, fuse->ip_address);
        bool applied =
            dctl_client_named(d, fuse->ip_address, registry_server_name(fuse), &why) == 0 &&
            await_fuse(d, own, false, began_ns, &why) == 0;
        if (!applied || await_fuse(d, own, true, began_ns, &why) != 0) {
            deploy_say(r->run, "pending     Fuse at %s: %s", fuse->ip_address,
                       chassis_error_text(&why));
        }
        if (!applied) {
            report_missing_guard(r, own, fuse->ip_address);
        }
    }
    report_absent_fuses(r, res, own, &seen);
    return 0;
}

/* NULL if Fuse does not answer, or does not list the host. */
static const ROUTING(Certificate) * fetch_certificate(struct dctl *d, const char *host)
{
    ROUTING(ListCertificatesRequest) req = DRAFT__ROUTING__V1__LIST_CERTIFICATES_REQUEST__INIT;
    ROUTING(ListCertificatesResponse) * res;
    struct chassis_error ignored = {0};
    if (DCTL_CALL(d, routing_list_certificates, &briefly, &req, &res, &ignored) != 0) {
        return NULL;
    }
    for (size_t i = 0; i < res->n_certificates; i++) {
        if (strcasecmp(res->certificates[i]->host, host) == 0) {
            return res->certificates[i];
        }
    }
    return NULL;
}

static void await_certificate(const struct deploy_rollout *r, const char *host)
{
    const char *failure = "the order has not ended";
    uint64_t began_ns = chassis_os_monotonic_ns();
    do {
        const ROUTING(Certificate) *c = fetch_certificate(r->run->d, host);
        if (c != NULL && c->state == DRAFT__ROUTING__V1__CERTIFICATE__STATE__FAILED) {
            failure = c->failure;
            break;
        }
        if (c != NULL && c->state != DRAFT__ROUTING__V1__CERTIFICATE__STATE__PENDING) {
            return;
        }
        deploy_progress(r->run->d, "waiting for the certificate of %s", host);
    } while (!deploy_interrupted() && machine_pause(began_ns, CERTIFICATE_MS));
    deploy_say(r->run, "pending     the certificate of %s: %s; see dctl routes certificates", host,
               failure);
}

/* A route on the local listener is no way in from outside. */
static bool has_guard(struct dctl *d, const route_message *route)
{
    bool is_local = route->n_listeners == 1 && strcmp(route->listeners[0], LOCAL_LISTENER) == 0;
    for (size_t i = 0; !is_local && i < ARRAY_LEN(guards); i++) {
        if (format_field(d, route, guards[i])[0] != '\0') {
            return true;
        }
    }
    return false;
}

/* The host and the path, without what Fuse fills in or trims. */
static const char *format_place(struct dctl *d, const route_match *m)
{
    char *text = DEPLOY_TEXT(d, "%s %s%s%s%s", m->host[0] != '\0' ? m->host : "*", m->prefix,
                             m->path_prefix, m->path, m->regex);
    if (text[strlen(text) - 1] == '/') {
        text[strlen(text) - 1] = '\0';
    }
    return text;
}

static bool is_same_place(struct dctl *d, const route_message *a, const route_message *b)
{
    return a->priority == b->priority &&
           strcasecmp(format_place(d, a->match), format_place(d, b->match)) == 0;
}

static void report_kept_guards(const struct deploy_rollout *r, const route_message *stored)
{
    route_message *declared;
    if (parse_declared_route(r->run->d, r->deployment, &declared, &(struct chassis_error){0}) !=
        0) {
        return;
    }
    for (size_t i = 0; i < ARRAY_LEN(guards); i++) {
        const char *value = format_field(r->run->d, stored, guards[i]);
        if (value[0] != '\0' && strcmp(value, format_field(r->run->d, declared, guards[i])) != 0) {
            deploy_say(r->run, "route %s  keeps %s %.200s; dctl routes add changes that",
                       stored->name, guards[i], value);
        }
    }
    if (stored->match != NULL && has_guard(r->run->d, stored) &&
        !is_same_place(r->run->d, stored, declared)) {
        deploy_say(r->run,
                   "warning     route %s keeps match %.200s and priority %d, because "
                   "somebody has guarded it; dctl routes add changes that",
                   stored->name, format_field(r->run->d, stored, "match"), (int)stored->priority);
    }
}

static bool restricts_callers(const route_message *route)
{
    return route->n_allow_addresses != 0 || route->external_auth != NULL;
}

/* A guard belongs to a route's name, so a new or renamed method has none. */
static void warn_of_unguarded_routes(const struct deploy_rollout *r,
                                     const struct stored_routes *own)
{
    const char *guarded = NULL;
    for (size_t i = 0; i < own->n && guarded == NULL; i++) {
        if (own->items[i].meta->created_revision <= r->record->revision &&
            restricts_callers(own->items[i].route)) {
            guarded = own->items[i].route->name;
        }
    }
    for (size_t i = 0; i < own->n && guarded != NULL; i++) {
        if (own->items[i].meta->created_revision > r->record->revision &&
            !restricts_callers(own->items[i].route)) {
            deploy_say(r->run, "warning     the new route %s is open, while %s has a guard",
                       own->items[i].route->name, guarded);
        }
    }
}

/* A guarded route that has changed since the last deployment began; NULL = none. */
static const char *find_changed_guard(const struct deploy_rollout *r,
                                      const struct stored_routes *own)
{
    for (size_t i = 0; i < own->n; i++) {
        if (own->items[i].meta->revision > r->record->revision &&
            has_guard(r->run->d, own->items[i].route)) {
            return own->items[i].route->name;
        }
    }
    return NULL;
}

static void review_stored_routes(const struct deploy_rollout *r, const struct stored_routes *own)
{
    warn_of_unguarded_routes(r, own);
    for (size_t i = 0; i < own->n; i++) {
        const route_message *route = own->items[i].route;
        if (!is_program_route(r, route)) {
            continue;
        }
        report_kept_guards(r, route);
        if (route->certificate[0] != '\0' && route->match != NULL) {
            await_certificate(r, route->match->host);
        }
    }
}

static int await_own_routes(const struct deploy_rollout *r, struct stored_routes *own,
                            struct chassis_error *err)
{
    CHASSIS_TRY(read_stored_routes(r, own, err));
    own->guarded = find_changed_guard(r, own);
    if (own->n == 0 || (r->plan.n_actions == 0 && own->guarded == NULL)) {
        return 0;
    }
    if (r->plan.n_actions != 0) {
        CHASSIS_TRY(connect_to_fuse(r, err));
        review_stored_routes(r, own);
    }
    return await_all_fuses(r, own, err);
}

bool deploy_await_routes(const struct deploy_rollout *r)
{
    struct stored_routes own = {0};
    struct chassis_error err = {0};
    if (r->plan.n_wanted != 0 && r->record != NULL && await_own_routes(r, &own, &err) != 0) {
        deploy_say(r->run, "pending     the routes: %s", chassis_error_text(&err));
        report_missing_guard(r, &own, NULL);
    }
    deploy_progress_end(r->run->d);
    r->run->lacks_guard |= own.lacks_guard;
    return !own.lacks_guard;
}
