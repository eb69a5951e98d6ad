/* The journal remembers which records each undecided entry has added: its extents. A commit takes
 * extents from the front. A replacement takes them from the back and cuts their records. Open
 * repeats this while it reads, so nothing about a cut is stored. */
#include "journal/raft_log.h"

#include <stdlib.h>

#include "base/array.h"
#include "journal/internal.h"
#include "journal/operations.h"

struct extent {
    uint64_t entry, term;
    uint64_t first, last;
    uint32_t stream;
};

/* ---- extents ---- */

static void extent_add(struct raft_log *log, const struct record_header *entry,
                       const struct record_header *h)
{
    struct extent *last = log->n > log->head ? &log->extents[log->n - 1] : NULL;
    if (last != NULL && last->entry == entry->index && last->stream == h->stream) {
        last->last = h->index;
        return;
    }
    if (log->n == log->cap && log->head > log->n / 2) {
        log->n -= log->head;
        memmove(log->extents, log->extents + log->head, log->n * sizeof *log->extents);
        log->head = 0;
    }
    log->extents = array_grow(log->extents, &log->cap, log->n + 1, sizeof *log->extents);
    log->extents[log->n++] =
        (struct extent){entry->index, entry->term, h->index, h->index, h->stream};
}

/* The entries from `index` on leave the log. */
static void undo(struct chassis_journal *j, uint64_t index)
{
    struct raft_log *log = &j->raft;
    while (log->n > log->head && log->extents[log->n - 1].entry >= index) {
        const struct extent *e = &log->extents[--log->n];
        struct stream *s = journal_stream_find(j, e->stream);
        if (s != NULL && !log->o.records_stay) {
            journal_stream_cut(j, s, e->first);
        }
    }
}

void chassis_journal_commit(struct chassis_journal *j, uint64_t index)
{
    CHASSIS_ASSERT(chassis_is_current(j->owner));
    struct raft_log *log = &j->raft;
    for (; log->head < log->n && log->extents[log->head].entry <= index; log->head++) {
        const struct extent *e = &log->extents[log->head];
        struct stream *s = journal_stream_find(j, e->stream);
        if (s != NULL && e->last > s->written && e->last <= s->last) {
            s->written = s->durable = e->last;
        }
    }
    if (log->head == log->n && log->cap > 4096) { /* after a start there may be many */
        free(log->extents);
        log->extents = NULL;
        log->head = log->n = log->cap = 0;
    }
}

void journal_log_reset(struct chassis_journal *j)
{
    struct raft_log *log = &j->raft;
    while (log->head < log->n &&
           log->o.verdict(log->o.data, log->extents[log->head].entry,
                          log->extents[log->head].term) == CHASSIS_JOURNAL_COMMITTED) {
        log->head++;
    }
    undo(j, 0);
}

/* ---- appending ---- */

static bool open_entry(const struct chassis_journal *j, const struct chassis_journal_record *entry,
                       size_t *ret_header_len, struct operations_reader *ret)
{
    size_t prefix = j->raft.o.prefix(entry);
    if (prefix == 0 ||
        operations_open(chassis_view(entry->payload.data + prefix, entry->payload.len - prefix),
                        ret) != 0) {
        return false;
    }
    *ret_header_len = prefix + ret->len;
    return true;
}

struct chassis_view journal_log_header(const struct chassis_journal *j,
                                       const struct chassis_journal_record *entry)
{
    struct operations_reader r;
    size_t len;
    return open_entry(j, entry, &len, &r) ? chassis_view(entry->payload.data, len) : entry->payload;
}

bool chassis_journal_entry_is_sound(const struct chassis_journal *j,
                                    const struct chassis_journal_record *entry)
{
    struct operations_reader r;
    size_t len;
    return j->raft.o.prefix(entry) == 0 ||
           (open_entry(j, entry, &len, &r) && operations_check_body(&r) == 0);
}

