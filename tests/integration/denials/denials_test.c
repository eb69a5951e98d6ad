/* The check `access_denied` names each kind of lasting work that the rules refuse, until it is allowed. */
#include "rpc/client/denials.h"

#include <stdatomic.h>

#include <chassis/plugin/broker.h>

#include "lib/fake.h"
#include "loop/loop.h"
#include "platform/registry.h"
#include "platform/routing.h"
#include "test.h"

#define DENIAL "caller 'service:echo' has no right 'x' on streams 'y'"

static struct chassis_loop *loop;
static struct fake *server;
static struct chassis_registry *registry;
static struct chassis_routing *routing;
static struct chassis_broker *broker;
static atomic_bool works;

static int setup(void **state)
{
    works = false;
    return chassis_loop_start("loop", &loop, NULL);
}

static int teardown(void **state)
{
    if (broker != NULL) {
        broker->ops->close(broker, 2000);
    }
    chassis_routing_close(routing);
    chassis_registry_close(registry, 0);
    fake_free(server);
    chassis_loop_stop(loop);
    broker = NULL, routing = NULL, registry = NULL, server = NULL;
    return 0;
}

static bool says(const char *expected)
{
    struct chassis_buf text = {0};
    rpc_denials_describe(&text);
    bool equal = chassis_view_eq(chassis_buf_view(&text), chassis_view_str(expected));
    chassis_buf_fini(&text);
    return equal;
}

static void deny(struct fake *fake, const char *method)
{
    server = fake;
    fake_script(server, method, .code = CHASSIS_PERMISSION_DENIED, .text = DENIAL);
}

static void allow(const char *method)
{
    test_wait_until(says(DENIAL));
    fake_unscript(server, method);
}

/* ---- Blueprint ---- */

static void open_registry(void)
{
    const char *entrypoint = fake_address(server);
    const struct chassis_registry_options options = {.entrypoints = &entrypoint,
                                                     .n_entrypoints = 1,
                                                     .interval_ms = 100,
                                                     .loop = chassis_loop_executor(loop),
                                                     .backoff_min_ms = 5,
                                                     .backoff_max_ms = 50};
    assert_ok(chassis_registry_open(&options, &registry, NULL));
}

static bool is_member(void)
{
    struct chassis_registry_status status;
    chassis_registry_status(registry, &status);
    return status.state == REGISTRY_MEMBER;
}

static void register_once_allowed(void)
{
    const struct chassis_registration echo = {.name = "echo", .address = "10.0.0.1:8090"};
    open_registry();
    assert_ok(chassis_registry_register(registry, &echo, NULL));
    allow("Initialize");
    test_wait_until(is_member());
    assert_true(says(""));
}

static void a_registration(void **state)
{
    deny(fake_blueprint_start(), "Initialize");
    register_once_allowed();
}

static void a_registration_whose_token_does_not_hold(void **state)
{
    server = fake_blueprint_start();
    fake_script(server, "Initialize", .code = CHASSIS_UNAUTHENTICATED, .text = DENIAL);
    register_once_allowed();
}

/* ---- Fuse ---- */

static struct chassis_routing_status routing_status(void)
{
    struct chassis_routing_status status;
    chassis_routing_status(routing, &status);
    return status;
}

static void declare_a_route(void)
{
    const struct chassis_routing_options options = {.name = "echo",
                                                    .domain = "examples",
                                                    .rpc_address = "10.0.0.1:8090",
                                                    .http_address = "10.0.0.1:8091",
                                                    .address = fake_address(server),
                                                    .loop = chassis_loop_executor(loop),
                                                    .backoff_min_ms = 5,
                                                    .backoff_max_ms = 50,
                                                    .interval_ms = 10};
    assert_ok(chassis_routing_open(&options, &routing, NULL));
    assert_ok(chassis_routing_add(routing, &(struct chassis_route){.prefix = "/"}, NULL));
    chassis_routing_start(routing);
}

