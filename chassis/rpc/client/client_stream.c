/* Streams of the three kinds: events, reading, sending. */
#include <stdlib.h>

#include "base/assert.h"
#include "os/os.h"
#include "proto/check.h"
#include "proto/message.h"
#include "rpc/client/client_stream.h"

enum { QUEUE_MAX = 1 << 20 };

enum event { EVENT_NONE, EVENT_HEADERS, EVENT_MESSAGE, EVENT_WRITABLE, EVENT_CLOSED };

static void read_start(struct chassis_client_stream *s);

void rpc_stream_free(struct chassis_client_stream *s)
{
    struct chassis_client *client = s->op.client;
    rpc_client_leave(&s->op);
    grpc_slice_buffer_destroy(&s->queue);
    grpc_slice_buffer_destroy(&s->outgoing.data.raw.slice_buffer);
    free(s->path);
    grpc_byte_buffer_destroy(s->message);
    rpc_received_clear(&s->received);
    if (s->call != NULL) {
        grpc_call_unref(s->call);
    }
    rpc_metadata_fini(s->headers.items, s->headers.n);
    chassis_arena_fini(&s->arena);
    chassis_arena_fini(&s->message_arena);
    pthread_mutex_destroy(&s->lock);
    free(s);
    rpc_client_unref(client);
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
    if (s->endpoint != NULL) {
        reply->endpoint = chassis_arena_strdup(&s->arena, s->endpoint->address);
        struct rpc_result result = rpc_received_result(&s->received, true);
        reply->not_run = result.never_run;
        rpc_received_advise(&s->received,
                            rpc_client_advice(s->op.client, s->endpoint, &result, &s->arena));
        rpc_client_report(s->op.client, s->endpoint, &result);
    }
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
    pthread_mutex_lock(&s->lock);
    grpc_byte_buffer_destroy(s->message);
    s->message = NULL;
    pthread_mutex_unlock(&s->lock);
    read_start(s);
}

static void event_headers(struct chassis_client_stream *s)
{
    size_t n;
    const struct chassis_pair *headers = s->received.reply.all_headers(&s->received.reply, &n);
    s->report_headers(s, headers, n, s->data);
}

/* Under the lock. */
static bool can_close(const struct chassis_client_stream *s)
{
    return s->status_done && !s->held && !s->reading && !s->sending && !s->headers_wait &&
           s->message == NULL && !s->closed;
}

/* The next event that is due. Under the lock. */
static enum event event_next(struct chassis_client_stream *s)
{
    if (s->have_headers) {
        s->have_headers = s->headers_wait = false;
        return EVENT_HEADERS;
    }
    if (s->have_message && !s->headers_wait) {
        s->have_message = false;
        return EVENT_MESSAGE;
    }
    if (s->have_writable) {
        s->have_writable = false;
        if (!s->status_done || s->held) { /* else no send is possible */
            return EVENT_WRITABLE;
        }
    }
    if (can_close(s)) {
        s->closed = true;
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
    struct chassis_executor *executor = s->op.client->executor;
    if (executor != NULL) {
        s->task.run = task_run;
        chassis_post(executor, &s->task);
    } else {
        events_run(s);
    }
}

void rpc_stream_events_post(struct chassis_client_stream *s)
{
    bool due = s->have_headers || (s->have_message && !s->headers_wait) || s->have_writable ||
               can_close(s);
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
    s->have_headers = true;
    rpc_stream_events_post(s);
}

void rpc_stream_on_read(struct rpc_tag *tag, bool ok)
{
    struct chassis_client_stream *s =
        chassis_container_of(tag, struct chassis_client_stream, read_tag);
    pthread_mutex_lock(&s->lock);
    s->reading = false;
    s->message = s->incoming;
    s->incoming = NULL;
    s->read_ended = s->message == NULL;
    s->have_message = s->message != NULL;
    rpc_stream_events_post(s);
}

static void read_start(struct chassis_client_stream *s)
{
    pthread_mutex_lock(&s->lock);
    bool go = !s->reading && !s->read_ended;
    s->reading = s->reading || go;
    pthread_mutex_unlock(&s->lock);
    if (!go) {
        return;
    }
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
    s->status_done = true;
    s->have_writable = s->have_writable || s->held; /* wakes a waiting sender */
    s->broken = true;
    rpc_stream_events_post(s);
}

/* ---- sending ---- */

/* Fills `ops` with the next batch. Returns their count, or 0 if none may start. Under the lock. */
static size_t batch_fill(struct chassis_client_stream *s, grpc_op ops[2])
{
    size_t n = 0;
    memset(ops, 0, 2 * sizeof ops[0]);
    if (s->sending || s->broken || (s->queue.count == 0 && (!s->half_close || s->half_closed))) {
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
    if (s->half_close && s->queue.count == 0) {
        ops[n++].op = GRPC_OP_SEND_CLOSE_FROM_CLIENT;
        s->half_closed = true;
    }
    s->sending = true;
    rpc_tag_set(&s->send_tag, rpc_stream_on_sent);
    return n;
}

/* The batch under way is complete. Under the lock. */
static void sent(struct chassis_client_stream *s, bool ok)
{
    grpc_slice_buffer_reset_and_unref(&s->outgoing.data.raw.slice_buffer);
    s->sending = false;
    s->sending_len = 0;
    s->broken = s->broken || !ok;
    if (s->broken) {
        grpc_slice_buffer_reset_and_unref(&s->queue);
    }
    if (s->want_writable && s->queue.length * 2 <= QUEUE_MAX) {
        s->want_writable = false;
        s->have_writable = true;
    }
}

/* Starts the next batch if possible, and releases the lock. If the client has an executor, a batch
 * that completes at once is handled here. That saves waking the queue. */
static void send_next(struct chassis_client_stream *s)
{
    grpc_op ops[2];
    bool ok, here = s->op.client->executor != NULL;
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
    if (!s->headers_sent) { /* touched here only */
        s->headers_sent = true;
        s->received.unsent = !ok;
        rpc_client_op_sent(&s->op);
    }
    pthread_mutex_lock(&s->lock);
    sent(s, ok);
    bool more = !s->broken && (s->queue.count != 0 || (s->half_close && !s->half_closed));
    if (!more) {
        rpc_stream_events_post(s);
        return;
    }
    /* A due event must be posted too. The stream cannot close while the next batch is under way. */
    bool due = s->have_writable && !s->task_posted;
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
    if (s->broken || s->half_close || s->cancelled) {
        rc = CHASSIS_CANCELLED;
    } else if (queued != 0 && queued + GRPC_SLICE_LENGTH(slice) > QUEUE_MAX) {
        s->want_writable = true;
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
            stream->local_code = chassis_error_set(&stream->error, CHASSIS_INVALID_ARGUMENT,
                                                   "request of '%s': %s", stream->path, err.text);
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
    stream->half_close = true;
    bool over = stream->held && stream->status_done;
    stream->held = false;
    if (over) {
        rpc_stream_events_post(stream);
    } else {
        send_next(stream);
    }
}

void chassis_stream_cancel(struct chassis_client_stream *stream)
{
    pthread_mutex_lock(&stream->lock);
    stream->cancelled = true;
    bool over = stream->held && stream->status_done;
    stream->held = false;
    if (over) {
        rpc_stream_events_post(stream);
        return;
    }
    pthread_mutex_unlock(&stream->lock);
    rpc_client_op_cancel(&stream->op);
}
