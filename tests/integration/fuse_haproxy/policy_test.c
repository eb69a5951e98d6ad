/* What routes ask for beyond matching, and what listeners speak, as the real HAProxy does it. */
#include "test.h"

#include <sys/socket.h>

#include "site.h"
#include "lib/raw_http.h"

/* The server that answers with 200, or -1. */
static int server_of(const char *path)
{
    struct lab_answer a = site_get(path);
    return a.status == 200 ? a.server : -1;
}

static int server_of_user(unsigned i)
{
    return server_of(test_printf("/?user[id]=u%u", i));
}

static void keys_stay_at_their_instance_through_reloads_and_others_coming(void **state)
{
    enum { KEYS = 60 };
    int before[KEYS], moved = 0;
    unsigned seen = 0;
    site_start(4, 3,
               route(.name = "web", .service = "web",
                     .rest = {.hash_kind = FUSE_HASH_QUERY, .hash_name = "user[id]"}));
    for (unsigned i = 0; i < KEYS; i++) {
        before[i] = server_of_user(i);
        assert_true(before[i] >= 0);
        seen |= 1u << before[i];
    }
    assert_int_equal(seen, 7); /* of all three */
    site_put(route(.name = "other", .path = "/other", .service = "web"));
    site_settle();
    lab_client_close(&site.client);
    for (unsigned i = 0; i < KEYS; i++) {
        assert_int_equal(server_of_user(i), before[i]);
    }
    site_add_instance("web", 3);
    site_settle();
    for (unsigned i = 0; i < KEYS; i++) {
        int after = server_of_user(i);
        moved += after != before[i];
        assert_true(after == before[i] || after == 3);
    }
    assert_in_range(moved, 1, KEYS / 2);
    site_remove_instance("web", 3);
    site_settle();
    for (unsigned i = 0; i < KEYS; i++) {
        assert_int_equal(server_of_user(i), before[i]);
    }
}

static void a_breaker_answers_503_beyond_its_requests(void **state)
{
    struct lab_answer a;
    site_start(4, 1,
               route(.name = "web", .service = "web",
                     .rest = {.breaker = {.set = true, .max_requests = 2}}));
    struct lab_client first = {site.client.port, -1}, second = {site.client.port, -1};
    assert_true(lab_send(&first, "GET /hold HTTP/1.1\r\nHost: any\r\n\r\n"));
    assert_true(lab_send(&second, "GET /hold HTTP/1.1\r\nHost: any\r\n\r\n"));
    test_wait_until(lab_servers_held(site.servers, 0) == 2);
    assert_int_equal(site_get("/").status, 503);
    lab_servers_release(site.servers);
    lab_receive(&first, &a);
    assert_int_equal(a.status, 200);
    lab_receive(&second, &a);
    assert_int_equal(a.status, 200);
    test_wait_until(site_get("/").status == 200);
    lab_client_close(&first);
    lab_client_close(&second);
}

static void a_route_that_retries_hides_an_instance_that_fails(void **state)
{
    site_start(4, 2, route(.name = "plain", .path = "/plain", .service = "web"));
    site_put(route(.name = "again", .path = "/again", .service = "web",
                   .rest = {.retry = {.on = 1u << 4, .retries = 3}}));
    site_settle();
    unsigned failed = 0;
    for (unsigned i = 0; i < 50; i++) {
        failed += site_get("/plain?fail=0").status == 500;
        assert_int_equal(server_of("/again?fail=0"), 1);
    }
    assert_in_range(failed, 3, 47);
}

static void no_list_of_conditions_lets_requests_fail_at_a_dead_instance(void **state)
{
    site_start(4, 2, route(.name = "plain", .path = "/0", .service = "web"));
    for (unsigned on = 1; on < 10; on++) { /* each of RetryOn alone */
        site_put(route(.name = test_printf("on-%u", on), .path = test_printf("/%u", on),
                       .service = "web", .rest = {.retry = {.on = 1u << on, .retries = 1}}));
    }
    site_settle();
    lab_servers_close(site.servers, 0);
    for (unsigned on = 0; on < 10; on++) {
        for (unsigned i = 0; i < 6; i++) {
            assert_int_equal(site_get(test_printf("/%u", on)).status, 200);
        }
    }
}

static uint64_t now_ms(void)
{
    return chassis_os_monotonic_ns() / CHASSIS_NS_PER_MS;
}

static void an_instance_with_errors_is_left_out_for_its_time(void **state)
{
    enum { EJECTION_MS = 3000 }; /* outlasts the requests */
    uint64_t ejected_ms = 0;
    site_start(4, 1,
               route(.name = "web", .service = "web",
                     .rest = {.outlier = {.set = true,
                                          .consecutive_errors = 2,
                                          .interval_ms = 100,
                                          .base_ejection_ms = EJECTION_MS,
                                          .max_ejection_percent = 50}}));
    site_add_instance("web", 1); /* by the socket: watched as well */
    site_settle();
    unsigned failed = 0;
    for (unsigned i = 0; i < 30; i++) {
        uint64_t before_ms = now_ms();
        if (site_get("/?fail=1").status == 500) {
            ejected_ms = before_ms;
            failed++;
        }
    }
    assert_in_range(failed, 2, 4);
    test_wait_until(server_of("/") == 1);
    assert_in_range(now_ms() - ejected_ms, EJECTION_MS, 10 * EJECTION_MS);
}

