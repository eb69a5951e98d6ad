/* Sites whose clocks are wrong. */
#include "scene.h"

static void times_of_an_unset_clock_are_corrected_or_removed(void **state)
{
    const struct cat_attribute early = moment("time", 100);
    int64_t boot_s = now_s();
    a->ahead_ns = -boot_s * (int64_t)SECOND;
    a->offline = true;
    start();
    produce(a, "up", 1, &early, 1, NULL);
    world_run(10 * MINUTE);
    a->offline = false;
    world_run(SECOND);
    assert_in_range(newest(centre, "up")->time.seconds, boot_s + 99, boot_s + 101);
    assert_in_range(status_of(a, CAT_LINK_CENTRE).offset_ms / 1000, boot_s - 1, boot_s + 1);
    go_offline(a);
    machine_crash(a, true); /* the next boot never learns the time */
    machine_start(a);
    produce(a, "up", 1, &early, 1, NULL);
    world_run(SECOND);
    machine_crash(a, true);
    a->ahead_ns = 0;
    a->offline = false;
    machine_start(a);
    world_run(SECOND);
    assert_true(count(centre, "up") == 2 && !newest(centre, "up")->has_time);
    produce(a, "up", 1, &early, 1, NULL); /* with a right clock it is meant */
    world_run(SECOND);
    assert_int_equal(newest(centre, "up")->time.seconds, 100);
}

static void a_deadline_keeps_the_time_that_it_has_left(void **state)
{
    a->ahead_ns = -(int64_t)DAY;
    start();
    int64_t own_s = now_s() - 86400;
    const struct cat_attribute times[] = {moment("time", own_s), moment("expirytime", own_s + 30)};
    produce(a, "up", 1, times, 2, NULL);
    world_run(SECOND);
    assert_in_range(newest(centre, "up")->expirytime.seconds - own_s, 86400 + 29, 86400 + 31);
    assert_in_range(newest(centre, "up")->time.seconds - own_s, 86400 - 1, 86400 + 1);
}

static bool has_expired(const struct cat_event *event)
{
    struct cat_clock *clock = cat_broker_clock(a->broker);
    chassis_sim_enter(a->loop);
    bool expired = cat_clock_expiry(clock, event) <= cat_clock_settled(clock);
    chassis_sim_leave(a->loop);
    return expired;
}

static void commands_expire_by_the_time_of_the_centre(void **state)
{
    a->ahead_ns = (int64_t)DAY;
    start();
    const struct cat_attribute brief[] = {text("site", "a"), moment("expirytime", now_s() + 30)};
    produce(centre, "down", 1, brief, 2, NULL);
    produce(a, "default", 1, brief, 2, NULL);
    world_run(SECOND);
    assert_false(has_expired(newest(a, "down")));
    assert_true(has_expired(newest(a, "default")));
    world_run(30 * SECOND);
    assert_true(has_expired(newest(a, "down")));
}

static int count_given(void *data, struct chassis_view stream, const struct cat_log_event *stored,
                       const struct cat_event *event)
{
    *(uint64_t *)data = *(uint64_t *)data * 10 + stored->sequence;
    return 0;
}

static void commands_wait_for_the_time_of_the_centre(int64_t ahead_ns)
{
    static const struct cat_reader_ops ops = {.event = count_given};
    uint64_t given = 0;
    struct cat_reader *reader;
    a->ahead_ns = ahead_ns;
    start();
    const struct cat_attribute commands[][2] = {
        {text("site", "a"), moment("expirytime", now_s() + 30)},
        {text("site", "a"), moment("notbefore", now_s() + 300)},
        {text("site", "a"), moment("expirytime", now_s() + 3600)}};
    for (size_t i = 0; i < 3; i++) {
        produce(centre, "down", 1, commands[i], 2, NULL);
    }
    world_run(SECOND);
    go_offline(a);
    machine_crash(a, true);
    machine_start(a);
    chassis_sim_enter(a->loop);
    assert_ok(cat_reader_open(
        a->broker,
        &(struct cat_reader_options){
            .stream = V("down"), .start.kind = CAT_START_EARLIEST, .ops = &ops, .data = &given},
        &reader, NULL));
    cat_reader_wake(reader);
    chassis_sim_leave(a->loop);
    world_run(2 * MINUTE);
    assert_int_equal(given, 0);
    a->offline = false;
    world_run(2 * MINUTE);
    assert_int_equal(given, 3);
    world_run(2 * MINUTE);
    assert_int_equal(given, 32);
}

static void after_a_reboot_at_1970_commands_wait(void **state)
{
    commands_wait_for_the_time_of_the_centre(-now_s() * (int64_t)SECOND);
}

