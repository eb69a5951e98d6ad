/* The kinds of sources and reactions, and their properties. */
#include <stdio.h>

#include "base/amount.h"
#include "base/host_port.h"
#include "base/json_text.h"
#include "base/utf8.h"
#include "drasi/connectors/catalyst.h"
#include "drasi/connectors/plugin.h"
#include "drasi/connectors/postgres_text.h"
#include "drasi/connectors/sources/message.h"

enum { NAMES_MAX = 256, PROPERTIES_MAX = 16 };
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

/* `check` may put the value into its usual form. It returns NULL, or what the value must be. */
struct property {
    const char *name;
    const char *(*check)(struct drs_value *value);
    const char *fallback; /* JSON; NULL = the property is needed */
};

static bool is_text(struct drs_value v, size_t max)
{
    return v.type == DRS_TEXT && v.text.len != 0 && v.text.len <= max && chassis_utf8_valid(v.text);
}

static const char *text_of(const struct drs_value *v)
{
    return is_text(*v, SIZE_MAX) ? (const char *)v->text.data : "";
}

/* `choices` are separated by a comma and a space. */
static bool is_one_of(const struct drs_value *v, const char *choices)
{
    return v->type == DRS_TEXT && drs_word_index(v->text, choices, ", ", strncmp) >= 0;
}
#define ONE_OF(v, choices) (is_one_of(v, choices) ? NULL : "one of " choices)

static const char *word(struct drs_value *v)
{
    return is_text(*v, DRS_WORD_MAX) ? NULL : "a text of 1 to 255 bytes";
}

static const char *words(struct drs_value *v)
{
    bool good = v->type == DRS_LIST && v->list.count != 0 && v->list.count <= NAMES_MAX;
    for (size_t i = 0; good && i < v->list.count; i++) {
        good = is_text(v->list.items[i], DRS_WORD_MAX);
    }
    return good ? NULL : "a list of 1 to 256 names";
}

static const char *text(struct drs_value *v)
{
    return is_text(*v, SIZE_MAX) ? NULL : "a text";
}

static const char *name(struct drs_value *v)
{
    const char *p = text_of(v);
    size_t len = strspn(p, NAME_CHARACTERS);
    return len != 0 && len <= 128 && p[len] == '\0' ? NULL
                                                    : "1 to 128 letters, digits, '.', '_' and '-'";
}

static const char *flag(struct drs_value *v)
{
    return v->type == DRS_BOOLEAN ? NULL : "true or false";
}

static const char *period(struct drs_value *v)
{
    const uint64_t most_ms = (uint64_t)24 * 3600 * 1000;
    uint64_t ms;
    if (v->type == DRS_INTEGER && v->integer == 0) {
        *v = drs_text(chassis_view_str("0"));
    }
    return amount_parse_ms(text_of(v), 0, &ms) && ms <= most_ms
               ? NULL
               : "0 or a duration of up to a day, such as 2m";
}

static const char *range(struct drs_value *v)
{
    bool good = v->type == DRS_LIST && v->list.count == 2 && drs_is_number(v->list.items[0]) &&
                drs_is_number(v->list.items[1]) &&
                drs_value_order(v->list.items[0], v->list.items[1]) <= 0;
    return good ? NULL : "the least and the greatest number, such as [-50, 60]";
}

static const char *secret(struct drs_value *v)
{
    struct drs_value kind = drs_value_get(*v, "kind");
    bool good = is_one_of(&kind, "Secret") && v->map.count == 3 &&
                is_text(drs_value_get(*v, "name"), 128) && is_text(drs_value_get(*v, "key"), 128);
    return good ? NULL : "{kind: Secret, name: STORE, key: KEY}";
}

static const char *word_or_secret(struct drs_value *v)
{
    return v->type == DRS_MAP ? secret(v) : word(v);
}

/* YAML takes 1234 for a number. Whether a text is allowed is decided where it is applied. */
static const char *password(struct drs_value *v)
{
    return v->type == DRS_INTEGER || is_text(*v, 1024) ? NULL : secret(v);
}

static const char *port(struct drs_value *v)
{
    int64_t number;
    if (v->type == DRS_TEXT && text_parse_i64(v->text, 1, 65535, &number)) {
        *v = drs_integer(number);
    }
    return v->type == DRS_INTEGER && v->integer >= 1 && v->integer <= 65535 ? NULL : "1 to 65535";
}

