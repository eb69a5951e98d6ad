/* A route's filters in Envoy's words. */
#include "fuse/control_plane/invalid.h"
#include "world.h"

#define TO_WEB "'targets':[{'service':'web'}]"

/* Puts the only route, and returns the routes of a listener. */
static const char *put(const char *listener, const char *fields)
{
    static uint64_t version;
    world_put_json(++version, test_printf("{'name':'r',%s}", fields));
    return world_json(FUSE_ROUTES, test_printf("listener/%s", listener));
}

static void prefixes_and_rewrites(void **state)
{
    static const char *const rows[][3] = {
        {"/a.b/", "'prefix':'/x/'", "'prefixRewrite':'/x',"},
        {"/", "'prefix':'/x'", "'prefixRewrite':'/x/',"},
        {"/", "'prefix':'/'", "'prefixRewrite':'/',"},
        {"/a.b", "'prefix':'/'", "{'pattern':{'regex':'^\\\\/a\\\\.b/?'},'substitution':'/'}"},
        {"/a", "'path':'/x'", "{'pattern':{'regex':'^/\\\\C*$'},'substitution':'/x'}"},
        {"/a.b/", "'host':'in:81'", "'hostRewriteLiteral':'in:81'"},
    };
    for (size_t i = 0; i < TEST_COUNT(rows); i++) {
        assert_has(put("default", test_printf(TO_WEB ",'match':{'pathPrefix':'%s'},'rewrite':{%s}",
                                              rows[i][0], rows[i][1])),
                   rows[i][2]);
    }
    assert_json(world_match("listener/default", 0, 0), "{'pathSeparatedPrefix':'/a.b'}");
    put("default", TO_WEB ",'enableHttp2':true,'match':{'host':'web','pathPrefix':'/a.B'}");
    assert_json(world_match("web", 0, 0), "{'prefix':'/a.B/'}");
}

static void redirects_and_answers(void **state)
{
    static const char *const rows[][2] = {
        {"'host':'b'", "{'hostRedirect':'b','responseCode':'FOUND','portRedirect':10000}"},
        {"'host':'b','scheme':'https','status':301",
         "{'hostRedirect':'b','schemeRedirect':'https'}"},
        {"'scheme':'https','status':308",
         "{'responseCode':'PERMANENT_REDIRECT','schemeRedirect':'https','portRedirect':443}"},
        {"'path':'/p','port':81,'status':307",
         "{'pathRedirect':'/p','responseCode':'TEMPORARY_REDIRECT','portRedirect':81}"},
        {"'prefix':'/p','status':303", "{'responseCode':'SEE_OTHER','prefixRewrite':'/p',"},
    };
    for (size_t i = 0; i < TEST_COUNT(rows); i++) {
        assert_has(
            put("default", test_printf("'match':{'pathPrefix':'/a'},'redirect':{%s}", rows[i][0])),
            rows[i][1]);
    }
    const char *json =
        put("default", "'respond':{'status':403,'body':'1%\\n','contentType':'a/%'}");
    assert_has(json, "'directResponse':{'status':403,'body':{'inlineString':'1%\\n'}}");
    assert_has(json, "{'key':'content-type','value':'a/%%'}");
}

static void values_of_headers_stay_text(void **state)
{
    const char *json =
        put("default", "'requestHeaders':{'set':{'A':'%REQ(b)%'},'add':{'c':'d'}},"
                       "'responseHeaders':{'remove':['E']},"
                       "'targets':[{'service':'web','requestHeaders':{'remove':['f']}}]");
    assert_has(json,
               "'requestHeadersToAdd':[{'header':{'key':'a','value':'%%REQ(b)%%'},"
               "'appendAction':'OVERWRITE_IF_EXISTS_OR_ADD'},{'header':{'key':'c','value':'d'}}]");
    assert_has(json, "'responseHeadersToRemove':['e']");
    assert_has(json, "{'name':'web/http','weight':1,'requestHeadersToRemove':['f']}");
}

