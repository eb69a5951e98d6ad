/* The built-in functions (§3.5) and the casts. Characters are code points. */
#include <stdlib.h>

#include "base/characters.h"
#include "base/view.h"
#include "catalyst/filter/scratch.h"
#include "catalyst/filter/sql_node.h"

static struct cat_sql_value call_identity(struct sql_run *run, const struct cat_sql_value *args,
                                          unsigned count)
{
    return args[0]; /* cast to the parameter's type */
}

static struct cat_sql_value is_type(struct sql_run *run, struct cat_sql_value x,
                                    enum cat_sql_type type)
{
    struct sql_run trial = *run;
    sql_cast(&trial, x, type);
    return sql_boolean(sql_ok(&trial));
}

static struct cat_sql_value call_is_int(struct sql_run *run, const struct cat_sql_value *args,
                                        unsigned count)
{
    return is_type(run, args[0], CAT_SQL_INTEGER);
}

static struct cat_sql_value call_is_bool(struct sql_run *run, const struct cat_sql_value *args,
                                         unsigned count)
{
    return is_type(run, args[0], CAT_SQL_BOOLEAN);
}

static struct cat_sql_value call_abs(struct sql_run *run, const struct cat_sql_value *args,
                                     unsigned count)
{
    int32_t x = args[0].integer;
    return sql_integer(sql_check(run, x != INT32_MIN, CAT_SQL_MATH) ? abs(x) : INT32_MAX);
}

static struct cat_sql_value call_length(struct sql_run *run, const struct cat_sql_value *args,
                                        unsigned count)
{
    struct chassis_view x = args[0].string;
    return sql_integer(sql_work(run, x.len) ? (int32_t)chassis_characters_count(x) : 0);
}

static struct cat_sql_value change_case(struct sql_run *run, struct chassis_view text, bool upper)
{
    /* a character of two bytes may become one of three */
    uint8_t *room = scratch_alloc(run->scratch, 2 * text.len + 4);
    if (!sql_check(run, room != NULL, CAT_SQL_GENERIC) || !sql_work(run, text.len)) {
        return sql_zero(CAT_SQL_STRING);
    }
    return sql_string(chassis_view(room, chassis_characters_case(text, upper, room)));
}

static struct cat_sql_value call_lower(struct sql_run *run, const struct cat_sql_value *args,
                                       unsigned count)
{
    return change_case(run, args[0].string, false);
}

static struct cat_sql_value call_upper(struct sql_run *run, const struct cat_sql_value *args,
                                       unsigned count)
{
    return change_case(run, args[0].string, true);
}

static struct cat_sql_value call_trim(struct sql_run *run, const struct cat_sql_value *args,
                                      unsigned count)
{
    struct chassis_view x = args[0].string;
    return sql_work(run, x.len) ? sql_string(chassis_characters_trim(x)) : sql_zero(CAT_SQL_STRING);
}

static struct cat_sql_value call_left(struct sql_run *run, const struct cat_sql_value *args,
                                      unsigned count)
{
    struct chassis_view x = args[0].string;
    if (sql_check(run, args[1].integer >= 0, CAT_SQL_FUNCTION_EVALUATION) && sql_work(run, x.len)) {
        x.len = chassis_characters_offset(x, (size_t)args[1].integer);
    }
    return sql_string(x);
}

static struct cat_sql_value call_right(struct sql_run *run, const struct cat_sql_value *args,
                                       unsigned count)
{
    struct chassis_view x = args[0].string;
    if (!sql_check(run, args[1].integer >= 0, CAT_SQL_FUNCTION_EVALUATION) ||
        !sql_work(run, 2 * x.len)) {
        return args[0];
    }
    size_t n = chassis_characters_count(x), y = (size_t)args[1].integer;
    size_t from = n > y ? chassis_characters_offset(x, n - y) : 0;
    return sql_string(chassis_view(x.data + from, x.len - from));
}

static struct cat_sql_value call_substring(struct sql_run *run, const struct cat_sql_value *args,
                                           unsigned count)
{
    struct chassis_view x = args[0].string;
    if (!sql_work(run, 3 * x.len)) {
        return sql_zero(CAT_SQL_STRING);
    }
    int64_t n = (int64_t)chassis_characters_count(x), pos = args[1].integer,
            len = count == 3 ? args[2].integer : n;
    if (!sql_check(run, pos <= n && pos >= -n && len >= 0, CAT_SQL_FUNCTION_EVALUATION) ||
        pos == 0) {
        return sql_zero(CAT_SQL_STRING);
    }
    size_t from = chassis_characters_offset(x, (size_t)(pos > 0 ? pos - 1 : n + pos));
    struct chassis_view rest = chassis_view(x.data + from, x.len - from);
    rest.len = chassis_characters_offset(rest, (size_t)len);
    return sql_string(rest);
}

enum { B = CAT_SQL_BOOLEAN, I = CAT_SQL_INTEGER, S = CAT_SQL_STRING };
/* clang-format off: a table */
static const struct sql_function functions[] = {
    {"INT", 1, 1, false, {I}, I, call_identity},
    {"BOOL", 1, 1, false, {B}, B, call_identity},
    {"STRING", 1, 1, false, {S}, S, call_identity},
    {"IS_INT", 1, 1, false, {SQL_ANY}, B, call_is_int},
    {"IS_BOOL", 1, 1, false, {SQL_ANY}, B, call_is_bool},
    {"ABS", 1, 1, false, {I}, I, call_abs},
    {"LENGTH", 1, 1, false, {S}, I, call_length},
    {"CONCAT", 0, 255, true, {S}, S, NULL},
    {"CONCAT_WS", 1, 255, true, {S}, S, NULL},
    {"LOWER", 1, 1, false, {S}, S, call_lower},
    {"UPPER", 1, 1, false, {S}, S, call_upper},
    {"TRIM", 1, 1, false, {S}, S, call_trim},
    {"LEFT", 2, 2, false, {S, I}, S, call_left},
    {"RIGHT", 2, 2, false, {S, I}, S, call_right},
    {"SUBSTRING", 2, 3, false, {S, I, I}, S, call_substring},
};
/* clang-format on */

const struct sql_function *sql_function_find(struct chassis_view name, unsigned args)
{
    for (size_t i = 0; i < sizeof functions / sizeof functions[0]; i++) {
        const struct sql_function *f = &functions[i];
        if (chassis_view_is_nocase(name, f->name)) {
            bool fits = args >= f->args_min && (f->joins || args <= f->args_max);
            return fits ? f : NULL;
        }
    }
    return NULL;
}
