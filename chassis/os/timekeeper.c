#include "os/timekeeper.h"

#include <stdlib.h>

#define SAME_NS   (CHASSIS_TIME_S_NS / 4) /* clocks that are this close count as one */
#define REPORT_NS (5 * CHASSIS_TIME_S_NS) /* a clock that is further off is reported */

static bool is_lone(const struct chassis_timekeeper *k)
{
    return k->voters <= 1 && !k->learner;
}

static int64_t lead_of(struct chassis_clocks clocks)
{
    return clocks.wall_ns - clocks.monotonic_ns;
}

/* In a cluster, a stored time counts only as far as this node's clock has come. It may be from a
 * leader of an earlier build, which took the time from its own clock alone. */
void chassis_timekeeper_witness(struct chassis_timekeeper *k, struct chassis_clocks clocks,
                                int64_t time_ns)
{
    if (k->basis == CHASSIS_TIME_CONFIRMED || time_ns <= 0) {
        return;
    }
    if (!is_lone(k) && chassis_time_is_set(clocks.wall_ns) && clocks.wall_ns < time_ns) {
        time_ns = clocks.wall_ns;
    }
    int64_t lead_ns = time_ns - clocks.monotonic_ns;
    if (k->basis == CHASSIS_TIME_GUESSED || lead_ns > k->lead_ns) {
        k->lead_ns = lead_ns;
    }
    k->basis = CHASSIS_TIME_STORED;
}

/* --- a lone node --- */

/* A start cannot tell a jump forward from a rest, so it allows more. */
static bool is_jump(int64_t step_ns, enum chassis_time_basis from)
{
    return step_ns < -CHASSIS_TIME_JUMP_NS ||
           step_ns > (from == CHASSIS_TIME_CONFIRMED ? CHASSIS_TIME_JUMP_NS : CHASSIS_TIME_REST_NS);
}

/* Follows the node's own clock. A jump opens a doubt, which ends when the clock returns or has kept
 * its new time for long enough. */
static void follow_own_clock(struct chassis_timekeeper *k, struct chassis_clocks clocks)
{
    int64_t own_ns = lead_of(clocks);
    bool had_time =
        k->basis != CHASSIS_TIME_GUESSED && chassis_time_is_set(clocks.monotonic_ns + k->lead_ns);
    if (k->doubt.open && !is_jump(own_ns - k->doubt.lead_ns, k->doubt.basis)) {
        k->doubt.open = false;
    } else if (had_time && is_jump(own_ns - k->lead_ns, k->basis)) {
        if (!k->doubt.open) {
            k->doubt.open = true;
            k->doubt.lead_ns = k->lead_ns;
            k->doubt.basis = k->basis;
        }
        k->doubt.until_ns = clocks.monotonic_ns + CHASSIS_TIME_JUMP_NS;
    } else if (clocks.monotonic_ns >= k->doubt.until_ns) {
        k->doubt.open = false;
    }
    k->lead_ns = own_ns;
    k->basis = CHASSIS_TIME_CONFIRMED;
}

/* --- a cluster --- */

struct ballot {
    unsigned n;
    int64_t min_ns[CHASSIS_TIME_VOTERS_MAX + 1], max_ns[CHASSIS_TIME_VOTERS_MAX + 1]; /* sorted */
};

static void insert(int64_t *sorted, unsigned n, int64_t value)
{
    for (; n > 0 && sorted[n - 1] > value; n--) {
        sorted[n] = sorted[n - 1];
    }
    sorted[n] = value;
}

static void cast(struct ballot *b, struct chassis_time_vote vote)
{
    insert(b->min_ns, b->n, vote.lead_min_ns);
    insert(b->max_ns, b->n, vote.lead_max_ns);
    b->n++;
}

static bool majority_agrees(const struct ballot *b, unsigned majority)
{
    for (unsigned i = 0; i + majority <= b->n; i++) {
        if (b->min_ns[i + majority - 1] - b->min_ns[i] <= CHASSIS_TIME_AGREE_NS) {
            return true;
        }
    }
    return false;
}

/* Moves the time forward to what a majority of the clocks has reached, and back to what a majority
 * has not passed. Every majority has a right clock, so a minority never moves it away from the truth.
 * Without a stored time and a majority, the earliest clock is the safest guess. */
