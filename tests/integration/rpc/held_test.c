/* Streams one thread sends on while callbacks run on another: nothing goes under its hands. */
#include "fixture.h"

#include <google/protobuf/empty.pb-c.h>
#include <grpc/health/v1/health.chassis.h>

static struct result r; /* of the latest call */

static const struct chassis_call_options held = {.closed_after_half_close = true};

/* Until the stream's end has arrived here. */
static void send_until_over(struct chassis_client_stream *s)
{
    test_wait_until(chassis_stream_send_bytes(s, V("more")) == CHASSIS_CANCELLED);
}

static void a_held_stream_outlives_the_servers_end(void **state)
{
    struct chassis_client_stream *s = probe_open(rig.client, "Refuse", &held, &r);
    assert_ok(chassis_stream_send_bytes(s, V("this")));
    send_until_over(s);
    result_wait_messages(&r, 1);
    test_wait_until(r.writable != 0); /* who waits is told */
    for (int i = 0; i < 1000; i++) {  /* the stream is there, however long the sender takes */
        assert_int_equal(chassis_stream_send_bytes(s, V("x")), CHASSIS_CANCELLED);
    }
    assert_false(r.done);
    chassis_stream_half_close(s);
    assert_int_equal(result_wait(&r), CHASSIS_ABORTED);
    assert_string_equal(r.text, "refused 'this'");
    assert_string_equal(r.first, "one answer");
    assert_int_equal(r.times, 1);
}

static void cancelling_lets_go_of_a_held_stream_as_well(void **state)
{
    struct chassis_client_stream *s = probe_open(rig.client, "Refuse", &held, &r);
    assert_ok(chassis_stream_send_bytes(s, V("this")));
    send_until_over(s);
    assert_false(r.done);
    chassis_stream_cancel(s);
    assert_int_equal(result_wait(&r), CHASSIS_ABORTED); /* what the server said came first */
    s = probe_open(rig.client, "Chat", &held, &r);
    chassis_stream_cancel(s); /* and one that has not ended */
    assert_int_equal(result_wait(&r), CHASSIS_CANCELLED);
    assert_int_equal(r.times, 1);
}

static void other_streams_end_by_themselves(void **state)
{
    struct chassis_client_stream *s = probe_open(rig.client, "Refuse", NULL, &r);
    assert_ok(chassis_stream_send_bytes(s, V("this")));
    assert_int_equal(result_wait(&r), CHASSIS_ABORTED); /* without a half-close */
}

static void a_half_closed_stream_ends_when_the_server_does(void **state)
{
    struct chassis_client_stream *s = probe_open(rig.client, "Chat", &held, &r);
    assert_ok(chassis_stream_send_bytes(s, V("hello")));
    chassis_stream_half_close(s);
    assert_ok(result_wait(&r));
    assert_string_equal(r.first, "hello");
}

static void server_streams_are_always_held(void **state)
{
    static const struct chassis_method method = {.name = "Fail",
                                                 .path = "/draft.test.Probe/Fail",
                                                 .service = "draft.test.Probe",
                                                 .kind = CHASSIS_SERVER_STREAM};
    struct chassis_client_stream *s = NULL;
    result_init(&r);
    assert_ok(chassis_stream_open(rig.client, &method, NULL, &result_stream, &r, &s, NULL));
    assert_ok(chassis_stream_send_bytes(s, V("5")));
    send_until_over(s);
    assert_false(r.done);
    chassis_stream_half_close(s);
    assert_int_equal(result_wait(&r), CHASSIS_UNIMPLEMENTED); /* a unary method, many messages */
}

/* The end comes at another moment of the sender's each time. */
static void the_end_may_come_at_any_moment(void **state)
{
    enum { ROUNDS = 200 };
    static struct result results[ROUNDS];
    for (unsigned i = 0; i < ROUNDS; i++) {
        struct result *result = &results[i];
        struct chassis_client_stream *s = probe_open(rig.client, "Refuse", &held, result);
        for (unsigned n = 0; n <= i; n++) {
            int rc = chassis_stream_send_bytes(s, V("this"));
            assert_true(rc == 0 || rc == CHASSIS_CANCELLED);
        }
        if (i % 2 == 0) {
            chassis_stream_half_close(s);
        } else {
            chassis_stream_cancel(s);
        }
        result_wait(result);
        assert_int_equal(result->times, 1);
    }
}

