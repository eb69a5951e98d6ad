#include "sql/backlog.h"

#include <sys/param.h>

enum { REST_FACTOR = 9 }; /* retries read for a tenth of the time at most */

void sql_backlog_init(struct sql_backlog *b)
{
    *b = (struct sql_backlog){.serving.holds = chassis_base_zalloc(sizeof *b->serving.holds),
                              .reader = &b->serving};
}

/* Both readers may have the same holds. */
static void clear_reader(struct sql_reader *reader, const struct sql_reader *other)
{
    if (reader->holds != NULL && reader->holds != other->holds) {
        sql_holds_clear(reader->holds);
        free(reader->holds);
    }
    sql_closed_clear(&reader->closed);
    *reader = (struct sql_reader){0};
}

void sql_backlog_fini(struct sql_backlog *b)
{
    clear_reader(&b->retry, &b->serving);
    clear_reader(&b->serving, &b->retry);
    sql_settled_clear(&b->settled);
}

static void forget_rows(struct sql_backlog *b)
{
    sql_backlog_fini(b);
    sql_backlog_init(b);
}

bool sql_backlog_has_events(const struct sql_backlog *b)
{
    return b->serving.holds->until_ms != 0 || b->serving.closed.n_topics != 0;
}

bool sql_backlog_is_busy(const struct sql_backlog *b)
{
    return b->is_retrying || sql_reader_is_in_pass(&b->serving);
}

/* A pass that began without a settled number leaves no floor, so it begins again with the first one. */
void sql_backlog_review(struct sql_backlog *b, struct sql_wait *wait)
{
    bool is_first = !b->settled.was_asked, had_none = b->settled.number == 0;
    if (!sql_backlog_has_events(b)) {
        CHASSIS_ASSERT(b->serving.floor == 0 && !b->is_retrying);
    } else if (!sql_settled_update(&b->settled, wait)) {
        forget_rows(b);
    } else if (is_first || (had_none && b->settled.number != 0)) {
        sql_backlog_drop_passes(b);
    }
}

/* A retry that is only for the closed topics takes the holds over, so that each has its own pace. */
void sql_backlog_tend(struct sql_backlog *b)
{
    if (!sql_backlog_has_events(b) || sql_backlog_is_busy(b)) {
        return;
    }
    struct sql_holds *holds = b->serving.holds;
    uint64_t now_ns = chassis_os_monotonic_ns();
    int64_t left_ms = holds->until_ms - sql_now_ms();
    bool tries_keys = holds->until_ms != 0 && (left_ms <= 0 || left_ms > SQL_RETRY_MAX_MS);
    bool tries_topics = b->serving.closed.n_topics != 0 && now_ns >= b->serving.opens_ns;
    if ((tries_keys || tries_topics) && now_ns >= b->rests_until_ns) {
        CHASSIS_ASSERT(b->retry.holds == NULL);
        b->retry.holds = tries_keys ? chassis_base_zalloc(sizeof *holds) : holds;
        b->is_retrying = true;
        b->read_ns = 0;
    }
}

void sql_backlog_choose_reader(struct sql_backlog *b)
{
    b->reader = b->is_retrying && b->reader == &b->serving ? &b->retry : &b->serving;
    if (!sql_reader_is_in_pass(b->reader)) {
        b->reader->settled = b->settled.number;
    }
}

bool sql_backlog_end_batch(struct sql_backlog *b)
{
    if (!sql_reader_raise_floor(b->reader) || b->reader != &b->retry) {
        return false;
    }
    clear_reader(&b->serving, &b->retry);
    b->serving = b->retry;
    b->retry = (struct sql_reader){0};
    b->reader = &b->serving;
    b->is_retrying = false;
    b->rests_until_ns = chassis_os_monotonic_ns() +
                        MIN(REST_FACTOR * b->read_ns, SQL_RETRY_MAX_MS * CHASSIS_NS_PER_MS);
    if (!sql_backlog_has_events(b)) {
        forget_rows(b);
    }
    return true;
}

void sql_backlog_drop_passes(struct sql_backlog *b)
{
    sql_reader_drop_pass(&b->serving);
    sql_reader_drop_pass(&b->retry);
}

void sql_backlog_note_oldest(struct sql_backlog *b, int64_t stored_ms)
{
    if (b->oldest_ms != 0 && stored_ms != b->oldest_ms && b->serving.holds->until_ms != 0) {
        b->serving.holds->until_ms = sql_now_ms();
    }
    b->oldest_ms = sql_backlog_has_events(b) ? stored_ms : 0;
}
