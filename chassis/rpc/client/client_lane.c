/* Attempts of unary calls on the wire: by the transport, or on a line. */
#include "rpc/client/client_call.h"

#include "base/assert.h"
#include "os/os.h"

enum {
    STUCK_BYTES_MAX = 16 << 20, /* at one endpoint */
    ATTEMPT_BYTES = 16 << 10,   /* about what an attempt holds besides its request */
};

void rpc_lane_init(struct rpc_lane *lane, struct rpc_unary *u, void (*on_over)(struct rpc_lane *))
{
    lane->on_over = on_over;
    lane->u = u;
    lane->op.awaited = true;
    rpc_received_init(&lane->received, &u->arena);
}

/* The calls of a fan-out are spread, because their caller waits for the slowest. */
bool rpc_lane_follow_batch(struct rpc_lane *own, const struct rpc_batch *batch, uint64_t now_ns)
{
    const struct rpc_lane *latest = NULL;
    size_t n_there = 0;
    if (batch == NULL || own->op.client->balancer.n < 2 || own->u->waiter->is_fanout) {
        return false;
    }
    for (size_t i = batch->n; i-- > 0;) {
        const struct rpc_lane *lane = batch->lanes[i];
        latest = latest == NULL && lane->op.client == own->op.client ? lane : latest;
        n_there +=
            latest != NULL && lane->attempt.choice.endpoint == latest->attempt.choice.endpoint;
    }
    if (latest == NULL ||
        !rpc_balancer_follow(&latest->attempt.choice, n_there, now_ns, &own->attempt.choice)) {
        return false;
    }
    own->attempt.choice.endpoint->refs++;
    return true;
}

void rpc_lane_count_stuck(struct rpc_lane *lane, bool is_stuck)
{
    size_t bytes = is_stuck ? lane->u->request->len + ATTEMPT_BYTES : 0;
    if (bytes != lane->stuck_bytes) {
        pthread_mutex_lock(&lane->op.client->lock);
        lane->attempt.choice.endpoint->stuck_bytes += bytes - lane->stuck_bytes;
        pthread_mutex_unlock(&lane->op.client->lock);
        lane->stuck_bytes = bytes;
    }
}

/* False if no other is in use. The full one goes out of use, at the latest the second time. */
static bool choose_other_endpoint(struct rpc_lane *lane, struct chassis_error *err)
{
    struct chassis_client *client = lane->op.client;
    struct rpc_choice *choice = &lane->attempt.choice;
    struct rpc_endpoint *full = choice->endpoint;
    uint64_t now_ns = choice->at_ns;
    rpc_balancer_learn(&client->balancer, choice, RPC_UNREACHABLE, now_ns);
    choice->endpoint = NULL;
    bool has_other = rpc_balancer_has_other(&client->balancer, full, now_ns);
    if (has_other) {
        rpc_client_pick(client, rpc_client_way(client), full, now_ns, choice, NULL);
    } else {
        chassis_error_set(err, CHASSIS_UNAVAILABLE, "the connection to %s takes no more requests",
                          full->address);
    }
    rpc_endpoint_unref(full);
    return has_other;
}

int rpc_lane_find_room(struct rpc_lane *lane, struct chassis_error *err)
{
    while (lane->attempt.choice.endpoint->stuck_bytes >= STUCK_BYTES_MAX) {
        if (!choose_other_endpoint(lane, err)) {
            return CHASSIS_UNAVAILABLE;
        }
    }
    return 0;
}

static void part_over(struct rpc_lane *lane)
{
    if (atomic_fetch_sub(&lane->parts, 1) == 1) {
        rpc_lane_count_stuck(lane, false);
        lane->on_over(lane);
    }
}

static void on_sent(struct rpc_tag *tag, bool ok)
{
    struct rpc_lane *lane = chassis_container_of(tag, struct rpc_lane, send_tag);
    lane->received.unsent = !ok;
    rpc_client_op_sent(&lane->op);
    part_over(lane);
}

