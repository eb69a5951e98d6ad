/* Asks Catalyst, Fuse and Drasi about their work. */
#include <stdlib.h>
#include <string.h>

#include "ask_time.h"
#include "core/control_plane/networking/v1/networking.chassis.h"
#include "draft/events/v1/events.chassis.h"
#include "draft/queries/v1/queries.chassis.h"
#include "draft/routing/v1/routing.chassis.h"
#include "model.h"
#include "round.h"

#define EV(name) Draft__Events__V1__##name
#define DQ(name) Draft__Queries__V1__##name
#define RT(name) Draft__Routing__V1__##name

enum { PAGE_SIZE = 1000, PAGES_MAX = 1000, ROUTES_PAGE_SIZE = 200 };
enum { COMPARED_ROUTES_MAX = 500 }; /* Fuse compares each of them with all routes */

/* ---- Catalyst ---- */

static struct survey_group group_of(const EV(Group) * g)
{
    int push = g->push != NULL ? (int)g->push->state : 0;
    return (struct survey_group){
        .stream = g->config->stream,
        .name = g->config->name,
        .lag = g->lag,
        .oldest_ns = g->oldest_time_ns,
        .lost = g->lost,
        .lost_ns = g->lost_time_ns,
        .n_members = g->n_members,
        .in_flight = g->in_flight,
        .waiting = g->waiting,
        .consumer = g->n_members != 0 ? g->members[0]->name : NULL,
        .missing_members = g->lease_wait != NULL ? g->lease_wait->missing_members : 0,
        .leased_keys = g->lease_wait != NULL ? g->lease_wait->keys : 0,
        .push = push == DRAFT__EVENTS__V1__PUSH_STATE__PUSH_STATE_UNVERIFIED
                    ? SURVEY_PUSH_UNVERIFIED
                : push == DRAFT__EVENTS__V1__PUSH_STATE__PUSH_STATE_GONE ? SURVEY_PUSH_GONE
                                                                         : SURVEY_PUSH_FINE,
        .push_reason = g->push != NULL ? g->push->reason : "",
        .pushes = push != 0};
}

static void ask_dead_letters(struct survey_round *r)
{
    EV(ListDeadLettersRequest) req = DRAFT__EVENTS__V1__LIST_DEAD_LETTERS_REQUEST__INIT;
    const EV(ListDeadLettersResponse) *res = survey_round_call(
        r, SURVEY_CATALYST, "dead letters", &events_dead_letter_service_list_method, &req);
    for (size_t i = 0; res != NULL && i < res->n_dead_letters; i++) {
        const EV(DeadLetters) *d = res->dead_letters[i];
        const struct survey_group key = {.stream = d->stream, .name = d->group};
        struct survey_group *g =
            bsearch(&key, r->facts.groups, r->facts.n_groups, sizeof key, survey_group_cmp);
        if (g != NULL) {
            g->dead_letters = d->events;
            g->last_dead_ns = d->last_time_ns;
        }
    }
}

/* False after a failure: more calls would only take more time. */
static bool ask_groups(struct survey_round *r)
{
    EV(ListGroupsRequest) req = DRAFT__EVENTS__V1__LIST_GROUPS_REQUEST__INIT;
    struct survey_facts *f = &r->facts;
    struct chassis_buf list = {0};
    bool answered = false;
    req.limit = PAGE_SIZE;
    for (unsigned page = 0; page < PAGES_MAX && (page == 0 || req.page_token[0] != '\0'); page++) {
        const EV(ListGroupsResponse) *res = survey_round_call(
            r, SURVEY_CATALYST, "groups", &events_group_service_list_method, &req);
        answered = res != NULL;
        if (res == NULL) {
            break;
        }
        for (size_t i = 0; i < res->n_groups; i++) {
            if (res->groups[i]->config != NULL) {
                struct survey_group g = group_of(res->groups[i]);
                chassis_buf_append(&list, &g, sizeof g);
            }
        }
        req.page_token = res->next_page_token;
    }
    f->groups = survey_round_keep(r, &list, sizeof *f->groups, &f->n_groups);
    if (f->n_groups != 0) {
        qsort(f->groups, f->n_groups, sizeof *f->groups, survey_group_cmp);
        ask_dead_letters(r);
    }
    return answered;
}

