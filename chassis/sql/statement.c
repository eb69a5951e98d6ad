/* Single statements. */
#include <math.h>
#include <stdio.h>

#include <chassis/trace.h>

#include "base/default_arena.h"
#include "base/utf8.h"
#include "log/mistake.h"
#include "rpc/blocking.h"
#include "sql/internal.h"
#include "sql/scan.h"
#include "sql/times.h"
#include "trace/describe.h"

enum { VALUES_MAX = 32766 }; /* SQLite's limit, the lower one */

int sql_check_use(const struct chassis_sql *sql, struct chassis_error *err)
{
    if (sql == NULL || !sql->db->open) {
        return chassis_error_set(err, sql == NULL ? CHASSIS_INTERNAL : CHASSIS_FAILED_PRECONDITION,
                                 "the database is not open: call chassis_database before "
                                 "chassis_run, and use it from a runner's `prepare` on");
    }
    if (sql->txn == NULL && sql_in_transaction(sql->db)) {
        struct chassis_error why = {0};
        chassis_error_set(&why, CHASSIS_INTERNAL,
                          "it is used within one of its transactions: pass `txn` in its place");
        return sql_report_mistake(sql->db, &why, err);
    }
    return chassis_check_may_block(chassis_loop(sql->db->c), "chassis_sql", err);
}

static const char *fault_of(const struct chassis_sql_value *v)
{
    bool has_view = v->type == CHASSIS_SQL_TEXT || v->type == CHASSIS_SQL_BYTES;
    if (has_view && v->view.len > SQL_RESULT_BYTES_MAX / 2) {
        return "is larger than 32 MiB";
    }
    if (v->type == CHASSIS_SQL_TEXT && v->view.len != 0 && !chassis_utf8_valid(v->view)) {
        return "is a text that has a NUL or is not UTF-8";
    }
    if (v->type == CHASSIS_SQL_U64 && v->u64 > INT64_MAX) {
        return "is above the largest integer of SQL";
    }
    if (v->type == CHASSIS_SQL_TIME && !sql_time_valid(v->time_us)) {
        return "is no time of the years 1 to 9999";
    }
    return NULL;
}

static const char *fault_in_list(const struct chassis_sql_items *items)
{
    size_t bytes = 0;
    for (size_t i = 0; i < items->n; i++) {
        struct chassis_sql_value item = items->at(items->array, i);
        const char *fault = fault_of(&item);
        if (fault != NULL || (item.type == CHASSIS_SQL_F64 && !isfinite(item.f64))) {
            return fault != NULL ? fault : "is a number that is not finite";
        }
        bytes += sizeof item.i64 + (item.type == CHASSIS_SQL_TEXT ? item.view.len : 0);
        if (bytes > SQL_RESULT_BYTES_MAX / 2) {
            return "is larger than 32 MiB";
        }
    }
    return NULL;
}

static int check_query(const struct chassis_sql_query *query, struct chassis_error *why)
{
    if (query->text == NULL || sql_statement_begin(query->text) == NULL) {
        return chassis_error_set(why, CHASSIS_INTERNAL, "the statement is empty");
    }
    if (sql_kind_of(query->text) == SQL_CONTROLS) {
        return chassis_error_set(why, CHASSIS_INTERNAL,
                                 "only chassis_sql_transaction begins and ends transactions");
    }
    if (query->n_values > VALUES_MAX) {
        return chassis_error_set(why, CHASSIS_INVALID_ARGUMENT, "%zu values, at most %d",
                                 query->n_values, VALUES_MAX);
    }
    bool has_list = false;
    for (size_t i = 0; i < query->n_values; i++) {
        const struct chassis_sql_value *v = &query->values[i];
        const char *fault = v->type == CHASSIS_SQL_ITEMS ? fault_in_list(v->items) : fault_of(v);
        if (fault != NULL) {
            return chassis_error_set(why, CHASSIS_INVALID_ARGUMENT, "value $%zu %s", i + 1, fault);
        }
        has_list = has_list || v->type == CHASSIS_SQL_ITEMS;
    }
    return has_list ? sql_check_lists(query, why) : 0;
}

