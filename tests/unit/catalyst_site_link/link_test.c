/* A link that is slow, idle or cut. */
#include "scene.h"

static void a_mebibyte_arrives_at_24_kbit_with_a_cut_every_minute(void **state)
{
    w.segment_bytes = 4 << 20;
    w.bits_per_s = 24000;
    w.delay_ns = SECOND;
    start();
    produce_up(1, (1 << 20) - 21);
    for (unsigned minutes = 0; count(centre, "up") == 0; minutes++) {
        assert_true(minutes < 10); /* 5.8 without a cut */
        cable_cut(a->cable, true, false);
        world_run(MINUTE);
    }
    world_run(MINUTE);
    assert_int_equal(count(centre, "up"), 1);
    assert_int_equal(newest(a, "up")->bytes.len, 1 << 20);
    assert_view_equal(newest(centre, "up")->data, newest(a, "up")->data);
    assert_true(a->cables > 6);
    assert_int_equal(status_of(a, CAT_LINK_CENTRE).streams[UP].backlog, 0);
}

static void records_go_on_after_a_cut(void **state)
{
    w.bits_per_s = 24000;
    chassis_buf_append_str(&w.records, test_repeat("0123456789abcdef", 8192));
    start();
    for (unsigned cuts = 0; a->messages[CAT_LINK_RECORDS] == 0; cuts++) {
        assert_true(cuts < 5);
        cable_cut(a->cable, true, false);
        world_run(20 * SECOND); /* less than half of what they take */
    }
}

static void set_silence(uint64_t ns)
{
    chassis_sim_enter(centre->loop);
    cat_links_set_silence(centre->links, "a", ns / MS);
    chassis_sim_leave(centre->loop);
}

static void an_idle_link_is_cheap_and_writes_nothing(void **state)
{
    start();
    set_silence(5 * MINUTE); /* from here on, the centre does not ping */
    produce_up(1, 60);
    world_run(MINUTE);
    uint64_t bytes = w.bytes, syncs = chassis_sim_disk_syncs(a->host);
    world_run(DAY);
    assert_in_range(w.bytes - bytes, 350 * 10, 365 * 20);
    assert_int_equal(a->cables, 1);
    assert_int_equal(chassis_sim_disk_syncs(a->host), syncs);
}

static void a_silent_link_is_given_up_at_both_ends(void **state)
{
    start();
    a->offline = true;
    cable_cut(a->cable, false, false);
    world_run(4 * MINUTE + 50 * SECOND);
    assert_true(connected(a) && status_of(centre, "a").connected);
    world_run(11 * SECOND);
    assert_false(connected(a) || status_of(centre, "a").connected);
    assert_true(a->downs == 1 && centre->downs == 1);
    send_message(centre, "a", CAT_LINK_CALL, 1, CHASSIS_UNAVAILABLE);
}

static void notices_a_cut(uint64_t silence_ns, uint64_t after_ns)
{
    w.delay_ns = SECOND;
    start();
    world_run(3 * MINUTE);
    set_silence(silence_ns);
    for (unsigned s = 0; s < 600; s++) {
        assert_false(status_of(centre, "a").silent);
        world_run(SECOND);
    }
    cable_cut(a->cable, false, false);
    uint64_t heard_ns = status_of(centre, "a").heard_ns;
    world_run(heard_ns + after_ns - SECOND - chassis_now_ns(centre->loop));
    assert_false(status_of(centre, "a").silent);
    world_run(2 * SECOND);
    struct cat_link_status status = status_of(centre, "a");
    assert_true(status.silent && status.connected && status.heard_ns == heard_ns);
    a->cable->cut = false;
    produce_up(1, 1);
    world_run(2 * SECOND);
    assert_true(!status_of(centre, "a").silent && a->cables == 1);
}

static void an_idle_link_is_silent_after_the_time_of_its_class(void **state)
{
    notices_a_cut(30 * SECOND, 30 * SECOND);
}

static void a_link_has_at_least_10_s_to_be_heard(void **state)
{
    notices_a_cut(SECOND, 10 * SECOND);
}

static void a_site_that_waits_for_stored_notices_a_cut_early(void **state)
{
    start();
    produce(a, "up", 1, NULL, 0, NULL);
    for (uint64_t frames = w.frames; w.frames == frames;) {
        world_run(MS / 10);
    }
    cable_cut(a->cable, false, false); /* Stored is lost, and the next packet gets a reset */
    a->cable->cut = false;
    machine_crash(centre, true);
    machine_start(centre);
    world_run(17 * SECOND);
    assert_int_equal(a->cables, 2);
    assert_int_equal(count(centre, "up"), 1);
}

static void an_end_that_waits_for_stored_gives_up_a_mute_link(void **state)
{
    const struct cat_attribute to = text("site", "a");
    start();
    a->offline = true;
    cable_cut(a->cable, false, false);
    produce(centre, "down", 1, &to, 1, NULL);
    for (unsigned s = 0; s < 95; s += 5) {
        assert_true(s > 70 || (connected(a) && status_of(centre, "a").connected));
        produce(a, "up", 1, NULL, 0, NULL);
        world_run(5 * SECOND);
    }
    assert_false(connected(a) || status_of(centre, "a").connected);
}

static void a_link_of_1200_bits_is_not_taken_for_mute(void **state)
{
    w.bits_per_s = 1200;
    start();
    produce_up(1, 50000);
    world_run(7 * MINUTE);
    assert_true(count(centre, "up") == 1 && a->cables == 1);
}

static void a_call_overtakes_a_backlog(void **state)
{
    w.bits_per_s = 64000;
    start();
    produce_up(500, 1000);
    world_run(10 * SECOND);
    send_message(centre, "a", CAT_LINK_CALL, 100, 0);
    send_message(a, CAT_LINK_CENTRE, CAT_LINK_ANSWER, 0, 0);
    send_message(a, CAT_LINK_CENTRE, CAT_LINK_ANSWER, (1 << 20) + 1, CHASSIS_TOO_LARGE);
    world_run(4 * SECOND);
    assert_true(a->messages[CAT_LINK_CALL] == 1 && centre->messages[CAT_LINK_ANSWER] == 1);
    assert_true(count(centre, "up") < 200);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        SCENE(a_mebibyte_arrives_at_24_kbit_with_a_cut_every_minute),
        SCENE(records_go_on_after_a_cut),
        SCENE(an_idle_link_is_cheap_and_writes_nothing),
        SCENE(a_silent_link_is_given_up_at_both_ends),
        SCENE(an_idle_link_is_silent_after_the_time_of_its_class),
        SCENE(a_link_has_at_least_10_s_to_be_heard),
        SCENE(a_site_that_waits_for_stored_notices_a_cut_early),
        SCENE(an_end_that_waits_for_stored_gives_up_a_mute_link),
        SCENE(a_link_of_1200_bits_is_not_taken_for_mute),
        SCENE(a_call_overtakes_a_backlog),
    };
    chassis_log_set_level("", CHASSIS_LOG_FATAL);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