/* The replica kit describes the streams that it makes as "changes of …". */
static bool is_of_changes(const EV(StreamConfig) * c)
{
    return strcmp(c->name, "blueprint") == 0 || strcmp(c->name, "executions") == 0 ||
           strncmp(c->description, "changes of ", 11) == 0;
}

static void take_stream(struct survey_round *r, const EV(Stream) * s, struct chassis_buf *unlimited)
{
    const EV(StreamConfig) *c = s->config;
    bool local = c->backend[0] == '\0' || strcmp(c->backend, "journal") == 0;
    if (local && c->age_max_ms == 0 && c->bytes_max == 0 && c->events_max == 0) {
        struct survey_stream stream = {c->name, s->bytes, is_of_changes(c)};
        chassis_buf_append(unlimited, &stream, sizeof stream);
    }
    if (strcmp(c->name, "drasi.dead") == 0 && s->events != 0) {
        r->facts.dead_change_ns = s->last_time_ns;
    }
}

static void ask_streams(struct survey_round *r)
{
    EV(ListStreamsRequest) req = DRAFT__EVENTS__V1__LIST_STREAMS_REQUEST__INIT;
    struct survey_facts *f = &r->facts;
    struct chassis_buf list = {0};
    req.limit = PAGE_SIZE;
    for (unsigned page = 0; page < PAGES_MAX && (page == 0 || req.page_token[0] != '\0'); page++) {
        const EV(ListStreamsResponse) *res = survey_round_call(
            r, SURVEY_CATALYST, "streams", &events_stream_service_list_method, &req);
        if (res == NULL) {
            break;
        }
        for (size_t i = 0; i < res->n_streams; i++) {
            if (res->streams[i]->config != NULL) {
                take_stream(r, res->streams[i], &list);
            }
        }
        req.page_token = res->next_page_token;
    }
    f->unlimited_streams =
        survey_round_keep(r, &list, sizeof *f->unlimited_streams, &f->n_unlimited_streams);
}

/* ---- Fuse ---- */

static bool is_answered_by_proxy(const RT(RouteState) * s, size_t target)
{
    const RT(Target) *t =
        s->route != NULL && target < s->route->n_targets ? s->route->targets[target] : NULL;
    return t != NULL && (t->redirect != NULL || t->respond != NULL);
}

/* Without a usable authorization server no request reaches a target. */
static void add_auth(struct survey_round *r, const RT(TargetState) * t, struct survey_route *route)
{
    for (size_t k = 0; k < t->n_endpoints; k++) {
        if (t->endpoints[k]->usable) {
            return;
        }
    }
    route->n_usable = 0;
    route->target = t->target;
    route->unseen = t->n_endpoints == 0 ? t->target : NULL;
    route->unusable_reason = chassis_arena_printf(
        &r->arena, "its authorization server, %s: %s", t->target,
        t->n_endpoints != 0 ? t->endpoints[0]->reason : "no instance is registered");
}

static bool has_guard(const Core__ControlPlane__Networking__V1__Route *route)
{
    return route->external_auth != NULL || route->n_allow_addresses != 0 ||
           route->rate_limit != NULL;
}

/* A route's problems also name the guards of others that it lacks. */
static const char *find_way_around(struct survey_round *r, const char *name,
                                   const RT(RouteState) * s)
{
    const char *own = chassis_arena_printf(&r->arena, "of route '%.80s' can be avoided", name);
    for (size_t i = 0; i < s->n_problems; i++) {
        if (strstr(s->problems[i]->text, own) != NULL) {
            return s->problems[i]->text;
        }
    }
    return NULL;
}

