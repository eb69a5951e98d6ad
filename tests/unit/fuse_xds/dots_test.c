/* Envoy's routes refuse the paths that Fuse's own matcher refuses. RE2 judges the expressions. */
#include "fuse/control_plane/checks/ambiguous.h"
#include "fuse/control_plane/dots.h"
#include "fuse/control_plane/invalid.h"
#include "unit/fuse/json.h"
#include "world.h"

void *re2_compile(const char *pattern, int *ret_size);
int re2_matches(void *regex, const char *text, unsigned long len);
void re2_free(void *regex);

static void *compile(const char *pattern)
{
    int size = 0;
    void *regex = re2_compile(pattern, &size);
    assert_non_null(regex);
    assert_in_range(size, 1, 100); /* Envoy's limit */
    return regex;
}

static void every_short_path_is_judged_alike(void **state)
{
    static const char *const pieces[] = {"",   "/",   ".", "%2e", "%2E", "%2F",
                                         "\\", "%5c", ";", "a",   "\xff"};
    enum { N = TEST_COUNT(pieces) };
    world_route(5, .name = "r");
    Envoy__Config__Route__V3__Route *first = world_route_of("listener/default", 0, (size_t)-1);
    assert_int_equal(first->direct_response->status, 400);
    void *regex = compile(first->match->safe_regex->regex);
    unsigned refused = 0;
    for (unsigned i = 0; i < N * N * N * N * N; i++) {
        char path[32];
        snprintf(path, sizeof path, "/%s%s%s%s%s", pieces[i % N], pieces[i / N % N],
                 pieces[i / N / N % N], pieces[i / N / N / N % N], pieces[i / N / N / N / N]);
        if ((re2_matches(regex, path, strlen(path)) != 0) != fuse_dots_in_path(path)) {
            fail_msg("'%s'", path);
        }
        refused += fuse_dots_in_path(path);
    }
    assert_true(refused > 1000);
    re2_free(regex);
}

static void a_rewrite_makes_no_dot_segment(void **state)
{
    world_route(5, .name = "r", PREFIX("/files"), .prefix_rewrite = "/static/");
    Envoy__Config__Route__V3__Route *guard = world_route_of("listener/default", 0, 0);
    assert_int_equal(guard->direct_response->status, 400);
    assert_string_equal(guard->match->prefix, "/files.");
    void *regex = compile(guard->match->headers[0]->string_match->safe_regex->regex);
    assert_true(re2_matches(regex, "/files../x", 10) && re2_matches(regex, "/files..?q", 10));
    assert_false(re2_matches(regex, "/files.txt", 10));
    assert_json(world_match("listener/default", 0, 3), "{'prefix':'/files'}");
    re2_free(regex);
}

/* The routes that refuse the ambiguous paths of a host with one guard. */
struct refusals {
    void *well_formed, *ambiguous, *reading;
};

static struct refusals refusals_of(size_t host)
{
    Envoy__Config__Route__V3__Route *first = world_route_of("listener/default", host, 0),
                                    *second = world_route_of("listener/default", host, 1);
    assert_true(first->direct_response->status == 400 && second->direct_response->status == 400);
    assert_true(first->match->headers[0]->invert_match);
    return (struct refusals){compile(first->match->headers[0]->string_match->safe_regex->regex),
                             compile(second->match->safe_regex->regex),
                             compile(second->match->headers[0]->string_match->safe_regex->regex)};
}

static bool refuses(struct refusals r, const char *path)
{
    return !re2_matches(r.well_formed, path, strlen(path)) ||
           (re2_matches(r.ambiguous, path, strcspn(path, "?")) &&
            re2_matches(r.reading, path, strlen(path)));
}

static void refusals_free(struct refusals r)
{
    re2_free(r.well_formed);
    re2_free(r.ambiguous);
    re2_free(r.reading);
}

