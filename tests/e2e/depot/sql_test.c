/* Constraints, lists, arrays and pages: the same results on SQLite and on PostgreSQL. */
#include <chassis/test.h>

#include "depot.h"

static void run(struct chassis_test *t, const char *statement)
{
    chassis_test_query(t, "main", statement, NULL);
}

static void violates(struct chassis_test *t, const char *statement,
                     enum chassis_sql_constraint_kind kind, const char *name)
{
    int rc = chassis_sql_exec(db, CHASSIS_SQL(statement), NULL);
    struct chassis_sql_violation v = chassis_sql_violation();
    if (rc == 0 || v.kind != kind || strcmp(v.name, name) != 0) {
        chassis_test_fail(t, "%s: %s, kind %d, '%s'", statement, chassis_status_name(rc),
                          (int)v.kind, v.name);
    }
}

static void fill(struct chassis_test *t)
{
    run(t, "INSERT INTO owners VALUES (1, 'ann'), (2, 'bob')");
    run(t, "INSERT INTO crates VALUES ('a', 1, 1, 'x', 'Tea', 1, 1, 2, NULL)");
}

#define CRATE(column, value) "INSERT INTO crates (id, shelf, " column ") VALUES ('b', 1, " value ")"

static int go_on_after_a_failure(struct chassis_sql *txn, void *t, struct chassis_error *err)
{
    chassis_sql_exec(txn, CHASSIS_SQL("INSERT INTO owners VALUES (3, 'cy')"), err);
    chassis_sql_exec(txn, CHASSIS_SQL("SAVEPOINT before"), err);
    chassis_sql_exec(txn, CHASSIS_SQL(CRATE("owner", "$1"), 9), err);
    chassis_test_check(t, strcmp(chassis_sql_violation().name, "owner_exists") == 0);
    return chassis_sql_exec(txn, CHASSIS_SQL("ROLLBACK TO before"), err);
}

static int break_two_keys(struct chassis_sql *txn, void *t, struct chassis_error *err)
{
    chassis_sql_exec(txn, CHASSIS_SQL(CRATE("heir", "9")), err);
    return chassis_sql_exec(txn, CHASSIS_SQL("UPDATE crates SET owner = 9 WHERE id = 'b'"), err);
}

void constraints_have_kinds_and_names(struct chassis_test *t)
{
    fill(t);
    violates(t, "INSERT INTO owners VALUES (1, 'x')", CHASSIS_SQL_UNIQUE, "owners_pkey");
    violates(t, "INSERT INTO owners VALUES (3, 'ann')", CHASSIS_SQL_UNIQUE, "nick_is_free");
    violates(t, "INSERT INTO crates (id, shelf) VALUES ('a', 2)", CHASSIS_SQL_UNIQUE, "one_id");
    violates(t, CRATE("place", "1"), CHASSIS_SQL_UNIQUE, "one_in_a_place");
    violates(t, CRATE("code", "'x'"), CHASSIS_SQL_UNIQUE, "crates_code_key");
    violates(t, CRATE("label", "'TEA'"), CHASSIS_SQL_UNIQUE, "by_label");
    violates(t, CRATE("weight", "1"), CHASSIS_SQL_UNIQUE, "by_weight");
    violates(t, "UPDATE crates SET shelf = 0", CHASSIS_SQL_CHECK, "shelf_is_positive");
    violates(t, "UPDATE crates SET shelf = NULL", CHASSIS_SQL_NOT_NULL, "crates.shelf");
    violates(t, CRATE("owner", "9"), CHASSIS_SQL_FOREIGN_KEY, "owner_exists");
    violates(t, CRATE("keeper", "9"), CHASSIS_SQL_FOREIGN_KEY, "crates_keeper_fkey");
    violates(t, CRATE("heir", "9"), CHASSIS_SQL_FOREIGN_KEY, "heir_exists");
    violates(t, "DELETE FROM owners WHERE id = 1", CHASSIS_SQL_FOREIGN_KEY, "owner_exists");
    violates(t, "DELETE FROM owners WHERE id = 2", CHASSIS_SQL_FOREIGN_KEY, "crates_keeper_fkey");
    chassis_test_equal(t, chassis_sql_transaction(db, break_two_keys, t, NULL),
                       CHASSIS_FAILED_PRECONDITION);
    chassis_test_check(t, strcmp(chassis_sql_violation().name, "heir_exists") != 0);
    violates(t, "SELECT nothing", CHASSIS_SQL_NO_VIOLATION, "");
    chassis_test_equal(t, chassis_sql_transaction(db, go_on_after_a_failure, t, NULL), 0);
    chassis_test_equal(t, chassis_sql_violation().kind, CHASSIS_SQL_NO_VIOLATION);
    chassis_test_query(t, "main", "SELECT id FROM owners ORDER BY id",
                       "[{\"id\":1},{\"id\":2},{\"id\":3}]");
    chassis_test_query(t, "main", "SELECT id FROM crates", "[{\"id\":\"a\"}]");
}