static bool is_dead(const struct chassis_sql_value *v, struct dead_stack dead)
{
    if (v->type != CHASSIS_SQL_ITEMS) {
        return (v->type == CHASSIS_SQL_TEXT || v->type == CHASSIS_SQL_BYTES) && v->view.len != 0 &&
               dead_stack_has(dead, v->view.data);
    }
    const struct chassis_sql_items *items = v->items;
    if (dead_stack_has(dead, items) || (items->n != 0 && dead_stack_has(dead, items->array))) {
        return true;
    }
    for (size_t i = 0; i < items->n; i++) {
        struct chassis_sql_value item = items->at(items->array, i);
        if (item.type == CHASSIS_SQL_TEXT && dead_stack_has(dead, item.view.data)) {
            return true;
        }
    }
    return false;
}

static __attribute__((cold)) int refuse_dead(struct chassis_sql *sql, size_t value_number,
                                             struct chassis_error *err)
{
    struct chassis_error why = {0};
    char part[32] = "its text";
    const char *cause = dead_stack_get_cause();
    CHASSIS_TRY(sql_check_use(sql, err));
    if (value_number != 0) {
        snprintf(part, sizeof part, "value $%zu", value_number);
    }
    chassis_error_set(&why, CHASSIS_INTERNAL, "a statement is not run, because %s %s", part,
                      cause != NULL ? cause
                                    : "points to a local variable of a function that has returned");
    if (sql->txn != NULL && sql->txn->failure.code == 0) {
        sql->txn->failure = why;
    }
    return sql_report_mistake(sql->db, &why, err);
}

int sql_check_live(struct chassis_sql *sql, const struct chassis_sql_query *query,
                   struct dead_stack dead, struct chassis_error *err)
{
    if (dead_stack_has(dead, query->text)) {
        return refuse_dead(sql, 0, err);
    }
    for (size_t i = 0; i < query->n_values; i++) {
        if (dead_stack_has(dead, &query->values[i]) || is_dead(&query->values[i], dead)) {
            return refuse_dead(sql, i + 1, err);
        }
    }
    return 0;
}

struct request {
    struct sql_wait *wait;
    struct chassis_sql_query query;
    struct chassis_arena *arena;
    struct chassis_sql_result *result;
    struct chassis_error *why;
};

static int execute(const struct request *r, struct sql_slot *slot)
{
    struct sql_database *db = r->wait->db;
    struct sql_collector k;
    sql_collector_init(&k, r->arena);
    int rc = sql_collector_execute(&k, slot, &r->query, r->wait, r->why);
    sql_violation_note(slot, &r->query, rc, r->wait);
    sql_observe(db, rc);
    sql_observe_read_only(db, rc, r->why);
    slot->changed = slot->changed || k.whole.rows.changed != 0;
    return sql_collector_finish(&k, rc, r->result, r->why);
}

/* The statement may have run. A read-only transaction shows that a second run does no harm. */
static int read_again(const struct request *r)
{
    struct chassis_error lost = *r->why;
    struct sql_slot *slot = NULL;
    int rc = sql_take(&r->wait->db->pool, r->wait, &slot, r->why);
    if (rc == 0) {
        chassis_counter_add(r->wait->db->metrics.retries, 1);
        rc = sql_begin(slot, "BEGIN READ ONLY", r->wait, r->why);
        rc = rc == 0 ? execute(r, slot) : rc;
        sql_give(slot);
    }
    if (rc != 0) {
        *r->why = lost;
    }
    return rc == 0 ? 0 : CHASSIS_OUTCOME_UNKNOWN;
}

/* `write` is NULL unless the statement may still share its commit. */
static int run_on(const struct request *r, struct sql_slot *slot, struct sql_write *write)
{
    if (write != NULL && sql_has_writes(slot->pool)) {
        int rc = sql_commit_group(slot, write);
        if (rc != 0 || write->state == SQL_WRITE_ANSWERED) {
            return rc;
        }
    }
    int rc = execute(r, slot);
    if (rc == 0 && slot->changed) {
        sql_observe_write(r->wait->db);
    }
    return rc;
}

