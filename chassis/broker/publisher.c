/* Publishing: an outbox, batches under way on one stream, sent again after a broken connection.
 *
 *   outbox ──taken──▶ batches ──answered──▶ done
 *     ▲◀── call ended ───┤
 *     ▲◀── next round ── kept ◀── the event's stream is unavailable
 *
 * Catalyst refuses the rest of a round for a stream that was unavailable once, so no event overtakes
 * a kept one. Events of other streams go on.
 */
#include <stdio.h>

#include "base/bytes.h"
#include "base/wire.h"
#include "broker/broker.h"
#include "broker/internal.h"
#include "os/os.h"

typedef Draft__Events__V1__PublishResponse publish_response;
typedef Draft__Events__V1__Refusal publish_refusal;

/* The numbers of the fields of PublishRequest. */
enum {
    FIELD_STREAM = 1,
    FIELD_BATCH = 2,
    FIELD_REQUEST = 3,
    FIELD_ROUND = 5,
    FIELD_ONLY_STREAMS = 6
};

const struct chassis_publish_options broker_caller_resends = {0};

static void pump(void *broker);

static void outgoing_free(struct broker_outgoing *o)
{
    chassis_buf_fini(&o->encoded);
    chassis_buf_fini(&o->destination);
    free(o);
}

static void finish(struct catalyst_broker *b, struct broker_outgoing *o, int status,
                   const char *text)
{
    pthread_mutex_lock(&b->mutex);
    b->events--;
    b->publisher.moved_ns = chassis_os_monotonic_ns();
    b->bytes -= o->encoded.len;
    if (b->events == 0) {
        pthread_cond_broadcast(&b->changed);
    }
    pthread_mutex_unlock(&b->mutex);
    if (o->kept && --b->publisher.n_kept == 0) {
        backoff_reset(&b->publisher.round_backoff);
    }
    chassis_gauge_add(b->waiting, -1);
    chassis_counter_add(status == 0 ? b->published : b->refused, 1);
    if (o->done != NULL) {
        o->done(status, text, o->data);
    } else if (status != 0) {
        chassis_log_warn(b->log, "an event was not stored", chassis_f_code(status),
                         chassis_f_str("text", text));
    }
    outgoing_free(o);
}

static void batch_fail(struct catalyst_broker *b, struct broker_batch *batch, int status,
                       const char *text)
{
    chassis_list_remove(&batch->link);
    b->publisher.n_batches--;
    chassis_list_foreach_safe (it, &batch->events) {
        chassis_list_remove(it);
        finish(b, chassis_list_entry(it, struct broker_outgoing, link), status, text);
    }
    free(batch);
}

/* --- rounds --- */

/* Moves the events to the front of the outbox, in their order. */
static void put_back(struct catalyst_broker *b, struct chassis_list *events)
{
    pthread_mutex_lock(&b->mutex);
    while (!chassis_list_empty(events)) {
        struct chassis_list *last = events->prev;
        chassis_list_remove(last);
        chassis_list_prepend(&b->outbox, last);
    }
    pthread_mutex_unlock(&b->mutex);
}

/* Returns all unacknowledged events to the outbox. No answer to a batch may come any more. */
static void begin_round(struct catalyst_broker *b)
{
    struct broker_publisher *p = &b->publisher;
    for (; p->n_batches != 0; p->n_batches--) {
        struct broker_batch *batch = chassis_list_entry(p->batches.prev, struct broker_batch, link);
        chassis_list_remove(&batch->link);
        put_back(b, &batch->events);
        free(batch);
    }
    CHASSIS_ASSERT(chassis_list_empty(&p->batches));
    put_back(b, &p->kept);
    chassis_cancel(b->loop, &p->round_timer);
    p->round_is_over = false;
    p->round++;
}

static void end_round(struct chassis_timer *timer)
{
    struct catalyst_broker *b =
        chassis_container_of(timer, struct catalyst_broker, publisher.round_timer);
    b->publisher.round_is_over = true;
    pump(b);
}

/* Sets the end of a round in which a stream was unavailable. */
static void limit_round(struct catalyst_broker *b, const char *why)
{
    struct broker_publisher *p = &b->publisher;
    struct backoff *pause = &p->round_backoff;
    if (p->round_timer.due_ns != 0 || p->round_is_over) {
        return;
    }
    snprintf(p->kept_why, sizeof p->kept_why, "%s", why); /* the later refusals only follow it */
    uint64_t ms = backoff_ceiling(pause->min_ms, pause->max_ms, pause->attempts);
    pause->attempts += p->n_kept != 0;
    chassis_post_after(b->loop, &p->round_timer, ms * CHASSIS_NS_PER_MS);
}

