#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/fault.h"
#include "base/list.h"
#include "base/threads.h"
#include "os/backlog.h"
#include "os/os.h"
#include "os/park.h"
#include "os/queue.h"
#include "os/runnable.h"
#include "os/short_tasks.h"

enum {
    WAITED_MS = 5,   /* a task that waits this long gets a new thread, if CPU is free */
    IDLE_MS = 10000, /* an extra thread ends after being idle this long */
    REPLACED_PER_WORKER = 16,
    BUSY_PERCENT = 80, /* CPU use of this process at which more threads would not help */
};

struct worker {
    struct chassis_pool *pool;
    pthread_t thread;
    _Atomic pid_t id; /* while it takes tasks, else 0 */
    bool watches;
    bool replaced;                                         /* it has no place any more */
    enum { WORKER_NONE, WORKER_RUNS, WORKER_ENDED } state; /* ended: to be joined */
};

struct idle_worker {
    struct chassis_list link;
    struct os_parker parker;
};

struct chassis_pool {
    struct chassis_executor base;
    char name[16];
    unsigned n_least, n_most;
    unsigned n_slots;
    struct worker *workers; /* n_slots: for n_most, and for those that were replaced */
    atomic_bool can_grow;
    atomic_uint n_places; /* taken by threads and guests; at most n_most */

    pthread_mutex_t lock;
    pthread_cond_t backlog;
    struct chassis_queue queue; /* under lock, as all below */
    struct chassis_list idle;   /* the latest is woken first, so that the others can end */
    unsigned n_threads, n_waiting, n_replaced;
    uint64_t pushed, popped; /* tasks */
    bool watched;            /* one thread runs no tasks yet and watches the backlog */
    bool watcher_sleeps;     /* until there is a backlog */
    bool stopping;
    uint64_t seen_popped, seen_ns; /* by chassis_os_pool_stalled_ns; 0 = no task waited */
};

static _Thread_local struct chassis_pool *current_pool;
static _Thread_local struct worker *current_worker;

static struct chassis_pool *pool_of(struct chassis_executor *ex)
{
    return chassis_container_of(ex, struct chassis_pool, base);
}

static void *pool_main(void *data);

static bool take_place(struct chassis_pool *pool)
{
    unsigned n = atomic_load(&pool->n_places);
    while (n < pool->n_most && !atomic_compare_exchange_weak(&pool->n_places, &n, n + 1)) {
    }
    return n < pool->n_most;
}

/* Under the lock. */
static struct worker *free_slot(struct chassis_pool *pool)
{
    struct worker *worker = pool->workers;
    while (worker->state == WORKER_RUNS) {
        worker++;
    }
    if (worker->state == WORKER_ENDED) {
        pthread_join(worker->thread, NULL);
    }
    worker->pool = pool;
    worker->watches = worker->replaced = false;
    return worker;
}

/* Under the lock, with a place. */
static int worker_start(struct worker *worker)
{
    struct chassis_pool *pool = worker->pool;
    int rc = CHASSIS_FAULT("os.pool.start")
                 ? EAGAIN
                 : chassis_thread_create(&worker->thread, NULL, pool_main, worker);
    worker->state = rc == 0 ? WORKER_RUNS : WORKER_NONE;
    pool->n_threads += rc == 0;
    if (rc == 0) {
        pthread_setname_np(worker->thread, pool->name);
    } else {
        atomic_fetch_sub(&pool->n_places, 1);
    }
    return -rc;
}

/* Starts or wakes the watcher if tasks are queued and no thread is idle. Under the lock. */
static void watch_if_needed(struct chassis_pool *pool)
{
    if (pool->queue.n == 0 || pool->n_waiting != 0 || pool->stopping) {
        return;
    }
    if (pool->watcher_sleeps) {
        pool->watcher_sleeps = false;
        pthread_cond_signal(&pool->backlog);
    }
    if (pool->watched) {
        return;
    }
    if (!take_place(pool)) {
        atomic_store(&pool->can_grow, false);
        return;
    }
    struct worker *worker = free_slot(pool);
    worker->watches = true;
    pool->watched = worker_start(worker) == 0; /* on failure, the existing threads continue */
    atomic_store(&pool->can_grow, pool->watched);
}

/* False if none is idle. Under the lock. */
static bool unpark_worker(struct chassis_pool *pool, struct os_wakeups *wakeups)
{
    if (chassis_list_empty(&pool->idle)) {
        return false;
    }
    struct idle_worker *idle = chassis_list_entry(pool->idle.next, struct idle_worker, link);
    chassis_list_remove(&idle->link);
    os_unpark(&idle->parker, wakeups);
    return true;
}

