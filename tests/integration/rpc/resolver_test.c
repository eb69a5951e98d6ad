/* Clients of a name: endpoints that come late, change, and go. */
#include "fixture.h"

#include "rpc/client/client_impl.h"
#include "rpc/client/resolver.h"

static struct result r; /* of the latest call */

/* A resolver that says what the test tells it to say. */
static struct {
    struct chassis_resolver base;
    pthread_mutex_t lock;
    chassis_endpoints_cb update;
    void *data;
    char name[64];
} fake = {.lock = PTHREAD_MUTEX_INITIALIZER};

static int fake_start(struct chassis_resolver *base, const char *name, chassis_endpoints_cb update,
                      void *data, struct chassis_resolution **ret_resolution,
                      struct chassis_error *err)
{
    pthread_mutex_lock(&fake.lock);
    fake.update = update;
    fake.data = data;
    snprintf(fake.name, sizeof fake.name, "%s", name);
    pthread_mutex_unlock(&fake.lock);
    *ret_resolution = (struct chassis_resolution *)base;
    return 0;
}

static void fake_stop(struct chassis_resolver *base, struct chassis_resolution *resolution)
{
    assert_ptr_equal(resolution, base);
    pthread_mutex_lock(&fake.lock);
    fake.update = NULL;
    pthread_mutex_unlock(&fake.lock);
}

static void fake_say(const char *address, const char *why)
{
    const struct chassis_endpoint endpoint = {.address = address};
    pthread_mutex_lock(&fake.lock);
    assert_non_null(fake.update);
    fake.update(&endpoint, address != NULL ? 1 : 0, why, fake.data);
    pthread_mutex_unlock(&fake.lock);
}

static struct chassis_client *fake_client(void)
{
    fake.base = (struct chassis_resolver){fake_start, fake_stop};
    return RIG_CLIENT(&rig, .target = "draft:///probe", .resolver = &fake.base);
}

static void calls_and_streams_wait_for_the_first_endpoint(void **state)
{
    static struct result calls[50], stream;
    struct chassis_client *client = fake_client();
    assert_string_equal(fake.name, "probe");
    for (int i = 0; i < 50; i++) {
        probe_start(client, "Echo", "late", NULL, &calls[i]);
    }
    struct chassis_client_stream *s = probe_open(client, "Chat", NULL, &stream);
    for (int i = 0; i < 10; i++) { /* what is sent meanwhile is kept */
        assert_ok(chassis_stream_send_bytes(s, V("kept")));
    }
    chassis_stream_half_close(s);
    assert_int_equal(probe_calls, 0);
    fake_say(rig.address, NULL);
    for (int i = 0; i < 50; i++) {
        assert_ok(result_wait(&calls[i]));
        assert_string_equal(calls[i].first, "late");
    }
    assert_ok(result_wait(&stream));
    assert_int_equal(stream.messages, 10);
    assert_string_equal(stream.first, "kept");
    chassis_client_free(client);
}

static void a_wait_ends_with_the_deadline(void **state)
{
    const struct chassis_call_options options = {.timeout_ms = 50};
    struct chassis_client *client = fake_client();
    assert_int_equal(probe(client, "Echo", "", &options, &r), CHASSIS_DEADLINE_EXCEEDED);
    assert_contains(r.text, "draft:///probe");
    probe_open(client, "Chat", &options, &r);
    assert_int_equal(result_wait(&r), CHASSIS_DEADLINE_EXCEEDED);
    assert_contains(r.text, "draft:///probe");
    assert_int_equal(r.times, 1);
    chassis_client_free(client);
}

static void the_sender_of_a_held_stream_hears_that_the_wait_has_failed(void **state)
{
    const struct chassis_call_options options = {.timeout_ms = 50, .closed_after_half_close = true};
    struct chassis_client *client = fake_client();
    struct chassis_client_stream *s = probe_open(client, "Chat", &options, &r);
    test_wait_until(r.writable != 0);
    assert_int_equal(chassis_stream_send_bytes(s, V("late")), CHASSIS_CANCELLED);
    chassis_stream_half_close(s);
    assert_int_equal(result_wait(&r), CHASSIS_DEADLINE_EXCEEDED);
    chassis_client_free(client);
}

static void a_waiting_stream_can_be_cancelled(void **state)
{
    struct chassis_client *client = fake_client();
    struct chassis_client_stream *s = probe_open(client, "Chat", NULL, &r);
    chassis_stream_cancel(s);
    assert_int_equal(result_wait(&r), CHASSIS_CANCELLED);
    assert_int_equal(r.times, 1);
    chassis_client_free(client);
}

static void freeing_a_client_ends_what_waits(void **state)
{
    static struct result call, stream;
    struct chassis_client *client = fake_client();
    probe_start(client, "Echo", "", NULL, &call);
    struct chassis_client_stream *s = probe_open(client, "Chat", NULL, &stream);
    chassis_stream_send_bytes(s, V("lost"));
    chassis_client_free(client);
    assert_null(fake.update);
    assert_true(call.done && stream.done);
    assert_int_equal(call.code, CHASSIS_CANCELLED);
    assert_int_equal(stream.code, CHASSIS_CANCELLED);
    assert_int_equal(call.times + stream.times, 2);
    assert_int_equal(probe_calls, 0);
}

/* A chain of calls, each started by the reply to the one before. */
struct load {
    struct chassis_client *client;
    atomic_bool stop;
    atomic_uint done, failed, running;
};

