/* Clusters: how a proxy finds the endpoints of a target, and which policies it applies. */
#include "envoy/config/cluster/v3/cluster.pb-c.h"
#include "base/assert.h"
#include "envoy/extensions/upstreams/http/v3/http_protocol_options.pb-c.h"
#include "fuse/control_plane/filters.h"
#include "fuse/xds/resources/message.h"
#include "fuse/xds/resources/names.h"
#include "fuse/xds/resources/part.h"
#include "fuse/xds/resources/tls.h"
#include "proto/wire.h"

#include <chassis/message.h>

/* Endpoints come by EDS, under the name of the cluster without policies. */
static void discover_by_eds(CLUSTER(Cluster) * cluster, const char *endpoints,
                            struct chassis_arena *arena)
{
    CLUSTER(Cluster__EdsClusterConfig) *eds = CLUSTER_NEW(arena, cluster__eds_cluster_config);
    eds->eds_config = fuse_message_ads(arena);
    if (strcmp(endpoints, cluster->name) != 0) {
        eds->service_name = fuse_message_text(endpoints);
    }
    cluster->eds_cluster_config = eds;
    cluster->type = ENVOY__CONFIG__CLUSTER__V3__CLUSTER__DISCOVERY_TYPE__EDS;
}

bool fuse_cluster_endpoints(struct chassis_view cluster, struct chassis_view *ret_name)
{
    enum { NAME = 1, EDS_CONFIG = 3, SERVICE_NAME = 2 }; /* fields of Cluster, EdsClusterConfig */
    struct chassis_view name = {0}, eds = {0};
    struct wire_field field;
    for (const uint8_t *p = cluster.data, *end = wire_end(cluster); p < end;) {
        p = wire_next(p, end, &field);
        CHASSIS_ASSERT(p != NULL); /* our own encoding */
        name = field.number == NAME ? field.bytes : name;
        eds = field.number == EDS_CONFIG ? field.bytes : eds;
    }
    for (const uint8_t *p = eds.data, *end = wire_end(eds); p < end;) {
        p = wire_next(p, end, &field);
        CHASSIS_ASSERT(p != NULL);
        name = field.number == SERVICE_NAME ? field.bytes : name;
    }
    *ret_name = name;
    return eds.len != 0;
}

/* The proxy asks DNS itself: one endpoint, by name. */
static void discover_by_dns(CLUSTER(Cluster) * cluster, const char *host, uint16_t port,
                            struct chassis_arena *arena)
{
    ENDPOINT(Endpoint) *endpoint = ENDPOINT_NEW(arena, endpoint);
    endpoint->address = fuse_message_address(arena, host, port);
    ENDPOINT(LbEndpoint) *lb = ENDPOINT_NEW(arena, lb_endpoint);
    lb->host_identifier_case = ENVOY__CONFIG__ENDPOINT__V3__LB_ENDPOINT__HOST_IDENTIFIER_ENDPOINT;
    lb->endpoint = endpoint;
    ENDPOINT(LocalityLbEndpoints) *locality = ENDPOINT_NEW(arena, locality_lb_endpoints);
    locality->n_lb_endpoints = 1;
    locality->lb_endpoints = fuse_message_list(arena, lb);
    ENDPOINT(ClusterLoadAssignment) *assignment = ENDPOINT_NEW(arena, cluster_load_assignment);
    assignment->cluster_name = cluster->name;
    assignment->n_endpoints = 1;
    assignment->endpoints = fuse_message_list(arena, locality);
    cluster->load_assignment = assignment;
    cluster->type = ENVOY__CONFIG__CLUSTER__V3__CLUSTER__DISCOVERY_TYPE__LOGICAL_DNS;
    cluster->dns_lookup_family =
        ENVOY__CONFIG__CLUSTER__V3__CLUSTER__DNS_LOOKUP_FAMILY__V4_PREFERRED;
}

/* A request is lost if the target closes an idle connection of HTTP/1.1 just then, and it cannot be
 * repeated, because it may have run. So Envoy closes first: gunicorn waits 2 s, and Node 5 s. */
