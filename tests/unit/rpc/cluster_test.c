/* Whom the client of a cluster believes, and where its calls go then. */
#include "rpc/client/balancer.h"
#include "rpc/client/cluster_view.h"
#include "test.h"

static const struct rpc_cluster_view never_answered;

static struct rpc_cluster_view view(uint64_t self, uint64_t term, uint64_t leader)
{
    return (struct rpc_cluster_view){.cluster_id = "c1",
                                     .self = self,
                                     .term = term,
                                     .leader = leader,
                                     .n_members = 3,
                                     .members = {{1, "n1:1"}, {2, "n2:1"}, {3, "n3:1"}}};
}

static void the_leader_of_the_highest_term_is_believed(void **state)
{
    struct rpc_cluster_view old = view(1, 4, 1), leader = view(2, 5, 2), follower = view(3, 5, 2);
    assert_true(rpc_cluster_view_outranks(&follower, &old));
    assert_true(rpc_cluster_view_outranks(&leader, &follower));
    assert_false(rpc_cluster_view_outranks(&follower, &leader));
    leader.members[0].state = follower.members[0].state = RPC_NODE_LOST;
    assert_int_equal(rpc_cluster_view_state(&leader, &old, RPC_WATCH_ANSWERED, "n1:1"),
                     RPC_NODE_LOST);
    assert_int_equal(rpc_cluster_view_state(&follower, &old, RPC_WATCH_ANSWERED, "n1:1"),
                     RPC_NODE_UP);
}

static void a_node_is_known_by_its_answer_or_else_by_its_address(void **state)
{
    struct rpc_cluster_view leader = view(2, 5, 2), own = view(1, 4, 1);
    leader.members[0].state = RPC_NODE_LOST;
    assert_int_equal(rpc_cluster_view_state(&leader, &own, RPC_WATCH_SILENT, "proxy:7"),
                     RPC_NODE_LOST);
    assert_int_equal(rpc_cluster_view_state(&leader, &never_answered, RPC_WATCH_SILENT, "n1:1"),
                     RPC_NODE_LOST);
    assert_int_equal(rpc_cluster_view_state(&leader, &never_answered, RPC_WATCH_SILENT, "gone:1"),
                     RPC_NODE_AVOIDED);
    own.cluster_id[1] = '2';
    assert_int_equal(rpc_cluster_view_state(&leader, &own, RPC_WATCH_ANSWERED, "other:1"),
                     RPC_NODE_UP);
}

static void a_member_that_came_back_empty_and_alone_stays_lost(void **state)
{
    struct rpc_cluster_view leader = view(2, 1, 2), emptied = view(1, 1, 1);
    emptied.cluster_id[1] = '2';
    emptied.n_members = 1;
    leader.members[2].state = RPC_NODE_LOST;
    assert_true(rpc_cluster_view_outranks(&leader, &emptied));
    assert_false(rpc_cluster_view_outranks(&emptied, &leader));
    assert_int_equal(rpc_cluster_view_state(&leader, &emptied, RPC_WATCH_ANSWERED, "n3:1"),
                     RPC_NODE_LOST);
}

static void leaving_nodes_and_learners_are_avoided_and_older_builds_are_not(void **state)
{
    struct rpc_cluster_view leader = view(2, 5, 2), leaving = view(1, 5, 2),
                            learner = view(4, 5, 2);
    leaving.members[0].state = RPC_NODE_AVOIDED;
    assert_int_equal(rpc_cluster_view_state(&leader, &leaving, RPC_WATCH_ANSWERED, "n1:1"),
                     RPC_NODE_AVOIDED);
    assert_int_equal(rpc_cluster_view_state(&leader, &learner, RPC_WATCH_ANSWERED, "n4:1"),
                     RPC_NODE_AVOIDED);
    assert_int_equal(
        rpc_cluster_view_state(&leader, &never_answered, RPC_WATCH_UNSUPPORTED, "n3:1"),
        RPC_NODE_UP);
    assert_int_equal(rpc_cluster_view_state(NULL, &never_answered, RPC_WATCH_SILENT, "n3:1"),
                     RPC_NODE_UP);
}

static void a_spare_gets_calls_only_in_place_of_a_named_node(void **state)
{
    struct rpc_endpoint untried = {.standing = RPC_SHUNNED, .learned = true}, named = {0},
                        spare = {.standing = RPC_SPARE, .learned = true};
    struct rpc_endpoint *list[] = {&untried, &spare, &named};
    struct rpc_balancer b = {.endpoints = list, .n = 3};
    for (int i = 0; i < 6; i++) {
        assert_ptr_equal(
            rpc_balancer_choose(&b, i < 3 ? RPC_IN_TURN : RPC_BY_COST, NULL, 1).endpoint, &named);
    }
    assert_ptr_equal(rpc_balancer_choose(&b, RPC_IN_TURN, &named, 1).endpoint, &spare);
    named.standing = RPC_SHUNNED;
    assert_ptr_equal(rpc_balancer_choose(&b, RPC_IN_TURN, NULL, 1).endpoint, &spare);
    assert_ptr_equal(rpc_balancer_choose(&b, RPC_IN_TURN, &spare, 1).endpoint, &spare);
    spare.standing = RPC_SHUNNED;
    assert_ptr_equal(rpc_balancer_choose(&b, RPC_IN_TURN, &named, 1).endpoint, &named);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_leader_of_the_highest_term_is_believed),
        cmocka_unit_test(a_node_is_known_by_its_answer_or_else_by_its_address),
        cmocka_unit_test(a_member_that_came_back_empty_and_alone_stays_lost),
        cmocka_unit_test(leaving_nodes_and_learners_are_avoided_and_older_builds_are_not),
        cmocka_unit_test(a_spare_gets_calls_only_in_place_of_a_named_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
