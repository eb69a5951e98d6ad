/* Calls without a transport, and watchers of cancellation. */
#include "test.h"

#include "os/future.h"
#include "os/os.h"
#include "rpc/blocking.h"
#include "rpc/cancel.h"
#include "rpc/context.h"

#define TRACE "0af7651916cd43dd8448eb211c80319c"

static void count(struct chassis_call *call, void *data)
{
    ++*(_Atomic int *)data;
}

static void every_accessor_works(void **state)
{
    _Atomic int ends = 0, drains = 0;
    size_t n = 1;
    struct chassis_call *call = chassis_context_new(
        &(struct chassis_context_options){.kind = "event",
                                          .name = "order.placed",
                                          .traceparent = V("00-" TRACE "-b7ad6b7169203331-01"),
                                          .timeout_ms = 60000,
                                          .data = &n,
                                          .priority = CHASSIS_PRIORITY_LOW});
    assert_null(chassis_current_swap(call));
    assert_ptr_equal(chassis_current(), call);
    assert_string_equal(chassis_call_method(call)->path, "event order.placed");
    assert_string_equal(chassis_call_method(call)->name, "order.placed");
    assert_string_equal(chassis_call_trace_id(call), TRACE);
    assert_lacks(chassis_call_traceparent(call), "b7ad6b7169203331");
    assert_in_range(chassis_call_time_left_ns(call), 1, 60 * CHASSIS_NS_PER_S);
    assert_int_equal(chassis_call_priority(call), CHASSIS_PRIORITY_LOW);
    assert_ptr_equal(chassis_call_data(call), &n);
    assert_null(chassis_call_request(call));
    assert_null(chassis_call_executor(call));
    assert_null(chassis_call_metadata(call, "authorization"));
    assert_null(chassis_call_claim(call, "sub"));
    chassis_call_all_metadata(call, &n);
    assert_int_equal(n + chassis_call_encoded(call).len + chassis_call_queued_bytes(call), 0);
    assert_string_equal(chassis_call_peer(call)->actor, "");
    assert_non_null(chassis_call_logger(call));
    assert_non_null(chassis_arena_alloc(chassis_call_arena(call), 100000));
    assert_non_null(chassis_arena_alloc(chassis_call_answer_arena(call), 100));
    assert_int_equal(chassis_call_send_bytes(call, V("x")), CHASSIS_CANCELLED);
    assert_ok(chassis_check_may_block(NULL, "this", NULL));
    chassis_call_set_trailer(call, "a", V("b"));
    chassis_call_send_headers(call);
    chassis_call_cork(call);
    chassis_call_hold(call);
    chassis_call_resume(call);
    chassis_call_waited(call, 5);
    chassis_call_on_end(call, count, &ends);
    chassis_context_drain(call);
    chassis_call_on_drain(call, count, &drains);
    chassis_context_drain(call);
    chassis_call_fail(call, CHASSIS_INTERNAL, "the work may end its call");
    chassis_current_swap(NULL);
    chassis_context_end(call, 0);
    assert_int_equal(ends, 1);
    assert_int_equal(drains, 1);
}

struct watcher {
    struct chassis_cancel_watch watch;
    struct chassis_call *call;
    int told;
};

static void tell(struct chassis_cancel_watch *watch)
{
    struct watcher *w = chassis_container_of(watch, struct watcher, watch);
    w->told++;
    chassis_call_unwatch_cancel(w->call, watch);
}

static void watchers_and_the_author_hear_of_a_cancellation_once(void **state)
{
    _Atomic int author = 0;
    struct chassis_call *call = chassis_context_new(&(struct chassis_context_options){.kind = "x"});
    struct watcher w[4];
    for (size_t i = 0; i < TEST_COUNT(w); i++) {
        w[i] = (struct watcher){{.cancelled = tell}, call, 0};
        assert_true(i == 3 || chassis_call_watch_cancel(call, &w[i].watch));
    }
    chassis_call_on_cancel(call, count, &author);
    chassis_call_unwatch_cancel(call, &w[1].watch);
    chassis_call_cancel(call);
    chassis_call_cancel(call);
    assert_false(chassis_call_watch_cancel(call, &w[3].watch));
    for (size_t i = 0; i < TEST_COUNT(w); i++) {
        chassis_call_unwatch_cancel(call, &w[i].watch);
        assert_int_equal(w[i].told, i % 2 == 0);
    }
    assert_int_equal(author, 1);
    chassis_context_end(call, 0);
}

static void refuse_to_block(void *loop)
{
    struct chassis_error err;
    assert_error(chassis_check_may_block(loop, "this", &err), &err, CHASSIS_FAILED_PRECONDITION,
                 "this would block the loop");
}

static void on_cancel_runs_at_the_deadline(void **state)
{
    _Atomic int author = 0;
    struct chassis_executor *loop;
    assert_ok(chassis_os_thread_start("loop", &loop));
    struct chassis_call *call = chassis_context_new(
        &(struct chassis_context_options){.kind = "x", .timeout_ms = 5, .loop = loop});
    chassis_call_on_cancel(call, count, &author);
    test_wait_until(author == 1);
    assert_true(chassis_call_cancelled(call));
    chassis_context_end(call, CHASSIS_DEADLINE_EXCEEDED);
    chassis_os_call(loop, refuse_to_block, loop);
    chassis_os_thread_stop(loop);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_accessor_works),
        cmocka_unit_test(watchers_and_the_author_hear_of_a_cancellation_once),
        cmocka_unit_test(on_cancel_runs_at_the_deadline),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
