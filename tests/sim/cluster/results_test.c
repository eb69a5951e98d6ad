/* Nodes whose commands get other results than on the other nodes. */
#include "internal.h"
#include "test.h"

#define MS(n) ((uint64_t)(n)*CHASSIS_NS_PER_MS)

static struct cluster *c;
static struct node *leader, *follower, *third;
static void (*scenario)(void);

static void run_for(uint64_t ns)
{
    (void)chassis_sim_run(c->sim, ns, NULL, NULL);
}

static struct chassis_consensus_status status_of(const struct node *node)
{
    struct chassis_consensus_status status;
    chassis_consensus_status(node->consensus, &status);
    return status;
}

static void on_written(struct chassis_proposal *p)
{
    chassis_buf_fini(&p->result);
}

/* Returns the status of the write, half a second later. */
static int write_at(struct node *node)
{
    struct chassis_proposal p = {.done = on_written, .timeout_ns = MS(400)};
    struct sim_op op = {.kind = SIM_READ};
    while (op.kind != SIM_WRITE) {
        chassis_buf_clear(&p.command);
        c->workload->next(c->workload, &c->prng, &op, &p.command);
    }
    chassis_consensus_propose(node->consensus, &p);
    run_for(MS(500));
    return p.status;
}

static int read_at(struct node *node)
{
    struct chassis_store *store = chassis_consensus_store_acquire(node->consensus);
    struct chassis_txn *txn;
    int rc = chassis_store_begin(store, false, &txn, NULL);
    if (rc == 0) {
        chassis_txn_abort(txn);
    }
    chassis_consensus_store_release(node->consensus, store);
    return rc;
}

static void expect_stopped(const struct node *stopped)
{
    for (struct node *node = c->nodes; node < c->nodes + c->n; node++) {
        assert_int_equal(node->found_damage, node == stopped);
        assert_int_equal(read_at(node), node == stopped ? CHASSIS_UNAVAILABLE : 0);
    }
}

static void script(struct cluster *cluster)
{
    c = cluster;
    run_for(MS(4000));
    leader = &c->nodes[status_of(&c->nodes[0]).leader_id - 1];
    follower = &c->nodes[(leader->index + 1) % c->n];
    third = &c->nodes[(leader->index + 2) % c->n];
    assert_ok(write_at(follower));
    expect_stopped(NULL);
    scenario();
}

static void play(void (*scene)(void), unsigned n_nodes)
{
    struct sim_config config = {.seed = 1, .n_nodes = n_nodes, .script = script};
    struct sim_workload *workload = sim_register_new(0);
    struct sim_report report;
    scenario = scene;
    assert_true(sim_cluster_run(&config, workload, &report));
    sim_register_free(workload);
}

static void stop_one(struct node *wrong)
{
    wrong->miscounts = true;
    assert_ok(write_at(third));
    expect_stopped(wrong);
    assert_int_equal(write_at(wrong), CHASSIS_SHUTTING_DOWN);
    wrong->miscounts = wrong->found_damage = false;
    node_crash(wrong, false);
    node_start(wrong);
    run_for(MS(4000));
    assert_ok(write_at(wrong));
    expect_stopped(NULL);
}

static void follower_differs(void)
{
    stop_one(follower);
}

static void a_follower_that_differs_stops(void **state)
{
    play(follower_differs, 3);
    play(follower_differs, 5);
}

static void leader_differs(void)
{
    stop_one(leader);
}

static void a_leader_that_differs_stops_alone(void **state)
{
    play(leader_differs, 3);
}

static void third_is_down(void)
{
    node_crash(third, false);
    leader->miscounts = true;
    assert_ok(write_at(follower));
    run_for(MS(8000));
    assert_false(leader->found_damage || follower->found_damage);
    assert_int_not_equal(status_of(leader).checkpoint_index, 0); /* it has verified its store */
    node_start(third);
    run_for(MS(3000));
    expect_stopped(leader);
}

static void a_voter_that_returns_decides(void **state)
{
    play(third_is_down, 3);
}

static void all_differ(void)
{
    leader->miscounts = follower->miscounts = third->miscounts = true;
    assert_ok(write_at(follower));
    run_for(MS(8000));
    expect_stopped(NULL);
}

static void without_a_majority_no_node_stops(void **state)
{
    play(all_differ, 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_follower_that_differs_stops),
        cmocka_unit_test(a_leader_that_differs_stops_alone),
        cmocka_unit_test(a_voter_that_returns_decides),
        cmocka_unit_test(without_a_majority_no_node_stops),
    };
    chassis_log_set_level("", CHASSIS_LOG_FATAL);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
