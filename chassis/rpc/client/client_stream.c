/* Streams of the three kinds: events, reading, sending. */
#include <stdlib.h>

#include "base/assert.h"
#include "os/os.h"
#include "proto/check.h"
#include "proto/message.h"
#include "rpc/client/client_stream.h"
#include "rpc/relay.h"

enum { QUEUE_MAX = 1 << 20 };

enum event { EVENT_NONE, EVENT_HEADERS, EVENT_MESSAGE, EVENT_WRITABLE, EVENT_CLOSED };

static void read_start(struct chassis_client_stream *s);

void rpc_stream_free(struct chassis_client_stream *s)
{
    struct chassis_client *client = s->op.client;
    bool own = s->own != NULL;
    rpc_client_leave(&s->op);
    grpc_slice_buffer_destroy(&s->queue);
    grpc_slice_buffer_destroy(&s->outgoing.data.raw.slice_buffer);
    grpc_byte_buffer_destroy(s->message);
    rpc_received_clear(&s->received);
    if (s->call != NULL) {
        grpc_call_unref(s->call);
    }
    rpc_outgoing_fini(&s->out);
    chassis_arena_fini(&s->arena);
    chassis_arena_fini(&s->message_arena);
    pthread_mutex_destroy(&s->lock);
    free(s);
    (own ? rpc_client_unref_own : rpc_client_unref)(client);
}

/* ---- events, on the executor ---- */

static void event_closed(struct chassis_client_stream *s)
{
    struct chassis_reply *reply = &s->received.reply;
    rpc_received_keep_status(&s->received);
    if (s->local_code != 0) {
        reply->code = s->local_code;
        reply->text = s->error.text;
    }
    const struct rpc_endpoint *endpoint = s->attempt.choice.endpoint;
    if (endpoint != NULL) {
        reply->endpoint = chassis_arena_strdup(&s->arena, endpoint->address);
        struct rpc_result result = rpc_received_result(&s->received, true);
        reply->not_run = result.never_run && !s->op.moved;
        rpc_received_advise(&s->received,
                            rpc_client_advice(s->op.client, endpoint, &result, &s->arena));
        rpc_attempt_end(&s->out, &s->attempt, &result);
    }
    rpc_outgoing_end(&s->out, reply->code, reply->details);
    if (s->handlers.closed != NULL) {
        s->handlers.closed(s, reply, s->data);
    }
    rpc_stream_free(s);
}

static void event_message(struct chassis_client_stream *s)
{
    struct rpc_bytes bytes;
    ProtobufCMessage *message = NULL;
    int rc = 0;
    rpc_bytes_init(&bytes, s->message);
    if (s->method != NULL && s->method->response != NULL) {
        rc = chassis_message_decode(chassis_message_descriptor(s->method->response), bytes.view,
                                    rpc_client_decode_limits(s->op.client), &s->message_arena,
                                    &message, &s->error);
    }
    if (rc == 0) {
        s->handlers.message(s, message, bytes.view, s->data);
    } else {
        pthread_mutex_lock(&s->lock);
        s->local_code = CHASSIS_INTERNAL;
        pthread_mutex_unlock(&s->lock);
        chassis_error_wrap(&s->error, "message of '%s'", s->method->path);
        chassis_stream_cancel(s);
    }
    rpc_bytes_fini(&bytes);
    chassis_arena_fini(&s->message_arena);
    chassis_arena_init(&s->message_arena, NULL, 0, 64UL << 20);
    if (!s->paused) {
        rpc_stream_resume(s);
    }
}

void rpc_stream_hold(struct chassis_client_stream *s)
{
    s->paused = true;
}

void rpc_stream_resume(struct chassis_client_stream *s)
{
    s->paused = false;
    pthread_mutex_lock(&s->lock);
    grpc_byte_buffer_destroy(s->message);
    s->message = NULL;
    rpc_stream_move_read(s, READ_UNDER_WAY);
    pthread_mutex_unlock(&s->lock);
    read_start(s);
}

