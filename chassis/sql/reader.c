#include "sql/reader.h"

#include <sys/param.h>

enum {
    SMALL_BYTES = SQL_BATCH_BYTES / SQL_BATCH_EVENTS,
    RANGE_EVENTS = 4 * SQL_BATCH_EVENTS, /* that are expected in the numbers of one read */
    DISTANCE_CHEAP = 64,                 /* a slow read of less is the fault of the network */
    DISTANCE_MAX = 1 << 20,
    QUICK_MS = 10, /* for a read that finds nothing */
    COLUMN_LAST = SQL_COLUMN_EVENT + 1,
};

/* The last value of `query` is for closed topics. Without any, `plain` does without it. */
static struct chassis_sql_query choose_query(const struct sql_reader *reader,
                                             const struct sql_wait *wait,
                                             struct chassis_arena *arena, const char *plain,
                                             struct chassis_sql_query query)
{
    if (reader->closed.n_types == 0) {
        query.text = plain;
        query.n_values--;
    } else {
        sql_bind_lists(&query, wait->db->engine->remote, arena);
    }
    return query;
}

/* The query BEGIN END. If a topic is closed, a condition between them has the parameter `a`. */
#define WITHOUT_CLOSED(reader, wait, arena, begin, a, end, ...)                                    \
    choose_query(reader, wait, arena, begin end,                                                   \
                 CHASSIS_SQL(begin " AND type NOT IN ($" #a ")" end, __VA_ARGS__,                  \
                             CHASSIS_SQL_LIST((reader)->closed.types, (reader)->closed.n_types)))

static int64_t get_number(const struct chassis_sql_result *rows, size_t i)
{
    return rows->cells[i * rows->n_columns + SQL_COLUMN_N].i64;
}

/* Other services and rollbacks use numbers, too. A fixed range would then give small batches.
 * An empty range grows only while that is cheap, because it may be full of a closed topic's rows. */
static void adapt_distance(struct sql_reader *reader, const struct chassis_sql_result *rows,
                           uint64_t took_ns)
{
    if (rows->n_rows >= 2) {
        size_t steps = rows->n_rows - 1;
        reader->distance = (get_number(rows, steps) - get_number(rows, 0)) / (int64_t)steps;
    } else if (took_ns < QUICK_MS * CHASSIS_NS_PER_MS || reader->closed.n_types == 0) {
        reader->distance *= 4;
    } else {
        reader->distance = MAX(reader->distance, DISTANCE_CHEAP);
    }
    reader->distance = MIN(reader->distance, DISTANCE_MAX);
}

int sql_reader_read_rows(struct sql_reader *reader, struct sql_wait *wait, int64_t due_ms,
                         struct chassis_arena *arena, struct chassis_sql_result *ret_rows,
                         struct chassis_error *why)
{
#define COLUMNS "SELECT n, stored_ms, retry_ms, CASE WHEN length(event) <= $3 THEN event END"
#define DUE     " FROM draft_outbox WHERE service = $1 AND retry_ms <= $2 AND n > $5"
    const char *service = wait->db->c->name;
    uint64_t began_ns = chassis_os_monotonic_ns();
    if (sql_reader_is_in_pass(reader)) {
        reader->reach = MIN(reader->last, reader->cursor + reader->distance * RANGE_EVENTS);
        CHASSIS_TRY(sql_run(wait,
                            WITHOUT_CLOSED(reader, wait, arena, COLUMNS DUE " AND n <= $6", 7,
                                           " ORDER BY n LIMIT $4", service, due_ms, SMALL_BYTES,
                                           SQL_BATCH_EVENTS, reader->cursor, reader->reach),
                            arena, ret_rows, why));
    } else {
        CHASSIS_TRY(sql_run(wait,
                            WITHOUT_CLOSED(reader, wait, arena,
                                           COLUMNS ", (SELECT max(n) FROM draft_outbox)" DUE, 6,
                                           " ORDER BY n LIMIT $4", service, due_ms, SMALL_BYTES,
                                           SQL_BATCH_EVENTS, reader->floor),
                            arena, ret_rows, why));
        reader->has_pass = true;
        reader->distance = 1;
        reader->cursor = reader->floor;
        reader->reach = reader->last =
            ret_rows->n_rows != 0 ? ret_rows->cells[COLUMN_LAST].i64 : reader->floor;
    }
    if (ret_rows->n_rows == SQL_BATCH_EVENTS) {
        reader->reach = get_number(ret_rows, SQL_BATCH_EVENTS - 1);
    }
    adapt_distance(reader, ret_rows, chassis_os_monotonic_ns() - began_ns);
    return 0;
}

int sql_reader_find_row(const struct sql_reader *reader, struct sql_wait *wait, int64_t n,
                        bool *ret_found, struct chassis_error *why)
{
    struct chassis_sql_result rows = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = sql_run(wait,
                     WITHOUT_CLOSED(reader, wait, &arena,
                                    "SELECT 1 FROM draft_outbox WHERE service = $1 AND n > $2", 3,
                                    " ORDER BY n LIMIT 1", wait->db->c->name, n),
                     &arena, &rows, why);
    *ret_found = rows.n_rows != 0;
    chassis_arena_fini(&arena);
    return rc;
}

bool sql_reader_raise_floor(struct sql_reader *reader)
{
    if (!reader->has_pass) {
        return false;
    }
    bool is_complete = !sql_reader_is_in_pass(reader);
    int64_t known = is_complete ? reader->settled : MIN(reader->settled, reader->cursor);
    reader->floor = MAX(reader->floor, known);
    reader->seen = MAX(reader->floor, reader->cursor);
    if (is_complete) {
        sql_reader_drop_pass(reader);
    }
    return is_complete;
}

void sql_reader_drop_pass(struct sql_reader *reader)
{
    reader->has_pass = false;
    reader->cursor = reader->last = 0;
}
