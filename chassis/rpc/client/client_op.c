/* Deadline and cancellation of a client call or stream.
 *
 *   waits ──call──▶ under way ──sent──▶ sent ──over──▶ ended (a stream stays until it is released)
 *     ▲                 │ end: waits for the headers     │
 *     └── the next attempt ──────────────────────────────┘
 *
 * gRPC 1.51 resets a stream even before its headers are written. To a server, the reset of an
 * unknown stream is a connection error, which ends all calls (RFC 9113, 5.1). So this file enforces
 * the deadline, and a cancellation waits until the headers are sent.
 * A cancelled call also lasts until its connection has taken all that was being written, which can take
 * seconds. The caller waits for neither: see rpc_client_op_check_wind_up.
 */
#include "base/fault.h"
#include "os/os.h"
#include "rpc/client/client_impl.h"
#include "rpc/transport.h"

enum {
    CONNECT_MS = 2000,   /* longest wait for a connection, if there is another endpoint */
    HEADERS_MS = 1000,   /* longest wait for the headers to be sent */
    WIND_UP_MS = 20,     /* longest wait of a caller for an attempt that was ended */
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
    op->transport->cancel(op->call, op->ending, rpc_ending_text(op->ending));
}

/* Without a connection the headers are not on their way. */
bool rpc_client_op_may_reset(const struct rpc_client_op *op)
{
    return op->sent || !rpc_client_transport->is_connected(op->channel->channel);
}

void rpc_client_op_end(struct rpc_client_op *op, int code)
{
    if (op->ending != 0 || op->kept) {
        return;
    }
    op->ending = code;
    if (op->call == NULL) {
        rpc_timer_expire(&op->timer);
        return;
    }
    bool may_reset = rpc_client_op_may_reset(op);
    if (may_reset) {
        end_now(op);
    }
    op->winding_up = op->awaited;
    if (op->winding_up || !may_reset) {
        rpc_timer_start(&op->timer, after_ms(op->winding_up ? WIND_UP_MS : HEADERS_MS));
    }
}

/* Nothing else uses that connection any more, so the headers are not waited for. */
void rpc_client_op_move(struct rpc_client_op *op)
{
    if (op->ending == 0 && !op->moved) {
        op->moved = true;
        op->transport->cancel(op->call, CHASSIS_UNAVAILABLE,
                              "its cluster has lost this node, or has a new leader");
    }
}

static void cancel(struct rpc_client_op *op)
{
    rpc_client_op_end(op, CHASSIS_CANCELLED);
    if (op->beside != NULL) {
        rpc_client_op_end(op->beside, CHASSIS_CANCELLED);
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

void rpc_client_op_set_due(struct rpc_client_op *op, uint64_t due_ns)
{
    op->due_ns = due_ns;
    if (MIN(due_ns, op->leave_ns) != UINT64_MAX) {
        rpc_timer_start(&op->timer, MIN(due_ns, op->leave_ns));
    }
}

struct rpc_transport_call *rpc_client_op_call(struct rpc_client_op *op, struct rpc_channel *channel,
                                              const char *path, uint64_t due_ns, bool has_other)
{
    uint64_t connecting_ns = 0;
    op->transport = rpc_client_transport;
    op->call = op->transport->call_new(channel->channel, path, &connecting_ns);
    op->channel = channel;
    op->sent = op->moved = false;
    op->leave_ns = has_other && connecting_ns != 0 ? connecting_ns + CONNECT_MS * CHASSIS_NS_PER_MS
                                                   : UINT64_MAX;
    rpc_client_op_set_due(op, due_ns);
    // cppcheck-suppress returnDanglingLifetime ; the call keeps no pointer to connecting_ns
    return op->call;
}

/* A line has its connection, and can reset a call at any time. */
void rpc_client_op_call_on_line(struct rpc_client_op *op, struct rpc_channel *channel,
                                struct rpc_transport_call *call, uint64_t due_ns)
{
    op->transport = &rpc_lines->calls;
    op->call = call;
    op->channel = channel;
    op->sent = true;
    op->moved = false;
    op->leave_ns = UINT64_MAX;
    rpc_client_op_set_due(op, due_ns);
}

/* Ends a call that still has no connection, so that another endpoint is tried. The channel goes on
 * connecting: a distant server needs longer than a fail-over may take. */
bool rpc_client_op_connect_due(struct rpc_client_op *op)
{
    const struct rpc_client_transport *transport = rpc_client_transport;
    pthread_mutex_lock(&op->client->lock);
    bool due = op->call != NULL && op->ending == 0 && op->leave_ns < op->due_ns;
    if (due) {
        op->leave_ns = UINT64_MAX;
        rpc_client_op_set_due(op, op->due_ns);
    }
    if (due && !op->sent && !transport->is_connected(op->channel->channel)) {
        transport->cancel(op->call, CHASSIS_UNAVAILABLE, "failed to connect within 2 s");
        /* If the connection came just now, the request may be on its way. */
        op->moved = op->moved || transport->is_connected(op->channel->channel);
    }
    pthread_mutex_unlock(&op->client->lock);
    return due;
}

void rpc_client_op_sent(struct rpc_client_op *op)
{
    pthread_mutex_lock(&op->client->lock);
    op->sent = true;
    if (op->ending != 0 && op->call != NULL) {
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
    if (rpc_client_use(&client, "", NULL) != 0) {
        return;
    }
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

enum rpc_wind_up rpc_client_op_check_wind_up(struct rpc_client_op *op, bool handed_over)
{
    enum rpc_wind_up state = RPC_NOT_ENDING;
    pthread_mutex_lock(&op->client->lock);
    if (op->call != NULL && op->winding_up) {
        state = handed_over ? RPC_STUCK : RPC_NOT_HANDED_OVER;
        op->winding_up = !handed_over;
        rpc_timer_start(&op->timer, after_ms(handed_over ? HEADERS_MS : WIND_UP_MS));
    }
    pthread_mutex_unlock(&op->client->lock);
    return state;
}

bool rpc_client_op_due(struct rpc_client_op *op)
{
    pthread_mutex_lock(&op->client->lock);
    bool under_way = op->call != NULL;
    if (under_way && op->ending == 0) {
        rpc_client_op_end(op, CHASSIS_DEADLINE_EXCEEDED);
    } else if (under_way) {
        end_now(op);
    }
    pthread_mutex_unlock(&op->client->lock);
    return under_way;
}

bool rpc_client_op_claim(struct rpc_client_op *op)
{
    rpc_timer_stop(&op->timer);
    pthread_mutex_lock(&op->client->lock);
    bool is_claimed = op->ending == 0 && op->beside == NULL;
    if (is_claimed) {
        op->call = NULL; /* so nothing starts the timer again */
    }
    pthread_mutex_unlock(&op->client->lock);
    return is_claimed;
}

int rpc_client_op_over(struct rpc_client_op *op, bool kept)
{
    pthread_mutex_lock(&op->client->lock);
    rpc_timer_stop(&op->timer); /* it is not running, or on this thread */
    op->call = NULL;
    op->winding_up = false;
    op->kept = kept;
    if (kept && op->cancelled) {
        wait_abandoned(op);
    }
    int ending = op->ending;
    pthread_mutex_unlock(&op->client->lock);
    return ending;
}
