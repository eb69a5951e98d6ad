/* The input of `routes add` and `routes validate`: a file, or one route built from options. */
#include <string.h>

#include "base/array.h"
#include "routes.h"
#include "base/host_port.h"

typedef Draft__Routing__V1__Target target;

enum { TARGETS_MAX = 16 };

/* "NAME", "NAME=WEIGHT". */
static int weight_of(struct dctl *d, const char *option, char *text, uint32_t *ret_weight)
{
    char *equals = strrchr(text, '=');
    uint64_t weight = 1;
    if (equals != NULL) {
        *equals = '\0';
        if (dctl_parse_number(equals + 1, &weight) != 0 || weight > UINT32_MAX) {
            return dctl_usage(d, "--%s: '%s' is no weight", option, equals + 1);
        }
    }
    *ret_weight = (uint32_t)weight;
    return 0;
}

bool dctl_route_address(struct dctl *d, const char *text, target *t)
{
    struct host_port a;
    bool tls = strncmp(text, "https://", 8) == 0;
    size_t scheme = tls ? 8 : strncmp(text, "http://", 7) == 0 ? 7 : 0;
    if (!host_port_split(chassis_view_str(text + scheme), &a) || !a.has_port || a.host[0] == '\0') {
        return false;
    }
    t->host = chassis_arena_strdup(&d->arena, a.host);
    t->port = a.port;
    t->tls_name = tls ? t->host : t->tls_name;
    return true;
}

static int targets_of(struct dctl *d, route_message *route)
{
    size_t n_services, n_addresses;
    char **services = dctl_fields(d, "service", &n_services);
    char **addresses = dctl_fields(d, "address", &n_addresses);
    size_t n = n_services + n_addresses;
    if (n == 0 && (route->redirect != NULL || route->respond != NULL)) {
        return 0;
    }
    if (n == 0 || n > TARGETS_MAX) {
        return dctl_usage(d, n == 0 ? "where to? --service NAME or --address HOST:PORT (or -f FILE)"
                                    : "a route has at most 16 targets");
    }
    route->targets = chassis_arena_alloc(&d->arena, n * sizeof *route->targets);
    for (size_t i = 0; i < n; i++) {
        target *t = route->targets[i] = chassis_arena_alloc(&d->arena, sizeof *t);
        bool service = i < n_services;
        char *text = service ? services[i] : addresses[i - n_services];
        draft__routing__v1__target__init(t);
        int code = weight_of(d, service ? "service" : "address", text, &t->weight);
        if (code == 0 && service) {
            t->service = text;
        } else if (code == 0 && !dctl_route_address(d, text, t)) {
            code = dctl_usage(d, "--address is HOST:PORT or HOST:PORT=WEIGHT, not '%s'", text);
        }
        if (code != 0) {
            return code;
        }
    }
    route->n_targets = n;
    return 0;
}

/* -H 'key: value' matches exactly; -H 'key' matches if the header is present. */
static void headers_of(struct dctl *d, route_match *m)
{
    size_t n;
    char **texts = dctl_fields(d, "header", &n);
    m->header_matches = chassis_arena_alloc(&d->arena, (n + 1) * sizeof *m->header_matches);
    for (size_t i = 0; i < n; i++) {
        Draft__Routing__V1__HeaderMatch *h = m->header_matches[i] =
            chassis_arena_alloc(&d->arena, sizeof *h);
        draft__routing__v1__header_match__init(h);
        h->value = chassis_arena_alloc(&d->arena, sizeof *h->value);
        draft__routing__v1__string_match__init(h->value);
        char *value;
        if (dctl_split(d, texts[i], ':', &h->name, &value)) {
            h->value->match_case = DRAFT__ROUTING__V1__STRING_MATCH__MATCH_EXACT;
            h->value->exact = value;
        } else {
            h->name = texts[i];
            h->value->match_case = DRAFT__ROUTING__V1__STRING_MATCH__MATCH_PRESENT;
            h->value->present = 1;
        }
    }
    m->n_header_matches = n;
}