static void choose_protocol(CLUSTER(Cluster) * cluster, bool http2, struct chassis_arena *arena)
{
    enum { IDLE_MS = 1000 };
    UPSTREAM(HttpProtocolOptions__ExplicitHttpConfig) *config =
        UPSTREAM_NEW(arena, http_protocol_options__explicit_http_config);
    UPSTREAM(HttpProtocolOptions) *options = UPSTREAM_NEW(arena, http_protocol_options);
    if (http2) {
        config->protocol_config_case =
            ENVOY__EXTENSIONS__UPSTREAMS__HTTP__V3__HTTP_PROTOCOL_OPTIONS__EXPLICIT_HTTP_CONFIG__PROTOCOL_CONFIG_HTTP2_PROTOCOL_OPTIONS;
        config->http2_protocol_options = fuse_message_http2(arena);
    } else {
        config->protocol_config_case =
            ENVOY__EXTENSIONS__UPSTREAMS__HTTP__V3__HTTP_PROTOCOL_OPTIONS__EXPLICIT_HTTP_CONFIG__PROTOCOL_CONFIG_HTTP_PROTOCOL_OPTIONS;
        config->http_protocol_options = CORE_NEW(arena, http1_protocol_options);
        options->common_http_protocol_options = CORE_NEW(arena, http_protocol_options);
        options->common_http_protocol_options->idle_timeout = fuse_message_ms(arena, IDLE_MS);
    }
    options->upstream_protocol_options_case =
        ENVOY__EXTENSIONS__UPSTREAMS__HTTP__V3__HTTP_PROTOCOL_OPTIONS__UPSTREAM_PROTOCOL_OPTIONS_EXPLICIT_HTTP_CONFIG;
    options->explicit_http_config = config;
    CLUSTER(Cluster__TypedExtensionProtocolOptionsEntry) *entry =
        CLUSTER_NEW(arena, cluster__typed_extension_protocol_options_entry);
    entry->key = fuse_message_text(options->base.descriptor->name);
    entry->value = fuse_message_any(arena, &options->base);
    cluster->n_typed_extension_protocol_options = 1;
    cluster->typed_extension_protocol_options = fuse_message_list(arena, entry);
}

/* Finds an instance whose machine has vanished, as fast as HAProxy does. */
static void keep_alive(CLUSTER(Cluster) * cluster, struct chassis_arena *arena)
{
    CORE(TcpKeepalive) *keepalive = CORE_NEW(arena, tcp_keepalive);
    keepalive->keepalive_time = fuse_message_u32(arena, FUSE_KEEPALIVE_IDLE_S);
    keepalive->keepalive_interval = fuse_message_u32(arena, FUSE_KEEPALIVE_INTERVAL_S);
    keepalive->keepalive_probes = fuse_message_u32(arena, FUSE_KEEPALIVE_PROBES);
    cluster->upstream_connection_options = CLUSTER_NEW(arena, upstream_connection_options);
    cluster->upstream_connection_options->tcp_keepalive = keepalive;
}

/* HAProxy limits only what the route limits. Envoy's defaults are 1,024, and 3 for retries. */
static Google__Protobuf__UInt32Value *limit(struct chassis_arena *arena, uint32_t value)
{
    return fuse_message_u32(arena, value != 0 ? value : INT32_MAX);
}

static void break_circuit(CLUSTER(Cluster) * cluster, const struct fuse_breaker *breaker,
                          struct chassis_arena *arena)
{
    CLUSTER(CircuitBreakers__Thresholds) *thresholds =
        CLUSTER_NEW(arena, circuit_breakers__thresholds);
    thresholds->max_connections = limit(arena, breaker->max_connections);
    thresholds->max_pending_requests = limit(arena, breaker->max_pending_requests);
    thresholds->max_requests = limit(arena, breaker->max_requests);
    thresholds->max_retries = limit(arena, breaker->max_retries);
    cluster->circuit_breakers = CLUSTER_NEW(arena, circuit_breakers);
    cluster->circuit_breakers->n_thresholds = 1;
    cluster->circuit_breakers->thresholds = fuse_message_list(arena, thresholds);
}

/* Only consecutive errors count, so success-rate detection, which is on by default, is disabled.
 * One instance may always be ejected, because 10 % of nine would be none. */
static void detect_outliers(CLUSTER(Cluster) * cluster, const struct fuse_outlier *outlier,
                            struct chassis_arena *arena)
{
    CLUSTER(OutlierDetection) *detection = CLUSTER_NEW(arena, outlier_detection);
    detection->consecutive_5xx = fuse_message_u32(arena, outlier->consecutive_errors);
    detection->interval = fuse_message_ms(arena, outlier->interval_ms);
    detection->base_ejection_time = fuse_message_ms(arena, outlier->base_ejection_ms);
    detection->max_ejection_percent = fuse_message_u32(arena, outlier->max_ejection_percent);
    detection->enforcing_success_rate = fuse_message_u32(arena, 0);
    detection->always_eject_one_host = fuse_message_true(arena);
    cluster->outlier_detection = detection;
}

