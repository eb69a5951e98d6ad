/* A session against a server that sends three numbers on every stream and then ends it. */
#include "rpc/client/session.h"

#include <stdatomic.h>

#include "core/registry/key_value/v1/key_value.chassis.h"
#include "loop/loop.h"
#include "rpc/client/resolver.h"
#include "lib/serve.h"
#include "test.h"

#define KV(name)      Core__Registry__KeyValue__V1__##name
#define KV_INIT(name) CORE__REGISTRY__KEY_VALUE__V1__##name##__INIT

static struct rig {
    struct chassis_loop *loop;
    struct chassis_server *server;
    struct chassis_http *http;
    struct chassis_client *client;
    struct session *session; /* freed at its stop, so that sanitizers see a late callback */
    char trace[512];
    unsigned losses, losses_max;
    uint64_t longest_pause_ns;
    int code;
    atomic_bool stopped, get_arrived, get_cancelled;
} rig;

static void serve_watch(struct chassis_call *call, const KV(WatchRequest) * req)
{
    KV(WatchResponse) res = KV_INIT(WATCH_RESPONSE);
    for (res.revision = 1; res.revision <= 3; res.revision++) {
        chassis_call_send(call, &res);
    }
    chassis_call_finish(call);
}

static void on_get_cancelled(struct chassis_call *call, void *data)
{
    rig.get_cancelled = true;
    chassis_call_fail(call, CHASSIS_CANCELLED, "cancelled");
}

static void serve_get(struct chassis_call *call, const KV(GetRequest) * req)
{
    rig.get_arrived = true;
    chassis_call_on_cancel(call, on_get_cancelled, NULL);
}

static int setup(void **state)
{
    static const struct key_value_handlers handlers = {.get = serve_get, .watch = serve_watch};
    struct chassis_server_options server = {0};
    char target[64];
    rig = (struct rig){0};
    assert_int_equal(chassis_loop_start("loop", &rig.loop, NULL), 0);
    assert_int_equal(chassis_server_new(&server, &rig.server, NULL), 0);
    assert_int_equal(chassis_server_add(rig.server, key_value_service(&handlers, NULL), NULL), 0);
    assert_int_equal(serve_grpc(rig.server, "127.0.0.1:0", &rig.http, NULL), 0);
    snprintf(target, sizeof target, "127.0.0.1:%u", chassis_http_grpc_port(rig.http));
    struct chassis_client_options client = {
        .target = target, .executor = chassis_loop_executor(rig.loop), .timeout_ms = 600000};
    return chassis_client_new(&client, &rig.client, NULL);
}

static int teardown(void **state)
{
    serve_end(rig.server, rig.http, 0);
    chassis_loop_stop(rig.loop);
    return 0;
}

static void note(const char *what, uint64_t number)
{
    size_t n = strlen(rig.trace);
    snprintf(rig.trace + n, sizeof rig.trace - n, "%s%u ", what, (unsigned)number);
}

static int start_on_loop(void *data)
{
    session_start(rig.session);
    return 0;
}

static int stop_on_loop(void *data)
{
    session_stop(rig.session);
    free(rig.session);
    rig.stopped = true;
    return 0;
}

static void on_lost(void *data, int code, const char *text)
{
    note("lost", rig.session->backoff.attempts);
    rig.code = code;
    if (rig.session->pause_ns > rig.longest_pause_ns) {
        rig.longest_pause_ns = rig.session->pause_ns;
    }
    if (++rig.losses == rig.losses_max) {
        stop_on_loop(NULL);
    }
}

static void start(void (*connect)(void *), void (*message)(void *, const void *), unsigned losses)
{
    static struct session_ops ops;
    ops = (struct session_ops){.connect = connect, .message = message, .lost = on_lost};
    rig.losses_max = losses;
    rig.session = malloc(sizeof *rig.session);
    *rig.session = (struct session){.client = rig.client,
                                    .executor = chassis_loop_executor(rig.loop),
                                    .ops = &ops,
                                    .backoff = {.min_ms = 1, .max_ms = 8}};
    chassis_loop_call(rig.loop, start_on_loop, NULL);
}

/* The whole trace: freeing the client waits for its last callbacks. */
static const char *trace(void)
{
    test_wait_until(rig.stopped);
    chassis_client_free(rig.client);
    return rig.trace;
}

