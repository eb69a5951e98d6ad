#include "rpc/client/queue.h"

#include <errno.h>

#include "base/assert.h"
#include "base/fault.h"
#include "base/threads.h"
#include "os/os.h"

#define THREAD_NAME "cq0"

enum { BATCH_MAX = 64 }; /* answers that are read before their callers are woken */

static _Thread_local struct rpc_queue *current;

struct rpc_queue *rpc_queue_current(void)
{
    return current;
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

static void wake_locked(struct rpc_queue *queue)
{
    if (!queue->woken) {
        queue->woken = true;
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
        if (queue->deferred.n != 0) {
            until_ns = 0;
        }
    } while (poll_batch(queue, until_ns));
    return NULL;
}

int rpc_queue_start(struct rpc_queue *queue, uint64_t (*timers)(void), struct chassis_error *err)
{
    *queue = (struct rpc_queue){.executor = {&queue_ops, "cq"},
                                .poller = rpc_client_transport->poller_new(),
                                .timers = timers};
    queue->inbox_lock = (pthread_mutex_t)PTHREAD_ADAPTIVE_MUTEX_INITIALIZER_NP;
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
        pthread_mutex_destroy(&queue->inbox_lock);
        return chassis_error_code(err, -rc, "start thread '%s'", THREAD_NAME);
    }
    pthread_setname_np(queue->thread, THREAD_NAME);
    return 0;
}

void rpc_queue_stop(struct rpc_queue *queue)
{
    rpc_client_transport->poller_shutdown(queue->poller);
    pthread_join(queue->thread, NULL);
    rpc_client_transport->poller_free(queue->poller);
    pthread_mutex_destroy(&queue->inbox_lock);
}
