/* What a proxy is told about the places behind targets: clusters, endpoints, secrets. */
#include "fuse/xds/resources/workaround.h"
#include "world.h"

#define EDS "'edsClusterConfig':{'edsConfig':{'ads':{},'resourceApiVersion':'V3'}"
#define PROTOCOL(options)                                                                          \
    "'typedExtensionProtocolOptions':{'envoy.extensions.upstreams.http.v3.HttpProtocolOptions':"   \
    "{'@type':'type.googleapis.com/"                                                               \
    "envoy.extensions.upstreams.http.v3.HttpProtocolOptions'," options "}}"
#define HTTP1                                                                                      \
    PROTOCOL("'commonHttpProtocolOptions':{'idleTimeout':'1s'},"                                   \
             "'explicitHttpConfig':{'httpProtocolOptions':{}}")
#define HTTP2                                                                                      \
    PROTOCOL("'explicitHttpConfig':{'http2ProtocolOptions':{'initialStreamWindowSize':262144,'"    \
             "initialConnectionWindowSize':2147483647}}")
#define MANY "2147483647"
#define LIMITS(requests, retries)                                                                  \
    "'circuitBreakers':{'thresholds':[{'maxConnections':" MANY ",'maxPendingRequests':" MANY       \
    ",'maxRequests':" requests ",'maxRetries':" retries "}]}"
#define NO_LIMITS LIMITS(MANY, MANY)
#define PROBES                                                                                     \
    "'upstreamConnectionOptions':{'tcpKeepalive':{'keepaliveProbes':3,'keepaliveTime':30,'"        \
    "keepaliveInterval':10}}"
#define BUFFER "'perConnectionBufferLimitBytes':262144,"
#define USUAL  BUFFER NO_LIMITS "," PROBES

static void a_service_is_a_cluster_by_grpc_and_by_http(void **state)
{
    assert_false(world_exists(FUSE_CLUSTER, "echo"));
    world_instance(30, "echo", "p1", "127.0.0.1:9000", "127.0.0.1:9001");
    assert_resource(FUSE_CLUSTER, "echo",
                    "{'name':'echo','type':'EDS'," EDS "}," USUAL "," HTTP2 "}");
    assert_int_equal(world.revision, 0);
    assert_resource(FUSE_CLUSTER, "echo/http",
                    "{'name':'echo/http','type':'EDS'," EDS "}," USUAL "," HTTP1 "}");
    assert_resource(FUSE_CLUSTER, "echo/websocket",
                    "{'name':'echo/websocket','type':'EDS'," EDS ",'serviceName':'echo'}," USUAL
                    "," HTTP1 "}");
    assert_false(world_exists(FUSE_ENDPOINTS, "echo/websocket"));
}

static void a_fixed_ip_address_has_endpoints_a_name_is_for_dns(void **state)
{
    assert_resource(FUSE_CLUSTER, "10.0.0.7:80",
                    "{'name':'10.0.0.7:80','type':'EDS'," EDS "}," USUAL "," HTTP2 "}");
    assert_resource(FUSE_ENDPOINTS, "[fd00::1]:80/http",
                    "{'clusterName':'[fd00::1]:80/http','endpoints':[{'locality':{},'lbEndpoints':["
                    "{'endpoint':{'address':{'socketAddress':{'address':'fd00::1','portValue':80}}}"
                    ",'healthStatus':'HEALTHY'}],'loadBalancingWeight':1}]}");
    assert_int_equal(world.revision, 0);
    assert_resource(FUSE_CLUSTER, "db.example.com:80/http",
                    "{'name':'db.example.com:80/http','type':'LOGICAL_DNS'," BUFFER NO_LIMITS ","
                    "'dnsLookupFamily':'V4_PREFERRED'," PROBES ",'loadAssignment':{'clusterName':"
                    "'db.example.com:80/http','endpoints':[{'lbEndpoints':[{'endpoint':{'address':"
                    "{'socketAddress':{'address':'db.example.com','portValue':80}}}}]}]}," HTTP1
                    "}");
    assert_false(world_exists(FUSE_ENDPOINTS, "db.example.com:80/http"));
}

