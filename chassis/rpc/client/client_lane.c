/* Attempts of unary calls on the wire: one, or several in a bundle or a packet. */
#include "rpc/client/client_call.h"

#include "os/os.h"
#include "rpc/bundle.h"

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
    if (latest == NULL || !latest->op.in_company ||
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
    if (rpc_client_transport->note_offer != NULL) {
        rpc_client_transport->note_offer(lane->received.call);
    }
    part_over(lane);
}

/* The send has a tag of its own, so that we learn when the headers left. That is usually at once. */
static struct rpc_unary_send prepare_send(struct rpc_lane *lane)
{
    struct rpc_unary *u = lane->u;
    const struct rpc_headers *headers = lane == &u->main ? &u->out.headers : &u->hedge_headers;
    const struct rpc_unary_send s = {
        .call = lane->received.call,
        .send = {.headers = headers->items,
                 .n_headers = headers->n,
                 .message = u->request,
                 .last = true},
        .sent = &lane->send_tag,
        .received = &lane->tag,
    };
    atomic_store(&lane->parts, 2);
    rpc_tag_set(&lane->send_tag, on_sent);
    rpc_tag_set(&lane->tag, on_received);
    return s;
}

/* No call can end before it asks for its answer, so the channel lasts until then. */
static void send_plain(const struct rpc_unary_send *calls, size_t n, struct rpc_channel *channel)
{
    const struct rpc_client_transport *transport = rpc_client_transport;
    int cork = n > 1 && transport->cork != NULL ? transport->cork(channel->channel) : -1;
    for (size_t i = 0; i < n; i++) {
        bool ok;
        if (transport->send(calls[i].call, &calls[i].send, calls[i].sent, &ok)) {
            on_sent(calls[i].sent, ok);
        }
    }
    if (cork >= 0) {
        transport->uncork(cork);
    }
    for (size_t i = 0; i < n; i++) {
        rpc_tag_set(calls[i].received, on_received); /* hands the lane over */
        transport->receive(calls[i].call, RPC_HEADERS | RPC_MESSAGE | RPC_STATUS,
                           calls[i].received);
    }
}

void rpc_lanes_send(struct rpc_lane *const *lanes, size_t n)
{
    struct rpc_channel *channel = lanes[0]->op.channel;
    struct rpc_unary_send calls[RPC_LANES_MAX];
    size_t n_deferred = 0, n_plain = 0;
    for (size_t i = 0; i < n; i++) {
        n_deferred += lanes[i]->op.in_company;
        calls[i] = prepare_send(lanes[i]);
    }
    uint32_t bundled =
        n_deferred >= rpc_bundle_calls_min ? rpc_client_transport->send_bundle(calls, n) : 0;
    for (size_t i = 0; i < n; i++) {
        if ((bundled & 1U << i) == 0) {
            calls[n_plain++] = calls[i];
        }
    }
    send_plain(calls, n_plain, channel);
}
