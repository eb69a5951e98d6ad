/* The real HAProxy, given a configuration we rendered, does with random requests what Explain says. */
#include "test.h"

#include <signal.h>
#include <sys/wait.h>

#include "fuse/haproxy/render.h"
#include "os/disk.h"
#include "random.h"
#include "unit/fuse_haproxy/nasty.h"

enum { ROUTES = 70, REQUESTS = 700 };

struct stage {
    char dir[256];
    struct fuse_model *model;
    struct fuse_snapshot *snapshot;
    struct fuse_socket_listener listener;
    struct fuse_statics statics;
    struct fuse_plan *plan;
    pid_t haproxy;
    struct lab_client client;
};

static void write_plan(const struct stage *s)
{
    char path[512];
    struct chassis_error err = {0};
    for (unsigned i = 0; i < s->plan->n_files; i++) {
        snprintf(path, sizeof path, "%s/%s", s->dir, s->plan->files[i].name);
        assert_int_equal(chassis_disk_replace_file(chassis_disk_posix(), path,
                                                   chassis_buf_view(&s->plan->files[i].content),
                                                   &err),
                         0);
    }
    snprintf(path, sizeof path, "%s/haproxy.cfg", s->dir);
    assert_int_equal(chassis_disk_replace_file(chassis_disk_posix(), path,
                                               chassis_buf_view(&s->plan->config), &err),
                     0);
}

static pid_t spawn(const struct stage *s, const char *flag)
{
    char path[512];
    snprintf(path, sizeof path, "%s/haproxy.cfg", s->dir);
    pid_t pid = fork();
    if (pid == 0) {
        execlp("haproxy", "haproxy", flag, "-q", "-f", path, (char *)NULL);
        _exit(127);
    }
    assert_true(pid > 0);
    return pid;
}

static void check(const struct stage *s)
{
    int status = -1;
    pid_t pid = spawn(s, "-c");
    assert_int_equal(waitpid(pid, &status, 0), pid);
    if (status != 0) {
        print_error("refused: %s/haproxy.cfg\n", s->dir);
    }
    assert_int_equal(status, 0);
}

static void stage_begin(struct stage *s, const char *group)
{
    *s = (struct stage){.client.fd = -1};
    snprintf(s->dir, sizeof s->dir, "/tmp/fuse-haproxy-XXXXXX"); /* sockets have short paths */
    assert_non_null(mkdtemp(s->dir));
    s->model = fuse_model_new();
    s->snapshot = fuse_snapshot_new(s->model, group);
    s->listener = (struct fuse_socket_listener){
        .name = "default", .address = "127.0.0.1", .port = lab_free_port()};
    s->statics = (struct fuse_statics){.listeners = &s->listener, .n_listeners = 1};
    s->client.port = s->listener.port;
}

static void stage_render(struct stage *s)
{
    struct chassis_error err = {0};
    struct fuse_plan_options options = {
        .snapshot = s->snapshot, .statics = &s->statics, .directory = s->dir};
    int rc = fuse_plan_new(&options, &s->plan, &err);
    if (rc != 0) {
        fail_msg("%s", err.text);
    }
    write_plan(s);
}

/* A test that fails must not leave a HAProxy behind. */
static pid_t running;
static void stop_running(void)
{
    if (running != 0) {
        kill(running, SIGTERM);
    }
}

static void stage_run(struct stage *s)
{
    running = s->haproxy = spawn(s, "-db");
    struct lab_answer a = {0};
    for (int tries = 0; a.status == 0 && tries < 3000; tries++) {
        poll(NULL, 0, 5);
        lab_get(&s->client, "nobody", "/nothing", &a);
    }
    assert_int_not_equal(a.status, 0);
}

static void stage_end(struct stage *s)
{
    if (s->haproxy != 0) {
        kill(s->haproxy, SIGTERM);
        waitpid(s->haproxy, NULL, 0);
        running = 0;
    }
    lab_client_close(&s->client);
    fuse_plan_free(s->plan);
    fuse_snapshot_free(s->snapshot);
    fuse_model_free(s->model);
    test_rmtree(s->dir);
}

