/* The sender of a stream: where it resumes, and its events as frames.
 *
 * It keeps no event for the receiver. What is not acknowledged is read again after the next Resume. */
#include "catalyst/sites/link/internal.h"
#include "catalyst/sites/link/stamp.h"

enum {
    READ_AHEAD = 4 * CAT_FRAME_MAX, /* bytes of frames that wait for the link */
    UNSENT_MAX = 16 << 20,          /* of all flows; beyond it each has one frame */
    FOREIGN_MAX = 64,               /* events for other sites that a reader passes over */
};

static struct cat_recipient recipient_of(const struct cat_flow *f)
{
    return (struct cat_recipient){f->peer->named.name, f->link->class_name, f->out.class_from};
}

static void close_reader(struct cat_flow *f)
{
    cat_reader_close(f->out.reader);
    f->out.reader = NULL;
    f->out.asleep = false;
}

void cat_outflow_stop(struct cat_flow *f)
{
    struct cat_links *all = f->peer->all;
    close_reader(f);
    chassis_cancel(all->o.loop, &f->retry);
    all->unsent -= f->out.frames.len - f->out.frames_at;
    chassis_buf_fini(&f->out.frames);
    chassis_buf_fini(&f->out.entries);
    f->out = (struct cat_outflow){0};
}

static void set_position(struct cat_flow *f, uint64_t position)
{
    if (f->row.position != position) {
        f->row.position = position;
        cat_flow_changed(f);
    }
}

/* ---- frames ---- */

static void seal(struct cat_flow *f)
{
    struct cat_outflow *out = &f->out;
    struct chassis_buf *head = &f->peer->all->head;
    size_t before = out->frames.len;
    if (out->entries.len == 0) {
        return;
    }
    chassis_buf_clear(head);
    wire_append_nonzero(head, FLOW_STREAM, f->route);
    wire_append_varint(head, FLOW_ROUND, f->round);
    wire_append_varint(head, EVENTS_EPOCH, out->epoch);
    wire_append_nonzero(head, EVENTS_AFTER, out->base);
    out->sent += cat_frame_append(&out->frames, FRAME_EVENTS, chassis_buf_view(head),
                                  chassis_buf_view(&out->entries));
    f->peer->all->unsent += out->frames.len - before;
    chassis_buf_clear(&out->entries);
}

/* `numbers` has the entry's fields by their numbers, but for its step and event. */
static void add_entry(struct cat_flow *f, struct cat_link_mark at, struct chassis_view event,
                      uint64_t numbers[CAT_FIELDS_MAX])
{
    struct cat_outflow *out = &f->out;
    if (at.epoch != out->epoch || out->entries.len + event.len > CAT_FRAME_DATA_MAX ||
        numbers[ENTRY_SIZE] != 0) {
        seal(f);
    }
    if (out->entries.len == 0) {
        out->epoch = at.epoch;
        out->base = out->last = at.sequence - 1;
    }
    numbers[ENTRY_STEP] = at.sequence - out->last - 1;
    size_t len = event.len != 0 ? 1 + wire_varint_size(event.len) + event.len : 0;
    for (uint32_t i = 1; i < CAT_FIELDS_MAX; i++) {
        len += numbers[i] != 0 ? 1 + wire_varint_size(numbers[i]) : 0;
    }
    wire_append_tag(&out->entries, EVENTS_ENTRIES, WIRE_BYTES);
    chassis_buf_append_varint(&out->entries, len);
    for (uint32_t i = 1; i < CAT_FIELDS_MAX; i++) {
        wire_append_nonzero(&out->entries, i, numbers[i]);
    }
    if (event.len != 0) {
        wire_append_bytes(&out->entries, ENTRY_EVENT, event);
    }
    out->last = at.sequence;
    if (numbers[ENTRY_SIZE] != 0) {
        seal(f);
    }
    cat_link_wake(f->link);
}

static uint64_t in_flight(const struct cat_flow *f)
{
    return f->out.sent + f->out.entries.len - f->out.acknowledged;
}

static bool has_room(const struct cat_flow *f, size_t ahead_max)
{
    size_t ahead = f->out.frames.len - f->out.frames_at;
    return in_flight(f) < CAT_LINK_WINDOW &&
           (ahead == 0 || (ahead < ahead_max && f->peer->all->unsent < UNSENT_MAX));
}

