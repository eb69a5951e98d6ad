/* dctl routes and proxies against a Fuse that says what the test wants: what is
 * read from files and options, what is printed, which exit code, how Fuse is found. */
#include "unit/dctl/run.h"

#include "lib/fake.h"

#define TARGETS                                                                                    \
    "'targets':[{'target':'service echo','share':905,'endpoints':["                                \
    "{'address':'127.0.0.1:8091','usable':true},{'address':'127.0.0.1:8093','reason':'unhealthy'}" \
    "]}]"
#define PROXY                                                                                      \
    "{'id':'haproxy-1','kind':'HAPROXY','resources':[{'wildcard':true,'ackLagUs':1234,'nacks':3,"  \
    "'type':'envoy.config.route.v3.RouteConfiguration','sentVersion':'14.0a0b0c0d',"               \
    "'ackedVersion':'12.ffffffff','lastNack':'unknown field'}]}"

static struct fake *fuse;

static int start(void **state)
{
    fuse = fake_fuse_start();
    fake_script(fuse, "ListProxies", .reply = "{'proxies':[" PROXY "]}");
    return setenv("DRAFT_ROUTES_ENDPOINT", fake_address(fuse), 1);
}

static int stop(void **state)
{
    fake_free(fuse);
    return 0;
}

/* The stored route comes with a full status. Watch begins anew and lists it as "b" and "a". */
static void give_status(const char *name, const char *quarantines)
{
    const char *rest = fake_printf(
        fuse,
        "%s,'version':1,'time':'2023-11-14T22:13:20Z','actor':'tester','quarantines':[%s],%s}",
        strchr(fake_fuse_route(fuse, name), ','), quarantines, TARGETS);
#define ADDED "{'type':'ADDED','state':{'route':{'name':'%s'%s}\n"
    const char *events =
        fake_printf(fuse, ADDED "{'type':'RESYNC'}\n" ADDED ADDED "{'type':'SYNCED'}", name, rest,
                    "b", rest, "a", rest);
    fake_script(fuse, "Watch", .reply = events, .finish = true);
    fake_script(fuse, "GetRoute", .when = fake_printf(fuse, "'%s'", name),
                .reply = fake_printf(fuse, "{'route':{'name':'%s'%s", name, rest));
}

static void add_sends_what_the_options_say(void **state)
{
    fake_script(fuse, "ListProxies", .reply = "{}");
    RUN_OK("routes", "add", "api", "--host", "shop.example.com", "--prefix", "/api/", "--service",
           "shop=90", "--service", "shop-next=10", "--method", "GET", "-H", "x-user: me",
           "--priority=-5", "--request-timeout", "1500ms", "--expect", "0", "--group", "edge");
    assert_contains(ran.err, "only this Fuse has confirmed the guard");
    assert_string_equal(ran.out, "api  version 1\n");
    assert_string_equal(fake_last(fuse, "AddRoute", "expectedVersion"), "0");
    RUN_OK("routes", "get", "api", "-o", "json");
    static const char *const says[] = {"\"host\": \"shop.example.com\"",
                                       "\"prefix\": \"/api/\"",
                                       "\"weight\": 90",
                                       "\"service\": \"shop-next\"",
                                       "\"priority\": -5",
                                       "\"timeout\": \"1.500s\"",
                                       "\"exact\": \"me\"",
                                       "\"name\": \"x-user\"",
                                       "\"GET\"",
                                       "\"groups\": [",
                                       "\"version\": 1,"};
    for (size_t i = 0; i < TEST_COUNT(says); i++) {
        assert_contains(ran.out, says[i]);
    }
}

