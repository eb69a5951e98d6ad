/* The HTTP client against a socket that says what each test wants. */
#include <arpa/inet.h>
#include <errno.h>
#include <setjmp.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/text.h"
#include "fetch/fetch.h"
#include "os/future.h"
#include "os/os.h"

#include <cmocka.h>
#undef stop /* a macro of cmocka 2 */

static struct chassis_executor *executor;
static struct chassis_fetcher *fetch;
static struct chassis_future *future;
static struct chassis_fetch_request r;
static int listener;
static char url[64], heard[4096];

static void done(struct chassis_fetch_request *request)
{
    chassis_future_done(future);
}

static void send_it(void *data)
{
    chassis_fetch_send(fetch, &r);
}

static void cancel_it(void *data)
{
    chassis_fetch_cancel(fetch, &r);
}

static void close_it(void *closed)
{
    chassis_fetch_close(fetch, chassis_future_done, closed);
}

/* Sends the request and reads it up to `last`. Returns the connection. */
static int hear(struct chassis_fetch_request request, const char *last)
{
    chassis_fetch_request_fini(&r);
    r = request;
    r.url = url;
    r.done = done;
    future = chassis_future_new();
    chassis_os_call(executor, send_it, NULL);
    int fd = accept(listener, NULL, NULL);
    memset(heard, 0, sizeof heard);
    while (strstr(heard, last) == NULL) {
        assert_true(read(fd, heard + strlen(heard), sizeof heard - 1 - strlen(heard)) > 0);
    }
    return fd;
}

#define HEAR(...) hear((struct chassis_fetch_request){__VA_ARGS__}, "\r\n\r\n")

static void answer(int fd, int status, const char *rest)
{
    dprintf(fd, "HTTP/1.1 %d X\r\nconnection: close\r\n%s", status, rest);
    close(fd);
    chassis_future_wait(future);
}

static void a_redirect_is_an_answer(void **state)
{
    int fd = hear((struct chassis_fetch_request){.method = "PATCH",
                                                 .headers = "a: \0b: c: \0",
                                                 .body = chassis_view_str("body"),
                                                 .keep_headers = true,
                                                 .answer_bytes_max = 5},
                  "body");
    answer(fd, 307, "Location: /else\r\nretry-after: 7\r\n\r\nmoved");
    assert_memory_equal(heard, "PATCH /", 7);
    assert_non_null(strstr(heard, "\r\na:\r\nb: c: \r\n"));
    assert_null(strcasestr(heard, "content-type"));
    assert_int_equal(r.status, 307);
    assert_int_equal(r.retry_after_ms, 7000);
    assert_string_equal(chassis_fetch_header(&r, "location"), "/else");
    assert_null(chassis_fetch_header(&r, "/else"));
    assert_string_equal((char *)r.answer.data, "moved");
}

static void only_a_whole_answer_has_a_status(void **state)
{
    answer(HEAR(.answer_bytes_max = 4), 200, "\r\n12345");
    assert_true(r.status == 0 && r.error.code == CHASSIS_TOO_LARGE);
    answer(HEAR(.method = "GET"), 200, "content-length: 9\r\n\r\n123");
    assert_true(r.status == 0 && r.error.code == CHASSIS_UNAVAILABLE);
    answer(HEAR(.answer_path = "/dev/full"), 200, "\r\n123");
    assert_true(r.status == 0 && r.error.code == -ENOSPC);
    answer(HEAR(.method = "HEAD"), 200, "content-length: 9\r\n\r\n");
    assert_int_equal(r.status, 200);
}

static void a_refusal_leaves_the_file_alone(void **state)
{
    struct chassis_buf path = {0}, text = {0};
    chassis_buf_printf(&path, "%s/fetch-%d", getenv("DRAFT_TMP"), (int)getpid());
    answer(HEAR(.answer_path = (char *)path.data), 200, "\r\ngood");
    answer(HEAR(.answer_path = (char *)path.data), 403, "\r\nbad");
    assert_int_equal(chassis_text_load(r.answer_path, 100, &text, NULL), 0);
    assert_string_equal((char *)text.data, "good");
    unlink(r.answer_path);
    chassis_buf_fini(&path);
    chassis_buf_fini(&text);
}

