#include "drasi/resources/fields.h"

#include "base/json_text.h"

/* An ignored field is one of the original that means nothing here. */
enum type { TEXT, COUNT, MAP, IGNORED };

struct field {
    const char *name;
    enum type type;
    bool required;
    bool optional;   /* a text that is left out when empty, as in what older releases stored */
    size_t list_max; /* not 0: it is a list of that type */
    const struct field *fields; /* of a map; NULL: any */
    const char *text;           /* the default */
    uint64_t count, count_max;
};

static const struct field label[] = {{"sourceLabel", TEXT, .required = true}, {0}};
static const struct field subscription[] = {
    {"id", TEXT, .required = true},
    {"nodes", MAP, .list_max = 64, .fields = label},
    {"relations", MAP, .list_max = 64, .fields = label},
    {"pipeline", TEXT, .list_max = 16},
    {0},
};
static const struct field join_key[] = {
    {"label", TEXT, .required = true},
    {"property", TEXT, .required = true},
    {0},
};
static const struct field join[] = {
    {"id", TEXT, .required = true},
    {"keys", MAP, .list_max = 2, .fields = join_key},
    {0},
};
static const struct field sources[] = {
    {"subscriptions", MAP, .list_max = 64, .fields = subscription},
    {"joins", MAP, .list_max = 30, .fields = join},
    {"middleware", MAP, .list_max = 64},
    {0},
};
static const struct field query[] = {
    {"query", TEXT, .required = true},
    {"queryLanguage", TEXT, .text = "Cypher"},
    {"sources", MAP, .fields = sources},
    {"container", .type = TEXT},
    {"mode", .type = IGNORED},
    {"storageProfile", .type = IGNORED},
    {"view", .type = IGNORED},
    {"sourceWaitMax", TEXT, .optional = true},
    {0},
};
static const struct field reaction[] = {
    {"queries", MAP, .required = true},
    /* A source has the fields from here on. */
    {"kind", TEXT, .required = true},
    {"properties", .type = MAP},
    {"container", .type = TEXT},
    {"services", .type = IGNORED},
    {"identity", .type = IGNORED},
    {"tag", .type = IGNORED},
    {0},
};
static const struct field container[] = {
    {"outboxEvents", COUNT, .count = DRS_OUTBOX_DEFAULT, .count_max = 1000000000},
    {"stepsMax", COUNT, .count = DRS_STEPS_DEFAULT, .count_max = 100000000},
    {"queryHostCount", .type = IGNORED},
    {"results", .type = IGNORED},
    {"storage", .type = IGNORED},
    {"defaultStore", .type = IGNORED},
    {0},
};
static const struct field document[] = {
    {"kind", TEXT, .required = true},
    {"name", TEXT, .required = true},
    {"spec", .type = MAP},
    {"apiVersion", .type = TEXT},
    {"tag", .type = IGNORED},
    {"status", .type = MAP},
    {0},
};

struct fitting {
    struct chassis_arena *arena;
    struct drs_warnings *warnings;
    struct chassis_error *err;
};

void drs_warn(struct drs_warnings *warnings, struct chassis_arena *arena, struct chassis_view text)
{
    warnings->items = drs_grow(arena, warnings->items, warnings->n, sizeof(char *));
    warnings->items[warnings->n++] = chassis_arena_text(arena, text);
}

struct drs_value drs_fields_with(struct drs_value map, const char *key, struct drs_value value,
                                 struct chassis_arena *arena)
{
    struct drs_entry entry = {chassis_view_str(key), value};
    return drs_map_value(drs_map_with(map.map, entry, arena));
}

static int wrong(const struct fitting *f, const char *path, const char *what)
{
    return chassis_error_set(f->err, CHASSIS_INVALID_ARGUMENT, "'%s' %s", path, what);
}

static const char *path_of(const struct fitting *f, const char *parent, struct chassis_view name)
{
    return chassis_arena_printf(f->arena, "%s%s%.*s", parent, parent[0] != '\0' ? "." : "",
                                CHASSIS_VIEW_ARG(name));
}

static int validate_key(const struct fitting *f, const struct field *fields, const char *path,
                        struct chassis_view key)
{
    const char *what = "is unknown; the fields there are";
    for (const struct field *field = fields; field->name != NULL; field++) {
        if (chassis_view_is(key, field->name)) {
            return 0;
        }
        if (field->type != IGNORED) {
            what = chassis_arena_printf(f->arena, "%s%s %s", what, field == fields ? "" : ",",
                                        field->name);
        }
    }
    return wrong(f, path_of(f, path, key), what);
}