static void what_get_prints_can_be_added_again(void **state)
{
    const char *file = test_path("route.yaml");
    test_write_file(
        file,
        V("# two documents\n---\nname: first\nmatch: {path: /exact}\ntargets: [{service: echo}]\n"
          "---\nname: second\nenable_http2: true\nmatch:\n  grpc_match_options: {service: a.B}\n"
          "  queryMatches:\n    - {name: q, value: {exact: true}}\ntimeout: 250ms\npriority: -7\n"
          "targets:\n  - {host: \"10.0.0.7\", port: 8080, weight: 3}\n"
          "retry: {on: [CONNECT_FAILURE, RESET], retries: 2}\nhash_key: {source_address: true}\n"));
    RUN_OK("routes", "add", "-f", file);
    assert_string_equal(ran.err, "");
    assert_string_equal(ran.out, "first  version 1\nsecond  version 2\n");
    const char *before = fake_fuse_route(fuse, "second");
    give_status("second", "");
    static const char *const formats[] = {"yaml", "json"};
    for (int i = 0; i < 2; i++) {
        RUN_OK("routes", "get", "second", "-o", formats[i]);
        assert_contains(ran.out, "status");
        test_write_file(file, V(ran.out));
        RUN_OK("routes", "add", "-f", file);
        assert_string_equal(ran.err, "");
        assert_string_equal(fake_last(fuse, "AddRoute", "route"), before);
    }
    RUN("routes", "list", "-o", "yaml"); /* a list, too: "a" and "b" */
    assert_lacks(ran.out, "endpoints:");
    test_write_file(file, V(ran.out));
    unsigned added = fake_calls(fuse, "AddRoute");
    RUN_OK("routes", "add", "-f", file);
    assert_int_equal(fake_calls(fuse, "AddRoute"), added + 2);
}

static void a_wrong_file_is_told_with_line_and_field_and_nothing_is_sent(void **state)
{
    static const struct {
        const char *text, *says;
    } cases[] = {
        {"name: a\nmatch:\n  prefx: /x\n", ":3: there is no field 'match.prefx'"},
        {"name: a\n---\nname: b\ntargets:\n  - {servce: x}\n", ":5: there is no field "
                                                               "'targets[0].servce'"},
        {"name: a\ntargets: echo\n", ":2: a list is expected at 'targets'"},
        {"name: a\nmatch: /x\n", ":2: a map of fields is expected at 'match'"},
        {"name: [a]\n", ":1: one value is expected at 'name'"},
        {"name: a\npriority: high\n", "priority"},
        {"name: a\nname: b\n", "name"},
        {"just text\n", "a route is a map of fields"},
        {"# nothing\n", "holds no route"},
        {"{\"name\": \"a\", \"host\": 1}", "there is no field 'host'"},
        {"{\"name\": ", "JSON"},
    };
    const char *file = test_path("route.yaml");
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        test_write_file(file, V(cases[i].text));
        RUN("routes", "add", "-f", file);
        assert_contains(ran.err, cases[i].says);
        assert_exit(DCTL_FAILED, "route.yaml");
        assert_string_equal(ran.out, "");
    }
    assert_int_equal(fake_calls(fuse, "AddRoute"), 0);
}

static void wrong_options_are_usage_errors(void **state)
{
    static const struct {
        const char *words[12], *says;
    } cases[] = {
        {{"routes", "add"}, "a NAME is needed"},
        {{"routes", "add", "a"}, "where to?"},
        {{"routes", "add", "a", "--service", "x=many"}, "'many' is no weight"},
        {{"routes", "add", "a", "--address", "nowhere"}, "--address is HOST:PORT"},
        {{"routes", "add", "a", "--service", "x", "--priority", "high"}, "--priority is"},
        {{"routes", "add", "-f", "x.yaml", "--host", "a"}, "--file says it all: --host"},
        {{"routes", "explain", "GET", "shop.example.com"}, "the address is https://host/path"},
        {{"routes", "explain", "GET", "/x", "-H", "novalue"}, "-H is 'name: value'"},
        {{"routes", "diff", "a", "first"}, "a version is a number"},
    };
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        run_dctl(cases[i].words);
        assert_exit(DCTL_USAGE, cases[i].says);
    }
}

static void refusals_and_warnings_name_the_field(void **state)
{
    fake_script(
        fuse, "AddRoute",
        .reply = "{'code':'OK','name':'shadowed','problems':['match.prefix: is never reached']}");
    fake_script(fuse, "AddRoute", .when = "'regex':'('",
                .reply = "{'code':'INVALID_REQUEST','name':'bad',"
                         "'problems':['match.regex: `(` is not closed']}");
    fake_script(fuse, "Validate", .when = "'regex':'('",
                .reply = "{'problems':[{'severity':'ERROR','field':'match.regex','text':'open'}]}");
    RUN("routes", "add", "bad", "--regex", "(", "--service", "echo");
    assert_int_equal(ran.exit, DCTL_FAILED);
    assert_string_equal(ran.err, "dctl: route 'bad': error: match.regex: '(' is not closed\n");
    assert_string_equal(ran.out, "");
    RUN_OK("routes", "add", "shadowed", "--prefix", "/x", "--service", "echo");
    assert_contains(ran.err, "warning: match.prefix: is never reached");
    RUN("routes", "validate", "bad", "--regex", "(", "--service", "echo", "-o", "json");
    assert_int_equal(ran.exit, DCTL_FAILED);
    assert_contains(ran.out, "\"accepted\": false");
    assert_contains(ran.out, "\"severity\": \"error\"");
    assert_int_equal(fake_calls(fuse, "AddRoute"), 2); /* validate added nothing */
}

