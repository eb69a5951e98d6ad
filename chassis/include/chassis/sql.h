/* SQL databases: SQLite in the data directory, or PostgreSQL. See docs/guide/sql.md.
 *
 *     db = chassis_database(c, "main");                         // databases.main.url
 *
 *     static int get(struct chassis_call *call, const shop_GetRequest *req, shop_Product *res,
 *                    struct chassis_error *err)
 *     {
 *         const char *select = "SELECT sku, name, cents AS \"price.cents\" FROM products WHERE sku = $1";
 *         return chassis_sql_get(db, CHASSIS_SQL(select, req->sku), NULL, res, err);
 *     }
 *
 * Invariants: values never become part of the SQL text. A statement ends with the deadline or the
 * cancellation of chassis_current(), and after databases.NAME.timeout at the latest. What the
 * database says about a failure goes to the log only, so `err` may be passed on to a caller.
 * Threads: the functions block, so call them on workers. On the loop they fail at once.
 * Ownership: results live in `arena`. NULL stands for the answer arena of chassis_current().
 *
 * Statuses:
 *   ALREADY_EXISTS       a unique key
 *   FAILED_PRECONDITION  a foreign key, CHECK or NOT NULL
 *   INVALID_ARGUMENT     a value that the database cannot take
 *   ABORTED              a conflict with other transactions, also after the retries
 *   UNAVAILABLE          no connection; nothing was changed
 *   OUTCOME_UNKNOWN      the connection was lost while a change was being committed, or the disk or
 *                        a synchronous standby has not confirmed it in time; it may still take effect
 *   DEADLINE_EXCEEDED, CANCELLED, NO_SPACE, RESOURCE_EXHAUSTED (a result above 64 MiB)
 *   INTERNAL             a mistake in the statement
 */
#ifndef CHASSIS_SQL_H
#define CHASSIS_SQL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <chassis/arena.h>
#include <chassis/buf.h>
#include <chassis/cxx.h>
#include <chassis/error.h>
#include <chassis/resource.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis;
struct chassis_call;
struct chassis_event;
struct Google__Protobuf__Timestamp;

/* A database, or a transaction in one. */
struct chassis_sql;

/* Before chassis_run this adds the database and its keys databases.NAME.*. It is opened and migrated
 * before the runners start. Later calls return the same database, or NULL if there is none of this
 * name. `name` has lower-case letters, digits and '_'. */
struct chassis_sql *chassis_database(struct chassis *c, const char *name);
/* "sqlite" or "postgres", for statements that differ. Valid once the database is open. */
const char *chassis_sql_engine(const struct chassis_sql *db);

enum chassis_sql_type {
    CHASSIS_SQL_NULL,
    CHASSIS_SQL_TEXT, /* UTF-8 without NUL */
    CHASSIS_SQL_BYTES,
    CHASSIS_SQL_I64,
    CHASSIS_SQL_U64, /* only as a parameter; refused above INT64_MAX */
    CHASSIS_SQL_F64,
    CHASSIS_SQL_BOOL,  /* SQLite returns an I64 */
    CHASSIS_SQL_TIME,  /* SQLite returns a TEXT: "2030-01-31 12:00:00.250000", in UTC */
    CHASSIS_SQL_ITEMS, /* only as a parameter: CHASSIS_SQL_LIST */
};

struct chassis_sql_items;

struct chassis_sql_value {
    enum chassis_sql_type type;
    union {
        struct chassis_view view; /* TEXT and BYTES; in a result a NUL follows */
        int64_t i64;              /* also BOOL: 0 or 1 */
        uint64_t u64;
        double f64;
        int64_t time_us; /* since the epoch */
        const struct chassis_sql_items *items;
    };
};

/* Values for the parameters of a statement. Text and bytes are borrowed. A time is in microseconds
 * since the epoch. */
struct chassis_sql_value chassis_sql_null(void);
struct chassis_sql_value chassis_sql_text(const char *text); /* NULL gives NULL */
struct chassis_sql_value chassis_sql_text_view(struct chassis_view text);
struct chassis_sql_value chassis_sql_bytes(const void *data, size_t len);
struct chassis_sql_value chassis_sql_i64(int64_t number);
struct chassis_sql_value chassis_sql_u64(uint64_t number);
struct chassis_sql_value chassis_sql_f64(double number);
struct chassis_sql_value chassis_sql_bool(bool truth);
struct chassis_sql_value chassis_sql_time(int64_t time_us);
/* NULL gives NULL. */
struct chassis_sql_value chassis_sql_timestamp(const struct Google__Protobuf__Timestamp *time);