bool cat_outflow_append(struct cat_flow *f, struct chassis_buf *to)
{
    struct cat_outflow *out = &f->out;
    if (out->frames.len == 0) {
        seal(f);
        chassis_buf_fini(&out->entries);
    }
    if (out->frames.len == 0) {
        return false;
    }
    const uint8_t *frame = out->frames.data + out->frames_at;
    uint64_t len = 0;
    wire_varint(frame, out->frames.data + out->frames.len, &len);
    size_t n = wire_varint_size(len) + (size_t)len;
    chassis_buf_append(to, frame, n);
    f->peer->all->unsent -= n;
    out->frames_at += n;
    if (out->frames_at == out->frames.len) {
        chassis_buf_fini(&out->frames);
        out->frames_at = 0;
        cat_outflow_advance(f);
    } else if (out->frames_at >= CAT_LINK_WINDOW) {
        chassis_buf_consume(&out->frames, out->frames_at);
        out->frames_at = 0;
    }
    return true;
}

void cat_outflow_append_refusal(struct cat_flow *f, struct chassis_buf *to)
{
    struct chassis_buf *head = &f->peer->all->head;
    if (f->out.refuses == f->out.told || f->peer->all->o.centre) {
        return;
    }
    f->out.told = f->out.refuses;
    chassis_buf_clear(head);
    wire_append_nonzero(head, FLOW_STREAM, f->route);
    wire_append_nonzero(head, FLOW_ROUND, f->round);
    if (f->out.refuses) {
        wire_append_bytes(head, STORED_REFUSAL, chassis_view_str(f->refusal));
    }
    cat_frame_append(to, FRAME_STORED, chassis_buf_view(head), chassis_view(NULL, 0));
}

/* ---- reading ---- */

/* At a site. False if the event has expired by its corrected time. */
static bool correct_times(const struct cat_flow *f, const struct cat_log_event *stored,
                          const struct cat_event *event, uint64_t numbers[CAT_FIELDS_MAX])
{
    struct cat_clock *clock = cat_broker_clock(f->peer->all->o.broker);
    const struct cat_correction c = cat_clock_history_correction(f->stream, stored, event);
    numbers[ENTRY_SHIFT] = c.shift_ms;
    numbers[ENTRY_TIMELESS] = c.timeless;
    numbers[ENTRY_LAG] = wire_zigzag_encode(c.lag_s);
    numbers[ENTRY_TIME_LAG] = wire_zigzag_encode(c.time_lag_ms);
    return !event->has_expirytime || cat_stamp_expiry_ns(event, &c) > cat_clock_centre(clock);
}

/* False if pieces are left. The reader then offers the event again, so none of it is kept. */
static bool add_pieces(struct cat_flow *f, struct cat_link_mark at, struct chassis_view event,
                       uint64_t numbers[CAT_FIELDS_MAX])
{
    struct cat_outflow *out = &f->out;
    if (memcmp(&at, &out->partial_of, sizeof at) != 0 || out->partial_bytes >= event.len) {
        out->partial_of = at;
        out->partial_bytes = 0;
    }
    numbers[ENTRY_SIZE] = event.len;
    while (out->partial_bytes < event.len && has_room(f, CAT_LINK_WINDOW)) {
        size_t offset = (size_t)out->partial_bytes, n = MIN(event.len - offset, CAT_FRAME_DATA_MAX);
        numbers[ENTRY_OFFSET] = offset;
        add_entry(f, at, chassis_view(event.data + offset, n), numbers);
        out->partial_bytes += n;
    }
    return out->partial_bytes == event.len;
}

/* Reading on is cheaper than a new reader only if the site's next event is near. */
static void pass_over(struct cat_flow *f, uint64_t sequence)
{
    uint64_t own = cat_index_next(f->stream, recipient_of(f), sequence + 1);
    f->out.next = sequence + 1;
    if (own == 0 || own - sequence > FOREIGN_MAX) {
        close_reader(f);
        chassis_post_after(f->peer->all->o.loop, &f->retry, 0);
    }
}

/* At a centre: the command has expired if a jump of the clock proves right. The flow waits for that,
 * and the check of the clock says why. */
