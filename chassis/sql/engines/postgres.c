/* The engine sql-postgres.so: statements on a connection of libpq that never blocks. */
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

#include "os/os.h"
#include "sql/engines/postgres.h"
#include "sql/scan.h"

/* Since the limit. A short statement ends by itself before a request to cancel could reach it. */
enum { CANCEL_AFTER_MS = 10, CANCEL_AGAIN_MS = 250, GIVE_UP_MS = 1000, LOOK_MS = 5 };

/* One request and its answer. */
struct exchange {
    struct sql_connection *c;
    struct sql_limit *limit;
    struct sql_rows *rows; /* may be NULL */
    bool has_columns;
    struct sql_rows *next_rows; /* of the second statement of a pipeline; may be NULL */
    int over;                   /* why the statement should end; 0 = it may go on */
    int refused;                /* by `rows` */
    uint64_t over_ns, cancel_at_ms;
    struct job *cancel;
    bool cancelled;    /* a request to cancel was sent */
    PGresult *failure; /* the first */
    Oid *types;        /* gets those of a description; may be NULL */
    int n_types;
};

/* libpq's text, on one line. */
static int fail(struct chassis_error *err, int code, const char *text)
{
    struct chassis_buf line = {0};
    while (*text != '\0') {
        size_t len = strcspn(text, "\n\t");
        chassis_buf_printf(&line, "%s%.*s", line.len != 0 ? " " : "", (int)len, text);
        text += len + strspn(text + len, "\n\t ");
    }
    chassis_error_set(err, code, "%.*s", CHASSIS_VIEW_ARG(chassis_buf_view(&line)));
    chassis_buf_fini(&line);
    return code;
}

static bool has_field(const PGresult *result, int field, const char *value)
{
    const char *text = result != NULL ? PQresultErrorField(result, field) : NULL;
    return text != NULL && strcmp(text, value) == 0;
}

/* The server's last word to an idle connection comes as a notice. libpq would print all notices. */
static void on_notice(void *data, const PGresult *notice)
{
    struct sql_connection *c = data;
    if (has_field(notice, PG_DIAG_SEVERITY_NONLOCALIZED, "FATAL")) {
        const char *text = PQresultErrorField(notice, PG_DIAG_MESSAGE_PRIMARY);
        c->broken = true;
        snprintf(c->last_words, sizeof c->last_words, ": %s", text != NULL ? text : "FATAL");
    }
    /* This warning has no SQLSTATE of its own, and its text is translated. */
    if (has_field(notice, PG_DIAG_SOURCE_FUNCTION, "SyncRepWaitForLSN") &&
        has_field(notice, PG_DIAG_SEVERITY_NONLOCALIZED, "WARNING")) {
        c->unreplicated = true;
    }
}

/* A look that is more recent than a packet's way will do: the end could be on that way in any case. */
static void look_for_end(struct sql_connection *c)
{
    enum { FRESH_NS = 50000 };
    struct pollfd fd = {.fd = PQsocket(c->pg), .events = POLLIN | POLLRDHUP};
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (now_ns - c->looked_ns < FRESH_NS) {
        return;
    }
    c->looked_ns = now_ns;
    if (poll(&fd, 1, 0) <= 0) {
        return;
    }
    if (!PQconsumeInput(c->pg) || fd.revents != POLLIN) {
        c->broken = true;
    }
    for (PGnotify *unwanted; (unwanted = PQnotifies(c->pg)) != NULL;) { /* this parses the input */
        PQfreemem(unwanted);
    }
}

static void take_connection(struct sql_connection *c)
{
    c->pg = job_take(c->connecting);
    job_release(c->connecting);
    c->connecting = NULL;
    c->broken = PQstatus(c->pg) != CONNECTION_OK || PQsetnonblocking(c->pg, 1) != 0;
    PQsetNoticeReceiver(c->pg, on_notice, c);
}

static enum sql_connection_state state(struct sql_connection *c)
{
    if (c->connecting != NULL) {
        return SQL_CONNECTING;
    }
    if (!c->broken) {
        look_for_end(c);
    }
    PGTransactionStatusType status = c->broken ? PQTRANS_UNKNOWN : PQtransactionStatus(c->pg);
    return status == PQTRANS_IDLE                                   ? SQL_IDLE
           : status == PQTRANS_INTRANS || status == PQTRANS_INERROR ? SQL_IN_TRANSACTION
                                                                    : SQL_BROKEN;
}