void chassis_os_pool_post_all(struct chassis_executor *executor, struct chassis_queue *tasks)
{
    struct chassis_pool *pool = pool_of(executor);
    struct os_wakeups wakeups = {0};
    pthread_mutex_lock(&pool->lock);
    while (tasks->n != 0) {
        chassis_queue_push(&pool->queue, chassis_queue_pop(tasks));
        pool->pushed++;
        unpark_worker(pool, &wakeups);
    }
    watch_if_needed(pool);
    pthread_mutex_unlock(&pool->lock);
    os_wake_all(&wakeups); /* under the lock, they would block again */
}

static void pool_post(struct chassis_executor *ex, struct chassis_task *task)
{
    struct chassis_queue one;
    CHASSIS_ASSERT(!task->queued);
    chassis_queue_init(&one);
    chassis_queue_push(&one, task);
    chassis_os_pool_post_all(ex, &one);
}

void chassis_os_pool_grow_for_wait(void)
{
    struct chassis_pool *pool = current_pool;
    if (pool == NULL) {
        return;
    }
    pthread_mutex_lock(&pool->lock);
    if (pool->queue.n > pool->n_waiting && !pool->stopping && take_place(pool)) {
        (void)worker_start(free_slot(pool)); /* on failure, the existing threads continue */
    }
    pthread_mutex_unlock(&pool->lock);
}

static void pool_post_after(struct chassis_executor *ex, struct chassis_timer *timer,
                            uint64_t delay_ns)
{
    CHASSIS_PANIC("pool '%s' has no timers", ex->name);
}

static void pool_cancel(struct chassis_executor *ex, struct chassis_timer *timer)
{
    CHASSIS_PANIC("pool '%s' has no timers", ex->name);
}

static void pool_defer(struct chassis_executor *ex, struct chassis_task *task)
{
    CHASSIS_PANIC("pool '%s' has no iterations to defer to", ex->name);
}

static uint64_t pool_now_ns(struct chassis_executor *ex)
{
    return chassis_os_monotonic_ns();
}

static bool pool_is_current(struct chassis_executor *ex)
{
    return current_pool == pool_of(ex);
}

static const struct chassis_executor_ops pool_ops = {
    .post = pool_post,
    .post_after = pool_post_after,
    .cancel = pool_cancel,
    .defer = pool_defer,
    .now_ns = pool_now_ns,
    .is_current = pool_is_current,
};

static uint64_t end_of_idling_ns(void)
{
    return chassis_os_monotonic_ns() + IDLE_MS * CHASSIS_NS_PER_MS;
}

static uint64_t processor_ns(void)
{
    struct timespec used;
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &used);
    return (uint64_t)used.tv_sec * CHASSIS_NS_PER_S + (uint64_t)used.tv_nsec;
}

static unsigned processors(void)
{
    cpu_set_t set;
    return sched_getaffinity(0, sizeof set, &set) == 0 ? (unsigned)CPU_COUNT(&set) : 1;
}

/* On a machine that is busy with others, or under a quota, the process gets less than its processors.
 * More threads would then only take time from the one that receives calls. */
static bool enough_are_runnable(const struct chassis_pool *pool, unsigned wanted)
{
    for (unsigned i = 0; i < pool->n_slots && wanted != 0; i++) {
        pid_t id = atomic_load(&pool->workers[i].id);
        wanted -= id != 0 && chassis_os_thread_is_runnable(id);
    }
    return wanted == 0;
}

/* True if a queued task waits for WAITED_MS while processors are idle. Under the lock. */
static bool thread_is_missing(struct chassis_pool *pool)
{
    uint64_t newest = pool->pushed, since = chassis_os_monotonic_ns(), used = processor_ns();
    pthread_mutex_unlock(&pool->lock);
    const struct timespec pause = {.tv_nsec = WAITED_MS * 1000000L};
    clock_nanosleep(CLOCK_MONOTONIC, 0, &pause, NULL);
    unsigned n = processors();
    uint64_t time = (chassis_os_monotonic_ns() - since) * n;
    used = processor_ns() - used;
    bool helps = used * 100 < time * BUSY_PERCENT && !enough_are_runnable(pool, n);
    atomic_store(&pool->can_grow, helps);
    pthread_mutex_lock(&pool->lock);
    return pool->popped < newest && helps;
}