static struct survey_route route_of(struct survey_round *r, const char *name,
                                    const RT(RouteState) * s)
{
    struct survey_route route = {
        .name = name, .n_targets = s->n_targets, .unusable_reason = "", .quarantine_reason = ""};
    for (size_t i = 0; i < s->n_targets; i++) {
        const RT(TargetState) *t = s->targets[i];
        if (is_answered_by_proxy(s, i)) {
            continue;
        }
        size_t n_usable = 0;
        for (size_t k = 0; k < t->n_endpoints; k++) {
            n_usable += t->endpoints[k]->usable;
        }
        route.n_endpoints += t->n_endpoints;
        route.n_usable += t->share != 0 ? n_usable : 0;
        if (t->share != 0 && (n_usable == 0 || route.target == NULL)) {
            route.target = t->target;
        }
        if (n_usable == 0 && t->share != 0) {
            route.unseen = t->n_endpoints == 0 ? t->target : NULL;
            route.unusable_reason = chassis_arena_printf(
                &r->arena, "%s: %s", t->target,
                t->n_endpoints != 0 ? t->endpoints[0]->reason : "no instance is registered");
        }
    }
    if (s->authorization_server != NULL) {
        add_auth(r, s->authorization_server, &route);
    }
    if (route.target != NULL && strncmp(route.target, "service ", strlen("service ")) == 0) {
        route.service = route.target + strlen("service ");
    }
    route.changed_ns = survey_time_ns(s->time);
    route.way_around = find_way_around(r, name, s);
    if (s->n_quarantines != 0) {
        const RT(Quarantine) *q = s->quarantines[0];
        route.quarantined = true;
        route.quarantined_ns = survey_time_ns(q->time);
        route.quarantine_reason =
            chassis_arena_printf(&r->arena, "proxy %s said: %s", q->proxy, q->text);
    }
    return route;
}

/* False after a failure: more calls would only take more time. */
static bool ask_states(struct survey_round *r,
                       const Core__ControlPlane__Networking__V1__ListRoutesResponse *page,
                       unsigned *n_guarded, struct chassis_buf *list)
{
    size_t n = page->n_routes;
    struct survey_question *q = chassis_arena_alloc(&r->arena, (n + 1) * sizeof *q);
    RT(GetRouteRequest) *requests = chassis_arena_alloc(&r->arena, (n + 1) * sizeof *requests);
    struct survey_peer *peer = survey_round_peer(r, SURVEY_FUSE);
    for (size_t i = 0; i < n; i++) {
        draft__routing__v1__get_route_request__init(&requests[i]);
        requests[i].name = page->routes[i]->name;
        requests[i].without_problems =
            !has_guard(page->routes[i]) || ++*n_guarded > COMPARED_ROUTES_MAX;
        q[i] = (struct survey_question){
            .peer = peer, .method = &routing_get_route_method, .request = &requests[i]};
    }
    survey_ask(r->peers, q, n, UINT64_MAX, &r->arena);
    for (size_t i = 0; i < n; i++) {
        if (q[i].code == CHASSIS_NOT_FOUND) { /* deleted meanwhile */
            continue;
        }
        const RT(RouteState) *state = survey_round_answer(r, &q[i], SURVEY_FUSE, "routes");
        if (state == NULL) {
            return false;
        }
        struct survey_route route = route_of(r, requests[i].name, state);
        route.is_unchecked = requests[i].without_problems && has_guard(page->routes[i]);
        chassis_buf_append(list, &route, sizeof route);
    }
    return true;
}