static void spell_flag(struct drs_value *v, const char *if_true, const char *if_false)
{
    if (v->type == DRS_BOOLEAN) {
        *v = drs_text(chassis_view_str(v->boolean ? if_true : if_false));
    }
}

static const char *ssl(struct drs_value *v)
{
    spell_flag(v, "require", "prefer"); /* as in files of the original */
    return ONE_OF(v, "disable, prefer, require, verify-ca, verify-full");
}

static const char *mysql_ssl(struct drs_value *v)
{
    spell_flag(v, "require", "prefer");
    return ONE_OF(v, "disable, prefer, require, verify-full");
}

static const char *broker_ssl(struct drs_value *v)
{
    spell_flag(v, "verify-full", "disable");
    return ONE_OF(v, "disable, verify-full");
}

static const char *mechanism(struct drs_value *v)
{
    return ONE_OF(v, "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER");
}

static const char *snapshots(struct drs_value *v)
{
    return ONE_OF(v, "whole, partial");
}

static const char *on_gap(struct drs_value *v)
{
    return ONE_OF(v, "reset, skip, stop");
}

static const char *protocol(struct drs_value *v)
{
    return ONE_OF(v, "draft.queries.v1, drasi.v1");
}

static const char *database_client(struct drs_value *v)
{
    return is_one_of(v, "pg") ? NULL : "pg";
}

static const char *url(struct drs_value *v)
{
    const char *p = text_of(v);
    size_t scheme = strncmp(p, "http://", 7) == 0 ? 7 : strncmp(p, "https://", 8) == 0 ? 8 : 0;
    size_t host = strcspn(p + scheme, "/?#@");
    bool good = scheme != 0 && host != 0 && p[scheme + host] != '@' && strlen(p) <= 2048 &&
                strpbrk(p, " \t\r\n'") == NULL;
    return good ? NULL : "an http or https URL of at most 2,048 bytes, without user and password";
}

static const char *address(struct drs_value *v)
{
    struct host_port parsed;
    bool good = strpbrk(text_of(v), "/@") == NULL && host_port_parse(text_of(v), &parsed);
    return good ? NULL : "host:port";
}

static bool is_list_of(struct drs_value *v, bool (*fits)(struct drs_value *item))
{
    bool good = words(v) == NULL;
    for (size_t i = 0; good && i < v->list.count; i++) {
        struct drs_value item = v->list.items[i];
        good = fits(&item);
    }
    return good;
}

/* librdkafka would take a comma or a space for the end of an address. */
static bool is_broker(struct drs_value *v)
{
    return address(v) == NULL && strpbrk(text_of(v), ", \t\r\n\\") == NULL;
}

static const char *brokers(struct drs_value *v)
{
    return is_list_of(v, is_broker) ? NULL : "a list of 1 to 256 addresses as host:port";
}

static bool is_topic(struct drs_value *v)
{
    return v->text.len <= 249 && strspn(text_of(v), NAME_CHARACTERS) == v->text.len;
}

static const char *topics(struct drs_value *v)
{
    return is_list_of(v, is_topic)
               ? NULL
               : "a list of 1 to 256 names of letters, digits, '.', '_' and '-'";
}

static bool is_key_column(struct drs_value *v)
{
    return !is_one_of(v, "query, reaction, truncated");
}

static const char *key_columns(struct drs_value *v)
{
    return is_list_of(v, is_key_column) && v->list.count <= 16
               ? NULL
               : "a list of 1 to 16 columns other than query, reaction and truncated";
}

static bool is_filter(struct drs_value *v)
{
    for (const char *level = text_of(v);; level++) {
        size_t len = strcspn(level, "/"), plain = strcspn(level, "/+#{}");
        bool wildcard = len == 1 && (level[0] == '+' || (level[0] == '#' && level[1] == '\0'));
        bool named = len > 2 && level[0] == '{' && level[len - 1] == '}' &&
                     strcspn(level + 1, "+#{}") == len - 2;
        if (plain != len && !wildcard && !named) {
            return false;
        }
        level += len;
        if (*level == '\0') {
            return true;
        }
    }
}

