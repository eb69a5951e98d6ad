#include "fuse/control_plane/convert/parts.h"

/* protobuf-c's fields are not const; nobody writes through them. */
static char *text_of(const char *text)
{
    return (char *)(uintptr_t)text;
}

static char **texts_of(const char *const *texts)
{
    return (char **)(uintptr_t)texts;
}

static Google__Protobuf__Duration *duration_of(struct chassis_arena *arena, uint64_t ms)
{
    if (ms == 0) {
        return NULL;
    }
    Google__Protobuf__Duration *d =
        chassis_message_new(arena, &google__protobuf__duration__descriptor);
    d->seconds = (int64_t)(ms / 1000);
    d->nanos = (int32_t)(ms % 1000) * 1000000;
    return d;
}

/* ---- match ---- */

static ROUTING(StringMatch) *
    string_match_of(struct chassis_arena *arena, const struct fuse_string_match *value)
{
    ROUTING(StringMatch) *m = ROUTING_NEW(arena, string_match);
    m->invert = value->invert;
    m->match_case = (ROUTING(StringMatch__MatchCase))(value->kind + 1);
    if (value->kind == FUSE_MATCH_PRESENT) {
        m->present = true;
    } else {
        m->exact = text_of(value->text); /* the strings share a union */
    }
    return m;
}

static void headers_of(struct chassis_arena *arena, const struct fuse_route *route,
                       NET(RouteMatch) * match)
{
    unsigned first = route->by_header_option;
    if (first != 0) {
        NET(HeaderMatchOptions) *option = NET_NEW(arena, header_match_options);
        option->key = text_of(route->headers[0].name);
        option->value = text_of(route->headers[0].value.text);
        match->_headers_case = CORE__CONTROL_PLANE__NETWORKING__V1__ROUTE_MATCH___HEADERS_HEADERS;
        match->headers = option;
    }
    match->n_header_matches = route->n_headers - first;
    match->header_matches =
        chassis_arena_alloc(arena, match->n_header_matches * sizeof *match->header_matches);
    for (unsigned i = first; i < route->n_headers; i++) {
        ROUTING(HeaderMatch) *header = ROUTING_NEW(arena, header_match);
        header->name = text_of(route->headers[i].name);
        header->value = string_match_of(arena, &route->headers[i].value);
        match->header_matches[i - first] = header;
    }
}

static void queries_of(struct chassis_arena *arena, const struct fuse_route *route,
                       NET(RouteMatch) * match)
{
    match->n_query_matches = route->n_queries;
    match->query_matches =
        chassis_arena_alloc(arena, route->n_queries * sizeof *match->query_matches);
    for (unsigned i = 0; i < route->n_queries; i++) {
        ROUTING(QueryMatch) *query = ROUTING_NEW(arena, query_match);
        query->name = text_of(route->queries[i].name);
        query->value = string_match_of(arena, &route->queries[i].value);
        match->query_matches[i] = query;
    }
}

/* "/pkg.Svc/" or "/pkg.Svc/Method" as service and method; false if the path is not of that form. */
static bool split_grpc(struct chassis_arena *arena, const struct fuse_route *route,
                       NET(GrpcMatchOptions) * ret_grpc)
{
    const char *slash = strchr(route->path + 1, '/');
    if (route->path_kind == FUSE_PATH_REGEX || slash == NULL ||
        (route->path_kind == FUSE_PATH_EXACT) == (slash[1] == '\0')) {
        return false;
    }
    const char *service =
        chassis_arena_strndup(arena, route->path + 1, (size_t)(slash - route->path - 1));
    if (fuse_check_grpc_service(service) != NULL ||
        (slash[1] != '\0' && fuse_check_grpc_method(slash + 1) != NULL)) {
        return false;
    }
    ret_grpc->service = text_of(service);
    ret_grpc->method = text_of(slash + 1);
    return true;
}

static void path_of(struct chassis_arena *arena, const struct fuse_route *route,
                    NET(RouteMatch) * match)
{
    if (route->grpc) {
        NET(GrpcMatchOptions) *grpc = NET_NEW(arena, grpc_match_options);
        match->_grpc_match_options_case =
            CORE__CONTROL_PLANE__NETWORKING__V1__ROUTE_MATCH___GRPC_MATCH_OPTIONS_GRPC_MATCH_OPTIONS;
        match->grpc_match_options = grpc;
        if (route->by_method) {
            grpc->method = text_of(route->path + strlen(FUSE_ANY_SERVICE));
            return;
        }
        if (!route->by_segments && split_grpc(arena, route, grpc)) {
            return;
        }
    }
    switch (route->path_kind) {
    case FUSE_PATH_EXACT:
        match->path = text_of(route->path);
        break;
    case FUSE_PATH_PREFIX:
        *(route->by_segments ? &match->path_prefix : &match->prefix) = text_of(route->path);
        break;
    case FUSE_PATH_REGEX:
        match->regex = text_of(route->path);
        break;
    }
}

static NET(RouteMatch) * match_of(struct chassis_arena *arena, const struct fuse_route *route)
{
    NET(RouteMatch) *match = NET_NEW(arena, route_match);
    match->host = text_of(route->host);
    match->n_methods = route->n_methods;
    match->methods = texts_of(route->methods);
    path_of(arena, route, match);
    headers_of(arena, route, match);
    queries_of(arena, route, match);
    if (route->filters->n_allowed != 0 || route->filters->body_bytes_max != 0) {
        match->_dynamic_metadata_case =
            CORE__CONTROL_PLANE__NETWORKING__V1__ROUTE_MATCH___DYNAMIC_METADATA_DYNAMIC_METADATA;
        match->dynamic_metadata = NET_NEW(arena, dynamic_metadata);
        match->dynamic_metadata->guarded = true; /* an earlier release then answers 503 */
    }
    return match;
}

