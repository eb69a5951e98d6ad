/* Blocking calls that are sent and woken together: callers ──▶ front ──tunnel──▶ back.
 * Deadlines are an hour unless a test sets one, so a lost wake-up hangs. */
#include "rig.h"

#include <chassis/fanout.h>
#include <google/protobuf/wrappers.pb-c.h>

#include "lib/serve.h"
#include "rpc/client/client_call.h"
#include "tunnel.h"

enum { HOUR_MS = 3600 * 1000, CALLERS = 24, HELD = 500, PATIENT = 1000 };

typedef Google__Protobuf__UInt32Value Number;

static struct rig front, back;
static struct tunnel tunnel;
static struct chassis_client *onward;
static atomic_uint failed, in_flight_peak;

#define NUMBER ((const void *)&google__protobuf__uint32_value__descriptor)
#define METHOD(n)                                                                                  \
    {                                                                                              \
        .name = (n), .path = "/t.T/" n, .service = "t.T", .request = NUMBER, .response = NUMBER    \
    }
static const struct chassis_method echo = METHOD("Echo"), relay = METHOD("Relay"),
                                   hold = METHOD("Hold"), work = METHOD("Work"),
                                   lag = METHOD("Lag"), busy = METHOD("Busy");

/* Sends the numbers from `first` on. A wrong answer is CHASSIS_DATA_LOSS. */
static int fan_out(struct chassis_client *client, const struct chassis_method *method,
                   unsigned first, unsigned n, uint64_t timeout_ms)
{
    const struct chassis_call_options options = {.timeout_ms = timeout_ms};
    struct chassis_fanout fanout = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 8 << 20);
    Number ask = GOOGLE__PROTOBUF__UINT32_VALUE__INIT;
    void **answers = chassis_arena_zalloc(&arena, n * sizeof *answers);
    ask.value = first;
    for (unsigned i = 0; n > 1 && i < n; i++, ask.value++) {
        chassis_fanout_add(&fanout, method, client, &ask, &options, &arena, &answers[i], NULL);
    }
    int rc = n > 1
                 ? chassis_fanout_run(&fanout, NULL)
                 : chassis_client_call_sync(client, method, &ask, &options, &arena, answers, NULL);
    for (unsigned i = 0; i < n; i++) {
        const Number *answer = answers[i];
        if (answer != NULL ? answer->value != first + i : rc == 0) {
            rc = CHASSIS_DATA_LOSS;
        }
    }
    chassis_arena_fini(&arena);
    return rc;
}

/* ---- the services ---- */

static void on_echo(const void *handlers, struct chassis_call *call, const void *request)
{
    chassis_call_reply(call, request);
}

static void on_relay(const void *handlers, struct chassis_call *call, const void *request)
{
    static const unsigned sizes[] = {1, 1, 1, 3, 1, 1, 8};
    unsigned n = ((const Number *)request)->value;
    int rc = fan_out(onward, &echo, n, n % 101 == 0 ? 150 : sizes[n % TEST_COUNT(sizes)], 0);
    if (rc != 0) {
        chassis_call_fail(call, rc, "the callee has failed");
    } else {
        chassis_call_reply(call, request);
    }
}

/* Answers only once all are there. */
static void on_hold(const void *handlers, struct chassis_call *call, const void *request)
{
    static struct chassis_call *calls[HELD];
    static atomic_uint n;
    calls[((const Number *)request)->value] = call;
    if (++n % HELD == 0) {
        Number answer = GOOGLE__PROTOBUF__UINT32_VALUE__INIT;
        for (; answer.value < HELD; answer.value++) {
            chassis_call_reply(calls[answer.value], &answer);
        }
    }
}

/* Takes 0.2 ms, one at a time, and notes how many calls its caller has sent. */
static void on_work(const void *handlers, struct chassis_call *call, const void *request)
{
    static pthread_mutex_t one_at_a_time = PTHREAD_MUTEX_INITIALIZER;
    pthread_mutex_lock(&one_at_a_time);
    uint64_t until_ns = chassis_os_monotonic_ns() + 200000;
    while (chassis_os_monotonic_ns() < until_ns) {
    }
    pthread_mutex_lock(&back.client->lock);
    in_flight_peak = MAX(in_flight_peak, back.client->balancer.endpoints[0]->refs - 1);
    pthread_mutex_unlock(&back.client->lock);
    pthread_mutex_unlock(&one_at_a_time);
    chassis_call_reply(call, request);
}

/* Answers the first call only after the last. */
static void on_lag(const void *handlers, struct chassis_call *call, const void *request)
{
    static struct chassis_call *_Atomic first;
    static atomic_uint n;
    if (((const Number *)request)->value == 0) {
        first = call;
    } else {
        chassis_call_reply(call, request);
    }
    if (++n == HELD) {
        chassis_call_reply(first, &(Number)GOOGLE__PROTOBUF__UINT32_VALUE__INIT);
    }
}