static const char *filters(struct drs_value *v)
{
    return is_list_of(v, is_filter) ? NULL
                                    : "a list of 1 to 256 topic filters, such as 'rooms/+/temp', "
                                      "'rooms/{room}' or 'a/#'";
}

static const char *keys(struct drs_value *v)
{
    bool good = v->type == DRS_MAP && v->map.count != 0;
    for (size_t i = 0; good && i < v->map.count; i++) {
        struct drs_value columns = v->map.entries[i].value;
        good = words(&columns) == NULL;
    }
    return good ? NULL : "a map from labels to lists of columns, such as {orders: [id]}";
}

static const char *command(struct drs_value *v)
{
    struct chassis_arena arena;
    struct pg_call call;
    chassis_arena_init(&arena, NULL, 0, 0);
    bool good = pg_call_parse(text_of(v), &arena, &call);
    chassis_arena_fini(&arena);
    return good ? NULL : "a procedure with at most 100 arguments, such as late(@orderId)";
}

static bool has(struct drs_value properties, const char *key)
{
    return drs_value_get(properties, key).type != DRS_NULL;
}

static int validate_blueprint(struct drs_value p, struct chassis_error *err)
{
    struct chassis_dynamic *types = NULL;
    if (!has(p, "types") && !drs_is_true(drs_value_get(p, "processes"))) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "set 'types' or 'processes'");
    }
    int rc = drs_message_types(p, &types, err);
    chassis_dynamic_free(types);
    return rc;
}

static int validate_catalyst(struct drs_value p, struct chassis_error *err)
{
    return has(p, "readingFields") || !has(p, "readingRange")
               ? 0
               : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                   "'readingRange' needs 'readingFields'");
}

static int validate_grpc(struct drs_value p, struct chassis_error *err)
{
    return has(p, "address") != has(p, "service")
               ? 0
               : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                   "set either 'address' or 'service'");
}

static int validate_procedures(struct drs_value p, struct chassis_error *err)
{
    if (has(p, "addedResultCommand") || has(p, "updatedResultCommand") ||
        has(p, "deletedResultCommand")) {
        return 0;
    }
    return chassis_error_set(
        err, CHASSIS_INVALID_ARGUMENT,
        "set 'addedResultCommand', 'updatedResultCommand' or 'deletedResultCommand'");
}

static int validate_login(struct drs_value p, struct chassis_error *err)
{
    return has(p, "user") || !has(p, "password")
               ? 0
               : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "'password' needs 'user'");
}

static int validate_debezium(struct drs_value p, struct chassis_error *err)
{
    const char *wrong = NULL;
    if (has(p, "stream") == has(p, "brokers")) {
        wrong = "set either 'stream', for Catalyst, or 'brokers', for Kafka";
    } else if (has(p, "stream") && !has(p, "keys")) {
        wrong = "'stream' needs 'keys', such as {orders: [id]}: its events have no key";
    } else if (has(p, "stream") && (has(p, "topics") || has(p, "user") || has(p, "ssl"))) {
        wrong = "'topics', 'user' and 'ssl' are for Kafka, not for a 'stream'";
    } else if (has(p, "brokers") && !has(p, "topics")) {
        wrong = "'brokers' needs 'topics'";
    } else if (has(p, "mechanism") &&
               chassis_view_is(drs_value_get(p, "mechanism").text, "OAUTHBEARER")) {
        wrong = has(p, "user") || !has(p, "password") || has(p, "stream")
                    ? "OAUTHBEARER needs 'brokers', the token as 'password', and no 'user'"
                    : NULL;
    } else if (has(p, "user") != has(p, "password") || (has(p, "mechanism") && !has(p, "user"))) {
        wrong = "a login needs both 'user' and 'password'";
    }
    return wrong == NULL ? 0 : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "%s", wrong);
}

static int by_postgres(struct drs_connector *c, struct chassis_error *err)
{
    return drs_plugin_attempt(c, "postgres", err);
}

static int by_mysql(struct drs_connector *c, struct chassis_error *err)
{
    return drs_plugin_attempt(c, "mysql", err);
}

static int by_mqtt(struct drs_connector *c, struct chassis_error *err)
{
    return drs_plugin_attempt(c, "mqtt", err);
}

