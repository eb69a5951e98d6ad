/* What the files of the machine share. */
#ifndef DRASI_MACHINE_STATE_H
#define DRASI_MACHINE_STATE_H

#include "drasi/machine/machine.h"
#include "drasi/machine/parts.h"
#include "drasi/machine/read.h"
#include "drasi/operators/row_cache.h"
#include "drasi/plan/predicates.h"

/* Beyond these, timers and walks leave the rest to the next command. */
enum { DRS_COMMAND_STEPS = 10 * DRS_STEPS_DEFAULT };
enum { DRS_RELEASE_ROWS = 50000 }; /* of one event */

/* What decides the time at which queries with timers evaluate a change set. */
struct drs_set_time {
    enum { DRS_SET_OF_WALK, DRS_SET_OF_SOURCE, DRS_SET_OF_TIMERS } cause;
    int64_t time_ms;
    int64_t uncertain_ms; /* as in drs_changes */
};

/* The described columns of a source, and the range of the table that was last looked up. */
struct drs_columns {
    struct record_list all;
    size_t first, end;
    bool is_partial;
};

struct drs_machine {
    struct replica_schema schema;
    struct drs_machine_hooks hooks;
    struct drs_part *parts;
    uint64_t parts_count; /* meta.parts, as far as the list has followed it */
    /* The parts that every change set visits: pipelines and sweeps; builds that read versions. */
    struct drs_part *rewriters, *archivists;
    struct drs_predicates *predicates; /* of all builds; NULL until it is needed */
    uint64_t index_visits;
    struct drs_row_cache rows;
    uint64_t commands;              /* since the start; no stored value depends on it */
    uint64_t watermarks_generation; /* rises when those of the builds must be computed again */
    /* Of the present command. */
    struct replica_change *change;
    int64_t wall_ms;
    int64_t present_ms; /* that dates changes: `wall_ms`, or more while the clock is held */
    struct drs_meta meta;
    bool agenda_stale;
    uint64_t steps;                       /* of all queries and pipelines */
    size_t timers;                        /* that have run or were parked */
    uint64_t source;                      /* whose changes it brings, or 0 */
    struct drs_source_progress *progress; /* of that source; it is stored at the end */
    struct drs_columns columns;           /* of that source, if the changes are a snapshot */
    /* Of the present change set. */
    struct drs_set_time set;
    int64_t time_ms;
    uint64_t pipeline_bytes;
    uint64_t dropped; /* changes of pipelines */
    bool retypes;     /* it only turns numbers into equal decimals */
    struct drs_part **selected;
    size_t n_selected;
    struct drs_graph graph;
    /* Of the present run. */
    struct chassis_buf scratch, diffs;
    struct drs_archive archive;
    struct chassis_arena arena;
    uint8_t room[2 << 20]; /* for a run over 1,000 changes; larger ones fault their pages in anew */
};

static inline uint64_t drs_steps_max(const struct drs_machine *m)
{
    return m->meta.steps_max != 0 ? m->meta.steps_max : DRS_STEPS_DEFAULT;
}

/* Consensus admits a command by its size, but queries may write much more than that. So a store that
 * runs over stops the queries that write much, and at last all that run. What one command writes
 * counts in full, because LMDB may not reuse pages before the commit. */
static inline uint64_t drs_bytes_max(const struct drs_machine *m)
{
    const uint64_t spare = DRS_BYTES_DEFAULT, little = 16 << 10;
    uint64_t size = m->meta.store_size, stored = m->meta.stored_bytes, put = m->change->put_bytes;
    if (size == 0 || (stored <= size && put <= size + spare)) {
        return DRS_BYTES_DEFAULT;
    }
    return stored <= size + spare && put <= size + 2 * spare ? little : 0;
}

/* The commands. */
int drs_do_apply(struct drs_machine *m, const struct drs_apply *command);
int drs_do_delete(struct drs_machine *m, const struct drs_delete *command);
int drs_do_report(struct drs_machine *m, const struct drs_report *command);
int drs_do_delivered(struct drs_machine *m, const struct drs_delivered *command);
int drs_do_changes(struct drs_machine *m, const struct drs_changes *command);
int drs_do_load(struct drs_machine *m, const struct drs_load *command);
int drs_do_walk(struct drs_machine *m, const struct drs_walk *command);
int drs_do_tick(struct drs_machine *m, const struct drs_tick *command);
int drs_do_describe(struct drs_machine *m, const struct drs_describe *command);

/* Loads keep the times of elements, and late changes are dated. */
static inline bool drs_keeps_times(const struct drs_machine *m)
{
    return m->change->version >= DRS_ENGINE_ALARMS;
}

