/* Reads records from segments: a file window, and an iterator over one stream's records. Both the
 * owner's reads and scans use them.
 *
 * Threads: one at a time. Blocking.
 */
#ifndef CHASSIS_JOURNAL_READER_H
#define CHASSIS_JOURNAL_READER_H

#include "journal/format.h"

/* A window over one file, so that records are read in large pieces. Zeroed is ready for use. */
struct journal_window {
    struct chassis_disk *disk;
    struct chassis_file *file;
    uint64_t start;
    struct chassis_buf bytes;
};
/* `len` bytes at `offset`; CHASSIS_EOF_REACHED if the file is shorter. Valid until the next call. */
int journal_window_get(struct journal_window *w, uint64_t offset, size_t len,
                       const uint8_t **ret_bytes);
void journal_window_move(struct journal_window *w, struct chassis_file *file);

struct position {
    uint32_t segment;
    uint32_t offset;
};

/* An index entry. Reading forward from its position yields the stream's records from `index` up to
 * the next entry. Entries rise in index and position; readers jump from one to the next. A `forced`
 * entry marks a truncation: older records with the same index lie before it. */
struct entry {
    uint64_t index;
    int64_t time_ns;
    uint64_t bytes; /* of the run's records; an estimate if it has lost some */
    uint32_t segment;
    uint32_t offset : 30;
    uint32_t forced : 1;
    uint32_t copies : 1; /* only copies count: a cut record of the same index may lie between */
};

/* Whether a record of the run's stream, with one of its indexes, belongs to the run. */
static inline bool entry_takes(const struct entry *run, const struct record_header *h)
{
    return h->kind == RECORD_COPY ||
           ((h->kind == RECORD_DATA || h->kind == RECORD_ENTRY) && !run->copies);
}

static inline bool position_before(struct position a, struct position b)
{
    return a.segment != b.segment ? a.segment < b.segment : a.offset < b.offset;
}

/* Damaged bytes of a segment. The list grows only at its head, so other threads may read it. */
struct journal_span {
    uint32_t from, to;
    struct journal_span *next;
};
/* The first offset from this one on that lies in no span. */
uint32_t journal_spans_skip(const struct journal_span *spans, uint32_t offset);

/* A segment as a reader sees it. */
struct source {
    uint32_t number, size;
    uint32_t end; /* of its last record; 0: no record is known in the next segment */
    struct chassis_file *file;
    const struct journal_span *damage; /* to be skipped */
};

struct journal_reader {
    const char *directory;
    uint32_t stream;
    uint32_t n_runs, run; /* runs[run] covers `index` */
    const struct entry *runs;
    bool (*source)(void *context, uint32_t number, struct source *ret_source);
    void *context;
    struct journal_window window;
    struct source in;  /* the segment of the next record */
    uint32_t offset;   /* its offset there */
    uint64_t sequence; /* of the record before it; 0 = not known */
    uint64_t index;    /* next to be delivered */
    size_t left;       /* bytes the caller still wants */
    bool any;          /* at least one record is always delivered */
    bool enough;       /* the caller wants no more */
    int (*each)(const struct chassis_journal_record *record, void *data);
    void *data;
    struct chassis_buf *whole; /* if set, a log entry is joined with its body there */
};
/* Seeks to a position. The window keeps its data if the segment is the same. */
int journal_reader_go(struct journal_reader *r, struct position at, struct chassis_error *err);
/* Delivers the records from `index` up to, not including, `end`, or until `enough` is set. */
int journal_reader_run(struct journal_reader *r, uint64_t end, struct chassis_error *err);
/* Hand one record over and count it. */
void journal_reader_deliver(struct journal_reader *r, const struct chassis_journal_record *record);

#endif
