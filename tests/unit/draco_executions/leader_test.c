/* The leader's own commands, on a consensus of one node in virtual time. */
#include "draco/node/leader.h"
#include "draco/schema.h"
#include "test.h"
#include "testing/sim.h"
#include "tests/unit/replica/array_store.h"
#include "tests/unit/replica/fake_consensus.h"

static struct draco_leader leader;

static void lead(void *data)
{
    replica_start(leader.replica, data, ((struct chassis_consensus *)data)->executor);
    draco_leader_set(&leader, true);
}

static void stop(void *data)
{
    draco_leader_set(&leader, false);
    replica_stop(leader.replica);
}

static void a_leader_that_is_deposed_begins_no_epoch(void **state)
{
    struct chassis_sim *sim = chassis_sim_new(1);
    struct chassis_sim_host *host = chassis_sim_host_new(sim, "one");
    struct replica replica = {.schema = &draco_schema};
    struct chassis_state_machine machine = replica_machine(&replica);
    struct chassis_consensus node = {.store = array_store_of(&draco_schema),
                                     .executor = chassis_sim_executor(host, "loop", 0),
                                     .machine = &machine,
                                     .deposed = true};
    draco_leader_init(&leader, &replica);
    chassis_sim_call(node.executor, lead, &node);
    (void)chassis_sim_run(sim, CHASSIS_NS_PER_S, NULL, NULL);
    assert_true(node.proposals != 0);
    assert_int_equal(node.applied, 0);
    node.deposed = false;
    (void)chassis_sim_run(sim, CHASSIS_NS_PER_S, NULL, NULL);
    assert_int_equal(leader.heartbeats.epoch, 1);
    chassis_sim_call(node.executor, stop, NULL);
    chassis_sim_free(sim);
    chassis_store_close(node.store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_leader_that_is_deposed_begins_no_epoch)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
