#include "os/short_tasks.h"

#include "base/assert.h"
#include "os/fibers.h"
#include "os/os.h"

/* The rest then goes to the pool. So a thread that has too much work gets help from other cores, and
 * the excess waits in the pool's queue, where overload is measured. */
enum { RUN_MS = 1 };
enum { LONG_TASKS_MAX = 32 }; /* so that workers do not idle through a long iteration */

static _Thread_local struct chassis_short_tasks *keeper, *runner;
/* The task of a pool that this thread runs. */
static _Thread_local struct {
    bool is_running, is_ending;
    void (*after)(void *data);
    void *data;
} task_now;

void chassis_short_tasks_init(struct chassis_short_tasks *tasks)
{
    *tasks = (struct chassis_short_tasks){0};
    pthread_mutex_init(&tasks->lock, NULL);
    chassis_queue_init(&tasks->kept);
    chassis_queue_init(&tasks->long_tasks);
}

void chassis_short_tasks_fini(struct chassis_short_tasks *tasks)
{
    CHASSIS_ASSERT(tasks->kept.n == 0 && tasks->long_tasks.n == 0 && tasks->one == NULL);
    pthread_mutex_destroy(&tasks->lock);
}

static void post_long_tasks(void)
{
    if (keeper != NULL && keeper->long_tasks.n != 0) {
        chassis_os_pool_post_all(keeper->long_pool, &keeper->long_tasks);
    }
}

void chassis_short_tasks_keep_in(struct chassis_short_tasks *tasks)
{
    post_long_tasks();
    keeper = tasks;
}

void chassis_long_task_dispatch(struct chassis_executor *pool, struct chassis_task *task)
{
    if (keeper == NULL || !chassis_os_is_pool(pool)) {
        chassis_post(pool, task);
        return;
    }
    if (keeper->long_pool != pool || keeper->long_tasks.n == LONG_TASKS_MAX) {
        post_long_tasks();
    }
    CHASSIS_ASSERT(!task->queued);
    keeper->long_pool = pool;
    chassis_queue_push(&keeper->long_tasks, task);
}

/* A task must not pass those that wait for a worker. */
static void keep_one(struct chassis_executor *pool, struct chassis_task *task)
{
    if (keeper->one != NULL || !chassis_os_pool_has_place(pool) ||
        chassis_os_pool_has_backlog(pool)) {
        chassis_long_task_dispatch(pool, task);
        return;
    }
    CHASSIS_ASSERT(!task->queued);
    keeper->one = task;
    keeper->one_pool = pool;
}

void chassis_waiting_task_dispatch(struct chassis_executor *pool, struct chassis_task *task)
{
    if (keeper == NULL) {
        chassis_post(pool, task);
        return;
    }
    keeper->n_waiting++;
    keep_one(pool, task);
}

bool chassis_short_tasks_are_running(void)
{
    return runner != NULL && runner->is_running && os_fibers_are_open();
}

void chassis_task_set_ending(bool ends)
{
    task_now.is_ending = ends && task_now.is_running;
}

bool chassis_task_is_ending(void)
{
    return task_now.is_ending;
}

bool chassis_task_follow_by(void (*after)(void *data), void *data)
{
    if (!task_now.is_ending || task_now.after != NULL || runner != NULL) {
        return false;
    }
    task_now.after = after;
    task_now.data = data;
    return true;
}

void chassis_task_run(struct chassis_task *task)
{
    task_now.is_running = true;
    task->run(task);
    void (*after)(void *data) = task_now.after;
    task_now.is_running = task_now.is_ending = false;
    task_now.after = NULL;
    if (after != NULL) {
        after(task_now.data);
    }
}

bool chassis_short_tasks_pending(void)
{
    return keeper != NULL && keeper->pending;
}

void chassis_short_task_dispatch(struct chassis_executor *pool, struct chassis_task *task)
{
    struct chassis_short_tasks *tasks = keeper;
    if (tasks != NULL) {
        tasks->saw_short = true;
    }
    if (tasks != NULL && tasks->keeps_one) {
        keep_one(pool, task);
        return;
    }
    if (tasks == NULL || (tasks->pending && tasks->pool != pool) ||
        !chassis_os_pool_has_place(pool)) {
        chassis_post(pool, task);
        return;
    }
    CHASSIS_ASSERT(!task->queued);
    tasks->pending = true;
    pthread_mutex_lock(&tasks->lock);
    tasks->pool = pool;
    chassis_queue_push(&tasks->kept, task);
    pthread_mutex_unlock(&tasks->lock);
}

static struct chassis_task *take(struct chassis_short_tasks *tasks)
{
    pthread_mutex_lock(&tasks->lock);
    struct chassis_task *task = chassis_queue_pop(&tasks->kept);
    pthread_mutex_unlock(&tasks->lock);
    return task;
}

bool chassis_short_tasks_post_all(struct chassis_short_tasks *tasks)
{
    struct chassis_queue all;
    pthread_mutex_lock(&tasks->lock);
    struct chassis_executor *pool = tasks->pool;
    chassis_queue_take_all(&all, &tasks->kept);
    pthread_mutex_unlock(&tasks->lock);
    if (all.n == 0) {
        return false;
    }
    chassis_os_pool_post_all(pool, &all);
    return true;
}

bool chassis_short_tasks_hand_over(void)
{
    return runner != NULL && chassis_short_tasks_post_all(runner);
}

void chassis_short_tasks_run(struct chassis_short_tasks *tasks)
{
    CHASSIS_ASSERT(keeper == NULL && (tasks->pending || os_fibers_exist()));
    tasks->pending = false;
    if (!chassis_os_pool_enter(tasks->pool)) {
        chassis_short_tasks_post_all(tasks);
        chassis_os_pool_run_beyond(tasks->pool, os_fibers_resume); /* they cannot move */
    } else {
        uint64_t until_ns = chassis_os_monotonic_ns() + RUN_MS * CHASSIS_NS_PER_MS;
        struct chassis_task *task;
        runner = tasks;
        tasks->is_running = true;
        os_fibers_resume();
        do {
            task = take(tasks);
            if (task != NULL) {
                chassis_task_run(task);
            }
        } while (task != NULL && chassis_os_monotonic_ns() < until_ns);
        runner = NULL;
        tasks->is_running = false;
        chassis_os_pool_leave(tasks->pool);
        chassis_short_tasks_post_all(tasks);
    }
    os_fibers_send();
}

static struct chassis_task *take_one(struct chassis_short_tasks *tasks)
{
    struct chassis_task *task = tasks->one;
    CHASSIS_ASSERT(keeper == NULL && task != NULL);
    tasks->one = NULL;
    return task;
}

void chassis_short_tasks_post_one(struct chassis_short_tasks *tasks)
{
    chassis_post(tasks->one_pool, take_one(tasks));
}

void chassis_short_tasks_run_one(struct chassis_short_tasks *tasks)
{
    if (!chassis_os_pool_enter(tasks->one_pool)) {
        chassis_short_tasks_post_one(tasks);
        return;
    }
    struct chassis_task *task = take_one(tasks);
    runner = tasks;
    chassis_task_run(task);
    runner = NULL;
    chassis_os_pool_leave(tasks->one_pool);
}