static atomic_int refusals_left;
static atomic_uint busy_runs;

/* Refuses calls as an overloaded server does. */
static void on_busy(const void *handlers, struct chassis_call *call, const void *request)
{
    if (refusals_left-- > 0) {
        chassis_call_set_trailer(call, "draft-not-run", V("1"));
        if (((const Number *)request)->value >= PATIENT) {
            chassis_call_set_trailer(call, "grpc-retry-pushback-ms", V("900000"));
        }
        chassis_call_fail(call, CHASSIS_RESOURCE_EXHAUSTED, "overloaded");
    } else {
        busy_runs++;
        chassis_call_reply(call, request);
    }
}

static void start_service(struct rig *rig)
{
    static const struct chassis_method_binding methods[] = {
        {.method = &echo, .message = on_echo}, {.method = &relay, .message = on_relay},
        {.method = &hold, .message = on_hold}, {.method = &work, .message = on_work},
        {.method = &lag, .message = on_lag},   {.method = &busy, .message = on_busy}};
    static const struct chassis_service_type type = {
        .name = "t.T", .methods = methods, .n_methods = TEST_COUNT(methods)};
    assert_ok(chassis_os_pool_start_growing("worker", 2, 16, &rig->pool));
    const struct chassis_server_options options = {.workers = chassis_os_pool_executor(rig->pool),
                                                   .waits_for_ever = true};
    assert_ok(chassis_server_new(&options, &rig->server, NULL));
    assert_ok(chassis_server_add(rig->server, (struct chassis_service){.type = &type}, NULL));
    assert_ok(chassis_server_start(rig->server, NULL));
    const struct chassis_http_options ports = {
        .server = rig->server, .grpc_address = "127.0.0.1:0", .n_threads = 2};
    assert_ok(chassis_http_start(&ports, &rig->http, NULL));
    chassis_server_set_serving(rig->server, "", true);
    snprintf(rig->address, sizeof rig->address, "127.0.0.1:%u", chassis_http_grpc_port(rig->http));
    rig->client = RIG_CLIENT(rig, .timeout_ms = HOUR_MS);
}

/* ---- fan-outs ---- */

static void a_large_fan_out_sends_short_calls_through_a_window(void **state)
{
    start_service(&back);
    rpc_window_silence_ms = HOUR_MS;
    assert_ok(fan_out(back.client, &work, 0, 1000, 0));
    assert_in_range(in_flight_peak, 2, 64);
    rig_stop(&back);
}

static void slow_calls_of_a_fan_out_all_run_together(void **state)
{
    start_service(&back);
    rpc_window_silence_ms = 1;
    assert_ok(fan_out(back.client, &hold, 0, HELD, 0));
    rig_stop(&back);
}

static void a_slow_call_holds_up_no_other(void **state)
{
    start_service(&back);
    rpc_window_silence_ms = HOUR_MS;
    assert_ok(fan_out(back.client, &lag, 0, HELD, 0));
    rig_stop(&back);
}

static void refused_calls_go_back_into_a_large_fan_out_while_they_have_time(void **state)
{
    start_service(&back);
    rpc_window_silence_ms = HOUR_MS;
    refusals_left = 110;
    assert_ok(fan_out(back.client, &busy, 0, 200, 0));
    assert_int_equal(busy_runs, 200);
    refusals_left = INT32_MAX;
    assert_int_equal(fan_out(back.client, &busy, 0, RPC_WINDOW_MIN, 0), CHASSIS_RESOURCE_EXHAUSTED);
    int rc = fan_out(back.client, &busy, 0, 200, 500);
    assert_true(rc == CHASSIS_RESOURCE_EXHAUSTED || rc == CHASSIS_DEADLINE_EXCEEDED);
    refusals_left = 0; /* the client now refuses most calls by itself */
    assert_ok(fan_out(back.client, &busy, 0, 200, 0));
    rig_stop(&back);
}

static unsigned count_attempts(struct chassis_client *client)
{
    pthread_mutex_lock(&client->lock);
    unsigned n = client->balancer.endpoints[0]->refs - 1;
    pthread_mutex_unlock(&client->lock);
    return n;
}

static void *fan_out_patiently(void *client)
{
    assert_int_equal(fan_out(client, &busy, PATIENT, 20, HOUR_MS), CHASSIS_CANCELLED);
    return NULL;
}

static void a_cancel_ends_the_pause_of_a_window(void **state)
{
    pthread_t thread;
    start_service(&back);
    struct chassis_client *once = RIG_CLIENT(&back, .attempts_max = 1);
    refusals_left = 20;
    assert_ok(pthread_create(&thread, NULL, fan_out_patiently, once));
    test_wait_until(refusals_left == 0 && count_attempts(once) == 0);
    for (uint64_t id = 1; id <= 20; id++) {
        chassis_client_cancel(once, id);
    }
    pthread_join(thread, NULL);
    chassis_client_free(once);
    rig_stop(&back);
}

