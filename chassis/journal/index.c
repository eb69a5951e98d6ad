/* A stream's index is a sorted array of entries. An entry is the file position of a run: reading
 * forward from there yields the stream's records in order, up to the next entry.
 *
 *     entries   5 @2:512   9 @3:512   14 @3:9000   20 @2:7000 (forced)
 *     records   5 … 8      9 … 13     14 … 19      20 … last
 *
 * A stream with few records has an entry for each. Later they are thinned to one per 256 KiB of
 * log, or fewer if all streams together have too many. A segment is retained while an entry points
 * into it. When cleaning moves a record, its run is split around it.
 *
 * Each run knows its size, and a stream's size is their sum. A run that loses records by a trim or a
 * cut is scaled by their count, so only that run can be wrong. Moving its records makes it exact.
 *
 * At open, copies can appear out of index order. A missing range is an entry without a position: a
 * hole. Records before a hole that remains at the end had been trimmed, so they are dropped. With
 * the option keeps_holes the holes stay. The entry behind a hole is forced, because the copies that
 * fill the hole lie later in the log.
 */
#include <stdlib.h>

#include "journal/internal.h"

static uint64_t spacing(const struct stream *s)
{
    return (uint64_t)s->spacing_kib << 10;
}

static void hold(struct chassis_journal *j, struct stream *s, const struct entry *e)
{
    s->bytes += e->bytes;
    j->live_bytes += e->bytes;
    if (e->segment != 0) {
        journal_segment(j, e->segment)->n_live++;
        j->n_entries++;
    }
}

static void let_go(struct chassis_journal *j, struct stream *s, const struct entry *e)
{
    CHASSIS_ASSERT(s->bytes >= e->bytes);
    s->bytes -= e->bytes;
    j->live_bytes -= e->bytes;
    if (e->segment != 0) {
        struct segment *seg = journal_segment(j, e->segment);
        CHASSIS_ASSERT(seg->n_live != 0);
        seg->n_live--;
        j->n_entries--;
    }
}

static void set_run_bytes(struct chassis_journal *j, struct stream *s, struct entry *run,
                          uint64_t bytes)
{
    let_go(j, s, run);
    run->bytes = bytes;
    hold(j, s, run);
}

/* Estimates the size of `some` of `n` records that have `bytes` together. */
static uint64_t estimate_bytes(uint64_t bytes, uint64_t some, uint64_t n)
{
    return some == n ? bytes : (uint64_t)((double)bytes * (double)some / (double)n);
}

/* Returns the index behind the last record of the i-th run. */
static uint64_t run_end(const struct stream *s, uint32_t i)
{
    return i + 1 < s->n_entries ? s->entries[i + 1].index : s->last + 1;
}

static void resize(struct stream *s, uint32_t cap)
{
    s->cap_entries = cap;
    s->entries = chassis_base_realloc(s->entries, cap * sizeof *s->entries);
}

static void insert(struct chassis_journal *j, struct stream *s, uint32_t i, struct entry e)
{
    if (s->n_entries == s->cap_entries) {
        resize(s, s->cap_entries != 0 ? s->cap_entries * 2 : 1);
    }
    memmove(s->entries + i + 1, s->entries + i, (s->n_entries - i) * sizeof *s->entries);
    s->entries[i] = e;
    s->n_entries++;
    hold(j, s, &e);
}

/* Remove n entries from the i-th on. */
static void remove_some(struct chassis_journal *j, struct stream *s, uint32_t i, uint32_t n)
{
    if (n == 0) {
        return;
    }
    for (uint32_t k = i; k < i + n; k++) {
        let_go(j, s, &s->entries[k]);
    }
    s->n_entries -= n;
    memmove(s->entries + i, s->entries + i + n, (s->n_entries - i) * sizeof *s->entries);
    if (s->cap_entries > 4 && s->n_entries <= s->cap_entries / 4) {
        resize(s, s->cap_entries / 2);
    }
}