/* order.c: after the run has selected its changes. */
void drs_order_change_set(struct drs_machine *m, struct drs_part *build, struct drs_run *run);
/* Has the query warn that the command's source was read out of order. */
void drs_order_note_late(struct drs_machine *m, struct drs_part *build);

/* columns.c. What these return lives as long as the command. */
struct drs_columns drs_columns_read(struct drs_machine *m, uint64_t source);
/* Sets `added_ms` by comparing with the stored description. */
struct drs_description drs_columns_date(struct drs_machine *m, uint64_t source,
                                        struct drs_description given);
/* Whether the two differ only in columns that were added or dropped since `old` was written. */
bool drs_columns_explain(struct drs_columns *columns, const struct drs_element *old,
                         const struct drs_element *copy);

/* describe.c */
void drs_forget_description(struct drs_machine *m, uint64_t source);
/* The source has new properties. A partial description stays, because only events can renew it. */
void drs_outdate_description(struct drs_machine *m, uint64_t source);
/* Keeps the first expression of a query that has failed. NULL forgets it. */
void drs_note_failure(struct drs_machine *m, const struct drs_part *build,
                      const struct drs_expr *failed);

/* resources.c */
bool drs_stored_resource(struct drs_machine *m, enum drs_kind kind, struct chassis_view name,
                         struct drs_resource *ret_resource);
/* Refuses the command if it is not there. A number of 0 fits any. */
int drs_require_resource(struct drs_machine *m, enum drs_kind kind, struct chassis_view name,
                         uint64_t number, struct drs_resource *ret_resource);
void drs_store_resource(struct drs_machine *m, const struct drs_resource *resource);
void drs_remove_resource(struct drs_machine *m, const struct drs_resource *resource);
struct drs_source_progress drs_stored_source(struct drs_machine *m, uint64_t source);
void drs_store_source(struct drs_machine *m, uint64_t source,
                      const struct drs_source_progress *progress);

/* changes.c: a change set lies between begin and end. */
void drs_set_begin(struct drs_machine *m);
void drs_set_end(struct drs_machine *m);
/* A long task should end its set here. */
bool drs_set_large(const struct drs_machine *m);
void drs_set_delete(struct drs_machine *m, struct drs_item *item);
bool drs_sweep_takes(const struct drs_stored_part *sweep, const struct drs_item *item);

/* pipelines.c. One that costs too much is retired, and its queries fail. */
void drs_set_pipe(struct drs_machine *m, struct drs_part *pipeline, const struct drs_item *item,
                  const struct drs_element *before);
/* Else the failures of all pipelines are one count of their source. */
static inline bool drs_notes_dead(const struct drs_machine *m)
{
    return m->change->version >= DRS_ENGINE_DEAD_CHANGES;
}

/* holds.c */
static inline bool drs_can_hold(const struct drs_machine *m)
{
    return m->change->version >= DRS_VERSION_HOLDS;
}
/* Queries with a source that is stored as not settled hold their events from now on. */
void drs_holds_begin(struct drs_machine *m);
/* The source is stored as no longer held. */
void drs_hold_end(struct drs_machine *m, uint64_t source);
/* Queries whose sources are all settled send what they have held, with the time `time_ms`. */
void drs_holds_settle(struct drs_machine *m, int64_t time_ms);
/* No source of the build is held, or has a sweep or wait for a label that it reads. */
bool drs_build_settled(struct drs_machine *m, const struct drs_part *build);

/* selection.c: what is selected runs at the end of the change set. */
void drs_select_build(struct drs_machine *m, struct drs_part *build);
/* Adds the builds that the written elements may concern, and sorts all by their numbers. */
void drs_select_concerned(struct drs_machine *m);
/* The builds are no longer those of the predicate index. */
void drs_selection_forget(struct drs_machine *m);

/* builds.c */
/* Sends held rows as one event, unless they are very many. */
void drs_build_release(struct drs_machine *m, struct drs_part *build, size_t limit);
/* The clock was set back: builds the query anew if it reads the clock or has timers. */
void drs_build_correct_time(struct drs_machine *m, struct drs_part *build);
/* Upgrades the query if it runs with an older engine than the cluster's. */
void drs_build_renew(struct drs_machine *m, struct drs_part *build);
void drs_builds_run(struct drs_machine *m);
/* One step. True if its phase has ended. */
bool drs_build_walk(struct drs_machine *m, struct drs_part *build, size_t limit);
void drs_build_fail(struct drs_machine *m, struct drs_part *build, const char *why);
/* Tells the user which limit was passed, and what to do. */
const char *drs_budget_failure(struct drs_machine *m, const struct drs_eval *eval);

/* timers.c: moves the clock to the time of the command, and runs or parks the timers on the way. */
void drs_clock_advance(struct drs_machine *m);

/* walk.c: notes in `meta` whether walks are needed. */
void drs_walks_update(struct drs_machine *m);

#endif
