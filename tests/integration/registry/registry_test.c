#include "test.h"

#include "lib/fake.h"
#include "loop/loop.h"
#include "platform/registry.h"

static struct chassis_loop *loop;
static struct fake *blueprint;
static struct chassis_registry *registry;

static int setup(void **state)
{
    registry = NULL;
    assert_ok(chassis_loop_start("loop", &loop, NULL));
    blueprint = fake_blueprint_start();
    return 0;
}
static int teardown(void **state)
{
    chassis_registry_close(registry, 2000);
    fake_free(blueprint);
    chassis_loop_stop(loop);
    return 0;
}

static void open_registry(void)
{
    const char *entrypoint = fake_address(blueprint);
    struct chassis_error err = {0};
    struct chassis_registry_options options = {
        .entrypoints = &entrypoint,
        .n_entrypoints = 1,
        .loop = chassis_loop_executor(loop),
        .interval_ms = 100,
        .backoff_min_ms = 5,
        .backoff_max_ms = 50,
    };
    assert_ok(chassis_registry_open(&options, &registry, &err));
}

static const char *const services[] = {"a.b.C", "d.e.F"};
static void join(void)
{
    static const struct chassis_metadata_pair zone = {"zone", "7"};
    struct chassis_registration registration = {
        .name = "echo",
        .group = "examples",
        .address = "10.0.0.1:8090",
        .http_address = "10.0.0.1:8091",
        .services = services,
        .n_services = 2,
        .metadata = &zone,
        .n_metadata = 1,
        .healthy = true,
    };
    open_registry();
    assert_int_equal(chassis_registry_register(registry, &registration, NULL), 0);
}

static struct chassis_registry_status status_now(void)
{
    struct chassis_registry_status status;
    chassis_registry_status(registry, &status);
    return status;
}

static void join_and_report(unsigned times)
{
    join();
    test_wait_until(fake_messages(blueprint, "Synchronize") >= times);
}

static void a_process_registers_and_reports_who_it_is(void **state)
{
    join_and_report(3);
    assert_int_equal(strlen(fake_last(blueprint, "Initialize", "nonce")), 32);
    assert_string_equal(fake_last(blueprint, "Synchronize", "pid"), "pid-1");
    assert_string_equal(fake_last(blueprint, "Synchronize", "token"), "token-1");
    assert_contains(fake_last(blueprint, "Synchronize", "metadata"),
                    "'key':'draft.rpc_services','value':'a.b.C,d.e.F'");
    assert_string_equal(fake_last(blueprint, "Synchronize", "advertiseAddress"), "10.0.0.1:8090");
    assert_string_equal(fake_last(blueprint, "Synchronize", "healthState"), "PROCESS_HEALTHY");
    assert_string_equal(status_now().pid, "pid-1");
}

static void health_is_reported_when_it_changes(void **state)
{
    /* No report but those asked for. */
    fake_script(blueprint, "Synchronize", .reply = "{'intervalMs':60000}");
    join_and_report(1);
    chassis_registry_set_healthy(registry, false);
    test_wait_until(fake_messages(blueprint, "Synchronize") >= 2);
    assert_string_equal(fake_last(blueprint, "Synchronize", "healthState"), "PROCESS_UNHEALTHY");
}

static void leaving_is_tried_until_a_node_can(void **state)
{
    join_and_report(1);
    fake_script(blueprint, "Finalize", .code = CHASSIS_NO_QUORUM, .times = 3);
    chassis_registry_leave(registry);
    assert_true(chassis_registry_wait_left(registry, 30000));
    assert_int_equal(fake_calls(blueprint, "Finalize"), 4);
}

static void leaving_a_cluster_that_cannot_ends_with_close(void **state)
{
    join_and_report(1);
    fake_script(blueprint, "Finalize", .code = CHASSIS_NO_QUORUM);
    chassis_registry_leave(registry);
    test_wait_until(fake_calls(blueprint, "Finalize") >= 2);
    assert_false(chassis_registry_wait_left(registry, 1));
    chassis_registry_close(registry, 1);
    registry = NULL;
}

static void leaving_proves_who_leaves(void **state)
{
    join_and_report(1);
    chassis_registry_leave(registry);
    chassis_registry_close(registry, 5000);
    registry = NULL;
    assert_int_equal(fake_calls(blueprint, "Finalize"), 1);
    assert_string_equal(fake_authorization(blueprint, "Finalize"), "Bearer token-1");
}