static int by_catalyst_or_kafka(struct drs_connector *c, struct chassis_error *err)
{
    return has(c->properties, "stream") ? drs_catalyst_source(c, err)
                                        : drs_plugin_attempt(c, "kafka", err);
}

/* clang-format off */
#define OPTIONAL "null"
#define ON_GAP {"onGap", on_gap, "\"reset\""}
#define CONNECTION \
    {"host", word_or_secret, "\"localhost\""}, {"port", port, "5432"}, \
    {"database", word_or_secret, NULL}, {"user", word_or_secret, NULL}, \
    {"password", password, OPTIONAL}, {"ssl", ssl, "\"prefer\""}

static const struct kind {
    enum drs_kind role;
    const char *name;
    enum drs_needs needs;
    drs_attempt_fn *attempt;
    int (*validate)(struct drs_value properties, struct chassis_error *err);
    uint32_t since; /* the cluster version that brought it; 0 = the first */
    struct property properties[PROPERTIES_MAX];
} kinds[] = {
    {DRS_KIND_SOURCE, "PostgreSQL", DRS_NEEDS_NAME, by_postgres, NULL, 0,
     {CONNECTION, {"tables", words, NULL}, {"publication", word, OPTIONAL}}},
    {DRS_KIND_SOURCE, "Blueprint", DRS_NEEDS_RECORDS, drs_blueprint_source, validate_blueprint, 0,
     {{"types", words, OPTIONAL}, {"processes", flag, "false"}, {"descriptors", text, OPTIONAL},
      {"gracePeriod", period, OPTIONAL}}},
    {DRS_KIND_SOURCE, "Catalyst", DRS_NEEDS_STREAM, drs_catalyst_source, validate_catalyst, 0,
     {{"stream", name, NULL}, {"label", word, NULL}, {"bySite", flag, OPTIONAL},
      {"gracePeriod", period, OPTIONAL}, {"timeProperty", word, OPTIONAL},
      {"plainValues", flag, OPTIONAL}, {"skipRetained", flag, OPTIONAL},
      {"readingFields", words, OPTIONAL}, {"readingRange", range, OPTIONAL}}},
    {DRS_KIND_SOURCE, "Debezium", DRS_NEEDS_STREAM, by_catalyst_or_kafka, validate_debezium,
     DRS_VERSION_SOURCES,
     {{"stream", name, OPTIONAL}, {"brokers", brokers, OPTIONAL}, {"topics", topics, OPTIONAL},
      {"keys", keys, OPTIONAL}, {"fullNames", flag, "false"}, {"user", word_or_secret, OPTIONAL},
      {"password", password, OPTIONAL}, {"mechanism", mechanism, OPTIONAL},
      {"ssl", broker_ssl, OPTIONAL}, {"snapshots", snapshots, OPTIONAL},
      {"cascadesLogged", flag, OPTIONAL}}},
    {DRS_KIND_SOURCE, "MySQL", DRS_NEEDS_NAME, by_mysql, NULL, DRS_VERSION_SOURCES,
     {{"host", word_or_secret, "\"localhost\""}, {"port", port, "3306"},
      {"database", word_or_secret, NULL}, {"user", word_or_secret, NULL},
      {"password", password, OPTIONAL}, {"ssl", mysql_ssl, "\"prefer\""}, {"tables", words, NULL}}},
    {DRS_KIND_SOURCE, "MQTT", DRS_NEEDS_NAME, by_mqtt, validate_login, DRS_VERSION_SOURCES,
     {{"host", word, "\"localhost\""}, {"port", port, "1883"}, {"user", word_or_secret, OPTIONAL},
      {"password", password, OPTIONAL}, {"ssl", broker_ssl, "\"disable\""},
      {"topics", filters, NULL}, {"label", word, NULL}}},
    {DRS_KIND_SOURCE, "Query", DRS_NEEDS_NOTHING, drs_query_source, NULL, DRS_VERSION_SOURCES,
     {{"query", name, NULL}, {"label", word, NULL}}},
    {DRS_KIND_SOURCE, "Push", DRS_NEEDS_NAME, NULL, NULL, 0, {{0}}},
    {DRS_KIND_REACTION, "Catalyst", DRS_NEEDS_STREAM, drs_catalyst_reaction, NULL, 0,
     {{"stream", name, NULL}, ON_GAP}},
    {DRS_KIND_REACTION, "Http", DRS_NEEDS_NOTHING, drs_http_reaction, NULL, 0,
     {{"url", url, NULL}, {"token", name, OPTIONAL}, ON_GAP}},
    {DRS_KIND_REACTION, "Grpc", DRS_NEEDS_NOTHING, drs_grpc_reaction, validate_grpc, 0,
     {{"address", address, OPTIONAL}, {"service", name, OPTIONAL},
      {"protocol", protocol, "\"draft.queries.v1\""}, ON_GAP}},
    {DRS_KIND_REACTION, "StoredProc", DRS_NEEDS_NOTHING, by_postgres, validate_procedures, 0,
     {CONNECTION, {"addedResultCommand", command, OPTIONAL},
      {"updatedResultCommand", command, OPTIONAL}, {"deletedResultCommand", command, OPTIONAL},
      {"resetCommand", command, OPTIONAL}, {"databaseClient", database_client, OPTIONAL}, ON_GAP}},
    {DRS_KIND_REACTION, "Draco", DRS_NEEDS_OPERATOR, drs_draco_reaction, NULL, DRS_ENGINE_ALARMS,
     {{"extension", word, NULL}, {"profile", word, "\"default\""}, {"tenant", name, "\"default\""},
      {"address", address, OPTIONAL}, {"keyColumns", key_columns, OPTIONAL}, ON_GAP}},
    {DRS_KIND_REACTION, "Log", DRS_NEEDS_NOTHING, drs_log_reaction, NULL, 0, {ON_GAP}},
};
/* clang-format on */