static void event_headers(struct chassis_client_stream *s)
{
    size_t n;
    const struct chassis_pair *headers = s->received.reply.all_headers(&s->received.reply, &n);
    s->report_headers(s, headers, n, s->data);
}

/* These and event_next: under the lock. */
static bool has_status(const struct chassis_client_stream *s)
{
    return s->status_notice != NOTICE_AWAITED;
}

static bool message_is_due(const struct chassis_client_stream *s)
{
    return s->read == READ_ARRIVED && s->headers_notice == NOTICE_NONE;
}

static bool can_close(const struct chassis_client_stream *s)
{
    return s->status_notice == NOTICE_DUE && s->headers_notice == NOTICE_NONE &&
           !rpc_stream_is_held(s) && s->read == READ_ENDED &&
           (s->send == SEND_IDLE || s->send == SEND_ENDED);
}

static enum event event_next(struct chassis_client_stream *s)
{
    if (s->headers_notice == NOTICE_DUE) {
        rpc_stream_move_notice(&s->headers_notice, NOTICE_NONE);
        return EVENT_HEADERS;
    }
    if (message_is_due(s)) {
        rpc_stream_move_read(s, READ_HANDLING);
        return EVENT_MESSAGE;
    }
    if (s->writable_notice == NOTICE_DUE) {
        rpc_stream_move_notice(&s->writable_notice, NOTICE_NONE);
        if (!has_status(s) || rpc_stream_is_held(s)) { /* else no send is possible */
            return EVENT_WRITABLE;
        }
    }
    if (can_close(s)) {
        rpc_stream_move_notice(&s->status_notice, NOTICE_NONE);
        return EVENT_CLOSED;
    }
    return EVENT_NONE;
}

static void events_run(struct chassis_client_stream *s)
{
    for (;;) {
        pthread_mutex_lock(&s->lock);
        enum event event = event_next(s);
        if (event == EVENT_NONE) {
            s->task_posted = false;
        }
        pthread_mutex_unlock(&s->lock);
        switch (event) {
        case EVENT_NONE:
            return;
        case EVENT_HEADERS:
            event_headers(s);
            break;
        case EVENT_MESSAGE:
            event_message(s);
            break;
        case EVENT_WRITABLE:
            if (s->handlers.writable != NULL) {
                s->handlers.writable(s, s->data);
            }
            break;
        case EVENT_CLOSED:
            event_closed(s);
            return;
        }
    }
}

static void task_run(struct chassis_task *task)
{
    events_run(chassis_container_of(task, struct chassis_client_stream, task));
}

/* For the caller that has set `task_posted`. */
static void events_start(struct chassis_client_stream *s)
{
    struct chassis_executor *executor = rpc_stream_executor(s);
    if (executor != NULL) {
        s->task.run = task_run;
        chassis_post(executor, &s->task);
    } else {
        events_run(s);
    }
}

void rpc_stream_events_post(struct chassis_client_stream *s)
{
    bool due = s->headers_notice == NOTICE_DUE || message_is_due(s) ||
               s->writable_notice == NOTICE_DUE || can_close(s);
    bool post = due && !s->task_posted;
    s->task_posted = s->task_posted || post;
    pthread_mutex_unlock(&s->lock);
    if (post) {
        events_start(s);
    }
}

/* ---- reading ---- */

void rpc_stream_on_headers(struct rpc_tag *tag, bool ok)
{
    struct chassis_client_stream *s =
        chassis_container_of(tag, struct chassis_client_stream, headers_tag);
    pthread_mutex_lock(&s->lock);
    rpc_stream_move_notice(&s->headers_notice, NOTICE_DUE);
    rpc_stream_events_post(s);
}

