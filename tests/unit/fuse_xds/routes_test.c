/* Routes in Envoy's words: which requests, what becomes of them, in which order. */
#include "fuse/control_plane/decide.h"
#include "fuse/control_plane/regex.h"
#include "world.h"

#define ROUTE(...) (&(struct fuse_route){.name = "r", __VA_ARGS__})

static void assert_match(const struct fuse_route *route, const char *expected)
{
    world_put(world.revision + 1, route);
    assert_json(world_match("listener/default", 0, 0), expected);
}

static void assert_action(const struct fuse_route *route, const char *expected)
{
    world_put(world.revision + 1, route);
    assert_json(world_action("listener/default", 0, 0), expected);
}

static void hosts_come_with_their_routes_in_order_of_precedence(void **state)
{
    assert_resource(FUSE_ROUTES, "listener/default",
                    "{'name':'listener/default','ignorePortInHostMatching':true}");
    assert_int_equal(world.revision, 0);
    world_route(5, .name = "short", PREFIX("/"));
    world_route(9, .name = "long", PREFIX("/a/"));
    world_route(8, .name = "first", PREFIX("/"), .priority = 1);
    world_route(7, .name = "shop", .host = "shop.example.com");
    world_route(6, .name = "any", .host = "*.example.com");
    const char *regex = strstr(world_json(FUSE_ROUTES, "listener/default"), "{\"match\"");
    /* The first two routes of each host refuse invalid hosts and dot segments. */
    const char *end = strstr(strstr(regex, "400}}") + 5, "400}}") + 5;
    const char *dots = test_printf("%.*s", (int)(end - regex), regex);
#define TO_ECHO(prefix, name)                                                                      \
    "{'match':{'prefix':'" prefix                                                                  \
    "','headers':[{'name':'upgrade','stringMatch':{'safeRegex':{'regex':'(?i)websocket'}}}]},'"    \
    "route':{'cluster':'echo/websocket','timeout':'0s'},'name':'" name "'},"                       \
    "{'match':{'prefix':'" prefix "'},'route':{'cluster':'echo','timeout':'0s'},'name':'" name "'" \
    "}"
#define NO_AUTH                                                                                    \
    ",'typedPerFilterConfig':{'envoy.filters.http.buffer':{'@type':'type.googleapis.com/"          \
    "envoy.extensions.filters.http.buffer.v3.BufferPerRoute','disabled':true},"                    \
    "'envoy.filters.http.ext_authz':{'@type':'type.googleapis.com/"                                \
    "envoy.extensions.filters.http.ext_authz.v3.ExtAuthzPerRoute','disabled':true}},"              \
    "'retryPolicy':{'retryOn':'connect-failure,refused-stream','numRetries':3," ELSEWHERE          \
    "},'requestBodyBufferLimit':'1048576'}"
    assert_resource(
        FUSE_ROUTES, "listener/default",
        test_printf(
            "{'name':'listener/default','virtualHosts':["
            "{'name':'*','domains':['*'],'routes':[%s,%s,%s,%s]" NO_AUTH ","
            "{'name':'*.example.com','domains':['*.example.com'],'routes':[%s,%s]" NO_AUTH ","
            "{'name':'shop.example.com','domains':['shop.example.com'],'routes':[%s,%s]" NO_AUTH
            "],"
            "'ignorePortInHostMatching':true}",
            dots, TO_ECHO("/", "first"), TO_ECHO("/a/", "long"), TO_ECHO("/", "short"), dots,
            TO_ECHO("/", "any"), dots, TO_ECHO("/", "shop")));
    assert_int_equal(world.revision, 9);
}

static void routes_of_other_groups_and_listeners_are_not_there(void **state)
{
    world_route(5, .name = "c", GROUPS("core"));
    world_route(6, .name = "t", LISTENERS("tls"));
    assert_lacks(world_json(FUSE_ROUTES, "listener/default"), "virtualHosts");
    assert_string_equal(world_route_of("listener/tls", 0, 0)->name, "t");
    world_route(7, .name = "e", GROUPS("edge"));
    assert_string_equal(world_route_of("listener/default", 0, 0)->name, "e");
}

static void paths(void **state)
{
    assert_match(ROUTE(EXACT("/x")), "{'path':'/x'}");
    assert_match(ROUTE(PREFIX("/x")), "{'prefix':'/x'}");
    assert_match(ROUTE(REGEX("/a|/b")), "{'safeRegex':{'regex':'(?:/a|/b)'}}");
    assert_match(ROUTE(.grpc = true), "{'prefix':'/','grpc':{}}");
}

static void methods(void **state)
{
    assert_match(ROUTE(METHODS("GET")),
                 "{'prefix':'/','headers':[{'name':':method','stringMatch':{'exact':'GET'}}]}");
    assert_match(ROUTE(METHODS("GET", "M-SEARCH")),
                 "{'prefix':'/','headers':[{'name':':method','stringMatch':{'safeRegex':{'regex':"
                 "'GET|M\\\\-SEARCH'}}}]}");
}