/* Keeps a refused event for the next round, for the streams that lack it. */
static void keep_event(struct catalyst_broker *b, struct broker_outgoing *o,
                       const publish_refusal *why)
{
    struct broker_publisher *p = &b->publisher;
    if (p->n_kept == 0) {
        p->kept_since_ns = chassis_os_monotonic_ns();
        chassis_log_warn(b->log, "a stream is unavailable: its events wait in the outbox",
                         chassis_f_str("text", why->text));
    }
    p->n_kept += !o->kept;
    o->kept = true;
    if (why->n_streams != 0) {
        chassis_buf_clear(&o->destination);
    }
    for (size_t i = 0; i < why->n_streams; i++) {
        wire_append_bytes(&o->destination, FIELD_ONLY_STREAMS, chassis_view_str(why->streams[i]));
    }
    chassis_list_append(&p->kept, &o->link);
}

static void handle_refusal(struct catalyst_broker *b, struct broker_outgoing *o,
                           const publish_refusal *why)
{
    int code = chassis_status_from_grpc((int)why->code);
    bool passes = code == CHASSIS_UNAVAILABLE || code == CHASSIS_DEADLINE_EXCEEDED;
    if (passes) {
        limit_round(b, why->text);
    }
    if (passes && o->resend) {
        keep_event(b, o, why);
    } else {
        finish(b, o, code != 0 ? code : CHASSIS_UNKNOWN, why->text);
    }
}

/* --- sending --- */

/* A PublishRequest around events that are encoded already. */
static void encode_batch(const struct broker_batch *batch, uint64_t round, struct chassis_buf *out)
{
    const struct broker_outgoing *first =
        chassis_list_entry(batch->events.next, struct broker_outgoing, link);
    struct chassis_buf events = {0};
    chassis_list_foreach (it, &batch->events) {
        const struct broker_outgoing *o = chassis_list_entry(it, struct broker_outgoing, link);
        wire_append_bytes(&events, 1, chassis_buf_view(&o->encoded));
    }
    chassis_buf_append(out, first->destination.data, first->destination.len);
    wire_append_bytes(out, FIELD_BATCH, chassis_buf_view(&events));
    wire_append_nonzero(out, FIELD_REQUEST, batch->request);
    wire_append_nonzero(out, FIELD_ROUND, round);
    chassis_buf_fini(&events);
}

static bool same_destination(const struct broker_outgoing *a, const struct broker_outgoing *b)
{
    return chassis_view_eq(chassis_buf_view(&a->destination), chassis_buf_view(&b->destination));
}

/* The next events of one stream, in order; NULL when there are none. */
static struct broker_batch *take_batch(struct catalyst_broker *b)
{
    struct broker_batch *batch = NULL;
    struct broker_outgoing *first = NULL;
    size_t bytes = 0;
    pthread_mutex_lock(&b->mutex);
    while (!chassis_list_empty(&b->outbox)) {
        struct broker_outgoing *o =
            chassis_list_entry(b->outbox.next, struct broker_outgoing, link);
        if (batch != NULL &&
            (batch->n_events == BROKER_BATCH_EVENTS ||
             bytes + o->encoded.len > BROKER_BATCH_BYTES || !same_destination(first, o))) {
            break;
        }
        if (batch == NULL) {
            batch = chassis_base_zalloc(sizeof *batch);
            chassis_list_init(&batch->events);
            first = o;
        }
        chassis_list_remove(&o->link);
        chassis_list_append(&batch->events, &o->link);
        batch->n_events++;
        bytes += o->encoded.len;
    }
    pthread_mutex_unlock(&b->mutex);
    return batch;
}

/* False when the stream takes no more for now. */
static bool send_batch(struct catalyst_broker *b, struct broker_batch *batch)
{
    struct chassis_buf bytes = {0};
    encode_batch(batch, b->publisher.round, &bytes);
    int rc = chassis_stream_send_bytes(b->publisher.session.stream, chassis_buf_view(&bytes));
    chassis_buf_fini(&bytes);
    batch->sent = rc == 0;
    return rc == 0; /* on failure, `writable` (full) or `lost` (ended) follows */
}

