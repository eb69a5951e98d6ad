/* When a member replaces its client. Each time costs its group a rebalance. */
#include "test.h"

#include "broker/kafka/member_state.h"

static void only_a_member_that_misses_its_coordinator_joins_again(void **state)
{
    const uint64_t second_ns = CHASSIS_NS_PER_S;
    char name[] = "billing";
    struct kafka_group group = {.name = name};
    struct member m = {.group = &group, .n_moves = 1, .missed_until_ns = 45 * second_ns};
    assert_true(kafka_member_has_old_address(&m, 2, 44 * second_ns));
    assert_false(kafka_member_has_old_address(&m, 1, 44 * second_ns)); /* no broker has moved */
    assert_false(kafka_member_has_old_address(&m, 2, 46 * second_ns)); /* the failure is old */
    assert_true(kafka_member_has_old_address(&m, 2, 61 * second_ns));  /* it has waited too long */
    m.state = MEMBER_STEADY;
    assert_false(kafka_member_has_old_address(&m, 2, 61 * second_ns));
    m.state = MEMBER_WAIT_ASSIGNMENT;
    group.name = NULL; /* such a subscription has no coordinator */
    assert_false(kafka_member_has_old_address(&m, 2, 61 * second_ns));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_member_that_misses_its_coordinator_joins_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
