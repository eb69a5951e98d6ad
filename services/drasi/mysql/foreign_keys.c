/* The foreign keys by which changes of other tables reach a followed one. */
#include "drasi/mysql/source.h"

enum { PARENTS_MAX = 256 };

static bool same_name(const struct my_source *s, struct my_name a, struct my_name b)
{
    return my_is_named(s, a, chassis_view_str(b.schema), chassis_view_str(b.table));
}

static void add_parents(struct my_source *s, struct my_table *t, struct my_name child,
                        struct my_definition definition)
{
    for (size_t i = 0; i < definition.n_cascades; i++) {
        t->parents = drs_grow(&s->arena, t->parents, t->n_parents, sizeof *t->parents);
        t->parents[t->n_parents++] =
            (struct my_parent){.cascade = definition.cascades[i], .child = child};
    }
}

static size_t *new_places(struct my_source *s, size_t n)
{
    return memset(DRS_NEW(&s->arena, size_t, n), 0xff, n * sizeof(size_t));
}

static int read_parent_columns(struct my_source *s, struct my_parent *p, struct chassis_error *err)
{
    const char *quoted = my_quote_table(&s->arena, p->cascade.parent);
    size_t n = p->cascade.n_columns;
    p->places = new_places(s, n);
    p->columns = chassis_arena_zalloc(&s->arena, n * sizeof *p->columns);
    /* SHOW COLUMNS would leave out the columns without a privilege. */
    int rc = my_run(&s->db, err, "SELECT * FROM %s LIMIT 0", quoted);
    rc = rc == 0 ? my_run(&s->db, err, "SHOW FULL COLUMNS FROM %s", quoted) : rc;
    for (size_t place = 0; rc == 0 && my_next(&s->db, err) > 0; place++) {
        for (size_t i = 0; i < n; i++) {
            if (strcasecmp(my_text(&s->db, 0), p->cascade.columns[i]) == 0) {
                p->places[i] = my_shown_column(s, &p->columns[i]) ? place : SIZE_MAX;
            }
        }
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = my_read_charset(s, &p->columns[i], err);
    }
    return my_is_hidden(&s->db) ? 0 : rc;
}

/* Reads the parent of key number `i`. A cascade into it is not in the log either, so its own keys
 * are added to the list. */
static int read_parent(struct my_source *s, struct my_table *t, size_t i, struct chassis_error *err)
{
    struct my_parent *p = &t->parents[i];
    struct my_name name = p->cascade.parent;
    const char *sql = "";
    int rc = read_parent_columns(s, p, err);
    if (rc != 0 || same_name(s, name, t->name)) {
        return rc;
    }
    for (size_t k = 0; k < i; k++) {
        if (same_name(s, t->parents[k].cascade.parent, name)) {
            p->versioned = t->parents[k].versioned;
            return 0;
        }
    }
    rc = my_read_definition(s, name, &sql, err);
    if (rc != 0 && !my_is_hidden(&s->db)) {
        return rc;
    }
    if (rc != 0 && !my_is_missing(&s->db)) {
        t->problem = chassis_arena_printf(
            &s->arena, "changes of '%s' cascade into table '%s', so it needs SELECT too",
            name.table, t->label);
    }
    struct my_definition definition =
        my_definition_parse(chassis_view_str(sql), name.schema, &s->arena);
    p->versioned = definition.versioned;
    add_parents(s, t, name, definition);
    return 0;
}

/* --- what cannot reach the table --- */

static bool refers_to(const struct my_cascade *lower, const struct my_cascade *upper)
{
    for (size_t i = 0; i < lower->n_columns; i++) {
        for (size_t k = 0; k < upper->n_columns; k++) {
            if (strcasecmp(lower->columns[i], upper->child_columns[k]) == 0) {
                return true;
            }
        }
    }
    return false;
}

/* Whether it matters to `t` that key `p` deletes rows of its child, or else updates them. */
static bool goes_on(const struct my_source *s, const struct my_table *t, const struct my_parent *p,
                    bool deletes)
{
    for (const struct my_parent *q = t->parents; q < t->parents + t->n_parents; q++) {
        if (same_name(s, q->cascade.parent, p->child) &&
            (deletes
                 ? q->cascade.on_delete != MY_NO_ACTION
                 : q->cascade.on_update != MY_NO_ACTION && refers_to(&q->cascade, &p->cascade))) {
            return true;
        }
    }
    return false;
}

/* Takes the actions off the keys between other tables whose effects end there. */
static void prune(const struct my_source *s, struct my_table *t)
{
    for (bool again = true; again;) {
        again = false;
        for (struct my_parent *p = t->parents + t->n_own; p < t->parents + t->n_parents; p++) {
            struct my_cascade *c = &p->cascade;
            if (c->on_delete != MY_NO_ACTION && !goes_on(s, t, p, c->on_delete == MY_CASCADE)) {
                c->on_delete = MY_NO_ACTION;
                again = true;
            }
            if (c->on_update != MY_NO_ACTION && !goes_on(s, t, p, false)) {
                c->on_update = MY_NO_ACTION;
                again = true;
            }
        }
    }
}

/* --- a table's own keys --- */

/* In these, two texts of printable ASCII differ unless only case and trailing spaces do. In those
 * of a language, other letters may be equal, such as 'i' and 'y' in Lithuanian. */
static bool is_ordinary(const char *collation)
{
    const char *rest = collation + strcspn(collation, "_");
    return drs_word_index(chassis_view_str(rest),
                          "_general_ci _general_cs _general_nopad_ci _swedish_ci _swedish_nopad_ci "
                          "_unicode_ci _unicode_nopad_ci _unicode_520_ci _unicode_520_nopad_ci "
                          "_0900_ai_ci _0900_as_ci _0900_as_cs _uca1400_ai_ci _uca1400_as_ci "
                          "_uca1400_as_cs _uca1400_nopad_ai_ci _japanese_ci _korean_ci _chinese_ci",
                          " ", strncmp) >= 0;
}