static void a_route_serves_while_all_its_instances_are_ejected(void **state)
{
    for (unsigned configured = 0; configured < 2; configured++) {
        site_start(
            4, configured,
            route(.name = "web", .service = "web",
                  .rest = {.outlier = {
                               .set = true, .consecutive_errors = 2, .base_ejection_ms = 600000}}));
        site_add_instance("web", 0);
        site_settle();
        for (unsigned i = 0; i < 10; i++) {
            assert_int_equal(site_get("/?fail=0").status, 500);
        }
        assert_int_equal(site_get("/").status, 200);
        site_end();
    }
}

static void instances_that_come_later_get_their_share(void **state)
{
    unsigned of[4] = {0};
    site_start(4, 1, route(.name = "web", .service = "web"));
    for (unsigned i = 1; i < 4; i++) {
        site_add_instance("web", i);
    }
    site_settle();
    for (unsigned i = 0; i < 400; i++) {
        int server = server_of("/");
        assert_in_range(server, 0, 3);
        of[server]++;
    }
    for (unsigned i = 0; i < 4; i++) {
        assert_in_range(of[i], 40, 170);
    }
}

static void a_timeout_is_answered_with_504(void **state)
{
    site_start(4, 1, route(.name = "web", .service = "web", .rest = {.timeout_ms = 100}));
    assert_int_equal(site_get("/hold").status, 504);
}

static void websockets_pass(void **state)
{
    char in[512] = "";
    site_start(4, 1, route(.name = "web", .service = "web"));
    assert_true(lab_send(&site.client, "GET /ws HTTP/1.1\r\nHost: any\r\nConnection: Upgrade\r\n"
                                       "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
                                       "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"));
    raw_read_until(site.client.fd, in, sizeof in, "\r\n\r\n");
    assert_int_equal(strncmp(in, "HTTP/1.1 101", 12), 0);
    site_put(route(.name = "other", .path = "/other", .service = "web"));
    site_settle(); /* the tunnel outlives its worker's time */
    assert_int_equal(send(site.client.fd, "hello", 5, MSG_NOSIGNAL), 5);
    assert_int_equal(recv(site.client.fd, in, 5, MSG_WAITALL), 5);
    assert_memory_equal(in, "hello", 5);
}

static void tls_listeners_speak_http2_and_http1(void **state)
{
    site_begin(1);
    assert_ok(
        test_shell("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes "
                   "-days 2 -subj /CN=site.test -addext subjectAltName=DNS:site.test "
                   "-keyout '%s/key.pem' -out '%s/cert.pem' 2>/dev/null",
                   site.dir, site.dir));
    struct fuse_secret_files secret = {.name = "site",
                                       .certificate =
                                           test_read_file(test_printf("%s/cert.pem", site.dir)),
                                       .key = test_read_file(test_printf("%s/key.pem", site.dir))};
    static const char *const secrets[] = {"site"};
    site.listener.secrets = secrets;
    site.listener.n_secrets = 1;
    site.statics.secrets = &secret;
    site.statics.n_secrets = 1;
    site_put(route(.name = "web", .host = "site.test", .service = "web"));
    site_add_instance("web", 0);
    site_open();
    static const char *const versions[] = {"1.1", "2"};
    for (unsigned i = 0; i < 2; i++) {
        assert_ok(test_shell(
            "test \"$(curl -s --noproxy '*' --http%s --cacert '%s/cert.pem' "
            "-o /dev/null -w '%%{http_version} %%{http_code}' --resolve site.test:%u:127.0.0.1 "
            "https://site.test:%u/)\" = '%s 200'",
            versions[i], site.dir, site.listener.port, site.listener.port, versions[i]));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        SITE_TEST(keys_stay_at_their_instance_through_reloads_and_others_coming),
        SITE_TEST(a_breaker_answers_503_beyond_its_requests),
        SITE_TEST(a_route_that_retries_hides_an_instance_that_fails),
        SITE_TEST(no_list_of_conditions_lets_requests_fail_at_a_dead_instance),
        SITE_TEST(an_instance_with_errors_is_left_out_for_its_time),
        cmocka_unit_test(a_route_serves_while_all_its_instances_are_ejected),
        SITE_TEST(instances_that_come_later_get_their_share),
        SITE_TEST(a_timeout_is_answered_with_504),
        SITE_TEST(websockets_pass),
        SITE_TEST(tls_listeners_speak_http2_and_http1),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