static void on_received(struct rpc_tag *tag, bool ok)
{
    struct rpc_lane *lane = chassis_container_of(tag, struct rpc_lane, tag);
    if (!rpc_lane_is_on_line(lane)) {
        rpc_channel_note_offer(lane->op.channel, lane->received.call);
    }
    part_over(lane);
}

static struct rpc_send describe_request(const struct rpc_lane *lane)
{
    const struct rpc_unary *u = lane->u;
    const struct rpc_headers *headers = lane == &u->main ? &u->out.headers : &u->hedge_headers;
    return (struct rpc_send){
        .headers = headers->items, .n_headers = headers->n, .message = u->request, .last = true};
}

void rpc_lane_open(struct rpc_lane *lane, struct rpc_reader *reader, uint64_t due_ns,
                   bool has_other)
{
    struct rpc_channel *channel = lane->attempt.choice.endpoint->channel;
    const struct chassis_outgoing *out = &lane->u->out;
    struct rpc_transport_call *call =
        reader != NULL && lane->attempt.kind == RPC_FIRST_ATTEMPT && rpc_channel_has_lines(channel)
            ? rpc_lines->call_new(channel->lines, &reader->lines, out->headers.items,
                                  out->headers.n)
            : NULL;
    if (call != NULL) {
        rpc_client_op_call_on_line(&lane->op, channel, call, due_ns);
    } else {
        call = rpc_client_op_call(&lane->op, channel, out->path, due_ns, has_other);
    }
    lane->received.call = call;
    lane->received.transport = lane->op.transport;
}

/* The send has a tag of its own, so that we learn when the headers left. That is usually at once. */
void rpc_lane_send(struct rpc_lane *lane)
{
    const struct rpc_send send = describe_request(lane);
    struct rpc_transport_call *call = lane->received.call;
    bool ok;
    atomic_store(&lane->parts, 2);
    rpc_tag_set(&lane->send_tag, on_sent);
    if (rpc_client_transport->send(call, &send, &lane->send_tag, &ok)) {
        on_sent(&lane->send_tag, ok);
    }
    rpc_tag_set(&lane->tag, on_received); /* hands the lane over */
    rpc_client_transport->receive(call, RPC_HEADERS | RPC_MESSAGE | RPC_STATUS, &lane->tag);
}

/* ---- on a line ---- */

bool rpc_lane_is_on_line(const struct rpc_lane *lane)
{
    return lane->received.transport != rpc_client_transport;
}

/* The reader ends a call that has succeeded. Retries, hedges and windows belong to the queue. */
static void on_over_on_line(void *owner, bool unsent)
{
    struct rpc_lane *lane = owner;
    chassis_list_remove(&lane->of_reader);
    lane->received.unsent = unsent;
    if (lane->received.transport->status(lane->received.call).code == 0 &&
        lane->u->window == NULL && rpc_client_op_claim(&lane->op)) {
        part_over(lane);
        return;
    }
    lane->reader = NULL;
    rpc_tag_set(&lane->tag, on_received);
    rpc_client_transport->post(rpc_client_env_queue()->poller, &lane->tag);
}

void rpc_reader_init(struct rpc_reader *reader)
{
    *reader = (struct rpc_reader){.lines.on_over = on_over_on_line};
    chassis_list_init(&reader->lanes);
}

void rpc_lane_send_on_line(struct rpc_lane *lane, struct rpc_reader *reader)
{
    const struct chassis_outgoing *out = &lane->u->out;
    CHASSIS_ASSERT(lane->reader == NULL);
    lane->reader = reader;
    chassis_list_append(&reader->lanes, &lane->of_reader);
    atomic_store(&lane->parts, 1);
    rpc_lines->send(
        lane->received.call,
        &(struct rpc_line_request){out->path, describe_request(lane), out->deadline_ns, lane});
}
