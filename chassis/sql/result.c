/* Values, and results in an arena. */
#include "base/json_text.h"
#include "base/view.h"
#include "google/protobuf/timestamp.pb-c.h"
#include "sql/internal.h"
#include "sql/times.h"

struct chassis_sql_value chassis_sql_null(void)
{
    return (struct chassis_sql_value){.type = CHASSIS_SQL_NULL};
}

struct chassis_sql_value chassis_sql_text(const char *text)
{
    return text != NULL ? chassis_sql_text_view(chassis_view_str(text)) : chassis_sql_null();
}

struct chassis_sql_value chassis_sql_text_view(struct chassis_view text)
{
    return (struct chassis_sql_value){.type = CHASSIS_SQL_TEXT, .view = text};
}

struct chassis_sql_value chassis_sql_bytes(const void *data, size_t len)
{
    return (struct chassis_sql_value){.type = CHASSIS_SQL_BYTES, .view = chassis_view(data, len)};
}

struct chassis_sql_value chassis_sql_i64(int64_t number)
{
    return (struct chassis_sql_value){.type = CHASSIS_SQL_I64, .i64 = number};
}

struct chassis_sql_value chassis_sql_u64(uint64_t number)
{
    return (struct chassis_sql_value){.type = CHASSIS_SQL_U64, .u64 = number};
}

struct chassis_sql_value chassis_sql_f64(double number)
{
    return (struct chassis_sql_value){.type = CHASSIS_SQL_F64, .f64 = number};
}

struct chassis_sql_value chassis_sql_bool(bool truth)
{
    return (struct chassis_sql_value){.type = CHASSIS_SQL_BOOL, .i64 = truth};
}

struct chassis_sql_value chassis_sql_time(int64_t time_us)
{
    return (struct chassis_sql_value){.type = CHASSIS_SQL_TIME, .time_us = time_us};
}

struct chassis_sql_value chassis_sql_timestamp(const struct Google__Protobuf__Timestamp *time)
{
    const int64_t seconds_max = INT64_MAX / SQL_US_PER_S - 1;
    if (time == NULL) {
        return chassis_sql_null();
    }
    if (time->seconds > seconds_max || time->seconds < -seconds_max || time->nanos < 0 ||
        time->nanos >= (int32_t)CHASSIS_NS_PER_S) {
        return chassis_sql_time(INT64_MAX); /* which the statement refuses */
    }
    return chassis_sql_time(time->seconds * SQL_US_PER_S + time->nanos / 1000);
}

bool sql_value_i64(const struct chassis_sql_value *v, int64_t *ret_number)
{
    if (v->type == CHASSIS_SQL_I64 || v->type == CHASSIS_SQL_BOOL) {
        *ret_number = v->i64;
        return true;
    }
    if (v->type == CHASSIS_SQL_F64 && v->f64 >= (double)INT64_MIN && v->f64 < -(double)INT64_MIN &&
        (double)(int64_t)v->f64 == v->f64) {
        *ret_number = (int64_t)v->f64;
        return true;
    }
    /* PostgreSQL's sum() is a numeric. */
    return v->type == CHASSIS_SQL_TEXT && text_parse_i64(v->view, INT64_MIN, INT64_MAX, ret_number);
}

enum { FEW_CELLS = 24, MANY_CELLS = 640 };

static int take_column(struct sql_rows *rows, const char *name)
{
    struct sql_collector *k = chassis_container_of(rows, struct sql_collector, whole.rows);
    const char *copy = k->arena != NULL ? chassis_arena_strdup(k->arena, name) : "";
    chassis_buf_append(&k->columns, (const void *)&copy, sizeof copy);
    return copy != NULL ? 0 : CHASSIS_RESOURCE_EXHAUSTED;
}

static int drop_cell(struct sql_rows *rows, struct chassis_sql_value v)
{
    return 0;
}

static inline struct chassis_sql_value *place_cells(struct sql_whole_rows *rows, size_t n)
{
    struct sql_collector *k = chassis_container_of(rows, struct sql_collector, whole);
    size_t size = sizeof(struct chassis_sql_value);
    if (k->cells.cap - k->cells.len < n * size) {
        chassis_buf_reserve(&k->cells, (n + (k->cells.len == 0 ? FEW_CELLS : MANY_CELLS)) * size);
    }
    return (void *)(k->cells.data + k->cells.len);
}