/* The time of this process, in microseconds on both engines. */
struct chassis_sql_value chassis_sql_now(void);

/* An `optional` field of the message that `message` points to; NULL unless it is set. */
#define CHASSIS_SQL_OPTIONAL(message, field)                                                       \
    ((message)->_##field##_case != 0 ? CHASSIS_SQL_1_((message)->field) : chassis_sql_null())

/* CHASSIS_SQL_LIST(items, n) is a list as one value, and lives as long as a query. `items` is an array of
 * strings, doubles, enums or integers of 32 or 64 bits, such as a repeated field. It may be empty.
 * "id IN ($1)" and "id NOT IN ($1)" work on both engines. Elsewhere it is an array for PostgreSQL, and
 * the text of a JSON array for SQLite. */
#define CHASSIS_SQL_LIST(items, n)                                                                 \
    chassis_sql_items_(&(const struct chassis_sql_items){(items), (n), CHASSIS_SQL_READER_(items)})

/* One statement. $1, $2 … stand for the values, in any order and as often as needed. */
struct chassis_sql_query {
    const char *text;
    const struct chassis_sql_value *values;
    size_t n_values;
};

/* CHASSIS_SQL(text, values…) is a query. It lives as long as a literal (<chassis/short_names.h>), and
 * borrows its texts, bytes and items. The C type of each of
 * the up to 23 values decides: strings and views are text; integers, enums, bool, float and double
 * are themselves; a pointer to a Timestamp is a time; or it is a struct chassis_sql_value. */
#define CHASSIS_SQL(...)                                                                           \
    chassis_sql_query_((const struct chassis_sql_value[]){CHASSIS_SQL_EACH_(__VA_ARGS__)},         \
                       CHASSIS_SQL_COUNT_(__VA_ARGS__))

struct chassis_sql_result {
    size_t n_rows, n_columns;
    const char *const *columns;            /* their names */
    const struct chassis_sql_value *cells; /* row by row */
    uint64_t changed;                      /* rows inserted, updated or deleted */
};

/* Runs a statement. Outside a transaction it is one of its own. */
int chassis_sql(struct chassis_sql *db, struct chassis_sql_query query, struct chassis_arena *arena,
                struct chassis_sql_result *ret_result, struct chassis_error *err);
/* The same without a result. */
int chassis_sql_exec(struct chassis_sql *db, struct chassis_sql_query query,
                     struct chassis_error *err);
/* The same, but CHASSIS_NOT_FOUND if it changed no row. */
int chassis_sql_change(struct chassis_sql *db, struct chassis_sql_query query,
                       struct chassis_error *err);
/* The integer in the first column of the first row. CHASSIS_NOT_FOUND: no row, or NULL. */
int chassis_sql_get_i64(struct chassis_sql *db, struct chassis_sql_query query, int64_t *ret_number,
                        struct chassis_error *err);

/* Rows as messages. Each column fills the field of its name; "price.cents" is a nested field. Enums
 * come from numbers or names (STATE_PAID or paid), Timestamps from times, other messages and repeated
 * fields from JSON, repeated fields also from arrays. NULL leaves a field as it is. A column that fits
 * no field is INTERNAL. */

/* Fills `message`, which is initialised, from the first row. CHASSIS_NOT_FOUND without a row. */
int chassis_sql_get(struct chassis_sql *db, struct chassis_sql_query query,
                    struct chassis_arena *arena, void *message, struct chassis_error *err);
/* Sets the repeated `field` of `message` to the rows. A field of scalars takes one column. */
int chassis_sql_list(struct chassis_sql *db, struct chassis_sql_query query,
                     struct chassis_arena *arena, void *message, const char *field,
                     struct chassis_error *err);
/* Fills `response` with the page of the rows that the request of `call` asks for: its first repeated
 * field, and next_page_token. `query` is a SELECT without ORDER BY and LIMIT. A column of
 * paging.order_by needs no field. Errors also as of chassis_page_read. */
int chassis_sql_page(struct chassis_call *call, struct chassis_sql *db,
                     struct chassis_sql_query query, struct chassis_paging paging, void *response,
                     struct chassis_error *err);
/* A new message from a row. `descriptor` is the type's ProtobufCMessageDescriptor. */
int chassis_sql_message(const struct chassis_sql_result *result, size_t row, const void *descriptor,
                        struct chassis_arena *arena, void **ret_message, struct chassis_error *err);
/* Sends each row as a message of `call`, which is a stream from the server. */
int chassis_sql_send(struct chassis_call *call, struct chassis_sql *db,
                     struct chassis_sql_query query, struct chassis_error *err);
/* Ends `call`. The first row is the answer, and no row is NOT_FOUND. A stream from the server gets
 * all rows. A failure is the call's status. A function uses chassis_sql_get or chassis_sql_send. */
void chassis_sql_reply(struct chassis_call *call, struct chassis_sql *db,
                       struct chassis_sql_query query);

enum chassis_sql_constraint_kind {
    CHASSIS_SQL_NO_VIOLATION,
    CHASSIS_SQL_UNIQUE, /* also a primary key */
    CHASSIS_SQL_FOREIGN_KEY,
    CHASSIS_SQL_CHECK,
    CHASSIS_SQL_NOT_NULL,
    CHASSIS_SQL_OTHER_CONSTRAINT, /* an exclusion constraint, or the exception of a trigger */
};

/* The name is the one after CONSTRAINT, or that of a unique index. A key without one is called as by
 * PostgreSQL: "shows_pkey", "shows_title_key", "bookings_show_fkey". NOT NULL is "shows.title". */
struct chassis_sql_violation {
    enum chassis_sql_constraint_kind kind;
    char name[128]; /* "" = it has none */
};
/* The constraint at which the last statement or transaction of this thread and call has failed, if any. */
struct chassis_sql_violation chassis_sql_violation(void);

/* What callers are told when the constraint of this name fails. */
struct chassis_sql_constraint {
    const char *name;
    const char *text; /* "the show is sold out" */
    int code;         /* 0 = ALREADY_EXISTS or FAILED_PRECONDITION, as without this row */
};
/* Before chassis_run. Ends with a NULL name; borrowed. */
void chassis_sql_constraints(struct chassis_sql *db, const struct chassis_sql_constraint *rows);

/* `txn` takes the place of the database until `work` returns. 0 commits. Anything else rolls back and
 * is returned. So does a statement that failed, whatever `work` returns. */
typedef int (*chassis_sql_work)(struct chassis_sql *txn, void *data,
                                struct chassis_error *err) CHASSIS_NOEXCEPT;
/* Runs `work` in a serializable transaction. After a conflict, or a connection lost before COMMIT, it
 * runs again, so it should change nothing but the database. Never after OUTCOME_UNKNOWN. */
int chassis_sql_transaction(struct chassis_sql *db, chassis_sql_work work, void *data,
                            struct chassis_error *err);

/* The outbox: stores `event` with the transaction. After the commit it is published at least once,
 * always with the same id, to the first broker of chassis_with_broker. */
int chassis_sql_publish(struct chassis_sql *txn, const struct chassis_event *event,
                        struct chassis_error *err);
/* The same for an event whose data is `message`, as JSON. `subject` may be NULL. */
int chassis_sql_emit(struct chassis_sql *txn, const char *type, const char *subject,
                     const void *message, struct chassis_error *err);
/* The inbox: CHASSIS_ALREADY_EXISTS if this consumer group has committed a transaction with this
 * event in the last 7 days. */
int chassis_sql_once(struct chassis_sql *txn, const struct chassis_event *event,
                     struct chassis_error *err);
/* A transaction of chassis_sql_once and `work`. For an event seen before it returns 0.
 * The generated …_consume_once does that for each event of a subscription. */
int chassis_sql_transaction_once(struct chassis_sql *db, const struct chassis_event *event,
                                 chassis_sql_work work, void *data, struct chassis_error *err);

/* A file of the folder that chassis_service(… MIGRATIONS dir) names. CMake defines the list. */
struct chassis_sql_migration {
    const char *path; /* "0001_products.sql" for the database "main", else "NAME/0001_….sql" */
    const void *data;
    size_t len;
};
/* Without CMake, or in the place of its list. Before chassis_run. Ends with a NULL path; borrowed. */
void chassis_with_migrations(struct chassis *c, const struct chassis_sql_migration *files);

/* The rest serves CHASSIS_SQL. */
static inline struct chassis_sql_query chassis_sql_query_(const struct chassis_sql_value *all,
                                                          size_t n)
{
    struct chassis_sql_query query = {(const char *)all[0].view.data, all + 1, n - 1};
    if (n > 1) {
        query.values =
            (const struct chassis_sql_value *)chassis_outlive_(all + 1, (n - 1) * sizeof *all);
    }
    return query;
}
static inline struct chassis_sql_value chassis_sql_same_(struct chassis_sql_value value)
{
    return value;
}
struct chassis_sql_items {
    const void *array;
    size_t n;
    struct chassis_sql_value (*at)(const void *array, size_t i);
};
static inline struct chassis_sql_value chassis_sql_items_(const struct chassis_sql_items *items)
{
    struct chassis_sql_value value = chassis_sql_null();
    value.type = CHASSIS_SQL_ITEMS;
    value.items = (const struct chassis_sql_items *)chassis_outlive_(items, sizeof *items);
    return value;
}
/* clang-format off: tables */
#define CHASSIS_SQL_AT_(name, type, value_of)                                                      \
    static inline struct chassis_sql_value name(const void *array, size_t i)                       \
    {                                                                                              \
        return value_of(((type const *)array)[i]);                                                 \
    }
CHASSIS_SQL_AT_(chassis_sql_text_at_, const char *, chassis_sql_text)
CHASSIS_SQL_AT_(chassis_sql_i32_at_, int32_t, chassis_sql_i64)
CHASSIS_SQL_AT_(chassis_sql_u32_at_, uint32_t, chassis_sql_u64)
CHASSIS_SQL_AT_(chassis_sql_i64_at_, int64_t, chassis_sql_i64)
CHASSIS_SQL_AT_(chassis_sql_u64_at_, uint64_t, chassis_sql_u64)
CHASSIS_SQL_AT_(chassis_sql_f64_at_, double, chassis_sql_f64)
#define CHASSIS_SQL_READER_(items)                                                                 \
    _Generic((items)[0], char *: chassis_sql_text_at_, const char *: chassis_sql_text_at_,         \
    int32_t: chassis_sql_i32_at_, uint32_t: chassis_sql_u32_at_, int64_t: chassis_sql_i64_at_,     \
    uint64_t: chassis_sql_u64_at_, double: chassis_sql_f64_at_)
#define CHASSIS_SQL_1_(x)                                                                          \
    _Generic((x),                                                            \
    char *: chassis_sql_text, const char *: chassis_sql_text,                                      \
    struct chassis_view: chassis_sql_text_view, bool: chassis_sql_bool,                            \
    signed char: chassis_sql_i64, short: chassis_sql_i64, int: chassis_sql_i64,                    \
    long: chassis_sql_i64, long long: chassis_sql_i64,                                             \
    unsigned char: chassis_sql_u64, unsigned short: chassis_sql_u64, unsigned: chassis_sql_u64,    \
    unsigned long: chassis_sql_u64, unsigned long long: chassis_sql_u64,                           \
    float: chassis_sql_f64, double: chassis_sql_f64,                                               \
    struct Google__Protobuf__Timestamp *: chassis_sql_timestamp,                                   \
    const struct Google__Protobuf__Timestamp *: chassis_sql_timestamp,                             \
    struct chassis_sql_value: chassis_sql_same_)(x)
#define CHASSIS_SQL_2_(x, ...)  CHASSIS_SQL_1_(x), CHASSIS_SQL_1_(__VA_ARGS__)
#define CHASSIS_SQL_3_(x, ...)  CHASSIS_SQL_1_(x), CHASSIS_SQL_2_(__VA_ARGS__)
#define CHASSIS_SQL_4_(x, ...)  CHASSIS_SQL_1_(x), CHASSIS_SQL_3_(__VA_ARGS__)
#define CHASSIS_SQL_5_(x, ...)  CHASSIS_SQL_1_(x), CHASSIS_SQL_4_(__VA_ARGS__)
#define CHASSIS_SQL_6_(x, ...)  CHASSIS_SQL_1_(x), CHASSIS_SQL_5_(__VA_ARGS__)
#define CHASSIS_SQL_7_(x, ...)  CHASSIS_SQL_1_(x), CHASSIS_SQL_6_(__VA_ARGS__)
#define CHASSIS_SQL_8_(x, ...)  CHASSIS_SQL_1_(x), CHASSIS_SQL_7_(__VA_ARGS__)
#define CHASSIS_SQL_9_(x, ...)  CHASSIS_SQL_1_(x), CHASSIS_SQL_8_(__VA_ARGS__)
#define CHASSIS_SQL_10_(x, ...) CHASSIS_SQL_1_(x), CHASSIS_SQL_9_(__VA_ARGS__)
#define CHASSIS_SQL_11_(x, ...) CHASSIS_SQL_1_(x), CHASSIS_SQL_10_(__VA_ARGS__)
#define CHASSIS_SQL_12_(x, ...) CHASSIS_SQL_1_(x), CHASSIS_SQL_11_(__VA_ARGS__)
#define CHASSIS_SQL_13_(x, ...) CHASSIS_SQL_1_(x), CHASSIS_SQL_12_(__VA_ARGS__)
#define CHASSIS_SQL_14_(x, ...) CHASSIS_SQL_1_(x), CHASSIS_SQL_13_(__VA_ARGS__)
#define CHASSIS_SQL_15_(x, ...) CHASSIS_SQL_1_(x), CHASSIS_SQL_14_(__VA_ARGS__)
#define CHASSIS_SQL_16_(x, ...) CHASSIS_SQL_1_(x), CHASSIS_SQL_15_(__VA_ARGS__)
#define CHASSIS_SQL_17_(x, ...) CHASSIS_SQL_1_(x), CHASSIS_SQL_16_(__VA_ARGS__)
#define CHASSIS_SQL_18_(x, ...) CHASSIS_SQL_1_(x), CHASSIS_SQL_17_(__VA_ARGS__)
#define CHASSIS_SQL_19_(x, ...) CHASSIS_SQL_1_(x), CHASSIS_SQL_18_(__VA_ARGS__)
#define CHASSIS_SQL_20_(x, ...) CHASSIS_SQL_1_(x), CHASSIS_SQL_19_(__VA_ARGS__)
#define CHASSIS_SQL_21_(x, ...) CHASSIS_SQL_1_(x), CHASSIS_SQL_20_(__VA_ARGS__)
#define CHASSIS_SQL_22_(x, ...) CHASSIS_SQL_1_(x), CHASSIS_SQL_21_(__VA_ARGS__)
#define CHASSIS_SQL_23_(x, ...) CHASSIS_SQL_1_(x), CHASSIS_SQL_22_(__VA_ARGS__)
#define CHASSIS_SQL_24_(x, ...) CHASSIS_SQL_1_(x), CHASSIS_SQL_23_(__VA_ARGS__)
#define CHASSIS_SQL_25TH_(a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r, s, t, u, v, w, x,  \
                          count, ...)                                                              \
    count
#define CHASSIS_SQL_COUNT_(...)                                                                    \
    CHASSIS_SQL_25TH_(__VA_ARGS__, 24, 23, 22, 21, 20, 19, 18, 17, 16, 15, 14, 13, 12, 11, 10, 9,  \
                      8, 7, 6, 5, 4, 3, 2, 1, 0)
#define CHASSIS_SQL_JOIN_(n)   CHASSIS_SQL_##n##_
#define CHASSIS_SQL_NAME_(n)   CHASSIS_SQL_JOIN_(n)
#define CHASSIS_SQL_EACH_(...) CHASSIS_SQL_NAME_(CHASSIS_SQL_COUNT_(__VA_ARGS__))(__VA_ARGS__)
/* clang-format on */

#ifdef __cplusplus
}
#endif

#ifdef __cplusplus
#include <chassis/cxx/sql.hpp>
#endif

#endif