static uint32_t entries_max(const struct chassis_journal *j, const struct stream *s)
{
    if (spacing(s) < INDEX_SPACING && spacing(s) < j->segment_bytes) {
        return INDEX_FEW;
    }
    uint32_t share = INDEX_TOTAL / (j->streams.n != 0 ? j->streams.n : 1);
    if (j->n_entries < INDEX_TOTAL || share > INDEX_MAX) {
        return INDEX_MAX;
    }
    return share < INDEX_MIN ? INDEX_MIN : share;
}

/* Whether the next record can join `run` without an entry of its own. */
static bool joins(const struct chassis_journal *j, const struct stream *s, const struct entry *run,
                  const struct entry *next)
{
    if (next->forced || run->segment == 0 || run->copies != next->copies) {
        return false;
    }
    if (run->segment == next->segment) {
        return next->offset > run->offset && (uint64_t)(next->offset - run->offset) < spacing(s);
    }
    return spacing(s) > j->segment_bytes &&
           (next->segment - run->segment) * j->segment_bytes < spacing(s);
}

uint32_t journal_entry_reach(const struct chassis_journal *j, const struct stream *s,
                             const struct entry *run)
{
    /* Thinning joins whole runs, so a run may be twice as long as the spacing. */
    uint64_t more = spacing(s) > j->segment_bytes ? 2 * spacing(s) / j->segment_bytes + 1 : 0;
    const struct entry *next = run + 1;
    if (next != s->entries + s->n_entries && !next->forced && next->segment >= run->segment &&
        next->segment - run->segment < more) {
        return next->segment;
    }
    return j->tail_segment - run->segment < more ? j->tail_segment : run->segment + (uint32_t)more;
}

/* Doubles the spacing and drops the entries that become unnecessary. */
static void thin(struct chassis_journal *j, struct stream *s)
{
    uint32_t n = 1;
    s->spacing_kib = s->spacing_kib != 0 ? s->spacing_kib * 2 : INDEX_SPACING_FIRST >> 10;
    for (uint32_t i = 1; i < s->n_entries; i++) {
        const struct entry *e = &s->entries[i];
        if (!joins(j, s, &s->entries[n - 1], e)) {
            s->entries[n++] = *e;
        } else {
            let_go(j, s, e);
            set_run_bytes(j, s, &s->entries[n - 1], s->entries[n - 1].bytes + e->bytes);
        }
    }
    s->n_entries = n;
}

static void make_room(struct chassis_journal *j, struct stream *s)
{
    /* Holes and their neighbours cannot be dropped, so they must not widen the spacing for good. */
    uint32_t fixed = 0;
    for (uint32_t i = 0; s->has_holes && i < s->n_entries; i++) {
        fixed += s->entries[i].forced;
    }
    while (s->n_entries >= entries_max(j, s) + fixed && spacing(s) < INDEX_SPACING_MAX) {
        thin(j, s);
    }
}

static struct entry entry_at(const struct chassis_journal *j, const struct record_header *h,
                             struct position at, bool forced)
{
    return (struct entry){.index = h->index,
                          .time_ns = h->time_ns,
                          .bytes = record_size(h->length),
                          .segment = at.segment,
                          .offset = at.offset & 0x3fffffffU,
                          .forced = forced,
                          .copies = j->holes.kept && h->kind == RECORD_COPY};
}

void journal_entries_add(struct chassis_journal *j, struct stream *s, const struct record_header *h,
                         struct position at, bool forced)
{
    struct entry *last = s->n_entries != 0 ? &s->entries[s->n_entries - 1] : NULL;
    struct entry e = entry_at(j, h, at, forced || (last != NULL && last->segment == 0));
    if (last == NULL || !joins(j, s, last, &e)) {
        make_room(j, s);
        insert(j, s, s->n_entries, e);
    } else {
        set_run_bytes(j, s, last, last->bytes + e.bytes);
    }
}

