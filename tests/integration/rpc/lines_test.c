/* Calls on lines, beside those of gRPC's core. The other tests of clients run both ways too (CMakeLists.txt).
 * Deadlines are an hour unless a test sets one, so a lost answer hangs. */
#include "rig.h"

#include <dirent.h>
#include <sys/resource.h>

#include <chassis/fanout.h>
#include <google/protobuf/wrappers.pb-c.h>

#include "http/lines/lines.h"
#include "lib/metrics_page.h"
#include "lib/serve.h"
#include "rpc/client/client_call.h"
#include "tunnel.h"

enum { HOUR_MS = 3600 * 1000, CALLS = 8 };

typedef Google__Protobuf__StringValue Text;

static struct rig rig;
static atomic_uint runs;

/* ---- the service ---- */

/* Leaves out the ids of traces. A handler that succeeds names its trace only by chance. */
/* Prints them sorted by name, because gRPC keeps only the order among equal names. */
static void print_pairs(struct chassis_buf *out, const struct chassis_pair *given, size_t n,
                        bool failed)
{
    struct chassis_pair pairs[64];
    assert_true(n <= TEST_COUNT(pairs));
    for (size_t i = 0; i < n; i++) {
        size_t at = i;
        for (; at != 0 && strcmp(pairs[at - 1].key, given[i].key) > 0; at--) {
            pairs[at] = pairs[at - 1];
        }
        pairs[at] = given[i];
    }
    for (size_t i = 0; i < n; i++) {
        if (!failed && strcmp(pairs[i].key, "draft-trace-id") == 0) {
            continue;
        }
        chassis_buf_printf(out, "%s=", pairs[i].key);
        for (size_t k = 0; k < pairs[i].value.len && strstr(pairs[i].key, "trace") == NULL; k++) {
            chassis_buf_printf(out, "%02x", pairs[i].value.data[k]);
        }
        chassis_buf_append_byte(out, ' ');
    }
}

/* The request is a list of letters, each of which makes the answer differ in one way. */
static void on_act(const void *handlers, struct chassis_call *call, const void *request)
{
    const char *letters = ((const Text *)request)->value;
    struct chassis_buf text = {0};
    size_t n;
    const struct chassis_pair *metadata = chassis_call_all_metadata(call, &n);
    runs++;
    chassis_buf_printf(&text, "%s %.14s ", letters, chassis_call_peer(call)->address);
    print_pairs(&text, metadata, n, false);
    if (strchr(letters, 'h') != NULL) {
        chassis_call_set_header(call, "X-Upper", V(" a b "));
        chassis_call_set_header(call, "x-raw-bin", chassis_view("\0\1\xff", 3));
    }
    for (const char *at = letters; (at = strchr(at, 'H')) != NULL; at++) {
        static char wide[60000];
        chassis_call_set_header(call, "x-wide",
                                chassis_view(memset(wide, '~', sizeof wide), sizeof wide));
    }
    if (strchr(letters, 't') != NULL) {
        chassis_call_set_trailer(call, "x-end", V(""));
        chassis_call_set_trailer(call, "x-end-bin", chassis_view("\n\0", 2));
    }
    if (strchr(letters, 'W') != NULL) {
        static char wide[100001];
        for (size_t i = 0; i < sizeof wide; i++) {
            wide[i] = (char)('a' + i % 23);
        }
        chassis_call_set_header(call, "x-wide", chassis_view(wide, 70000));
        chassis_call_set_trailer(call, "x-wide-bin", chassis_view(wide, sizeof wide));
        chassis_call_set_trailer(call, "x-narrow", V("1"));
    }
    if (strchr(letters, 'z') != NULL) {
        chassis_call_compress(call);
    }
    while (text.len < (strchr(letters, 'L') ? 5U << 20 : strchr(letters, 'l') ? 1U << 20 : 0)) {
        chassis_buf_printf(&text, "%100zu", text.len);
    }
    Text answer = GOOGLE__PROTOBUF__STRING_VALUE__INIT;
    answer.value = strchr(letters, '0') != NULL ? "" : (char *)text.data;
    if (strchr(letters, 'f') != NULL) {
        chassis_call_add_detail(call, &answer);
        chassis_call_fail(call, CHASSIS_NOT_FOUND, " 100 %% of \xc3\xa9\n+%%41");
    } else if (strchr(letters, 'u') != NULL) {
        chassis_call_fail(call, CHASSIS_UNAVAILABLE, "later");
    } else {
        chassis_call_reply(call, &answer);
    }
    chassis_buf_fini(&text);
}

