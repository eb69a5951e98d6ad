#include "drasi/connectors/sources/texts.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/hash.h"
#include "replica/store.h"

/* Further columns are not described, so that the description fits into a command. */
enum { COLUMNS_MAX = 4096, SLOTS = 2 * COLUMNS_MAX, NAMES_BYTES_MAX = 256 << 10 };

#define ENUM_ORDER "is an enum, but is ordered here as text; name its values with IN or CASE"
#define TEXT_ORDER "may have a collation, but is ordered here by code point"

struct remarks {
    const char *on_order, *on_equality;
};

void drs_texts_fini(struct drs_texts *texts)
{
    if (texts->slots != NULL) {
        chassis_arena_fini(&texts->arena);
        free(texts->slots);
    }
}

static bool is_text(struct drs_value value, const char *text)
{
    return value.type == DRS_TEXT && chassis_view_is(value.text, text);
}

/* The default collations of MySQL, MariaDB and SQL Server ignore case. */
static const char *remark_on_case(struct chassis_view connector, struct drs_value schema)
{
    if (chassis_view_is(connector, "mysql") || chassis_view_is(connector, "mariadb")) {
        return "ignores case in MySQL by default, but not here; compare with toLower()";
    }
    if (chassis_view_is(connector, "sqlserver")) {
        return "ignores case in SQL Server by default, but not here; compare with toLower()";
    }
    struct drs_value type =
        drs_value_get(drs_value_get(schema, "parameters"), "__debezium.source.column.type");
    return is_text(type, "CITEXT") || is_text(type, "_CITEXT")
               ? "ignores case in PostgreSQL, but not here; compare with toLower()"
               : "";
}

static struct remarks choose_remarks(struct chassis_view connector, struct drs_value schema,
                                     struct drs_value value)
{
    struct drs_value item =
        is_text(drs_value_get(schema, "type"), "array") ? drs_value_get(schema, "items") : schema;
    struct drs_value name = drs_value_get(item, "name");
    if (is_text(name, "io.debezium.data.Enum") || is_text(name, "io.debezium.data.EnumSet")) {
        return (struct remarks){ENUM_ORDER, remark_on_case(connector, schema)};
    }
    bool is_plain = schema.type == DRS_MAP
                        ? is_text(drs_value_get(item, "type"), "string") && name.type == DRS_NULL
                        : value.type == DRS_TEXT;
    return is_plain ? (struct remarks){TEXT_ORDER, remark_on_case(connector, schema)}
                    : (struct remarks){"", ""};
}

/* Returns the column's slot, or the free one for it. */
static uint16_t *find_slot(const struct drs_texts *texts, struct chassis_view label,
                           struct chassis_view name)
{
    size_t at =
        (31 * chassis_fnv1a(label.data, label.len) + chassis_fnv1a(name.data, name.len)) % SLOTS;
    for (; texts->slots[at] != 0; at = (at + 1) % SLOTS) {
        const struct drs_described_column *c = &texts->columns[texts->slots[at] - 1];
        if (chassis_view_eq(c->name, name) && chassis_view_eq(c->label, label)) {
            break;
        }
    }
    return &texts->slots[at];
}

/* Gives NULL if the column is not described, and `adds` is false or there is no room. */
static struct drs_described_column *find_column(struct drs_texts *texts, struct chassis_view label,
                                                struct chassis_view name, bool adds)
{
    uint16_t *slot = find_slot(texts, label, name);
    if (*slot == 0 && adds && texts->n_columns < COLUMNS_MAX && texts->bytes < NAMES_BYTES_MAX &&
        name.len <= DRS_WORD_MAX && memchr(name.data, '\0', name.len) == NULL) {
        texts->columns =
            drs_grow(&texts->arena, texts->columns, texts->n_columns, sizeof *texts->columns);
        texts->columns[texts->n_columns++] =
            (struct drs_described_column){.label = chassis_arena_copy(&texts->arena, label),
                                          .name = chassis_arena_copy(&texts->arena, name)};
        texts->bytes += label.len + name.len;
        *slot = (uint16_t)texts->n_columns;
    }
    return *slot != 0 ? &texts->columns[*slot - 1] : NULL;
}

static int read_stored_columns(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct drs_texts *texts = data;
    struct drs_description stored = {0};
    CHASSIS_TRY(drs_read_description(txn, texts->connector->spec.id, &texts->arena, &stored, err));
    const struct drs_described_column *all = stored.columns.items;
    for (size_t i = 0; stored.is_partial && i < stored.columns.n; i++) {
        struct drs_described_column *c = find_column(texts, all[i].label, all[i].name, true);
        if (c != NULL) {
            c->on_order = chassis_arena_copy(&texts->arena, all[i].on_order);
            c->on_equality = chassis_arena_copy(&texts->arena, all[i].on_equality);
        }
    }
    return 0;
}

static void note_columns(struct drs_texts *texts, struct chassis_view label,
                         const struct drs_envelope_facts *facts)
{
    for (size_t i = 0; i < facts->after.count; i++) {
        const struct drs_entry *entry = &facts->after.entries[i];
        struct drs_value schema = drs_map_get(facts->schemas, entry->key);
        if (entry->key.len == 0 || (schema.type == DRS_NULL && entry->value.type != DRS_TEXT)) {
            continue;
        }
        struct remarks remarks = choose_remarks(facts->connector, schema, entry->value);
        struct drs_described_column *c =
            find_column(texts, label, entry->key, remarks.on_order[0] != '\0');
        if (c != NULL && (!chassis_view_is(c->on_order, remarks.on_order) ||
                          !chassis_view_is(c->on_equality, remarks.on_equality))) {
            c->on_order = chassis_view_str(remarks.on_order);
            c->on_equality = chassis_view_str(remarks.on_equality);
            texts->has_news = true;
        }
    }
}

int drs_texts_describe(struct drs_texts *texts, const struct drs_feed_change *change,
                       const struct drs_envelope_facts *facts, struct chassis_error *err)
{
    struct drs_connector *c = texts->connector;
    if (texts->slots == NULL) {
        texts->slots = chassis_base_zalloc(SLOTS * sizeof *texts->slots);
        chassis_arena_init(&texts->arena, NULL, 0, 0);
        CHASSIS_TRY(replica_store_read(c->consensus, read_stored_columns, texts, err));
    }
    note_columns(texts, chassis_view_str(change->label), facts);
    /* An older node would take the description for one of all columns. */
    if (!texts->has_news || chassis_consensus_version(c->consensus) < DRS_ENGINE_PRESENT) {
        return 0;
    }
    texts->has_news = false;
    struct drs_describe command = {chassis_view_str(c->spec.name),
                                   c->spec.id,
                                   c->spec.reloads,
                                   {{texts->columns, texts->n_columns}, .is_partial = true}};
    return drs_connector_propose(c, &drs_describe_layout, &command, NULL, err);
}