static void a_renewed_token_is_used_from_then_on(void **state)
{
    fake_script(blueprint, "Synchronize", .reply = "{'token':{'jwt':'token-renewed'}}", .times = 1);
    join_and_report(2);
    assert_string_equal(fake_last(blueprint, "Synchronize", "token"), "token-renewed");
}

static void a_blueprint_that_forgot_us_is_told_anew(void **state)
{
    join_and_report(1);
    const char *nonce = fake_last(blueprint, "Initialize", "nonce");
    fake_script(blueprint, "Synchronize", .code = CHASSIS_UNAUTHENTICATED);
    test_wait_until(fake_calls(blueprint, "Initialize") >= 2);
    assert_string_not_equal(nonce, fake_last(blueprint, "Initialize", "nonce"));
    fake_unscript(blueprint, "Synchronize");
    unsigned reports = fake_messages(blueprint, "Synchronize");
    test_wait_until(fake_messages(blueprint, "Synchronize") >= reports + 2);
    assert_string_not_equal(fake_last(blueprint, "Synchronize", "pid"), "pid-1");
}

static void a_lost_answer_is_asked_for_with_the_same_nonce(void **state)
{
    fake_script(blueprint, "Initialize", .code = CHASSIS_UNAVAILABLE);
    join();
    test_wait_until(fake_calls(blueprint, "Initialize") >= 1);
    const char *nonce = fake_last(blueprint, "Initialize", "nonce");
    test_wait_until(fake_calls(blueprint, "Initialize") >= 3);
    assert_string_equal(nonce, fake_last(blueprint, "Initialize", "nonce"));
    fake_unscript(blueprint, "Initialize");
    test_wait_until(fake_messages(blueprint, "Synchronize") >= 1);
}

static void when_its_node_dies_it_goes_on_at_another_of_the_cluster_with_its_identity(void **state)
{
    struct fake *other = fake_blueprint_start();
    const char *view =
        fake_printf(blueprint, "{'nodes':[{'address':'%s','leadershipStatus':1},{'address':'%s'}]}",
                    fake_address(blueprint), fake_address(other));
    fake_script(blueprint, "Synchronize", .reply = view);
    fake_script(other, "Synchronize", .reply = view);
    join(); /* the other one is only known from the view */
    test_wait_until(fake_messages(blueprint, "Synchronize") >= 2);
    fake_stop(blueprint);
    test_wait_until(fake_messages(other, "Synchronize") >= 2);
    assert_string_equal(fake_last(other, "Synchronize", "pid"), "pid-1");
    assert_int_equal(fake_calls(other, "Initialize"), 0);
    fake_free(other);
}

static void a_blueprint_that_comes_back_is_found_again(void **state)
{
    join_and_report(1);
    fake_stop(blueprint);
    fake_clear_log(blueprint);
    fake_restart(blueprint);
    test_wait_until(fake_messages(blueprint, "Synchronize") >= 2);
    assert_string_equal(fake_last(blueprint, "Synchronize", "pid"), "pid-1");
}

static void a_node_that_hears_but_does_not_answer_is_left(void **state)
{
    fake_mute(blueprint, "Synchronize");
    join();
    test_wait_until(status_now().reconnects != 0); /* 1 s of silence */
    fake_unscript(blueprint, "Synchronize");
    test_wait_until(status_now().state == REGISTRY_MEMBER);
}

/* --- names --- */

struct seen {
    struct chassis_resolution *resolution;
    char endpoints[256]; /* joined by blanks */
    char why[256];
    unsigned updates;
};
static void on_update(const struct chassis_endpoint *endpoints, size_t n, const char *why,
                      void *data)
{
    struct seen *seen = data;
    fake_lock();
    seen->endpoints[0] = '\0';
    for (size_t i = 0; i < n; i++) {
        strcat(seen->endpoints, endpoints[i].address);
        strcat(seen->endpoints, " ");
    }
    snprintf(seen->why, sizeof seen->why, "%s", why);
    seen->updates++;
    fake_unlock();
}
static bool sees(struct seen *seen, const char *endpoints)
{
    bool yes;
    FAKE_LOCKED(yes = seen->updates != 0 && strcmp(seen->endpoints, endpoints) == 0);
    return yes;
}
static struct seen *resolve(void)
{
    struct chassis_resolver *resolver = chassis_registry_resolver(registry);
    struct seen *seen = test_alloc(sizeof *seen);
    assert_int_equal(resolver->start(resolver, "echo", on_update, seen, &seen->resolution, NULL),
                     0);
    return seen;
}
static void unresolve(struct seen *seen)
{
    struct chassis_resolver *resolver = chassis_registry_resolver(registry);
    resolver->stop(resolver, seen->resolution);
}
static void a_name_resolves_to_healthy_running_processes_and_follows_them(void **state)
{
    fake_blueprint_process(blueprint, "echo", "p2", "h:2", FAKE_HEALTHY);
    fake_blueprint_process(blueprint, "echo", "p1", "h:1", FAKE_HEALTHY);
    fake_blueprint_process(blueprint, "echo", "p3", "h:3", FAKE_UNHEALTHY);
    fake_blueprint_process(blueprint, "echo", "p4", "h:4", FAKE_STARTING);
    open_registry();
    struct seen *seen = resolve();
    test_wait_until(sees(seen, "h:1 h:2 "));
    fake_blueprint_process(blueprint, "echo", "p3", "h:3", FAKE_HEALTHY);
    test_wait_until(sees(seen, "h:1 h:2 h:3 "));
    fake_blueprint_remove(blueprint, "p1", "EXPIRED");
    test_wait_until(sees(seen, "h:2 h:3 "));
    fake_blueprint_remove(blueprint, "p3", NULL);
    fake_blueprint_resync(blueprint);
    test_wait_until(sees(seen, "h:2 "));
    unresolve(seen);
}

