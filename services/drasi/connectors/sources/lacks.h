/* Notices rows and values that Debezium has never sent: those of a table that was added to a running
 * connector, those of a column that was added or got another type, and those of a table whose key
 * got other columns.
 *
 * It records them as omissions of the feed, so the warnings outlast a restart. What it knows of a
 * table does not: it then asks the stored rows. In doubt it is silent.
 * Threads: one at a time.
 */
#ifndef DRS_SOURCES_LACKS_H
#define DRS_SOURCES_LACKS_H

#include "drasi/connectors/sources/envelope.h"
#include "drasi/machine/omissions.h"

/* Zeroed, it can be finished. */
struct drs_lacks {
    struct drs_feed *feed;
    int64_t start_ns; /* of this run */
    /* Set by the source for each update and deletion. This run has read all earlier events of the
     * row, and none was compacted. */
    bool has_history;

    /* Private. */
    struct drs_known_table *tables;
    size_t n_tables;
};

void drs_lacks_fini(struct drs_lacks *lacks);
/* Call it for each change with a label, before that is added to the feed. It warns of changed
 * columns and keys. Returns 1 if the change shows that rows are missing, unless its own row is stored. */
int drs_lacks_observe(struct drs_lacks *lacks, const struct drs_feed_change *change,
                      const struct drs_envelope_facts *facts, struct chassis_error *err);
/* The row of such a change is not stored. */
void drs_lacks_warn_of_rows(struct drs_lacks *lacks, const struct drs_feed_change *change);

#endif
