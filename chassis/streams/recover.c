/* --recover keeps the streams. It says what this node lacks, which no peer can supply any more. The
 * journal is only read: the recovery may still fail, and its trims are not committed. */
#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

#include "journal/holes.h"
#include "streams/internal.h"

enum { NAMED_MAX = 100 };

struct lacking {
    struct chassis_streams *streams;
    struct chassis_buf *notes; /* NULL: only count */
    uint32_t first_stream;
    struct chassis_journal_range of_first; /* from 0: that stream is whole */
    uint64_t n_ranges, n_records;
};

static void lacks(struct lacking *l, struct chassis_journal_range range)
{
    if (range.from > range.to) {
        return;
    }
    if (range.stream == l->first_stream && l->of_first.from == 0) {
        l->of_first = range;
    }
    l->n_records += range.to + 1 - range.from;
    if (l->n_ranges++ >= NAMED_MAX || l->notes == NULL) {
        return;
    }
    chassis_buf_printf(l->notes, "this node lacks records %" PRIu64 " to %" PRIu64 " of ",
                       range.from, range.to);
    size_t before = l->notes->len;
    if (l->streams->options.name != NULL) {
        l->streams->options.name(l->streams->journal, range.stream, l->notes);
    }
    if (l->notes->len == before) {
        chassis_buf_printf(l->notes, "the journal's stream %u", range.stream);
    }
    chassis_buf_append_byte(l->notes, '\n');
}

static void look(struct chassis_journal *journal, struct chassis_journal_bounds b,
                 struct lacking *l)
{
    struct chassis_journal_stream is = chassis_journal_stream(journal, b.stream);
    struct chassis_journal_range rest = {b.stream, b.first, b.last}, hole;
    if (is.first_index > is.last_index || is.last_index < b.first) {
        lacks(l, rest);
        return;
    }
    lacks(l, (struct chassis_journal_range){
                 b.stream, b.first, is.first_index <= b.last ? is.first_index - 1 : b.last});
    for (; chassis_journal_first_missing(journal, rest, &hole); rest.from = hole.to + 1) {
        lacks(l, hole);
    }
    lacks(l, (struct chassis_journal_range){b.stream, is.last_index + 1, b.last});
}

static void check_streams(struct chassis_txn *txn, struct lacking *l)
{
    size_t n;
    struct chassis_journal_bounds *bounds = tables_bounds(txn, &n);
    for (size_t i = 0; i < n; i++) {
        look(l->streams->journal, bounds[i], l);
    }
    free(bounds);
}

uint64_t streams_count_missing(void *data, struct chassis_txn *txn)
{
    struct lacking l = {.streams = data};
    check_streams(txn, &l);
    return l.n_records;
}

static int take_time(const struct chassis_journal_record *entry, void *data)
{
    *(int64_t *)data = entry->time_ns;
    return 1;
}

/* The store is in memory, so all that is known as applied is the checkpoint. The log says more. A
 * deposed leader may have written its last entry a moment after its successor's first. */
static void note_last_entry(struct chassis_streams *s, struct chassis_buf *notes)
{
    uint32_t log = s->options.log_stream;
    struct chassis_journal_stream is = chassis_journal_stream(s->journal, log);
    int64_t time_ns = 0;
    for (uint64_t i = is.last_index; time_ns == 0 && i != 0 && i >= is.first_index; i--) {
        (void)chassis_journal_read(s->journal, log, i, 1, take_time, &time_ns, NULL);
    }
    time_t seconds = (time_t)(time_ns / (int64_t)CHASSIS_NS_PER_S);
    char text[32];
    struct tm tm;
    if (time_ns > 0 && gmtime_r(&seconds, &tm) != NULL &&
        strftime(text, sizeof text, "%FT%TZ", &tm) != 0) {
        chassis_buf_printf(
            notes,
            "the whole log is kept, so only what was acknowledged around %s or later "
            "can be lost\n",
            text);
    }
}

int streams_recover(void *data, struct chassis_txn *txn, const struct chassis_recovery *recovery,
                    struct chassis_error *err)
{
    struct chassis_streams *s = data;
    struct lacking l = {
        .streams = s, .notes = recovery->notes, .first_stream = s->options.first_stream};
    CHASSIS_ASSERT(!recovery->from_backup); /* a backup of streams makes a lone node */
    note_last_entry(s, l.notes);
    check_streams(txn, &l);
    if (l.of_first.from != 0) {
        return chassis_error_set(
            err, CHASSIS_FAILED_PRECONDITION,
            "this node lacks records %" PRIu64 " to %" PRIu64
            " of the catalog: recover on another survivor, or restore a backup",
            l.of_first.from, l.of_first.to);
    }
    if (l.n_ranges > NAMED_MAX) {
        chassis_buf_printf(l.notes, "it lacks %" PRIu64 " more ranges\n", l.n_ranges - NAMED_MAX);
    }
    chassis_buf_append_str(l.notes, l.n_ranges == 0
                                        ? "this node has all records of its log and checkpoint\n"
                                        : "reads of these end with DATA_LOSS; purge them, or no "
                                          "new member becomes a voter\n");
    return 0;
}
