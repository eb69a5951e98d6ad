/* The threads and fibers of handlers that wait: callers ──▶ front ──▶ back.
 * Deadlines are an hour unless a test sets one, so a lost wake-up hangs. */
#include "rig.h"

#include <chassis/plugin/log_sink.h>
#include <google/protobuf/wrappers.pb-c.h>

#include "base/dead_stack.h"
#include "base/scope.h"
#include "http/lines/lines.h"
#include "lib/serve.h"
#include "loop/loop.h"
#include "os/blocked.h"
#include "os/fibers.h"
#include "os/future.h"
#include "os/short_tasks.h"
#include "rpc/blocking.h"
#include "rpc/client/client_impl.h"

enum { HOUR_MS = 3600 * 1000, CALLS = 20 };

typedef Google__Protobuf__StringValue Text;

#define TEXT ((const void *)&google__protobuf__string_value__descriptor)
#define METHOD(n)                                                                                  \
    {                                                                                              \
        .name = (n), .path = "/t.T/" n, .service = "t.T", .request = TEXT, .response = TEXT        \
    }
static const struct chassis_method relay = METHOD("Relay"), fiber = METHOD("Fiber");

static struct rig front, back;
static atomic_uint on_loop_thread, on_fiber, runs, mixed_up;
static atomic_bool is_asleep, may_wake;
static struct chassis_executor *own_loop;

static void call_back(const char *name)
{
    const struct chassis_method method = {.path = name, .response = TEXT};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 1 << 20);
    (void)chassis_client_call_sync(back.client, &method,
                                   &(Text)GOOGLE__PROTOBUF__STRING_VALUE__INIT, NULL, &arena, NULL,
                                   NULL);
    chassis_arena_fini(&arena);
}

static void call_from_loop(struct chassis_task *task)
{
    call_back("/" RIG_SERVICE "/Echo");
    mixed_up += !chassis_is_current(own_loop);
}

static void do_nothing(void *data)
{
}

static void wake_up(struct chassis_task *task)
{
    may_wake = true;
}

static void wait_for_loop(struct chassis_call *call, void *data)
{
    static struct chassis_task task = {.run = wake_up};
    mixed_up += chassis_task_is_ending(); /* then only the loop's next timer would run it */
    may_wake = false;
    chassis_post(chassis_call_executor(call), &task);
    test_wait_until(may_wake);
}

/* The request's first letter says how it waits: e(cho), p(ark), k(eep the thread) and park, s(leep), or
 * until it is w(oken). After the last it makes no call. It may also wait in a task that it d(ispatches),
 * or in o(n_end). */
static void on_relay(const void *handlers, struct chassis_call *call, const void *request)
{
    char way = ((const Text *)request)->value[0], name[16];
    const struct scope *scope = scope_current;
    pid_t thread = os_thread_id();
    pthread_getname_np(pthread_self(), name, sizeof name);
    on_loop_thread += strcmp(name, "worker") != 0;
    on_fiber += os_is_on_fiber();
    if (way == 'k') {
        os_fiber_pin();
    } else if (way == 'g') {
        chassis_log_warn(chassis_call_logger(call), "a record");
    } else if (way == 's') {
        poll(NULL, 0, 2);
    } else if (way == 'd') {
        static struct chassis_task task = {.run = call_from_loop};
        chassis_dispatch(own_loop, &task);
    } else if (way == 'o') {
        chassis_call_on_end(call, wait_for_loop, NULL);
    } else if (way == 'w') {
        is_asleep = true;
        test_wait_until(may_wake);
    }
    if (way != 'w') {
        call_back(way == 'p' || way == 'k' ? "/" RIG_SERVICE "/Park" : "/" RIG_SERVICE "/Echo");
    }
    mixed_up += chassis_check_may_block(NULL, "SQL", NULL) != 0;
    mixed_up += chassis_current() != call || scope_current != scope || os_thread_id() != thread ||
                dead_stack_below(__builtin_frame_address(0)).size == 0;
    runs++;
    chassis_call_end(call, 0, request, NULL);
}

