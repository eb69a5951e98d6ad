/* chassis_fetch against a scripted server of this process. Other addresses are only looked at. */
#include "test.h"

#include <arpa/inet.h>
#include <pthread.h>

#include <chassis/fetch.h>

#include "fetch/fetch.h"
#include "os/os.h"
#include "rpc/context.h"
#include "runtime/internal.h"

static struct chassis *c;
static struct chassis_error err;
static struct chassis_view body;
static unsigned status;

/* It serves one connection at a time. Its answers are those of `script`, the last for ever. "" closes
 * the connection, "silence" answers nothing, and "cancel" also cancels `work`. */
static struct {
    int listener;
    unsigned port;
    pthread_t thread;
    const char *const *_Atomic script;
    struct chassis_call *_Atomic work;
    atomic_uint connections, requests;
    char heard[2048];
} server;

static bool serve_request(int fd)
{
    char text[sizeof server.heard] = "";
    for (size_t len = 0; strstr(text, "\r\n\r\n") == NULL;) {
        ssize_t n = read(fd, text + len, sizeof text - 1 - len);
        if (n <= 0) {
            return false;
        }
        len += (size_t)n;
    }
    memcpy(server.heard, text, sizeof text);
    const char *const *script = atomic_load(&server.script);
    const char *answer = script[0];
    server.script = script + (script[1] != NULL);
    server.requests++;
    if (strcmp(answer, "cancel") == 0) {
        chassis_call_cancel(server.work);
    } else if (answer[0] != '\0' && strcmp(answer, "silence") != 0) {
        dprintf(fd, "HTTP/1.1 %s\r\nContent-Length: 5\r\n\r\nhello", answer);
    }
    return answer[0] != '\0' && strstr(answer, "close") == NULL;
}

static void *serve(void *data)
{
    for (int fd; (fd = accept(server.listener, NULL, NULL)) >= 0; close(fd)) {
        server.connections++;
        while (serve_request(fd)) {
        }
    }
    return NULL;
}

static int start(void **state)
{
    static char *argv[] = {"fetching", "--config=/dev/null", NULL};
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof at;
    server.listener = socket(AF_INET, SOCK_STREAM, 0);
    server.connections = server.requests = 0;
    assert_ok(bind(server.listener, (struct sockaddr *)&at, len));
    assert_ok(listen(server.listener, 8));
    assert_ok(getsockname(server.listener, (struct sockaddr *)&at, &len));
    server.port = ntohs(at.sin_port);
    assert_ok(pthread_create(&server.thread, NULL, serve, NULL));
    c = chassis_new("fetching", 2, argv);
    assert_int_equal(runtime_load(c), -1);
    return 0;
}

static int stop(void **state)
{
    runtime_free(c); /* closes the connections */
    shutdown(server.listener, SHUT_RDWR);
    pthread_join(server.thread, NULL);
    close(server.listener);
    return 0;
}

static int fetch(struct chassis_fetch request)
{
    if (request.url == NULL) {
        request.url = test_printf("http://127.0.0.1:%u/path?key=secret", server.port);
    }
    request.timeout_ms = request.timeout_ms != 0 ? request.timeout_ms : 60000;
    server.requests = 0;
    return chassis_fetch(c, &request, test_arena(), &status, &body, &err);
}

#define FETCH(...) fetch((struct chassis_fetch){__VA_ARGS__})
#define SCRIPT(...)                                                                                \
    do {                                                                                           \
        static const char *const answers[] = {__VA_ARGS__, NULL};                                  \
        server.script = answers;                                                                   \
    } while (0)
#define CLOSE "\r\nConnection: close"

static void any_answer_is_a_success_and_the_connection_is_kept(void **state)
{
    const struct chassis_metadata *headers, own = {"X-Own", "a b"};
    SCRIPT("404 No\r\nX-Why: None");
    assert_ok(FETCH(.headers = &own, .n_headers = 1, .ret_headers = &headers));
    assert_int_equal(status, 404);
    assert_string_equal((const char *)body.data, "hello");
    assert_string_equal(headers[0].key, "x-why");
    assert_string_equal(headers[0].value, "None");
    assert_null(headers[2].key);
    assert_contains(server.heard, "\r\nX-Own: a b\r\n");
    assert_ok(FETCH(.method = "DELETE"));
    assert_int_equal(server.connections, 1);
    assert_error(FETCH(.answer_bytes_max = 4), &err, CHASSIS_RESOURCE_EXHAUSTED, "over 4 bytes");
    assert_lacks(err.text, "secret");
}

static void only_what_may_be_repeated_is_retried(void **state)
{
    SCRIPT("503 Busy" CLOSE, "", "200 OK" CLOSE);
    assert_ok(FETCH(.method = "GET"));
    assert_true(status == 200 && server.requests == 3);
    SCRIPT("503 Busy" CLOSE);
    assert_ok(FETCH(.method = "POST"));
    assert_true(status == 503 && server.requests == 1);
    assert_ok(FETCH(.method = "POST", .idempotent = true));
    assert_true(status == 503 && server.requests == 3);
    SCRIPT("");
    assert_int_equal(FETCH(.method = "POST"), CHASSIS_UNAVAILABLE);
    assert_int_equal(server.requests, 1);
    SCRIPT("429 Slow\r\nRetry-After: 3600" CLOSE); /* after the deadline */
    assert_ok(FETCH(.method = "GET"));
    assert_true(status == 429 && server.requests == 1);

    struct chassis_buf *all = test_buf();
    const char *dead = test_dead_address();
    assert_error(FETCH(.method = "POST", .url = test_printf("http://%s/", dead)), &err,
                 CHASSIS_UNAVAILABLE, dead);
    chassis_metrics_render(all);
    assert_contains(all->data, test_printf("attempts_total{target=\"%s\",kind=\"retry\"} 2", dead));
    assert_contains(all->data, test_printf("seconds_count{target=\"%s\",method=\"POST\"} 1", dead));
}

