/* chassis_sql_page: the rows after the last key of the page before.
 *
 * The query becomes a subquery, which both engines merge with the condition and the order around it. So
 * with an index on the key a page costs the same anywhere in the list, and rows that come or go meanwhile
 * do not shift it. One row more than the page shows whether another page follows.
 */
#include "base/bytes.h"
#include "base/view.h"
#include "proto/schema.h"
#include "sql/fields.h"
#include "sql/internal.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_."

enum { KEYS_MAX = 8 };

/* The database is what all instances share, so it keeps the secret. Never change a released migration. */
#define SECRET_TABLE(random)                                                                       \
    "CREATE TABLE IF NOT EXISTS draft_page_secret (secret text PRIMARY KEY);"                      \
    "INSERT INTO draft_page_secret SELECT " random                                                 \
    " WHERE NOT EXISTS (SELECT 1 FROM draft_page_secret);"
static const char secret_sqlite[] = SECRET_TABLE("hex(randomblob(32))");
static const char secret_postgres[] = SECRET_TABLE("concat(gen_random_uuid(), gen_random_uuid())");
const struct chassis_sql_migration sql_page_migrations[] = {
    {"0001_draft_page_secret.sqlite.sql", secret_sqlite, sizeof secret_sqlite - 1},
    {"0001_draft_page_secret.postgres.sql", secret_postgres, sizeof secret_postgres - 1},
    {NULL, NULL, 0},
};

struct key {
    const char *name;
    bool descending;
    size_t column; /* in the result */
};

struct listing {
    struct chassis_arena *arena; /* of the answer */
    struct key keys[KEYS_MAX];
    size_t n_keys;
    const ProtobufCFieldDescriptor *items; /* of the response */
};

/* ---- the statement ---- */

static bool parse_order(struct listing *l, const char *p)
{
    do {
        p += strspn(p, " ");
        bool quoted = *p == '"';
        size_t len = strspn(p + quoted, NAME_CHARACTERS);
        if (len == 0 || l->n_keys == KEYS_MAX || (quoted && p[1 + len] != '"')) {
            return false;
        }
        struct key *key = &l->keys[l->n_keys++];
        key->name = chassis_arena_strndup(l->arena, p + quoted, len);
        p += len + (quoted ? 2 : 0);
        p += strspn(p, " ");
        struct chassis_view word = chassis_view(p, strspn(p, NAME_CHARACTERS));
        key->descending = chassis_view_is_nocase(word, "DESC");
        if (word.len != 0 && !key->descending && !chassis_view_is_nocase(word, "ASC")) {
            return false;
        }
        p += word.len + strspn(p + word.len, " ");
    } while (*p++ == ',');
    return p[-1] == '\0';
}

/* The keys from `first` on come after the parameters from number `at` on. Keys of one direction are
 * compared as a row, which an index can serve: (a, b) >= ($1, $2) AND ((a, b) > ($1, $2) OR c < $3). */
static void print_after(const struct listing *l, size_t first, size_t at, struct chassis_buf *out)
{
    struct chassis_buf names = {0}, values = {0};
    size_t end = first;
    for (; end < l->n_keys && l->keys[end].descending == l->keys[first].descending; end++) {
        chassis_buf_printf(&names, "%s\"%s\"", end != first ? ", " : "", l->keys[end].name);
        chassis_buf_printf(&values, "%s$%zu", end != first ? ", " : "", at++);
    }
    char sign = l->keys[first].descending ? '<' : '>';
    if (end == l->n_keys) {
        chassis_buf_printf(out, "(%s) %c (%s)", names.data, sign, values.data);
    } else {
        chassis_buf_printf(out, "(%s) %c= (%s) AND ((%s) %c (%s) OR ", names.data, sign,
                           values.data, names.data, sign, values.data);
        print_after(l, end, at, out);
        chassis_buf_append_byte(out, ')');
    }
    chassis_buf_fini(&names);
    chassis_buf_fini(&values);
}

static void print_from(const char *query, struct chassis_buf *out)
{
    chassis_buf_printf(out, "SELECT * FROM (%s%s) AS page", query,
                       strstr(query, "--") != NULL ? "\n" : "");
}

/* `limit` is the number of its parameter. The key's values follow it. */
static const char *statement_of(const struct listing *l, const char *query, size_t limit,
                                bool continues)
{
    struct chassis_buf text = {0};
    print_from(query, &text);
    if (continues) {
        chassis_buf_append_str(&text, " WHERE ");
        print_after(l, 0, limit + 1, &text);
    }
    for (size_t i = 0; i < l->n_keys; i++) {
        chassis_buf_printf(&text, "%s\"%s\"%s", i == 0 ? " ORDER BY " : ", ", l->keys[i].name,
                           l->keys[i].descending ? " DESC" : "");
    }
    chassis_buf_printf(&text, " LIMIT $%zu", limit);
    return (const char *)chassis_arena_take(l->arena, &text).data;
}