#define TEXT ((const void *)&google__protobuf__string_value__descriptor)
static const struct chassis_method act = {
    .name = "Act", .path = "/t.T/Act", .service = "t.T", .request = TEXT, .response = TEXT};
static const struct chassis_method park = {.path = "/" RIG_SERVICE "/Park", .response = TEXT};

static void start_server(const char *address)
{
    static const struct chassis_method_binding binding = {.method = &act, .message = on_act};
    static const struct chassis_service_type type = {
        .name = "t.T", .methods = &binding, .n_methods = 1};
    const struct chassis_server_options options = {.workers = chassis_os_pool_executor(rig.pool),
                                                   .waits_for_ever = true};
    assert_ok(chassis_server_new(&options, &rig.server, NULL));
    assert_ok(chassis_server_add(rig.server, (struct chassis_service){.type = &type}, NULL));
    assert_ok(chassis_server_add(rig.server, probe_service(), NULL));
    assert_ok(chassis_server_start(rig.server, NULL));
    const struct chassis_http_options ports = {
        .server = rig.server, .grpc_address = address, .n_threads = 1};
    assert_ok(chassis_http_start(&ports, &rig.http, NULL));
    if (strncmp(address, "unix:", 5) == 0) {
        snprintf(rig.address, sizeof rig.address, "%s", address);
    } else {
        snprintf(rig.address, sizeof rig.address, "127.0.0.1:%u", chassis_http_grpc_port(rig.http));
    }
}

/* The first answer brings the offer. */
static void greet(struct chassis_client *client)
{
    struct result r;
    assert_ok(probe(client, "Echo", "", NULL, &r));
    test_wait_until(http_lines_dialing == 0);
}

static int set_up(void **state)
{
    rig_use_lines();
    probe_cancels = 0;
    runs = 0;
    assert_ok(chassis_os_pool_start("worker", 2, &rig.pool));
    start_server("127.0.0.1:0");
    rig.client = RIG_CLIENT(&rig, .timeout_ms = HOUR_MS);
    greet(rig.client);
    return 0;
}

static int tear_down(void **state)
{
    rig_stop(&rig);
    return 0;
}

static unsigned count_on_lines(void)
{
    return (unsigned)test_metric("draft_rpc_client_line_calls_total");
}

/* Calls Act once for each request, at the same time. Each answer begins with its request. */
static int act_at_once(struct chassis_client *client, const char *const *requests, size_t n)
{
    struct chassis_fanout fanout = {0};
    struct chassis_arena arena;
    Text ask = GOOGLE__PROTOBUF__STRING_VALUE__INIT, *answers[CALLS];
    chassis_arena_init(&arena, NULL, 0, 64 << 20);
    for (size_t i = 0; i < n; i++) {
        ask.value = (char *)(uintptr_t)requests[i];
        chassis_fanout_add(&fanout, &act, client, &ask, NULL, &arena, &answers[i], NULL);
    }
    int rc = chassis_fanout_run(&fanout, NULL);
    for (size_t i = 0; i < n; i++) {
        assert_true(answers[i] != NULL
                        ? strncmp(answers[i]->value, requests[i], strlen(requests[i])) == 0
                        : rc != 0 && (strchr(requests[i], 'L') != NULL || client != rig.client));
    }
    chassis_arena_fini(&arena);
    return rc;
}

static const char *const plain[CALLS] = {"1", "2", "3", "4", "5", "6", "7", "8"};

/* ---- the same, both ways ---- */

struct transcript {
    struct chassis_buf text;
    atomic_bool done;
};

