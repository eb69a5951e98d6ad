/* The real server, workers and schedules in virtual time. */
#include <string.h>

#include <chassis/test.h>

#include "service.h"

#define TRACE "0af7651916cd43dd8448eb211c80319c"

static void expect_notes(struct chassis_test *t, const char *wanted)
{
    const char *got = notes();
    if (strcmp(got, wanted) != 0) {
        chassis_test_fail(t, "the notes are '%s', not '%s'", got, wanted);
    }
}

static void boot(struct chassis_test *t, const char *workers_max)
{
    chassis_test_config(t, "service.workers", "1");
    chassis_test_config(t, "service.workers_max", workers_max);
    chassis_test_advance(t, 1);
    expect_notes(t, "prepare:ran ready:ran ");
}

static const char *ms(struct chassis_test *t, unsigned n)
{
    return chassis_test_format(t, "{\"ms\":%u}", n);
}

/* Starts `n` calls of 50 ms, one every 25 ms. Returns how many succeed. */
static unsigned twice_the_capacity(struct chassis_test *t, const char *method, unsigned n)
{
    struct chassis_test_call *calls[200];
    unsigned good = 0;
    for (unsigned i = 0; i < n; i++) {
        calls[i] = chassis_test_start(t, method, ms(t, 50));
        chassis_test_advance(t, 5); /* the kit adds 20 ms to settle */
    }
    for (unsigned i = 0; i < n; i++) {
        good += chassis_test_wait(t, calls[i]) == 0;
    }
    return good;
}

/* Of 200 calls. Many more would mean that there was no overload. */
static void expect_near_half(struct chassis_test *t, unsigned good)
{
    if (good < 90 || good > 115) {
        chassis_test_fail(t, "%u of 200 calls succeed", good);
    }
}

static void forty_handlers_that_block_are_all_served(struct chassis_test *t)
{
    struct chassis_test_call *calls[40];
    boot(t, "64");
    chassis_test_call(t, "Sleep", ms(t, 1), 0, "{\"count\":1}"); /* the limit is now 20 ms */
    chassis_test_timeout(t, 1500);
    for (int i = 0; i < 40; i++) {
        calls[i] = chassis_test_start(t, "Sleep", ms(t, 1000));
    }
    for (int i = 0; i < 40; i++) {
        chassis_test_finish(t, calls[i], 0, NULL);
    }
}

static void work_whose_caller_has_gone_is_not_begun(struct chassis_test *t)
{
    boot(t, "1");
    struct chassis_test_call *first = chassis_test_start(t, "Sleep", ms(t, 100));
    chassis_test_advance(t, 1);
    struct chassis_test_call *gone = chassis_test_start(t, "Sleep", ms(t, 1));
    chassis_test_advance(t, 1);
    chassis_test_cancel(t, gone);
    chassis_test_timeout(t, 50);
    chassis_test_call(t, "Sleep", ms(t, 1), CHASSIS_DEADLINE_EXCEEDED, NULL);
    chassis_test_finish(t, first, 0, NULL);
    chassis_test_advance(t, 100);
    chassis_test_equal(t, begun, 1);
}

static void a_worker_in_overload_stays_useful(struct chassis_test *t)
{
    boot(t, "1");
    chassis_test_timeout(t, 500);
    expect_near_half(t, twice_the_capacity(t, "Sleep", 200));
    chassis_test_call(t, "Sleep", ms(t, 10), 0, NULL);
}

static void so_does_a_connection(struct chassis_test *t)
{
    boot(t, "64");
    chassis_test_timeout(t, 500);
    expect_near_half(t, twice_the_capacity(t, "Query", 200));
}

static void so_does_one_whose_wait_is_not_reported(struct chassis_test *t)
{
    boot(t, "64");
    chassis_test_timeout(t, 500);
    chassis_test_header(t, "unreported", "1");
    twice_the_capacity(t, "Query", 200); /* deadlines are missed first */
    expect_near_half(t, twice_the_capacity(t, "Query", 200));
}

