/* Plans the room on a node's disk from plain facts. space.c collects the facts and acts on the plan.
 *
 * A disk of any size is low when it lacks the reserve and room for the next checkpoint. So the
 * checkpoint that frees the log still fits then. Below that mark, each kind of command stops early
 * enough to leave room for the kinds that free more:
 *
 *     free space below             what is refused
 *     reserve + live               ordinary commands
 *     full mark + 2/3 of live      work that must end first (CHASSIS_FREES_EVENTUALLY)
 *     full mark                    a follower's ordinary entries; 3/4 of the default reserve
 *     1/4 of the full mark         deletions
 *     1/8 of it                    compaction; during a checkpoint it stops with deletions
 *     1/16 of it                   entries that were admitted before
 *
 * For the last three, what a checkpoint in flight has yet to write does not count as free.
 *
 * Invariants: no function here has a side effect. Threads: any.
 */
#ifndef CHASSIS_CONSENSUS_SPACE_PLAN_H
#define CHASSIS_CONSENSUS_SPACE_PLAN_H

#include <chassis/consensus.h>

/* Sizes are in bytes. */
struct disk_facts {
    uint64_t free, reserve;
    uint64_t journal_reserve; /* the free space below which the journal refuses entries */
    uint64_t unprepared;      /* what the journal's next segment takes at once */
    uint64_t store;           /* its file, less the free pages that it cannot give back */
    uint64_t live;            /* the used pages of the store, or those that a checkpoint reads */
    uint64_t log;             /* the segments that a checkpoint would free */
    uint64_t checkpoint;      /* what `live` was at the last checkpoint */
    uint64_t written;         /* of the checkpoint in flight */
    uint64_t admitted;        /* what the entries in flight will add to the store */
    bool has_store;           /* false for replicated streams, whose store is too small to count */
    bool is_leader;
    bool is_stalled;       /* entries wait for the journal */
    bool is_resting;       /* … and none before them is left to apply */
    bool is_checkpointing; /* it writes or installs one */
    bool is_installing;    /* … the latter, which it repeats until it has room */
    bool is_pausing;       /* after a checkpoint that has failed */
    bool is_freeing;       /* the journal or a transfer is about to remove files */
    bool has_new_index;    /* it has applied an entry since the last checkpoint */
};

/* How a node gets room back on its disk. Peers exchange these numbers. */
enum reclaim {
    RECLAIM_NONE,             /* it has room, or no garbage that would give it enough */
    RECLAIM_RUNNING,          /* it writes a checkpoint, or its journal frees segments */
    RECLAIM_NEEDS_ENTRY,      /* libraft shortens the log only for a checkpoint of a new index */
    RECLAIM_NEEDS_COMPACTION, /* only a smaller store helps */
    RECLAIM_TIGHT,            /* its disk is not low yet, and a smaller store would prevent that */
};

/* Each level includes those after it. Peers exchange these numbers. */
enum disk_accepts {
    ACCEPTS_ALL,
    ACCEPTS_WORK,
    ACCEPTS_DELETIONS,
    ACCEPTS_COMPACTION,
    ACCEPTS_NOTHING,
};

struct disk_plan {
    enum chassis_room room;
    enum disk_accepts accepts; /* the commands that it admits as leader */
    enum disk_accepts stores;  /* the entries that it can store as follower */
    bool lends_reserve;        /* the entries in flight fit into the journal's reserve */
    bool shrinks_store;        /* the store gives the room of its free pages back */
    enum reclaim next;
    uint64_t burst;       /* what may always be admitted between two measurements */
    uint64_t kept_free;   /* what a checkpoint must leave free */
    bool fits_checkpoint; /* beside that */
    /* A checkpoint would take less than the log and the checkpoint that it replaces. */
    bool gains_by_checkpoint;
    /* A follower keeps new entries from its disk, because its checkpoint needs the room. Without that
     * checkpoint it could never free its log. */
    bool holds_entries;
};

struct disk_plan space_plan_disk(const struct disk_facts *facts);

bool space_plan_accepts(enum disk_accepts accepts, enum chassis_frees frees);

/* The free space below which the disk is low. It depends on `reserve`, `live`, `written` and
 * `has_store`. */
static inline uint64_t space_plan_low_mark(const struct disk_facts *f)
{
    return f->reserve + (f->has_store && f->live > f->written ? f->live - f->written : 0);
}

#endif
