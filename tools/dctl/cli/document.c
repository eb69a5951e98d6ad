/* Files of YAML or JSON: text -> trees -> checked against a type -> messages. See value.h. */
#include <ctype.h>
#include <string.h>

#include <google/protobuf/duration.pb-c.h>

#include "base/json_lex.h"
#include "config/yaml.h"
#include "proto/schema.h"
#include "value.h"

struct reading {
    struct dctl *d;
    const char *name; /* of the file, for errors */
    struct dctl_node *documents;
    struct chassis_error *err;
    bool blame; /* the message was refused: which field is it? */
};

/* --- text to trees --- */

struct dctl_node *dctl_node_of_yaml(struct chassis_arena *a, const struct chassis_yaml_node *y,
                                    unsigned before)
{
    struct dctl_node *node = y->kind == CHASSIS_YAML_MAP ? dctl_map(a) : dctl_list(a);
    node->line = before + y->line;
    if (y->kind != CHASSIS_YAML_SCALAR) {
        for (const struct chassis_yaml_node *n = y->first; n != NULL; n = n->next) {
            dctl_add(node, n->key != NULL ? chassis_arena_strdup(a, n->key) : NULL,
                     dctl_node_of_yaml(a, n, before));
        }
        return node;
    }
    node->kind = y->text == NULL ? DCTL_NULL : DCTL_TEXT;
    if (y->text != NULL) {
        node->text = chassis_arena_copy(a, chassis_view(y->text, strlen(y->text) + 1));
        node->text.len--;
        node->boolean = strcmp(y->text, "true") == 0;
        if (y->plain && (node->boolean || strcmp(y->text, "false") == 0)) {
            node->kind = DCTL_BOOL;
        }
    }
    return node;
}

/* "FILE:LINE", or "FILE" if the line is not known. */
static const char *place_of(const struct reading *r, const struct dctl_node *at)
{
    return at->line != 0 ? chassis_arena_printf(&r->d->arena, "%s:%u", r->name, at->line) : r->name;
}

static int wrong(const struct reading *r, const struct dctl_node *at, const char *what,
                 const char *quoted)
{
    return chassis_error_set(r->err, CHASSIS_INVALID_ARGUMENT, "%s: %s '%s'", place_of(r, at), what,
                             quoted);
}

/* --- trees to messages --- */

static int fit(const struct reading *r, const ProtobufCMessageDescriptor *type,
               struct dctl_node *map, const char *path);

/* "250ms", "5s", "2m" as JSON says it; what is none of these is left for the parser to refuse. */
static void fit_duration(const struct reading *r, struct dctl_node *node)
{
    uint64_t ms;
    if ((node->kind == DCTL_TEXT || node->kind == DCTL_LITERAL) &&
        dctl_parse_duration_ms((const char *)node->text.data, &ms) == 0) {
        node->text = chassis_view_str(chassis_arena_printf(
            &r->d->arena, "%llu.%03us", (unsigned long long)(ms / 1000), (unsigned)(ms % 1000)));
        node->kind = DCTL_TEXT;
    }
}

static int fit_value(const struct reading *r, const ProtobufCFieldDescriptor *f,
                     struct dctl_node *node, const char *path)
{
    if (f->type == PROTOBUF_C_TYPE_MESSAGE) {
        if (f->descriptor == &google__protobuf__duration__descriptor) {
            fit_duration(r, node);
            return 0;
        }
        return node->kind == DCTL_MAP    ? fit(r, f->descriptor, node, path)
               : node->kind == DCTL_NULL ? 0
                                         : wrong(r, node, "a map of fields is expected at", path);
    }
    if (node->kind == DCTL_MAP || node->kind == DCTL_LIST) {
        return wrong(r, node, "one value is expected at", path);
    }
    if (f->type == PROTOBUF_C_TYPE_BOOL && node->kind == DCTL_TEXT &&
        chassis_yaml_bool((const char *)node->text.data, &node->boolean)) {
        node->kind = DCTL_BOOL;
    } else if (f->type == PROTOBUF_C_TYPE_STRING && node->kind == DCTL_BOOL) {
        node->text = chassis_view_str(node->boolean ? "true" : "false");
        node->kind = DCTL_TEXT;
    } else if (f->type == PROTOBUF_C_TYPE_STRING && node->kind == DCTL_LITERAL) {
        node->kind = DCTL_TEXT;
    }
    return 0;
}

