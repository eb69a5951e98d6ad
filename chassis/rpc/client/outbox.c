#include "rpc/client/outbox.h"

#include "os/short_tasks.h"
#include "rpc/run_time.h"

enum { LARGE_BYTES = 16 << 10 }; /* such a request fills packets, and would hold up the queue */

static struct {
    pthread_mutex_t lock;
    struct chassis_queue calls;
    atomic_bool sending; /* a second sender would make the core hand its work to a third thread */
} outbox = {.lock = PTHREAD_ADAPTIVE_MUTEX_INITIALIZER_NP, .calls.tail = &outbox.calls.head};

static struct rpc_unary *call_of(struct chassis_task *task)
{
    return chassis_container_of(task, struct rpc_unary, task);
}

/* Sends and removes the calls that have the channel of the first. */
static void send_one_channel(struct rpc_batch *all)
{
    const struct rpc_channel *channel = all->lanes[0]->op.channel;
    struct rpc_lane *taken[RPC_LANES_MAX];
    size_t n_taken = 0, left = 0;
    for (size_t i = 0; i < all->n; i++) {
        if (all->lanes[i]->op.channel == channel) {
            taken[n_taken++] = all->lanes[i];
        } else {
            all->lanes[left++] = all->lanes[i];
        }
    }
    all->n = left;
    rpc_lanes_send(taken, n_taken);
}

void rpc_outbox_send_now(struct chassis_queue *calls)
{
    while (calls->n != 0) {
        struct rpc_batch opened;
        opened.n = 0;
        opened.n_expected = calls->n;
        while (calls->n != 0 && opened.n < RPC_LANES_MAX) {
            struct rpc_unary *u = call_of(chassis_queue_pop(calls));
            if (rpc_unary_open_attempt(u, &opened)) {
                opened.lanes[opened.n++] = &u->main;
            }
        }
        while (opened.n != 0) {
            send_one_channel(&opened);
        }
    }
}

static void flush_outbox(struct chassis_task *task)
{
    struct chassis_queue calls;
    os_linger();
    pthread_mutex_lock(&outbox.lock);
    chassis_queue_take_all(&calls, &outbox.calls);
    atomic_store(&outbox.sending, true);
    pthread_mutex_unlock(&outbox.lock);
    rpc_outbox_send_now(&calls);
    atomic_store(&outbox.sending, false);
}

/* Leaves the calls to the queue. False if no others are about to be sent. */
static bool join_outbox(struct chassis_queue *calls)
{
    static struct chassis_task flush = {.run = flush_outbox};
    pthread_mutex_lock(&outbox.lock);
    bool first = outbox.calls.n == 0;
    bool joins = !first || atomic_load(&outbox.sending) || os_count_waking(OS_PARK_FOR_ANY) != 0;
    while (joins && calls->n != 0) {
        call_of(calls->head)->sent_by_queue = true;
        chassis_queue_push(&outbox.calls, chassis_queue_pop(calls));
    }
    pthread_mutex_unlock(&outbox.lock);
    if (joins && first) {
        rpc_queue_post_for_call(rpc_client_env_queue(), &flush);
    }
    return joins;
}

void rpc_outbox_send(struct chassis_queue *calls)
{
    const struct rpc_payload *request = call_of(calls->head)->request;
    bool held_up_others = chassis_short_tasks_hand_over();
    chassis_os_pool_grow_for_wait();
    bool joined = request != NULL && request->len < LARGE_BYTES && join_outbox(calls);
    if (held_up_others || joined) {
        rpc_keep_method_on_workers(chassis_current());
    }
    if (!joined) {
        rpc_outbox_send_now(calls);
    }
}