static void write_transcript(const struct chassis_reply *reply, void *data)
{
    struct transcript *t = data;
    bool failed = reply->code != 0 && reply->code != CHASSIS_RESOURCE_EXHAUSTED;
    size_t n;
    /* Each version of gRPC has other words around these. */
    const char *text = strstr(reply->text, "larger than max") != NULL ? "too large" : reply->text;
    chassis_buf_printf(&t->text, "%d '%s' not_run=%d headers ", reply->code, text, reply->not_run);
    const struct chassis_pair *pairs = reply->all_headers(reply, &n);
    print_pairs(&t->text, pairs, n, failed);
    chassis_buf_append_str(&t->text, "trailers ");
    pairs = reply->all_trailers(reply, &n);
    print_pairs(&t->text, pairs, n, failed);
    chassis_buf_printf(&t->text, "details %zu message %zu ", reply->details.len,
                       reply->encoded.len);
    chassis_buf_append_view(&t->text, reply->encoded);
    t->done = true;
}

/* Returns whether the call went on a line. */
static bool transcribe_call(__typeof__(rig_call_blocking) *call, const char *path,
                            const char *request, const struct chassis_call_options *o,
                            struct transcript *t)
{
    unsigned before = count_on_lines();
    chassis_buf_clear(&t->text);
    t->done = false;
    call(rig.client, path, V(request), o, write_transcript, t);
    test_wait_until(t->done);
    return count_on_lines() > before;
}

static void compare_ways(const char *path, const char *letters,
                         const struct chassis_call_options *o, bool is_on_line)
{
    struct transcript ways[2] = {0};
    const char *request = test_json("\n%c%s", (int)strlen(letters), letters);
    assert_false(transcribe_call(chassis_client_call_bytes, path, request, o, &ways[0]));
    bool was_on_line = transcribe_call(rig_call_blocking, path, request, o, &ways[1]);
    /* A call takes the core while the pool's timer looks at the one idle line. */
    if (is_on_line && !was_on_line) {
        was_on_line = transcribe_call(rig_call_blocking, path, request, o, &ways[1]);
    }
    assert_int_equal(was_on_line, is_on_line);
    assert_string_equal(ways[0].text.data, ways[1].text.data);
    assert_true(chassis_view_eq(chassis_buf_view(&ways[0].text), chassis_buf_view(&ways[1].text)));
    chassis_buf_fini(&ways[0].text);
    chassis_buf_fini(&ways[1].text);
}

static void caller_and_handler_see_the_same_both_ways(void **state)
{
    static const char *const letters[] = {"a",  "0",  "h",    "t",   "ht", "f",  "hf",
                                          "tf", "u",  "hu",   "l",   "z",  "zl", "zf",
                                          "L",  "zL", "\xff", "HHH", "W",  "Wf"};
    static const char *const others[] = {"Nothing", "Operate", "Peer", "Service", "Early", "Sum"};
    const struct chassis_pair headers[] = {{"x-one", V(" a, b ")},
                                           {"x-one", V("")},
                                           {"x-raw-bin", chassis_view("AAAA,\0", 6)},
                                           {"x-forwarded-for", V("10.0.0.1")}};
    const struct chassis_call_options o = {.headers = headers, .n_headers = TEST_COUNT(headers)};
    for (size_t i = 0; i < TEST_COUNT(letters); i++) {
        compare_ways(act.path, letters[i], i % 2 == 0 ? &o : NULL, true);
    }
    for (size_t i = 0; i < TEST_COUNT(others); i++) {
        compare_ways(test_json("/" RIG_SERVICE "/%s", others[i]), "a", NULL, true);
    }
    static const char *const of_the_core[] = {"user-agent", "host", "grpc-trace-bin"};
    for (size_t i = 0; i < TEST_COUNT(of_the_core); i++) {
        const struct chassis_pair header = {of_the_core[i], V("x")};
        compare_ways(act.path, "a",
                     &(struct chassis_call_options){.headers = &header, .n_headers = 1}, false);
    }
}

/* ---- calls of one line ---- */

static void each_answer_has_its_own_limit(void **state)
{
    static const char *const requests[CALLS] = {"l1", "W", "l3", "L", "zl5", "l6", "z7", "l8"};
    unsigned before = count_on_lines();
    assert_int_equal(act_at_once(rig.client, requests, CALLS), CHASSIS_RESOURCE_EXHAUSTED);
    assert_int_equal(count_on_lines(), before + CALLS);
}