bool chassis_journal_urgent(const struct chassis_journal *j,
                            const struct chassis_journal_record *entries, size_t n)
{
    struct operations_reader r;
    size_t len;
    for (size_t i = 0; i < n; i++) {
        if (open_entry(j, &entries[i], &len, &r) && !r.urgent) {
            return false;
        }
    }
    return true;
}

static int put_records(struct chassis_journal *j, const struct record_header *entry,
                       struct operations_reader *r, const struct operation *o,
                       struct chassis_error *err)
{
    struct stream *s = journal_stream_make(j, o->stream);
    if (o->index != s->last + 1 || journal_is_log(j, o->stream)) {
        return chassis_error_set(err, CHASSIS_OUT_OF_RANGE,
                                 "log entry %llu appends record %llu to stream %u, which ends at "
                                 "%llu on this node",
                                 (unsigned long long)entry->index, (unsigned long long)o->index,
                                 o->stream, (unsigned long long)s->last);
    }
    for (uint32_t i = 0; i < o->n_records; i++) {
        struct chassis_journal_record record = operations_record(r, o, i);
        struct record_header h = journal_data_header(o->stream, &record);
        struct position at;
        journal_put(j, &h, record.payload, &at);
        journal_stream_add(j, s, &h, at, &record.payload);
        extent_add(&j->raft, entry, &h);
    }
    return 0;
}

int journal_log_put(struct chassis_journal *j, struct stream *s,
                    const struct chassis_journal_record *entry, struct chassis_error *err)
{
    struct record_header h = journal_data_header(j->raft.o.stream, entry);
    struct operations_reader r = {0};
    size_t len = entry->payload.len;
    struct position at;
    if (open_entry(j, entry, &len, &r)) {
        h.kind = RECORD_ENTRY;
        h.length = (uint32_t)len;
        h.following = (uint16_t)r.n_records;
        size_t bytes = chassis_journal_entry_bytes(entry->payload.len, r.n_records);
        if (!journal_keep_together(j, bytes)) {
            return chassis_error_set(err, CHASSIS_TOO_LARGE,
                                     "log entry %llu takes %zu bytes: the segments are too small",
                                     (unsigned long long)entry->index, bytes);
        }
    }
    undo(j, entry->index);
    journal_put(j, &h, chassis_view(entry->payload.data, len), &at);
    journal_stream_add(j, s, &h, at, &entry->payload);
    int rc = 0;
    for (struct operation o; rc == 0 && operations_next(&r, &o);) {
        rc = o.kind == OPERATION_APPEND ? put_records(j, &h, &r, &o, err) : 0;
    }
    return rc;
}

/* ---- the length of the log ---- */

static uint64_t log_within(const struct chassis_journal *j, const struct stream *s,
                           struct position end, uint64_t bytes)
{
    uint64_t index = s->last;
    for (uint32_t i = s->n_entries; i > 0 && s->entries[i - 1].segment != 0; i--) {
        const struct entry *e = &s->entries[i - 1];
        if ((end.segment - e->segment) * j->segment_bytes + end.offset > bytes + e->offset) {
            break;
        }
        index = e->index;
    }
    return index;
}

uint64_t chassis_journal_log_within(struct chassis_journal *j, uint64_t bytes)
{
    CHASSIS_ASSERT(chassis_is_current(j->owner));
    const struct stream *s = journal_stream_find(j, j->raft.o.stream);
    struct position end = {j->tail_segment, j->tail_offset};
    return s != NULL ? log_within(j, s, end, bytes) : 0;
}

uint64_t chassis_journal_bytes_put(const struct chassis_journal *j)
{
    return j->bytes_put;
}

/* ---- open ---- */

/* Old headers stay in their segments as long as the records do. They must not swell the log. */
void journal_log_replayed(struct chassis_journal *j, struct stream *s, struct position at)
{
    struct raft_log *log = &j->raft;
    if (log->verdict == CHASSIS_JOURNAL_COMMITTED && log->segment != at.segment) {
        uint64_t keep = log_within(j, s, at, log->o.trailing_bytes);
        log->segment = at.segment;
        if (keep > s->first) {
            journal_stream_trim(j, s, keep - 1);
        }
    }
}

