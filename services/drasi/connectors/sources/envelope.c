#include "drasi/connectors/sources/envelope.h"

#include <ctype.h>

#include "base/hash.h"
#include "base/json_text.h"
#include "drasi/connectors/sources/row.h"

enum { MESSAGE_BYTES_MAX = 16 << 20 }; /* it bounds the memory that parsing takes */

/* A snapshot with the same settings would be as unreadable, and a load reads the old messages again. */
#define START_AGAIN  ", delete its topics or stream, and only then take a snapshot"
#define VALUE_REMEDY "set the connector's value.converter to JsonConverter" START_AGAIN
#define KEY_REMEDY                                                                                 \
    "name the key's columns in 'keys'; or set the connector's key.converter to "                   \
    "JsonConverter" START_AGAIN
#define FLATTENED_REMEDY                                                                           \
    "if the connector has the transform ExtractNewRecordState, remove that" START_AGAIN

struct reading {
    const struct drs_envelope *envelope;
    struct drs_value properties;
    struct chassis_arena *arena;
    struct drs_value schema, payload, attributes;
    const char *table;           /* its full name */
    struct chassis_view lacking; /* a column of `keys` */
    struct drs_feed_change change;
    struct drs_envelope_facts facts;
};

static bool is_among(struct chassis_view word, const char *words)
{
    return drs_word_index(word, words, " ", strncmp) >= 0;
}

static bool has_member(struct drs_value object, const char *name)
{
    for (size_t i = 0; object.type == DRS_MAP && i < object.map.count; i++) {
        if (chassis_view_is(object.map.entries[i].key, name)) {
            return true;
        }
    }
    return false;
}

/* Returns the schema, or null. */
static struct drs_value unwrap(struct drs_value *value)
{
    struct drs_value whole = *value;
    if (!has_member(whole, "schema") || !has_member(whole, "payload") || whole.map.count != 2) {
        return drs_null();
    }
    *value = drs_value_get(whole, "payload");
    return drs_value_get(whole, "schema");
}

/* Nothing is null. Returns NULL, or the problem. */
static const char *parse(struct chassis_view text, const char *what, const char *remedy,
                         struct chassis_arena *arena, struct drs_value *ret_value)
{
    struct chassis_error err = {0};
    *ret_value = drs_null();
    if (text.len > MESSAGE_BYTES_MAX) {
        return chassis_arena_printf(arena, "its %s has more than 16 MiB", what);
    }
    if (text.len == 0 || drs_json_parse_exact(text, arena, ret_value, &err) == 0) {
        return NULL;
    }
    return chassis_arena_printf(arena, "its %s is no JSON (%s): %s", what,
                                text.data[0] == 0 ? "Drasi reads JSON, not Avro" : err.text,
                                remedy);
}

/* The id that the message's key gives. The topic stands for the table, which a tombstone lacks. */
static const char *read_key(struct reading *r)
{
    struct drs_value key;
    const char *problem = parse(r->envelope->key, "key", KEY_REMEDY, r->arena, &key);
    unwrap(&key);
    if (problem != NULL || key.type == DRS_NULL) {
        return problem;
    }
    size_t n = key.type == DRS_MAP ? key.map.count : 1;
    struct drs_value *parts = DRS_NEW(r->arena, struct drs_value, n);
    for (size_t i = 0; i < n; i++) {
        parts[i] = key.type == DRS_MAP ? key.map.entries[i].value : key;
    }
    r->change.id = drs_row_id(r->envelope->topic, parts, n, r->arena);
    r->facts.by_message_key = true;
    r->facts.key = key.type == DRS_MAP ? key.map : (struct drs_map){0};
    return NULL;
}

/* A text in `source`, or in the attribute that stands for it. */
static struct chassis_view source_text(const struct reading *r, const char *name,
                                       const char *attribute)
{
    struct drs_value value = drs_value_get(drs_value_get(r->payload, "source"), name);
    value = value.type == DRS_NULL ? drs_value_get(r->attributes, attribute) : value;
    return value.type == DRS_TEXT      ? value.text
           : value.type == DRS_INTEGER ? drs_json_text(value, r->arena)
                                       : chassis_view_str("");
}

