/* The events that wait in the outbox because Kafka has refused one, and their retries.
 *
 * The table has no column for the key, so `serving` remembers what it has read, and never tries it
 * again. A retry is a second reader, which begins at the lowest number. The two take turns, so other
 * events do not wait for it. Once it has completed a pass, it replaces the first.
 * Threads: one owner.
 */
#ifndef CHASSIS_SQL_BACKLOG_H
#define CHASSIS_SQL_BACKLOG_H

#include "sql/reader.h"
#include "sql/settled.h"

struct sql_backlog {
    struct sql_reader serving, retry;
    struct sql_reader *reader; /* of the present batch, or of the last one */
    bool is_retrying;
    uint64_t read_ns;        /* that the retry has spent in reading */
    uint64_t rests_until_ns; /* after a retry */
    int64_t oldest_ms;       /* when the oldest row was stored */
    struct sql_settled settled;
};

void sql_backlog_init(struct sql_backlog *b);
void sql_backlog_fini(struct sql_backlog *b);
bool sql_backlog_has_events(const struct sql_backlog *b);
/* Whether a pass or a retry is under way. */
bool sql_backlog_is_busy(const struct sql_backlog *b);
/* Under each new lock: confirms the floors, and lets them rise. */
void sql_backlog_review(struct sql_backlog *b, struct sql_wait *wait);
/* Between two batches: begins a retry if one is due. */
void sql_backlog_tend(struct sql_backlog *b);
/* Sets `reader` for the next batch. */
void sql_backlog_choose_reader(struct sql_backlog *b);
/* The batch is settled. Returns whether that has ended a retry. */
bool sql_backlog_end_batch(struct sql_backlog *b);
void sql_backlog_drop_passes(struct sql_backlog *b);
/* If the oldest row is another than before, somebody may have deleted or sent a refused one. */
void sql_backlog_note_oldest(struct sql_backlog *b, int64_t stored_ms);

#endif