static int run_within(struct chassis_sql *txn, void *statement, struct chassis_error *err)
{
    return chassis_sql_exec(txn, CHASSIS_SQL((char *)statement), err);
}

void a_named_constraint_has_its_text(struct chassis_test *t)
{
    struct chassis_error err = {0};
    char weight[] = CRATE("weight", "1"), heir[] = CRATE("heir", "9"),
         code[] = CRATE("code", "'x'");
    fill(t);
    chassis_test_equal(t, chassis_sql_transaction(db, run_within, weight, &err),
                       CHASSIS_OUT_OF_RANGE);
    chassis_test_check(t, strcmp(err.text, "too alike") == 0);
    chassis_test_equal(t, chassis_sql_transaction(db, run_within, heir, &err),
                       CHASSIS_FAILED_PRECONDITION);
    chassis_test_check(t, strcmp(err.text, "no such heir") == 0);
    chassis_test_equal(t, chassis_sql_transaction(db, run_within, code, &err),
                       CHASSIS_ALREADY_EXISTS);
    chassis_test_check(t, strstr(err.text, "code") == NULL);
    chassis_test_check(t, strcmp(chassis_sql_violation().name, "crates_code_key") == 0);
}

static int64_t number(struct chassis_test *t, struct chassis_sql_query query)
{
    int64_t n = -1;
    chassis_test_equal(t, chassis_sql_get_i64(db, query, &n, NULL), 0);
    return n;
}

#define COUNT "SELECT count(*) FROM crates WHERE "

void lists_are_parameters(struct chassis_test *t)
{
    static const char *const ids[] = {"a\"\\,{}", "NULL", "", "x') OR ('1' = '1", "\xff"};
    static int32_t many[40000]; /* more than a statement can have parameters */
    const uint64_t huge[] = {UINT64_MAX};
    const double weights[] = {1.5, 7};
    run(t, "INSERT INTO crates (id, shelf, weight) VALUES ('a\"\\,{}', 1, 1.5), ('NULL', 2, 2), "
           "('', 3, 3), ('z', 4, 4)");
    many[39999] = 4;
    chassis_test_equal(
        t,
        chassis_sql_exec(db, CHASSIS_SQL(COUNT "shelf IN (-12, $1)", CHASSIS_SQL_LIST(many, 1)),
                         NULL),
        CHASSIS_INTERNAL);
    chassis_test_equal(
        t,
        chassis_sql_exec(db, CHASSIS_SQL(COUNT "id NOT IN ($1, 'z')", CHASSIS_SQL_LIST(ids, 4)),
                         NULL),
        CHASSIS_INTERNAL);
    chassis_test_equal(t,
                       chassis_sql_exec(db,
                                        CHASSIS_SQL(COUNT "id IN (lower('Z'), $1, $2)",
                                                    CHASSIS_SQL_LIST(ids, 4), "z"),
                                        NULL),
                       CHASSIS_INTERNAL);
    chassis_test_equal(
        t,
        number(t, CHASSIS_SQL(COUNT
                              "id IN ($2, 'z') OR id IN (SELECT id FROM crates WHERE id IN ($1))",
                              CHASSIS_SQL_LIST(ids, 1), "")),
        3);
    run(t, "UPDATE crates SET code = '4' WHERE id = 'z'");
    chassis_test_equal(
        t, number(t, CHASSIS_SQL(COUNT "code IN ($1)", CHASSIS_SQL_LIST(many + 39999, 1))), 1);
    chassis_test_equal(t, number(t, CHASSIS_SQL(COUNT "id IN ($1)", CHASSIS_SQL_LIST(ids, 4))), 3);
    chassis_test_equal(
        t, number(t, CHASSIS_SQL(COUNT "id not\nin( $1 )", CHASSIS_SQL_LIST(ids, 4))), 1);
    chassis_test_equal(t, number(t, CHASSIS_SQL(COUNT "id IN ($1)", CHASSIS_SQL_LIST(ids, 0))), 0);
    chassis_test_equal(t, number(t, CHASSIS_SQL(COUNT "id NOT IN ($1)", CHASSIS_SQL_LIST(ids, 0))),
                       4);
    chassis_test_equal(
        t, number(t, CHASSIS_SQL(COUNT "weight IN ($1)", CHASSIS_SQL_LIST(weights, 2))), 1);
    chassis_test_equal(
        t,
        number(t, CHASSIS_SQL(COUNT "id IN ($1) AND id <> 'IN ($2)' AND shelf IN ($2)", "z",
                              CHASSIS_SQL_LIST(many, 40000))),
        1);
    chassis_test_equal(
        t, chassis_sql_exec(db, CHASSIS_SQL(COUNT "id IN ($1)", CHASSIS_SQL_LIST(ids, 5)), NULL),
        CHASSIS_INVALID_ARGUMENT);
    chassis_test_equal(
        t,
        chassis_sql_exec(db, CHASSIS_SQL(COUNT "shelf IN ($1)", CHASSIS_SQL_LIST(huge, 1)), NULL),
        CHASSIS_INVALID_ARGUMENT);
}

