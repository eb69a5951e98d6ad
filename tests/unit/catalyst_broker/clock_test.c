/* What users notice when the wall clock of a machine is set while the broker runs, or between two runs. */
#include "fixture.h"

#define HOUR_NS (3600 * (int64_t)CHASSIS_NS_PER_S)

static const struct cat_start earliest = {.kind = CAT_START_EARLIEST};

static void post_timed(const char *id, const char *name, struct cat_value value)
{
    struct cat_attribute attribute = {chassis_view_str(name), value};
    struct post *post = post_new("default");
    post_add(post, id, NULL, &attribute, 1);
    post_send(post);
    post_wait(post);
    assert_int_equal(post->events[0].status, 0);
    post_free(post);
}

static void a_delay_is_kept_after_the_clock_was_set_back(void **state)
{
    for (int restart = 0; restart < 2; restart++) {
        fixture_begin(1, 1 << 20);
        f.ahead_ns = HOUR_NS;
        fixture_reopen(false);
        assert_int_equal(post_one("default", "first", NULL), 0);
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
    struct cat_stream_config config = named("aged");
    struct cat_stream_info info;
    config.age_max_ms = 60000;
    assert_int_equal(stream_create(&config), 0);
    publish_many("aged", 0, 10, 1);
    f.ahead_ns = 24 * HOUR_NS; /* ahead for a while: nothing is lost */
    fixture_run_ms(20000);
    assert_int_equal(post_one("aged", "10", NULL), 0);
    f.ahead_ns = 0;
    assert_int_equal(post_one("aged", "11", NULL), 0);
    assert_int_equal(stream_get("aged", &info), 0);
    assert_int_equal(info.events, 12);
    fixture_run_ms(70000); /* and what was stored then does not stay for a day */
    assert_int_equal(stream_get("aged", &info), 0);
    assert_int_equal(info.events, 0);

    f.ahead_ns = 24 * HOUR_NS; /* nor what an earlier run stored */
    fixture_reopen(false);
    assert_int_equal(post_one("aged", "12", NULL), 0);
    f.ahead_ns = 0;
    fixture_reopen(false);
    fixture_run_ms(70000);
    assert_int_equal(stream_get("aged", &info), 0);
    assert_int_equal(info.events, 0);
    fixture_end();
}

/* A server elsewhere, whose clock is an hour ahead, with one event. */
static struct chassis_buf far_event;

static int far_append(struct cat_log *log, struct cat_append *append, struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_UNAVAILABLE, "it takes nothing");
}
static void far_read(struct cat_log *log, struct cat_read *read)
{
    struct cat_log_event event = {.sequence = 1,
                                  .time_ns = chassis_wall_ns(f.clock) + HOUR_NS,
                                  .bytes = chassis_buf_view(&far_event),
                                  .marks = CAT_MARK_UNKNOWN};
    int stop = read->from == 1 ? read->event(read, &event) : 0;
    read->done(read, 0, stop < 0 ? 1 : 2, NULL);
}
static void far_cancel(struct cat_log *log, struct cat_read *read)
{
}
static struct cat_log_state far_state(struct cat_log *log)
{
    return (struct cat_log_state){.first = 1, .last = 1, .readable = 1};
}
static void far_close(struct cat_log *log)
{
}
static void far_open(struct cat_log_engine *engine, const struct cat_log_options *options,
                     void (*opened)(void *data, struct cat_log *log,
                                    const struct chassis_error *err),
                     void *data)
{
    static const struct cat_log_ops ops = {.append = far_append,
                                           .read = far_read,
                                           .cancel = far_cancel,
                                           .state = far_state,
                                           .close = far_close,
                                           .destroy = far_close};
    static struct cat_log log = {.ops = &ops};
    opened(data, &log, NULL);
}
static int far_engine(void *data, struct chassis_view name, struct cat_log_engine **ret_engine,
                      struct chassis_error *err)
{
    static const struct cat_log_engine_ops ops = {.open = far_open};
    static struct cat_log_engine engine = {&ops, "far"};
    *ret_engine = &engine;
    return 0;
}

static void a_delay_is_kept_though_the_clock_of_another_server_is_ahead(void **state)
{
    struct cat_attribute delay = {chassis_view_str("delayms"), cat_value_integer(500)};
    struct cat_event_parts parts = {.id = chassis_view_str("late"),
                                    .source = chassis_view_str("/test"),
                                    .type = chassis_view_str("t"),
                                    .attributes = &delay,
                                    .attribute_count = 1};
    cat_event_build(&parts, &far_event);
    fixture_begin(7, 1 << 20);
    f.options.engine = far_engine;
    fixture_reopen(false);
    struct cat_stream_config config = named("far");
    config.backend = chassis_view_str("far");
    assert_int_equal(stream_create(&config), 0);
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

static bool is_duplicate(const char *id)
{
    struct post *post = post_new("default");
    post_add(post, id, NULL, NULL, 0);
    post_send(post);
    post_wait(post);
    bool duplicate = post->events[0].duplicate;
    post_free(post);
    return duplicate;
}

static void duplicates_are_known_for_the_window_whatever_the_clock_says(void **state)
{
    fixture_begin(5, 1 << 20); /* the window of "default" is two minutes */
    assert_false(is_duplicate("a"));
    f.ahead_ns = HOUR_NS;
    fixture_run_ms(1000);
    assert_true(is_duplicate("a"));
    assert_false(is_duplicate("b"));
    f.ahead_ns = 0;
    assert_true(is_duplicate("b"));
    fixture_reopen(false);
    assert_true(is_duplicate("b"));
    fixture_run_ms(130000);
    assert_false(is_duplicate("b"));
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
    assert_int_equal(post_one("default", "ahead", NULL), 0);
    f.ahead_ns = 0;
    int64_t now_ns = chassis_wall_ns(f.clock);
    fixture_run_ms(1000);
    assert_int_equal(post_one("default", "right again", NULL), 0);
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
        .stream = chassis_view_str("default"), .start = earliest, .ops = &ops, .data = reader};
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
        cmocka_unit_test(a_delay_is_kept_after_the_clock_was_set_back),
        cmocka_unit_test(a_delay_is_kept_when_the_clock_is_set_forward),
        cmocka_unit_test(an_event_comes_at_the_time_it_names_though_the_clock_was_wrong),
        cmocka_unit_test(a_delay_is_kept_though_the_clock_of_another_server_is_ahead),
        cmocka_unit_test(a_limit_on_age_counts_true_time),
        cmocka_unit_test(duplicates_are_known_for_the_window_whatever_the_clock_says),
        cmocka_unit_test(stored_times_are_the_clocks_and_can_be_searched),
        cmocka_unit_test(a_closed_reader_waits_for_no_delayed_event),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
