/* Runs the author's handlers. Any thread may end a call, even while a handler runs. `closed` waits
 * for that handler, so that it can free what the others use. */
#include "rpc/call_impl.h"
#include "websocket/internal.h"

/* The call is not made the current one, or the queries and calls of `closed` would be cancelled. */
static void run_closed(struct chassis_task *task)
{
    struct websocket *ws = chassis_container_of(task, struct websocket, closed);
    pthread_mutex_t *entered = http_route_enter(ws->x);
    ws->route->closed(ws->call, ws->close_code);
    http_route_leave(entered);
    chassis_call_unref(ws->call);
}

static struct chassis_executor *select_executor(const struct http_exchange *x)
{
    const struct chassis_server_options *o = chassis_server_limits(x->http->options.server);
    if (x->rpc->runs_on == CHASSIS_ON_QUEUE) {
        return x->home->executor;
    }
    return x->rpc->runs_on == CHASSIS_ON_LOOP ? o->loop : o->workers;
}

/* Under the lock. */
static void post_closed_if_due(struct websocket *ws)
{
    if (!ws->ended || ws->handlers == WS_RUNNING) {
        return;
    }
    CHASSIS_ASSERT(ws->handlers != WS_DONE);
    if (ws->handlers == WS_IDLE && ws->route->closed != NULL) {
        chassis_call_ref(ws->call);
        ws->closed.run = run_closed;
        chassis_post(select_executor(ws->x), &ws->closed);
    }
    ws->handlers = WS_DONE;
}

void ws_end_handlers(struct websocket *ws)
{
    pthread_mutex_lock(&ws->x->mutex);
    ws->ended = true;
    post_closed_if_due(ws);
    pthread_mutex_unlock(&ws->x->mutex);
}

/* False if the call has ended meanwhile. */
static bool enter_handler(struct websocket *ws)
{
    pthread_mutex_lock(&ws->x->mutex);
    CHASSIS_ASSERT(ws->handlers != WS_RUNNING);
    bool may_run = ws->handlers != WS_DONE;
    if (may_run) {
        ws->handlers = WS_RUNNING;
    }
    pthread_mutex_unlock(&ws->x->mutex);
    return may_run;
}

/* Ends a call that has lost a header, because no handler needs to end a socket. */
static void leave_handler(struct websocket *ws)
{
    if (ws->call->has_lost_header) {
        rpc_call_fail_once(ws->call, atomic_load(&ws->call->bad_answer));
    }
    pthread_mutex_lock(&ws->x->mutex);
    CHASSIS_ASSERT(ws->handlers == WS_RUNNING);
    ws->handlers = WS_IDLE;
    post_closed_if_due(ws);
    pthread_mutex_unlock(&ws->x->mutex);
}

static void on_drain(struct chassis_call *call, void *data)
{
    struct websocket *ws = data;
    pthread_mutex_lock(&ws->x->mutex);
    ws->must_drain = true;
    http_wake(ws->x);
    pthread_mutex_unlock(&ws->x->mutex);
}

void ws_handle_open(struct chassis_call *call, const struct chassis_http_request *request)
{
    struct websocket *ws = ws_of_call(call);
    if (!enter_handler(ws)) {
        return;
    }
    chassis_call_on_drain(call, on_drain, ws);
    if (ws->route->open != NULL) {
        ws->route->open(call, request);
    }
    leave_handler(ws);
}

void ws_handle_message(struct chassis_call *call, struct chassis_view data)
{
    struct websocket *ws = ws_of_call(call);
    if (enter_handler(ws)) {
        ws->route->message(call, (struct chassis_websocket_message){data, ws->is_binary});
        leave_handler(ws);
    }
}

void ws_handle_end(struct chassis_call *call)
{
    const struct websocket *ws = ws_of_call(call);
    if (ws->fault == NULL) {
        rpc_call_end_once(call, 0, "");
    } else if (ws->close_code == WS_TOO_BIG || ws->close_code == WS_TRY_AGAIN_LATER) {
        rpc_call_end_once(call, CHASSIS_RESOURCE_EXHAUSTED, ws->fault);
    } else {
        rpc_call_end_once(call, CHASSIS_INVALID_ARGUMENT, ws->fault);
    }
}
