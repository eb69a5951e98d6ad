/* The topics of Kafka that refuse all events, because they are missing or forbidden. Pure.
 *
 * Their rows stay as they are, and the relay's queries leave out their types. So a long backlog for
 * such a topic costs other events one scan, and an attempt to open it costs one batch.
 * Threads: one owner.
 */
#ifndef CHASSIS_SQL_CLOSED_H
#define CHASSIS_SQL_CLOSED_H

#include "sql/batch.h"

enum { SQL_CLOSED_TYPES_MAX = 256 }; /* events of further types wait by their keys */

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
 * events. Marks those whose types the queries leave out from now on. */
void sql_closed_review_batch(struct sql_closed *closed, struct sql_batch *b);
bool sql_closed_has_type(const struct sql_closed *closed, struct chassis_view type);
void sql_closed_clear(struct sql_closed *closed);

#endif
