/* A hole is an index entry without a position (index.c). A copy closes it only once it is written,
 * because readers would find it nowhere else. */
#include "journal/holes.h"

#include <stdlib.h>

#include "journal/internal.h"

enum { AWAIT_MS = 10000, FILLING_MS = 500 };

/* Copies that are not written yet. */
struct fill {
    struct chassis_list link;
    struct segment *segment; /* of the first; counts as live, so that it is not freed */
    size_t n;
    struct move moves[];
};

void journal_holes_changed(struct chassis_journal *j)
{
    j->holes.changed = true;
    if (j->flush.run != NULL && chassis_is_current(j->owner)) { /* not while the journal opens */
        journal_flush_soon(j);
    }
}

/* ---- what is missing ---- */

int journal_missing_error(const struct stream *s, uint64_t index, struct chassis_error *err)
{
    struct chassis_journal_range hole;
    return !journal_hole_find(s, index, index, &hole)
               ? 0
               : chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                   "record %llu of stream %u is missing on this node",
                                   (unsigned long long)index, hole.stream);
}

bool chassis_journal_first_missing(struct chassis_journal *j, struct chassis_journal_range within,
                                   struct chassis_journal_range *ret_range)
{
    CHASSIS_ASSERT(chassis_is_current(j->owner));
    const struct stream *s = j->holes.any ? journal_stream_find(j, within.stream) : NULL;
    return s != NULL && journal_hole_find(s, within.from, within.to, ret_range);
}

void chassis_journal_each_missing(struct chassis_journal *j,
                                  int (*each)(struct chassis_journal_range range, void *data),
                                  void *data)
{
    bool any = false;
    for (struct stream *s = NULL; j->holes.any && (s = chassis_table_next(&j->streams, s));) {
        struct chassis_journal_range hole = {0};
        while (journal_hole_find(s, hole.to + 1, UINT64_MAX, &hole)) {
            if (each(hole, data) != 0) {
                return;
            }
        }
        s->has_holes = hole.to != 0;
        any |= s->has_holes;
    }
    j->holes.any = any;
}

static int count(struct chassis_journal_range range, void *data)
{
    *(uint64_t *)data += range.to + 1 - range.from;
    return 0;
}

uint64_t chassis_journal_missing(struct chassis_journal *j)
{
    uint64_t n = 0;
    chassis_journal_each_missing(j, count, &n);
    return n;
}

void chassis_journal_bound(struct chassis_journal *j, uint32_t stream, uint64_t first,
                           uint64_t last)
{
    CHASSIS_ASSERT(j->holes.kept && !j->reading && first != 0 && first <= last + 1 &&
                   last <= INDEX_VALUE_MAX);
    struct stream *s = journal_stream_make(j, stream);
    journal_stream_extend(j, s, first, last);
    if (first > s->first) {
        journal_stream_trim(j, s, first - 1);
        j->holes.trimmed = true;
    }
    journal_holes_changed(j);
}

/* ---- filling ---- */

static int check_fill(struct chassis_journal *j, const struct chassis_journal_record *records,
                      size_t n, struct chassis_error *err)
{
    size_t bytes = 0;
    for (size_t i = 0; i < n; i++) {
        CHASSIS_ASSERT(records[i].index == records[0].index + i);
        size_t size = record_size(records[i].payload.len);
        if (size > RECORD_MAX - SEGMENT_HEADER_SIZE ||
            size > j->segment_bytes - SEGMENT_HEADER_SIZE) {
            return chassis_error_set(err, CHASSIS_TOO_LARGE,
                                     "a record of %zu bytes does not fit into a segment",
                                     records[i].payload.len);
        }
        bytes += size;
    }
    if (j->draining) {
        return chassis_error_set(err, CHASSIS_SHUTTING_DOWN, "the journal is closing");
    }
    if (j->no_space) {
        return chassis_error_set(err, CHASSIS_NO_SPACE, "the disk of '%s' is nearly full",
                                 j->directory);
    }
    if (j->pending_bytes != 0 && j->pending_bytes + bytes > j->pending_bytes_max / 2) {
        return chassis_error_set(err, CHASSIS_BUSY, "%zu bytes wait to be written",
                                 j->pending_bytes);
    }
    return 0;
}

