/* The receiver of a stream, from its frames to its queue. store.c empties that queue.
 *
 * The sender's window bounds the queue, and one limit bounds the queues of all peers. What does not
 * fit is dropped, and asked for again by the next Resume. */
#include "catalyst/sites/link/internal.h"
#include "catalyst/sites/link/stamp.h"

#define STALLED_NS (10 * CHASSIS_NS_PER_S)

enum { REPORT_BYTES = CAT_FRAME_MAX / 2, AHEAD_MAX = CAT_LINK_WINDOW + 2 * CAT_FRAME_MAX };

static void on_retry(struct chassis_timer *timer)
{
    cat_inflow_advance(chassis_container_of(timer, struct cat_flow, retry));
}

void cat_inflow_init(struct cat_flow *f)
{
    f->retry.run = on_retry;
    chassis_list_init(&f->in.holding);
    chassis_list_init(&f->in.waiting);
}

void cat_inflow_attached(struct cat_flow *f)
{
    f->in.received = f->in.taken = f->in.reported = f->in.settled = f->in.ignored = 0;
    f->in.stored_due = f->refusal != NULL || f->row.lost != 0;
    cat_inflow_advance(f);
}

/* ---- memory ---- */

void cat_inflow_charge(struct cat_flow *f)
{
    struct cat_links *all = f->peer->all;
    size_t bytes = f->in.queue.len + f->in.batch.len + f->in.partial.len;
    all->memory = all->memory - f->in.charged + bytes;
    f->in.charged = bytes;
    f->in.progress_ns = chassis_now_ns(all->o.loop);
    chassis_list_remove(&f->in.holding);
    if (bytes != 0) {
        chassis_list_append(&all->holding, &f->in.holding);
    }
}

static void pause_flow(struct cat_flow *f)
{
    struct chassis_error why = {0};
    chassis_error_set(&why, CHASSIS_BUSY, "there is no memory for events now");
    f->in.state = INFLOW_IDLE;
    cat_flow_wait(f, &why);
}

bool cat_links_make_room(struct cat_links *all, size_t bytes)
{
    uint64_t now_ns = chassis_now_ns(all->o.loop);
    while (all->memory + bytes > all->o.memory_max && !chassis_list_empty(&all->holding)) {
        struct cat_flow *f = chassis_list_entry(all->holding.next, struct cat_flow, in.holding);
        if (now_ns - f->in.progress_ns < STALLED_NS) {
            break;
        }
        if (f->in.storing == NULL) {
            chassis_buf_fini(&f->in.queue);
            chassis_buf_fini(&f->in.batch);
            chassis_buf_fini(&f->in.partial);
            f->in.batch_at = 0;
            pause_flow(f);
        }
        cat_inflow_charge(f);
    }
    return all->memory + bytes <= all->o.memory_max;
}

/* ---- Events ---- */

static void enqueue(struct cat_flow *f, struct cat_link_mark origin, struct chassis_view event,
                    const struct cat_fields *entry)
{
    struct chassis_buf *queue = &f->in.queue;
    struct cat_item item = {.origin = origin, .size = (uint32_t)event.len};
    const struct cat_stamp stamp = {
        .peer = f->peer->named.name,
        .from_site = f->peer->all->o.centre,
        .origin = origin,
        .correction = {.shift_ms = entry->number[ENTRY_SHIFT],
                       .timeless = entry->number[ENTRY_TIMELESS] != 0,
                       .lag_s = wire_zigzag_decode(entry->number[ENTRY_LAG]),
                       .time_lag_ms = wire_zigzag_decode(entry->number[ENTRY_TIME_LAG])}};
    size_t at = queue->len;
    chassis_buf_append(queue, &item, sizeof item);
    if (event.len == 0) {
        item.lost = entry->number[ENTRY_LOST];
    } else if (cat_stamp_event(event, &stamp, queue)) {
        item.len = (uint32_t)(queue->len - at - sizeof item);
    } else {
        item.lost = 1;
        queue->len = at + sizeof item;
    }
    memcpy(queue->data + at, &item, sizeof item);
    f->in.last = origin.sequence;
}

static bool take_piece(struct cat_flow *f, struct cat_link_mark origin,
                       const struct cat_fields *entry)
{
    struct cat_inflow *in = &f->in;
    struct chassis_view piece = entry->bytes[ENTRY_EVENT];
    uint64_t size = entry->number[ENTRY_SIZE], offset = entry->number[ENTRY_OFFSET];
    if (offset == 0) {
        chassis_buf_fini(&in->partial);
        in->partial_of = origin;
    }
    if (size > CAT_LINK_EVENT_MAX || offset != in->partial.len || offset + piece.len > size ||
        memcmp(&origin, &in->partial_of, sizeof origin) != 0) {
        return false;
    }
    chassis_buf_append_view(&in->partial, piece);
    if (in->partial.len == size) {
        enqueue(f, origin, chassis_buf_view(&in->partial), entry);
        chassis_buf_fini(&in->partial);
    }
    return true;
}