static void headers(void **state)
{
    static const struct fuse_named_match some[] = {
        {"a", {FUSE_MATCH_EXACT, false, "1", NULL}},
        {"b", {FUSE_MATCH_PREFIX, true, "2", NULL}},
        {"c", {FUSE_MATCH_SUFFIX, false, "3", NULL}},
        {"d", {FUSE_MATCH_CONTAINS, false, "4", NULL}},
        {"e", {FUSE_MATCH_REGEX, false, "5|6", NULL}},
        {"f", {FUSE_MATCH_PRESENT, false, "", NULL}},
        {"g", {FUSE_MATCH_PRESENT, true, "", NULL}},
    };
    assert_match(ROUTE(.headers = some, .n_headers = TEST_COUNT(some)),
                 "{'prefix':'/','headers':["
                 "{'name':'a','stringMatch':{'exact':'1'}},"
                 "{'name':'b','invertMatch':true,'stringMatch':{'prefix':'2'},"
                 "'treatMissingHeaderAsEmpty':true},"
                 "{'name':'c','stringMatch':{'suffix':'3'}},"
                 "{'name':'d','stringMatch':{'contains':'4'}},"
                 "{'name':'e','stringMatch':{'safeRegex':{'regex':'5|6'}}},"
                 "{'name':'f','presentMatch':true},"
                 "{'name':'g','presentMatch':true,'invertMatch':true}]}");
}

static void query_parameters_and_their_opposite(void **state)
{
    static const struct fuse_named_match some[] = {
        {"a", {FUSE_MATCH_EXACT, false, "1", NULL}},   {"b", {FUSE_MATCH_PRESENT, false, "", NULL}},
        {"c.", {FUSE_MATCH_EXACT, true, "x y", NULL}}, {"d", {FUSE_MATCH_PRESENT, true, "", NULL}},
        {"e", {FUSE_MATCH_PREFIX, true, "p", NULL}},
    };
    assert_match(ROUTE(.queries = some, .n_queries = TEST_COUNT(some)),
                 "{'prefix':'/','headers':["
                 "{'name':':path','invertMatch':true,'stringMatch':{'safeRegex':{'regex':"
                 "'[^?]*\\\\?(?:[^&]*&)*c\\\\.=x\\\\ y(?:&.*)?'}}},"
                 "{'name':':path','invertMatch':true,'stringMatch':{'safeRegex':{'regex':"
                 "'[^?]*\\\\?(?:[^&]*&)*d(?:[=&].*)?'}}},"
                 "{'name':':path','invertMatch':true,'stringMatch':{'safeRegex':{'regex':"
                 "'[^?]*\\\\?(?:[^&]*&)*e=p[^&]*(?:&.*)?'}}}],"
                 "'queryParameters':[{'name':'a','stringMatch':{'exact':'1'}},"
                 "{'name':'b','presentMatch':true}]}");
}

/* The expressions that stand for inverted query parameters say what Explain says. */
static void inverted_query_parameters_exclude_what_explain_excludes(void **state)
{
    static const struct fuse_string_match values[] = {
        {FUSE_MATCH_EXACT, true, "a.b", NULL},   {FUSE_MATCH_PREFIX, true, "a.", NULL},
        {FUSE_MATCH_SUFFIX, true, ".b", NULL},   {FUSE_MATCH_CONTAINS, true, ".", NULL},
        {FUSE_MATCH_REGEX, true, "a|a.*", NULL}, {FUSE_MATCH_PRESENT, true, "", NULL},
    };
    static const char *const paths[] = {
        "/",          "/?",          "/?k",         "/?k=",           "/?k=a.b",    "/?k=a.bc",
        "/?k=ca.b",   "/?k=axb",     "/?kk=a.b",    "/?x=k=a.b",      "/?x&k=a.b",  "/?x&k=a.&y",
        "/?x=k&y",    "/?k=a.b&x=1", "/?x=1&k=a.b", "/?x=a.b&k=&y=.", "/?K=a.b",    "/k=a.b",
        "/x&k=a.b?y", "/?k%3Da.b",   "/?&&k=x.b&&", "/?k==a.b",       "/?y=k=a.b&", "/?k&x=a.b",
    };
    for (unsigned i = 0; i < TEST_COUNT(values); i++) {
        struct fuse_named_match query = {"k", values[i]};
        if (values[i].kind == FUSE_MATCH_REGEX) {
            query.value.regex = fixture_regex(values[i].text);
        }
        world_route(i + 1, .name = "r", .queries = &query, .n_queries = 1);
        const Envoy__Config__Route__V3__HeaderMatcher *header =
            world_route_of("listener/default", 0, 0)->match->headers[0];
        assert_true(header->invert_match);
        struct fuse_regex *regex = fixture_regex(header->string_match->safe_regex->regex);
        for (unsigned p = 0; p < TEST_COUNT(paths); p++) {
            struct fuse_request request = {.method = "GET", .host = "", .path = paths[p]};
            bool wanted = fuse_decide(world.snapshot, "default", &request) != NULL;
            if (fuse_regex_matches(regex, V(paths[p])) == wanted) {
                fail_msg("'%s' and '%s' differ about '%s'", values[i].text,
                         header->string_match->safe_regex->regex, paths[p]);
            }
        }
        fuse_regex_free(regex);
    }
}

