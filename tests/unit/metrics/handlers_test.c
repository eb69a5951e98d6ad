/* Which handlers count as failing or hanging. */
#include "test.h"

#include <chassis/metrics.h>

#include "metrics/handlers.h"

#define S UINT64_C(1000000000)

static void copy(const struct handler_status *status, void *to)
{
    *(struct handler_status *)to = *status;
}

static struct handler_status unhealthy_at(uint64_t now_ns)
{
    struct handler_status found = {0};
    handler_stats_publish(now_ns);
    handler_stats_each_unhealthy(copy, &found);
    return found;
}

/* 'x' is a failure. */
static void add(const char *results)
{
    struct handler_stats *h = handler_stats_get(HANDLER_METHOD, "/a.B/C");
    for (const char *p = results; *p != '\0'; p++) {
        if (*p == 'x') {
            handler_stats_fail(h, S, "why", "", NULL);
        } else {
            handler_stats_succeed(h);
        }
    }
}

static void failures_end_by_successes_and_not_by_time(void **state)
{
    add("..x.x.x.x.x");
    assert_false(unhealthy_at(S).failing);
    add("x");
    struct handler_status s = unhealthy_at(9999 * S);
    assert_true(s.failing);
    assert_int_equal(s.failures, 6);
    assert_int_equal(s.results, 10);
    add("xxxxxx.");
    assert_true(unhealthy_at(2 * S).failing);
    assert_false(unhealthy_at(11 * S).failing);
    add("xxxxxxxx....");
    assert_false(unhealthy_at(S).failing);
}

static void work_hangs_when_it_takes_far_longer_than_before(void **state)
{
    struct handler_stats *h = handler_stats_get(HANDLER_SUBSCRIPTION, "t of s");
    struct handler_run run;
    struct chassis_buf text = {0};
    handler_stats_begin(h, &run, 0);
    assert_int_equal(unhealthy_at(29 * S).backlog.hanging, 0);
    chassis_metrics_render(&text);
    assert_non_null(strstr((char *)text.data,
                           "_unfinished_seconds{kind=\"subscription\",handler=\"t of s\"} 29\n"));
    chassis_buf_fini(&text);
    assert_int_equal(unhealthy_at(30 * S).backlog.hanging, 1);
    handler_stats_end(h, &run, 40 * S);
    handler_stats_begin(h, &run, 100 * S);
    assert_int_equal(unhealthy_at(219 * S).backlog.hanging, 0);
    assert_int_equal(unhealthy_at(220 * S).backlog.hanging, 1);
    handler_stats_end(h, &run, 221 * S);
    assert_null(unhealthy_at(222 * S).name);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(failures_end_by_successes_and_not_by_time),
        cmocka_unit_test(work_hangs_when_it_takes_far_longer_than_before),
    };
    return cmocka_run_group_tests_name("handlers", tests, NULL, NULL);
}