static void a_dry_run_tells_what_would_change_and_changes_nothing(void **state)
{
    fake_script(fuse, "Validate",
                .reply = "{'problems':[{'severity':'WARNING','field':'targets[0].service',"
                         "'text':'nobody is registered as `echo`'}]}");
    RUN_OK("routes", "add", "a", "--prefix", "/x", "--service", "echo", "--dry-run");
    assert_contains(ran.out, "a  would be new (dry run)");
    assert_contains(ran.err, "warning: targets[0].service: nobody");
    assert_int_equal(fake_calls(fuse, "AddRoute"), 0);
    RUN("routes", "add", "a", "--prefix", "/x", "--service", "echo");
    RUN("routes", "add", "a", "--prefix", "/x", "--service", "echo", "--dry-run");
    assert_contains(ran.out, "would stay as it is");
    RUN("routes", "add", "a", "--prefix", "/y", "--service", "echo", "--http2", "--dry-run");
    assert_contains(ran.out, "would change (dry run)");
    assert_contains(ran.out, "match.prefix  \"/x\"  \"/y\"");
    assert_contains(ran.out, "enable_http2  -     true");
    assert_int_equal(fake_calls(fuse, "AddRoute"), 1);
}

static void get_shows_targets_and_the_words_of_the_proxy_that_refused(void **state)
{
    RUN("routes", "add", "a", "--prefix", "/x", "--service", "echo");
    give_status("a",
                "{'group':'edge','version':1,'proxy':'envoy-1','text':'no such regex engine'}");
    RUN_OK("routes", "get", "a");
    assert_contains(ran.out, "prefix /x");
    assert_contains(ran.out, "target  service echo  90.5%");
    assert_contains(ran.out, "127.0.0.1:8093         unhealthy");
    assert_contains(ran.out, "quarantined in group 'edge': version 1, it has no such route");
    assert_contains(ran.out, "envoy-1 says: no such regex engine");
    RUN("routes", "list");
    assert_contains(ran.out, "quarantined in 'edge'");
    assert_true(strstr(ran.out, "\na  ") < strstr(ran.out, "\nb  "));
    RUN("routes", "get", "absent");
    assert_int_equal(ran.exit, DCTL_NOT_FOUND);
    RUN("routes", "delete", "absent");
    assert_int_equal(ran.exit, DCTL_NOT_FOUND);
    RUN("routes", "delete", "a");
    assert_string_equal(ran.out, "a  deleted\n");
}

static void versions_are_listed_compared_and_brought_back(void **state)
{
    fake_script(fuse, "History",
                .reply = "{'versions':[{'change':'ROLLED_BACK','version':12,'rolledBackTo':7,"
                         "'actor':'tester'}]}");
    fake_script(fuse, "Diff",
                .reply = "{'fromVersion':3,'toVersion':4,'changes':[{'field':'targets[0].weight',"
                         "'from':'90','to':'80'},{'field':'timeout','from':'\\'2s\\''}]}");
    fake_script(fuse, "Rollback", .when = "'toVersion':'3'", .reply = "{'version':103}");
    fake_script(fuse, "GetRoute", .when = "'a'", .reply = "{'route':{'name':'a'},'version':103}");
    RUN("routes", "history", "a");
    assert_contains(ran.out, "12       rolled_back  ");
    assert_contains(ran.out, "tester  7");
    RUN("routes", "diff", "a", "3", "4");
    assert_contains(ran.out, "a  version 3 -> 4\n");
    assert_contains(ran.out, "targets[0].weight  90    80");
    assert_contains(ran.out, "timeout            \"2s\"  -");
    assert_string_equal(fake_last(fuse, "Diff", "fromVersion"), "3");
    assert_string_equal(fake_last(fuse, "Diff", "toVersion"), "4");
    RUN("routes", "rollback", "a", "3");
    assert_string_equal(ran.out, "a  version 103\n");
}

