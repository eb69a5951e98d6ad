/* Drasi's tables and their keys. docs/internals/drasi.md lists what each holds.
 *
 * Invariants: no part of a key is the beginning of another part, so parts can be joined.
 * Threads: the transaction's.
 */
#ifndef DRASI_INDEXES_TABLES_H
#define DRASI_INDEXES_TABLES_H

#include "drasi/indexes/records.h"
#include "replica/store.h"

extern const struct replica_table drs_table_meta, drs_table_resources, drs_table_parts,
    drs_table_positions, drs_table_deliveries, drs_table_elements, drs_table_ids, drs_table_labels,
    drs_table_edges, drs_table_keys, drs_table_matches, drs_table_memory, drs_table_due,
    drs_table_groups, drs_table_values, drs_table_pending, drs_table_signatures, drs_table_rows,
    drs_table_events, drs_table_versions;

/* The counters of the machine, under one key of `meta`. */
#define DRS_META_KEY "Engine"
#define DRS_META(FIELD, RECORD, LIST, LOCAL)                                                       \
    FIELD(clock_ms, I64, 1, 0)                                                                     \
    FIELD(number, U64, 1, 0)    /* the newest of a resource or part */                             \
    FIELD(element, U64, 1, 0)   /* the newest number of an element */                              \
    FIELD(stamp, U64, 1, 0)     /* counts writes of elements */                                    \
    FIELD(resources, U64, 1, 0) /* counts changes of resources */                                  \
    FIELD(parts, U64, 1, 0)     /* counts changes of parts */                                      \
    FIELD(walked, U64, 1, 0)    /* the part that had the last walk */                              \
    FIELD(walks, BOOL, 1, 0)    /* a part needs a walk */                                          \
    FIELD(frees, BOOL, 1, 0)    /* one that makes room does */                                     \
    FIELD(outbox_events, U64, 1, 0)                                                                \
    FIELD(steps_max, U64, 1, 0)                                                                    \
    FIELD(store_size, U64, 1, 0) /* as the leader has told it; 0: not known */                     \
    FIELD(stored_bytes, U64, 1, 0)                                                                 \
    FIELD(outbox_bytes, U64, 1, 0) /* of all queries */                                            \
    FIELD(events, U64, 1, 0)                                                                       \
    FIELD(checksum, U32, 1, 0)                                                                     \
    FIELD(sample_events, U64, 1, 0) /* these two wait for comparison with the leader's */          \
    FIELD(sample_checksum, U32, 1, 0)                                                              \
    FIELD(compared_events, U64, 1, 0)                                                              \
    FIELD(engine, U32, 2, 0)      /* the cluster version for which queries were last upgraded */   \
    FIELD(advanced_ms, I64, 6, 0) /* the newest command that could run timers */                   \
    FIELD(unpark_ms, I64, 6, 0)   /* when a tick can run parked timers; 0: there are none */       \
    FIELD(requests, U64, 6, 0)    /* counts requests for watermarks */                             \
    FIELD(reports_outages, BOOL, 6, 0) /* a tick has had `resumed` */                              \
    FIELD(dated_ms, I64, 9, 0)         /* the time of the newest changes under a held clock, or 0 */
RECORD_DEFINE(drs_meta, 24, "counters", DRS_META);

/* What the machine keeps up for resources, or has to clear away. machine/parts.h tells more. */
#define DRS_STORED_PART(FIELD, RECORD, LIST, LOCAL)                                                \
    FIELD(type, U32, 1, 0)                                                                         \
    FIELD(phase, U32, 1, 0)                                                                        \
    FIELD(owner, U64, 1, 0)                                                                        \
    FIELD(name, BYTES, 1, 0)                                                                       \
    FIELD(text, BYTES, 1, 0)                                                                       \
    FIELD(mark, U64, 1, 0) /* the walk has visited the elements up to this one */                  \
    FIELD(end, U64, 1, 0)  /* the newest element when the walk began */                            \
    FIELD(stamp, U64, 1, 0)                                                                        \
    FIELD(engine, U32, 1, 0)                                                                       \
    FIELD(few_from, U64, 1, 0) /* not 0: from this node on, a run of its bootstrap takes few */    \
    FIELD(one_from, U64, 1, 0) /* the same for one */                                              \
    FIELD(replaces, BOOL, 1, 0)                                                                    \
    FIELD(held_rows, U64, 2, 0) /* not 0: the owner in `pending` of rows that wait to be sent */   \
    FIELD(held_memory, U64, 2,                                                                     \
          0)                /* not 0: it holds. The owner of its memory as that was before. */     \
    FIELD(zones, U64, 3, 0) /* not 0: the part with the time zones of a build */                   \
    FIELD(requested_ms, I64, 6, 0) /* the watermark that its bootstrap waits for */                \
    FIELD(started_ms, I64, 7, 0)   /* when that began */
RECORD_DEFINE(drs_stored_part, 25, "part", DRS_STORED_PART);

#define DRS_STORED_ELEMENT(FIELD, RECORD, LIST, LOCAL)                                             \
    FIELD(source, U64, 1, 0)                                                                       \
    FIELD(stamp, U64, 1, 0)                                                                        \
    FIELD(body, BYTES, 1, 0)
RECORD_DEFINE(drs_stored_element, 26, "element", DRS_STORED_ELEMENT);

