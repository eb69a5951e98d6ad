#include <stdio.h>
#include <string.h>

#include "fuse/control_plane/checks/ambiguous.h"
#include "fuse/control_plane/checks/bypass.h"
#include "fuse/control_plane/filters.h"
#include "fuse/control_plane/match.h"
#include "fuse/control_plane/order.h"
#include "fuse/control_plane/pattern.h"
#include "fuse/control_plane/regex.h"
#include "fuse/control_plane/reach.h"
#include "fuse/control_plane/services.h"
#include "fuse/control_plane/checks/shadow.h"
#include "platform/local_route.h"

static bool has(struct chassis_view text, const struct fuse_string_match *match)
{
    struct fuse_string_match plain = *match;
    plain.invert = false;
    return fuse_string_matches(&plain, &text);
}

static bool same_match(const struct fuse_string_match *a, const struct fuse_string_match *b)
{
    return a->kind == b->kind && strcmp(a->text, b->text) == 0;
}

/* True if one prefix extends the other, so that a text can have both. */
static bool prefixes_agree(struct chassis_view a, struct chassis_view b)
{
    return chassis_view_starts_with(a, b) || chassis_view_starts_with(b, a);
}

static bool suffixes_agree(struct chassis_view a, struct chassis_view b)
{
    size_t n = a.len < b.len ? a.len : b.len;
    return n == 0 || memcmp(a.data + a.len - n, b.data + b.len - n, n) == 0;
}

/* True if every value that matches `b` also matches `a`. Ignores `invert`. */
static bool implies(const struct fuse_string_match *b, const struct fuse_string_match *a)
{
    struct chassis_view text = chassis_view_str(b->text);
    if (a->kind == FUSE_MATCH_PRESENT || same_match(a, b)) {
        return true;
    }
    switch (b->kind) {
    case FUSE_MATCH_EXACT:
        return has(text, a);
    case FUSE_MATCH_PREFIX: /* a match within the known part holds for the whole value */
        return (a->kind == FUSE_MATCH_PREFIX || a->kind == FUSE_MATCH_CONTAINS) && has(text, a);
    case FUSE_MATCH_SUFFIX:
        return (a->kind == FUSE_MATCH_SUFFIX || a->kind == FUSE_MATCH_CONTAINS) && has(text, a);
    case FUSE_MATCH_CONTAINS:
        return a->kind == FUSE_MATCH_CONTAINS && has(text, a);
    case FUSE_MATCH_REGEX:
    case FUSE_MATCH_PRESENT:
        break;
    }
    return false;
}

/* True if no value matches both. Ignores `invert`. */
static bool excludes(const struct fuse_string_match *b, const struct fuse_string_match *a)
{
    struct chassis_view x = chassis_view_str(a->text), y = chassis_view_str(b->text);
    if (b->kind == FUSE_MATCH_EXACT) {
        return !has(y, a);
    }
    if (a->kind == FUSE_MATCH_EXACT) {
        return !has(x, b);
    }
    if (a->kind == FUSE_MATCH_PREFIX && b->kind == FUSE_MATCH_PREFIX) {
        return !prefixes_agree(x, y);
    }
    return a->kind == FUSE_MATCH_SUFFIX && b->kind == FUSE_MATCH_SUFFIX && !suffixes_agree(x, y);
}

static bool string_covers(const struct fuse_string_match *a, const struct fuse_string_match *b)
{
    if (!b->invert) {
        return a->invert ? excludes(b, a) : implies(b, a);
    }
    /* Absent values match `b`, so they must match `a`. Present values follow by contraposition. */
    return a->invert && implies(a, b);
}

/* Every condition of `a` follows from one of `b`. */
static bool named_cover(const struct fuse_named_match *a, unsigned n_a,
                        const struct fuse_named_match *b, unsigned n_b)
{
    for (unsigned i = 0; i < n_a; i++) {
        bool covered = false;
        for (unsigned j = 0; j < n_b && !covered; j++) {
            covered = strcmp(a[i].name, b[j].name) == 0 && string_covers(&a[i].value, &b[j].value);
        }
        if (!covered) {
            return false;
        }
    }
    return true;
}

