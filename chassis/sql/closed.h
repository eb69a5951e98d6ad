/* The topics of Kafka that refuse all events, because they are missing or forbidden. Pure.
 *
 * The relay's queries leave out their types, so a retry does not fetch their rows.
 * Threads: one owner.
 */
#ifndef CHASSIS_SQL_CLOSED_H
#define CHASSIS_SQL_CLOSED_H

#include "sql/batch.h"

enum { SQL_CLOSED_TYPES_MAX = 256 }; /* events of further types are read, and kept back */

struct sql_closed { /* zeroed = empty */
    const char **topics, **types;
    size_t n_topics, n_types;
};

/* Whether such a refusal holds for each event of the topic. */
static inline bool sql_closes_topic(int status)
{
    return status == CHASSIS_NOT_FOUND || status == CHASSIS_PERMISSION_DENIED;
}
/* Between two waves. Closes the topics that have refused an event so, and keeps back their other
 * events. Marks them as left out. */
void sql_closed_review_batch(struct sql_closed *closed, struct sql_batch *b);
void sql_closed_clear(struct sql_closed *closed);

#endif
