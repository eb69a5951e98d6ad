/* What every node does with committed entries, on the loop: their records become readable, and their
 * trims and forgets are done. */
#include <stdlib.h>

#include "base/array.h"
#include "streams/internal.h"

enum {
    SLICE_BYTES = 1 << 20, /* of the entries of one iteration, as they are read */
    SLICE_RECORDS = 65536,
};

struct slice {
    struct chassis_streams *s;
    uint64_t through, last;
    size_t n_records;
    bool whole; /* the entries come with their bodies */
};

static void tell_records(struct chassis_streams *s, struct operations_reader *r,
                         const struct operation *o)
{
    s->records_seen =
        array_grow(s->records_seen, &s->cap_records, o->n_records, sizeof *s->records_seen);
    for (uint32_t i = 0; i < o->n_records; i++) {
        s->records_seen[i] = operations_record(r, o, i);
    }
    s->events->committed(s->events_data, o->stream, o->dedupe_ms, s->records_seen, o->n_records);
}

static int see_entry(const struct chassis_journal_record *entry, void *data)
{
    struct slice *slice = data;
    struct chassis_streams *s = slice->s;
    struct chassis_view operations = chassis_consensus_operations(entry);
    struct operations_reader r = {0};
    CHASSIS_ASSERT(operations.len == 0 || operations_open(operations, &r) == 0);
    for (struct operation o; operations_next(&r, &o);) {
        if (o.kind != OPERATION_APPEND) {
            s->removals =
                array_grow(s->removals, &s->cap_removals, s->n_removals + 1, sizeof *s->removals);
            s->removals[s->n_removals++] = o;
        } else if (slice->whole) {
            tell_records(s, &r, &o);
        }
        if (o.kind == OPERATION_FORGET && s->term == 0 && s->events != NULL &&
            s->events->forgotten != NULL) {
            s->events->forgotten(s->events_data, o.stream);
        }
    }
    slice->last = entry->index;
    slice->n_records += r.n_records;
    return entry->index == slice->through || slice->n_records >= SLICE_RECORDS;
}

static void tell_gap(struct chassis_streams *s)
{
    if (s->events != NULL && s->events->gap != NULL) {
        s->events->gap(s->events_data);
    }
}

void follow_committed(struct chassis_streams *s, uint64_t index)
{
    struct chassis_error err = {0};
    struct slice slice = {.s = s, .through = index, .last = s->seen};
    if (index <= s->seen) {
        return;
    }
    slice.whole = s->term == 0 && s->events != NULL && s->events->committed != NULL;
    int rc = (slice.whole ? chassis_journal_read_whole : chassis_journal_read)(
        s->journal, s->options.log_stream, s->seen + 1, SLICE_BYTES, see_entry, &slice, &err);
    if (slice.last == s->seen && slice.whole) { /* a damaged body; its header is enough */
        slice = (struct slice){.s = s, .through = s->seen + 1, .last = s->seen};
        rc = chassis_journal_read(s->journal, s->options.log_stream, s->seen + 1, 1, see_entry,
                                  &slice, &err);
        tell_gap(s);
    }
    if (slice.last == s->seen) {
        chassis_log_fatal(s->log, "cannot read a committed entry", chassis_f_err(&err));
        CHASSIS_PANIC("read log entry %llu: %s", (unsigned long long)s->seen + 1,
                      chassis_status_text(rc));
    }
    s->seen = slice.last;
    chassis_journal_commit(s->journal, s->seen);
    for (size_t i = 0; i < s->n_removals; i++) {
        const struct operation *o = &s->removals[i];
        if (o->kind == OPERATION_TRIM) {
            chassis_journal_trim(s->journal, o->stream, o->index);
        } else {
            chassis_journal_forget(s->journal, o->stream);
        }
    }
    s->n_removals = 0;
    if (s->seen < index) {
        chassis_consensus_wake(s->node);
    }
}

void follow_restored(void *data, struct chassis_store *store, uint64_t index)
{
    struct chassis_streams *s = data;
    struct chassis_txn *txn;
    size_t n;
    CHASSIS_ASSERT(chassis_store_begin(store, false, &txn, NULL) == 0);
    struct chassis_journal_bounds *bounds = tables_bounds(txn, &n);
    chassis_txn_abort(txn);
    chassis_journal_set_bounds(s->journal, bounds, n);
    free(bounds);
    s->seen = index;
    tell_gap(s);
}