static bool take_entries(struct cat_flow *f, const struct cat_fields *events)
{
    struct chassis_reader reader = chassis_reader(events->message);
    struct cat_link_mark origin = {events->number[EVENTS_EPOCH], events->number[EVENTS_AFTER]};
    struct cat_fields entry;
    while (cat_fields_next(&reader, EVENTS_ENTRIES, &entry)) {
        uint64_t step = entry.number[ENTRY_STEP];
        cat_budget_charge(f->peer, COST_ENTRY);
        if (origin.sequence >= INT64_MAX || step >= INT64_MAX - origin.sequence) {
            return false;
        }
        origin.sequence += step + 1;
        if (origin.sequence <= f->in.last ||
            entry.number[ENTRY_LOST] > origin.sequence - f->in.last) {
            return false;
        }
        if (entry.number[ENTRY_SIZE] == 0) {
            chassis_buf_fini(&f->in.partial); /* its event was removed, or has expired */
            enqueue(f, origin, entry.bytes[ENTRY_EVENT], &entry);
        } else if (!take_piece(f, origin, &entry)) {
            return false;
        }
    }
    return !reader.bad;
}

int cat_inflow_received(struct cat_flow *f, const struct cat_fields *events,
                        struct chassis_error *err)
{
    struct cat_inflow *in = &f->in;
    bool wanted = in->state == INFLOW_OPEN && events->number[FLOW_ROUND] == f->round;
    *(wanted ? &in->received : &in->ignored) += events->message.len;
    /* Each round may leave a window behind. Without a limit, a few bytes of Deflated could buy any
     * amount of work. */
    if (in->received - in->reported > AHEAD_MAX || in->ignored > (uint64_t)f->round * AHEAD_MAX) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "events were sent more than %d bytes ahead", CAT_LINK_WINDOW);
    }
    if (!wanted) {
        return 0;
    }
    /* Making room may drop what this flow has, too. */
    if (!cat_links_make_room(f->peer->all, events->message.len) || in->state != INFLOW_OPEN) {
        pause_flow(f);
        return 0;
    }
    bool valid = take_entries(f, events);
    cat_inflow_charge(f);
    cat_inflow_advance(f);
    if (in->queue.len == 0) {
        in->taken = in->received;
    }
    if (in->taken - in->reported >= REPORT_BYTES) {
        cat_link_wake(f->link);
    }
    return valid ? 0
                 : chassis_error_set(err, CHASSIS_MALFORMED, "the entries of Events do not fit");
}

/* ---- Resume and Stored ---- */

void cat_inflow_sender_refuses(struct cat_flow *f, const struct cat_fields *stored)
{
    char text[CAT_LINK_TEXT_SIZE];
    if (stored->number[FLOW_ROUND] == f->round) {
        cat_frame_text(stored->bytes[STORED_REFUSAL], text, sizeof text);
        cat_text_set(&f->in.sender_refusal, text);
    }
}

static struct chassis_buf *begin_frame(const struct cat_flow *f)
{
    struct chassis_buf *head = &f->peer->all->head;
    chassis_buf_clear(head);
    wire_append_nonzero(head, FLOW_STREAM, f->route);
    wire_append_nonzero(head, FLOW_ROUND, f->round);
    return head;
}

/* A clone may have events that were stored under its earlier name. */
static const struct cat_link_marks *marks_to_resume(const struct cat_flow *f)
{
    const struct cat_flow *earlier = cat_flow_find(f->link->earlier, f->stream, false);
    return f->marks.n == 0 && earlier != NULL ? &earlier->marks : &f->marks;
}

static void append_resume(struct cat_flow *f, struct chassis_buf *out)
{
    struct cat_inflow *in = &f->in;
    in->state = INFLOW_OPEN;
    in->received = in->taken = in->reported = in->last = in->settled = 0;
    cat_text_set(&in->sender_refusal, NULL);
    f->round++;
    struct chassis_buf *head = begin_frame(f);
    const struct cat_link_marks *marks = marks_to_resume(f);
    for (uint32_t i = 0; i < marks->n; i++) {
        cat_mark_append(head, RESUME_MARKS, marks->list[i]);
    }
    if (in->partial.len != 0) {
        cat_mark_append(head, RESUME_PARTIAL, in->partial_of);
        wire_append_varint(head, RESUME_PARTIAL_BYTES, in->partial.len);
    }
    cat_frame_append(out, FRAME_RESUME, chassis_buf_view(head), chassis_view(NULL, 0));
}

void cat_inflow_append(struct cat_flow *f, struct chassis_buf *out)
{
    struct cat_inflow *in = &f->in;
    if (in->state == INFLOW_RESUMING) {
        append_resume(f, out);
    }
    if (!in->stored_due && in->taken - in->reported < REPORT_BYTES) {
        return;
    }
    struct chassis_buf *head = begin_frame(f);
    wire_append_nonzero(head, STORED_SEQUENCE, in->settled);
    wire_append_nonzero(head, STORED_BYTES, in->taken);
    wire_append_nonzero(head, STORED_LOST, f->row.lost);
    if (f->refusal != NULL) {
        wire_append_bytes(head, STORED_REFUSAL, chassis_view_str(f->refusal));
    }
    cat_frame_append(out, FRAME_STORED, chassis_buf_view(head), chassis_view(NULL, 0));
    in->stored_due = false;
    in->reported = in->taken;
}