static void names_of_nothing_give_nothing(void **state)
{
    static const char *const names[] = {
        "",
        "/http",
        "nobody",
        "nobody/http",
        "nobody/websocket",
        "host:80/http/websocket",
        "10.0.0.7",
        "10.0.0.7:",
        ":80",
        "host:0",
        "host:080",
        "host:65536",
        "host:80/grpc",
        "[10.0.0.7:80",
        "fd00::1:80"
        "x",
        "[x]:80",
        "a b:80",
        "route/",
        "route/a",
        "route/a/",
        "route/a/16",
        "route//0",
        "route/a/01",
        "host:-1",
        "host:999999999999",
    };
    world_route(5, .name = "a");
    for (unsigned i = 0; i < TEST_COUNT(names); i++) {
        assert_false(world_exists(FUSE_CLUSTER, names[i]));
        assert_false(world_exists(FUSE_ENDPOINTS, names[i]));
    }
}

static void a_route_with_policies_has_clusters_of_its_own(void **state)
{
    static const struct fuse_target targets[] = {
        {.service = "echo", .weight = 3},
        {.host = "db.example.com", .port = 80, .weight = 1},
        {.service = "echo", .weight = 0},
    };
    struct fuse_route route = {.name = "r", .targets = targets, .n_targets = 3, .http2 = true};
    route.hash_kind = FUSE_HASH_HEADER;
    route.hash_name = "x-user";
    world_put(41, &route);
    assert_resource(FUSE_CLUSTER, "route/r/0",
                    "{'name':'route/r/0','type':'EDS'," EDS ",'serviceName':'echo'}," BUFFER
                    "'lbPolicy':'RING_HASH'," NO_LIMITS "," PROBES "," HTTP2 "}");
    assert_int_equal(world.revision, 41);
    assert_contains(world_json(FUSE_CLUSTER, "route/r/1"), "LOGICAL_DNS");
    assert_false(world_exists(FUSE_CLUSTER, "route/r/2")); /* gets nothing */
    assert_false(world_exists(FUSE_CLUSTER, "route/r/3"));
    assert_false(world_exists(FUSE_ENDPOINTS, "route/r/0"));

    route.hash_kind = FUSE_HASH_NONE;
    world_put(42, &route);
    assert_false(world_exists(FUSE_CLUSTER, "route/r/0"));
}

/* gRPC's C core 1.51 dies of ring hash. */
static void clients_that_cannot_survive_ring_hash_get_round_robin(void **state)
{
    assert_true(
        fuse_workaround_fears_ring_hash("gRPC C-core linux Python", "C-core 29.0.0 Python 1.51.1"));
    assert_true(fuse_workaround_fears_ring_hash("gRPC C-core linux", ""));
    assert_false(fuse_workaround_fears_ring_hash("gRPC C-core linux", "C-core 30.1.0"));
    assert_false(fuse_workaround_fears_ring_hash("gRPC Node Pure JS", "1.14.1"));
    assert_false(fuse_workaround_fears_ring_hash("envoy", ""));
    struct fuse_route route = {.name = "r", .hash_kind = FUSE_HASH_SOURCE_ADDRESS};
    struct chassis_buf *without = test_buf();
    world_put(41, &route);
    fuse_workaround_trim(world_bytes(FUSE_CLUSTER, "route/r/0"),
                         (struct fuse_trim){.ring_hash = true}, without);
    route.hash_kind = FUSE_HASH_NONE;
    route.breaker.set = true;
    world_put(42, &route);
    struct chassis_buf *same = test_buf();
    fuse_workaround_trim(world_bytes(FUSE_CLUSTER, "route/r/0"),
                         (struct fuse_trim){.ring_hash = true}, same);
    assert_view_equal(chassis_buf_view(same), world_bytes(FUSE_CLUSTER, "route/r/0"));
    assert_json(world_cluster_json(chassis_buf_view(without)),
                "{'name':'route/r/0','type':'EDS'," EDS ",'serviceName':'echo'}," USUAL "," HTTP2
                "}");
}