static void open_watch(void *data)
{
    KV(WatchRequest) req = KV_INIT(WATCH_REQUEST);
    if (session_open(rig.session, &key_value_watch_method, &req)) {
        note("open", rig.session->generation);
    }
}

static void take(void *data, const void *message)
{
    note("", ((const KV(WatchResponse) *)message)->revision);
}

static void a_stream_that_ends_is_opened_again(void **state)
{
    start(open_watch, take, 2);
    assert_string_equal(trace(), "open1 1 2 3 lost1 open2 1 2 3 lost2 ");
    assert_int_equal(rig.code, CHASSIS_UNAVAILABLE);
}

static void succeed(void *data, const void *message)
{
    session_succeeded(rig.session);
}

static void success_resets_the_back_off(void **state)
{
    start(open_watch, succeed, 2);
    assert_string_equal(trace(), "open1 lost1 open2 lost1 ");
}

static void take_and_fail(void *data, const void *message)
{
    take(data, message);
    session_fail(rig.session, CHASSIS_ABORTED, "enough");
}

static void nothing_of_a_failed_attempt_is_delivered(void **state)
{
    start(open_watch, take_and_fail, 3);
    assert_string_equal(trace(), "open1 1 lost1 open2 1 lost2 open3 1 lost3 ");
    assert_int_equal(rig.code, CHASSIS_ABORTED);
}

static void on_reply(const struct chassis_reply *reply, void *data)
{
    note("reply", reply->code == CHASSIS_UNIMPLEMENTED);
    open_watch(data);
}

static void call_list(void *data)
{
    KV(ListRequest) req = KV_INIT(LIST_REQUEST);
    session_call(rig.session, &key_value_list_method, &req, NULL, on_reply);
}

static void every_attempt_repeats_its_calls(void **state)
{
    start(call_list, succeed, 2);
    assert_string_equal(trace(), "reply1 open1 lost1 reply1 open2 lost1 ");
}

static void call_get(void *data)
{
    KV(GetRequest) req = KV_INIT(GET_REQUEST);
    session_call(rig.session, &key_value_get_method, &req, NULL, on_reply);
}

static void stopping_cancels_a_call_and_drops_its_reply(void **state)
{
    start(call_get, take, 1);
    test_wait_until(rig.get_arrived);
    chassis_loop_call(rig.loop, stop_on_loop, NULL);
    test_wait_until(rig.get_cancelled);
    assert_string_equal(trace(), "");
}

static int resolve_to_nothing(struct chassis_resolver *resolver, const char *name,
                              chassis_endpoints_cb update, void *data,
                              struct chassis_resolution **ret_resolution, struct chassis_error *err)
{
    update(NULL, 0, "nobody", data);
    return 0;
}

static void pauses_grow_to_their_limit_while_no_stream_can_be_opened(void **state)
{
    struct chassis_resolver resolver = {.start = resolve_to_nothing};
    struct chassis_client_options client = {
        .target = "draft:///x", .resolver = &resolver, .executor = chassis_loop_executor(rig.loop)};
    chassis_client_free(rig.client);
    assert_int_equal(chassis_client_new(&client, &rig.client, NULL), 0);
    start(open_watch, take, 40);
    assert_null(strstr(trace(), "open"));
    assert_in_range(rig.longest_pause_ns, 2 * CHASSIS_NS_PER_MS, 8 * CHASSIS_NS_PER_MS);
}

static void lack_a_token(void *data)
{
    rig.session->log = chassis_log_module("test");
    rig.session->token_attempts = 2;
    note("logged", rig.session->logged_code != 0);
    session_fail(rig.session, CHASSIS_UNAUTHENTICATED, "no token");
}

static void a_missing_token_is_logged_only_if_it_lasts(void **state)
{
    start(lack_a_token, take, 4);
    assert_string_equal(trace(), "logged0 lost1 logged0 lost2 logged0 lost3 logged1 lost4 ");
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_stream_that_ends_is_opened_again),
        TEST(success_resets_the_back_off),
        TEST(nothing_of_a_failed_attempt_is_delivered),
        TEST(every_attempt_repeats_its_calls),
        TEST(stopping_cancels_a_call_and_drops_its_reply),
        TEST(pauses_grow_to_their_limit_while_no_stream_can_be_opened),
        TEST(a_missing_token_is_logged_only_if_it_lasts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
