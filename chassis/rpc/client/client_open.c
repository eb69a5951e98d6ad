/* Opens client streams: resolves the target and sends the headers. */
#include "base/assert.h"
#include "os/os.h"
#include "rpc/client/client_call.h"
#include "rpc/client/client_stream.h"

static void stream_start(struct chassis_client_stream *s)
{
    if (s->own == NULL) {
        rpc_attempt_begin(&s->out, &s->attempt, &s->out.headers);
    }
    const struct rpc_client_transport *transport = rpc_client_transport;
    struct rpc_transport_call *call = s->received.call;
    const struct rpc_send headers = {.headers = s->out.headers.items,
                                     .n_headers = s->out.headers.n};
    rpc_tag_set(&s->send_tag, rpc_stream_on_sent);
    rpc_tag_set(&s->read_tag, rpc_stream_on_read);
    rpc_tag_set(&s->status_tag, rpc_stream_on_status);
    transport->receive(call, RPC_STATUS, &s->status_tag);
    transport->send(call, &headers, &s->send_tag, NULL);
    bool apart = s->report_headers != NULL; /* else they come with the first message */
    if (apart) {
        rpc_tag_set(&s->headers_tag, rpc_stream_on_headers);
        transport->receive(call, RPC_HEADERS, &s->headers_tag);
    }
    s->handed_over = true;
    transport->receive(call, apart ? RPC_MESSAGE : RPC_HEADERS | RPC_MESSAGE, &s->read_tag);
}

/* Under the client's lock. */
static int pick(struct chassis_client_stream *s, struct chassis_error *err)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (s->own == NULL) {
        return rpc_client_pick(s->op.client, RPC_IN_TURN, NULL, now_ns, &s->attempt.choice, err);
    }
    s->attempt.choice = (struct rpc_choice){s->own, RPC_IN_TURN, now_ns};
    s->own->refs++;
    return 0;
}

/* Creates the call. While the target is unresolved it returns 0 without one; on_timer retries. */
static int stream_connect(struct chassis_client_stream *s, bool *ret_wait,
                          struct chassis_client_stream **ret_stream, struct chassis_error *err)
{
    struct chassis_client *client = s->op.client;
    struct rpc_transport_call *call = NULL;
    pthread_mutex_lock(&client->lock);
    int rc = client->closed ? chassis_error_set(err, CHASSIS_CANCELLED, "the client is closed")
             : s->op.ending != 0
                 ? chassis_error_set(err, CHASSIS_CANCELLED, "the stream was cancelled")
                 : pick(s, err);
    if (rc == 0) {
        call = rpc_client_op_call(&s->op, s->attempt.choice.endpoint->channel, s->out.path,
                                  s->out.deadline_ns, client->balancer.n > 1);
    }
    *ret_wait = rc == CHASSIS_BUSY;
    if (*ret_wait) {
        rc = rpc_client_wait_resolved(client, &s->op, s->out.deadline_ns, err);
    }
    if (rc == 0 && ret_stream != NULL) {
        *ret_stream = s; /* callbacks may come before the opening function returns */
    }
    pthread_mutex_unlock(&client->lock);
    if (call != NULL) {
        pthread_mutex_lock(&s->lock);
        s->received.call = call;
        pthread_mutex_unlock(&s->lock);
    }
    return rc;
}

void rpc_stream_avoid_endpoint(struct chassis_client_stream *s)
{
    pthread_mutex_lock(&s->op.client->lock);
    if (s->attempt.choice.endpoint != NULL) {
        rpc_ejection_silent(&s->attempt.choice.endpoint->ejection, chassis_os_monotonic_ns());
    }
    pthread_mutex_unlock(&s->op.client->lock);
}

void rpc_stream_peer(struct chassis_client_stream *s, char ret_address[HOST_PORT_SIZE])
{
    struct host_port at;
    ret_address[0] = '\0';
    if (rpc_client_transport->peer(s->received.call, &at)) {
        host_port_join(at.host, at.port, ret_address, HOST_PORT_SIZE);
    }
}

void rpc_stream_may_move(struct chassis_client_stream *s)
{
    pthread_mutex_lock(&s->op.client->lock);
    s->op.of_session = true;
    pthread_mutex_unlock(&s->op.client->lock);
}

bool rpc_stream_was_moved(struct chassis_client_stream *s)
{
    return s->op.moved;
}

/* The end of a stream that never had a call. */
static void stream_fail(struct chassis_client_stream *s)
{
    rpc_client_op_over(&s->op, true);
    pthread_mutex_lock(&s->lock);
    s->local_code = s->error.code;
    rpc_stream_move_send(s, SEND_ENDED);
    rpc_stream_move_read(s, READ_ENDED);
    rpc_stream_move_notice(&s->status_notice, NOTICE_DUE);
    if (s->headers_notice == NOTICE_AWAITED) {
        rpc_stream_move_notice(&s->headers_notice, NOTICE_NONE);
    }
    rpc_stream_drop_queue(s);
    rpc_stream_announce_end(s);
}