static void a_host_with_an_authorization_server_refuses_ambiguous_paths(void **state)
{
    world_put_json(1, "{'name':'admin','match':{'host':'*.a'},'gatewayApi':true,"
                      "'externalAuth':{'service':'guard'},'targets':[{'service':'web'}]}");
    world_put_json(2, "{'name':'heir','match':{'host':'b.a'},'targets':[{'service':'web'}]}");
    world_put_json(3, "{'name':'open','match':{'host':'c'},'targets':[{'service':'web'}]}");
    assert_string_equal(world_route_of("listener/default", 2, 0)->name, "open");
    struct refusals refusals = refusals_of(1);
    unsigned refused = 0;
    for (unsigned i = 0; i < 256; i++) {
        const char *paths[] = {test_printf("/%%%02x", i), test_printf("/%%%02Xa", i),
                               test_printf("/%ca", (int)i), test_printf("/%%4%c", (int)i)};
        for (size_t k = 0; k < TEST_COUNT(paths); k++) {
            if (refuses(refusals, paths[k]) != fuse_ambiguous_path(paths[k])) {
                fail_msg("'%s'", paths[k]);
            }
            refused += fuse_ambiguous_path(paths[k]);
        }
    }
    assert_int_equal(refused, 2 * (26 + 26 + 10 + 7) + (256 - 95 + 5) + 255);
    assert_false(refuses(refusals, "/a?%\xff"));
    refusals_free(refusals);
}

static void guard(uint64_t version, const char *match)
{
    world_put_json(version, test_printf("{'name':'g','match':%s,'externalAuth':{'service':'guard'},"
                                        "'targets':[{'service':'web'}]}",
                                        match));
}

static void only_the_paths_that_could_reach_the_route_are_refused(void **state)
{
    static const char *const matches[] = {"{'pathPrefix':'/a/b'}", "{'prefix':'/ab/'}",
                                          "{'path':'/b'}", "{'regex':'/a/[^/]+/b'}"};
    static const char *const pieces[] = {"",    "/", "a",   "b",  "%61", "%2f",
                                         "%3B", ";", "%7E", "\\", "?",   "%3F"};
    enum { N = TEST_COUNT(pieces) };
    for (size_t m = 0; m < TEST_COUNT(matches); m++) {
        guard(m + 1, matches[m]);
        struct refusals refusals = refusals_of(0);
        unsigned passed = 0;
        for (unsigned i = 0; i < N * N * N * N; i++) {
            char path[32];
            snprintf(path, sizeof path, "/%s%s%s%s", pieces[i % N], pieces[i / N % N],
                     pieces[i / N / N % N], pieces[i / N / N / N]);
            bool refused = fuse_ambiguous_refusal(world.snapshot, "*", "default", path) != NULL;
            if (refuses(refusals, path) != refused) {
                fail_msg("'%s' beside %s", path, matches[m]);
            }
            passed += !refused && fuse_ambiguous_path(path);
        }
        assert_true(passed > 1000);
        refusals_free(refusals);
    }
}

static bool is_refused(const char *path)
{
    return fuse_ambiguous_refusal(world.snapshot, "*", "default", path) != NULL;
}

/* The redirect keeps "/pub/admin" from the target, but an ambiguous path would miss it. */
static void a_rewrite_leads_no_ambiguous_path_to_a_guarded_one(void **state)
{
    guard(1, "{'pathPrefix':'/admin'}");
    world_put_json(2, "{'name':'open','match':{'prefix':'/pub/'},'prefixRewrite':'/',"
                      "'targets':[{'service':'web'}]}");
    world_put_json(3, "{'name':'other','match':{'prefix':'/doc/'},'prefixRewrite':'/',"
                      "'targets':[{'service':'docs'}]}");
    world_put_json(4, "{'name':'moved','match':{'pathPrefix':'/pub/admin'},"
                      "'redirect':{'host':'elsewhere'}}");
    assert_true(is_refused("/pub/%61dmin") && is_refused("/pub//admin"));
    assert_false(is_refused("/pub/a%2Fb") || is_refused("/doc/%61dmin"));
    void *reading = compile(world_route_of("listener/default", 0, 2)
                                ->match->headers[0]
                                ->string_match->safe_regex->regex);
    assert_true(re2_matches(reading, "/pub/%61dmin", 12));
    re2_free(reading);

    world_put_json(5, "{'name':'g','match':{'prefix':'/safe/'},'prefixRewrite':'/inner/',"
                      "'externalAuth':{'service':'guard'},'targets':[{'service':'web'}]}");
    world_put_json(6, "{'name':'open','match':{'prefix':'/'},'targets':[{'service':'web'}]}");
    assert_true(is_refused("/%69nner/x"));
    assert_false(is_refused("/outer/a%2Fb"));
}

static void find_way(const struct fuse_route *route, void *data)
{
    *(bool *)data |= fuse_ambiguous_may_reach("/pub/%61dmin", route);
}