/* The stream is opened only when there is something to send. */
static bool open_stream(struct catalyst_broker *b)
{
    struct broker_publisher *p = &b->publisher;
    pthread_mutex_lock(&b->mutex);
    bool work = b->events != 0;
    pthread_mutex_unlock(&b->mutex);
    p->progress = false;
    return work && !session_is_paused(&p->session) &&
           broker_open(&p->session, &events_event_service_publish_stream_method);
}

/* Sends whatever may be sent. */
static void pump(void *broker)
{
    struct catalyst_broker *b = broker;
    struct broker_publisher *p = &b->publisher;
    if (p->session.stream == NULL && !open_stream(b)) {
        return;
    }
    chassis_list_foreach (it, &p->batches) {
        struct broker_batch *batch = chassis_list_entry(it, struct broker_batch, link);
        if (!batch->sent && !send_batch(b, batch)) {
            return;
        }
    }
    if (p->round_is_over && p->n_batches == 0) {
        begin_round(b);
    }
    while (!p->round_is_over && p->n_batches < BROKER_BATCHES_MAX) {
        struct broker_batch *batch = take_batch(b);
        if (batch == NULL) {
            return;
        }
        batch->request = ++p->request;
        chassis_list_append(&p->batches, &batch->link);
        p->n_batches++;
        if (!send_batch(b, batch)) {
            return;
        }
    }
}

static void run_pump(struct chassis_task *task)
{
    struct catalyst_broker *b = chassis_container_of(task, struct catalyst_broker, pump);
    pthread_mutex_lock(&b->mutex);
    b->pump_posted = false;
    pthread_mutex_unlock(&b->mutex);
    pump(b);
}

/* --- the stream --- */

/* Handles the answer to the oldest batch in flight. */
static void on_response(void *data, const void *message)
{
    struct catalyst_broker *b = data;
    const publish_response *res = message;
    struct broker_publisher *p = &b->publisher;
    struct broker_batch *batch =
        chassis_list_empty(&p->batches)
            ? NULL
            : chassis_list_entry(p->batches.next, struct broker_batch, link);
    if (batch == NULL || !batch->sent || res->request != batch->request) {
        chassis_log_error(b->log, "Catalyst answered a request that was not sent: reconnecting",
                          chassis_f_u64("request", res->request));
        session_fail(&p->session, CHASSIS_INTERNAL, "an unexpected answer");
        return;
    }
    session_succeeded(&p->session);
    p->progress = true;
    p->problem[0] = '\0';
    chassis_list_remove(&batch->link);
    p->n_batches--;
    size_t refusal = 0;
    unsigned index = 0;
    chassis_list_foreach_safe (it, &batch->events) {
        struct broker_outgoing *o = chassis_list_entry(it, struct broker_outgoing, link);
        chassis_list_remove(it);
        if (refusal < res->n_refusals && res->refusals[refusal]->index == index) {
            handle_refusal(b, o, res->refusals[refusal++]);
        } else {
            finish(b, o, 0, "");
        }
        index++;
    }
    free(batch);
    pump(b);
}

/* True if the oldest batch has caused the failure. It would end every new stream, too. */
static bool batch_is_to_blame(const struct broker_publisher *p, int code)
{
    enum chassis_error_class class = chassis_status_class(code);
    return !p->progress && (class == CHASSIS_CLASS_CALLER || class == CHASSIS_CLASS_GONE) &&
           code != CHASSIS_UNIMPLEMENTED && code != CHASSIS_UNAUTHENTICATED &&
           code != CHASSIS_PERMISSION_DENIED;
}

static void on_lost(void *data, int code, const char *text)
{
    struct catalyst_broker *b = data;
    struct broker_publisher *p = &b->publisher;
    snprintf(p->problem, sizeof p->problem, "%s", text);
    if (batch_is_to_blame(p, code) && !chassis_list_empty(&p->batches)) {
        batch_fail(b, chassis_list_entry(p->batches.next, struct broker_batch, link), code, text);
    }
    begin_round(b);
}

