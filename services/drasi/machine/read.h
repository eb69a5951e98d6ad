/* What can be read of the machine's state.
 *
 * Threads: the transaction's.
 * Ownership: outputs are in the arena and outlive the transaction. The arena must have no limit.
 */
#ifndef DRASI_MACHINE_READ_H
#define DRASI_MACHINE_READ_H

#include <chassis/plugin/repository.h>

#include "drasi/machine/commands.h"

#define DRS_DEAD_STREAM  "drasi.dead"
#define DRS_DEAD_COMMAND "dctl events consume " DRS_DEAD_STREAM " --from earliest --until-end"

/* As resource files and statuses spell them: "ContinuousQuery", "TerminalError". */
const char *drs_kind_text(enum drs_kind kind);
const char *drs_state_text(enum drs_state state);

/* What the leader has to propose. It costs three look-ups, so ask after every commit. */
struct drs_agenda {
    bool walks; /* propose `walk` now */
    struct drs_walk walk;
    int64_t clock_ms;   /* the engine's */
    int64_t reached_ms; /* the same, or the later time of changes that came while it was held */
    int64_t tick_ms;    /* propose `tick` when that clock would come here; INT64_MAX: never */
    struct drs_tick tick;
    uint64_t resources; /* rises when a resource or its state changes */
    uint64_t events;    /* of all queries so far */
    uint64_t timers;    /* that wait */
    bool parked;        /* some may wait for a watermark */
    uint64_t requests;  /* rises when a source is to be asked for one */
    uint32_t engine; /* propose `tick` if the cluster version is higher: it upgrades the queries */
};
/* Where a command of `time_ms` moves the engine's clock. */
int64_t drs_clock_at(int64_t clock_ms, int64_t time_ms, bool in_doubt);
/* Whether a tick of `time_ms` sets the engine's clock back, if all nodes know how. */
bool drs_clock_is_ahead(int64_t clock_ms, int64_t time_ms, bool in_doubt);
int drs_read_agenda(struct chassis_txn *txn, struct drs_agenda *ret_agenda,
                    struct chassis_error *err);

/* CHASSIS_NOT_FOUND names it. */
int drs_read_resource(struct chassis_txn *txn, enum drs_kind kind, struct chassis_view name,
                      struct chassis_arena *arena, struct drs_resource *ret_resource,
                      struct chassis_error *err);
/* In order of names. Temporary queries are among them. */
int drs_read_resources(struct chassis_txn *txn, enum drs_kind kind, struct chassis_arena *arena,
                       struct drs_resource **ret_resources, size_t *ret_n,
                       struct chassis_error *err);

/* From here on resources are named by their numbers. One that was deleted is CHASSIS_NOT_FOUND. */
int drs_read_source(struct chassis_txn *txn, uint64_t source, struct chassis_arena *arena,
                    struct drs_source_progress *ret_progress, struct chassis_error *err);
int drs_read_query(struct chassis_txn *txn, uint64_t query, struct drs_query_progress *ret_progress,
                   struct chassis_error *err);
/* The stored nodes of the label whose stamps are up to this one are about to be deleted, after a
 * load or a truncation. 0 if there are none. */
int drs_read_sweep(struct chassis_txn *txn, uint64_t source, struct chassis_view label,
                   uint64_t *ret_stamp, struct chassis_error *err);
/* It returns whether to go on. The node and the arena last for the call. */
typedef bool drs_node_fn(void *data, const struct drs_element *node, struct chassis_arena *arena);
/* Visits up to `limit` nodes of the label, but none that is about to be deleted. `next` is 0 at
 * first, and again at the end. */
int drs_read_nodes(struct chassis_txn *txn, uint64_t source, struct chassis_view label,
                   size_t limit, uint64_t *next, drs_node_fn *visit, void *data,
                   struct chassis_error *err);
/* Replaces the text in `label` by the next label of the source's nodes. It is empty at first, and
 * again at the end. Only for a source whose nodes have one label each. */
int drs_read_next_label(struct chassis_txn *txn, uint64_t source, struct chassis_buf *label,
                        struct chassis_error *err);
/* Visits the node with this id, if there is one. While the source is `loading`, only if the load has
 * brought it. */
int drs_read_node(struct chassis_txn *txn, uint64_t source, struct chassis_view id, bool loading,
                  drs_node_fn *visit, void *data, struct chassis_error *err);
