/* EventService.Subscribe: events of a stream in batches, as many as the client gave credit for.
 *
 * A batch is built by copying the events' bytes.
 * It leaves when it is full, when the reader pauses, or when the credit is used up.
 * A batch that the client does not take waits, and the reader with it.
 */
#include "base/assert.h"
#include "catalyst/rpc/diversion.h"
#include "catalyst/rpc/reading.h"
#include "catalyst/rpc/start.h"

enum { CREDIT_DEFAULT = 1000, PROGRESS_MIN_MS = 10, PROGRESS_MAX_MS = 3600000 };

struct subscription {
    struct cat_reading r; /* first */
    struct cat_diversion *diversion;
    uint32_t batch_max, progress_ms;
    bool until_end, half_closed, has_sent;
    uint64_t credit;
    uint32_t n;                /* events in `out` */
    size_t batch_bytes;        /* what `out` may grow to */
    size_t last_bytes;         /* of the last message: a guess at the next */
    uint64_t next;             /* everything before it is in `out` or was sent */
    uint64_t gap_from, gap_to; /* to be sent; 0 = none */
    bool blocked;              /* `out` was refused */
};

/* ---- sending ---- */

static void arm_progress(struct subscription *s)
{
    if (s->progress_ms != 0) {
        chassis_post_after(cat_service_of(s->r.call)->loop, &s->r.timer,
                           s->progress_ms * CHASSIS_NS_PER_MS);
    }
}

static bool send_out(struct subscription *s)
{
    s->blocked = !cat_reading_send(&s->r);
    if (s->blocked) {
        return false;
    }
    /* The next subscription gets the same memory while it is in the processor's cache. */
    s->last_bytes = s->r.out.len;
    chassis_buf_fini(&s->r.out);
    s->n = 0;
    s->has_sent = true;
    arm_progress(s);
    return true;
}

/* Sends the buffered events, then any pending gap. False if there is no room to send. */
static bool flush(struct subscription *s)
{
    if (s->n != 0 && !s->blocked) {
        cat_reading_put_position(&s->r, s->next);
    }
    if ((s->n != 0 || s->blocked) && !send_out(s)) {
        return false;
    }
    if (s->gap_to == 0) {
        return true;
    }
    cat_reading_put_position(&s->r, s->next);
    cat_put_gap(&s->r.out, 3, s->gap_from, s->gap_to);
    s->gap_to = 0; /* `out` has it now, also if it is refused: a later gap is another one */
    return send_out(s);
}

static void on_progress(struct chassis_timer *timer)
{
    struct subscription *s = chassis_container_of(timer, struct subscription, r.timer);
    if (!s->blocked && s->n == 0) {
        s->next = cat_reader_next(s->r.reader);
        cat_reading_put_position(&s->r, s->next);
        if (!send_out(s)) { /* drop it: the next message has the position too */
            s->blocked = false;
            chassis_buf_clear(&s->r.out);
        }
    }
    arm_progress(s);
}

/* ---- reading ---- */

static int on_event(void *data, struct chassis_view stream, const struct cat_log_event *stored,
                    const struct cat_event *event)
{
    struct subscription *s = data;
    if (s->blocked || s->credit == 0) {
        return 1;
    }
    bool full =
        s->n == s->batch_max || (s->n != 0 && s->r.out.len + stored->bytes.len > s->batch_bytes);
    if (full && !flush(s)) {
        return 1;
    }
    if (s->n == 0) {
        s->batch_bytes = cat_batch_bytes(s->r.call);
        chassis_buf_reserve(&s->r.out, s->last_bytes);
    }
    cat_reading_put_event(&s->r, stored);
    s->next = cat_reader_after(s->r.reader, stored->sequence);
    s->n++;
    s->credit--;
    if (s->credit == 0) {
        flush(s);
    }
    return 0;
}

static void end_if_done(struct subscription *s)
{
    bool no_more = s->credit == 0 && s->half_closed;
    bool all = s->until_end && cat_reader_seen(s->r.reader) >= s->r.end;
    if ((no_more || all) && !s->blocked && s->n == 0) {
        chassis_call_finish(s->r.call);
    }
}

static void on_pause(void *data, uint64_t next)
{
    struct subscription *s = data;
    if (!s->blocked) {
        s->next = next;
        flush(s);
    }
    if (!s->has_sent && s->progress_ms != 0) { /* without a position it could not go on */
        on_progress(&s->r.timer);
    }
    end_if_done(s);
}

