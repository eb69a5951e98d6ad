/* Delays and expiry, also when the wall clock is set while the broker runs or between two runs. */
#include "fixture.h"

#define HOUR_NS (3600 * (int64_t)CHASSIS_NS_PER_S)

static void post_timed(const char *id, const char *name, struct cat_value value)
{
    struct cat_attribute attribute = {V(name), value};
    struct post *post = post_new("default");
    post_add(post, id, NULL, &attribute, 1);
    assert_int_equal(post_finish(post).status, 0);
}

static void delayed_events_come_when_their_time_has_come(void **state)
{
    fixture_begin(13, 1 << 20);
    struct seen *tail = seen_open("default", new_ones, 100);
    struct seen *everywhere = seen_open("", new_ones, 100);
    post_timed("slow", "delayms", cat_value_integer(5000));
    post_one("default", "quick");
    post_timed("slower", "delayms", cat_value_integer(7000));
    post_one("default", "quick2");
    struct seen *late = seen_open("default", earliest, 100);
    assert_true(seen_wait(tail, 2) && seen_wait(late, 2) && seen_wait(everywhere, 2));
    assert_string_equal(tail->ids[1], "quick2");
    assert_int_equal(tail->next, 1); /* who goes on from here misses nothing */
    fixture_run_ms(5500);
    assert_true(seen_wait(tail, 3) && seen_wait(late, 3) && seen_wait(everywhere, 3));
    assert_string_equal(tail->ids[2], "slow");
    assert_string_equal(everywhere->ids[2], "slow");
    assert_int_equal(tail->next, 3);
    struct seen *after = seen_open("default", earliest, 100);
    assert_true(seen_wait(after, 3));
    assert_string_equal(after->ids[0], "slow"); /* in its place by now */
    tail->room = 0;
    fixture_run_ms(2500);
    assert_int_equal(tail->n, 3);
    assert_true(seen_wait(late, 4) && seen_wait(after, 4));
    seen_more(tail, 100);
    assert_true(seen_wait(tail, 4));
    assert_string_equal(tail->ids[3], "slower");
    assert_int_equal(tail->next, 5);
    fixture_run_ms(20000);
    assert_int_equal(tail->n + late->n + after->n, 12);
    seen_close(tail);
    seen_close(late);
    seen_close(after);
    seen_close(everywhere);
    fixture_end();
}

static void an_event_may_name_the_time_from_which_on_it_counts(void **state)
{
    fixture_begin(20, 1 << 20);
    int64_t now_s = chassis_wall_ns(f.clock) / 1000000000;
    struct cat_attribute at[3] = {
        {V("notbefore"), cat_value_timestamp(now_s + 8, 0)},
        {V("notbefore"), cat_value_timestamp(now_s - 8, 0)}, /* long ago: at once */
        {V("expirytime"), cat_value_timestamp(now_s + 4, 0)},
    };
    struct post *post = post_new("default");
    post_add(post, "later", NULL, &at[0], 1);
    post_add(post, "now", NULL, &at[1], 1);
    struct cat_attribute both[2] = {at[0], at[2]};
    post_add(post, "never", NULL, both, 2); /* over before its time comes */
    post_finish(post);
    struct seen *s = seen_open("default", earliest, 100);
    assert_true(seen_wait(s, 1));
    assert_string_equal(s->ids[0], "now");
    fixture_run_ms(5000);
    assert_int_equal(s->n, 1);
    fixture_reopen(true); /* it is as durable as any */
    free(s);
    s = seen_open("default", earliest, 100);
    assert_true(seen_wait(s, 1));
    fixture_run_ms(10000);
    assert_int_equal(s->n, 2);
    assert_string_equal(s->ids[1], "later");
    assert_true(chassis_wall_ns(f.clock) / 1000000000 >= now_s + 8);
    seen_close(s);
    fixture_end();
}

