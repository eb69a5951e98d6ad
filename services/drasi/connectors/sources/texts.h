/* Tells the machine which texts of Debezium's tables the database may compare or order otherwise than
 * a query does. Events name no collation, so this goes by the connector and the column's type.
 *
 * Threads: one at a time.
 */
#ifndef DRS_SOURCES_TEXTS_H
#define DRS_SOURCES_TEXTS_H

#include "drasi/connectors/sources/envelope.h"

/* Zeroed, it can be finished. */
struct drs_texts {
    struct drs_connector *connector;

    /* Private. */
    struct drs_described_column *columns;
    size_t n_columns, bytes;
    uint16_t *slots; /* a hash table of indexes into `columns`, plus one */
    struct chassis_arena arena;
    bool has_news;
};

void drs_texts_fini(struct drs_texts *texts);
/* Notes the columns of an event, and stores the description if that has changed. */
int drs_texts_describe(struct drs_texts *texts, const struct drs_feed_change *change,
                       const struct drs_envelope_facts *facts, struct chassis_error *err);

#endif