static void end_soon(struct exchange *x, int why)
{
    if (x->over == 0) {
        x->over = why;
        x->over_ns = chassis_os_monotonic_ns();
        x->cancel_at_ms = CANCEL_AFTER_MS;
    }
}

static uint64_t over_ms(const struct exchange *x)
{
    return (chassis_os_monotonic_ns() - x->over_ns) / CHASSIS_NS_PER_MS;
}

/* A request that arrives before the server has begun the statement does nothing, so it is repeated. */
static void cancel_if_due(struct exchange *x)
{
    if (over_ms(x) >= x->cancel_at_ms && (x->cancel == NULL || job_wait(x->cancel, 0))) {
        job_release(x->cancel);
        x->cancel = job_cancel(x->c->pg);
        x->cancelled = true;
        x->cancel_at_ms = over_ms(x) + CANCEL_AGAIN_MS;
    }
}

/* Waits until PQgetResult would not block. False: the connection is lost or given up. */
static bool await_result(struct exchange *x)
{
    PGconn *pg = x->c->pg;
    int unsent;
    while ((unsent = PQflush(pg)) != 0 || PQisBusy(pg)) {
        int ms = x->over == 0 ? x->limit->check(x->limit) : 0;
        if (ms < 0) {
            end_soon(x, ms);
        }
        if (unsent < 0 || (x->over != 0 && (x->limit->abandon || over_ms(x) > GIVE_UP_MS))) {
            return false;
        }
        if (x->over != 0) {
            cancel_if_due(x);
            ms = LOOK_MS;
        }
        struct pollfd fd = {.fd = PQsocket(pg), .events = POLLIN | (unsent != 0 ? POLLOUT : 0)};
        if (poll(&fd, 1, ms) > 0 && !PQconsumeInput(pg)) {
            return false;
        }
    }
    return true;
}

static int take_result(struct exchange *x, PGresult *result)
{
    int rc = 0;
    for (int i = 0; rc == 0 && !x->has_columns && i < PQnfields(result); i++) {
        rc = x->rows->column(x->rows, PQfname(result, i));
    }
    x->has_columns = x->has_columns || PQnfields(result) != 0;
    const char *command = PQcmdStatus(result);
    if (strncmp(command, "SELECT", 6) != 0 && strncmp(command, "FETCH", 5) != 0) {
        x->rows->changed = strtoull(PQcmdTuples(result), NULL, 10);
    }
    return rc == 0 ? result_take_rows(result, x->rows) : rc;
}

/* False: the answer did not come to its end. */
static bool receive(struct exchange *x)
{
    while (await_result(x)) {
        PGresult *result = PQgetResult(x->c->pg);
        if (result == NULL) {
            bool connected = PQstatus(x->c->pg) == CONNECTION_OK;
            if (!connected || PQpipelineStatus(x->c->pg) == PQ_PIPELINE_OFF) {
                return connected;
            }
            if (x->rows == NULL && (x->rows = x->next_rows) != NULL) {
                PQsetSingleRowMode(x->c->pg);
            }
            continue;
        }
        ExecStatusType status = PQresultStatus(result);
        if (status == PGRES_PIPELINE_SYNC) {
            PQclear(result);
            return PQexitPipelineMode(x->c->pg);
        }
        for (int i = 0; i < x->n_types && i < PQnparams(result); i++) {
            x->types[i] = PQparamtype(result, i);
        }
        if (status == PGRES_COPY_IN || status == PGRES_COPY_OUT || status == PGRES_COPY_BOTH) {
            PQclear(result);
            x->over = x->refused = CHASSIS_UNIMPLEMENTED;
            return false;
        }
        if (status == PGRES_FATAL_ERROR && x->failure == NULL) {
            x->failure = result;
            continue;
        }
        if (status != PGRES_FATAL_ERROR && x->rows != NULL && x->refused == 0 &&
            (x->refused = take_result(x, result)) != 0) {
            end_soon(x, x->refused);
        }
        PQclear(result);
    }
    return false;
}

