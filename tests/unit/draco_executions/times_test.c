/* Executions and schedules under a time that jumps, returns or was unset. */
#include "base/bytes.h"
#include "consensus/version.h"
#include "draco/executions/schedules.h"
#include "draco/schema.h"
#include "rig.h"
#include "test.h"

#define DAY_MS  (24 * RIG_HOUR_MS)
#define TRUE_MS UINT64_C(1900000000000)

static int begin(void **state)
{
    int r = rig_open_newest(state);
    rig.level = VERSION_LEVEL_TIME;
    return r;
}

static void set_time(uint64_t now_ms, bool in_doubt)
{
    rig.now_ms = now_ms;
    rig.in_doubt = in_doubt;
    rig_pass(0);
}

static uint32_t create(void)
{
    return rig_create((struct rig_order){0});
}

static uint32_t finished(void)
{
    uint32_t n = create();
    assert_int_equal(rig_take(), n);
    assert_int_equal(rig_report(n, 1, DRACO_SUCCEEDED), 0);
    return n;
}

static void put_schedule(const char *text)
{
    struct when when;
    assert_int_equal(when_parse(text, &when, NULL), 0);
    struct draco_plan plan = {V("s"), V("acme"),
                              .when = draco_when_of(chassis_view_str(text), &when),
                              .extension_id = V(RIG_EXTENSION)};
    assert_int_equal(
        rig_apply(&draco_put_schedule_layout, &(struct draco_put_schedule){plan, true}), 0);
}

static struct draco_schedule schedule(void)
{
    struct draco_schedule s = {0};
    draco_read_schedule(rig.txn, V("acme"), V("s"), &rig.arena, &s, NULL);
    return s;
}

static uint32_t run_schedule(void)
{
    return rig_create((struct rig_order){.schedule = "s", .serial = schedule().serial});
}

static void a_jump_in_doubt_removes_expires_and_starts_nothing(void **state)
{
    uint32_t done = finished(), running = create();
    assert_int_equal(rig_take(), running);
    uint32_t delayed = rig_create((struct rig_order){.delay_s = 7200});
    put_schedule("0 * * * *");
    set_time(TRUE_MS + 30 * DAY_MS, true);
    assert_int_equal(rig_take(), 0);
    assert_int_equal(run_schedule(), 0);

    uint32_t meanwhile = rig_create((struct rig_order){.delay_s = 5}); /* but work goes on */
    rig_pass(5000);
    assert_int_equal(rig_take(), meanwhile);

    set_time(TRUE_MS + 10000, false);
    assert_int_equal(rig_get(done).now.status, DRACO_SUCCEEDED);
    assert_true(rig_get(running).now.status == DRACO_PROCESSING &&
                rig_get(running).now.attempt == 1);
    assert_int_equal(rig_get(meanwhile).since_ms, rig.now_ms);
    assert_int_equal(rig_get(delayed).resume_ms, TRUE_MS + 2 * RIG_HOUR_MS);
}

static void a_jump_that_lasts_counts(void **state)
{
    uint32_t done = finished();
    set_time(TRUE_MS + 30 * DAY_MS, true);
    set_time(rig.now_ms + 600000, false);
    assert_int_equal(rig_get(done).now.status, 0);
}

static void waits_that_began_ahead_end_in_time(void **state)
{
    set_time(TRUE_MS + DAY_MS, false);
    uint32_t paused = rig_create((struct rig_order){.profile = "patient"});
    assert_int_equal(rig_take(), paused);
    assert_int_equal(rig_report(paused, 1, DRACO_QUEUED), 0);
    uint64_t pause_ms = rig_get(paused).resume_ms - rig.now_ms;
    uint32_t delayed = rig_create((struct rig_order){.delay_s = 3600}), queued = create();
    uint32_t hooked = rig_create((struct rig_order){.version = RIG_HOOKS, .priority = "high"});
    assert_int_equal(rig_take(), hooked);
    assert_int_equal(rig_report(hooked, 1, DRACO_SUCCEEDED), 0);

    set_time(TRUE_MS, false);
    struct replica_scan hooks = replica_scan_begin(rig.txn, &draco_hooks, V(""));
    assert_true(hooks.more && chassis_get_be64(hooks.key.data) == TRUE_MS);
    assert_int_equal(replica_scan_end(&hooks, 0, NULL), 0);
    assert_int_equal(rig_get(paused).resume_ms, TRUE_MS + pause_ms);
    assert_int_equal(rig_get(delayed).resume_ms, TRUE_MS + RIG_HOUR_MS);
    rig_pass(60000);
    create();
    assert_int_equal(rig_take(), paused);
    assert_int_equal(rig_take(), queued);
}

static void beside_earlier_builds_the_time_does_not_go_back(void **state)
{
    rig.level = VERSION_LEVEL_TIME - 1;
    set_time(TRUE_MS + DAY_MS, false);
    set_time(TRUE_MS, false);
    assert_int_equal(rig_get(create()).since_ms, TRUE_MS + DAY_MS);
}

static void a_schedule_returns_with_the_time_but_repeats_none(void **state)
{
    set_time(TRUE_MS + DAY_MS, false);
    put_schedule("0 * * * *");
    set_time(TRUE_MS, false);
    uint64_t first_ms = schedule().next_ms;
    assert_in_range(first_ms, TRUE_MS, TRUE_MS + RIG_HOUR_MS);
    set_time(first_ms, false);
    assert_int_not_equal(run_schedule(), 0);
    set_time(TRUE_MS, false);
    set_time(first_ms, false);
    assert_int_equal(run_schedule(), 0);
    set_time(first_ms + RIG_HOUR_MS, false);
    assert_int_not_equal(run_schedule(), 0);
}

static void no_time_is_counted_across_an_unset_clock(void **state)
{
    rig_close(state);
    rig_open_at(30000, replica_schema_version(&draco_schema));
    rig.level = VERSION_LEVEL_TIME;
    uint32_t done = finished(), queued = create();
    uint32_t delayed = rig_create((struct rig_order){.delay_s = 60});
    put_schedule("0 * * * *");
    rig_pass(20000);
    set_time(TRUE_MS, false);
    assert_int_equal(rig_get(done).now.status, DRACO_SUCCEEDED);
    assert_int_equal(rig_get(delayed).resume_ms, TRUE_MS + 40000);
    assert_int_equal(run_schedule(), 0);
    assert_int_equal(rig_take(), queued);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, begin, rig_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(a_jump_in_doubt_removes_expires_and_starts_nothing),
        CASE(a_jump_that_lasts_counts),
        CASE(waits_that_began_ahead_end_in_time),
        CASE(beside_earlier_builds_the_time_does_not_go_back),
        CASE(a_schedule_returns_with_the_time_but_repeats_none),
        CASE(no_time_is_counted_across_an_unset_clock),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