static bool hold_in_doubt(struct cat_flow *f, uint64_t sequence, const struct cat_event *event)
{
    struct chassis_time time = cat_clock_time(cat_broker_clock(f->peer->all->o.broker));
    if (!chassis_time_in_doubt(&time) || cat_timestamp_ns(event->expirytime) > time.now_ns) {
        return false;
    }
    f->out.next = sequence;
    close_reader(f);
    cat_flow_wait(f, &(struct chassis_error){.code = CHASSIS_BUSY});
    return true;
}

static int on_event(void *data, struct chassis_view stream, const struct cat_log_event *stored,
                    const struct cat_event *event)
{
    struct cat_flow *f = data;
    struct cat_link_mark at = {cat_reader_epoch(f->out.reader, stored->sequence), stored->sequence};
    uint64_t numbers[CAT_FIELDS_MAX] = {0};
    bool centre = f->peer->all->o.centre;
    if (centre && !cat_index_matches(event, stored->sequence, recipient_of(f))) {
        pass_over(f, stored->sequence);
        return 0;
    }
    if (centre && event->has_expirytime && hold_in_doubt(f, stored->sequence, event)) {
        return 0;
    }
    if (!centre && !correct_times(f, stored, event, numbers)) {
        return 0;
    }
    if (stored->bytes.len > CAT_FRAME_DATA_MAX) {
        f->out.asleep = !add_pieces(f, at, stored->bytes, numbers);
    } else if (has_room(f, READ_AHEAD)) {
        add_entry(f, at, stored->bytes, numbers);
        f->out.partial_bytes = 0; /* the receiver drops its pieces now */
    } else {
        f->out.asleep = true;
    }
    f->out.next = stored->sequence + !f->out.asleep;
    return f->out.asleep;
}

/* Settles the events before `next` without sending them. */
static void skip_to(struct cat_flow *f, uint64_t next, uint64_t lost)
{
    struct cat_link_mark at = {cat_reader_epoch(f->out.reader, next - 1), next - 1};
    add_entry(f, at, chassis_view(NULL, 0), (uint64_t[CAT_FIELDS_MAX]){[ENTRY_LOST] = lost});
    f->out.partial_bytes = 0;
}

/* Expired events are left out. At a site they would otherwise stay in the backlog. */
static void on_pause(void *data, uint64_t next)
{
    struct cat_flow *f = data;
    if (next > f->out.next && !f->peer->all->o.centre) {
        if (!has_room(f, READ_AHEAD)) {
            return;
        }
        skip_to(f, next, 0);
    }
    f->out.next = MAX(f->out.next, next);
}

static void on_gap(void *data, struct chassis_view stream, uint64_t from, uint64_t to)
{
    struct cat_flow *f = data;
    if (to <= from) {
        return;
    }
    uint64_t lost =
        f->peer->all->o.centre ? cat_index_count(f->stream, recipient_of(f), from, to) : to - from;
    if (lost != 0) {
        skip_to(f, to, lost);
    }
    f->out.next = to;
}

static void on_ended(void *data, int status, const struct chassis_error *err)
{
    struct cat_flow *f = data;
    close_reader(f);
    if (status == CHASSIS_NOT_FOUND) {
        cat_link_refuse(f->link, chassis_error_text(err)); /* the next link creates it again */
    } else {
        cat_flow_wait(f, err);
    }
}

/* ---- resuming ---- */

int cat_outflow_stream(struct cat_flow *f, struct cat_stream_info *ret_info,
                       struct chassis_error *err)
{
    int rc = cat_copied_get(f->stream, ret_info, err);
    bool is_new = f->row.number == 0;
    if (rc == 0 ? f->row.number == ret_info->number : !is_new) {
        return rc;
    }
    /* All events of a stream that is younger than the flow are due. */
    f->row.base = f->row.position = rc == 0 && is_new ? ret_info->log.first - 1 : 0;
    f->row.number = rc == 0 ? ret_info->number : UINT32_MAX;
    cat_flow_changed(f);
    if (!f->peer->all->o.centre) {
        cat_flow_save(f, NULL);
    }
    return rc;
}

