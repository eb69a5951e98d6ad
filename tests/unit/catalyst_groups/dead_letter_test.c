/* Dead letters: when an event becomes one, replay and purge, also across a loss of power. */
#include "rig.h"

static const struct cat_group_config billing = {
    .stream = {(const uint8_t *)"orders", 6},
    .name = {(const uint8_t *)"billing", 7},
    .start = {.kind = CAT_START_EARLIEST},
    .ack_wait_ms = 1000,
    .deliveries_max = 3,
};
static struct letters letters;
static const char dead_stream[] = "orders.billing.dead";

static void begin(uint64_t seed)
{
    world_init_orders(seed, 120000);
}

static int setup(void **state)
{
    begin(11);
    return 0;
}

static void bury(unsigned n)
{
    with(billing);
    join_as(&a, ANSWER_NACK);
    publish("e", n);
    world_run(200);
    assert_int_equal(a.n, 3 * n);
}

static void after_the_last_attempt_an_event_is_a_dead_letter(void **state)
{
    bury(2);
    read_stream(dead_stream, &letters);
    assert_int_equal(letters.n, 2);
    for (unsigned i = 0; i < 2; i++) {
        assert_true(letters.letter[i].is);
        assert_int_equal(letters.letter[i].sequence, i + 1);
        assert_int_equal(letters.letter[i].attempts, 3);
        assert_string_equal(letters.letter[i].group, "billing");
        assert_string_equal(letters.letter[i].reason, "negative answer");
    }
    assert_string_equal(letters.seen[0].id, "e1");
    struct cat_group_info info = group_info("orders", "billing");
    assert_int_equal(info.ack_floor, 3);
    assert_int_equal(info.dead_lettered, 2);
    world_crash(true);
    world_run(1000);
    read_stream(dead_stream, &letters);
    assert_int_equal(letters.n, 2);
}

static void a_terminated_event_is_dead_at_once_for_the_reason_given(void **state)
{
    with(billing);
    join_as(&a, ANSWER_TERM);
    publish("e", 1);
    world_run(100);
    assert_int_equal(a.n, 1);
    read_stream(dead_stream, &letters);
    assert_int_equal(letters.n, 1);
    assert_string_equal(letters.letter[0].reason, "cannot be used");
    assert_int_equal(letters.letter[0].attempts, 1);
}

static void silence_is_a_reason_too(void **state)
{
    with(billing);
    join_as(&a, HOLD);
    publish("e", 1);
    world_run(3100);
    assert_int_equal(a.n, 3);
    read_stream(dead_stream, &letters);
    assert_int_equal(letters.n, 1);
    assert_string_equal(letters.letter[0].reason, "no answer within the ack wait");
}

static void groups_that_share_a_dead_letter_stream_keep_theirs_apart(void **state)
{
    struct cat_group_config first = billing, second = billing;
    first.dead_letter_stream = second.dead_letter_stream = V("morgue");
    second.name = V("shipping");
    with(first);
    with(second);
    a.policy = b.policy = ANSWER_TERM;
    b.group = "shipping";
    join(&a);
    join(&b);
    publish("e", 3);
    world_run(1500); /* who came second to make the stream tries again */
    read_stream("morgue", &letters);
    assert_int_equal(letters.n, 6); /* the same events, and neither is taken for a duplicate */
    peek_letters("orders", "shipping", 0, 100, &letters);
    assert_int_equal(letters.n, 3);
    for (unsigned i = 0; i < 3; i++) {
        assert_string_equal(letters.letter[i].group, "shipping");
    }
    assert_int_equal(purge_letters("orders", "shipping", 0), 0);
    assert_int_equal(w.count, 3);
    peek_letters("orders", "shipping", 0, 100, &letters);
    assert_int_equal(letters.n, 0);
    peek_letters("orders", "billing", 0, 2, &letters);
    assert_int_equal(letters.n, 2);
    peek_letters("orders", "billing", w.count, 100, &letters);
    assert_int_equal(letters.n, 1);
}

static void two_groups_do_not_get_one_default_dead_letter_stream(void **state)
{
    struct cat_group_config first = billing, second = billing;
    first.name = V("eu.billing");
    second.stream = V("orders.eu");
    assert_ok(make_stream(&(struct cat_stream_config){.name = second.stream}));
    with(first);
    assert_int_equal(make_group(&second), CHASSIS_FAILED_PRECONDITION);
    assert_contains(w.err.text, "group 'eu.billing' of stream 'orders'");
    second.dead_letter_stream = V("morgue");
    with(second);
    with(first);
    assert_ok(update_group(&first));
    second.dead_letter_stream = V("");
    assert_int_equal(update_group(&second), CHASSIS_FAILED_PRECONDITION);
    assert_ok(delete_group("orders", "eu.billing"));
    assert_ok(update_group(&second));
}