static const struct kind *kind_of(const struct drs_connector_spec *spec)
{
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (kinds[i].role == spec->role && strcmp(kinds[i].name, spec->kind) == 0) {
            return &kinds[i];
        }
    }
    return NULL;
}

drs_attempt_fn *drs_connector_attempt(const struct drs_connector_spec *spec)
{
    const struct kind *kind = kind_of(spec);
    return kind != NULL ? kind->attempt : NULL;
}

enum drs_needs drs_connector_needs(const struct drs_connector_spec *spec)
{
    const struct kind *kind = kind_of(spec);
    return kind != NULL ? kind->needs : DRS_NEEDS_UNSTATED;
}

bool drs_connector_kind_at(size_t index, struct drs_connector_spec *ret_spec)
{
    if (index >= sizeof kinds / sizeof kinds[0]) {
        return false;
    }
    *ret_spec = (struct drs_connector_spec){.role = kinds[index].role, .kind = kinds[index].name};
    return true;
}

uint32_t drs_connector_since(const struct drs_connector_spec *spec)
{
    const struct kind *kind = kind_of(spec);
    return kind != NULL ? kind->since : 0;
}

/* Puts a NUL behind each text of a value that was parsed into the arena. */
static void terminate(const struct drs_value *parsed, struct chassis_arena *arena)
{
    struct drs_value *v = (struct drs_value *)(uintptr_t)parsed;
    if (v->type == DRS_TEXT) {
        v->text.data = (const uint8_t *)chassis_arena_text(arena, v->text);
    }
    for (size_t i = 0; v->type == DRS_LIST && i < v->list.count; i++) {
        terminate(&v->list.items[i], arena);
    }
    for (size_t i = 0; v->type == DRS_MAP && i < v->map.count; i++) {
        terminate(&v->map.entries[i].value, arena);
    }
}

/* The original has other names for the connection of a reaction. */
static struct drs_value with_our_names(struct drs_value given, struct chassis_arena *arena)
{
    static const char *const names[][2] = {
        {"databaseHostname", "host"},     {"databasePort", "port"},
        {"databaseDbname", "database"},   {"databaseUser", "user"},
        {"databasePassword", "password"}, {"databaseSsl", "ssl"}};
    size_t n = given.type == DRS_MAP ? given.map.count : 0;
    struct drs_entry *entries = DRS_NEW(arena, struct drs_entry, n);
    for (size_t i = 0; i < n; i++) {
        entries[i] = given.map.entries[i];
        for (size_t k = 0; k < sizeof names / sizeof names[0]; k++) {
            if (chassis_view_is(entries[i].key, names[k][0])) {
                entries[i].key = chassis_view_str(names[k][1]);
            }
        }
    }
    return drs_map_value(drs_map_make(entries, n));
}

