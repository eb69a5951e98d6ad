/* What can be read of watermarks, and of the timers that wait for them.
 *
 * Threads: the transaction's. Ownership: outputs are in the arena.
 */
#ifndef DRASI_MACHINE_DELAYS_H
#define DRASI_MACHINE_DELAYS_H

#include "drasi/machine/read.h"

enum { DRS_DELAY_WARNING_S = 30 };

/* A source that timers wait for. */
struct drs_delay {
    struct chassis_view source;
    int64_t seconds; /* since the oldest of them was due */
};
struct drs_delays {
    struct drs_delay *items;
    size_t n;
};

/* Of the query with this number, or of all for 0. Each source stands once. */
int drs_read_delays(struct chassis_txn *txn, uint64_t query, int64_t now_ms,
                    struct chassis_arena *arena, struct drs_delays *ret_delays,
                    struct chassis_error *err);
/* The query's outbox has the events of all changes and timers up to this time. It is 0 while the
 * query holds its events or is being built. */
int drs_read_query_watermark(struct chassis_txn *txn, const struct drs_resource *query,
                             int64_t now_ms, struct chassis_arena *arena, int64_t *ret_ms,
                             struct chassis_error *err);
/* The outage of the query's sources whose grace period ends last. */
int drs_read_query_outage(struct chassis_txn *txn, const struct drs_resource *query,
                          struct chassis_arena *arena, struct drs_outage *ret_outage,
                          struct chassis_error *err);

#endif
