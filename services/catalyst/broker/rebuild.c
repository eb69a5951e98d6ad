/* Rebuilds the dedupe window after a start, when it is first needed: from the saved fingerprints of
 * removed events, then from the stream's events. */
#include <stdlib.h>

#include "base/view.h"
#include "catalyst/broker/internal.h"

enum { REBUILD_EVENTS = 1024, REBUILD_BYTES = 256 << 10 };

struct rebuild {
    struct cat_read read;
    struct stream *stream;
    uint64_t next, dedupe_ms;
    uint64_t restored; /* the events before it came from saved fingerprints */
    int64_t since_ns;
    struct held_events held;
    bool reading;
};

/* A new leader may still lack the window's events. Clients take a refusal as final, so the events
 * that wait for the window end as in a change of leader, and are sent again. */
static void release_held(struct stream *s, struct held_events held, int status,
                         const struct chassis_error *err)
{
    struct chassis_error again = {0};
    if (status != CHASSIS_UNAVAILABLE || !s->broker->replicated ||
        !chassis_view_is(s->config->is.backend, "journal")) {
        cat_publish_release(s, held, status, err);
        return;
    }
    chassis_log_warn(s->broker->log, "a stream takes no events until its dedupe window is read",
                     chassis_f_view("stream", stream_name(s)), chassis_f_err(err));
    chassis_error_set(&again, CHASSIS_NOT_LEADER, "%s", chassis_error_text(err));
    cat_publish_release(s, held, again.code, &again);
}

static void finish(struct rebuild *r, int status, const struct chassis_error *err)
{
    struct stream *s = r->stream;
    struct held_events held = r->held;
    s->log->ops->cancel(s->log, &r->read);
    s->rebuild = NULL;
    /* Tried again at the next publish, if it failed or the window was widened meanwhile. */
    s->dedupe_stale = status != 0 || s->config->is.dedupe_ms > r->dedupe_ms;
    free(r);
    release_held(s, held, status, err);
    if (status == 0) {
        cat_fingerprints_release(s);
    } else if (s->floor_durable > 1) { /* a purge must be able to remove damaged events */
        s->log->ops->trim(s->log, s->floor_durable - 1);
    }
}

static int on_event(struct cat_read *read, const struct cat_log_event *stored)
{
    struct rebuild *r = chassis_container_of(read, struct rebuild, read);
    struct cat_broker *b = r->stream->broker;
    int64_t time_ns = cat_clock_stored(&b->clock, stored);
    if (time_ns >= r->since_ns && cat_event_parse(stored->bytes, &b->parsed, NULL) == 0) {
        struct fingerprint fingerprint =
            cat_dedupe_fingerprint(b->dedupe_key, b->parsed.source, b->parsed.id);
        uint64_t entry = cat_dedupe_add(r->stream->dedupe, fingerprint, time_ns);
        cat_dedupe_set_sequence(r->stream->dedupe, entry, stored->sequence);
    }
    return 0;
}

static void read_on(struct rebuild *r);

static void on_done(struct cat_read *read, int status, uint64_t next,
                    const struct chassis_error *err)
{
    struct rebuild *r = chassis_container_of(read, struct rebuild, read);
    bool lost = status == CHASSIS_DATA_LOSS && next > read->from; /* so they may come again */
    if (status == 0 || status == CHASSIS_NOT_FOUND /* trimmed meanwhile */ || lost) {
        r->next = next;
        read_on(r);
    } else {
        finish(r, status, err);
    }
}

static void read_on(struct rebuild *r)
{
    struct stream *s = r->stream;
    if (r->next > s->readable) {
        finish(r, 0, NULL);
        return;
    }
    r->read.from = r->next;
    r->read.events_max = REBUILD_EVENTS;
    r->read.bytes_max = REBUILD_BYTES;
    r->read.event = on_event;
    r->read.done = on_done;
    s->log->ops->read(s->log, &r->read);
}

static void on_position(void *data, int status, uint64_t sequence)
{
    struct stream *s = data;
    struct cat_broker *b = s->broker;
    struct rebuild *r = s->rebuild;
    stream_answered(s);
    if (--s->n_rebuilds != 0 || r == NULL) { /* cancelled meanwhile, perhaps begun anew */
        cat_stream_free_if_unused(s);
        cat_broker_close_if_idle(b);
        return;
    }
    if (status < 0 && status != CHASSIS_NOT_FOUND) {
        struct chassis_error err = {0};
        chassis_error_code(&err, status, "look for the events of the dedupe window");
        finish(r, status, &err);
        return;
    }
    uint64_t oldest =
        s->readable > CAT_DEDUPE_EVENTS_MAX ? s->readable + 1 - CAT_DEDUPE_EVENTS_MAX : 1;
    oldest = oldest > r->restored ? oldest : r->restored;
    r->next = status == 0 && sequence > oldest ? sequence : oldest;
    read_on(r);
}

void cat_rebuild_go_on(struct stream *s)
{
    struct rebuild *r = s->rebuild;
    if (r->reading) {
        return;
    }
    r->reading = true;
    r->restored = s->saved;
    cat_fingerprints_restore(s, r->since_ns);
    struct cat_log_state state = s->log->ops->state(s->log);
    if (state.first > state.readable) {
        finish(r, 0, NULL);
    } else {
        s->n_rebuilds++;
        stream_ask(s);
        cat_stream_since(s, r->since_ns, on_position, s);
    }
}

bool cat_rebuild_is_done(struct stream *s, int64_t now_ns)
{
    if (s->rebuild != NULL || (s->dedupe != NULL && !s->dedupe_stale)) {
        return s->rebuild == NULL;
    }
    uint64_t first = s->dedupe != NULL ? cat_dedupe_end(s->dedupe) : 1;
    cat_dedupe_free(s->dedupe);
    s->dedupe = cat_dedupe_new(&s->broker->dedupe_pool, s->config->is.dedupe_ms, first);
    s->dedupe_stale = false;
    if (s->n_batches == 0 && s->gathering == NULL && s->readable == 0) {
        return true;
    }
    s->rebuild = chassis_base_zalloc(sizeof *s->rebuild);
    s->rebuild->stream = s;
    s->rebuild->dedupe_ms = s->config->is.dedupe_ms;
    s->rebuild->since_ns = now_ns - (int64_t)(s->config->is.dedupe_ms * 1000000);
    if (s->n_batches == 0 && s->gathering == NULL) {
        cat_rebuild_go_on(s);
    }
    return s->rebuild == NULL;
}

struct held_events *cat_rebuild_held(struct stream *s)
{
    return &s->rebuild->held;
}

void cat_rebuild_cancel(struct stream *s, int status, const struct chassis_error *err)
{
    struct held_events held = {0};
    if (s->rebuild != NULL) {
        held = s->rebuild->held;
        s->log->ops->cancel(s->log, &s->rebuild->read);
        free(s->rebuild);
        s->rebuild = NULL;
        s->dedupe_stale = true;
    }
    cat_publish_release(s, held, status, err);
}

void cat_rebuild_abandon(struct stream *s)
{
    if (s->rebuild != NULL) {
        free(s->rebuild->held.events);
        free(s->rebuild);
        s->rebuild = NULL;
    }
}