static void on_gap(void *data, struct chassis_view stream, uint64_t from, uint64_t to)
{
    struct subscription *s = data;
    flush(s);
    cat_gap_merge(&s->gap_from, &s->gap_to, from, to);
    if (!s->blocked) {
        s->next = cat_reader_next(s->r.reader);
        flush(s);
    }
}

static void on_ended(void *data, int status, const struct chassis_error *err)
{
    struct subscription *s = data;
    if (!s->blocked) {
        flush(s);
    }
    chassis_call_fail_error(s->r.call, err);
}

static const struct cat_reader_ops reader_ops = {on_event, on_pause, on_gap, on_ended};

/* ---- the call ---- */

/* There is more credit, or room to send. */
static void proceed(struct chassis_call *call, void *data)
{
    struct subscription *s = data;
    if (s->blocked && !flush(s)) {
        return;
    }
    cat_diversion_send(s->diversion);
    if (s->credit != 0) {
        cat_reader_wake(s->r.reader);
    }
    end_if_done(s);
}

static void on_end(struct chassis_call *call, void *data)
{
    struct subscription *s = data;
    cat_diversion_free(s->diversion);
    cat_reading_fini(call, &s->r);
}

static int prepare(struct chassis_call *call, const void *request, struct chassis_error *err)
{
    const EV(SubscribeRequest) *req = request;
    struct subscription *s = chassis_call_state(call);
    struct chassis_arena *arena = chassis_call_arena(call);
    cat_reading_init(&s->r, call);
    s->until_end = req->until_end;
    int rc = cat_start_of(req->start, &s->r.start, err);
    rc = rc == 0 ? cat_limit_of("batch_max", req->batch_max, CAT_BATCH_DEFAULT, CAT_BATCH_MAX,
                                &s->batch_max, err)
                 : rc;
    rc = rc == 0 ? cat_limit_of("progress_ms", req->progress_ms, 0, PROGRESS_MAX_MS,
                                &s->progress_ms, err)
                 : rc;
    if (rc == 0 && s->progress_ms != 0 && s->progress_ms < PROGRESS_MIN_MS) {
        rc = chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                               "field 'progress_ms' is %u, must be 0 or at least %d",
                               s->progress_ms, PROGRESS_MIN_MS);
    }
    return rc == 0 ? cat_filter_of(arena, req->filters, req->n_filters, &s->r.filter, err) : rc;
}

static bool is_more(const EV(SubscribeRequest) * req)
{
    return req->stream[0] == '\0' && req->start == NULL && req->n_filters == 0 &&
           req->batch_max == 0 && req->progress_ms == 0 && !req->until_end &&
           req->delayed_from_sequence == 0 && !req->watch_rules;
}

void cat_subscribe_message(struct chassis_call *call, const EV(SubscribeRequest) * req)
{
    struct subscription *s = chassis_call_state(call);
    if (s->r.reader == NULL) {
        const struct cat_reader_options options = {.stream = cat_stream_or_default(req->stream),
                                                   .delayed_from = req->delayed_from_sequence,
                                                   .unparsed = true,
                                                   .ops = &reader_ops};
        if (!cat_reading_open(&s->r, options)) {
            return;
        }
        s->credit = req->credit != 0 ? req->credit : CREDIT_DEFAULT;
        s->next = cat_reader_next(s->r.reader);
        s->r.timer.run = on_progress;
        arm_progress(s);
        chassis_call_on_writable(call, proceed, s);
        if (req->watch_rules) {
            chassis_call_on_end(call, on_end, s);
            s->diversion = cat_diversion_watch(
                call, options.stream, (struct broker_filters){req->filters, req->n_filters});
        }
    } else if (is_more(req)) {
        s->credit = s->credit + req->credit >= s->credit ? s->credit + req->credit : UINT64_MAX;
    } else {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT,
                          "only field 'credit' can be given after the first message");
        return;
    }
    proceed(call, s);
}

void cat_subscribe_end(struct chassis_call *call)
{
    struct subscription *s = chassis_call_state(call);
    if (s->r.reader == NULL) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT,
                          "no message came that says what to subscribe to");
        return;
    }
    s->half_closed = true;
    proceed(call, s);
}

const struct chassis_method_options cat_subscribe_options = {
    .method = "Subscribe",
    .access = CHASSIS_ACCESS_SERVICE,
    .runs_on = CHASSIS_ON_LOOP,
    .state_bytes = sizeof(struct subscription),
    .prepare = prepare,
    .read_ahead = 16,
};
