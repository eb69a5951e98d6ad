/* Executors: run queues, such as the loop, the journal's writer and the workers.
 *
 * Work is handed over as a task that is embedded in its object, so handing over allocates nothing.
 * In production an executor is a thread or a libuv loop. In a simulation one thread runs all
 * executors in a seeded order over virtual time. Code that only knows this header runs the same in
 * both. An iteration is one pass over the due timers and the queued tasks.
 *
 * Invariants: tasks of one executor run one at a time in the order posted. A task is posted at most
 * once until it runs (asserted). After post() the poster must not touch the object any more.
 * `defer` runs a task at the end of the present iteration: this is where batches are closed.
 * Deferring a task twice before it runs does nothing.
 * `dispatch` is a post that may save a wake-up: if the executor is idle, the caller's thread runs one
 * iteration of it inside the call. Tasks of a thread executor may block, so they run only after the
 * caller's own iteration (caller-runs tasks, os/os.h).
 * Threads: post and dispatch from any; post_after, cancel and defer only from the executor itself.
 * Ownership: a task or timer is caller's memory and must live until it ran or was cancelled.
 */
#ifndef CHASSIS_EXECUTOR_H
#define CHASSIS_EXECUTOR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis_executor;
struct chassis_task;
struct chassis_timer;

/* What a task or a timer runs. It gets the task or timer itself, which is embedded in its object. */
typedef void (*chassis_task_fn)(struct chassis_task *task);
typedef void (*chassis_timer_fn)(struct chassis_timer *timer);

struct chassis_task {
    struct chassis_task *next; /* in its queue */
    chassis_task_fn run;
    bool queued; /* for the assert and for defer */
};

struct chassis_timer {
    chassis_timer_fn run;
    uint64_t due_ns;   /* 0 while not armed */
    uint64_t sequence; /* order among equal due times */
    uint32_t slot;     /* index in the executor's heap + 1; 0 while not armed */
};

struct chassis_executor_ops {
    void (*post)(struct chassis_executor *ex, struct chassis_task *task);
    void (*dispatch)(struct chassis_executor *ex, struct chassis_task *task); /* NULL: as post */
    void (*post_after)(struct chassis_executor *ex, struct chassis_timer *timer, uint64_t delay_ns);
    void (*cancel)(struct chassis_executor *ex, struct chassis_timer *timer);
    void (*defer)(struct chassis_executor *ex, struct chassis_task *task);
    uint64_t (*now_ns)(struct chassis_executor *ex);
    /* True when called from inside this executor; the run-time side of "one owner per struct". */
    bool (*is_current)(struct chassis_executor *ex);
};

struct chassis_executor {
    const struct chassis_executor_ops *ops;
    const char *name; /* "loop", "journal" …; for logs and asserts */
};

/* Queue `task` to run on `ex`. Any thread. */
static inline void chassis_post(struct chassis_executor *ex, struct chassis_task *task)
{
    ex->ops->post(ex, task);
}
/* Post a short task that somebody waits for. It may run before this returns, so hold no lock that
 * any task of the executor could want. Use it as the last thing a step does, and only when little
 * else is under way: under load, threads that work in parallel get more done. */
static inline void chassis_dispatch(struct chassis_executor *ex, struct chassis_task *task)
{
    (ex->ops->dispatch != NULL ? ex->ops->dispatch : ex->ops->post)(ex, task);
}
/* Run `timer` once, not before `delay_ns` (nanoseconds) have passed; re-arms one that is armed. */
static inline void chassis_post_after(struct chassis_executor *ex, struct chassis_timer *timer,
                                      uint64_t delay_ns)
{
    ex->ops->post_after(ex, timer, delay_ns);
}
/* A timer that is not armed is left alone. */
static inline void chassis_cancel(struct chassis_executor *ex, struct chassis_timer *timer)
{
    ex->ops->cancel(ex, timer);
}
static inline void chassis_defer(struct chassis_executor *ex, struct chassis_task *task)
{
    ex->ops->defer(ex, task);
}
/* Monotonic nanoseconds; virtual time in a simulation. Only differences mean anything. */
static inline uint64_t chassis_now_ns(struct chassis_executor *ex)
{
    return ex->ops->now_ns(ex);
}
static inline bool chassis_is_current(struct chassis_executor *ex)
{
    return ex->ops->is_current(ex);
}

/* Nanoseconds in a millisecond and in a second. */
#define CHASSIS_NS_PER_MS 1000000ULL
#define CHASSIS_NS_PER_S  1000000000ULL

/* The struct that holds `member`: from a task back to the object it is embedded in. */
#define chassis_container_of(ptr, type, member)                                                    \
    ((type *)(void *)((char *)(ptr)-offsetof(type, member)))

#ifdef __cplusplus
}
#endif

#endif
