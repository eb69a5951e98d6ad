/* The course of calls and streams between a client and a server. */
#include "fixture.h"

#include <google/protobuf/wrappers.pb-c.h>

static struct result r; /* of the latest call */

static void all_kinds_of_calls_are_answered(void **state)
{
    assert_ok(probe(rig.client, "Echo", "hello", NULL, &r));
    assert_string_equal(r.first, "hello");

    struct chassis_client_stream *s = probe_open(rig.client, "Sum", NULL, &r);
    for (int i = 0; i < 1000; i++) {
        assert_ok(chassis_stream_send_bytes(s, V("12345")));
    }
    chassis_stream_half_close(s);
    assert_ok(result_wait(&r));
    assert_string_equal(r.first, "5000");

    s = probe_open(rig.client, "Chat", NULL, &r);
    for (unsigned i = 1; i <= 100; i++) { /* ping-pong */
        assert_ok(chassis_stream_send_bytes(s, V("ping")));
        result_wait_messages(&r, i);
    }
    chassis_stream_half_close(s);
    assert_ok(result_wait(&r));
    assert_int_equal(r.messages, 100);

    s = probe_open(rig.client, "Flood", NULL, &r);
    assert_ok(chassis_stream_send_bytes(s, V("")));
    chassis_stream_half_close(s);
    assert_ok(result_wait(&r));
    assert_int_equal(r.messages, probe_flood());
}

/* Not decoded: bytes that are no protobuf message reach the handler. */
static void encoded_methods_get_the_bytes_as_they_came(void **state)
{
    assert_ok(probe(rig.client, "Bytes", "\xff\xff not a message", NULL, &r));
    assert_string_equal(r.first, "\xff\xff not a message");
}

struct answers {
    struct result result; /* first: result_stream's data */
    unsigned n, turns, last_turn;
    bool wrong;
};

static void on_answer(struct chassis_client_stream *stream, const void *message,
                      struct chassis_view encoded, void *data)
{
    struct answers *a = data;
    unsigned at, turn;
    char text[40];
    snprintf(text, sizeof text, "%.*s", CHASSIS_VIEW_ARG(encoded));
    a->wrong = a->wrong || sscanf(text, "%u/%u", &at, &turn) != 2 || at != a->n;
    a->n++;
    a->turns += turn != a->last_turn;
    a->last_turn = turn;
}

static void a_burst_is_handled_in_turns_and_answered_in_order(void **state)
{
    const struct chassis_stream_handlers handlers = {on_answer, NULL, result_stream.closed};
    enum { N = 20000 };
    static struct answers a = {0};
    struct chassis_client_stream *s;
    result_init(&a.result);
    assert_ok(chassis_stream_open_path(rig.client, "/draft.test.Probe/Gather", NULL, &handlers, &a,
                                       &s, NULL));
    for (unsigned i = 0; i < N;) {
        char text[16];
        snprintf(text, sizeof text, "%u", i);
        int rc = chassis_stream_send_bytes(s, V(text));
        assert_true(rc == 0 || rc == CHASSIS_RESOURCE_EXHAUSTED);
        i += rc == 0;
    }
    chassis_stream_half_close(s);
    assert_ok(result_wait(&a.result));
    assert_false(a.wrong);
    assert_int_equal(a.n, N);
    assert_true(a.turns < N); /* some turn held more than one */
}

static void deadline_ends_a_call_on_both_sides(void **state)
{
    const struct chassis_call_options options = {.timeout_ms = 2500}; /* the handler must begin */
    assert_int_equal(probe(rig.client, "Park", "", &options, &r), CHASSIS_DEADLINE_EXCEEDED);
    test_wait_until(probe_cancels == 1);
}

static void cancel_from_the_client_reaches_the_handler(void **state)
{
    struct chassis_client_stream *s = probe_open(rig.client, "Park", NULL, &r);
    chassis_stream_send_bytes(s, V(""));
    chassis_stream_half_close(s);
    test_wait_until(probe_parked() == 1);
    chassis_stream_cancel(s);
    assert_int_equal(result_wait(&r), CHASSIS_CANCELLED);
    test_wait_until(probe_cancels == 1);
    assert_int_equal(r.times, 1);
}

static void freeing_the_client_ends_its_calls_first(void **state)
{
    struct chassis_client *client = RIG_CLIENT(&rig);
    probe_park(client, NULL, &r);
    chassis_client_free(client);
    assert_true(r.done);
    assert_int_equal(r.code, CHASSIS_CANCELLED);
}

