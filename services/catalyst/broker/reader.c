/* Readers. At the end of its stream a reader gets new events straight from their publishes.
 * One that is behind reads a piece of the log in each loop iteration.
 *
 *     asleep ──wake──▶ behind ⇄ reading
 *       ▲ refused        │ nothing more
 *       └──────────── at the end ◀── stored: given at once
 *
 * A delayed event is skipped and noted (delayed.h). It is read again when it is due.
 */
#include "catalyst/broker/reader.h"

#include <stdlib.h>

enum offer { OFFER_DONE, OFFER_REFUSED, OFFER_CLOSED };
#define DELAYED_CHECK_NS (2 * CHASSIS_NS_PER_S) /* the wall clock may be set meanwhile */

static void run_soon(struct cat_reader *r)
{
    struct cat_broker *b = r->broker;
    if (!r->closed && !r->ended && r->awake && r->resolved && chassis_list_empty(&r->run)) {
        chassis_list_append(&b->runnable, &r->run);
        chassis_defer(b->loop, &b->pump);
    }
}

/* Releases the state that the engine keeps for the next read. */
static void let_go(struct cat_reader *r)
{
    if (r->reads != NULL) {
        r->reads->log->ops->cancel(r->reads->log, &r->read);
        r->reads = NULL;
    }
    if (r->reading) {
        r->reading = false;
        r->broker->n_reading--;
    }
}

/* ---- one event ---- */

static void follow_wall_clock(struct cat_reader *r)
{
    int64_t set_ns = cat_clock_set(&r->broker->clock);
    if (set_ns != r->set_ns) {
        cat_delayed_clock_set(&r->delayed, set_ns - r->set_ns);
        r->set_ns = set_ns;
    }
}

static void arm(struct cat_reader *r)
{
    if (r->delayed.n != 0 && !r->closed && !r->ended) { /* a callback may have closed it */
        int64_t wait_ns = r->delayed.heap[0].due_ns - broker_now(r->broker);
        uint64_t delay_ns = wait_ns > 0 ? (uint64_t)wait_ns : 0;
        chassis_post_after(r->broker->loop, &r->due,
                           delay_ns < DELAYED_CHECK_NS ? delay_ns : DELAYED_CHECK_NS);
    }
}

static void on_due(struct chassis_timer *timer)
{
    struct cat_reader *r = chassis_container_of(timer, struct cat_reader, due);
    follow_wall_clock(r);
    if (r->delayed.n != 0 && r->delayed.heap[0].due_ns > broker_now(r->broker)) {
        arm(r);
    } else {
        run_soon(r);
    }
}

/* Remembers an event that is not due yet. */
static enum offer put_off(struct cat_reader *r, struct stream *s,
                          const struct cat_log_event *stored, int64_t due, bool by_wall_clock)
{
    if (cat_delayed_full(&r->delayed)) {
        return OFFER_REFUSED; /* goes on when some are due */
    }
    follow_wall_clock(r);
    cat_delayed_add(&r->delayed, (struct delayed_event){.due_ns = due,
                                                        .sequence = stored->sequence,
                                                        .stream = s->number,
                                                        .by_wall_clock = by_wall_clock});
    arm(r);
    return OFFER_DONE;
}

