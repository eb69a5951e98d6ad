/* From a publish to its `done`.
 *
 * cat_publish adds each event to the batches of its streams. At the end of the loop iteration each
 * stream gets one append. When that completes, readers get the events first. Then `done` runs for
 * the publishes without pending events, in the order of their queues.
 *
 * Nothing is allocated per event: the arrays of a batch are reused.
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "catalyst/broker/internal.h"
#include "catalyst/event/subject.h"
#include "streams/space.h"

enum {
    BATCHES_KEPT_MAX = 16,
    BATCH_KEPT_EVENTS = 8192,
    EVENT_OVERHEAD = 96, /* of an event under way, beside its bytes */
    HELD_MAX = 65536,    /* events per stream that wait for the dedupe rebuild */
    AHEAD = 8,           /* prefetch distance in the dedupe index, in events */
};

struct held {
    struct item item;
    uint16_t marks;
};

/* ---- ordered queues ---- */

static struct cat_publish_order *order_of(struct cat_broker *b, const struct cat_publish *p)
{
    return p->order != NULL ? p->order : &b->common;
}

/* `p` has no pending events. Moves the completed publishes at the front of its queue to `ready`. */
static void settle(struct cat_broker *b, struct cat_publish *p)
{
    struct cat_publish_order *order = order_of(b, p);
    while (order->first != NULL && order->first->under_way == 0) {
        struct cat_publish *first = order->first;
        order->first = first->next;
        if (order->first == NULL) {
            order->last = NULL;
        }
        first->next = NULL;
        *b->ready_tail = first;
        b->ready_tail = &first->next;
    }
}

void cat_publish_unref(struct cat_broker *b, struct cat_publish *p)
{
    CHASSIS_ASSERT(p->under_way != 0);
    if (--p->under_way == 0) {
        settle(b, p);
    }
}

void cat_publish_run_ready(struct cat_broker *b)
{
    while (b->ready != NULL) {
        struct cat_publish *p = b->ready;
        b->ready = p->next;
        if (b->ready == NULL) {
            b->ready_tail = &b->ready;
        }
        b->publish_bytes -= p->bytes;
        b->n_publishes--;
        p->done(p); /* may free it, and publish */
    }
    chassis_gauge_set(b->bytes_under_way, (int64_t)b->publish_bytes);
    cat_broker_close_if_idle(b);
}

/* ---- batches ---- */

static struct batch *batch_take(struct stream *s)
{
    struct cat_broker *b = s->broker;
    struct batch *batch = b->free_batches;
    if (batch != NULL) {
        b->free_batches = batch->next;
        b->n_free_batches--;
    } else {
        batch = chassis_base_zalloc(sizeof *batch);
        chassis_list_init(&batch->link);
    }
    batch->stream = s;
    batch->next = NULL;
    s->gathering = batch;
    *b->gathering_tail = batch;
    b->gathering_tail = &batch->next;
    return batch;
}

static void batch_free(struct batch *batch)
{
    free(batch->views);
    free(batch->marks);
    free(batch->items);
    free(batch->entries);
    free(batch->duplicates);
    free(batch);
}

void cat_batch_give_back(struct cat_broker *b, struct batch *batch)
{
    batch->n = batch->n_duplicates = 0;
    batch->bytes = 0;
    batch->waiting_ns = 0;
    batch->was_blocked = false;
    batch->stream = NULL;
    if (b->n_free_batches >= BATCHES_KEPT_MAX || batch->cap > BATCH_KEPT_EVENTS) {
        batch_free(batch);
        return;
    }
    batch->next = b->free_batches;
    b->free_batches = batch;
    b->n_free_batches++;
}

static void batch_grow(struct batch *batch)
{
    uint32_t cap = batch->cap = batch->cap != 0 ? batch->cap * 2 : 16;
    batch->views = chassis_base_realloc(batch->views, cap * sizeof *batch->views);
    batch->marks = chassis_base_realloc(batch->marks, cap * sizeof *batch->marks);
    batch->items = chassis_base_realloc(batch->items, cap * sizeof *batch->items);
    batch->entries = chassis_base_realloc(batch->entries, cap * sizeof *batch->entries);
}

