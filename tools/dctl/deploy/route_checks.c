/* Asks Fuse about a service's routes: whether it would accept them, and whether it has applied them. */
#include <chassis/message.h>

#include "core/registry/key_value/v1/key_value.chassis.h"
#include "deployment/progress.h"
#include "fuse/route_await.h"
#include "host/words.h"
#include "member/member.h"
#include "os/os.h"
#include "rollout.h"

#define KV(name)      Core__Registry__KeyValue__V1__##name
#define ROUTING(name) Draft__Routing__V1__##name
#define ROUTE_TYPE    (&core__control_plane__networking__v1__route__descriptor)

enum { CERTIFICATE_MS = 30000, CALL_MS = 5000, PAGE_SIZE = 200 };

static const struct chassis_call_options briefly = {.timeout_ms = CALL_MS, .idempotent = true};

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
            dctl_route_format_field(r->run->d, route, guard)[0] != '\0') {
            return true;
        }
    }
    return false;
}

static void warn_of_dropped_guards(const struct deploy_rollout *r, const route_message *declared)
{
    for (const char *const *guard = dctl_route_guards; *guard != NULL; guard++) {
        if (dctl_route_format_field(r->run->d, declared, *guard)[0] == '\0' &&
            runs_with_guard(r, *guard)) {
            deploy_say(r->run, "warning     route %s: draft.yaml drops the guard %s",
                       declared->name, *guard);
        }
    }
}

/* Whether Fuse warns of an open route beside a guarded one. Problems have no code, so the text decides. */
static bool is_way_around_guard(const route_problem *p)
{
    return strstr(p->text, "can be avoided") != NULL || strstr(p->text, "the client's own") != NULL;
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
        bool comes_later = is_way_around_guard(p) && !dctl_flag(d, "dry-run");
        /* The target may not run yet. */
        if (strncmp(p->field, "targets", strlen("targets")) != 0 && !comes_later) {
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

static void report_missing_guard(const struct deploy_rollout *r, struct stored_routes *own,
                                 const char *place)
{
    if (own->guarded != NULL) {
        deploy_say(r->run, "error       %s",
                   dctl_describe_missing_guard(r->run->d, own->guarded, place));
        own->lacks_guard = true;
    }
}

static bool show_wait(struct dctl *d)
{
    deploy_progress(d, "waiting for Fuse at %s", d->target);
    return !deploy_interrupted();
}

static bool is_in_group(const route_message *route, const char *group)
{
    for (size_t i = 0; i < route->n_groups; i++) {
        if (strcmp(route->groups[i], group) == 0) {
            return true;
        }
    }
    return route->n_groups == 0;
}

/* The gate rates a program by the counts of its machine's HAProxy. */
static void warn_of_unseen_requests(const struct deploy_rollout *r, const route_message *route,
                                    const struct dctl_fuse_wait *wait)
{
    for (size_t i = 0; i < wait->n_envoys; i++) {
        if (is_in_group(route, wait->envoys[i]->group)) {
            deploy_say(r->run,
                       "warning     the gate does not see the requests that come through Envoy %s: "
                       "check route %s there",
                       wait->envoys[i]->id, route->name);
            return;
        }
    }
}

static int await_all_fuses(const struct deploy_rollout *r, struct stored_routes *own,
                           struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    struct dctl_awaited_route *routes = chassis_arena_alloc(&d->arena, own->n * sizeof *routes);
    struct dctl_fuse_wait wait = {
        .routes = routes, .n_routes = own->n, .needs_instances = true, .on_wait = show_wait};
    for (size_t i = 0; i < own->n; i++) {
        routes[i] =
            (struct dctl_awaited_route){own->items[i].route->name, own->items[i].meta->revision};
    }
    CHASSIS_TRY(dctl_client_at(d, r->run->blueprints, err));
    CHASSIS_TRY(dctl_await_fuses(d, &wait, err));
    for (size_t i = 0; i < own->n && r->plan.n_actions != 0; i++) {
        if (is_program_route(r, own->items[i].route)) {
            warn_of_unseen_requests(r, own->items[i].route, &wait);
        }
    }
    for (size_t i = 0; i < wait.n_gaps; i++) {
        deploy_say(r->run, "pending     %s", wait.gaps[i].problem);
        if (!wait.gaps[i].applied) {
            report_missing_guard(r, own, wait.gaps[i].place);
        }
    }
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
    for (const char *const *guard = dctl_route_guards; *guard != NULL; guard++) {
        const char *value = dctl_route_format_field(r->run->d, stored, *guard);
        if (value[0] != '\0' &&
            strcmp(value, dctl_route_format_field(r->run->d, declared, *guard)) != 0) {
            deploy_say(r->run, "route %s  keeps %s %.200s; dctl routes add changes that",
                       stored->name, *guard, value);
        }
    }
    if (stored->match != NULL && dctl_route_has_guard(r->run->d, stored) &&
        !is_same_place(r->run->d, stored, declared)) {
        deploy_say(r->run,
                   "warning     route %s keeps match %.200s and priority %d, because "
                   "somebody has guarded it; dctl routes add changes that",
                   stored->name, dctl_route_format_field(r->run->d, stored, "match"),
                   (int)stored->priority);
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
            dctl_route_has_guard(r->run->d, own->items[i].route)) {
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

static bool is_among(const struct stored_routes *own, size_t n, const char *name)
{
    size_t i = 0;
    while (i < n && strcmp(own->items[i].route->name, name) != 0) {
        i++;
    }
    return i < n;
}

/* Asks after the wait, when Fuse has all routes. It warns at both routes of a pair, so one is left out. */
static void warn_of_ways_around_guards(const struct deploy_rollout *r,
                                       const struct stored_routes *own)
{
    struct chassis_error ignored = {0}; /* the wait has reported a Fuse that does not answer */
    int rc = connect_to_fuse(r, &ignored);
    for (size_t i = 0; i < own->n && rc == 0; i++) {
        ROUTING(GetRouteRequest) req = DRAFT__ROUTING__V1__GET_ROUTE_REQUEST__INIT;
        ROUTING(RouteState) * state;
        req.name = own->items[i].route->name;
        rc = DCTL_CALL(r->run->d, routing_get_route, &briefly, &req, &state, &ignored);
        for (size_t k = 0; rc == 0 && k < state->n_problems; k++) {
            const route_problem *p = state->problems[k];
            if (is_way_around_guard(p) && !is_among(own, i, p->route)) {
                deploy_say(r->run, "warning     %s", p->text);
            }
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
    CHASSIS_TRY(connect_to_fuse(r, err));
    if (r->plan.n_actions != 0) {
        review_stored_routes(r, own);
    }
    CHASSIS_TRY(await_all_fuses(r, own, err));
    warn_of_ways_around_guards(r, own);
    return 0;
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