/* `pattern` NULL: the row does not fit. */
static void fills(struct chassis_test *t, const char *statement, const char *pattern)
{
    Crate crate = DEPOT__V1__CRATE__INIT;
    struct chassis_buf json = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    chassis_test_equal(t, chassis_sql_get(db, CHASSIS_SQL(statement), &arena, &crate, NULL),
                       pattern != NULL ? 0 : CHASSIS_INTERNAL);
    chassis_test_equal(t, chassis_to_json(&crate, &json, NULL), 0);
    chassis_test_match(t, (const char *)json.data, pattern);
    chassis_buf_fini(&json);
    chassis_arena_fini(&arena);
}

void arrays_fill_repeated_fields(struct chassis_test *t)
{
    static const char *const tags[] = {"a\"\\,{}", "NULL", "", " é "};
    const int64_t counts[] = {INT64_MIN, 2};
    const Depot__V1__Size sizes[] = {DEPOT__V1__SIZE__SIZE_LARGE};
    chassis_test_chassis(t);
    chassis_test_equal(
        t,
        chassis_sql_exec(db,
                         CHASSIS_SQL("INSERT INTO lists VALUES ($1, $2, $3)",
                                     CHASSIS_SQL_LIST(tags, 4), CHASSIS_SQL_LIST(counts, 2),
                                     CHASSIS_SQL_LIST(sizes, 1)),
                         NULL),
        0);
    chassis_test_equal(
        t,
        number(t, CHASSIS_SQL("SELECT count(*) FROM lists WHERE tags IN ($1, '{}', $2)",
                              CHASSIS_SQL_LIST(tags, 1), CHASSIS_SQL_LIST(tags, 4))),
        1);
    fills(t, "SELECT * FROM lists",
          "{\"tags\":[\"a\\\"\\\\,{}\",\"NULL\",\"\",\" é "
          "\"],\"counts\":[\"-9223372036854775808\",2],\"sizes\":[\"SIZE_LARGE\"]}");
    fills(t,
          strcmp(chassis_sql_engine(db), "sqlite") == 0
              ? "SELECT json_array(true, false) AS checks, json_array('small') AS sizes, '[]' AS "
                "tags,"
                " json_array('2030-01-31 12:00:00') AS moves"
              : "SELECT ARRAY[true, false] AS checks, ARRAY['small'] AS sizes, ARRAY[]::text[] AS "
                "tags,"
                " ARRAY[timestamptz '2030-01-31 12:00:00Z'] AS moves",
          "{\"checks\":[true,false],\"sizes\":[\"SIZE_SMALL\"],\"tags\":[],\"moves\":[\"2030-01-"
          "31T12:00:00Z\"]}");
    fills(t, "SELECT '{a,NULL}' AS tags", NULL);
    fills(t, "SELECT '{{a},{b}}' AS tags", NULL);
    fills(t, "SELECT '{\"a' AS tags", NULL);
    fills(t, "SELECT '{x}' AS counts", NULL);
}

