/* A message from a file of JSON: as clients write it, or as dctl prints it. See value.h. */
#include <string.h>

#include "proto/schema.h"
#include "base/json_text.h"
#include "value.h"

static int to_wire(struct chassis_arena *a, const ProtobufCMessageDescriptor *type,
                   struct dctl_node *map, const char *path, struct chassis_error *err);

/* Converts the printed form [{"key": "type", "value": "x"}] to {"type": "x"}. */
static void to_map(struct chassis_arena *a, struct dctl_node *node)
{
    struct dctl_node *map = dctl_map(a);
    for (const struct dctl_node *n = node->first; n != NULL; n = n->next) {
        const struct dctl_node *key = n->kind == DCTL_MAP ? dctl_find(n, "key") : NULL;
        const struct dctl_node *of = n->kind == DCTL_MAP ? dctl_find(n, "value") : NULL;
        if (key == NULL || of == NULL || key->kind != DCTL_TEXT) {
            return; /* the parser of JSON says what is wrong */
        }
        dctl_add_copy(a, map, (const char *)key->text.data, of);
    }
    node->kind = DCTL_MAP;
    node->first = map->first;
    node->last = map->last;
}

static int value_to_wire(struct chassis_arena *a, const ProtobufCFieldDescriptor *f,
                         struct dctl_node *node, const char *path, struct chassis_error *err)
{
    if (f->type == PROTOBUF_C_TYPE_MESSAGE && node->kind == DCTL_MAP) {
        return to_wire(a, f->descriptor, node, path, err);
    }
    const char *word = node->kind == DCTL_TEXT ? (const char *)node->text.data : NULL;
    const ProtobufCEnumDescriptor *type = f->type == PROTOBUF_C_TYPE_ENUM ? f->descriptor : NULL;
    for (unsigned i = 0; type != NULL && word != NULL && i < type->n_values; i++) {
        if (strcmp(dctl_enum_word(a, type, type->values[i].name), word) == 0) {
            node->text = chassis_view_str(type->values[i].name);
        }
    }
    return 0;
}

/* Finds a field by name. A printed time such as "time" maps to its field in nanoseconds. */
static const ProtobufCFieldDescriptor *
field_of(struct chassis_arena *a, const ProtobufCMessageDescriptor *type, struct dctl_node *node)
{
    const ProtobufCFieldDescriptor *f = dctl_field_of(type, node->key);
    int64_t seconds;
    int32_t nanos;
    if (f == NULL && node->kind == DCTL_TEXT &&
        text_parse_timestamp(node->text, &seconds, &nanos) && seconds >= 0 &&
        (uint64_t)seconds < UINT64_MAX / 1000000000) {
        const char *key = chassis_arena_printf(a, "%s_ns", node->key);
        f = protobuf_c_message_descriptor_get_field_by_name(type, key);
        if (f != NULL) {
            node->key = key;
            node->text = chassis_view_str(chassis_arena_printf(
                a, "%llu", (unsigned long long)seconds * 1000000000ULL + (unsigned)nanos));
        }
    }
    return f;
}

/* Checks that every key is a field, and converts printed values to their wire form. */
static int to_wire(struct chassis_arena *a, const ProtobufCMessageDescriptor *type,
                   struct dctl_node *map, const char *path, struct chassis_error *err)
{
    for (struct dctl_node *n = map->first; n != NULL; n = n->next) {
        const char *here =
            path[0] != '\0' ? chassis_arena_printf(a, "%s.%s", path, n->key) : n->key;
        const ProtobufCFieldDescriptor *f = field_of(a, type, n);
        int rc = 0;
        if (f == NULL) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "there is no field '%s'", here);
        }
        n->key = strchr(n->key, '-') != NULL ? f->name : n->key;
        if (n->kind == DCTL_LIST && schema_map_entry(type, f) != NULL) {
            to_map(a, n);
        } else if (n->kind == DCTL_LIST) {
            for (struct dctl_node *item = n->first; rc == 0 && item != NULL; item = item->next) {
                rc = value_to_wire(a, f, item, here, err);
            }
        } else if (schema_map_entry(type, f) == NULL) {
            rc = value_to_wire(a, f, n, here, err);
        }
        if (rc != 0) {
            return rc;
        }
    }
    return 0;
}

static int parse(struct dctl *d, const ProtobufCMessageDescriptor *type, struct chassis_view text,
                 void **ret_config, struct chassis_error *err)
{
    struct dctl_node *node;
    int rc = dctl_json_parse(&d->arena, text, &node, err);
    if (rc != 0) {
        return rc;
    }
    if (node->kind != DCTL_MAP) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "not a JSON object");
    }
    const struct dctl_node *inner = dctl_find(node, "config");
    if (inner != NULL && inner->kind == DCTL_MAP) {
        *node = *inner;
    }
    rc = to_wire(&d->arena, type, node, "", err);
    text = chassis_view_str(dctl_json_text(&d->arena, node));
    return rc != 0 ? rc : dctl_message_parse(d, type, text, ret_config, err);
}

int dctl_config_read(struct dctl *d, const ProtobufCMessageDescriptor *type, void **ret_config)
{
    struct chassis_error err = {0};
    struct chassis_view text;
    const char *file = dctl_string(d, "file");
    if (file == NULL) {
        return 0;
    }
    int rc = dctl_read_text(d, dctl_file_input(d, file), &text, &err);
    if (rc == 0 && parse(d, type, text, ret_config, &err) != 0) {
        rc = chassis_error_wrap(&err, "%s", dctl_file_name(file));
    }
    return rc != 0 ? dctl_usage(d, "%s", chassis_error_text(&err)) : 0;
}
