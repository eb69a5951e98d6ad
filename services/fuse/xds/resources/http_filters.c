/* The filters that are HTTP filters of Envoy: addresses, CORS, rate limits, bodies, authorization, sticky cookies,
 * compression. */
#include "envoy/extensions/compression/gzip/compressor/v3/gzip.pb-c.h"
#include "envoy/extensions/filters/http/compressor/v3/compressor.pb-c.h"
#include "envoy/extensions/filters/http/cors/v3/cors.pb-c.h"
#include "envoy/extensions/filters/http/header_mutation/v3/header_mutation.pb-c.h"
#include "envoy/extensions/filters/http/local_ratelimit/v3/local_rate_limit.pb-c.h"
#include "envoy/extensions/filters/http/stateful_session/v3/stateful_session.pb-c.h"
#include "envoy/extensions/http/stateful_session/cookie/v3/cookie.pb-c.h"
#include "fuse/xds/resources/filters.h"

#define FILTER(Name)            Envoy__Extensions__Filters__Http__##Name
#define FILTER_NEW(arena, name) ENVOY_NEW(arena, extensions__filters__http__##name)

/* In the order of the chain. */
enum filter { ALLOWED, CORS, RATE_LIMIT, BODY_LIMIT, REMOVALS, AUTH, STICKY, COMPRESS, N_FILTERS };
static const char *const names[N_FILTERS] = {"envoy.filters.http.rbac",
                                             "envoy.filters.http.cors",
                                             "envoy.filters.http.local_ratelimit",
                                             "envoy.filters.http.buffer",
                                             "envoy.filters.http.header_mutation",
                                             "envoy.filters.http.ext_authz",
                                             "envoy.filters.http.stateful_session",
                                             "envoy.filters.http.compressor"};

enum { ALL = 1000000, RATE_KEYS_MAX = 100000 };

static CORE(TypedExtensionConfig) *
    extension_of(const char *name, const ProtobufCMessage *config, struct chassis_arena *arena)
{
    CORE(TypedExtensionConfig) *extension = CORE_NEW(arena, typed_extension_config);
    extension->name = fuse_message_text(name);
    extension->typed_config = fuse_message_any(arena, config);
    return extension;
}

/* ---- of a listener ---- */

static const ProtobufCMessage *compressor_of_listener(struct chassis_arena *arena)
{
    static const uint32_t partial_content = 206; /* its range counts the bytes as they are */
    FILTER(Compressor__V3__Compressor__CommonDirectionConfig) *common =
        FILTER_NEW(arena, compressor__v3__compressor__common_direction_config);
    common->n_content_type_matcher = FUSE_COMPRESSED_TYPES;
    common->content_type_matcher =
        chassis_arena_alloc(arena, FUSE_COMPRESSED_TYPES * sizeof(void *));
    for (unsigned i = 0; i < FUSE_COMPRESSED_TYPES; i++) {
        MATCHER(StringMatcher) *type = MATCHER_NEW(arena, string_matcher);
        type->match_pattern_case = ENVOY__TYPE__MATCHER__V3__STRING_MATCHER__MATCH_PATTERN_EXACT;
        type->exact = fuse_message_text(fuse_compressed_types[i]);
        type->ignore_case = true;
        common->content_type_matcher[i] = type;
    }
    FILTER(Compressor__V3__Compressor) *compressor = FILTER_NEW(arena, compressor__v3__compressor);
    compressor->compressor_library = extension_of(
        "gzip", ENVOY_NEW(arena, extensions__compression__gzip__compressor__v3__gzip), arena);
    compressor->response_direction_config =
        FILTER_NEW(arena, compressor__v3__compressor__response_direction_config);
    compressor->response_direction_config->common_config = common;
    compressor->response_direction_config->n_uncompressible_response_codes = 1;
    compressor->response_direction_config->uncompressible_response_codes =
        (uint32_t *)(uintptr_t)&partial_content;
    return &compressor->base;
}

static FILTER(LocalRatelimit__V3__LocalRateLimit) * idle_rate_limit(struct chassis_arena *arena)
{
    FILTER(LocalRatelimit__V3__LocalRateLimit) *limit =
        FILTER_NEW(arena, local_ratelimit__v3__local_rate_limit);
    limit->stat_prefix = fuse_message_text("routes");
    return limit;
}