/* True if every text in `b` is in `a`. An empty list means all. */
static bool list_covers(const char *const *a, unsigned n_a, const char *const *b, unsigned n_b)
{
    for (unsigned i = 0; i < n_b; i++) {
        if (!fuse_list_admits(a, n_a, b[i])) {
            return false;
        }
    }
    return n_a == 0 || n_b > 0;
}

bool fuse_lists_meet(const char *const *a, unsigned n_a, const char *const *b, unsigned n_b)
{
    for (unsigned i = 0; i < n_a; i++) {
        if (fuse_list_admits(b, n_b, a[i])) {
            return true;
        }
    }
    return n_a == 0;
}

/* True if every path that `b` matches goes on with "/" or ends after so many bytes, which it has. */
static bool has_boundary(const struct fuse_route *b, struct chassis_view known, size_t len)
{
    return known.len > len ? known.data[len] == '/'
                           : fuse_path_is_literal(b) || fuse_route_needs_boundary(b);
}

struct chassis_view fuse_path_beginning(const struct fuse_route *route)
{
    return route->path_kind == FUSE_PATH_REGEX ? fuse_pattern_beginning(route->path)
                                               : chassis_view_str(route->path);
}

bool fuse_path_is_literal(const struct fuse_route *route)
{
    return route->path_kind != FUSE_PATH_PREFIX &&
           route->path[fuse_path_beginning(route).len] == '\0';
}

bool fuse_path_covers(const struct fuse_route *a, const struct fuse_route *b)
{
    struct chassis_view x = chassis_view_str(a->path), y = chassis_view_str(b->path);
    switch (a->path_kind) {
    case FUSE_PATH_EXACT:
        return b->path_kind == FUSE_PATH_EXACT && chassis_view_eq(x, y);
    case FUSE_PATH_PREFIX:
        y = b->path_kind == FUSE_PATH_REGEX ? fuse_pattern_beginning(b->path) : y;
        return chassis_view_starts_with(y, x) &&
               (!fuse_route_needs_boundary(a) || has_boundary(b, y, x.len));
    case FUSE_PATH_REGEX:
        return b->path_kind == FUSE_PATH_REGEX
                   ? chassis_view_eq(x, y)
                   : b->path_kind == FUSE_PATH_EXACT && fuse_regex_matches(a->path_regex, y);
    }
    return false;
}

unsigned fuse_conditions_unmet(const struct fuse_route *a, const struct fuse_route *b)
{
    bool methods = list_covers(a->methods, a->n_methods, b->methods, b->n_methods);
    bool headers =
        (b->grpc || !a->grpc) && named_cover(a->headers, a->n_headers, b->headers, b->n_headers);
    bool queries = named_cover(a->queries, a->n_queries, b->queries, b->n_queries);
    return (methods ? 0u : FUSE_BY_METHOD) | (headers ? 0u : FUSE_BY_HEADER) |
           (queries ? 0u : FUSE_BY_QUERY);
}

/* True if `a` matches every request that `b` matches, on a host that both serve. */
static bool request_covers(const struct fuse_route *a, const struct fuse_route *b)
{
    return fuse_path_covers(a, b) && fuse_conditions_unmet(a, b) == 0;
}

bool fuse_places_cover(const struct fuse_route *a, const struct fuse_route *b)
{
    return list_covers(a->groups, a->n_groups, b->groups, b->n_groups) &&
           list_covers(a->listeners, a->n_listeners, b->listeners, b->n_listeners) &&
           (a->n_listeners != 0 || !fuse_route_on_listener(b, LOCAL_LISTENER));
}