static void compare(struct stage *s, const struct random_request *r)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    const struct fuse_entry *winner = fuse_decide(s->snapshot, "default", &r->request);
    int server = winner != NULL ? atoi(winner->route->name + strlen("route-")) : -1;
    const char *path = winner != NULL ? fuse_rewrite(winner->route, r->path, &arena) : "";
    struct lab_answer a;
    lab_ask(&s->client, r->head, &a);
    int status = winner != NULL ? 200 : 404;
    if (a.status != status || a.server != server || strcmp(a.path, path) != 0) {
        fail_msg("%s: request\n%s\nexpected %d from server %d with path '%s', "
                 "haproxy gave %d from server %d with path '%s'",
                 s->dir, r->head, status, server, path, a.status, a.server, a.path);
    }
    chassis_arena_fini(&arena);
}

static void haproxy_does_what_explain_says(void **state)
{
    const char *given = getenv("DRAFT_SEED");
    uint64_t first = given != NULL ? strtoull(given, NULL, 10) : 1;
    unsigned rounds = given != NULL ? 1 : 6, matched = 0;
    struct lab_servers *servers = lab_servers_start(ROUTES);
    for (uint64_t seed = first; seed < first + rounds; seed++) {
        print_message("seed %llu\n", (unsigned long long)seed);
        struct chassis_prng prng;
        chassis_prng_init(&prng, seed);
        struct stage s;
        stage_begin(&s, "");
        unsigned n = 1 + (unsigned)chassis_prng_below(&prng, ROUTES);
        for (unsigned i = 0; i < n; i++) {
            fixture_put(s.model, i + 1, random_route(&prng, i, lab_servers_port(servers)));
        }
        stage_render(&s);
        check(&s);
        stage_run(&s);
        for (unsigned i = 0; i < REQUESTS; i++) {
            struct random_request r;
            random_request(&prng, &r);
            compare(&s, &r);
            matched += fuse_decide(s.snapshot, "default", &r.request) != NULL;
        }
        stage_end(&s);
    }
    lab_servers_stop(servers);
    assert_true(given != NULL || matched > rounds * REQUESTS / 10);
}

/* ---- many conditions ---- */

enum { HEADERS = FUSE_LIST_MAX + 1, QUERIES = FUSE_LIST_MAX }; /* HeaderMatchOptions is one more */
static const char *const header_names[HEADERS] = {"h0",  "h1",  "h2",  "h3",  "h4",  "h5",
                                                  "h6",  "h7",  "h8",  "h9",  "h10", "h11",
                                                  "h12", "h13", "h14", "h15", "h16"};

/* Number `i` goes to server `i` and wants "1" of these headers and parameters. */
static void put_long_route(struct stage *s, unsigned i, uint16_t port, unsigned first_header,
                           unsigned n_headers, unsigned n_queries, const char *regex)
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
    fixture_put(s->model, i + 1,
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
    struct stage s;
    struct random_request r;
    struct chassis_prng prng;
    struct lab_servers *servers = lab_servers_start(9);
    uint16_t port = lab_servers_port(servers);
    unsigned winners = 0;
    stage_begin(&s, "");
    chassis_prng_init(&prng, 1);
    put_long_route(&s, 0, port, 0, HEADERS, QUERIES, "/x");
    put_long_route(&s, 1, port, 0, HEADERS, QUERIES, NULL);
    put_long_route(&s, 2, port, 1, HEADERS - 1, QUERIES, NULL);
    put_long_route(&s, 3, port, 0, HEADERS, 0, NULL);
    put_long_route(&s, 4, port, 0, 0, QUERIES, NULL);
    put_long_route(&s, 5, port, 3, 8, 0, NULL);
    put_long_route(&s, 6, port, 9, 7, 0, NULL);
    put_long_route(&s, 7, port, 0, 6, 0, NULL);
    put_long_route(&s, 8, port, 4, 1, 0, NULL);
    stage_render(&s);
    check(&s);
    stage_run(&s);
    for (unsigned i = 0; i < 500; i++) {
        long_request(&prng, &r);
        compare(&s, &r);
        const struct fuse_entry *winner = fuse_decide(s.snapshot, "default", &r.request);
        winners |= winner != NULL ? 1u << atoi(winner->route->name + strlen("route-")) : 0;
    }
    assert_int_equal(winners & 0x3f, 0x3e); /* the regular expression comes last */
    stage_end(&s);
    lab_servers_stop(servers);
}

