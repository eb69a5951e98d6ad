/* Schedules on a clock that jumps. */
#include "test.h"

#include "runtime/due.h"

#define MINUTE_NS (60 * CHASSIS_TIME_S_NS)
enum { HOUR = 60, DAY = 24 * HOUR, TODAY = 20000 * DAY }; /* in minutes */

static struct when when;
static struct due due;
static struct chassis_clocks clocks;

static void start(const char *text, int64_t minute)
{
    assert_ok(when_parse(text, &when, NULL));
    clocks = (struct chassis_clocks){.wall_ns = minute * MINUTE_NS};
    due_init(&due, &when, clocks);
}

static unsigned runs_in(unsigned minutes)
{
    unsigned runs = 0;
    for (unsigned i = 0; i < minutes; i++) {
        int64_t due_ms;
        clocks.wall_ns += MINUTE_NS;
        clocks.monotonic_ns += MINUTE_NS;
        runs += due_look(&due, &when, clocks, &due_ms);
    }
    return runs;
}

static void step(int64_t minutes)
{
    clocks.wall_ns += minutes * MINUTE_NS;
}

static void time_that_goes_back_repeats_no_time(void **state)
{
    static const unsigned steps[] = {5, 30, 3 * HOUR, DAY};
    start("every 10m", TODAY);
    assert_int_equal(runs_in(2 * DAY), 2 * 144);
    for (size_t i = 0; i < TEST_COUNT(steps); i++) {
        step(-(int64_t)steps[i]);
        assert_int_equal(runs_in(1), 0);
        assert_int_equal(due.held, steps[i] > 10);
        assert_int_equal(runs_in(steps[i] - 1), 0);
        assert_int_equal(runs_in(HOUR), 6);
        assert_false(due.held);
    }
}

static void a_clock_that_is_set_starts_no_run(void **state)
{
    start("0 3 * * *", 0);
    assert_int_equal(runs_in(5), 0);
    step(TODAY + 12 * HOUR);
    assert_int_equal(runs_in(14 * HOUR), 0);
    assert_int_equal(runs_in(HOUR), 1);
}

static void a_small_step_forward_loses_no_run(void **state)
{
    start("0 3 * * *", TODAY + 3 * HOUR - 2);
    step(5);
    assert_int_equal(runs_in(1), 1);
}

static void a_corrected_clock_ends_the_effects_of_a_wrong_one(void **state)
{
    static const int64_t errors[] = {30 * DAY, -TODAY};
    for (size_t i = 0; i < TEST_COUNT(errors); i++) {
        start("every 10m", TODAY);
        assert_int_equal(runs_in(HOUR), 6);
        step(errors[i]);
        assert_int_equal(runs_in(1), 0);
        assert_int_equal(runs_in(HOUR - 1), 6);
        step(-errors[i]);
        assert_int_equal(runs_in(HOUR), 6);
    }
}

static void times_that_ran_early_do_not_run_again(void **state)
{
    start("every 10m", TODAY + DAY);
    assert_int_equal(runs_in(HOUR), 6);
    step(-DAY);
    assert_int_equal(runs_in(2 * DAY), 2 * 144 - 6);
}

static void the_hour_before_the_start_is_not_repeated(void **state)
{
    start("0 3 * * *", TODAY + 3 * HOUR + 10);
    step(-30);
    assert_int_equal(runs_in(HOUR), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(time_that_goes_back_repeats_no_time),
        cmocka_unit_test(a_clock_that_is_set_starts_no_run),
        cmocka_unit_test(a_small_step_forward_loses_no_run),
        cmocka_unit_test(a_corrected_clock_ends_the_effects_of_a_wrong_one),
        cmocka_unit_test(times_that_ran_early_do_not_run_again),
        cmocka_unit_test(the_hour_before_the_start_is_not_repeated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
