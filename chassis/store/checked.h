/* A store that returns only what was written to it. It wraps an engine, which keeps no checksums.
 *
 *   summary = for each table: records u64 | sum of their checksums u32; then a seal
 *
 * A record that is returned or replaced must match its seal (seal.h). A miss and a seek must lie between two
 * adjacent records that match theirs, so a damaged key cannot hide a record. A cursor that walks a
 * whole table must arrive at the summary, so a copy lacks no record and has no old one.
 *
 * Each commit writes the summary under a key of one byte in the last table. Users of the store do
 * not see that row, and the last table has no other key of that length. A store may lack it.
 *
 * Errors: damage is reported to `damaged`, and the operation returns CHASSIS_CORRUPT.
 * Threads and ownership: as in <chassis/plugin/repository.h>, but write transactions must not
 * overlap, not even by waiting for one another.
 */
#ifndef CHASSIS_STORE_CHECKED_H
#define CHASSIS_STORE_CHECKED_H

#include <stdatomic.h>

#include <chassis/plugin/repository.h>

#include "store/seal.h"

struct chassis_checked_options {
    unsigned n_sealed; /* the writer seals the values of the first so many tables */
    /* The store seals the other values itself. Only for an engine that keeps no files, because it
     * changes what is stored. Without a seal, only a walk of the whole table finds damage. */
    bool adds_seals;
    void (*damaged)(void *data, const char *text); /* on the thread that finds it; may be NULL */
    void *data;
    const atomic_bool *stopped;       /* once set, read transactions are UNAVAILABLE; may be NULL */
    bool trusts_misses, trusts_walks; /* bugs that tests inject */
};

/* Takes `engine`, also on failure, and reads all of it. Damage found here is only returned. */
int chassis_checked_open(struct chassis_store *engine,
                         const struct chassis_checked_options *options,
                         struct chassis_store **ret_store, struct chassis_error *err);

/* The engine that the store wraps. */
struct chassis_store *chassis_checked_engine(struct chassis_store *store);

/* For a write transaction that has rested: it verifies again the records that it has used last. */
void chassis_checked_resume(struct chassis_txn *txn);

/* The number of a table's records, and the sum of their checksums. They do not depend on the engine.
 * On the writer's thread; its open transaction counts. */
uint64_t chassis_checked_totals(struct chassis_store *store, unsigned table, uint32_t *ret_sum);

#endif