static void the_ways_to_a_withheld_guard_stay_refused(void **state)
{
    world_put_json(1, "{'name':'open','match':{'prefix':'/pub/'},'prefixRewrite':'/',"
                      "'targets':[{'service':'web'}]}");
    struct fuse_route *g = json_accepted("{'name':'g','match':{'pathPrefix':'/admin'},"
                                         "'externalAuth':{'service':'guard'},"
                                         "'targets':[{'service':'web'}]}");
    fixture_put(world.model, 2, fuse_invalid_covering("g", "cause", g->encoded));
    assert_true(is_refused("/pub/%61dmin"));
    assert_false(is_refused("/pub/a%20b"));
    struct refusals refusals = refusals_of(0);
    assert_true(refuses(refusals, "/pub/%61dmin"));
    refusals_free(refusals);

    struct fuse_route *open = json_accepted("{'name':'open','match':{'prefix':'/pub/'},"
                                            "'prefixRewrite':'/','targets':[{'service':'web'}]}");
    bool found = false;
    fuse_ambiguous_each_defended((const struct fuse_route *[]){g->closed, open}, 2, find_way,
                                 &found);
    assert_true(found);
    fuse_route_unref(open);
    fuse_route_unref(g);

    guard(3, "{'pathPrefix':'/admin'}");
    assert_false(is_refused("/pub/a%2Fb"));
}

static void a_long_path_is_cut_to_fit_into_an_expression(void **state)
{
    static const char *const paths[] = {"/a/b/c/d/e/f/g/h", "/abcdefghijklmnopqrstuvwxyz",
                                        "/api/v1/internal/admin", "/jklmno/jk.-_~zzz/x"};
    for (size_t i = 0; i < TEST_COUNT(paths); i++) {
        for (int len = 2; paths[i][len - 1] != '\0'; len++) {
            guard(100 * i + (size_t)len, test_printf("{'path':'%.*sz'}", len, paths[i]));
            struct refusals refusals = refusals_of(0);
            assert_true(refuses(refusals, test_printf("%.*s%%7a", len, paths[i])));
            assert_false(refuses(refusals, "/other/a%2Fb"));
            refusals_free(refusals);
        }
    }
}

static void other_spellings_of_its_path_are_refused(void **state)
{
    static const char *const prefixes[] = {"/%40me/",  "/@me/%Eb",     "/@me/%eB",
                                           "/@me/%eb", "/@me/%EB%2cx", "/@me/%EB,x"};
    guard(1, "{'path':'/@me/%EB%2Cx'}");
    for (size_t i = 0; i < TEST_COUNT(prefixes); i++) {
        Envoy__Config__Route__V3__Route *refusal = world_route_of("listener/default", 0, 2 + i);
        assert_string_equal(refusal->match->prefix, prefixes[i]);
        assert_int_equal(refusal->direct_response->status, 400);
    }
    assert_string_equal(world_route_of("listener/default", 0, 2 + TEST_COUNT(prefixes))->name, "g");
}

static void an_expression_that_tells_spellings_apart_refuses_every_escape(void **state)
{
    static const char *const alike[] = {"/a/[^/]+/b",   "(?i)/(a|b)/.*",  "/v\\\\d{1,3}\\\\.x",
                                        "/[a-z0-9_-]+", "(?:/[^/.]*?)+$", "/[\\\\w\\\\-]"};
    static const char *const apart[] = {"/@me",     "/.*:x",  "/a.",          "/[^/]{2}",
                                        "/[a@]",    "/[A-z]", "/[^4]+",       "/\\\\+",
                                        "/\\\\x40", "/\\\\S", "/[[:punct:]]", "/[\\\\.-z]"};
    for (size_t i = 0; i < TEST_COUNT(alike) + TEST_COUNT(apart); i++) {
        bool strict = i >= TEST_COUNT(alike);
        const char *pattern = strict ? apart[i - TEST_COUNT(alike)] : alike[i];
        guard(i + 1, test_printf("{'regex':'%s'}", pattern));
        const char *second = world_route_of("listener/default", 0, 1)->match->safe_regex->regex;
        if ((strstr(second, ";%]") != NULL) != strict) {
            fail_msg("'%s'", pattern);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(every_short_path_is_judged_alike),
        TEST(a_rewrite_makes_no_dot_segment),
        TEST(a_host_with_an_authorization_server_refuses_ambiguous_paths),
        TEST(only_the_paths_that_could_reach_the_route_are_refused),
        TEST(a_rewrite_leads_no_ambiguous_path_to_a_guarded_one),
        TEST(the_ways_to_a_withheld_guard_stay_refused),
        TEST(a_long_path_is_cut_to_fit_into_an_expression),
        TEST(other_spellings_of_its_path_are_refused),
        TEST(an_expression_that_tells_spellings_apart_refuses_every_escape)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
