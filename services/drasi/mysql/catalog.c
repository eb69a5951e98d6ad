/* What the server says of the tables. SHOW needs fewer privileges than information_schema. */
#include "base/hash.h"
#include "drasi/mysql/source.h"

enum { FIELD, TYPE, COLLATION, KEY = 4, EXTRA = 6 }; /* of SHOW FULL COLUMNS */

void my_mix(uint64_t *hash, const char *text)
{
    *hash = *hash * 31 + chassis_fnv1a(text, strlen(text));
}

bool my_is_named(const struct my_source *s, struct my_name name, struct chassis_view schema,
                 struct chassis_view table)
{
    bool (*same)(struct chassis_view, const char *) =
        s->ignores_case ? chassis_view_is_nocase : chassis_view_is;
    return same(table, name.table) && same(schema, name.schema);
}

int my_read_definition(struct my_source *s, struct my_name name, const char **ret_sql,
                       struct chassis_error *err)
{
    int rc = my_run(&s->db, err, "SHOW CREATE TABLE %s", my_quote_table(&s->arena, name));
    *ret_sql = rc == 0 && my_next(&s->db, err) > 0
                   ? chassis_arena_strdup(&s->arena, my_text(&s->db, 1))
                   : "";
    return rc;
}

bool my_shown_column(struct my_source *s, struct my_column *column)
{
    const struct my_connection *db = &s->db;
    struct chassis_arena *arena = &s->arena;
    *column = (struct my_column){.name = chassis_arena_strdup(arena, my_text(db, FIELD)),
                                 .declared = chassis_arena_strdup(arena, my_text(db, TYPE)),
                                 .collation = chassis_arena_strdup(arena, my_text(db, COLLATION)),
                                 .is_key = strcmp(my_text(db, KEY), "PRI") == 0,
                                 .is_virtual = strstr(my_text(db, EXTRA), "VIRTUAL") != NULL};
    return my_column_init(column, column->declared, arena);
}

static void add_column(struct my_source *s, struct my_table *t, const char *sql)
{
    const struct my_connection *db = &s->db;
    struct chassis_arena *arena = &s->arena;
    struct my_column c;
    if (!my_shown_column(s, &c) && !c.is_virtual && t->problem == NULL) {
        t->problem = chassis_arena_printf(
            arena, "column '%s' of table '%s' has a type that cannot be read: %s%s%s", c.name,
            t->label, my_text(db, TYPE), c.collation[0] != '\0' ? " " : "", c.collation);
    }
    if (c.kind == MY_TEXT && strcmp(my_text(db, TYPE), "longtext") == 0 &&
        strstr(sql,
               chassis_arena_printf(arena, "CHECK (json_valid(%s))", my_quote(arena, c.name)))) {
        c.kind = MY_JSON;
        c.type = DRS_NULL;
    }
    if (c.log_type == MY_LOG_VECTOR && db->is_mariadb) {
        c.log_type = MY_LOG_VARCHAR;
    }
    my_mix(&t->definition, c.name);
    my_mix(&t->definition, my_text(db, TYPE));
    my_mix(&t->definition, c.collation);
    t->definition += 4U * (c.kind == MY_JSON) + 2U * c.is_virtual + c.is_key;
    t->columns = drs_grow(arena, t->columns, t->n_columns, sizeof c);
    t->columns[t->n_columns++] = c;
}

static int read_texts(struct my_source *s, struct my_table *t, struct chassis_error *err)
{
    for (struct my_column *c = t->columns; c < t->columns + t->n_columns; c++) {
        int rc = c->is_virtual         ? 0
                 : c->texts.count != 0 ? my_read_members(s, t, c, err)
                                       : my_read_charset(s, c, err);
        if (rc != 0) {
            return rc;
        }
        t->definition += my_texts_hash(c);
    }
    return 0;
}

static const char *find_problem(const struct my_table *t, struct my_definition definition,
                                struct chassis_arena *arena)
{
    bool has_key = false;
    for (size_t i = 0; i < t->n_columns; i++) {
        has_key = has_key || (t->columns[i].is_key && !t->columns[i].is_virtual);
    }
    if (strcasecmp(definition.engine, "InnoDB") != 0) {
        return chassis_arena_printf(
            arena, "'%s' is no table of InnoDB, so it has no consistent snapshot", t->label);
    }
    if (definition.versioned) {
        return chassis_arena_printf(arena, "table '%s' is system-versioned", t->label);
    }
    return has_key ? t->problem
                   : chassis_arena_printf(arena, "table '%s' has no primary key: give it one",
                                          t->label);
}

static int read_table(struct my_source *s, struct my_table *t, struct chassis_error *err)
{
    const char *sql = "";
    int rc = my_run(&s->db, err, "SELECT * FROM %s LIMIT 0", t->quoted);
    rc = rc == 0 ? my_read_definition(s, t->name, &sql, err) : rc;
    rc = rc == 0 ? my_run(&s->db, err, "SHOW FULL COLUMNS FROM %s", t->quoted) : rc;
    if (rc != 0 && my_is_hidden(&s->db)) {
        t->problem = chassis_arena_printf(
            &s->arena, "table '%s' does not exist%s", t->label,
            my_is_missing(&s->db) ? "" : ", or the user lacks the privilege SELECT on it");
        return 0;
    }
    while (rc == 0 && my_next(&s->db, err) > 0) {
        add_column(s, t, sql);
    }
    struct my_definition definition =
        my_definition_parse(chassis_view_str(sql), t->name.schema, &s->arena);
    t->problem = find_problem(t, definition, &s->arena);
    if (rc == 0 && t->problem == NULL) {
        rc = read_texts(s, t, err);
    }
    if (rc == 0 && !s->logs_cascades) {
        rc = my_read_parents(s, t, definition, err);
    }
    return rc == 0 ? 0 : chassis_error_wrap(err, "read the definition of table '%s'", t->label);
}

int my_catalog_read(struct my_source *s, struct my_catalog *ret_catalog, struct chassis_error *err)
{
    struct drs_list names = drs_value_get(s->connector->properties, "tables").list;
    struct my_catalog c = {.tables = DRS_NEW(&s->arena, struct my_table, names.count)};
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < names.count; i++) {
        const char *given = (const char *)names.items[i].text.data, *dot = strchr(given, '.');
        struct my_name name = {s->database, given};
        if (dot != NULL) {
            name.schema = chassis_arena_strndup(&s->arena, given, (size_t)(dot - given));
            name.table = dot + 1;
        }
        struct my_table *t = &c.tables[c.n], *first = c.tables;
        *t = (struct my_table){.label = strcmp(name.schema, s->database) == 0 ? name.table : given,
                               .name = name,
                               .quoted = my_quote_table(&s->arena, name)};
        while (strcmp(first->label, t->label) != 0) {
            first++;
        }
        if (first == t) { /* a table that is named twice counts once */
            rc = read_table(s, t, err);
            t->definition = t->problem == NULL ? t->definition : 0;
            c.n++;
            c.n_followed += t->problem == NULL;
        }
    }
    if (rc == 0) {
        my_link_tables(s, &c);
        *ret_catalog = c;
    }
    return rc;
}

void my_catalog_fini(struct my_catalog *catalog)
{
    for (size_t i = 0; i < catalog->n; i++) {
        my_row_index_fini(&catalog->tables[i].index);
    }
}

int my_catalog_require_all(const struct my_catalog *catalog, struct chassis_error *err)
{
    for (size_t i = 0; i < catalog->n; i++) {
        if (catalog->tables[i].problem != NULL) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "%s",
                                     catalog->tables[i].problem);
        }
    }
    return 0;
}
