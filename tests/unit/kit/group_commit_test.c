/* Statements that share a commit of SQLite end as they would alone. */
#include <poll.h>

#include <chassis/test.h>

#include "bank.h"
#include "base/array.h"
#include "base/fault.h"

struct write {
    const char *text;
    int code;
    const char *answer; /* the changed rows and the first cell, or the violated constraint */
    int rows;           /* that it leaves in `other` */
};

static const struct write sound[] = {
    {"INSERT INTO items VALUES (7, 0) RETURNING last_insert_rowid()", 0, "1 7", 0},
    {"UPDATE items SET n = n + 1 WHERE id IN (1, 2) RETURNING n", 0, "2 1", 0},
    {"DELETE FROM items WHERE id = 99", 0, "0 0", 0},
    {"WITH old AS (SELECT 3) DELETE FROM items WHERE id IN old", 0, "1 0", 0},
    /* It would see, and remove, the rows of a statement that fails. */
    {"DELETE FROM other WHERE id = 13 RETURNING id", 0, "0 0", 0},
    /* Its result fits into the arena only once. */
    {"INSERT INTO items VALUES (4, 0) ON CONFLICT DO UPDATE SET n = n + 5 RETURNING n, "
     "zeroblob(3000)",
     0, "1 5", 0},
};

static const struct write odd[] = {
    {"INSERT INTO other (id) VALUES (1)", 0, "1 0", 1},
    {"INSERT INTO other (id) VALUES (13), (13)", CHASSIS_ALREADY_EXISTS, "other_pkey", 0},
    {"INSERT OR ROLLBACK INTO other (id) VALUES (13), (13)", CHASSIS_ALREADY_EXISTS, "other_pkey",
     0},
    {"INSERT INTO other (id, later) VALUES (13, 99)", CHASSIS_FAILED_PRECONDITION,
     "other_later_fkey", 0},
    {"INSERT OR FAIL INTO other (id) VALUES (1), (1)", CHASSIS_ALREADY_EXISTS, "other_pkey", 1},
    {"INSERT INTO other (id, item) VALUES (13, 99) RETURNING id", CHASSIS_FAILED_PRECONDITION,
     "other_item_fkey", 0},
    {"INSERT INTO other (id) VALUES (13), (-1)", CHASSIS_FAILED_PRECONDITION, "", 0},
    {"INSERT INTO other (id) VALUES (13) RETURNING zeroblob(9000)", CHASSIS_RESOURCE_EXHAUSTED, "",
     0},
    {"INSERT INTO other (id, data) VALUES (13, zeroblob(900000))", CHASSIS_NO_SPACE, "", 0},
    {"INSERT INTO nowhere VALUES (1)", CHASSIS_INTERNAL, "", 0},
    {"VACUUM", 0, "0 0", 0},
};

static struct chassis_sql *db;

static void run(struct chassis_call *call, const order *req)
{
    struct chassis_sql_result result = {0};
    struct chassis_arena arena;
    account res = KIT__V1__ACCOUNT__INIT;
    chassis_arena_init(&arena, NULL, 0, 4096);
    res.cents = chassis_sql(db, CHASSIS_SQL(req->how), &arena, &result, NULL);
    struct chassis_sql_violation violation = chassis_sql_violation();
    res.owner_name = violation.name;
    if (res.cents == 0) {
        res.owner_name =
            chassis_arena_printf(chassis_call_arena(call), "%d %d%s", (int)result.changed,
                                 result.n_rows != 0 ? (int)result.cells[0].i64 : 0, violation.name);
    }
    chassis_call_reply(call, &res);
    chassis_arena_fini(&arena);
}

static int releases; /* of transactions that hold the writer */

static int wait_for_release(struct chassis_sql *txn, void *data, struct chassis_error *err)
{
    while (releases == 0) {
        poll(NULL, 0, 5);
    }
    releases--;
    return 0;
}

static void hold_writer(struct chassis_call *call, const order *req)
{
    account res = KIT__V1__ACCOUNT__INIT;
    res.cents = chassis_sql_transaction(db, wait_for_release, NULL, NULL);
    chassis_call_reply(call, &res);
}

static void setup_writes(struct chassis *c)
{
    static const char schema[] =
        "CREATE TABLE items (id integer PRIMARY KEY, n integer);"
        "CREATE TABLE other (id integer PRIMARY KEY, item integer REFERENCES items, data blob,"
        " later integer REFERENCES items DEFERRABLE INITIALLY DEFERRED);"
        "CREATE TRIGGER positive BEFORE INSERT ON other WHEN new.id < 0"
        " BEGIN SELECT RAISE(ROLLBACK, 'negative'); END";
    static const struct chassis_sql_migration files[] = {
        {"0001_items.sql", schema, sizeof schema - 1}, {0}};
    static const struct kit_bank_handlers handlers = {.try = run, .get = hold_writer};
    db = chassis_database(c, "main");
    chassis_with_migrations(c, files);
    chassis_with_rpc_handler(c, kit_bank_service(&handlers, NULL));
}