/* ---- keys in tokens: for each value its type, and its bytes or its 64 bits ---- */

static bool has_view(enum chassis_sql_type type)
{
    return type == CHASSIS_SQL_TEXT || type == CHASSIS_SQL_BYTES;
}

static struct chassis_view encode_key(const struct listing *l,
                                      const struct chassis_sql_result *result, size_t row)
{
    struct chassis_buf out = {0};
    for (size_t i = 0; i < l->n_keys; i++) {
        const struct chassis_sql_value *v =
            &result->cells[row * result->n_columns + l->keys[i].column];
        chassis_buf_append_byte(&out, (uint8_t)v->type);
        if (has_view(v->type)) {
            chassis_buf_append_block(&out, v->view);
        } else {
            chassis_buf_append_varint(&out, v->u64);
        }
    }
    return chassis_arena_take(l->arena, &out);
}

static bool decode_key(const struct listing *l, struct chassis_view key,
                       struct chassis_sql_value *values)
{
    struct chassis_reader reader = chassis_reader(key);
    for (size_t i = 0; i < l->n_keys; i++) {
        uint64_t type = chassis_read_varint(&reader);
        if (type < CHASSIS_SQL_TEXT || type > CHASSIS_SQL_TIME) {
            return false;
        }
        values[i].type = (enum chassis_sql_type)type;
        if (has_view(values[i].type)) {
            values[i].view = chassis_read_block(&reader);
        } else {
            values[i].u64 = chassis_read_varint(&reader);
        }
    }
    return !reader.bad && reader.next == key.data + key.len;
}

/* ---- the result ---- */

static int find_keys(struct listing *l, const struct chassis_sql_result *result,
                     struct chassis_error *why)
{
    for (struct key *key = l->keys; key < l->keys + l->n_keys; key++) {
        while (key->column < result->n_columns &&
               strcasecmp(result->columns[key->column], key->name) != 0) {
            key->column++;
        }
        for (size_t row = 0; row < result->n_rows; row++) {
            if (key->column == result->n_columns ||
                result->cells[row * result->n_columns + key->column].type == CHASSIS_SQL_NULL) {
                return chassis_error_set(why, CHASSIS_INTERNAL,
                                         "'%s' of order_by must be a column that is never NULL",
                                         key->name);
            }
        }
    }
    return 0;
}

/* Whether the column is only there for the order. */
static bool is_hidden(const struct listing *l, const struct chassis_sql_result *result,
                      size_t column)
{
    const char *name = result->columns[column];
    bool is_key = false;
    for (size_t i = 0; i < l->n_keys; i++) {
        is_key = is_key || l->keys[i].column == column;
    }
    if (l->items->type != PROTOBUF_C_TYPE_MESSAGE) {
        return is_key && column != 0;
    }
    return is_key &&
           schema_find_field(l->items->descriptor, chassis_view(name, strcspn(name, "."))) == NULL;
}

static struct chassis_sql_result visible_part(const struct listing *l,
                                              const struct chassis_sql_result *all, size_t n_rows)
{
    const char **columns =
        (const char **)chassis_arena_alloc(l->arena, (all->n_columns + 1) * sizeof *columns);
    size_t *places = chassis_arena_alloc(l->arena, (all->n_columns + 1) * sizeof *places), n = 0;
    for (size_t i = 0; i < all->n_columns; i++) {
        if (!is_hidden(l, all, i)) {
            columns[n] = all->columns[i];
            places[n++] = i;
        }
    }
    struct chassis_sql_value *cells =
        chassis_arena_alloc(l->arena, (n_rows * n + 1) * sizeof *cells);
    for (size_t row = 0; row < n_rows; row++) {
        for (size_t i = 0; i < n; i++) {
            cells[row * n + i] = all->cells[row * all->n_columns + places[i]];
        }
    }
    return (struct chassis_sql_result){n_rows, n, columns, cells, 0};
}