struct parked {
    struct chassis_client *client;
    uint64_t ids[3], first_timeout_ms;
    struct chassis_error errors[3];
    pthread_t thread;
};

static void *park_three(void *data)
{
    struct parked *p = data;
    struct chassis_fanout fanout = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 1 << 20);
    for (size_t i = 0; i < 3; i++) {
        const struct chassis_call_options o = {.ret_id = &p->ids[i],
                                               .timeout_ms = i == 0 ? p->first_timeout_ms : 0};
        chassis_fanout_add(&fanout, &park, p->client, NULL, &o, &arena, NULL, &p->errors[i]);
    }
    chassis_fanout_run(&fanout, NULL);
    chassis_arena_fini(&arena);
    return NULL;
}

static void a_cancel_reaches_its_own_handler_at_once(void **state)
{
    struct parked p = {.client = rig.client};
    unsigned before = count_on_lines();
    assert_ok(pthread_create(&p.thread, NULL, park_three, &p));
    test_wait_until(probe_parked() == 3);
    assert_int_equal(count_on_lines(), before + 3);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(probe_parked(), 3 - i);
        chassis_client_cancel(rig.client, p.ids[i]);
        test_wait_until(probe_cancels == i + 1);
    }
    pthread_join(p.thread, NULL);
    assert_int_equal(p.errors[2].code, CHASSIS_CANCELLED);
}

static void a_deadline_ends_only_its_own_call(void **state)
{
    struct parked p = {.client = rig.client, .first_timeout_ms = 300};
    uint64_t over_ns = chassis_os_monotonic_ns() + 600 * CHASSIS_NS_PER_MS;
    assert_ok(pthread_create(&p.thread, NULL, park_three, &p));
    test_wait_until(chassis_os_monotonic_ns() > over_ns &&
                    chassis_server_calls_in_flight(rig.server) == 2 && probe_parked() == 2);
    probe_release();
    pthread_join(p.thread, NULL);
    assert_int_equal(p.errors[0].code, CHASSIS_DEADLINE_EXCEEDED);
    assert_int_equal(p.errors[1].code, CHASSIS_INTERNAL); /* "released" is no Text */
}

static void calls_that_may_have_run_are_not_sent_again(void **state)
{
    struct tunnel tunnel;
    tunnel_start(&tunnel, chassis_http_grpc_port(rig.http));
    struct parked p = {.client = RIG_CLIENT(&rig, .target = test_json("127.0.0.1:%u", tunnel.port),
                                            .timeout_ms = HOUR_MS)};
    greet(p.client);
    unsigned before = count_on_lines();
    assert_ok(pthread_create(&p.thread, NULL, park_three, &p));
    test_wait_until(probe_parked() == 3);
    tunnel_stop(&tunnel);
    pthread_join(p.thread, NULL);
    test_wait_until(probe_cancels == 3);
    assert_int_equal(count_on_lines(), before + 3);
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(p.errors[i].code, CHASSIS_UNAVAILABLE);
        assert_null(strstr(p.errors[i].text, "connect to")); /* as a second attempt would say */
    }
    chassis_client_free(p.client);
}

/* ---- the life of lines ---- */

static unsigned count_on_lines_of(struct chassis_client *client)
{
    unsigned before = count_on_lines();
    assert_ok(act_at_once(client, plain, CALLS));
    return count_on_lines() - before;
}

static void a_call_after_a_restart_is_not_lost_on_an_idle_line(void **state)
{
    struct chassis_client *once = RIG_CLIENT(&rig, .timeout_ms = HOUR_MS, .attempts_max = 1);
    struct result r;
    assert_int_equal(count_on_lines_of(once), CALLS);
    serve_end(rig.server, rig.http, 0);
    assert_int_equal(probe(once, "Echo", "", NULL, &r), CHASSIS_UNAVAILABLE);
    assert_true(r.not_run);
    start_server(test_json("%s", rig.address));
    test_wait_until(probe(once, "Echo", "", NULL, &r) == 0);
    test_wait_until(count_on_lines_of(once) == CALLS);
    chassis_client_free(once);
}

