/* The variables LEDGER_NAME, LEDGER_MIGRATIONS (a folder) and LEDGER_SUBSCRIBE make other services of
 * this one. */
#include "ledger.h"

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>

#include "ledger/v1/ledger.chassis.h"

typedef Ledger__V1__Statement Statement;
typedef Ledger__V1__Value Value;
#define KIND(name) LEDGER__V1__VALUE__KIND_##name

static struct chassis_sql *db;

static void *room(size_t bytes)
{
    return chassis_arena_zalloc(chassis_call_answer_arena(chassis_current()), bytes + 1);
}

static struct chassis_sql_value value_of(const Value *v)
{
    switch ((int)v->kind_case) {
    case KIND(TEXT):
        return chassis_sql_text(v->text);
    case KIND(RAW_TEXT):
        return chassis_sql_text_view(chassis_view(v->raw_text.data, v->raw_text.len));
    case KIND(DATA):
        return chassis_sql_bytes(v->data.data, v->data.len);
    case KIND(I64):
        return chassis_sql_i64(v->i64);
    case KIND(U64):
        return chassis_sql_u64(v->u64);
    case KIND(F64):
        return chassis_sql_f64(v->f64);
    case KIND(TRUTH):
        return chassis_sql_bool(v->truth);
    case KIND(TIME):
        return chassis_sql_timestamp(v->time);
    default:
        return chassis_sql_null();
    }
}

static struct chassis_sql_query query_of(const Statement *s)
{
    struct chassis_sql_value *values = room(s->n_values * sizeof *values);
    for (size_t i = 0; i < s->n_values; i++) {
        values[i] = value_of(s->values[i]);
    }
    return (struct chassis_sql_query){s->text, values, s->n_values};
}

static Value *cell_of(const struct chassis_sql_value *cell)
{
    Value *v = room(sizeof *v);
    ledger__v1__value__init(v);
    if (cell->type == CHASSIS_SQL_TEXT || cell->type == CHASSIS_SQL_BYTES) {
        v->kind_case = cell->type == CHASSIS_SQL_TEXT ? KIND(RAW_TEXT) : KIND(DATA);
        v->data = (ProtobufCBinaryData){cell->view.len, (uint8_t *)(uintptr_t)cell->view.data};
    } else if (cell->type == CHASSIS_SQL_F64) {
        v->kind_case = KIND(F64);
        v->f64 = cell->f64;
    } else if (cell->type != CHASSIS_SQL_NULL) {
        v->kind_case = KIND(I64);
        v->i64 = cell->i64;
    }
    return v;
}

struct run {
    const Ledger__V1__RunRequest *request;
    struct chassis_sql_result result;
    uint32_t attempts;
};

static int run_all(struct chassis_sql *sql, void *data, struct chassis_error *err)
{
    struct run *run = data;
    run->attempts++;
    for (size_t i = 0; i < run->request->n_statements; i++) {
        const Statement *s = run->request->statements[i];
        struct chassis_event event = {.type = chassis_view_str("noted"),
                                      .subject = chassis_view_str(s->publish)};
        int rc = s->publish[0] != '\0'
                     ? chassis_sql_publish(sql, &event, err)
                     : chassis_sql(s->outside ? db : sql, query_of(s), NULL, &run->result, err);
        if (rc != 0 && !s->ignore_failure) {
            return rc;
        }
    }
    return 0;
}

static void run(struct chassis_call *call, const Ledger__V1__RunRequest *req)
{
    Ledger__V1__Rows rows = LEDGER__V1__ROWS__INIT;
    struct chassis_error err = {0};
    struct run run = {.request = req};
    if ((req->transaction ? chassis_sql_transaction(db, run_all, &run, &err)
                          : run_all(db, &run, &err)) != 0) {
        chassis_error_wrap(&err, "%s after %u attempts", chassis_status_name(err.code),
                           run.attempts);
        chassis_call_fail_error(call, &err);
        return;
    }
    rows.n_cells = run.result.n_rows * run.result.n_columns;
    rows.cells = room(rows.n_cells * sizeof(Value *));
    for (size_t i = 0; i < rows.n_cells; i++) {
        rows.cells[i] = cell_of(&run.result.cells[i]);
    }
    rows.changed = run.result.changed;
    rows.attempts = run.attempts;
    chassis_call_reply(call, &rows);
}

