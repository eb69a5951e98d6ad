/* What the machine needs to know of a specification. */
#include <strings.h>

#include "base/amount.h"
#include "base/assert.h"
#include "drasi/resources/fields.h"
#include "drasi/zones/tzdata.h"

enum { SPECS_MAX = 1000, BODY_BYTES_MAX = 256 << 10, PIPELINES_BYTES_MAX = 256 << 10 };

#define MASK              "********"
#define INVALID(err, ...) chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, __VA_ARGS__)

int drs_kind_parse(const char *text, enum drs_kind *ret_kind, struct chassis_error *err)
{
    for (enum drs_kind kind = DRS_KIND_SOURCE; kind <= DRS_KIND_REACTION; kind++) {
        if (strcasecmp(text, drs_kind_text(kind)) == 0) {
            *ret_kind = kind;
            return 0;
        }
    }
    return INVALID(err, "kind '%s' is not Source, ContinuousQuery, Reaction or QueryContainer",
                   text);
}

int drs_name_validate(const char *name, struct chassis_error *err)
{
    size_t n = strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-");
    /* Dots alone cannot stand in a URL. */
    if (name[n] != '\0' || n > DRS_RESOURCE_NAME_MAX || n == strspn(name, ".")) {
        return INVALID(err, "a name has 1 to %d letters, digits, '.', '_' and '-', unlike '%s'",
                       DRS_RESOURCE_NAME_MAX, name);
    }
    return 0;
}

static struct chassis_view text_of(struct drs_value map, const char *key)
{
    return drs_value_get(map, key).text;
}

static struct record_list labels_of(struct drs_list labels, struct chassis_arena *arena)
{
    struct drs_word *words = DRS_NEW(arena, struct drs_word, labels.count);
    for (size_t i = 0; i < labels.count; i++) {
        words[i].text = text_of(labels.items[i], "sourceLabel");
    }
    return (struct record_list){words, labels.count};
}

static int pipeline_of(struct drs_list names, struct drs_list middleware,
                       struct chassis_arena *arena, struct chassis_view *ret_json,
                       struct chassis_error *err)
{
    struct drs_value *stages = DRS_NEW(arena, struct drs_value, names.count);
    for (size_t i = 0; i < names.count; i++) {
        size_t found = 0;
        for (size_t k = 0; k < middleware.count; k++) {
            if (drs_value_same(drs_value_get(middleware.items[k], "name"), names.items[i])) {
                stages[i] = middleware.items[k];
                found++;
            }
        }
        if (found != 1) {
            return INVALID(
                err, "a pipeline names '%.*s', which must be in 'spec.sources.middleware' once",
                CHASSIS_VIEW_ARG(names.items[i].text));
        }
    }
    *ret_json = names.count != 0 ? drs_json_text(drs_list(stages, names.count), arena)
                                 : chassis_view_str("");
    return 0;
}

static int fill_subscriptions(struct drs_specs *specs, struct drs_spec *spec,
                              struct drs_value sources, struct chassis_error *err)
{
    struct drs_list given = drs_value_get(sources, "subscriptions").list;
    struct drs_subscription *all = DRS_NEW(specs->arena, struct drs_subscription, given.count);
    size_t bytes = 0;
    if (given.count == 0 && !specs->temporary) {
        return INVALID(err, "'spec.sources.subscriptions' is missing: name the sources to read");
    }
    for (size_t i = 0; i < given.count; i++) {
        all[i] = (struct drs_subscription){
            .source = text_of(given.items[i], "id"),
            .nodes = labels_of(drs_value_get(given.items[i], "nodes").list, specs->arena),
            .relations = labels_of(drs_value_get(given.items[i], "relations").list, specs->arena),
        };
        int rc = pipeline_of(drs_value_get(given.items[i], "pipeline").list,
                             drs_value_get(sources, "middleware").list, specs->arena,
                             &all[i].pipeline, err);
        bytes += all[i].pipeline.len;
        if (rc != 0 || bytes > PIPELINES_BYTES_MAX) {
            return rc != 0 ? rc : INVALID(err, "its pipelines are larger than 256 KiB");
        }
    }
    spec->subscriptions = (struct record_list){all, given.count};
    return 0;
}

