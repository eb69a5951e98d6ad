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

void cat_reader_run_soon(struct cat_reader *r)
{
    struct cat_broker *b = r->broker;
    if (!r->closed && !r->ended && r->awake && !r->held && r->resolved &&
        chassis_list_empty(&r->run)) {
        chassis_list_append(&b->runnable, &r->run);
        chassis_defer(b->loop, &b->pump);
    }
}

/* Releases the state that the engine keeps for the next read. */
void cat_reader_let_go(struct cat_reader *r)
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

/* ---- ending, and the pump ---- */

void cat_reader_end(struct cat_reader *r, int status, const struct chassis_error *err)
{
    if (r->ended || r->closed) {
        return;
    }
    cat_reader_let_go(r);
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
        if (!r->closed && !r->ended && r->awake && !r->reading) {
            cat_reader_run(r);
        }
    }
    reap(b);
    cat_broker_close_if_idle(b);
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
        cat_reader_end(r, status, err);
    } else {
        if (sequence > r->stream->readable + 1) {
            r->beyond = sequence; /* without an epoch nothing more is known */
            r->next = r->stream->readable + 1;
        }
        r->start = r->next;
        if (r->o.delayed_from != 0 && r->o.delayed_from < r->next) {
            r->next = r->o.delayed_from;
        }
        cat_reader_run_soon(r);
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
    r->due.run = cat_reader_on_due;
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
        cat_reader_run_soon(r);
    }
}

void cat_broker_report_hold(struct cat_broker *b)
{
    if (b->forwarder.held != NULL) {
        b->forwarder.held(b->forwarder.data);
    }
}

static void judge_again(struct chassis_list *readers, bool delayed_too)
{
    chassis_list_foreach (link, readers) {
        struct cat_reader *r = chassis_list_entry(link, struct cat_reader, link);
        if (delayed_too) {
            cat_delayed_centre_time_changed(&r->delayed);
        }
        if (delayed_too || r->held) {
            r->held = false;
            cat_reader_run_soon(r);
        }
    }
}

void cat_broker_retry_held(struct cat_broker *b)
{
    for (uint32_t i = 0; i < b->n_streams; i++) {
        judge_again(&b->sorted[i]->readers, false);
    }
}

void cat_broker_centre_time_changed(struct cat_broker *b)
{
    for (uint32_t i = 0; i < b->n_streams; i++) {
        judge_again(&b->sorted[i]->readers, true);
    }
    judge_again(&b->all_streams, true);
    if (b->listener.centre_time_changed != NULL) {
        b->listener.centre_time_changed(b->listener.data);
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
    cat_reader_let_go(r);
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
        cat_reader_end(r, status, err);
    }
}

void cat_readers_end(struct cat_broker *b, struct stream *s, int status,
                     const struct chassis_error *err)
{
    if (s != NULL) {
        chassis_list_foreach (link, &b->all_streams) {
            struct cat_reader *r = chassis_list_entry(link, struct cat_reader, link);
            if (r->reads == s) {
                cat_reader_let_go(r);
                cat_reader_run_soon(r);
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
