/* The journal: one segmented, checksummed, group-committed append-only log of many streams.
 *
 * All streams of a node share the segments, so one fdatasync carries a whole batch across streams
 * and a stream costs an index entry, no file and no thread. Used by consensus and by Catalyst.
 *
 * Invariants:
 *  - within a stream indexes are consecutive; a record whose index is ≤ the stream's last replaces
 *    that record and drops everything after it (truncation is an append, so there is no race);
 *  - `done` of an append is called once, in order, only after the bytes were synced, unless it asked
 *    for less (enum chassis_journal_durability);
 *  - one write + one sync is in flight at a time, what arrives meanwhile joins the next batch;
 *  - a failed write or sync ends the process; a nearly full disk refuses appends before writing
 *    (CHASSIS_NO_SPACE) while reads go on, and recovers by itself;
 *  - unsynced records may be gone at the next open; damage to synced ones is an error
 *    (CHASSIS_CORRUPT) that names file and offset.
 * Threads: all calls run on the owner's executor (`owner`), except chassis_journal_scan_read;
 * writes run on `writer`, segments are prepared on `preparer`; `done` runs on `owner`.
 * Ownership: payloads are copied by append.
 */
#ifndef CHASSIS_JOURNAL_JOURNAL_H
#define CHASSIS_JOURNAL_JOURNAL_H

#include <chassis/buf.h>
#include <chassis/error.h>
#include <chassis/executor.h>
#include <chassis/log.h>

#include "os/disk.h"

struct chassis_journal;
struct chassis_journal_raft_log;

struct chassis_journal_options {
    struct chassis_disk *disk;
    const char *directory; /* made if absent */
    struct chassis_executor *owner, *writer, *preparer;
    struct chassis_logger *log;
    const char *repair;            /* what to do about damage, for the error of open; may be NULL */
    uint64_t segment_bytes;        /* 0 = 64 MiB */
    uint64_t reserve_bytes;        /* refuse appends when less is free; 0 = two segments */
    unsigned sync_interval_ms;     /* of appends that do not wait for a sync; 0 = 1,000 */
    unsigned idle_mark_ms;         /* pause after which a marker says that all is synced; 0 = 5 */
    size_t pending_bytes_max;      /* accepted but not yet written; 0 = 64 MiB */
    size_t cache_bytes_per_stream; /* newest payloads kept in memory for read; 0 = 8 MiB */
    /* Segment cleaning starts when less than this percentage of the log is live, and earlier as the
     * disk fills (clean.c). It copies the oldest segment's live records to the end, so that a slow
     * stream does not retain the segments of fast ones.
     * 50 is a good value; 0 = never. */
    unsigned live_percent;
    /* The free space below which the owner refuses appends. Close to it, cleaning copies more.
     * 0 = the reserve and a segment. */
    uint64_t refusal_bytes;
    bool keeps_holes; /* other nodes have copies, so records may be missing (holes.h) */
    const struct chassis_journal_raft_log *raft_log; /* NULL = none; copied (raft_log.h) */
    uint64_t scrub_interval_ms; /* the scrubber reads everything once in this time; 0 = never */
};

struct chassis_journal_record {
    uint64_t index;
    uint64_t term;   /* Raft term, or any value that rarely changes */
    int64_t time_ns; /* of the proposal, since the epoch; 0 = none */
    uint16_t type;   /* defined by the owner */
    struct chassis_view payload;
};

/* What `done` waits for. A sync covers all earlier writes, whatever their durability. */
enum chassis_journal_durability {
    CHASSIS_JOURNAL_SYNC = 0, /* the fdatasync: survives a loss of power */
    CHASSIS_JOURNAL_INTERVAL, /* the write: survives a kill; a sync follows within sync_interval_ms */
    CHASSIS_JOURNAL_NONE,     /* the end of the iteration; write and sync follow as above */
};

/* An append of consecutive records to one stream. The caller's memory until `done`. Appends with
 * NONE complete in order among themselves, and so do all others. */