const struct entry *journal_entry(const struct stream *s, uint64_t index)
{
    uint32_t low = 0, high = s->n_entries;
    while (low < high) {
        uint32_t mid = (low + high) / 2;
        if (s->entries[mid].index <= index) {
            low = mid + 1;
        } else {
            high = mid;
        }
    }
    return low != 0 ? &s->entries[low - 1] : NULL;
}

void journal_entries_cut(struct chassis_journal *j, struct stream *s, uint64_t index)
{
    uint64_t end = s->last + 1;
    while (s->n_entries != 0 && s->entries[s->n_entries - 1].index >= index) {
        end = s->entries[--s->n_entries].index;
        let_go(j, s, &s->entries[s->n_entries]);
    }
    if (s->n_entries != 0 && index < end) {
        struct entry *run = &s->entries[s->n_entries - 1];
        set_run_bytes(j, s, run, estimate_bytes(run->bytes, index - run->index, end - run->index));
    }
}

void journal_entries_trim(struct chassis_journal *j, struct stream *s, uint64_t first)
{
    const struct entry *e = journal_entry(s, first);
    if (e != NULL) {
        remove_some(j, s, 0, (uint32_t)(e - s->entries));
        struct entry *run = &s->entries[0];
        uint64_t end = run_end(s, 0);
        set_run_bytes(j, s, run, estimate_bytes(run->bytes, end - first, end - run->index));
        run->index = first; /* reading forward from this entry reaches `first` */
    }
}

/* Takes the record's size from the i-th run, and returns the share of the records behind it. */
static uint64_t take_out_bytes(struct chassis_journal *j, struct stream *s, uint32_t i,
                               const struct record_header *h)
{
    struct entry *run = &s->entries[i];
    uint64_t size = record_size(h->length), others = run->bytes > size ? run->bytes - size : 0;
    uint64_t last = run_end(s, i) - 1;
    uint64_t behind = estimate_bytes(others, last - h->index, last - run->index);
    set_run_bytes(j, s, run, others - behind);
    return behind;
}

/* Splits the runs so that none covers h->index. Returns where to insert its entry. */
static uint32_t take_out(struct chassis_journal *j, struct stream *s, const struct record_header *h)
{
    uint64_t index = h->index;
    const struct entry *found = journal_entry(s, index);
    uint32_t i = found != NULL ? (uint32_t)(found - s->entries) : 0;
    struct entry rest = {.index = index + 1, .forced = 1}; /* a hole, if nothing covers it */
    uint32_t next = 0;
    if (found != NULL) {
        next = i + 1;
        rest.segment = found->segment;
        rest.offset = found->offset;
        rest.copies = found->copies;
        rest.time_ns = h->time_ns;
        rest.bytes = take_out_bytes(j, s, i, h);
    }
    uint64_t end = next < s->n_entries ? s->entries[next].index : s->last + 1;
    if (end == index + 1) { /* it was the last of its run */
        if (next < s->n_entries) {
            s->entries[next].forced = 1;
        }
        if (found != NULL && found->index == index) {
            remove_some(j, s, i, 1);
            return i;
        }
    } else if (found != NULL && found->index == index) {
        set_run_bytes(j, s, &s->entries[i], rest.bytes);
        s->entries[i] = rest;
        return i;
    } else {
        insert(j, s, next, rest);
        if (next + 1 < s->n_entries) {
            s->entries[next + 1].forced = 1;
        }
    }
    return next;
}

void journal_entries_move(struct chassis_journal *j, struct stream *s,
                          const struct record_header *h, struct position at)
{
    uint32_t i = take_out(j, s, h);
    struct entry *before = i != 0 ? &s->entries[i - 1] : NULL;
    bool follows = before != NULL && before->segment == at.segment && before->offset < at.offset &&
                   before->copies == j->holes.kept;
    if (!follows || at.offset - before->offset >= spacing(s)) {
        insert(j, s, i, entry_at(j, h, at, !follows));
    } else {
        set_run_bytes(j, s, before, before->bytes + record_size(h->length));
    }
}

