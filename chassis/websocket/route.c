/* A WebSocket as an HTTP route, and the operations in which its call differs from a route's. */
#include "websocket/route.h"

#include "proto/check.h"
#include "rpc/call_impl.h"
#include "runtime/internal.h"
#include "websocket/internal.h"

#define ONLY_MESSAGES "a WebSocket answers with chassis_websocket_send"

enum { PING_INTERVAL_MS = 30000 };

/* Carries the kind of a message through chassis_call_send_bytes, which waits for room. */
static _Thread_local bool sends_text;

TAKES_DEAD_STACK int chassis_websocket_send(struct chassis_call *call,
                                            struct chassis_websocket_message message)
{
    CHASSIS_TRY(message_check_bytes(message.data, DEAD_STACK(), __func__, NULL));
    CHASSIS_TRY(ws_validate_message(message));
    sends_text = !message.binary;
    int rc = chassis_call_send_bytes(ws_of_call(call)->call, message.data);
    sends_text = false;
    return rc;
}

void chassis_websocket_close(struct chassis_call *call, unsigned code, const char *reason)
{
    struct websocket *ws = ws_of_call(call);
    ws_accept(ws);
    ws_queue_close(ws, ws_is_valid_code(code) ? code : WS_INTERNAL_ERROR,
                   reason != NULL ? reason : "");
}

/* ---- the transport ---- */

static void op_send_headers(struct chassis_call *call)
{
    ws_accept(ws_of_call(call));
}

/* The first read follows the handler `open`. Most reads need not wake the home. */
static void op_read(struct chassis_call *call)
{
    struct websocket *ws = ws_of_call(call);
    ws_accept(ws);
    pthread_mutex_lock(&ws->x->mutex);
    ws->x->wants_piece = true;
    if (ws->awaits_call || ws->must_drain) {
        http_wake_unless_here(ws->x);
    }
    pthread_mutex_unlock(&ws->x->mutex);
}

static int op_send(struct chassis_call *call, const void *message, struct chassis_view encoded)
{
    struct websocket *ws = ws_of_call(call);
    if (message != NULL) {
        rpc_call_refuse_answer(call, &(struct chassis_error){.text = ONLY_MESSAGES});
        chassis_websocket_close(call, WS_INTERNAL_ERROR, ONLY_MESSAGES);
        return CHASSIS_INTERNAL;
    }
    ws_accept(ws);
    struct ws_frame *frame = ws_frame_new(sends_text ? WS_TEXT : WS_BINARY, encoded, 1);
    int rc = ws_queue_message(ws, frame, false);
    ws_frame_unref(frame);
    return rc;
}

static size_t op_queued(const struct chassis_call *call)
{
    struct websocket *ws = ws_of_call(call);
    pthread_mutex_lock(&ws->x->mutex);
    size_t bytes = ws->queue.bytes;
    pthread_mutex_unlock(&ws->x->mutex);
    return bytes;
}

static int op_encode(struct chassis_call *call, const struct chassis_outcome *outcome,
                     struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_INTERNAL, ONLY_MESSAGES);
}

static unsigned select_close_code(int status)
{
    if (status == 0) {
        return WS_NORMAL;
    }
    if (status == CHASSIS_SHUTTING_DOWN) {
        return WS_GOING_AWAY;
    }
    unsigned http_status = connect_http_status(status);
    if (http_status == 429 || http_status == 503) {
        return WS_TRY_AGAIN_LATER;
    }
    return http_status < 500 ? WS_POLICY_VIOLATION : WS_INTERNAL_ERROR;
}

static void op_end(struct chassis_call *call, const struct chassis_outcome *outcome)
{
    struct websocket *ws = ws_of_call(call);
    if (outcome->code == 0) {
        ws_accept(ws);
    }
    ws_queue_close(ws, select_close_code(outcome->code), outcome->text);
    ws_end_handlers(ws);
    http_ops_route.end(call, outcome);
}

static struct chassis_executor *op_executor(const struct chassis_call *call)
{
    return ws_of_call(call)->x->home->executor;
}

static void op_freed(void *transport)
{
    const struct http_exchange *x = transport;
    free(x->upgrade_state);
    http_ops_route.freed(transport);
}

static struct chassis_transport_ops make_ops(void)
{
    struct chassis_transport_ops ops = http_ops_route;
    ops.name = "websocket";
    ops.send_headers = op_send_headers;
    ops.read = op_read;
    ops.short_messages = true;
    ops.send = op_send;
    ops.queued = op_queued;
    ops.encode = op_encode;
    ops.encode_checks = false;
    ops.end = op_end;
    ops.executor = op_executor;
    ops.freed = op_freed;
    return ops;
}

/* ---- the route ---- */

struct chassis_http_route ws_make_http_route(const struct chassis_websocket_route *route,
                                             struct chassis_arena *arena)
{
    struct ws_route *r = chassis_arena_alloc(arena, sizeof *r);
    r->options = *route;
    if (route->ping_interval_ms == 0) {
        r->options.ping_interval_ms = PING_INTERVAL_MS;
    }
    r->upgrade = (struct http_upgrade){.ops = make_ops(),
                                       .data = route->data,
                                       .check = ws_check_handshake,
                                       .attach = ws_attach,
                                       .add_headers = ws_add_handshake_headers,
                                       .step = ws_step,
                                       .detach = ws_detach};
    return (struct chassis_http_route){
        .method = http_upgrade_method,
        .path = route->path,
        .access = route->access,
        .scope = route->scope,
        .lasting = true,
        .body_bytes_max = route->message_bytes_max,
        .data = &r->upgrade,
        .runs_on = route->runs_on,
        .state_bytes = route->state_bytes,
        .open = ws_handle_open,
        .piece = ws_handle_message,
        .end = ws_handle_end,
    };
}

void chassis_with_websocket(struct chassis *c, const struct chassis_websocket_route *route)
{
    struct chassis_http_route plain = ws_make_http_route(route, &c->route_memory);
    chassis_with_http_route(c, &plain);
}
