/* A route's authorization server, in Envoy's filter ext_authz.
 *
 * The route names the server. The filter's own one is a cluster that Envoy does not have, so an Envoy
 * that ignores the route's choice refuses the request. */
#include "base/array.h"
#include "base/view.h"
#include "envoy/extensions/filters/http/ext_authz/v3/ext_authz.pb-c.h"
#include "envoy/extensions/filters/http/header_mutation/v3/header_mutation.pb-c.h"
#include "fuse/xds/resources/filters.h"
#include "fuse/xds/resources/names.h"

#define AUTHZ(Name)            Envoy__Extensions__Filters__Http__ExtAuthz__V3__##Name
#define AUTHZ_NEW(arena, name) ENVOY_NEW(arena, extensions__filters__http__ext_authz__v3__##name)
#define AUTHZ_CASE(NAME)       ENVOY__EXTENSIONS__FILTERS__HTTP__EXT_AUTHZ__V3__##NAME
#define PATTERN(NAME)          ENVOY__TYPE__MATCHER__V3__STRING_MATCHER__MATCH_PATTERN_##NAME

enum { PAUSE_MS = 10 };

/* RE2 has no negation: every name that does not begin with ":", "con" or "tran". */
static const char not_of_the_answer[] = "(?:[^:ct]|c[^o]|co[^n]|t[^r]|tr[^a]|tra[^n]).*";

static CORE(GrpcService) * grpc_of(const char *cluster, struct chassis_arena *arena)
{
    CORE(GrpcService) *service = CORE_NEW(arena, grpc_service);
    service->target_specifier_case =
        ENVOY__CONFIG__CORE__V3__GRPC_SERVICE__TARGET_SPECIFIER_ENVOY_GRPC;
    service->envoy_grpc = CORE_NEW(arena, grpc_service__envoy_grpc);
    service->envoy_grpc->cluster_name = fuse_message_text(cluster);
    return service;
}

/* Asks again after a connection has failed. A server may close an idle one just as Envoy reuses it.
 * Envoy's own pause is up to 1 s, and it takes the longest pause for the time limit of each try. */
static CORE(RetryPolicy) *
    retry_connections(const struct fuse_auth *auth, struct chassis_arena *arena)
{
    CORE(RetryPolicy__RetryHostPredicate) *other =
        CORE_NEW(arena, retry_policy__retry_host_predicate);
    other->name = fuse_message_text(FUSE_OTHER_HOST);
    other->config_type_case =
        ENVOY__CONFIG__CORE__V3__RETRY_POLICY__RETRY_HOST_PREDICATE__CONFIG_TYPE_TYPED_CONFIG;
    other->typed_config = fuse_action_avoid_tried(arena);
    CORE(RetryPolicy) *policy = CORE_NEW(arena, retry_policy);
    policy->retry_on = fuse_message_text("connect-failure,reset,refused-stream");
    policy->retry_back_off = CORE_NEW(arena, backoff_strategy);
    policy->retry_back_off->base_interval = fuse_message_ms(arena, PAUSE_MS);
    policy->retry_back_off->max_interval = fuse_message_ms(arena, auth->timeout_ms + PAUSE_MS);
    policy->num_retries = fuse_message_u32(arena, FUSE_CONNECT_RETRIES);
    policy->n_retry_host_predicate = 1;
    policy->retry_host_predicate = fuse_message_list(arena, other);
    policy->host_selection_retry_max_attempts = FUSE_HOST_DRAWS;
    return policy;
}

