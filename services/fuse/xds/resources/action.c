#include "base/assert.h"
#include "envoy/extensions/retry/host/previous_hosts/v3/previous_hosts.pb-c.h"
#include "fuse/xds/resources/filters.h"
#include "fuse/xds/resources/names.h"

#include <string.h>

/* Envoy's names for the bits of fuse_retry.on, in the order of draft.routing.v1.RetryOn. */
static const char *const retry_words[] = {
    NULL,
    "connect-failure",
    "reset",
    "gateway-error",
    "5xx",
    "cancelled",
    "deadline-exceeded",
    "internal",
    "resource-exhausted",
    "unavailable",
    "retriable-status-codes",
};

Google__Protobuf__Any *fuse_action_avoid_tried(struct chassis_arena *arena)
{
    return fuse_message_any(
        arena,
        ENVOY_NEW(arena, extensions__retry__host__previous_hosts__v3__previous_hosts_predicate));
}

static void retry_elsewhere(ROUTE(RetryPolicy) * policy, struct chassis_arena *arena)
{
    ROUTE(RetryPolicy__RetryHostPredicate) *other =
        ROUTE_NEW(arena, retry_policy__retry_host_predicate);
    other->name = fuse_message_text(FUSE_OTHER_HOST);
    other->config_type_case =
        ENVOY__CONFIG__ROUTE__V3__RETRY_POLICY__RETRY_HOST_PREDICATE__CONFIG_TYPE_TYPED_CONFIG;
    other->typed_config = fuse_action_avoid_tried(arena);
    policy->n_retry_host_predicate = 1;
    policy->retry_host_predicate = fuse_message_list(arena, other);
    policy->host_selection_retry_max_attempts = FUSE_HOST_DRAWS;
}

/* A proxy can always retry after a connection failure. Nor has a refused stream of HTTP/2 run, such
 * as one that crosses the GOAWAY of an idle connection. */
static ROUTE(RetryPolicy) * retry_of(const struct fuse_retry *retry, enum fuse_audience audience,
                                     bool side_effects, struct chassis_arena *arena)
{
    ROUTE(RetryPolicy) *policy = ROUTE_NEW(arena, retry_policy);
    struct chassis_buf words = {0};
    uint32_t on = retry->on | (audience == FUSE_FOR_ENVOY ? FUSE_RETRY_CONNECT : 0);
    on &= side_effects ? ~(uint32_t)FUSE_RETRY_SENT : UINT32_MAX;
    for (size_t i = 1; i < sizeof retry_words / sizeof *retry_words; i++) {
        if (on & 1U << i) {
            chassis_buf_append_str(&words, words.len != 0 ? "," : "");
            chassis_buf_append_str(&words, retry_words[i]);
        }
    }
    chassis_buf_append_str(&words, audience == FUSE_FOR_ENVOY ? ",refused-stream" : "");
    policy->retry_on =
        chassis_arena_strndup(arena, words.len != 0 ? (char *)words.data : "", words.len);
    chassis_buf_fini(&words);
    policy->retriable_status_codes =
        chassis_arena_alloc(arena, FUSE_RETRY_STATUSES * sizeof(uint32_t));
    for (unsigned i = 0; i < FUSE_RETRY_STATUSES && (on & FUSE_RETRY_CODES) != 0; i++) {
        if ((retry->codes >> i & 1) != 0) {
            policy->retriable_status_codes[policy->n_retriable_status_codes++] =
                fuse_retry_statuses[i];
        }
    }
    policy->num_retries = fuse_message_u32(arena, retry->retries);
    if (retry->per_try_timeout_ms != 0) {
        policy->per_try_timeout = fuse_message_ms(arena, retry->per_try_timeout_ms);
    }
    if (retry->backoff_base_ms != 0 || retry->backoff_max_ms != 0) {
        enum { BASE_MS = 25 };
        uint64_t base = retry->backoff_base_ms != 0 ? retry->backoff_base_ms : BASE_MS;
        uint64_t most = retry->backoff_max_ms != 0 ? retry->backoff_max_ms : 10 * base;
        policy->retry_back_off = ROUTE_NEW(arena, retry_policy__retry_back_off);
        policy->retry_back_off->base_interval = fuse_message_ms(arena, base < most ? base : most);
        policy->retry_back_off->max_interval = fuse_message_ms(arena, most);
    }
    if (audience == FUSE_FOR_ENVOY) {
        retry_elsewhere(policy, arena);
    }
    return policy;
}

