/* The journal's internal structures. They belong to the owner's executor. A job lends its data to
 * the writer or the preparer until it is done.
 */
#ifndef CHASSIS_JOURNAL_INTERNAL_H
#define CHASSIS_JOURNAL_INTERNAL_H

#include <stdatomic.h>

#include <chassis/metrics.h>

#include "base/assert.h"
#include "base/list.h"
#include "base/table.h"
#include "journal/format.h"
#include "journal/holes.h"
#include "journal/raft_log.h"
#include "journal/walk.h"
#include "os/stall.h"

enum {
    SEGMENTS_AHEAD = 1,         /* prepared beyond the one that is written */
    SEGMENT_STEP = 512 << 10,   /* zeros written and synced at once */
    SEGMENT_FIRST = 4 << 20,    /* the first is small, each further one twice as large */
    RECORD_MAX = 4 << 20,       /* with header; less if segments are smaller */
    ALONE_BYTES = 4 << 10,      /* a smaller job takes the owner less time than a wake-up */
    CACHE_TOTAL = 64 << 20,     /* payload bytes kept in memory over all streams */
    LOG_CACHE_SHARES = 16,      /* a Raft log carries all streams, so it gets more of the cache */
    INDEX_SPACING = 256 << 10,  /* bytes of log between two entries of a stream's index */
    INDEX_SPACING_FIRST = 1024, /* the spacing after the first thinning */
    INDEX_FEW = 16,             /* up to so many records have an entry each */
    INDEX_TOTAL = 3 << 20,      /* entries of all streams; beyond it each gets an equal share */
    INDEX_MIN = 32,             /* the smallest such share */
    INDEX_MAX = 8192,
};
#define INDEX_VALUE_MAX   (1ULL << 62)
#define INDEX_SPACING_MAX (1ULL << 40)
#define SPACE_CHECK_NS    CHASSIS_NS_PER_S          /* while there is room */
#define SPACE_RETRY_NS    (100 * CHASSIS_NS_PER_MS) /* while there is none */

struct segment {
    uint32_t number, size;
    uint32_t end;              /* of its last record, once the log went on in the next */
    struct chassis_file *file; /* NULL until prepared */
    unsigned refs;             /* of the journal and of scans */
    unsigned n_live;           /* entries of streams that point here */
    struct chassis_list empty; /* streams without records whose state is stored here */
    struct journal_span *damage;
    bool suspect; /* it is to be inspected */
};

struct term_run {
    uint64_t first_index, term;
};

struct cached {
    struct chassis_list link; /* of all cached records, oldest first */
    struct stream *stream;
    uint64_t sequence, index, term;
    int64_t time_ns;
    uint32_t length;
    uint16_t type;
    uint8_t bytes[];
};

struct stream {
    struct chassis_table_link by_id; /* first; its hash is the stream's id */
    uint64_t first, last, written, durable;
    uint64_t last_term;
    uint64_t rewrite_sequence; /* last record that replaced others; 0 = none in flight */
    uint64_t rewrite_index;    /* lowest index replaced since */
    uint64_t bytes;            /* the sum over its entries */
    struct segment *home;      /* that holds its state, while it has no records */
    struct chassis_list link;  /* of home->empty */

    struct entry *entries;
    uint32_t n_entries, cap_entries;
    uint32_t n_terms, cap_terms;
    struct term_run *terms;
    struct stream *next_unsynced;
    uint32_t spacing_kib;   /* of the entries in the log */
    uint32_t state_segment; /* of its last record of any kind */

    struct cached **cache; /* a ring over the newest records, without gaps up to `last` */
    size_t cache_bytes;
    uint32_t cache_head, cache_n, cache_cap;

    bool is_unsynced; /* in the list of those written since the last sync */
    bool known;       /* at open: a record has established `last` */
    bool was_cut;     /* cut records lie before the next one, so it needs an index entry */
    bool has_holes;   /* or had some of late */

    uint64_t next_read; /* the index at next_position, where the last disk read ended; or 0 */
    struct position next_position;
};

struct part { /* bytes for one segment */
    struct part *next;
    struct segment *segment;
    uint32_t offset;
    uint64_t last_sequence;
    struct chassis_buf bytes;
};

/* Segments written since they were last synced, held open. */
struct files {
    struct segment **list;
    size_t n, cap;
};