/* True: this thread becomes a worker. False: it ends for lack of a backlog. Under the lock. */
static bool watch(struct chassis_pool *pool)
{
    bool missing = false, woken = true;
    while (!missing && woken && !pool->stopping) {
        if (pool->queue.n != 0) {
            missing = thread_is_missing(pool);
            continue;
        }
        pool->watcher_sleeps = true;
        woken = chassis_os_cond_wait_until(&pool->backlog, &pool->lock, end_of_idling_ns());
        pool->watcher_sleeps = false;
    }
    pool->watched = false;
    atomic_store(&pool->can_grow, !missing || atomic_load(&pool->n_places) < pool->n_most);
    return missing || pool->stopping;
}

static bool is_spare(const struct chassis_pool *pool)
{
    return pool->n_threads - pool->watched > pool->n_least;
}

/* False if this thread was idle for so long that it may end. Under the lock. */
static bool wait_for_task(struct chassis_pool *pool)
{
    struct idle_worker idle;
    bool spare = is_spare(pool);
    os_parker_init(&idle.parker, OS_PARK_FOR_TASK);
    chassis_list_prepend(&pool->idle, &idle.link);
    pool->n_waiting++;
    pthread_mutex_unlock(&pool->lock);
    bool woken = os_park(&idle.parker, spare ? end_of_idling_ns() : UINT64_MAX);
    pthread_mutex_lock(&pool->lock);
    chassis_list_remove(&idle.link);
    pool->n_waiting--;
    return woken || pool->queue.n != 0 || !is_spare(pool);
}

static void *pool_main(void *data)
{
    struct worker *worker = data;
    struct chassis_pool *pool = worker->pool;
    current_pool = pool;
    current_worker = worker;
    pthread_mutex_lock(&pool->lock);
    bool more = !worker->watches || watch(pool);
    atomic_store(&worker->id, gettid());
    while (more && !worker->replaced) {
        struct chassis_task *task = chassis_queue_pop(&pool->queue);
        if (task != NULL) {
            pool->popped++;
            watch_if_needed(pool);
            pthread_mutex_unlock(&pool->lock);
            chassis_task_run(task);
            pthread_mutex_lock(&pool->lock);
        } else {
            more = !pool->stopping && wait_for_task(pool);
        }
    }
    atomic_store(&worker->id, 0);
    worker->state = WORKER_ENDED;
    if (worker->replaced) {
        pool->n_replaced--;
    } else {
        pool->n_threads--;
        atomic_fetch_sub(&pool->n_places, 1);
    }
    pthread_mutex_unlock(&pool->lock);
    return NULL;
}

bool chassis_os_pool_replace_worker(void)
{
    struct worker *worker = current_worker;
    if (worker == NULL || worker->replaced || worker->pool->n_most == 1) {
        return true;
    }
    struct chassis_pool *pool = worker->pool;
    pthread_mutex_lock(&pool->lock);
    if (!pool->stopping && pool->n_most + pool->n_replaced < pool->n_slots) {
        atomic_fetch_add(&pool->n_places, 1);
        worker->replaced = worker_start(free_slot(pool)) == 0;
    }
    if (worker->replaced) {
        atomic_store(&worker->id, 0);
        atomic_fetch_sub(&pool->n_places, 1);
        pool->n_threads--;
        pool->n_replaced++;
    }
    pthread_mutex_unlock(&pool->lock);
    return worker->replaced;
}

int chassis_os_pool_start(const char *name, unsigned n_threads, struct chassis_pool **ret_pool)
{
    return chassis_os_pool_start_growing(name, n_threads, n_threads, ret_pool);
}

int chassis_os_pool_start_growing(const char *name, unsigned n_least, unsigned n_most,
                                  struct chassis_pool **ret_pool)
{
    CHASSIS_ASSERT(n_least != 0 && n_most >= n_least);
    struct chassis_pool *pool = chassis_base_zalloc(sizeof *pool);
    snprintf(pool->name, sizeof pool->name, "%s", name);
    pool->base.ops = &pool_ops;
    pool->base.name = pool->name;
    pool->n_least = n_least;
    pool->n_most = n_most;
    pool->n_slots = n_most * (1 + REPLACED_PER_WORKER);
    pool->workers = chassis_base_zalloc(pool->n_slots * sizeof *pool->workers);
    chassis_queue_init(&pool->queue);
    pool->lock = (pthread_mutex_t)PTHREAD_ADAPTIVE_MUTEX_INITIALIZER_NP;
    chassis_list_init(&pool->idle);
    pthread_cond_init(&pool->backlog, NULL);
    int rc = 0;
    pthread_mutex_lock(&pool->lock);
    for (unsigned i = 0; i < n_least && rc == 0; i++) {
        atomic_fetch_add(&pool->n_places, 1);
        rc = worker_start(free_slot(pool));
    }
    pthread_mutex_unlock(&pool->lock);
    if (rc != 0) {
        chassis_os_pool_stop(pool);
        return rc;
    }
    *ret_pool = pool;
    return 0;
}

