/* The stream of Catalyst that takes dead changes.
 *
 * Threads: any that may block.
 */
#ifndef DRS_CONNECTORS_DEAD_H
#define DRS_CONNECTORS_DEAD_H

#include "drasi/connectors/connector.h"

/* The least time between two records in the log, and between two looks at the stream. */
enum { DRS_DEAD_QUIET_MS = 10000 };

struct drs_dead_letter {
    const char *source, *id, *reason;
    struct chassis_view data;
};

struct chassis_counter *drs_dead_counter(const char *source);
/* Makes the text fit for an attribute and for a line of a status. */
void drs_dead_clean(char *reason, size_t size);
/* Makes the stream if it is missing. It logs a failure. */
void drs_dead_prepare(struct drs_connector *c);
/* The same outside a connector. */
void drs_dead_prepare_for(struct chassis *chassis, struct chassis_logger *log);
/* It waits in the broker's outbox, so an absent Catalyst holds up nothing. */
void drs_dead_publish(struct chassis *chassis, const char *cluster_id,
                      const struct drs_dead_letter *letter);

#endif
