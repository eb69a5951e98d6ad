/* What is not held against an execution: an outage, a profile's limit, and the form of its data. */
#include "rig.h"
#include "test.h"

static void outage(uint64_t ms)
{
    rig.now_ms += ms;
    rig_lead();
    rig_pass(0);
}

static void after_an_outage_agents_get_time_to_report_and_to_take(void **state)
{
    const struct rig_order once = {.profile = "once"};
    uint32_t done = rig_create(once), late = rig_create(once), queued = rig_create(once);
    uint32_t pending = rig_create((struct rig_order){.version = RIG_FILES});
    assert_int_equal(rig_take(), done);
    assert_int_equal(rig_take(), late);
    outage(62 * RIG_HOUR_MS);
    rig_pass(29000);
    assert_int_equal(rig_report(done, 1, DRACO_SUCCEEDED), 0);
    assert_int_equal(rig_get(done).now.status, DRACO_SUCCEEDED);
    rig_pass(1000);
    assert_int_equal(rig_get(late).now.status, DRACO_TIMED_OUT);
    rig_pass(23 * RIG_HOUR_MS);
    assert_int_equal(rig_get(queued).now.status, DRACO_QUEUED);
    assert_int_equal(rig_get(pending).now.status, DRACO_PENDING);
    rig_pass(RIG_HOUR_MS);
    assert_int_equal(rig_get(queued).now.status, DRACO_TIMED_OUT);
    assert_int_equal(rig_get(pending).now.status, DRACO_TIMED_OUT);
}

static void the_limit_of_a_profile_keeps_executions_in_the_queue(void **state)
{
    uint32_t n = rig_create((struct rig_order){.profile = "limited"});
    rig_pass(25 * RIG_HOUR_MS);
    assert_int_equal(rig_take(), n);
}

static uint32_t create_with(const char *data)
{
    return rig_create((struct rig_order){.idempotency_key = "k", .data = data});
}

static void repeated_data_are_compared_by_value(void **state)
{
    uint32_t n = create_with("{\"a\":[1,23,{}],\"b\":{\"x\":\"A\",\"y\":null}}");
    assert_int_equal(
        create_with(" {\"b\": {\"y\": null, \"x\": \"\\u0041\"},\n\"a\": [ 1, 23, { } ]}"), n);
    assert_int_equal(create_with("{\"a\":[23,1,{}],\"b\":{\"x\":\"A\",\"y\":null}}"), 0);
    assert_int_equal(create_with("{\"a\":[12,3,{}],\"b\":{\"x\":\"A\",\"y\":null}}"), 0);
    assert_int_equal(create_with("{\"a\":[1,23,{}],\"b\":{\"y\":\"A\",\"x\":null}}"), 0);
    assert_int_equal(create_with(""), 0);
}

static void an_older_cluster_keeps_its_rules(void **state)
{
    rig.version = DRACO_VERSION_6;
    uint32_t n = rig_create((struct rig_order){.profile = "limited"});
    assert_int_not_equal(create_with("[1]"), 0);
    assert_int_equal(create_with("[ 1 ]"), 0);
    outage(25 * RIG_HOUR_MS);
    assert_int_equal(rig_get(n).now.status, DRACO_TIMED_OUT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(after_an_outage_agents_get_time_to_report_and_to_take,
                                        rig_open_newest, rig_close),
        cmocka_unit_test_setup_teardown(the_limit_of_a_profile_keeps_executions_in_the_queue,
                                        rig_open_newest, rig_close),
        cmocka_unit_test_setup_teardown(repeated_data_are_compared_by_value, rig_open_newest,
                                        rig_close),
        cmocka_unit_test_setup_teardown(an_older_cluster_keeps_its_rules, rig_open_newest,
                                        rig_close),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