struct chassis_journal_append {
    uint32_t stream;
    enum chassis_journal_durability durability;
    unsigned sync_interval_ms; /* of this append; 0 = the journal's */
    bool urgent; /* accepted on a nearly full disk; for small appends that free space */
    const struct chassis_journal_record *records; /* only read during the call */
    size_t n_records;
    void (*done)(struct chassis_journal_append *append);
    uint64_t last_index;                 /* set by append: index of its last record */
    struct chassis_journal_append *next; /* private */
    uint64_t batch;                      /* private */
};

struct chassis_journal_stream {
    uint64_t first_index;   /* of the oldest record kept; last_index + 1 if none is */
    uint64_t last_index;    /* accepted */
    uint64_t written_index; /* scans may read up to here; these appends have their durability */
    uint64_t durable_index; /* synced */
    uint64_t last_term;
    uint64_t bytes; /* of the records kept, with their headers; an estimate after trims */
};

/* Recover and open. Blocking; run at boot. CHASSIS_CORRUPT names segment and offset.
 * CHASSIS_BAD_VERSION for a newer format, naming both. */
int chassis_journal_open(const struct chassis_journal_options *options,
                         struct chassis_journal **ret_journal, struct chassis_error *err);
/* Refuses further appends with CHASSIS_SHUTTING_DOWN. Accepted ones may use the reserve. For owners
 * that wait for all their appends before they close the journal. */
void chassis_journal_drain(struct chassis_journal *journal);
/* Write what is pending, sync, write a clean-shutdown marker, close. `closed` runs on the owner. */
void chassis_journal_close(struct chassis_journal *journal, void (*closed)(void *data), void *data);
/* Free without writing anything, as a crash would: for simulations, after the host crashed. */
void chassis_journal_abandon(struct chassis_journal *journal);

/* Accepts an append. Its batch is written at the end of the owner's iteration. After
 * CHASSIS_NO_SPACE or CHASSIS_BUSY (pending_bytes_max) nothing was accepted and `done` won't
 * run. */
int chassis_journal_append(struct chassis_journal *journal, struct chassis_journal_append *append,
                           struct chassis_error *err);

struct chassis_journal_health {
    uint64_t stalled_ns; /* for so long a write has waited while the disk completed nothing */
    bool no_space;       /* appends are refused */
    uint64_t free_bytes, reserve_bytes;
};
/* Call it several times a second: a stall is measured from call to call (os/stall.h). */
struct chassis_journal_health chassis_journal_health(struct chassis_journal *journal);
/* How much of the reserve urgent appends can take without holding up those that free space. */
uint64_t chassis_journal_spare_bytes(struct chassis_journal *journal);
/* Measures the free space again, at most once a second. Appends do that by themselves. */
void chassis_journal_measure_space(struct chassis_journal *journal);

/* A stream's state; zeros if it was never written. */
struct chassis_journal_stream chassis_journal_stream(struct chassis_journal *journal,
                                                     uint32_t stream);
/* The term of a kept record, 0 if it is not there. */
uint64_t chassis_journal_term(struct chassis_journal *journal, uint32_t stream, uint64_t index);

/* Whether a read from `index` on would come from memory alone, so that it does not block. */
bool chassis_journal_cached(struct chassis_journal *journal, uint32_t stream, uint64_t index);
/* The first index whose record has time_ns ≥ `time_ns`, last_index + 1 if all are older, for a stream
 * whose times do not fall. CHASSIS_NOT_FOUND if nothing is kept. Reads at most what lies between two
 * entries of the index (256 KiB of log, more when there are very many streams): may block.
 * CHASSIS_UNAVAILABLE if the answer depends on a missing record (holes.h); *ret_index is that one. */
int chassis_journal_at_time(struct chassis_journal *journal, uint32_t stream, int64_t time_ns,
                            uint64_t *ret_index, struct chassis_error *err);
/* Call `each` for the records from `index` on, until `bytes_max` of payload (at least one record) or
 * `each` returns non-zero. From the cache or the disk, checksums verified (CHASSIS_CORRUPT).
 * CHASSIS_NOT_FOUND if `index` is not kept. Views live during the call. Blocks when not cached. */
