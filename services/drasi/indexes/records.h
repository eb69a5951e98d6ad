/* Resources and positions, as they are stored and as they stand in commands.
 *
 * Invariants: numbers of kinds and states are stored, so they never change.
 * Threads: any. Ownership: views are borrowed.
 */
#ifndef DRASI_INDEXES_RECORDS_H
#define DRASI_INDEXES_RECORDS_H

#include "drasi/language/eval.h"
#include "record/record.h"

enum {
    DRS_RESOURCE_NAME_MAX = 128,
    DRS_WORD_MAX = 255,
    DRS_WRITES_MAX = 1000,
    DRS_QUERIES_MAX = 1000,
    DRS_TRIES_MAX = 16,
    DRS_TRY_LIFE_S = 30,
    DRS_GRACE_MS = 5000, /* for senders without a log to deliver, after an outage */
    DRS_OUTBOX_DEFAULT = 100000,
    DRS_OMISSIONS_MAX = 64,
    DRS_VERSION_HOLDS = 2,   /* the cluster version that brought holds, omissions and rebuilds */
    DRS_VERSION_SOURCES = 4, /* that of the sources Debezium, MySQL, MQTT and Query */
};
/* A warning of a source with these words is repeated by its queries that have timers. */
#define DRS_EARLY_TIMERS "so timers may run early"
/* Likewise in a warning of a source whose only topics are those of heartbeats. */
#define DRS_NO_TABLES "finds no topic of a table"
/* Debezium begins the name of a connector's topic of heartbeats with this. */
#define DRS_HEARTBEAT_PREFIX "__debezium-heartbeat."
enum drs_kind { DRS_KIND_SOURCE = 1, DRS_KIND_CONTAINER, DRS_KIND_QUERY, DRS_KIND_REACTION };
enum drs_state {
    DRS_STATE_STARTING,
    DRS_STATE_RUNNING,
    DRS_STATE_FAILING,
    /* A query has one of these, or it is running. */
    DRS_STATE_CONFIGURED, /* it waits for indexes, or for the first load of a source */
    DRS_STATE_BOOTSTRAPPING,
    DRS_STATE_TERMINAL_ERROR,
};

/* A label or another name. */
#define DRS_WORD(FIELD, RECORD, LIST, LOCAL) FIELD(text, TEXT, 1, DRS_WORD_MAX)
RECORD_DEFINE(drs_word, 0, "name", DRS_WORD);

/* Positions are ordered by these fields in turn. */
#define DRS_POSITION(FIELD, RECORD, LIST, LOCAL)                                                   \
    FIELD(load, U64, 1, 0)                                                                         \
    FIELD(offset, U64, 1, 0) /* an LSN, a revision or a sequence */                                \
    FIELD(index, U64, 1, 0)  /* within a transaction */
RECORD_DEFINE(drs_position, 0, "position", DRS_POSITION);

static inline bool drs_position_before(struct drs_position a, struct drs_position b)
{
    if (a.load != b.load) {
        return a.load < b.load;
    }
    return a.offset != b.offset ? a.offset < b.offset : a.index < b.index;
}

#define DRS_SUBSCRIPTION(FIELD, RECORD, LIST, LOCAL)                                               \
    FIELD(source, TEXT, 1, DRS_RESOURCE_NAME_MAX)                                                  \
    LIST(nodes, drs_word, 1, 64)                                                                   \
    LIST(relations, drs_word, 1, 64)                                                               \
    FIELD(pipeline, TEXT, 1, 65536) /* a JSON list of its middleware in order, or empty */
RECORD_DEFINE(drs_subscription, 0, "subscription", DRS_SUBSCRIPTION);

#define DRS_JOIN_SPEC(FIELD, RECORD, LIST, LOCAL)                                                  \
    FIELD(id, TEXT, 1, DRS_WORD_MAX)                                                               \
    FIELD(label_a, TEXT, 1, DRS_WORD_MAX)                                                          \
    FIELD(property_a, TEXT, 1, DRS_WORD_MAX)                                                       \
    FIELD(label_b, TEXT, 1, DRS_WORD_MAX)                                                          \
    FIELD(property_b, TEXT, 1, DRS_WORD_MAX)
RECORD_DEFINE(drs_join_spec, 0, "join", DRS_JOIN_SPEC);

