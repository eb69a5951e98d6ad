/* A stream's limit on bytes. Events are counted as they are stored. Those that were there before
 * a start, or before the limit, are read back in the background.
 *
 * Invariant: only counted bytes remove events. An estimate may refuse an event, but never drops one.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "catalyst/broker/internal.h"
#include "catalyst/broker/size_index.h"

struct sizes {
    struct stream *stream;
    struct size_index index;
    uint64_t bytes_max; /* that the index is spaced for */
    struct cat_read read;
    struct chassis_timer next_read;
    bool reading; /* a read or its timer is pending */
};

static uint64_t stored_size(const struct stream *s, size_t len)
{
    return s->log->ops->stored_size != NULL ? s->log->ops->stored_size(len) : len;
}

static void count_from(struct sizes *z, uint64_t first)
{
    z->bytes_max = z->stream->config->is.bytes_max;
    cat_size_index_init(&z->index, first, z->bytes_max);
}

static void drop_excess(struct sizes *z)
{
    struct stream *s = z->stream;
    if (s->config->is.when_full != CAT_REFUSE_NEW) {
        cat_retention_raise(s, MIN(cat_size_index_at(&z->index, z->bytes_max), s->readable + 1));
    }
    cat_size_index_trim(&z->index, s->first);
}

static void count(struct sizes *z, uint64_t sequence, size_t len)
{
    if (sequence != z->index.last + 1 || sequence > z->stream->readable) {
        return;
    }
    cat_size_index_add(&z->index, stored_size(z->stream, len));
}

void cat_sizes_stored(struct stream *s, const struct batch *batch)
{
    for (uint32_t i = 0; s->sizes != NULL && i < batch->n; i++) {
        count(s->sizes, batch->append.first_sequence + i, batch->views[i].len);
    }
}

/* ---- reading back ---- */

static int on_event(struct cat_read *read, const struct cat_log_event *event)
{
    count(chassis_container_of(read, struct sizes, read), event->sequence, event->bytes.len);
    return 0;
}

static void on_read(struct cat_read *read, int status, uint64_t next,
                    const struct chassis_error *err)
{
    struct sizes *z = chassis_container_of(read, struct sizes, read);
    if (status == CHASSIS_NOT_FOUND && next > z->index.last + 1) {
        cat_retention_raise(z->stream,
                            MIN(next, z->stream->readable + 1)); /* its server dropped them */
        count_from(z, z->stream->first);
    } else if (status == CHASSIS_CORRUPT) {
        count(z, read->from, 0); /* a damaged event must not lift the limit */
    }
    for (uint64_t lost = read->from; status == CHASSIS_DATA_LOSS && lost < next; lost++) {
        count(z, lost, 0);
    }
    drop_excess(z);
    bool stuck = z->index.last + 1 == read->from;
    chassis_post_after(z->stream->broker->loop, &z->next_read, stuck ? CHASSIS_NS_PER_S : 0);
}

static void on_next_read(struct chassis_timer *timer)
{
    struct sizes *z = chassis_container_of(timer, struct sizes, next_read);
    z->reading = false;
    cat_sizes_check(z->stream);
    if (!z->reading) {
        z->stream->log->ops->cancel(z->stream->log, &z->read);
    }
}

void cat_sizes_stop(struct stream *s)
{
    if (s->sizes != NULL && s->sizes->reading) {
        s->log->ops->cancel(s->log, &s->sizes->read);
        chassis_cancel(s->broker->loop, &s->sizes->next_read);
    }
    free(s->sizes);
    s->sizes = NULL;
}

/* ---- the limit ---- */

void cat_sizes_check(struct stream *s)
{
    if (s->config->is.bytes_max == 0 || s->broker->closing) {
        cat_sizes_stop(s);
        return;
    }
    struct sizes *z = s->sizes;
    if (z == NULL) {
        z = s->sizes = chassis_base_zalloc(sizeof *z);
        z->stream = s;
        z->next_read.run = on_next_read;
        z->read = (struct cat_read){
            .bytes_max = READ_BYTES, .events_max = READ_EVENTS, .event = on_event, .done = on_read};
    }
    if (z->bytes_max != s->config->is.bytes_max || z->index.last < s->first ||
        z->index.last > s->readable) {
        count_from(z, s->first);
    }
    drop_excess(z);
    if (z->reading || z->index.last >= s->readable) {
        return;
    }
    z->reading = true;
    z->read.from = z->index.last + 1;
    if (s->broker->opening == OPENING_DONE) {
        s->log->ops->read(s->log, &z->read);
    } else { /* a broker that fails to open cannot wait for a worker */
        chassis_post_after(s->broker->loop, &z->next_read, 0);
    }
}

/* The events that are not read back yet, at the engine's average size. */
static uint64_t uncounted_bytes(const struct stream *s)
{
    if (s->sizes->index.last >= s->readable) {
        return 0;
    }
    struct cat_log_state state = s->log->ops->state(s->log);
    return state.bytes / MAX(state.last + 1 - state.first, 1) *
           (s->readable - s->sizes->index.last);
}

bool cat_sizes_exceeded(struct stream *s, uint64_t more)
{
    cat_sizes_check(s);
    const struct sizes *z = s->sizes;
    if (z == NULL) {
        return false;
    }
    uint64_t n_coming = s->last - s->readable + (s->gathering != NULL ? s->gathering->n : 0) + 1;
    more += s->bytes_in_flight + n_coming * stored_size(s, 0) + uncounted_bytes(s);
    return more > z->bytes_max || cat_size_index_at(&z->index, z->bytes_max - more) > s->first;
}
