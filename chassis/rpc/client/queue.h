/* The clients' thread. It runs the tags that the transport completes, timers and tasks.
 *
 * A blocking call wakes two threads: this one, which reads the answer, and then the caller. So while
 * short blocking calls follow each other and nothing else happens, the thread lends the queue to their
 * callers, which read their answers themselves.
 *
 *     THREAD ──a series of calls──▶ NOBODY ◀──borrow, give back──▶ CALLER
 *        ▲──── recalled, a timer, or 1 ms since a call ended ───╯
 *
 * Invariants: one thread has the queue at a time. A caller runs only the tag of its own call.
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

enum rpc_queue_holder { RPC_QUEUE_THREAD, RPC_QUEUE_NOBODY, RPC_QUEUE_CALLER };

struct rpc_queue {
    struct chassis_executor executor; /* supports post, defer, now and is_current */
    struct rpc_poller *poller;
    uint64_t (*timers)(void);   /* runs the due ones, and returns the next due time */
    pthread_mutex_t inbox_lock; /* guards all up to `recalled` */
    struct chassis_queue inbox;
    bool woken;
    enum rpc_queue_holder holder;
    unsigned calls;         /* unary ones that have not ended */
    atomic_uint series;     /* blocking calls in a row; may be read without the lock */
    uint64_t ended_ns;      /* of the latest of them */
    uint64_t pause_ns;      /* after which the series is over; tests lengthen it */
    uint64_t lent_until_ns; /* when the next timer is due */
    pthread_cond_t recalled;
    struct rpc_tag wake_up;
    struct chassis_queue deferred; /* to run before the next wait; the queue's thread only */
    struct os_wakeups callers;     /* to wake before it */
    bool more_may_end;             /* the latest tag has ended a blocking call, and others remain */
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
/* A cheaper post, for the caller of a blocking call: that keeps the queue alive. */
void rpc_queue_post_for_call(struct rpc_queue *queue, struct chassis_task *task);

/* Around each unary call. The first on any thread, the second on the queue. */
void rpc_queue_call_begins(struct rpc_queue *queue, bool blocking);
void rpc_queue_call_ends(struct rpc_queue *queue, bool blocking);
/* Something other than a blocking call needs the queue, so its thread takes it back. Any thread. */
void rpc_queue_recall(struct rpc_queue *queue);
/* For the caller of a blocking call. True: it is the queue until it gives it back. */
bool rpc_queue_borrow(struct rpc_queue *queue);
/* Waits for the tag and runs it, unless another tag or a timer comes first. */
void rpc_queue_poll_for(struct rpc_queue *queue, const struct rpc_tag *tag);
void rpc_queue_give_back(struct rpc_queue *queue);

#endif
