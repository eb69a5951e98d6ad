/* Routes in the words of gRPC clients, which refuse everything for one word they do not know. */
#include "world.h"

static void after_the_routes_of_the_host_comes_the_service(void **state)
{
    assert_false(world_exists(FUSE_ROUTES, "echo"));
    world_instance(30, "echo", "p1", "127.0.0.1:9000", "");
    assert_resource(FUSE_ROUTES, "echo",
                    "{'name':'echo','virtualHosts':[{'name':'echo','domains':['*'],'routes':["
                    "{'match':{'prefix':''},'route':{'cluster':'echo'}}]}]}");
    assert_int_equal(world.revision, 0);
    world_route(31, .name = "a", .host = "echo", EXACT("/pkg.Svc/Do"),
                TARGETS({.service = "next", .weight = 1}), .http2 = true);
    assert_resource(FUSE_ROUTES, "echo",
                    "{'name':'echo','virtualHosts':[{'name':'echo','domains':['*'],'routes':["
                    "{'match':{'path':'/pkg.Svc/Do'},'route':{'cluster':'next'},'name':'a'},"
                    "{'match':{'prefix':''},'route':{'cluster':'echo'}}]}]}");
    assert_int_equal(world.revision, 31);
}

static void matches_are_said_so_that_every_client_knows_them(void **state)
{
    static const struct fuse_named_match some[] = {
        {"a", {FUSE_MATCH_EXACT, false, "1", NULL}},
        {"b", {FUSE_MATCH_PREFIX, false, "2", NULL}},
        {"c", {FUSE_MATCH_SUFFIX, false, "3", NULL}},
        {"d", {FUSE_MATCH_CONTAINS, false, "4.", NULL}},
        {"e", {FUSE_MATCH_REGEX, false, "5|6", NULL}},
        {"f", {FUSE_MATCH_PRESENT, false, "", NULL}},
        {"g", {FUSE_MATCH_PRESENT, true, "", NULL}},
    };
    world_route(5, .name = "r", .host = "shop", .grpc = true, METHODS("GET", "POST"),
                .headers = some, .n_headers = TEST_COUNT(some));
    assert_json(world_match("shop", 0, 0),
                "{'prefix':'/','headers':["
                "{'name':'a','exactMatch':'1'},{'name':'b','prefixMatch':'2'},"
                "{'name':'c','suffixMatch':'3'},"
                "{'name':'d','safeRegexMatch':{'regex':'.*4\\\\..*'}},"
                "{'name':'e','safeRegexMatch':{'regex':'(?:5|6)'}},"
                "{'name':'f','presentMatch':true},"
                "{'name':'g','presentMatch':true,'invertMatch':true}]}");
}

/* A client never takes an absent header for one that is not equal. */
static void an_inverted_header_is_two_routes(void **state)
{
    struct fuse_named_match some[] = {
        {"a", {FUSE_MATCH_EXACT, true, "1", NULL}},  {"b", {FUSE_MATCH_EXACT, false, "2", NULL}},
        {"c", {FUSE_MATCH_PREFIX, true, "3", NULL}}, {"d", {FUSE_MATCH_EXACT, true, "4", NULL}},
        {"e", {FUSE_MATCH_EXACT, true, "5", NULL}},  {"f", {FUSE_MATCH_EXACT, true, "6", NULL}},
    };
    struct fuse_route route = {.name = "r", .host = "shop", .headers = some, .n_headers = 3};
    world_put(5, &route);
#define A    "{'name':'a','exactMatch':'1','invertMatch':true}"
#define NO_A "{'name':'a','presentMatch':true,'invertMatch':true}"
#define B    "{'name':'b','exactMatch':'2'}"
#define C    "{'name':'c','invertMatch':true,'prefixMatch':'3'}"
#define NO_C "{'name':'c','presentMatch':true,'invertMatch':true}"
    static const char *const expected[] = {
        "{'prefix':'/','headers':[" A "," B "," C "]}",
        "{'prefix':'/','headers':[" NO_A "," B "," C "]}",
        "{'prefix':'/','headers':[" A "," B "," NO_C "]}",
        "{'prefix':'/','headers':[" NO_A "," B "," NO_C "]}",
    };
    for (unsigned i = 0; i < TEST_COUNT(expected); i++) {
        assert_json(world_match("shop", 0, i), expected[i]);
        assert_string_equal(world_route_of("shop", 0, i)->name, "r");
        assert_json(world_action("shop", 0, i), "{'cluster':'echo'}");
    }
    route.n_headers = 5; /* four of them inverted */
    world_put(6, &route);
    world_route_of("shop", 0, 15);
    route.n_headers = 6;
    world_put(7, &route);
    assert_false(world_exists(FUSE_ROUTES, "shop"));
}

static void what_no_grpc_request_can_take_is_left_out(void **state)
{
    static const struct fuse_named_match query = {"a", {FUSE_MATCH_PRESENT, false, "", NULL}};
    const struct fuse_route left_out[] = {
        {TARGETS({.service = "echo", .weight = 1})}, /* HTTP/1.1 */
        {METHODS("GET")},
        {.queries = &query, .n_queries = 1},
        {.prefix_rewrite = "/x"},
        {LISTENERS("tls")},
        {EXACT("/")},
        {EXACT("/svc")},
        {EXACT("/svc/")},
        {EXACT("//do")},
        {EXACT("/svc/do/more")},
        {PREFIX("/svc/do/")},
        {PREFIX("//")},
    };
    const struct fuse_route kept[] = {
        {PREFIX("/")},       {PREFIX("/sv")},    {PREFIX("/svc/")},
        {PREFIX("/svc/Do")}, {EXACT("/svc/do")}, {REGEX("/a/b/c")},
    };
    for (unsigned i = 0; i < TEST_COUNT(left_out) + TEST_COUNT(kept); i++) {
        bool is_kept = i >= TEST_COUNT(left_out);
        struct fuse_route route = is_kept ? kept[i - TEST_COUNT(left_out)] : left_out[i];
        route.name = "r";
        route.host = "shop";
        world_put(i + 1, &route);
        assert_int_equal(world_exists(FUSE_ROUTES, "shop"), is_kept);
        assert_int_equal(world_exists(FUSE_LISTENER, "shop"), is_kept);
    }
}

static void actions_are_said_so_that_every_client_knows_them(void **state)
{
    static const struct fuse_target targets[] = {
        {.service = "echo", .weight = 3},
        {.service = "next", .weight = 2},
        {.service = "old", .weight = 0},
    };
    world_route(5, .name = "r", .host = "shop", .targets = targets, .n_targets = 3, .http2 = true,
                .timeout_ms = 1500, .hash_kind = FUSE_HASH_SOURCE_ADDRESS,
                .retry = {.on = 1 << 9, .retries = 2});
    assert_json(world_action("shop", 0, 0),
                "{'weightedClusters':{'clusters':[{'name':'route/r/0','weight':3},"
                "{'name':'route/r/1','weight':2}],'totalWeight':5},"
                "'retryPolicy':{'retryOn':'unavailable','numRetries':2},"
                "'hashPolicy':[{'filterState':{'key':'io.grpc.channel_id'}}],"
                "'maxStreamDuration':{'maxStreamDuration':'1.500s'}}");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(after_the_routes_of_the_host_comes_the_service),
        TEST(matches_are_said_so_that_every_client_knows_them),
        TEST(an_inverted_header_is_two_routes),
        TEST(what_no_grpc_request_can_take_is_left_out),
        TEST(actions_are_said_so_that_every_client_knows_them),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