/* A request to cancel also ends the wait for a synchronous standby. The server then answers with
 * success and a warning, although a fail-over would lose the commit. client_min_messages can hide the
 * warning, so no commit that such a request may have reached counts as a success. */
static int check_confirmed(const struct exchange *x, struct chassis_error *err)
{
    if (x->c->unreplicated) {
        return fail(err, CHASSIS_OUTCOME_UNKNOWN,
                    "the commit is not replicated: no synchronous standby has confirmed it");
    }
    if (x->cancelled && PQtransactionStatus(x->c->pg) == PQTRANS_IDLE) {
        return fail(err, x->over, "the statement has ended while it was being cancelled");
    }
    return 0;
}

static int verdict(struct exchange *x, bool complete, struct chassis_error *err)
{
    const char *text = PQresultErrorField(x->failure, PG_DIAG_MESSAGE_PRIMARY);
    const char *sqlstate = PQresultErrorField(x->failure, PG_DIAG_SQLSTATE);
    if (x->refused != 0) {
        return chassis_error_code(err, x->refused,
                                  x->refused == CHASSIS_UNIMPLEMENTED ? "COPY" : "take the result");
    }
    if (!complete) {
        return x->over != 0 ? fail(err, x->over, "the server does not answer")
                            : fail(err, CHASSIS_OUTCOME_UNKNOWN,
                                   text != NULL ? text : PQerrorMessage(x->c->pg));
    }
    if (x->failure == NULL) {
        return check_confirmed(x, err);
    }
    int code = result_status(x->failure);
    x->c->violation = result_violation(x->failure);
    x->c->broken = x->c->broken || code == CHASSIS_UNAVAILABLE; /* another host may take writes */
    code = code == CHASSIS_DEADLINE_EXCEEDED && x->over != 0 ? x->over : code;
    fail(err, code, text != NULL ? text : PQresultErrorMessage(x->failure));
    return chassis_error_wrap(err, "SQLSTATE %s", sqlstate != NULL ? sqlstate : "?");
}

/* `sent` is what PQsend… returned. The caller clears x->failure. */
static int exchange(struct exchange *x, int sent, struct chassis_error *err)
{
    struct sql_connection *c = x->c;
    if (sent && x->rows != NULL) {
        PQsetSingleRowMode(c->pg); /* or libpq would hold a result of any size */
    }
    c->unreplicated = false;
    bool complete = sent && receive(x);
    /* A request still on its way would cancel the next statement. */
    if (!complete || (x->cancel != NULL && !job_wait(x->cancel, CANCEL_AGAIN_MS))) {
        c->broken = true;
    }
    /* Only an answer without a failure rules out that the server is closing the connection. */
    c->looked_ns = x->failure == NULL && x->cancel == NULL ? chassis_os_monotonic_ns() : 0;
    job_release(x->cancel);
    return verdict(x, complete, err);
}

static int check_open(struct sql_connection *c, struct chassis_error *err)
{
    return state(c) != SQL_BROKEN
               ? 0
               : chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                   "the server has closed the connection%s", c->last_words);
}

/* The server counts characters, from 1. */
static size_t offset_of(const PGresult *failure, const char *text)
{
    const char *position = PQresultErrorField(failure, PG_DIAG_STATEMENT_POSITION);
    if (position == NULL) {
        return SIZE_MAX;
    }
    size_t offset = 0;
    for (long left = strtol(position, NULL, 10); left > 1 && text[offset] != '\0';) {
        left -= (text[++offset] & 0xc0) != 0x80;
    }
    return offset;
}

static int script(struct sql_connection *c, const char *text, struct sql_limit *limit,
                  struct sql_rows *rows, size_t *ret_offset, struct chassis_error *err)
{
    struct exchange x = {.c = c, .limit = limit, .rows = rows};
    int rc = check_open(c, err);
    rc = rc == 0 ? exchange(&x, PQsendQuery(c->pg, text), err) : rc;
    *ret_offset = offset_of(x.failure, text);
    PQclear(x.failure);
    return rc;
}

int postgres_run(struct sql_connection *c, const char *text, struct sql_limit *limit,
                 struct chassis_error *err)
{
    size_t offset;
    return script(c, text, limit, NULL, &offset, err);
}