static bool is_missing(const struct stream *s, uint64_t index)
{
    return index >= s->first && index <= s->last && journal_entry(s, index)->segment == 0;
}

int chassis_journal_fill(struct chassis_journal *j, uint32_t stream,
                         const struct chassis_journal_record *records, size_t n,
                         struct chassis_error *err)
{
    CHASSIS_ASSERT(chassis_is_current(j->owner) && j->holes.kept && !j->reading);
    int rc = check_fill(j, records, n, err);
    const struct stream *s = journal_stream_find(j, stream);
    if (rc < 0 || s == NULL) {
        return rc;
    }
    struct fill *fill = chassis_base_alloc(sizeof *fill + n * sizeof fill->moves[0]);
    fill->n = 0;
    for (const struct chassis_journal_record *r = records; r != records + n; r++) {
        if (is_missing(s, r->index)) {
            struct move *m = &fill->moves[fill->n++];
            m->header = (struct record_header){.kind = RECORD_COPY,
                                               .type = r->type,
                                               .stream = stream,
                                               .index = r->index,
                                               .term = r->term,
                                               .time_ns = r->time_ns,
                                               .length = (uint32_t)r->payload.len};
            journal_put(j, &m->header, r->payload, &m->to);
        }
    }
    if (fill->n == 0) {
        free(fill);
        return 0;
    }
    fill->segment = journal_segment(j, fill->moves[0].to.segment);
    fill->segment->n_live++;
    chassis_list_append(&j->holes.fills, &fill->link);
    j->holes.fills_accepted++;
    j->holes.filling_ns = chassis_now_ns(j->owner) + FILLING_MS * CHASSIS_NS_PER_MS;
    journal_flush_soon(j);
    return 0;
}

static void apply_fill(struct chassis_journal *j, struct fill *fill)
{
    struct stream *s = journal_stream_find(j, fill->moves[0].header.stream);
    journal_copy_apply_before(j, fill->moves[0].header.sequence);
    for (size_t i = 0; s != NULL && i < fill->n; i++) {
        if (is_missing(s, fill->moves[i].header.index)) {
            journal_stream_filled(j, s, &fill->moves[i].header, fill->moves[i].to);
        }
    }
    fill->segment->n_live--;
    chassis_list_remove(&fill->link);
    free(fill);
    j->holes.fills_written++;
    j->holes.changed = j->holes.trimmed = true;
}

bool journal_fills_in(const struct chassis_journal *j, uint32_t segment)
{
    return !chassis_list_empty(&j->holes.fills) &&
           chassis_list_entry(j->holes.fills.next, struct fill, link)->segment->number <= segment;
}

uint64_t chassis_journal_fills_accepted(const struct chassis_journal *j)
{
    return j->holes.fills_accepted;
}

uint64_t chassis_journal_fills_written(const struct chassis_journal *j)
{
    return j->holes.fills_written;
}

void chassis_journal_on_holes(struct chassis_journal *j, void (*changed)(void *data), void *data)
{
    j->holes.on_change = changed;
    j->holes.on_change_data = data;
}

/* ---- waiting ---- */

static struct chassis_journal_await *await_of(struct chassis_list *link)
{
    return chassis_list_entry(link, struct chassis_journal_await, link);
}

void chassis_journal_await_cancel(struct chassis_journal_await *a)
{
    if (a->journal != NULL) {
        chassis_cancel(a->journal->owner, &a->timer);
        chassis_list_remove(&a->link);
        a->journal = NULL;
    }
}

static void on_timeout(struct chassis_timer *timer)
{
    struct chassis_journal_await *a =
        chassis_container_of(timer, struct chassis_journal_await, timer);
    chassis_journal_await_cancel(a);
    a->done(a, CHASSIS_UNAVAILABLE);
}

