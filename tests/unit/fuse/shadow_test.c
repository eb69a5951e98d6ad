/* Routes that never win: what is said is true, and the plain cases are said. */
#include "test.h"

#include "fuse/control_plane/match.h"
#include "fuse/control_plane/order.h"
#include "fuse/control_plane/checks/shadow.h"

#include "json.h"
#include "random.h"

static bool covers(struct fuse_route *a, struct fuse_route *b)
{
    bool yes = fuse_covers(a, b);
    fuse_route_unref(a);
    fuse_route_unref(b);
    return yes;
}
#define R(...) route(.name = "r", __VA_ARGS__)

static void what_is_plainly_covered_is_found(void **state)
{
    static const char *const get_post[] = {"GET", "POST"};
    assert_true(covers(R(.path = "/"), R(.path = "/a", .method = "GET", .grpc = true)));
    assert_true(covers(R(.path = "/a"), R(.exact = "/ab")));
    assert_false(covers(R(.path = "/a"), R(.regex = "/a|/b")));
    assert_true(covers(R(.path = "/a"), R(.regex = "/ab*")));
    assert_false(covers(R(.path = "/ab"), R(.regex = "/ab*")));
    assert_true(covers(R(.regex = "/a.*"), R(.regex = "/a.*")));
    assert_true(covers(R(.regex = "/a.*"), R(.exact = "/abc")));
    assert_false(covers(R(.regex = "/a.*"), R(.path = "/a")));
    assert_false(covers(R(.path = "/ab"), R(.path = "/a")));
    assert_true(covers(R(.host = "*"), R(.host = "*.b")));
    assert_true(covers(R(.host = "*.b"), R(.host = "a.b")));
    assert_true(covers(R(.host = "*.b"), R(.host = "*.a.b")));
    assert_false(covers(R(.host = "*.a.b"), R(.host = "*.b")));
    assert_false(covers(R(.host = "*.b"), R(.host = "*")));
    assert_false(covers(R(.host = "a.b"), R(.host = "*.b")));
    assert_false(covers(R(.method = "GET"), R(.path = "/")));
    assert_true(covers(R(.rest = {.methods = get_post, .n_methods = 2}), R(.method = "POST")));
    assert_false(covers(R(.method = "POST"), R(.rest = {.methods = get_post, .n_methods = 2})));
    assert_false(covers(R(.grpc = true), R(.path = "/")));
    assert_true(covers(R(.header = "x"), R(.header = "x", .header_is = "1")));
    assert_false(covers(R(.header = "x", .header_is = "1"), R(.header = "x")));
    assert_false(covers(R(.header = "x"), R(.header = "y")));
    assert_true(covers(R(.query = "x"), R(.query = "x", .query_is = "")));
    assert_false(covers(R(.query = "x"), R(.header = "x")));
    assert_true(covers(R(.path = "/"), R(.group = "g", .listener = "l")));
    assert_false(covers(R(.group = "g"), R(.path = "/")));
    assert_false(covers(R(.group = "g"), R(.group = "h")));
    assert_false(covers(R(.listener = "l"), R(.path = "/")));
}

static bool takes(const struct fuse_route *r, const char *group, const char *listener,
                  const struct fuse_request *request)
{
    struct fuse_look look;
    fuse_look_init(&look, request);
    bool yes = fuse_route_in_group(r, group) && fuse_route_on_listener(r, listener) &&
               fuse_host_matches(r->host, request->host) && fuse_look_matches(&look, r, NULL);
    fuse_look_fini(&look);
    return yes;
}

static void a_covered_route_never_has_a_request_of_its_own(void **state)
{
    enum { SEEDS = 200, ROUTES = 24, REQUESTS = 100 };
    unsigned covered = 0, met = 0;
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        struct chassis_prng prng;
        struct fuse_route *routes[ROUTES];
        struct random_request r;
        chassis_prng_init(&prng, seed);
        for (unsigned i = 0; i < ROUTES; i++) {
            routes[i] = random_route(&prng, "r");
        }
        for (unsigned k = 0; k < REQUESTS; k++) {
            const char *group = RANDOM_OF(&prng, random_groups);
            const char *listener = RANDOM_OF(&prng, random_listeners);
            bool taken[ROUTES];
            random_request(&prng, &r);
            for (unsigned i = 0; i < ROUTES; i++) {
                taken[i] = takes(routes[i], group, listener, &r.request);
            }
            for (unsigned i = 0; i < ROUTES * ROUTES; i++) {
                unsigned a = i / ROUTES, b = i % ROUTES;
                if (k == 0) {
                    covered += a != b && fuse_covers(routes[a], routes[b]);
                }
                if (taken[b] && fuse_covers(routes[a], routes[b])) {
                    met += a != b;
                    assert_true(taken[a]);
                }
            }
        }
        for (unsigned i = 0; i < ROUTES; i++) {
            fuse_route_unref(routes[i]);
        }
    }
    assert_true(covered > 1000 && met > 1000); /* else nothing was tried */
}

