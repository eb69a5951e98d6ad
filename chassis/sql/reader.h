/* Reads the outbox in passes, and remembers what waits in it.
 *
 * The first batch of a pass begins above the floor, and finds the highest number. The others continue
 * behind their predecessor, and read a bounded range of numbers. So they cost the same with any backlog,
 * whatever plan the database chooses. A pass never goes beyond that highest number: a later event may
 * depend on one that has committed late, below the cursor.
 *
 * Invariant: each row up to `floor` has its key in `holds`, or its topic in `closed`. Other readers
 * only delete rows, so they cannot break that. The floor is 0 unless an event waits for Kafka.
 * Threads: one owner.
 */
#ifndef CHASSIS_SQL_READER_H
#define CHASSIS_SQL_READER_H

#include "sql/closed.h"
#include "sql/internal.h"

enum { SQL_BATCH_BYTES = 4 << 20 };
/* The event is NULL if it is large. */
enum sql_column { SQL_COLUMN_N, SQL_COLUMN_STORED_MS, SQL_COLUMN_RETRY_MS, SQL_COLUMN_EVENT };

struct sql_reader {
    bool has_pass;        /* until its last batch is settled */
    int64_t cursor, last; /* the pass has sent up to `cursor`, and is over at `last` */
    int64_t reach;        /* the last read has found all rows up to this number */
    int64_t distance;     /* between the numbers of the last read, on average */
    int64_t singly_until; /* the events up to this number are sent one by one */
    int64_t settled;      /* when the pass began: see settled.h */
    int64_t floor, seen;  /* rows may still commit between these two */
    struct sql_holds *holds;
    struct sql_closed closed;
    uint64_t opens_ns; /* when the closed topics are tried again */
};

/* Whether the next read continues a pass. */
static inline bool sql_reader_is_in_pass(const struct sql_reader *reader)
{
    return reader->cursor < reader->last;
}

/* The next rows whose `retry_ms` is not after `due_ms`. The caller moves the cursor over those that it
 * takes, and to `reach` if it takes all. */
int sql_reader_read_rows(struct sql_reader *reader, struct sql_wait *wait, int64_t due_ms,
                         struct chassis_arena *arena, struct chassis_sql_result *ret_rows,
                         struct chassis_error *why);
/* Whether there is a row above `n` whose type is not closed. */
int sql_reader_find_row(const struct sql_reader *reader, struct sql_wait *wait, int64_t n,
                        bool *ret_found, struct chassis_error *why);
/* Each row up to the cursor is deleted, or waits. Returns whether that has completed a pass. */
bool sql_reader_raise_floor(struct sql_reader *reader);
void sql_reader_drop_pass(struct sql_reader *reader);

#endif
