/* Which numbers of a statement are sent with a type.
 *
 * Values go without a type, and the server infers one from their use. So an integer fits int, numeric
 * and text columns alike. But where nothing says more, as in greatest($1, $2), the server takes text,
 * and 9 is then greater than 10. So it is asked once for each statement what it infers. A number that
 * would be text gets its own type, unless the statement then does not parse, or another value would
 * change its type with it.
 */
#include <stdlib.h>

#include "base/view.h"
#include "sql/engines/postgres.h"
#include "sql/scan.h"

enum { SINGLE_TRIALS_MAX = 64 }; /* each costs two round trips */

struct search {
    struct sql_connection *c;
    const struct chassis_sql_query *query;
    struct sql_limit *limit;
    Oid *types;      /* the best so far */
    Oid *untyped;    /* what the server infers if no number has a type */
    Oid *inferred;   /* in the last trial */
    bool *positions; /* of substring */
    Oid integer;
};

static bool is_number(enum chassis_sql_type type)
{
    return type == CHASSIS_SQL_I64 || type == CHASSIS_SQL_U64 || type == CHASSIS_SQL_F64;
}

static bool is_candidate(const struct search *s, size_t i)
{
    return is_number(s->query->values[i].type) && s->untyped[i] == OID_TEXT && s->types[i] == 0 &&
           (s->integer != OID_INT4 || s->positions[i]);
}

static bool others_are_unchanged(const struct search *s)
{
    for (size_t i = 0; i < s->query->n_values; i++) {
        enum chassis_sql_type type = s->query->values[i].type;
        if (!is_number(type) && type != CHASSIS_SQL_NULL && s->inferred[i] != s->untyped[i]) {
            return false;
        }
    }
    return true;
}

/* A savepoint keeps a refusal from failing the transaction. */
static int fits(struct search *s, bool *ret_fits, struct chassis_error *err)
{
    bool in_transaction = PQtransactionStatus(s->c->pg) == PQTRANS_INTRANS;
    int rc = in_transaction ? postgres_run(s->c, "SAVEPOINT draft_types", s->limit, err) : 0;
    if (rc != 0) {
        return rc;
    }
    rc = postgres_describe(s->c, s->query, s->types, s->limit, s->inferred, err);
    if (rc != 0 && rc != CHASSIS_INTERNAL && rc != CHASSIS_INVALID_ARGUMENT) {
        return rc;
    }
    *ret_fits = rc == 0 && others_are_unchanged(s);
    chassis_error_clear(err);
    return in_transaction
               ? postgres_run(s->c, "ROLLBACK TO draft_types; RELEASE draft_types", s->limit, err)
               : 0;
}

/* Gives the candidates from `first` to before `end` their types, if that fits. */
static int try_range(struct search *s, size_t first, size_t end, struct chassis_error *err)
{
    struct chassis_buf before = {0};
    bool any = false, good = false;
    chassis_buf_append(&before, s->types + first, (end - first) * sizeof *s->types);
    for (size_t i = first; i < end; i++) {
        if (is_candidate(s, i)) {
            s->types[i] = s->query->values[i].type == CHASSIS_SQL_F64 ? OID_FLOAT8 : s->integer;
            any = true;
        }
    }
    int rc = any ? fits(s, &good, err) : 0;
    if (!good) {
        memcpy(s->types + first, before.data, before.len);
    }
    chassis_buf_fini(&before);
    return rc;
}

/* First all candidates together, then those that are left one by one. */
static int try_all(struct search *s, Oid integer, struct chassis_error *err)
{
    size_t n = s->query->n_values, trials = 0;
    s->integer = integer;
    int rc = try_range(s, 0, n, err);
    for (size_t i = 0; rc == 0 && n > 1 && i < n && trials < SINGLE_TRIALS_MAX; i++) {
        if (is_candidate(s, i)) {
            trials++;
            rc = try_range(s, i, i + 1, err);
        }
    }
    return rc;
}

static int search(struct search *s, struct chassis_error *err)
{
    int rc = postgres_describe(s->c, s->query, s->types, s->limit, s->untyped, err);
    if (rc != 0) {
        return rc;
    }
    rc = try_all(s, OID_INT8, err);
    if (rc != 0) {
        return rc;
    }
    /* substring takes no bigint, and a text would be a pattern. Elsewhere an int could turn a key of
     * JSON into an index. */
    sql_find_positions(s->query->text, s->query->n_values, s->positions);
    return try_all(s, OID_INT4, err);
}

/* If "$N" comes next, as a whole operand, and is an integer that the server takes for a text: takes it
 * off the statement and returns N. Else 0. */