void json_has_the_spellings_of_columns(struct chassis_test *t)
{
    static const char rows[] =
        "[{\"id\": 7, \"size\": \"large\", \"is_open\": 1, \"packed_at\": \"2030-01-31 "
        "12:00:00.25\","
        " \"sizes\": \"[\\\"small\\\", 2]\", \"seal\": \"\\\\x00ff\", \"gone\": [{}], \"maybe\": "
        "null,"
        " \"moves\": [60, \"2030-01-01T00:00:00.000000001Z\"], \"labels\": {\"a\": 1}}]";
    Depot__V1__Page page = DEPOT__V1__PAGE__INIT;
    struct chassis_buf json = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    chassis_test_chassis(t);
    chassis_test_equal(
        t, chassis_sql_get(db, CHASSIS_SQL("SELECT $1 AS crates", rows), &arena, &page, NULL), 0);
    chassis_test_equal(t, chassis_to_json(page.crates[0], &json, NULL), 0);
    chassis_test_match(
        t, (const char *)json.data,
        "{\"id\":\"7\",\"size\":\"SIZE_LARGE\",\"isOpen\":true,\"seal\":\"AP8=\","
        "\"packedAt\":\"2030-01-31T12:00:00.250Z\",\"sizes\":[\"SIZE_SMALL\",\"SIZE_LARGE\"],"
        "\"moves\":[\"1970-01-01T00:01:00Z\",\"2030-01-01T00:00:00.000000001Z\"],"
        "\"labels\":{\"a\":\"1\"}}");
    chassis_buf_fini(&json);
    chassis_arena_fini(&arena);
    fills(t, "SELECT '[2]' AS checks", NULL);
    fills(t, "SELECT '{\"cents\":1,}' AS price", NULL);
}

void a_violation_belongs_to_its_call(struct chassis_test *t)
{
    fill(t);
    for (int i = 0; i < 4; i++) {
        chassis_test_call(t, "Violate", "{\"pageToken\":\"UPDATE crates SET shelf = 0\"}", 0,
                          "{\"nextPageToken\":\"shelf_is_positive\"}");
        chassis_test_call(t, "Violate", "{}", 0, "{\"nextPageToken\":\"\"}");
    }
}

/* chassis/resources.py reads the warnings. */
void mistakes_are_warned_of(struct chassis_test *t)
{
    for (int i = 0; i < 2; i++) {
        chassis_test_call(t, "Violate", "{\"pageSize\":-1}", CHASSIS_PERMISSION_DENIED, NULL);
        number(t, CHASSIS_SQL(COUNT "id IN ($1, code)", CHASSIS_SQL_LIST(&i, 1)));
        fills(t, "SELECT 'a' AS id, 'b' AS id", "{\"id\":\"b\"}");
        fills(t, "SELECT '[\"huge\", \"small\"]' AS sizes", "{\"sizes\":[\"SIZE_SMALL\"]}");
    }
}

void a_marked_line_is_for_one_engine(struct chassis_test *t)
{
    chassis_test_query(t, "main", "INSERT INTO tickets DEFAULT VALUES RETURNING id, note",
                       "[{\"id\":1,\"note\":\"-- draft:postgres\\nis no mark here\"}]");
}

static void fill_shelves(struct chassis_test *t)
{
    run(t, "INSERT INTO crates (id, shelf, place) VALUES ('a', 2, 1), ('b', 1, 2), ('c', 2, 3), "
           "('d', 1, 1),"
           " ('e', 10, 1), ('f', 2, 2)");
}

