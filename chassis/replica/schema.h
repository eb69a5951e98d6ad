/* What a replicated service is made of: tables, histories and commands.
 *
 * Invariants: numbers of tables and identifiers of records are never changed or reused.
 * Nor is the `keep` of a history changed: all nodes must drop the same rows.
 * The identifiers 63, 128 and 129 are the kit's.
 * Threads: the transaction's. Nothing here knows a clock or the network.
 */
#ifndef CHASSIS_REPLICA_SCHEMA_H
#define CHASSIS_REPLICA_SCHEMA_H

#include "replica/store.h"

/* From this cluster level on a refusal takes back the command's writes. Earlier builds kept them. */
enum { REPLICA_LEVEL_UNDO = 2 };
enum { REPLICA_TABLES_MAX = 31, REPLICA_HISTORIES_MAX = 8, REPLICA_PARTS_MAX = 16 };

struct replica_command {
    const struct record_layout *layout;
    /* Pure. Returns replica_change_reply, replica_change_refuse, or 0 if it has no result. */
    int (*apply)(struct replica_change *change, const void *command);
    const struct record_layout *result;
    /* Whether the command frees space in a nearly full store. NULL = it does not. */
    enum chassis_frees (*frees)(const void *command);
    bool idempotent;      /* it may run twice, so the caller's request id is not recorded */
    bool reply_on_worker; /* the reply may block, and it sees the change in the store */
    bool quick;           /* `apply` takes microseconds, and may run on another thread */
};

struct replica_feed;
struct replica_feed_group;
struct replica_feed_batch;
/* A table of changes, keyed by position. It can be watched and is published as events. */
struct replica_history {
    const struct replica_table *table;
    uint64_t keep;      /* the newest rows that stay; 0: the service compacts it */
    const char *floor;  /* if it does: the counter with the greatest revision compacted */
    const char *logger; /* NULL: the service's name */
    /* Adds the row's events for this group. NULL = every row, as a struct replica_row. */
    int (*event)(struct replica_feed_group *group, struct replica_position at,
                 struct chassis_view key, struct chassis_view value,
                 struct replica_feed_batch *batch, struct chassis_error *err);
    /* Optional, so that a row costs nothing for groups that do not want it. A filter is
     * `filter_options` bytes and a prefix. This calls replica_feed_subject for each name of the row,
     * and `event` need then only be called for the groups whose prefix begins one of them. */
    int (*subjects)(struct replica_feed *feed, struct chassis_txn *txn, struct chassis_view key,
                    struct chassis_view value, struct chassis_error *err);
    size_t filter_options;
    /* Optional: fill a batch that replaces all that a watcher knows. */
    int (*snapshot)(struct replica_feed *feed, struct replica_feed_group *group,
                    struct replica_feed_batch *batch, struct chassis_error *err);
};
struct replica_row {
    const struct replica_history *history;
    struct replica_position at;
    const void *record;
};

struct replica_schema {
    const char *name; /* [a-z_]+: the program, and the prefix of its keys, metrics and loggers */
    const struct replica_table *tables[REPLICA_TABLES_MAX + 1];
    const struct replica_table *meta; /* the one of them that holds the counters */
    const struct replica_history *histories[REPLICA_HISTORIES_MAX + 1];
    /* A list for each part of the service. Each list ends with {0}. */
    const struct replica_command *commands[REPLICA_PARTS_MAX + 1];
    uint32_t version; /* only needed for a version that adds no field to a table or command */
    /* No command is refused after a write, so the kit need not keep what writes replace. For caches
     * in `data`, which the kit could not take back, or for speed. */
    bool checks_first;
    void *data; /* optional, for caches of this node: apply functions get it as change->data */
    const char
        *deletion; /* optional: the command that errors about a full disk name to operators */
};

/* The kit's own command: it sets the counter of the last revision that was published. */
RECORD_DEFINE(replica_published, 63, "published command", REPLICA_COUNTER);
#define REPLICA_COUNTER_PUBLISHED "published"
/* Where the revision went at the last restore or recovery. No floor is below it. */
#define REPLICA_COUNTER_JUMP "revision jump"

/* The newest cluster version that the program understands. Asserts that the schema is consistent. */
uint32_t replica_schema_version(const struct replica_schema *schema);
/* Returns the number of tables. */
unsigned replica_schema_names(const struct replica_schema *schema,
                              const char *ret_names[REPLICA_TABLES_MAX]);
/* NULL if there is none. */
const struct replica_command *replica_schema_command(const struct replica_schema *schema,
                                                     uint8_t id);
/* Apply one encoded command. After CHASSIS_BAD_VERSION the node must not go on. */
int replica_apply(const struct replica_schema *schema, struct chassis_txn *txn,
                  const struct chassis_entry *entry, struct chassis_buf *ret_result);
/* Read every record and call `fault` for each damaged one. `name` is the store's, for the text. */
int replica_verify(const struct replica_schema *schema, struct chassis_store *store,
                   const char *name, void (*fault)(const char *text, void *data), void *data,
                   struct chassis_error *err);

/* Add a row at the next position of this command, and drop the oldest beyond `keep`. */
void replica_history_append(struct replica_change *change, const struct replica_history *history,
                            const void *record);
/* The highest revision whose rows may have been dropped. */
int replica_history_floor(const struct replica_schema *schema,
                          const struct replica_history *history, struct chassis_txn *txn,
                          uint64_t *ret_floor, struct chassis_error *err);
/* Call `each` for the rows of all histories in order. It returns 0, 1 to stop, or an error. */
int replica_history_each(const struct replica_schema *schema, struct chassis_txn *txn,
                         struct replica_position from,
                         int (*each)(const struct replica_row *row, void *data), void *data,
                         struct chassis_error *err);

#endif