/* Every comparison of random.h's texts. */
static unsigned all_matches(struct fuse_named_match out[128])
{
    unsigned n = 0;
    for (int invert = 0; invert < 2; invert++) {
        for (enum fuse_match_kind kind = 0; kind <= FUSE_MATCH_PRESENT; kind++) {
            bool regex = kind == FUSE_MATCH_REGEX;
            size_t texts = regex                        ? sizeof random_value_regexes
                           : kind == FUSE_MATCH_PRESENT ? sizeof(char *)
                                                        : sizeof random_texts;
            for (size_t i = 0; i < texts / sizeof(char *); i++) {
                const char *text = regex                        ? random_value_regexes[i]
                                   : kind == FUSE_MATCH_PRESENT ? ""
                                                                : random_texts[i];
                out[n++] = (struct fuse_named_match){
                    .name = "x", .value = {.kind = kind, .invert = invert != 0, .text = text}};
            }
        }
    }
    return n;
}

static struct fuse_route *with_header(const struct fuse_named_match *match)
{
    struct fuse_named_match m = *match;
    if (m.value.kind == FUSE_MATCH_REGEX) {
        m.value.regex = fixture_regex(m.value.text);
    }
    return route(.name = "r", .rest = {.headers = &m, .n_headers = 1});
}

/* Absent, and every text of up to four of "abc". */
enum { VALUES = 1 + 1 + 3 + 9 + 27 + 81 };
static void all_values(char out[VALUES][8])
{
    unsigned n = 1, from = 1, to = 2;
    out[n++][0] = '\0';
    for (unsigned len = 1; len <= 4; len++) {
        for (unsigned i = from; i < to; i++) {
            for (char c = 'a'; c != 'd'; c++) {
                memcpy(out[n], out[i], len - 1);
                out[n][len - 1] = c;
                out[n++][len] = 0;
            }
        }
        from = to;
        to = n;
    }
    assert_int_equal(n, VALUES);
}

static void no_comparison_covers_what_it_does_not(void **state)
{
    struct fuse_named_match matches[128];
    static bool taken[128][VALUES];
    static char values[VALUES][8];
    struct fuse_route *routes[128];
    unsigned n = all_matches(matches), said = 0, holds = 0;
    all_values(values);
    for (unsigned i = 0; i < n; i++) {
        routes[i] = with_header(&matches[i]);
        for (unsigned v = 0; v < VALUES; v++) {
            struct chassis_view value = V(values[v]);
            taken[i][v] = fuse_string_matches(&routes[i]->headers[0].value, v > 0 ? &value : NULL);
        }
    }
    for (unsigned a = 0; a < n; a++) {
        for (unsigned b = 0; b < n; b++) {
            bool truth = true;
            for (unsigned v = 0; v < VALUES; v++) {
                truth = truth && (taken[a][v] || !taken[b][v]);
            }
            bool yes = fuse_covers(routes[a], routes[b]);
            if (yes && !truth) {
                fail_msg("%d%s '%s' does not cover %d%s '%s'", (int)matches[a].value.kind,
                         matches[a].value.invert ? "!" : "", matches[a].value.text,
                         (int)matches[b].value.kind, matches[b].value.invert ? "!" : "",
                         matches[b].value.text);
            }
            said += yes;
            holds += truth;
        }
    }
    for (unsigned i = 0; i < n; i++) {
        fuse_route_unref(routes[i]);
    }
    assert_true(said * 3 > holds * 2); /* of those that hold most are found */
}

static struct fuse_model *model;
static struct fuse_problems problems; /* of the last check */

static int set_up(void **state)
{
    model = fuse_model_new();
    fixture_instance(model, 1, .pid = "1", .service = "s");
    return 0;
}

static int tear_down(void **state)
{
    fuse_model_free(model);
    return 0;
}

/* What is said of a route, one line each. */
static const char *check(const struct fuse_route *r)
{
    const char *text = "";
    memset(&problems, 0, sizeof problems);
    fuse_shadow_check(model, r, &problems);
    for (unsigned i = 0; i < problems.n; i++) {
        const struct fuse_problem *p = &problems.items[i];
        text = test_printf("%s%s%s %s", text, i > 0 ? "\n" : "", p->is_error ? "error" : p->route,
                           p->field);
    }
    fuse_route_unref(r);
    return text;
}

static void the_same_match_twice_is_refused(void **state)
{
    fixture_put(model, 1, route(.name = "a", .path = "/a", .header = "x", .group = "g"));
    assert_string_equal(check(route(.name = "b", .path = "/a", .header = "x")), "error match");
    assert_contains(problems.items[0].text, "'a'");
    assert_string_equal(check(route(.name = "b", .path = "/a", .header = "x", .group = "h")), "");
    assert_string_equal(check(route(.name = "b", .path = "/a", .header = "y")), "");
    assert_string_equal(check(route(.name = "b", .path = "/a", .header = "x", .host = "h")), "");
    assert_string_equal(check(route(.name = "a", .path = "/a", .header = "x")), "");
    assert_string_equal(check(route(.name = "b", .path = "/a", .header = "x", .priority = 1)),
                        "a match");
}

