/* The commands of Drasi's state machine, for replica_write and replica_propose.
 *
 * Invariants: a command that is refused has changed nothing.
 * Threads: any. Ownership: views are borrowed.
 */
#ifndef DRASI_MACHINE_COMMANDS_H
#define DRASI_MACHINE_COMMANDS_H

#include "drasi/indexes/records.h"
#include "replica/store.h"

enum { DRS_ZONES_BYTES_MAX = 1 << 20 };

/* Creates or changes all resources, or none. Their order does not matter.
 * INVALID_ARGUMENT: a query or its middleware is wrong. ALREADY_EXISTS: a query would change.
 * FAILED_PRECONDITION: a needed resource is missing. RESOURCE_EXHAUSTED: too many queries. */
#define DRS_APPLY(FIELD, RECORD, LIST, LOCAL)                                                      \
    LIST(specs, drs_spec, 1, 1000)                                                                 \
    FIELD(upgrade, BOOL, 1, 0)                  /* rebuild those of the queries that exist */      \
    FIELD(zones, BYTES, 3, DRS_ZONES_BYTES_MAX) /* for the builds that need a table of zone.h */
RECORD_DEFINE(drs_apply, 1, "apply command", DRS_APPLY);

/* NOT_FOUND. Without `force`, FAILED_PRECONDITION while others need it, and a resource with
 * `cleanup` is only marked `deleting`. Its connector cleans up and then deletes with `force`. */
#define DRS_DELETE(FIELD, RECORD, LIST, LOCAL)                                                     \
    FIELD(kind, U32, 1, DRS_KIND_REACTION)                                                         \
    FIELD(name, TEXT, 1, DRS_RESOURCE_NAME_MAX)                                                    \
    FIELD(number, U64, 1, 0) /* 0, or only the resource with this number */                        \
    FIELD(force, BOOL, 1, 0)
RECORD_DEFINE(drs_delete, 2, "delete command", DRS_DELETE);

/* One change, or the truncation of a table. From version 8 on, `truncate` with `replace` removes no
 * element: the table's rows are about to come again, so its omissions end. */
#define DRS_WRITE(FIELD, RECORD, LIST, LOCAL)                                                      \
    FIELD(change, BYTES, 1, 0)               /* of drs_change_encode */                            \
    FIELD(truncate, TEXT, 1, DRS_WORD_MAX)   /* instead: the elements with this label go */        \
    FIELD(joined, BOOL, 1, 0)                /* it is in the change set of the change before it */ \
    FIELD(replace, BOOL, 1, 0)               /* properties that are not named are removed */       \
    FIELD(old_id, TEXT, 1, DRS_ID_BYTES_MAX) /* that element goes and hands on its properties */   \
    RECORD(position, drs_position, 1)        /* optional */                                        \
    FIELD(logged_ms, I64, 6, 0)              /* optional: the source logged its set no earlier */  \
    FIELD(kept, BYTES, 6, 0) /* optional: blocks that name the only stored properties to stay */
RECORD_DEFINE(drs_write, 0, "change", DRS_WRITE);

/* A change with a position is dropped unless that is higher than its source's.
 * Without changes, the command only stores `reached` and `state`.
 * NOT_FOUND: no such source. INVALID_ARGUMENT names the first bad change.
 * ABORTED: the source is not at `after`, or in another load. Read its position and go on there. */
#define DRS_CHANGES(FIELD, RECORD, LIST, LOCAL)                                                    \
    FIELD(source, TEXT, 1, DRS_RESOURCE_NAME_MAX)                                                  \
    FIELD(number, U64, 1, 0) /* of the source; 0: a push, FAILED_PRECONDITION unless `pushed` */   \
    LIST(writes, drs_write, 1, DRS_WRITES_MAX)                                                     \
    FIELD(snapshot, BOOL, 1, 0)      /* rows of a load: see drs_load */                            \
    FIELD(mirrors, BOOL, 1, 0)       /* an element that gets too large loses values */             \
    RECORD(after, drs_position, 1)   /* optional: where the command before this one ended */       \
    RECORD(reached, drs_position, 1) /* optional: the source is read up to here */                 \
    FIELD(atomic, BOOL, 1, 0)        /* a change that is left out takes its change set along */    \
    FIELD(state, BYTES, 1, 65536)    /* optional: replaces the connector's state */                \
    FIELD(more, BOOL, 2, 0)       /* queries hold their events until a command comes without it */ \
    LIST(waits, drs_wait, 2, 256) /* all that hold now */                                          \
    LIST(omissions, drs_omission, 2, DRS_OMISSIONS_MAX + 1)                                        \
    FIELD(ordered, BOOL, 6, 0)     /* no later change was logged before a `logged_ms` */           \
    FIELD(uncertain_ms, U32, 6, 0) /* changes may be so much younger than their times */           \
    FIELD(watermark_ms, I64, 6, 0) /* optional: the source's, behind these changes */              \
    FIELD(dated, BOOL, 7, 0)       /* a time in a snapshot is that of the element's last write */  \
    FIELD(resumed_ms, I64, 7, 0)   /* optional: the source's last outage ended then */             \
    FIELD(grace_ms, U32, 7, 0)     /* for so long after that, the timers of the outage wait */
