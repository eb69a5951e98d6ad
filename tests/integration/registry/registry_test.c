#include "test.h"

#include <pthread.h>

#include "lib/fake.h"
#include "loop/loop.h"
#include "platform/registry.h"

static struct chassis_loop *loop;
static struct fake *blueprint;
static struct chassis_registry *registry;

static int setup(void **state)
{
    registry = NULL;
    assert_int_equal(chassis_loop_start("loop", &loop, NULL), 0);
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
    assert_int_equal(chassis_registry_open(&options, &registry, &err), 0);
}

static const char *const services[] = {"a.b.C", "d.e.F"};
static void do_register(void)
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
    assert_int_equal(chassis_registry_register(registry, &registration, NULL), 0);
}

static void a_process_registers_and_reports_who_it_is(void **state)
{
    open_registry();
    do_register();
    test_wait_until(fake_messages(blueprint, "Synchronize") >= 3);
    assert_int_equal(strlen(fake_last(blueprint, "Initialize", "nonce")), 32);
    assert_string_equal(fake_last(blueprint, "Synchronize", "pid"), "pid-1");
    assert_string_equal(fake_last(blueprint, "Synchronize", "token"), "token-1");
    assert_non_null(strstr(fake_last(blueprint, "Synchronize", "metadata"),
                           "'key':'draft.rpc_services','value':'a.b.C,d.e.F'"));
    assert_string_equal(fake_last(blueprint, "Synchronize", "advertiseAddress"), "10.0.0.1:8090");
    assert_string_equal(fake_last(blueprint, "Synchronize", "healthState"), "PROCESS_HEALTHY");
    struct chassis_registry_status status;
    chassis_registry_status(registry, &status);
    assert_string_equal(status.pid, "pid-1");
}

static void health_is_reported_when_it_changes(void **state)
{
    /* No report but those asked for. */
    fake_script(blueprint, "Synchronize", .reply = "{'intervalMs':60000}");
    open_registry();
    do_register();
    test_wait_until(fake_messages(blueprint, "Synchronize") >= 1);
    chassis_registry_set_healthy(registry, false);
    test_wait_until(fake_messages(blueprint, "Synchronize") >= 2);
    assert_string_equal(fake_last(blueprint, "Synchronize", "healthState"), "PROCESS_UNHEALTHY");
}

static void leaving_is_tried_until_a_node_can(void **state)
{
    open_registry();
    do_register();
    test_wait_until(fake_messages(blueprint, "Synchronize") >= 1);
    fake_script(blueprint, "Finalize", .code = CHASSIS_NO_QUORUM, .times = 3);
    chassis_registry_leave(registry);
    assert_true(chassis_registry_wait_left(registry, 30000));
    assert_int_equal(fake_calls(blueprint, "Finalize"), 4);
}

static void leaving_a_cluster_that_cannot_ends_with_close(void **state)
{
    open_registry();
    do_register();
    test_wait_until(fake_messages(blueprint, "Synchronize") >= 1);
    fake_script(blueprint, "Finalize", .code = CHASSIS_NO_QUORUM);
    chassis_registry_leave(registry);
    test_wait_until(fake_calls(blueprint, "Finalize") >= 2);
    assert_false(chassis_registry_wait_left(registry, 1));
    chassis_registry_close(registry, 1);
    registry = NULL;
}

static void leaving_proves_who_leaves(void **state)
{
    open_registry();
    do_register();
    test_wait_until(fake_messages(blueprint, "Synchronize") >= 1);
    chassis_registry_leave(registry);
    chassis_registry_close(registry, 5000);
    registry = NULL;
    assert_int_equal(fake_calls(blueprint, "Finalize"), 1);
    assert_string_equal(fake_authorization(blueprint, "Finalize"), "Bearer token-1");
}

static void a_renewed_token_is_used_from_then_on(void **state)
{
    open_registry();
    fake_script(blueprint, "Synchronize", .reply = "{'token':{'jwt':'token-renewed'}}", .times = 1);
    do_register();
    test_wait_until(fake_messages(blueprint, "Synchronize") >= 2);
    assert_string_equal(fake_last(blueprint, "Synchronize", "token"), "token-renewed");
}

static void a_blueprint_that_forgot_us_is_told_anew(void **state)
{
    open_registry();
    do_register();
    test_wait_until(fake_messages(blueprint, "Synchronize") >= 1);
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
    open_registry();
    do_register();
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
    open_registry(); /* the other one is only known from the view */
    do_register();
    test_wait_until(fake_messages(blueprint, "Synchronize") >= 2);
    fake_stop(blueprint);
    test_wait_until(fake_messages(other, "Synchronize") >= 2);
    assert_string_equal(fake_last(other, "Synchronize", "pid"), "pid-1");
    assert_int_equal(fake_calls(other, "Initialize"), 0);
    fake_free(other);
}

static void a_blueprint_that_comes_back_is_found_again(void **state)
{
    open_registry();
    do_register();
    test_wait_until(fake_messages(blueprint, "Synchronize") >= 1);
    fake_stop(blueprint);
    fake_clear_log(blueprint);
    fake_restart(blueprint);
    test_wait_until(fake_messages(blueprint, "Synchronize") >= 2);
    assert_string_equal(fake_last(blueprint, "Synchronize", "pid"), "pid-1");
}