struct write_job {
    struct chassis_task task, sync, done;
    bool busy;
    struct part *parts;
    struct files files; /* to be synced */
    struct high_water high_water;
    bool synced; /* whether it ends with a sync */
    bool alone;  /* small, and nothing else is pending: its completion is dispatched */
    bool sync_high_water;
};

/* A segment being prepared: next.tmp, zeroed and synced up to `filled`. A busy job owns it. */
struct segment_making {
    struct chassis_file *file; /* NULL: not begun */
    uint32_t number, size, filled;
    bool allocates;     /* the next step allocates its zeros, and does not write them */
    atomic_uint *steps; /* counts its writes; may be NULL */
};

struct prepare_job {
    struct chassis_task task, done;
    bool busy;
    struct segment_making making;
    uint32_t number, to;       /* fill it up to here; 0: nothing to prepare */
    bool awaited;              /* records wait for it */
    struct chassis_file *file; /* result, once it is whole */
    uint32_t unlink_from, unlink_to;
    uint32_t open_segment; /* for journal_end_if_gone */
    uint64_t reserve_bytes;
    uint32_t prepared_bytes; /* the owner's copy of `making.filled` */
    uint32_t missing_bytes;  /* of the segment, before this job */
    uint32_t adds_bytes;     /* of these */
    bool for_cleaning;       /* on a full disk, which may stay full although this job succeeds */
    uint64_t free_bytes;     /* result */
    int rc;                  /* result of preparing */
    bool failed;             /* no room even for a journal that closes */
};

/* A record that segment cleaning has copied. */
struct move {
    struct record_header header;
    struct position from, to;
};

struct copy_job {
    struct chassis_task task, done;
    bool busy;               /* the preparer reads */
    bool stopped;            /* damage was found */
    struct position failed;  /* where it last could not read */
    struct segment *segment; /* the oldest, being copied; NULL: none */
    uint32_t offset;
    struct chassis_buf bytes; /* from `offset` on */
    size_t want;
    int rc;
    struct move *moves; /* appended, not yet written */
    size_t n_moves, cap_moves;
    uint64_t piece_ns;         /* when the piece in flight began; 0 = there is none */
    struct chassis_timer rest; /* armed between two pieces, if the gain is small */
};

/* A read on another thread (jobs.c). */
struct journal_job {
    void (*work)(struct journal_job *job); /* on that thread */
    void (*done)(struct journal_job *job); /* on the owner */
    void (*drop)(struct journal_job *job); /* instead, if the journal is abandoned */
    struct chassis_journal *journal;
    struct chassis_list link;
    struct chassis_task task;
};

struct holes {
    bool kept;    /* the option keeps_holes */
    bool any;     /* some stream has `has_holes` */
    bool changed; /* `on_change` is due */
    bool trimmed; /* segments may have become free */
    struct chassis_list fills, awaits;
    uint64_t fills_accepted, fills_written;
    uint64_t filling_ns; /* until then, more copies are expected */
    void (*on_change)(void *data);
    void *on_change_data;
};

/* At open: what damage may have taken from the Raft log. */
enum doubt {
    DOUBT_NONE,
    DOUBT_LOG,   /* entries, unless the log goes on as it was */
    DOUBT_ENTRY, /* an entry */
};

/* Of a scrub that was asked for. */
enum scrub_request { SCRUB_NOT_ASKED, SCRUB_ASKED, SCRUB_RUNNING };

struct damage {
    struct position written,
        audited;                /* the end of the written records, now and at the last audit */
    bool pending;               /* a suspicion is not settled */
    bool busy;                  /* a job is under way */
    uint32_t to_seal, to_audit; /* segments; 0 = none */
    uint64_t log_through;
    enum doubt doubt;
    struct position doubted; /* the damage that raised the doubt, and its first record */
    uint64_t doubted_sequence;
    uint64_t found; /* places */
    bool trimmed;   /* the owner trims what is damaged */
    enum scrub_request request;
    bool reading; /* a piece */
    uint64_t scrub_ms;
    struct position scrubbed;
    struct chassis_timer scrub;
};

/* Reads the records of one segment in order, on any thread (scrub.c). */
struct journal_pass {
    struct journal_window window;
    const struct journal_span *damage; /* known, and skipped */
    uint32_t offset, end;
    uint64_t sequence; /* of the record before; 0 = not known */
};