/* As a pipeline both requests reach the same connection of a pooler. */
int postgres_describe(struct sql_connection *c, const struct chassis_sql_query *query,
                      const Oid *types, struct sql_limit *limit, Oid *ret_types,
                      struct chassis_error *err)
{
    int n = (int)query->n_values;
    struct exchange x = {.c = c, .limit = limit, .types = ret_types, .n_types = n};
    int sent = PQenterPipelineMode(c->pg) && PQsendPrepare(c->pg, "", query->text, n, types) &&
               PQsendDescribePrepared(c->pg, "") && PQpipelineSync(c->pg);
    int rc = exchange(&x, sent, err);
    PQclear(x.failure);
    return rc;
}

enum { NAME_SIZE = 24 };
static const char *name_of(unsigned number, char ret_name[NAME_SIZE])
{
    snprintf(ret_name, NAME_SIZE, "draft_%u", number);
    return ret_name;
}

/* `ret_kept` is NULL if the statement has to go without a name. */
static int prepare(struct sql_connection *c, const char *text, const struct parameters *p,
                   struct sql_limit *limit, struct prepared **ret_kept, struct chassis_error *err)
{
    struct chassis_buf key = {0};
    chassis_buf_append(&key, text, strlen(text) + 1);
    chassis_buf_append(&key, p->types, (size_t)p->n * sizeof *p->types);
    *ret_kept = prepared_find(&c->prepared, chassis_buf_view(&key));
    int rc = 0;
    if (*ret_kept == NULL && c->n_prepared < PREPARED_MAX && key.len <= PREPARED_KEY_MAX) {
        struct exchange x = {.c = c, .limit = limit};
        char name[NAME_SIZE];
        name_of(c->n_prepared, name);
        rc = exchange(&x, PQsendPrepare(c->pg, name, text, p->n, p->types), err);
        PQclear(x.failure);
        if (rc == 0) {
            *ret_kept = prepared_add(&c->prepared, chassis_buf_view(&key));
            (*ret_kept)->number = c->n_prepared;
        }
        c->n_prepared += rc == 0 || x.over != 0; /* a late cancel may leave the name taken */
        if (rc == CHASSIS_OUTCOME_UNKNOWN) {
            rc = err->code = CHASSIS_UNAVAILABLE; /* the statement itself was not sent */
        }
    }
    chassis_buf_fini(&key);
    return rc;
}

/* A migration has changed the columns of its result, or DEALLOCATE has removed it. */
static bool is_outdated(const PGresult *failure)
{
    return has_field(failure, PG_DIAG_SQLSTATE, "26000") ||
           (has_field(failure, PG_DIAG_SQLSTATE, "0A000") &&
            has_field(failure, PG_DIAG_SOURCE_FUNCTION, "RevalidateCachedQuery"));
}

/* A pipeline is one transaction, so the setting reaches the statement and no other user of a pooler. */
static int send_unnamed(struct exchange *x, const struct parameters *p)
{
    static const char exact[] = "SELECT set_config('extra_float_digits', '3', true)";
    PGconn *pg = x->c->pg;
    if (!x->c->rounds_floats || !sql_may_return_rows(p->text)) {
        return PQsendQueryParams(pg, p->text, p->n, p->types, p->values, p->lengths, p->formats, 0);
    }
    x->next_rows = x->rows;
    x->rows = NULL;
    return PQenterPipelineMode(pg) && PQsendQueryParams(pg, exact, 0, NULL, NULL, NULL, NULL, 0) &&
           PQsendQueryParams(pg, p->text, p->n, p->types, p->values, p->lengths, p->formats, 0) &&
           PQpipelineSync(pg);
}