/* Also CHASSIS_NOT_FOUND before the first delivery. */
int drs_read_delivery(struct chassis_txn *txn, uint64_t reaction, uint64_t query,
                      struct chassis_arena *arena, struct drs_delivery *ret_delivery,
                      struct chassis_error *err);

/* The columns of a result, in the order of RETURN. A row is an array with a value for each. */
struct drs_header {
    const struct chassis_view *names;
    const bool *grouping; /* the column is a key of the group */
    size_t n;
    bool ordered;
};
/* Without `before` the row was added, without `after` deleted. */
struct drs_diff {
    uint64_t signature;
    const struct drs_value *before, *after;
};

struct drs_page {
    struct drs_header header;
    const struct drs_diff *rows; /* all are added ones */
    size_t n;
    uint64_t sequence;        /* of the newest event in these rows */
    bool ready;               /* false, and no rows, until the bootstrap is complete */
    struct chassis_view next; /* the token of the next page, in hex digits; empty: none */
};
/* Up to `limit` rows, fewer beyond 1 MiB. An empty token begins. An ordered result comes in order.
 * CHASSIS_INVALID_ARGUMENT for a bad token. */
int drs_read_rows(struct chassis_txn *txn, uint64_t query, struct chassis_view token, size_t limit,
                  struct chassis_arena *arena, struct drs_page *ret_page,
                  struct chassis_error *err);

enum drs_signal {
    DRS_SIGNAL_NONE, /* an event of kind change */
    DRS_SIGNAL_BOOTSTRAP_STARTED,
    DRS_SIGNAL_BOOTSTRAP_COMPLETED,
    DRS_SIGNAL_RUNNING,
    DRS_SIGNAL_STOPPED,
    DRS_SIGNAL_DELETED, /* never stored: a reader makes it of CHASSIS_NOT_FOUND */
};
/* "bootstrapStarted" and so on. */
const char *drs_signal_text(enum drs_signal signal);

struct drs_event {
    uint64_t sequence;
    int64_t time_ms;
    enum drs_signal signal;
    const struct drs_diff *diffs; /* no signature stands twice */
    size_t n;
};
struct drs_events {
    struct drs_header header;
    const struct drs_event *items;
    size_t n;
    uint64_t sequence; /* of the query's newest event */
    size_t next;       /* not 0: the last item is a page, and its event goes on at this offset */
};
/* Up to `limit` events behind sequence `after`, fewer beyond 1 MiB.
 * CHASSIS_OUT_OF_RANGE if the next one has left the outbox. */
int drs_read_events(struct chassis_txn *txn, uint64_t query, uint64_t after, size_t limit,
                    struct chassis_arena *arena, struct drs_events *ret_events,
                    struct chassis_error *err);
/* The same, but a large event comes in pages. `offset` is 0, or `next` of the page before. */
int drs_read_event_pages(struct chassis_txn *txn, uint64_t query, uint64_t after, size_t offset,
                         size_t limit, struct chassis_arena *arena, struct drs_events *ret_events,
                         struct chassis_error *err);

struct drs_plan;
/* Whether the query may read nodes with the label, unless middleware renames it. */
bool drs_reads_label(const struct drs_plan *plan, struct chassis_view label);
/* Appends why the rows of a query may differ from what its source has now. `piped`: middleware lies
 * between them, which may rename anything. */
void drs_staleness(const struct drs_plan *plan, bool piped, const struct drs_resource *source,
                   const struct drs_source_progress *progress, struct chassis_arena *arena,
                   const char ***warnings, size_t *n_warnings);

struct drs_explanation {
    const char *plan;
    const char **warnings;
    size_t n_warnings;
    size_t join_type_mismatches;
    const char *missing_timer; /* the warning that a condition on the clock has none, or NULL */
};
/* It is empty if the source has not described its tables. Its texts live as long as the transaction. */
int drs_read_description(struct chassis_txn *txn, uint64_t source, struct chassis_arena *arena,
                         struct drs_description *ret_description, struct chassis_error *err);
/* Plan and warnings of a query, which need not be applied. CHASSIS_INVALID_ARGUMENT as from `apply`.
 * With a NULL transaction, the warnings about data are left out. */
int drs_read_explanation(struct chassis_txn *txn, const struct drs_spec *query,
                         struct chassis_arena *arena, struct drs_explanation *ret_explanation,
                         struct chassis_error *err);

#endif