static void follow_majority(struct chassis_timekeeper *k, struct chassis_clocks clocks)
{
    struct ballot b = {0};
    unsigned majority = k->voters / 2 + 1;
    int64_t own_ns = lead_of(clocks);
    bool is_set = chassis_time_is_set(clocks.wall_ns);
    for (unsigned i = 0; i < k->n_votes; i++) {
        cast(&b, k->votes[i]);
    }
    if (is_set && !k->learner) {
        cast(&b, (struct chassis_time_vote){own_ns, own_ns});
    }
    if (majority_agrees(&b, majority)) {
        int64_t reached_ns = b.min_ns[b.n - majority], passed_ns = b.max_ns[majority - 1];
        k->lead_ns = k->lead_ns > passed_ns ? passed_ns : k->lead_ns;
        k->lead_ns = k->lead_ns < reached_ns ? reached_ns : k->lead_ns;
        k->basis = CHASSIS_TIME_CONFIRMED;
    } else if (k->basis == CHASSIS_TIME_GUESSED && b.n != 0) {
        k->lead_ns = b.min_ns[0];
    }
    if (is_set && llabs(own_ns - k->lead_ns) <= SAME_NS) {
        k->lead_ns = own_ns; /* so that stored times match those in this node's log */
    }
    k->doubt.open = false;
}

/* --- reading --- */

/* A follower that hears too few clocks says nothing: its peers may be of an earlier build. */
static enum chassis_clock_fault fault_of(const struct chassis_timekeeper *k,
                                         struct chassis_clocks clocks)
{
    if (!chassis_time_is_set(clocks.wall_ns)) {
        return CHASSIS_CLOCK_UNSET;
    }
    if (k->doubt.open) {
        return CHASSIS_CLOCK_JUMPED;
    }
    if (llabs(lead_of(clocks) - k->lead_ns) <= REPORT_NS) {
        return CHASSIS_CLOCK_RIGHT;
    }
    if (k->basis == CHASSIS_TIME_CONFIRMED) {
        return CHASSIS_CLOCK_OUTVOTED;
    }
    bool heard_majority = k->n_votes + !k->learner > k->voters / 2;
    return k->leading || heard_majority ? CHASSIS_CLOCK_UNCONFIRMED : CHASSIS_CLOCK_RIGHT;
}

struct chassis_time chassis_timekeeper_read(struct chassis_timekeeper *k,
                                            struct chassis_clocks clocks)
{
    if (k->basis == CHASSIS_TIME_GUESSED) {
        k->lead_ns = lead_of(clocks);
    }
    if (!is_lone(k)) {
        follow_majority(k, clocks);
    } else if (chassis_time_is_set(clocks.wall_ns)) {
        follow_own_clock(k, clocks);
    } else if (k->doubt.open) { /* the clock that jumped no longer vouches for its time */
        k->doubt.open = false;
        k->lead_ns = k->doubt.lead_ns;
        k->basis = k->doubt.basis;
    }
    int64_t before_ns = k->doubt.open ? k->doubt.lead_ns : k->lead_ns;
    return (struct chassis_time){
        .now_ns = clocks.monotonic_ns + k->lead_ns,
        .settled_ns = clocks.monotonic_ns + (before_ns < k->lead_ns ? before_ns : k->lead_ns),
        .error_ns = lead_of(clocks) - before_ns,
        .confirmed = k->basis == CHASSIS_TIME_CONFIRMED,
        .fault = fault_of(k, clocks),
    };
}

static void append_distance(struct chassis_buf *out, int64_t error_ns)
{
    double seconds = (double)llabs(error_ns) / 1e9;
    if (seconds >= 2 * 86400) {
        chassis_buf_printf(out, "%.0f days", seconds / 86400);
    } else if (seconds >= 2 * 3600) {
        chassis_buf_printf(out, "%.0f hours", seconds / 3600);
    } else {
        chassis_buf_printf(out, "%.0f s", seconds);
    }
    chassis_buf_append_str(out, error_ns > 0 ? " ahead of " : " behind ");
}

void chassis_time_describe(const struct chassis_time *time, struct chassis_buf *out)
{
    static const char *const endings[] = {
        [CHASSIS_CLOCK_JUMPED] = "the last time that this node knew, so removals wait until it has "
                                 "run for 10 minutes: correct it if it is wrong",
        [CHASSIS_CLOCK_OUTVOTED] = "the time of the cluster: correct it",
        [CHASSIS_CLOCK_UNCONFIRMED] = "the time of the cluster, which may be late because no "
                                      "majority of clocks agrees: compare the clocks of all nodes",
    };
    if (time->fault == CHASSIS_CLOCK_UNSET) {
        chassis_buf_append_str(out, "the clock of this machine is not set: run a time service");
    } else if (time->fault != CHASSIS_CLOCK_RIGHT) {
        chassis_buf_append_str(out, "the clock of this machine is ");
        append_distance(out, time->error_ns);
        chassis_buf_append_str(out, endings[time->fault]);
    }
}