/* Whether it must wait. Progress starts its time again. */
static bool must_wait(struct chassis_journal *j, struct chassis_journal_await *a)
{
    uint64_t before = a->missing.from;
    struct chassis_journal_range range = {a->stream, a->from, a->to};
    if (!chassis_journal_first_missing(j, range, &a->missing)) {
        a->missing = (struct chassis_journal_range){0};
        if (!j->damage.pending || !j->holes.kept) {
            return false;
        }
    }
    if (a->missing.from != before || a->journal == NULL) {
        unsigned ms = a->timeout_ms != 0 ? a->timeout_ms : AWAIT_MS;
        chassis_post_after(j->owner, &a->timer, ms * CHASSIS_NS_PER_MS);
    }
    return true;
}

bool chassis_journal_await(struct chassis_journal *j, struct chassis_journal_await *a)
{
    CHASSIS_ASSERT(chassis_is_current(j->owner) && a->journal == NULL);
    a->timer.run = on_timeout;
    a->missing = (struct chassis_journal_range){0};
    a->status = 0;
    if (!must_wait(j, a)) {
        return false;
    }
    a->journal = j;
    chassis_list_append(&j->holes.awaits, &a->link);
    journal_holes_changed(j);
    return true;
}

void chassis_journal_each_awaited(struct chassis_journal *j,
                                  int (*each)(struct chassis_journal_range range, void *data),
                                  void *data)
{
    chassis_list_foreach (link, &j->holes.awaits) {
        const struct chassis_journal_await *a = await_of(link);
        if (a->status == 0 && a->missing.from != 0 && each(a->missing, data) != 0) {
            return;
        }
    }
}

void chassis_journal_give_up(struct chassis_journal *j, struct chassis_journal_range range)
{
    chassis_list_foreach (link, &j->holes.awaits) {
        struct chassis_journal_await *a = await_of(link);
        if (a->stream == range.stream && a->missing.from >= range.from &&
            a->missing.from <= range.to) {
            a->missing.to = range.to;
            a->status = CHASSIS_DATA_LOSS;
            journal_flush_soon(j);
        }
    }
}

/* `done` may cancel other waits and begin new ones. */
static void end_awaits(struct chassis_journal *j)
{
    struct chassis_list ended;
    chassis_list_init(&ended);
    chassis_list_foreach_safe (link, &j->holes.awaits) {
        if (await_of(link)->status != 0 || !must_wait(j, await_of(link))) {
            chassis_list_remove(link);
            chassis_list_append(&ended, link);
        }
    }
    while (!chassis_list_empty(&ended)) {
        struct chassis_journal_await *a = await_of(ended.next);
        chassis_journal_await_cancel(a);
        a->done(a, a->status);
    }
}

/* ---- for the journal ---- */

void journal_holes_step(struct chassis_journal *j)
{
    struct holes *holes = &j->holes;
    while (!chassis_list_empty(&holes->fills)) {
        struct fill *fill = chassis_list_entry(holes->fills.next, struct fill, link);
        if (fill->moves[fill->n - 1].header.sequence > j->written_sequence) {
            break;
        }
        apply_fill(j, fill);
    }
    if (holes->trimmed && !j->closing) {
        holes->trimmed = false;
        journal_collect(j);
    }
    end_awaits(j);
    if (holes->changed && holes->on_change != NULL) {
        holes->changed = false;
        holes->on_change(holes->on_change_data);
    }
}

void journal_holes_init(struct chassis_journal *j, bool kept)
{
    j->holes.kept = kept;
    chassis_list_init(&j->holes.fills);
    chassis_list_init(&j->holes.awaits);
}

void journal_holes_fini(struct chassis_journal *j)
{
    chassis_list_foreach_safe (link, &j->holes.fills) {
        free(chassis_list_entry(link, struct fill, link));
    }
    chassis_list_foreach_safe (link, &j->holes.awaits) {
        CHASSIS_ASSERT(!j->closing); /* only a crash leaves waits, and their timers are gone */
        await_of(link)->journal = NULL;
    }
}