struct raft_log {
    struct chassis_journal_raft_log o; /* stream 0: the journal has none */
    struct extent *extents;            /* from `head` to `n`, in the order of the log */
    size_t head, n, cap;
    /* At open: the last entry that was read, and the segment in which headers were last dropped. */
    struct record_header entry;
    enum chassis_journal_verdict verdict;
    uint32_t segment;
};

struct chassis_journal {
    struct chassis_disk *disk;
    char *directory;
    struct chassis_executor *owner, *writer, *preparer;
    struct chassis_logger *log;
    struct chassis_counter *bytes_written, *bytes_copied, *batches;
    struct chassis_histogram *sync_seconds;
    uint64_t segment_bytes, reserve_bytes;
    size_t pending_bytes_max, cache_bytes_per_stream;
    struct chassis_file *lock, *high_water_file;

    struct segment **segments; /* [0] is the first kept */
    uint32_t n_segments, cap_segments;
    uint32_t tail_segment, tail_offset;
    uint64_t last_sequence;    /* given to a record */
    uint64_t written_sequence; /* can be read from the files */
    uint64_t synced_sequence;  /* durable */
    uint64_t sync_through;     /* the last sequence that waits for a sync */
    bool sync_due;             /* the interval has passed */
    struct files unsynced;
    struct stream *unsynced_streams;
    bool last_is_marker;

    struct chassis_table streams; /* by id */
    uint64_t n_entries;           /* of their indexes */
    struct chassis_list cached;
    size_t cached_bytes;

    struct part *pending, **pending_tail, *newest;
    size_t pending_bytes; /* accepted and not durable */
    struct chassis_journal_append *waiting, **waiting_tail;
    struct chassis_journal_append *accepted, **accepted_tail; /* until the iteration ends */
    struct write_job write;
    struct prepare_job prepare;
    struct chassis_task flush;
    struct chassis_timer idle, space, sync;
    uint64_t sync_interval_ns, idle_mark_ns;
    uint64_t
        sync_within_ns; /* the shortest interval of the appends since the last sync; 0 = none */
    uint64_t space_checked_ns;
    uint64_t free_bytes; /* at that time */
    uint64_t freed_ns;   /* when a file was last removed; 0 = never */
    atomic_uint steps;   /* any thread: counts the writes and syncs that the disk completed */
    struct chassis_stall stall;
    bool no_space;
    bool urgent; /* an accepted append may use the reserve */
    bool reading;
    struct chassis_list scans;

    struct chassis_list jobs;
    struct {
        unsigned n;
        uint32_t stream;
        uint64_t through; /* of the trim that waits */
    } held;
    struct holes holes;
    struct damage damage;
    struct raft_log raft;
    uint64_t bytes_put;
    struct copy_job copy;
    uint64_t refusal_bytes;
    unsigned live_percent; /* clean when less of the log is live; 0 = never */
    uint64_t live_bytes;   /* of all streams, an estimate */
    uint64_t full_bytes;   /* of the segments from free_to to the one that is written */

    uint32_t free_to;       /* segments below are free once … */
    uint64_t free_after;    /* … this sequence is durable */
    uint32_t durable_first; /* first segment in the synced high-water mark */

    bool draining; /* accepts nothing more, and may use the reserve */
    bool closing;
    void (*closed)(void *data);
    void *closed_data;
};

static inline bool journal_is_log(const struct chassis_journal *j, uint32_t stream)
{
    return j->raft.o.stream != 0 && j->raft.o.stream == stream;
}
static inline struct record_header journal_data_header(uint32_t stream,
                                                       const struct chassis_journal_record *r)
{
    return (struct record_header){.kind = RECORD_DATA,
                                  .type = r->type,
                                  .stream = stream,
                                  .index = r->index,
                                  .term = r->term,
                                  .time_ns = r->time_ns,
                                  .length = (uint32_t)r->payload.len};
}

/* raft_log.c */
/* Puts an entry with its records. After an error the journal must not be used further. */
int journal_log_put(struct chassis_journal *j, struct stream *s,
                    const struct chassis_journal_record *entry, struct chassis_error *err);
/* Before a reset of the log: cuts the records of the entries that the checkpoint does not confirm. */
void journal_log_reset(struct chassis_journal *j);
/* The part of a whole entry that is stored as its header. */
struct chassis_view journal_log_header(const struct chassis_journal *j,
                                       const struct chassis_journal_record *entry);