static struct chassis_test_call *start(struct chassis_test *t, const char *method, const char *text)
{
    struct chassis_test_call *call =
        chassis_test_start(t, method, chassis_test_format(t, "{\"how\":\"%s\"}", text));
    chassis_test_advance(t, 1);
    return call;
}

static void finish(struct chassis_test *t, struct chassis_test_call *call, const struct write *w)
{
    chassis_test_finish(
        t, call, 0,
        chassis_test_format(t, "{\"cents\":%d,\"ownerName\":\"%s\"}", w->code, w->answer));
}

static void reset(struct chassis_test *t)
{
    chassis_test_query(t, "main", "PRAGMA max_page_count = 100", NULL);
    chassis_test_query(t, "main", "DELETE FROM other", NULL);
    chassis_test_query(t, "main", "DELETE FROM items", NULL);
    chassis_test_query(t, "main", "INSERT INTO items VALUES (1, 0), (2, 0), (3, 0), (4, 0)", NULL);
}

/* All sound writes queue up, with `w` at `position` among them. */
static void run_group(struct chassis_test *t, const struct write *w, size_t position)
{
    enum { N = ARRAY_LEN(sound) + 1 };
    const struct write *writes[N];
    struct chassis_test_call *calls[N];
    reset(t);
    struct chassis_test_call *holder = start(t, "Get", "");
    for (size_t i = 0, next = 0; i < N; i++) {
        writes[i] = i == position ? w : &sound[next++];
        calls[i] = start(t, "Try", writes[i]->text);
    }
    releases++;
    chassis_test_finish(t, holder, 0, "{\"cents\":0}");
    for (size_t i = 0; i < N; i++) {
        finish(t, calls[i], writes[i]);
    }
    chassis_test_query(t, "main", "SELECT group_concat(id || '=' || n) AS s FROM items",
                       "[{\"s\":\"1=1,2=1,4=5,7=0\"}]");
    chassis_test_query(t, "main", "SELECT count(*) AS n FROM other",
                       chassis_test_format(t, "[{\"n\":%d}]", w->rows));
}

static void a_lone_write_forms_no_group(struct chassis_test *t)
{
    chassis_fault_arm("sql.group.", 1);
    for (size_t i = 0; i < ARRAY_LEN(odd); i++) {
        reset(t);
        finish(t, start(t, "Try", odd[i].text), &odd[i]);
    }
    chassis_test_check(t, !chassis_fault_disarm());
}

static void a_failure_at_any_position_touches_nobody_else(struct chassis_test *t)
{
    for (size_t i = 0; i < ARRAY_LEN(odd); i++) {
        for (size_t position = 0; position <= ARRAY_LEN(sound); position++) {
            run_group(t, &odd[i], position);
        }
    }
}

static void each_fault_point_leaves_every_write_done_once(struct chassis_test *t)
{
    for (size_t i = 0; i < 4; i++) {
        unsigned passage = 0;
        do {
            chassis_fault_arm("sql.group.", ++passage);
            run_group(t, &odd[i], 2);
        } while (chassis_fault_disarm());
        chassis_test_check(t, passage > 3 * ARRAY_LEN(sound));
    }
}

static void a_group_waits_for_no_transaction_and_omits_a_cancelled_write(struct chassis_test *t)
{
    reset(t);
    start(t, "Get", "");
    chassis_test_timeout(t, 1500);
    struct chassis_test_call *first = start(t, "Try", sound[0].text);
    start(t, "Get", "");
    struct chassis_test_call *cancelled = start(t, "Try", odd[0].text);
    struct chassis_test_call *second = start(t, "Try", sound[1].text);
    chassis_test_cancel(t, cancelled);
    chassis_test_advance(t, 1); /* the loop has yet to hear of it */
    releases++;
    finish(t, first, &sound[0]);
    finish(t, second, &sound[1]);
    releases++;
    chassis_test_query(t, "main", "SELECT id FROM other", "[]");
}

CHASSIS_TEST_MAIN(setup_writes, a_lone_write_forms_no_group,
                  a_failure_at_any_position_touches_nobody_else,
                  each_fault_point_leaves_every_write_done_once,
                  a_group_waits_for_no_transaction_and_omits_a_cancelled_write)
