/* The time by which a node ages, expires and starts things. docs/internals/time.md has the reasons.
 *
 * It advances with the monotonic clock, and wall clocks only correct it:
 *
 *  - A clock before 2020 is unset, and corrects nothing.
 *  - In a cluster, the clocks of a majority of the voters correct it, if they agree.
 *  - A lone node follows its own clock. After a large jump its time is in doubt for a while.
 *  - Until a clock has confirmed the time, it continues from the newest time that was stored.
 *
 * The model is pure: the caller reads the clocks. Threads: one at a time.
 */
#ifndef CHASSIS_OS_TIMEKEEPER_H
#define CHASSIS_OS_TIMEKEEPER_H

#include <stdbool.h>
#include <stdint.h>

#include <chassis/buf.h>

#define CHASSIS_TIME_S_NS INT64_C(1000000000)
/* The first time of a clock that is set: 2020-01-01. */
#define CHASSIS_TIME_SET_NS (1577836800 * CHASSIS_TIME_S_NS)
/* Clocks agree if they differ by no more than this. */
#define CHASSIS_TIME_AGREE_NS (60 * CHASSIS_TIME_S_NS)
/* A larger step of a lone node's clock is a jump. The doubt lasts just as long. */
#define CHASSIS_TIME_JUMP_NS (600 * CHASSIS_TIME_S_NS)
/* At a start, a longer gap since the newest stored time counts as a jump. */
#define CHASSIS_TIME_REST_NS (7 * 86400 * CHASSIS_TIME_S_NS)

enum { CHASSIS_TIME_VOTERS_MAX = 9 };

/* One reading of a node's two clocks. */
struct chassis_clocks {
    int64_t monotonic_ns, wall_ns;
};

enum chassis_clock_fault {
    CHASSIS_CLOCK_RIGHT,
    CHASSIS_CLOCK_UNSET,
    CHASSIS_CLOCK_JUMPED,      /* on a lone node; the time is in doubt */
    CHASSIS_CLOCK_OUTVOTED,    /* it differs from the time that a majority has confirmed */
    CHASSIS_CLOCK_UNCONFIRMED, /* it differs from the stored time, and no majority agrees */
};

struct chassis_time {
    int64_t now_ns;     /* since the epoch; a correction can move it in both directions */
    int64_t settled_ns; /* for removals: `now_ns` without a jump forward that is in doubt */
    int64_t error_ns;   /* the lead of this node's clock over `now_ns`, or the size of its jump */
    bool confirmed;     /* by a clock since the start; else it may lag by the time of a rest */
    enum chassis_clock_fault fault;
};

/* A lead is the distance of a time from this node's monotonic clock. That of another voter's clock
 * is only known within a round trip. */
struct chassis_time_vote {
    int64_t lead_min_ns, lead_max_ns;
};

enum chassis_time_basis { CHASSIS_TIME_GUESSED, CHASSIS_TIME_STORED, CHASSIS_TIME_CONFIRMED };

/* Zero it, and keep the first part up to date. With no voters it is that of a lone node. */
struct chassis_timekeeper {
    unsigned voters; /* this node included, if it is one */
    bool learner;    /* its own clock has no vote */
    bool leading;
    unsigned n_votes; /* of the other voters whose clocks are set */
    struct chassis_time_vote votes[CHASSIS_TIME_VOTERS_MAX];
    /* private */
    enum chassis_time_basis basis;
    int64_t lead_ns;
    struct {
        bool open;
        int64_t until_ns; /* monotonic */
        int64_t lead_ns;  /* this and `basis`: before the jump */
        enum chassis_time_basis basis;
    } doubt;
};

static inline bool chassis_time_is_set(int64_t time_ns)
{
    return time_ns >= CHASSIS_TIME_SET_NS;
}
static inline bool chassis_time_in_doubt(const struct chassis_time *time)
{
    return time->fault == CHASSIS_CLOCK_JUMPED;
}

/* Something was stored at `time_ns`: in an earlier run, or by the leader. */
void chassis_timekeeper_witness(struct chassis_timekeeper *keeper, struct chassis_clocks clocks,
                                int64_t time_ns);
struct chassis_time chassis_timekeeper_read(struct chassis_timekeeper *keeper,
                                            struct chassis_clocks clocks);
/* Appends what is wrong and what to do. Nothing if the clock is right. */
void chassis_time_describe(const struct chassis_time *time, struct chassis_buf *out);

#endif
