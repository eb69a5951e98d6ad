/* What an engine implements: lib/draft/sql-NAME.so exports SQL_ENGINE_SYMBOL.
 *
 * A service links the chassis statically and may meet the engines of a later release. So any change
 * to this file needs a new number in the symbol, and the engines keep exporting the old one. A service
 * also takes an engine of number 3, and then does without what is new in number 4.
 *
 * Invariants: `err` gets the database's own text, never a password. CHASSIS_UNAVAILABLE means that
 * the statement had no effect, CHASSIS_OUTCOME_UNKNOWN that the connection was lost after it was sent,
 * or that no standby has confirmed it.
 * An engine gets no value of the type CHASSIS_SQL_ITEMS.
 * Threads: a connection is used by one thread at a time.
 */
#ifndef CHASSIS_SQL_ENGINE_H
#define CHASSIS_SQL_ENGINE_H

#include <chassis/sql.h>

#define SQL_ENGINE_SYMBOL   "chassis_sql_engine_4"
#define SQL_ENGINE_SYMBOL_3 "chassis_sql_engine_3"

struct sql_connection;

enum sql_connection_state {
    SQL_CONNECTING,
    SQL_IDLE,
    SQL_IN_TRANSACTION,
    SQL_BROKEN, /* it can only be closed */
};

struct sql_limit {
    /* The milliseconds to wait before asking again, or the status with which to give up. */
    int (*check)(struct sql_limit *limit);
    bool abandon; /* giving up breaks the connection and sends no request to cancel */
};

/* Takes a result, and copies it. A status other than 0 ends the statement. */
struct sql_rows {
    int (*column)(struct sql_rows *rows, const char *name);
    int (*cell)(struct sql_rows *rows, struct chassis_sql_value value);
    uint64_t changed;
};

/* Also takes a row at once, which saves two copies of each cell. */
struct sql_whole_rows {
    struct sql_rows rows;
    /* Returns room for `n` cells. The engine fills it, and calls `keep`, which copies their texts. */
    struct chassis_sql_value *(*place)(struct sql_whole_rows *rows, size_t n);
    int (*keep)(struct sql_whole_rows *rows, size_t n);
};

struct sql_address {
    const char *url;
    const char *password; /* NULL = as the URL says */
    const char *service;
};

struct sql_engine {
    const char *name;
    bool remote; /* it has a server; if not, it has one writer */

    /* Does not block. CHASSIS_CONFIG: the URL is wrong. */
    int (*open)(const struct sql_address *address, struct sql_connection **ret_connection,
                struct chassis_error *err);
    /* Waits while SQL_CONNECTING. After the limit a later call may go on waiting.
     * CHASSIS_UNAVAILABLE: another attempt may succeed. */
    int (*connect)(struct sql_connection *connection, struct sql_limit *limit,
                   struct chassis_error *err);
    void (*close)(struct sql_connection *connection);
    enum sql_connection_state (*state)(struct sql_connection *connection);

    int (*execute)(struct sql_connection *connection, const struct chassis_sql_query *query,
                   struct sql_limit *limit, struct sql_rows *rows, struct chassis_error *err);
    /* Any number of statements without values. `rows` may be NULL. After a failure `ret_offset` is
     * the byte of the mistake, or SIZE_MAX. */
    int (*script)(struct sql_connection *connection, const char *text, struct sql_limit *limit,
                  struct sql_rows *rows, size_t *ret_offset, struct chassis_error *err);

    /* One lock among all processes. CHASSIS_BUSY: another connection has it. The connection does
     * nothing else until `unlock`. A server may take it away after `hold_ms`; 0 = never. */
    int (*lock)(struct sql_connection *connection, uint32_t key, uint32_t hold_ms,
                struct sql_limit *limit, struct chassis_error *err);
    void (*unlock)(struct sql_connection *connection, struct sql_limit *limit);

    const char *begin;
    const char *find_table; /* returns a row if the table $1 exists */
    const char *begin_migration;
    const char *check_migration; /* before COMMIT; its rows name tables with broken references */
    const char *end_migration;   /* after the transaction; this and the last may be NULL */

    /* What follows is new in number 2. */

    /* Returns a column whose type changes values, and advice; or no row. */
    const char *find_doubtful_column;
    /* Right after `query` has failed, or COMMIT if that is NULL: the constraint that was violated, if
     * any. `ret_violation` is zeroed. */
    void (*violation)(struct sql_connection *connection, const struct chassis_sql_query *query,
                      struct sql_limit *limit, struct chassis_sql_violation *ret_violation);

    /* The next five are for an engine that is `remote`. */

    /* Whether other clients get the server's connection after each transaction. */
    bool (*is_pooled)(struct sql_connection *connection);
    /* With a number of milliseconds after them, these set a limit for the present transaction. */
    const char *set_idle_timeout, *set_lock_timeout;
    const char *reset_session; /* takes back what statements have set for the connection */
    /* Returns at most one row about what this service waits for: 1 for a lock or 0 for a standby,
     * the server's process that is at fault, and a text that stays the same while the cause does. */
    const char *find_stall;

    /* New in number 3, for an engine that is not `remote`. Its `execute` also takes NULL for `limit`
     * and `rows`. */

    /* Whether COMMIT would fail for a foreign key. */
    bool (*violates_deferred_key)(struct sql_connection *connection);

    /* New in number 4. As `execute`. May be NULL. */
    int (*execute_whole)(struct sql_connection *connection, const struct chassis_sql_query *query,
                         struct sql_limit *limit, struct sql_whole_rows *rows,
                         struct chassis_error *err);
};

/* A service that was built with an earlier number reads only the members that it knows. */
#define SQL_ENGINE_EXPORT_AS(symbol)                                                               \
    extern const struct sql_engine symbol                                                          \
        __attribute__((visibility("default"), alias(SQL_ENGINE_SYMBOL)))

#endif
