/* A connection to MySQL or MariaDB. Its calls block, and end when the connector is stopped.
 *
 * Invariants: no call waits in silence for longer than drasi.sources.timeout.
 * Threads: the connector's. Ownership: a row or an event lives until the next call.
 */
#ifndef DRS_MYSQL_CONNECTION_H
#define DRS_MYSQL_CONNECTION_H

#include "drasi/connectors/connector.h"

enum my_error {
    MY_SCHEMA_DENIED = 1044,
    MY_NO_SCHEMA = 1049,
    MY_SYNTAX = 1064,
    MY_TABLE_DENIED = 1142,
    MY_COLUMN_DENIED = 1143,
    MY_NO_TABLE = 1146,
    MY_PRIVILEGE_DENIED = 1227,
    MY_LOG_UNREADABLE = 1236,
    MY_TABLE_CHANGED = 1412,
};

/* Zeroed, it can be closed. */
struct my_connection {
    struct drs_connector *connector;
    bool is_mariadb;
    unsigned long version; /* 80400 is 8.4.0 */
    unsigned error;        /* the server's number for why it refused the last call, or 0 */
    /* Optional. It runs whenever a call has to wait for the server, and after each wake-up. */
    int (*before_waiting)(void *data, struct chassis_error *err);
    void *data;

    struct st_mysql *mysql;
    struct st_mysql_res *result;
    bool streaming; /* the server may still be sending */
    char **row;
    unsigned long *lengths;
    struct chassis_error interruption;
    int socket_error; /* the library would report EINPROGRESS for any */
};

/* Where the connector's properties say. */
int my_open(struct my_connection *db, struct drs_connector *c, struct chassis_error *err);
void my_close(struct my_connection *db);

/* One statement. Names in it must come from my_quote. */
int my_run(struct my_connection *db, struct chassis_error *err, const char *format, ...)
    CHASSIS_PRINTF(3, 4);
/* The same, but its rows are fetched as they come. All must be read. */
int my_scan(struct my_connection *db, const char *sql, struct chassis_error *err);
/* Goes to the next row and returns 1, or 0 at the end. It fails only in a scan. */
int my_next(struct my_connection *db, struct chassis_error *err);
/* It has no data for null, and outside the row. */
struct chassis_view my_field(const struct my_connection *db, size_t column);
/* "" for those. */
const char *my_text(const struct my_connection *db, size_t column);

/* Whether the last call failed because a table is not there; or that, or the user may not see it. */
static inline bool my_is_missing(const struct my_connection *db)
{
    return db->error == MY_NO_TABLE || db->error == MY_NO_SCHEMA;
}
static inline bool my_is_hidden(const struct my_connection *db)
{
    return my_is_missing(db) || db->error == MY_TABLE_DENIED || db->error == MY_SCHEMA_DENIED ||
           db->error == MY_COLUMN_DENIED;
}

/* From here on the connection gives only events. */
int my_dump(struct my_connection *db, const char *file, uint32_t offset, uint32_t server_id,
            struct chassis_error *err);
int my_dump_next(struct my_connection *db, struct chassis_view *ret_event,
                 struct chassis_error *err);

#endif
