#include "test.h"

#include <fcntl.h>
#include <unistd.h>

#include <chassis/plugin/log_sink.h>

#include "lib/fake.h"
#include "loop/loop.h"
#include "platform/registry.h"
#include "platform/routing.h"
#include "core/control_plane/networking/v1/networking.chassis.h"
#include "lib/messages.h"

static struct chassis_loop *loop;
static struct fake *blueprint, *fuse, *other_fuse;
static struct chassis_registry *registry;
static struct chassis_routing *routing;
static uint64_t interval_ms;

#define OF_ANOTHER(name) "{'name':'" name "','endpoint':{'host':'10.9.9.9','port':9}}"

static void announce_fuse(void)
{
    fake_blueprint_put(blueprint, "fuse_address",
                       fake_printf(fuse, "http://%s", fake_address(fuse)));
}

static int setup(void **state)
{
    routing = NULL;
    interval_ms = 10;
    assert_ok(chassis_loop_start("loop", &loop, NULL));
    blueprint = fake_blueprint_start();
    fuse = fake_fuse_start();
    announce_fuse();
    return 0;
}
static int teardown(void **state)
{
    chassis_routing_close(routing);
    chassis_registry_close(registry, 0);
    registry = NULL;
    fake_free(other_fuse);
    other_fuse = NULL;
    fake_free(fuse);
    fake_free(blueprint);
    chassis_loop_stop(loop);
    return 0;
}

static int open_with(const char *address, const char *entrypoint, struct chassis_error *err)
{
    struct chassis_routing_options options = {
        .name = "echo",
        .domain = "examples",
        .rpc_address = "10.0.0.1:8090",
        .http_address = "[::1]:8091",
        .address = address,
        .resolver = registry != NULL ? chassis_registry_resolver(registry) : NULL,
        .entrypoints = &entrypoint,
        .n_entrypoints = entrypoint != NULL,
        .loop = chassis_loop_executor(loop),
        .backoff_min_ms = 2,
        .backoff_max_ms = 20,
        .interval_ms = interval_ms,
    };
    return chassis_routing_open(&options, &routing, err);
}

static void open_routing(void)
{
    assert_int_equal(open_with(NULL, fake_address(blueprint), NULL), 0);
}

static void add(const struct chassis_route *route)
{
    assert_int_equal(chassis_routing_add(routing, route, NULL), 0);
}
#define ADD(...) add(&(struct chassis_route){__VA_ARGS__})

static void start_with_a_route(void)
{
    open_routing();
    ADD(.prefix = "/api/");
    chassis_routing_start(routing);
}

static bool has(const char *name)
{
    return fake_fuse_route(fuse, name)[0] != '\0';
}

static struct chassis_routing_status status_now(void)
{
    struct chassis_routing_status s;
    chassis_routing_status(routing, &s);
    return s;
}

static void assert_says(const char *name, const char *fields)
{
    test_wait_until(has(name));
    assert_string_equal(fake_fuse_route(fuse, name),
                        fake_printf(fuse, "{'name':'%s',%s}", name, fields));
}

