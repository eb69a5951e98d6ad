/* How streams are copied: backlogs, losses, refusals, and new boards. */
#include "scene.h"

#include "base/fault.h"
#include "streams/streams.h"

static bool disk_is_low; /* at the centre, which then expects another node to take over */

__typeof__(chassis_streams_append) __real_chassis_streams_append, __wrap_chassis_streams_append;
int __wrap_chassis_streams_append(struct chassis_streams *streams,
                                  struct chassis_streams_append *append, struct chassis_error *err)
{
    return disk_is_low && chassis_streams_journal(streams) == centre->journal
               ? chassis_error_set(err, CHASSIS_UNAVAILABLE, "another node takes over")
               : __real_chassis_streams_append(streams, append, err);
}

static uint64_t syncs_for_readings(void)
{
    uint64_t before = chassis_sim_disk_syncs(a->host);
    for (unsigned i = 0; i < 100; i++) {
        produce_up(1, 60);
        world_run(5 * SECOND);
    }
    return chassis_sim_disk_syncs(a->host) - before;
}

static void forwarding_costs_the_site_no_sync(void **state)
{
    start();
    produce_up(1, 60);
    world_run(MINUTE);
    uint64_t online = syncs_for_readings();
    assert_int_equal(count(centre, "up"), 101);
    go_offline(a);
    assert_in_range(online, 100, syncs_for_readings());
    assert_int_equal(status_of(a, CAT_LINK_CENTRE).streams[UP].backlog, 100);
}

static void a_leader_that_leads_on_after_a_low_disk_stores_again(void **state)
{
    start();
    produce_up(1, 1);
    world_run(SECOND);
    disk_is_low = true;
    produce_up(2, 1);
    world_run(SECOND);
    disk_is_low = false;
    assert_int_equal(count(centre, "up"), 1);
    world_run(MINUTE);
    assert_int_equal(count(centre, "up"), 3);
}

static void a_backlog_is_compressed(void **state)
{
    start();
    uint64_t bytes = w.bytes;
    produce_up(1000, 0);
    world_run(SECOND);
    assert_int_equal(count(centre, "up"), 1000);
    assert_true(w.bytes - bytes < 1000 * newest(a, "up")->bytes.len / 4);
}

static void what_a_full_stream_drops_before_the_first_contact_is_announced(void **state)
{
    a->offline = true;
    start();
    stream_set(a, (struct cat_stream_config){.name = V("up"), .events_max = 10});
    produce_up(25, 1);
    a->offline = false;
    world_run(SECOND);
    assert_int_equal(count(centre, "up"), 10);
    assert_view_text(newest(centre, "default")->data,
                     "{\"site\":\"a\",\"stream\":\"up\",\"lost\":15,\"total\":15}");
    assert_int_equal(status_of(a, CAT_LINK_CENTRE).streams[UP].lost, 15);
}

static void the_limit_on_age_spares_unsent_events_also_after_a_restart(void **state)
{
    start();
    stream_set(a, (struct cat_stream_config){.name = V("up"), .age_max_ms = 1000});
    produce_up(2, 1);
    go_offline(a);
    produce_up(3, 1);
    world_run(MINUTE);
    machine_crash(a, true);
    w.routes.n = 0; /* only what the site has saved counts */
    machine_start(a);
    w.routes.n = 2;
    world_run(MINUTE);
    assert_int_equal(stream_info(a, "up").events, 3);
    a->offline = false;
    world_run(MINUTE);
    assert_true(count(centre, "up") == 5 && stream_info(a, "up").events == 0);
}

static void a_refused_stream_waits_for_free_and_the_others_go_on(void **state)
{
    struct cat_stream_config full = {.name = V("up"), .events_max = 3, .when_full = CAT_REFUSE_NEW};
    start();
    w.routes.list[w.routes.n++] = (struct cat_link_route){"alarms", true}; /* a change of class */
    cable_cut(a->cable, true, true);
    stream_set(centre, full);
    produce_up(1000, 1000);
    world_run(MINUTE);
    uint64_t bytes = w.bytes;
    produce(a, "alarms", 1, NULL, 0, NULL);
    world_run(10 * MINUTE);
    assert_true(count(centre, "alarms") == 1 && w.bytes - bytes < 300);
    assert_contains(status_of(a, CAT_LINK_CENTRE).streams[UP].refusal, "is full and refuses");
    assert_int_equal(status_of(a, CAT_LINK_CENTRE).streams[UP].backlog, 997);
    full.events_max = 0;
    stream_set(centre, full);
    world_run(11 * SECOND);
    assert_int_equal(count(centre, "up"), 1000);
    assert_string_equal(status_of(a, CAT_LINK_CENTRE).streams[UP].refusal, "");
}

