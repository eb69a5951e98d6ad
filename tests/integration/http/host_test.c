/* Who may use a listener on this machine: names in Host, pages of other sites, proxies. */
#include <chassis/route.h>

#include "rig.h"

/* Address and rights of the caller. */
static void who(struct chassis_call *call, const struct chassis_http_request *request)
{
    const struct chassis_peer *peer = chassis_call_peer(call);
    const char *body = test_printf("%.14s %d", peer->address, peer->loopback);
    chassis_http_answer(call, 200, "text/plain", V(body));
}

static const struct chassis_http_route routes[] = {
    {.method = "GET", .path = "/who", .handle = who, .never_blocks = true},
};

static void start(const char *address, const char *origin)
{
    static const char *origins[1]; /* borrowed */
    origins[0] = origin;
    struct chassis_server_options options = {.operator_loopback = true};
    assert_ok(chassis_server_new(&options, &rig.server, NULL));
    struct chassis_http_options o = {.address = address,
                                     .admin_address = "127.0.0.1:0",
                                     .routes = routes,
                                     .n_routes = 1,
                                     .origins = origins,
                                     .n_origins = origin != NULL,
                                     .plaintext_beyond_loopback = true};
    rig_start(o);
}

static void check(uint16_t port, const char *headers, int status, const char *answer)
{
    ask(port, "GET", port == rig.port ? "/who" : "/requests", headers, NULL);
    if (last.status != status ||
        (answer != NULL && strstr((char *)last.body.data, answer) == NULL)) {
        fail_msg("%s: %d %s; expected %d %s", headers, last.status, (char *)last.body.data, status,
                 answer);
    }
}

static void a_name_that_is_not_ours_is_refused_and_the_key_is_named(void **state)
{
    start("127.0.0.1:0", "http://shop.example");
    uint16_t ports[] = {rig.port, rig.admin};
    for (int i = 0; i < 2; i++) {
        check(ports[i], "Host: evil.example:8091\r\n", 403, "service.network.origins");
        check(ports[i], "Host: evil.example\r\nOrigin: http://evil.example\r\n", 403, NULL);
        check(ports[i], "Host: shop.example\r\n", 200, NULL);
        check(ports[i], "Host: localhost:1\r\n", 200, NULL);
        check(ports[i], "Host: greet.localhost\r\n", 200, NULL);
        check(ports[i], "Host: greet\r\n", 200, NULL);
        check(ports[i], "Host: 127.0.0.1:8091\r\n", 200, NULL);
        check(ports[i], "Host: [::1]:8091\r\n", 200, NULL);
    }
    /* A page can claim to be a proxy. */
    check(ports[1], "Host: evil.example\r\nX-Forwarded-For: 1.2.3.4\r\n", 403, NULL);
}

static void pages_behind_a_proxy_are_served_without_the_rights_of_this_machine(void **state)
{
    start("127.0.0.1:0", NULL);
    uint16_t port = rig.port;
    check(port, "Host: shop.example\r\nOrigin: http://shop.example\r\nX-Forwarded-For: 1.2.3.4\r\n",
          200, "ipv4:127.0.0.1");
    check(port, "Host: shop.example\r\nForwarded: for=1.2.3.4\r\n", 200, NULL);
}

static void a_route_for_all_paths_shows_only_the_pages_that_are_named(void **state)
{
    static const struct chassis_route edge[] = {{.prefix = "/api/", .prefix_rewrite = "/"},
                                                {.path = "/version"}};
    static const char visitor[] = "X-Forwarded-For: 192.0.2.1\r\n";
    assert_ok(chassis_server_new(&(struct chassis_server_options){0}, &rig.server, NULL));
    rig_start((struct chassis_http_options){.edge_routes = edge, .n_edge_routes = 2});
    expect("GET", "/metrics", visitor, NULL, 404, NULL);
    expect("GET", "/readyz", visitor, NULL, 200, "{\"status\":\"ready\"}\n");
    expect("GET", "/version", visitor, NULL, 200, NULL);
    expect("GET", "/metrics", "", NULL, 200, NULL);
}

static void every_origin_means_every_name(void **state)
{
    start("127.0.0.1:0", "*");
    check(rig.port, "Host: shop.example\r\nOrigin: http://a.example\r\n", 200, NULL);
    check(rig.admin, "Host: shop.example\r\n", 403, NULL);
}

static void a_caller_of_this_machine_is_one_on_a_listener_for_both_protocols(void **state)
{
    start("[::]:0", NULL);
    check(rig.port, "", 200, "ipv4:127.0.0.1 1");
    check(rig.port, "Host: evil.example\r\n", 403, NULL);
}

#define TEST(f) cmocka_unit_test_teardown(f, rig_stop)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_name_that_is_not_ours_is_refused_and_the_key_is_named),
        TEST(pages_behind_a_proxy_are_served_without_the_rights_of_this_machine),
        TEST(a_route_for_all_paths_shows_only_the_pages_that_are_named),
        TEST(every_origin_means_every_name),
        TEST(a_caller_of_this_machine_is_one_on_a_listener_for_both_protocols),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
