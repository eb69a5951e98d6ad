/* What operators see of a database: log, metrics and /readyz. */
#include "rpc/child.h"
#include "sql/internal.h"

enum { LOGGED_PER_S = 20, STATEMENT_SHOWN = 300 };

void sql_health_init(struct sql_database *db)
{
    struct chassis_label name = {"name", db->name};
    db->metrics = (struct sql_metrics){
        .seconds =
            chassis_histogram("chassis_sql_seconds", "Statements, with the wait for a connection.",
                              NULL, 0, &name, 1),
        .wait_seconds = chassis_histogram("chassis_sql_wait_seconds",
                                          "Waits for a free connection.", NULL, 0, &name, 1),
        .open = chassis_gauge("chassis_sql_connections", "Open connections.", &name, 1),
        .busy = chassis_gauge("chassis_sql_connections_busy", "Connections in use.", &name, 1),
        .up = chassis_gauge("chassis_sql_up", "1 while the database works.", &name, 1),
        .retries = chassis_counter("chassis_sql_retries_total",
                                   "Transactions and statements that were run again.", &name, 1),
    };
}

void sql_observe(struct sql_database *db, int code)
{
    if (code == 0) {
        db->answered_ns = chassis_os_monotonic_ns();
    } else if (code != CHASSIS_UNAVAILABLE && code != CHASSIS_NO_SPACE && code != CHASSIS_CORRUPT) {
        return;
    }
    db->outage = code;
    chassis_gauge_set(db->metrics.up, code == 0);
}

static bool may_log(struct sql_database *db)
{
    uint64_t second = chassis_os_monotonic_ns() / CHASSIS_NS_PER_S;
    if (atomic_exchange(&db->log_second, second) != second) {
        db->logged = 0;
    }
    return ++db->logged <= LOGGED_PER_S;
}

static void note(struct sql_database *db, const char *statement, int code,
                 const struct chassis_error *why)
{
    struct chassis_label labels[] = {{"name", db->name}, {"code", chassis_status_name(code)}};
    struct chassis_call *call = sql_call();
    chassis_counter_add(chassis_counter("chassis_sql_failures_total",
                                        "Statements and commits that failed.", labels, 2),
                        1);
    bool ordinary = chassis_status_class(code) == CHASSIS_CLASS_CALLER || code == CHASSIS_CANCELLED;
    if (may_log(db)) {
        size_t len = strnlen(statement, STATEMENT_SHOWN);
        chassis_log_at(db->log, ordinary ? CHASSIS_LOG_INFO : CHASSIS_LOG_WARN,
                       "a statement failed", chassis_f_str("database", db->name),
                       chassis_f_code(code), chassis_f_err(why),
                       chassis_f_view("statement", chassis_view(statement, len)),
                       chassis_f_str("trace_id", call != NULL ? chassis_call_trace_id(call) : ""));
    }
    rpc_call_child_failed(call, code, chassis_view(NULL, 0));
}

int sql_report(struct sql_database *db, const char *statement, int code,
               const struct chassis_error *why, struct chassis_error *err)
{
    note(db, statement, code, why);
    return chassis_error_code(err, code, "database '%s'", db->name);
}

int sql_report_mistake(struct sql_database *db, const struct chassis_error *why,
                       struct chassis_error *err)
{
    note(db, "", why->code, why);
    return chassis_error_set(err, why->code, "database '%s': %s", db->name, why->text);
}

/* The service stays ready: all its instances have the same database, and some calls need none. */
enum chassis_check_state sql_check(void *data, struct chassis_buf *ret_why)
{
    struct sql_database *db = data;
    int outage = db->outage;
    if (outage != 0) {
        chassis_buf_printf(ret_why, "the database cannot be used (%s): the log says why",
                           chassis_status_text(outage));
    } else {
        sql_keeper_problems(db, ret_why);
    }
    return ret_why->len != 0 ? CHASSIS_CHECK_DEGRADED : CHASSIS_CHECK_OK;
}