int chassis_journal_read(struct chassis_journal *journal, uint32_t stream, uint64_t index,
                         size_t bytes_max,
                         int (*each)(const struct chassis_journal_record *record, void *data),
                         void *data, struct chassis_error *err);

/* Records of `stream` with index ≤ `through` are no longer needed; whole segments that no stream
 * needs are removed. */
void chassis_journal_trim(struct chassis_journal *journal, uint32_t stream, uint64_t through);
/* Trims of the stream wait until each hold is released. Only one stream may be held at a time. */
void chassis_journal_hold(struct chassis_journal *journal, uint32_t stream);
void chassis_journal_release(struct chassis_journal *journal);
/* Drop everything and let the stream go on at `next_index` (after installing a checkpoint);
 * durable with the next append. */
void chassis_journal_reset(struct chassis_journal *journal, uint32_t stream, uint64_t next_index,
                           uint64_t last_term);

/* Deletes the stream, including its last index. Its number may be reused, from index 1. This is
 * durable with the next append; an earlier crash restores the stream. */
void chassis_journal_forget(struct chassis_journal *journal, uint32_t stream);
/* Visits all streams in any order. `each` must not change the journal. */
void chassis_journal_each_stream(struct chassis_journal *journal,
                                 void (*each)(uint32_t stream, void *data), void *data);

/* ---- scans: reading on other threads ----
 *
 * The owner opens, refreshes and closes a scan. Any other thread reads it. Calls must not overlap;
 * the caller hands the scan over by messages. A scan sees the records from `index` up to a bound,
 * at most written_index, set by open and refresh. Its segments stay open even if they are trimmed.
 * It stops before a record that was replaced.
 *
 *     owner: open ─▶ worker: read, read … next == end ─▶ owner: refresh ─▶ … ─▶ owner: close
 */
struct chassis_journal_scan;
/* Memory to read into: one per reading thread, shared by all scans read there. Zeroed is ready. */
struct chassis_journal_scratch {
    struct chassis_buf bytes;
    uint64_t scan, start;
    uint32_t version, segment;
};
void chassis_journal_scratch_fini(struct chassis_journal_scratch *scratch);

/* Owner. `index` from first_index to last_index + 1; CHASSIS_NOT_FOUND if it is not kept: the text
 * names the first that is. */
int chassis_journal_scan_open(struct chassis_journal *journal, uint32_t stream, uint64_t index,
                              struct chassis_journal_scan **ret_scan, struct chassis_error *err);
/* Any thread. As chassis_journal_read. `each` gets views into `scratch`, valid during its call. At
 * the bound this returns 0 without a record. */
int chassis_journal_scan_read(struct chassis_journal_scan *scan,
                              struct chassis_journal_scratch *scratch, size_t bytes_max,
                              int (*each)(const struct chassis_journal_record *record, void *data),
                              void *data, struct chassis_error *err);
/* The next index to read, and the exclusive bound. When they are equal, refresh the scan. Other
 * threads must not call these during a read. */
uint64_t chassis_journal_scan_next(const struct chassis_journal_scan *scan);
uint64_t chassis_journal_scan_end(const struct chassis_journal_scan *scan);
/* Owner. Moves the bound forward and releases the segments already read. The bound may stay below
 * written_index, as a scan holds few segments. An error leaves the scan unchanged:
 * CHASSIS_NOT_FOUND if the next record was trimmed (the text names the first kept), CHASSIS_ABORTED
 * if records already read were replaced, CHASSIS_SHUTTING_DOWN if the journal is closed. */
int chassis_journal_scan_refresh(struct chassis_journal_scan *scan, struct chassis_error *err);
/* Owner. NULL is fine; also after the journal was closed or abandoned. */
void chassis_journal_scan_close(struct chassis_journal_scan *scan);

/* Check every segment of a closed journal without changing it; each fault is reported by `fault`. */
int chassis_journal_verify(struct chassis_disk *disk, const char *directory,
                           void (*fault)(const char *text, void *data), void *data,
                           struct chassis_error *err);

#endif
