/* Evaluation: every operator gives a value whatever happens; an operand's error ends it early with
 * the zero value of its type. */
#include "base/assert.h"
#include "base/utf8.h"
#include "base/view.h"
#include "catalyst/filter/scratch.h"
#include "catalyst/filter/sql_node.h"

const char *cat_sql_error_name(enum cat_sql_error error)
{
    static const char *const names[] = {
#define CAT_X(name, text) [CAT_SQL_##name] = (text),
        CAT_SQL_ERROR_TABLE(CAT_X)
#undef CAT_X
    };
    CHASSIS_ASSERT(error < sizeof names / sizeof names[0]);
    return names[error];
}

struct cat_sql_value sql_zero(enum cat_sql_type type)
{
    switch (type) {
    case CAT_SQL_BOOLEAN:
        return sql_boolean(false);
    case CAT_SQL_INTEGER:
        return sql_integer(0);
    case CAT_SQL_STRING:
        break;
    }
    return sql_string(chassis_view("", 0));
}

static int32_t string_to_integer(struct sql_run *run, struct chassis_view text)
{
    bool negative = text.len != 0 && text.data[0] == '-';
    uint64_t n = 0;
    if (negative || (text.len != 0 && text.data[0] == '+')) {
        text = chassis_view(text.data + 1, text.len - 1);
    }
    sql_check(run, chassis_view_decimal(text, (uint64_t)INT32_MAX + negative, &n), CAT_SQL_CAST);
    return (int32_t)(negative ? -(int64_t)n : (int64_t)n);
}

static bool string_to_boolean(struct sql_run *run, struct chassis_view text)
{
    bool yes = chassis_view_is_nocase(text, "true");
    sql_check(run, yes || chassis_view_is_nocase(text, "false"), CAT_SQL_CAST);
    return yes;
}

static struct chassis_view integer_to_string(struct sql_run *run, int32_t integer)
{
    enum { ROOM = 16 };
    char *text = scratch_alloc(run->scratch, ROOM);
    if (!sql_check(run, text != NULL, CAT_SQL_GENERIC)) {
        return chassis_view("", 0);
    }
    size_t at = ROOM;
    int64_t n = integer < 0 ? -(int64_t)integer : integer;
    do {
        text[--at] = (char)('0' + n % 10);
        n /= 10;
    } while (n != 0);
    if (integer < 0) {
        text[--at] = '-';
    }
    return chassis_view(text + at, ROOM - at);
}

struct cat_sql_value sql_cast(struct sql_run *run, struct cat_sql_value x, enum cat_sql_type type)
{
    if (!sql_ok(run)) {
        return sql_zero(type);
    }
    if (x.type == type) {
        return x;
    }
    switch (type) {
    case CAT_SQL_BOOLEAN:
        return sql_boolean(x.type == CAT_SQL_INTEGER ? x.integer != 0
                                                     : string_to_boolean(run, x.string));
    case CAT_SQL_INTEGER:
        return sql_integer(x.type == CAT_SQL_BOOLEAN ? x.boolean
                                                     : string_to_integer(run, x.string));
    case CAT_SQL_STRING:
        break;
    }
    return sql_string(x.type == CAT_SQL_BOOLEAN ? chassis_view_str(x.boolean ? "true" : "false")
                                                : integer_to_string(run, x.integer));
}

static bool equal(struct sql_run *run, const struct cat_sql_value *a, const struct cat_sql_value *b)
{
    switch (a->type) {
    case CAT_SQL_BOOLEAN:
        return a->boolean == b->boolean;
    case CAT_SQL_INTEGER:
        return a->integer == b->integer;
    case CAT_SQL_STRING:
        break;
    }
    return sql_work(run, a->string.len) && chassis_view_eq(a->string, b->string);
}

/* Reads one literal character of a pattern at *p, skipping its escape. */
static uint8_t pattern_byte(const uint8_t **p, const uint8_t *end)
{
    if (**p == '\\' && end - *p > 1 && ((*p)[1] == '%' || (*p)[1] == '_')) {
        (*p)++;
    }
    return *(*p)++;
}

/* Greedy matching with one backtracking point: the part before the last '%' is never retried. */
static bool like(struct sql_run *run, struct chassis_view text, struct chassis_view pattern)
{
    const uint8_t *t = text.data, *t_end = t + text.len, *p = pattern.data;
    const uint8_t *p_end = p + pattern.len, *back_p = NULL, *back_t = NULL;
    while (t < t_end) {
        if (!sql_work(run, 0)) {
            return false;
        }
        if (p < p_end && *p == '%') {
            back_p = ++p;
            back_t = t;
            if (p == p_end) {
                return true;
            }
            continue;
        }
        if (p < p_end && *p == '_') {
            size_t len = chassis_utf8_len(t, (size_t)(t_end - t));
            t += len != 0 ? len : 1;
            p++;
            continue;
        }
        if (p < p_end) {
            const uint8_t *next = p;
            if (pattern_byte(&next, p_end) == *t) {
                p = next;
                t++;
                continue;
            }
        }
        if (back_p == NULL) {
            return false;
        }
        p = back_p;
        size_t len = chassis_utf8_len(back_t, (size_t)(t_end - back_t));
        t = back_t += len != 0 ? len : 1;
    }
    while (p < p_end && *p == '%') {
        p++;
    }
    return p == p_end;
}