void fuse_http_filters_add(HTTP(HttpConnectionManager) * http, struct chassis_arena *arena)
{
    const ProtobufCMessage *configs[N_FILTERS] = {
        fuse_allowed_of_listener(arena),
        FILTER_NEW(arena, cors__v3__cors),
        &idle_rate_limit(arena)->base,
        fuse_body_limit_of_listener(arena),
        FILTER_NEW(arena, header_mutation__v3__header_mutation),
        fuse_auth_of_listener(arena),
        FILTER_NEW(arena, stateful_session__v3__stateful_session),
        compressor_of_listener(arena)};
    HTTP(HttpFilter) **filters = chassis_arena_alloc(arena, (N_FILTERS + 1) * sizeof(void *));
    for (unsigned i = 0; i < N_FILTERS; i++) {
        filters[i] = HTTP_NEW(arena, http_filter);
        filters[i]->name = fuse_message_text(names[i]);
        filters[i]->config_type_case = http->http_filters[0]->config_type_case;
        filters[i]->typed_config = fuse_message_any(arena, configs[i]);
    }
    filters[REMOVALS]->is_optional = true; /* an Envoy without it cannot ask a server either */
    filters[REMOVALS]->disabled = filters[AUTH]->disabled = filters[COMPRESS]->disabled = true;
    filters[ALLOWED]->disabled = filters[BODY_LIMIT]->disabled = true;
    filters[N_FILTERS] = http->http_filters[0];
    http->http_filters = filters;
    http->n_http_filters = N_FILTERS + 1;
    for (size_t i = 0; i < http->n_upgrade_configs; i++) {
        HTTP(HttpConnectionManager__UpgradeConfig) *upgrade = http->upgrade_configs[i];
        upgrade->filters = chassis_arena_alloc(arena, N_FILTERS * sizeof(void *));
        for (unsigned k = 0; k <= N_FILTERS; k++) {
            if (k != BODY_LIMIT) { /* it would wait for the end of the connection */
                upgrade->filters[upgrade->n_filters++] = filters[k];
            }
        }
    }
}

/* An Envoy that does not know `disabled` of a filter would hold every request, and ask about it. */
void fuse_http_filters_of_host(ROUTE(VirtualHost) * to, struct chassis_arena *arena)
{
    const ProtobufCMessage *configs[N_FILTERS] = {
        [BODY_LIMIT] = fuse_body_limit_of(0, arena), [AUTH] = fuse_auth_off(arena)};
    to->typed_per_filter_config = chassis_arena_alloc(arena, N_FILTERS * sizeof(void *));
    for (unsigned i = 0; i < N_FILTERS; i++) {
        if (configs[i] != NULL) {
            ROUTE(VirtualHost__TypedPerFilterConfigEntry) *entry =
                ROUTE_NEW(arena, virtual_host__typed_per_filter_config_entry);
            entry->key = fuse_message_text(names[i]);
            entry->value = fuse_message_any(arena, configs[i]);
            to->typed_per_filter_config[to->n_typed_per_filter_config++] = entry;
        }
    }
}

/* ---- of a route ---- */

const char *fuse_http_filters_origin(const char *origin, struct chassis_arena *arena)
{
    const char *star = strchr(origin, '*');
    if (star == NULL || star == origin) {
        return star == NULL ? fuse_match_quote(origin, arena) : ".+";
    }
    return chassis_arena_printf(arena, "%.*s" FUSE_ORIGIN_WILDCARD "%s", (int)(star - origin),
                                origin, fuse_match_quote(star + 1, arena));
}

/* A matcher that matches "*" lets every origin in. */
static MATCHER(StringMatcher) * origin_of(const char *origin, struct chassis_arena *arena)
{
    MATCHER(StringMatcher) *matcher = MATCHER_NEW(arena, string_matcher);
    const char *star = strchr(origin, '*');
    if (star == NULL || star == origin) {
        matcher->match_pattern_case = ENVOY__TYPE__MATCHER__V3__STRING_MATCHER__MATCH_PATTERN_EXACT;
        matcher->exact = fuse_message_text(origin);
        return matcher;
    }
    matcher->match_pattern_case =
        ENVOY__TYPE__MATCHER__V3__STRING_MATCHER__MATCH_PATTERN_SAFE_REGEX;
    matcher->safe_regex = MATCHER_NEW(arena, regex_matcher);
    matcher->safe_regex->regex = fuse_message_text(fuse_http_filters_origin(origin, arena));
    return matcher;
}

