/* Parts: what the machine keeps up for resources, or has to clear away.
 *
 *   type      owner    name    text
 *   build     query    query   where pruning stands   the operators of a query, with their state
 *   index     source   label   property               for joins
 *   pipeline  source           its stages             its own number is that of its output
 *   sweep     source   label                          deletes the elements with stamps up to `stamp`
 *   drop      any                                     deletes the records of the owner
 *   ids       source                                  releases the ids that a hold has kept
 *   versions  query            a prefix of keys       deletes the versions of a deleted element
 *   zones                      a table of zone.h      the rules of time zones, for builds
 *
 * Invariants: the list in memory equals the table `parts`. A part that is not ready gets walks.
 * Only a walk removes a part, so the list may be changed while it is being read.
 * Threads: the machine's.
 */
#ifndef DRASI_MACHINE_PARTS_H
#define DRASI_MACHINE_PARTS_H

#include "drasi/middleware/pipeline.h"
#include "drasi/operators/run.h"
#include "replica/batch.h"

/* The numbers of both are stored. */
enum drs_part_type {
    DRS_PART_BUILD,
    DRS_PART_INDEX,
    DRS_PART_PIPELINE,
    DRS_PART_SWEEP,
    DRS_PART_DROP,
    DRS_PART_IDS,
    DRS_PART_ZONES,
    DRS_PART_VERSIONS,
};
enum drs_phase {
    DRS_PHASE_WALKING,
    DRS_PHASE_READY,
    DRS_PHASE_WAITING, /* before the walk; a sweep: until its source is no longer held */
    /* Builds only. */
    DRS_PHASE_TAKING,  /* after it, if it `replaces`: its pending rows come */
    DRS_PHASE_PRUNING, /* then the others go */
};

/* How far the sources of a build have been read. */
struct drs_watermarks {
    uint64_t generation;      /* the machine's, when they were computed */
    int64_t sources_ms;       /* the least of their watermarks */
    uint32_t slowest;         /* the input that has it */
    int64_t timers_ms;        /* the same, unless the longest wait is over */
    int64_t data_ms;          /* the same, but a load counts too */
    int64_t grace_end_ms;     /* the next one among them, or INT64_MAX */
    struct drs_outage outage; /* the next whose grace period `timers_ms` has not passed */
};

struct drs_part {
    struct drs_part *next;                           /* in order of numbers */
    struct drs_part *next_rewriter, *next_archivist; /* see struct drs_machine */
    uint64_t number;
    struct drs_stored_part stored;
    struct chassis_buf name, text; /* `stored` borrows them */
    size_t users;                  /* the builds that use it */
    struct drs_index index;
    struct drs_pipeline *pipeline;
    uint64_t pipeline_bytes; /* spent in the present change set */
    /* Build. */
    struct drs_plan *plan;
    struct drs_part **uses;
    size_t n_uses;
    struct chassis_view zones;   /* borrowed from the part that has them */
    uint64_t *sources;           /* one for each input of the plan */
    struct drs_part *twin;       /* the other build of the query during an upgrade */
    struct drs_wakes wakes;      /* for its next run */
    bool selected;               /* it runs over the present change set */
    struct drs_items candidates; /* what it looks at then */
    struct drs_watermarks watermarks;
    int64_t wait_max_ms;   /* for a source */
    uint64_t requested_in; /* the command that last requested watermarks for it */
    /* While the clock advances: its first parked timer can run at this time. */
    int64_t parked_ms;
    struct drs_part *next_parked;
    struct drs_query_progress progress;
    bool has_progress; /* read by this command, and written at its end */
    /* Events that come to its outbox and leave it. They are written with `progress` at the latest. */
    struct replica_batch sent, trimmed;
};

struct drs_machine;

/* Reads the list anew unless it is that of the store. */
void drs_parts_load(struct drs_machine *m);
void drs_parts_free(struct drs_machine *m);
/* A build needs its resource to be stored. It adds the indexes and pipelines that are missing. */
struct drs_part *drs_part_add(struct drs_machine *m, struct drs_stored_part stored);
/* The same for a build that evaluates with this table of time zones, if its query needs one. */
struct drs_part *drs_part_add_build(struct drs_machine *m, struct drs_stored_part stored,
                                    struct chassis_view zones);
void drs_part_save(struct drs_machine *m, struct drs_part *part);
void drs_part_set_text(struct drs_part *part, struct chassis_view text);
/* Turns a part into what clears it away, and with it the parts that only it has used. */
void drs_part_retire(struct drs_machine *m, struct drs_part *part);
/* Adds a drop, if the owner has records in the table. */
void drs_part_drop(struct drs_machine *m, uint64_t owner, const struct replica_table *table);
void drs_part_remove(struct drs_machine *m, struct drs_part *part);
/* The oldest build of a query, or NULL. */
struct drs_part *drs_part_of_query(struct drs_machine *m, uint64_t query);

struct drs_query_progress *drs_part_progress(struct drs_machine *m, struct drs_part *build);
void drs_part_flush(struct drs_machine *m, struct drs_part *build);

/* Queries share an index or a pipeline that serves them both. */
bool drs_part_serves(const struct drs_stored_part *part, const struct drs_stored_part *wanted);
struct drs_stored_part drs_part_for_index(const struct drs_plan_index *index);
enum drs_standing { DRS_NEW_QUERY, DRS_STORED_QUERY };
/* As drs_plan_new, but it checks the middleware too, and refuses a new query for its faults. */
int drs_compile(const struct drs_spec *query, uint32_t engine, enum drs_standing standing,
                struct drs_plan **ret_plan, struct chassis_error *err);

#endif
