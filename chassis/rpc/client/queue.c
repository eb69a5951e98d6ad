#include "rpc/client/queue.h"

#include <errno.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/fault.h"
#include "base/threads.h"
#include "os/os.h"

#define THREAD_NAME "cq0"

enum {
    BATCH_MAX = 64,        /* answers that are read before their callers are woken */
    SERIES = 4,            /* calls in a row, after which the queue is lent */
    PAUSE_NS = 1000 * 1000 /* from the end of one to that of the next, at most */
};

static _Thread_local struct rpc_queue *current;

struct rpc_queue *rpc_queue_current(void)
{
    return current;
}

/* ---- lending ---- */

static bool can_lend(void)
{
    return rpc_client_transport->poll_for != NULL;
}

static bool in_series(const struct rpc_queue *queue)
{
    return atomic_load(&queue->series) == SERIES;
}

/* Nobody reads the connections between two calls, so this limits the delay of a stream's message. */
static uint64_t series_end_ns(const struct rpc_queue *queue)
{
    return queue->ended_ns + queue->pause_ns;
}

static void recall_locked(struct rpc_queue *queue)
{
    atomic_store(&queue->series, 0);
    if (queue->holder == RPC_QUEUE_NOBODY) {
        pthread_cond_signal(&queue->recalled);
    }
}

void rpc_queue_recall(struct rpc_queue *queue)
{
    if (atomic_load(&queue->series) != 0) {
        pthread_mutex_lock(&queue->inbox_lock);
        recall_locked(queue);
        pthread_mutex_unlock(&queue->inbox_lock);
    }
}

void rpc_queue_call_begins(struct rpc_queue *queue, bool blocking)
{
    if (!can_lend()) {
        return;
    }
    pthread_mutex_lock(&queue->inbox_lock);
    if (++queue->calls > 1 || !blocking) {
        recall_locked(queue);
    }
    pthread_mutex_unlock(&queue->inbox_lock);
}

void rpc_queue_call_ends(struct rpc_queue *queue, bool blocking)
{
    CHASSIS_ASSERT(current == queue);
    if (!can_lend()) {
        return;
    }
    pthread_mutex_lock(&queue->inbox_lock);
    if (--queue->calls == 0 && blocking) {
        uint64_t now_ns = chassis_os_monotonic_ns();
        unsigned before = now_ns < series_end_ns(queue) ? atomic_load(&queue->series) : 0;
        atomic_store(&queue->series, MIN(before + 1, SERIES));
        queue->ended_ns = now_ns;
    }
    queue->more_may_end = blocking && queue->calls != 0;
    pthread_mutex_unlock(&queue->inbox_lock);
}

bool rpc_queue_borrow(struct rpc_queue *queue)
{
    if (current != NULL || !in_series(queue)) {
        return false;
    }
    pthread_mutex_lock(&queue->inbox_lock);
    bool lent = queue->holder == RPC_QUEUE_NOBODY && in_series(queue);
    if (lent) {
        queue->holder = RPC_QUEUE_CALLER;
        current = queue;
    }
    pthread_mutex_unlock(&queue->inbox_lock);
    return lent;
}

void rpc_queue_poll_for(struct rpc_queue *queue, const struct rpc_tag *tag)
{
    CHASSIS_ASSERT(current == queue);
    rpc_client_transport->poll_for(queue->poller, tag, queue->lent_until_ns);
}

void rpc_queue_give_back(struct rpc_queue *queue)
{
    pthread_mutex_lock(&queue->inbox_lock);
    CHASSIS_ASSERT(current == queue && queue->holder == RPC_QUEUE_CALLER);
    current = NULL;
    queue->holder = RPC_QUEUE_NOBODY;
    if (queue->calls != 0 || queue->deferred.n != 0 || !in_series(queue)) {
        recall_locked(queue);
    }
    pthread_mutex_unlock(&queue->inbox_lock);
}

/* Leaves the queue to the callers while their series lasts, but not beyond `until_ns`. False if it has
 * not. A call that has begun may already be waiting for this thread. */
static bool lend(struct rpc_queue *queue, uint64_t until_ns)
{
    if (!in_series(queue)) {
        return false;
    }
    pthread_mutex_lock(&queue->inbox_lock);
    if (queue->calls != 0) {
        pthread_mutex_unlock(&queue->inbox_lock);
        return false;
    }
    queue->holder = RPC_QUEUE_NOBODY;
    queue->lent_until_ns = until_ns;
    while (in_series(queue) && chassis_os_monotonic_ns() < MIN(series_end_ns(queue), until_ns)) {
        chassis_os_cond_wait_until(&queue->recalled, &queue->inbox_lock,
                                   MIN(series_end_ns(queue), until_ns));
    }
    atomic_store(&queue->series, 0);
    while (queue->holder == RPC_QUEUE_CALLER) {
        pthread_cond_wait(&queue->recalled, &queue->inbox_lock);
    }
    queue->holder = RPC_QUEUE_THREAD;
    pthread_mutex_unlock(&queue->inbox_lock);
    return true;
}

/* ---- tasks ---- */

static void run_tasks(struct chassis_queue *tasks)
{
    struct chassis_task *task;
    while ((task = chassis_queue_pop(tasks)) != NULL) {
        task->run(task);
    }
}

static void on_wake_up(struct rpc_tag *tag, bool ok)
{
    struct rpc_queue *queue = chassis_container_of(tag, struct rpc_queue, wake_up);
    struct chassis_queue tasks;
    pthread_mutex_lock(&queue->inbox_lock);
    queue->woken = false;
    chassis_queue_take_all(&tasks, &queue->inbox);
    pthread_mutex_unlock(&queue->inbox_lock);
    os_wake_all(&queue->callers);
    run_tasks(&tasks);
}