/* `n` bytes: `start`, and then `fill`. */
static const char *long_text(struct chassis_arena *arena, const char *start, char fill, size_t n)
{
    char *text = chassis_arena_zalloc(arena, n + 1);
    size_t len = (size_t)snprintf(text, n + 1, "%s", start);
    memset(text + len, fill, n - len);
    return text;
}

/* Everything as long, as large and as often as a route may have it. */
static void put_largest_route(struct stage *s, enum fuse_match_kind kind, bool invert,
                              struct chassis_arena *arena)
{
    struct fuse_named_match headers[HEADERS], params[QUERIES];
    struct fuse_target targets[FUSE_LIST_MAX];
    const char *many_methods[FUSE_LIST_MAX];
    bool regex = kind == FUSE_MATCH_REGEX, present = kind == FUSE_MATCH_PRESENT;
    for (unsigned i = 0; i < HEADERS; i++) {
        char start[8];
        snprintf(start, sizeof start, "n%u.", i);
        headers[i] = (struct fuse_named_match){
            .name = long_text(arena, start, 'x', 128),
            .value = {.kind = kind,
                      .invert = invert,
                      .text = present
                                  ? ""
                                  : long_text(arena, "", regex ? 'a' : '\'', regex ? 512 : 1024)}};
        headers[i].value.regex = regex ? fixture_regex(headers[i].value.text) : NULL;
        if (i < FUSE_LIST_MAX) {
            params[i] = headers[i];
            params[i].value.regex = regex ? fixture_regex(headers[i].value.text) : NULL;
            targets[i] = (struct fuse_target){
                .service = long_text(arena, start, 's', 128), .host = "", .weight = 10000 - i};
            many_methods[i] = long_text(arena, start, 'M', 32);
        }
    }
    char name[16];
    snprintf(name, sizeof name, "r%d%d", kind, invert);
    fixture_put(s->model, 2 * kind + invert + 1U,
                route(.name = long_text(arena, name, 'r', 128),
                      .host = long_text(arena, "", 'h', 253),
                      .path = long_text(arena, "/", '\'', 1024),
                      .rewrite = long_text(arena, "/", '%', 1024),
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
                               .hash_name = long_text(arena, "", 'c', 128),
                               .breaker = {true, INT32_MAX, INT32_MAX, INT32_MAX, INT32_MAX},
                               .outlier = {true, 1000, 100, 3600 * 1000, 3600 * 1000}}));
}

static void haproxy_takes_the_largest_routes_that_are_allowed(void **state)
{
    struct stage s;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    stage_begin(&s, "");
    for (unsigned kind = 0; kind <= FUSE_MATCH_PRESENT; kind++) {
        put_largest_route(&s, (enum fuse_match_kind)kind, false, &arena);
        put_largest_route(&s, (enum fuse_match_kind)kind, true, &arena);
    }
    stage_render(&s);
    check(&s);
    stage_end(&s);
    chassis_arena_fini(&arena);
}

static void no_text_of_a_route_makes_haproxy_refuse(void **state)
{
    struct stage s;
    stage_begin(&s, "");
    for (unsigned i = 0; i < NASTY_TEXTS; i++) {
        nasty_route(s.model, i);
        stage_render(&s);
        check(&s);
        fuse_plan_free(s.plan);
        s.plan = NULL;
    }
    stage_end(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(haproxy_does_what_explain_says),
        cmocka_unit_test(routes_may_have_all_the_conditions_that_are_allowed),
        cmocka_unit_test(haproxy_takes_the_largest_routes_that_are_allowed),
        cmocka_unit_test(no_text_of_a_route_makes_haproxy_refuse),
    };
    atexit(stop_running);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