static void http_filters_are_configured_by_the_route(void **state)
{
    const char *json =
        put("tls", TO_WEB ",'compress':true,'sticky':{'cookie':'at','maxAge':'60s'},"
                          "'cors':{'origins':['https://*.a.b','http://c:80']},"
                          "'rateLimit':{'requests':5,'per':'1.5s','by':{'header':'K'}}");
    static const char *const parts[] = {
        "[{'safeRegex':{'regex':'https://[a-z0-9._-]+\\\\.a\\\\.b'}},{'exact':'http://c'}]",
        "'maxAge':'5','forwardNotMatchingPreflights':false",
        "'descriptors':[{'entries':[{'key':'header'}],'tokenBucket':{'maxTokens':5,",
        "{'requestHeaders':{'headerName':'k','descriptorKey':'header'}}",
        "'filterEnforced':{'defaultValue':{'numerator':1000000,'denominator':'MILLION'}}",
        "'responseHeadersToAdd':[{'header':{'key':'vary','value':'Origin'}}]",
        "{'key':'retry-after','value':'2'}",
        "{'name':'at','ttl':'60s','path':'/"
        "','attributes':[{'name':'SameSite','value':'Lax'},{'name':'Secure'}]}",
        "'overrides':{'responseDirectionConfig':{}}"};
    for (size_t i = 0; i < TEST_COUNT(parts); i++) {
        assert_has(json, parts[i]);
    }
    static const char *const names[] = {"cors", "local_ratelimit", "stateful_session",
                                        "compressor"};
    for (size_t i = 0; i < TEST_COUNT(names); i++) {
        const char *name = test_printf("'envoy.filters.http.%s'", names[i]);
        assert_has(json, name);
        assert_has(world_json(FUSE_LISTENER, "listener/tls"), name);
    }
}

static void addresses_and_bodies_are_guarded_only_where_a_route_asks(void **state)
{
    const char *json =
        put("tls", TO_WEB ",'allowAddresses':['10.1.2.3/8','::1'],'maxBodyBytes':77");
    assert_has(json, "'permissions':[{'any':true}],'principals':[{'orIds':{'ids':["
                     "{'remoteIp':{'addressPrefix':'10.0.0.0','prefixLen':8}},"
                     "{'remoteIp':{'addressPrefix':'::1','prefixLen':128}}]");
    assert_has(json, "BufferPerRoute','buffer':{'maxRequestBytes':77}");
    json = put("tls", TO_WEB ",'compress':true");
    assert_null(strstr(json, "rbac"));
    assert_null(strstr(json, "maxRequestBytes"));
    assert_has(json, "BufferPerRoute','disabled':true");
}

static void note_cluster(const char *name, void *names)
{
    assert_true(world_exists(FUSE_CLUSTER, name));
    chassis_buf_printf(names, "%s ", name);
}

static void mirrors_have_clusters(void **state)
{
    struct chassis_buf *names = test_buf();
    assert_has(put("default",
                   TO_WEB ",'mirrors':[{'service':'next','percent':0.5},{'host':'::1','port':1}]"),
               "{'cluster':'next/http','runtimeFraction':{'defaultValue':{'numerator':5000,");
    fuse_resource_each(&world.source, FUSE_CLUSTER, note_cluster, names);
    assert_string_equal(names->data, "[::1]:1/http next/http web/http ");
    assert_has(put("default", TO_WEB
                   ",'attemptTimeout':'1s','retry':{'codes':[503],'retries':1,'allMethods':true}"),
               "'connect-failure,retriable-status-codes,refused-stream','numRetries':1,'"
               "perTryTimeout':'1s'," ELSEWHERE ",'retriableStatusCodes':[503]");
    assert_false(world_exists(FUSE_CLUSTER, "next/http"));
}

static void a_listener_logs_and_redirects(void **state)
{
    world.statics.n_listeners = 1;
    world.statics.listeners = &(struct fuse_socket_listener){.name = "l",
                                                             .address = "::",
                                                             .port = 80,
                                                             .access_log = "-",
                                                             .header_bytes_max = 8192,
                                                             .https_port = 443,
                                                             .named_only = FUSE_NAMED_ONLY "l"};
    const char *json = put("l", TO_WEB);
    assert_has(json, "'redirect':{'responseCode':'PERMANENT_REDIRECT','schemeRedirect':'https'}");
    assert_lacks(json, "web/http");
    assert_contains(put("l", TO_WEB ",'listeners':['l']"), "web/http");
    assert_has(world_json(FUSE_LISTENER, "listener/l"), "StdoutAccessLog");
    assert_has(world_json(FUSE_LISTENER, "listener/l"), "'maxRequestHeadersKb':8");
}

static const char *route_name(const char *configuration, size_t h, size_t i)
{
    return world_route_of(configuration, h, i)->name;
}

static void https_from_a_trusted_proxy_is_served(void **state)
{
    world.statics.n_listeners = 1;
    world.statics.listeners =
        &(struct fuse_socket_listener){.name = "l",
                                       .address = "::",
                                       .port = 80,
                                       .trusted = &(struct ip_network){.address = "10.0.0.1"},
                                       .n_trusted = 1,
                                       .https_port = 443,
                                       .named_only = FUSE_NAMED_ONLY "l"};
    world_put_json(1, "{'name':'acme','listeners':['l'],'match':{'path':'/a'}," TO_WEB "}");
    put("l", TO_WEB ",'match':{'host':'h'}");
    for (size_t i = 0; i < 2; i++) {
        assert_has(world_match("listener/l", 1, i),
                   "{'name':'x-forwarded-proto','invertMatch':true,'stringMatch':{'safeRegex':{"
                   "'regex':'https'}}");
    }
    assert_string_equal(route_name("listener/l", 1, 0), "acme");
    assert_non_null(world_route_of("listener/l", 1, 1)->redirect);
    assert_string_equal(route_name("listener/l", 1, 2), "r");
    assert_json(world_match("listener/l", 1, 2), "{'prefix':'/'}");
}