static void batch_add(struct stream *s, struct item item, uint16_t marks, uint64_t entry)
{
    struct batch *batch = s->gathering != NULL ? s->gathering : batch_take(s);
    if (batch->n == batch->cap) {
        batch_grow(batch);
    }
    struct chassis_view bytes = item.publish->events[item.event].event.bytes;
    batch->views[batch->n] = bytes;
    batch->marks[batch->n] = marks;
    batch->items[batch->n] = item;
    batch->entries[batch->n] = entry;
    batch->n++;
    batch->bytes += bytes.len;
    item.publish->under_way++;
}

/* A duplicate of a pending event is acknowledged together with that event. */
static void batch_ride(struct stream *s, struct item item, uint64_t entry)
{
    struct batch *batch = s->gathering != NULL ? s->gathering : s->newest;
    batch->duplicates = array_grow(batch->duplicates, &batch->cap_duplicates,
                                   batch->n_duplicates + 1, sizeof *batch->duplicates);
    batch->duplicates[batch->n_duplicates++] =
        (struct pending_duplicate){item, entry, s->n_failures};
    item.publish->under_way++;
}

/* ---- one event into one stream ---- */

void cat_publish_duplicate(struct stream *s, struct item item, uint64_t sequence)
{
    struct cat_publish_event *e = &item.publish->events[item.event];
    chassis_counter_add(s->broker->duplicates, 1);
    if (item.first) {
        e->duplicate = true;
        e->sequence = sequence >= s->first ? sequence : 0;
    }
}

static struct fingerprint fingerprint_of(struct cat_broker *b, struct cat_publish_event *e)
{
    if ((e->fingerprint.low | e->fingerprint.high) == 0) { /* not computed yet */
        e->fingerprint = cat_dedupe_fingerprint(b->dedupe_key, e->event.source, e->event.id);
    }
    return e->fingerprint;
}

/* Prefetches a slot of the dedupe index, which is larger than the CPU caches. */
static void look_ahead(struct cat_broker *b, struct cat_publish *p, uint32_t i)
{
    const struct stream *s = cat_model_by_number(b, b->last_deduped);
    if (i < p->n_events && s != NULL && s->dedupe != NULL) {
        cat_dedupe_prefetch(s->dedupe, fingerprint_of(b, &p->events[i]));
    }
}

/* True when the event was seen before; otherwise it is noted. */
static bool deduped(struct stream *s, struct item item, int64_t now_ns, uint64_t *ret_entry)
{
    struct fingerprint fingerprint = fingerprint_of(s->broker, &item.publish->events[item.event]);
    uint64_t entry;
    s->broker->last_deduped = s->number;
    if (!cat_dedupe_find(s->dedupe, fingerprint, now_ns, &entry)) {
        *ret_entry = cat_dedupe_add(s->dedupe, fingerprint, now_ns);
        return false;
    }
    uint64_t sequence = cat_dedupe_sequence(s->dedupe, entry);
    bool on_its_way = sequence == 0 || sequence > s->readable;
    if (!on_its_way || (s->gathering == NULL && s->newest == NULL)) {
        cat_publish_duplicate(s, item, sequence);
    } else {
        batch_ride(s, item, entry);
    }
    return true;
}

static void hold(struct stream *s, struct item item, uint16_t marks)
{
    struct held_events *held = cat_rebuild_held(s);
    if (held->n == HELD_MAX) {
        cat_refuse_unavailable(s, item, CHASSIS_UNAVAILABLE,
                               "the stream is still being read after a start");
        return;
    }
    held->events = array_grow(held->events, &held->cap, held->n + 1, sizeof *held->events);
    held->events[held->n++] = (struct held){item, marks};
    item.publish->under_way++;
}

