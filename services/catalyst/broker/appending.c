/* Appends batches to their engines: one append per stream at the end of a loop iteration. Passes
 * the results on to producers, readers and dedupe.
 *
 * A batch that finds the disk full waits while removed events are giving room back. Later events of
 * its stream join it, so they keep their order. A batch that was appended before the followers' disks
 * were known to be full stays pending, but its producers are answered. */
#include <math.h>

#include "catalyst/broker/internal.h"
#include "catalyst/broker/journal_log.h"
#include "consensus/space.h"
#include "streams/space.h"

enum { RETRY_MS = 10 };

static void on_appended(struct cat_append *append, int status, const struct chassis_error *err);

/* Ends the wait of the event's publish, if that still waits. */
static void fail_item(struct stream *s, struct item *item, int status,
                      const struct chassis_error *err)
{
    if (item->publish != NULL) {
        cat_fail_event(s, *item, status, err);
        cat_publish_unref(s->broker, item->publish);
        item->publish = NULL;
    }
}

static void batch_failed(struct batch *batch, int status, const struct chassis_error *err)
{
    struct stream *s = batch->stream;
    s->n_failures++;
    for (uint32_t i = batch->n; i-- > 0;) { /* the newest first: the ring shrinks again */
        if (batch->entries[i] != 0 && s->dedupe != NULL) {
            cat_dedupe_remove(s->dedupe, batch->entries[i]);
        }
    }
    for (uint32_t i = 0; i < batch->n; i++) {
        fail_item(s, &batch->items[i], status, err);
    }
    for (uint32_t i = 0; i < batch->n_duplicates; i++) {
        fail_item(s, &batch->duplicates[i].item, status, err);
    }
}

/* A client with rounds sends the event again by itself. Without dedupe it would then get a final refusal
 * of an event that is stored later. */
static bool takes_doubt(const struct stream *s, const struct cat_publish *p)
{
    return p != NULL && p->takes_doubt && (p->round == 0 || s->config->is.dedupe_ms != 0);
}

/* The events are stored once there is room. So dedupe keeps them, however long that takes. */
static void on_blocked(struct cat_append *append, const struct chassis_error *err)
{
    struct batch *batch = chassis_container_of(append, struct batch, append);
    struct stream *s = batch->stream;
    int64_t now_ns = broker_now(s->broker);
    uint32_t n_riding = 0;
    batch->was_blocked = true;
    for (uint32_t i = 0; i < batch->n; i++) {
        if (batch->entries[i] != 0 && s->dedupe != NULL) {
            cat_dedupe_renew(s->dedupe, batch->entries[i], now_ns);
        }
        if (takes_doubt(s, batch->items[i].publish)) {
            fail_item(s, &batch->items[i], err->code, err);
        }
    }
    for (uint32_t i = 0; i < batch->n_duplicates; i++) {
        if (takes_doubt(s, batch->duplicates[i].item.publish)) {
            fail_item(s, &batch->duplicates[i].item, err->code, err);
        } else {
            batch->duplicates[n_riding++] = batch->duplicates[i];
        }
    }
    batch->n_duplicates = n_riding;
    if (s->rebuild != NULL) { /* it waits for this batch; its events are not appended yet */
        struct held_events held = *cat_rebuild_held(s);
        *cat_rebuild_held(s) = (struct held_events){0};
        cat_publish_release(s, held, err->code, err);
    }
    chassis_defer(s->broker->loop, &s->broker->flush);
}

static void know_sequences(struct batch *batch)
{
    struct stream *s = batch->stream;
    for (uint32_t i = 0; i < batch->n && s->dedupe != NULL; i++) {
        if (batch->entries[i] != 0) {
            cat_dedupe_set_sequence(s->dedupe, batch->entries[i], batch->append.first_sequence + i);
        }
    }
}

static struct fingerprint identify(const struct cat_append *append, uint32_t i)
{
    static const uint8_t key[16];
    struct item item = ((const struct batch *)append)->items[i];
    const struct cat_event *event = &item.publish->events[item.event].event;
    return cat_dedupe_fingerprint(key, event->source, event->id);
}

/* Whether waiting helps a batch that the journal has refused for space. An append in flight counts,
 * because a stream at its limit removes as much when it is stored. */
static bool expects_room(struct stream *s)
{
    struct cat_broker *b = s->broker;
    return cat_log_is_journal(s->log) && !chassis_streams_is_blocked(b->streams) &&
           (s->n_batches != 0 || cat_retention_is_removing(b) ||
            chassis_streams_reclaims_room(b->streams));
}

