/* Printing results: see output.h. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/characters.h"
#include "base/utf8.h"
#include "config/yaml.h"
#include "output.h"

static struct dctl_node *node_new(struct chassis_arena *a, enum dctl_kind kind)
{
    struct dctl_node *n = chassis_arena_zalloc(a, sizeof *n);
    n->kind = kind;
    return n;
}

struct dctl_node *dctl_map(struct chassis_arena *a)
{
    return node_new(a, DCTL_MAP);
}

struct dctl_node *dctl_list(struct chassis_arena *a)
{
    return node_new(a, DCTL_LIST);
}

struct dctl_node *dctl_add(struct dctl_node *parent, const char *key, struct dctl_node *node)
{
    CHASSIS_ASSERT(parent->kind == (key != NULL ? DCTL_MAP : DCTL_LIST));
    node->key = key;
    if (parent->last != NULL) {
        parent->last->next = node;
    } else {
        parent->first = node;
    }
    parent->last = node;
    return node;
}

struct dctl_node *dctl_add_view(struct chassis_arena *a, struct dctl_node *parent, const char *key,
                                struct chassis_view text)
{
    struct dctl_node *n = node_new(a, DCTL_TEXT);
    n->text = chassis_view(chassis_arena_strndup(a, text.data, text.len), text.len);
    return dctl_add(parent, key, n);
}

struct dctl_node *dctl_add_text(struct chassis_arena *a, struct dctl_node *parent, const char *key,
                                const char *text)
{
    return text != NULL ? dctl_add_view(a, parent, key, chassis_view_str(text))
                        : dctl_add(parent, key, node_new(a, DCTL_NULL));
}

struct dctl_node *dctl_add_u64(struct chassis_arena *a, struct dctl_node *parent, const char *key,
                               uint64_t value)
{
    struct dctl_node *n = node_new(a, DCTL_LITERAL);
    n->text = chassis_view_str(chassis_arena_printf(a, "%" PRIu64, value));
    return dctl_add(parent, key, n);
}

struct dctl_node *dctl_add_bool(struct chassis_arena *a, struct dctl_node *parent, const char *key,
                                bool value)
{
    struct dctl_node *n = node_new(a, DCTL_BOOL);
    n->boolean = value;
    return dctl_add(parent, key, n);
}

void dctl_add_copy(struct chassis_arena *a, struct dctl_node *parent, const char *key,
                   const struct dctl_node *node)
{
    struct dctl_node *copy = chassis_arena_alloc(a, sizeof *copy);
    *copy = *node;
    copy->next = NULL;
    dctl_add(parent, key, copy);
}

struct dctl_node *dctl_remove(struct dctl_node *map, const char *key)
{
    map->last = NULL;
    for (struct dctl_node **link = &map->first; *link != NULL;) {
        if (strcmp((*link)->key, key) == 0) {
            *link = (*link)->next;
        } else {
            map->last = *link;
            link = &map->last->next;
        }
    }
    return map;
}

const struct dctl_node *dctl_find(const struct dctl_node *map, const char *key)
{
    for (const struct dctl_node *n = map->first; n != NULL; n = n->next) {
        if (n->key != NULL && strcmp(n->key, key) == 0) {
            return n;
        }
    }
    return NULL;
}

static void write_string(struct chassis_view text, struct chassis_buf *out)
{
    chassis_buf_append_byte(out, '"');
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        if (c == '"' || c == '\\') {
            chassis_buf_append_byte(out, '\\');
            chassis_buf_append_byte(out, c);
        } else if (c == '\n') {
            chassis_buf_append_str(out, "\\n");
        } else if (c == '\t') {
            chassis_buf_append_str(out, "\\t");
        } else if (c < 0x20 || c == 0x7f) {
            chassis_buf_printf(out, "\\u%04x", c);
        } else if (c == 0xc2 && i + 1 < text.len && text.data[i + 1] >> 5 == 4) { /* C1 */
            chassis_buf_printf(out, "\\u%04x", text.data[++i]);
        } else {
            chassis_buf_append_byte(out, c);
        }
    }
    chassis_buf_append_byte(out, '"');
}

