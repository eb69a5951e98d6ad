/* What an instance has handled, by method and subscription, from readings of its /metrics. It is
 * pure. The platform's own calls, such as health checks, do not count.
 *
 * Ownership: rows live in the arena.
 */
#ifndef DCTL_APPS_COUNTS_H
#define DCTL_APPS_COUNTS_H

#include <chassis/arena.h>

enum count_kind { COUNT_CALLS, COUNT_EVENTS, COUNT_HTTP, COUNT_KINDS };

enum count_outcome {
    COUNT_OK,
    COUNT_REFUSED, /* the code blames the caller or reports a limit; 4xx */
    COUNT_FAILED,
    COUNT_OUTCOMES,
};

struct count_row {
    struct count_row *next;
    enum count_kind kind;
    const char *name; /* of the method or subscription; NULL = the sum of its kind */

    uint64_t ended[COUNT_OUTCOMES];
    uint64_t burst[COUNT_OUTCOMES]; /* the most in two successive readings */
    unsigned idle_readings;         /* since the last success */
    uint64_t longest_s;             /* the highest `oldest_s` */
    uint64_t last[COUNT_OUTCOMES];  /* what the last reading has added */
    uint64_t counters[COUNT_OUTCOMES];

    struct count_reading {
        uint64_t counters[COUNT_OUTCOMES];
        uint64_t timed, quick;         /* calls of the process' life; those within 5 s */
        uint64_t unfinished, oldest_s; /* begun at least a second ago */
    } reading;
};

/* Zero is empty. */
struct counts {
    struct count_row *rows; /* the sums first */
    bool registered;
    bool routes_pending; /* Fuse has not accepted all of its routes */
    /* The reader's own requests, which are taken out of COUNT_HTTP. */
    uint64_t own_requests[COUNT_OUTCOMES];
};

/* Adds what has ended since the last reading. A counter that has fallen belongs to a process that was
 * restarted, and counts whole. */
void counts_read(struct counts *counts, struct chassis_arena *arena, const char *metrics);
/* Forgets what has ended so far. */
void counts_reset(struct counts *counts, enum count_kind kind);
/* NULL if there is none. `counts` may be NULL. */
const struct count_row *counts_find(const struct counts *counts, enum count_kind kind,
                                    const char *name);
/* The same, but a row of zeros if there is none. */
const struct count_row *counts_row(const struct counts *counts, enum count_kind kind,
                                   const char *name);
/* The calls and events. A request by HTTP is also a call. */
uint64_t counts_traffic(const struct counts *counts);

static inline uint64_t count_all(const struct count_row *row)
{
    return row->ended[COUNT_OK] + row->ended[COUNT_REFUSED] + row->ended[COUNT_FAILED];
}

#endif