/* A specification. The machine keeps and compares `body`, and acts on the other fields. */
#define DRS_SPEC(FIELD, RECORD, LIST, LOCAL)                                                       \
    FIELD(kind, U32, 1, DRS_KIND_REACTION)                                                         \
    FIELD(name, TEXT, 1, DRS_RESOURCE_NAME_MAX)                                                    \
    FIELD(body, BYTES, 1, 262144)                                                                  \
    FIELD(password, BYTES, 1, 1024) /* source, reaction: the body only has a mask */               \
    FIELD(cleanup, BOOL, 1, 0)   /* source, reaction: its connector acts before it is deleted */   \
    FIELD(pushed, BOOL, 1, 0)    /* source: it takes pushes and runs at once */                    \
    FIELD(loads, BOOL, 1, 0)     /* source: new queries wait for the end of its first load */      \
    FIELD(text, TEXT, 1, 16384)  /* query */                                                       \
    FIELD(gql, BOOL, 1, 0)       /* query */                                                       \
    FIELD(temporary, BOOL, 1, 0) /* query: it goes DRS_TRY_LIFE_S after it was last applied */     \
    LIST(subscriptions, drs_subscription, 1, 64)                                                   \
    LIST(joins, drs_join_spec, 1, 30)                                                              \
    LIST(queries, drs_word, 1, DRS_QUERIES_MAX) /* reaction, or a source of kind Query */          \
    FIELD(outbox_events, U64, 1, 0)             /* container; 0: the default */                    \
    FIELD(steps_max, U64, 1, 0)                 /* container; 0: the default */                    \
    FIELD(limits_wait, BOOL, 6, 0)              /* query: its timers wait for a source */          \
    FIELD(wait_max_ms, U32, 6, 0)               /* at most so long */
RECORD_DEFINE(drs_spec, 0, "specification", DRS_SPEC);

#define DRS_RESOURCE(FIELD, RECORD, LIST, LOCAL)                                                   \
    RECORD(spec, drs_spec, 1)                                                                      \
    FIELD(number, U64, 1, 0)     /* no other resource ever has it */                               \
    FIELD(generation, U64, 1, 0) /* rises when its connector has to start anew */                  \
    FIELD(state, U32, 1, 0)                                                                        \
    FIELD(deleting, BOOL, 1, 0)                                                                    \
    FIELD(error, BYTES, 1, 0)                                                                      \
    FIELD(warnings, BYTES, 1, 0) /* as reported; those of a query: drs_read_explanation */         \
    FIELD(engine, U32, 1, 0)     /* query */                                                       \
    FIELD(expires_ms, I64, 1, 0) /* temporary query */                                             \
    FIELD(failed_at, U32, 2, 0) /* query: where in its text the first expression that failed is */ \
    FIELD(failed_len, U32, 2, 0) /* 0: none has, since it was last built */
RECORD_DEFINE(drs_resource, 20, "resource", DRS_RESOURCE);

/* What a source could not bring: some values of a property, or without one, whole elements.
 * Without a label, it stands for all that did not fit into its list. */
#define DRS_OMISSION(FIELD, RECORD, LIST, LOCAL)                                                   \
    FIELD(label, BYTES, 2, DRS_WORD_MAX)                                                           \
    FIELD(property, BYTES, 2, DRS_WORD_MAX)
RECORD_DEFINE(drs_omission, 0, "omission", DRS_OMISSION);

/* A label whose elements do not fit to the others of their source now. Its queries hold their
 * events. */
#define DRS_WAIT(FIELD, RECORD, LIST, LOCAL)                                                       \
    FIELD(label, TEXT, 2, DRS_WORD_MAX)                                                            \
    FIELD(absent, BOOL, 2, 0) /* it cannot be followed; else it only has to catch up */
RECORD_DEFINE(drs_wait, 0, "wait", DRS_WAIT);

/* A time in which the senders of a source could not deliver. Zeroed, there was none. */
#define DRS_OUTAGE(FIELD, RECORD, LIST, LOCAL)                                                     \
    FIELD(began_ms, I64, 8, 0) /* the source's last watermark before it */                         \
    FIELD(resumed_ms, I64, 8, 0)                                                                   \
    FIELD(grace_end_ms, I64, 8, 0)
RECORD_DEFINE(drs_outage, 0, "outage", DRS_OUTAGE);

/* How far a source has been read. */
#define DRS_SOURCE_PROGRESS(FIELD, RECORD, LIST, LOCAL)                                            \
    RECORD(position, drs_position, 1)                                                              \
    FIELD(loaded, BOOL, 1, 0) /* load number position.load has ended */                            \
    FIELD(state, BYTES, 1, 0) /* the connector's own */                                            \
    FIELD(changes, U64, 1, 0) /* applied */                                                        \
    FIELD(dropped, U64, 1, 0) /* the element grew too large; before engine 5 also by middleware */ \
    FIELD(time_ms, I64, 1, 0) /* of the newest change */                                           \
    FIELD(awaited, BOOL, 1, 0) /* new queries wait for the end of its first load */                \
    FIELD(stamp, U64, 1, 0)    /* the newest when the load began */                                \
    FIELD(held, BOOL, 2, 0)    /* it is inside a load or a transaction */                          \
    LIST(waits, drs_wait, 2, 0)                                                                    \
    LIST(omissions, drs_omission, 2, 0) /* since the load began */                                 \
    FIELD(has_connector, BOOL, 6, 0)    /* which reports its watermark */                          \
    FIELD(watermark_ms, I64, 6, 0)      /* read it with drs_source_watermark_ms */                 \
    FIELD(requested_ms, I64, 6, 0)      /* the watermark that timers wait for */                   \
    FIELD(snapshot_ms, I64, 6, 0)       /* when its newest load or copy began */                   \
    FIELD(grace_end_ms, I64, 6, 0)      /* before version 8: the clock counts from then on */      \
    FIELD(removed, U64, 7, 0)           /* elements that its newest load did not bring */          \
    RECORD(outage, drs_outage, 8)       /* the newest */
