/* The commands of a site that restarts without a link, in virtual time. */
#include "tests/test.h"

#include "catalyst/groups/groups.h"
#include "world.h"

#define HOUR_S 3600
#define DAY_NS ((int64_t)(1440 * MINUTE))

static struct machine *const centre = &w.centre, *const a = &w.sites[0];

/* The sequences that each consumer has got since the last start, as decimal digits. */
static uint64_t read_by_reader, read_by_group;
static struct cat_groups *groups;
static struct cat_member *member;

static int begin(void **state)
{
    world_begin(1, 1);
    machine_start(centre);
    stream_set(centre, (struct cat_stream_config){.name = V("down")});
    machine_start(a);
    world_run(2 * SECOND);
    read_by_reader = read_by_group = 0;
    return 0;
}

static void on_groups_closed(void *data)
{
    groups = NULL;
}

static void close_groups(void)
{
    if (groups != NULL) {
        chassis_sim_enter(a->loop);
        cat_groups_close(groups, on_groups_closed, NULL);
        chassis_sim_leave(a->loop);
        world_wait(groups == NULL, MINUTE);
    }
}

static int end(void **state)
{
    close_groups();
    world_end();
    return w.wrong[0] == '\0' ? 0 : -1;
}

/* `time` is "expirytime", "notbefore" or NULL. */
static void command(const char *time, int64_t in_s, const char *key)
{
    int64_t now_s = chassis_wall_ns(chassis_sim_clock(centre->host)) / (int64_t)SECOND;
    const struct cat_attribute attributes[] = {
        {V("site"), cat_value_string(V("a"))},
        {V("subject"), cat_value_string(V(key))},
        {V(time != NULL ? time : ""), cat_value_timestamp(now_s + in_s, 0)}};
    produce(centre, "down", 1, attributes, time != NULL ? 3 : 2, NULL);
    world_run(SECOND);
}

static void restart_offline(bool reboot, uint64_t off_ns, int64_t ahead_ns)
{
    close_groups();
    if (!a->offline) {
        a->offline = true;
        cable_cut(a->cable, true, true);
    }
    machine_crash(a, reboot);
    world_run(off_ns);
    a->ahead_ns = ahead_ns;
    machine_start(a);
    read_by_reader = read_by_group = 0;
}

static void link_returns(void)
{
    a->offline = false;
    world_run(5 * SECOND);
}

static bool is_holding(void)
{
    return status_of(a, CAT_LINK_CENTRE).holding_commands;
}

static int on_event(void *data, struct chassis_view stream, const struct cat_log_event *stored,
                    const struct cat_event *event)
{
    read_by_reader = read_by_reader * 10 + stored->sequence;
    return 0;
}

static void open_reader(void)
{
    static const struct cat_reader_ops ops = {.event = on_event};
    const struct cat_reader_options options = {
        .stream = V("down"), .start.kind = CAT_START_EARLIEST, .ops = &ops};
    struct cat_reader *reader;
    chassis_sim_enter(a->loop);
    assert_ok(cat_reader_open(a->broker, &options, &reader, NULL));
    cat_reader_wake(reader);
    chassis_sim_leave(a->loop);
    world_run(SECOND);
}

static void on_deliver(void *data, const struct cat_log_event *stored, uint32_t attempt)
{
    read_by_group = read_by_group * 10 + stored->sequence;
}

static void on_flush(void *data)
{
}

static void on_status(void *data, int status, const struct chassis_error *err)
{
}

/* A member of a group that is ordered by key. It answers nothing by itself. */
static void join_group(void)
{
    static const struct cat_member_ops ops = {
        .deliver = on_deliver, .flush = on_flush, .ended = on_status};
    const struct cat_groups_options options = {
        .broker = a->broker, .loop = a->loop, .log = chassis_log_module("catalyst.groups")};
    const struct cat_group_config config = {.stream = V("down"),
                                            .name = V("g"),
                                            .start.kind = CAT_START_EARLIEST,
                                            .ack_wait_ms = HOUR_S * 1000,
                                            .deliveries_max = 10,
                                            .ordered_by_key = true};
    const struct cat_member_options joining = {
        .stream = V("down"), .group = V("g"), .name = V("m"), .ops = &ops};
    uint64_t next;
    chassis_sim_enter(a->loop);
    assert_ok(cat_groups_open(&options, &groups, NULL));
    cat_group_create(groups, &config, on_status, NULL); /* unless it exists */
    chassis_sim_leave(a->loop);
    world_run(SECOND);
    chassis_sim_enter(a->loop);
    assert_ok(cat_member_join(groups, &joining, &member, &next, NULL));
    cat_member_credit(member, 100);
    chassis_sim_leave(a->loop);
    world_run(SECOND);
}