static enum offer offer(struct cat_reader *r, struct stream *s, const struct cat_log_event *stored,
                        const struct cat_event *event)
{
    struct cat_broker *b = r->broker;
    bool waited = event == NULL && r->reading_delayed;
    uint16_t timed = stored->marks & (CAT_MARK_EXPIRES | CAT_MARK_DELAYED | CAT_MARK_UNKNOWN);
    if (r->all_streams && (stored->marks & CAT_MARK_COPY) != 0) {
        return OFFER_DONE;
    }
    if (event == NULL && (timed != 0 || r->o.filter != NULL || !r->o.unparsed)) {
        if (cat_event_parse(stored->bytes, &b->parsed, NULL) < 0) {
            return OFFER_DONE; /* the checksum holds, so it was valid under older rules */
        }
        event = &b->parsed;
    }
    if (stored->sequence < r->start &&
        (timed == 0 || (!event->has_notbefore && event->delay_ms <= 0))) {
        return OFFER_DONE;
    }
    if (r->o.filter != NULL && !cat_filter_matches(r->o.filter, event, &b->scratch)) {
        return OFFER_DONE;
    }
    if (timed != 0) {
        if (event->has_expirytime &&
            cat_timestamp_ns(event->expirytime) <= cat_clock_wall(&b->clock)) {
            return OFFER_DONE;
        }
        bool at_once = r->o.delayed_at_once || (waited && !event->has_notbefore);
        int64_t due = at_once ? 0 : cat_clock_due(&b->clock, stored, event);
        if (due > broker_now(b)) {
            return put_off(r, s, stored, due, event->has_notbefore);
        }
    }
    int refused = r->o.ops->event(r->o.data, stream_name(s), stored, event);
    if (r->closed) {
        return OFFER_CLOSED;
    }
    if (refused != 0) {
        r->awake = false;
        return OFFER_REFUSED;
    }
    r->n_given++;
    r->bytes_given += stored->bytes.len;
    return OFFER_DONE;
}

/* The end of a run of events. */
static void pause(struct cat_reader *r)
{
    if (r->n_given != 0) {
        chassis_counter_add(r->broker->events_out, r->n_given);
        chassis_counter_add(r->broker->bytes_out, r->bytes_given);
        r->n_given = r->bytes_given = 0;
    }
    r->paused = true;
    if (!r->closed && !r->ended && r->o.ops->pause != NULL) {
        r->o.ops->pause(r->o.data, cat_reader_next(r));
    }
}

uint64_t cat_reader_next(const struct cat_reader *r)
{
    if (r->all_streams) {
        return 0;
    }
    return r->delayed.n != 0 && r->delayed.lowest < r->next ? r->delayed.lowest : r->next;
}

uint64_t cat_reader_after(const struct cat_reader *r, uint64_t sequence)
{
    return r->delayed.n != 0 && r->delayed.lowest < sequence ? r->delayed.lowest : sequence + 1;
}

uint64_t cat_reader_epoch(const struct cat_reader *r, uint64_t sequence)
{
    return r->stream != NULL ? cat_epoch_of(r->stream, sequence) : 0;
}

uint64_t cat_reader_seen(const struct cat_reader *r)
{
    return r->next;
}

/* ---- reading from the log ---- */

static void end_reader(struct cat_reader *r, int status, const struct chassis_error *err)
{
    if (r->ended || r->closed) {
        return;
    }
    let_go(r);
    r->ended = true;
    r->awake = false;
    chassis_cancel(r->broker->loop, &r->due);
    chassis_list_remove(&r->run);
    chassis_list_remove(&r->link);
    if (r->stream != NULL) {
        struct stream *s = r->stream;
        r->stream = NULL;
        s->n_readers--;
        cat_stream_free_if_unused(s);
    }
    r->o.ops->ended(r->o.data, status, err);
}

static int on_read_event(struct cat_read *read, const struct cat_log_event *stored)
{
    struct cat_reader *r = chassis_container_of(read, struct cat_reader, read);
    struct stream *s = r->reads;
    if (r->reading_delayed && stored->sequence != read->from) {
        return -1; /* the due event was removed */
    }
    r->found = true;
    enum offer result = offer(r, s, stored, NULL);
    if (result == OFFER_CLOSED) {
        return -1;
    }
    r->refused = result == OFFER_REFUSED;
    if (r->refused) {
        return -1;
    }
    if (!r->reading_delayed) {
        uint64_t next = stored->sequence + 1;
        struct position *position =
            r->all_streams ? cat_positions_find(&r->behind, s->number) : NULL;
        if (position != NULL) {
            position->next = next;
        } else if (!r->all_streams) {
            r->next = next;
        }
    }
    return 0;
}

static void gap(struct cat_reader *r, const struct stream *s, uint64_t *next, uint64_t first)
{
    uint64_t from = *next;
    *next = first;
    if (from != first && r->o.ops->gap != NULL) {
        r->o.ops->gap(r->o.data, stream_name(s), from, first);
    }
}

