/* One attempt of the source PostgreSQL.
 *
 * Invariants: an LSN is stored before the server hears of it. So a slot that is ahead of the stored
 * LSN has lost changes, and the source loads again.
 * Queries see a change only after the catalog was found unaltered behind it. They see a copied
 * table only when the stream of the others has reached its snapshot.
 * Threads: the connector's.
 */
#ifndef DRS_POSTGRES_SOURCE_H
#define DRS_POSTGRES_SOURCE_H

#include "drasi/postgres/connection.h"
#include "drasi/postgres/pgoutput.h"
#include "drasi/connectors/sources/feed.h"

enum { PG_KEY_MAX = 32 };

struct pg_column {
    struct pg_attribute declared; /* the name ends with a NUL */
    struct pg_type type;
};

/* What tells whether the rows of a table have changed without being sent. */
struct pg_marks {
    uint64_t definition; /* its columns, key, partitions and publication; 0: it is not followed */
    uint64_t file;       /* a rewrite, TRUNCATE and SET LOGGED give it another */
    uint64_t columns;    /* any change of a column, also of its default or rights */
};

struct pg_table {
    uint32_t oid;
    const char *label;
    const char *name;    /* without its schema */
    const char *problem; /* not NULL: why it cannot be followed */
    const char *from;    /* as it stands in a statement */
    const char *filter;  /* of the publication */
    const char *oids;    /* its own and those of its partitions, each behind a comma */
    struct pg_column *columns;
    size_t n_columns;
    size_t key[PG_KEY_MAX], n_key; /* indexes of columns */
    bool published;
    bool listed; /* the publication names it, so it cannot be made unlogged */
    struct pg_marks marks;
    uint64_t fingerprint; /* in place of the marks, while the cluster has version 1 */
    uint64_t copied_lsn;  /* its snapshot holds what committed before; 0 = it has none */
    uint64_t whole_from;  /* before this LSN, it is ahead of the stream */
    bool rewritten;       /* it has got another file since the catalog was read */
    bool described;       /* the stream has described it as the catalog does */
    bool altered;         /* since the catalog was read */
};

struct pg_catalog {
    struct pg_table *tables;
    size_t n;
    size_t n_followed;  /* without a problem */
    size_t n_published; /* other tables too */
    bool has_publication, publishes_generated;
};

struct pg_source {
    struct drs_connector *connector;
    struct pg_connection sql, replication;
    struct pg_names names;
    const char *publication;
    bool may_publish; /* the publication is the source's own, and is still to be written */
    struct pg_catalog catalog;
    struct drs_feed feed;
    bool altered;            /* a table is; the attempt ends behind the present transaction */
    uint32_t xid;            /* of the newest transaction in the stream, or 0 */
    uint32_t watched_xid;    /* pg_watch has waited for it */
    char digest[64];         /* of the catalog's rows, when the tables were last compared */
    uint64_t pause_until_ns; /* before that, changes wait for others */
    struct chassis_arena arena;
};

struct pg_slot {
    bool exists, lost, foreign; /* foreign: of another database */
    int64_t pid;                /* of who uses it */
    uint64_t confirmed_lsn;
};

/* source.c: warns of settings of the server. A reload can change them at any time. */
int pg_advise(struct pg_source *s, struct chassis_error *err);

/* catalog.c */
int pg_catalog_read(struct pg_source *s, struct chassis_arena *arena,
                    struct pg_catalog *ret_catalog, struct chassis_error *err);
/* Fails if a table cannot be followed, and names the first. */
int pg_catalog_require_all(const struct pg_catalog *catalog, struct chassis_error *err);

/* publication.c: makes the source's own publication fit the tables, and reads the catalog anew. */
int pg_publish(struct pg_source *s, struct chassis_error *err);

/* watch.c. Gives the feed the labels of the tables, and their marks as its state. */
void pg_remember(struct pg_source *s);
/* Gives the tables that are as they were their stored LSNs, and returns their number.
 * It returns 0 if a stored table is no longer wanted. */
size_t pg_recall(struct pg_source *s);
/* The table has to be copied again. Its queries hold their events until then. */
void pg_set_altered(struct pg_source *s, struct pg_table *table);
/* What was read of the table is newer than the stream. Its queries wait until it gets there. */
int pg_hold_until_now(struct pg_source *s, struct pg_table *table, struct chassis_error *err);
/* Reads the catalog, and finds the tables that were altered. */
int pg_compare(struct pg_source *s, struct chassis_error *err);
/* After pg_watch_prepare, pg_watch does the same if one cheap statement finds a reason. */
int pg_watch_prepare(struct pg_source *s, struct chassis_error *err);
int pg_watch(struct pg_source *s, struct chassis_error *err);

/* load.c: copies what is missing or was altered. `server_lsn` is the end of the WAL. */
int pg_load(struct pg_source *s, const struct pg_slot *slot, uint64_t server_lsn,
            struct chassis_error *err);
int pg_drop_slot(struct pg_source *s, struct chassis_error *err);

/* describe.c: stores the columns of the tables, for the warnings of queries. */
int pg_describe(struct pg_source *s, struct chassis_error *err);

/* rows.c */
int pg_add_row(struct pg_source *s, struct pg_table *table, const struct pg_message *m,
               struct chassis_arena *arena, struct chassis_error *err);

/* stream.c: follows the started replication. Returns 0 when the source has to begin anew. */
int pg_stream(struct pg_source *s, struct chassis_error *err);

#endif