static void limits_and_outliers_are_said_as_given(void **state)
{
    world_route(41, .name = "r", .breaker = {.set = true, .max_requests = 100, .max_retries = 2},
                .outlier = {.set = true,
                            .consecutive_errors = 5,
                            .max_ejection_percent = 10,
                            .interval_ms = 1500,
                            .base_ejection_ms = 30000});
    assert_resource(FUSE_CLUSTER, "route/r/0",
                    "{'name':'route/r/0','type':'EDS'," EDS ",'serviceName':'echo'}," BUFFER LIMITS(
                        "100", "2") ","
                                    "'outlierDetection':{'consecutive5xx':5,'interval':'1.500s','"
                                    "baseEjectionTime':'30s',"
                                    "'maxEjectionPercent':10,'enforcingSuccessRate':0,'"
                                    "alwaysEjectOneHost':true}," PROBES "," HTTP2 "}");
}

static void the_group_sees_the_policies_of_the_version_it_has(void **state)
{
    world_route(41, .name = "r", .breaker = {.set = true, .max_requests = 1});
    fuse_snapshot_override(world.snapshot, "r", NULL);
    assert_false(world_exists(FUSE_CLUSTER, "route/r/0"));
    fuse_snapshot_release(world.snapshot, "r");
    assert_true(world_exists(FUSE_CLUSTER, "route/r/0"));
}

/* ---- endpoints ---- */

#define PLACE(port)                                                                                \
    "{'endpoint':{'address':{'socketAddress':{'address':'127.0.0.1','portValue':" port "}}},"      \
    "'healthStatus':'HEALTHY'}"

static void usable_instances_only_and_none_is_an_answer(void **state)
{
    fixture_instance(world.model, 20, .pid = "p0", .service = "echo",
                     .rpc_address = "127.0.0.1:8999", .state = FUSE_INSTANCE_UNHEALTHY);
    assert_resource(FUSE_ENDPOINTS, "echo", "{'clusterName':'echo'}");
    assert_int_equal(world.revision, 20);
    world_instance(30, "echo", "p1", "127.0.0.1:9000", "");
    world_instance(31, "echo", "p2", "localhost:9001", "");
    assert_resource(FUSE_ENDPOINTS, "echo",
                    "{'clusterName':'echo','endpoints':[{'locality':{},'lbEndpoints':[" PLACE(
                        "9000") "," PLACE("9001") "],'loadBalancingWeight':2}]}");
    assert_int_equal(world.revision, 31);
    assert_resource(FUSE_ENDPOINTS, "echo/http", "{'clusterName':'echo/http'}");
}

/* A proxy refuses all endpoints for one it cannot read, and for one said twice. */
static void what_a_proxy_would_refuse_is_left_out(void **state)
{
    world_instance(30, "echo", "p1", "127.0.0.1:9000", "");
    world_instance(31, "echo", "p2", "127.0.0.1:9000", "");
    world_instance(32, "echo", "p3", "node3.example.com:9000", "");
    world_instance(33, "echo", "p4", "127.0.0.1", "");
    assert_resource(FUSE_ENDPOINTS, "echo",
                    "{'clusterName':'echo','endpoints':[{'locality':{},'lbEndpoints':[" PLACE(
                        "9000") "],'loadBalancingWeight':1}]}");
}

static void localities_weigh_what_they_have(void **state)
{
    static const char *const where[] = {"eu/a", "", "eu/b/rack/7", "eu/a"};
    for (unsigned i = 0; i < TEST_COUNT(where); i++) {
        char pid[2] = {(char)('a' + i), 0}, address[32];
        snprintf(address, sizeof address, "127.0.0.1:900%u", 9 - i);
        fixture_instance(world.model, 30, .pid = pid, .service = "echo", .rpc_address = address,
                         .locality = where[i]);
    }
    assert_resource(FUSE_ENDPOINTS, "echo",
                    test_printf("{'clusterName':'echo','endpoints':["
                                "{'locality':{},'lbEndpoints':[%s],'loadBalancingWeight':1},"
                                "{'locality':{'region':'eu','zone':'a'},"
                                "'lbEndpoints':[%s,%s],'loadBalancingWeight':2},"
                                "{'locality':{'region':'eu','zone':'b','subZone':'rack/7'},"
                                "'lbEndpoints':[%s],'loadBalancingWeight':1}]}",
                                PLACE("9008"), PLACE("9006"), PLACE("9009"), PLACE("9007")));
}

/* ---- secrets ---- */

