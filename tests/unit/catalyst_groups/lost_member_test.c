/* A member that is lost may have crashed on one of its events. */
#include "rig.h"

static int setup(void **state)
{
    world_init_orders(7, 0);
    with((struct cat_group_config){.stream = V("orders"),
                                   .name = V("billing"),
                                   .start = {.kind = CAT_START_EARLIEST},
                                   .deliveries_max = 3,
                                   .ack_wait_ms = 1000});
    return 0;
}

static void lose(struct consumer *c)
{
    rig_enter(&w.rig);
    cat_member_lose(c->member);
    rig_leave(&w.rig);
    *c = consumer(c->name, HOLD, 100);
}

static void lose_a_with_ten_events(void)
{
    publish("e", 10);
    join_as(&a, HOLD);
    world_run(10);
    assert_int_equal(a.n, 10);
    lose(&a);
}

/* As a process that answers its events in order, until it is sent the bad one. */
static void run_until_crash(uint64_t bad)
{
    join_as(&a, HOLD);
    world_run(10);
    for (unsigned done = 0; done < a.n && saw(&a, bad) == 0; done++) {
        assert_ok(answer(&a, a.seen[done].sequence, CAT_ACK, 0, ""));
        world_run(5);
    }
    lose(&a);
}

static void a_stall_of_the_broker_does_not_make_a_member_late(void **state)
{
    publish("e", 2);
    join_as(&a, HOLD);
    world_run(10);
    chassis_sim_executor_freeze(w.rig.options.owner, 5000 * MS);
    world_run(5100);
    assert_ok(answer(&a, 1, CAT_ACK, 0, ""));
    world_run(1500);
    assert_int_equal(saw(&a, 1), 1);
    assert_int_equal(saw(&a, 2), 2);
}

static void only_the_bad_event_uses_up_its_attempts(void **state)
{
    static struct letters letters;
    publish("e", 100);
    for (unsigned starts = 0; starts < 4; starts++) {
        run_until_crash(20);
    }
    world_run(100);
    peek_letters("orders", "billing", 0, 100, &letters);
    assert_int_equal(letters.n, 1);
    assert_true(letters.letter[0].sequence == 20 && letters.letter[0].attempts == 3);
    assert_int_equal(group_info("orders", "billing").lag, 0);
}

static void each_member_gets_one_and_new_events_wait(void **state)
{
    lose_a_with_ten_events();
    publish("later", 5);
    join_as(&a, HOLD);
    join_as(&b, HOLD);
    world_run(100);
    assert_true(a.n == 1 && b.n == 1);
    leave(&b);
    for (uint64_t sequence = 1; sequence <= 10; sequence++) {
        world_run(10);
        assert_int_equal(a.n, sequence);
        assert_ok(answer(&a, a.seen[a.n - 1].sequence, CAT_ACK, 0, ""));
    }
    world_run(10);
    assert_int_equal(a.n, 15);
}

static void a_member_that_answers_only_batches_is_not_starved(void **state)
{
    lose_a_with_ten_events();
    join_as(&a, HOLD);
    world_run(1500);
    assert_int_equal(group_info("orders", "billing").in_flight, 10);
}

static void a_seek_ends_the_single_deliveries(void **state)
{
    lose_a_with_ten_events();
    join_as(&a, HOLD);
    world_run(10);
    assert_ok(seek_group("orders", "billing", (struct cat_start){.kind = CAT_START_EARLIEST}));
    world_run(10);
    assert_int_equal(a.n, 11);
}

static void with_one_delivery_no_event_is_sent_twice(void **state)
{
    struct cat_group_config once = {
        .stream = V("orders"), .name = V("billing"), .deliveries_max = 1};
    assert_ok(update_group(&once));
    lose_a_with_ten_events();
    join_as(&a, HOLD);
    world_run(100);
    assert_int_equal(a.n, 0);
    assert_int_equal(group_info("orders", "billing").dead_lettered, 10);
}

static void a_restart_does_not_use_up_the_last_delivery(void **state)
{
    publish("e", 1);
    for (unsigned starts = 0; starts < 6; starts++) {
        a = consumer(a.name, HOLD, 100);
        join_as(&a, HOLD);
        world_run(500);
        assert_int_equal(saw(&a, 1), 1);
        if (starts % 2 == 0) {
            world_restart();
        } else {
            world_crash(false);
        }
    }
    a = consumer(a.name, HOLD, 100);
    join_as(&a, HOLD);
    world_run(3000);
    assert_int_equal(saw(&a, 1), 1);
    assert_int_equal(group_info("orders", "billing").dead_lettered, 1);
}

#define T(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_stall_of_the_broker_does_not_make_a_member_late),
        T(a_restart_does_not_use_up_the_last_delivery),
        T(only_the_bad_event_uses_up_its_attempts),
        T(each_member_gets_one_and_new_events_wait),
        T(a_member_that_answers_only_batches_is_not_starved),
        T(a_seek_ends_the_single_deliveries),
        T(with_one_delivery_no_event_is_sent_twice),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
