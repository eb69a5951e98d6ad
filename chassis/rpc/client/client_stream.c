/* Streams of the three kinds: events, reading, sending. */
#include <stdlib.h>

#include "base/assert.h"
#include "os/os.h"
#include "proto/check.h"
#include "proto/message.h"
#include "rpc/client/client_call.h"
#include "rpc/client/client_stream.h"
#include "rpc/relay.h"

enum { QUEUE_MAX = 1 << 20 };

enum event { EVENT_NONE, EVENT_HEADERS, EVENT_MESSAGE, EVENT_WRITABLE, EVENT_STUCK, EVENT_CLOSED };

static void read_start(struct chassis_client_stream *s);

/* The queue is not empty. */
static struct rpc_payload *queue_take(struct chassis_client_stream *s)
{
    struct rpc_payload *first = s->queue;
    s->queue = first->next;
    s->queue_bytes -= first->len;
    if (s->queue == NULL) {
        s->queue_end = &s->queue;
    }
    return first;
}

void rpc_stream_drop_queue(struct chassis_client_stream *s)
{
    while (s->queue != NULL) {
        rpc_payload_unref(queue_take(s));
    }
}

void rpc_stream_free(struct chassis_client_stream *s)
{
    struct chassis_client *client = s->op.client;
    bool own = s->own != NULL;
    rpc_client_leave(&s->op);
    rpc_stream_drop_queue(s);
    rpc_received_clear(&s->received);
    rpc_outgoing_fini(&s->out);
    chassis_arena_fini(&s->arena);
    chassis_arena_fini(&s->message_arena);
    pthread_mutex_destroy(&s->lock);
    free(s);
    (own ? rpc_client_unref_own : rpc_client_unref)(client);
}

/* ---- events, on the executor ---- */

static void report_end(struct chassis_client_stream *s, const struct chassis_reply *reply)
{
    if (reply->code != 0) {
        rpc_log_failure(&s->out, reply);
    }
    rpc_outgoing_end(&s->out, reply->code, reply->details);
    if (s->handlers.closed != NULL) {
        s->handlers.closed(s, reply, s->data);
    }
}

/* The reply is an empty one, because the transport may still write to the stream's. */
static void event_stuck(struct chassis_client_stream *s)
{
    struct rpc_received empty = {0};
    rpc_received_init(&empty, &s->arena);
    empty.reply.endpoint = s->attempt.choice.endpoint->address;
    empty.reply.code = s->local_code != 0 ? s->local_code : s->stuck_code;
    empty.reply.text = s->local_code != 0 ? s->error.text : rpc_ending_text(s->stuck_code);
    report_end(s, &empty.reply);
    s->handlers = (struct chassis_stream_handlers){0};
    s->report_headers = NULL;
    s->method = NULL;
}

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
    if (!s->closed_early) {
        report_end(s, reply);
    }
    rpc_stream_free(s);
}

static void event_message(struct chassis_client_stream *s)
{
    ProtobufCMessage *message = NULL;
    int rc = 0;
    atomic_store(&s->keepers, 1);
    if (s->method != NULL && s->method->response != NULL) {
        rc = chassis_message_decode(chassis_message_descriptor(s->method->response), s->message,
                                    rpc_client_decode_limits(s->op.client), &s->message_arena,
                                    &message, &s->error);
    }
    if (rc == 0 && s->handlers.message != NULL) {
        s->handlers.message(s, message, s->message, s->data);
    } else if (rc != 0) {
        pthread_mutex_lock(&s->lock);
        s->local_code = CHASSIS_INTERNAL;
        pthread_mutex_unlock(&s->lock);
        chassis_error_wrap(&s->error, "message of '%s'", s->method->path);
        rpc_client_op_cancel(&s->op); /* its opener may still hold it */
    }
    chassis_arena_fini(&s->message_arena);
    chassis_arena_init(&s->message_arena, NULL, 0, 64UL << 20);
    rpc_stream_resume(s);
}

void rpc_stream_hold(struct chassis_client_stream *s)
{
    unsigned before = atomic_fetch_add(&s->keepers, 1);
    CHASSIS_ASSERT(before == 1);
}

void rpc_stream_resume(struct chassis_client_stream *s)
{
    unsigned before = atomic_fetch_sub(&s->keepers, 1);
    CHASSIS_ASSERT(before != 0);
    if (before != 1) {
        return;
    }
    pthread_mutex_lock(&s->lock);
    rpc_stream_move_read(s, READ_UNDER_WAY);
    pthread_mutex_unlock(&s->lock);
    read_start(s);
}

static void event_headers(struct chassis_client_stream *s)
{
    size_t n;
    const struct chassis_pair *headers = s->received.reply.all_headers(&s->received.reply, &n);
    if (s->report_headers != NULL) {
        s->report_headers(s, headers, n, s->data);
    }
}

