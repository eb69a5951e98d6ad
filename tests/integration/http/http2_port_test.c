/* What clients of the gRPC port rely on. */
#include "http2_rig.h"

#include <arpa/inet.h>
#include <sys/un.h>

#include "http/protocols/gzip.h"

#define EMPTY_MESSAGE chassis_view("\0\0\0\0\0", 5)

/* Before the client's first bytes. A `buffer` of 0 is the system's. */
static void use_grpc_port(int buffer)
{
    struct sockaddr_in to = {.sin_family = AF_INET,
                             .sin_port = htons(chassis_http_grpc_port(rig.http)),
                             .sin_addr = {htonl(INADDR_LOOPBACK)}};
    close(client.fd);
    client.fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_true(buffer == 0 ||
                setsockopt(client.fd, SOL_SOCKET, SO_RCVBUF, &buffer, sizeof buffer) == 0);
    assert_ok(connect(client.fd, (struct sockaddr *)&to, sizeof to));
}

static void assert_served(void)
{
    assert_int_equal(fetch("POST", SERVICE "EmptyCall", GRPC, EMPTY_MESSAGE), 200);
    assert_contains(r->headers, "grpc-status: 0\n");
    assert_int_equal(client.goaways, 0);
}

static void a_unix_socket_is_served(void **state)
{
    for (int abstract = 0; abstract < 2; abstract++) {
        struct sockaddr_un to = {.sun_family = AF_UNIX};
        const char *name = abstract ? test_printf("draft-test-%d", getpid()) : test_path("s");
        size_t len = (size_t)abstract + strlen(name);
        assert_true(len < sizeof to.sun_path);
        memcpy(to.sun_path + abstract, name, strlen(name));
        if (abstract) {
            stop(state);
        }
        START(.grpc_address = test_printf("unix%s:%s", abstract ? "-abstract" : "", name));
        close(client.fd);
        client.fd = socket(AF_UNIX, SOCK_STREAM, 0);
        assert_ok(connect(client.fd, (struct sockaddr *)&to,
                          (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len)));
        assert_served();
    }
}

static void an_unused_channel_stays_open(void **state)
{
    start_with((struct chassis_http_options){.grpc_address = "127.0.0.1:0", .idle_timeout_ms = 50},
               (struct chassis_server_options){.keepalive_ms = 20});
    use_grpc_port(0);
    for (int i = 0; i < 3; i++) { /* it outlives later connections of the HTTP port */
        struct client other;
        client_open(&other);
        test_wait_until((pump(&client), pump(&other), other.closed));
        client_close(&other);
    }
    assert_true(client.pings != 0);
    assert_served();
}

/* The whole answer is in the kernel's buffer at once, and the ping waits behind it. */
static void a_slow_download_outlives_the_ping(void **state)
{
    const nghttp2_settings_entry window = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, MIB};
    start_with((struct chassis_http_options){.grpc_address = "127.0.0.1:0"},
               (struct chassis_server_options){.keepalive_ms = 200, .keepalive_timeout_ms = 1500});
    use_grpc_port(4096);
    client.deaf = true;
    assert_ok(nghttp2_submit_settings(client.session, 0, &window, 1));
    assert_ok(nghttp2_session_set_local_window_size(client.session, 0, 0, MIB));
    begin("POST", SERVICE "UnaryCall", GRPC, chassis_view("\0\0\0\0\4\x10\xc0\x9a\x0c", 9), false);
    while (!r->answered && !client.closed) {
        pump(&client);
        poll(NULL, 0, 80); /* the rate of the link: 200 kB take about four seconds */
    }
    assert_contains(r->headers, "grpc-status: 0\n");
    assert_served();
    assert_true(client.pings != 0);
}

static void answers_use_deflate_for_a_client_without_gzip(void **state)
{
    static const char *const cases[][3] = {{"identity,deflate", "deflate", "\x78"},
                                           {"deflate, gzip", "gzip", "\x1f"}};
    START(.grpc_address = "127.0.0.1:0");
    use_grpc_port(0);
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        struct chassis_buf plain = {0};
        struct chassis_error err;
        fetch("POST", SERVICE "UnaryCall",
              test_printf(GRPC "x-compress: 1\ngrpc-accept-encoding: %s\n", cases[i][0]),
              chassis_view("\0\0\0\0\3\x10\x90\x4e", 8)); /* for 10,000 zeroes */
        assert_contains(r->headers, test_printf("grpc-encoding: %s\n", cases[i][1]));
        assert_int_equal(r->body[0], 1);
        assert_int_equal(r->body[5], cases[i][2][0]);
        assert_ok(http_inflate(chassis_view(r->body + 5, r->body_len - 5), MIB, &plain, &err));
        assert_int_equal(plain.len, 10006);
        chassis_buf_fini(&plain);
    }
}

static int stop_in_dir(void **state)
{
    stop(state);
    return test_dir_teardown(state);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_unix_socket_is_served, test_dir_setup, stop_in_dir),
        TEST(an_unused_channel_stays_open),
        TEST(a_slow_download_outlives_the_ping),
        TEST(answers_use_deflate_for_a_client_without_gzip),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
