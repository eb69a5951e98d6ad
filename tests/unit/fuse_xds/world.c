#include "world.h"

#include "envoy/config/cluster/v3/cluster.pb-c.h"
#include "envoy/config/listener/v3/listener.pb-c.h"
#include "envoy/extensions/access_loggers/file/v3/file.pb-c.h"
#include "envoy/extensions/access_loggers/stream/v3/stream.pb-c.h"
#include "envoy/extensions/retry/host/previous_hosts/v3/previous_hosts.pb-c.h"
#include "envoy/extensions/compression/gzip/compressor/v3/gzip.pb-c.h"
#include "envoy/extensions/filters/http/buffer/v3/buffer.pb-c.h"
#include "envoy/extensions/filters/http/rbac/v3/rbac.pb-c.h"
#include "envoy/extensions/filters/http/compressor/v3/compressor.pb-c.h"
#include "envoy/extensions/filters/http/cors/v3/cors.pb-c.h"
#include "envoy/extensions/filters/http/ext_authz/v3/ext_authz.pb-c.h"
#include "envoy/extensions/filters/http/header_mutation/v3/header_mutation.pb-c.h"
#include "envoy/extensions/filters/http/local_ratelimit/v3/local_rate_limit.pb-c.h"
#include "envoy/extensions/filters/http/stateful_session/v3/stateful_session.pb-c.h"
#include "envoy/extensions/http/stateful_session/cookie/v3/cookie.pb-c.h"
#include "envoy/extensions/filters/http/router/v3/router.pb-c.h"
#include "envoy/extensions/filters/network/http_connection_manager/v3/http_connection_manager.pb-c.h"
#include "envoy/extensions/http/early_header_mutation/header_mutation/v3/header_mutation.pb-c.h"
#include "envoy/extensions/transport_sockets/tls/v3/tls.pb-c.h"
#include "envoy/extensions/upstreams/http/v3/http_protocol_options.pb-c.h"
#include "proto/message.h"
#include "unit/fuse/json.h"

#include <chassis/message.h>

static const ProtobufCMessageDescriptor *const descriptors[FUSE_N_TYPES] = {
    [FUSE_CLUSTER] = &envoy__config__cluster__v3__cluster__descriptor,
    [FUSE_ENDPOINTS] = &envoy__config__endpoint__v3__cluster_load_assignment__descriptor,
    [FUSE_LISTENER] = &envoy__config__listener__v3__listener__descriptor,
    [FUSE_ROUTES] = &envoy__config__route__v3__route_configuration__descriptor,
    [FUSE_SECRET] = &envoy__extensions__transport_sockets__tls__v3__secret__descriptor,
};
static const ProtobufCMessageDescriptor *const inside_any[] = {
    &envoy__extensions__access_loggers__file__v3__file_access_log__descriptor,
    &envoy__extensions__access_loggers__stream__v3__stdout_access_log__descriptor,
    &envoy__extensions__retry__host__previous_hosts__v3__previous_hosts_predicate__descriptor,
    &envoy__extensions__compression__gzip__compressor__v3__gzip__descriptor,
    &envoy__extensions__filters__http__compressor__v3__compressor__descriptor,
    &envoy__extensions__filters__http__compressor__v3__compressor_per_route__descriptor,
    &envoy__extensions__filters__http__buffer__v3__buffer__descriptor,
    &envoy__extensions__filters__http__buffer__v3__buffer_per_route__descriptor,
    &envoy__extensions__filters__http__rbac__v3__rbac__descriptor,
    &envoy__extensions__filters__http__rbac__v3__rbacper_route__descriptor,
    &envoy__extensions__filters__http__cors__v3__cors__descriptor,
    &envoy__extensions__filters__http__cors__v3__cors_policy__descriptor,
    &envoy__extensions__filters__http__ext_authz__v3__ext_authz__descriptor,
    &envoy__extensions__filters__http__ext_authz__v3__ext_authz_per_route__descriptor,
    &envoy__extensions__filters__http__header_mutation__v3__header_mutation__descriptor,
    &envoy__extensions__filters__http__header_mutation__v3__header_mutation_per_route__descriptor,
    &envoy__extensions__filters__http__local_ratelimit__v3__local_rate_limit__descriptor,
    &envoy__extensions__filters__http__stateful_session__v3__stateful_session__descriptor,
    &envoy__extensions__filters__http__stateful_session__v3__stateful_session_per_route__descriptor,
    &envoy__extensions__http__stateful_session__cookie__v3__cookie_based_session_state__descriptor,
    &envoy__extensions__filters__http__router__v3__router__descriptor,
    &envoy__extensions__filters__network__http_connection_manager__v3__http_connection_manager__descriptor,
    &envoy__extensions__transport_sockets__tls__v3__downstream_tls_context__descriptor,
    &envoy__extensions__transport_sockets__tls__v3__upstream_tls_context__descriptor,
    &envoy__extensions__http__early_header_mutation__header_mutation__v3__header_mutation__descriptor,
    &envoy__extensions__upstreams__http__v3__http_protocol_options__descriptor,
};

static const char *const core[] = {"core"}, *const front[] = {"front"};
static const struct fuse_socket_listener listeners[] = {
    {.name = "default", .address = "0.0.0.0", .port = 10000},
    {.name = "tls", .address = "::", .port = 10443, .secrets = front, .n_secrets = 1},
    {.name = "elsewhere", .address = "0.0.0.0", .port = 10001, .groups = core, .n_groups = 1},
};
static struct fuse_secret_files secrets[2];
struct world world;