/* The linker puts this between a stream and its call. It lets the call end there. */
static atomic_bool ends_within_cancel;
void __real_rpc_client_op_cancel(void *op);
void __wrap_rpc_client_op_cancel(void *op);

void __wrap_rpc_client_op_cancel(void *op)
{
    __real_rpc_client_op_cancel(op);
    if (atomic_exchange(&ends_within_cancel, false)) {
        test_wait_until(r.done || r.writable != 0);
        assert_false(r.done);
    }
}

static void a_stream_is_held_as_long_as_cancel_uses_it(void **state)
{
    struct chassis_client_stream *s = probe_open(rig.client, "Chat", &held, &r);
    ends_within_cancel = true;
    chassis_stream_cancel(s);
    assert_false(ends_within_cancel);
    assert_int_equal(result_wait(&r), CHASSIS_CANCELLED);
    assert_int_equal(r.times, 1);
}

static void an_unreadable_message_leaves_the_stream_to_its_sender(void **state)
{
    static const struct chassis_method method = {
        .name = "Chat",
        .path = "/draft.test.Probe/Chat",
        .service = "draft.test.Probe",
        .kind = CHASSIS_BIDI_STREAM,
        .response = (const void *)&google__protobuf__empty__descriptor};
    struct chassis_client_stream *s = NULL;
    result_init(&r);
    assert_ok(chassis_stream_open(rig.client, &method, &held, &result_stream, &r, &s, NULL));
    assert_ok(chassis_stream_send_bytes(s, V("\xff")));
    test_wait_until(r.done || r.writable != 0);
    assert_false(r.done);
    assert_int_equal(chassis_stream_send_bytes(s, V("x")), CHASSIS_CANCELLED);
    chassis_stream_half_close(s);
    assert_int_equal(result_wait(&r), CHASSIS_INTERNAL);
}

/* An opener that is preempted before its half-close, until the server has answered. */
static atomic_bool is_opener_slow;
void __real_chassis_stream_half_close(struct chassis_client_stream *stream);
void __wrap_chassis_stream_half_close(struct chassis_client_stream *stream);

void __wrap_chassis_stream_half_close(struct chassis_client_stream *stream)
{
    if (atomic_exchange(&is_opener_slow, false)) {
        result_wait(&r);
        fail_msg("the stream was freed before its opener's half-close");
    }
    __real_chassis_stream_half_close(stream);
}

static void cancel_at_once(struct chassis_client_stream *stream, const void *message,
                           struct chassis_view encoded, void *data)
{
    result_stream.message(stream, message, encoded, data);
    chassis_stream_cancel(stream);
}

static void the_first_message_may_cancel_a_server_stream(void **state)
{
    const struct chassis_stream_handlers handlers = {cancel_at_once, NULL, result_stream.closed};
    const Grpc__Health__V1__HealthCheckRequest req = GRPC__HEALTH__V1__HEALTH_CHECK_REQUEST__INIT;
    result_init(&r);
    is_opener_slow = true;
    assert_ok(health_watch_open(rig.client, &req, NULL, &handlers, &r, NULL, NULL));
    is_opener_slow = false;
    assert_int_equal(result_wait(&r), CHASSIS_CANCELLED);
    assert_int_equal(r.messages, 1);
}

/* A task that keeps an executor from everything else until it is let go. */
struct plug {
    struct chassis_task task;
    atomic_bool in, out;
};

static void run_plug(struct chassis_task *task)
{
    struct plug *plug = chassis_container_of(task, struct plug, task);
    plug->in = true;
    test_wait_until(plug->out);
}

