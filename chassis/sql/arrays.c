/* Lists as parameters, and arrays in results.
 *
 * A list is sent as one text. So a statement is prepared once for lists of any length, and the engines'
 * limit on parameters does not apply.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "base/json_lex.h"
#include "base/json_text.h"
#include "base/view.h"
#include "log/mistake.h"
#include "sql/internal.h"
#include "sql/scan.h"

/* ---- parameters ---- */

static void print_element(struct chassis_view text, struct chassis_buf *out)
{
    chassis_buf_append_byte(out, '"');
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] == '"' || text.data[i] == '\\') {
            chassis_buf_append_byte(out, '\\');
        }
        chassis_buf_append_byte(out, text.data[i]);
    }
    chassis_buf_append_byte(out, '"');
}

static struct chassis_view print_list(const struct chassis_sql_items *items, bool postgres,
                                      struct chassis_arena *arena)
{
    struct chassis_buf out = {0};
    chassis_buf_append_byte(&out, postgres ? '{' : '[');
    for (size_t i = 0; i < items->n; i++) {
        struct chassis_sql_value item = items->at(items->array, i);
        chassis_buf_append_str(&out, i != 0 ? "," : "");
        if (item.type == CHASSIS_SQL_TEXT) {
            (postgres ? print_element : text_print_string)(item.view, &out);
        } else if (item.type == CHASSIS_SQL_F64) {
            text_print_double(item.f64, &out);
        } else if (item.type == CHASSIS_SQL_NULL) {
            chassis_buf_append_str(&out, "null");
        } else {
            chassis_buf_printf(&out, "%" PRId64, item.i64);
        }
    }
    chassis_buf_append_byte(&out, postgres ? '}' : ']');
    return chassis_arena_take(arena, &out);
}

/* If "$N" comes next and the query has that value, takes it off the text and returns N. Else 0. */
static size_t take_parameter(const char **at, const struct chassis_sql_query *query)
{
    const char *p = *at;
    char *end;
    if (!chassis_view_is(sql_next_token(&p), "$") || *p < '1' || *p > '9') {
        return 0;
    }
    size_t number = strtoul(p, &end, 10);
    if (number > query->n_values) {
        return 0;
    }
    *at = end;
    return number;
}

/* The same for "($N)", if that value is a list. */
static size_t take_list(const char **at, const struct chassis_sql_query *query)
{
    const char *p = *at;
    size_t number = chassis_view_is(sql_next_token(&p), "(") ? take_parameter(&p, query) : 0;
    if (number == 0 || query->values[number - 1].type != CHASSIS_SQL_ITEMS ||
        !chassis_view_is(sql_next_token(&p), ")")) {
        return 0;
    }
    *at = p;
    return number;
}

/* What stands in the parentheses after IN. */
struct in_items {
    size_t list;     /* the number of a list; 0 = none */
    bool has_scalar; /* a constant or a value that cannot be an array */
};

static bool is_scalar(struct chassis_sql_value v)
{
    if (v.type != CHASSIS_SQL_TEXT) {
        return v.type != CHASSIS_SQL_NULL;
    }
    return v.view.len != 0 && strchr("{[ ", v.view.data[0]) == NULL;
}

static void add_item(const char *p, const struct chassis_sql_query *query, struct in_items *items)
{
    struct chassis_sql_value value = {.type = CHASSIS_SQL_NULL}; /* also for any expression */
    size_t number = take_parameter(&p, query);
    struct chassis_view token = number == 0 ? sql_next_token(&p) : chassis_view_str("");
    if (number != 0) {
        value = query->values[number - 1];
    } else if (token.len >= 2 && token.data[0] == '\'') {
        value = chassis_sql_text_view(chassis_view(token.data + 1, token.len - 2));
    } else if (token.len != 0 && strchr("-0123456789", token.data[0]) != NULL) {
        value.type = CHASSIS_SQL_F64;
        p += strspn(p, ".0123456789");
    }
    token = sql_next_token(&p);
    if (!chassis_view_is(token, ",") && !chassis_view_is(token, ")")) {
        return;
    }
    if (value.type == CHASSIS_SQL_ITEMS) {
        items->list = number;
    } else if (is_scalar(value)) {
        items->has_scalar = true;
    }
}

static struct in_items read_items(const char *p, const struct chassis_sql_query *query)
{
    struct in_items items = {0};
    int depth = 0;
    do {
        struct chassis_view token = sql_next_token(&p);
        if (token.len == 0 || (depth == 1 && chassis_view_is_nocase(token, "SELECT"))) {
            break;
        }
        depth += chassis_view_is(token, "(") - chassis_view_is(token, ")");
        depth += chassis_view_is(token, "[") - chassis_view_is(token, "]");
        if (depth == 1 && (chassis_view_is(token, "(") || chassis_view_is(token, ","))) {
            add_item(p, query, &items);
        }
    } while (depth > 0);
    return items;
}

