/* Deadline and cancellation of a client call or stream.
 *
 *   waits ──call──▶ under way ──sent──▶ sent ──over──▶ ended (a stream stays until it is released)
 *     ▲                 │ end: waits for the headers     │
 *     └── the next attempt ──────────────────────────────┘
 *
 * gRPC 1.51 resets a stream even before its headers are written. To a server, the reset of an
 * unknown stream is a connection error, which ends all calls (RFC 9113, 5.1). So this file enforces
 * the deadline, and a cancellation waits until the headers are sent.
 */
#include "base/fault.h"
#include "os/os.h"
#include "rpc/client/client_impl.h"
#include "rpc/transport.h"

enum {
    HEADERS_MS = 1000,   /* longest wait for the headers to be sent */
    ABANDONED_MS = 5000, /* longest wait for an opener after its client was freed */
};

static uint64_t after_ms(uint64_t ms)
{
    return chassis_os_monotonic_ns() + ms * CHASSIS_NS_PER_MS;
}

void rpc_client_enter(struct chassis_client *client, struct rpc_client_op *op,
                      chassis_timer_fn resume)
{
    op->client = client;
    op->timer.run = resume;
    pthread_mutex_lock(&client->lock);
    client->refs++;
    op->id = ++client->last_id;
    chassis_list_append(&client->active, &op->link);
    rpc_budget_call(&client->retries);
    rpc_budget_call(&client->hedges);
    pthread_mutex_unlock(&client->lock);
}

void rpc_client_leave(struct rpc_client_op *op)
{
    pthread_mutex_lock(&op->client->lock);
    chassis_list_remove(&op->link);
    pthread_mutex_unlock(&op->client->lock);
    rpc_timer_stop(&op->timer); /* nothing can restart it now */
}

int rpc_client_wait_resolved(struct chassis_client *client, struct rpc_client_op *op,
                             uint64_t deadline_ns, struct chassis_error *err)
{
    if (deadline_ns <= chassis_os_monotonic_ns()) {
        return chassis_error_set(err, CHASSIS_DEADLINE_EXCEEDED,
                                 "'%s' was not resolved before the deadline", client->target);
    }
    op->unresolved = true;
    rpc_timer_start(&op->timer, deadline_ns);
    return 0;
}

/* ---- the end; under the client's lock ---- */

static void end_now(struct rpc_client_op *op)
{
    grpc_call_cancel_with_status(
        op->call, op->ending,
        op->ending == GRPC_STATUS_DEADLINE_EXCEEDED ? "Deadline Exceeded" : "CANCELLED", NULL);
}

/* Without a connection the headers are not on their way. */
bool rpc_client_op_may_reset(const struct rpc_client_op *op)
{
    return op->sent || grpc_channel_check_connectivity_state(op->channel, 0) != GRPC_CHANNEL_READY;
}

void rpc_client_op_end(struct rpc_client_op *op, grpc_status_code status)
{
    if (op->ending != GRPC_STATUS_OK || op->kept) {
        return;
    }
    op->ending = status;
    if (op->call == NULL) {
        rpc_timer_expire(&op->timer);
    } else if (rpc_client_op_may_reset(op)) {
        end_now(op);
    } else {
        rpc_timer_start(&op->timer, after_ms(HEADERS_MS));
    }
}

/* Nothing else uses that connection any more, so the headers are not waited for. */
void rpc_client_op_move(struct rpc_client_op *op)
{
    if (op->ending == GRPC_STATUS_OK && !op->moved) {
        op->moved = true;
        grpc_call_cancel_with_status(op->call, GRPC_STATUS_UNAVAILABLE,
                                     "its cluster has lost this node, or has a new leader", NULL);
    }
}

static void cancel(struct rpc_client_op *op)
{
    rpc_client_op_end(op, GRPC_STATUS_CANCELLED);
    if (op->beside != NULL) {
        rpc_client_op_end(op->beside, GRPC_STATUS_CANCELLED);
    }
}

/* The opener may be about to release the stream. */
static void wait_abandoned(struct rpc_client_op *op)
{
    bool at_once = CHASSIS_FAULT("rpc.client.abandoned");
    rpc_timer_start(&op->timer, after_ms(at_once ? 0 : ABANDONED_MS));
}

void rpc_client_op_close(struct rpc_client_op *op)
{
    op->cancelled = true;
    if (op->kept) {
        wait_abandoned(op);
    } else {
        cancel(op);
    }
}

/* ---- progress ---- */

grpc_call *rpc_client_op_call(struct rpc_client_op *op, struct rpc_channel *channel,
                              const char *path, uint64_t deadline_ns)
{
    grpc_slice method = grpc_slice_from_copied_string(path);
    op->call = grpc_channel_create_call(channel->channel, NULL, GRPC_PROPAGATE_DEFAULTS,
                                        rpc_client_env_queue()->cq, method, NULL,
                                        gpr_inf_future(GPR_CLOCK_MONOTONIC), NULL);
    grpc_slice_unref(method);
    op->channel = channel->channel;
    op->sent = op->moved = false;
    if (deadline_ns != UINT64_MAX) {
        rpc_timer_start(&op->timer, deadline_ns);
    }
    return op->call;
}

void rpc_client_op_sent(struct rpc_client_op *op)
{
    pthread_mutex_lock(&op->client->lock);
    op->sent = true;
    if (op->ending != GRPC_STATUS_OK && op->call != NULL) {
        end_now(op);
    }
    pthread_mutex_unlock(&op->client->lock);
}

void rpc_client_op_cancel(struct rpc_client_op *op)
{
    pthread_mutex_lock(&op->client->lock);
    cancel(op);
    pthread_mutex_unlock(&op->client->lock);
}

void chassis_client_cancel(struct chassis_client *client, uint64_t id)
{
    pthread_mutex_lock(&client->lock);
    chassis_list_foreach (it, &client->active) {
        struct rpc_client_op *op = chassis_list_entry(it, struct rpc_client_op, link);
        if (op->id == id) {
            cancel(op);
            break;
        }
    }
    pthread_mutex_unlock(&client->lock);
}

bool rpc_client_op_due(struct rpc_client_op *op)
{
    pthread_mutex_lock(&op->client->lock);
    bool under_way = op->call != NULL;
    if (under_way && op->ending == GRPC_STATUS_OK) {
        rpc_client_op_end(op, GRPC_STATUS_DEADLINE_EXCEEDED);
    } else if (under_way) {
        end_now(op);
    }
    pthread_mutex_unlock(&op->client->lock);
    return under_way;
}

grpc_status_code rpc_client_op_over(struct rpc_client_op *op, bool kept)
{
    pthread_mutex_lock(&op->client->lock);
    rpc_timer_stop(&op->timer); /* on the queue's thread: does not wait */
    op->call = NULL;
    op->kept = kept;
    if (kept && op->cancelled) {
        wait_abandoned(op);
    }
    grpc_status_code ending = op->ending;
    pthread_mutex_unlock(&op->client->lock);
    return ending;
}