struct chassis_executor *chassis_os_pool_executor(struct chassis_pool *pool)
{
    return &pool->base;
}

bool chassis_os_pool_can_grow(struct chassis_executor *executor)
{
    return executor != NULL && executor->ops == &pool_ops &&
           atomic_load_explicit(&pool_of(executor)->can_grow, memory_order_relaxed);
}

bool chassis_os_is_pool(const struct chassis_executor *executor)
{
    return executor->ops == &pool_ops;
}

bool chassis_os_pool_has_place(struct chassis_executor *executor)
{
    return chassis_os_is_pool(executor) &&
           atomic_load(&pool_of(executor)->n_places) < pool_of(executor)->n_most;
}

bool chassis_os_pool_has_backlog(struct chassis_executor *executor)
{
    struct chassis_pool *pool = pool_of(executor);
    pthread_mutex_lock(&pool->lock);
    bool has_backlog = pool->queue.n > pool->n_waiting;
    pthread_mutex_unlock(&pool->lock);
    return has_backlog;
}

bool chassis_os_pool_enter(struct chassis_executor *executor)
{
    CHASSIS_ASSERT(current_pool == NULL);
    current_pool = take_place(pool_of(executor)) ? pool_of(executor) : NULL;
    return current_pool != NULL;
}

/* A pool that was full may have tasks that wait for this place. */
void chassis_os_pool_leave(struct chassis_executor *executor)
{
    struct chassis_pool *pool = pool_of(executor);
    current_pool = NULL;
    if (atomic_fetch_sub(&pool->n_places, 1) == pool->n_most) {
        pthread_mutex_lock(&pool->lock);
        watch_if_needed(pool);
        pthread_mutex_unlock(&pool->lock);
    }
}

void chassis_os_pool_run_beyond(struct chassis_executor *executor, void (*run)(void))
{
    CHASSIS_ASSERT(current_pool == NULL);
    current_pool = pool_of(executor);
    run();
    current_pool = NULL;
}

unsigned chassis_os_pool_threads(struct chassis_pool *pool)
{
    pthread_mutex_lock(&pool->lock);
    unsigned n = pool->n_threads - pool->watched;
    pthread_mutex_unlock(&pool->lock);
    return n;
}

uint64_t chassis_os_pool_stalled_ns(struct chassis_pool *pool)
{
    pthread_mutex_lock(&pool->lock);
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (pool->queue.n == 0) {
        pool->seen_ns = 0;
    } else if (pool->seen_ns == 0 || pool->seen_popped != pool->popped) {
        pool->seen_ns = now_ns;
        pool->seen_popped = pool->popped;
    }
    uint64_t ns = pool->seen_ns != 0 ? now_ns - pool->seen_ns : 0;
    pthread_mutex_unlock(&pool->lock);
    return ns;
}

void chassis_os_pool_stop(struct chassis_pool *pool)
{
    if (pool == NULL) {
        return;
    }
    struct os_wakeups wakeups = {0};
    pthread_mutex_lock(&pool->lock);
    pool->stopping = true;
    while (unpark_worker(pool, &wakeups)) {
    }
    pthread_mutex_unlock(&pool->lock);
    os_wake_all(&wakeups);
    pthread_cond_broadcast(&pool->backlog);
    for (unsigned i = 0; i < pool->n_slots; i++) {
        pthread_mutex_lock(&pool->lock);
        bool started = pool->workers[i].state != WORKER_NONE;
        pthread_mutex_unlock(&pool->lock);
        if (started) {
            pthread_join(pool->workers[i].thread, NULL);
        }
    }
    CHASSIS_ASSERT(atomic_load(&pool->n_places) == 0);
    pthread_cond_destroy(&pool->backlog);
    pthread_mutex_destroy(&pool->lock);
    free(pool->workers);
    free(pool);
}
