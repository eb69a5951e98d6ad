/* What operators see of a database: log, metrics and /readyz. */
#include "os/disk.h"
#include "rpc/child.h"
#include "sql/advertise.h"
#include "sql/internal.h"

enum {
    LOGGED_PER_S = 20,
    STATEMENT_SHOWN = 300,
    SILENT_MS = 8000, /* the keeper asks far more often, unless it hangs in a statement itself */
    FAULT_MS = 60000, /* for so long a fault is shown after the last failure */
    STALL_SHOWN_MS = 4000, /* the keeper confirms a stall each second */
    WRITING_MS = 10000,    /* so long SQLite's writer may keep all other writes waiting */
    RECONNECT_MS = 1000,   /* between two searches for a host that takes writes */
};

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

static void look_at_file(struct path_probe *probe)
{
    struct sql_file *file = chassis_container_of(probe, struct sql_file, probe);
    file->has_moved = chassis_disk_has_moved(file->path, &file->st);
}

void sql_health_note_file(struct sql_database *db)
{
    char path[PATH_MAX];
    if (!db->engine->remote && !db->in_memory && sql_find_file(db->url, path, &db->file.st)) {
        db->file.path = path_pin(db->c, chassis_arena_strdup(&db->c->route_memory, path));
        db->file.probe.look = look_at_file;
    }
}

static uint64_t ms_since(uint64_t then_ns)
{
    return (chassis_os_monotonic_ns() - then_ns) / CHASSIS_NS_PER_MS;
}

static bool write_hangs(const struct sql_database *db)
{
    uint64_t writing_ns = db->writing_ns;
    return writing_ns != 0 && ms_since(writing_ns) > WRITING_MS;
}

void sql_observe(struct sql_database *db, int code)
{
    if (code == 0) {
        db->answered_ns = chassis_os_monotonic_ns();
    } else if (code != CHASSIS_UNAVAILABLE) {
        return;
    }
    db->outage = code;
    chassis_gauge_set(db->metrics.up, code == 0 && db->fault == SQL_SOUND &&
                                          db->stall == SQL_SOUND && !write_hangs(db));
}

/* A read shows nothing about the disk's room or a lock, and a write nothing about damage elsewhere. */
void sql_observe_write(struct sql_database *db)
{
    if (db->fault != SQL_SOUND && db->fault != SQL_DAMAGED) {
        db->fault = SQL_SOUND;
        sql_observe(db, 0);
    }
}

void sql_observe_stall(struct sql_database *db, enum sql_fault stall)
{
    db->stall_ns = chassis_os_monotonic_ns();
    db->stall = (int)stall;
    sql_observe(db, 0);
}

static bool is_read_only(const struct sql_database *db, int code, const char *text)
{
    return code == CHASSIS_UNAVAILABLE &&
           strstr(text, db->engine->remote ? "SQLSTATE 25006" : "readonly database") != NULL;
}

void sql_observe_read_only(struct sql_database *db, int code, const struct chassis_error *why)
{
    if (is_read_only(db, code, why->text) && ms_since(db->read_only_ns) > RECONNECT_MS) {
        db->read_only_ns = chassis_os_monotonic_ns();
    }
}

static enum sql_fault fault_of(const struct sql_database *db, int code, const char *text)
{
    if (code == CHASSIS_NO_SPACE || code == CHASSIS_CORRUPT) {
        return code == CHASSIS_CORRUPT ? SQL_DAMAGED : SQL_FULL;
    }
    if (is_read_only(db, code, text)) {
        return SQL_READ_ONLY;
    }
    if (db->engine->remote) {
        bool unreplicated =
            code == CHASSIS_OUTCOME_UNKNOWN && strstr(text, "is not replicated") != NULL;
        return unreplicated ? SQL_UNREPLICATED : SQL_SOUND;
    }
    if (code == CHASSIS_UNAVAILABLE || code == CHASSIS_OUTCOME_UNKNOWN) {
        return SQL_DISK_FAILS;
    }
    bool gave_up = code == CHASSIS_DEADLINE_EXCEEDED || code == CHASSIS_CANCELLED;
    return gave_up && strstr(text, "database is locked") != NULL ? SQL_LOCKED : SQL_SOUND;
}

static void observe_failure(struct sql_database *db, int code, const struct chassis_error *why)
{
    enum sql_fault fault = fault_of(db, code, why->text);
    if (fault != SQL_SOUND) {
        db->fault_ns = chassis_os_monotonic_ns();
        db->fault = (int)fault;
        sql_observe(db, 0); /* it has answered */
    }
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
    observe_failure(db, code, why);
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
    static const char *const faults[] = {
        [SQL_FULL] = "the disk of the database is full",
        [SQL_READ_ONLY] = "the database is read-only",
        [SQL_LOCKED] = "another process has locked the database",
        [SQL_DISK_FAILS] = "the disk of the database fails",
        [SQL_DAMAGED] = "the database is damaged",
        [SQL_ROWS_LOCKED] =
            "another transaction has locked a table or rows that statements wait for",
        [SQL_UNREPLICATED] = "no synchronous standby confirms the commits of the database"};
    struct sql_database *db = data;
    if (db->fault != SQL_SOUND && ms_since(db->fault_ns) > FAULT_MS) {
        db->fault = SQL_SOUND;
    }
    if (db->stall != SQL_SOUND && ms_since(db->stall_ns) > STALL_SHOWN_MS) {
        db->stall = SQL_SOUND;
    }
    int outage = db->outage, stall = db->stall, fault = stall != SQL_SOUND ? stall : db->fault;
    if (db->open && db->file.path != NULL) {
        path_probe_poll(db->c, &db->file.probe);
    }
    if (db->file.has_moved) {
        chassis_buf_append_str(
            ret_why, "the file of the database was moved, removed or replaced, and writes still go "
                     "to the old one: put it back, or restart the service if that was meant");
    } else if (outage != 0 && db->login_refused) {
        chassis_buf_append_str(ret_why,
                               "the database cannot be used: the password is wrong or missing");
    } else if (outage != 0) {
        chassis_buf_printf(ret_why, "the database cannot be used (%s): the log says why",
                           chassis_status_text(outage));
    } else if (db->open && db->engine->remote && ms_since(db->answered_ns) > SILENT_MS) {
        chassis_buf_printf(ret_why, "the database cannot be used: no answer for %d s",
                           SILENT_MS / 1000);
    } else if (fault != SQL_SOUND) {
        chassis_buf_append_str(ret_why, faults[fault]);
    } else if (db->open && write_hangs(db)) {
        chassis_buf_printf(ret_why,
                           "a write has taken over %d s, and no other can begin: the "
                           "disk hangs, or a transaction does not end",
                           WRITING_MS / 1000);
    }
    if (db->open) {
        chassis_gauge_set(db->metrics.up, ret_why->len == 0);
    }
    if (ret_why->len == 0) {
        sql_keeper_problems(db, ret_why);
    }
    return ret_why->len != 0 ? CHASSIS_CHECK_DEGRADED : CHASSIS_CHECK_OK;
}