static void nobody_serving_a_name_is_said_in_words(void **state)
{
    open_registry();
    struct seen *seen = resolve();
    test_wait_until(sees(seen, ""));
    assert_string_equal(seen->why, "no healthy process of 'echo' is registered");
    unresolve(seen);
}

static void a_name_is_watched_once_however_many_ask(void **state)
{
    fake_blueprint_process(blueprint, "echo", "p1", "h:1", FAKE_HEALTHY);
    open_registry();
    struct seen *one = resolve();
    test_wait_until(sees(one, "h:1 "));
    struct seen *two = resolve();
    test_wait_until(sees(two, "h:1 "));
    assert_int_equal(fake_calls(blueprint, "ServiceDiscoveryService/Watch"), 1);
    unresolve(one);
    fake_blueprint_remove(blueprint, "p1", "LEFT");
    test_wait_until(sees(two, ""));
    assert_string_equal(one->endpoints, "h:1 "); /* not told after its stop */
    unresolve(two);
}

static void the_last_known_endpoints_outlive_blueprint(void **state)
{
    fake_blueprint_process(blueprint, "echo", "p1", "h:1", FAKE_HEALTHY);
    open_registry();
    struct seen *seen = resolve();
    test_wait_until(sees(seen, "h:1 "));
    fake_stop(blueprint);
    struct seen *late = resolve();
    test_wait_until(sees(late, "h:1 ")); /* with no Blueprint at all */
    fake_blueprint_remove(blueprint, "p1", NULL);
    fake_blueprint_process(blueprint, "echo", "p9", "h:9", FAKE_HEALTHY);
    fake_restart(blueprint);
    test_wait_until(sees(seen, "h:9 "));
    unresolve(seen);
    unresolve(late);
}

static void entrypoints_that_are_none_are_refused_in_words(void **state)
{
    const char *const wrong = "http://nowhere";
    struct chassis_error err = {0};
    struct chassis_registry_options options = {
        .entrypoints = &wrong, .n_entrypoints = 1, .loop = chassis_loop_executor(loop)};
    assert_int_equal(chassis_registry_open(&options, &registry, &err), CHASSIS_CONFIG);
    assert_string_equal(err.text, "service.entrypoint 'http://nowhere': must be http://host:port");
}

#define TEST_OF(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST_OF(a_process_registers_and_reports_who_it_is),
        TEST_OF(health_is_reported_when_it_changes),
        TEST_OF(leaving_proves_who_leaves),
        TEST_OF(leaving_is_tried_until_a_node_can),
        TEST_OF(leaving_a_cluster_that_cannot_ends_with_close),
        TEST_OF(a_renewed_token_is_used_from_then_on),
        TEST_OF(a_blueprint_that_forgot_us_is_told_anew),
        TEST_OF(a_lost_answer_is_asked_for_with_the_same_nonce),
        TEST_OF(when_its_node_dies_it_goes_on_at_another_of_the_cluster_with_its_identity),
        TEST_OF(a_blueprint_that_comes_back_is_found_again),
        TEST_OF(a_node_that_hears_but_does_not_answer_is_left),
        TEST_OF(a_name_resolves_to_healthy_running_processes_and_follows_them),
        TEST_OF(nobody_serving_a_name_is_said_in_words),
        TEST_OF(a_name_is_watched_once_however_many_ask),
        TEST_OF(the_last_known_endpoints_outlive_blueprint),
        TEST_OF(entrypoints_that_are_none_are_refused_in_words),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