static int execute(struct sql_connection *c, const struct chassis_sql_query *query,
                   struct sql_limit *limit, struct sql_rows *rows, struct chassis_error *err)
{
    struct exchange x = {.c = c, .limit = limit, .rows = rows};
    struct prepared *kept = NULL;
    struct chassis_arena arena;
    struct parameters p;
    char name[NAME_SIZE];
    uint8_t room[2048];
    chassis_arena_init(&arena, room, sizeof room, 0);
    parameters_init(&p, query, &arena);
    int rc = check_open(c, err);
    if (rc == 0) {
        rc = types_choose(c, query, &p, limit, &arena, err);
    }
    if (rc == 0 && c->direct) {
        rc = prepare(c, p.text, &p, limit, &kept, err);
    }
    if (rc == 0) {
        int sent = kept != NULL ? PQsendQueryPrepared(c->pg, name_of(kept->number, name), p.n,
                                                      p.values, p.lengths, p.formats, 0)
                                : send_unnamed(&x, &p);
        rc = exchange(&x, sent, err);
    }
    if (rc == CHASSIS_INTERNAL) {
        types_forget(c); /* a migration may have changed a column */
    }
    if (kept != NULL && rc == CHASSIS_INTERNAL && is_outdated(x.failure)) {
        chassis_table_fini(&c->prepared, free);
        rc = err->code = CHASSIS_ABORTED;
    }
    PQclear(x.failure);
    chassis_arena_fini(&arena);
    return rc;
}

struct number {
    struct sql_rows rows;
    int64_t value;
};

static int skip_column(struct sql_rows *rows, const char *name)
{
    return 0;
}

static int take_number(struct sql_rows *rows, struct chassis_sql_value value)
{
    ((struct number *)rows)->value = value.i64;
    return 0;
}

static int ask_number(struct sql_connection *c, const char *text, struct sql_limit *limit,
                      int64_t *ret_number, struct chassis_error *err)
{
    struct number number = {.rows = {.column = skip_column, .cell = take_number}};
    size_t offset;
    int rc = script(c, text, limit, &number.rows, &offset, err);
    *ret_number = number.value;
    return rc;
}

/* A pooler makes up the process id that it tells its clients. */
static int set_up(struct sql_connection *c, struct sql_limit *limit, struct chassis_error *err)
{
    const char *style = PQparameterStatus(c->pg, "DateStyle");
    int64_t pid, digits;
    int rc = ask_number(c,
                        style != NULL && strncmp(style, "ISO", 3) == 0
                            ? "SELECT pg_backend_pid()"
                            : "SET DateStyle = ISO; SELECT pg_backend_pid()",
                        limit, &pid, err);
    c->direct = pid == PQbackendPID(c->pg);
    if (rc == 0) {
        const char *text = c->direct ? "SELECT set_config('extra_float_digits', '3', false)::int"
                                     : "SELECT current_setting('extra_float_digits')::int";
        rc = ask_number(c, text, limit, &digits, err);
        c->rounds_floats = digits < 1;
    }
    c->broken = c->broken || rc != 0;
    return rc == CHASSIS_OUTCOME_UNKNOWN ? (err->code = CHASSIS_UNAVAILABLE) : rc;
}

static int connect_server(struct sql_connection *c, struct sql_limit *limit,
                          struct chassis_error *err)
{
    int ms = 0;
    while (!job_wait(c->connecting, ms)) {
        if ((ms = limit->check(limit)) < 0) {
            return fail(err, ms, "the server does not answer a new connection");
        }
    }
    take_connection(c);
    if (!c->broken) {
        return set_up(c, limit, err);
    }
    /* libpq has no SQLSTATE here. A server that speaks another language is only waited for longer. */
    const char *text = PQerrorMessage(c->pg);
    bool denied = PQconnectionNeedsPassword(c->pg) || strstr(text, "authentication failed") != NULL;
    return fail(err, denied ? CHASSIS_PERMISSION_DENIED : CHASSIS_UNAVAILABLE, text);
}

static int open_connection(const struct sql_address *address,
                           struct sql_connection **ret_connection, struct chassis_error *err)
{
    struct job *connecting;
    int rc = job_connect(address, &connecting, err);
    if (rc == 0) {
        *ret_connection = chassis_base_zalloc(sizeof **ret_connection);
        (*ret_connection)->connecting = connecting;
    }
    return rc;
}

static void close_connection(struct sql_connection *c)
{
    job_release(c->connecting);
    PQfinish(c->pg);
    chassis_table_fini(&c->prepared, free);
    types_forget(c);
    free(c);
}

static void unlock(struct sql_connection *c, struct sql_limit *limit)
{
    struct chassis_error err = {0};
    c->broken = postgres_run(c, "ROLLBACK", limit, &err) != 0;
}