int sql_run(struct sql_wait *wait, struct chassis_sql_query query, struct chassis_arena *arena,
            struct chassis_sql_result *ret_result, struct chassis_error *why)
{
    struct sql_database *db = wait->db;
    struct request r = {wait, query, arena, ret_result, why};
    bool reads = sql_kind_of(query.text) == SQL_READS;
    bool shares = !reads && !db->engine->remote && sql_only_changes_rows(query.text);
    struct sql_write write = {.query = &query, .wait = wait, .arena = arena, .why = why};
    unsigned attempt = 0;
    int rc;
    do {
        struct sql_slot *slot = NULL;
        write.state = SQL_WRITE_QUEUED;
        wait->write = shares ? &write : NULL;
        rc = sql_take(reads ? &db->pool : db->writers, wait, &slot, why);
        struct sql_write *unclaimed = write.state == SQL_WRITE_QUEUED ? wait->write : NULL;
        wait->write = NULL;
        if (rc != 0) {
            return rc;
        }
        if (slot != NULL) {
            rc = run_on(&r, slot, unclaimed);
            sql_give(slot);
        }
    } while (sql_may_retry(wait, rc, ++attempt));
    if (write.state == SQL_WRITE_ANSWERED) {
        if (write.code == 0 && ret_result != NULL) {
            *ret_result = write.result;
        }
        return write.code;
    }
    return rc == CHASSIS_OUTCOME_UNKNOWN && reads && db->engine->remote ? read_again(&r) : rc;
}

int sql_has_table(struct sql_wait *wait, const char *name, bool *ret_has, struct chassis_error *why)
{
    struct chassis_sql_result result = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = sql_run(wait, CHASSIS_SQL(wait->db->engine->find_table, name), &arena, &result, why);
    chassis_arena_fini(&arena);
    *ret_has = result.n_rows != 0;
    return rc;
}

/* PostgreSQL refuses all statements after a failed one. SQLite is made to do the same. */
static int run_within(struct sql_transaction *txn, const struct request *r)
{
    int rc = sql_wait_status(r->wait);
    rc = rc == 0 ? execute(r, txn->slot) : chassis_error_code(r->why, rc, "begin the statement");
    if (rc == CHASSIS_OUTCOME_UNKNOWN) {
        rc = CHASSIS_UNAVAILABLE; /* without its connection the transaction cannot commit */
    }
    return rc;
}

/* The names are those of OpenTelemetry's conventions. */
static struct chassis_span *begin_span(const struct sql_database *db, const char *text)
{
    struct chassis_span *span = chassis_span_begin_client("sql");
    if (span == NULL) {
        return NULL;
    }
    const char *rest = sql_statement_begin(text);
    char operation[16] = "";
    struct chassis_view first = sql_next_token(&rest);
    for (size_t i = 0; i < first.len && i < sizeof operation - 1; i++) {
        operation[i] = (char)first.data[i];
    }
    chassis_span_set_text(span, "db.system.name", db->engine->remote ? "postgresql" : "sqlite");
    chassis_span_set_text(span, "db.namespace", db->name);
    chassis_span_set_text(span, "db.query.text", text);
    chassis_span_set_text(span, "db.operation.name", operation);
    return span;
}

/* A database in memory has one connection, but warns too, so that tests show the mistake. */
static void warn_of_session_function(const char *text)
{
    const char *name = sql_find_session_function(text);
    if (name != NULL) {
        log_mistake(
            "outside a transaction each statement may get another connection, so this function "
            "gives 0 or the value of another call: use RETURNING, the result's `changed`, or "
            "chassis_sql_transaction",
            "function", name);
    }
}

