/* Debezium's change events in JSON, with or without their schema, also as CloudEvents.
 *
 * Invariants: any input is safe. Threads: any.
 * Ownership: results borrow from the input and from the arena, which has no limit.
 */
#ifndef DRS_SOURCES_ENVELOPE_H
#define DRS_SOURCES_ENVELOPE_H

#include "drasi/connectors/sources/feed.h"

/* Those that stand for `op` and for members of `source` in a CloudEvent. */
#define DRS_ENVELOPE_ATTRIBUTES                                                                    \
    "iodebeziumop", "iodebeziumconnector", "iodebeziumdb", "iodebeziumschema", "iodebeziumtable",  \
        "iodebeziumtsms", "iodebeziumsnapshot"

struct drs_envelope {
    const char *topic; /* NULL on a stream of Catalyst */
    struct chassis_view key, value;
    struct drs_map attributes;
    int64_t time_ns; /* counts if the event has none */
};

/* Where a row stands in the snapshot of its table. Incremental snapshots have no marks. */
enum drs_snapshot_mark {
    DRS_SNAPSHOT_NONE,
    DRS_SNAPSHOT_FIRST,
    DRS_SNAPSHOT_MIDDLE,
    DRS_SNAPSHOT_LAST
};

/* Where a streamed change stands in the log of PostgreSQL, MySQL or MariaDB. */
struct drs_log_position {
    uint64_t log;         /* a hash of connector, server and table; 0: there is no position */
    uint64_t commit;      /* PostgreSQL: the LSN of the commit before its own */
    uint64_t transaction; /* PostgreSQL: its id. The log of MySQL does not interleave them */
    uint64_t change;      /* its own LSN, or its file and offset */
    uint64_t gtid;        /* MySQL: its number, or 0 */
    uint64_t time_ms;
};

struct drs_envelope_facts {
    struct chassis_view connector, database;
    struct drs_log_position position;
    int64_t heartbeat_ms;  /* when a heartbeat was sent, or 0 */
    const char *cascading; /* the label of a table that gets a cascading foreign key, or NULL */
    enum drs_snapshot_mark snapshot;
    bool is_outermost; /* the mark is that of the first or last row of all tables */
    bool tombstone;
    bool by_message_key;          /* the id is made of the topic and the message's key */
    bool routed;                  /* of a snapshot's row: its topic may have other tables too */
    bool is_read;                 /* a row of a snapshot, also of an incremental one */
    struct drs_map before, after; /* as they were sent, or empty */
    struct drs_map key;     /* the fields of the message's key if that gives the id, or empty */
    struct drs_map schemas; /* of the columns, or empty */
    struct chassis_view *unreadable; /* the columns that are null for that reason */
    size_t n_unreadable;
    struct chassis_view *unsent; /* those that are null because a new row came without them */
    size_t n_unsent;
};

/* `properties` are those of the source. False for an event that changes no row, such as a
 * heartbeat. One that cannot be read gives a change with a problem. */
bool drs_envelope_read(const struct drs_envelope *envelope, struct drs_value properties,
                       struct chassis_arena *arena, struct drs_feed_change *ret_change,
                       struct drs_envelope_facts *ret_facts);

/* --- envelope_types.c --- */

struct drs_typing {
    bool long_times; /* a time is a duration, as in MySQL */
    struct chassis_arena *arena;
};
/* Gives a value the type that its schema of Kafka Connect names. False if it does not fit. */
bool drs_envelope_type(const struct drs_typing *typing, struct drs_value schema,
                       struct drs_value *value);
/* Debezium sends this for a large value that an update has not changed. */
bool drs_envelope_is_unavailable(struct drs_value value);
/* Null, or what Debezium puts into `before` for a column that is NOT NULL and was not logged. No large
 * value looks like that. */
bool drs_envelope_is_filler(struct drs_value value);

#endif