static void start_front(unsigned workers_max)
{
    static const struct chassis_method_binding methods[] = {{.method = &relay}, {.method = &fiber}};
    static const struct chassis_service_type type = {
        .name = "t.T", .methods = methods, .n_methods = 2};
    static const struct chassis_method_options options[] = {{"Fiber", .allows_fibers = true}, {0}};
    struct chassis_service service =
        chassis_service_rebind(&type, (const chassis_invoke_fn[]){on_relay, on_relay}, NULL, NULL);
    service.options = options;
    assert_ok(chassis_os_pool_start_growing("worker", 1, workers_max, &front.pool));
    assert_ok(chassis_server_new(
        &(struct chassis_server_options){.workers = chassis_os_pool_executor(front.pool),
                                         .waits_for_ever = true},
        &front.server, NULL));
    assert_ok(chassis_server_add(front.server, service, NULL));
    assert_ok(chassis_server_start(front.server, NULL));
    const struct chassis_http_options ports = {
        .server = front.server, .grpc_address = "127.0.0.1:0", .n_threads = 1};
    assert_ok(chassis_http_start(&ports, &front.http, NULL));
    snprintf(front.address, sizeof front.address, "127.0.0.1:%u",
             chassis_http_grpc_port(front.http));
    front.client = RIG_CLIENT(&front, .timeout_ms = HOUR_MS);
}

static void start(const struct chassis_method *method, const char *way, uint64_t timeout_ms,
                  struct result *r)
{
    result_init(r);
    chassis_client_call_bytes(
        front.client, method->path, V(test_json("\n%c%s", (int)strlen(way), way)),
        &(struct chassis_call_options){.timeout_ms = timeout_ms}, on_reply, r);
}

/* Returns how much the counter has grown. */
static unsigned ask(const struct chassis_method *method, const char *way,
                    const atomic_uint *counter)
{
    struct result r;
    unsigned before = *counter;
    start(method, way, 0, &r);
    assert_ok(result_wait(&r));
    return *counter - before;
}

static int set_up(void **state)
{
    RIG_START(&back, .waits_for_ever = true);
    chassis_client_free(back.client);
    back.client = RIG_CLIENT(&back, .timeout_ms = HOUR_MS);
    on_loop_thread = on_fiber = runs = mixed_up = 0;
    is_asleep = may_wake = false;
    start_front(CALLS + 2);
    return 0;
}

static int tear_down(void **state)
{
    rig_stop(&front);
    rig_stop(&back);
    return mixed_up != 0;
}

/* ---- standby threads ---- */

static void share_loop(void)
{
    test_wait_until(ask(&relay, "e", &on_loop_thread) == 1);
}

static void waiting_handlers_leave_a_thread_for_the_loop(void **state)
{
    struct result parked[CALLS];
    share_loop();
    for (unsigned i = 0; i < CALLS; i++) {
        start(&relay, "p", 0, &parked[i]);
        test_wait_until(probe_parked() == i + 1);
    }
    assert_int_equal(ask(&relay, "e", &runs), 1);
    probe_release();
    for (unsigned i = 0; i < CALLS; i++) {
        assert_ok(result_wait(&parked[i]));
    }
}

/* The thread that has armed the call's timer is away. Only the server knows of this deadline. */
static void a_timer_rings_while_its_thread_runs_a_handler(void **state)
{
    const struct chassis_metadata header = {"grpc-timeout", "50m"};
    struct chassis_client *patient = RIG_CLIENT(&front, .timeout_ms = UINT64_MAX);
    struct result r;
    share_loop();
    result_init(&r);
    chassis_client_call_bytes(patient, relay.path, V("\n\1w"),
                              &(struct chassis_call_options){.metadata = &header, .n_metadata = 1},
                              on_reply, &r);
    assert_int_equal(result_wait(&r), CHASSIS_DEADLINE_EXCEEDED);
    may_wake = true;
    chassis_client_free(patient);
}