static void a_stream_that_is_created_again_flows(void **state)
{
    const struct cat_attribute to = text("site", "a");
    start();
    produce(centre, "down", 1, &to, 1, NULL);
    produce_up(3, 1);
    stream_delete(a, "up");
    stream_delete(centre, "down");
    world_run(5 * SECOND);
    produce(centre, "down", 1, &to, 1, NULL);
    produce_up(2, 1);
    assert_true(count(centre, "up") == 5 && count(a, "down") == 2);
    stream_delete(centre, "up");
    produce_up(1, 1);
    world_run(SECOND);
    assert_int_equal(count(centre, "up"), 1);
}

/* The site has six events, and cannot read the last three. */
static void fail_to_read(void)
{
    start();
    produce_up(3, 1);
    go_offline(a);
    produce_up(3, 1);
    machine_crash(a, false); /* so the next read is from the disk */
    machine_start(a);
    world_run(SECOND);
    a->offline = false;
    for (unsigned i = 0; status_of(a, CAT_LINK_CENTRE).streams[UP].refusal[0] == '\0'; i++) {
        assert_true(i < 50000);
        chassis_fault_arm("catalyst.log.read", 1);
        world_run(MS / 10);
    }
    chassis_fault_disarm();
}

static void the_centre_knows_why_a_site_cannot_send(void **state)
{
    fail_to_read();
    world_run(20 * MS);
    assert_string_not_equal(status_of(centre, "a").streams[UP].refusal, "");
    assert_string_equal(status_of(centre, "a").streams[UP].refusal,
                        status_of(a, CAT_LINK_CENTRE).streams[UP].refusal);
    world_run(SECOND);
    assert_int_equal(count(centre, "up"), 6);
    assert_string_equal(status_of(centre, "a").streams[UP].refusal, "");
}

static void a_later_site_of_a_name_counts_its_own_losses(void **state)
{
    a->offline = true;
    start();
    stream_set(a, (struct cat_stream_config){.name = V("up"), .events_max = 10});
    produce_up(25, 1);
    a->offline = false;
    world_run(SECOND);
    go_offline(a);
    assert_int_equal(status_of(centre, "a").streams[UP].lost, 15);
    chassis_sim_enter(centre->loop);
    cat_links_reset_counts(centre->links, "a");
    chassis_sim_leave(centre->loop);
    world_run(SECOND);
    machine_crash(centre, true);
    machine_start(centre);
    produce_up(12, 1);
    a->offline = false;
    world_run(5 * SECOND);
    assert_view_text(newest(centre, "default")->data,
                     "{\"site\":\"a\",\"stream\":\"up\",\"lost\":2,\"total\":2}");
    assert_int_equal(status_of(centre, "a").streams[UP].stored, 10);
}

static void a_stream_that_is_replaced_while_it_cannot_be_read_flows_from_its_start(void **state)
{
    fail_to_read();
    stream_delete(a, "up");
    stream_set(a, (struct cat_stream_config){.name = V("up")});
    produce_up(10, 1);
    world_run(MINUTE);
    assert_int_equal(count(centre, "up"), 13);
}

static void a_clone_gets_its_own_commands_and_repeats_no_reading(void **state)
{
    const struct cat_attribute to_a = text("site", "a"), to_b = text("site", "b");
    start();
    produce(centre, "down", 1, &to_b, 1, NULL);
    produce(centre, "down", 1, &to_a, 1, NULL);
    produce_up(3, 1);
    go_offline(a);
    machine_crash(a, true); /* so it has not saved what the centre has confirmed */
    strcpy(a->identity, "b");
    for (unsigned i = 0; i < 2; i++) { /* what it begins with outlasts a power cut */
        machine_start(a);
        world_run(SECOND);
        produce_up(1, 1);
        machine_crash(a, true);
    }
    a->offline = false;
    machine_start(a);
    world_run(5 * SECOND);
    assert_string_equal(attribute(newest(a, "down"), "site"), "b");
    assert_int_equal(stream_info(a, "down").events, 1);
    assert_int_equal(count(centre, "up"), 5);
    assert_int_equal(status_of(centre, "b").streams[UP].lost, 0);
}