static void put(struct stream *s, struct item item, uint16_t marks, int64_t now_ns)
{
    const struct cat_stream_config *config = &s->config->is;
    size_t len = item.publish->events[item.event].event.bytes.len;
    uint64_t entry = 0;
    if (item.publish->stop_at_refusal && item.publish->order->stopped) {
        cat_refuse_event(s->broker, item, CHASSIS_ABORTED,
                         "an earlier event of this call was refused");
        return;
    }
    if (len > config->event_bytes_max && !item.publish->forwarded) {
        cat_refuse_too_large(s, item);
        return;
    }
    if (cat_stream_is_blocked(item.publish, s)) {
        cat_refuse_unavailable(s, item, CHASSIS_UNAVAILABLE,
                               "the stream was unavailable for an earlier event of this call");
        return;
    }
    if (s->log->unreachable &&
        item.publish->round != 0) { /* later answers of the call would wait */
        cat_refuse_away(s, item);
        return;
    }
    if (s->log->lost) { /* dedupe would report a lost event as stored */
        cat_refuse_event(s->broker, item, CHASSIS_DATA_LOSS, CAT_LOG_LOST);
        return;
    }
    if (item.publish->forwarded) {
        if (s->rebuild != NULL) { /* it begins only when no append is pending */
            hold(s, item, marks);
            return;
        }
    } else if (config->dedupe_ms != 0) {
        if (!cat_rebuild_is_done(s, now_ns)) {
            hold(s, item, marks);
            return;
        }
        if (deduped(s, item, now_ns, &entry)) {
            return;
        }
    } else {
        s->dedupe_stale = true;
    }
    const char *limit = config->when_full == CAT_REFUSE_NEW ? cat_retention_refuses(s, len) : NULL;
    if (limit != NULL) {
        if (entry != 0) {
            cat_dedupe_remove(s->dedupe, entry);
        }
        cat_refuse_full(s, item, limit);
        return;
    }
    batch_add(s, item, marks, entry);
}

void cat_publish_release(struct stream *s, struct held_events held, int status,
                         const struct chassis_error *err)
{
    int64_t now_ns = broker_now(s->broker);
    for (size_t i = 0; i < held.n; i++) {
        const struct held *event = &held.events[i];
        if (status == 0) {
            put(s, event->item, event->marks, now_ns);
        } else {
            cat_fail_event(s, event->item, status, err);
        }
        cat_publish_unref(s->broker, event->item.publish);
    }
    free(held.events);
    chassis_defer(s->broker->loop, &s->broker->flush);
}

/* ---- a publish ---- */

struct spread { /* distributes an event to the streams whose rules match */
    struct cat_broker *broker;
    struct item item;
    uint16_t marks;
    int64_t now_ns;
    const struct stream *admitted;       /* the last one that `admits` has allowed */
    const struct cat_stream_names *only; /* of the publish; NULL = all that match */
    bool reached;                        /* one of those streams has matched */
};

/* False: the event has been refused. */
static bool may_go_to(struct spread *to, const struct stream *s)
{
    struct cat_publish *p = to->item.publish;
    struct chassis_error err;
    if (p->admits == NULL || s == to->admitted) {
        return true;
    }
    if (p->admits(p, stream_name(s), &err) != 0) {
        cat_refuse_event(to->broker, to->item, err.code, err.text);
        return false;
    }
    to->admitted = s;
    return true;
}

static bool is_named(const struct cat_stream_names *names, const struct stream *s)
{
    for (unsigned i = 0; i < names->n; i++) {
        if (chassis_view_eq(names->names[i], stream_name(s))) {
            return true;
        }
    }
    return false;
}

static bool matches(struct chassis_view pattern, struct chassis_view name)
{
    return pattern.len == 0 || cat_subject_match(pattern, name);
}

/* Whether the stream takes the event by a rule whose source begins with `prefix`. */
static bool takes_by_source(const struct stream *s, const struct cat_event *event,
                            struct chassis_view prefix)
{
    const struct cat_selection *rules = s->config->is.takes.items;
    for (size_t i = 0; i < s->config->is.takes.n; i++) {
        if (chassis_view_starts_with(rules[i].source, prefix) &&
            matches(rules[i].source, event->source) && matches(rules[i].type, event->type) &&
            matches(rules[i].subject, event->subject)) {
            return true;
        }
    }
    return false;
}

