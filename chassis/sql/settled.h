/* The number up to which the outbox can get no further rows.
 *
 * On SQLite that is the highest one. On PostgreSQL a transaction may commit a lower number late, so the
 * highest one counts once all transactions have ended that were writing to the table then.
 * A crash or a fail-over may bring deleted rows back, and a new table uses numbers again. Each of these
 * begins a new epoch. A sequence that is set back is noticed until it has caught up.
 * Threads: one owner.
 */
#ifndef CHASSIS_SQL_SETTLED_H
#define CHASSIS_SQL_SETTLED_H

#include "sql/internal.h"

struct sql_settled { /* zeroed = nothing is known */
    bool was_asked, has_failed;
    int64_t number;
    int64_t candidate; /* it counts once `writers` have ended */
    uint64_t warns_ns; /* if they have not by then */
    struct chassis_buf writers, epoch;
};

/* Returns false if an earlier number no longer holds, or cannot be confirmed. Clear it then. */
bool sql_settled_update(struct sql_settled *settled, struct sql_wait *wait);
void sql_settled_clear(struct sql_settled *settled);

#endif
