/* The keys whose events wait in the outbox behind a refused one. Pure.
 *
 * The table has no column for the key, so the relay remembers what it has read. All rows that wait have
 * the same `retry_ms`, and so become due together and in their order.
 * Invariants: `n_rows` rows of the table have `retry_ms` = `until_ms` and a number up to `last`, unless
 * another process has changed them. Their keys are all here.
 * Threads: one owner.
 */
#ifndef CHASSIS_SQL_HOLDS_H
#define CHASSIS_SQL_HOLDS_H

#include <chassis/plugin/broker.h>

#include "base/table.h"

struct sql_holds { /* zeroed = empty */
    struct chassis_table keys;
    int64_t until_ms; /* 0 = no row waits */
    int64_t last, n_rows;
};

/* Stands for the key by which Kafka orders the event in its topic. 0 = it has none. An event whose
 * topic is NULL may get any, so it holds its key in all. */
uint64_t sql_hash_key(const struct chassis_event *event, const char *topic);
/* Later events of that key wait for number `n`. */
void sql_holds_add(struct sql_holds *holds, uint64_t key, int64_t n);
/* Whether an event of that key waits before number `n`. */
bool sql_holds_block(const struct sql_holds *holds, uint64_t key, int64_t n);
void sql_holds_clear(struct sql_holds *holds);

#endif