bool fuse_share_a_listener(const struct fuse_route *a, const struct fuse_route *b)
{
    const struct fuse_route *naming = a->n_listeners != 0 ? a : b, *other = naming == a ? b : a;
    for (unsigned i = 0; i < naming->n_listeners; i++) {
        if (fuse_route_on_listener(other, naming->listeners[i])) {
            return true;
        }
    }
    return naming->n_listeners == 0;
}

bool fuse_host_covers(const char *a, const char *b)
{
    if (strcmp(a, b) == 0 || strcmp(a, "*") == 0) {
        return true;
    }
    return strcmp(b, "*") != 0 && a[0] == '*' && fuse_host_matches(a, b);
}

bool fuse_covers(const struct fuse_route *a, const struct fuse_route *b)
{
    return fuse_host_covers(a->host, b->host) && fuse_places_cover(a, b) && request_covers(a, b);
}

/* Only their age decides which comes first, and some proxy has both. The Gateway API allows that. */
static bool conflict(const struct fuse_route *a, const struct fuse_route *b)
{
    return !a->gateway_api && !b->gateway_api && a->priority == b->priority &&
           a->path_kind == b->path_kind && fuse_route_rank(a) == fuse_route_rank(b) &&
           a->by_method == b->by_method && request_covers(a, b) && request_covers(b, a) &&
           fuse_lists_meet(a->groups, a->n_groups, b->groups, b->n_groups) &&
           fuse_share_a_listener(a, b);
}

static void check_before(const struct fuse_entry *first, const struct fuse_entry *entry,
                         struct fuse_problems *problems)
{
    struct chassis_buf why = {0};
    fuse_order_reason(first, entry, &why);
    fuse_problem_warning(problems, "match", first->route->name,
                         "gets no request: route '%s' takes all of them, because %.*s",
                         first->route->name, CHASSIS_VIEW_ARG(chassis_buf_view(&why)));
    chassis_buf_fini(&why);
}

/* True if the paths differ in a byte that both have. Neither route then covers the other. This is
 * the usual case, and it must be cheap: a route is compared with all others of its host. */
static bool paths_diverge(const struct fuse_route *a, const struct fuse_route *b)
{
    const char *x = a->path, *y = b->path;
    if (a->path_kind == FUSE_PATH_REGEX || b->path_kind == FUSE_PATH_REGEX) {
        return false;
    }
    for (; *x == *y && *x != '\0'; x++, y++) {
    }
    return *x != '\0' && *y != '\0';
}

static void check_other(const struct fuse_entry *other, const struct fuse_entry *entry,
                        bool *shadowed, struct fuse_problems *problems)
{
    const struct fuse_route *route = entry->route, *theirs = other->route;
    const char *name = theirs->name;
    if (conflict(theirs, route)) {
        fuse_problem_error(problems, "match",
                           "the same match and priority as route '%s': the older one would always "
                           "win; change a match or the priority, or delete one of the two",
                           name);
    } else if (fuse_order(other, entry) < 0) {
        if (!*shadowed && fuse_covers(theirs, route)) {
            *shadowed = true;
            check_before(other, entry, problems);
        }
    } else if (fuse_covers(route, theirs)) {
        fuse_problem_warning(problems, "match", name,
                             "takes all requests of route '%s', which comes later and gets none",
                             name);
    }
}

/* Returns true if it warns. A first look-up that is under way is no problem yet. */
static bool check_reach(const struct fuse_reach *reach, const char *address, const char *field,
                        struct fuse_problems *problems)
{
    const char *text = reach->obstacle != NULL  ? reach->obstacle
                       : reach->failure != NULL ? reach->failure
                                                : reach->doubt;
    if (text == NULL || reach->looking || address[0] == '\0') {
        return false;
    }
    fuse_problem_warning(problems, field, "", "%.100s: %s", address, text);
    return true;
}