static void match_of(struct dctl *d, route_match *m)
{
    const char *grpc = dctl_string(d, "grpc");
    core__control_plane__networking__v1__route_match__init(m);
    m->host = dctl_field(d, "host");
    m->prefix = dctl_field(d, "prefix");
    m->path_prefix = dctl_field(d, "path-prefix");
    m->path = dctl_field(d, "path");
    m->regex = dctl_field(d, "regex");
    m->methods = dctl_fields(d, "method", &m->n_methods);
    headers_of(d, m);
    if (grpc != NULL) {
        Core__ControlPlane__Networking__V1__GrpcMatchOptions *g =
            chassis_arena_alloc(&d->arena, sizeof *g);
        core__control_plane__networking__v1__grpc_match_options__init(g);
        m->_grpc_match_options_case =
            CORE__CONTROL_PLANE__NETWORKING__V1__ROUTE_MATCH___GRPC_MATCH_OPTIONS_GRPC_MATCH_OPTIONS;
        m->grpc_match_options = g;
        if (!dctl_split(d, grpc, '/', &g->service, &g->method)) {
            g->service = dctl_field(d, "grpc");
        }
    }
}

static int parse_priority(struct dctl *d, int32_t *ret_priority)
{
    const char *text = dctl_string(d, "priority");
    uint64_t n;
    if (text == NULL) {
        return 0;
    }
    bool negative = text[0] == '-';
    if (dctl_parse_number(text + negative, &n) != 0 || n > 1000) {
        return dctl_usage(d, "--priority is -1000 to 1000, not '%s'", text);
    }
    *ret_priority = negative ? -(int32_t)n : (int32_t)n;
    return 0;
}

static int route_of_options(struct dctl *d, const char *name, route_message *route)
{
    core__control_plane__networking__v1__route__init(route);
    route->name = chassis_arena_strdup(&d->arena, name);
    route->match = chassis_arena_alloc(&d->arena, sizeof *route->match);
    match_of(d, route->match);
    route->enable_http2 = dctl_flag(d, "http2") || dctl_flag(d, "grpc");
    route->gateway_api = dctl_flag(d, "gateway-api");
    route->public_ = dctl_flag(d, "public");
    route->certificate = dctl_field(d, "certificate");
    route->listeners = dctl_fields(d, "listener", &route->n_listeners);
    route->groups = dctl_fields(d, "group", &route->n_groups);
    uint64_t ms = dctl_duration_ms(d, "request-timeout", 0);
    route->timeout = ms != 0 ? dctl_route_duration(d, ms) : NULL;
    int code = parse_priority(d, &route->priority);
    code = code != 0 ? code : dctl_route_filters(d, route);
    return code != 0 ? code : targets_of(d, route);
}

/* The name of a given option that describes a route, or NULL. */
static const char *option_given(const struct dctl *d)
{
    static const char *const others[] = {"file", "expect", "dry-run", "without-fuse"};
    for (const struct dctl_option *o = d->command->options; o->name != NULL; o++) {
        bool describes = dctl_flag(d, o->name);
        for (size_t i = 0; i < ARRAY_LEN(others); i++) {
            describes = describes && strcmp(o->name, others[i]) != 0;
        }
        if (describes) {
            return o->name;
        }
    }
    return NULL;
}

int dctl_routes_given(struct dctl *d, const char *name, struct dctl_routes *ret_routes,
                      struct chassis_error *err)
{
    const char *file = dctl_string(d, "file"), *option = option_given(d);
    if (file != NULL && (name != NULL || option != NULL)) {
        return dctl_usage(d, "--file says it all: %s%s does not go with it",
                          name != NULL ? "" : "--", name != NULL ? name : option);
    }
    if (file != NULL) {
        return dctl_routes_read(d, file, ret_routes, err);
    }
    if (name == NULL) {
        return dctl_usage(d, "a NAME is needed, or --file");
    }
    if (dctl_flag(d, "timeout") && !dctl_flag(d, "request-timeout")) {
        dctl_printf(d->err, "dctl: warning: --timeout limits this command, not the route's "
                            "requests; that is --request-timeout\n");
    }
    route_message *route = chassis_arena_alloc(&d->arena, sizeof *route);
    int code = route_of_options(d, name, route);
    if (code == 0) {
        ret_routes->items = chassis_arena_alloc(&d->arena, sizeof(route_message *));
        ret_routes->items[0] = route;
        ret_routes->n = 1;
    }
    return code;
}