RECORD_DEFINE(drs_source_progress, 21, "progress of a source", DRS_SOURCE_PROGRESS);

/* All that the source had committed by this time is applied. */
static inline int64_t drs_source_watermark_ms(const struct drs_source_progress *source,
                                              int64_t now_ms)
{
    return source->has_connector || now_ms < source->grace_end_ms ? source->watermark_ms : now_ms;
}

/* A column of a table that a source follows. The last three fields end a sentence that begins with
 * the column, if it is always null, or if it is ordered or compared otherwise than at the source. */
#define DRS_DESCRIBED_COLUMN(FIELD, RECORD, LIST, LOCAL)                                           \
    FIELD(label, TEXT, 2, DRS_WORD_MAX)                                                            \
    FIELD(name, TEXT, 2, DRS_WORD_MAX)                                                             \
    FIELD(types, U32, 2, 0)    /* a bit for each drs_type of its values */                         \
    FIELD(spelling, U32, 2, 0) /* a drs_spelling */                                                \
    FIELD(on_reading, TEXT, 2, 1024)                                                               \
    FIELD(on_order, TEXT, 2, 1024)                                                                 \
    FIELD(on_equality, TEXT, 2, 1024)                                                              \
    FIELD(added_ms, I64, 7, 0) /* set by the machine: when its table got it, or 0 */
RECORD_DEFINE(drs_described_column, 0, "column", DRS_DESCRIBED_COLUMN);

/* All columns of all tables of a source. It stands in `rows`, where a query has its columns. */
#define DRS_DESCRIPTION(FIELD, RECORD, LIST, LOCAL)                                                \
    LIST(columns, drs_described_column, 2, 0)                                                      \
    FIELD(is_partial, BOOL, 9, 0) /* it has only the columns with remarks, and no types */
RECORD_DEFINE(drs_description, 0, "description of a source", DRS_DESCRIPTION);

/* How far a reaction is with a query. Both are named by their numbers. */
#define DRS_DELIVERY(FIELD, RECORD, LIST, LOCAL)                                                   \
    FIELD(reaction, U64, 1, 0)                                                                     \
    FIELD(query, U64, 1, 0)                                                                        \
    FIELD(sequence, U64, 1, 0)                                                                     \
    FIELD(state, BYTES, 1, 1024) /* the connector's own, such as the cluster id */
RECORD_DEFINE(drs_delivery, 22, "delivery", DRS_DELIVERY);

#define DRS_QUERY_PROGRESS(FIELD, RECORD, LIST, LOCAL)                                             \
    FIELD(sequence, U64, 1, 0)  /* of the newest event */                                          \
    FIELD(ready, BOOL, 1, 0)    /* the first bootstrap is complete */                              \
    FIELD(base, U64, 1, 0)      /* its first event is the one behind this */                       \
    FIELD(floor, U64, 1, 0)     /* events up to this one have left the outbox */                   \
    FIELD(signature, U64, 1, 0) /* the newest */                                                   \
    FIELD(rows, U64, 1, 0)      /* in the result */                                                \
    FIELD(results, U64, 1, 0)   /* rows sent in events */                                          \
    FIELD(steps, U64, 1, 0)                                                                        \
    FIELD(value_errors, U64, 1, 0)                                                                 \
    FIELD(outbox_bytes, U64, 1, 0)                                                                 \
    FIELD(overdue_ms, I64, 6, 0)    /* when it last went on without a source, or 0 */              \
    FIELD(overdue_input, U32, 6, 0) /* the index of that subscription */                           \
    FIELD(changed_ms, I64, 7, 0)    /* the latest time of a change in what it reads */             \
    FIELD(reordered_ms, I64, 7, 0)  /* when it last got a change long behind that, or 0 */         \
    FIELD(reordered_input, U32, 7, 0)                                                              \
    FIELD(dropped_timers, U64, 7, 0) /* they were due, but their rows changed first */             \
    FIELD(dropped_ms, I64, 7, 0)     /* when the last one was dropped, or 0 */
RECORD_DEFINE(drs_query_progress, 23, "progress of a query", DRS_QUERY_PROGRESS);

#endif