static void after_a_reboot_with_a_clock_ahead_commands_wait(void **state)
{
    commands_wait_for_the_time_of_the_centre((int64_t)DAY);
}

/* Valid for an hour, by a clock that is so far ahead. Returns the right time. */
static int64_t produce_alarm(int64_t ahead_ns)
{
    int64_t right_s = now_s(), own_s = right_s + ahead_ns / (int64_t)SECOND;
    const struct cat_attribute times[] = {moment("time", own_s), moment("expirytime", own_s + 3600),
                                          moment("notbefore", own_s + 2)};
    produce(a, "up", 1, times, 3, NULL);
    world_run(SECOND);
    return right_s;
}

static void assert_alarm_of(int64_t right_s)
{
    const struct cat_event *e = newest(centre, "up");
    assert_in_range(e->time.seconds, right_s - 1, right_s + 1);
    assert_in_range(e->expirytime.seconds - 3600, right_s - 1, right_s + 1);
    assert_in_range(e->notbefore.seconds - 2, right_s - 1, right_s + 1);
}

static void times_are_corrected_by_the_error_at_which_they_were_stored(void **state)
{
    const int64_t errors_ns[] = {-now_s() * (int64_t)SECOND, -3 * (int64_t)DAY, (int64_t)DAY};
    start();
    for (unsigned i = 0; i < 9; i++) {
        go_offline(a);
        machine_crash(a, true);
        a->ahead_ns = errors_ns[i % 3];
        machine_start(a);
        world_run(SECOND);
        int64_t right_s = produce_alarm(a->ahead_ns);
        a->ahead_ns = 0; /* a time server answers before the centre does */
        world_run(MINUTE);
        if (i >= 3) { /* a restart, or a reboot */
            machine_crash(a, i >= 6);
            machine_start(a);
        }
        a->offline = false;
        world_run(5 * SECOND);
        assert_alarm_of(right_s);
    }
}

static void right_times_stay(void **state)
{
    a->ahead_ns = -(int64_t)DAY;
    start();
    assert_alarm_of(produce_alarm(0)); /* of a publisher on another machine */
    a->ahead_ns = 0;
    const struct cat_attribute yesterday = moment("time", now_s() - 86400);
    int64_t meant_s = now_s() - 86400;
    produce(a, "up", 1, &yesterday, 1, NULL);
    world_run(5 * SECOND);
    assert_int_equal(newest(centre, "up")->time.seconds, meant_s);
    assert_alarm_of(produce_alarm(0));
}

static void a_centre_in_doubt_sends_no_time(void **state)
{
    centre->ahead_ns = -10 * (int64_t)DAY;
    a->offline = true;
    start();
    const struct cat_attribute old[] = {text("site", "a"),
                                        moment("expirytime", now_s() - 9 * 86400)};
    produce(centre, "down", 1, old, 2, NULL);
    produce(centre, "down", 1, old, 1, NULL);
    world_run(SECOND);
    machine_stop(centre);
    centre->ahead_ns = 0;
    machine_start(centre);
    a->offline = false;
    world_run(9 * MINUTE);
    assert_true(connected(a) && !status_of(a, CAT_LINK_CENTRE).has_offset);
    world_run(2 * MINUTE);
    assert_true(status_of(a, CAT_LINK_CENTRE).has_offset);
    assert_true(count(a, "down") == 1 && !newest(a, "down")->has_expirytime);
}

static void a_ping_that_is_read_late_does_not_set_the_time_back(void **state)
{
    start();
    const struct cat_attribute brief[] = {text("site", "a"), moment("expirytime", now_s() + 120)};
    a->cable->at_site.paused = a->offline = true;
    produce(centre, "down", 1, brief, 2, NULL);
    world_run(200 * SECOND);
    a->cable->at_site.paused = false;
    w.writes++;
    world_run(SECOND);
    assert_true(has_expired(newest(a, "down")));
    assert_true(llabs(status_of(a, CAT_LINK_CENTRE).offset_ms) < 5000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        SCENE(times_are_corrected_by_the_error_at_which_they_were_stored),
        SCENE(right_times_stay),
        SCENE(a_ping_that_is_read_late_does_not_set_the_time_back),
        SCENE(a_centre_in_doubt_sends_no_time),
        SCENE(times_of_an_unset_clock_are_corrected_or_removed),
        SCENE(a_deadline_keeps_the_time_that_it_has_left),
        SCENE(commands_expire_by_the_time_of_the_centre),
        SCENE(after_a_reboot_at_1970_commands_wait),
        SCENE(after_a_reboot_with_a_clock_ahead_commands_wait),
    };
    chassis_log_set_level("", CHASSIS_LOG_FATAL);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
