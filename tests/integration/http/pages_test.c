/* Built-in pages and the files of a web application. */
#include "services.h"

static void health_version_and_metrics_are_pages(void **state)
{
    expect("GET", "/livez", "", NULL, 200, "{\"status\":\"alive\"}\n");
    expect("GET", "/readyz", "", NULL, 503,
           "{\"status\":\"not ready\",\"checks\":{\"store\":false}}\n");
    world.ready = true;
    expect("GET", "/readyz", "", NULL, 200, "{\"status\":\"ready\",\"checks\":{\"store\":true}}\n");
    ask(rig.port, "GET", "/version", "", NULL);
    assert_contains(last.body.data, "\"version\":\"1.2.3\"");
    ask(rig.port, "GET", "/metrics", "", NULL);
    assert_header("Content-Type", "text/plain; version=0.0.4; charset=utf-8");
    assert_contains(last.body.data, "chassis_http_requests_total{status=\"2xx\"}");
}

static void admin_pages_are_on_the_admin_address_only(void **state)
{
    expect("POST", SPEAK, JSON, "{\"input\":\"fail\"}", 400, NULL);
    assert_int_equal(ask(rig.admin, "GET", "/requests?format=json", "", NULL), 200);
    assert_contains(last.body.data, SPEAK);
    assert_contains(last.body.data, "FAILED_PRECONDITION");
    ask(rig.admin, "GET", "/requests", "", NULL);
    assert_contains(last.body.data, "no &quot;speech&quot; today");
    ask(rig.admin, "GET", "/", "", NULL);
    assert_contains(last.body.data, SPEAK);
    assert_int_equal(ask(rig.admin, "POST", SPEAK, JSON, "{}"), 404); /* no calls here */
    expect("GET", "/requests.json", "", NULL, 404, NULL);
    expect("POST", "/loglevel?level=off", JSON, "", 404, NULL);
}

static void the_log_level_can_be_changed_but_not_by_another_site(void **state)
{
    struct chassis_logger *log = chassis_log_module("some.module");
    assert_false(chassis_log_on(log, CHASSIS_LOG_TRACE));
    assert_int_equal(ask(rig.admin, "POST", "/loglevel",
                         "Content-Type: application/x-www-form-urlencoded\r\n",
                         "module=some&level=trace"),
                     200);
    assert_true(chassis_log_on(log, CHASSIS_LOG_TRACE));
    assert_int_equal(ask(rig.admin, "POST", "/loglevel?level=loud", "", ""), 400);
    assert_int_equal(
        ask(rig.admin, "POST", "/loglevel?level=off", "Origin: https://app.example\r\n", ""), 403);
    assert_true(chassis_log_on(log, CHASSIS_LOG_TRACE));
}

static void the_web_application_gets_its_files_and_its_index(void **state)
{
    expect("GET", "/main.js", "", NULL, 200, "1");
    expect("GET", "/users/42", "Accept: text/html\r\n", NULL, 200, "<h1>app</h1>");
    expect("GET", "/users/john.doe", "Accept: text/html\r\n", NULL, 200, "<h1>app</h1>");
    expect("GET", "/missing.png", "Accept: */*\r\n", NULL, 404, NULL);
    expect("GET", "/metrics", "X-Forwarded-For: 192.0.2.1\r\n", NULL, 200, "<h1>app</h1>");
    expect("GET", "/users/42", "Accept: image/png\r\n", NULL, 404, NULL);
    expect("GET", "/", "", NULL, 200, NULL);
    assert_header("Content-Type", "text/html");
    expect("GET", "/", test_printf("If-None-Match: %s\r\n", raw_header(&last, "ETag")), NULL, 304,
           "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST_OF(health_version_and_metrics_are_pages),
        TEST_OF(admin_pages_are_on_the_admin_address_only),
        TEST_OF(the_log_level_can_be_changed_but_not_by_another_site),
        TEST_OF(the_web_application_gets_its_files_and_its_index),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
