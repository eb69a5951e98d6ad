/* Connections that break without a word. */
#include "rig.h"

#include "rpc/client/client_impl.h"
#include "tunnel.h"

/* gRPC by itself asks twice for a sign of life, and then no more until there is data. */
static void an_idle_stream_notices_a_silent_break(void **state)
{
    struct rig rig;
    struct tunnel tunnel;
    struct result r;
    struct chassis_client_stream *s = NULL;
    char target[64];
    rig_start(&rig, (struct chassis_server_options){0});
    tunnel_start(&tunnel, chassis_http_grpc_port(rig.http));
    snprintf(target, sizeof target, "127.0.0.1:%u", tunnel.port);
    struct chassis_client *client =
        rig_client(&rig, (struct chassis_client_options){.target = target, .keepalive_ms = 1000});
    result_init(&r);
    assert_int_equal(chassis_stream_open_path(client, "/draft.test.Probe/Chat", NULL,
                                              &result_stream, &r, &s, NULL),
                     0);
    assert_int_equal(chassis_stream_send_bytes(s, chassis_view_str("hello")), 0);
    result_wait_messages(&r, 1);
    unsigned before = atomic_load(&tunnel.sent);
    test_wait_until(atomic_load(&tunnel.sent) >= before + 4);
    assert_false(r.done);
    uint64_t broken_ns = chassis_os_monotonic_ns();
    tunnel_break(&tunnel);
    test_wait_until(r.done);
    assert_in_range(chassis_os_monotonic_ns() - broken_ns, 0, 20 * CHASSIS_NS_PER_S);
    assert_int_equal(r.code, CHASSIS_UNAVAILABLE);
    chassis_client_free(client);
    tunnel_stop(&tunnel);
    rig_stop(&rig);
}

/* The requests fill the buffers of the connection, so gRPC holds them until it gives that up. */
static void callers_do_not_wait_for_a_full_connection(void **state)
{
    enum { CALLS = 32, BYTES = 1 << 20 };
    static struct result results[CALLS];
    static char request[BYTES];
    struct rig rig;
    struct tunnel tunnel;
    uint64_t ids[CALLS];
    rig_start(&rig, (struct chassis_server_options){0});
    tunnel_start(&tunnel, chassis_http_grpc_port(rig.http));
    struct chassis_client *client =
        RIG_CLIENT(&rig, .target = test_printf("127.0.0.1:%u", tunnel.port));
    assert_ok(probe(client, "Echo", "hello", NULL, &results[0]));
    tunnel_break(&tunnel);
    memset(request, 'x', BYTES - 1);
    for (int i = 0; i < CALLS; i++) {
        probe_start(client, "Echo", request,
                    &(struct chassis_call_options){.timeout_ms = i % 2 == 0 ? 300 : 60000,
                                                   .ret_id = &ids[i]},
                    &results[i]);
    }
    for (int i = 0; i < CALLS; i += 2) {
        assert_int_equal(result_wait(&results[i]), CHASSIS_DEADLINE_EXCEEDED);
    }
    for (int i = 1; i < CALLS; i += 2) {
        chassis_client_cancel(client, ids[i]);
    }
    for (int i = 1; i < CALLS; i += 2) {
        assert_int_equal(result_wait(&results[i]), CHASSIS_CANCELLED);
    }
    pthread_mutex_lock(&client->lock);
    unsigned held = client->refs - 1;
    pthread_mutex_unlock(&client->lock);
    assert_in_range(held, 2, CALLS);
    tunnel_stop(&tunnel);
    chassis_client_free(client);
    for (int i = 0; i < CALLS; i++) {
        assert_int_equal(results[i].times, 1);
    }
    rig_stop(&rig);
}