RECORD_DEFINE(drs_changes, 3, "changes command", DRS_CHANGES);
/* Its result: the indexes of the changes that were left out, as their elements would pass 64 KiB. */
#define DRS_CHANGED(FIELD, RECORD, LIST, LOCAL) LIST(too_large, replica_counter, 1, 0)
RECORD_DEFINE(drs_changed, 9, "result of changes", DRS_CHANGED);

/* A load is BEGIN, then changes with `snapshot` at the load's position, then END.
 * Such changes replace elements and leave the source's position alone.
 * Queries hold their events from BEGIN until the elements that it did not bring are removed.
 * One table needs neither BEGIN nor END: send a truncation, then its rows, with `snapshot`. */
enum drs_load_phase {
    DRS_LOAD_BEGIN,   /* ABORTED unless position.load is above the stored one */
    DRS_LOAD_END,     /* removes the elements that it did not bring; ABORTED for another load */
    DRS_LOAD_REQUEST, /* a person asks for it: clears `loaded` and raises `generation` */
    DRS_LOAD_BACKLOG, /* no load: old changes follow, so watermarks are requested; since version 7 */
};
#define DRS_LOAD(FIELD, RECORD, LIST, LOCAL)                                                       \
    FIELD(source, TEXT, 1, DRS_RESOURCE_NAME_MAX)                                                  \
    FIELD(number, U64, 1, 0) /* of the source, or 0 */                                             \
    FIELD(phase, U32, 1, DRS_LOAD_BACKLOG)                                                         \
    RECORD(position, drs_position, 1)                                                              \
    FIELD(state, BYTES, 1, 65536) /* optional */                                                   \
    FIELD(more, BOOL, 2, 0)       /* both as in drs_changes */                                     \
    LIST(waits, drs_wait, 2, 256)
RECORD_DEFINE(drs_load, 4, "load command", DRS_LOAD);

/* One bounded step of a long task: a bootstrap, an index, a large deletion. */
#define DRS_WALK(FIELD, RECORD, LIST, LOCAL)                                                       \
    FIELD(limit, U32, 1, 2000) /* elements; 0: the most */                                         \
    FIELD(frees, BOOL, 1, 0)   /* only a task that makes room; a full store takes that */
RECORD_DEFINE(drs_walk, 5, "walk command", DRS_WALK);

/* Runs the timers that are due, and compares the checksum of events with the leader's. */
#define DRS_TICK(FIELD, RECORD, LIST, LOCAL)                                                       \
    FIELD(events, U64, 1, 0)                                                                       \
    FIELD(checksum, U32, 1, 0)                                                                     \
    FIELD(store_size, U64, 1, 0) /* in bytes. The leader proposes a tick when its own differs. */  \
    FIELD(resumed, BOOL, 6, 0)   /* the leader is new, or has stood still */
RECORD_DEFINE(drs_tick, 6, "tick command", DRS_TICK);

/* Entries of reactions or queries that are gone are ignored. */
#define DRS_DELIVERED(FIELD, RECORD, LIST, LOCAL) LIST(deliveries, drs_delivery, 1, 0)
RECORD_DEFINE(drs_delivered, 7, "delivered command", DRS_DELIVERED);

/* The state of a source or reaction, so that every node can tell it. NOT_FOUND. */
#define DRS_REPORT(FIELD, RECORD, LIST, LOCAL)                                                     \
    FIELD(kind, U32, 1, DRS_KIND_REACTION)                                                         \
    FIELD(name, TEXT, 1, DRS_RESOURCE_NAME_MAX)                                                    \
    FIELD(generation, U64, 1, 0) /* 0, or it is ignored for another generation */                  \
    FIELD(state, U32, 1, DRS_STATE_FAILING)                                                        \
    FIELD(error, BYTES, 1, 4096)                                                                   \
    FIELD(warnings, BYTES, 1, 4096)
RECORD_DEFINE(drs_report, 8, "report command", DRS_REPORT);

/* The tables of a source, for the warnings of its queries. NOT_FOUND. */
#define DRS_DESCRIBE(FIELD, RECORD, LIST, LOCAL)                                                   \
    FIELD(source, TEXT, 2, DRS_RESOURCE_NAME_MAX)                                                  \
    FIELD(number, U64, 2, 0)                                                                       \
    FIELD(generation, U64, 2, 0) /* it is ignored for another generation */                        \
    RECORD(description, drs_description, 2)
RECORD_DEFINE(drs_describe, 10, "describe command", DRS_DESCRIBE);

#endif
