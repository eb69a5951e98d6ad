/* Searches by time in the built-in engine.
 *
 * A search that ends at missing events waits for the one in their middle, and begins again. So it
 * needs few of them. One that meets damage waits until the journal knows what is missing. Its limit
 * is short, because a broker that closes waits for it. */
#include <stdlib.h>

#include "base/assert.h"
#include "catalyst/broker/journal_log.h"
#include "journal/holes.h"

enum { AWAIT_MS = 2000, FAILURES_MAX = 3 };
#define SAME_NS ((int64_t)CHASSIS_NS_PER_S) /* two times that are this close need one search */

struct search {
    struct journal_log *log;
    int (*find)(struct journal_log *log, int64_t ns, uint64_t *ret_sequence);
    int64_t ns;
    void (*found)(void *data, int status, uint64_t sequence);
    void *data;
    uint64_t missing; /* the first event that it needed */
    unsigned failures;
    struct chassis_journal_await await;
    struct chassis_list link;
};

/* The first record of this time or later; last + 1 if there is none. */
static int find_record(const struct journal_log *log, int64_t time_ns, uint64_t *ret_sequence)
{
    struct chassis_journal_stream s = chassis_journal_stream(log->engine->journal, log->number);
    *ret_sequence = s.last_index + 1;
    return s.last_index == 0 || s.first_index > s.last_index
               ? 0
               : chassis_journal_at_time(log->engine->journal, log->number, time_ns, ret_sequence,
                                         NULL);
}

/* How far the wall clock was ahead of a record's time. */
static int64_t set_at(const struct journal_log *log, uint64_t sequence)
{
    return (int64_t)chassis_journal_term(log->engine->journal, log->number, sequence);
}

static int find_wall_time(struct journal_log *log, int64_t time_ns, uint64_t *ret_sequence)
{
    uint64_t before, last = chassis_journal_stream(log->engine->journal, log->number).last_index;
    int64_t set_ns = set_at(log, last);
    int rc = find_record(log, time_ns - set_ns, ret_sequence);
    int64_t set_before_ns = rc == 0 ? set_at(log, *ret_sequence) : set_ns;
    if (set_before_ns != set_ns && find_record(log, time_ns - set_before_ns, &before) == 0 &&
        set_at(log, before) == set_before_ns) {
        *ret_sequence = before; /* from before the clock was set */
    }
    return rc;
}

/* The first record after `from` that has another lead; `limit` at most. */
static uint64_t end_of_lead(const struct journal_log *log, uint64_t from, uint64_t limit)
{
    int64_t set_ns = set_at(log, from);
    while (limit - from > 1) {
        uint64_t middle = from + (limit - from) / 2;
        *(set_at(log, middle) == set_ns ? &from : &limit) = middle;
    }
    return limit;
}

/* Lowers `*sequence` to the first event that is young enough by its own wall time. Wall times rise
 * only among records of one lead, so each such range is searched. A wall time in the future is wrong,
 * and does not count. `time_ns` is the limit by which `*sequence` was found. */
static int keep_young(struct journal_log *log, int64_t wall_ns, int64_t time_ns, uint64_t from,
                      uint64_t *sequence)
{
    for (uint64_t end; from < *sequence; from = end) {
        int64_t young_ns = wall_ns - set_at(log, from);
        uint64_t found;
        end = end_of_lead(log, from, *sequence);
        if (young_ns >= time_ns - SAME_NS) {
            continue;
        }
        int rc = find_record(log, young_ns, &found);
        if (rc != 0) {
            *sequence = found;
            return rc;
        }
        found = found > from ? found : from;
        if (found < end &&
            log->base.ops->time_of(&log->base, found) <= cat_clock_wall(log->engine->clock)) {
            *sequence = found;
        }
    }
    return 0;
}

/* An event is older than `clock_ns` only if both of its times say so. The broker's clock alone would
 * be wrong if it began at a wrong time, or if the stream's newest record did. If it began ahead of the
 * settled time, it has counted the rest before the start too long by that much. */
