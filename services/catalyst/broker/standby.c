/*     note: version 1 · the broker's clock 8 · the wall clock's lead 8 · key 16
 *
 * Only earlier builds read the two times. */
#include "catalyst/broker/standby.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "catalyst/broker/internal.h"
#include "catalyst/event/fields.h"

enum { NOTE_VERSION = 1, AHEAD = 8 /* prefetch distance in the index, in events */ };
#define SWEEP_NS (10 * (int64_t)CHASSIS_NS_PER_S)
#define STEP_NS  ((int64_t)CHASSIS_NS_PER_S)

struct ring {
    struct chassis_table_link chain; /* first; its hash is the stream's number */
    struct dedupe *dedupe;
    uint64_t first, next;        /* the sequences that it was fed */
    int64_t first_ns, newest_ns; /* when they were stored, in the cluster's time */
    uint32_t window_ms;
};

struct cat_standby {
    struct cat_standby_options options;
    struct dedupe_pool pool;
    struct chassis_table rings;
    bool heard;
    int64_t base_ns; /* the lead of the cluster's time over the monotonic clock */
    uint8_t key[16];
    int64_t sweep_ns;
};

/* ---- rings ---- */

static struct ring *ring_find(const struct cat_standby *s, uint32_t stream)
{
    struct ring *r = chassis_table_chain(&s->rings, stream);
    while (r != NULL && r->chain.hash != stream) {
        r = r->chain.next;
    }
    return r;
}

static void ring_free(void *ring)
{
    cat_dedupe_free(((struct ring *)ring)->dedupe);
    free(ring);
}

static void ring_drop(struct cat_standby *s, struct ring *r)
{
    if (r != NULL) {
        chassis_table_remove(&s->rings, &r->chain);
        ring_free(r);
    }
}

void cat_standby_forgotten(struct cat_standby *s, uint32_t stream)
{
    ring_drop(s, ring_find(s, stream));
}

void cat_standby_gap(struct cat_standby *s)
{
    if ((s->options.injected & CAT_INJECTED_RING_WITH_GAP) == 0) {
        chassis_table_fini(&s->rings, ring_free);
        s->rings = (struct chassis_table){0};
    }
}

/* The rings have times of the cluster, so they are of no use after that time was corrected. */
static int64_t now_of(struct cat_standby *s)
{
    int64_t now_ns = s->options.time_ns(s->options.time_data);
    int64_t base_ns = now_ns - (int64_t)chassis_now_ns(s->options.loop);
    if (llabs(base_ns - s->base_ns) > STEP_NS) {
        s->base_ns = base_ns;
        s->sweep_ns = 0;
        cat_standby_gap(s);
    }
    return now_ns;
}

/* A stream that was idle for its whole window needs no ring. */
static void sweep(struct cat_standby *s, int64_t now_ns)
{
    s->sweep_ns = now_ns + SWEEP_NS;
    for (struct ring *r = chassis_table_next(&s->rings, NULL), *next; r != NULL; r = next) {
        next = chassis_table_next(&s->rings, r);
        if (r->newest_ns < now_ns - r->window_ms * (int64_t)CHASSIS_NS_PER_MS) {
            ring_drop(s, r);
        }
    }
}

/* The leader has checked the event, so two of its fields are enough. */
static struct fingerprint fingerprint_of(const struct cat_standby *s, struct chassis_view event)
{
    struct chassis_view source = {0}, id = {0};
    struct wire_field field;
    const uint8_t *end = wire_end(event);
    for (const uint8_t *p = event.data; p != end && (p = wire_next(p, end, &field)) != NULL;) {
        id = field.number == CAT_FIELD_ID && field.type == WIRE_BYTES ? field.bytes : id;
        source =
            field.number == CAT_FIELD_SOURCE && field.type == WIRE_BYTES ? field.bytes : source;
    }
    return cat_dedupe_fingerprint(s->key, source, id);
}

static void feed(const struct cat_standby *s, struct ring *r,
                 const struct chassis_journal_record *records, size_t n, int64_t now_ns)
{
    struct fingerprint ahead[AHEAD];
    for (size_t i = 0; i < n + AHEAD; i++) {
        if (i >= AHEAD) {
            const struct chassis_journal_record *record = &records[i - AHEAD];
            r->newest_ns = cat_clock_of_record(record, now_ns);
            cat_dedupe_set_sequence(r->dedupe,
                                    cat_dedupe_add(r->dedupe, ahead[i % AHEAD], r->newest_ns),
                                    record->index);
        }
        if (i < n) {
            ahead[i % AHEAD] = fingerprint_of(s, records[i].payload);
            cat_dedupe_prefetch(r->dedupe, ahead[i % AHEAD]);
        }
    }
    r->next = records[n - 1].index + 1;
    cat_dedupe_expire(r->dedupe, now_ns);
}