static int run_checked(struct chassis_sql *sql, struct chassis_sql_query query,
                       struct chassis_arena *arena, struct chassis_sql_result *ret_result,
                       struct chassis_error *err)
{
    struct sql_database *db = sql->db;
    struct chassis_error why;
    struct chassis_arena lists;
    chassis_error_clear(&why);
    sql_violation_clear();
    if (check_query(&query, &why) != 0) {
        return sql_report_mistake(db, &why, err);
    }
    const char *text = query.text;
    if (sql->txn == NULL) {
        warn_of_session_function(text);
    }
    struct chassis_span *span = begin_span(db, text);
    uint64_t since_ns = span != NULL ? span->start_ns : chassis_os_monotonic_ns();
    chassis_arena_init(&lists, NULL, 0, 0);
    sql_bind_lists(&query, db->engine->remote, &lists);
    struct sql_wait wait = sql_wait_of_call(db);
    int rc = sql->txn != NULL
                 ? run_within(sql->txn, &(struct request){&wait, query, arena, ret_result, &why})
                 : sql_run(&wait, query, arena, ret_result, &why);
    chassis_arena_fini(&lists);
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (span != NULL) {
        trace_span_end(span, rc, now_ns, NULL, NULL);
    }
    chassis_histogram_observe(db->metrics.seconds, (double)(now_ns - since_ns) / 1e9);
    return rc != 0 ? sql_report_violation(db, text, rc, &why, err) : 0;
}

/* Without an arena only `changed` of the result is set. */
static int run(struct chassis_sql *sql, struct chassis_sql_query query, struct chassis_arena *arena,
               struct chassis_sql_result *ret_result, struct chassis_error *err)
{
    int rc = sql_check_use(sql, err);
    if (rc != 0 || sql->txn == NULL) {
        return rc != 0 ? rc : run_checked(sql, query, arena, ret_result, err);
    }
    struct chassis_error *failure = &sql->txn->failure;
    if (failure->code != CHASSIS_ABORTED && failure->code != CHASSIS_UNAVAILABLE &&
        query.text != NULL && sql_kind_of(query.text) == SQL_ROLLS_BACK_TO) {
        chassis_error_clear(failure);
    }
    rc = failure->code == 0 ? run_checked(sql, query, arena, ret_result, failure) : failure->code;
    return rc != 0 ? chassis_error_set(err, rc, "%s", failure->text) : 0;
}

TAKES_DEAD_STACK int chassis_sql(struct chassis_sql *db, struct chassis_sql_query query,
                                 struct chassis_arena *arena, struct chassis_sql_result *ret_result,
                                 struct chassis_error *err)
{
    CHASSIS_TRY(sql_check_live(db, &query, DEAD_STACK(), err));
    int rc = arena_use_default(&arena, err);
    return rc == 0 ? run(db, query, arena, ret_result, err) : rc;
}

TAKES_DEAD_STACK int chassis_sql_exec(struct chassis_sql *db, struct chassis_sql_query query,
                                      struct chassis_error *err)
{
    CHASSIS_TRY(sql_check_live(db, &query, DEAD_STACK(), err));
    return run(db, query, NULL, NULL, err);
}

TAKES_DEAD_STACK int chassis_sql_change(struct chassis_sql *db, struct chassis_sql_query query,
                                        struct chassis_error *err)
{
    CHASSIS_TRY(sql_check_live(db, &query, DEAD_STACK(), err));
    struct chassis_sql_result result = {0};
    int rc = run(db, query, NULL, &result, err);
    return rc == 0 && result.changed == 0 ? chassis_error_set(err, CHASSIS_NOT_FOUND, "not found")
                                          : rc;
}

TAKES_DEAD_STACK int chassis_sql_get_i64(struct chassis_sql *db, struct chassis_sql_query query,
                                         int64_t *ret_number, struct chassis_error *err)
{
    CHASSIS_TRY(sql_check_live(db, &query, DEAD_STACK(), err));
    struct chassis_sql_result result = {0};
    struct chassis_error why = {0};
    struct chassis_arena arena;
    uint8_t room[256];
    chassis_arena_init(&arena, room, sizeof room, 0);
    int rc = run(db, query, &arena, &result, err);
    if (rc == 0 && (result.n_rows == 0 || result.cells[0].type == CHASSIS_SQL_NULL)) {
        rc = chassis_error_set(err, CHASSIS_NOT_FOUND, "not found");
    } else if (rc == 0 && !sql_value_i64(&result.cells[0], ret_number)) {
        chassis_error_set(&why, CHASSIS_INTERNAL, "column '%s' has no integer", result.columns[0]);
        rc = sql_report_mistake(db->db, &why, err);
    }
    chassis_arena_fini(&arena);
    return rc;
}

const char *chassis_sql_engine(const struct chassis_sql *db)
{
    return db != NULL && db->db->engine != NULL ? db->db->engine->name : "";
}
