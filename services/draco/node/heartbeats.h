/* The heartbeats that a leader has heard in its epoch. They are not replicated.
 *
 * Invariants: an attempt that was found silent is never renewed again.
 * An attempt of an earlier epoch counts as started, and gets a full lease.
 * A heartbeat holds only if draco_heard_holds says so after the answer and a barrier.
 * Threads: the loop. Time is monotonic and comes with each call.
 */
#ifndef DRACO_NODE_HEARTBEATS_H
#define DRACO_NODE_HEARTBEATS_H

#include "draco/executions/read.h"
#include "draco/node/index.h"

enum {
    DRACO_FIRST_BEAT_MS = 5000,
    DRACO_LEASE_MS = 15000,
    DRACO_AGENTS_MAX = 5000,
    DRACO_RUNNING_MAX = 1024,
};

#define DRACO_ATTEMPT(FIELD, RECORD, LIST, LOCAL)                                                  \
    FIELD(key, BYTES, 1, DRACO_KEY_LEN)                                                            \
    FIELD(extension_id, BYTES, 1, DRACO_UUID_LEN)                                                  \
    FIELD(attempt, U32, 1, 0)
RECORD_DEFINE(draco_attempt, 0, "attempt", DRACO_ATTEMPT);

#define DRACO_BEAT(FIELD, RECORD, LIST, LOCAL)                                                     \
    FIELD(agent, TEXT, 1, DRACO_NAME_MAX) /* empty: Draco itself */                                \
    FIELD(started, BOOL, 1, 0)            /* false: the jobs are still being prepared */           \
    LIST(running, draco_attempt, 1, DRACO_RUNNING_MAX)
RECORD_DEFINE(draco_beat, 111, "heartbeat", DRACO_BEAT);

#define DRACO_HEARD(FIELD, RECORD, LIST, LOCAL)                                                    \
    FIELD(epoch, U64, 1, 0)                                                                        \
    FIELD(late, BYTES, 1, 0) /* a byte for each attempt; 1: it was found silent before */
RECORD_DEFINE(draco_heard, 112, "answer to a heartbeat", DRACO_HEARD);

#define DRACO_SEEN(FIELD, RECORD, LIST, LOCAL)                                                     \
    FIELD(name, TEXT, 1, 0)                                                                        \
    FIELD(running, U32, 1, 0)                                                                      \
    FIELD(age_ms, U64, 1, 0)
RECORD_DEFINE(draco_seen, 0, "agent", DRACO_SEEN);

/* An empty one asks for the full one. */
#define DRACO_ROSTER(FIELD, RECORD, LIST, LOCAL) LIST(agents, draco_seen, 1, DRACO_AGENTS_MAX)
RECORD_DEFINE(draco_roster, 113, "list of agents", DRACO_ROSTER);

struct draco_heartbeats {
    uint64_t epoch; /* 0: this instance has none */
    uint64_t round;
    struct draco_index attempts, agents;
};

void draco_heartbeats_init(struct draco_heartbeats *h);
/* Forget and free everything. */
void draco_heartbeats_reset(struct draco_heartbeats *h, uint64_t epoch);
struct draco_heard draco_heartbeats_hear(struct draco_heartbeats *h, const struct draco_beat *beat,
                                         uint64_t now_ms, struct chassis_arena *arena);
/* Find the silent attempts for a tick. `txn` must show all that was acknowledged at `current_ms`. */
int draco_heartbeats_sweep(struct draco_heartbeats *h, struct chassis_txn *txn, uint64_t current_ms,
                           uint64_t now_ms, struct chassis_arena *arena,
                           struct record_list *ret_silent, struct chassis_error *err);
/* Forget the agents that have been silent for long. */
void draco_heartbeats_expire(struct draco_heartbeats *h, uint64_t now_ms);
/* By name. */
int draco_heartbeats_roster(struct draco_heartbeats *h, struct chassis_txn *txn, uint64_t now_ms,
                            struct chassis_arena *arena, struct draco_roster *ret_roster,
                            struct chassis_error *err);

/* Whether attempt `i` of the heartbeat may go on. CHASSIS_NOT_LEADER: send the heartbeat again. */
int draco_heard_holds(struct chassis_txn *txn, const struct draco_beat *beat,
                      const struct draco_heard *heard, size_t i, bool *ret_holds,
                      struct chassis_error *err);

#endif