/* True if the caller must post the tag. Under the lock. */
static bool claim_wake_up(struct rpc_queue *queue)
{
    bool first = !queue->woken;
    recall_locked(queue);
    queue->woken = true;
    return first;
}

static void wake_locked(struct rpc_queue *queue)
{
    if (claim_wake_up(queue)) {
        rpc_client_transport->post(queue->poller, &queue->wake_up);
    }
}

void rpc_queue_wake(struct rpc_queue *queue)
{
    pthread_mutex_lock(&queue->inbox_lock);
    wake_locked(queue);
    pthread_mutex_unlock(&queue->inbox_lock);
}

static void queue_post(struct chassis_executor *ex, struct chassis_task *task)
{
    struct rpc_queue *queue = chassis_container_of(ex, struct rpc_queue, executor);
    pthread_mutex_lock(&queue->inbox_lock);
    CHASSIS_ASSERT(!task->queued);
    chassis_queue_push(&queue->inbox, task);
    wake_locked(queue); /* after the unlock the task may run and free the queue */
    pthread_mutex_unlock(&queue->inbox_lock);
}

/* The woken thread usually preempts this one. Under the lock, that would stop every other caller. */
void rpc_queue_post_for_call(struct rpc_queue *queue, struct chassis_task *task)
{
    pthread_mutex_lock(&queue->inbox_lock);
    CHASSIS_ASSERT(!task->queued);
    chassis_queue_push(&queue->inbox, task);
    bool wakes = claim_wake_up(queue);
    pthread_mutex_unlock(&queue->inbox_lock);
    if (wakes) {
        rpc_client_transport->post(queue->poller, &queue->wake_up);
    }
}

static void queue_defer(struct chassis_executor *ex, struct chassis_task *task)
{
    struct rpc_queue *queue = chassis_container_of(ex, struct rpc_queue, executor);
    CHASSIS_ASSERT(current == queue);
    if (!task->queued) {
        chassis_queue_push(&queue->deferred, task);
    }
}

static uint64_t queue_now_ns(struct chassis_executor *ex)
{
    return chassis_os_monotonic_ns();
}

static bool queue_is_current(struct chassis_executor *ex)
{
    return current == chassis_container_of(ex, struct rpc_queue, executor);
}

static const struct chassis_executor_ops queue_ops = {.post = queue_post,
                                                      .defer = queue_defer,
                                                      .now_ns = queue_now_ns,
                                                      .is_current = queue_is_current};

/* ---- the thread ---- */

/* Waits for a tag. While each ends a blocking call it takes those that are ready too, and then wakes
 * the callers together. False after the shutdown. */
static bool poll_batch(struct rpc_queue *queue, uint64_t until_ns)
{
    bool open = true;
    unsigned n = 0;
    do {
        queue->more_may_end = false;
        open = rpc_client_transport->poll(queue->poller, n == 0 ? until_ns : 0);
    } while (queue->more_may_end && queue->callers.n != 0 && ++n < BATCH_MAX);
    os_wake_all(&queue->callers);
    return open;
}

static void *queue_main(void *data)
{
    struct rpc_queue *queue = current = data;
    uint64_t until_ns;
    chassis_os_low_latency();
    do {
        struct chassis_queue tasks;
        chassis_queue_take_all(&tasks, &queue->deferred);
        run_tasks(&tasks);
        until_ns = queue->timers();
        os_wake_all(&queue->callers);
        if (queue->deferred.n != 0 || lend(queue, until_ns)) {
            until_ns = 0;
        }
    } while (poll_batch(queue, until_ns));
    return NULL;
}

int rpc_queue_start(struct rpc_queue *queue, uint64_t (*timers)(void), struct chassis_error *err)
{
    *queue = (struct rpc_queue){.executor = {&queue_ops, "cq"},
                                .poller = rpc_client_transport->poller_new(),
                                .timers = timers,
                                .pause_ns = PAUSE_NS};
    queue->inbox_lock = (pthread_mutex_t)PTHREAD_ADAPTIVE_MUTEX_INITIALIZER_NP;
    pthread_cond_init(&queue->recalled, NULL);
    chassis_queue_init(&queue->inbox);
    chassis_queue_init(&queue->deferred);
    rpc_tag_set(&queue->wake_up, on_wake_up);
    int rc = CHASSIS_FAULT("rpc.thread")
                 ? EAGAIN
                 : chassis_thread_create(&queue->thread, NULL, queue_main, queue);
    if (rc != 0) {
        rpc_client_transport->poller_shutdown(queue->poller);
        while (rpc_client_transport->poll(queue->poller, UINT64_MAX)) {
        }
        rpc_client_transport->poller_free(queue->poller);
        pthread_cond_destroy(&queue->recalled);
        pthread_mutex_destroy(&queue->inbox_lock);
        return chassis_error_code(err, -rc, "start thread '%s'", THREAD_NAME);
    }
    pthread_setname_np(queue->thread, THREAD_NAME);
    return 0;
}

void rpc_queue_stop(struct rpc_queue *queue)
{
    rpc_queue_recall(queue);
    rpc_client_transport->poller_shutdown(queue->poller);
    pthread_join(queue->thread, NULL);
    rpc_client_transport->poller_free(queue->poller);
    pthread_cond_destroy(&queue->recalled);
    pthread_mutex_destroy(&queue->inbox_lock);
}
