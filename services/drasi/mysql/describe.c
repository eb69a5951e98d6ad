/* Tells the machine the columns of the tables, so that queries are warned where they differ from SQL. */
#include "drasi/language/review.h"
#include "drasi/mysql/source.h"

enum { DESCRIPTION_BYTES_MAX = 1 << 20, COLUMN_BYTES = 16 }; /* beyond it, nodes are sampled */

static struct drs_described_column describe_column(const struct my_table *t,
                                                   const struct my_column *column)
{
    struct drs_described_column c = {.label = chassis_view_str(t->label),
                                     .name = chassis_view_str(column->name)};
    if (column->is_virtual) {
        c.on_reading =
            chassis_view_str("is a virtual column, so this is null; compute it in the query");
        return c;
    }
    c.types = column->type == DRS_NULL ? DRS_NUMBER_TYPES | DRS_TYPE(DRS_TEXT) | DRS_TYPE(DRS_MAP) |
                                             DRS_TYPE(DRS_LIST) | DRS_TYPE(DRS_BOOLEAN)
                                       : DRS_TYPE(column->type);
    if (column->kind == MY_ENUM) {
        c.on_order = chassis_view_str(
            "is an enum, but is ordered here as text; name its values with IN or CASE");
    } else if (column->kind == MY_TEXT && !my_compares_bytes(column)) {
        c.on_order = chassis_view_str("has a collation, but is ordered here by code point");
    } else if (column->kind == MY_UUID || column->kind == MY_INET) {
        c.spelling = DRS_SPELLING_LOWER_CASE;
    }
    if (strstr(column->collation, "_ci") != NULL) {
        c.on_equality =
            chassis_view_str("ignores case in MySQL, but not here; compare with toLower()");
    } else if (strstr(column->collation, "_ai_") != NULL) {
        c.on_equality = chassis_view_str("ignores accents in MySQL, but not here");
    }
    return c;
}

int my_describe(struct my_source *s, struct chassis_error *err)
{
    struct drs_connector *connector = s->connector;
    struct drs_described_column *columns = NULL;
    size_t n = 0, bytes = 0;
    if (s->catalog.n_followed != s->catalog.n) {
        return 0;
    }
    for (const struct my_table *t = s->catalog.tables; t < s->catalog.tables + s->catalog.n; t++) {
        for (size_t i = 0; i < t->n_columns; i++) {
            columns = drs_grow(&s->arena, columns, n, sizeof *columns);
            struct drs_described_column c = columns[n++] = describe_column(t, &t->columns[i]);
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