static bool is_mysql(const struct reading *r)
{
    return is_among(r->facts.connector, "mysql mariadb");
}

/* The number that ends the text, as in "binlog.000007" or a GTID; or 0. */
static uint64_t read_last_number(struct chassis_view text)
{
    size_t at = text.len;
    while (at != 0 && text.data[at - 1] >= '0' && text.data[at - 1] <= '9') {
        at--;
    }
    uint64_t number = 0;
    return at != text.len && chassis_view_decimal(chassis_view(text.data + at, text.len - at),
                                                  UINT64_MAX, &number)
               ? number
               : 0;
}

/* PostgreSQL's `sequence` is a text such as ["24023128","24023200"]. It begins with null until the
 * connector has seen a commit. */
static uint64_t read_last_commit(const struct reading *r)
{
    struct drs_value list;
    struct chassis_error ignored = {0};
    struct chassis_view text = source_text(r, "sequence", "iodebeziumsequence");
    bool is_known = text.len != 0 && drs_json_parse_exact(text, r->arena, &list, &ignored) == 0 &&
                    list.type == DRS_LIST && list.list.count == 2 &&
                    list.list.items[0].type == DRS_TEXT;
    return is_known ? read_last_number(list.list.items[0].text) : 0;
}

static const char *read_source(struct reading *r, struct chassis_view database)
{
    struct chassis_view schema = source_text(r, "schema", "iodebeziumschema");
    struct chassis_view table = source_text(r, "table", "iodebeziumtable");
    int64_t time_ms;
    if (text_parse_i64(source_text(r, "ts_ms", "iodebeziumtsms"), 1, INT64_MAX / 1000000,
                       &time_ms)) {
        r->change.time_ns = time_ms * 1000000;
    }
    r->table = chassis_arena_printf(r->arena, "%.*s%s%.*s%s%.*s", CHASSIS_VIEW_ARG(database),
                                    database.len != 0 ? "." : "", CHASSIS_VIEW_ARG(schema),
                                    schema.len != 0 ? "." : "", CHASSIS_VIEW_ARG(table));
    size_t len = strlen(r->table), shown = table.len;
    if (len != database.len + (database.len != 0) + schema.len + (schema.len != 0) + table.len ||
        table.len == 0 || len > DRS_WORD_MAX) {
        return "it names no table of up to 255 bytes in 'source'";
    }
    if (drs_is_true(drs_value_get(r->properties, "fullNames"))) {
        shown = len;
    } else if (schema.len != 0 && !is_among(schema, "public dbo")) {
        shown += schema.len + 1;
    }
    r->change.label = r->table + len - shown;
    return NULL;
}

/* Empty if the row lacks one of the columns, which is then `lacking`. */
static struct chassis_view id_of(struct reading *r, struct drs_list columns, struct drs_value row)
{
    struct drs_value *parts = DRS_NEW(r->arena, struct drs_value, columns.count);
    for (size_t i = 0; i < columns.count; i++) {
        parts[i] = row.type == DRS_MAP ? drs_map_get(row.map, columns.items[i].text) : drs_null();
        if (parts[i].type == DRS_NULL || drs_envelope_is_unavailable(parts[i])) {
            r->lacking = columns.items[i].text;
            return chassis_view(NULL, 0);
        }
    }
    return drs_row_id(r->table, parts, columns.count, r->arena);
}

/* Debezium ends the name of a table's own topic with SCHEMA.TABLE or DATABASE.TABLE. Its router adds
 * a field to the key. */