/* The lock of a transaction, which a pooler keeps on one server connection. Idle at this level it has
 * no snapshot, so CREATE INDEX CONCURRENTLY does not wait for it. */
static int lock(struct sql_connection *c, uint32_t key, uint32_t hold_ms, struct sql_limit *limit,
                struct chassis_error *err)
{
    enum { DRAFT = 0x44726166 }; /* keeps these locks apart from the application's */
    char text[256];
    int64_t granted;
    snprintf(text, sizeof text,
             "BEGIN ISOLATION LEVEL READ COMMITTED;"
             "SET LOCAL idle_in_transaction_session_timeout = %" PRIu32 ";"
             "SELECT pg_try_advisory_xact_lock(%d, %" PRIu32 ")",
             hold_ms, DRAFT, key >> 1);
    int rc = ask_number(c, text, limit, &granted, err);
    if (rc == 0 && !granted) {
        rc = fail(err, CHASSIS_BUSY, "another process has the lock");
    }
    if (rc != 0) {
        unlock(c, limit);
    }
    return rc;
}

static void violation(struct sql_connection *c, const struct chassis_sql_query *query,
                      struct sql_limit *limit, struct chassis_sql_violation *ret_violation)
{
    *ret_violation = c->violation;
}

static bool is_pooled(struct sql_connection *c)
{
    return !c->direct;
}

/* Such a column gets the server's local time from now(), and is read as UTC. */
static const char find_doubtful_column[] =
    "SELECT c.relname || '.' || a.attname, 'it is read as UTC, but now() writes the time of '"
    " || current_setting('TimeZone') || ' into it: give the column the type timestamptz'"
    " FROM pg_attribute a JOIN pg_class c ON c.oid = a.attrelid"
    " WHERE (date_part('timezone', now()) <> 0"
    "  OR date_part('timezone', now() + interval '6 months') <> 0)"
    " AND a.atttypid = 'timestamp'::regtype AND NOT a.attisdropped AND c.relkind IN ('r', 'p')"
    " AND pg_table_is_visible(c.oid) LIMIT 1";

/* Waiters also block each other, so a blocker that does not wait itself comes first. */
static const char find_stall[] =
    "WITH own AS (SELECT pid, wait_event_type, wait_event, query_start FROM pg_stat_activity"
    "  WHERE datname = current_database() AND usename = session_user"
    "  AND application_name = current_setting('application_name')),"
    " blockers AS (SELECT DISTINCT unnest(pg_blocking_pids(pid)) AS pid FROM own"
    "  WHERE wait_event_type = 'Lock')"
    " SELECT 0 AS kind, pid, pid || ' ' || query_start, 0 AS waits FROM own"
    "  WHERE wait_event = 'SyncRep'"
    " UNION ALL SELECT 1, pid, pid || ' ' || virtualxid, cardinality(pg_blocking_pids(pid))"
    "  FROM blockers JOIN pg_locks USING (pid) WHERE virtualxid = virtualtransaction"
    " ORDER BY kind, waits, pid LIMIT 1";

__attribute__((visibility("default"))) const struct sql_engine chassis_sql_engine_4 = {
    .name = "postgres",
    .remote = true,
    .open = open_connection,
    .connect = connect_server,
    .close = close_connection,
    .state = state,
    .execute = execute,
    .script = script,
    .lock = lock,
    .unlock = unlock,
    .begin = "BEGIN ISOLATION LEVEL SERIALIZABLE",
    .find_table = "SELECT 1 WHERE to_regclass($1) IS NOT NULL",
    .begin_migration = "BEGIN",
    .find_doubtful_column = find_doubtful_column,
    .violation = violation,
    .is_pooled = is_pooled,
    .set_idle_timeout = "SET LOCAL idle_in_transaction_session_timeout =",
    .set_lock_timeout = "SET LOCAL lock_timeout =",
    .reset_session =
        "RESET SESSION AUTHORIZATION; RESET ROLE; RESET ALL; SET client_encoding = 'UTF8'",
    .find_stall = find_stall,
};
SQL_ENGINE_EXPORT_AS(chassis_sql_engine_1);
SQL_ENGINE_EXPORT_AS(chassis_sql_engine_2);
SQL_ENGINE_EXPORT_AS(chassis_sql_engine_3);