static void a_call_can_be_cancelled(void **state)
{
    static struct result calls[2];
    uint64_t id[2];
    for (unsigned i = 0; i < 2; i++) {
        const struct chassis_call_options options = {.ret_id = &id[i]};
        probe_start(rig.client, "Park", "", &options, &calls[i]);
        test_wait_until(probe_parked() == i + 1);
    }
    chassis_client_cancel(rig.client, id[0]);
    assert_int_equal(result_wait(&calls[0]), CHASSIS_CANCELLED);
    test_wait_until(probe_cancels == 1);      /* the server hears of it */
    chassis_client_cancel(rig.client, id[0]); /* is over */
    assert_false(calls[1].done);
    probe_release();
    assert_ok(result_wait(&calls[1]));
}

static void oversize_and_unknown_are_refused_by_name(void **state)
{
    RIG_START(&rig, .message_bytes_max = 10000);
    char *big = test_repeat("x", 20000);
    assert_int_equal(probe(rig.client, "Echo", big, NULL, &r), CHASSIS_RESOURCE_EXHAUSTED);
    assert_contains(r.text, "10000");
    big[200] = '\0';
    assert_int_equal(probe(rig.client, "Small", big, NULL, &r), CHASSIS_RESOURCE_EXHAUSTED);
    assert_contains(r.text, "limit of 100 bytes");
    assert_int_equal(probe(rig.client, "NoSuch", "", NULL, &r), CHASSIS_UNIMPLEMENTED);
    assert_contains(r.text, "/draft.test.Probe/NoSuch");
}

/* A reader that stops reading: the handler waits, the queue stays within its limit. */
struct slow {
    struct result result; /* first: result_stream's data */
    atomic_bool go;
};
static void slow_message(struct chassis_client_stream *stream, const void *message,
                         struct chassis_view encoded, void *data)
{
    struct slow *slow = data;
    test_wait_until(slow->go);
    result_stream.message(stream, message, encoded, &slow->result);
}

static void slow_reader_is_bounded_and_loses_nothing(void **state)
{
    const struct chassis_stream_handlers handlers = {slow_message, NULL, result_stream.closed};
    static struct slow slow;
    struct chassis_client_stream *s;
    struct chassis_executor *thread;
    assert_ok(chassis_os_thread_start("reader", &thread));
    struct chassis_client *client = RIG_CLIENT(&rig, .executor = thread);
    result_init(&slow.result);
    atomic_init(&slow.go, false);
    assert_ok(chassis_stream_open_path(client, "/draft.test.Probe/Flood", NULL, &handlers, &slow,
                                       &s, NULL));
    chassis_stream_send_bytes(s, V(""));
    chassis_stream_half_close(s);
    test_wait_until(probe_refused != 0);
    unsigned sent = probe_sent;
    assert_true(sent < probe_flood());
    assert_true(probe_bytes_peak <= 1 << 20);
    slow.go = true;
    assert_ok(result_wait(&slow.result));
    assert_int_equal(slow.result.messages, probe_flood());
    assert_true(probe_bytes_peak <= 1 << 20);
    chassis_client_free(client);
    chassis_os_thread_stop(thread);
}

/* A reader that stands still until told; the handler sends in a loop on its worker. */
static void a_loop_can_send_a_long_stream_to_a_slow_reader(void **state)
{
    const struct chassis_stream_handlers handlers = {slow_message, NULL, result_stream.closed};
    const struct chassis_call_options in_time = {0}, short_time = {.timeout_ms = 2500};
    static struct slow slow;
    struct chassis_client_stream *s;
    struct chassis_executor *thread;
    assert_ok(chassis_os_thread_start("reader", &thread));
    struct chassis_client *client = RIG_CLIENT(&rig, .executor = thread);
    for (int late = 0; late < 2; late++) {
        result_init(&slow.result);
        atomic_init(&slow.go, false);
        probe_sent = 0;
        assert_ok(chassis_stream_open_path(client, "/draft.test.Probe/Pour",
                                           late != 0 ? &short_time : &in_time, &handlers, &slow, &s,
                                           NULL));
        chassis_stream_send_bytes(s, V(""));
        chassis_stream_half_close(s);
        test_wait_until(probe_sent >= 1024);
        if (late != 0) { /* its deadline frees the worker */
            test_wait_until(chassis_server_calls_in_flight(rig.server) == 0);
        }
        slow.go = true;
        assert_int_equal(result_wait(&slow.result), late != 0 ? CHASSIS_DEADLINE_EXCEEDED : 0);
        assert_true(late != 0 || slow.result.messages == probe_flood());
    }
    chassis_client_free(client);
    chassis_os_thread_stop(thread);
}