/* The client was freed, but the opener has not ended the stream. */
static void let_go(struct chassis_client_stream *s)
{
    pthread_mutex_lock(&s->lock);
    bool held = rpc_stream_is_held(s);
    pthread_mutex_unlock(&s->lock);
    if (held) {
        chassis_log_warn(s->op.client->log, "a stream was neither half-closed nor cancelled",
                         chassis_f_str("method", s->out.path));
        chassis_stream_cancel(s);
    }
}

/* The deadline passed, the resolver reported, or the stream has outlived its client too long. */
static void on_timer(struct chassis_timer *timer)
{
    struct chassis_client_stream *s =
        chassis_container_of(timer, struct chassis_client_stream, op.timer);
    bool wait = false;
    enum rpc_wind_up state = rpc_client_op_check_wind_up(&s->op, s->handed_over);
    if (state == RPC_STUCK) {
        rpc_stream_note_stuck(s, s->op.ending);
    }
    if (state != RPC_NOT_ENDING || rpc_client_op_connect_due(&s->op) || rpc_client_op_due(&s->op)) {
        return;
    }
    if (s->op.kept) {
        let_go(s);
        return;
    }
    int rc = stream_connect(s, &wait, NULL, &s->error);
    if (rc != 0) {
        stream_fail(s);
    } else if (!wait) {
        stream_start(s);
    }
}

static int stream_open(struct chassis_client *client, struct rpc_endpoint *own,
                       const struct chassis_method *method, const char *path,
                       const struct chassis_call_options *options,
                       const struct chassis_stream_handlers *handlers, void *data,
                       struct chassis_client_stream **ret_stream, struct chassis_error *err)
{
    CHASSIS_TRY(rpc_client_use(&client, path, err));
    struct chassis_client_stream *s = chassis_base_zalloc(sizeof *s);
    s->method = method;
    s->handlers = *handlers;
    s->data = data;
    s->own = own;
    s->op.awaited = own == NULL;
    s->holds = (method != NULL && method->kind == CHASSIS_SERVER_STREAM) ||
               (options != NULL && options->closed_after_half_close);
    s->status_notice = NOTICE_AWAITED;
    s->report_headers = options != NULL ? options->on_headers : NULL;
    s->headers_notice = s->report_headers != NULL ? NOTICE_AWAITED : NOTICE_NONE;
    rpc_received_init(&s->received, &s->arena);
    s->queue_end = &s->queue;
    pthread_mutex_init(&s->lock, NULL);
    chassis_arena_init(&s->arena, s->first_block, sizeof s->first_block, 64UL << 20);
    chassis_arena_init(&s->message_arena, NULL, 0, 64UL << 20);
    rpc_client_enter(client, &s->op, on_timer);
    if (own != NULL) {
        pthread_mutex_lock(&client->lock);
        client->own_refs++;
        pthread_mutex_unlock(&client->lock);
    }
    bool wait = false;
    s->out = (struct chassis_outgoing){.op = &s->op,
                                       .arena = &s->arena,
                                       .path = chassis_arena_strdup(&s->arena, path),
                                       .form = RPC_STREAM};
    int rc = rpc_outgoing_begin(&s->out, options, err);
    rc = rc != 0 ? rc : stream_connect(s, &wait, ret_stream, err);
    if (rc != 0) {
        rpc_outgoing_end(&s->out, rc, chassis_view(NULL, 0));
        rpc_stream_free(s);
    } else if (!wait) {
        stream_start(s);
    }
    return rc;
}

TAKES_DEAD_STACK int chassis_stream_open(struct chassis_client *client,
                                         const struct chassis_method *method,
                                         const struct chassis_call_options *options,
                                         const struct chassis_stream_handlers *handlers, void *data,
                                         struct chassis_client_stream **ret_stream,
                                         struct chassis_error *err)
{
    CHASSIS_TRY(rpc_request_check_headers(options, DEAD_STACK(), err));
    return stream_open(client, NULL, method, method->path, options, handlers, data, ret_stream,
                       err);
}

TAKES_DEAD_STACK int chassis_stream_open_path(struct chassis_client *client, const char *path,
                                              const struct chassis_call_options *options,
                                              const struct chassis_stream_handlers *handlers,
                                              void *data, struct chassis_client_stream **ret_stream,
                                              struct chassis_error *err)
{
    CHASSIS_TRY(rpc_request_check_headers(options, DEAD_STACK(), err));
    return stream_open(client, NULL, NULL, path, options, handlers, data, ret_stream, err);
}

int rpc_stream_open_own(struct chassis_client *client, struct rpc_endpoint *endpoint,
                        const struct chassis_method *method,
                        const struct chassis_stream_handlers *handlers, void *data,
                        struct chassis_client_stream **ret_stream)
{
    static const struct chassis_call_options detached = {.detached = true};
    struct chassis_error err = {0};
    return stream_open(client, endpoint, method, method->path, &detached, handlers, data,
                       ret_stream, &err);
}