static const ProtobufCMessage *cors_of(const struct fuse_cors *cors, struct chassis_arena *arena)
{
    FILTER(Cors__V3__CorsPolicy) *policy = FILTER_NEW(arena, cors__v3__cors_policy);
    policy->n_allow_origin_string_match = cors->n_origins;
    policy->allow_origin_string_match =
        chassis_arena_alloc(arena, cors->n_origins * sizeof(void *));
    for (unsigned i = 0; i < cors->n_origins; i++) {
        policy->allow_origin_string_match[i] = origin_of(cors->origins[i], arena);
    }
    policy->allow_methods = fuse_message_text(cors->methods);
    policy->allow_headers = fuse_message_text(cors->headers);
    policy->expose_headers = fuse_message_text(cors->expose_headers);
    policy->max_age = chassis_arena_printf(arena, "%llu", (unsigned long long)cors->max_age_s);
    policy->allow_credentials = cors->credentials ? fuse_message_true(arena) : NULL;
    policy->forward_not_matching_preflights = fuse_message_true(arena);
    policy->forward_not_matching_preflights->value = false;
    return &policy->base;
}

/* A descriptor without a value gets a bucket for each value. Requests without one share the
 * route's bucket. */
static void limit_by_key(FILTER(LocalRatelimit__V3__LocalRateLimit) * to,
                         const struct fuse_rate_limit *limit, struct chassis_arena *arena)
{
    ROUTE(RateLimit__Action) *action = ROUTE_NEW(arena, rate_limit__action);
    Envoy__Extensions__Common__Ratelimit__V3__RateLimitDescriptor__Entry *entry =
        ENVOY_NEW(arena, extensions__common__ratelimit__v3__rate_limit_descriptor__entry);
    if (limit->key == FUSE_RATE_BY_ADDRESS) {
        entry->key = fuse_message_text("remote_address");
        action->action_specifier_case =
            ENVOY__CONFIG__ROUTE__V3__RATE_LIMIT__ACTION__ACTION_SPECIFIER_REMOTE_ADDRESS;
        action->remote_address = ROUTE_NEW(arena, rate_limit__action__remote_address);
    } else {
        entry->key = fuse_message_text("header");
        action->action_specifier_case =
            ENVOY__CONFIG__ROUTE__V3__RATE_LIMIT__ACTION__ACTION_SPECIFIER_REQUEST_HEADERS;
        action->request_headers = ROUTE_NEW(arena, rate_limit__action__request_headers);
        action->request_headers->header_name = fuse_message_text(limit->header);
        action->request_headers->descriptor_key = entry->key;
    }
    ROUTE(RateLimit) *actions = ROUTE_NEW(arena, rate_limit);
    actions->n_actions = 1;
    actions->actions = fuse_message_list(arena, action);
    Envoy__Extensions__Common__Ratelimit__V3__LocalRateLimitDescriptor *descriptor =
        ENVOY_NEW(arena, extensions__common__ratelimit__v3__local_rate_limit_descriptor);
    descriptor->n_entries = 1;
    descriptor->entries = fuse_message_list(arena, entry);
    descriptor->token_bucket = to->token_bucket;
    to->n_rate_limits = to->n_descriptors = 1;
    to->rate_limits = fuse_message_list(arena, actions);
    to->descriptors = fuse_message_list(arena, descriptor);
    to->always_consume_default_token_bucket = fuse_message_true(arena);
    to->always_consume_default_token_bucket->value = false;
    to->max_dynamic_descriptors = fuse_message_u32(arena, RATE_KEYS_MAX);
}

static const ProtobufCMessage *rate_limit_of(const struct fuse_rate_limit *limit,
                                             struct chassis_arena *arena)
{
    FILTER(LocalRatelimit__V3__LocalRateLimit) *to = idle_rate_limit(arena);
    const char *after =
        chassis_arena_printf(arena, "%llu", (unsigned long long)fuse_retry_after_s(limit));
    to->token_bucket = ENVOY_NEW(arena, type__v3__token_bucket);
    to->token_bucket->max_tokens = limit->requests;
    to->token_bucket->tokens_per_fill = fuse_message_u32(arena, limit->requests);
    to->token_bucket->fill_interval = fuse_message_ms(arena, limit->per_ms);
    to->filter_enabled = to->filter_enforced = fuse_message_share(arena, ALL);
    to->n_response_headers_to_add = 1;
    to->response_headers_to_add =
        fuse_message_list(arena, fuse_message_header(arena, "retry-after", after, true));
    if (limit->key != FUSE_RATE_OF_ALL) {
        limit_by_key(to, limit, arena);
    }
    return &to->base;
}