/* The end was announced to the sender, who let go before the announcement ran. */
static void letting_go_while_the_end_waits_for_its_turn_closes_the_stream(void **state)
{
    struct chassis_executor *executor;
    assert_ok(chassis_os_thread_start("callbacks", &executor));
    struct chassis_client *client = RIG_CLIENT(&rig, .executor = executor);
    for (unsigned i = 0; i < 2; i++) {
        struct plug plug = {.task.run = run_plug};
        struct chassis_client_stream *s = probe_open(client, "Refuse", &held, &r);
        assert_ok(chassis_stream_send_bytes(s, V("this")));
        result_wait_messages(&r, 1);
        chassis_post(executor, &plug.task);
        test_wait_until(plug.in);
        send_until_over(s);
        if (i == 0) {
            chassis_stream_half_close(s);
        } else {
            chassis_stream_cancel(s);
        }
        plug.out = true;
        result_wait(&r);
        assert_int_equal(r.times, 1);
    }
    chassis_client_free(client);
    chassis_os_thread_stop(executor);
}

/* With a server that ended the stream, and with one that would not. */
static void freeing_the_client_ends_what_nobody_let_go(void **state)
{
    static const char *const paths[] = {"/draft.test.Probe/Refuse", "/draft.test.Probe/Chat"};
    for (unsigned i = 0; i < 2; i++) {
        struct chassis_client *client = RIG_CLIENT(&rig);
        struct chassis_client_stream *s = probe_open(client, paths[i], &held, &r);
        assert_ok(chassis_stream_send_bytes(s, V("this")));
        if (i == 0) {
            send_until_over(s);
        }
        chassis_fault_arm("rpc.client.abandoned", 1);
        chassis_client_free(client);
        assert_true(chassis_fault_disarm());
        assert_true(r.done);
        assert_int_equal(r.times, 1);
        assert_int_equal(r.code, i == 0 ? CHASSIS_ABORTED : CHASSIS_CANCELLED);
    }
}

/* Who is told that no server ran it may send it again. */
static void what_was_run_is_not_reported_as_not_run(void **state)
{
    for (unsigned i = 0; i < 50; i++) { /* the end comes while the half-close goes */
        struct chassis_client_stream *s = probe_open(rig.client, "Fail", &held, &r);
        assert_ok(chassis_stream_send_bytes(s, V("14")));
        chassis_stream_half_close(s);
        assert_int_equal(result_wait(&r), CHASSIS_UNAVAILABLE);
        assert_false(r.not_run);
    }
    struct chassis_client *nowhere = RIG_CLIENT(&rig, .target = test_dead_address());
    assert_int_equal(probe(nowhere, "Echo", "", NULL, &r), CHASSIS_UNAVAILABLE);
    assert_true(r.not_run);
    chassis_client_free(nowhere);
    struct chassis_client_stream *chat = probe_open(rig.client, "Chat", NULL, &r);
    assert_ok(chassis_stream_send_bytes(chat, V("until drain")));
    result_wait_messages(&r, 1);
    chassis_server_refuse(rig.server);
    result_wait(&r);
    assert_string_equal(r.text, "draining");
    assert_false(r.not_run);
    probe(rig.client, "Echo", "", NULL, &r);
    assert_true(r.not_run);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(letting_go_while_the_end_waits_for_its_turn_closes_the_stream),
        TEST(a_held_stream_outlives_the_servers_end),
        TEST(cancelling_lets_go_of_a_held_stream_as_well),
        TEST(other_streams_end_by_themselves),
        TEST(a_half_closed_stream_ends_when_the_server_does),
        TEST(server_streams_are_always_held),
        TEST(the_end_may_come_at_any_moment),
        TEST(a_stream_is_held_as_long_as_cancel_uses_it),
        TEST(an_unreadable_message_leaves_the_stream_to_its_sender),
        TEST(the_first_message_may_cancel_a_server_stream),
        TEST(freeing_the_client_ends_what_nobody_let_go),
        TEST(what_was_run_is_not_reported_as_not_run),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