/* A row in `matches` or `memory`. */
#define DRS_STORED_ROW(FIELD, RECORD, LIST, LOCAL)                                                 \
    FIELD(identity, BYTES, 1, 0)                                                                   \
    FIELD(root_len, U32, 1, 0)                                                                     \
    FIELD(time_ms, I64, 1, 0)                                                                      \
    FIELD(values, BYTES, 1, 0)                                                                     \
    FIELD(matches, U64, 1, 0)                                                                      \
    FIELD(calls, BYTES, 1, 0)      /* their results, then what they remember */                    \
    FIELD(wakes, U64, 1, 0)        /* by timers, since the row came */                             \
    FIELD(due_ms, I64, 1, 0)       /* 0: no timer */                                               \
    FIELD(reached_ms, I64, 6, 0)   /* not 0: it has reached this moment ahead of the watermark */  \
    FIELD(set_ms, I64, 8, 0)       /* when its timer was set; 0: at `time_ms` */                   \
    FIELD(postponed_ms, I64, 8, 0) /* not 0: a grace period has moved its timer from this moment */
RECORD_DEFINE(drs_stored_row, 27, "row", DRS_STORED_ROW);

#define DRS_STORED_GROUP(FIELD, RECORD, LIST, LOCAL)                                               \
    FIELD(rows, U64, 1, 0)                                                                         \
    FIELD(time_ms, I64, 1, 0)                                                                      \
    FIELD(accumulators, BYTES, 1, 0)
RECORD_DEFINE(drs_stored_group, 28, "group", DRS_STORED_GROUP);

#define DRS_STORED_VALUE(FIELD, RECORD, LIST, LOCAL)                                               \
    FIELD(count, U64, 1, 0)                                                                        \
    FIELD(value, BYTES, 1, 0)
RECORD_DEFINE(drs_stored_value, 29, "counted value", DRS_STORED_VALUE);

#define DRS_STORED_SIGNATURE(FIELD, RECORD, LIST, LOCAL)                                           \
    FIELD(signature, U64, 1, 0)                                                                    \
    FIELD(build, U64, 1, 0) /* that has brought the row last */
RECORD_DEFINE(drs_stored_signature, 30, "signature", DRS_STORED_SIGNATURE);

#define DRS_STORED_EVENT(FIELD, RECORD, LIST, LOCAL)                                               \
    FIELD(time_ms, I64, 1, 0)                                                                      \
    FIELD(signal, U32, 1, 0)                                                                       \
    FIELD(count, U32, 1, 0)                                                                        \
    FIELD(diffs, BYTES, 1, 0) /* each: signature, block before, block after; empty: no such side */
RECORD_DEFINE(drs_stored_event, 31, "event", DRS_STORED_EVENT);

#define DRS_STORED_BYTES(FIELD, RECORD, LIST, LOCAL) FIELD(bytes, BYTES, 1, 0)
RECORD_DEFINE(drs_stored_bytes, 32, "bytes", DRS_STORED_BYTES);

/* A longer part of a key is cut here, and the SHA-256 of all of it follows. */
enum { DRS_KEY_PART_MAX = 128 };
enum drs_progress_kind { DRS_OF_SOURCE = 's', DRS_OF_QUERY = 'q' };

/* Each returns the key as it is then. Numbers sort by value. */
struct chassis_view drs_key_begin(struct replica_key *key, uint64_t number);
struct chassis_view drs_key_number(struct replica_key *key, uint64_t number);
struct chassis_view drs_key_part(struct replica_key *key, struct chassis_view part);
struct chassis_view drs_key_name(struct replica_key *key, struct chassis_view name);
/* Only as the last part. */
struct chassis_view drs_key_rest(struct replica_key *key, struct chassis_view rest);
struct chassis_view drs_key_pair(struct replica_key *key, uint64_t first, uint64_t second);
struct chassis_view drs_key_named(struct replica_key *key, uint64_t number,
                                  struct chassis_view name);
struct chassis_view drs_key_progress(struct replica_key *key, enum drs_progress_kind kind,
                                     uint64_t number);
uint64_t drs_key_read_number(struct chassis_reader *in);
/* A number as in keys. */
void drs_append_number(struct chassis_buf *out, uint64_t number);

static inline struct chassis_view drs_view_from(struct chassis_view view, size_t start)
{
    return chassis_view(view.data + start, view.len - start);
}

static inline bool drs_scan_within(const struct replica_scan *scan, struct chassis_view prefix)
{
    return scan->more && chassis_view_starts_with(scan->key, prefix);
}

/* The records whose keys begin with a prefix, inside a command. Damage ends the process.
 *
 *     struct drs_range range = drs_range(change, table, prefix, from);
 *     while (drs_range_next(&range, &record)) { … range.scan.key … }
 *     drs_range_end(&range);
 */
struct drs_range {
    struct replica_scan scan;
    struct chassis_view prefix;
    struct chassis_arena *arena;
    bool begun;
};
struct drs_range drs_range(struct replica_change *change, const struct replica_table *table,
                           struct chassis_view prefix, struct chassis_view from);
bool drs_range_next(struct drs_range *range, void *ret_record);
void drs_range_end(struct drs_range *range);
/* False if no key begins with `prefix`. */
bool drs_first_key(struct replica_change *change, const struct replica_table *table,
                   struct chassis_view prefix, struct replica_key *ret_key);

/* An entry of `due`. One that waits for a watermark is parked behind all others, in order of builds. */
struct drs_timer {
    struct chassis_view key;
    bool parked;
    int64_t due_ms;
    uint64_t build; /* 0: `rest` names a temporary query that expires, or is empty */
    struct chassis_view rest;
};
struct drs_timer drs_timer_of(struct chassis_view key);
/* The prefix of a build's parked timers. */
struct chassis_view drs_key_parked(struct replica_key *key, uint64_t build);
void drs_park_timer(struct replica_change *change, struct drs_timer timer);
/* Sets or clears the timer of `what`, which begins with the build. A time of 0 does nothing. */
void drs_set_timer(struct replica_change *change, int64_t due_ms, struct chassis_view what,
                   bool set);

#endif