static void new_line(int indent, struct chassis_buf *out)
{
    if (indent >= 0) {
        chassis_buf_printf(out, "\n%*s", indent, "");
    }
}

void dctl_write_json(const struct dctl_node *node, int indent, struct chassis_buf *out)
{
    int deeper = indent < 0 ? indent : indent + 2;
    bool map = node->kind == DCTL_MAP;
    switch (node->kind) {
    case DCTL_NULL:
        chassis_buf_append_str(out, "null");
        break;
    case DCTL_BOOL:
        chassis_buf_append_str(out, node->boolean ? "true" : "false");
        break;
    case DCTL_LITERAL:
        chassis_buf_append_view(out, node->text);
        break;
    case DCTL_TEXT:
        write_string(node->text, out);
        break;
    case DCTL_LIST:
    case DCTL_MAP:
        chassis_buf_append_byte(out, map ? '{' : '[');
        for (const struct dctl_node *n = node->first; n != NULL; n = n->next) {
            new_line(deeper, out);
            if (map) {
                write_string(chassis_view_str(n->key), out);
                chassis_buf_append_str(out, indent < 0 ? ":" : ": ");
            }
            dctl_write_json(n, deeper, out);
            if (n->next != NULL) {
                chassis_buf_append_byte(out, ',');
            }
        }
        if (node->first != NULL) {
            new_line(indent, out);
        }
        chassis_buf_append_byte(out, map ? '}' : ']');
        break;
    }
}

char *dctl_json_text(struct chassis_arena *a, const struct dctl_node *node)
{
    struct chassis_buf json = {0};
    dctl_write_json(node, -1, &json);
    char *text = chassis_arena_strndup(a, json.data, json.len);
    chassis_buf_fini(&json);
    return text;
}

char *dctl_lower(struct chassis_arena *a, const char *text)
{
    char *lower = chassis_arena_strdup(a, text);
    for (char *c = lower; *c != '\0'; c++) {
        *c = *c >= 'A' && *c <= 'Z' ? (char)(*c | 0x20) : *c;
    }
    return lower;
}

static struct chassis_yaml_node *to_yaml(struct chassis_yaml *yaml, const struct dctl_node *node)
{
    struct chassis_yaml_node *made;
    switch (node->kind) {
    case DCTL_NULL:
        return chassis_yaml_string(yaml, NULL);
    case DCTL_BOOL:
        return chassis_yaml_plain(yaml, node->boolean ? "true" : "false");
    case DCTL_LITERAL:
        return chassis_yaml_plain(yaml, (const char *)node->text.data);
    case DCTL_TEXT:
        return chassis_yaml_string(yaml, (const char *)node->text.data);
    case DCTL_LIST:
        made = chassis_yaml_sequence(yaml);
        for (const struct dctl_node *n = node->first; n != NULL; n = n->next) {
            chassis_yaml_add(made, to_yaml(yaml, n));
        }
        return made;
    case DCTL_MAP:
        made = chassis_yaml_map(yaml);
        for (const struct dctl_node *n = node->first; n != NULL; n = n->next) {
            chassis_yaml_put(yaml, made, n->key, to_yaml(yaml, n));
        }
        return made;
    }
    CHASSIS_PANIC("node kind %d", (int)node->kind);
}

void dctl_write_yaml(const struct dctl_node *node, struct chassis_buf *out)
{
    struct chassis_yaml *yaml = chassis_yaml_new();
    chassis_yaml_emit(to_yaml(yaml, node), out);
    chassis_yaml_free(yaml);
    if (out->len == 0 || out->data[out->len - 1] != '\n') {
        chassis_buf_append_byte(out, '\n');
    }
}