/* A server that gets Upgrade may switch protocols itself, and Envoy then waits for it without a limit. */
static MATCHER(ListStringMatcher) * list_withheld_headers(struct chassis_arena *arena)
{
    MATCHER(ListStringMatcher) *list = MATCHER_NEW(arena, list_string_matcher);
    list->patterns = chassis_arena_alloc(arena, FUSE_WITHHELD_HEADERS * sizeof(void *));
    for (unsigned i = 0; i < FUSE_WITHHELD_HEADERS;) { /* each expression runs on each header */
        struct chassis_buf regex = {0};
        size_t steps = 0;
        do {
            chassis_buf_append_str(&regex, steps != 0 ? "|" : "");
            fuse_forwarding_append_spellings(fuse_withheld_headers[i], &regex);
            steps += fuse_filters_count_steps(fuse_withheld_headers[i++]) + 1;
        } while (i < FUSE_WITHHELD_HEADERS &&
                 steps + fuse_filters_count_steps(fuse_withheld_headers[i]) <= FUSE_STEPS_MAX);
        list->patterns[list->n_patterns++] =
            fuse_filters_match_regex((const char *)chassis_arena_take(arena, &regex).data, arena);
    }
    return list;
}

const ProtobufCMessage *fuse_auth_of_listener(struct chassis_arena *arena)
{
    AUTHZ(ExtAuthz) *filter = AUTHZ_NEW(arena, ext_authz);
    filter->services_case = AUTHZ_CASE(EXT_AUTHZ__SERVICES_GRPC_SERVICE);
    filter->grpc_service = grpc_of(FUSE_CLOSED_CLUSTER, arena);
    filter->grpc_service->envoy_grpc->authority = fuse_message_text("closed");
    filter->transport_api_version = ENVOY__CONFIG__CORE__V3__API_VERSION__V3;
    filter->disallowed_headers = list_withheld_headers(arena);
    filter->status_on_error = ENVOY_NEW(arena, type__v3__http_status);
    filter->status_on_error->code = ENVOY__TYPE__V3__STATUS_CODE__ServiceUnavailable;
    return &filter->base;
}

const ProtobufCMessage *fuse_auth_off(struct chassis_arena *arena)
{
    AUTHZ(ExtAuthzPerRoute) *off = AUTHZ_NEW(arena, ext_authz_per_route);
    off->override_case = AUTHZ_CASE(EXT_AUTHZ_PER_ROUTE__OVERRIDE_DISABLED);
    off->disabled = true;
    return &off->base;
}

static MATCHER(ListStringMatcher) *
    copied_of(const struct fuse_auth *auth, struct chassis_arena *arena)
{
    MATCHER(ListStringMatcher) *list = MATCHER_NEW(arena, list_string_matcher);
    list->patterns = chassis_arena_alloc(arena, auth->n_response_headers * sizeof(void *));
    for (; list->n_patterns < auth->n_response_headers; list->n_patterns++) {
        MATCHER(StringMatcher) *name = MATCHER_NEW(arena, string_matcher);
        name->match_pattern_case = auth->copies_all ? PATTERN(SAFE_REGEX) : PATTERN(EXACT);
        if (auth->copies_all) {
            name->safe_regex = MATCHER_NEW(arena, regex_matcher);
            name->safe_regex->regex = fuse_message_text(not_of_the_answer);
        } else {
            name->exact = fuse_message_text(auth->response_headers[list->n_patterns]);
        }
        list->patterns[list->n_patterns] = name;
    }
    return list;
}

static MATCHER(ListStringMatcher) * cookies_of(struct chassis_arena *arena)
{
    MATCHER(StringMatcher) *name = MATCHER_NEW(arena, string_matcher);
    name->match_pattern_case = PATTERN(EXACT);
    name->exact = fuse_message_text("set-cookie");
    MATCHER(ListStringMatcher) *list = MATCHER_NEW(arena, list_string_matcher);
    list->n_patterns = 1;
    list->patterns = fuse_message_list(arena, name);
    return list;
}

static bool server_needs(const struct fuse_auth *auth, const char *name)
{
    static const char *const always[] = {"authorization", "x-forwarded-host", "x-forwarded-proto"};
    return fuse_list_admits(always, ARRAY_LEN(always), name) ||
           (auth->n_request_headers != 0 &&
            fuse_list_admits(auth->request_headers, auth->n_request_headers, name));
}