/* Lets a batch wait for room, and returns 0. Otherwise returns why its events are refused. */
static int wait_for_room(struct batch *batch, struct chassis_error *err)
{
    struct cat_broker *b = batch->stream->broker;
    uint64_t now_ns = chassis_now_ns(b->loop);
    cat_retention_flush(b);
    if (!expects_room(batch->stream)) {
        return cat_log_is_journal(batch->stream->log) ? cat_advise_on_full_disk(b->streams, err)
                                                      : CHASSIS_NO_SPACE;
    }
    if (b->closing) {
        return chassis_error_set(err, b->replicated ? CHASSIS_NOT_LEADER : CHASSIS_SHUTTING_DOWN,
                                 "the broker is closing");
    }
    batch->waiting_ns = batch->waiting_ns != 0 ? batch->waiting_ns : now_ns;
    if (now_ns - batch->waiting_ns >= SPACE_WAIT_MS * CHASSIS_NS_PER_MS) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                 "the disk is nearly full, and the room of removed events is still "
                                 "being freed: send the event again");
    }
    if (b->waiting == NULL) {
        chassis_post_after(b->loop, &b->retry, RETRY_MS * CHASSIS_NS_PER_MS);
    }
    batch->stream->gathering = batch;
    batch->next = NULL;
    *b->waiting_tail = batch;
    b->waiting_tail = &batch->next;
    return 0;
}

void cat_append_waiting(struct chassis_timer *timer)
{
    struct cat_broker *b = chassis_container_of(timer, struct cat_broker, retry);
    *b->waiting_tail = b->gathering;
    b->gathering_tail = b->gathering != NULL ? b->gathering_tail : b->waiting_tail;
    b->gathering = b->waiting;
    b->waiting = NULL;
    b->waiting_tail = &b->waiting;
    chassis_defer(b->loop, &b->flush);
}

static void batch_append(struct batch *batch, int64_t now_ns, int64_t wall_ns)
{
    struct stream *s = batch->stream;
    struct cat_broker *b = s->broker;
    struct chassis_error err = {0};
    int rc = s->phase == STREAM_OPEN ? 0 : cat_stream_not_found(stream_name(s), &err);
    if (b->deposed) {
        rc = chassis_error_set(&err, CHASSIS_NOT_LEADER, "this node has stopped leading");
    }
    if (rc == 0 && s->epoch_state != EPOCH_COMMITTED) {
        cat_epoch_prepare(s);
    }
    if (rc == 0 && b->forwarder.before_append != NULL) {
        b->forwarder.before_append(b->forwarder.data, stream_name(s), s->last + 1, batch->n);
    }
    s->gathering = NULL;
    batch->append = (struct cat_append){.events = batch->views,
                                        .marks = batch->marks,
                                        .n_events = batch->n,
                                        .time_ns = wall_ns,
                                        .clock_ns = now_ns,
                                        .dedupe_ms = s->config->is.dedupe_ms,
                                        .identify = identify,
                                        .appended = on_appended,
                                        .blocked = on_blocked};
    rc = rc == 0 ? s->log->ops->append(s->log, &batch->append, &err) : rc;
    if (rc == CHASSIS_NO_SPACE && (rc = wait_for_room(batch, &err)) == 0) {
        return;
    }
    if (rc < 0) {
        batch_failed(batch, rc, &err);
        cat_batch_give_back(b, batch);
        if (s->n_batches == 0 && s->rebuild != NULL) {
            cat_rebuild_go_on(s);
        }
        cat_stream_free_if_unused(s);
        return;
    }
    s->n_batches++;
    s->bytes_in_flight += batch->bytes;
    s->newest = batch;
    chassis_list_append(&b->in_flight, &batch->link);
    if (batch->append.first_sequence != 0) {
        s->last = batch->append.first_sequence + batch->n - 1;
        know_sequences(batch);
    }
}

void cat_append_batches(struct chassis_task *task)
{
    struct cat_broker *b = chassis_container_of(task, struct cat_broker, flush);
    int64_t now_ns = broker_now(b), wall_ns = now_ns + cat_clock_set(&b->clock);
    struct batch *batch = b->gathering;
    cat_availability_note(b, now_ns, wall_ns);
    b->iteration_ns = 0;
    b->gathering = NULL;
    b->gathering_tail = &b->gathering;
    for (struct batch *next; batch != NULL; batch = next) {
        next = batch->next;
        batch_append(batch, now_ns, wall_ns);
    }
    cat_publish_run_ready(b);
}

/* ---- stored ---- */

static void count(struct stream *s, int64_t now_ns, uint32_t n, size_t bytes)
{
    struct cat_broker *b = s->broker;
    double age_s = (double)(now_ns - s->rate_ns) / 1e9;
    s->rate = (age_s > 0 ? s->rate * exp(-age_s / 10) : s->rate) + (double)n / 10;
    s->rate_ns = now_ns;
    chassis_counter_add(b->events_in, n);
    chassis_counter_add(b->bytes_in, bytes);
    chassis_histogram_observe(b->batch_events, (double)n);
}

