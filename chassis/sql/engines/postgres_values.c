/* Values and statuses, to and from PostgreSQL's forms. */
#include <inttypes.h>
#include <math.h>
#include <stdio.h>

#include "base/array.h"
#include "base/json_text.h"
#include "base/view.h"
#include "sql/engines/postgres.h"
#include "sql/times.h"

static const char *double_text(double number, struct chassis_arena *arena)
{
    struct chassis_buf text = {0};
    if (!isfinite(number)) {
        return isnan(number) ? "NaN" : number < 0 ? "-Infinity" : "Infinity";
    }
    text_print_double(number, &text);
    return (const char *)chassis_arena_take(arena, &text).data;
}

static const char *value_text(const struct chassis_sql_value *v, struct chassis_arena *arena)
{
    char time[SQL_TIME_SIZE];
    switch (v->type) {
    case CHASSIS_SQL_TEXT:
        return v->view.len != 0 ? chassis_arena_text(arena, v->view) : "";
    case CHASSIS_SQL_BYTES:
        return v->view.len != 0 ? (const char *)v->view.data : "";
    case CHASSIS_SQL_I64:
    case CHASSIS_SQL_U64:
    case CHASSIS_SQL_BOOL:
        return chassis_arena_printf(arena, "%" PRId64, v->i64);
    case CHASSIS_SQL_F64:
        return double_text(v->f64, arena);
    case CHASSIS_SQL_TIME:
        sql_time_print(v->time_us, time);
        return chassis_arena_printf(arena, "%s+00", time);
    case CHASSIS_SQL_NULL:
    case CHASSIS_SQL_ITEMS:
    default:
        return NULL;
    }
}

/* The server infers the types from the statement. So one C type fits int, bigint and numeric, and a
 * text fits uuid, jsonb and enums. postgres_types.c has the exception. */
void parameters_init(struct parameters *p, const struct chassis_sql_query *query,
                     struct chassis_arena *arena)
{
    size_t room = query->n_values + 1;
    p->text = query->text;
    p->n = (int)query->n_values;
    p->types = chassis_arena_zalloc(arena, room * sizeof *p->types);
    p->values = chassis_arena_zalloc(arena, room * sizeof *p->values);
    p->lengths = chassis_arena_zalloc(arena, room * sizeof *p->lengths);
    p->formats = chassis_arena_zalloc(arena, room * sizeof *p->formats);
    for (int i = 0; i < p->n; i++) {
        const struct chassis_sql_value *v = &query->values[i];
        p->values[i] = value_text(v, arena);
        if (v->type == CHASSIS_SQL_BYTES) {
            p->types[i] = OID_BYTEA;
            p->lengths[i] = (int)v->view.len;
            p->formats[i] = 1;
        }
    }
}

/* What has no type here stays text, also a time such as 'infinity'. */
static struct chassis_sql_value typed(Oid type, struct chassis_view text)
{
    struct chassis_sql_value v = {.type = CHASSIS_SQL_NULL};
    if (type == OID_BOOL) {
        v.type = CHASSIS_SQL_BOOL;
        v.i64 = text.data[0] == 't';
    } else if ((type == OID_INT2 || type == OID_INT4 || type == OID_INT8) &&
               text_parse_i64(text, INT64_MIN, INT64_MAX, &v.i64)) {
        v.type = CHASSIS_SQL_I64;
    } else if ((type == OID_FLOAT4 || type == OID_FLOAT8) &&
               text_parse_double(text, true, &v.f64)) {
        v.type = CHASSIS_SQL_F64;
    } else if ((type == OID_TIMESTAMP || type == OID_TIMESTAMPTZ) &&
               sql_time_parse(text, &v.time_us)) {
        v.type = CHASSIS_SQL_TIME;
    } else {
        v.type = CHASSIS_SQL_TEXT;
        v.view = text;
    }
    return v;
}