/* At open, for each record. False if the record does not count. */
bool journal_log_replay(struct chassis_journal *j, const struct record_header *h);
/* At open, after a record of the log was added. */
void journal_log_replayed(struct chassis_journal *j, struct stream *s, struct position at);
/* At open, after the streams are settled. */
void journal_log_settle(struct chassis_journal *j);

/* streams.c */
/* Drops the records from `index` on; from 1 on, the stream too. Nothing is written. */
void journal_stream_cut(struct chassis_journal *j, struct stream *s, uint64_t index);
struct stream *journal_stream_find(struct chassis_journal *j, uint32_t id);
struct stream *journal_stream_make(struct chassis_journal *j, uint32_t id);
/* Adds the record at `at` and drops any from its index on. `payload` NULL: do not cache it. */
void journal_stream_add(struct chassis_journal *j, struct stream *s, const struct record_header *h,
                        struct position at, const struct chassis_view *payload);
void journal_stream_reset(struct chassis_journal *j, struct stream *s,
                          const struct record_header *h, uint32_t segment);
/* Moves a record to the position of its copy, at open or once the copy is written. False if the
 * record cannot belong to the stream. */
bool journal_stream_copied(struct chassis_journal *j, struct stream *s,
                           const struct record_header *h, struct position at);
/* Widens the stream's bounds with holes, so that they include `first` … `last`. */
void journal_stream_extend(struct chassis_journal *j, struct stream *s, uint64_t first,
                           uint64_t last);
/* A copy of a missing record is at `at`, behind all that the index points to. */
void journal_stream_filled(struct chassis_journal *j, struct stream *s,
                           const struct record_header *h, struct position at);
/* Call at open, after all records are read. */
void journal_stream_settle(struct chassis_journal *j, struct stream *s);
void journal_stream_forget(struct chassis_journal *j, struct stream *s);
void journal_stream_trim(struct chassis_journal *j, struct stream *s, uint64_t through);
/* Marks the records up to `index` as written, and as durable if `sequence` is synced. */
void journal_stream_written(struct chassis_journal *j, struct stream *s, uint64_t index,
                            uint64_t sequence);
/* Marks all written records as durable. */
void journal_streams_synced(struct chassis_journal *j);
void journal_cache_evict(struct chassis_journal *j);
void journal_streams_free(struct chassis_journal *j);
struct cached *journal_cached(const struct stream *s, uint64_t index);

/* index.c */
/* The last entry not beyond `index`, NULL if there is none. */
const struct entry *journal_entry(const struct stream *s, uint64_t index);
/* Adds the stream's next record. */
void journal_entries_add(struct chassis_journal *j, struct stream *s, const struct record_header *h,
                         struct position at, bool forced);
void journal_entries_cut(struct chassis_journal *j, struct stream *s, uint64_t index);
/* Keeps only the entries for the records from `first` on. That record must exist. */
void journal_entries_trim(struct chassis_journal *j, struct stream *s, uint64_t first);
/* Sets a new position for one record. */
void journal_entries_move(struct chassis_journal *j, struct stream *s,
                          const struct record_header *h, struct position at);
/* Adds a hole that begins at `index`, before the first entry or behind the last record. */
void journal_entries_hole(struct chassis_journal *j, struct stream *s, uint64_t index);
/* As journal_entries_move, for a record in a hole. */
void journal_entries_fill(struct chassis_journal *j, struct stream *s,
                          const struct record_header *h, struct position at);
/* Makes a hole of records of one run. `time_ns` is that of the record behind them, or 0. */
void journal_entries_punch(struct chassis_journal *j, struct stream *s, uint64_t from, uint64_t to,
                           int64_t time_ns);
/* The first missing records from `from` to `to`. False if there are none. */
bool journal_hole_find(const struct stream *s, uint64_t from, uint64_t to,
                       struct chassis_journal_range *ret_hole);
/* The last segment that may hold a record of the run. */
uint32_t journal_entry_reach(const struct chassis_journal *j, const struct stream *s,
                             const struct entry *run);
/* Drops the entries before a hole. Returns the first index kept. */
uint64_t journal_entries_settle(struct chassis_journal *j, struct stream *s);
/* Moves entries that point into `seg`, but need none of its records, to the next segment. */
void journal_entries_leave(struct chassis_journal *j, struct segment *seg);

