/* One attempt of the source MySQL.
 *
 * Invariants: the feed's offset is a position between two transactions of the binary log, and its
 * index counts the rows behind that. A transaction of which a part is stored is read again from
 * its beginning: queries hold their events meanwhile, and a whole row can be set twice.
 * A table whose changes the log does not show row by row is copied again. Queries see it when the
 * stream has reached that snapshot. A snapshot of MySQL has no exact position, only two bounds. The
 * log is read from the first, and queries see the table at the second.
 * Threads: the connector's.
 */
#ifndef DRS_MYSQL_SOURCE_H
#define DRS_MYSQL_SOURCE_H

#include "drasi/connectors/sources/watermark.h"
#include "drasi/mysql/connection.h"
#include "drasi/mysql/row_index.h"
#include "drasi/mysql/statement.h"
#include "drasi/mysql/values.h"

/* A foreign key by which changes reach a followed table: its own, or one between other tables on
 * the way. The log does not show what it changes. */
struct my_parent {
    struct my_cascade cascade;
    struct my_name child;
    struct my_table *parent_table, *child_table; /* NULL if that is not followed */
    bool versioned;                              /* the parent is */
    struct my_column *columns;                   /* the cascade's */
    size_t *places;                              /* of those in the parent's rows, or SIZE_MAX */
    /* Of an own key. */
    bool comparable;
    size_t *child_places; /* valid if it is comparable */
};

struct my_table {
    const char *label;
    struct my_name name;
    const char *quoted;
    const char *problem; /* not NULL: why it cannot be followed */
    struct my_column *columns;
    size_t n_columns;
    struct my_parent *parents; /* its own keys come first */
    size_t n_parents, n_own;
    bool is_parent;      /* of a followed table, maybe through others */
    uint64_t definition; /* a hash of all that */

    uint64_t copied;     /* its snapshot holds what lies before this position; 0: it has none */
    uint64_t consistent; /* and nothing from this one on */
    bool doubted;        /* it may lack changes: it is followed, and copied again before long */
    bool touched;        /* by the present transaction */

    enum { MY_INDEX_NONE, MY_INDEX_READY, MY_INDEX_TOO_LARGE } index_state;
    struct my_row_index index;
    bool incomplete; /* the index lacks rows or values that could not be read */
};

static inline bool my_needs_copy(const struct my_table *t)
{
    return t->copied == 0 && t->problem == NULL;
}

struct my_catalog {
    struct my_table *tables;
    size_t n, n_followed;
};

/* What a replica has applied without logging it. */
struct my_replication {
    bool running;
    uint64_t position; /* if it is not: a hash of where it has stopped; 0: nowhere */
};

/* What outlives an attempt. Copies of tables that only may have changed get a tenth of the time. */
struct my_doubts {
    bool copying;          /* the next copy is one of them */
    uint64_t next_copy_ms; /* no other begins earlier */
    bool statements;       /* the log has had a write that is a statement */
};

/* The character sets that were needed so far. They outlive an attempt too. */
struct my_charsets {
    struct my_charset *first;
    struct chassis_arena arena;
};

struct my_source {
    struct drs_connector *connector;
    struct my_connection db;
    const char *database;
    const char *log_name;  /* of its files, without their numbers */
    bool ignores_case;     /* in names of tables */
    bool logs_cascades;    /* as MySQL does from 9.6 on */
    bool logs_replication; /* else `monitor` polls for changes of `replication` */
    struct my_replication replication;
    struct my_connection monitor;
    uint64_t polled_ms;
    uint64_t reopen_ms; /* `monitor` has failed, and is not opened before this time */
    uint64_t end;       /* of the log, when a watermark was asked for; 0: not known yet */
    uint64_t asked_ms, lag_poll_ms; /* when that was, and when a replica's lag is read next */
    const char *lag_advice;         /* why that lag is not known, or NULL */
    struct my_catalog catalog;
    struct my_charsets *charsets;
    struct drs_feed feed;
    struct my_doubts *doubts;
    uint64_t file_time_s; /* when the file of the offset was begun; 0: not known yet */
    uint64_t consistent;  /* not 0: the stream has yet to reach this bound of a snapshot */
    bool repeats;         /* a part of the present transaction is stored already */
    bool altered;         /* the attempt ends behind the present transaction */
    bool crashed;         /* the server has, and that is why the position is lost */
    struct chassis_arena arena;
};

/* Else its snapshot has the present transaction already, or it has none. */
static inline bool my_is_current(const struct my_source *s, const struct my_table *t)
{
    return t->copied != 0 && s->feed.read.offset >= t->copied;
}

/* source.c. Sets the warnings about the server's tables and sessions. */
void my_advise(struct my_source *s);

