/* Completion queues, their tags and threads; a queue is an executor, too.
 *
 * Invariants: a tag is embedded in the object it is about and stands for one batch at a time.
 * Threads: tags run on the thread that has the lock `owner`. Mostly that is the queue's own. While it
 * waits it may be one that dispatches to the queue. During a caller-runs task it may be the backup poller.
 */
#ifndef CHASSIS_RPC_QUEUE_H
#define CHASSIS_RPC_QUEUE_H

#include <grpc/grpc.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include <chassis/error.h>
#include <chassis/executor.h>

#include "os/queue.h"
#include "os/backup_poller.h"

struct rpc_tag;
typedef void (*rpc_tag_fn)(struct rpc_tag *tag, bool ok);

/* A hand-over inside gRPC is invisible to a race checker: `run` is stored (release) just before a
 * batch is started and loaded (acquire) by the queue's thread, which makes it visible. */
struct rpc_tag {
    _Atomic(rpc_tag_fn) run;
    struct rpc_tag *next; /* completed, and set aside */
    bool ok;
};

static inline void rpc_tag_set(struct rpc_tag *tag, rpc_tag_fn run)
{
    atomic_store_explicit(&tag->run, run, memory_order_release);
}

/* The executor runs tasks between tags. It supports post, dispatch, defer, now and is_current. */
struct rpc_queue {
    struct chassis_executor executor;
    /* Held by the queue's thread except while it waits. A dispatching thread may take it then. */
    pthread_mutex_t owner;
    uint64_t until_ns; /* how long its thread waits at most */
    struct chassis_task *dispatched;
    struct rpc_tag dispatch_tag;
    pthread_mutex_t inbox_lock; /* guards the two below */
    struct chassis_queue inbox;
    bool woken;
    grpc_channel *lame;
    grpc_call *wake_up; /* never started: an empty batch on it posts its tag at once */
    struct rpc_tag wake_up_tag;
    struct rpc_tag *handed, **handed_last; /* completed on other threads; under inbox_lock */
    grpc_completion_queue *cq;
    pthread_t thread;
    bool running;
    uint64_t (*timers)(void);            /* returns the next due time; may be NULL */
    struct chassis_queue deferred;       /* to run when the iteration is over; under `owner` */
    struct rpc_tag *aside, **aside_last; /* completed tags to run next; under `owner` */
    unsigned in_a_row;                   /* tags run since the last wait; under `owner` */
    struct chassis_backup_poller backup_poller;
};

void rpc_queue_init(struct rpc_queue *queue);
/* -errno when the machine has no thread left. */
int rpc_queue_start(struct rpc_queue *queue, const char *name, struct chassis_error *err);
/* Nothing may be started on the queue any more; waits until every tag has run. */
void rpc_queue_fini(struct rpc_queue *queue);
/* For the backup poller: enter takes the queue over, step waits for one iteration and runs it,
 * leave gives the queue back. False: the queue has ended. */
void rpc_queue_enter(struct rpc_queue *queue);
bool rpc_queue_step(struct rpc_queue *queue, uint64_t until_ns);
void rpc_queue_leave(struct rpc_queue *queue);
/* The queue that this thread is running, or NULL. */
struct rpc_queue *rpc_queue_current(void);
/* Ends the wait of the queue's thread, which then looks at its timers. Any thread. */
void rpc_queue_wake(struct rpc_queue *queue);

/* Start a batch from another thread. True: it is complete already and its `run` will not be called,
 * so that the queue's thread is not woken. On a queue's thread, or with NULL, always false. */
bool rpc_queue_start_batch(struct rpc_queue *queue, grpc_call *call, const grpc_op *ops, size_t n,
                           struct rpc_tag *tag, bool *ret_ok);

#endif