static void attempts_do_not_pile_up_in_a_full_connection(void **state)
{
    enum { CALLS = 12, BYTES = 3 << 20 };
    static struct result results[CALLS];
    static char request[BYTES];
    const struct chassis_call_options soon = {.timeout_ms = 200};
    struct rig rig;
    struct tunnel tunnel;
    struct result r;
    rig_start(&rig, (struct chassis_server_options){0});
    tunnel_start(&tunnel, chassis_http_grpc_port(rig.http));
    struct chassis_client *client =
        RIG_CLIENT(&rig, .target = test_printf("127.0.0.1:%u", tunnel.port));
    assert_ok(probe(client, "Echo", "hello", NULL, &r));
    tunnel_break(&tunnel);
    memset(request, 'x', BYTES - 1);
    for (int round = 0; strstr(r.text, "takes no more requests") == NULL; round++) {
        assert_in_range(round, 0, 20);
        for (int i = 0; i < CALLS; i++) {
            probe_start(client, "Echo", request, &soon, &results[i]);
        }
        for (int i = 0; i < CALLS; i++) {
            result_wait(&results[i]);
        }
        probe(client, "Echo", "", &soon, &r);
    }
    tunnel_stop(&tunnel);
    test_wait_until(probe(client, "Echo", "", NULL, &r) != 0 && !strstr(r.text, "takes no more"));
    chassis_client_free(client);
    rig_stop(&rig);
}

static void set_stuck_bytes(struct chassis_client *client, size_t endpoint, size_t bytes)
{
    pthread_mutex_lock(&client->lock);
    client->balancer.endpoints[endpoint]->stuck_bytes = bytes;
    pthread_mutex_unlock(&client->lock);
}

static void calls_avoid_full_connections_while_another_has_room(void **state)
{
    enum { INSTANCES = 3, FULL_BYTES = 1 << 30 };
    struct rig rigs[INSTANCES];
    struct result r;
    for (int i = 0; i < INSTANCES; i++) {
        RIG_START(&rigs[i]);
    }
    const char *target = test_printf("%s,%s,%s", rigs[0].address, rigs[1].address, rigs[2].address);
    struct chassis_client *client = RIG_CLIENT(NULL, .target = target, .timeout_ms = 60000);
    set_stuck_bytes(client, 0, FULL_BYTES);
    set_stuck_bytes(client, 1, FULL_BYTES);
    for (int i = 0; i < 10; i++) {
        assert_ok(probe(client, "Echo", "", NULL, &r));
    }
    set_stuck_bytes(client, 2, FULL_BYTES);
    assert_int_equal(probe(client, "Echo", "", NULL, &r), CHASSIS_UNAVAILABLE);
    assert_non_null(strstr(r.text, "takes no more requests"));
    chassis_client_free(client);
    for (int i = 0; i < INSTANCES; i++) {
        rig_stop(&rigs[i]);
    }
}

static void streams_do_not_wait_for_a_full_connection(void **state)
{
    enum { STREAMS = 256, BYTES = 64 << 10 };
    static struct result results[STREAMS];
    static char request[BYTES];
    struct rig rig;
    struct tunnel tunnel;
    rig_start(&rig, (struct chassis_server_options){0});
    tunnel_start(&tunnel, chassis_http_grpc_port(rig.http));
    struct chassis_client *client =
        RIG_CLIENT(&rig, .target = test_printf("127.0.0.1:%u", tunnel.port));
    const struct chassis_call_options soon = {.timeout_ms = 300, .closed_after_half_close = true};
    assert_ok(probe(client, "Echo", "hello", NULL, &results[0]));
    tunnel_break(&tunnel);
    for (int i = 0; i < STREAMS; i++) {
        struct chassis_client_stream *s = probe_open(client, "Chat", &soon, &results[i]);
        chassis_stream_send_bytes(s, chassis_view(request, sizeof request));
        chassis_stream_half_close(s);
    }
    for (int i = 0; i < STREAMS; i++) {
        assert_int_equal(result_wait(&results[i]), CHASSIS_DEADLINE_EXCEEDED);
    }
    assert_true(
        rpc_client_transport->is_connected(client->balancer.endpoints[0]->channel->channel));
    tunnel_stop(&tunnel);
    chassis_client_free(client);
    for (int i = 0; i < STREAMS; i++) {
        assert_int_equal(results[i].times, 1);
    }
    rig_stop(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_idle_stream_notices_a_silent_break),
        cmocka_unit_test(callers_do_not_wait_for_a_full_connection),
        cmocka_unit_test(attempts_do_not_pile_up_in_a_full_connection),
        cmocka_unit_test(calls_avoid_full_connections_while_another_has_room),
        cmocka_unit_test(streams_do_not_wait_for_a_full_connection),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
