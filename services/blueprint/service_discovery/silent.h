/* What a follower knows of the processes that are silent, in case it becomes the leader.
 *
 * Without it each new leader would give a dead process a full time to live again. Followers ask the
 * leader ten times within a time to live, and ten times a second while it lists any process.
 * A leader of an earlier build refuses the question.
 *
 * Threads: the loop. */
#ifndef BP_SILENT_H
#define BP_SILENT_H

#include <chassis/consensus.h>

#include "expiry.h"

struct bp_silent {
    struct chassis_consensus *consensus;
    struct chassis_executor *loop;
    struct bp_expiry *expiry;
    /* private */
    enum { BP_SILENT_FOLLOWING, BP_SILENT_LEADING, BP_SILENT_STOPPED } state;
    bool asking;
    struct chassis_timer timer;
    struct chassis_ask ask;
    struct chassis_buf answer; /* the newest one */
    uint64_t answered_ns;
};

/* Fill the first part, and zero the rest. */
void bp_silent_start(struct bp_silent *silent);
void bp_silent_stop(struct bp_silent *silent);
/* Resets the expiry table. That of a new leader begins with what its predecessor knew. */
void bp_silent_leadership(struct bp_silent *silent, bool leader);
/* The leader's answer to a bp_sd_ask_silent. */
void bp_silent_answer(struct bp_silent *silent, struct chassis_buf *ret_answer);

#endif