void cat_standby_committed(struct cat_standby *s, uint32_t stream, uint32_t dedupe_ms,
                           const struct chassis_journal_record *records, size_t n)
{
    if (!s->heard || stream < CAT_FIRST_STREAM || n == 0) {
        return;
    }
    int64_t now_ns = now_of(s);
    struct ring *r = ring_find(s, stream);
    bool careless = (s->options.injected & CAT_INJECTED_RING_WITH_GAP) != 0;
    if (r != NULL && (r->window_ms != dedupe_ms || (r->next != records[0].index && !careless))) {
        ring_drop(s, r);
        r = NULL;
    }
    if (dedupe_ms == 0) {
        return;
    }
    if (r == NULL) {
        r = chassis_base_alloc(sizeof *r);
        *r = (struct ring){.dedupe = cat_dedupe_new(&s->pool, dedupe_ms, 1),
                           .first = careless ? 1 : records[0].index,
                           .first_ns = cat_clock_of_record(&records[0], now_ns),
                           .window_ms = dedupe_ms};
        chassis_table_add(&s->rings, &r->chain, stream);
    }
    feed(s, r, records, n, now_ns);
}

static bool counts(const struct ring *r, const struct stream *stream)
{
    const struct cat_broker *b = stream->broker;
    int64_t window_ns = r->window_ms * (int64_t)CHASSIS_NS_PER_MS;
    return r->next == stream->last + 1 && r->window_ms == stream->config->is.dedupe_ms &&
           (r->first == 1 || r->first_ns < broker_now(b) - window_ns ||
            cat_dedupe_count(r->dedupe) >= CAT_DEDUPE_EVENTS_MAX);
}

struct dedupe *cat_standby_take(struct cat_standby *s, const struct stream *stream)
{
    bool same_time = llabs(now_of(s) - broker_now(stream->broker)) <= STEP_NS;
    struct ring *r = ring_find(s, stream->number);
    struct dedupe *dedupe = NULL;
    if (r != NULL && same_time && memcmp(s->key, stream->broker->dedupe_key, sizeof s->key) == 0 &&
        counts(r, stream)) {
        dedupe = r->dedupe;
        r->dedupe = NULL;
        cat_dedupe_move(dedupe, &stream->broker->dedupe_pool);
    }
    ring_drop(s, r);
    return dedupe;
}

/* ---- the leader's note ---- */

void cat_broker_describe(struct cat_broker *b, struct chassis_buf *out)
{
    chassis_buf_append_byte(out, NOTE_VERSION);
    chassis_buf_append_le64(out, (uint64_t)broker_now(b));
    chassis_buf_append_le64(out, (uint64_t)cat_clock_set(&b->clock));
    chassis_buf_append(out, b->dedupe_key, sizeof b->dedupe_key);
}

void cat_standby_heard(struct cat_standby *s, struct chassis_view note)
{
    struct chassis_reader reader = chassis_reader(note);
    uint8_t version = chassis_read_byte(&reader);
    (void)chassis_read_bytes(&reader, 8 + 8);
    struct chassis_view key = chassis_read_bytes(&reader, sizeof s->key);
    if (reader.bad || version != NOTE_VERSION) {
        return;
    }
    if (memcmp(s->key, key.data, key.len) != 0) {
        cat_standby_gap(s);
        memcpy(s->key, key.data, key.len);
    }
    s->heard = true;
    int64_t now_ns = now_of(s);
    if (now_ns >= s->sweep_ns) {
        sweep(s, now_ns);
    }
}

struct cat_standby *cat_standby_new(const struct cat_standby_options *options)
{
    struct cat_standby *s = chassis_base_zalloc(sizeof *s);
    s->options = *options;
    s->pool.max = options->dedupe_events_max != 0 ? options->dedupe_events_max : UINT64_MAX;
    return s;
}

void cat_standby_free(struct cat_standby *s)
{
    if (s != NULL) {
        chassis_table_fini(&s->rings, ring_free);
        free(s);
    }
}
