/* Quick commands that another loop proposes in one turn, and that are handed over together. */
#include "rig.h"

enum { N = 300 };

static struct rig_proposal proposals[N];

static void propose_all(void *executor)
{
    for (unsigned i = 0; i < N; i++) {
        struct chassis_proposal *p = &proposals[i].p;
        *p = (struct chassis_proposal){.executor = executor,
                                       .timeout_ns = 60 * CHASSIS_NS_PER_S,
                                       .early = true,
                                       .quick = true,
                                       .done = rig_proposed};
        chassis_buf_printf(&p->command, "key=%u", i);
        chassis_consensus_propose(rig.nodes[0].node, p);
    }
}

static void quick_commands_of_another_loop_are_applied_in_order(void **state)
{
    struct chassis_executor *other;
    start_cluster(1);
    assert_ok(chassis_os_thread_start("other", &other));
    chassis_os_call(other, propose_all, other);
    for (unsigned i = 0; i < N; i++) {
        test_wait_until(proposals[i].done);
        assert_ok(proposals[i].p.status);
        assert_true(i == 0 || proposals[i].p.index > proposals[i - 1].p.index);
        chassis_buf_fini(&proposals[i].p.result);
    }
    test_wait_until(strcmp(get(0, "key"), test_printf("%u", N - 1)) == 0);
    rig_stop(0);
    chassis_os_thread_stop(other);
}

int main(void)
{
    const struct CMUnitTest tests[] = {TEST(quick_commands_of_another_loop_are_applied_in_order)};
    chassis_log_set_level("", getenv("VERBOSE") != NULL ? CHASSIS_LOG_DEBUG : CHASSIS_LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
