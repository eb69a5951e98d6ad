/* What the module `streams` gives to a node, whose entries then carry records (records.h).
 *
 * Threads: the functions run on the loop, unless marked otherwise.
 */
#ifndef CHASSIS_CONSENSUS_RECORDS_OPTIONS_H
#define CHASSIS_CONSENSUS_RECORDS_OPTIONS_H

#include <chassis/plugin/repository.h>

#include "journal/journal.h"

/* What an iteration knows. */
struct chassis_records_state {
    uint64_t committed; /* and durable here */
    uint64_t durable;
    uint64_t leader, term; /* leader 0 = none known */
    bool leads, handing_over, closing;
};

struct chassis_consensus_records {
    /* Of these count: directory, cache_bytes_per_stream, live_percent and scrub_interval_ms. */
    struct chassis_journal_options journal;
    uint32_t log_stream;
    unsigned injected; /* enum chassis_records_injected */
    void *data;
    /* The index of the last entry of `term` in the store, 0 if none. Also on the thread that
     * boots. */
    uint64_t (*term_end)(void *data, struct chassis_store *store, uint64_t term);
    /* The node starts or has installed a checkpoint. The store is at `index`. */
    void (*restored)(void *data, struct chassis_store *store, uint64_t index);
    /* Once in every iteration. Returns the index up to which it has seen the committed entries; no
     * later one is applied. */
    uint64_t (*iterate)(void *data, const struct chassis_records_state *state);
    /* Leadership is to be moved. True once no more entries are coming. */
    bool (*hand_over)(void *data);
    /* For --recover: how many records of the streams that `txn` sees are not in the journal. */
    uint64_t (*count_missing)(void *data, struct chassis_txn *txn);
    /* A member asks for missing records, or answers. */
    void (*range)(void *data, uint64_t member, bool answer, uint64_t sequence,
                  struct chassis_view body);
};
enum chassis_records_injected {
    CHASSIS_RECORDS_STAY = 1,
    CHASSIS_RECORDS_NO_TERMS = 2,
    CHASSIS_RECORDS_INSTALL_CUTS = 4,
};

#endif