const ProtobufCMessage *fuse_auth_removals(const struct fuse_auth *auth,
                                           struct fuse_header_names removed,
                                           struct chassis_arena *arena)
{
    Envoy__Extensions__Filters__Http__HeaderMutation__V3__HeaderMutationPerRoute *to =
        ENVOY_NEW(arena, extensions__filters__http__header_mutation__v3__header_mutation_per_route);
    unsigned n_own = auth != NULL && !auth->copies_all ? auth->n_response_headers : 0;
    MUTATION **removals = chassis_arena_alloc(arena, (removed.n + n_own + 1) * sizeof(void *));
    size_t n = 0;
    for (unsigned i = 0; i < removed.n; i++) {
        removals[n++] = fuse_filters_remove_spellings(removed.items[i], arena);
    }
    for (unsigned i = 0; i < n_own; i++) {
        if (!server_needs(auth, auth->response_headers[i])) {
            removals[n++] = fuse_filters_remove_spellings(auth->response_headers[i], arena);
        }
    }
    to->mutations = ENVOY_NEW(arena, extensions__filters__http__header_mutation__v3__mutations);
    to->mutations->request_mutations = removals;
    to->mutations->n_request_mutations = n;
    return n != 0 ? &to->base : NULL;
}

static AUTHZ(HttpService) *
    http_of(const struct fuse_auth *auth, const char *cluster, struct chassis_arena *arena)
{
    AUTHZ(HttpService) *service = AUTHZ_NEW(arena, http_service);
    service->server_uri = CORE_NEW(arena, http_uri);
    service->server_uri->uri = fuse_message_text(cluster);
    service->server_uri->http_upstream_type_case =
        ENVOY__CONFIG__CORE__V3__HTTP_URI__HTTP_UPSTREAM_TYPE_CLUSTER;
    service->server_uri->cluster = fuse_message_text(cluster);
    service->server_uri->timeout = fuse_message_ms(arena, auth->timeout_ms);
    service->retry_policy = retry_connections(auth, arena);
    service->path_prefix = fuse_message_text(auth->path_prefix);
    if (auth->n_response_headers != 0 || auth->forwards_cookies) {
        AUTHZ(AuthorizationResponse) *response = AUTHZ_NEW(arena, authorization_response);
        response->allowed_upstream_headers =
            auth->n_response_headers != 0 ? copied_of(auth, arena) : NULL;
        response->allowed_client_headers_on_success =
            auth->forwards_cookies ? cookies_of(arena) : NULL;
        service->authorization_response = response;
    }
    return service;
}

const ProtobufCMessage *fuse_auth_of_route(const struct fuse_route *route,
                                           struct chassis_arena *arena)
{
    const struct fuse_auth *auth = route->filters->auth;
    const char *cluster = fuse_auth_cluster_name(route, arena);
    AUTHZ(CheckSettings) *check = AUTHZ_NEW(arena, check_settings);
    if (auth->grpc) {
        check->service_override_case = AUTHZ_CASE(CHECK_SETTINGS__SERVICE_OVERRIDE_GRPC_SERVICE);
        check->grpc_service = grpc_of(cluster, arena);
        check->grpc_service->envoy_grpc->authority = fuse_message_text(auth->server.tls_name);
        check->grpc_service->retry_policy = retry_connections(auth, arena);
        check->grpc_service->timeout = fuse_message_ms(arena, auth->timeout_ms);
    } else {
        check->service_override_case = AUTHZ_CASE(CHECK_SETTINGS__SERVICE_OVERRIDE_HTTP_SERVICE);
        check->http_service = http_of(auth, cluster, arena);
    }
    if (auth->body_bytes_max != 0) {
        check->with_request_body = AUTHZ_NEW(arena, buffer_settings);
        check->with_request_body->max_request_bytes = auth->body_bytes_max;
    }
    AUTHZ(ExtAuthzPerRoute) *to = AUTHZ_NEW(arena, ext_authz_per_route);
    to->override_case = AUTHZ_CASE(EXT_AUTHZ_PER_ROUTE__OVERRIDE_CHECK_SETTINGS);
    to->check_settings = check;
    return &to->base;
}