/* The zones are read each time, so that a new tzdata needs no restart. */
static int check_text(struct drs_specs *specs, const struct drs_spec *spec,
                      struct chassis_error *err)
{
    struct drs_query *query;
    int rc = drs_query_new(spec->text, spec->gql ? DRS_GQL : DRS_CYPHER, &query, err);
    if (rc != 0) {
        return rc;
    }
    if (query->zones.any && specs->zones.len == 0) {
        specs->zones = drs_tzdata_read(NULL, specs->arena);
    }
    rc = drs_query_check_zones(query, specs->zones, err);
    drs_query_free(query);
    return rc;
}

static int fill_wait(struct drs_specs *specs, struct drs_spec *spec, struct chassis_view text,
                     struct chassis_error *err)
{
    const uint64_t most_ms = (uint64_t)30 * 24 * 3600 * 1000;
    uint64_t ms = 0;
    if (text.len == 0) {
        return 0;
    }
    if (!amount_parse_ms(chassis_arena_text(specs->arena, text), 0, &ms) || ms > most_ms) {
        return INVALID(
            err, "'spec.sourceWaitMax' must be 0 or a duration of up to 30 days, such as 10m");
    }
    spec->limits_wait = true;
    spec->wait_max_ms = (uint32_t)ms;
    if (specs->version < DRS_ENGINE_WATERMARKS) {
        specs->version = DRS_ENGINE_WATERMARKS;
        specs->newest = "'spec.sourceWaitMax'";
    }
    return 0;
}

static int fill_query(struct drs_specs *specs, struct drs_spec *spec, struct drs_value body,
                      struct chassis_error *err)
{
    struct drs_value sources = drs_value_get(body, "sources");
    struct drs_list given = drs_value_get(sources, "joins").list;
    struct drs_join_spec *joins = DRS_NEW(specs->arena, struct drs_join_spec, given.count);
    struct chassis_view language = text_of(body, "queryLanguage");
    spec->text = text_of(body, "query");
    spec->temporary = specs->temporary;
    spec->gql = chassis_view_is(language, "GQL");
    if (!spec->gql && !chassis_view_is(language, "Cypher")) {
        return INVALID(err, "'spec.queryLanguage' must be Cypher or GQL");
    }
    if (check_text(specs, spec, err) != 0 ||
        fill_wait(specs, spec, text_of(body, "sourceWaitMax"), err) != 0) {
        return err->code;
    }
    for (size_t i = 0; i < given.count; i++) {
        struct drs_list keys = drs_value_get(given.items[i], "keys").list;
        if (keys.count != 2) {
            return INVALID(err, "'spec.sources.joins[%zu].keys' must have two items", i);
        }
        joins[i] = (struct drs_join_spec){
            text_of(given.items[i], "id"), text_of(keys.items[0], "label"),
            text_of(keys.items[0], "property"), text_of(keys.items[1], "label"),
            text_of(keys.items[1], "property")};
    }
    spec->joins = (struct record_list){joins, given.count};
    return fill_subscriptions(specs, spec, sources, err);
}

/* Files of the original leave the settings of a query empty, or write them as a map. */
static void fill_queries(struct drs_spec *spec, struct drs_value *body, struct chassis_arena *arena,
                         struct drs_warnings *warnings)
{
    struct drs_map given = drs_value_get(*body, "queries").map;
    struct drs_entry *entries = DRS_NEW(arena, struct drs_entry, given.count);
    struct drs_word *names = DRS_NEW(arena, struct drs_word, given.count);
    bool any = false;
    for (size_t i = 0; i < given.count; i++) {
        struct drs_value settings = given.entries[i].value;
        names[i].text = entries[i].key = given.entries[i].key;
        entries[i].value = drs_text(settings.type == DRS_TEXT   ? settings.text
                                    : settings.type == DRS_NULL ? chassis_view_str("")
                                                                : drs_json_text(settings, arena));
        any = any || entries[i].value.text.len != 0;
    }
    if (any) {
        drs_warn(warnings, arena, chassis_view_str("the settings in 'spec.queries' are ignored"));
    }
    spec->queries = (struct record_list){names, given.count};
    *body = drs_fields_with(*body, "queries", drs_map_value((struct drs_map){entries, given.count}),
                            arena);
}

