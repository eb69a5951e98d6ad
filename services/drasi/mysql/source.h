/* One attempt of the source MySQL.
 *
 * Invariants: the feed's offset is a position between two transactions of the binary log, and its
 * index counts the rows behind that. A transaction of which a part is stored is read again from
 * its beginning: queries hold their events meanwhile, and a whole row can be set twice.
 * A table whose changes the log does not show row by row is copied again. Queries see it when the
 * stream has reached that snapshot.
 * Threads: the connector's.
 */
#ifndef DRS_MYSQL_SOURCE_H
#define DRS_MYSQL_SOURCE_H

#include "drasi/connectors/sources/feed.h"
#include "drasi/mysql/connection.h"
#include "drasi/mysql/statement.h"
#include "drasi/mysql/values.h"

/* A table whose changes reach a followed one through foreign keys, which the log does not show. */
struct my_parent {
    struct my_cascade cascade;
    size_t *places; /* of the cascade's columns in its rows; SIZE_MAX: not known */
};

struct my_table {
    const char *label;
    struct my_name name;
    const char *quoted;
    const char *problem; /* not NULL: why it cannot be followed */
    struct my_column *columns;
    size_t n_columns;
    struct my_parent *parents;
    size_t n_parents;
    uint64_t definition; /* a hash of all that */
    uint64_t copied;     /* its snapshot holds what lies before this position; 0: it has none */
    bool touched;        /* by the present transaction */
};

static inline bool my_needs_copy(const struct my_table *t)
{
    return t->copied == 0 && t->problem == NULL;
}

struct my_catalog {
    struct my_table *tables;
    size_t n, n_followed;
};

struct my_source {
    struct drs_connector *connector;
    struct my_connection db;
    const char *database;
    const char *log_name; /* of its files, without their numbers */
    bool ignores_case;    /* in names of tables */
    bool logs_cascades;   /* as MySQL does from 9.6 on */
    struct my_catalog catalog;
    struct drs_feed feed;
    uint64_t file_time_s; /* when the file of the offset was begun; 0: not known yet */
    uint64_t doubted;     /* not 0: the snapshot at this position may lack an XA transaction */
    bool altered;         /* the attempt ends behind the present transaction */
    struct chassis_arena arena;
};

/* catalog.c */
int my_catalog_read(struct my_source *s, struct my_catalog *ret_catalog, struct chassis_error *err);
void my_catalog_fini(struct my_catalog *catalog);
/* Fails if a table cannot be followed, and names the first. */
int my_catalog_require_all(const struct my_catalog *catalog, struct chassis_error *err);

/* describe.c: stores the columns of the tables, for the warnings of queries. */
int my_describe(struct my_source *s, struct chassis_error *err);

/* load.c. Gives the feed the labels of the tables, and its state. */
void my_remember(struct my_source *s);
/* Copies what is missing or was altered. It sets `altered` if that has to be repeated. */
int my_load(struct my_source *s, uint64_t end, struct chassis_error *err);

/* snapshot.c. Leaves the row of the end of the binary log as the connection's present one. */
int my_read_end(struct my_connection *db, uint64_t *ret_position, struct chassis_error *err);
/* Begins a transaction for the tables that need a copy. It sees what the log has before the
 * position, which is at least `least`. It may set `doubted`. */
int my_snapshot(struct my_source *s, uint64_t least, uint64_t *ret_position,
                struct chassis_error *err);

/* rows.c. A row has a cell for each column. Without `after` it is deleted. */
int my_add_row(struct my_source *s, struct my_table *table, const struct my_cell *before,
               const struct my_cell *after, int64_t time_ns, struct chassis_error *err);

/* stream.c. Returns 0 when the source has to begin again, and CHASSIS_OUT_OF_RANGE if the log does
 * not go on at the stored position. */
int my_stream(struct my_source *s, struct chassis_error *err);

#endif