static void a_host_has_the_fallbacks_after_its_own_routes(void **state)
{
    world_put_json(1, "{'name':'any','gatewayApi':true,'priority':9," TO_WEB "}");
    world_put_json(2, "{'name':'wild','gatewayApi':true,'match':{'host':'*.b'}," TO_WEB "}");
    world_put_json(3, "{'name':'stays','match':{'host':'*.b','path':'/s'}," TO_WEB "}");
    put("default", TO_WEB ",'match':{'host':'a.b','path':'/a'}");
    static const char *const order[] = {"r", "wild", "any"};
    for (size_t i = 0; i < TEST_COUNT(order); i++) {
        assert_string_equal(route_name("listener/default", 2, i), order[i]);
    }
}

static void targets_with_actions_get_routes(void **state)
{
    struct chassis_buf *names = test_buf();
    put("default", "'match':{'pathPrefix':'/a'},'rewrite':{'host':'all'},'targets':["
                   "{'service':'web','weight':1,'rewrite':{'prefix':'/b'}},"
                   "{'weight':0,'respond':{'status':418}},{'weight':2,'redirect':{'host':'c'}},"
                   "{'service':'next','weight':1}]");
    assert_has(world_match("listener/default", 0, 0), "'numerator':250000");
    assert_has(world_action("listener/default", 0, 0),
               "{'clusters':[{'name':'web/http','weight':1}]},'prefixRewrite':'/b',"
               "'hostRewriteLiteral':'all'");
    assert_has(world_match("listener/default", 0, 1), "'numerator':750000");
    assert_string_equal(world_route_of("listener/default", 0, 1)->redirect->host_redirect, "c");
    assert_json(world_match("listener/default", 0, 2), "{'pathSeparatedPrefix':'/a'}");
    assert_lacks(world_action("listener/default", 0, 2), "prefixRewrite");
    fuse_resource_each(&world.source, FUSE_CLUSTER, note_cluster, names);
    assert_string_equal(names->data, "next/http web/http ");
}

static void cors_holds_beside_a_redirect(void **state)
{
    const char *json = put("default", "'redirect':{'host':'c'},"
                                      "'cors':{'origins':['https://a.b'],'credentials':true}");
    assert_has(world_match("listener/default", 0, 0), "'name':'access-control-request-method'");
    assert_json(world_action("listener/default", 0, 0), "{'cluster':'route/closed'}");
    assert_has(world_match("listener/default", 0, 1), "'regex':'https\\\\:\\\\/\\\\/a\\\\.b'");
    assert_has(json, "{'key':'access-control-allow-origin','value':'%REQ(origin)%'}");
    assert_int_equal(world_route_of("listener/default", 0, 1)->n_response_headers_to_add, 3);
    assert_json(world_match("listener/default", 0, 2), "{'prefix':'/'}");
    assert_int_equal(world_route_of("listener/default", 0, 2)->n_response_headers_to_add, 1);
}

static void a_route_names_its_authorization_server(void **state)
{
    struct chassis_buf *names = test_buf();
    const char *json =
        put("default", TO_WEB ",'externalAuth':{'service':'guard','pathPrefix':'/c/',"
                              "'responseHeaders':['X-User'],'maxBodyBytes':9}");
    assert_has(json, "'checkSettings':{'withRequestBody':{'maxRequestBytes':9},'httpService':{"
                     "'serverUri':{'uri':'guard/http','cluster':'guard/http','timeout':'5s'},"
                     "'pathPrefix':'/c','authorizationResponse':{'allowedUpstreamHeaders':{"
                     "'patterns':[{'exact':'x-user'}]}},'retryPolicy':{'retryBackOff':{"
                     "'baseInterval':'0.010s','maxInterval':'5.010s'},'numRetries':3,");
    assert_has(world_json(FUSE_LISTENER, "listener/default"), "'clusterName':'route/closed'");
    fuse_resource_each(&world.source, FUSE_CLUSTER, note_cluster, names);
    assert_string_equal(names->data, "guard/http web/http ");
    assert_has(put("default", TO_WEB ",'externalAuth':{'service':'guard','forwardCookies':true}"),
               "'authorizationResponse':{'allowedClientHeadersOnSuccess':{'patterns':[{'exact':"
               "'set-cookie'}]}}");

    json = put("default", TO_WEB ",'enableHttp2':true,'match':{'host':'web'},'externalAuth':{"
                                 "'host':'::1','port':1,'tlsName':'guard','grpc':true}");
    assert_has(json, "'envoyGrpc':{'clusterName':'route/r/16','authority':'guard'},'timeout':'5s'");
    assert_has(world_json(FUSE_CLUSTER, "route/r/16"), "'serviceName':'[::1]:1'");
    assert_false(world_exists(FUSE_CLUSTER, "guard/http"));
    assert_json(world_action("web", 0, 0), "{'cluster':'route/closed'}");
    assert_true(world_exists(FUSE_CLUSTER, "route/closed"));
    assert_lacks(world_json(FUSE_ENDPOINTS, "route/closed"), "address");
}