static struct drs_connector_spec connector_of(const struct drs_spec *spec, struct drs_value body,
                                              struct chassis_arena *arena)
{
    const struct drs_word *words = spec->queries.items;
    const char **queries = DRS_NEW(arena, const char *, spec->queries.n);
    for (size_t i = 0; i < spec->queries.n; i++) {
        queries[i] = chassis_arena_text(arena, words[i].text);
    }
    return (struct drs_connector_spec){
        .role = spec->kind,
        .name = chassis_arena_text(arena, spec->name),
        .kind = chassis_arena_text(arena, text_of(body, "kind")),
        .properties = drs_json_text(drs_value_get(body, "properties"), arena),
        .queries = queries,
        .n_queries = spec->queries.n,
    };
}

struct drs_connector_spec drs_resource_connector(const struct drs_resource *resource,
                                                 struct chassis_arena *arena)
{
    struct chassis_error err = {0};
    struct drs_value body;
    int rc = drs_json_parse(resource->spec.body, arena, &body, &err);
    CHASSIS_ASSERT(rc == 0); /* it was parsed before it was stored */
    if (resource->spec.password.len != 0) {
        struct drs_value properties = drs_fields_with(drs_value_get(body, "properties"), "password",
                                                      drs_text(resource->spec.password), arena);
        body = drs_fields_with(body, "properties", properties, arena);
    }
    struct drs_connector_spec connector = connector_of(&resource->spec, body, arena);
    connector.id = resource->number;
    connector.reloads = resource->generation;
    connector.deleting = resource->deleting;
    return connector;
}

/* A plain password is kept beside the body, because answers show the body. */
static int take_password(struct drs_specs *specs, struct drs_spec *spec,
                         struct drs_value *properties, struct chassis_error *err)
{
    struct drs_value given = drs_value_get(*properties, "password");
    struct chassis_view mask = chassis_view_str(MASK);
    if (given.type == DRS_NULL || given.type == DRS_MAP) {
        return 0;
    }
    if (!specs->plain_passwords) {
        return INVALID(err, "property 'password' must be {kind: Secret, name: STORE, key: KEY}, "
                            "unless drasi.plain-passwords is set");
    }
    spec->password = given.type == DRS_TEXT ? given.text : drs_json_text(given, specs->arena);
    if (chassis_view_eq(spec->password, mask)) {
        return INVALID(err, "property 'password' is the mask of an answer: give it again");
    }
    *properties = drs_fields_with(*properties, "password", drs_text(mask), specs->arena);
    return 0;
}

/* Raises the cluster version that the specifications need to that of the newest property. */
static void require_versions(struct drs_specs *specs, const char *kind, struct drs_value properties)
{
    static const struct {
        const char *kind, *name;
        uint32_t since;
    } added[] = {
        {"Catalyst", "bySite", DRS_ENGINE_ALARMS},
        {"Catalyst", "gracePeriod", DRS_ENGINE_ALARMS},
        {"Catalyst", "timeProperty", DRS_ENGINE_ALARMS},
        {"Catalyst", "plainValues", DRS_ENGINE_READINGS},
        {"Catalyst", "skipRetained", DRS_ENGINE_READINGS},
        {"Catalyst", "readingFields", DRS_ENGINE_READINGS},
        {"Blueprint", "gracePeriod", DRS_ENGINE_READINGS},
        {"Draco", "keyColumns", DRS_ENGINE_READINGS},
        {"Debezium", "cascadesLogged", DRS_ENGINE_PRESENT},
    };
    for (size_t i = 0; i < sizeof added / sizeof added[0]; i++) {
        if (added[i].since > specs->version && strcmp(kind, added[i].kind) == 0 &&
            drs_value_get(properties, added[i].name).type != DRS_NULL) {
            specs->version = added[i].since;
            specs->newest = chassis_arena_printf(specs->arena, "the property '%s'", added[i].name);
        }
    }
    if (DRS_ENGINE_PRESENT > specs->version &&
        drs_value_same(drs_value_get(properties, "mechanism"),
                       drs_text(chassis_view_str("OAUTHBEARER")))) {
        specs->version = DRS_ENGINE_PRESENT;
        specs->newest = "the mechanism OAUTHBEARER";
    }
}