static void without_a_budget_nothing_is_retried(void **state)
{
    c->settings.client_retries = 0;
    SCRIPT("503 Busy");
    assert_ok(FETCH(.method = "GET"));
    assert_int_equal(server.requests, 1);
}

static void begin_work(uint64_t timeout_ms)
{
    server.work = chassis_context_new(
        &(struct chassis_context_options){.kind = "test", .timeout_ms = timeout_ms});
    chassis_current_swap(server.work);
}

static void end_work(void)
{
    chassis_context_end(chassis_current_swap(NULL), 0);
}

static void deadline_cancellation_and_trace_are_inherited(void **state)
{
    begin_work(0);
    SCRIPT("200 OK", "cancel", "200 OK");
    assert_ok(FETCH(.method = "GET"));
    assert_contains(server.heard, chassis_call_trace_id(server.work));
    assert_int_equal(FETCH(.method = "GET"), CHASSIS_CANCELLED);
    assert_ok(FETCH(.detached = true));
    assert_lacks(server.heard, "traceparent");
    end_work();
    begin_work(200);
    SCRIPT("silence");
    assert_int_equal(FETCH(.timeout_ms = UINT64_MAX), CHASSIS_DEADLINE_EXCEEDED);
    end_work();
}

static void bad_requests_are_not_sent(void **state)
{
    static const struct chassis_metadata bad[] = {{"a", "b\r\nc: d"}, {"a: b", "c"}, {"", "c"}};
    for (size_t i = 0; i < TEST_COUNT(bad); i++) {
        assert_int_equal(FETCH(.headers = &bad[i], .n_headers = 1), CHASSIS_INVALID_ARGUMENT);
    }
    assert_int_equal(FETCH(.method = "GET / HTTP/1.1\r\nx: "), CHASSIS_INVALID_ARGUMENT);
    assert_int_equal(FETCH(.url = "file:///dev/null"), CHASSIS_INVALID_ARGUMENT);
    assert_int_equal(server.connections, 0);
}

/* All of these hosts are the server, and so is the proxy. */
static void a_foreign_url_does_not_reach_this_machine(void **state)
{
    static const char *const hosts[] = {"127.0.0.1",  "localhost",          "127.1",
                                        "2130706433", "[::ffff:127.0.0.1]", "name.localhost"};
    SCRIPT("200 OK");
    assert_ok(FETCH(.method = "GET")); /* leaves a connection that must not be used */
    setenv("http_proxy", test_printf("http://127.0.0.1:%u", server.port), 1);
    for (size_t i = 0; i < TEST_COUNT(hosts); i++) {
        const char *url = test_printf("http://%s:%u/", hosts[i], server.port);
        assert_error(FETCH(.url = url, .foreign_url = true), &err, CHASSIS_PERMISSION_DENIED,
                     "no public address");
        assert_int_equal(server.requests, 0);
    }
    unsetenv("http_proxy");
    assert_int_equal(server.connections, 1);
}

static bool is_public(const char *text)
{
    struct sockaddr_in v4 = {.sin_family = AF_INET};
    struct sockaddr_in6 v6 = {.sin6_family = AF_INET6};
    if (inet_pton(AF_INET, text, &v4.sin_addr) == 1) {
        return chassis_fetch_is_public((struct sockaddr *)&v4);
    }
    assert_int_equal(inet_pton(AF_INET6, text, &v6.sin6_addr), 1);
    return chassis_fetch_is_public((struct sockaddr *)&v6);
}

static void addresses_of_a_special_purpose_are_not_public(void **state)
{
    static const char *const special[] = {"0.0.0.0",
                                          "10.255.255.255",
                                          "100.64.0.0",
                                          "100.127.255.255",
                                          "127.9.9.9",
                                          "169.254.0.1",
                                          "172.16.0.0",
                                          "172.31.255.255",
                                          "192.168.1.1",
                                          "198.19.0.1",
                                          "224.0.0.1",
                                          "255.255.255.255",
                                          "::",
                                          "::1",
                                          "::10.0.0.1",
                                          "::ffff:10.0.0.1",
                                          "64:ff9b::10.0.0.1",
                                          "64:ff9b:1::1",
                                          "fc00::1",
                                          "fd00::1",
                                          "fe80::1",
                                          "ff02::1",
                                          "2001::1",
                                          "2001:db8::1",
                                          "2002:a00:1::"};
    static const char *const public[] = {
        "1.0.0.0",           "9.255.255.255", "11.0.0.0",    "100.63.255.255",  "100.128.0.0",
        "172.15.255.255",    "172.32.0.0",    "192.169.0.0", "223.255.255.255", "::ffff:11.0.0.0",
        "64:ff9b::11.0.0.0", "2001:200::1",   "2a00::1"};
    for (size_t i = 0; i < TEST_COUNT(special); i++) {
        assert_false(is_public(special[i]));
    }
    for (size_t i = 0; i < TEST_COUNT(public); i++) {
        assert_true(is_public(public[i]));
    }
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, start, stop)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(any_answer_is_a_success_and_the_connection_is_kept),
        TEST(only_what_may_be_repeated_is_retried),
        TEST(without_a_budget_nothing_is_retried),
        TEST(deadline_cancellation_and_trace_are_inherited),
        TEST(bad_requests_are_not_sent),
        TEST(a_foreign_url_does_not_reach_this_machine),
        cmocka_unit_test(addresses_of_a_special_purpose_are_not_public),
    };
    unsetenv("no_proxy");
    unsetenv("NO_PROXY");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