void rpc_stream_on_read(struct rpc_tag *tag, bool ok)
{
    struct chassis_client_stream *s =
        chassis_container_of(tag, struct chassis_client_stream, read_tag);
    pthread_mutex_lock(&s->lock);
    s->message = s->incoming;
    s->incoming = NULL;
    rpc_stream_move_read(s, s->message != NULL ? READ_ARRIVED : READ_ENDED);
    rpc_stream_events_post(s);
}

static void read_start(struct chassis_client_stream *s)
{
    grpc_op receive = {.op = GRPC_OP_RECV_MESSAGE, .data.recv_message.recv_message = &s->incoming};
    rpc_tag_set(&s->read_tag, rpc_stream_on_read);
    rpc_start_batch(s->call, &receive, 1, &s->read_tag);
}

void rpc_stream_on_status(struct rpc_tag *tag, bool ok)
{
    struct chassis_client_stream *s =
        chassis_container_of(tag, struct chassis_client_stream, status_tag);
    rpc_client_op_over(&s->op, true);
    pthread_mutex_lock(&s->lock);
    rpc_stream_move_notice(&s->status_notice, NOTICE_DUE);
    if (rpc_stream_is_held(s) && s->writable_notice != NOTICE_DUE) {
        rpc_stream_move_notice(&s->writable_notice, NOTICE_DUE); /* wakes a waiting sender */
    }
    rpc_stream_events_post(s);
}

/* ---- sending ---- */

/* Under the lock. */
static bool batch_is_due(const struct chassis_client_stream *s)
{
    return s->send == SEND_IDLE && !has_status(s) &&
           (s->queue.count != 0 || s->opener == OPENER_HALF_CLOSED);
}

/* Fills `ops` with the next batch. Returns their count, or 0 if none may start. Under the lock. */
static size_t batch_fill(struct chassis_client_stream *s, grpc_op ops[2])
{
    size_t n = 0;
    memset(ops, 0, 2 * sizeof ops[0]);
    if (!batch_is_due(s)) {
        return 0;
    }
    if (s->queue.count != 0) {
        grpc_slice slice = grpc_slice_buffer_take_first(&s->queue);
        s->sending_len = GRPC_SLICE_LENGTH(slice);
        grpc_slice_buffer_add_indexed(&s->outgoing.data.raw.slice_buffer, slice);
        ops[n].op = GRPC_OP_SEND_MESSAGE;
        ops[n].data.send_message.send_message = &s->outgoing;
        ops[n++].flags = s->queue.count != 0 ? GRPC_WRITE_BUFFER_HINT : 0;
    }
    bool last = s->opener == OPENER_HALF_CLOSED && s->queue.count == 0;
    if (last) {
        ops[n++].op = GRPC_OP_SEND_CLOSE_FROM_CLIENT;
    }
    rpc_stream_move_send(s, last ? SEND_LAST : SEND_MESSAGE);
    rpc_tag_set(&s->send_tag, rpc_stream_on_sent);
    return n;
}

/* The batch under way is complete. Under the lock. */
static void sent(struct chassis_client_stream *s, bool ok)
{
    grpc_slice_buffer_reset_and_unref(&s->outgoing.data.raw.slice_buffer);
    s->sending_len = 0;
    rpc_stream_move_send(s, ok && s->send != SEND_LAST ? SEND_IDLE : SEND_ENDED);
    if (s->send == SEND_ENDED || has_status(s)) {
        grpc_slice_buffer_reset_and_unref(&s->queue);
    }
    if (s->writable_notice == NOTICE_AWAITED && s->queue.length * 2 <= QUEUE_MAX) {
        rpc_stream_move_notice(&s->writable_notice, NOTICE_DUE);
    }
}

/* Starts the next batch if possible, and releases the lock. If the client has an executor, a batch
 * that completes at once is handled here. That saves waking the queue. */
