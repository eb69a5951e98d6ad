/* One run of a query's operators: over a change set, over timers, or over nodes of a bootstrap.
 *
 * Invariants: a row that goes is computed from the graph before, one that comes from the graph
 * after. Among the rows that an operator passes on, an identity stands at most once for each side.
 * After a run has failed, the operators' state is worthless. The result is untouched.
 * Threads: the transaction's. Ownership: rows lie in the arena of `eval`.
 */
#ifndef DRASI_OPERATORS_RUN_H
#define DRASI_OPERATORS_RUN_H

#include "drasi/plan/plan.h"

enum { DRS_TIMERS_MAX = 1000000 };

struct drs_row {
    enum drs_side side; /* before: it goes; after: it comes */
    const struct drs_value *values;
    struct chassis_view identity;
    uint32_t root_len;     /* its root is the beginning of its identity */
    uint32_t order;        /* makes sorting stable */
    int64_t time_ms;       /* the newest of its elements */
    uint32_t branch;       /* out of First match: its clause */
    uint32_t decimal_keys; /* inside Group: a bit for each key that holds a decimal */
};
struct drs_rows {
    struct drs_row *items;
    size_t n;
};

/* Keys of `memory`, without the build's number. */
struct drs_wakes {
    struct chassis_view *items;
    size_t n;
};

struct drs_run {
    struct drs_graph *graph;
    const struct drs_plan *plan;
    uint64_t build;  /* its state has keys that begin with this number */
    uint32_t engine; /* an operator that is repaired keeps its old meaning for lower versions */
    uint64_t serial; /* among the runs of the change set */
    int64_t now_ms, time_ms; /* the query's clock; the time of the change set */
    int64_t watermark_ms;    /* later timers wait for a source */
    int64_t newest_ms;       /* no row counts as younger */
    int64_t uncertain_ms;    /* the change set may be so much younger than its time */
    int64_t wall_ms;         /* of the command; the clock is behind it while timers run */
    /* Grace periods: see grace.h. */
    bool has_grace;           /* the cluster's version has them for single timers */
    struct drs_outage outage; /* of the sources, until the watermark has passed its grace period */
    int64_t wait_max_ms;      /* of a timer */
    struct drs_eval eval;
    const char *failure; /* why it has failed, if not by its budget */
    struct chassis_buf *scratch;
    enum drs_injected injected;
    struct drs_item **changed; /* in what the query reads */
    size_t n_changed;
    uint64_t item_bytes;    /* the part of `eval.bytes` that is spent once for each element */
    struct drs_wakes wakes; /* rows to evaluate again */
    /* Late changes: see machine/order.c. */
    int64_t overtaken_ms;   /* not 0: the query has already seen a change with this later time */
    int64_t noted_since_ms; /* not 0: `keys` has the times of the changes that it has seen since */
    uint64_t dropped_timers;
    bool reordered; /* the alternatives of a condition were seen to turn out of order */
    /* Bootstrap. */
    uint64_t mark, end;   /* a live match does not count if mark < its first node <= end */
    bool walking, first;  /* the run is part of a walk; of the first one */
    uint64_t held_memory; /* not 0: the change set is a part of a step. Remember notes here what it
                           * had before the step. */
    /* Upgrade. */
    bool retypes;         /* the change set only turns numbers into equal decimals */
    uint64_t predecessor; /* the build whose memory is taken over, or 0 */
    uint32_t predecessor_engine;
    struct drs_wakes *evaluated; /* optional: gets the rows that Remember has evaluated */
};

/* Keeps those of the written elements that concern the query, and makes them `changed`.
 * False if the change set means nothing to it. */
bool drs_run_select(struct drs_run *run, struct drs_items candidates);
/* First match: the matches that hold a changed element. */
void drs_first_match(struct drs_run *run, struct drs_rows *out);
/* First match in a bootstrap: all matches that begin at a node. */
void drs_first_match_at(struct drs_run *run, uint64_t node, struct drs_rows *out);
/* Passes rows of the first match through the other clauses. */
struct drs_rows drs_run_clauses(struct drs_run *run, struct drs_rows rows);

/* --- for operators --- */

void drs_match(struct drs_run *run, const struct drs_clause *clause, struct drs_rows in,
               struct drs_rows *out);
void drs_group(struct drs_run *run, const struct drs_clause *clause, struct drs_rows in,
               struct drs_rows *out);
void drs_remember(struct drs_run *run, const struct drs_clause *clause, struct drs_rows in,
                  struct drs_rows *out);
void drs_slice(struct drs_run *run, const struct drs_clause *clause, struct drs_rows in,
               struct drs_rows *out);

static inline bool drs_run_ok(const struct drs_run *run)
{
    return !drs_eval_exhausted(&run->eval);
}
static inline int64_t drs_later(int64_t a_ms, int64_t b_ms)
{
    return a_ms > b_ms ? a_ms : b_ms;
}
void drs_run_fail(struct drs_run *run, const char *why);
/* With `visible` and `changed` set for this run. */
const struct drs_item *drs_run_item(struct drs_run *run, uint64_t number);
/* Stores the time of the change set for each changed element. */
void drs_run_note_times(struct drs_run *run);
/* The element has not changed after this time in what the query reads. Needs `noted_since_ms`. */
int64_t drs_run_find_time(const struct drs_run *run, const struct drs_element *element);
/* Is there a changed element in the value? */
bool drs_run_holds_changed(struct drs_run *run, struct drs_value value);
/* Begins a key of the clause's state. */
struct chassis_view drs_run_key(const struct drs_run *run, const struct drs_clause *clause,
                                struct replica_key *key);

/* All of these count against the budget. */
void drs_run_emit(struct drs_run *run, struct drs_rows *out, struct drs_row row);
/* `width` values: the first `n` of `from`, then nulls. */
struct drs_value *drs_run_values(struct drs_run *run, const struct drs_value *from, size_t n,
                                 size_t width);
struct chassis_view drs_run_copy(struct drs_run *run, struct chassis_view bytes);
/* An identity with one more number. */
struct chassis_view drs_run_identity(struct drs_run *run, struct chassis_view identity,
                                     uint64_t number);
struct chassis_view drs_run_encode(struct drs_run *run, const struct drs_value *values, size_t n);
/* A list or map takes up to 32 times more room in memory than encoded. */
void drs_run_charge_items(struct drs_run *run, const struct drs_value *values, size_t n);
/* `bytes` may point into the store. */
struct drs_value *drs_run_decode(struct drs_run *run, struct chassis_view bytes, size_t n,
                                 enum drs_side side);
struct drs_value *drs_run_decode_keys(struct drs_run *run, struct chassis_view bytes, size_t n,
                                      enum drs_side side);
struct drs_stored_row drs_run_store_row(struct drs_run *run, const struct drs_row *row,
                                        size_t width);
struct drs_row drs_run_load_row(struct drs_run *run, const struct drs_stored_row *stored,
                                size_t width);

/* By identity. Of equal ones, those that go stand first. */
void drs_rows_sort(struct drs_rows rows);
/* Takes the first rows, as long as they have one identity. False if none are left. */
bool drs_rows_take(struct drs_rows *rows, struct drs_rows *ret_taken);
void drs_wakes_add(struct drs_wakes *wakes, struct chassis_view key, struct chassis_arena *arena);

#endif
