/* Requests as bytes: heads that others read in another way, bodies that nobody wants, clients that stop
 * sending, more connections than there is room for. */
#include "rig.h"

#include <pthread.h>

#include <examples/echo/v1/echo.chassis.h>

#define SPEAK "/examples.echo.v1.EchoService/Speak"

enum { CONNECTIONS_MAX = 8, BODY_MAX = 1000, BIG = 5 << 20 };

static struct {
    _Atomic(struct chassis_call *) waiting;
    atomic_uint cancelled, got;
} world;

static void on_cancel(struct chassis_call *call, void *data)
{
    world.cancelled++;
}

static void speak(struct chassis_call *call, const Examples__Echo__V1__SpeakRequest *req)
{
    Examples__Echo__V1__SpeakResponse res = EXAMPLES__ECHO__V1__SPEAK_RESPONSE__INIT;
    if (strcmp(req->input, "wait") == 0) {
        chassis_call_on_cancel(call, on_cancel, NULL);
        world.waiting = call;
        return;
    }
    res.output = req->input;
    echo_speak_reply(call, &res);
}

static void end_waiting(void)
{
    Examples__Echo__V1__SpeakResponse res = EXAMPLES__ECHO__V1__SPEAK_RESPONSE__INIT;
    res.output = (char *)(uintptr_t) "late";
    test_wait_until(world.waiting != NULL);
    echo_speak_reply(atomic_exchange(&world.waiting, NULL), &res);
}

/* "method path host" of what came. */
static void tell(struct chassis_call *call, const struct chassis_http_request *request)
{
    world.got++;
    const char *body = test_printf("%s %s", request->method, request->path);
    chassis_http_answer(call, 200, "text/plain", V(body));
}

static const struct echo_handlers echo = {.speak = speak};
static const struct chassis_http_route routes[] = {
    {.method = "GET", .path = "/got", .handle = tell, .never_blocks = true},
    {.method = "PROPFIND", .path = "/dav", .handle = tell, .never_blocks = true},
    {.method = "POST",
     .path = "/small",
     .handle = tell,
     .never_blocks = true,
     .body_bytes_max = 10},
};
static const struct chassis_http_file files[] = {{"/main.js", "text/javascript", "12345", 5}};

static int setup(void **state)
{
    memset(&world, 0, sizeof world);
    struct chassis_server_options server = {0};
    assert_ok(chassis_server_new(&server, &rig.server, NULL));
    assert_ok(chassis_server_add(rig.server, echo_service(&echo, NULL), NULL));
    struct chassis_http_options options = {.admin_address = "127.0.0.1:0",
                                           .routes = routes,
                                           .n_routes = TEST_COUNT(routes),
                                           .files = files,
                                           .n_files = 1,
                                           .file_server = &chassis_http_file_server,
                                           .name = "test",
                                           .version = "1",
                                           .body_bytes_max = BODY_MAX,
                                           .connections_max = CONNECTIONS_MAX};
    return rig_start(options);
}

/* Everything that comes back for these bytes, until the server closes. */
static const char *talk(uint16_t port, const char *bytes, size_t len, bool half_close)
{
    static char answer[65536];
    answer[0] = '\0';
    int fd = raw_connect(port);
    assert_int_equal(send(fd, bytes, len, MSG_NOSIGNAL), (ssize_t)len);
    if (half_close) {
        shutdown(fd, SHUT_WR);
    }
    raw_read_until(fd, answer, sizeof answer, NULL);
    close(fd);
    return answer;
}

static unsigned count(const char *text, const char *what)
{
    unsigned n = 0;
    while ((text = strstr(text, what)) != NULL) {
        text += strlen(what);
        n++;
    }
    return n;
}