/* The core's connection is as dead as the line, and nothing has told it. */
static void after_a_silent_line_the_next_attempt_gets_a_new_connection(void **state)
{
    struct tunnel tunnel;
    struct result r;
    tunnel_start(&tunnel, chassis_http_grpc_port(rig.http));
    struct chassis_client *client =
        RIG_CLIENT(&rig, .target = test_json("127.0.0.1:%u", tunnel.port), .timeout_ms = HOUR_MS,
                   .keepalive_ms = 1000);
    greet(client);
    tunnel_break(&tunnel);
    unsigned before = count_on_lines();
    assert_ok(probe(client, "Echo", "", &(struct chassis_call_options){.idempotent = true}, &r));
    assert_int_equal(count_on_lines(), before + 1);
    chassis_client_free(client);
    tunnel_stop(&tunnel);
}

/* No call waits as long as the silence that leads to a ping. */
static void a_silent_line_is_given_up_under_short_deadlines(void **state)
{
    const struct chassis_call_options hasty = {.timeout_ms = 100};
    struct tunnel tunnel;
    struct result r;
    tunnel_start(&tunnel, chassis_http_grpc_port(rig.http));
    struct chassis_client *client =
        RIG_CLIENT(&rig, .target = test_json("127.0.0.1:%u", tunnel.port), .timeout_ms = HOUR_MS,
                   .keepalive_ms = 1000);
    greet(client);
    tunnel_break(&tunnel);
    test_wait_until(probe(client, "Echo", "", &hasty, &r) == 0);
    chassis_client_free(client);
    tunnel_stop(&tunnel);
}

/* Another caller loses its line between the two steps of this attempt. */
static void an_attempt_of_the_core_keeps_the_connection_that_is_replaced(void **state)
{
    struct rpc_wait_group group = {.pending = 1};
    struct result r;
    result_init(&r);
    os_parker_init(&group.parker, OS_PARK_FOR_ANSWER);
    struct rpc_unary *u =
        rpc_unary_start(rig.client, &(struct rpc_request){.path = act.path, .waiter = &group},
                        &(struct chassis_call_options){.timeout_ms = 20000}, on_reply, &r);
    assert_true(rpc_unary_open_attempt(u, NULL));
    rpc_client_transport->reconnect(u->main.op.channel->channel);
    rpc_lane_send(&u->main);
    os_park(&group.parker, UINT64_MAX);
    assert_int_equal(u->attempts, 1);
    rpc_unary_collect(u);
    assert_ok(r.code);
}

/* The request fills the buffers of its line. */
static void a_caller_leaves_a_full_line_at_its_deadline(void **state)
{
    struct tunnel tunnel;
    struct result r;
    tunnel_start(&tunnel, chassis_http_grpc_port(rig.http));
    struct chassis_client *client =
        RIG_CLIENT(&rig, .target = test_json("127.0.0.1:%u", tunnel.port));
    greet(client);
    tunnel_break(&tunnel);
    unsigned before = count_on_lines();
    assert_int_equal(probe(client, "Echo", test_printf("%3000000s", ""),
                           &(struct chassis_call_options){.timeout_ms = 200}, &r),
                     CHASSIS_DEADLINE_EXCEEDED);
    assert_in_range(count_on_lines() - before, 0,
                    1); /* on a busy machine it is late before it leaves */
    chassis_client_free(client);
    tunnel_stop(&tunnel);
}

static unsigned count_descriptors(void)
{
    unsigned n = 0;
    DIR *folder = opendir("/proc/self/fd");
    while (readdir(folder) != NULL) {
        n++;
    }
    closedir(folder);
    return n;
}

static void callers_beyond_the_limit_of_lines_use_the_core(void **state)
{
    enum { CALLERS = 30, LINES = 16, DESCRIPTORS_OF_LINE = 3 /* with the server's */ };
    struct result parked[CALLERS];
    unsigned descriptors = count_descriptors();
    for (unsigned round = 0; round < 3; round++) {
        for (unsigned i = 0; i < CALLERS; i++) {
            probe_park(rig.client, NULL, &parked[i]);
        }
        probe_release();
        for (unsigned i = 0; i < CALLERS; i++) {
            assert_ok(result_wait(&parked[i]));
        }
    }
    assert_in_range(count_descriptors() - descriptors, 2 * DESCRIPTORS_OF_LINE,
                    (LINES - 1) * DESCRIPTORS_OF_LINE);
}