/* These and event_next: under the lock. */
static bool has_status(const struct chassis_client_stream *s)
{
    return s->status_notice != NOTICE_AWAITED || s->stuck_code != 0;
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

static bool can_close_early(const struct chassis_client_stream *s)
{
    return s->stuck_code != 0 && !s->closed_early && !rpc_stream_is_held(s) &&
           (s->read == READ_UNDER_WAY || s->read == READ_ENDED);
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
    if (can_close_early(s)) {
        s->closed_early = true;
        return EVENT_STUCK;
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
        case EVENT_STUCK:
            event_stuck(s);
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
               s->writable_notice == NOTICE_DUE || can_close(s) || can_close_early(s);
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
    bool arrived = rpc_client_transport->message(s->received.call, &s->message);
    pthread_mutex_lock(&s->lock);
    rpc_stream_move_read(s, arrived ? READ_ARRIVED : READ_ENDED);
    rpc_stream_events_post(s);
}

static void read_start(struct chassis_client_stream *s)
{
    rpc_tag_set(&s->read_tag, rpc_stream_on_read);
    rpc_client_transport->receive(s->received.call, RPC_MESSAGE, &s->read_tag);
}

void rpc_stream_announce_end(struct chassis_client_stream *s)
{
    if (rpc_stream_is_held(s) && s->writable_notice != NOTICE_DUE) {
        rpc_stream_move_notice(&s->writable_notice, NOTICE_DUE);
    }
    rpc_stream_events_post(s);
}

void rpc_stream_note_stuck(struct chassis_client_stream *s, int code)
{
    pthread_mutex_lock(&s->lock);
    s->stuck_code = code;
    rpc_stream_drop_queue(s);
    rpc_stream_announce_end(s);
}

void rpc_stream_on_status(struct rpc_tag *tag, bool ok)
{
    struct chassis_client_stream *s =
        chassis_container_of(tag, struct chassis_client_stream, status_tag);
    int ending = rpc_client_op_over(&s->op, true);
    bool may_be_stuck = ending != 0 && s->op.awaited && s->handed_over &&
                        rpc_client_transport->status(s->received.call).code == ending;
    pthread_mutex_lock(&s->lock);
    if (may_be_stuck && s->send != SEND_IDLE && s->send != SEND_ENDED) {
        s->stuck_code = ending; /* the send lasts until the connection has taken it */
    }
    rpc_stream_move_notice(&s->status_notice, NOTICE_DUE);
    rpc_stream_announce_end(s);
}

/* ---- sending ---- */

/* Under the lock. */
static bool send_is_due(const struct chassis_client_stream *s)
{
    return s->send == SEND_IDLE && !has_status(s) &&
           (s->queue != NULL || s->opener == OPENER_HALF_CLOSED);
}

/* Takes the next send, which is due. The caller owns its message. Under the lock. */
static struct rpc_send send_take(struct chassis_client_stream *s)
{
    struct rpc_send send = {.message = s->queue != NULL ? queue_take(s) : NULL};
    send.more = s->queue != NULL;
    send.last = s->opener == OPENER_HALF_CLOSED && !send.more;
    s->sending_len = send.message != NULL ? send.message->len : 0;
    rpc_stream_move_send(s, send.last ? SEND_LAST : SEND_MESSAGE);
    rpc_tag_set(&s->send_tag, rpc_stream_on_sent);
    return send;
}

/* The send under way is complete. Under the lock. */
static void sent(struct chassis_client_stream *s, bool ok)
{
    s->sending_len = 0;
    rpc_stream_move_send(s, ok && s->send != SEND_LAST ? SEND_IDLE : SEND_ENDED);
    if (s->send == SEND_ENDED || has_status(s)) {
        rpc_stream_drop_queue(s);
    }
    if (s->writable_notice == NOTICE_AWAITED && s->queue_bytes * 2 <= QUEUE_MAX) {
        rpc_stream_move_notice(&s->writable_notice, NOTICE_DUE);
    }
}

/* Starts the next send if possible, and releases the lock. If the client has an executor, a send
 * that completes at once is handled here. That saves waking the queue. */
static void send_next(struct chassis_client_stream *s)
{
    bool ok = false, here = rpc_stream_executor(s) != NULL;
    while (send_is_due(s)) {
        const struct rpc_send send = send_take(s);
        struct rpc_transport_call *call = s->received.call;
        pthread_mutex_unlock(&s->lock);
        bool complete = rpc_client_transport->send(call, &send, &s->send_tag, here ? &ok : NULL);
        rpc_payload_unref(send.message);
        if (!complete) {
            return;
        }
        pthread_mutex_lock(&s->lock);
        sent(s, ok);
    }
    rpc_stream_events_post(s);
}

void rpc_stream_on_sent(struct rpc_tag *tag, bool ok)
{
    struct chassis_client_stream *s =
        chassis_container_of(tag, struct chassis_client_stream, send_tag);
    if (s->send == SEND_HEADERS) { /* nobody changes it while a send is under way */
        s->received.unsent = !ok;
        rpc_client_op_sent(&s->op);
    }
    pthread_mutex_lock(&s->lock);
    sent(s, ok);
    if (!send_is_due(s)) {
        rpc_stream_events_post(s);
        return;
    }
    /* A due event must be posted too. The stream cannot close while the next send is under way. */
    bool due = s->writable_notice == NOTICE_DUE && !s->task_posted;
    if (!due) {
        send_next(s);
        return;
    }
    s->task_posted = true;
    send_next(s);
    events_start(s);
}

/* This and queue_add: under the lock. */
static bool takes_messages(const struct chassis_client_stream *s)
{
    return s->send != SEND_ENDED && !has_status(s) && s->opener == OPENER_OPEN;
}

static void queue_add(struct chassis_client_stream *s, struct rpc_payload *payload)
{
    *s->queue_end = payload;
    s->queue_end = &payload->next;
    s->queue_bytes += payload->len;
}

static int send_message(struct chassis_client_stream *s, const void *message,
                        struct chassis_view encoded)
{
    struct rpc_payload *payload = rpc_payload_new(message, encoded);
    int rc = 0;
    pthread_mutex_lock(&s->lock);
    size_t queued = s->queue_bytes + s->sending_len;
    if (!takes_messages(s)) {
        rc = CHASSIS_CANCELLED;
    } else if (queued != 0 && queued + payload->len > QUEUE_MAX) {
        if (s->writable_notice == NOTICE_NONE) {
            rpc_stream_move_notice(&s->writable_notice, NOTICE_AWAITED);
        }
        rc = CHASSIS_RESOURCE_EXHAUSTED;
    }
    if (rc != 0) {
        pthread_mutex_unlock(&s->lock);
        rpc_payload_unref(payload);
        return rc;
    }
    queue_add(s, payload);
    send_next(s);
    return 0;
}

/* Cancels the stream. `closed` tells why, also if the result is ignored. */
static int refuse_message(struct chassis_client_stream *stream, const struct chassis_error *why)
{
    pthread_mutex_lock(&stream->lock);
    if (stream->local_code == 0) {
        stream->local_code = chassis_error_set(&stream->error, why->code, "%s", why->text);
    }
    pthread_mutex_unlock(&stream->lock);
    rpc_client_op_cancel(&stream->op);
    return CHASSIS_CANCELLED;
}

int rpc_stream_send(struct chassis_client_stream *stream, const void *message,
                    struct dead_stack dead)
{
    struct chassis_error why;
    if (message != NULL && rpc_request_check(message, dead, stream->out.path, &why) != 0) {
        return refuse_message(stream, &why);
    }
    return send_message(stream, message, chassis_view(NULL, 0));
}

TAKES_DEAD_STACK int chassis_stream_send(struct chassis_client_stream *stream, const void *message)
{
    return rpc_stream_send(stream, message, DEAD_STACK());
}

TAKES_DEAD_STACK int chassis_stream_send_bytes(struct chassis_client_stream *stream,
                                               struct chassis_view encoded)
{
    struct chassis_error why;
    if (message_check_bytes(encoded, DEAD_STACK(), __func__, &why) != 0) {
        return refuse_message(stream, &why);
    }
    return send_message(stream, NULL, encoded);
}

/* Releases the lock. */
static void end_sending(struct chassis_client_stream *s)
{
    if (s->opener == OPENER_OPEN) {
        rpc_stream_move_opener(s, OPENER_HALF_CLOSED);
    }
    send_next(s);
}

void chassis_stream_half_close(struct chassis_client_stream *stream)
{
    pthread_mutex_lock(&stream->lock);
    end_sending(stream);
}

TAKES_DEAD_STACK void chassis_stream_send_last(struct chassis_client_stream *stream,
                                               const void *message)
{
    struct chassis_error why;
    if (message != NULL && rpc_request_check(message, DEAD_STACK(), stream->out.path, &why) != 0) {
        (void)refuse_message(stream, &why);
        chassis_stream_half_close(stream);
        return;
    }
    struct rpc_payload *payload = rpc_payload_new(message, chassis_view(NULL, 0));
    pthread_mutex_lock(&stream->lock);
    if (takes_messages(stream)) {
        queue_add(stream, payload);
    } else {
        rpc_payload_unref(payload);
    }
    end_sending(stream);
}

/* What lets the stream close comes last, because another thread may then free it at once. */
void chassis_stream_cancel(struct chassis_client_stream *stream)
{
    pthread_mutex_lock(&stream->lock);
    if (!rpc_stream_is_held(stream)) {
        rpc_stream_move_opener(stream, OPENER_CANCELLED);
        pthread_mutex_unlock(&stream->lock);
        rpc_client_op_cancel(&stream->op);
        return;
    }
    if (!has_status(stream)) {
        pthread_mutex_unlock(&stream->lock);
        rpc_client_op_cancel(&stream->op);
        pthread_mutex_lock(&stream->lock);
    }
    rpc_stream_move_opener(stream, OPENER_CANCELLED);
    rpc_stream_events_post(stream);
}
