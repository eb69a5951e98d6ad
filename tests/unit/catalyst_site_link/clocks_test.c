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
    assert_int_equal(newest(centre, "up")->time.seconds, own_s);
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        SCENE(times_of_an_unset_clock_are_corrected_or_removed),
        SCENE(a_deadline_keeps_the_time_that_it_has_left),
        SCENE(commands_expire_by_the_time_of_the_centre),
        SCENE(after_a_reboot_at_1970_commands_wait),
        SCENE(after_a_reboot_with_a_clock_ahead_commands_wait),
    };
    chassis_log_set_level("", CHASSIS_LOG_FATAL);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