static bool is_routed(const struct reading *r)
{
    struct chassis_view key = r->envelope->key;
    const char *table = strrchr(r->table, '.'), *topic = r->envelope->topic;
    if (table == NULL ||
        (key.len != 0 && memmem(key.data, key.len, "__dbz__", strlen("__dbz__")) != NULL)) {
        return true;
    }
    struct chassis_view places[] = {source_text(r, "schema", "iodebeziumschema"),
                                    r->facts.database};
    for (size_t i = 0; i < 2; i++) {
        const char *end =
            chassis_arena_printf(r->arena, "%.*s%s", CHASSIS_VIEW_ARG(places[i]), table);
        if (places[i].len != 0 && strlen(topic) >= strlen(end) &&
            strcmp(topic + strlen(topic) - strlen(end), end) == 0) {
            return false;
        }
    }
    return true;
}

/* Tables that share a stream or topic may have come there by separate ways, so each has its own log. */
static struct drs_log_position read_position(const struct reading *r)
{
    enum { OFFSET_BITS = 40 };
    struct drs_log_position p = {.time_ms =
                                     read_last_number(source_text(r, "ts_ms", "iodebeziumtsms"))};
    if (is_mysql(r)) {
        uint64_t file = read_last_number(source_text(r, "file", "iodebeziumfile"));
        uint64_t offset = read_last_number(source_text(r, "pos", "iodebeziumpos"));
        p.change = file != 0 && offset != 0 ? (file << OFFSET_BITS) + offset : 0;
        p.gtid = read_last_number(source_text(r, "gtid", "iodebeziumgtid"));
    } else if (chassis_view_is(r->facts.connector, "postgresql")) {
        p.commit = read_last_commit(r);
        p.transaction = read_last_number(source_text(r, "txId", "iodebeziumtxid"));
        p.change =
            p.transaction != 0 ? read_last_number(source_text(r, "lsn", "iodebeziumlsn")) : 0;
    }
    if (p.change == 0 || p.time_ms == 0 || p.time_ms > INT64_MAX / 1000000 ||
        r->change.label[0] == '\0') {
        return (struct drs_log_position){0};
    }
    struct chassis_view name = source_text(r, "name", "iodebeziumname");
    uint64_t server = read_last_number(source_text(r, "server_id", "iodebeziumserverid"));
    uint64_t table =
        r->envelope->topic == NULL || is_routed(r) ? chassis_fnv1a(r->table, strlen(r->table)) : 0;
    p.log = (chassis_fnv1a(name.data, name.len) + server + table) << 1 | 1;
    return p;
}

/* The only row of a table is marked as its last, unless it is the first of the whole snapshot. */
static enum drs_snapshot_mark mark_of(const struct reading *r)
{
    struct chassis_view text = source_text(r, "snapshot", "iodebeziumsnapshot");
    if (is_among(text, "first first_in_data_collection")) {
        return DRS_SNAPSHOT_FIRST;
    }
    if (is_among(text, "last last_in_data_collection")) {
        return DRS_SNAPSHOT_LAST;
    }
    return chassis_view_is(text, "true") ? DRS_SNAPSHOT_MIDDLE : DRS_SNAPSHOT_NONE;
}

static const char *identify(struct reading *r)
{
    struct drs_value keys = drs_value_get(r->properties, "keys");
    struct drs_value columns = drs_value_get(keys, r->change.label);
    columns = columns.type == DRS_LIST ? columns : drs_value_get(keys, "*");
    if (columns.type != DRS_LIST) {
        const char *problem = read_key(r);
        return problem != NULL || r->change.id.len != 0
                   ? problem
                   : "it has no key: name the columns of its label in 'keys'";
    }
    struct chassis_view before = id_of(r, columns.list, drs_value_get(r->payload, "before"));
    r->change.id = r->change.op == DRS_DELETE
                       ? before
                       : id_of(r, columns.list, drs_value_get(r->payload, "after"));
    if (r->change.op == DRS_UPDATE && !chassis_view_eq(before, r->change.id)) {
        r->change.old_id = before;
    }
    if (r->change.id.len != 0) {
        return NULL;
    }
    return chassis_arena_printf(r->arena, "its row lacks the column '%.*s', which 'keys' names",
                                CHASSIS_VIEW_ARG(r->lacking));
}

