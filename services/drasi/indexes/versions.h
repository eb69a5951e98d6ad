/* The older versions of elements that queries keep.
 *
 * Invariants: a version is stored before the queries run over the change set that replaces it. Those
 * of a deleted element go afterwards.
 * Threads: the transaction's.
 */
#ifndef DRASI_INDEXES_VERSIONS_H
#define DRASI_INDEXES_VERSIONS_H

#include "drasi/indexes/tables.h"

/* It replaces one of the same time. */
void drs_versions_add(struct replica_change *change, uint64_t query,
                      const struct drs_element *element, struct chassis_buf *scratch);
void drs_versions_remove(struct replica_change *change, uint64_t query, uint64_t element);
struct drs_archive drs_versions_of(struct replica_change *change, uint64_t query);

#endif
