/* Schedules: each time counts once, and what cannot run is noted. */
#include <time.h>

#include "draco/executions/schedules.h"
#include "rig.h"
#include "test.h"
#include "zones/tzdata.h"

static struct draco_plan plan_of(const char *name, const char *text)
{
    struct when when;
    assert_int_equal(when_parse(text, &when, NULL), 0);
    return (struct draco_plan){chassis_view_str(name), V("acme"),
                               .when = draco_when_of(chassis_view_str(text), &when),
                               .extension_id = V(RIG_EXTENSION)};
}

static int put(struct draco_plan plan, bool replace)
{
    return rig_apply(&draco_put_schedule_layout, &(struct draco_put_schedule){plan, replace});
}

static struct draco_schedule get(void)
{
    struct draco_schedule s = {0};
    draco_read_schedule(rig.txn, V("acme"), V("s"), &rig.arena, &s, NULL);
    return s;
}

static int change(enum draco_schedule_action action)
{
    return rig_apply(&draco_change_schedule_layout,
                     &(struct draco_change_schedule){V("s"), V("acme"), action});
}

static uint32_t run(uint64_t serial)
{
    return rig_create((struct rig_order){.schedule = "s", .serial = serial});
}

static int miss(uint64_t serial)
{
    return rig_apply(&draco_miss_layout,
                     &(struct draco_miss){V("s"), V("acme"), serial, .why = V("why")});
}

static void each_time_makes_one_execution_and_an_outage_one_in_all(void **state)
{
    assert_int_equal(put(plan_of("s", "30 2 * * *"), false), 0);
    struct draco_schedule s = get();
    assert_int_equal(s.next_ms % (24 * RIG_HOUR_MS), 5 * RIG_HOUR_MS / 2);
    rig_pass(s.next_ms - rig.now_ms - 1);
    assert_int_equal(run(s.serial), 0);
    rig_pass(1);
    uint32_t n = run(s.serial);
    assert_view_text(rig_get(n).now.schedule, "s");
    assert_int_equal(get().next_ms, s.next_ms + 24 * RIG_HOUR_MS);
    rig_pass(73 * RIG_HOUR_MS);
    assert_int_equal(run(s.serial), 0); /* a former leader's command */
    assert_int_equal(miss(s.serial), CHASSIS_ABORTED);
    assert_int_not_equal(run(get().serial), 0);
    assert_int_equal(run(get().serial), 0);
    assert_true(get().runs == 2 && get().next_ms == s.next_ms + 96 * RIG_HOUR_MS);
    assert_int_equal(get().misses, 2);
}

static void a_time_is_left_out_while_the_last_execution_runs(void **state)
{
    struct draco_plan plan = plan_of("s", "every 10s");
    plan.skip_if_running = true;
    put(plan, false);
    uint64_t next_ms = get().next_ms;
    uint32_t triggered = run(0);
    assert_int_equal(get().next_ms, next_ms);
    rig_pass(10000);
    assert_int_equal(run(get().serial), 0);
    assert_int_equal(miss(get().serial), 0);
    assert_true(get().misses == 1 && get().last_error.len != 0);
    rig_cancel(triggered);
    assert_int_equal(run(get().serial), 0);
    rig_pass(10000);
    assert_int_not_equal(run(get().serial), 0);
    assert_int_equal(get().last_error.len, 0);
}

static void every_execution_of_a_schedule_makes_it_skip(void **state)
{
    struct draco_plan plan = plan_of("s", "every 10s");
    plan.skip_if_running = true;
    put(plan, false);
    rig_pass(10000);
    uint32_t first = run(get().serial);
    assert_int_equal(rig_take(), first);
    rig_cancel(run(0));
    rig_pass(10000);
    assert_int_equal(run(get().serial), 0); /* the first one runs */
    rig_report(first, 1, DRACO_FAILED);
    rig_retry(first);
    assert_int_equal(run(get().serial), 0); /* it waits again */
    assert_int_equal(rig_take(), first);
    rig_cancel(first);
    assert_int_equal(run(get().serial), 0); /* it is being stopped */
    assert_ok(rig_apply(&draco_miss_layout,
                        &(struct draco_miss){V("s"), V("acme"), get().serial, .skipped = true}));
    assert_true(get().skips == 1 && get().misses == 0);
    rig_report(first, 2, DRACO_QUEUED);
    rig_pass(40000);
    assert_int_not_equal(run(get().serial), 0);
    assert_int_equal(get().misses, 3);
}

