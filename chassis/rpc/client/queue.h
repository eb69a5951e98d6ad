/* The clients' thread. It runs the tags that the transport completes, timers and tasks.
 *
 * Threads: as marked.
 */
#ifndef CHASSIS_RPC_CLIENT_QUEUE_H
#define CHASSIS_RPC_CLIENT_QUEUE_H

#include <pthread.h>

#include <chassis/error.h>
#include <chassis/executor.h>

#include "os/park.h"
#include "os/queue.h"
#include "rpc/client/transport.h"

struct rpc_queue {
    struct chassis_executor executor; /* supports post, defer, now and is_current */
    struct rpc_poller *poller;
    uint64_t (*timers)(void);   /* runs the due ones, and returns the next due time */
    pthread_mutex_t inbox_lock; /* guards the next two */
    struct chassis_queue inbox;
    bool woken;
    struct rpc_tag wake_up;
    struct chassis_queue deferred; /* to run before the next wait; the queue's thread only */
    struct os_wakeups callers;     /* to wake before it */
    bool more_may_end; /* the latest tag has ended a blocking call, and others may be ready */
    pthread_t thread;
};

/* -errno when the machine has no thread left. */
int rpc_queue_start(struct rpc_queue *queue, uint64_t (*timers)(void), struct chassis_error *err);
/* Nothing may be started on the queue any more. Waits until every tag has run; on another thread. */
void rpc_queue_stop(struct rpc_queue *queue);
/* The queue that this thread is running, or NULL. */
struct rpc_queue *rpc_queue_current(void);
/* Ends the wait of the queue's thread, which then looks at its timers. Any thread. */
void rpc_queue_wake(struct rpc_queue *queue);

#endif