static void spread_to(void *data, uint32_t number)
{
    struct spread *to = data;
    struct stream *s = cat_model_by_number(to->broker, number);
    if (s == NULL) {
        return;
    }
    struct chassis_view prefix = to->item.publish->source_prefix;
    struct cat_publish_event *e = &to->item.publish->events[to->item.event];
    if (prefix.len != 0 && s != to->broker->catch_all && !takes_by_source(s, &e->event, prefix)) {
        e->withheld = true;
        return;
    }
    bool wanted = to->only == NULL || is_named(to->only, s);
    to->reached |= wanted;
    e->copied = !to->item.first;
    if (!wanted) { /* it has the event already */
        to->marks |= CAT_MARK_COPY;
    } else if (s->phase == STREAM_UNAVAILABLE) {
        struct chassis_error err = {0};
        cat_stream_refuses(to->broker, stream_name(s), &err);
        cat_refuse_unavailable(s, to->item, err.code, err.text);
        /* A client with rounds will send the original to this stream. */
        to->marks |= to->item.publish->round != 0 ? CAT_MARK_COPY : 0;
    } else if (may_go_to(to, s)) {
        put(s, to->item, to->marks, to->now_ns);
        to->marks |= CAT_MARK_COPY;
    }
    to->item.first = false;
}

static uint16_t marks_of(const struct cat_publish *p, const struct cat_event *event)
{
    bool delayed = event->has_notbefore || event->delay_ms > 0;
    return (uint16_t)((p->copy ? CAT_MARK_COPY : 0) | (delayed ? CAT_MARK_DELAYED : 0) |
                      (event->has_expirytime ? CAT_MARK_EXPIRES : 0));
}

static void begin_event(struct spread *to, struct cat_publish *p, uint32_t i,
                        const struct cat_stream_names *only)
{
    to->item = (struct item){p, i, true};
    to->marks = marks_of(p, &p->events[i].event);
    to->only = only;
    to->reached = false;
}

/* Offers the event to each stream whose rules match. If `only` has excluded them all, the rules
 * have changed since the refusal. The event then counts as new, or it would be stored nowhere. */
static void spread_by_rules(struct spread *to, const struct cat_event *event)
{
    struct cat_subject_index *rules = to->broker->rules;
    cat_subject_index_match(rules, event->source, event->type, event->subject, spread_to, to);
    if (to->only != NULL && !to->reached) {
        begin_event(to, to->item.publish, to->item.event, NULL);
        cat_subject_index_match(rules, event->source, event->type, event->subject, spread_to, to);
    }
}

/* The clock is read once per iteration. */
static int64_t iteration_now(struct cat_broker *b)
{
    b->iteration_ns = b->iteration_ns != 0 ? b->iteration_ns : broker_now(b);
    return b->iteration_ns;
}

static void put_all(struct cat_broker *b, struct cat_publish *p, struct stream *stream)
{
    struct spread to = {.broker = b, .now_ns = iteration_now(b)};
    bool by_rules = stream == NULL && cat_subject_index_count(b->rules) != 0;
    for (uint32_t i = 0; i < AHEAD; i++) {
        look_ahead(b, p, i);
    }
    for (uint32_t i = 0; i < p->n_events; i++) {
        look_ahead(b, p, i + AHEAD);
        const struct cat_event *event = &p->events[i].event;
        begin_event(&to, p, i, p->only);
        if (b->forwarder.data != NULL && !p->forwarded && !p->copy &&
            cat_event_is_forwarded(event)) {
            cat_refuse_event(b, to.item, CHASSIS_INVALID_ARGUMENT,
                             "the attribute '" CAT_SITEFROM "' is reserved for sites: remove it");
            continue;
        }
        if (by_rules) {
            spread_by_rules(&to, event);
        }
        if (stream != NULL || (to.item.first && may_go_to(&to, b->catch_all))) {
            put(stream != NULL ? stream : b->catch_all, to.item, to.marks, to.now_ns);
        }
    }
}

