/* Caller-runs tasks: a thread that allows them runs what it dispatched to an idle executor. */
#include "tests/test.h"

#include <sched.h>
#include <stdatomic.h>

#include "os/os.h"
#include "lib/system.h"

struct job {
    struct chassis_task task;
    void (*work)(struct job *job);
    struct chassis_executor *ex;
    pthread_t on;
    atomic_bool ran;
};

static struct chassis_executor *ex;
static char order[16];
static atomic_uint n_order;

static void note(char c)
{
    order[atomic_fetch_add(&n_order, 1)] = c;
}

static void run_job(struct chassis_task *task)
{
    struct job *job = chassis_container_of(task, struct job, task);
    assert_true(chassis_is_current(job->ex));
    job->on = pthread_self();
    if (job->work != NULL) {
        job->work(job);
    }
    job->ran = true;
}

static struct job job_of(struct chassis_executor *executor, void (*work)(struct job *))
{
    return (struct job){.task.run = run_job, .ex = executor, .work = work};
}

static bool was_here(const struct job *job)
{
    return pthread_equal(job->on, pthread_self());
}

/* Until nothing of the executor is under way it is not idle, and what is dispatched is posted. */
static void wait_for_idle(void)
{
    for (;;) {
        struct job job = job_of(ex, NULL);
        chassis_dispatch(ex, &job.task);
        if (chassis_os_caller_task_pending()) {
            chassis_os_caller_task_run();
            return;
        }
        test_wait_until(job.ran);
    }
}

static int start(void **state)
{
    assert_ok(chassis_os_thread_start("caller_task", &ex));
    memset(order, 0, sizeof order);
    n_order = 0;
    chassis_os_caller_runs_allow(true);
    wait_for_idle();
    return 0;
}

static int stop(void **state)
{
    chassis_os_caller_runs_allow(false);
    chassis_os_thread_stop(ex);
    return 0;
}

static void a_caller_task_is_run_when_who_took_it_says_so(void **state)
{
    struct job job = job_of(ex, NULL);
    chassis_dispatch(ex, &job.task);
    assert_true(chassis_os_caller_task_pending());
    assert_false(job.ran);
    chassis_os_caller_task_run();
    assert_false(chassis_os_caller_task_pending());
    assert_true(job.ran && was_here(&job));
    assert_false(chassis_is_current(ex));
}

static void without_allowing_caller_tasks_a_dispatch_is_a_post(void **state)
{
    chassis_os_caller_runs_allow(false);
    struct job job = job_of(ex, NULL);
    chassis_dispatch(ex, &job.task);
    assert_false(chassis_os_caller_task_pending());
    test_wait_until(job.ran);
    assert_false(was_here(&job));
}

static void a_second_one_is_posted(void **state)
{
    struct chassis_executor *other;
    assert_ok(chassis_os_thread_start("other", &other));
    struct job first = job_of(ex, NULL), behind = job_of(ex, NULL), second = job_of(other, NULL);
    chassis_dispatch(ex, &first.task);
    chassis_dispatch(ex, &behind.task);
    chassis_dispatch(other, &second.task);
    test_wait_until(second.ran);
    assert_false(was_here(&second));
    assert_false(behind.ran); /* it has its place behind the pending task */
    chassis_os_caller_task_run();
    test_wait_until(behind.ran);
    assert_true(was_here(&first));
    chassis_os_thread_stop(other);
}

static struct job inner[3];

static void post_third(struct job *job)
{
    note('2');
    chassis_post(job->ex, &inner[1].task);
}

static void post_second(struct job *job)
{
    note('1');
    chassis_post(job->ex, &inner[0].task);
}

static void note_third(struct job *job)
{
    note('3');
}

static void after_two_turns_the_rest_is_the_threads_own(void **state)
{
    struct job first = job_of(ex, post_second);
    inner[0] = job_of(ex, post_third);
    inner[1] = job_of(ex, note_third);
    chassis_dispatch(ex, &first.task);
    chassis_os_caller_task_run();
    test_wait_until(inner[1].ran);
    assert_string_equal(order, "123");
    assert_true(was_here(&first) && was_here(&inner[0]));
    assert_false(was_here(&inner[1]));
}

static void allow_quick(struct job *job)
{
    chassis_os_thread_allow_quick(job->ex, true);
}

static void a_quick_task_is_posted_until_the_executor_allows_it(void **state)
{
    struct job job = job_of(ex, NULL);
    chassis_os_thread_dispatch_quick(ex, &job.task);
    assert_false(chassis_os_caller_task_pending());
    test_wait_until(job.ran);
    assert_false(was_here(&job));
}

static void after_a_quick_task_the_caller_runs_no_other(void **state)
{
    struct job allow = job_of(ex, allow_quick), first = job_of(ex, post_second);
    inner[0] = job_of(ex, note_third);
    chassis_dispatch(ex, &allow.task);
    assert_false(chassis_os_caller_task_is_quick());
    chassis_os_caller_task_run();
    wait_for_idle();
    chassis_os_thread_dispatch_quick(ex, &first.task);
    assert_true(chassis_os_caller_task_is_quick());
    chassis_os_caller_task_run();
    test_wait_until(inner[0].ran);
    assert_string_equal(order, "13");
    assert_true(was_here(&first));
    assert_false(was_here(&inner[0]));
}

static void *post_inner(void *data)
{
    struct job *job = data;
    chassis_post(job->ex, &job->task);
    return NULL;
}

