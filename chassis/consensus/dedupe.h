/* De-duplication: the ids and results of the last 65,536 log entries. A command that arrives twice
 * is applied once and gets the same answer.
 *
 * A row of the store holds the ids of 64 consecutive log indexes in log order, so rows are equal on
 * all nodes. Memory holds a ring by index and a hash table by id.
 *
 *   row = crc32c u32 | format u8 | for each id: place in the row u8 | flags u8 | status i32
 *         | digest u32, if flagged (from level 4 on) | id (block) | result (block)
 *
 * Invariants: memory and rows agree at every commit. Their content depends only on the log.
 * Threads: the apply thread.
 */
#ifndef CHASSIS_CONSENSUS_DEDUPE_H
#define CHASSIS_CONSENSUS_DEDUPE_H

#include <chassis/plugin/repository.h>

enum {
    DEDUPE_WINDOW = 65536,
    DEDUPE_ROW_ENTRIES = 64,
    DEDUPE_RESULT_MAX = 1024, /* a larger result is not kept: a duplicate learns only its status */
};

struct dedupe;

struct dedupe_entry {
    uint64_t index;
    uint32_t digest; /* of the request; 0 = none */
    int status;
    bool result_dropped;
    struct chassis_view result; /* borrowed until the next change */
};

struct dedupe *dedupe_new(unsigned table);
void dedupe_free(struct dedupe *dedupe);
/* Forget everything and read the rows `txn` sees; `applied` is the last applied index. */
int dedupe_restore(struct dedupe *dedupe, struct chassis_txn *txn, uint64_t applied,
                   struct chassis_error *err);
bool dedupe_find(const struct dedupe *dedupe, struct chassis_view id, struct dedupe_entry *ret);
/* All entries above this index are remembered. */
uint64_t dedupe_floor(const struct dedupe *dedupe);
/* Moves the end of the window to `applied`. Call it before each entry, so that the window does not
 * depend on batch boundaries. */
void dedupe_advance(struct dedupe *dedupe, uint64_t applied);
/* Remember the outcome of the entry at `index`, in log order; indexes may be skipped. */
void dedupe_add(struct dedupe *dedupe, uint64_t index, struct chassis_view id, uint32_t digest,
                int status, struct chassis_view result);
/* Put the rows changed since the last call; `applied` moves the window. */
int dedupe_store(struct dedupe *dedupe, struct chassis_txn *txn, uint64_t applied);

#endif