static void ask_routes(struct survey_round *r)
{
    Core__ControlPlane__Networking__V1__ListRoutesRequest req =
        CORE__CONTROL_PLANE__NETWORKING__V1__LIST_ROUTES_REQUEST__INIT;
    struct chassis_buf list = {0};
    unsigned n_guarded = 0;
    req.limit = ROUTES_PAGE_SIZE;
    for (unsigned page = 0; page < PAGES_MAX && (page == 0 || req.page_token[0] != '\0'); page++) {
        const Core__ControlPlane__Networking__V1__ListRoutesResponse *res =
            survey_round_call(r, SURVEY_FUSE, "routes", &networking_list_routes_method, &req);
        if (res == NULL || !ask_states(r, res, &n_guarded, &list)) {
            break;
        }
        req.page_token = res->next_page_token;
    }
    r->facts.routes = survey_round_keep(r, &list, sizeof *r->facts.routes, &r->facts.n_routes);
}

static void ask_certificates(struct survey_round *r)
{
    RT(ListCertificatesRequest) req = DRAFT__ROUTING__V1__LIST_CERTIFICATES_REQUEST__INIT;
    struct chassis_buf list = {0};
    const RT(ListCertificatesResponse) *res =
        survey_round_call(r, SURVEY_FUSE, "certificates", &routing_list_certificates_method, &req);
    for (size_t i = 0; res != NULL && i < res->n_certificates; i++) {
        const RT(Certificate) *c = res->certificates[i];
        struct survey_order order = {c->host, c->failure, survey_time_ns(c->not_after),
                                     survey_time_ns(c->renew_time)};
        survey_round_expiry(r, SURVEY_ACME, c->host, "fuse", "", survey_time_ns(c->not_after));
        if (c->failure[0] != '\0') {
            chassis_buf_append(&list, &order, sizeof order);
        }
    }
    r->facts.failed_orders =
        survey_round_keep(r, &list, sizeof *r->facts.failed_orders, &r->facts.n_failed_orders);
}

static struct survey_proxy proxy_of(const RT(Proxy) * p)
{
    struct survey_proxy proxy = {
        .id = p->id, .refusal = "", .disconnected_ns = survey_time_ns(p->disconnected_time)};
    for (size_t i = 0; i < p->n_resources; i++) {
        const RT(ProxyResources) *resources = p->resources[i];
        uint64_t sent_ns = survey_time_ns(resources->sent_time);
        bool refused = survey_time_ns(resources->last_nack_time) > sent_ns;
        if ((refused || strcmp(resources->sent_version, resources->acked_version) != 0) &&
            sent_ns != 0 && (proxy.sent_ns == 0 || sent_ns < proxy.sent_ns)) {
            proxy.sent_ns = sent_ns;
            proxy.refusal = refused ? resources->last_nack : "";
        }
    }
    return proxy;
}

static bool has_disconnected(const struct chassis_buf *list, const char *id)
{
    const struct survey_proxy *proxies = (const void *)list->data;
    for (size_t i = 0; i < list->len / sizeof *proxies; i++) {
        if (proxies[i].disconnected_ns != 0 && strcmp(proxies[i].id, id) == 0) {
            return true;
        }
    }
    return false;
}

/* Each Fuse has proxies of its own, and lists all disconnected Envoys. */
static void ask_proxies(struct survey_round *r)
{
    RT(ListProxiesRequest) req = DRAFT__ROUTING__V1__LIST_PROXIES_REQUEST__INIT;
    struct chassis_buf questions = {0}, list = {0};
    for (size_t i = 0; i < r->n_entries; i++) {
        const struct survey_entry *e = &r->entries[i];
        struct survey_question q = {
            .peer = e->peer, .method = &routing_list_proxies_method, .request = &req};
        if (e->part == SURVEY_FUSE && !e->process.not_ready &&
            (e->process.reply == SURVEY_ANSWERED || e->process.reply == SURVEY_OLDER)) {
            chassis_buf_append(&questions, &q, sizeof q);
        }
    }
    size_t n;
    struct survey_question *q = survey_round_keep(r, &questions, sizeof *q, &n);
    survey_ask(r->peers, q, n, UINT64_MAX, &r->arena);
    for (size_t i = 0; i < n; i++) {
        const RT(ListProxiesResponse) *res = survey_round_answer(r, &q[i], SURVEY_FUSE, "proxies");
        for (size_t k = 0; res != NULL && k < res->n_proxies; k++) {
            if (!res->proxies[k]->in_sync && !has_disconnected(&list, res->proxies[k]->id)) {
                struct survey_proxy proxy = proxy_of(res->proxies[k]);
                chassis_buf_append(&list, &proxy, sizeof proxy);
            }
        }
    }
    r->facts.stale_proxies =
        survey_round_keep(r, &list, sizeof *r->facts.stale_proxies, &r->facts.n_stale_proxies);
}

