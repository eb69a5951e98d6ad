/* The operating system behind vtables: clock, threads as executors, and their simulated forms.
 *
 * Threads: chassis_os_thread_* may be called from any thread but the executor's own.
 */
#ifndef CHASSIS_OS_OS_H
#define CHASSIS_OS_OS_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include <chassis/error.h>
#include <chassis/executor.h>

/* Wall-clock time; used only as a proposed value inside a command and in logs. */
struct chassis_clock {
    int64_t (*wall_ns)(struct chassis_clock *clock); /* since the epoch */
};
struct chassis_clock *chassis_clock_posix(void);
static inline int64_t chassis_wall_ns(struct chassis_clock *clock)
{
    return clock->wall_ns(clock);
}
uint64_t chassis_os_monotonic_ns(void);
/* pthread_cond_wait with a deadline in chassis_os_monotonic_ns(); UINT64_MAX = none. False when the
 * deadline has passed. `cond` needs no attributes. Setting the wall clock has no effect on it. */
bool chassis_os_cond_wait_until(pthread_cond_t *cond, pthread_mutex_t *mutex, uint64_t deadline_ns);
/* The kernel's boot id (36 characters). It distinguishes a process crash from a machine crash. */
int chassis_os_boot_id(char out[37]);

/* An executor that is a thread with an inbox, timers and deferred tasks. `stop` runs what is
 * queued, then joins. The name shows in ps and gdb (at most 15 characters). */
int chassis_os_thread_start(const char *name, struct chassis_executor **ret_executor);
/* The same as a low-latency thread. */
int chassis_os_thread_start_low_latency(const char *name, struct chassis_executor **ret_executor);
void chassis_os_thread_stop(struct chassis_executor *executor);
/* The processor time that the executor's thread has used. 0 if it is no such executor. */
uint64_t chassis_os_thread_cpu_ns(struct chassis_executor *executor);

/* Caller-runs tasks save a wake-up. A thread that allows them and dispatches to an idle thread
 * executor keeps the task and must run it soon. The task may block, so the thread first leaves all
 * other executors. It then acts as that executor for at most two iterations. Tasks posted meanwhile
 * keep their order. Only one task is pending at a time; further dispatches are posts. */
void chassis_os_caller_runs_allow(bool allow); /* for the calling thread; no task may be pending */
bool chassis_os_caller_task_pending(void);
void chassis_os_caller_task_run(void);
/* A quick task does not block, and the caller runs no other task of the executor after it. It is
 * posted unless the executor, in one of its own tasks, has allowed quick tasks. Both functions take
 * any executor; one that is no thread allows none. */
void chassis_os_thread_dispatch_quick(struct chassis_executor *executor, struct chassis_task *task);
void chassis_os_thread_allow_quick(struct chassis_executor *executor, bool allow);
bool chassis_os_caller_task_is_quick(void); /* the pending one */

/* Whether the calling thread may defer a task to this executor, which may be NULL but no pool. */
static inline bool chassis_os_can_defer(struct chassis_executor *executor)
{
    return executor != NULL && executor->ops->defer != NULL && chassis_is_current(executor);
}

/* Gives the calling thread short scheduler slices, so that it runs as soon as it is woken. For threads
 * that others wait for. Its share of the processor stays the same. Does nothing before Linux 6.12 or
 * where it is forbidden. */
void chassis_os_low_latency(void);

/* A pool of threads with one queue: tasks run in parallel and in no order; only post is
 * allowed. */
struct chassis_pool;
int chassis_os_pool_start(const char *name, unsigned n_threads, struct chassis_pool **ret_pool);
/* Starts with `n_least` threads. Adds one, up to `n_most`, when a task has waited 5 ms while this
 * process used less than 80 % of its processors, unless the pool has a runnable thread for each of
 * them. An extra thread ends after 10 s of idleness. */
int chassis_os_pool_start_growing(const char *name, unsigned n_least, unsigned n_most,
                                  struct chassis_pool **ret_pool);
/* The pool as an executor whose post never refuses: for work already bounded by a permit. */
struct chassis_executor *chassis_os_pool_executor(struct chassis_pool *pool);
/* Whether tasks that go on waiting will get another thread. False if the executor is no pool. */
bool chassis_os_pool_can_grow(struct chassis_executor *executor);
unsigned chassis_os_pool_threads(struct chassis_pool *pool); /* that run tasks */
void chassis_os_pool_stop(struct chassis_pool *pool);

#endif