static void acknowledge(uint64_t sequence)
{
    chassis_sim_enter(a->loop);
    assert_ok(cat_member_answer(member, &(struct cat_answer){.sequence = sequence}));
    chassis_sim_leave(a->loop);
    world_run(SECOND);
}

/* The first has expired after ten minutes, and the second has not. */
static void two_that_expire(void)
{
    command("expirytime", 300, "x");
    command("expirytime", HOUR_S, "y");
}

static void a_restart_of_the_process_keeps_the_time(void **state)
{
    two_that_expire();
    restart_offline(false, 10 * MINUTE, DAY_NS);
    open_reader();
    join_group();
    assert_true(read_by_reader == 2 && read_by_group == 2 && !is_holding());
}

static void held_until_the_link_returns(int64_t ahead_ns)
{
    two_that_expire();
    command(NULL, 0, "z");
    restart_offline(true, 10 * MINUTE, ahead_ns);
    open_reader();
    join_group();
    assert_true(read_by_reader == 0 && read_by_group == 3 && is_holding());
    link_returns();
    assert_true(read_by_reader == 23 && read_by_group == 32 && !is_holding());
}

static void a_clock_that_stood_still_runs_no_expired_command(void **state)
{
    held_until_the_link_returns(-(int64_t)(10 * MINUTE));
}

static void a_clock_that_has_jumped_drops_no_valid_command(void **state)
{
    held_until_the_link_returns(DAY_NS);
}

static void a_trusted_clock_that_has_gone_back_is_not_believed(void **state)
{
    a->trusts_clock = true;
    held_until_the_link_returns(-DAY_NS);
}

static void a_trusted_clock_judges_at_once(void **state)
{
    two_that_expire();
    a->trusts_clock = true;
    restart_offline(true, 10 * MINUTE, 0);
    open_reader();
    join_group();
    assert_true(read_by_reader == 2 && read_by_group == 2 && !is_holding());
}

static void the_lower_bound_decides_what_it_can(void **state)
{
    command("notbefore", 600, "x");
    command("expirytime", 300, "y");
    command(NULL, 0, "y");
    restart_offline(true, SECOND, DAY_NS);
    open_reader();
    join_group();
    world_run(4 * MINUTE);
    assert_true(read_by_reader == 0 && read_by_group == 0);
    world_run(2 * MINUTE);
    assert_true(read_by_reader == 3 && read_by_group == 3);
    world_run(5 * MINUTE);
    assert_true(read_by_reader == 31 && read_by_group == 31);
}

static void a_redelivery_is_held_with_its_key_and_writes_nothing(void **state)
{
    join_group();
    two_that_expire();
    command(NULL, 0, "y");
    assert_int_equal(read_by_group, 12);
    restart_offline(true, 10 * MINUTE, -(int64_t)(10 * MINUTE));
    join_group();
    world_run(MINUTE);
    uint64_t syncs = chassis_sim_disk_syncs(a->host);
    world_run(2 * MINUTE);
    assert_true(read_by_group == 0 && is_holding());
    assert_int_equal(chassis_sim_disk_syncs(a->host), syncs);
    link_returns();
    assert_int_equal(read_by_group, 2);
    acknowledge(2);
    assert_int_equal(read_by_group, 23);
}

static void a_saved_wait_ends_neither_early_nor_late(void **state)
{
    join_group();
    command("notbefore", HOUR_S, "x");
    restart_offline(true, SECOND, DAY_NS);
    join_group();
    assert_int_equal(read_by_group, 0);
    restart_offline(true, 61 * MINUTE, -DAY_NS);
    open_reader();
    join_group();
    assert_true(read_by_reader == 0 && read_by_group == 0);
    link_returns();
    assert_true(read_by_reader == 1 && read_by_group == 1);
}

#define SCENE(test) cmocka_unit_test_setup_teardown(test, begin, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        SCENE(a_restart_of_the_process_keeps_the_time),
        SCENE(a_clock_that_stood_still_runs_no_expired_command),
        SCENE(a_clock_that_has_jumped_drops_no_valid_command),
        SCENE(a_trusted_clock_that_has_gone_back_is_not_believed),
        SCENE(a_trusted_clock_judges_at_once),
        SCENE(the_lower_bound_decides_what_it_can),
        SCENE(a_redelivery_is_held_with_its_key_and_writes_nothing),
        SCENE(a_saved_wait_ends_neither_early_nor_late),
    };
    chassis_log_set_level("", CHASSIS_LOG_FATAL);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