static int64_t open_channel_once(void *data)
{
    static bool opened;
    if (!opened) {
        rpc_channel_release(rpc_channel_acquire(
            &(struct rpc_channel_options){.address = "unix:unused", .response_bytes_max = 1024}));
    }
    opened = true;
    return 1;
}

/* A client opens it under its own lock, for which a scrape may wait. */
static void a_channel_opens_during_a_scrape(void **state)
{
    chassis_gauge_fn("test_channels", "Opened during a scrape.", NULL, 0, open_channel_once, NULL);
    assert_int_equal(test_metric("test_channels"), 1);
}

/* No call looks at it. */
static void an_idle_line_ends_with_its_server(void **state)
{
    const struct rpc_line_pool *pool = rig.client->balancer.endpoints[0]->channel->lines;
    assert_true(http_lines.has_offer(pool));
    serve_end(rig.server, rig.http, 0);
    test_wait_until(!http_lines.has_offer(pool));
    start_server("127.0.0.1:0");
}

static void a_unix_socket_has_lines(void **state)
{
    test_dir_setup(state);
    assert_ok(chdir(test_path(".")));
    chassis_client_free(rig.client);
    serve_end(rig.server, rig.http, 0);
    start_server("unix:socket");
    rig.client = RIG_CLIENT(&rig, .timeout_ms = HOUR_MS);
    greet(rig.client);
    assert_int_equal(count_on_lines_of(rig.client), CALLS);
    assert_ok(chdir("/"));
    test_dir_teardown(state);
}

/* The core's connection still fits. This case is the first, so that no other frees a descriptor. */
static void a_process_with_few_descriptors_dials_no_line(void **state)
{
    struct rlimit before;
    int lowest_free = dup(0);
    close(lowest_free);
    assert_ok(getrlimit(RLIMIT_NOFILE, &before));
    assert_ok(setrlimit(RLIMIT_NOFILE, &(struct rlimit){3 * (rlim_t)lowest_free, before.rlim_max}));
    struct chassis_client *client = RIG_CLIENT(&rig, .timeout_ms = HOUR_MS, .keepalive_ms = 77000);
    greet(client);
    assert_ok(setrlimit(RLIMIT_NOFILE, &before));
    assert_int_equal(count_on_lines_of(client), 0);
    chassis_client_free(client);
}

static void a_rare_caller_dials_no_line(void **state)
{
    http_lines_misses_min = 1000;
    struct chassis_client *rare = RIG_CLIENT(&rig, .response_bytes_max = 100000);
    greet(rare);
    assert_int_equal(count_on_lines_of(rare), 0);
    assert_int_equal(http_lines_dialing + count_on_lines_of(rare), 0);
    http_lines_misses_min = 8;
    test_wait_until(count_on_lines_of(rare) == CALLS);
    chassis_client_free(rare);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(a_process_with_few_descriptors_dials_no_line),
        TEST(caller_and_handler_see_the_same_both_ways),
        TEST(each_answer_has_its_own_limit),
        TEST(a_cancel_reaches_its_own_handler_at_once),
        TEST(a_deadline_ends_only_its_own_call),
        TEST(calls_that_may_have_run_are_not_sent_again),
        TEST(a_call_after_a_restart_is_not_lost_on_an_idle_line),
        TEST(after_a_silent_line_the_next_attempt_gets_a_new_connection),
        TEST(a_silent_line_is_given_up_under_short_deadlines),
        TEST(an_attempt_of_the_core_keeps_the_connection_that_is_replaced),
        TEST(a_caller_leaves_a_full_line_at_its_deadline),
        TEST(callers_beyond_the_limit_of_lines_use_the_core),
        TEST(a_channel_opens_during_a_scrape),
        TEST(an_idle_line_ends_with_its_server),
        TEST(a_unix_socket_has_lines),
        TEST(a_rare_caller_dials_no_line),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