void dctl_write_plain(struct chassis_view text, bool lines, struct chassis_buf *out)
{
    for (size_t i = 0; i < text.len;) {
        const uint8_t *p = text.data + i;
        size_t len = chassis_utf8_len(p, text.len - i);
        bool control = *p < 0x20 || *p == 0x7f || (*p == 0xc2 && len == 2 && p[1] < 0xa0);
        if (len != 0 && (!control || (lines && (*p == '\n' || *p == '\t')))) {
            chassis_buf_append(out, p, len);
            i += len;
        } else {
            chassis_buf_printf(out, "\\x%02x", *p);
            i++;
        }
    }
}

void dctl_vprintf(FILE *to, const char *format, va_list args)
{
    struct chassis_buf text = {0}, plain = {0};
    chassis_buf_vprintf(&text, format, args);
    dctl_write_plain(chassis_buf_view(&text), true, &plain);
    if (plain.len != 0) {
        fwrite(plain.data, 1, plain.len, to);
    }
    chassis_buf_fini(&text);
    chassis_buf_fini(&plain);
}

void dctl_printf(FILE *to, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    dctl_vprintf(to, format, args);
    va_end(args);
}

/* What a cell of a table shows: text without control characters, nested values as JSON. */
static void write_cell(const struct dctl_node *node, struct chassis_buf *out)
{
    if (node == NULL || node->kind == DCTL_NULL) {
        chassis_buf_append_byte(out, '-');
    } else if (node->kind == DCTL_TEXT) {
        dctl_write_plain(node->text, false, out);
    } else {
        dctl_write_json(node, -1, out);
    }
}

/* Writes the titles if `row` is NULL. Every character counts as one cell of the terminal. */
static void write_row(const struct dctl_node *row, const struct dctl_column *columns,
                      struct chassis_buf *out)
{
    struct chassis_buf cell = {0};
    for (const struct dctl_column *c = columns; c->title != NULL; c++) {
        chassis_buf_clear(&cell);
        if (row != NULL) {
            write_cell(dctl_find(row, c->key), &cell);
        } else {
            dctl_write_plain(chassis_view_str(c->title), false, &cell);
        }
        chassis_buf_append_view(out, chassis_buf_view(&cell));
        int pad = c->width - (int)chassis_characters_count(chassis_buf_view(&cell));
        if (c[1].title != NULL) {
            chassis_buf_printf(out, "%*s", pad > 0 ? pad + 2 : 2, "");
        }
    }
    chassis_buf_append_byte(out, '\n');
    chassis_buf_fini(&cell);
}

enum { COLUMNS_MAX = 256 }; /* a query has at most 255 */

static void write_table(const struct dctl_node *list, const struct dctl_column *columns,
                        struct chassis_buf *out)
{
    struct dctl_column fitted[COLUMNS_MAX + 1] = {0};
    struct chassis_buf cell = {0};
    for (unsigned i = 0; columns[i].title != NULL; i++) {
        CHASSIS_ASSERT(i < COLUMNS_MAX);
        size_t width = chassis_characters_count(chassis_view_str(columns[i].title));
        for (const struct dctl_node *row = list->first; row != NULL; row = row->next) {
            chassis_buf_clear(&cell);
            write_cell(dctl_find(row, columns[i].key), &cell);
            size_t n = chassis_characters_count(chassis_buf_view(&cell));
            width = n > width ? n : width;
        }
        fitted[i] = (struct dctl_column){columns[i].title, columns[i].key, (int)width};
    }
    chassis_buf_fini(&cell);
    write_row(NULL, fitted, out);
    for (const struct dctl_node *row = list->first; row != NULL; row = row->next) {
        write_row(row, fitted, out);
    }
}