static void load_reply(const struct chassis_reply *reply, void *data)
{
    struct load *load = data;
    load->done++;
    atomic_fetch_add(&load->failed, reply->code != 0);
    if (load->stop) {
        load->running--;
        return;
    }
    chassis_client_call_bytes(load->client, "/draft.test.Probe/Echo", V("x"), NULL, load_reply,
                              load);
}

static void load_passes(struct load *load, unsigned n)
{
    unsigned from = load->done;
    test_wait_until(load->done - from >= n);
}

static void endpoints_change_under_load_without_a_failed_call(void **state)
{
    struct rig a, b;
    static struct result parked;
    RIG_START(&a);
    RIG_START(&b);
    struct load load = {.client = fake_client()};
    fake_say(a.address, NULL);
    probe_park(load.client, NULL, &parked);
    for (unsigned i = 0; i < 8; i++) {
        load.running++;
        chassis_client_call_bytes(load.client, "/draft.test.Probe/Echo", V("x"), NULL, load_reply,
                                  &load);
    }
    for (int round = 0; round < 10; round++) {
        load_passes(&load, 50);
        fake_say((round & 1) == 0 ? b.address : a.address, NULL);
    }
    fake_say(b.address, NULL);
    load_passes(&load, 50);
    assert_false(parked.done); /* the removed endpoint finishes what it began */
    probe_release();
    assert_ok(result_wait(&parked));
    chassis_server_drain(a.server, 20000);
    load_passes(&load, 50);
    load.stop = true;
    test_wait_until(load.running == 0);
    assert_int_equal(load.failed, 0);
    chassis_client_free(load.client);
    rig_stop(&b);
    rig_stop(&a);
}

static void nobody_left_is_told_with_the_reason(void **state)
{
    struct chassis_client *client = fake_client();
    fake_say(rig.address, NULL);
    assert_ok(probe(client, "Echo", "", NULL, &r));
    fake_say(NULL, "all three processes are in maintenance");
    assert_int_equal(probe(client, "Echo", "", NULL, &r), CHASSIS_UNAVAILABLE);
    assert_contains(r.text, "draft:///probe");
    assert_contains(r.text, "all three processes are in maintenance");
    struct chassis_error err = {0};
    struct chassis_client_stream *s = NULL;
    assert_int_equal(chassis_stream_open_path(client, "/draft.test.Probe/Chat", NULL,
                                              &result_stream, &r, &s, &err),
                     CHASSIS_UNAVAILABLE);
    assert_null(s);
    assert_contains(err.text, "maintenance");
    fake_say(rig.address, NULL);
    assert_ok(probe(client, "Echo", "", NULL, &r));
    chassis_client_free(client);
}

static void freeing_a_client_does_not_wait_for_a_retry(void **state)
{
    const struct chassis_call_options idempotent = {.idempotent = true, .timeout_ms = 7200 * 1000};
    struct chassis_client *client = RIG_CLIENT(&rig, .attempts_max = 10);
    chassis_fault_arm("rpc.client.retry.late", 1); /* the retry comes in an hour */
    probe_start(client, "Fail", "14", &idempotent, &r);
    test_wait_until(strcmp(chassis_fault_fired_at(), "rpc.client.retry.late") == 0);
    chassis_client_free(client);
    assert_true(chassis_fault_disarm());
    assert_true(r.done);
    assert_int_equal(r.code, CHASSIS_CANCELLED);
    assert_int_equal(probe_calls, 1);
}

/* Whatever the client is at when it goes: the answer on its way, or the wait for the next attempt. */
static void calls_of_a_freed_client_are_cancelled_never_unavailable(void **state)
{
    const struct chassis_call_options idempotent = {.idempotent = true, .timeout_ms = 7200 * 1000};
    for (unsigned i = 0; i < 400; i++) {
        struct chassis_client *client = RIG_CLIENT(&rig);
        probe_calls = 0;
        chassis_fault_arm("rpc.client.retry.late", 1); /* the attempts cannot run out first */
        probe_start(client, "Fail", "14", &idempotent, &r);
        test_wait_until(probe_calls != 0);
        for (unsigned turn = 0; turn < i % 100 * 150; turn++) {
            (void)chassis_os_monotonic_ns(); /* a little later each time */
        }
        chassis_client_free(client);
        chassis_fault_disarm();
        assert_true(r.done);
        assert_int_equal(r.code, CHASSIS_CANCELLED);
    }
}

/* The key of a channel has its settings. */
static void only_instances_of_the_chassis_are_pinged_often(void **state)
{
    const struct chassis_endpoint both[] = {{.address = "127.0.0.1:1"},
                                            {.address = "127.0.0.1:2", .foreign = true}};
    struct chassis_client *client = fake_client();
    fake.update(both, TEST_COUNT(both), NULL, fake.data);
    assert_contains(client->balancer.endpoints[0]->channel->key, "|30000|");
    assert_contains(client->balancer.endpoints[1]->channel->key, "|330000|");
    chassis_client_free(client);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(calls_and_streams_wait_for_the_first_endpoint),
        TEST(a_wait_ends_with_the_deadline),
        TEST(the_sender_of_a_held_stream_hears_that_the_wait_has_failed),
        TEST(a_waiting_stream_can_be_cancelled),
        TEST(freeing_a_client_ends_what_waits),
        cmocka_unit_test(endpoints_change_under_load_without_a_failed_call),
        TEST(nobody_left_is_told_with_the_reason),
        TEST(freeing_a_client_does_not_wait_for_a_retry),
        TEST(calls_of_a_freed_client_are_cancelled_never_unavailable),
        TEST(only_instances_of_the_chassis_are_pinged_often),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
