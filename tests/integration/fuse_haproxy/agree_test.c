/* The real HAProxy, given a configuration we rendered, does with random requests what Explain says. */
#include "test.h"

#include <signal.h>
#include <sys/wait.h>

#include "fuse/control_plane/checks/ambiguous.h"
#include "fuse/control_plane/forwarding.h"
#include "fuse/haproxy/render.h"
#include "random.h"
#include "lib/rounds.h"
#include "unit/fuse_haproxy/nasty.h"

enum { ROUTES = 70, REQUESTS = 700 };

static struct stage {
    char dir[256];
    struct fuse_model *model;
    struct fuse_snapshot *snapshot;
    struct fuse_socket_listener listener;
    struct fuse_statics statics;
    struct fuse_plan *plan;
    pid_t haproxy;
    struct lab_client client;
} stage;

static void write_file(const char *name, const struct chassis_buf *content)
{
    test_write_file(test_printf("%s/%s", stage.dir, name), chassis_buf_view(content));
}

static pid_t spawn(const char *flag)
{
    char path[512];
    snprintf(path, sizeof path, "%s/haproxy.cfg", stage.dir);
    pid_t pid = fork();
    if (pid == 0) {
        execlp("haproxy", "haproxy", flag, "-q", "-f", path, (char *)NULL);
        execl("/usr/sbin/haproxy", "haproxy", flag, "-q", "-f", path, (char *)NULL);
        _exit(127);
    }
    assert_true(pid > 0);
    return pid;
}

static void check(void)
{
    int status = -1;
    pid_t pid = spawn("-c");
    assert_int_equal(waitpid(pid, &status, 0), pid);
    if (status != 0) {
        print_error("refused: %s/haproxy.cfg\n", stage.dir);
    }
    assert_int_equal(status, 0);
}

static void stage_begin(void)
{
    stage = (struct stage){.client.fd = -1};
    snprintf(stage.dir, sizeof stage.dir,
             "/tmp/fuse-haproxy-XXXXXX"); /* sockets have short paths */
    assert_non_null(mkdtemp(stage.dir));
    stage.model = fuse_model_new();
    stage.snapshot = fuse_snapshot_new(stage.model, "");
    stage.listener = (struct fuse_socket_listener){
        .name = "default", .address = "127.0.0.1", .port = test_free_port()};
    stage.statics = (struct fuse_statics){.listeners = &stage.listener, .n_listeners = 1};
    stage.client.port = stage.listener.port;
}

/* HAProxy must accept the result. */
static void stage_render(void)
{
    struct chassis_error err = {0};
    struct fuse_plan_options options = {
        .snapshot = stage.snapshot, .statics = &stage.statics, .directory = stage.dir};
    int rc = fuse_plan_new(&options, &stage.plan, &err);
    if (rc != 0) {
        fail_msg("%s", err.text);
    }
    for (unsigned i = 0; i < stage.plan->n_files; i++) {
        write_file(stage.plan->files[i].name, &stage.plan->files[i].content);
    }
    write_file("haproxy.cfg", &stage.plan->config);
    check();
}

/* A test that fails must not leave a HAProxy behind. */
static void stop_running(void)
{
    if (stage.haproxy != 0) {
        kill(stage.haproxy, SIGTERM);
    }
}

static void stage_run(void)
{
    stage.haproxy = spawn("-db");
    struct lab_answer a = {0};
    for (int tries = 0; a.status == 0 && tries < 3000; tries++) {
        poll(NULL, 0, 5);
        lab_get(&stage.client, "nobody", "/nothing", &a);
    }
    assert_int_not_equal(a.status, 0);
}

static void stage_end(void)
{
    if (stage.haproxy != 0) {
        kill(stage.haproxy, SIGTERM);
        waitpid(stage.haproxy, NULL, 0);
        stage.haproxy = 0;
    }
    lab_client_close(&stage.client);
    fuse_plan_free(stage.plan);
    fuse_snapshot_free(stage.snapshot);
    fuse_model_free(stage.model);
    test_rmtree(stage.dir);
}

/* Such a call gets its status in a header. */
static bool is_grpc(const struct fuse_request *request)
{
    bool grpc = false;
    for (unsigned i = 0; i < request->n_headers; i++) {
        const struct fuse_header *h = &request->headers[i];
        if (strcmp(h->name, "content-type") == 0) {
            grpc = strcmp(h->value, "application/grpc") == 0 ||
                   strncmp(h->value, "application/grpc+", 17) == 0;
        }
    }
    return grpc;
}