static int fit_field(const struct fitting *f, const struct field *field, const char *path,
                     struct drs_value *value);

static int fit_map(const struct fitting *f, const struct field *fields, const char *path,
                   struct drs_value *value)
{
    struct drs_value given = *value;
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < given.map.count; i++) {
        const struct drs_entry *entry = &given.map.entries[i];
        rc = entry->value.type != DRS_NULL ? validate_key(f, fields, path, entry->key) : 0;
    }
    *value = drs_map_value((struct drs_map){0});
    for (const struct field *field = fields; rc == 0 && field->name != NULL; field++) {
        struct drs_value member = drs_value_get(given, field->name);
        const char *here = path_of(f, path, chassis_view_str(field->name));
        if (field->type != IGNORED) {
            rc = fit_field(f, field, here, &member);
            if (rc == 0 && (!field->optional || member.text.len != 0)) {
                *value = drs_fields_with(*value, field->name, member, f->arena);
            }
        } else if (member.type != DRS_NULL) {
            drs_warn(f->warnings, f->arena,
                     chassis_view_str(chassis_arena_printf(f->arena, "'%s' is ignored", here)));
        }
    }
    return rc;
}

static int fit_one(const struct fitting *f, const struct field *field, const char *path,
                   struct drs_value *value)
{
    if (field->type == MAP) {
        *value = value->type == DRS_NULL ? drs_map_value((struct drs_map){0}) : *value;
        return value->type != DRS_MAP                     ? wrong(f, path, "must be a map")
               : field->required && value->map.count == 0 ? wrong(f, path, "is missing")
               : field->fields != NULL                    ? fit_map(f, field->fields, path, value)
                                                          : 0;
    }
    if (value->type == DRS_MAP || value->type == DRS_LIST) {
        return wrong(f, path, "must be a single value");
    }
    /* YAML takes the name 17 for a number, and protobuf's JSON writes a count as text. */
    struct chassis_view text = value->type == DRS_TEXT   ? value->text
                               : value->type == DRS_NULL ? chassis_view_str("")
                                                         : drs_json_text(*value, f->arena);
    if (field->type == TEXT) {
        *value =
            drs_text(text.len != 0 || field->text == NULL ? text : chassis_view_str(field->text));
        return field->required && text.len == 0 ? wrong(f, path, "is missing") : 0;
    }
    uint64_t count = 0;
    if (text.len != 0 && !text_parse_u64(text, field->count_max, &count)) {
        return wrong(f, path,
                     chassis_arena_printf(f->arena, "must be a whole number from 0 to %llu",
                                          (unsigned long long)field->count_max));
    }
    *value = drs_integer((int64_t)(count != 0 ? count : field->count));
    return 0;
}

static int fit_field(const struct fitting *f, const struct field *field, const char *path,
                     struct drs_value *value)
{
    if (field->list_max == 0) {
        return fit_one(f, field, path, value);
    }
    size_t n = value->type == DRS_LIST ? value->list.count : 0;
    if ((value->type != DRS_LIST && value->type != DRS_NULL) || n > field->list_max) {
        return wrong(
            f, path,
            chassis_arena_printf(f->arena, "must be a list of at most %zu items", field->list_max));
    }
    struct drs_value *items = DRS_NEW(f->arena, struct drs_value, n);
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < n; i++) {
        items[i] = value->list.items[i];
        rc = fit_one(f, field, chassis_arena_printf(f->arena, "%s[%zu]", path, i), &items[i]);
    }
    *value = drs_list(items, n);
    return rc;
}

int drs_fields_of_spec(enum drs_kind kind, struct drs_value *value, struct chassis_arena *arena,
                       struct drs_warnings *warnings, struct chassis_error *err)
{
    static const struct field *const of_kind[] = {[DRS_KIND_SOURCE] = reaction + 1,
                                                  [DRS_KIND_CONTAINER] = container,
                                                  [DRS_KIND_QUERY] = query,
                                                  [DRS_KIND_REACTION] = reaction};
    struct field whole = {"spec", MAP, .fields = of_kind[kind]};
    return fit_one(&(struct fitting){arena, warnings, err}, &whole, "spec", value);
}

int drs_fields_of_document(struct drs_value *value, struct chassis_arena *arena,
                           struct drs_warnings *warnings, struct chassis_error *err)
{
    if (value->type != DRS_MAP) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "a resource is a map with kind, name and spec");
    }
    return fit_map(&(struct fitting){arena, warnings, err}, document, "", value);
}
