/* The engine sql-sqlite.so. */
#include <errno.h>
#include <fcntl.h>
#include <math.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include <sqlite3.h>

#include "base/array.h"
#include "base/view.h"
#include "sql/engine.h"
#include "sql/engines/prepared.h"
#include "sql/engines/sqlite_constraints.h"
#include "sql/times.h"

enum { CHECK_EVERY_STEPS = 10000, BUSY_PAUSE_MAX_MS = 10, CELLS_AT_ONCE = 8 };
enum { SEARCH_STEPS_MAX = 1000000 }; /* for a broken reference: about 100,000 references, 30 ms */

struct sql_connection {
    sqlite3 *db; /* NULL until it is connected */
    struct chassis_buf path;
    bool broken;
    int lock_fd; /* -1 = it holds no lock */
    struct chassis_table prepared;
    struct sql_limit *limit; /* of the present statement */
    int gave_up;             /* the limit's status */
    int failed_code;         /* of the last failure: SQLite's extended code, and its text */
    char failed_text[512];
};

static bool is_memory(const struct sql_connection *c)
{
    return chassis_view_is(chassis_buf_view(&c->path), ":memory:");
}

static int on_progress(void *data)
{
    struct sql_connection *c = data;
    int rc = c->limit != NULL ? c->limit->check(c->limit) : 0;
    c->gave_up = rc < 0 ? rc : c->gave_up;
    return rc < 0;
}

/* Only other processes make a connection wait: this one has one writer. */
static int on_busy(void *data, int times)
{
    const struct sql_connection *c = data;
    if (c->limit == NULL || on_progress(data)) {
        return 0;
    }
    poll(NULL, 0, times < BUSY_PAUSE_MAX_MS ? times + 1 : BUSY_PAUSE_MAX_MS);
    return 1;
}

static int status_of(int code)
{
    if (code == SQLITE_CONSTRAINT_PRIMARYKEY || code == SQLITE_CONSTRAINT_UNIQUE ||
        code == SQLITE_CONSTRAINT_ROWID) {
        return CHASSIS_ALREADY_EXISTS;
    }
    if (code == SQLITE_CONSTRAINT_DATATYPE) {
        return CHASSIS_INVALID_ARGUMENT;
    }
    switch (code & 0xff) {
    case SQLITE_CONSTRAINT:
        return CHASSIS_FAILED_PRECONDITION;
    case SQLITE_MISMATCH:
    case SQLITE_TOOBIG:
        return CHASSIS_INVALID_ARGUMENT;
    case SQLITE_BUSY:
    case SQLITE_LOCKED:
        return CHASSIS_ABORTED;
    case SQLITE_FULL:
        return CHASSIS_NO_SPACE;
    case SQLITE_NOMEM:
        return CHASSIS_RESOURCE_EXHAUSTED;
    case SQLITE_CORRUPT:
    case SQLITE_NOTADB:
        return CHASSIS_CORRUPT;
    case SQLITE_IOERR:
        return code == SQLITE_IOERR_FSYNC ? CHASSIS_OUTCOME_UNKNOWN : CHASSIS_UNAVAILABLE;
    case SQLITE_CANTOPEN:
    case SQLITE_READONLY:
        return CHASSIS_UNAVAILABLE;
    default:
        return CHASSIS_INTERNAL;
    }
}

static int failure(struct sql_connection *c, struct chassis_error *err)
{
    c->failed_code = sqlite3_extended_errcode(c->db);
    snprintf(c->failed_text, sizeof c->failed_text, "%s", sqlite3_errmsg(c->db));
    int code = c->gave_up != 0 ? c->gave_up : status_of(c->failed_code);
    return chassis_error_set(err, code, "%s", sqlite3_errmsg(c->db));
}

static int bind_value(sqlite3_stmt *s, int index, const struct chassis_sql_value *v)
{
    char time[SQL_TIME_SIZE];
    switch (v->type) {
    case CHASSIS_SQL_TEXT: /* a NULL pointer would bind NULL */
        return sqlite3_bind_text64(s, index, v->view.len != 0 ? (const char *)v->view.data : "",
                                   v->view.len, SQLITE_STATIC, SQLITE_UTF8);
    case CHASSIS_SQL_BYTES:
        return sqlite3_bind_blob64(s, index, v->view.len != 0 ? (const void *)v->view.data : "",
                                   v->view.len, SQLITE_STATIC);
    case CHASSIS_SQL_I64:
    case CHASSIS_SQL_U64:
    case CHASSIS_SQL_BOOL:
        return sqlite3_bind_int64(s, index, v->i64);
    case CHASSIS_SQL_F64: /* SQLite would store NaN as NULL */
        return isnan(v->f64) ? SQLITE_MISMATCH : sqlite3_bind_double(s, index, v->f64);
    case CHASSIS_SQL_TIME:
        sql_time_print(v->time_us, time);
        return sqlite3_bind_text(s, index, time, -1, SQLITE_TRANSIENT);
    case CHASSIS_SQL_NULL:
    case CHASSIS_SQL_ITEMS:
    default:
        return sqlite3_bind_null(s, index);
    }
}

