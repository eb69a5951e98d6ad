/* One attempt of a unary call on the wire. */
#include "rpc/client/client_call.h"

void rpc_lane_init(struct rpc_lane *lane, struct rpc_unary *u, void (*on_over)(struct rpc_lane *))
{
    lane->on_over = on_over;
    lane->u = u;
    lane->op.awaited = true;
    rpc_received_init(&lane->received, &u->arena);
}

static void part_over(struct rpc_lane *lane)
{
    if (atomic_fetch_sub(&lane->parts, 1) == 1) {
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
    part_over(chassis_container_of(tag, struct rpc_lane, tag));
}

/* The send has a tag of its own, so that we learn when the headers left. That is usually at once. */
void rpc_lane_send(struct rpc_lane *lane, struct rpc_headers *headers)
{
    struct rpc_transport_call *call = lane->received.call;
    const struct rpc_send send = {.headers = headers->items,
                                  .n_headers = headers->n,
                                  .message = lane->u->request,
                                  .last = true};
    bool ok;
    atomic_store(&lane->parts, 2);
    rpc_tag_set(&lane->send_tag, on_sent);
    if (rpc_client_transport->send(call, &send, &lane->send_tag, &ok)) {
        on_sent(&lane->send_tag, ok);
    }
}

void rpc_lane_receive(struct rpc_lane *lane)
{
    struct rpc_transport_call *call = lane->received.call;
    rpc_tag_set(&lane->tag, on_received); /* hands the lane over */
    rpc_client_transport->receive(call, RPC_HEADERS | RPC_MESSAGE | RPC_STATUS, &lane->tag);
}