static void no_permit_left_is_resource_exhausted(void **state)
{
    static struct result waits[4];
    RIG_START(&rig, .calls_max = 4);
    for (int i = 0; i < 4; i++) {
        probe_start(rig.client, "Park", "", NULL, &waits[i]);
    }
    test_wait_until(probe_parked() == 4);
    assert_int_equal(probe(rig.client, "Echo", "", NULL, &r), CHASSIS_RESOURCE_EXHAUSTED);
    probe_release();
    for (int i = 0; i < 4; i++) {
        assert_ok(result_wait(&waits[i]));
    }
    test_wait_until(chassis_server_calls_in_flight(rig.server) == 0);
    assert_ok(probe(rig.client, "Echo", "", NULL, &r));
}

static void *drain_main(void *arg)
{
    chassis_server_drain(rig.server, 20000);
    return NULL;
}

static void drain_finishes_what_runs_and_refuses_what_comes(void **state)
{
    static struct result running;
    pthread_t thread;
    probe_park(rig.client, NULL, &running);
    chassis_server_refuse(rig.server);
    pthread_create(&thread, NULL, drain_main, NULL);
    assert_int_equal(probe(rig.client, "Echo", "", NULL, &r), CHASSIS_UNAVAILABLE);
    assert_int_equal(probe_calls, 1);
    assert_false(running.done);
    probe_release();
    assert_ok(result_wait(&running));
    assert_string_equal(running.first, "released");
    pthread_join(thread, NULL);
}

static void drain_cancels_after_the_grace_time(void **state)
{
    static struct result running;
    probe_park(rig.client, NULL, &running);
    chassis_server_drain(rig.server, 50);
    result_wait(&running);
    assert_int_not_equal(running.code, 0);
    assert_int_equal(probe_cancels, 1);
}

static void client_comes_back_after_the_server_restarts(void **state)
{
    struct rig again;
    RIG_START(&rig);
    char *address = test_printf("127.0.0.1:%u", chassis_http_grpc_port(rig.http));
    struct chassis_client *client = RIG_CLIENT(&rig, .target = address);
    assert_ok(probe(client, "Echo", "", NULL, &r));
    rig_stop(&rig);
    assert_int_equal(probe(client, "Echo", "", NULL, &r), CHASSIS_UNAVAILABLE);
    rig_start_with(&again, (struct chassis_server_options){0},
                   (struct chassis_http_options){.grpc_address = address});
    for (int i = 0; i < 200 && r.code != 0; i++) {
        probe(client, "Echo", "", NULL, &r);
    }
    assert_int_equal(r.code, 0);
    chassis_client_free(client);
    rig_stop(&again);
}

static void only_what_may_be_repeated_is_retried(void **state)
{
    const struct chassis_call_options idempotent = {.idempotent = true};
    const struct chassis_metadata id = {"draft-request-id", "a1"};
    const struct chassis_call_options with_id = {.metadata = &id, .n_metadata = 1};
    assert_int_equal(probe(rig.client, "Fail", "14", NULL, &r), CHASSIS_UNAVAILABLE);
    assert_int_equal(probe_calls, 1);
    probe(rig.client, "Fail", "14", &idempotent, &r);
    assert_int_equal(probe_calls, 1 + 3);
    probe(rig.client, "Fail", "14", &with_id, &r);
    assert_int_equal(probe_calls, 1 + 3 + 3);
    probe(rig.client, "Fail", "13", &idempotent, &r);
    assert_int_equal(probe_calls, 1 + 3 + 3 + 1);
    assert_int_equal(r.times, 1);
}

/* Fails with UNAVAILABLE each time. */
static unsigned calls_of_one(enum chassis_idempotency idempotency, bool sync)
{
    const struct chassis_method method = {
        .path = "/draft.test.Probe/Fail",
        .request = (const void *)&google__protobuf__string_value__descriptor,
        .response = (const void *)&google__protobuf__string_value__descriptor,
        .idempotency = idempotency};
    Google__Protobuf__StringValue ask = GOOGLE__PROTOBUF__STRING_VALUE__INIT;
    RIG_START(&rig);
    ask.value =
        "14       "; /* tag and length 9 are white space to the probe, which reads a number */
    if (sync) {
        assert_int_not_equal(
            chassis_client_call_sync(rig.client, &method, &ask, NULL, test_arena(), NULL, NULL), 0);
    } else {
        result_init(&r);
        chassis_client_call(rig.client, &method, &ask, NULL, on_reply, &r);
        result_wait(&r);
    }
    unsigned calls = probe_calls;
    rig_stop(&rig);
    return calls;
}