bool journal_log_replay(struct chassis_journal *j, const struct record_header *h)
{
    struct raft_log *log = &j->raft;
    if (h->stream == log->o.stream) {
        undo(j, h->kind == RECORD_RESET ? 0 : h->index);
        log->entry = *h;
        log->verdict = h->kind == RECORD_ENTRY ? log->o.verdict(log->o.data, h->index, h->term)
                                               : CHASSIS_JOURNAL_UNDECIDED;
        return true;
    }
    if (h->kind != RECORD_DATA || h->format < JOURNAL_FORMAT_RAFT) {
        return true;
    }
    /* A record of a body. Without its header, which was damaged, nothing is known of it. */
    bool known = h->sequence <= log->entry.sequence + log->entry.following;
    if (!known || log->verdict == CHASSIS_JOURNAL_REPLACED) {
        struct stream *s = journal_stream_find(j, h->stream);
        if (s != NULL && h->index != 0) {
            journal_stream_cut(j, s, known ? h->index : s->last + 1);
        }
        return false;
    }
    if (log->verdict == CHASSIS_JOURNAL_UNDECIDED) {
        extent_add(log, &log->entry, h);
    }
    return true;
}

void journal_log_settle(struct chassis_journal *j)
{
    for (size_t i = j->raft.head; i < j->raft.n; i++) {
        const struct extent *e = &j->raft.extents[i];
        struct stream *s = journal_stream_find(j, e->stream);
        if (s != NULL && s->written >= e->first) {
            s->written = s->durable = e->first - 1;
        }
    }
}

/* ---- bounds ---- */

static int by_stream(const void *a, const void *b)
{
    uint32_t x = ((const struct chassis_journal_bounds *)a)->stream;
    uint32_t y = ((const struct chassis_journal_bounds *)b)->stream;
    return (x > y) - (x < y);
}

static struct chassis_journal_bounds *find_bounds(struct chassis_journal_bounds *all, size_t n,
                                                  uint32_t stream)
{
    struct chassis_journal_bounds key = {.stream = stream};
    return bsearch(&key, all, n, sizeof *all, by_stream);
}

void chassis_journal_set_bounds(struct chassis_journal *j,
                                const struct chassis_journal_bounds *bounds, size_t n)
{
    CHASSIS_ASSERT(chassis_is_current(j->owner) && j->raft.o.stream != 0);
    /* For each stream that is here: where it should end. `first` 0: it should not be here. */
    struct chassis_journal_bounds *here = chassis_base_zalloc((j->streams.n + 1) * sizeof *here);
    size_t n_here = 0;
    for (struct stream *s = NULL; (s = chassis_table_next(&j->streams, s)) != NULL;) {
        if (!journal_is_log(j, s->by_id.hash)) {
            here[n_here++].stream = s->by_id.hash;
        }
    }
    qsort(here, n_here, sizeof *here, by_stream);
    for (size_t i = 0; i < n; i++) {
        struct chassis_journal_bounds *b = find_bounds(here, n_here, bounds[i].stream);
        if (b != NULL) {
            *b = bounds[i];
        }
    }
    for (size_t i = j->raft.head; i < j->raft.n; i++) {
        const struct extent *e = &j->raft.extents[i];
        struct chassis_journal_bounds *b = find_bounds(here, n_here, e->stream);
        if (b != NULL) {
            *b = (struct chassis_journal_bounds){e->stream, 1, e->last};
        }
    }
    for (size_t i = 0; i < n_here; i++) {
        struct stream *s = journal_stream_find(j, here[i].stream);
        if (here[i].first == 0) {
            chassis_journal_forget(j, here[i].stream);
        } else if (s->last > here[i].last) {
            journal_stream_cut(j, s, here[i].last + 1);
        }
    }
    free(here);
    for (size_t i = 0; i < n; i++) {
        chassis_journal_bound(j, bounds[i].stream, bounds[i].first, bounds[i].last);
    }
}