void publisher_problems(struct chassis_broker *broker, struct chassis_buf *ret_why)
{
    const uint64_t limit_ns = 3 * CHASSIS_NS_PER_S;
    struct catalyst_broker *b = chassis_container_of(broker, struct catalyst_broker, broker);
    const struct broker_publisher *p = &b->publisher;
    pthread_mutex_lock(&b->mutex);
    uint64_t now_ns = chassis_os_monotonic_ns();
    bool stuck = b->events != 0 && now_ns - p->moved_ns > limit_ns;
    pthread_mutex_unlock(&b->mutex);
    if (p->n_kept != 0 && p->problem[0] == '\0' &&
        (stuck || now_ns - p->kept_since_ns > limit_ns)) {
        chassis_buf_printf(ret_why, "%u published events wait for their stream: %s", p->n_kept,
                           p->kept_why);
    } else if (stuck) {
        chassis_buf_printf(ret_why, "published events wait for Catalyst: %s",
                           p->problem[0] != '\0' ? p->problem : "it does not acknowledge them");
    }
}

/* --- from any thread --- */

static int put(struct catalyst_broker *b, struct broker_outgoing *o, struct chassis_error *err)
{
    int rc = 0;
    pthread_mutex_lock(&b->mutex);
    if (b->closing) {
        rc = chassis_error_set(err, CHASSIS_SHUTTING_DOWN, "the broker is closed");
    } else if (b->events == b->outbox_events_max ||
               b->bytes + o->encoded.len > b->outbox_bytes_max) {
        rc = chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                               "%u events wait to be published already: try later, or see why "
                               "broker '%s' does not take them",
                               b->events, b->url);
    } else {
        chassis_list_append(&b->outbox, &o->link);
        if (b->events++ == 0) {
            b->publisher.moved_ns = chassis_os_monotonic_ns();
        }
        b->bytes += o->encoded.len;
        if (!b->pump_posted) {
            b->pump_posted = true;
            chassis_post(b->loop, &b->pump);
        }
    }
    pthread_mutex_unlock(&b->mutex);
    return rc;
}

int publisher_publish(struct chassis_broker *broker, const struct chassis_event *event,
                      const struct chassis_publish_options *options, chassis_published_cb done,
                      void *data, struct chassis_error *err)
{
    struct catalyst_broker *b = chassis_container_of(broker, struct catalyst_broker, broker);
    struct broker_outgoing *o = chassis_base_zalloc(sizeof *o);
    chassis_list_init(&o->link);
    int rc = broker_encode(event, b->source, &o->encoded, err);
    if (rc == 0) {
        if (options != NULL && options->stream != NULL) {
            wire_append_bytes(&o->destination, FIELD_STREAM, chassis_view_str(options->stream));
        }
        o->resend = options != &broker_caller_resends;
        o->done = done;
        o->data = data;
        chassis_gauge_add(b->waiting, 1); /* before the event can complete */
        rc = put(b, o, err);
        if (rc != 0) {
            chassis_gauge_add(b->waiting, -1);
        }
    }
    if (rc != 0) {
        outgoing_free(o);
    }
    return rc;
}

static void start_on_loop(void *session)
{
    session_start(session);
}

void publisher_init(struct catalyst_broker *b)
{
    static const struct session_ops ops = {pump, on_response, pump, on_lost};
    struct broker_publisher *p = &b->publisher;
    chassis_list_init(&b->outbox);
    chassis_list_init(&p->batches);
    chassis_list_init(&p->kept);
    p->round = 1;
    p->round_timer.run = end_round;
    p->round_backoff = b->backoff;
    snprintf(p->what, sizeof p->what, "publishing to %s", b->url);
    p->session = broker_session(b, p->what, &ops, b);
    b->pump.run = run_pump;
    chassis_os_post_call(b->loop, start_on_loop, &p->session);
}

void publisher_fini(struct catalyst_broker *b)
{
    struct broker_publisher *p = &b->publisher;
    int status = CHASSIS_SHUTTING_DOWN;
    session_stop(&p->session);
    chassis_cancel(b->loop, &p->round_timer);
    chassis_list_foreach_safe (it, &p->kept) {
        chassis_list_remove(it);
        finish(b, chassis_list_entry(it, struct broker_outgoing, link), status,
               "its stream was unavailable until the broker was closed");
    }
    while (!chassis_list_empty(&p->batches)) {
        batch_fail(b, chassis_list_entry(p->batches.next, struct broker_batch, link), status,
                   "not acknowledged before the broker was closed");
    }
    struct broker_batch *rest;
    while ((rest = take_batch(b)) != NULL) {
        chassis_list_append(&p->batches, &rest->link);
        p->n_batches++;
        batch_fail(b, rest, status, "not acknowledged before the broker was closed");
    }
}