void journal_entries_hole(struct chassis_journal *j, struct stream *s, uint64_t index)
{
    struct entry hole = {.index = index, .forced = 1};
    s->has_holes = j->holes.kept;
    j->holes.any = j->holes.kept;
    if (s->n_entries != 0 && index < s->entries[0].index) {
        s->entries[0].forced = 1;
        remove_some(j, s, 0, s->entries[0].segment == 0);
        insert(j, s, 0, hole);
    } else if (s->n_entries == 0 || s->entries[s->n_entries - 1].segment != 0) {
        insert(j, s, s->n_entries, hole);
    }
}

void journal_entries_fill(struct chassis_journal *j, struct stream *s,
                          const struct record_header *h, struct position at)
{
    uint32_t i = take_out(j, s, h);
    struct entry e = entry_at(j, h, at, i != 0 && s->entries[i - 1].segment == 0);
    if (i == 0 || !joins(j, s, &s->entries[i - 1], &e)) {
        insert(j, s, i, e);
        make_room(j, s);
    } else {
        set_run_bytes(j, s, &s->entries[i - 1], s->entries[i - 1].bytes + e.bytes);
    }
}

void journal_entries_punch(struct chassis_journal *j, struct stream *s, uint64_t from, uint64_t to,
                           int64_t time_ns)
{
    uint32_t i = (uint32_t)(journal_entry(s, from) - s->entries);
    struct entry rest = s->entries[i];
    uint64_t end = run_end(s, i), n = end - rest.index;
    set_run_bytes(j, s, &s->entries[i], estimate_bytes(rest.bytes, from - rest.index, n));
    if (to + 1 < end) {
        rest.bytes = estimate_bytes(rest.bytes, end - to - 1, n);
        rest.index = to + 1;
        rest.time_ns = time_ns != 0 ? time_ns : rest.time_ns; /* searches need rising times */
        insert(j, s, i + 1, rest);
    }
    if (s->entries[i].index == from) {
        remove_some(j, s, i, 1);
    } else {
        i++;
    }
    if (i < s->n_entries) {
        s->entries[i].forced = 1;
        remove_some(j, s, i, s->entries[i].segment == 0);
    }
    if (i == 0 || s->entries[i - 1].segment != 0) {
        insert(j, s, i, (struct entry){.index = from, .forced = 1});
    }
    s->has_holes = j->holes.any = true;
    s->next_read = 0;
}

bool journal_hole_find(const struct stream *s, uint64_t from, uint64_t to,
                       struct chassis_journal_range *ret_hole)
{
    from = from > s->first ? from : s->first;
    to = to < s->last ? to : s->last;
    if (!s->has_holes || from > to) {
        return false;
    }
    const struct entry *end = s->entries + s->n_entries;
    for (const struct entry *e = journal_entry(s, from); e != end && e->index <= to; e++) {
        if (e->segment == 0) {
            *ret_hole = (struct chassis_journal_range){
                .stream = s->by_id.hash,
                .from = e->index > from ? e->index : from,
                .to = e + 1 != end && e[1].index <= to ? e[1].index - 1 : to,
            };
            return true;
        }
    }
    return false;
}

uint64_t journal_entries_settle(struct chassis_journal *j, struct stream *s)
{
    uint32_t i = s->n_entries;
    while (i > 0 && s->entries[i - 1].segment != 0) {
        i--;
    }
    remove_some(j, s, 0, i);
    return s->n_entries != 0 ? s->entries[0].index : s->last + 1;
}

void journal_entries_leave(struct chassis_journal *j, struct segment *seg)
{
    struct stream *s = NULL;
    while (seg->n_live != 0 && (s = chassis_table_next(&j->streams, s)) != NULL) {
        for (uint32_t k = 0; k < s->n_entries; k++) {
            struct entry *e = &s->entries[k];
            if (e->segment == seg->number) {
                let_go(j, s, e);
                e->segment++;
                e->offset = SEGMENT_HEADER_SIZE;
                hold(j, s, e);
            }
        }
    }
}