static int fit_list(const struct reading *r, const ProtobufCFieldDescriptor *f,
                    struct dctl_node *list, const char *path)
{
    unsigned i = 0;
    bool fits = list->kind == DCTL_LIST || list->kind == DCTL_NULL;
    int rc = fits ? 0 : wrong(r, list, "a list is expected at", path);
    for (struct dctl_node *n = list->first; rc == 0 && n != NULL; n = n->next) {
        rc = fit_value(r, f, n, chassis_arena_printf(&r->d->arena, "%s[%u]", path, i++));
    }
    return rc;
}

static int fit_map(const struct reading *r, const ProtobufCMessageDescriptor *entry,
                   struct dctl_node *map, const char *path)
{
    int rc = map->kind == DCTL_MAP || map->kind == DCTL_NULL
                 ? 0
                 : wrong(r, map, "a map is expected at", path);
    for (struct dctl_node *n = map->first; rc == 0 && n != NULL; n = n->next) {
        rc = fit_value(r, dctl_field_of(entry, "value"), n,
                       chassis_arena_printf(&r->d->arena, "%s.%s", path, n->key));
    }
    return rc;
}

static int parse(const struct reading *r, const ProtobufCMessageDescriptor *type,
                 const struct dctl_node *map, void **ret_message, struct chassis_error *err)
{
    struct chassis_view json = chassis_view_str(dctl_json_text(&r->d->arena, map));
    return dctl_message_parse(r->d, type, json, ret_message, err);
}

/* Is it this value that the parser does not take? */
static int blame_value(const struct reading *r, const ProtobufCMessageDescriptor *type,
                       const struct dctl_node *node, const char *path)
{
    struct chassis_error err = {0};
    struct dctl_node *map = dctl_map(&r->d->arena);
    void *message;
    dctl_add_copy(&r->d->arena, map, node->key, node);
    if (parse(r, type, map, &message, &err) == 0) {
        return 0;
    }
    const char *place = strstr(err.text, "column ");
    const char *why = place != NULL ? strstr(place, ": ") : NULL;
    return chassis_error_set(r->err, err.code, "%s: %s: %s", place_of(r, node), path,
                             why != NULL ? why + 2 : err.text);
}

static bool is_value(const ProtobufCFieldDescriptor *f)
{
    return f->type != PROTOBUF_C_TYPE_MESSAGE ||
           f->descriptor == &google__protobuf__duration__descriptor;
}

/* Check that every key is a field, and put values into the form that the parser of JSON takes. */
static int fit(const struct reading *r, const ProtobufCMessageDescriptor *type,
               struct dctl_node *map, const char *path)
{
    for (struct dctl_node *n = map->first; n != NULL; n = n->next) {
        const char *here =
            path[0] != '\0' ? chassis_arena_printf(&r->d->arena, "%s.%s", path, n->key) : n->key;
        const ProtobufCFieldDescriptor *f = dctl_field_of(type, n->key);
        int rc = f == NULL                               ? wrong(r, n, "there is no field", here)
                 : schema_map_entry(type, f) != NULL     ? fit_map(r, f->descriptor, n, here)
                 : f->label == PROTOBUF_C_LABEL_REPEATED ? fit_list(r, f, n, here)
                                                         : fit_value(r, f, n, here);
        n->key = rc == 0 && strchr(n->key, '-') != NULL ? f->name : n->key;
        if (rc == 0 && r->blame && is_value(f)) {
            rc = blame_value(r, type, n, here);
        }
        if (rc != 0) {
            return rc;
        }
    }
    return 0;
}

const char *dctl_file_name(const char *file)
{
    return strcmp(file, "-") == 0 ? "standard input" : file;
}