static int fill_response(struct chassis_call *call, struct listing *l, struct chassis_paging paging,
                         size_t size, const struct chassis_sql_result *result,
                         ProtobufCMessage *response, struct chassis_error *why)
{
    struct chassis_sql_value token = chassis_sql_text("");
    if (find_keys(l, result, why) != 0) {
        return why->code;
    }
    if (result->n_rows > size) {
        struct chassis_view last = encode_key(l, result, size - 1);
        if (chassis_view_eq(last, encode_key(l, result, size))) {
            return chassis_error_set(
                why, CHASSIS_INTERNAL,
                "two rows have the same '%s', so the next page would miss one: "
                "end order_by with a unique column",
                paging.order_by);
        }
        token = chassis_sql_text(chassis_page_token(call, paging, last));
    }
    struct chassis_sql_result page =
        visible_part(l, result, result->n_rows > size ? size : result->n_rows);
    int rc = sql_fill_list(&page, l->arena, response, l->items->name, why);
    return rc != 0 ? rc : sql_set_field(response, "next_page_token", &token, l->arena, why);
}

static int prepare(struct listing *l, struct chassis_sql_query query, struct chassis_paging paging,
                   const ProtobufCMessageDescriptor *type, struct chassis_error *why)
{
    for (unsigned i = type->n_fields; i-- > 0;) {
        l->items = type->fields[i].label == PROTOBUF_C_LABEL_REPEATED ? &type->fields[i] : l->items;
    }
    if (l->items == NULL || schema_find_field(type, chassis_view_str("next_page_token")) == NULL) {
        return chassis_error_set(why, CHASSIS_INTERNAL,
                                 "%s needs a repeated field and the field string next_page_token",
                                 type->name);
    }
    if (query.text == NULL || paging.order_by == NULL || !parse_order(l, paging.order_by)) {
        return chassis_error_set(why, CHASSIS_INTERNAL,
                                 "a page needs a query, and order_by with 1 to %d of its columns, "
                                 "such as \"placed DESC, id\"",
                                 KEYS_MAX);
    }
    return 0;
}

/* A row with a NULL in its key comes after no key, so later pages never have it. The last one looks. */
static int check_for_nulls(struct listing *l, struct chassis_sql *db,
                           struct chassis_sql_query query, struct chassis_error *err)
{
    struct chassis_buf text = {0};
    struct chassis_error why = {0};
    struct chassis_sql_result result;
    print_from(query.text, &text);
    for (size_t i = 0; i < l->n_keys; i++) {
        chassis_buf_printf(&text, " %s \"%s\" IS NULL", i == 0 ? "WHERE" : "OR", l->keys[i].name);
    }
    chassis_buf_append_str(&text, " LIMIT 1");
    query.text = (const char *)chassis_arena_take(l->arena, &text).data;
    int rc = chassis_sql(db, query, l->arena, &result, err);
    return rc != 0 || find_keys(l, &result, &why) == 0 ? rc : sql_report_mistake(db->db, &why, err);
}

TAKES_DEAD_STACK int chassis_sql_page(struct chassis_call *call, struct chassis_sql *db,
                                      struct chassis_sql_query query, struct chassis_paging paging,
                                      void *response, struct chassis_error *err)
{
    CHASSIS_TRY(sql_check_live(db, &query, DEAD_STACK(), err));
    struct listing l = {.arena = chassis_call_answer_arena(call)};
    struct chassis_error why = {0};
    struct chassis_page page;
    int rc = sql_check_message(db, response, err);
    if (rc != 0) {
        return rc;
    }
    paging.secret = paging.secret.len != 0 ? paging.secret : db->db->page_secret;
    if ((rc = chassis_page_read(call, paging, &page, err)) != 0) {
        return rc;
    }
    if (prepare(&l, query, paging, ((const ProtobufCMessage *)response)->descriptor, &why) != 0) {
        return sql_report_mistake(db->db, &why, err);
    }
    size_t n = query.n_values;
    struct chassis_sql_value *values =
        chassis_arena_zalloc(l.arena, (n + 1 + l.n_keys) * sizeof *values);
    for (size_t i = 0; i < n; i++) {
        values[i] = query.values[i];
    }
    values[n++] = chassis_sql_i64((int64_t)page.size + 1);
    bool continues = page.after.len != 0;
    if (continues && !decode_key(&l, page.after, values + n)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "page_token: has no key of this list");
    }
    struct chassis_sql_query paged = {statement_of(&l, query.text, n, continues), values,
                                      n + (continues ? l.n_keys : 0)};
    struct chassis_sql_result result;
    if ((rc = chassis_sql(db, paged, l.arena, &result, err)) != 0) {
        return rc;
    }
    if (continues && result.n_rows <= page.size &&
        (rc = check_for_nulls(&l, db, query, err)) != 0) {
        return rc;
    }
    return fill_response(call, &l, paging, page.size, &result, response, &why) == 0
               ? 0
               : sql_report_mistake(db->db, &why, err);
}