static const struct dctl_column *parse_columns(struct chassis_arena *a, const char *text)
{
    struct dctl_column *columns = chassis_arena_zalloc(a, (strlen(text) + 2) * sizeof *columns);
    char *rest = chassis_arena_strdup(a, text);
    for (struct dctl_column *c = columns; rest != NULL; c++) {
        char *width = strsep(&rest, ","); /* each strsep cuts off what stands before */
        char *key = strsep(&width, ":");
        c->title = strsep(&key, "=");
        c->key = key != NULL ? key : dctl_lower(a, c->title);
        c->width = width != NULL ? (int)strtol(width, NULL, 10) : 0;
    }
    return columns;
}

static void write_lines(const struct dctl_node *map, struct chassis_buf *out)
{
    int width = 0;
    for (const struct dctl_node *n = map->first; n != NULL; n = n->next) {
        int len = (int)strlen(n->key);
        width = len > width ? len : width;
    }
    for (const struct dctl_node *n = map->first; n != NULL; n = n->next) {
        chassis_buf_printf(out, "%-*s  ", width, n->key);
        write_cell(n, out);
        chassis_buf_append_byte(out, '\n');
    }
}

static void flush(struct dctl *d, struct chassis_buf *text)
{
    if (text->len != 0) {
        fwrite(text->data, 1, text->len, d->out);
    }
    fflush(d->out);
    d->out_errno = d->out_errno == 0 && ferror(d->out) ? errno : d->out_errno;
    chassis_buf_fini(text);
    d->documents++;
}

int dctl_print(struct dctl *d, const struct dctl_node *node, const struct dctl_column *columns)
{
    struct chassis_buf text = {0};
    switch (d->format) {
    case DCTL_JSON:
        dctl_write_json(node, 0, &text);
        chassis_buf_append_byte(&text, '\n');
        break;
    case DCTL_YAML:
        dctl_write_yaml(node, &text);
        break;
    case DCTL_TABLE:
        if (columns != NULL) {
            write_table(node, columns, &text);
        } else if (node->kind == DCTL_MAP) {
            write_lines(node, &text);
        } else {
            write_cell(node, &text);
            chassis_buf_append_byte(&text, '\n');
        }
        break;
    }
    flush(d, &text);
    return DCTL_OK;
}

int dctl_print_table(struct dctl *d, const struct dctl_node *list, const char *columns)
{
    return dctl_print(d, list, parse_columns(&d->arena, columns));
}

void dctl_print_begin(struct dctl *d, const char *columns)
{
    d->columns = parse_columns(&d->arena, columns);
}

void dctl_print_next(struct dctl *d, const struct dctl_node *node)
{
    struct chassis_buf text = {0};
    switch (d->format) {
    case DCTL_JSON:
        dctl_write_json(node, -1, &text);
        chassis_buf_append_byte(&text, '\n');
        break;
    case DCTL_YAML:
        chassis_buf_append_str(&text, "---\n");
        dctl_write_yaml(node, &text);
        break;
    case DCTL_TABLE:
        if (d->documents == 0) {
            write_row(NULL, d->columns, &text);
        }
        write_row(node, d->columns, &text);
        break;
    }
    flush(d, &text);
}

int dctl_print_or(struct dctl *d, const struct dctl_node *node, const char *format, ...)
{
    if (d->format != DCTL_TABLE) {
        return dctl_print(d, node, NULL);
    }
    struct chassis_buf text = {0}, line = {0};
    va_list args;
    va_start(args, format);
    chassis_buf_vprintf(&text, format, args);
    va_end(args);
    text.len -= text.len != 0 && text.data[text.len - 1] == '\n';
    dctl_write_plain(chassis_buf_view(&text), false, &line);
    chassis_buf_append_byte(&line, '\n');
    fwrite(line.data, 1, line.len, d->out);
    chassis_buf_fini(&text);
    chassis_buf_fini(&line);
    return DCTL_OK;
}

int dctl_print_deleted(struct dctl *d, const char *name)
{
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "deleted", name);
    return dctl_print_or(d, map, "%s  deleted\n", name);
}
