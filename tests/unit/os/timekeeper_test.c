/* The time of a node under clocks that are unset, jump and disagree. */
#include "os/timekeeper.h"

#include "test.h"

#define SECOND CHASSIS_TIME_S_NS
#define HOUR   (3600 * SECOND)
#define DAY    (24 * HOUR)
#define START  (1800000000 * SECOND) /* the true time at monotonic 0 */
#define UNSET  (-START)

static struct chassis_timekeeper keeper;
static int64_t monotonic_ns;

static struct chassis_clocks clocks(int64_t error_ns)
{
    return (struct chassis_clocks){monotonic_ns, START + monotonic_ns + error_ns};
}

/* The newest stored time is `rest_ns` old. */
static void begin(unsigned voters, int64_t own_ns, int64_t rest_ns)
{
    keeper = (struct chassis_timekeeper){.voters = voters, .leading = true};
    monotonic_ns = 0;
    chassis_timekeeper_witness(&keeper, clocks(own_ns), START - rest_ns);
}

static void hear(int64_t error_ns)
{
    keeper.votes[keeper.n_votes++] = (struct chassis_time_vote){START + error_ns, START + error_ns};
}

/* A second later. Its times are given as distances from the true time. */
static struct chassis_time next(int64_t own_ns)
{
    monotonic_ns += SECOND;
    struct chassis_time time = chassis_timekeeper_read(&keeper, clocks(own_ns));
    time.now_ns -= START + monotonic_ns;
    time.settled_ns -= START + monotonic_ns;
    return time;
}

#define assert_time(own_ns, now, settled, what)                                                    \
    do {                                                                                           \
        struct chassis_time time = next(own_ns);                                                   \
        assert_int_equal(time.now_ns, now);                                                        \
        assert_int_equal(time.settled_ns, settled);                                                \
        assert_int_equal(time.fault, CHASSIS_CLOCK_##what);                                        \
    } while (0)

static void a_majority_outvotes_one_clock(void **state)
{
    static const int64_t wrong_ns[] = {30 * DAY, -30 * DAY, 10 * SECOND, -10 * SECOND};
    for (unsigned i = 0; i < 4; i++) {
        begin(3, wrong_ns[i], HOUR);
        hear(0);
        hear(0);
        assert_time(wrong_ns[i], 0, 0, OUTVOTED);
        assert_time(UNSET, 0, 0, UNSET);
        assert_time(0, 0, 0, RIGHT);

        begin(3, 0, HOUR);
        hear(wrong_ns[i]);
        hear(0);
        assert_time(0, 0, 0, RIGHT);
        keeper.n_votes = 1; /* the other right clock is gone */
        assert_time(0, 0, 0, RIGHT);
    }
}

static void without_a_majority_time_continues_from_what_was_stored(void **state)
{
    begin(3, 30 * DAY, HOUR);
    hear(0);
    assert_time(30 * DAY, -HOUR, -HOUR, UNCONFIRMED);
    hear(60 * DAY);
    assert_time(30 * DAY, -HOUR, -HOUR, UNCONFIRMED);
    assert_false(next(30 * DAY).confirmed);
    assert_time(0, 0, 0, RIGHT);
    assert_true(next(0).confirmed);
}

static void without_a_stored_time_the_earliest_clock_counts(void **state)
{
    keeper = (struct chassis_timekeeper){.voters = 3};
    hear(0);
    assert_time(DAY, 0, 0, UNCONFIRMED);
}

static void a_learner_and_an_unset_clock_have_no_vote(void **state)
{
    begin(3, DAY, HOUR);
    keeper.learner = true;
    hear(DAY);
    assert_false(next(DAY).confirmed);
    begin(2, UNSET, HOUR);
    hear(DAY);
    assert_time(UNSET, -HOUR, -HOUR, UNSET);
}

static void beside_earlier_builds_an_entry_counts_as_far_as_the_own_clock(void **state)
{
    begin(3, 0, HOUR);
    keeper.leading = false;
    assert_time(0, -HOUR, -HOUR, RIGHT);
    chassis_timekeeper_witness(&keeper, clocks(0), START + 30 * DAY);
    assert_time(0, 0, 0, RIGHT);

    begin(3, 30 * DAY, HOUR);
    chassis_timekeeper_witness(&keeper, clocks(30 * DAY), START);
    assert_time(30 * DAY, 0, 0, UNCONFIRMED);
}

static void the_time_returns_when_a_wrong_majority_is_corrected(void **state)
{
    begin(3, DAY, 0);
    hear(DAY);
    assert_time(DAY, DAY, DAY, RIGHT);
    keeper.n_votes = 0;
    hear(0);
    assert_time(0, 0, 0, RIGHT);
}

static void a_lone_node_doubts_a_jump_until_it_returns_or_lasts(void **state)
{
    begin(1, 0, 2 * DAY);
    assert_time(0, 0, 0, RIGHT);
    assert_time(DAY, DAY, 0, JUMPED);
    assert_time(-DAY, -DAY, -DAY, JUMPED);
    assert_time(SECOND, SECOND, SECOND, RIGHT);
    assert_time(DAY, DAY, SECOND, JUMPED);
    monotonic_ns += CHASSIS_TIME_JUMP_NS - 2 * SECOND;
    assert_time(DAY, DAY, SECOND, JUMPED);
    assert_time(DAY, DAY, DAY, RIGHT);
}

static void a_lone_node_doubts_a_start_that_is_far_from_the_stored_time(void **state)
{
    begin(1, 30 * DAY, 2 * DAY);
    assert_time(30 * DAY, 30 * DAY, -2 * DAY, JUMPED);
    assert_time(0, 0, 0, RIGHT);
    begin(1, -DAY, 0);
    assert_time(-DAY, -DAY, -DAY, JUMPED);
}

static void a_lone_node_counts_no_time_while_its_clock_is_unset(void **state)
{
    begin(1, UNSET, DAY);
    assert_time(UNSET, -DAY, -DAY, UNSET);
    assert_time(-30 * DAY, -30 * DAY, -30 * DAY, JUMPED);
    assert_false(next(UNSET).confirmed);
    assert_time(0, 0, 0, RIGHT);
    assert_time(30 * DAY, 30 * DAY, 0, JUMPED);
    assert_time(UNSET, 0, 0, UNSET);
}

static void a_fault_is_described(void **state)
{
    struct chassis_buf text = {0};
    chassis_time_describe(&(struct chassis_time){0}, &text);
    assert_int_equal(text.len, 0);
    chassis_time_describe(
        &(struct chassis_time){.fault = CHASSIS_CLOCK_OUTVOTED, .error_ns = -30 * DAY}, &text);
    assert_view_text(
        chassis_buf_view(&text),
        "the clock of this machine is 30 days behind the time of the cluster: correct it");
    chassis_buf_fini(&text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_majority_outvotes_one_clock),
        cmocka_unit_test(without_a_majority_time_continues_from_what_was_stored),
        cmocka_unit_test(without_a_stored_time_the_earliest_clock_counts),
        cmocka_unit_test(a_learner_and_an_unset_clock_have_no_vote),
        cmocka_unit_test(beside_earlier_builds_an_entry_counts_as_far_as_the_own_clock),
        cmocka_unit_test(the_time_returns_when_a_wrong_majority_is_corrected),
        cmocka_unit_test(a_lone_node_doubts_a_jump_until_it_returns_or_lasts),
        cmocka_unit_test(a_lone_node_doubts_a_start_that_is_far_from_the_stored_time),
        cmocka_unit_test(a_lone_node_counts_no_time_while_its_clock_is_unset),
        cmocka_unit_test(a_fault_is_described),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