static void expired_events_are_never_given(void **state)
{
    fixture_begin(14, 1 << 20);
    int64_t now_s = chassis_wall_ns(f.clock) / 1000000000;
    struct cat_attribute soon = {V("expirytime"), cat_value_timestamp(now_s + 10, 0)};
    struct post *post = post_new("default");
    post_add(post, "short", NULL, &soon, 1);
    post_add(post, "long", NULL, NULL, 0);
    post_finish(post);
    struct seen *now = seen_open("default", earliest, 100);
    assert_true(seen_wait(now, 2));
    fixture_run_ms(11000);
    struct seen *later = seen_open("default", earliest, 100);
    assert_true(seen_wait(later, 1));
    assert_string_equal(later->ids[0], "long");
    seen_close(now);
    seen_close(later);
    fixture_end();
}

static void a_delay_is_kept_after_the_clock_was_set_back(void **state)
{
    for (int restart = 0; restart < 2; restart++) {
        fixture_begin(1, 1 << 20);
        f.ahead_ns = HOUR_NS;
        fixture_reopen(false);
        assert_int_equal(post_one("default", "first").status, 0);
        f.ahead_ns = 0;
        if (restart != 0) {
            fixture_reopen(false);
        }
        post_timed("late", "delayms", cat_value_integer(500));
        struct seen *s = seen_open("default", earliest, 100);
        fixture_run_ms(400);
        assert_int_equal(s->n, 1);
        fixture_run_ms(400);
        assert_int_equal(s->n, 2);
        struct seen *after = seen_open("default", earliest, 100); /* it waits no second time */
        fixture_run_ms(1);
        assert_int_equal(after->n, 2);
        seen_close(after);
        seen_close(s);
        fixture_end();
    }
}

static void a_delay_is_kept_when_the_clock_is_set_forward(void **state)
{
    fixture_begin(2, 1 << 20);
    post_timed("late", "delayms", cat_value_integer(5000));
    struct seen *s = seen_open("default", earliest, 100);
    f.ahead_ns = HOUR_NS;
    fixture_run_ms(4500);
    assert_int_equal(s->n, 0);
    fixture_run_ms(1000);
    assert_int_equal(s->n, 1);
    seen_close(s);
    fixture_end();
}

static void an_event_comes_at_the_time_it_names_though_the_clock_was_wrong(void **state)
{
    fixture_begin(3, 1 << 20);
    int64_t now_s = chassis_wall_ns(f.clock) / (int64_t)CHASSIS_NS_PER_S;
    f.ahead_ns = -HOUR_NS; /* a machine without a battery */
    fixture_reopen(false);
    post_timed("soon", "notbefore", cat_value_timestamp(now_s + 30, 0));
    struct seen *s = seen_open("default", earliest, 100);
    fixture_run_ms(1000);
    f.ahead_ns = 0;
    fixture_run_ms(25000);
    assert_int_equal(s->n, 0);
    fixture_run_ms(10000);
    assert_int_equal(s->n, 1);
    seen_close(s);
    fixture_end();
}

static void a_limit_on_age_counts_true_time(void **state)
{
    fixture_begin(4, 1 << 20);
    make_stream(.name = V("aged"), .age_max_ms = 60000);
    publish_many("aged", 0, 10, 1);
    f.ahead_ns = 24 * HOUR_NS; /* ahead for a while: nothing is lost */
    fixture_run_ms(20000);
    assert_int_equal(post_one("aged", "10").status, 0);
    f.ahead_ns = 0;
    assert_int_equal(post_one("aged", "11").status, 0);
    assert_int_equal(info_of("aged").events, 12);
    fixture_run_ms(70000); /* and what was stored then does not stay for a day */
    assert_int_equal(info_of("aged").events, 0);

    f.ahead_ns = 24 * HOUR_NS; /* nor what an earlier run stored */
    fixture_reopen(false);
    assert_int_equal(post_one("aged", "12").status, 0);
    f.ahead_ns = 0;
    fixture_reopen(false);
    fixture_run_ms(70000);
    assert_int_equal(info_of("aged").events, 0);
    fixture_end();
}