int world_set_up(void **state)
{
    world.revision = 0;
    secrets[0] = (struct fuse_secret_files){
        .name = "front",
        .certificate = V("CERTIFICATE"),
        .key = V("KEY"),
        .ca = V("CA"),
        .revision = 7,
    };
    secrets[1] = secrets[0];
    secrets[1].name = "plain";
    secrets[1].ca = chassis_view(NULL, 0);
    world.model = fuse_model_new();
    world.snapshot = fuse_snapshot_new(world.model, "edge");
    world.statics = (struct fuse_statics){.listeners = listeners,
                                          .n_listeners = TEST_COUNT(listeners),
                                          .secrets = secrets,
                                          .n_secrets = TEST_COUNT(secrets)};
    world.source = (struct fuse_resource_source){world.snapshot, &world.statics};
    return 0;
}

int world_tear_down(void **state)
{
    fuse_snapshot_free(world.snapshot);
    fuse_model_free(world.model);
    return 0;
}

void world_put(uint64_t version, const struct fuse_route *from)
{
    static const struct fuse_target echo = {.service = "echo", .host = "", .weight = 1};
    struct fuse_route full = *from;
    if (full.n_targets == 0) {
        full.targets = &echo;
        full.n_targets = 1;
        full.http2 = true;
    }
    if (full.path == NULL) {
        full.path_kind = FUSE_PATH_PREFIX;
        full.path = "/";
    }
    full.host = full.host != NULL ? full.host : "*";
    struct fuse_route *route = fuse_route_new(&full);
    fuse_model_put_route(world.model, route, version, version, 0, "somebody");
    fuse_route_unref(route);
}

void world_put_json(uint64_t version, const char *json)
{
    struct fuse_route *route = json_accepted(json);
    fuse_model_put_route(world.model, route, version, version, 0, "somebody");
    fuse_route_unref(route);
}

void world_instance(uint64_t revision, const char *service, const char *pid,
                    const char *rpc_address, const char *http_address)
{
    fixture_instance(world.model, revision, .pid = pid, .service = service,
                     .rpc_address = rpc_address, .http_address = http_address);
}

bool world_exists(enum fuse_type type, const char *name)
{
    struct chassis_buf *out = test_buf();
    uint64_t revision;
    bool exists = fuse_resource_build(&world.source, type, name, out, &revision);
    assert_true(exists || out->len == 0);
    return exists;
}

struct chassis_view world_bytes(enum fuse_type type, const char *name)
{
    struct chassis_buf *out = test_buf();
    if (!fuse_resource_build(&world.source, type, name, out, &world.revision)) {
        fail_msg("there is no %s '%s'", fuse_type_urls[type], name);
    }
    return chassis_buf_view(out);
}

static const char *json_of(const ProtobufCMessageDescriptor *type, struct chassis_view bytes)
{
    struct chassis_type_registry *types = chassis_type_registry_new();
    for (unsigned i = 0; i < TEST_COUNT(inside_any); i++) {
        chassis_type_registry_add(types, inside_any[i]);
    }
    struct chassis_buf *out = test_buf();
    struct chassis_error err = {0};
    if (chassis_json_print_bytes(type, bytes, types, out, &err) != 0) {
        fail_msg("%s", err.text);
    }
    chassis_type_registry_free(types);
    return (const char *)out->data;
}

const char *world_json(enum fuse_type type, const char *name)
{
    return json_of(descriptors[type], world_bytes(type, name));
}

const char *world_cluster_json(struct chassis_view bytes)
{
    return json_of(descriptors[FUSE_CLUSTER], bytes);
}

Envoy__Config__Route__V3__Route *world_route_of(const char *configuration, size_t h, size_t i)
{
    void *message;
    struct chassis_error err = {0};
    if (chassis_decode(descriptors[FUSE_ROUTES], world_bytes(FUSE_ROUTES, configuration),
                       test_arena(), &message, &err) != 0) {
        fail_msg("%s", err.text);
    }
    Envoy__Config__Route__V3__RouteConfiguration *decoded = message;
    assert_true(h < decoded->n_virtual_hosts);
    i += strncmp(configuration, "listener/", 9) == 0 ? 2 : 0; /* invalid hosts, and dots */
    for (size_t k = 0; k < decoded->virtual_hosts[h]->n_routes; k++) {
        Envoy__Config__Route__V3__Route *route = decoded->virtual_hosts[h]->routes[k];
        size_t n = route->match->n_headers;
        if ((n == 0 || strcmp(route->match->headers[n - 1]->name, "upgrade") != 0) && i-- == 0) {
            return route;
        }
    }
    fail_msg("'%s' has too few routes", configuration);
    return NULL;
}

static const char *message_json(const ProtobufCMessage *message)
{
    struct chassis_buf *bytes = test_buf();
    chassis_encode(message, bytes);
    return json_of(message->descriptor, chassis_buf_view(bytes));
}

const char *world_match(const char *configuration, size_t h, size_t i)
{
    return message_json(&world_route_of(configuration, h, i)->match->base);
}

const char *world_action(const char *configuration, size_t h, size_t i)
{
    return message_json(&world_route_of(configuration, h, i)->route->base);
}
