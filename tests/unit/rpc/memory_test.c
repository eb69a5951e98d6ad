/* The memory limit that all calls share. The test is the transport, and no handler runs. */
#include "test.h"

#include "lib/metrics_page.h"
#include "os/os.h"
#include "rpc/memory.h"
#include "rpc/server_impl.h"

static void post(struct chassis_executor *executor, struct chassis_task *task)
{
    task->run(task);
}

static bool is_current(struct chassis_executor *executor)
{
    return true;
}

static void on_open(const void *handlers, struct chassis_call *call, const void *request)
{
    fail();
}

static struct chassis_server *serve(void)
{
    static const struct chassis_executor_ops ops = {.post = post, .is_current = is_current};
    static struct chassis_executor executor = {.ops = &ops};
    static const struct chassis_method method = {
        .name = "M", .path = "/S/M", .service = "S", .kind = CHASSIS_UNARY};
    static const struct chassis_method_binding binding = {&method, on_open, NULL, NULL, NULL};
    static const struct chassis_service_type type = {"S", &binding, 1, NULL, NULL};
    const struct chassis_server_options options = {.loop = &executor, .workers = &executor};
    struct chassis_server *server;
    struct chassis_error err = {0};
    assert_ok(chassis_server_new(&options, &server, &err));
    assert_ok(chassis_server_add(server, (struct chassis_service){.type = &type}, &err));
    return server;
}

static void op_end(struct chassis_call *call, const struct chassis_outcome *outcome)
{
}

static unsigned n_dropped;

static void op_drop(struct chassis_call *call)
{
    n_dropped++;
}

static void op_peer(struct chassis_call *call, struct chassis_transport_peer *ret_peer)
{
    ret_peer->address = "ipv4:127.0.0.1:1";
}

static void one_search_cuts_off_many_stalled_clients(void **state)
{
    enum { CALLS = 64, MIB = 1 << 20 };
    static const struct chassis_transport_ops ops = {
        .name = "test", .peer = op_peer, .end = op_end, .drop = op_drop};
    struct chassis_call *calls[CALLS];
    struct chassis_server *server = serve();
    server->options.call_bytes_max = (size_t)CALLS * MIB;
    for (unsigned i = 0; i < CALLS; i++) {
        calls[i] = chassis_call_new(server, chassis_server_find(server, chassis_view_str("/S/M")),
                                    &ops, NULL, UINT64_MAX);
        chassis_call_unsent(calls[i], MIB);
        calls[i]->moved_ns = chassis_os_monotonic_ns() + 3600 * CHASSIS_NS_PER_S;
    }
    assert_false(chassis_call_has_memory(calls[0], MIB)); /* nobody is stalled yet */
    assert_true(chassis_call_has_memory(calls[0], 100));
    chassis_call_unsent(calls[0], 0); /* memory is still short, but one message fits */
    assert_true(chassis_call_has_memory(calls[0], MIB));
    server->next_turn_ns = UINT64_MAX;
    assert_false(chassis_call_has_memory(calls[0], MIB));
    chassis_call_unsent(calls[0], MIB);
    for (unsigned i = 0; i < CALLS; i++) {
        calls[i]->moved_ns = CALLS - i;
    }
    server->look_again_ns = 0;
    assert_true(rpc_memory_drop_slowest(server));
    assert_int_equal(n_dropped, 5);
    assert_true(test_metric("draft_rpc_server_cut_off_total{reason='memory'}") == 5);
    assert_true(calls[CALLS - 5]->unsent == 0 && calls[CALLS - 6]->unsent == MIB);
    server->dropped_ns = chassis_os_monotonic_ns() + 3600 * CHASSIS_NS_PER_S;
    assert_false(chassis_call_has_memory(calls[0], MIB)); /* those calls are not freed yet */
    assert_int_equal(n_dropped, 5);
    for (unsigned i = 1; i <= 5; i++) {
        rpc_memory_forget(calls[CALLS - i]);
    }
    assert_int_equal(server->dropped_bytes, 0);
    while (rpc_memory_is_short(server)) {
        assert_true(rpc_memory_drop_slowest(server));
    }
    assert_int_equal(n_dropped, 20);
    assert_true(chassis_call_has_memory(calls[0], 5 * MIB)); /* 44 + 15 + 5 fit */
    server->dropped_ns = chassis_os_monotonic_ns() + 3600 * CHASSIS_NS_PER_S;
    assert_false(chassis_call_has_memory(calls[0], 6 * MIB));
    server->dropped_ns = 0; /* long ago */
    assert_true(chassis_call_has_memory(calls[0], 6 * MIB));
    for (unsigned i = 0; i < 10; i++) {
        assert_false(chassis_server_peak_is_over(server));
    }
    for (unsigned i = 0; i < CALLS; i++) {
        rpc_memory_forget(calls[i]);
        chassis_call_reject(calls[i], &(struct chassis_error){.code = CHASSIS_ABORTED});
        chassis_call_release(calls[i]);
    }
    assert_true(rpc_pool_wait_idle(server, 0));
    assert_int_equal(server->dropped_bytes, 0);
    unsigned over_n = 0;
    for (unsigned i = 0; i < 10; i++) {
        over_n += chassis_server_peak_is_over(server);
    }
    assert_int_equal(over_n, 1);
    chassis_server_free(server);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_search_cuts_off_many_stalled_clients),
    };
    chassis_log_set_level("", CHASSIS_LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