ROUTE(RetryPolicy) * fuse_action_retry_connections(struct chassis_arena *arena)
{
    return retry_of(&(struct fuse_retry){.retries = FUSE_CONNECT_RETRIES}, FUSE_FOR_ENVOY, false,
                    arena);
}

/* A proxyless client is the only source on its channel, so the channel is the key. */
static void hash_by_source(ROUTE(RouteAction__HashPolicy) * policy, enum fuse_audience audience,
                           struct chassis_arena *arena)
{
    if (audience == FUSE_FOR_PROXYLESS) {
        policy->policy_specifier_case =
            ENVOY__CONFIG__ROUTE__V3__ROUTE_ACTION__HASH_POLICY__POLICY_SPECIFIER_FILTER_STATE;
        policy->filter_state = ROUTE_NEW(arena, route_action__hash_policy__filter_state);
        policy->filter_state->key = fuse_message_text("io.grpc.channel_id");
        return;
    }
    policy->policy_specifier_case =
        ENVOY__CONFIG__ROUTE__V3__ROUTE_ACTION__HASH_POLICY__POLICY_SPECIFIER_CONNECTION_PROPERTIES;
    policy->connection_properties =
        ROUTE_NEW(arena, route_action__hash_policy__connection_properties);
    policy->connection_properties->source_ip = true;
}

static void add_hash(ROUTE(RouteAction) * action, const struct fuse_route *route,
                     enum fuse_audience audience, struct chassis_arena *arena)
{
    if (route->hash_kind == FUSE_HASH_NONE) {
        return;
    }
    ROUTE(RouteAction__HashPolicy) *policy = ROUTE_NEW(arena, route_action__hash_policy);
    switch (route->hash_kind) {
    case FUSE_HASH_NONE:
        break;
    case FUSE_HASH_HEADER:
        policy->policy_specifier_case =
            ENVOY__CONFIG__ROUTE__V3__ROUTE_ACTION__HASH_POLICY__POLICY_SPECIFIER_HEADER;
        policy->header = ROUTE_NEW(arena, route_action__hash_policy__header);
        policy->header->header_name = fuse_message_text(route->hash_name);
        break;
    case FUSE_HASH_COOKIE:
        policy->policy_specifier_case =
            ENVOY__CONFIG__ROUTE__V3__ROUTE_ACTION__HASH_POLICY__POLICY_SPECIFIER_COOKIE;
        policy->cookie = ROUTE_NEW(arena, route_action__hash_policy__cookie);
        policy->cookie->name = fuse_message_text(route->hash_name);
        break;
    case FUSE_HASH_SOURCE_ADDRESS:
        hash_by_source(policy, audience, arena);
        break;
    case FUSE_HASH_QUERY:
        policy->policy_specifier_case =
            ENVOY__CONFIG__ROUTE__V3__ROUTE_ACTION__HASH_POLICY__POLICY_SPECIFIER_QUERY_PARAMETER;
        policy->query_parameter = ROUTE_NEW(arena, route_action__hash_policy__query_parameter);
        policy->query_parameter->name = fuse_message_text(route->hash_name);
        break;
    }
    action->n_hash_policy = 1;
    action->hash_policy = fuse_message_list(arena, policy);
}

static void split(ROUTE(RouteAction) * action, const struct fuse_route *route,
                  enum fuse_audience audience, struct chassis_arena *arena)
{
    ROUTE(WeightedCluster) *split = ROUTE_NEW(arena, weighted_cluster);
    split->clusters = chassis_arena_alloc(arena, route->n_targets * sizeof *split->clusters);
    CHASSIS_ASSERT(split->clusters != NULL);
    uint32_t sum = 0;
    for (unsigned i = 0; i < route->n_targets; i++) {
        if (!fuse_target_is_used(route, i)) {
            continue;
        }
        ROUTE(WeightedCluster__ClusterWeight) *cluster =
            ROUTE_NEW(arena, weighted_cluster__cluster_weight);
        cluster->name = fuse_message_text(fuse_cluster_name(route, i, arena));
        cluster->weight = fuse_message_u32(arena, route->targets[i].weight);
        if (audience == FUSE_FOR_ENVOY && route->filters->of_targets != NULL) {
            fuse_filters_target_headers(cluster, &route->filters->of_targets[i], arena);
        }
        sum += route->targets[i].weight;
        split->clusters[split->n_clusters++] = cluster;
    }
    if (audience == FUSE_FOR_PROXYLESS) {
        split->total_weight = fuse_message_u32(arena, sum);
    }
    action->cluster_specifier_case =
        ENVOY__CONFIG__ROUTE__V3__ROUTE_ACTION__CLUSTER_SPECIFIER_WEIGHTED_CLUSTERS;
    action->weighted_clusters = split;
}