/* Ten events in a stream that keeps them for a week. */
static void begin_week(void)
{
    fixture_begin(4, 1 << 20);
    make_stream(.name = V("week"), .age_max_ms = 7 * 86400000ULL, .dedupe_ms = 120000);
    publish_many("week", 0, 10, 1);
}

static void start_with(int64_t ahead_ns)
{
    f.ahead_ns = ahead_ns;
    fixture_reopen(false);
    fixture_run_ms(1000);
}

static void no_time_is_counted_across_a_clock_that_was_unset(void **state)
{
    begin_week();
    start_with(30 * (int64_t)CHASSIS_NS_PER_S - chassis_wall_ns(f.clock));
    assert_int_equal(post_one("week", "in 1970").status, 0);
    start_with(0);
    assert_int_equal(info_of("week").events, 11);
    assert_true(post_one("week", "in 1970").duplicate);
    fixture_end();

    fixture_begin(4, 1 << 20); /* it has never known the time */
    start_with(30 * (int64_t)CHASSIS_NS_PER_S - chassis_wall_ns(f.clock));
    make_stream(.name = V("minute"), .age_max_ms = 60000);
    publish_many("minute", 0, 10, 1);
    start_with(0);
    assert_int_equal(info_of("minute").events, 10);
    fixture_run_ms(70000);
    assert_int_equal(info_of("minute").events, 0);
    fixture_end();
}

static void a_start_with_a_wrong_clock_removes_nothing_if_that_is_corrected(void **state)
{
    for (unsigned i = 0; i < 4; i++) {
        begin_week();
        start_with((i & 1 ? 30 : -30) * 24 * HOUR_NS);
        assert_int_equal(post_one("week", "wrong").status, 0);
        fixture_run_ms(300000);
        f.ahead_ns = 0;
        if (i & 2) {
            fixture_reopen(false);
        }
        fixture_run_ms(900000);
        assert_int_equal(post_one("week", "right").status, 0);
        start_with(0);
        assert_int_equal(info_of("week").events, 12);
        fixture_end();
    }
}

/* Each correction of the clock gives the events after it another lead. */
static void a_start_ahead_removes_nothing_whatever_clocks_stored_the_events(void **state)
{
    for (int corrected = 0; corrected < 2; corrected++) {
        fixture_begin(4, 1 << 20);
        start_with(30 * (int64_t)CHASSIS_NS_PER_S - chassis_wall_ns(f.clock));
        make_stream(.name = V("week"), .age_max_ms = 7 * 86400000ULL);
        for (unsigned i = 0; i < 4; i++) {
            publish_many("week", i, 1, 1);
            f.ahead_ns = i * (int64_t)CHASSIS_NS_PER_S;
            fixture_run_ms(1000);
        }
        start_with(30 * 24 * HOUR_NS);
        assert_int_equal(info_of("week").events, 4);
        if (corrected != 0) {
            f.ahead_ns = 0;
            fixture_run_ms(900000);
            assert_int_equal(info_of("week").events, 4);
        } else { /* a new record makes the jump part of the stream's times */
            publish_many("week", 4, 1, 1);
            start_with(0);
            assert_int_equal(info_of("week").events, 4); /* all but that of 1970 */
        }
        fixture_end();
    }
}

static void a_second_start_ends_no_doubt(void **state)
{
    begin_week();
    start_with(30 * 24 * HOUR_NS);
    assert_int_equal(post_one("week", "wrong").status, 0);
    assert_int_equal(post_one("default", "the first of its stream").status, 0);
    start_with(30 * 24 * HOUR_NS);
    assert_int_equal(info_of("week").events, 11);
    fixture_run_ms(670000);
    assert_int_equal(info_of("week").events, 1);
    fixture_end();
}