static void compare(const struct random_request *r)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    const struct fuse_entry *winner = fuse_decide(stage.snapshot, "default", &r->request);
    int server = winner != NULL ? atoi(winner->route->name + strlen("route-")) : -1;
    const char *path = winner != NULL ? fuse_rewrite(winner->route, r->path, &arena) : "";
    struct lab_answer a;
    lab_ask(&stage.client, r->head, &a);
    int status = winner != NULL || is_grpc(&r->request) ? 200 : 404;
    bool is_valid = fuse_forwarding_is_valid_host(r->request.host);
    if (!is_valid || (a.status == 400 && strchr(r->request.host, ',') != NULL)) {
        assert_int_equal(a.status, 400); /* HAProxy 3.0 refuses every host with a comma */
        lab_client_close(&stage.client);
    } else if (a.status != status || a.server != server || strcmp(a.path, path) != 0) {
        fail_msg("%s: request\n%s\nexpected %d from server %d with path '%s', "
                 "haproxy gave %d from server %d with path '%s'",
                 stage.dir, r->head, status, server, path, a.status, a.server, a.path);
    }
    chassis_arena_fini(&arena);
}

static void compare_seeds(bool rest)
{
    const char *given = getenv("DRAFT_SEED");
    uint64_t first = given != NULL ? strtoull(given, NULL, 10) : 1;
    unsigned rounds = test_is_long_form() ? 60 : 6, matched = 0;
    if (given != NULL) {
        rounds = 1;
    }
    struct lab_servers *servers = lab_servers_start(ROUTES);
    for (uint64_t seed = first; seed < first + rounds; seed++) {
        print_message("seed %llu\n", (unsigned long long)seed);
        struct chassis_prng prng;
        chassis_prng_init(&prng, seed);
        stage_begin();
        unsigned n = 1 + (unsigned)chassis_prng_below(&prng, ROUTES);
        for (unsigned i = 0; i < n; i++) {
            fixture_put(
                stage.model, i + 1,
                (rest ? random_rest_route : random_route)(&prng, i, lab_servers_port(servers)));
        }
        stage_render();
        stage_run();
        for (unsigned i = 0; i < REQUESTS; i++) {
            struct random_request r;
            random_request(&prng, rest ? random_rest_path(&prng) : NULL, &r);
            compare(&r);
            matched += fuse_decide(stage.snapshot, "default", &r.request) != NULL;
        }
        stage_end();
    }
    lab_servers_stop(servers);
    assert_true(given != NULL || matched > rounds * REQUESTS / 10);
}

static void haproxy_does_what_explain_says(void **state)
{
    compare_seeds(false);
}

static void templates_keep_their_order_of_precedence(void **state)
{
    compare_seeds(true);
}

/* Each route has its literal in one of six segments, so a tree would have a node for each combination. */
static void templates_that_overlap_too_much_become_rules(void **state)
{
    enum { SEGMENTS = 6, LITERALS = 10 };
    struct lab_servers *servers = lab_servers_start(SEGMENTS * LITERALS);
    struct chassis_prng prng;
    chassis_prng_init(&prng, 1);
    stage_begin();
    for (unsigned i = 0; i < SEGMENTS * LITERALS; i++) {
        const char *regex = "";
        for (unsigned k = 0; k < SEGMENTS; k++) {
            regex = k == i % SEGMENTS ? test_printf("%s/%u", regex, i / SEGMENTS)
                                      : test_printf("%s/[^/]+", regex);
        }
        char address[24];
        lab_address(i, address);
        fixture_put(stage.model, i + 1,
                    route(.name = test_printf("route-%u", i), .regex = regex, .address = address,
                          .port = lab_servers_port(servers), .method = methods[i % 3]));
    }
    stage_render();
    assert_contains(stage.plan->config.data, "{ path -m reg -- '^(?:/[^/]+/0/");
    stage_run();
    for (unsigned i = 0; i < 200; i++) {
        const char *path = "";
        for (unsigned k = 0; k < SEGMENTS; k++) {
            path = test_printf("%s/%u", path, (unsigned)chassis_prng_below(&prng, 2 * LITERALS));
        }
        struct random_request r;
        random_request(&prng, path, &r);
        compare(&r);
    }
    stage_end();
    lab_servers_stop(servers);
}

/* ---- ambiguous paths ---- */