static void bad_requests_are_not_sent(void **state)
{
    struct chassis_fetch_request bad = {.url = url, .headers = "a: secret\r\nb: c\0"};
    assert_int_equal(chassis_fetch_run(&bad, NULL), CHASSIS_INVALID_ARGUMENT);
    assert_string_equal(bad.error.text, "header 'a' has a line break");
    bad = (struct chassis_fetch_request){.url = "file:///dev/null"};
    assert_int_equal(chassis_fetch_run(&bad, NULL), CHASSIS_INVALID_ARGUMENT);
}

static void hosts_are_read_as_libcurl_does(void **state)
{
    char host[CHASSIS_FETCH_HOST_MAX];
    uint16_t port;
    assert_int_equal(chassis_fetch_host("HTTPS://a.example:1@B.example/x", host, &port, NULL), 0);
    assert_true(strcmp(host, "b.example") == 0 && port == 443);
    assert_int_equal(chassis_fetch_host("http://[::1]:81", host, &port, NULL), 0);
    assert_true(strcmp(host, "::1") == 0 && port == 81);
    assert_int_equal(chassis_fetch_host("ftp://a.example", host, NULL, NULL),
                     CHASSIS_INVALID_ARGUMENT);
}

/* The listener is the proxy too. A proxy is sent the whole URL. */
static void loopback_gets_a_proxy_only_on_request(void **state)
{
    unsetenv("no_proxy");
    unsetenv("NO_PROXY");
    setenv("http_proxy", url, 1);
    answer(HEAR(.method = "GET"), 200, "\r\n");
    assert_non_null(strstr(heard, "GET / "));
    answer(HEAR(.proxy_loopback = true), 200, "\r\n");
    assert_non_null(strstr(heard, "GET http://"));
    unsetenv("http_proxy");
}

/* The last test: it closes the client. */
static void a_silent_server_is_left(void **state)
{
    struct chassis_future *closed = chassis_future_new();
    for (int closing = 0; closing < 2; closing++) {
        int fd = HEAR(.method = "GET");
        chassis_os_call(executor, closing ? close_it : cancel_it, closed);
        chassis_future_wait(future);
        assert_int_equal(r.error.code, CHASSIS_CANCELLED);
        close(fd);
    }
    chassis_future_wait(closed);
    atomic_bool stop = true;
    assert_int_equal(chassis_fetch_run(&r, &stop), CHASSIS_CANCELLED);
    r.timeout_ms = 50;
    assert_int_equal(chassis_fetch_run(&r, NULL), CHASSIS_DEADLINE_EXCEEDED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_redirect_is_an_answer),
        cmocka_unit_test(only_a_whole_answer_has_a_status),
        cmocka_unit_test(a_refusal_leaves_the_file_alone),
        cmocka_unit_test(bad_requests_are_not_sent),
        cmocka_unit_test(hosts_are_read_as_libcurl_does),
        cmocka_unit_test(loopback_gets_a_proxy_only_on_request),
        cmocka_unit_test(a_silent_server_is_left),
    };
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof at;
    listener = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(listener, (void *)&at, len) != 0 || listen(listener, 8) != 0 ||
        getsockname(listener, (void *)&at, &len) != 0 ||
        chassis_os_thread_start("test", &executor) != 0 ||
        chassis_fetch_open(executor, "test", &fetch, NULL) != 0) {
        return 1;
    }
    snprintf(url, sizeof url, "http://127.0.0.1:%u/", (unsigned)ntohs(at.sin_port));
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    chassis_os_thread_stop(executor);
    return failed;
}