static int find_clock_time(struct journal_log *log, int64_t clock_ns, uint64_t *ret_sequence)
{
    struct cat_log_state state = log->base.ops->state(&log->base); /* sets ahead_ns */
    struct cat_clock *clock = log->engine->clock;
    int64_t wall_ns = cat_clock_settled(clock) - (cat_clock_now(clock) - clock_ns);
    bool overcounted = clock_ns < clock->begun_ns && wall_ns < clock_ns - SAME_NS;
    int64_t time_ns = (overcounted ? wall_ns : clock_ns) + log->ahead_ns;
    *ret_sequence = state.first;
    bool all_newer =
        state.first_time_ns != 0 && state.first_time_ns - set_at(log, state.first) >= time_ns;
    int rc = state.first > state.last || all_newer ? 0 : find_record(log, time_ns, ret_sequence);
    *ret_sequence = *ret_sequence > state.first ? *ret_sequence : state.first;
    return rc != 0 ? rc : keep_young(log, wall_ns, time_ns, state.first, ret_sequence);
}

static void on_awaited(struct chassis_journal_await *await, int status);

static void run(struct search search)
{
    struct journal_engine *engine = search.log->engine;
    int rc = search.find(search.log, search.ns, &search.missing);
    struct chassis_journal_range hole = {search.log->number, search.missing, UINT64_MAX};
    bool lacks =
        rc == CHASSIS_UNAVAILABLE && chassis_journal_first_missing(engine->journal, hole, &hole);
    bool damaged = rc < 0 && rc != CHASSIS_UNAVAILABLE && ++search.failures <= FAILURES_MAX;
    if (engine->deposed || !(lacks || damaged)) {
        search.found(search.data, rc, search.missing);
        return;
    }
    struct search *waiting = chassis_base_alloc(sizeof *waiting);
    uint64_t middle = lacks ? hole.from + (hole.to - hole.from) / 2 : 0;
    *waiting = search;
    waiting->await = (struct chassis_journal_await){.stream = hole.stream,
                                                    .from = middle,
                                                    .to = middle,
                                                    .timeout_ms = AWAIT_MS,
                                                    .done = on_awaited};
    if (!chassis_journal_await(engine->journal, &waiting->await)) { /* a lone node has no copy */
        free(waiting);
        search.found(search.data, rc, search.missing);
        return;
    }
    search.log->n_pending++;
    chassis_list_append(&engine->searches, &waiting->link);
}

/* Lost events may be of that time. Who reads from there on is told of them. */
static void on_awaited(struct chassis_journal_await *await, int status)
{
    struct search *waiting = chassis_container_of(await, struct search, await), search = *waiting;
    chassis_list_remove(&waiting->link);
    free(waiting);
    search.log->n_pending--;
    if (search.log->closing) {
        cat_journal_log_free_if_closed(search.log);
        search.found(search.data, CHASSIS_NOT_FOUND, 0);
    } else if (status == 0) {
        run(search);
    } else {
        search.found(search.data, status == CHASSIS_DATA_LOSS ? 0 : status, search.missing);
    }
}

void cat_journal_log_at_time(struct cat_log *base, int64_t time_ns,
                             void (*found)(void *data, int status, uint64_t sequence), void *data)
{
    struct journal_log *log = chassis_container_of(base, struct journal_log, base);
    run((struct search){
        .log = log, .find = find_wall_time, .ns = time_ns, .found = found, .data = data});
}

void cat_journal_log_since(struct cat_log *base, int64_t clock_ns,
                           void (*found)(void *data, int status, uint64_t sequence), void *data)
{
    struct journal_log *log = chassis_container_of(base, struct journal_log, base);
    run((struct search){
        .log = log, .find = find_clock_time, .ns = clock_ns, .found = found, .data = data});
}

void cat_journal_searches_drop(struct journal_engine *engine)
{
    chassis_list_foreach_safe (link, &engine->searches) {
        struct search *search = chassis_list_entry(link, struct search, link);
        chassis_journal_await_cancel(&search->await);
        free(search);
    }
}