/* The earliest delayed event was removed from its stream before it was due. */
static void miss_delayed(struct cat_reader *r)
{
    struct delayed_event e = r->delayed.heap[0];
    const struct stream *s = cat_model_by_number(r->broker, e.stream);
    cat_delayed_pop(&r->delayed);
    if (s != NULL) {
        gap(r, s, &e.sequence, e.sequence + 1);
    }
}

static void on_read_done(struct cat_read *read, int status, uint64_t next,
                         const struct chassis_error *err)
{
    struct cat_reader *r = chassis_container_of(read, struct cat_reader, read);
    r->reading = false;
    r->broker->n_reading--;
    if (r->closed || r->ended) {
        return;
    }
    if (r->reading_delayed && !r->refused && (status == 0 || status == CHASSIS_NOT_FOUND)) {
        if (r->found) {
            cat_delayed_pop(&r->delayed);
        } else {
            miss_delayed(r);
        }
    }
    if (status < 0 && status != CHASSIS_NOT_FOUND) {
        end_reader(r, status, err);
        return;
    }
    if (status == CHASSIS_NOT_FOUND && !r->reading_delayed && r->reads != NULL &&
        r->reads->first < next) {
        r->reads->first = next; /* the engine dropped more than was trimmed */
    }
    pause(r);
    arm(r);
    run_soon(r);
}

static void start_read(struct cat_reader *r, struct stream *s, uint64_t from, bool delayed)
{
    if (r->reads != s) {
        let_go(r);
        r->reads = s;
    }
    r->reading = true;
    r->reading_delayed = delayed;
    r->refused = r->found = false;
    r->broker->n_reading++;
    r->read.from = from;
    r->read.events_max = delayed ? 1 : READ_EVENTS;
    r->read.bytes_max = READ_BYTES;
    r->read.event = on_read_event;
    r->read.done = on_read_done;
    s->log->ops->read(s->log, &r->read);
}

/* Starts reading a delayed event that is due. False if the reader may read on. */
static bool run_delayed(struct cat_reader *r)
{
    while (r->delayed.n != 0 && r->delayed.heap[0].due_ns <= broker_now(r->broker)) {
        struct delayed_event e = r->delayed.heap[0];
        struct stream *s = cat_model_by_number(r->broker, e.stream);
        if (s != NULL && e.sequence >= s->first) {
            cat_delayed_pin(&r->delayed);
            start_read(r, s, e.sequence, true);
            return true;
        }
        miss_delayed(r);
        if (r->closed || r->ended) {
            return true;
        }
        arm(r);
    }
    return false;
}

static void run_stream(struct cat_reader *r)
{
    struct stream *s = r->stream;
    while (r->beyond != 0 || r->next < s->first) {
        uint64_t from = r->beyond != 0 ? r->beyond : r->next;
        uint64_t to = r->beyond != 0 ? r->start : s->first;
        r->next = r->beyond != 0 ? r->next : to;
        r->beyond = 0;
        gap(r, s, &from, to);
        if (r->closed || r->ended) {
            return;
        }
    }
    if (r->next <= s->readable && !cat_delayed_full(&r->delayed)) {
        start_read(r, s, r->next, false);
    } else if (r->next > s->readable) {
        let_go(r);
        if (!r->paused) {
            pause(r); /* notifies a consumer that starts at the end */
        }
    }
}

static void run_all_streams(struct cat_reader *r)
{
    struct position *position;
    while ((position = cat_positions_any(&r->behind)) != NULL && !cat_delayed_full(&r->delayed)) {
        struct stream *s = cat_model_by_number(r->broker, position->stream);
        if (s == NULL || position->next > s->readable) {
            cat_positions_remove(&r->behind, position->stream);
            continue;
        }
        if (position->next < s->first) {
            uint64_t next = position->next;
            position->next = s->first;
            gap(r, s, &next, s->first);
            if (r->closed || r->ended) {
                return;
            }
            continue;
        }
        start_read(r, s, position->next, false);
        return;
    }
    if (r->behind.n == 0) {
        let_go(r);
    }
}

static void reader_free(struct cat_reader *r)
{
    chassis_gauge_add(r->readers_now, -1);
    cat_delayed_fini(&r->delayed);
    cat_positions_fini(&r->behind);
    free(r);
}

static void drop(struct cat_reader *r)
{
    if (r->resolved) {
        reader_free(r);
    } else {
        r->orphaned = true;
    }
}

