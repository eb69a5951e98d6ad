/* Decides which timers wait for the grace period of an outage.
 *
 * Senders could not deliver during an outage. So a timer that ran during it is postponed to the end of
 * the grace period, and its row keeps the time just before the timer's moment. A timer that is set
 * after the outage does not wait, unless its moment has passed already: its change may have waited at
 * the sender, with the one that averts the alarm behind it.
 *
 * An outage counts from the source's last watermark, which may be old if no timer has asked for one.
 * So a timer that a late source sets after its moment may wait although it was due before the outage.
 * Its row has a negative `set_ms`, and the query warns if it is dropped.
 * Threads: the transaction's.
 */
#ifndef DRASI_OPERATORS_GRACE_H
#define DRASI_OPERATORS_GRACE_H

#include <sys/param.h>

#include "drasi/operators/run.h"

enum {
    DRS_SET_BEFORE_ALL_MS = 1,
    DRS_USUAL_WAIT_MS = 1000, /* of a timer for a source that is not behind */
};

/* The moment that the row waits for, or 0. */
static inline int64_t drs_timer_moment_ms(const struct drs_stored_row *row)
{
    return row->postponed_ms != 0 ? row->postponed_ms : row->due_ms;
}

static inline int64_t drs_timer_set_ms(const struct drs_stored_row *row)
{
    return row->set_ms != 0 ? MAX(row->set_ms, -row->set_ms) : row->time_ms;
}

/* The time to which the row's timer must be postponed, or 0 if it may run when it is due. */
static inline int64_t drs_grace_end_ms(const struct drs_run *run, const struct drs_stored_row *row)
{
    int64_t moment_ms = drs_timer_moment_ms(row);
    if (run->outage.resumed_ms == 0 || row->due_ms == 0 || moment_ms <= run->outage.began_ms ||
        drs_timer_set_ms(row) >= run->outage.resumed_ms) {
        return 0;
    }
    int64_t end_ms = MIN(run->outage.grace_end_ms, moment_ms + run->wait_max_ms);
    return end_ms > row->due_ms ? end_ms : 0;
}

/* Whether the change set is one that the row's timer waits for: a sender's, just after the outage. */
static inline bool drs_grace_awaits_change(const struct drs_run *run,
                                           const struct drs_stored_row *row)
{
    int64_t end_ms = MAX(drs_grace_end_ms(run, row), row->postponed_ms != 0 ? row->due_ms : 0);
    return row->set_ms >= 0 && run->time_ms <= end_ms &&
           run->time_ms >= run->outage.resumed_ms - DRS_USUAL_WAIT_MS;
}

/* Notes in `row` since when its timer runs. `old` is the row before a change at `changed_ms`.
 * A change that leaves the moment as it was leaves the timer as it was. */
static inline void drs_grace_date_timer(const struct drs_run *run, const struct drs_stored_row *old,
                                        int64_t changed_ms, struct drs_stored_row *row)
{
    bool is_late = run->plan->n_inputs > 1 && !run->walking &&
                   MAX(row->due_ms, changed_ms) < run->wall_ms - DRS_USUAL_WAIT_MS;
    if (row->due_ms == drs_timer_moment_ms(old)) {
        is_late = old->set_ms < 0;
        row->set_ms = drs_timer_set_ms(old);
        row->postponed_ms = old->postponed_ms;
        row->due_ms = old->due_ms;
    } else if (row->set_ms == 0) {
        row->set_ms = row->due_ms < changed_ms ? DRS_SET_BEFORE_ALL_MS : changed_ms;
    }
    int64_t set_ms = MAX(row->set_ms, DRS_SET_BEFORE_ALL_MS);
    row->set_ms = is_late ? -set_ms : set_ms != row->time_ms ? set_ms : 0;
}

#endif