static void a_purge_leaves_what_another_group_has_put_into_the_default_stream(void **state)
{
    struct cat_group_config guest = billing;
    guest.name = V("shipping");
    guest.dead_letter_stream = V(dead_stream);
    with(billing);
    with(guest);
    b.group = "shipping";
    join_as(&a, ANSWER_TERM);
    join_as(&b, ANSWER_TERM);
    publish("e", 2);
    world_run(1500);
    assert_ok(purge_letters("orders", "billing", 0));
    peek_letters("orders", "shipping", 0, 100, &letters);
    assert_int_equal(letters.n, 2);
}

static bool is_orders(const void *data, struct chassis_view origin)
{
    return chassis_view_eq(origin, V("orders"));
}

static bool has_orders(const char *stream)
{
    return cat_dead_letters_come_from(w.groups, V(stream), is_orders, NULL);
}

static void the_origin_of_dead_letters_is_known_as_long_as_they_are_kept(void **state)
{
    struct cat_group_config first = billing, second = billing;
    second.stream = first.dead_letter_stream = V("morgue");
    second.dead_letter_stream = V("crypt");
    assert_ok(make_stream(&(struct cat_stream_config){.name = V("morgue")}));
    assert_ok(make_stream(&(struct cat_stream_config){.name = V("crypt")}));
    with(first);
    with(second);
    first.dead_letter_stream = V("unused");
    assert_ok(update_group(&first));
    assert_true(has_orders("unused"));
    assert_ok(delete_group("orders", "billing"));
    world_crash(true);
    assert_true(has_orders("morgue") && has_orders("crypt") && has_orders("morgue.g.dead"));
    assert_false(has_orders("unused") || has_orders("morgue2") || has_orders("morgue2.g.dead"));

    assert_ok(delete_stream("morgue"));
    world_restart();
    assert_true(has_orders("crypt"));
    assert_ok(delete_stream("crypt"));
    assert_false(has_orders("crypt"));
    world_restart();
    assert_false(has_orders("crypt") || has_orders("morgue"));
}

static void a_purge_through_a_sequence_leaves_the_later_letters(void **state)
{
    bury(5);
    assert_int_equal(purge_letters("orders", "billing", 2), 0);
    assert_int_equal(w.count, 2);
    peek_letters("orders", "billing", 0, 100, &letters);
    assert_int_equal(letters.n, 3);
}

static void replayed_letters_are_delivered_again_and_gone(void **state)
{
    bury(5);
    const uint64_t two[] = {2, 4};
    a.policy = ANSWER_ACK;
    assert_int_equal(replay("orders", "billing", two, 2), 0);
    assert_int_equal(w.count, 2);
    world_run(50);
    assert_int_equal(a.n, 17);
    assert_int_equal(a.seen[15].sequence, 2);
    assert_int_equal(a.seen[15].attempt, 1);
    assert_int_equal(a.seen[16].sequence, 4);
    peek_letters("orders", "billing", 0, 100, &letters);
    assert_int_equal(letters.n, 3);
    world_crash(true);
    peek_letters("orders", "billing", 0, 100, &letters);
    assert_int_equal(letters.n, 3);
    assert_int_equal(replay("orders", "billing", two, 2), 0);
    assert_int_equal(w.count, 0); /* they were */
    assert_int_equal(replay("orders", "billing", NULL, 0), 0);
    assert_int_equal(w.count, 3);
    assert_int_equal(stream_info(dead_stream).events, 0);
    a = consumer("a", ANSWER_ACK, 100);
    join(&a);
    world_run(50);
    assert_int_equal(a.n, 3);
    assert_int_equal(group_info("orders", "billing").lag, 0);
}

static void a_letter_that_dies_again_is_stored_again(void **state)
{
    bury(1);
    assert_int_equal(replay("orders", "billing", NULL, 0), 0);
    world_run(100);
    assert_int_equal(a.n, 6);
    peek_letters("orders", "billing", 0, 100, &letters);
    assert_int_equal(letters.n, 1);
    a.policy = ANSWER_ACK;
    assert_int_equal(replay("orders", "billing", NULL, 0), 0);
    world_run(100);
    assert_int_equal(a.n, 7);
    assert_string_equal(a.seen[6].id, "e1");
}

static void a_letter_whose_event_is_gone_comes_back_to_its_group_alone(void **state)
{
    struct cat_group_config other = billing;
    bury(3);
    publish("f", 1);
    assert_int_equal(purge_stream("orders", 4), 0);
    other.name = V("shipping");
    with(other);
    b.group = "shipping";
    join(&b);
    /* Its id is within the stream's dedupe window: it would be taken for a duplicate. */
    a.policy = ANSWER_ACK;
    assert_int_equal(replay("orders", "billing", NULL, 0), CHASSIS_FAILED_PRECONDITION);
    world_run(130000);
    peek_letters("orders", "billing", 0, 100, &letters);
    unsigned before = a.n;
    assert_true(letters.n >= 3);
    assert_int_equal(replay("orders", "billing", NULL, 0), 0);
    world_run(100);
    assert_int_equal(a.n, before + letters.n);
    assert_int_equal(b.n, 1);
    assert_int_equal(group_info("orders", "shipping").lag, 0);
}

