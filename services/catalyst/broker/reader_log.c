/* A reader that is behind, or has a delayed event due, reads from the log and reports gaps. */
#include "catalyst/broker/reader.h"

static int on_read_event(struct cat_read *read, const struct cat_log_event *stored)
{
    struct cat_reader *r = chassis_container_of(read, struct cat_reader, read);
    struct stream *s = r->reads;
    if (r->reading_delayed && stored->sequence != read->from) {
        return -1; /* the due event was removed */
    }
    r->found = true;
    enum offer result = cat_reader_offer(r, s, stored, NULL);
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
        cat_reader_end(r, status, err);
        return;
    }
    if (status == CHASSIS_NOT_FOUND && !r->reading_delayed && r->reads != NULL &&
        r->reads->first < next) {
        r->reads->first = next; /* the engine dropped more than was trimmed */
    }
    cat_reader_pause(r);
    cat_reader_arm(r);
    cat_reader_run_soon(r);
}

static void start_read(struct cat_reader *r, struct stream *s, uint64_t from, bool delayed)
{
    if (r->reads != s) {
        cat_reader_let_go(r);
        r->reads = s;
    }
    r->reading = true;
    r->reading_delayed = delayed;
    r->refused = r->found = false;
    r->broker->n_reading++;
    r->read.from = from;
    r->read.events_max = delayed ? 1 : stream_readable_from(s, from, READ_EVENTS);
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
        cat_reader_arm(r);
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
        cat_reader_let_go(r);
        if (!r->paused) {
            cat_reader_pause(r); /* notifies a consumer that starts at the end */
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
        cat_reader_let_go(r);
    }
}

void cat_reader_run(struct cat_reader *r)
{
    if (run_delayed(r)) {
        return;
    }
    if (r->all_streams) {
        run_all_streams(r);
    } else {
        run_stream(r);
    }
}