static void apply_policies(CLUSTER(Cluster) * cluster, const struct fuse_route *route,
                           struct chassis_arena *arena)
{
    if (route->hash_kind != FUSE_HASH_NONE) {
        cluster->lb_policy = ENVOY__CONFIG__CLUSTER__V3__CLUSTER__LB_POLICY__RING_HASH;
    }
    if (route->outlier.set) {
        detect_outliers(cluster, &route->outlier, arena);
    }
}

/* The route that owns this per-route cluster, or NULL. */
static const struct fuse_entry *owner(const struct fuse_resource_source *source,
                                      const struct fuse_cluster_name *name)
{
    const struct fuse_entry *entry = fuse_snapshot_route(source->snapshot, name->route);
    if (entry != NULL && name->websocket &&
        (name->target == FUSE_AUTH_TARGET || !fuse_route_has_websocket_clusters(entry->route))) {
        return NULL;
    }
    if (entry != NULL && name->target == FUSE_AUTH_TARGET) {
        const struct fuse_auth *auth = entry->route->filters->auth;
        return auth != NULL && auth->server.tls_name[0] != '\0' ? entry : NULL;
    }
    return entry != NULL && name->target < entry->route->n_targets &&
                   fuse_route_has_policies(entry->route) &&
                   fuse_target_is_used(entry->route, name->target)
               ? entry
               : NULL;
}

bool fuse_cluster_build(const struct fuse_resource_source *source, const char *name,
                        struct chassis_arena *arena, struct chassis_buf *out,
                        uint64_t *ret_revision)
{
    struct fuse_cluster_name parsed;
    if (!fuse_cluster_parse(fuse_snapshot_model(source->snapshot), name, arena, &parsed)) {
        return false;
    }
    CLUSTER(Cluster) *cluster = CLUSTER_NEW(arena, cluster);
    cluster->name = fuse_message_text(name);
    cluster->cluster_discovery_type_case =
        ENVOY__CONFIG__CLUSTER__V3__CLUSTER__CLUSTER_DISCOVERY_TYPE_TYPE;
    uint64_t revision = 0; /* a shared cluster changes only with its instances' TLS names */
    const struct fuse_target *target = &(struct fuse_target){
        .service = parsed.service != NULL ? parsed.service : "", .host = "", .tls_name = ""};
    const struct fuse_breaker *breaker = &(struct fuse_breaker){0};
    const char *endpoints =
        parsed.websocket ? chassis_arena_strndup(arena, name, (size_t)(strrchr(name, '/') - name))
                         : name;
    if (parsed.kind == FUSE_CLUSTER_OF_ROUTE) {
        const struct fuse_entry *entry = owner(source, &parsed);
        if (entry == NULL) {
            return false;
        }
        const struct fuse_auth *auth =
            parsed.target == FUSE_AUTH_TARGET ? entry->route->filters->auth : NULL;
        target = auth != NULL ? &auth->server : &entry->route->targets[parsed.target];
        revision = entry->version;
        parsed.http2 = auth != NULL ? auth->grpc : entry->route->http2;
        parsed.service = target->service[0] != '\0' ? target->service : NULL;
        parsed.host = target->host;
        parsed.port = target->port;
        endpoints = fuse_endpoints_name(target, parsed.http2, arena);
        if (auth == NULL) {
            apply_policies(cluster, entry->route, arena);
            breaker = &entry->route->breaker;
        }
    }
    if (parsed.kind == FUSE_CLUSTER_CLOSED || parsed.service != NULL || fuse_is_ip(parsed.host)) {
        discover_by_eds(cluster, endpoints, arena);
    } else {
        discover_by_dns(cluster, parsed.host, parsed.port, arena);
    }
    choose_protocol(cluster, parsed.http2 && !parsed.websocket, arena);
    break_circuit(cluster, breaker, arena);
    keep_alive(cluster, arena);
    cluster->per_connection_buffer_limit_bytes = fuse_message_u32(arena, FUSE_BUFFER_BYTES);
    fuse_tls_of_cluster(source, target, &parsed, cluster, arena);
    chassis_encode(cluster, out);
    *ret_revision = revision;
    return true;
}