static void a_letter_is_not_mistaken_for_the_event_that_has_its_sequence_now(void **state)
{
    bury(1);
    leave(&a);
    assert_int_equal(delete_stream("orders"), 0);
    assert_int_equal(make_stream(&(struct cat_stream_config){.name = V("orders")}), 0);
    with(billing);
    join_as(&b, ANSWER_ACK);
    publish("new", 1);
    world_run(100);
    assert_int_equal(replay("orders", "billing", NULL, 0), 0);
    world_run(100);
    assert_int_equal(b.n, 2);
    assert_string_equal(b.seen[1].id, "e1");
}

static void a_letter_too_large_with_its_reasons_is_stored_bare(void **state)
{
    struct cat_stream_config morgue = {.name = V("morgue"), .event_bytes_max = 400};
    struct cat_group_config config = billing;
    struct cat_attribute filler[] = {
        {V("fill"), cat_value_string(V("0123456789012345678901234567890123456789012345678901234567"
                                       "0123456789012345678901234567890123456789012345678901234567"
                                       "0123456789012345678901234567890123456789012345678901234567"
                                       "0123456789012345678901234567890123456789012345678901234567"
                                       "0123456789012345678901234567890123456789012345678901"))}};
    assert_int_equal(make_stream(&morgue), 0);
    config.dead_letter_stream = V("morgue");
    with(config);
    join_as(&a, ANSWER_TERM);
    publish_to("orders", "e", 1, NULL, filler, 1);
    world_run(100);
    read_stream("morgue", &letters);
    assert_int_equal(letters.n, 1);
    assert_string_equal(letters.seen[0].id, "e1");
    assert_string_equal(letters.letter[0].reason,
                        "(too large for a whole dead letter) cannot be used");
}

/* Cuts the power after so long. Then events 1 … n die, and each must have exactly one letter. */
static void cut_power_and_count_letters(uint64_t seed, uint64_t after_ns, unsigned n)
{
    rig_run(&w.rig, after_ns);
    world_crash(true);
    a = consumer("a", ANSWER_TERM, 100);
    join(&a);
    world_run(200);
    peek_letters("orders", "billing", 0, 200, &letters);
    unsigned times[11] = {0};
    for (unsigned i = 0; i < letters.n; i++) {
        times[letters.letter[i].sequence]++;
    }
    for (unsigned s = 1; s <= n; s++) {
        if (times[s] != 1) {
            fail_msg("seed %llu: event %u is there %u times", (unsigned long long)seed, s,
                     times[s]);
        }
    }
}

static void a_power_cut_at_any_moment_loses_no_dead_letter_and_doubles_none(void **state)
{
    for (uint64_t seed = 1; seed <= 40; seed++) {
        world_fini();
        begin(seed);
        with(billing);
        join_as(&a, ANSWER_TERM);
        publish("e", 10);
        /* From before the answers to after everything is stored: some 40 ms. */
        cut_power_and_count_letters(seed, seed * MS + seed * 7919, 10);
        assert_int_equal(group_info("orders", "billing").lag, 0);
    }
}

static void a_letter_that_dies_again_in_a_power_cut_stands_once(void **state)
{
    for (uint64_t seed = 1; seed <= 60; seed++) {
        world_fini();
        begin(seed);
        with(billing);
        join_as(&a, ANSWER_TERM);
        publish("e", 5);
        world_run(200);
        assert_int_equal(replay("orders", "billing", NULL, 0), 0);
        assert_int_equal(w.count, 5);
        assert_true(stream_info(dead_stream).log.first > 5); /* the old ones are cut off */
        cut_power_and_count_letters(seed, seed % 30 * MS + seed * 7919, 5);
    }
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)
    const struct CMUnitTest tests[] = {
        T(after_the_last_attempt_an_event_is_a_dead_letter),
        T(a_terminated_event_is_dead_at_once_for_the_reason_given),
        T(silence_is_a_reason_too),
        T(groups_that_share_a_dead_letter_stream_keep_theirs_apart),
        T(two_groups_do_not_get_one_default_dead_letter_stream),
        T(a_purge_leaves_what_another_group_has_put_into_the_default_stream),
        T(the_origin_of_dead_letters_is_known_as_long_as_they_are_kept),
        T(a_purge_through_a_sequence_leaves_the_later_letters),
        T(replayed_letters_are_delivered_again_and_gone),
        T(a_letter_that_dies_again_is_stored_again),
        T(a_letter_whose_event_is_gone_comes_back_to_its_group_alone),
        T(a_letter_is_not_mistaken_for_the_event_that_has_its_sequence_now),
        T(a_letter_too_large_with_its_reasons_is_stored_bare),
        T(a_power_cut_at_any_moment_loses_no_dead_letter_and_doubles_none),
        T(a_letter_that_dies_again_in_a_power_cut_stands_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