/* Envoy's timeout covers the whole response and defaults to 15 s. gRPC clients limit the duration
 * of a stream instead, with no limit by default. */
static void add_timeout(ROUTE(RouteAction) * action, uint64_t timeout_ms,
                        enum fuse_audience audience, struct chassis_arena *arena)
{
    if (audience == FUSE_FOR_ENVOY) {
        action->timeout = fuse_message_ms(arena, timeout_ms);
    } else if (timeout_ms != 0) {
        action->max_stream_duration = ROUTE_NEW(arena, route_action__max_stream_duration);
        action->max_stream_duration->max_stream_duration = fuse_message_ms(arena, timeout_ms);
    }
}

/* Unlike the route's timeout, this one ends when the response begins. A route's retry policy
 * replaces that of its virtual host, so it repeats that one. */
static void limit_attempts(ROUTE(RouteAction) * action, uint64_t timeout_ms,
                           struct chassis_arena *arena)
{
    if (action->retry_policy == NULL) {
        action->retry_policy = fuse_action_retry_connections(arena);
    }
    action->retry_policy->per_try_timeout = fuse_message_ms(arena, timeout_ms);
}

ROUTE(RouteAction) * fuse_action_build(const struct fuse_route *route, enum fuse_audience audience,
                                       bool side_effects, struct chassis_arena *arena)
{
    ROUTE(RouteAction) *action = ROUTE_NEW(arena, route_action);
    if (route->n_targets == 1 && route->filters->of_targets == NULL) {
        action->cluster_specifier_case =
            ENVOY__CONFIG__ROUTE__V3__ROUTE_ACTION__CLUSTER_SPECIFIER_CLUSTER;
        action->cluster = fuse_message_text(fuse_cluster_name(route, 0, arena));
    } else {
        split(action, route, audience, arena);
    }
    action->prefix_rewrite = fuse_message_text(route->prefix_rewrite);
    add_timeout(action, route->timeout_ms, audience, arena);
    if (route->retry.on != 0) {
        action->retry_policy = retry_of(&route->retry, audience, side_effects, arena);
    }
    if (audience == FUSE_FOR_ENVOY && route->attempt_timeout_ms != 0) {
        limit_attempts(action, route->attempt_timeout_ms, arena);
    }
    if (audience == FUSE_FOR_ENVOY) {
        fuse_filters_of_action(action, route, arena);
    }
    add_hash(action, route, audience, arena);
    return action;
}

ROUTE(RouteAction) *
    fuse_action_copy_for_websocket(const ROUTE(RouteAction) * action, struct chassis_arena *arena)
{
    ROUTE(RouteAction) *copy = ROUTE_NEW(arena, route_action);
    *copy = *action;
    copy->n_request_mirror_policies = 0;
    if (action->cluster_specifier_case ==
        ENVOY__CONFIG__ROUTE__V3__ROUTE_ACTION__CLUSTER_SPECIFIER_CLUSTER) {
        copy->cluster = fuse_message_text(fuse_websocket_cluster_name(action->cluster, arena));
        return copy;
    }
    ROUTE(WeightedCluster) *split = copy->weighted_clusters = ROUTE_NEW(arena, weighted_cluster);
    split->n_clusters = action->weighted_clusters->n_clusters;
    split->clusters = chassis_arena_alloc(arena, split->n_clusters * sizeof(void *));
    for (size_t i = 0; i < split->n_clusters; i++) {
        ROUTE(WeightedCluster__ClusterWeight) *cluster =
            ROUTE_NEW(arena, weighted_cluster__cluster_weight);
        *cluster = *action->weighted_clusters->clusters[i];
        cluster->name = fuse_message_text(fuse_websocket_cluster_name(cluster->name, arena));
        split->clusters[i] = cluster;
    }
    return copy;
}