/* By name: SQLite numbers $2 and $1 in the order in which they appear. */
static int bind_values(sqlite3_stmt *s, const struct chassis_sql_query *query,
                       struct chassis_error *err)
{
    int n = sqlite3_bind_parameter_count(s);
    for (int i = 1; i <= n; i++) {
        const char *name = sqlite3_bind_parameter_name(s, i);
        uint64_t number = 0;
        if (name == NULL || name[0] != '$' ||
            !chassis_view_decimal(chassis_view_str(name + 1), query->n_values, &number) ||
            number == 0) {
            return chassis_error_set(err, CHASSIS_INTERNAL,
                                     "'%s' stands for none of the %zu values: write $1, $2 …",
                                     name != NULL ? name : "?", query->n_values);
        }
        int code = bind_value(s, i, &query->values[number - 1]);
        if (code != SQLITE_OK) {
            return chassis_error_set(err, status_of(code), "%s: %s", name, sqlite3_errstr(code));
        }
    }
    return (size_t)n == query->n_values
               ? 0
               : chassis_error_set(err, CHASSIS_INTERNAL, "the statement uses %d of its %zu values",
                                   n, query->n_values);
}

/* The value is "unprotected", which makes no difference on a connection without a mutex. */
static inline void read_cell(sqlite3_stmt *s, int i, struct chassis_sql_value *v)
{
    *v = (struct chassis_sql_value){.type = CHASSIS_SQL_NULL};
    sqlite3_value *value = sqlite3_column_value(s, i);
    int type = sqlite3_value_type(value);
    if (type == SQLITE_INTEGER) {
        v->type = CHASSIS_SQL_I64;
        v->i64 = sqlite3_value_int64(value);
    } else if (type == SQLITE_FLOAT) {
        v->type = CHASSIS_SQL_F64;
        v->f64 = sqlite3_value_double(value);
    } else if (type != SQLITE_NULL) {
        v->type = type == SQLITE_TEXT ? CHASSIS_SQL_TEXT : CHASSIS_SQL_BYTES;
        v->view.data = type == SQLITE_TEXT ? sqlite3_value_text(value) : sqlite3_column_blob(s, i);
        v->view.len = (size_t)sqlite3_value_bytes(value);
    }
}

/* Several are read first: to copy a cell right after writing it stalls the processor. */
static int pass_cells(sqlite3_stmt *s, int n_columns, struct sql_rows *rows)
{
    struct chassis_sql_value cells[CELLS_AT_ONCE];
    for (int first = 0; first < n_columns; first += CELLS_AT_ONCE) {
        int n = MIN(n_columns - first, CELLS_AT_ONCE);
        for (int i = 0; i < n; i++) {
            read_cell(s, first + i, &cells[i]);
        }
        for (int i = 0; i < n; i++) {
            CHASSIS_TRY(rows->cell(rows, cells[i]));
        }
    }
    return 0;
}

static int pass_row(sqlite3_stmt *s, int n, struct sql_whole_rows *rows)
{
    struct chassis_sql_value *cells = rows->place(rows, (size_t)n);
    for (int i = 0; i < n; i++) {
        read_cell(s, i, &cells[i]);
    }
    return rows->keep(rows, (size_t)n);
}

/* `whole` is `rows` or NULL. */
static int step_all(struct sql_connection *c, sqlite3_stmt *s, struct sql_rows *rows,
                    struct sql_whole_rows *whole, struct chassis_error *err)
{
    sqlite3_int64 before = sqlite3_total_changes64(c->db);
    int code = sqlite3_step(s), rc = 0;
    int n_columns = rows != NULL ? sqlite3_column_count(s) : 0; /* a step may prepare it again */
    for (int i = 0; rc == 0 && i < n_columns; i++) {
        rc = rows->column(rows, sqlite3_column_name(s, i));
    }
    for (; code == SQLITE_ROW; code = sqlite3_step(s)) {
        if (rc == 0 && n_columns != 0) {
            rc = whole != NULL ? pass_row(s, n_columns, whole) : pass_cells(s, n_columns, rows);
        }
        if (rc != 0) {
            sqlite3_interrupt(c->db); /* a reset would commit a statement with RETURNING */
        }
    }
    if (rc != 0) {
        return chassis_error_code(err, rc, "take the result");
    }
    if (code != SQLITE_DONE) {
        return failure(c, err);
    }
    if (rows != NULL && sqlite3_total_changes64(c->db) != before) {
        rows->changed = (uint64_t)sqlite3_changes64(c->db);
    }
    return 0;
}