static void a_route_goes_to_the_service_itself_under_its_domain_and_name(void **state)
{
    open_routing();
    ADD(.prefix = "/api/");
    ADD(.name = "grpc", .grpc_service = "a.B", .host = "*.example.com");
    ADD(.name = "all", .path = "/x", .methods = (const char *const[]){"GET", "PUT", NULL},
        .priority = -3, .service = "other", .prefix_rewrite = "/y", .timeout_ms = 1500,
        .retries = 2);
    ADD(.name = "there", .regex = "/[a-z]+", .address = "10.0.0.7:80", .http2 = true);
    ADD(.name = "here", .this_process = true);
    ADD(.name = "here-too", .this_process = true, .http2 = true);
    chassis_routing_start(routing);
    assert_says("examples-echo",
                "'match':{'prefix':'/api/'},'targets':[{'service':'echo','weight':1}]");
    assert_says("grpc", "'match':{'grpcMatchOptions':{'service':'a.B'},'host':'*.example.com'},"
                        "'enableHttp2':true,'targets':[{'service':'echo','weight':1}]");
    assert_says("all",
                "'match':{'path':'/x','methods':['GET','PUT']},"
                "'targets':[{'service':'other','weight':1}],'priority':-3,'prefixRewrite':'/y',"
                "'timeout':'1.500s','retry':{'on':['CONNECT_FAILURE','RESET'],'retries':2}");
    assert_says("there", "'match':{'regex':'/[a-z]+'},'endpoint':{'host':'10.0.0.7','port':80},"
                         "'enableHttp2':true");
    assert_says("here", "'match':{},'endpoint':{'host':'::1','port':8091}");
    assert_says("here-too",
                "'match':{},'endpoint':{'host':'10.0.0.1','port':8090},'enableHttp2':true");
    test_wait_until(status_now().told == 6);
    assert_int_equal(fake_calls(fuse, "AddRoute"), 6);
}

static void an_encoded_route_is_taken_as_it_is(void **state)
{
    void *message = test_message(&core__control_plane__networking__v1__route__descriptor,
                                 "{'match':{'prefix':'/encoded'},'priority':9}");
    struct chassis_buf *bytes = test_buf();
    core__control_plane__networking__v1__route__encode(message, bytes);
    open_routing();
    ADD(.name = "x", .encoded = chassis_buf_view(bytes));
    struct chassis_route broken = {.name = "y", .encoded = chassis_view("\xff\xff", 2)};
    assert_int_not_equal(chassis_routing_add(routing, &broken, NULL), 0);
    chassis_routing_start(routing);
    assert_says(
        "x",
        "'match':{'prefix':'/encoded'},'targets':[{'service':'echo','weight':1}],'priority':9");
}

static void what_contradicts_itself_is_an_error_at_boot(void **state)
{
    static const struct {
        struct chassis_route route;
        const char *says;
    } cases[] = {
        {{.name = "a", .prefix = "/", .path = "/"}, "prefix, path, regex and grpc_service"},
        {{.name = "a", .service = "x", .this_process = true}, "service, address and this_process"},
        {{.name = "a", .address = "nowhere"}, "'nowhere' is not host:port"},
        {{.name = "a", .address = "host:99999"}, "is not host:port"},
        {{.prefix = "/"}, "two routes are called 'examples-echo'"},
    };
    open_routing();
    ADD(.prefix = "/api/");
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        struct chassis_error err = {0};
        assert_int_not_equal(chassis_routing_add(routing, &cases[i].route, &err), 0);
        assert_contains(err.text, cases[i].says);
    }
    chassis_routing_close(routing);
    routing = NULL;
    struct chassis_error err = {0};
    assert_int_equal(open_with("nowhere", NULL, &err), CHASSIS_CONFIG);
    assert_int_equal(open_with(NULL, "http://nowhere", &err), CHASSIS_CONFIG);
}

static void a_fuse_that_comes_late_is_told(void **state)
{
    fake_blueprint_put(blueprint, "fuse_address", NULL);
    fake_script(fuse, "AddRoute", .code = CHASSIS_UNAVAILABLE);
    start_with_a_route();
    test_wait_until(fake_calls(blueprint, "Get") >= 3);
    assert_int_equal(fake_calls(fuse, "AddRoute"), 0);
    announce_fuse();
    test_wait_until(fake_calls(fuse, "AddRoute") >= 3);
    fake_unscript(fuse, "AddRoute");
    test_wait_until(has("examples-echo"));
    test_wait_until(status_now().attempts == 0);
}

