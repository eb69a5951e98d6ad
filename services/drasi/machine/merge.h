/* Decides whose turn it is when the backlogs of several sources are merged by time.
 *
 * A source with an ordered log begins a round: it has the watermarks of its peers requested. Those
 * are the other sources of its queries with timers. Within the round, it applies a change only when
 * the peers' watermarks have reached that change. Otherwise it stores its own watermark, just before
 * the change, and waits. So the source with the oldest change always goes on.
 *
 * Threads: one at a time. It reads no clock, and does not wait. Zeroed, no round has begun.
 */
#ifndef DRASI_MACHINE_MERGE_H
#define DRASI_MACHINE_MERGE_H

#include "drasi/machine/read.h"

enum {
    DRS_MERGE_PEERS_MAX = 64,
    DRS_MERGE_TIMEOUT_MS = 10000, /* for a peer whose watermark stands still */
};

struct drs_merge {
    int64_t requested_ms; /* the round covers the changes up to this time */
    int64_t allowed_ms;   /* changes up to this time need not wait */
    uint64_t turns;       /* of this round */
    int64_t turn_ms;      /* when the last one began */
    struct drs_merge_pace {
        int64_t began_ms, polled_ms; /* of a series of polls, which may span rounds */
        int64_t reached_ms;          /* the time in the logs when it began */
    } pace;
    size_t n_peers;
    struct drs_merge_peer {
        uint64_t source;
        int64_t watermark_ms;
        int64_t timeout_ms;
        int64_t deadline_ms; /* for its next watermark; 0: it is not being waited for */
    } peers[DRS_MERGE_PEERS_MAX];
};

/* The process has stood still, so the next change begins a round, as the first one does. */
static inline void drs_merge_resume(struct drs_merge *merge)
{
    merge->requested_ms = 0;
    merge->n_peers = 0;
}
/* Whether the change that was logged at `logged_ms` begins a round. The caller then proposes
 * DRS_LOAD_BACKLOG, and calls drs_merge_begin_round with the same `now_ms`. */
bool drs_merge_needs_round(const struct drs_merge *merge, int64_t logged_ms, int64_t now_ms);
int drs_merge_begin_round(struct drs_merge *merge, struct chassis_txn *txn, uint64_t source,
                          int64_t now_ms, struct chassis_error *err);

static inline bool drs_merge_allows(const struct drs_merge *merge, int64_t logged_ms)
{
    return logged_ms <= merge->allowed_ms;
}
/* Reads the peers' watermarks for a change that is not allowed yet. */
int drs_merge_poll(struct drs_merge *merge, struct chassis_txn *txn, int64_t logged_ms,
                   int64_t now_ms, struct chassis_error *err);

#endif
