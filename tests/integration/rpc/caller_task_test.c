/* A queue's thread runs what its turn dispatched to a thread that waits, and may block there: a journal
 * that syncs. Calls go on meanwhile. */
#include "rig.h"

static struct rig rig;
static struct result parked; /* shows where the queue is */
static struct chassis_executor *queue, *blocking;

struct slow {
    struct chassis_task start, task; /* on the queue; on the executor that blocks */
    atomic_bool dispatched, running, done, may_end;
    bool caller_task;
};

static void run_slow(struct chassis_task *task)
{
    struct slow *slow = chassis_container_of(task, struct slow, task);
    slow->running = true;
    test_wait_until(slow->may_end);
    slow->done = true;
}

static void run_start(struct chassis_task *task)
{
    struct slow *slow = chassis_container_of(task, struct slow, start);
    chassis_dispatch(blocking, &slow->task);
    slow->caller_task = chassis_os_caller_task_pending();
    slow->dispatched = true;
}

static void slow_end(struct slow *slow)
{
    slow->may_end = true;
    test_wait_until(slow->done);
}

/* Something that blocks, dispatched by the queue's thread. Whether it was taken on as a caller-runs task. */
static bool slow_start(struct slow *slow)
{
    *slow = (struct slow){.start.run = run_start, .task.run = run_slow};
    chassis_post(queue, &slow->start);
    test_wait_until(slow->dispatched);
    test_wait_until(slow->running);
    return slow->caller_task;
}

/* Repeated until the executor was idle, as it is but for the moment of its start. */
static void slow_start_as_caller_task(struct slow *slow)
{
    while (!slow_start(slow)) {
        slow_end(slow);
    }
}

static int setup(void **state)
{
    const struct chassis_call_options options = {.timeout_ms = 600000};
    rig_start_with(&rig, (struct chassis_server_options){0},
                   (struct chassis_http_options){.n_threads = 1});
    probe_park(rig.client, &options, &parked);
    queue = probe_parked_on();
    assert_ok(chassis_os_thread_start("slow", &blocking));
    return 0;
}

static int teardown(void **state)
{
    probe_release();
    assert_ok(result_wait(&parked));
    chassis_os_thread_stop(blocking);
    rig_stop(&rig);
    return 0;
}

static void echo(void)
{
    struct result r;
    const struct chassis_call_options options = {.timeout_ms = 600000};
    assert_ok(probe(rig.client, "Echo", "hello", &options, &r));
    assert_string_equal(r.first, "hello");
}

static void calls_are_answered_while_a_caller_task_keeps_the_thread(void **state)
{
    static struct slow slow;
    for (unsigned round = 0; round < 3; round++) {
        slow_start_as_caller_task(&slow);
        for (unsigned i = 0; i < 20; i++) {
            echo(); /* for ever, if nobody stood in: client and server share the queue */
        }
        slow_end(&slow);
        for (unsigned i = 0; i < 20; i++) {
            echo();
        }
    }
}

struct releaser {
    struct chassis_task task;
    atomic_bool ran;
};

static void run_release(struct chassis_task *task)
{
    chassis_container_of(task, struct releaser, task)->ran = true;
}

static void what_is_posted_to_the_queue_meanwhile_is_run(void **state)
{
    static struct slow slow;
    struct releaser r = {.task.run = run_release};
    slow_start_as_caller_task(&slow);
    chassis_post(queue, &r.task);
    test_wait_until(r.ran);
    slow_end(&slow);
}

static void without_a_backup_poller_there_are_no_more_caller_tasks(void **state)
{
    static struct slow slow;
    chassis_fault_arm("os.backup_poller", 1);
    slow_start_as_caller_task(&slow); /* this one was taken on before */
    slow_end(&slow);
    assert_true(chassis_fault_disarm());
    for (unsigned i = 0; i < 20; i++) {
        assert_false(slow_start(&slow));
        echo();
        slow_end(&slow);
    }
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(calls_are_answered_while_a_caller_task_keeps_the_thread),
        TEST(what_is_posted_to_the_queue_meanwhile_is_run),
        TEST(without_a_backup_poller_there_are_no_more_caller_tasks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