static void a_configured_fuse_needs_no_blueprint(void **state)
{
    assert_int_equal(open_with(test_printf("http://%s", fake_address(fuse)), NULL, NULL), 0);
    ADD(.prefix = "/api/");
    chassis_routing_start(routing);
    test_wait_until(has("examples-echo"));
    assert_int_equal(fake_calls(blueprint, "Get"), 0);
    assert_string_equal(status_now().fuse, fake_address(fuse));
}

static void a_route_that_is_gone_comes_back_and_one_that_was_changed_stays(void **state)
{
    open_routing();
    ADD(.prefix = "/api/");
    ADD(.name = "changed", .prefix = "/x");
    chassis_routing_start(routing);
    test_wait_until(status_now().told == 2);
    fake_fuse_put(fuse, "changed", OF_ANOTHER("changed"));
    fake_fuse_put(fuse, "examples-echo", "");
    test_wait_until(has("examples-echo"));
    unsigned gets = fake_calls(fuse, "GetRoute");
    test_wait_until(fake_calls(fuse, "GetRoute") > gets + 4);
    assert_string_equal(fake_fuse_route(fuse, "changed"), OF_ANOTHER("changed"));
}

static void a_fuse_that_moved_is_found(void **state)
{
    start_with_a_route();
    test_wait_until(status_now().told == 1);
    struct fake *old = fuse;
    fuse = fake_fuse_start();
    announce_fuse();
    fake_free(old);
    test_wait_until(has("examples-echo"));
    assert_string_equal(status_now().fuse, fake_address(fuse));
}

static void a_refused_route_keeps_no_other_back_and_is_tried_again(void **state)
{
    fake_script(fuse, "AddRoute", .when = "'name':'bad'",
                .reply =
                    "{'code':'INVALID_REQUEST','problems':['match.regex: `(` is not closed']}");
    open_routing();
    ADD(.name = "bad", .regex = "(");
    ADD(.name = "good", .prefix = "/");
    chassis_routing_start(routing);
    test_wait_until(status_now().refused == 1 && status_now().told == 1);
    assert_true(has("good") && !has("bad"));
    fake_unscript(fuse, "AddRoute");
    test_wait_until(has("bad"));
    test_wait_until(status_now().refused == 0 && status_now().told == 2);
}

static void a_denied_route_does_not_wait_for_the_next_check(void **state)
{
    interval_ms = 3600 * 1000;
    fake_script(fuse, "AddRoute", .code = CHASSIS_PERMISSION_DENIED,
                .text = "caller 'token:echo' has no right 'write' on routes '*'");
    start_with_a_route();
    test_wait_until(status_now().refused == 1);
    fake_unscript(fuse, "AddRoute");
    test_wait_until(status_now().told == 1);
}

static void withdrawing_deletes_what_is_for_this_process_alone(void **state)
{
    open_routing();
    ADD(.prefix = "/api/");
    ADD(.name = "mine", .this_process = true);
    ADD(.name = "taken-over", .this_process = true);
    chassis_routing_start(routing);
    test_wait_until(status_now().told == 3);
    fake_fuse_put(fuse, "taken-over", OF_ANOTHER("taken-over"));
    assert_true(chassis_routing_withdraw(routing, "pid-1", 20000));
    assert_int_equal(fake_calls(fuse, "AwaitWithdrawn"), 1);
    assert_string_equal(fake_last(fuse, "AwaitWithdrawn", "pid"), "pid-1");
    assert_false(has("mine"));
    assert_true(has("taken-over") && has("examples-echo"));
    unsigned adds = fake_calls(fuse, "AddRoute");
    fake_fuse_put(fuse, "examples-echo", "");
    assert_int_equal(fake_calls(fuse, "AddRoute"), adds); /* nothing is told any more */
}

static void a_process_without_routes_withdraws_too(void **state)
{
    open_routing();
    chassis_routing_start(routing);
    assert_true(chassis_routing_withdraw(routing, "pid-2", 20000));
    assert_int_equal(fake_calls(fuse, "AddRoute"), 0);
    assert_string_equal(fake_last(fuse, "AwaitWithdrawn", "pid"), "pid-2");
}