static void a_replacement_keeps_a_time_that_is_due_and_a_pause(void **state)
{
    put(plan_of("s", "every 10s"), false);
    assert_int_equal(put(plan_of("s", "every 10s"), false), CHASSIS_ALREADY_EXISTS);
    uint64_t serial = get().serial;
    rig_pass(10000);
    assert_int_equal(put(plan_of("s", "every 10s"), true), 0);
    assert_int_equal(run(serial), 0);
    assert_int_not_equal(run(get().serial), 0);
    assert_int_equal(change(DRACO_SCHEDULE_PAUSE), 0);
    put(plan_of("s", "@hourly"), true);
    rig_pass(2 * RIG_HOUR_MS);
    assert_int_equal(run(get().serial), 0);
    change(DRACO_SCHEDULE_RESUME);
    assert_int_equal(get().next_ms, (rig.now_ms / RIG_HOUR_MS + 1) * RIG_HOUR_MS);
    assert_int_equal(change(DRACO_SCHEDULE_DELETE), 0);
    assert_int_equal(change(DRACO_SCHEDULE_RESUME), CHASSIS_NOT_FOUND);
    assert_int_equal(run(0), 0);
}

static void what_cannot_run_unattended_is_refused_and_so_are_too_many(void **state)
{
    struct draco_plan plan = plan_of("s", "@daily");
    plan.profile_name = V("direct");
    assert_int_equal(put(plan, false), CHASSIS_FAILED_PRECONDITION);
    plan.profile_name = V("none");
    assert_int_equal(put(plan, false), CHASSIS_NOT_FOUND);
    plan = plan_of("s", "@daily");
    plan.extension_version_id = V("aaaaaaaa-0000-4000-8000-000000000001");
    assert_int_equal(put(plan, false), CHASSIS_FAILED_PRECONDITION);
    for (unsigned i = 0; i < DRACO_TENANT_SCHEDULES_MAX; i++) {
        assert_int_equal(put(plan_of(chassis_arena_printf(&rig.arena, "s%u", i), "@daily"), false),
                         0);
    }
    plan = plan_of("s", "@daily");
    assert_int_equal(put(plan, false), CHASSIS_FAILED_PRECONDITION);
    assert_int_equal(put(plan_of("s7", "@hourly"), true), 0);
    plan.tenant = V("acme2");
    assert_int_equal(put(plan, false), 0);
}

static struct draco_plan zoned_plan(const char *name, const char *text)
{
    struct draco_plan plan = plan_of("s", text);
    struct chassis_buf table = {0};
    struct chassis_zone zone;
    assert_int_equal(chassis_tzdata_read_zone(chassis_view_str(name), &rig.arena, &zone, NULL), 0);
    chassis_zone_table_encode(&zone, 1, &table);
    plan.when.time_zone = chassis_view_str(name);
    plan.when.zone_rules = chassis_arena_take(&rig.arena, &table);
    return plan;
}

