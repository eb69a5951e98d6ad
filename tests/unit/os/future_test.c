#include "os/future.h"

#include "os/os.h"
#include "test.h"

static void refuse(void *future)
{
    chassis_future_complete(CHASSIS_ABORTED, "no", future);
}

static void count(void *data)
{
    ++*(unsigned *)data;
}

static void results_and_calls_cross_threads(void **state)
{
    struct chassis_executor *thread;
    struct chassis_error err = {0};
    struct chassis_future *future = chassis_future_new();
    unsigned n = 0;
    assert_int_equal(chassis_os_thread_start("other", &thread), 0);
    chassis_os_post_call(thread, refuse, future);
    assert_int_equal(chassis_future_wait_for(future, UINT64_MAX, "late", &err), CHASSIS_ABORTED);
    assert_string_equal(err.text, "no");
    chassis_os_post_call(thread, count, &n);
    chassis_os_call(thread, count, &n);
    assert_int_equal(n, 2);
    chassis_os_thread_stop(thread);
}

static void a_result_may_come_after_the_waiter_gave_up(void **state)
{
    struct chassis_error err = {0};
    struct chassis_future *future = chassis_future_new();
    uint64_t began_ns = chassis_os_monotonic_ns();
    assert_int_equal(chassis_future_wait_for(future, 5, "late", &err), CHASSIS_DEADLINE_EXCEEDED);
    assert_true(chassis_os_monotonic_ns() - began_ns >= 5 * CHASSIS_NS_PER_MS);
    assert_string_equal(err.text, "late");
    chassis_future_done(future);
}

static void a_stopped_waiter_gets_bytes_only_if_they_have_come(void **state)
{
    const atomic_bool stop = true;
    struct chassis_buf bytes = {0};
    struct chassis_future *late = chassis_future_new(), *early = chassis_future_new();
    chassis_buf_append_str(chassis_future_bytes(late), "late");
    assert_int_equal(chassis_future_wait_unless(late, &stop, "", &bytes, NULL), CHASSIS_CANCELLED);
    assert_int_equal(bytes.len, 0);
    chassis_future_done(late);

    chassis_buf_append_str(chassis_future_bytes(early), "early");
    chassis_future_done(early);
    assert_int_equal(chassis_future_wait_unless(early, &stop, "", &bytes, NULL), 0);
    assert_string_equal(bytes.data, "early");
    chassis_buf_fini(&bytes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(results_and_calls_cross_threads),
        cmocka_unit_test(a_result_may_come_after_the_waiter_gave_up),
        cmocka_unit_test(a_stopped_waiter_gets_bytes_only_if_they_have_come),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