static void a_client_cannot_set_the_headers_of_the_server(void **state)
{
    assert_has(put("default",
                   TO_WEB ",'externalAuth':{'service':'guard','requestHeaders':['cookie'],"
                          "'responseHeaders':['X-User','authorization','cookie','role']}"),
               "'requestMutations':[{'removeOnMatch':{'keyMatcher':{'safeRegex':{'regex':"
               "'x[!-.^-`|-~]user'}}}},{'remove':'role'}]");
    assert_lacks(
        put("default", TO_WEB ",'externalAuth':{'service':'guard','responseHeaders':['*']}"),
        "header_mutation");
}

static void a_withheld_route_with_a_server_is_closed(void **state)
{
    world_put_json(1, "{'name':'a','match':{'host':'h','path':'/a'}," TO_WEB "}");
    world_put_json(2, "{'name':'rest','match':{'host':'h'}," TO_WEB "}");
    fuse_snapshot_override(world.snapshot, "a", fuse_snapshot_route(world.snapshot, "a"));
    fuse_snapshot_override(world.snapshot, "new", NULL);
    world_put_json(3, "{'name':'a','match':{'host':'h','path':'/"
                      "a','headerMatches':[{'name':'x','value':{'regex':'y+'}}]},"
                      "'externalAuth':{'service':'guard'}," TO_WEB "}");
    world_put_json(4, "{'name':'new','match':{'host':'h','regex':'/"
                      "n+'},'externalAuth':{'service':'guard'}," TO_WEB "}");
    assert_int_equal(world_route_of("listener/default", 0, 0)->direct_response->status, 400);
    assert_json(world_match("listener/default", 0, 4), "{'path':'/a'}");
    assert_int_equal(world_route_of("listener/default", 0, 4)->direct_response->status, 503);
    /* The rank stays. Two routes before "rest" refuse "/A". */
    assert_string_equal(route_name("listener/default", 0, 7), "rest");
    assert_json(world_match("listener/default", 0, 8), "{'prefix':'/'}");
    assert_int_equal(world_route_of("listener/default", 0, 8)->direct_response->status, 503);
    assert_json(world_action("h", 0, 0), "{'cluster':'route/closed'}");
    assert_lacks(world_json(FUSE_ROUTES, "listener/default"), "guard");
    fuse_snapshot_release(world.snapshot, "a");
    assert_has(world_json(FUSE_ROUTES, "listener/default"), "guard");
}

static void an_invalid_record_is_closed(void **state)
{
    world_route(4, .name = "open", .host = "a.test");
    world_put_json(5, "{'name':'r','match':{'host':'a.test','prefix':'/a.B/'}," TO_WEB "}");
    struct chassis_view record = fuse_model_route(world.model, "r")->route->encoded;
    fixture_put(world.model, 6, fuse_invalid_covering("r", "cause", record));
    const char *routes = world_json(FUSE_ROUTES, "listener/default");
    assert_has(routes, "'match':{'prefix':'/a.B/'},'directResponse':{'status':503");
    assert_has(routes, "'status':400");
    assert_has(world_action("a.test", 0, 0), "route/closed");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(https_from_a_trusted_proxy_is_served),
        TEST(a_host_has_the_fallbacks_after_its_own_routes),
        TEST(targets_with_actions_get_routes),
        TEST(cors_holds_beside_a_redirect),
        TEST(a_route_names_its_authorization_server),
        TEST(a_client_cannot_set_the_headers_of_the_server),
        TEST(a_withheld_route_with_a_server_is_closed),
        TEST(an_invalid_record_is_closed),
        TEST(prefixes_and_rewrites),
        TEST(redirects_and_answers),
        TEST(values_of_headers_stay_text),
        TEST(http_filters_are_configured_by_the_route),
        TEST(addresses_and_bodies_are_guarded_only_where_a_route_asks),
        TEST(mirrors_have_clusters),
        TEST(a_listener_logs_and_redirects),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