static struct cat_sql_value eval(struct sql_run *run, uint16_t at);

/* Evaluate and cast one operand. */
static struct cat_sql_value operand(struct sql_run *run, uint16_t at, enum cat_sql_type type)
{
    return sql_cast(run, eval(run, at), type);
}

static uint16_t next(const struct sql_run *run, uint16_t at)
{
    return run->sql->nodes[at].next;
}

/* The result of an operator: false after an error. */
static struct cat_sql_value truth(const struct sql_run *run, bool holds)
{
    return sql_boolean(sql_ok(run) && holds);
}

/* The result of an operator: 0 after an error or an overflow. */
static struct cat_sql_value number(struct sql_run *run, int64_t n)
{
    bool ok = sql_check(run, n >= INT32_MIN && n <= INT32_MAX, CAT_SQL_MATH);
    return sql_integer(ok ? (int32_t)n : 0);
}

static struct cat_sql_value eval_attribute(struct sql_run *run, const struct sql_node *node)
{
    struct cat_value value;
    struct chassis_view text = chassis_view("", 0);
    if (!sql_check(run, cat_event_attribute(run->event, node->name, &value),
                   CAT_SQL_MISSING_ATTRIBUTE)) {
        return sql_boolean(false);
    }
    if (value.type == CAT_BOOLEAN) {
        return sql_boolean(value.boolean);
    }
    if (value.type == CAT_INTEGER) {
        return sql_integer(value.integer);
    }
    sql_check(run, scratch_text(run->scratch, &value, &text), CAT_SQL_GENERIC);
    return sql_string(text);
}

static struct cat_sql_value eval_logic(struct sql_run *run, const struct sql_node *node)
{
    bool left = operand(run, node->child, CAT_SQL_BOOLEAN).boolean;
    if (node->op != SQL_XOR && left == (node->op == SQL_OR)) {
        return truth(run, left); /* true OR …, false AND … */
    }
    bool right = operand(run, next(run, node->child), CAT_SQL_BOOLEAN).boolean;
    return truth(run, node->op == SQL_XOR ? left != right : right);
}

/* `=` and `!=`: the right operand's type counts (§3.7). */
static struct cat_sql_value eval_equality(struct sql_run *run, const struct sql_node *node)
{
    struct cat_sql_value left = eval(run, node->child);
    struct cat_sql_value right = eval(run, next(run, node->child));
    left = sql_cast(run, left, right.type);
    return truth(run, equal(run, &right, &left) == (node->op == SQL_EQUAL));
}

static struct cat_sql_value eval_integers(struct sql_run *run, const struct sql_node *node)
{
    struct cat_sql_value left = eval(run, node->child);
    struct cat_sql_value right = eval(run, next(run, node->child));
    int64_t x = sql_cast(run, left, CAT_SQL_INTEGER).integer;
    int64_t y = sql_cast(run, right, CAT_SQL_INTEGER).integer;
    switch (node->op) {
    case SQL_LESS:
        return truth(run, x < y);
    case SQL_LESS_EQUAL:
        return truth(run, x <= y);
    case SQL_GREATER:
        return truth(run, x > y);
    case SQL_GREATER_EQUAL:
        return truth(run, x >= y);
    case SQL_ADD:
        return number(run, x + y);
    case SQL_SUBTRACT:
        return number(run, x - y);
    case SQL_MULTIPLY:
        return number(run, x * y);
    default:
        sql_check(run, y != 0, CAT_SQL_MATH);
        return number(run, y == 0 ? 0 : node->op == SQL_DIVIDE ? x / y : x % y);
    }
}

static struct cat_sql_value eval_like(struct sql_run *run, const struct sql_node *node)
{
    struct chassis_view text = operand(run, node->child, CAT_SQL_STRING).string;
    return truth(run, like(run, text, node->name) != node->negated);
}

/* Elements are cast to the type of the left operand. */
static struct cat_sql_value eval_in(struct sql_run *run, const struct sql_node *node)
{
    struct cat_sql_value x = eval(run, node->child);
    bool found = false;
    for (uint16_t at = next(run, node->child); sql_ok(run) && !found && at != SQL_NO_NODE;
         at = next(run, at)) {
        struct cat_sql_value element = operand(run, at, x.type);
        found = equal(run, &x, &element);
    }
    return truth(run, found != node->negated);
}