/* The schemas of the members of a struct, by their names. */
static struct drs_map fields_of(struct drs_value schema, struct chassis_arena *arena)
{
    struct drs_value fields = drs_value_get(schema, "fields");
    size_t count = fields.type == DRS_LIST ? fields.list.count : 0, n = 0;
    struct drs_entry *entries = DRS_NEW(arena, struct drs_entry, count);
    for (size_t i = 0; i < count; i++) {
        struct drs_value name = drs_value_get(fields.list.items[i], "field");
        if (name.type == DRS_TEXT) {
            entries[n++] = (struct drs_entry){name.text, fields.list.items[i]};
        }
    }
    return drs_map_make(entries, n);
}

static const char *read_row(struct reading *r)
{
    struct drs_value before = drs_value_get(r->payload, "before");
    struct drs_value after = drs_value_get(r->payload, "after");
    if (after.type != DRS_MAP) {
        return "its 'after' is no object";
    }
    struct drs_map schemas =
        fields_of(drs_map_get(fields_of(r->schema, r->arena), chassis_view_str("after")), r->arena);
    struct drs_typing typing = {is_mysql(r), r->arena};
    struct drs_entry *entries = DRS_NEW(r->arena, struct drs_entry, after.map.count);
    size_t n = 0;
    struct chassis_view *kept = DRS_NEW(r->arena, struct chassis_view, after.map.count);
    r->change.kept.items = kept;
    r->facts.unreadable = DRS_NEW(r->arena, struct chassis_view, after.map.count);
    r->facts.unsent = DRS_NEW(r->arena, struct chassis_view, after.map.count);
    r->facts.before = before.type == DRS_MAP ? before.map : (struct drs_map){0};
    r->facts.after = after.map;
    r->facts.schemas = schemas;
    for (size_t i = 0; i < after.map.count; i++) {
        struct drs_entry entry = after.map.entries[i];
        bool known = true;
        if (drs_envelope_is_unavailable(entry.value)) { /* REPLICA IDENTITY FULL has it before */
            entry.value = drs_map_get(r->facts.before, entry.key);
            known =
                !drs_envelope_is_filler(entry.value) && !drs_envelope_is_unavailable(entry.value);
        }
        if (!known && r->change.op == DRS_UPDATE) {
            r->change.partial = true;
            kept[r->change.kept.count++] = entry.key;
            continue;
        }
        if (!known) {
            r->facts.unsent[r->facts.n_unsent++] = entry.key;
            entry.value = drs_null();
        } else if (!drs_envelope_type(&typing, drs_map_get(schemas, entry.key), &entry.value)) {
            r->facts.unreadable[r->facts.n_unreadable++] = entry.key;
            entry.value = drs_null();
        }
        entries[n++] = entry;
    }
    r->change.properties = (struct drs_map){entries, n};
    return NULL;
}

static const char *read_change(struct reading *r, struct chassis_view op,
                               struct chassis_view database)
{
    if (!is_among(op, "c r u d t")) {
        return "its 'op' is not c, r, u, d, t or m; " FLATTENED_REMEDY;
    }
    r->change.op = op.data[0] == 'd' ? DRS_DELETE : op.data[0] == 'u' ? DRS_UPDATE : DRS_INSERT;
    const char *problem = read_source(r, database);
    if (problem != NULL || op.data[0] == 't') {
        r->change.truncate = problem == NULL;
        return problem;
    }
    problem = identify(r);
    r->facts.snapshot = mark_of(r);
    r->facts.is_outermost =
        is_among(source_text(r, "snapshot", "iodebeziumsnapshot"), "first last");
    /* Debezium's ReadToInsertEvent makes a `c` of each `r`, and leaves the mark. */
    r->facts.is_read = op.data[0] == 'r' || r->facts.snapshot != DRS_SNAPSHOT_NONE;
    r->facts.routed =
        r->facts.snapshot != DRS_SNAPSHOT_NONE && r->envelope->topic != NULL && is_routed(r);
    return problem != NULL || r->change.op == DRS_DELETE ? problem : read_row(r);
}

