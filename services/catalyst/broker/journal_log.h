/* The built-in engine. A stream is a stream of the node's journal. An event is a record: its index
 * is the sequence, and its type holds the marks.
 *
 * Record times never decrease, so they can be searched. They advance with the broker's clock,
 * starting at the newest record. The term of a record is the wall clock's lead over that time. It
 * is 0 unless the wall clock was set.
 *
 * Events in the journal's memory are read at once. Workers read the others, a few reads at a time.
 * Events are copied out of the journal into a span, so callbacks may call any function. A partly
 * consumed span is kept for the same reader's next read. The number of such spans is limited.
 *
 * Threads: the loop; journal_read.c says what runs on workers. Ownership: the engine frees logs. */
#ifndef CAT_BROKER_JOURNAL_LOG_H
#define CAT_BROKER_JOURNAL_LOG_H

#include <chassis/executor.h>

#include "base/list.h"
#include "catalyst/broker/clock.h"
#include "catalyst/broker/log.h"
#include "streams/streams.h"

/* Reads that would block run on `workers`. `clock` is the broker's, and is borrowed. */
struct cat_log_engine *cat_journal_engine_new(struct chassis_streams *streams,
                                              struct chassis_executor *workers,
                                              struct cat_clock *clock);
/* The node has stopped leading: nothing is removed any more. */
void cat_journal_engine_depose(struct cat_log_engine *engine);
/* Free everything, as a crash would: for simulations, after the host crashed. */
void cat_journal_engine_abandon(struct cat_log_engine *engine);

enum { CAT_JOURNAL_SYNC_MS = 100 }; /* the journal's sync_interval_ms */

/* ---- shared by journal_log.c, journal_read.c and journal_search.c ---- */

enum { CAT_READS_MAX = 4 }; /* on workers at a time */

struct span_event {
    uint64_t sequence;
    int64_t time_ns, set_ns; /* of the record: its time and term */
    size_t offset;
    uint32_t len;
    uint16_t marks;
};
struct span {
    struct span *next;
    struct chassis_buf bytes;
    struct span_event *events;
    size_t n, cap, at; /* at: the next event to deliver */
};
struct put { /* a pending append */
    struct chassis_streams_append append;
    struct cat_append *of;
    struct journal_log *log;
    struct put *next; /* in the free list */
    struct chassis_list link;
};
struct journal_engine {
    struct cat_log_engine base;
    struct chassis_streams *streams; /* for changes */
    struct chassis_journal *journal; /* for reads */
    struct chassis_executor *loop, *workers;
    struct cat_clock *clock;
    bool replicated, deposed;
    struct put *free_puts;
    struct chassis_journal_record *records; /* of the append being built */
    uint32_t cap_records;
    struct chassis_list puts, logs;
    struct span *free_spans;
    uint32_t n_free_spans;
    struct chassis_list waiting;  /* reads for a worker */
    struct chassis_list halfway;  /* reads that hold a span, oldest first */
    struct chassis_list searches; /* that wait for a missing event */
    struct chassis_list jobs;     /* all reads */
    struct chassis_timer idle_scans;
    uint32_t n_running, n_halfway, n_jobs;
    struct chassis_journal_scratch *scratches[CAT_READS_MAX]; /* from n_running on: free */
    void (*closed)(void *data);
    void *closed_data;
    bool closing;
};
struct journal_log {
    struct cat_log base;
    struct chassis_list link;
    struct journal_engine *engine;
    uint32_t number;
    uint32_t interval_ms;
    uint32_t n_pending; /* appends and searches */
    uint8_t durability; /* an enum cat_durability; small, as every stream has a log */
    bool times_known, closing;
    int64_t ahead_ns;                    /* lead of record times over the broker's clock */
    int64_t last_time_ns, first_time_ns; /* wall clock */
    uint64_t first_time_of;              /* the sequence that first_time_ns belongs to */
};

/* The newest sequence that is as durable as the stream promises, and so readable. */
uint64_t cat_journal_readable(const struct journal_log *log,
                              const struct chassis_journal_stream *s);
/* False for NULL. */
bool cat_log_is_journal(const struct cat_log *log);
void cat_journal_log_free_if_closed(struct journal_log *log);
void cat_journal_read_init(struct journal_engine *engine);
void cat_journal_read_fini(struct journal_engine *engine);
void cat_journal_log_read(struct cat_log *log, struct cat_read *read);
void cat_journal_log_cancel(struct cat_log *log, struct cat_read *read);
void cat_journal_log_at_time(struct cat_log *log, int64_t time_ns,
                             void (*found)(void *data, int status, uint64_t sequence), void *data);
void cat_journal_log_since(struct cat_log *log, int64_t clock_ns,
                           void (*found)(void *data, int status, uint64_t sequence), void *data);
/* After a simulated crash. */
void cat_journal_searches_drop(struct journal_engine *engine);
/* Free the engine if it is closing and nothing is under way. */
void cat_journal_engine_end_if_idle(struct journal_engine *engine);

#endif
