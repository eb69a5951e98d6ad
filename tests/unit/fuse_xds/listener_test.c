/* Listeners: sockets for Envoy, and what a proxyless client asks for. */
#include "world.h"

#define SOURCE "{'ads':{},'resourceApiVersion':'V3'}"
#define HTTP_TYPE                                                                                  \
    "'@type':'type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3."    \
    "HttpConnectionManager'"
#define ROUTES(name) "'rds':{'configSource':" SOURCE ",'routeConfigName':'" name "'}"
#define ROUTER       "'httpFilters':[" LAST_FILTER
#define LAST_FILTER                                                                                \
    "{'name':'envoy.filters.http.router','typedConfig':{'@type':"                                  \
    "'type.googleapis.com/envoy.extensions.filters.http.router.v3.Router'}}]"
#define KEEPALIVE                                                                                  \
    "'socketOptions':[{'level':'1','name':'9','intValue':'1'},{'level':'6','name':'4','intValue':" \
    "'30'},{'level':'6','name':'5','intValue':'10'},{'level':'6','name':'6','intValue':'3'}]"

/* A real Envoy judges the rest (tests/e2e/fuse), and golden_test.c keeps the bytes. */
static void a_socket_serves_http_with_the_routes_of_its_name(void **state)
{
    const char *json = world_json(FUSE_LISTENER, "listener/default");
    assert_has(json, "'socketAddress':{'address':'0.0.0.0','portValue':10000}");
    assert_has(json, ROUTES("listener/default"));
    assert_has(json, "'streamIdleTimeout':'0s'");
    assert_has(json, "'commonHttpProtocolOptions':{'idleTimeout':'60s'}");
    assert_has(world_json(FUSE_LISTENER, "listener/tls"), "'transportSocketConnectTimeout':'30s'");
    assert_has(json, "'removeOnMatch':{'keyMatcher':{'safeRegex':{'regex':'forwarded|x-real-ip'");
    assert_has(json, KEEPALIVE);
    assert_lacks(json, "transportSocket");
    assert_false(world_exists(FUSE_LISTENER, "listener/elsewhere")); /* another group's */
    assert_false(world_exists(FUSE_LISTENER, "listener/nobody"));
    assert_false(world_exists(FUSE_LISTENER, "listener/"));
    assert_false(world_exists(FUSE_ROUTES, "listener/elsewhere"));
}

static void
a_socket_with_a_secret_speaks_tls_and_asks_for_certificates_if_it_trusts_any(void **state)
{
    assert_has(world_json(FUSE_LISTENER, "listener/tls"), "'portValue':10443,'ipv4Compat':true");
    assert_has(world_json(FUSE_LISTENER, "listener/tls"),
               ",'transportSocket':{'name':'envoy.transport_sockets.tls','typedConfig':{'@type':"
               "'type.googleapis.com/envoy.extensions.transport_sockets.tls.v3."
               "DownstreamTlsContext','commonTlsContext':{'tlsParams':{"
               "'tlsMinimumProtocolVersion':'TLSv1_2'},'alpnProtocols':['h2','http/1.1'],"
               "'tlsCertificateSdsSecretConfigs':[{'name':'front','sdsConfig':" SOURCE
               "}],'validationContextSdsSecretConfig':{'name':'front/ca','sdsConfig':" SOURCE
               "}},'requireClientCertificate':true}}");
    struct fuse_socket_listener plain = world.statics.listeners[1];
    plain.secrets = (const char *const[]){"missing", "plain"};
    plain.n_secrets = 2;
    world.statics.listeners = &plain;
    world.statics.n_listeners = 1;
    const char *json = world_json(FUSE_LISTENER, "listener/tls");
    assert_contains(json, "\"name\":\"plain\"");
    assert_lacks(json, "missing");
    assert_lacks(json, "validationContext");
    assert_lacks(json, "requireClientCertificate");
}

static void trusted_proxies_have_a_chain_that_keeps_their_headers(void **state)
{
    struct fuse_socket_listener listener = world.statics.listeners[1];
    listener.trusted = &(struct ip_network){"10.0.0.0", 8};
    listener.n_trusted = 1;
    listener.secrets = (const char *const[]){"plain", "front"};
    listener.n_secrets = 2;
    world.statics.listeners = &listener;
    world.statics.n_listeners = 1;
    const char *chain = strstr(world_json(FUSE_LISTENER, "listener/tls"), "filterChainMatch");
    assert_non_null(chain);
    assert_has(chain, "'sourcePrefixRanges':[{'addressPrefix':'10.0.0.0','prefixLen':8}]");
    assert_has(chain, "'xffNumTrustedHops':2");
    assert_has(chain, "'regex':'script[!-.^-`|-~]name'");
    assert_null(strstr(chain, "forwarded|x-real-ip"));
    assert_has(chain, "[{'name':'plain','sdsConfig':" SOURCE "},{'name':'front',");
    assert_has(chain, "'requireClientCertificate':true");
}

#define PROXYLESS(name, routes)                                                                    \
    "{'name':'" name "','apiListener':{'apiListener':{" HTTP_TYPE "," ROUTES(routes) "," ROUTER    \
                                                                                     "}}}"

static void a_service_is_a_listener_with_or_without_port(void **state)
{
    assert_false(world_exists(FUSE_LISTENER, "echo"));
    world_instance(30, "echo", "p1", "127.0.0.1:9000", "");
    assert_resource(FUSE_LISTENER, "echo", PROXYLESS("echo", "echo"));
    assert_resource(FUSE_LISTENER, "echo:443", PROXYLESS("echo:443", "echo"));
    assert_false(world_exists(FUSE_LISTENER, "echo:"));
    assert_false(world_exists(FUSE_LISTENER, "echo:x"));
    assert_false(world_exists(FUSE_ROUTES, "echo:443"));
    assert_int_equal(fuse_resource_stem(FUSE_LISTENER, "echo:443"), 4);
    assert_int_equal(fuse_resource_stem(FUSE_LISTENER, "echo"), 4);
    assert_int_equal(fuse_resource_stem(FUSE_LISTENER, "listener/default"), 16);
    assert_int_equal(fuse_resource_stem(FUSE_CLUSTER, "10.0.0.7:80"), 11);
}

static void a_host_is_a_listener_while_it_has_a_route_grpc_can_take(void **state)
{
    world_route(5, .name = "a", .host = "shop.example.com");
    assert_true(world_exists(FUSE_LISTENER, "shop.example.com:80"));
    world_route(6, .name = "a", .host = "*.example.com");
    assert_false(world_exists(FUSE_LISTENER, "shop.example.com"));
    assert_false(world_exists(FUSE_LISTENER, "*.example.com"));
    world_route(7, .name = "a", .host = "shop.example.com", .prefix_rewrite = "/v1/");
    assert_false(world_exists(FUSE_LISTENER, "shop.example.com"));
    assert_false(world_exists(FUSE_ROUTES, "shop.example.com"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(trusted_proxies_have_a_chain_that_keeps_their_headers),
        TEST(a_socket_serves_http_with_the_routes_of_its_name),
        TEST(a_socket_with_a_secret_speaks_tls_and_asks_for_certificates_if_it_trusts_any),
        TEST(a_service_is_a_listener_with_or_without_port),
        TEST(a_host_is_a_listener_while_it_has_a_route_grpc_can_take),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