/* Names the first place of the target that proxies cannot reach. */
static void check_place(const struct fuse_model *model, const struct fuse_target *target,
                        bool http2, const char *field, struct fuse_problems *problems)
{
    const struct fuse_service *service = fuse_model_service(model, target->service);
    bool warned = false;
    if (target->host[0] != '\0') {
        struct fuse_reach reach = fuse_reach_target(model, target);
        warned = check_reach(&reach, target->host, field, problems);
    }
    for (unsigned k = 0; service != NULL && k < service->n_instances && !warned; k++) {
        const struct fuse_instance *instance = service->instances[k];
        struct fuse_reach reach = fuse_reach_instance(model, instance, http2);
        warned = check_reach(&reach, fuse_instance_address(instance, http2), field, problems);
    }
}

static void check_places(const struct fuse_model *model, const struct fuse_route *route,
                         struct fuse_problems *problems)
{
    for (unsigned i = 0; i < route->n_targets; i++) {
        char field[32];
        snprintf(field, sizeof field, "targets[%u]", i);
        check_place(model, &route->targets[i], route->http2, field, problems);
    }
}

static void check_targets(const struct fuse_model *model, const struct fuse_route *route,
                          struct fuse_problems *problems)
{
    for (unsigned i = 0; i < route->n_targets; i++) {
        const char *name = route->targets[i].service;
        const struct fuse_service *service = fuse_model_service(model, name);
        char field[sizeof(((struct fuse_problem *)NULL)->field)];
        snprintf(field, sizeof field, "targets[%u].service", i);
        if (route->http2 && fuse_service_has_unmarked_streams(service)) {
            fuse_problem_warning(problems, field, "", FUSE_UNMARKED_STREAMS);
        }
        if (name[0] != '\0' && (service == NULL || service->n_instances == 0)) {
            fuse_problem_warning(problems, field, "",
                                 "no instance of service '%s' is registered: requests fail until "
                                 "one is",
                                 name);
        }
    }
}

static void check_auth(const struct fuse_model *model, const struct fuse_auth *auth,
                       struct fuse_problems *problems)
{
    const char *name = auth->server.service;
    const struct fuse_service *service = fuse_model_service(model, name);
    if (name[0] != '\0' && (service == NULL || service->n_instances == 0)) {
        fuse_problem_warning(problems, "external_auth.service", "",
                             "no instance of service '%s' is registered: requests get 503 until "
                             "one is",
                             name);
    }
    check_place(model, &auth->server, auth->grpc, "external_auth", problems);
}

static bool is_ambiguous(const struct fuse_route *route)
{
    return route->path_kind != FUSE_PATH_REGEX && fuse_ambiguous_path(route->path);
}

/* True if `guard` makes a host of `route` refuse its ambiguous path, wherever `route` exists. */
static bool guards(const struct fuse_route *guard, const struct fuse_route *route)
{
    return fuse_route_has_access_control(guard) &&
           (strcmp(guard->host, route->host) == 0 ||
            (fuse_route_is_fallback(guard) && fuse_host_covers(guard->host, route->host))) &&
           fuse_places_cover(guard, route) && fuse_ambiguous_may_reach(route->path, guard);
}

struct guard_search {
    const struct fuse_route *route, *guard;
};

static bool find_guard(const struct fuse_vhost *vhost, void *data)
{
    struct guard_search *s = data;
    unsigned n = fuse_host_covers(vhost->host, s->route->host) ? vhost->n_entries : 0;
    for (unsigned i = 0; i < n && s->guard == NULL; i++) {
        const struct fuse_route *other = vhost->entries[i]->route;
        if (strcmp(other->name, s->route->name) != 0 && guards(other, s->route)) {
            s->guard = other;
        }
    }
    return s->guard == NULL;
}

static void check_ambiguous(const struct fuse_model *model, const struct fuse_route *route,
                            struct fuse_problems *problems)
{
    struct guard_search s = {route, NULL};
    fuse_model_each_vhost(model, find_guard, &s);
    if (s.guard != NULL) {
        fuse_problem_warning(
            problems, "match", s.guard->name,
            "gets no request: its path is ambiguous, and gets 400 because it could "
            "reach route '%.100s', which has %s",
            s.guard->name, fuse_route_access_field(s.guard));
    }
}