static void send_next(struct chassis_client_stream *s)
{
    grpc_op ops[2];
    bool ok, here = rpc_stream_executor(s) != NULL;
    for (;;) {
        size_t n = batch_fill(s, ops);
        if (n == 0) {
            rpc_stream_events_post(s);
            return;
        }
        grpc_call *call = s->call;
        pthread_mutex_unlock(&s->lock);
        if (!rpc_queue_start_batch(here ? rpc_client_env_queue() : NULL, call, ops, n, &s->send_tag,
                                   &ok)) {
            return;
        }
        pthread_mutex_lock(&s->lock);
        sent(s, ok);
    }
}

void rpc_stream_on_sent(struct rpc_tag *tag, bool ok)
{
    struct chassis_client_stream *s =
        chassis_container_of(tag, struct chassis_client_stream, send_tag);
    if (s->send == SEND_HEADERS) { /* nobody changes it while a batch is under way */
        s->received.unsent = !ok;
        rpc_client_op_sent(&s->op);
    }
    pthread_mutex_lock(&s->lock);
    sent(s, ok);
    if (!batch_is_due(s)) {
        rpc_stream_events_post(s);
        return;
    }
    /* A due event must be posted too. The stream cannot close while the next batch is under way. */
    bool due = s->writable_notice == NOTICE_DUE && !s->task_posted;
    if (!due) {
        send_next(s);
        return;
    }
    s->task_posted = true;
    send_next(s);
    events_start(s);
}

static int send_message(struct chassis_client_stream *s, const void *message,
                        struct chassis_view encoded)
{
    grpc_slice slice = rpc_slice_of(message, encoded);
    int rc = 0;
    pthread_mutex_lock(&s->lock);
    size_t queued = s->queue.length + s->sending_len;
    if (s->send == SEND_ENDED || has_status(s) || s->opener != OPENER_OPEN) {
        rc = CHASSIS_CANCELLED;
    } else if (queued != 0 && queued + GRPC_SLICE_LENGTH(slice) > QUEUE_MAX) {
        if (s->writable_notice == NOTICE_NONE) {
            rpc_stream_move_notice(&s->writable_notice, NOTICE_AWAITED);
        }
        rc = CHASSIS_RESOURCE_EXHAUSTED;
    }
    if (rc != 0) {
        pthread_mutex_unlock(&s->lock);
        grpc_slice_unref(slice);
        return rc;
    }
    grpc_slice_buffer_add_indexed(&s->queue, slice);
    send_next(s);
    return 0;
}

int chassis_stream_send(struct chassis_client_stream *stream, const void *message)
{
    CHASSIS_ASSERT(message != NULL);
    struct chassis_error err;
    if (chassis_message_check(message, &err) != 0) {
        pthread_mutex_lock(&stream->lock);
        if (stream->local_code == 0) { /* `closed` tells, also if the result is ignored */
            stream->local_code =
                chassis_error_set(&stream->error, CHASSIS_INVALID_ARGUMENT, "request of '%s': %s",
                                  stream->out.path, err.text);
        }
        pthread_mutex_unlock(&stream->lock);
        rpc_client_op_cancel(&stream->op);
        return CHASSIS_CANCELLED;
    }
    return send_message(stream, message, chassis_view(NULL, 0));
}

int chassis_stream_send_bytes(struct chassis_client_stream *stream, struct chassis_view encoded)
{
    return send_message(stream, NULL, encoded);
}

void chassis_stream_half_close(struct chassis_client_stream *stream)
{
    pthread_mutex_lock(&stream->lock);
    if (stream->opener == OPENER_OPEN) {
        rpc_stream_move_opener(stream, OPENER_HALF_CLOSED);
    }
    send_next(stream);
}

void chassis_stream_cancel(struct chassis_client_stream *stream)
{
    pthread_mutex_lock(&stream->lock);
    bool over = rpc_stream_is_held(stream) && has_status(stream);
    rpc_stream_move_opener(stream, OPENER_CANCELLED);
    if (over) {
        rpc_stream_events_post(stream);
        return;
    }
    pthread_mutex_unlock(&stream->lock);
    rpc_client_op_cancel(&stream->op);
}