#define LINE "POST /small HTTP/1.1\r\n"
#define HOST "Host: localhost\r\n"
#define NEXT "GET /got HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
static void a_head_that_others_read_in_another_way_is_refused(void **state)
{
    static const char *const heads[] = {
        LINE HOST "Content-Length : 5\r\n\r\n",
        LINE HOST "Content-Length\t: 5\r\n\r\n",
        LINE HOST "Content-Length: 5\r\nContent-Length: 5\r\n\r\n",
        LINE HOST "Content-Length: 5\r\nContent-Length: 6\r\n\r\n",
        LINE HOST "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n",
        LINE HOST "Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n\r\n",
        LINE HOST "Transfer-Encoding: gzip\r\n\r\n",
        LINE HOST "Transfer-Encoding:\r\n chunked\r\n\r\n",
        LINE HOST "Content-Length: 5\r\n x\r\n\r\n",
        LINE HOST "Content-Length: 5\r\n x\r\nX: y\r\n\r\n",
        LINE HOST " Content-Length: 5\r\n\r\n",
        LINE HOST "X: y\nContent-Length: 5\r\n\r\n",
        LINE "Host: localhost\nContent-Length: 5\r\n\r\n",
        LINE HOST "X: y\rContent-Length: 5\r\n\r\n",
        LINE HOST "(X): y\r\n\r\n",
        LINE "X: y\r\n\r\n",
        LINE HOST "Host: localhost\r\n\r\n",
        "POST /small HTTP/1.0\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n",
    };
    for (size_t i = 0; i < TEST_COUNT(heads); i++) {
        char bytes[512];
        int len = snprintf(bytes, sizeof bytes, "%s" NEXT, heads[i]);
        const char *answer = talk(rig.port, bytes, (size_t)len, false);
        if (strncmp(answer, "HTTP/1.1 400", 12) != 0 || count(answer, "\r\nDate: ") != 1) {
            fail_msg("%s: %s", heads[i], answer);
        }
    }
    static const char nul[] = LINE HOST "Transfer-Encoding: chunked\0x\r\n\r\n0\r\n\r\n";
    assert_memory_equal(talk(rig.port, nul, sizeof nul - 1, false), "HTTP/1.1 400", 12);
    assert_int_equal(world.got, 0);
}

static void a_plain_head_is_served(void **state)
{
    static const char *const heads[] = {
        "GET /got HTTP/1.1\r\nHost:localhost\r\nX: \r\nConnection: close\r\n\r\n",
        "GET /got HTTP/1.1\r\nhost:  \t localhost\r\nX-_~1:y \r\nConnection: close\r\n\r\n",
        "GET /got HTTP/1.0\r\n\r\n",
        "GET /got?a=%20b HTTP/1.1\r\nCookie: a=b; c=\"d\"\r\nConnection: close\r\n" HOST "\r\n",
        "\r\nGET /got HTTP/1.1\r\nConnection: close\r\n" HOST "\r\n",
    };
    for (size_t i = 0; i < TEST_COUNT(heads); i++) {
        const char *answer = talk(rig.port, heads[i], strlen(heads[i]), false);
        if (strstr(answer, " 200 OK") == NULL || strstr(answer, "GET /got") == NULL) {
            fail_msg("%s: %s", heads[i], answer);
        }
    }
    struct chassis_buf two = {0}; /* a long head, and the next request behind it */
    chassis_buf_append_str(&two, "GET /got HTTP/1.1\r\n" HOST);
    for (int i = 0; i < 200; i++) {
        chassis_buf_printf(&two, "X-Header-%d: some value of it\r\n", i);
    }
    chassis_buf_append_str(&two, "\r\n" NEXT);
    assert_int_equal(count(talk(rig.port, (char *)two.data, two.len, false), "GET /got"), 2);
    chassis_buf_fini(&two);
}

static void an_answer_before_the_body_is_read_reaches_the_client(void **state)
{
    static const struct {
        const char *method, *path, *headers;
        int status;
    } cases[] = {
        {"POST", "/nowhere", "", 404},
        {"PUT", "/nowhere", "", 404},
        {"PUT", "/livez", "", 405},
        {"PUT", "/main.js", "", 405},
        {"DELETE", "/got", "", 405},
        {"PUT", SPEAK, "", 405},
        {"POST", "/small", "", 413},
        {"POST", SPEAK, "Content-Type: application/json\r\n", 413},
        {"POST", SPEAK, "Content-Type: text/plain\r\n", 415},
        {"POST", SPEAK, "Content-Type: application/json\r\nContent-Encoding: br\r\n", 501},
        {"POST", SPEAK, "Content-Type: application/json\r\nHost: evil.example\r\n", 403},
    };
    char *big = calloc(1, BIG);
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        bool host = strstr(cases[i].headers, "Host:") != NULL;
        struct chassis_view head =
            V(test_printf("%s %s HTTP/1.1\r\n%s%sContent-Length: %d\r\n\r\n", cases[i].method,
                          cases[i].path, host ? "" : HOST, cases[i].headers, BIG));
        int fd = raw_connect(rig.port);
        assert_int_equal(send(fd, head.data, head.len, MSG_NOSIGNAL), (ssize_t)head.len);
        for (ssize_t n = 0, sent = 0; sent < BIG; sent += n) {
            n = send(fd, big + sent, (size_t)(BIG - sent), MSG_NOSIGNAL);
            if (n <= 0) {
                fail_msg("%s %s: cut off after %zd bytes", cases[i].method, cases[i].path, sent);
            }
        }
        assert_int_equal(send(fd, NEXT, sizeof NEXT - 1, MSG_NOSIGNAL), sizeof NEXT - 1);
        assert_int_equal(receive(fd), cases[i].status); /* two answers: the connection goes on */
        assert_contains(last.body.data, "GET /got");
    }
    free(big);
}

