/* What a stopped node's files say about the end of its cluster. Threads: as in recover.h. */
#ifndef CHASSIS_CONSENSUS_SURVIVOR_H
#define CHASSIS_CONSENSUS_SURVIVOR_H

#include "consensus/node.h"
#include "consensus/recovery/proof.h"

struct voters {
    uint64_t index; /* of their configuration */
    unsigned n;
    uint64_t ids[2 * CHASSIS_CONSENSUS_NODES_MAX];
};

struct survivor {
    struct proof own;
    struct voters newest, before; /* the last two configurations; `before` may be empty */
    uint64_t next_id;             /* no member has had this number */
};

/* CHASSIS_FAILED_PRECONDITION if the node has no log, CHASSIS_CORRUPT if its files do not fit. */
int survivor_read(struct chassis_consensus *n, struct survivor *ret_survivor,
                  struct chassis_error *err);
/* Whether the entry is in the log or in the checkpoint. */
bool survivor_has(struct chassis_consensus *n, const struct survivor *survivor, uint64_t index,
                  uint64_t term);
/* Applies the rest of the log in `txn`, whether it was committed or not. */
int survivor_apply_rest(struct chassis_consensus *n, const struct survivor *survivor,
                        struct chassis_txn *txn, struct chassis_error *err);

#endif