static void reap(struct cat_broker *b)
{
    while (!chassis_list_empty(&b->closed_readers)) {
        struct cat_reader *r = chassis_list_entry(b->closed_readers.next, struct cat_reader, run);
        struct stream *s = r->stream;
        chassis_list_remove(&r->run);
        chassis_list_remove(&r->link);
        drop(r);
        if (s != NULL) {
            s->n_readers--;
            cat_stream_free_if_unused(s);
        }
    }
}

static void on_pump(struct chassis_task *task)
{
    struct cat_broker *b = chassis_container_of(task, struct cat_broker, pump);
    struct chassis_list now;
    chassis_list_init(&now);
    while (!chassis_list_empty(&b->runnable)) {
        struct chassis_list *link = b->runnable.next;
        chassis_list_remove(link);
        chassis_list_append(&now, link);
    }
    while (!chassis_list_empty(&now)) { /* readers with more to do rejoin b->runnable */
        struct cat_reader *r = chassis_list_entry(now.next, struct cat_reader, run);
        chassis_list_remove(&r->run);
        if (r->closed || r->ended || !r->awake || r->reading || run_delayed(r)) {
            continue;
        }
        if (r->all_streams) {
            run_all_streams(r);
        } else {
            run_stream(r);
        }
    }
    reap(b);
    cat_broker_close_if_idle(b);
}

/* ---- new events ---- */

static void give_stored(struct cat_reader *r, struct stream *s, const struct batch *batch,
                        uint64_t first)
{
    uint64_t next = first;
    enum offer result = OFFER_DONE;
    for (uint32_t i = 0; i < batch->n && result == OFFER_DONE; i++) {
        const struct item *item = &batch->items[i];
        struct cat_log_event stored = {.sequence = first + i,
                                       .time_ns = batch->append.time_ns,
                                       .clock_ns = batch->append.clock_ns,
                                       .bytes = batch->views[i],
                                       .marks = batch->marks[i]};
        result = offer(r, s, &stored, &item->publish->events[item->event].event);
        next += result == OFFER_DONE ? 1 : 0;
    }
    if (result == OFFER_CLOSED) {
        return;
    }
    if (!r->all_streams) {
        r->next = next;
    } else if (next != first + batch->n) {
        cat_positions_add(&r->behind, s->number, next);
    }
    pause(r);
}

void cat_readers_stored(struct stream *s, const struct batch *batch, uint64_t first)
{
    struct cat_broker *b = s->broker;
    chassis_list_foreach (link, &s->readers) {
        struct cat_reader *r = chassis_list_entry(link, struct cat_reader, link);
        if (r->closed || !r->awake || !r->resolved || r->reading) {
            continue;
        }
        if (batch != NULL && r->next == first && r->beyond == 0 && !cat_delayed_full(&r->delayed)) {
            give_stored(r, s, batch, first);
        } else {
            run_soon(r);
        }
    }
    chassis_list_foreach (link, &b->all_streams) {
        struct cat_reader *r = chassis_list_entry(link, struct cat_reader, link);
        if (r->closed || cat_positions_find(&r->behind, s->number) != NULL) {
            continue;
        }
        if (batch != NULL && r->awake && !cat_delayed_full(&r->delayed) &&
            !(r->reading && r->reads == s)) {
            give_stored(r, s, batch, first);
        } else {
            cat_positions_add(&r->behind, s->number, first);
            run_soon(r);
        }
    }
}

/* ---- open and close ---- */

static void on_resolved(void *data, int status, uint64_t sequence, const struct chassis_error *err)
{
    struct cat_reader *r = data;
    r->resolved = true;
    r->next = sequence;
    if (r->orphaned) {
        reader_free(r);
    } else if (r->closed || r->ended) {
        return;
    } else if (status < 0) {
        end_reader(r, status, err);
    } else {
        if (sequence > r->stream->readable + 1) {
            r->beyond = sequence; /* without an epoch nothing more is known */
            r->next = r->stream->readable + 1;
        }
        r->start = r->next;
        if (r->o.delayed_from != 0 && r->o.delayed_from < r->next) {
            r->next = r->o.delayed_from;
        }
        run_soon(r);
    }
}