/* ---- targets ---- */

static void targets_of(struct chassis_arena *arena, const struct fuse_route *route,
                       NET(Route) * message)
{
    if (route->by_endpoint) {
        message->endpoint = NET_NEW(arena, endpoint);
        message->endpoint->host = text_of(route->targets[0].host);
        message->endpoint->port = route->targets[0].port;
        return;
    }
    message->n_targets = route->n_targets;
    message->targets = chassis_arena_alloc(arena, route->n_targets * sizeof *message->targets);
    for (unsigned i = 0; i < route->n_targets; i++) {
        ROUTING(Target) *target = ROUTING_NEW(arena, target);
        target->service = text_of(route->targets[i].service);
        target->host = text_of(route->targets[i].host);
        target->port = route->targets[i].port;
        target->tls_name = text_of(route->targets[i].tls_name);
        target->weight = route->targets[i].weight;
        message->targets[i] = target;
    }
}

/* ---- policies ---- */

static ROUTING(RetryPolicy) * retry_of(struct chassis_arena *arena, const struct fuse_retry *retry)
{
    enum { BITS = 32 };
    if (retry->on == 0) {
        return NULL;
    }
    ROUTING(RetryPolicy) *m = ROUTING_NEW(arena, retry_policy);
    m->on = chassis_arena_alloc(arena, BITS * sizeof *m->on);
    for (unsigned bit = 0; bit < BITS; bit++) {
        if (((retry->on & ~(uint32_t)FUSE_RETRY_CODES) >> bit & 1) != 0) {
            m->on[m->n_on++] = (ROUTING(RetryOn))bit;
        }
    }
    m->codes = chassis_arena_alloc(arena, FUSE_RETRY_STATUSES * sizeof *m->codes);
    for (unsigned bit = 0; bit < FUSE_RETRY_STATUSES; bit++) {
        if ((retry->codes >> bit & 1) != 0) {
            m->codes[m->n_codes++] = fuse_retry_statuses[bit];
        }
    }
    m->retries = retry->retries;
    m->all_methods = retry->all_methods;
    m->per_try_timeout = duration_of(arena, retry->per_try_timeout_ms);
    m->backoff_base = duration_of(arena, retry->backoff_base_ms);
    m->backoff_max = duration_of(arena, retry->backoff_max_ms);
    return m;
}

static ROUTING(HashKey) * hash_of(struct chassis_arena *arena, const struct fuse_route *route)
{
    if (route->hash_kind == FUSE_HASH_NONE) {
        return NULL;
    }
    ROUTING(HashKey) *key = ROUTING_NEW(arena, hash_key);
    key->of_case = (ROUTING(HashKey__OfCase))route->hash_kind;
    if (route->hash_kind == FUSE_HASH_SOURCE_ADDRESS) {
        key->source_address = true;
    } else {
        key->header = text_of(route->hash_name); /* the strings share a union */
    }
    return key;
}

static void limits_of(struct chassis_arena *arena, const struct fuse_route *route,
                      NET(Route) * message)
{
    if (route->breaker.set) {
        ROUTING(CircuitBreaker) *b = ROUTING_NEW(arena, circuit_breaker);
        b->max_connections = route->breaker.max_connections;
        b->max_pending_requests = route->breaker.max_pending_requests;
        b->max_requests = route->breaker.max_requests;
        b->max_retries = route->breaker.max_retries;
        message->circuit_breaker = b;
    }
    if (route->outlier.set) {
        ROUTING(OutlierDetection) *o = ROUTING_NEW(arena, outlier_detection);
        o->consecutive_errors = route->outlier.consecutive_errors;
        o->max_ejection_percent = route->outlier.max_ejection_percent;
        o->interval = duration_of(arena, route->outlier.interval_ms);
        o->base_ejection_time = duration_of(arena, route->outlier.base_ejection_ms);
        message->outlier_detection = o;
    }
}

NET(Route) * fuse_route_to_message(const struct fuse_route *route, struct chassis_arena *arena)
{
    NET(Route) *message = NET_NEW(arena, route);
    message->name = text_of(route->name);
    message->match = match_of(arena, route);
    targets_of(arena, route, message);
    message->enable_http2 = route->http2;
    message->priority = route->priority;
    message->prefix_rewrite = text_of(route->prefix_rewrite);
    message->timeout = duration_of(arena, route->timeout_ms);
    message->retry = retry_of(arena, &route->retry);
    message->hash_key = hash_of(arena, route);
    limits_of(arena, route, message);
    message->n_listeners = route->n_listeners;
    message->listeners = texts_of(route->listeners);
    message->n_groups = route->n_groups;
    message->groups = texts_of(route->groups);
    message->attempt_timeout = duration_of(arena, route->attempt_timeout_ms);
    message->strict_weights = route->strict_weights;
    message->gateway_api = route->gateway_api;
    message->public_ = route->is_public;
    message->certificate = text_of(route->automatic_certificate ? "auto" : "");
    if (route->filters->message != NULL) {
        fuse_filters_to_message(route->filters->message, message);
    }
    return message;
}
