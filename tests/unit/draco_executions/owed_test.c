/* Deleting executions while calls are owed for many. */
#include "draco/executions/owed.h"
#include "rig.h"
#include "test.h"

enum { MANY = 100 };

static const struct chassis_store_ops *plain;
static unsigned steps;

static int counted_next(struct chassis_cursor *cursor, struct chassis_view *ret_key,
                        struct chassis_view *ret_value)
{
    steps++;
    return plain->next(cursor, ret_key, ret_value);
}

/* It counts the rows that the command walks over. */
static int delete_execution(uint32_t n)
{
    struct draco_delete command = {rig_get(n).now.id};
    struct chassis_store_ops counting = *(plain = rig.store->ops);
    counting.next = counted_next;
    rig.store->ops = &counting;
    steps = 0;
    int r = rig_apply(&draco_delete_layout, &command);
    rig.store->ops = plain;
    return r;
}

static uint32_t end_many(void)
{
    for (unsigned i = 0; i < MANY; i++) {
        rig_create((struct rig_order){.version = RIG_HOOKS});
        assert_int_equal(rig_report(rig_take(), 1, DRACO_SUCCEEDED), 0);
    }
    return rig.created;
}

static void call_first(bool failed)
{
    struct replica_scan s = replica_scan_begin(rig.txn, &draco_hooks, chassis_view(NULL, 0));
    struct draco_hooked hooked = {chassis_arena_copy(&rig.arena, s.key), failed};
    replica_scan_end(&s, 0, NULL);
    assert_int_equal(rig_apply(&draco_hooked_layout, &hooked), 0);
}

static void a_delete_does_not_walk_over_the_calls_of_others(void **state)
{
    uint32_t last = end_many();
    assert_int_equal(delete_execution(last), CHASSIS_FAILED_PRECONDITION);
    assert_int_equal(steps, 0);
    call_first(false);
    call_first(true);
    assert_int_equal(delete_execution(1), 0);
    assert_int_equal(steps, 0);
    assert_int_equal(delete_execution(2), CHASSIS_FAILED_PRECONDITION);
}

static void calls_from_before_an_upgrade_are_found_too(void **state)
{
    rig.version = DRACO_VERSION_4;
    uint32_t last = end_many();
    rig.version = DRACO_VERSION_5;
    call_first(true);
    assert_int_equal(delete_execution(last), CHASSIS_FAILED_PRECONDITION);
    assert_in_range(steps, MANY - 1, MANY);
    rig_audit(rig.txn);
    for (unsigned i = 1; i < MANY; i++) {
        call_first(true);
    }
    assert_int_equal(delete_execution(last), CHASSIS_FAILED_PRECONDITION);
    assert_int_equal(steps, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_delete_does_not_walk_over_the_calls_of_others,
                                        rig_open_newest, rig_close),
        cmocka_unit_test_setup_teardown(calls_from_before_an_upgrade_are_found_too, rig_open_newest,
                                        rig_close),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