static int refuse_unknown(const struct kind *kind, struct chassis_view key,
                          struct chassis_error *err)
{
    char known[256] = "none";
    size_t len = 0;
    for (const struct property *p = kind->properties; p->name != NULL; p++) {
        if (chassis_view_is(key, p->name)) {
            return 0;
        }
        len += (size_t)snprintf(known + len, sizeof known - len, "%s%s", len ? ", " : "", p->name);
    }
    return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "unknown property '%.*s': %s has %s",
                             CHASSIS_VIEW_ARG(key), kind->name, known);
}

int drs_connector_properties(const struct drs_connector_spec *spec, struct chassis_arena *arena,
                             struct drs_value *ret_properties, struct chassis_error *err)
{
    const struct kind *kind = kind_of(spec);
    if (kind == NULL) {
        return chassis_error_set(
            err, CHASSIS_INVALID_ARGUMENT, "field 'kind' is '%s', it must be %s", spec->kind,
            spec->role == DRS_KIND_SOURCE
                ? "PostgreSQL, MySQL, Debezium, MQTT, Query, Blueprint, Catalyst or Push"
                : "Catalyst, Http, Grpc, StoredProc, Draco or Log");
    }
    struct drs_value given = drs_null();
    struct drs_entry *entries = DRS_NEW(arena, struct drs_entry, PROPERTIES_MAX);
    size_t n = 0;
    int rc = spec->properties.len != 0 ? drs_json_parse(spec->properties, arena, &given, err) : 0;
    given = with_our_names(given, arena);
    for (size_t i = 0; rc == 0 && i < given.map.count; i++) {
        rc = refuse_unknown(kind, given.map.entries[i].key, err);
    }
    for (const struct property *p = kind->properties; rc == 0 && p->name != NULL; p++) {
        struct drs_value value = drs_value_get(given, p->name);
        if (value.type == DRS_NULL && p->fallback != NULL) {
            rc = drs_json_parse(chassis_view_str(p->fallback), arena, &value, err);
            if (value.type == DRS_NULL) {
                continue;
            }
        }
        terminate(&value, arena);
        const char *wanted = p->check(&value);
        if (wanted != NULL) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "property '%s' %smust be %s",
                                     p->name, value.type == DRS_NULL ? "is missing, it " : "",
                                     wanted);
        }
        entries[n++] = (struct drs_entry){chassis_view_str(p->name), value};
    }
    struct drs_value properties = drs_map_value(drs_map_make(entries, n));
    rc = rc == 0 && kind->validate != NULL ? kind->validate(properties, err) : rc;
    if (rc == 0) {
        *ret_properties = properties;
    }
    return rc;
}

int drs_connector_validate(const struct drs_connector_spec *spec, struct chassis_buf *out,
                           struct chassis_error *err)
{
    struct chassis_arena arena;
    struct drs_value properties;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = drs_connector_properties(spec, &arena, &properties, err);
    if (rc == 0) {
        drs_json_print(properties, out);
    }
    chassis_arena_fini(&arena);
    return rc;
}

bool drs_connector_cleanup(const struct drs_connector_spec *spec, const char *container,
                           const char *cluster_id, struct chassis_buf *out)
{
    drs_attempt_fn *attempt = drs_connector_attempt(spec);
    bool slot = attempt == by_postgres && spec->role == DRS_KIND_SOURCE;
    if (slot && out != NULL) {
        struct pg_names names = pg_names(container, spec->name);
        chassis_buf_printf(out,
                           "SELECT pg_drop_replication_slot('%s'); DROP PUBLICATION IF EXISTS %s;",
                           names.slot, names.publication);
    }
    if (attempt == drs_http_reaction && out != NULL) {
        char stream[DRS_STREAM_SIZE];
        drs_webhook_stream(container, spec->name, stream);
        chassis_buf_printf(out, "dctl streams delete %s", stream);
    }
    if (attempt == by_mqtt && out != NULL) {
        chassis_buf_printf(out, "the broker's session of the client " DRS_MQTT_CLIENT_ID,
                           cluster_id, (unsigned long long)spec->id);
    }
    return slot || attempt == drs_http_reaction || attempt == by_mqtt;
}