/* catalog.c */
int my_catalog_read(struct my_source *s, struct my_catalog *ret_catalog, struct chassis_error *err);
void my_catalog_fini(struct my_catalog *catalog);
/* Fails if a table cannot be followed, and names the first. */
int my_catalog_require_all(const struct my_catalog *catalog, struct chassis_error *err);

bool my_is_named(const struct my_source *s, struct my_name name, struct chassis_view schema,
                 struct chassis_view table);
int my_read_definition(struct my_source *s, struct my_name name, const char **ret_sql,
                       struct chassis_error *err);
/* Fills it from the present row of SHOW FULL COLUMNS. False if its values cannot be read. */
bool my_shown_column(struct my_source *s, struct my_column *column);
void my_mix(uint64_t *hash, const char *text);

/* foreign_keys.c. The first gives a table its `parents`, the second links those when all are read. */
int my_read_parents(struct my_source *s, struct my_table *t, struct my_definition definition,
                    struct chassis_error *err);
void my_link_tables(const struct my_source *s, struct my_catalog *catalog);
/* Why no cascade by this key can be applied to the stored rows, or NULL. */
const char *my_cascade_obstacle(const struct my_table *t, const struct my_parent *p,
                                struct chassis_arena *arena);

/* cascade.c. A deletion or update in the log. */
struct my_row_event {
    struct chassis_view schema, table;
    const struct my_cell *before, *after; /* neither if the rows cannot be read */
    size_t n;
    int64_t time_ns;
    bool prepared; /* it may never commit, so the tables are only touched */
};
/* Adds what foreign keys change because of it, or has their tables copied again. */
int my_cascade(struct my_source *s, const struct my_row_event *event, struct chassis_error *err);
/* Keeps the table's index up to date with a change that was made of `cells`. */
void my_index_change(struct my_source *s, struct my_table *t, const struct drs_feed_change *change,
                     const struct my_cell *cells, struct chassis_arena *arena);

/* monitor.c: the second connection. If it fails, the stream goes on and timers wait. */
bool my_monitor_open(struct my_source *s);
extern const struct drs_log_ops my_log_ops; /* their data is the source */

/* replication.c */
int my_replication_read(struct my_connection *db, struct my_replication *ret_replication,
                        struct chassis_error *err);
/* How far the server is behind its primaries: 0 if it has none, UINT64_MAX while it does not follow. */
int my_replication_read_lag(struct my_source *s, uint64_t *ret_ms, struct chassis_error *err);
/* The end of the feed's origin. */
const char *my_replication_origin(struct my_source *s);
/* Fails while the server replicates without logging. */
int my_require_logged(const struct my_source *s, struct chassis_error *err);
/* Call it often. It sets `altered` when the state of replication has changed. */
void my_replication_poll(struct my_source *s);

/* texts.c. The first gives a column its `charset`, if it needs one. */
int my_read_charset(struct my_source *s, struct my_column *column, struct chassis_error *err);
int my_read_members(struct my_source *s, const struct my_table *t, struct my_column *column,
                    struct chassis_error *err);
/* Of what those two have found. It is 0 where release 0.5.0 read the same texts, so that an upgrade
 * copies only the other tables. */
uint64_t my_texts_hash(const struct my_column *column);

/* describe.c: stores the columns of the tables, for the warnings of queries. */
int my_describe(struct my_source *s, struct chassis_error *err);

/* load.c. Gives the feed the labels of the tables, and its state. */
void my_remember(struct my_source *s);
/* Has the table copied again after the present transaction, if it is current. */
int my_set_altered(struct my_source *s, struct my_table *t, const char *why,
                   struct chassis_error *err);
/* Copies what is missing or was altered. It sets `altered` if that has to be repeated. */
int my_load(struct my_source *s, uint64_t end, struct chassis_error *err);

/* snapshot.c. Leaves the row of the end of the binary log as the connection's present one. */
int my_read_end(struct my_connection *db, uint64_t *ret_position, struct chassis_error *err);
struct my_snapshot {
    uint64_t from, to; /* it has all of the log before the first, and nothing from the second on */
    bool doubted;      /* it may lack an XA transaction */
};
/* Begins a transaction for the tables that need a copy. `from` is at least `least`. */
int my_snapshot(struct my_source *s, uint64_t least, struct my_snapshot *ret_snapshot,
                struct chassis_error *err);

/* rows.c. A row has a cell for each column. Without `after` it is deleted. */
int my_add_row(struct my_source *s, struct my_table *table, const struct my_cell *before,
               const struct my_cell *after, int64_t time_ns, struct chassis_error *err);

/* stream.c. Returns 0 when the source has to begin again, and CHASSIS_OUT_OF_RANGE if the log does
 * not go on at the stored position. */
int my_stream(struct my_source *s, struct chassis_error *err);

#endif