static size_t take_integer_key(const struct search *s, const char **at)
{
    const char *p = *at;
    char *end = NULL;
    size_t number = chassis_view_is(sql_next_token(&p), "$") ? strtoul(p, &end, 10) : 0;
    if (number == 0 || number > s->query->n_values ||
        !is_number(s->query->values[number - 1].type) || s->untyped[number - 1] != OID_TEXT ||
        s->types[number - 1] != 0) {
        return 0;
    }
    p = end;
    if (chassis_view_is(sql_next_token(&p), ":")) {
        return 0; /* a cast */
    }
    *at = end;
    return number;
}

/* In "body -> $1" a text finds nothing in an array, and an int nothing in an object. An element of the
 * path of "#>" is an index in the one and a key in the other. Types such as hstore lack that operator. */
static int use_json_paths(struct search *s, struct chassis_arena *arena, const char **ret_text,
                          struct chassis_error *err)
{
    struct chassis_sql_query changed = *s->query;
    struct chassis_buf out = {0};
    const char *p = changed.text, *copied = p;
    for (struct chassis_view token; (token = sql_next_token(&p)).len != 0;) {
        size_t arrows = chassis_view_is(token, "-") ? strspn(p, ">") : 0;
        p += arrows;
        size_t number = arrows != 0 ? take_integer_key(s, &p) : 0;
        if (number != 0) {
            chassis_buf_append(&out, copied, (size_t)((const char *)token.data - copied));
            chassis_buf_printf(&out, "%s ARRAY[$%zu]", arrows == 1 ? "#>" : "#>>", number);
            copied = p;
        }
    }
    if (out.len == 0) {
        return 0;
    }
    chassis_buf_append_str(&out, copied);
    changed.text = (const char *)chassis_arena_take(arena, &out).data;
    struct search trial = *s;
    bool good = false;
    trial.query = &changed;
    CHASSIS_TRY(fits(&trial, &good, err));
    if (good) {
        *ret_text = changed.text;
    }
    return 0;
}

static void free_choice(void *item)
{
    free(((struct prepared *)item)->handle);
    free(item);
}

void types_forget(struct sql_connection *c)
{
    chassis_table_fini(&c->chosen_types, free_choice);
}

static void remember(struct sql_connection *c, struct chassis_view key, const struct parameters *p)
{
    size_t bytes = (size_t)p->n * sizeof *p->types;
    if (key.len > PREPARED_KEY_MAX) {
        return;
    }
    if (c->chosen_types.n >= PREPARED_MAX) {
        types_forget(c);
    }
    char *choice = memcpy(chassis_base_alloc(bytes + strlen(p->text) + 1), p->types, bytes);
    memcpy(choice + bytes, p->text, strlen(p->text) + 1);
    prepared_add(&c->chosen_types, key)->handle = choice;
}

int types_choose(struct sql_connection *c, const struct chassis_sql_query *query,
                 struct parameters *p, struct sql_limit *limit, struct chassis_arena *arena,
                 struct chassis_error *err)
{
    size_t n = query->n_values, len = strlen(query->text) + 1, first = 0;
    while (first < n && !is_number(query->values[first].type)) {
        first++;
    }
    if (first == n) {
        return 0;
    }
    uint8_t *bytes = memcpy(chassis_arena_alloc(arena, len + n), query->text, len);
    for (size_t i = 0; i < n; i++) {
        bytes[len + i] = (uint8_t)query->values[i].type;
    }
    struct chassis_view key = chassis_view(bytes, len + n);
    const struct prepared *known = prepared_find(&c->chosen_types, key);
    if (known != NULL) {
        memcpy(p->types, known->handle, n * sizeof *p->types);
        p->text = (const char *)known->handle + n * sizeof *p->types;
        return 0;
    }
    struct search s = {.c = c,
                       .query = query,
                       .limit = limit,
                       .types = p->types,
                       .positions = chassis_arena_alloc(arena, n * sizeof(bool)),
                       .untyped = chassis_arena_zalloc(arena, n * sizeof(Oid)),
                       .inferred = chassis_arena_zalloc(arena, n * sizeof(Oid))};
    int rc = search(&s, err);
    if (rc == 0) {
        rc = use_json_paths(&s, arena, &p->text, err);
    }
    if (rc == 0) {
        remember(c, key, p);
    }
    /* The statement itself was not sent. */
    return rc == CHASSIS_OUTCOME_UNKNOWN ? (err->code = CHASSIS_UNAVAILABLE) : rc;
}