static void a_secret_is_a_certificate_and_whom_it_trusts(void **state)
{
    assert_resource(FUSE_SECRET, "front",
                    "{'name':'front','tlsCertificate':{'certificateChain':{'inlineBytes':"
                    "'Q0VSVElGSUNBVEU='},'privateKey':{'inlineBytes':'S0VZ'}}}");
    assert_int_equal(world.revision, 7);
    assert_resource(FUSE_SECRET, "front/ca",
                    "{'name':'front/ca','validationContext':{'trustedCa':{'inlineBytes':'Q0E='}}}");
    assert_false(world_exists(FUSE_SECRET, "plain")); /* nothing uses it */
    world.statics.upstream.secret = "plain";
    assert_true(world_exists(FUSE_SECRET, "plain"));
    assert_false(world_exists(FUSE_SECRET, "plain/ca"));
    assert_false(world_exists(FUSE_SECRET, "fron"));
    assert_false(world_exists(FUSE_SECRET, "front2"));
    assert_false(world_exists(FUSE_SECRET, ""));
}

static void instances_with_tls_are_verified_and_the_others_stay_plain(void **state)
{
    world.statics.upstream = (struct fuse_upstream){V("CA"), V("CERT"), V("KEY"), NULL};
    world_instance(30, "echo", "plain", "10.0.0.1:1", "");
    fixture_instance(world.model, 31, .pid = "tls", .service = "echo", .rpc_address = "node2:1",
                     .tls_name = "echo.test");
    fuse_model_put_address(world.model, "node2", &(struct fuse_host_address){.ip = "10.0.0.2"});
    const char *json = world_json(FUSE_ENDPOINTS, "echo");
    assert_has(json, "'10.0.0.1','portValue':1}}},'healthStatus':'HEALTHY'}");
    assert_has(json, "'10.0.0.2','portValue':1}}},'healthStatus':'HEALTHY','metadata':"
                     "{'filterMetadata':{'envoy.transport_socket_match':{'tls':true}}}");
    json = world_json(FUSE_CLUSTER, "echo");
    assert_has(json, "'transportSocketMatches':[{'name':'tls','match':{'tls':true},");
    assert_has(json,
               "'matchTypedSubjectAltNames':[{'sanType':'DNS','matcher':{'exact':'echo.test'}}]");
    assert_has(json, "'validationContextSdsSecretConfig':{'name':'upstream/authorities'");
    assert_has(json, "'matchSubjectAltNames':[{'exact':'echo.test'}]");
    assert_has(world_json(FUSE_SECRET, "upstream/authorities"),
               "'trustedCa':{'inlineBytes':'Q0E='}");
    assert_lacks(json, "tlsCertificateSdsSecretConfigs"); /* Fuse's own key stays here */
    world.statics.upstream.secret = "plain";
    assert_has(world_json(FUSE_CLUSTER, "echo"),
               "'tlsCertificateSdsSecretConfigs':[{'name':'plain'");
    assert_has(world_json(FUSE_ROUTES, "listener/default"), "'key':'x-draft-proxy'");
}

static void a_fixed_address_with_tls_has_a_cluster_of_its_own(void **state)
{
    world_route(30, .name = "r", TARGETS({.host = "10.0.0.7", .port = 443, .tls_name = "db.test"}));
    const char *json = world_json(FUSE_CLUSTER, "route/r/0");
    assert_has(json, "'transportSocketMatches':[{'name':'tls','transportSocket'");
    assert_has(json, "'sni':'db.test'");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_service_is_a_cluster_by_grpc_and_by_http),
        TEST(a_fixed_ip_address_has_endpoints_a_name_is_for_dns),
        TEST(names_of_nothing_give_nothing),
        TEST(a_route_with_policies_has_clusters_of_its_own),
        TEST(clients_that_cannot_survive_ring_hash_get_round_robin),
        TEST(limits_and_outliers_are_said_as_given),
        TEST(the_group_sees_the_policies_of_the_version_it_has),
        TEST(usable_instances_only_and_none_is_an_answer),
        TEST(what_a_proxy_would_refuse_is_left_out),
        TEST(instances_with_tls_are_verified_and_the_others_stay_plain),
        TEST(a_fixed_address_with_tls_has_a_cluster_of_its_own),
        TEST(localities_weigh_what_they_have),
        TEST(a_secret_is_a_certificate_and_whom_it_trusts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