static void let_others_post(struct job *job)
{
    pthread_t others[3];
    for (unsigned i = 0; i < 3; i++) {
        inner[i] = job_of(job->ex, note_third);
        pthread_create(&others[i], NULL, post_inner, &inner[i]);
    }
    for (unsigned i = 0; i < 3; i++) {
        pthread_join(others[i], NULL);
        assert_false(inner[i].ran); /* one at a time */
    }
    note('1');
}

static void what_others_post_meanwhile_waits_for_its_end(void **state)
{
    struct job job = job_of(ex, let_others_post);
    chassis_dispatch(ex, &job.task);
    chassis_os_caller_task_run();
    for (unsigned i = 0; i < 3; i++) {
        test_wait_until(inner[i].ran);
    }
    assert_string_equal(order, "1333");
}

static struct {
    struct chassis_timer timer;
    struct chassis_task deferred;
    pthread_t on;
    atomic_bool ran, deferred_ran;
} later;

static void on_timer(struct chassis_timer *timer)
{
    later.on = pthread_self();
    later.ran = true;
}

static void on_deferred(struct chassis_task *task)
{
    later.deferred_ran = true;
}

static void arm_and_defer(struct job *job)
{
    later.timer.run = on_timer;
    later.deferred.run = on_deferred;
    chassis_post_after(job->ex, &later.timer, 1000);
    chassis_defer(job->ex, &later.deferred);
}

static void a_timer_set_by_a_caller_task_is_the_threads_own(void **state)
{
    struct job job = job_of(ex, arm_and_defer);
    chassis_dispatch(ex, &job.task);
    chassis_os_caller_task_run();
    assert_true(later.deferred_ran);
    test_wait_until(later.ran);
    assert_false(pthread_equal(later.on, pthread_self()));
}

static void arm_soon(struct job *job)
{
    later.timer.run = on_timer;
    chassis_post_after(job->ex, &later.timer, 10 * CHASSIS_NS_PER_MS);
}

static void let_pass(uint64_t ms)
{
    uint64_t until = chassis_os_monotonic_ns() + ms * CHASSIS_NS_PER_MS;
    while (chassis_os_monotonic_ns() < until) {
        sched_yield();
    }
}

static void outlast_the_timer(struct job *job)
{
    let_pass(30);
    assert_false(later.ran);
}

static void a_timer_that_is_due_meanwhile_waits(void **state)
{
    for (bool caller_task = false; !caller_task;) {
        struct job arm = job_of(ex, arm_soon), job = job_of(ex, NULL);
        later.ran = false;
        chassis_post(ex, &arm.task);
        test_wait_until(arm.ran);
        let_pass(2); /* it waits for the timer now, unless the machine is very busy */
        chassis_dispatch(ex, &job.task);
        caller_task = chassis_os_caller_task_pending() && !later.ran;
        if (chassis_os_caller_task_pending()) {
            job.work = caller_task ? outlast_the_timer : NULL;
            chassis_os_caller_task_run();
        }
        test_wait_until(later.ran && job.ran);
    }
}

static void *stop_it(void *data)
{
    chassis_os_thread_stop(data);
    return NULL;
}

static void an_executor_ends_after_the_caller_task_and_what_it_left(void **state)
{
    for (unsigned round = 0; round < 100; round++) {
        start(state);
        struct job first = job_of(ex, post_second);
        pthread_t stopper;
        inner[0] = job_of(ex, post_third);
        inner[1] = job_of(ex, note_third);
        chassis_dispatch(ex, &first.task);
        pthread_create(&stopper, NULL, stop_it, ex);
        chassis_os_caller_task_run();
        pthread_join(stopper, NULL);
        assert_string_equal(order, "123");
        chassis_os_caller_runs_allow(false);
    }
}

enum { RUNNERS = 3, JOBS = 2000 };
static unsigned counted; /* by one at a time */
static atomic_uint caller_tasks_run;

static void count(struct job *job)
{
    counted++;
}

static void *run_many(void *data)
{
    chassis_os_caller_runs_allow(true);
    for (unsigned i = 0; i < JOBS; i++) {
        struct job job = job_of(ex, count);
        chassis_dispatch(ex, &job.task);
        if (chassis_os_caller_task_pending()) {
            caller_tasks_run++;
            chassis_os_caller_task_run();
        }
        test_wait_until(job.ran);
    }
    return NULL;
}

static void tasks_of_many_threads_run_one_at_a_time(void **state)
{
    start(state);
    test_join(test_spawn(RUNNERS, run_many, NULL, 0));
    stop(state);
    assert_int_equal(counted, RUNNERS * JOBS);
    assert_int_not_equal(caller_tasks_run, 0);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, start, stop)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_caller_task_is_run_when_who_took_it_says_so),
        TEST(without_allowing_caller_tasks_a_dispatch_is_a_post),
        TEST(a_second_one_is_posted),
        TEST(after_two_turns_the_rest_is_the_threads_own),
        TEST(a_quick_task_is_posted_until_the_executor_allows_it),
        TEST(after_a_quick_task_the_caller_runs_no_other),
        TEST(what_others_post_meanwhile_waits_for_its_end),
        TEST(a_timer_set_by_a_caller_task_is_the_threads_own),
        TEST(a_timer_that_is_due_meanwhile_waits),
        cmocka_unit_test(an_executor_ends_after_the_caller_task_and_what_it_left),
        cmocka_unit_test(tasks_of_many_threads_run_one_at_a_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