bool cat_outflow_set_floor(struct cat_flow *f, enum cat_floor floor, uint64_t sequence)
{
    struct cat_link_mark at = {
        cat_stream_epoch(f->peer->all->o.broker, cat_flow_stream(f), sequence), sequence};
    if (sequence == 0 || at.epoch == 0 || memcmp(&at, &f->floors[floor], sizeof at) == 0) {
        return false;
    }
    f->floors[floor] = at;
    f->row.base = floor == FLOOR_ALL ? MAX(sequence, f->row.base) : f->row.base;
    cat_flow_changed(f);
    return true;
}

uint64_t cat_outflow_above(const struct cat_flow *f, enum cat_floor floor)
{
    struct cat_link_mark at = f->floors[floor];
    struct cat_epoch_range range;
    for (uint32_t i = 0; at.sequence != 0 &&
                         cat_stream_epoch_at(f->peer->all->o.broker, cat_flow_stream(f), i, &range);
         i++) {
        if (range.id == at.epoch) {
            return MIN(at.sequence, range.last) + 1;
        }
    }
    return 0;
}

/* Whether the site has no mark from the time of its last confirmation, or before. It then has a fresh
 * disk, and must not get the confirmed commands again. */
static bool has_begun_anew(const struct cat_flow *f)
{
    uint64_t epoch = cat_stream_epoch(f->peer->all->o.broker, cat_flow_stream(f), f->row.position);
    return epoch != 0 && (f->marks.n == 0 || f->marks.list[0].epoch > epoch);
}

/* The sender goes on behind the furthest mark whose epoch it has, but not past the end of that epoch:
 * it may have lost that tail, and given its sequences to other events. If it has none of the epochs,
 * it sends all that it keeps, and the marks only say how much of what was removed is lost. */
static uint64_t resume_point(struct cat_flow *f, uint64_t first_kept)
{
    const struct cat_links *all = f->peer->all;
    const struct cat_link_marks *marks = &f->marks;
    struct cat_epoch_range range;
    uint64_t next = 0, oldest = 1;
    for (uint32_t i = 0; cat_stream_epoch_at(all->o.broker, cat_flow_stream(f), i, &range); i++) {
        oldest = i == 0 ? range.first : oldest;
        range.last = (all->o.planted & CAT_PLANTED_NO_EPOCHS) != 0 ? INT64_MAX : range.last;
        for (const struct cat_link_mark *m = marks->list; m < marks->list + marks->n; m++) {
            if (m->epoch == range.id) {
                next = MAX(next, MIN(m->sequence, range.last) + 1);
            }
        }
    }
    if (next == 0 && all->o.centre && has_begun_anew(f)) {
        next = f->row.position + 1;
    } else if (next == 0 && marks->n != 0) {
        next = MIN(marks->list[marks->n - 1].sequence, oldest - 1) + 1;
    }
    next = MAX(next, cat_outflow_above(f, FLOOR_ALL));
    return MAX(next, MIN(f->row.base + 1, first_kept));
}

static int open_reader(struct cat_flow *f, struct chassis_error *err)
{
    static const struct cat_reader_ops ops = {on_event, on_pause, on_gap, on_ended};
    struct cat_links *all = f->peer->all;
    struct cat_stream_info info;
    if (f->out.state == OUTFLOW_ASKED) {
        if (cat_outflow_stream(f, &info, err) != 0) {
            return err->code;
        }
        if (f->out.refuses) {
            cat_flow_goes_on(f);
        }
        f->out.state = OUTFLOW_OPEN;
        f->out.class_from = cat_outflow_above(f, FLOOR_CLASS);
        f->out.next = resume_point(f, info.log.first);
        set_position(f, f->out.next - 1);
    }
    if (all->o.centre && cat_index_open(f->stream, err) != 0) {
        return err->code;
    }
    uint64_t from =
        all->o.centre ? cat_index_next(f->stream, recipient_of(f), f->out.next) : f->out.next;
    if (from == 0) {
        return 0;
    }
    const struct cat_reader_options options = {
        .stream = cat_flow_stream(f),
        .start = {.kind = CAT_START_SEQUENCE, .sequence = from},
        .delayed_at_once = true,
        .expired_too = !all->o.centre,
        .ops = &ops,
        .data = f};
    f->out.asleep = true;
    return cat_reader_open(all->o.broker, &options, &f->out.reader, err);
}