/* Whether values of the two are equal here exactly if they are in the server, leaving aside what
 * cascade.c checks in each text. */
static bool can_compare(const struct my_column *parent, const struct my_column *child)
{
    if (parent->is_virtual || child->is_virtual || parent->kind != child->kind) {
        return false;
    }
    if (child->kind == MY_TEXT) {
        /* With NO PAD, InnoDB's cascades miss rows by the spaces that it stores in a CHAR. */
        bool no_pad = strstr(child->collation, "_0900_") != NULL ||
                      strstr(child->collation, "_nopad_") != NULL;
        bool alike = strcmp(parent->declared, child->declared) == 0 ||
                     (parent->log_type != MY_LOG_STRING && child->log_type != MY_LOG_STRING);
        return (alike || !no_pad) && (my_compares_bytes(child) || is_ordinary(child->collation));
    }
    return strcmp(parent->declared, child->declared) == 0
               ? child->kind == MY_INTEGER || child->kind == MY_DECIMAL ||
                     child->kind == MY_BYTES || child->kind == MY_UUID || child->kind == MY_INET
               : child->kind == MY_INTEGER;
}

static void resolve_own(struct my_source *s, struct my_table *t, struct my_parent *p)
{
    p->child_places = new_places(s, p->cascade.n_columns);
    p->comparable = true;
    for (size_t i = 0; i < p->cascade.n_columns; i++) {
        size_t k = 0;
        while (k < t->n_columns &&
               strcasecmp(t->columns[k].name, p->cascade.child_columns[i]) != 0) {
            k++;
        }
        p->comparable = p->comparable && k < t->n_columns && p->places[i] != SIZE_MAX &&
                        can_compare(&p->columns[i], &t->columns[k]);
        p->child_places[i] = k;
    }
}

static void mix_parent(uint64_t *hash, const struct my_parent *p)
{
    my_mix(hash, p->cascade.parent.table);
    *hash += 4U * p->cascade.on_delete + p->cascade.on_update;
    for (size_t i = 0; i < p->cascade.n_columns; i++) {
        my_mix(hash, p->cascade.child_columns[i]);
        my_mix(hash, p->places[i] != SIZE_MAX ? p->columns[i].declared : "");
        *hash += (uint32_t)p->places[i];
    }
}

int my_read_parents(struct my_source *s, struct my_table *t, struct my_definition definition,
                    struct chassis_error *err)
{
    add_parents(s, t, t->name, definition);
    t->n_own = t->n_parents;
    for (size_t i = 0; i < t->n_parents && t->problem == NULL; i++) {
        int rc = read_parent(s, t, i, err);
        if (rc != 0) {
            return rc;
        }
        if (i == PARENTS_MAX) {
            t->problem =
                chassis_arena_printf(&s->arena, "more than %d foreign keys cascade into table '%s'",
                                     PARENTS_MAX, t->label);
        }
        mix_parent(&t->definition, &t->parents[i]);
    }
    if (t->problem != NULL) {
        t->n_parents = t->n_own = 0;
        return 0;
    }
    for (size_t i = 0; i < t->n_own; i++) {
        resolve_own(s, t, &t->parents[i]);
    }
    prune(s, t);
    return 0;
}

/* --- between the followed tables --- */

static struct my_table *followed(const struct my_source *s, struct my_catalog *catalog,
                                 struct my_name name)
{
    for (struct my_table *t = catalog->tables; t < catalog->tables + catalog->n; t++) {
        if (t->problem == NULL && same_name(s, t->name, name)) {
            return t;
        }
    }
    return NULL;
}

/* Marks the columns that a cascade by key `p` reads or writes. */
static void mark_columns(struct my_table *t, const struct my_parent *p)
{
    struct my_table *parent = p->parent_table;
    for (size_t i = 0; i < p->cascade.n_columns; i++) {
        if (parent != NULL && p->places[i] < parent->n_columns) {
            parent->columns[p->places[i]].is_indexed = true;
        }
        if (t != NULL && p->comparable) {
            t->columns[p->child_places[i]].is_indexed = true;
        }
    }
}

void my_link_tables(const struct my_source *s, struct my_catalog *catalog)
{
    for (struct my_table *t = catalog->tables; t < catalog->tables + catalog->n; t++) {
        for (size_t i = 0; i < t->n_parents; i++) {
            struct my_parent *p = &t->parents[i];
            p->parent_table = followed(s, catalog, p->cascade.parent);
            p->child_table = followed(s, catalog, p->child);
            if (p->parent_table != NULL) {
                p->parent_table->is_parent = true;
            }
            mark_columns(i < t->n_own ? t : NULL, p);
        }
        for (struct my_column *c = t->columns; c < t->columns + t->n_columns; c++) {
            c->is_indexed |= c->is_key;
        }
    }
}

const char *my_cascade_obstacle(const struct my_table *t, const struct my_parent *p,
                                struct chassis_arena *arena)
{
    if (p->versioned) {
        return chassis_arena_printf(arena, "'%s' is system-versioned", p->cascade.parent.table);
    }
    if (p->child_table == NULL) {
        return chassis_arena_printf(arena, "'%s' lies between them: add it to 'tables'",
                                    p->child.table);
    }
    return p < t->parents + t->n_own && !p->comparable
               ? "the foreign key has a type or collation that Drasi cannot compare"
               : NULL;
}