static void haproxy_refuses_the_paths_that_explain_refuses(void **state)
{
    static const char *const pieces[] = {
        "/", "/",   "a",   "a", "b",   "c", "%61", "%2F", "\\", "%5c", ";",   "%3B", "%40",
        "@", "%7E", "%00", "%", "%3F", "+", "%2B", "/a",  "/b", "/c",  "%C3", "A",   "%41"};
    struct fuse_route *guards[] = {
        route(.name = "segments", .path = "/a/b", .rest.by_segments = true),
        route(.name = "exact", .exact = "/@+"), route(.name = "escapes", .regex = "/c/.*:x")};
    struct chassis_prng prng;
    unsigned refused = 0, passed = 0;
    chassis_prng_init(&prng, 1);
    stage_begin();
    for (unsigned i = 0; i < TEST_COUNT(guards); i++) {
        fuse_route_make_substitute(guards[i], "a guard", false);
        fixture_put(stage.model, i + 1, guards[i]);
    }
    stage_render();
    stage_run();
    for (unsigned i = 0; i < 3000; i++) {
        const char *path = "/";
        for (uint64_t n = 1 + chassis_prng_below(&prng, 4); n != 0; n--) {
            path = test_printf("%s%s", path, OF(&prng, pieces));
        }
        struct lab_answer a;
        lab_get(&stage.client, "h", path, &a);
        bool refuses = fuse_ambiguous_refusal(stage.snapshot, "*", "default", path) != NULL;
        if ((a.status == 400) != refuses) {
            fail_msg("%s: '%s' gets %d", stage.dir, path, a.status);
        }
        refused += refuses;
        passed += !refuses && fuse_ambiguous_path(path);
    }
    assert_true(refused > 300 && passed > 300);
    stage_end();
}

/* ---- many conditions ---- */

enum { HEADERS = FUSE_LIST_MAX + 1, QUERIES = FUSE_LIST_MAX }; /* HeaderMatchOptions is one more */
static const char *const header_names[HEADERS] = {"h0",  "h1",  "h2",  "h3",  "h4",  "h5",
                                                  "h6",  "h7",  "h8",  "h9",  "h10", "h11",
                                                  "h12", "h13", "h14", "h15", "h16"};

/* Number `i` goes to server `i` and wants "1" of these headers and parameters. */
static void put_long_route(unsigned i, uint16_t port, unsigned first_header, unsigned n_headers,
                           unsigned n_queries, const char *regex)
{
    struct fuse_named_match headers[HEADERS], params[QUERIES];
    char name[32], address[24];
    snprintf(name, sizeof name, "route-%u", i);
    lab_address(i, address);
    for (unsigned k = 0; k < n_headers; k++) {
        headers[k] = fixture_match(header_names[first_header + k], "1");
    }
    for (unsigned k = 0; k < n_queries; k++) {
        params[k] = fixture_match(header_names[k], "1");
    }
    fixture_put(stage.model, i + 1,
                route(.name = name, .regex = regex, .address = address, .port = port,
                      .rest = {.headers = headers,
                               .n_headers = n_headers,
                               .queries = params,
                               .n_queries = n_queries}));
}

/* Few headers and parameters are not "1". */
static void long_request(struct chassis_prng *prng, struct random_request *r)
{
    char query[QUERIES * 8] = "", head[HEADERS * 10] = "";
    double wrong = chassis_prng_chance(prng, 0.3) ? 0 : 0.04;
    for (unsigned i = 0; i < HEADERS; i++) {
        bool one = !chassis_prng_chance(prng, wrong), other = !chassis_prng_chance(prng, wrong);
        r->headers[i] = (struct fuse_header){header_names[i], one ? "1" : "0"};
        snprintf(head + strlen(head), 12, "%s: %d\r\n", header_names[i], one);
        if (i < QUERIES) {
            snprintf(query + strlen(query), 8, "&%s=%d", header_names[i], other);
        }
    }
    snprintf(r->path, sizeof r->path, "/%s?%s", chassis_prng_chance(prng, 0.5) ? "x" : "", query);
    snprintf(r->head, sizeof r->head, "GET %s HTTP/1.1\r\nHost: h\r\n%s\r\n", r->path, head);
    r->request = (struct fuse_request){
        .method = "GET", .host = "h", .path = r->path, .headers = r->headers, .n_headers = HEADERS};
}

