/* Events that wait for their time hold back no others. */
#include "rig.h"

static const struct cat_group_config billing = {
    .stream = {(const uint8_t *)"orders", 6},
    .name = {(const uint8_t *)"billing", 7},
    .start = {.kind = CAT_START_EARLIEST},
    .ack_wait_ms = 1000,
};

static int setup(void **state)
{
    world_init_orders(7, 0);
    return 0;
}

static void a_delayed_event_comes_in_its_time_and_holds_back_nobody(void **state)
{
    struct cat_attribute delay = {V("delayms"), cat_value_integer(5000)};
    with(billing);
    join(&a);
    publish_to("orders", "late", 1, NULL, &delay, 1);
    publish("soon", 3);
    world_run(1000);
    assert_int_equal(a.n, 3);
    assert_int_equal(group_info("orders", "billing").ack_floor, 1);
    world_restart(); /* the delay goes on */
    join(&a);
    world_run(3500);
    assert_int_equal(a.n, 3);
    world_run(1000);
    assert_int_equal(a.n, 4);
    assert_string_equal(a.seen[3].id, "late1");
    assert_int_equal(a.seen[3].attempt, 1);
}

static void a_delay_is_kept_after_the_clock_was_set_back(void **state)
{
    struct cat_attribute delay = {V("delayms"), cat_value_integer(500)};
    w.ahead_ns = 3600 * (int64_t)CHASSIS_NS_PER_S;
    world_restart();
    publish("e", 1);
    w.ahead_ns = 0;
    with(billing);
    join(&a);
    publish_to("orders", "late", 1, NULL, &delay, 1);
    world_run(400);
    assert_int_equal(a.n, 1);
    world_run(400);
    assert_int_equal(a.n, 2);
}

static void an_event_comes_at_the_time_it_names_though_the_clock_was_wrong(void **state)
{
    for (int restart = 0; restart < 2; restart++) {
        int64_t due_s = 1700000000 + (int64_t)(chassis_sim_now_ns(w.rig.sim) / CHASSIS_NS_PER_S);
        struct cat_attribute at = {V("notbefore"), cat_value_timestamp(due_s + 30, 0)};
        a = consumer("a", ANSWER_ACK, 100);
        w.ahead_ns = -3600 * (int64_t)CHASSIS_NS_PER_S; /* a machine without a battery */
        world_restart();
        if (restart == 0) {
            with(billing);
        }
        join(&a);
        publish_to("orders", restart == 0 ? "soon" : "again", 1, NULL, &at, 1);
        world_run(1000);
        if (restart != 0) {
            world_restart();
            join(&a);
        }
        w.ahead_ns = 0;
        world_run(25000);
        assert_int_equal(a.n, 0);
        world_run(10000);
        assert_int_equal(a.n, 1);
    }
}

static void thousands_of_delayed_events_hold_back_nobody(void **state)
{
    struct cat_attribute delay = {V("delayms"), cat_value_integer(60000)};
    struct cat_group_config small = billing;
    small.in_flight_max = 4;
    with(small);
    join(&a);
    for (unsigned i = 0; i < 5; i++) {
        publish_to("orders", "late", 1000, NULL, &delay, 1);
        publish("soon", 10);
        world_run(2000);
        assert_int_equal(a.n, 10 * (i + 1));
    }
    assert_int_equal(group_info("orders", "billing").waiting, 5000);
    world_restart();
    join(&a);
    publish("soon", 10);
    world_run(1000);
    assert_int_equal(a.n, 60);
    world_run(120000);
    assert_int_equal(a.n, 5060);
    assert_int_equal(group_info("orders", "billing").lag, 0);
}

static void thousands_given_back_with_a_delay_hold_back_nobody(void **state)
{
    with(billing);
    a.policy = ANSWER_NACK;
    a.delay_ms = 60000;
    join(&a);
    publish("e", 5000);
    world_run(5000);
    assert_int_equal(a.n, 5000);
    a.policy = ANSWER_ACK;
    publish("new", 10);
    world_run(1000);
    assert_int_equal(a.n, 5010);
    world_run(120000);
    assert_int_equal(a.n, 10010);
    assert_int_equal(group_info("orders", "billing").lag, 0);
}

static void delayed_events_leave_half_of_the_room_to_other_groups(void **state)
{
    struct cat_attribute delay = {V("delayms"), cat_value_integer(60000)};
    w.entries_max = 4000;
    world_crash(false);
    with(billing);
    join(&a);
    for (unsigned i = 0; i < 3; i++) {
        publish_to("orders", "late", 1000, NULL, &delay, 1);
    }
    publish("soon", 10);
    world_run(2000);
    assert_int_equal(group_info("orders", "billing").waiting, 2000);
    assert_int_equal(a.n, 0); /* behind what had no room */
    world_run(120000);
    assert_int_equal(a.n, 3010);
    assert_int_equal(group_info("orders", "billing").lag, 0);
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)
    const struct CMUnitTest tests[] = {
        T(a_delayed_event_comes_in_its_time_and_holds_back_nobody),
        T(a_delay_is_kept_after_the_clock_was_set_back),
        T(an_event_comes_at_the_time_it_names_though_the_clock_was_wrong),
        T(thousands_of_delayed_events_hold_back_nobody),
        T(thousands_given_back_with_a_delay_hold_back_nobody),
        T(delayed_events_leave_half_of_the_room_to_other_groups),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
