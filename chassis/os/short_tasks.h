/* Tasks of a pool that a loop's thread runs itself. A short one takes less time than two wake-ups.
 *
 *     dispatched in an iteration ──▶ kept ──the iteration is over──▶ run here, in place of a worker
 *                                      ╰──1 ms is used up, a task blocks, the pool is full──▶ posted
 *
 * Such a task has every right of a task of the pool: the thread has left its loop, and counts as one
 * of the pool's. If the task blocks, the loop's backup poller posts the others and serves the loop.
 * A task that will wait, as for another service, is run only while another thread serves the loop.
 * Long tasks are kept only until the iteration is over, so that one system call wakes their workers.
 *
 * Threads: the loop's own, but for `post_all`. Ownership: a pool outlives the loops that run its tasks.
 */
#ifndef CHASSIS_OS_SHORT_TASKS_H
#define CHASSIS_OS_SHORT_TASKS_H

#include <pthread.h>

#include "os/queue.h"

struct chassis_short_tasks {
    bool pending; /* some were kept since the last run */
    bool is_running;
    bool keeps_one; /* the owner's choice: short tasks are kept like waiting ones */
    bool saw_short; /* this and the next: of those that were dispatched; the owner clears both */
    unsigned n_waiting;
    struct chassis_task *one; /* the first waiting task; NULL = none */
    struct chassis_executor *one_pool;
    struct chassis_queue long_tasks;
    struct chassis_executor *long_pool;
    pthread_mutex_t lock; /* guards the rest against the backup poller */
    struct chassis_queue kept;
    struct chassis_executor *pool; /* of all that are kept */
};

void chassis_short_tasks_init(struct chassis_short_tasks *tasks);
void chassis_short_tasks_fini(struct chassis_short_tasks *tasks);
/* From now on this thread keeps the short tasks that it dispatches. NULL = it posts them.
 * The long tasks that it has kept so far are posted. */
void chassis_short_tasks_keep_in(struct chassis_short_tasks *tasks);
/* Also resumes the fibers that are ready. Afterwards none is kept. The thread must not keep further ones meanwhile. */
void chassis_short_tasks_run(struct chassis_short_tasks *tasks);
bool chassis_short_tasks_post_all(struct chassis_short_tasks *tasks); /* false if none was kept */
/* These two take `one`, which is not NULL. */
void chassis_short_tasks_run_one(struct chassis_short_tasks *tasks);
void chassis_short_tasks_post_one(struct chassis_short_tasks *tasks);

/* Keeps or posts the task. On any thread, and for any executor. */
void chassis_short_task_dispatch(struct chassis_executor *pool, struct chassis_task *task);
void chassis_waiting_task_dispatch(struct chassis_executor *pool, struct chassis_task *task);
void chassis_long_task_dispatch(struct chassis_executor *pool, struct chassis_task *task);
/* Before a wait: if this is a short task, posts those behind it. True if there were any. */
bool chassis_short_tasks_hand_over(void);
/* Whether the calling thread is running short tasks, and may start a fiber for one. */
bool chassis_short_tasks_are_running(void);
/* A task of a pool promises that it is about to return. What it then posts to a loop need wake nobody:
 * its own thread can run that loop next. */
void chassis_task_set_ending(bool ends);
bool chassis_task_is_ending(void);
/* False unless this is a worker whose task is ending. It then calls the one function after the task. */
bool chassis_task_follow_by(void (*after)(void *data), void *data);
void chassis_task_run(struct chassis_task *task); /* for those who run the tasks of a pool */
/* Whether the calling thread will run short tasks after this iteration. */
bool chassis_short_tasks_pending(void);

/* pool.c. A guest takes the place of a thread that the pool could still start, so a pool of fixed size
 * has none. */
bool chassis_os_pool_has_place(struct chassis_executor *executor); /* false if it is no pool */
bool chassis_os_pool_has_backlog(
    struct chassis_executor *pool);                        /* tasks that no thread is woken for */
bool chassis_os_pool_enter(struct chassis_executor *pool); /* false if it is full */
void chassis_os_pool_leave(struct chassis_executor *pool);
/* Runs the function as a guest that takes no place. */
void chassis_os_pool_run_beyond(struct chassis_executor *pool, void (*run)(void));
bool chassis_os_is_pool(const struct chassis_executor *executor);
void chassis_os_pool_post_all(struct chassis_executor *pool, struct chassis_queue *tasks);
/* Before a wait for another service: if this is a thread of a pool and a task has none, starts one. Otherwise a
 * pool grows only while processors are idle, and the small batches of few threads keep them busy. */
void chassis_os_pool_grow_for_wait(void);

#endif
