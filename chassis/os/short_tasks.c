#include "os/short_tasks.h"

#include "base/assert.h"
#include "os/os.h"

/* The rest then goes to the pool. So a thread that has too much work gets help from other cores, and
 * the excess waits in the pool's queue, where overload is measured. */
enum { RUN_MS = 1 };
enum { LONG_TASKS_MAX = 32 }; /* so that workers do not idle through a long iteration */

static _Thread_local struct chassis_short_tasks *keeper, *runner;

void chassis_short_tasks_init(struct chassis_short_tasks *tasks)
{
    *tasks = (struct chassis_short_tasks){0};
    pthread_mutex_init(&tasks->lock, NULL);
    chassis_queue_init(&tasks->kept);
    chassis_queue_init(&tasks->long_tasks);
}

void chassis_short_tasks_fini(struct chassis_short_tasks *tasks)
{
    CHASSIS_ASSERT(tasks->kept.n == 0 && tasks->long_tasks.n == 0);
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

bool chassis_short_tasks_pending(void)
{
    return keeper != NULL && keeper->pending;
}

void chassis_short_task_dispatch(struct chassis_executor *pool, struct chassis_task *task)
{
    struct chassis_short_tasks *tasks = keeper;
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
    CHASSIS_ASSERT(keeper == NULL && tasks->pending);
    tasks->pending = false;
    if (chassis_os_pool_enter(tasks->pool)) {
        uint64_t until_ns = chassis_os_monotonic_ns() + RUN_MS * CHASSIS_NS_PER_MS;
        struct chassis_task *task;
        runner = tasks;
        do {
            task = take(tasks);
            if (task != NULL) {
                task->run(task);
            }
        } while (task != NULL && chassis_os_monotonic_ns() < until_ns);
        runner = NULL;
        chassis_os_pool_leave(tasks->pool);
    }
    chassis_short_tasks_post_all(tasks);
}