static int admit(struct cat_broker *b, struct cat_publish *p, struct stream **ret_stream,
                 struct chassis_error *err)
{
    if (b->closing) {
        return chassis_error_set(err, b->replicated ? CHASSIS_NOT_LEADER : CHASSIS_SHUTTING_DOWN,
                                 "the broker is closing");
    }
    if (b->publish_bytes != p->bytes && b->publish_bytes > b->publish_bytes_max) {
        return chassis_error_set(err, CHASSIS_BUSY,
                                 "%zu bytes of events wait to be stored, at most %zu may",
                                 b->publish_bytes - p->bytes, b->publish_bytes_max);
    }
    if (b->publish_bytes != p->bytes &&
        b->publish_bytes > chassis_streams_burst_bytes(b->streams)) {
        return chassis_error_set(err, p->tried_once ? CHASSIS_UNAVAILABLE : CHASSIS_BUSY,
                                 "the disk is nearly full, and %zu bytes of events wait to be "
                                 "stored: send the event again",
                                 b->publish_bytes - p->bytes);
    }
    if (p->stream.len != 0 && p->admits != NULL && p->admits(p, p->stream, err) != 0) {
        return err->code;
    }
    *ret_stream = p->stream.len != 0 ? cat_model_open_stream(b, p->stream) : NULL;
    if (p->stream.len != 0 && *ret_stream == NULL) {
        const struct stream *closed = cat_model_find(b, p->stream);
        int rc = cat_stream_refuses(b, p->stream, err);
        if (closed != NULL) {
            cat_block_stream(p, closed, rc);
        }
        return rc;
    }
    return 0;
}

void cat_publish(struct cat_broker *b, struct cat_publish *p)
{
    struct cat_publish_order *order = order_of(b, p);
    struct stream *stream = NULL;
    p->status = 0;
    p->err.code = 0;
    p->err.text[0] = '\0';
    p->next = NULL;
    p->under_way = 1;
    p->bytes = 0;
    for (uint32_t i = 0; i < p->n_events; i++) {
        struct cat_publish_event *e = &p->events[i];
        e->status = 0;
        e->duplicate = e->copied = e->withheld = false;
        e->sequence = 0;
        e->fingerprint = (struct fingerprint){0};
        p->bytes += e->event.bytes.len + EVENT_OVERHEAD;
    }
    CHASSIS_ASSERT(p->round == 0 || p->order != NULL);
    if (p->round > order->round) {
        order->round = p->round;
        order->n_blocked = 0;
    }
    *(order->last != NULL ? &order->last->next : &order->first) = p;
    order->last = p;
    b->publish_bytes += p->bytes;
    b->n_publishes++;
    int rc = admit(b, p, &stream, &p->err);
    if (rc == 0) {
        put_all(b, p, stream);
    } else {
        cat_refuse_whole(p, rc);
    }
    cat_publish_unref(b, p);
    chassis_defer(b->loop, &b->flush);
}

void cat_publish_init(struct cat_broker *b)
{
    b->flush.run = cat_append_batches;
    b->ready_tail = &b->ready;
    b->gathering_tail = &b->gathering;
    b->waiting_tail = &b->waiting;
    b->retry.run = cat_append_waiting;
    chassis_list_init(&b->in_flight);
}

void cat_publish_fini(struct cat_broker *b)
{
    for (struct batch *batch = b->free_batches, *next; batch != NULL; batch = next) {
        next = batch->next;
        batch_free(batch);
    }
    *b->gathering_tail = b->waiting;
    for (struct batch *batch = b->gathering, *next; batch != NULL; batch = next) {
        next = batch->next;
        batch_free(batch);
    }
    chassis_list_foreach_safe (link, &b->in_flight) {
        batch_free(chassis_list_entry(link, struct batch, link));
    }
}
