/* Tells the machine the columns of the tables, so that queries are warned where they differ from SQL. */
#include "drasi/language/review.h"
#include "drasi/postgres/source.h"

enum {
    DESCRIPTION_BYTES_MAX = 1 << 20,
    COLUMN_BYTES = 16
}; /* of a command; else nodes are sampled */

/* Also the columns that the stream does not have. The recursion takes off domains. */
enum { NAME, GENERATED, TYPE, ENUM_LABELS, COLLATION, INEXACT };
static const char columns_sql[] =
    "SELECT attname, to_jsonb(a)->>'attgenerated' <> '', typname,"
    "  (SELECT left(string_agg(quote_literal(enumlabel), ', ' ORDER BY enumsortorder), 150)"
    "    FROM pg_enum WHERE enumtypid = t.oid),"
    "  CASE WHEN collname <> 'default' THEN collname::text WHEN collname = 'default' THEN ("
    "    SELECT CASE to_jsonb(d)->>'datlocprovider' WHEN 'b' THEN 'C' WHEN 'i' THEN 'ICU'"
    "      ELSE datcollate::text END FROM pg_database d WHERE datname = current_database()) END,"
    "  typname IN ('citext', '_citext') OR to_jsonb(c)->>'collisdeterministic' = 'false' "
    "FROM pg_attribute a LEFT JOIN pg_collation c ON c.oid = attcollation "
    "CROSS JOIN LATERAL (WITH RECURSIVE b(id) AS (SELECT atttypid"
    "    UNION SELECT typbasetype FROM pg_type JOIN b ON oid = id AND typtype = 'd')"
    "  SELECT oid, typname FROM b JOIN pg_type ON oid = id AND typtype <> 'd') t "
    "WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped ORDER BY attnum";

static bool is_among(const char *word, const char *words)
{
    return drs_word_index(chassis_view_str(word), words, " ", strncmp) >= 0;
}

/* Of a column whose values are texts. */
static const char *order_remark(const struct pg_connection *db, size_t row,
                                struct chassis_arena *arena)
{
    const char *type = pg_text(db, row, TYPE), *collation = pg_text(db, row, COLLATION);
    if (pg_text(db, row, ENUM_LABELS)[0] != '\0') {
        return chassis_arena_printf(
            arena, "is an enum, but is ordered here as text; name its values with IN or CASE: %s",
            pg_text(db, row, ENUM_LABELS));
    }
    if (!is_among(type, "text varchar bpchar name char uuid")) {
        return chassis_arena_printf(arena, "has the type %s, but is ordered here as text", type);
    }
    if (collation[0] != '\0' &&
        !is_among(collation, "C POSIX C.UTF-8 C.utf8 ucs_basic pg_c_utf8 pg_unicode_fast")) {
        return chassis_arena_printf(
            arena, "has the collation %s, but is ordered here by code point", collation);
    }
    return "";
}

static struct drs_described_column describe_column(const struct pg_connection *db, size_t row,
                                                   const struct pg_table *t,
                                                   struct chassis_arena *arena)
{
    struct drs_described_column c = {
        .label = chassis_view_str(t->label),
        .name = chassis_arena_copy(arena, chassis_view_str(pg_text(db, row, NAME)))};
    for (size_t i = 0; i < t->n_columns; i++) {
        c.types |= chassis_view_eq(t->columns[i].declared.name, c.name)
                       ? pg_value_types(t->columns[i].type)
                       : 0;
    }
    if (c.types == 0) {
        c.on_reading = chassis_view_str(pg_true(db, row, GENERATED)
                                            ? "is generated and PostgreSQL does not send it, so "
                                              "this is null; compute it in the query"
                                            : "is not in the publication, so this is null");
    } else if (c.types == DRS_TYPE(DRS_TEXT)) {
        const char *type = pg_text(db, row, TYPE);
        c.spelling = is_among(type, "uuid inet cidr macaddr macaddr8") ? DRS_SPELLING_LOWER_CASE
                     : is_among(type, "bpchar")                        ? DRS_SPELLING_UNPADDED
                                                                       : DRS_SPELLING_ANY;
        c.on_order = chassis_view_str(order_remark(db, row, arena));
    }
    if (c.types != 0 && pg_true(db, row, INEXACT)) {
        c.on_equality = chassis_view_str(
            "ignores case or accents in PostgreSQL, but not here; compare with toLower()");
    }
    return c;
}

int pg_describe(struct pg_source *s, struct chassis_error *err)
{
    struct drs_connector *connector = s->connector;
    struct drs_described_column *columns = NULL;
    size_t n = 0, bytes = 0;
    if (s->feed.version < DRS_ENGINE_EXACT || s->catalog.n_followed != s->catalog.n) {
        return 0;
    }
    for (const struct pg_table *t = s->catalog.tables; t < s->catalog.tables + s->catalog.n; t++) {
        const char *oid = chassis_arena_printf(&s->arena, "%u", t->oid);
        int rc = pg_query(&s->sql, columns_sql, &oid, 1, err);
        if (rc != 0) {
            return rc;
        }
        for (size_t row = 0; row < pg_rows(&s->sql); row++) {
            columns = drs_grow(&s->arena, columns, n, sizeof *columns);
            struct drs_described_column c = columns[n++] =
                describe_column(&s->sql, row, t, &s->arena);
            bytes += COLUMN_BYTES + c.label.len + c.name.len + c.on_reading.len + c.on_order.len +
                     c.on_equality.len;
        }
    }
    struct drs_describe command = {chassis_view_str(connector->spec.name),
                                   connector->spec.id,
                                   connector->spec.reloads,
                                   {.columns = {columns, bytes <= DESCRIPTION_BYTES_MAX ? n : 0}}};
    return drs_connector_propose(connector, &drs_describe_layout, &command, NULL, err);
}