static void stored_in_a_row(struct batch *batch)
{
    struct stream *s = batch->stream;
    uint64_t first = batch->append.first_sequence;
    s->readable = first + batch->n - 1;
    s->last = s->readable > s->last ? s->readable : s->last;
    know_sequences(batch);
    for (uint32_t i = 0; i < batch->n; i++) {
        if (batch->items[i].first && batch->items[i].publish != NULL) {
            batch->items[i].publish->events[batch->items[i].event].sequence = first + i;
        }
    }
    count(s, batch->append.clock_ns, batch->n, batch->bytes);
    cat_readers_stored(s, batch->was_blocked ? NULL : batch, first);
    cat_sizes_stored(s, batch);
}

/* Only CHASSIS_TOO_LARGE is the event's fault. Any other error is a failure of the stream. */
static void refuse(struct stream *s, struct item item, const struct chassis_error *err)
{
    if (err->code == CHASSIS_TOO_LARGE) {
        cat_refuse_event(s->broker, item, err->code, err->text);
    } else {
        cat_fail_event(s, item, err->code, err);
    }
}

/* The remote server refused some events, had some already, or stored more than it acknowledged. */
static void stored_one_by_one(struct batch *batch)
{
    struct stream *s = batch->stream;
    uint64_t first = s->readable + 1;
    uint32_t n = 0;
    size_t bytes = 0;
    for (uint32_t i = 0; i < batch->n; i++) {
        const struct cat_append_result *result = &batch->append.results[i];
        struct item item = batch->items[i];
        bool noted = batch->entries[i] != 0 && s->dedupe != NULL;
        if (result->err != NULL) {
            s->n_failures++;
            refuse(s, item, result->err);
        } else if (result->duplicate) {
            cat_publish_duplicate(s, item, result->sequence);
        } else if (item.first) {
            item.publish->events[item.event].sequence = result->sequence;
        }
        if (noted && result->err != NULL) {
            cat_dedupe_remove(s->dedupe, batch->entries[i]);
        } else if (noted) {
            cat_dedupe_set_sequence(s->dedupe, batch->entries[i], result->sequence);
        }
        n += result->sequence >= first;
        bytes += result->sequence >= first ? batch->views[i].len : 0;
    }
    if (s->phase != STREAM_OPEN) {
        return;
    }
    s->last = s->readable = s->log->ops->state(s->log).readable;
    if (s->readable + 1 < first) {
        struct chassis_error err = {0};
        cat_readers_end(s->broker, s, chassis_error_set(&err, CHASSIS_DATA_LOSS, CAT_LOG_LOST),
                        &err);
        cat_retention_rewind(s);
    } else {
        s->dedupe_stale |= s->readable + 1 - first > n; /* dedupe lacks the extra events */
        count(s, batch->append.clock_ns, n, bytes);
        cat_readers_stored(s, NULL, first);
    }
}

static void stored(struct batch *batch)
{
    struct stream *s = batch->stream;
    if (batch->append.results != NULL) {
        stored_one_by_one(batch);
    } else {
        stored_in_a_row(batch);
    }
    for (uint32_t i = 0; i < batch->n; i++) {
        if (batch->items[i].publish != NULL) {
            cat_publish_unref(s->broker, batch->items[i].publish);
        }
    }
    for (uint32_t i = 0; i < batch->n_duplicates; i++) {
        const struct pending_duplicate *r = &batch->duplicates[i];
        if (r->n_failures != s->n_failures) {
            struct chassis_error err = {0};
            chassis_error_set(&err, CHASSIS_UNAVAILABLE,
                              "it repeats an event that may not have been stored: send it again");
            refuse(s, r->item, &err);
        } else {
            cat_publish_duplicate(s, r->item,
                                  s->dedupe != NULL ? cat_dedupe_sequence(s->dedupe, r->entry) : 0);
        }
        cat_publish_unref(s->broker, r->item.publish);
    }
    if (s->phase == STREAM_OPEN) {
        cat_retention_check(s);
    }
}

static void on_appended(struct cat_append *append, int status, const struct chassis_error *err)
{
    struct batch *batch = chassis_container_of(append, struct batch, append);
    struct stream *s = batch->stream;
    struct cat_broker *b = s->broker;
    chassis_list_remove(&batch->link);
    s->bytes_in_flight -= batch->bytes;
    if (s->newest == batch) {
        s->newest = NULL;
    }
    if (status == 0 || append->results != NULL) {
        stored(batch);
    } else {
        batch_failed(batch, status, err);
    }
    s->n_batches--;
    cat_batch_give_back(b, batch);
    if (s->n_batches == 0 && s->gathering == NULL && s->rebuild != NULL) {
        cat_rebuild_go_on(s);
    }
    cat_stream_free_if_unused(s);
    cat_publish_run_ready(b);
}