static void without_a_fuse_nobody_waits(void **state)
{
    fake_blueprint_put(blueprint, "fuse_address", NULL);
    start_with_a_route();
    assert_false(chassis_routing_withdraw(routing, "pid-3", 60000)); /* the test's own time is up */
    assert_int_equal(fake_calls(fuse, "AwaitWithdrawn"), 0);
}

static void a_fuse_that_does_not_answer_is_not_waited_for_longer(void **state)
{
    fake_mute(fuse, "AwaitWithdrawn");
    start_with_a_route();
    test_wait_until(status_now().told == 1);
    assert_false(chassis_routing_withdraw(routing, "pid-4", 50));
}

static bool withdrawing_warns(struct fake_rule answer)
{
    const char *path = test_path("withdraw.log");
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    fake_unscript(fuse, "AwaitWithdrawn");
    fake_add_rule(fuse, "AwaitWithdrawn", answer);
    open_routing();
    chassis_routing_start(routing);
    chassis_log_set_sink(chassis_log_sink_json(fd));
    assert_false(chassis_routing_withdraw(routing, "pid-9", 60000));
    chassis_routing_close(routing);
    routing = NULL;
    chassis_log_set_sink(chassis_log_sink_json(STDERR_FILENO));
    close(fd);
    struct chassis_view log = test_read_file(path);
    return log.len != 0 && memmem(log.data, log.len, "\"warn\"", 6) != NULL;
}

static void a_fuse_that_stops_too_is_no_cause_for_a_warning(void **state)
{
    test_dir_setup(state);
    assert_false(withdrawing_warns((struct fake_rule){.reply = "{'withdrawn':false}"}));
    assert_false(withdrawing_warns((struct fake_rule){.code = CHASSIS_UNAVAILABLE}));
    assert_true(withdrawing_warns((struct fake_rule){.code = CHASSIS_DEADLINE_EXCEEDED}));
    test_dir_teardown(state);
}

static void a_mute_fuse_does_not_hold_up_closing(void **state)
{
    fake_mute(fuse, "AwaitWithdrawn");
    start_with_a_route();
    test_wait_until(status_now().told == 1);
    chassis_routing_withdraw(routing, "pid-5", 1);
    chassis_routing_close(routing);
    routing = NULL;
}

static void told_despite_faults(void *data)
{
    start_with_a_route();
    test_wait_until(status_now().told == 1);
    chassis_routing_close(routing);
    routing = NULL;
}

static void a_client_that_cannot_be_made_is_made_later(void **state)
{
    assert_int_equal(test_each_fault("routing.", told_despite_faults, NULL), 2);
}

/* --- by name --- */

/* Two Fuses are registered under `name`. The resolver lists `other_fuse` first. */
static void register_fuses(const char *name)
{
    const char *entrypoint = fake_address(blueprint);
    struct chassis_registry_options options = {.entrypoints = &entrypoint,
                                               .n_entrypoints = 1,
                                               .loop = chassis_loop_executor(loop),
                                               .interval_ms = 100};
    assert_ok(chassis_registry_open(&options, &registry, NULL));
    other_fuse = fake_fuse_start();
    fake_blueprint_process(blueprint, name, "a", fake_address(other_fuse), FAKE_HEALTHY);
    fake_blueprint_process(blueprint, name, "b", fake_address(fuse), FAKE_HEALTHY);
}

static void add_and_wait(void)
{
    ADD(.name = "mine", .this_process = true);
    chassis_routing_start(routing);
    test_wait_until(status_now().told == 1);
}

static void fuse_is_found_by_name_and_the_next_one_takes_over(void **state)
{
    fake_blueprint_put(blueprint, "fuse_address", NULL);
    register_fuses("fuse");
    open_routing();
    add_and_wait();
    assert_string_equal(status_now().fuse, fake_address(other_fuse));
    fake_stop(other_fuse); /* and stays registered */
    test_wait_until(has("mine"));
}