static void routes_that_never_win_are_named(void **state)
{
    fixture_put(model, 1, route(.name = "all", .path = "/", .priority = 5));
    fixture_put(model, 2, route(.name = "api", .path = "/api", .priority = 6));
    fixture_put(model, 3, route(.name = "x", .path = "/x"));
    assert_string_equal(check(route(.name = "new", .path = "/api/v1")), "api match");
    assert_string_equal(problems.items[0].text,
                        "gets no request: route 'api' takes all of them, because its priority 6 is "
                        "higher than 0");
    assert_string_equal(check(route(.name = "new", .path = "/", .priority = 6)),
                        "all match\nx match");
    assert_string_equal(problems.items[1].text,
                        "takes all requests of route 'x', which comes later and gets none");
    /* The route itself does not stand in its own way. */
    assert_string_equal(check(route(.name = "all", .path = "/", .priority = 5)), "x match");
    assert_string_equal(check(route(.name = "new", .host = "h")), "");
}

static void a_service_nobody_registered_is_named(void **state)
{
    static const struct fuse_target targets[] = {
        {"s", "", 0, 1, ""}, {"gone", "", 0, 1, ""}, {"", "h", 1, 1, ""}};
    assert_string_equal(check(route(.name = "a", .rest = {.targets = targets, .n_targets = 3})),
                        " targets[1].service");
    fixture_put(model, 1, route(.name = "b", .host = "h", .service = "gone"));
    assert_string_equal(check(route(.name = "a", .service = "gone")), " targets[0].service");
}

static void the_gateway_api_allows_the_same_match_twice(void **state)
{
    fixture_put(model, 1, route(.name = "old", .path = "/a"));
    assert_string_equal(check(route(.name = "new", .path = "/a", .rest = {.gateway_api = true})),
                        "old match");
    assert_int_equal(problems.n_errors, 0);
    assert_contains(problems.items[0].text, "it is older");
}

static struct fuse_route *guard(const char *host, const char *path, const char *rest)
{
    return json_accepted(
        test_printf("{'name':'guard','match':{'host':'%s','path':'%s'},'respond':"
                    "{'status':200},'externalAuth':{'host':'10.0.0.1','port':1}%s}",
                    host, path, rest));
}

static void a_path_that_its_host_refuses_is_named(void **state)
{
    fixture_put(model, 1, route(.name = "slash", .host = "a.b", .path = "/in%2Fb"));
    assert_string_equal(check(guard("a.b", "/in", "")), "slash match");
    assert_string_equal(check(guard("a.b", "/other", "")), "");
    assert_string_equal(check(guard("a.b", "/in", ",'listeners':['one']")), "");
    fixture_put(model, 2, guard("*.b", "/in", ""));
    assert_string_equal(check(route(.name = "r", .host = "*.b", .path = "/in//")), "guard match");
    assert_string_equal(check(route(.name = "r", .host = "*.b", .path = "/in/%20")), "");
    assert_string_equal(check(route(.name = "r", .host = "a.b", .path = "/in//")), "");
    fixture_put(model, 3, guard("*.b", "/in", ",'gatewayApi':true"));
    assert_string_equal(check(route(.name = "r", .host = "a.b", .path = "/in//")), "guard match");
    assert_string_equal(check(route(.name = "r", .host = "a.c", .path = "/in//")), "");
    assert_string_equal(check(route(.name = "guard", .host = "*.b", .path = "/in//")), "");
}

static void fallbacks_times_hosts_are_limited(void **state)
{
    for (unsigned i = 1; i <= 1000; i++) {
        fixture_put(model, i,
                    route(.name = test_printf("h%u", i), .host = test_printf("*.h%u", i),
                          .rest = {.gateway_api = i <= 200}));
    }
    assert_string_equal(check(route(.name = "a", .host = "*.h1", .path = "/a")), "");
    check(route(.name = "a", .host = "*.h1", .path = "/a", .rest = {.gateway_api = true}));
    assert_string_equal(problems.items[0].field, "gateway_api");
    check(route(.name = "a", .host = "more"));
    assert_int_equal(problems.n_errors, 1);
    fuse_model_delete_route(model, "h1", 1001);
    assert_string_equal(check(route(.name = "a", .host = "more")), "");
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_plainly_covered_is_found),
        cmocka_unit_test(a_covered_route_never_has_a_request_of_its_own),
        cmocka_unit_test(no_comparison_covers_what_it_does_not),
        TEST(the_same_match_twice_is_refused),
        TEST(the_gateway_api_allows_the_same_match_twice),
        TEST(a_path_that_its_host_refuses_is_named),
        TEST(fallbacks_times_hosts_are_limited),
        TEST(routes_that_never_win_are_named),
        TEST(a_service_nobody_registered_is_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