static void adding_a_route(void **state)
{
    deny(fake_fuse_start(), "AddRoute");
    declare_a_route();
    allow("AddRoute");
    test_wait_until(routing_status().told == 1);
    assert_true(says(""));
}

static void looking_whether_a_route_is_there(void **state)
{
    deny(fake_fuse_start(), "GetRoute");
    declare_a_route();
    allow("GetRoute");
    unsigned calls = fake_calls(server, "GetRoute");
    test_wait_until(fake_calls(server, "GetRoute") > calls + 1);
    assert_true(says(""));
}

/* ---- Catalyst ---- */

static void open_broker(void)
{
    const struct chassis_broker_options options = {
        .url = fake_printf(server, "http://%s", fake_address(server)),
        .service = "echo",
        .loop = chassis_loop_executor(loop),
        .workers = chassis_loop_executor(loop),
        .backoff_min_ms = 5,
        .backoff_max_ms = 50};
    assert_ok(chassis_broker_catalyst.open(&options, &broker, NULL));
}

static void on_published(int status, const char *text, void *data)
{
    works = status == 0;
}

static void publishing(void **state)
{
    deny(fake_catalyst_start(), "PublishStream");
    open_broker();
    assert_ok(chassis_publish(broker, &(struct chassis_event){.type = chassis_view_str("t")}, NULL,
                              on_published, NULL, NULL));
    allow("PublishStream");
    test_wait_until(works);
    assert_true(says(""));
}

static int on_event(const struct chassis_event *event, void *data)
{
    works = true;
    return 0;
}

static void consume_once_allowed(const char *method, const char *group)
{
    struct chassis_subscription *subscription;
    const struct chassis_subscribe_options options = {.group = group, .earliest = true};
    deny(fake_catalyst_start(), method);
    fake_catalyst_add(server, "/test", "t", "x");
    open_broker();
    assert_ok(chassis_subscribe(broker, "t", &options, on_event, NULL, &subscription, NULL));
    allow(method);
    test_wait_until(works);
    assert_true(says(""));
}

static void a_subscription(void **state)
{
    consume_once_allowed("Subscribe", NULL);
}

static void a_member_of_a_group(void **state)
{
    consume_once_allowed("Join", "g");
}

/* ---- the list ---- */

static void only_the_refusal_of_a_right_counts(void **state)
{
    assert_true(rpc_is_denial(CHASSIS_PERMISSION_DENIED, DENIAL));
    assert_false(rpc_is_denial(CHASSIS_PERMISSION_DENIED, "this needs an operator") ||
                 rpc_is_denial(CHASSIS_UNAVAILABLE, DENIAL));
}

static void each_text_is_told_once_and_few_are_kept(void **state)
{
    const char owners[] = "abbcdefghi";
    for (const char *owner = owners; *owner != '\0'; owner++) {
        rpc_denial_note(owner, test_printf("%c", *owner), 3600 * CHASSIS_NS_PER_S);
    }
    assert_true(says("a; b; c; d; e; f; g"));
    rpc_denial_note(owners, test_printf("%254s\xc3\xa4", ""), 3600 * CHASSIS_NS_PER_S);
    for (const char *owner = owners + 1; *owner != '\0'; owner++) {
        rpc_denial_end(owner);
    }
    assert_true(says(test_printf("%254s", "")));
    assert_true(rpc_denial_lasts(owners) && !rpc_denial_lasts(owners + 1));
    rpc_denial_end(owners);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_registration),
        TEST(a_registration_whose_token_does_not_hold),
        TEST(adding_a_route),
        TEST(looking_whether_a_route_is_there),
        TEST(publishing),
        TEST(a_subscription),
        TEST(a_member_of_a_group),
        TEST(only_the_refusal_of_a_right_counts),
        TEST(each_text_is_told_once_and_few_are_kept),
    };
    return cmocka_run_group_tests_name("denials", tests, NULL, NULL);
}