struct piece {
    struct piece *next;
    struct chassis_view text;
};

/* CONCAT and CONCAT_WS: all operands as strings, then one string of them. */
static struct cat_sql_value eval_join(struct sql_run *run, const struct sql_node *node)
{
    struct piece *first = NULL, **link = &first;
    struct chassis_view delimiter = chassis_view("", 0);
    size_t len = 0, count = 0;
    uint16_t at = node->child;
    if (node->function->args_min == 1) {
        delimiter = operand(run, at, CAT_SQL_STRING).string;
        at = next(run, at);
    }
    for (; at != SQL_NO_NODE; at = next(run, at)) {
        struct cat_sql_value value = operand(run, at, CAT_SQL_STRING);
        struct piece *piece = scratch_alloc(run->scratch, sizeof *piece);
        if (!sql_check(run, piece != NULL, CAT_SQL_GENERIC)) {
            return sql_zero(CAT_SQL_STRING);
        }
        *piece = (struct piece){NULL, value.string};
        *link = piece;
        link = &piece->next;
        len += value.string.len + (count++ != 0 ? delimiter.len : 0);
    }
    uint8_t *text = scratch_alloc(run->scratch, len), *to = text;
    if (!sql_check(run, text != NULL, CAT_SQL_GENERIC) || !sql_work(run, len)) {
        return sql_zero(CAT_SQL_STRING);
    }
    for (const struct piece *piece = first; piece != NULL; piece = piece->next) {
        if (piece != first) {
            memcpy(to, delimiter.data, delimiter.len);
            to += delimiter.len;
        }
        memcpy(to, piece->text.data, piece->text.len);
        to += piece->text.len;
    }
    return sql_string(chassis_view(text, len));
}

static struct cat_sql_value eval_call(struct sql_run *run, const struct sql_node *node)
{
    const struct sql_function *function = node->function;
    if (!sql_check(run, function != NULL, CAT_SQL_MISSING_FUNCTION)) {
        return sql_boolean(false);
    }
    if (function->joins) {
        return eval_join(run, node);
    }
    struct cat_sql_value args[SQL_ARGS_MAX];
    unsigned count = 0;
    for (uint16_t at = node->child; at != SQL_NO_NODE; at = next(run, at)) {
        uint8_t type = function->params[count];
        args[count++] = type == SQL_ANY ? eval(run, at) : operand(run, at, (enum cat_sql_type)type);
    }
    return sql_ok(run) ? function->call(run, args, count)
                       : sql_zero((enum cat_sql_type)function->returns);
}

static struct cat_sql_value eval(struct sql_run *run, uint16_t at)
{
    const struct sql_node *node = &run->sql->nodes[at];
    struct cat_value value;
    if (!sql_ok(run)) {
        return sql_boolean(false);
    }
    switch ((enum sql_op)node->op) {
    case SQL_LITERAL:
        return node->value;
    case SQL_ATTRIBUTE:
        return eval_attribute(run, node);
    case SQL_EXISTS:
        return sql_boolean(cat_event_attribute(run->event, node->name, &value));
    case SQL_CALL:
        return eval_call(run, node);
    case SQL_NOT:
        return truth(run, !operand(run, node->child, CAT_SQL_BOOLEAN).boolean);
    case SQL_NEGATE:
        return number(run, -(int64_t)operand(run, node->child, CAT_SQL_INTEGER).integer);
    case SQL_LIKE:
        return eval_like(run, node);
    case SQL_IN:
        return eval_in(run, node);
    case SQL_MULTIPLY:
    case SQL_DIVIDE:
    case SQL_MODULO:
    case SQL_ADD:
    case SQL_SUBTRACT:
    case SQL_LESS:
    case SQL_LESS_EQUAL:
    case SQL_GREATER:
    case SQL_GREATER_EQUAL:
        return eval_integers(run, node);
    case SQL_EQUAL:
    case SQL_UNEQUAL:
        return eval_equality(run, node);
    case SQL_AND:
    case SQL_OR:
    case SQL_XOR:
        return eval_logic(run, node);
    }
    CHASSIS_PANIC("no such node: %d", (int)node->op);
}

enum cat_sql_error sql_evaluate_within(const struct cat_sql *sql, const struct cat_event *event,
                                       struct cat_filter_scratch *scratch,
                                       struct cat_sql_value *ret_value)
{
    struct sql_run run = {sql, event, scratch, CAT_SQL_OK};
    scratch_reset(scratch);
    *ret_value = eval(&run, sql->root);
    return run.error;
}

enum cat_sql_error cat_sql_evaluate(const struct cat_sql *sql, const struct cat_event *event,
                                    struct cat_filter_scratch *scratch,
                                    struct cat_sql_value *ret_value)
{
    scratch->work = CAT_SQL_WORK_MAX;
    return sql_evaluate_within(sql, event, scratch, ret_value);
}