int cat_reader_open(struct cat_broker *b, const struct cat_reader_options *options,
                    struct cat_reader **ret_reader, struct chassis_error *err)
{
    struct stream *s = NULL;
    if (b->closing) {
        return chassis_error_set(err, CHASSIS_SHUTTING_DOWN, "the broker is closing");
    }
    if (options->stream.len != 0 && (s = cat_model_open_stream(b, options->stream)) == NULL) {
        return cat_stream_missing(b, options->stream, err);
    }
    struct cat_reader *r = chassis_base_zalloc(sizeof *r);
    r->broker = b;
    r->stream = s;
    r->o = *options;
    r->o.stream = chassis_view(NULL, 0);
    r->all_streams = s == NULL;
    r->resolved = true;
    r->due.run = on_due;
    r->readers_now = b->readers_now;
    chassis_list_init(&r->run);
    chassis_list_append(s != NULL ? &s->readers : &b->all_streams, &r->link);
    *ret_reader = r;
    chassis_gauge_add(b->readers_now, 1);
    if (s != NULL) {
        s->n_readers++;
        r->resolved = false;
        struct cat_start start = options->start;
        start.epoch = 0;
        start.sequence = cat_stream_resume(b, stream_name(s), options->start);
        r->beyond = start.sequence != options->start.sequence ? options->start.sequence : 0;
        cat_resolve(b, stream_name(s), start, on_resolved, r);
    }
    return 0;
}

void cat_reader_wake(struct cat_reader *r)
{
    if (!r->ended && !r->closed) {
        r->awake = true;
        run_soon(r);
    }
}

void cat_reader_close(struct cat_reader *r)
{
    if (r == NULL) {
        return;
    }
    CHASSIS_ASSERT(!r->closed);
    if (r->ended) { /* nothing refers to the reader, and the broker may be gone */
        drop(r);
        return;
    }
    let_go(r);
    chassis_cancel(r->broker->loop, &r->due);
    r->closed = true;
    chassis_list_remove(&r->run);
    chassis_list_append(&r->broker->closed_readers, &r->run);
    chassis_defer(r->broker->loop, &r->broker->pump); /* freed outside any list walk */
}

static void end_all(struct chassis_list *readers, int status, const struct chassis_error *err)
{
    struct chassis_list all; /* callbacks may close others: each is looked at once */
    chassis_list_init(&all);
    while (!chassis_list_empty(readers)) {
        struct chassis_list *link = readers->next;
        chassis_list_remove(link);
        chassis_list_append(&all, link);
    }
    while (!chassis_list_empty(&all)) {
        struct cat_reader *r = chassis_list_entry(all.next, struct cat_reader, link);
        chassis_list_remove(&r->link);
        end_reader(r, status, err);
    }
}

void cat_readers_end(struct cat_broker *b, struct stream *s, int status,
                     const struct chassis_error *err)
{
    if (s != NULL) {
        chassis_list_foreach (link, &b->all_streams) {
            struct cat_reader *r = chassis_list_entry(link, struct cat_reader, link);
            if (r->reads == s) {
                let_go(r);
                run_soon(r);
            }
            cat_positions_remove(&r->behind, s->number);
            cat_delayed_drop_stream(&r->delayed, s->number);
        }
        end_all(&s->readers, status, err);
        return;
    }
    for (uint32_t i = 0; i < b->n_streams; i++) {
        end_all(&b->sorted[i]->readers, status, err);
    }
    end_all(&b->all_streams, status, err);
}

void cat_readers_init(struct cat_broker *b)
{
    chassis_list_init(&b->all_streams);
    chassis_list_init(&b->runnable);
    chassis_list_init(&b->closed_readers);
    b->pump.run = on_pump;
}

void cat_readers_abandon(struct chassis_list *readers)
{
    chassis_list_foreach_safe (link, readers) {
        struct cat_reader *r = chassis_list_entry(link, struct cat_reader, link);
        chassis_list_remove(&r->run);
        chassis_list_remove(&r->link);
        reader_free(r);
    }
}

void cat_readers_fini(struct cat_broker *b)
{
    cat_readers_abandon(&b->all_streams);
    cat_filter_scratch_fini(&b->scratch);
}