void cat_outflow_advance(struct cat_flow *f)
{
    struct cat_outflow *out = &f->out;
    struct chassis_error err = {0};
    if (out->state == OUTFLOW_IDLE || f->retry.due_ns != 0) {
        return;
    }
    if (out->reader == NULL && open_reader(f, &err) != 0) {
        cat_flow_wait(f, &err);
    } else if (out->reader != NULL && out->asleep && out->frames.len == 0 &&
               in_flight(f) <= CAT_LINK_WINDOW - READ_AHEAD) {
        out->asleep = false;
        cat_reader_wake(out->reader);
    }
}

/* A flow that waits, as it does after damage, has no reader to tell it that its stream was deleted.
 * Its position would pass over the first events of a new one. */
static void on_retry(struct chassis_timer *timer)
{
    struct cat_flow *f = chassis_container_of(timer, struct cat_flow, retry);
    struct cat_stream_info info;
    int rc = cat_stream_get(f->peer->all->o.broker, cat_flow_stream(f), &info, NULL);
    bool deleted = rc == 0 ? info.number != f->row.number : rc == CHASSIS_NOT_FOUND;
    if (f->out.state == OUTFLOW_OPEN && deleted) {
        cat_link_refuse(f->link, "a stream that it copies was deleted");
    } else {
        cat_outflow_advance(f);
    }
}

void cat_outflow_init(struct cat_flow *f)
{
    f->retry.run = on_retry;
}

int cat_outflow_resume(struct cat_flow *f, const struct cat_fields *resume,
                       struct chassis_error *err)
{
    struct chassis_reader reader = chassis_reader(resume->message);
    struct cat_fields mark;
    cat_outflow_stop(f);
    f->marks.n = 0;
    while (cat_fields_next(&reader, RESUME_MARKS, &mark)) {
        reader.bad = f->marks.n == CAT_LINK_MARKS_MAX;
        if (!reader.bad) {
            f->marks.list[f->marks.n++] = cat_mark_of(&mark);
        }
    }
    if (reader.bad || resume->number[FLOW_ROUND] != (uint64_t)f->round + 1 ||
        !cat_fields_read(resume->bytes[RESUME_PARTIAL], &mark)) {
        return chassis_error_set(err, CHASSIS_MALFORMED,
                                 "Resume must have the next round and at most %d marks",
                                 CAT_LINK_MARKS_MAX);
    }
    f->round++;
    f->out.state = OUTFLOW_ASKED;
    f->out.partial_of = cat_mark_of(&mark);
    f->out.partial_bytes = resume->number[RESUME_PARTIAL_BYTES];
    cat_flow_goes_on(f);
    cat_outflow_advance(f);
    return 0;
}

void cat_outflow_report_confirmed(const struct cat_flow *f)
{
    const struct cat_links_options *o = &f->peer->all->o;
    struct cat_stream_info info;
    if (o->ops->confirmed != NULL &&
        cat_stream_get(o->broker, cat_flow_stream(f), &info, NULL) == 0 &&
        info.number == f->row.number) {
        o->ops->confirmed(o->data, &info, f->row.position);
    }
}

int cat_outflow_stored(struct cat_flow *f, const struct cat_fields *stored,
                       struct chassis_error *err)
{
    uint64_t sequence = stored->number[STORED_SEQUENCE], bytes = stored->number[STORED_BYTES];
    char refusal[CAT_LINK_TEXT_SIZE];
    if (stored->number[FLOW_ROUND] != f->round || bytes > f->out.sent ||
        bytes < f->out.acknowledged || sequence > f->out.last) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "Stored names what was not sent");
    }
    if (f->retry.due_ns == 0) { /* otherwise this end has a refusal of its own */
        cat_frame_text(stored->bytes[STORED_REFUSAL], refusal, sizeof refusal);
        cat_text_set(&f->refusal, refusal);
        f->out.refuses = false;
        cat_link_wake(f->out.told ? f->link : NULL);
    }
    if (f->row.lost != MIN(stored->number[STORED_LOST], INT64_MAX)) {
        f->row.lost = MIN(stored->number[STORED_LOST], INT64_MAX);
        cat_flow_changed(f);
    }
    set_position(f, MAX(f->row.position, sequence));
    f->out.acknowledged = bytes;
    cat_outflow_report_confirmed(f);
    cat_outflow_advance(f);
    return 0;
}