static void operators_and_heartbeats_are_not_refused(struct chassis_test *t)
{
    boot(t, "1");
    chassis_test_timeout(t, 3500);
    chassis_test_check(t, twice_the_capacity(t, "Sleep", 120) < 120);
    chassis_test_equal(t, twice_the_capacity(t, "Beat", 120), 120);
    chassis_test_caller(t, CHASSIS_ACCESS_OPERATOR, NULL);
    chassis_test_equal(t, twice_the_capacity(t, "Sleep", 120), 120);
}

static void interceptors_run_in_order_refuse_and_decide_later(struct chassis_test *t)
{
    static const char *const methods[] = {"Sleep", "OnQueue", "OnLoop", "Count"};
    static const char *const hows[] = {"now", "later", "refuse", "later-refuse"};
    boot(t, "4");
    for (unsigned i = 0; i < 16; i++) {
        bool refuses = i % 4 >= 2;
        chassis_test_header(t, "decide", hows[i % 4]);
        chassis_test_call(t, methods[i / 4], ms(t, 1), refuses ? CHASSIS_PERMISSION_DENIED : 0,
                          refuses ? "not today" : "{\"count\":1}");
        expect_notes(t, refuses ? "a:begin b:begin b:PERMISSION_DENIED a:PERMISSION_DENIED "
                                : "a:begin b:begin c:begin c:OK b:OK a:OK ");
    }
    chassis_test_equal(t, begun, 6);
}

static void a_call_that_is_cancelled_before_the_decision_ends_once(struct chassis_test *t)
{
    boot(t, "4");
    chassis_test_header(t, "decide", "later");
    for (int i = 0; i < 2; i++) {
        struct chassis_test_call *call = chassis_test_start(t, i ? "Count" : "Sleep", ms(t, 1));
        chassis_test_advance(t, 10);
        chassis_test_cancel(t, call);
        chassis_test_advance(t, 100);
        expect_notes(t, i ? "a:begin b:begin b:CANCELLED a:CANCELLED "
                          : "a:begin b:begin c:begin c:CANCELLED b:CANCELLED a:CANCELLED ");
    }
    chassis_test_equal(t, begun, 0);
}

static void background_work_keeps_the_trace_but_not_the_deadline(struct chassis_test *t)
{
    boot(t, "4");
    chassis_test_header(t, "traceparent", "00-" TRACE "-b7ad6b7169203331-01");
    chassis_test_timeout(t, 50);
    chassis_test_call(t, "Later", ms(t, 500), 0, NULL);
    chassis_test_advance(t, 400);
    expect_notes(t, "");
    chassis_test_advance(t, 200);
    expect_notes(t, "mail:" TRACE " ");
}

static void schedules_run_when_they_are_due(struct chassis_test *t)
{
    chassis_test_date(t, "2030-01-01T00:59:00Z");
    boot(t, "4");
    chassis_test_advance(t, 59000);
    chassis_test_equal(t, runs_of_slow, 0);
    chassis_test_advance(t, 2000);
    chassis_test_equal(t, runs_of_slow, 1);
    chassis_test_advance(t, 15 * 60000);
    chassis_test_equal(t, runs_of_slow, 5); /* of 90 s each: every second one is left out */
    chassis_test_equal(t, runs_of_nightly, 0);
}

static void a_run_has_its_deadline(struct chassis_test *t)
{
    chassis_test_date(t, "2030-01-01T02:59:50Z");
    boot(t, "4");
    chassis_test_advance(t, 20000);
    chassis_test_equal(t, runs_of_nightly, 1);
    expect_notes(t, "nightly:expired ");
}

CHASSIS_TEST_MAIN(setup, forty_handlers_that_block_are_all_served,
                  work_whose_caller_has_gone_is_not_begun, a_worker_in_overload_stays_useful,
                  so_does_a_connection, so_does_one_whose_wait_is_not_reported,
                  operators_and_heartbeats_are_not_refused,
                  interceptors_run_in_order_refuse_and_decide_later,
                  a_call_that_is_cancelled_before_the_decision_ends_once,
                  background_work_keeps_the_trace_but_not_the_deadline,
                  schedules_run_when_they_are_due, a_run_has_its_deadline)
