/* Envoy's routes refuse the paths that Fuse's own matcher refuses. RE2 judges the expressions. */
#include "fuse/control_plane/ambiguous.h"
#include "fuse/control_plane/dots.h"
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

static void a_host_with_an_authorization_server_refuses_ambiguous_paths(void **state)
{
    world_put_json(1,
                   "{'name':'admin','match':{'host':'*.a','pathPrefix':'/admin'},'gatewayApi':true,"
                   "'externalAuth':{'service':'guard'},'targets':[{'service':'web'}]}");
    world_put_json(2, "{'name':'heir','match':{'host':'b.a'},'targets':[{'service':'web'}]}");
    world_put_json(3, "{'name':'open','match':{'host':'c'},'targets':[{'service':'web'}]}");
    assert_string_equal(world_route_of("listener/default", 2, 0)->name, "open");
    Envoy__Config__Route__V3__Route *refusal = world_route_of("listener/default", 1, 0);
    assert_non_null(refusal->match->safe_regex);
    assert_int_equal(refusal->direct_response->status, 400);
    void *regex = compile(refusal->match->safe_regex->regex);
    Envoy__Config__Route__V3__HeaderMatcher *form =
        world_route_of("listener/default", 1, 1)->match->headers[0];
    assert_true(form->invert_match);
    void *well_formed = compile(form->string_match->safe_regex->regex);
    unsigned refused = 0;
    for (unsigned i = 0; i < 256; i++) {
        const char *paths[] = {test_printf("/%%%02x", i), test_printf("/%%%02Xa", i),
                               test_printf("/%ca", (int)i), test_printf("/%%4%c", (int)i)};
        for (size_t k = 0; k < TEST_COUNT(paths); k++) {
            if ((re2_matches(regex, paths[k], strcspn(paths[k], "?")) ||
                 !re2_matches(well_formed, paths[k], strlen(paths[k]))) !=
                fuse_ambiguous_path(paths[k])) {
                fail_msg("'%s'", paths[k]);
            }
            refused += fuse_ambiguous_path(paths[k]);
        }
    }
    assert_int_equal(refused, 2 * (26 + 26 + 10 + 7) + (256 - 95 + 5) + 255);
    assert_true(re2_matches(well_formed, "/a?%\xff", 5));
    re2_free(regex);
    re2_free(well_formed);
}

static void guard(uint64_t version, const char *match)
{
    world_put_json(version, test_printf("{'name':'g','match':%s,'externalAuth':{'service':'guard'},"
                                        "'targets':[{'service':'web'}]}",
                                        match));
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
        const char *third = world_route_of("listener/default", 0, 2)->match->safe_regex->regex;
        if ((strcmp(third, "\\C*%\\C*") == 0) != strict) {
            fail_msg("'%s'", pattern);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(every_short_path_is_judged_alike), TEST(a_rewrite_makes_no_dot_segment),
        TEST(a_host_with_an_authorization_server_refuses_ambiguous_paths),
        TEST(other_spellings_of_its_path_are_refused),
        TEST(an_expression_that_tells_spellings_apart_refuses_every_escape)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
