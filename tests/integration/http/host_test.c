/* Who may use a listener on this machine: names in Host, pages of other sites, proxies. */
#include "test.h"

#include <arpa/inet.h>
#include <sys/socket.h>

#include <chassis/http_route.h>

#include "http/http.h"
#include "lib/raw_http.h"
#include "rpc/server.h"

static struct chassis_server *server;
static struct chassis_http *http;

/* Address and rights of the caller. */
static void who(struct chassis_call *call, const struct chassis_http_request *request)
{
    struct chassis_buf body = {0};
    const struct chassis_peer *peer = chassis_call_peer(call);
    chassis_buf_printf(&body, "%.14s %d", peer->address, peer->loopback);
    chassis_http_answer(call, 200, "text/plain", chassis_buf_view(&body));
    chassis_buf_fini(&body);
}

static const struct chassis_http_route routes[] = {
    {.method = "GET", .path = "/who", .handle = who, .never_blocks = true},
};

static void start(const char *address, const char *origin)
{
    static const char *origins[1]; /* borrowed */
    origins[0] = origin;
    struct chassis_error err = {0};
    struct chassis_server_options options = {.operator_loopback = true};
    assert_int_equal(chassis_server_new(&options, &server, &err), 0);
    assert_int_equal(chassis_server_start(server, &err), 0);
    struct chassis_http_options o = {.address = address,
                                     .admin_address = "127.0.0.1:0",
                                     .server = server,
                                     .routes = routes,
                                     .n_routes = 1,
                                     .origins = origins,
                                     .n_origins = origin != NULL,
                                     .plaintext_beyond_loopback = true};
    assert_int_equal(chassis_http_start(&o, &http, &err), 0);
}

static int stop(void **state)
{
    chassis_http_quiesce(http, 0);
    chassis_server_drain(server, 2000);
    chassis_http_stop(http);
    chassis_server_free(server);
    return 0;
}

static void expect(uint16_t port, const char *headers, int status, const char *answer)
{
    struct raw_answer a;
    raw_call(port, "GET", port == chassis_http_port(http) ? "/who" : "/requests", headers, NULL,
             &a);
    if (a.status != status || (answer != NULL && strstr((char *)a.body.data, answer) == NULL)) {
        fail_msg("%s: %d %s; expected %d %s", headers, a.status, (char *)a.body.data, status,
                 answer);
    }
    raw_free(&a);
}

static void a_name_that_is_not_ours_is_refused_and_the_key_is_named(void **state)
{
    start("127.0.0.1:0", "http://shop.example");
    uint16_t ports[] = {chassis_http_port(http), chassis_http_admin_port(http)};
    for (int i = 0; i < 2; i++) {
        expect(ports[i], "Host: evil.example:8091\r\n", 403, "service.network.origins");
        expect(ports[i], "Host: evil.example\r\nOrigin: http://evil.example\r\n", 403, NULL);
        expect(ports[i], "Host: shop.example\r\n", 200, NULL);
        expect(ports[i], "Host: localhost:1\r\n", 200, NULL);
        expect(ports[i], "Host: greet.localhost\r\n", 200, NULL);
        expect(ports[i], "Host: greet\r\n", 200, NULL);
        expect(ports[i], "Host: 127.0.0.1:8091\r\n", 200, NULL);
        expect(ports[i], "Host: [::1]:8091\r\n", 200, NULL);
    }
    /* A page can claim to be a proxy. */
    expect(ports[1], "Host: evil.example\r\nX-Forwarded-For: 1.2.3.4\r\n", 403, NULL);
}

static void pages_behind_a_proxy_are_served_without_the_rights_of_this_machine(void **state)
{
    start("127.0.0.1:0", NULL);
    uint16_t port = chassis_http_port(http);
    expect(port,
           "Host: shop.example\r\nOrigin: http://shop.example\r\nX-Forwarded-For: 1.2.3.4\r\n", 200,
           "ipv4:127.0.0.1");
    expect(port, "Host: shop.example\r\nForwarded: for=1.2.3.4\r\n", 200, NULL);
}

static void every_origin_means_every_name(void **state)
{
    start("127.0.0.1:0", "*");
    expect(chassis_http_port(http), "Host: shop.example\r\nOrigin: http://a.example\r\n", 200,
           NULL);
    expect(chassis_http_admin_port(http), "Host: shop.example\r\n", 403, NULL);
}

static void a_caller_of_this_machine_is_one_on_a_listener_for_both_protocols(void **state)
{
    start("[::]:0", NULL);
    expect(chassis_http_port(http), "", 200, "ipv4:127.0.0.1 1");
    expect(chassis_http_port(http), "Host: evil.example\r\n", 403, NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(a_name_that_is_not_ours_is_refused_and_the_key_is_named, stop),
        cmocka_unit_test_teardown(
            pages_behind_a_proxy_are_served_without_the_rights_of_this_machine, stop),
        cmocka_unit_test_teardown(every_origin_means_every_name, stop),
        cmocka_unit_test_teardown(a_caller_of_this_machine_is_one_on_a_listener_for_both_protocols,
                                  stop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