/* The cases lie in the past, where no update of tzdata changes them. */
static void a_schedule_follows_the_clock_of_its_zone(void **state)
{
    static const char *const cases[][4] = {
        {"Asia/Kathmandu", "@daily", "2024-01-01 00:00", "01-01 18:15, 01-02 18:15, 01-03 18:15"},
        {"Europe/Berlin", "0 9 1 1,7 *", "2024-01-02 00:00",
         "07-01 07:00, 01-01 08:00, 07-01 07:00"},
        /* The clock goes from 2:00 to 3:00, at 01:00 UTC. */
        {"Europe/Berlin", "30 2 * * *", "2024-03-30 00:00",
         "03-30 01:30, 03-31 01:00, 04-01 00:30"},
        {"Europe/Berlin", "0,30 2,3 * * *", "2024-03-31 00:00",
         "03-31 01:00, 03-31 01:30, 04-01 00:00"},
        {"Europe/Berlin", "30 * * * *", "2024-03-31 00:00",
         "03-31 00:30, 03-31 01:30, 03-31 02:30"},
        /* It goes from 3:00 back to 2:00, at 01:00 UTC. */
        {"Europe/Berlin", "30 2 * * *", "2024-10-26 00:00",
         "10-26 00:30, 10-27 00:30, 10-28 01:30"},
        {"Europe/Berlin", "30 2,3 * * *", "2024-10-27 01:10",
         "10-27 02:30, 10-28 01:30, 10-28 02:30"},
        {"Europe/Berlin", "0 * * * *", "2024-10-26 23:30", "10-27 00:00, 10-27 01:00, 10-27 02:00"},
        /* A day without a midnight, and a change by half an hour. */
        {"America/Santiago", "@daily", "2024-09-07 00:00", "09-07 04:00, 09-08 04:00, 09-09 03:00"},
        {"Australia/Lord_Howe", "45 1 * * *", "2024-04-06 00:00",
         "04-06 14:45, 04-07 15:15, 04-08 15:15"},
    };
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        struct chassis_buf times = {0};
        struct tm tm = {0};
        assert_non_null(strptime(cases[i][2], "%F %R", &tm));
        rig_open_at((uint64_t)timegm(&tm) * 1000, DRACO_VERSION_5);
        assert_int_equal(put(zoned_plan(cases[i][0], cases[i][1]), false), 0);
        for (unsigned k = 0; k < 3; k++) {
            char text[32];
            strftime(text, sizeof text, "%m-%d %R",
                     gmtime_r(&(time_t){(time_t)(get().next_ms / 1000)}, &tm));
            chassis_buf_printf(&times, "%s%s", k != 0 ? ", " : "", text);
            rig.now_ms = get().next_ms;
            assert_int_not_equal(run(get().serial), 0);
        }
        assert_string_equal((const char *)times.data, cases[i][3]);
        chassis_buf_fini(&times);
        rig_close(NULL);
    }
}

static void a_replacement_brings_the_new_rules_of_a_zone(void **state)
{
    put(zoned_plan("Etc/GMT-1", "@yearly"), false);
    uint64_t next_ms = get().next_ms;
    put(zoned_plan("Etc/GMT-2", "@yearly"), true);
    assert_int_equal(get().next_ms, next_ms - RIG_HOUR_MS);
    rig.now_ms = next_ms;
    put(zoned_plan("Etc/GMT-3", "@yearly"), true);
    assert_int_not_equal(run(get().serial), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_schedule_follows_the_clock_of_its_zone),
        cmocka_unit_test_setup_teardown(a_replacement_brings_the_new_rules_of_a_zone,
                                        rig_open_newest, rig_close),
        cmocka_unit_test_setup_teardown(each_time_makes_one_execution_and_an_outage_one_in_all,
                                        rig_open_newest, rig_close),
        cmocka_unit_test_setup_teardown(a_time_is_left_out_while_the_last_execution_runs,
                                        rig_open_newest, rig_close),
        cmocka_unit_test_setup_teardown(every_execution_of_a_schedule_makes_it_skip,
                                        rig_open_newest, rig_close),
        cmocka_unit_test_setup_teardown(a_replacement_keeps_a_time_that_is_due_and_a_pause,
                                        rig_open_newest, rig_close),
        cmocka_unit_test_setup_teardown(what_cannot_run_unattended_is_refused_and_so_are_too_many,
                                        rig_open_newest, rig_close),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