static void a_split_names_the_targets_that_get_something(void **state)
{
    static const struct fuse_target targets[] = {
        {.service = "echo", .weight = 90},
        {.host = "fd00::1", .port = 80, .weight = 10},
        {.service = "old", .weight = 0},
    };
    assert_action(ROUTE(.targets = targets, .n_targets = 3),
                  "{'weightedClusters':{'clusters':[{'name':'echo/http','weight':90},"
                  "{'name':'[fd00::1]:80/http','weight':10}]},'timeout':'0s'}");
    struct fuse_route route = {
        .name = "r", .targets = targets, .n_targets = 3, .breaker.set = true};
    assert_action(&route, "{'weightedClusters':{'clusters':[{'name':'route/r/0','weight':90},"
                          "{'name':'route/r/1','weight':10}]},'timeout':'0s'}");
}

static void a_single_target_gets_all_whatever_its_weight(void **state)
{
    static const struct fuse_target target = {.service = "echo", .weight = 0};
    assert_action(ROUTE(.targets = &target, .n_targets = 1),
                  "{'cluster':'echo/http','timeout':'0s'}");
}

static void rewrite_timeout_and_retries(void **state)
{
    struct fuse_route route = {.name = "r", .prefix_rewrite = "/v1", .timeout_ms = 2500};
    route.retry = (struct fuse_retry){.on = 0x3fe, .retries = 3, .all_methods = true};
    assert_action(
        &route,
        "{'cluster':'echo','prefixRewrite':'/v1','timeout':'2.500s','retryPolicy':{"
        "'retryOn':'connect-failure,reset,gateway-error,5xx,cancelled,deadline-exceeded,"
        "internal,resource-exhausted,unavailable,refused-stream','numRetries':3," ELSEWHERE "}}");
    route.retry = (struct fuse_retry){.on = 1 << 1, .retries = 1, .per_try_timeout_ms = 1000};
    route.retry.backoff_max_ms = 10;
    assert_action(
        &route,
        "{'cluster':'echo','prefixRewrite':'/v1','timeout':'2.500s','retryPolicy':{"
        "'retryOn':'connect-failure,refused-stream','numRetries':1,'perTryTimeout':'1s'," ELSEWHERE
        ","
        "'retryBackOff':{'baseInterval':'0.010s','maxInterval':'0.010s'}}}");
    route.retry.backoff_base_ms = 50;
    route.retry.backoff_max_ms = 0;
    route.retry.all_methods = true;
    route.retry.on = 1 << 4; /* and where no connection was made */
    assert_action(&route,
                  "{'cluster':'echo','prefixRewrite':'/v1','timeout':'2.500s','retryPolicy':{"
                  "'retryOn':'connect-failure,5xx,refused-stream','numRetries':1,'perTryTimeout':'"
                  "1s'," ELSEWHERE ","
                  "'retryBackOff':{'baseInterval':'0.050s','maxInterval':'0.500s'}}}");
}

static void requests_with_side_effects_are_not_repeated_once_sent(void **state)
{
    world_route(5, .name = "r", .retry = {.on = 1 << 4 | 1 << 9, .retries = 1});
    assert_has(world_match("listener/default", 0, 0), "'regex':'GET|HEAD|OPTIONS|TRACE'");
    assert_has(world_action("listener/default", 0, 0),
               "'connect-failure,5xx,unavailable,refused-stream'");
    assert_json(world_match("listener/default", 0, 1), "{'prefix':'/'}");
    assert_has(world_action("listener/default", 0, 1),
               "'connect-failure,unavailable,refused-stream'");
}

static void hash_keys(void **state)
{
    static const struct {
        enum fuse_hash_kind kind;
        const char *expected;
    } cases[] = {
        {FUSE_HASH_HEADER, "'header':{'headerName':'k'}"},
        {FUSE_HASH_COOKIE, "'cookie':{'name':'k'}"},
        {FUSE_HASH_SOURCE_ADDRESS, "'connectionProperties':{'sourceIp':true}"},
        {FUSE_HASH_QUERY, "'queryParameter':{'name':'k'}"},
    };
    for (unsigned i = 0; i < TEST_COUNT(cases); i++) {
        assert_action(ROUTE(.hash_kind = cases[i].kind, .hash_name = "k"),
                      test_printf("{'cluster':'route/r/0','timeout':'0s','hashPolicy':[{%s}]}",
                                  cases[i].expected));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(hosts_come_with_their_routes_in_order_of_precedence),
        TEST(routes_of_other_groups_and_listeners_are_not_there),
        TEST(paths),
        TEST(methods),
        TEST(headers),
        TEST(query_parameters_and_their_opposite),
        TEST(inverted_query_parameters_exclude_what_explain_excludes),
        TEST(a_split_names_the_targets_that_get_something),
        TEST(a_single_target_gets_all_whatever_its_weight),
        TEST(rewrite_timeout_and_retries),
        TEST(requests_with_side_effects_are_not_repeated_once_sent),
        TEST(hash_keys),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