/* Adds the placed cells to the result, with copies of the engine's texts and bytes. */
static inline int keep_cells(struct sql_whole_rows *rows, size_t n)
{
    struct sql_collector *k = chassis_container_of(rows, struct sql_collector, whole);
    struct chassis_sql_value *v = (void *)(k->cells.data + k->cells.len);
    k->cells.len += n * sizeof *v;
    k->bytes += n * sizeof *v;
    for (const struct chassis_sql_value *end = v + n; v < end; v++) {
        if (v->type != CHASSIS_SQL_TEXT && v->type != CHASSIS_SQL_BYTES) {
            continue;
        }
        k->bytes += v->view.len;
        if (k->bytes > SQL_RESULT_BYTES_MAX ||
            (v->view.data = (uint8_t *)chassis_arena_text(k->arena, v->view)) == NULL) {
            return CHASSIS_RESOURCE_EXHAUSTED;
        }
    }
    return k->bytes <= SQL_RESULT_BYTES_MAX ? 0 : CHASSIS_RESOURCE_EXHAUSTED;
}

static int take_cell(struct sql_rows *rows, struct chassis_sql_value v)
{
    struct sql_whole_rows *whole = chassis_container_of(rows, struct sql_whole_rows, rows);
    bool has_view = v.type == CHASSIS_SQL_TEXT || v.type == CHASSIS_SQL_BYTES;
    /* Member by member: a wider load would wait for the engine's stores. */
    struct chassis_sql_value *cell = place_cells(whole, 1);
    cell->type = v.type;
    cell->view = chassis_view(NULL, 0);
    if (has_view) {
        cell->view = chassis_view(v.view.data, v.view.len);
    } else {
        cell->u64 = v.u64;
    }
    return keep_cells(whole, 1);
}

void sql_collector_init(struct sql_collector *k, struct chassis_arena *arena)
{
    *k = (struct sql_collector){
        .whole = {.rows = {.column = take_column, .cell = arena != NULL ? take_cell : drop_cell},
                  .place = place_cells,
                  .keep = keep_cells},
        .arena = arena};
}

int sql_collector_execute(struct sql_collector *k, const struct sql_slot *slot,
                          const struct chassis_sql_query *query, struct sql_wait *wait,
                          struct chassis_error *why)
{
    const struct sql_database *db = wait->db;
    return db->takes_whole_rows && k->arena != NULL
               ? db->engine->execute_whole(slot->connection, query, &wait->limit, &k->whole, why)
               : db->engine->execute(slot->connection, query, &wait->limit, &k->whole.rows, why);
}

static const void *copy_array(struct chassis_arena *arena, const struct chassis_buf *items)
{
    void *copy = chassis_arena_alloc(arena, items->len + 1);
    return copy != NULL && items->len != 0 ? memcpy(copy, items->data, items->len) : copy;
}

int sql_collector_finish(struct sql_collector *k, int rc, struct chassis_sql_result *ret_result,
                         struct chassis_error *why)
{
    struct chassis_sql_result r = {.changed = k->whole.rows.changed};
    if (rc == 0 && k->arena != NULL) {
        r.n_columns = k->columns.len / sizeof *r.columns;
        r.n_rows = r.n_columns != 0 ? k->cells.len / sizeof *r.cells / r.n_columns : 0;
        r.columns = (const char *const *)copy_array(k->arena, &k->columns);
        r.cells = copy_array(k->arena, &k->cells);
        if (r.columns == NULL || r.cells == NULL) {
            rc = chassis_error_set(why, CHASSIS_RESOURCE_EXHAUSTED, "the result fills its arena");
        }
    }
    if (k->bytes > SQL_RESULT_BYTES_MAX) {
        chassis_error_set(why, rc, "the result is larger than %d MiB: read it in pages, with LIMIT",
                          SQL_RESULT_BYTES_MAX >> 20);
    }
    if (rc == 0 && ret_result != NULL) {
        *ret_result = r;
    }
    chassis_buf_fini(&k->columns);
    chassis_buf_fini(&k->cells);
    return rc;
}

struct chassis_sql_value chassis_sql_now(void)
{
    return chassis_sql_time(chassis_wall_ns(chassis_clock_posix()) / 1000);
}