static const char *page(struct chassis_test *t, const char *order, int size, const char *token,
                        int code, const char *answer)
{
    return chassis_test_call(
        t, "List",
        chassis_test_format(t, "{\"orderBy\":\"%s\",\"pageSize\":%d,\"pageToken\":\"%s\"}", order,
                            size, token),
        code, answer);
}

static void lists(struct chassis_test *t, const char *order, int size, const char *expected)
{
    const char *ids = "", *token = "";
    do {
        const char *answer = page(t, order, size, token, 0, NULL);
        for (const char *at = answer; (at = strstr(at, "\"id\":\"")) != NULL; at++) {
            ids = chassis_test_format(t, "%s%c", ids, at[6]);
        }
        ids = chassis_test_format(t, "%s|", ids);
        token = strstr(answer, "nextPageToken") != NULL
                    ? chassis_test_value(t, answer, "nextPageToken")
                    : "";
    } while (token[0] != '\0');
    if (strcmp(ids, expected) != 0) {
        chassis_test_fail(t, "%s: %s, not %s", order, ids, expected);
    }
}

void pages_have_each_row_once(struct chassis_test *t)
{
    lists(t, "id", 0, "|");
    fill_shelves(t);
    lists(t, "id", 0, "abc|def|");
    lists(t, "id DESC", 99, "fedcb|a|");
    lists(t, "shelf_number, place", 2, "db|af|ce|");
    lists(t, "shelf_number desc, place ASC", 1, "e|a|f|c|d|b|");
    lists(t, "place, shelf_number DESC, id", 2, "ea|df|bc|");
    const char *token = chassis_test_value(t, page(t, "id", 2, "", 0, NULL), "nextPageToken");
    run(t, "DELETE FROM crates WHERE id <= 'b'");
    page(t, "id", 1, token, 0, "{\"crates\":[{\"id\":\"c\"}]}");
}

void wrong_pages_are_refused(struct chassis_test *t)
{
    fill_shelves(t);
    const char *token = chassis_test_value(t, page(t, "id", 2, "", 0, NULL), "nextPageToken");
    for (int i = 0; token[i] != '\0'; i++) {
        page(t, "id", 2,
             chassis_test_format(t, "%.*s%c%s", i, token, token[i] != 'A' ? 'A' : 'B',
                                 token + i + 1),
             CHASSIS_INVALID_ARGUMENT, "page_token");
    }
    page(t, "id", 2, "b", CHASSIS_INVALID_ARGUMENT, "page_token");
    page(t, "id DESC", 2, token, CHASSIS_INVALID_ARGUMENT, "page_token");
    page(t, "id", -1, "", CHASSIS_INVALID_ARGUMENT, "page_size");
    page(t, "shelf_number", 1, "", CHASSIS_INTERNAL, "unique column");
    page(t, "id; DROP TABLE crates", 1, "", CHASSIS_INTERNAL, "order_by");
    page(t, "1", 1, "", CHASSIS_INVALID_ARGUMENT, "must match \"^\\D*$\"");

    /* The NULL comes last, which is in another order on each engine. */
    const char *order =
        strcmp(chassis_sql_engine(db), "sqlite") == 0 ? "place DESC, id" : "place, id";
    run(t, "UPDATE crates SET place = NULL WHERE id = 'e'");
    token = chassis_test_value(t, page(t, order, 3, "", 0, NULL), "nextPageToken");
    page(t, order, 3, token, CHASSIS_INTERNAL, "never NULL");
    run(t, "UPDATE crates SET place = NULL");
    page(t, "place, id", 2, "", CHASSIS_INTERNAL, "never NULL");
}

static int publish(struct chassis_sql *txn, void *data, struct chassis_error *err)
{
    return chassis_sql_publish(txn, &(struct chassis_event){.type = chassis_view_str("a")}, err);
}

void a_missing_broker_is_no_fault_of_the_caller(struct chassis_test *t)
{
    struct chassis_error err = {0};
    fill(t);
    chassis_test_equal(t, chassis_sql_transaction(db, publish, t, &err), CHASSIS_INTERNAL);
    chassis_test_check(t, strstr(err.text, "chassis_with_broker") != NULL);
}