static void routes_may_have_all_the_conditions_that_are_allowed(void **state)
{
    struct random_request r;
    struct chassis_prng prng;
    struct lab_servers *servers = lab_servers_start(9);
    uint16_t port = lab_servers_port(servers);
    unsigned winners = 0;
    stage_begin();
    chassis_prng_init(&prng, 1);
    put_long_route(0, port, 0, HEADERS, QUERIES, "/x");
    put_long_route(1, port, 0, HEADERS, QUERIES, NULL);
    put_long_route(2, port, 1, HEADERS - 1, QUERIES, NULL);
    put_long_route(3, port, 0, HEADERS, 0, NULL);
    put_long_route(4, port, 0, 0, QUERIES, NULL);
    put_long_route(5, port, 3, 8, 0, NULL);
    put_long_route(6, port, 9, 7, 0, NULL);
    put_long_route(7, port, 0, 6, 0, NULL);
    put_long_route(8, port, 4, 1, 0, NULL);
    stage_render();
    stage_run();
    for (unsigned i = 0; i < 500; i++) {
        long_request(&prng, &r);
        compare(&r);
        const struct fuse_entry *winner = fuse_decide(stage.snapshot, "default", &r.request);
        winners |= winner != NULL ? 1u << atoi(winner->route->name + strlen("route-")) : 0;
    }
    assert_int_equal(winners & 0x3f, 0x3e); /* the regular expression comes last */
    stage_end();
    lab_servers_stop(servers);
}

/* `n` bytes: `start`, and then `fill`. */
static const char *long_text(const char *start, char fill, size_t n)
{
    char *text = test_alloc(n + 1);
    size_t len = (size_t)snprintf(text, n + 1, "%s", start);
    memset(text + len, fill, n - len);
    return text;
}

/* Everything as long, as large and as often as a route may have it. */
static void put_largest_route(enum fuse_match_kind kind, bool invert)
{
    struct fuse_named_match headers[HEADERS], params[QUERIES];
    struct fuse_target targets[FUSE_LIST_MAX];
    const char *many_methods[FUSE_LIST_MAX];
    bool regex = kind == FUSE_MATCH_REGEX, present = kind == FUSE_MATCH_PRESENT;
    for (unsigned i = 0; i < HEADERS; i++) {
        const char *start = test_printf("n%u.", i);
        headers[i] = (struct fuse_named_match){
            .name = long_text(start, 'x', 128),
            .value = {.kind = kind,
                      .invert = invert,
                      .text =
                          present ? "" : long_text("", regex ? 'a' : '\'', regex ? 512 : 1024)}};
        headers[i].value.regex = regex ? fixture_regex(headers[i].value.text) : NULL;
        if (i < FUSE_LIST_MAX) {
            params[i] = headers[i];
            params[i].value.regex = regex ? fixture_regex(headers[i].value.text) : NULL;
            targets[i] = (struct fuse_target){
                .service = long_text(start, 's', 128), .host = "", .weight = 10000 - i};
            many_methods[i] = long_text(start, 'M', 32);
        }
    }
    fixture_put(stage.model, 2 * kind + invert + 1U,
                route(.name = long_text(test_printf("r%d%d", kind, invert), 'r', 128),
                      .host = long_text("", 'h', 253), .path = long_text("/", '\'', 1024),
                      .rewrite = long_text("/", '%', 1024),
                      .rest = {.headers = headers,
                               .n_headers = HEADERS,
                               .queries = params,
                               .n_queries = QUERIES,
                               .targets = targets,
                               .n_targets = FUSE_LIST_MAX,
                               .methods = many_methods,
                               .n_methods = FUSE_LIST_MAX,
                               .timeout_ms = 24 * 3600 * 1000,
                               .retry = {.on = 0x3fe, .retries = 10},
                               .hash_kind = FUSE_HASH_COOKIE,
                               .hash_name = long_text("", 'c', 128),
                               .breaker = {true, INT32_MAX, INT32_MAX, INT32_MAX, INT32_MAX},
                               .outlier = {true, 100, 1000, 3600 * 1000, 3600 * 1000}}));
}

static void haproxy_takes_the_largest_routes_that_are_allowed(void **state)
{
    stage_begin();
    for (unsigned kind = 0; kind <= FUSE_MATCH_PRESENT; kind++) {
        put_largest_route((enum fuse_match_kind)kind, false);
        put_largest_route((enum fuse_match_kind)kind, true);
    }
    stage_render();
    stage_end();
}

static void no_text_of_a_route_makes_haproxy_refuse(void **state)
{
    stage_begin();
    for (unsigned i = 0; i < NASTY_TEXTS; i++) {
        nasty_route(stage.model, i);
        stage_render();
        fuse_plan_free(stage.plan);
        stage.plan = NULL;
    }
    stage_end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(haproxy_does_what_explain_says),
        cmocka_unit_test(templates_keep_their_order_of_precedence),
        cmocka_unit_test(templates_that_overlap_too_much_become_rules),
        cmocka_unit_test(haproxy_refuses_the_paths_that_explain_refuses),
        cmocka_unit_test(routes_may_have_all_the_conditions_that_are_allowed),
        cmocka_unit_test(haproxy_takes_the_largest_routes_that_are_allowed),
        cmocka_unit_test(no_text_of_a_route_makes_haproxy_refuse),
    };
    atexit(stop_running);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