/* "tags IN ($1, $2)" is right for a column of arrays, and the text does not tell a column's type. */
int sql_check_lists(const struct chassis_sql_query *query, struct chassis_error *why)
{
    const char *p = query->text;
    for (struct chassis_view token; (token = sql_next_token(&p)).len != 0;) {
        if (!chassis_view_is_nocase(token, "IN") || take_list(&p, query) != 0) {
            continue;
        }
        struct in_items items = read_items(p, query);
        if (items.list != 0 && items.has_scalar) {
            return chassis_error_set(
                why, CHASSIS_INTERNAL,
                "the list $%zu must be alone in IN (...): give the other values an IN of their own",
                items.list);
        }
        if (items.list != 0) {
            log_mistake("a list that is not alone in IN (...) is compared as one array: give it an "
                        "IN of its own to match its items, or use = for a column of arrays",
                        "statement", query->text);
        }
    }
    return 0;
}

static const char *rewrite_in(const struct chassis_sql_query *query, bool postgres,
                              struct chassis_arena *arena)
{
    struct chassis_buf out = {0};
    const char *p = query->text, *copied = p;
    struct chassis_view token, before = chassis_view_str("");
    for (; (token = sql_next_token(&p)).len != 0; before = token) {
        size_t number = chassis_view_is_nocase(token, "IN") ? take_list(&p, query) : 0;
        if (number == 0) {
            continue;
        }
        bool negated = postgres && chassis_view_is_nocase(before, "NOT");
        chassis_buf_append(&out, copied,
                           (size_t)((const char *)(negated ? before : token).data - copied));
        if (postgres) {
            chassis_buf_printf(&out, " %s($%zu)", negated ? "<> ALL" : "= ANY", number);
        } else { /* with the plus, items are converted to the column's type as single values are */
            chassis_buf_printf(&out, "IN (SELECT +value FROM json_each($%zu))", number);
        }
        copied = p;
    }
    chassis_buf_append_str(&out, copied);
    return (const char *)chassis_arena_take(arena, &out).data;
}

void sql_bind_lists(struct chassis_sql_query *query, bool postgres, struct chassis_arena *arena)
{
    struct chassis_sql_value *values = NULL;
    for (size_t i = 0; i < query->n_values; i++) {
        if (query->values[i].type != CHASSIS_SQL_ITEMS) {
            continue;
        }
        if (values == NULL) {
            size_t size = query->n_values * sizeof *values;
            values = memcpy(chassis_arena_alloc(arena, size), query->values, size);
        }
        values[i] = chassis_sql_text_view(print_list(query->values[i].items, postgres, arena));
    }
    if (values != NULL) {
        query->text = rewrite_in(query, postgres, arena);
        query->values = values;
    }
}

/* ---- results ---- */

/* One element of PostgreSQL's output. The lexer only serves as a position. */
static bool take_element(struct lexer *l, struct chassis_buf *item)
{
    bool quoted = l->p < l->end && *l->p == '"';
    for (l->p += quoted; l->p < l->end && strchr(quoted ? "\"" : "{,}", *l->p) == NULL; l->p++) {
        l->p += *l->p == '\\' && l->p + 1 < l->end;
        chassis_buf_append_byte(item, *l->p);
    }
    return quoted ? lex_take(l, '"')
                  : item->len != 0 && !chassis_view_is(chassis_buf_view(item), "NULL");
}

static bool take_json_scalar(struct lexer *l, struct chassis_buf *item)
{
    char kind = lex_peek(l);
    struct chassis_view text = {l->p, 0};
    if (kind == '"' ? lex_string(l, &text) != 0
                    : strchr("-tf", kind) == NULL || lex_skip(l, 0) != 0) {
        return false;
    }
    chassis_buf_append(item, text.data, kind == '"' ? text.len : (size_t)(l->p - text.data));
    return true;
}

static bool take_items(struct lexer *l, struct chassis_buf *items)
{
    bool json = lex_take(l, '['), good = json || lex_take(l, '{');
    struct chassis_buf item = {0};
    if (!good || lex_take(l, json ? ']' : '}')) {
        return good;
    }
    do {
        chassis_buf_clear(&item);
        good = json ? take_json_scalar(l, &item) : take_element(l, &item);
        const char *copy = good ? chassis_arena_text(l->arena, chassis_buf_view(&item)) : NULL;
        struct chassis_sql_value value = chassis_sql_text(copy);
        chassis_buf_append(items, &value, sizeof value);
        good = copy != NULL;
    } while (good && lex_take(l, ','));
    chassis_buf_fini(&item);
    return good && lex_take(l, json ? ']' : '}');
}

bool sql_split_array(struct chassis_view text, struct chassis_arena *arena,
                     struct chassis_sql_value **ret_items, size_t *ret_n)
{
    struct lexer l = lex_init(text, arena, NULL);
    struct chassis_buf items = {0};
    bool good = take_items(&l, &items) && lex_at_end(&l);
    void *copy = good ? chassis_arena_text(arena, chassis_buf_view(&items)) : NULL;
    if (copy != NULL) {
        *ret_items = copy;
        *ret_n = items.len / sizeof **ret_items;
    }
    chassis_buf_fini(&items);
    return copy != NULL;
}
