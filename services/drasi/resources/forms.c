/* The forms of a specification: YAML, JSON and protobuf. */
#include <strings.h>

#include "base/json_text.h"
#include "base/text.h"
#include "config/yaml.h"
#include "drasi/resources/fields.h"
#include "proto/message.h"

static struct drs_value scalar_of(const struct chassis_yaml_node *node, struct chassis_arena *arena)
{
    struct chassis_view text = chassis_view_str(node->text);
    struct chassis_error ignored = {0};
    struct drs_value number;
    if (node->text == NULL) {
        return drs_null();
    }
    bool yes = strcasecmp(node->text, "true") == 0;
    if (node->plain && (yes || strcasecmp(node->text, "false") == 0)) {
        return drs_boolean(yes);
    }
    /* A name such as 1.10 or 1e3 must keep its spelling. */
    if (node->plain && text_is_number(text) &&
        drs_json_parse(text, arena, &number, &ignored) == 0 &&
        chassis_view_eq(text, drs_json_text(number, arena))) {
        return number;
    }
    return drs_text(chassis_view_str(chassis_arena_text(arena, text)));
}

static struct drs_value value_of(const struct chassis_yaml_node *node, struct chassis_arena *arena)
{
    size_t i = 0;
    if (node == NULL || node->kind == CHASSIS_YAML_SCALAR) {
        return node != NULL ? scalar_of(node, arena) : drs_null();
    }
    if (node->kind == CHASSIS_YAML_SEQUENCE) {
        struct drs_value *items = DRS_NEW(arena, struct drs_value, node->n);
        for (const struct chassis_yaml_node *n = node->first; n != NULL; n = n->next) {
            items[i++] = value_of(n, arena);
        }
        return drs_list(items, i);
    }
    struct drs_entry *entries = DRS_NEW(arena, struct drs_entry, node->n);
    for (const struct chassis_yaml_node *n = node->first; n != NULL; n = n->next) {
        entries[i].key = chassis_arena_copy(arena, chassis_view_str(n->key));
        entries[i++].value = value_of(n, arena);
    }
    return drs_map_value(drs_map_make(entries, i));
}

/* libyaml does not read all JSON: it refuses surrogate pairs. So JSON is tried first. */
static bool is_json(struct chassis_view text, struct chassis_arena *arena,
                    struct drs_value *ret_value)
{
    struct chassis_error ignored = {0};
    return text.len <= CHASSIS_YAML_FILE_MAX &&
           drs_json_parse(text, arena, ret_value, &ignored) == 0;
}

int drs_specs_add_text(struct drs_specs *specs, enum drs_kind kind, const char *name,
                       struct chassis_view text, struct chassis_error *err)
{
    struct chassis_buf decoded = {0};
    struct drs_value value;
    chassis_buf_append_view(&decoded, text);
    int rc = chassis_text_decode("body", &decoded, err);
    text = chassis_arena_take(specs->arena, &decoded);
    if (rc == 0 && !is_json(text, specs->arena, &value)) {
        struct chassis_yaml *yaml = NULL;
        rc = chassis_yaml_parse(text, "body", &yaml, err);
        value = value_of(rc == 0 ? chassis_yaml_root(yaml) : NULL, specs->arena);
        chassis_yaml_free(yaml);
    }
    return rc == 0 ? drs_specs_add(specs, kind, name, value, err) : rc;
}

static int add_document(struct drs_specs *specs, struct drs_value document,
                        struct chassis_error *err)
{
    struct chassis_arena *arena = specs->arena;
    struct drs_warnings warnings = {0};
    enum drs_kind kind;
    if (document.type == DRS_NULL) {
        return 0;
    }
    if (drs_fields_of_document(&document, arena, &warnings, err) != 0 ||
        drs_kind_parse(chassis_arena_text(arena, drs_value_get(document, "kind").text), &kind,
                       err) != 0 ||
        drs_specs_add(specs, kind, chassis_arena_text(arena, drs_value_get(document, "name").text),
                      drs_value_get(document, "spec"), err) != 0) {
        return err->code;
    }
    for (size_t i = 0; i < warnings.n; i++) {
        drs_warn(&specs->warnings[specs->n - 1], arena, chassis_view_str(warnings.items[i]));
    }
    return 0;
}

int drs_specs_add_file(struct drs_specs *specs, const DQ(File) * file, struct chassis_error *err)
{
    const char *name = file->name[0] != '\0' ? file->name : "file";
    struct chassis_view text = chassis_view_str(file->text);
    struct chassis_yaml *yaml;
    struct drs_value value;
    if (is_json(text, specs->arena, &value)) {
        return add_document(specs, value, err) != 0 ? chassis_error_wrap(err, "%s", name) : 0;
    }
    int rc = chassis_yaml_parse_all(text, name, &yaml, err);
    if (rc != 0) {
        return rc;
    }
    for (struct chassis_yaml_node *n = chassis_yaml_root(yaml)->first; rc == 0 && n != NULL;
         n = n->next) {
        if (add_document(specs, value_of(n, specs->arena), err) != 0) {
            rc = chassis_error_wrap(err, "%s:%u", name, n->line);
        }
    }
    chassis_yaml_free(yaml);
    return rc;
}

/* The members of Resource.spec. Their numbers are those of the kinds. */
static const char *const members[] = {[DRS_KIND_SOURCE] = "source",
                                      [DRS_KIND_CONTAINER] = "queryContainer",
                                      [DRS_KIND_QUERY] = "continuousQuery",
                                      [DRS_KIND_REACTION] = "reaction"};

int drs_specs_add_message(struct drs_specs *specs, const DQ(Resource) * resource,
                          struct chassis_error *err)
{
    struct chassis_arena *arena = specs->arena;
    struct chassis_buf json = {0};
    struct drs_value value;
    if (resource->spec_case == DRAFT__QUERIES__V1__RESOURCE__SPEC__NOT_SET) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "a resource has no specification");
    }
    int rc = chassis_json_print(&resource->base, NULL, &json, err);
    struct chassis_view text = chassis_arena_take(arena, &json);
    rc = rc == 0 ? drs_json_parse(text, arena, &value, err) : rc;
    if (rc != 0) {
        return rc;
    }
    value = drs_value_get(value, members[resource->spec_case]);
    struct drs_value name = drs_value_get(value, "name");
    return drs_specs_add(specs, (enum drs_kind)resource->spec_case,
                         name.type == DRS_TEXT ? chassis_arena_text(arena, name.text) : "",
                         drs_fields_with(value, "name", drs_null(), arena), err);
}

int drs_spec_message(const struct drs_spec *spec, struct chassis_arena *arena,
                     DQ(Resource) * *ret_message, struct chassis_error *err)
{
    ProtobufCMessage *message;
    struct chassis_view fields = chassis_view(spec->body.data + 1, spec->body.len - 1);
    const char *json =
        chassis_arena_printf(arena, "{\"%s\":{\"name\":\"%.*s\",%.*s}", members[spec->kind],
                             CHASSIS_VIEW_ARG(spec->name), CHASSIS_VIEW_ARG(fields));
    int rc = chassis_json_parse(&draft__queries__v1__resource__descriptor, chassis_view_str(json),
                                NULL, true, arena, &message, err);
    if (rc == 0) {
        *ret_message = (void *)message;
    }
    return rc;
}