/* Each takes many reads, and no further byte comes to report the socket anew. */
static void a_shared_loop_reads_all_that_has_come(void **state)
{
    struct chassis_buf *request = test_buf();
    chassis_buf_printf(request, "\n%c%c%ce%*s", 0x80, 0x80, 0x40, (1 << 20) - 1, "");
    share_loop();
    for (unsigned i = 0; i < CALLS; i++) {
        struct result r;
        result_init(&r);
        chassis_client_call_bytes(front.client, relay.path, chassis_buf_view(request), NULL,
                                  on_reply, &r);
        assert_ok(result_wait(&r));
    }
}

static void on_end_can_wait_for_the_loop_that_its_thread_has_left(void **state)
{
    share_loop();
    test_wait_until(ask(&relay, "o", &on_loop_thread) == 1);
}

static void a_pool_of_a_fixed_size_runs_all_handlers(void **state)
{
    rig_stop(&front);
    start_front(1);
    for (unsigned i = 0; i < 100; i++) {
        assert_int_equal(ask(i % 2 == 0 ? &relay : &fiber, "e", &on_loop_thread), 0);
    }
}

/* ---- fibers ---- */

/* A busy machine can make a run look long, and the method then owes some on threads. */
static void park_on_fibers(struct result *parked, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        test_wait_until(i >= OS_FIBERS_MAX || ask(&fiber, "e", &on_fiber) == 1);
        start(&fiber, "p", 0, &parked[i]);
        test_wait_until(probe_parked() == i + 1);
    }
}

/* The pool has threads for a third of them. */
static void handlers_wait_on_fibers_and_the_rest_on_workers(void **state)
{
    struct result parked[OS_FIBERS_MAX + 4];
    park_on_fibers(parked, TEST_COUNT(parked));
    probe_release();
    for (unsigned i = 0; i < TEST_COUNT(parked); i++) {
        assert_ok(result_wait(&parked[i]));
    }
}

static void a_deadline_and_a_stop_end_the_wait_of_a_fiber(void **state)
{
    struct result late, parked[3];
    park_on_fibers(parked, TEST_COUNT(parked));
    start(&fiber, "p", 100, &late);
    assert_int_equal(result_wait(&late), CHASSIS_DEADLINE_EXCEEDED);
    rig_stop(&front);
    test_wait_until(probe_parked() == 0);
    start_front(2);
}

/* The attempts that their callers have left behind. */
static bool has_stuck_attempt(struct chassis_client *client)
{
    pthread_mutex_lock(&client->lock);
    bool has = client->balancer.endpoints[0]->stuck_bytes != 0;
    pthread_mutex_unlock(&client->lock);
    return has;
}

/* False if a busy machine has sent the call to a worker. */
static bool start_on_fiber(const char *way, uint64_t *ret_id, struct result *r)
{
    test_wait_until(ask(&fiber, "e", &on_fiber) == 1 && http_lines_dialing == 0);
    unsigned before = on_fiber, parked = probe_parked();
    result_init(r);
    chassis_client_call_bytes(front.client, fiber.path, V(test_json("\n\1%s", way)),
                              &(struct chassis_call_options){.ret_id = ret_id}, on_reply, r);
    test_wait_until(is_asleep || probe_parked() > parked);
    return on_fiber != before;
}

/* Its call is cancelled while the thread is away, so the fiber returns before its line is told. */
static void the_last_fiber_leaves_no_call_behind(void **state)
{
    struct result parked, sleeper;
    uint64_t id;
    start_on_fiber("p", &id, &parked);
    start_on_fiber("w", NULL, &sleeper);
    chassis_client_cancel(front.client, id);
    assert_int_equal(result_wait(&parked), CHASSIS_CANCELLED);
    test_wait_until(probe_parked() == 0 || has_stuck_attempt(back.client));
    may_wake = true;
    assert_ok(result_wait(&sleeper));
    test_wait_until(probe_parked() == 0 && !has_stuck_attempt(back.client));
}

