/* One attempt of a unary call on the wire. */
#include "rpc/client/client_call.h"

void rpc_lane_init(struct rpc_lane *lane, struct rpc_unary *u)
{
    lane->u = u;
    rpc_received_init(&lane->received, &u->arena);
}

void rpc_lane_clear(struct rpc_lane *lane)
{
    rpc_received_clear(&lane->received);
    grpc_byte_buffer_destroy(lane->response);
    lane->response = NULL;
    if (lane->call != NULL) {
        grpc_call_unref(lane->call);
    }
    lane->call = NULL;
}

static void part_over(struct rpc_lane *lane)
{
    if (atomic_fetch_sub(&lane->parts, 1) == 1) {
        rpc_unary_attempt_over(lane);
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

/* Two batches, so that we learn when the headers were sent. That is usually at once. */
void rpc_lane_send(struct rpc_lane *lane, struct rpc_headers *headers)
{
    bool ok;
    grpc_byte_buffer *message = grpc_raw_byte_buffer_create(&lane->u->request, 1);
    const grpc_op send[] = {
        {.op = GRPC_OP_SEND_INITIAL_METADATA,
         .data.send_initial_metadata = {.count = headers->n, .metadata = headers->items}},
        {.op = GRPC_OP_SEND_MESSAGE, .data.send_message = {message}},
        {.op = GRPC_OP_SEND_CLOSE_FROM_CLIENT},
    };
    atomic_store(&lane->parts, 2);
    rpc_tag_set(&lane->send_tag, on_sent);
    if (rpc_queue_start_batch(rpc_client_env_queue(), lane->call, send, 3, &lane->send_tag, &ok)) {
        on_sent(&lane->send_tag, ok);
    }
    const grpc_op receive[] = {
        {.op = GRPC_OP_RECV_INITIAL_METADATA,
         .data.recv_initial_metadata = {&lane->received.initial}},
        {.op = GRPC_OP_RECV_MESSAGE, .data.recv_message = {&lane->response}},
        rpc_received_status_op(&lane->received),
    };
    grpc_call *call = lane->call;
    rpc_tag_set(&lane->tag, on_received); /* hands the lane over */
    rpc_start_batch(call, receive, 3, &lane->tag);
    grpc_byte_buffer_destroy(message);
}
