/* A command that waits for a site arrives once, or counts as lost. */
#include "scene.h"

static void command(unsigned n, const char *attribute, const char *name)
{
    const struct cat_attribute to = text(attribute, name);
    while (n-- != 0) {
        produce(centre, "down", 1, &to, 1, NULL);
    }
    world_run(SECOND);
}

static void start_and_leave(void)
{
    start();
    go_offline(a);
    world_run(SECOND);
}

static void after_a_crash_of_the_centre(uint64_t arrived, uint64_t lost)
{
    machine_crash(centre, true);
    machine_start(centre);
    a->offline = false;
    world_run(MINUTE);
    assert_int_equal(count(a, "down"), arrived);
    assert_int_equal(status_of(centre, "a").lost, lost);
    assert_int_equal(status_of(centre, "a").streams[DOWN].backlog, 0);
}

static void change_routes(struct cat_link_routes to)
{
    chassis_sim_enter(centre->loop);
    assert_ok(cat_links_check_backlogs(centre->links, NULL));
    cat_links_change_routes(centre->links, "a", &to);
    w.routes = to;
    cat_links_skip_class(centre->links, "a");
    chassis_sim_leave(centre->loop);
    world_run(SECOND);
}

static void a_fresh_card_gets_no_confirmed_command_but_a_backup_does(void **state)
{
    start();
    command(1, "site", "a");
    machine_back_up(a);
    command(2, "site", "a");
    go_offline(a);
    machine_crash(a, true);
    command(1, "site", "a");
    strcpy(b->identity, "a");
    machine_start(b);
    world_run(MINUTE);
    assert_int_equal(count(b, "down"), 1);
    assert_view_text(newest(b, "down")->id, "4");

    go_offline(b);
    machine_restore(a);
    machine_start(a);
    after_a_crash_of_the_centre(4, 0);
}

static void a_move_counts_the_commands_of_the_class(void **state)
{
    const struct cat_link_routes shop = w.routes;
    start_and_leave();
    command(3, "siteclass", "shop");
    command(1, "site", "a");
    change_routes((struct cat_link_routes){"canary", 2, {{"up", true}, {"down", false}}});
    change_routes(shop);
    after_a_crash_of_the_centre(1, 3);
}

static void a_stream_that_leaves_the_class_counts_all_its_commands(void **state)
{
    const struct cat_link_routes shop = w.routes;
    start_and_leave();
    command(3, "siteclass", "shop");
    command(1, "site", "a");
    change_routes((struct cat_link_routes){"shop", 1, {{"up", true}}});
    assert_int_equal(status_of(centre, "a").lost, 4);
    change_routes(shop);
    command(1, "site", "a");
    after_a_crash_of_the_centre(1, 4);
}

static void a_limit_counts_what_it_removes(void **state)
{
    start_and_leave();
    stream_set(centre, (struct cat_stream_config){.name = V("down"), .events_max = 2});
    command(4, "site", "b");
    command(9, "site", "a");
    world_run(3 * SECOND);
    after_a_crash_of_the_centre(2, 7);
}

static void a_purge_counts_what_it_removes(void **state)
{
    start_and_leave();
    command(3, "site", "a");
    stream_purge(centre, "down");
    after_a_crash_of_the_centre(0, 3);
}

static void commands_that_age_while_the_centre_is_down_are_counted(void **state)
{
    start_and_leave();
    stream_set(centre, (struct cat_stream_config){.name = V("down"), .age_max_ms = 60000});
    command(3, "site", "a");
    machine_stop(centre);
    world_run(5 * MINUTE);
    machine_start(centre);
    world_run(20 * SECOND);
    after_a_crash_of_the_centre(0, 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        SCENE(a_fresh_card_gets_no_confirmed_command_but_a_backup_does),
        SCENE(a_move_counts_the_commands_of_the_class),
        SCENE(a_stream_that_leaves_the_class_counts_all_its_commands),
        SCENE(a_limit_counts_what_it_removes),
        SCENE(a_purge_counts_what_it_removes),
        SCENE(commands_that_age_while_the_centre_is_down_are_counted),
    };
    chassis_log_set_level("", CHASSIS_LOG_FATAL);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