static void explain_takes_a_request_apart(void **state)
{
    fake_script(fuse, "Explain",
                .reply =
                    "{'winner':'api','virtualHost':'*.example.com','rewrittenPath':'/v2',"
                    "'verdicts':[{'route':'api','outcome':'WINS'},{'route':'old',"
                    "'outcome':'NO_MATCH','reason':'header `x-user` is absent'}]," TARGETS "}");
    fake_script(fuse, "Explain", .when = "'path':'/nowhere'", .reply = "{}");
    RUN_OK("routes", "explain", "POST", "https://user@shop.example.com:8443/api?q=1#top", "-H",
           "x-user: me", "--group", "edge");
    assert_string_equal(fake_last(fuse, "Explain", "method"), "POST");
    assert_string_equal(fake_last(fuse, "Explain", "host"), "shop.example.com");
    assert_string_equal(fake_last(fuse, "Explain", "path"), "/api?q=1");
    assert_string_equal(fake_last(fuse, "Explain", "headers"), "[{'name':'x-user','value':'me'}]");
    assert_string_equal(fake_last(fuse, "Explain", "group"), "edge");
    assert_contains(ran.out, "winner  api\nhost    *.example.com\npath    /v2\n");
    assert_contains(ran.out, "127.0.0.1:8091         usable");
    assert_contains(ran.out, "no_match  0        header 'x-user' is absent");
    RUN("routes", "explain", "http://[::1]:80");
    assert_string_equal(fake_last(fuse, "Explain", "host"), "[::1]");
    assert_string_equal(fake_last(fuse, "Explain", "path"), "/");
    RUN("routes", "explain", "/nowhere");
    assert_int_equal(ran.exit, DCTL_NOT_FOUND);
    assert_contains(ran.out, "winner  none: the answer is 404");
}

static void proxies_show_how_far_they_are(void **state)
{
    fake_script(fuse, "GetProxy", .code = CHASSIS_NOT_FOUND);
    fake_script(fuse, "GetProxy", .when = "'haproxy-1'", .reply = PROXY);
    RUN_OK("proxies", "list");
    assert_contains(ran.out, "haproxy-1  haproxy");
    assert_contains(ran.out, "no       14    12     1.2ms    3 ");
    RUN("proxies", "get", "haproxy-1");
    assert_contains(ran.out, "RouteConfiguration  all");
    assert_contains(ran.out, "12.ffffffff");
    assert_contains(ran.out, "refused last (RouteConfiguration): unknown field");
    RUN("proxies", "get", "nobody", "-o", "json");
    assert_int_equal(ran.exit, DCTL_NOT_FOUND);
    RUN("proxies", "list", "-o", "json");
    assert_contains(ran.out, "\"in_sync\": false");
}

static void fuse_is_found_by_its_name_or_its_record(void **state)
{
    struct fake *blueprint = fake_blueprint_start();
    fake_blueprint_process(blueprint, "fuse", "p1", fake_address(fuse), FAKE_HEALTHY);
    unsetenv("DRAFT_ROUTES_ENDPOINT");
    setenv("DRAFT_ENDPOINT", fake_address(blueprint), 1);
    for (int i = 0; i < 2; i++) {
        RUN_OK("proxies", "list");
        assert_string_equal(ran.err, "");
        fake_blueprint_remove(blueprint, "p1", "LEFT");
        fake_blueprint_put(blueprint, "fuse_address",
                           fake_printf(fuse, "http://%s/", fake_address(fuse)));
    }
    unsetenv("DRAFT_ENDPOINT");
    fake_free(blueprint);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, start, stop)
    const struct CMUnitTest tests[] = {
        TEST(add_sends_what_the_options_say),
        TEST(what_get_prints_can_be_added_again),
        TEST(a_wrong_file_is_told_with_line_and_field_and_nothing_is_sent),
        TEST(wrong_options_are_usage_errors),
        TEST(refusals_and_warnings_name_the_field),
        TEST(a_dry_run_tells_what_would_change_and_changes_nothing),
        TEST(get_shows_targets_and_the_words_of_the_proxy_that_refused),
        TEST(versions_are_listed_compared_and_brought_back),
        TEST(explain_takes_a_request_apart),
        TEST(proxies_show_how_far_they_are),
        TEST(fuse_is_found_by_its_name_or_its_record),
    };
    return cmocka_run_group_tests_name("dctl routes", tests, test_dir_setup, test_dir_teardown);
}