/* Names the first route of the host that `route` shuts out with its access control. */
static void check_shut_out(const struct fuse_vhost *vhost, const struct fuse_route *route,
                           struct fuse_problems *problems)
{
    for (unsigned i = 0; vhost != NULL && i < vhost->n_entries; i++) {
        const struct fuse_route *other = vhost->entries[i]->route;
        if (strcmp(other->name, route->name) != 0 && is_ambiguous(other) && guards(route, other)) {
            fuse_problem_warning(problems, "match", other->name,
                                 "with %s, ambiguous paths that could reach it get 400, so "
                                 "route '%.100s' gets no request",
                                 fuse_route_access_field(route), other->name);
            return;
        }
    }
}

/* A proxy's configuration repeats a fallback for each host. */
static void check_fallbacks(const struct fuse_model *model, const struct fuse_route *route,
                            const struct fuse_entry *old, struct fuse_problems *problems)
{
    enum { REPEATS_MAX = 200000 };
    bool new_host = fuse_model_vhost(model, route->host) == NULL;
    bool new_fallback =
        fuse_route_is_fallback(route) && (old == NULL || !fuse_route_is_fallback(old->route));
    unsigned hosts = fuse_model_n_hosts(model) + new_host;
    unsigned fallbacks = fuse_model_n_fallbacks(model) + new_fallback;
    if ((new_host || new_fallback) && (uint64_t)hosts * fallbacks > REPEATS_MAX) {
        fuse_problem_error(problems, new_fallback ? "gateway_api" : "match.host",
                           "%u routes with gateway_api and a wildcard host, times %u hosts, are "
                           "more than 200,000: give such routes their host",
                           fallbacks, hosts);
    }
}

/* Such a host is meant for the clients of xds:///NAME. */
static void check_service_as_host(const struct fuse_model *model, const struct fuse_route *route,
                                  struct fuse_problems *problems)
{
    bool is_service = fuse_model_service(model, route->host) != NULL;
    for (unsigned i = 0; i < route->n_targets; i++) {
        is_service = is_service || strcmp(route->targets[i].service, route->host) == 0;
    }
    if (is_service && route->n_targets != 0 && route->n_groups + route->n_listeners == 0) {
        fuse_problem_warning(problems, "groups", "",
                             "the host '%.100s' is a service's name, and every entry port serves "
                             "the route to whoever sends that host: to keep it to gRPC clients, "
                             "give it their node group",
                             route->host);
    }
}

void fuse_shadow_check(const struct fuse_model *model, const struct fuse_route *route,
                       struct fuse_problems *problems)
{
    const struct fuse_entry *old = fuse_model_route(model, route->name);
    struct fuse_entry entry = {
        .route = route,
        .created_version = old != NULL ? old->created_version : UINT64_MAX,
    };
    const struct fuse_vhost *vhost = fuse_model_vhost(model, route->host);
    bool shadowed = false;
    if (route->invalid != NULL) {
        fuse_problem_error(problems, "",
                           "its record in Blueprint is invalid, so these requests get 503 until "
                           "the route is added again, rolled back or deleted: %.110s",
                           route->invalid);
    }
    fuse_bypass_check(model, route->name, route, problems);
    for (unsigned i = 0; vhost != NULL && i < vhost->n_entries; i++) {
        if (vhost->entries[i] != old && !paths_diverge(vhost->entries[i]->route, route)) {
            check_other(vhost->entries[i], &entry, &shadowed, problems);
        }
    }
    check_targets(model, route, problems);
    check_places(model, route, problems);
    check_fallbacks(model, route, old, problems);
    check_service_as_host(model, route, problems);
    if (route->filters->auth != NULL) {
        check_auth(model, route->filters->auth, problems);
    }
    if (fuse_route_has_access_control(route)) {
        check_shut_out(vhost, route, problems);
    }
    if (is_ambiguous(route)) {
        check_ambiguous(model, route, problems);
    }
}