static int prepare_one(struct sql_connection *c, const char *text, sqlite3_stmt **ret_statement,
                       struct chassis_error *err)
{
    sqlite3_stmt *s, *second = NULL;
    if (sqlite3_prepare_v2(c->db, text, -1, &s, &text) != SQLITE_OK) {
        return failure(c, err);
    }
    if (s == NULL || sqlite3_prepare_v2(c->db, text, -1, &second, NULL) != SQLITE_OK ||
        second != NULL) {
        sqlite3_finalize(s);
        sqlite3_finalize(second);
        return chassis_error_set(err, CHASSIS_INTERNAL, "a query needs exactly one statement");
    }
    *ret_statement = s;
    return 0;
}

static int run_query(struct sql_connection *c, const struct chassis_sql_query *query,
                     struct sql_limit *limit, struct sql_rows *rows, struct sql_whole_rows *whole,
                     struct chassis_error *err)
{
    struct chassis_view key = chassis_view_str(query->text);
    struct prepared *kept = prepared_find(&c->prepared, key);
    sqlite3_stmt *s = kept != NULL ? kept->handle : NULL;
    c->limit = limit;
    c->gave_up = 0;
    int rc = kept != NULL ? 0 : prepare_one(c, query->text, &s, err);
    if (rc == 0 && kept == NULL && c->prepared.n < PREPARED_MAX && key.len <= PREPARED_KEY_MAX) {
        kept = prepared_add(&c->prepared, key);
        kept->handle = s;
    }
    rc = rc == 0 ? bind_values(s, query, err) : rc;
    rc = rc == 0 ? step_all(c, s, rows, whole, err) : rc;
    if (kept != NULL) {
        sqlite3_reset(s);
        sqlite3_clear_bindings(s);
    } else {
        sqlite3_finalize(s);
    }
    c->limit = NULL;
    return rc;
}

static int execute(struct sql_connection *c, const struct chassis_sql_query *query,
                   struct sql_limit *limit, struct sql_rows *rows, struct chassis_error *err)
{
    return run_query(c, query, limit, rows, NULL, err);
}

static int execute_whole(struct sql_connection *c, const struct chassis_sql_query *query,
                         struct sql_limit *limit, struct sql_whole_rows *rows,
                         struct chassis_error *err)
{
    return run_query(c, query, limit, &rows->rows, rows, err);
}

static int script(struct sql_connection *c, const char *text, struct sql_limit *limit,
                  struct sql_rows *rows, size_t *ret_offset, struct chassis_error *err)
{
    int rc = 0;
    c->limit = limit;
    c->gave_up = 0;
    for (const char *rest = text; rc == 0 && *rest != '\0';) {
        sqlite3_stmt *s = NULL;
        *ret_offset = (size_t)(rest - text) + strspn(rest, " \t\n");
        const char *begin = rest;
        if (sqlite3_prepare_v2(c->db, begin, -1, &s, &rest) != SQLITE_OK) {
            int offset = sqlite3_error_offset(c->db);
            *ret_offset = offset >= 0 ? (size_t)(begin - text) + (size_t)offset : *ret_offset;
            rc = failure(c, err);
        } else if (s != NULL) {
            rc = step_all(c, s, rows, NULL, err);
        }
        sqlite3_finalize(s);
    }
    c->limit = NULL;
    return rc;
}

static int give_up_soon(void *rounds)
{
    return ++*(unsigned *)rounds > SEARCH_STEPS_MAX / CHECK_EVERY_STEPS;
}

/* SQLite does not say which foreign key has failed. So the statement runs once more with the keys
 * deferred, the database is searched for the broken reference, and all that is rolled back. After a
 * failed COMMIT the reference is still there. */
