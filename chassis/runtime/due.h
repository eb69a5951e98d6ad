/* Which times of a schedule come, on a wall clock that may jump.
 *
 * A jump starts no run. The times that have passed are remembered as spans, one for each stretch between
 * two jumps, and none of them comes again. A single newest time would not do: after a clock was a month
 * ahead, it would silence the schedule for a month.
 *
 * The model is pure: the caller reads the clocks. Threads: one at a time.
 */
#ifndef CHASSIS_RUNTIME_DUE_H
#define CHASSIS_RUNTIME_DUE_H

#include "os/timekeeper.h"
#include "runtime/cron.h"

enum { DUE_SPANS = 16 }; /* one more replaces the oldest */

struct due {
    int64_t next_ms;
    bool
        held; /* the clock shows times that have passed already, for longer than a small step explains */
    /* private */
    int64_t start_ms;
    int64_t lead_ns; /* of the wall clock over the monotonic one, at the last look */
    struct due_span {
        int64_t first_ms, last_ms;
    } spans[DUE_SPANS];
    unsigned n_spans; /* ever */
    bool span_is_open;
};

void due_init(struct due *due, const struct when *when, struct chassis_clocks clocks);
/* True if a run is to begin, for the time in `ret_ms`. */
bool due_look(struct due *due, const struct when *when, struct chassis_clocks clocks,
              int64_t *ret_ms);

#endif