static void what_the_contract_calls_idempotent_is_retried(void **state)
{
    for (unsigned sync = 0; sync < 2; sync++) {
        assert_int_equal(calls_of_one(CHASSIS_IDEMPOTENCY_UNKNOWN, sync), 1);
        assert_int_equal(calls_of_one(CHASSIS_NO_SIDE_EFFECTS, sync), 3);
        assert_int_equal(calls_of_one(CHASSIS_IDEMPOTENT, sync), 3);
    }
}

static void calls_go_round_and_past_a_dead_endpoint(void **state)
{
    struct rig a, b;
    RIG_START(&a);
    RIG_START(&b);
    const char *target = test_printf("%s,%s,%s", test_dead_address(), a.address, b.address);
    struct chassis_client *client = RIG_CLIENT(&a, .target = target);
    for (int i = 0; i < 60; i++) { /* even one that seems slow gets five of these */
        assert_ok(probe(client, "Echo", "", NULL, &r));
    }
    struct chassis_recent_entry entries[64];
    assert_true(chassis_recent_list(chassis_server_recent(a.server), false, entries, 64) >= 5);
    assert_true(chassis_recent_list(chassis_server_recent(b.server), false, entries, 64) >= 5);
    chassis_client_free(client);
    rig_stop(&b);
    rig_stop(&a);
}

static void health_and_reflection_answer(void **state)
{
    probe_start(rig.client, "/grpc.health.v1.Health/Check", "", NULL, &r);
    assert_ok(result_wait(&r));
    assert_string_equal(r.first, "\x08\x01");

    struct chassis_client_stream *s =
        probe_open(rig.client, "/grpc.health.v1.Health/Watch", NULL, &r);
    chassis_stream_send_bytes(s, V(""));
    chassis_stream_half_close(s);
    result_wait_messages(&r, 1);
    chassis_server_set_serving(rig.server, "", false);
    result_wait_messages(&r, 2);
    chassis_stream_cancel(s);
    result_wait(&r);

    s = probe_open(rig.client,
                   "/grpc.reflection.v1.ServerReflection/"
                   "ServerReflectionInfo",
                   NULL, &r);
    chassis_stream_send_bytes(s, chassis_view("\x3a\x00", 2)); /* list_services */
    chassis_stream_half_close(s);
    assert_ok(result_wait(&r));
    assert_int_equal(r.messages, 1);

    static const char symbol[] = "\x22\x1bgrpc.health.v1.Health.Check"; /* file_containing_symbol */
    s = probe_open(rig.client,
                   "/grpc.reflection.v1alpha.ServerReflection/"
                   "ServerReflectionInfo",
                   NULL, &r);
    chassis_stream_send_bytes(s, V(symbol));
    result_wait_messages(&r, 1);
    assert_non_null(memmem(r.raw, r.raw_len, "grpc/health/v1/health.proto", 27));
    chassis_stream_half_close(s);
    result_wait(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(all_kinds_of_calls_are_answered),
        TEST(encoded_methods_get_the_bytes_as_they_came),
        TEST(a_burst_is_handled_in_turns_and_answered_in_order),
        TEST(deadline_ends_a_call_on_both_sides),
        TEST(cancel_from_the_client_reaches_the_handler),
        TEST(freeing_the_client_ends_its_calls_first),
        TEST(a_call_can_be_cancelled),
        TEST_OWN_SERVER(oversize_and_unknown_are_refused_by_name),
        TEST(slow_reader_is_bounded_and_loses_nothing),
        TEST(a_loop_can_send_a_long_stream_to_a_slow_reader),
        TEST_OWN_SERVER(no_permit_left_is_resource_exhausted),
        TEST(drain_finishes_what_runs_and_refuses_what_comes),
        TEST(drain_cancels_after_the_grace_time),
        cmocka_unit_test(client_comes_back_after_the_server_restarts),
        TEST(only_what_may_be_repeated_is_retried),
        cmocka_unit_test(what_the_contract_calls_idempotent_is_retried),
        cmocka_unit_test(calls_go_round_and_past_a_dead_endpoint),
        TEST(health_and_reflection_answer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
