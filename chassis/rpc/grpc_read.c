/* The messages that the client of a gRPC call sends. */
#include "rpc/grpc_call.h"
#include "rpc/interceptors.h"

static void deliver(struct rpc_grpc_call *g, grpc_byte_buffer *payload)
{
    struct rpc_bytes bytes;
    rpc_bytes_init(&bytes, payload);
    chassis_call_deliver(g->core, bytes.view);
    rpc_bytes_fini(&bytes);
    grpc_byte_buffer_destroy(payload);
}

/* With the code that gRPC's list of status codes gives for the case. */
static void refuse(struct rpc_grpc_call *g, int code, const char *what)
{
    struct chassis_error err;
    chassis_error_set(&err, code, "call of '%s' %s", g->core->method->method->path, what);
    chassis_call_reject(g->core, &err);
}

/* False if no read may start. */
static bool read_start(struct rpc_grpc_call *g)
{
    pthread_mutex_lock(&g->lock);
    bool go = !g->reading && !g->status_sent && !g->released;
    g->reading = g->reading || go;
    pthread_mutex_unlock(&g->lock);
    if (go) {
        grpc_op receive = {.op = GRPC_OP_RECV_MESSAGE, .data.recv_message = {&g->incoming}};
        rpc_start_batch(g->call, &receive, 1, &g->read_tag);
    }
    return go;
}

/* The message that was read, else NULL. `ret_end`: the client has sent its last one. */
static grpc_byte_buffer *read_done(struct rpc_grpc_call *g, bool ok, bool *ret_end)
{
    pthread_mutex_lock(&g->lock);
    grpc_byte_buffer *buffer = g->incoming;
    g->incoming = NULL;
    g->reading = false;
    bool alive = !g->broken && (ok || !g->cancelled);
    pthread_mutex_unlock(&g->lock);
    *ret_end = buffer == NULL && alive && !grpc_call_failed_before_recv_message(g->call);
    return buffer;
}

/* ---- the one message of a unary call: it waits for the end of the request ---- */

static void after_request(struct rpc_grpc_call *g, bool ok)
{
    bool end;
    grpc_byte_buffer *second = read_done(g, ok, &end), *request = g->request;
    g->request = NULL;
    chassis_call_unsent(g->core, 0);
    if (end) {
        deliver(g, request);
        return;
    }
    refuse(g, second != NULL ? CHASSIS_UNIMPLEMENTED : CHASSIS_CANCELLED,
           second != NULL ? "carries more than one request message"
                          : "was cancelled before its request had ended");
    grpc_byte_buffer_destroy(request);
    grpc_byte_buffer_destroy(second);
}

/* False if the call has ended, or ends now because the request does not fit. */
static bool admits(struct rpc_grpc_call *g, size_t bytes)
{
    struct chassis_error err;
    if (chassis_call_ended(g->core)) {
        return false;
    }
    if (rpc_intercept_bytes(g->core, bytes, &err) != 0) {
        chassis_call_reject(g->core, &err);
        return false;
    }
    chassis_server_unreserve(g->core->server, bytes);
    return true;
}

/* A request that waits counts like an unread answer: its call is cut off when memory is short. */
static void await_end(struct rpc_grpc_call *g, grpc_byte_buffer *request)
{
    size_t bytes = grpc_byte_buffer_length(request);
    bool ok;
    if (!admits(g, bytes) || !read_start(g)) {
        grpc_byte_buffer_destroy(request);
        return;
    }
    g->request = request;
    if (rpc_queue_take(g->cq, &g->read_tag, &ok)) { /* as a rule the end came with the message */
        after_request(g, ok);
    } else {
        chassis_call_unsent(g->core, bytes);
    }
}

/* ---- any message ---- */

void rpc_grpc_take_payload(struct rpc_grpc_call *g, grpc_byte_buffer *payload)
{
    if (payload == NULL) {
        chassis_call_deliver_end(g->core);
    } else if (rpc_message_lacks_encoding(g->call, payload)) {
        refuse(g, CHASSIS_INTERNAL, "has a message marked as compressed, but no grpc-encoding");
        grpc_byte_buffer_destroy(payload);
    } else if (g->core->method->method->kind == CHASSIS_UNARY) {
        await_end(g, payload);
    } else {
        deliver(g, payload);
    }
}

/* The call may end meanwhile, but is released on this thread only. */
void rpc_grpc_on_read(struct rpc_tag *tag, bool ok)
{
    struct rpc_grpc_call *g = chassis_container_of(tag, struct rpc_grpc_call, read_tag);
    bool end = false;
    grpc_byte_buffer *buffer = g->request == NULL ? read_done(g, ok, &end) : NULL;
    if (buffer != NULL) {
        bool unary = g->core->method->method->kind == CHASSIS_UNARY;
        rpc_inflow_message(g->listener, g->call, unary ? NULL : &g->inflow);
    }
    rpc_grpc_cork(g);
    if (g->request != NULL && g->core->method->runs_on == CHASSIS_ON_QUEUE) {
        rpc_shed_thread_resume(g->core);
        after_request(g, ok);
        rpc_shed_thread_caught_up();
    } else if (g->request != NULL) {
        after_request(g, ok);
    } else if (buffer != NULL || end) {
        rpc_grpc_take_payload(g, buffer);
    } else if (!rpc_client_streams(g->core)) { /* no handler will end it */
        struct chassis_error err;
        chassis_error_set(&err, CHASSIS_CANCELLED, "the client went before its request was there");
        chassis_call_reject(g->core, &err);
    }
    rpc_grpc_uncork(g);
    rpc_grpc_release_if_done(g);
}

void rpc_grpc_read(struct chassis_call *call)
{
    read_start(chassis_call_transport(call));
}
