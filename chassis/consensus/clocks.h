/* The time of the cluster: the clocks of the members feed a timekeeper (os/timekeeper.h).
 *
 * Each node asks the voters for their clocks when they connect, and then once a second. Builds that
 * do not know the question ignore it, so they have no vote.
 *
 *   question = 0 | 40 | the asker's monotonic clock i64
 *   answer   = 0 | 41 | that number again | the wall clock i64
 *
 * Threads: the loop, unless marked otherwise.
 */
#ifndef CHASSIS_CONSENSUS_CLOCKS_H
#define CHASSIS_CONSENSUS_CLOCKS_H

#include "consensus/peers/frame.h"
#include "os/timekeeper.h"

struct chassis_consensus;
struct raft_entry;

/* Entries may be ahead of this time; chassis_consensus_time_ns gives theirs. Any thread. */
struct chassis_time chassis_consensus_time(struct chassis_consensus *node);

/* The rest is for consensus itself. */

struct clocks *clocks_new(void);
void clocks_free(struct clocks *clocks);
/* The time of an entry that the start has found, in the order of the log. */
void clocks_found(struct chassis_consensus *n, int64_t time_ns);
/* The log is read, and the voters are known. `version` is the cluster's at the end of the log. */
void clocks_start(struct chassis_consensus *n, uint32_t version);
void clocks_appended(struct chassis_consensus *n, const struct raft_entry *entries, unsigned count);
/* The time for a new entry. */
int64_t clocks_entry_time(struct chassis_consensus *n);
void clocks_connected(struct chassis_consensus *n, uint64_t peer);
void clocks_receive_question(struct chassis_consensus *n, uint64_t peer, struct chassis_reader *r);
void clocks_receive_answer(struct chassis_consensus *n, uint64_t peer, struct chassis_reader *r);
void clocks_tick(struct chassis_consensus *n, uint64_t now);

#endif