static Envoy__Type__Http__V3__CookieAttribute *attribute_of(const char *name, const char *value,
                                                            struct chassis_arena *arena)
{
    Envoy__Type__Http__V3__CookieAttribute *attribute =
        ENVOY_NEW(arena, type__http__v3__cookie_attribute);
    attribute->name = fuse_message_text(name);
    attribute->value = fuse_message_text(value);
    return attribute;
}

/* Envoy adds HttpOnly itself. */
static const ProtobufCMessage *sticky_of(const struct fuse_sticky *sticky, bool tls,
                                         struct chassis_arena *arena)
{
    Envoy__Type__Http__V3__Cookie *cookie = ENVOY_NEW(arena, type__http__v3__cookie);
    cookie->name = fuse_message_text(sticky->cookie);
    cookie->ttl = fuse_message_ms(arena, sticky->max_age_s * 1000);
    cookie->path = fuse_message_text("/");
    cookie->attributes = chassis_arena_alloc(arena, 2 * sizeof(void *));
    cookie->attributes[cookie->n_attributes++] = attribute_of("SameSite", "Lax", arena);
    if (tls) {
        cookie->attributes[cookie->n_attributes++] = attribute_of("Secure", "", arena);
    }
    Envoy__Extensions__Http__StatefulSession__Cookie__V3__CookieBasedSessionState *state =
        ENVOY_NEW(arena,
                  extensions__http__stateful_session__cookie__v3__cookie_based_session_state);
    state->cookie = cookie;
    FILTER(StatefulSession__V3__StatefulSessionPerRoute) *to =
        FILTER_NEW(arena, stateful_session__v3__stateful_session_per_route);
    to->override_case =
        ENVOY__EXTENSIONS__FILTERS__HTTP__STATEFUL_SESSION__V3__STATEFUL_SESSION_PER_ROUTE__OVERRIDE_STATEFUL_SESSION;
    to->stateful_session = FILTER_NEW(arena, stateful_session__v3__stateful_session);
    to->stateful_session->session_state =
        extension_of("envoy.http.stateful_session.cookie", &state->base, arena);
    return &to->base;
}

/* That the overrides of responses are present turns compression on. */
static const ProtobufCMessage *compression_on(struct chassis_arena *arena)
{
    FILTER(Compressor__V3__CompressorPerRoute) *to =
        FILTER_NEW(arena, compressor__v3__compressor_per_route);
    to->override_case =
        ENVOY__EXTENSIONS__FILTERS__HTTP__COMPRESSOR__V3__COMPRESSOR_PER_ROUTE__OVERRIDE_OVERRIDES;
    to->overrides = FILTER_NEW(arena, compressor__v3__compressor_overrides);
    to->overrides->response_direction_config =
        FILTER_NEW(arena, compressor__v3__response_direction_overrides);
    return &to->base;
}

void fuse_http_filters_configure(ROUTE(Route) * to, const struct fuse_route *route,
                                 const struct fuse_socket_listener *listener,
                                 struct fuse_header_names removed, struct chassis_arena *arena)
{
    bool tls = fuse_listener_has_tls(listener);
    const struct fuse_filters *f = route->filters;
    const ProtobufCMessage *configs[N_FILTERS] = {
        f->n_allowed != 0 ? fuse_allowed_of_route(f, listener, arena) : NULL,
        f->cors.n_origins != 0 ? cors_of(&f->cors, arena) : NULL,
        f->rate_limit.requests != 0 ? rate_limit_of(&f->rate_limit, arena) : NULL,
        f->body_bytes_max != 0 ? fuse_body_limit_of(f->body_bytes_max, arena) : NULL,
        fuse_auth_removals(f->auth, removed, arena),
        f->auth != NULL ? fuse_auth_of_route(route, arena) : NULL,
        f->sticky.cookie[0] != '\0' ? sticky_of(&f->sticky, tls, arena) : NULL,
        f->compress ? compression_on(arena) : NULL};
    to->typed_per_filter_config = chassis_arena_alloc(arena, N_FILTERS * sizeof(void *));
    for (unsigned i = 0; i < N_FILTERS; i++) {
        if (configs[i] != NULL) {
            ROUTE(Route__TypedPerFilterConfigEntry) *entry =
                ROUTE_NEW(arena, route__typed_per_filter_config_entry);
            entry->key = fuse_message_text(names[i]);
            entry->value = fuse_message_any(arena, configs[i]);
            to->typed_per_filter_config[to->n_typed_per_filter_config++] = entry;
        }
    }
}