static void a_node_that_hears_but_does_not_answer_is_left(void **state)
{
    fake_mute(blueprint, "Synchronize");
    open_registry();
    do_register();
    struct chassis_registry_status status = {0};
    while (status.reconnects == 0) { /* 1 s of silence */
        chassis_registry_status(registry, &status);
        sched_yield();
    }
    fake_unscript(blueprint, "Synchronize");
    while (status.state != REGISTRY_MEMBER) {
        chassis_registry_status(registry, &status);
        sched_yield();
    }
}

/* --- names --- */

struct seen {
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    char endpoints[256]; /* joined by blanks */
    char why[256];
    unsigned updates;
};
static void on_update(const struct chassis_endpoint *endpoints, size_t n, const char *why,
                      void *data)
{
    struct seen *seen = data;
    pthread_mutex_lock(&seen->mutex);
    seen->endpoints[0] = '\0';
    for (size_t i = 0; i < n; i++) {
        strcat(seen->endpoints, endpoints[i].address);
        strcat(seen->endpoints, " ");
    }
    snprintf(seen->why, sizeof seen->why, "%s", why);
    seen->updates++;
    pthread_cond_broadcast(&seen->changed);
    pthread_mutex_unlock(&seen->mutex);
}
static void seen_init(struct seen *seen)
{
    memset(seen, 0, sizeof *seen);
    pthread_mutex_init(&seen->mutex, NULL);
    pthread_cond_init(&seen->changed, NULL);
}
static void seen_wait(struct seen *seen, const char *endpoints)
{
    pthread_mutex_lock(&seen->mutex);
    while (seen->updates == 0 || strcmp(seen->endpoints, endpoints) != 0) {
        pthread_cond_wait(&seen->changed, &seen->mutex);
    }
    pthread_mutex_unlock(&seen->mutex);
}
static struct chassis_resolution *resolve(struct seen *seen)
{
    struct chassis_resolver *resolver = chassis_registry_resolver(registry);
    struct chassis_resolution *resolution = NULL;
    seen_init(seen);
    assert_int_equal(resolver->start(resolver, "echo", on_update, seen, &resolution, NULL), 0);
    return resolution;
}
static void unresolve(struct chassis_resolution *resolution)
{
    struct chassis_resolver *resolver = chassis_registry_resolver(registry);
    resolver->stop(resolver, resolution);
}
static void a_name_resolves_to_healthy_running_processes_and_follows_them(void **state)
{
    struct seen seen;
    fake_blueprint_process(blueprint, "echo", "p2", "h:2", FAKE_HEALTHY);
    fake_blueprint_process(blueprint, "echo", "p1", "h:1", FAKE_HEALTHY);
    fake_blueprint_process(blueprint, "echo", "p3", "h:3", FAKE_UNHEALTHY);
    fake_blueprint_process(blueprint, "echo", "p4", "h:4", FAKE_STARTING);
    open_registry();
    struct chassis_resolution *resolution = resolve(&seen);
    seen_wait(&seen, "h:1 h:2 ");
    fake_blueprint_process(blueprint, "echo", "p3", "h:3", FAKE_HEALTHY);
    seen_wait(&seen, "h:1 h:2 h:3 ");
    fake_blueprint_remove(blueprint, "p1", "EXPIRED");
    seen_wait(&seen, "h:2 h:3 ");
    fake_blueprint_remove(blueprint, "p3", NULL);
    fake_blueprint_resync(blueprint);
    seen_wait(&seen, "h:2 ");
    unresolve(resolution);
}

static void nobody_serving_a_name_is_said_in_words(void **state)
{
    struct seen seen;
    open_registry();
    struct chassis_resolution *resolution = resolve(&seen);
    seen_wait(&seen, "");
    assert_string_equal(seen.why, "no healthy process of 'echo' is registered");
    unresolve(resolution);
}

static void a_name_is_watched_once_however_many_ask(void **state)
{
    struct seen one, two;
    fake_blueprint_process(blueprint, "echo", "p1", "h:1", FAKE_HEALTHY);
    open_registry();
    struct chassis_resolution *first = resolve(&one), *second;
    seen_wait(&one, "h:1 ");
    second = resolve(&two);
    seen_wait(&two, "h:1 ");
    assert_int_equal(fake_calls(blueprint, "ServiceDiscoveryService/Watch"), 1);
    unresolve(first);
    fake_blueprint_remove(blueprint, "p1", "LEFT");
    seen_wait(&two, "");
    assert_string_equal(one.endpoints, "h:1 "); /* not told after its stop */
    unresolve(second);
}

static void the_last_known_endpoints_outlive_blueprint(void **state)
{
    struct seen seen, late;
    fake_blueprint_process(blueprint, "echo", "p1", "h:1", FAKE_HEALTHY);
    open_registry();
    struct chassis_resolution *resolution = resolve(&seen);
    seen_wait(&seen, "h:1 ");
    fake_stop(blueprint);
    struct chassis_resolution *second = resolve(&late);
    seen_wait(&late, "h:1 "); /* with no Blueprint at all */
    fake_blueprint_remove(blueprint, "p1", NULL);
    fake_blueprint_process(blueprint, "echo", "p9", "h:9", FAKE_HEALTHY);
    fake_restart(blueprint);
    seen_wait(&seen, "h:9 ");
    unresolve(resolution);
    unresolve(second);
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