static void who_waits_for_leave_to_send_gets_the_answer_instead(void **state)
{
    static const char request[] =
        LINE HOST "Content-Length: 5000000\r\nExpect: 100-continue\r\n\r\n";
    const char *answer = talk(rig.port, request, sizeof request - 1, false);
    assert_memory_equal(answer, "HTTP/1.1 413", 12);
}

static void check(const char *method, const char *path, int status, const char *header,
                  const char *value, const char *body)
{
    ask(rig.port, method, path, "", NULL);
    const char *got = header != NULL ? raw_header(&last, header) : value;
    if (last.status != status || got == NULL || strcmp(got, value) != 0 ||
        (body != NULL && strcmp((char *)last.body.data, body) != 0)) {
        fail_msg("%s %s: %d, %s: %s\n%s", method, path, last.status, header, got,
                 (char *)last.body.data);
    }
}

static void methods_are_told_apart(void **state)
{
    check("HEAD", "/got", 200, "Content-Length", "8", "");
    check("HEAD", "/livez", 200, "Content-Length", "19", "");
    check("HEAD", "/main.js", 200, "Content-Length", "5", "");
    check("PROPFIND", "/dav", 200, "Content-Length", "13", "PROPFIND /dav");
    check("PROPFINDER", "/dav", 405, "Allow", "PROPFIND", NULL);
    check("POST", "/got", 405, "Allow", "GET, HEAD", NULL);
    check("POST", "/livez", 405, "Allow", "GET, HEAD", NULL);
    check("GET", SPEAK, 405, "Allow", "POST", NULL);
    assert_int_equal(ask(rig.admin, "GET", "/loglevel", "", NULL), 405);
    assert_header("Allow", "POST");
    expect("GET", "/main.js", "If-None-Match: *\r\n", NULL, 304, NULL);
    assert_header("Content-Length", "5");
    assert_int_equal(last.body.len, 0);
}

static void a_target_may_be_a_whole_url(void **state)
{
    check("GET", "http://localhost/got", 200, NULL, "", "GET /got");
    check("GET", "http://localhost:80/livez?x=/y", 200, NULL, "", NULL);
    check("GET", "http://localhost", 404, NULL, "", "no such page: '/'\n");
    check("GET", "http://evil.example/got", 403, NULL, "", NULL); /* Host says localhost */
}

#define CALL(input)                                                                                \
    "POST " SPEAK " HTTP/1.1\r\n" HOST "Connection: close\r\nContent-Type: application/json\r\n"   \
    "Content-Length: 16\r\n\r\n{\"input\":\"" input "\"}"
static void a_client_that_only_stops_sending_gets_its_answer(void **state)
{
    const char *answer = talk(rig.port, CALL("soon"), sizeof CALL("soon") - 1, true);
    assert_contains(answer, "{\"output\":\"soon\"}");
    for (int i = 0; i < 2; i++) { /* before the call is at it, and while it waits */
        int fd = raw_connect(rig.port);
        char room[4096] = "";
        assert_int_equal(send(fd, CALL("wait"), sizeof CALL("wait") - 1, MSG_NOSIGNAL),
                         sizeof CALL("wait") - 1);
        if (i == 1) {
            test_wait_until(world.waiting != NULL);
        }
        shutdown(fd, SHUT_WR);
        raw_read_until(fd, room, sizeof room, "100 Continue\r\n\r\n"); /* the server has seen it */
        assert_int_equal(world.cancelled, 0);
        end_waiting();
        raw_read_until(fd, room, sizeof room, NULL);
        close(fd);
        assert_contains(room, "{\"output\":\"late\"}");
    }
}

