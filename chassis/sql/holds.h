/* The keys whose events wait in the outbox behind a refused one. Pure.
 *
 * Threads: one owner.
 */
#ifndef CHASSIS_SQL_HOLDS_H
#define CHASSIS_SQL_HOLDS_H

#include <chassis/plugin/broker.h>

#include "base/table.h"

struct sql_holds { /* zeroed = empty */
    struct chassis_table keys;
    int64_t until_ms; /* when all are tried again; 0 = no row waits */
};

/* Stands for the key by which Kafka orders the event in its topic. 0 = it has none. An event whose
 * topic is NULL may get any, so it holds its key in all. */
uint64_t sql_hash_key(const struct chassis_event *event, const char *topic);
/* Later events of that key wait for number `n`. */
void sql_holds_add(struct sql_holds *holds, uint64_t key, int64_t n);
/* Whether an event of that key waits before number `n`. */
bool sql_holds_block(const struct sql_holds *holds, uint64_t key, int64_t n);
/* The same two for a row that waits itself, also if it has no key. */
void sql_holds_add_row(struct sql_holds *holds, uint64_t key, int64_t n);
bool sql_holds_have_row(const struct sql_holds *holds, uint64_t key, int64_t n);
void sql_holds_clear(struct sql_holds *holds);

#endif
