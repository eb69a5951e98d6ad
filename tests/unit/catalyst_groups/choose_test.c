/* Members of one group that ask for different events. */
#include "rig.h"

#define OF_A "{\"exact\":{\"type\":\"a\"}}"
#define OF_B "{\"exact\":{\"type\":\"b\"}}"
#define BOTH "{\"any\":[" OF_A "," OF_B "]}"

static void begin(const char *filter)
{
    world_init_orders(7, 0);
    with((struct cat_group_config){.stream = V("orders"),
                                   .name = V("billing"),
                                   .start = {.kind = CAT_START_EARLIEST},
                                   .filter = V(filter)});
    a.filter = a.expected = V(OF_A);
    b.filter = b.expected = V(OF_B);
}

static void publish_as(const char *type, unsigned n)
{
    w.type = type;
    publish(type, n);
}

/* It got `n` events of the type, each once and in order. */
static void expect(const struct consumer *c, char type, unsigned n)
{
    assert_int_equal(c->n, n);
    for (unsigned i = 0; i < n; i++) {
        assert_true(c->seen[i].id[0] == type && c->seen[i].attempt == 1);
        assert_true(i == 0 || c->seen[i].sequence > c->seen[i - 1].sequence);
    }
}

static void each_gets_its_own_in_order_however_little_credit_it_has(void **state)
{
    begin(BOTH);
    a.refill = b.refill = true;
    b.credit = 2;
    for (unsigned i = 0; i < 10; i++) {
        publish_as("b", 30);
        publish_as("a", 30);
    }
    join_as(&a, ANSWER_ACK);
    world_run(1000);
    expect(&a, 'a', 300); /* not held up by the events of a member that is missing */
    assert_int_equal(group_info("orders", "billing").lag, 300);
    join_as(&b, ANSWER_ACK);
    publish_as("b", 30);
    publish_as("a", 30);
    world_run(1000);
    expect(&a, 'a', 330);
    expect(&b, 'b', 330);
    assert_int_equal(group_info("orders", "billing").lag, 0);
}

static void events_wait_for_a_member_without_credit(void **state)
{
    begin(BOTH);
    b.credit = 1;
    join_as(&a, ANSWER_ACK);
    join_as(&b, HOLD);
    publish_as("b", 3);
    world_run(10);
    assert_ok(answer(&b, 1, CAT_NACK, 0, ""));
    world_run(400000);
    assert_int_equal(a.n + b.n, 1);
    b.policy = ANSWER_ACK;
    give_credit(&b, 10);
    world_run(10);
    assert_int_equal(b.n, 4);
    assert_int_equal(group_info("orders", "billing").lag, 0);
}

static void what_no_member_asks_for_becomes_a_dead_letter_after_five_minutes(void **state)
{
    static struct letters letters;
    begin(BOTH);
    join_as(&a, ANSWER_ACK);
    publish_as("b", 2);
    world_run(299000);
    assert_int_equal(group_info("orders", "billing").dead_lettered, 0);
    world_run(2000);
    publish_as("b", 1);
    world_run(100);
    peek_letters("orders", "billing", 0, 100, &letters);
    assert_int_equal(letters.n, 3);
    assert_contains(letters.letter[2].reason, "no member asks for it");
    join_as(&b, ANSWER_ACK); /* its restart gets five minutes again */
    leave(&b);
    publish_as("b", 1);
    world_run(200000);
    join_as(&b, ANSWER_ACK);
    world_run(10);
    expect(&b, 'b', 1);
    assert_int_equal(a.n, 0);
}

static void the_events_of_a_lost_member_do_not_stop_the_others(void **state)
{
    begin(BOTH);
    join_as(&a, ANSWER_ACK);
    join_as(&b, HOLD);
    publish_as("b", 5);
    world_run(10);
    rig_enter(&w.rig);
    cat_member_lose(b.member);
    rig_leave(&w.rig);
    b.member = NULL;
    publish_as("a", 5);
    world_run(100);
    expect(&a, 'a', 5);
}

static void a_group_without_a_filter_skips_only_what_no_client_expects(void **state)
{
    begin("");
    a.expected = V(BOTH);
    join_as(&a, ANSWER_ACK);
    publish_as("c", 2);
    publish_as("b", 2);
    publish_as("a", 2);
    world_run(100);
    assert_int_equal(group_info("orders", "billing").lag, 2);
    join_as(&b, ANSWER_ACK);
    world_run(100);
    expect(&a, 'a', 2);
    expect(&b, 'b', 2);
}

static void a_waiting_event_that_is_removed_is_a_gap(void **state)
{
    begin(BOTH);
    join_as(&a, ANSWER_ACK);
    publish_as("b", 2);
    world_run(100);
    assert_ok(purge_stream("orders", 3));
    join_as(&b, ANSWER_ACK);
    world_run(100);
    assert_true(b.n == 0 && b.gaps == 1 && b.gap_from == 1 && b.gap_to == 3);
}

static void a_position_that_only_skips_is_saved_later(void **state)
{
    begin(OF_A);
    for (unsigned step = 0; step < 3; step++) {
        join_as(&a, ANSWER_ACK);
        world_run(100);
        publish_as("b", 5);
        world_run(step == 1 ? 3000 : 500);
        if (step == 2) {
            world_restart();
        } else {
            world_crash(false);
        }
        assert_int_equal(group_info("orders", "billing").lag, step == 0 ? 5 : 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(each_gets_its_own_in_order_however_little_credit_it_has,
                                  world_teardown),
        cmocka_unit_test_teardown(events_wait_for_a_member_without_credit, world_teardown),
        cmocka_unit_test_teardown(what_no_member_asks_for_becomes_a_dead_letter_after_five_minutes,
                                  world_teardown),
        cmocka_unit_test_teardown(the_events_of_a_lost_member_do_not_stop_the_others,
                                  world_teardown),
        cmocka_unit_test_teardown(a_group_without_a_filter_skips_only_what_no_client_expects,
                                  world_teardown),
        cmocka_unit_test_teardown(a_position_that_only_skips_is_saved_later, world_teardown),
        cmocka_unit_test_teardown(a_waiting_event_that_is_removed_is_a_gap, world_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