static void a_long_rest_counts_once_the_clock_has_kept_its_time(void **state)
{
    begin_week();
    start_with(30 * 24 * HOUR_NS);
    assert_int_equal(post_one("week", "fresh").status, 0);
    fixture_run_ms(590000);
    assert_int_equal(info_of("week").events, 11);
    fixture_run_ms(80000);
    assert_int_equal(info_of("week").events, 1);
    fixture_end();
}

static void a_jump_expires_no_event_while_it_is_in_doubt(void **state)
{
    fixture_begin(14, 1 << 20);
    int64_t now_s = chassis_wall_ns(f.clock) / 1000000000;
    post_timed("soon", "expirytime", cat_value_timestamp(now_s + 60, 0));
    f.ahead_ns = HOUR_NS;
    struct seen *s = seen_open("default", earliest, 100);
    assert_true(seen_wait(s, 1));
    seen_close(s);
    fixture_end();
}

/* A server elsewhere, whose clock is an hour ahead, with one event. */
static struct chassis_buf far_event;

static void far_read(struct cat_log *log, struct cat_read *read)
{
    struct cat_log_event event = {.sequence = 1,
                                  .time_ns = chassis_wall_ns(f.clock) + HOUR_NS,
                                  .bytes = chassis_buf_view(&far_event),
                                  .marks = CAT_MARK_UNKNOWN};
    int stop = read->from == 1 ? read->event(read, &event) : 0;
    read->done(read, 0, stop < 0 ? 1 : 2, NULL);
}
static struct cat_log_state far_state(struct cat_log *log)
{
    return (struct cat_log_state){.first = 1, .last = 1, .readable = 1};
}

static void a_delay_is_kept_though_the_clock_of_another_server_is_ahead(void **state)
{
    struct cat_attribute delay = {V("delayms"), cat_value_integer(500)};
    struct cat_event_parts parts = {.id = V("late"),
                                    .source = V("/test"),
                                    .type = V("t"),
                                    .attributes = &delay,
                                    .attribute_count = 1};
    cat_event_build(&parts, &far_event);
    fixture_begin(7, 1 << 20);
    fixture_add_far_engine((struct cat_log_ops){.read = far_read, .state = far_state});
    make_stream(.name = V("far"), .backend = V("far"));
    struct seen *s = seen_open("far", earliest, 100);
    fixture_run_ms(400);
    assert_int_equal(s->n, 0);
    fixture_run_ms(400);
    assert_int_equal(s->n, 1);
    fixture_run_ms(5000);
    assert_int_equal(s->n, 1);
    seen_close(s);
    fixture_end();
    chassis_buf_fini(&far_event);
}

static void duplicates_are_known_for_the_window_whatever_the_clock_says(void **state)
{
    fixture_begin(5, 1 << 20); /* the window of "default" is two minutes */
    assert_false(post_one("default", "a").duplicate);
    f.ahead_ns = HOUR_NS;
    fixture_run_ms(1000);
    assert_true(post_one("default", "a").duplicate);
    assert_false(post_one("default", "b").duplicate);
    f.ahead_ns = 0;
    assert_true(post_one("default", "b").duplicate);
    fixture_reopen(false);
    assert_true(post_one("default", "b").duplicate);
    fixture_run_ms(130000);
    assert_false(post_one("default", "b").duplicate);
    fixture_end();
}

static uint64_t first_at(int64_t time_ns)
{
    struct cat_start start = {.kind = CAT_START_TIME, .time_ns = time_ns};
    struct seen *s = seen_open("default", start, 100);
    fixture_run_ms(1);
    uint64_t first = s->n != 0 ? s->sequences[0] : 0;
    seen_close(s);
    return first;
}