/* ---- Drasi ---- */

static const DQ(ListResponse) *
    list_resources(struct survey_round *r, const char *kind, const char *subject)
{
    DQ(ListRequest) req = DRAFT__QUERIES__V1__LIST_REQUEST__INIT;
    req.kind = chassis_arena_strdup(&r->arena, kind);
    return survey_round_call(r, SURVEY_DRASI, subject, &queries_resource_service_list_method, &req);
}

/* False after a failure. */
static bool ask_queries(struct survey_round *r)
{
    struct chassis_buf list = {0};
    const DQ(ListResponse) *res = list_resources(r, "ContinuousQuery", "queries");
    for (size_t i = 0; res != NULL && i < res->n_resources; i++) {
        const DQ(Resource) *q = res->resources[i];
        if (q->spec_case != DRAFT__QUERIES__V1__RESOURCE__SPEC_CONTINUOUS_QUERY ||
            q->status == NULL) {
            continue;
        }
        bool stopped = strcmp(q->status->state, "TerminalError") == 0;
        if (stopped || q->status->incident[0] != '\0') {
            struct survey_query query = {q->continuous_query->name,
                                         stopped ? q->status->error : q->status->incident,
                                         !stopped};
            chassis_buf_append(&list, &query, sizeof query);
        }
    }
    r->facts.failed_queries =
        survey_round_keep(r, &list, sizeof *r->facts.failed_queries, &r->facts.n_failed_queries);
    return res != NULL;
}

static void take_connectors(const DQ(ListResponse) * res, struct chassis_buf *list)
{
    for (size_t i = 0; res != NULL && i < res->n_resources; i++) {
        const DQ(Resource) *one = res->resources[i];
        bool source = one->spec_case == DRAFT__QUERIES__V1__RESOURCE__SPEC_SOURCE;
        if (one->status == NULL ||
            (!source && one->spec_case != DRAFT__QUERIES__V1__RESOURCE__SPEC_REACTION)) {
            continue;
        }
        bool failing = strcmp(one->status->state, "Failing") == 0;
        struct survey_connector c = {source ? "source" : "reaction",
                                     source ? one->source->name : one->reaction->name, failing,
                                     failing ? one->status->error : one->status->incident,
                                     source && strcmp(one->source->kind, "Debezium") == 0};
        if (failing || c.reason[0] != '\0') {
            chassis_buf_append(list, &c, sizeof c);
        }
    }
}

static void ask_connectors(struct survey_round *r)
{
    struct chassis_buf list = {0};
    take_connectors(list_resources(r, "Source", "sources"), &list);
    take_connectors(list_resources(r, "Reaction", "reactions"), &list);
    r->facts.connectors =
        survey_round_keep(r, &list, sizeof *r->facts.connectors, &r->facts.n_connectors);
}

void survey_ask_work(struct survey_round *r)
{
    if (ask_groups(r)) {
        ask_streams(r);
        survey_ask_sites(r);
    }
    ask_routes(r);
    if (r->facts.n_routes != 0) {
        ask_certificates(r);
    }
    ask_proxies(r);
    if (ask_queries(r)) {
        ask_connectors(r);
    }
}