static void name_foreign_key(struct sql_connection *c, const struct chassis_sql_query *query,
                             struct sql_limit *limit, struct chassis_sql_violation *v)
{
    static const char begin[] = "SAVEPOINT draft_keys; PRAGMA defer_foreign_keys = ON";
    static const char end[] =
        "PRAGMA defer_foreign_keys = OFF; ROLLBACK TO draft_keys; RELEASE draft_keys";
    struct chassis_error ignored = {0};
    size_t offset;
    unsigned rounds = 0;
    if (query == NULL || (script(c, begin, NULL, NULL, &offset, &ignored) == 0 &&
                          execute(c, query, limit, NULL, &ignored) == 0)) {
        sqlite3_progress_handler(c->db, CHECK_EVERY_STEPS, give_up_soon, &rounds);
        sqlite_find_broken_key(c->db, v);
        sqlite3_progress_handler(c->db, CHECK_EVERY_STEPS, on_progress, c);
    }
    if (query != NULL) { /* if it fails, the whole transaction has been rolled back */
        script(c, end, NULL, NULL, &offset, &ignored);
    }
}

static void violation(struct sql_connection *c, const struct chassis_sql_query *query,
                      struct sql_limit *limit, struct chassis_sql_violation *ret_violation)
{
    sqlite_read_violation(c->db, c->failed_code, c->failed_text, ret_violation);
    if (ret_violation->kind == CHASSIS_SQL_FOREIGN_KEY) {
        name_foreign_key(c, query, limit, ret_violation);
    }
}

static bool violates_deferred_key(struct sql_connection *c)
{
    int violates = 0, unused;
    sqlite3_db_status(c->db, SQLITE_DBSTATUS_DEFERRED_FKS, &violates, &unused, 0);
    return violates != 0;
}

/* For its statistics SQLite takes one mutex at every allocation of any connection. This does nothing
 * if the program has used SQLite before. */
static void configure_library(void)
{
    sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0);
}

/* Large sorts and indexes need temporary files. On a read-only root none of SQLite's own places takes
 * them, so they go beside the first database. */
static void find_room_for_temporary_files(const char *database)
{
    const char *const places[] = {getenv("SQLITE_TMPDIR"), getenv("TMPDIR"), "/var/tmp", "/tmp"};
    const char *slash = strrchr(database, '/');
    for (size_t i = 0; i < ARRAY_LEN(places); i++) {
        if (places[i] != NULL && access(places[i], W_OK | X_OK) == 0) {
            return;
        }
    }
    sqlite3_mutex *mutex = sqlite3_mutex_alloc(SQLITE_MUTEX_STATIC_VFS1); /* guards the variable */
    char *folder =
        slash != NULL ? sqlite3_mprintf("%.*s/", (int)(slash - database), database) : NULL;
    sqlite3_mutex_enter(mutex);
    if (sqlite3_temp_directory == NULL) {
        sqlite3_temp_directory = folder;
        folder = NULL;
    }
    sqlite3_mutex_leave(mutex);
    sqlite3_free(folder);
}

static int open_connection(const struct sql_address *address,
                           struct sql_connection **ret_connection, struct chassis_error *err)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, configure_library);
    const char *path = address->url + strlen("sqlite:");
    path += strncmp(path, "//", 2) == 0 ? 2 : 0;
    if (path[0] == '\0') {
        return chassis_error_set(err, CHASSIS_CONFIG, "it names no file: write sqlite:FILE");
    }
    struct sql_connection *c = chassis_base_zalloc(sizeof *c);
    bool relative = path[0] != '/' && strcmp(path, ":memory:") != 0;
    chassis_buf_printf(&c->path, "%s%s", relative ? "./" : "", path); /* never a "file:" URI */
    find_room_for_temporary_files((const char *)c->path.data);
    c->lock_fd = -1;
    *ret_connection = c;
    return 0;
}

/* SQLite would let everybody read a new file. Its other files get the mode of this one. */
static int create_file(const char *path, struct chassis_error *err)
{
    int fd = open(path, O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0600);
    if (fd < 0) {
        return errno == EEXIST ? 0 : chassis_error_code(err, -errno, "create '%s'", path);
    }
    close(fd);
    return 0;
}