/* damage.c */
void journal_suspect_segment(struct chassis_journal *j, uint32_t number);
void journal_damage_step(struct chassis_journal *j);
/* At open: the walk has skipped these bytes. `sequence` is that of their first record. */
void journal_damage_replay(struct chassis_journal *j, struct position from, struct position to,
                           uint64_t sequence);
/* At open, before each record is replayed. */
void journal_damage_weigh(struct chassis_journal *j, const struct record_header *h,
                          uint32_t segment);

/* scrub.c */
/* A pass over what is written of the segment. */
struct journal_pass journal_pass(const struct chassis_journal *j, const struct segment *seg);
/* CHASSIS_EOF_REACHED. CHASSIS_CORRUPT, also if the disk cannot read it: the position stays. */
int journal_pass_next(struct journal_pass *pass, struct record_header *ret_header);
/* Skips a damaged record, or else the rest of the segment. */
void journal_pass_skip(struct journal_pass *pass);
/* Only its first call counts. */
void journal_scrub_start(struct chassis_journal *j);

/* jobs.c */
void journal_job_start(struct chassis_journal *j, struct journal_job *job,
                       struct chassis_executor *executor);
void journal_jobs_drop(struct chassis_journal *j);

/* holes.c */
/* CHASSIS_UNAVAILABLE if the record is missing, else 0. */
int journal_missing_error(const struct stream *s, uint64_t index, struct chassis_error *err);
void journal_holes_changed(struct chassis_journal *j);
/* Closes the holes whose copies are written, and ends the waits for them. */
void journal_holes_step(struct chassis_journal *j);
/* Whether this segment or an earlier one has copies that have not closed their holes yet. */
bool journal_fills_in(const struct chassis_journal *j, uint32_t segment);
void journal_holes_init(struct chassis_journal *j, bool kept);
void journal_holes_fini(struct chassis_journal *j);

/* clean.c */
/* Points the indexes to the cleaner's copies, if they lie before this written record. */
void journal_copy_apply_before(struct chassis_journal *j, uint64_t sequence);
/* Whether the dead records take more room than they may. */
bool journal_should_clean(struct chassis_journal *j);
/* Whether the file of the segment after the tail is prepared. */
bool journal_has_next_segment(const struct chassis_journal *j);
/* Continues segment cleaning, or starts it if it is worthwhile. */
void journal_copy(struct chassis_journal *j);
void journal_copy_init(struct chassis_journal *j);
void journal_copy_fini(struct chassis_journal *j);

/* scan.c */
/* Stops scans of the stream before `index`. The records from `replaced` on are or will be
 * replaced. */
void journal_scans_cut(struct chassis_journal *j, uint32_t stream, uint64_t index,
                       uint64_t replaced);
void journal_scans_detach(struct chassis_journal *j);

/* segments.c */
struct segment *journal_segment(struct chassis_journal *j, uint32_t number);
struct segment *journal_segment_add(struct chassis_journal *j, uint32_t number, uint32_t size);
/* The last reference closes and frees the segment. */
void journal_segment_unref(struct chassis_disk *disk, struct segment *segment);
uint32_t journal_segment_size(const struct chassis_journal *j, uint32_t number);
/* Discards a partly prepared segment and its file. */
void journal_making_drop(struct chassis_disk *disk, const char *directory,
                         struct segment_making *making);
/* Makes one segment, zero-filled and durable. Blocking. */
int journal_segment_create(struct chassis_disk *disk, const char *directory, uint32_t number,
                           uint32_t size, struct chassis_file **ret_file);
/* Start whatever the preparer has to do now. */
void journal_prepare(struct chassis_journal *j);
/* Finds the segments that are no longer needed. */
void journal_collect(struct chassis_journal *j);
void journal_prepare_init(struct chassis_journal *j);

/* open.c */
void journal_free(struct chassis_journal *j);

/* writer.c */
void journal_writer_init(struct chassis_journal *j);

/* journal.c */
uint64_t journal_put(struct chassis_journal *j, struct record_header *h,
                     struct chassis_view payload, struct position *ret_at);
/* The next `len` bytes go into one segment. False if no segment is that large. */
bool journal_keep_together(struct chassis_journal *j, size_t len);
/* The log goes on in the next segment, with a marker. */
void journal_leave_segment(struct chassis_journal *j);
void journal_flush_soon(struct chassis_journal *j);
void journal_waiting_free(struct chassis_journal *j);
void journal_files_free(struct chassis_journal *j, struct files *files);
void journal_init_tasks(struct chassis_journal *j);

#endif