static void a_fuse_of_another_name_is_found_by_the_record(void **state)
{
    register_fuses("edge");
    open_routing();
    add_and_wait();
    assert_true(has("mine"));
}

static void a_configured_fuse_goes_before_the_registered_ones(void **state)
{
    register_fuses("fuse");
    assert_int_equal(open_with(fake_address(fuse), fake_address(blueprint), NULL), 0);
    add_and_wait();
    assert_true(has("mine"));
    assert_true(chassis_routing_withdraw(routing, "pid-6", 20000));
    assert_int_equal(fake_calls(other_fuse, "AwaitWithdrawn"), 0);
}

static void a_route_that_is_missed_once_is_not_added_again(void **state)
{
    fake_script(fuse, "GetRoute", .code = CHASSIS_NOT_FOUND, .times = 1);
    fake_script(fuse, "GetRoute", .code = CHASSIS_NOT_FOUND, .skip = 3, .times = 1);
    open_routing();
    add_and_wait();
    test_wait_until(fake_calls(fuse, "GetRoute") > 6);
    assert_int_equal(fake_calls(fuse, "AddRoute"), 1);
}

static void withdrawing_waits_at_every_fuse(void **state)
{
    register_fuses("fuse");
    fake_script(other_fuse, "AwaitWithdrawn", .code = CHASSIS_UNAVAILABLE);
    open_routing();
    chassis_routing_start(routing);
    assert_true(chassis_routing_withdraw(routing, "pid-7", 20000));
    assert_int_equal(fake_calls(other_fuse, "AwaitWithdrawn"), 1);
    assert_int_equal(fake_calls(fuse, "AwaitWithdrawn"), 1);
}

static void a_hung_fuse_leaves_time_for_the_next(void **state)
{
    register_fuses("fuse");
    fake_mute(other_fuse, "AddRoute");
    fake_mute(other_fuse, "AwaitWithdrawn");
    start_with_a_route();
    test_wait_until(fake_calls(other_fuse, "AddRoute") != 0);
    assert_true(chassis_routing_withdraw(routing, "pid-8", 2500));
    assert_int_equal(fake_calls(fuse, "AwaitWithdrawn"), 1);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_route_goes_to_the_service_itself_under_its_domain_and_name),
        TEST(an_encoded_route_is_taken_as_it_is),
        TEST(what_contradicts_itself_is_an_error_at_boot),
        TEST(a_fuse_that_comes_late_is_told),
        TEST(a_configured_fuse_needs_no_blueprint),
        TEST(a_route_that_is_gone_comes_back_and_one_that_was_changed_stays),
        TEST(a_fuse_that_moved_is_found),
        TEST(a_refused_route_keeps_no_other_back_and_is_tried_again),
        TEST(a_denied_route_does_not_wait_for_the_next_check),
        TEST(withdrawing_deletes_what_is_for_this_process_alone),
        TEST(a_process_without_routes_withdraws_too),
        TEST(without_a_fuse_nobody_waits),
        TEST(a_fuse_that_does_not_answer_is_not_waited_for_longer),
        TEST(a_fuse_that_stops_too_is_no_cause_for_a_warning),
        TEST(a_mute_fuse_does_not_hold_up_closing),
        TEST(a_client_that_cannot_be_made_is_made_later),
        TEST(fuse_is_found_by_name_and_the_next_one_takes_over),
        TEST(a_fuse_of_another_name_is_found_by_the_record),
        TEST(a_configured_fuse_goes_before_the_registered_ones),
        TEST(a_route_that_is_missed_once_is_not_added_again),
        TEST(withdrawing_waits_at_every_fuse),
        TEST(a_hung_fuse_leaves_time_for_the_next),
    };
    return cmocka_run_group_tests_name("routing", tests, NULL, NULL);
}