static void stored_times_are_the_clocks_and_can_be_searched(void **state)
{
    fixture_begin(6, 1 << 20);
    f.ahead_ns = -HOUR_NS;
    fixture_reopen(false);
    f.ahead_ns = 0;
    publish_many("default", 0, 5, 1);
    for (int restart = 0; restart < 2; restart++) {
        struct seen *s = seen_open("default", earliest, 100);
        assert_true(seen_wait(s, 5));
        int64_t behind_ns = chassis_wall_ns(f.clock) - s->times[0];
        assert_true(behind_ns >= 0 && behind_ns < 60 * (int64_t)CHASSIS_NS_PER_S);
        for (unsigned i = 0; i < 5; i++) {
            assert_int_equal(first_at(s->times[i]), i + 1);
        }
        seen_close(s);
        fixture_reopen(false);
    }
    f.ahead_ns = HOUR_NS;
    assert_int_equal(post_one("default", "ahead").status, 0);
    f.ahead_ns = 0;
    int64_t now_ns = chassis_wall_ns(f.clock);
    fixture_run_ms(1000);
    assert_int_equal(post_one("default", "right again").status, 0);
    assert_int_equal(first_at(now_ns), 7);
    fixture_end();
}

static int take(void *data, struct chassis_view stream, const struct cat_log_event *stored,
                const struct cat_event *event)
{
    return 0;
}

static void close_at_pause(void *data, uint64_t next)
{
    struct cat_reader **reader = data;
    cat_reader_close(*reader);
    *reader = NULL;
}

static void read_to_the_end(void *data)
{
    static const struct cat_reader_ops ops = {.event = take, .pause = close_at_pause};
    struct cat_reader **reader = data;
    const struct cat_reader_options options = {
        .stream = V("default"), .start = earliest, .ops = &ops, .data = reader};
    assert_int_equal(cat_reader_open(f.broker, &options, reader, NULL), 0);
    cat_reader_wake(*reader);
}

/* As Subscribe does with until_end. A timer left behind would run on freed memory. */
static void a_closed_reader_waits_for_no_delayed_event(void **state)
{
    struct cat_reader *reader;
    fixture_begin(8, 1 << 20);
    post_timed("late", "delayms", cat_value_integer(500));
    fixture_call(read_to_the_end, &reader);
    fixture_run_ms(100);
    assert_null(reader);
    struct seen *s = seen_open("default", earliest, 100);
    fixture_run_ms(1000);
    assert_int_equal(s->n, 1);
    seen_close(s);
    fixture_end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(delayed_events_come_when_their_time_has_come),
        cmocka_unit_test(an_event_may_name_the_time_from_which_on_it_counts),
        cmocka_unit_test(expired_events_are_never_given),
        cmocka_unit_test(a_delay_is_kept_after_the_clock_was_set_back),
        cmocka_unit_test(a_delay_is_kept_when_the_clock_is_set_forward),
        cmocka_unit_test(an_event_comes_at_the_time_it_names_though_the_clock_was_wrong),
        cmocka_unit_test(a_limit_on_age_counts_true_time),
        cmocka_unit_test(no_time_is_counted_across_a_clock_that_was_unset),
        cmocka_unit_test(a_start_with_a_wrong_clock_removes_nothing_if_that_is_corrected),
        cmocka_unit_test(a_start_ahead_removes_nothing_whatever_clocks_stored_the_events),
        cmocka_unit_test(a_second_start_ends_no_doubt),
        cmocka_unit_test(a_long_rest_counts_once_the_clock_has_kept_its_time),
        cmocka_unit_test(a_jump_expires_no_event_while_it_is_in_doubt),
        cmocka_unit_test(a_delay_is_kept_though_the_clock_of_another_server_is_ahead),
        cmocka_unit_test(duplicates_are_known_for_the_window_whatever_the_clock_says),
        cmocka_unit_test(stored_times_are_the_clocks_and_can_be_searched),
        cmocka_unit_test(a_closed_reader_waits_for_no_delayed_event),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