/* A heartbeat, the border of a transaction, or a change of a table's definition. */
static bool is_notice(struct drs_value payload)
{
    return (has_member(payload, "ts_ms") && payload.map.count == 1) ||
           (has_member(payload, "status") && has_member(payload, "event_count")) ||
           has_member(payload, "tableChanges");
}

static bool is_word_byte(uint8_t byte)
{
    return isalnum(byte) || byte == '_';
}

/* Whether the statement has DELETE or UPDATE, followed by CASCADE or SET NULL. */
static bool has_cascade(struct chassis_view ddl)
{
    struct chassis_view words[3] = {0};
    for (size_t at = 0; at < ddl.len; at++) {
        size_t begin = at;
        while (at < ddl.len && is_word_byte(ddl.data[at])) {
            at++;
        }
        if (at == begin) {
            continue;
        }
        words[0] = words[1];
        words[1] = words[2];
        words[2] = chassis_view(ddl.data + begin, at - begin);
        bool sets_null =
            chassis_view_is_nocase(words[1], "set") && chassis_view_is_nocase(words[2], "null");
        struct chassis_view event = words[sets_null ? 0 : 1];
        if ((sets_null || chassis_view_is_nocase(words[2], "cascade")) &&
            (chassis_view_is_nocase(event, "delete") || chassis_view_is_nocase(event, "update"))) {
            return true;
        }
    }
    return false;
}

static void read_notice(struct reading *r)
{
    struct drs_value time = drs_value_get(r->payload, "ts_ms");
    struct drs_value ddl = drs_value_get(r->payload, "ddl");
    if (r->payload.map.count == 1 && time.type == DRS_INTEGER && time.integer > 0 &&
        time.integer < INT64_MAX / 1000000) {
        r->facts.heartbeat_ms = time.integer;
    }
    if (is_mysql(r) && ddl.type == DRS_TEXT && has_cascade(ddl.text) &&
        read_source(r, r->facts.database) == NULL) {
        r->facts.cascading = r->change.label;
        r->change.label = "";
    }
}

bool drs_envelope_read(const struct drs_envelope *envelope, struct drs_value properties,
                       struct chassis_arena *arena, struct drs_feed_change *ret_change,
                       struct drs_envelope_facts *ret_facts)
{
    struct reading r = {
        .envelope = envelope,
        .properties = properties,
        .arena = arena,
        .attributes = drs_map_value(envelope->attributes),
        .change = {DRS_DELETE, .label = "", .time_ns = envelope->time_ns, .data = envelope->value}};
    const char *problem = parse(envelope->value, "value", VALUE_REMEDY, arena, &r.payload);
    if (has_member(r.payload, "specversion")) {
        r.attributes = r.payload;
        r.payload = has_member(r.payload, "data") ? drs_value_get(r.payload, "data") : r.payload;
    }
    r.schema = unwrap(&r.payload);
    struct drs_value op = drs_value_get(r.payload, "op");
    op = op.type == DRS_NULL ? drs_value_get(r.attributes, "iodebeziumop") : op;
    bool wanted = true;
    r.facts.connector = source_text(&r, "connector", "iodebeziumconnector");
    r.facts.database = source_text(&r, "db", "iodebeziumdb");
    if (op.type == DRS_TEXT) {
        wanted = !chassis_view_is(op.text, "m");
        problem = wanted ? read_change(&r, op.text, r.facts.database) : NULL;
        if (wanted && !chassis_view_is(op.text, "r") && !r.facts.is_read) {
            r.facts.position = read_position(&r);
        }
    } else if (problem == NULL && r.payload.type == DRS_NULL) {
        r.facts.tombstone = true;
        problem = read_key(&r);
        wanted = problem != NULL || r.change.id.len != 0;
    } else if (is_notice(r.payload)) {
        read_notice(&r);
        wanted = false;
    } else {
        read_key(&r); /* its element would be stale */
        problem = problem != NULL
                      ? problem
                      : "it is no envelope of Debezium: it has no 'op'; " FLATTENED_REMEDY;
    }
    r.change.problem = problem;
    *ret_change = r.change;
    *ret_facts = r.facts;
    return wanted;
}
