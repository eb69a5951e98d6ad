/* Blocking callers that borrow the clients' queue. The series of a test would last for an hour, so
 * whatever else needs the queue hangs unless it recalls it. */
#include "fixture.h"

#include <chassis/fanout.h>
#include <google/protobuf/wrappers.pb-c.h>

#include "rpc/client/channel.h"

enum { HOUR_MS = 3600 * 1000 };

static struct chassis_client *client;
static struct result r;
static _Thread_local unsigned
    read_here; /* messages that this thread has taken from the transport */

static bool count_message(struct rpc_transport_call *call, struct chassis_view *ret_message)
{
    read_here++;
    return rpc_grpc_transport.message(call, ret_message);
}

static void set_pause(uint64_t ms)
{
    struct rpc_queue *queue = rpc_client_env_queue();
    pthread_mutex_lock(&queue->inbox_lock);
    queue->pause_ns = ms * CHASSIS_NS_PER_MS;
    pthread_cond_signal(&queue->recalled);
    pthread_mutex_unlock(&queue->inbox_lock);
}

static int call(const char *name, const char *text, const struct chassis_call_options *options)
{
    char path[64];
    snprintf(path, sizeof path, "/" RIG_SERVICE "/%s", name);
    const void *type = &google__protobuf__string_value__descriptor;
    const struct chassis_method method = {.path = path, .request = type, .response = type};
    Google__Protobuf__StringValue ask = GOOGLE__PROTOBUF__STRING_VALUE__INIT, *answer = NULL;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 1 << 20);
    ask.value = (char *)(uintptr_t)text;
    int rc =
        chassis_client_call_sync(client, &method, &ask, options, &arena, (void **)&answer, NULL);
    bool wrong = rc == 0 && strcmp(answer->value, text) != 0;
    chassis_arena_fini(&arena);
    return wrong ? CHASSIS_DATA_LOSS : rc;
}

static bool reads_its_own_answer(void)
{
    unsigned before = read_here;
    assert_ok(call("Echo", "mine", NULL));
    return read_here != before;
}

static void borrow(void)
{
    test_wait_until(reads_its_own_answer());
}

static int set_up(void **state)
{
    RIG_START(&rig);
    client = RIG_CLIENT(&rig, .timeout_ms = HOUR_MS);
    set_pause(HOUR_MS);
    return 0;
}

/* The last client also stops the queue, lent or not. */
static int tear_down(void **state)
{
    chassis_client_free(client);
    return stop_server(state);
}

static void park_stream(void)
{
    struct chassis_client_stream *s = probe_open(client, "Park", NULL, &r);
    assert_ok(chassis_stream_send_bytes(s, V("")));
    chassis_stream_half_close(s);
    test_wait_until(probe_parked() == 1);
}

static void calls_with_a_callback_and_streams_recall_the_queue(void **state)
{
    borrow();
    unsigned before = read_here;
    assert_ok(probe(client, "Echo", "x", NULL, &r));
    assert_int_equal(read_here, before);

    borrow();
    struct chassis_client_stream *s = probe_open(client, "Chat", NULL, &r);
    for (unsigned i = 1; i <= 3; i++) {
        assert_ok(chassis_stream_send_bytes(s, V("ping")));
        result_wait_messages(&r, i);
        borrow();
    }
    chassis_stream_half_close(s);
    assert_ok(result_wait(&r));

    park_stream();
    borrow();
    chassis_client_free(client);
    client = NULL;
    assert_int_equal(r.code, CHASSIS_CANCELLED);
}

static void a_message_that_comes_after_the_series_is_read(void **state)
{
    park_stream();
    borrow();
    set_pause(1);
    probe_release();
    assert_ok(result_wait(&r));
}

static void a_caller_leaves_the_tags_of_others_to_the_thread(void **state)
{
    park_stream();
    borrow();
    probe_release();
    while (!r.done) {
        unsigned before = read_here;
        assert_ok(call("Echo", "x", NULL));
        assert_true(read_here - before <= 1);
    }
    assert_ok(result_wait(&r));
    assert_string_equal(r.first, "released");
}

/* While the borrower waits. */
static void *call_and_cancel_main(void *id)
{
    test_wait_until(probe_parked() == 1);
    assert_ok(probe(client, "Echo", "x", NULL, &r));
    chassis_client_cancel(client, *(uint64_t *)id);
    return NULL;
}

