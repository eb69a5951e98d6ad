/* What the store knows of the properties that a query reads: from the tables that a source has
 * described, and else from some of its nodes.
 *
 * Threads: the transaction's. Ownership: remarks lie in the arena.
 */
#ifndef DRASI_MACHINE_FACTS_H
#define DRASI_MACHINE_FACTS_H

#include <chassis/plugin/repository.h>

#include "drasi/indexes/records.h"
#include "drasi/language/review.h"

/* One subscription. */
struct drs_origin {
    uint64_t number;            /* under which its elements are stored, or 0 */
    struct record_list columns; /* of drs_described_column; none if they are not known */
    struct record_list remarks; /* some of its columns, if not all are known */
    bool has_readings;          /* its source has `readingFields` */
    bool is_debezium;           /* and no middleware changes its labels */
    struct drs_value topics;    /* the source's property */
};

struct drs_origins {
    struct chassis_txn *txn;
    struct chassis_arena *arena;
    const struct drs_origin *items;
    size_t n;
    bool eager;      /* name a property that no node has now, though one may come */
    bool has_timers; /* the query has some, so its numbers may be deadlines */
    int status;      /* of the first failure */
    struct chassis_error *err;
    /* Private. */
    struct drs_label_sample *samples;
    struct drs_property_use *uses;
    size_t n_uses;
};

/* For drs_data, with a struct drs_origins. */
struct drs_facts drs_origins_property(void *origins, struct drs_names labels,
                                      struct chassis_view name);
/* Why no node can ever have the label; NULL if one can. */
const char *drs_origins_lack(struct drs_origins *origins, struct chassis_view label);
/* A warning if all sources are of the kind Debezium, and their rows have only other labels. Else NULL. */
const char *drs_origins_check_label(struct drs_origins *origins, struct chassis_view label);
/* After the review of a query: a warning if it needs the time of a reading from nodes that have none.
 * Else NULL. */
const char *drs_origins_check_readings(struct drs_origins *origins);

#endif
