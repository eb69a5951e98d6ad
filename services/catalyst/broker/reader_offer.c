/* What a reader does with an event: filters it, puts it off until it is due, or hands it over. */
#include "catalyst/broker/reader.h"

#define DELAYED_CHECK_NS (2 * CHASSIS_NS_PER_S) /* the wall clock may be set meanwhile */

static void follow_wall_clock(struct cat_reader *r)
{
    int64_t set_ns = cat_clock_set(&r->broker->clock);
    if (set_ns != r->set_ns) {
        cat_delayed_clock_set(&r->delayed, set_ns - r->set_ns);
        r->set_ns = set_ns;
    }
}

void cat_reader_arm(struct cat_reader *r)
{
    if (r->delayed.n != 0 && !r->closed && !r->ended) { /* a callback may have closed it */
        int64_t wait_ns = r->delayed.heap[0].due_ns - broker_now(r->broker);
        uint64_t delay_ns = wait_ns > 0 ? (uint64_t)wait_ns : 0;
        chassis_post_after(r->broker->loop, &r->due,
                           delay_ns < DELAYED_CHECK_NS ? delay_ns : DELAYED_CHECK_NS);
    }
}

void cat_reader_on_due(struct chassis_timer *timer)
{
    struct cat_reader *r = chassis_container_of(timer, struct cat_reader, due);
    follow_wall_clock(r);
    if (r->delayed.n != 0 && r->delayed.heap[0].due_ns > broker_now(r->broker)) {
        cat_reader_arm(r);
    } else {
        cat_reader_run_soon(r);
    }
}

/* Remembers an event that is not due yet. */
static enum offer put_off(struct cat_reader *r, struct stream *s,
                          const struct cat_log_event *stored, const struct cat_event *event,
                          int64_t due)
{
    const struct cat_clock *clock = &r->broker->clock;
    bool absolute = event->has_notbefore || cat_clock_hold_ns(clock, event, false) != 0;
    if (cat_delayed_full(&r->delayed)) {
        return OFFER_REFUSED; /* goes on when some are due */
    }
    follow_wall_clock(r);
    cat_delayed_add(
        &r->delayed,
        (struct delayed_event){.due_ns = due,
                               .sequence = stored->sequence,
                               .stream = s->number,
                               .by_wall_clock = cat_clock_is_by_wall(clock, event),
                               .by_centre = absolute && cat_clock_is_by_centre(clock, event)});
    cat_reader_arm(r);
    return OFFER_DONE;
}

/* A reader of one stream keeps the order, so it stops. Others may overtake an event with `notbefore`
 * in any case, and a reader of all streams must not stop for one of them. */
static enum offer hold(struct cat_reader *r, struct stream *s, const struct cat_log_event *stored,
                       const struct cat_event *event, int64_t hold_ns)
{
    cat_broker_report_hold(r->broker);
    if (event->has_notbefore || r->all_streams) {
        return put_off(r, s, stored, event, broker_now(r->broker) + hold_ns);
    }
    r->held = true;
    return OFFER_REFUSED;
}

enum offer cat_reader_offer(struct cat_reader *r, struct stream *s,
                            const struct cat_log_event *stored, const struct cat_event *event)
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
        int64_t hold_ns = r->o.delayed_at_once ? 0 : cat_clock_hold_ns(&b->clock, event, false);
        if (hold_ns != 0) {
            return hold(r, s, stored, event, hold_ns);
        }
        if (event->has_expirytime && !r->o.expired_too &&
            cat_clock_expiry(&b->clock, event) <= cat_clock_settled(&b->clock)) {
            return OFFER_DONE;
        }
        bool at_once = r->o.delayed_at_once || (waited && !event->has_notbefore);
        int64_t due = at_once ? 0 : cat_clock_due(&b->clock, stored, event);
        if (due > broker_now(b)) {
            return put_off(r, s, stored, event, due);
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
void cat_reader_pause(struct cat_reader *r)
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
        result = cat_reader_offer(r, s, &stored, &item->publish->events[item->event].event);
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
    cat_reader_pause(r);
}

void cat_readers_stored(struct stream *s, const struct batch *batch, uint64_t first)
{
    struct cat_broker *b = s->broker;
    chassis_list_foreach (link, &s->readers) {
        struct cat_reader *r = chassis_list_entry(link, struct cat_reader, link);
        if (r->closed || !r->awake || r->held || !r->resolved || r->reading) {
            continue;
        }
        if (batch != NULL && r->next == first && r->beyond == 0 && !cat_delayed_full(&r->delayed)) {
            give_stored(r, s, batch, first);
        } else {
            cat_reader_run_soon(r);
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
            cat_reader_run_soon(r);
        }
    }
}