int dctl_document_message(struct dctl *d, const char *file, struct dctl_node *map, const char *noun,
                          const ProtobufCMessageDescriptor *type, void **ret_message,
                          struct chassis_error *err)
{
    struct reading r = {.d = d, .name = dctl_file_name(file), .err = err};
    struct chassis_error why = {0};
    if (map->kind != DCTL_MAP) {
        return wrong(&r, map,
                     chassis_arena_printf(&d->arena, "%s %s is a map of fields, not",
                                          strchr("aeiou", noun[0]) != NULL ? "an" : "a", noun),
                     map->text.len != 0       ? (const char *)map->text.data
                     : map->kind == DCTL_LIST ? "a list"
                                              : "a single value");
    }
    int rc = fit(&r, type, map, "");
    if (rc != 0 || parse(&r, type, map, ret_message, &why) == 0) {
        return rc;
    }
    r.blame = true;
    rc = fit(&r, type, map, "");
    return rc != 0 ? rc
                   : chassis_error_set(err, why.code, "%s, %s at line %u: %s", r.name, noun,
                                       map->line != 0 ? map->line : 1, why.text);
}

/* --- files to trees --- */

static int read_json(const struct reading *r, struct chassis_view text)
{
    for (struct lexer l = lex_init(text, &r->d->arena, r->err); !lex_at_end(&l);) {
        struct dctl_node *node;
        if (dctl_json_take(&l, &node) != 0) {
            return chassis_error_wrap(r->err, "%s", r->name);
        }
        dctl_add(r->documents, NULL, node);
    }
    return 0;
}

/* One document; `before` lines of the file stand before it. */
static int read_document(const struct reading *r, struct chassis_view text, unsigned before)
{
    struct chassis_yaml *yaml;
    const char *name =
        before == 0
            ? r->name
            : chassis_arena_printf(&r->d->arena, "%s, the part after line %u", r->name, before);
    int rc = chassis_yaml_parse(text, name, &yaml, r->err);
    if (rc != 0) {
        return rc;
    }
    const struct chassis_yaml_node *root = chassis_yaml_root(yaml);
    struct dctl_node *node = root != NULL ? dctl_node_of_yaml(&r->d->arena, root, before) : NULL;
    chassis_yaml_free(yaml);
    if (node != NULL && node->kind != DCTL_NULL) {
        dctl_add(r->documents, NULL, node);
    }
    return 0;
}

/* "---" or "..." alone, at the beginning of a line. */
static bool is_border(const uint8_t *line, size_t len)
{
    if (len < 3 || (memcmp(line, "---", 3) != 0 && memcmp(line, "...", 3) != 0)) {
        return false;
    }
    for (size_t i = 3; i < len && line[i] != '#'; i++) {
        if (line[i] != ' ' && line[i] != '\t') {
            return false;
        }
    }
    return true;
}

static int read_yaml(const struct reading *r, struct chassis_view text)
{
    size_t start = 0, at = 0;
    unsigned line = 0, before = 0;
    int rc = 0;
    while (rc == 0 && at < text.len) {
        const uint8_t *end = memchr(text.data + at, '\n', text.len - at);
        size_t next = end != NULL ? (size_t)(end - text.data) + 1 : text.len;
        line++;
        if (is_border(text.data + at, next - at - (end != NULL))) {
            rc = read_document(r, chassis_view(text.data + start, at - start), before);
            start = next;
            before = line;
        }
        at = next;
    }
    return rc != 0 ? rc
                   : read_document(r, chassis_view(text.data + start, text.len - start), before);
}

/* "{name: a}" and "[{name: a}]" are YAML, because their first key has no quotes. */
static bool begins_as_json(struct chassis_view text)
{
    bool opened = false, in_map = false;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        if (c == '{' || c == '[') {
            opened = true;
            in_map = c == '{';
        } else if (!isspace(c)) {
            return opened ? !(in_map && isalpha(c)) : c == '/'; /* a comment */
        }
    }
    return opened;
}

int dctl_documents_read(struct dctl *d, const char *file, struct dctl_node **ret_list,
                        struct chassis_error *err)
{
    struct reading r = {
        .d = d, .name = dctl_file_name(file), .documents = dctl_list(&d->arena), .err = err};
    struct chassis_view text;
    int rc = dctl_read_text(d, dctl_file_input(d, file), &text, err);
    if (rc != 0) {
        return rc;
    }
    rc = begins_as_json(text) ? read_json(&r, text) : read_yaml(&r, text);
    if (rc == 0) {
        *ret_list = r.documents;
    }
    return rc;
}