static void a_new_board_or_class_gets_no_earlier_command(void **state)
{
    const struct cat_attribute to_a = text("site", "a"), to_all = text("siteclass", "shop");
    start();
    produce(centre, "down", 1, &to_a, 1, NULL);
    world_run(SECOND);
    go_offline(a);
    produce(centre, "down", 1, &to_a, 1, NULL);
    produce(centre, "down", 1, &to_all, 1, NULL);
    world_run(SECOND);
    chassis_sim_enter(centre->loop);
    cat_links_skip_settled(centre->links, "a");
    cat_links_skip_class(centre->links, "a");
    chassis_sim_leave(centre->loop);
    produce(centre, "down", 1, &to_all, 1, NULL);
    world_run(SECOND);
    machine_crash(centre, true);
    machine_start(centre);
    world_wait(status_of(centre, "a").streams[DOWN].backlog != 0, SECOND);
    assert_int_equal(status_of(centre, "a").streams[DOWN].backlog, 2);
    strcpy(b->identity, "a");
    machine_start(b);
    world_run(5 * SECOND);
    assert_int_equal(count(b, "down"), 2);
    assert_view_text(newest(b, "down")->id, "4");
}

static void an_absent_site_has_a_backlog_and_gets_no_expired_command(void **state)
{
    start();
    go_offline(a);
    const struct cat_attribute brief[] = {text("site", "a"), moment("expirytime", now_s() + 30)};
    const struct cat_attribute others[] = {text("site", "b"), text("siteclass", "shop")};
    produce(centre, "down", 1, brief, 2, NULL);
    for (unsigned i = 0; i < 200; i++) {
        produce(centre, "down", 1, others, 1 + i % 2, NULL); /* the site counts, not the class */
    }
    produce(centre, "down", 1, others + 1, 1, NULL);
    world_run(SECOND);
    assert_int_equal(status_of(centre, "a").streams[DOWN].backlog, 2);
    assert_int_equal(status_of(centre, "b").streams[DOWN].backlog, 201);
    world_run(MINUTE);
    assert_int_equal(status_of(centre, "a").streams[DOWN].backlog, 1);
    a->offline = false;
    world_run(SECOND);
    assert_true(count(a, "down") == 1 && status_of(centre, "a").streams[DOWN].backlog == 0);
    go_offline(a);
    produce(centre, "down", 1, brief, 1, NULL);
    world_run(SECOND);
    stream_purge(centre, "down");
    a->offline = false;
    world_run(2 * SECOND);
    assert_int_equal(status_of(centre, "a").streams[DOWN].lost, 1);
}

static void expired_readings_leave_the_backlog(void **state)
{
    start();
    go_offline(a);
    const struct cat_attribute brief = moment("expirytime", now_s() + 5);
    produce(a, "up", 1, &brief, 1, NULL);
    world_run(MINUTE);
    a->offline = false;
    world_run(SECOND);
    struct cat_link_stream_status up = status_of(a, CAT_LINK_CENTRE).streams[UP];
    assert_true(count(centre, "up") == 0 && up.backlog == 0 && up.lost == 0);
}

static void the_mark_that_was_raised_longest_ago_is_displaced(void **state)
{
    struct cat_link_marks marks = {0};
    for (uint64_t epoch = 1; epoch <= CAT_LINK_MARKS_MAX; epoch++) {
        assert_true(cat_link_marks_raise(&marks, (struct cat_link_mark){epoch, 5}));
    }
    assert_false(cat_link_marks_raise(&marks, (struct cat_link_mark){2, 5}));
    assert_true(cat_link_marks_raise(&marks, (struct cat_link_mark){1, 6}));
    assert_true(cat_link_marks_raise(&marks, (struct cat_link_mark){99, 1}));
    assert_int_equal(marks.n, CAT_LINK_MARKS_MAX);
    assert_true(marks.list[0].epoch == 3 && marks.list[14].epoch == 1 &&
                marks.list[15].epoch == 99);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        SCENE(forwarding_costs_the_site_no_sync),
        SCENE(a_leader_that_leads_on_after_a_low_disk_stores_again),
        SCENE(a_backlog_is_compressed),
        SCENE(what_a_full_stream_drops_before_the_first_contact_is_announced),
        SCENE(the_limit_on_age_spares_unsent_events_also_after_a_restart),
        SCENE(a_refused_stream_waits_for_free_and_the_others_go_on),
        SCENE(a_stream_that_is_created_again_flows),
        SCENE(the_centre_knows_why_a_site_cannot_send),
        SCENE(a_later_site_of_a_name_counts_its_own_losses),
        SCENE(a_stream_that_is_replaced_while_it_cannot_be_read_flows_from_its_start),
        SCENE(a_clone_gets_its_own_commands_and_repeats_no_reading),
        SCENE(a_new_board_or_class_gets_no_earlier_command),
        SCENE(an_absent_site_has_a_backlog_and_gets_no_expired_command),
        SCENE(expired_readings_leave_the_backlog),
        cmocka_unit_test(the_mark_that_was_raised_longest_ago_is_displaced),
    };
    chassis_log_set_level("", CHASSIS_LOG_FATAL);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