static void a_fiber_may_block_although_the_workers_are_all_busy(void **state)
{
    struct result first, others[2];
    uint64_t id;
    rig_stop(&front);
    start_front(TEST_COUNT(others));
    unsigned n_others = 1 + start_on_fiber("p", &id, &first);
    for (unsigned i = 0; i < n_others; i++) {
        start(&relay, "p", 0, &others[i]);
        test_wait_until(probe_parked() == i + 2);
    }
    unsigned before = runs;
    chassis_client_cancel(front.client, id);
    assert_int_equal(result_wait(&first), CHASSIS_CANCELLED);
    test_wait_until(runs == before + 1);
    probe_release();
    for (unsigned i = 0; i < n_others; i++) {
        assert_ok(result_wait(&others[i]));
    }
    assert_int_equal(mixed_up, 0);
}

/* The task has the lock of its loop. */
static void a_task_that_a_fiber_dispatches_keeps_the_thread(void **state)
{
    struct chassis_loop *loop;
    assert_ok(chassis_loop_start("own", &loop, NULL));
    own_loop = chassis_loop_executor(loop);
    chassis_os_call(own_loop, do_nothing, NULL);
    for (unsigned i = 0; i < 3; i++) {
        ask(&fiber, "d", &on_fiber);
        chassis_os_call(own_loop, do_nothing, NULL);
    }
    chassis_loop_stop(loop);
    assert_int_equal(mixed_up, 0);
}

static void a_method_that_sleeps_returns_to_threads_and_may_come_back(void **state)
{
    unsigned tries = 0;
    for (unsigned i = 0; i < 300; i++) {
        tries += ask(&fiber, "s", &on_fiber);
    }
    assert_in_range(tries, 1, 4);
    test_wait_until(ask(&fiber, "e", &on_fiber) == 1);
}

static void a_pinned_fiber_does_not_yield_and_the_loop_goes_on(void **state)
{
    struct result pinned;
    start(&fiber, "k", 0, &pinned);
    test_wait_until(probe_parked() == 1);
    assert_int_equal(on_fiber, 1);
    assert_int_equal(ask(&fiber, "e", &on_fiber), 0);
    probe_release();
    assert_ok(result_wait(&pinned));
}

static void call_in_sink(struct chassis_log_sink *sink, const struct chassis_log_record *record)
{
    if (os_is_on_fiber()) {
        unsigned before = on_fiber;
        call_back("/" RIG_SERVICE "/Echo");
        mixed_up += on_fiber != before;
    }
}

/* Another fiber that logs would wait for the sink's lock. */
static void no_fiber_runs_while_one_is_in_a_log_sink(void **state)
{
    static struct chassis_log_sink sink = {.write = call_in_sink};
    struct result r[CALLS];
    chassis_log_set_sink(&sink);
    for (unsigned i = 0; i < CALLS; i++) {
        start(&fiber, "g", 0, &r[i]);
    }
    for (unsigned i = 0; i < CALLS; i++) {
        assert_ok(result_wait(&r[i]));
    }
    chassis_log_set_sink(NULL);
    assert_int_not_equal(on_fiber, 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(waiting_handlers_leave_a_thread_for_the_loop),
        TEST(a_timer_rings_while_its_thread_runs_a_handler),
        TEST(a_shared_loop_reads_all_that_has_come),
        TEST(on_end_can_wait_for_the_loop_that_its_thread_has_left),
        TEST(a_pool_of_a_fixed_size_runs_all_handlers),
        TEST(handlers_wait_on_fibers_and_the_rest_on_workers),
        TEST(a_deadline_and_a_stop_end_the_wait_of_a_fiber),
        TEST(the_last_fiber_leaves_no_call_behind),
        TEST(a_fiber_may_block_although_the_workers_are_all_busy),
        TEST(a_task_that_a_fiber_dispatches_keeps_the_thread),
        TEST(a_method_that_sleeps_returns_to_threads_and_may_come_back),
        TEST(no_fiber_runs_while_one_is_in_a_log_sink),
        TEST(a_pinned_fiber_does_not_yield_and_the_loop_goes_on),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