static int connect_file(struct sql_connection *c, struct sql_limit *limit,
                        struct chassis_error *err)
{
    const char *path = (const char *)c->path.data;
    size_t offset;
    int rc = is_memory(c) ? 0 : create_file(path, err);
    if (rc != 0) {
        c->broken = true;
        return rc;
    }
    if (sqlite3_open_v2(path, &c->db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX, NULL) != 0) {
        rc = failure(c, err);
    } else {
        /* "name" is a column, as in PostgreSQL, and never falls back to a text */
        sqlite3_db_config(c->db, SQLITE_DBCONFIG_DQS_DML, 0, NULL);
        sqlite3_busy_handler(c->db, on_busy, c);
        sqlite3_progress_handler(c->db, CHECK_EVERY_STEPS, on_progress, c);
        rc = script(c,
                    "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;"
                    "PRAGMA foreign_keys = ON; PRAGMA journal_size_limit = 16777216",
                    limit, NULL, &offset, err);
    }
    if (rc == 0) {
        return 0;
    }
    c->broken = true;
    /* Processes that switch a new file to WAL together refuse each other. */
    err->code = rc == CHASSIS_ABORTED ? CHASSIS_UNAVAILABLE : rc == CHASSIS_UNAVAILABLE ? -EIO : rc;
    return chassis_error_wrap(err, "open '%s'", path);
}

/* A byte of a file of its own. Locks on the database's file would disturb those of SQLite. */
static int lock(struct sql_connection *c, uint32_t key, uint32_t hold_ms, struct sql_limit *limit,
                struct chassis_error *err)
{
    if (is_memory(c)) {
        return 0;
    }
    struct chassis_buf path = {0};
    char *real = realpath((const char *)c->path.data, NULL);
    chassis_buf_printf(&path, "%s-lock", real != NULL ? real : (const char *)c->path.data);
    free(real);
    struct flock byte = {.l_type = F_WRLCK, .l_start = (off_t)(key >> 1), .l_len = 1};
    int fd = open((const char *)path.data, O_CREAT | O_RDWR | O_CLOEXEC, 0600), rc = 0;
    if (fd >= 0 && fcntl(fd, F_OFD_SETLK, &byte) == 0) {
        c->lock_fd = fd;
    } else {
        rc = chassis_error_code(err, fd >= 0 && errno == EAGAIN ? CHASSIS_BUSY : -errno,
                                "lock '%s'", (const char *)path.data);
    }
    if (rc != 0 && fd >= 0) {
        close(fd);
    }
    chassis_buf_fini(&path);
    return rc;
}

static void unlock(struct sql_connection *c, struct sql_limit *limit)
{
    if (c->lock_fd >= 0) {
        close(c->lock_fd);
        c->lock_fd = -1;
    }
}

static void free_prepared(void *item)
{
    sqlite3_finalize(((struct prepared *)item)->handle);
    free(item);
}

static void close_connection(struct sql_connection *c)
{
    unlock(c, NULL);
    chassis_table_fini(&c->prepared, free_prepared);
    sqlite3_close(c->db);
    chassis_buf_fini(&c->path);
    free(c);
}

static enum sql_connection_state state(struct sql_connection *c)
{
    return c->broken                       ? SQL_BROKEN
           : c->db == NULL                 ? SQL_CONNECTING
           : sqlite3_get_autocommit(c->db) ? SQL_IDLE
                                           : SQL_IN_TRANSACTION;
}

/* SQLite gives a type that it does not know the affinity NUMERIC. */
static const char find_doubtful_column[] =
    "SELECT t.name || '.' || c.name, 'SQLite stores a text that looks like a number, such as 1e5, "
    "as"
    " a number here: give the column the type text, in a migration NAME.sqlite.sql'"
    " FROM sqlite_master t, pragma_table_info(t.name) c WHERE t.type = 'table' AND t.rootpage != 0"
    " AND lower(c.type) IN ('json', 'jsonb', 'uuid') LIMIT 1";

/* A migration changes a column by copying its table. With foreign keys on, dropping the old table
 * would delete the rows that refer to it. So they are checked at the end. */
__attribute__((visibility("default"))) const struct sql_engine chassis_sql_engine_4 = {
    .name = "sqlite",
    .open = open_connection,
    .connect = connect_file,
    .close = close_connection,
    .state = state,
    .execute = execute,
    .script = script,
    .lock = lock,
    .unlock = unlock,
    .begin = "BEGIN IMMEDIATE",
    .find_table = "SELECT 1 FROM sqlite_master WHERE name = $1",
    .begin_migration = "PRAGMA foreign_keys = OFF; BEGIN IMMEDIATE",
    .check_migration = "SELECT \"table\" FROM pragma_foreign_key_check LIMIT 1",
    .end_migration = "PRAGMA foreign_keys = ON",
    .find_doubtful_column = find_doubtful_column,
    .violation = violation,
    .violates_deferred_key = violates_deferred_key,
    .execute_whole = execute_whole,
};
SQL_ENGINE_EXPORT_AS(chassis_sql_engine_1);
SQL_ENGINE_EXPORT_AS(chassis_sql_engine_2);
SQL_ENGINE_EXPORT_AS(chassis_sql_engine_3);