static int fill_connector(struct drs_specs *specs, struct drs_spec *spec, struct drs_value *body,
                          struct chassis_error *err)
{
    struct drs_connector_spec connector = connector_of(spec, *body, specs->arena);
    struct chassis_buf json = {0};
    struct drs_value properties;
    int rc = drs_connector_validate(&connector, &json, err);
    connector.properties = chassis_arena_take(specs->arena, &json);
    rc = rc == 0 ? drs_json_parse(connector.properties, specs->arena, &properties, err) : rc;
    rc = rc == 0 ? take_password(specs, spec, &properties, err) : rc;
    if (rc == 0) {
        *body = drs_fields_with(*body, "properties", properties, specs->arena);
        spec->cleanup = drs_connector_cleanup(&connector, specs->container, NULL, NULL);
        spec->pushed = strcmp(connector.kind, "Push") == 0;
        spec->loads = spec->kind == DRS_KIND_SOURCE && !spec->pushed;
    }
    if (rc == 0 && strcmp(connector.kind, "Query") == 0) {
        struct drs_word *query = DRS_NEW(specs->arena, struct drs_word, 1);
        query->text = text_of(properties, "query");
        spec->queries = (struct record_list){query, 1};
    }
    if (drs_connector_since(&connector) > specs->version) {
        specs->version = drs_connector_since(&connector);
        specs->newest = chassis_arena_printf(specs->arena, "the kind %s", connector.kind);
    }
    if (rc == 0) {
        require_versions(specs, connector.kind, properties);
    }
    return rc;
}

static int fill(struct drs_specs *specs, struct drs_spec *spec, struct drs_value *body,
                struct drs_warnings *warnings, struct chassis_error *err)
{
    struct chassis_view here = chassis_view_str(specs->container);
    struct chassis_view named =
        spec->kind == DRS_KIND_CONTAINER ? spec->name : text_of(*body, "container");
    if (named.len != 0 && !chassis_view_eq(named, here)) {
        return INVALID(err, "this is the container '%s': call a process of '%.*s' instead",
                       specs->container, CHASSIS_VIEW_ARG(named));
    }
    if (spec->kind == DRS_KIND_CONTAINER) {
        spec->outbox_events = (uint64_t)drs_value_get(*body, "outboxEvents").integer;
        spec->steps_max = (uint64_t)drs_value_get(*body, "stepsMax").integer;
        return 0;
    }
    *body = drs_fields_with(*body, "container", drs_text(here), specs->arena);
    if (spec->kind == DRS_KIND_REACTION) {
        fill_queries(spec, body, specs->arena, warnings);
    }
    return spec->kind == DRS_KIND_QUERY ? fill_query(specs, spec, *body, err)
                                        : fill_connector(specs, spec, body, err);
}

int drs_specs_add(struct drs_specs *specs, enum drs_kind kind, const char *name,
                  struct drs_value body, struct chassis_error *err)
{
    struct chassis_arena *arena = specs->arena;
    struct drs_spec spec = {.kind = kind, .name = chassis_view_str(name)};
    struct drs_warnings warnings = {0};
    DQ(Resource) * message;
    if (specs->n == SPECS_MAX) {
        return INVALID(err, "more than %d resources: apply them in parts", SPECS_MAX);
    }
    if (drs_name_validate(name, err) != 0) {
        return chassis_error_wrap(err, "%s", drs_kind_text(kind));
    }
    int rc = drs_fields_of_spec(kind, &body, arena, &warnings, err);
    rc = rc == 0 ? fill(specs, &spec, &body, &warnings, err) : rc;
    if (rc == 0) {
        spec.body = drs_json_text(body, arena);
        /* What cannot be read back would break every list of its kind. */
        rc = spec.body.len > BODY_BYTES_MAX ? INVALID(err, "it is larger than 256 KiB")
                                            : drs_spec_message(&spec, arena, &message, err);
        rc = rc == 0 ? drs_json_parse(spec.body, arena, &body, err) : rc;
    }
    if (rc != 0) {
        return specs->temporary ? rc
                                : chassis_error_wrap(err, "%s '%s'", drs_kind_text(kind), name);
    }
    specs->items = drs_grow(arena, specs->items, specs->n, sizeof spec);
    specs->warnings = drs_grow(arena, specs->warnings, specs->n, sizeof warnings);
    specs->items[specs->n] = spec;
    specs->warnings[specs->n++] = warnings;
    return 0;
}