/* The last call has little time, and may well miss it. The others end only if all are sent. */
static void the_window_opens_when_a_waiting_call_runs_out_of_time(void **state)
{
    const struct chassis_call_options urgent = {.timeout_ms = 50};
    struct chassis_fanout fanout = {0};
    struct chassis_arena arena;
    Number ask = GOOGLE__PROTOBUF__UINT32_VALUE__INIT, *answer = NULL;
    start_service(&back);
    rpc_window_silence_ms = HOUR_MS;
    chassis_arena_init(&arena, NULL, 0, 8 << 20);
    for (; ask.value < HELD; ask.value++) {
        chassis_fanout_add(&fanout, &hold, back.client, &ask, NULL, &arena, &answer, NULL);
    }
    chassis_fanout_add(&fanout, &echo, back.client, &ask, &urgent, &arena, NULL, NULL);
    int rc = chassis_fanout_run(&fanout, NULL);
    assert_true(rc == 0 || rc == CHASSIS_DEADLINE_EXCEEDED);
    assert_true(answer != NULL && answer->value == HELD - 1);
    chassis_arena_fini(&arena);
    rig_stop(&back);
}

/* ---- under load ---- */

static atomic_bool troubled, over;
static atomic_uint seen[17]; /* by gRPC's code */

static void cancel_latest_call(struct chassis_client *client)
{
    pthread_mutex_lock(&client->lock);
    uint64_t id = client->last_id;
    pthread_mutex_unlock(&client->lock);
    chassis_client_cancel(client, id);
}

static void *call_until_over(void *data)
{
    static atomic_uint next;
    while (!over) {
        unsigned n = next++;
        if (troubled && n % 5 == 0) {
            cancel_latest_call(n % 2 == 0 ? front.client : onward);
        }
        uint64_t timeout_ms = troubled && n % 3 == 0 ? 1 + n % 8 : 0;
        int rc = fan_out(front.client, &relay, n, 1, timeout_ms);
        failed += rc != 0;
        seen[chassis_status_to_grpc(rc)]++;
    }
    return NULL;
}

static void wait_for_more(int code, unsigned n)
{
    const atomic_uint *count = &seen[chassis_status_to_grpc(code)];
    for (unsigned goal = *count + n, before; (before = *count) < goal;) {
        test_wait_until(*count != before);
    }
}

static void run_load(bool callee_dies)
{
    char target[32];
    pthread_t callers[CALLERS];
    start_service(&back);
    start_service(&front);
    tunnel_start(&tunnel, chassis_http_grpc_port(back.http));
    snprintf(target, sizeof target, "127.0.0.1:%u", tunnel.port);
    onward = RIG_CLIENT(&back, .target = target, .timeout_ms = HOUR_MS);
    rpc_window_silence_ms = 1; /* so that its timeouts race with the answers */
    troubled = false;
    over = false;
    failed = 0;
    for (unsigned i = 0; i < CALLERS; i++) {
        assert_ok(pthread_create(&callers[i], NULL, call_until_over, NULL));
    }
    wait_for_more(0, 500);
    assert_int_equal(failed, 0);
    troubled = true;
    wait_for_more(0, 300);
    wait_for_more(CHASSIS_DEADLINE_EXCEEDED, 20);
    wait_for_more(CHASSIS_CANCELLED, 20);
    if (callee_dies) {
        tunnel_stop(&tunnel);
        wait_for_more(CHASSIS_UNAVAILABLE, 100);
    }
    serve_end(front.server, front.http, 0);
    over = true;
    for (unsigned i = 0; i < CALLERS; i++) {
        pthread_join(callers[i], NULL);
    }
    chassis_os_pool_stop(front.pool);
    chassis_client_free(front.client);
    chassis_client_free(onward);
    if (!callee_dies) {
        tunnel_stop(&tunnel);
    }
    rig_stop(&back);
    assert_int_equal(seen[chassis_status_to_grpc(CHASSIS_DATA_LOSS)], 0);
    assert_int_equal(os_count_waking(OS_PARK_FOR_ANY), 0);
}

static void every_call_ends_with_deadlines_cancels_and_a_stop(void **state)
{
    run_load(false);
}

static void every_call_ends_when_the_callee_dies(void **state)
{
    run_load(true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_large_fan_out_sends_short_calls_through_a_window),
        cmocka_unit_test(slow_calls_of_a_fan_out_all_run_together),
        cmocka_unit_test(a_slow_call_holds_up_no_other),
        cmocka_unit_test(refused_calls_go_back_into_a_large_fan_out_while_they_have_time),
        cmocka_unit_test(a_cancel_ends_the_pause_of_a_window),
        cmocka_unit_test(the_window_opens_when_a_waiting_call_runs_out_of_time),
        cmocka_unit_test(every_call_ends_with_deadlines_cancels_and_a_stop),
        cmocka_unit_test(every_call_ends_when_the_callee_dies),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