static int take_cell(const PGresult *result, int row, int column, struct sql_rows *rows)
{
    struct chassis_view text =
        chassis_view(PQgetvalue(result, row, column), (size_t)PQgetlength(result, row, column));
    if (PQgetisnull(result, row, column)) {
        return rows->cell(rows, (struct chassis_sql_value){.type = CHASSIS_SQL_NULL});
    }
    if (PQftype(result, column) != OID_BYTEA) {
        return rows->cell(rows, typed(PQftype(result, column), text));
    }
    struct chassis_sql_value v = {.type = CHASSIS_SQL_BYTES};
    unsigned char *bytes = PQunescapeBytea(text.data, &v.view.len);
    v.view.data = bytes;
    int rc = bytes != NULL ? rows->cell(rows, v) : CHASSIS_RESOURCE_EXHAUSTED;
    PQfreemem(bytes);
    return rc;
}

int result_take_rows(const PGresult *result, struct sql_rows *rows)
{
    int rc = 0;
    for (int row = 0; rc == 0 && row < PQntuples(result); row++) {
        for (int column = 0; rc == 0 && column < PQnfields(result); column++) {
            rc = take_cell(result, row, column, rows);
        }
    }
    return rc;
}

/* PostgreSQL's manual, appendix A. */
int result_status(const PGresult *result)
{
    static const struct {
        const char *prefix;
        int status;
    } states[] = {
        {"23505", CHASSIS_ALREADY_EXISTS},
        {"23", CHASSIS_FAILED_PRECONDITION},
        {"P0001", CHASSIS_FAILED_PRECONDITION}, /* RAISE EXCEPTION */
        {"22", CHASSIS_INVALID_ARGUMENT},
        {"54000", CHASSIS_INVALID_ARGUMENT}, /* such as a value too long for its index */
        {"40001", CHASSIS_ABORTED},
        {"40P01", CHASSIS_ABORTED},
        {"55P03", CHASSIS_ABORTED},
        {"57014", CHASSIS_DEADLINE_EXCEEDED},
        {"25006", CHASSIS_UNAVAILABLE}, /* read-only, as after a failover */
        {"53100", CHASSIS_NO_SPACE},
        {"53", CHASSIS_RESOURCE_EXHAUSTED},
        {"XX001", CHASSIS_CORRUPT},
        {"XX002", CHASSIS_CORRUPT},
    };
    const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
    for (size_t i = 0; state != NULL && i < ARRAY_LEN(states); i++) {
        if (strncmp(state, states[i].prefix, strlen(states[i].prefix)) == 0) {
            return states[i].status;
        }
    }
    return CHASSIS_INTERNAL;
}

static const char *field_of(const PGresult *result, int field)
{
    const char *text = PQresultErrorField(result, field);
    return text != NULL ? text : "";
}

struct chassis_sql_violation result_violation(const PGresult *result)
{
    static const struct {
        const char *prefix;
        enum chassis_sql_constraint_kind kind;
    } states[] = {
        {"23505", CHASSIS_SQL_UNIQUE},           {"23503", CHASSIS_SQL_FOREIGN_KEY},
        {"23001", CHASSIS_SQL_FOREIGN_KEY},      {"23514", CHASSIS_SQL_CHECK},
        {"23502", CHASSIS_SQL_NOT_NULL},         {"23", CHASSIS_SQL_OTHER_CONSTRAINT},
        {"P0001", CHASSIS_SQL_OTHER_CONSTRAINT},
    };
    struct chassis_sql_violation v = {CHASSIS_SQL_NO_VIOLATION, ""};
    const char *state = field_of(result, PG_DIAG_SQLSTATE);
    for (size_t i = 0; v.kind == CHASSIS_SQL_NO_VIOLATION && i < ARRAY_LEN(states); i++) {
        if (strncmp(state, states[i].prefix, strlen(states[i].prefix)) == 0) {
            v.kind = states[i].kind;
        }
    }
    if (v.kind == CHASSIS_SQL_NOT_NULL && field_of(result, PG_DIAG_COLUMN_NAME)[0] != '\0') {
        snprintf(v.name, sizeof v.name, "%s.%s", field_of(result, PG_DIAG_TABLE_NAME),
                 field_of(result, PG_DIAG_COLUMN_NAME));
    } else if (v.kind != CHASSIS_SQL_NO_VIOLATION) {
        snprintf(v.name, sizeof v.name, "%s", field_of(result, PG_DIAG_CONSTRAINT_NAME));
    }
    return v;
}