static void an_old_client_that_stops_sending_is_told_from_one_that_is_gone(void **state)
{
    for (unsigned gone = 0; gone < 2; gone++) {
        int fd = raw_connect(rig.port);
        char room[4096] = "";
        dprintf(fd, "POST " SPEAK " HTTP/1.0\r\nContent-Type: application/json\r\n"
                    "Content-Length: 16\r\n\r\n{\"input\":\"wait\"}");
        test_wait_until(world.waiting != NULL);
        if (gone) {
            close(fd);
            test_wait_until(world.cancelled == 1);
            end_waiting();
            continue;
        }
        shutdown(fd, SHUT_WR);
        raw_read_until(fd, room, sizeof room, "HTTP/1.1 ");
        end_waiting();
        raw_read_until(fd, room, sizeof room, NULL);
        close(fd);
        assert_memory_equal(room, "HTTP/1.1 200 OK\r\n", 17);
    }
}

/* Whether a new connection is served, refused with a text, or not even taken. */
static int liveness(uint16_t port)
{
    int status = ask(port, "GET", "/metrics", "", NULL);
    assert_true(status != 503 || strstr((char *)last.body.data, "too many connections") != NULL);
    return status;
}

static void a_port_full_of_idle_connections_says_so_and_recovers(void **state)
{
    uint16_t ports[] = {rig.port, rig.admin};
    for (int p = 0; p < 2; p++) {
        int idle[CONNECTIONS_MAX + 100]; /* more than the server takes */
        for (int i = 0; i < CONNECTIONS_MAX; i++) {
            idle[i] = raw_connect(ports[p]);
        }
        for (int i = 0; i < 5; i++) {
            assert_int_equal(liveness(ports[p]), 503);
        }
        for (int i = CONNECTIONS_MAX; i < CONNECTIONS_MAX + 100; i++) {
            idle[i] = raw_connect(ports[p]);
        }
        for (int i = 0; i < CONNECTIONS_MAX + 100; i++) {
            close(idle[i]);
        }
        test_wait_until(liveness(ports[p]) == 200);
    }
}

static bool is_closed(uint16_t port)
{
    int fd = raw_try_connect(port);
    return fd < 0 || close(fd) != 0;
}

static void *end_while_it_stops(void *data)
{
    test_wait_until(is_closed(rig.port));
    end_waiting();
    return NULL;
}

/* What is left behind, the address sanitizer finds. */
static void a_handler_that_outlives_its_deadline_and_the_server_leaves_nothing_behind(void **state)
{
    pthread_t thread;
    expect("POST", SPEAK, "Content-Type: application/json\r\nConnect-Timeout-Ms: 2500\r\n",
           "{\"input\":\"wait\"}", 504, NULL);
    assert_ok(pthread_create(&thread, NULL, end_while_it_stops, NULL));
    chassis_http_quiesce(rig.http, 0);
    chassis_http_stop(rig.http);
    rig.http = NULL;
    pthread_join(thread, NULL);
}

static void a_stop_right_after_the_quiesce_keeps_its_grace_time(void **state)
{
    pthread_t thread;
    int fd = send_request("POST", SPEAK, "Content-Type: application/json\r\n",
                          "{\"input\":\"wait\"}", 16);
    test_wait_until(world.waiting != NULL);
    assert_ok(pthread_create(&thread, NULL, end_while_it_stops, NULL));
    chassis_http_quiesce(rig.http, 60000);
    chassis_http_stop(rig.http);
    rig.http = NULL;
    pthread_join(thread, NULL);
    assert_int_equal(world.cancelled, 0);
    assert_int_equal(receive(fd), 200);
}

#define TEST_OF(f) cmocka_unit_test_setup_teardown(f, setup, rig_stop)
int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST_OF(a_head_that_others_read_in_another_way_is_refused),
        TEST_OF(a_plain_head_is_served),
        TEST_OF(an_answer_before_the_body_is_read_reaches_the_client),
        TEST_OF(who_waits_for_leave_to_send_gets_the_answer_instead),
        TEST_OF(methods_are_told_apart),
        TEST_OF(a_target_may_be_a_whole_url),
        TEST_OF(a_client_that_only_stops_sending_gets_its_answer),
        TEST_OF(an_old_client_that_stops_sending_is_told_from_one_that_is_gone),
        TEST_OF(a_handler_that_outlives_its_deadline_and_the_server_leaves_nothing_behind),
        TEST_OF(a_stop_right_after_the_quiesce_keeps_its_grace_time),
        TEST_OF(a_port_full_of_idle_connections_says_so_and_recovers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
