/* The warnings of a source Debezium that follow from what is stored. So they outlast a restart.
 *
 * Threads: the transaction's. Ownership: texts lie in the arena.
 */
#ifndef DRASI_RESOURCES_STATUS_DEBEZIUM_H
#define DRASI_RESOURCES_STATUS_DEBEZIUM_H

#include "drasi/resources/resources.h"

/* What the source lacks, with the remedy. NULL if nothing. */
char *drs_debezium_describe_lacks(const struct drs_source_progress *progress,
                                  struct chassis_arena *arena);
/* That a snapshot has removed rows. NULL if the connector says so itself, or `snapshots` is set. */
char *drs_debezium_describe_removal(const struct drs_resource *source, struct drs_value properties,
                                    const struct drs_source_progress *progress,
                                    struct chassis_arena *arena);
/* Warns of cascading foreign keys, unless the property `cascadesLogged` is set. */
void drs_debezium_check_cascades(struct drs_value properties,
                                 const struct drs_source_progress *progress,
                                 struct drs_warnings *warnings, struct chassis_arena *arena);
/* Warns of labels in the property `keys` that may be misspelt. */
int drs_debezium_check_keys(struct chassis_txn *txn, uint64_t source, struct drs_value keys,
                            struct drs_warnings *warnings, struct chassis_arena *arena,
                            struct chassis_error *err);
/* Adds to an incident how many omissions it does not name, and where they are listed. */
char *drs_debezium_count_others(char *incident, struct chassis_view source,
                                const struct drs_source_progress *progress,
                                struct chassis_arena *arena);

#endif