static void reply(struct chassis_call *call, const Statement *req)
{
    chassis_sql_reply(call, db, query_of(req));
}

static void list(struct chassis_call *call, const Statement *req)
{
    Ledger__V1__Everything res = LEDGER__V1__EVERYTHING__INIT;
    struct chassis_error err = {0};
    int rc = req->field[0] != '\0'
                 ? chassis_sql_list(db, query_of(req), NULL, &res, req->field, &err)
                 : chassis_sql_get(db, query_of(req), NULL, &res, &err);
    rc != 0 ? chassis_call_fail_error(call, &err) : chassis_call_reply(call, &res);
}

static int add_one(struct chassis_sql *txn, void *data, struct chassis_error *err)
{
    const struct chassis_view *id = data;
    int64_t n = 0;
    int rc =
        chassis_sql_get_i64(txn, CHASSIS_SQL("SELECT n FROM notes WHERE id = $1", *id), &n, err);
    return rc != 0
               ? rc
               : chassis_sql_change(
                     txn, CHASSIS_SQL("UPDATE notes SET n = $2 WHERE id = $1", *id, n + 1), err);
}

static void count(struct chassis_call *call, const Statement *req)
{
    Ledger__V1__Rows rows = LEDGER__V1__ROWS__INIT;
    struct chassis_error err = {0};
    struct chassis_view id = chassis_view_str(req->text);
    int rc = chassis_sql_transaction(db, add_one, &id, &err);
    rc != 0 ? chassis_call_fail_error(call, &err) : chassis_call_reply(call, &rows);
}

static int on_count(const struct chassis_event *event, void *data)
{
    struct chassis_view id = event->subject;
    return chassis_sql_transaction_once(db, event, add_one, &id, NULL);
}

void ledger_setup(struct chassis *c)
{
    static const struct ledger_handlers handlers = {
        .run = run, .get = reply, .stream = reply, .list = list, .count = count};
    static const struct chassis_subscribe_options groups[] = {{.group = "one", .earliest = true},
                                                              {.group = "two", .earliest = true}};
    db = chassis_database(c, "main");
    chassis_with_rpc_handler(c, ledger_service(&handlers, NULL));
    chassis_with_broker(c, &chassis_broker_catalyst);
    for (size_t i = 0; i < 2 && getenv("LEDGER_SUBSCRIBE") != NULL; i++) {
        chassis_with_subscription(c, "catalyst", "count", &groups[i], on_count, NULL);
    }
}

static const struct chassis_sql_migration *read_folder(const char *folder, struct chassis_arena *a)
{
    enum { BYTES_MAX = 1 << 16 };
    glob_t found = {0};
    glob(chassis_arena_printf(a, "%s/*", folder), 0, NULL, &found);
    struct chassis_sql_migration *files =
        chassis_arena_zalloc(a, (found.gl_pathc + 1) * sizeof *files);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        void *data = chassis_arena_alloc(a, BYTES_MAX);
        FILE *f = fopen(found.gl_pathv[i], "rbe");
        if (f == NULL) {
            abort();
        }
        files[i] = (struct chassis_sql_migration){
            chassis_arena_strdup(a, strrchr(found.gl_pathv[i], '/') + 1), data,
            fread(data, 1, BYTES_MAX, f)};
        fclose(f);
    }
    globfree(&found);
    return files;
}

int main(int argc, char **argv)
{
    const char *name = getenv("LEDGER_NAME"), *folder = getenv("LEDGER_MIGRATIONS");
    struct chassis *c = chassis_new(name != NULL ? name : "ledger", argc, argv);
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    ledger_setup(c);
    if (folder != NULL) {
        chassis_with_migrations(c, read_folder(folder, &arena));
    }
    chassis_register(c, "tests", NULL, 0);
    int code = chassis_run(c);
    chassis_arena_fini(&arena);
    return code;
}