static void a_borrower_is_retried_and_cancelled_and_has_its_deadline(void **state)
{
    borrow();
    unsigned before = probe_calls;
    const struct chassis_call_options idempotent = {.idempotent = true};
    /* Tag and length 9 are white space to the probe, which reads a number. */
    assert_int_equal(call("Fail", "14       ", &idempotent), CHASSIS_UNAVAILABLE);
    assert_int_equal(probe_calls - before, 3);

    uint64_t id = 0;
    pthread_t thread;
    assert_ok(pthread_create(&thread, NULL, call_and_cancel_main, &id));
    borrow();
    assert_int_equal(call("Park", "", &(struct chassis_call_options){.ret_id = &id}),
                     CHASSIS_CANCELLED);
    pthread_join(thread, NULL);

    borrow();
    assert_int_equal(call("Park", "", &(struct chassis_call_options){.timeout_ms = 50}),
                     CHASSIS_DEADLINE_EXCEEDED);
}

static atomic_bool rang;

static void ring(struct chassis_timer *timer)
{
    rang = true;
}

static void a_timer_runs_while_the_queue_is_lent(void **state)
{
    static struct chassis_timer timer = {.run = ring};
    rpc_timer_start(&timer, chassis_os_monotonic_ns() + 100 * CHASSIS_NS_PER_MS);
    borrow();
    test_wait_until(rang);

    rang = false;
    borrow();
    rpc_timer_start(&timer, 0);
    test_wait_until(rang);
}

/* Series of calls, with pauses in which another thread can have the queue. */
static void *series_main(void *failures)
{
    char text[32];
    for (unsigned i = 0; i < 300; i++) {
        snprintf(text, sizeof text, "%p %u", (void *)text, i);
        *(atomic_uint *)failures += call("Echo", text, NULL) != 0;
        if (i % 10 == 0) {
            poll(NULL, 0, (int)(i % 7));
        }
    }
    return NULL;
}

static void callers_side_by_side_get_their_own_answers(void **state)
{
    pthread_t threads[3];
    atomic_uint failures = 0;
    borrow();
    for (size_t i = 0; i < TEST_COUNT(threads); i++) {
        assert_ok(pthread_create(&threads[i], NULL, series_main, &failures));
    }
    for (size_t i = 0; i < TEST_COUNT(threads); i++) {
        pthread_join(threads[i], NULL);
    }
    assert_int_equal(failures, 0);
}

static void a_fan_out_of_any_size_gets_its_answers(void **state)
{
    enum { CALLS = 20 };
    const void *type = &google__protobuf__string_value__descriptor;
    const struct chassis_method echo = {
        .path = "/" RIG_SERVICE "/Echo", .request = type, .response = type};
    Google__Protobuf__StringValue ask = GOOGLE__PROTOBUF__STRING_VALUE__INIT, *answers[CALLS];
    struct chassis_fanout fanout = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    for (int n = 0; n <= CALLS; n++) {
        borrow();
        for (int i = 0; i < n; i++) {
            ask.value = chassis_arena_printf(&arena, "%d of %d", i, n);
            chassis_fanout_add(&fanout, &echo, client, &ask, NULL, &arena, &answers[i], NULL);
        }
        assert_ok(chassis_fanout_run(&fanout, NULL));
        for (int i = 0; i < n; i++) {
            assert_string_equal(answers[i]->value, chassis_arena_printf(&arena, "%d of %d", i, n));
        }
    }
    chassis_arena_fini(&arena);
}

#define LENDING(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

int main(void)
{
    static struct rpc_client_transport counting;
    counting = rpc_grpc_transport;
    counting.message = count_message;
    rpc_client_transport = &counting;
    const struct CMUnitTest tests[] = {
        LENDING(calls_with_a_callback_and_streams_recall_the_queue),
        LENDING(a_message_that_comes_after_the_series_is_read),
        LENDING(a_caller_leaves_the_tags_of_others_to_the_thread),
        LENDING(a_borrower_is_retried_and_cancelled_and_has_its_deadline),
        LENDING(a_timer_runs_while_the_queue_is_lent),
        LENDING(callers_side_by_side_get_their_own_answers),
        LENDING(a_fan_out_of_any_size_gets_its_answers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
