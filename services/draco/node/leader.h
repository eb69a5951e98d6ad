/* What the leader does: it hears heartbeats and proposes ticks.
 *
 * A leader first begins an epoch, and another after each stall. Ticks of an earlier epoch end no
 * attempt, wherever they were delayed.
 * Threads: the loop. Ownership: caller's memory, until consensus is closed.
 */
#ifndef DRACO_NODE_LEADER_H
#define DRACO_NODE_LEADER_H

#include "draco/node/heartbeats.h"
#include "os/os.h"
#include "replica/replica.h"

struct draco_leader {
    struct replica *replica;
    struct draco_heartbeats heartbeats;
    bool leading, busy;
    bool stalled;        /* since its epoch began, for so long that it counts as an outage */
    uint64_t awake_ms;   /* the clock of leases */
    uint64_t read_ms;    /* monotonic time when that was read */
    uint64_t barrier_ms; /* when the barrier began */
    uint64_t sweep_ms;   /* when leases are looked at next */
    uint64_t advance_ms; /* when a time that is ahead of the cluster's is moved on next */
    struct chassis_timer timer;
    struct chassis_read barrier;
    struct chassis_proposal proposal;
};

void draco_leader_init(struct draco_leader *leader, struct replica *replica);
/* With false it also frees its memory. */
void draco_leader_set(struct draco_leader *leader, bool leading);
/* Answers a draco_beat or a draco_roster. */
int draco_leader_answer(struct draco_leader *leader, struct chassis_view question,
                        struct chassis_buf *ret_answer);
/* The time that a command would have now. */
uint64_t draco_leader_time_ms(const struct draco_leader *leader, const struct draco_totals *totals);
/* Send a question from any instance. `done` runs on the loop and frees the answer. */
void draco_leader_ask(struct replica *replica, struct chassis_ask *ask,
                      const struct record_layout *layout, const void *question,
                      void (*done)(struct chassis_ask *ask));
/* Whether that time would be in doubt. */
bool draco_leader_in_doubt(const struct draco_leader *leader);

#endif
